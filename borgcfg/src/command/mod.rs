//! Commands, one file each; those that change jobs share one.
//!
//! In: arguments and a client. Out: a printed answer. JSON answers are the structs of
//! `cell::live::view` and `proto::operate`, field by field, or structs that the command's file
//! declares.

pub(crate) mod apply;
pub(crate) mod capabilities;
pub(crate) mod change;
pub(crate) mod completions;
pub(crate) mod dev;
pub(crate) mod events;
pub(crate) mod exec;
pub(crate) mod export;
pub(crate) mod file;
pub(crate) mod fits;
pub(crate) mod history;
pub(crate) mod import;
pub(crate) mod invite;
pub(crate) mod logs;
pub(crate) mod machines;
pub(crate) mod members;
pub(crate) mod queue;
pub(crate) mod quota;
pub(crate) mod render;
pub(crate) mod repack;
pub(crate) mod replicas;
pub(crate) mod restart;
pub(crate) mod run;
pub(crate) mod scale;
pub(crate) mod schema;
pub(crate) mod script;
pub(crate) mod security;
pub(crate) mod services;
pub(crate) mod settings;
pub(crate) mod status;
pub(crate) mod top;
pub(crate) mod wait;
pub(crate) mod wait_for;
pub(crate) mod web;
pub(crate) mod why;

use client::Client;

use crate::args::Command;
use crate::failure::Failure;
use crate::job_numbers::{self, ArrayTask};
use crate::options::Options;

/// Refuses a command that the cell's rules do not have yet. An older master would only say that a permission is missing.
async fn require_rules(rules: u32, purpose: &str, client: &mut Client) -> Result<(), Failure> {
    if client.extended().await?.is_some_and(|status| status.rules >= rules) {
        return Ok(());
    }
    Err(Failure::Failed(format!(
        "the cell cannot {purpose} until all replicas of its master run release 0.{rules} or later"
    )))
}

/// Replaces job numbers in a command's arguments by the jobs' names.
#[expect(clippy::wildcard_enum_match_arm, reason = "most commands name no job")]
async fn resolve_job_numbers(command: &mut Command, client: &mut Client) -> Result<(), Failure> {
    use ArrayTask::{Itself, Refused, WholeArray};
    let (arguments, array_task) = match command {
        Command::Kill(args) => (args.names.iter_mut().collect(), Itself),
        Command::Restart(args) => (args.names.iter_mut().collect(), Itself),
        Command::Why(args) => (vec![&mut args.task], Itself),
        Command::Exec(args) => (vec![&mut args.task], Itself),
        Command::Logs(args) if args.earlier.is_none() => (vec![&mut args.name], Itself),
        Command::Status(args) => (args.job.iter_mut().collect(), WholeArray),
        // A job that is still to come can only be known by its name.
        Command::Wait(args) if !args.appear => (args.names.iter_mut().collect(), WholeArray),
        Command::Events(args) => (args.job_mut().into_iter().collect(), WholeArray),
        Command::History(args) => (vec![&mut args.job], WholeArray),
        Command::WhyScale(args) => (vec![&mut args.job], WholeArray),
        Command::Endpoints(args) => (vec![&mut args.name], WholeArray),
        Command::Fits(args) if !std::path::Path::new(&args.job).is_file() => {
            (vec![&mut args.job], WholeArray)
        }
        Command::Update(args) => (args.undo.iter_mut().chain(&mut args.job).collect(), Refused),
        Command::Scale(args) => (vec![&mut args.job], Refused),
        Command::Promote(args) => (vec![&mut args.job], Refused),
        _ => return Ok(()),
    };
    job_numbers::resolve(arguments, array_task, client).await
}

/// Runs a command.
pub(crate) async fn run(
    mut command: Command,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    resolve_job_numbers(&mut command, client).await?;
    match command {
        Command::Submit(args) => change::submit(&args, options, client).await,
        Command::Run(args) => run::run(args, options, client).await,
        Command::Status(args) => status::run(&args, options, client).await,
        Command::Update(args) => change::update(&args, options, client).await,
        Command::Apply(args) => apply::apply(&args, options, client).await,
        Command::Diff(args) => apply::diff(&args, options, client).await,
        Command::Wait(args) => wait_for::run(&args, client).await,
        Command::Kill(args) => change::kill(&args, options, client).await,
        Command::Restart(args) => restart::run(&args, options, client).await,
        Command::Scale(args) => scale::run(&args, options, client).await,
        Command::WhyScale(args) => scale::why(&args, options, client).await,
        Command::History(args) => history::show(&args, options, client).await,
        Command::Promote(args) => history::promote(&args, options, client).await,
        Command::Services => services::list(options, client).await,
        Command::Endpoints(args) => services::endpoints(&args, options, client).await,
        Command::Why(args) => why::run(&args, options, client).await,
        Command::Queue => queue::run(options, client).await,
        Command::Fits(args) => fits::run(&args, options, client).await,
        Command::Machines(args) => machines::run(args, options, client).await,
        Command::Repack(args) => repack::run(&args, options, client).await,
        Command::Quota(args) => quota::run(args, options, client).await,
        Command::Capabilities(args) => capabilities::run(args, options, client).await,
        Command::Settings(args) => settings::run(&args, options, client).await,
        Command::Events(args) => events::run(&args, options, client).await,
        Command::Logs(args) => logs::run(&args, options, client).await,
        Command::Exec(args) => exec::run(args, options, client).await,
        Command::Top(args) => top::run(&args, options, client).await,
        Command::Web(args) => web::run(&args, options, client).await,
        Command::Dev(args) => dev::run(args, options).await,
        Command::Checkpoint(args) => file::checkpoint(&args, options, client).await,
        Command::Export(args) => export::run(&args, options, client).await,
        Command::Restore(args) => file::restore(&args, options, client).await,
        Command::Replicas(args) => replicas::run(args, options, client).await,
        Command::Users(args) => members::users(args, options, client).await,
        Command::Login(args) => members::login(args, options).await,
        Command::Revoke(args) => members::revoke(args, options, client).await,
        Command::Security(args) => security::run(&args, options, client).await,
        Command::Completions(args) => completions::run(&args, options).await,
        Command::Import(args) => import::run(args, options),
        Command::Schema(args) => schema::run(&args),
        Command::Render(args) => render::run(&args).await,
    }
}
