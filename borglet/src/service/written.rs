//! Reads what a task wrote: both output streams, in the order in which they were written.
//!
//! In: the task's folder. Out: pieces of its logs. The order and the times come from the marks beside
//! the logs ([`Mark`]). Output without marks, such as that of programs that an early version started,
//! comes as standard output first, then standard error. So do the output files of a batch script, which take the
//! place of its logs.
//!
//! Everything here reads files, so it runs where a thread may wait.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, MetadataExt};

use borglet_init::{MARK_EVERY_US, Mark, STDERR_FILE, STDOUT_FILE, log_name, marks_name};
use proto::limits::CHUNK_BYTES_MAX;
use proto::node::{LogStream, LogsPiece};
use rustix::fs::{AtFlags, Mode, OFlags};
use rustix::io::Errno;

use super::output_files::OutputFiles;

/// Size of the largest piece, in bytes.
const PIECE_BYTES: u64 = 64 << 10;

const _: () = assert!(PIECE_BYTES <= CHUNK_BYTES_MAX as u64);

/// Number of pieces, and of bytes, after which [`Written::read`] returns. Our guess: enough to make
/// the change of threads cheap.
const READ_COUNT_MAX: usize = 256;
const READ_BYTES: usize = 256 << 10;

/// Size of the blocks in which the beginning of a line is looked for, in bytes.
const BLOCK_BYTES: u64 = 16 << 10;

/// The output with which reading begins. The narrowest limit holds.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Begin {
    /// Number of bytes from the end of each stream.
    pub tail_bytes: Option<u64>,
    /// Number of lines from the end of both streams together.
    pub tail_lines: Option<u64>,
    /// Time of the oldest output, in microseconds since 1970.
    pub since_us: Option<u64>,
}

/// The output of a task, and how far it was read.
#[derive(Debug)]
pub(super) struct Written {
    /// The task's folder. It is held open, because it gets another path when the task has ended.
    folder: File,
    output_files: Option<OutputFiles>,
    streams: [Stream; 2],
    /// Time of the newest output of which all that came before it is known. What is newer waits for
    /// the next look, so that no older output comes after it.
    complete_us: u64,
}

impl Written {
    /// Opens the logs in a task's folder.
    pub(super) fn open(
        folder: File,
        output_files: Option<OutputFiles>,
        begin: &Begin,
    ) -> io::Result<Self> {
        let stdout = Stream::new(LogStream::Stdout, STDOUT_FILE);
        let stderr = Stream::new(LogStream::Stderr, STDERR_FILE);
        let mut written = Self { folder, output_files, streams: [stdout, stderr], complete_us: 0 };
        written.look()?;
        let mut begins = [0; 2];
        if let Some(count) = begin.tail_lines {
            begins = match &written.streams {
                // Files have no times by which their lines could be merged.
                [output, errors] if output.has_output_file || errors.has_output_file => {
                    [own_last_lines(output, count)?, own_last_lines(errors, count)?]
                }
                streams => last_lines(streams, count)?,
            };
        }
        for (stream, at_least) in written.streams.iter_mut().zip(begins) {
            let of_bytes = begin.tail_bytes.map_or(0, |it| stream.byte_count().saturating_sub(it));
            let of_age = match begin.since_us {
                Some(since_us) => stream.first_since(since_us)?,
                None => 0,
            };
            stream.skip_to(at_least.max(of_bytes).max(of_age));
        }
        Ok(written)
    }

    /// Finds out what was written since the last look.
    pub(super) fn look(&mut self) -> io::Result<()> {
        for (number, stream) in self.streams.iter_mut().enumerate() {
            if !stream.has_output_file
                && let Some(file) = self.output_files.as_ref().and_then(|files| files.open(number))
            {
                stream.add_output_file(file);
            }
        }
        let folder = &self.folder;
        self.streams.iter_mut().try_for_each(|it| it.find_files(folder))?;
        self.streams.iter_mut().try_for_each(Stream::read_marks)?;
        // A program's output is written in order. So whatever is older than these marks is on disk
        // by now, and found below.
        self.complete_us = self.streams.iter().map(Stream::newest_us).max().unwrap_or(0);
        self.streams.iter_mut().try_for_each(|it| it.find_files(folder))?;
        self.streams.iter_mut().try_for_each(Stream::measure)?;
        // A mark is written before its output, so all that was measured has its marks.
        self.streams.iter_mut().try_for_each(Stream::read_marks)
    }

    /// Returns the next pieces; none if all is read that the last look has found.
    pub(super) fn read(&mut self) -> io::Result<Vec<LogsPiece>> {
        let (mut pieces, mut byte_count) = (Vec::new(), 0);
        while pieces.len() < READ_COUNT_MAX && byte_count < READ_BYTES {
            let runs = self.streams.each_mut().map(Stream::run);
            let runs = runs.map(|run| run.filter(|it| it.time_us <= self.complete_us));
            let next = match &runs {
                [None, None] => break,
                [Some(_), None] => 0,
                [None, Some(_)] => 1,
                [Some(stdout), Some(stderr)] => usize::from(stderr.time_us < stdout.time_us),
            };
            let stream = &mut self.streams[next];
            let data = runs[next].map_or(Ok(Vec::new()), |run| stream.take(run.byte_count))?;
            if !data.is_empty() {
                byte_count += data.len();
                pieces.push(LogsPiece { stream: stream.stream, data });
            }
        }
        Ok(pieces)
    }
}

/// Returns the positions at which the last `count` lines of both streams together begin.
fn last_lines(streams: &[Stream; 2], count: u64) -> io::Result<[u64; 2]> {
    let mut begins = streams.each_ref().map(Stream::byte_count);
    let mut lines = streams.each_ref().map(Backwards::new);
    let mut next = [lines[0].next()?, lines[1].next()?];
    for _ in 0..count {
        let newest = match &next {
            [None, None] => break,
            [Some(_), None] => 0,
            [None, Some(_)] => 1,
            [Some(stdout), Some(stderr)] => usize::from(stderr.time_us >= stdout.time_us),
        };
        if let Some(line) = &next[newest] {
            begins[newest] = line.begin;
        }
        next[newest] = lines[newest].next()?;
    }
    Ok(begins)
}

/// Returns the position at which the last `count` lines of one stream begin.
fn own_last_lines(stream: &Stream, count: u64) -> io::Result<u64> {
    let (mut lines, mut begin) = (Backwards::new(stream), stream.byte_count());
    for _ in 0..count {
        let Some(line) = lines.next()? else { break };
        begin = line.begin;
    }
    Ok(begin)
}

fn size(byte_count: u64) -> usize {
    usize::try_from(byte_count).unwrap_or(usize::MAX)
}

/// A log file with its marks. The file is known by its inode, because rotation changes its name.
#[derive(Debug)]
struct Part {
    inode: u64,
    log: File,
    byte_count: u64,
    marks_file: Option<File>,
    /// Text of the marks file that is not a whole line yet.
    rest: Vec<u8>,
    /// Marks by offset, and so by time, too.
    marks: Vec<Mark>,
}

/// Opens a file of a folder, unless it is missing.
fn open(folder: &File, name: &str) -> io::Result<Option<File>> {
    match rustix::fs::openat(folder, name, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty()) {
        Ok(file) => Ok(Some(file.into())),
        Err(Errno::NOENT) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

impl Part {
    fn open(folder: &File, name: &str, number: u32) -> io::Result<Option<Self>> {
        let Some(log) = open(folder, &log_name(name, number))? else { return Ok(None) };
        let marks_file = open(folder, &marks_name(name, number))?;
        let inode = log.metadata()?.ino();
        let (rest, marks) = (Vec::new(), Vec::new());
        Ok(Some(Self { inode, log, byte_count: 0, marks_file, rest, marks }))
    }

    fn read_marks(&mut self) -> io::Result<()> {
        let Some(file) = &mut self.marks_file else { return Ok(()) };
        if file.read_to_end(&mut self.rest)? == 0 {
            return Ok(());
        }
        let end = self.rest.iter().rposition(|&byte| byte == b'\n').map_or(0, |at| at + 1);
        let lines: Vec<u8> = self.rest.drain(..end).collect();
        for mut mark in String::from_utf8_lossy(&lines).lines().filter_map(Mark::read) {
            // A borglet that copies a container's log begins again at an earlier offset if it was
            // cut off.
            while self.marks.last().is_some_and(|last| last.offset >= mark.offset) {
                self.marks.pop();
            }
            mark.time_us = mark.time_us.max(self.marks.last().map_or(0, |last| last.time_us));
            self.marks.push(mark);
        }
        Ok(())
    }
}

/// Output that was written at one time.
#[derive(Clone, Copy, Debug)]
struct Run {
    time_us: u64,
    byte_count: u64,
}

/// The log files of a stream that are not read to the end yet. Positions count from the beginning
/// of the first one.
#[derive(Debug)]
struct Stream {
    stream: LogStream,
    name: &'static str,
    /// The oldest one first.
    parts: VecDeque<Part>,
    /// Position up to which the first file was read.
    offset: u64,
    /// Time of the last mark of the files that were read to the end.
    gone_us: u64,
    /// Whether the last part is the output file of a batch script.
    has_output_file: bool,
}

impl Stream {
    const fn new(stream: LogStream, name: &'static str) -> Self {
        Self { stream, name, parts: VecDeque::new(), offset: 0, gone_us: 0, has_output_file: false }
    }

    fn add_output_file(&mut self, log: File) {
        let (rest, marks) = (Vec::new(), Vec::new());
        self.parts.push_back(Part { inode: 0, log, byte_count: 0, marks_file: None, rest, marks });
        self.has_output_file = true;
    }

    /// Opens the files that are newer than those that are known.
    fn find_files(&mut self, folder: &File) -> io::Result<()> {
        if self.has_output_file {
            return Ok(());
        }
        let newest = self.parts.back().map(|part| part.inode);
        let present =
            rustix::fs::statat(folder, self.name, AtFlags::empty()).map(|stat| stat.st_ino);
        if newest.is_some() && newest == present.ok() {
            return Ok(());
        }
        let mut found: Vec<Part> = Vec::new();
        for number in 0.. {
            match Part::open(folder, self.name, number)? {
                Some(part) if Some(part.inode) == newest => break,
                // Rotation renames files while they are opened.
                Some(part) if found.iter().any(|it| it.inode == part.inode) => {}
                Some(part) => found.push(part),
                // Rotation has renamed the newest file, and not made the next one yet.
                None if number == 0 => {}
                None => break,
            }
        }
        self.parts.extend(found.into_iter().rev());
        Ok(())
    }

    fn measure(&mut self) -> io::Result<()> {
        for part in &mut self.parts {
            part.byte_count = part.log.metadata()?.len();
        }
        // A script may empty its output file and begin again.
        if self.has_output_file && self.parts.len() == 1 && self.offset > self.byte_count() {
            self.offset = 0;
        }
        Ok(())
    }

    fn read_marks(&mut self) -> io::Result<()> {
        self.parts.iter_mut().try_for_each(Part::read_marks)
    }

    /// Returns the time of the newest mark.
    fn newest_us(&self) -> u64 {
        self.time_before(self.parts.len())
    }

    /// Returns the time of the last mark before a file.
    fn time_before(&self, index: usize) -> u64 {
        let mut marks = self.parts.iter().take(index).rev().filter_map(|part| part.marks.last());
        marks.next().map_or(self.gone_us, |mark| mark.time_us)
    }

    /// Returns the next output to read, which was all written at one time.
    fn run(&mut self) -> Option<Run> {
        while self.parts.len() > 1 && self.offset >= self.parts[0].byte_count {
            self.gone_us = self.time_before(1);
            self.parts.pop_front();
            self.offset = 0;
        }
        let part = self.parts.front()?;
        let left = part.byte_count.checked_sub(self.offset).filter(|&left| left > 0)?;
        let next = part.marks.partition_point(|mark| mark.offset <= self.offset);
        let until_next = part.marks.get(next).map_or(left, |mark| mark.offset - self.offset);
        let time_us = match next {
            0 => self.gone_us,
            _ => part.marks[next - 1].time_us.max(self.gone_us),
        };
        Some(Run { time_us, byte_count: left.min(until_next) })
    }

    /// Reads on, for at most `byte_count` bytes.
    fn take(&mut self, byte_count: u64) -> io::Result<Vec<u8>> {
        let Some(part) = self.parts.front_mut() else { return Ok(Vec::new()) };
        let mut data = vec![0; size(byte_count.min(PIECE_BYTES))];
        let count = part.log.read_at(&mut data, self.offset)?;
        data.truncate(count);
        self.offset += count as u64;
        if count == 0 {
            // Output that did not fit on the disk was cut off again.
            part.byte_count = self.offset;
        }
        Ok(data)
    }

    /// Returns the position of the end.
    fn byte_count(&self) -> u64 {
        self.parts.iter().map(|part| part.byte_count).sum()
    }

    /// Returns the number of the file that holds a position, and the offset in there.
    fn locate(&self, position: u64) -> (usize, u64) {
        let mut offset = position;
        for (index, part) in self.parts.iter().enumerate() {
            if offset < part.byte_count || index + 1 == self.parts.len() {
                return (index, offset);
            }
            offset -= part.byte_count;
        }
        (0, 0)
    }

    fn skip_to(&mut self, position: u64) {
        let (index, offset) = self.locate(position);
        self.gone_us = self.time_before(index);
        self.parts.drain(..index);
        self.offset = offset;
    }

    fn time_at(&self, position: u64) -> u64 {
        let (index, offset) = self.locate(position);
        let marks = self.parts.get(index).map_or(&[][..], |part| &part.marks);
        match marks.partition_point(|mark| mark.offset <= offset) {
            0 => self.time_before(index),
            next => marks[next - 1].time_us,
        }
    }

    /// Reads from `begin` to `end`. Whatever has vanished meanwhile is zero.
    fn read_between(&self, begin: u64, end: u64) -> io::Result<Vec<u8>> {
        let mut data = vec![0; size(end - begin)];
        let mut done = 0;
        while done < data.len() {
            let (index, offset) = self.locate(begin + done as u64);
            let Some(part) = self.parts.get(index) else { break };
            match part.log.read_at(&mut data[done..], offset)? {
                0 => break,
                count => done += count,
            }
        }
        Ok(data)
    }

    /// Returns the beginning of the first line that may have been written at this time or later.
    fn first_since(&self, since_us: u64) -> io::Result<u64> {
        let mut begin = 0;
        for part in &self.parts {
            let found = part.log.metadata()?;
            let changed_ms = found.mtime().saturating_mul(1_000) + found.mtime_nsec() / 1_000_000;
            let changed_us = u64::try_from(changed_ms).unwrap_or(0).saturating_mul(1_000);
            // Output may be written until a second after its mark.
            let is_old = |time_us: u64| time_us.saturating_add(MARK_EVERY_US) < since_us;
            if !is_old(changed_us) {
                let offset = match part.marks.partition_point(|mark| is_old(mark.time_us)) {
                    // Output before the first mark may have lost its own.
                    0 => 0,
                    next => part.marks[next.min(part.marks.len() - 1)].offset,
                };
                return Backwards::new(self).line_begin(begin + offset);
            }
            begin += part.byte_count;
        }
        Ok(begin)
    }
}

/// A line, and the time at which its end was written.
#[derive(Clone, Copy, Debug)]
struct Line {
    time_us: u64,
    begin: u64,
}

/// The lines of a stream, the last one first.
struct Backwards<'a> {
    stream: &'a Stream,
    /// Beginning of the line that was returned last.
    end: u64,
    /// A part of the log, and its position.
    block: Vec<u8>,
    block_begin: u64,
}

impl<'a> Backwards<'a> {
    fn new(stream: &'a Stream) -> Self {
        Self { stream, end: stream.byte_count(), block: Vec::new(), block_begin: 0 }
    }

    fn next(&mut self) -> io::Result<Option<Line>> {
        let Some(last) = self.end.checked_sub(1) else { return Ok(None) };
        // The last byte may be the end of this line.
        self.end = self.line_begin(last)?;
        Ok(Some(Line { time_us: self.stream.time_at(last), begin: self.end }))
    }

    /// Returns the beginning of the line that a position is in.
    fn line_begin(&mut self, position: u64) -> io::Result<u64> {
        let mut end = position;
        while end > 0 {
            let is_known =
                self.block_begin < end && end <= self.block_begin + self.block.len() as u64;
            if !is_known {
                self.block_begin = end.saturating_sub(BLOCK_BYTES);
                self.block = self.stream.read_between(self.block_begin, end)?;
            }
            let before = &self.block[..size(end - self.block_begin)];
            if let Some(at) = before.iter().rposition(|&byte| byte == b'\n') {
                return Ok(self.block_begin + at as u64 + 1);
            }
            end = self.block_begin;
        }
        Ok(0)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Write;
    use std::time::{Duration, UNIX_EPOCH};

    use tempfile::TempDir;

    use super::*;

    /// A task's folder, with logs as a first process writes them.
    struct Task {
        folder: TempDir,
    }

    impl Task {
        fn new() -> Self {
            Self { folder: TempDir::new().unwrap() }
        }

        fn add(&self, name: &str, text: &str) -> File {
            let path = self.folder.path().join(name);
            let mut file = File::options().create(true).append(true).open(path).unwrap();
            file.write_all(text.as_bytes()).unwrap();
            file
        }

        /// Writes output with its mark.
        fn write(&self, name: &str, second: u64, text: &str) {
            let byte_count = fs::metadata(self.folder.path().join(name)).map_or(0, |it| it.len());
            self.add(&marks_name(name, 0), &format!("{byte_count} {}\n", second * 1_000_000));
            let log = self.add(name, text);
            log.set_modified(UNIX_EPOCH + Duration::from_secs(second)).unwrap();
        }

        fn rotate(&self, name: &str) {
            for number in (0..2).rev() {
                for name_of in [log_name, marks_name] {
                    let path = |number| self.folder.path().join(name_of(name, number));
                    let _ = fs::rename(path(number), path(number + 1));
                }
            }
            self.add(&marks_name(name, 0), "");
            self.add(name, "");
        }

        fn open(&self, begin: &Begin) -> Written {
            Written::open(File::open(self.folder.path()).unwrap(), None, begin).unwrap()
        }

        fn read(&self, begin: &Begin) -> String {
            rest(&mut self.open(begin))
        }
    }

    /// Reads all pieces. Those of the standard error are in capitals.
    fn rest(written: &mut Written) -> String {
        let mut text = String::new();
        loop {
            let pieces = written.read().unwrap();
            if pieces.is_empty() {
                return text;
            }
            for piece in pieces {
                let data = String::from_utf8(piece.data).unwrap();
                let is_stderr = piece.stream == LogStream::Stderr;
                text += &if is_stderr { data.to_uppercase() } else { data };
            }
        }
    }

    fn busy() -> Task {
        let task = Task::new();
        task.write("stdout", 10, "a\n");
        task.write("stderr", 20, "b\n");
        task.write("stdout", 30, "c\nd");
        task.rotate("stdout");
        task.write("stdout", 40, "d\n");
        task.write("stderr", 50, "e\n");
        task.write("stdout", 60, "f");
        task
    }

    #[test]
    fn both_streams_come_in_the_order_of_their_marks() {
        let task = busy();
        assert_eq!(task.read(&Begin::default()), "a\nB\nc\ndd\nE\nf");
    }

    #[test]
    fn the_last_lines_are_those_of_both_streams_together() {
        let task = busy();
        let check = |count, expected: &str| {
            let begin = Begin { tail_lines: Some(count), ..Begin::default() };
            assert_eq!(task.read(&begin), expected, "{count}");
        };
        check(0, "");
        check(1, "f");
        check(2, "E\nf");
        // A line may begin in one file and end in the next.
        check(3, "dd\nE\nf");
        check(5, "B\nc\ndd\nE\nf");
        check(u64::MAX, "a\nB\nc\ndd\nE\nf");
        let bytes = Begin { tail_bytes: Some(2), ..Begin::default() };
        assert_eq!(task.read(&bytes), "\nE\nf");
    }

    #[test]
    fn output_is_found_by_its_age() {
        let task = busy();
        let check = |second: u64, expected: &str| {
            let begin = Begin { since_us: Some(second * 1_000_000), ..Begin::default() };
            assert_eq!(task.read(&begin), expected, "{second}");
        };
        check(0, "a\nB\nc\ndd\nE\nf");
        // The line began a little earlier.
        check(39, "dd\nE\nf");
        check(50, "E\nf");
        // The files were last written to before that.
        check(u64::MAX / 2_000_000, "");
    }

    #[test]
    fn logs_of_early_versions_have_no_marks() {
        let task = Task::new();
        task.add("stderr", "x\n");
        task.add("stdout", "a\nb\n");
        assert_eq!(task.read(&Begin::default()), "a\nb\nX\n");
        let lines = Begin { tail_lines: Some(2), ..Begin::default() };
        assert_eq!(task.read(&lines), "b\nX\n");
        let young = Begin { since_us: Some(1_000_000), ..Begin::default() };
        assert_eq!(task.read(&young), "a\nb\nX\n");
    }

    #[test]
    fn lost_marks_lose_no_output() {
        let task = busy();
        fs::remove_file(task.folder.path().join("stdout.marks.1")).unwrap();
        fs::write(task.folder.path().join("stdout.marks"), "0 400").unwrap();
        assert_eq!(task.read(&Begin::default()), "a\nc\ndd\nfB\nE\n");
    }

    #[test]
    fn a_follower_reads_on_over_rotations() {
        let task = Task::new();
        let mut written = task.open(&Begin::default());
        assert_eq!(rest(&mut written), "");
        let mut expected = String::new();
        for number in 0..50 {
            let (out, err) = (format!("line {number}\n"), format!("NOTE {number}\n"));
            task.write("stdout", 2 * number, &out);
            task.write("stderr", 2 * number + 1, &err.to_lowercase());
            expected += &(out + &err);
            if number % 3 == 0 {
                task.rotate("stdout");
            }
            if number % 5 == 0 {
                task.rotate("stderr");
            }
            if number % 4 == 3 {
                written.look().unwrap();
                assert_eq!(rest(&mut written), expected);
                expected.clear();
            }
        }
    }

    #[test]
    fn no_output_is_lost_when_the_folder_moves_to_the_ended_tasks() {
        let (task, ended) = (Task::new(), TempDir::new().unwrap());
        let mut follower = task.open(&Begin::default());
        task.write("stdout", 1, "a\n");
        task.rotate("stdout");
        task.write("stdout", 2, "b\n");
        let found = File::open(task.folder.path()).unwrap();
        fs::rename(task.folder.path(), ended.path().join("1")).unwrap();

        assert_eq!(rest(&mut Written::open(found, None, &Begin::default()).unwrap()), "a\nb\n");
        follower.look().unwrap();
        assert_eq!(rest(&mut follower), "a\nb\n");
    }

    #[test]
    fn output_waits_until_all_before_it_is_known() {
        let task = Task::new();
        task.write("stdout", 1, "a\n");
        let mut written = task.open(&Begin::default());
        written.complete_us = 0;
        assert_eq!(rest(&mut written), "");
        written.look().unwrap();
        assert_eq!(rest(&mut written), "a\n");
    }
}
