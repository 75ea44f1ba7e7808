//! The attempts of a task. Every attempt begins and ends here, whatever has placed or stopped the task.

use cell::MachineId;
use traces_model::events::{RunEnd, TaskEventKind};
use traces_model::history::{Act, ActEnd, TaskNumber};

use crate::kernel::Kernel;
use crate::kernel::agenda::EventKind;
use crate::kernel::tasks::Phase;
use crate::kernel::view::Notice;
use crate::metrics::event::TaskEvent;
use crate::records::{EndCause, FinalState};
use crate::watchdog::Stop;

impl Kernel<'_, '_> {
    /// Lets a task run that the scheduler has on a machine.
    pub(in crate::kernel) fn begin_attempt(&mut self, number: TaskNumber, machine: MachineId) {
        self.trace_event(number, TaskEventKind::Schedule, Some(machine));
        self.tasks[number].log.attempt = self.tasks[number].next_attempt(self.now_us);
        self.tasks.set_phase(number, Phase::Running { since_us: self.now_us, machine });
        self.record.start_count += 1;
        let task = &mut self.tasks[number];
        task.start_index = self.record.start_count;
        task.reserved = task.limit();

        self.log_start(number, machine);
        self.adopt(number, self.now_us);
        self.session.started(machine.index());
        self.emit_task(number, TaskEvent::Started);
        self.notify(Notice::Started { task: number, machine });

        self.add_demand(number);
        self.begin_work(number, machine);
        self.begin_usage_clock(number);
        self.expect_events_of_attempt(number);
    }

    /// Adds the end of a running task's segment and its next submission to the agenda.
    pub(in crate::kernel) fn expect_events_of_attempt(&mut self, number: TaskNumber) {
        let task = &self.tasks[number];
        let stopped_after_us = self
            .setup
            .time_limit_us(number)
            .map(|us| us.saturating_add(self.setup.scenario.grace_us));
        if let Phase::Running { since_us, .. } = task.phase()
            && let Some(length_us) = task.progress.left_within(
                self.setup.life(number),
                &self.setup.history.acts,
                stopped_after_us,
            )
        {
            self.expect(number, EventKind::End, since_us + length_us);
        }
        self.expect_next_child(number);
        self.show(number);
    }

    /// Adds the time to the agenda at which a running task submits its next child.
    pub(in crate::kernel) fn expect_next_child(&mut self, parent: TaskNumber) {
        if let Some(after_us) = self.families.next_child_after_us(parent) {
            let left_us = after_us.saturating_sub(self.tasks[parent].ran_in_all_us(self.now_us));
            self.expect(parent, EventKind::Submits, self.now_us + left_us);
        }
    }

    /// Lets a running task keep its room and do no work for a time.
    pub(in crate::kernel) fn pause_task(&mut self, number: TaskNumber, pause_us: u64) {
        self.end_usage_clock(number);
        self.count_work(number);
        let task = &mut self.tasks[number];
        task.progress.add_pause(pause_us, task.attempt_us(self.now_us));
        task.log.lost_us += pause_us;
        task.generation += 1;

        self.emit_task(number, TaskEvent::Paused(pause_us));
        self.emit_task(number, TaskEvent::LostWork(pause_us));
        self.emit_waste(number, pause_us);
        self.expect_events_of_attempt(number);
    }

    /// Returns the running time that an eviction adds to a running task.
    pub(in crate::kernel) fn eviction_pause_us(&self, number: TaskNumber, cause: EndCause) -> u64 {
        let scenario = &self.setup.scenario;
        if scenario.is_recorded {
            return self
                .setup
                .history
                .log
                .lost_us(self.now_us, self.setup.life(number).key)
                .unwrap_or(0);
        }

        let resumes = !self.setup.options.after_eviction.restarts(cause)
            || scenario.checkpoint_every_us.is_some();
        let loses_rented_machine = cause.is_loss_of_machine()
            && self.tasks[number].machine().is_some_and(|machine| self.machines.is_rented(machine));
        if resumes && (cause.is_preemption() || loses_rented_machine) {
            scenario.queueing.preemption_us
        } else {
            0
        }
    }

    /// Stops a running task, and returns its machine. The next attempt begins with a pause of `pause_us`.
    ///
    /// The caller takes the task off the machine in the scheduler's session, unless a pass has done so.
    pub(in crate::kernel) fn end_attempt(
        &mut self,
        number: TaskNumber,
        cause: EndCause,
        pause_us: u64,
    ) -> MachineId {
        self.end_attempt_for(number, cause, pause_us, None)
    }

    /// Does the same as [`Kernel::end_attempt`], and records the task that gets the room.
    pub(in crate::kernel) fn end_attempt_for(
        &mut self,
        number: TaskNumber,
        cause: EndCause,
        pause_us: u64,
        preemptor: Option<TaskNumber>,
    ) -> MachineId {
        let Phase::Running { machine, since_us } = self.tasks[number].phase() else {
            unreachable!("only a running task has an attempt");
        };
        self.end_stay(number, false);

        self.hide(number);
        self.remove_demand(number);
        self.tasks[number].progress = self.progress_until_now(number);
        self.tasks.set_phase(number, Phase::Between);

        let before_loss = self.tasks[number].progress;
        let lost_us = self.lose_work(number, cause) + pause_us;
        let is_measured_eviction = cause.is_eviction() && self.clock().is_warm();
        let task = &mut self.tasks[number];
        task.progress.add_pause(pause_us, 0);
        task.generation += 1;
        task.is_placed = false;
        task.is_recovering = cause == EndCause::MachineFailed;
        task.log.evictions += u32::from(cause.is_eviction());
        task.log.preemptions += u32::from(cause.is_preemption());
        task.log.measured_evictions += u32::from(is_measured_eviction);
        task.log.is_victim = cause.is_preemption();
        task.log.lost_us += lost_us;

        self.emit_task(number, TaskEvent::Stopped { cause, machine, pause_us, lost_us });
        if is_measured_eviction {
            let count = self.tasks[number].log.measured_evictions;
            let is_cascade = preemptor.is_some_and(|preemptor| self.tasks[preemptor].log.is_victim);
            self.emit_task(number, TaskEvent::Evicted { count, is_cascade });
        }
        if lost_us > 0 {
            self.emit_task(number, TaskEvent::LostWork(lost_us));
            self.emit_waste(number, pause_us);
            self.books.watch.run_ends(self.setup.life(number).key, RunEnd::Lost(lost_us));
        }
        self.write_attempt_rows(number, since_us, &before_loss, Some(cause), preemptor);
        self.log_stop(number, machine);
        self.notify(Notice::Stopped { task: number, machine });
        self.tell_watchdog(Stop { task: number, cause: Some(cause) });

        if cause.is_preemption() {
            self.begin_grace_period(number, machine);
        } else {
            self.record.handover.task_left(machine);
        }
        self.submit_children(number, self.tasks[number].progress.ran_in_all_us);
        machine
    }

    pub(super) fn tell_watchdog(&mut self, stop: Stop) {
        self.watchdog.task_stopped(stop);
        let task = &self.tasks[stop.task];
        // A drain also waits for the first start of an endless task.
        let is_awaited = || self.setup.is_finite(stop.task) || task.log.started_us.is_none();
        if self.now_us > self.setup.history.end_us && is_awaited() {
            let has_kept_work = stop.cause.is_some()
                && task.progress.work_done_us() > task.log.attempt.work_before_us;
            self.watchdog.task_stopped_in_drain(stop, has_kept_work, self.now_us);
        }
    }

    /// Ends the attempt of a task that has done the work of its segment, or has reached its time limit.
    pub(in crate::kernel) fn end_segment(&mut self, number: TaskNumber) {
        let life = self.setup.life(number);
        let segments = &self.setup.history.acts;
        let progress = self.tasks[number].progress;
        if let Some(limit_us) = self.setup.time_limit_us(number)
            && progress.left_within(life, segments, Some(limit_us))
                != progress.left_us(life, segments)
        {
            return self.time_out(number, limit_us);
        }

        let segment =
            progress.act(life, segments).expect("a task without a segment does not end by itself");
        let machine = self.end_attempt(number, segment.end.into(), 0);
        self.session.remove(self.tasks.id(number));
        self.retry_waiting();

        let active_us = self.tasks[number].progress.active_us();
        self.tasks[number].progress.end_act(life, segments);
        self.emit_task(
            number,
            TaskEvent::SegmentEnded { end: Some(segment.end), work_us: segment.work_us, active_us },
        );
        self.trace_event(number, kind_in_trace(segment.end), Some(machine));

        if let Some(after_us) = segment.back_after_us {
            let back_off_us = self.back_off_us(number, segment);
            return self.expect(number, EventKind::Return, self.now_us + after_us.max(back_off_us));
        }
        // A fast parent ends before the running time at which it submitted its last children in the trace.
        if self.setup.speed_classes.is_some() {
            self.submit_children(number, life.duration_us(segments).unwrap_or(0));
        }
        self.retire(
            number,
            if segment.end == ActEnd::Finish { FinalState::Finished } else { FinalState::Failed },
        );
    }

    fn time_out(&mut self, number: TaskNumber, limit_us: u64) {
        self.emit_task(
            number,
            TaskEvent::SegmentEnded { end: None, work_us: limit_us, active_us: limit_us },
        );
        self.books.watch.run_ends(self.setup.life(number).key, RunEnd::TimeLimit);
        self.take_away(number, EndCause::Timeout);
        self.retire(number, FinalState::Timeout);
    }

    /// Counts a failure, and returns how long the task has to wait after this segment before it is submitted again.
    fn back_off_us(&mut self, number: TaskNumber, segment: Act) -> u64 {
        let Some(back_off) = self.setup.options.back_off else { return 0 };
        let task = &mut self.tasks[number];
        if segment.end == ActEnd::Finish {
            task.failure_count = 0;
            return 0;
        }
        let is_consecutive = segment.work_us <= back_off.max_us;
        task.failure_count = if is_consecutive { task.failure_count.saturating_add(1) } else { 1 };
        back_off.after(task.failure_count)
    }
}

const fn kind_in_trace(end: ActEnd) -> TaskEventKind {
    match end {
        ActEnd::Finish => TaskEventKind::Finish,
        ActEnd::Fail => TaskEventKind::Fail,
        ActEnd::Restart => TaskEventKind::Kill,
        ActEnd::Lost => TaskEventKind::Lost,
    }
}
