//! The question about priorities: who waits and who loses work in a full cell.
//!
//! Only the delay of all tasks together is ranked, because it counts both waiting and lost work. A policy that never preempts
//! would often have the lowest, so an entrant can win only if it protects the higher bands. The controls set the scale
//! for that. The other measures say who pays.
//!
//! - This file has the measures, the contests and their means over traces.
//! - `report`: tables, sentences, the figure and the CSV file.

pub(super) mod report;

use cell::Band;
use replay::metrics::Unit;

use super::answers::{Answers, Measure, contest_of};
use super::contest::{Contest, Field, Samples, Standing, Verdict};
use super::summary::field_of;
use crate::study::benchmark::entrants::{BORG_CONTROLS, NEVER_CONTROL, RANDOM_CONTROL};
use crate::study::benchmark::method::{Question, Recovery};
use crate::study::benchmark::runs::Outcome;
use crate::study::benchmark::{Benchmark, Entrant};

/// The delay of a higher band may exceed that under Borg's rule by this part of the effect that the rule has on the band,
/// compared with never preempting. Our choice.
const ALLOWANCE_SHARE: f64 = 0.25;

/// The smallest allowance, because machine failures alone cause such differences. Our choice.
const ALLOWANCE_MIN: f64 = 0.005;

/// Tasks that run from the start dilute the delay of those that arrive. Where they make most of the production band, a
/// scheduler could ignore every arrival within `ALLOWANCE_MIN`. So the band's waiting has a limit of its own.
const PRODUCTION_WAITING: [&str; 2] = ["cpu_waiting.production", "gpu_waiting.production"];

/// The smallest allowance for waiting. A failure discards work, but production then waits only for a moment. Our choice.
const WAITING_ALLOWANCE_MIN: f64 = 0.0005;

const fn unranked(key: &'static str, label: &'static str, unit: Unit) -> Measure {
    Measure { key, label, unit, is_harm: false }
}

pub(super) const DELAY: Measure =
    Measure { key: "delay_share", label: "delay", unit: Unit::Share, is_harm: true };

const PRODUCTION_DELAY: Measure =
    unranked("delay_share.production", "production delay", Unit::Share);

/// The highest band first. Monitoring is left out, because it is tiny where it occurs.
const DELAY_OF_BANDS: [Measure; 4] = [
    PRODUCTION_DELAY,
    unranked("delay_share.mid", "mid delay", Unit::Share),
    unranked("delay_share.batch", "batch delay", Unit::Share),
    unranked("delay_share.free", "free delay", Unit::Share),
];

const LOST_GPU_HOURS: Measure = unranked("lost_work_gpu_hours", "GPU-hours lost", Unit::Number);
const LOST_CORE_HOURS: Measure = unranked("lost_work_core_hours", "core-hours lost", Unit::Number);

const COUNTS: [Measure; 3] = [
    unranked("preemptions", "preemptions", Unit::Number),
    unranked("cascades", "cascades", Unit::Number),
    unranked("most_evictions", "most evictions of a task", Unit::Number),
];

/// The metrics that `priorities.csv` has for all tasks and for each band.
const METRICS: [&str; 10] = [
    DELAY.key,
    "delay_core_hours",
    "delay_gpu_hours",
    "cpu_waiting",
    "gpu_waiting",
    LOST_CORE_HOURS.key,
    LOST_GPU_HOURS.key,
    "preemptions",
    "cascades",
    "most_evictions",
];

/// Returns the names of the metrics that the study of a case keeps.
pub(in crate::study::benchmark) fn kept_metrics() -> Vec<String> {
    let of_bands = |key: &str| Band::ALL.map(|band| format!("{key}.{}", band.name()));
    let with_bands = |key: &str| [key.to_owned()].into_iter().chain(of_bands(key));
    METRICS.into_iter().flat_map(with_bands).chain(["migrations".to_owned()]).collect()
}

fn measures() -> impl Iterator<Item = &'static Measure> {
    [&DELAY]
        .into_iter()
        .chain(&DELAY_OF_BANDS)
        .chain([&LOST_GPU_HOURS, &LOST_CORE_HOURS])
        .chain(&COUNTS)
}

impl<'b> Answers<'b> {
    /// Adds the contests of one case under one kind of recovery.
    pub(super) fn add_priorities(&mut self, benchmark: &'b Benchmark, outcomes: &'b [Outcome<'b>]) {
        let first = self.contests.len();
        for measure in measures() {
            self.add(benchmark, measure.key, outcomes.iter().collect());
        }

        let contests = &mut self.contests[first..];
        if let Some(production) =
            contests.iter_mut().find(|contest| contest.measure == PRODUCTION_DELAY.key)
        {
            production.with_long_waits = PRODUCTION_WAITING
                .into_iter()
                .filter_map(|key| contest_of(benchmark, key, outcomes.iter().collect()))
                .flat_map(|waiting| above_allowance(&waiting.field, WAITING_ALLOWANCE_MIN))
                .collect();
        }

        let barred: Vec<String> =
            higher_bands(contests.iter()).into_iter().flat_map(neglecting).collect();
        for standing in contests.iter_mut().flat_map(|contest| &mut contest.field.standings) {
            standing.is_barred = barred.contains(&standing.entrant.name);
            standing.can_win = !standing.is_barred;
        }
    }

    /// Whether a contest is the one by which an entrant loses its case: the delay of a band that it does not protect, or
    /// else the delay of all tasks.
    pub(super) fn loses_priorities_by(
        &self,
        contest: &Contest<'_>,
        recovery: Recovery,
        standing: &Standing<'_>,
    ) -> bool {
        if !standing.is_barred {
            return contest.measure == DELAY.key
                && contest.field.verdict(standing.entrant) == Some(Verdict::Loss);
        }
        let of_case = self.contests.iter().filter(|other| {
            other.case.name == contest.case.name && other.recovery == Some(recovery)
        });
        higher_bands(of_case).iter().any(|band| band.measure == contest.measure)
            && neglecting(contest).contains(&standing.entrant.name)
    }

    /// Returns the contests of one kind of recovery, case by case.
    pub(super) fn of_priorities(&self, recovery: Recovery) -> Vec<Vec<&Contest<'b>>> {
        let all = self.select(Question::Priorities, |contest| contest.recovery == Some(recovery));
        all.chunk_by(|a, b| a.case.name == b.case.name).map(<[_]>::to_vec).collect()
    }
}

/// Returns the contests about the delay of each band, the highest first, among the contests of one case.
fn bands<'c, 'b>(contests: impl Iterator<Item = &'c Contest<'b>> + Clone) -> Vec<&'c Contest<'b>> {
    DELAY_OF_BANDS.iter().filter_map(|measure| find(contests.clone(), measure)).collect()
}

/// Does the same without the lowest band, for which nobody is preempted.
fn higher_bands<'c, 'b>(
    contests: impl Iterator<Item = &'c Contest<'b>> + Clone,
) -> Vec<&'c Contest<'b>> {
    let mut bands = bands(contests);
    bands.pop();
    bands
}

fn find<'c, 'b>(
    mut contests: impl Iterator<Item = &'c Contest<'b>>,
    measure: &Measure,
) -> Option<&'c Contest<'b>> {
    contests.find(|contest| contest.measure == measure.key)
}

/// Returns the contest about lost GPU-hours or, in a case without GPUs, about lost core-hours.
fn lost_work<'c, 'b>(contests: &[&'c Contest<'b>]) -> Option<&'c Contest<'b>> {
    [&LOST_GPU_HOURS, &LOST_CORE_HOURS]
        .iter()
        .find_map(|measure| find(contests.iter().copied(), measure))
}

fn borg_control<'f>(field: &'f Field<'_>) -> Option<&'f Standing<'f>> {
    BORG_CONTROLS.iter().find_map(|name| field.named(name))
}

/// Returns the entrants that do not protect the band of this contest.
fn neglecting(contest: &Contest<'_>) -> Vec<String> {
    [with_long_delay(contest), contest.with_long_waits.clone()].concat()
}

fn with_long_delay(contest: &Contest<'_>) -> Vec<String> {
    above_allowance(&contest.field, ALLOWANCE_MIN)
}

/// Returns the entrants that exceed the value of Borg's rule by more than the allowance. Up to twice the allowance, the
/// excess has to be significant, so that chance does not bar an entrant near the limit.
fn above_allowance(field: &Field<'_>, allowance_min: f64) -> Vec<String> {
    let (Some(borg), Some(never)) = (borg_control(field), field.named(NEVER_CONTROL)) else {
        return Vec::new();
    };
    let effect = (never.center.value - borg.center.value).abs();
    let allowance = (ALLOWANCE_SHARE * effect).max(allowance_min);
    let limits = Samples::exact(borg.samples.0.iter().map(|sample| sample.value + allowance));

    let neglects = |standing: &&Standing<'_>| {
        let excess = standing.center.value - borg.center.value;
        excess > 2.0 * allowance
            || excess > allowance && standing.samples.against(&limits) == Verdict::Loss
    };
    field.standings.iter().filter(neglects).map(|standing| standing.entrant.name.clone()).collect()
}

/// The cases of one kind of recovery, over all traces.
pub(super) struct Overview<'b> {
    pub recovery: Recovery,
    /// The logarithm of the delay over that of the random control, so that the summary is a geometric mean of ratios. In an
    /// arithmetic mean, the case with the largest delay or the largest ratio would decide.
    pub delay: Field<'b>,
    /// The lost work over that of the random control. It is often 0, so its mean is arithmetic.
    pub lost_work: Field<'b>,
    /// The mean delay of each case's highest band, as a share. A median would hide that production waits in a few samples.
    pub top_delay: Field<'b>,
}

pub(super) fn overviews<'b>(benchmark: &'b Benchmark, answers: &Answers<'_>) -> Vec<Overview<'b>> {
    let random = |contest: &Contest<'_>| {
        contest.field.named(RANDOM_CONTROL).map(|random| random.samples.clone())
    };
    // A ratio to a value below the metric's threshold would be noise, so such values count as that threshold.
    let over_random = |contests: &[&Contest<'_>], is_logarithm: bool| {
        let samples = |contest: &Contest<'_>, entrant: &Entrant| {
            let floor = contest.field.threshold?;
            let scaled = |own: f64, random: f64| {
                let floored = own.max(floor) / random.max(floor);
                if is_logarithm {
                    libm::log(floored)
                } else if random < floor {
                    floored
                } else {
                    own / random
                }
            };
            Some(contest.field.samples_of(entrant)?.paired_with(&random(contest)?, scaled))
        };
        let unit =
            |contest: &Contest<'_>| Some(random(contest)?.mean()?.max(contest.field.threshold?));
        field_of(benchmark, contests, samples, unit)
    };
    let overview = |recovery| {
        let cases = answers.of_priorities(recovery);
        let own_mean = |contest: &Contest<'_>, entrant: &Entrant| {
            Some(Samples::exact([contest.field.samples_of(entrant)?.mean()?].into_iter()))
        };
        let of_delay: Vec<_> =
            cases.iter().filter_map(|case| find(case.iter().copied(), &DELAY)).collect();
        let of_top: Vec<_> =
            cases.iter().filter_map(|case| bands(case.iter().copied()).first().copied()).collect();
        let of_lost_work: Vec<_> = cases.iter().filter_map(|case| lost_work(case)).collect();
        (!of_delay.is_empty()).then(|| Overview {
            recovery,
            delay: over_random(&of_delay, true),
            lost_work: over_random(&of_lost_work, false),
            top_delay: field_of(benchmark, &of_top, own_mean, |_| Some(1.0)),
        })
    };
    Recovery::ALL.into_iter().filter_map(overview).collect()
}
