//! `submit` for a batch script of Slurm.

use cell::live::view::{Filter, JobStatus};
use cell::spec::JobSpec;
use clap::Args;
use client::Client;

use crate::failure::Failure;
use crate::output::note;
use crate::sbatch::{Script, Submission};
use crate::submitter;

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
    /// Arguments for the script
    #[arg(last = true, value_name = "ARGUMENT")]
    arguments: Vec<String>,
}

impl ScriptArgs {
    /// Checks that none is given, because the file is a job file.
    pub(super) fn check_unused(&self) -> Result<(), Failure> {
        match self.sbatch.is_empty() && self.priority.is_none() && self.arguments.is_empty() {
            true => Ok(()),
            false => Err(Failure::BadInput(
                "--sbatch, --priority and arguments are for a batch script".to_owned(),
            )),
        }
    }
}

/// Returns the job of a script, and says what of it is ignored.
pub(super) async fn job(
    file: &str,
    text: &str,
    args: &ScriptArgs,
    user: &str,
    client: &mut Client,
) -> Result<Box<JobSpec>, Failure> {
    let mut script = Script::read(file, text, &args.sbatch).map_err(Failure::BadInput)?;
    let mut before = script.take_dependencies().map_err(Failure::BadInput)?;
    if !before.is_empty() {
        let (jobs, _) = client.list::<JobStatus>(&Filter::default(), usize::MAX).await?;
        for (name, _) in &mut before {
            let found = jobs
                .iter()
                .find(|it| it.uid.to_string() == *name)
                .or(jobs.iter().find(|it| it.name == *name));
            let unknown =
                || Failure::BadInput(format!("{file}: --dependency: the cell has no job {name}"));
            name.clone_from(&found.ok_or_else(unknown)?.name.clone());
        }
    }
    let priority = submitter::priority(args.priority, user, client).await?;
    let (directory, environment) = (submitter::directory()?, submitter::environment());
    let submission = Submission {
        user: user.to_owned(),
        priority,
        directory,
        environment,
        arguments: args.arguments.clone(),
    };
    let spec = script.job(submission, &before).map_err(Failure::BadInput)?;
    script.notes.iter().for_each(|it| note(it));
    submitter::checked(file, &spec)
}
