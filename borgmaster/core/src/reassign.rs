//! Finds other places for tasks that wait for the room at theirs, behind tasks that are stopping.
//!
//! The state says on which hosts a task would start sooner, and the policy chooses among those. A task of the batch
//! queue stays off the machines that are reserved for a job ahead of it.

use std::collections::BTreeSet;

use cell::live::{Choice, ExtendedOp, Op, State, Target, Timestamp};
use cell::{Cell, JobId, MachineId, TaskId};
use scheduler::{Occupancy, PassOptions};

use crate::job_queue::QueuePass;
use crate::live_pass::pass;
use crate::plan::Origin;

/// Time between two looks, in milliseconds.
pub(crate) const PAUSE_MS: u64 = 200;

/// Most tasks for which a look goes through all machines, and most that one pass moves. Our choice: they bound the
/// leader's work.
const TRIED_COUNT_MAX: usize = 8;
const TASK_COUNT_MAX: usize = 128;

/// A pass for tasks of one job with the same limit.
#[derive(Debug)]
pub(crate) struct ReassignPass {
    tasks: Vec<TaskId>,
    /// The hosts on which the first would start sooner, the best first if the policy has no say.
    hosts: Vec<(Target, MachineId)>,
    /// Whether those have the room now. If not, the host with the fewest victims wins.
    are_free: bool,
    /// The batch queue, if the tasks belong to it.
    queue: Option<QueuePass>,
}

/// Where a task should go.
pub(crate) type Reassignment = (TaskId, Target);

impl ReassignPass {
    /// Prepares a pass for the first task after `cursor` that could start sooner, and moves the cursor on.
    pub(crate) fn new(state: &State, now: Timestamp, cursor: &mut Option<TaskId>) -> Option<Self> {
        if state.rules() < 4 {
            return None;
        }
        let (before, mut tried) = (*cursor, Vec::new());
        let later = state.assigned().filter(|&it| Some(it) > before);
        let in_turn = later.chain(state.assigned().take_while(|&it| Some(it) <= before));
        let kind =
            |id: TaskId| (id.job, state.record(id).limit, state.home(id), &state.record(id).avoid);
        for id in in_turn {
            if tried.len() == TRIED_COUNT_MAX {
                break;
            }
            *cursor = Some(id);
            // A moved task was sent to its machine on purpose.
            let stays = state.choice(id) == Some(Choice::Moved) && !state.has_waited_long(id, now);
            if stays || tried.contains(&kind(id)) || !state.lacks_its_room(id) {
                continue;
            }
            tried.push(kind(id));
            let hosts = |preempts: bool| {
                let found = state
                    .targets(id.job)
                    .filter_map(|it| Some((state.sooner_on(id, it.0, preempts)?, it)));
                let mut found: Vec<_> = found.map(|(to, host)| (to.victims.len(), host)).collect();
                found.sort_by_key(|it| it.0);
                Some(found.into_iter().map(|it| it.1).collect::<Vec<_>>())
                    .filter(|it| !it.is_empty())
            };
            let free = hosts(false);
            let are_free = free.is_some();
            let Some(hosts) =
                free.or_else(|| state.has_waited_long(id, now).then(|| hosts(true))?)
            else {
                continue;
            };
            let alike = state.assigned_of(id.job).filter(|&it| it > id && kind(it) == kind(id));
            let others = alike.filter(|&it| state.lacks_its_room(it)).take(TASK_COUNT_MAX - 1);
            let queue = state.is_queued(id.job).then(|| QueuePass::new(state, now));
            return Some(Self {
                tasks: [id].into_iter().chain(others).collect(),
                hosts,
                are_free,
                queue,
            });
        }
        None
    }

    pub(crate) fn run(
        self,
        cell: &Cell,
        mut occupancy: Occupancy,
        options: &PassOptions<'_>,
    ) -> Vec<Reassignment> {
        let Self { tasks, mut hosts, are_free, queue } = self;
        let reserved =
            queue.map(|it| it.reserved_ahead_of(tasks[0].job, cell, occupancy.clone(), options));
        hosts.retain(|(_, machine)| reserved.as_ref().is_none_or(|it| !it.contains_key(machine)));
        let Some(&(first, _)) = hosts.first() else { return Vec::new() };
        let mut planned = Vec::new();
        if are_free && matches!(first, Target::Machine(_)) {
            let open: BTreeSet<MachineId> = hosts.iter().map(|it| it.1).collect();
            for row in 0..occupancy.machine_count() {
                if !open.contains(&occupancy.slot(row).machine) {
                    occupancy.close(row);
                }
            }
            tasks
                .iter()
                .for_each(|&task| _ = occupancy.placement(task).map(|_| occupancy.remove(task)));
            pass(&as_pending(cell, tasks[0].job, &tasks), occupancy, &tasks, options, &mut planned);
        }
        planned.retain(|it| it.victims.is_empty() && tasks.contains(&it.task));
        match planned.is_empty() {
            true => tasks.into_iter().zip(hosts).map(|(task, host)| (task, host.0)).collect(),
            false => planned.into_iter().map(|it| (it.task, Target::Machine(it.machine))).collect(),
        }
    }
}

/// Returns the cell in which some tasks of a job have no places.
fn as_pending(cell: &Cell, job: JobId, tasks: &[TaskId]) -> Cell {
    let mut cell = cell.clone();
    for task in tasks {
        cell.jobs[job.index()].tasks[task.position as usize].state = cell::TaskState::Pending;
    }
    cell
}

/// Returns the operation for those reassignments of a plan that still help.
pub(crate) fn still_sooner(
    state: &State,
    now: Timestamp,
    origin: &Origin,
    plan: Vec<Reassignment>,
) -> Option<Op> {
    let named = |(id, to): Reassignment| {
        let (_, incarnation) = origin.placement(state, id).filter(|_| state.lacks_its_room(id))?;
        Some((incarnation, state.sooner_on(id, to, state.has_waited_long(id, now))?))
    };
    let tasks: Vec<_> = plan.into_iter().filter_map(named).collect();
    (!tasks.is_empty()).then(|| ExtendedOp::Reassign(tasks).into())
}

/// Returns the reassignments that a leader would propose now, for replays of a saved cell.
#[must_use]
pub fn reassignments(
    state: &State,
    now: Timestamp,
    occupancy: &Occupancy,
    options: &PassOptions<'_>,
) -> Option<Op> {
    let plan =
        ReassignPass::new(state, now, &mut None)?.run(state.cell(), occupancy.clone(), options);
    still_sooner(state, now, &Origin::of(state, 0), plan)
}
