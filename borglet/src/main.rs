//! Runs the tasks of one machine under the limits that a master sets.
//!
//! This crate decides nothing about tasks. [`borglet_agent`] compares what a master wants with what
//! runs and returns actions; this crate carries them out: it starts and kills containers, enforces
//! limits, records tasks on disk and reports back. Borglets that die or are updated leave their
//! tasks running, and find them again by the records.
//!
//! Modules:
//! - `machine`: the event loop. One tokio task owns the agent and everything that runs. Slow work
//!   (writing, setting containers up, waiting for exits) happens elsewhere and comes back as
//!   events.
//! - `task_lifecycle`: takes a task from its record to a running program, and removes what is left
//!   of the task after its end.
//! - `folder`: the state on disk that a restarted borglet recovers from.
//! - `journal`: the part of that state that survives a crash of the machine: the highest fence and
//!   the records of tasks, one synced write for each entry. A task's record is on disk before its
//!   program starts.
//! - `own_thread`: runs work that may hang for ever.
//! - `setups`: limits how many containers are set up at the same time.
//! - `retention`: deletes the logs of ended tasks.
//! - `grants`: ports and CPUs that tasks have to themselves. `gpus`: their devices.
//! - `users`: the Unix user of each owner, and reading files with an owner's permissions.
//! - `files`: a job's own files, and the name of a task's user.
//! - `limits`: what a task's cgroup is set to. `disk`: enforces `limit.disk`.
//! - `kept`: directories that stay when their task ends.
//! - `cgroup`: control groups, versions 1 and 2 behind one interface. They limit, measure and kill
//!   tasks.
//! - `oom`: notices when the machine runs out of memory, and chooses the task to kill.
//! - `container`: the trait `Containers` and its kinds: the machine's own programs, OCI bundles,
//!   and images run by a container runtime. Spare containers of the first kind are prepared in
//!   advance, so that tasks start sooner.
//! - `health`: health checks, which `probe` tries by HTTP, TCP or command.
//! - `names`: lets tasks find services, by their hosts files and the machine's proxy.
//! - `packages`: unpacks packages, once for each hash.
//! - `secrets`: copies secrets to where a single task can read them.
//! - `script`: the launcher and the credential of a batch script.
//! - `hidden`: folders that tasks see as empty.
//! - `members`: this machine's key, and who commands it.
//! - `register`: registers the machine and its packages with the master.
//! - `enter`: runs commands inside containers, for users and health checks; `pty` makes terminals for
//!   them.
//! - `service`: the gRPC services for masters and users.
//! - `metrics`: what Prometheus scrapes.
//! - `ending`: why a task has ended, and whether the machine is to blame.
//! - `clean`: ends what a borglet has left.
//! - `config`: the command line.

mod cgroup;
mod clean;
mod config;
mod container;
mod disk;
mod ending;
mod enter;
mod files;
mod folder;
mod full_disk;
mod gpus;
mod grants;
mod health;
mod help;
mod hidden;
mod journal;
mod kept;
mod limits;
mod machine;
mod members;
mod metrics;
mod names;
mod oom;
mod own_thread;
mod packages;
mod probe;
mod pty;
mod register;
mod retention;
mod script;
mod secrets;
mod service;
mod setups;
mod task_lifecycle;
mod users;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, ensure};
use callers::{Door, Fair, Incoming, Listener};
use cell::borglet::{FORMAT, FORMAT_ATTRIBUTE, TASK_ADDRESS_ATTRIBUTE};
use cell::live::gpu_only::NAME_ATTRIBUTE;
use cell::quantity::Scalar;
use cell::spec::MachineSpec;
use cell::{Bytes, MilliCpu};
use monitoring::http;
use proto::limits::MESSAGE_BYTES_MAX;
use proto::wire::borglet_server::BorgletServer;
use proto::wire::node_server::NodeServer;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tonic::service::interceptor::InterceptedService;

use crate::cgroup::Hierarchy;
use crate::config::{Cgroups, Cli, Command, Place, RunArgs};
use crate::container::{Cri, SOCKET_DEFAULT, Settings, Shim, Spares};
use crate::folder::Folder;
use crate::gpus::Gpus;
use crate::grants::{Granter, usable_cpus};
use crate::hidden::Hidden;
use crate::machine::{Host, Machine};
use crate::members::Members;
use crate::names::Names;
use crate::packages::Packages;
use crate::register::Registration;
use crate::retention::Retention;
use crate::secrets::Secrets;
use crate::service::Service;
use crate::users::Users;

/// Exit code for bad input, such as a wrong option.
const BAD_INPUT: u8 = 2;

/// Interval between two searches for expired logs.
const LOGS_EVERY: Duration = Duration::from_secs(60);

/// Delay between the use of a spare container and the preparation of the next one.
const SPARES_AFTER: Duration = Duration::from_millis(10);

/// Delay before the next attempt after a spare container could not be prepared.
const SPARES_AGAIN: Duration = Duration::from_secs(10);

fn main() -> ExitCode {
    if let Some(code) = borglet_script::run_by_name() {
        return code;
    }
    let cli: Cli = terminal::parse(&help::LAYOUT);
    let format = cli.run.log_format;
    // The proxy's standard error is a pipe to the borglet that started it, and a log line after that one's end
    // would panic. Its problems reach the borglet through the control socket.
    if !matches!(cli.command, Some(Command::Proxy { .. })) {
        format.start();
    }
    let fail = |error: &anyhow::Error, code: u8| {
        format.fatal("borglet", error);
        ExitCode::from(code)
    };
    let done = match &cli.command {
        Some(Command::Hash { path }) => packages::hash(path).map(|hash| say(&hash)),
        Some(Command::Proxy { folder }) => names::proxy::run(folder),
        Some(Command::Clean { place, cri }) => clean::run(place, cri),
        None => {
            let args = cli.run;
            let checked = args
                .check()
                .and_then(|()| Ok((args.place()?, Gpus::named(&args.gpus)?, args.metrics()?)));
            match checked {
                Ok((place, gpus, http)) => run(args, place, gpus, http),
                Err(error) => return fail(&error, BAD_INPUT),
            }
        }
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(&error, 1),
    }
}

#[allow(clippy::print_stdout, reason = "what was asked for")]
fn say(what: &str) {
    println!("{what}");
}

fn init(args: &RunArgs) -> anyhow::Result<PathBuf> {
    let init = match &args.init {
        Some(init) => init.clone(),
        None => std::env::current_exe()?.with_file_name("borglet-init"),
    };
    ensure!(
        init.is_file(),
        "{} does not exist: build borglet-init together with borglet, or name its place with --init",
        init.display()
    );
    Ok(init)
}

/// Returns the first of the programs `names` that is found in the `PATH`.
fn in_path(names: &[&str]) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    let candidates = names.iter().flat_map(|name| {
        std::env::split_paths(&path).map(|folder| folder.join(name)).collect::<Vec<_>>()
    });
    candidates.into_iter().find(|it| it.is_file())
}

fn run(args: RunArgs, place: Place, gpus: Gpus, http: Option<http::Config>) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .worker_threads(1)
        .max_blocking_threads(8)
        .build()
        .context("cannot start threads")?;
    let done = runtime.block_on(serve(args, place, gpus, http));
    // Work that is cut off here is repeated by the next borglet.
    runtime.shutdown_timeout(Duration::from_secs(1));
    done
}

async fn serve(
    args: RunArgs,
    place: Place,
    gpus: Gpus,
    http: Option<http::Config>,
) -> anyhow::Result<()> {
    let ticket = args.invitation.as_deref().map(members::read_ticket).transpose()?;
    let name = members::name(&place, ticket.as_ref())?;
    monitoring::logs::set_source(&format!("machine/{name}"));
    let capacity = args.capacity(gpus.count())?;
    let folder = Folder::open(&place.data, &name)?;
    let members = Members::open(&place.data, &name, args.security, ticket.as_ref()).await?;
    let may_lack = args.cgroups == Cgroups::Optional;
    let (hierarchy, unenforced) = Hierarchy::open_or_do_without(&name, &place, may_lack)?;
    unenforced.iter().for_each(|text| tracing::warn!("{text}"));
    // A borglet that stays away would be worse: each task has its own limits too.
    if let Err(error) = hierarchy.limit(capacity.cpu_milli, capacity.ram_bytes) {
        tracing::warn!(%error, "cannot limit all tasks together; trying again at the next start");
    }
    let init = init(&args)?;
    let is_root = rustix::process::geteuid().is_root();
    let cannot = || format!("cannot listen at {}", args.listen);
    let listener = Listener::bind(args.listen).await.with_context(cannot)?;
    let address = match &args.address {
        Some(address) => address.clone(),
        None => listener.address()?.to_string(),
    };
    let http = match http {
        Some(config) => Some(config.bind().await.context("--metrics")?),
        None => None,
    };
    let hidden = Hidden::new(&args, &place.data, Arc::clone(&members.trust));
    let settings = Settings {
        init: init.clone(),
        launcher: Arc::new(script::Launcher::new(&place.data)?),
        oci_runtime: args.oci_runtime.clone().or_else(|| in_path(&["runc", "crun"])),
        log_bytes_max: args.log_size.0,
        log_file_count: args.log_files,
        hidden: Some(hidden.clone()),
        uids: Some(args.uids.clone()),
        user_namespaces: args.user_namespaces(),
    };
    // The socket need not exist yet: the runtime may start after the borglet.
    let socket = args.cri.clone().unwrap_or_else(|| PathBuf::from(SOCKET_DEFAULT));
    let records = folder.records()?;
    let tasks: Vec<_> = records.iter().map(|record| &record.task).collect();
    let packages = Packages::open(folder.packages(), &tasks)?;
    let package_names = packages.names();
    let secrets = Secrets::new(args.secrets.clone(), &place.data)?;
    let cpus = usable_cpus().context("CPUs")?;
    let accounts = args.run_as_owner.then(|| Arc::clone(&members.trust));
    let users = is_root.then(|| Users::open(&place.data, args.uids.clone(), accounts));
    let granter = Granter::new(args.ports.clone(), users.transpose()?, cpus);
    let (events, receiver) = mpsc::unbounded_channel();
    // Spare containers save the time of joining cgroups.
    let spare_count = if unenforced.is_some() { 0 } else { args.spares.into() };
    let spares = Spares::new(spare_count, is_root, args.user_namespaces(), &hierarchy)?;
    let masters =
        if args.master.is_empty() { members.masters.clone() } else { args.master.clone() };
    let names = (!masters.is_empty() && !args.no_proxy).then(|| Names::open(&place.data));
    let names =
        names.transpose().context("cannot make the folders for hosts files and the proxy")?;
    if names.is_none() {
        names::proxy::end(&place.data).await;
    }
    if let Some(problem) = gpus.prepare_driver(Path::new("nvidia-modprobe")) {
        tracing::warn!(problem, "CUDA will fail in tasks until the device nvidia-uvm exists");
    }
    let surroundings = Host {
        last_full: full_disk::LastFull::default(),
        hierarchy,
        spares,
        cri: Arc::new(Cri::new(&socket, &name, &settings)?),
        containers: Arc::new(Shim::new(settings)),
        packages,
        secrets,
        gpus,
        trust: Arc::clone(&members.trust),
        names: names.map(Arc::new),
        masters: masters.clone(),
        name: name.clone(),
        capacity,
        sample_every: args.sample_every(),
        init,
        hidden,
        setups: setups::Setups::new(),
        start_timeout: Duration::from_secs(args.start_timeout_seconds),
        retention: Mutex::new(Retention::new(
            Duration::from_secs(args.log_keep_seconds),
            args.log_keep_size.0,
        )),
        folder,
        metrics: metrics::Metrics::default(),
    };
    let machine = Machine::recover(surroundings, granter, events.clone()).await?;
    let host = machine.host();
    tracing::info!(
        machine = name,
        address,
        cgroups = host.hierarchy.version(),
        cpu_milli = capacity.cpu_milli,
        ram_bytes = capacity.ram_bytes,
        "listening"
    );
    if unenforced.is_none() {
        let (watched, reports) = (Arc::clone(&host), events.clone());
        std::thread::Builder::new()
            .name("memory".to_owned())
            .spawn(move || oom::watch(&watched, &reports))
            .context("cannot start threads")?;
    }
    let (trust, audit) = (Arc::clone(&members.trust), members.audit.clone());
    let service = Service::new(events, Arc::clone(&host), args.user.clone(), members.clone());
    tokio::spawn(machine.run(receiver));
    if let Some(server) = http {
        tracing::info!(url = server.url(), "serving metrics");
        tokio::spawn(metrics::serve(
            server,
            service.clone(),
            Arc::clone(&host),
            Arc::clone(&trust),
        ));
    }
    tokio::spawn(drop_old_logs(Arc::clone(&host)));
    tokio::spawn(keep_spares(Arc::clone(&host)));
    if !masters.is_empty() {
        let task_address = task_address(&args, &address).await;
        let spec = MachineSpec {
            name: name.clone(),
            count: None,
            cpu: MilliCpu(capacity.cpu_milli),
            ram: Bytes(capacity.ram_bytes),
            disk: args.disk,
            gpus: capacity.gpu_count.into(),
            attributes: [(NAME_ATTRIBUTE.to_owned(), name)]
                .into_iter()
                .chain(args.attribute.iter().cloned())
                .chain([(FORMAT_ATTRIBUTE.to_owned(), FORMAT.to_string())])
                .chain(task_address.map(|ip| (TASK_ADDRESS_ATTRIBUTE.to_owned(), ip.to_string())))
                .map(|(name, value)| (name, Scalar(value)))
                .collect(),
            rack: args.rack.clone(),
            power: args.power.clone(),
            packages: BTreeSet::new(),
        };
        let registration =
            Registration { masters, user: args.user.clone(), spec, address, members };
        if let Some(names) = host.names.clone() {
            let settings = borglet_proxy::Settings {
                version: env!("CARGO_PKG_VERSION").to_owned(),
                machine: host.name.clone(),
                public: args.task_address.unwrap_or(args.listen.ip()),
                dns: args.dns,
                dns_ready: args.dns_ready,
            };
            tokio::spawn(names.keep(registration.client(), settings));
        }
        tokio::spawn(register::keep(registration, package_names));
    }
    let links = BorgletServer::new(service.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let programs = Door::for_programs(Arc::clone(&trust), audit.clone());
    let users = Door::for_users(Arc::clone(&trust), audit);
    let busy = tonic::Status::resource_exhausted("you have too many open calls at this borglet");
    let node = Fair::new(NodeServer::new(service), Arc::clone(&trust), Arc::default(), busy);
    let server = tonic::transport::Server::builder()
        .http2_keepalive_interval(Some(Duration::from_secs(5)))
        .http2_keepalive_timeout(Some(Duration::from_secs(5)))
        .add_service(InterceptedService::new(links, programs))
        .add_service(InterceptedService::new(node, users))
        .serve_with_incoming(Incoming::new(listener, trust).with_context(cannot)?);
    let mut terminated = signal(SignalKind::terminate())?;
    tokio::select! {
        done = server => done.context("gRPC server failed"),
        _ = terminated.recv() => Ok(()),
        done = tokio::signal::ctrl_c() => done.context("cannot wait for SIGINT"),
    }
}

/// Returns the IP address of this machine's tasks, unless the borglet's own `address` says it.
async fn task_address(args: &RunArgs, address: &str) -> Option<IpAddr> {
    if args.task_address.is_some() || address.parse::<SocketAddr>().is_ok() {
        return args.task_address;
    }
    if !args.listen.ip().is_unspecified() {
        return Some(args.listen.ip());
    }
    let found = tokio::net::lookup_host(address).await.into_iter().flatten();
    let found = found.map(|it| it.ip()).find(|ip| !ip.is_loopback());
    if found.is_none() {
        tracing::warn!(
            address,
            "cannot tell at which IP address others reach the tasks; name it with --task-address"
        );
    }
    found
}

/// Keeps the spare containers filled up. Each one takes a set-up permit, so that starts that are
/// already queued come first.
async fn keep_spares(host: Arc<Host>) {
    loop {
        let own = Arc::clone(&host);
        let refill =
            async { spawn_blocking(move || own.spares.refill(&own.init, &own.hierarchy)).await };
        // No user has an empty name.
        let made = host.setups.in_turn("", refill).await;
        match made {
            Ok(Ok(true)) => {}
            Ok(Ok(false)) => {
                host.spares.taken.notified().await;
                // Leave the machine to the task that has just taken the spare container.
                tokio::time::sleep(SPARES_AFTER).await;
            }
            Ok(Err(error)) => {
                tracing::warn!(
                    error = format!("{error:#}"),
                    "cannot prepare a spare container; tasks start more slowly"
                );
                tokio::time::sleep(SPARES_AGAIN).await;
            }
            Err(_) => return,
        }
    }
}

async fn drop_old_logs(host: Arc<Host>) {
    let mut ticks = tokio::time::interval(LOGS_EVERY);
    loop {
        ticks.tick().await;
        let host = Arc::clone(&host);
        if let Ok(Err(error)) = spawn_blocking(move || host.retention().sweep(&host.folder)).await {
            tracing::warn!(%error, "cannot delete old logs");
        }
    }
}
