//! What kinds of tasks a workload has, as far as the defaults of a replay depend on that.

use traces::events::original_job;
use traces::history::History;

use super::Work;
use super::streamed::CountOf;

/// The counts of a whole workload, also if it is on disk.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Survey {
    pub task_count: u64,
    /// The tasks that end by themselves, and that the trace does not call a service.
    pub batch_count: u64,
    /// The tasks that end by themselves, and the sum of their run times.
    finite_count: u64,
    finite_us: u128,
    /// The tasks that have a time limit.
    pub limited_count: u64,
    /// Whether some service has several replicas. In a list of jobs, an array of tasks that end is no service.
    pub has_replicas: bool,
}

impl Survey {
    fn add(&mut self, history: &History, count_of: CountOf<'_>, is_list: bool) {
        for (number, ((id, ..), life)) in history.cell.tasks().zip(&history.lives).enumerate() {
            let (key, duration_us) = (original_job(life.key.job), life.duration_us(&history.acts));
            let is_batch = duration_us.is_some() && !history.log.services.contains(&key);
            let count = u64::from(count_of(number));
            self.task_count += count;
            self.batch_count += count * u64::from(is_batch);
            self.finite_count += count * u64::from(duration_us.is_some());
            self.finite_us += u128::from(count) * u128::from(duration_us.unwrap_or(0));
            self.limited_count +=
                count * u64::from(history.requested_us.get(&key).is_some_and(|&us| us > 0));
            self.has_replicas = self.has_replicas
                || id.position == 1 && history.is_service(id.job) && !(is_list && is_batch);
        }
    }

    /// Returns the mean run time of a task, if those without an end run for `endless_us`.
    pub(crate) fn mean_run_us(&self, endless_us: u64) -> u64 {
        let endless_count = self.task_count - self.finite_count;
        let sum_us = self.finite_us + u128::from(endless_count) * u128::from(endless_us);
        u64::try_from(sum_us / u128::from(self.task_count.max(1))).unwrap_or(u64::MAX)
    }
}

impl Work {
    /// Returns the survey of the workload as it was when this was first asked.
    pub(crate) fn survey(&self) -> &Survey {
        self.survey.get_or_init(|| {
            let (mut survey, is_list) = (Survey::default(), self.name.traits().is_job_log);
            self.each_folded(&mut |history, count_of| survey.add(history, count_of, is_list));
            survey
        })
    }
}
