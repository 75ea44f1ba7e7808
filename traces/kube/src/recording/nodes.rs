//! Makes a row of the cell for each state of a node, and finds the drains.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use cell::MachineId;
use cell::kube::recording::RecordedNode;
use cell::kube::{HOSTNAME, Node, TaintEffect, Volume};
use traces_model::history::{Outside, What};

use super::log::{Log, NodeLog};
use super::pods::Fate;
use super::{NEVER, SECOND_US};
use crate::offered::kept::is_virtual;
use crate::offered::pools::keys_read_by;

/// The beginnings of the taints with which autoscalers close a node before they drain it.
pub(super) const CLOSING_TAINTS: [&str; 2] =
    ["ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupt"];

/// A closed node that had no pod to evict is drained for at most this long before its deletion. Our choice.
const DRAIN_US: u64 = 60 * SECOND_US;

/// The most by which the watches of two kinds are taken to overtake each other. Our choice.
pub(super) const SKEW_US: u64 = 5 * SECOND_US;

#[derive(Default)]
pub(super) struct Rows {
    pub nodes: Vec<Node>,
    pub recorded: Vec<RecordedNode>,
    /// The names of virtual nodes, which get no rows.
    pub virtual_names: BTreeSet<String>,
    /// For each name, the rows of each node that has had the name.
    by_name: BTreeMap<String, Vec<Range<usize>>>,
}

/// The node of a binding.
#[derive(Clone, Copy)]
pub(super) struct Seat {
    pub machine: MachineId,
    /// The time of the binding, or of the node's arrival if that was seen later.
    pub from_us: u64,
    /// The time of the node's deletion.
    pub until_us: u64,
}

impl Rows {
    pub(super) fn of(log: &Log) -> Self {
        let mut evictions_us: BTreeMap<&str, BTreeSet<u64>> = BTreeMap::new();
        for pod in &log.pods.all {
            if let Some((node, fate)) =
                pod.node.as_ref().zip(pod.fate.filter(|fate| fate.value == Fate::Evicted))
            {
                evictions_us.entry(&node.value).or_default().insert(fate.time_us);
            }
        }

        let keys = keys_that_matter(log);
        let mut rows = Self::default();
        for node in &log.nodes {
            let name = &node.states[0].value.name;
            if node.states.iter().any(|state| is_virtual(&state.value)) {
                rows.virtual_names.insert(name.clone());
                continue;
            }
            let own = rows.add(node, log.begin_us, &keys);
            if !own.is_empty() {
                rows.mark_drains(
                    own.clone(),
                    evictions_us.get(name.as_str()).unwrap_or(&BTreeSet::new()),
                );
                rows.by_name.entry(name.clone()).or_default().push(own);
            }
        }
        rows
    }

    /// Adds the states of a node that last for some time after the beginning, and returns their rows.
    fn add(&mut self, log: &NodeLog, begin_us: u64, keys: &BTreeSet<&str>) -> Range<usize> {
        let first_row = self.nodes.len();
        let ends_us = log
            .states
            .iter()
            .skip(1)
            .map(|state| state.time_us)
            .chain([log.deleted_us.unwrap_or(NEVER)]);
        let mut tainted_since_us = BTreeMap::new();
        for (state, end_us) in log.states.iter().zip(ends_us) {
            let mut time_us = state.time_us.max(begin_us)..end_us;
            if time_us.is_empty() {
                continue;
            }
            if self.nodes[first_row..]
                .last()
                .is_some_and(|last| are_alike(last, &state.value, keys))
            {
                self.nodes.pop();
                time_us.start = self.recorded.pop().expect("each row has both").time_us.start;
            }
            let evicting =
                state.value.taints.iter().filter(|taint| taint.effect == TaintEffect::NoExecute);
            tainted_since_us = evicting
                .map(|taint| {
                    (taint.key.clone(), *tainted_since_us.get(&taint.key).unwrap_or(&time_us.start))
                })
                .collect();
            self.nodes.push(state.value.clone());
            self.recorded.push(RecordedNode {
                time_us,
                is_deleted: log.deleted_us == Some(end_us),
                is_closed_by_autoscaler: is_closed_by_autoscaler(&state.value),
                tainted_since_us: tainted_since_us.clone(),
                is_protected: log.is_protected,
                ..RecordedNode::default()
            });
        }
        first_row..self.nodes.len()
    }

    /// A closed node is drained from its first recorded eviction on, or else shortly before its deletion.
    fn mark_drains(&mut self, rows: Range<usize>, evictions_us: &BTreeSet<u64>) {
        let rows: Vec<usize> = rows.collect();
        for closed in
            rows.split(|&row| !is_closed(&self.nodes[row])).filter(|closed| !closed.is_empty())
        {
            let start_us = self.recorded[closed[0]].time_us.start;
            let last = &self.recorded[closed[closed.len() - 1]];
            let evicted_us = evictions_us
                .range(start_us.saturating_sub(SKEW_US)..last.time_us.end)
                .next()
                .copied();
            let drained_us =
                evicted_us.or(last.is_deleted.then(|| last.time_us.end.saturating_sub(DRAIN_US)));
            for &row in closed {
                let state = &mut self.recorded[row];
                state.drained_from_us = drained_us
                    .filter(|&us| us < state.time_us.end)
                    .map(|us| us.max(state.time_us.start));
            }
        }
    }

    /// Finds the node of a binding, unless it was deleted before or is not in the recording.
    pub(super) fn seat(&self, name: &str, time_us: u64) -> Option<Seat> {
        self.by_name.get(name)?.iter().find_map(|rows| {
            let row = rows.clone().find(|&row| time_us < self.recorded[row].time_us.end)?;
            Some(Seat {
                machine: MachineId::from_index(row),
                from_us: time_us.max(self.recorded[row].time_us.start),
                until_us: self.recorded[rows.end - 1].time_us.end,
            })
        })
    }
}

/// Returns the rows of each node. The states of a node are consecutive rows.
pub(super) fn rows_by_node(recorded: &[RecordedNode]) -> Vec<Range<usize>> {
    let mut end = 0;
    let nodes = recorded.split_inclusive(|state| state.is_deleted || state.time_us.end == NEVER);
    nodes
        .map(|states| {
            end += states.len();
            end - states.len()..end
        })
        .collect()
}

/// Returns the events with which nodes join, change and leave after the beginning.
pub(super) fn events(recorded: &[RecordedNode], begin_us: u64) -> Vec<Outside> {
    let mut events = Vec::new();
    for rows in rows_by_node(recorded) {
        for row in rows.clone() {
            let RecordedNode { time_us, is_deleted, .. } = &recorded[row];
            let machine = MachineId::from_index(row);
            let what = if row == rows.start {
                What::Join(machine)
            } else {
                What::Resize(MachineId::from_index(row - 1), machine)
            };
            events.push(Outside { time_us: time_us.start, what });
            events.extend(
                is_deleted.then_some(Outside { time_us: time_us.end, what: What::Leave(machine) }),
            );
        }
    }
    events.retain(|event| (begin_us + 1..NEVER).contains(&event.time_us));
    events
}

/// Returns the rows that are not present at a time.
pub(super) fn absent(recorded: &[RecordedNode], time_us: u64) -> Vec<MachineId> {
    (0..recorded.len())
        .filter(|&row| !recorded[row].time_us.contains(&time_us))
        .map(MachineId::from_index)
        .collect()
}

fn is_closed(node: &Node) -> bool {
    node.unschedulable || is_closed_by_autoscaler(node)
}

fn is_closed_by_autoscaler(node: &Node) -> bool {
    node.taints.iter().any(|taint| CLOSING_TAINTS.iter().any(|start| taint.key.starts_with(start)))
}

/// Whether two states differ only in labels that no pod reads. Some agents write a label every minute.
fn are_alike(old: &Node, new: &Node, keys: &BTreeSet<&str>) -> bool {
    (&old.taints, old.unschedulable, &old.allocatable, old.pods)
        == (&new.taints, new.unschedulable, &new.allocatable, new.pods)
        && keys.iter().all(|key| old.labels.get(*key) == new.labels.get(*key))
}

fn keys_that_matter(log: &Log) -> BTreeSet<&str> {
    let mut keys = BTreeSet::from(Volume::ZONE_LABELS.map(|(key, _)| key));
    keys.extend([HOSTNAME, crate::gpu_share::MODEL]);
    let mut terms: Vec<_> =
        log.volumes.values().flat_map(|volume| &volume.affinity).flatten().collect();
    for pod in log.pods.specs.iter().map(|spec| &spec.pod) {
        keys.extend(keys_read_by(pod, &[]));
        keys.extend(
            pod.affinity
                .preferred
                .iter()
                .chain(&pod.anti_affinity.preferred)
                .map(|preferred| preferred.term.topology_key.as_str()),
        );
        terms.extend(pod.node_affinity.preferred.iter().map(|preferred| &preferred.term));
    }
    keys.extend(
        terms
            .into_iter()
            .flat_map(|term| &term.expressions)
            .map(|requirement| requirement.key.as_str()),
    );
    keys
}
