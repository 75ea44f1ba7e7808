//! What tasks use over time, as a trace's own windows or as curves.
//!
//! - `curves`: usage as step functions, which tasks can share.
//! - `job_peaks`: the peaks of a job in the past, for policies that learn.

pub mod curves;
pub mod job_peaks;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};

use crate::keys::{TaskKey, TimeUs};
use crate::scale;
use crate::usage::curves::{Curve, Curves, TaskRange, UsageStep, summarize};

/// Duration of the windows in which the trace measures usage.
pub const WINDOW_US: TimeUs = 300_000_000;

/// Parts of the largest machine in which usage is kept. Readings have fewer digits.
pub const PARTS_OF_ONE: u64 = 1_000_000_000;

/// Usage of tasks over time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// For each window the tasks in order, each with its CPU and memory in [`PARTS_OF_ONE`].
    windows: BTreeMap<u64, Vec<(TaskKey, [u32; 2])>>,
    /// The mean of each task over its windows.
    means: BTreeMap<TaskKey, [u32; 2]>,
    /// Readings that are finer than windows, by job.
    pub fragments: Fragments,
    /// The usage of a workload that has curves instead of windows.
    #[serde(default)]
    pub curves: Curves,
    /// When the batch tasks that have curves started, by ascending task.
    #[serde(skip)]
    pub starts: Vec<RecordedStart>,
    /// The windows as curves, once a replay has asked for them.
    #[serde(skip)]
    curves_of_windows: OnceLock<Curves>,
}

/// The recorded start of a batch task, which also holds for the later tasks of its job that have none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RecordedStart {
    /// The task.
    pub task: TaskKey,
    /// Its start on the trace's clock.
    pub at_us: u64,
}

/// A task with the CPU and the memory that it used in a window, in [`PARTS_OF_ONE`].
pub type UsageRow = (TaskKey, [u32; 2]);

/// Converts milli-CPU and bytes to [`PARTS_OF_ONE`].
#[must_use]
pub fn parts_of([cpu, ram]: [u64; 2]) -> [u32; 2] {
    let parts = |amount: u64, of_one: u64| {
        let parts = (u128::from(amount) * u128::from(PARTS_OF_ONE)).div_ceil(of_one.into());
        u32::try_from(parts).unwrap_or(u32::MAX)
    };
    [parts(cpu, scale::CPU_OF_ONE), parts(ram, scale::BYTES_OF_ONE)]
}

/// Sorts the rows of a window. A task that began again has several rows, and its reservation has to cover the largest.
pub fn merge_rows(rows: &mut Vec<UsageRow>) {
    rows.sort_unstable();
    rows.dedup_by(|(task, used), (kept_task, kept)| {
        if task == kept_task {
            *kept = [0, 1].map(|resource| kept[resource].max(used[resource]));
        }
        task == kept_task
    });
}

/// The sums over some rows of a task.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Sums {
    row_count: u64,
    used: [u64; 2],
}

impl Sums {
    /// Adds a row.
    pub fn add_row(&mut self, used: [u32; 2]) {
        self.add(Self { row_count: 1, used: used.map(u64::from) });
    }

    /// Adds the sums over other rows.
    pub fn add(&mut self, other: Self) {
        self.row_count += other.row_count;
        self.used = [0, 1].map(|resource| self.used[resource] + other.used[resource]);
    }

    /// Returns the mean of at least one row.
    #[must_use]
    pub fn mean(&self) -> [u32; 2] {
        self.used.map(|sum| u32::try_from(sum / self.row_count).expect("a mean of such numbers"))
    }
}

/// Readings that are finer than windows, which a power that is not linear needs: for each job, the times from which it uses so
/// many micro-cores, and then its end.
pub(crate) type Fragments = BTreeMap<u64, Vec<(u64, u64)>>;

impl Usage {
    /// Takes the milli-CPU and bytes that tasks used, by the numbers of the windows.
    pub fn of_windows(rows: impl Iterator<Item = (u64, TaskKey, [u64; 2])>) -> Self {
        Self::of_parts(rows.map(|(window, task, used)| (window, task, parts_of(used))))
    }

    /// Returns what [`Usage::of_parts`] takes.
    pub fn parts(&self) -> impl Iterator<Item = (u64, TaskKey, [u32; 2])> {
        self.windows
            .iter()
            .flat_map(|(&window, tasks)| tasks.iter().map(move |it| (window, it.0, it.1)))
    }

    /// Takes the rows of a table in any order: a window, a task, and its CPU and memory in parts of one.
    pub fn of_parts(rows: impl Iterator<Item = (u64, TaskKey, [u32; 2])>) -> Self {
        let mut usage = Self::default();
        rows.for_each(|(window, task, used)| {
            usage.windows.entry(window).or_default().push((task, used))
        });
        usage.windows.values_mut().for_each(merge_rows);
        Self::of_merged(usage.windows)
    }

    /// Takes all windows of a table, each with its rows [merged](merge_rows).
    pub fn of_merged(windows: BTreeMap<u64, Vec<UsageRow>>) -> Self {
        let mut sums: BTreeMap<TaskKey, Sums> = BTreeMap::new();
        for &(task, used) in windows.values().flatten() {
            sums.entry(task).or_default().add_row(used);
        }
        Self::of_some(windows, sums.into_iter().map(|(task, sums)| (task, sums.mean())).collect())
    }

    /// Takes some windows of a table, and the means of some tasks over all of it. It answers for those tasks in those windows.
    pub fn of_some(
        windows: BTreeMap<u64, Vec<UsageRow>>,
        means: BTreeMap<TaskKey, [u32; 2]>,
    ) -> Self {
        Self { windows, means, ..Self::default() }
    }

    /// Replaces the fragments.
    pub fn with_fragments(self, fragments: Fragments) -> Self {
        Self { fragments, ..self }
    }

    /// Takes the curves of a workload that has no windows.
    pub fn of_curves(curves: Curves) -> Self {
        Self { curves: curves.sorted(), ..Self::default() }
    }

    /// Replaces the recorded starts, which may come in any order.
    pub fn with_starts(self, mut starts: Vec<RecordedStart>) -> Self {
        starts.sort_unstable();
        starts.shrink_to_fit();
        Self { starts, ..self }
    }

    /// Returns the time at which a batch task's curve describes its start; `None` for other tasks.
    #[must_use]
    pub fn recorded_start_us(&self, task: TaskKey) -> Option<u64> {
        let next = self.starts.partition_point(|start| start.task <= task);
        let last = self.starts[..next].last()?;
        (last.task.job == task.job).then_some(last.at_us)
    }

    /// Whether the usage was given as curves, and not as a trace's own table of windows.
    #[must_use]
    pub fn has_curves(&self) -> bool {
        !self.curves.is_empty()
    }

    /// Returns the usage of a task by ascending time, which is empty if the task has no rows.
    #[must_use]
    pub fn curve(&self, task: TaskKey) -> Curve<'_> {
        if self.has_curves() {
            return self.curves.of(task);
        }
        self.curves_of_windows.get_or_init(|| self.windows_as_curves()).of(task)
    }

    /// Returns the time of the first measurement in a curve. A curve of windows begins earlier, with the task's mean.
    #[must_use]
    pub fn measured_from_us(&self, task: TaskKey) -> TimeUs {
        let is_in_first_window = self
            .windows
            .get(&0)
            .is_some_and(|tasks| tasks.binary_search_by_key(&task, |(task, _)| *task).is_ok());
        let curve = self.curve(task);
        if self.has_curves() || is_in_first_window {
            return curve.begin_us().unwrap_or(u64::MAX);
        }
        curve.steps().get(1).map_or(u64::MAX, |step| step.time_us)
    }

    /// Iterates over the windows that begin within a span of time, each with the measurements of a job's tasks.
    pub(crate) fn windows_of_job(
        &self,
        job: u64,
        span_us: &Range<TimeUs>,
    ) -> impl Iterator<Item = impl Iterator<Item = UsageStep>> {
        let windows =
            self.windows.range(span_us.start.div_ceil(WINDOW_US)..span_us.end.div_ceil(WINDOW_US));
        windows.map(move |(window, tasks)| {
            let first = tasks.partition_point(|(task, _)| task.job < job);
            let own = tasks[first..].iter().take_while(move |(task, _)| task.job == job);
            own.map(move |&(_, used)| step(window * WINDOW_US, used))
        })
    }

    /// Makes curves that agree with [`Usage::of`]: outside its windows a task uses its mean.
    fn windows_as_curves(&self) -> Curves {
        let means = self.means.iter().map(|(&task, &mean)| (task, vec![step(0, mean)]));
        let mut by_task: BTreeMap<TaskKey, Vec<UsageStep>> = means.collect();
        for (window, task, used) in self.parts() {
            let Some(steps) = by_task.get_mut(&task) else { continue };
            let mean = steps[steps.len() - 1];
            let time_us = window.saturating_mul(WINDOW_US);
            steps.pop_if(|last| last.time_us == time_us);
            steps.push(step(time_us, used));
            steps.push(UsageStep { time_us: time_us.saturating_add(WINDOW_US), ..mean });
        }

        let mut curves = Curves::default();
        for (first, steps) in by_task {
            curves.add(steps, &[TaskRange { first, count: 1 }]);
        }
        curves
    }

    /// Returns the cores of [`Usage::of`], by the finest readings that there are, and the time up to which they hold.
    #[must_use]
    pub fn cores(&self, task: TaskKey, time: TimeUs) -> Option<(f64, TimeUs)> {
        if self.has_curves() {
            let curve = self.curves.of(task).around(&(time..time.saturating_add(1)));
            let next = curve.partition_point(|step| step.time_us <= time);
            let until_us = curve.get(next).map_or(u64::MAX, |step| step.time_us);
            return Some((curve[..next].last()?.milli_cpu as f64 / 1e3, until_us));
        }
        let own = self.fragments.get(&task.job).map_or(&[][..], Vec::as_slice);
        match own.partition_point(|it| it.0 <= time) {
            next if (1..own.len()).contains(&next) => {
                Some((own[next - 1].1 as f64 / 1e6, own[next].0))
            }
            _ => Some((self.of(task, time)?[0] as f64 / 1e3, (time / WINDOW_US + 1) * WINDOW_US)),
        }
    }

    /// Returns the number of tasks in the table.
    #[must_use]
    pub fn task_count(&self) -> usize {
        self.means.len()
    }

    /// Returns the mean milli-CPU and the peak bytes of a task's curve in a window that may begin at any time.
    #[must_use]
    pub fn in_window_from(&self, task: TaskKey, from_us: TimeUs) -> Option<[u64; 2]> {
        let window = summarize(self.curves.of(task), from_us, from_us.saturating_add(WINDOW_US))?;
        Some([window.milli_cpu, window.bytes])
    }

    /// Returns the milli-CPU and the bytes that a task used at a time. If it did not run then, these
    /// are its means; `None` if it has no rows.
    #[must_use]
    pub fn of(&self, task: TaskKey, time: TimeUs) -> Option<[u64; 2]> {
        if self.has_curves() {
            return self.in_window_from(task, time - time % WINDOW_US);
        }
        let now = self.windows.get(&(time / WINDOW_US)).and_then(|tasks| {
            let at = tasks.binary_search_by_key(&task, |(task, _)| *task).ok()?;
            Some(tasks[at].1)
        });
        let used = step(time, now.or_else(|| self.means.get(&task).copied())?);
        Some([used.milli_cpu, used.bytes])
    }
}

/// Converts CPU and memory in [`PARTS_OF_ONE`].
fn step(time_us: TimeUs, [cpu, memory]: [u32; 2]) -> UsageStep {
    let amount = |parts: u32, of_one: u64| {
        let amount = u128::from(parts) * u128::from(of_one) / u128::from(PARTS_OF_ONE);
        u64::try_from(amount).expect("at most the largest machine")
    };
    UsageStep {
        time_us,
        milli_cpu: amount(cpu, scale::CPU_OF_ONE),
        bytes: amount(memory, scale::BYTES_OF_ONE),
    }
}
