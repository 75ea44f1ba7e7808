//! `experiments verify`: makes a report again and compares.

use std::num::NonZeroUsize;
use std::path::Path;

use anyhow::Context;
use traces::Trace;

use super::terminal::{print, with_progress};
use crate::gpu::results::GpuResults;
use crate::gpu::{GpuFlags, GpuPlan};
use crate::manifest::{COMMIT, Experiment, Manifest, experiment};
use crate::output::Output;
use crate::plan::Plan;
use crate::plot::{Palette, arrivals, figures_in, over_time};
use crate::replay::results::ReplayResults;
use crate::replay::{ReplayPlan, ReplaySettings};
use crate::results::Results;
use crate::run::Watch;
use crate::verify::{Finding, check_trace};
use crate::{compare, gpu, number, output, replay};

/// Runs the flags of a report again, compares its deterministic files, and prints what came out, as
/// `experiments verify` does. Returns whether all files are the same.
///
/// # Errors
/// If there is no manifest, the trace has changed, or a flag is not known any more.
pub fn verify(folder: &Path, threads: Option<NonZeroUsize>) -> anyhow::Result<bool> {
    match experiment(folder)? {
        Experiment::Compare => verify_compare(folder, threads),
        Experiment::Gpu => verify_gpu(folder, threads),
        Experiment::Replay => verify_replay(folder, threads),
    }
}

fn verify_compare(folder: &Path, threads: Option<NonZeroUsize>) -> anyhow::Result<bool> {
    let manifest = Manifest::read(folder)?;
    let (plan, trace) = plan_again(&manifest)?;
    note_commit(&manifest);
    let outputs = with_progress("trials and packings", |progress| {
        run_again(&manifest, plan, &trace, threads, Watch::progress(progress))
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
    run_again(manifest, plan, &trace, threads, watch)
}

fn plan_again(manifest: &Manifest) -> anyhow::Result<(Plan, Trace)> {
    let plan = Plan::new(manifest.flags.clone()).context("flags of the manifest")?;
    let trace = compare::load(&plan.flags)?;
    check_trace(manifest, &trace.sha256)?;
    Ok((plan, trace))
}

fn palette<F>(manifest: &Manifest<F>, names: Vec<&str>) -> Palette {
    if manifest.colours_by_name { Palette::by_name(names) } else { Palette::in_order(names) }
}

fn run_again(
    manifest: &Manifest,
    plan: Plan,
    trace: &Trace,
    threads: Option<NonZeroUsize>,
    watch: Watch<'_>,
) -> anyhow::Result<Vec<Output>> {
    let results = Results::of(&compare::compare(plan, trace, threads, watch)?);
    Ok(output::deterministic(
        &results,
        &figures_in(&results, &palette(manifest, results.policies())),
    ))
}

fn verify_gpu(folder: &Path, threads: Option<NonZeroUsize>) -> anyhow::Result<bool> {
    let manifest: Manifest<GpuFlags> = Manifest::read(folder)?;
    let plan = GpuPlan::new(manifest.flags.clone()).context("flags of the manifest")?;
    let trace = gpu::load(&plan.flags)?;
    check_trace(&manifest, &trace.sha256)?;
    note_commit(&manifest);
    let run = with_progress("inflations", |progress| gpu::run(&plan, &trace, threads, progress))?;
    let results = GpuResults::of(&run);
    let palette = palette(&manifest, results.rows.iter().map(|row| row.policy.as_str()).collect());
    let outputs =
        gpu::output::deterministic(&run, &results, &arrivals::figures_in(&results, &palette));
    judge(folder, &manifest, &outputs)
}

fn verify_replay(folder: &Path, threads: Option<NonZeroUsize>) -> anyhow::Result<bool> {
    let manifest: Manifest<ReplaySettings> = Manifest::read(folder)?;
    let plan = ReplayPlan::of(manifest.flags.clone()).context("flags of the manifest")?;
    let work = plan.read()?;
    check_trace(&manifest, &work.recording.sha256)?;
    note_commit(&manifest);
    if !manifest.colours_by_name {
        eprintln!(
            "note: the report predates the corrected resampling and metrics, so its files will differ"
        );
    }
    let run = with_progress("replays", |progress| replay::run(&plan, &work, threads, progress))?;
    let results = ReplayResults::of(&run, &work.recording);
    let outputs = replay::output::deterministic(&run, &results, &over_time::figures(&results));
    judge(folder, &manifest, &outputs)
}

fn note_commit<F>(manifest: &Manifest<F>) {
    if manifest.commit != COMMIT {
        eprintln!("note: commit {} made the report, and {COMMIT} this program", manifest.commit);
    }
}

/// Compares a report with the files of a new run, and prints a finding for each file.
fn judge<F>(folder: &Path, manifest: &Manifest<F>, outputs: &[Output]) -> anyhow::Result<bool> {
    let findings = crate::verify::verify(folder, manifest, outputs);
    let mut text = String::new();
    for file in &findings {
        text.push_str(&format!("{:<26} {}\n", file.name, file.finding));
    }
    let failed = findings.iter().filter(|file| file.finding != Finding::Same).count();
    let of = number::counted(findings.len(), "file");
    let shown = folder.display();
    text.push_str(&match failed {
        0 => format!("{shown}: {of}, all the same\n"),
        failed => format!("{shown}: {of}, {failed} not the same\n"),
    });
    print(text.as_bytes())?;
    Ok(failed == 0)
}
