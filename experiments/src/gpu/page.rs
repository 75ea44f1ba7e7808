//! Page of the GPU experiment. The words are in `templates/gpu.html`.

use std::collections::BTreeMap;

use fauxmaster::kube::config::find_policy;
use serde::Serialize;

use super::results::{GpuResults, Point};
use super::{GpuFlags, SEEDS_OF_THE_PAPER};
use crate::manifest::Manifest;
use crate::plot::Figure;
use crate::plot::arrivals::Measure;
use crate::report::{Page, Provenance, ShownPolicy};
use crate::shell::quoted;
use crate::trace_facts::short_source;

const TEMPLATE: &str = include_str!("../../templates/gpu.html");

#[derive(Debug, Serialize)]
struct Context<'a> {
    results: &'a GpuResults,
    rows: Vec<RowView<'a>>,
    /// Captions of the figures, by the name of their file.
    captions: BTreeMap<String, &'static str>,
    trace_name: String,
    seeds_of_the_paper: usize,
    related: Option<&'a str>,
}

/// Policy as the page shows it.
#[derive(Debug, Serialize)]
struct RowView<'a> {
    policy: ShownPolicy,
    is_best: bool,
    full: &'a Point,
    end: &'a Point,
}

/// Writes the page. `folder` is the report's folder as the user named it, `related` a link to
/// another page.
#[must_use]
pub fn page(
    results: &GpuResults,
    figures: &[Figure],
    manifest: &Manifest<GpuFlags>,
    folder: &str,
    related: Option<&str>,
) -> String {
    content(results, &manifest.flags, related).html(figures, &Provenance::of(manifest, folder))
}

/// Returns what the page shows of the results. `related` is a link to another page.
pub(crate) fn content(results: &GpuResults, flags: &GpuFlags, related: Option<&str>) -> Page {
    let until = results.method.until_percent as usize;
    let most = results.rows.iter().map(|row| row.at(100).allocated.mean).fold(0.0, f64::max);
    let about = |name| find_policy(name).map_or("", |policy| policy.about());
    let rows = results.rows.iter().map(|row| RowView {
        policy: ShownPolicy::new(&row.policy, about(&row.policy)),
        is_best: row.at(100).allocated.mean >= most,
        full: row.at(100),
        end: row.at(until),
    });
    let context = Context {
        rows: rows.collect(),
        captions: Measure::ALL.map(|measure| (measure.file_name(), measure.caption())).into(),
        results,
        trace_name: short_source(&results.trace.source),
        seeds_of_the_paper: SEEDS_OF_THE_PAPER,
        related,
    };
    Page::new(TEMPLATE, &context).written_by(command(flags))
}

/// Returns the command that reproduces the report, with every flag that decides its results, and without `--out`.
fn command(flags: &GpuFlags) -> String {
    format!(
        "experiments gpu --trace {} --policies {} --seeds {} --seed {}{}",
        quoted(&flags.trace),
        flags.policies.join(","),
        flags.seeds,
        flags.seed,
        if flags.lenient { " --lenient" } else { "" },
    )
}
