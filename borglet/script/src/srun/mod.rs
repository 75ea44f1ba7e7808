//! `srun`: starts a job step, and ends with the highest exit code of the step's processes.
//!
//! - `options`: the command line.
//! - `orders`: the program, the environment and the input of each process.
//! - `links`: the connections to the nodes.
//! - `output`: lines, labels and output files.
//! - `watch`: follows a running step to its end.

mod links;
mod options;
mod orders;
mod output;
mod watch;

use std::ffi::OsString;
use std::fs::File;
use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{ExitCode, ExitStatus};

use self::links::Links;
use self::options::Options;
use self::output::Output;
use self::watch::Watch;
use crate::allocation::{GpuRequest, Part, Step};
use crate::mpi::Mpiexec;
use crate::protocol::{Control, Input, Request, ask_launcher, receive};
use crate::queue::Outline;
use crate::{STATE_FOLDER, mpi, note, signals, syntax, variable};

/// Exit code for a wrong command line.
const BAD_INPUT: u8 = 2;

/// Returns the exit code that a shell would report.
pub(crate) fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().or(status.signal().map(|signal| 128 + signal));
    code.and_then(|code| code.try_into().ok()).unwrap_or(1)
}

pub(crate) async fn run(arguments: &[OsString]) -> anyhow::Result<ExitCode> {
    if let Some(result) = mpi::run_by_role(arguments).await {
        return result;
    }
    let mut options = match Options::read(arguments) {
        Ok(options) => options,
        Err(problem) => {
            note(&format!("srun: error: {problem}"));
            return Ok(BAD_INPUT.into());
        }
    };
    if let Some(text) = &options.information {
        writeln!(std::io::stdout(), "{text}")?;
        return Ok(ExitCode::SUCCESS);
    }
    inherit_job_options(&mut options);
    let (step, mut allocation) = ask_launcher::<Step>(&step_request(&options)).await?;
    write_notes(&options, &step);

    let parts: Vec<&Part> =
        step.parts.iter().filter(|part| part.is_here() || !step.is_started_by_each_node).collect();
    let output = Output::open(&options, &step, &parts)?;
    let orders = parts.iter().map(|&part| Ok((part, orders::order(&options, &step, part)?)));
    let mut orders = orders.collect::<anyhow::Result<Vec<_>>>()?;
    let mpiexec = start_mpiexec(&options, &step).await;
    if mpiexec.is_some() {
        // `mpiexec` does not notice a rank that fails before `MPI_Init`, and the other ranks would wait for it.
        options.kills_on_bad_exit.get_or_insert(true);
        for (_, order) in &mut orders {
            mpi::wrap_ranks(order, step.id);
        }
    }
    let forwards_input = orders
        .iter()
        .flat_map(|(_, order)| &order.processes)
        .any(|process| process.input == Input::Forwarded);

    let signals = signals::catch()?;
    let (links, events) = Links::start(orders);
    if forwards_input {
        tokio::spawn(links.clone().forward_input());
    }
    let warned = links.clone();
    tokio::spawn(async move {
        while let Ok(signal) = receive(&mut allocation).await {
            warned.broadcast(&Control::Signal(signal));
        }
    });
    Ok(Watch::new(&options, &parts, links, output).run(events, signals, mpiexec).await.into())
}

/// Takes the options that the command line leaves open from the variables that `sbatch` sets.
fn inherit_job_options(options: &mut Options) {
    let text = variable::<String>;
    let count = |name| syntax::count(&text(name)?).ok();
    // An MPI daemon starts all ranks of its node, and so needs all GPUs there.
    if options.request.gpus.is_none() && !options.starts_mpi_daemons() {
        let gpus = text("SLURM_GPUS_PER_TASK").and_then(|value| syntax::gpus(&value, false).ok());
        options.request.gpus =
            gpus.filter(|gpus| gpus.count > 0).map(|gpus| GpuRequest::PerProcess(gpus.count));
    }
    let request = &mut options.request;
    request.default_process_count = count("SLURM_NTASKS");
    request.cpus_per_process =
        request.cpus_per_process.or(count("SRUN_CPUS_PER_TASK")).or(count("SLURM_CPUS_PER_TASK"));
    options.gpu_binding = options.gpu_binding.take().or(text("SLURM_GPU_BIND"));
    options.connects_ranks =
        options.connects_ranks.or(text("SLURM_MPI_TYPE").map(|kind| kind != "none"));
    options.appends = options.appends.or(text("SLURM_OPEN_MODE").map(|mode| mode.starts_with('a')));
}

fn step_request(options: &Options) -> Request {
    let request = options.request.clone();
    // A step inside a step would wait for the cores of its parent. The daemons of `mpiexec` count as such steps.
    let is_nested = std::env::var_os("SLURM_STEP_ID").is_some() || options.starts_mpi_daemons();
    if options.overlaps || is_nested {
        return Request::Allocate(request);
    }
    Request::Queue { request, command: Outline::of(&options.command), is_quiet: options.is_quiet }
}

/// A step starts even if its ranks cannot be connected, because scripts also pass `--mpi` to programs that do not use MPI.
async fn start_mpiexec(options: &Options, step: &Step) -> Option<Mpiexec> {
    if options.connects_ranks != Some(true) || options.starts_mpi_daemons() {
        return None;
    }
    let started = Mpiexec::start(step).await;
    if let Err(error) = &started
        && !options.is_quiet
    {
        note(&format!("srun: warning: the MPI ranks are not connected: {error:#}"));
    }
    started.ok()
}

fn write_notes(options: &Options, step: &Step) {
    if options.is_quiet {
        return;
    }
    for option in &options.ignored {
        note(&format!("srun: ignored: {option}"));
    }
    let speaks_for_job = !step.is_started_by_each_node || step.parts[0].is_here();
    let is_first_time = || File::create_new(Path::new(STATE_FOLDER).join("noted-mpi")).is_ok();
    if step.process_count() > 1
        && !options.starts_mpi_daemons()
        && speaks_for_job
        && options.connects_ranks.is_none()
        && is_first_time()
    {
        note(
            "srun: note: start MPI programs with mpiexec or with srun --mpi=pmix, or else their ranks are not connected",
        );
    }
}
