//! Compares the entrants in one measure of one case. Their samples are paired: each seed gives all the same workload.
//!
//! A censored value is only a lower bound, so it is in no mean and no confidence interval.

use crate::study::benchmark::scorecard::mean;
use crate::study::benchmark::{Case, Entrant};
use crate::study::file::Error;
use crate::study::results::Sample;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Observation {
    pub value: f64,
    pub is_censored: bool,
}

/// The observations of an entrant, by seed.
#[derive(Clone, Debug, Default)]
pub(super) struct Samples(pub Vec<Observation>);

/// How one entrant compares with another. Lower values are better.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Win,
    /// The difference is not significant.
    Tie,
    Loss,
}

impl Verdict {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Win => "win",
            Self::Tie => "tie",
            Self::Loss => "loss",
        }
    }
}

/// A 95 % confidence interval.
#[derive(Clone, Copy, Debug)]
pub(super) struct Interval {
    pub low: f64,
    pub high: f64,
}

/// The fewest samples in which one entrant has to be behind another, if censoring leaves no interval.
const SIGN_SAMPLES_MIN: usize = 5;

impl Samples {
    pub(super) fn exact(values: impl Iterator<Item = f64>) -> Self {
        Self(values.map(|value| Observation { value, is_censored: false }).collect())
    }

    fn values(&self) -> impl Iterator<Item = f64> {
        self.0.iter().map(|observation| observation.value)
    }

    pub(super) fn censored_count(&self) -> usize {
        self.0.iter().filter(|observation| observation.is_censored).count()
    }

    /// Returns the mean, unless a value is censored.
    pub(super) fn mean(&self) -> Option<f64> {
        mean(self.values()).filter(|_| self.censored_count() == 0)
    }

    /// Returns the mean or, if a value is censored, the lower median. The median is exact if all censored values are above it.
    pub(super) fn center(&self) -> Observation {
        if let Some(value) = self.mean() {
            return Observation { value, is_censored: false };
        }
        let mut sorted = self.0.clone();
        sorted.sort_by(|a, b| a.value.total_cmp(&b.value).then(a.is_censored.cmp(&b.is_censored)));
        let middle = (sorted.len() - 1) / 2;
        Observation {
            value: sorted[middle].value,
            is_censored: sorted[..=middle].iter().any(|observation| observation.is_censored),
        }
    }

    /// Returns Student's interval of the mean, unless a value is censored or there is only one.
    pub(super) fn interval(&self) -> Option<Interval> {
        self.mean()?;
        let [low, high] =
            Sample { values: self.values().collect(), ..Sample::default() }.error(Error::Ci)?;
        Some(Interval { low, high })
    }

    /// Returns the differences from other samples, seed by seed, in multiples of `unit`.
    pub(super) fn minus(&self, other: &Self, unit: f64) -> Self {
        let difference = |(own, other): (&Observation, &Observation)| Observation {
            value: (own.value - other.value) / unit,
            is_censored: own.is_censored || other.is_censored,
        };
        Self(self.0.iter().zip(&other.0).map(difference).collect())
    }

    /// Whether the interval of the differences is above 0. With censored values the sign test decides instead: the value has
    /// to be certainly higher in each of at least five samples, which has a chance of at most 1 in 32.
    fn is_behind(&self, other: &Self) -> bool {
        let is_always_higher = || {
            self.0
                .iter()
                .zip(&other.0)
                .all(|(own, other)| own.value > other.value && !other.is_censored)
        };
        match self.minus(other, 1.0).interval() {
            Some(interval) => interval.low > 0.0,
            None => self.0.len() >= SIGN_SAMPLES_MIN && is_always_higher(),
        }
    }

    pub(super) fn against(&self, other: &Self) -> Verdict {
        if self.is_behind(other) {
            Verdict::Loss
        } else if other.is_behind(self) {
            Verdict::Win
        } else {
            Verdict::Tie
        }
    }
}

pub(super) struct Standing<'b> {
    pub entrant: &'b Entrant,
    pub samples: Samples,
}

/// All entrants in one measure.
pub(super) struct Field<'b>(pub Vec<Standing<'b>>);

impl Field<'_> {
    pub(super) fn samples_of(&self, entrant: &Entrant) -> Option<&Samples> {
        self.0
            .iter()
            .find(|standing| standing.entrant.name == entrant.name)
            .map(|standing| &standing.samples)
    }

    fn scores_except(&self, policy: Option<&str>) -> impl Iterator<Item = &Standing<'_>> {
        self.0.iter().filter(move |standing| {
            standing.entrant.is_score && Some(&*standing.entrant.policy) != policy
        })
    }

    /// Returns the score with the lowest mean, apart from that of a policy.
    pub(super) fn best_except(&self, policy: Option<&str>) -> Option<&Standing<'_>> {
        let uncensored =
            self.scores_except(policy).filter(|standing| standing.samples.mean().is_some());
        uncensored.min_by(|a, b| a.samples.center().value.total_cmp(&b.samples.center().value))
    }

    pub(super) fn best(&self) -> Option<&Samples> {
        self.best_except(None).map(|standing| &standing.samples)
    }

    pub(super) fn has_censored_values(&self) -> bool {
        self.0.iter().any(|standing| standing.samples.censored_count() > 0)
    }

    /// An entrant loses if it is behind the best score, and wins if it is ahead of all other scores.
    pub(super) fn verdict(&self, entrant: &Entrant) -> Option<Verdict> {
        let own = self.samples_of(entrant)?;
        let mut rivals = self.scores_except(Some(&entrant.policy)).peekable();
        Some(if self.best().is_some_and(|best| own.is_behind(best)) {
            Verdict::Loss
        } else if rivals.peek().is_some() && rivals.all(|rival| rival.samples.is_behind(own)) {
            Verdict::Win
        } else {
            Verdict::Tie
        })
    }
}

/// One measure of one case.
pub(super) struct Contest<'b> {
    pub case: &'b Case,
    /// The key of the metric.
    pub measure: &'static str,
    /// The tolerance of a search; empty for a measure of safety.
    pub tolerance: &'b str,
    /// The mean lower bound in a case about capacity.
    pub bound: Option<f64>,
    pub field: Field<'b>,
    /// Whether means over cases leave this one out, because it has a censored value at some tolerance.
    pub is_left_out: bool,
}

impl Contest<'_> {
    /// Returns the share by which an entrant needs more machines than the best score, seed by seed.
    pub(super) fn distances(&self, entrant: &Entrant) -> Option<Samples> {
        let best = self.field.best()?;
        Some(self.field.samples_of(entrant)?.minus(best, best.mean()?))
    }
}

/// Averages the samples of several contests, seed by seed. Each trace has the same weight, however many cases it has, and
/// all synthetic cases together have the weight of one trace.
pub(super) fn over_traces(
    contests: &[&Contest<'_>],
    samples_of: impl Fn(&Contest<'_>) -> Option<Samples>,
) -> Option<Samples> {
    let mut by_source = std::collections::BTreeMap::<_, Vec<Samples>>::new();
    for contest in contests.iter().filter(|contest| !contest.is_left_out) {
        by_source.entry(&contest.case.role.source).or_default().extend(samples_of(contest));
    }
    let average = |all: &Vec<Samples>| {
        let seeds = 0..all.first()?.0.len();
        Some(Samples::exact(seeds.filter_map(|seed| {
            mean(all.iter().filter_map(|samples| Some(samples.0.get(seed)?.value)))
        })))
    };
    average(&by_source.values().filter_map(average).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Negative numbers stand for censored values.
    fn samples(values: &[i32]) -> Samples {
        Samples(
            values
                .iter()
                .map(|&value| Observation { value: value.abs().into(), is_censored: value < 0 })
                .collect(),
        )
    }

    #[test]
    fn a_small_steady_difference_is_a_loss_and_a_large_erratic_one_is_not() {
        let best = samples(&[100, 200, 300, 400, 500]);
        assert_eq!(samples(&[101, 202, 301, 401, 502]).against(&best), Verdict::Loss);
        assert_eq!(best.against(&samples(&[101, 202, 301, 401, 502])), Verdict::Win);
        assert_eq!(samples(&[100, 199, 300, 400, 900]).against(&best), Verdict::Tie);
        assert_eq!(samples(&[9]).against(&samples(&[1])), Verdict::Tie);
    }

    #[test]
    fn censored_values_give_a_median_and_no_mean() {
        let once = samples(&[670, 682, -2128, 660, 690]);
        assert!(once.mean().is_none() && once.interval().is_none());
        assert_eq!(once.center(), Observation { value: 682.0, is_censored: false });
        assert_eq!(
            samples(&[-900, 682, -950]).center(),
            Observation { value: 900.0, is_censored: true }
        );
        assert_eq!(once.against(&samples(&[600; 5])), Verdict::Loss);
        assert_eq!(once.against(&samples(&[665; 5])), Verdict::Tie);
        assert_eq!(once.against(&samples(&[3000; 5])), Verdict::Tie);
    }
}
