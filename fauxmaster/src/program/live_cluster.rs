//! The command `fauxmaster kube`, which connects to a running Kubernetes cluster.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand};

use crate::run::values::TimeArg;

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Record a cluster's nodes and pods over time, for replays.
    ///
    /// The recorder only lists and watches. It stores no environment variables, commands or images. Replay the file with
    /// `fauxmaster replay --trace kube-history:FILE`.
    ///
    /// Example: fauxmaster kube record --context staging --for 24h --out day.jsonl.gz
    Record(RecordArgs),
}

#[derive(Args, Debug)]
pub(super) struct RecordArgs {
    /// File to create; it is compressed if its name ends in .gz.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Stop after this time, instead of at Ctrl-C.
    #[arg(long = "for", value_name = "TIME")]
    length: Option<TimeArg>,
    /// Replace names and labels by salted hashes.
    ///
    /// Zones, instance types, resource names and short numbers stay readable.
    #[arg(long)]
    hash_names: bool,
    /// Kubeconfig file [default: the one that kubectl uses].
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Context in the kubeconfig [default: the current context].
    #[arg(long, value_name = "NAME")]
    context: Option<String>,
}

#[cfg(feature = "kube-client")]
pub(super) fn run(Command::Record(args): &Command) -> anyhow::Result<ExitCode> {
    use std::sync::Arc;

    use signal_hook::consts::{SIGINT, SIGTERM};
    use signal_hook::flag;

    use super::NAME;
    use crate::kube::record::{Options, record, watch};

    let tell = |text: &str| terminal::note(NAME, text);
    let cluster = kube_watch::Cluster::find(args.kubeconfig.as_deref(), args.context.as_deref())?;
    tell(&format!("context {}, server {}", cluster.context, cluster.server));
    let updates = watch(cluster)?;

    // The first signal ends the recording, and a second one the program.
    let is_stopped = Arc::default();
    for signal in [SIGINT, SIGTERM] {
        flag::register_conditional_shutdown(signal, 128 + signal, Arc::clone(&is_stopped))?;
        flag::register(signal, Arc::clone(&is_stopped))?;
    }
    let options = Options {
        out: &args.out,
        length: args.length.map(|time| time.0),
        redaction: traces::internal::Redaction { salt: args.hash_names.then(rand::random) },
        is_stopped: &is_stopped,
        tell: &tell,
    };
    crate::cli::say(NAME, &record(&updates, &options)?);
    Ok(ExitCode::SUCCESS)
}

#[cfg(not(feature = "kube-client"))]
pub(super) fn run(_: &Command) -> anyhow::Result<ExitCode> {
    anyhow::bail!("this build cannot connect to Kubernetes: `make build` makes one that can")
}
