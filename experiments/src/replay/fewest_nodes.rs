//! Which policy needs the fewest nodes for a recorded Kubernetes cluster.

use fauxmaster::internal::Measure;
use fauxmaster::metrics::amount;
use replay::Report;
use replay::metrics::Unit;

use super::results::LoadResults;

/// A policy that leaves this much more of the CPU demand waiting than another one saves nodes by not running pods. Our choice.
const WAITING_EXCESS_MAX: f64 = 0.02;

/// Policies within this share of the best are named with it.
const TIED: f64 = 0.02;

fn value(report: &Report, key: &str) -> f64 {
    report.metrics.value(key).unwrap_or(0.0)
}

pub(crate) fn rents(report: &Report) -> bool {
    report.metrics.value("machines_rented").is_some()
}

/// Returns the metric that decides. Without an autoscaler, every policy has the recorded nodes.
pub(super) fn measure(report: &Report) -> Measure {
    [if rents(report) { "nodes" } else { "nodes_in_use" }, "value"]
}

fn names<'a>(rows: impl Iterator<Item = &'a Report>) -> String {
    Vec::from_iter(rows.map(|row| row.policy.as_str())).join(", ")
}

pub(super) fn headline(load: &LoadResults, recorded: Option<&Report>) -> Option<String> {
    let first = &load.rows[0];
    let [key, _] = measure(first);
    let least_waiting = load.rows.iter().map(|row| value(row, "cpu_waiting")).reduce(f64::min)?;
    let runs_pods = |row: &&Report| value(row, "cpu_waiting") <= least_waiting + WAITING_EXCESS_MAX;
    let best = load
        .rows
        .iter()
        .filter(runs_pods)
        .min_by(|a, b| value(a, key).total_cmp(&value(b, key)))?;
    let nodes = |row: &Report| amount(value(row, key), Unit::Number);

    let mut text = if load.rows.len() == 1 {
        format!("{} needs {} nodes on average", best.policy, nodes(best))
    } else {
        format!("{} needs the fewest nodes: {} on average", best.policy, nodes(best))
    };
    let mut others = Vec::from_iter(
        (best.policy != first.policy).then(|| format!("{} under {}", nodes(first), first.policy)),
    );
    others.extend(
        recorded
            .filter(|row| row.metrics.value(key).is_some())
            .map(|row| format!("{} as recorded", nodes(row))),
    );
    if !others.is_empty() {
        text += &format!(", against {}", others.join(" and "));
    }
    text.push('.');

    let as_few = || {
        load.rows.iter().filter(|row| {
            row.policy != best.policy && value(row, key) <= value(best, key) * (1.0 + TIED)
        })
    };
    for (label, names) in [
        ("About as few", names(as_few().filter(runs_pods))),
        ("Not counted, because more pods wait", names(as_few().filter(|row| !runs_pods(row)))),
    ] {
        if !names.is_empty() {
            text += &format!(" {label}: {names}.");
        }
    }
    if !rents(first) {
        text += " These are the nodes in use; --autoscaler shows how many could be returned.";
    }
    Some(text)
}
