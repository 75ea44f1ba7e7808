//! Tests of fauxmaster as a library: the bundled cell, small cells with known answers, and the
//! examples.

#![expect(clippy::unwrap_used, reason = "tests, but for their helpers, may anyway")]

mod cache;
mod combinations;
mod compaction;
mod cost;
mod defaults;
mod differential;
mod disciplines;
mod examples;
#[cfg(feature = "parquet")]
mod exports;
mod feature_pairs;
mod formats;
mod google;
mod gpu_types;
mod invariants;
mod kept_inputs;
mod kube;
mod kube_aftermath;
#[cfg(feature = "kube-binary")]
mod kube_binary;
mod kube_drain_scripts;
mod kube_drains;
mod kube_dumps;
mod kube_history;
mod least_loss;
mod master_rules;
mod openb;
mod options;
mod outputs;
mod placement;
mod preemption;
mod program;
mod queueing;
mod random_cluster;
mod recorded_logs;
mod refusals;
mod regressions;
mod replay;
mod run_config;
mod scenarios;
mod schedulers;
mod services;
mod shape_fit_2;
mod side_tables;
mod slurm;
mod slurm_inputs;
mod small;
mod speeds;
mod streaming;
mod tables;
mod turns_and_waits;
mod usage;
mod usage_clock;
