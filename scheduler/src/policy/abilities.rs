//! What a policy can do. Code outside of the registry asks for an ability, and never for a kind of policy.

use super::{Base, Policy, Weighs};
use crate::pass::Examine;
use crate::peers::Peer;
use crate::stage::Preemption;

/// The system whose policy it is, as reports name it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum System {
    /// Borg.
    Borg,
    /// Kubernetes.
    Kubernetes,
    /// Another system, or a paper.
    Peer,
    /// The user's own.
    Own,
}

/// What a policy can do.
#[derive(Clone, Copy, Debug)]
pub struct Abilities {
    /// It charges running tasks their reservations, which may follow their usage.
    pub reclaims: bool,
    /// It preempts by Borg's rules, which a plan for a master and a plan of a judge have to follow.
    pub plans: bool,
    /// In a session it has a FIFO queue of its own, whatever [`PassOptions::queue`](super::PassOptions) says.
    pub has_own_queue: bool,
    /// It samples machines by its own rule, whatever [`Policy::examine`] says.
    pub has_own_sampling: bool,
    /// It prefers to spread a job that asks for it.
    pub spreads: bool,
    /// It honours the soft rules of the pods in a Kubernetes cluster.
    pub honours_soft_rules: bool,
    /// It reads pods and nodes where a cell has them, and not their translation into jobs and machines.
    pub reads_pods: bool,
    /// It is subject to all three speed-ups of Borg §3.4, and does not sample yet.
    pub has_speed_ups: bool,
    /// It learns from the tasks that have arrived, and can say why it chose a machine.
    pub learns: bool,
    /// It reads which jobs are services and what they have used, if the owner of the cell tells it.
    pub reads_services: bool,
    /// It chooses between waiting, moving and evicting by what tasks stand to lose, if the owner of the cell tells it.
    pub weighs_losses: bool,
    /// It may read all tasks of the cell, also those that have not arrived, or keep their ids.
    pub reads_workload: bool,
    /// Its system.
    pub system: System,
}

impl Policy {
    /// Returns what the policy can do.
    #[must_use]
    pub fn abilities(&self) -> Abilities {
        let system = match self.base {
            Base::Kube(_) => System::Kubernetes,
            Base::Peer(_) => System::Peer,
            _ if self.is_own() => System::Own,
            Base::Hybrid | Base::BestFit | Base::EPvm | Base::Own(_) => System::Borg,
        };
        let is_kube = system == System::Kubernetes;
        let learns = matches!(&self.base, Base::Own(own) if own.learns());
        let parts = if let Base::Own(own) = &self.base { own.parts() } else { None };
        let sees_ids =
            self.hooks.is_some() || matches!(&self.base, Base::Own(own) if own.judge().is_some());
        Abilities {
            learns,
            reads_workload: matches!(self.base, Base::Peer(Peer::Fgd(_)))
                || self.is_own() && sees_ids && !self.is_told_of_stretches,
            weighs_losses: self.weighs != Weighs::Nothing
                && self.preemption == Preemption::Policy
                && self.victims().is_none(),
            reads_services: parts.is_some() || self.hooks.is_some(),
            honours_soft_rules: is_kube || parts.is_some_and(|parts| parts.spread),
            reclaims: !is_kube,
            plans: !is_kube,
            has_own_queue: is_kube,
            has_own_sampling: is_kube,
            spreads: is_kube || self.weights.spread > 0.0,
            reads_pods: is_kube,
            has_speed_ups: matches!(system, System::Borg | System::Own)
                && self.examine == Examine::All
                && !learns,
            system,
        }
    }
}
