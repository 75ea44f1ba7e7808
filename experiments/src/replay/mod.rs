//! The replay experiment: the same hours of a cell under several policies or queues.
//!
//! In: a [`ReplayDesign`] and the events of the trace that it names. Out: a [`ReplayRun`], from which
//! [`results`], figures ([`crate::plot::over_time`]) and [`page`] are made. The result is the same
//! on any number of threads.
//!
//! Every policy gets the recorded arrivals once. For the confidence intervals it also gets bootstrap
//! resamples of the jobs, because one trace is one sample, however many tasks it has. All policies get
//! the same resamples and the same machines, at each offered load.

mod autoscaling;
pub mod design;
pub mod effects;
pub(crate) mod explore;
pub(crate) mod fewest_nodes;
pub mod output;
pub mod page;
pub mod results;
pub(crate) mod table;
pub(crate) mod verdict;

use std::borrow::Borrow;
use std::collections::BTreeSet;
use std::num::NonZeroUsize;

use anyhow::Context;
use fauxmaster::focus::Focus;
use fauxmaster::kube::config::find_policy;
use fauxmaster::kube::final_drain::{FinalDrain, LastState};
use fauxmaster::policy_files;
use fauxmaster::replay::FactorArg;
use fauxmaster::run::{Run, RunConfig};
use fauxmaster::scenario::check_recorded;
use fauxmaster::work::Work;
use rayon::prelude::*;
use replay::failure::Failure;
use replay::replayed::Replayed;
use replay::{Options, Report, Scenario, Unbalanced};
use scheduler::{Accounting, UnknownPolicy};
use serde::{Deserialize, Serialize};
use traces::Doctor;
use warnings::Warning;

use self::design::ReplayDesign;
use self::results::ReplayResults;
pub use crate::compat::{ReplayFlags, ReplaySettings, load};
use crate::manifest::Seeds;
use crate::output::Output;
use crate::presets::{Preset, Spec};
use crate::report::{Contents, Repeatable, STORED_FLAGS, StoredResults};
use crate::run::Progress;
use crate::study::runner::Runner;
use crate::threads::pairs;

/// Maximum number of draws. A limit of this program: beyond it an interval hardly narrows.
pub const SEEDS_MAX: usize = 100;

/// Reason why there are no results.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// There are too many draws.
    #[error("--seeds {0} is not in 0..={SEEDS_MAX}")]
    Seeds(usize),
    /// A policy does not exist.
    #[error("--policies")]
    UnknownPolicy(#[from] UnknownPolicy),
    /// A policy is named twice.
    #[error("--policies names {0} twice")]
    Twice(String),
    /// The threads cannot be started.
    #[error("cannot start threads")]
    Threads(#[from] rayon::ThreadPoolBuildError),
    /// An option of the replay is out of range.
    #[error("{0:#}")]
    Options(#[from] anyhow::Error),
    /// The replay lost tasks.
    #[error(transparent)]
    Unbalanced(#[from] Unbalanced),
}

/// Flags that have been checked.
#[derive(Clone, Debug)]
pub struct ReplayPlan {
    /// Flags as the user gave them.
    pub flags: ReplayFlags,
    design: ReplayDesign,
    /// The run of the first policy, with the options of all queues.
    run: Run,
    /// The run under each queue, with the options of each policy.
    queues: Vec<(Run, Vec<Options>)>,
}

/// A queue's workload, with the name and the options of each policy's row.
type Prepared = (Work, Vec<(String, Options)>);

impl ReplayPlan {
    /// Checks the policies of a design that is resolved.
    pub(crate) fn of_design(mut design: ReplayDesign) -> Result<Self, ReplayError> {
        if design.seeds > SEEDS_MAX {
            return Err(ReplayError::Seeds(design.seeds));
        }
        design.config.offered_load.sort_by_key(|load| load.0.0);
        design.config.offered_load.dedup();
        let run = design.config.clone().unchecked(&design.policies);
        let mut seen = BTreeSet::new();
        let mut queues =
            Vec::from_iter(design.queues.iter().map(|it| (run.with_queue(it), Vec::new())));
        queues.extend(design.queues.is_empty().then(|| (run.clone(), Vec::new())));
        for name in &design.policies {
            if name == Scenario::RECORDED {
                check_recorded(&run.trace)?;
                continue;
            }
            if !policy_files::is_named(name) {
                find_policy(name.strip_suffix(Options::OPTIMISED).unwrap_or(name))?;
            }
            for (run, options) in &mut queues {
                options.push(run.with_policy(name).options(None)?);
            }
            if !seen.insert(name) {
                return Err(ReplayError::Twice(name.clone()));
            }
        }
        if seen.is_empty() {
            return Err(anyhow::anyhow!(
                "--policies names no policy to compare with the recorded schedule"
            )
            .into());
        }
        Ok(Self { flags: (&design).into(), design, run, queues })
    }

    pub(crate) const fn design(&self) -> &ReplayDesign {
        &self.design
    }

    /// Returns what all policies share.
    pub(crate) const fn shared(&self) -> &Run {
        &self.run
    }

    /// Replays the trace's own schedule, if it has one, with the trace unchanged.
    fn recorded(&self, work: &Work) -> anyhow::Result<Option<Replayed>> {
        let has_starts = self.design.follows_workload && !work.recording.log.starts.is_empty();
        let is_named = self.design.policies.iter().any(|it| it == Scenario::RECORDED);
        if !(has_starts || is_named || self.run.trace_name().traits().has_decisions) {
            return Ok(None);
        }
        let Options { policy, accounting, never_ran, warm_up_us, sample_every_us, .. } =
            self.queues[0].1[0].clone();
        // Stranded resources and the offered load need an accounting, which the trace lacks.
        let accounting =
            if accounting == Accounting::Recorded { Accounting::Limits } else { accounting };
        let mut options =
            Options { never_ran, warm_up_us, sample_every_us, ..Options::new(policy, accounting) };
        if work.recording.cell.kube.is_some() {
            options.after_eviction = replay::AfterEviction::Restart;
        }
        let mut work = work.clone();
        work.follow_record(self.run.drain)?;
        Ok(Some(work.try_replay(&options, &mut (), false, None)?))
    }

    /// Returns the workload of a resample at an offered load, for each queue.
    fn prepare(
        &self,
        work: &Work,
        load: Option<FactorArg>,
        draw: u64,
    ) -> anyhow::Result<Vec<Prepared>> {
        let seed = self.flags.seed.wrapping_add(draw);
        let prepare = |(run, options): &(Run, Vec<Options>)| {
            let (mut work, count) = (work.clone(), options.len());
            let options = Vec::from_iter(options.iter().map(|it| Options { seed, ..it.clone() }));
            if draw > 0 {
                work.try_draw_jobs(seed)?;
            }
            self.at(run, load).prepare_for(&mut work, &options)?;
            let name = |options: &Options| match (self.queues.len(), count) {
                (1, _) => options.name(),
                (_, 1) => run.queue().to_owned(),
                _ => format!("{}/{}", options.name(), run.queue()),
            };
            Ok((work, options.into_iter().map(|it| (name(&it), it)).collect()))
        };
        self.queues.iter().map(prepare).collect()
    }

    fn rows_of<'a>(&'a self, prepared: &'a [Prepared]) -> Vec<Row<'a>> {
        let mut rows = Vec::new();
        for ((run, _), (work, policies)) in self.queues.iter().zip(prepared) {
            rows.extend(policies.iter().map(|(name, options)| Row { name, run, work, options }));
        }
        rows
    }

    fn at(&self, run: &Run, load: Option<FactorArg>) -> Run {
        let config =
            RunConfig { offered_load: load.into_iter().collect(), ..RunConfig::clone(run) };
        config.unchecked(&self.design.policies)
    }

    /// Refuses what can be refused without a run.
    pub(crate) fn check(&self, work: &Work) -> anyhow::Result<()> {
        let load = self.run.offered_load.first().copied();
        self.queues
            .iter()
            .try_for_each(|(run, options)| self.at(run, load).check_for(work, options))
    }

    /// Returns the seeds as a manifest lists them. Number 0 is the recorded arrivals.
    #[must_use]
    pub fn seeds(&self) -> Seeds {
        Seeds { base: self.flags.seed, trials: (0..=self.flags.seeds).collect() }
    }
}

/// Outcome of the experiment.
#[derive(Clone, Debug, PartialEq)]
pub struct ReplayRun {
    /// Flags that the run follows from.
    pub flags: ReplayFlags,
    /// Outcome of each policy, in the order of the flags, at the highest offered load.
    pub rows: Vec<ReplayRow>,
    /// The same for each offered load that was asked for, ascending, or for the trace's own.
    pub loads: Vec<(Option<f64>, Vec<ReplayRow>)>,
    /// The trace's own schedule, if it has one.
    pub recorded: Option<Report>,
    /// Whether further runs are independent replications of a model, and not bootstrap resamples.
    pub is_generated: bool,
}

/// Outcome of a policy.
#[derive(Clone, Debug, PartialEq)]
pub struct ReplayRow {
    /// Name of the policy.
    pub policy: String,
    /// The replay with the recorded arrivals, and then that of each draw.
    pub reports: Vec<Report>,
}

/// Runs every policy with every draw, on `threads` threads or one per core.
///
/// # Errors
/// If a replay loses tasks, which would be an error of this program.
pub fn run(
    plan: &ReplayPlan,
    work: &Work,
    threads: Option<NonZeroUsize>,
    progress: &(dyn Fn(Progress<'_>) + Sync),
) -> Result<ReplayRun, ReplayError> {
    let mut plan = plan.clone();
    plan.design.explore = false;
    let ran = Replays { plan, work }.all(&Runner::new(threads, None)?, progress);
    ran.map(|finished| finished.run).map_err(|error| match error.downcast_ref() {
        Some(&Failure::Unbalanced(error)) => error.into(),
        _ => error.into(),
    })
}

/// One policy under one queue discipline, ready to be replayed.
#[derive(Clone, Copy)]
struct Row<'a> {
    name: &'a str,
    run: &'a Run,
    work: &'a Work,
    options: &'a Options,
}

/// All replays of a plan.
pub(crate) struct Finished {
    pub run: ReplayRun,
    /// For each offered load, the [warnings](results::LoadResults::warnings) of its rows.
    pub warnings: Vec<Vec<Vec<Warning>>>,
    /// For each offered load, the [drains](results::LoadResults::safe_drains) of its rows.
    pub drains: Vec<Vec<FinalDrain>>,
    /// The page of `--explore`, if the plan asks for it.
    pub explorer: Option<Output>,
}

/// A plan with its trace.
pub(crate) struct Replays<W> {
    pub plan: ReplayPlan,
    pub work: W,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Part {
    /// All policies at the offered load in this position with this draw, whose workload they share.
    Policies(usize, u64),
    Recorded,
    Explore,
}

/// What a [`Part`] has produced.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(bound(deserialize = "'de: 'static"))]
pub(crate) struct Outcome {
    replays: Vec<Replayed>,
    drains: Vec<FinalDrain>,
    /// The page of `--explore`.
    page: Option<String>,
}

impl Row<'_> {
    /// Replays the row. With `drains`, the last state of a recorded cluster is then drained.
    fn replay(self, drains: bool) -> anyhow::Result<Outcome> {
        let Self { name, run, work, options } = self;
        let mut last_state = LastState::of(work, options).filter(|_| drains);
        let mut replayed = match &mut last_state {
            Some(watch) => run.replay(work, options, watch)?,
            None => run.replay(work, options, &mut ())?,
        };
        name.clone_into(&mut replayed.report.policy);
        let drain = last_state.and_then(|state| state.drain(name, &options.policy, options.seed));
        Ok(Outcome { replays: vec![replayed], drains: drain.into_iter().collect(), page: None })
    }
}

impl<W: Borrow<Work> + Sync> Preset for Replays<W> {
    type Part = Part;
    type Outcome = Outcome;

    fn inputs(&self) -> (Spec, &str, Vec<String>) {
        let design = &self.plan.design;
        (
            Spec::Replay(Box::new(design.clone())),
            &self.work.borrow().recording.sha256,
            design.policies.clone(),
        )
    }

    fn name(&self, part: &Part) -> String {
        match *part {
            Part::Policies(load, draw) => match self.plan.run.offered_load.get(load) {
                Some(load) => format!("draw {draw} at load {}", load.0.value()),
                None => format!("draw {draw}"),
            },
            Part::Recorded => Scenario::RECORDED.to_owned(),
            Part::Explore => explore::EXPLORE_HTML.to_owned(),
        }
    }

    fn run(&self, part: &Part) -> anyhow::Result<Self::Outcome> {
        let (plan, work) = (&self.plan, self.work.borrow());
        match *part {
            Part::Policies(load, draw) => {
                let prepared =
                    plan.prepare(work, plan.run.offered_load.get(load).copied(), draw)?;
                let rows = plan.rows_of(&prepared).into_par_iter().map(|row| row.replay(draw == 0));
                let mut all = Outcome::default();
                for of_row in rows.collect::<anyhow::Result<Vec<_>>>()? {
                    all.replays.extend(of_row.replays);
                    all.drains.extend(of_row.drains);
                }
                Ok(all)
            }
            Part::Recorded => {
                let replays = plan.recorded(work)?.into_iter().collect();
                Ok(Outcome { replays, ..Outcome::default() })
            }
            Part::Explore => {
                Ok(Outcome { page: Some(explore::page(plan, work)?), ..Outcome::default() })
            }
        }
    }
}

impl Repeatable for Replays<Work> {
    type Flags = ReplayDesign;

    fn load(flags: ReplayDesign) -> anyhow::Result<Self> {
        let plan = ReplayPlan::of_design(flags).context(STORED_FLAGS)?;
        Ok(Self { work: plan.shared().read_streamed(traces::stream::Sizes::USUAL)?, plan })
    }

    fn doctor(&mut self) -> &mut Doctor {
        &mut self.work.recording.doctor
    }

    fn contents(
        &self,
        runner: &Runner<'_>,
        progress: &(dyn Fn(Progress<'_>) + Sync),
        stored: &StoredResults,
    ) -> anyhow::Result<Contents> {
        let Finished { mut run, warnings, drains, explorer } = self.all(runner, progress)?;
        let rows = run.loads.iter_mut().flat_map(|(_, rows)| rows).chain(&mut run.rows);
        for report in rows.flat_map(|row| &mut row.reports).chain(&mut run.recorded) {
            stored.drop_newer_metrics(report);
        }

        let trace = &self.work.recording;
        let focus =
            if self.plan.design.follows_workload { Focus::of(trace) } else { Focus::Placement };
        let mut results = ReplayResults::with_focus(&run, trace, focus).with_warnings(warnings);
        if stored.has_safe_drains() {
            results = results.with_drains(drains);
        }
        stored.drop_newer_warnings(&mut results);
        Ok(output::contents(&run, &results, stored.coded(&trace.doctor), explorer))
    }
}

impl<W: Borrow<Work> + Sync> Replays<W> {
    /// Does all replays.
    pub(crate) fn all(
        &self,
        runner: &Runner<'_>,
        progress: &(dyn Fn(Progress<'_>) + Sync),
    ) -> anyhow::Result<Finished> {
        let ReplayPlan { flags, design, run, .. } = &self.plan;
        let draws: Vec<u64> = (0..=flags.seeds as u64).collect();
        let workloads = pairs(0..run.offered_load.len().max(1), &draws).into_iter();
        let parts =
            workloads.map(|(load, draw)| Part::Policies(load, draw)).chain([Part::Recorded]);
        let parts: Vec<Part> = parts.chain(design.explore.then_some(Part::Explore)).collect();
        if !runner.delegates() {
            let replay_count = (parts.len() - 1) * design.policies.len() * self.plan.queues.len();
            self.work.borrow().check_memory(runner.pool.thread_count().min(replay_count))?;
        }
        let mut outcomes = runner.outcomes(self, &parts, progress)?;
        for Replayed { report, .. } in outcomes.iter_mut().flat_map(|outcome| &mut outcome.replays)
        {
            // JSON has only the latter.
            report.allocation = report.allocation_by_resource.pair;
        }
        let page = outcomes.pop_if(|_| design.explore).and_then(|outcome| outcome.page);
        let recorded = outcomes.pop().and_then(|mut outcome| outcome.replays.pop());
        let loads = outcomes.chunks(draws.len()).enumerate().map(|(load, by_draw)| {
            let row = |(index, first): (usize, &Replayed)| ReplayRow {
                policy: first.policy.clone(),
                reports: by_draw
                    .iter()
                    .map(|outcome| outcome.replays[index].report.clone())
                    .collect(),
            };
            let rows: Vec<ReplayRow> = by_draw[0].replays.iter().enumerate().map(row).collect();
            (run.offered_load.get(load).map(|load| load.0.value()), rows)
        });
        let loads: Vec<_> = loads.collect();
        let (rows, is_generated) =
            (loads[loads.len() - 1].1.clone(), self.work.borrow().is_generated());
        let with_recorded_arrivals = || outcomes.iter().step_by(draws.len());
        let warnings = with_recorded_arrivals().map(|outcome| {
            outcome.replays.iter().chain(&recorded).map(|row| row.warnings.clone()).collect()
        });
        Ok(Finished {
            warnings: warnings.collect(),
            drains: with_recorded_arrivals().map(|outcome| outcome.drains.clone()).collect(),
            run: ReplayRun {
                flags: flags.clone(),
                rows,
                loads,
                recorded: recorded.map(|replayed| replayed.report),
                is_generated,
            },
            explorer: page.map(|html| Output::fixed(explore::EXPLORE_HTML, html.into_bytes())),
        })
    }
}
