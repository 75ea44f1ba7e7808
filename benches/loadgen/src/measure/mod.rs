//! `loadgen measure`: starts a cell of real processes, runs experiments on it, and prints one
//! table.
//!
//! In: sizes. Out: rows, each a figure, some with a bar that it has to meet. The programs beside
//! this one are started on loopback, in a temporary folder, and ended afterwards. Each experiment
//! has a file of its own; `cluster`, `ask`, `disk` and `report` are shared.

mod ask;
mod borglet;
mod cluster;
mod disk;
mod etcd;
mod failover;
mod optimizer;
mod rate;
mod report;
mod services;
mod submit;
mod sustain;
mod web;

use std::path::PathBuf;

use anyhow::Context;

use self::report::Report;

/// Options of `loadgen measure`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Args {
    /// Experiments to run; by default only rate, submit and sustain
    #[arg(value_enum)]
    what: Vec<What>,
    /// Folder for the replicas' data, on a real disk
    ///
    /// The default is the system's temporary folder.
    #[arg(long)]
    folder: Option<PathBuf>,
    /// Number of machines
    #[arg(long, default_value_t = 10_000)]
    machines: usize,
    /// Number of tasks in the large job of `submit`
    #[arg(long, default_value_t = 10_000)]
    tasks: u32,
    /// Number of concurrent clients
    #[arg(long, default_value_t = 64)]
    clients: u32,
    /// Number of rounds of `rate`, `submit` and `web`
    #[arg(long, default_value_t = 5)]
    rounds: u32,
    /// Duration of the steady load, in seconds
    ///
    /// A round of `rate` lasts at most ten seconds.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Number of tasks that run during the steady load
    #[arg(long, default_value_t = 130_000)]
    running: u32,
    /// Tasks per second to submit during the steady load
    #[arg(long, default_value_t = 10_500)]
    rate: u32,
    /// Number of tasks in each job of the steady load
    #[arg(long, default_value_t = 500)]
    job_tasks: u32,
    /// Number of times that the leader is killed
    #[arg(long, default_value_t = 7)]
    kills: u32,
    /// Print JSON instead of a table
    #[arg(long)]
    json: bool,
}

/// Experiment to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum What {
    /// Mutations per second, compared with etcd's puts
    Rate,
    /// Time until all tasks of one large job are placed
    Submit,
    /// Full cell under a steady load: reads, memory, failover and restart
    Sustain,
    /// Task starts, overhead and limit accuracy of a real borglet; needs root
    Borglet,
    /// Time until 1,000 proxies use a ready task, and time to plan 1,000 jobs
    Services,
    /// A nearly full cell, with and without the optimizer
    Optimizer,
    /// Web page of a cell with 100,000 tasks, and the load of eight viewers
    Web,
}

const ALL: [What; 3] = [What::Rate, What::Submit, What::Sustain];

pub(crate) async fn run(args: Args) -> anyhow::Result<()> {
    let folder = match &args.folder {
        Some(folder) => {
            std::fs::create_dir_all(folder)
                .with_context(|| format!("cannot create {}", folder.display()))?;
            tempfile::TempDir::new_in(folder)
        }
        None => tempfile::TempDir::new(),
    };
    let folder = folder.context("cannot create a temporary folder")?;
    let mut report = Report::default();
    let whats = if args.what.is_empty() { ALL.to_vec() } else { args.what.clone() };
    disk::describe(folder.path(), &whats, &mut report)?;
    for what in whats {
        let folder = folder.path().join(format!("{what:?}").to_lowercase());
        std::fs::create_dir(&folder).context("cannot create a folder for the experiment")?;
        match what {
            What::Rate => rate::run(&args, &folder, &mut report).await,
            What::Submit => submit::run(&args, &folder, &mut report).await,
            What::Borglet => borglet::run(&args, &folder, &mut report).await,
            What::Services => services::run(&args, &folder, &mut report).await,
            What::Optimizer => optimizer::run(&args, &folder, &mut report).await,
            What::Web => web::run(&args, &folder, &mut report).await,
            What::Sustain => sustain::run(&args, &folder, &mut report).await,
        }
        .with_context(|| format!("{what:?}").to_lowercase())?;
    }
    if args.json {
        report.print_json()?;
    } else {
        report.print_table();
    }
    report.check()
}
