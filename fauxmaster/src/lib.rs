//! Fauxmaster: runs the scheduler on recorded workloads and on saved live cells.
//!
//! It packs a workload, compacts its cell, explains why a task is pending, and lets tasks arrive
//! until the GPUs of a cell are used up. In: a [`traces::Trace`] or a cell file, and options. Out:
//! the figures in [`report`], from which the tables, the JSON and the pages of `experiments` are
//! made. Results depend on trace, options and seed alone; the clock is read only for figures about
//! speed.
//!
//! This crate never places a task itself: `scheduler` decides, and for live cells `borgmaster-core`
//! and `borglet-agent`, with the same code as in the daemons.
//!
//! - `workload`: which tasks are packed, and in which random order machines are taken.
//! - `pack`: packs a workload once. `placements`: its outcome task by task.
//! - `compact`: finds the fewest machines that a workload needs, trial by trial.
//! - [`transform`]: the same with separate cells or fixed sizes, as in the Borg paper.
//! - [`measure`]: a packing, compaction or replay as named numbers, for studies.
//! - `bound`: the lower bound that compaction starts from, by volume.
//! - `inflate`: lets tasks arrive until the GPUs are used up.
//! - [`kube`]: questions about a Kubernetes cluster, the real kube-scheduler as a policy, and checks of its model.
//! - [`live`]: answers questions about a live cell from its cell file; [`live::virtual_cell`] runs
//!   a whole cell under a virtual clock.
//! - `run`: the one description of a replay, which the crate `replay` runs.
//! - [`replay`] and [`autoscaling`]: its tables. `detail`, [`focus`] and [`units`]: how much they show, and how.
//! - [`metrics`] and [`records`]: its metrics as tables, and its CSV files.
//! - [`work`]: what is replayed: a recorded history, or a synthetic one.
//! - [`reading`]: options that say how a trace is read.
//! - [`checkpoint`]: the state of a long replay in a file.
//! - [`stats`]: differences of two policies, paired by trial.
//! - [`report`], [`table`] and [`notes`]: results as data, results as tables, and what is odd about
//!   a trace.
//! - [`program`]: the command line of all this, also for programs that add a policy of their own.
//! - [`args`]: what the command lines of this workspace have in common.
//!
//! Source: Borg (EuroSys '15) §3.1 ("Fauxmaster"), §5.1 (cell compaction).

pub mod args;
pub mod autoscaling;
pub mod checkpoint;
pub mod interrupt;
pub mod kube;
pub mod live;
pub mod measure;
pub mod metered;
pub mod metrics;
pub mod notes;
pub mod policy_files;
pub mod problems;
pub mod program;
pub mod progress;
pub mod reading;
pub mod records;
pub mod replay;
pub mod report;
pub mod skewed_interval;
pub mod stats;
pub mod table;
pub mod transform;
pub mod work;
pub mod workload;

mod bound;
pub mod compact;
mod detail;
pub mod focus;
mod inflate;
mod operations;
mod pack;
mod placements;
pub mod run;
pub mod units;

pub use compact::{
    CompactError, CompactOptions, CompactRules, Compaction, MachineOrder, PENDING_ALLOWANCE,
    compact, nearest_rank,
};
pub use inflate::{InflateError, InflateOptions, InflationPoint, arrivals, inflate};
pub use pack::{
    PackOptions, Packing, QueueChoice, Start, allocation, assignment_hash, outcome_by_job, pack,
    peak_memory_bytes, slots, stranding,
};
