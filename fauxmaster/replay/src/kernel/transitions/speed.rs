//! Changes of a task's speed, and the work that it keeps or loses when it stops.

use cell::MachineId;
use traces_model::history::TaskNumber;

use crate::kernel::Kernel;
use crate::kernel::work::{JobSize, Speed, WorkCounter};
use crate::metrics::event::TaskEvent;
use crate::progress::Progress;
use crate::records::EndCause;

impl Kernel<'_, '_> {
    /// Gives a task that starts the speed that it would have alone on its machine.
    pub(in crate::kernel) fn begin_work(&mut self, number: TaskNumber, machine: MachineId) {
        let Some(classes) = &self.setup.speed_classes else { return };
        let id = self.tasks.id(number);
        let class = classes.of(id, None);
        let [on_one_machine, ..] = class.speeds[classes.type_of[machine.index()]];
        let speed = Speed::from_table(on_one_machine, class, classes.unit_speed(id.job));
        self.work[number as usize].begin_attempt(speed, &self.tasks[number].progress, self.now_us);
        self.project_end(number);
    }

    pub(in crate::kernel) fn set_speed(&mut self, number: TaskNumber, speed: Speed, size: JobSize) {
        self.end_usage_clock(number);
        self.count_work(number);
        self.work[number as usize].speed = speed;
        self.work[number as usize].size = size;
        self.tasks[number].generation += 1;
        self.project_end(number);
        self.expect_events_of_attempt(number);
    }

    fn project_end(&mut self, number: TaskNumber) {
        let counter = self.work[number as usize];
        let task = &mut self.tasks[number];
        let attempt_us = task.attempt_us(self.now_us);
        let work_us = task.progress.work_us(self.setup.life(number), &self.setup.history.acts);
        counter.project(&mut task.progress, attempt_us, work_us.unwrap_or(0));
        self.emit_task(number, TaskEvent::SpeedSet(counter.speed.current()));
    }

    /// Counts the work of a task up to now, if the task runs and the replay has speeds.
    pub(in crate::kernel) fn count_work(&mut self, number: TaskNumber) {
        let clock = self.clock();
        let task = &self.tasks[number];
        if let Some(counter) = self.work.get_mut(number as usize).filter(|_| task.is_running()) {
            let worked =
                counter.count(&task.progress, clock, self.setup.scenario.checkpoint_every_us);
            self.emit_task(number, TaskEvent::Worked(worked));
            self.emit_waste(number, worked.ran_us.saturating_sub(worked.best_us));
        }
    }

    /// Counts the work of a running task, and returns its progress with what the current attempt has really done.
    pub(in crate::kernel) fn progress_until_now(&mut self, number: TaskNumber) -> Progress {
        self.count_work(number);
        let mut progress = self.tasks[number].progress;
        progress.run(self.tasks[number].attempt_us(self.now_us));
        if let Some(counter) = self.work.get(number as usize) {
            progress.saved_us = counter.saved_us;
        }
        progress
    }

    /// Throws away the work that does not survive the end of an attempt, and returns its running time.
    pub(in crate::kernel) fn lose_work(&mut self, number: TaskNumber, cause: EndCause) -> u64 {
        let scenario = &self.setup.scenario;
        let restarts = if cause == EndCause::Migrated {
            scenario.move_restarts(self.setup.history, self.tasks.id(number).job)
        } else {
            self.setup.options.after_eviction.restarts(cause)
                && !scenario.is_recorded
                && scenario.has_progress(self.setup.history, self.tasks.id(number).job)
        };
        let progress = &mut self.tasks[number].progress;
        match self.work.get_mut(number as usize) {
            None => self.lose_work_at_speed_1(number, cause, restarts),
            Some(counter) if restarts => {
                let loss =
                    counter.lose_unsaved_work(progress, scenario.checkpoint_every_us.is_some());
                self.emit_task(number, TaskEvent::Undone(loss.work_us));
                self.emit_waste(number, loss.best_time_us);
                loss.time_us
            }
            Some(counter) if cause.ends_segment() => {
                *counter = WorkCounter::default();
                0
            }
            Some(_) => 0,
        }
    }

    fn lose_work_at_speed_1(&mut self, number: TaskNumber, cause: EndCause, restarts: bool) -> u64 {
        let since_warm_up_us = self.now_us.saturating_sub(self.clock().warm_us);
        let task = &mut self.tasks[number];
        let done_us = task.progress.work_done_us().saturating_sub(task.log.attempt.work_before_us);
        let measured_us = task.log.measured_work_us + done_us.min(since_warm_up_us);
        task.log.measured_work_us = if restarts || cause.ends_segment() { 0 } else { measured_us };
        if !restarts {
            return 0;
        }

        self.emit_waste(number, measured_us);
        self.tasks[number].progress.lose()
    }
}
