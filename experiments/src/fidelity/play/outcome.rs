//! What a replay or a live run gives. Both sides tell their events to the same [`Log`], so their metrics mean the same.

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
    is_running: bool,
    preemptions: u32,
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
}

/// All jobs of a run, in the order of the workload.
pub(super) type Outcome = Vec<JobOutcome>;

impl Log {
    pub(super) fn new(workload: &Workload) -> Self {
        let tasks = workload.jobs.iter().map(|it| vec![Task::default(); it.runs_ms.len()]);
        Self { submitted_s: vec![0.0; workload.jobs.len()], tasks: tasks.collect() }
    }

    pub(super) fn note(&mut self, (job, index): (usize, usize), step: Step, at_s: f64) {
        let Some(task) = self.tasks.get_mut(job).and_then(|it| it.get_mut(index)) else { return };
        let was_running = std::mem::replace(&mut task.is_running, matches!(step, Step::Started));
        match step {
            Step::Started => task.started_s = task.started_s.or(Some(at_s)),
            Step::Preempted => task.preemptions += u32::from(was_running),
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

pub(super) const METRICS: [Metric; 4] = [
    COMPLETION,
    ("wait_s", "mean wait of a task, s", |jobs| {
        let waited_s: f64 = jobs.iter().map(|it| it.wait_s * it.task_count as f64).sum();
        waited_s / jobs.iter().map(|it| it.task_count).sum::<usize>() as f64
    }),
    ("preemptions", "preemptions", |jobs| jobs.iter().map(|it| f64::from(it.preemptions)).sum()),
    MAKESPAN,
];
