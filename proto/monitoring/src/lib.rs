//! What masters and borglets show of themselves to browsers, Prometheus and log collectors.
//!
//! - [`http`]: a read-only HTTP server that checks `Host`, with TLS beyond loopback.
//! - [`metrics`]: a scrape in Prometheus' text format, and who may have one.
//! - [`logs`]: log lines as text or JSON.
//!
//! The crate knows neither pages nor any metric by name.

pub mod http;
pub mod logs;
pub mod metrics;
mod tls;
