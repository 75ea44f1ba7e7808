//! The registry: all policies by their names, and the stages that each consists of. No other code asks which kind a
//! policy is.
//!
//! - `list`: the built-in policies, one line each, and those that a program adds.
//! - `abilities`: what each can do.
//! - `stages`: makes the stages of a policy for a run.
//! - `single_pass`: runs them once.
//! - `advising`: the stages that an extender of kube-scheduler can carry.

mod abilities;
mod advising;
mod list;
mod single_pass;
mod stages;

use std::borrow::Cow;
use std::sync::Arc;

pub use self::abilities::{Abilities, System};
pub use self::advising::Uncarried;
pub use self::list::{NameTaken, add_policy, policies};
pub use self::single_pass::{pass, pass_on};
pub(crate) use self::stages::Stages;
pub use self::stages::{Additions, Own, PassOptions};
use crate::hooks::{HookError, Hooks};
use crate::kube::external::External;
use crate::kube::{Profile, Release, Version};
use crate::pass::Examine;
use crate::peers::Peer;
use crate::score::RowScore;
use crate::score::judge::{Judge, Judged};
use crate::score::terms::Weights;
use crate::stage::{Ordering, Preemption, QueueOrder};

/// The base score of a policy, to which weighted terms are added.
#[derive(Clone, Debug, PartialEq)]
pub enum Base {
    /// [`crate::score::hybrid`].
    Hybrid,
    /// [`crate::score::best_fit`].
    BestFit,
    /// [`crate::score::e_pvm`].
    EPvm,
    /// The plugins of [`crate::kube`] under this profile.
    Kube(Box<Profile>),
    /// A policy of [`crate::peers`].
    Peer(Peer),
    /// Any other score: a policy from outside of this crate, or a built-in one that is newer than this closed enum.
    Own(Own),
}

/// A placement policy.
#[derive(Clone, Debug, PartialEq)]
pub struct Policy {
    name: Cow<'static, str>,
    about: &'static str,
    release: Release,
    has_default_spreading: bool,
    /// The scheduler that decides in place of the model of [`Base::Kube`].
    external: Option<Arc<dyn External>>,
    hooks: Option<Arc<Hooks>>,
    ordering: Option<Ordering>,
    preemption: Preemption,
    weighs: Weighs,
    /// See [`Policy::told_of_stretches`].
    is_told_of_stretches: bool,
    /// See [`Policy::order_in_cell`].
    takes_turns_in_cell: bool,
    /// The base score.
    pub base: Base,
    /// Weights of the base score and of the terms beside it.
    pub weights: Weights,
    /// The rule for which feasible hosts are scored.
    pub examine: Examine,
    /// The order of the queue in the laboratory, unless `--queue` chooses one. All built-in policies have the same.
    pub queue: QueueOrder,
}

/// The alternatives that a policy compares by their [loss](crate::loss), when a task fits nowhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Weighs {
    Nothing,
    Victims,
    VictimsAndWaiting,
}

/// The error for a name that no policy has.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct UnknownPolicy {
    reason: String,
}

impl Policy {
    /// Makes a policy of a base score alone. All machines are scored.
    fn new(name: Cow<'static, str>, about: &'static str, base: Base) -> Self {
        Self {
            name,
            about,
            base,
            release: Release::default(),
            has_default_spreading: false,
            external: None,
            hooks: None,
            ordering: None,
            preemption: Preemption::Policy,
            weighs: Weighs::Nothing,
            is_told_of_stretches: false,
            takes_turns_in_cell: true,
            weights: Weights::BASE_ONLY,
            examine: Examine::All,
            queue: QueueOrder::Fifo,
        }
    }

    /// Makes a policy of a score. All machines are scored.
    #[must_use]
    pub fn own(
        name: impl Into<Cow<'static, str>>,
        about: &'static str,
        score: impl RowScore + Clone + Send + 'static,
    ) -> Self {
        Self::new(name.into(), about, Base::Own(Own::of(score)))
    }

    /// Makes a policy of a judge.
    #[must_use]
    pub fn judged(
        name: impl Into<Cow<'static, str>>,
        about: &'static str,
        judge: Arc<dyn Judge>,
    ) -> Self {
        Self::own(name, about, Judged(judge))
    }

    /// Makes a policy that decides as this one does, except where it has a hook.
    ///
    /// # Errors
    /// If a setting is out of range, or a hook sets reservations on a Kubernetes base.
    pub fn with_hooks(
        self,
        name: impl Into<Cow<'static, str>>,
        hooks: Hooks,
    ) -> Result<Self, HookError> {
        hooks.check_settings(self.abilities().reclaims, self.external.is_some())?;
        let (about, hooks) = ("a custom policy with hooks", Some(Arc::new(hooks)));
        Ok(Self { name: name.into(), about, hooks, ..self })
    }

    /// Marks hooks or a judge that read only the tasks that have arrived, and follow when a replay gives these other ids.
    /// A long trace can then stay on disk.
    #[must_use]
    pub fn told_of_stretches(self) -> Self {
        Self { is_told_of_stretches: true, ..self }
    }

    /// Makes a policy that takes waiting tasks in an order which is the same for every policy. A hook that orders or
    /// schedules still decides before it.
    #[must_use]
    pub fn in_order(self, ordering: Ordering) -> Self {
        Self {
            ordering: Some(ordering),
            queue: QueueOrder::Fifo,
            takes_turns_in_cell: false,
            ..self
        }
    }

    /// Returns the order of the queue in a live cell. Users take turns there, unless the policy models a scheduler that
    /// does not let them.
    #[must_use]
    pub const fn order_in_cell(&self) -> QueueOrder {
        if self.takes_turns_in_cell { QueueOrder::RoundRobin } else { self.queue }
    }

    /// Makes a policy that has the queue of another.
    #[must_use]
    pub fn with_queue_of(self, other: &Self) -> Self {
        Self { queue: other.queue, takes_turns_in_cell: other.takes_turns_in_cell, ..self }
    }

    /// Makes a policy that weighs losses in a full cell if another does.
    #[must_use]
    pub fn with_losses_of(self, other: &Self) -> Self {
        Self { weighs: other.weighs, ..self }
    }

    /// Makes the same policy under another name.
    #[must_use]
    pub fn named(self, name: impl Into<Cow<'static, str>>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Returns that order, if the policy was given one.
    #[must_use]
    pub fn ordering(&self) -> Option<Ordering> {
        self.ordering
    }

    /// Makes a policy whose victims a rule chooses. A model of Kubernetes can only follow its own rule.
    #[must_use]
    pub fn with_preemption(self, preemption: Preemption) -> Self {
        Self { preemption, ..self }
    }

    /// Returns the rule of preemption.
    #[must_use]
    pub fn preemption(&self) -> Preemption {
        self.preemption
    }

    /// Returns the hooks.
    #[must_use]
    pub fn hooks(&self) -> Option<&Hooks> {
        self.hooks.as_deref()
    }

    /// Makes a policy that places as kube-scheduler does under `profile`.
    #[must_use]
    pub fn kubernetes(name: impl Into<Cow<'static, str>>, profile: Profile) -> Self {
        let (about, base) =
            ("kube-scheduler under a profile of its own", Base::Kube(Box::new(profile)));
        Self { takes_turns_in_cell: false, ..Self::new(name.into(), about, base) }
    }

    /// Makes a policy whose decisions come from a kube-scheduler outside this crate. It serves one run.
    #[must_use]
    pub fn external(name: String, external: Arc<dyn External>) -> Self {
        Self { external: Some(external), ..Self::kubernetes(name, Profile::v1_36()) }
    }

    /// Makes a Kubernetes policy that of another release than the latest.
    #[must_use]
    pub fn of_release(self, release: Release) -> Self {
        Self { release, ..self }
    }

    /// Lets a Kubernetes policy treat a job that prefers to be spread as a Deployment, and each rack as a zone. The
    /// profile's default constraints then spread the job. Other policies do not change.
    #[must_use]
    pub fn with_default_spreading(self) -> Self {
        Self { has_default_spreading: true, ..self }
    }

    /// Returns the release of a Kubernetes policy.
    #[must_use]
    pub fn release(&self) -> Option<Release> {
        let Base::Kube(profile) = &self.base else { return None };
        Some(if profile.version == Version::V1_20 { Release::new(20) } else { self.release })
    }

    /// Returns the policy called `name`.
    ///
    /// # Errors
    /// If there is no such policy. The error lists all names.
    pub fn by_name(name: &str) -> Result<Self, UnknownPolicy> {
        let all = policies();
        let known = || all.iter().map(Self::name).collect::<Vec<_>>().join(", ");
        let unknown =
            || UnknownPolicy { reason: format!("unknown policy {name:?}; known are {}", known()) };
        all.iter()
            .chain(&*list::ABLATIONS)
            .find(|policy| policy.name() == name)
            .cloned()
            .ok_or_else(unknown)
    }

    /// Returns the name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns a one-line description.
    #[must_use]
    pub fn about(&self) -> &'static str {
        self.about
    }

    /// Whether the policy keeps just the hard rules that a snapshot checks; a profile may lift or add some.
    #[must_use]
    pub fn has_usual_filters(&self) -> bool {
        let Base::Kube(profile) = &self.base else { return true };
        profile.filters.is_superset(&Profile::v1_36().filters)
            && profile.ignored_resources.is_empty()
            && profile.ignored_resource_groups.is_empty()
            && profile.added_affinity.required.is_none()
    }

    /// Whether the policy models Kubernetes.
    #[must_use]
    pub fn is_kubernetes(&self) -> bool {
        matches!(self.base, Base::Kube(_))
    }

    /// Whether the policy comes from outside of this workspace ([`crate::own`]).
    #[must_use]
    pub fn is_own(&self) -> bool {
        self.hooks.is_some() || matches!(self.base, Base::Own(_)) && !list::has_score(&self.base)
    }

    /// Whether the policy comes from a system or paper other than Borg and Kubernetes.
    #[must_use]
    pub fn is_peer(&self) -> bool {
        matches!(self.base, Base::Peer(_))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policies_are_found_by_name_and_the_error_lists_them() {
        for policy in policies() {
            assert_eq!(Policy::by_name(policy.name()).unwrap(), policy);
        }
        let error = Policy::by_name("borg").unwrap_err().to_string();
        assert!(error.starts_with("unknown policy \"borg\"; known are borg-hybrid, "), "{error}");
    }
}
