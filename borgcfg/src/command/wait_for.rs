//! `wait`: waits until jobs are as wanted, and ends as soon as they cannot be any more.

use std::time::Duration;

use cell::live::view::{JobStatus, PhaseKind};
use cell::live::{JobEnd, Rejected};
use cell::spec::RestartPolicy;
use clap::{Args, ValueEnum};
use client::{Client, Error};
use tokio::time::{Instant, sleep};

use super::wait::{AGAIN, blocked, hopeless, late, unsettled, without_drained};
use crate::failure::Failure;
use crate::options::duration;

#[derive(Args, Debug)]
pub(crate) struct WaitForArgs {
    /// Jobs to wait for
    #[arg(value_name = "JOB", required = true)]
    pub(super) names: Vec<String>,
    /// State to wait for
    #[arg(long = "for", value_name = "STATE", value_enum, default_value_t = Goal::Healthy)]
    goal: Goal,
    /// Longest time to wait, such as 30s or 10m
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = duration)]
    within: Duration,
    /// Wait for jobs that have not been submitted yet, too
    #[arg(long)]
    pub(super) appear: bool,
}

/// State that a job is to reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Goal {
    /// All of the job's tasks are running
    Running,
    /// All of the job's tasks are running and pass their health checks
    Healthy,
    /// All of the job's tasks run its newest spec and are healthy
    Updated,
    /// The job has completed successfully
    Finished,
    /// The job has ended for any reason, or does not exist
    Gone,
}

pub(crate) async fn run(args: &WaitForArgs, client: &mut Client) -> Result<(), Failure> {
    let WaitForArgs { names, goal, within, appear } = args;
    let give_up = Instant::now() + *within;
    for name in names {
        let mut version = None;
        loop {
            let job = match without_drained(client, name).await {
                Ok(job) => Some(job),
                Err(Error::Rejected(Rejected::Unknown { .. })) if *goal == Goal::Gone => break,
                Err(Error::Rejected(Rejected::Unknown { .. })) if *appear => None,
                Err(error) => return Err(error.into()),
            };
            if let Some(job) = &job {
                if *goal == Goal::Updated {
                    super::wait::check_not_given_up(client, job, &mut version).await?;
                }
                if goal.is_reached(job)? {
                    break;
                }
                if let Some(failure) = goal.out_of_reach(job, client).await? {
                    return Err(failure);
                }
            }
            if Instant::now() >= give_up {
                return Err(match job {
                    Some(job) => late(client, &job, *within).await,
                    None => Failure::Failed(format!("{name}: after {within:?} not submitted yet")),
                });
            }
            sleep(AGAIN).await;
        }
    }
    Ok(())
}

impl Goal {
    /// Returns whether a job is as wanted.
    ///
    /// # Errors
    /// If the job has ended and never will be.
    fn is_reached(self, job: &JobStatus) -> Result<bool, Failure> {
        if let Some((_, end)) = job.ended {
            let how = match (self, end) {
                (Self::Gone, _) | (Self::Finished, JobEnd::Finished) => return Ok(true),
                (_, JobEnd::Finished) => "has finished",
                (_, JobEnd::Failed) => "has failed",
                (_, JobEnd::Killed) => "was killed",
            };
            return Err(Failure::Failed(format!("job {} {how}", job.name)));
        }
        let is_running =
            || unsettled(job) == job.unhealthy_count && job.counts.get(PhaseKind::Running) > 0;
        Ok(match self {
            Self::Running => is_running(),
            Self::Healthy => is_running() && job.unhealthy_count == 0,
            Self::Updated => is_running() && job.unhealthy_count == 0 && job.rollout.is_none(),
            Self::Finished | Self::Gone => false,
        })
    }

    /// Returns why a job that has not ended will never be as wanted, if that is known.
    async fn out_of_reach(
        self,
        job: &JobStatus,
        client: &mut Client,
    ) -> Result<Option<Failure>, Failure> {
        match self {
            Self::Running | Self::Healthy | Self::Updated => hopeless(client, job).await,
            Self::Finished => {
                if let Some(failure) = blocked(client, job).await? {
                    return Ok(Some(failure));
                }
                let restart = client.spec(&job.name).await?.run.restart;
                let never =
                    format!("job {} never finishes: its tasks always start again", job.name);
                Ok((restart == RestartPolicy::Always).then_some(Failure::Failed(never)))
            }
            Self::Gone => Ok(None),
        }
    }
}
