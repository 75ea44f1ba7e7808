//! The program `fauxmaster`: packs a trace's workload, compacts its cell, and explains why a task
//! is pending. `load` answers the same questions about a live cell from its cell file.

mod brief;
mod cluster;
mod describe;
pub mod help;
mod live_cluster;
mod load;
mod mistaken_output;
pub(crate) mod outputs;
mod policies;
mod replay;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, Parser, Subcommand};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use scheduler::why::{explain, explain_in_kubernetes};
use serde::Serialize;
use traces::Trace;

use crate::args::{CompactShape, PackShape, up_to};
use crate::kube::real::RealScheduler;
use crate::records::CsvFile;
use crate::table::in_words;
use crate::transform::{Transform, TransformArgs, compact_transformed};
use crate::{CompactOptions, kube, pack, placements, table};
use terminal::{complain, json, say};

/// Simulate the scheduler on a trace or on a saved live cell.
///
/// Exit codes: 0 success, 1 negative answer (such as `compact` finding no cell that fits), 2 invalid input.
#[derive(Debug, Parser)]
#[command(name = "fauxmaster", version, after_help = policies::help())]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Place a workload on machines once and report what fits.
    ///
    /// Example: fauxmaster pack --trace google-2011-t0 --policy shape-fit-2 --seed 7
    Pack(PackArgs),
    /// Find the fewest machines for a workload (cell compaction).
    ///
    /// Example: fauxmaster compact --policy shape-fit-2 --trials 11 --seed 1
    Compact(CompactArgs),
    /// Explain why a task is pending after packing, and how it could fit.
    ///
    /// Example: fauxmaster why --trace cell:examples/constraints --task nowhere/0
    Why(WhyArgs),
    /// Count how many more replicas of a pod fit on each Kubernetes node.
    ///
    /// Example: fauxmaster fits --manifests examples/manifests --pod examples/deployment.yaml
    Fits(cluster::FitsArgs),
    /// Find nodes that can be removed from a Kubernetes cluster.
    ///
    /// The result lists the pods to move, and respects disruption budgets.
    ///
    /// Example: fauxmaster removable --manifests examples/manifests
    Removable(cluster::RemovableArgs),
    /// Work with a running Kubernetes cluster.
    ///
    /// Example: fauxmaster kube record --context staging --for 24h --out day.jsonl.gz
    #[command(subcommand)]
    Kube(live_cluster::Command),
    /// Inspect a live cell that was saved by `borgcfg checkpoint`.
    ///
    /// You can query the cell's state at any log index in the file.
    ///
    /// Example: fauxmaster load examples/cell-file/small.cell why huge/0
    ///
    /// Example: fauxmaster load examples/cell-file/small.cell fork --policy best-fit --seed 1
    Load(load::LoadArgs),
    /// Replay a trace over time under a scheduling policy.
    ///
    /// A replay is a discrete-event simulation. Tasks arrive, run, fail, are evicted and return to the queue, and the
    /// policy places them.
    ///
    /// Example: fauxmaster replay --trace part:100:google-2011-4h --policy shape-fit-2
    Replay(Box<replay::Arguments>),
    /// Print statistics of a trace.
    ///
    /// The statistics cover job arrivals, job sizes, run times and what jobs have in common. Use them to compare two
    /// traces.
    ///
    /// Example: fauxmaster describe google-2011-4h
    Describe(describe::Arguments),
    /// List the placement policies.
    Policies,
    /// Test the kube-scheduler model on cases with known outcomes.
    ///
    /// Runs each case through the model's plugins, and counts the cases that give the expected outcome.
    ///
    /// Example: fauxmaster kube-check cases/kubernetes
    KubeCheck(KubeArgs),
    /// Compare the kube-scheduler model with a recorded real run.
    ///
    /// Every recorded decision is compared with the model's decision. The recording is either a .json or .json.gz
    /// file of complete Kubernetes objects, or a folder with nodes.csv, pods.csv, assignments.csv, preemptions.csv
    /// and run.json.
    KubeDecisions(KubeArgs),
}

#[derive(Args, Debug)]
struct KubeArgs {
    /// Folder of test cases (kube-check), or recording (kube-decisions).
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Print JSON instead of a table.
    #[arg(long)]
    json: bool,
}

#[derive(Args, Debug)]
struct PackArgs {
    #[command(flatten)]
    shape: PackShape,
    /// Write each task's placement to this CSV file.
    ///
    /// For an evicted task, the row also says who evicted it.
    #[arg(long, value_name = "FILE")]
    placements: Option<PathBuf>,
    /// Print JSON instead of a table.
    #[arg(long)]
    json: bool,
}

#[derive(Args, Debug)]
struct CompactArgs {
    #[command(flatten)]
    shape: CompactShape,
    #[command(flatten)]
    transform: TransformArgs,
    /// Number of threads (one per core by default).
    ///
    /// The result does not depend on the number of threads.
    #[arg(long, value_name = "N", value_parser = up_to::<256>)]
    threads: Option<usize>,
    /// Print JSON instead of a table.
    #[arg(long)]
    json: bool,
}

#[derive(Args, Debug)]
struct WhyArgs {
    #[command(flatten)]
    shape: PackShape,
    /// Task to explain, as JOB/INDEX.
    ///
    /// A Kubernetes pod can also be given as NAMESPACE/NAME.
    #[arg(long, value_name = "JOB/INDEX")]
    task: String,
    /// Print JSON instead of a table.
    #[arg(long)]
    json: bool,
}

/// The JSON output of `why`.
#[derive(Debug, Serialize)]
struct WhyJson<'a> {
    task: &'a str,
    pending: bool,
    machine: Option<&'a str>,
    host_count: usize,
    feasible_count: usize,
    ruled_out: Vec<(String, usize)>,
    changes: Vec<(String, usize)>,
    /// The message that kube-scheduler would give; only under a Kubernetes policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    kubernetes: Option<String>,
    /// Why the policy chose the machine, if it can tell.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    choice: Vec<String>,
}

const NAME: &str = "fauxmaster";

/// Runs the command of the command line. Policies that were added before
/// ([`scheduler::own::add_policy`]) are known by their names.
pub fn main() -> ExitCode {
    let _protection = user_files::Protection::begin();
    traces::cache::use_cache();
    crate::progress::show_as(NAME);
    terminal::run_with(NAME, &help::LAYOUT, |cli: Cli| run(cli.command))
}

fn run(command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Pack(args) => run_pack(&args),
        Command::Compact(args) => run_compact(&args),
        Command::Why(args) => run_why(&args),
        Command::Fits(args) => cluster::fits(&args),
        Command::Removable(args) => cluster::removable(&args),
        Command::Kube(command) => live_cluster::run(&command),
        Command::Load(args) => load::run(&args),
        Command::Replay(args) => replay::run(&args),
        Command::Describe(args) => describe::run(&args),
        Command::Policies => {
            say(NAME, &policies::list());
            Ok(ExitCode::SUCCESS)
        }
        Command::KubeCheck(args) => run_kube_check(&args),
        Command::KubeDecisions(args) => run_kube_decisions(&args),
    }
}

/// Returns the options of an export, with a new salt if names are to be hashed.
fn export_options(hashes_names: bool) -> traces::export::ExportOptions {
    traces::export::ExportOptions { salt: hashes_names.then(rand::random) }
}

fn run_kube_check(args: &KubeArgs) -> anyhow::Result<ExitCode> {
    let report = kube::check::check_folder(&args.folder)?;
    say(NAME, &if args.json { json(&report)? } else { table::of_kube_check(&report) });
    Ok(ExitCode::from(u8::from(report.total().failed > 0)))
}

fn run_kube_decisions(args: &KubeArgs) -> anyhow::Result<ExitCode> {
    let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
    bar.set_style(ProgressStyle::with_template("{bar:40} {pos}/{len} pods, {elapsed}")?);
    let report = kube::decisions::follow(&args.folder, &|done, all| {
        bar.set_length(all as u64);
        bar.set_position(done as u64);
    })?;
    bar.finish_and_clear();
    say(NAME, &if args.json { json(&report)? } else { table::of_kube_decisions(&report) });
    Ok(ExitCode::from(u8::from(!report.agrees())))
}

fn run_pack(args: &PackArgs) -> anyhow::Result<ExitCode> {
    let file = args.placements.as_deref().map(CsvFile::create).transpose()?;
    let real = RealScheduler::for_packing(&args.shape.policy)?;
    let options = args.shape.options(real.as_ref().map(RealScheduler::policy))?;
    let trace = args.shape.load(NAME, &options)?;
    let record = real.as_ref().and_then(RealScheduler::record_path);
    user_files::check_outputs(args.placements.iter().chain(record))?;
    kube::real::check_cell(options.policy.name(), &trace.cell)?;
    let packing = pack(&trace, &options)?;
    real.map(|real| real.finish()).transpose()?;
    if let Some(mut file) = file {
        placements::rows(&packing, options.start).try_for_each(|row| file.write(row))?;
        file.finish()?;
    }
    let report = packing.report;
    say(NAME, &if args.json { json(&report)? } else { table::of_pack(&report) });
    Ok(ExitCode::SUCCESS)
}

fn run_compact(args: &CompactArgs) -> anyhow::Result<ExitCode> {
    let options = args.shape.options(None)?;
    args.transform.check(&options)?;
    let trace = args.shape.load(NAME, &options)?;
    answer_compact(&trace, &options, args.transform, args.threads, args.json)
}

/// Compacts the cell and prints the result.
fn answer_compact(
    trace: &Trace,
    options: &CompactOptions,
    changes: TransformArgs,
    threads: Option<usize>,
    is_json: bool,
) -> anyhow::Result<ExitCode> {
    changes.rules.check_for(trace, options)?;
    let bar = ProgressBar::with_draw_target(
        Some(options.trials as u64),
        // The bar is drawn only if stderr is a terminal.
        ProgressDrawTarget::stderr(),
    );
    bar.set_style(ProgressStyle::with_template("{bar:40} {pos}/{len} trials, {elapsed}")?);
    let threads = rayon::ThreadPoolBuilder::new().num_threads(threads.unwrap_or(0)).build()?;
    let result = threads.install(|| {
        compact_transformed(trace, options, changes, &|done| bar.set_position(done as u64))
    });
    bar.finish_and_clear();
    let compacted = match result {
        Ok(compacted) => compacted,
        Err(error @ crate::CompactError::DoesNotFit { .. }) => {
            complain(NAME, &changes.rules.explain(error));
            return Ok(ExitCode::from(1));
        }
        Err(error) => return Err(error.into()),
    };
    if let Some(warning) = compacted.costs.warning(&trace.cell) {
        complain(NAME, &anyhow::anyhow!("warning: {warning}"));
    }
    let text = match (changes.transform, is_json) {
        (Transform::None, true) => json(&changes.rules.beside(&compacted.report)?)?,
        (Transform::None, false) => table::of_compact(&compacted.report, changes.rules),
        (_, true) => json(&changes.rules.beside(&compacted)?)?,
        (_, false) => table::of_transformed(&compacted, changes.rules),
    };
    say(NAME, &text);
    Ok(ExitCode::SUCCESS)
}

fn run_why(args: &WhyArgs) -> anyhow::Result<ExitCode> {
    let options = args.shape.options(None)?;
    let trace = args.shape.load(NAME, &options)?;
    let task = trace
        .cell
        .find_task(&args.task)
        .or_else(|| {
            trace
                .cell
                .tasks()
                .map(|it| it.0)
                .find(|&it| kube::pod_name(&trace.cell, it).as_ref() == Some(&args.task))
        })
        .with_context(|| {
            let wanted = args.task.rsplit_once('/').map_or(args.task.as_str(), |(job, _)| job);
            let jobs = trace.cell.tasks().map(|(_, job, _)| &job.name);
            let similar = jobs.filter(|job| job.ends_with(wanted)).min_by_key(|job| job.len());
            let example = similar.map(|job| format!(", such as {job}/0")).unwrap_or_default();
            format!("the trace has no task {:?}; a task is JOB/INDEX{example}", args.task)
        })?;
    let packing = pack(&trace, &options)?;
    let end = &packing.plan.end;
    if let Some(placement) = end.placement(task) {
        let machine = trace.cell.machine(end.slot(placement.row).machine);
        let choice = crate::pack::explain_choice(&trace, &options, task)?;
        say(
            NAME,
            &if args.json {
                json(&WhyJson {
                    task: &args.task,
                    pending: false,
                    machine: Some(&machine.name),
                    host_count: end.machine_count(),
                    feasible_count: 0,
                    ruled_out: Vec::new(),
                    changes: Vec::new(),
                    kubernetes: None,
                    choice,
                })?
            } else {
                [vec![table::of_placed(&args.task, end, placement.row)], choice].concat().join("\n")
            },
        );
        return Ok(ExitCode::from(1));
    }
    if let Some(explanation) = explain_in_kubernetes(&options.policy, end, task) {
        let text = if args.json {
            json(&WhyJson {
                task: &args.task,
                pending: true,
                machine: None,
                host_count: explanation.node_count,
                feasible_count: explanation.feasible_count,
                ruled_out: in_words(&explanation.ruled_out),
                // Changes that would place the task are computed by Borg's rules only.
                changes: Vec::new(),
                kubernetes: Some(explanation.message),
                choice: Vec::new(),
            })?
        } else {
            table::of_why_in_kubernetes(&args.task, &explanation)
        };
        say(NAME, &text);
        return Ok(ExitCode::SUCCESS);
    }
    let explanation = explain(end, task);
    let is_in_alloc = trace.cell.job(task.job).alloc_set.is_some();
    let text = if args.json {
        json(&WhyJson {
            task: &args.task,
            pending: true,
            machine: None,
            host_count: explanation.host_count,
            feasible_count: explanation.feasible_count,
            ruled_out: in_words(&explanation.ruled_out),
            changes: explanation
                .changes
                .iter()
                .map(|change| (change.what.to_string(), change.host_count))
                .collect(),
            kubernetes: None,
            choice: Vec::new(),
        })?
    } else {
        table::of_why(&args.task, &explanation, is_in_alloc)
    };
    say(NAME, &text);
    Ok(ExitCode::SUCCESS)
}
