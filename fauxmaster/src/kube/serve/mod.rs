//! The options of `fauxmaster kube serve`, which Python shares. `running` starts the extender and shows what it does.

#[cfg(feature = "kube-client")]
pub mod running;

use std::net::SocketAddr;
use std::path::PathBuf;

use super::connection::ConnectionArgs;
use crate::run::values::TimeArg;

/// The options of an extender.
#[derive(clap::Args, Debug)]
pub struct ServeArgs {
    /// Policy that chooses the nodes: a built-in one, or FILE.py:NAME.
    #[arg(long, value_name = "NAME", required_unless_present = "steer")]
    policy: Option<String>,
    /// Change nothing, and report where the policy would have differed.
    ///
    /// This needs only the right to read the cluster, and no change to kube-scheduler.
    #[arg(long, conflicts_with = "steer")]
    shadow: bool,
    /// Steer replacements by this output of `removable --json`.
    ///
    /// You still evict the pods yourself, with the plan's `steered_commands`.
    #[arg(long, value_name = "FILE")]
    steer: Option<PathBuf>,
    /// Loopback address that kube-scheduler calls.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:7180")]
    listen: SocketAddr,
    /// Also serve /healthz and /metrics, and nothing else, here.
    ///
    /// This may be any address, such as 0.0.0.0:7181. It has neither TLS nor a login, and shows only counts and times.
    #[arg(long, value_name = "ADDRESS")]
    monitor: Option<SocketAddr>,
    /// Leave a pod to kube-scheduler if the policy takes longer.
    ///
    /// Keep this below the `httpTimeout` in kube-scheduler's configuration.
    #[arg(long, value_name = "TIME", default_value = "1s")]
    patience: TimeArg,
    /// Append each decision to this file, as a line of JSON.
    #[arg(long, value_name = "FILE")]
    log: Option<PathBuf>,
    /// Stop after this time, instead of at Ctrl-C.
    #[arg(long = "for", value_name = "TIME")]
    length: Option<TimeArg>,
    /// Random seed for breaking ties between nodes.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    #[command(flatten)]
    connection: ConnectionArgs,
}
