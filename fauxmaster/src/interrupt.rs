//! Ctrl-c ends the searches of this process with their best results so far, and a second one ends the process.
//!
//! Before the first search there is no result to keep, so ctrl-c ends the process at once.

use std::io;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressState, ProgressStyle};
use optimizer_search::budget::{Budget, Meter, Monitor};
use signal_hook::consts::SIGINT;
use signal_hook::flag;
use terminal::{complain, counted, grouped};

/// Exit code of programs that ctrl-c ended, as shells give it.
const INTERRUPTED: u8 = 130;

static MONITOR: LazyLock<Monitor> = LazyLock::new(Monitor::default);
static HAS_NO_RESULT: LazyLock<Arc<AtomicBool>> = LazyLock::new(|| Arc::new(AtomicBool::new(true)));

/// Makes ctrl-c act as this module says. Returns the monitor of all searches.
fn listen() -> io::Result<&'static Monitor> {
    for has_to_exit in [&*HAS_NO_RESULT, &MONITOR.is_stopped] {
        flag::register_conditional_shutdown(SIGINT, INTERRUPTED.into(), Arc::clone(has_to_exit))?;
    }
    flag::register(SIGINT, Arc::clone(&MONITOR.is_stopped))?;
    Ok(&MONITOR)
}

/// Returns whether ctrl-c has ended the searches.
#[must_use]
pub fn is_interrupted() -> bool {
    MONITOR.is_stopped.load(Ordering::Relaxed)
}

/// Returns the monitor for a search that begins now.
pub fn monitor() -> &'static Monitor {
    HAS_NO_RESULT.store(false, Ordering::SeqCst);
    &MONITOR
}

/// Starts a meter that ctrl-c stops.
pub fn meter(budget: Budget) -> Meter {
    budget.start().monitored(monitor())
}

/// Listens for ctrl-c, and shows the progress of the searches if stderr is a terminal.
///
/// # Errors
/// If the system refuses to let the process catch the signal.
pub fn spinner(what: &str) -> anyhow::Result<ProgressBar> {
    let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
    let monitor = listen()?;
    let progress = move |_: &ProgressState, out: &mut dyn std::fmt::Write| {
        let _ = match [&monitor.steps, &monitor.best].map(|it| it.load(Ordering::Relaxed)) {
            _ if is_interrupted() => write!(out, "stopping"),
            [0, _] => write!(out, "before the search"),
            [steps, 0] => write!(out, "{}", counted(steps, "step")),
            [steps, best] => {
                write!(out, "{}, best so far {}", counted(steps, "step"), grouped(best))
            }
        };
    };
    bar.set_style(
        ProgressStyle::with_template("{spinner} {msg}, {progress}, {elapsed}")?
            .with_key("progress", progress),
    );
    bar.set_message(what.to_owned());
    bar.enable_steady_tick(Duration::from_millis(200));
    Ok(bar)
}

/// After ctrl-c, says what the printed result is, and returns the exit code.
#[must_use]
pub fn exit_code(program: &str) -> Option<ExitCode> {
    is_interrupted().then(|| {
        complain(program, &anyhow::anyhow!("interrupted: this is the best result so far"));
        ExitCode::from(INTERRUPTED)
    })
}
