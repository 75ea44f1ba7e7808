//! Compares the entrants in one measure of one case. Their samples are paired: each seed gives all the same workload.
//!
//! A censored value is only a lower bound, so it is in no mean and no confidence interval.

use std::collections::BTreeMap;

use crate::study::benchmark::method::Recovery;
use crate::study::benchmark::{Case, Entrant};
use crate::study::file::Error;
use crate::study::results::Sample;
use crate::study::why::is_negligible;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Observation {
    pub value: f64,
    pub is_censored: bool,
}

impl Observation {
    pub(super) fn exact(self) -> Option<f64> {
        (!self.is_censored).then_some(self.value)
    }
}

/// The observations of an entrant, by seed.
#[derive(Clone, Debug, Default)]
pub(super) struct Samples(pub Vec<Observation>);

/// How one entrant compares with another. Lower values are better.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Win,
    /// The difference is below the metric's threshold.
    Tie,
    /// The difference is above the threshold, but not significant.
    Undecided,
    Loss,
}

impl Verdict {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Win => "win",
            Self::Tie => "tie",
            Self::Undecided => "undecided",
            Self::Loss => "loss",
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Interval {
    pub low: f64,
    pub high: f64,
}

/// The fewest samples in which one entrant can be behind another by the sign test.
const SIGN_SAMPLES_MIN: usize = 5;

fn mean(values: impl Iterator<Item = f64>) -> Option<f64> {
    let (sum, count) = values.fold((0.0, 0.0), |(sum, count), value| (sum + value, count + 1.0));
    (count > 0.0).then(|| sum / count)
}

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

    /// Returns the mean or, if a value is censored, the median.
    pub(super) fn center(&self) -> Observation {
        self.mean().map_or_else(|| self.median(), |value| Observation { value, is_censored: false })
    }

    pub(super) fn median(&self) -> Observation {
        self.quartile(2)
    }

    /// Returns the first, second or third quartile, interpolated linearly. It is exact if all censored values are above it.
    pub(super) fn quartile(&self, number: usize) -> Observation {
        let mut sorted = self.0.clone();
        sorted.sort_by(|a, b| a.value.total_cmp(&b.value).then(a.is_censored.cmp(&b.is_censored)));
        let quarters = (sorted.len() - 1) * number;
        let below = sorted[quarters / 4].value;
        let above = sorted[quarters.div_ceil(4)].value;
        Observation {
            value: below + (above - below) * (quarters % 4) as f64 / 4.0,
            is_censored: sorted[..=quarters.div_ceil(4)]
                .iter()
                .any(|observation| observation.is_censored),
        }
    }

    /// Returns the 95 % interval of the mean as a study has it, unless a value is censored or there is only one.
    pub(super) fn interval(&self) -> Option<Interval> {
        self.mean()?;
        let [low, high] =
            Sample { values: self.values().collect(), ..Sample::default() }.error(Error::Ci)?;
        Some(Interval { low, high })
    }

    /// Returns the differences from other samples, seed by seed, in multiples of `unit`.
    pub(super) fn minus(&self, other: &Self, unit: f64) -> Self {
        self.paired_with(other, |own, other| (own - other) / unit)
    }

    /// Combines each value with that of other samples for the same seed.
    pub(super) fn paired_with(&self, other: &Self, combine: impl Fn(f64, f64) -> f64) -> Self {
        let combined = |(own, other): (&Observation, &Observation)| Observation {
            value: combine(own.value, other.value),
            is_censored: own.is_censored || other.is_censored,
        };
        Self(self.0.iter().zip(&other.0).map(combined).collect())
    }

    /// Counts the samples in which the value is certainly higher than the other one.
    pub(super) fn higher_count(&self, other: &Self) -> usize {
        let pairs = self.0.iter().zip(&other.0);
        pairs.filter(|(own, other)| own.value > other.value && !other.is_censored).count()
    }

    /// Whether the interval of the differences is above 0.
    ///
    /// A censored value removes that interval. So an entrant is also behind if it is higher in each of at least five samples,
    /// which has a chance of at most 1 in 32, or if it alone is censored in every sample.
    fn is_behind(&self, other: &Self) -> bool {
        let count = self.0.len();
        let has_enough_signs =
            count >= SIGN_SAMPLES_MIN || count > 1 && self.censored_count() == count;
        self.minus(other, 1.0).interval().is_some_and(|interval| interval.low > 0.0)
            || has_enough_signs && self.higher_count(other) == count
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
    /// The value that tables show, and that ranks the entrants.
    pub center: Observation,
    pub is_summary: bool,
    /// In a summary of several cases, the means of their first and third quartiles, unless one is censored.
    pub quartiles: Option<Interval>,
    /// In a summary, the values of which `center` is the mean.
    pub terms: Vec<Term>,
    /// Whether the others are compared with this entrant if it is the best.
    pub can_win: bool,
    /// Whether the entrant loses whatever its value, because it does not honour priorities.
    pub is_barred: bool,
}

/// The value of one trace in a summary or, if the summary has only one trace, that of one case.
pub(super) struct Term {
    pub name: String,
    pub value: Observation,
}

impl<'b> Standing<'b> {
    pub(super) fn in_case(entrant: &'b Entrant, samples: Samples) -> Self {
        Self {
            entrant,
            center: samples.center(),
            samples,
            is_summary: false,
            quartiles: None,
            terms: Vec::new(),
            can_win: entrant.is_score,
            is_barred: false,
        }
    }

    /// Summarizes several contests by the mean of their medians, so that no single sample decides the summary.
    pub(super) fn over_traces(
        entrant: &'b Entrant,
        contests: &[&Contest<'_>],
        samples_of: impl Fn(&Contest<'_>) -> Option<Samples>,
    ) -> Option<Self> {
        let quartile = |number| {
            mean_over_traces(contests, |contest| Some(samples_of(contest)?.quartile(number)))
        };
        let of_seed = |seed: usize| {
            mean_over_traces(contests, |contest| samples_of(contest)?.0.get(seed).copied())
        };
        let low = quartile(1)?.value;
        let counted = contests.iter().filter(|contest| !contest.is_left_out);
        let in_cases = || counted.clone().filter_map(|contest| contest.field.standing_of(entrant));
        Some(Self {
            entrant,
            samples: Samples((0..).map_while(of_seed).collect()),
            center: quartile(2)?,
            is_summary: true,
            quartiles: quartile(3)?.exact().map(|high| Interval { low, high }),
            terms: terms(contests, |contest| Some(samples_of(contest)?.median())),
            can_win: in_cases().all(|standing| standing.can_win),
            is_barred: in_cases().any(|standing| standing.is_barred),
        })
    }
}

/// All entrants in one measure.
pub(super) struct Field<'b> {
    pub standings: Vec<Standing<'b>>,
    /// The smallest difference that counts; `None` in a summary of no case.
    pub threshold: Option<f64>,
}

impl Field<'_> {
    pub(super) fn named(&self, name: &str) -> Option<&Standing<'_>> {
        self.standings.iter().find(|standing| standing.entrant.name == name)
    }

    pub(super) fn standing_of(&self, entrant: &Entrant) -> Option<&Standing<'_>> {
        self.named(&entrant.name)
    }

    pub(super) fn samples_of(&self, entrant: &Entrant) -> Option<&Samples> {
        self.standing_of(entrant).map(|standing| &standing.samples)
    }

    /// Iterates over the entrants that can win, apart from one. A variant that cannot win is no rival of its own policy.
    fn rivals_of(&self, own: Option<&Entrant>) -> impl Iterator<Item = &Standing<'_>> {
        let own = own.and_then(|entrant| self.standing_of(entrant));
        let is_rival = move |other: &Entrant| {
            own.is_none_or(|own| {
                other.name != own.entrant.name
                    && (own.can_win || own.is_barred || other.policy != own.entrant.policy)
            })
        };
        self.standings.iter().filter(move |other| other.can_win && is_rival(other.entrant))
    }

    /// Returns the rival with the lowest center. An entrant with a censored sample is never the best.
    pub(super) fn best_except(&self, own: Option<&Entrant>) -> Option<&Standing<'_>> {
        let uncensored =
            self.rivals_of(own).filter(|standing| standing.samples.censored_count() == 0);
        uncensored.min_by(|a, b| a.center.value.total_cmp(&b.center.value))
    }

    pub(super) fn best(&self) -> Option<&Samples> {
        self.best_except(None).map(|standing| &standing.samples)
    }

    pub(super) fn compare(&self, own: &Standing<'_>, other: &Standing<'_>) -> Verdict {
        let verdict = own.samples.against(&other.samples);
        let Some(threshold) = self.threshold else { return verdict };
        let difference =
            own.center.exact().zip(other.center.exact()).map(|(own, other)| own - other);
        if difference.is_some_and(|difference| is_negligible(difference.abs(), threshold)) {
            Verdict::Tie
        } else if verdict == Verdict::Tie {
            Verdict::Undecided
        } else {
            verdict
        }
    }

    /// An entrant loses if it is behind the best, and wins if it is ahead of all its rivals.
    pub(super) fn verdict(&self, entrant: &Entrant) -> Option<Verdict> {
        let own = self.standing_of(entrant)?;
        let against_best = self.best_except(None).map(|best| self.compare(own, best));
        let against_rivals: Vec<Verdict> =
            self.rivals_of(Some(entrant)).map(|rival| self.compare(own, rival)).collect();
        Some(if own.is_barred || against_best == Some(Verdict::Loss) {
            Verdict::Loss
        } else if !against_rivals.is_empty()
            && against_rivals.iter().all(|&verdict| verdict == Verdict::Win)
        {
            Verdict::Win
        } else {
            let best_rival = self.best_except(Some(entrant));
            let is_open =
                best_rival.is_some_and(|rival| self.compare(own, rival) == Verdict::Undecided);
            if is_open { Verdict::Undecided } else { Verdict::Tie }
        })
    }

    /// Returns the term that makes most of a mean: more than half, or of two terms more than three quarters. Terms count by
    /// their size, because with opposite signs any of them could exceed the mean.
    pub(super) fn dominant_term<'s>(&self, standing: &'s Standing<'_>) -> Option<&'s Term> {
        let threshold = self.threshold?;
        standing.center.exact().filter(|&mean| !is_negligible(mean.abs(), threshold))?;
        let total: f64 = standing.terms.iter().map(|term| term.value.value.abs()).sum();
        let share_min = (1.5 / standing.terms.len() as f64).max(0.5);
        standing.terms.iter().find(|term| term.value.value.abs() > share_min * total)
    }
}

/// One measure of one case.
pub(super) struct Contest<'b> {
    pub case: &'b Case,
    /// The key of the metric.
    pub measure: &'static str,
    /// The tolerance of a search; empty for a measure of safety.
    pub tolerance: &'b str,
    /// `None` unless the case is about priorities.
    pub recovery: Option<Recovery>,
    /// The lower bounds in a case about capacity; empty in other cases.
    pub bounds: Samples,
    pub field: Field<'b>,
    /// Whether means over cases leave this one out, because of censored results.
    pub is_left_out: bool,
    /// In the contest about production's delay, the entrants under which production waits too long; empty in other contests.
    pub with_long_waits: Vec<String>,
}

impl Contest<'_> {
    /// Returns the share by which an entrant needs more machines than the best score, seed by seed.
    pub(super) fn distances(&self, entrant: &Entrant) -> Option<Samples> {
        let best = self.field.best()?;
        Some(self.field.samples_of(entrant)?.minus(best, best.mean()?))
    }
}

/// Groups a value of some contests by a name.
fn grouped<'c, Name: Ord>(
    contests: &[&'c Contest<'c>],
    name_of: impl Fn(&'c Case) -> Name,
    value_of: impl Fn(&Contest<'_>) -> Option<Observation>,
) -> BTreeMap<Name, Observation> {
    let mut groups = BTreeMap::<Name, Samples>::new();
    for contest in contests.iter().filter(|contest| !contest.is_left_out) {
        groups.entry(name_of(contest.case)).or_default().0.extend(value_of(contest));
    }
    let with_mean = |(name, cases): (Name, Samples)| {
        Some((
            name,
            Observation { value: mean(cases.values())?, is_censored: cases.censored_count() > 0 },
        ))
    };
    groups.into_iter().filter_map(with_mean).collect()
}

/// Averages a value over contests. Each trace has the same weight, however many cases it has, and all synthetic cases
/// together have the weight of one trace. A censored result serves only the sign test, and is never shown.
pub(super) fn mean_over_traces(
    contests: &[&Contest<'_>],
    value_of: impl Fn(&Contest<'_>) -> Option<Observation>,
) -> Option<Observation> {
    let by_source = grouped(contests, |case| &case.role.source, value_of);
    Some(Observation {
        value: mean(by_source.values().map(|source| source.value))?,
        is_censored: by_source.values().any(|source| source.is_censored),
    })
}

/// Returns the terms of that mean.
fn terms(
    contests: &[&Contest<'_>],
    value_of: impl Fn(&Contest<'_>) -> Option<Observation>,
) -> Vec<Term> {
    let mut terms =
        grouped(contests, |case| case.role.source.as_deref().unwrap_or("synthetic"), &value_of);
    if terms.len() == 1 {
        terms = grouped(contests, |case| &*case.name, &value_of);
    }
    terms.into_iter().map(|(name, value)| Term { name: name.to_owned(), value }).collect()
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
        assert_eq!(samples(&[120, 230, 330, 440, 2000]).against(&best), Verdict::Loss);
        assert_eq!(samples(&[9]).against(&samples(&[1])), Verdict::Tie);
    }

    #[test]
    fn four_losses_and_a_tie_are_not_significant() {
        let (own, best) = (samples(&[11, 11, 11, 11, 10]), samples(&[10; 5]));
        assert_eq!(own.against(&best), Verdict::Tie);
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
        assert_eq!([1, 3].map(|number| once.quartile(number).exact()), [Some(670.0), Some(690.0)]);
        assert_eq!(samples(&[10, 20]).median().exact(), Some(15.0));
        assert_eq!(samples(&[-60; 3]).against(&samples(&[15; 3])), Verdict::Loss);
        assert_eq!(once.against(&samples(&[600; 5])), Verdict::Loss);
        assert_eq!(once.against(&samples(&[665; 5])), Verdict::Tie);
        assert_eq!(once.against(&samples(&[3000; 5])), Verdict::Tie);
    }
}
