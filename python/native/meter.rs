//! How far a run is: shown in Python now and then, and the place where Ctrl-C is noticed.

use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use pyo3::exceptions::PyKeyboardInterrupt;
use pyo3::prelude::*;

/// Time between two looks at a bar.
pub(crate) const SHOW_EVERY: Duration = Duration::from_millis(200);

/// The steps of a run.
pub(crate) struct Meter {
    /// Takes the number of steps so far and of all; `None` if nobody wants to know.
    show: Option<Py<PyAny>>,
    began: Instant,
    /// Milliseconds after the beginning at which the bar is due again.
    due_ms: AtomicU64,
    done: AtomicU64,
    all: AtomicU64,
    /// Whether each decision about a task is a step.
    counts_tasks: bool,
    is_stopped: Arc<AtomicBool>,
}

impl Meter {
    /// Makes a meter that counts decisions about tasks.
    pub(crate) fn of_tasks(show: Option<Py<PyAny>>) -> Self {
        Self { counts_tasks: true, ..Self::new(show) }
    }

    /// Makes a meter that shows nothing, and stops with another.
    pub(crate) fn below(other: &Self) -> Self {
        Self { is_stopped: Arc::clone(&other.is_stopped), ..Self::new(None) }
    }

    /// Makes a meter that the work itself [sets](Self::set).
    pub(crate) fn new(show: Option<Py<PyAny>>) -> Self {
        Self {
            show,
            began: Instant::now(),
            due_ms: AtomicU64::new(0),
            done: AtomicU64::new(0),
            all: AtomicU64::new(0),
            counts_tasks: false,
            is_stopped: Arc::default(),
        }
    }

    /// Sets the number of steps; 0 if it is unknown.
    pub(crate) fn expect(&self, all: u64) {
        self.all.store(all, Ordering::Relaxed);
    }

    /// Sets the number of steps that are done.
    pub(crate) fn set(&self, done: u64) {
        self.done.store(done, Ordering::Relaxed);
    }

    /// Asks the work on another thread to end.
    pub(crate) fn stop(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }

    /// Whether the work on another thread is to end.
    pub(crate) fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Relaxed)
    }

    /// Ends the thread if it was asked to.
    pub(crate) fn go_on(&self) {
        if self.is_stopped() {
            resume_unwind(Box::new("stopped"));
        }
    }

    /// Notes that a function is asked about so many tasks, and shows how far the run is if it is time.
    ///
    /// # Errors
    /// If the user has pressed Ctrl-C.
    pub(crate) fn asked(&self, py: Python<'_>, task_count: u64) -> PyResult<()> {
        if self.is_stopped() {
            return Err(PyKeyboardInterrupt::new_err(()));
        }
        if self.counts_tasks {
            self.done.fetch_add(task_count, Ordering::Relaxed);
        }
        if self.is_due() {
            let due = (self.began.elapsed() + SHOW_EVERY).as_millis();
            let due = u64::try_from(due).unwrap_or(u64::MAX);
            self.due_ms.store(due, Ordering::Relaxed);
            self.show(py)?;
        }
        Ok(())
    }

    /// Whether it is time to show how far the run is.
    pub(crate) fn is_due(&self) -> bool {
        self.began.elapsed().as_millis() >= u128::from(self.due_ms.load(Ordering::Relaxed))
    }

    /// Shows how far the run is.
    ///
    /// # Errors
    /// If the user has pressed Ctrl-C.
    pub(crate) fn show(&self, py: Python<'_>) -> PyResult<()> {
        py.check_signals()?;
        if let Some(show) = &self.show {
            let (done, all) = (self.done.load(Ordering::Relaxed), self.all.load(Ordering::Relaxed));
            show.call1(py, (done, all))?;
        }
        Ok(())
    }
}
