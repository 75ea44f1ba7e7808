//! Reading a cell file.

use std::io::{self, BufRead, Read};

use serde::Deserialize;
use xxhash_rust::xxh3::Xxh3;

use super::{CellFile, End, Header};
use crate::JobId;
use crate::live::{
    Entry, JobRecord, MachineRecord, Op, RULES_NEWEST, Saved, SavedError, Session, State,
};

/// Maximum length of a line in bytes: many times what the largest job takes. A file with a longer
/// line is not a cell file, and is not read into memory to find that out.
const LINE_BYTE_COUNT_MAX: u64 = 1 << 30;

/// First bytes of every cell file.
const NAME: &[u8] = br#"{"cell_file""#;

/// Line after the header, as it is read.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Line {
    State(Box<Saved>),
    Machine(Box<MachineRecord>),
    Job(JobId, Box<JobRecord>),
    Session(u64, Session),
    #[serde(alias = "entry-of-newer-version")]
    Entry(u64, Option<Entry>),
    End(End),
}

/// Reason why a cell file cannot be read. Lines are counted from 1.
#[derive(Debug, thiserror::Error)]
pub enum CellFileError {
    /// The input could not be read.
    #[error("line {line}: cannot be read")]
    Io {
        /// Number of the line.
        line: u64,
        /// Cause.
        #[source]
        source: io::Error,
    },
    /// The input is not a cell file.
    #[error("line 1: not a cell file: it does not begin with {{\"cell_file\": …}}")]
    NotACellFile,
    /// The file was written by a newer version.
    #[error(
        "line 1: field `cell_file`: format {found} is newer than {RULES_NEWEST}, the newest that this version \
         reads: use a newer version"
    )]
    TooNew {
        /// Format of the file.
        found: u64,
    },
    /// The file ends too early.
    #[error("line {line}: the file is cut short here: it has no `end`; copy it again")]
    Truncated {
        /// Number of the line at which something is missing.
        line: u64,
    },
    /// A line is not a record, or a field of the record is wrong.
    #[error("line {line}: field `{field}`: {problem}; the file is damaged")]
    Malformed {
        /// Number of the line.
        line: u64,
        /// Path of the field; `.` if the line is not a record at all.
        field: String,
        /// Description of the problem.
        problem: String,
    },
    /// A record is where it does not belong.
    #[error("line {line}: {problem}; the file is damaged")]
    Misplaced {
        /// Number of the line.
        line: u64,
        /// Description of the problem.
        problem: String,
    },
    /// An entry of the log is missing or occurs twice.
    #[error("line {line}: entry {found} of the log comes where {expected} is expected")]
    Gap {
        /// Number of the line.
        line: u64,
        /// Index that should be there.
        expected: u64,
        /// Index that is there.
        found: u64,
    },
    /// The checksum is wrong.
    #[error(
        "line {line}: field `xxh3`: the checksum is {found}, not {stated}: the file is damaged; copy it again"
    )]
    Checksum {
        /// Number of the last line.
        line: u64,
        /// Checksum of the bytes.
        found: String,
        /// Checksum in the file.
        stated: String,
    },
    /// A count in the last line is wrong.
    #[error("line {line}: there are {found} {what}, not {stated}; the file is damaged")]
    Count {
        /// Number of the last line.
        line: u64,
        /// Kind of record that is counted.
        what: &'static str,
        /// Number of records in the file.
        found: usize,
        /// Number stated in the last line.
        stated: usize,
    },
    /// The state contradicts itself.
    #[error("line 2: the state cannot be used")]
    State(#[source] SavedError),
}

/// Input, read line by line, with the number of the line and the checksum over the lines so far.
struct Source<R> {
    input: R,
    line: u64,
    sum: Xxh3,
    buffer: Vec<u8>,
}

impl<R: BufRead> Source<R> {
    /// Reads the next line, if there is one, without adding it to the checksum.
    fn next(&mut self) -> Result<bool, CellFileError> {
        self.line += 1;
        let line = self.line;
        self.buffer.clear();
        let mut limited = self.input.by_ref().take(LINE_BYTE_COUNT_MAX);
        limited.read_until(b'\n', &mut self.buffer).map_err(|source| {
            // A compressed file that is cut short ends with this error.
            if source.kind() == io::ErrorKind::UnexpectedEof {
                return CellFileError::Truncated { line };
            }
            CellFileError::Io { line, source }
        })?;
        match self.buffer.last() {
            None => Ok(false),
            Some(b'\n') => Ok(true),
            Some(_) if self.buffer.len() as u64 == LINE_BYTE_COUNT_MAX => {
                let problem = format!("it is longer than {LINE_BYTE_COUNT_MAX} bytes");
                Err(CellFileError::Misplaced { line, problem })
            }
            Some(_) => Err(CellFileError::Truncated { line }),
        }
    }

    /// Adds the line that was just read to the checksum.
    fn count(&mut self) {
        self.sum.update(&self.buffer);
    }

    fn record(&mut self) -> Result<Option<Line>, CellFileError> {
        Ok(if self.next()? { Some(parse_record(self.line, &self.buffer)?) } else { None })
    }

    fn header(&mut self) -> Result<Header, CellFileError> {
        /// Part of the header that all versions have in common.
        #[derive(Deserialize)]
        struct Any {
            cell_file: u64,
        }
        let is_there = self.next();
        match is_there {
            Ok(true) => {}
            Err(CellFileError::Truncated { .. }) if self.buffer.starts_with(NAME) => {
                return Err(CellFileError::Truncated { line: 1 });
            }
            Ok(false) | Err(CellFileError::Truncated { .. }) => {
                return Err(CellFileError::NotACellFile);
            }
            Err(error) => return Err(error),
        }
        let Any { cell_file: found } =
            serde_json::from_slice(&self.buffer).map_err(|_| CellFileError::NotACellFile)?;
        if found > u64::from(RULES_NEWEST) {
            return Err(CellFileError::TooNew { found });
        }
        if found == 0 {
            let (field, problem) = ("cell_file".to_owned(), format!("there is no format {found}"));
            return Err(CellFileError::Malformed { line: 1, field, problem });
        }
        let header = parse(1, &self.buffer)?;
        self.count();
        Ok(header)
    }
}

/// Parses a line after the header. This function is not generic, so that the large deserializer of the whole state is
/// compiled once, and not again in every crate that reads a cell file.
#[inline(never)]
fn parse_record(line: u64, bytes: &[u8]) -> Result<Line, CellFileError> {
    parse(line, bytes)
}

/// Parses the record in a line; an error names the field.
///
/// A second parser that does not track the field would read sound files faster, but every record's parser would
/// be compiled twice.
fn parse<T: for<'de> Deserialize<'de>>(line: u64, bytes: &[u8]) -> Result<T, CellFileError> {
    let mut json = serde_json::Deserializer::from_slice(bytes);
    let record = serde_path_to_error::deserialize(&mut json)
        .map_err(|error| malformed(line, error.path().to_string(), error.inner()))?;
    json.end().map_err(|error| malformed(line, ".".to_owned(), &error))?;
    Ok(record)
}

fn malformed(line: u64, field: String, error: &serde_json::Error) -> CellFileError {
    let text = error.to_string();
    // The line number in the message is that of the text, not of the file.
    let position = format!(" at line {} column {}", error.line(), error.column());
    let problem = match text.strip_suffix(&position) {
        Some(text) if error.column() > 0 => format!("{text} at column {}", error.column()),
        _ => text,
    };
    CellFileError::Malformed { line, field, problem }
}

impl CellFile {
    /// Reads a whole cell file.
    ///
    /// # Errors
    /// If the input is not a cell file, of a newer version, cut short or damaged. The message names
    /// line and field.
    pub fn read(input: impl BufRead) -> Result<Self, CellFileError> {
        let mut source = Source { input, line: 0, sum: Xxh3::new(), buffer: Vec::new() };
        let header = source.header()?;
        let mut saved: Option<Box<Saved>> = None;
        let mut log: Vec<(u64, Option<Entry>)> = Vec::new();
        let mut expected = header.first_index.saturating_add(1);
        let end = loop {
            let record = source.record()?;
            let line = source.line;
            let misplaced =
                |problem: &str| Err(CellFileError::Misplaced { line, problem: problem.to_owned() });
            let Some(record) = record else { return Err(CellFileError::Truncated { line }) };
            let Some(state) = &mut saved else {
                let Line::State(head) = record else {
                    return misplaced("the state has to come first");
                };
                if head.index != header.first_index {
                    return misplaced("the state is of another index than the header says");
                }
                saved = Some(head);
                source.count();
                continue;
            };
            match record {
                Line::End(end) => break end,
                Line::State(_) => return misplaced("a second state"),
                Line::Entry(found, _) if found != expected => {
                    return Err(CellFileError::Gap { line, expected, found });
                }
                Line::Entry(index, entry) => {
                    for command in entry.iter().flat_map(|it| &it.commands) {
                        if let Op::Adopt { rules } = command.op
                            && rules > RULES_NEWEST
                        {
                            return Err(CellFileError::TooNew { found: rules.into() });
                        }
                    }
                    log.push((index, entry));
                    expected = expected.saturating_add(1);
                }
                Line::Machine(_) | Line::Job(..) | Line::Session(..) if !log.is_empty() => {
                    return misplaced("a part of the state comes after the log has begun");
                }
                Line::Machine(machine) => state.machines.push(*machine),
                Line::Job(slot, job) => state.jobs.push((slot, *job)),
                Line::Session(id, session) => state.sessions.push((id, session)),
            }
            source.count();
        };
        let line = source.line;
        let found = format!("{:016x}", source.sum.digest());
        if source.next()? {
            let problem = "something follows the end".to_owned();
            return Err(CellFileError::Misplaced { line: source.line, problem });
        }
        let Some(saved) = saved else { return Err(CellFileError::Truncated { line }) };
        if found != end.xxh3 {
            return Err(CellFileError::Checksum { line, found, stated: end.xxh3 });
        }
        for (what, found, stated) in [
            ("machines", saved.machines.len(), end.machines),
            ("jobs", saved.jobs.len(), end.jobs),
            ("sessions", saved.sessions.len(), end.sessions),
            ("entries", log.len(), end.entries),
        ] {
            if found != stated {
                return Err(CellFileError::Count { line, what, found, stated });
            }
        }
        if expected != header.last_index.saturating_add(1) {
            return Err(CellFileError::Gap {
                line,
                expected: header.last_index,
                found: expected.saturating_sub(1),
            });
        }
        let rules = u32::try_from(header.cell_file).expect("the header was checked");
        let state = State::from_saved_under(rules, *saved).map_err(CellFileError::State)?;
        Ok(Self { state, log })
    }
}
