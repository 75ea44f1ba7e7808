//! The program as users run it: against a real master with fake machines, and against a master that
//! answers by a script.

#![allow(clippy::unwrap_used, reason = "tests")]

#[path = "../../../borgmaster/tests/it/address.rs"]
mod address;
mod apply;
mod causes;
mod cell;
mod docs;
mod fake;
mod input;
mod life;
mod login;
mod optimizer;
mod process;
mod programs;
mod replicas;
mod retries;
