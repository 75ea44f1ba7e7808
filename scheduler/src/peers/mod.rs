//! Peers: policies of other systems and papers, one file each, for comparison with
//! Borg and Kubernetes.
//!
//! - HashiCorp Nomad's placement ([`nomad`]), which looks at a few machines in a shuffled
//!   order ([`shuffle`]).
//! - The GPU policies of Weng et al., "Beware of Fragmentation: Scheduling GPU-Sharing Workloads
//!   with Fragmentation Gradient Descent" (USENIX ATC '23): [`fgd`], which uses their measure of
//!   [`fragmentation`], and the policies with which they compare it: [`gpu_best_fit`],
//!   [`dot_product`], [`gpu_packing`], [`gpu_clustering`], [`random_fit`].
//! - Helios' placement of GPU jobs: [`consolidate`].
//!
//! Details that Weng's paper leaves open are taken from its simulator
//! (`hkust-adsl/kubernetes-scheduler-simulator`). One of them is that ties go to the machine whose
//! name comes first in alphabetical order (its `selectHost`). Preemption works as for every other
//! policy of this crate.

pub mod consolidate;
pub mod dot_product;
pub mod fgd;
pub mod fragmentation;
pub mod gpu_best_fit;
pub mod gpu_clustering;
pub mod gpu_packing;
pub mod nomad;
pub mod random_fit;
pub mod shuffle;

mod gpu_host;

use fgd::Descent;
use nomad::Fit;

/// The score of a policy in this module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Peer {
    /// [`nomad`].
    Nomad(Fit),
    /// [`fgd`].
    Fgd(Descent),
    /// [`gpu_best_fit`].
    GpuBestFit,
    /// [`dot_product`].
    DotProduct,
    /// [`gpu_packing`].
    GpuPacking,
    /// [`gpu_clustering`].
    GpuClustering,
    /// [`random_fit`].
    RandomFit,
    /// [`consolidate`].
    Consolidate,
}
