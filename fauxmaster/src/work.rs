//! The work of a replay: a recorded history, or a synthetic one that is drawn from a recording.

mod fewest;
mod load;
mod streamed;
mod survey;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use anyhow::{Context, bail, ensure};
use replay::fewest::HarmLimits;
use replay::offered_load::OfferedLoad;
use replay::speeds::Speeds;
use replay::steady::Steady;
use replay::synthetic::{Spec, Synthetic};
use replay::what_if::{self, Factor};
use replay::{
    Failure, Options, Paused, Report, Scenario, Stretches, Watch, Whole, replay_autoscaled,
    replay_in_stretches,
};
use traces::history::{History, HistoryOptions};
use traces::name::TraceName;
use traces::reading::MachineForm;
use traces::speeds::WorkUnit;
use traces::stream::{Holding, Recording, Stream};
use traces::{ReadOptions, Reading, Trace, TraceError};
use warnings::{Code, Warning, problem};

pub(crate) use self::fewest::is_enough;
pub use self::load::Size;
use crate::problems::coded;
use crate::run::{Edition, Strictness};

/// Simulated time between the pauses of a recorded history.
const PAUSE_EVERY_US: u64 = 3_600_000_000;

const NOT_DRAWN_FROM: &str = "no workload can be drawn from a Kubernetes recording";

/// The work of a replay.
#[derive(Clone, Debug)]
pub struct Work {
    /// The recording.
    pub recording: History,
    /// The name of the recording.
    name: Arc<TraceName>,
    synthetic: Option<Spec>,
    /// The jobs of a long trace, if they stay on disk.
    stream: Option<Arc<Stream>>,
    /// The steady cell that `recording` is, with the recording that it was drawn from.
    steady: Option<(Steady, Arc<History>)>,
    until_us: u64,
    /// How replays of it begin and end, and who decides in them.
    pub scenario: Scenario,
    /// The offered load, by whether reservations follow usage.
    loads: BTreeMap<bool, OfferedLoad>,
    wanted_load: Option<f64>,
    /// What an offered load does to this work, if that was chosen beforehand.
    pub(crate) fixed_size: Option<Size>,
    /// The factor by which an offered load has stretched the times between arrivals.
    stretch: Option<f64>,
    /// The end of the trace itself, if replays have another.
    own_end_us: Option<u64>,
    /// What every report has to say about the workload.
    pub(crate) warnings: Vec<Warning>,
    pub(crate) has_band_ratios: bool,
    /// Whether a policy asks what jobs have used in the past.
    reads_past_usage: bool,
    /// Whether a policy has hooks, for which tasks need ids that last.
    has_hooks: bool,
    /// Whether reports name the offered load even if it was not set, which takes a replay of its own.
    pub(crate) measures_load: bool,
    /// The value of `--racks`.
    pub(crate) rack_count: Option<u32>,
    /// The harm that a search for the fewest machines accepts.
    pub(crate) harm_limits: HarmLimits,
    /// The hash of the trace with the usage that only metrics see; empty if there is no such usage.
    pub(crate) usage_sha256: String,
    /// The edition of the run that has read it, which defines the offered load.
    pub(crate) edition: Edition,
    /// Whether that run has `--lenient`.
    pub(crate) is_lenient: bool,
    survey: OnceLock<survey::Survey>,
}

fn is_generated(trace: &TraceName) -> bool {
    [Steady::PREFIX, Spec::PREFIX].iter().any(|prefix| trace.without_options().starts_with(prefix))
}

/// Does the same as [`traces::load()`], also for a moment of a generated trace.
///
/// # Errors
/// As that does, and if its reader had to guess.
pub fn load(trace: &str, options: ReadOptions) -> anyhow::Result<Trace> {
    load_strictly(trace, Strictness { edition: Edition::Current, is_lenient: options.lenient })
}

/// Does the same for a run of any edition.
pub(crate) fn load_strictly(trace: &str, strictness: Strictness) -> anyhow::Result<Trace> {
    let is_of_0_6 = strictness.edition == Edition::V0_6;
    let of = HistoryOptions { is_of_0_6, ..HistoryOptions::default() };
    let loaded = load_moment(trace, ReadOptions { lenient: strictness.is_lenient }, of)?;
    strictness.check_notes(&loaded.doctor)?;
    Ok(loaded)
}

fn load_moment(trace: &str, options: ReadOptions, of: HistoryOptions) -> anyhow::Result<Trace> {
    let name = TraceName::new(trace);
    let Some(at) = name.options().at.as_ref().filter(|_| is_generated(&name)) else {
        return Ok(name.load_as(options, of)?);
    };
    let over_time = Arc::new(name.with_reading(|reading| reading.at = None));
    let work = Work::read_named(&over_time, options, of)?;
    let until_us = Reading::time_us(at, work.recording.begin_us).unwrap_or(u64::MAX);
    let mut history = Work { until_us, ..work }.into_history();
    trace.clone_into(&mut history.source);
    Ok(traces::moment(history, at, of)?)
}

impl Work {
    /// Takes a recording as it is, or as what a synthetic trace is drawn from.
    #[must_use]
    pub fn new(recording: History, synthetic: Option<Spec>) -> Self {
        let name = TraceName::new(&recording.source);
        Self::named(Arc::new(name), recording, synthetic)
    }

    /// Does the same for a recording whose name is parsed.
    pub(crate) fn named(name: Arc<TraceName>, recording: History, synthetic: Option<Spec>) -> Self {
        Self {
            recording,
            name,
            synthetic,
            stream: None,
            steady: None,
            until_us: u64::MAX,
            scenario: Scenario::default(),
            loads: BTreeMap::new(),
            wanted_load: None,
            fixed_size: None,
            stretch: None,
            own_end_us: None,
            warnings: Vec::new(),
            has_band_ratios: false,
            reads_past_usage: false,
            has_hooks: false,
            measures_load: true,
            rack_count: None,
            harm_limits: HarmLimits::default(),
            usage_sha256: String::new(),
            edition: Edition::Current,
            is_lenient: false,
            survey: OnceLock::new(),
        }
    }

    /// Reads the work that a trace's name stands for.
    ///
    /// # Errors
    /// If the trace cannot be read, does not say when its tasks came, or has a wrong name.
    pub fn read(trace: &str, options: ReadOptions, of: HistoryOptions) -> anyhow::Result<Self> {
        Self::read_named(&Arc::new(TraceName::new(trace)), options, of)
    }

    /// Does the same for a name that is parsed.
    pub(crate) fn read_named(
        trace: &Arc<TraceName>,
        options: ReadOptions,
        of: HistoryOptions,
    ) -> anyhow::Result<Self> {
        Self::read_as(trace, options, of, MachineForm::Complete, Holding::Whole(None))
    }

    /// Does the same, with the machines and the jobs of a recorded trace in the form that the caller can use.
    pub(crate) fn read_as(
        trace: &Arc<TraceName>,
        options: ReadOptions,
        of: HistoryOptions,
        form: MachineForm,
        holding: Holding,
    ) -> anyhow::Result<Self> {
        // The length is that of a generated trace, and the other options are for the one that it is drawn from.
        let (name, mut reading) = (trace.without_options(), trace.options().clone());
        let length_us = reading.length_us()?;
        reading.length = None;
        if is_generated(trace) {
            ensure!(
                length_us.is_none() || of.until_us == u64::MAX,
                problem!(Conflict, "{--for} and {--until} exclude each other")
            );
            ensure!(
                reading.from.is_none() || name.contains("from="),
                problem!(
                    UnfitTrace,
                    "{--from} is for a recorded trace; {--warm-up} leaves a beginning out"
                )
            );
        }
        if name.starts_with(Steady::PREFIX) {
            let mut steady: Steady = name.parse().map_err(|error| coded(Code::BadSource, error))?;
            ensure!(
                reading.catalogue.is_none(),
                problem!(
                    UnfitTrace,
                    "a steady cell is drawn with its machines, so {--catalogue} does not apply"
                )
            );
            steady.from = reading.join(&steady.from);
            let whole = HistoryOptions { is_of_0_6: of.is_of_0_6, ..HistoryOptions::default() };
            let from = traces::history(&steady.from, options, whole).context(trace.to_string())?;
            ensure!(from.cell.kube.is_none(), NOT_DRAWN_FROM);
            let recording = steady.history(&from, length_us.unwrap_or(of.until_us));
            if recording.lives.is_empty() {
                bail!(
                    "{trace}: nothing runs at the beginning of {}, from which it is drawn",
                    steady.from
                );
            }
            return Ok(Self {
                steady: Some((steady, Arc::new(from))),
                ..Self::new(recording, None)
            });
        }
        if !name.starts_with(Spec::PREFIX) {
            let Recording { mut history, stream } = trace.recording(options, of, form, holding)?;
            // The workload of `--events` may name the synthetic trace that is drawn from it.
            let spec = history.generator.take().map(|name| name.parse()).transpose()?;
            let until_us = if spec.is_some() { of.until_us } else { u64::MAX };
            return Ok(Self { until_us, stream, ..Self::named(Arc::clone(trace), history, spec) });
        }
        let mut spec: Spec = name.parse().map_err(|error| coded(Code::BadSource, error))?;
        spec.from = reading.join(&spec.from);
        let whole = HistoryOptions { until_us: u64::MAX, ..of };
        let from = Arc::new(TraceName::new(&spec.from));
        let recording = from.history(options, whole).context(trace.to_string())?;
        ensure!(recording.cell.kube.is_none(), NOT_DRAWN_FROM);
        if recording.end_us <= recording.begin_us {
            bail!("{trace}: nothing happens in {}, from which it is drawn", spec.from);
        }
        let until_us = length_us.map_or(of.until_us, |us| recording.begin_us.saturating_add(us));
        Ok(Self { until_us, ..Self::named(from, recording, Some(spec)) })
    }

    /// Lets tasks run at the speeds of a table.
    ///
    /// # Errors
    /// As [`Speeds::apply`], and if the work is generated.
    pub fn set_speeds(&mut self, speeds: Speeds) -> anyhow::Result<()> {
        ensure!(
            !self.is_generated(),
            problem!(
                UnfitTrace,
                "the jobs of a generated trace have no kinds; {--load} and resamples keep them"
            )
        );
        let history = &mut self.recording;
        let ends_later = history.has_steps() && self.name.options().length.is_none();
        self.warnings.extend(speeds.apply(history)?);
        if ends_later {
            let ends_us = history.unhindered_us().into_iter().map(|it| it.1);
            history.end_us = ends_us.filter(|&us| us < u64::MAX).fold(history.end_us, u64::max);
        }
        self.scenario.speeds = Some(Arc::new(speeds));
        Ok(())
    }

    /// Whether some work is or was in steps, and there is no table for it.
    pub(crate) fn lacks_speeds(&self) -> bool {
        self.scenario.speeds.is_none()
            && self.recording.log.profiles.values().any(|it| it.unit != WorkUnit::Time)
    }

    /// Returns the recording, or all of the synthetic trace that is drawn from it.
    #[must_use]
    pub fn into_history(self) -> History {
        let Some(spec) = &self.synthetic else { return self.recording };
        let mut synthetic = Synthetic::new(self.recording, spec);
        synthetic.end_at(self.until_us);
        synthetic.whole()
    }

    /// Returns the name of the synthetic trace that is drawn from the recording, if one is.
    pub(crate) fn generator(&self) -> Option<String> {
        self.synthetic.as_ref().map(Spec::to_string)
    }

    /// Returns when the work begins and ends on the trace's clock, in microseconds.
    #[must_use]
    pub fn window_us(&self) -> (u64, u64) {
        let History { begin_us, end_us, .. } = self.recording;
        let end_us = match &self.synthetic {
            Some(spec) => begin_us.saturating_add(spec.duration_us),
            None => end_us,
        };
        (begin_us, end_us.min(self.until_us))
    }

    /// Returns the time after which nothing arrives. That is the end of the trace, unless the trace is a list of jobs: it
    /// then ends with the last recorded end of a job, and its last submission counts.
    pub(crate) fn arrivals_end_us(&self) -> u64 {
        let end_us = self.own_end_us.unwrap_or(self.window_us().1);
        let is_list = self.name.traits().is_job_table || self.name.traits().is_job_log;
        let totals = self.recording.totals();
        if !is_list || self.synthetic.is_some() || totals.has_dependencies {
            return end_us;
        }
        totals.last_submit_us.unwrap_or(0).min(end_us)
    }

    /// Returns the window as it is after [`Work::run_until`].
    pub(crate) fn window_until_us(&self, until_us: Option<u64>) -> (u64, u64) {
        let (begin_us, end_us) = self.window_us();
        (begin_us, until_us.filter(|_| self.synthetic.is_none()).unwrap_or(end_us))
    }

    /// Checks that the trace has a schedule of its own. Whether a log has starts is known only once it is read.
    pub(crate) fn check_recorded(&self) -> anyhow::Result<()> {
        let History { source, .. } = &self.recording;
        ensure!(
            !self.lacks_speeds(),
            "{source}: its work is in steps, and the recorded schedule needs run times"
        );
        ensure!(
            self.recording.has_recorded_schedule() || !self.name.traits().is_job_log,
            problem!(
                UnfitTrace,
                "{source}: the recorded schedule is unknown: that takes the submission and the start of the jobs, and no {--from}",
                source
            )
        );
        Ok(())
    }

    /// Lets replays follow the trace's own schedule. That of a log goes on to its last end if it `drains`.
    ///
    /// # Errors
    /// If a log has no starts.
    pub fn follow_record(&mut self, drains: bool) -> anyhow::Result<()> {
        self.check_recorded()?;
        self.scenario.is_recorded = true;
        self.scenario.drains = drains && !self.recording.log.starts.is_empty();
        let mut count = 0;
        if !self.recording.log.starts.is_empty() {
            self.change_numbered(&mut |piece| {
                count += piece.history.decide_by_starts();
                piece.decision_ranks.clear();
            })?;
        }
        if count > 0 {
            self.warnings.push(Warning::JobsWithoutStart { count });
        }
        Ok(())
    }

    /// Deals the machines to the racks of `--racks` again, after their number has changed.
    fn even_out_racks(&mut self) {
        if let Some(count) = self.rack_count {
            crate::operations::assign_racks(&mut self.recording.cell, count);
        }
    }

    /// Lets replays end at a time, which may be after the last row.
    pub(crate) fn run_until(&mut self, until_us: u64) {
        if self.synthetic.is_none() && !self.scenario.is_recorded {
            self.own_end_us = Some(std::mem::replace(&mut self.recording.end_us, until_us));
        } else if self.window_us().1 < until_us {
            self.warnings.push(Warning::UntilNotReached);
        }
    }

    /// Lets prepared work run on to a fixed time, instead of until nothing runs.
    pub fn end_drain_at(&mut self, until_us: u64) {
        self.scenario.drains = false;
        self.run_until(until_us.max(self.window_us().1));
    }

    /// Whether [`Work::draw_jobs`] gives independent replications of a model, and not bootstrap
    /// resamples of one trace.
    #[must_use]
    pub fn is_generated(&self) -> bool {
        self.steady.is_some() || self.synthetic.is_some()
    }

    /// Draws other jobs of the same kind, as many as arrived.
    ///
    /// # Errors
    /// If the work is on disk, and cannot be read or written.
    pub fn draw_jobs(&mut self, seed: u64) -> Result<(), TraceError> {
        if let Some((steady, from)) = &mut self.steady {
            steady.seed = scheduler::mix(steady.seed) ^ seed;
            self.recording = steady.history(from, self.recording.end_us);
            return Ok(());
        }
        match &mut self.synthetic {
            Some(spec) => spec.seed = scheduler::mix(spec.seed) ^ seed,
            None => self.change_numbered(&mut |piece| {
                let copies = what_if::draw_jobs(&mut piece.history, seed);
                piece.add_copies(&copies);
            })?,
        }
        Ok(())
    }

    /// Changes the work that arrives to `factor` times as much.
    pub(crate) fn change_load(&mut self, factor: Factor, seed: u64) -> Result<(), TraceError> {
        match &mut self.synthetic {
            Some(spec) => spec.load *= factor.value(),
            None => self.change_numbered(&mut |piece| {
                let copies = what_if::change_load(&mut piece.history, factor, seed);
                piece.add_copies(&copies);
            })?,
        }
        Ok(())
    }

    /// Replays the work under a policy. With `pauses`, the observer now and then gets a state from
    /// which the replay can go on, as `paused`.
    ///
    /// # Errors
    /// If the replay loses tasks, makes no progress or breaks an invariant, or if its result is invalid.
    pub fn replay(
        &self,
        options: &Options,
        watch: &mut dyn Watch,
        pauses: bool,
        paused: Option<Paused>,
    ) -> Result<Report, Failure> {
        let mut stretches = self.stretches(pauses, paused.as_ref());
        let mut report = if options.autoscaling.is_some() {
            let mut second = self.stretches(pauses, paused.as_ref().and_then(Paused::baseline));
            let copies: [&mut dyn Stretches; 2] = [stretches.as_mut(), second.as_mut()];
            replay_autoscaled(copies, options, &self.scenario, watch, pauses, paused)?
        } else {
            replay_in_stretches(stretches.as_mut(), options, &self.scenario, watch, paused)?
        };
        // A replay that its observer or a search has ended early is not taken for a result.
        if self.scenario.probe.is_none() && !watch.is_over() {
            let strictness = Strictness { edition: self.edition, is_lenient: self.is_lenient };
            strictness.check_warnings(&report.warnings).map_err(Failure::Stopped)?;
        }
        report.offered_load = match self.loads.get(&load::follows_usage(options)) {
            _ if self.rents(options) => None,
            None if self.measures_load && !watch.is_over() => Some(self.offered_load(options)?),
            known => known.copied(),
        };
        if let Some((load, wanted)) = report.offered_load.zip(self.wanted_load)
            && (load.value / wanted - 1.0).abs() > 0.01
        {
            report.warnings.push(Warning::OfferedLoadMissed { load: load.value, wanted });
        }
        // A window of a running cell always ends with a short queue, which the report counts.
        if !self.name.traits().is_job_log && report.tasks.waiting * 100 < report.tasks.begun {
            report.warnings.retain(|warning| !matches!(warning, Warning::TasksLeftWaiting { .. }));
        }
        // A search ends at the edge of overload, and a batch queue is there to absorb it.
        let is_of_a_log = self.scenario.is_recorded && !self.recording.log.starts.is_empty();
        let queues = is_of_a_log
            || self.recording.gangs
            || self.scenario.queueing.settings.discipline.is_some();
        let load = report.offered_load.filter(|_| self.scenario.probe.is_none() && !queues);
        let overload = load.and_then(|load| load.overload(&report));
        report.warnings.extend(overload.into_iter().chain(self.warnings.iter().cloned()));
        if self.has_band_ratios {
            report.accounting = "reclaimed-by-band";
        }
        Ok(report)
    }

    /// Returns the work in stretches, from the beginning or from a pause.
    #[must_use]
    pub fn stretches(&self, pauses: bool, paused: Option<&Paused>) -> Box<dyn Stretches + '_> {
        if let Some(stream) = &self.stream {
            return Box::new(streamed::Streamed::new(self, stream, pauses, paused));
        }
        let Some(spec) = &self.synthetic else {
            let pause_every_us = pauses.then_some(PAUSE_EVERY_US);
            return Box::new(Whole { history: &self.recording, pause_every_us });
        };
        let mut synthetic = Synthetic::new(self.recording.clone(), spec);
        synthetic.end_at(self.until_us);
        if let Some(paused) = paused {
            synthetic.go_to(paused);
        }
        Box::new(synthetic)
    }
}
