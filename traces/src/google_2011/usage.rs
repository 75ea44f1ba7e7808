//! The table `task_usage`: what each task used in each five minutes.
//!
//! In: the parts of the table. Out: a [`Usage`] that answers for a task and a time. Of its twenty
//! columns only the times, the task, the CPU rate and the canonical memory usage are read.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};

use super::event::{Event, Events, TaskKey, TimeUs};
use super::scale::{self, Amounts};
use super::tables::Part;
use crate::doctor::{Examiner, FindingKind};
use crate::error::TraceError;
use crate::input::{InputFile, InputHash, Place};
use crate::table::Row;
use crate::usage::curves::{Curves, TaskRange, UsageStep, summarize};

/// Duration of the windows in which the trace measures usage.
pub(crate) const WINDOW_US: TimeUs = 300_000_000;

/// Parts of the largest machine in which usage is kept. Readings have fewer digits.
const PARTS_OF_ONE: u64 = 1_000_000_000;

/// Describes rows that would be taken for no usage at all.
pub(crate) const INCOMPLETE: &str = "rows of usage without CPU or memory, left out";

const COLUMNS: &[&str] = &[
    "start_time",
    "end_time",
    "job_id",
    "task_index",
    "machine_id",
    "cpu_rate",
    "canonical_memory_usage",
    "assigned_memory_usage",
    "unmapped_page_cache",
    "total_page_cache",
    "maximum_memory_usage",
    "disk_io_time",
    "local_disk_space_usage",
    "maximum_cpu_rate",
    "maximum_disk_io_time",
    "cycles_per_instruction",
    "memory_accesses_per_instruction",
    "sample_portion",
    "aggregation_type",
    "sampled_cpu_usage",
];

/// Usage of tasks over time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// For each window the tasks in order, each with its CPU and memory in [`PARTS_OF_ONE`].
    windows: BTreeMap<u64, Vec<(TaskKey, [u32; 2])>>,
    /// The mean of each task over its windows.
    means: BTreeMap<TaskKey, [u32; 2]>,
    pub(crate) fragments: Fragments,
    /// The usage of a workload that has curves instead of windows.
    #[serde(default)]
    pub(crate) curves: Curves,
    /// The windows as curves, once a replay has asked for them.
    #[serde(skip)]
    curves_of_windows: OnceLock<Curves>,
}

/// Readings that are finer than windows, which a power that is not linear needs: for each job, the times from which it uses so
/// many micro-cores, and then its end.
pub(crate) type Fragments = BTreeMap<u64, Vec<(u64, u64)>>;

/// A row of the table.
struct Measured {
    window: u64,
    task: TaskKey,
    /// `None` if CPU or memory is missing.
    used: Option<[u32; 2]>,
    line: u64,
}

impl Event for Measured {
    fn read(row: &Row<'_>) -> Result<Self, TraceError> {
        let start: TimeUs = row.integer(0)?;
        let parts = |share: u64| {
            let parts = share / (scale::SHARES_OF_ONE / PARTS_OF_ONE);
            u32::try_from(parts).expect("a share is at most 1")
        };
        let amounts = Amounts::read(row, 5, 6, None)?;
        Ok(Self {
            line: row.place().line,
            window: start / WINDOW_US,
            task: TaskKey { job: row.integer(2)?, index: row.integer(3)? },
            used: amounts.cpu.and(amounts.ram).map(|_| amounts.shares.map(parts)),
        })
    }
}

impl Usage {
    /// Reads the table up to a time.
    pub(super) fn read(
        parts: &[Part],
        until: TimeUs,
        examiner: &mut Examiner,
        hash: &mut InputHash,
    ) -> Result<Self, TraceError> {
        let mut all = Vec::new();
        for part in parts {
            let mut has_late = false;
            let file = part.read(hash)?;
            examiner.open(&file.label);
            let mut rows = measured(&file)?;
            for row in &mut rows {
                let Some(Measured { window, task, used, line }) = examiner.admit(row)? else {
                    continue;
                };
                has_late = window * WINDOW_US > until;
                let Some(used) = used else {
                    let place = Place { file: file.label.clone(), line };
                    examiner.remark(FindingKind::MissingValue, INCOMPLETE, &place, || {
                        format!("task {}/{}", task.job, task.index)
                    });
                    continue;
                };
                all.extend((window * WINDOW_US <= until).then_some((window, task, used)));
            }
            rows.report(examiner);
            // The parts are in the order of time, and this one ends too late.
            if has_late {
                break;
            }
        }
        Ok(Self::of_parts(all.into_iter()))
    }

    /// Takes the milli-CPU and bytes that tasks used, by the numbers of the windows.
    pub(crate) fn of_windows(rows: impl Iterator<Item = (u64, TaskKey, [u64; 2])>) -> Self {
        let parts = |amount: u64, of_one: u64| {
            let parts = (u128::from(amount) * u128::from(PARTS_OF_ONE)).div_ceil(of_one.into());
            u32::try_from(parts).unwrap_or(u32::MAX)
        };
        Self::of_parts(rows.map(|(window, task, [cpu, ram])| {
            (window, task, [parts(cpu, scale::CPU_OF_ONE), parts(ram, scale::BYTES_OF_ONE)])
        }))
    }

    /// Returns what [`Usage::of_parts`] takes.
    pub(crate) fn parts(&self) -> impl Iterator<Item = (u64, TaskKey, [u32; 2])> {
        self.windows
            .iter()
            .flat_map(|(&window, tasks)| tasks.iter().map(move |it| (window, it.0, it.1)))
    }

    pub(crate) fn of_parts(rows: impl Iterator<Item = (u64, TaskKey, [u32; 2])>) -> Self {
        let mut usage = Self::default();
        rows.for_each(|(window, task, used)| {
            usage.windows.entry(window).or_default().push((task, used))
        });
        let mut sums: BTreeMap<TaskKey, (u64, [u64; 2])> = BTreeMap::new();
        for tasks in usage.windows.values_mut() {
            // A task that began again has several rows. Its reservation has to cover the largest.
            tasks.sort_unstable();
            tasks.dedup_by(|next, kept| {
                let is_same = next.0 == kept.0;
                if is_same {
                    kept.1 = [0, 1].map(|resource| kept.1[resource].max(next.1[resource]));
                }
                is_same
            });
            for (task, used) in tasks {
                let (count, sum) = sums.entry(*task).or_default();
                *count += 1;
                *sum = [0, 1].map(|resource| sum[resource] + u64::from(used[resource]));
            }
        }
        let mean = |(task, (count, sum)): (TaskKey, (u64, [u64; 2]))| {
            let mean = sum.map(|sum| u32::try_from(sum / count).expect("a mean of such numbers"));
            (task, mean)
        };
        usage.means = sums.into_iter().map(mean).collect();
        usage
    }

    pub(crate) fn with_fragments(self, fragments: Fragments) -> Self {
        Self { fragments, ..self }
    }

    pub(crate) fn of_curves(curves: Curves) -> Self {
        Self { curves: curves.sorted(), ..Self::default() }
    }

    /// Whether the usage was given as curves, and not as a trace's own table of windows. This is unstable.
    #[doc(hidden)]
    #[must_use]
    pub fn has_curves(&self) -> bool {
        !self.curves.is_empty()
    }

    /// Returns the usage of a task by ascending time, which is empty if the task has no rows. This is unstable.
    #[doc(hidden)]
    #[must_use]
    pub fn curve(&self, task: TaskKey) -> &[UsageStep] {
        if self.has_curves() {
            return self.curves.of(task);
        }
        self.curves_of_windows.get_or_init(|| self.windows_as_curves()).of(task)
    }

    /// Returns the time of the first measurement in a curve. A curve of windows begins earlier, with the task's mean.
    /// This is unstable.
    #[doc(hidden)]
    #[must_use]
    pub fn measured_from_us(&self, task: TaskKey) -> TimeUs {
        let is_in_first_window = self
            .windows
            .get(&0)
            .is_some_and(|tasks| tasks.binary_search_by_key(&task, |(task, _)| *task).is_ok());
        let first = usize::from(!self.has_curves() && !is_in_first_window);
        self.curve(task).get(first).map_or(u64::MAX, |step| step.time_us)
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
        let mut by_task: BTreeMap<TaskKey, Vec<UsageStep>> = BTreeMap::new();
        for (window, task, used) in self.parts() {
            let steps = by_task.entry(task).or_insert_with(|| vec![step(0, self.means[&task])]);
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
            let curve = self.curves.of(task);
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

    /// Returns the milli-CPU and the bytes that a task used at a time. If it did not run then, these
    /// are its means; `None` if it has no rows.
    #[must_use]
    pub fn of(&self, task: TaskKey, time: TimeUs) -> Option<[u64; 2]> {
        if self.has_curves() {
            let from_us = time - time % WINDOW_US;
            let window =
                summarize(self.curves.of(task), from_us, from_us.saturating_add(WINDOW_US))?;
            return Some([window.milli_cpu, window.bytes]);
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

fn measured(file: &InputFile) -> Result<Events<'_, Measured>, TraceError> {
    // The trace's first version lacks the last column.
    Events::open_with(file, COLUMNS, COLUMNS.len() - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_reading_is_no_usage() {
        let rest = ",0".repeat(12);
        let text = format!("1,2,3,0,5,0.5,0.25{rest}\n1,2,3,1,5,,0.25{rest}\n");
        let file = InputFile::of("part-0.csv", text.as_bytes());
        let used: Vec<_> = measured(&file).unwrap().map(|it| it.unwrap().used).collect();
        assert_eq!(used, [Some([500_000_000, 250_000_000]), None]);
    }
}
