//! One run of `replay`, `pack`, `compact` or an inflation as named numbers: what a study repeats.
//!
//! In: the options of one of these commands, a trace that was read once for many runs, and a seed. Out:
//! [`Measured`]. [`Setup::check`] refuses all that can be refused without running.
//!
//! - `inflation`: the run that only studies have.
//! - `names`: the names, labels and units of the numbers.
//! - `observe`: repeats a run for somebody who looks at its tasks and machines.
//! - `settings`: the settings of a run with all defaults, and with what its policy brings.
//! - `sizing`: one size of the cell for several runs.
//! - `values`: the numbers of a report.

mod inflation;
pub mod names;
pub mod observe;
pub mod settings;
mod sizing;
pub mod values;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;

use anyhow::{Context, ensure};
use cell::{Cell, JobKind};
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, FromArgMatches};
use rand::RngExt;
use replay::both::Both;
use replay::offered_load::machine_count;
use replay::{Options, Report, Watch};
use scheduler::{Policy, QueueOrder};
use traces::Trace;
use traces::stream::Sizes;
use warnings::{Problem, problem};
use xxhash_rust::xxh3::Xxh3;

use self::inflation::InflateShape;
pub use self::names::{Form, Quantity, main_metrics, quantity};
use self::values::Extent;
pub use self::values::{Curve, Measured, Number};
use crate::args::{CompactShape, PackShape, QueueName, StartName, TraceArgs, something_runs};
use crate::kube::final_drain::LastState;
use crate::kube::real::{self, RealScheduler};
use crate::metered::Coverage;
use crate::problems::{OfOption, problem_of};
use crate::run::{Edition, Run, RunConfig, Strictness};
use crate::transform::{Transform, TransformArgs, compact_transformed};
use crate::work::{Work, is_enough, load_strictly};
use crate::workload::{self, Purpose};
use crate::{Compaction, Start, kube, notes, pack, slots};

/// A command of `fauxmaster` whose result is numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command {
    /// `fauxmaster replay`.
    Replay,
    /// `fauxmaster pack`.
    Pack,
    /// `fauxmaster compact`.
    Compact,
    /// Tasks arrive until they have asked for more GPUs than the cell has. Only studies have this command.
    Inflate,
}

impl Command {
    /// Returns a parser of the options that decide the command's result, for [`Setup::new`].
    #[must_use]
    pub fn parser(self) -> clap::Command {
        let parser = clap::Command::new("fauxmaster").no_binary_name(true).disable_help_flag(true);
        match self {
            Self::Replay => RunConfig::augment_args(parser),
            Self::Pack => PackShape::augment_args(parser),
            Self::Compact => TransformArgs::augment_args(CompactShape::augment_args(parser)),
            Self::Inflate => InflateShape::augment_args(parser),
        }
    }

    /// Does the same for the options of an edition.
    #[must_use]
    pub fn parser_of(self, edition: Edition) -> clap::Command {
        edition.adapt(self.parser())
    }
}

/// The options of a command, with their defaults.
#[derive(Clone, Debug)]
pub struct Setup {
    shape: Shape,
    /// Whether a seed also draws the jobs.
    resamples: bool,
    /// The arguments that state the defaults of a packing.
    defaults: Vec<String>,
    /// What takes the place of the offered load.
    size: Option<crate::work::Size>,
    edition: Edition,
}

#[derive(Clone, Debug)]
enum Shape {
    Replay(Box<Run>),
    Pack(PackShape),
    Compact(CompactShape, TransformArgs),
    Inflate(InflateShape),
}

/// A run, or its check, that is given a custom policy if it names one, and an observer.
pub type WithPolicy<'a> =
    &'a mut dyn FnMut(Option<Policy>, &mut dyn Watch) -> anyhow::Result<Measured>;

/// A trace that was read.
#[derive(Debug)]
pub struct Input(Read);

#[derive(Debug)]
enum Read {
    History(Box<Work>),
    Moment(Box<Trace>),
}

impl Input {
    pub(crate) fn history(&self) -> Option<&traces::history::History> {
        match &self.0 {
            Read::History(work) => Some(&work.recording),
            Read::Moment(_) => None,
        }
    }

    /// Returns the SHA-256 of the files that were read.
    #[must_use]
    pub fn sha256(&self) -> &str {
        match &self.0 {
            Read::History(work) => &work.recording.sha256,
            Read::Moment(trace) => &trace.sha256,
        }
    }

    /// Returns a hash of the usage that only metrics see, which is empty without such usage.
    #[must_use]
    pub fn usage_sha256(&self) -> &str {
        match &self.0 {
            Read::History(work) => &work.usage_sha256,
            Read::Moment(_) => "",
        }
    }

    /// Checks that the memory holds so many runs at a time.
    pub fn check_memory(&self, run_count: usize) -> anyhow::Result<()> {
        match &self.0 {
            Read::History(work) => Ok(work.check_memory(run_count)?),
            Read::Moment(_) => Ok(()),
        }
    }

    /// Whether resamples are independent replications of a model, and not bootstrap resamples.
    #[must_use]
    pub fn is_generated(&self) -> bool {
        matches!(&self.0, Read::History(work) if work.is_generated())
    }

    /// Returns the reader's warnings; none for a bundled trace.
    #[must_use]
    pub fn notes(&self) -> Vec<String> {
        match &self.0 {
            Read::History(work) => notes::spelled_lines(
                &traces::remarks::own_findings(&work.recording),
                warnings::Spelling::CommandLine,
            ),
            Read::Moment(trace) => notes::notes(trace, &[], Start::Empty),
        }
    }
}

impl Setup {
    /// Takes the options that the [parser of an edition](Command::parser_of) has read.
    ///
    /// # Errors
    /// If they exclude each other.
    pub fn new(
        command: Command,
        matches: &ArgMatches,
        resamples: bool,
        edition: Edition,
    ) -> anyhow::Result<Self> {
        let shape = match command {
            Command::Replay => Shape::Replay(Box::new(
                RunConfig { edition, ..RunConfig::from_arg_matches(matches)? }.resolve()?,
            )),
            Command::Pack => Shape::Pack(PackShape::from_arg_matches(matches)?),
            Command::Inflate => Shape::Inflate(InflateShape::from_arg_matches(matches)?),
            Command::Compact => Shape::Compact(
                CompactShape::from_arg_matches(matches)?,
                TransformArgs::from_arg_matches(matches)?,
            ),
        };
        let is_default = |id: &&str| matches.value_source(id) == Some(ValueSource::DefaultValue);
        let stated = |id: &str| {
            let value = matches.get_raw(id)?.next()?.to_str().filter(|&value| value != "false")?;
            Some(format!("--{}={value}", id.replace('_', "-")))
        };
        let ids = matches.ids().map(clap::Id::as_str).filter(|id| !["trace", "seed"].contains(id));
        let defaults = ids.filter(is_default).filter_map(stated).collect();
        Ok(Self { shape, resamples, defaults, size: None, edition })
    }

    fn strictness(&self) -> Strictness {
        let is_lenient = match &self.shape {
            Shape::Replay(run) => return run.strictness(),
            Shape::Pack(shape) => shape.trace.lenient,
            Shape::Compact(shape, _) => shape.trace.lenient,
            Shape::Inflate(shape) => shape.trace.lenient,
        };
        Strictness { edition: self.edition, is_lenient }
    }

    /// Returns the setup with the defaults that depend on the content of the trace. `custom` takes the place of the named
    /// policy.
    ///
    /// # Errors
    /// As [`Setup::check`].
    pub fn settled(&self, input: &Input, custom: Option<Policy>) -> anyhow::Result<Self> {
        let (mut setup, custom) = (self.clone(), self.with_model_of_real(custom));
        match (&mut setup.shape, &input.0) {
            (Shape::Replay(run), Read::History(work)) => {
                **run = run.settled(work, &run.options(custom)?.policy)?;
            }
            (
                Shape::Pack(PackShape { policy, .. })
                | Shape::Compact(CompactShape { policy, .. }, _),
                _,
            ) if policy.queue.is_none() => {
                let (queue, name) = match policy.policy(custom)?.queue {
                    QueueOrder::Fifo => (QueueName::Fifo, "fifo"),
                    QueueOrder::RoundRobin => (QueueName::RoundRobin, "round-robin"),
                };
                policy.queue = Some(queue);
                setup.defaults.push(format!("--queue={name}"));
            }
            _ => {}
        }
        Ok(setup)
    }

    /// Returns arguments that state the settings which the options have left to a default. They may state others too.
    #[must_use]
    pub fn settings(&self) -> Vec<String> {
        self.replay().map_or_else(|| self.defaults.clone(), Run::settings)
    }

    /// Returns the description of a replay.
    pub fn replay(&self) -> Option<&Run> {
        match &self.shape {
            Shape::Replay(run) => Some(run),
            Shape::Pack(_) | Shape::Compact(..) | Shape::Inflate(_) => None,
        }
    }

    /// Returns a text that is the same for setups that read the same carbon and spot tables in the same way.
    #[must_use]
    pub fn series_key(&self) -> String {
        let tables = self.replay().map(|run| [&run.carbon, &run.spot_series]);
        format!("{} {tables:?}", self.input_key())
    }

    /// Says how the carbon and spot tables are read.
    #[must_use]
    pub fn series_notes(&self, input: &Input) -> Vec<String> {
        match (self.replay(), &input.0) {
            (Some(run), Read::History(work)) => run.series_notes(work),
            _ => Vec::new(),
        }
    }

    /// Returns the name of the policy.
    #[must_use]
    pub fn policy(&self) -> &str {
        match &self.shape {
            Shape::Replay(run) => run.policy_name(),
            Shape::Pack(shape) => &shape.policy.policy,
            Shape::Compact(shape, _) => &shape.policy.policy,
            Shape::Inflate(shape) => &shape.policy,
        }
    }

    /// Returns the name of the trace.
    #[must_use]
    pub fn trace(&self) -> String {
        let of = |args: &TraceArgs| match &args.manifests {
            Some(folder) => format!("manifests:{folder}"),
            None => args.trace.clone(),
        };
        match &self.shape {
            Shape::Replay(run) => run.trace.clone(),
            Shape::Pack(shape) => of(&shape.trace),
            Shape::Compact(shape, _) => of(&shape.trace),
            Shape::Inflate(shape) => of(&shape.trace),
        }
    }

    /// Returns a text that is the same for setups of one build that read the same [`Input`].
    #[must_use]
    pub fn input_key(&self) -> String {
        match &self.shape {
            Shape::Replay(run) => run.input_key(),
            Shape::Pack(_) | Shape::Compact(..) | Shape::Inflate(_) => {
                format!("{:?} {}", self.strictness(), self.trace())
            }
        }
    }

    /// Returns a text that is the same for setups of one build that mean the same, whether or not they
    /// spell out a default. It has the content of a policy's configuration file.
    ///
    /// # Errors
    /// If that file cannot be read.
    pub fn fingerprint(&self) -> anyhow::Result<String> {
        if let Shape::Replay(run) = &self.shape {
            return Ok(format!("{} {}", run.key()?, self.resamples));
        }
        let file = kube::config::text_of(self.policy()).of_option("policy")?;
        Ok(format!("{:?} {} {file:?}", self.shape, self.resamples))
    }

    /// Returns a hash of the real kube-scheduler and its configuration; empty if the policy names none.
    ///
    /// # Errors
    /// If it does not run, or is too old.
    pub fn scheduler_fingerprint(&self) -> anyhow::Result<String> {
        self.real()?.map_or(Ok(String::new()), |real| real.fingerprint())
    }

    fn real(&self) -> anyhow::Result<Option<RealScheduler>> {
        match &self.shape {
            Shape::Replay(run) => run.real_scheduler(),
            Shape::Pack(shape) => RealScheduler::for_packing(&shape.policy),
            Shape::Compact(..) | Shape::Inflate(_) => Ok(None),
        }
    }

    /// Reads the trace. A long one may stay [on disk](Run::read_streamed).
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn read(&self) -> anyhow::Result<Input> {
        Ok(Input(match &self.shape {
            Shape::Replay(run) => {
                let mut work = run.read_streamed(Sizes::USUAL)?;
                work.measures_load = false;
                Read::History(Box::new(work))
            }
            Shape::Pack(_) | Shape::Compact(..) | Shape::Inflate(_) => {
                Read::Moment(Box::new(load_strictly(&self.trace(), self.strictness())?))
            }
        }))
    }

    /// Checks the options against the trace. `custom` takes the place of the named policy.
    ///
    /// # Errors
    /// If a run would refuse them. The message names an option as `--name`, unless it is about the policy.
    ///
    /// # Panics
    /// If `input` is that of another command.
    pub fn check(&self, input: &Input, custom: Option<Policy>) -> anyhow::Result<()> {
        let custom = self.with_model_of_real(custom);
        match (&self.shape, &input.0) {
            (Shape::Replay(run), Read::History(work)) => {
                let options = run.options(custom)?;
                if run.is_recorded() {
                    ensure!(
                        !self.resamples,
                        problem!(Conflict, "{--resample} cannot change the {--recorded} schedule")
                    );
                    return work.check_recorded();
                }
                run.check_for(work, &options)?;
                run.check_ahead(work, &options)
            }
            (Shape::Pack(shape), Read::Moment(trace)) => {
                let options = shape.options(custom)?;
                real::check_cell(self.policy(), &trace.cell)?;
                slots(trace, &options).map_err(|cause| {
                    problem!("{--machines}, {--clone} and {--start}: {cause}", cause)
                })?;
                if shape.start == StartName::Empty {
                    something_runs(trace, problem!(" ({--start=recorded} packs them)"))
                        .of_option("trace")?;
                }
                ensure!(
                    !self.resamples || shape.start == StartName::Empty,
                    problem!(
                        MissingOption,
                        "{--resample} needs {--start=empty}: a copy of a job has no recorded machines"
                    )
                );
                self.check_resample(&trace.cell)
            }
            (Shape::Compact(shape, changes), Read::Moment(trace)) => {
                let options = shape.options(custom)?;
                changes.check(&options)?;
                changes.rules.check_for(trace, &options)?;
                something_runs(trace, Problem::default()).of_option("trace")?;
                Compaction::check(&workload::from_scratch(trace), &options).map_err(|error| {
                    problem!(
                        UnfitTrace,
                        "{--pending-allowance} and {--trace}: {cause}",
                        cause = problem_of(&error.into())
                    )
                })?;
                self.check_resample(&trace.cell)
            }
            (Shape::Inflate(shape), Read::Moment(trace)) => {
                ensure!(
                    !self.resamples,
                    problem!(
                        Conflict,
                        "{--resample}: an inflation draws its tasks by the seed already"
                    )
                );
                shape.policy_or(custom)?;
                Ok(crate::arrivals(trace, 0, 0).map(drop).of_option("trace")?)
            }
            _ => panic!("the trace was read for another command"),
        }
    }

    /// Lets the model take the place of a real kube-scheduler, which need not be there when its record is verified.
    fn with_model_of_real(&self, custom: Option<Policy>) -> Option<Policy> {
        let is_real = real::is_named(self.policy())
            && matches!(self.shape, Shape::Replay(_) | Shape::Pack(_));
        custom.or(is_real.then(|| {
            Policy::kubernetes(self.policy().to_owned(), scheduler::kube::Profile::v1_36())
        }))
    }

    fn check_resample(&self, cell: &Cell) -> anyhow::Result<()> {
        let is_plain =
            || cell.kube.is_none() && cell.jobs.iter().all(|job| job.kind == JobKind::Job);
        ensure!(
            !self.resamples || is_plain(),
            problem!(
                UnfitTrace,
                "{--resample} draws jobs one by one, but alloc sets and Kubernetes' pods refer to each other"
            )
        );
        Ok(())
    }

    /// Runs the command with a seed. `watch` follows a replay.
    ///
    /// # Errors
    /// If the workload does not fit, or an offered load cannot be reached.
    ///
    /// # Panics
    /// As [`Setup::check`].
    pub fn run(
        &self,
        input: &Input,
        seed: u64,
        custom: Option<Policy>,
        watch: &mut dyn Watch,
    ) -> anyhow::Result<Measured> {
        match self.real()? {
            Some(real) => self.run_real(input, seed, &real, watch),
            None => self.run_policy(input, seed, custom, watch),
        }
    }

    /// Does the same as [`Setup::run`] for a custom policy that serves one replay. `afresh` calls its argument with a new
    /// instance and its observer, as often as a search for the fewest machines needs one.
    ///
    /// # Errors
    /// Also if `afresh` fails.
    pub fn run_afresh(
        &self,
        input: &Input,
        seed: u64,
        afresh: &dyn Fn(WithPolicy<'_>) -> anyhow::Result<Measured>,
    ) -> anyhow::Result<Measured> {
        let afresh = |with_policy: WithPolicy<'_>| {
            let measured = afresh(with_policy)?;
            // Only the host knows what its policy has done wrong.
            let of_policy = measured.warning_codes.iter().filter(|it| it.is_about_custom_policy());
            self.strictness().check_warnings(of_policy)?;
            anyhow::Ok(measured)
        };
        let share = self.replay().and_then(|run| Some((run.with_seed(seed), run.fewest_machines?)));
        let (Some((run, share)), Read::History(work)) = (share, &input.0) else {
            return afresh(&mut |custom, watch| self.run(input, seed, custom, watch));
        };
        let mut options = None;
        afresh(&mut |custom, _| {
            options = Some(run.options(custom)?);
            Ok(Measured::default())
        })?;
        let options = options.context("the host did not run the policy")?;
        let (run, mut work) = (run.settled(work, &options.policy)?, self.drawn(work, seed)?);
        let plain = options_for_demand(&run, &run.prepare_for(&mut work, options)?)?;
        // The result on each number of machines that was enough, or that was tried last.
        let mut results = BTreeMap::new();
        let mut replay = |work: &Work, is_last: bool| {
            let mut kept = None;
            let measured = afresh(&mut |custom, watch| {
                let (options, began) = (run.options(custom)?, cpu_seconds());
                let report = kept.insert(work.replay(&options, watch, false, None)?);
                let decision_s = Some((cpu_seconds() - began) / report.tasks.begun.max(1) as f64);
                ensure!(!watch.is_over(), "stopped");
                Ok(Measured { decision_s, ..measure_replay(report, work, &options, watch) })
            })?;
            let report = kept.context("the host did not run the policy")?;
            if is_enough(&report) || is_last {
                results.insert(machine_count(&work.recording), measured);
            }
            Ok(report)
        };
        if work.take_fewest_machines(&plain, share, |candidate| replay(candidate, false))?.is_none()
        {
            replay(&work, true)?;
        }

        let mut best = results
            .remove(&machine_count(&work.recording))
            .expect("the search ends on machines that it has tried");
        best.warn(work.warnings);
        Ok(best)
    }

    fn drawn(&self, work: &Work, seed: u64) -> anyhow::Result<Work> {
        let mut work = work.clone();
        work.fixed_size = self.size;
        // The load of a run that takes the size of another may be far from the one that it names.
        work.measures_load = work.edition == Edition::Current
            && self.replay().is_some_and(|run| run.offered_load().is_some());
        if self.resamples {
            work.draw_jobs(seed)?;
        }
        Ok(work)
    }

    /// Does the same as [`Setup::run`] by the recorded decisions of a real kube-scheduler, and checks each.
    ///
    /// # Errors
    /// Also if the record is of another run.
    pub fn follow(
        &self,
        input: &Input,
        seed: u64,
        decisions: &str,
        watch: &mut dyn Watch,
    ) -> anyhow::Result<Measured> {
        self.run_real(input, seed, &RealScheduler::following(self.policy(), decisions)?, watch)
    }

    fn run_real(
        &self,
        input: &Input,
        seed: u64,
        real: &RealScheduler,
        watch: &mut dyn Watch,
    ) -> anyhow::Result<Measured> {
        let measured = self.run_policy(input, seed, Some(real.policy()), watch)?;
        Ok(Measured { decisions: Some(real.finish()?), ..measured })
    }

    fn run_policy(
        &self,
        input: &Input,
        seed: u64,
        custom: Option<Policy>,
        watch: &mut dyn Watch,
    ) -> anyhow::Result<Measured> {
        let drawn = |trace: &Trace| self.resamples.then(|| resample(trace, seed));
        match (&self.shape, &input.0) {
            (Shape::Replay(run), Read::History(work)) => {
                let (run, mut work) = (run.with_seed(seed), self.drawn(work, seed)?);
                // A custom policy serves one replay, so it cannot be asked again for a drain.
                let may_drain = custom.is_none();
                let options = run.prepare(&mut work, run.options(custom)?)?;
                let mut last_state = LastState::of(&work, &options).filter(|_| may_drain);
                let report = match &mut last_state {
                    Some(state) => {
                        work.replay(&options, &mut Both::new(state, watch), false, None)?
                    }
                    None => work.replay(&options, watch, false, None)?,
                };
                let mut measured = measure_replay(&report, &work, &options, watch);
                if let Some(drain) = last_state.and_then(|state| state.drain(&options.policy, seed))
                {
                    measured.add_drain(&drain);
                }
                Ok(measured)
            }
            (Shape::Pack(shape), Read::Moment(trace)) => {
                let options = crate::PackOptions { seed, ..shape.options(custom)? };
                let drawn = drawn(trace);
                let mut measured =
                    values::of_packing(&pack(drawn.as_ref().unwrap_or(trace), &options)?);
                measured.warn(notes::version_hint(trace, &options.policy));
                Ok(measured)
            }
            (Shape::Compact(shape, transform), Read::Moment(trace)) => {
                let options = crate::CompactOptions { seed, ..shape.options(custom)? };
                let drawn = drawn(trace);
                let trace = drawn.as_ref().unwrap_or(trace);
                let mut transform = *transform;
                transform.rules.censors = transform.rules.pending_share.is_some()
                    && transform.transform == Transform::None;
                let compacted = compact_transformed(trace, &options, transform, &|_| ())
                    .map_err(|it| transform.rules.explain(it))?;
                let mut measured = values::of_compaction(&compacted, trace.cell.machines.len());
                measured.warn(compacted.costs.warning(&trace.cell));
                measured.warn(notes::version_hint(trace, &options.policy));
                Ok(measured)
            }
            (Shape::Inflate(shape), Read::Moment(trace)) => shape.measure(trace, seed, custom),
            _ => panic!("the trace was read for another command"),
        }
    }
}

/// Returns the options with which a search measures the demand. That replay has no limits, and asks no policy.
fn options_for_demand(run: &Run, of_policy: &Options) -> anyhow::Result<Options> {
    run.options_of(Policy::by_name("best-fit")?, of_policy.accounting)
}

/// Returns the numbers of a report, which the observer gets too.
fn measure_replay(
    report: &Report,
    work: &Work,
    options: &Options,
    watch: &mut dyn Watch,
) -> Measured {
    watch.reported(report);
    let coverage = work.has_standing_costs(options).then(|| Coverage::of(report));
    let arrivals_end_s = work.arrivals_end_us() as f64 / 1e6;
    let extent = Extent {
        warm_up_s: report.warm_up_s,
        arrivals_s: (arrivals_end_s - report.begin_s - report.warm_up_s).max(0.0),

        begins_warm: work.scenario.is_recorded || work.recording.cell.kube.is_some(),
    };
    Measured { coverage, extent: Some(extent), ..values::of_replay(report) }
}

/// Returns a hash of a program's file, which tells builds apart. It is XXH3 with 128 bits, because SHA-256 would
/// add half a second to every start.
///
/// # Errors
/// If the file cannot be read.
pub fn program_hash(path: &Path) -> io::Result<String> {
    let (mut file, mut hash) = (BufReader::with_capacity(1 << 20, File::open(path)?), Xxh3::new());
    while let part @ [_, ..] = file.fill_buf()? {
        hash.update(part);
        let length = part.len();
        file.consume(length);
    }
    Ok(format!("{:032x}", hash.digest128()))
}

/// Returns the CPU time of this thread.
pub(crate) fn cpu_seconds() -> f64 {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

/// Draws as many jobs as the trace has, with replacement, in the order of their submission.
fn resample(trace: &Trace, seed: u64) -> Trace {
    let jobs = &trace.cell.jobs;
    let mut generator = workload::generator(seed, Purpose::Arrivals, 0);
    let mut drawn: Vec<usize> =
        (0..jobs.len()).map(|_| generator.random_range(0..jobs.len())).collect();
    drawn.sort_unstable();
    let jobs = drawn.into_iter().map(|index| jobs[index].clone()).collect();
    Trace { cell: Cell { jobs, ..trace.cell.clone() }, ..trace.clone() }
}
