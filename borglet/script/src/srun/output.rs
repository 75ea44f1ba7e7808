//! Writes the output of a step's processes to the streams of `srun`, or to the files of `--output` and `--error`.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::path::Path;
use std::rc::Rc;

use anyhow::Context;

use super::options::Options;
use crate::allocation::{Part, Step};
use crate::protocol::{PIECE_BYTES, Stream};

/// One stream of one process.
struct Sink {
    file: Rc<File>,
    label: String,
    /// The beginning of a line. It is held back, so that the lines of different processes do not mix.
    unfinished: Vec<u8>,
}

pub(super) struct Output {
    sinks: BTreeMap<(u32, Stream), Sink>,
    holds_lines: bool,
}

fn open(path: &Path, appends: bool) -> io::Result<File> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    let file = File::options().append(true).create(true).open(path)?;
    if !appends && file.metadata()?.is_file() {
        file.set_len(0)?;
    }
    Ok(file)
}

impl Output {
    pub(super) fn open(options: &Options, step: &Step, parts: &[&Part]) -> anyhow::Result<Self> {
        let stdout = Rc::new(File::from(io::stdout().as_fd().try_clone_to_owned()?));
        let stderr = Rc::new(File::from(io::stderr().as_fd().try_clone_to_owned()?));
        let streams = [
            (Stream::Output, options.output.as_deref(), stdout),
            (Stream::Error, options.error.as_deref().or(options.output.as_deref()), stderr),
        ];
        let directory = options.working_directory()?;
        let appends = options.appends.unwrap_or(step.is_started_by_each_node);
        let width = (step.process_count() - 1).to_string().len();
        let (mut files, mut sinks) = (BTreeMap::new(), BTreeMap::new());
        for (part, &rank) in
            parts.iter().flat_map(|part| part.ranks.iter().map(move |rank| (part, rank)))
        {
            for (stream, option, own) in &streams {
                let file = match step.file_of(*option, part, rank).map(|name| files.entry(name)) {
                    None => own,
                    Some(Entry::Occupied(entry)) => entry.into_mut(),
                    Some(Entry::Vacant(entry)) => {
                        let file = open(&directory.join(entry.key()), appends)
                            .with_context(|| entry.key().clone())?;
                        entry.insert(Rc::new(file))
                    }
                };
                let label =
                    if options.has_labels { format!("{rank:width$}: ") } else { String::new() };
                sinks.insert(
                    (rank, *stream),
                    Sink { file: Rc::clone(file), label, unfinished: Vec::new() },
                );
            }
        }
        let holds_lines =
            options.has_labels || (step.process_count() > 1 && !options.is_unbuffered);
        Ok(Self { sinks, holds_lines })
    }

    pub(super) fn write(&mut self, rank: u32, stream: Stream, data: &[u8]) -> io::Result<()> {
        let Some(sink) = self.sinks.get_mut(&(rank, stream)) else { return Ok(()) };
        if !self.holds_lines {
            return (&*sink.file).write_all(data);
        }
        sink.unfinished.extend_from_slice(data);
        let lines_end =
            sink.unfinished.iter().rposition(|&byte| byte == b'\n').map_or(0, |at| at + 1);
        let holds_rest = sink.unfinished.len() - lines_end < PIECE_BYTES;
        sink.release(if holds_rest { lines_end } else { sink.unfinished.len() })
    }

    /// Writes the unfinished lines of a process that has ended.
    pub(super) fn finish(&mut self, rank: u32) -> io::Result<()> {
        let mut sinks = self.sinks.range_mut((rank, Stream::Output)..=(rank, Stream::Error));
        sinks.try_for_each(|(_, sink)| sink.release(sink.unfinished.len()))
    }
}

impl Sink {
    fn release(&mut self, byte_count: usize) -> io::Result<()> {
        let rest = self.unfinished.split_off(byte_count);
        let mut bytes = std::mem::replace(&mut self.unfinished, rest);
        if !self.label.is_empty() {
            let lines = bytes.split_inclusive(|&byte| byte == b'\n');
            bytes = lines
                .flat_map(|line| {
                    [self.label.as_bytes(), line.strip_suffix(b"\n").unwrap_or(line), b"\n"]
                        .concat()
                })
                .collect();
        }
        (&*self.file).write_all(&bytes)
    }
}
