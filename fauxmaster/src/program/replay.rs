//! `fauxmaster replay`: lets the recorded work of a cell run again while time passes.

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use clap::Args;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use replay::records::{AttemptRecord, JobRecord, RentalRecord, TaskRecord};
use replay::{NeverRan, Options, Paused, Point, Report, Watch};
use serde::Serialize;
use signal_hook::consts::SIGINT;
use signal_hook::flag;
use terminal::grouped;
use traces::ReadOptions;
use traces::events::RunEnd;
use traces::events::{Happened, TaskKey};
use traces::history::History;
use traces::recorded::Recorded;
use traces::sample::Sample;
use traces::stream::Sizes;

use super::NAME;
use super::brief::Summary;
use super::mistaken_output::TraceOption;
use super::outputs::{OutputArgs, Outputs};
use crate::checkpoint::Checkpoint;
use crate::detail::{BRIEF_LINES_MAX, Detail, DetailArgs, Printed};
use crate::focus::Focus;
use crate::kube::real::RealScheduler;
use crate::measure::settings::own_preemption;
use crate::metrics::CsvRow;
use crate::notes::NoteCode;
use crate::policy_files;
use crate::progress::Display;
use crate::records::CsvFile;
use crate::replay::{of_point, of_replay};
use crate::run::{Feature, Run, RunConfig};
use crate::work::Work;
use terminal::{complain, json, say};

#[derive(Args, Clone, Debug)]
pub(crate) struct Arguments {
    // This comes first, because parsing `config` removes its options from clap's matches.
    #[command(flatten)]
    trace_option: TraceOption,
    #[command(flatten)]
    config: RunConfig,
    /// Do not print warnings about the trace.
    #[arg(long)]
    quiet: bool,
    #[command(flatten)]
    outputs: OutputArgs,
    /// Save progress to this file, so that the replay can be resumed.
    ///
    /// The replay saves its state about once a minute, and resumes from the file if it exists. The file is deleted
    /// when the replay finishes.
    #[arg(long, value_name = "FILE", conflicts_with = "recorded")]
    checkpoint: Option<PathBuf>,
    /// Write all metrics to this CSV file, one value per row.
    #[arg(long, value_name = "FILE")]
    metrics: Option<PathBuf>,
    /// Print JSON instead of tables.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    detail: DetailArgs,
}

impl Arguments {
    /// Iterates over the files and folders that the replay writes.
    fn output_paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.outputs.paths().chain(&self.metrics).chain(&self.checkpoint)
    }
}

/// Resolves the options.
fn resolve(args: &Arguments, checkpoint: Option<&Checkpoint>) -> anyhow::Result<Run> {
    let mut config = args.config.clone();
    // These are traces of tasks on machines, which give the same replay again.
    config.per_processor |= args.outputs.writes_trace();
    match checkpoint {
        Some(checkpoint) => {
            // Before the options are compared, where the line above would show as one that the user never gave.
            checkpoint.saved_outputs()?.map_or(Ok(()), |saved| args.outputs.check_same(&saved))?;
            checkpoint.resolve(config)
        }
        None => config.resolve(),
    }
}

/// Finds the policy, and reads the workload for it. The run that it returns has all its settings.
fn prepare(
    args: &Arguments,
    run: &Run,
    checkpoint: Option<&Checkpoint>,
) -> anyhow::Result<(Run, Work, Options, Option<RealScheduler>)> {
    let saves = args.checkpoint.is_some();
    ensure!(
        !saves || !policy_files::is_named(run.policy_name()),
        "--checkpoint cannot save the state of a policy in Python"
    );
    let real = run.real_scheduler()?;
    let options = run.options(real.as_ref().map(RealScheduler::policy))?;
    run.exclude_for(&options, saves.then_some(Feature::Checkpoint))?;
    run.exclude_for(&options, args.outputs.events.is_some().then_some(Feature::Events))?;
    let mut work = match checkpoint {
        _ if args.outputs.writes_trace() => run.read_whole("{--events} or {--export}")?,
        Some(checkpoint) if checkpoint.numbers_all_tasks()? => run.read_whole("this checkpoint")?,
        Some(_) => run.read_streamed(Sizes::USUAL)?,
        None => run.read_for_one_replay()?,
    };
    let _display = Display::begin("preparing the workload");
    let run = run.settled(&work, &options.policy)?;
    let options = run.prepare(&mut work, options)?;
    Ok((run, work, options, real))
}

pub(crate) fn run(args: &Arguments) -> anyhow::Result<ExitCode> {
    user_files::check_outputs(args.output_paths())?;
    if !args.trace_option.is_given {
        args.outputs.refuse_traces()?;
    }
    let mut outputs = Outputs::create(&args.outputs)?;
    let metrics = args.metrics.as_deref().map(CsvFile::create).transpose()?;
    let mut checkpoint = args.checkpoint.clone().map(Checkpoint::at);
    let asked = resolve(args, checkpoint.as_ref())?;
    let (run, work, replay_options, real) = prepare(args, &asked, checkpoint.as_ref())?;
    outputs.describe(&run, &work)?;
    let record = real.as_ref().and_then(RealScheduler::record_path);
    let check_outputs = || user_files::check_outputs(args.output_paths().chain(record));
    check_outputs()?;
    let detail = args.detail.detail(args.json);
    let opening = opening_notes(args, &run, &work);
    for line in &opening {
        terminal::note(NAME, line);
    }
    let paused = match &mut checkpoint {
        Some(checkpoint) => checkpoint.read_of(&run, &work)?,
        None => None,
    };
    let is_resumed = paused.is_some();
    if let Some(checkpoint) = &checkpoint {
        outputs = outputs.resumable(is_resumed.then(|| checkpoint.outputs.clone()))?;
    }
    let (begin_us, end_us) = work.window_us();
    let mut onlooker = Onlooker {
        outputs,
        is_generated: work.generator().is_some(),
        is_silent: args.json || args.config.recorded || detail == Detail::Brief,
        samples_a_line: {
            let sample_count = (end_us - begin_us) / replay_options.sample_every_us;
            sample_count / LINES_MAX + 1
        },
        sample_count: 0,
        bar: progress_bar(),
        window_us: (begin_us, end_us),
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
    let report = match args.checkpoint {
        Some(_) => work.replay(&replay_options, &mut onlooker, true, paused)?,
        None => run.replay(&work, &replay_options, &mut onlooker)?,
    };
    onlooker.bar.finish_and_clear();
    let is_interrupted = onlooker.is_interrupted.load(Ordering::Relaxed);
    let Onlooker { outputs, failure, checkpoint, .. } = onlooker;
    if let Some(failure) = failure {
        return Err(failure);
    }
    // A policy may have read further files while it ran.
    check_outputs()?;
    real.as_ref().map(RealScheduler::finish).transpose()?;
    if let Some(mut file) = metrics {
        report.metrics.rows().into_iter().try_for_each(|row| file.write(CsvRow::from(row)))?;
        file.finish()?;
    }
    // The files of a replay that will go on stay unfinished.
    let goes_on =
        is_interrupted && checkpoint.as_ref().is_some_and(|it| is_resumed || it.is_written());
    if !goes_on {
        let holds_never_ran = replay_options.never_ran == NeverRan::Hold;
        outputs.finish((!is_interrupted).then_some((&work, holds_never_ran)))?;
        // Finished files cannot be continued. Without any, the checkpoint stays until the report is printed.
        checkpoint
            .iter()
            .filter(|_| args.outputs.paths().count() > 0)
            .try_for_each(Checkpoint::remove)?;
    }
    let caveats = run.caveats(report.accounting);
    let warnings = report.warnings.iter().map(|warning| format!("warning: {warning}")).collect();
    let printed = if detail == Detail::Brief {
        let (focus, policy) = (Focus::of(&work.recording), &replay_options.policy);
        let summary = Summary {
            report: &report,
            focus,
            changes: &asked.changes(),
            preemption: own_preemption(policy)
                .filter(|_| run.preemption.is_none() && !run.is_recorded()),
            has_back_off: policy.abilities().has_own_queue
                && run.queue.is_none()
                && !run.has_master_rules()
                && !work.recording.gangs,
            averages_end_us: work.scenario.averages_end_us,
            caveats: &caveats,
            is_interrupted,
        };
        let checkpoint_lines = usize::from(is_resumed) + usize::from(is_interrupted);
        summary.fitted(warnings, BRIEF_LINES_MAX - opening.len() - checkpoint_lines)
    } else {
        let mut text = in_full(args, &asked, &report, &work.recording)?;
        if !args.json {
            text.extend(caveats.iter().flat_map(|caveat| ["\n", caveat]));
        }
        Printed { text, warnings }
    };
    say(NAME, &printed.text);
    for warning in &printed.warnings {
        terminal::note(NAME, warning);
    }
    match checkpoint {
        Some(checkpoint) if !is_interrupted => checkpoint.remove()?,
        Some(_) if goes_on => {
            complain(NAME, &anyhow!("the same command goes on with the replay"));
        }
        Some(_) => complain(NAME, &anyhow!("it was too early to save anything")),
        None => {}
    }
    Ok(if is_interrupted { ExitCode::from(INTERRUPTED) } else { ExitCode::SUCCESS })
}

/// Returns what is said about the trace before the replay starts.
fn opening_notes(args: &Arguments, run: &Run, work: &Work) -> Vec<String> {
    let (mut lines, is_full) = (Vec::new(), args.detail.prints_routine_notes());
    if !args.quiet {
        let doctor = traces::remarks::own_findings(&work.recording);
        lines = args
            .detail
            .detail(args.json)
            .notes(&doctor.only(|finding| is_full || !finding.is_routine()));
    }
    if let Some(task_count) = work.usage_task_count().filter(|_| is_full) {
        let table = if run.trace_name().traits().is_google_2011 {
            "the table `task_usage`"
        } else {
            "the trace"
        };
        lines.push(format!("{table} says what {} tasks use", grouped(task_count)));
    }
    lines
}

/// Formats the whole report, as tables or as JSON.
fn in_full(
    args: &Arguments,
    run: &Run,
    report: &Report,
    history: &History,
) -> anyhow::Result<String> {
    let doctor = traces::remarks::own_findings(history);
    let noted =
        Noted { report, notes: doctor.lines(|_| true), note_codes: NoteCode::all_of(&doctor) };
    if args.config.recorded && history.log.starts.is_empty() && history.cell.kube.is_none() {
        return of_recorded(run, noted, args.json);
    }
    if args.json {
        return json(&noted);
    }
    let changes = run.changes();
    let tables = of_replay(report);
    Ok(if changes.is_empty() { tables } else { format!("changed by{changes}\n{tables}") })
}

/// A report with what the reader says about its trace.
#[derive(Serialize)]
struct Noted<'a> {
    #[serde(flatten)]
    report: &'a Report,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    note_codes: Vec<NoteCode<'a>>,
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
    outputs: Outputs<'a>,
    /// Whether each stretch has a history of its own.
    is_generated: bool,
    is_silent: bool,
    samples_a_line: u64,
    sample_count: u64,
    bar: ProgressBar,
    /// Beginning and end of the replay on the trace's clock.
    window_us: (u64, u64),
    /// The first error of a file, which ends the replay.
    failure: Option<anyhow::Error>,
    real: Option<&'a RealScheduler>,
    is_interrupted: Arc<AtomicBool>,
    checkpoint: Option<Checkpoint>,
}

impl Onlooker<'_> {
    /// Writes to the files, unless that has failed before.
    fn write(&mut self, write: impl FnOnce(&mut Self) -> anyhow::Result<()>) {
        if self.failure.is_none() {
            self.failure = write(self).err();
        }
    }
}

impl Watch for Onlooker<'_> {
    fn paused(&mut self, paused: &Paused) {
        self.write(|Onlooker { checkpoint, outputs, .. }| {
            let Some(checkpoint) = checkpoint else { return Ok(()) };
            // At every pause, so that the bytes of the files do not depend on when a checkpoint is due.
            checkpoint.outputs = outputs.save()?;
            checkpoint.write(paused)
        });
    }

    fn begins(&mut self, history: &History) {
        self.write(|it| it.outputs.begin(history, it.is_generated));
    }

    fn happened(&mut self, event: Happened, history: &History) {
        self.write(|it| it.outputs.write_event(event, history));
    }

    fn rental(&mut self, time_us: u64, machine: cell::MachineId, is_up: bool, history: &History) {
        self.write(|it| it.outputs.write_rental(time_us, machine, is_up, history));
    }

    fn run_ends(&mut self, task: TaskKey, end: RunEnd) {
        self.outputs.run_ends(task, end);
    }

    fn wants_records(&self) -> bool {
        self.outputs.jobs.is_some() || self.outputs.tasks.is_some()
    }

    fn wants_processors(&self) -> bool {
        self.outputs.tasks.is_some() || self.outputs.attempts.is_some()
    }

    fn wants_attempts_and_rentals(&self) -> bool {
        self.outputs.attempts.is_some() || self.outputs.rentals.is_some()
    }

    fn attempt_ended(&mut self, record: AttemptRecord) {
        self.write(|onlooker| onlooker.outputs.write_attempt(record));
    }

    fn rental_ended(&mut self, record: RentalRecord) {
        self.write(|onlooker| onlooker.outputs.write_rental_row(record));
    }

    fn task_ended(&mut self, record: TaskRecord) {
        self.write(|it| it.outputs.write_task(record));
    }

    fn job_ended(&mut self, record: JobRecord) {
        self.write(|it| it.outputs.write_job(record));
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
fn of_recorded(run: &Run, noted: Noted<'_>, is_json: bool) -> anyhow::Result<String> {
    let (report, mut all) = (noted.report, serde_json::to_value(noted)?);
    let mut samples = report.samples.iter().map(|point| point.sample.clone()).collect();
    if run.trace_name().has_rows() && run.sample_every.micros() == Options::SAMPLE_EVERY_US {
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
    let mut recorded = Recorded::default();
    let apply = &mut |event: &_| recorded.apply(event);
    if traces::follow(&run.trace, options, until_us, apply)?.is_cut {
        recorded.wait_until(until_us);
    }
    Ok(recorded.finish())
}
