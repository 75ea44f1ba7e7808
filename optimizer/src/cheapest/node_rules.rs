//! Tells the search for a mix which offers a cluster's pods can use. The model of the bounds knows neither taints nor volumes.

use std::collections::{BTreeMap, BTreeSet};

use cell::kube::{HOSTNAME, UnsatisfiableAction};
use cell::{Cell, Constraint, JobId, Predicate, Strength, TaskId};
use scheduler::state::rule_summary::PodFilters;
use scheduler::{Accounting, Slot, Snapshot};

/// For each offer, whether it is in the set.
pub(super) type OfferSet = Vec<bool>;

/// Constrains each job to the offers that allow its pods. Returns sets of offers, of each of which a mix needs a node.
pub(super) fn constrain(cell: &mut Cell, tasks: &[TaskId]) -> BTreeSet<OfferSet> {
    let snapshot = Snapshot::empty(cell, &Slot::all(cell), Accounting::Limits);
    let mut classes: BTreeMap<usize, Vec<TaskId>> = BTreeMap::new();
    tasks.iter().for_each(|&task| {
        classes.entry(PodFilters(&snapshot, task).class()).or_default().push(task)
    });

    let (mut needed, mut of_job) = (BTreeSet::new(), BTreeMap::<JobId, OfferSet>::new());
    for pods in classes.values() {
        let allowed: OfferSet = (0..cell.machines.len())
            .map(|row| PodFilters(&snapshot, pods[0]).allow_node(row))
            .collect();
        for job in BTreeSet::from_iter(pods.iter().map(|pod| pod.job)) {
            let union = of_job.entry(job).or_insert_with(|| allowed.clone());
            union.iter_mut().zip(&allowed).for_each(|(is_in, is_allowed)| *is_in |= is_allowed);
        }
        needed.extend(needed_domains(cell, pods, &allowed));
        needed.insert(allowed);
    }
    drop(snapshot);

    let mut attributes = BTreeMap::new();
    for (job, allowed) in of_job.into_iter().filter(|(_, allowed)| allowed.contains(&false)) {
        let next = format!("cell/offer-set-{}", attributes.len());
        let attribute = attributes.entry(allowed).or_insert(next).clone();
        cell.jobs[job.index()].constraints.push(Constraint {
            attribute,
            predicate: Predicate::Exists,
            strength: Strength::Hard,
        });
    }
    for (allowed, attribute) in attributes {
        for (machine, _) in
            cell.machines.iter_mut().zip(allowed).filter(|(_, is_allowed)| *is_allowed)
        {
            machine.attributes.insert(attribute.clone(), "true".to_owned());
        }
    }
    // The packing names a pod that no offer allows.
    needed.retain(|offers| offers.contains(&true));
    needed
}

/// Returns the offers of each zone that a hard spread constraint of these equal pods cannot leave empty.
fn needed_domains(cell: &Cell, pods: &[TaskId], allowed: &OfferSet) -> Vec<OfferSet> {
    let kube = cell.kube.as_deref().expect("it is a cluster");
    let pod = kube.pod_of(pods[0]);
    let mut needed = Vec::new();
    for spread in &pod.spread {
        let domain_of = |offer: usize| {
            kube.nodes[offer].labels.get(&spread.topology_key).filter(|_| allowed[offer])
        };
        let domains: BTreeSet<_> = (0..allowed.len()).filter_map(domain_of).collect();
        // While one domain is empty, each other one takes at most `max_skew` pods.
        if spread.when_unsatisfiable == UnsatisfiableAction::DoNotSchedule
            && spread.topology_key != HOSTNAME
            && spread
                .selector
                .as_ref()
                .is_some_and(|selector| !selector.is_empty() && selector.matches(&pod.labels))
            && usize::try_from(spread.min_domains) == Ok(domains.len())
            && i64::try_from(pods.len())
                .is_ok_and(|count| count > (spread.min_domains - 1) * spread.max_skew)
        {
            needed.extend(domains.into_iter().map(|domain| {
                (0..allowed.len()).map(|offer| domain_of(offer) == Some(domain)).collect()
            }));
        }
    }
    needed
}
