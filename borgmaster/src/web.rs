//! The HTTP port of `--web`: connects the page of `borgmaster-web` and `/metrics` to this replica.
//!
//! Usage is not in the log, and neither are the addresses of the other replicas' pages: both are asked for here.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use borgmaster_web::{Leadership, Logins, Reading, Replica, Site};
use callers::Trust;
use cell::live::Timestamp;
use monitoring::http::{self, Request, Response, Server};
use proto::status::Consistency;
use proto::web::{PlacementUsage, WebPeer};
use tokio::runtime::Handle;
use tokio::task::JoinSet;

use crate::config::Place;
use crate::metrics::Metrics;
use crate::replica_thread::now;
use crate::rpc::Service;

/// Time between two rounds of asking the replicas, and what each running task adds to it: 10 s for 100,000.
const ROUND: Duration = Duration::from_secs(2);
const ROUND_FOR_TASK: Duration = Duration::from_micros(80);

/// Number of rounds for which usage stands if no leader tells a newer one.
const USAGE_ROUND_COUNT: u32 = 3;

/// Time between two checks whether the state is current.
const PROBE_EVERY: Duration = Duration::from_millis(500);

/// This replica, as its page sees it.
#[derive(Debug)]
pub(crate) struct Source {
    pub service: Service,
    pub metrics: Arc<Metrics>,
    pub trust: Arc<Trust>,
    pub data: PathBuf,
    pub heard: Mutex<Heard>,
}

/// What the replicas have told.
#[derive(Debug, Default)]
pub(crate) struct Heard {
    /// Pages of the other replicas. One that stops answering keeps its entry, because it may come back.
    pages: BTreeMap<u64, String>,
    /// The leader's usage, and until when it stands.
    usage: Option<(Arc<[PlacementUsage]>, Instant)>,
    /// Start of the last linearizable read that succeeded.
    current_at: Option<Timestamp>,
}

impl Source {
    /// Starts to serve.
    pub(crate) fn serve(self, runtime: &Handle, server: Server, logins: Arc<Logins>) {
        let source = Arc::new(self);
        let site = Arc::new(Site::new(Arc::clone(&source) as _, Arc::clone(&source.trust), logins));
        let (follower, sampler) = (Arc::clone(&source), Arc::clone(&site));
        runtime.spawn(async move { follower.follow_replicas().await });
        let prober = Arc::clone(&source);
        runtime.spawn(async move { prober.probe().await });
        runtime.spawn(async move { sampler.keep_history().await });
        runtime.spawn(server.serve(move |request| {
            let (source, site) = (Arc::clone(&source), Arc::clone(&site));
            async move {
                match request.uri.path() {
                    "/metrics" | "/targets" => source.answer_prometheus(&site, &request).await,
                    _ => site.answer(&request).await,
                }
            }
        }));
    }

    async fn answer_prometheus(&self, site: &Site, request: &Request) -> Response {
        let refusal = http::refusal_of_method(request);
        if let Some(refusal) =
            refusal.or_else(|| monitoring::metrics::refusal(&self.trust, request, now()))
        {
            return refusal;
        }
        if request.uri.path() == "/targets" {
            return site.targets(request).await;
        }
        let snapshot = if self.metrics.is_leader() { site.snapshot().await } else { None };
        self.metrics.scrape(&self.data, snapshot.as_deref()).response()
    }

    fn heard(&self) -> MutexGuard<'_, Heard> {
        self.heard.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Finds out how current the state is. Knowing a leader does not tell: a follower may be far behind it.
    async fn probe(&self) {
        loop {
            let began = now();
            match self.service.ask(Consistency::Linearizable, |_| ()).await {
                Ok(Ok(())) => self.heard().current_at = Some(began),
                Ok(Err(_)) => {}
                Err(_) => return,
            }
            tokio::time::sleep(PROBE_EVERY).await;
        }
    }

    async fn follow_replicas(&self) {
        let own = self.metrics.leadership().replica;
        while let Ok(places) = self.service.peek(|thread| thread.places().clone()).await {
            self.heard().pages.retain(|id, _| places.contains_key(id));
            let mut asked = JoinSet::new();
            for (id, place) in places {
                let service = self.service.clone();
                asked.spawn(async move {
                    match id == own {
                        true => (id, service.own_page().await.ok()),
                        false => (id, service.page_at(&Place::from_text(&place).client).await),
                    }
                });
            }
            let mut pause = ROUND / 4;
            while let Some(answer) = asked.join_next().await {
                let Ok((id, Some(WebPeer { url, is_leader, usage }))) = answer else { continue };
                let mut heard = self.heard();
                match url.filter(|_| id != own) {
                    Some(url) => heard.pages.insert(id, url),
                    None => heard.pages.remove(&id),
                };
                if is_leader {
                    pause = ROUND + ROUND_FOR_TASK * u32::try_from(usage.len()).unwrap_or(u32::MAX);
                    heard.usage = Some((usage.into(), Instant::now() + pause * USAGE_ROUND_COUNT));
                }
            }
            tokio::time::sleep(pause).await;
        }
    }
}

impl Replica for Source {
    fn read(&self, events_from: u64) -> Pin<Box<dyn Future<Output = Option<Reading>> + Send + '_>> {
        let usage = self.heard().usage.clone().filter(|(_, until)| Instant::now() < *until);
        let reading = self.service.peek(move |thread| Reading {
            state: thread.replica.state().clone(),
            policy: thread.replica.core().policy(),
            events: thread.events.since(events_from, usize::MAX),
            oldest_event_index: thread.events.oldest(),
            usage: usage.map(|(usage, _)| usage),
        });
        Box::pin(async { reading.await.ok() })
    }

    fn leadership(&self) -> Leadership {
        Leadership { current_at: self.heard().current_at, ..self.metrics.leadership() }
    }

    fn other_pages(&self) -> Vec<String> {
        self.heard().pages.values().cloned().collect()
    }
}
