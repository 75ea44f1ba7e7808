//! How far long work has come, for a program that wants to show it.
//!
//! Work counts in [`Step`]s, and another thread asks for the [`present`] one now and then. A step that begins during another
//! one on the same thread stands for the next unit of that one.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

/// The steps that have begun and not ended, the oldest first.
static STEPS: Mutex<Vec<Arc<State>>> = Mutex::new(Vec::new());

fn steps() -> MutexGuard<'static, Vec<Arc<State>>> {
    STEPS.lock().unwrap_or_else(PoisonError::into_inner)
}

struct State {
    thread: ThreadId,
    what: String,
    began: Instant,
    done: AtomicU64,
    total: Total,
}

/// What a step counts up to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Total {
    /// So many units.
    Known(u64),
    /// An unknown number of these things.
    Unknown(&'static str),
}

/// Work that goes on until this value is dropped.
pub struct Step(Arc<State>);

impl Step {
    /// Begins a step. `what` says what happens, such as `reading jobs.csv`.
    pub fn begin(what: impl Into<String>, total: Total) -> Self {
        let state = State {
            thread: thread::current().id(),
            what: what.into(),
            began: Instant::now(),
            done: 0.into(),
            total,
        };
        let state = Arc::new(state);
        steps().push(Arc::clone(&state));
        Self(state)
    }

    /// Sets the number of units that are done.
    pub fn set(&self, done: u64) {
        self.0.done.store(done, Ordering::Relaxed);
    }

    /// Adds to that number.
    pub fn add(&self, count: u64) {
        self.0.done.fetch_add(count, Ordering::Relaxed);
    }

    /// Makes a step of going through a list.
    pub fn through<I: ExactSizeIterator>(
        what: impl Into<String>,
        items: I,
    ) -> impl Iterator<Item = I::Item> {
        let step = Self::begin(what, Total::Known(items.len() as u64));
        items.zip(0..).map(move |(item, done)| {
            step.set(done);
            item
        })
    }
}

impl Drop for Step {
    fn drop(&mut self) {
        steps().retain(|state| !Arc::ptr_eq(state, &self.0));
    }
}

/// The state of a step.
#[derive(Clone, Debug, PartialEq)]
pub struct Present {
    /// What happens.
    pub what: String,
    /// The time since the step began.
    pub elapsed: Duration,
    /// The units that are done.
    pub done: u64,
    /// What the step counts up to.
    pub total: Total,
    /// The share that is done, with that of the steps within it; `None` unless the total is known.
    pub share: Option<f64>,
}

/// Returns the oldest step that goes on.
pub fn present() -> Option<Present> {
    let steps = steps();
    present_of(&steps, steps.first()?.thread)
}

fn present_of(steps: &[Arc<State>], thread: ThreadId) -> Option<Present> {
    let own = || steps.iter().filter(|state| state.thread == thread);
    let share = own().rev().fold(None, |inner: Option<f64>, state| {
        let Total::Known(total @ 1..) = state.total else { return None };
        Some(
            ((state.done.load(Ordering::Relaxed) as f64 + inner.unwrap_or(0.0)) / total as f64)
                .min(1.0),
        )
    });
    // The steps within a single unit may be several in a row, so each of them speaks for itself.
    let shown = own().find(|state| state.total != Total::Known(1)).or_else(|| own().next())?;
    let State { what, began, done, total, .. } = &**shown;
    Some(Present {
        what: what.clone(),
        elapsed: began.elapsed(),
        done: done.load(Ordering::Relaxed),
        total: *total,
        share,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_within_another_is_its_next_unit() {
        let own = || {
            present_of(&steps(), thread::current().id())
                .map(|present| (present.what, present.share))
        };
        let mut shares = Vec::new();
        for _ in Step::through("parts", 0..4) {
            let rows = Step::begin("rows", Total::Known(10));
            rows.set(5);
            shares.extend(own());
        }
        assert_eq!(
            shares,
            [0.125, 0.375, 0.625, 0.875].map(|share| ("parts".to_owned(), Some(share)))
        );
        assert_eq!(own(), None);
        for _ in Step::through("parts", 0..1) {
            let rows = Step::begin("rows", Total::Known(10));
            rows.set(5);
            assert_eq!(own(), Some(("rows".to_owned(), Some(0.5))));
        }
        let _stream = Step::begin("input", Total::Unknown("bytes"));
        assert_eq!(own(), Some(("input".to_owned(), None)));
    }
}
