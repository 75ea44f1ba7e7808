//! Runs a command inside a task, with pipes or a terminal between it and its caller.

use std::future::pending;
use std::os::fd::AsFd;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;

use callers::Caller;
use cell::borglet::ExitCause;
use proto::limits::CHUNK_BYTES_MAX;
use proto::node::{ExecInput, ExecOutput};
use proto::wire;
use rustix::io::ioctl_fionread;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::ChildStdin;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::{Access, Service, internal};
use crate::container::Contained;
use crate::enter;
use crate::pty::Pty;

/// Size of one message with output, in bytes.
const PIECE_BYTES: usize = 64 << 10;

const _: () = assert!(PIECE_BYTES <= CHUNK_BYTES_MAX);

/// Character that ends the input of a program at a terminal: Ctrl-D.
const END_OF_INPUT: &[u8] = &[4];

type Outputs = ReceiverStream<Result<wire::ExecOutput, Status>>;

type Sender = mpsc::Sender<Result<wire::ExecOutput, Status>>;

impl Service {
    /// Finds the container that a user wants to enter.
    async fn entered(
        &self,
        caller: &Caller,
        user: &str,
        task: &str,
    ) -> Result<Arc<Contained>, Status> {
        caller.speaks_for(user)?;
        let named = task.to_owned();
        let contained = self.ask(move |machine| machine.running(&named)).await?;
        let contained = contained.ok_or_else(|| {
            Status::not_found(format!("{task} is not running on machine {}", self.host.name))
        })?;
        self.check(caller, user, Access::Enter, &contained.record)?;
        Ok(contained)
    }

    pub(super) async fn run_command(
        &self,
        caller: &Caller,
        who: &str,
        mut inputs: Streaming<wire::ExecInput>,
    ) -> Result<Outputs, Status> {
        let first =
            inputs.message().await?.ok_or_else(|| Status::invalid_argument("no command"))?;
        let ExecInput::Start { user, task, command, terminal } = first.try_into()? else {
            return Err(Status::invalid_argument(
                "field `start`: is missing from the first message",
            ));
        };
        let contained = self.entered(caller, &user, &task).await;
        self.note(who, &user, "exec", &task, contained.as_ref().err());
        let contained = contained?;
        let (sender, receiver) = mpsc::channel(4);
        let failed = |error| internal(format!("{error:#}"));
        match terminal {
            None => {
                let child = enter::start(&self.host, &contained, &command, Stdio::piped).await;
                tokio::spawn(by_pipes(child.map_err(failed)?, inputs, sender));
            }
            Some(terminal) => {
                let begun = enter::at_terminal(&self.host, &contained, &command, &terminal).await;
                let (child, pty) = begun.map_err(failed)?;
                tokio::spawn(by_terminal(child, pty, inputs, sender));
            }
        }
        Ok(ReceiverStream::new(receiver))
    }
}

/// The way by which input reaches a command.
enum To<'a> {
    Pipe(Option<ChildStdin>),
    Terminal(&'a Pty),
}

impl To<'_> {
    async fn write(&mut self, data: &[u8]) {
        match self {
            Self::Pipe(pipe) => {
                if let Some(to) = pipe
                    && to.write_all(data).await.is_err()
                {
                    *pipe = None;
                }
            }
            // The command has ended if this fails, and its caller will hear of it.
            Self::Terminal(pty) => drop(pty.write_all(data).await),
        }
    }
}

/// Passes a caller's input on, until the caller goes away.
async fn feed(mut inputs: Streaming<wire::ExecInput>, mut to: To<'_>) {
    while let Ok(Some(input)) = inputs.message().await {
        match ExecInput::try_from(input) {
            Ok(ExecInput::Stdin(data)) => to.write(&data).await,
            Ok(ExecInput::StdinEnds) => match &mut to {
                To::Pipe(pipe) => *pipe = None,
                To::Terminal(_) => to.write(END_OF_INPUT).await,
            },
            Ok(ExecInput::Resize(size)) => {
                if let To::Terminal(pty) = &to {
                    let _ = pty.resize(size);
                }
            }
            Ok(ExecInput::Start { .. }) | Err(_) => return,
        }
    }
}

/// Carries the streams of a command with pipes, until the command ends or its caller goes away.
async fn by_pipes(mut child: enter::Child, inputs: Streaming<wire::ExecInput>, sender: Sender) {
    let (stdin, mut stdout, mut stderr) = child.streams();
    let said = async {
        let carried = async {
            tokio::join!(
                carry(&mut stdout, &sender, ExecOutput::Stdout),
                carry(&mut stderr, &sender, ExecOutput::Stderr)
            );
            pending().await
        };
        // The streams may stay open after the end of the command: a process that it left in the
        // background has them too.
        let exit = tokio::select! {
            exit = child.wait() => exit,
            never = carried => never,
        };
        tokio::join!(
            carry_rest(&mut stdout, &sender, ExecOutput::Stdout),
            carry_rest(&mut stderr, &sender, ExecOutput::Stderr)
        );
        exit
    };
    tokio::select! {
        exit = said => tell(exit, &sender).await,
        // Dropping `child` ends the command.
        () = feed(inputs, To::Pipe(stdin)) => {}
        // A command that reads no input must not keep its caller's end from being seen.
        () = sender.closed() => {}
    }
}

/// Carries the streams of a command at a terminal, until the command ends or its caller goes away.
async fn by_terminal(
    mut child: enter::Child,
    pty: Pty,
    inputs: Streaming<wire::ExecInput>,
    sender: Sender,
) {
    let said = async {
        let carried = async {
            let mut piece = vec![0; PIECE_BYTES];
            // Wait for room in the queue first, so that what was read is sent at once.
            while let Ok(room) = sender.reserve().await
                && let Ok(count @ 1..) = pty.read(&mut piece).await
                && let Ok(output) = ExecOutput::Stdout(piece[..count].to_vec()).try_into()
            {
                room.send(Ok(output));
            }
            pending().await
        };
        let exit = tokio::select! {
            exit = child.wait() => exit,
            never = carried => never,
        };
        let mut piece = vec![0; PIECE_BYTES];
        // A process in the background may go on writing, so this does not wait for an end. The kernel
        // keeps a few kilobytes at most.
        while let Ok(count @ 1..) = pty.read_now(&mut piece)
            && let Ok(output) = ExecOutput::Stdout(piece[..count].to_vec()).try_into()
            && sender.send(Ok(output)).await.is_ok()
        {}
        exit
    };
    tokio::select! {
        exit = said => tell(exit, &sender).await,
        () = feed(inputs, To::Terminal(&pty)) => {}
        () = sender.closed() => {}
    }
    // End all that still runs before the terminal hangs up: the shell would end first, and its
    // processes could no longer be told from others.
    drop(child);
}

/// Tells the caller how the command ended.
async fn tell(exit: std::io::Result<ExitStatus>, sender: &Sender) {
    let cause = match exit.map(|status| status.code()) {
        Ok(Some(0)) => ExitCause::Finished,
        Ok(Some(code)) => ExitCause::Failed { code },
        Ok(None) | Err(_) => ExitCause::Lost,
    };
    if let Ok(output) = ExecOutput::Exit(cause).try_into() {
        let _ = sender.send(Ok(output)).await;
    }
}

/// Sends a command's output until the stream ends. Nothing is lost if the future is dropped before.
async fn carry(
    from: &mut Option<impl AsyncRead + Unpin>,
    sender: &Sender,
    wrap: fn(Vec<u8>) -> ExecOutput,
) {
    let Some(from) = from else { return };
    let mut piece = vec![0; PIECE_BYTES];
    // Wait for room in the queue first, so that what was read is sent at once.
    while let Ok(room) = sender.reserve().await
        && let Ok(count @ 1..) = from.read(&mut piece).await
        && let Ok(output) = wire::ExecOutput::try_from(wrap(piece[..count].to_vec()))
    {
        room.send(Ok(output));
    }
}

/// Sends the output that is in the pipe now, but nothing that is written later.
async fn carry_rest(
    from: &mut Option<impl AsyncRead + AsFd + Unpin>,
    sender: &Sender,
    wrap: fn(Vec<u8>) -> ExecOutput,
) {
    let byte_count = from.as_ref().and_then(|it| ioctl_fionread(it).ok()).unwrap_or(0);
    carry(&mut from.as_mut().map(|it| it.take(byte_count)), sender, wrap).await;
}
