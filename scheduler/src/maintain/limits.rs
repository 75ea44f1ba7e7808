//! The limits of a job's tasks, with the statistics and bounds that a live cell has unless told otherwise.

use autoscaler::{Recommender, Statistic, Vpa, after_out_of_memory, is_worth_changing};
use cell::container::{CPU_MILLI_MIN, RAM_BYTES_MIN};
use serde::{Deserialize, Serialize};

use super::{JobKey, JobKind, TaskUse};

/// A rule for limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LimitRule {
    /// Autopilot's moving windows, as in a live cell.
    Autopilot,
    /// Kubernetes' vertical pod autoscaler.
    Vpa,
}

/// Past use and present limit of one job, for CPU and for memory.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Limits {
    past: [Past; 2],
    present: [u64; 2],
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Past {
    Autopilot(Recommender, Statistic),
    Vpa(Vpa),
}

impl Limits {
    pub(super) fn new(rule: LimitRule, key: &JobKey) -> Self {
        let [cpu, ram] = key.submitted;
        let of_cpu =
            if key.kind == JobKind::Batch { Statistic::Average } else { Statistic::OfLoad(90) };
        let past = match rule {
            LimitRule::Autopilot => [
                Past::Autopilot(Recommender::of_cpu(cpu), of_cpu),
                Past::Autopilot(Recommender::of_ram(ram), Statistic::Peak),
            ],
            LimitRule::Vpa => [Vpa::of_cpu(), Vpa::of_ram()].map(Past::Vpa),
        };
        Self { past, present: key.submitted }
    }

    /// Closes a window, and returns the limits that the job's tasks should have.
    pub(super) fn decide(&mut self, key: &JobKey, running: &[TaskUse], most: [u64; 2]) -> [u64; 2] {
        let [cpu, ram] = &mut self.past;
        for task in running {
            cpu.sample(task.index, task.used()[0]);
            ram.sample(task.index, task.used()[1]);
            if task.is_starved() {
                ram.starved(task.index, task.limit[1]);
            }
        }
        for (resource, least) in [CPU_MILLI_MIN, RAM_BYTES_MIN].into_iter().enumerate() {
            let (present, submitted) = (self.present[resource], key.submitted[resource]);
            // A limit of 0 means that the trace says nothing about the resource.
            if let Some(next) = self.past[resource].close(present).filter(|_| submitted > 0) {
                self.present[resource] = next.min(most[resource]).max(least.min(submitted));
            }
        }
        self.present
    }
}

impl Past {
    fn sample(&mut self, task_index: u32, amount: u64) {
        match self {
            Self::Autopilot(past, _) => past.sample(amount),
            Self::Vpa(past) => past.sample(task_index, amount),
        }
    }

    fn starved(&mut self, task_index: u32, limit: u64) {
        match self {
            Self::Autopilot(past, _) => past.sample(after_out_of_memory(limit)),
            Self::Vpa(past) => past.starved(task_index, limit),
        }
    }

    fn close(&mut self, present: u64) -> Option<u64> {
        match self {
            Self::Autopilot(past, statistic) => {
                past.close(*statistic).filter(|&next| is_worth_changing(present, next))
            }
            Self::Vpa(past) => past.close(present),
        }
    }
}
