//! Streams the state and then the log to a scheduler outside of the master.
//!
//! Nothing is kept for a reader: one that falls behind what the log holds has to begin anew.

use std::sync::Arc;
use std::time::Duration;

use callers::Caller;
use cell::live::Records;
use proto::limits::CHUNK_BYTES_MAX;
use proto::propose::Followed;
use proto::status::Consistency;
use proto::wire;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::{Service, Streamed, busy, check_reader, stopping, too_large};
use crate::replica_thread::{ReplicaThread, now};

/// Time in which entries are gathered for one message. A busy replica feels each message, however small.
const GATHER: Duration = Duration::from_millis(40);

/// Time between two checks that this replica still hears from a leader.
const CHECK_EVERY: Duration = Duration::from_millis(500);

type Sender = mpsc::Sender<Result<wire::FollowReply, Status>>;

impl Service {
    pub(super) async fn stream_log(
        &self,
        caller: Caller,
    ) -> Result<Streamed<wire::FollowReply>, Status> {
        let place = Arc::clone(&self.followers).try_acquire_owned().map_err(|_| busy())?;
        let records = self
            .ask(Consistency::Linearizable, |thread| thread.replica.state().records())
            .await??;
        let (sender, receiver) = mpsc::channel(2);
        let service = self.clone();
        tokio::spawn(async move {
            let _place = place;
            if let Err(status) = service.feed(caller, records, &sender).await {
                let _ = sender.send(Err(status)).await;
            }
        });
        Ok(Box::pin(ReceiverStream::new(receiver)))
    }

    async fn feed(&self, caller: Caller, records: Records, sender: &Sender) -> Result<(), Status> {
        let mut last = records.index();
        let bytes = tokio::task::spawn_blocking(move || records.to_bytes()).await;
        for piece in bytes.map_err(|_| stopping())?.chunks(CHUNK_BYTES_MAX) {
            send(sender, Followed { state: piece.to_vec(), ..Followed::default() }).await?;
        }
        let mut applied = self.peek(|thread| thread.events.watch()).await?;
        let mut check_at = Instant::now() + CHECK_EVERY;
        loop {
            let mut consistency = Consistency::Stale;
            if Instant::now() >= check_at {
                (consistency, check_at) = (Consistency::Linearizable, Instant::now() + CHECK_EVERY);
            }
            let caller = caller.clone();
            let entries = self
                .ask(consistency, move |thread| entries_after(thread, &caller, last))
                .await???;
            last += entries.len() as u64;
            send(sender, Followed { state: Vec::new(), entries, now: now() }).await?;
            sleep(GATHER).await;
            let _ = timeout_at(check_at, applied.wait_for(|&index| index > last)).await;
        }
    }
}

async fn send(sender: &Sender, followed: Followed) -> Result<(), Status> {
    let message = followed.try_into().map_err(too_large)?;
    sender.send(Ok(message)).await.map_err(|_| Status::cancelled("the reader has gone"))
}

/// Returns as many entries after an index as make one message, if the caller may still read them.
fn entries_after(
    thread: &ReplicaThread,
    caller: &Caller,
    index: u64,
) -> Result<Vec<Vec<u8>>, Status> {
    check_reader(thread.replica.state(), caller, None)
        .map_err(|it| Status::permission_denied(it.to_string()))?;
    let entries = thread.replica.node().payloads_from(index + 1);
    let entries =
        entries.ok_or_else(|| Status::aborted("the log no longer holds the next entry"))?;
    let mut byte_count = 0;
    let has_room = |entry: &Vec<u8>| {
        let is_first = byte_count == 0;
        byte_count += entry.len() + 8;
        is_first || byte_count <= CHUNK_BYTES_MAX
    };
    Ok(entries.take_while(has_room).collect())
}
