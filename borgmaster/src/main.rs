//! The daemon of one replica of a cell's master.
//!
//! It carries out what `borgmaster-replica` and `borgmaster-core` decide, and decides nothing
//! itself.
//!
//! Threads:
//! - [`replica_thread`] owns the replica and runs its loop: it takes in messages, then some of the
//!   machines' reports, and carries out what follows. Questions to the state are closures that run
//!   in this thread, so nothing is locked.
//! - [`wall_clock`] gives that thread the time, without short-lived jumps.
//! - [`disk`] writes in order, and syncs once for all waiting writes. It repeats a failed write
//!   until it succeeds; the replica accepts no changes meanwhile. Damaged storage ends the daemon.
//! - [`planners`] run scheduling passes.
//! - [`checkpoints`] encodes checkpoints.
//! - [`priority`] lets threads that answer go first on a busy machine.
//!
//! Network, on tokio:
//! - [`peers`]: a stream to each other replica. A full queue drops messages.
//! - [`links`]: while this replica leads, two shards of machines, each with a stream to each
//!   address.
//! - [`rpc`]: the service for clients. A thread of low priority serves a user's connections beyond the first 128.
//! - [`web`]: the web page and [`metrics`], on threads of low priority.
//!
//! Start:
//! - [`config`]: the command line and `cell.toml`.
//! - [`identity`]: the note in the data folder that says which replica of which cell it belongs to.
//! - [`store`]: the store that keeps the data, RocksDB or the embedded one.
//!
//! [`convert`] is a command of its own: it moves the data from one store to the other. So is [`recover`], which
//! rebuilds a cell that has lost its majority.

mod checkpoints;
mod config;
mod convert;
mod disk;
mod help;
mod identity;
mod links;
mod metrics;
mod peers;
mod planners;
mod priority;
mod recover;
mod replica_thread;
mod rpc;
mod store;
mod time_zones;
mod wall_clock;
mod web;

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::hash::{BuildHasher, RandomState};
use std::os::unix::fs::PermissionsExt;
use std::process::ExitCode;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use anyhow::{Context, ensure};
use borgmaster_replica::node;
use borgmaster_replica::replica::{Replica, first_write};
use borgmaster_web::Logins;
use callers::{Audit, Connector, Door, Fair, Incoming, Key, Listener, Security, Trust};
use cell::live::Roster;
use client::Membership;
use proto::limits::MESSAGE_BYTES_MAX;
use proto::operate::{ReplicaChange, ReplicaList, ReplicasQuery};
use proto::reply::Reply;
use proto::status::{Consistency, StatusQuery};
use proto::wire;
use proto::wire::cell_client::CellClient;
use proto::wire::cell_server::CellServer;
use proto::wire::entrance_server::EntranceServer;
use proto::wire::replica_server::ReplicaServer;
use proto::wire::script_server::ScriptServer;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::runtime::Handle;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::timeout;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Endpoint;

use crate::config::{Args, Command, Config, Place, is_unspecified};
use crate::identity::{FOUNDER, Identity, KEY, MEMBERSHIP, ROSTER};
use crate::links::Links;
use crate::metrics::Metrics;
use crate::peers::Peers;
use crate::replica_thread::{Ending, Message, ReplicaThread, Surroundings};

/// Allocator of the daemon. With thousands of connections it takes less time than that of the C library.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Exit code for bad input, such as a wrong option.
const BAD_INPUT: u8 = 2;

/// Exit code of a replica whose cell was recovered without it. `deploy/borgmaster.service` does not restart such a replica.
const SUPERSEDED: u8 = 3;

/// Longest wait for the replica that `--join` names: a handshake and some elections.
const JOIN_MAX: Duration = Duration::from_secs(10);

/// Number of threads that render pages: one long page does not hold up the others.
const WEB_THREAD_COUNT: usize = 2;

fn main() -> ExitCode {
    let args: Args = terminal::parse(&help::LAYOUT);
    let format = args.log_format;
    format.start();
    let fail = |error: &anyhow::Error, code: u8| {
        format.fatal("borgmaster", error);
        ExitCode::from(code)
    };
    if let Some(Command::Convert { data, to }) = args.command {
        return match convert::convert(&data, to) {
            Ok(done) => say(&done, ExitCode::SUCCESS),
            Err(error) => fail(&error, 1),
        };
    }
    if let Some(Command::Recover(recovery)) = &args.command {
        return match recover::recover(recovery) {
            Ok(report) if recovery.yes => say(&report, ExitCode::SUCCESS),
            Ok(report) => say(&report, ExitCode::from(BAD_INPUT)),
            Err(error) => fail(&error, 1),
        };
    }
    let config = match Config::new(args, callers::system_user()) {
        Ok(config) => config,
        Err(error) => return fail(&error, BAD_INPUT),
    };
    match run(config) {
        Ok(Ending::Stopped) => ExitCode::SUCCESS,
        Ok(Ending::Superseded) => {
            let advice = recover::ADVICE_IF_SUPERSEDED;
            fail(&anyhow::anyhow!("most machines obey a recovered cell; {advice}"), SUPERSEDED)
        }
        Err(error) => fail(&error, 1),
    }
}

#[allow(clippy::print_stdout, reason = "the result of a command")]
fn say(done: &str, code: ExitCode) -> ExitCode {
    println!("{done}");
    code
}

fn run(config: Config) -> anyhow::Result<Ending> {
    let Config {
        id,
        data,
        store,
        replicas,
        place,
        join,
        ticket,
        settings,
        states_silence,
        scheduler_count,
        security,
        web,
    } = config;
    monitoring::logs::set_source(&format!("replica/{id}"));
    // Each machine takes a connection, and a shell's soft limit is usually 1,024.
    let most = getrlimit(Resource::Nofile).maximum;
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: most, maximum: most }) {
        tracing::warn!(%error, "cannot raise the limit on open files");
    }
    fs::create_dir_all(&data).with_context(|| format!("cannot create {}", data.display()))?;
    let folder = data.join("db");
    let _lock = store::lock(&data)?;
    let mut engine = store.open(&folder)?;
    // The log holds the environments of all tasks.
    if let Err(error) = fs::set_permissions(&folder, Permissions::from_mode(0o700)) {
        tracing::warn!(folder = %folder.display(), %error, "cannot close the folder to other users");
    }
    let sync = disk::measure_sync(&data).with_context(|| format!("{}", data.display()))?;
    tracing::info!(folder = %data.display(), %store, sync_us = sync.as_micros(), "measured the time of a disk sync");
    let texts = |places: &BTreeMap<u64, Place>| -> BTreeMap<u64, String> {
        places.iter().map(|(&id, place)| (id, place.to_text())).collect()
    };
    let mut loaded = engine.load()?;
    let kept = Identity::read(&folder)?;
    if loaded.is_empty() && join.is_none() && kept.is_none() {
        let note = folder.join(FOUNDER);
        fs::write(&note, "").with_context(|| format!("cannot write {}", note.display()))?;
        engine.write(&first_write(&texts(&replicas)))?;
        engine.sync()?;
        loaded = engine.load()?;
    }
    let is_empty = loaded.is_empty();
    ensure!(
        !is_empty || join.is_some(),
        "{} holds no log yet: start replica {id} with --join and the address of a running replica",
        data.display()
    );
    let key_file = folder.join(KEY);
    let key = Key::open(&key_file).with_context(|| key_file.display().to_string())?;
    let seed = RandomState::new().hash_one(id);
    let time_zones = borgmaster_core::TimeZones { newer: time_zones::newer };
    let is_founder = !states_silence && folder.join(FOUNDER).exists();
    let core = borgmaster_core::Config {
        seed,
        scheduler_count,
        time_zones,
        is_founder,
        ..Default::default()
    };
    let replica = Replica::new(node::Config::new(id, seed), core, loaded)
        .with_context(|| format!("{}", data.display()))?;
    if let Some(address) = replica.addresses().get(&id).map(|text| Place::from_text(text).peer)
        && is_unspecified(&address)
    {
        tracing::warn!(
            address,
            "other machines cannot reach this replica at its address in the log, so no replica can join from \
             there. To allow that, start a new cell with --advertise HOST:PORT, and copy this cell's state \
             to it with `borgcfg checkpoint` and `borgcfg restore`"
        );
    }

    let runtime = tokio::runtime::Runtime::new().context("cannot start threads")?;
    let note = folder.join(MEMBERSHIP);
    let mut membership = Membership::read(&note).context(MEMBERSHIP)?;
    if let Some(ticket) =
        ticket.filter(|ticket| !membership.as_ref().is_some_and(|it| it.is_by(ticket)))
    {
        let joined = runtime.block_on(Membership::join(&ticket, &ticket.member, &key));
        let joined = joined.with_context(|| format!("cannot join as {}", ticket.member))?;
        joined.keep(&note).context(MEMBERSHIP)?;
        membership = Some(joined);
    }
    // `--security required` of other replicas is not in the log, so a replica remembers it from its join.
    let security = Security::remember(security, &folder).context(Security::MARKER)?;
    let was_closed = membership.as_ref().is_some_and(|it| it.roster.needs_proof);
    let trust = Trust::new(&key, if was_closed { Security::Required } else { security })?;
    let connector = Connector::new(Arc::clone(&trust));
    // Until this replica has the log, it knows the others from its last run or its invitation.
    let known: Option<(u64, Roster)> = client::read(&folder.join(ROSTER)).context(ROSTER)?;
    let known = known.or_else(|| membership.map(|it| (0, it.roster)));
    let (known_at, roster) = known.unwrap_or_default();
    trust.learn(&Arc::new(roster));
    let links = priority::low_runtime("links", links::SHARD_COUNT)?;
    let crowd = priority::low_runtime("crowd", 1)?;
    let (cell, known) = match join {
        Some(address) if is_empty || replica.addresses().is_empty() => {
            let asked = async { timeout(JOIN_MAX, ask_about(&address, connector.clone())).await };
            let silent = || format!("{address} has not answered within {JOIN_MAX:?}");
            runtime.block_on(asked).ok().with_context(silent)??
        }
        Some(_) => {
            (kept.map_or_else(|| settings.cell_name.clone(), |kept| kept.cell), BTreeMap::new())
        }
        None => (settings.cell_name.clone(), texts(&replicas)),
    };
    Identity { cell: cell.clone(), id }.keep(&folder)?;
    // The sockets are bound before another thread gets the engine: after that, an error here could
    // end the process in the middle of a write.
    let listeners = runtime.block_on(Listeners::bind(&place, &trust))?;
    let web = web.map(|config| {
        let threads = priority::low_runtime("web", WEB_THREAD_COUNT)?;
        let server = threads.block_on(config.bind()).context("--web")?;
        anyhow::Ok((Arc::new(Logins::new(server.url())), server, threads))
    });
    let (web, metrics) = (web.transpose()?, Metrics::new(id));
    let (to_replica, messages) = crossbeam_channel::unbounded();
    let (to_hear, heard) = crossbeam_channel::unbounded();
    let (to_disk, writes) = std::sync::mpsc::channel();
    let (to_planners, requests) = crossbeam_channel::unbounded();
    planners::start(scheduler_count, &requests, &to_replica, &metrics.pass)?;
    let (to_checkpoints, requests) = crossbeam_channel::unbounded();
    checkpoints::start(requests, to_replica.clone())?;
    let surroundings = Surroundings {
        peers: Peers::new(cell.clone(), id, runtime.handle().clone(), Arc::clone(&trust)),
        links: Links::new(links.handle().clone(), Arc::clone(&trust), to_hear, to_replica.clone()),
        trust: Arc::clone(&trust),
        known_at,
        note: folder.join(ROSTER),
        disk: to_disk,
        planners: to_planners,
        checkpoints: to_checkpoints,
        known,
        settings,
        metrics: Arc::clone(&metrics),
    };
    let thread = ReplicaThread::new(replica, surroundings);
    let disk = {
        let (to_replica, syncs) = (to_replica.clone(), metrics.disk_sync.clone());
        thread::Builder::new()
            .name("disk".to_owned())
            .spawn(move || disk::run(engine, &writes, &to_replica, syncs))?
    };

    let peers = peers::Service::new(cell.clone(), id, to_replica.clone());
    let audit = Audit::open(&data.join("audit.jsonl")).context("audit.jsonl")?;
    let clients = rpc::Service::new(to_replica.clone(), Arc::clone(&trust), audit.clone());
    let clients = clients.with_logins(web.as_ref().map(|(logins, ..)| Arc::clone(logins)));
    // Whoever gets an answer may ask the replica to stop, so signals are heard first.
    let stop = stop_signal(runtime.handle()).context("cannot listen for signals")?;
    listeners.serve(runtime.handle(), crowd.handle(), clients.clone(), peers, &audit, &metrics);
    tracing::info!(cell, id, clients = place.client, peers = place.peer, "listening");
    let web = web.map(|(logins, server, threads)| {
        tracing::info!(url = logins.url(), "serving the web page and metrics");
        let (trust, data, heard) = (Arc::clone(&trust), data.clone(), Default::default());
        web::Source { service: clients, metrics, trust, data, heard }.serve(
            threads.handle(),
            server,
            logins,
        );
        threads
    });
    if !trust.needs_proof() {
        tracing::warn!(
            "whoever reaches this replica may act as any user, tasks of this machine included, until the cell \
             requires authentication: `borgcfg security` shows what that takes"
        );
    }

    let ended = thread::Builder::new()
        .name("replica".to_owned())
        .spawn(move || thread.run(&messages, &heard))?;
    runtime.spawn(async move {
        stop.await;
        tracing::info!("received a signal to stop");
        // If nobody receives the message, the replica has ended already.
        let _ = to_replica.send(Message::Stop);
    });
    let ended =
        ended.join().map_err(|_| anyhow::anyhow!("a bug: the replica's thread panicked"))?;
    links.shutdown_background();
    crowd.shutdown_background();
    web.into_iter().for_each(tokio::runtime::Runtime::shutdown_background);
    runtime.shutdown_timeout(Duration::from_millis(200));
    // The disk's queue has ended with the replica. Waiting for the thread puts the rest of it on
    // disk.
    disk.join().map_err(|_| anyhow::anyhow!("a bug: the disk's thread panicked"))?;
    let ending = ended.map_err(|reason| anyhow::anyhow!("{}: {reason}", data.display()))?;
    tracing::info!("stopped");
    Ok(ending)
}

/// Catches SIGTERM and SIGINT from now on, and returns a future that ends with the first of them.
fn stop_signal(
    runtime: &tokio::runtime::Handle,
) -> std::io::Result<impl Future<Output = ()> + use<>> {
    let _inside = runtime.enter();
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

/// Sockets of a replica.
struct Listeners {
    clients: Incoming,
    /// `None` if other replicas use the same address as clients.
    peers: Option<Incoming>,
    trust: Arc<Trust>,
}

impl Listeners {
    async fn bind(place: &Place, trust: &Arc<Trust>) -> anyhow::Result<Self> {
        let peers = match place.peer == place.client {
            true => None,
            false => Some(bind(&place.peer, trust).await?),
        };
        Ok(Self { clients: bind(&place.client, trust).await?, peers, trust: Arc::clone(trust) })
    }

    /// Starts the services for clients and for the other replicas. `crowd` serves users with very many connections.
    fn serve(
        mut self,
        runtime: &Handle,
        crowd: &Handle,
        clients: rpc::Service,
        peers: peers::Service,
        audit: &Audit,
        metrics: &Metrics,
    ) {
        let (entrance, turns) = (EntranceServer::new(clients.clone()), clients.turns());
        let scripts = ScriptServer::new(clients.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        let clients = CellServer::new(clients)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        let trust = Arc::clone(&self.trust);
        let entrance = Fair::new(entrance, Arc::clone(&trust), Arc::default(), rpc::busy().into());
        let scripts = Fair::new(scripts, Arc::clone(&trust), Arc::default(), rpc::busy().into());
        let scripts =
            InterceptedService::new(scripts, Door::for_users(Arc::clone(&trust), audit.clone()));
        let clients = Fair::new(clients, Arc::clone(&trust), turns, rpc::busy().into());
        let clients = InterceptedService::new(clients, Door::for_users(trust, audit.clone()));
        let clients = metrics.requests.measure(clients);
        let peers = ReplicaServer::new(peers).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let peers = InterceptedService::new(peers, Door::for_programs(self.trust, audit.clone()));
        let server = || {
            let ping = Some(Duration::from_secs(10));
            tonic::transport::Server::builder().http2_keepalive_interval(ping)
        };
        let for_crowd = server()
            .add_service(clients.clone())
            .add_service(entrance.clone())
            .add_service(scripts.clone());
        crowd.spawn(for_crowd.serve_with_incoming(self.clients.crowd()));
        let first = server().add_service(clients).add_service(entrance).add_service(scripts);
        let first = match self.peers {
            None => first.add_service(peers),
            Some(at) => {
                runtime.spawn(server().add_service(peers).serve_with_incoming(at));
                first
            }
        };
        runtime.spawn(first.serve_with_incoming(self.clients));
    }
}

async fn bind(address: &str, trust: &Arc<Trust>) -> anyhow::Result<Incoming> {
    let cannot = || format!("cannot listen at {address}");
    let listener = Listener::bind(address).await.with_context(cannot)?;
    Incoming::new(listener, Arc::clone(trust)).with_context(cannot)
}

/// Asks a running cell for its name and the addresses of its replicas.
async fn ask_about(
    address: &str,
    connector: Connector,
) -> anyhow::Result<(String, BTreeMap<u64, String>)> {
    let cannot = || format!("cannot ask {address} about the cell");
    let endpoint = Endpoint::from_shared(format!("http://{address}")).with_context(cannot)?;
    let channel = endpoint.connect_with_connector(connector).await.with_context(cannot)?;
    let mut client = CellClient::new(channel);
    let question = cell::live::view::Question::Cell;
    let query = StatusQuery { consistency: Consistency::Linearizable, question };
    let reply = client.status(wire::StatusRequest::try_from(query)?).await.with_context(cannot)?;
    let reply: Reply<proto::status::Status> = reply.into_inner().try_into()?;
    let answer = reply.with_context(cannot)?.with_context(cannot)?.answer;
    let cell::live::view::Answer::Cell(status) = answer else {
        anyhow::bail!("{address} gave an unexpected answer");
    };
    let query = ReplicasQuery { user: "replica".to_owned(), change: ReplicaChange::List };
    let request = wire::ReplicasRequest::try_from(query)?;
    let reply = client.replicas(request).await.with_context(cannot)?;
    let reply: Reply<ReplicaList> = reply.into_inner().try_into()?;
    let list = reply.with_context(cannot)?.with_context(cannot)?;
    let places = list.replicas.into_iter().map(|replica| {
        let place = Place { client: replica.client_address, peer: replica.address };
        (replica.id, place.to_text())
    });
    Ok((status.name, places.collect()))
}
