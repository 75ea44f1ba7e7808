//! Fake borglets, served over gRPC and registered with a master.

use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::Context;
use callers::{Incoming, Key, Listener, Security, Trust};
use cell::borglet::MachineCapacity;
use cell::borglet::{FORMAT, FORMAT_ATTRIBUTE};
use cell::live::Op;
use cell::spec::MachineSpec;
use client::{Client, Config, Session};
use futures_util::{Stream, TryStreamExt as _, future, stream};
use proto::limits::MESSAGE_BYTES_MAX;
use proto::link::{batches, read_from_master};
use proto::wire;
use proto::wire::borglet_server::{Borglet, BorgletServer};
use tonic::{Request, Response, Status, Streaming};

use crate::fleet::Fleet;
use crate::say;

/// The first word of the line by which this command tells its parent process that the master has all machines.
pub(crate) const REGISTERED: &str = "registered";

/// Maximum number of machines to register with one request.
const BATCH_COUNT: usize = 1_000;

/// Interval at which the fleet does what is due.
const TICK: Duration = Duration::from_millis(20);

/// Options of `loadgen borglets`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of machines
    #[arg(long)]
    count: usize,
    /// Address at which all fake borglets listen, IP:PORT
    #[arg(long)]
    listen: SocketAddr,
    /// IP address of the first machine; the others get consecutive addresses
    ///
    /// Every address must reach the --listen socket. By default, all machines use the --listen
    /// address.
    #[arg(long)]
    first: Option<Ipv4Addr>,
    /// Masters to register the machines with, HOST:PORT separated by commas
    #[arg(long, value_delimiter = ',')]
    master: Vec<String>,
    /// User who registers the machines; needs the permission `machines`
    #[arg(long, default_value = "admin")]
    user: String,
    /// Prefix of the machines' names: PREFIX-0 and so on
    #[arg(long, default_value = "m")]
    prefix: String,
    /// Number of CPUs per machine
    #[arg(long, default_value_t = 32)]
    cpus: u32,
    /// RAM of each machine, in GiB
    #[arg(long, default_value_t = 128)]
    ram_gib: u32,
    /// Allow a non-loopback address, although callers are not authenticated
    #[arg(long)]
    insecure: bool,
    /// Run time of each task, in milliseconds; by default tasks never end
    ///
    /// A job name can override the run time: the tasks of a job named NAME-500ms run for 500 ms.
    #[arg(long)]
    runtime_ms: Option<u64>,
}

/// Error in the user's input, found before anything was done.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct BadInput(pub String);

pub(crate) async fn run(args: Args) -> anyhow::Result<()> {
    let Args { count, listen, first, master, user, prefix, cpus, ram_gib, insecure, runtime_ms } =
        args;
    if !listen.ip().is_loopback() && !insecure {
        return Err(BadInput(format!(
            "other machines can reach {listen}, and borglets authenticate nobody: \
             use a loopback address, or allow this with --insecure"
        ))
        .into());
    }
    let ram_bytes = u64::from(ram_gib) << 30;
    let capacity = MachineCapacity {
        cpu_milli: u64::from(cpus) * 1000,
        ram_bytes,
        disk_bytes: 0,
        gpu_count: 0,
    };
    let names: Vec<String> = (0..count).map(|number| format!("{prefix}-{number}")).collect();
    let service = Service::new(Fleet::new(names.clone(), capacity, runtime_ms, 0));
    let listener =
        Listener::bind(listen).await.with_context(|| format!("cannot listen at {listen}"))?;
    let address = listener.address()?;
    let address_of = |number: usize| match first {
        Some(first) => {
            let ip = first.to_bits().saturating_add(u32::try_from(number).unwrap_or(u32::MAX));
            format!("{}:{}", Ipv4Addr::from_bits(ip), address.port())
        }
        None => address.to_string(),
    };
    let machines: Vec<(String, String)> =
        names.into_iter().enumerate().map(|(i, name)| (name, address_of(i))).collect();
    let incoming = Incoming::new(listener, Trust::new(&Key::random()?, Security::Warn)?)?;
    tokio::spawn(service.clone().advance());
    let server = BorgletServer::new(service.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let server = tokio::spawn(
        tonic::transport::Server::builder().add_service(server).serve_with_incoming(incoming),
    );
    say(&format!("serves {count} machines at {address}"));
    if !master.is_empty() {
        register(&master, &user, &machines, (cpus, ram_bytes)).await?;
        say(&format!("{REGISTERED} {count} machines"));
    }
    tokio::select! {
        done = server => done?.context("the server failed"),
        done = tokio::signal::ctrl_c() => {
            say(&format!("{} tasks were alive at the end", service.fleet().alive_count()));
            done.context("cannot wait for ctrl-c")
        }
    }
}

async fn register(
    masters: &[String],
    user: &str,
    machines: &[(String, String)],
    (cpus, ram_bytes): (u32, u64),
) -> anyhow::Result<()> {
    let mut session = Session::open(Client::new(Config::patient(masters)), user).await?;
    for machines in machines.chunks(BATCH_COUNT) {
        let machines: Result<Vec<(MachineSpec, String)>, serde_json::Error> = machines
            .iter()
            .map(|(name, address)| {
                let spec = serde_json::json!({
                    "name": name, "cpu": cpus, "ram": ram_bytes, "attributes": { FORMAT_ATTRIBUTE: FORMAT },
                });
                Ok((serde_json::from_value(spec)?, address.clone()))
            })
            .collect();
        let machines = machines?;
        session.change(Op::AddMachines { machines }).await.context("cannot add the machines")?;
    }
    Ok(())
}

#[derive(Clone, Debug)]
struct Service {
    begin: Instant,
    fleet: Arc<Mutex<Fleet>>,
}

impl Service {
    fn new(fleet: Fleet) -> Self {
        Self { begin: Instant::now(), fleet: Arc::new(Mutex::new(fleet)) }
    }

    fn fleet(&self) -> MutexGuard<'_, Fleet> {
        self.fleet.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.begin.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    async fn advance(self) {
        let mut ticks = tokio::time::interval(TICK);
        let mut known = None;
        loop {
            ticks.tick().await;
            let master = {
                let mut fleet = self.fleet();
                fleet.advance(self.now_ms());
                fleet.master_of_all()
            };
            if let Some(term) = master.filter(|_| master != known) {
                say(&format!("all machines have heard the master of term {term}"));
                known = master;
            }
        }
    }

    /// Answers a batch of messages for its machines.
    fn answer(&self, batch: wire::FromMaster) -> Result<Vec<wire::FromBorglet>, Status> {
        let refused = |error: proto::WireError| Status::invalid_argument(error.to_string());
        let mut said = Vec::with_capacity(batch.messages.len());
        {
            let now_ms = self.now_ms();
            let mut fleet = self.fleet();
            for message in read_from_master(batch).map_err(refused)? {
                said.extend(fleet.tell(now_ms, message.map_err(refused)?));
            }
        }
        let messages: Result<Vec<wire::FromMachine>, _> =
            said.into_iter().map(wire::FromMachine::try_from).collect();
        let batches = batches(messages.map_err(refused)?);
        Ok(batches.into_iter().map(|messages| wire::FromBorglet { messages }).collect())
    }
}

#[tonic::async_trait]
impl Borglet for Service {
    type LinkStream = Pin<Box<dyn Stream<Item = Result<wire::FromBorglet, Status>> + Send>>;

    async fn link(
        &self,
        request: Request<Streaming<wire::FromMaster>>,
    ) -> Result<Response<Self::LinkStream>, Status> {
        let service = self.clone();
        let replies = request.into_inner().and_then(move |batch| {
            let replies = service.answer(batch);
            future::ready(replies.map(|replies| stream::iter(replies.into_iter().map(Ok))))
        });
        Ok(Response::new(Box::pin(replies.try_flatten())))
    }

    async fn know(&self, _: Request<wire::Roster>) -> Result<Response<wire::KnowReply>, Status> {
        Ok(Response::new(wire::KnowReply {}))
    }
}
