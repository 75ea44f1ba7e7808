//! `users`, `revoke` and `login`: people who belong to a cell, and the end of a membership.

use std::io::Read;
use std::path::{Path, PathBuf};

use cell::live::view::{Filter, JobStatus};
use cell::live::{Member, MemberChange, Op, Rejected};
use clap::{Args, Subcommand};
use client::{Client, Error, Session, Ticket};
use serde::Serialize;

use super::invite::{InviteArgs, invite};
use crate::failure::Failure;
use crate::login;
use crate::options::{self, Options};
use crate::output::{answer, note};

#[derive(Args, Debug)]
pub(crate) struct UsersArgs {
    #[command(subcommand)]
    command: UsersCommand,
}

#[derive(Debug, Subcommand)]
enum UsersCommand {
    /// Print a join token for `borgcfg login`
    ///
    /// Anyone who has the token can log in as the invited user, so treat it like a password.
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
    /// Also kill the revoked users' jobs
    ///
    /// By default, their jobs keep running, and the command lists them.
    #[arg(long)]
    kill_jobs: bool,
}

fn member(text: &str) -> Result<Member, String> {
    text.parse().map_err(|error: cell::spec::SpecError| error.problem)
}

pub(crate) async fn revoke(
    args: RevokeArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    if args.kill_jobs && !args.members.iter().any(|it| matches!(it, Member::User(_))) {
        return Err(Failure::BadInput("--kill-jobs: only users have jobs".to_owned()));
    }
    // Whoever revokes their own keys gets no answers afterwards.
    let mut owned = Vec::new();
    for member in &args.members {
        owned.push(living_jobs(client, member).await?);
    }
    let mut session = Session::open(client, options.user()?).await?;
    let mut lines = Vec::new();
    for (member, mut jobs) in args.members.iter().zip(owned) {
        match session.change(Op::Members(MemberChange::Revoke { member: member.clone() })).await {
            // The command may be repeated with `--kill-jobs`, as its first answer suggests.
            Err(Error::Rejected(Rejected::Unknown { .. }))
                if args.kill_jobs && !jobs.is_empty() => {}
            Err(error) => return Err(error.into()),
            Ok(_) => {}
        }
        if args.kill_jobs {
            // The user may have submitted more until now.
            jobs = living_jobs(session.client(), member).await?;
            for job in &jobs {
                match session.change(Op::Kill { job: job.clone(), indexes: None }).await {
                    Ok(_) | Err(Error::Rejected(Rejected::Ended(_))) => {}
                    Err(error) => {
                        return Err(Failure::from(error).and(&format!("{member} is revoked")));
                    }
                }
            }
        }
        let line = match (jobs.join(", "), args.kill_jobs) {
            (none, _) if none.is_empty() => format!("{member}: revoked"),
            (jobs, true) => format!("{member}: revoked, and these jobs are killed: {jobs}"),
            (jobs, false) => {
                format!("{member}: revoked; these jobs go on, unless you add --kill-jobs: {jobs}")
            }
        };
        if options.json && !jobs.is_empty() {
            note(&line);
        }
        lines.push(line);
    }
    answer(options.json, &args.members, |_| lines.join("\n"))
}

/// Returns the names of a user's jobs that have not ended.
async fn living_jobs(client: &mut Client, member: &Member) -> Result<Vec<String>, Failure> {
    let Member::User(user) = member else { return Ok(Vec::new()) };
    let filter = Filter { user: Some(user.clone()), ..Filter::default() };
    let (jobs, _) = client.list::<JobStatus>(&filter, usize::MAX).await?;
    Ok(jobs.into_iter().filter(|job| job.ended.is_none()).map(|job| job.name).collect())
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
