//! Lists one resource, watches it from the version of the list, and lists again when that version has expired.
//!
//! `kube`'s own watcher does not say when it has caught up after an error, which is the end of a gap.

use std::pin::pin;
use std::sync::mpsc::SyncSender;
use std::time::{Duration, SystemTime};

use anyhow::{Context, anyhow, bail};
use futures_util::StreamExt;
use kube::api::{ListParams, WatchEvent, WatchParams};
use kube::core::{ListMeta, Request};
use kube::{Client, Config};
use serde::Deserialize;
use serde_json::Value;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::object::Object;
use crate::{Change, Resource, Update, login};

/// The objects in one page of a list, as with `kubectl`.
const PAGE_SIZE: u32 = 500;

/// The server ends each watch after this many seconds, so a longer silence means that the connection is dead.
const WATCH_SECONDS: u32 = 60;
const SILENCE_MAX: Duration = Duration::from_secs(75);

/// The pause after a failure doubles from the minimum to the maximum.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(8);

/// A watch that has not failed for this long has been accepted. An expired one fails at once, but with HTTP 200.
const PROBATION: Duration = Duration::from_millis(500);

/// If the next watch takes longer to begin, changes arrive too late, which is a gap.
const RENEWAL_MAX: Duration = Duration::from_secs(2);

#[derive(Deserialize)]
struct Page {
    metadata: ListMeta,
    items: Option<Vec<Object>>,
}

pub(crate) struct Follower {
    resource: Resource,
    position: usize,
    config: Config,
    client: Client,
    sender: SyncSender<Update>,
    /// The version up to which all changes were sent; `None` if a list is needed.
    version: Option<String>,
    /// The last contact of a working watch; `None` before the first.
    heard: Option<SystemTime>,
    is_watching: bool,
    pause: Duration,
}

impl Follower {
    pub(crate) fn new(
        resource: Resource,
        position: usize,
        config: Config,
        client: Client,
        sender: SyncSender<Update>,
    ) -> Self {
        Self {
            resource,
            position,
            config,
            client,
            sender,
            version: None,
            heard: None,
            is_watching: false,
            pause: PAUSE_MIN,
        }
    }

    pub(crate) async fn run(mut self) -> anyhow::Result<()> {
        loop {
            let earliest_next = Instant::now() + PAUSE_MIN;
            let Err(error) = self.watch().await else {
                sleep_until(earliest_next).await;
                continue;
            };
            let code = match error.downcast_ref() {
                Some(kube::Error::Api(status)) => status.code,
                _ => 0,
            };
            let cause = login::cause(&error, &self.config);
            match code {
                // 504 answers a version from the future, as after etcd was restored.
                410 | 504 => self.version = None,
                // A login plugin may have handed out a certificate that has expired.
                401 => self.client = login::log_in(&self.config).unwrap_or(self.client),
                _ => {}
            }
            match self.heard {
                Some(since) => self.send(Change::Lost { since, cause })?,
                None if matches!(code, 410 | 429 | 500..) && self.pause < PAUSE_MAX => {}
                None => {
                    return self.send(Change::Failed(anyhow!(
                        "cannot list and watch {}: {cause}",
                        self.resource.plural
                    )));
                }
            }
            self.is_watching = false;
            sleep(self.pause).await;
            self.pause = (2 * self.pause).min(PAUSE_MAX);
        }
    }

    fn send(&self, change: Change) -> anyhow::Result<()> {
        self.sender
            .send(Update { resource: self.position, change })
            .map_err(|_| anyhow!("nobody listens"))
    }

    fn request(&self) -> Request {
        let Resource { api_version, plural } = self.resource;
        Request::new(format!(
            "/{}/{api_version}/{plural}",
            if api_version.contains('/') { "apis" } else { "api" }
        ))
    }

    /// Sends all objects, and returns the version of the list.
    async fn list(&self) -> anyhow::Result<String> {
        self.send(Change::ListBegins)?;
        let mut parameters = ListParams::default().limit(PAGE_SIZE);
        loop {
            let page: Page =
                within(SILENCE_MAX, self.client.request(self.request().list(&parameters)?)).await?;
            for Object(object) in page.items.unwrap_or_default() {
                self.send(Change::Seen(object))?;
            }
            parameters.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if parameters.continue_token.is_none() {
                self.send(Change::ListEnds)?;
                return page.metadata.resource_version.context("the list has no version");
            }
        }
    }

    /// Sends changes until the server ends the watch.
    async fn watch(&mut self) -> anyhow::Result<()> {
        let version = match self.version.clone() {
            Some(version) => version,
            None => self.list().await?,
        };
        let request =
            self.request().watch(&WatchParams::default().timeout(WATCH_SECONDS), &version)?;
        self.version = Some(version);
        let patience = if self.is_watching { RENEWAL_MAX } else { SILENCE_MAX };
        let mut events =
            pin!(within(patience, self.client.request_events::<Object>(request)).await?);
        let mut is_accepted = false;
        loop {
            let event =
                match timeout(if is_accepted { SILENCE_MAX } else { PROBATION }, events.next())
                    .await
                {
                    Err(_) if is_accepted => bail!("the server does not answer"),
                    Err(_) => None,
                    Ok(Some(Ok(event))) => Some(event),
                    Ok(None) if !is_accepted => bail!("the server ends the watch at once"),
                    Ok(ended) => {
                        // The connection has worked up to now.
                        if is_accepted {
                            self.heard = Some(SystemTime::now());
                        }
                        return Ok(ended.transpose().map(drop)?);
                    }
                };
            self.follow(event)?;
            is_accepted = true;
        }
    }

    fn follow(&mut self, event: Option<WatchEvent<Object>>) -> anyhow::Result<()> {
        let version_of =
            |object: &Value| object["metadata"]["resourceVersion"].as_str().map(str::to_owned);
        match event {
            Some(WatchEvent::Added(Object(object)) | WatchEvent::Modified(Object(object))) => {
                self.version = version_of(&object);
                self.send(Change::Seen(object))?;
            }
            Some(WatchEvent::Deleted(Object(object))) => {
                self.version = version_of(&object);
                self.send(Change::Deleted(object))?;
            }
            Some(WatchEvent::Bookmark(bookmark)) => {
                self.version = Some(bookmark.metadata.resource_version)
            }
            Some(WatchEvent::Error(status)) => return Err(kube::Error::Api(status).into()),
            None => {}
        }
        self.heard = Some(SystemTime::now());
        self.pause = PAUSE_MIN;
        if !std::mem::replace(&mut self.is_watching, true) {
            self.send(Change::Watching)?;
        }
        Ok(())
    }
}

async fn within<T>(
    limit: Duration,
    request: impl Future<Output = kube::Result<T>>,
) -> anyhow::Result<T> {
    Ok(timeout(limit, request).await.map_err(|_| anyhow!("the server does not answer"))??)
}
