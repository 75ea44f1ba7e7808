//! The runs of a benchmark's studies as one list.

use replay::internal::DECIDING_TASK;

use super::method::Part;
use super::scorecard::{Found, found};
use super::{Benchmark, Case, Entrant};
use crate::study::plan::Planned;
use crate::study::results::{Records, Results};
use crate::study::store::Record;

/// An entrant in one study.
pub(super) struct Outcome<'b> {
    pub case: &'b Case,
    pub part: Part<'b>,
    pub entrant: &'b Entrant,
    /// `None` if the run is missing.
    pub record: Option<&'b Record>,
    /// The result of the search for the fewest machines, if the run is one.
    pub found: Option<Found>,
    pub warnings: Vec<String>,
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
                let warnings = record.map(|record| record.header().warnings).unwrap_or_default();
                outcomes.push(Outcome {
                    case,
                    part,
                    entrant,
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
        let warning = warnings.iter().find(|warning| warning.starts_with(DECIDING_TASK))?;
        Some(format!(
            "For {} in sample {} of {} at a tolerance of {}, {warning}.",
            entrant.name, part.seed, case.name, part.tolerance
        ))
    };
    outcomes.iter().filter_map(sentence).collect()
}
