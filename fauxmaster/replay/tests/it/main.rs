//! Tests of replays and of the statistics of traces, on small histories and on Google's trace.

#![expect(clippy::unwrap_used, reason = "tests")]

mod acts_and_facts;
mod autoscale;
mod conservation;
mod describe;
mod layers;
mod pauses;
mod state;
mod stretches;
