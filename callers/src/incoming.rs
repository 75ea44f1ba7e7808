//! The connections that a server accepts: over the network, and through its socket in the file system.
//!
//! The first byte of a connection tells TLS from plain HTTP/2, so both come to the same address.

use std::collections::VecDeque;
use std::fs;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use nix::unistd::Uid;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::AbortHandle;
use tokio::time::{Sleep, sleep, timeout};
use tokio_rustls::TlsStream;
use tokio_stream::Stream;
use tonic::transport::server::Connected;

use crate::intake::{Intake, Rounds, Sender};
use crate::trust::{HANDSHAKE_MAX, Proof, key_of};
use crate::{Caller, Socket, Trust, account, place};

/// First byte of a TLS connection: a record with a handshake.
const TLS: u8 = 0x16;

/// Maximum number of connections that have not said yet who they are.
const GREETING_COUNT_MAX: usize = 1_024;

/// Maximum number of connections of strangers to a cell that needs proof. All that they can do is to join.
const STRANGER_COUNT_MAX: usize = 64;

/// Time after which the connection of a stranger ends.
const STRANGER_STAYS: Duration = Duration::from_secs(60);

/// Incoming connections of a server.
#[derive(Debug)]
pub struct Incoming {
    /// Dropped first: the next server may have the address as soon as this one lets go of it.
    local: Option<Local>,
    tcp: TcpListener,
    trust: Arc<Trust>,
    /// The newest connections, which may not have said yet who they are.
    greetings: VecDeque<AbortHandle>,
    strangers: Arc<Semaphore>,
    rounds: Rounds,
    to_greeted: mpsc::Sender<Connection>,
    greeted: mpsc::Receiver<Connection>,
}

/// Socket in the file system, which is removed at the end.
#[derive(Debug)]
struct Local {
    listener: UnixListener,
    place: PathBuf,
}

impl Drop for Local {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.place);
    }
}

impl Incoming {
    /// Accepts connections to a listener, and makes the socket that belongs to its address. To be called
    /// inside of a tokio runtime.
    ///
    /// # Errors
    /// If the socket cannot be made, and callers have to be known.
    pub fn new(listener: TcpListener, trust: Arc<Trust>) -> io::Result<Self> {
        let local = match listener.local_addr().and_then(Local::new) {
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
            tcp: listener,
            trust,
            greetings: VecDeque::new(),
            strangers: Arc::new(Semaphore::new(STRANGER_COUNT_MAX)),
            rounds: Rounds::default(),
            to_greeted,
            greeted,
        })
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

impl Local {
    fn new(address: SocketAddr) -> io::Result<Self> {
        let place = place::to_listen(address)?;
        // Left behind by a server that was killed. The address is ours now.
        match fs::remove_file(&place) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let local = Self { listener: UnixListener::bind(&place)?, place };
        // Everybody may ask: the kernel tells who does.
        fs::set_permissions(&local.place, fs::Permissions::from_mode(0o666))?;
        Ok(local)
    }
}

impl Stream for Incoming {
    type Item = io::Result<Connection>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        while let Some(local) = &self.local
            && let Poll::Ready(accepted) = local.listener.poll_accept(context)
        {
            let (stream, _) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => return Poll::Ready(Some(Err(error))),
            };
            let proof = Proof::Kernel(caller(&stream));
            let socket = Socket::Local(stream);
            if let Some(connection) =
                Connection::new(socket, proof, Arc::clone(&self.trust), &self.strangers)
            {
                return Poll::Ready(Some(Ok(connection.sharing(&self.rounds))));
            }
        }
        while let Poll::Ready(accepted) = self.tcp.poll_accept(context) {
            match accepted {
                Ok((stream, from)) => self.greet(stream, from.ip()),
                Err(error) => return Poll::Ready(Some(Err(error))),
            }
        }
        let greeted = ready!(self.greeted.poll_recv(context));
        Poll::Ready(greeted.map(|connection| Ok(connection.sharing(&self.rounds))))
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

/// A connection, with what it proves about the program at its other end.
#[derive(Debug)]
pub struct Connection {
    socket: Socket,
    intake: Intake,
    proof: Proof,
    stay: Option<Stay>,
    trust: Arc<Trust>,
    /// Number of changes of the roster for which the proof was last checked.
    checked: u64,
    was_open: bool,
}

/// Limit on the stay of a stranger.
#[derive(Debug)]
struct Stay {
    end: Pin<Box<Sleep>>,
    _permit: OwnedSemaphorePermit,
}

impl Connection {
    /// Takes a connection in; `None`: there are too many strangers.
    fn new(
        socket: Socket,
        proof: Proof,
        trust: Arc<Trust>,
        strangers: &Arc<Semaphore>,
    ) -> Option<Self> {
        let (checked, was_open) = (trust.change_count(), !trust.needs_proof());
        let stay = match !was_open && trust.caller(&proof) == Caller::Unknown {
            true => {
                let permit = Arc::clone(strangers).try_acquire_owned().ok()?;
                Some(Stay { end: Box::pin(sleep(STRANGER_STAYS)), _permit: permit })
            }
            false => None,
        };
        Some(Self { socket, intake: Intake::default(), proof, stay, trust, checked, was_open })
    }

    /// Lets the connection share its rounds with the others of its user, or of its process if that speaks for all.
    fn sharing(self, rounds: &Rounds) -> Self {
        let sender = match (self.trust.caller(&self.proof), &self.socket) {
            (Caller::User(user), _) => Some(Sender::User(user)),
            (Caller::Trusted, Socket::Local(stream)) => {
                stream.peer_cred().ok().and_then(|it| it.pid()).map(Sender::Process)
            }
            _ => None,
        };
        Self { intake: sender.map(|sender| rounds.intake(sender)).unwrap_or_default(), ..self }
    }

    /// Returns whether the connection may go on after a change of the roster. What began when everybody was
    /// trusted goes on only for the cell's own programs; others connect again.
    fn may_go_on(&mut self) -> bool {
        let change_count = self.trust.change_count();
        if self.checked == change_count || self.stay.is_some() || !self.trust.needs_proof() {
            return true;
        }
        self.checked = change_count;
        match self.trust.caller(&self.proof) {
            Caller::Unknown => false,
            Caller::User(_) | Caller::Machine(_) => !self.was_open,
            Caller::Replica(_) | Caller::Trusted => true,
        }
    }

    async fn greet(
        stream: TcpStream,
        from: IpAddr,
        trust: Arc<Trust>,
        strangers: Arc<Semaphore>,
    ) -> Option<Self> {
        stream.set_nodelay(true).ok()?;
        let mut first = [0];
        let count = timeout(HANDSHAKE_MAX, stream.peek(&mut first)).await.ok()?.ok()?;
        let (socket, proof) = if count == 1 && first == [TLS] {
            let accepted = timeout(HANDSHAKE_MAX, trust.tls.server.accept(stream)).await.ok()?;
            let stream = TlsStream::from(accepted.ok()?);
            let proof = Proof::Key(key_of(&stream)?);
            (Socket::Tls(Box::new(stream)), proof)
        } else {
            (Socket::Tcp(stream), Proof::Nothing(from))
        };
        Self::new(socket, proof, trust, &strangers)
    }
}

impl Connected for Connection {
    type ConnectInfo = Proof;

    fn connect_info(&self) -> Proof {
        self.proof.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Some(stay) = &mut self.stay
            && stay.end.as_mut().poll(context).is_ready()
        {
            return Poll::Ready(Ok(()));
        }
        if !self.may_go_on() {
            return Poll::Ready(Ok(()));
        }
        let Self { intake, socket, .. } = &mut *self;
        intake.poll_read(socket, context, into)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if !self.may_go_on() {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if !self.may_go_on() {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        Pin::new(&mut self.socket).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::task::JoinSet;

    use super::*;
    use crate::{Key, Security};

    #[tokio::test]
    async fn a_call_is_read_before_the_burst_that_another_caller_sent_earlier() {
        let trust = Trust::new(&Key::random().unwrap(), Security::Required).unwrap();
        let (rounds, strangers) = (Rounds::default(), Arc::new(Semaphore::new(0)));
        // Zeros are a preface of 24 bytes, and then empty frames of 9.
        let send = async |caller: Caller, frame_count: usize| {
            let (mut client, server) = UnixStream::pair().unwrap();
            client.write_all(&vec![0; 24 + 9 * frame_count]).await.unwrap();
            let (socket, proof) = (Socket::Local(server), Proof::Kernel(caller));
            Connection::new(socket, proof, Arc::clone(&trust), &strangers).unwrap().sharing(&rounds)
        };
        for flooder in [Caller::User("ann".to_owned()), Caller::Trusted] {
            let mut burst = Vec::new();
            for _ in 0..100 {
                burst.push(send(flooder.clone(), 200).await);
            }
            let mut ben = send(Caller::User("ben".to_owned()), 2).await;

            let (read, mut reading) = (Arc::new(AtomicUsize::new(0)), JoinSet::new());
            for mut connection in burst {
                let read = Arc::clone(&read);
                reading.spawn(async move {
                    while let count @ 1.. = connection.read(&mut [0; 4_096]).await.unwrap() {
                        read.fetch_add(count, Ordering::Relaxed);
                    }
                });
            }
            let so_far = Arc::clone(&read);
            let before_ben = tokio::spawn(async move {
                ben.read_exact(&mut [0; 24 + 2 * 9]).await.unwrap();
                so_far.load(Ordering::Relaxed)
            });
            let before_ben = before_ben.await.unwrap();
            reading.join_all().await;
            let all = read.load(Ordering::Relaxed);
            assert_eq!(all, 100 * (24 + 200 * 9));
            assert!(before_ben < all / 50, "{flooder:?}: {before_ben} of {all} bytes came first");
        }
    }
}
