//! Shows on a terminal how far the reading of a trace has come.

use std::io::IsTerminal;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use indicatif::{HumanDuration, ProgressBar, ProgressStyle};
use traces::progress::{self, Present, Total};

/// The time after which work counts as long, and the time between two looks at it.
const DELAY: Duration = Duration::from_secs(1);
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// The name of the program, if it wants progress to be shown.
static PROGRAM: OnceLock<&'static str> = OnceLock::new();

/// Whether some thread has the [`Line`].
static IS_TAKEN: AtomicBool = AtomicBool::new(false);

/// The right to draw progress on the terminal, until this value is dropped.
#[derive(Debug)]
pub struct Line(());

impl Line {
    /// Returns `None` if something else draws progress.
    #[must_use]
    pub fn take() -> Option<Self> {
        if IS_TAKEN.swap(true, Ordering::Relaxed) { None } else { Some(Self(())) }
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        IS_TAKEN.store(false, Ordering::Relaxed);
    }
}

/// Lets this process write about long readings to standard error. Without this call the library writes nothing.
pub fn show_as(program: &'static str) {
    PROGRAM.get_or_init(|| program);
}

/// A line on the terminal that follows the [steps](progress::Step) of long work, until this value is dropped.
pub(crate) struct Display(Option<Drawer>);

struct Drawer {
    /// Dropping it ends the thread.
    end: Sender<()>,
    thread: JoinHandle<()>,
}

impl Display {
    /// Begins to follow work. `what` describes it while none of its steps is counted.
    pub(crate) fn begin(what: &'static str) -> Self {
        let is_wanted = PROGRAM.get().is_some() && std::io::stderr().is_terminal();
        let Some(taken) = is_wanted.then(Line::take).flatten() else { return Self(None) };
        let (end, ended) = mpsc::channel();
        let draw = move || {
            let (began, mut line) = (Instant::now(), None);
            while ended.recv_timeout(LOOK_EVERY) == Err(RecvTimeoutError::Timeout) {
                if began.elapsed() > DELAY {
                    let (what, elapsed) = (what.to_owned(), began.elapsed());
                    let uncounted =
                        Present { what, elapsed, done: 0, total: Total::Known(0), share: None };
                    let present = progress::present().unwrap_or(uncounted);
                    let style = || ProgressStyle::with_template("{wide_msg}").expect("a constant");
                    let line =
                        line.get_or_insert_with(|| ProgressBar::no_length().with_style(style()));
                    line.set_message(described(&present));
                }
            }
            line.iter().for_each(ProgressBar::finish_and_clear);
            drop(taken);
        };
        Self(thread::Builder::new().spawn(draw).ok().map(|thread| Drawer { end, thread }))
    }
}

impl Drop for Display {
    fn drop(&mut self) {
        if let Some(Drawer { end, thread }) = self.0.take() {
            drop(end);
            let _ = thread.join();
        }
        if let Some((program, problem)) = PROGRAM.get().zip(traces::cache::take_cache_problem()) {
            terminal::note(program, &format!("warning: {problem}"));
        }
    }
}

/// Says how far the oldest step is, if it takes long. This is for a program that has a progress bar of its own.
#[must_use]
pub fn long_step() -> Option<String> {
    progress::present().filter(|present| present.elapsed > DELAY).as_ref().map(described)
}

/// Says how far a step is. The numbers come first, because a narrow terminal cuts the end off.
fn described(Present { what, elapsed, done, total, share }: &Present) -> String {
    let state = match (share, total) {
        (Some(share), _) if *share > 0.001 => {
            let left = HumanDuration(elapsed.mul_f64((1.0 - share) / share));
            format!("{:.0} %, about {left:#} left", share * 100.0)
        }
        (_, Total::Unknown(units)) => {
            format!("{} {units} in {:#}", terminal::grouped(*done), HumanDuration(*elapsed))
        }
        (_, Total::Known(_)) => format!("{:#} so far", HumanDuration(*elapsed)),
    };
    format!("{state}: {}", what.replace(char::is_control, " "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_thing_at_a_time_draws_progress() {
        let line = Line::take().unwrap();
        assert!(Line::take().is_none() && Line::take().is_none());
        drop(line);
        assert!(Line::take().is_some());
    }

    #[test]
    fn the_time_left_follows_from_the_share_that_is_done() {
        let line = |total, share| {
            described(&Present {
                what: "reading a.csv".to_owned(),
                elapsed: Duration::from_mins(1),
                done: 12_000,
                total,
                share,
            })
        };
        assert_eq!(line(Total::Known(48_000), Some(0.25)), "25 %, about 3m left: reading a.csv");
        assert_eq!(line(Total::Unknown("rows"), None), "12,000 rows in 60s: reading a.csv");
        assert_eq!(line(Total::Known(0), None), "60s so far: reading a.csv");
    }
}
