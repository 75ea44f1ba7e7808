//! Compares a compaction by greedy with proven lower bounds, and improves it by search.

use std::path::Path;
use std::time::Instant;

use anyhow::{Context, ensure};
use fauxmaster::workload::{Purpose, generator};
use fauxmaster::{CompactOptions, CompactRules, Compaction, nearest_rank};
use rayon::prelude::*;
use traces::Trace;

use crate::bound::Effort;
use crate::budget::Budget;
use crate::certificate::{Flaw, verify};
use crate::infeasible::{WorkloadDoesNotFit, blame, check_fits, of_greedy};
use crate::interrupt;
use crate::model::{Detail, Model};
use crate::placements::Placements;
use crate::proof::{CertificateFile, Proof, Proofs, model_of, model_with};
use crate::report::{
    BoundReport, ImprovedReport, MachinesLowerBound, MethodReport, ParetoPoint, ParetoReport,
};

use crate::shrink::{Problem, Waypoint, shrink};
use crate::table;
use crate::trade;

/// Maximum number of copies of a cell that a bound considers, as in compaction.
const CLONES_MAX: usize = 64;

/// The options and the rules of a compaction.
#[derive(Clone, Copy, Debug)]
pub struct Setup<'a> {
    /// The options.
    pub options: &'a CompactOptions,
    /// The rules, of which bounds and search support the [`FitRules`](fauxmaster::compact::FitRules).
    pub rules: CompactRules,
}

/// Proves how many machines each trial of a compaction needs at least, and saves the certificates.
///
/// # Errors
/// If the options are invalid, no number of copies of the cell is enough ([`WorkloadDoesNotFit`]), or the
/// file cannot be written.
pub fn bound(
    trace: &Trace,
    setup: Setup<'_>,
    effort: Effort,
    certificate: &Path,
) -> anyhow::Result<BoundReport> {
    let Setup { options, rules } = setup;
    user_files::check_output(certificate)?;
    let began = Instant::now();
    let compaction = Compaction::new(trace, options, rules)?;
    let (model, _) = model_of(&compaction, options);
    check_fits(trace, options, &compaction, &model)?;
    let proofs = Proofs::search(&model, effort);
    proofs.save(model.detail, certificate)?;
    report(&compaction, options, &model, proofs, certificate, began)
        .map_err(|none| none.blamed(trace, setup, effort))
}

/// Verifies saved certificates against a trace, and reports what they prove.
///
/// # Errors
/// If a certificate is wrong or belongs to another workload; otherwise as in [`bound`].
pub fn check(trace: &Trace, setup: Setup<'_>, certificate: &Path) -> anyhow::Result<BoundReport> {
    check_exactly(trace, setup, certificate).or_else(|error| {
        if !setup.rules.keep_constraints
            || !matches!(error.downcast_ref(), Some(Flaw::OtherModel(_)))
        {
            return Err(error);
        }
        // A bound for softened rules, such as release 0.6 saved by default, also holds for the hard ones.
        check_exactly(trace, Setup { rules: setup.rules.softened(), ..setup }, certificate)
    })
}

fn check_exactly(
    trace: &Trace,
    setup @ Setup { options, rules }: Setup<'_>,
    certificate: &Path,
) -> anyhow::Result<BoundReport> {
    let began = Instant::now();
    let file = CertificateFile::read(certificate)?;
    let compaction = Compaction::new(trace, options, rules)?;
    let detail = if file.has_rules { Detail::under(&options.policy) } else { Detail::Charges };
    let (model, _) = model_with(&compaction, options.accounting, detail);
    let mut proofs = Proofs::default();
    for certificate_found in file.certificates {
        ensure!(
            !certificate_found.method.starts_with("worth"),
            "{}: the certificate bounds how much can be placed, not how many machines are needed; \
             use one that `bound` or `compact` saved",
            certificate.display()
        );
        let began = Instant::now();
        let verified = verify(&model, &certificate_found)
            .with_context(|| format!("{}: {}", certificate.display(), certificate_found.method))?;
        let seconds = began.elapsed().as_secs_f64();
        proofs.all.push(Proof { certificate: certificate_found, verified, seconds });
    }
    check_fits(trace, options, &compaction, &model)?;
    // The certificates hold for this workload only. Whether a workload with lifted constraints fits
    // needs new ones.
    let effort = Effort { rounds: 0, ..Effort::default() };
    report(&compaction, options, &model, proofs, certificate, began)
        .map_err(|none| none.blamed(trace, setup, effort))
}

/// Error: a trial needs more machines than this number of copies of the cell has.
#[derive(Debug)]
struct NotEnough {
    clones: usize,
}

impl NotEnough {
    /// Converts the error and adds the constraints to blame, as far as bounds of this effort show
    /// them.
    fn blamed(
        &self,
        trace: &Trace,
        Setup { options, rules }: Setup<'_>,
        effort: Effort,
    ) -> anyhow::Error {
        let fits = |trace: &Trace, options: &CompactOptions| {
            let Ok(compaction) = Compaction::new(trace, options, rules) else {
                return Ok(());
            };
            let (model, _) = model_of(&compaction, options);
            let proofs = Proofs::search(&model, effort);
            let is_within = bounds_on(&compaction, options, &model, &proofs, self.clones).is_some();
            if is_within { Ok(()) } else { Err(Vec::new()) }
        };
        let clones = table::copies(self.clones);
        let what = format!("the workload needs more than {clones} of the cell's machines");
        WorkloadDoesNotFit { what, blame: blame(trace, options, &fits) }.into()
    }
}

/// Returns the bound of each proof for each trial, on a number of copies of the cell's machines.
/// `None` if a bound exceeds the machines that there are.
fn bounds_on(
    compaction: &Compaction<'_>,
    options: &CompactOptions,
    model: &Model,
    proofs: &Proofs,
    clones: usize,
) -> Option<Vec<Vec<usize>>> {
    let orders: Vec<_> =
        (0..options.trials as u64).map(|trial| compaction.order(clones, trial)).collect();
    let by_trial = |proof: &Proof| -> Option<Vec<usize>> {
        let mut verified = proof.verified.clone();
        if let Some(demand) = compaction.pending_demand() {
            verified.limit_pending(model, &proof.certificate, demand.resources());
        }
        let needed = |order: &Vec<scheduler::Slot>| {
            verified.machines_needed(order.iter().map(|&slot| model.machine_shape(slot)))
        };
        orders.iter().map(needed).collect()
    };
    proofs.all.iter().map(by_trial).collect()
}

fn report(
    compaction: &Compaction<'_>,
    options: &CompactOptions,
    model: &Model,
    proofs: Proofs,
    certificate: &Path,
    began: Instant,
) -> Result<BoundReport, NotEnough> {
    let mut clones = options.clones.map_or(1..=CLONES_MAX, |clones| clones..=clones);
    let most = NotEnough { clones: *clones.end() };
    let on = |clones| Some((clones, bounds_on(compaction, options, model, &proofs, clones)?));
    let (clones, all) = clones.find_map(on).ok_or(most)?;
    let best_by_trial: Vec<usize> = (0..options.trials)
        .map(|trial| all.iter().map(|by_trial| by_trial[trial]).max().unwrap_or(0))
        .collect();
    let methods: Vec<MethodReport> = proofs
        .all
        .iter()
        .zip(all)
        .map(|(proof, by_trial)| MethodReport {
            method: proof.certificate.method.clone(),
            machines_lower_bound: MachinesLowerBound::of(by_trial),
            seconds: proof.seconds,
        })
        .collect();
    let bound = MachinesLowerBound::of(best_by_trial);
    #[expect(clippy::cast_precision_loss, reason = "counts of machines")]
    let cell_fraction_lower_bound = bound.median as f64 / compaction.cell().machines.len() as f64;
    Ok(BoundReport {
        accounting: options.accounting.name(),
        seed: options.seed,
        clones,
        task_count: compaction.task_count(),
        pending_allowed: compaction.pending_allowed(),
        pending_share: compaction.rules().pending_share,
        method: best_method(&methods),
        machines_lower_bound: bound,
        cell_fraction_lower_bound,
        methods,
        seconds: began.elapsed().as_secs_f64(),
        certificate: certificate.display().to_string(),
        failures: proofs.failures,
    })
}

/// Returns the method with the greatest sum of bounds over the trials, the first among equals.
fn best_method(methods: &[MethodReport]) -> String {
    let sum = |method: &MethodReport| method.machines_lower_bound.by_trial.iter().sum::<usize>();
    let most = methods.iter().map(sum).max().unwrap_or(0);
    let best = methods.iter().find(|method| sum(method) == most);
    best.map_or_else(|| "none".to_owned(), |method| method.method.clone())
}

impl MachinesLowerBound {
    fn of(by_trial: Vec<usize>) -> Self {
        let mut sorted = by_trial.clone();
        sorted.sort_unstable();
        Self { by_trial, median: nearest_rank(&sorted, 50) }
    }
}

/// Result of improving a trial.
struct Trial {
    machines: usize,
    steps: u64,
    seconds: f64,
    path: Vec<Waypoint>,
    placements: Placements,
    failures: Vec<String>,
}

/// Compacts the trace's cell by greedy, then improves each trial within the budget, and saves the
/// certificates of the bounds. Calls `progress` after each trial with the number of finished
/// trials.
///
/// # Errors
/// As in [`fauxmaster::compact()`], but [`WorkloadDoesNotFit`] if the workload does not fit; or if the
/// certificates cannot be written.
pub fn improve(
    trace: &Trace,
    setup: Setup<'_>,
    effort: Effort,
    budget: Budget,
    certificate: &Path,
    progress: &(dyn Fn(usize) + Sync),
) -> anyhow::Result<ImprovedReport> {
    let Setup { options, rules } = setup;
    let began = Instant::now();
    let (greedy, _) = fauxmaster::compact(trace, options, rules, &|_| {})
        .map_err(|error| of_greedy(trace, options, rules, error))?;
    improve_greedy(trace, setup, greedy, began, effort, budget, certificate, progress)
}

/// Does the same as [`improve`], starting from greedy's compaction of the same trials.
#[expect(clippy::too_many_arguments, reason = "those of `improve` and its first results")]
pub(crate) fn improve_greedy(
    trace: &Trace,
    Setup { options, rules }: Setup<'_>,
    greedy: fauxmaster::report::CompactReport,
    began: Instant,
    effort: Effort,
    budget: Budget,
    certificate: &Path,
    progress: &(dyn Fn(usize) + Sync),
) -> anyhow::Result<ImprovedReport> {
    let options = CompactOptions { clones: Some(greedy.clones), ..options.clone() };
    let compaction = Compaction::new(trace, &options, rules)?;
    let (model, may_wait) = model_of(&compaction, &options);
    let mut proofs = Proofs::search(&model, Effort { rounds: 0, ..effort });
    let simple =
        bounds_on(&compaction, &options, &model, &proofs, greedy.clones).unwrap_or_default();
    if !effort.is_cheap || !simple.contains(&greedy.machines_by_trial) {
        proofs.add_configuration(&model, effort);
    }
    proofs.save(model.detail, certificate)?;
    let proven = report(&compaction, &options, &model, proofs.clone(), certificate, Instant::now())
        .map_err(|none| none.blamed(trace, Setup { options: &options, rules }, effort))?;
    let prices = proofs.prices().context("no method found a bound, so the search has no prices")?;
    let problem = Problem::new(
        compaction.cell(),
        compaction.tasks(),
        options.accounting,
        &model,
        prices,
        &may_wait,
    )
    .leaving_at_most(compaction.pending_demand());
    let done = std::sync::atomic::AtomicUsize::new(0);
    let trials: Vec<Trial> = (0..options.trials)
        .into_par_iter()
        .map(|number| {
            let trial = number as u64;
            let mut order = compaction.order(greedy.clones, trial);
            order.truncate(greedy.machines_by_trial[number]);
            let plan = compaction.plan(&order, trial);
            let mut random = generator(options.seed, Purpose::Search, trial);
            let mut meter = interrupt::meter(budget);
            let bound = proven.machines_lower_bound.by_trial[number];
            let found = shrink(&problem, &plan.end, &proofs, bound, &mut meter, &mut random);
            let mut pending = compaction.tasks().to_vec();
            pending.retain(|&task| found.end.placement(task).is_none());
            assert!(compaction.may_stay(&pending), "the search left too much pending");
            let machines = found.end.machine_count();
            progress(done.fetch_add(1, std::sync::atomic::Ordering::Relaxed) + 1);
            let (steps, seconds) = (meter.steps(), meter.elapsed().as_secs_f64());
            let placements = Placements::of(&found.end, compaction.tasks());
            Trial {
                machines,
                steps,
                seconds,
                path: found.path,
                placements,
                failures: found.failures,
            }
        })
        .collect();
    let machines_by_trial: Vec<usize> = trials.iter().map(|trial| trial.machines).collect();
    let mut sorted = machines_by_trial.clone();
    sorted.sort_unstable();
    let lower_bound_by_trial = proven.machines_lower_bound.by_trial;
    let gap_by_trial: Vec<f64> = machines_by_trial
        .iter()
        .zip(&lower_bound_by_trial)
        .map(|(&n, &bound)| gap(n, bound))
        .collect();
    let mut gaps = gap_by_trial.clone();
    gaps.sort_by(f64::total_cmp);
    Ok(ImprovedReport {
        is_optimal_by_trial: machines_by_trial
            .iter()
            .zip(&lower_bound_by_trial)
            .map(|(found, bound)| found <= bound.max(&1))
            .collect(),
        greedy_by_trial: greedy.machines_by_trial.clone(),
        pending_share: rules.pending_share,
        compact: fauxmaster::report::CompactReport {
            machines_p90: nearest_rank(&sorted, 90),
            machines_median: nearest_rank(&sorted, 50),
            machines_min: sorted[0],
            machines_max: sorted[sorted.len() - 1],
            machines_by_trial,
            lower_bound: lower_bound_by_trial.iter().copied().min().unwrap_or(0),
            lower_bound_by_trial,
            seconds: began.elapsed().as_secs_f64(),
            ..greedy
        },
        gap: gaps[(gaps.len() - 1) / 2],
        gap_by_trial,
        budget: budget.to_string(),
        steps_by_trial: trials.iter().map(|trial| trial.steps).collect(),
        search_seconds_by_trial: trials.iter().map(|trial| trial.seconds).collect(),
        path_by_trial: trials.iter().map(|trial| trial.path.clone()).collect(),
        failures: proven
            .failures
            .into_iter()
            .chain(trials.iter().flat_map(|it| it.failures.clone()))
            .collect(),
        placements: trials.into_iter().map(|trial| trial.placements).collect(),
        method: proven.method,
        certificate: proven.certificate,
        held: problem.held_count(),
        against: None,
    })
}

/// Further searches of a Pareto report, beside machines against budget.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Trades {
    /// Placed tasks against evictions, see [`trade::evictions`].
    pub evictions: bool,
    /// Freed machines against moves, see [`trade::moves`].
    pub moves: bool,
}

/// Reports how many machines are needed with greedy, with each budget in ascending order, and by
/// the bound. All budgets are points of a single search with the largest one.
///
/// # Errors
/// As in [`improve`]; or if there is no budget, or some limit steps and others time.
pub fn pareto(
    trace: &Trace,
    setup: Setup<'_>,
    effort: Effort,
    budgets: &[Budget],
    trades: Trades,
    certificate: &Path,
    progress: &(dyn Fn(usize) + Sync),
) -> anyhow::Result<ParetoReport> {
    let options = setup.options;
    let kind = |budget: &Budget| matches!(budget, Budget::Time(_));
    ensure!(
        budgets.iter().all(|budget| kind(budget) == kind(&budgets[0])),
        "--budgets cannot mix times and steps"
    );
    let mut budgets = budgets.to_vec();
    budgets.sort_by_key(|budget| match budget {
        Budget::Steps(steps) => u128::from(*steps),
        Budget::Time(time) => time.as_nanos(),
    });
    let largest = budgets.last().copied().context("no budget")?;
    let improved = improve(trace, setup, effort, largest, certificate, progress)?;
    let point = |name: String, budget: Budget| {
        let by_trial: Vec<usize> = improved
            .path_by_trial
            .iter()
            .zip(&improved.greedy_by_trial)
            .map(|(path, &greedy)| {
                let in_time = |at: &&Waypoint| match budget {
                    Budget::Steps(steps) => at.steps <= steps,
                    Budget::Time(time) => at.seconds <= time.as_secs_f64(),
                };
                path.iter().rfind(in_time).map_or(greedy, |at| at.machines)
            })
            .collect();
        let mut gaps: Vec<f64> = by_trial
            .iter()
            .zip(&improved.compact.lower_bound_by_trial)
            .map(|(&machines, &bound)| gap(machines, bound))
            .collect();
        gaps.sort_by(f64::total_cmp);
        let machines = MachinesLowerBound::of(by_trial);
        ParetoPoint {
            name,
            machines_by_trial: machines.by_trial,
            machines_median: machines.median,
            gap: gaps[(gaps.len() - 1) / 2],
        }
    };
    let mut points = vec![point("greedy".to_owned(), Budget::ZERO)];
    points.extend(budgets.iter().map(|&budget| point(budget.to_string(), budget)));
    let bound = MachinesLowerBound::of(improved.compact.lower_bound_by_trial.clone());
    points.push(ParetoPoint {
        name: format!("bound ({})", improved.method),
        machines_by_trial: bound.by_trial,
        machines_median: bound.median,
        gap: 0.0,
    });
    // The searches for evictions and moves use only the smallest budget and the middle one.
    let mut trade_budgets = vec![budgets[0], budgets[budgets.len() / 2]];
    trade_budgets.dedup();
    let mut failures = Vec::new();
    let (mut evictions, mut moves) = (Vec::new(), Vec::new());
    if trades.evictions && !interrupt::is_interrupted() {
        evictions = trade::evictions(trace, options, &trade_budgets, &mut failures)?;
    }
    if trades.moves && !interrupt::is_interrupted() {
        moves = trade::moves(trace, options, &trade_budgets, &mut failures)?;
    }
    failures.sort_unstable();
    failures.dedup();
    let mut improved = improved;
    improved.failures.extend(failures);
    let trade_budgets = trade_budgets.iter().map(ToString::to_string).collect();
    Ok(ParetoReport { points, evictions, moves, trade_budgets, improved })
}

#[expect(clippy::cast_precision_loss, reason = "counts of machines")]
fn gap(machines: usize, bound: usize) -> f64 {
    machines as f64 / bound.max(1) as f64 - 1.0
}
