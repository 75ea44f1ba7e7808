//! `why`: explains why a task is where it is, or why it is pending.

use cell::live::view::Why;
use clap::Args;
use proto::explain::WhyQuery;
use proto::wire;

use crate::client::{Client, Repeat, answer};
use crate::failure::Failure;
use crate::options::Options;
use crate::output;

#[derive(Args, Debug)]
pub(crate) struct WhyArgs {
    /// Task to explain
    #[arg(value_name = "JOB/INDEX")]
    pub(super) task: String,
}

pub(crate) async fn run(
    args: &WhyArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let task = &args.task;
    if !task.contains('/') {
        let problem = format!("{task:?} does not name a task: write JOB/INDEX, such as {task}/0");
        return Err(Failure::BadInput(problem));
    }
    let query = WhyQuery { task: task.clone(), consistency: client.consistency() };
    let message = wire::WhyRequest::try_from(query)?;
    let why: Why = client
        .ask(Repeat::Freely, |mut service| {
            let message = message.clone();
            async move { answer(service.why(message).await) }
        })
        .await?;
    output::answer(options.json, &why, client::show::why)
}
