//! Sends the replacements of evicted pods to the nodes in a plan of `fauxmaster removable`.
//!
//! A replacement has a new uid, and mostly a new name. It is recognised as a pod of the same controller that needs a node after
//! a pod of the plan was evicted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::ensure;
use cell::Resources;
use serde::Deserialize;
use terminal::counted;

use crate::model::Model;
use crate::status::Status;

/// The part of `fauxmaster removable --json` that is steered.
#[derive(Debug, Deserialize)]
pub struct Plan {
    removable: BTreeSet<String>,
    moves: Vec<PlannedMove>,
}

impl Plan {
    /// Reads a plan from JSON.
    ///
    /// # Errors
    /// If the text is no plan, or the plan contradicts itself.
    pub fn parse(text: &str) -> anyhow::Result<Self> {
        let plan: Self = serde_json::from_str(text)?;
        let mut pods = BTreeSet::new();
        for (position, PlannedMove { pod, from, to }) in plan.moves.iter().enumerate() {
            ensure!(pods.insert(pod), "moves[{position}]: {pod} moves twice");
            ensure!(
                to != from && !plan.removable.contains(to),
                "moves[{position}]: {pod} cannot move to {to}, which it has to stay off"
            );
        }
        Ok(plan)
    }
}

#[derive(Debug, Deserialize)]
struct PlannedMove {
    pod: String,
    from: String,
    to: String,
}

/// A move whose replacement is not bound yet.
struct Move {
    path: String,
    uid: String,
    lineage: String,
    requests: Resources,
    to: String,
    /// The uid of the replacement, once kube-scheduler has asked about it.
    replacement: Option<String>,
}

impl Move {
    fn is_unclaimed(&self, model: &Model) -> bool {
        self.replacement.as_ref().is_none_or(|uid| !model.is_waiting(uid))
    }

    fn is_evicted(&self, model: &Model) -> bool {
        model.pod(&self.uid).is_none_or(|pod| pod.is_terminating)
    }
}

pub(crate) struct Steering {
    freed_nodes: BTreeSet<String>,
    /// In the plan's order.
    moves: Vec<Move>,
    status: Arc<Status>,
}

impl Steering {
    /// Finds the plan's pods in the cluster, and tells the user about the moves that no longer apply.
    pub(crate) fn new(plan: Plan, model: &Model, status: Arc<Status>) -> Self {
        let by_path: BTreeMap<_, _> =
            model.mirror.pods().iter().map(|(uid, pod)| (&pod.path, (uid, pod))).collect();
        let planned_count = plan.moves.len();
        let mut moves = Vec::new();
        for node in plan.removable.iter().filter(|node| model.row(node).is_none()) {
            status.tell(format!("the plan is out of date: there is no node {node}"));
        }
        for PlannedMove { pod: path, from, to } in plan.moves {
            match by_path
                .get(&path)
                .filter(|(_, pod)| pod.node.as_ref() == Some(&from) && !pod.is_terminating)
            {
                None => {
                    status.tell(format!("the plan is out of date: {path} does not run on {from}"))
                }
                Some(_) if model.row(&to).is_none() => status
                    .tell(format!("the plan is out of date: there is no node {to} for {path}")),
                Some(&(uid, pod)) => {
                    moves.push(Move {
                        path,
                        uid: uid.clone(),
                        lineage: pod.lineage().to_owned(),
                        requests: pod.requests,
                        to,
                        replacement: None,
                    });
                }
            }
        }
        tell_of_pods_without_move(&plan.removable, &moves, model, &status);
        let schedulers: BTreeSet<&str> = moves
            .iter()
            .filter_map(|planned| Some(model.pod(&planned.uid)?.scheduler.as_str()))
            .collect();
        status.tell(if moves.is_empty() {
            "there is nothing to steer".to_owned()
        } else {
            format!(
                "ready to steer {} of the plan's {}, if this extender is called by: {}",
                moves.len(),
                counted(planned_count, "move"),
                Vec::from_iter(schedulers).join(", ")
            )
        });
        Self { freed_nodes: plan.removable, moves, status }
    }

    /// If a pod is a replacement, gives it a move. Returns the move's node if that node is offered.
    pub(crate) fn claim(&mut self, model: &Model, uid: &str, offered: &[String]) -> Option<String> {
        let position = self.move_for(model, uid, offered)?;
        Some(&self.moves[position].to).filter(|node| offered.contains(node)).cloned()
    }

    /// Returns the position of a replacement's move. The replicas of a controller are alike, so they swap their nodes if
    /// they are evicted in another order than their spread constraints need.
    fn move_for(&mut self, model: &Model, uid: &str, offered: &[String]) -> Option<usize> {
        let lineage = model.pod(uid)?.lineage();
        let moves = &mut self.moves;
        let is_open = |planned: &Move| planned.lineage == lineage && planned.is_unclaimed(model);
        let claimed = moves.iter().position(|planned| planned.replacement.as_deref() == Some(uid));
        let position = claimed.or_else(|| {
            moves.iter().position(|planned| is_open(planned) && planned.is_evicted(model))
        })?;

        if !offered.contains(&moves[position].to)
            && let Some(other) =
                moves.iter().position(|planned| is_open(planned) && offered.contains(&planned.to))
            && let Ok([own, other]) = moves.get_disjoint_mut([position, other])
        {
            std::mem::swap(&mut own.to, &mut other.to);
        }
        moves[position].replacement = Some(uid.to_owned());
        Some(position)
    }

    /// Returns the offered nodes on which a pod is not in the way of the plan, unless there are none.
    pub(crate) fn harmless_nodes(
        &self,
        model: &Model,
        uid: &str,
        offered: &[String],
    ) -> Option<Vec<String>> {
        let own = model.pod(uid)?.requests;
        let mut wanted: BTreeMap<&String, Vec<Resources>> = BTreeMap::new();
        for planned in self.moves.iter().filter(|planned| planned.is_unclaimed(model)) {
            wanted.entry(&planned.to).or_insert_with(|| vec![own]).push(planned.requests);
        }
        let is_harmless = |node: &&String| {
            !self.freed_nodes.contains(*node)
                && wanted.get(node).is_none_or(|pods| model.has_room(node, pods))
        };
        Some(Vec::from_iter(offered.iter().filter(is_harmless).cloned()))
            .filter(|nodes| !nodes.is_empty())
    }

    /// Ends the move of a pod that any scheduler has bound.
    pub(crate) fn follow_binding(&mut self, model: &Model, uid: &str, node: &String) {
        let was_asked =
            self.moves.iter().any(|planned| planned.replacement.as_deref() == Some(uid));
        let Some(position) = self.move_for(model, uid, std::slice::from_ref(node)) else { return };
        let Move { path, to, .. } = self.moves.remove(position);
        let deviation = if to == *node {
            String::new()
        } else if was_asked {
            format!(" instead of {to}, which kube-scheduler did not offer")
        } else {
            format!(" instead of {to}, because it was placed without this extender")
        };
        self.status.tell(format!(
            "the replacement of {path} is on {node}{deviation}; {} left",
            counted(self.moves.len(), "move")
        ));
    }
}

/// Tells the user about the pods that the drain would evict, although the plan has no room for them.
fn tell_of_pods_without_move(
    freed_nodes: &BTreeSet<String>,
    moves: &[Move],
    model: &Model,
    status: &Status,
) {
    let moving: BTreeSet<&String> = moves.iter().map(|planned| &planned.uid).collect();
    for (uid, pod) in model.mirror.pods() {
        if let Some(node) = pod.node.as_ref().filter(|&node| freed_nodes.contains(node))
            && !moving.contains(uid)
            && !pod.is_terminating
            && model.task(uid).is_some_and(|task| !model.cell.cell().is_tied(task))
        {
            status.tell(format!(
                "the plan is out of date: {} runs on {node}, but has no move",
                pod.path
            ));
        }
    }
}
