//! Migration in a live cell: the scheduler's stage, as in a replay, as a pass of its own.
//!
//! The pass looks at tasks that the other passes have left waiting for a while, and at the jobs of the batch queue that
//! their discipline would start if they had room. The state checks each plan again, and keeps the budget.

use std::collections::{BTreeMap, BTreeSet};

use cell::live::{
    Assignment, Destination, ExtendedOp, Migration, Op, Phase, State, Target, Timestamp,
};
use cell::{Cell, JobId, MachineId, TaskId};
use scheduler::migration::MoveLimits;
use scheduler::policy::Additions;
use scheduler::{Occupancy, PassOptions, Placement, Session, Snapshot};

use crate::job_queue::QueuePass;
use crate::plan::Origin;

/// Time between two passes of migration, and for which a task has to have waited. It is that of replays.
pub const MIGRATION_PAUSE_MS: u64 = 10_000;

/// Most waiting tasks of one job, and of all jobs, that a pass sees. Our choice: they bound the leader's work.
const JOB_TASK_COUNT_MAX: usize = 16;
const TASK_COUNT_MAX: usize = 2000;

/// Most migrations that the leader tries after a pass, and most that it proposes. Each costs a copy of the state.
const TRIAL_COUNT_MAX: usize = 32;
const MIGRATION_COUNT_MAX: usize = 8;

/// What a pass needs to know of a state beside its cell.
#[derive(Debug)]
pub(crate) struct MigrationPass {
    now: Timestamp,
    move_count_max: usize,
    /// Waiting tasks outside of the batch queue.
    waiting: Vec<TaskId>,
    queue: QueuePass,
    /// Jobs with a waiting task that has failed lately. It would fail again, and then ask for another machine.
    failing: BTreeSet<JobId>,
    migratable: Vec<TaskId>,
    spare_counts: BTreeMap<JobId, usize>,
}

/// Moves, and the tasks that start after them.
#[derive(Debug)]
pub(crate) struct PlannedMigration {
    moves: Vec<(TaskId, Destination)>,
    starts: Vec<(TaskId, Destination)>,
}

impl MigrationPass {
    /// Prepares a pass; `None` if no task has waited long enough, or none may move.
    pub(crate) fn new(state: &State, now: Timestamp) -> Option<Self> {
        let (mut waiting, mut migratable, mut failing) = (Vec::new(), Vec::new(), BTreeSet::new());
        let (mut spare_counts, mut has_queued) = (BTreeMap::new(), false);
        for (slot, job) in state.jobs().filter(|(_, job)| job.ended.is_none()) {
            let ids = (0..).take(job.tasks.len()).map(|position| TaskId { job: slot, position });
            let has_waited = |&id: &TaskId| {
                let Phase::Waiting { since, not_before, .. } = state.record(id).phase else {
                    return false;
                };
                now.since_ms(since.max(not_before)) >= MIGRATION_PAUSE_MS
                    && state.is_eligible(state.key(id), now)
            };
            let mut late = ids.clone().filter(has_waited);
            let has_failed =
                |id| state.record(id).failures > 0 || !state.record(id).avoid.is_empty();
            failing.extend(late.clone().any(has_failed).then_some(slot));
            match state.is_queued(slot) {
                true => has_queued |= late.next().is_some(),
                false => waiting.extend(late.take(JOB_TASK_COUNT_MAX)),
            }
            migratable.extend(ids.filter(|&id| state.is_migratable(id, now)));
            spare_counts.insert(slot, state.migratable_count(slot, now) as usize);
        }
        let priority = |id: &TaskId| std::cmp::Reverse(state.cell().job(id.job).priority);
        waiting.sort_by_key(|id| (priority(id), state.key(*id)));
        waiting.truncate(TASK_COUNT_MAX);
        migratable.sort_unstable();
        ((has_queued || !waiting.is_empty()) && !migratable.is_empty()).then(|| Self {
            now,
            move_count_max: state.migration_moves_left(now) as usize,
            waiting,
            queue: QueuePass::new(state, now),
            failing,
            migratable,
            spare_counts,
        })
    }

    pub(crate) fn run(
        self,
        mut cell: Cell,
        occupancy: Occupancy,
        options: &PassOptions<'_>,
    ) -> Vec<PlannedMigration> {
        let Self { now, move_count_max, waiting, queue, failing, migratable, spare_counts } = self;
        // A task begins with its limit at its destination. The occupancy keeps what it has reserved where it is.
        for id in &migratable {
            if cell.task(*id).reservation.is_some() {
                cell.jobs[id.job.index()].tasks[id.position as usize].reservation = None;
            }
        }
        let snapshot = Snapshot::resume(&cell, occupancy);
        let queue = queue.fresh_queue(&snapshot);
        let mut session = Session::new(snapshot, options);
        session.set_job_queue(queue);
        session.add_stages(Additions { migrates: true, ..Additions::default() });
        waiting.into_iter().for_each(|task| session.submit(task, now.0));
        // The other passes make these placements. This one only learns which tasks lack nothing but room.
        let _ = session.pass(now.0);
        let spare_count = |task: TaskId, waiting: TaskId| {
            let may_move = cell.job(task.job).priority <= cell.job(waiting.job).priority
                && !failing.contains(&waiting.job)
                && migratable.binary_search(&task).is_ok();
            if may_move { spare_counts[&task.job] } else { 0 }
        };
        let plan = session.make_room(MoveLimits { move_count_max, spare_count: &spare_count });
        let on_machines = |places: Vec<(TaskId, Placement)>| {
            let to = |at: Placement| Destination {
                machine: session.snapshot().slot(at.row).machine,
                gpu_devices: at.gpu_devices,
            };
            places.into_iter().map(|(task, at)| (task, to(at))).collect()
        };
        plan.into_iter()
            .map(|it| PlannedMigration {
                moves: on_machines(it.moves),
                starts: on_machines(it.starts),
            })
            .collect()
    }
}

impl PlannedMigration {
    /// Names the tasks as the log does; `None` if one is no longer as the pass saw it.
    fn in_state(&self, state: &State, origin: &Origin) -> Option<Migration> {
        let mut migration = Migration::default();
        for &(id, to) in &self.moves {
            let (task, incarnation) = origin.placement(state, id)?;
            migration.moves.push((task, incarnation, to));
        }
        for &(id, Destination { machine, gpu_devices }) in &self.starts {
            let (task, on) = (origin.key(state, id)?, Target::Machine(machine));
            migration.starts.push(Assignment { task, on, gpu_devices, victims: Vec::new() });
        }
        Some(migration)
    }
}

/// Returns the migrations of a plan that can be carried out now. A destination takes nothing else until its tasks have
/// arrived, so a migration that shares one with an earlier migration is left to a later pass.
pub(crate) fn still_possible(
    state: &State,
    now: Timestamp,
    origin: &Origin,
    plan: &[PlannedMigration],
) -> Vec<Op> {
    let (mut possible, mut closed) = (Vec::new(), BTreeSet::<MachineId>::new());
    for planned in plan.iter().take(TRIAL_COUNT_MAX) {
        let is_open =
            planned.moves.iter().chain(&planned.starts).all(|it| !closed.contains(&it.1.machine));
        let migration =
            planned.in_state(state, origin).filter(|it| is_open && state.can_migrate(it, now));
        if let Some(migration) = migration {
            closed.extend(planned.moves.iter().map(|it| it.1.machine));
            possible.push(migration);
        }
        if possible.len() == MIGRATION_COUNT_MAX {
            break;
        }
    }
    possible.into_iter().map(|it| ExtendedOp::Migrate(it).into()).collect()
}

/// Returns the migrations that a leader would propose now, for replays of a saved cell.
#[must_use]
pub fn migrations(
    state: &State,
    now: Timestamp,
    occupancy: &Occupancy,
    options: &PassOptions<'_>,
) -> Vec<Op> {
    let Some(pass) = MigrationPass::new(state, now) else { return Vec::new() };
    let plan = pass.run(state.cell().clone(), occupancy.clone(), options);
    still_possible(state, now, &Origin::of(state, 0), &plan)
}
