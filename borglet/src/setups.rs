//! Limits how many containers are set up at the same time, without letting a start that hangs hold up the others.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::Semaphore;

/// Maximum number of containers that are set up at the same time. Setting up is mostly work of the
/// kernel, and more at once would slow down the tasks that run.
const SETUP_COUNT_MAX: usize = 4;

/// Time after which a set-up no longer counts. By then it waits for a disk or the network, and keeps no processor busy.
const TURN: Duration = Duration::from_secs(1);

/// The turns of set-ups. Each user queues for at most as many turns as there are, so that no user waits behind all the
/// starts of another.
#[derive(Debug)]
pub(crate) struct Setups {
    turns: Semaphore,
    places_by_user: Mutex<BTreeMap<String, Arc<Semaphore>>>,
}

impl Setups {
    pub(crate) const fn new() -> Self {
        Self {
            turns: Semaphore::const_new(SETUP_COUNT_MAX),
            places_by_user: Mutex::new(BTreeMap::new()),
        }
    }

    /// Carries out a set-up for a user when its turn has come.
    pub(crate) async fn in_turn<T>(&self, user: &str, setup: impl Future<Output = T>) -> T {
        let mut setup = pin!(setup);
        let places = self.places_of(user);
        let in_time = {
            // The semaphores are never closed.
            let _place = places.acquire().await;
            let _turn = self.turns.acquire().await;
            tokio::time::timeout(TURN, &mut setup).await
        };
        match in_time {
            Ok(result) => result,
            Err(_) => setup.await,
        }
    }

    fn places_of(&self, user: &str) -> Arc<Semaphore> {
        let mut all = self.places_by_user.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, places| Arc::strong_count(places) > 1);
        let new = || Arc::new(Semaphore::new(SETUP_COUNT_MAX));
        Arc::clone(all.entry(user.to_owned()).or_insert_with(new))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[tokio::test]
    async fn another_user_waits_only_for_the_first_of_a_hundred_starts_that_hang() {
        let (setups, begun_count) = (Arc::new(Setups::new()), Arc::new(AtomicUsize::new(0)));
        for _ in 0..100 {
            let (setups, begun_count) = (Arc::clone(&setups), Arc::clone(&begun_count));
            let hang = async move {
                begun_count.fetch_add(1, Ordering::Relaxed);
                std::future::pending::<()>().await;
            };
            tokio::spawn(async move { setups.in_turn("ann", hang).await });
        }
        while begun_count.load(Ordering::Relaxed) < SETUP_COUNT_MAX {
            tokio::task::yield_now().await;
        }

        let begun_before =
            setups.in_turn("bob", async { begun_count.load(Ordering::Relaxed) }).await;
        assert!(begun_before <= 2 * SETUP_COUNT_MAX, "{begun_before}");
    }
}
