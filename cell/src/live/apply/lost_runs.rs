//! Batch tasks that were given up on a silent machine and come back with it, from version 6 of the rules on.
//!
//! The leader sends no orders to a machine that is down. So when the machine is marked as up again, its borglet has not yet
//! heard of any eviction, and the state can take the eviction back if no replacement has started. The borglet's next report
//! tells whether the task still runs or has ended meanwhile.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Context;
use crate::borglet::{ExitCause, Incarnation, TaskKey};
use crate::id::{JobId, MachineId, TaskId};
use crate::job::{Host, TaskState};
use crate::live::charge::{band_of, charge_of};
use crate::live::outcome::{Change, TaskStep};
use crate::live::ports::When;
use crate::live::script::StepEndpoint;
use crate::live::{
    AfterStop, Envelope, EvictCause, Observation, Phase, Place, Seen, State, Timestamp,
};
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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    step_endpoint: Option<StepEndpoint>,
    /// The number that the next job was to get, if the loss has ended the task for good. Only its owner can replace such a
    /// task, and any later job of the owner may be that replacement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    died_before_job: Option<u64>,
}

impl State {
    /// Remembers the run of a task or an alloc that is about to be taken off a silent machine, if it holds batch work.
    /// `dies` says whether the task will end instead of waiting for another place.
    pub(super) fn remember_lost_run(&mut self, id: TaskId, dies: bool) {
        let record = self.record(id);
        let Phase::Running { place, started_at, .. } = record.phase else { return };
        let inside = self.envelopes.get(&id).into_iter().flat_map(|alloc| &alloc.tasks);
        let has_batch_work = inside.chain([&id]).any(|task| self.job_at(task.job).is_batch());
        if self.rules < 6
            || !has_batch_work
            || !self.machine_at(place.machine).is_down()
            || self.extended.lost_runs.len() >= LOST_RUN_COUNT_MAX
        {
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
            step_endpoint: record.step_endpoint().cloned(),
            died_before_job: dies.then_some(self.next_uid),
        };
        Arc::make_mut(&mut self.extended).lost_runs.insert(place.incarnation, run);
    }

    /// Forgets the runs that can no longer come back.
    pub(super) fn forget_replaced_runs(&mut self) {
        self.take_lost_runs(|state, run| state.unreplaced_task(run).is_none());
    }

    /// Forgets the lost run of a task that a user has killed or told to start again.
    pub(super) fn forget_lost_run(&mut self, id: TaskId) {
        if let Some(incarnation) = self.lost_run_of(id).map(|run| run.place.incarnation) {
            Arc::make_mut(&mut self.extended).lost_runs.remove(&incarnation);
        }
    }

    fn lost_run_of(&self, id: TaskId) -> Option<&LostRun> {
        self.extended.lost_runs.get(&self.record(id).last_run()?.incarnation)
    }

    /// Returns whether a task that died with its machine would go on if the machine returned now.
    pub(in crate::live) fn may_return_to_life(&self, id: TaskId) -> bool {
        self.lost_run_of(id).is_some_and(|run| {
            self.lets_tasks_finish(run.place.machine)
                && run.died_before_job.is_some_and(|later_uid| self.may_live_again(id, later_uid))
        })
    }

    /// Returns the runs that a machine has or would get back, and that its borglet must not start if it does not know them.
    #[must_use]
    pub fn started_runs_on(&self, machine: MachineId) -> Vec<(TaskKey, Incarnation)> {
        let mut runs = Vec::new();
        let mut add = |id: TaskId, incarnation, started_at: Option<Timestamp>| {
            // The report of a start may have been lost in the silence.
            let must_not_repeat = self.job_at(id.job).spec.run.extended().at_most_once;
            if self.is_task(id) && (started_at.is_some() || must_not_repeat) {
                runs.push((self.key(id), incarnation));
            }
        };
        for &(incarnation, id) in self.machine_at(machine).tasks() {
            if let Phase::Running { started_at, .. } = self.record(id).phase {
                add(id, incarnation, started_at);
            }
        }
        for run in self.extended.lost_runs.values().filter(|run| run.place.machine == machine) {
            if let Some(id) = self.task_id(run.task) {
                add(id, run.place.incarnation, run.started_at);
            }
        }
        runs
    }

    /// Returns whether an observation shows that a lost run is not worth taking back: it has vanished, or it has failed while it
    /// was cut off from its gang.
    #[must_use]
    pub fn ends_lost_run(&self, observation: &Observation) -> bool {
        let Seen::Exited(exit) = &observation.seen else { return false };
        let Some(run) = self.extended.lost_runs.get(&observation.incarnation) else { return false };
        let was_cut_off = |id: TaskId| self.is_cut_off_from_gang(id.job, run.place.machine);
        *exit == ExitCause::Lost
            || (*exit != ExitCause::Finished && self.task_id(run.task).is_some_and(was_cut_off))
    }

    /// Forgets the runs of a machine that is removed. A machine that joins under its name may be another computer.
    pub(super) fn forget_lost_runs_on(&mut self, machine: MachineId) {
        self.take_lost_runs(|_, run| run.place.machine == machine);
    }

    /// Returns whether a task of a job may still come back with its machine.
    pub(super) fn has_lost_runs(&self, slot: JobId) -> bool {
        let uid = self.job_at(slot).uid;
        self.extended.lost_runs.values().any(|run| run.task.job == uid)
    }

    /// Makes the end of a job final.
    pub(super) fn forget_lost_runs_of(&mut self, slot: JobId) {
        let uid = self.job_at(slot).uid;
        self.take_lost_runs(|_, run| run.task.job == uid);
    }

    /// Puts the tasks that were lost on a machine back there, unless their replacements have started.
    pub(super) fn take_back_lost_runs(&mut self, context: &mut Context, machine: MachineId) {
        let mut gangs: BTreeMap<JobId, Vec<LostRun>> = BTreeMap::new();
        // An alloc was placed before the tasks in it, so it comes first.
        for run in self.take_lost_runs(|_, run| run.place.machine == machine) {
            let Some(id) = self.unreplaced_task(&run) else { continue };
            if self.job_at(id.job).spec.run.gang {
                gangs.entry(id.job).or_default().push(run);
            } else {
                self.take_back(context, &run);
            }
        }
        for (slot, runs) in gangs {
            self.take_back_gang(context, slot, runs);
        }
    }

    /// Puts the lost tasks of a gang back, if the gang can then go on. That includes its tasks on machines that are still
    /// silent, because the machines behind one switch are not heard again at the same moment.
    fn take_back_gang(&mut self, context: &mut Context, slot: JobId, mut runs: Vec<LostRun>) {
        let uid = self.job_at(slot).uid;
        let mut trial = self.clone();
        let mut trial_context = Context::new(context.index);
        runs.extend(trial.take_lost_runs(|_, run| run.task.job == uid));
        runs.retain(|run| trial.take_back(&mut trial_context, run));

        let job = trial.job_at(slot);
        // The tasks know the address of the first one, so that must not have started again.
        let has_its_first_task = |run: &LostRun| matches!(job.tasks[0].phase, Phase::Running { place, .. } if place.since <= run.place.since);
        let is_whole = !job.is_broken_gang() && !job.is_lost_gang() && !job.misses_finished_tasks();
        if is_whole && !runs.is_empty() && runs.iter().all(has_its_first_task) {
            *self = trial;
            context.append(trial_context);
        }
    }

    /// Puts one task back, and returns whether that was possible.
    fn take_back(&mut self, context: &mut Context, run: &LostRun) -> bool {
        let Some(id) = self.unreplaced_task(run).filter(|&id| self.may_come_back(id, run)) else {
            return false;
        };
        if let Some(later_uid) = run.died_before_job {
            if !self.may_live_again(id, later_uid) {
                return false;
            }
            self.undo_death(context, id);
        } else {
            if matches!(self.record(id).phase, Phase::Assigned(_)) {
                self.stop(context, id, AfterStop::Requeue(EvictCause::MachineLost));
            }
            // The task's quota, or its turn in an array, may have gone to another task.
            if !self.is_eligible(run.task, self.now) {
                return false;
            }
        }
        self.resume(context, id, run);
        true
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
        let (job, record) = (self.job_at(id.job), self.record(id));
        let is_as_left = match record.phase {
            Phase::Waiting { .. } | Phase::Assigned(_) => run.died_before_job.is_none(),
            Phase::Dead { .. } => run.died_before_job.is_some() && id.position < job.spec.count,
            Phase::Running { .. } | Phase::Stopping { .. } => false,
        };
        // An alloc has no runs.
        let is_last_run = !self.is_task(id)
            || record.last_run().is_some_and(|last| last.incarnation == run.place.incarnation);
        let is_current = run.version >= job.restart_below && record.limit == run.limit;
        (is_as_left && is_last_run && is_current).then_some(id)
    }

    /// Returns whether a lost run still keeps the rules of its machine, its alloc and its job.
    fn may_come_back(&self, id: TaskId, run: &LostRun) -> bool {
        let machine = run.place.machine;
        if !self.lets_tasks_finish(machine) || !self.is_host_back(id, &run.place) {
            return false;
        }

        let mut need = self.need(id, run.place.gpu_devices);
        need.reservation = run.reservation.unwrap_or(run.limit);
        let size = self.size(run.place.on);
        let has_room = self.accounts(run.place.on).is_some_and(|(present, future)| {
            present.lacks(&need, &size).is_none() && future.lacks(&need, &size).is_none()
        });

        let other_place = self.task_place(id).map(|place| place.machine);
        has_room
            && self.home(id).is_none_or(|home| home == machine)
            && self.check_own_rules(id.job, machine, other_place).is_ok()
            && !self.lacks_port(id, machine, When::Now, &[])
    }

    fn lets_tasks_finish(&self, machine: MachineId) -> bool {
        !self.machine_at(machine).is_drained
            || self
                .cordon(machine)
                .is_some_and(|cordon| cordon.deadline.is_none_or(|deadline| self.now < deadline))
    }

    /// Returns whether the alloc around a lost run, if there was one, is in its old place.
    fn is_host_back(&self, id: TaskId, place: &Place) -> bool {
        let alloc_set = self.cell.job(id.job).alloc_set;
        let Host::Alloc(alloc) = place.on else { return alloc_set.is_none() };
        alloc_set == Some(alloc.job)
            && self.has_task(alloc)
            && matches!(self.record(alloc).phase, Phase::Running { place: around, .. }
                if around.machine == place.machine && around.incarnation < place.incarnation)
    }

    /// Returns whether a task that died with its machine has no replacement, and still has its quota and its turn.
    fn may_live_again(&self, id: TaskId, later_uid: u64) -> bool {
        let job = self.job_at(id.job);
        let owner = &job.spec.user;
        let mut later_jobs = self.slots.range(later_uid..).map(|(_, &slot)| self.job_at(slot));
        let charge = charge_of(&job.spec, id.position);
        !later_jobs.any(|later| later.spec.user == *owner)
            && !self.waits_for_quota(job.uid)
            && self.running_left(job) > 0
            && self.may_have_more_tasks(owner, 1).is_ok()
            && self.is_within_quota(owner, band_of(&job.spec), charge).is_ok()
    }

    /// Lets a task that died with its machine wait again, with all of its record.
    fn undo_death(&mut self, context: &mut Context, id: TaskId) {
        self.undo_end(id.job);
        let phase = Phase::Waiting { since: self.now, not_before: self.now, after: None };
        self.change_task(id, |record| record.phase = phase);
        self.count_living(id.job, 1);
        context.change(Change::Job(id.job));
    }

    /// Undoes the eviction of a waiting task or alloc.
    fn resume(&mut self, context: &mut Context, id: TaskId, run: &LostRun) {
        let LostRun { place, started_at, reservation, .. } = *run;
        let is_task = self.is_task(id);
        self.waiting.remove(&self.queue_place(id));
        self.change_task(id, |record| {
            record.phase = Phase::Running { place, started_at, is_healthy: true };
            record.reservation = reservation;
            if is_task {
                let past = record.past_mut();
                past.last_run = None;
                past.run_count = past.run_count.saturating_sub(started_at.is_some().into());
                past.step_endpoint =
                    run.step_endpoint.clone().map(|endpoint| (place.incarnation, endpoint));
            }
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
        if let Host::Alloc(alloc) = place.on {
            self.envelopes.get_mut(&alloc).expect("the alloc is back").tasks.insert(id);
        }
        if is_task {
            self.running_count += 1;
            self.touch(context, id, &place);
        } else {
            self.envelopes.insert(id, Envelope::default());
        }
        self.count_on_machine(id, place.machine, 1);

        self.update_view(id, TaskState::Running { on: Some(place.on) });
        context.change(Change::Placed(id));
        self.task_event(context, id, TaskStep::Scheduled);
        if started_at.is_some() {
            self.set_disrupted(id, false);
            self.task_event(context, id, TaskStep::Started);
        }
    }
}
