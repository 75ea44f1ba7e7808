//! Elastic jobs. Such a job always has its first tasks. Those that it has given up, or has never had, are neither running
//! nor waiting; one that joins takes over the progress of the first.

use cell::{JobId, MachineId, TaskId};
use traces::events::TaskEventKind;
use traces::history::TaskNumber;

use super::Pace;
use crate::kernel::Kernel;
use crate::kernel::command::Refusal;
use crate::kernel::tasks::Phase;
use crate::metrics::event::TaskEvent;
use crate::progress::Progress;
use crate::records::EndCause;
use crate::records::FinalState;
use scheduler::Assignment;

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
        count: u32,
        plan: &[Assignment],
        cost_us: u64,
    ) {
        let all: Vec<TaskNumber> = self.tasks.of_job(job).collect();
        let old = self.tasks.elastic_size(job) as usize;
        all[..old].iter().for_each(|&it| self.count_work(it));
        // What the job would lose by an eviction is counted with the task that stays.
        for &number in all[..old].iter().skip(count as usize) {
            self.take_away(number, EndCause::ScaledDown);
            if let Some(pacing) = &mut self.pacing {
                for at in [2, 3] {
                    pacing.paces[all[0] as usize].unsaved_us[at] +=
                        pacing.paces[number as usize].unsaved_us[at];
                }
            }
        }
        for it in plan {
            self.session.put(it.task, it.row, Some(it.gpu_devices), self.now_ms());
            self.join_job(self.tasks.number(it.task), all[0], MachineId::from_index(it.row));
        }
        all.iter().take(count as usize).for_each(|&it| self.pause_task(it, cost_us));
        all.iter().take(count as usize).for_each(|&it| self.renew_ticket(it));
        self.emit_task(all[0], TaskEvent::Resized);
    }

    /// Starts a task that has a place, as far in its work as the job's first one.
    fn join_job(&mut self, number: TaskNumber, first: TaskNumber, on: MachineId) {
        let (lead, acts) = (self.tasks[first], &self.setup.history.acts);
        let (Some(pacing), Phase::Running { since, .. }) = (&mut self.pacing, lead.phase()) else {
            return;
        };
        // A window may have cut the first one's work.
        let [own_us, lead_us] = [number, first].map(|it| {
            lead.progress.work_us(&self.setup.history.lives[it as usize], acts).unwrap_or(0)
        });
        let (task, pace) = (&mut self.tasks[number], pacing.paces[first as usize]);
        pacing.paces[number as usize] =
            Pace { unsaved_us: [pace.unsaved_us[0], pace.unsaved_us[1], 0, 0], ..pace };
        let mut progress: Progress = lead.progress;
        progress.run(self.now_us - since);
        progress.saved_us = pace.saved_us + own_us.cast_signed() - lead_us.cast_signed();
        progress.ran_in_all_us = task.progress.ran_in_all_us;
        (task.progress, task.is_placed, task.turn) = (progress, true, lead.turn);
        if task.phase() == Phase::Absent {
            self.log_arrival(number);
        }
        self.trace_event(number, TaskEventKind::Submit, None);
        self.emit_task(number, TaskEvent::Assigned { machine: on, is_given: false });
        self.begin_attempt(number, on);
    }

    /// Tells the batch queue of a running task anew, so that it has the gang as one job, with its pause.
    fn renew_ticket(&mut self, number: TaskNumber) {
        let (id, task) = (self.tasks.id(number), self.tasks[number]);
        let Phase::Running { since, on } = task.phase() else { return };
        let devices = self.devices_of(id);
        self.session.remove(id);
        self.session.put(id, on.index(), devices, self.now_ms());
        self.adopt(number, since);
        if self.setup.options.reclaim.is_some() {
            self.reserve(number, task.reserved.into());
        }
    }

    /// Follows up the end of a task: that of an elastic job's first ends those that no event of their own will.
    pub(in crate::kernel) fn end_elastic_job(&mut self, number: TaskNumber, state: FinalState) {
        let id = self.tasks.id(number);
        if id.position > 0
            || self
                .pacing
                .as_ref()
                .is_none_or(|it| it.classes.profile(id.job).task_counts.is_none())
        {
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
