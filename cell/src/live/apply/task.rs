//! The steps of a task's life, each of which keeps accounts, queues and hashes up to date.

use std::sync::Arc;

use super::Context;
use crate::borglet::{ExitCause, Incarnation};
use crate::ending::EndCause;
use crate::id::{MachineId, TaskId};
use crate::job::{Host, JobKind, TaskState};
use crate::live::op::EvictCause;
use crate::live::outcome::{Change, TaskStep, What};
use crate::live::ports::When;
use crate::live::record::{AfterStop, DeathCause, Left, Phase, Place, TaskRecord};
use crate::live::{Choice, Envelope, GRACE_MS_MAX_IN_THE_WAY, State, has_own_rules};
use crate::released::AT_MOST_ONCE;

/// Returns the end of a task with `run.at_most_once` that has lost its place.
pub(super) fn not_again(how: &str) -> DeathCause {
    let reason = format!("{AT_MOST_ONCE}, and was evicted: {how}");
    DeathCause::Failed(ExitCause::StartFailed { reason })
}

impl State {
    pub(super) fn task_event(&self, context: &mut Context, id: TaskId, step: TaskStep) {
        let place = self.record(id).phase.place().copied();
        self.task_event_at(context, id, place, step);
    }

    pub(super) fn task_event_at(
        &self,
        context: &mut Context,
        id: TaskId,
        place: Option<Place>,
        step: TaskStep,
    ) {
        let job = self.job_at(id.job);
        let what = What::Task {
            job: job.name.clone(),
            task: self.key(id),
            incarnation: place.map(|place| place.incarnation),
            machine: place.map(|place| place.machine),
            step,
        };
        context.event(self.now, what);
    }

    /// Gives a waiting task a place that was checked.
    pub(super) fn place(
        &mut self,
        context: &mut Context,
        id: TaskId,
        on: Host,
        gpu_devices: u16,
        choice: Option<Choice>,
    ) {
        let machine = match on {
            Host::Machine(machine) => machine,
            Host::Alloc(alloc) => self.record(alloc).phase.place().expect("checked").machine,
        };
        let incarnation = Incarnation(self.next_incarnation);
        self.next_incarnation += 1;
        let place = Place { on, machine, gpu_devices, incarnation, since: self.now };
        self.change_task(id, |record| {
            record.phase = Phase::Assigned(place);
            record.placed_count += 1;
        });
        self.waiting.remove(&self.queue_place(id));
        self.put_details(id, None);
        if !self.has_rules_4() {
            self.keep_data(id, machine);
        }
        let need = self.need(id, gpu_devices);
        self.accounts_mut(on).1.add(&need);
        self.machines[machine.index()].tasks.push((incarnation, id));
        if let Host::Alloc(alloc) = on {
            self.envelopes.get_mut(&alloc).expect("checked").tasks.insert(id);
        }
        if self.job_at(id.job).kind == JobKind::AllocSet {
            self.envelopes.insert(id, Envelope::default());
        }
        self.count_on_machine(id, machine, 1);
        self.update_view(id, TaskState::Running { on: Some(on) });
        context.change(Change::Placed(id));
        context.unblocked.extend((self.assigned.len() > 1).then_some(machine));
        self.put_choice(id, choice);
        self.task_event(context, id, choice.map_or(TaskStep::Scheduled, TaskStep::Chosen));
        // The rest of the gang has no places yet.
        if self.starts_as_gang(id.job) {
            return;
        }
        self.promote(context, id);
        if self.has_rules_3() && matches!(self.record(id).phase, Phase::Assigned(_)) {
            self.hurry(context, machine);
        }
    }

    /// Shortens the grace period of the tasks that keep one of a higher band waiting for its place.
    pub(super) fn hurry(&mut self, context: &mut Context, machine: MachineId) {
        let latest = self.now.plus_ms(GRACE_MS_MAX_IN_THE_WAY);
        for id in self.tasks_at_ports_of(machine).collect::<Vec<_>>() {
            if let Phase::Stopping { place, deadline, then } = self.record(id).phase
                && deadline > latest
                && self.is_in_the_way(id)
            {
                let phase = Phase::Stopping { place, deadline: latest, then };
                self.change_task(id, |record| record.phase = phase);
                self.touch(context, id, &place);
            }
        }
    }

    /// Starts a task whose place is chosen, if there is room for it by now.
    pub(super) fn promote(&mut self, context: &mut Context, id: TaskId) {
        let Phase::Assigned(place) = self.record(id).phase else { return };
        if let Host::Alloc(alloc) = place.on
            && !matches!(self.record(alloc).phase, Phase::Running { .. })
        {
            return;
        }
        let need = self.need(id, place.gpu_devices);
        let size = self.size(place.on);
        let (present, _) = self.accounts(place.on).expect("the host is there");
        let lacks = present.lacks(&need, &size);
        #[cfg(debug_assertions)]
        let lacks = lacks.filter(|_| !self.is_mutated(crate::live::Mutation::SkipRoomCheck));
        if lacks.is_some()
            || self.lacks_port(id, place.machine, When::Now, &[])
            || self.is_kept_for_higher_bands(id, place.on, present, &need)
        {
            return;
        }
        self.accounts_mut(place.on).0.add(&need);
        if self.has_rules_4() && self.home(id).is_none() {
            self.keep_data(id, place.machine);
        }
        let is_alloc = self.job_at(id.job).kind == JobKind::AllocSet;
        // An alloc only reserves resources: there is nothing to start.
        let started_at = is_alloc.then_some(self.now);
        self.change_task(id, |record| {
            record.phase = Phase::Running { place, started_at, is_healthy: true };
        });
        if is_alloc {
            self.set_disrupted(id, false);
            self.task_event(context, id, TaskStep::Started);
            let inner: Vec<TaskId> = self.envelopes[&id].tasks.iter().copied().collect();
            for task in inner {
                self.promote(context, task);
            }
        } else {
            self.running_count += 1;
            self.touch(context, id, &place);
        }
    }

    /// Starts the tasks that wait for room on a machine, in the order in which they were placed
    /// there.
    pub(super) fn promote_all(&mut self, context: &mut Context, machine: MachineId) {
        if self.cell.port_hosts.is_empty() {
            self.promote_on(context, machine);
            return;
        }
        // A port that the task held may be what a task on another machine of the same computer waits for.
        for machine in self.port_sharers(machine) {
            self.promote_on(context, machine);
        }
    }

    /// Starts the tasks that only the room of another assigned task held up. It comes after a whole command, so that no
    /// task starts between a victim's end and its preemptor's placement.
    pub(super) fn promote_unblocked(&mut self, context: &mut Context) {
        let machines =
            std::collections::BTreeSet::from_iter(std::mem::take(&mut context.unblocked));
        if self.has_rules_4() {
            machines.into_iter().for_each(|machine| self.promote_on(context, machine));
        }
    }

    fn promote_on(&mut self, context: &mut Context, machine: MachineId) {
        let record = &self.machines[machine.index()];
        // Earlier rules took equal accounts to mean that no task waits, which is wrong if one stops that needs as much.
        let seems_settled = || self.envelopes.is_empty() && record.present == record.future;
        if self.assigned.is_empty() || (!self.has_rules_4() && seems_settled()) {
            return;
        }
        let waiting: Vec<TaskId> = record
            .tasks
            .iter()
            .map(|&(_, id)| id)
            .filter(|&id| matches!(self.record(id).phase, Phase::Assigned(_)))
            .collect();
        for id in waiting {
            if !self.starts_as_gang(id.job) {
                self.promote(context, id);
            } else if !self.lacks_its_room(id) {
                self.promote_gang(context, id.job);
            }
        }
    }

    /// Tells a task to stop; if it is an alloc, also the tasks in it. A task keeps its room until
    /// it has gone. Tasks that never started, and tasks on a machine that is down, go at once.
    pub(super) fn stop(&mut self, context: &mut Context, id: TaskId, then: AfterStop) {
        match self.record(id).phase.clone() {
            Phase::Waiting { .. } => {
                if then == AfterStop::Die {
                    self.die(context, id, DeathCause::Killed);
                }
            }
            Phase::Dead { .. } => {}
            Phase::Assigned(place) => {
                self.stop_inside(context, id, then);
                self.leave(context, id, place, false);
                self.after_stop(context, id, place, then, false);
            }
            Phase::Running { place, is_healthy, .. } => {
                // A stopping task with ports counts as serving.
                if !is_healthy {
                    self.forget_ports(id);
                }
                self.stop_inside(context, id, then);
                let job = self.job_at(id.job);
                let grace_ms = u64::from(job.spec.run.grace_seconds) * 1000;
                let deadline = self.now.plus_ms(job.drain_ms(then) + grace_ms);
                let need = self.need(id, place.gpu_devices);
                self.accounts_mut(place.on).1.remove(&need);
                self.change_task(id, |record| {
                    record.phase = Phase::Stopping { place, deadline, then };
                });
                // A task that is to die is not disrupted, even if it was before and has not run
                // again yet.
                self.set_disrupted(id, matches!(then, AfterStop::Requeue(_)));
                self.update_view(id, TaskState::Pending);
                context.change(Change::Removed(id));
                if let AfterStop::Requeue(cause) = then {
                    self.task_event(context, id, TaskStep::Notified(cause));
                }
                self.touch(context, id, &place);
                let is_alloc = self.job_at(id.job).kind == JobKind::AllocSet;
                if self.machines[place.machine.index()].is_down() || is_alloc {
                    self.finish_stop(context, id);
                }
            }
            Phase::Stopping { place, deadline, .. } => {
                // A kill overrides an eviction under way.
                if then == AfterStop::Die {
                    self.change_task(id, |record| {
                        record.phase = Phase::Stopping { place, deadline, then };
                    });
                    self.set_disrupted(id, false);
                }
            }
        }
    }

    /// Tells the tasks in an alloc to stop.
    pub(super) fn stop_inside(&mut self, context: &mut Context, alloc: TaskId, then: AfterStop) {
        let Some(envelope) = self.envelopes.get(&alloc) else { return };
        let cause = match then {
            AfterStop::Requeue(cause) => cause,
            AfterStop::Die => EvictCause::AllocEnded,
        };
        let inner: Vec<TaskId> = envelope.tasks.iter().copied().collect();
        for task in inner {
            self.stop(context, task, AfterStop::Requeue(cause));
        }
    }

    /// Completes the stop of a task that has gone.
    pub(super) fn finish_stop(&mut self, context: &mut Context, id: TaskId) {
        let Phase::Stopping { place, then, .. } = self.record(id).phase else { return };
        if self.envelopes.get(&id).is_some_and(|envelope| !envelope.tasks.is_empty()) {
            return; // The tasks in the alloc go first.
        }
        let need = self.need(id, place.gpu_devices);
        self.accounts_mut(place.on).0.remove(&need);
        self.forget_place(context, id, place);
        self.after_stop(context, id, place, then, true);
        self.finish_move(context, id);
        self.promote_all(context, place.machine);
        if let Host::Alloc(alloc) = place.on {
            self.finish_stop(context, alloc);
        }
    }

    fn after_stop(
        &mut self,
        context: &mut Context,
        id: TaskId,
        place: Place,
        then: AfterStop,
        has_run: bool,
    ) {
        if then == AfterStop::Die && self.job_at(id.job).has_finished_script() {
            self.note_end(context, id, place, EndCause::of_exit(&ExitCause::Finished));
            return self.die_at(context, id, Some(place), DeathCause::Finished);
        }
        let is_overdue = has_run && self.is_at_time_limit(id, &place);
        if has_run {
            let cause = match then {
                AfterStop::Die if is_overdue => EndCause::TimeLimit,
                AfterStop::Die => EndCause::Killed,
                AfterStop::Requeue(cause) => EndCause::Evicted(cause),
            };
            self.note_end(context, id, place, cause);
        }
        match then {
            AfterStop::Die if is_overdue => self.time_out(context, id, place),
            AfterStop::Die => self.die_at(context, id, Some(place), DeathCause::Killed),
            AfterStop::Requeue(cause) if has_run && self.may_not_run_again(id, cause) => {
                self.die_at(context, id, Some(place), not_again(cause.name()));
            }
            AfterStop::Requeue(cause) if has_run => {
                // `stop` has recorded whether the task is disrupted. If its job shrank and grew
                // again since, it is a new task, which is not.
                self.requeue(context, id, Left::Evicted(cause), 0, false);
                self.task_event_at(context, id, Some(place), TaskStep::Evicted(cause));
            }
            AfterStop::Requeue(_) => {
                self.requeue(context, id, Left::NotStarted, 0, false);
                self.task_event_at(context, id, Some(place), TaskStep::Unassigned);
            }
        }
    }

    /// Returns whether an eviction ends a task for good. Its owner may start it again, and a gang starts again or ends by
    /// the task that broke it.
    pub(super) fn may_not_run_again(&self, id: TaskId, cause: EvictCause) -> bool {
        !matches!(cause, EvictCause::Updated | EvictCause::GangBroken)
            && self.job_at(id.job).spec.run.extended().at_most_once
    }

    /// Takes a task that runs, or was about to, off its place at once, because it ended or its
    /// machine is lost.
    pub(super) fn leave(
        &mut self,
        context: &mut Context,
        id: TaskId,
        place: Place,
        is_present: bool,
    ) {
        let need = self.need(id, place.gpu_devices);
        let (present, future) = self.accounts_mut(place.on);
        if is_present {
            present.remove(&need);
        } else {
            context.unblocked.push(place.machine);
        }
        future.remove(&need);
        self.update_view(id, TaskState::Pending);
        context.change(Change::Removed(id));
        self.forget_place(context, id, place);
    }

    /// Hands on the room of a task that left: starts the tasks that wait for it, and completes the
    /// stop of the alloc around it.
    pub(super) fn after_leave(&mut self, context: &mut Context, place: Place) {
        self.promote_all(context, place.machine);
        if let Host::Alloc(alloc) = place.on {
            self.finish_stop(context, alloc);
        }
    }

    fn forget_place(&mut self, context: &mut Context, id: TaskId, place: Place) {
        let tasks = &mut self.machines[place.machine.index()].tasks;
        if let Ok(at) = tasks.binary_search_by_key(&place.incarnation, |&(other, _)| other) {
            tasks.remove(at);
        }
        if let Host::Alloc(alloc) = place.on
            && let Some(envelope) = self.envelopes.get_mut(&alloc)
        {
            envelope.tasks.remove(&id);
        }
        if self.charges_runs_of(id.job) {
            let mut usage = std::mem::take(&mut Arc::make_mut(&mut self.queue).usage);
            self.add_run(&mut usage, id, self.now);
            Arc::make_mut(&mut self.queue).usage = usage;
        }
        self.envelopes.remove(&id);
        self.put_choice(id, None);
        self.forget_ports(id);
        self.count_on_machine(id, place.machine, -1);
        let was_started = !matches!(self.record(id).phase, Phase::Assigned(_));
        if was_started && self.job_at(id.job).kind == JobKind::Job {
            self.running_count -= 1;
            self.touch(context, id, &place);
        }
    }

    /// Makes a task that has left its place pending again.
    pub(super) fn requeue(
        &mut self,
        context: &mut Context,
        id: TaskId,
        after: Left,
        wait_ms: u64,
        is_disrupted: bool,
    ) {
        let phase = Phase::Waiting {
            since: self.now,
            not_before: self.now.plus_ms(wait_ms),
            after: Some(after),
        };
        // From the next start on, the newest spec applies, and the reservation begins at the limit
        // again.
        let job = self.job_at(id.job);
        let version = job.version;
        let limit = crate::spec::task_limit(&job.spec, id.position).expect("admitted");
        let is_new_version = self.gets_new_version(id);
        let was_outdated = job.is_outdated(self.record(id));
        let paid = self.charge_of_task(id);
        self.change_task(id, |record| {
            if is_new_version {
                record.forget_failures();
            }
            record.phase = phase;
            record.version = version;
            record.limit = limit;
            record.reservation = None;
        });
        if is_disrupted {
            self.set_disrupted(id, true);
        }
        if self.has_rules_2() && self.is_stuck(id) {
            self.change_task(id, TaskRecord::forgive_machines);
        }
        self.update_view(id, TaskState::Pending);
        if was_outdated {
            self.hold_back(id.job, &[id], paid);
        }
        self.keep_max_running(id);
        self.waiting.insert(self.queue_place(id));
        context.change(Change::Waits(id));
    }

    fn die(&mut self, context: &mut Context, id: TaskId, cause: DeathCause) {
        self.die_at(context, id, None, cause);
    }

    /// Ends a task that has left its place.
    pub(super) fn die_at(
        &mut self,
        context: &mut Context,
        id: TaskId,
        place: Option<Place>,
        cause: DeathCause,
    ) {
        let at = self.now;
        let died = cause.clone();
        self.change_task(id, |record| record.phase = Phase::Dead { at, cause: died });
        self.set_disrupted(id, false);
        self.update_view(id, TaskState::Pending);
        self.waiting.remove(&self.queue_place(id));
        self.task_event_at(context, id, place, TaskStep::Died(cause));
        self.count_living(id.job, -1);
        if self.job_at(id.job).is_over() {
            self.end_job(context, id.job);
        }
    }

    pub(super) fn end_job(&mut self, context: &mut Context, slot: crate::id::JobId) {
        let at = self.now;
        let job = self.job_at(slot);
        let end = job.end(self.rules);
        let (uid, name) = (job.uid, job.name.clone());
        self.change_job(slot, |job| job.ended = Some((at, end)));
        self.dead.insert((at, uid));
        self.forget_quick_failures(context, slot);
        if self.waits_for_quota(uid) {
            Arc::make_mut(&mut self.queue).held.remove(&uid);
        }
        context.event(at, What::Ended { job: name, end });
        self.release_dependents(context, slot);
    }

    /// Updates what schedulers see of a task.
    pub(in crate::live) fn update_view(&mut self, id: TaskId, state: TaskState) {
        let record =
            &self.jobs[id.job.index()].as_ref().expect("it has a job").tasks[id.position as usize];
        let (limit, reservation) = (record.limit, record.reservation);
        let avoid = record.avoid.clone();
        let only_on = self.home(id);
        let task = &mut self.cell.jobs[id.job.index()].tasks[id.position as usize];
        task.state = state;
        task.limit = limit;
        task.reservation = reservation;
        task.avoid = avoid;
        task.only_on = only_on;
    }

    /// Records whether a task is down because it was disrupted, and updates what schedulers see of
    /// its job's limit.
    pub(super) fn set_disrupted(&mut self, id: TaskId, is_disrupted: bool) {
        if self.record(id).is_disrupted == is_disrupted {
            return;
        }
        self.change_task(id, |record| record.is_disrupted = is_disrupted);
        let job = self.jobs[id.job.index()].as_mut().expect("it has a job");
        job.disrupted = if is_disrupted { job.disrupted + 1 } else { job.disrupted - 1 };
        let left = job.spec.max_disrupted.map(|max| max.saturating_sub(job.disrupted));
        self.cell.jobs[id.job.index()].max_disrupted = left;
    }

    /// Counts a job's tasks on each machine, if the job's rules depend on it.
    pub(in crate::live) fn count_on_machine(&mut self, id: TaskId, machine: MachineId, by: i32) {
        if !has_own_rules(&self.cell.jobs[id.job.index()]) {
            return;
        }
        let job = self.jobs[id.job.index()].as_mut().expect("it has a job");
        let count = job.on_machine.entry(machine).or_default();
        *count = count.saturating_add_signed(by);
        if *count == 0 {
            job.on_machine.remove(&machine);
        }
    }
}
