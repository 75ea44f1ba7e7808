//! What the threads of an extender share: its health, its metrics, and the way to the user.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use prometheus_client::encoding::prometheus_text;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;

use crate::decision::{Decision, Outcome, Report};

/// A policy that has exceeded the patience by this much hangs, even if no call waits for it, as in shadow mode.
const SILENCE_MAX: Duration = Duration::from_secs(5);

pub(crate) const NOT_WATCHING: &str = "the extender is not watching the whole cluster";
pub(crate) const OVERDUE: &str = "the policy has not answered in time";

#[derive(Debug)]
pub(crate) struct Status {
    pub patience: Duration,
    /// Whether all kinds are listed and watched.
    pub is_watching: AtomicBool,
    /// Whether a call has given up on the policy, which has been busy ever since.
    pub is_overdue: AtomicBool,
    pub is_stopped: AtomicBool,
    last_sign_of_life: Mutex<Instant>,
    decisions: Family<[(&'static str, &'static str); 1], Counter>,
    pub refused_calls: Counter,
    pub call_seconds: Histogram,
    reports: Sender<Report>,
}

impl Status {
    pub(crate) fn new(patience: Duration) -> (Arc<Self>, Receiver<Report>) {
        let (reports, receiver) = channel();
        let status = Self {
            patience,
            is_watching: AtomicBool::new(false),
            is_overdue: AtomicBool::new(false),
            is_stopped: AtomicBool::new(false),
            last_sign_of_life: Mutex::new(Instant::now()),
            decisions: Family::default(),
            refused_calls: Counter::default(),
            call_seconds: Histogram::new(exponential_buckets(0.00025, 4.0, 8)),
            reports,
        };
        // `rate` would miss the first increase of a series that appears with that increase.
        for outcome in Outcome::ALL {
            drop(status.decisions.get_or_create(&[("outcome", outcome.name())]));
        }
        (Arc::new(status), receiver)
    }

    pub(crate) fn tell(&self, note: String) {
        self.report(Report::Note(note));
    }

    pub(crate) fn decided(&self, decision: Decision) {
        let labels = [("outcome", decision.outcome.name())];
        self.report(Report::Decision(decision));
        self.decisions.get_or_create(&labels).inc();
    }

    pub(crate) fn report(&self, report: Report) {
        // Nobody listens once the extender has been dropped.
        let _ = self.reports.send(report);
    }

    /// Notes that the policy's thread is between two pieces of work.
    pub(crate) fn show_life(&self) {
        *self.last_sign_of_life.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
        self.is_overdue.store(false, Ordering::Relaxed);
    }

    pub(crate) fn hangs(&self) -> bool {
        self.last_sign_of_life.lock().unwrap_or_else(PoisonError::into_inner).elapsed()
            > self.patience + SILENCE_MAX
    }

    /// Returns why the policy cannot decide now.
    pub(crate) fn problem(&self) -> Option<&'static str> {
        if self.is_overdue.load(Ordering::Relaxed) || self.hangs() {
            return Some(OVERDUE);
        }
        (!self.is_watching.load(Ordering::Relaxed)).then_some(NOT_WATCHING)
    }

    /// Returns the metrics in Prometheus' text format. They have no names from the cluster.
    pub(crate) fn metrics(&self) -> String {
        let mut registry = Registry::with_prefix("fauxmaster_extender");
        registry.register(
            "decisions",
            "Decisions about pods, by their outcome",
            self.decisions.clone(),
        );
        registry.register(
            "refused_calls",
            "Calls that were invalid or too large",
            self.refused_calls.clone(),
        );
        registry.register(
            "call_seconds",
            "Time to answer a call of kube-scheduler",
            self.call_seconds.clone(),
        );
        registry.register(
            "healthy",
            "1 while /healthz reports no problem",
            ConstGauge::new(i64::from(self.problem().is_none())),
        );
        let mut text = String::new();
        prometheus_text::encode(&mut text, &registry).expect("a string takes everything");
        text
    }
}
