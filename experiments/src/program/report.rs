//! The commands that write a report: from flags to a folder.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::thread::available_parallelism;
use std::time::Instant;

use fauxmaster::internal::find_policy;
use fauxmaster::{Start, notes};
use scheduler::Policy;
use serde::Serialize;
use serde::de::DeserializeOwned;
use traces::Trace;

use super::terminal::{
    Bar, RowPrinter, gpu_summary, print, replay_summary, summary, with_progress,
};
use crate::gpu::report::GpuReport;
use crate::gpu::results::GpuResults;
use crate::gpu::{GpuFlags, GpuPlan};
use crate::host::utc_now;
use crate::manifest::{Experiment, Manifest, OutputEntry, OwnPolicies, Seeds, TraceEntry};
use crate::output::{Output, PAGE};
use crate::page::page;
use crate::plan::{CompareFlags, Plan};
use crate::replay::ReplayPlan;
use crate::replay::results::{ReplayResults, ReplayTrace};
use crate::results::Results;
use crate::run::Watch;
use crate::{compare, folder, gpu, number, output, replay};

/// Options that do not affect the results.
#[derive(Clone, Debug, clap::Args)]
pub struct ReportArgs {
    /// Number of threads for the trials; the results do not depend on it [default: one per core]
    #[arg(long, value_name = "N")]
    pub threads: Option<NonZeroUsize>,
    /// Folder to write to: a new one, an empty one, or that of an earlier report
    #[arg(long, value_name = "DIR")]
    pub out: PathBuf,
    /// Print the results as JSON instead of a table
    #[arg(long)]
    pub json: bool,
    /// Do not print warnings about the trace on standard error
    #[arg(long)]
    pub quiet: bool,
}

/// Reports oddities of the trace that matter to these policies.
fn tell(trace: &Trace, policies: &[String]) {
    let policies: Vec<Policy> = policies.iter().filter_map(|name| find_policy(name).ok()).collect();
    notes::tell("experiments", trace, &policies.iter().collect::<Vec<_>>(), Start::Empty);
}

/// Compares policies by cell compaction and writes a report, as `experiments compare` does. Progress
/// and results are printed.
///
/// # Errors
/// If a flag is wrong, the trace cannot be read, or the report cannot be written.
pub fn compare(flags: CompareFlags, report: &ReportArgs) -> anyhow::Result<()> {
    compare_beside(None, flags, report)
}

/// Does the same, and shows a GPU report on the page.
pub(super) fn compare_beside(
    gpu_report: Option<&Path>,
    flags: CompareFlags,
    report: &ReportArgs,
) -> anyhow::Result<()> {
    let ReportArgs { threads, out, json, quiet } = report;
    let plan = Plan::new(flags)?;
    let comparison = Comparison::new(plan, *threads, out)?;
    let gpu_report = gpu_report.map(|report| GpuReport::read(report, out)).transpose()?;
    let trace = compare::load(&comparison.plan.flags)?;
    if !*quiet {
        tell(&trace, &comparison.plan.flags.policies);
    }
    let bar = Bar::new("trials and packings");
    let rows = RowPrinter::new(comparison.plan.flags.trials);
    let watch = Watch {
        progress: &|progress| bar.show(progress),
        row: &|done| {
            if !*json {
                bar.aside(|| rows.print(done));
            }
        },
    };
    let compared = comparison.run(&trace, None, gpu_report.as_ref(), watch)?;
    drop(bar);
    // An empty line sets the tables apart from the rows printed so far.
    answer(*json, &compared.results, || format!("\n{}", compared.summary))
}

/// A comparison that is about to run.
#[derive(Debug)]
pub struct Comparison<'a> {
    plan: Plan,
    threads: Option<NonZeroUsize>,
    out: &'a Path,
    began: Instant,
    started: String,
}

/// A comparison whose report is written.
#[derive(Clone, Debug)]
pub struct Compared {
    /// The results.
    pub results: Results,
    /// The results as tables and sentences.
    pub summary: String,
}

impl<'a> Comparison<'a> {
    /// Prepares a comparison that writes its report to `out`.
    ///
    /// # Errors
    /// If `out` holds something else.
    pub fn new(plan: Plan, threads: Option<NonZeroUsize>, out: &'a Path) -> anyhow::Result<Self> {
        folder::check(out)?;
        Ok(Self { plan, threads, out, began: Instant::now(), started: utc_now() })
    }

    /// Runs the comparison and writes its report. Prints nothing. `own_policies` go into the manifest.
    ///
    /// # Errors
    /// If a row fails, or the report cannot be written.
    pub fn run(
        self,
        trace: &Trace,
        own_policies: Option<OwnPolicies>,
        gpu_report: Option<&GpuReport>,
        watch: Watch<'_>,
    ) -> anyhow::Result<Compared> {
        let Self { plan, threads, out, began, started } = self;
        let run = compare::compare(plan, trace, threads, watch)?;
        let results = Results::of(&run);
        let (figures, mut outputs) = output::all(&results);
        outputs.push(output::timings(&run));
        let flags = &run.plan.flags;
        let seeds = Seeds { base: flags.seed, trials: (0..flags.trials).collect() };
        let threads = thread_count(threads);
        let trace = (&run.trace).into();
        let manifest = Manifest::new(Experiment::Compare, trace, flags, seeds, threads, started);
        let manifest = Manifest { own_policies, ..manifest };
        let seconds = write(out, outputs, manifest, began, |manifest, folder| {
            page(&run, &results, &figures, manifest, folder, gpu_report)
        })?;
        let summary = summary(&run, &results, out, seconds);
        Ok(Compared { results, summary })
    }
}

/// Fills a cell's GPUs under each policy and writes a report. The page links to `related`.
pub(super) fn gpu(
    flags: GpuFlags,
    report: &ReportArgs,
    related: Option<&str>,
) -> anyhow::Result<()> {
    let ReportArgs { threads, out, json, quiet } = report;
    let (began, started) = (Instant::now(), utc_now());
    let plan = GpuPlan::new(flags)?;
    folder::check(out)?;
    let trace = gpu::load(&plan.flags)?;
    if !*quiet {
        tell(&trace, &plan.flags.policies);
    }
    let run = with_progress("inflations", |progress| gpu::run(&plan, &trace, *threads, progress))?;
    let results = GpuResults::of(&run);
    let (figures, outputs) = gpu::output::all(&run, &results);
    let (seeds, threads) = (plan.seeds(), thread_count(*threads));
    let manifest =
        Manifest::new(Experiment::Gpu, (&run.trace).into(), &run.flags, seeds, threads, started);
    let seconds = write(out, outputs, manifest, began, |manifest, folder| {
        gpu::page::page(&results, &figures, manifest, folder, related)
    })?;
    answer(*json, &results, || gpu_summary(&results, out, seconds))
}

/// Replays a trace under each policy and writes a report. Progress and results are printed.
pub(crate) fn run_replays(plan: &ReplayPlan, report: &ReportArgs) -> anyhow::Result<()> {
    let ReportArgs { threads, out, json, quiet } = report;
    let (began, started) = (Instant::now(), utc_now());
    folder::check(out)?;
    let work = plan.shared().read()?;
    if !*quiet && !traces::is_bundled(&work.recording.source) {
        let lines = work.recording.doctor.lines(|_| true);
        lines.iter().for_each(|line| eprintln!("experiments: {line}"));
    }
    let run = with_progress("replays", |progress| replay::run(plan, &work, *threads, progress))?;
    let results = ReplayResults::of(&run, &work.recording);
    let (figures, mut outputs) = replay::output::all(&run, &results);
    outputs.extend(replay::explore::output(plan, &work, *threads)?);
    let (seeds, threads) = (plan.seeds(), thread_count(*threads));
    let ReplayTrace { source, sha256, doctor, .. } = &results.trace;
    let trace = TraceEntry::new(source, sha256, doctor);
    let manifest = Manifest::new(Experiment::Replay, trace, plan.design(), seeds, threads, started);
    let seconds = write(out, outputs, manifest, began, |manifest, folder| {
        replay::page::page_of(&results, &figures, plan.design(), manifest, folder)
    })?;
    results.warnings().iter().for_each(|line| eprintln!("experiments: warning: {line}"));
    answer(*json, &results, || replay_summary(&results, plan.shared(), out, seconds))
}

/// Adds page and manifest to the files of a report, and writes them all. Returns the duration of the
/// run in seconds.
fn write<F: Clone + Serialize + DeserializeOwned>(
    out: &Path,
    mut outputs: Vec<Output>,
    mut manifest: Manifest<F>,
    began: Instant,
    page: impl FnOnce(&Manifest<F>, &str) -> String,
) -> anyhow::Result<f64> {
    manifest.outputs = outputs.iter().map(OutputEntry::from).collect();
    manifest.wall_seconds = number::rounded(began.elapsed().as_secs_f64(), 3);
    let bytes = page(&manifest, &out.to_string_lossy()).into_bytes();
    let page = Output { name: PAGE.to_owned(), bytes, deterministic: false };
    manifest.outputs.push(OutputEntry::from(&page));
    outputs.extend([page, manifest.output()]);
    folder::write(out, &outputs)?;
    Ok(manifest.wall_seconds)
}

/// Prints results as JSON or as text.
pub(super) fn answer<R: Serialize>(
    is_json: bool,
    results: &R,
    text: impl FnOnce() -> String,
) -> anyhow::Result<()> {
    print(&if is_json { output::json(results) } else { text().into_bytes() })
}

fn thread_count(threads: Option<NonZeroUsize>) -> usize {
    threads.or(available_parallelism().ok()).map_or(1, NonZeroUsize::get)
}
