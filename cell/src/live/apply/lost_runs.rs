//! Batch tasks that were given up on a silent machine and come back with it, from version 6 of the rules on.
//!
//! The leader sends no orders to a machine that is down. So when the machine is marked as up again, its borglet has not yet
//! heard of any eviction, and the state can take the eviction back if no replacement has started. The borglet's next report
//! tells whether the task still runs, has ended meanwhile, or is gone.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Context;
use crate::borglet::{Incarnation, TaskKey};
use crate::id::{MachineId, TaskId};
use crate::job::{Host, TaskState};
use crate::live::outcome::{Change, TaskStep};
use crate::live::ports::When;
use crate::live::{AfterStop, EvictCause, Phase, Place, State, Timestamp};
use crate::resources::Resources;

/// Maximum number of runs that are remembered. Our limit: they are all part of one hashed record.
const LOST_RUN_COUNT_MAX: usize = 10_000;

/// What an eviction from a silent machine has erased from a task's record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LostRun {
    task: TaskKey,
    pub(in crate::live) place: Place,
    started_at: Option<Timestamp>,
    lost_at: Timestamp,
    version: u32,
    limit: Resources,
    reservation: Option<Resources>,
    /// Whether the batch queue has charged the owner for the run until `lost_at`.
    is_charged: bool,
}

impl State {
    /// Remembers the run of a task that is about to be evicted from a silent machine.
    pub(super) fn remember_lost_run(&mut self, id: TaskId) {
        let (job, record) = (self.job_at(id.job), self.record(id));
        let Phase::Running { place, started_at, .. } = record.phase else { return };
        // The rest of a gang is stopped, and the alloc around a task is gone.
        let can_return = job.is_batch() && !job.spec.run.gang && job.alloc_set.is_none();
        if self.rules < 6 || !can_return || self.extended.lost_runs.len() >= LOST_RUN_COUNT_MAX {
            return;
        }
        let run = LostRun {
            task: self.key(id),
            place,
            started_at,
            lost_at: self.now,
            version: record.version,
            limit: record.limit,
            reservation: record.reservation,
            is_charged: self.charges_runs_of(id.job),
        };
        Arc::make_mut(&mut self.extended).lost_runs.insert(place.incarnation, run);
    }

    /// Forgets the runs that can no longer come back.
    pub(super) fn forget_replaced_runs(&mut self) {
        self.take_lost_runs(|state, run| state.unreplaced_task(run).is_none());
    }

    /// Forgets the lost run of a task that a user has told to start again.
    pub(super) fn forget_lost_run(&mut self, id: TaskId) {
        let Some(run) = self.record(id).last_run() else { return };
        let incarnation = run.incarnation;
        if self.extended.lost_runs.contains_key(&incarnation) {
            Arc::make_mut(&mut self.extended).lost_runs.remove(&incarnation);
        }
    }

    /// Puts the tasks that were lost on a machine back there, unless their replacements have started.
    pub(super) fn take_back_lost_runs(&mut self, context: &mut Context, machine: MachineId) {
        for run in self.take_lost_runs(|_, run| run.place.machine == machine) {
            let Some(id) = self.unreplaced_task(&run) else { continue };
            if !self.may_come_back(id, &run) {
                continue;
            }
            if matches!(self.record(id).phase, Phase::Assigned(_)) {
                self.stop(context, id, AfterStop::Requeue(EvictCause::MachineLost));
            }
            // The task's quota, or its turn in an array, may have gone to another task.
            if self.is_eligible(run.task, self.now) {
                self.resume(context, id, &run);
            }
        }
    }

    fn take_lost_runs(&mut self, is_taken: impl Fn(&Self, &LostRun) -> bool) -> Vec<LostRun> {
        let runs = self.extended.lost_runs.values().filter(|run| is_taken(self, run));
        let runs: Vec<LostRun> = runs.cloned().collect();
        for run in &runs {
            Arc::make_mut(&mut self.extended).lost_runs.remove(&run.place.incarnation);
        }
        runs
    }

    /// Returns the task of a lost run, if it has not been started since and would run the same program.
    fn unreplaced_task(&self, run: &LostRun) -> Option<TaskId> {
        let id = self.task_id(run.task)?;
        let record = self.record(id);
        let last_incarnation: Option<Incarnation> = record.last_run().map(|last| last.incarnation);
        let is_unreplaced = matches!(record.phase, Phase::Waiting { .. } | Phase::Assigned(_))
            && last_incarnation == Some(run.place.incarnation);
        let is_current =
            run.version >= self.job_at(id.job).restart_below && record.limit == run.limit;
        (is_unreplaced && is_current).then_some(id)
    }

    /// Returns whether a lost run still keeps the rules of its machine and its job.
    fn may_come_back(&self, id: TaskId, run: &LostRun) -> bool {
        let machine = run.place.machine;
        let record = self.machine_at(machine);
        let lets_tasks_finish = !record.is_drained
            || self
                .cordon(machine)
                .is_some_and(|cordon| cordon.deadline.is_none_or(|deadline| self.now < deadline));

        let mut need = self.need(id, run.place.gpu_devices);
        need.reservation = run.reservation.unwrap_or(run.limit);
        let size = self.size(run.place.on);
        let has_room = record.present.lacks(&need, &size).is_none()
            && record.future.lacks(&need, &size).is_none();

        let other_place = self.task_place(id).map(|place| place.machine);
        lets_tasks_finish
            && has_room
            && self.home(id).is_none_or(|home| home == machine)
            && self.check_own_rules(id.job, machine, other_place).is_ok()
            && !self.lacks_port(id, machine, When::Now, &[])
    }

    /// Undoes the eviction of a waiting task.
    fn resume(&mut self, context: &mut Context, id: TaskId, run: &LostRun) {
        let LostRun { place, started_at, reservation, .. } = *run;
        self.waiting.remove(&self.queue_place(id));
        self.change_task(id, |record| {
            record.phase = Phase::Running { place, started_at, is_healthy: true };
            record.reservation = reservation;
            let past = record.past_mut();
            past.last_run = None;
            past.run_count = past.run_count.saturating_sub(started_at.is_some().into());
        });
        if run.is_charged {
            self.refund_run(id, run.lost_at);
        }

        let need = self.need(id, place.gpu_devices);
        let (present, future) = self.accounts_mut(place.on);
        present.add(&need);
        future.add(&need);
        let tasks = &mut self.machines[place.machine.index()].tasks;
        let position = tasks.partition_point(|&(other, _)| other < place.incarnation);
        tasks.insert(position, (place.incarnation, id));
        self.running_count += 1;
        self.count_on_machine(id, place.machine, 1);

        self.update_view(id, TaskState::Running { on: Some(Host::Machine(place.machine)) });
        context.change(Change::Placed(id));
        self.touch(context, id, &place);
        self.task_event(context, id, TaskStep::Scheduled);
        if started_at.is_some() {
            self.set_disrupted(id, false);
            self.task_event(context, id, TaskStep::Started);
        }
    }
}
