//! The connections that a server accepts: over the network, and through its socket in the file system.

use std::collections::VecDeque;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use nix::unistd::Uid;
use tokio::net::{TcpListener, TcpStream, UnixStream};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::AbortHandle;
use tokio::time::{Sleep, sleep};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tokio_stream::{Stream, StreamExt as _};

use crate::intake::Rounds;
use crate::listener::Local;
use crate::{Caller, Connection, Listener, Proof, Socket, Trust, account};

/// Maximum number of connections that have not said yet who they are.
const GREETING_COUNT_MAX: usize = 1_024;

/// Maximum number of connections of strangers to a cell that needs proof. All that they can do is to join.
const STRANGER_COUNT_MAX: usize = 64;

/// Maximum number of connections that share a sender's rounds, if there is a [crowd](Incoming::crowd) for the others.
const SHARING_COUNT_MAX: usize = 128;

/// Pause after an error of `accept`, which is also the time between two warnings.
const PAUSE: Duration = Duration::from_secs(1);

/// Incoming connections of a server.
#[derive(Debug)]
pub struct Incoming {
    /// Dropped first, as in a [`Listener`].
    local: Option<Local>,
    tcp: TcpListener,
    trust: Arc<Trust>,
    /// The newest connections, which may not have said yet who they are.
    greetings: VecDeque<AbortHandle>,
    strangers: Arc<Semaphore>,
    rounds: Rounds,
    crowd: Option<mpsc::UnboundedSender<Connection>>,
    to_greeted: mpsc::Sender<Connection>,
    greeted: mpsc::Receiver<Connection>,
    pause: Option<Pin<Box<Sleep>>>,
}

impl Incoming {
    /// Accepts the connections to a listener.
    ///
    /// # Errors
    /// If its socket in the file system could not be made, and callers have to be known.
    pub fn new(Listener { local, tcp }: Listener, trust: Arc<Trust>) -> io::Result<Self> {
        let local = match local {
            Ok(local) => Some(local),
            Err(error) if !trust.needs_proof() => {
                tracing::warn!(%error, "cannot make a socket for programs of this machine");
                None
            }
            Err(error) => return Err(error),
        };
        let (to_greeted, greeted) = mpsc::channel(GREETING_COUNT_MAX);
        Ok(Self {
            local,
            tcp,
            trust,
            greetings: VecDeque::new(),
            strangers: Arc::new(Semaphore::new(STRANGER_COUNT_MAX)),
            rounds: Rounds::default(),
            crowd: None,
            to_greeted,
            greeted,
            pause: None,
        })
    }

    /// Splits off the crowd: the connections of each user beyond 128. They are for a server on another runtime.
    ///
    /// A runtime looks at its sockets in the order in which they became ready. If one user had thousands there, the
    /// sockets of all others would wait behind them.
    pub fn crowd(&mut self) -> impl Stream<Item = io::Result<Connection>> + use<> {
        let (crowd, connections) = mpsc::unbounded_channel();
        self.crowd = Some(crowd);
        UnboundedReceiverStream::new(connections).map(Connection::on_this_runtime)
    }

    /// Lets a connection share its rounds with the others of its sender; `None`: it went to the crowd.
    fn sort(&self, connection: Connection) -> Option<Connection> {
        let Some(sender) = connection.sender() else { return Some(connection) };
        if let Some(crowd) = &self.crowd
            && self.rounds.connection_count(&sender) >= SHARING_COUNT_MAX
        {
            // If nobody receives the connection, the server has ended.
            let _ = crowd.send(connection);
            return None;
        }
        Some(connection.sharing(self.rounds.intake(sender)))
    }

    /// Pauses after an error of `accept`. Without a free file descriptor it fails again at once, and tonic would spin.
    fn back_off(&mut self, error: &io::Error, context: &Context<'_>) {
        if error.kind() != io::ErrorKind::ConnectionAborted {
            tracing::warn!(%error, "cannot accept connections for now");
            self.pause = Some(Box::pin(sleep(PAUSE)));
            // The timer wakes the task only once it has been polled.
            context.waker().wake_by_ref();
        }
    }

    /// Finds out who comes over the network, without keeping others waiting.
    fn greet(&mut self, stream: TcpStream, from: IpAddr) {
        // Many silent connections push each other out, and nobody else.
        if self.greetings.len() == GREETING_COUNT_MAX
            && let Some(oldest) = self.greetings.pop_front()
        {
            oldest.abort();
        }
        let (trust, strangers) = (Arc::clone(&self.trust), Arc::clone(&self.strangers));
        let greeted = self.to_greeted.clone();
        let greeting = tokio::spawn(async move {
            let connection = Connection::greet(stream, from, trust, strangers).await;
            // Without a server there is nobody to talk to.
            if let Some(connection) = connection {
                let _ = greeted.send(connection).await;
            }
        });
        self.greetings.push_back(greeting.abort_handle());
    }
}

impl Stream for Incoming {
    type Item = io::Result<Connection>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.pause.as_mut().is_some_and(|pause| pause.as_mut().poll(context).is_ready()) {
            self.pause = None;
        }
        while self.pause.is_none()
            && let Some(local) = &self.local
            && let Poll::Ready(accepted) = local.listener.poll_accept(context)
        {
            let (stream, _) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    self.back_off(&error, context);
                    continue;
                }
            };
            let proof = Proof::Kernel(caller(&stream));
            let socket = Socket::Local(stream);
            let connection =
                Connection::new(socket, proof, Arc::clone(&self.trust), &self.strangers);
            if let Some(connection) = connection.and_then(|connection| self.sort(connection)) {
                return Poll::Ready(Some(Ok(connection)));
            }
        }
        while self.pause.is_none()
            && let Poll::Ready(accepted) = self.tcp.poll_accept(context)
        {
            match accepted {
                Ok((stream, from)) => self.greet(stream, from.ip()),
                Err(error) => self.back_off(&error, context),
            }
        }
        while let Some(connection) = ready!(self.greeted.poll_recv(context)) {
            if let Some(connection) = self.sort(connection) {
                return Poll::Ready(Some(Ok(connection)));
            }
        }
        Poll::Ready(None)
    }
}

/// Returns who is at the other end. Tasks of a borglet with root have users without an account.
fn caller(stream: &UnixStream) -> Caller {
    let Ok(uid) = stream.peer_cred().map(|it| it.uid()) else { return Caller::Unknown };
    if uid == 0 || uid == rustix::process::geteuid().as_raw() {
        return Caller::Trusted;
    }
    account::name(Uid::from_raw(uid)).map_or(Caller::Unknown, Caller::User)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Key, Security};

    #[tokio::test]
    async fn connections_beyond_a_senders_share_go_to_the_crowd() {
        let trust = Trust::new(&Key::random().unwrap(), Security::Required).unwrap();
        let listener = Listener::bind("127.0.0.1:0").await.unwrap();
        let mut incoming = Incoming::new(listener, trust).unwrap();
        let mut crowd = incoming.crowd();
        let place = incoming.local.as_ref().unwrap().place.clone();
        // Returns the server's end of a new connection, and whether it is of the crowd.
        let mut connect = async || {
            let _client = UnixStream::connect(&place).await.unwrap();
            tokio::select! {
                connection = incoming.next() => (connection.unwrap().unwrap(), false),
                connection = crowd.next() => (connection.unwrap().unwrap(), true),
            }
        };
        let mut open = Vec::new();
        for number in 0..SHARING_COUNT_MAX + 2 {
            let (connection, is_crowd) = connect().await;
            assert_eq!(is_crowd, number >= SHARING_COUNT_MAX);
            open.push(connection);
        }
        open.remove(0);
        assert!(!connect().await.1, "an ended connection leaves its place to the next");
    }
}
