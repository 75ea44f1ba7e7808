//! Answers the requests of `srun` and `scontrol`, from this node and from the job's other nodes.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::Context;
use callers::Socket;
use tokio::io::{AsyncReadExt, copy_bidirectional};
use tokio::net::UnixListener;
use tokio::sync::{Notify, Semaphore, broadcast};
use tokio::time::{sleep, sleep_until};

use super::job::Job;
use super::peers::Peers;
use crate::allocation::{Allocator, Step, StepRequest};
use crate::protocol::{Reply, Request, launcher_socket, receive, send};
use crate::queue::{Queue, Ticket, Turn};
use crate::signals::POLL_EVERY;
use crate::{note, processes};

/// Maximum number of connections that have not proven a key yet. Their memory counts against the job's limit.
const HANDSHAKE_COUNT_MAX: usize = 64;

/// Time after which a job's output says, once, that a step is waiting.
const WAIT_NOTED_AFTER: Duration = Duration::from_secs(60);

pub(super) struct Server {
    pub job: Job,
    peers: Option<Peers>,
    queue: Mutex<Queue>,
    has_noted_waiting: AtomicBool,
    step_ended: Notify,
    step_signals: broadcast::Sender<i32>,
    request_count: AtomicUsize,
}

impl Server {
    pub(super) fn start(job: Job, peers: Option<Peers>) -> anyhow::Result<Arc<Self>> {
        let listener =
            UnixListener::bind(launcher_socket()).context("cannot make the socket for srun")?;
        let server = Arc::new(Self {
            queue: Mutex::new(Queue::new(Allocator::new(job.node_names(), &job.settings))),
            has_noted_waiting: AtomicBool::new(false),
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
            // Only the process of a step can ask here, and it must not wait for the cores of its own step.
            Request::Allocate(request) | Request::Queue { request, .. }
                if !self.job.runs_script() =>
            {
                self.relay(0, &Request::Allocate(request), socket).await
            }
            Request::Allocate(request) => self.allocate(self.overlap(&request), socket).await,
            Request::Queue { request, command, is_quiet } => {
                let program = command.program.clone();
                let ticket = self.queue().join(request, command, Instant::now());
                let result =
                    self.allocate(self.await_turn(ticket, &program, is_quiet), socket).await;
                self.queue().leave(ticket);
                result
            }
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

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until a step that may overlap others has its resources.
    async fn overlap(&self, request: &StepRequest) -> Reply<Step> {
        loop {
            let step_ended = self.step_ended.notified();
            if let Some(step) = self.queue().start_overlapping(request)? {
                return Ok(step);
            }
            step_ended.await;
        }
    }

    /// Waits until a step of the queue has its resources. The notes go to the script's standard error.
    async fn await_turn(&self, ticket: Ticket, program: &str, is_quiet: bool) -> Reply<Step> {
        let arrived = Instant::now();
        loop {
            let step_ended = self.step_ended.notified();
            let turn = self.queue().try_start(ticket, Instant::now())?;
            let waited_seconds = arrived.elapsed().as_secs();
            let due = match turn {
                Turn::Started(step) => return Ok(step),
                Turn::StartedAnyway(step) => {
                    if !is_quiet {
                        note(&format!(
                            "srun: note: step {} ({program}) has waited {waited_seconds} s for free cores or GPUs, and \
                             starts anyway; with --overlap a step does not wait, and with --exact it keeps waiting",
                            step.id
                        ));
                    }
                    return Ok(step);
                }
                Turn::Waits { until } => until,
            };

            let is_unexplained = !is_quiet && !self.has_noted_waiting.load(Ordering::Relaxed);
            tokio::select! {
                () = step_ended => {}
                () = sleep_until(due.unwrap_or(arrived).into()), if due.is_some() => {}
                () = sleep_until((arrived + WAIT_NOTED_AFTER).into()), if is_unexplained => {
                    if !self.has_noted_waiting.swap(true, Ordering::Relaxed) {
                        note(&format!("srun: note: a step ({program}) waits for free cores or GPUs; with --overlap it would not"));
                    }
                }
            }
        }
    }

    /// Gives a step its resources for as long as its `srun` keeps the connection open.
    async fn allocate(
        &self,
        start: impl Future<Output = Reply<Step>>,
        mut socket: Socket,
    ) -> io::Result<()> {
        let reply = tokio::select! {
            reply = start => reply,
            _ = socket.read_u8() => return Ok(()),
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
            self.queue().end(step.id);
            self.step_ended.notify_waiters();
        }
        sent
    }
}
