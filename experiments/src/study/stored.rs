//! What release 0.6 and earlier have stored: plans, study files and suite files. No other module knows their versions.
//!
//! Those releases had studies of the versions 1 and 2, and three methods of benchmarks. The method `paired-v3` is
//! today's. A stored run keeps its options and its values, and all that is derived from it is made anew.

use std::path::Path;

use anyhow::bail;
use fauxmaster::run::Edition;
use serde_json::{Value, json};
use warnings::problem;

use super::benchmark::source_of;
use super::design::setting_name;
use super::file::{Map, Mistake, Run, Source, mistake};
use super::lab::{Kind, Lab, PER_PROCESSOR, Request, option_of};
use super::options::{Known, written};
use super::plan::{Plan, Planned};
use super::variables;
use crate::output::RESULTS_CSV;

/// The schema version of their plans.
pub(super) const PLAN_VERSION: u32 = 1;

/// The options that took a job log off its pool even at their defaults, unless a request has `pools_by_value`.
const OF_PROCESSORS: [&str; 4] = ["policy", "accounting", "decision-time", "cells"];

/// Gives the arguments of a configuration the meaning that they had in release 0.6. A study of version 2 had further defaults.
pub(super) fn complete_arguments(
    kind: Kind,
    is_of_version_2: bool,
    arguments: &mut Vec<String>,
    lab: &Lab<'_>,
) {
    // `false` left an option out.
    arguments.retain(|argument| argument != "--drain=false");
    // What is wrong with a configuration is told when it is requested.
    let Some(setup) = lab.setup(kind, arguments).ok().filter(|_| is_of_version_2) else { return };
    let run = setup.replay();
    // Under the master's rules, all built-in policies had one order already. An export brings the order of its replay.
    let has_order = fauxmaster::kube::real::is_named(setup.policy())
        || kind.run == Run::Inflate
        || run
            .is_some_and(|run| run.is_recorded() || run.rules.is_some() || run.queue() != "policy");
    let of_queue = (!has_order).then_some("--queue=fifo");
    for default in of_queue.into_iter().chain(run.map(|_| "--average-until=arrivals")) {
        if arguments.iter().all(|argument| option_of(argument) != option_of(default)) {
            arguments.push(default.to_owned());
        }
    }
}

/// Returns the edition of the benchmark in whose output folder a suite file lies, or else today's.
pub(super) fn edition_of_suite(path: Option<&Path>) -> Edition {
    let folder = path.and_then(Path::parent).filter(|folder| super::is_study(folder));
    let plan =
        folder.and_then(|folder| Plan::read(folder).ok()).filter(|plan| plan.benchmark.is_some());
    plan.map(|plan| plan.studies[0].edition()).unwrap_or_default()
}

/// Whether an earlier release has derived a file of a plan's folder from the results, by a method that may not be today's.
pub(super) fn is_derived_otherwise(plan: &Plan, file: &str) -> bool {
    plan.schema_version == PLAN_VERSION && !file.ends_with(RESULTS_CSV)
}

/// Writes options as a study file has them.
fn spelled(options: &Map) -> String {
    let one = |(name, value): (&String, &Value)| match written(value) {
        Some(text) if !text.contains('{') => format!("`{name}: {text}`"),
        _ => format!("`{name}: {value}`"),
    };
    options.iter().map(one).collect::<Vec<_>>().join(" and ")
}

/// Refuses a study file that asks for a version other than today's.
pub(super) fn check_version(source: &Source) -> Result<(), Mistake> {
    let problem = match source.version.as_ref().map(Value::as_u64) {
        None | Some(Some(2)) => return Ok(()),
        Some(Some(1)) => {
            "version 1 is gone: delete this field; the changelog has the options that keep the results"
        }
        Some(_) => "a study has no version: delete this field",
    };
    mistake("version", problem)
}

/// Returns the `study.yaml` of an output folder with the settings that its `stored` runs had, but that its text lacks.
pub(super) fn with_settings_of(stored: &Planned, source: &Source, note: &dyn Fn(&str)) -> Source {
    let mut source = source.clone();
    if stored.edition() == Edition::V0_6 {
        source.version.take_if(|version| *version == 1);
        (source.edition, source.is_of_version_2) = (Edition::V0_6, stored.is_of_version_2);
        note("note: the study keeps the defaults of release 0.6, as the runs of its folder had");
    }

    // A variable used to set the option of its name, if that option was old enough.
    let known = Known::of(source.study.run);
    let mut of_variables = Map::new();
    for name in variables::ambiguous(&source.study, &known) {
        let has_option = |request: &Request| {
            let option = setting_name(name, &known);
            !request.parameters.is_empty() && !known.has(name)
                || request.arguments.iter().any(|argument| Some(option_of(argument)) == option)
        };
        if variables::is_variable(&stored.study, name) {
            let is_set = stored.requests.iter().any(has_option);
            of_variables.insert(name.clone(), is_set.then(|| format!("${{{name}}}")).into());
        }
    }
    source.study.options.extend(of_variables.clone());
    if !of_variables.is_empty() {
        note(&format!(
            "note: the study keeps {}, as the runs of its folder had",
            spelled(&of_variables)
        ));
    }
    source
}

/// Turns the JSON of a stored plan into that of today. What is damaged stays so.
pub(super) fn upgrade_plan(plan: &mut Value) {
    for planned in items(plan, "studies").filter_map(Value::as_object_mut) {
        let Some(Value::Object(study)) = planned.get_mut("study") else { continue };
        let is_of_version_2 = study.shift_remove("version").is_some();
        planned.insert("is_of_version_2".to_owned(), is_of_version_2.into());
        let requests = planned.get_mut("requests").and_then(Value::as_array_mut);
        requests.into_iter().flatten().for_each(state_machine_model);
    }
    if plan["benchmark"].is_object() && plan["benchmark"]["method"].is_null() {
        add_method(plan);
    }
}

fn items<'v>(object: &'v mut Value, key: &str) -> impl Iterator<Item = &'v mut Value> + use<'v> {
    object.get_mut(key).and_then(Value::as_array_mut).into_iter().flatten()
}

fn state_machine_model(request: &mut Value) {
    let pools_by_name = request["run"] == "replay" && request["pools_by_value"] != true;
    let needs_processors = |argument: &Value| {
        argument.as_str().is_some_and(|text| OF_PROCESSORS.contains(&option_of(text)))
    };
    if let Some(Value::Array(arguments)) = request.get_mut("arguments")
        && pools_by_name
        && arguments.iter().any(needs_processors)
    {
        arguments.push(PER_PROCESSOR.into());
    }
}

/// Completes a benchmark of the first method, which measured only capacity, at one tolerance and with one study per seed.
fn add_method(plan: &mut Value) {
    let seed_count =
        plan["benchmark"]["seed_count"].as_u64().and_then(|count| count.try_into().ok());
    let studies = plan["studies"].as_array().into_iter().flatten();
    let sources: Vec<Value> = studies
        .step_by(seed_count.unwrap_or(1).max(1))
        .map(|planned| planned["study"]["options"].as_object().and_then(source_of).into())
        .collect();

    let benchmark = &mut plan["benchmark"];
    for (case, source) in items(benchmark, "cases").filter_map(Value::as_object_mut).zip(sources) {
        let role =
            json!({ "question": "capacity", "source": source, "setting": "", "factors": [] });
        case.insert("role".to_owned(), role);
    }
    benchmark["method"] = json!({
        "about": "",
        "tolerances": [benchmark["share"]],
        "max_cpu_unserved": "",
        "max_memory_shortage": "",
        "tuning_seed_count": 1,
    });
}

/// Reads a suite file for today's method, whichever one its field `statistics` has chosen.
pub(super) fn upgrade_suite(suite: &mut Map) -> Result<(), Mistake> {
    match suite.shift_remove("statistics") {
        Some(method) if method != "paired" && method != "paired-v3" => {
            mistake("statistics", "a benchmark has one method: delete this field")
        }
        _ => Ok(()),
    }
}

/// Whether the value of `--suite` is the name that the built-in suite had. A file with such a name comes first.
pub(super) fn names_built_in_suite(path: &Path) -> anyhow::Result<bool> {
    match path.to_str().filter(|_| !path.is_file()) {
        Some(name @ ("v1" | "v2")) => bail!(problem!(
            BadValue,
            "suite {name} is gone: leave out {--suite}, or give the `suite.yaml` that an output folder of suite {name} holds",
            name
        )),
        name => Ok(name == Some("v3")),
    }
}
