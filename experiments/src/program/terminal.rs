//! The output of the program. Results go to standard output. Progress goes to standard error, if that is a terminal.

use std::fmt;
use std::io::{IsTerminal, Write};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Context;
use fauxmaster::progress::{Line, long_step};
use indicatif::{HumanDuration, ProgressBar, ProgressState, ProgressStyle};
use serde::Serialize;

use crate::output::json;
use crate::progress::Progress;

/// Progress bar, shown only if standard error is a terminal. Dropping the bar removes it.
#[derive(Debug)]
pub(crate) struct Bar {
    bar: Option<ProgressBar>,
    /// The time from the beginning until the count last changed.
    counted_after: Arc<Mutex<Duration>>,
    /// Keeps the reading of a trace from drawing over the bar.
    _line: Option<Line>,
}

impl Bar {
    /// Starts a bar that counts `what`.
    pub(crate) fn new(what: &str) -> Self {
        if !std::io::stderr().is_terminal() {
            return Self::hidden();
        }
        let template =
            format!("{{bar:30}} {{pos}}/{{len}} {what}, {{elapsed}}{{left}}{{step}}: {{msg}}");
        let style = ProgressStyle::with_template(&template).expect("a constant but for a noun");
        let counted_after: Arc<Mutex<Duration>> = Arc::default();
        let shared = Arc::clone(&counted_after);
        let style =
            style.with_key("left", move |state: &ProgressState, out: &mut dyn fmt::Write| {
                let counted_after = *shared.lock().unwrap_or_else(PoisonError::into_inner);
                if let Some(left) = time_left(state.fraction(), counted_after, state.elapsed()) {
                    let _ = write!(out, ", about {:#} left", HumanDuration(left));
                }
            });
        // One replay of a long trace can take an hour.
        let style = style.with_key("step", |_: &ProgressState, out: &mut dyn fmt::Write| {
            if let Some(step) = long_step() {
                let _ = write!(out, " ({step})");
            }
        });
        let bar = ProgressBar::no_length().with_style(style);
        // Keeps the elapsed time moving during a trial, which may take many seconds.
        bar.enable_steady_tick(Duration::from_secs(1));
        Self { bar: Some(bar), counted_after, _line: Line::take() }
    }

    /// Makes a bar that never shows.
    pub(crate) fn hidden() -> Self {
        Self { bar: None, counted_after: Arc::default(), _line: None }
    }

    /// Shows how far the work is.
    pub(crate) fn show(&self, progress: Progress<'_>) {
        let Some(bar) = &self.bar else { return };
        if bar.position() != progress.done as u64 {
            let elapsed = bar.elapsed();
            *self.counted_after.lock().unwrap_or_else(PoisonError::into_inner) = elapsed;
        }
        bar.set_length(progress.total as u64);
        bar.set_position(progress.done as u64);
        if bar.message() != progress.row {
            bar.set_message(progress.row.to_owned());
        }
    }

    /// Hides the bar while `print` prints something.
    pub(crate) fn aside<T>(&self, print: impl FnOnce() -> T) -> T {
        match &self.bar {
            Some(bar) => bar.suspend(print),
            None => print(),
        }
    }
}

/// Returns the time left at the pace at which a share of the work was done. It is unknown until something is done, and once
/// the rest has turned out to be slower.
fn time_left(share: f32, done_after: Duration, elapsed: Duration) -> Option<Duration> {
    let total = Duration::try_from_secs_f64(done_after.as_secs_f64() / f64::from(share)).ok()?;
    total.checked_sub(elapsed)
}

impl Drop for Bar {
    fn drop(&mut self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

/// Runs `work` with a progress bar.
pub(crate) fn with_progress<T>(
    what: &str,
    work: impl FnOnce(&(dyn Fn(Progress<'_>) + Sync)) -> T,
) -> T {
    let bar = Bar::new(what);
    work(&|progress| bar.show(progress))
}

/// Prints to standard output. It is no error if the reader has closed the pipe.
pub(crate) fn print(bytes: &[u8]) -> anyhow::Result<()> {
    match std::io::stdout().write_all(bytes) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
            Err(error).context("cannot write to standard output")
        }
        _ => Ok(()),
    }
}

/// Prints the results as JSON, or else as a text.
pub(super) fn answer(
    is_json: bool,
    results: &impl Serialize,
    text: impl FnOnce() -> String,
) -> anyhow::Result<()> {
    print(&if is_json { json(results) } else { text().into_bytes() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_left_falls_while_nothing_is_counted() {
        let left =
            |share, minutes| time_left(share, Duration::from_mins(1), Duration::from_mins(minutes));
        assert_eq!(left(0.25, 1), Some(Duration::from_mins(3)));
        assert_eq!(left(0.25, 3), Some(Duration::from_mins(1)));
        assert_eq!([left(0.25, 5), left(0.0, 1)], [None, None]);
    }
}
