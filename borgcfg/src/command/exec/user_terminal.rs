//! The user's terminal, while a command inside a task has it.
//!
//! The user's terminal then passes everything on, Ctrl-C included, and the command's own terminal acts
//! on it. The settings are put back however the command ends.

use std::io::{stdin, stdout};

use proto::node::{ExecInput, Size};
use proto::wire;
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

/// Size that is assumed where there is no terminal: that of the first ones.
const USUAL: Size = Size { rows: 24, columns: 80 };

/// The user's terminal, until this is dropped.
pub(super) struct Lent {
    before: Termios,
}

impl Lent {
    /// Makes the terminal pass everything on; `None` if the standard input is no terminal.
    pub(super) fn begin() -> Option<Self> {
        let before = tcgetattr(stdin()).ok()?;
        let mut raw = before.clone();
        raw.make_raw();
        tcsetattr(stdin(), OptionalActions::Now, &raw).ok()?;
        Some(Self { before })
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        // If this fails, the terminal has gone.
        let _ = tcsetattr(stdin(), OptionalActions::Now, &self.before);
    }
}

/// Returns the size of the user's terminal.
pub(super) fn size() -> Size {
    let found = tcgetwinsize(stdout()).or_else(|_| tcgetwinsize(stdin()));
    let found = found.map(|it| Size { rows: it.ws_row.into(), columns: it.ws_col.into() });
    found.ok().filter(|size| size.rows > 0 && size.columns > 0).unwrap_or(USUAL)
}

/// Sends the size of the user's terminal whenever it changes.
pub(super) async fn tell_sizes(sender: mpsc::Sender<wire::ExecInput>) {
    let Ok(mut changes) = signal(SignalKind::window_change()) else { return };
    loop {
        // The size may have changed before anybody listened.
        let Ok(input) = wire::ExecInput::try_from(ExecInput::Resize(size())) else { return };
        if sender.send(input).await.is_err() || changes.recv().await.is_none() {
            return;
        }
    }
}

/// Waits until another program tells this one to end. Returns the number of the signal.
pub(crate) async fn told_to_end() -> i32 {
    let kinds = [
        SignalKind::hangup(),
        SignalKind::interrupt(),
        SignalKind::quit(),
        SignalKind::terminate(),
    ];
    let (sender, mut told) = mpsc::channel(1);
    for kind in kinds {
        let sender = sender.clone();
        tokio::spawn(async move {
            if let Ok(mut signals) = signal(kind)
                && signals.recv().await.is_some()
            {
                let _ = sender.send(kind.as_raw_value()).await;
            }
        });
    }
    // A sender stays here, so that the channel is never closed.
    told.recv().await.unwrap_or(0)
}
