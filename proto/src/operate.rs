//! Requests of operators to a master itself: cell files, and the master's replicas.

use cell::live::Request;
use serde::Serialize;

use crate::error::{Inside, WireError, required};
use crate::field::{Field, List, message, same_fields};
use crate::limits::{CHUNK_BYTES_MAX, bytes, name};
use crate::parts::coded;
use crate::reply::reply;
use crate::wire;

/// Request for a cell file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// Last index of the log that the file should have; `None` for the newest.
    pub until_index: Option<u64>,
    /// Whether the replica's own log will do, even if there is no leader.
    pub stale: bool,
}

/// Next piece of a cell file, at most [`CHUNK_BYTES_MAX`] bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileChunk(pub Vec<u8>);

/// Message of a client that restores a cell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestorePart {
    /// Start of the restore. This is the first message.
    Start {
        /// User who restores the cell.
        user: String,
        /// Length of the cell file, in bytes.
        total_bytes: u64,
        /// Index of the log whose state is restored; `None` for the last in the file.
        until_index: Option<u64>,
        /// Identity of the restore, by which it is carried out only once, even if it is asked for
        /// again. Its user has to be the same.
        request: Option<Request>,
    },
    /// Piece of the cell file. All messages after the first are pieces.
    Data(FileChunk),
}

/// Outcome of a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restored {
    /// Index of the log from which the cell goes on.
    pub index: u64,
    /// Hash of the restored state.
    pub hash: u128,
}

/// Request about the replicas of a master.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicasQuery {
    /// User who asks.
    pub user: String,
    /// Change to make.
    pub change: ReplicaChange,
}

/// Change of the replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaChange {
    /// List the replicas, and change nothing.
    List,
    /// Add a replica. It is a learner first, and becomes a voter once it has caught up.
    Add {
        /// Number of the new replica, never used before in this cell.
        id: u64,
        /// Address for other replicas, `HOST:PORT`.
        address: String,
        /// Address for clients, `HOST:PORT`.
        client_address: String,
    },
    /// Remove a replica.
    Remove {
        /// Number of the replica.
        id: u64,
    },
    /// Make another replica the leader.
    Transfer {
        /// Number of the next leader; `None` for the replica that suits best.
        to: Option<u64>,
    },
    /// Replace a voter by a new replica. The new one is a learner first, and takes the voter's
    /// place in one step once it has caught up.
    Replace {
        /// Number of the voter.
        old: u64,
        /// Number of the new replica, never used before in this cell.
        new: u64,
        /// Address of the new replica for other replicas, `HOST:PORT`.
        address: String,
        /// Address of the new replica for clients, `HOST:PORT`.
        client_address: String,
    },
}

/// Role of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ReplicaRole {
    /// The replica leads.
    Leader,
    /// The replica follows, and votes.
    Follower,
    /// The replica follows without a vote.
    Learner,
}

/// Status of a replica, as the leader sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ReplicaStatus {
    /// Number of the replica.
    pub id: u64,
    /// Address for other replicas.
    pub address: String,
    /// Address for clients.
    pub client_address: String,
    /// Role of the replica.
    pub role: ReplicaRole,
    /// Last entry of the log that the replica is known to have.
    pub matched_index: u64,
    /// Whether the leader has heard from the replica lately.
    pub is_heard: bool,
}

/// List of all replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ReplicaList {
    /// Term of the leader.
    pub term: u64,
    /// Last committed index of the log.
    pub committed_index: u64,
    /// Replicas, by number.
    pub replicas: Vec<ReplicaStatus>,
}

coded!(ReplicaRole = wire::replica_status::Role {
    Leader = Leader,
    Follower = Follower,
    Learner = Learner,
});
reply!(RestoreReply, wire::restore_reply::Result { Restored, "restored" }, Restored);
reply!(ReplicasReply, wire::replicas_reply::Result { Replicas, "replicas" }, ReplicaList);

same_fields!(Checkpoint = wire::CheckpointRequest { until_index, stale });

impl TryFrom<FileChunk> for wire::CheckpointReply {
    type Error = WireError;

    fn try_from(own: FileChunk) -> Result<Self, WireError> {
        Ok(Self { data: bytes("data", own.0, CHUNK_BYTES_MAX)? })
    }
}

impl TryFrom<wire::CheckpointReply> for FileChunk {
    type Error = WireError;

    fn try_from(message: wire::CheckpointReply) -> Result<Self, WireError> {
        Ok(Self(bytes("data", message.data, CHUNK_BYTES_MAX)?))
    }
}

impl TryFrom<RestorePart> for wire::RestoreRequest {
    type Error = WireError;

    fn try_from(own: RestorePart) -> Result<Self, WireError> {
        use wire::restore_request::{Part, Start};
        let part = match own {
            RestorePart::Start { user, total_bytes, until_index, request } => {
                let user = name("start.user", user)?;
                check_request(&user, request.as_ref())?;
                let id = request.map(wire::RequestId::try_from).transpose().inside("start.id")?;
                Part::Start(Start { user, total_bytes, until_index, id })
            }
            RestorePart::Data(chunk) => Part::Data(bytes("data", chunk.0, CHUNK_BYTES_MAX)?),
        };
        Ok(Self { part: Some(part) })
    }
}

impl TryFrom<wire::RestoreRequest> for RestorePart {
    type Error = WireError;

    fn try_from(message: wire::RestoreRequest) -> Result<Self, WireError> {
        use wire::restore_request::Part;
        Ok(match required("part", message.part)? {
            Part::Start(it) => {
                let user = name("start.user", it.user)?;
                let request = it.id.map(Request::try_from).transpose().inside("start.id")?;
                check_request(&user, request.as_ref())?;
                let (total_bytes, until_index) = (it.total_bytes, it.until_index);
                Self::Start { user, total_bytes, until_index, request }
            }
            Part::Data(data) => Self::Data(FileChunk(bytes("data", data, CHUNK_BYTES_MAX)?)),
        })
    }
}

/// Checks that a restore has a number in a session of the user who restores.
fn check_request(user: &str, request: Option<&Request>) -> Result<(), WireError> {
    let Some(request) = request else { return Ok(()) };
    if request.user != user {
        return Err(WireError::new(
            "start.id.user",
            "must be that of `start.user`, the user who restores",
        ));
    }
    if request.session == 0 || request.sequence == 0 {
        let problem = "needs a session and a sequence number, each at least 1";
        return Err(WireError::new("start.id", problem));
    }
    Ok(())
}

message!(Restored = wire::restore_reply::Restored { index, hash });

/// Checks the number of a replica, which is never 0.
fn id(field: &str, id: u64) -> Result<u64, WireError> {
    if id == 0 { Err(WireError::missing(field)) } else { Ok(id) }
}

impl TryFrom<ReplicasQuery> for wire::ReplicasRequest {
    type Error = WireError;

    fn try_from(own: ReplicasQuery) -> Result<Self, WireError> {
        use wire::replicas_request::{Add, List, Remove, Replace, Transfer, What};
        let what = match own.change {
            ReplicaChange::List => What::List(List {}),
            ReplicaChange::Add { id: number, address, client_address } => What::Add(Add {
                id: id("add.id", number)?,
                address: name("add.address", address)?,
                client_address: name("add.client_address", client_address)?,
            }),
            ReplicaChange::Remove { id: number } => {
                What::Remove(Remove { id: id("remove.id", number)? })
            }
            ReplicaChange::Transfer { to } => {
                let to = to.map(|to| id("transfer.to", to)).transpose()?;
                What::Transfer(Transfer { to })
            }
            ReplicaChange::Replace { old, new, address, client_address } => {
                What::Replace(Replace {
                    old: id("replace.old", old)?,
                    new: id("replace.new", new)?,
                    address: name("replace.address", address)?,
                    client_address: name("replace.client_address", client_address)?,
                })
            }
        };
        Ok(Self { user: name("user", own.user)?, what: Some(what) })
    }
}

impl TryFrom<wire::ReplicasRequest> for ReplicasQuery {
    type Error = WireError;

    fn try_from(message: wire::ReplicasRequest) -> Result<Self, WireError> {
        use wire::replicas_request::What;
        let change = match required("what", message.what)? {
            What::List(_) => ReplicaChange::List,
            What::Add(it) => ReplicaChange::Add {
                id: id("add.id", it.id)?,
                address: name("add.address", it.address)?,
                client_address: name("add.client_address", it.client_address)?,
            },
            What::Remove(it) => ReplicaChange::Remove { id: id("remove.id", it.id)? },
            What::Transfer(it) => {
                let to = it.to.map(|to| id("transfer.to", to)).transpose()?;
                ReplicaChange::Transfer { to }
            }
            What::Replace(it) => ReplicaChange::Replace {
                old: id("replace.old", it.old)?,
                new: id("replace.new", it.new)?,
                address: name("replace.address", it.address)?,
                client_address: name("replace.client_address", it.client_address)?,
            },
        };
        Ok(Self { user: name("user", message.user)?, change })
    }
}

message!(ReplicaList = wire::ReplicaList { term, committed_index, replicas: List });
message!(
    ReplicaStatus = wire::ReplicaStatus {
        id: ReplicaId,
        address,
        client_address,
        role,
        matched_index,
        is_heard,
    }
);

/// Number of a replica.
struct ReplicaId {
    it: u64,
}

impl Field<u64> for ReplicaId {
    fn write(self, field: &str) -> Result<u64, WireError> {
        id(field, self.it)
    }

    fn read(field: &str, wire: u64) -> Result<Self, WireError> {
        Ok(Self { it: id(field, wire)? })
    }
}
