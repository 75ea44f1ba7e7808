//! Finds the machine that has a task's output, and asks it.
//!
//! The output is on the machine that the task is on. A task without one left it where it was last, as
//! far as the cell's events tell; otherwise any machine may have it. The same goes for output of
//! earlier placements.

use std::collections::BTreeMap;
use std::time::Duration;

use cell::borglet::Incarnation;
use cell::live::What;
use cell::live::view::{JobStatus, MachineStatus, TaskStatus};
use client::{Client, Error, Repeat};
use proto::event::{Events, Told, Watch};
use proto::node::{LogsPiece, LogsQuery, NODE_VERSION, version_of};
use proto::wire;
use tonic::{Code, Streaming};

use super::LogsArgs;
use crate::failure::Failure;
use crate::node;
use crate::options::Options;

/// Maximum number of earlier placements to ask for: most have output, except where a program cannot
/// start.
const EARLIER_COUNT_MAX: usize = 3;

/// Machines on which a task was placed, by the numbers of its placements.
pub(super) type Past = BTreeMap<Incarnation, String>;

/// Knowledge of where the output of a job's tasks is.
pub(super) struct Places {
    /// The request, without a task.
    pub query: LogsQuery,
    is_previous: bool,
    /// Number of the job.
    pub uid: u64,
    /// Machines that are up.
    pub machines: Vec<MachineStatus>,
    /// Earlier placements, by the task's index.
    pub past: BTreeMap<u32, Past>,
}

/// Placements of a task that may have output, the likeliest first.
pub(super) struct Place {
    attempts: Vec<Attempt>,
    machines: Vec<MachineStatus>,
}

/// Request for the output of a placement.
struct Attempt {
    query: LogsQuery,
    /// Machine of the placement; `None` if it may be any.
    on: Option<String>,
}

/// Output of a task, as its machine sends it.
pub(super) struct Output {
    pub machine: String,
    /// Placement that was asked for; `None`: the newest that the machine knows.
    pub incarnation: Option<Incarnation>,
    pieces: Streaming<wire::LogsPiece>,
}

impl Places {
    /// Asks the cell about tasks of one job. With `has_past`, earlier placements count, too.
    pub(super) async fn find(
        args: &LogsArgs,
        options: &Options,
        client: &mut Client,
        has_past: bool,
    ) -> Result<Self, Failure> {
        let job = args.name.rsplit_once('/').map_or(args.name.as_str(), |(job, _)| job);
        let job: JobStatus = client.job(job).await?;
        let past = match has_past || args.previous || args.incarnation.is_some() {
            true => past(client, job.uid, 0).await?.0,
            false => BTreeMap::new(),
        };
        let query = query(args, options, job.uid)?;
        let machines = node::machines(client).await?;
        Ok(Self { query, is_previous: args.previous, uid: job.uid, machines, past })
    }

    /// Returns whether the user named one run: no other one follows it.
    pub(super) const fn are_of_one_run(&self) -> bool {
        self.is_previous || self.query.incarnation.is_some()
    }

    /// Returns where the output of a task may be.
    pub(super) fn of(&self, task: &TaskStatus) -> Place {
        let query = LogsQuery { task: task.name.clone(), ..self.query.clone() };
        let none = Past::new();
        let past = index_of(&task.name).and_then(|index| self.past.get(&index)).unwrap_or(&none);
        let exactly = |(incarnation, machine): (&Incarnation, &String)| Attempt {
            query: LogsQuery { incarnation: Some(*incarnation), ..query.clone() },
            on: Some(machine.clone()),
        };
        let mut attempts: Vec<Attempt> = Vec::new();
        if self.is_previous {
            let newest = task.incarnation.or_else(|| past.keys().next_back().copied());
            let earlier = past.range(..newest.unwrap_or(Incarnation(0)));
            attempts.extend(earlier.rev().take(EARLIER_COUNT_MAX).map(exactly));
            // The events may no longer tell of it, while a machine still has its output.
            if attempts.is_empty() && newest.is_some() {
                let query = LogsQuery { before: newest, ..query.clone() };
                attempts.push(Attempt { query, on: None });
            }
        } else if let Some(incarnation) = query.incarnation {
            let on = past.get(&incarnation).cloned();
            attempts.push(Attempt { query, on });
        } else {
            if let Some(on) = &task.machine {
                attempts.push(Attempt { query: query.clone(), on: Some(on.clone()) });
            }
            // The newest placement may not have started yet.
            attempts.extend(past.iter().rev().take(EARLIER_COUNT_MAX).map(exactly));
            if attempts.is_empty() {
                attempts.push(Attempt { query, on: None });
            }
        }
        let mut machines = self.machines.clone();
        machines.sort_by_key(|machine| Some(&machine.name) != task.machine.as_ref());
        Place { attempts, machines }
    }

    /// Says that no machine has any output of a task.
    pub(super) fn nothing_of(&self, task: &str) -> Failure {
        Failure::Failed(match self.is_previous {
            true => format!(
                "no machine that answers has logs of an earlier placement of {task}: it was placed \
                 only once, or they have expired"
            ),
            false => format!(
                "no machine that answers has logs of {task}: it has not run yet, or its logs have expired"
            ),
        })
    }
}

/// Returns the request for output of a job, without a task.
pub(super) fn query(args: &LogsArgs, options: &Options, job: u64) -> Result<LogsQuery, Failure> {
    let since_ms = args.since.map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX));
    Ok(LogsQuery {
        user: options.user()?.to_owned(),
        task: String::new(),
        incarnation: args.incarnation.map(Incarnation),
        follow: args.follow,
        tail_bytes: args.tail_bytes,
        tail_lines: args.tail,
        since_ms,
        before: None,
        job: Some(job),
    })
}

impl Place {
    /// Asks the machines until one has output; `None` if none has any.
    pub(super) async fn open(self, patience: Duration) -> Result<Option<Output>, Failure> {
        let Self { attempts, machines } = self;
        for Attempt { query, on } in attempts {
            let Some(on) = on else {
                for machine in &machines {
                    // If this machine fails, another one may have the output.
                    if let Ok(Some(output)) = ask(machine, &query, patience).await {
                        return Ok(Some(output));
                    }
                }
                continue;
            };
            let machine = named(&machines, &on, &query.task)?;
            if let Some(output) = ask(machine, &query, patience).await? {
                return Ok(Some(output));
            }
        }
        Ok(None)
    }
}

/// Finds the machine that has the output of a task.
pub(super) fn named<'a>(
    machines: &'a [MachineStatus],
    name: &str,
    task: &str,
) -> Result<&'a MachineStatus, Failure> {
    machines.iter().find(|machine| machine.name == name).ok_or_else(|| {
        Failure::Unanswered(format!(
            "the logs of {task} are on machine {name}, which does not answer the master at the moment"
        ))
    })
}

/// Asks a machine for output; `None` if it has none.
pub(super) async fn ask(
    machine: &MachineStatus,
    query: &LogsQuery,
    patience: Duration,
) -> Result<Option<Output>, Failure> {
    let message = wire::LogsRequest::try_from(query.clone())?;
    let begin = async {
        let mut borglet = node::connect(machine).await?;
        Ok(borglet.logs(message).await)
    };
    match node::within(patience, &machine.name, begin).await? {
        // Early borglets would send the newest output instead.
        Ok(answer) if version_of(&answer) < NODE_VERSION && query.before.is_some() => Ok(None),
        Ok(answer) => {
            check(&machine.name, version_of(&answer), query)?;
            let machine = machine.name.clone();
            let pieces = answer.into_inner();
            Ok(Some(Output { machine, incarnation: query.incarnation, pieces }))
        }
        Err(status) if status.code() == Code::NotFound => Ok(None),
        Err(status) => Err(node::failure(&machine.name, &status)),
    }
}

/// Refuses output from an early borglet that is not what was asked for.
fn check(machine: &str, version: u32, query: &LogsQuery) -> Result<(), Failure> {
    if version >= NODE_VERSION || (query.tail_lines.is_none() && query.since_ms.is_none()) {
        return Ok(());
    }
    Err(Failure::Failed(format!(
        "the borglet of machine {machine} is of an early version, which knows neither --tail nor \
         --since; --tail-bytes works"
    )))
}

impl Output {
    /// Returns the next piece; `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<LogsPiece>, Failure> {
        match self.pieces.message().await {
            Ok(piece) => Ok(piece.map(LogsPiece::try_from).transpose()?),
            Err(status) => Err(node::failure(&self.machine, &status)),
        }
    }
}

/// Returns the index in the name of a task.
pub(super) fn index_of(task: &str) -> Option<u32> {
    task.rsplit_once('/')?.1.parse().ok()
}

/// Reads from the cell's events where the tasks of a job were placed, from an index of the log on.
/// Returns the index from which to read on, too.
pub(super) async fn past(
    client: &mut Client,
    uid: u64,
    from_index: u64,
) -> Result<(BTreeMap<u32, Past>, u64), Failure> {
    let watch = |from_index| Watch { from_index, follow: false };
    let mut stream = match events(client, watch(from_index)).await {
        // Another replica may have begun later to keep events.
        Err(Error::NotInLog(_)) => events(client, watch(0)).await?,
        stream => stream?,
    };
    let (mut past, mut next_index): (BTreeMap<u32, Past>, _) = (BTreeMap::new(), from_index);
    // A stream that breaks off may still have told enough.
    while let Ok(Some(reply)) = stream.message().await {
        let told = Events::try_from(reply)?;
        next_index = told.next_index;
        for Told { event, machine, .. } in told.events {
            if let What::Task { task, incarnation: Some(incarnation), .. } = event.what
                && task.job == uid
                && let Some(machine) = machine
            {
                past.entry(task.index).or_default().insert(incarnation, machine);
            }
        }
    }
    Ok((past, next_index))
}

async fn events(client: &mut Client, watch: Watch) -> Result<Streaming<wire::EventsReply>, Error> {
    let ask = client.ask(Repeat::Freely, |mut service| async move {
        Ok(service.events(wire::EventsRequest::from(watch)).await?.into_inner())
    });
    ask.await
}
