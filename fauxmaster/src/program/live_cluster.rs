//! The command `fauxmaster kube`, which connects to a running Kubernetes cluster.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand};

use crate::kube::connection::ConnectionArgs;
use crate::kube::serve::ServeArgs;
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
    /// Place a cluster's pods with a policy, as a scheduler extender.
    ///
    /// kube-scheduler still filters the nodes and binds the pods. It also chooses the node whenever the policy fails or is late.
    /// deploy/kubernetes has a configuration of kube-scheduler that calls this command.
    ///
    /// Example: fauxmaster kube serve --policy shape-fit-2 --shadow --context staging
    Serve(Box<ServeArgs>),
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
    #[command(flatten)]
    connection: ConnectionArgs,
}

#[cfg(feature = "kube-client")]
pub(super) fn run(command: &Command) -> anyhow::Result<ExitCode> {
    use self::at_terminal::{IS_STOPPED, Terminal};
    use crate::kube::record::{Options, record};
    use crate::kube::serve::running::{Audience, serve};

    match command {
        Command::Serve(args) => drop(serve(args, None, &Terminal)?),
        Command::Record(args) => {
            let tell = |note: &str| Terminal.tell(note);
            let updates = args.connection.watch(&tell)?;
            let options = Options {
                out: &args.out,
                length: args.length.map(|time| time.0),
                redaction: traces::kube::Redaction { salt: args.hash_names.then(rand::random) },
                is_stopped: &IS_STOPPED,
                tell: &tell,
            };
            Terminal.print(&record(&updates, &options)?);
        }
    }
    Ok(ExitCode::SUCCESS)
}

#[cfg(feature = "kube-client")]
mod at_terminal {
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::sync::{Arc, LazyLock};

    use signal_hook::consts::{SIGINT, SIGTERM};
    use signal_hook::flag;

    use crate::kube::serve::running::Audience;
    use crate::program::NAME;

    /// The first signal sets this flag, and a second one ends the program. Before the flag's first use, as during a login, the
    /// first signal ends the program.
    pub(super) static IS_STOPPED: LazyLock<Arc<AtomicBool>> = LazyLock::new(|| {
        let is_stopped = Arc::default();
        for signal in [SIGINT, SIGTERM] {
            flag::register_conditional_shutdown(signal, 128 + signal, Arc::clone(&is_stopped))
                .and_then(|_| flag::register(signal, Arc::clone(&is_stopped)))
                .expect("every process may catch these signals");
        }
        is_stopped
    });

    pub(super) struct Terminal;

    impl Audience for Terminal {
        fn tell(&self, note: &str) {
            terminal::note(NAME, note);
        }

        fn print(&self, line: &str) {
            terminal::say(NAME, line);
        }

        fn end_policy(&self, _: std::os::unix::thread::RawPthread) {
            std::process::exit(0);
        }

        fn wants_end(&self) -> bool {
            IS_STOPPED.load(Ordering::Relaxed)
        }
    }
}

#[cfg(not(feature = "kube-client"))]
pub(super) fn run(_: &Command) -> anyhow::Result<ExitCode> {
    anyhow::bail!("this build cannot connect to Kubernetes: `make build` makes one that can")
}
