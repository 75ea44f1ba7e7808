//! Finds the other nodes of a job, and connects to them.
//!
//! Each launcher makes a key that never leaves its memory, and publishes the public half with its port through the master. The
//! first node learns the endpoints of all nodes. The others learn only that of the first node, which relays between them.

use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::Context;
use callers::{Key, Peer, Socket};
use cell::live::script::StepEndpoint;
use cell::live::view::{Filter, TaskStatus};
use cell::live::{ExtendedOp, Rejected};
use client::Error;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

use super::job::{Job, client};
use crate::protocol::{receive, send};
use crate::signals::{POLL_EVERY, is_stopping};

/// Longest pause between two attempts.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// Time for which a node is tried before a step gives it up. It may still be asking a busy master for the first node's key.
const CONNECT_MAX: Duration = Duration::from_secs(60);

pub(super) struct Peers {
    own: Peer,
    pub listener: TcpListener,
    /// The known endpoints, by the index of their node.
    endpoints: Vec<StepEndpoint>,
    /// Limits the outgoing handshakes, so that none times out when a script starts hundreds of steps at once.
    handshakes: Semaphore,
}

/// Repeats a call to the master until it has a result. An outage of the master or of the borglet must not fail the job.
async fn patiently<T, F: Future<Output = Result<Option<T>, Error>>>(
    call: impl Fn() -> F,
) -> Result<T, Error> {
    let mut pause = POLL_EVERY;
    loop {
        match call().await {
            Ok(Some(result)) => return Ok(result),
            // The nodes of a large job can push each other's sessions out.
            Err(Error::Rejected(Rejected::NoSession(_))) => {}
            Err(error @ (Error::Refused(_) | Error::Rejected(_) | Error::BadInput(_))) => {
                return Err(error);
            }
            Ok(None) | Err(_) => {}
        }
        sleep(pause).await;
        pause = PAUSE_MAX.min(pause * 2);
    }
}

/// Returns the endpoints of a job's first nodes, once all of these have one.
async fn endpoints(job: &str, count: usize) -> Result<Option<Vec<StepEndpoint>>, Error> {
    let filter = Filter { job: Some(job.to_owned()), ..Filter::default() };
    let mut tasks = client().list_extended::<TaskStatus>(&filter, count).await?.extended.tasks;
    Ok((0..count).map(|index| tasks.remove(&format!("{job}/{index}"))?.step_endpoint).collect())
}

impl Peers {
    pub(super) async fn meet(job: &Job) -> anyhow::Result<Self> {
        let address = &*job.nodes[job.own_node].address;
        let listener = match TcpListener::bind((address, 0)).await {
            // Behind NAT, a machine does not have the address at which others reach it.
            Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => {
                TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0)).await
            }
            bound => bound,
        };
        let listener = listener.with_context(|| format!("cannot listen at {address}"))?;
        let key = Key::random()?;
        let offer = ExtendedOp::OfferSteps(
            job.run,
            StepEndpoint { port: listener.local_addr()?.port(), key: key.public() },
        );
        patiently(|| async { job.change(offer.clone()).await.map(Some) }).await?;
        let count = if job.own_node == 0 { job.nodes.len() } else { 1 };
        let endpoints = patiently(|| endpoints(&job.name, count)).await?;
        Ok(Self { own: Peer::new(&key)?, listener, endpoints, handshakes: Semaphore::new(8) })
    }

    pub(super) async fn authenticate(&self, stream: TcpStream) -> io::Result<Socket> {
        let is_known = |key: &str| self.endpoints.iter().any(|endpoint| endpoint.key == key);
        let mut socket = self.own.accept(stream, is_known).await?;
        send(&mut socket, &()).await?;
        Ok(socket)
    }

    /// Connects to a node, or to the first node if only that one knows the way.
    pub(super) async fn connect(&self, job: &Job, node: usize) -> anyhow::Result<Socket> {
        let next = if job.own_node == 0 { node } else { 0 };
        let StepEndpoint { port, key } =
            self.endpoints.get(next).context("the job has no such node")?;
        let address = &*job.nodes[next].address;
        let give_up = Instant::now() + CONNECT_MAX;
        loop {
            let attempt = async {
                let _permit = self.handshakes.acquire().await;
                let stream = timeout(CONNECT_MAX, TcpStream::connect((address, *port))).await??;
                let mut socket = self.own.connect(stream, key).await?;
                // A TLS client is done before the server, which may still give up. No step is sent until the server confirms.
                timeout(CONNECT_MAX, receive::<()>(&mut socket)).await??;
                io::Result::Ok(socket)
            };
            match attempt.await {
                Err(_) if Instant::now() < give_up && !is_stopping() => sleep(PAUSE_MAX).await,
                result => {
                    return result
                        .with_context(|| format!("cannot connect to port {port} of {address}"));
                }
            }
        }
    }
}
