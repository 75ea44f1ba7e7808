//! Studies: one command of `fauxmaster`, run for every combination of some factors and every seed.
//!
//! In: a [`Source`] in YAML. Out: a folder with `results.csv`, paired differences, figures, tables, a page
//! and a manifest. A run is named by the hash of all that decides it and stored under that name, so nothing is
//! run twice, and `results.csv` has the same bytes wherever its runs were done.
//!
//! - `file`, `schema` and `options`: the format.
//! - `design` and `plan`: factors, configurations and runs, all checked before the first run.
//!   `variables`: the factors that are used as `${NAME}`. `sizing`: one cell for the runs at one offered load.
//! - `lab` and `store`: doing a run, and keeping it. `host`: the program in which that happens.
//! - `code`: the user's policies and metric functions. `reads`: the files that they read, which can outdate a run.
//! - `runner`: does the runs. `bundle`, `submission` and `on_cell`: in other processes.
//! - `results`: statistics and CSV. `view`, `figure`, `draw`, `gantt` and `table`: what is shown;
//!   `labels` and `caption`: in which words. `looks`: in which colours.
//! - `metrics`: which metrics there are. `cautions`, `confounders` and `traps`: what stands above the results.
//! - `report`, `page` and `verify`: the folder, its page, and its repetition.
//!   `inputs`: the input files, and their copies in the folder. `received`: extends a folder that somebody else has made.
//! - `stored`: the plans and files of earlier releases.
//! - `benchmark`: many studies with one scorecard. `why`: why a policy loses a case.

mod benchmark;
mod bundle;
mod caption;
mod cautions;
pub mod code;
mod confounders;
mod design;
mod draw;
mod figure;
mod file;
mod gantt;
mod host;
mod inputs;
mod lab;
mod labels;
mod looks;
mod metrics;
mod on_cell;
mod options;
mod page;
mod plan;
pub mod reads;
mod received;
mod report;
mod results;
mod runner;
mod schema;
mod sizing;
mod store;
mod stored;
mod submission;
mod table;
mod traps;
mod variables;
mod verify;
mod view;
pub mod why;

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use serde::Serialize;

use self::benchmark::Benchmark;
pub use self::benchmark::{BenchmarkArgs, benchmark};
pub use self::bundle::Bundle;
pub use self::file::Source;
pub use self::host::{Host, WithPolicy};
use self::inputs::{Copies, Input};
use self::lab::Lab;
use self::plan::{PLAN, PLAN_VERSION, Plan, Planned};
use self::reads::ToDo;
use self::received::Received;
use self::report::{Files, Manifest};
use self::results::Records;
use self::runner::{Folder, Job, Pending, Runner};
pub use self::schema::schema;
use self::store::{Record, Store};
pub(crate) use self::verify::repeat;
pub use self::verify::{own_policies, verify};
use crate::chart::HAS_PDF;
use crate::folder::replace;
use crate::manifest::COMMIT;
use crate::number::{count, counted};
use crate::output::PAGE;
pub use crate::public_traces::DataArgs;

/// Where and how a study is run. Apart from `quick`, no result depends on it.
#[derive(Clone, Debug, clap::Args)]
pub struct StudyArgs {
    /// Output folder: new, empty, or from an earlier study
    ///
    /// Finished runs in the folder are kept and reused.
    #[arg(long, value_name = "DIR")]
    pub out: PathBuf,
    /// Run the smaller version that the study's `quick` field defines
    #[arg(long)]
    pub quick: bool,
    /// Store a copy of each input file in the output folder
    ///
    /// Others can then verify the folder without your traces. By default the folder has only the names and checksums
    /// of the input files, because they may be private.
    #[arg(long)]
    pub with_inputs: bool,
    /// Check the study and list the remaining runs, but run and write nothing
    #[arg(long, conflicts_with_all = ["print_commands", "detach"])]
    pub dry_run: bool,
    /// Number of threads [default: one per core]
    ///
    /// For a bundle of runs, the default is the number of CPUs of its array task, or else one thread.
    #[arg(long, value_name = "N")]
    pub threads: Option<NonZeroUsize>,
    /// Where to execute the runs
    #[arg(long, value_enum, value_name = "ENGINE", default_value_t = Engine::Local)]
    pub on: Engine,
    /// Print one command per bundle of runs, for your own job runner
    ///
    /// After the commands have finished, `experiments gather` writes the results.
    #[arg(long, conflicts_with = "on")]
    pub print_commands: bool,
    /// Number of runs per bundle (one array task or printed command)
    ///
    /// The default is the square root of the number of runs.
    #[arg(long, value_name = "N")]
    pub bundle: Option<NonZeroUsize>,
    /// Number of retries for a run that fails or is killed [default: 2]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(0..=100))]
    pub retries: Option<u32>,
    /// Submit the runs to Slurm or to the cell, and exit without waiting
    ///
    /// Run `experiments gather` later to write the results.
    #[arg(long)]
    pub detach: bool,
    /// Options for sbatch, such as --partition=short --time=30
    #[arg(last = true, value_name = "SBATCH OPTIONS")]
    pub sbatch: Vec<String>,
}

/// What does the runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Engine {
    /// Run on this computer, in threads of this process.
    Local,
    /// Submit Slurm job arrays. The nodes must share a file system with this computer.
    Slurm,
    /// Submit job arrays to the live cell that borgcfg uses. Its machines must share a file system with this computer.
    Cell,
}

/// How far a study is.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Status {
    /// Number of runs in all.
    pub run_count: usize,
    /// Number of those that were done before.
    pub reused_count: usize,
    /// Number of those that are neither done nor failed.
    pub pending_count: usize,
    /// Name and reason of each run that has failed.
    pub failures: Vec<(String, String)>,
    /// The controls of a benchmark in which policies do not tie.
    pub failed_controls: Vec<String>,
    /// The commands of the bundles, if they were asked for.
    pub commands: Vec<String>,
    /// Whether the page and all other files were written.
    pub is_written: bool,
    /// The warnings without which the results would mislead. The text has them too.
    pub warnings: Vec<String>,
    /// What to tell the user.
    pub text: String,
}

/// Whether a folder is that of a study.
#[must_use]
pub fn is_study(folder: &Path) -> bool {
    folder.join(PLAN).is_file()
}

/// Checks a study, does its missing runs or has them done, and writes its files.
///
/// # Errors
/// If the study or an option is wrong, or the folder cannot be written. A run that fails is no error.
pub fn run(source: &Source, args: &StudyArgs, host: &dyn Host) -> anyhow::Result<Status> {
    let received = Received::around(source)?;
    let source =
        received.as_ref().map_or_else(|| source.clone(), |folder| folder.complete(source, host));
    let policies = plan::policy_names(&source.study, args.quick);
    let sources = [(String::new(), source.clone())];
    let Some(received) = received else {
        host.load_files_among(&policies, args.with_inputs)?;
        return run_all(None, None, &sources, args, host);
    };
    let args = received.load_code(&source, &policies, args, host)?;
    run_from(Some(&received), None, None, &sources, &args, host)
}

/// Does the same for studies that share their runs and a page with this heading, each in a folder of its own.
pub(crate) fn run_all(
    heading: Option<(String, String)>,
    benchmark: Option<Benchmark>,
    sources: &[(String, Source)],
    args: &StudyArgs,
    host: &dyn Host,
) -> anyhow::Result<Status> {
    run_from(None, heading, benchmark, sources, args, host)
}

/// Does the same with the inputs and the runs of a folder that the user has received.
fn run_from(
    received: Option<&Received>,
    heading: Option<(String, String)>,
    benchmark: Option<Benchmark>,
    sources: &[(String, Source)],
    args: &StudyArgs,
    host: &dyn Host,
) -> anyhow::Result<Status> {
    args.check_engine()?;
    let (mut lab, store) = (Lab::new(host, &args.out)?, Store { folder: args.out.clone() });
    if let Some(received) = received {
        lab.substitute = inputs::or_stored_in(&received.folder, lab.substitute);
    }
    let studies = sources
        .iter()
        .map(|(prefix, source)| Planned::new(prefix.clone(), source, args.quick, &lab));
    let studies = studies.collect::<anyhow::Result<_>>()?;
    let earlier = Plan::read(&args.out).ok();
    // Up to release 0.6, a folder held its data frames without being asked to.
    let unasked = earlier.as_ref().filter(|plan| !plan.stores_inputs);
    let inputs = lab.files().into_iter().map(|path| {
        let mut input = Input::of_option(&path, &lab.substitute, args.with_inputs)?;
        for plan in received.map(|received| &received.plan).into_iter().chain(unasked) {
            input.keep_frame_of(&plan.inputs);
        }
        Ok(input)
    });
    let plan = Plan {
        schema_version: PLAN_VERSION,
        heading,
        benchmark,
        program: lab.program.clone(),
        commit: COMMIT.to_owned(),
        own_policies: lab.own_policies.clone(),
        code: host.code().cloned(),
        inputs: inputs.collect::<anyhow::Result<_>>()?,
        stores_inputs: args.with_inputs,
        studies,
        file_sha256: None,
    };
    report::check(&args.out, &plan)?;
    let jobs = plan.jobs();
    let may_check = !args.dry_run && !args.delegates();
    let taken_over = received
        .map(|received| received.runs_for(&plan, &store, &lab, may_check))
        .unwrap_or_default();
    let to_do = ToDo::of(&jobs, |id| store.read(id).or_else(|| taken_over.get(id).cloned()));
    to_do.notes().for_each(|note| host.note(&note));
    let ToDo { missing, outdated } = to_do;
    let mut status = Status {
        run_count: jobs.len(),
        reused_count: jobs.len() - missing.len(),
        pending_count: missing.len(),
        ..Status::default()
    };
    if status.reused_count == 0
        && earlier.as_ref().is_some_and(|earlier| earlier.program != plan.program)
    {
        host.note("the folder's runs are those of another build of the program, so none is reused");
    }
    if args.dry_run {
        status.text = missing
            .iter()
            .map(|unit| format!("{}  {}\n", unit.id, unit.name.replace(char::is_control, " ")))
            .collect();
        status.text += &format!(
            "{}: {} done, {} to do\n",
            counted(jobs.len(), "run"),
            count(status.reused_count),
            count(missing.len())
        );
        return Ok(status);
    }
    let folder = Folder::open(&args.out, plan.origin(), args, host)?;
    taken_over.iter().try_for_each(|(id, record)| store.write(id, record))?;
    outdated.values().flatten().try_for_each(|job| store.remove(&job.id))?;
    replace(&args.out.join(PLAN), &plan.bytes())?;

    // Other processes read the copies of the data frames, and `gather` may run where the originals are not.
    let earlier = earlier.map(|plan| plan.inputs).unwrap_or_default();
    let copies = Copies { folder: &args.out, earlier, note: &|text| host.note(text) };
    plan.inputs.iter().try_for_each(|input| copies.store(input, &lab.substitute))?;
    copies.remove_all_but(&plan.inputs)?;

    if args.print_commands && missing.is_empty() {
        return Ok(status);
    }
    let runner = Runner::new(host.threads(args.threads), folder)?;
    if !runner.delegates() {
        lab.check_memory(runner.pool.thread_count().min(missing.len()))?;
    }
    let ran = runner.run(&jobs, |job| Record::of(&lab, &job.request, job.seed));
    // The computer that submits to Slurm is not there to do runs.
    let lab = (!runner.delegates()).then_some(&lab);
    runner.pool.install(|| conclude(&plan, &store, &jobs, ran, status, host, lab))
}

/// Writes the files of a study whose runs other processes do. With `waits` it follows Slurm's jobs to their end.
///
/// # Errors
/// If the folder holds no study, Slurm cannot be asked, or files cannot be written.
pub fn gather(folder: &Path, waits: bool, host: &dyn Host) -> anyhow::Result<Status> {
    let (plan, store) = (Plan::read(folder)?, Store { folder: folder.to_owned() });
    let runner = Runner::new(None, Folder::gather(folder, plan.origin(), waits, host)?)?;
    report::check(folder, &plan)?;
    let jobs = plan.jobs();
    let reused_count = jobs.iter().filter(|job| store.read(&job.id).is_some()).count();
    let status = Status { run_count: jobs.len(), reused_count, ..Status::default() };
    let ran = runner.run(&jobs, |_| unreachable!("gathering does no run"));
    conclude(&plan, &store, &jobs, ran, status, host, None)
}

/// Writes the files, or says that other processes have the runs. With `lab`, lost cases are explained.
fn conclude(
    plan: &Plan,
    store: &Store,
    jobs: &[Job],
    ran: anyhow::Result<Vec<anyhow::Result<Record>>>,
    mut status: Status,
    host: &dyn Host,
    lab: Option<&Lab<'_>>,
) -> anyhow::Result<Status> {
    let ran = match ran.map_err(anyhow::Error::downcast::<Pending>) {
        Ok(ran) => ran,
        Err(Err(error)) => return Err(error),
        Err(Ok(Pending { count: 0, commands, .. })) => {
            let text = commands.iter().map(|command| format!("{command}\n")).collect();
            return Ok(Status { commands, text, ..status });
        }
        Err(Ok(Pending { count: pending_count, place, .. })) => {
            let (left, all) = (count(pending_count), counted(status.run_count, "run"));
            let folder = crate::shell::quoted(&store.folder.to_string_lossy());
            let text = format!(
                "{left} of {all} wait or run {place}; later: experiments gather {folder}\n"
            );
            return Ok(Status { pending_count, text, ..status });
        }
    };
    let mut records = Records::new();
    for (job, record) in jobs.iter().zip(ran) {
        match record {
            Ok(record) => _ = records.insert(job.id.clone(), record),
            Err(error) => status.failures.push((job.name.clone(), format!("{error:#}"))),
        }
    }
    finish(plan, store, &records, Status { pending_count: 0, ..status }, host, lab)
}

/// Returns all inputs of a study, and stores those that only its runs could tell: the files that the code has read.
fn complete_inputs(
    plan: &Plan,
    folder: &Path,
    records: &Records,
    warnings: &mut Vec<String>,
    host: &dyn Host,
) -> anyhow::Result<Vec<Input>> {
    let earlier = Manifest::read(folder).map(|manifest| manifest.inputs).unwrap_or_default();
    let copies = Copies { folder, earlier, note: &|text| host.note(text) };
    let mut of_code = inputs::read_by_code(plan, records);
    for versions in of_code.chunk_by_mut(|left, right| left.path == right.path) {
        let stored = match versions {
            [only] => copies.store(only, &inputs::frames_in(folder, None)),
            _ => Err(anyhow::anyhow!(
                "`{}` has changed while the study ran, so its runs have read different contents",
                versions[0].path
            )),
        };
        if let Err(error) = stored {
            warnings.push(format!("{error:#}"));
            versions.iter_mut().for_each(|input| input.copy = None);
        }
    }

    let all = [plan.inputs.clone(), of_code].concat();
    copies.remove_all_but(&all)?;
    Ok(all)
}

fn finish(
    plan: &Plan,
    store: &Store,
    records: &Records,
    mut status: Status,
    host: &dyn Host,
    lab: Option<&Lab<'_>>,
) -> anyhow::Result<Status> {
    let mut files = Files::of(plan, records, &store.folder);
    let inputs = complete_inputs(plan, &store.folder, records, &mut files.warnings, host)?;
    status.warnings =
        files.warnings.iter().map(|warning| warning.replace(char::is_control, " ")).collect();
    let warnings: String =
        status.warnings.iter().map(|warning| format!("warning: {warning}\n")).collect();
    status.text = warnings + &std::mem::take(&mut files.text);
    status.warnings.append(&mut files.cautions);
    files.explanations = why::update_pages(plan, records, &store.folder, lab)?;
    let with_inputs = host.spelling().option("with-inputs=true");
    status.text += &why::pointers(plan, &files.explanations, &store.folder, &with_inputs);
    status.failed_controls = std::mem::take(&mut files.failed_controls);
    files.write(&store.folder, plan, records, status.failures.clone(), &inputs, &|it| {
        host.note(it)
    })?;
    if !HAS_PDF && plan.benchmark.is_none() {
        host.note("this build writes no PDF: `make build` makes one that does, and `experiments gather` then adds them");
    }
    let (all, before, page) =
        (counted(status.run_count, "run"), count(status.reused_count), store.folder.join(PAGE));
    if let Some((name, why)) = status.failures.first() {
        let (missing, first) =
            (count(status.failures.len()), format!("{name}: {why}").replace(char::is_control, " "));
        status.text += &format!(
            "{missing} MISSING: these runs have no result, so the figures and tables that need them were skipped. The first is {first}\n"
        );
    }
    let contents = inputs::contents(plan, &inputs, records, &with_inputs);
    if !contents.is_empty() {
        status.text += &format!("{contents}\n");
    }
    status.text += &format!("{all}, {before} of them done before; the page: {}\n", page.display());
    Ok(Status { is_written: true, ..status })
}
