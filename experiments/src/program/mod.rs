//! The `experiments` program. `run`, `benchmark` and `paper` do studies, `verify` checks that a study can be reproduced,
//! and `ablation` and `fidelity` print a table.
//!
//! Exit codes: 0 done; 1 runs are missing, or the report cannot be reproduced; 2 bad input, which is explained in one
//! line on standard error before anything is written; 130 after ctrl-c.
#![expect(clippy::print_stderr, reason = "a program's output is its job")]

mod help;
pub mod interpreter;
mod study;
mod terminal;
mod traces;
mod verify;

use std::io::IsTerminal;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::{Parser, Subcommand};
use fauxmaster::Start;
use fauxmaster::args::TraceArgs;
use fauxmaster::kube::config::policy_by_name;
use signal_hook::consts::{SIGHUP, SIGTERM};

use self::terminal::{answer, with_progress};
use crate::ablation::{AblationOptions, ablation};
use crate::fidelity::play::{FidelityArgs, Serve, Served};
use crate::fidelity::real::LocalCell;
use crate::fidelity::{self, Model, Workload};
use crate::interrupt;

/// Run studies, compare scheduling policies and reproduce papers.
#[derive(Debug, Parser)]
#[command(name = "experiments", version, max_term_width = 100)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a study from a YAML or JSON file
    ///
    /// A study runs one fauxmaster command for every combination of factor levels and seeds, locally, on Slurm or on a cell. It
    /// writes results.csv, paired differences, figures, tables, an HTML report and a manifest.
    ///
    /// Finished runs are cached, so repeating the command resumes or extends the study. Trace paths are relative to
    /// the working directory.
    #[command(
        after_help = "Examples:\n  experiments run examples/tutorial.yaml --out out/tutorial\n  \
        experiments run study.yaml --out out/study --on slurm -- --partition=short --time=30\n\n\
        Exit codes: 0 done, 1 runs have failed, 2 bad input"
    )]
    Run(study::RunArguments),
    /// Rank placement policies on a suite of workloads
    ///
    /// Policies are ranked by the machines that they need, by overload and by delay. The command writes
    /// CSV files, LaTeX tables and an HTML report. It skips and lists the cases whose trace is not in the data folder.
    ///
    /// A benchmark is a study: repeat the command to resume it, and use `gather` and `verify` on its folder.
    #[command(after_help = "Examples:\n  experiments benchmark --quick --out out/benchmark\n  \
        experiments benchmark --policies shape-fit-2,kube-1.34 --out out/benchmark\n\n\
        Exit codes: 0 done, 1 runs or a control have failed, 2 bad input")]
    Benchmark(study::BenchmarkArguments),
    /// Show why a policy loses a case of a benchmark or study
    ///
    /// The command repeats one run of the policy and of the winner, on the winner's machines. It prints which task
    /// shapes wait and which resource is stranded. It also writes a page that shows both cells at the moment where the
    /// policies diverge. Like `verify`, the command runs any Python code that the folder stores.
    #[command(
        after_help = "Examples:\n  experiments why out/benchmark --policy kube-1.34 --case gpu\n  \
        experiments why out/study --case offered-load=0.9"
    )]
    Why(study::WhyArguments),
    /// List or download the benchmark's public traces
    ///
    /// The list gives each trace's licence, URL and checksum.
    #[command(after_help = "Example:\n  experiments traces --download alibaba-dlrm-2025")]
    Traces(traces::Arguments),
    /// Reproduce the figures of the Borg, Omega or FGD paper
    ///
    /// The figures come from study files that you can copy and change.
    #[command(after_help = "Example:\n  experiments paper borg --quick --out out/borg")]
    Paper(study::PaperArguments),
    /// Collect a study's results from Slurm or another job runner
    ///
    /// The command waits for the Slurm jobs, and resubmits the runs of array tasks that died.
    #[command(
        after_help = "Example:\n  experiments gather out/study\n\nExit codes: 0 done, 1 runs are missing, 2 bad input"
    )]
    Gather(study::GatherArguments),
    /// Print the JSON Schema of study files
    Schema,
    /// Execute one bundle of a study's runs
    ///
    /// A bundle is a group of runs. `run --print-commands` and `run --on slurm` write the bundle files.
    Work {
        /// Bundle file to execute
        #[arg(value_name = "FILE")]
        bundle: PathBuf,
    },
    /// Measure the effect of each scheduler speed-up
    ///
    /// Packs a cell with each speed-up turned off in turn (Borg paper, §3.4).
    #[command(after_help = "Example:\n  experiments ablation --trace google-2011-t0 --runs 5")]
    Ablation(AblationCommand),
    /// Check a replay's predictions against a live cell
    ///
    /// The trace runs on a live cell, where each task is a real process that sleeps. The command starts a local cell
    /// for each run, unless you give --cell. The live cell's programs must be in the same folder as this program, or
    /// on the PATH.
    ///
    /// Without --trace, the command runs a small fixed workload on a live cell and on a simulated cell. That mode
    /// requires root.
    #[command(
        after_help = "Examples:\n  experiments fidelity --trace jobs.csv --cluster 6:cpu=4 --queue fcfs,easy --speed-up 60\n  \
        experiments fidelity --runs 3"
    )]
    Fidelity(Box<FidelityCommand>),
    /// Rerun a study and check that the data is identical
    ///
    /// The data is compared byte for byte. Figures that differ only in how they are drawn are listed, but do not fail
    /// the check. If the trace has a relative path, run this command from the working directory of the original run.
    #[command(
        after_help = "Example:\n  experiments verify out/tutorial\n\nExit codes: 0 all data is the same, \
        1 some is not, 2 there is no manifest or the trace has changed"
    )]
    Verify(VerifyCommand),
}

#[derive(Debug, clap::Args)]
struct FidelityCommand {
    #[command(flatten)]
    args: FidelityArgs,
    /// Workload file that replaces the built-in one (without --trace)
    #[arg(long, value_name = "FILE", conflicts_with = "trace")]
    workload: Option<PathBuf>,
    /// Simulated task start-up time in milliseconds (without --trace)
    #[arg(long, value_name = "MS", default_value_t = 4, conflicts_with = "trace")]
    start_up_ms: u64,
    /// Print JSON instead of a table
    #[arg(long)]
    json: bool,
}

#[derive(Debug, clap::Args)]
struct AblationCommand {
    #[command(flatten)]
    trace: TraceArgs,
    /// Placement policy, which must be one of the Borg policies
    #[arg(long, value_name = "NAME", default_value = "borg-hybrid")]
    policy: String,
    /// Number of feasible machines to score per task when sampling is on
    #[arg(long, value_name = "N", default_value = "50")]
    sample: NonZeroUsize,
    /// Number of runs per configuration
    #[arg(long, value_name = "N", default_value = "3")]
    runs: NonZeroUsize,
    /// Random seed for tie-breaking and machine sampling
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Print JSON instead of a table
    #[arg(long)]
    json: bool,
}

#[derive(Debug, clap::Args)]
struct VerifyCommand {
    /// Output folder of the study or benchmark
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Rerun only N of a study's runs, and check its files by their hashes
    #[arg(long, value_name = "N")]
    sample: Option<NonZeroUsize>,
    /// Number of threads [default: one per core]
    ///
    /// The results do not depend on the number of threads.
    #[arg(long, value_name = "N")]
    threads: Option<NonZeroUsize>,
}

/// Runs the command of the command line. Policies that were added before
/// ([`scheduler::own::add_policy`]) are known by their names.
pub fn main() -> ExitCode {
    let _protection = user_files::Protection::begin();
    ::traces::cache::use_cache();
    fauxmaster::progress::show_as("experiments");
    ::terminal::run_with("experiments", &help::LAYOUT, |cli: Cli| {
        interrupt::listen().context("cannot listen for ctrl-c")?;
        run(cli.command).map(exit_code)
    })
}

fn exit_code(is_yes: bool) -> ExitCode {
    ExitCode::from(u8::from(!is_yes))
}

/// Runs a command. Returns false if runs are missing, or a report could not be reproduced.
fn run(command: Command) -> anyhow::Result<bool> {
    match command {
        Command::Ablation(command) => run_ablation(&command)?,
        Command::Fidelity(command) => run_fidelity(&command)?,
        Command::Verify(VerifyCommand { folder, sample, threads }) => {
            return verify::run(&folder, sample, threads);
        }
        Command::Run(arguments) => return study::run(&arguments),
        Command::Benchmark(arguments) => return study::benchmark(&arguments),
        Command::Why(arguments) => study::why(&arguments)?,
        Command::Traces(arguments) => traces::run(&arguments)?,
        Command::Paper(arguments) => return study::paper(&arguments),
        Command::Gather(arguments) => return study::gather(&arguments),
        Command::Schema => terminal::print(&crate::output::json(&crate::study::schema()))?,
        Command::Work { bundle } => return study::work(&bundle),
    }
    Ok(true)
}

fn run_ablation(command: &AblationCommand) -> anyhow::Result<()> {
    let options = AblationOptions {
        policy: policy_by_name(&command.policy).context("--policy")?,
        sample: command.sample,
        runs: command.runs,
        seed: command.seed,
    };
    let trace = command.trace.load_for("experiments", &[&options.policy], Start::Empty)?;
    let report =
        with_progress("packings", |progress| ablation(&trace, &options, &|at| progress(at)))?;
    answer(command.json, &report, || format!("{}\n", report.table()))
}

fn run_fidelity(command: &FidelityCommand) -> anyhow::Result<()> {
    let args = &command.args;
    for signal in [SIGTERM, SIGHUP] {
        interrupt::listen_for(signal).context("cannot listen for signals")?;
    }
    if args.trace.is_some() {
        let serve = interpreter::interpreter()
            .map(|interpreter| move |served: Served<'_>| interpreter.serve(served));
        let serve = serve.as_ref().map(|serve| serve as Serve<'_>);
        let report = fidelity::play::fidelity(args, &study::Program::new(), serve)?;
        return answer(command.json, &report, || report.text());
    }
    let text = match &command.workload {
        Some(path) => {
            user_files::read_to_string(path).with_context(|| path.display().to_string())?
        }
        None => fidelity::WORKLOAD.to_owned(),
    };
    let workload = Workload::parse(&text).map_err(anyhow::Error::msg).context("workload")?;
    let model = Model { start_up_ms: command.start_up_ms, seed: args.seed };
    let simulated = fidelity::simulate(&workload, model).map_err(anyhow::Error::msg)?;
    let mut real = Vec::new();
    for run in 0..args.runs {
        let cell = LocalCell::start(&workload, args.port)?;
        if std::io::stderr().is_terminal() {
            eprintln!("real run {} of {}", run + 1, args.runs);
        }
        real.push(cell.run(&workload)?);
    }
    let report = fidelity::Report::new(&workload, simulated, real).map_err(anyhow::Error::msg)?;
    answer(command.json, &report, || format!("{}\n", report.table()))
}
