//! The runs of a benchmark's studies as one list.

use warnings::Warning;

use super::method::Part;
use super::search::{Found, found};
use super::{Benchmark, Case, Entrant};
use crate::study::plan::Planned;
use crate::study::results::{Records, Results};
use crate::study::store::Record;
use crate::study::why::{Contender, Sample};

/// An entrant in one study.
pub(super) struct Outcome<'b> {
    pub case: &'b Case,
    pub part: Part<'b>,
    pub entrant: &'b Entrant,
    pub study: &'b Planned,
    pub configuration: usize,
    /// `None` if the run is missing.
    pub record: Option<&'b Record>,
    /// The result of the search for the fewest machines, if the run is one.
    pub found: Option<Found>,
    pub warnings: Vec<Warning>,
}

/// Returns all runs, by case, part and entrant.
pub(super) fn all<'b>(
    benchmark: &'b Benchmark,
    studies: &'b [Planned],
    records: &'b Records,
) -> Vec<Outcome<'b>> {
    let mut outcomes = Vec::new();
    let mut studies = studies.iter();
    for case in &benchmark.cases {
        for (part, study) in benchmark.parts(case).into_iter().zip(&mut studies) {
            let results = Results::new(study, records);
            let entrants = benchmark.entrants.iter().filter(|entrant| entrant.takes_part(case));
            for (configuration, entrant) in entrants.enumerate() {
                let record = study
                    .requests
                    .get(configuration)
                    .and_then(|_| results.records(configuration).next());
                let warnings = record.map(|record| record.header().warnings()).unwrap_or_default();
                outcomes.push(Outcome {
                    case,
                    part,
                    entrant,
                    study,
                    configuration,
                    record,
                    found: found(&results, configuration),
                    warnings,
                });
            }
        }
    }
    outcomes
}

/// Returns a sentence for each run whose result one task decides.
pub(super) fn deciding_tasks(outcomes: &[Outcome<'_>]) -> Vec<String> {
    let sentence = |Outcome { case, part, entrant, warnings, .. }: &Outcome<'_>| {
        let warning =
            warnings.iter().find(|warning| matches!(warning, Warning::DecidingTask { .. }))?;
        Some(format!(
            "For {} in sample {} of {} at a tolerance of {}, {warning}.",
            entrant.name, part.seed, case.name, part.tolerance
        ))
    };
    outcomes.iter().filter_map(sentence).collect()
}

/// Returns an entrant with its runs among some outcomes.
pub(super) fn contender<'b>(
    entrant: &Entrant,
    outcomes: &[&Outcome<'b>],
    value: f64,
    has_lost: bool,
) -> Contender<'b> {
    let sample = |outcome: &&Outcome<'b>| {
        Some(Sample {
            request: outcome.study.requests.get(outcome.configuration)?,
            seed: outcome.part.seed.into(),
            record: outcome.record?,
        })
    };
    Contender {
        name: entrant.name.clone(),
        value,
        can_win: entrant.is_score,
        has_lost,
        is_variant: !entrant.options.is_empty() || !entrant.questions.is_empty(),
        samples: outcomes
            .iter()
            .filter(|outcome| outcome.entrant.name == entrant.name)
            .filter_map(sample)
            .collect(),
    }
}
