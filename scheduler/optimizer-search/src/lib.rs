//! The optimiser's searches in a running cell: better places for waiting tasks, and moves of running ones.
//!
//! Each search starts from greedy's plan and never returns a worse one. It hands small integer programs to a
//! solver if its caller has one, so replays, the simulation and `borgcfg` use it without building C++. With a
//! budget of steps the crate is pure: the same seed gives the same plan.
//!
//! - [`objective`]: how plans are compared, with all weights and units.
//! - [`budget`]: limits of a search, as work or as time.
//! - [`disruption`]: remaining evictions and moves under the limits on disruption.
//! - [`model`]: groups tasks and machines into shapes.
//! - [`room`]: amounts of resources, and what each machine has of them.
//!
//! Waiting tasks:
//!
//! - [`batch`]: plans one batch, with figures for a report.
//! - [`online`]: plans a batch as assignments that a master can carry out.
//! - `stage`: improves each pass of a scheduler that stays while its cell changes.
//! - `search`: the trials by which all three improve a plan.
//! - `state`: a plan that is changed by trial, with its evictions.
//! - `first_fit`: the quick packing that a search may start from instead.
//! - `insert`: the place where one task costs least.
//! - `least_loss`: the search that replaces these trials if the policy has an objective of its own.
//! - [`part`]: a few tasks that compete with each other, for a solver.
//!
//! Running tasks:
//!
//! - [`repack`]: moves that free machines or stranded resources.

pub mod batch;
pub mod budget;
pub mod disruption;
pub mod model;
pub mod objective;
pub mod online;
pub mod part;
pub mod repack;
pub mod room;

mod first_fit;
mod insert;
pub mod least_loss;
mod search;
pub mod stage;
mod state;
