//! The commands that write a report: from flags to a folder.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use fauxmaster::detail::{BRIEF_LINES_MAX, Detail};
use fauxmaster::kube::config::find_policy;
use fauxmaster::policy_files;
use fauxmaster::{Start, notes};
use scheduler::Policy;
use serde::Serialize;
use traces::{Doctor, Trace};

use super::replay_summary::ReplaySummary;
use super::study::Program;
use super::terminal::{Bar, RowPrinter, gpu_summary, print, summary};
use crate::compare::{CompareError, Laboratory};
use crate::gpu::report::GpuReport;
use crate::gpu::results::GpuResults;
use crate::gpu::{GpuFlags, GpuPlan, Inflations};
use crate::manifest::{Experiment, OwnPolicies, Seeds, TraceEntry};
use crate::plan::{CompareFlags, Plan};
use crate::presets::{Preset, Unfinished};
use crate::replay::results::{ReplayResults, ReplayTrace};
use crate::replay::{Finished, ReplayPlan, Replays};
use crate::report::{Report, Writer, with_note_codes};
use crate::results::Results;
use crate::run::{Run, Watch};
use crate::study::Host;
use crate::study::runner::{EngineArgs, Pending, Runner};
use crate::{compare, folder, gpu, number, output, replay};

/// Options that do not affect the results.
#[derive(Clone, Debug, clap::Args)]
pub struct ReportArgs {
    /// Number of threads [default: one per core]
    ///
    /// The results do not depend on the number of threads.
    #[arg(long, value_name = "N")]
    pub threads: Option<NonZeroUsize>,
    /// Output folder: new, empty, or from an earlier report
    #[arg(long, value_name = "DIR")]
    pub out: PathBuf,
    /// Print the results as JSON instead of a table
    #[arg(long)]
    pub json: bool,
    /// Do not print warnings about the trace
    #[arg(long)]
    pub quiet: bool,
}

/// Reports oddities of the trace that matter to these policies.
fn tell(trace: &Trace, policies: &[String]) {
    let policies: Vec<Policy> = policies.iter().filter_map(|name| find_policy(name).ok()).collect();
    notes::tell("experiments", trace, &policies.iter().collect::<Vec<_>>(), Start::Empty);
}

/// Has the runs of a preset done, and lets `write` make its files and its answer from them. They stay in `out` until then.
pub(super) fn run_preset<T>(
    preset: &impl Preset,
    (out, threads, engine): (Option<&Path>, Option<NonZeroUsize>, &EngineArgs),
    bar: Bar,
    run: impl FnOnce(&Runner<'_>, &Bar) -> anyhow::Result<T>,
    write: impl FnOnce(T) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    engine.check(true)?;
    // Only studies track what a policy in Python depends on, so no run of such a policy is stored here.
    let (_, _, policies) = preset.inputs();
    let has_files = policies.iter().any(|name| policy_files::is_named(name));
    anyhow::ensure!(
        !has_files || !engine.delegates(),
        "other processes can run a policy in Python only for `experiments run` and `experiments benchmark`"
    );
    let out = out.filter(|_| !has_files);

    let host = Program(bar);
    let (unfinished, folder) =
        out.map(|out| Unfinished::open(out, preset, engine, &host)).transpose()?.unzip();
    if let Some(count @ 1..) = folder.as_ref().map(|it| it.run_count()) {
        host.note(&format!(
            "the folder has {}; those of this command are reused",
            number::counted(count, "run")
        ));
    }
    // The folder stays locked.
    let runner = Runner::new(threads, folder)?;
    let ran = run(&runner, &host.0);
    host.0.clear();
    match ran.map_err(anyhow::Error::downcast::<Pending>) {
        Ok(_) if engine.print_commands => {
            host.note("all runs are done: give the command without --print-commands")
        }
        Ok(outcome) => {
            write(outcome)?;
            unfinished.iter().for_each(Unfinished::remove);
        }
        Err(Ok(Pending { count: 0, commands, .. })) => {
            print((commands.join("\n") + "\n").as_bytes())?
        }
        Err(Ok(Pending { count, place, .. })) => {
            let text = format!(
                "left {place}: {}; the same command goes on later\n",
                number::counted(count, "run")
            );
            print(text.as_bytes())?;
        }
        Err(Err(error)) => {
            // Other processes may have left logs.
            let is_empty = runner.folder.as_ref().is_some_and(|it| it.run_count() == 0);
            unfinished
                .iter()
                .filter(|_| is_empty && !engine.delegates())
                .for_each(Unfinished::remove);
            return Err(error);
        }
    }
    Ok(())
}

/// Compares policies by cell compaction and writes a report, as `experiments compare` does. Progress
/// and results are printed.
///
/// # Errors
/// If a flag is wrong, the trace cannot be read, or the report cannot be written.
pub fn compare(flags: CompareFlags, report: &ReportArgs) -> anyhow::Result<()> {
    compare_beside(None, flags, report, &EngineArgs::default())
}

/// Does the same, and shows a GPU report on the page.
pub(super) fn compare_beside(
    gpu_report: Option<&Path>,
    flags: CompareFlags,
    report: &ReportArgs,
    engine: &EngineArgs,
) -> anyhow::Result<()> {
    let ReportArgs { threads, out, json, quiet } = report;
    let plan = Plan::new(flags)?;
    let comparison = Comparison::new(plan, *threads, out)?;
    let gpu_report = gpu_report.map(|report| GpuReport::read(report, out)).transpose()?;
    let trace = compare::load(&comparison.plan.flags)?;
    if !*quiet {
        tell(&trace, &comparison.plan.flags.policies);
    }
    let rows = RowPrinter::new(comparison.plan.flags.trials);
    let laboratory = Laboratory { trace, plan: comparison.plan.clone() };
    let doctor = &laboratory.trace.doctor;
    let run = |runner: &Runner<'_>, bar: &Bar| {
        let watch = Watch {
            progress: &|progress| bar.show(progress),
            row: &|done| {
                if !*json && !engine.print_commands {
                    bar.aside(|| rows.print(done));
                }
            },
        };
        // The released error has one variant for any other, such as runs that are pending.
        laboratory.compare(runner, watch).map_err(|error| match error {
            CompareError::Agreement(other) => other,
            CompareError::Threads(_) | CompareError::Run(_) => error.into(),
        })
    };
    run_preset(
        &laboratory,
        (Some(out), *threads, engine),
        Bar::new("trials and packings"),
        run,
        |run| {
            let compared = comparison.write(&run, doctor, None, gpu_report.as_ref())?;
            // An empty line sets the tables apart from the rows printed so far.
            let results = with_note_codes(&compared.results, Some(doctor));
            answer(*json, &results, || format!("\n{}", compared.summary))
        },
    )
}

/// A comparison that is about to run.
#[derive(Debug)]
pub struct Comparison<'a> {
    plan: Plan,
    writer: Writer<'a>,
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
        Ok(Self { plan, writer: Writer::begin(out, threads)? })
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
        let run = compare::compare(self.plan.clone(), trace, self.writer.threads, watch)?;
        self.write(&run, &trace.doctor, own_policies, gpu_report)
    }

    fn write(
        self,
        run: &Run,
        doctor: &Doctor,
        own_policies: Option<OwnPolicies>,
        gpu_report: Option<&GpuReport>,
    ) -> anyhow::Result<Compared> {
        let results = Results::of(run);
        let flags = &run.plan.flags;
        let mut contents = output::contents(&results, Some(doctor));
        contents.attachments.push(output::timings(run));
        let out = self.writer.out;
        let seconds = self.writer.write(Report {
            experiment: Experiment::Compare,
            flags,
            trace: (&run.trace).into(),
            seeds: Seeds { base: flags.seed, trials: (0..flags.trials).collect() },
            own_policies,
            contents,
            page: crate::page::content(run, &results, gpu_report),
        })?;
        let summary = summary(run, &results, out, seconds);
        Ok(Compared { results, summary })
    }
}

/// Fills a cell's GPUs under each policy and writes a report. The page links to `related`.
pub(super) fn gpu(
    flags: GpuFlags,
    report: &ReportArgs,
    related: Option<&str>,
    engine: &EngineArgs,
) -> anyhow::Result<()> {
    let ReportArgs { threads, out, json, quiet } = report;
    let plan = GpuPlan::new(flags)?;
    let writer = Writer::begin(out, *threads)?;
    let trace = gpu::load(&plan.flags)?;
    // The folder may hold the inputs that are now known.
    folder::check(out)?;
    if !*quiet {
        tell(&trace, &plan.flags.policies);
    }
    let inflations = Inflations { plan: plan.clone(), trace };
    let run = |runner: &Runner<'_>, bar: &Bar| inflations.all(runner, &|it| bar.show(it));
    run_preset(&inflations, (Some(out), *threads, engine), Bar::new("inflations"), run, |run| {
        let (results, doctor) = (GpuResults::of(&run), Some(&inflations.trace.doctor));
        let seconds = writer.write(Report {
            experiment: Experiment::Gpu,
            flags: &run.flags,
            trace: (&run.trace).into(),
            seeds: plan.seeds(),
            own_policies: None,
            contents: gpu::output::contents(&run, &results, doctor),
            page: gpu::page::content(&results, &run.flags, related),
        })?;
        answer(*json, &with_note_codes(&results, doctor), || gpu_summary(&results, out, seconds))
    })
}

/// So many samples of a row take about 25 MB in `results.json`.
const SAMPLE_COUNT_LARGE: u64 = 10_000;

/// Replays a trace under each policy and writes a report. Progress and results are printed.
pub(crate) fn run_replays(
    plan: &ReplayPlan,
    report: &ReportArgs,
    engine: &EngineArgs,
    detail: Detail,
) -> anyhow::Result<()> {
    let ReportArgs { threads, out, json, quiet } = report;
    let writer = Writer::begin(out, *threads)?;
    let work = plan.shared().read_streamed(traces::stream::Sizes::USUAL)?;
    // The folder may hold the inputs that are now known.
    folder::check(out)?;
    let mut notes = detail.notes(&traces::remarks::own_findings(&work.recording));
    notes.extend(plan.shared().series_notes(&work));
    let mut lines_left = BRIEF_LINES_MAX;
    for line in notes.iter().filter(|_| !*quiet) {
        eprintln!("experiments: {line}");
        lines_left = lines_left.saturating_sub(1);
    }
    plan.check(&work)?;
    let (begin_us, end_us) = work.window_us();
    let sample_count = end_us.saturating_sub(begin_us) / plan.shared().sample_every.micros().max(1);
    if sample_count > SAMPLE_COUNT_LARGE {
        lines_left = lines_left.saturating_sub(1);
        let hours = (end_us - begin_us).div_ceil(SAMPLE_COUNT_LARGE / 10 * 3_600_000_000);
        eprintln!(
            "experiments: each row gets {sample_count} samples, which makes the files large; --sample-every {hours}h is enough for the figures"
        );
    }
    let replays = Replays { plan: plan.clone(), work: &work };
    let run = |runner: &Runner<'_>, bar: &Bar| replays.all(runner, &|it| bar.show(it));
    run_preset(
        &replays,
        (Some(out), *threads, engine),
        Bar::new("workloads"),
        run,
        |Finished { run, warnings, drains, explorer }| {
            let results = ReplayResults::of(&run, &work.recording)
                .with_warnings(warnings)
                .with_drains(drains);
            let ReplayTrace { source, sha256, doctor, .. } = &results.trace;
            let seconds = writer.write(Report {
                experiment: Experiment::Replay,
                flags: plan.design(),
                trace: TraceEntry::new(source, sha256, doctor),
                seeds: plan.seeds(),
                own_policies: None,
                contents: replay::output::contents(
                    &run,
                    &results,
                    Some(&work.recording.doctor),
                    explorer,
                ),
                page: replay::page::content(&results, plan.design()),
            })?;
            let summary = ReplaySummary { results: &results, shared: plan.shared(), out, seconds };
            let printed = match detail {
                Detail::Brief => summary.brief(lines_left),
                Detail::Full | Detail::Piped => summary.full(detail),
            };
            for warning in &printed.warnings {
                eprintln!("experiments: {warning}");
            }
            let results = with_note_codes(results.for_json(), Some(&work.recording.doctor));
            answer(*json, &results, || printed.text)
        },
    )
}

/// Prints results as JSON or as text.
pub(super) fn answer<R: Serialize>(
    is_json: bool,
    results: &R,
    text: impl FnOnce() -> String,
) -> anyhow::Result<()> {
    print(&if is_json { output::json(results) } else { text().into_bytes() })
}
