//! The state of a cell, and the rules that every placement obeys.
//!
//! - `snapshot`: a cell with its occupancy, made from the cell's records or from an occupancy that was kept.
//! - `occupancy`: hosts with their free resources and tasks, without the cell. The owner of a changing cell keeps it
//!   from pass to pass and reports each change.
//! - `host`, `amounts`, `gpus`: a row of the occupancy, its integer amounts, and its GPU devices.
//! - `hosts`: the table of these rows, in which unused machines share their memory.
//! - `ports`: the fixed ports that are taken on each machine.
//! - `accounting`: what a task is charged: its limit, or its reservation by Borg's rule (§5.5).
//! - `feasible`: whether a host can run a task, and all reasons why not, in a fixed order.
//! - `job_state`: the hosts that a job's own placements forbid (different machines, spread).
//! - `cluster_rules`: Kubernetes' filters as hard rules of the other policies.
//! - `rule_summary`: what bounds and searches need to know of the rules beforehand.
//! - `arrivals`, `services`: the shapes of past tasks, and the services with their past usage, for policies that learn.
//! - `stakes`: how long each task has waited, and how much work it could lose.
//! - `view`: the snapshot with its past, as hooks see it.

pub(crate) mod accounting;
pub(crate) mod amounts;
pub(crate) mod arrivals;
pub(crate) mod cluster_rules;
pub mod feasible;
mod gpus;
mod host;
mod hosts;
pub(crate) mod job_state;
pub(crate) mod occupancy;
mod ports;
pub mod rule_summary;
pub mod services;
pub mod snapshot;
pub mod stakes;
pub mod view;
