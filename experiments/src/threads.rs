//! Many runs on a pool of threads, with their results in a fixed order.

use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicUsize, Ordering};

use rayon::{ThreadPool, ThreadPoolBuildError, ThreadPoolBuilder};

/// A pool of threads.
#[derive(Debug)]
pub(crate) struct Pool(ThreadPool);

impl Pool {
    /// Starts so many threads, or one per core.
    pub(crate) fn new(threads: Option<NonZeroUsize>) -> Result<Self, ThreadPoolBuildError> {
        ThreadPoolBuilder::new().num_threads(threads.map_or(0, NonZeroUsize::get)).build().map(Self)
    }

    pub(crate) fn thread_count(&self) -> usize {
        self.0.current_num_threads()
    }

    /// Does work whose own parallel parts use this pool.
    pub(crate) fn install<R: Send>(&self, work: impl FnOnce() -> R + Send) -> R {
        self.0.install(work)
    }

    /// Runs each item, and returns the results in their order. A thread takes the next item when it is done
    /// with its own, so no more runs are in memory than there are threads; at the end, idle threads help with
    /// the parallel parts of the last ones.
    pub(crate) fn each<T: Sync, R: Send>(
        &self,
        items: &[T],
        run: impl Fn(&T) -> R + Sync,
    ) -> Vec<R> {
        let next = AtomicUsize::new(0);
        let by_thread = self.0.broadcast(|_| {
            let indices = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
            indices.map_while(|index| Some((index, run(items.get(index)?)))).collect::<Vec<_>>()
        });
        let mut results: Vec<_> = by_thread.into_iter().flatten().collect();
        results.sort_unstable_by_key(|(index, _)| *index);
        results.into_iter().map(|(_, result)| result).collect()
    }
}
