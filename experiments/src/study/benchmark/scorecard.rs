//! The runs of a benchmark as distances from the best.

use super::runs::{Outcome, contender};
use super::{Benchmark, Case, Entrant};
use crate::study::file::{Error, Run};
use crate::study::plan::Planned;
use crate::study::results::{Records, Results, Sample};
use crate::study::why::Ranking;

/// What is kept of a run. A packing has the first three.
pub(super) const METRICS: [&str; 7] = [
    "machines",
    "lower_bound",
    "spread",
    "demand_waiting",
    "preemptions",
    "migrations",
    "large_task_wait_s",
];

pub(super) const HARM_METRICS: [&str; 2] = ["cpu_unserved", "memory_shortage_share"];

/// A policy ties with another if it needs at most this share more machines, or one more.
const TIE: f64 = 0.01;

/// One search for the fewest machines.
#[derive(Clone, Copy, Debug)]
pub(super) struct Found {
    pub machines: f64,
    /// Whether the search ended without enough machines.
    pub is_censored: bool,
    pub bound: f64,
    pub spread: Option<f64>,
    pub waiting: Option<f64>,
    /// With whether the task still waits at the end.
    pub large_wait_s: Option<(f64, bool)>,
    pub preemptions: Option<f64>,
    pub moves: Option<f64>,
    pub decision_s: Option<f64>,
    pub cpu_unserved: Option<f64>,
    pub memory_shortage_share: Option<f64>,
}

/// An entrant in a case.
#[derive(Clone, Debug)]
pub(super) struct Entry<'a> {
    pub entrant: &'a Entrant,
    /// By seed; `None` for a run that is missing.
    pub runs: Vec<Option<Found>>,
}

/// A case with all who take part.
#[derive(Clone, Debug)]
pub(super) struct Row<'a> {
    pub case: &'a Case,
    pub entries: Vec<Entry<'a>>,
}

pub(super) fn mean(values: impl IntoIterator<Item = f64>) -> Option<f64> {
    let (sum, count) =
        values.into_iter().fold((0.0, 0.0), |(sum, count), it| (sum + it, count + 1.0));
    (count > 0.0).then(|| sum / count)
}

impl Entry<'_> {
    pub(super) fn mean(&self, of: impl Fn(&Found) -> Option<f64>) -> Option<f64> {
        mean(self.runs.iter().flatten().filter_map(of))
    }

    pub(super) fn machines(&self) -> f64 {
        self.mean(|it| Some(it.machines)).unwrap_or(f64::NAN)
    }

    pub(super) fn bound(&self) -> f64 {
        self.mean(|it| Some(it.bound)).unwrap_or(f64::NAN)
    }

    pub(super) fn is_censored(&self) -> bool {
        self.runs.iter().flatten().any(|it| it.is_censored)
    }

    /// Returns the share by which it needs more machines than another.
    pub(super) fn over(&self, other: &Self) -> f64 {
        self.machines() / other.machines() - 1.0
    }

    /// Returns the 95 % confidence interval of that, from the differences seed by seed.
    pub(super) fn interval(&self, other: &Self) -> Option<[f64; 2]> {
        let pairs = self.runs.iter().flatten().zip(other.runs.iter().flatten());
        let values =
            pairs.map(|(own, its)| (own.machines - its.machines) / other.machines()).collect();
        Sample { values, ..Sample::default() }.error(Error::Ci)
    }

    pub(super) fn is_behind(&self, other: &Self) -> bool {
        exceeds_tie(self.machines(), other.machines())
    }

    /// Whether only the allowance of one machine keeps this entry from being behind another.
    pub(super) fn ties_by_one_machine(&self, other: &Self) -> bool {
        self.over(other) > TIE && !self.is_behind(other)
    }
}

/// Whether a mean number of machines is too far above the best one for a tie.
pub(super) fn exceeds_tie(machines: f64, best: f64) -> bool {
    // Means of whole numbers have rounding errors.
    machines - best > (TIE * best).max(1.0) + 1e-9
}

impl<'a> Row<'a> {
    /// Says why the case has no distances.
    pub(super) fn flaw(&self) -> Option<&'static str> {
        match self.entries.iter().flat_map(|it| &it.runs).all(Option::is_some) {
            true => self
                .best_except(None)?
                .is_censored()
                .then_some("the search gave up even for the best policy"),
            false => Some("runs are missing"),
        }
    }

    pub(super) fn entry(&self, entrant: &Entrant) -> Option<&Entry<'a>> {
        self.entries.iter().find(|it| it.entrant.name == entrant.name)
    }

    /// Returns the score that needs the fewest machines, apart from that of a policy.
    pub(super) fn best_except(&self, policy: Option<&str>) -> Option<&Entry<'a>> {
        let scores = self
            .entries
            .iter()
            .filter(|it| it.entrant.is_score && Some(&*it.entrant.policy) != policy);
        scores.min_by(|a, b| a.machines().total_cmp(&b.machines()))
    }
}

/// Returns a ranking for each case without a flaw.
pub(super) fn rankings<'b>(rows: &[Row<'_>], outcomes: &[Outcome<'b>]) -> Vec<Ranking<'b>> {
    let ranking = |row: &Row<'_>| {
        let best = row.best_except(None).filter(|_| row.flaw().is_none())?;
        let of_case: Vec<_> =
            outcomes.iter().filter(|outcome| outcome.case.name == row.case.name).collect();
        let contender = |entry: &Entry<'_>| {
            contender(entry.entrant, &of_case, entry.machines(), entry.is_behind(best))
        };
        Some(Ranking {
            case: vec![row.case.name.clone()],
            metric: METRICS[0].to_owned(),
            higher_is_better: false,
            unexplained: None,
            contenders: row.entries.iter().map(contender).collect(),
        })
    };
    rows.iter().filter_map(ranking).collect()
}

/// Returns a row for each case.
pub(super) fn rows<'a>(
    benchmark: &'a Benchmark,
    studies: &[Planned],
    records: &Records,
) -> Vec<Row<'a>> {
    let row = |(case, studies): (&'a Case, &[Planned])| {
        let results: Vec<Results<'_>> =
            studies.iter().map(|it| Results::new(it, records)).collect();
        let entrants = benchmark.entrants.iter().filter(|it| it.takes_part(case)).enumerate();
        let entry = |(at, entrant)| Entry {
            entrant,
            runs: results.iter().map(|it| found(it, at)).collect(),
        };
        Row { case, entries: entrants.map(entry).collect() }
    };
    benchmark.cases.iter().zip(studies.chunks(benchmark.seed_count.into())).map(row).collect()
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a number of machines")]
pub(super) fn found(results: &Results<'_>, configuration: usize) -> Option<Found> {
    results.study.requests.get(configuration)?;
    let [machines, rest @ .., large_wait_s] =
        METRICS.map(|it| results.values(configuration, it, None)[0]);
    let [bound, spread, waiting, preemptions, moves] = rest.map(|it| Some(it?.0));
    let ((machines, is_censored), decision_s) =
        (machines?, results.records(configuration).next()?.header().decision_s);
    let [cpu_unserved, memory_shortage_share] =
        HARM_METRICS.map(|key| Some(results.values(configuration, key, None)[0]?.0));
    // A compaction goes on where the search of a replay ends.
    let is_replay = results.study.study.run == Run::Replay;
    let most = if is_replay { machines } else { replay::fewest::most_for(bound? as usize) as f64 };
    let (machines, is_censored) = (machines.min(most), is_censored || machines > most);
    Some(Found {
        machines,
        is_censored,
        bound: bound?,
        spread,
        waiting,
        large_wait_s,
        preemptions,
        moves,
        decision_s,
        cpu_unserved,
        memory_shortage_share,
    })
}
