//! Client of a machine's borglet, for what only the machine knows: usage, logs, commands inside
//! tasks.
//!
//! In: a machine's address, as the master has it. Out: a client of the borglet's service, or a
//! failure in words.

use std::time::Duration;

use cell::live::Health;
use cell::live::view::{Filter, MachineStatus, TaskStatus};
use client::Client;
pub(crate) use client::node::Node;
use client::node::Unconnected;
use tonic::{Code, Status};

use crate::failure::Failure;
use crate::login;

/// Connects to the borglet of a machine.
pub(crate) async fn connect(machine: &MachineStatus) -> Result<Node, Failure> {
    client::node::connect(machine, &login::connector()).await.map_err(|error| match error {
        Unconnected::Address { .. } => Failure::Failed(error.to_string()),
        Unconnected::Silent { .. } => Failure::Unanswered(error.to_string()),
    })
}

/// Waits for a machine's answer, for at most `most`: a machine that is frozen accepts connections, and
/// never answers.
pub(crate) async fn within<T>(
    most: Duration,
    machine: &str,
    answer: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::time::timeout(most, answer).await.unwrap_or_else(|_| {
        let text =
            format!("machine {machine} does not answer within {most:?}; its tasks may run on");
        Err(Failure::Unanswered(text))
    })
}

/// Turns the status with which a borglet refused a request, or broke its answer off, into a failure.
pub(crate) fn failure(machine: &str, status: &Status) -> Failure {
    // A borglet's own words have no source; the connection's troubles do.
    if std::error::Error::source(status).is_some() {
        return Failure::Unanswered(format!("machine {machine} went away; the task may go on"));
    }
    let code = status.code();
    if code == Code::Unavailable {
        return Failure::Unanswered(format!("machine {machine}: {}", status.message()));
    }
    if code == Code::InvalidArgument {
        return Failure::BadInput(status.message().to_owned());
    }
    // The fake borglets of load tests do not have this service.
    if code == Code::Unimplemented {
        return Failure::Failed(format!(
            "machine {machine} runs no real tasks: its borglet is a fake one of a load test"
        ));
    }
    Failure::Failed(status.message().to_owned())
}

/// Lists the machines of the cell that are up.
pub(crate) async fn machines(client: &mut Client) -> Result<Vec<MachineStatus>, Failure> {
    login::learn_members(client).await?;
    let (mut machines, _) = client.list::<MachineStatus>(&Filter::default(), usize::MAX).await?;
    machines.retain(|machine| matches!(machine.health, Health::Up));
    Ok(machines)
}

/// Finds a task by its name.
pub(crate) async fn task(client: &mut Client, name: &str) -> Result<TaskStatus, Failure> {
    let Some((job, _)) = name.rsplit_once('/') else {
        let problem = format!("{name:?} does not name a task: write JOB/INDEX, such as {name}/0");
        return Err(Failure::BadInput(problem));
    };
    // Reports an unknown job as such, and not as a job without this task.
    client.job(job).await?;
    let filter = Filter { job: Some(job.to_owned()), ..Filter::default() };
    let (tasks, _) = client.list::<TaskStatus>(&filter, usize::MAX).await?;
    let count = tasks.len();
    tasks.into_iter().find(|task| task.name == name).ok_or_else(|| {
        Failure::Failed(format!("{job} has no task {name}: it has {count}, numbered from 0"))
    })
}

/// Finds the machine that a task is on.
pub(crate) async fn machine_of(client: &mut Client, name: &str) -> Result<MachineStatus, Failure> {
    let task = task(client, name).await?;
    let Some(on) = task.machine else {
        return Err(Failure::Failed(format!(
            "{name} is on no machine because it is {}; `borgcfg status` lists tasks that run",
            task.phase.name()
        )));
    };
    let all = machines(client).await?;
    all.into_iter().find(|machine| machine.name == on).ok_or_else(|| {
        Failure::Failed(format!(
            "{name} is on machine {on}, which does not answer the master at the moment"
        ))
    })
}

#[cfg(test)]
mod tests {
    use std::io::{Error, ErrorKind};

    use super::*;

    #[test]
    fn a_lost_connection_is_told_in_words_of_users() {
        let lost = Status::from_error(Box::new(Error::from(ErrorKind::ConnectionReset)));
        let told = failure("m-1", &lost).to_string();
        assert_eq!(told, "machine m-1 went away; the task may go on");
        let own = failure("m-1", &Status::not_found("web/0 is not running")).to_string();
        assert_eq!(own, "web/0 is not running");
    }
}
