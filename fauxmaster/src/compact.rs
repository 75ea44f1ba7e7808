//! Cell compaction: finds the fewest machines that a workload needs under a policy.
//!
//! The running tasks are packed from scratch again and again, on fewer and fewer machines, until
//! they no longer fit. Machines are removed at random, which keeps their mix: a trial draws one
//! random order of the machines and searches for the shortest prefix that holds the workload. A
//! packing may fit on n machines and not on n + 1; the search then returns the boundary that it
//! meets.
//!
//! As in the paper:
//!
//! - Tasks tied to a machine are left out.
//! - If the workload needs more machines than the cell has, the cell's machines are copied first.
//! - The result is the 90th percentile over the trials.
//!
//! By default, a share of each resource's demand may stay pending, and hard constraints stay hard. Under
//! [`CompactRules::PAPER`], a share of the tasks may stay pending (only picky ones, if there are any), and jobs larger than
//! half the cell get soft constraints. That method rewards a policy for leaving out the largest tasks.
//!
//! Source: Borg (EuroSys '15) §5.1; Verma et al., "Evaluating job packing in warehouse-scale
//! computing" (CLUSTER 2014).

mod demand;
pub(crate) mod rules;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Instant;

use cell::{Attributes, Capacity, Cell, JobKind, Strength, TaskId};
use rayon::prelude::*;
use replay::fewest::clearly_fewer;
use replay::fewest::{search, search_thoroughly};
use scheduler::{Accounting, PassOptions, PendingLimit, Plan, Policy, Slot, Snapshot, Speed, pass};
use traces::Trace;
use warnings::Warning;

pub use self::demand::Demand;
pub use self::rules::{CompactRules, FitRules, MachineOrder};
use crate::bound::Volume;
use crate::measure::cpu_seconds;
use crate::pack::QueueChoice;
use crate::report::CompactReport;
use crate::workload::{self, machine_order, pass_seed};

/// The share of tasks that may stay pending in the paper (Borg §5.1: 0.2 %).
pub const PENDING_ALLOWANCE: f64 = 0.002;

/// A task is picky if fewer than one machine in this many could run it when empty. Our reading of
/// the paper's "a handful of machines".
const PICKY_ONE_IN: usize = 100;

/// Maximum number of copies of the cell's machines that are tried before compaction fails.
const CLONES_MAX: usize = 64;

/// The options of a compaction.
#[derive(Clone, Debug)]
pub struct CompactOptions {
    /// The policy.
    pub policy: Policy,
    /// The resources that a task is charged for.
    pub accounting: Accounting,
    /// The order of the queue.
    pub queue: QueueChoice,
    /// The seed from which the seed of each trial is derived.
    pub seed: u64,
    /// Number of trials, at least 1.
    pub trials: usize,
    /// Number of copies of the cell's machines to draw from; `None` uses as many as are needed.
    pub clones: Option<usize>,
    /// The share of tasks that may stay pending, at least 0 and below 1. [`CompactRules::pending_share`] takes its place.
    pub pending_allowance: f64,
    /// The scheduler's speed-ups, which do not change the result.
    pub speed: Speed,
}

impl CompactOptions {
    /// Returns the paper's options for a policy: 11 trials, and limits are charged.
    #[must_use]
    pub fn new(policy: Policy, seed: u64) -> Self {
        Self {
            policy,
            accounting: Accounting::Limits,
            queue: QueueChoice::Policy,
            seed,
            trials: 11,
            clones: None,
            pending_allowance: PENDING_ALLOWANCE,
            speed: Speed::default(),
        }
    }
}

/// The reason why a cell cannot be compacted.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum CompactError {
    /// The workload does not fit on `clones` copies of the cell's machines.
    #[error(
        "the workload does not fit on {clones} {} of the cell's machines under {policy}: \
         {pending} tasks were pending when the packing stopped, {allowed} are allowed",
        if *.clones == 1 { "copy" } else { "copies" }
    )]
    DoesNotFit {
        /// The policy.
        policy: String,
        /// Number of copies that were tried.
        clones: usize,
        /// Number of pending tasks when the last packing stopped. A packing stops as soon as too
        /// many are pending.
        pending: usize,
        /// Number of tasks that may stay pending.
        allowed: usize,
    },
    /// There are no trials, or no tasks to pack.
    #[error("at least one trial and one task are needed")]
    Nothing,
    /// The pending allowance is not a share.
    #[error("the pending allowance must be at least 0 and below 1, not {0}")]
    Allowance(f64),
}

/// The result of one trial.
#[derive(Clone, Copy, Debug)]
struct Trial {
    machines: usize,
    lower_bound: usize,
    packings: usize,
    costs: Costs,
}

/// What a trial's packing on its fewest machines costs.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Costs {
    /// The mean share of a job on one machine.
    pub spread: Option<f64>,
    /// CPU time for each task.
    pub decision_s: Option<f64>,
    /// Whether even all machines were too few.
    pub is_censored: bool,
    deciding_task: Option<DecidingTask>,
}

/// A task that alone keeps clearly fewer machines from being enough.
#[derive(Clone, Copy, Debug, PartialEq)]
struct DecidingTask {
    task: TaskId,
    machine_count: usize,
}

impl Costs {
    /// Returns a warning if one task decides the result.
    pub(crate) fn warning(&self, cell: &Cell) -> Option<Warning> {
        let DecidingTask { task, machine_count } = self.deciding_task?;
        Some(Warning::DecidingTask { task: cell.task_name(task).to_string(), machine_count })
    }
}

/// A cell to compact, with everything that its trials share.
#[derive(Clone, Debug)]
pub struct Compaction<'a> {
    cell: Cow<'a, Cell>,
    tasks: Vec<TaskId>,
    options: &'a CompactOptions,
    rules: CompactRules,
    volume: Volume,
    allowed: usize,
    /// The limits of all tasks together.
    demand: Demand,
    /// Whether each task may stay pending, in the order of the cell's tasks; `None`: any task may.
    picky: Option<Vec<bool>>,
    /// The tasks that fit on no machine of the cell, even an empty one.
    hopeless: Vec<TaskId>,
    jobs_softened: usize,
}

/// Compacts the trace's cell. `progress` is called after each trial with the number of finished
/// trials. Trials run on rayon's current threads; the result is the same on any number of them.
///
/// The costs are those of the first trial, and censored if any is.
///
/// # Errors
/// If the options make no sense, or the workload does not fit on any number of copies.
pub fn compact(
    trace: &Trace,
    options: &CompactOptions,
    rules: CompactRules,
    progress: &(dyn Fn(usize) + Sync),
) -> Result<(CompactReport, Costs), CompactError> {
    let began = Instant::now();
    let problem = Compaction::new(trace, options, rules)?;
    let (clones, trials) = match options.clones {
        Some(clones) => (clones, problem.trials(clones, progress)?),
        None => problem.trials_on_enough(progress)?,
    };
    let seconds = began.elapsed().as_secs_f64();
    let costs =
        Costs { is_censored: trials.iter().any(|it| it.costs.is_censored), ..trials[0].costs };
    Ok((CompactReport { seconds, ..problem.report(clones, &trials) }, costs))
}

/// Returns the smallest value that at least `percent` per cent of the values do not exceed (nearest
/// rank). The values must be sorted.
///
/// # Panics
/// If there are no values.
#[must_use]
pub fn nearest_rank(sorted: &[usize], percent: usize) -> usize {
    let rank = (sorted.len() * percent).div_ceil(100).max(1);
    sorted[rank - 1]
}

impl<'a> Compaction<'a> {
    /// Prepares the trace's workload, without tasks tied to a machine.
    ///
    /// # Errors
    /// If there is nothing to compact, or the options make no sense.
    pub fn new(
        trace: &'a Trace,
        options: &'a CompactOptions,
        rules: CompactRules,
    ) -> Result<Self, CompactError> {
        Self::of(&trace.cell, workload::from_scratch(trace), options, rules)
    }

    /// Checks that there is something to compact, and that the options make sense.
    pub(crate) fn check(tasks: &[TaskId], options: &CompactOptions) -> Result<(), CompactError> {
        if tasks.is_empty() || options.trials == 0 {
            return Err(CompactError::Nothing);
        }
        if !(0.0..1.0).contains(&options.pending_allowance) {
            return Err(CompactError::Allowance(options.pending_allowance));
        }
        Ok(())
    }

    /// Prepares some tasks of a cell.
    pub(crate) fn of(
        cell: &'a Cell,
        tasks: Vec<TaskId>,
        options: &'a CompactOptions,
        rules: CompactRules,
    ) -> Result<Self, CompactError> {
        Self::check(&tasks, options)?;
        let (mut cell, jobs_softened) = match rules.keep_constraints {
            true => (Cow::Borrowed(cell), 0),
            false => soften_large_jobs(cell, &tasks),
        };
        if rules.changes_cell() {
            rules.configure(cell.to_mut());
        }
        let fitting = fitting_machines(&cell, &tasks);
        let hopeless = tasks.iter().zip(&fitting).filter(|it| *it.1 == 0).map(|it| *it.0).collect();
        let demand = Demand::of(&cell, tasks.iter().copied());
        let (volume, allowed, picky) = match rules.pending_share {
            Some(share) => {
                let limits = demand.share(share);
                let allowed = limits.most_covered(&cell, &tasks);
                let whole = Volume::of(&cell, &tasks, options.accounting, 0, None);
                (whole.without(limits.resources(), allowed), allowed, None)
            }
            None => by_task_count(&cell, &tasks, options, &fitting),
        };
        let volume =
            if options.policy.has_usual_filters() { volume } else { volume.without_filters() };
        Ok(Self {
            cell,
            tasks,
            options,
            rules,
            volume,
            allowed,
            demand,
            picky,
            hopeless,
            jobs_softened,
        })
    }

    /// Returns the cell as the rules have changed it.
    #[must_use]
    pub fn cell(&self) -> &Cell {
        &self.cell
    }

    /// Returns the method of the compaction.
    #[must_use]
    pub fn rules(&self) -> CompactRules {
        self.rules
    }

    /// Returns the tasks and allocs to pack, in the order of their submission.
    #[must_use]
    pub fn tasks(&self) -> &[TaskId] {
        &self.tasks
    }

    /// Returns the demand that may stay pending; `None` if only the number of tasks is limited.
    #[must_use]
    pub fn pending_demand(&self) -> Option<Demand> {
        self.rules.pending_share.map(|share| self.demand.share(share))
    }

    /// Returns the maximum number of tasks that may stay pending.
    #[must_use]
    pub fn pending_allowed(&self) -> usize {
        self.allowed
    }

    /// Returns which tasks may stay pending, with one flag for each task of the cell in the order
    /// of [`Cell::tasks`]; `None`: any.
    #[must_use]
    pub fn picky(&self) -> Option<&[bool]> {
        self.picky.as_deref()
    }

    /// Returns the order in which a trial takes machines, from `clones` copies of the cell's.
    #[must_use]
    pub fn order(&self, clones: usize, trial: u64) -> Vec<Slot> {
        if !self.rules.repeats_order() {
            return machine_order(&self.cell, clones, self.options.seed, trial);
        }
        let mut once = machine_order(&self.cell, 1, self.options.seed, trial);
        if self.rules.machine_order == MachineOrder::LargestFirst {
            rules::sort_by_size(&self.cell, &mut once, self.demand.resources());
        }
        (0..)
            .take(clones)
            .flat_map(|clone| once.iter().map(move |&slot| Slot { clone, ..slot }))
            .collect()
    }

    /// Packs the workload onto these machines. The packing stops as soon as too many tasks are
    /// pending.
    #[must_use]
    pub fn plan(&self, machines: &[Slot], trial: u64) -> Plan<'_> {
        let snapshot = Snapshot::empty(&self.cell, machines, self.options.accounting);
        let limit = PendingLimit { max: self.allowed, picky: self.picky.as_deref() };
        pass(&snapshot, &self.tasks, &self.pass_options(trial, Some(limit)))
    }

    pub(crate) fn pass_options<'p>(
        &self,
        trial: u64,
        pending_limit: Option<PendingLimit<'p>>,
    ) -> PassOptions<'p> {
        let options = self.options;
        let policy = options.policy.clone();
        PassOptions {
            policy: if self.rules.spread_services {
                policy.with_default_spreading()
            } else {
                policy
            },
            queue: options.queue.for_policy(&options.policy),
            seed: pass_seed(options.seed, trial),
            speed: options.speed,
            pending_limit,
        }
    }

    /// Returns the number of tasks, without allocs.
    #[must_use]
    pub fn task_count(&self) -> usize {
        count_tasks(&self.cell, &self.tasks)
    }

    /// Runs one trial, on as few copies as it needs unless the options name their number.
    pub(crate) fn one_trial(&self, number: u64) -> Result<CompactReport, CompactError> {
        let may_grow = self.options.clones.is_none() && self.may_stay(&self.hopeless);
        let mut clones =
            self.options.clones.unwrap_or(if may_grow { self.first_clones() } else { 1 });
        loop {
            match self.trial(clones, number) {
                Ok(trial) => return Ok(self.report(clones, &[trial])),
                Err(_) if may_grow && clones < CLONES_MAX => clones += 1,
                Err(error) => return Err(error),
            }
        }
    }

    /// Returns the number of copies to begin with. Where the order repeats, the unused ones change nothing.
    fn first_clones(&self) -> usize {
        if self.rules.repeats_order() { CLONES_MAX } else { 1 }
    }

    /// Whether these tasks are few and small enough to stay pending.
    #[must_use]
    pub fn may_stay(&self, pending: &[TaskId]) -> bool {
        let covers = |demand: Demand| demand.covers(&self.cell, pending.iter().copied());
        pending.len() <= self.allowed && self.pending_demand().is_none_or(covers)
    }

    fn report(&self, clones: usize, trials: &[Trial]) -> CompactReport {
        let mut machines: Vec<usize> = trials.iter().map(|trial| trial.machines).collect();
        let machines_by_trial = machines.clone();
        machines.sort_unstable();
        let lower_bound_by_trial: Vec<usize> =
            trials.iter().map(|trial| trial.lower_bound).collect();
        let used = machines[machines.len() - 1].div_ceil(self.cell.machines.len());
        let clones =
            if self.rules.repeats_order() && self.options.clones.is_none() { used } else { clones };
        CompactReport {
            policy: self.options.policy.name().to_owned(),
            accounting: self.options.accounting.name(),
            seed: self.options.seed,
            trials: trials.len(),
            machines_p90: nearest_rank(&machines, 90),
            machines_median: nearest_rank(&machines, 50),
            machines_min: machines[0],
            machines_max: machines[machines.len() - 1],
            machines_by_trial,
            lower_bound: lower_bound_by_trial.iter().copied().min().unwrap_or(0),
            lower_bound_by_trial,
            clones,
            task_count: self.task_count(),
            pending_allowed: self.allowed,
            pending_only_picky: self.picky.is_some(),
            jobs_softened: self.jobs_softened,
            packings: trials.iter().map(|trial| trial.packings).sum(),
            seconds: 0.0,
        }
    }

    /// Runs all trials on the smallest number of copies on which each of them fits.
    fn trials_on_enough(
        &self,
        progress: &(dyn Fn(usize) + Sync),
    ) -> Result<(usize, Vec<Trial>), CompactError> {
        let mut clones = self.first_clones();
        if !self.may_stay(&self.hopeless) {
            // More copies of the same machines would not help.
            return Err(self.does_not_fit(1, self.hopeless.len()));
        }
        loop {
            match self.trials(clones, progress) {
                Ok(trials) => return Ok((clones, trials)),
                Err(error) if clones >= CLONES_MAX => return Err(error),
                Err(_) => clones += 1,
            }
        }
    }

    fn trials(
        &self,
        clones: usize,
        progress: &(dyn Fn(usize) + Sync),
    ) -> Result<Vec<Trial>, CompactError> {
        let done = std::sync::atomic::AtomicUsize::new(0);
        // Two quick checks save running all trials on too few machines: the volume bound, and a
        // packing onto all machines of the first trial.
        let order = self.order(clones, 0);
        self.volume
            .machines_needed(&self.cell, &order)
            .ok_or(self.does_not_fit(clones, self.tasks.len()))?;
        if !self.rules.repeats_order() {
            self.fits(&order, 0).map_err(|pending| self.does_not_fit(clones, pending))?;
        }
        (0..self.options.trials as u64)
            .into_par_iter()
            .map(|number| {
                let trial = self.trial(clones, number);
                let done = done.fetch_add(1, std::sync::atomic::Ordering::Relaxed) + 1;
                progress(done);
                trial
            })
            .collect()
    }

    fn trial(&self, clones: usize, number: u64) -> Result<Trial, CompactError> {
        let order = self.order(clones, number);
        let lower_bound = self
            .volume
            .machines_needed(&self.cell, &order)
            .ok_or(self.does_not_fit(clones, self.tasks.len()))?;
        let (mut packings, mut pending, mut costs) = (0, 0, Costs::default());
        let is_enough = |machines| {
            packings += 1;
            self.fits(&order[..machines], number)
                .map(|it| costs = it)
                .map_err(|it| pending = it)
                .is_ok()
        };
        let found = match self.rules.pending_share {
            Some(_) => search_thoroughly(lower_bound, order.len(), is_enough),
            None => search(lower_bound, order.len(), is_enough),
        };
        costs.is_censored = found.is_none();
        let found = found.or(self.rules.censors.then_some(order.len()));
        // Only the costs of the first trial are reported.
        if let Some(fewer) = found.and_then(|count| clearly_fewer(count, lower_bound))
            && self.rules.pending_share.is_some()
            && number == 0
        {
            costs.deciding_task = self.deciding_task(&order[..fewer], number);
        }
        Ok(Trial {
            machines: found.ok_or(self.does_not_fit(clones, pending))?,
            lower_bound,
            packings,
            costs,
        })
    }

    /// Returns the task that alone is more than may stay pending on these machines, if the other pending tasks are not.
    fn deciding_task(&self, machines: &[Slot], trial: u64) -> Option<DecidingTask> {
        let snapshot = Snapshot::empty(&self.cell, machines, self.options.accounting);
        let limit = PendingLimit { max: self.allowed + 1, picky: None };
        let mut plan = pass(&snapshot, &self.tasks, &self.pass_options(trial, Some(limit)));
        let position = plan.pending.iter().position(|&task| !self.may_stay(&[task]))?;
        let task = plan.pending.remove(position);
        (plan.is_complete && self.may_stay(&plan.pending))
            .then_some(DecidingTask { task, machine_count: machines.len() })
    }

    /// Checks that the workload fits on these machines. The error is the number of tasks that were
    /// pending when the packing stopped.
    fn fits(&self, machines: &[Slot], trial: u64) -> Result<Costs, usize> {
        let began = cpu_seconds();
        let plan = self.plan(machines, trial);
        let decision_s = Some((cpu_seconds() - began) / self.tasks.len() as f64);
        match self.rules.pending_share {
            None if plan.is_complete => Ok(Costs::default()),
            Some(_) if plan.is_complete && self.may_stay(&plan.pending) => Ok(Costs {
                spread: rules::spread(&plan.end, &self.tasks),
                decision_s,
                ..Costs::default()
            }),
            None | Some(_) => Err(plan.pending.len()),
        }
    }

    fn does_not_fit(&self, clones: usize, pending: usize) -> CompactError {
        CompactError::DoesNotFit {
            policy: self.options.policy.name().to_owned(),
            clones,
            pending,
            allowed: self.allowed,
        }
    }
}

/// Applies the paper's allowance. Returns the volume that has to fit, the number of tasks that may stay pending, and which
/// tasks of the cell may. `fitting` has the number of machines that could run each task.
#[expect(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a share of a count of tasks"
)]
fn by_task_count(
    cell: &Cell,
    tasks: &[TaskId],
    options: &CompactOptions,
    fitting: &[usize],
) -> (Volume, usize, Option<Vec<bool>>) {
    let allowed = (count_tasks(cell, tasks) as f64 * options.pending_allowance).floor() as usize;
    let is_picky = |machines: &usize| machines * PICKY_ONE_IN < cell.machines.len();
    let picky_tasks: Vec<bool> = fitting.iter().map(is_picky).collect();
    let has_picky = picky_tasks.contains(&true);
    let volume = Volume::of(
        cell,
        tasks,
        options.accounting,
        allowed,
        has_picky.then_some(picky_tasks.as_slice()),
    );
    let picky = has_picky.then(|| {
        let wanted: BTreeMap<TaskId, bool> = tasks.iter().copied().zip(picky_tasks).collect();
        cell.tasks().map(|(id, _, _)| wanted.get(&id).copied().unwrap_or(false)).collect()
    });
    (volume, allowed, picky)
}

fn count_tasks(cell: &Cell, tasks: &[TaskId]) -> usize {
    tasks.iter().filter(|task| cell.job(task.job).kind == JobKind::Job).count()
}

/// Makes the hard rules of jobs larger than half the cell soft (Borg §5.1). Returns the cell and
/// the number of these jobs.
fn soften_large_jobs<'a>(cell: &'a Cell, tasks: &[TaskId]) -> (Cow<'a, Cell>, usize) {
    let mut packed: BTreeMap<cell::JobId, usize> = BTreeMap::new();
    for task in tasks {
        *packed.entry(task.job).or_default() += 1;
    }
    let mut cell = Cow::Borrowed(cell);
    let mut count = 0;
    for (id, task_count) in packed {
        let job = cell.job(id);
        let is_bound = job.different_machines
            || job.constraints.iter().any(cell::Constraint::is_hard)
            || job.spread.iter().any(|spread| spread.max_per_domain.is_some());
        if task_count * 2 <= cell.machines.len() || !is_bound {
            continue;
        }
        // In a Kubernetes cluster this relaxes only the bounds: the rules of its pods stay hard.
        count += usize::from(cell.kube.is_none());
        let job = &mut cell.to_mut().jobs[id.index()];
        for constraint in &mut job.constraints {
            if constraint.is_hard() {
                constraint.strength = Strength::Soft { weight: 1 };
            }
        }
        for spread in &mut job.spread {
            spread.max_per_domain = None;
        }
        if std::mem::take(&mut job.different_machines)
            && !job.spread.iter().any(|spread| spread.domain == cell::DomainKind::Machine)
        {
            let domain = cell::DomainKind::Machine;
            job.spread.push(cell::Spread { domain, max_per_domain: None });
        }
    }
    (cell, count)
}

/// Returns for each task the number of machines of the cell on which it would fit if they were
/// empty, under its job's hard constraints. A task in an alloc set counts as fitting everywhere,
/// because its alloc set is judged instead.
fn fitting_machines(cell: &Cell, tasks: &[TaskId]) -> Vec<usize> {
    let mut kinds: BTreeMap<(&Capacity, &Attributes), usize> = BTreeMap::new();
    for machine in &cell.machines {
        *kinds.entry((&machine.capacity, &machine.attributes)).or_default() += 1;
    }
    let mut known: BTreeMap<(cell::JobId, cell::Resources), usize> = BTreeMap::new();
    let mut judge = |task: &TaskId| {
        let job = cell.job(task.job);
        let limit = cell.task(*task).limit;
        *known.entry((task.job, limit)).or_insert_with(|| {
            if job.alloc_set.is_some() {
                return cell.machines.len();
            }
            kinds
                .iter()
                .filter(|((capacity, attributes), _)| {
                    limit.cpu <= capacity.cpu
                        && limit.ram <= capacity.ram
                        && capacity.disk.is_none_or(|disk| limit.disk <= disk)
                        && limit.gpu.count <= capacity.gpu_count
                        && job.constraints.iter().all(|c| c.allows(attributes))
                })
                .map(|(_, count)| count)
                .sum()
        })
    };
    tasks.iter().map(&mut judge).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_by_nearest_rank() {
        let eleven: Vec<usize> = (1..=11).collect();
        assert_eq!(nearest_rank(&eleven, 90), 10); // ceil(9.9)
        assert_eq!(nearest_rank(&eleven, 50), 6); // ceil(5.5)
        assert_eq!(nearest_rank(&[7], 90), 7);
        assert_eq!(nearest_rank(&[1, 2, 3, 4, 5], 90), 5);
    }
}
