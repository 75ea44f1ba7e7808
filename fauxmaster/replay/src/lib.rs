//! Replays the work of a recorded cell under any scheduling policy, with time passing.
//!
//! In: a [`History`](traces_model::history::History), which has what came from outside and what each task
//! does when it runs; a policy; a seed. Out: a [`Report`]. Tasks arrive, wait, run, fail, are evicted
//! and come back under a virtual clock. Placement, preemption and limits on disruption are those of
//! [`scheduler::Session`]. The same input gives the same report on any machine.
//!
//! - `kernel`: owns the agenda, the tasks and the machines, and checks every command.
//! - `controllers`: provisioning, speeds, migration, outages, reclamation, autoscaling and the timer of hooks, which give commands.
//! - `engine`: the loop around these two, and the pauses of a replay. `watch`: its observer.
//! - `invariants`: what holds in every replay. `watchdog`: stops one that makes no progress. `failure`: their errors.
//! - `accounts`: what a task is charged. `pool`: the nodes of a job log.
//! - `progress`: a task's way through its acts.
//! - `tally`: amounts of tasks by band.
//! - `usage`: what tasks use of their limits. `harm`: adds usage up by machine. `right_size`: requests from past usage.
//! - `redeploy`: replaces long-running jobs by fresh copies.
//! - `waits`: quantiles of waiting times, of which some are not over.
//! - `options`, `scenario` and `report`: what goes in, and what comes out.
//! - [`metrics`] and [`records`]: the collectors of metrics, and a row for each job and task.
//! - [`offered_load`]: how tight a cell is. `demand`: the same without a replay.
//! - [`fewest`]: how few machines it could have.
//! - [`synthetic`]: a month of work like that of a recording of some hours.
//! - [`steady`]: a cell that stays as full as asked, with tasks like those of a recording.
//! - `draw` and `groups`: random numbers, and jobs that belong together, for the last two.
//! - [`describe`]: figures about a trace over time, to hold two traces side by side.
//! - [`what_if`]: the same cell with more work, more failures, or as several cells.
//!
//! This crate is pure: it reads no clock and no file, and draws no random numbers except from the
//! seed.

mod accounts;
pub mod both;
mod controllers;
pub mod demand;
pub mod describe;
mod draw;
pub mod engine;
mod failure;
pub mod fewest;
#[cfg(test)]
mod fixtures;
mod groups;
mod harm;
mod invariants;
mod kernel;
pub mod metrics;
pub mod offered_load;
mod options;
mod pool;
pub mod priorities;
mod progress;
pub mod records;
pub mod redeploy;
mod report;
pub mod right_size;
pub mod scenario;
pub mod speeds;
pub mod steady;
pub mod synthetic;
mod tally;
pub mod usage;
mod usage_clock;
mod waits;
pub mod watch;
mod watchdog;
pub mod what_if;

pub use engine::baseline::{
    Autoscaled, Autoscaling, Efficiency, LimitsRule, ScaleRule, replay_autoscaled,
};
pub use engine::paused::Paused;
pub use engine::stretches::{Stretch, Stretches, Whole, replay, replay_in_stretches};
pub use failure::Failure;
pub use options::{AfterEviction, Away, BackOff, NeverRan, Options};
pub use progress::Progress;
pub use report::{Allocation, BandReport, Point, Quantiles, Report, TaskCounts, Unbalanced};
pub use scenario::{
    Commit, Conflicts, DecisionTime, Migration, Queueing, Scenario, Schedulers, Start,
};
pub use waits::Waits;
pub use watch::{SampledCell, Watch};
