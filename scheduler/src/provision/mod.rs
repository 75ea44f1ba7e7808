//! The cluster autoscaler: the stage that rents machines and returns them.
//!
//! The owner of the cell describes a [`Situation`] to its session, and gets [`Proposal`]s to check and carry out.
//! As in Kubernetes, an autoscaler plans by first fit under the policy's filters. The policy then places the tasks as it likes.
//!
//! - `market`: the machines for rent. `stock`: what is left of them during one decision. `fleet`: the rented machines.
//! - `fit`: whether a task fits on a planned machine. `trial`: first fit on all machines. `racks`: gangs that require one rack.
//! - `dedicated`, `node_groups`, `consolidating`: the autoscalers. `disruption`: how the last one consolidates.
//! - `outlook`: whether a task could ever start.

mod consolidating;
mod dedicated;
mod disruption;
mod fit;
mod fleet;
mod market;
mod node_groups;
mod outlook;
mod racks;
mod stock;
#[cfg(test)]
mod tests;
mod trial;

use std::collections::BTreeSet;

use cell::TaskId;
use cell::queue::Rack;

pub use self::consolidating::MACHINE_LIFETIME_US;
use self::dedicated::WaitLimit;
pub(crate) use self::fit::{Fit, NeedCache};
pub use self::fleet::{Fleet, Lease};
pub use self::market::{MachineType, Market};
pub use self::outlook::Outlook;
use crate::queue::Gang;

const SECOND_US: u64 = 1_000_000;

/// The time between two scans of the cell, in both of Kubernetes' autoscalers.
const SCAN_US: u64 = 10 * SECOND_US;

/// A built-in cluster autoscaler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterAutoscaler {
    /// A task that has waited for the sum of these microseconds gets a machine of its own: once, for each core of its job, and
    /// for each GPU.
    Dedicated([u64; 3]),
    /// In the style of Kubernetes' Cluster Autoscaler.
    NodeGroups,
    /// In the style of Karpenter.
    Consolidating,
}

/// A task that waits for the policy to place it.
#[derive(Clone, Copy, Debug)]
pub struct WaitingTask {
    /// The task.
    pub task: TaskId,
    /// The beginning of its wait.
    pub since_us: u64,
    /// The serial number of the task's submission, which breaks ties. The order of a table's rows must not.
    pub turn: u64,
    /// The rules of its gang, if its job is one.
    pub gang: Option<Gang>,
    /// Whether the policy has had a chance to place the task. No machine is rented for it before that.
    pub is_tried: bool,
}

/// A task and the machine that is rented for it alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Binding {
    /// The task.
    pub task: TaskId,
    /// The row of the machine.
    pub row: usize,
}

/// What the owner of the cell knows at the time of a decision.
#[expect(missing_debug_implementations, reason = "it has a closure")]
pub struct Situation<'a> {
    /// The time.
    pub now_us: u64,
    /// The machines for rent.
    pub market: &'a Market,
    /// The rows of the rented machines that are up and empty.
    pub vacant: &'a BTreeSet<usize>,
    /// The waiting tasks, job by job, except for those that are bound or that a hook holds back.
    pub waiting: &'a [WaitingTask],
    /// The tasks whose dedicated machines are booting.
    pub bound: &'a [Binding],
    /// Whether all tasks on the machines in these rows may be evicted now.
    pub may_drain: &'a dyn Fn(&[usize]) -> bool,
}

/// Why an autoscaler returns a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReturnCause {
    /// The machine has no task.
    Empty,
    /// The machine's tasks fit on other machines.
    Underused,
    /// The machine has reached its maximum age.
    Expired,
}

/// A change of the fleet that an autoscaler asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum Proposal {
    /// Rent the machine in `row`, and open it to the policy.
    Rent { row: usize },
    /// Rent a machine for each task, and start the tasks together when all machines are ready.
    Dedicate(Vec<Binding>),
    /// Drain the machines in `rows` and return them now.
    Return { rows: Vec<usize>, cause: ReturnCause },
    /// Rent the machine in `new_row` and close those in `rows`. Drain and return them when the new machine is ready.
    Replace { rows: Vec<usize>, new_row: usize },
}

/// The result of one call of an autoscaler. Its times replace those of the last decision.
#[derive(Debug, Default)]
pub struct Decision {
    /// The changes, to be carried out in this order.
    pub proposals: Vec<Proposal>,
    /// When the autoscaler has to be called again, even if nothing happens.
    pub wakes_at_us: Option<u64>,
    /// When the next machine expires. The autoscaler has to be called then too, but no waiting task gains from that call.
    pub expiry_at_us: Option<u64>,
}

impl Decision {
    fn wake_at(&mut self, at_us: u64) {
        self.wakes_at_us = Some(self.wakes_at_us.map_or(at_us, |known_us| known_us.min(at_us)));
    }
}

impl WaitingTask {
    /// Splits tasks that are listed job by job into gangs and single tasks.
    pub fn groups(tasks: &[Self]) -> impl Iterator<Item = &[Self]> {
        tasks.chunk_by(|a, b| a.gang.is_some() && a.task.job == b.task.job)
    }
}

/// Whether the tasks of a group have to run in one rack.
fn requires_one_rack(group: &[WaitingTask]) -> bool {
    group.len() > 1 && group[0].gang.is_some_and(|gang| gang.rack == Some(Rack::Required))
}

impl Situation<'_> {
    /// Iterates over the waiting tasks that the policy has tried to place.
    fn tried(&self) -> impl Iterator<Item = &WaitingTask> {
        self.waiting.iter().filter(|waiting| waiting.is_tried)
    }
}

impl ClusterAutoscaler {
    /// Tells the autoscaler of a pass or of the end of a task, and returns when it wants to be called.
    #[must_use]
    pub fn notice_change(self, fleet: &mut Fleet, now_us: u64, has_queue: bool) -> u64 {
        fleet.changed_us = now_us;
        self.reacts_at_us(now_us, has_queue)
    }

    /// Whether it decides before a pass of the same instant: at the end of its wait, a task takes no room that is freed then.
    #[must_use]
    pub fn precedes_pass(self) -> bool {
        matches!(self, Self::Dedicated(limit) if WaitLimit::from(limit) != WaitLimit::default())
    }

    const fn reacts_at_us(self, now_us: u64, has_queue: bool) -> u64 {
        match self {
            Self::Dedicated(_) => now_us,
            Self::Consolidating if has_queue => now_us,
            Self::Consolidating | Self::NodeGroups => now_us.next_multiple_of(SCAN_US),
        }
    }

    pub(crate) fn decide(
        self,
        fit: Fit<'_>,
        situation: &Situation<'_>,
        fleet: &mut Fleet,
    ) -> Decision {
        let now_us = situation.now_us;
        let is_repeated = fleet.decided_us.replace(now_us) == Some(now_us);
        let mut decision = Decision::default();
        match self {
            Self::Dedicated(limit) => {
                dedicated::decide(fit, situation, fleet, limit.into(), &mut decision);
            }
            // An autoscaler that scans does so once per instant.
            Self::NodeGroups | Self::Consolidating if is_repeated => {
                decision.wake_at(self.reacts_at_us(now_us + 1, !situation.waiting.is_empty()));
            }
            Self::NodeGroups => node_groups::decide(fit, situation, fleet, &mut decision),
            Self::Consolidating => consolidating::decide(fit, situation, fleet, &mut decision),
        }
        if self == Self::Consolidating {
            consolidating::set_timers(situation, fleet, &mut decision);
        }
        if !decision.proposals.is_empty() {
            fleet.changed_us = now_us;
        }
        decision
    }
}
