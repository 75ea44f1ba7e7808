//! `fauxmaster replay`: lets the recorded work of a cell run again while time passes.

use std::io;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, anyhow};
use clap::Args;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use replay::records::{JobRecord, TaskRecord};
use replay::{Options, Paused, Point, Report, Scenario, Watch};
use signal_hook::consts::SIGINT;
use signal_hook::flag;
use terminal::grouped;
use traces::events::{Happened, TableWriter};
use traces::history::History;
use traces::recorded::Recorded;
use traces::sample::Sample;
use traces::{Doctor, ReadOptions};

use super::NAME;
use crate::args::PolicyArgs;
use crate::autoscaling::caveats;
use crate::checkpoint::Checkpoint;
use crate::cli::{complain, json, say};
use crate::kube;
use crate::metrics::CsvRow;
use crate::records::{CsvFile, defuse};
use crate::replay::{ReplayArgs, of_point, of_replay};
use crate::scenario::ScenarioArgs;
use crate::work::Work;

#[derive(Args, Clone, Debug)]
pub(crate) struct Arguments {
    #[command(flatten)]
    scenario: ScenarioArgs,
    /// The bundled trace google-2011-4h; google-2011:DIR, a folder with the tables of
    /// clusterdata-2011-2, from the first part on; openb:NODES,PODS, lists of nodes and pods;
    /// swf:FILE, an HPC job log; alibaba-2017:DIR, a folder with Alibaba's tables;
    /// part:N:TRACE, N machines of one of these with their share of the tasks;
    /// steady:MACHINES[,fill=SHARE][,rate=N], a cell that stays so full by its limits; or
    /// synthetic:DAYS[,seed=N][,load=FACTOR][,from=TRACE], a workload like that of a trace.
    #[arg(long, value_name = "TRACE", default_value = "google-2011-4h")]
    trace: String,
    /// Skip and count wrong rows instead of stopping at the first.
    #[arg(long)]
    lenient: bool,
    /// Do not print warnings about the trace on stderr.
    #[arg(long)]
    quiet: bool,
    #[command(flatten)]
    policy: PolicyArgs,
    #[command(flatten)]
    replay: ReplayArgs,
    /// Take the placements and evictions of the trace's own scheduler instead of a policy's.
    #[arg(long, conflicts_with_all = ["policy", "preset"])]
    recorded: bool,
    /// Write what happens to this folder, as tables that `--trace google-2011:DIR` reads.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["recorded", "scale", "auto_limits"])]
    events: Option<PathBuf>,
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

/// Fills in the defaults that depend on the trace, and reads it.
fn prepare(args: &mut Arguments) -> anyhow::Result<(Work, Options)> {
    let Arguments { scenario, trace, policy, replay, recorded, .. } = args;
    let accounting = (&mut policy.accounting, policy.usage_ratio.0);
    scenario.resolve(trace, std::slice::from_ref(&policy.policy), replay, accounting)?;
    if *recorded {
        Scenario::RECORDED.clone_into(&mut policy.policy);
    }
    let options = scenario.options_of(trace, replay, policy)?;
    let mut work = replay.read_unchecked(trace, ReadOptions { lenient: args.lenient })?;
    let options = scenario.prepare_one(&mut work, replay, policy, options)?;
    Ok((work, options))
}

pub(crate) fn run(args: &Arguments) -> anyhow::Result<ExitCode> {
    let mut args = args.clone();
    let create = |path: &Option<PathBuf>| path.as_deref().map(CsvFile::create).transpose();
    let (jobs, tasks, mut metrics) =
        (create(&args.jobs)?, create(&args.tasks)?, create(&args.metrics)?);
    let (work, replay_options) = prepare(&mut args)?;
    let args = &args;
    tell(args, &work.recording.source, &work.recording.doctor);
    if let Some(usage) = &work.recording.usage {
        let count = grouped(usage.task_count() as u64);
        complain(NAME, &anyhow!("the table `task_usage` says what {count} tasks use"));
    }
    let (begin_us, end_us) = work.window_us();
    let mut onlooker = Onlooker {
        jobs,
        tasks,
        is_silent: args.json || args.recorded,
        samples_a_line: {
            let sample_count = (end_us - begin_us) / replay_options.sample_every_us;
            sample_count / LINES_MAX + 1
        },
        sample_count: 0,
        bar: progress_bar(),
        window_us: (begin_us, end_us),
        folder: args.events.as_deref(),
        tables: None,
        failure: None,
        is_interrupted: Arc::default(),
        checkpoint: checkpoint(args, &work, &replay_options)?,
    };
    let paused = match &onlooker.checkpoint {
        Some(checkpoint) => checkpoint.read()?,
        None => None,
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
    let Onlooker { tables, failure, checkpoint, jobs, tasks, .. } = onlooker;
    if let Some(failure) = failure {
        return Err(failure);
    }
    if let Some((tables, folder)) = tables.zip(args.events.as_deref()) {
        tables.finish().with_context(|| in_folder(folder))?;
    }
    if let Some(file) = &mut metrics {
        report.metrics.rows().into_iter().try_for_each(|row| file.write(CsvRow::from(row)))?;
    }
    [jobs, tasks, metrics].into_iter().flatten().try_for_each(CsvFile::finish)?;
    let changes = args.replay.changes() + &args.scenario.changes();
    let text = match args.json {
        _ if args.recorded => of_recorded(args, &report)?,
        true => json(&report)?,
        false if changes.is_empty() => of_replay(&report),
        false => format!("changed by{changes}\n{}", of_replay(&report)),
    };
    say(NAME, &text);
    if !args.json {
        caveats(&args.replay, report.accounting).into_iter().for_each(|line| say(NAME, line));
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

/// Returns the checkpoint that the user asks for, with all that decides the result of the replay.
fn checkpoint(
    args: &Arguments,
    work: &Work,
    options: &Options,
) -> anyhow::Result<Option<Checkpoint>> {
    let Some(path) = args.checkpoint.clone() else { return Ok(None) };
    let mut options = serde_json::json!({
        "trace": args.trace,
        "trace_sha256": work.recording.sha256,
        "policy": args.policy.policy,
        "policy_file": kube::config::text_of(&args.policy.policy)?,
        "accounting": format!("{:?}", options.accounting),
        "queue": format!("{:?}", options.queue),
        "seed": options.seed,
        "sample": args.policy.sample,
        "options": args.replay,
    });
    for (name, value) in serde_json::to_value(&args.scenario)?.as_object().into_iter().flatten() {
        options[name] = value.clone();
    }
    if !args.scenario.band_ratio.is_empty() {
        options["accounting"] = format!("{:?}", args.policy.accounting()).into();
    }
    Ok(Some(Checkpoint::new(path, options)))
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
    jobs: Option<CsvFile>,
    tasks: Option<CsvFile>,
    /// The first error of a file, which ends the replay.
    failure: Option<anyhow::Error>,
    is_interrupted: Arc<AtomicBool>,
    checkpoint: Option<Checkpoint>,
}

impl Onlooker<'_> {
    /// Notes the first error of the tables.
    fn note(&mut self, done: io::Result<()>) {
        if let (None, Err(error), Some(folder)) = (&self.failure, done, self.folder) {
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
        self.note(done);
    }

    fn happened(&mut self, event: Happened, history: &History) {
        if let Some(tables) = &mut self.tables
            && self.failure.is_none()
        {
            let done = tables.write(event, history);
            self.note(done);
        }
    }

    fn wants_records(&self) -> bool {
        self.jobs.is_some() || self.tasks.is_some()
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
        self.failure.is_some() || self.is_interrupted.load(Ordering::Relaxed)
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
fn of_recorded(args: &Arguments, report: &Report) -> anyhow::Result<String> {
    let mut all = serde_json::to_value(report)?;
    let mut samples = report.samples.iter().map(|point| point.sample.clone()).collect();
    if traces::has_rows(&args.trace)
        && args.replay.sample_every.micros() == Options::SAMPLE_EVERY_US
    {
        samples = hourly_samples(args)?;
        all["samples"] = serde_json::to_value(&samples)?;
    }
    if args.json {
        return json(&all);
    }
    Ok(format!("{}\n{}", crate::replay::of_recorded(&samples), of_replay(report)))
}

fn hourly_samples(args: &Arguments) -> anyhow::Result<Vec<Sample>> {
    let options = ReadOptions { lenient: args.lenient };
    let until_us = args.replay.until_us();
    let mut is_cut = false;
    let mut recorded = Recorded::default();
    traces::follow(&args.trace, options, &mut |event| {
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
