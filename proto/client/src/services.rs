//! Follows the services of a cell, from one replica to the next.

use std::time::Duration;

use cell::directory::{Directory, Follower, Scope};
use proto::directory::ServicesQuery;
use proto::status::Consistency;
use proto::wire;
use tokio::time::{sleep, timeout};
use tonic::Streaming;

use crate::{AGAIN, Client, Error, Repeat};

/// Time without a message after which a replica counts as gone: three of its signs of life.
const SILENCE_MAX: Duration = Duration::from_secs(15);

/// A watch of some services.
#[derive(Debug)]
pub struct Services {
    scope: Scope,
    follow: bool,
    stream: Option<Streaming<wire::News>>,
    follower: Follower,
}

impl Services {
    /// Returns a watch that has not begun yet.
    #[must_use]
    pub fn follow(scope: Scope) -> Self {
        Self { scope, follow: true, stream: None, follower: Follower::default() }
    }

    /// Asks for the services once.
    ///
    /// # Errors
    /// If no replica answers in time.
    pub async fn list(client: &mut Client, scope: Scope) -> Result<Directory, Error> {
        Self { follow: false, ..Self::follow(scope) }.next(client).await
    }

    /// Waits for the next change or sign of life, and returns the directory. Its index never goes back. No news is
    /// lost if the future is dropped.
    ///
    /// # Errors
    /// If no replica serves the watch in time. The next call begins it again.
    pub async fn next(&mut self, client: &mut Client) -> Result<Directory, Error> {
        loop {
            let Some(stream) = &mut self.stream else {
                self.stream = Some(self.begin(client).await?);
                continue;
            };
            let Ok(Ok(Some(message))) = timeout(SILENCE_MAX, stream.message()).await else {
                self.stream = None;
                client.switch_replica();
                sleep(AGAIN).await;
                continue;
            };
            let news = message.try_into().inspect_err(|_| self.stream = None)?;
            if let Some(directory) = self.follower.take(news) {
                return Ok(directory.clone());
            }
        }
    }

    async fn begin(&mut self, client: &mut Client) -> Result<Streaming<wire::News>, Error> {
        let consistency =
            if self.follow { Consistency::Linearizable } else { client.consistency() };
        let query = ServicesQuery { scope: self.scope.clone(), follow: self.follow, consistency };
        let message = wire::ServicesRequest::try_from(query)?;
        let stream = client.ask(Repeat::Freely, |mut service| {
            let message = message.clone();
            async move { Ok(service.services(message).await?.into_inner()) }
        });
        stream.await
    }
}
