//! Streams the cell file of a running cell: the newest checkpoint and the log after it.
//!
//! The replica's thread hands over what it holds, without a copy, and goes on. Another thread
//! writes the file in pieces, as fast as the client reads.

use std::io::{self, Write};
use std::sync::Arc;

use borgmaster_replica::History;
use proto::limits::CHUNK_BYTES_MAX;
use proto::reply::Unserved;
use proto::status::Consistency;
use proto::wire;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::{Service, Streamed, busy};

/// Maximum number of pieces that wait for a client.
const PIECE_COUNT_MAX: usize = 4;

type Pieces = mpsc::Sender<Result<wire::CheckpointReply, Status>>;

impl Service {
    pub(super) async fn stream_file(
        &self,
        until_index: Option<u64>,
        consistency: Consistency,
    ) -> Result<Streamed<wire::CheckpointReply>, Status> {
        let place = Arc::clone(&self.files).try_acquire_owned().map_err(|_| busy())?;
        let past = self.ask(consistency, |thread| thread.replica.past()).await??;
        let indexes = past.indexes();
        let (oldest_index, newest_index) = (*indexes.start(), *indexes.end());
        let until = until_index.unwrap_or(newest_index);
        if !indexes.contains(&until) {
            return Err(Unserved::NotInLog { oldest_index, newest_index }.into());
        }
        let (pieces, receiver) = mpsc::channel(PIECE_COUNT_MAX);
        tokio::task::spawn_blocking(move || {
            let _place = place;
            write(past, until, &pieces);
        });
        Ok(Box::pin(ReceiverStream::new(receiver)))
    }
}

fn write(past: History, until: u64, pieces: &Pieces) {
    let mut out = Out { piece: Vec::new(), pieces };
    match past.write(until, &mut out) {
        Ok(()) => drop(out.send()),
        Err(error) if error.is_gone() => {}
        Err(error) => {
            let error = anyhow::Error::from(error);
            tracing::error!(error = format!("{error:#}"), "cannot write the cell file");
            let _ = pieces.blocking_send(Err(Status::data_loss(format!("{error:#}"))));
        }
    }
}

/// Writer that cuts the file into pieces.
struct Out<'a> {
    piece: Vec<u8>,
    pieces: &'a Pieces,
}

impl Out<'_> {
    fn send(&mut self) -> io::Result<()> {
        let data = std::mem::take(&mut self.piece);
        let gone = |_| io::Error::from(io::ErrorKind::BrokenPipe);
        self.pieces.blocking_send(Ok(wire::CheckpointReply { data })).map_err(gone)
    }
}

impl Write for Out<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.len().min(CHUNK_BYTES_MAX - self.piece.len());
        self.piece.extend_from_slice(&bytes[..taken]);
        if self.piece.len() == CHUNK_BYTES_MAX {
            self.send()?;
        }
        Ok(taken)
    }

    /// Does nothing: a piece is sent when it is full, and the last one at the end.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
