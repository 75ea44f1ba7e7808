//! Releases of kube-scheduler from v1.29 on, and every way in which the model tells them apart.
//!
//! Source: recorded decisions of v1.29 to v1.34, and the source code of v1.35 and v1.36.

use std::borrow::Cow;
use std::fmt;
use std::ops::RangeInclusive;

use cell::kube::{Amounts, Pod};

/// A release of Kubernetes. It refines [`Version::V1_36`](super::Version::V1_36), whose plugins and weights all
/// modelled releases share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release {
    minor: u32,
    patch: u32,
}

impl Default for Release {
    fn default() -> Self {
        Self::new(*Self::MODELLED.end())
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "1.{}", self.minor)
    }
}

impl Release {
    /// The minor versions that are modelled.
    pub const MODELLED: RangeInclusive<u32> = 29..=36;

    /// Returns the latest patch release of v1.`minor`.
    #[must_use]
    pub const fn new(minor: u32) -> Self {
        Self { minor, patch: u32::MAX }
    }

    /// Reads a version such as `1.34` or `v1.31.4-eks-2d5f260`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let numbers = text.trim_start_matches('v').strip_prefix("1.")?.split(['-', '+']).next()?;
        match numbers.split_once('.') {
            Some((minor, patch)) => {
                Some(Self { minor: minor.parse().ok()?, patch: patch.parse().ok()? })
            }
            None => numbers.parse().ok().map(Self::new),
        }
    }

    /// Returns the minor version.
    #[must_use]
    pub const fn minor(self) -> u32 {
        self.minor
    }

    /// Whether the release is one of [`Release::MODELLED`].
    #[must_use]
    pub fn is_modelled(self) -> bool {
        Self::MODELLED.contains(&self.minor)
    }

    /// Whether preemption also tries the nodes that PreFilter left out, which shows in messages.
    pub(super) const fn tries_narrowed_nodes(self) -> bool {
        self.minor < 30
    }

    /// Whether the next sample's start wraps at the number of all nodes, not of those that PreFilter left.
    pub(super) const fn wraps_at_all_nodes(self) -> bool {
        self.minor >= 31
    }

    /// Whether the score of `NodeResourcesFit` adds the sidecars of running pods to their containers.
    pub(super) const fn scores_running_sidecars(self) -> bool {
        self.minor >= 32
    }

    /// Whether victims are sorted by importance. Otherwise those that violate a budget come first.
    pub(super) const fn sorts_victims(self) -> bool {
        self.minor >= 32
    }

    /// Whether messages count the nodes that PreFilter left out.
    pub(super) const fn counts_narrowed_nodes(self) -> bool {
        self.minor >= 32
    }

    /// Whether messages speak of a PersistentVolume's node affinity, not of a conflict.
    pub(super) const fn names_persistent_volumes(self) -> bool {
        self.minor >= 33
    }

    /// Whether the balance score skips pods without requests.
    pub(super) const fn skips_best_effort_balance(self) -> bool {
        self.minor >= 33
    }

    /// Whether a container that is being resized is charged by its status too.
    #[must_use]
    pub const fn charges_resizes(self) -> bool {
        self.minor >= 33
    }

    /// Whether an idle scheduler takes a pod before its back-off ends.
    #[must_use]
    pub const fn pops_from_back_off(self) -> bool {
        self.minor >= 33
    }

    /// Whether preemption skips a node that is too small even when empty.
    pub(super) const fn skips_small_nodes(self) -> bool {
        self.minor >= 34
    }

    /// Whether `DynamicResources` is on, and adds its words to messages.
    pub(super) const fn mentions_claims(self) -> bool {
        self.minor >= 34
    }

    /// Whether messages leave out a taint's key and value (Kubernetes PR 134740).
    pub(super) fn hides_taints(self) -> bool {
        (self.minor, self.patch) > (34, 1)
    }

    /// Whether the score of `NodeResourcesFit` reads the pod-level requests of the incoming pod.
    pub(super) const fn scores_pod_level(self) -> bool {
        self.minor >= 35
    }

    /// Whether the balance score is the change in balance (Kubernetes PR 135573), not the balance with the pod.
    pub(super) const fn scores_balance_change(self) -> bool {
        self.minor >= 36
    }

    /// Returns a pod without the fields that this release does not read.
    pub(super) fn sees(self, pod: &Pod) -> Cow<'_, Pod> {
        if self.minor >= 35 {
            return Cow::Borrowed(pod);
        }
        let mut pod = Pod { volume_images: Vec::new(), ..pod.clone() };
        if self.minor < 34 {
            pod.pod_level = Amounts::default();
            pod.init_containers.iter_mut().for_each(|init| init.container.host_ports.clear());
        }
        if self.minor < 30 {
            pod.init_containers.iter_mut().for_each(|init| init.container.image = None);
        }
        Cow::Owned(pod)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_read_as_distributions_write_them() {
        for text in
            ["1.31", "v1.31.4", "v1.31.4-eks-2d5f260", "v1.31.4+k3s1", "v1.31.4-gke.1256000"]
        {
            assert_eq!(Release::parse(text).map(Release::minor), Some(31), "{text}");
        }
        for text in ["", "1", "1.", "2.31", "1.x", "1.31.4.1"] {
            assert_eq!(Release::parse(text), None, "{text}");
        }
        let hides =
            ["1.34.1", "1.34.3", "1.34"].map(|it| Release::parse(it).unwrap().hides_taints());
        assert_eq!(hides, [false, true, true]);
    }
}
