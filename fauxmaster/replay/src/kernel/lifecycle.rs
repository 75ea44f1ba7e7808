//! The life of a task: arriving, waiting, running, being stopped, ending, coming back, being killed.

use cell::{MachineId, TaskId};
use traces::events::TaskEventKind;
use traces::history::{Act, ActEnd, TaskNumber};
use traces::internal::RunEnd;

use super::Kernel;
use super::tasks::Phase;
use super::view::Notice;
use crate::kernel::agenda::{EventKind, ExpectedEvent};
use crate::metrics::event::TaskEvent;
use crate::options::AfterEviction;
use crate::records::{EndCause, FinalState};

/// Tasks that a running task submits, by the running time at which it does so.
#[derive(Debug, Default)]
pub(super) struct Children {
    pub(super) sorted: Vec<(u64, TaskNumber)>,
    pub(super) submitted_count: usize,
}

impl Kernel<'_, '_> {
    /// Lets a task wait for a place.
    pub(super) fn submit(&mut self, number: TaskNumber) {
        self.trace_event(number, TaskEventKind::Submit, None);
        if std::mem::take(&mut self.tasks[number].is_changed) {
            self.trace_event(number, TaskEventKind::UpdatePending, None);
        }
        let is_held = self.tasks.is_held(number);
        if self.tasks[number].phase() == Phase::Absent {
            self.log_arrival(number);
            self.notify(Notice::ArrivedOrGone);
        }
        let task = &mut self.tasks[number];
        if let Some(on) = task.home {
            self.tasks.set_phase(number, Phase::Stranded { on });
            if self.machines.is_up(on) {
                self.start_at_home(number, on);
            } else {
                self.stranded.entry(on).or_default().push(number);
            }
            return;
        }
        if is_held {
            self.tasks.set_phase(number, Phase::Held);
            return;
        }
        self.tasks.set_phase(number, Phase::Waiting { since: self.now_us });
        self.emit_task(number, TaskEvent::Submitted);
        self.offer(number);
    }

    /// Evicts a task outside of a pass, and lets it wait again.
    pub(super) fn evict(&mut self, number: TaskNumber, why: EndCause) {
        if self.requeue_if_starting(number) {
            return;
        }
        let on = self.end_attempt(number, why, 0);
        self.session.remove(self.tasks.id(number));
        let kind =
            if why == EndCause::OutOfMemory { TaskEventKind::Fail } else { TaskEventKind::Evict };
        self.trace_event(number, kind, Some(on));
        self.submit(number);
    }

    /// Lets a task run on the machine to which it is tied.
    pub(super) fn start_at_home(&mut self, number: TaskNumber, on: MachineId) {
        self.session.put(self.tasks.id(number), on.index(), None, self.now_ms());
        self.emit_task(number, TaskEvent::Assigned { machine: on, is_given: true });
        self.begin_attempt(number, on);
    }

    /// Returns the GPU devices of a running task, if it has any.
    pub(super) fn devices_of(&self, id: TaskId) -> Option<u16> {
        let placement = self.session.snapshot().placement(id)?;
        Some(placement.gpu_devices).filter(|&devices| devices != 0)
    }

    /// Lets a task run that has a place.
    pub(super) fn begin_attempt(&mut self, number: TaskNumber, on: MachineId) {
        self.trace_event(number, TaskEventKind::Schedule, Some(on));
        self.tasks.set_phase(number, Phase::Running { since: self.now_us, on });
        self.log_start(number, on);
        self.adopt(number, self.now_us);
        self.record.start_count += 1;
        self.session.started(on.index());
        let task = &mut self.tasks[number];
        task.start_index = self.record.start_count;
        task.reserved = task.limit();
        task.log.work_before_us = task.progress.work_done_us();
        self.emit_task(number, TaskEvent::Started);
        self.add_demand(number);
        self.begin_work(number, on);
        self.notify(Notice::Started { task: number, machine: on });
        self.expect_events_of_attempt(number);
    }

    /// Foresees the end of a running task's act, and its next submissions.
    pub(super) fn expect_events_of_attempt(&mut self, number: TaskNumber) {
        let (task, life) = (&self.tasks[number], &self.setup.history.lives[number as usize]);
        let stops_us = self
            .setup
            .time_limit_us(number)
            .map(|us| us.saturating_add(self.setup.scenario.grace_us));
        let left_us = task.progress.left_within(life, &self.setup.history.acts, stops_us);
        if let (Phase::Running { since, .. }, Some(left_us)) = (task.phase(), left_us) {
            let time_us = since + left_us;
            self.agenda.expect(ExpectedEvent {
                time_us,
                kind: EventKind::End,
                task: number,
                generation: task.generation,
            });
        }
        self.foresee_submissions(number);
        self.show(number);
    }

    /// Adds running time to a task that stays where it is.
    pub(super) fn pause_task(&mut self, number: TaskNumber, us: u64) {
        self.count_work(number);
        let task = &mut self.tasks[number];
        task.progress.add_pause(us, task.ran_in_all_us(self.now_us) - task.progress.ran_in_all_us);
        task.log.lost_us += us;
        task.generation += 1;
        self.emit_task(number, TaskEvent::Paused(us));
        self.emit_task(number, TaskEvent::LostWork(us));
        self.expect_events_of_attempt(number);
    }

    /// Foresees when a running task submits others next.
    pub(super) fn foresee_submissions(&mut self, number: TaskNumber) {
        let Some(children) = self.children.get(&number) else { return };
        let Some(&(after_us, _)) = children.sorted.get(children.submitted_count) else { return };
        let task = &self.tasks[number];
        let Phase::Running { since, .. } = task.phase() else { return };
        let time_us = (since + after_us).saturating_sub(task.progress.ran_in_all_us);
        let time_us = time_us.max(self.now_us);
        self.agenda.expect(ExpectedEvent {
            time_us,
            kind: EventKind::Submits,
            task: number,
            generation: task.generation,
        });
    }

    /// Submits the tasks that a task submits within this running time.
    pub(super) fn submit_children(&mut self, number: TaskNumber, ran_us: u64) {
        while let Some(children) = self.children.get_mut(&number)
            && let Some(&(after_us, child)) = children.sorted.get(children.submitted_count)
            && after_us <= ran_us
        {
            children.submitted_count += 1;
            self.arrive(child);
        }
    }

    /// Takes a running task off its machine, except in the scheduler's view.
    pub(super) fn end_attempt(
        &mut self,
        number: TaskNumber,
        why: EndCause,
        pause_us: u64,
    ) -> MachineId {
        self.hide(number);
        self.remove_demand(number);
        self.end_work(number);
        let task = &mut self.tasks[number];
        let Phase::Running { on, .. } = task.phase() else {
            unreachable!("only running tasks are stopped");
        };
        task.generation += 1;
        task.log.evictions += u32::from(why.is_eviction());
        task.log.preemptions += u32::from(why.is_preemption());
        let key = self.setup.history.lives[number as usize].key;
        let resumes = self.setup.options.after_eviction == AfterEviction::Continue
            || self.setup.scenario.checkpoint_every_us.is_some();
        let is_rented = self.machines.is_rented(on);
        let cost_us = match () {
            _ if why.is_eviction() && self.setup.scenario.is_recorded => {
                self.setup.history.log.lost_us(self.now_us, key).unwrap_or(0)
            }
            _ if resumes && (why.is_preemption() || why.is_loss_of_machine() && is_rented) => {
                self.setup.scenario.queueing.preemption_us
            }
            _ => pause_us,
        };
        let lost_us = self.lose_work(number, why) + cost_us;
        self.tasks.set_phase(number, Phase::Between);
        self.tasks[number].is_placed = false;
        let task = &mut self.tasks[number];
        task.progress.add_pause(cost_us, 0);
        let has_kept_work = task.progress.work_done_us() > task.log.work_before_us;
        task.log.lost_us += lost_us;
        let ran_us = task.progress.ran_in_all_us;
        let stop = crate::watchdog::Stop { task: number, cause: why };
        self.watchdog.attempt_ended(stop);
        if self.now_us > self.setup.history.end_us && self.setup.is_finite(number) {
            self.watchdog.attempt_ended_in_drain(stop, has_kept_work, self.now_us);
        }
        self.emit_task(number, TaskEvent::Stopped { cause: why, machine: on, pause_us: cost_us });
        if lost_us > 0 {
            self.emit_task(number, TaskEvent::LostWork(lost_us));
            self.watch.run_ends(key, RunEnd::Lost(lost_us));
        }
        self.log_stop(number, on);
        match why.is_preemption() {
            true => self.give_notice(number, on),
            false => self.vacated(on),
        }
        self.submit_children(number, ran_us);
        on
    }

    pub(super) fn end_act(&mut self, number: TaskNumber) {
        let (progress, life) =
            (self.tasks[number].progress, &self.setup.history.lives[number as usize]);
        let left_us = |limit_us| progress.left_within(life, &self.setup.history.acts, limit_us);
        if let Some(limit_us) =
            self.setup.time_limit_us(number).filter(|&it| left_us(Some(it)) != left_us(None))
        {
            self.emit_task(
                number,
                TaskEvent::SegmentEnded { end: None, work_us: limit_us, active_us: limit_us },
            );
            self.watch.run_ends(life.key, RunEnd::TimeLimit);
            self.take_away(number, EndCause::Timeout);
            return self.retire(number, FinalState::Timeout);
        }
        let end = progress.act(life, &self.setup.history.acts).expect("an act ends").end;
        let on = self.end_attempt(number, end.into(), 0);
        self.session.remove(self.tasks.id(number));
        self.retry_waiting();
        let task = &mut self.tasks[number];
        let active_us = task.progress.active_us();
        let act = task
            .progress
            .end_act(&self.setup.history.lives[number as usize], &self.setup.history.acts);
        self.emit_task(
            number,
            TaskEvent::SegmentEnded { end: Some(act.end), work_us: act.work_us, active_us },
        );
        let kind = match act.end {
            ActEnd::Finish => TaskEventKind::Finish,
            ActEnd::Fail => TaskEventKind::Fail,
            ActEnd::Restart => TaskEventKind::Kill,
            ActEnd::Lost => TaskEventKind::Lost,
        };
        self.trace_event(number, kind, Some(on));
        // A fast parent ends before the running time at which it submitted its last children.
        if act.back_after_us.is_none() && self.setup.speed_classes.is_some() {
            self.submit_children(number, life.duration_us(&self.setup.history.acts).unwrap_or(0));
        }
        match act.back_after_us {
            Some(after_us) => {
                let after_us = after_us.max(self.pause_us(number, act));
                let task = &mut self.tasks[number];
                let time_us = self.now_us + after_us;
                let generation = task.generation;
                self.agenda.expect(ExpectedEvent {
                    time_us,
                    kind: EventKind::Return,
                    task: number,
                    generation,
                });
            }
            None if act.end == ActEnd::Finish => self.retire(number, FinalState::Finished),
            None => self.retire(number, FinalState::Failed),
        }
    }

    /// Returns how long a task waits after an act before it may be placed again.
    pub(super) fn pause_us(&mut self, number: TaskNumber, act: Act) -> u64 {
        let Some(back_off) = self.setup.options.back_off else { return 0 };
        let task = &mut self.tasks[number];
        if act.end == ActEnd::Finish {
            task.failure_count = 0;
            return 0;
        }
        let is_in_a_row = act.work_us <= back_off.max_us;
        task.failure_count = if is_in_a_row { task.failure_count.saturating_add(1) } else { 1 };
        back_off.after(task.failure_count)
    }

    /// Follows up the end of a task that does not come back.
    pub(super) fn retire(&mut self, number: TaskNumber, state: FinalState) {
        self.close_task(number, state);
        if !self.disruptions_are_off() {
            self.record.futile_round_count = 0;
        }
        let task = &mut self.tasks[number];
        task.generation += 1;
        self.tasks.set_phase(number, Phase::Gone);
        self.session.forget_turn(self.tasks.id(number));
        self.release_dependents(number);
        self.end_elastic_job(number, state);
        self.notify(Notice::ArrivedOrGone);
        let Some(family) = self.setup.history.lives[number as usize].parent_in else { return };
        let left = &mut self.parents_left[family as usize];
        *left = left.saturating_sub(1);
        if *left == 0 {
            for &(lag_us, child) in &self.setup.history.families[family as usize].kills {
                let time_us = self.now_us + lag_us;
                self.agenda.expect(ExpectedEvent {
                    time_us,
                    kind: EventKind::Kill,
                    task: child,
                    generation: 0,
                });
            }
        }
    }

    pub(super) fn kill(&mut self, number: TaskNumber) {
        if self.tasks[number].phase() != Phase::Gone {
            self.take_away(number, EndCause::Killed);
            self.retire(number, FinalState::Killed);
        }
    }

    /// Ends a task's run or wait as a kill does. The caller gives it its next phase.
    pub(super) fn take_away(&mut self, number: TaskNumber, why: EndCause) {
        self.requeue_if_starting(number);
        let id = self.tasks.id(number);
        let task = self.tasks[number];
        let mut machine = None;
        match task.phase() {
            // A task that was killed before it came never comes.
            Phase::Absent | Phase::Between => {}
            Phase::Gone => return,
            Phase::Held => {}
            Phase::Stranded { on } => {
                self.stranded.entry(on).or_default().retain(|&other| other != number);
            }
            Phase::Waiting { since } | Phase::Starting { since, .. } => {
                self.emit_task(number, TaskEvent::KilledWaiting);
                self.log_wait(number, since, false);
                if why == EndCause::Killed {
                    self.check_placeable(number);
                }
                self.tasks.set_phase(number, Phase::Between);
                self.hide(number);
                self.tasks[number].bound_to = None;
                if !std::mem::take(&mut self.tasks[number].is_undecided) {
                    self.session.withdraw(id);
                }
                // It may have blocked its queue.
                if self.setup.scenario.has_master_rules {
                    self.retry_waiting();
                }
            }
            Phase::Running { .. } => {
                machine = Some(self.end_attempt(number, why, 0));
                self.session.remove(id);
                self.retry_waiting();
            }
        }
        if !matches!(task.phase(), Phase::Absent | Phase::Between) {
            self.trace_event(number, TaskEventKind::Kill, machine);
        }
    }
}
