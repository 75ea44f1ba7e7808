//! All policies by their names. To add one, add a line to `built_in`: `Policy::own` takes any score.

use std::borrow::Cow;
use std::sync::{LazyLock, PoisonError, RwLock};

use super::{Base, Own, Policy, Weighs};
use crate::kube::fit::Strategy;
use crate::kube::{Profile, Release};
use crate::pass::Examine;
use crate::peers::Peer;
use crate::peers::fgd::Descent;
use crate::peers::nomad::Fit;
use crate::peers::shuffle::Limit;
use crate::score::alphaevolve::AlphaEvolve;
use crate::score::shape_fit::safety::Parts;
use crate::score::terms::Weights;

static BUILT_IN: LazyLock<Vec<Policy>> = LazyLock::new(built_in);

fn built_in() -> Vec<Policy> {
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
        kube("kube-default", "default kube-scheduler v1.36; scores a sample of nodes", default()),
        kube(
            "kube-default-all-nodes",
            "kube-scheduler v1.36 that scores all nodes (percentageOfNodesToScore 100)",
            Profile { percentage_of_nodes_to_score: 100, ..default() },
        ),
        kube(
            "kube-most-allocated",
            "kube-scheduler v1.36 that fills nodes up (MostAllocated); scores a sample of nodes",
            Profile { strategy: Strategy::MostAllocated, ..default() },
        ),
        kube(
            "kube-1.20",
            "default kube-scheduler v1.20; scores a sample of nodes",
            Profile::v1_20(),
        ),
    ];
    all.extend(peers());
    all.extend(Release::MODELLED.map(Release::new).map(|release| Policy {
        about: "default kube-scheduler of this version; scores a sample of nodes",
        ..Policy::kubernetes(format!("kube-{release}"), default()).of_release(release)
    }));
    let about = "learns the tasks' resource shapes, and saves room for those that fit few machines";
    let shape_fit = borg("shape-fit", about, Base::Own(Own::shape_fit(None)));
    all.extend([
        Policy { weights: Weights { mixing: 0.0, ..Weights::BORG }, ..shape_fit },
        borg(
            "alphaevolve",
            "AlphaEvolve's heuristic for Borg: preserves the proportions of a machine's free resources",
            Base::Own(Own::of(AlphaEvolve)),
        ),
        of_parts(
            "shape-fit-2",
            "shape-fit that also spreads replicas, separates usage peaks and frees machines",
            Parts::ALL,
        ),
        of_parts(
            "load-aware",
            "prefers the least used machine, in the style of Koordinator, and spreads replicas",
            Parts::LOAD_AWARE,
        ),
        least_loss(
            "least-loss",
            "shape-fit-2 that waits, moves or evicts in a full cell, whichever loses least",
            Parts::LEAST_LOSS,
            Weighs::VictimsAndWaiting,
        ),
    ]);
    all
}

fn of_parts(name: &'static str, about: &'static str, parts: Parts) -> Policy {
    // The weights count only among allocs.
    let spread = if parts.spread { Weights::BORG.spread } else { 0.0 };
    Policy {
        weights: Weights { mixing: 0.0, spread, ..Weights::BORG },
        ..Policy::new(Cow::Borrowed(name), about, Base::Own(Own::shape_fit(Some(parts))))
    }
}

fn least_loss(name: &'static str, about: &'static str, parts: Parts, weighs: Weighs) -> Policy {
    Policy { weighs, ..of_parts(name, about, parts) }
}

/// `shape-fit-2` or `least-loss` without one of its parts. These policies are found by name, but are in no list, so no live cell takes them.
pub(super) static ABLATIONS: LazyLock<[Policy; 6]> = LazyLock::new(|| {
    let about = "shape-fit-2 without one of its four parts";
    [
        of_parts("shape-fit-2-no-room", about, Parts { room: false, ..Parts::ALL }),
        of_parts("shape-fit-2-no-spread", about, Parts { spread: false, ..Parts::ALL }),
        of_parts("shape-fit-2-no-peaks", about, Parts { peaks: false, ..Parts::ALL }),
        of_parts("shape-fit-2-no-empty", about, Parts { empty: false, ..Parts::ALL }),
        least_loss(
            "least-loss-no-waiting",
            "least-loss that evicts at once",
            Parts::LEAST_LOSS,
            Weighs::Victims,
        ),
        least_loss(
            "least-loss-no-windows",
            "least-loss that adds up hourly peaks",
            Parts::ALL,
            Weighs::VictimsAndWaiting,
        ),
    ]
});

/// Returns the policies of other systems and papers. Their users do not take turns.
fn peers() -> Vec<Policy> {
    let peer = |name, about, peer, examine| Policy {
        examine,
        takes_turns_in_cell: false,
        ..Policy::new(Cow::Borrowed(name), about, Base::Peer(peer))
    };
    let nomad =
        |name, about, fit| peer(name, about, Peer::Nomad(fit), Examine::Shuffled(Limit::Nomad));
    let gpu = |name, about, score| peer(name, about, score, Examine::All);
    vec![
        nomad("nomad-binpack", "Nomad's bin packing: best of a few random nodes", Fit::BinPack),
        nomad("nomad-spread", "Nomad's spreading: emptiest of a few random nodes", Fit::Spread),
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
        gpu(
            "gpu-best-fit",
            "picks the node with the least CPU and GPU left over (ATC '23)",
            Peer::GpuBestFit,
        ),
        gpu(
            "dot-product",
            "minimises the dot product of the request and free resources (ATC '23, Tetris)",
            Peer::DotProduct,
        ),
        gpu(
            "gpu-packing",
            "prefers partly used GPUs, then nodes already in use (ATC '23)",
            Peer::GpuPacking,
        ),
        gpu(
            "gpu-clustering",
            "groups tasks that request the same number of GPUs (ATC '23)",
            Peer::GpuClustering,
        ),
        peer(
            "random-fit",
            "picks a random node on which the task fits (ATC '23)",
            Peer::RandomFit,
            Examine::Shuffled(Limit::First),
        ),
        gpu(
            "consolidate",
            "picks the node with the fewest free GPUs (Helios, SC '21)",
            Peer::Consolidate,
        ),
    ]
}

/// Whether a built-in policy has this score.
pub(super) fn has_score(base: &Base) -> bool {
    BUILT_IN.iter().chain(&*ABLATIONS).any(|it| it.base == *base)
}

/// Returns all policies: the built-in ones, and those that [`add_policy`] made known.
#[must_use]
pub fn policies() -> Vec<Policy> {
    let own = OWN.read().unwrap_or_else(PoisonError::into_inner);
    BUILT_IN.iter().chain(&*own).cloned().collect()
}

/// Policies from outside that are known by their names. A program adds them before it does anything
/// else, so that the same command line means the same on every run.
static OWN: RwLock<Vec<Policy>> = RwLock::new(Vec::new());

/// The error for a policy with the name of a built-in one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is the name of a built-in policy: choose another one")]
pub struct NameTaken(String);

/// Makes a policy known by its name, as the built-in ones are. It takes the place of an earlier one
/// from outside with the same name.
///
/// # Errors
/// If a built-in policy has the name.
pub fn add_policy(policy: Policy) -> Result<(), NameTaken> {
    if BUILT_IN.iter().any(|known| known.name() == policy.name()) {
        return Err(NameTaken(policy.name().to_owned()));
    }
    let mut own = OWN.write().unwrap_or_else(PoisonError::into_inner);
    own.retain(|known| known.name() != policy.name());
    own.push(policy);
    Ok(())
}
