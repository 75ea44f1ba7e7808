//! Lists one resource, watches it from the version of the list, and lists again when that version has expired.
//!
//! `kube`'s own watcher does not say when it has caught up after an error, which is the end of a gap.
//!
//! A watch that resumes from its version has missed nothing. So if the server is busy or the login is slow, the watch counts
//! as lost only after [`Resource::delay_max`].

use std::pin::pin;
use std::sync::Arc;
use std::sync::mpsc::SyncSender;
use std::time::{Duration, SystemTime};

use anyhow::{Context, anyhow, bail};
use futures_util::StreamExt;
use kube::api::{ListParams, WatchEvent, WatchParams};
use kube::core::{ListMeta, Request};
use serde::Deserialize;
use serde_json::Value;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use crate::object::Object;
use crate::session::{Login, Session};
use crate::{Change, Resource, Update, busy, login};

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

/// How often a server error is retried at the start, which takes eight seconds. A busy server is retried without a limit.
const START_RETRIES_MAX: u32 = 5;

#[derive(Deserialize)]
struct Page {
    metadata: ListMeta,
    items: Option<Vec<Object>>,
}

pub(crate) struct Follower {
    resource: Resource,
    position: usize,
    session: Arc<Session>,
    /// The login of the last request.
    login: Login,
    sender: SyncSender<Update>,
    /// The version up to which all changes were sent; `None` if a list is needed.
    version: Option<String>,
    /// The token for the rest of a list that a busy server has interrupted.
    next_page: Option<String>,
    /// The last contact of a working watch; `None` before the first.
    heard: Option<SystemTime>,
    is_watching: bool,
    /// When the watch counts as lost, while it is being renewed.
    renewal_deadline: Option<Instant>,
    /// The failures since the watch last worked, without the answers of a busy server.
    failure_count: u32,
    pause: Duration,
}

impl Follower {
    pub(crate) async fn new(
        resource: Resource,
        position: usize,
        session: Arc<Session>,
        sender: SyncSender<Update>,
    ) -> Self {
        Self {
            resource,
            position,
            login: session.login().await,
            session,
            sender,
            version: None,
            next_page: None,
            heard: None,
            is_watching: false,
            renewal_deadline: None,
            failure_count: 0,
            pause: PAUSE_MIN,
        }
    }

    /// Follows the resource until the start has failed, or nobody listens.
    pub(crate) async fn run(mut self) -> anyhow::Result<()> {
        loop {
            let earliest_next = Instant::now() + PAUSE_MIN;
            let result = self.watch().await;
            if self.is_watching {
                self.renewal_deadline.get_or_insert(Instant::now() + self.resource.delay_max);
            }
            match result {
                Ok(()) => sleep_until(earliest_next).await,
                Err(error) => self.recover(&error).await?,
            }
        }
    }

    /// Reports a failed request, and waits until the next attempt is due. Returns an error if there is to be none.
    async fn recover(&mut self, error: &anyhow::Error) -> anyhow::Result<()> {
        let status = match error.downcast_ref() {
            Some(kube::Error::Api(status)) => Some(&**status),
            _ => None,
        };
        let code = status.map_or(0, |status| status.code);
        let is_busy = status.is_some_and(busy::is_busy);
        let cause = login::cause(error, &self.session.config);

        // 504 answers a version from the future, as after etcd was restored.
        if matches!(code, 410 | 504) {
            self.version = None;
        }
        if !is_busy {
            self.next_page = None;
            self.failure_count = self.failure_count.saturating_add(1);
        }
        let pause = status.and_then(busy::retry_after).unwrap_or_else(|| self.next_pause());

        // Credentials without a date of expiry are refused once before they are loaded again.
        let is_delay = is_busy || (code == 401 && self.failure_count == 1);
        let can_resume_in_time = self.version.is_some()
            && self.renewal_deadline.is_some_and(|deadline| Instant::now() + pause < deadline);
        match self.heard {
            Some(_) if is_delay && can_resume_in_time => {}
            Some(_) => self.lose(cause)?,
            None if is_busy => self.send(Change::Busy { cause })?,
            None if matches!(code, 410 | 500..) && self.failure_count <= START_RETRIES_MAX => {}
            None => {
                let plural = self.resource.plural;
                self.send(Change::Failed(anyhow!("cannot list and watch {plural}: {cause}")))?;
                bail!("the start has failed");
            }
        }

        if code == 401 {
            let session = Arc::clone(&self.session);
            let refused = self.login.clone();
            self.minding_deadline(session.replace(&refused)).await?;
        }
        sleep(pause).await;
        Ok(())
    }

    fn next_pause(&mut self) -> Duration {
        let pause = self.pause;
        self.pause = (2 * pause).min(PAUSE_MAX);
        pause
    }

    /// Awaits a step of a renewal. If the deadline passes meanwhile, the watch is reported as lost, but the step goes on,
    /// because a new request would only go to the end of a busy server's queue.
    async fn minding_deadline<T>(&mut self, step: impl Future<Output = T>) -> anyhow::Result<T> {
        let mut step = pin!(step);
        if let Some(deadline) = self.renewal_deadline {
            if let Ok(output) = timeout_at(deadline, &mut step).await {
                return Ok(output);
            }
            let seconds = self.resource.delay_max.as_secs();
            self.lose(format!("the server or the login takes more than {seconds} s to renew it"))?;
        }
        Ok(step.await)
    }

    fn lose(&mut self, cause: String) -> anyhow::Result<()> {
        self.is_watching = false;
        self.renewal_deadline = None;
        let since = self.heard.expect("only a watch that has worked is lost");
        self.send(Change::Lost { since, cause })
    }

    fn send(&self, change: Change) -> anyhow::Result<()> {
        self.sender
            .send(Update { resource: self.position, change })
            .map_err(|_| anyhow!("nobody listens"))
    }

    fn request(&self) -> Request {
        let Resource { api_version, plural, .. } = self.resource;
        Request::new(format!(
            "/{}/{api_version}/{plural}",
            if api_version.contains('/') { "apis" } else { "api" }
        ))
    }

    /// Sends all objects, and returns the version of the list.
    async fn list(&mut self) -> anyhow::Result<String> {
        if self.next_page.is_none() {
            self.send(Change::ListBegins)?;
        }
        let mut parameters = ListParams::default().limit(PAGE_SIZE);
        loop {
            parameters.continue_token.clone_from(&self.next_page);
            let request = self.request().list(&parameters)?;
            let page: Page = within(SILENCE_MAX, self.login.client.request(request)).await?;
            for Object(object) in page.items.unwrap_or_default() {
                self.send(Change::Seen(object))?;
            }
            self.next_page = page.metadata.continue_.filter(|token| !token.is_empty());
            if self.next_page.is_none() {
                self.send(Change::ListEnds)?;
                return page.metadata.resource_version.context("the list has no version");
            }
        }
    }

    /// Sends changes until the server ends the watch.
    async fn watch(&mut self) -> anyhow::Result<()> {
        let session = Arc::clone(&self.session);
        self.login = self.minding_deadline(session.login()).await?;
        let version = match self.version.clone() {
            Some(version) => version,
            None => self.list().await?,
        };
        let request =
            self.request().watch(&WatchParams::default().timeout(WATCH_SECONDS), &version)?;
        self.version = Some(version);
        let client = self.login.client.clone();
        let answer = within(SILENCE_MAX, client.request_events::<Object>(request));
        let mut events = pin!(self.minding_deadline(answer).await??);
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
        self.renewal_deadline = None;
        self.failure_count = 0;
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
