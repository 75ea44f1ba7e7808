//! The cluster autoscaler: the stage that asks for machines and returns them.
//!
//! In: the snapshot, the tasks that a pass has left waiting, and the [`Fleet`]. Out: [`Order`]s, which the owner of the cell
//! checks and carries out. As in Kubernetes, the stage plans by first fit in a `trial` of its own, and the policy then places
//! the tasks as it likes. `dedicated`, `node_groups` and `consolidating` are the autoscalers.

mod consolidating;
mod dedicated;
mod node_groups;
mod trial;

use std::collections::{BTreeMap, BTreeSet};

use cell::TaskId;
use serde::{Deserialize, Serialize};

use crate::state::snapshot::Snapshot;

const SECOND_US: u64 = 1_000_000;

/// The time between two looks at the cell, in both of Kubernetes' autoscalers.
const SCAN_US: u64 = 10 * SECOND_US;

/// A built-in cluster autoscaler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClusterAutoscaler {
    /// A task that has waited for the sum of these microseconds gets a machine of its own: once, for each core of its job, and
    /// for each GPU.
    Dedicated([u64; 3]),
    /// In the style of Kubernetes' Cluster Autoscaler.
    NodeGroups,
    /// In the style of Karpenter.
    Consolidating,
}

/// Machines for rent that differ only in their names.
#[derive(Clone, Debug)]
pub struct MachineType {
    /// The row of one.
    pub row: usize,
    /// The price of an hour; without any prices, the size stands for it.
    pub price: f64,
    /// Whether they can be taken away.
    pub is_spot: bool,
    /// How many more can be had now.
    pub spare_count: usize,
}

/// A machine that is paid for.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Lease {
    /// A position in [`Situation::types`].
    pub of_type: usize,
    /// Its position among all that were asked for.
    pub turn: u64,
    /// The end of its boot.
    pub ready_us: u64,
    /// Whether it is for one task, and closed to the policy.
    pub is_dedicated: bool,
    /// When it is drained, if it is closed and waits for its replacement.
    pub leaves_us: Option<u64>,
    /// When it is taken away.
    pub ends_us: Option<u64>,
    /// Since when the autoscaler could have done without it.
    pub unneeded_us: Option<u64>,
    /// The time before which the autoscaler does not try to.
    pub retry_us: u64,
}

/// The rented machines by their rows, and what the autoscaler remembers.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Fleet {
    /// Those that boot too.
    pub leases: BTreeMap<usize, Lease>,
    /// The time before which no machine is returned.
    pauses_until_us: u64,
    /// Tasks that have waited since before this time are of an earlier batch.
    batch_from_us: u64,
    /// The name of the first type of which more were wanted than could be had.
    pub exhausted: Option<String>,
}

/// The cell at the time of a decision.
#[expect(missing_debug_implementations, reason = "it has a closure")]
pub struct Situation<'a> {
    /// The machines and their tasks.
    pub snapshot: &'a Snapshot<'a>,
    /// The time.
    pub now_us: u64,
    /// By rising price.
    pub types: &'a [MachineType],
    /// The rows of the machines that are not for rent.
    pub owned: &'a [usize],
    /// Those of the rented ones that are up and empty.
    pub vacant: &'a BTreeSet<usize>,
    /// The tasks that the policy has not placed, each with the beginning of its wait and whether it is of a gang, job by job.
    pub waiting: &'a [(TaskId, u64, bool)],
    /// Whether all tasks on these machines may be evicted now.
    pub may_drain: &'a dyn Fn(&[usize]) -> bool,
}

/// What an autoscaler asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Order {
    /// A machine of a type.
    Rent(usize),
    /// A machine of a type for each of these tasks, which start together.
    Dedicate(Vec<(TaskId, usize)>),
    /// To drain and return these rows: at once, or when a new machine of a type is ready.
    Return(Vec<usize>, Option<usize>),
}

/// The orders of one decision, and when the next is due if nothing happens.
#[derive(Debug, Default)]
pub struct Decision {
    /// To be carried out in this order.
    pub orders: Vec<Order>,
    /// A time after now.
    pub wakes_at_us: Option<u64>,
}

impl Decision {
    fn wake_at(&mut self, at_us: u64) {
        self.wakes_at_us = Some(self.wakes_at_us.map_or(at_us, |it| it.min(at_us)));
    }
}

#[doc(hidden)]
impl ClusterAutoscaler {
    /// Returns when it wants to be asked after a change of the cell.
    #[must_use]
    pub const fn reacts_at_us(self, now_us: u64, has_queue: bool) -> u64 {
        match self {
            Self::Dedicated(_) => now_us,
            Self::Consolidating if has_queue => now_us,
            Self::Consolidating | Self::NodeGroups => now_us.next_multiple_of(SCAN_US),
        }
    }

    /// Whether it decides before a pass of the same instant: at the end of its wait, a task takes no room that is freed then.
    #[must_use]
    pub fn precedes_pass(self) -> bool {
        matches!(self, Self::Dedicated(waits) if waits != [0; 3])
    }

    pub fn decide(self, cell: &Situation<'_>, fleet: &mut Fleet) -> Decision {
        let mut decision = Decision::default();
        match self {
            Self::Dedicated(waits_us) => dedicated::decide(cell, fleet, waits_us, &mut decision),
            Self::NodeGroups => node_groups::decide(cell, fleet, &mut decision),
            Self::Consolidating => consolidating::decide(cell, fleet, &mut decision),
        }
        decision
    }
}

impl Fleet {
    fn note_exhausted(&mut self, cell: &Situation<'_>, of_type: usize) {
        let machine =
            cell.snapshot.cell.machine(cell.snapshot.slot(cell.types[of_type].row).machine);
        if !cell.types[of_type].is_spot {
            self.exhausted.get_or_insert_with(|| match machine.machine_type() {
                "" => format!("machines like {}", machine.name),
                name => format!("type {name}"),
            });
        }
    }
}
