//! Hands values from one thread to another, for threads that take turns.
//!
//! A channel wakes its receiver while it holds a lock, for which the receiver then has to wait. At two handovers per step of
//! an episode, that is a large part of the step.

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

use crate::judge::lock;

/// Holds at most one value.
pub(crate) struct Mailbox<T> {
    value: Mutex<Option<T>>,
    is_full: Condvar,
}

impl<T> Mailbox<T> {
    pub(crate) const fn new() -> Self {
        Self { value: Mutex::new(None), is_full: Condvar::new() }
    }

    /// Leaves a value, in place of one that nobody has taken.
    pub(crate) fn put(&self, value: T) {
        *lock(&self.value) = Some(value);
        self.is_full.notify_one();
    }

    /// Waits for a value.
    pub(crate) fn take(&self) -> T {
        let waited = self.is_full.wait_while(lock(&self.value), |value| value.is_none());
        waited.unwrap_or_else(PoisonError::into_inner).take().expect("the wait ends with a value")
    }

    /// Waits for a value, but not longer than `timeout`.
    pub(crate) fn take_within(&self, timeout: Duration) -> Option<T> {
        let waited =
            self.is_full.wait_timeout_while(lock(&self.value), timeout, |value| value.is_none());
        waited.unwrap_or_else(PoisonError::into_inner).0.take()
    }
}
