//! The two ways into a server: its port, and its socket in the file system.
//!
//! The socket is there before the port opens. A program of this machine that came by the port would prove nothing,
//! and be refused.

use std::fs;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use tokio::net::{TcpListener, TcpSocket, ToSocketAddrs, UnixListener, UnixStream, lookup_host};

use crate::place;

/// Maximum number of connections that wait at the port until the server accepts them.
const WAITING_COUNT_MAX: u32 = 1_024;

/// An open port with its socket in the file system, for [`Incoming`](crate::Incoming).
#[derive(Debug)]
pub struct Listener {
    /// Dropped first: the next server may have the address as soon as this one lets go of it.
    pub(crate) local: io::Result<Local>,
    pub(crate) tcp: TcpListener,
}

/// Socket in the file system, which is removed at the end.
#[derive(Debug)]
pub(crate) struct Local {
    pub listener: UnixListener,
    pub place: PathBuf,
}

impl Listener {
    /// Listens at an address. Of several that a name stands for, it takes the first that is free.
    ///
    /// # Errors
    /// If the address is in use, or not one of this machine.
    pub async fn bind(address: impl ToSocketAddrs) -> io::Result<Self> {
        let mut last = io::Error::new(ErrorKind::InvalidInput, "the name has no address");
        for address in lookup_host(address).await? {
            match Self::at(address).await {
                Ok(listener) => return Ok(listener),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    async fn at(address: SocketAddr) -> io::Result<Self> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        // Connections of the last server may linger.
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        match Local::new(socket.local_addr()?).await {
            Err(error) if error.kind() == ErrorKind::AddrInUse => Err(error),
            local => Ok(Self { tcp: socket.listen(WAITING_COUNT_MAX)?, local }),
        }
    }

    /// Returns the address, with the port that was chosen if 0 was asked for.
    ///
    /// # Errors
    /// If the kernel does not tell it.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.tcp.local_addr()
    }
}

impl Local {
    async fn new(address: SocketAddr) -> io::Result<Self> {
        let place = place::to_listen(address)?;
        // A socket at which nobody answers was left behind by a server that was killed. One that answers belongs to a
        // server that is about to open this port, and stays.
        let answer = UnixStream::connect(&place).await;
        if answer.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused) {
            fs::remove_file(&place)?;
        }
        let local = Self { listener: UnixListener::bind(&place)?, place };
        // Everybody may ask: the kernel tells who does.
        fs::set_permissions(&local.place, fs::Permissions::from_mode(0o666))?;
        Ok(local)
    }
}

impl Drop for Local {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.place);
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpStream;

    use super::*;

    /// Returns a port that is taken and not open yet, like that of a server which is starting.
    fn starting() -> (TcpSocket, SocketAddr) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = socket.local_addr().unwrap();
        (socket, address)
    }

    #[tokio::test]
    async fn the_socket_of_a_killed_server_is_replaced() {
        let (_port, address) = starting();
        let place = place::to_listen(address).unwrap();
        let _ = fs::remove_file(&place);
        drop(UnixListener::bind(&place).unwrap());
        let listener = Listener::bind(address).await.unwrap();
        UnixStream::connect(&place).await.unwrap();
        TcpStream::connect(address).await.unwrap();
        drop(listener);
        assert!(!place.exists());
    }

    #[tokio::test]
    async fn of_two_servers_that_start_at_once_the_first_keeps_its_socket() {
        let (_port, address) = starting();
        let first = Local::new(address).await.unwrap();
        assert_eq!(Listener::bind(address).await.unwrap_err().kind(), ErrorKind::AddrInUse);
        UnixStream::connect(&first.place).await.unwrap();
    }
}
