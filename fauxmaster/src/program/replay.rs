//! `fauxmaster replay`: lets the recorded work of a cell run again while time passes.

use std::io;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use clap::Args;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use replay::records::{JobRecord, TaskRecord};
use replay::{NeverRan, Options, Paused, Point, Report, Watch};
use signal_hook::consts::SIGINT;
use signal_hook::flag;
use terminal::grouped;
use traces::events::{Happened, TableWriter};
use traces::export::{ExportOptions, ReplayExport};
use traces::history::History;
use traces::recorded::Recorded;
use traces::sample::Sample;
use traces::{Doctor, ReadOptions};

use super::NAME;
use crate::checkpoint::Checkpoint;
use crate::cli::{complain, json, say};
use crate::kube::real::RealScheduler;
use crate::metrics::CsvRow;
use crate::records::{CsvFile, defuse};
use crate::replay::{of_point, of_replay};
use crate::run::{Run, RunConfig};
use crate::work::Work;

#[derive(Args, Clone, Debug)]
pub(crate) struct Arguments {
    #[command(flatten)]
    config: RunConfig,
    /// Do not print warnings about the trace on stderr.
    #[arg(long)]
    quiet: bool,
    /// Write what happens to this folder, as tables that `--trace google-2011:DIR` reads. Switches --per-processor on.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["recorded", "scale", "auto_limits"])]
    events: Option<PathBuf>,
    /// Write what happens to this folder as Parquet, in the schema of Google's trace of 2019. Switches --per-processor on.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["checkpoint", "scale", "auto_limits"])]
    export: Option<PathBuf>,
    /// Replace the names in the export by salted hashes, for publishing.
    #[arg(long, requires = "export")]
    hash_names: bool,
    /// Save the state to this file about every minute, and go on from it if it is there. The file is
    /// removed at the end.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["recorded", "events", "scale", "auto_limits"])]
    checkpoint: Option<PathBuf>,
    /// Write a row for each job to this CSV file, with Batsim's column names.
    #[arg(long, value_name = "FILE", conflicts_with = "checkpoint")]
    jobs: Option<PathBuf>,
    /// Write a row for each task to this CSV file.
    #[arg(long, value_name = "FILE", conflicts_with = "checkpoint")]
    tasks: Option<PathBuf>,
    /// Write all metrics to this CSV file, a row for each number.
    #[arg(long, value_name = "FILE")]
    metrics: Option<PathBuf>,
    /// Print JSON instead of tables.
    #[arg(long)]
    json: bool,
}

/// Resolves the options.
fn resolve(args: &Arguments, checkpoint: Option<&Checkpoint>) -> anyhow::Result<Run> {
    let mut config = args.config.clone();
    // These are traces of tasks on machines, which give the same replay again.
    config.per_processor |= args.events.is_some() || args.export.is_some();
    match checkpoint {
        Some(checkpoint) => checkpoint.resolve(config),
        None => config.resolve(),
    }
}

/// Finds the policy, and reads the workload for it.
fn prepare(args: &Arguments, run: &Run) -> anyhow::Result<(Work, Options, Option<RealScheduler>)> {
    let saves = args.checkpoint.is_some();
    let real = run.real_scheduler()?;
    ensure!(
        !saves || real.is_none(),
        "--checkpoint does not keep the state of a real kube-scheduler"
    );
    let options = run.options(real.as_ref().map(RealScheduler::policy))?;
    ensure!(
        !saves || options.policy.hooks().is_none(),
        "--checkpoint does not keep the state of hooks"
    );
    let writes = args.events.is_some() || args.export.is_some() || saves;
    let mut work = if writes { run.read()? } else { run.read_in_segments()? };
    let options = run.prepare(&mut work, options)?;
    Ok((work, options, real))
}

pub(crate) fn run(args: &Arguments) -> anyhow::Result<ExitCode> {
    let create = |path: &Option<PathBuf>| path.as_deref().map(CsvFile::create).transpose();
    let (jobs, tasks, mut metrics) =
        (create(&args.jobs)?, create(&args.tasks)?, create(&args.metrics)?);
    let mut checkpoint = args.checkpoint.clone().map(Checkpoint::at);
    let run = resolve(args, checkpoint.as_ref())?;
    let (work, replay_options, real) = prepare(args, &run)?;
    tell(args, &work.recording.source, &work.recording.doctor);
    if let Some(usage) = &work.recording.usage {
        let table =
            if traces::is_google_2011(&run.trace) { "the table `task_usage`" } else { "the trace" };
        let count = grouped(usage.task_count() as u64);
        complain(NAME, &anyhow!("{table} says what {count} tasks use"));
    }
    let paused = match &mut checkpoint {
        Some(checkpoint) => checkpoint.read_of(&run, &work.recording.sha256)?,
        None => None,
    };
    let (begin_us, end_us) = work.window_us();
    let mut onlooker = Onlooker {
        jobs,
        tasks,
        is_silent: args.json || args.config.recorded,
        samples_a_line: {
            let sample_count = (end_us - begin_us) / replay_options.sample_every_us;
            sample_count / LINES_MAX + 1
        },
        sample_count: 0,
        bar: progress_bar(),
        window_us: (begin_us, end_us),
        folder: args.events.as_deref(),
        tables: None,
        export: args
            .export
            .as_deref()
            .map(|folder| (folder, super::export_options(args.hash_names), None)),
        failure: None,
        real: real.as_ref(),
        is_interrupted: Arc::default(),
        checkpoint,
    };
    if let Some(paused) = &paused {
        let hours = Duration::from_micros(paused.now_us()).as_secs_f64() / 3600.0;
        complain(NAME, &anyhow!("the replay goes on from {hours:.2} h"));
    }
    // The first Ctrl-C ends the replay, the second one the program.
    let is_interrupted = &onlooker.is_interrupted;
    flag::register_conditional_shutdown(SIGINT, INTERRUPTED.into(), Arc::clone(is_interrupted))
        .and_then(|_| flag::register(SIGINT, Arc::clone(is_interrupted)))
        .context("cannot listen for Ctrl-C")?;
    let report = work.replay(&replay_options, &mut onlooker, args.checkpoint.is_some(), paused)?;
    onlooker.bar.finish_and_clear();
    let is_interrupted = onlooker.is_interrupted.load(Ordering::Relaxed);
    let Onlooker { tables, export, failure, checkpoint, jobs, tasks, .. } = onlooker;
    if let Some(failure) = failure {
        return Err(failure);
    }
    real.as_ref().map(RealScheduler::finish).transpose()?;
    if let Some((mut tables, folder)) = tables.zip(args.events.as_deref()) {
        if !is_interrupted {
            tables.keep_workload(
                &work.recording,
                work.generator(),
                replay_options.never_ran == NeverRan::Hold,
            );
        }
        tables.finish().with_context(|| in_folder(folder))?;
    }
    if let Some((folder, _, Some(export))) = export {
        export.finish().with_context(|| in_folder(folder))?;
    }
    if let Some(file) = &mut metrics {
        report.metrics.rows().into_iter().try_for_each(|row| file.write(CsvRow::from(row)))?;
    }
    [jobs, tasks, metrics].into_iter().flatten().try_for_each(CsvFile::finish)?;
    let changes = run.changes();
    let text = match args.json {
        _ if args.config.recorded => of_recorded(&run, &report, args.json)?,
        true => json(&report)?,
        false if changes.is_empty() => of_replay(&report),
        false => format!("changed by{changes}\n{}", of_replay(&report)),
    };
    say(NAME, &text);
    if !args.json {
        run.caveats(report.accounting).into_iter().for_each(|line| say(NAME, line));
    }
    for warning in &report.warnings {
        complain(NAME, &anyhow!("warning: {warning}"));
    }
    match checkpoint {
        Some(checkpoint) if !is_interrupted => checkpoint.remove()?,
        Some(checkpoint) if checkpoint.is_written() => {
            complain(NAME, &anyhow!("the same command goes on with the replay"));
        }
        Some(_) => complain(NAME, &anyhow!("it was too early to save anything")),
        None => {}
    }
    Ok(if is_interrupted { ExitCode::from(INTERRUPTED) } else { ExitCode::SUCCESS })
}

/// Reports on stderr what is odd about the trace.
fn tell(args: &Arguments, trace: &str, doctor: &Doctor) {
    if !args.quiet && !traces::is_bundled(trace) {
        for line in doctor.lines(|_| true) {
            complain(NAME, &anyhow::Error::msg(line));
        }
    }
}

fn in_folder(folder: &Path) -> String {
    format!("cannot write the events to `{}`", folder.display())
}

/// Returns a progress bar, which shows only on a terminal.
fn progress_bar() -> ProgressBar {
    let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
    if let Ok(style) = ProgressStyle::with_template("{bar:30} {percent} %, about {eta} left") {
        bar.set_style(style);
    }
    bar
}

/// Maximum number of lines about the cell's state, which leaves the result on the screen.
const LINES_MAX: u64 = 30;

/// Exit code after Ctrl-C, as shells have it.
const INTERRUPTED: u8 = 130;

/// Prints the state at each sample, and writes what happens as tables.
struct Onlooker<'a> {
    /// The folder of the tables, if some are wanted.
    folder: Option<&'a Path>,
    is_silent: bool,
    samples_a_line: u64,
    sample_count: u64,
    bar: ProgressBar,
    /// Beginning and end of the replay on the trace's clock.
    window_us: (u64, u64),
    tables: Option<TableWriter>,
    export: Option<(&'a Path, ExportOptions, Option<ReplayExport>)>,
    jobs: Option<CsvFile>,
    tasks: Option<CsvFile>,
    /// The first error of a file, which ends the replay.
    failure: Option<anyhow::Error>,
    real: Option<&'a RealScheduler>,
    is_interrupted: Arc<AtomicBool>,
    checkpoint: Option<Checkpoint>,
}

impl Onlooker<'_> {
    /// Notes the first error of the tables in a folder.
    fn note(&mut self, done: io::Result<()>, folder: Option<&Path>) {
        if let (None, Err(error), Some(folder)) = (&self.failure, done, folder) {
            self.failure = Some(anyhow::Error::new(error).context(in_folder(folder)));
        }
    }
}

impl Watch for Onlooker<'_> {
    fn paused(&mut self, paused: &Paused) {
        if let Some(checkpoint) = &mut self.checkpoint
            && self.failure.is_none()
        {
            self.failure = checkpoint.write(paused).err();
        }
    }

    fn begins(&mut self, history: &History) {
        let done = match (&mut self.tables, self.folder) {
            (Some(tables), _) => tables.go_on(history),
            (None, Some(folder)) => {
                TableWriter::create(folder, history).map(|tables| self.tables = Some(tables))
            }
            (None, None) => Ok(()),
        };
        self.note(done, self.folder);
        match &mut self.export {
            Some((.., Some(export))) => export.go_on(history),
            Some((folder, options, export)) => {
                let (folder, done) = (
                    *folder,
                    ReplayExport::create(folder, history, options).map(|it| *export = Some(it)),
                );
                self.note(done, Some(folder));
            }
            None => {}
        }
    }

    fn happened(&mut self, event: Happened, history: &History) {
        if let Some(tables) = &mut self.tables
            && self.failure.is_none()
        {
            let done = tables.write(event, history);
            self.note(done, self.folder);
        }
        if let (Some((folder, _, Some(export))), None) = (&mut self.export, &self.failure) {
            let (folder, done) = (*folder, export.write(event, history));
            self.note(done, Some(folder));
        }
    }

    fn wants_records(&self) -> bool {
        self.jobs.is_some() || self.tasks.is_some()
    }

    fn wants_processors(&self) -> bool {
        self.tasks.is_some()
    }

    fn task_ended(&mut self, mut record: TaskRecord) {
        if let (Some(file), None) = (&mut self.tasks, &self.failure) {
            [&mut record.job_id, &mut record.user]
                .into_iter()
                .chain(&mut record.machine)
                .for_each(defuse);
            self.failure = file.write(record).err();
        }
    }

    fn job_ended(&mut self, mut record: JobRecord) {
        if let (Some(file), None) = (&mut self.jobs, &self.failure) {
            [&mut record.job_id, &mut record.user].into_iter().for_each(defuse);
            self.failure = file.write(record).err();
        }
    }

    fn is_over(&mut self) -> bool {
        self.real.is_some_and(RealScheduler::has_failed)
            || self.failure.is_some()
            || self.is_interrupted.load(Ordering::Relaxed)
    }

    fn sampled(&mut self, point: &Point) -> ControlFlow<()> {
        if !self.is_silent && self.sample_count.is_multiple_of(self.samples_a_line) {
            self.bar.suspend(|| say(NAME, &of_point(point)));
        }
        let (begin_us, end_us) = self.window_us;
        self.bar.set_length(end_us - begin_us);
        self.bar.set_position(point.time_us - begin_us);
        self.sample_count += 1;
        ControlFlow::Continue(())
    }
}

/// Formats the recorded cell. Its hourly samples count every row of the tables, also those of tasks that
/// a replay holds back.
fn of_recorded(run: &Run, report: &Report, is_json: bool) -> anyhow::Result<String> {
    let mut all = serde_json::to_value(report)?;
    let mut samples = report.samples.iter().map(|point| point.sample.clone()).collect();
    if traces::has_rows(&run.trace) && run.sample_every.micros() == Options::SAMPLE_EVERY_US {
        samples = hourly_samples(run)?;
        all["samples"] = serde_json::to_value(&samples)?;
    }
    if is_json {
        return json(&all);
    }
    Ok(format!("{}\n{}", crate::replay::of_recorded(&samples), of_replay(report)))
}

fn hourly_samples(run: &Run) -> anyhow::Result<Vec<Sample>> {
    let options = ReadOptions { lenient: run.lenient };
    let until_us = run.until_us();
    let mut is_cut = false;
    let mut recorded = Recorded::default();
    traces::follow(&run.trace, options, &mut |event| {
        if event.time() > until_us {
            is_cut = true;
            return ControlFlow::Break(());
        }
        recorded.apply(event);
        ControlFlow::Continue(())
    })?;
    if is_cut {
        recorded.wait_until(until_us);
    }
    Ok(recorded.finish())
}
