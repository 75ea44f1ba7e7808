//! Ctrl-c ends the program at once, except while something must not be left half done: a report on its
//! way to its folder, or a real cell. Then the program puts that in order first.
//!
//! Programs that do not call [`listen`] end as they always would.

use std::process::exit;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};
use std::{io, thread};

use signal_hook::consts::SIGINT;
use signal_hook::flag;

/// Exit code of programs that ctrl-c ended, as shells give it.
const INTERRUPTED: i32 = 130;

/// Longest pause before a program that waits sees a ctrl-c.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Number of [`Unfinished`] things.
static UNFINISHED_COUNT: AtomicUsize = AtomicUsize::new(0);

static MAY_EXIT: LazyLock<Arc<AtomicBool>> = LazyLock::new(|| Arc::new(AtomicBool::new(true)));
static IS_INTERRUPTED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// Makes ctrl-c end this program as this module says.
///
/// # Errors
/// If the system refuses it.
pub(crate) fn listen() -> io::Result<()> {
    listen_for(SIGINT)
}

/// Does the same for any signal.
pub(crate) fn listen_for(signal: i32) -> io::Result<()> {
    flag::register_conditional_shutdown(signal, INTERRUPTED, Arc::clone(&MAY_EXIT))?;
    flag::register(signal, Arc::clone(&IS_INTERRUPTED))?;
    Ok(())
}

/// Returns whether the user wants the program to end.
pub(crate) fn is_interrupted() -> bool {
    IS_INTERRUPTED.load(Ordering::SeqCst)
}

/// Waits until `time`. Returns false at once if the user wants the program to end.
pub(crate) fn sleep_until(time: Instant) -> bool {
    while !is_interrupted() {
        let left = time.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return true;
        }
        thread::sleep(left.min(LOOK_EVERY));
    }
    false
}

/// Something that must not be left half done. Ctrl-c ends the program only once this is dropped.
#[derive(Debug)]
pub(crate) struct Unfinished(());

impl Unfinished {
    pub(crate) fn begin() -> Self {
        UNFINISHED_COUNT.fetch_add(1, Ordering::SeqCst);
        MAY_EXIT.store(false, Ordering::SeqCst);
        Self(())
    }
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        if UNFINISHED_COUNT.fetch_sub(1, Ordering::SeqCst) == 1 {
            MAY_EXIT.store(true, Ordering::SeqCst);
            if is_interrupted() {
                exit(INTERRUPTED);
            }
        }
    }
}
