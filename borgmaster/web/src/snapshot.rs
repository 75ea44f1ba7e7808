//! The copy of the cell that all viewers share.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cell::TaskId;
use cell::borglet::Usage;
use cell::live::{State, Timestamp};
use client::show;
use proto::web::PlacementUsage;
use scheduler::Policy;
use tokio::sync::Mutex;

use crate::event_log::EventLog;
use crate::summary::{Summary, usage_of};
use crate::{Reading, Replica};

/// Shortest and longest time for which a snapshot serves.
const FRESH_MIN: Duration = Duration::from_secs(1);
const FRESH_MAX: Duration = Duration::from_secs(3);

/// A snapshot serves this many times as long as it took to make, so that a busy replica makes fewer.
const FRESH_FACTOR: u32 = 50;

/// Misses renew a snapshot at most this many times as often. Waiting for it to expire would come close to the time
/// after which a browser fails over.
const MISS_FACTOR: u32 = 4;

/// The cell at one moment.
#[derive(Debug)]
pub struct Snapshot {
    /// The state.
    pub state: State,
    /// Its sums.
    pub summary: Summary,
    /// Time of the copy.
    pub at: Timestamp,
    /// Time up to which the state is known to be current: long before `at` without a leader, or while catching up.
    pub(crate) current_at: Timestamp,
    pub(crate) policy: Policy,
    pub(crate) events: EventLog,
    usage: Option<Arc<[PlacementUsage]>>,
}

impl Snapshot {
    /// Returns whether usage is known.
    #[must_use]
    pub const fn has_usage(&self) -> bool {
        self.usage.is_some()
    }

    pub(crate) fn usage_of(&self, id: TaskId) -> Option<Usage> {
        usage_of(&self.state, self.usage.as_deref()?, id)
    }

    /// Returns whether a user may see the spec and the logs of an owner's job, by the rule of borglets.
    pub(crate) fn may_read(&self, user: &str, owner: &str) -> bool {
        user == owner || self.state.overseers().reading.contains(user)
    }
}

/// The newest snapshot. The lock is held while the next is made, so only one is.
#[derive(Debug, Default)]
pub(crate) struct Snapshots(Mutex<Option<Cached>>);

#[derive(Debug)]
struct Cached {
    snapshot: Arc<Snapshot>,
    /// The snapshot has all that the replica had applied by this time.
    began: Instant,
    /// Earliest time at which a miss may renew it.
    renewable_at: Instant,
    expires_at: Instant,
    was_current: bool,
}

impl Snapshots {
    pub(crate) async fn get(&self, replica: &dyn Replica) -> Option<Arc<Snapshot>> {
        // The age of a snapshot from before the replica caught up would make browsers leave a healthy replica.
        let has_caught_up =
            |it: &Cached| !it.was_current && replica.leadership().is_current(show::now());
        self.get_or_renew(replica, |it| Instant::now() < it.expires_at && !has_caught_up(it)).await
    }

    /// Returns a snapshot that was begun at `time` or later. Callers that wait together share it.
    pub(crate) async fn since(
        &self,
        replica: &dyn Replica,
        time: Instant,
    ) -> Option<Arc<Snapshot>> {
        let serves = |it: &Cached| it.began >= time;
        let due = self.0.lock().await.as_ref().filter(|it| !serves(it)).map(|it| it.renewable_at);
        if let Some(due) = due {
            tokio::time::sleep_until(due.into()).await;
        }
        self.get_or_renew(replica, serves).await
    }

    async fn get_or_renew(
        &self,
        replica: &dyn Replica,
        serves: impl Fn(&Cached) -> bool,
    ) -> Option<Arc<Snapshot>> {
        let mut newest = self.0.lock().await;
        let began = Instant::now();
        let last = match &*newest {
            Some(cached) if serves(cached) => return Some(Arc::clone(&cached.snapshot)),
            other => other.as_ref().map(|it| &it.snapshot),
        };
        let (at, leadership) = (show::now(), replica.leadership());
        let Reading { state, policy, events: newer, oldest_event_index, usage } =
            replica.read(last.map_or(0, |it| it.state.index() + 1)).await?;
        let mut events = last.map(|it| it.events.clone()).unwrap_or_default();
        events.extend(newer, oldest_event_index);
        let summary = Summary::new(&state, usage.as_deref().unwrap_or_default(), at);
        let current_at = leadership.current_at.unwrap_or(state.now());
        let snapshot = Arc::new(Snapshot { state, summary, at, current_at, policy, events, usage });
        let fresh = (began.elapsed() * FRESH_FACTOR).clamp(FRESH_MIN, FRESH_MAX);
        let made = Instant::now();
        *newest = Some(Cached {
            snapshot: Arc::clone(&snapshot),
            began,
            renewable_at: made + fresh / MISS_FACTOR,
            expires_at: made + fresh,
            was_current: leadership.is_current(at),
        });
        Some(snapshot)
    }
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;

    use super::*;
    use crate::Leadership;

    /// A replica of an empty cell.
    #[derive(Debug)]
    struct Fake {
        is_current: bool,
    }

    impl Replica for Fake {
        fn read(&self, _: u64) -> Pin<Box<dyn Future<Output = Option<Reading>> + Send + '_>> {
            let (state, policy) = (State::default(), Policy::by_name("best-fit").unwrap());
            let reading =
                Reading { state, policy, events: Vec::new(), oldest_event_index: 0, usage: None };
            Box::pin(async { Some(reading) })
        }

        fn leadership(&self) -> Leadership {
            Leadership { current_at: self.is_current.then(show::now), ..Leadership::default() }
        }

        fn other_pages(&self) -> Vec<String> {
            Vec::new()
        }
    }

    #[tokio::test]
    async fn a_replica_that_has_caught_up_is_not_shown_as_behind() {
        let snapshots = Snapshots::default();
        let behind = snapshots.get(&Fake { is_current: false }).await.unwrap();
        let current = snapshots.get(&Fake { is_current: true }).await.unwrap();
        assert!(behind.current_at < behind.at && behind.at <= current.current_at);
    }

    #[tokio::test]
    async fn misses_that_wait_together_share_one_new_snapshot() {
        let (snapshots, replica) = (Snapshots::default(), Fake { is_current: true });
        let old = snapshots.get(&replica).await.unwrap();
        let asked_at = Instant::now();
        let miss = async || snapshots.since(&replica, asked_at).await.unwrap();
        let (first, second) = tokio::join!(miss(), miss());
        assert!(Arc::ptr_eq(&first, &second) && !Arc::ptr_eq(&first, &old));
    }
}
