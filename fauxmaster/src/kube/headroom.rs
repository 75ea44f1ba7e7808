//! The failures for which a cluster keeps room under `--headroom`.

use std::collections::BTreeSet;

use cell::TaskId;
use scheduler::{Placement, Session, Snapshot};
use serde::Serialize;

use super::trial::{lift, place_all};

/// The most nodes whose loss one trial has to try. The trials take turns among the nodes of a larger cluster.
pub const LOSS_COUNT_MAX: usize = 8;

/// After each loss the scheduler reads the history of all earlier trials again, so a session serves only so many trials.
pub const TRIALS_PER_SESSION: usize = 16;

/// The error for `--headroom zone` in a cluster that has no second zone.
pub const NEEDS_ZONES: &str = "--headroom zone needs workers in several zones, each with the label topology.kubernetes.io/zone";

/// A failure after which all pods have to find room again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Headroom {
    /// The loss of any one node.
    Node,
    /// The loss of all nodes in any one zone.
    Zone,
}

impl Headroom {
    /// Names what may be lost, such as "a node or a zone". Returns `None` if nothing may.
    #[must_use]
    pub fn in_words(headroom: &[Self]) -> Option<&'static str> {
        match [Self::Node, Self::Zone].map(|loss| headroom.contains(&loss)) {
            [false, false] => None,
            [true, false] => Some("a node"),
            [false, true] => Some("a zone"),
            [true, true] => Some("a node or a zone"),
        }
    }
}

/// Returns the zone of a row's node.
#[must_use]
pub fn zone_of<'c>(snapshot: &Snapshot<'c>, row: usize) -> Option<&'c String> {
    snapshot.cell().machine(snapshot.slot(row).machine).power.as_ref()
}

/// Nodes that fail together.
#[derive(Debug)]
pub struct Loss {
    /// The rows of the nodes.
    pub rows: Vec<usize>,
    /// Their zone, if they are all its nodes.
    pub zone: Option<String>,
}

/// The pods that a loss has taken off their nodes.
#[derive(Debug)]
pub struct Displaced {
    /// The pods that found no other node.
    pub stranded: Vec<TaskId>,
    homes: Vec<(TaskId, Placement)>,
}

impl Loss {
    /// Lists the losses among the open nodes. A single node is lost only if `is_due` accepts its row.
    #[must_use]
    pub fn all(
        headroom: &[Headroom],
        filled: &Snapshot<'_>,
        is_due: impl Fn(usize) -> bool,
    ) -> Vec<Self> {
        let rows = || (0..filled.machine_count()).filter(|&row| !filled.is_closed(row));
        let mut losses = Vec::new();
        if headroom.contains(&Headroom::Node) {
            let due = rows().filter(|&row| is_due(row));
            losses.extend(due.map(|row| Self { rows: vec![row], zone: None }));
        }
        if headroom.contains(&Headroom::Zone) {
            for zone in BTreeSet::from_iter(rows().filter_map(|row| zone_of(filled, row))) {
                let rows = rows().filter(|&row| zone_of(filled, row) == Some(zone)).collect();
                losses.push(Self { rows, zone: Some(zone.clone()) });
            }
        }
        losses
    }

    /// Closes the nodes, and lets the scheduler place these of their pods elsewhere, in this order.
    pub fn strike<'a>(&self, session: &mut Session<'a, 'a>, mut pods: Vec<TaskId>) -> Displaced {
        let home = |&pod: &TaskId| Some((pod, session.snapshot().placement(pod)?));
        let homes = pods.iter().filter_map(home).collect();
        self.rows.iter().for_each(|&row| session.set_open(row, false, 0));
        pods.iter().for_each(|&pod| lift(session, pod));
        place_all(session, &mut pods);
        Displaced { stranded: pods, homes }
    }

    /// Undoes [`Loss::strike`].
    pub fn undo<'a>(&self, session: &mut Session<'a, 'a>, displaced: &Displaced) {
        self.rows.iter().for_each(|&row| session.set_open(row, true, 0));
        for &(pod, home) in &displaced.homes {
            lift(session, pod);
            session.put(pod, home.row, Some(home.gpu_devices), 0);
        }
    }
}
