//! Warnings about a study's own code and costs. Unlike its [cautions](super::cautions), they also apply to a benchmark.

use std::collections::{BTreeMap, BTreeSet};

use fauxmaster::metered::{Coverage, METERED};
use warnings::Warning;

use super::code::parameter_name;
use super::plan::{Plan, Planned};
use super::results::Records;
use crate::number::counted;

/// Runs that differ in these options are meant to cover different times or different work.
const WORKLOAD_OPTIONS: [&str; 6] =
    ["--trace=", "--from=", "--for=", "--until=", "--drain", "--load="];

/// A warning that several runs gave, in the words of the first.
struct Repeated {
    text: String,
    first_run: String,
    run_count: usize,
}

pub(super) fn warnings(plan: &Plan, records: &Records) -> Vec<String> {
    let mut warnings = about_custom_policies(plan, records);
    for study in plan.studies.iter().filter(|_| plan.benchmark.is_none()) {
        warnings.extend(parameters_without_effect(plan, study, records));
        warnings.extend(study.metrics_without_values(records));
        if reports_metered(plan, study) {
            warnings.extend(Coverage::warning(&compared_pairs(study, records)));
        }
    }
    warnings
}

fn about_custom_policies(plan: &Plan, records: &Records) -> Vec<String> {
    let mut by_subject: BTreeMap<String, Repeated> = BTreeMap::new();
    for unit in plan.units() {
        let warnings =
            records.get(&unit.id).into_iter().flat_map(|record| record.header().warnings());
        for warning in warnings.filter(Warning::is_about_custom_policy) {
            let first =
                || Repeated { text: warning.to_string(), first_run: unit.name(), run_count: 0 };
            by_subject.entry(warning.subject()).or_insert_with(first).run_count += 1;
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

/// Warns of each custom policy whose results are the same at all levels of a parameter.
fn parameters_without_effect(plan: &Plan, study: &Planned, records: &Records) -> Vec<String> {
    let factors = study.design.factors.iter().enumerate();
    let mut warnings = Vec::new();
    for (position, factor) in factors.filter(|(_, factor)| parameter_name(&factor.name).is_some()) {
        for policy in plan.code.iter().flat_map(|code| code.parameters.keys()) {
            // The results of the runs that differ only in this factor, by the other levels and the seed.
            let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
            let option = format!("--policy={policy}");
            let configurations = study.design.configurations.iter().enumerate();
            for (configuration, levels) in
                configurations.filter(|(own, _)| study.requests[*own].arguments.contains(&option))
            {
                for &seed in &study.design.seeds {
                    let others = (&levels[..position], &levels[position + 1..], seed);
                    groups.entry(others).or_default().extend(
                        records.get(&study.id(configuration, seed)).map(|record| record.line(2)),
                    );
                }
            }

            groups.retain(|_, results| results.len() > 1);
            if !groups.is_empty()
                && groups.values().all(|results| BTreeSet::from_iter(results).len() == 1)
            {
                warnings.push(format!(
                    "{policy} has the same results at all levels of `{}`; if that is unexpected, check that the policy has \
                     this parameter, and uses no value that was derived from the parameter's default",
                    factor.name
                ));
            }
        }
    }
    warnings
}

/// Whether a study reports cost, energy or carbon, by default, by name, or through a metric function.
fn reports_metered(plan: &Plan, study: &Planned) -> bool {
    let shown = serde_json::json!([study.study.metrics, study.study.figures, study.study.tables])
        .to_string();
    let code = plan
        .code
        .iter()
        .filter(|code| !code.metrics.is_empty())
        .flat_map(|code| code.files.values());
    study.study.metrics.is_empty()
        || code
            .chain([&shown])
            .flat_map(|text| text.split(['"', '\'']))
            .any(|quoted| METERED.contains(&quoted))
}

/// Pairs each run with the first run of the same seed and the same workload, since figures compare along any factor.
fn compared_pairs(study: &Planned, records: &Records) -> Vec<[Coverage; 2]> {
    let mut first_runs = BTreeMap::new();
    let mut pairs = Vec::new();
    for (configuration, request) in study.requests.iter().enumerate() {
        let sets_workload =
            |argument: &&String| WORKLOAD_OPTIONS.iter().any(|option| argument.starts_with(option));
        let workload: Vec<&String> = request.arguments.iter().filter(sets_workload).collect();
        for &seed in &study.design.seeds {
            if let Some(own) = records
                .get(&study.id(configuration, seed))
                .and_then(|record| record.header().coverage)
            {
                pairs.push([*first_runs.entry((workload.clone(), seed)).or_insert(own), own]);
            }
        }
    }
    pairs
}
