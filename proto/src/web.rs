//! Logins to the web page and to metrics, and what replicas tell each other for their pages.

use crate::field::{Amount, Items, Text, message};
use crate::limits::INDEX_COUNT_MAX;
use crate::wire;

/// Request for a credential that HTTP clients can show.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebLoginQuery {
    /// User whose permissions apply.
    pub user: String,
    /// Whether a token for metrics is wanted instead of a link to the page.
    pub for_metrics: bool,
}

/// Answer to a [`WebLoginQuery`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebLogin {
    /// The link with its one-time code, or the token.
    pub credential: String,
}

/// Facts about a replica that other replicas' pages need and the log does not have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebPeer {
    /// Address of its web page, if it serves one.
    pub url: Option<String>,
    /// Whether it leads.
    pub is_leader: bool,
    /// Usage of running tasks by ascending placement, which only the leader has.
    pub usage: Vec<PlacementUsage>,
}

/// Usage of one placement of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlacementUsage {
    /// Number of the placement.
    pub incarnation: u64,
    /// CPU in milli-cores.
    pub cpu_milli: u64,
    /// RAM in bytes.
    pub ram_bytes: u64,
}

type Placements<T> = Items<T, INDEX_COUNT_MAX>;

message!(WebLoginQuery = wire::WebLoginRequest { user, for_metrics });
message!(WebLogin = wire::WebLoginReply { credential: Text });
message!(WebPeer = wire::WebPeerReply { url: Text, is_leader, usage: Placements });
message!(
    PlacementUsage = wire::PlacementUsage { incarnation, cpu_milli: Amount, ram_bytes: Amount }
);
