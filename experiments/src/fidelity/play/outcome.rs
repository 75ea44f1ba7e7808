//! What a replay or a live run gives. Both sides tell their events to the same [`Log`], so their metrics mean the same.

use cell::MilliCpu;
use serde::Serialize;

use super::workload::Workload;

/// An event of a task.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Started,
    /// A task that has started gets its notice, for another task or with its gang.
    Preempted,
    Ended,
}

#[derive(Clone, Copy, Debug, Default)]
struct Task {
    started_s: Option<f64>,
    ended_s: Option<f64>,
    /// The start of its present run.
    running_since_s: Option<f64>,
    cores: f64,
    preemptions: u32,
    /// The length of its preempted runs.
    lost_s: f64,
}

/// The tasks of each job so far.
#[derive(Debug)]
pub(super) struct Log {
    pub submitted_s: Vec<f64>,
    tasks: Vec<Vec<Task>>,
}

/// A job in a run. Times are seconds after the first submission.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(super) struct JobOutcome {
    pub submitted_s: f64,
    /// The first start of any task.
    pub started_s: f64,
    pub ended_s: f64,
    /// Time from the submission to a task's first start, as the mean of the tasks.
    pub wait_s: f64,
    pub task_count: usize,
    pub preemptions: u32,
    /// The cores of each preempted run times its length up to the notice.
    pub lost_work_core_s: f64,
}

/// All jobs of a run, in the order of the workload.
pub(super) type Outcome = Vec<JobOutcome>;

impl Log {
    pub(super) fn new(workload: &Workload) -> Self {
        let task = |cpu: &MilliCpu| Task { cores: cpu.0 as f64 / 1e3, ..Task::default() };
        let tasks = workload.jobs.iter().map(|job| job.cpus.iter().map(task).collect());
        Self { submitted_s: vec![0.0; workload.jobs.len()], tasks: tasks.collect() }
    }

    pub(super) fn note(&mut self, (job, index): (usize, usize), step: Step, at_s: f64) {
        let Some(task) = self.tasks.get_mut(job).and_then(|it| it.get_mut(index)) else { return };
        let running_since_s = task.running_since_s.take();
        match step {
            Step::Started => {
                task.started_s = task.started_s.or(Some(at_s));
                task.running_since_s = Some(at_s);
            }
            Step::Preempted => {
                task.preemptions += u32::from(running_since_s.is_some());
                task.lost_s += running_since_s.map_or(0.0, |since_s| at_s - since_s);
            }
            Step::Ended => task.ended_s = Some(at_s),
        }
    }

    /// Returns each job; `None` for one that has not ended.
    pub(super) fn jobs(&self) -> impl Iterator<Item = Option<JobOutcome>> {
        let origin_s = self.submitted_s[0];
        self.tasks.iter().zip(&self.submitted_s).map(move |(tasks, submitted_s)| {
            // A master may hear of a short task's end alone.
            let starts = || tasks.iter().filter_map(|it| it.started_s.or(it.ended_s));
            Some(JobOutcome {
                submitted_s: submitted_s - origin_s,
                started_s: starts().reduce(f64::min)? - origin_s,
                ended_s: tasks.iter().try_fold(0.0, |last, it| Some(it.ended_s?.max(last)))?
                    - origin_s,
                wait_s: starts().map(|it| it - submitted_s).sum::<f64>() / tasks.len() as f64,
                task_count: tasks.len(),
                preemptions: tasks.iter().map(|it| it.preemptions).sum(),
                lost_work_core_s: tasks.iter().map(|task| task.cores * task.lost_s).sum(),
            })
        })
    }
}

impl JobOutcome {
    pub(super) fn completion_s(&self) -> f64 {
        self.ended_s - self.submitted_s
    }
}

/// A metric's key, its title, and its value in a run.
pub(super) type Metric = (&'static str, &'static str, fn(&[JobOutcome]) -> f64);

pub(super) const COMPLETION: Metric =
    ("job_completion_time_s", "mean job completion time, s", |jobs| {
        jobs.iter().map(JobOutcome::completion_s).sum::<f64>() / jobs.len() as f64
    });

pub(super) const MAKESPAN: Metric =
    ("makespan_s", "makespan, s", |jobs| jobs.iter().map(|it| it.ended_s).fold(0.0, f64::max));

pub(super) const METRICS: [Metric; 5] = [
    COMPLETION,
    ("wait_s", "mean wait of a task, s", |jobs| {
        let waited_s: f64 = jobs.iter().map(|it| it.wait_s * it.task_count as f64).sum();
        waited_s / jobs.iter().map(|it| it.task_count).sum::<usize>() as f64
    }),
    ("preemptions", "preemptions", |jobs| jobs.iter().map(|it| f64::from(it.preemptions)).sum()),
    ("lost_work_core_s", "lost work, core-seconds", |jobs| {
        jobs.iter().map(|job| job.lost_work_core_s).sum()
    }),
    MAKESPAN,
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_preempted_runs_count_as_lost_work() {
        let mut log = Log {
            submitted_s: vec![0.0],
            tasks: vec![vec![Task { cores: 2.0, ..Task::default() }]],
        };
        log.note((0, 0), Step::Started, 1.0);
        log.note((0, 0), Step::Preempted, 4.0);
        // This notice comes before the task has started again.
        log.note((0, 0), Step::Preempted, 6.0);
        log.note((0, 0), Step::Started, 8.0);
        log.note((0, 0), Step::Preempted, 8.5);
        log.note((0, 0), Step::Started, 9.0);
        log.note((0, 0), Step::Ended, 20.0);

        let job = log.jobs().next().flatten().unwrap();
        assert_eq!((job.preemptions, job.lost_work_core_s), (2, 7.0));
    }
}
