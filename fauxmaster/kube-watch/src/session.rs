//! The login that all watches share, so that a slow login plugin runs for one of them and not for each.

use kube::{Client, Config};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;

use crate::login::log_in;

/// A client with credentials.
#[derive(Clone)]
pub(crate) struct Login {
    pub client: Client,
    /// The number of times that the credentials were loaded again before this login.
    generation: u64,
}

pub(crate) struct Session {
    pub config: Config,
    /// The latest login. The lock is held while the next one is made, so that other watches wait for it.
    latest: Mutex<Login>,
}

impl Session {
    pub(crate) fn new(config: Config, client: Client) -> Self {
        Self { config, latest: Mutex::new(Login { client, generation: 0 }) }
    }

    pub(crate) async fn login(&self) -> Login {
        self.latest.lock().await.clone()
    }

    /// Loads the credentials again, unless another watch has already replaced the refused ones.
    ///
    /// If that fails, the old credentials stay, and the server's next refusal is reported.
    pub(crate) async fn replace(&self, refused: &Login) {
        let mut latest = self.latest.lock().await;
        if latest.generation != refused.generation {
            return;
        }
        let config = self.config.clone();
        // A plugin blocks its thread, and the watches that still work run on this one.
        if let Ok(Ok(client)) = spawn_blocking(move || log_in(&config)).await {
            latest.client = client;
        }
        latest.generation += 1;
    }
}
