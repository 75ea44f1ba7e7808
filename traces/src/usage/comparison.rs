//! Compares usage with the jobs, because a wrong unit or a wrong clock shows in nothing else.

use std::ops::{Range, RangeInclusive};

use traces_model::history::{Arrival, History};
use traces_model::usage::curves::UsageStep;
use warnings::Note;

use super::assignment::Size;
use super::samples::{Resource, Sample, are_changes, covered_periods};
use super::subjects::{Subject, Tasks};
use crate::series::clock::shown;

/// The mean usage that is plausible, as a share of the requests. Our choice: a mistaken unit is wrong by a factor of
/// a hundred or more.
const PLAUSIBLE_SHARES: RangeInclusive<f64> = 0.005..=4.0;

/// The smallest plausible share of the running time that samples cover. Our choice.
const COVERED_SHARE_MIN: f64 = 0.5;

/// Integrals of one resource over the running time that its samples cover.
#[derive(Clone, Copy, Default)]
struct Integrals {
    covered_us: f64,
    used: f64,
    requested: f64,
}

/// The tasks that were compared last. The next ones are often their replicas.
struct Previous {
    subjects: Vec<Subject>,
    periods: Vec<Range<i64>>,
    has_changes: bool,
    running_us: Range<i64>,
    size: Size,
    of_one_task: Integrals,
}

/// What is known of one resource.
struct OfResource {
    resource: Resource,
    sums: Integrals,
    previous: Option<Previous>,
    /// From the first to the last sample.
    period: Option<Range<i64>>,
    peak: u64,
    subject_of_peak: String,
}

pub(super) struct Comparison<'a> {
    history: &'a History,
    running_us: f64,
    /// From the first start to the last end of a task.
    job_period: Option<Range<i64>>,
    cpu: OfResource,
    memory: OfResource,
}

fn widen(period: &mut Option<Range<i64>>, by: Range<i64>) {
    let old = period.take().unwrap_or_else(|| by.clone());
    *period = Some(old.start.min(by.start)..old.end.max(by.end));
}

/// Rounds away the last digits, which depend on the order in which tasks are added.
fn rounded_share(share: f64) -> f64 {
    (share * 1e6).round() / 1e6
}

impl Integrals {
    /// Adds a period that the samples cover. A task that requests nothing has no share, and adds only its time.
    fn add_period(
        &mut self,
        samples: &[Sample],
        period: Range<i64>,
        resource: Resource,
        size: Size,
    ) {
        let duration_us = (period.end - period.start) as f64;
        self.covered_us += duration_us;
        if size.request(resource) == 0 {
            return;
        }
        self.requested += size.request(resource) as f64 * duration_us;

        let has_resource = |sample: &&Sample| !sample.amount(resource).is_missing();
        let before_end = &samples[..samples.partition_point(|sample| sample.time_us < period.end)];
        let mut until_us = period.end;
        for sample in before_end.iter().rev().filter(has_resource) {
            let from_us = sample.time_us.max(period.start);
            self.used += size.used(resource, sample.amount(resource)) * (until_us - from_us) as f64;
            until_us = from_us;
            if until_us == period.start {
                break;
            }
        }
    }

    fn share(self) -> Option<f64> {
        (self.requested > 0.0).then(|| rounded_share(self.used / self.requested))
    }
}

impl OfResource {
    fn new(resource: Resource) -> Self {
        Self {
            resource,
            sums: Integrals::default(),
            previous: None,
            period: None,
            peak: 0,
            subject_of_peak: String::new(),
        }
    }

    fn add(
        &mut self,
        subjects: &[Subject],
        samples: &[Sample],
        running_us: &Range<i64>,
        size: Size,
        count: f64,
    ) {
        let (periods, has_changes, known) = match self
            .previous
            .take()
            .filter(|previous| previous.subjects == subjects)
        {
            Some(previous) => {
                let is_same = previous.running_us == *running_us && previous.size == size;
                (previous.periods, previous.has_changes, is_same.then_some(previous.of_one_task))
            }
            None => (self.note_periods(samples), are_changes(samples, self.resource), None),
        };
        let of_one_task = known.unwrap_or_else(|| {
            let mut integrals = Integrals::default();
            let first = periods.partition_point(|period| period.end <= running_us.start);
            for period in periods[first..].iter().take_while(|period| period.start < running_us.end)
            {
                // The last change holds to the end of the run. Changes that all lie before the run are on another clock.
                let end_us =
                    if has_changes { running_us.end } else { period.end.min(running_us.end) };
                let overlap = period.start.max(running_us.start)..end_us;
                integrals.add_period(samples, overlap, self.resource, size);
            }
            integrals
        });

        self.sums.covered_us += of_one_task.covered_us * count;
        self.sums.used += of_one_task.used * count;
        self.sums.requested += of_one_task.requested * count;
        let (subjects, running_us) = (subjects.to_vec(), running_us.clone());
        self.previous =
            Some(Previous { subjects, periods, has_changes, running_us, size, of_one_task });
    }

    /// Widens the period of all samples, and returns the periods that these samples cover.
    fn note_periods(&mut self, samples: &[Sample]) -> Vec<Range<i64>> {
        let resource = self.resource;
        let mut own = samples.iter().filter(|sample| !sample.amount(resource).is_missing());
        if let Some(first) = own.next() {
            widen(&mut self.period, first.time_us..own.next_back().unwrap_or(first).time_us);
        }
        covered_periods(samples, resource)
    }

    fn raise_peak(&mut self, subject: &str, amounts: impl Iterator<Item = u64>) {
        if let Some(peak) = amounts.max().filter(|&peak| peak > self.peak) {
            self.peak = peak;
            subject.clone_into(&mut self.subject_of_peak);
        }
    }

    /// Returns a note if the mean or else the peak is implausible. `largest` is the size of the largest machine.
    fn doubt(&self, largest: Option<u64>) -> Option<Note> {
        let resource = self.resource.name().to_owned();
        // No mistaken unit turns an amount into 0.
        if let Some(share) = self
            .sums
            .share()
            .filter(|share| self.sums.used > 0.0 && !PLAUSIBLE_SHARES.contains(share))
        {
            return Some(Note::ImplausibleUsage { resource, share });
        }
        let largest = largest
            .filter(|&largest| self.period.is_some() && (1..self.peak).contains(&largest))?;
        let factor = self.peak as f64 / largest as f64;
        Some(Note::UsageAboveMachines { subject: self.subject_of_peak.clone(), resource, factor })
    }
}

impl<'a> Comparison<'a> {
    pub(super) fn new(history: &'a History) -> Self {
        let (cpu, memory) = (OfResource::new(Resource::Cpu), OfResource::new(Resource::Memory));
        Self { history, running_us: 0.0, job_period: None, cpu, memory }
    }

    /// Adds tasks that would run for `unhindered_us` if they did not wait, with their subjects and samples if they have any.
    pub(super) fn add(
        &mut self,
        tasks: &Tasks<'_>,
        unhindered_us: Range<u64>,
        size: Size,
        measured: Option<(&[Subject], &[Sample])>,
    ) {
        let Some(running_us) = self.recorded_run(tasks, unhindered_us) else { return };
        let count = f64::from(tasks.range.count);
        self.running_us += (running_us.end - running_us.start) as f64 * count;
        widen(&mut self.job_period, running_us.clone());
        if let Some((subjects, samples)) = measured {
            self.cpu.add(subjects, samples, &running_us, size, count);
            self.memory.add(subjects, samples, &running_us, size, count);
        }
    }

    /// Returns when tasks ran according to the trace; `None` if they did not, or are later versions of other tasks.
    fn recorded_run(&self, tasks: &Tasks<'_>, unhindered_us: Range<u64>) -> Option<Range<i64>> {
        let Range { start: arrival_us, end: end_us } = unhindered_us;
        let start_us = tasks.recorded_start_us(&self.history.log, arrival_us);
        let duration_us = end_us.min(self.history.end_us).saturating_sub(arrival_us);
        let end_us = start_us.saturating_add(duration_us);
        let counts =
            tasks.life.has_run && tasks.life.arrival != Arrival::ByUpdate && start_us < end_us;
        counts.then_some(i64::try_from(start_us).ok()?..i64::try_from(end_us).ok()?)
    }

    pub(super) fn add_peaks(&mut self, subject: &str, steps: &[UsageStep]) {
        self.cpu.raise_peak(subject, steps.iter().map(|step| step.milli_cpu));
        self.memory.raise_peak(subject, steps.iter().map(|step| step.bytes));
    }

    /// Returns the summary, and a note for each thing that is implausible.
    pub(super) fn notes(&self) -> Vec<Note> {
        // Each resource may come from a file of its own, and a good file must not hide a bad one.
        let measured = [&self.cpu, &self.memory].into_iter().filter(|of| of.period.is_some());
        let least_covered = measured.min_by(|a, b| a.sums.covered_us.total_cmp(&b.sums.covered_us));
        let covered_us = least_covered.map_or(0.0, |of| of.sums.covered_us);
        let covered_share = rounded_share(covered_us / self.running_us.max(1.0));
        let (cpu_share, memory_share) = (self.cpu.sums.share(), self.memory.sums.share());
        let mut notes = vec![Note::UsageTotals { cpu_share, memory_share, covered_share }];

        if let Some(OfResource { resource, period: Some(usage), .. }) = least_covered
            && let Some(jobs) = &self.job_period
            && covered_share < COVERED_SHARE_MIN
        {
            notes.push(Note::UsageMissesJobs {
                resource: resource.name().to_owned(),
                covered_share,
                usage_period: self.shown(usage),
                job_period: self.shown(jobs),
            });
        }
        let capacities = || self.history.cell.machines.iter().map(|machine| &machine.capacity);
        notes.extend(self.cpu.doubt(capacities().map(|capacity| capacity.cpu.0).max()));
        notes.extend(self.memory.doubt(capacities().map(|capacity| capacity.ram.0).max()));
        notes
    }

    fn shown(&self, period: &Range<i64>) -> String {
        let time = |time_us: i64| shown(self.history.log.origin_us.saturating_add_signed(time_us));
        format!("{} to {}", time(period.start), time(period.end))
    }
}
