//! Plans several batches, each in a cell of its own, and reports their figures.

use std::collections::BTreeMap;

use anyhow::ensure;
use cell::Band;
use fauxmaster::{PackOptions, Start, allocation};
use traces::Trace;

use crate::batch::BatchPlan;
use crate::budget::Budget;
use crate::objective::BAND_COUNT;
use crate::placements::Placements;
use crate::report::{BatchReport, BatchesReport, PlanReport};
use crate::scene::{Fill, Scene, scene};

/// Options for a series of batches.
#[derive(Clone, Copy, Debug)]
pub struct BatchesOptions {
    /// Size of the running and the arriving workload, for packed cells.
    pub fill: Option<Fill>,
    /// Number of batches.
    pub batches: usize,
    /// Budget of each batch.
    pub budget: Budget,
    /// Maximum number of running tasks evicted in a batch.
    pub max_victims: Option<usize>,
    /// Whether the report has the places of all tasks.
    pub keeps_placements: bool,
}

/// Plans every batch. Calls `progress` after each with the number of finished batches.
///
/// # Errors
/// If the cell cannot be made or nothing arrives, see [`scene`]; or if options do not go together.
pub fn run(
    trace: &Trace,
    options: &PackOptions,
    of: &BatchesOptions,
    progress: &(dyn Fn(usize) + Sync),
) -> anyhow::Result<BatchesReport> {
    ensure!(
        of.max_victims.is_none() || trace.cell.kube.is_none(),
        "--max-victims does not work with a Kubernetes cluster: a plan cut short may break its rules"
    );
    let is_recorded = options.start == Start::Recorded;
    ensure!(
        !is_recorded || of.batches == 1,
        "the recorded state gives only one batch; remove --batches"
    );
    let mut batches = Vec::with_capacity(of.batches);
    let (mut failures, mut placements) = (Vec::new(), Vec::new());
    let mut machine_count = 0;
    for number in 0..of.batches as u64 {
        let scene = scene(trace, options, of.fill, None, number)?;
        machine_count = scene.running.machine_count();
        let found = scene.plan(options, of.budget, of.max_victims, number);
        let figures = |plan: &BatchPlan<'_>| plan_report(&scene, plan);
        batches.push(BatchReport {
            task_count: scene.arriving.len(),
            allocation_before: allocation(&scene.running),
            greedy: figures(&found.greedy),
            plan: figures(&found.plan),
            is_better: found.plan.score > found.greedy.score,
            greedy_seconds: found.greedy_seconds,
            seconds: found.seconds,
            solves: found.solves,
            unsolved: found.unsolved,
            improvements: found.improvements,
        });
        failures.extend(found.failures);
        placements.extend(
            of.keeps_placements
                .then(|| Placements::after(&scene.running, &found.plan.end, &scene.arriving)),
        );
        progress(batches.len());
        if crate::interrupt::is_interrupted() {
            break;
        }
    }
    failures.dedup();
    Ok(BatchesReport {
        placements,
        policy: options.policy.name().to_owned(),
        accounting: options.accounting.name(),
        seed: options.seed,
        machine_count,
        budget: of.budget.to_string(),
        better_count: batches.iter().filter(|batch| batch.is_better).count(),
        batches,
        failures,
    })
}

/// Returns the figures of a plan.
pub(crate) fn plan_report(scene: &Scene<'_>, plan: &BatchPlan<'_>) -> PlanReport {
    let Scene { running: start, arriving: tasks } = scene;
    let has_place = |task: &&cell::TaskId| plan.end.placement(**task).is_some();
    let placed_count = tasks.iter().filter(has_place).count();
    let name = |level: usize| Band::ALL[BAND_COUNT - 1 - level].name();
    let mut net_worth: BTreeMap<&'static str, i128> = BTreeMap::new();
    for (level, &net) in plan.score.net.iter().enumerate().filter(|&(_, &net)| net != 0) {
        net_worth.insert(name(level), net);
    }
    debug_assert!(plan.victims.iter().all(|&victim| start.placement(victim).is_some()));
    PlanReport {
        placed_count,
        pending_count: tasks.len() - placed_count,
        victim_count: plan.victims.len(),
        placed_again_count: plan.victims.iter().filter(has_place).count(),
        net_worth,
        net_worth_machines: machines(plan.score.net.iter().sum::<i128>()) / 100.0,
        work_lost_machine_hours: machines(
            plan.score.lost.iter().map(|&lost| i128::from(lost)).sum(),
        ) / 3600.0,
    }
}

/// Converts thousandths of a machine to machines.
#[expect(clippy::cast_precision_loss, reason = "to be shown")]
fn machines(thousandths: i128) -> f64 {
    thousandths as f64 / 1000.0
}
