//! The program `optimizer`: reads options, runs one of the library's searches, and prints its
//! report.

mod commands;
mod help;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::slice::from_ref;

use anyhow::{Context, ensure};
use clap::{Args, Parser, Subcommand, ValueEnum};
use fauxmaster::args::{CompactShape, PackShape, share, up_to};
use fauxmaster::compact::FitRules;
use fauxmaster::interrupt;
use fauxmaster::kube::config::policy_by_name;
use fauxmaster::records::CsvFile;
use fauxmaster::{QueueChoice, arrivals};
use indicatif::ProgressBar;
use optimizer::batches::{self, BatchesOptions};
use optimizer::bound::Effort;
use optimizer::budget::Budget;
use optimizer::compact::{Setup, Trades};
use optimizer::infeasible::WorkloadDoesNotFit;
use optimizer::placements::{Placements, write_placements};
use optimizer::report::{BoundReport, ImprovedReport, ParetoReport};
use optimizer::scene::{self, Fill};
#[cfg(target_os = "linux")]
use optimizer::serve::{ServeArgs, serve};
use optimizer::{against, compact, pack, preempt, table};
use scheduler::{Policy, QueueOrder};
use serde::Serialize;
use terminal::{complain, json, say};
use traces::Trace;

use crate::commands::cheapest::{AdviceArgs, run_cheapest};
use crate::commands::repack::{RepackArgs, run_repack};

/// Search for better placements, and prove how many machines are needed.
///
/// Each search starts from the placement policy's own result, called the greedy plan, and improves it within a
/// budget.
///
/// Exit codes: 0 success, 1 negative answer (such as a workload that does not fit), 2 invalid input, 130 interrupted
/// by Ctrl-C, after printing the best result so far.
#[derive(Debug, Parser)]
#[command(name = "optimizer", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Prove a lower bound on the machines that a workload needs.
    ///
    /// Example: optimizer bound --trace google-2011-t0
    Bound(BoundArgs),
    /// Check saved certificates and print the bounds that they prove.
    ///
    /// The commands `bound`, `compact` and `pareto` save such certificates.
    ///
    /// Example: optimizer verify --trace google-2011-t0 --certificate out/bound/certificate.json
    Verify(VerifyArgs),
    /// Search for the fewest machines that hold a workload.
    ///
    /// The policy packs the workload greedily, and a search then improves the packing.
    ///
    /// Example: optimizer compact --policy borg-hybrid --budget 10s
    Compact(CompactArgs),
    /// Optimize the placement of task batches in a simulated busy cell.
    ///
    /// The policy places each batch greedily, and a search then improves the placements.
    ///
    /// Example: optimizer batch --machines 12000 --fill 0.97 --tasks 1000 --budget 500ms --batches
    /// 5
    Batch(BatchArgs),
    /// Optimize the packing of a workload on a fixed set of machines.
    ///
    /// The policy packs the workload greedily, and a search then improves the packing.
    ///
    /// Example: optimizer pack --policy borg-hybrid --budget 10s
    Pack(PackArgs),
    /// Show how the machine count falls as the search budget grows.
    ///
    /// The result for each budget is compared with the greedy plan and with the proven lower bound.
    ///
    /// Example: optimizer pareto --trials 3 --budgets 1s,5s,20s
    Pareto(ParetoArgs),
    /// Compare greedy and optimized preemption for arriving jobs.
    ///
    /// The jobs arrive in a simulated cell that is already running tasks.
    ///
    /// Example: optimizer preempt --accounting reclaimed --start recorded --arrive
    /// examples/arrivals.yaml
    Preempt(PreemptArgs),
    /// Plan task moves that free machines in a running cell.
    ///
    /// With --goal, the moves can instead reduce stranded resources or relieve overloaded machines.
    ///
    /// Example: optimizer repack --start packed --churn 0.1 --max-moves 500
    Repack(RepackArgs),
    /// Place a live cell's waiting tasks with the optimizer.
    ///
    /// The optimizer runs alongside the master's own scheduler.
    ///
    /// Example: optimizer serve --cell 127.0.0.1:7100 --budget 500ms
    #[cfg(target_os = "linux")]
    Serve(ServeArgs),
}

#[derive(Args, Debug)]
struct PackArgs {
    #[command(flatten)]
    shape: PackShape,
    #[command(flatten)]
    certificate: CertificateArgs,
    /// Search budget, as a time (10s, 500ms) or in steps (20000steps).
    ///
    /// A budget in steps gives the same result on every computer. With 0, the policy's greedy plan is used without a
    /// search.
    #[arg(long, value_name = "BUDGET", default_value = "10s")]
    budget: Budget,
    /// Pack random tasks that request this percentage of the cell's GPUs.
    ///
    /// The tasks are drawn from the trace, as in the FGD paper. By default, the trace's tasks are packed as they
    /// are.
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u32).range(1..=1000))]
    arrivals: Option<u32>,
    #[command(flatten)]
    placements: PlacementsArgs,
    /// Print JSON instead of a table.
    #[arg(long)]
    json: bool,
}

#[derive(Args, Debug)]
struct PreemptArgs {
    #[command(flatten)]
    arrival: ArrivalArgs,
    /// File with the arriving jobs.
    ///
    /// The file has the format that `--trace cell:DIR` reads. None of its tasks may be marked as running.
    #[arg(long, value_name = "FILE")]
    arrive: PathBuf,
    /// Planning budget, as a time (10s, 500ms) or in steps (2000steps).
    ///
    /// The budget covers both the greedy plan and the search. A budget in steps gives the same result on every
    /// computer. With 0, the policy's greedy plan is used without a search.
    #[arg(long, value_name = "BUDGET", default_value = "10s")]
    budget: Budget,
}

#[derive(Args, Debug)]
struct BatchArgs {
    #[command(flatten)]
    arrival: ArrivalArgs,
    /// Number of tasks per batch, with --start empty (1000 by default).
    #[arg(long, value_name = "N", value_parser = up_to::<100_000>)]
    tasks: Option<usize>,
    /// Number of batches, each placed in a separate cell.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = up_to::<1000>)]
    batches: usize,
    /// Budget per batch, as a time (500ms) or in steps (2000steps).
    ///
    /// The budget covers both the greedy plan and the search. A budget in steps gives the same result on every
    /// computer. With 0, the policy's greedy plan is used without a search.
    #[arg(long, value_name = "BUDGET", default_value = "500ms")]
    budget: Budget,
    /// Maximum number of running tasks to evict (unlimited by default).
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    max_victims: Option<usize>,
}

/// Options for tasks that arrive in a running cell.
#[derive(Args, Debug)]
struct ArrivalArgs {
    #[command(flatten)]
    shape: PackShape,
    /// How full the cell is before tasks arrive, from 0 to 1.
    ///
    /// With --start empty, random tasks are packed until they take this fraction of the scarcest resource. The
    /// default is 0.97.
    #[arg(long, value_name = "SHARE", allow_negative_numbers = true, value_parser = share)]
    fill: Option<f64>,
    #[command(flatten)]
    placements: PlacementsArgs,
    /// Number of threads (one per core by default).
    #[arg(long, value_name = "N", value_parser = up_to::<256>)]
    threads: Option<usize>,
    /// Print JSON instead of a table.
    #[arg(long)]
    json: bool,
}

impl ArrivalArgs {
    /// Returns the requested load with defaults for what is missing, or `None` if nothing was
    /// requested.
    fn fill(&self, tasks: Option<usize>) -> Option<Fill> {
        let usual = Fill::default();
        let is_given = self.fill.is_some() || tasks.is_some();
        is_given.then(|| Fill {
            share: self.fill.unwrap_or(usual.share),
            arriving: tasks.unwrap_or(usual.arriving),
        })
    }
}

#[derive(Args, Debug)]
struct ParetoArgs {
    #[command(flatten)]
    search: SearchArgs,
    /// Search budgets per trial to compare.
    ///
    /// Give either only times (10s) or only steps (20000steps).
    #[arg(long, value_name = "BUDGETS", value_delimiter = ',', default_value = "1s,2s,5s,10s,20s")]
    budgets: Vec<Budget>,
    /// Other trade-offs to report in addition to machines versus budget.
    #[arg(
        long,
        value_enum,
        value_name = "WHAT",
        value_delimiter = ',',
        default_values_t = [TradeName::Evictions, TradeName::Moves]
    )]
    trade: Vec<TradeName>,
}

/// Further comparisons of `pareto`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum TradeName {
    /// Tasks placed versus tasks evicted, for a batch that arrives in a full cell.
    Evictions,
    /// Machines freed versus tasks moved.
    Moves,
    /// Report only machines versus budget.
    None,
}

#[derive(Args, Debug)]
struct BoundArgs {
    #[command(flatten)]
    verify: VerifyArgs,
    /// Maximum rounds of column generation for the lower bound.
    ///
    /// With 0, the configuration bound, which column generation computes, is skipped.
    #[arg(long, value_name = "N", default_value_t = 60)]
    rounds: usize,
}

#[derive(Args, Debug)]
struct VerifyArgs {
    #[command(flatten)]
    workload: WorkloadArgs,
    #[command(flatten)]
    certificate: CertificateArgs,
    /// Print JSON instead of a table.
    #[arg(long)]
    json: bool,
}

/// The workload of a compaction or of its bound.
#[derive(Args, Debug)]
struct WorkloadArgs {
    #[command(flatten)]
    shape: CompactShape,
    #[command(flatten)]
    rules: FitRules,
}

impl WorkloadArgs {
    /// Reads the trace and works on it.
    fn run<R>(
        &self,
        work: impl FnOnce(&Trace, Setup<'_>) -> anyhow::Result<R>,
    ) -> anyhow::Result<R> {
        let (options, FitRules(rules)) = (self.shape.options(None)?, self.rules);
        rules.check(&options)?;
        work(&self.shape.load(NAME, &options)?, Setup { options: &options, rules })
    }
}

#[derive(Args, Debug)]
struct PlacementsArgs {
    /// Write each task's machine to this CSV file.
    #[arg(long = "placements", id = "placements", value_name = "FILE")]
    path: Option<PathBuf>,
}

impl PlacementsArgs {
    /// Runs a search and writes the places in its result.
    ///
    /// A file that cannot be written is refused beforehand. So is an input or a repeated name among `other_outputs`.
    fn around<R>(
        &self,
        trace: &Trace,
        other_outputs: &[&PathBuf],
        search: impl FnOnce() -> anyhow::Result<R>,
        of: fn(&R) -> &[Placements],
    ) -> anyhow::Result<R> {
        user_files::check_outputs(self.path.iter().chain(other_outputs.iter().copied()))?;
        check_writable(self.path.as_deref())?;
        let result = search()?;
        if let Some(path) = &self.path {
            write_placements(CsvFile::create(path)?, &trace.cell, of(&result))?;
        }
        Ok(result)
    }
}

fn check_writable(path: Option<&Path>) -> anyhow::Result<()> {
    let Some(path) = path else { return Ok(()) };
    user_files::probe_output(path).with_context(|| format!("cannot write `{}`", path.display()))
}

#[derive(Args, Debug)]
struct CertificateArgs {
    /// File for the certificates that prove the bounds.
    #[arg(long, value_name = "FILE", default_value = "out/bound/certificate.json")]
    certificate: PathBuf,
}

#[derive(Args, Debug)]
struct CompactArgs {
    #[command(flatten)]
    search: SearchArgs,
    /// Search budget per trial, as a time (10s) or in steps (20000steps).
    ///
    /// A budget in steps gives the same result on every computer. With 0, the policy's greedy plan is used without a
    /// search.
    #[arg(long, value_name = "BUDGET", default_value = "10s")]
    budget: Budget,
    /// Other policies to run on the same trials, for comparison.
    ///
    /// The option --sample does not apply to these policies.
    #[arg(long, value_name = "POLICIES", value_delimiter = ',')]
    against: Vec<String>,
    /// Find the cheapest mix of the machine types in this table.
    ///
    /// The columns are type, cpu, ram, gpu, price, max, labels and pods. Every task is placed, and all its hard constraints
    /// are enforced. Each trial starts the search from a different mix. For a Kubernetes cluster, the answer begins with the
    /// cheapest mix that the cluster's own scheduler fills.
    #[arg(long, alias = "catalog", value_name = "FILE", conflicts_with_all = ["against", "clone", "certificate"])]
    catalogue: Option<String>,
    #[command(flatten)]
    advice: AdviceArgs,
}

/// Options of a search over trials.
#[derive(Args, Debug)]
struct SearchArgs {
    #[command(flatten)]
    workload: WorkloadArgs,
    #[command(flatten)]
    certificate: CertificateArgs,
    /// Maximum rounds of column generation for the lower bound.
    ///
    /// With 0, the configuration bound, which column generation computes, is skipped. The default is as many rounds
    /// as fit in about one second's worth of work.
    #[arg(long, value_name = "N")]
    rounds: Option<usize>,
    #[command(flatten)]
    placements: PlacementsArgs,
    /// Number of threads (one per core by default).
    #[arg(long, value_name = "N", value_parser = up_to::<256>)]
    threads: Option<usize>,
    /// Print JSON instead of a table.
    #[arg(long)]
    json: bool,
}

const NAME: &str = "optimizer";

/// Replays allocate many small things.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // In the packages these programs are other names of this file. A link to one of them may have any name.
    let paths = [std::env::args_os().next().map(PathBuf::from), std::env::current_exe().ok()];
    for path in paths.iter().flatten() {
        match path.file_name().unwrap_or_default().to_string_lossy() {
            name if name.contains(NAME) => break,
            name if name.contains("fauxmaster") => return fauxmaster::program::main(),
            name if name.contains("experiments") => return experiments::program::main(),
            _ => {}
        }
    }
    let _protection = user_files::Protection::begin();
    traces::cache::use_cache();
    terminal::run_with(NAME, &help::LAYOUT, |cli: Cli| match run(cli.command) {
        Err(error) if error.is::<WorkloadDoesNotFit>() => {
            complain(NAME, &error);
            Ok(ExitCode::from(1))
        }
        done => done,
    })
}

fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Bound(args) => run_bound(&args.verify, |trace, options, certificate| {
            compact::bound(trace, options, effort(args.rounds), certificate)
        }),
        Command::Verify(args) => run_bound(&args, compact::check),
        Command::Compact(args) => run_compact(&args),
        Command::Batch(args) => run_batch(&args),
        Command::Pack(args) => run_pack(&args),
        Command::Pareto(args) => run_pareto(&args),
        Command::Preempt(args) => run_preempt(&args),
        Command::Repack(args) => run_repack(&args),
        #[cfg(target_os = "linux")]
        Command::Serve(args) => serve(&args).map(|()| ExitCode::SUCCESS),
    }
}

fn effort(rounds: usize) -> Effort {
    Effort { rounds, ..Effort::default() }
}

fn run_bound(
    args: &VerifyArgs,
    prove: impl Fn(&Trace, Setup<'_>, &Path) -> anyhow::Result<BoundReport> + Sync,
) -> anyhow::Result<ExitCode> {
    let certificate = &args.certificate.certificate;
    let report = args
        .workload
        .run(|trace, setup| watched("proving", None, |_| prove(trace, setup, certificate)))?;
    answer(args.json, &report, &report.failures, table::of_bound)
}

fn run_compact(args: &CompactArgs) -> anyhow::Result<ExitCode> {
    if let Some(catalogue) = &args.catalogue {
        return run_cheapest(&args.search, catalogue, &args.advice, args.budget);
    }
    args.advice.refuse()?;
    let policies: Vec<Policy> =
        args.against.iter().map(|name| policy_by_name(name)).collect::<Result<_, _>>()?;
    let report = args.search.run(
        |it: &ImprovedReport| &it.placements,
        |trace, options, effort, file, progress| {
            against::improve(trace, options, &policies, effort, args.budget, file, progress)
        },
    )?;
    answer(args.search.json, &report, &report.failures, table::of_improved)
}

fn run_preempt(args: &PreemptArgs) -> anyhow::Result<ExitCode> {
    let ArrivalArgs { shape, threads, json, .. } = &args.arrival;
    let options = shape.options(None)?;
    let trace = shape.load(NAME, &options)?;
    let (trace, jobs) = traces::with_arrivals(trace, &args.arrive)?;
    let search = || {
        watched("preempting", *threads, |_| {
            let scene = scene::scene(&trace, &options, args.arrival.fill(None), Some(&jobs), 0)?;
            preempt::compare(&trace, &options, &scene, args.budget)
        })
    };
    let report =
        args.arrival.placements.around(&trace, &[], search, |it| from_ref(&it.placements))?;
    answer(*json, &report, &report.failures, table::of_preempt)
}

fn run_batch(args: &BatchArgs) -> anyhow::Result<ExitCode> {
    let &BatchArgs { ref arrival, tasks, batches, budget, max_victims } = args;
    let options = arrival.shape.options(None)?;
    let trace = arrival.shape.load(NAME, &options)?;
    let of = BatchesOptions {
        fill: arrival.fill(tasks),
        batches,
        budget,
        max_victims,
        keeps_placements: arrival.placements.path.is_some(),
    };
    let search = || {
        watched("batches", arrival.threads, |bar| {
            let progress = |done: usize| bar.set_message(format!("{done}/{batches} batches"));
            batches::run(&trace, &options, &of, &progress)
        })
    };
    let report = arrival.placements.around(&trace, &[], search, |it| &it.placements)?;
    answer(arrival.json, &report, &report.failures, table::of_batches)
}

fn run_pack(args: &PackArgs) -> anyhow::Result<ExitCode> {
    let mut options = args.shape.options(None)?;
    let mut trace = args.shape.load(NAME, &options)?;
    if let Some(percent) = args.arrivals {
        trace = arrivals(&trace, options.seed, percent)?;
        options.queue = QueueChoice::Order(QueueOrder::Fifo);
    }
    let search = || {
        watched("packing", None, |_| {
            pack::pack(&trace, &options, args.budget, &args.certificate.certificate)
        })
    };
    let outputs = [&args.certificate.certificate];
    let report =
        args.placements.around(&trace, &outputs, search, |it| from_ref(&it.placements))?.report;
    answer(args.json, &report, &report.failures, table::of_packed)
}

fn run_pareto(args: &ParetoArgs) -> anyhow::Result<ExitCode> {
    let is_none = args.trade.contains(&TradeName::None);
    ensure!(!is_none || args.trade.len() == 1, "--trade none cannot be combined with other values");
    let trades = Trades {
        evictions: args.trade.contains(&TradeName::Evictions),
        moves: args.trade.contains(&TradeName::Moves),
    };
    let report = args.search.run(
        |it: &ParetoReport| &it.improved.placements,
        |trace, options, effort, file, progress| {
            compact::pareto(trace, options, effort, &args.budgets, trades, file, progress)
        },
    )?;
    answer(args.search.json, &report, &report.improved.failures, table::of_pareto)
}

impl SearchArgs {
    fn effort(&self) -> Effort {
        self.rounds.map_or(Effort { is_cheap: true, ..Effort::default() }, effort)
    }

    /// Runs a search over trials. `search` gets trace and options, the effort for the bound, the
    /// file for certificates, and a function that it calls with the number of finished trials.
    fn run<R: Send>(
        &self,
        placements: fn(&R) -> &[Placements],
        search: impl FnOnce(
            &Trace,
            Setup<'_>,
            Effort,
            &Path,
            &(dyn Fn(usize) + Sync),
        ) -> anyhow::Result<R>
        + Send,
    ) -> anyhow::Result<R> {
        self.workload.run(|trace, setup| {
            let search = || {
                watched("trials", self.threads, |bar| {
                    let trials = self.workload.shape.trials;
                    let progress = |done: usize| bar.set_message(format!("{done}/{trials} trials"));
                    let file = &self.certificate.certificate;
                    search(trace, setup, self.effort(), file, &progress)
                })
            };
            self.placements.around(trace, &[&self.certificate.certificate], search, placements)
        })
    }
}

/// Runs `work` on so many threads, or one for each core, with a spinner that shows the progress
/// if stderr is a terminal.
fn watched<R: Send>(
    what: &str,
    threads: Option<usize>,
    work: impl FnOnce(&ProgressBar) -> anyhow::Result<R> + Send,
) -> anyhow::Result<R> {
    let bar = interrupt::spinner(what)?;
    let threads = rayon::ThreadPoolBuilder::new().num_threads(threads.unwrap_or(0)).build()?;
    let done = threads.install(|| work(&bar));
    bar.finish_and_clear();
    done
}

/// Prints a report, and on stderr the error messages of solvers that failed: the other results are
/// valid.
fn answer<R: Serialize>(
    is_json: bool,
    report: &R,
    failures: &[String],
    text: fn(&R) -> String,
) -> anyhow::Result<ExitCode> {
    for failure in failures {
        complain(NAME, &anyhow::anyhow!("{failure}"));
    }
    say(NAME, &if is_json { json(report)? } else { text(report) });
    Ok(interrupt::exit_code(NAME).unwrap_or(ExitCode::SUCCESS))
}
