//! Makes it cheap to call Python very often from threads that Rust has started.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use pyo3::prelude::*;

/// About the CPU time that it takes to put a thread to sleep and to wake it.
const SPIN_MAX: Duration = Duration::from_micros(15);

/// Does work that often calls Python. Without this, each call from a thread that Python has not started would make a thread
/// state and destroy it again, which takes two system calls.
pub(crate) fn with_thread_state<T>(work: impl FnOnce() -> T) -> T {
    struct OnThisThread<T>(T);
    // SAFETY: `detach` runs its argument on the calling thread. It asks for `Send` to keep out references to Python objects,
    // and `work` was made without the token from which these could borrow.
    unsafe impl<T> Send for OnThisThread<T> {}
    impl<T> OnThisThread<T> {
        fn into_inner(self) -> T {
            self.0
        }
    }

    let work = OnThisThread(work);
    Python::attach(|py| py.detach(|| OnThisThread(work.into_inner()()))).into_inner()
}

/// Does what [`Python::attach`] does, for a call of a few microseconds. If exactly one other thread is in such a call, this
/// spins until that call ends, which costs less than to sleep on the GIL.
pub(crate) fn attach_briefly<T>(call: impl FnOnce(Python<'_>) -> T) -> T {
    static CALLER_COUNT: AtomicUsize = AtomicUsize::new(0);
    static ENDED_COUNT: AtomicUsize = AtomicUsize::new(0);

    let ended_before = ENDED_COUNT.load(Ordering::Relaxed);
    if CALLER_COUNT.fetch_add(1, Ordering::Relaxed) == 1 {
        let began = Instant::now();
        while ENDED_COUNT.load(Ordering::Relaxed) == ended_before && began.elapsed() < SPIN_MAX {
            std::hint::spin_loop();
        }
    }
    let result = Python::attach(call);
    CALLER_COUNT.fetch_sub(1, Ordering::Relaxed);
    ENDED_COUNT.fetch_add(1, Ordering::Relaxed);
    result
}
