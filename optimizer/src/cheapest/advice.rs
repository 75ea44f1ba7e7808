//! What the cheapest cell adds for a Kubernetes cluster: the mix that the cluster's own scheduler fills, the nodes that stay, and
//! what was assumed about new nodes.

use std::collections::BTreeSet;

use cell::TaskId;
use cell::kube::ZONE;
use fauxmaster::kube::aftermath::Testbed;
pub use fauxmaster::kube::headroom::Headroom;
use fauxmaster::kube::shown_name;
use scheduler::{Accounting, Draft, Policy, Snapshot};
use serde::Serialize;

use super::cluster::Cluster;
use super::trials::{Trials, nodes_of};
use super::unsteered::{Found, Search};
use super::{CheapestReport, Market, TOLERANCE, TypeReport};
use crate::budget::Budget;
use crate::interrupt;

/// How mixes are tried.
#[derive(Debug)]
pub struct AdviceOptions {
    /// The model of the cluster's scheduler.
    pub scheduler: Policy,
    /// The failures to leave room for.
    pub headroom: Vec<Headroom>,
    /// What pods are charged.
    pub accounting: Accounting,
    /// The seed of the orders.
    pub seed: u64,
    /// The limit of the search, in which a step is one mix.
    pub budget: Budget,
}

/// The further keys of a cluster's report. `docs/reference/cheapest-cluster.md` describes them.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Advice {
    pub advised: Option<AdvisedMix>,
    pub stranded_pod: Option<String>,
    pub hanging_rollout: Option<String>,
    pub cluster_scheduler: String,
    pub headroom: Vec<Headroom>,
    pub offers: Vec<OfferReport>,
    pub kept: Vec<(String, String)>,
    pub notes: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct AdvisedMix {
    pub mix: Vec<TypeReport>,
    pub machines: usize,
    pub cost: f64,
    /// `None` if the optimum costs nothing.
    pub ratio_to_optimum: Option<f64>,
    /// 0 for the present nodes, with the pods where they are.
    pub trial_count: usize,
    pub exposed_pods: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct OfferReport {
    pub name: String,
    #[serde(rename = "type")]
    type_name: String,
    pool: String,
    zone: Option<String>,
    like_node: String,
    milli_cpu: Option<i64>,
    memory_bytes: Option<i64>,
    pods: i64,
}

impl Cluster {
    fn describe(&self, offer: usize) -> OfferReport {
        let offer = &self.offering.nodes[offer];
        OfferReport {
            name: offer.node.name.clone(),
            type_name: self.type_names[offer.of_type].clone(),
            pool: offer.pool.clone(),
            zone: offer.node.labels.get(ZONE).cloned(),
            like_node: offer.model.clone(),
            milli_cpu: offer.node.allocatable.cpu,
            memory_bytes: offer.node.allocatable.memory,
            pods: offer.node.pods,
        }
    }
}

impl Market {
    /// Adds the advice for a cluster to a report of [`Market::cheapest`], and returns whether there is a mix to advise.
    pub fn advise(&self, report: &mut CheapestReport, options: &AdviceOptions) -> bool {
        let Some(cluster) = &self.cluster else { return true };
        let optimum = report.counts.clone();
        let testbed = Testbed::new(&cluster.dumped, &options.scheduler, &[], options.seed);
        let mut search = Search::new(
            self,
            cluster,
            Trials::new(self, cluster, testbed.rollouts(), options),
            &optimum,
            report.lower_bound,
        );
        let mut meter = interrupt::meter(options.budget);
        let found = search.run(&mut meter);
        // The trials may have come upon a cheaper packing than the search for the optimum did.
        if let Some(packing) = found
            .as_ref()
            .filter(|mix| mix.cost < report.cost)
            .and_then(|mix| self.packing(mix, options.accounting))
        {
            *report = self.report(
                &packing,
                report.lower_bound,
                report.greedy_cost,
                report.failures.clone(),
            );
        }

        // The present nodes need no trial while all pods run on them, and none would come back larger.
        let runs = |&task: &TaskId| {
            matches!(cluster.dumped.task(task).state, cell::TaskState::Running { on: Some(_) })
                && cluster.dumped.task(task).limit == self.cell().task(task).limit
        };
        let present = cluster.present_counts().filter(|counts| {
            options.headroom.is_empty()
                && self.tasks.iter().all(runs)
                && found.as_ref().is_none_or(|mix| {
                    mix.counts != *counts && mix.cost > self.cost_of(counts) * (1.0 - TOLERANCE)
                })
        });
        let counts = present.as_ref().or(found.as_ref().map(|mix| &mix.counts));
        let advised = counts.map(|counts| AdvisedMix {
            mix: self.types_of(counts),
            machines: counts.iter().sum(),
            cost: self.cost_of(counts),
            ratio_to_optimum: (report.cost > 0.0).then(|| self.cost_of(counts) / report.cost),
            trial_count: if present.is_some() { 0 } else { search.trials.orders.len() },
            exposed_pods: found
                .iter()
                .flat_map(|mix| &mix.success.exposed)
                .chain(cluster.offering.kept.pinned.iter().filter(|_| !options.headroom.is_empty()))
                .map(|&task| shown_name(&cluster.dumped, task))
                .collect(),
        });
        let shown = counts.unwrap_or(&report.counts);
        let mut notes = super::notes::notes(self, cluster, shown);
        if !meter.step() && self.cost_of(shown) > report.lower_bound {
            notes.push(
                "the search ran out of --budget; a larger one may find a cheaper mix".to_owned(),
            );
        }
        report.advice = Some(Advice {
            stranded_pod: search
                .stranded
                .filter(|_| found.is_none())
                .map(|task| shown_name(&cluster.dumped, task)),
            hanging_rollout: search.hanging_rollout.filter(|_| found.is_none()),
            advised,
            cluster_scheduler: options.scheduler.name().to_owned(),
            headroom: options.headroom.clone(),
            offers: (0..shown.len())
                .filter(|&offer| shown[offer] + report.counts[offer] > 0)
                .map(|offer| cluster.describe(offer))
                .collect(),
            kept: cluster.kept(),
            notes,
        });
        counts.is_some()
    }

    /// Returns the end of a trial as a packing, unless it has put pods on the control plane.
    fn packing(&self, mix: &Found, accounting: Accounting) -> Option<Snapshot<'_>> {
        let nodes =
            Vec::from_iter((self.rented_count..self.offers.len()).chain(nodes_of(&mix.counts)));
        let mut packing =
            Draft::of(Snapshot::empty(self.cell(), &self.slots_of(&nodes), accounting));
        for &(task, place) in &mix.success.places {
            packing
                .has_room(task, place.row, &[])
                .then(|| packing.place_on(task, place.row, place.gpu_devices))?;
        }
        Some(packing.into_snapshot())
    }

    /// Whether every offer has a zone, and not all have the same.
    #[must_use]
    pub fn has_several_zones(&self) -> bool {
        let zones = BTreeSet::from_iter(
            self.cell().machines.iter().take(self.rented_count).map(|offer| &offer.power),
        );
        zones.len() > 1 && !zones.contains(&None)
    }
}
