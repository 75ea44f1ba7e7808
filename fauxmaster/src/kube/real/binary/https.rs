//! HTTP/1.1 over TLS on loopback, as far as client-go and a reading of `/metrics` need it.
//!
//! A thread serves each connection: an async runtime would be a dependency of the whole laboratory.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Receiver;
use std::time::Duration;

use anyhow::{Context, ensure};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{
    ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection, StreamOwned,
};
use sha2::{Digest, Sha256};

const HEAD_BYTES_MAX: u64 = 1 << 16;
/// The API server's own limit.
const BODY_BYTES_MAX: usize = 3 << 20;
/// Longer than the 90 s for which client-go keeps an idle connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// A throw-away certificate for 127.0.0.1, with its key.
pub(super) type Identity = rcgen::CertifiedKey<rcgen::KeyPair>;

pub(super) fn identity() -> anyhow::Result<Identity> {
    Ok(rcgen::generate_simple_self_signed([Ipv4Addr::LOCALHOST.to_string()])?)
}

#[expect(deprecated, reason = "the provider with post-quantum key exchange takes CMake to build")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider { kx_groups: vec![ring::kx_group::X25519], ..ring::default_provider() })
}

pub(super) enum Response {
    /// A status code and JSON.
    Whole(u16, String),
    /// Lines, until the sender is dropped.
    Stream(Receiver<Arc<str>>),
}

/// Answers a method, a target and a body.
type Handler = dyn Fn(&str, &str, &[u8]) -> Response + Send + Sync;

/// A server that listens until it is dropped.
#[derive(Debug)]
pub(super) struct Server {
    pub address: SocketAddr,
    /// The bearer token that every request needs.
    pub token: String,
    is_dropped: Arc<AtomicBool>,
}

impl Server {
    pub(super) fn start(identity: &Identity, handler: Arc<Handler>) -> anyhow::Result<Self> {
        let key = PrivatePkcs8KeyDer::from(identity.signing_key.serialize_der());
        let config = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_no_client_auth()
            .with_single_cert(vec![identity.cert.der().clone()], key.into())?;
        let (config, listener) = (Arc::new(config), TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?);
        let token = format!("{:032x}", rand::random::<u128>());
        // Comparing hashes takes a time that says nothing about the token.
        let expected = Sha256::digest(format!("Bearer {token}"));
        let server = Self { address: listener.local_addr()?, token, is_dropped: Arc::default() };
        let is_dropped = Arc::clone(&server.is_dropped);
        std::thread::Builder::new().spawn(move || {
            for socket in
                listener.incoming().take_while(|_| !is_dropped.load(Ordering::SeqCst)).flatten()
            {
                let (config, handler) = (Arc::clone(&config), Arc::clone(&handler));
                // Any error closes the connection, which the client reports.
                let _ = std::thread::Builder::new()
                    .spawn(move || serve(socket, config, &expected, &*handler));
            }
        })?;
        Ok(server)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.is_dropped.store(true, Ordering::SeqCst);
        // Wakes the thread that accepts.
        let _ = TcpStream::connect(self.address);
    }
}

/// Reads up to an empty line; `None` at the end of the connection.
fn read_head(reader: &mut impl BufRead) -> Option<Vec<u8>> {
    let (mut head, mut reader) = (Vec::with_capacity(512), reader.take(HEAD_BYTES_MAX));
    while !head.ends_with(b"\r\n\r\n") {
        reader.read_until(b'\n', &mut head).ok().filter(|&count| count > 0)?;
    }
    Some(head)
}

fn header<'h>(headers: &[httparse::Header<'h>], name: &str) -> Option<&'h str> {
    str::from_utf8(headers.iter().find(|it| it.name.eq_ignore_ascii_case(name))?.value).ok()
}

fn read_body(
    reader: &mut impl BufRead,
    headers: &[httparse::Header<'_>],
) -> anyhow::Result<Vec<u8>> {
    let (is_chunked, mut body) = (header(headers, "transfer-encoding").is_some(), Vec::new());
    loop {
        let length = if is_chunked {
            let mut line = String::new();
            reader.take(HEAD_BYTES_MAX).read_line(&mut line)?;
            usize::from_str_radix(line.trim_end(), 16)?
        } else {
            header(headers, "content-length").map_or(Ok(0), str::parse)?
        };
        let known = body.len();
        ensure!(length <= BODY_BYTES_MAX - known, "the body is too long");
        body.resize(known + length, 0);
        reader.read_exact(&mut body[known..])?;
        if is_chunked {
            reader.read_exact(&mut [0; 2])?;
        }
        if !is_chunked || length == 0 {
            return Ok(body);
        }
    }
}

fn send(stream: &mut BufReader<impl Write>, text: &str) -> std::io::Result<()> {
    stream.get_mut().write_all(text.as_bytes()).and_then(|()| stream.get_mut().flush())
}

fn serve(
    socket: TcpStream,
    config: Arc<ServerConfig>,
    expected: &[u8],
    handler: &Handler,
) -> anyhow::Result<()> {
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(IDLE_TIMEOUT))?;
    let stream = &mut BufReader::new(StreamOwned::new(ServerConnection::new(config)?, socket));
    while let Some(head) = read_head(stream) {
        let mut headers = [httparse::EMPTY_HEADER; 32];
        let mut request = httparse::Request::new(&mut headers);
        request.parse(&head)?;
        if Sha256::digest(header(request.headers, "authorization").unwrap_or_default())[..]
            != *expected
        {
            return Ok(send(
                stream,
                "HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\nConnection: close\r\n\r\n",
            )?);
        }
        let body = read_body(stream, request.headers)?;
        let head = |code: u16| format!("HTTP/1.1 {code} \r\nContent-Type: application/json\r\n");
        match handler(request.method.unwrap_or_default(), request.path.unwrap_or_default(), &body) {
            Response::Whole(code, text) => send(
                stream,
                &format!("{}Content-Length: {}\r\n\r\n{text}", head(code), text.len()),
            )?,
            Response::Stream(lines) => {
                send(stream, &(head(200) + "Connection: close\r\n\r\n"))?;
                for first in &lines {
                    send(
                        stream,
                        &lines.try_iter().fold(first.to_string(), |text, line| text + &line),
                    )?;
                }
                break;
            }
        }
    }
    Ok(())
}

/// A connection to a server on loopback that has the identity.
#[derive(Debug)]
pub(super) struct Client(BufReader<StreamOwned<ClientConnection, TcpStream>>);

impl Client {
    pub(super) fn connect(
        identity: &Identity,
        port: u16,
        timeout: Duration,
    ) -> anyhow::Result<Self> {
        let socket = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(timeout))?;
        let mut roots = RootCertStore::empty();
        roots.add(identity.cert.der().clone())?;
        let config = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let connection = ClientConnection::new(Arc::new(config), Ipv4Addr::LOCALHOST.into())?;
        Ok(Self(BufReader::new(StreamOwned::new(connection, socket))))
    }

    /// Returns the body of an answer. `headers` are whole lines.
    pub(super) fn get(&mut self, target: &str, headers: &str) -> anyhow::Result<String> {
        send(&mut self.0, &format!("GET {target} HTTP/1.1\r\nHost: 127.0.0.1\r\n{headers}\r\n"))?;
        let head = read_head(&mut self.0).context("no answer")?;
        let mut headers = [httparse::EMPTY_HEADER; 32];
        let mut response = httparse::Response::new(&mut headers);
        response.parse(&head)?;
        ensure!(response.code == Some(200), "status {}", response.code.unwrap_or(0));
        Ok(String::from_utf8(read_body(&mut self.0, response.headers)?)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_needs_the_token_and_a_server_the_certificate() {
        let own = identity().unwrap();
        let server =
            Server::start(&own, Arc::new(|_, target, _| Response::Whole(200, target.to_owned())))
                .unwrap();
        assert!(server.address.ip().is_loopback());
        let get = |identity, headers: &str| {
            let mut client =
                Client::connect(identity, server.address.port(), IDLE_TIMEOUT).unwrap();
            client.get("/pods", headers).map_err(|error| error.to_string())
        };
        let right = format!("Authorization: Bearer {}\r\n", server.token);
        assert_eq!(get(&own, &right).unwrap(), "/pods");
        for wrong in ["", "Authorization: Bearer other\r\n"] {
            assert_eq!(get(&own, wrong).unwrap_err(), "status 401");
        }
        let other = identity().unwrap();
        assert!(get(&other, &right).unwrap_err().contains("certificate"));
    }
}
