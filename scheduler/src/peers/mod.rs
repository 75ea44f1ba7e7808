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

use crate::pass::{AnyPass, Pass, PassOptions};
use crate::policy::{Examine, Policy};
use crate::state::snapshot::Snapshot;
use fgd::Descent;
use fragmentation::Fragmentation;
use nomad::Fit;
use shuffle::Limit;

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

/// Returns the policies of this module.
pub(crate) fn policies() -> Vec<Policy> {
    let nomad = |name, about, fit| {
        Policy::peer(name, about, Peer::Nomad(fit), Examine::Shuffled(Limit::Nomad))
    };
    let gpu = |name, about, peer| Policy::peer(name, about, peer, Examine::All);
    vec![
        nomad("nomad-binpack", "Nomad's bin packing: best of a few shuffled nodes", Fit::BinPack),
        nomad("nomad-spread", "Nomad's spreading: emptiest of a few shuffled nodes", Fit::Spread),
        gpu(
            "fgd",
            "fragmentation gradient descent: keep free GPUs usable (ATC '23)",
            Peer::Fgd(Descent::Hundredths),
        ),
        gpu(
            "fgd-exact",
            "fragmentation gradient descent with unrounded scores (ATC '23)",
            Peer::Fgd(Descent::Exact),
        ),
        gpu("gpu-best-fit", "least CPU and GPU left over on the node (ATC '23)", Peer::GpuBestFit),
        gpu(
            "dot-product",
            "smallest product of demand and free resources (ATC '23, Tetris)",
            Peer::DotProduct,
        ),
        gpu("gpu-packing", "GPUs in use first, then nodes in use (ATC '23)", Peer::GpuPacking),
        gpu(
            "gpu-clustering",
            "nodes whose tasks use the same number of GPUs (ATC '23)",
            Peer::GpuClustering,
        ),
        Policy::peer(
            "random-fit",
            "any node that fits, at random (ATC '23)",
            Peer::RandomFit,
            Examine::Shuffled(Limit::First),
        ),
        gpu(
            "consolidate",
            "the node with the fewest free GPUs (Helios, SC '21)",
            Peer::Consolidate,
        ),
    ]
}

/// Begins a pass with the score of `peer`.
pub(crate) fn begin<'a, 'c: 'a>(
    peer: Peer,
    snapshot: Snapshot<'c>,
    options: &'a PassOptions<'a>,
) -> Box<dyn AnyPass<'c> + 'a> {
    match peer {
        Peer::Nomad(fit) => Box::new(Pass::new(nomad::Nomad { fit }, snapshot, options)),
        Peer::Fgd(descent) => {
            let fgd = fgd::Fgd { fragmentation: Fragmentation::of(&snapshot), descent };
            Box::new(Pass::new(fgd, snapshot, options))
        }
        Peer::GpuBestFit => Box::new(Pass::new(gpu_best_fit::GpuBestFit, snapshot, options)),
        Peer::Consolidate => Box::new(Pass::new(consolidate::Consolidate, snapshot, options)),
        Peer::DotProduct => Box::new(Pass::new(dot_product::DotProduct, snapshot, options)),
        Peer::GpuPacking => Box::new(Pass::new(gpu_packing::GpuPacking, snapshot, options)),
        Peer::GpuClustering => {
            Box::new(Pass::new(gpu_clustering::GpuClustering, snapshot, options))
        }
        Peer::RandomFit => Box::new(Pass::new(random_fit::RandomFit, snapshot, options)),
    }
}
