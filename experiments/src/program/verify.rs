//! `experiments verify`: makes a report again and compares.

use std::num::NonZeroUsize;
use std::path::Path;

use ::replay::offered_load::OfferedLoad;
use anyhow::Context;
use fauxmaster::internal::Focus;
use serde_json::Value;
use traces::Trace;

use super::terminal::{print, with_progress};
use crate::gpu::results::GpuResults;
use crate::gpu::{GpuFlags, GpuPlan};
use crate::manifest::{COMMIT, Experiment, Manifest, experiment};
use crate::output::Output;
use crate::plan::Plan;
use crate::replay::design::ReplayDesign;
use crate::replay::results::ReplayResults;
use crate::replay::{ReplayPlan, Replays};
use crate::results::Results;
use crate::run::Watch;
use crate::study::runner::Runner;
use crate::verify::{Outcome, check_trace, outcomes};
use crate::{compare, gpu, number, output, replay};

/// Runs the flags of a report again, compares its deterministic files, and prints what came out, as
/// `experiments verify` does. Returns whether all files are the same.
///
/// # Errors
/// If there is no manifest, the trace has changed, or a flag is not known any more.
pub fn verify(folder: &Path, threads: Option<NonZeroUsize>) -> anyhow::Result<bool> {
    if crate::study::is_study(folder) {
        return super::study::verify(folder, None, threads);
    }
    match experiment(&super::interpreter::restore(folder)?)? {
        Experiment::Compare => verify_compare(folder, threads),
        Experiment::Gpu => verify_gpu(folder, threads),
        Experiment::Replay => verify_replay(folder, threads),
    }
}

fn verify_compare(folder: &Path, threads: Option<NonZeroUsize>) -> anyhow::Result<bool> {
    let manifest = Manifest::read(folder)?;
    let (plan, mut trace) = plan_again(&manifest)?;
    drop_newer_notes(&mut trace.doctor, folder);
    note_commit(&manifest);
    let outputs = with_progress("trials and packings", |progress| {
        run_again(plan, &trace, threads, Watch::progress(progress))
    })?;
    judge(folder, &manifest, &outputs)
}

/// Runs a comparison again, and returns its deterministic files. Prints nothing.
///
/// # Errors
/// If the trace has changed, or a flag is not known any more.
pub fn compare_again(
    manifest: &Manifest,
    threads: Option<NonZeroUsize>,
    watch: Watch<'_>,
) -> anyhow::Result<Vec<Output>> {
    let (plan, trace) = plan_again(manifest)?;
    run_again(plan, &trace, threads, watch)
}

fn plan_again(manifest: &Manifest) -> anyhow::Result<(Plan, Trace)> {
    let plan = Plan::new(manifest.flags.clone()).context("flags of the manifest")?;
    let trace = compare::load(&plan.flags)?;
    check_trace(manifest, &trace.sha256)?;
    Ok((plan, trace))
}

fn run_again(
    plan: Plan,
    trace: &Trace,
    threads: Option<NonZeroUsize>,
    watch: Watch<'_>,
) -> anyhow::Result<Vec<Output>> {
    Ok(output::contents(&Results::of(&compare::compare(plan, trace, threads, watch)?))
        .draw()
        .outputs)
}

fn verify_gpu(folder: &Path, threads: Option<NonZeroUsize>) -> anyhow::Result<bool> {
    let manifest: Manifest<GpuFlags> = Manifest::read(folder)?;
    let plan = GpuPlan::new(manifest.flags.clone()).context("flags of the manifest")?;
    let mut trace = gpu::load(&plan.flags)?;
    drop_newer_notes(&mut trace.doctor, folder);
    check_trace(&manifest, &trace.sha256)?;
    note_commit(&manifest);
    let run = with_progress("inflations", |progress| gpu::run(&plan, &trace, threads, progress))?;
    let outputs = gpu::output::contents(&run, &GpuResults::of(&run)).draw().outputs;
    judge(folder, &manifest, &outputs)
}

/// Phrases of warnings that released versions did not give. A report without them can still be verified.
const NEWER_WARNINGS: [&str; 6] = [
    "--power-model gpu",
    "look like throughputs",
    "of the table's kinds",
    "is read as grams per kWh",
    "ends before the trace begins",
    "one value holds in that gap",
];

fn verify_replay(folder: &Path, threads: Option<NonZeroUsize>) -> anyhow::Result<bool> {
    let manifest: Manifest<ReplayDesign> = Manifest::read(folder)?;
    let plan = ReplayPlan::of_design(manifest.flags.clone()).context("flags of the manifest")?;
    let mut work = plan.shared().read()?;
    drop_newer_notes(&mut work.recording.doctor, folder);
    check_trace(&manifest, &work.recording.sha256)?;
    note_commit(&manifest);
    if !manifest.colours_by_name {
        eprintln!(
            "note: the report predates the corrected resampling and metrics, so its files will differ"
        );
    }
    let (replays, runner) = (Replays { plan, work: &work }, Runner::new(threads, None)?);
    let (mut run, explored) =
        with_progress("workloads", |progress| replays.all(&runner, progress))?;
    // The version that wrote the report may have had fewer metrics.
    let stored = std::fs::read(folder.join(output::RESULTS_JSON)).unwrap_or_default();
    let stored: Value = serde_json::from_slice(&stored).unwrap_or_default();
    if let Some(keys) = stored["rows"][0]["metrics"].as_object() {
        let rows = run.loads.iter_mut().flat_map(|it| &mut it.1).chain(&mut run.rows);
        let reports = rows.flat_map(|row| &mut row.reports).chain(&mut run.recorded);
        let has_peak = stored["rows"][0].get("peak_offered_load").is_some();
        let stored_text = stored.to_string();
        for report in reports {
            report.metrics.retain(|key| keys.contains_key(key));
            report.warnings.retain(|warning| {
                NEWER_WARNINGS
                    .iter()
                    .all(|phrase| !warning.contains(phrase) || stored_text.contains(phrase))
            });
            if keys.get("wait_s").is_none_or(|it| it.get("by_width").is_none()) {
                report.metrics.drop_widths();
            }
            if let (Some(load), false) = (&mut report.offered_load, has_peak) {
                load.peak = None;
                report.warnings.retain(|it| !it.starts_with(OfferedLoad::OVERLOAD));
            }
        }
    }
    let focus =
        if manifest.flags.follows_workload { Focus::of(&work.recording) } else { Focus::Placement };
    let results = ReplayResults::with_focus(&run, &work.recording, focus);
    let outputs = replay::output::contents(&run, &results, explored).draw().outputs;
    judge(folder, &manifest, &outputs)
}

/// Drops the reader's notes that a report does not have. The version that wrote it may have said less about the same trace.
fn drop_newer_notes(doctor: &mut traces::Doctor, folder: &Path) {
    let stored = std::fs::read(folder.join(output::RESULTS_JSON)).unwrap_or_default();
    let stored: Value = serde_json::from_slice(&stored).unwrap_or_default();
    let Some(notes) = stored["trace"]["doctor"].as_array() else { return };
    doctor.findings.retain(|it| {
        let note = crate::trace_facts::Finding::of(it).note;
        notes.iter().any(|stored| stored["note"] == note)
    });
}

fn note_commit<F>(manifest: &Manifest<F>) {
    if manifest.commit != COMMIT {
        eprintln!("note: commit {} made the report, and {COMMIT} this program", manifest.commit);
    }
}

fn judge<F>(folder: &Path, manifest: &Manifest<F>, outputs: &[Output]) -> anyhow::Result<bool> {
    tell(folder, &outcomes(folder, &manifest.outputs, outputs), "file")
}

/// Prints a line for each thing that was compared. Returns whether all hold the same data.
pub(super) fn tell(
    folder: &Path,
    findings: &[(String, Outcome)],
    noun: &str,
) -> anyhow::Result<bool> {
    let mut text: String =
        findings.iter().map(|(name, found)| format!("{name:<26} {found}\n")).collect();
    let failed = findings.iter().filter(|it| !it.1.holds()).count();
    let redrawn = findings.iter().filter(|it| it.1 == Outcome::Redrawn).count();
    let (of, shown) = (number::counted(findings.len(), noun), folder.display());
    text.push_str(&match (failed, redrawn) {
        (0, 0) => format!("{shown}: {of}, all the same\n"),
        (0, _) => format!("{shown}: {of}, all with the same data, {redrawn} drawn differently\n"),
        _ => format!("{shown}: {of}, {failed} not the same\n"),
    });
    print(text.as_bytes())?;
    Ok(failed == 0)
}
