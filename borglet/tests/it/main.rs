//! Tests with real processes: masters, borglets, and tasks in control groups.
//!
//! Where the machine cannot run a test, it is skipped with a message; with `CI=true` it fails
//! instead.

#![allow(clippy::unwrap_used, reason = "tests")]

#[path = "../../../borgmaster/tests/it/address.rs"]
mod address;
mod cell;
mod closed;
mod conformance;
mod containerd;
mod dev;
mod faults;
mod firewall;
mod from_compose;
mod guest;
mod host;
mod kept;
mod limits;
mod load;
mod long_work;
mod members;
#[path = "../../../borgmaster/store/tests/mount/mod.rs"]
mod mount;
mod networks;
mod partition;
#[path = "../../../borgcfg/tests/it/process.rs"]
mod process;
mod recovery;
mod released;
mod restart;
mod rootless;
mod secrets;
mod services;
mod sharing;
mod slurm;
mod slurm_hosts;
mod slurm_oracle;
mod slurm_released;
mod slurm_steps;
mod soak;
mod tasks;
mod user_namespaces;
mod users;
mod web;
