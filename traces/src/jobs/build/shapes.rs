//! Where the job of a row may run, and into which tasks it is divided.

use cell::Machine;
use traces_model::error::TraceError;

use super::resources::Has;
use crate::format::Reader;
use crate::job_fields::NODES;
use crate::jobs::division::{Divider, Division};
use crate::jobs::read::{JobRow, Jobs};
use crate::jobs::rooms::Rooms;
use crate::jobs::{components, mixed_nodes};
use crate::machines::Room;

/// What turns a row into tasks that fit the machines.
pub(super) struct Shapes {
    pub(super) has: Has,
    pub(super) rooms: Rooms,
    divider: Divider,
}

impl Shapes {
    /// Divides the nodes with several GPU types, finds each job's room, and merges the components that do not fit theirs.
    pub(super) fn of(
        reader: &mut Reader<'_>,
        machines: &mut Vec<Machine>,
        jobs: &mut Jobs,
        has: Has,
    ) -> Result<Self, TraceError> {
        let examiner = &mut reader.examiner;
        let whole_nodes = mixed_nodes::divide(machines, jobs, examiner)
            .map_err(|problem| reader.source.error(problem))?;
        let rooms = Rooms::of(machines, jobs, examiner);
        components::merge_cramped(jobs, &rooms, &whole_nodes, &|job| has.amounts(job), examiner);
        let splits_all = reader.options.is_of_0_6 || jobs.ignores(NODES);
        Ok(Self { has, rooms, divider: Divider { spans: jobs.spans, splits_all, whole_nodes } })
    }

    /// Divides a job among the machines of its room.
    pub(super) fn divide(&self, job: &JobRow, room: &Room) -> Division {
        self.divider.divide(job, self.has.amounts(job), &room.sizes)
    }
}

/// Whether the tasks of a row start together, if its job is divided into so many parts.
pub(super) fn is_gang(job: &JobRow, part_count: u64) -> bool {
    job.bounds.is_some()
        || (part_count > 1 || job.tasks > 1) && job.is_gang.unwrap_or(part_count > 1)
}
