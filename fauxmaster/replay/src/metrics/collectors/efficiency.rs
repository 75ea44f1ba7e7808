//! Slack, shortages, load not served and machines: the metrics by which Autopilot (EuroSys '20) is judged.

use serde::{Deserialize, Serialize};
use traces_model::sample::Pair;

use super::evictions::{Counts, Evictions};
use super::{Clock, Collector, Event};
use crate::report::{Report, ratio};

/// Number of windows in a day.
const DAY: u128 = 288;

/// The same work as submitted and autoscaled.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Autoscaled {
    /// Figures with the limits and the tasks of the trace.
    pub as_submitted: Efficiency,
    /// Figures under the autoscaler.
    pub autoscaled: Efficiency,
    /// Difference in [`Efficiency::machines`]; below 0 if the autoscaler needs more.
    pub machines_saved: f64,
}

/// Figures of one replay, over the windows of five minutes after the warm-up. All but the last two are 0 without one.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Efficiency {
    /// Limits minus use over limits, each summed over all running tasks and windows: from 0 to 1.
    pub slack: Pair,
    /// Mean number of running tasks.
    pub tasks_running: f64,
    /// Number of windows, over all tasks, in which a task wanted more memory than its limit.
    pub task_shortages: u64,
    /// These over the running time of all tasks in days.
    pub shortages_per_task_day: f64,
    /// Number of windows, over all machines, in which the tasks on a machine used more memory than it has.
    pub machine_shortages: u64,
    /// Share of the demand for CPU that was above the limits of running tasks.
    pub load_above_limits: f64,
    /// Share of the demand for CPU that no running task took.
    pub load_without_place: f64,
    /// Mean number of machines of the cell's mean size that the running tasks' limits of each resource fill.
    pub machines_by: Pair,
    /// Mean of the greater of these two in each window. It is a volume: no packing is tried.
    pub machines: f64,
    /// Waiting time of all tasks in hours.
    pub task_hours_pending: f64,
    /// Number of evictions of any kind.
    pub evictions: u64,
}

impl Autoscaled {
    pub(crate) fn of([as_submitted, autoscaled]: [Efficiency; 2]) -> Self {
        Self {
            as_submitted,
            autoscaled,
            machines_saved: as_submitted.machines - autoscaled.machines,
        }
    }
}

/// Sums over windows. Pairs are CPU and memory.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Windows {
    window_count: u32,
    task_count: u128,
    limits: [u128; 2],
    used: [u128; 2],
    /// Demand for CPU of running tasks, and of others.
    demand: u128,
    unplaced: u128,
    task_shortages: u64,
    machine_shortages: u64,
    /// Machines by CPU, by memory and by the greater. The floats are kept as bits, which JSON does not round.
    machines: [u64; 3],
}

impl Collector for Windows {
    fn hear(&mut self, event: &Event<'_>, clock: Clock) {
        let Event::Window { jobs, cell, capacity: up } = *event else { return };
        if clock.now_us == clock.warm_us {
            return;
        }
        self.window_count += 1;
        self.unplaced += jobs.values().map(|job| u128::from(job.unplaced_milli_cpu)).sum::<u128>();
        let before = self.limits;
        let mut bytes_on = vec![0; cell.machines.len()];
        for task in jobs.values().flat_map(|job| &job.running) {
            self.task_count += 1;
            self.task_shortages += u64::from(task.is_starved());
            self.demand += u128::from(task.demand[0]);
            bytes_on[task.on.index()] += task.used()[1];
            for (resource, used) in task.used().into_iter().enumerate() {
                self.limits[resource] += u128::from(task.limit[resource]);
                self.used[resource] += u128::from(used);
            }
        }
        for (machine, bytes) in cell.machines.iter().zip(bytes_on) {
            self.machine_shortages += u64::from(bytes > machine.capacity.ram.0);
        }
        let capacity = [up.milli_cpu, up.bytes];
        let [cpu, memory] = [0, 1].map(|resource| {
            let limits = self.limits[resource] - before[resource];
            ratio(limits * u128::from(up.count), capacity[resource].into())
        });
        for (sum, machines) in self.machines.iter_mut().zip([cpu, memory, cpu.max(memory)]) {
            *sum = (f64::from_bits(*sum) + machines).to_bits();
        }
    }
}

impl Windows {
    pub(crate) fn efficiency(&self, report: &Report, evictions: &Evictions) -> Efficiency {
        let mean = |sum: u64| f64::from_bits(sum) / f64::from(self.window_count.max(1));
        let slack = |resource: usize| {
            ratio(self.limits[resource] - self.used[resource], self.limits[resource])
        };
        let (load, bands) = (self.demand + self.unplaced, || report.bands.iter());
        Efficiency {
            slack: Pair { cpu: slack(0), memory: slack(1) },
            tasks_running: ratio(self.task_count, self.window_count.into()),
            task_shortages: self.task_shortages,
            shortages_per_task_day: ratio(u128::from(self.task_shortages) * DAY, self.task_count),
            machine_shortages: self.machine_shortages,
            load_above_limits: ratio(self.demand - self.used[0], load),
            load_without_place: ratio(self.unplaced, load),
            machines_by: Pair { cpu: mean(self.machines[0]), memory: mean(self.machines[1]) },
            machines: mean(self.machines[2]),
            task_hours_pending: bands().fold(0.0, |sum, band| sum + band.task_hours_pending),
            evictions: evictions.0.0.iter().map(Counts::evicted).sum(),
        }
    }
}
