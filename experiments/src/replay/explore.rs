//! `--explore`: the explorer for all policies of a report.

use fauxmaster::work::Work;
use rayon::prelude::*;
use replay::Options;
use serde_json::json;

use super::{ReplayPlan, Row};
use crate::explorer::{self, Recorder};
use crate::trace_facts::short_source;

pub(crate) const EXPLORE_HTML: &str = "explore.html";

/// The maximum number of samples before a drain, which keeps the page small.
const SAMPLE_COUNT_MAX: u64 = 100;

/// Replays the recorded arrivals at the highest load again, and makes the page.
pub(super) fn page(plan: &ReplayPlan, work: &Work) -> anyhow::Result<String> {
    let load = plan.run.offered_load.last().copied();
    let prepared = plan.prepare(work, load, 0)?;
    let rows = plan.rows_of(&prepared);
    let (begin_us, end_us) = rows[0].work.window_us();
    let runs = rows.par_iter().map(|&Row { name, run, work, options }| {
        let sample_every_us = ((end_us - begin_us) / SAMPLE_COUNT_MAX)
            .max(1)
            .next_multiple_of(options.sample_every_us);
        let mut recorder = Recorder::new(options.policy.clone());
        run.replay(work, &Options { sample_every_us, ..options.clone() }, &mut recorder)?;
        Ok(recorder.data(name))
    });
    let context = json!({
        "trace": short_source(&work.recording.source),
        "load": load.map(|load| load.0.value()),
        "policies": rows.iter().map(|row| row.name).collect::<Vec<_>>(),
        "why": null,
    });
    Ok(explorer::page(&runs.collect::<anyhow::Result<Vec<_>>>()?, context))
}
