//! The types and the state of a cell: machines, jobs, tasks, alloc sets, limits and constraints.
//!
//! The rest of the workspace shares these terms, spelled as in the Borg paper. This crate defines
//! what a cell is and how a live cell changes; it never chooses a machine for a task, which is the
//! scheduler's work. It is pure: it reads no clock, no environment and no file, draws no random
//! number, and iterates nothing in hash order.
//!
//! The parts of a cell:
//! - `cell`: [`Cell`], the vectors of machines, users, jobs and alloc sets.
//! - `id`: dense ids, which are positions in these vectors.
//! - `machine`: capacity, attributes, failure domains and installed packages of a machine.
//! - [`cost`]: its price, boot delay and power.
//! - `job`: jobs and their tasks. An alloc set is a [`Job`] of another [`JobKind`]; its allocs are
//!   its tasks.
//! - `constraint`: requirements on a machine's attributes, hard or soft.
//! - `band`: priorities and the bands that they fall into.
//! - `resources`: amounts of resources, as integers with units.
//! - `cow`: vectors that clones share until one of them changes, so that snapshots of a cell are
//!   cheap.
//!
//! Cells, machines and jobs as users write them:
//! - [`spec`]: the schema of machines and jobs in YAML and JSON (the `cell:DIR` format). Errors
//!   name the field.
//! - [`directory`]: the services of a cell, and where their tasks listen.
//! - [`container`]: the part of a job's spec that only borglets read: environment, ports, packages,
//!   health checks and resource controls.
//! - [`quantity`]: amounts such as `500m` or `1.5GiB`.
//! - [`kube`]: what Kubernetes objects state beyond Borg's terms (labels, taints, affinities,
//!   disruption budgets), as plain data that only the Kubernetes policies read.
//!
//! A live cell:
//! - [`live`]: the replicated state of a live cell, which changes only by applying entries of the
//!   log, and the views of it that users see.
//! - [`mod@file`]: the cell file, which holds a state and the log after it as text. The state at
//!   any index in the file can be replayed from it.
//! - [`borglet`]: the messages between a master and a borglet: wanted state with its fence, reports
//!   and refusals.
//! - `host_list`: Slurm's notation for lists of machines.
//! - `ending`: why a run of a task ended, and whether the task or the cell caused that.
//! - `released`: the sentences that released formats use as markers.
//!
//! Source: Verma et al., "Large-scale cluster management at Google with Borg", EuroSys '15, §2.

mod band;
pub mod borglet;
mod cell;
mod constraint;
pub mod container;
pub mod cost;
mod cow;
pub mod directory;
pub mod ending;
pub mod file;
pub mod host_list;
mod id;
mod job;
pub mod kube;
pub mod live;
mod machine;
pub mod quantity;
pub mod queue;
mod released;
mod resources;
pub mod spec;

use workspace_hack as _;

pub use band::{Band, Priority};
pub use cell::Cell;
pub use constraint::{Attributes, Constraint, Predicate, Strength};
pub use cow::{CowChunks, CowVec};
pub use id::{JobId, MachineId, TaskId, UserId};
pub use job::{Host, Job, JobKind, Spread, Task, TaskState};
pub use machine::{DomainKind, Machine};
pub use resources::{
    Bytes, Capacity, GPU_DEVICE, GPU_DEVICE_COUNT_MAX, GpuRequest, MilliCpu, MilliGpu, Resources,
    Unstated,
};
