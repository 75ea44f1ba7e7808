//! Holds a replay against a live cell: plays a trace as processes that sleep, after a replay has predicted the result.
//!
//! Both sides get the same job specs, and all times are real ones, after the speed-up.
//!
//! - `args`: the options. `workload`: the trace as jobs of a live cell, with `specs`.
//! - `predict`: the replays. `site`: the cell. `live`: one run on it. `outcome`: what either side gives.
//! - `report`: tables, figure and files.

mod args;
mod live;
mod outcome;
mod predict;
mod report;
mod site;
mod specs;
mod workload;

use std::sync::atomic::AtomicBool;

use anyhow::{Context, ensure};
use fauxmaster::run::Run;
use scheduler::Policy;
use traces::TraceError;
use traces::history::History;
use warnings::problem;

pub use self::args::FidelityArgs;
use self::args::Variant;
use self::predict::Predictor;
use self::report::{Report, Row};
use self::site::Site;
use self::workload::Workload;
use crate::number::counted;
use crate::progress::Progress;
use crate::study::Host;

/// Longest run, in seconds. No cell keeps the reservation of a sleeping task for longer.
const RUN_S_MAX: f64 = 86_400.0;

/// A policy of the host that is to place the tasks of a cell.
#[derive(Clone, Copy, Debug)]
pub struct Served<'a> {
    /// The name of the policy.
    pub policy: &'a str,
    /// Addresses of the cell's replicas, separated by commas.
    pub cell: &'a str,
    /// The user, if not the default one.
    pub user: Option<&'a str>,
    /// Whether the run is over.
    pub is_over: &'a AtomicBool,
}

/// Serves a policy until its run is over.
pub type Serve<'a> = &'a (dyn Fn(Served<'_>) -> anyhow::Result<()> + Sync);

/// Writes the predictions, does the live runs, and writes the report.
///
/// # Errors
/// If an option is wrong, the trace cannot be played, the cell fails, or the user stops it. No job is left then.
pub fn fidelity(
    args: &FidelityArgs,
    host: &dyn Host,
    serve: Option<Serve<'_>>,
) -> anyhow::Result<Report> {
    host.load_files_among(&args.policies, false)?;
    let replay = args.of_prediction()?;
    report::check_folder(&args.out)?;
    let site = Site::of(args)?;
    let (run, history) = read(args, &site)?;
    let notes = fauxmaster::notes::spelled_lines(&history.doctor, warnings::Spelling::CommandLine);
    for note in notes.into_iter().filter(|_| !traces::is_bundled(&run.trace)) {
        host.note(&note);
    }
    let mut workload = Workload::of(&history, args)?;
    site.adapt(&mut workload)?;
    let (policy, queue) = site.defaults(&run, workload.speed_up)?;
    let own = host.own_policies().filter(|_| serve.is_some());
    let variants = args.variants((&policy, &queue), |name| {
        own.as_ref().is_some_and(|it| it.policies.contains_key(name))
    })?;
    if variants.iter().any(|it| it.queue.discipline.as_deref() == Some("slurm")) {
        ensure!(
            history.log.slurm.is_none(),
            problem!(
                UnfitTrace,
                "{--queue=slurm}: a live cell has Slurm's defaults, and not the trace's settings"
            )
        );
        workload.notes.push("slurm backfills at its usual interval in real time".to_owned());
    }
    let weighs_losses = |variant: &Variant| {
        Policy::by_name(&variant.policy).is_ok_and(|policy| policy.abilities().weighs_losses)
    };
    if workload.speed_up != 1.0 && variants.iter().any(weighs_losses) {
        workload.notes.push("least-loss weighs waits and lost work in real time, so it decides differently than at the trace's own speed".to_owned());
    }
    let predictor = Predictor::new(replay, history, host);
    workload.keep(&predictor.placeable(&workload)?)?;
    site.check(&workload, &variants)?;
    let mut report = Report::new(&run.trace, &workload, predictor.settings(), own);
    for variant in &variants {
        let seeds = (0..args.seeds).map(|at| args.seed.wrapping_add(at.into()));
        let predicted = seeds.map(|seed| predictor.predict(&workload, variant, seed));
        report.rows.push(Row::new(
            variant,
            predicted.collect::<Result<_, _>>().context(variant.name.clone())?,
        ));
    }
    let lengths_s: Vec<f64> = report.rows.iter().map(Row::predicted_length_s).collect();
    ensure!(
        lengths_s.iter().all(|&it| it <= RUN_S_MAX),
        problem!(TooLarge, "a run would take more than a day: raise {--speed-up}")
    );
    workload.notes.iter().for_each(|it| host.note(it));
    let total = variants.len() * usize::from(args.runs);
    host.note(&format!(
        "the prediction is in {}; about {:.0} s follow for {}",
        report.write_prediction(&args.out)?.display(),
        lengths_s.iter().sum::<f64>() * f64::from(args.runs),
        counted(total, "live run"),
    ));
    // Variants take turns, so that a busy spell of the host does not hit one alone.
    for (done, (at, variant)) in variants.iter().enumerate().cycle().take(total).enumerate() {
        host.progress(Progress { done, total, row: &variant.name });
        let cell = site.open(&workload, variant)?;
        let player =
            live::Player { cell: &cell, workload: &workload, predicted_s: lengths_s[at], host };
        let outcome = match serve.filter(|_| variant.is_served) {
            Some(serve) => player.play_served(&variant.policy, serve),
            None => player.play(&|| false),
        };
        report.rows[at].add(outcome.context(variant.name.clone())?);
        report.has_cgroups &= cell.has_cgroups();
        if at + 1 == variants.len() {
            report.write(&args.out)?;
        }
    }
    Ok(report)
}

/// Reads the trace. A table without machines gets those of the user's cell.
fn read(args: &FidelityArgs, site: &Site) -> anyhow::Result<(Run, History)> {
    let read = |reading| {
        let run = args.of_trace(reading)?;
        let history = run.read()?.into_history();
        anyhow::Ok((run, history))
    };
    read(args.reading.clone()).or_else(|error| {
        let mut reading = args.reading.clone();
        let given = std::mem::replace(&mut reading.table.cluster, site.cluster());
        if !given.is_empty() || reading.table.cluster.is_empty() {
            return Err(error);
        }
        match error.downcast_ref::<TraceError>() {
            Some(cause) if traces::can_infer_machines(cause) => read(reading),
            // Other formats report missing machines like any other problem, so only a second reading can tell.
            Some(TraceError::BadSource { .. } | TraceError::Unreadable { .. }) => {
                read(reading).or(Err(error))
            }
            _ => Err(error),
        }
    })
}
