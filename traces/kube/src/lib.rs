//! Kubernetes' objects, as a cell or as a history.
//!
//! The crate takes texts and opens no file. Users read clusters through the crate `traces`.
//!
//! - [`Manifests`] reads a dump in these steps: `yaml` splits a text into documents. `take` finds the objects in them, and
//!   `objects` and `contents` read each one. `pile` keeps each object once, and `assemble` builds the cell.
//!   `borg` describes pods in Borg's terms. `unknown_values`, `device` and `unmodelled` find what the model does not know about a pod.
//! - [`recording`] reads a cluster over time, or follows a running one.
//! - [`offered`] derives the nodes that the types of a catalogue would be in a cluster.
//!
//! Source: the Kubernetes API, v1.36, by the types of `k8s-openapi`.

mod admission;
mod asks;
mod assemble;
mod borg;
mod budget;
mod contents;
mod custom;
mod daemon;
mod device;
mod dump;
mod eviction;
mod fault;
mod gpu_share;
mod kind;
mod manifests;
mod node;
mod objects;
pub mod offered;
mod owners;
mod pile;
mod pod;
mod quantity;
pub mod recording;
mod resize;
mod rollout;
mod selector;
mod spelling;
mod take;
mod told;
mod tree;
mod typed;
mod unknown_values;
mod unmodelled;
mod volume;
mod workload;
mod yaml;

pub use manifests::{Manifests, Probe, documents};
pub use quantity::{milli_quantity, whole_quantity};
pub use tree::{Spot, Tree};
