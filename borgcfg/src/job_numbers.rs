//! Job numbers in the place of names, as users of Slurm write them: `12`, `12/0`, and `12_7` for the task of an array.

use cell::live::Rejected;
use cell::live::view::{Filter, JobStatus, TaskStatus};
use client::{Client, Error};

use crate::failure::Failure;

/// A job's number, and perhaps an id in its array.
#[derive(Clone, Copy)]
struct Number {
    job: u64,
    array_id: Option<u32>,
}

impl Number {
    fn read(text: &str) -> Option<Self> {
        let (job, array_id) = match text.split_once('_') {
            Some((job, array_id)) => (job, Some(array_id.parse().ok()?)),
            None => (text, None),
        };
        // `007` is more likely a name than the number 7.
        Some(Self {
            job: job.parse().ok().filter(|number: &u64| number.to_string() == job)?,
            array_id,
        })
    }
}

/// What a command does with the number of one task of an array.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ArrayTask {
    /// The command takes a task.
    Itself,
    /// The command takes only jobs, but changes nothing, so it can use the whole array.
    WholeArray,
    /// The command would change the other tasks too.
    Refused,
}

/// Returns the name of the job or of the array's task that has this number.
pub(crate) async fn find(
    text: &str,
    jobs: &[JobStatus],
    client: &mut Client,
) -> Result<Option<String>, Error> {
    let Some(number) = Number::read(text) else { return Ok(None) };
    // The tasks of an array have the numbers that follow their job's.
    let Some(job) = jobs.iter().filter(|job| job.uid <= number.job).max_by_key(|job| job.uid)
    else {
        return Ok(None);
    };
    if job.uid == number.job && number.array_id.is_none() {
        return Ok(Some(job.name.clone()));
    }
    let filter = Filter { job: Some(job.name.clone()), ..Filter::default() };
    let tasks = client.list_extended::<TaskStatus>(&filter, usize::MAX).await?.extended.tasks;
    let found = tasks.into_iter().find(|(_, task)| match number.array_id {
        Some(_) => job.uid == number.job && task.array_id == number.array_id,
        None => task.job_number == Some(number.job),
    });
    Ok(found.map(|(name, _)| name))
}

/// Replaces the numbers among these arguments by names, unless a job has the number as its name. An unknown number stays, so
/// that the command reports it.
pub(crate) async fn resolve(
    arguments: Vec<&mut String>,
    array_task: ArrayTask,
    client: &mut Client,
) -> Result<(), Failure> {
    let mut jobs = Vec::new();
    for argument in arguments {
        let (given, index) = argument.split_at(argument.find('/').unwrap_or(argument.len()));
        if Number::read(given).is_none() {
            continue;
        }
        match client.job(given).await {
            Ok(_) => continue,
            Err(Error::Rejected(Rejected::Unknown { .. })) => {}
            Err(error) => return Err(error.into()),
        }
        if jobs.is_empty() {
            (jobs, _) = client.list(&Filter::default(), usize::MAX).await?;
        }
        let Some(name) = find(given, &jobs, client).await? else { continue };
        *argument = match name.split_once('/') {
            None => name + index,
            Some(_) if index.is_empty() && array_task == ArrayTask::Itself => name,
            Some((array, _)) if index.is_empty() && array_task == ArrayTask::WholeArray => {
                crate::output::note(&format!("{given} is the task {name}; using its whole array"));
                array.to_owned()
            }
            Some(_) => {
                return Err(Failure::BadInput(format!(
                    "{given} is the task {name}, and not a whole job"
                )));
            }
        };
    }
    Ok(())
}
