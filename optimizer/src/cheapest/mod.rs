//! The cheapest cell for a workload, from the machine types of a catalogue.
//!
//! `mix` finds the cheapest numbers of machines that no certificate rules out, which is the lower bound. The policy packs
//! that mix, `fit` adds machines for what is left over, [`shrink`] empties them again, and `fit` gives each machine the
//! cheapest type that holds its tasks. Each further trial begins with a mix of more room and larger machines.

mod fit;
mod mix;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, ensure};
use cell::{Cell, TaskId};
use fauxmaster::CompactOptions;
use fauxmaster::workload::{Purpose, from_scratch, generator};
use scheduler::{PassOptions, Slot, Snapshot, pass};
use serde::Serialize;
use traces::Trace;
use traces::catalogue::Catalogue;

use self::mix::Mixes;
use crate::bound::Effort;
use crate::budget::Budget;
use crate::infeasible::WorkloadDoesNotFit;
use crate::interrupt;
use crate::model::{Detail, Model};
use crate::placements::Placements;
use crate::proof::Proofs;
use crate::shrink::{Problem, shrink};

/// Costs that differ by less than this share are equal.
const TOLERANCE: f64 = 1e-6;

/// The cheapest cell that was found. Costs are for an hour; without prices each machine costs 1.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct CheapestReport {
    /// The types that it has, in the order of the catalogue.
    pub mix: Vec<TypeReport>,
    /// Number of all its machines.
    pub machines: usize,
    /// Its cost.
    pub cost: f64,
    /// What every cell of these types costs at least.
    pub lower_bound: f64,
    /// The cost over the bound, less 1.
    pub gap: f64,
    /// The cost of the first mix and of the machines for what the policy left over.
    pub greedy_cost: f64,
    /// The cost of the trace's own machines, if their prices are known.
    pub present_cost: Option<f64>,
    /// Number of tasks, of which all have a place.
    pub task_count: usize,
    /// The milli-cores, bytes and pods that each node sets aside for DaemonSets.
    pub daemons: [u64; 3],
    /// Error messages of solvers that failed.
    pub failures: Vec<String>,
    /// The machine of each task.
    #[serde(skip)]
    pub placements: Placements,
}

/// The machines of one type, and in a Kubernetes cluster of one zone.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct TypeReport {
    /// Their name.
    pub name: String,
    /// Their number.
    pub count: usize,
    /// The price of each.
    pub price: f64,
}

/// A workload whose cell has one machine for each *offer*: a type, or a type in a zone.
#[derive(Debug)]
pub struct Market {
    /// That trace.
    pub trace: Trace,
    tasks: Vec<TaskId>,
    model: Model,
    offers: Vec<Offer>,
    /// How many machines of each type can be had, and be of use.
    most: Vec<u64>,
    present_cost: Option<f64>,
    daemons: [u64; 3],
}

#[derive(Clone, Copy, Debug)]
struct Offer {
    slot: Slot,
    of_type: usize,
    /// In the model.
    shape: usize,
    price: f64,
}

fn does_not_fit(what: impl Into<String>) -> anyhow::Error {
    WorkloadDoesNotFit { what: what.into(), blame: None }.into()
}

impl Market {
    /// Puts a catalogue's types in the place of a trace's machines.
    ///
    /// # Errors
    /// If there is no task, or an alloc set; [`WorkloadDoesNotFit`] if a task fits on no type.
    pub fn new(
        mut trace: Trace,
        catalogue: &Catalogue,
        options: &CompactOptions,
    ) -> anyhow::Result<Self> {
        ensure!(
            trace.cell.jobs.iter().all(|it| it.kind == cell::JobKind::Job),
            "--catalogue takes no alloc sets, which the search cannot move"
        );
        let present_cost = catalogue.price_of(&trace.cell);
        let (type_of, daemons) = catalogue.furnish(&mut trace.cell);
        let tasks = from_scratch(&trace);
        ensure!(!tasks.is_empty(), "there is no task to place");
        let model = Model::of(
            &trace.cell,
            &tasks,
            options.accounting,
            0,
            &|_| false,
            Detail::under(&options.policy),
        );
        let offers = Slot::all(&trace.cell).into_iter().zip(type_of).map(|(slot, of_type)| {
            let price = catalogue.types[of_type].machine.terms().price.unwrap_or(1.0);
            Offer { slot, of_type, shape: model.machine_shape(slot), price }
        });
        let offers: Vec<Offer> = offers.collect();
        if let Some(shape) =
            (0..model.tasks.len()).find(|&at| !offers.iter().any(|it| model.fits(at, it.shape)))
        {
            return Err(does_not_fit(format!(
                "no type has the size, the `labels` or the name that job {} needs",
                model.job_names[shape]
            )));
        }
        let most = catalogue
            .types
            .iter()
            .map(|it| it.most.unwrap_or(u64::MAX).min(tasks.len() as u64))
            .collect();
        Ok(Self { trace, tasks, model, offers, most, present_cost, daemons })
    }

    const fn cell(&self) -> &Cell {
        &self.trace.cell
    }

    fn offer(&self, slot: Slot) -> Offer {
        self.offers[slot.machine.index()]
    }

    fn cost(&self, slots: &[Slot]) -> f64 {
        (slots.iter().map(|&it| self.offer(it).price).sum::<f64>() * 1e9).round() / 1e9
    }

    /// Returns the model with so many machines of each shape.
    fn model_of(&self, counts: impl IntoIterator<Item = u64>) -> Model {
        let mut model = self.model.clone();
        model.machines.iter_mut().zip(counts).for_each(|(it, count)| it.count = count);
        model
    }

    /// Searches with up to `options.trials` mixes, each within the budget. Every task gets a place, by all its hard rules.
    ///
    /// # Errors
    /// If the solver fails; [`WorkloadDoesNotFit`] if no packing is found on the machines that can be had.
    pub fn cheapest(
        &self,
        options: &CompactOptions,
        effort: Effort,
        budget: Budget,
    ) -> anyhow::Result<CheapestReport> {
        let (mixes, mut failures) = Mixes::search(self, effort)?;
        let (mut best, mut greedy_cost, mut tried, mut stuck) =
            (None, None, BTreeSet::new(), self.tasks[0]);
        for trial in 0..options.trials as u64 {
            let least =
                best.as_ref().map_or(f64::INFINITY, |it| self.cost(&slots(it))) * (1.0 - TOLERANCE);
            if least <= mixes.bound || best.is_some() && interrupt::is_interrupted() {
                break;
            }
            let Some(mix) = mixes
                .of_trial(trial)
                .filter(|it| self.cost(it) < least && tried.insert(it.clone()))
            else {
                continue;
            };
            let (policy, empty) =
                (options.policy.clone(), Snapshot::empty(self.cell(), &mix, options.accounting));
            let queue = options.queue.for_policy(&policy);
            let plan = pass(
                &empty,
                &self.tasks,
                &PassOptions {
                    policy,
                    queue,
                    seed: options.seed,
                    speed: options.speed,
                    pending_limit: None,
                },
            );
            let order = mixes.by_value();
            // The policy may have spent a scarce type on tasks that do not need it, and pods with an affinity may need a large one.
            let Ok(greedy) = self
                .grow(&plan.end, &order)
                .or_else(|_| self.grow(&empty, &order))
                .or_else(|_| {
                    self.grow(
                        &Snapshot::empty(self.cell(), &[], options.accounting),
                        &mixes.by_size(),
                    )
                })
                .map_err(|it| stuck = it)
            else {
                continue;
            };
            greedy_cost.get_or_insert(self.cost(&slots(&greedy)));
            let model = self.model_of(self.model.mix(&slots(&greedy)));
            let proofs = Proofs::search(&model, effort);
            let (prices, may_wait) =
                (proofs.prices().context("no method found prices")?, vec![false; self.tasks.len()]);
            let problem = Problem::new(
                self.cell(),
                &self.tasks,
                options.accounting,
                &model,
                prices,
                &may_wait,
            );
            let fewest = proofs.best(&model, &slots(&greedy)).and_then(|it| it.1).unwrap_or(1);
            let mut random = generator(options.seed, Purpose::Search, trial);
            let found = shrink(
                &problem,
                &greedy,
                &proofs,
                fewest,
                &mut interrupt::meter(budget),
                &mut random,
            );
            failures.extend(found.failures);
            best =
                Some(self.downsize(&found.end)).filter(|it| self.cost(&slots(it)) < least).or(best);
        }
        let what = || {
            format!(
                "no place was found for {}: check `max` and `labels`",
                self.cell().task_name(stuck)
            )
        };
        let (best, greedy_cost) = best.zip(greedy_cost).ok_or_else(|| does_not_fit(what()))?;
        let (cost, mut counts) = (self.cost(&slots(&best)), BTreeMap::new());
        slots(&best).iter().for_each(|it| *counts.entry(it.machine).or_default() += 1);
        let mix = counts.into_iter().map(|(id, count)| TypeReport {
            name: self.cell().machine(id).name.clone(),
            count,
            price: self.offers[id.index()].price,
        });
        Ok(CheapestReport {
            mix: mix.collect(),
            machines: best.machine_count(),
            cost,
            lower_bound: mixes.bound,
            gap: if cost > mixes.bound { cost / mixes.bound - 1.0 } else { 0.0 },
            greedy_cost,
            present_cost: self.present_cost,
            task_count: self.tasks.len(),
            daemons: self.daemons,
            failures,
            placements: Placements::of(&best, &self.tasks),
        })
    }
}

fn slots(of: &Snapshot<'_>) -> Vec<Slot> {
    (0..of.machine_count()).map(|row| of.slot(row)).collect()
}
