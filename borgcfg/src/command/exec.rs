//! `exec`: runs a command inside a running task, with the standard streams and the exit code of
//! this program.
//!
//! A command that is typed at a terminal gets one, too. `user_terminal` lends it the user's.

mod user_terminal;

use std::io::{ErrorKind, IsTerminal};

use cell::borglet::ExitCause;
use cell::live::view::describe_exit;
use clap::Args;
use client::Client;
use proto::node::{ExecInput, ExecOutput, LogStream, NODE_VERSION, Terminal, version_of};
use proto::wire;
use tokio::io::AsyncReadExt;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

pub(super) use self::user_terminal::told_to_end;
use self::user_terminal::{Lent, size, tell_sizes};
use super::logs::put;
use crate::failure::Failure;
use crate::node;
use crate::options::Options;
use crate::output::note;

/// Maximum number of bytes to read from the standard input at once.
const PIECE_BYTES: usize = 16 << 10;

#[derive(Args, Debug)]
pub(crate) struct ExecArgs {
    /// Allocate a terminal for the command
    ///
    /// This is automatic if standard input, output and error are all terminals.
    #[arg(long, short)]
    tty: bool,
    /// Accepted for kubectl compatibility; standard input is always forwarded
    #[arg(long, short = 'i')]
    stdin: bool,
    /// Task to run the command in
    #[arg(value_name = "JOB/INDEX")]
    pub(super) task: String,
    /// Program and its arguments
    #[arg(value_name = "COMMAND", required = true, trailing_var_arg = true)]
    command: Vec<String>,
}

/// Returns whether a person types the input and reads all of the output.
fn is_at_terminal() -> bool {
    std::io::stdin().is_terminal()
        && std::io::stdout().is_terminal()
        && std::io::stderr().is_terminal()
}

pub(crate) async fn run(
    args: ExecArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let ExecArgs { tty, stdin: _, task, command } = args;
    let code = attached(task, command, tty, options, client).await?;
    // End at once: reading of the standard input may still be waiting for somebody to type.
    std::process::exit(code)
}

/// Runs a command inside a task with this program's streams, and returns its exit code.
pub(super) async fn attached(
    task: String,
    command: Vec<String>,
    tty: bool,
    options: &Options,
    client: &mut Client,
) -> Result<i32, Failure> {
    let machine = node::machine_of(client, &task).await?;
    let is_wanted = tty || is_at_terminal();
    let terminal = is_wanted.then(|| {
        let term = std::env::var("TERM").unwrap_or_default();
        Terminal { term, size: size() }
    });
    let start = ExecInput::Start { user: options.user()?.to_owned(), task, command, terminal };
    let (sender, inputs) = mpsc::channel(4);
    // The queue has room for the first message.
    let _ = sender.send(wire::ExecInput::try_from(start)?).await;
    let begin = async {
        let mut borglet = node::connect(&machine).await?;
        let outputs = borglet.exec(ReceiverStream::new(inputs)).await;
        outputs.map_err(|status| node::failure(&machine.name, &status))
    };
    let outputs = node::within(options.timeout(), &machine.name, begin).await?;
    let has_terminal = is_wanted && version_of(&outputs) >= NODE_VERSION;
    if is_wanted && !has_terminal {
        let name = &machine.name;
        note(&format!(
            "the borglet of machine {name} is of an early version: the command gets no terminal"
        ));
    }
    let lent = if has_terminal { Lent::begin() } else { None };
    tokio::spawn(feed(sender.clone()));
    if has_terminal {
        tokio::spawn(tell_sizes(sender));
    }
    let ended = tokio::select! {
        ended = converse(outputs.into_inner(), &machine.name) => ended,
        signal = told_to_end(), if lent.is_some() => Ok(128 + signal),
    };
    // Gives the user's terminal back, before anything else is printed.
    drop(lent);
    ended
}

/// Prints the command's output until it ends. Returns its exit code.
async fn converse(mut outputs: Streaming<wire::ExecOutput>, machine: &str) -> Result<i32, Failure> {
    loop {
        let output = outputs.message().await.map_err(|it| node::failure(machine, &it))?;
        let Some(output) = output else {
            return Err(Failure::Failed(
                "the output broke off before the command ended: the task may have ended".to_owned(),
            ));
        };
        let written = match output.try_into()? {
            ExecOutput::Stdout(data) => put(LogStream::Stdout, &data),
            ExecOutput::Stderr(data) => put(LogStream::Stderr, &data),
            ExecOutput::Exit(ExitCause::Finished) => return Ok(0),
            ExecOutput::Exit(ExitCause::Failed { code }) => return Ok(code),
            ExecOutput::Exit(cause) => return Err(Failure::Failed(describe_exit(&cause))),
        };
        match written {
            Ok(()) => {}
            // The reader has closed the pipe because it has seen enough.
            Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(0),
            Err(error) => {
                return Err(Failure::Failed(format!("cannot write the output: {error}")));
            }
        }
    }
}

/// Passes the standard input on. The stream stays open after the end of the input, because the
/// borglet gives the command up when the stream ends.
async fn feed(sender: mpsc::Sender<wire::ExecInput>) {
    let mut stdin = tokio::io::stdin();
    let mut piece = vec![0; PIECE_BYTES];
    loop {
        let count = stdin.read(&mut piece).await.unwrap_or(0);
        let input = match count {
            0 => ExecInput::StdinEnds,
            _ => ExecInput::Stdin(piece[..count].to_vec()),
        };
        let Ok(input) = wire::ExecInput::try_from(input) else { return };
        if sender.send(input).await.is_err() {
            return;
        }
        if count == 0 {
            return sender.closed().await;
        }
    }
}
