//! `services` and `endpoints`: the jobs that have ports, and where their tasks listen.

use cell::directory::{Directory, Endpoint, Scope, Service, ServicePort};
use clap::Args;
use client::{Client, Services};
use serde::Serialize;

use crate::failure::Failure;
use crate::options::Options;
use crate::output::{answer, say};
use crate::show::{self, Column};

#[derive(Args, Debug)]
pub(crate) struct EndpointsArgs {
    /// Job name, or a service name that several jobs share
    #[arg(value_name = "JOB")]
    pub(super) name: String,
    /// Print the endpoints again after every change
    ///
    /// With --json, each update is one line.
    #[arg(long, short)]
    follow: bool,
}

/// Answer in JSON.
#[derive(Debug, Serialize)]
struct Listed<'a> {
    /// Index of the log entry as of which the list holds.
    index: u64,
    services: Vec<&'a Service>,
}

fn listed(directory: &Directory) -> Listed<'_> {
    Listed { index: directory.index, services: directory.services().map(|it| &**it).collect() }
}

pub(crate) async fn list(options: &Options, client: &mut Client) -> Result<(), Failure> {
    let directory = Services::list(client, Scope::ALL).await?;
    answer(options.json, &listed(&directory), |Listed { services, .. }| {
        if services.is_empty() {
            return "no job has ports; `container: { ports: { http: 0 } }` makes a job a service"
                .to_owned();
        }
        let rows = services.iter().map(|it| {
            let ready = it.endpoints.iter().filter(|it| it.is_ready() && !it.is_unsure).count();
            let ports: Vec<String> = it.ports.iter().map(|one| port(it, one)).collect();
            vec![
                it.name.clone(),
                it.user.clone(),
                it.job.clone(),
                format!("{ready}/{}", it.count),
                ports.join(", "),
            ]
        });
        show::table(&["service", "user", "job", "ready", "ports"].map(Column::Words), rows)
    })
}

fn port(service: &Service, port: &ServicePort) -> String {
    let public = port.public.map(|number| format!(" (public {number})")).unwrap_or_default();
    match if service.is_headless { port.fixed } else { port.number } {
        Some(number) => format!("{} {number}{public}", port.name),
        None => format!("{} by SRV{public}", port.name),
    }
}

pub(crate) async fn endpoints(
    args: &EndpointsArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let mut watch = Services::follow(Scope { names: vec![args.name.clone()], ..Scope::default() });
    let mut shown = watch.next(client).await?;
    if shown.services().next().is_none() {
        let why = if client.job(&args.name).await?.ended.is_some() {
            "has ended"
        } else {
            "has no `container.ports`"
        };
        return Err(Failure::Failed(format!(
            "job {} {why}; `borgcfg services` lists the services",
            args.name
        )));
    }
    if !args.follow {
        return answer(options.json, &listed(&shown), tasks);
    }
    loop {
        say(&match options.json {
            true => serde_json::to_string(&listed(&shown))
                .map_err(|it| Failure::Failed(it.to_string()))?,
            false => format!("{}\n{}\n", show::time(show::now()), tasks(&listed(&shown))),
        })?;
        let before = shown.clone();
        while shown.services().eq(before.services()) {
            shown = watch.next(client).await?;
        }
    }
}

fn tasks(listed: &Listed<'_>) -> String {
    let row = |job: &Service, it: &Endpoint| {
        let state = match (it.is_terminating, it.is_serving) {
            (true, _) => "terminating",
            (false, true) => "ready",
            (false, false) => "not ready",
        };
        let doubt = if it.is_unsure { ", unsure: its machine is silent" } else { "" };
        let ports: Vec<String> =
            it.ports.iter().map(|(name, port)| format!("{name} {port}")).collect();
        vec![
            format!("{}/{}", job.job, it.index),
            it.host.clone(),
            ports.join(", "),
            format!("{state}{doubt}"),
        ]
    };
    let rows: Vec<_> = listed
        .services
        .iter()
        .flat_map(|job| job.endpoints.iter().map(|it| row(job, it)))
        .collect();
    if rows.is_empty() {
        return "no task runs".to_owned();
    }
    show::table(&["task", "address", "ports", "state"].map(Column::Words), rows)
}
