//! Experiments in the style of the Borg paper: how many machines does a workload need under each
//! policy?
//!
//! In: a trace and the flags of a comparison. Out: a folder with a page, figures, tables and a
//! manifest. The report says how many machines the workload needs under each policy, and whether
//! the difference between two policies can be told from chance ([`fauxmaster::stats`]). Packing
//! itself is done by [`fauxmaster`]; this crate never places a task. It uses [`scheduler`] directly
//! for the names of policies and accountings. All files but the page and the timings are the same,
//! byte for byte, on every run and any number of threads.
//!
//! For any question:
//! - [`study`]: many runs of `replay`, `pack` or `compact` from one file, here or on Slurm.
//! - [`study::benchmark()`]: the studies that rank policies over many workloads. `public_traces`: where their data is.
//! - `paper`: the studies that repeat the Borg and Omega papers.
//! - `presets`: `compare`, `replay`, `gap` and `gpu` as runs for the runner of studies.
//! - `report`: the one layout of all pages, and the one verification of all folders.
//! - `threads`: the threads of all experiments. [`chart`]: their figures and tables, with [`svg`].
//!
//! A comparison, from flags to files:
//! - [`plan`]: the flags, and the rows of the tables that follow from them.
//! - [`compare`]: runs a plan on a trace; [`run`] keeps the trials of all rows paired.
//! - [`agreement`]: the Kubernetes model against cases and recordings of the real kube-scheduler.
//! - [`results`]: every number that depends on neither clock nor host, with [`trace_facts`] about
//!   the trace and [`fill`] about how full machines are. [`answer`] puts the result in words.
//! - [`plot`]: the figures.
//! - [`page`]: what the page shows. [`number`]: numbers as people read them. `shell`: quoted commands.
//! - [`manifest`]: flags, hashes and [`host`], which is all that a repetition needs.
//! - [`output`]: the files as bytes. [`folder`]: writes all of them or none, `interrupt` even after
//!   ctrl-c.
//! - [`verify`]: compares files with those of a new run.
//!
//! Other experiments:
//! - `gap`: what the difference between Borg's rules and Kubernetes' consists of.
//! - [`mod@replay`]: the same hours of a cell under several policies.
//! - [`gpu`]: tasks arrive until a cell's GPUs are used up.
//! - [`ablation`]: packing without each of the scheduler's speed-ups.
//! - [`fidelity`]: a workload on a live cell, against a replay or a simulated cell.
//!
//! [`program`]: the command line of all this, also for programs that add a policy of their own.
//! `compat`: released types that nothing here uses.
//!
//! Source: Borg (EuroSys '15) §5.1 (cell compaction, 11 trials, 90th percentile).

pub mod ablation;
pub mod agreement;
pub mod answer;
pub mod chart;
pub mod compare;
pub mod compat;
mod explorer;
pub mod fidelity;
pub mod fill;
pub mod folder;
mod gap;
pub mod gpu;
pub mod host;
mod interrupt;
pub mod manifest;
pub mod number;
pub mod output;
pub mod page;
mod paper;
pub mod plan;
pub mod plot;
mod presets;
pub mod program;
mod public_traces;
pub mod replay;
mod report;
pub mod results;
pub mod run;
mod shell;
pub mod study;
pub mod svg;
mod threads;
pub mod trace_facts;
pub mod verify;
