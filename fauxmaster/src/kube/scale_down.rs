//! Which nodes of a cluster could be removed, and where their pods would find room.
//!
//! Nodes are drained by trial, the least allocated first, as the Cluster Autoscaler does. Nobody is preempted, no
//! pod moves twice, and all evictions together stay within the disruption budgets, so the plan holds at any pace.
//! It is greedy: another order may free more nodes.

use std::collections::BTreeSet;

use cell::kube::Objects;
use cell::{Cell, TaskId};
use scheduler::{Accounting, Policy, Session, Slot, Snapshot, Step};
use serde::Serialize;

use super::capacity::ruled_out;
use super::pod_name;
use crate::{PackOptions, workload};

const CONTROL_PLANE: [&str; 2] =
    ["node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"];

/// The nodes that can go together, and those that cannot.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct ScaleDown {
    /// The policy that placed the evicted pods.
    pub policy: String,
    /// The nodes that could be removed, in the order of their drains.
    pub removable: Vec<String>,
    /// The moves that empty them.
    pub moves: Vec<Move>,
    /// The other nodes, each with the reason.
    pub kept: Vec<(String, String)>,
    /// Number of pods that wait, for which no room is kept.
    pub pending_count: usize,
}

/// The eviction of a pod, and the place of its replacement.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Move {
    /// `NAMESPACE/NAME`.
    pub pod: String,
    /// The node that is drained.
    pub from: String,
    /// The node that has room.
    pub to: String,
}

/// Plans the drains. Pods without a controller keep their node unless `moves_bare_pods`.
///
/// # Panics
/// If the cell is not a Kubernetes cluster.
#[must_use]
pub fn scale_down(cell: &Cell, policy: &Policy, seed: u64, moves_bare_pods: bool) -> ScaleDown {
    let cell = &super::without_preemption(cell);
    let kube = cell.kube.as_deref().expect("it is a cluster");
    let snapshot = Snapshot::recorded(cell, &Slot::all(cell), Accounting::Limits);
    let pending_count = workload::waiting(&snapshot).len();
    let mut plan =
        ScaleDown { policy: policy.name().to_owned(), pending_count, ..ScaleDown::default() };
    let free = |row: usize| snapshot.free_fractions(row).into_iter().flatten().fold(1.0, f64::min);
    let mut rows: Vec<usize> = (0..cell.machines.len()).collect();
    rows.sort_by(|&a, &b| free(b).total_cmp(&free(a)));
    let options = PackOptions::new(policy.clone(), seed).pass(seed);
    let mut drains = Drains {
        session: Session::new(snapshot, &options),
        cell,
        kube,
        policy,
        moves_bare_pods,
        allowed: kube.budgets.iter().map(|budget| budget.allowed).collect(),
        receiving: kube.live.pods.values().filter_map(|pod| Some(pod.nominated?.index())).collect(),
    };
    for row in rows {
        let name = |row: usize| cell.machines[row].name.clone();
        match drains.drain(row) {
            Ok(moves) => {
                plan.removable.push(name(row));
                plan.moves.extend(moves.into_iter().map(|(task, to)| Move {
                    pod: drains.name(task),
                    from: name(row),
                    to: name(to),
                }));
            }
            Err(reason) => plan.kept.push((name(row), reason)),
        }
    }
    plan.kept.sort();
    plan
}

struct Drains<'a> {
    session: Session<'a, 'a>,
    cell: &'a Cell,
    kube: &'a Objects,
    policy: &'a Policy,
    moves_bare_pods: bool,
    /// Evictions that each budget still allows.
    allowed: Vec<i64>,
    /// Rows that pods move to or are nominated for.
    receiving: BTreeSet<usize>,
}

impl Drains<'_> {
    fn name(&self, task: TaskId) -> String {
        pod_name(self.cell, task).unwrap_or_else(|| self.cell.task_name(task))
    }

    /// Empties a node and returns the moves, or changes nothing and says why.
    fn drain(&mut self, row: usize) -> Result<Vec<(TaskId, usize)>, String> {
        if CONTROL_PLANE.iter().any(|role| self.kube.nodes[row].labels.contains_key(*role)) {
            return Err("it is part of the control plane".to_owned());
        }
        if self.receiving.contains(&row) {
            return Err("pods move there".to_owned());
        }
        let snapshot = self.session.snapshot();
        let before: Vec<_> = snapshot
            .tasks_on(row)
            .iter()
            .map(|&it| (it, snapshot.placement(it).map(|at| at.gpu_devices)))
            .collect();
        let mut movers = snapshot.tasks_on(row).to_vec();
        let is_daemon = |task| self.kube.live.pods.get(&task).is_some_and(|it| it.is_daemon);
        movers.retain(|&task| {
            !is_daemon(task) && !self.cell.is_tied(task) && !snapshot.is_terminating(task)
        });
        movers.sort_by_key(|&task| std::cmp::Reverse(snapshot.charged(task)));
        let allowed = self.after_evicting(&movers)?;

        self.session.set_open(row, false, 0);
        before.iter().for_each(|it| drop(self.session.remove(it.0)));
        movers.iter().for_each(|&task| self.session.submit(task, 0));
        let steps = self.session.pass(0);
        // Affinity and spread can depend on the order of the moves.
        movers.sort_by_key(|mover| {
            steps.iter().position(|it| matches!(it, Step::Placed { task, .. } if task == mover))
        });
        let snapshot = self.session.snapshot();
        let place = |&task: &TaskId| match snapshot.placement(task) {
            Some(at) if snapshot.is_closed(at.row) => {
                Err(format!("{} tolerates the cordon", self.name(task)))
            }
            Some(at) => Ok((task, at.row)),
            None => {
                let reasons = ruled_out(self.policy, snapshot, task)
                    .into_iter()
                    .map(|(why, count)| format!("{why} ({count})"));
                Err(format!(
                    "{} fits nowhere else: {}",
                    self.name(task),
                    reasons.collect::<Vec<_>>().join(", ")
                ))
            }
        };
        let moves: Result<Vec<_>, String> = movers.iter().map(place).collect();
        if let Ok(moves) = &moves {
            self.allowed = allowed;
            self.receiving.extend(moves.iter().map(|it| it.1));
        } else {
            for task in movers {
                match self.session.snapshot().placement(task) {
                    Some(_) => drop(self.session.remove(task)),
                    None => self.session.withdraw(task),
                }
            }
            before.into_iter().for_each(|(task, devices)| self.session.put(task, row, devices, 0));
            self.session.set_open(row, true, 0);
        }
        moves
    }

    /// Returns what the budgets allow after these evictions, if the Eviction API grants them.
    fn after_evicting(&self, tasks: &[TaskId]) -> Result<Vec<i64>, String> {
        let mut allowed = self.allowed.clone();
        for &task in tasks {
            let refused = |why: &str| Err(format!("{} {why}", self.name(task)));
            if !self.moves_bare_pods
                && self.kube.live.pods.get(&task).is_some_and(|it| !it.has_controller)
            {
                return refused("has no controller that would replace it (see --force)");
            }
            let pod = self.kube.pod_of(task);
            // Unlike in preemption, an empty selector covers the whole namespace.
            let mut covering = self.kube.budgets.iter().zip(allowed.iter_mut().enumerate()).filter(
                |(budget, _)| {
                    budget.namespace == pod.namespace
                        && budget.selector.as_ref().is_some_and(|it| it.matches(&pod.labels))
                },
            );
            match (covering.next(), covering.next()) {
                (None, _) => {}
                (Some(_), Some(_)) => {
                    return refused("has several disruption budgets, and so cannot be evicted");
                }
                // A pod that is not ready uses up nothing of such a budget.
                (Some((_, (at, _))), None)
                    if self.kube.live.budgets_evicting_unready.contains(&at)
                        && self.kube.live.pods.get(&task).is_some_and(|it| it.is_unready) => {}
                (Some((_, (_, ..=0))), None) => {
                    return refused("would exceed its disruption budget");
                }
                (Some((_, (_, left))), None) => *left -= 1,
            }
        }
        Ok(allowed)
    }
}
