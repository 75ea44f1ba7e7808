//! What `--columns` says about a log: memory and partitions, which constrain placement only if it names their fields, and
//! time limits.

use cell::{Bytes, Machine};
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::history::ActEnd;
use traces_tables::input::InputFile;
use traces_tables::mapped::Choice;
use traces_tables::mapped::units::Kind;
use traces_tables::rows::rounded;
use warnings::{Note, problem};

use super::{COLUMNS, Line, MEMORY, PARTITION, REQUESTED_TIME, Status};
use crate::jobs::overrun_limits;
use crate::machines::Partitions;
use crate::source::Source;

/// The fields that a user named, by their positions from 0.
#[derive(Debug, Default)]
pub(super) struct Asked {
    /// With its unit in bytes, and whether it is that of the whole job.
    memory: Option<(usize, f64, bool)>,
    pub(super) partition: Option<usize>,
    limits: Limits,
}

/// How the requested times are read.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Limits {
    /// In seconds, as the format has them.
    #[default]
    Unconfirmed,
    /// In a unit of so many seconds.
    In(f64),
    Ignored,
}

impl Limits {
    fn of(column: &str, unit: Option<&str>) -> Option<Self> {
        if column == "-" {
            return Some(Self::Ignored);
        }
        let size = |unit| Some(Kind::Duration.unit(unit)?.1);
        let seconds = size(unit.unwrap_or("s"))? / size("s")?;
        (column == REQUESTED_FIELD).then_some(Self::In(seconds))
    }
}

/// The field of the requested time, as users count.
const REQUESTED_FIELD: &str = "9";

impl Asked {
    pub(super) fn of(source: &Source) -> Result<Self, TraceError> {
        let mut asked = Self::default();
        for Choice { field, column, unit } in
            source.choices(&["ram", "job-ram", "partition", "requested"])?
        {
            let wrong = |reason: &str| {
                source.error(problem!(
                    BadValue,
                    "{--columns=<field>=<column>}: {reason}",
                    field,
                    column,
                    reason
                ))
            };
            if field == "requested" {
                asked.limits = Limits::of(column, unit)
                    .ok_or_else(|| wrong("write `-`, or 9 with a unit, as in 9:min"))?;
                continue;
            }
            let position = column.parse::<usize>().ok().and_then(|it| it.checked_sub(1));
            let position = position.ok_or_else(|| wrong("write the number of a field, from 1"))?;
            let size = Kind::Bytes.unit(unit.unwrap_or("KiB")).map(|it| it.1);
            match (field, size) {
                ("partition", _) if unit.is_none() => asked.partition = Some(position),
                ("ram" | "job-ram", Some(size)) if asked.memory.is_none() => {
                    asked.memory = Some((position, size, field == "job-ram"));
                }
                _ => {
                    return Err(wrong(&format!(
                        "name memory once, in {}",
                        Kind::Bytes.unit_names()
                    )));
                }
            }
        }
        Ok(asked)
    }

    pub(super) fn check(&self, source: &Source, machines: &[Machine]) -> Result<(), TraceError> {
        if self.memory.is_some() && machines.iter().all(|it| it.capacity.ram.0 == 0) {
            return Err(source.error(problem!(
                MissingOption,
                "a log does not state its nodes' memory: add {--cluster=16:cpu=8,ram=32Gi}"
            )));
        }
        if self.partition.is_some() && Partitions::of(machines).is_one_pool() {
            return Err(source.error(problem!(
                MissingOption,
                "no comment says which nodes a partition has: add {--cluster=16:cpu=8,partition=1}"
            )));
        }
        Ok(())
    }

    fn moves(&self) -> impl Iterator<Item = (usize, usize)> {
        let moves =
            [self.memory.map(|it| (it.0, MEMORY)), self.partition.map(|it| (it, PARTITION))];
        moves.into_iter().flatten().filter(|(from, to)| from != to)
    }

    pub(super) fn is_nothing(&self) -> bool {
        self.memory.is_none() && self.partition.is_none()
    }

    pub(super) fn moves_fields(&self) -> bool {
        self.moves().next().is_some()
    }

    /// Puts the named fields of a line where the format has memory and partition.
    pub(super) fn move_fields(&self, fields: &mut [&[u8]]) {
        if fields.len() >= COLUMNS.len() {
            let moved: Vec<_> =
                self.moves().map(|(from, to)| (to, fields.get(from).copied())).collect();
            moved.into_iter().for_each(|(to, field)| fields[to] = field.unwrap_or(b"-1"));
        }
    }

    pub(super) fn ram_of_a_task(&self, stated: Option<f64>, task_count: u32) -> Option<Bytes> {
        let ((_, size, is_of_job), stated) = self.memory.zip(stated)?;
        let bytes = stated * size / if is_of_job { f64::from(task_count) } else { 1.0 };
        Some(Bytes(rounded(bytes.min(1e15)).unsigned_abs()))
    }

    /// Applies what was said about the time limits. Returns a note if finished jobs contradict them.
    pub(super) fn read_limits(&self, lines: &mut [Line]) -> Option<Note> {
        for line in &mut *lines {
            line.requested_us = line.requested_us.and_then(|us| match self.limits {
                Limits::Unconfirmed => Some(us),
                Limits::In(seconds) => {
                    Some(rounded((us as f64 * seconds).min(1e18)).unsigned_abs())
                }
                Limits::Ignored => None,
            });
        }
        let finished = lines.iter().filter(|line| line.status == Status::Ended(ActEnd::Finish));
        let runs = || {
            finished
                .clone()
                .filter_map(|line| line.ran_us.zip(line.requested_us.filter(|&us| us > 0)))
        };
        let is_bare = self.limits == Limits::Unconfirmed;
        overrun_limits(runs, COLUMNS[REQUESTED_TIME], REQUESTED_FIELD.to_owned(), is_bare)
    }

    /// Says what the log has and the replay does not use.
    pub(super) fn tell_unused(
        &self,
        file: &InputFile,
        (lines, is_declared): (&[Line], bool),
        examiner: &mut Examiner,
    ) {
        if self.memory.is_none() && lines.iter().any(|line| line.memory.is_some()) {
            examiner.tell(&file.label, Note::UnreadMemory);
        }
        let first = lines.iter().find_map(|line| line.partition.as_ref());
        let has_several =
            lines.iter().any(|line| line.partition.as_ref().is_some_and(|it| Some(it) != first));
        if self.partition.is_none() && first.is_some() && (has_several || is_declared) {
            examiner.tell(&file.label, Note::JoinedPartitions);
        }
    }
}
