//! Follows a whole cell: its state, and then each entry of its log.

use std::time::Duration;

use cell::live::State;
use proto::propose::Followed;
use proto::wire;
use tokio::time::timeout;
use tonic::Streaming;

use crate::{Client, Error, Repeat, Trouble, words};

/// Time without a message after which a replica counts as gone. It may take seconds to write a large state.
const SILENCE_MAX: Duration = Duration::from_secs(15);

/// The entries after a state, as one replica sends them.
#[derive(Debug)]
pub struct Log {
    first: Option<Followed>,
    stream: Streaming<wire::FollowReply>,
}

impl Log {
    /// Asks any replica for the state as it is now. That needs the capability `read-all`.
    ///
    /// # Errors
    /// If no replica sends it in time, or it is of a newer version.
    pub async fn begin(client: &mut Client) -> Result<(State, Self), Error> {
        let begun = client.ask(Repeat::Patiently, |mut service| async move {
            let mut stream = service
                .follow(wire::FollowRequest {})
                .await
                .map_err(|status| match status.code() == tonic::Code::Unimplemented {
                    true => tonic::Status::unimplemented(
                        "the master is of a version that cannot send its state: update it",
                    ),
                    false => status,
                })?
                .into_inner();
            let mut bytes = Vec::new();
            loop {
                let followed = receive(&mut stream).await?;
                if followed.state.is_empty() {
                    return Ok((bytes, Self { first: Some(followed), stream }));
                }
                bytes.extend(followed.state);
            }
        });
        let (bytes, log) = begun.await?;
        let state = State::from_bytes(&bytes)
            .map_err(|error| Error::Failed(format!("the cell's state cannot be read: {error}")))?;
        Ok((state, log))
    }

    /// Waits for the next entries, or for a sign of life without any.
    ///
    /// # Errors
    /// If the replica sends no more. The caller begins anew.
    pub async fn next(&mut self) -> Result<Followed, String> {
        match self.first.take() {
            Some(first) => Ok(first),
            None => receive(&mut self.stream).await.map_err(|trouble| words(&trouble)),
        }
    }
}

async fn receive(stream: &mut Streaming<wire::FollowReply>) -> Result<Followed, Trouble> {
    let message = timeout(SILENCE_MAX, stream.message()).await.map_err(|_| Trouble::Silent)??;
    message.ok_or(Trouble::Silent)?.try_into().map_err(Trouble::Malformed)
}
