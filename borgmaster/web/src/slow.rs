//! Answers that may take longer than a page should: worked out in the background, and shared by all who ask.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;

/// Longest time that a page waits; after it the page has the previous answer, or says that one is coming.
const WAIT_MAX: Duration = Duration::from_millis(30);

/// Time after which an answer that nobody asks for is dropped.
const UNUSED_MAX: Duration = Duration::from_secs(10);

/// Maximum number of answers, which bounds their memory and the work that waits.
const ENTRY_COUNT_MAX: usize = 128;

/// An answer serves at least this many times as long as it took, so that one viewer takes a small share of a core.
const REST_FACTOR: u32 = 50;

/// A cache that revalidates in the background.
#[derive(Debug)]
pub(crate) struct Slow<K, V> {
    entries: Mutex<BTreeMap<K, Entry<V>>>,
    workers: Arc<Semaphore>,
}

/// An answer, with the time until which it serves.
type Answer<V> = Option<(Arc<V>, Instant)>;

#[derive(Debug)]
struct Entry<V> {
    /// Its sender lives while an answer is worked out.
    answer: watch::Receiver<Answer<V>>,
    used_at: Instant,
}

impl<K: Ord, V: Send + Sync + 'static> Slow<K, V> {
    pub(crate) fn new(worker_count: usize) -> Self {
        Self { entries: Mutex::default(), workers: Arc::new(Semaphore::new(worker_count)) }
    }

    /// Returns the newest answer. If that is due, `work` makes the next one, and says for how long it serves.
    pub(crate) async fn get(
        &self,
        key: K,
        work: impl Future<Output = Option<(V, Duration)>> + Send + 'static,
    ) -> Option<Arc<V>> {
        let mut answer = self.start(key, work)?;
        if answer.has_changed().is_ok() {
            // If it takes longer, the previous answer has to do.
            let _ = timeout(WAIT_MAX, async { while answer.changed().await.is_ok() {} }).await;
        }
        answer.borrow().as_ref().map(|(value, _)| Arc::clone(value))
    }

    fn start(
        &self,
        key: K,
        work: impl Future<Output = Option<(V, Duration)>> + Send + 'static,
    ) -> Option<watch::Receiver<Answer<V>>> {
        let now = Instant::now();
        let mut entries = self.entries(now);
        let is_full = entries.len() >= ENTRY_COUNT_MAX;
        let previous = match entries.get_mut(&key) {
            None if is_full => return None,
            None => None,
            Some(entry) => {
                entry.used_at = now;
                let previous = entry.answer.borrow().clone();
                let is_fresh = previous.as_ref().is_some_and(|(_, until)| now < *until);
                if is_fresh || entry.answer.has_changed().is_ok() {
                    return Some(entry.answer.clone());
                }
                previous
            }
        };
        let (sender, answer) = watch::channel(previous);
        entries.insert(key, Entry { answer: answer.clone(), used_at: now });
        let workers = Arc::clone(&self.workers);
        tokio::spawn(async move {
            let _worker = workers.acquire().await;
            let began = Instant::now();
            if !sender.is_closed()
                && let Some((value, serves)) = work.await
            {
                let rest = (began.elapsed() * REST_FACTOR).min(UNUSED_MAX);
                sender.send_replace(Some((Arc::new(value), Instant::now() + serves.max(rest))));
            }
        });
        Some(answer)
    }

    fn entries(&self, now: Instant) -> MutexGuard<'_, BTreeMap<K, Entry<V>>> {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        entries.retain(|_, entry| now.duration_since(entry.used_at) < UNUSED_MAX);
        entries
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_page_does_not_wait_and_work_is_done_once() {
        let slow = Slow::new(1);
        let (finish, finished) = oneshot::channel();
        let first = async move { Some((finished.await.ok()?, Duration::from_secs(3_600))) };
        assert_eq!(slow.get("why", first).await, None);
        let again = || slow.get("why", async { Some(("again", Duration::ZERO)) });
        assert_eq!(again().await, None);
        finish.send("first").unwrap();
        while again().await.is_none() {}
        assert_eq!(*again().await.unwrap(), "first");
    }
}
