//! What the user has to know before renting a mix.

use std::collections::BTreeSet;

use cell::TaskId;
use cell::kube::{HOSTNAME, Pod, UnsatisfiableAction, ZONE};
use fauxmaster::kube::eviction::{Consent, kept_nodes};
use scheduler::{Accounting, Slot, Snapshot};
use terminal::counted;
use traces::kube::OfferedNode;

use super::Market;
use super::cluster::Cluster;

/// Returns the notes about a mix of a market.
pub(super) fn notes(market: &Market, cluster: &Cluster, counts: &[usize]) -> Vec<String> {
    let offering = &cluster.offering;
    let used = Vec::from_iter(
        offering.nodes.iter().zip(counts).filter(|(_, count)| **count > 0).map(|(offer, _)| offer),
    );
    let assumed = used.iter().filter(|offer| !offer.assumptions.is_empty()).map(|offer| {
        format!(
            "a new {} node is assumed to have: {}",
            cluster.type_names[offer.of_type],
            offer.assumptions.join(", ")
        )
    });
    let mut notes = offering.notes.clone();
    notes.extend(BTreeSet::from_iter(assumed));
    notes.extend(given_up(cluster, &used, "zone", |offer| offer.node.labels.get(ZONE)));
    notes.extend(given_up(cluster, &used, "pool", |offer| Some(&offer.pool)));
    notes.extend(missing_rules(cluster, &used));
    notes.extend(spread_over_hosts(cluster, &market.tasks));
    notes.extend(ignored_by_optimum(market, cluster));
    notes.extend(undrainable(cluster));
    notes
}

/// Names the zones or pools that a mix does not use.
fn given_up(
    cluster: &Cluster,
    used: &[&OfferedNode],
    kind: &str,
    name_of: fn(&OfferedNode) -> Option<&String>,
) -> Option<String> {
    let mut names: BTreeSet<&str> =
        cluster.offering.nodes.iter().filter_map(name_of).map(String::as_str).collect();
    used.iter().filter_map(|offer| name_of(offer)).for_each(|name| _ = names.remove(name.as_str()));
    (!names.is_empty())
        .then(|| format!("the mix has no node in {kind} {}", Vec::from_iter(names).join(" or ")))
}

/// Names a job that the trials kept off some nodes of the mix, while the real scheduler would not.
fn missing_rules(cluster: &Cluster, used: &[&OfferedNode]) -> Option<String> {
    cluster.offering.avoided.iter().find_map(|(&job, labels)| {
        let (key, value) = labels.iter().find(|(key, value)| used.iter().any(|offer| offer.node.labels.get(key) == Some(value)))?;
        let job = &cluster.dumped.job(job).name;
        Some(format!("workloads such as {job} do not run on {key}={value} now, and were kept off such nodes; add a taint or a selector to keep it so"))
    })
}

fn spread_over_hosts(cluster: &Cluster, pods: &[TaskId]) -> Option<String> {
    let kube = cluster.dumped.kube.as_ref()?;
    let pod = pods.iter().find(|&&pod| {
        kube.pod_of(pod).spread.iter().any(|spread| {
            spread.topology_key == HOSTNAME
                && spread.when_unsatisfiable == UnsatisfiableAction::DoNotSchedule
        })
    })?;
    let job = &cluster.dumped.job(pod.job).name;
    Some(format!(
        "{job} has a hard spread over hosts, which counts drained nodes too; its pods may be pending until all old nodes are deleted"
    ))
}

/// Names a job with a rule about kept pods or daemons, which only the trials can check.
fn ignored_by_optimum(market: &Market, cluster: &Cluster) -> Option<String> {
    let rule_count = |pod: &Pod| {
        let hard = pod
            .spread
            .iter()
            .filter(|spread| spread.when_unsatisfiable == UnsatisfiableAction::DoNotSchedule);
        hard.count() + pod.affinity.required.len()
    };
    let (packed, tried) = (market.cell().kube.as_ref()?, cluster.cell.kube.as_ref()?);
    let pod = market
        .tasks
        .iter()
        .find(|&&pod| rule_count(packed.pod_of(pod)) < rule_count(tried.pod_of(pod)))?;
    let job = &cluster.dumped.job(pod.job).name;
    Some(format!(
        "the optimum may be too low: it ignores a spread or affinity rule of {job} that involves kept pods or daemons"
    ))
}

fn undrainable(cluster: &Cluster) -> Option<String> {
    let present =
        Snapshot::recorded(&cluster.dumped, &Slot::all(&cluster.dumped), Accounting::Limits);
    let (mut blocked, kept) = (kept_nodes(&present, &Consent::default()), cluster.kept());
    blocked.retain(|(node, _)| kept.iter().all(|(other, _)| other != node));
    let (node, reason) = blocked.first()?;
    let nodes = counted(blocked.len(), "present node");
    Some(format!("`fauxmaster removable` would not drain {nodes}, such as {node}: {reason}"))
}
