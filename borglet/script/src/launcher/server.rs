//! Answers the requests of `srun` and `scontrol`, from this node and from the job's other nodes.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::Context;
use callers::Socket;
use tokio::io::{AsyncReadExt, copy_bidirectional};
use tokio::net::UnixListener;
use tokio::sync::{Notify, Semaphore, broadcast};
use tokio::time::sleep;

use super::job::Job;
use super::peers::Peers;
use crate::allocation::{Allocator, StepRequest};
use crate::processes;
use crate::protocol::{Reply, Request, launcher_socket, receive, send};
use crate::signals::POLL_EVERY;

/// Maximum number of connections that have not proven a key yet. Their memory counts against the job's limit.
const HANDSHAKE_COUNT_MAX: usize = 64;

pub(super) struct Server {
    pub job: Job,
    peers: Option<Peers>,
    allocator: Mutex<Allocator>,
    step_ended: Notify,
    step_signals: broadcast::Sender<i32>,
    request_count: AtomicUsize,
}

impl Server {
    pub(super) fn start(job: Job, peers: Option<Peers>) -> anyhow::Result<Arc<Self>> {
        let listener =
            UnixListener::bind(launcher_socket()).context("cannot make the socket for srun")?;
        let server = Arc::new(Self {
            allocator: Mutex::new(Allocator::new(job.node_names(), &job.settings)),
            job,
            peers,
            step_ended: Notify::new(),
            step_signals: broadcast::Sender::new(1),
            request_count: AtomicUsize::new(0),
        });
        tokio::spawn(Arc::clone(&server).accept_commands(listener));
        tokio::spawn(Arc::clone(&server).accept_peers());
        Ok(server)
    }

    /// Returns whether a request is under way, such as a step whose last output is still being sent.
    pub(super) fn is_busy(&self) -> bool {
        self.request_count.load(Ordering::Relaxed) > 0
    }

    /// Sends a signal to the processes of all running steps, on all nodes.
    pub(super) fn signal_steps(&self, signal: i32) {
        let _ = self.step_signals.send(signal);
    }

    async fn accept_commands(self: Arc<Self>, listener: UnixListener) {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => _ = tokio::spawn(Arc::clone(&self).serve(Socket::Local(stream))),
                Err(_) => sleep(POLL_EVERY).await,
            }
        }
    }

    async fn accept_peers(self: Arc<Self>) {
        let Some(peers) = &self.peers else { return };
        let handshakes = Arc::new(Semaphore::new(HANDSHAKE_COUNT_MAX));
        while let Ok(permit) = Arc::clone(&handshakes).acquire_owned().await {
            let Ok((stream, _)) = peers.listener.accept().await else {
                sleep(POLL_EVERY).await;
                continue;
            };
            let server = Arc::clone(&self);
            tokio::spawn(async move {
                if let Some(peers) = &server.peers
                    && let Ok(socket) = peers.authenticate(stream).await
                {
                    drop(permit);
                    server.serve(socket).await;
                }
            });
        }
    }

    async fn serve(self: Arc<Self>, socket: Socket) {
        self.request_count.fetch_add(1, Ordering::Relaxed);
        // If the connection breaks, the other end reports that.
        let _ = self.answer(socket).await;
        self.request_count.fetch_sub(1, Ordering::Relaxed);
    }

    async fn answer(&self, mut socket: Socket) -> io::Result<()> {
        let request = receive(&mut socket).await?;
        match request {
            Request::Allocate(_) if !self.job.runs_script() => {
                self.relay(0, &request, socket).await
            }
            Request::Allocate(step) => self.allocate(&step, socket).await,
            Request::Run { node, .. } if node != self.job.own_node => {
                self.relay(node, &request, socket).await
            }
            Request::Run { order, .. } => {
                send(&mut socket, &Reply::Ok(())).await?;
                processes::run(order, socket).await;
                Ok(())
            }
            Request::Requeue { job } => {
                let reply = self.job.requeue(&job).await.map_err(|error| format!("{error:#}"));
                send(&mut socket, &reply).await
            }
        }
    }

    async fn relay(&self, node: usize, request: &Request, mut socket: Socket) -> io::Result<()> {
        let connect = async {
            self.peers
                .as_ref()
                .context("this node runs no steps elsewhere")?
                .connect(&self.job, node)
                .await
        };
        match connect.await {
            Ok(mut onward) => {
                send(&mut onward, request).await?;
                copy_bidirectional(&mut socket, &mut onward).await.map(drop)
            }
            Err(error) => send(&mut socket, &Reply::<()>::Err(format!("{error:#}"))).await,
        }
    }

    fn allocator(&self) -> MutexGuard<'_, Allocator> {
        self.allocator.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives a step its resources for as long as its `srun` keeps the connection open.
    async fn allocate(&self, request: &StepRequest, mut socket: Socket) -> io::Result<()> {
        let reply = loop {
            let step_ended = self.step_ended.notified();
            if let Some(reply) = self.allocator().begin(request).transpose() {
                break reply;
            }
            tokio::select! {
                () = step_ended => {}
                _ = socket.read_u8() => return Ok(()),
            }
        };
        let mut signals = self.step_signals.subscribe();
        let mut sent = send(&mut socket, &reply).await;
        while sent.is_ok() {
            tokio::select! {
                Ok(signal) = signals.recv() => sent = send(&mut socket, &signal).await,
                _ = socket.read_u8() => break,
            }
        }
        if let Ok(step) = reply {
            self.allocator().end(step.id);
            self.step_ended.notify_waiters();
        }
        sent
    }
}
