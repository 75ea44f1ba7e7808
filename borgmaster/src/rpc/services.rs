//! Streams the cell's services to machines and users: first the whole, then differences.
//!
//! All watchers share a loop that fetches the directory from the replica's thread. A slow watcher skips to the newest
//! one, so nothing piles up. A replica that has lost its leader ends all watches, and their clients go elsewhere.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use borgmaster_core::Published;
use cell::directory::Scope;
use proto::directory::ServicesQuery;
use proto::status::Consistency;
use proto::wire;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::{Service, Streamed, WAIT_MAX, busy, stopping, too_large};

/// Maximum number of watches. Each machine has one.
const COUNT_MAX: usize = 2 * proto::limits::MACHINE_COUNT_MAX;

/// Time in which changes are gathered, and what each watcher adds to it.
const GATHER: Duration = Duration::from_millis(10);
const GATHER_PER_WATCH: Duration = Duration::from_micros(40);

/// Time between two checks that this replica still follows the leader.
const CONFIRM_EVERY: Duration = Duration::from_secs(1);

/// Longest time in which a watcher hears nothing.
const LIFE_EVERY: Duration = Duration::from_secs(5);

/// State that all watches share.
#[derive(Debug)]
pub(super) struct Watches {
    places: Arc<Semaphore>,
    /// Channel of the task that fetches directories, while that runs.
    newest: Mutex<Option<watch::Sender<Published>>>,
}

impl Default for Watches {
    fn default() -> Self {
        Self { places: Arc::new(Semaphore::new(COUNT_MAX)), newest: Mutex::default() }
    }
}

impl Service {
    pub(super) async fn watch_services(
        &self,
        query: ServicesQuery,
    ) -> Result<Streamed<wire::News>, Status> {
        let place = Arc::clone(&self.watches.places).try_acquire_owned().map_err(|_| busy())?;
        let first = self.published(query.consistency).await?;
        let later = query.follow.then(|| self.subscribe(&first));
        let (sender, receiver) = mpsc::channel(1);
        tokio::spawn(async move {
            tokio::select! {
                _ = tell(&sender, &query.scope, first, later) => {}
                () = sender.closed() => {}
            }
            drop(place);
        });
        Ok(Box::pin(ReceiverStream::new(receiver)))
    }

    async fn published(&self, consistency: Consistency) -> Result<Published, Status> {
        Ok(self.ask(consistency, |thread| thread.replica.core_mut().directory()).await??)
    }

    /// Returns the channel of directories, and starts the task that fills it if that does not run.
    fn subscribe(&self, first: &Published) -> watch::Receiver<Published> {
        let mut newest = self.watches.newest.lock().unwrap_or_else(PoisonError::into_inner);
        let mut receiver = newest.as_ref().map(watch::Sender::subscribe).unwrap_or_else(|| {
            let (sender, receiver) = watch::channel(first.clone());
            *newest = Some(sender.clone());
            let service = self.clone();
            tokio::spawn(async move {
                tokio::select! {
                    _ = service.fetch(&sender) => {}
                    () = service.until_cut_off() => {}
                    () = sender.closed() => {}
                }
                *service.watches.newest.lock().unwrap_or_else(PoisonError::into_inner) = None;
            });
            receiver
        });
        // The channel may hold a newer directory than `first` already.
        receiver.mark_changed();
        receiver
    }

    /// Passes each changed directory on, until the replica stops.
    async fn fetch(&self, to: &watch::Sender<Published>) -> Result<(), Status> {
        let mut applied = self.peek(|thread| thread.events.watch()).await?;
        loop {
            let next = self.peek(|thread| thread.replica.core_mut().directory()).await?;
            to.send_if_modified(|last| {
                std::mem::replace(last, next).change_count != last.change_count
            });
            let count = u32::try_from(to.receiver_count()).unwrap_or(u32::MAX);
            sleep(GATHER + GATHER_PER_WATCH * count).await;
            applied.changed().await.map_err(|_| stopping())?;
        }
    }

    /// Returns once no leader has confirmed this replica's state for some seconds.
    async fn until_cut_off(&self) {
        let mut confirmed = Instant::now();
        while confirmed.elapsed() < WAIT_MAX {
            sleep(CONFIRM_EVERY).await;
            if let Ok(Ok(Ok(()))) =
                timeout(WAIT_MAX, self.ask(Consistency::Linearizable, |_| ())).await
            {
                confirmed = Instant::now();
            }
        }
    }
}

/// Sends one watcher its news, until it or the channel of directories is gone.
async fn tell(
    to: &mpsc::Sender<Result<wire::News, Status>>,
    scope: &Scope,
    mut next: Published,
    mut later: Option<watch::Receiver<Published>>,
) -> Option<()> {
    let (mut known, mut due) = (None::<Published>, Instant::now());
    loop {
        let older =
            known.filter(|it| it.restore_count == next.restore_count).map(|it| it.directory);
        let is_same =
            older.as_ref().is_some_and(|it| it.is_mass_loss == next.directory.is_mass_loss);
        for news in next.directory.news_since(older.as_deref(), scope) {
            if !is_same
                || !news.services.is_empty()
                || !news.gone.is_empty()
                || Instant::now() >= due
            {
                to.send(news.try_into().map_err(too_large)).await.ok()?;
                due = Instant::now() + LIFE_EVERY;
            }
        }
        known = Some(next.clone());
        let later = later.as_mut()?;
        timeout_at(due, later.changed()).await.unwrap_or(Ok(())).ok()?;
        let newest = later.borrow_and_update();
        if newest.directory.index >= next.directory.index {
            next = newest.clone();
        }
    }
}
