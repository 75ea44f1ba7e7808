//! Page of the replay experiment. The words are in `templates/replay.html`.

use std::collections::BTreeMap;

use clap::builder::TypedValueParser;
use fauxmaster::focus::Focus;
use fauxmaster::kube::config::find_policy;
use fauxmaster::metrics::{amount, distinct};
use fauxmaster::run::queues;
use replay::Scenario;
use replay::metrics::METRICS;
use serde_json::{Value, json};

use super::autoscaling::AutoscalingView;
use super::design::ReplayDesign;
use super::results::{LoadResults, ReplayResults};
use super::table::tables;
pub use crate::compat::page;
use crate::number;
use crate::plot::over_time::captions;
use crate::report::template::class_of;
use crate::report::{Page, ShownPolicy};
use crate::shell::quoted;
use crate::trace_facts::short_source;

const TEMPLATE: &str = include_str!("../../templates/replay.html");

/// Returns what the page shows of the results.
pub(crate) fn content(results: &ReplayResults, design: &ReplayDesign) -> Page {
    let (run, rows) = (design.config.clone().unchecked(&design.policies), &results.highest().rows);
    let colours: BTreeMap<_, _> =
        rows.iter().map(|it| (&it.policy, class_of(&it.policy))).collect();
    let policies = rows.iter().enumerate().map(|(at, row)| {
        let names = Vec::from_iter(design.policies.iter().filter(|it| *it != Scenario::RECORDED));
        let of_policy = find_policy(names[at % names.len()]).map_or(
            "the policy of that name, with each pass improved by the optimizer’s search",
            |policy| policy.about(),
        );
        let of_queue = design.queues.get(at / names.len()).and_then(|name| {
            Some(
                queues()
                    .possible_values()?
                    .find(|it| it.get_name() == name)?
                    .get_help()?
                    .to_string(),
            )
        });
        let about = match of_queue {
            Some(of_queue) if names.len() == 1 => {
                format!("{}; {} places the tasks", of_queue.trim_end_matches('.'), names[0])
            }
            Some(of_queue) => format!("{of_policy}; {}", of_queue.trim_end_matches('.')),
            None => of_policy.to_owned(),
        };
        ShownPolicy::new(&row.policy, &about)
    });
    let definitions =
        METRICS.iter().map(|it| (it.label, it.definition, amount(it.negligible, it.unit)));
    let recorded = results
        .recorded
        .as_ref()
        .map(|it| json!({ "knows_machines": it.samples[0].packing.is_some() }));
    let context = json!({
        "policies": policies.collect::<Vec<_>>(),
        "colours": colours,
        "conclusions": results.conclusions,
        "is_of_jobs": results.highest().focus.is_of_jobs(),
        "is_of_cluster": results.highest().focus == Focus::Nodes,
        "is_by_gpus": results.highest().focus == Focus::Gpus,
        "heading": results.highest().heading(),
        "warnings": results.warnings(),
        "placed_little": rows.iter().any(|row| row.placed_by_policy < 0.5),
        "loads": results.loads.iter().map(|load| load_view(results, load)).collect::<Vec<_>>(),
        "recorded": recorded,
        "definitions": definitions.collect::<Vec<_>>(),
        "autoscaling": AutoscalingView::of(&run, rows),
        "flags": design,
        "pools": run.pools(),
        "captions": captions(),
        "trace": results.trace,
        "is_generated": results.is_generated,
        "trace_name": short_source(&results.trace.source),
        "hours": number::decimal((rows[0].end_s - rows[0].begin_s) / 3600.0, 1),
    });
    Page::new(TEMPLATE, &context).written_by(command(design))
}

/// Returns the tables of an offered load: the main metrics, and all of them by band, size and width.
fn load_view(results: &ReplayResults, load: &LoadResults) -> Value {
    let (reports, rows) = (results.shown(load), load.rows[0].metrics.rows());
    let mut groups =
        distinct(rows.iter().filter(|row| row.by != "user").map(|row| (row.by, row.group)));
    groups.sort_by_key(|&(by, _)| by);
    let groups = groups.into_iter().map(|(by, group)| {
        (by, group, tables(&reports, &load.effects, |row| (row.by, row.group) == (by, group)))
    });
    let main = tables(&reports, &load.effects, |row| load.is_main(row));
    json!({ "verdict": load.verdict, "trust": load.trust, "name": load.name(), "setting": load.setting(), "main": main, "groups": groups.collect::<Vec<_>>() })
}

/// Formats a quantile of waiting times in seconds.
#[must_use]
pub fn time(count: u64, seconds: Option<f64>) -> String {
    match seconds {
        None if count == 0 => "–".to_owned(),
        None => "not reached".to_owned(),
        Some(seconds) if seconds < 100.0 => format!("{}\u{a0}s", number::decimal(seconds, 1)),
        Some(seconds) if seconds < 6000.0 => {
            format!("{}\u{a0}min", number::decimal(seconds / 60.0, 1))
        }
        Some(seconds) => format!("{}\u{a0}h", number::decimal(seconds / 3600.0, 1)),
    }
}

/// Returns the command that reproduces the report, without `--out`.
fn command(design: &ReplayDesign) -> String {
    let words = design.arguments().into_iter().map(|(name, value)| match value {
        Some(value) => format!(" --{name} {}", quoted(&value)),
        None => format!(" --{name}"),
    });
    format!("experiments replay{}", words.collect::<String>())
}
