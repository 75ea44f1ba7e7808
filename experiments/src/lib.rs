//! Experiments that compare scheduling policies.
//!
//! In: a study, which names a command of [`fauxmaster`], factors and seeds. Out: a folder with a page, figures, tables and
//! a manifest. This crate never places a task. All files but the page and the timings are the same, byte for byte, on
//! every run and any number of threads.
//!
//! The experiments:
//! - [`study`]: many runs from one file, here, on Slurm or on a cell. [`study::benchmark()`] ranks policies over many
//!   workloads, and `public_traces` says where their data is.
//! - `paper`: the studies that reproduce the Borg, Omega and FGD papers.
//! - [`ablation`]: packing without each of the scheduler's speed-ups.
//! - [`fidelity`]: a workload on a live cell, against a replay or a simulated cell.
//! - [`program`]: the command line of all this, also for programs that add a policy of their own.
//!
//! What they share:
//! - `report`: the layout of pages, and the verification of folders. [`verify`]: the rules for one file.
//! - `chart`: figures and tables, with `svg`. `explorer`: the page of `why`. `number`: numbers as people read them.
//! - [`output`]: files as bytes. `folder`: writes them. [`manifest`] and `host`: what made them.
//! - `threads`, [`progress`] and `interrupt`: doing many runs. `borgcfg` and `shell`: calling other programs.
//! - [`stored`]: the reports of commands that earlier releases had.

pub mod ablation;
mod borgcfg;
mod chart;
mod explorer;
pub mod fidelity;
mod folder;
mod host;
mod interrupt;
pub mod manifest;
mod number;
pub mod output;
mod paper;
pub mod program;
pub mod progress;
mod public_traces;
mod report;
mod shell;
pub mod stored;
pub mod study;
mod svg;
mod threads;
pub mod verify;

pub use chart::HAS_PDF;
