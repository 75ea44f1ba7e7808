//! `fauxmaster.replay`: replays the work of a trace.

use std::collections::BTreeMap;
use std::sync::Arc;

use clap::Args;
use fauxmaster::kube::real::RealScheduler;
use fauxmaster::metrics::CsvRow;
use fauxmaster::replay::of_replay;
use fauxmaster::run::{Run, RunConfig};
use fauxmaster::work::Work;
use pyo3::prelude::*;
use replay::records::{AttemptRecord, JobRecord, RentalRecord, TaskRecord};
use replay::speeds::Speeds;
use replay::{Options, Report, Watch};
use traces::events::{Happened, TaskKey};
use traces::history::History;
use warnings::{Spelling, Warning, problem};

use crate::apart::apart;
use crate::extra::{Extra, PackedColumn};
use crate::judge::{Function, Refused};
use crate::meter::Meter;
use crate::now::{self, Clock};
use crate::options::{read, wrong};
use crate::policy::Wish;
use crate::records::{EventRow, Records, Rows};

/// A finished replay, as a dictionary.
#[derive(IntoPyObject)]
pub(crate) struct Replayed {
    report: String,
    summary: String,
    /// What the reader says about the trace.
    notes: Vec<String>,
    refused_count: usize,
    refused: Vec<String>,
    /// Compressed CSV by the name of the table.
    tables: BTreeMap<&'static str, Vec<u8>>,
    extra_columns: Vec<PackedColumn>,
    /// The warnings, which Python raises.
    warnings: Vec<String>,
}

/// The work of a trace.
#[pyclass(frozen, module = "fauxmaster._native")]
pub(crate) struct Recording(Work);

#[pymethods]
impl Recording {
    /// Returns kind, machine type, size and span of each place that a job could have.
    fn places(&self) -> PyResult<Vec<(String, String, u32, usize)>> {
        let mut places = Vec::new();
        let table = Speeds::of_function(&self.0.recording, |it| {
            places.push((
                it.kind.to_owned(),
                it.machine_type.to_owned(),
                it.size,
                it.span as usize,
            ));
            1.0
        });
        table.map(|_| places).map_err(wrong)
    }
}

/// Reads the work of the trace that the options name.
pub(crate) fn record(
    py: Python<'_>,
    given: &[String],
    show: Option<Py<PyAny>>,
) -> PyResult<Recording> {
    let (run, _) = resolve(given, true)?;
    let meter = Arc::new(Meter::new(show));
    Ok(Recording(apart(py, &meter, move || run.read().map_err(wrong))??))
}

#[derive(Args, Clone)]
struct Arguments {
    #[command(flatten)]
    config: RunConfig,
    #[arg(long)]
    records: bool,
}

/// Returns the run, and whether its records are wanted. `may_be_custom`: a function may place the tasks, so that a job log
/// cannot be a pool.
pub(crate) fn resolve(given: &[String], may_be_custom: bool) -> PyResult<(Run, bool)> {
    let Arguments { mut config, records } = read(given)?;
    config.per_processor |= may_be_custom;
    Ok((config.resolve().map_err(wrong)?, records))
}

/// Follows a replay: turns the clock of the function, and notices Ctrl-C.
pub(crate) struct Onlooker<'a> {
    meter: &'a Meter,
    /// The function that places tasks, if one does.
    judge: Option<&'a Function>,
    clock: Option<&'a Clock>,
    real: Option<&'a RealScheduler>,
    /// `None` until the replay begins.
    began_us: Option<u64>,
    records: Option<Records>,
    extra: Option<Arc<Extra>>,
    /// The report of a replay in a study, if its records are kept.
    pub report: Option<Report>,
}

impl<'a> Onlooker<'a> {
    pub(crate) fn new(
        meter: &'a Meter,
        judge: Option<&'a Function>,
        clock: Option<&'a Clock>,
    ) -> Self {
        Self {
            meter,
            judge,
            clock,
            real: None,
            began_us: None,
            records: None,
            extra: None,
            report: None,
        }
    }

    pub(crate) fn with_records(self, has_records: bool) -> Self {
        Self { records: has_records.then(Records::default), ..self }
    }

    /// Returns the warnings about the user's code that a report lacks. `is_measured` is as in [`Extra::warnings`].
    pub(crate) fn warnings(&self, is_measured: impl Fn(&str) -> bool) -> Vec<Warning> {
        let of_columns = self.extra.iter().flat_map(|extra| extra.warnings(&is_measured));
        self.judge.into_iter().flat_map(Function::warnings).chain(of_columns).collect()
    }

    /// Returns the finished replay for Python. `caveats` are lines for its summary.
    pub(crate) fn into_replayed(
        self,
        report: &replay::Report,
        caveats: &[&str],
    ) -> PyResult<Replayed> {
        let warnings: Vec<Warning> =
            report.warnings.iter().cloned().chain(self.warnings(|_| false)).collect();
        let text = |warning: &Warning| warning.text(Spelling::Python);
        let mut summary = of_replay(report);
        summary.extend(caveats.iter().map(|caveat| format!("\n{caveat}")));
        summary.extend(warnings.iter().map(|warning| format!("\nwarning: {}", text(warning))));

        let mut metrics = Rows::default();
        report.metrics.rows().into_iter().for_each(|row| metrics.add(CsvRow::from(row)));
        let extra = self.extra.as_deref().filter(|_| self.records.is_some());
        let records = self.records.map(|records| {
            [
                ("jobs", records.jobs),
                ("tasks", records.tasks),
                ("events", records.events),
                ("attempts", records.attempts),
                ("rentals", records.rentals),
                ("table_rows_of_jobs", records.table_rows_of_jobs),
                ("table_rows_of_tasks", records.table_rows_of_tasks),
            ]
        });
        let tables = records.into_iter().flatten().chain([("metrics", metrics)]);
        let Refused { count, names } = self.judge.map(Function::refused).unwrap_or_default();
        Ok(Replayed {
            report: serde_json::to_string(report).map_err(wrong)?,
            summary,
            notes: Vec::new(),
            refused_count: count,
            refused: names,
            tables: tables.map(|(name, rows)| (name, rows.finish())).collect(),
            extra_columns: extra.map(Extra::packed).unwrap_or_default(),
            warnings: warnings.iter().map(text).collect(),
        })
    }
}

impl Watch for Onlooker<'_> {
    fn begins(&mut self, history: &History) {
        self.began_us.get_or_insert(history.begin_us);
        if self.extra.is_none() && (self.judge.is_some() || self.records.is_some()) {
            self.extra = Extra::of(history).map(Arc::new);
        }
        let Some(judge) = self.judge else { return };
        judge.ids.follow(history);
        if let Some(extra) = &self.extra {
            judge.extra.get_or_init(|| Arc::clone(extra)).follow(history);
        }
    }

    fn reported(&mut self, report: &Report) {
        self.report = self.records.as_ref().map(|_| report.clone());
    }

    fn happened(&mut self, event: Happened, history: &History) {
        if let Some(clock) = self.clock {
            clock.note(event, history);
        }
    }

    fn wants_processors(&self) -> bool {
        true
    }

    fn task_event(&mut self, event: Happened, at: (u32, Option<&str>), history: &History) {
        if let Some(records) = &mut self.records {
            records.events.add(EventRow {
                time: now::seconds(event.time_us.max(self.began_us.unwrap_or(0))),
                kind: now::name(event.kind),
                job_id: replay::what_if::job_id(history, event.task),
                task_index: at.0,
                machine: at.1,
            });
        }
    }

    fn wants_records(&self) -> bool {
        self.records.is_some()
    }

    fn task_ended(&mut self, record: TaskRecord) {
        if let Some(records) = &mut self.records {
            if let Some(extra) = &self.extra {
                records
                    .table_rows_of_tasks
                    .add(extra.row_of(TaskKey { job: record.job_key, index: record.task_index }));
            }
            records.tasks.add(record);
        }
    }

    fn job_ended(&mut self, record: JobRecord) {
        if let Some(records) = &mut self.records {
            if let Some(extra) = &self.extra {
                records
                    .table_rows_of_jobs
                    .add(extra.row_of(TaskKey { job: record.job_key, index: 0 }));
            }
            records.jobs.add(record);
        }
    }

    fn wants_attempts_and_rentals(&self) -> bool {
        self.records.is_some()
    }

    fn attempt_ended(&mut self, record: AttemptRecord) {
        if let Some(records) = &mut self.records {
            records.attempts.add(record);
        }
    }

    fn rental_ended(&mut self, record: RentalRecord) {
        if let Some(records) = &mut self.records {
            records.rentals.add(record);
        }
    }

    fn passes(&mut self, time_us: u64) {
        if let Some(clock) = self.clock {
            clock.set(time_us);
        }
        self.meter.set(minutes(time_us.saturating_sub(self.began_us.unwrap_or(0))));
    }

    fn follows_baseline(&self) -> bool {
        self.judge.is_some()
    }

    fn baseline_begins(&mut self) {
        self.clock.into_iter().for_each(Clock::reset);
    }

    fn is_over(&mut self) -> bool {
        if let Some(judge) = self.judge {
            judge.look_up();
        }
        self.meter.is_stopped() || self.real.is_some_and(RealScheduler::has_failed)
    }
}

fn minutes(us: u64) -> u64 {
    us / 60_000_000
}

pub(crate) fn replay(
    py: Python<'_>,
    wish: &Wish,
    given: Vec<String>,
    show: Option<Py<PyAny>>,
) -> PyResult<Replayed> {
    let meter = Arc::new(Meter::new(show));
    let clock = Arc::new(Clock::default());
    let judge = wish.judge(py, Some(&clock), &meter)?;
    // A built-in policy is among the options: replays know more names than packings do.
    let (run, records) = resolve(&given, judge.is_some())?;
    let Some(judge) = judge else {
        let of_worker = Arc::clone(&meter);
        return apart(py, &meter, move || {
            let real = run.real_scheduler().map_err(wrong)?;
            let options = run.options(real.as_ref().map(RealScheduler::policy)).map_err(wrong)?;
            let (work, options) = load(&run, options)?;
            let onlooker =
                Onlooker { real: real.as_ref(), ..Onlooker::new(&of_worker, None, None) };
            let replayed = replayed(&run, records, &work, &options, onlooker)?;
            real.map(|real| real.finish()).transpose().map_err(wrong)?;
            Ok(replayed)
        })?;
    };
    if run.fewest_machines.is_some() {
        return Err(wrong(anyhow::anyhow!(problem!(
            Conflict,
            "{--fewest-machines} needs a new instance of a custom policy for each replay: use fauxmaster.benchmark or fauxmaster.study"
        ))));
    }
    let options = run.options(Some(wish.policy(&judge)?)).map_err(wrong)?;
    let of_worker = run.clone();
    let (work, options) = apart(py, &meter, move || load(&of_worker, options))??;
    let clock = wish.takes_now().then_some(&*clock);
    py.detach(|| {
        let onlooker = Onlooker::new(&meter, Some(&judge), clock);
        judge.run(|| replayed(&run, records, &work, &options, onlooker))
    })?
}

/// Reads the work, and changes it as the options ask.
fn load(run: &Run, options: Options) -> PyResult<(Work, Options)> {
    let mut work = run.read_streamed(traces::stream::Sizes::USUAL).map_err(wrong)?;
    let options = run.prepare(&mut work, options).map_err(wrong)?;
    Ok((work, options))
}

fn replayed(
    run: &Run,
    has_records: bool,
    work: &Work,
    options: &Options,
    onlooker: Onlooker<'_>,
) -> PyResult<Replayed> {
    let (began_us, end_us) = work.window_us();
    onlooker.meter.expect(minutes(end_us - began_us));
    let mut onlooker = Onlooker { began_us: Some(began_us), ..onlooker }.with_records(has_records);
    let report = work.replay(options, &mut onlooker, false, None).map_err(wrong)?;
    run.strictness().check_warnings(&onlooker.warnings(|_| false)).map_err(wrong)?;
    // A note says how a file was read. The other findings count rows that were repaired or left out, so they are raised.
    let lines = |are_notes: bool| {
        let findings = traces::remarks::own_findings(&work.recording);
        let findings = findings.only(|finding| finding.note().is_some() == are_notes);
        fauxmaster::notes::spelled_lines(&findings, Spelling::Python)
    };
    let replayed = onlooker.into_replayed(&report, &run.caveats(report.accounting))?;
    Ok(Replayed {
        notes: lines(true),
        warnings: [lines(false), replayed.warnings].concat(),
        ..replayed
    })
}
