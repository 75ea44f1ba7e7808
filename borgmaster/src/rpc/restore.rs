//! Restores a state from a cell file.
//!
//! A thread reads and checks the file as it arrives. Then its state goes through the log in parts,
//! and every replica replaces its own state at the same entry. Only that last step changes anything
//! for users. It is a request of a session, so it is carried out once.
//!
//! Clients cannot propose these steps themselves: `Op::RestorePart` and `Op::RestoreFinish` exist
//! in the log, but not in `Mutate`.

use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufReader, Read};
use std::sync::Arc;

use borgmaster_replica::replica::Answer;
use cell::file::CellFile;
use cell::live::{
    Blob, Capability, Done, Op, Outcome, RESTORE_BYTES_MAX, RESTORE_PART_BYTES_MAX, Rejected,
    Request, restore_checksum,
};
use proto::operate::{FileChunk, RestorePart, Restored};
use proto::reply::Reply;
use proto::wire;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Response, Status, Streaming};

use super::{
    AGAIN, Held, Service, WAIT_MAX, busy, deed, invalid, malformed, too_large, unknown,
    was_passed_on,
};

/// Maximum size of a cell file, in bytes. Our own limit: many times the size of the largest
/// restorable state as text, with a log of usual length.
const FILE_BYTES_MAX: u64 = 2 << 30;

/// Maximum number of pieces that wait to be read.
const PIECE_COUNT_MAX: usize = 4;

/// Request for a restore.
struct Start {
    user: String,
    total_bytes: u64,
    until_index: Option<u64>,
    request: Option<Request>,
    /// Place in the queue.
    held: Held,
}

/// Result of checking a restore before any of the file is read.
enum Standing {
    MayBegin,
    Answered(Outcome),
    NotLeader(Answer),
}

impl Service {
    pub(super) async fn serve_restore(
        &self,
        request: tonic::Request<Streaming<wire::RestoreRequest>>,
    ) -> Result<Response<wire::RestoreReply>, Status> {
        let (is_last, caller) = (was_passed_on(&request), self.person(&request)?);
        let who = self.trust.name_of(&request);
        let mut stream = request.into_inner();
        let nothing = || Status::invalid_argument("part: `start` comes first");
        let first = stream.message().await?.ok_or_else(nothing)?;
        let part = RestorePart::try_from(first.clone()).map_err(malformed)?;
        let RestorePart::Start { user, total_bytes, until_index, request } = part else {
            return Err(nothing());
        };
        self.check_speaker(&caller, &who, &user).await?;
        let Ok(permit) = Arc::clone(&self.room).try_acquire_owned() else {
            let reply: Reply<Restored> = Err(busy());
            return wire::RestoreReply::try_from(reply).map(Response::new).map_err(too_large);
        };
        let held = Arc::new(permit);
        let start = Start { user: user.clone(), total_bytes, until_index, request, held };
        let attempt = self.audit.begin(&who, &user, "restore", "");
        let reply = self.restore_at_leader(start, first, stream, is_last).await;
        attempt.end(deed::outcome::<Restored, _>(&reply));
        reply
    }

    async fn restore_at_leader(
        &self,
        start: Start,
        first: wire::RestoreRequest,
        stream: Streaming<wire::RestoreRequest>,
        is_last: bool,
    ) -> Result<Response<wire::RestoreReply>, Status> {
        let give_up = Instant::now() + WAIT_MAX;
        let reply = loop {
            match self.standing(&start).await? {
                Standing::MayBegin => break self.restore_here(start, stream).await?,
                Standing::Answered(Ok(_)) => break Ok(Ok(self.restored().await?)),
                Standing::Answered(Err(rejected)) => break Ok(Err(rejected)),
                Standing::NotLeader(why) => {
                    let leader = if let Answer::NotLeader { leader } = why { leader } else { None };
                    if let Some(address) = self.client_address(leader).await?.filter(|_| !is_last) {
                        return self.pass_on(&address, first, stream).await;
                    }
                    if Instant::now() >= give_up || is_last {
                        break Err(self.unserved(why).await?);
                    }
                    tokio::time::sleep(AGAIN).await;
                }
            }
        };
        wire::RestoreReply::try_from(reply).map(Response::new).map_err(too_large)
    }

    async fn standing(&self, start: &Start) -> Result<Standing, Status> {
        let (user, request) = (start.user.clone(), start.request.clone());
        self.peek(move |thread| {
            if !thread.knows_permissions() {
                return Standing::NotLeader(thread.replica.not_leader());
            }
            let state = thread.replica.state();
            let any = Op::RestoreFinish { restore: 0, length: 0, checksum: 0 };
            if let Some(outcome) = request.and_then(|request| state.answer_now(&request, &any)) {
                return Standing::Answered(outcome);
            }
            if state.may(&user, Capability::Cell) {
                return Standing::MayBegin;
            }
            let capability = Capability::Cell.name().to_owned();
            Standing::Answered(Err(Rejected::Forbidden { user, capability }))
        })
        .await
    }

    /// Passes the whole restore on to the leader.
    async fn pass_on(
        &self,
        address: &str,
        first: wire::RestoreRequest,
        mut rest: Streaming<wire::RestoreRequest>,
    ) -> Result<Response<wire::RestoreReply>, Status> {
        let (sender, receiver) = mpsc::channel(PIECE_COUNT_MAX);
        tokio::spawn(async move {
            let mut next = Some(first);
            while let Some(part) = next {
                if sender.send(part).await.is_err() {
                    return;
                }
                // If the client's stream breaks off, this one ends too early, which the leader
                // notices.
                next = rest.message().await.ok().flatten();
            }
        });
        self.client(address)?.restore(Self::passed_on(ReceiverStream::new(receiver))).await
    }

    async fn restore_here(
        &self,
        start: Start,
        stream: Streaming<wire::RestoreRequest>,
    ) -> Result<Reply<Restored>, Status> {
        let Ok(_permit) = Arc::clone(&self.restores).try_acquire_owned() else {
            return Ok(Err(busy()));
        };
        if start.total_bytes > FILE_BYTES_MAX {
            let problem =
                format!("{} is more than the maximum, {FILE_BYTES_MAX}", start.total_bytes);
            return Ok(Ok(Err(invalid("start.total_bytes", &problem))));
        }
        let bytes = match receive(stream, start.total_bytes, start.until_index).await? {
            Ok(bytes) => bytes,
            Err(rejected) => return Ok(Ok(Err(rejected))),
        };
        match self.propose_state(start, &bytes).await? {
            Ok(Ok(_)) => self.restored().await.map(|restored| Ok(Ok(restored))),
            Ok(Err(rejected)) => Ok(Ok(Err(rejected))),
            Err(unserved) => Ok(Err(unserved)),
        }
    }

    /// Brings a saved state through the log.
    async fn propose_state(&self, start: Start, bytes: &[u8]) -> Result<Reply<Done>, Status> {
        let Start { user, request, held, .. } = start;
        self.wait_for_rules(bytes).await?;
        let session = match self.open_session(&user, &held).await? {
            Ok(Ok(session)) => session,
            Ok(Err(rejected)) => return Ok(Ok(Err(rejected))),
            Err(unserved) => return Ok(Err(unserved)),
        };
        let mut sequence = 0;
        let mut next = || {
            sequence += 1;
            Request { user: user.clone(), session, sequence, answered_below: sequence }
        };
        let restore = RandomState::new().hash_one(session);
        let mut offset = 0;
        for data in bytes.chunks(RESTORE_PART_BYTES_MAX) {
            let op = Op::RestorePart { restore, offset, data: Blob::from(data) };
            offset += data.len() as u64;
            match self.propose(next(), op, &held).await? {
                Ok(Ok(_)) => {}
                Ok(Err(rejected)) => return Ok(Ok(Err(rejected))),
                Err(unserved) => return Ok(Err(unserved)),
            }
        }
        let checksum = restore_checksum(bytes);
        let op = Op::RestoreFinish { restore, length: offset, checksum };
        let request = request.unwrap_or_else(next);
        self.propose(request, op, &held).await
    }

    /// Opens a session for requests of this replica's own.
    pub(super) async fn open_session(&self, user: &str, held: &Held) -> Result<Reply<u64>, Status> {
        let opening = Request { user: user.to_owned(), session: 0, sequence: 1, answered_below: 0 };
        Ok(match self.propose(opening, Op::OpenSession, held).await? {
            Ok(Ok(Done::Session(session))) => Ok(Ok(session)),
            Ok(Ok(Done::Done | Done::Job { .. } | Done::Some { .. })) => return Err(unknown()),
            Ok(Err(rejected)) => Ok(Err(rejected)),
            Err(unserved) => Err(unserved),
        })
    }

    /// Waits until the cell has adopted the rules under which the state was saved. A new cell does so a
    /// moment after its start; if it does not, some replica cannot read the state, and the log refuses it.
    async fn wait_for_rules(&self, bytes: &[u8]) -> Result<(), Status> {
        let wanted = bytes.first_chunk().map_or(1, |format| u32::from_le_bytes(*format));
        let give_up = Instant::now() + WAIT_MAX;
        while self.peek(|thread| thread.replica.state().rules()).await? < wanted
            && Instant::now() < give_up
        {
            tokio::time::sleep(AGAIN).await;
        }
        Ok(())
    }

    /// Proposes an operation until it is answered or another replica leads.
    pub(super) async fn propose(
        &self,
        request: Request,
        op: Op,
        held: &Held,
    ) -> Result<Reply<Done>, Status> {
        let is_finish = matches!(op, Op::RestoreFinish { .. });
        let give_up = Instant::now() + WAIT_MAX;
        loop {
            let answer = self.mutate_here(request.clone(), op.clone(), held).await?;
            match answer {
                Answer::Outcome(outcome) => return Ok(Ok(outcome)),
                Answer::Busy | Answer::NoSpace if Instant::now() < give_up => {}
                Answer::Unknown if is_finish => return self.answer_to(request, op).await,
                // Carried out or not, the operation changed nothing for users.
                Answer::Unknown => {
                    let leader = self.peek(|thread| thread.replica.node().leader()).await?;
                    return self.unserved(Answer::NotLeader { leader }).await.map(Err);
                }
                Answer::Busy
                | Answer::NoSpace
                | Answer::NotLeader { .. }
                | Answer::Readable
                | Answer::Membership
                | Answer::Refused(_) => return self.unserved(answer).await.map(Err),
            }
            tokio::time::sleep(AGAIN).await;
        }
    }

    /// Finds the answer to a request that was proposed before another replica became leader. This
    /// replica's state has it too, once the entry is applied.
    async fn answer_to(&self, request: Request, op: Op) -> Result<Reply<Done>, Status> {
        let give_up = Instant::now() + WAIT_MAX;
        let (request, op) = (Arc::new(request), Arc::new(op));
        while Instant::now() < give_up {
            let (request, op) = (Arc::clone(&request), Arc::clone(&op));
            let question = move |thread: &mut _| earlier(thread, &request, &op);
            if let Some(outcome) = self.peek(question).await? {
                return Ok(Ok(outcome));
            }
            tokio::time::sleep(AGAIN).await;
        }
        Err(unknown())
    }

    /// Returns index and hash of the current state, for the client that restored it.
    async fn restored(&self) -> Result<Restored, Status> {
        self.peek(|thread| {
            let state = thread.replica.state();
            Restored { index: state.index(), hash: state.hash() }
        })
        .await
    }
}

fn earlier(
    thread: &mut crate::replica_thread::ReplicaThread,
    request: &Request,
    op: &Op,
) -> Option<Outcome> {
    thread.replica.state().answer_now(request, op)
}

/// Receives a file. Returns its state at the requested index, as bytes.
async fn receive(
    mut stream: Streaming<wire::RestoreRequest>,
    total_bytes: u64,
    until_index: Option<u64>,
) -> Result<Result<Vec<u8>, Rejected>, Status> {
    let (pieces, receiver) = mpsc::channel(PIECE_COUNT_MAX);
    let reading = tokio::task::spawn_blocking(move || {
        read(Pieces { receiver, piece: Vec::new(), at: 0 }, until_index)
    });
    let mut count = 0;
    while let Some(part) = stream.message().await? {
        let RestorePart::Data(FileChunk(data)) = part.try_into().map_err(malformed)? else {
            return Err(Status::invalid_argument("part: `start` comes first, and once"));
        };
        count += data.len() as u64;
        // A refused file is not read to its end.
        if count > total_bytes || pieces.send(data).await.is_err() {
            break;
        }
    }
    drop(pieces);
    let read = reading.await.map_err(|error| Status::internal(error.to_string()))?;
    if count != total_bytes && read.is_ok() {
        let problem = format!("{count} bytes arrived, but {total_bytes} were announced");
        return Ok(Err(invalid("start.total_bytes", &problem)));
    }
    Ok(read)
}

fn read(pieces: Pieces, until_index: Option<u64>) -> Result<Vec<u8>, Rejected> {
    let file = CellFile::read(BufReader::new(pieces)).map_err(|error| {
        let error = anyhow::Error::from(error);
        invalid("data", &format!("{error:#}"))
    })?;
    let index = until_index.unwrap_or_else(|| file.last_index());
    let state =
        file.state_at(index).map_err(|error| invalid("start.until_index", &error.to_string()))?;
    drop(file);
    let bytes = state.to_bytes();
    if bytes.len() as u64 > RESTORE_BYTES_MAX {
        let problem = format!(
            "its state has {} bytes, but at most {RESTORE_BYTES_MAX} can be restored",
            bytes.len()
        );
        return Err(invalid("data", &problem));
    }
    Ok(bytes)
}

/// Reader of a file that arrives in pieces.
struct Pieces {
    receiver: mpsc::Receiver<Vec<u8>>,
    piece: Vec<u8>,
    at: usize,
}

impl Read for Pieces {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.at == self.piece.len() {
            let Some(piece) = self.receiver.blocking_recv() else { return Ok(0) };
            (self.piece, self.at) = (piece, 0);
        }
        let rest = &self.piece[self.at..];
        let taken = rest.len().min(buffer.len());
        buffer[..taken].copy_from_slice(&rest[..taken]);
        self.at += taken;
        Ok(taken)
    }
}
