//! A scrape in Prometheus' text format, and who may have one.
//!
//! Counters and histograms live in the program. Gauges are made for each scrape, so that none outlives what it
//! measures. Label values are `&'static str`: no name from a user can become one, which bounds the cardinality.

use std::sync::atomic::AtomicU64;

use callers::Trust;
use cell::borglet::ExitCause;
use cell::live::Timestamp;
use prometheus_client::encoding::prometheus_text;
use prometheus_client::metrics::counter::ConstCounter;
pub use prometheus_client::metrics::counter::Counter;
pub use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
pub use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Metric, Registry};

use crate::http::{self, Request, Response};

/// Names and values of `N` labels.
pub type Labels<const N: usize> = [(&'static str, &'static str); N];

/// Counters that differ in `N` labels.
pub type Counters<const N: usize> = Family<Labels<N>, Counter>;

/// Histograms that differ in one label.
pub type Histograms = Family<Labels<1>, Histogram, fn() -> Histogram>;

/// Values of the label `cause` for the end of a task's process.
pub const EXIT_CAUSES: [&str; 9] = [
    "finished",
    "failed",
    "signal",
    "out-of-memory",
    "unhealthy",
    "stopped",
    "disconnected",
    "start-failed",
    "lost",
];

/// Returns the label `cause` for the end of a task's process.
#[must_use]
pub const fn exit_cause(cause: &ExitCause) -> &'static str {
    EXIT_CAUSES[match cause {
        ExitCause::Finished => 0,
        ExitCause::Failed { .. } => 1,
        ExitCause::Signal { .. } => 2,
        ExitCause::OutOfMemory => 3,
        ExitCause::Unhealthy => 4,
        ExitCause::Stopped => 5,
        ExitCause::Disconnected => 6,
        ExitCause::StartFailed { .. } => 7,
        ExitCause::Lost => 8,
    }]
}

/// Returns a histogram for latencies in seconds. Its buckets have the thresholds of the alerts as bounds.
#[must_use]
pub fn latencies() -> Histogram {
    Histogram::new([0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0])
}

/// Returns a histogram for waiting times in seconds, up to hours in a batch queue.
#[must_use]
pub fn waits() -> Histogram {
    Histogram::new([0.01, 0.05, 0.1, 0.25, 1.0, 2.5, 10.0, 60.0, 300.0, 1800.0, 7200.0, 43200.0])
}

/// Returns counters that are there from the start: `rate` misses the first increase of a series that appears with it.
pub fn counters<const N: usize>(all: impl IntoIterator<Item = Labels<N>>) -> Counters<N> {
    let counters = Counters::default();
    all.into_iter().for_each(|labels| drop(counters.get_or_create(&labels)));
    counters
}

/// Converts thousandths, such as milli-cores or milliseconds, to Prometheus' base unit.
#[must_use]
pub fn from_milli(thousandths: u64) -> f64 {
    thousandths as f64 / 1000.0
}

/// Returns the refusal for a request that may not read metrics. Every member may, as every member may list machines.
#[must_use]
pub fn refusal(trust: &Trust, request: &Request, now: Timestamp) -> Option<Response> {
    let is_member = || http::token(request).and_then(|token| trust.bearer(token, now)).is_some();
    (trust.needs_proof() && !is_member())
        .then(|| http::unauthorized("this needs the bearer token of `borgcfg web --metrics-token`"))
}

/// The metrics of one scrape. A help text has no full stop, and a counter's name no `_total`: both are added.
#[derive(Debug)]
pub struct Scrape(Registry);

impl Scrape {
    /// Begins a scrape of a program, whose name is the prefix of all metrics.
    #[must_use]
    pub fn new(program: &str) -> Self {
        let mut scrape = Self(Registry::with_prefix(program));
        let version = [("version", env!("CARGO_PKG_VERSION"))];
        scrape.gauges("build_info", "Version of the program", [(version, 1.0)]);
        scrape
    }

    /// Adds a counter, a histogram or a family of them.
    pub fn add(&mut self, name: &str, help: &str, metric: &(impl Metric + Clone)) {
        self.0.register(name, help, metric.clone());
    }

    /// Adds a counter that is kept elsewhere.
    pub fn counter(&mut self, name: &str, help: &str, value: f64) {
        self.0.register(name, help, ConstCounter::new(value));
    }

    /// Adds a gauge.
    pub fn gauge(&mut self, name: &str, help: &str, value: f64) {
        self.0.register(name, help, ConstGauge::new(value));
    }

    /// Adds gauges that differ in their labels.
    pub fn gauges<const N: usize>(
        &mut self,
        name: &str,
        help: &str,
        values: impl IntoIterator<Item = (Labels<N>, f64)>,
    ) {
        let gauges = Family::<Labels<N>, Gauge<f64, AtomicU64>>::default();
        for (labels, value) in values {
            gauges.get_or_create(&labels).set(value);
        }
        self.0.register(name, help, gauges);
    }

    /// Returns the answer to Prometheus, in the format that versions 2 and 3 and `promtool` all read.
    #[must_use]
    pub fn response(&self) -> Response {
        let mut text = String::new();
        prometheus_text::encode(&mut text, &self.0).expect("a string takes everything");
        http::ok(prometheus_text::CONTENT_TYPE, text)
    }
}
