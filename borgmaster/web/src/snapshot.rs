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

/// The newest snapshot, and until when it serves. The lock is held while the next is made, so only one is.
#[derive(Debug, Default)]
pub(crate) struct Snapshots(Mutex<Option<(Arc<Snapshot>, Instant)>>);

impl Snapshots {
    pub(crate) async fn get(&self, replica: &dyn Replica) -> Option<Arc<Snapshot>> {
        let mut newest = self.0.lock().await;
        let began = Instant::now();
        let last = match &*newest {
            Some((snapshot, until)) if began < *until => return Some(Arc::clone(snapshot)),
            other => other.as_ref().map(|(snapshot, _)| snapshot),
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
        *newest = Some((Arc::clone(&snapshot), Instant::now() + fresh));
        Some(snapshot)
    }
}
