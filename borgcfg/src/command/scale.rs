//! `scale` gives a job another number of tasks, and `why-scale` explains the autoscaler's decisions.

use cell::live::Op;
use cell::live::view::WhyScale;
use clap::Args;
use client::{Client, Repeat};
use proto::explain::JobQuery;
use proto::wire;

use super::change::{Wish, change};
use super::wait::WaitArgs;
use crate::failure::Failure;
use crate::options::Options;
use crate::output::answer;
use crate::show::{self, Column};

#[derive(Args, Debug)]
pub(crate) struct ScaleArgs {
    /// Job or alloc set to change
    #[arg(value_name = "JOB")]
    pub(super) job: String,
    /// New number of tasks; 0 pauses the job
    #[arg(value_name = "COUNT")]
    count: u32,
    #[command(flatten)]
    wait: WaitArgs,
}

#[derive(Args, Debug)]
pub(crate) struct WhyScaleArgs {
    /// Autoscaled job (one whose spec has `scale` or `auto`)
    #[arg(value_name = "JOB")]
    pub(super) job: String,
}

pub(crate) async fn run(
    args: &ScaleArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let before = client.spec(&args.job).await?.count;
    let text =
        |_, _| format!("from {} to {}", show::grouped(before), show::count(args.count, "task"));
    let op = Op::Scale { job: args.job.clone(), count: args.count, why: String::new() };
    let wish = Wish { name: args.job.clone(), op, place: None, text };
    change(vec![wish], "changed", &args.wait, options, client).await
}

pub(crate) async fn why(
    args: &WhyScaleArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let message = wire::JobRequest::try_from(JobQuery {
        job: args.job.clone(),
        consistency: client.consistency(),
    })?;
    let why = client.ask(Repeat::Freely, |mut service| {
        let message = message.clone();
        async move { client::answer(service.why_scale(message).await) }
    });
    answer(options.json, &why.await?, |why: &WhyScale| {
        let head = format!("{} has {}", args.job, show::count(why.count, "task"));
        let Some(at) = why.at else {
            return format!("{head}; the leader has not measured them for long enough");
        };
        let or_dash = |it: &Option<String>| it.clone().unwrap_or_else(|| "-".to_owned());
        let rows = why.measures.iter().map(|it| {
            vec![it.field.clone(), it.target.clone(), or_dash(&it.measured), or_dash(&it.proposed)]
        });
        let table =
            show::table(&["field", "target", "measured", "proposed"].map(Column::Words), rows);
        format!(
            "{head}; the last decision was {} ago\n{table}\n{}",
            show::since(at, show::now()),
            why.decisions.join("\n")
        )
    })
}
