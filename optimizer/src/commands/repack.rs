//! The command `optimizer repack`.

use std::path::PathBuf;
use std::process::ExitCode;
use std::slice::from_ref;

use anyhow::{bail, ensure};
use clap::{ArgGroup, Args, ValueEnum};
use fauxmaster::PackOptions;
use fauxmaster::args::{PolicyArgs, TraceArgs, share};
use fauxmaster::interrupt::is_interrupted;
use fauxmaster::kube::move_limits::count_csi_nodes_as_read;
use fauxmaster::kube::safe_drain::DrainArgs;
use fauxmaster::records::CsvFile;
use optimizer::budget::Budget;
use optimizer::placements::write_moves;
use optimizer::repack::cluster::ClusterAdvice;
use optimizer::repack::{self, Goal, Limit, RepackOptions, Start};
use optimizer::table;
use terminal::complain;

use crate::{NAME, PlacementsArgs, answer, check_writable, watched};

#[derive(Args, Debug)]
#[command(group(ArgGroup::new("limit").required(true).args(["max_moves", "max_move_cost"])))]
pub(crate) struct RepackArgs {
    #[command(flatten)]
    trace: TraceArgs,
    #[command(flatten)]
    policy: PolicyArgs,
    /// Maximum number of tasks to move.
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    max_moves: Option<usize>,
    /// Maximum total size of the moved tasks, in average machines.
    ///
    /// For example, 12.5. A task's size is the largest fraction of any resource of an average machine that it takes
    /// under --accounting, rounded up to a multiple of 0.001.
    #[arg(long, value_name = "C", allow_negative_numbers = true, value_parser = thousandths)]
    max_move_cost: Option<u64>,
    /// What the moves should achieve.
    #[arg(long, value_enum, default_value_t = GoalName::Machines)]
    goal: GoalName,
    /// Free only these machines.
    ///
    /// With this option, tasks may also move to machines that are currently empty.
    #[arg(long, value_name = "MACHINES", value_delimiter = ',')]
    empty: Vec<String>,
    /// Fraction of CPU or RAM above which a machine is overloaded.
    ///
    /// No task moves to an overloaded machine. The default is 1.
    #[arg(long, value_name = "SHARE", allow_negative_numbers = true, value_parser = share)]
    max_load: Option<f64>,
    /// Initial state of the cell.
    #[arg(long, value_enum, default_value_t = RepackStartName::Recorded)]
    start: RepackStartName,
    /// Fraction of tasks to remove after --start packed, from 0 to 1.
    ///
    /// Removing tasks fragments the cell, as happens in a cell that has run for a while. By default, no tasks are
    /// removed.
    #[arg(long, value_name = "SHARE", allow_negative_numbers = true, value_parser = share)]
    churn: Option<f64>,
    /// Search budget, as a time (10s, 500ms) or in steps (200steps).
    ///
    /// A budget in steps gives the same result on every computer. With 0, the policy's greedy plan is used without a
    /// search.
    #[arg(long, value_name = "BUDGET", default_value = "10s")]
    budget: Budget,
    #[command(flatten)]
    drain: DrainArgs,
    /// Write the moves to this JSON file.
    #[arg(long, value_name = "FILE")]
    plan: Option<PathBuf>,
    /// Write the moves to this CSV file.
    #[arg(long, value_name = "FILE")]
    moves: Option<PathBuf>,
    #[command(flatten)]
    placements: PlacementsArgs,
    /// Print JSON instead of a table.
    #[arg(long)]
    json: bool,
}

/// Goal of the moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum GoalName {
    /// Empty as many machines as possible.
    Machines,
    /// Reduce stranded resources, which are free but unusable because the machine has run out of another resource.
    Stranded,
    /// Move tasks off machines that are loaded above their capacity or above --max-load.
    Overload,
}

/// State that a repacking starts from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum RepackStartName {
    /// Start with the placements recorded in the trace.
    Recorded,
    /// Start with a cell that the policy has packed from scratch.
    Packed,
}

/// Parses a number of machines as thousandths, rounded down.
fn thousandths(text: &str) -> Result<u64, String> {
    let machines = cell::quantity::decimal(text).map_err(|error| error.to_string())?;
    let whole = machines.checked_mul(1000_u64.into()).map(|thousandths| thousandths.floor());
    let whole = whole.ok_or_else(|| "too many machines".to_owned())?;
    cell::quantity::scaled_up(whole, 1).map_err(|error| error.to_string())
}

pub(crate) fn run_repack(args: &RepackArgs) -> anyhow::Result<ExitCode> {
    let start = match (args.start, args.churn) {
        (RepackStartName::Recorded, None) => Start::Recorded,
        (RepackStartName::Recorded, Some(_)) => bail!("--churn needs --start packed"),
        (RepackStartName::Packed, churn) => Start::Packed { churn: churn.unwrap_or(0.0) },
    };
    let limit = match (args.max_moves, args.max_move_cost) {
        (Some(moves), None) => Limit::Moves(moves),
        (None, Some(cost)) => Limit::Cost(cost),
        _ => bail!("give either --max-moves or --max-move-cost"),
    };
    if let Start::Packed { churn } = start {
        ensure!((0.0..1.0).contains(&churn), "--churn {churn} is not in 0..1");
    }
    let pack = PackOptions {
        accounting: args.policy.accounting(),
        queue: args.policy.queue(),
        speed: args.policy.speed(),
        ..PackOptions::new(args.policy.policy(None)?, args.policy.seed)
    };
    let goal = match args.goal {
        GoalName::Machines => Goal::Machines,
        GoalName::Stranded => Goal::Stranded,
        GoalName::Overload => Goal::Overload,
    };
    let options = RepackOptions {
        pack,
        start,
        goal,
        limit,
        budget: args.budget,
        only: args.empty.clone(),
        max_load: args.max_load,
    };
    let mut trace = args.trace.load()?;
    count_csi_nodes_as_read(&mut trace.doctor);
    if !args.trace.quiet {
        fauxmaster::notes::tell(NAME, &trace, &[], fauxmaster::Start::Empty);
        args.drain
            .consent
            .warnings(&trace.cell)
            .iter()
            .for_each(|warning| terminal::note(NAME, warning));
    }
    let scheduler = args.drain.scheduler.policy(&trace.cell, &options.pack.policy)?;
    let consent = &args.drain.consent;
    let search = || watched("repacking", None, |_| repack::repack(&trace, &options, consent));
    check_writable(args.moves.as_deref())?;
    let outputs: Vec<&PathBuf> = args.moves.iter().chain(&args.plan).collect();
    let repacking = args
        .placements
        .around(&trace, &outputs, search, |found| from_ref(&found.report.placements))?;
    let report = &repacking.report;
    let advice = trace
        .cell
        .kube
        .as_ref()
        .map(|_| ClusterAdvice::of(&trace, &options, &scheduler, consent, &repacking))
        .transpose()?;
    if let Some(path) = &args.moves {
        write_moves(
            CsvFile::create(path)?,
            &report.moves,
            advice.as_ref().map(|advice| &advice.pods[..]),
        )?;
    }
    match (&args.plan, &advice) {
        (Some(path), Some(advice)) => repack::save_plan(&advice.moves(), path)?,
        (Some(path), None) => repack::save_plan(&report.moves, path)?,
        (None, _) => {}
    }
    let done = match &advice {
        Some(advice) => answer(args.json, advice, &report.failures, ClusterAdvice::text)?,
        None => answer(args.json, report, &report.failures, table::of_repack)?,
    };
    let Some(reason) = report.reason.as_ref().filter(|_| !is_interrupted()) else {
        return Ok(done);
    };
    complain(NAME, &anyhow::anyhow!("{reason}"));
    Ok(ExitCode::from(1))
}
