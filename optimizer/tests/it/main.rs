//! Tests of the optimiser: small cells against brute force, certificates that were tampered with,
//! the bundled cell, and the program.

#![expect(clippy::unwrap_used, reason = "tests, but for their helpers, may anyway")]

mod batch;
mod budgets;
mod certificates;
mod cheapest;
mod cheapest_cluster;
mod checker;
mod hard_cases;
mod infeasible;
mod installed;
mod least_loss;
mod outside;
mod pack;
mod preempt;
mod program;
mod repack;
mod small;
mod trials;
