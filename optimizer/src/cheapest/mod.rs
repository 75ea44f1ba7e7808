//! The cheapest cell for a workload, from the machine types of a catalogue.
//!
//! `mix` finds the cheapest numbers of machines that no certificate rules out, which is the lower bound. The policy packs
//! that mix, `fit` adds machines for what is left over, [`shrink`] empties them again, and `fit` gives each machine the
//! cheapest type that holds its tasks. Each further trial begins with a mix of more room and larger machines.
//!
//! kube-scheduler rarely finds such a packing. For a cluster, `unsteered` therefore looks for the cheapest mix that passes the
//! `trials` under the cluster's own scheduler, and `advice` adds that mix to the report.

pub mod advice;
mod cluster;
mod fit;
mod mix;
mod node_rules;
mod notes;
pub(crate) mod text;
mod trials;
mod unsteered;

use std::collections::BTreeSet;

use anyhow::{Context, ensure};
use cell::{Cell, TaskId};
use fauxmaster::CompactOptions;
use fauxmaster::workload::{Purpose, from_scratch, generator};
use scheduler::{PassOptions, Slot, Snapshot, pass};
use serde::Serialize;
use traces::Trace;
use traces::catalogue::Catalogue;
use traces::kube::OfferedNode;

use self::advice::Advice;
use self::cluster::Cluster;
use self::mix::Mixes;
use self::node_rules::OfferSet;
use self::trials::Counts;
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
pub struct CheapestReport {
    /// The types that it has, in the order of the catalogue.
    pub mix: Vec<TypeReport>,
    /// Number of all its machines.
    pub machines: usize,
    /// Its cost.
    pub cost: f64,
    /// What every cell of these types costs at least.
    pub lower_bound: f64,
    /// The cost over the bound, less 1. If only the bound is 0, the gap is 1: the whole cost may be avoidable.
    pub gap: f64,
    /// The cost of the first mix and of the machines for what the policy left over.
    pub greedy_cost: f64,
    /// The cost of the trace's own machines, if their prices are known. No cost includes the nodes that a cluster keeps.
    pub present_cost: Option<f64>,
    /// Number of tasks, of which all have a place.
    pub task_count: usize,
    /// The most milli-cores, bytes and pods that one of its nodes sets aside for DaemonSets.
    pub daemons: [u64; 3],
    /// Error messages of solvers that failed.
    pub failures: Vec<String>,
    /// The machine of each task.
    #[serde(skip)]
    pub placements: Placements,
    #[serde(skip)]
    counts: Counts,
    #[serde(flatten)]
    advice: Option<Advice>,
}

/// The machines of one type, and in a Kubernetes cluster of one pool and zone.
#[derive(Clone, Debug, Serialize)]
pub struct TypeReport {
    /// Their name.
    pub name: String,
    /// Their number.
    pub count: usize,
    /// The price of each.
    pub price: f64,
}

/// A workload whose cell has one machine for each *offer*: a type, or a type in a pool and zone.
#[derive(Debug)]
pub struct Market {
    /// That trace.
    pub trace: Trace,
    tasks: Vec<TaskId>,
    model: Model,
    offers: Vec<Offer>,
    /// The number of offers from the catalogue. The others are a cluster's kept nodes.
    rented_count: usize,
    /// How many machines of each type can be had, and be of use.
    most: Vec<u64>,
    present_cost: Option<f64>,
    /// Sets of offers, of each of which a mix needs a machine.
    needed: BTreeSet<OfferSet>,
    cluster: Option<Cluster>,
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
        let cluster = Cluster::furnish(&mut trace.cell, catalogue);
        let (present_cost, type_of) = match &cluster {
            Some(Cluster { offering, .. }) => {
                (offering.present_cost, offering.nodes.iter().map(|offer| offer.of_type).collect())
            }
            None => (catalogue.price_of(&trace.cell), catalogue.furnish(&mut trace.cell).0),
        };
        let mut tasks = from_scratch(&trace);
        ensure!(!tasks.is_empty(), "there is no task to place");
        let (mut needed, mut hints) = (BTreeSet::new(), String::new());
        if let Some(cluster) = &cluster {
            tasks.retain(|task| !cluster.offering.kept.pods.contains_key(task));

            hints.extend(cluster.offering.notes.iter().flat_map(|note| ["; ", note]));
            if options.policy.has_usual_filters() && !type_of.is_empty() {
                needed = node_rules::constrain(&mut trace.cell, &tasks);
            }
        }
        let model = Model::of(
            &trace.cell,
            &tasks,
            options.accounting,
            0,
            &|_| false,
            Detail::under(&options.policy),
        );
        // The free room of each kept node is a type of its own, with one machine that costs nothing.
        let rented_count = Vec::len(&type_of);
        let type_of = type_of.into_iter().chain(catalogue.types.len()..);
        let offers = Slot::all(&trace.cell).into_iter().zip(type_of).map(|(slot, of_type)| {
            let price = catalogue
                .types
                .get(of_type)
                .map_or(0.0, |listed| listed.machine.terms().price.unwrap_or(1.0));
            Offer { slot, of_type, shape: model.machine_shape(slot), price }
        });
        let offers: Vec<Offer> = offers.collect();
        if let Some(shape) =
            (0..model.tasks.len()).find(|&at| !offers.iter().any(|it| model.fits(at, it.shape)))
        {
            return Err(does_not_fit(format!(
                "no type has the size, the `labels` or the name that job {} needs{hints}",
                model.job_names[shape]
            )));
        }
        let most = catalogue
            .types
            .iter()
            .map(|it| it.most.unwrap_or(u64::MAX).min(tasks.len() as u64))
            .chain(
                trace
                    .cell
                    .machines
                    .iter()
                    .skip(rented_count)
                    .map(|kept| u64::from(kept.capacity.cpu.0 > 0)),
            )
            .collect();
        Ok(Self { trace, tasks, model, offers, rented_count, most, present_cost, needed, cluster })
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

    fn cost_of(&self, counts: &[usize]) -> f64 {
        (self
            .offers
            .iter()
            .zip(counts)
            .map(|(offer, &count)| offer.price * count as f64)
            .sum::<f64>()
            * 1e9)
            .round()
            / 1e9
    }

    /// Returns a machine of each of these offers.
    fn slots_of(&self, offers: &[usize]) -> Vec<Slot> {
        self.numbered(offers.iter().map(|&offer| self.offers[offer].slot).collect())
    }

    fn types_of(&self, counts: &[usize]) -> Vec<TypeReport> {
        let used = self.offers.iter().zip(counts).filter(|(_, count)| **count > 0);
        used.map(|(offer, &count)| TypeReport {
            name: self.cell().machine(offer.slot.machine).name.clone(),
            count,
            price: offer.price,
        })
        .collect()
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
        // All pods of a cluster may be on nodes that stay.
        if self.tasks.is_empty() {
            return Ok(self.report(
                &Snapshot::empty(self.cell(), &[], options.accounting),
                0.0,
                0.0,
                Vec::new(),
            ));
        }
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
        Ok(self.report(&best, mixes.bound, greedy_cost, failures))
    }

    fn report(
        &self,
        packing: &Snapshot<'_>,
        lower_bound: f64,
        greedy_cost: f64,
        failures: Vec<String>,
    ) -> CheapestReport {
        let (mut machines, mut counts) = (slots(packing), vec![0; self.rented_count]);
        machines.retain(|slot| slot.machine.index() < self.rented_count);
        machines.iter().for_each(|slot| counts[slot.machine.index()] += 1);
        let cost = self.cost_of(&counts);
        let nodes = machines
            .iter()
            .filter_map(|slot| Some(&self.cluster.as_ref()?.offering.nodes[slot.machine.index()]));
        CheapestReport {
            mix: self.types_of(&counts),
            machines: machines.len(),
            cost,
            lower_bound,
            gap: match cost > lower_bound {
                true if lower_bound > 0.0 => cost / lower_bound - 1.0,
                true => 1.0,
                false => 0.0,
            },
            greedy_cost,
            present_cost: self.present_cost,
            task_count: self.tasks.len(),
            daemons: OfferedNode::most_for_daemons(nodes),
            failures,
            placements: Placements::of(packing, &self.tasks),
            counts,
            advice: None,
        }
    }
}

fn slots(of: &Snapshot<'_>) -> Vec<Slot> {
    (0..of.machine_count()).map(|row| of.slot(row)).collect()
}
