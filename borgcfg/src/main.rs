//! `borgcfg`, the command line for a cell's users and operators.
//!
//! The program reads a command line and job files (by `jobfile`), asks the master (by `client`), and
//! prints the answer as a table or as JSON, or one line that says what went wrong. It never decides
//! anything about the cell, and knows only what replicas and borglets answer.
//!
//! - `args`: the command line; `options`: what every command takes.
//! - `command`: the commands, one file each.
//! - `failure`: everything that can go wrong, as one line and an exit code. `nearest` adds the
//!   existing name that the user may have meant.
//! - `job_numbers`: job numbers in the place of names.
//! - `jsonnet`: job files that compute.
//! - `sbatch`: batch scripts of Slurm as jobs. `submitter`: what such a job takes from its user.
//! - `node`: client of a machine's borglet, for `logs`, `exec` and `top`.
//! - `task_list`: tasks with their typed causes. `released` recognises the causes of an old master.
//! - `output`: printing. The words for amounts, times and states are those of `client::show`.
//!
//! The tests start `borgmaster` and `loadgen` from their own target folder, and a master that
//! answers by a script.

mod args;
mod command;
mod failure;
mod help;
mod job_numbers;
mod jsonnet;
mod nearest;
mod node;
mod options;
mod output;
mod released;
mod sbatch;
mod submitter;
mod task_list;

use std::process::ExitCode;

use client::{self, Client, login, show};

use crate::args::{Cli, Command};
use crate::failure::Failure;

fn main() -> ExitCode {
    let cli: Cli = terminal::parse(&help::LAYOUT);
    let _protection = user_files::Protection::begin();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let done = match runtime {
        Ok(runtime) => {
            let done = runtime.block_on(run(cli));
            // Do not wait for a thread that reads what nobody types any more.
            runtime.shutdown_background();
            done
        }
        Err(error) => Err(Failure::Failed(format!("cannot start: {error}"))),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            output::note(&failure.to_string());
            failure.exit_code()
        }
    }
}

async fn run(cli: Cli) -> Result<(), Failure> {
    let Cli { options, command } = cli;
    let is_local = matches!(
        command,
        Command::Import(_)
            | Command::Schema(_)
            | Command::Render(_)
            | Command::Completions(_)
            | Command::Dev(_)
    );
    if !is_local {
        options.choose_login()?;
    }
    let of_script = options.script_config().filter(|_| matches!(command, Command::Submit(_)));
    let lacks_credential = of_script.is_none() && options.script_config().is_some();
    let mut client = Client::new(of_script.unwrap_or_else(|| options.config()));
    match command::run(command, &options, &mut client).await {
        Err(Failure::Rejected(rejected)) => Err(nearest::hint(rejected, &mut client).await),
        Err(failure @ Failure::Unanswered(_)) if lacks_credential => {
            Err(failure.and("inside a batch script, only `submit` finds the cell by itself"))
        }
        done => done,
    }
}
