//! `history` and `promote`: the releases of a job.

use cell::live::view::{Versions, differences};
use cell::live::{Op, ReleaseStep};
use clap::Args;
use client::{Client, Repeat};
use proto::explain::JobQuery;
use proto::wire;

use super::apply::difference;
use super::change::{Wish, change};
use super::wait::WaitArgs;
use crate::failure::Failure;
use crate::options::Options;
use crate::output::answer;
use crate::show;

#[derive(Args, Debug)]
pub(crate) struct HistoryArgs {
    /// Job to show
    #[arg(value_name = "JOB")]
    pub(super) job: String,
}

#[derive(Args, Debug)]
pub(crate) struct PromoteArgs {
    /// Job whose update to continue
    #[arg(value_name = "JOB")]
    pub(super) job: String,
    #[command(flatten)]
    wait: WaitArgs,
}

/// Asks for the last specs of a job.
pub(super) async fn versions(job: &str, client: &mut Client) -> Result<Versions, client::Error> {
    let message = wire::JobRequest::try_from(JobQuery {
        job: job.to_owned(),
        consistency: client.consistency(),
    })?;
    let versions = client.ask(Repeat::Freely, |mut service| {
        let message = message.clone();
        async move { client::answer(service.history(message).await) }
    });
    versions.await
}

pub(crate) async fn show(
    args: &HistoryArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    answer(options.json, &versions(&args.job, client).await?, |Versions { versions }| {
        let mut lines = Vec::new();
        for (number, it) in versions.iter().enumerate() {
            let by = it.by.as_deref().unwrap_or("the cell, which gave the update up");
            lines.push(format!("version {}, {}, by {by}", it.version, show::minute(it.at)));
            let changes =
                versions[..number].last().map(|before| differences(&before.spec, &it.spec));
            lines.extend(changes.iter().flatten().map(|it| format!("  {}", difference(it))));
        }
        lines.join("\n")
    })
}

pub(crate) async fn promote(
    args: &PromoteArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let op = Op::Release { job: args.job.clone(), step: ReleaseStep::Promote };
    let text = |_, version| format!("version {version} goes to all tasks");
    change(
        vec![Wish { name: args.job.clone(), op, place: None, text }],
        "promoted",
        &args.wait,
        options,
        client,
    )
    .await
}
