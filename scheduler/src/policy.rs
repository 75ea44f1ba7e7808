//! Policies: each has a score with weights, a rule for which hosts are scored, and a queue order.
//!
//! To add a policy, add a line to `builtin`. Policies from outside come in by [`crate::own`].

use std::borrow::Cow;
use std::sync::Arc;

use crate::kube::external::External;
use crate::kube::fit::Strategy;
use crate::kube::{Profile, Release, Version};
use crate::own::{self, Own};
use crate::peers::shuffle::Limit;
use crate::peers::{self, Peer};
use crate::queue::QueueOrder;
use crate::score::terms::Weights;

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
    /// A policy from outside of this crate.
    Own(Own),
}

/// The rule for which feasible hosts are scored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Examine {
    /// All hosts: the chosen host is the best of all.
    All,
    /// Relaxed randomization (Borg §3.4): hosts from a random start on, until `enough` feasible
    /// ones were found.
    Relaxed {
        /// Number of feasible hosts to score, at least 1.
        enough: usize,
    },
    /// Machines in a random order, a new one for each decision; see [`crate::peers::shuffle`].
    Shuffled(Limit),
}

/// A placement policy.
#[derive(Clone, Debug, PartialEq)]
pub struct Policy {
    pub(crate) name: Cow<'static, str>,
    pub(crate) about: &'static str,
    pub(crate) release: Release,
    /// The scheduler that decides in place of the model of [`Base::Kube`].
    pub(crate) external: Option<Arc<dyn External>>,
    pub(crate) hooks: Option<Arc<own::Hooks>>,
    /// The base score.
    pub base: Base,
    /// Weights of the base score and of the terms beside it.
    pub weights: Weights,
    /// The rule for which feasible hosts are scored.
    pub examine: Examine,
    /// The order of the queue.
    pub queue: QueueOrder,
}

/// The error for a name that no policy has.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct UnknownPolicy {
    reason: String,
}

impl UnknownPolicy {
    /// Makes the error for a name that another crate looks up, such as that of a file.
    #[doc(hidden)]
    #[must_use]
    pub const fn because(reason: String) -> Self {
        Self { reason }
    }
}

/// Returns all policies: the built-in ones, and those that [`crate::own::add_policy`] made known.
#[must_use]
pub fn policies() -> Vec<Policy> {
    let mut all = builtin();
    all.extend(own::added());
    all
}

pub(crate) fn builtin() -> Vec<Policy> {
    let borg = |name, about, base| Policy {
        weights: Weights::BORG,
        ..Policy::new(Cow::Borrowed(name), about, base)
    };
    let kube = |name, about, profile| Policy { about, ..Policy::kubernetes(name, profile) };
    let default = Profile::v1_36;
    let mut all = vec![
        borg(
            "borg-hybrid",
            "our reconstruction of Borg's hybrid score, which reduces stranded resources",
            Base::Hybrid,
        ),
        borg("best-fit", "best fit: fill machines up", Base::BestFit),
        borg("e-pvm", "E-PVM: spread the load (worst fit)", Base::EPvm),
        kube("kube-default", "kube-scheduler v1.36, its default profile, sampled nodes", default()),
        kube(
            "kube-default-all-nodes",
            "kube-scheduler v1.36 that scores all nodes (percentageOfNodesToScore 100)",
            Profile { percentage_of_nodes_to_score: 100, ..default() },
        ),
        kube(
            "kube-most-allocated",
            "kube-scheduler v1.36 that fills nodes up (MostAllocated), sampled nodes",
            Profile { strategy: Strategy::MostAllocated, ..default() },
        ),
        kube(
            "kube-1.20",
            "kube-scheduler v1.20, its default profile, sampled nodes",
            Profile::v1_20(),
        ),
    ];
    all.extend(peers::policies());
    all.extend(Release::MODELLED.map(Release::new).map(|release| Policy {
        about: "kube-scheduler of this version, its default profile, sampled nodes",
        ..Policy::kubernetes(format!("kube-{release}"), default()).of_release(release)
    }));
    all
}

impl Policy {
    /// Makes a policy of a base score alone. The queue is Borg's, and all machines are scored.
    pub(crate) fn new(name: Cow<'static, str>, about: &'static str, base: Base) -> Self {
        Self {
            name,
            about,
            base,
            release: Release::default(),
            external: None,
            hooks: None,
            weights: Weights::BASE_ONLY,
            examine: Examine::All,
            queue: QueueOrder::RoundRobin,
        }
    }

    /// Makes a policy that places as kube-scheduler does under `profile`.
    #[must_use]
    pub fn kubernetes(name: impl Into<Cow<'static, str>>, profile: Profile) -> Self {
        let (about, base) =
            ("kube-scheduler under a profile of its own", Base::Kube(Box::new(profile)));
        Self { queue: QueueOrder::Fifo, ..Self::new(name.into(), about, base) }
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

    /// Returns the release of a Kubernetes policy.
    #[must_use]
    pub fn release(&self) -> Option<Release> {
        let Base::Kube(profile) = &self.base else { return None };
        Some(if profile.version == Version::V1_20 { Release::new(20) } else { self.release })
    }

    /// Makes a policy of [`crate::peers`]. Its queue is first-in-first-out inside a priority.
    pub(crate) fn peer(
        name: &'static str,
        about: &'static str,
        peer: Peer,
        examine: Examine,
    ) -> Self {
        Self {
            examine,
            queue: QueueOrder::Fifo,
            ..Self::new(Cow::Borrowed(name), about, Base::Peer(peer))
        }
    }

    /// Returns the policy called `name`.
    ///
    /// # Errors
    /// If there is no such policy. The error lists all names.
    pub fn by_name(name: &str) -> Result<Self, UnknownPolicy> {
        let all = policies();
        let known = || all.iter().map(Self::name).collect::<Vec<_>>().join(", ");
        let unknown =
            || UnknownPolicy::because(format!("unknown policy {name:?}; known are {}", known()));
        all.iter().find(|policy| policy.name() == name).cloned().ok_or_else(unknown)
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

    /// Whether the policy models Kubernetes.
    #[must_use]
    pub fn is_kubernetes(&self) -> bool {
        matches!(self.base, Base::Kube(_))
    }

    /// Whether the policy comes from outside of this workspace ([`crate::own`]).
    #[must_use]
    pub fn is_own(&self) -> bool {
        matches!(self.base, Base::Own(_)) || self.hooks.is_some()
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
