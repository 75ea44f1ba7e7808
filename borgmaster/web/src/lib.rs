//! The web page of a live cell, rendered, sorted, filtered and paged on the server.
//!
//! In: HTTP requests, and copies of the state from a [`Replica`]. Out: HTML. The crate never changes the cell, and
//! costs the replica's thread one copy a second however many people look, or up to four while they ask for what the copy
//! lacks. Templates are `maud` macros, which escape every value.
//!
//! - `site`: routes, and who may see them. `login`: one-time codes.
//! - `snapshot`: the copy that all viewers share, with its `event_log` and its `summary`. `history`: totals over time.
//! - `slow`: answers that a page does not wait for. `output`: fetches a task's logs.
//! - `pages`: one file a page, made of `layout`, `parts`, `table`, `chart` and `query`.
//!
//! `assets/live.js` fetches and patches pages. Colours, base style and map are those of `experiments/templates`.
//!
//! Source: Borg (EuroSys '15) §2.6, on Sigma.

mod chart;
mod event_log;
mod history;
mod layout;
mod login;
mod output;
mod pages;
mod parts;
mod query;
mod site;
mod slow;
mod snapshot;
mod summary;
mod table;

use std::pin::Pin;
use std::sync::Arc;

use cell::live::view::describe::ExtendedEvent;
use cell::live::{State, Timestamp};
pub use login::Logins;
use proto::web::PlacementUsage;
use scheduler::Policy;
pub use site::Site;
pub use snapshot::Snapshot;
pub use summary::{BandSummary, Load, Summary};

/// Age up to which a state counts as current: longer than an election.
const CURRENT_MS: u64 = 3_000;

/// The replica whose page is served.
pub trait Replica: std::fmt::Debug + Send + Sync {
    /// Copies the state, with the events from a log index on; `None` if the replica is stopping.
    fn read(&self, events_from: u64) -> Pin<Box<dyn Future<Output = Option<Reading>> + Send + '_>>;

    /// Returns who leads at this moment.
    fn leadership(&self) -> Leadership;

    /// Returns the origins of the other replicas' pages, to which a browser can fail over.
    fn other_pages(&self) -> Vec<String>;
}

/// A replica's view of who leads.
#[derive(Clone, Copy, Debug, Default)]
pub struct Leadership {
    /// Number of this replica.
    pub replica: u64,
    /// Number of the leader; `None` during an election, and without a majority.
    pub leader: Option<u64>,
    /// Last time at which a linearizable read succeeded, so that the state had all that was committed by then.
    pub current_at: Option<Timestamp>,
    /// Time of the last failover that this replica saw.
    pub changed_at: Option<Timestamp>,
}

impl Leadership {
    fn is_current(&self, now: Timestamp) -> bool {
        self.current_at.is_some_and(|at| now.since_ms(at) < CURRENT_MS)
    }
}

/// A copy of what a replica knows.
#[derive(Debug)]
pub struct Reading {
    /// The state.
    pub state: State,
    /// The policy that the cell plans by.
    pub policy: Policy,
    /// The events that were asked for, as far as the replica has them.
    pub events: Vec<ExtendedEvent>,
    /// First log index whose events the replica has.
    pub oldest_event_index: u64,
    /// Usage of tasks by ascending placement; `None` if no leader has told it lately.
    pub usage: Option<Arc<[PlacementUsage]>>,
}
