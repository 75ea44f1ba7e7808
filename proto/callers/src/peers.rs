//! Mutual TLS between programs that are not members of the cell, but know each other's keys: the nodes of a batch job.

use std::io;
use std::net::IpAddr;

use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsStream;

use crate::tls::Tls;
use crate::trust::{HANDSHAKE_MAX, key_of};
use crate::{Key, Socket};

/// One end of such connections.
#[derive(Debug)]
pub struct Peer(Tls);

impl Peer {
    /// Returns the end that holds this key.
    ///
    /// # Errors
    /// If the key cannot be used.
    pub fn new(key: &Key) -> io::Result<Self> {
        Tls::new(key).map(Self)
    }

    /// Secures an outgoing connection.
    ///
    /// # Errors
    /// If the other end does not prove that it holds `key`.
    pub async fn connect(&self, stream: TcpStream, key: &str) -> io::Result<Socket> {
        stream.set_nodelay(true)?;
        let nameless = ServerName::IpAddress(IpAddr::from([0, 0, 0, 0]).into());
        let stream = timeout(HANDSHAKE_MAX, self.0.client.connect(nameless, stream)).await??;
        checked(stream.into(), |proven| proven == key)
    }

    /// Secures an incoming connection.
    ///
    /// # Errors
    /// If the other end does not prove that it holds a known key.
    pub async fn accept(
        &self,
        stream: TcpStream,
        is_known: impl Fn(&str) -> bool,
    ) -> io::Result<Socket> {
        stream.set_nodelay(true)?;
        let stream = timeout(HANDSHAKE_MAX, self.0.server.accept(stream)).await??;
        checked(stream.into(), is_known)
    }
}

fn checked(stream: TlsStream<TcpStream>, is_known: impl Fn(&str) -> bool) -> io::Result<Socket> {
    match key_of(&stream) {
        Some(key) if is_known(&key) => Ok(Socket::Tls(Box::new(stream))),
        _ => {
            Err(io::Error::new(io::ErrorKind::PermissionDenied, "the other end has an unknown key"))
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn each_end_refuses_a_key_that_it_does_not_expect() {
        let [client_key, server_key, other_key] = [(); 3].map(|()| Key::random().unwrap());
        let (client, server) = (Peer::new(&client_key).unwrap(), Peer::new(&server_key).unwrap());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let meet = async |expected_client: String, expected_server: String| {
            let outgoing = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let incoming = listener.accept().await.unwrap().0;
            tokio::join!(
                client.connect(outgoing, &expected_server),
                server.accept(incoming, |key| key == expected_client)
            )
        };
        assert!(matches!(meet(client_key.public(), server_key.public()).await, (Ok(_), Ok(_))));
        assert!(matches!(meet(other_key.public(), server_key.public()).await, (_, Err(_))));
        assert!(matches!(meet(client_key.public(), other_key.public()).await, (Err(_), _)));
    }
}
