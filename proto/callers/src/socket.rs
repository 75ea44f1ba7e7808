//! A connection of any kind, and how clients make one.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::os::fd::AsFd as _;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UnixStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsStream;
use tonic::codegen::Service;
use tonic::codegen::http::Uri;

use crate::{Server, Trust, place};

/// A connection.
#[derive(Debug)]
pub enum Socket {
    /// Over the network, open to all who listen there.
    Tcp(TcpStream),
    /// Over the network, encrypted between two programs that proved their keys.
    Tls(Box<TlsStream<TcpStream>>),
    /// Within this machine, by the file system.
    Local(UnixStream),
}

impl Socket {
    /// Lets the runtime of the calling task watch the socket, in place of the one that opened it.
    pub(crate) fn move_to_this_runtime(&mut self) -> io::Result<()> {
        let tcp = match self {
            Self::Tcp(stream) => stream,
            Self::Tls(stream) => stream.get_mut().0,
            Self::Local(stream) => {
                *stream = UnixStream::from_std(stream.as_fd().try_clone_to_owned()?.into())?;
                return Ok(());
            }
        };
        *tcp = TcpStream::from_std(tcp.as_fd().try_clone_to_owned()?.into())?;
        Ok(())
    }
}

/// Connects a gRPC client: `endpoint.connect_with_connector(Connector::default())`.
///
/// To an address of this machine it connects through the server's socket in the file system, if there is
/// one, so that the server knows who asks. To others it proves its key, if it has one.
#[derive(Clone, Debug, Default)]
pub struct Connector {
    trust: Option<Arc<Trust>>,
    server: Server,
    /// A socket that takes the place of every address.
    relay: Option<PathBuf>,
}

/// Errors at a socket that has no server for us.
const NOT_THERE: [ErrorKind; 3] =
    [ErrorKind::NotFound, ErrorKind::ConnectionRefused, ErrorKind::PermissionDenied];

impl Connector {
    /// Returns a connector that proves who this program is.
    #[must_use]
    pub fn new(trust: Arc<Trust>) -> Self {
        Self { trust: Some(trust), ..Self::default() }
    }

    /// Returns a connector that always connects to this socket, whose server forwards the calls.
    #[must_use]
    pub fn through(relay: PathBuf) -> Self {
        Self { relay: Some(relay), ..Self::default() }
    }

    /// Returns the connector to other servers.
    #[must_use]
    pub fn to(&self, server: Server) -> Self {
        Self { server, ..self.clone() }
    }

    /// Returns whether the connector proves its key, and checks the keys of servers, with this `trust`.
    #[must_use]
    pub fn uses(&self, trust: &Arc<Trust>) -> bool {
        self.trust.as_ref().is_some_and(|own| Arc::ptr_eq(own, trust))
    }

    async fn connect(self, to: Uri) -> io::Result<Socket> {
        if let Some(relay) = &self.relay {
            return UnixStream::connect(relay).await.map(Socket::Local);
        }
        let host = to.host().unwrap_or_default();
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let addresses: Vec<SocketAddr> =
            lookup_host((host, to.port_u16().unwrap_or(80))).await?.collect();
        let own: Vec<SocketAddr> =
            addresses.iter().copied().filter(|address| place::is_own(address.ip())).collect();
        if let Some(socket) = self.by_file_system(&own).await? {
            return Ok(socket);
        }
        let open = async || {
            let stream = connect_to_any(&addresses).await?;
            stream.set_nodelay(true)?;
            io::Result::Ok(stream)
        };
        let stream = open().await?;
        // The server may have started between the two attempts.
        if let Some(socket) = self.by_file_system(&own).await? {
            return Ok(socket);
        }
        let Some(trust) = &self.trust else { return Ok(Socket::Tcp(stream)) };
        match trust.greet(stream, &self.server).await {
            Ok(stream) => Ok(Socket::Tls(Box::new(stream))),
            Err(error) if trust.needs_proof() => Err(error),
            // The first released version does not know TLS.
            Err(_) => open().await.map(Socket::Tcp),
        }
    }

    /// Connects to the socket of a server with one of these addresses of this machine; `None`: it has none.
    async fn by_file_system(&self, addresses: &[SocketAddr]) -> io::Result<Option<Socket>> {
        let has_key = self.trust.as_ref().is_some_and(|trust| trust.needs_proof());
        for place in addresses.iter().flat_map(|&address| place::to_connect(address, has_key)) {
            match UnixStream::connect(&place).await {
                Ok(stream) => return Ok(Some(Socket::Local(stream))),
                // Nobody serves there, or no longer, or not for this user.
                Err(error) if NOT_THERE.contains(&error.kind()) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }
}

/// Time after which the next address of a name is tried too: Happy Eyeballs, RFC 8305 §5.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Connects to whichever address answers first, so that a silent one does not use up the caller's timeout.
async fn connect_to_any(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let (mut attempts, mut untried) = (JoinSet::new(), addresses.iter().copied());
    let mut last = io::Error::new(ErrorKind::InvalidInput, "the name has no address");
    loop {
        attempts.extend(untried.next().map(TcpStream::connect));
        let Ok(ended) = timeout(ATTEMPT_DELAY, attempts.join_next()).await else { continue };
        match ended.transpose()? {
            Some(Ok(stream)) => return Ok(stream),
            Some(Err(error)) => last = error,
            None => return Err(last),
        }
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Socket>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, to: Uri) -> Self::Future {
        let own = self.clone();
        Box::pin(async move { own.connect(to).await.map(TokioIo::new) })
    }
}

/// Calls a method of whichever stream there is.
macro_rules! either {
    ($socket:expr, $method:ident($($argument:expr),*)) => {
        match $socket.get_mut() {
            Socket::Tcp(stream) => Pin::new(stream).$method($($argument),*),
            Socket::Tls(stream) => Pin::new(stream).$method($($argument),*),
            Socket::Local(stream) => Pin::new(stream).$method($($argument),*),
        }
    };
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        either!(self, poll_read(context, into))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        either!(self, poll_write(context, bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        either!(self, poll_write_vectored(context, parts))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, poll_flush(context))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, poll_shutdown(context))
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    async fn a_silent_address_does_not_hold_up_the_next() {
        let bound = || {
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
            (socket.local_addr().unwrap(), socket)
        };
        let ((silent, full), (refusing, _closed)) = (bound(), bound());
        // The kernel drops the SYNs to a listener whose backlog is full.
        let _full = full.listen(0).unwrap();
        let _waiting = TcpStream::connect(silent).await.unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let all = [silent, refusing, listener.local_addr().unwrap()];
        let stream = timeout(Duration::from_secs(60), connect_to_any(&all)).await;
        assert_eq!(stream.unwrap().unwrap().peer_addr().unwrap(), all[2]);
        let error = connect_to_any(&[refusing]).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::ConnectionRefused);
    }
}
