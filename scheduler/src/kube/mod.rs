//! Kubernetes' placement, one file for each plugin, with the rules and roundings of kube-scheduler
//! v1.36 and, where they differ, of v1.20 and of each [`Release`] from v1.29 on.
//!
//! The cluster:
//!
//! - [`cluster`]: nodes, pods, and sums that are kept up to date.
//! - [`requests`]: the requests that scores assume for a pod that states none.
//!
//! The plugins as kube-scheduler documents them, each a plain computation over all nodes:
//!
//! - Filters: [`node_unschedulable`], [`node_name`], [`taint_toleration`], [`node_affinity`],
//!   [`node_ports`], [`fit`], `volumes`, [`topology_spread`], [`inter_pod_affinity`].
//! - Scores: most of these filters, and [`balanced_allocation`] and [`image_locality`].
//!   [`normalize`] brings raw scores to 0..=100.
//! - [`default_preemption`]: the choice of victims; `go_sort` repeats a quirk of its sort in v1.20.
//! - [`profile`]: which plugins run, with which weights. [`framework`]: runs them all.
//! - [`status`]: verdicts of filters. `message`: the message of a failed attempt.
//!
//! The scheduler:
//!
//! - [`scheduler`]: takes pods from the [`queue`] and places them. [`sampling`] says how many
//!   nodes it examines.
//! - `template_cache`: makes the same decisions as the plugins without looking at every node. Tests
//!   compare the two.
//! - `shortage`: repeats the failure of a pod for which no node has gained room.
//! - [`external`]: lets another scheduler decide, such as the real binary.
//!
//! This module knows nothing of cells. In a cell that does not come from Kubernetes, a machine becomes a node that takes
//! 110 pods, a task a pod, and a limit a request. A share of a GPU becomes a whole one. Constraints
//! become node affinity, different machines required anti-affinity, and spread a spread constraint.
//! Kubernetes has nothing like alloc sets: an alloc becomes a pod, and a task inside an alloc set
//! takes the first alloc with room.
//!
//! Two choices are random in the real program. Here they come from the seed, with a new draw for
//! each attempt: the node, among all nodes with the best total, and the node where preemption
//! starts to look. No time passes between attempts.
//!
//! Unbound volumes, claims and devices are not modelled ([`profile::NOT_MODELLED`]); nor are extenders,
//! gang scheduling, and several profiles at once.

pub mod balanced_allocation;
pub mod cluster;
pub mod default_preemption;
pub mod external;
pub mod fit;
pub mod framework;
mod go_sort;
pub mod image_locality;
pub mod inter_pod_affinity;
mod message;
pub mod node_affinity;
pub mod node_name;
pub mod node_ports;
pub mod node_unschedulable;
pub mod normalize;
mod potential;
pub mod profile;
pub mod queue;
mod release;
pub mod requests;
mod room;
pub mod sampling;
pub mod scheduler;
mod shortage;
pub mod status;
pub mod taint_toleration;
mod template_cache;
pub mod topology_spread;
pub(crate) mod volumes;

pub use cluster::{Cluster, NodeIndex, PodIndex, TemplateIndex};
pub use profile::{Plugin, Profile, Version};
pub use release::Release;
pub use scheduler::{Outcome, Scheduler};
pub use status::{Rejection, Verdict};

/// 1.5 · 2^52. Near this value neighbouring floats are consecutive integers, so adding it to a
/// small float rounds that float to an integer.
pub(crate) const WHOLE: f64 = (3_u64 << 51) as f64;

/// Rounds a float in 0..2^51 down to an integer.
///
/// Adding and subtracting [`WHOLE`] rounds to the nearest integer. Compilers vectorise this for two
/// floats at once, which they do not do for a conversion to an integer.
#[inline(always)]
pub(crate) fn truncate(value: f64) -> f64 {
    let nearest = (value + WHOLE) - WHOLE;
    nearest - if nearest > value { 1.0 } else { 0.0 }
}

/// Halves an integer in 0..2^50 and rounds down. Needs no comparison, unlike [`truncate`].
#[inline(always)]
pub(crate) fn half(whole: f64) -> f64 {
    (whole * 0.5 - 0.25 + WHOLE) - WHOLE
}

#[cfg(test)]
mod tests {
    use super::{half, truncate};

    #[test]
    fn whole_numbers_are_cut_off_and_not_rounded() {
        for (value, expected) in [
            (0.0, 0.0),
            (0.5, 0.0),
            (0.999, 0.0),
            (1.0, 1.0),
            (1.5, 1.0),
            (2.5, 2.0),
            (99.999_999, 99.0),
        ] {
            assert_eq!(truncate(value), expected, "{value}");
        }
        for (whole, expected) in [(0.0, 0.0), (1.0, 0.0), (2.0, 1.0), (199.0, 99.0), (200.0, 100.0)]
        {
            assert_eq!(half(whole), expected, "{whole}");
        }
        assert_eq!(truncate(100.0 - 1e-13), 99.0);
        assert_eq!(truncate(1_099_511_627_775.75), 1_099_511_627_775.0); // 2^40 - 1/4
    }
}
