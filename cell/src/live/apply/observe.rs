//! Reports of borglets, evictions, and reservations.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::task::not_again;
use super::{Context, Tally, is_voluntary};
use crate::borglet::{ExitCause, Incarnation, TaskKey};
use crate::ending::EndCause;
use crate::id::{JobId, MachineId, TaskId};
use crate::job::{Host, JobKind, TaskState};
use crate::live::account::{Account, Size};
use crate::live::op::{EvictCause, Observation, Seen};
use crate::live::outcome::{Change, Outcome, TaskStep};
use crate::live::record::{AfterStop, DeathCause, Left, Phase, Place, TaskRecord};
use crate::live::{State, UNSET};
use crate::resources::Resources;
use crate::spec::RestartPolicy;

/// Maximum number of machines on which a task's failures are remembered. Our own limit.
const FAILED_ON_COUNT_MAX: usize = 8;

impl State {
    pub(super) fn observe(
        &mut self,
        context: &mut Context,
        observations: &[Observation],
    ) -> Outcome {
        let mut tally = Tally::default();
        for observation in observations {
            let Observation { task, incarnation, seen } = observation;
            if self.ends_lost_run(observation) {
                Arc::make_mut(&mut self.extended).lost_runs.remove(incarnation);
            }
            let id = self.task_id(*task);
            // An alloc is not a process, so no borglet can have seen it.
            let is_current = |id: &TaskId| {
                let place = self.record(*id).phase.place();
                place.is_some_and(|p| p.incarnation == *incarnation) && self.is_task(*id)
            };
            match id.filter(is_current) {
                // The report is about an old placement, which the borglet will end because it is no
                // longer wanted.
                None => tally.count(false),
                Some(id) => {
                    self.see(context, id, seen);
                    tally.count(true);
                }
            }
        }
        tally.outcome()
    }

    fn see(&mut self, context: &mut Context, id: TaskId, seen: &Seen) {
        match (self.record(id).phase.clone(), seen) {
            (Phase::Running { place, started_at: None, is_healthy }, Seen::Started) => {
                let started_at = Some(self.now);
                self.change_task(id, |record| {
                    record.phase = Phase::Running { place, started_at, is_healthy };
                });
                self.set_disrupted(id, false);
                self.task_event(context, id, TaskStep::Started);
            }
            (Phase::Running { place, started_at, is_healthy }, Seen::Health(is_now)) => {
                if is_healthy != *is_now {
                    self.change_task(id, |record| {
                        record.phase = Phase::Running { place, started_at, is_healthy: *is_now };
                    });
                    self.task_event(context, id, TaskStep::Health(*is_now));
                }
            }
            (Phase::Running { .. }, Seen::Details(details)) if self.has_rules_2() => {
                self.put_details(id, Some(Arc::clone(details)));
            }
            (Phase::Running { place, started_at, .. }, Seen::Exited(cause)) => {
                let ran_ms = started_at.map_or(0, |at| self.now.since_ms(at));
                self.leave(context, id, place, true);
                if !self.excuse_exit(context, id, place, cause) {
                    self.note_end(context, id, place, EndCause::of_exit(cause));
                    let measured_ms = context.facts_of(&place).ran_ms.unwrap_or(ran_ms);
                    self.count_exit(context, id, place, cause, measured_ms);
                    self.exited(context, id, place, cause, ran_ms);
                }
                self.after_leave(context, place);
            }
            (Phase::Stopping { .. }, Seen::Exited(_)) => self.finish_stop(context, id),
            (Phase::Stopping { .. }, Seen::Started | Seen::Health(_) | Seen::Details(_))
            | (Phase::Running { started_at: Some(_), .. }, Seen::Started)
            | (Phase::Running { .. }, Seen::Details(_))
            | (Phase::Assigned(_) | Phase::Waiting { .. } | Phase::Dead { .. }, _) => {}
        }
    }

    /// Handles a task that ended by itself and has left its place: it is started again, after a
    /// back-off if it failed, or it is dead.
    fn exited(
        &mut self,
        context: &mut Context,
        id: TaskId,
        place: Place,
        cause: &ExitCause,
        ran_ms: u64,
    ) {
        // Failures of an older version say nothing about the new one.
        let is_outdated = self.gets_new_version(id);
        let run = &self.job_at(id.job).spec.run;
        let (policy, failures_max) = (run.restart, run.failures_max);
        let is_success = *cause == ExitCause::Finished;
        let is_again = match policy {
            RestartPolicy::Always => true,
            RestartPolicy::OnFailure => !is_success,
            RestartPolicy::Never => false,
        };
        let is_again = is_again || (is_outdated && !is_success);
        let failures = if is_success || is_outdated {
            0
        } else {
            let (per_machine, long) =
                (self.settings.failures_per_machine, self.settings.back_off_max_ms);
            // At least one machine must remain that the task does not avoid.
            let most = FAILED_ON_COUNT_MAX.min((self.machine_count as usize).saturating_sub(1));
            let forgives = self.has_rules_2() && ran_ms > long;
            self.change_task(id, |record| {
                if forgives {
                    record.forgive_machines();
                }
                // A task that ran for longer than the longest back-off is not in a crash loop.
                record.failures = if ran_ms > long { 1 } else { record.failures.saturating_add(1) };
                note_failure(record, place.machine, per_machine, most);
                record.failures
            })
        };
        let is_over = !is_again || failures_max.is_some_and(|max| failures >= max);
        if is_over && self.job_at(id.job).spec.run.schedule.is_some() {
            // The task runs again at the next time of its job's schedule.
            self.requeue(context, id, Left::Exited(cause.clone()), UNSET.0, false);
            self.change_task(id, TaskRecord::forget_failures);
            self.update_view(id, TaskState::Pending);
            self.exit_event(context, id, place, cause);
        } else if !is_again {
            let cause =
                if is_success { DeathCause::Finished } else { DeathCause::Failed(cause.clone()) };
            self.die_at(context, id, Some(place), cause);
        } else if is_over {
            self.die_at(context, id, Some(place), DeathCause::Failed(cause.clone()));
        } else {
            let wait = match is_success {
                true if self.has_rules_2() => self.pause_after_success_ms(ran_ms),
                true => 0,
                false if is_outdated => 0,
                false => self.back_off_ms(failures),
            };
            self.requeue(context, id, Left::Exited(cause.clone()), wait, false);
            self.exit_event(context, id, place, cause);
        }
    }

    pub(super) fn exit_event(
        &self,
        context: &mut Context,
        id: TaskId,
        place: Place,
        cause: &ExitCause,
    ) {
        let what = crate::live::What::Task {
            job: self.job_at(id.job).name.clone(),
            task: self.key(id),
            incarnation: Some(place.incarnation),
            machine: Some(place.machine),
            step: TaskStep::Exited(cause.clone()),
        };
        context.event(self.now, what);
    }

    /// Returns how long a task waits after this many failures in a row, in milliseconds.
    pub(super) fn back_off_ms(&self, failures: u32) -> u64 {
        let doublings = failures.saturating_sub(1).min(40);
        let wait = self.settings.back_off_first_ms.saturating_mul(1 << doublings);
        wait.min(self.settings.back_off_max_ms)
    }

    /// Returns how long a task waits that finished and is to run again, in milliseconds: as after a
    /// first failure, and until ten times as long after its start, so that a program that ends at once
    /// does not keep the cell busy.
    fn pause_after_success_ms(&self, ran_ms: u64) -> u64 {
        let first = self.settings.back_off_first_ms;
        first
            .saturating_mul(10)
            .min(self.settings.back_off_max_ms)
            .saturating_sub(ran_ms)
            .max(first)
    }

    /// Lets waiting tasks run on machines where they failed, if they cannot run anywhere else.
    pub(super) fn forgive_stuck_tasks(&mut self, context: &mut Context) {
        if !self.has_rules_2() {
            return;
        }
        let waiting = self.waiting().filter_map(|key| self.task_id(key));
        let stuck: Vec<TaskId> = waiting.filter(|&id| self.is_stuck(id)).collect();
        for id in stuck {
            self.change_task(id, TaskRecord::forgive_machines);
            self.update_view(id, TaskState::Pending);
            context.change(Change::Waits(id));
        }
    }

    /// Returns whether a task avoids all machines in service that its job's constraints and its limit
    /// allow.
    pub(super) fn is_stuck(&self, id: TaskId) -> bool {
        let (record, job) = (self.record(id), self.cell.job(id.job));
        if record.avoid.is_empty() || job.alloc_set.is_some() {
            return false;
        }
        if let Some(home) = self.home(id) {
            return record.avoid.contains(&home);
        }
        !self
            .possible_machines(id)
            .any(|machine| self.machine_at(machine).is_open() && !record.avoid.contains(&machine))
    }

    /// Iterates over the machines that a task's constraints and limit allow, whatever their state and their other tasks.
    pub(super) fn possible_machines(&self, id: TaskId) -> impl Iterator<Item = MachineId> {
        let is_possible = self.is_possible_for(id);
        self.machines().map(|(machine, _)| machine).filter(move |&machine| is_possible(machine))
    }

    /// Returns the test behind [`State::possible_machines`].
    pub(in crate::live) fn is_possible_for(&self, id: TaskId) -> impl Fn(MachineId) -> bool {
        // Any devices will do on an empty machine, so the first ones are as good as others.
        let need =
            self.need(id, u16::MAX.checked_shr(16 - self.record(id).limit.gpu.count).unwrap_or(0));
        let constraints = &self.cell.job(id.job).constraints;
        move |machine| {
            let there = self.cell.machine(machine);
            constraints.iter().all(|constraint| constraint.allows(&there.attributes))
                && Account::default().lacks(&need, &Size::of_machine(&there.capacity)).is_none()
        }
    }

    pub(super) fn evict(
        &mut self,
        context: &mut Context,
        tasks: &[(TaskKey, Incarnation)],
        cause: EvictCause,
    ) -> Outcome {
        let mut tally = Tally::default();
        // Number of tasks that may still be restarted for an update, by job.
        let mut rollouts: BTreeMap<JobId, u32> = BTreeMap::new();
        for &(key, incarnation) in tasks {
            let id = self.task_id(key).filter(|&id| {
                self.record(id).phase.place().is_some_and(|p| p.incarnation == incarnation)
            });
            tally.count(id.is_some_and(|id| self.evict_one(context, id, cause, &mut rollouts)));
        }
        tally.outcome()
    }

    fn evict_one(
        &mut self,
        context: &mut Context,
        id: TaskId,
        cause: EvictCause,
        rollouts: &mut BTreeMap<JobId, u32>,
    ) -> bool {
        let (Phase::Running { place, .. } | Phase::Assigned(place)) = self.record(id).phase else {
            return false;
        };
        // The state may have changed since the leader proposed the eviction.
        let is_due = match cause {
            EvictCause::MachineLost => return self.evict_lost(context, id, place),
            EvictCause::MachineDrained => {
                self.is_drained_off(id, self.now) && !self.machine_at(place.machine).is_down()
            }
            EvictCause::Updated => {
                let left = || self.rollout_left(id.job, self.now);
                let left = *rollouts.entry(id.job).or_insert_with(left);
                self.job_at(id.job).is_outdated(self.record(id)) && left > 0
            }
            // A move needs a destination, and the state itself sees whether a gang is broken.
            EvictCause::Moved | EvictCause::GangBroken => false,
            EvictCause::Preempted | EvictCause::OutOfResources | EvictCause::AllocEnded => true,
        };
        if !is_due || (is_voluntary(cause) && !self.can_disrupt(&[id])) {
            return false;
        }
        if cause == EvictCause::Updated
            && let Some(left) = rollouts.get_mut(&id.job)
        {
            *left -= 1;
        }
        self.stop(context, id, AfterStop::Requeue(cause));
        true
    }

    /// Takes a task off a machine that is down, at the limited rate, unless too many machines are
    /// down.
    fn evict_lost(&mut self, context: &mut Context, id: TaskId, place: Place) -> bool {
        let count = 1 + self.envelopes.get(&id).map_or(0, |envelope| envelope.tasks.len() as u64);
        let allowed = self.allowance_at(self.now);
        // An alloc goes together with all tasks in it, even if the allowance is for one task only.
        let is_given_up = self.is_task_given_up(id, self.now);
        if !is_given_up || self.is_mass_loss() || allowed < 1000 {
            return false;
        }
        self.allowance = (allowed.saturating_sub(count * 1000), self.now);
        if !self.is_task(id) {
            self.remember_lost_run(id, false);
        }
        let inner = self.envelopes.get(&id).map(|envelope| envelope.tasks.clone());
        for task in inner.unwrap_or_default() {
            let place = *self.record(task).phase.place().expect("it is in the alloc");
            self.lose(context, task, place);
        }
        self.lose(context, id, place);
        true
    }

    fn lose(&mut self, context: &mut Context, id: TaskId, place: Place) {
        let dies = self.may_not_run_again(id, EvictCause::MachineLost);
        if matches!(self.record(id).phase, Phase::Running { .. }) {
            self.remember_lost_run(id, dies);
            self.note_end(context, id, place, EndCause::Evicted(EvictCause::MachineLost));
        }
        match self.record(id).phase {
            Phase::Running { .. } if dies => {
                self.leave(context, id, place, true);
                self.die_at(context, id, Some(place), not_again(EvictCause::MachineLost.name()));
                self.after_leave(context, place);
            }
            Phase::Running { .. } => {
                self.leave(context, id, place, true);
                self.requeue(context, id, Left::Evicted(EvictCause::MachineLost), 0, true);
                let what = crate::live::What::Task {
                    job: self.job_at(id.job).name.clone(),
                    task: self.key(id),
                    incarnation: Some(place.incarnation),
                    machine: Some(place.machine),
                    step: TaskStep::Evicted(EvictCause::MachineLost),
                };
                context.event(self.now, what);
                self.after_leave(context, place);
            }
            Phase::Assigned(_) | Phase::Stopping { .. } => {
                self.stop(context, id, AfterStop::Requeue(EvictCause::MachineLost));
                self.finish_stop(context, id);
            }
            Phase::Waiting { .. } | Phase::Dead { .. } => {}
        }
    }

    pub(super) fn reserve(
        &mut self,
        context: &mut Context,
        reservations: &[(TaskKey, Incarnation, Resources)],
    ) -> Outcome {
        let mut tally = Tally::default();
        let mut raised: Vec<MachineId> = Vec::new();
        for &(key, incarnation, reservation) in reservations {
            let id = self.task_id(key);
            let place = id.and_then(|id| match self.record(id).phase {
                Phase::Running { place, .. } => Some((id, place)),
                Phase::Assigned(_)
                | Phase::Waiting { .. }
                | Phase::Stopping { .. }
                | Phase::Dead { .. } => None,
            });
            let place = place.filter(|&(id, place)| {
                let limit = &self.record(id).limit;
                let is_below = reservation.cpu <= limit.cpu && reservation.ram <= limit.ram;
                // Disk, GPUs and allocs are never reclaimed.
                let rest = (reservation.disk, reservation.gpu) == (limit.disk, limit.gpu);
                place.incarnation == incarnation && is_below && rest && self.is_task(id)
            });
            let Some((id, place)) = place else {
                tally.count(false);
                continue;
            };
            let before = self.need(id, place.gpu_devices);
            self.change_task(id, |record| record.reservation = Some(reservation));
            let after = self.need(id, place.gpu_devices);
            let (present, future) = self.accounts_mut(place.on);
            for account in [present, future] {
                account.remove(&before);
                account.add(&after);
            }
            self.update_view(id, TaskState::Running { on: Some(place.on) });
            let (before, after) = (before.reservation, after.reservation);
            let is_less = after.cpu < before.cpu || after.ram < before.ram;
            context.change(Change::Recharged(id, is_less));
            raised.push(place.machine);
            tally.count(true);
        }
        raised.sort_unstable();
        raised.dedup();
        for machine in raised {
            self.make_room(context, machine);
            self.promote_all(context, machine);
        }
        tally.outcome()
    }

    /// Evicts tasks until the reservations on a machine fit it again, lowest priority first, and of
    /// equal priority the youngest: tasks that run in reclaimed resources have to go when these are
    /// needed (Borg §5.5). Production tasks never have to go, because their limits fit.
    fn make_room(&mut self, context: &mut Context, machine: MachineId) {
        let mut hosts: Vec<Host> = vec![Host::Machine(machine)];
        let on_machine = &self.machines[machine.index()].tasks;
        hosts.extend(
            on_machine
                .iter()
                .map(|&(_, id)| id)
                .filter(|id| self.envelopes.contains_key(id))
                .map(Host::Alloc),
        );
        for host in hosts {
            while self
                .accounts(host)
                .is_some_and(|(_, future)| future.over(&self.size(host)).is_some())
            {
                let tasks = self.machines[machine.index()].tasks.iter();
                let candidates = tasks.filter(|&&(_, id)| {
                    let record = self.record(id);
                    matches!(record.phase,
                        Phase::Running { place, .. } | Phase::Assigned(place) if place.on == host)
                });
                let candidates = candidates.map(|&(_, id)| (id, self.cell.job(id.job).priority));
                let Some(victim) = crate::live::estimate::victim(candidates) else { break };
                let then = AfterStop::Requeue(EvictCause::OutOfResources);
                self.stop(context, victim, then);
            }
        }
    }

    /// Returns the number of tasks that have a place on a machine, without allocs.
    pub(super) fn task_count_on(&self, machine: MachineId) -> u32 {
        let tasks = self.machines[machine.index()].tasks.iter();
        let count = tasks.filter(|&&(_, id)| self.job_at(id.job).kind == JobKind::Job).count();
        u32::try_from(count).unwrap_or(u32::MAX)
    }
}

/// Records that a task failed on a machine. After `per_machine` failures it is not placed there
/// again. It avoids at most `most` machines.
fn note_failure(record: &mut TaskRecord, machine: MachineId, per_machine: u32, most: usize) {
    let failed_on = &mut record.failed_on;
    let count = match failed_on.iter().position(|&(other, _)| other == machine) {
        Some(at) => failed_on.remove(at).1 + 1,
        None => 1,
    };
    if count < per_machine || most == 0 {
        failed_on.push((machine, count));
        if failed_on.len() > FAILED_ON_COUNT_MAX {
            failed_on.remove(0);
        }
    } else if !record.avoid.contains(&machine) {
        record.avoid.truncate(most - 1);
        record.avoid.push(machine);
        record.avoid.sort_unstable();
    }
}
