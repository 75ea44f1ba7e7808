//! Reports of all commands; their fields are the keys of the `--json` output.

use std::collections::BTreeMap;

use fauxmaster::report::{ByResource, CompactReport, PackReport};
use fauxmaster::run::values::ShareArg;
use serde::{Serialize, Serializer};

use crate::placements::Placements;
use crate::shrink::{HeldCount, Waypoint};

/// A proven lower bound on the machines that a workload needs.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct BoundReport {
    /// Name of the accounting.
    pub accounting: &'static str,
    /// The seed from which each trial's order of machines is drawn.
    pub seed: u64,
    /// Number of copies of the cell's machines that the trials draw from.
    pub clones: usize,
    /// Number of tasks, allocs not counted.
    pub task_count: usize,
    /// Maximum number of these tasks that may stay pending.
    pub pending_allowed: usize,
    /// Share of each resource's demand that may stay pending; `None` if only the number of tasks is limited.
    #[serde(serialize_with = "as_fraction")]
    pub pending_share: Option<ShareArg>,
    /// The best bound of each trial.
    pub machines_lower_bound: MachinesLowerBound,
    /// The median bound divided by the number of the cell's machines, each counted once.
    pub cell_fraction_lower_bound: f64,
    /// The method whose bounds have the greatest sum over the trials.
    pub method: String,
    /// Bounds of each method, in the order in which the methods were tried.
    pub methods: Vec<MethodReport>,
    /// Wall time, without reading the trace.
    pub seconds: f64,
    /// The file with the certificates.
    pub certificate: String,
    /// Error messages of methods that failed.
    pub failures: Vec<String>,
}

fn as_fraction<S: Serializer>(share: &Option<ShareArg>, to: S) -> Result<S::Ok, S::Error> {
    share.map(ShareArg::value).serialize(to)
}

/// A bound for each trial.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MachinesLowerBound {
    /// Bound of each trial.
    pub by_trial: Vec<usize>,
    /// Median of the bounds (nearest rank).
    pub median: usize,
}

/// Bounds of one method.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct MethodReport {
    /// Name of the method; that of a volume bound contains its resource.
    pub method: String,
    /// Bound for each trial.
    pub machines_lower_bound: MachinesLowerBound,
    /// Wall time of the search.
    pub seconds: f64,
}

/// An improved compaction.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ImprovedReport {
    /// Figures as in [`CompactReport`], for the improved packings; `lower_bound` is the proven one.
    #[serde(flatten)]
    pub compact: CompactReport,
    /// As in [`BoundReport`].
    #[serde(serialize_with = "as_fraction")]
    pub pending_share: Option<ShareArg>,
    /// Machines that greedy needed in each trial.
    pub greedy_by_trial: Vec<usize>,
    /// Whether each trial meets its lower bound.
    pub is_optimal_by_trial: Vec<bool>,
    /// The packing of each trial.
    #[serde(skip)]
    pub placements: Vec<Placements>,
    /// Gap of each trial: machines divided by the trial's lower bound, less 1.
    pub gap_by_trial: Vec<f64>,
    /// Median of the gaps (nearest rank).
    pub gap: f64,
    /// The budget of each trial.
    pub budget: String,
    /// Steps taken in each trial.
    pub steps_by_trial: Vec<u64>,
    /// Seconds of the search in each trial; a search ends early if it reaches the bound.
    pub search_seconds_by_trial: Vec<f64>,
    /// Improvements in each trial, with the time of each.
    pub path_by_trial: Vec<Vec<Waypoint>>,
    /// The method whose bounds have the greatest sum over the trials.
    pub method: String,
    /// The file with the certificates.
    pub certificate: String,
    /// Error messages of methods that failed.
    pub failures: Vec<String>,
    /// Number of tasks that the search left where greedy put them, by reason.
    pub held: HeldCount,
    /// Comparison with other policies on the same trials, if requested.
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    pub against: Option<AgainstReport>,
}

/// Comparison of greedy and the improved packings with other policies on the same trials.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct AgainstReport {
    /// The policy that needs the number of copies from which all trials draw; `None` if the options
    /// set the number.
    pub clones_needed_by: Option<String>,
    /// The other policies, in the order given.
    pub against: Vec<PolicyReport>,
}

/// Comparison with one other policy.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PolicyReport {
    /// Name of the policy.
    pub policy: String,
    /// Machines that the policy needs in each trial.
    pub machines_by_trial: Vec<usize>,
    /// Median of these machines (nearest rank).
    pub machines_median: usize,
    /// Percentage of machines that the improved packings save.
    pub fewer_percent: Fewer,
    /// Percentage of machines that greedy saves.
    pub greedy_fewer_percent: Fewer,
}

/// Difference paired by trial, in per cent of the other policy's machines; negative if more
/// machines are needed.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Fewer {
    /// Mean over the trials.
    pub mean: f64,
    /// Lower end of the 95 % confidence interval (Student's t); `None` with fewer than two trials.
    pub low: Option<f64>,
    /// Upper end of the interval.
    pub high: Option<f64>,
}

/// Machines needed with each budget.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ParetoReport {
    /// Results of greedy, of each budget in ascending order, and the bound.
    pub points: Vec<ParetoPoint>,
    /// Gains from evictions, for the budgets in `trade_budgets`.
    pub evictions: Vec<EvictionPoint>,
    /// Gains from moves, for the budgets in `trade_budgets`.
    pub moves: Vec<MovePoint>,
    /// Budgets of `evictions` and `moves`.
    pub trade_budgets: Vec<String>,
    /// Result of the search with the largest budget.
    #[serde(flatten)]
    pub improved: ImprovedReport,
}

/// Gain from a limited number of evictions, for a batch that arrives in a full cell.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct EvictionPoint {
    /// Maximum number of running tasks to evict; `None` is no limit.
    pub max_victims: Option<usize>,
    /// Net worth of greedy's plan in mean machines: the worth of placed tasks less that of evicted
    /// ones without another place.
    pub greedy_net_worth: f64,
    /// Number of tasks that greedy evicts.
    pub greedy_victims: usize,
    /// Net worth of the search's plan for each budget.
    pub net_worth_by_budget: Vec<f64>,
    /// Number of tasks that the search evicts for each budget.
    pub victims_by_budget: Vec<usize>,
    /// Upper bound on the net worth of any plan, all bands together, without a limit on evictions
    /// (without evictions if `max_victims` is 0); `None` if the solver failed.
    pub net_worth_upper_bound: Option<f64>,
}

/// Machines freed by a limited number of moves.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct MovePoint {
    /// Maximum number of tasks to move.
    pub max_moves: usize,
    /// Machines that greedy frees.
    pub greedy_freed: f64,
    /// Machines that the search frees with each budget.
    pub freed_by_budget: Vec<f64>,
    /// Upper bound on the machines that any plan frees.
    pub freed_upper_bound: f64,
}

/// Result for one budget.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ParetoPoint {
    /// Name of the point: `greedy`, the budget, or the bound with its method.
    pub name: String,
    /// Machines needed in each trial.
    pub machines_by_trial: Vec<usize>,
    /// Median of these machines (nearest rank).
    pub machines_median: usize,
    /// Median gap over the trials: machines divided by the trial's bound, less 1.
    pub gap: f64,
}

/// An improved packing.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PackedReport {
    /// Figures as in [`PackReport`], for the improved plan; `seconds` is the total time.
    #[serde(flatten)]
    pub pack: PackReport,
    /// Share of the proven upper bound on worth that the packing does not place, 0..=1, all bands
    /// together; `None` if there is no bound.
    pub gap: Option<f64>,
    /// The same share for greedy's plan.
    pub greedy_gap: Option<f64>,
    /// Gaps for the highest band alone, for the two highest together, and so on.
    pub gap_by_level: Vec<LevelGap>,
    /// Resources requested by tasks without a place, as a share of all requested resources, 0..=1.
    pub unplaced: ByResource,
    /// The same shares for greedy's plan.
    pub greedy_unplaced: ByResource,
    /// Greedy's plan.
    pub greedy: PackReport,
    /// The budget of the search.
    pub budget: String,
    /// Steps taken.
    pub steps: u64,
    /// Seconds of the search.
    pub search_seconds: f64,
    /// The file with the certificates.
    pub certificate: String,
    /// Error messages of what failed; the other results are valid.
    pub failures: Vec<String>,
}

/// Worth placed for the tasks of the highest bands, and how far it is from the upper bound.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct LevelGap {
    /// Lowest of these bands.
    pub down_to: &'static str,
    /// Worth of the placed tasks, in 1/100 of 1/1000 machine.
    pub placed: u64,
    /// Worth of the tasks that greedy placed.
    pub greedy_placed: u64,
    /// Upper bound on the worth that any packing on these machines places.
    pub placed_upper_bound: u64,
    /// Share of the upper bound that is not placed, 0..=1.
    pub gap: f64,
    /// The same share for greedy's plan.
    pub greedy_gap: f64,
}

/// Batches placed into running cells.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct BatchesReport {
    /// The cell after each batch, if that was asked for.
    #[serde(skip)]
    pub placements: Vec<Placements>,
    /// Name of the policy that greedy follows.
    pub policy: String,
    /// Name of the accounting.
    pub accounting: &'static str,
    /// The seed of everything random.
    pub seed: u64,
    /// Number of machines.
    pub machine_count: usize,
    /// The budget of each batch.
    pub budget: String,
    /// Results of each batch.
    pub batches: Vec<BatchReport>,
    /// Number of batches whose plan is better than greedy's by the objective; none is worse.
    pub better_count: usize,
    /// Error messages of what failed; the other results are valid.
    pub failures: Vec<String>,
}

/// Result of one batch.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct BatchReport {
    /// Number of tasks that arrived.
    pub task_count: usize,
    /// Share of the capacity that was charged before the batch, 0..=1, by resource.
    pub allocation_before: ByResource,
    /// Greedy's plan.
    pub greedy: PlanReport,
    /// The improved plan, or greedy's if no better one was found.
    pub plan: PlanReport,
    /// Whether `plan` is better than greedy's by the objective.
    pub is_better: bool,
    /// Wall time of greedy in seconds.
    pub greedy_seconds: f64,
    /// Wall time in seconds, greedy included.
    pub seconds: f64,
    /// Number of parts given to the MILP solver.
    pub solves: u64,
    /// Number of parts for which the solver found nothing within its limit.
    pub unsolved: u64,
    /// Number of trials that improved the plan, those from MILPs included.
    pub improvements: u64,
}

/// A plan for tasks that arrive.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PlanReport {
    /// Number of tasks of the batch that have a place.
    pub placed_count: usize,
    /// Number of tasks of the batch that wait.
    pub pending_count: usize,
    /// Number of running tasks that are evicted, each counted once.
    pub victim_count: usize,
    /// Number of evicted tasks that have another place.
    pub placed_again_count: usize,
    /// Worth of the placed tasks less that of evicted ones without another place, by band, in 1/100
    /// of 1/1000 machine; see `optimizer::objective`.
    pub net_worth: BTreeMap<&'static str, i128>,
    /// Sum of `net_worth`, in mean machines.
    pub net_worth_machines: f64,
    /// Work lost by evictions, in machine hours.
    pub work_lost_machine_hours: f64,
}

/// A plan of moves and its gain.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RepackReport {
    /// The places of all tasks before and after the moves.
    #[serde(skip)]
    pub placements: Placements,
    /// Goal of the moves: `machines`, `stranded` or `overload`.
    pub goal: &'static str,
    /// State that the plan starts from: `recorded` or `packed`.
    pub start: &'static str,
    /// Name of the policy that packed the cell.
    pub policy: String,
    /// Share of the packed tasks that was removed before the start.
    pub churn: Option<f64>,
    /// Name of the accounting.
    pub accounting: &'static str,
    /// The seed of everything random.
    pub seed: u64,
    /// Share of its CPU and RAM up to which a machine may be charged.
    pub max_load: Option<f64>,
    /// Maximum number of moves.
    pub max_moves: Option<usize>,
    /// Maximum total cost of the moves, in mean machines.
    pub max_move_cost: Option<f64>,
    /// Budget of the search.
    pub budget: String,
    /// Number of machines.
    pub machine_count: usize,
    /// Number of machines that are charged more than they have at the start.
    pub machines_overcommitted: usize,
    /// Number of tasks with a place, without allocs.
    pub task_count: usize,
    /// State before the moves.
    pub before: StateReport,
    /// State after all moves.
    pub after: StateReport,
    /// Number of moves.
    pub move_count: usize,
    /// Total cost of the moves, in mean machines.
    pub cost: f64,
    /// Total gain of the moves: machines freed, or stranded resources set free, in mean machines
    /// summed over all resources.
    pub gain: f64,
    /// Mean gain of a move; 0 if there is none.
    pub gain_per_move: f64,
    /// Gain of greedy's plan.
    pub greedy_gain: f64,
    /// Upper bound on the gain of any plan within the limit: the least of `upper_bounds`.
    pub upper_bound: f64,
    /// Upper bounds by method.
    pub upper_bounds: BTreeMap<&'static str, f64>,
    /// Share of the upper bound that is not gained, 0..=1.
    pub gap: f64,
    /// Number of machines still in use, by the first group of constraints that keeps each from
    /// being emptied; or those still overloaded. Empty for the goal `stranded`.
    pub blocked: BTreeMap<&'static str, usize>,
    /// Reason for which there are no moves, or none for some of the given or overloaded machines.
    pub reason: Option<String>,
    /// The moves, in an order in which every step fits.
    pub moves: Vec<MoveReport>,
    /// Steps of the search.
    pub steps: u64,
    /// Wall time, without reading the trace.
    pub seconds: f64,
    /// Error messages of solvers that failed; the other results are valid.
    pub failures: Vec<String>,
}

/// A state of a cell, as far as repacking changes it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct StateReport {
    /// Number of machines without tasks.
    pub machines_empty: usize,
    /// Share of the capacity that is free but stranded, 0..=1, by resource.
    pub stranding: ByResource,
}

/// A move: the task is started at its new place and then stopped at its old one.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct MoveReport {
    /// Name of the task.
    pub task: String,
    /// Name of the machine that the task leaves.
    pub from: String,
    /// Name of the machine that the task goes to.
    pub to: String,
    /// Cost of the move, in mean machines.
    pub cost: f64,
    /// Gain of the move: 1 if it leaves its machine empty; or stranded resources set free, in mean
    /// machines.
    pub gain: f64,
}

/// Preemption for arriving jobs, by greedy and improved.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PreemptReport {
    /// The cell after the improved plan.
    #[serde(skip)]
    pub placements: Placements,
    /// Name of the policy that greedy follows.
    pub policy: String,
    /// Name of the accounting.
    pub accounting: &'static str,
    /// The seed of everything random.
    pub seed: u64,
    /// Number of machines.
    pub machine_count: usize,
    /// Number of tasks that arrive.
    pub task_count: usize,
    /// Budget of greedy and the search together.
    pub budget: String,
    /// Greedy's plan.
    pub greedy: PreemptPlanReport,
    /// The improved plan, or greedy's if no better one was found.
    pub improved: PreemptPlanReport,
    /// Whether `improved` is better than greedy's plan by the objective.
    pub is_improved: bool,
    /// Lower bound on the work lost by any plan that places all arriving tasks, in machine hours;
    /// `None` if some of them have no place or are of too many kinds for the bound.
    pub work_lost_lower_bound: Option<f64>,
    /// Work lost divided by this bound, less 1.
    pub gap: Option<f64>,
    /// Number of arriving tasks without a place, by the constraints to blame.
    pub why_pending: BTreeMap<String, usize>,
    /// Wall time of greedy in seconds.
    pub greedy_seconds: f64,
    /// Wall time in seconds, without the search for the bound.
    pub seconds: f64,
    /// Error messages of what failed; the other results are valid.
    pub failures: Vec<String>,
}

/// A plan with its evictions.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PreemptPlanReport {
    /// Placed tasks and their cost.
    #[serde(flatten)]
    pub plan: PlanReport,
    /// Number of victims by band.
    pub victims_by_band: BTreeMap<&'static str, usize>,
    /// Number of evictions on the way to the plan; a task counts as often as it is evicted.
    pub eviction_count: usize,
    /// Depth of the evictions: 0 for none, 1 if only arriving tasks evict others, more if victims
    /// evict others in turn.
    pub cascade_depth: usize,
}
