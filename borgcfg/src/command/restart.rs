//! `restart`: starts tasks of jobs again.

use std::collections::BTreeSet;

use cell::live::Op;
use clap::Args;
use client::Client;

use super::change::{Wish, change, read_names};
use super::wait::WaitArgs;
use crate::failure::Failure;
use crate::options::Options;
use crate::show;

#[derive(Args, Debug)]
pub(crate) struct RestartArgs {
    /// Jobs, or tasks as JOB/INDEX
    ///
    /// For a job that has ended, only the tasks that did not finish successfully run again.
    #[arg(value_name = "JOB[/INDEX]", required = true)]
    pub(super) names: Vec<String>,
    /// Let tasks change machines, leaving local persistent volumes behind
    #[arg(long)]
    leave_data: bool,
    #[command(flatten)]
    wait: WaitArgs,
}

pub(crate) async fn run(
    args: &RestartArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let wish = |(name, indexes): (String, Option<BTreeSet<u32>>)| {
        let said = match &indexes {
            None => {
                "its tasks start again, in a rolling restart if the job is still running".to_owned()
            }
            Some(indexes) => {
                let count = u64::try_from(indexes.len()).unwrap_or(u64::MAX);
                format!("{} started again", show::count(count, "task"))
            }
        };
        let op = Op::Restart { job: name.clone(), indexes, leaves_data: args.leave_data };
        Wish { name, op, place: None, text: move |_, _| said.clone() }
    };
    let wishes = read_names(&args.names)?.into_iter().map(wish).collect();
    change(wishes, "started again", &args.wait, options, client).await
}
