//! Which policy needs the fewest nodes for a recorded Kubernetes cluster.

use fauxmaster::focus::Measure;
use fauxmaster::kube::final_drain::FinalDrain;
use fauxmaster::metrics::amount;
use replay::metrics::Unit;
use replay::{Report, Start};

use super::results::LoadResults;
use super::verdict::NEEDS_RESAMPLES;

/// A policy that leaves this much more of the CPU demand waiting than the first one saves nodes by not running pods. Our choice.
const WAITING_EXCESS_MAX: f64 = 0.02;

/// Policies within this share of the best are named with it.
const TIED: f64 = 0.02;

const LIMIT_THAT_NEEDS_MOVES: &str = "With --start empty, these numbers are a limit that needs moves: \
    switching the scheduler leaves the running pods where they are.";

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

fn listed<'a>(label: &str, rows: impl Iterator<Item = &'a Report>) -> Option<String> {
    let names = Vec::from_iter(rows.map(|row| row.policy.as_str()));
    (!names.is_empty()).then(|| format!("{label}: {}.", names.join(", ")))
}

/// Names the policy with the fewest nodes, unless chance or waiting pods may explain its lead over the first policy.
pub(super) fn headline(load: &LoadResults, recorded: Option<&Report>) -> String {
    let first = &load.rows[0];
    let [key, statistic] = measure(first);
    let nodes = |row: &Report| amount(value(row, key), Unit::Number);
    let effect = |row: &Report| {
        load.effects.iter().find(|effect| effect.is(&row.policy, [key, statistic, "all"]))
    };
    let needs_fewer = |row: &&Report| {
        effect(row).is_some_and(|effect| {
            effect.difference < 0.0
                && effect.is_large
                && effect.interval.is_none_or(|interval| !interval.spans_zero())
        })
    };
    let runs_pods = |row: &&Report| {
        value(row, "cpu_waiting") <= value(first, "cpu_waiting") + WAITING_EXCESS_MAX
    };
    let (better, slower): (Vec<_>, Vec<_>) =
        load.rows.iter().filter(needs_fewer).partition(runs_pods);

    let mut sentences = Vec::new();
    let starts_empty = first.start == Start::Empty.name();
    if starts_empty {
        sentences.push(LIMIT_THAT_NEEDS_MOVES.to_owned());
    }
    let best = better.iter().copied().min_by(|a, b| value(a, key).total_cmp(&value(b, key)));
    if let Some(best) = best {
        sentences.push(format!(
            "{} needs the fewest nodes: {} on average, against {} under {}.",
            best.policy,
            nodes(best),
            nodes(first),
            first.policy
        ));
        let is_tied = |row: &&Report| {
            row.policy != best.policy && value(row, key) <= value(best, key) * (1.0 + TIED)
        };
        sentences.extend(listed("About as few", better.iter().copied().filter(is_tied)));
        if effect(best).is_some_and(|effect| effect.interval.is_none()) {
            sentences.push(NEEDS_RESAMPLES.to_owned());
        }
    } else {
        let others =
            if load.rows.len() > 1 { ", and no other policy clearly does better" } else { "" };
        sentences.push(format!(
            "{} needs {} nodes on average{others}.",
            first.policy,
            nodes(first)
        ));
    }
    sentences.extend(listed("Fewer nodes, but more waiting pods", slower.into_iter()));
    if let Some(recorded) = recorded.filter(|row| row.metrics.value(key).is_some()) {
        sentences.push(format!(
            "The real cluster, with its own load and nodes, had {}.",
            nodes(recorded)
        ));
        let named = best.unwrap_or(first);
        let shares = [named, recorded].map(|row| value(row, "cpu_waiting"));
        if (shares[0] - shares[1]).abs() > WAITING_EXCESS_MAX {
            let [replayed, real] = shares.map(|share| amount(share, Unit::Share));
            sentences.push(format!("But {replayed} of the CPU demand waits under {}, against {real} in the real cluster.", named.policy));
        }
    }
    if !rents(first) {
        let when = if starts_empty { "" } else { " if you only switch the scheduler" };
        sentences.push(format!(
            "These are the nodes in use{when}; --autoscaler shows how many could be returned."
        ));
    }
    sentences.extend(after_drains(&load.safe_drains));
    sentences.join(" ")
}

/// Says how many nodes a safe drain leaves under each policy.
fn after_drains(drains: &[FinalDrain]) -> Option<String> {
    let of_policy = |drain: &FinalDrain| {
        let FinalDrain { policy, nodes_in_use, nodes_after_drain, .. } = drain;
        format!("{nodes_after_drain} under {policy} (which uses {nodes_in_use} by then)")
    };
    Some(format!(
        "Of the {} nodes at the end of the recording, a safe drain would leave {}. A difference of one node may be chance.",
        drains.first()?.nodes,
        Vec::from_iter(drains.iter().map(of_policy)).join(", ")
    ))
}
