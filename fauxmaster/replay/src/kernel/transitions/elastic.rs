//! Elastic jobs. Such a job always has its first tasks. The tasks that it has given up, or has never had, neither run nor wait.

use cell::{JobId, MachineId, TaskId};
use scheduler::Assignment;
use traces_model::history::TaskNumber;

use crate::kernel::Kernel;
use crate::kernel::command::Refusal;
use crate::kernel::tasks::Phase;
use crate::metrics::event::TaskEvent;
use crate::records::{EndCause, FinalState};

impl Kernel<'_, '_> {
    /// Asks the policy where the tasks would go by which a job grows to a size. The cell stays as it is.
    pub(in crate::kernel) fn plan_growth(
        &mut self,
        job: JobId,
        task_count: u32,
    ) -> Result<Vec<Assignment>, Refusal> {
        let new_tasks: Vec<TaskId> = (self.tasks.elastic_size(job)..task_count)
            .map(|position| TaskId { job, position })
            .collect();
        if new_tasks.is_empty() {
            return Ok(Vec::new());
        }

        let plan = self.session.plan(&new_tasks);
        Refusal::NewTasksDoNotFit.unless(plan.len() == new_tasks.len())?;
        let is_open = |planned: &Assignment| {
            self.session.leaves_open(TaskId { job, position: 0 }, planned.row)
        };
        Refusal::NewTasksTakeReservedRoom.unless(plan.iter().all(is_open))?;
        Ok(plan)
    }

    pub(in crate::kernel) fn resize_job(
        &mut self,
        job: JobId,
        task_count: u32,
        new_tasks: &[Assignment],
        pause_us: u64,
    ) {
        let all: Vec<TaskNumber> = self.tasks.of_job(job).collect();
        let old_members = &all[..self.tasks.elastic_size(job) as usize];
        let first = all[0];
        for &number in old_members {
            self.end_usage_clock(number);
            self.count_work(number);
        }

        for &number in old_members.iter().skip(task_count as usize) {
            self.take_away(number, EndCause::ScaledDown);
            let leaving = self.work[number as usize];
            self.work[first as usize].inherit_from(leaving);
        }
        for planned in new_tasks {
            self.session.put(planned.task, planned.row, Some(planned.gpu_devices), self.now_ms());
            self.join_job(
                self.tasks.number(planned.task),
                first,
                MachineId::from_index(planned.row),
            );
        }

        for &number in &all[..task_count as usize] {
            self.pause_task(number, pause_us);
            // With new tickets the batch queue has the gang as one job, and knows of its pause.
            self.put_again(number, self.tasks.id(number));
            self.restore_reservation(number);
        }
        self.emit_task(first, TaskEvent::Resized);
    }

    /// Starts a task that the scheduler has on a machine, as far in its work as the first task of its job.
    fn join_job(&mut self, number: TaskNumber, first: TaskNumber, machine: MachineId) {
        let leader = self.tasks[first];
        let counter = self.work[first as usize].for_joining_task();
        self.work[number as usize] = counter;

        // A window of the trace may have cut the work of the first task.
        let work_us = |task| {
            leader.progress.work_us(self.setup.life(task), &self.setup.history.acts).unwrap_or(0)
        };
        let mut progress = leader.progress;
        progress.run(leader.attempt_us(self.now_us));
        progress.saved_us =
            counter.saved_us + work_us(number).cast_signed() - work_us(first).cast_signed();
        progress.ran_in_all_us = self.tasks[number].progress.ran_in_all_us;
        self.tasks[number].progress = progress;
        self.tasks[number].turn = leader.turn;

        if self.tasks[number].phase() == Phase::Absent {
            self.log_arrival(number);
        }
        self.start_without_wait(number, machine);
    }

    /// If the first task of an elastic job has ended for good, ends the tasks of the job that no event of their own will end.
    pub(in crate::kernel) fn end_elastic_job(&mut self, number: TaskNumber, state: FinalState) {
        let id = self.tasks.id(number);
        if id.position > 0 || !self.setup.is_elastic(id.job) {
            return;
        }

        for other in self.tasks.of_job(id.job).collect::<Vec<_>>() {
            let phase = self.tasks[other].phase();
            if phase == Phase::Between {
                self.retire(other, state);
            } else if phase != Phase::Absent && state == FinalState::Killed {
                self.kill(other);
            }
        }
    }
}
