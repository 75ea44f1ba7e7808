//! Output on a terminal: progress, results as they come, and summaries.
//!
//! Results go to standard output. Progress goes to standard error, and only if that is a terminal.
//! Through a pipe a reader gets plain lines.

use std::fmt;
use std::io::{IsTerminal, Write};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use ::terminal::Table;
use anyhow::Context;
use fauxmaster::progress::{Line, long_step};
use indicatif::{HumanDuration, ProgressBar, ProgressState, ProgressStyle};

use crate::answer::detail_of;
use crate::gpu::results::{GpuResults, Over};
use crate::number;
use crate::output::PAGE;
use crate::plan::TableKind;
use crate::plot::row_name;
use crate::results::{self, Results};
use crate::run::{Progress, RowDone, Run, TableRun};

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

    /// Removes the bar.
    pub(crate) fn clear(&self) {
        self.bar.iter().for_each(ProgressBar::finish_and_clear);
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

/// Printer of rows: shows the machines that a row needs as soon as they are known, one line each.
/// The tables have to wait for the last row, because they compare every row with the best.
#[derive(Debug)]
pub(crate) struct RowPrinter {
    trials: usize,
    has_begun: AtomicBool,
}

impl RowPrinter {
    /// Starts a printer for rows of `trials` trials.
    pub(crate) fn new(trials: usize) -> Self {
        Self { trials, has_begun: AtomicBool::new(false) }
    }

    /// Prints a row, and a heading before the first one.
    pub(crate) fn print(&self, done: RowDone<'_>) {
        let mut text = String::new();
        if !self.has_begun.swap(true, Ordering::Relaxed) {
            let trials = number::counted(self.trials, "trial");
            text.push_str(&format!("Machines needed (90th percentile of {trials}), row by row:\n"));
        }
        text.push_str(&row_line(done));
        // An error is ignored here, because the summary meets and reports it, too.
        let _ = print(text.as_bytes());
    }
}

/// Formats a row: ` 13,420  borg-hybrid, by limits`.
fn row_line(done: RowDone<'_>) -> String {
    let row = done.row;
    let what = detail_of(done.table, row.system, row.accounting.name());
    let what = what.unwrap_or(match done.table {
        TableKind::Limits => "by limits",
        TableKind::Reclaimed => "by its own rules",
    });
    let again = if done.is_again {
        " (run again, because another row needs more copies of the cell)"
    } else {
        ""
    };
    format!("{:>8}  {}, {what}{again}\n", number::count(done.compact.machines_p90), row.policy)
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

/// Writes the summary of the GPU experiment.
pub(crate) fn gpu_summary(results: &GpuResults, out: &Path, seconds: f64) -> String {
    let until = results.method.until_percent;
    let mut shown = ::terminal::table([
        "policy".to_owned(),
        "allocated at 100 %".to_owned(),
        "fragments of free GPU".to_owned(),
        format!("allocated at {until} %"),
        "fragments of free GPU".to_owned(),
    ]);
    let text = |over: Over| {
        let [mean, min, max] = [over.mean, over.min, over.max].map(|v| number::percent(v, 1));
        format!("{mean} ({min} to {max})")
    };
    for row in &results.rows {
        let (full, end) = (row.at(100), row.at(until as usize));
        let mut cells = vec![row.policy.clone()];
        let numbers =
            [full.allocated, full.fragment_rate, end.allocated, end.fragment_rate].map(text);
        cells.extend(numbers);
        shown.add_row(cells);
    }
    format!(
        "{shown}\n\nMean over {} (lowest to highest), {} s; the page: {}\n",
        number::counted(results.method.seeds, "seed"),
        number::decimal(seconds, 1),
        out.join(PAGE).display()
    )
}

/// Writes the summary of a comparison.
pub(crate) fn summary(run: &Run, results: &Results, out: &Path, seconds: f64) -> String {
    let mut text = String::new();
    for (table, measured) in results.tables.iter().zip(&run.tables) {
        let title = match table.kind {
            TableKind::Limits => "By limits, one queue for all: compares scores alone",
            TableKind::Reclaimed => "By their own rules: compares systems",
        };
        text.push_str(&format!("{title}\n{}\n\n", summary_table(table, measured)));
    }
    for answer in &results.answers {
        text.push_str(&format!("{}\n", answer.sentence));
    }
    text.push_str(&format!(
        "\n{} per row, seed {}, {} s; the page: {}\n",
        number::counted(results.method.trials, "trial"),
        results.method.seed,
        number::decimal(seconds, 1),
        out.join(PAGE).display()
    ));
    text
}

fn summary_table(table: &results::Table, measured: &TableRun) -> Table {
    let mut shown = ::terminal::table([
        "policy",
        "machines",
        "over best",
        "over bound",
        "pending",
        "stranded CPU",
        "RAM",
        "decisions/s",
    ]);
    for (row, measured) in table.rows.iter().zip(&measured.rows) {
        let stranded = |resource| {
            row.pack
                .stranding
                .get(resource)
                .map_or("–".to_owned(), |&share| number::percent(share, 1))
        };
        shown.add_row([
            row_name(table, row),
            number::count(row.machines.p90),
            number::signed_percent(row.overhead_over_best, 1),
            number::signed_percent(row.gap_to_bound, 1),
            number::count(row.pack.pending_count),
            stranded("cpu"),
            stranded("ram"),
            number::decimal(measured.pack.decisions_per_second, 0),
        ]);
    }
    shown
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
