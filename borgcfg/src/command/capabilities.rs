//! `capabilities`: what a user may do beyond their own jobs.

use std::collections::BTreeSet;

use cell::live::{Capability, Op};
use clap::Args;
use client::{Client, Session};
use serde::Serialize;

use crate::failure::Failure;
use crate::options::{self, Options};
use crate::output::answer;

#[derive(Args, Debug)]
pub(crate) struct CapabilitiesArgs {
    /// User whose permissions are set
    #[arg(value_name = "USER", value_parser = options::user)]
    owner: String,
    /// Permissions to grant; list none to remove all
    ///
    /// `any-job`: change and kill any user's jobs.
    ///
    /// `quota`: grant quota and permissions.
    ///
    /// `machines`: add, drain and remove machines.
    ///
    /// `monitoring`: submit jobs in the monitoring priority band.
    ///
    /// `cell`: change settings, replicas and members, and restore the cell.
    ///
    /// `read-all`: read the specs of all jobs.
    #[arg(value_name = "PERMISSION", value_parser = capability)]
    capabilities: Vec<Capability>,
}

/// Answer in JSON: the capabilities that the user has now.
#[derive(Debug, Serialize)]
struct Given {
    user: String,
    capabilities: BTreeSet<Capability>,
}

fn capability(text: &str) -> Result<Capability, String> {
    Capability::ALL.into_iter().find(|it| it.name() == text).ok_or_else(|| {
        format!("expected one of {}", Capability::ALL.map(Capability::name).join(", "))
    })
}

pub(crate) async fn run(
    args: CapabilitiesArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let CapabilitiesArgs { owner, capabilities } = args;
    let given = Given { user: owner, capabilities: capabilities.into_iter().collect() };
    let op =
        Op::SetCapabilities { user: given.user.clone(), capabilities: given.capabilities.clone() };
    Session::open(client, options.user()?).await?.change(op).await?;
    answer(options.json, &given, |given| {
        let names: Vec<&str> = given.capabilities.iter().map(|it| it.name()).collect();
        let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        format!("{}: {names}", given.user)
    })
}
