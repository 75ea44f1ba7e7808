//! The past week of each service, and what each machine would have carried in that week with the tasks that it has now.
//! Under `least-loss`, the [five-minute windows](super::windows) of two days take the place of the week's hours.
//!
//! All of this is a cache of the owner's [`UsageHistory`]. It follows from the time and the placements alone, so a pause
//! changes no decision, and anything may be dropped.

use std::collections::BTreeMap;
use std::sync::Arc;

use cell::TaskId;

use super::windows::Windows;
use crate::score::shape_fit::safety::{Load, NO_PAST_DOUBT, OTHER_HOUR_DOUBT, UNUSED_LIMIT_DOUBT};
use crate::state::services::{HISTORY_HOURS, HISTORY_WINDOWS, HOUR_S, UsageHistory, Used};
use crate::state::snapshot::Snapshot;

const DAY_HOURS: usize = 24;

/// The maximum number of series in the cache, each of 2 kB, or 6 kB with five-minute windows: so many, plus so many per machine.
const SERIES_MAX: usize = 16_384;
const SERIES_PER_MACHINE_MAX: usize = 16;

/// Marks an hour in which nothing was measured.
const UNKNOWN: f32 = -1.0;

/// The hourly peaks of one series. Position `n` is the hour `n` hours ago.
#[derive(Debug)]
struct Hours {
    /// The hour at position 0, which is not complete.
    hour: u64,
    milli_cpu: [f32; HISTORY_HOURS],
    bytes: [f32; HISTORY_HOURS],
}

#[derive(Debug)]
enum Measured {
    Hours(Box<Hours>),
    Windows(Box<Windows>),
}

/// One series, and the load that follows from it.
#[derive(Debug)]
struct Series {
    measured: Measured,
    /// The usage with the unknown times filled in; `None` if all are unknown.
    load: Option<Load>,
    peak_milli_cpu: f32,
    expires_s: u64,
    revision: u64,
}

impl Series {
    fn new(has_windows: bool) -> Self {
        let unknown = [UNKNOWN; HISTORY_HOURS];
        let measured = if has_windows {
            Measured::Windows(Box::new(Windows::NEW))
        } else {
            Measured::Hours(Box::new(Hours { hour: 0, milli_cpu: unknown, bytes: unknown }))
        };
        Self { measured, load: None, peak_milli_cpu: 0.0, expires_s: 0, revision: 0 }
    }

    fn refresh(&mut self, history: &dyn UsageHistory, number: usize, now_s: u64) {
        match &mut self.measured {
            Measured::Hours(hours) => {
                let has_whole_day = hours.refresh(history, number, now_s);
                self.expires_s = if has_whole_day { (hours.hour + 1) * HOUR_S } else { now_s + 1 };
                self.load = hours.filled(if has_whole_day { DAY_HOURS } else { HISTORY_HOURS });
                self.peak_milli_cpu = self.load.as_ref().map_or(0.0, Load::peak_milli_cpu);
                for hour in self.load.iter_mut().flat_map(|load| &mut load.milli_cpu) {
                    *hour += OTHER_HOUR_DOUBT * (self.peak_milli_cpu - *hour);
                }
            }
            Measured::Windows(windows) => {
                self.expires_s = windows.refresh(history, number, now_s);
                self.load = windows.load();
                self.peak_milli_cpu = windows.peak_of_week().milli_cpu;
                if let Some(load) = &mut self.load {
                    load.add_doubt_to_windows(self.peak_milli_cpu);
                }
            }
        }
    }
}

impl Hours {
    /// Reads the hours since the last call, and returns whether the whole past day is known.
    fn refresh(&mut self, history: &dyn UsageHistory, number: usize, now_s: u64) -> bool {
        let hour = now_s / HOUR_S;
        let shift = usize::try_from(hour - self.hour).unwrap_or(usize::MAX).min(HISTORY_HOURS - 1);
        self.hour = hour;
        self.milli_cpu.copy_within(..HISTORY_HOURS - shift, shift);
        self.bytes.copy_within(..HISTORY_HOURS - shift, shift);
        for age in 1..=shift {
            self.set(age, history.peak(number, hour - age as u64));
        }

        // The present hour adds little to a whole day. To leave it out saves eleven of twelve refreshes in a replay.
        let has_whole_day = !self.milli_cpu[1..=DAY_HOURS].contains(&UNKNOWN);
        if has_whole_day {
            self.set(0, Some(Used { milli_cpu: self.milli_cpu[1], bytes: self.bytes[1] }));
        } else {
            self.set(0, history.peak(number, hour));
        }
        has_whole_day
    }

    fn set(&mut self, age: usize, peak: Option<Used>) {
        self.milli_cpu[age] = peak.map_or(UNKNOWN, |peak| peak.milli_cpu);
        self.bytes[age] = peak.map_or(UNKNOWN, |peak| peak.bytes);
    }

    /// Gives each unknown hour the peak of the same time on another day, or else the mean of the known peaks. The memory is the
    /// maximum of so many hours.
    fn filled(&self, memory_hours: usize) -> Option<Load> {
        let bytes =
            self.bytes[..memory_hours].iter().fold(UNKNOWN, |a, &b| if b > a { b } else { a });
        if bytes == UNKNOWN {
            return None;
        }

        let mut milli_cpu = self.milli_cpu;
        if milli_cpu[..DAY_HOURS].contains(&UNKNOWN) {
            let known = || self.milli_cpu.iter().filter(|&&peak| peak != UNKNOWN);
            let mean = known().sum::<f32>() / known().count() as f32;
            for (age, peak) in milli_cpu[..DAY_HOURS].iter_mut().enumerate() {
                let mut same_time = self.milli_cpu[age..].iter().step_by(DAY_HOURS);
                *peak = same_time.find(|&&peak| peak != UNKNOWN).copied().unwrap_or(mean);
            }
        }
        for age in DAY_HOURS..HISTORY_HOURS {
            let next_day = milli_cpu[age - DAY_HOURS];
            milli_cpu[age] = if milli_cpu[age] == UNKNOWN { next_day } else { milli_cpu[age] };
        }
        Some(Load { milli_cpu: milli_cpu.to_vec(), bytes })
    }
}

/// The load of some tasks together.
#[derive(Clone, Debug)]
pub(super) struct Sum {
    pub load: Load,
    /// The maximum of the hourly CPU.
    pub peak_milli_cpu: f32,
    expires_s: u64,
    revision: u64,
}

/// The load of the task that is being placed.
#[derive(Clone, Debug)]
pub(super) struct TaskLoad {
    pub load: Load,
    pub peak_milli_cpu: f32,
    /// The sum of its CPU over all periods.
    pub volume: f32,
}

#[derive(Debug)]
pub(super) struct Peaks {
    history: Arc<dyn UsageHistory>,
    has_windows: bool,
    now_s: u64,
    revision: u64,
    series: BTreeMap<usize, Series>,
    /// By row, for the machines that have been candidates.
    machines: Vec<Option<Box<Sum>>>,
}

impl Peaks {
    pub(super) fn new(snapshot: &Snapshot<'_>, has_windows: bool) -> Option<Self> {
        Some(Self {
            has_windows,
            history: Arc::clone(snapshot.usage_history()?),
            now_s: 0,
            revision: 0,
            series: BTreeMap::new(),
            machines: vec![None; snapshot.machine_count()],
        })
    }

    pub(super) fn changed(&mut self, machine_row: usize) {
        if let Some(sum) = &mut self.machines[machine_row] {
            sum.expires_s = 0;
        }
    }

    /// Begins a decision, and returns the load of its task.
    pub(super) fn begin(&mut self, snapshot: &Snapshot<'_>, task: TaskId) -> TaskLoad {
        self.now_s = self.history.measured_until_s();
        self.revision = self.history.revision();
        let Sum { load, peak_milli_cpu, .. } = self.sum(snapshot, &[task]);
        TaskLoad { volume: load.cpu_volume(), load, peak_milli_cpu }
    }

    #[inline]
    pub(super) fn of_machine(&mut self, snapshot: &Snapshot<'_>, row: usize) -> &Sum {
        let is_outdated = |sum: &Sum| sum.expires_s <= self.now_s || sum.revision != self.revision;
        if self.machines[row].as_deref().is_none_or(is_outdated) {
            self.machines[row] = Some(Box::new(self.sum(snapshot, snapshot.tasks_on(row))));
        }
        self.machines[row].as_ref().expect("the sum was just made")
    }

    fn sum(&mut self, snapshot: &Snapshot<'_>, tasks: &[TaskId]) -> Sum {
        let mut load = Load::none(if self.has_windows { HISTORY_WINDOWS } else { HISTORY_HOURS });
        let has_windows = self.has_windows;
        let mut expires_s = u64::MAX;
        let mut constant_milli_cpu = 0.0;
        for &task in tasks {
            let series =
                self.history.series_of(snapshot.cell, task).map(|number| self.series(number));
            expires_s = expires_s.min(series.map_or(u64::MAX, |series| series.expires_s));
            if let Some(Series { load: Some(own), peak_milli_cpu, .. }) = series {
                let limit_milli_cpu = snapshot.cell.task(task).limit.cpu.0 as f32;
                let doubt = UNUSED_LIMIT_DOUBT * (limit_milli_cpu - peak_milli_cpu).max(0.0);
                constant_milli_cpu += doubt;
                if has_windows {
                    load.add_up_to(own, peak_milli_cpu.max(limit_milli_cpu - doubt));
                } else {
                    load.add(own);
                }
            } else {
                let [milli_cpu, bytes, ..] = snapshot.charged(task);
                let limit = snapshot.cell.task(task).limit;
                let guess = |charge: f32, limit: f32| charge + NO_PAST_DOUBT * (limit - charge);
                constant_milli_cpu += guess(milli_cpu as f32, limit.cpu.0 as f32);
                load.bytes += guess(bytes as f32, limit.ram.0 as f32);
            }
        }

        for sum in &mut load.milli_cpu {
            *sum += constant_milli_cpu;
        }
        Sum { peak_milli_cpu: load.peak_milli_cpu(), load, expires_s, revision: self.revision }
    }

    fn series(&mut self, number: usize) -> &Series {
        if self.series.len() >= SERIES_MAX + SERIES_PER_MACHINE_MAX * self.machines.len()
            && !self.series.contains_key(&number)
        {
            self.series.pop_first();
        }
        let series = self.series.entry(number).or_insert_with(|| Series::new(self.has_windows));
        let revision = self.history.revision_of(number);
        if series.revision != revision {
            *series = Series { revision, ..Series::new(self.has_windows) };
        }
        if series.expires_s <= self.now_s {
            series.refresh(&*self.history, number, self.now_s);
        }
        series
    }
}

#[cfg(test)]
mod tests {
    use cell::Cell;

    use super::*;

    /// Every series was measured in the hours from 200 to 229, and used as many milli-cores as the hour's number.
    #[derive(Debug)]
    struct ThirtyHours;

    impl UsageHistory for ThirtyHours {
        fn measured_until_s(&self) -> u64 {
            0
        }

        fn series_of(&self, _: &Cell, task: TaskId) -> Option<usize> {
            Some(task.job.index())
        }

        fn peak(&self, _: usize, hour: u64) -> Option<Used> {
            (200..230).contains(&hour).then_some(Used { milli_cpu: hour as f32, bytes: 1.0 })
        }

        fn milli_cpu_in_window(&self, series: usize, window: u64) -> Option<f32> {
            Some(self.peak(series, window / 12)?.milli_cpu - (window % 12) as f32)
        }

        fn latest(&self, _: usize) -> Option<Used> {
            None
        }
    }

    #[test]
    fn a_series_that_was_kept_equals_a_new_one_and_ends_with_its_history() {
        let check = |has_windows: bool, known_hours: std::ops::Range<u64>| {
            let mut kept = Series::new(has_windows);
            for hour in [3, 200, 201, 210, 226, 227, 230, 231, 277, 278, 300, 396, 397, 900] {
                let mut new = Series::new(has_windows);
                new.refresh(&ThirtyHours, 0, hour * HOUR_S);
                kept.refresh(&ThirtyHours, 0, hour * HOUR_S);
                assert_eq!(new.load.is_some(), known_hours.contains(&hour), "{hour}");
                assert_eq!(
                    kept.load.as_ref().map(|load| &load.milli_cpu),
                    new.load.as_ref().map(|load| &load.milli_cpu),
                    "{hour}"
                );
            }
        };
        check(false, 200..397);
        check(true, 201..278);
    }

    #[test]
    fn the_cache_is_bounded() {
        let mut peaks = Peaks {
            history: Arc::new(ThirtyHours),
            has_windows: true,
            now_s: 0,
            revision: 0,
            series: BTreeMap::new(),
            machines: Vec::new(),
        };
        for number in 0..SERIES_MAX + 100 {
            peaks.series(number);
        }
        assert_eq!(peaks.series.len(), SERIES_MAX);
    }
}
