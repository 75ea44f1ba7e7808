//! The stream to one address: connects, carries a shard's messages in both directions, and connects again.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use callers::{Connector, Server, Trust};
use cell::live::Roster;
use proto::link::read_from_borglet;
use proto::wire;
use proto::wire::borglet_client::BorgletClient;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc, watch};
use tokio::task::JoinHandle;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Streaming};

use super::ToShard;

/// Maximum number of batches that wait for a stream; more are dropped.
const QUEUE_COUNT_MAX: usize = 256;

const CONNECT_MAX: Duration = Duration::from_secs(1);

/// Maximum number of connections that are made at the same time. A new leader connects to all machines, and if it
/// did that at once, none would be ready in time. Machines that did not answer before have as many places of their
/// own, so that they keep no others waiting.
const CONNECT_COUNT_MAX: usize = 512;
const BACK_OFF_FIRST: Duration = Duration::from_millis(50);
const BACK_OFF_MAX: Duration = Duration::from_secs(2);

type Error = Box<dyn std::error::Error + Send + Sync>;

/// The way into the current connection; `None` while there is none.
type Queue = Mutex<Option<mpsc::Sender<wire::FromMaster>>>;

/// Places for making connections: for first attempts, and for others.
#[derive(Debug)]
pub(super) struct Places {
    first: Semaphore,
    again: Semaphore,
}

impl Default for Places {
    fn default() -> Self {
        let [first, again] = [CONNECT_COUNT_MAX; 2].map(Semaphore::new);
        Self { first, again }
    }
}

/// A stream to an address, which is opened again whenever it breaks.
#[derive(Debug)]
pub(super) struct Stream {
    /// Machines whose borglets may answer.
    pub machines: Arc<BTreeSet<String>>,
    queue: Arc<Queue>,
    task: JoinHandle<()>,
}

impl Stream {
    /// Sends a batch, or drops it if there is no connection or its queue is full. The shard sends anew what the borglet
    /// needs.
    pub(super) fn send(&self, batch: wire::FromMaster) {
        if let Some(queue) = &*lock(&self.queue) {
            let _ = queue.try_send(batch);
        }
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// An address, with the machines whose borglets may answer there.
#[derive(Debug)]
pub(super) struct At {
    pub address: String,
    pub machines: Arc<BTreeSet<String>>,
    pub trust: Arc<Trust>,
    pub places: Arc<Places>,
}

fn lock(queue: &Queue) -> MutexGuard<'_, Option<mpsc::Sender<wire::FromMaster>>> {
    queue.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) fn open(at: At, shard: mpsc::UnboundedSender<ToShard>) -> Stream {
    let (machines, queue) = (Arc::clone(&at.machines), Arc::default());
    let task = tokio::spawn(keep(at, Arc::clone(&queue), shard));
    Stream { machines, queue, task }
}

/// Keeps a stream to an address open, and reports to the shard whenever it breaks.
async fn keep(at: At, queue: Arc<Queue>, shard: mpsc::UnboundedSender<ToShard>) {
    let mut back_off = BACK_OFF_FIRST;
    let mut has_warned = false;
    loop {
        let places = if back_off == BACK_OFF_FIRST { &at.places.first } else { &at.places.again };
        let Ok(place) = places.acquire().await else { return };
        match stream(&at, place, &queue, &shard).await {
            Ok(true) => {
                back_off = BACK_OFF_FIRST;
                has_warned = false;
            }
            Ok(false) => {}
            Err(error) if !has_warned && is_distrust(&*error) => {
                has_warned = true;
                tracing::warn!(
                    address = at.address,
                    "this replica and a borglet do not know each other's keys; `borgcfg machines invite NAME` lets the machine join again"
                );
            }
            Err(error) => tracing::debug!(address = at.address, %error, "cannot reach borglet"),
        }
        *lock(&queue) = None;
        if shard.send(ToShard::Broken { address: at.address.clone() }).is_err() {
            return;
        }
        tokio::time::sleep(back_off).await;
        back_off = (back_off * 2).min(BACK_OFF_MAX);
    }
}

/// Returns whether a connection has failed because one side does not know the other's key.
fn is_distrust(error: &(dyn std::error::Error + 'static)) -> bool {
    let is_refusal = |status: &tonic::Status| status.code() == Code::Unauthenticated;
    let is_denial = |error: &std::io::Error| error.kind() == std::io::ErrorKind::PermissionDenied;
    error.downcast_ref().is_some_and(is_refusal)
        || error.downcast_ref().is_some_and(is_denial)
        || error.source().is_some_and(is_distrust)
}

/// Opens a stream and serves it until it breaks. Returns whether the borglet sent anything.
async fn stream(
    At { address, machines, trust, places: _ }: &At,
    place: SemaphorePermit<'_>,
    queue: &Queue,
    shard: &mpsc::UnboundedSender<ToShard>,
) -> Result<bool, Error> {
    let connector = Connector::new(Arc::clone(trust)).to(Server::Machines(Arc::clone(machines)));
    let endpoint = tonic::transport::Endpoint::from_shared(format!("http://{address}"))?
        .connect_timeout(CONNECT_MAX)
        .http2_keep_alive_interval(Duration::from_secs(5))
        .keep_alive_timeout(Duration::from_secs(5))
        .tcp_nodelay(true);
    let mut client = BorgletClient::new(endpoint.connect_with_connector(connector).await?)
        .max_decoding_message_size(proto::limits::MESSAGE_BYTES_MAX)
        .max_encoding_message_size(proto::limits::MESSAGE_BYTES_MAX);
    let mut members = trust.for_machines();
    let (sender, receiver) = mpsc::channel(QUEUE_COUNT_MAX);
    // Both calls travel together. Nothing is sent on the stream before the borglet knows the members.
    let mut linking = client.clone();
    let link = async { Ok(linking.link(ReceiverStream::new(receiver)).await?.into_inner()) };
    let ((), heard) = tokio::try_join!(tell_members(&mut members, &mut client), link)?;
    drop(place);
    *lock(queue) = Some(sender);
    // All that the shard has sent until now was dropped.
    shard.send(ToShard::Broken { address: address.to_owned() })?;
    let tell_changes = async {
        loop {
            members.changed().await?;
            tell_members(&mut members, &mut client).await?;
        }
    };
    tokio::select! {
        has_heard = hear(heard, address, shard) => has_heard,
        error = tell_changes => error,
    }
}

/// Passes what a borglet says to the shard, until the stream ends. Returns whether it said anything.
async fn hear(
    mut heard: Streaming<wire::FromBorglet>,
    address: &str,
    shard: &mpsc::UnboundedSender<ToShard>,
) -> Result<bool, Error> {
    let mut has_heard = false;
    while let Some(batch) = heard.message().await? {
        has_heard = true;
        let mut said = Vec::with_capacity(batch.messages.len());
        for message in read_from_borglet(batch)? {
            match message {
                Ok(message) => said.push(message),
                Err(error) => tracing::warn!(address, %error, "malformed borglet message"),
            }
        }
        shard.send(ToShard::Said { address: address.to_owned(), messages: said })?;
    }
    Ok(has_heard)
}

/// Tells a borglet who may command it and who may enter its tasks.
async fn tell_members(
    members: &mut watch::Receiver<Arc<Roster>>,
    client: &mut BorgletClient<Channel>,
) -> Result<(), Error> {
    let roster = Arc::clone(&members.borrow_and_update());
    if roster.keys.is_empty() {
        return Ok(());
    }
    match client.know(wire::Roster::try_from((*roster).clone())?).await {
        // The first released version does not know members.
        Err(status) if status.code() != Code::Unimplemented => Err(status.into()),
        Ok(_) | Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use callers::{Incoming, Key, Listener, Security};
    use proto::wire::borglet_server::{Borglet, BorgletServer};
    use tonic::{Request, Response, Status};

    use super::*;

    /// A borglet that hands the master's stream to the test, and says nothing.
    struct Silent(mpsc::UnboundedSender<Streaming<wire::FromMaster>>);

    #[tonic::async_trait]
    impl Borglet for Silent {
        type LinkStream = tokio_stream::Pending<Result<wire::FromBorglet, Status>>;

        async fn link(
            &self,
            request: Request<Streaming<wire::FromMaster>>,
        ) -> Result<Response<Self::LinkStream>, Status> {
            self.0.send(request.into_inner()).unwrap();
            Ok(Response::new(tokio_stream::pending()))
        }

        async fn know(
            &self,
            _: Request<wire::Roster>,
        ) -> Result<Response<wire::KnowReply>, Status> {
            Ok(Response::new(wire::KnowReply {}))
        }
    }

    #[tokio::test]
    async fn what_waited_for_a_connection_is_not_sent() {
        let trust = Trust::new(&Key::random().unwrap(), Security::Warn).unwrap();
        let listener = Listener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.address().unwrap().to_string();
        let incoming = Incoming::new(listener, Arc::clone(&trust)).unwrap();
        let (to_test, mut linked) = mpsc::unbounded_channel();
        let service = BorgletServer::new(Silent(to_test));
        tokio::spawn(tonic::transport::Server::builder().serve_with_incoming(service, incoming));
        let batch = |machine: &str| {
            let message = wire::ToMachine { machine: machine.to_owned(), ..Default::default() };
            wire::FromMaster { messages: vec![message] }
        };

        let (shard, mut told) = mpsc::unbounded_channel();
        let at = At { address, machines: Arc::default(), trust, places: Arc::default() };
        let stream = open(at, shard);
        // This runtime has one thread, so the stream has not begun to connect.
        stream.send(batch("old"));
        assert!(matches!(told.recv().await, Some(ToShard::Broken { .. })));
        stream.send(batch("new"));
        let first = linked.recv().await.unwrap().message().await.unwrap();
        assert_eq!(first, Some(batch("new")));
    }
}
