//! Page of the replay experiment: one self-contained HTML file. The words are in
//! `templates/replay.html`.

use std::collections::BTreeMap;

use fauxmaster::metrics::{amount, distinct};
use replay::metrics::METRICS;
use scheduler::policies;
use serde::Serialize;
use serde_json::{Value, json};

use super::ReplayFlags;
use super::autoscaling::AutoscalingView;
use super::results::{LoadResults, ReplayResults};
use super::table::{MAIN, tables};
use crate::manifest::Manifest;
use crate::number;
use crate::page::{STYLE, class, colour_variables, quoted, render};
use crate::plot::over_time::captions;
use crate::plot::{Figure, Palette};
use crate::trace_facts::short_source;

const TEMPLATE: &str = include_str!("../../templates/replay.html");

/// Writes the page. `folder` is the report's folder as the user named it.
#[must_use]
pub fn page(
    results: &ReplayResults,
    figures: &[Figure],
    manifest: &Manifest<ReplayFlags>,
    folder: &str,
) -> String {
    page_of(results, figures, &manifest.flags, manifest, folder)
}

/// Writes the page for a manifest that has `flags`, and perhaps more settings.
pub(crate) fn page_of(
    results: &ReplayResults,
    figures: &[Figure],
    flags: &ReplayFlags,
    manifest: &Manifest<impl Serialize>,
    folder: &str,
) -> String {
    let (known, rows) = (policies(), &results.highest().rows);
    let palette = Palette::by_name(rows.iter().map(|row| row.policy.as_str()));
    let colours: BTreeMap<_, _> =
        rows.iter().map(|it| (&it.policy, class(palette.colour(&it.policy)))).collect();
    let policies = rows.iter().map(|row| {
        let about = known.iter().find(|policy| policy.name() == row.policy).map_or(
            "the policy of that name, with each pass improved by the optimizer’s search",
            |policy| policy.about(),
        );
        json!({ "name": row.policy, "about": about, "colour": colours[&row.policy] })
    });
    let definitions =
        METRICS.iter().map(|it| (it.label, it.definition, amount(it.negligible, it.unit)));
    let recorded = results
        .recorded
        .as_ref()
        .map(|it| json!({ "knows_machines": it.samples[0].packing.is_some() }));
    let context = json!({
        "style": format!("{}\n{STYLE}", colour_variables()),
        "policies": policies.collect::<Vec<_>>(),
        "colours": colours,
        "conclusions": results.conclusions,
        "warnings": results.warnings(),
        "placed_little": rows.iter().any(|row| row.placed_by_policy < 0.5),
        "loads": results.loads.iter().map(|load| load_view(results, load)).collect::<Vec<_>>(),
        "recorded": recorded,
        "definitions": definitions.collect::<Vec<_>>(),
        "autoscaling": AutoscalingView::of(&flags.replay, rows),
        "figures": figures.iter().map(|it| (&it.name, &it.svg)).collect::<BTreeMap<_, _>>(),
        "captions": captions(),
        "trace": results.trace,
        "is_generated": results.is_generated,
        "manifest": manifest,
        "trace_name": short_source(&results.trace.source),
        "hours": number::decimal((rows[0].end_s - rows[0].begin_s) / 3600.0, 1),
        "command": command(&manifest.flags, folder),
        "folder": quoted(folder),
    });
    render("replay.html", TEMPLATE, &context)
        .expect("the template fits its context, as every test of this page shows")
}

/// Returns the tables of an offered load: the main metrics, and all of them by band and job size.
fn load_view(results: &ReplayResults, load: &LoadResults) -> Value {
    let (reports, rows) = (results.shown(load), load.rows[0].metrics.rows());
    let mut groups =
        distinct(rows.iter().filter(|row| row.by != "user").map(|row| (row.by, row.group)));
    groups.sort_by_key(|&(by, _)| by);
    let groups = groups.into_iter().map(|(by, group)| {
        (by, group, tables(&reports, &load.effects, |row| (row.by, row.group) == (by, group)))
    });
    let main =
        tables(&reports, &load.effects, |row| row.by == "all" && MAIN.contains(&row.metric.key));
    json!({ "name": load.name(), "setting": load.setting(), "main": main, "groups": groups.collect::<Vec<_>>() })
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

/// Returns the command that reproduces the report, with every flag that decides its results.
fn command(flags: &impl Serialize, folder: &str) -> String {
    let mut command = "experiments replay".to_owned();
    let Ok(Value::Object(mut flags)) = serde_json::to_value(flags) else { return command };
    let follows_use = flags.contains_key("reclaim");
    // The command line refuses --accounting beside --reclaim.
    flags.retain(|name, _| !(follows_use && name == "accounting"));
    for (name, value) in flags {
        let text = match value {
            Value::Null | Value::Bool(false) => continue,
            Value::Bool(true) => String::new(),
            Value::Array(items) => {
                let items: Vec<&str> = items.iter().filter_map(Value::as_str).collect();
                // These values have commas of their own.
                let between = if name == "band_ratio" { " --band-ratio " } else { "," };
                format!(" {}", items.into_iter().map(quoted).collect::<Vec<_>>().join(between))
            }
            Value::String(text) => format!(" {}", quoted(&text)),
            Value::Number(_) | Value::Object(_) => format!(" {value}"),
        };
        command.push_str(&format!(" --{}{text}", name.replace('_', "-")));
    }
    command.push_str(&format!(" --out {}", quoted(folder)));
    command
}
