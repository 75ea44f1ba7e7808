//! `users`, `revoke` and `login`: people who belong to a cell, and the end of a membership.

use std::io::Read;
use std::path::{Path, PathBuf};

use cell::live::{Member, MemberChange, Op};
use clap::{Args, Subcommand};
use client::{Client, Session, Ticket};
use serde::Serialize;

use super::invite::{InviteArgs, invite};
use crate::failure::Failure;
use crate::login;
use crate::options::{self, Options};
use crate::output::answer;

#[derive(Args, Debug)]
pub(crate) struct UsersArgs {
    #[command(subcommand)]
    command: UsersCommand,
}

#[derive(Debug, Subcommand)]
enum UsersCommand {
    /// Print a join token for a user, who takes it to `borgcfg login`
    ///
    /// Whoever has the line can be that user: send it like a password.
    ///
    /// Example: borgcfg users invite ann > ann.txt
    Invite {
        /// User who is invited
        #[arg(value_name = "USER", value_parser = options::user)]
        name: String,
        #[command(flatten)]
        args: InviteArgs,
    },
}

pub(crate) async fn users(
    args: UsersArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let UsersCommand::Invite { name, args } = args.command;
    invite(Member::User(name), 1, &args, options, client).await
}

#[derive(Args, Debug)]
pub(crate) struct RevokeArgs {
    /// Members: machine/NAME, user/NAME or replica/NUMBER
    #[arg(value_name = "MEMBER", required = true, value_parser = member)]
    members: Vec<Member>,
}

fn member(text: &str) -> Result<Member, String> {
    text.parse().map_err(|error: cell::spec::SpecError| error.problem)
}

pub(crate) async fn revoke(
    args: RevokeArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let mut session = Session::open(client, options.user()?).await?;
    for member in &args.members {
        let change = MemberChange::Revoke { member: member.clone() };
        session.change(Op::Members(change)).await?;
    }
    answer(options.json, &args.members, |members| {
        let lines = members.iter().map(|member| format!("{member}: revoked"));
        lines.collect::<Vec<_>>().join("\n")
    })
}

#[derive(Args, Debug)]
pub(crate) struct LoginArgs {
    /// File with the join token; - is the standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,
}

/// Answer in JSON: the login.
#[derive(Debug, Serialize)]
struct LoggedIn {
    cell: String,
    member: Member,
    masters: Vec<String>,
}

pub(crate) async fn login(args: LoginArgs, options: &Options) -> Result<(), Failure> {
    let about = |problem: String| Failure::BadInput(format!("{}: {problem}", args.file.display()));
    let text = read(&args.file).map_err(|error| about(error.to_string()))?;
    let ticket: Ticket =
        text.parse().map_err(|error: cell::spec::SpecError| about(error.to_string()))?;
    if !matches!(ticket.member, Member::User(_)) {
        return Err(about(format!("invites {}, and not a user", ticket.member)));
    }
    let joined = login::join(&ticket).await?;
    let told = LoggedIn { cell: joined.cell, member: joined.member, masters: joined.masters };
    answer(options.json, &told, |told| {
        let LoggedIn { cell, member, masters } = told;
        format!("you are {member} in the cell {cell:?} at {}", masters.join(","))
    })
}

fn read(file: &Path) -> std::io::Result<String> {
    if file != Path::new("-") {
        return std::fs::read_to_string(file);
    }
    let mut text = String::new();
    std::io::stdin().read_to_string(&mut text)?;
    Ok(text)
}
