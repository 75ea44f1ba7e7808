//! `fauxmaster load`: answers questions about a live cell from its cell file.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use cell::file::CellFile;
use cell::live::State;
use cell::live::view::{PhaseKind, Reason, Why};
use clap::{Args, Subcommand, ValueEnum};
use scheduler::{Accounting, Policy};
use traces::Workload;
use traces::export::{CellExport, Exported};

use super::NAME;
use crate::args::up_to;
use crate::kube::config::policy_by_name;
use crate::live::{
    ForkOptions, as_trace, find_job, fits, fork, of_fits, of_fork, of_status, open, status, why,
};
use crate::{CompactOptions, PackOptions, Start, pack, table};
use terminal::{complain, json, say};

#[derive(Args, Debug)]
pub(crate) struct LoadArgs {
    /// File from `borgcfg checkpoint`, optionally compressed with gzip.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Use the cell's state after this log entry instead of the last one.
    #[arg(long, value_name = "INDEX", global = true)]
    until: Option<u64>,
    /// Print JSON instead of a table.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    question: Question,
}

#[derive(Debug, Subcommand)]
enum Question {
    /// Show jobs, pending tasks and machines.
    ///
    /// Example: fauxmaster load examples/cell-file/small.cell --until 20 status
    Status,
    /// Explain why a task was pending.
    ///
    /// Example: fauxmaster load examples/cell-file/small.cell why huge/0
    Why {
        /// Task to explain, as JOB/INDEX.
        #[arg(value_name = "JOB/INDEX")]
        task: String,
        #[command(flatten)]
        policy: PolicyArgs,
    },
    /// Pack the cell's running and waiting tasks from scratch.
    ///
    /// Only the machines that were accepting tasks are used.
    ///
    /// Example: fauxmaster load examples/cell-file/small.cell pack --policy best-fit
    Pack {
        #[command(flatten)]
        policy: PolicyArgs,
        /// Keep running tasks in place, and pack only the waiting tasks.
        #[arg(long)]
        recorded: bool,
        /// How tasks count against a machine's capacity.
        #[arg(long, value_enum, default_value_t = Charge::Reservations)]
        charge: Charge,
    },
    /// Find the fewest machines for the running tasks (cell compaction).
    ///
    /// Example: fauxmaster load examples/cell-file/small.cell compact --trials 5
    Compact {
        #[command(flatten)]
        policy: PolicyArgs,
        /// Number of trials, each with a different random machine order.
        #[arg(long, default_value_t = 11, value_parser = up_to::<1100>)]
        trials: usize,
        /// Number of threads (one per core by default).
        ///
        /// The result does not depend on the number of threads.
        #[arg(long, value_name = "N", value_parser = up_to::<256>)]
        threads: Option<usize>,
        /// How tasks count against a machine's capacity.
        #[arg(long, value_enum, default_value_t = Charge::Reservations)]
        charge: Charge,
    },
    /// Count how many more tasks of a job would have fitted.
    ///
    /// Example: fauxmaster load examples/cell-file/small.cell fits examples/cell-file/more.yaml
    Fits {
        /// Name of a job in the cell, or a YAML or JSON file with one job.
        ///
        /// The job's `count` field is ignored.
        #[arg(value_name = "JOB|JOB.yaml")]
        job: String,
        #[command(flatten)]
        policy: PolicyArgs,
    },
    /// Replay the log under another policy and compare the outcomes.
    ///
    /// User actions and machine events happen at their recorded times, but the new policy places the tasks. A task
    /// that exited on its own keeps its recorded run time.
    ///
    /// Example: fauxmaster load examples/cell-file/small.cell fork --policy best-fit --seed 1
    Fork {
        /// Placement policy: a name from `fauxmaster policies`, or kube:PATH.
        #[arg(long, value_name = "POLICY")]
        policy: String,
        /// Random seed.
        #[arg(long, default_value_t = 1)]
        seed: u64,
        /// Switch to the new policy after this log entry.
        ///
        /// The default is the first log index in the file.
        #[arg(long, value_name = "INDEX")]
        from: Option<u64>,
    },
    /// Export machines, jobs and task events as Parquet files.
    ///
    /// The files use the schema of Google's 2019 trace.
    ///
    /// Example: fauxmaster load examples/cell-file/small.cell export --out out/trace
    Export {
        /// Output folder, which must be new or empty.
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
        /// Replace names with salted hashes, for publishing.
        ///
        /// The names of users, jobs, machines and attributes are replaced.
        #[arg(long)]
        hash_names: bool,
    },
}

#[derive(Args, Debug)]
struct PolicyArgs {
    /// Placement policy: a name from `fauxmaster policies`, or kube:PATH.
    ///
    /// By default, the saved cell's policy is used.
    #[arg(long, value_name = "POLICY")]
    policy: Option<String>,
    /// Random seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

impl PolicyArgs {
    fn policy(&self, state: &State) -> anyhow::Result<Policy> {
        match &self.policy {
            Some(name) => policy_by_name(name),
            None => policy_by_name(&state.settings().policy).context(
                "this program does not know the cell's own policy: give one with --policy",
            ),
        }
    }
}

/// The resources that a task is charged for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Charge {
    /// As in the live cell: the limits of production tasks must fit, and so must the reservations
    /// of all tasks.
    Reservations,
    /// The limits of all tasks must fit on the machine.
    Limits,
}

impl Charge {
    const fn accounting(self) -> Accounting {
        match self {
            Self::Reservations => Accounting::Recorded,
            Self::Limits => Accounting::Limits,
        }
    }
}

pub(crate) fn run(args: &LoadArgs) -> anyhow::Result<ExitCode> {
    let file = open(&args.file)?;
    let until = args.until.unwrap_or_else(|| file.last_index());
    let name = || args.file.display().to_string();
    if let Question::Fork { policy, seed, from } = &args.question {
        let from = from.unwrap_or_else(|| file.first_index());
        let options = ForkOptions { policy: policy_by_name(policy)?, seed: *seed };
        return run_fork(args, &file, from, until, &options);
    }
    if let Question::Export { out, hash_names } = &args.question {
        let export = CellExport::create(out, &file, until, &super::export_options(*hash_names));
        let exported = export
            .and_then(|mut it| it.flush())
            .with_context(|| format!("cannot export to {}", out.display()))?;
        exported
            .gaps
            .iter()
            .for_each(|&gap| complain(NAME, &anyhow::Error::msg(Exported::gap_line(gap))));
        say(
            NAME,
            &if args.json { json(&exported)? } else { format!("{}: {exported}", out.display()) },
        );
        return Ok(ExitCode::SUCCESS);
    }
    let state = file.state_at(until).with_context(name)?;
    drop(file);
    answer(args, &state)
}

fn run_fork(
    args: &LoadArgs,
    file: &CellFile,
    from: u64,
    until: u64,
    options: &ForkOptions,
) -> anyhow::Result<ExitCode> {
    anyhow::ensure!(from <= until, "--from {from} is later than --until {until}");
    let report =
        fork(file, from, until, options).with_context(|| args.file.display().to_string())?;
    say(NAME, &if args.json { json(&report)? } else { of_fork(&report) });
    Ok(ExitCode::SUCCESS)
}

fn answer(args: &LoadArgs, state: &State) -> anyhow::Result<ExitCode> {
    let source = args.file.display().to_string();
    match &args.question {
        Question::Status => {
            let report = status(state);
            say(NAME, &if args.json { json(&report)? } else { of_status(&report) });
        }
        Question::Why { task, policy } => {
            let why = why(state, task, &policy.policy(state)?, policy.seed)
                .with_context(|| format!("{source} at index {}", state.index()))?;
            let is_pending = why.phase == PhaseKind::Pending;
            say(NAME, &if args.json { json(&why_json(&why)?)? } else { why.text });
            return Ok(ExitCode::from(u8::from(!is_pending)));
        }
        Question::Pack { policy, recorded, charge } => {
            let trace = as_trace(&source, state, Workload::All);
            let mut options = PackOptions::new(policy.policy(state)?, policy.seed);
            options.accounting = charge.accounting();
            options.start = if *recorded { Start::Recorded } else { Start::Empty };
            let report = pack(&trace, &options)?.report;
            say(NAME, &if args.json { json(&report)? } else { table::of_pack(&report) });
        }
        Question::Compact { policy, trials, threads, charge } => {
            let trace = as_trace(&source, state, Workload::Running);
            let mut options = CompactOptions::new(policy.policy(state)?, policy.seed);
            options.accounting = charge.accounting();
            options.trials = *trials;
            return super::answer_compact(
                &trace,
                &options,
                crate::transform::TransformArgs::default(),
                *threads,
                args.json,
            );
        }
        Question::Fits { job, policy } => {
            let (spec, kind) = find_job(state, job)?;
            let report = fits(state, &spec, kind, &policy.policy(state)?, policy.seed)
                .with_context(|| job.clone())?;
            say(NAME, &if args.json { json(&report)? } else { of_fits(&report) });
        }
        // A fork needs the log, not one state: `run` has already answered it.
        Question::Fork { .. } | Question::Export { .. } => {}
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns an explanation in the form that this program has always printed: `pending` beside the
/// phase, and reasons as pairs.
fn why_json(why: &Why) -> anyhow::Result<serde_json::Value> {
    let pairs = |reasons: &[Reason]| -> serde_json::Value {
        reasons.iter().map(|it| serde_json::json!([it.text, it.host_count])).collect()
    };
    let mut value = serde_json::to_value(why)?;
    value["pending"] = (why.phase == PhaseKind::Pending).into();
    value["ruled_out"] = pairs(&why.ruled_out);
    value["changes"] = pairs(&why.changes);
    Ok(value)
}
