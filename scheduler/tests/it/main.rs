//! Tests of the scheduler's public interface: cells are built from specs and packed by `pass`.
//!
//! [`cells`] builds cells, at random or from JSON texts. [`model`] recomputes from the placements
//! alone, in a slow and simple way, the values that the scheduler keeps in tables. The other
//! modules compare the two.

#![expect(clippy::unwrap_used, reason = "clippy allows it in tests, but not in their helpers")]

mod cells;
mod exact;
mod kube;
mod kube_ties;
mod layers;
mod live;
mod long_queues;
mod model;
mod own;
mod peers;
mod preemption;
mod properties;
mod queue;
mod regressions;
mod rescore;
mod scores;
mod session;
mod terms;
mod why;
