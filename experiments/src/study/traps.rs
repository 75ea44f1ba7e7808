//! Warnings without which a study's results would mislead. They appear next to the results, also on the terminal.

use std::collections::BTreeMap;

use fauxmaster::internal::{METERED, is_about_custom_policy, readable, unequal_times};

use super::plan::{Plan, Planned};
use super::results::Records;
use crate::number::counted;

/// A warning that several runs gave, in the words of the first.
struct Repeated {
    text: String,
    first_run: String,
    run_count: usize,
}

pub(super) fn warnings(plan: &Plan, records: &Records) -> Vec<String> {
    let mut warnings = about_custom_policies(plan, records);
    let metered =
        plan.studies.iter().filter(|study| plan.benchmark.is_none() && reports_metered(study));
    warnings.extend(unequal_times(metered.flat_map(|study| paired_lengths(study, records))));
    warnings
}

fn about_custom_policies(plan: &Plan, records: &Records) -> Vec<String> {
    let mut by_subject: BTreeMap<String, Repeated> = BTreeMap::new();
    for unit in plan.units() {
        let warnings =
            records.get(&unit.id).into_iter().flat_map(|record| record.header().warnings);
        for warning in warnings.filter(|warning| is_about_custom_policy(warning)) {
            // Counts and examples follow a colon, and differ from run to run.
            let subject = warning.split(": ").next().unwrap_or_default().to_owned();
            let first =
                || Repeated { text: readable(&warning), first_run: unit.name(), run_count: 0 };
            by_subject.entry(subject).or_insert_with(first).run_count += 1;
        }
    }

    let line = |Repeated { text, first_run, run_count }| match run_count - 1 {
        0 => format!("{text} (in the run {first_run})"),
        others => format!(
            "{text} (in the run {first_run}, and similarly in {})",
            counted(others, "other run")
        ),
    };
    by_subject.into_values().map(line).collect()
}

/// Whether a study may report cost, energy or carbon. A metric function can compute anything.
fn reports_metered(study: &Planned) -> bool {
    let shown = serde_json::json!([study.study.metrics, study.study.figures, study.study.tables])
        .to_string();
    study.study.metrics.is_empty()
        || !study.metric_functions.is_empty()
        || METERED.iter().any(|name| shown.contains(&format!("\"{name}\"")))
}

/// Returns the length of each run together with the length of its baseline.
fn paired_lengths(study: &Planned, records: &Records) -> Vec<[f64; 2]> {
    let length_s = |configuration: usize, seed: u64| {
        records.get(&study.requests[configuration].id(seed))?.header().metered_s
    };
    let mut pairs = Vec::new();
    for configuration in 0..study.requests.len() {
        let Some(baseline) = study.design.baseline(configuration) else { continue };
        let pair = |&seed: &u64| Some([length_s(baseline, seed)?, length_s(configuration, seed)?]);
        pairs.extend(study.design.seeds.iter().filter_map(pair));
    }
    pairs
}
