//! The connections from `srun` to the nodes of its step.

use std::sync::Arc;

use anyhow::Context;
use tokio::io::{AsyncReadExt, BufReader};
use tokio::net::UnixStream;
use tokio::sync::{Semaphore, mpsc};

use crate::allocation::Part;
use crate::processes;
use crate::protocol::{Control, Order, PIECE_BYTES, Report, Request, ask_launcher, receive, send};

/// What `srun` hears from a node. An error is the last event of its node.
pub(super) struct Event {
    pub node: usize,
    pub report: anyhow::Result<Report>,
}

/// The sending ends of all connections.
#[derive(Clone)]
pub(super) struct Links {
    controls: Vec<mpsc::UnboundedSender<Control>>,
    /// Gets a permit whenever a node has taken a piece of input.
    taken: Arc<Semaphore>,
}

impl Links {
    /// Sends the orders to their nodes.
    pub(super) fn start(orders: Vec<(&Part, Order)>) -> (Self, mpsc::Receiver<Event>) {
        let (events, receiver) = mpsc::channel(16);
        let mut controls = Vec::new();
        for (part, order) in orders {
            let (sender, unsent) = mpsc::unbounded_channel();
            let (node, is_here, events) = (part.node, part.is_here(), events.clone());
            controls.push(sender);
            tokio::spawn(async move {
                let Err(error) = converse(node, is_here, order, unsent, &events).await;
                let _ = events.send(Event { node, report: Err(error) }).await;
            });
        }
        (Self { controls, taken: Arc::new(Semaphore::new(0)) }, receiver)
    }

    pub(super) fn broadcast(&self, control: &Control) {
        for node in &self.controls {
            let _ = node.send(control.clone());
        }
    }

    pub(super) fn note_input_taken(&self) {
        self.taken.add_permits(1);
    }

    /// Sends standard input to all nodes, as fast as the slowest one takes it.
    pub(super) async fn forward_input(self) {
        let (mut input, mut piece) = (tokio::io::stdin(), vec![0; PIECE_BYTES]);
        let node_count = u32::try_from(self.controls.len()).unwrap_or(u32::MAX);
        loop {
            let count = input.read(&mut piece).await.unwrap_or_else(|error| {
                crate::note(&format!("srun: error: cannot read standard input: {error}"));
                0
            });
            self.broadcast(&Control::Input(piece[..count].to_vec()));
            match self.taken.acquire_many(node_count).await {
                Ok(permits) if count > 0 => permits.forget(),
                Ok(_) | Err(_) => return,
            }
        }
    }
}

/// Carries the messages of one node until the connection breaks.
async fn converse(
    node: usize,
    is_here: bool,
    order: Order,
    mut unsent: mpsc::UnboundedReceiver<Control>,
    events: &mpsc::Sender<Event>,
) -> anyhow::Result<std::convert::Infallible> {
    let connection = if is_here {
        let (near, far) = UnixStream::pair()?;
        tokio::spawn(processes::run(order, far));
        near
    } else {
        let ((), connection) = ask_launcher(&Request::Run { node, order }).await?;
        connection
    };
    let (reader, mut writer) = connection.into_split();
    tokio::spawn(async move {
        while let Some(control) = unsent.recv().await
            && send(&mut writer, &control).await.is_ok()
        {}
    });
    let mut reader = BufReader::new(reader);
    loop {
        let report = receive(&mut reader).await.context("the connection broke off")?;
        let _ = events.send(Event { node, report: Ok(report) }).await;
    }
}
