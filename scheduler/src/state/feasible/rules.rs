//! Hard rules: everything but lack of room that rules a host out for a task.
//!
//! Each rule is stated here and nowhere else in the scheduler. Explanations, passes, preemption and
//! drafts all ask [`HardRules`]. Only the master checks the same rules again, by code of its own
//! (`State::check_assignment` of `cell`).

use cell::{Constraint, DomainKind, Job, MachineId, TaskId};

use super::Infeasible;
use crate::state::cluster_rules::Broken;
use crate::state::job_state::JobState;
use crate::state::snapshot::Snapshot;

/// The hard rules of a task.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HardRules<'a> {
    pub job: &'a Job,
    /// The task, or any other of its equivalence class.
    pub task: TaskId,
    /// Machines that the task avoids, ascending. Copies of such a machine are avoided with it.
    pub avoid: &'a [MachineId],
    /// The only machine that the task may be placed on; `None`: any.
    pub only_on: Option<MachineId>,
    /// Placements of the job; `None` if none of its rules depends on them
    /// ([`has_own_rules`](crate::state::job_state::has_own_rules)).
    pub placed: Option<&'a JobState>,
}

/// A hard rule that a host breaks. Passes meet millions of these and only count them, so the
/// text of a constraint is not written until a reason is needed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum BrokenRule<'a> {
    Elsewhere,
    Closed,
    Constraint(&'a Constraint),
    Avoided,
    DifferentMachines,
    Port(u16),
    Spread(DomainKind),
    Kubernetes(Broken<'a>),
}

impl From<BrokenRule<'_>> for Infeasible {
    fn from(rule: BrokenRule<'_>) -> Self {
        match rule {
            BrokenRule::Elsewhere => Self::Elsewhere,
            BrokenRule::Closed => Self::Closed,
            BrokenRule::Constraint(constraint) => Self::Constraint(constraint.to_string()),
            BrokenRule::Avoided => Self::Avoided,
            BrokenRule::DifferentMachines => Self::DifferentMachines,
            BrokenRule::Port(port) => Self::Port(port),
            BrokenRule::Spread(domain) => Self::Spread(domain),
            BrokenRule::Kubernetes(rule) => Self::Constraint(rule.to_string()),
        }
    }
}

impl<'a> HardRules<'a> {
    /// Whether a host breaks none of the rules.
    pub(crate) fn allow(self, snapshot: &'a Snapshot<'_>, row: usize) -> bool {
        self.broken_by(snapshot, row).next().is_none()
    }

    /// Whether a host would break none of the job's own rules if it were open. With `is_emptied`, its ports count as free.
    pub(crate) fn allow_once_open(
        self,
        snapshot: &'a Snapshot<'_>,
        row: usize,
        is_emptied: bool,
    ) -> bool {
        self.of_job(snapshot, row).all(|rule| {
            matches!(rule, BrokenRule::Closed) || is_emptied && matches!(rule, BrokenRule::Port(_))
        })
    }

    /// Yields the rules that a host breaks, in the order of [`Infeasible`], and then the first of a cluster's.
    pub(crate) fn broken_by(
        self,
        snapshot: &'a Snapshot<'_>,
        row: usize,
    ) -> impl Iterator<Item = BrokenRule<'a>> {
        let of_cluster = snapshot
            .cluster
            .iter()
            .filter_map(move |cluster| cluster.broken(snapshot, self.task, row, &[]));
        // A job's own rules restate some of its cluster's, which are not named twice.
        let is_new = move |rule: &Broken<'_>| {
            !self.of_job(snapshot, row).any(|own| {
                matches!(
                    (rule, own),
                    (Broken::NodeAffinity, BrokenRule::Constraint(_))
                        | (
                            Broken::HostPort | Broken::PodAntiAffinity,
                            BrokenRule::DifferentMachines | BrokenRule::Spread(_)
                        )
                )
            })
        };
        self.of_job(snapshot, row).chain(of_cluster.filter(is_new).map(BrokenRule::Kubernetes))
    }

    /// Does the same without the rules of a Kubernetes cluster.
    pub(crate) fn of_job(
        self,
        snapshot: &'a Snapshot<'_>,
        row: usize,
    ) -> impl Iterator<Item = BrokenRule<'a>> {
        let Self { job, avoid, only_on, placed, .. } = self;
        let slot = snapshot.hosts.slot(row);
        let machine = snapshot.cell.machine(slot.machine);
        let is_avoided = avoid.binary_search(&slot.machine).is_ok();
        let is_shared = job.different_machines
            && placed.is_some_and(|placed| placed.uses_machine(snapshot.hosts.machine_row(row)));
        let is_taken = |port: &&u16| snapshot.ports.is_taken(snapshot.cell, slot, **port);
        let taken = job.ports.iter().find(is_taken);
        let unmet = job.constraints.iter().filter(move |it| !it.allows(&machine.attributes));
        let full = placed.into_iter().flat_map(move |placed| {
            job.spread.iter().filter(move |spread| placed.domain_is_full(snapshot, row, spread))
        });
        let is_elsewhere = only_on.is_some_and(|only| only != slot.machine);
        let elsewhere = is_elsewhere.then_some(BrokenRule::Elsewhere);
        let closed = snapshot.is_closed(row).then_some(BrokenRule::Closed);
        elsewhere
            .into_iter()
            .chain(closed)
            .chain(unmet.map(BrokenRule::Constraint))
            .chain(is_avoided.then_some(BrokenRule::Avoided))
            .chain(is_shared.then_some(BrokenRule::DifferentMachines))
            .chain(taken.map(|&port| BrokenRule::Port(port)))
            .chain(full.map(|spread| BrokenRule::Spread(spread.domain)))
    }
}
