//! A connection that a server has accepted: who is at its other end, and how long it may stay.
//!
//! The first byte of a connection tells TLS from plain HTTP/2, so both come to the same address.

use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Sleep, sleep, timeout};
use tokio_rustls::TlsStream;
use tonic::transport::server::Connected;

use crate::intake::{Intake, Sender};
use crate::trust::{HANDSHAKE_MAX, Proof, key_of};
use crate::{Caller, Socket, Trust};

/// First byte of a TLS connection: a record with a handshake.
const TLS: u8 = 0x16;

/// Time after which the connection of a stranger ends.
const STRANGER_STAYS: Duration = Duration::from_secs(60);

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
    pub(crate) fn new(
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

    /// Returns the connection's user, or its process if that speaks for all.
    pub(crate) fn sender(&self) -> Option<Sender> {
        match (self.trust.caller(&self.proof), &self.socket) {
            (Caller::User(user), _) => Some(Sender::User(user)),
            (Caller::Trusted, Socket::Local(stream)) => {
                stream.peer_cred().ok().and_then(|it| it.pid()).map(Sender::Process)
            }
            _ => None,
        }
    }

    /// Returns the connection with an intake that shares its rounds with others.
    pub(crate) fn sharing(self, intake: Intake) -> Self {
        Self { intake, ..self }
    }

    /// Returns the connection for the runtime of the calling task.
    pub(crate) fn on_this_runtime(mut self) -> io::Result<Self> {
        self.socket.move_to_this_runtime()?;
        Ok(self)
    }

    /// Returns whether the connection may go on after a change of the roster. What began when everybody was
    /// trusted goes on only for the cell's own programs; others connect again.
    fn may_go_on(&mut self) -> bool {
        let change_count = self.trust.change_count();
        if self.checked == change_count || self.stay.is_some() || !self.trust.needs_proof() {
            return true;
        }
        let may = match self.trust.caller(&self.proof) {
            Caller::Unknown => false,
            Caller::User(_) | Caller::Machine(_) => !self.was_open,
            Caller::Replica(_) | Caller::Trusted => true,
        };
        if may {
            self.checked = change_count;
        }
        may
    }

    /// Finds out who comes over the network; `None`: the connection is not taken in.
    pub(crate) async fn greet(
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
    use tokio::net::{TcpListener, UnixStream};
    use tokio::runtime::Runtime;
    use tokio::task::JoinSet;

    use super::*;
    use crate::intake::Rounds;
    use crate::{Key, Security, Server};

    #[tokio::test]
    async fn a_call_is_read_before_the_burst_that_another_caller_sent_earlier() {
        let trust = Trust::new(&Key::random().unwrap(), Security::Required).unwrap();
        let (rounds, strangers) = (Rounds::default(), Arc::new(Semaphore::new(0)));
        // Zeros are a preface of 24 bytes, and then empty frames of 9.
        let send = async |caller: Caller, frame_count: usize| {
            let (mut client, server) = UnixStream::pair().unwrap();
            client.write_all(&vec![0; 24 + 9 * frame_count]).await.unwrap();
            let (socket, proof) = (Socket::Local(server), Proof::Kernel(caller));
            let connection =
                Connection::new(socket, proof, Arc::clone(&trust), &strangers).unwrap();
            let intake = rounds.intake(connection.sender().unwrap());
            connection.sharing(intake)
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

    #[test]
    fn a_moved_connection_outlives_the_runtime_that_accepted_it() {
        let trust = Trust::new(&Key::random().unwrap(), Security::Warn).unwrap();
        let strangers = Arc::new(Semaphore::new(0));
        let [first, second] = [(); 2].map(|()| Runtime::new().unwrap());
        let mut pairs = Vec::new();
        for has_key in [false, true] {
            let listener = first.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
            let address = listener.local_addr().unwrap();
            let (trust, strangers) = (Arc::clone(&trust), Arc::clone(&strangers));
            let known = Arc::clone(&trust);
            let server = first.spawn(async move {
                let (stream, from) = listener.accept().await.unwrap();
                Connection::greet(stream, from.ip(), known, strangers).await.unwrap()
            });
            pairs.push(second.block_on(async {
                let stream = TcpStream::connect(address).await.unwrap();
                let mut client = match has_key {
                    true => {
                        Socket::Tls(trust.greet(stream, &Server::AnyReplica).await.unwrap().into())
                    }
                    false => Socket::Tcp(stream),
                };
                client.write_all(b"before, ").await.unwrap();
                (client, server.await.unwrap().on_this_runtime().unwrap())
            }));
        }
        let (mut client, server) = first.block_on(async { UnixStream::pair().unwrap() });
        first.block_on(client.write_all(b"before, ")).unwrap();
        pairs.push(second.block_on(async {
            let client = UnixStream::from_std(client.into_std().unwrap()).unwrap();
            let (socket, proof) = (Socket::Local(server), Proof::Kernel(Caller::Trusted));
            let server = Connection::new(socket, proof, trust, &strangers).unwrap();
            (Socket::Local(client), server.on_this_runtime().unwrap())
        }));
        drop(first);
        for (mut client, mut server) in pairs {
            let mut got = [0; 13];
            second.block_on(client.write_all(b"after")).unwrap();
            second.block_on(server.read_exact(&mut got)).unwrap();
            assert_eq!(&got, b"before, after");
        }
    }
}
