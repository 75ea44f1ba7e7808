//! The number of a service's tasks: at least one, and at most as many as the trace has.

use autoscaler::{Behaviour, Bounds, PeakCount, Scaler, Task, Use, by_share};
use serde::{Deserialize, Serialize};

use super::{JobKey, JobUse};

/// Share of its CPU limit that a task should use. Our choice: it leaves room for the 30 % by which the model lets a
/// task deviate.
const TARGET_PERCENT: u32 = 70;

/// A rule for the number of tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CountRule {
    /// Kubernetes' horizontal pod autoscaler, as in a live cell.
    Hpa,
    /// Autopilot's rule: enough tasks for the peak of three days.
    Autopilot,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Count {
    Hpa(Scaler),
    Autopilot(PeakCount),
}

impl Count {
    pub(super) fn new(rule: CountRule, now_ms: u64, job: &JobUse) -> Self {
        match rule {
            CountRule::Hpa => Self::Hpa(Scaler::new(now_ms, count_of(job))),
            CountRule::Autopilot => Self::Autopilot(PeakCount::new(count_of(job))),
        }
    }

    /// Returns how many tasks should run or wait.
    pub(super) fn decide(&mut self, now_ms: u64, key: &JobKey, job: &JobUse) -> u32 {
        let (count, asked) = (count_of(job), key.submitted[0]);
        if job.running.is_empty() {
            return count.max(1);
        }
        let bounds = Bounds { least: 1, most: count + small(job.spare.len()) };
        let used = job.running.iter().map(|task| task.used()[0]);
        match self {
            Self::Hpa(scaler) => {
                let all = used.map(Use::Ready).chain(job.waiting.iter().map(|_| Use::Unready));
                let tasks: Vec<Task> = all.map(|used| Task { asked, used }).collect();
                let proposal = by_share(count, TARGET_PERCENT, &tasks).ok().map(|it| it.count);
                let (next, _) =
                    scaler.decide(&Behaviour::usual(bounds), now_ms, count, &[proposal]);
                scaler.changed(now_ms, count, next);
                next
            }
            Self::Autopilot(past) => {
                past.decide(used.sum(), bounds, asked * u64::from(TARGET_PERCENT) / 100)
            }
        }
    }
}

fn count_of(job: &JobUse) -> u32 {
    small(job.running.len() + job.waiting.len())
}

fn small(count: usize) -> u32 {
    u32::try_from(count).expect("a job has fewer than 2^32 tasks")
}
