//! Work on a thread of its own, so that Ctrl-C ends the wait for it.

use std::panic::resume_unwind;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use pyo3::prelude::*;

use crate::meter::{Meter, SHOW_EVERY};

/// Does the work while the caller's thread shows how far it is.
///
/// # Errors
/// If the user has pressed Ctrl-C. The work then ends at its next [`Meter::go_on`].
pub(crate) fn apart<T: Send + 'static>(
    py: Python<'_>,
    meter: &Arc<Meter>,
    work: impl FnOnce() -> T + Send + 'static,
) -> PyResult<T> {
    let (send, result) = sync_channel(1);
    let worker = thread::spawn(move || {
        let protection = user_files::Protection::begin();
        let done = work();
        // The caller's next call may replace what this one has read.
        drop(protection);
        // Nobody receives the result after Ctrl-C.
        drop(send.send(done));
    });
    // A receiver cannot be shared between threads, as the closure below has to be.
    let result = Mutex::new(result);
    loop {
        let received = py.detach(|| {
            let result = result.lock().unwrap_or_else(PoisonError::into_inner);
            result.recv_timeout(SHOW_EVERY)
        });
        match received {
            Ok(result) => return Ok(result),
            Err(RecvTimeoutError::Timeout) => {
                meter.show(py).inspect_err(|_| meter.stop())?;
            }
            Err(RecvTimeoutError::Disconnected) => match worker.join() {
                Err(panic) => resume_unwind(panic),
                Ok(()) => unreachable!("the work sends its result"),
            },
        }
    }
}
