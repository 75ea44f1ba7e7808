//! Prints the output of the user's earlier jobs of a name, which only their machines still know.

use std::collections::BTreeMap;

use cell::borglet::Incarnation;
use cell::live::Rejected;
use cell::live::view::MachineStatus;
use client::{Client, Error};
use proto::node::{Run, Runs, RunsQuery};
use proto::wire;
use tokio::task::JoinSet;

use super::place::{ask, index_of, query};
use super::{LogsArgs, job, print_pieces};
use crate::failure::Failure;
use crate::node;
use crate::options::Options;
use crate::output::note;

/// Maximum number of machines that are asked at the same time.
const AT_ONCE_MAX: usize = 64;

/// Prints the output of the job that is `back` jobs before the one that has the name now.
pub(super) async fn run(
    back: u32,
    args: &LogsArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let (name, only) = match args.name.rsplit_once('/') {
        Some((name, _)) => (name, Some(index_of(&args.name))),
        None => (args.name.as_str(), None),
    };
    let present = match client.job(name).await {
        Ok(job) => Some(job.uid),
        Err(Error::Rejected(Rejected::Unknown { .. })) => None,
        Err(error) => return Err(error.into()),
    };
    let asked = RunsQuery { user: options.user()?.to_owned(), job: name.to_owned() };
    // The newest run of each task, by job and index.
    let mut jobs: BTreeMap<u64, BTreeMap<u32, (u64, MachineStatus)>> = BTreeMap::new();
    for machines in node::machines(client).await?.chunks(AT_ONCE_MAX) {
        let mut answers = JoinSet::new();
        for machine in machines.iter().cloned() {
            let (asked, patience) = (asked.clone(), options.timeout());
            answers.spawn(async move {
                (node::within(patience, &machine.name, runs(&machine, asked)).await, machine)
            });
        }
        for (runs, machine) in answers.join_all().await {
            let runs = runs.inspect_err(|failure| note(&failure.to_string())).unwrap_or_default();
            for Run { job, index, incarnation } in runs {
                let tasks = jobs.entry(job).or_default();
                if tasks.get(&index).is_none_or(|(known, _)| *known < incarnation) {
                    tasks.insert(index, (incarnation, machine.clone()));
                }
            }
        }
    }
    jobs.retain(|&uid, _| Some(uid) != present);
    let nothing = || {
        Failure::Failed(format!(
            "the machines have logs of {} of yours called {name}, and none of {}",
            crate::show::count(jobs.len(), "earlier job"),
            args.name
        ))
    };
    let (&uid, tasks) = jobs.iter().nth_back(back as usize - 1).ok_or_else(nothing)?;
    let mut is_found = false;
    for (&index, (incarnation, machine)) in tasks {
        if only.is_some_and(|only| only != Some(index)) {
            continue;
        }
        let mut query = query(args, options, uid)?;
        (query.task, query.incarnation) =
            (format!("{name}/{index}"), Some(Incarnation(*incarnation)));
        let Some(output) = ask(machine, &query, options.timeout()).await? else { continue };
        is_found = true;
        match only {
            Some(_) => print_pieces(output, &query.task, options.json).await?,
            None => job::print_all(output, &query.task, options.json).await?,
        }
    }
    is_found.then_some(()).ok_or_else(nothing)
}

async fn runs(machine: &MachineStatus, query: RunsQuery) -> Result<Vec<Run>, Failure> {
    match node::connect(machine).await?.runs(wire::RunsRequest::try_from(query)?).await {
        Ok(answer) => Ok(Runs::try_from(answer.into_inner())?.runs),
        Err(status) if status.code() == tonic::Code::Unimplemented => Err(Failure::Failed(
            format!("the borglet of machine {} cannot list earlier jobs: update it", machine.name),
        )),
        Err(status) => Err(node::failure(&machine.name, &status)),
    }
}
