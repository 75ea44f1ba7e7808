//! Searches for the cheapest mix that passes the trials.
//!
//! The search begins with the optimum, with the present mix, and with each of the types that promise most. It adds nodes to
//! each beginning until the trials pass. Then it removes nodes, or exchanges them for cheaper ones, as long as they still pass.

use std::collections::BTreeSet;

use cell::TaskId;

use super::cluster::Cluster;
use super::trials::{Counts, Failure, Success, Trials};
use super::{Market, TOLERANCE};
use crate::budget::Meter;

/// The number of types with which a mix is begun. This and the other limits are our own choices.
const TYPE_COUNT: usize = 6;
/// How often a mix grows although no further node would have taken a stranded pod. More room may still leave space next to a
/// pod to which it has an affinity.
const BLIND_ROUND_COUNT_MAX: usize = 10;
/// A mix grows by at least one node in so many.
const NODES_PER_ADDED_NODE: usize = 50;
/// A mix is given up when it costs so many times as much as the best one.
const COST_RATIO_MAX: f64 = 2.0;

/// A mix that passed the trials.
pub(super) struct Found {
    pub counts: Counts,
    pub cost: f64,
    pub success: Success,
}

pub(super) struct Search<'m> {
    market: &'m Market,
    cluster: &'m Cluster,
    pub trials: Trials<'m>,
    optimum: &'m [usize],
    lower_bound: f64,
    /// For each offer, its share of the workload's CPU, memory and pods, less the room that a spreading scheduler strands.
    useful: Vec<Vec<f64>>,
    tried: BTreeSet<Counts>,
    /// A pod that stayed pending in the last mix that was given up.
    pub stranded: Option<TaskId>,
    /// That pod's Deployment, if all pods ran until its next rollout.
    pub hanging_rollout: Option<String>,
}

impl<'m> Search<'m> {
    pub(super) fn new(
        market: &'m Market,
        cluster: &'m Cluster,
        trials: Trials<'m>,
        optimum: &'m [usize],
        lower_bound: f64,
    ) -> Self {
        let model = &market.model;
        let mut useful = vec![Vec::new(); market.rented_count];
        for resource in (0..model.physical_count)
            .filter(|&resource| ["cpu", "ram", "pods"].contains(&&*model.resources[resource]))
        {
            let total: f64 = model
                .tasks
                .iter()
                .map(|shape| shape.demand[resource] as f64 * shape.count as f64)
                .sum();
            for (shares, offer) in useful.iter_mut().zip(&market.offers).filter(|_| total > 0.0) {
                let capacity = model.machines[offer.shape].capacity[resource];
                let largest = model
                    .tasks
                    .iter()
                    .map(|shape| shape.demand[resource].min(capacity))
                    .max()
                    .unwrap_or(0);
                shares.push((capacity - largest / 2) as f64 / total);
            }
        }
        Self {
            market,
            cluster,
            trials,
            optimum,
            lower_bound,
            useful,
            tried: BTreeSet::new(),
            stranded: None,
            hanging_rollout: None,
        }
    }

    /// Returns the cheapest mix that was found. The meter counts the mixes that are tried once one has passed.
    pub(super) fn run(&mut self, meter: &mut Meter) -> Option<Found> {
        let given = [Some(self.optimum.to_vec()), self.cluster.present_counts()]
            .into_iter()
            .flatten()
            .map(|counts| (counts, None));
        let offer_count = self.optimum.len();
        let of_one_type =
            self.promising_types().into_iter().map(|of_type| (vec![0; offer_count], Some(of_type)));
        let mut found: Vec<Found> = Vec::new();
        for (counts, favourite) in given.chain(of_one_type) {
            let least = found.first().map_or(f64::INFINITY, |best| best.cost);
            if least <= self.lower_bound || !found.is_empty() && !meter.step() {
                break;
            }
            found.extend(self.grow(counts, favourite, least * COST_RATIO_MAX));
            found.sort_by(|one, other| one.cost.total_cmp(&other.cost));
        }
        found
            .into_iter()
            .map(|mix| self.shrink(mix, meter))
            .min_by(|one, other| one.cost.total_cmp(&other.cost))
    }

    /// Returns the types that would be cheapest if a mix had no others, by a rough estimate.
    fn promising_types(&self) -> Vec<usize> {
        let estimate = |offer: usize| {
            let node_count = self.useful[offer].iter().map(|share| 1.0 / share).fold(1.0, f64::max);
            // One more node stands for the need of several nodes, by spread rules or for headroom.
            (node_count + 1.0) * self.market.offers[offer].price
        };
        let mut offers = Vec::from_iter(0..self.useful.len());
        offers.sort_by(|&one, &other| estimate(one).total_cmp(&estimate(other)));
        let mut seen = BTreeSet::new();
        offers
            .into_iter()
            .map(|offer| self.market.offers[offer].of_type)
            .filter(|&of_type| seen.insert(of_type))
            .take(TYPE_COUNT)
            .collect()
    }

    /// Adds nodes to a mix until it passes, if possible of a favourite type.
    fn grow(
        &mut self,
        mut counts: Counts,
        favourite: Option<usize>,
        cost_max: f64,
    ) -> Option<Found> {
        let node_count_max =
            3 * self.market.tasks.len() + counts.iter().sum::<usize>() + BLIND_ROUND_COUNT_MAX;
        let mut blind_round_count = 0;
        loop {
            let cost = self.market.cost_of(&counts);
            if cost > cost_max {
                return None;
            }
            self.tried.insert(counts.clone());
            let failure = match self.trials.check(&counts) {
                Ok(success) => return Some(Found { counts, cost, success }),
                Err(failure) => failure,
            };
            let first = *failure.stranded.first()?;
            self.stranded = Some(first);
            self.hanging_rollout =
                failure.rollout.as_ref().map(|rollout| rollout.deployment.clone());
            let mut remedies = self.trials.remedies(&counts, &failure);
            if remedies.iter().all(Vec::is_empty) {
                blind_round_count += 1;
                remedies[0] = (0..counts.len())
                    .filter(|&offer| counts[offer] > 0 && self.trials.allows(first, offer))
                    .collect();
            }
            if blind_round_count > BLIND_ROUND_COUNT_MAX
                || counts.iter().sum::<usize>() > node_count_max
            {
                return None;
            }
            counts = self.with_room_for(&counts, &failure, &remedies, favourite)?;
        }
    }

    /// Returns a mix with the whole nodes that the stranded pods would fill, and with at least one more node.
    fn with_room_for(
        &self,
        counts: &[usize],
        failure: &Failure,
        remedies: &[Vec<usize>],
        favourite: Option<usize>,
    ) -> Option<Counts> {
        let Market { offers, model, tasks, .. } = self.market;
        let in_use = BTreeSet::from_iter(
            (0..self.optimum.len())
                .filter(|&offer| self.optimum[offer] > 0)
                .map(|offer| offers[offer].of_type),
        );
        let (mut grown, mut loads) = (counts.to_vec(), vec![0.0; counts.len()]);
        // Among the zones and pools of a type, the one with the fewest nodes comes first.
        let choose = |grown: &[usize], remedies: &[usize]| {
            remedies
                .iter()
                .copied()
                .filter(|&offer| self.cluster.can_add(grown, offer, 1))
                .min_by_key(|&offer| {
                    let of_type = offers[offer].of_type;
                    (
                        Some(of_type) != favourite,
                        !in_use.contains(&of_type),
                        offers[offer].price.to_bits(),
                        grown[offer],
                    )
                })
        };
        for (task, remedies) in failure.stranded.iter().zip(remedies) {
            let Some(offer) = choose(&grown, remedies) else { continue };
            // The model does not have the pods of kept nodes.
            let Ok(position) = tasks.binary_search(task) else { continue };
            let demand = &model.tasks[model.shape_of_task[position]?].demand;
            let shares = demand
                .iter()
                .zip(&model.machines[offers[offer].shape].capacity)
                .take(model.physical_count);
            loads[offer] +=
                shares.map(|(&asked, &has)| asked as f64 / has.max(1) as f64).fold(0.0, f64::max);
            if loads[offer] >= 1.0 {
                (grown[offer], loads[offer]) = (grown[offer] + 1, 0.0);
            }
        }
        let node_count: usize = counts.iter().sum();
        for _ in grown.iter().sum()..=node_count + node_count / NODES_PER_ADDED_NODE {
            if let Some(offer) = remedies.iter().find_map(|remedies| choose(&grown, remedies)) {
                grown[offer] += 1;
            }
        }
        (grown != counts).then_some(grown)
    }

    /// Takes cheaper neighbours of a mix for as long as one passes.
    fn shrink(&mut self, mut best: Found, meter: &mut Meter) -> Found {
        loop {
            let mut neighbours =
                self.cheaper_neighbours(&best).into_iter().take_while(|_| meter.step());
            let better = neighbours.find_map(|counts| {
                self.tried.insert(counts.clone());
                let success = self.trials.check(&counts).ok()?;
                Some(Found { cost: self.market.cost_of(&counts), counts, success })
            });
            match better {
                Some(better) => best = better,
                None => return best,
            }
        }
    }

    /// Estimates how many times a mix holds the workload.
    fn room(&self, counts: &[usize]) -> f64 {
        let of = |resource: usize| {
            counts
                .iter()
                .zip(&self.useful)
                .map(|(&count, shares)| count as f64 * shares[resource])
                .sum()
        };
        (0..self.useful.first().map_or(0, Vec::len)).map(of).fold(f64::MAX, f64::min)
    }

    /// Returns the mixes in which two nodes of different offers become the roomiest one that costs less than both.
    fn mergers(&self, counts: &[usize]) -> BTreeSet<Counts> {
        let (offers, nodes) = (&self.market.offers, &self.cluster.offering.nodes);
        let used = || (0..counts.len()).filter(|&offer| counts[offer] > 0);
        let mut mergers = BTreeSet::new();
        for one in used() {
            for other in
                used().filter(|&other| other != one && nodes[other].pool == nodes[one].pool)
            {
                let mut fewer = counts.to_vec();
                fewer[one] -= 1;
                fewer[other] -= 1;
                let price_max = (offers[one].price + offers[other].price) * (1.0 - TOLERANCE);
                let suits = |&new: &usize| {
                    nodes[new].group == nodes[one].group
                        && offers[new].price < price_max
                        && self.cluster.can_add(&fewer, new, 1)
                };
                let merged = (0..counts.len()).filter(suits).map(|new| {
                    let mut merged = fewer.clone();
                    merged[new] += 1;
                    merged
                });
                mergers.extend(merged.max_by_key(|merged| self.room(merged).to_bits()));
            }
        }
        mergers
    }

    /// Returns the mergers, and the mixes in which some nodes of an offer are gone,
    /// or exchanged for cheaper ones of their pool and zone. Those that
    /// lose the least room for what they save come first.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "counts of nodes")]
    fn cheaper_neighbours(&self, mix: &Found) -> Vec<Counts> {
        let (offers, nodes) = (&self.market.offers, &self.cluster.offering.nodes);
        let mut neighbours = self.mergers(&mix.counts);
        for (old, &count) in mix.counts.iter().enumerate() {
            for gone in [1, 2, count / 16, count / 4, count]
                .into_iter()
                .filter(|gone| (1..=count).contains(gone))
            {
                let mut fewer = mix.counts.clone();
                fewer[old] -= gone;
                for new in (0..self.optimum.len())
                    .filter(|&new| new != old && nodes[new].group == nodes[old].group)
                {
                    let affordable = (gone as f64 * offers[old].price * (1.0 - TOLERANCE)
                        / offers[new].price) as usize;
                    for added in [gone, 4 * gone].map(|most| most.min(affordable)) {
                        if added > 0 && self.cluster.can_add(&fewer, new, added) {
                            let mut exchanged = fewer.clone();
                            exchanged[new] += added;
                            neighbours.insert(exchanged);
                        }
                    }
                }
                neighbours.insert(fewer);
            }
        }
        let mut neighbours = Vec::from_iter(neighbours.into_iter().filter(|counts| {
            let has_one_of = |offers: &Vec<bool>| {
                offers
                    .iter()
                    .enumerate()
                    .any(|(offer, &is_in)| is_in && counts.get(offer) != Some(&0))
            };
            self.market.cost_of(counts) >= self.lower_bound
                && !self.tried.contains(counts)
                && self.market.needed.iter().all(has_one_of)
        }));
        let room = self.room(&mix.counts);
        neighbours.sort_by_cached_key(|counts| {
            // A small loss is charged to every step, so that the larger of two harmless steps comes first.
            let loss = (1.0 - self.room(counts) / room).max(0.0) + 0.01;
            (loss / (mix.cost - self.market.cost_of(counts)).max(f64::EPSILON)).to_bits()
        });
        neighbours
    }
}
