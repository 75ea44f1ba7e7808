//! `submit` for a batch script of Slurm.

use std::time::Duration;

use cell::live::view::{Filter, JobStatus, MachineStatus, PhaseKind, TaskStatus};
use cell::live::{Health, JobEnd};
use cell::spec::JobSpec;
use cell::spec::script::ScriptOn;
use cell::{Bytes, MilliCpu};
use clap::{Args, ValueEnum};
use client::{Client, ExtendedList};

use super::wait::{AGAIN, blocked};
use crate::failure::Failure;
use crate::output::note;
use crate::sbatch::{Host, Script, Submission};
use crate::{job_numbers, submitter};

/// Longest pause between two looks at a job whose end is awaited.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Time for which a cell that has just been started or upgraded may take to adopt the rules for batch scripts.
const ADOPTION_MAX: Duration = Duration::from_secs(10);

/// The first version of the rules that has `run.script`.
const SCRIPT_RULES: u32 = 5;

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Nodes {
    /// Run the script once, on the first node, as Slurm does
    First,
    /// Run a copy of the script on each node
    Each,
}

/// Options that only a batch script takes.
#[derive(Args, Debug)]
#[command(next_help_heading = "For a batch script")]
pub(crate) struct ScriptArgs {
    /// sbatch options that override the script's #SBATCH lines (repeatable)
    ///
    /// For example, --sbatch='-d afterok:12'.
    #[arg(long, value_name = "OPTIONS", allow_hyphen_values = true)]
    sbatch: Vec<String>,
    /// Priority [default: 100 if you have quota in the batch band, else 99]
    #[arg(long, value_name = "N")]
    priority: Option<u16>,
    /// Where a script with several nodes runs
    ///
    /// The default is `first` if the script names srun, mpirun or mpiexec, and `each` otherwise.
    #[arg(long, value_name = "NODES", value_enum)]
    script_on: Option<Nodes>,
    /// Arguments for the script
    #[arg(last = true, value_name = "ARGUMENT")]
    arguments: Vec<String>,
}

impl ScriptArgs {
    /// Checks that none is given, because the file is a job file.
    pub(super) fn check_unused(&self) -> Result<(), Failure> {
        match self.sbatch.is_empty()
            && self.priority.is_none()
            && self.script_on.is_none()
            && self.arguments.is_empty()
        {
            true => Ok(()),
            false => Err(Failure::BadInput(
                "--sbatch, --priority, --script-on and arguments are for a batch script".to_owned(),
            )),
        }
    }
}

/// A script that is ready to be submitted.
pub(super) struct Prepared {
    pub spec: Box<JobSpec>,
    /// `--parsable`: only the job's number is to be printed.
    pub is_parsable: bool,
    /// The `--wait` of sbatch: the command is to end with the job.
    pub waits_for_end: bool,
}

/// Returns the job of a script, and says what of it is ignored.
pub(super) async fn prepare(
    file: &str,
    text: &str,
    args: &ScriptArgs,
    user: &str,
    client: &mut Client,
) -> Result<Prepared, Failure> {
    let mut script = Script::read(file, text, &args.sbatch).map_err(Failure::BadInput)?;
    let (is_parsable, waits_for_end) = (script.take_flag("parsable"), script.take_flag("wait"));
    let mut before = script.take_dependencies().map_err(Failure::BadInput)?;
    if !before.is_empty() {
        let (jobs, _) = client.list::<JobStatus>(&Filter::default(), usize::MAX).await?;
        for (name, _) in &mut before {
            *name = predecessor(file, name, &jobs, client).await?;
        }
    }
    let priority = submitter::priority(args.priority, user, client).await?;
    let rules = wait_for_rules(client).await?;
    let (mut machines, mut cpu_quota) = (Vec::new(), None);
    if script.selects_machines() {
        machines = hosts(client).await?;
        cpu_quota = submitter::cpu_quota(priority, user, client).await?;
    }
    let submission = Submission {
        user: user.to_owned(),
        priority,
        directory: submitter::directory()?,
        environment: submitter::environment(),
        arguments: args.arguments.clone(),
        host: rustix::system::uname().nodename().to_string_lossy().into_owned(),
        umask: borglet_script::umask(),
        runs_on: args.script_on.map(|nodes| match nodes {
            Nodes::First => ScriptOn::First,
            Nodes::Each => ScriptOn::Each,
        }),
        machines,
        cpu_quota,
        can_mark_exclusive: rules >= 6,
    };
    let spec = script.job(submission, &before).map_err(Failure::BadInput)?;
    script.notes.iter().for_each(|it| note(it));
    let spec = submitter::checked(file, &spec)?;
    Ok(Prepared { spec, is_parsable, waits_for_end })
}

async fn hosts(client: &mut Client) -> Result<Vec<Host>, Failure> {
    let ExtendedList { items, mut extended, .. } =
        client.list_extended::<MachineStatus>(&Filter::default(), usize::MAX).await?;
    let host = |machine: MachineStatus| {
        let overhead = extended.overheads.remove(&machine.name).unwrap_or_default();
        Host {
            labels: extended.labels.remove(&machine.name).unwrap_or_default(),
            cpu: MilliCpu(machine.capacity.cpu_milli.saturating_sub(overhead.cpu_milli)),
            ram: Bytes(machine.capacity.ram_bytes.saturating_sub(overhead.ram_bytes)),
            gpu_count: u32::try_from(machine.capacity.gpu_milli / 1000).unwrap_or(u32::MAX),
            is_open: machine.health == Health::Up && !machine.is_drained,
            name: machine.name,
        }
    };
    Ok(items.into_iter().map(host).collect())
}

/// Waits until the cell has the rules for batch scripts, and returns the version of its rules.
async fn wait_for_rules(client: &mut Client) -> Result<u32, Failure> {
    let began = tokio::time::Instant::now();
    loop {
        if let Some(status) = client.extended().await?.filter(|status| status.rules >= SCRIPT_RULES)
        {
            return Ok(status.rules);
        }
        if began.elapsed() > ADOPTION_MAX {
            return Err(Failure::Failed(
                "some replicas of the master run a version before 0.5: until they are upgraded, submit scripts with the \
                 borgcfg of that version"
                    .to_owned(),
            ));
        }
        tokio::time::sleep(AGAIN).await;
    }
}

/// Returns the name of a job in `--dependency`. As in Slurm, a job's number comes first there.
async fn predecessor(
    file: &str,
    given: &str,
    jobs: &[JobStatus],
    client: &mut Client,
) -> Result<String, Failure> {
    let numbered = jobs.iter().find(|job| job.uid.to_string() == given);
    if let Some(job) = numbered.or(jobs.iter().find(|job| job.name == given)) {
        return Ok(job.name.clone());
    }
    let task = job_numbers::find(given, jobs, client).await?;
    let (array, _) = task.as_deref().and_then(|task| task.rsplit_once('/')).ok_or_else(|| {
        Failure::BadInput(format!(
            "{file}: --dependency: the cell has no job {given} that you can see"
        ))
    })?;
    note(&format!(
        "{file}: --dependency: the job waits for all tasks of {array}, not only for {given}"
    ));
    Ok(array.to_owned())
}

/// Waits for the end of a job, however long the master is away. Fails with the highest exit code of the job's tasks, or with 1
/// if they ended in another way. Source: `--wait` in sbatch(1).
pub(super) async fn wait_for_exit(name: &str, client: &mut Client) -> Result<(), Failure> {
    let (mut pause, mut has_told) = (AGAIN, false);
    loop {
        match has_finished(name, client).await {
            Ok(true) => return Ok(()),
            Ok(false) => has_told = false,
            Err(Failure::Unanswered(_)) if has_told => {}
            Err(Failure::Unanswered(_)) => {
                note(&format!("the cell does not answer; still waiting for {name}"));
                has_told = true;
            }
            Err(failure) => return Err(failure),
        }
        // A script's borglet serves only a few connections at once, and many commands may be waiting.
        client.switch_replica();
        tokio::time::sleep(pause).await;
        pause = PAUSE_MAX.min(pause * 5 / 4);
    }
}

async fn has_finished(name: &str, client: &mut Client) -> Result<bool, Failure> {
    let job = client.job(name).await?;
    let how = match job.ended {
        None => return blocked(client, &job).await?.map_or(Ok(false), Err),
        Some((_, JobEnd::Finished)) => return Ok(true),
        Some((_, JobEnd::Failed)) => "has failed",
        Some((_, JobEnd::Killed)) => "was killed",
    };
    let filter =
        Filter { job: Some(name.to_owned()), phase: Some(PhaseKind::Failed), ..Filter::default() };
    let tasks = client.list_extended::<TaskStatus>(&filter, usize::MAX).await?.extended.tasks;
    let code =
        tasks.values().filter_map(|task| u8::try_from(task.exit_code?).ok()).fold(1, u8::max);
    Err(Failure::OfJob {
        message: format!("job {name} {how}; `borgcfg status {name}` shows how"),
        code,
    })
}
