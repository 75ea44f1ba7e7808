//! Karpenter's consolidation: it finds a command, waits, and carries the command out only if it still holds.

use serde::{Deserialize, Serialize};

use super::trial::{Drain, Trial};
use super::{Decision, Fleet, Proposal, ReturnCause, SECOND_US, Situation};

/// The disruption budget is one in so many machines, rounded up.
const BUDGET_ONE_IN: usize = 10;
/// The maximum number of machines that are replaced together.
const GROUP_MAX: usize = 100;
/// `commandValidationDelay`.
const VALIDATION_DELAY_US: u64 = 15 * SECOND_US;
/// How long a machine is left alone after its boot. Our stand-in for the nomination of a node, which lasts up to 20 s.
const NOMINATED_US: u64 = 15 * SECOND_US;

/// A way to consolidate. The methods are tried in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Method {
    /// Returns empty machines.
    Emptiness,
    /// Replaces several machines by at most one that costs less.
    MultiNode,
    /// Replaces one machine by at most one that costs less.
    SingleNode,
}

/// A consolidation that waits for its validation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Command {
    pub method: Method,
    pub validates_at_us: u64,
    /// The machines to return.
    rows: Vec<usize>,
    /// The type of their replacement, if they need one.
    new_type: Option<usize>,
}

/// The machines that may be consolidated at one instant.
pub(super) struct Candidates<'a> {
    situation: &'a Situation<'a>,
    fleet: &'a Fleet,
    trial: Trial<'a>,
    /// The rows without tasks, the most expensive first.
    empty: Vec<usize>,
    /// The rows with tasks, by falling price over disruption.
    busy: Vec<usize>,
    /// The number of machines that may go.
    budget: usize,
}

impl<'a> Candidates<'a> {
    /// Finds the candidates, and asks for a call when the next new machine becomes one.
    pub(super) fn new(
        situation: &'a Situation<'a>,
        fleet: &'a Fleet,
        trial: Trial<'a>,
        decision: &mut Decision,
    ) -> Self {
        let snapshot = trial.fit.snapshot;
        let mut ready_count: usize = 0;
        let mut leaving_count = 0;
        let mut ranked = Vec::new();
        for (&row, lease) in
            fleet.leases.iter().filter(|(_, lease)| lease.ready_us <= situation.now_us)
        {
            ready_count += 1;
            if lease.leaves_us.is_some() {
                leaving_count += 1;
            } else if lease.ready_us + NOMINATED_US > situation.now_us {
                decision.wake_at(lease.ready_us + NOMINATED_US);
            } else if !trial.needs(row) {
                // The machine itself counts as much as one task.
                let disruption = 1 + snapshot.workload_count(row);
                ranked
                    .push((situation.market.types()[lease.of_type].price / disruption as f64, row));
            }
        }
        ranked.sort_by(|(a, _), (b, _)| b.total_cmp(a));
        let rows = ranked.into_iter().map(|(_, row)| row);
        let (empty, busy) = rows.partition(|&row| snapshot.workload_count(row) == 0);
        let budget = ready_count.div_ceil(BUDGET_ONE_IN).saturating_sub(leaving_count);
        Self { situation, fleet, trial, empty, busy, budget }
    }

    /// Returns the command of the first method that has one. After a `failed` method, only the later ones are tried.
    pub(super) fn find(&mut self, failed: Option<Method>) -> Option<Command> {
        if self.budget == 0 {
            return None;
        }
        let methods = [Method::Emptiness, Method::MultiNode, Method::SingleNode];
        methods.into_iter().filter(|&method| Some(method) > failed).find_map(
            |method| match method {
                Method::Emptiness => {
                    let rows = &self.empty[..self.empty.len().min(self.budget)];
                    (!rows.is_empty()).then(|| self.command(method, rows, None))
                }
                Method::MultiNode => self.replace_several(),
                Method::SingleNode => {
                    (0..self.busy.len()).find_map(|rank| self.replace(method, &[self.busy[rank]]))
                }
            },
        )
    }

    /// Returns what is to be done for a command whose delay is over; `None` if it no longer holds.
    pub(super) fn validate(&mut self, command: Command) -> Option<Proposal> {
        let Command { method, mut rows, new_type, .. } = command;
        if method == Method::Emptiness {
            rows.retain(|row| self.empty.contains(row));
            rows.truncate(self.budget);
            return (!rows.is_empty())
                .then_some(Proposal::Return { rows, cause: ReturnCause::Empty });
        }
        let are_candidates = rows.iter().all(|row| self.busy.contains(row));
        if !are_candidates || rows.len() > self.budget || !(self.situation.may_drain)(&rows) {
            return None;
        }
        match self.trial.simulate_drain(&rows, new_type.into_iter()) {
            Drain::Fits if new_type.is_none() => {
                Some(Proposal::Return { rows, cause: ReturnCause::Underused })
            }
            Drain::Needs(new) => Some(Proposal::Replace { rows, new_row: new.bin.row }),
            Drain::Fits | Drain::Impossible => None,
        }
    }

    /// Bisects for the largest number of leading candidates that can be replaced together.
    fn replace_several(&mut self) -> Option<Command> {
        let drainable = self.busy.iter().copied().filter(|&row| (self.situation.may_drain)(&[row]));
        let group: Vec<usize> = drainable.take(self.budget.min(GROUP_MAX)).collect();
        let mut min_count = 2;
        let mut max_count = group.len();
        let mut best = None;
        while min_count <= max_count {
            let count = usize::midpoint(min_count, max_count);
            match self.replace(Method::MultiNode, &group[..count]) {
                Some(command) => {
                    best = Some(command);
                    min_count = count + 1;
                }
                None => max_count = count - 1,
            }
        }
        best
    }

    /// Tries to replace some machines by at most one cheaper machine. Spot machines are not replaced by spot machines.
    fn replace(&mut self, method: Method, rows: &[usize]) -> Option<Command> {
        let types = self.situation.market.types();
        let old_types: Vec<usize> = rows.iter().map(|row| self.fleet.leases[row].of_type).collect();
        let price = old_types.iter().map(|&old| types[old].price).sum::<f64>() * (1.0 - 1e-9);
        let are_spot = old_types.iter().all(|&old| types[old].is_spot);
        let cheaper = 0..types.partition_point(|machine_type| machine_type.price < price);
        let allowed = cheaper.filter(|&new| !(are_spot && types[new].is_spot));
        let new_type = match self.trial.simulate_drain(rows, allowed) {
            Drain::Fits => None,
            // Rather than a new machine of the same type, the old one stays.
            Drain::Needs(new) if !old_types.contains(&new.of_type) => Some(new.of_type),
            Drain::Needs(_) | Drain::Impossible => return None,
        };
        (self.situation.may_drain)(rows).then(|| self.command(method, rows, new_type))
    }

    fn command(&self, method: Method, rows: &[usize], new_type: Option<usize>) -> Command {
        let validates_at_us = self.situation.now_us + VALIDATION_DELAY_US;
        Command { method, validates_at_us, rows: rows.to_vec(), new_type }
    }
}
