//! A read-only HTTP/1.1 server: plain on loopback, TLS beyond.
//!
//! In: the command line, and a function from requests to responses. The server checks `Host`, bounds connections, and
//! adds the security headers. It reads no request's body, and leaves authentication to that function.

use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use http_body_util::Full;
pub use hyper::StatusCode;
use hyper::body::Bytes;
use hyper::header::{self, HeaderValue};
use hyper::http::uri::Authority;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::tls::Certificate;

/// Maximum number of open connections; more wait to be accepted. Our guess: forty browsers with six each.
const CONNECTION_COUNT_MAX: usize = 256;

/// Longest time for a handshake, and for the head of the next request.
const IDLE_MAX: Duration = Duration::from_secs(10);

/// Longest life of a connection, so that a client that stops reading gives its place back.
const CONNECTION_MAX: Duration = Duration::from_secs(600);

/// Largest head of a request. Browsers send the cookies of all other services of the host too.
const HEAD_BYTES_MAX: usize = 64 << 10;

/// Pause after a failed `accept`, such as for lack of file descriptors.
const ACCEPT_AGAIN: Duration = Duration::from_millis(100);

/// The head of a request.
pub type Request = hyper::http::request::Parts;

/// A response with its whole body.
pub type Response = hyper::Response<Full<Bytes>>;

/// Options of the HTTP server. Each program has an option of its own for the address, with the id `http`.
#[derive(Clone, Debug, Default, clap::Args)]
#[group(id = "http-options")]
pub struct Options {
    /// Host name at which browsers and Prometheus reach this program
    ///
    /// May be repeated; links use the first name. The server accepts requests only for these names,
    /// localhost and IP addresses.
    #[arg(long, value_name = "NAME", requires = "http", value_parser = host)]
    http_host: Vec<String>,
    /// HTTPS certificate chain, in PEM format
    ///
    /// Required unless the server listens on a loopback address. The file is reloaded when it
    /// changes.
    #[arg(long, value_name = "FILE", requires_all = ["http", "http_key"])]
    http_certificate: Option<PathBuf>,
    /// Private key of the HTTPS certificate, in PEM format
    #[arg(long, value_name = "FILE", requires = "http_certificate")]
    http_key: Option<PathBuf>,
}

fn host(text: &str) -> Result<String, String> {
    let is_name = text.chars().all(|c| c.is_ascii_alphanumeric() || "-.".contains(c));
    match is_name && !text.is_empty() {
        true => Ok(text.to_ascii_lowercase()),
        false => {
            Err("expected a host name without a port, such as master-1.example.org".to_owned())
        }
    }
}

/// Checked configuration of a server.
#[derive(Debug)]
pub struct Config {
    address: SocketAddr,
    hosts: Vec<String>,
    certificate: Option<Certificate>,
}

impl Options {
    /// Checks the options for a server at an address, and reads its certificate.
    ///
    /// # Errors
    /// If tokens would cross the network in the clear, or a file is wrong.
    pub fn at(&self, address: SocketAddr) -> anyhow::Result<Config> {
        ensure!(
            address.ip().is_loopback() || self.http_certificate.is_some(),
            "{address} can be reached from other machines, so it needs TLS: add --http-certificate and --http-key, \
             or use a loopback address"
        );
        ensure!(
            !address.ip().is_unspecified() || !self.http_host.is_empty(),
            "{address} stands for all addresses of this machine: say by which name it is reached, with --http-host"
        );
        let files = self.http_certificate.clone().zip(self.http_key.clone());
        let certificate = files.map(|(chain, key)| Certificate::open(chain, key)).transpose()?;
        Ok(Config { address, hosts: self.http_host.clone(), certificate })
    }
}

impl Config {
    /// Opens the port.
    ///
    /// # Errors
    /// If the address is in use, or not one of this machine.
    pub async fn bind(mut self) -> anyhow::Result<Server> {
        let listener = TcpListener::bind(self.address).await;
        let listener = listener.with_context(|| format!("cannot listen at {}", self.address))?;
        self.address = listener.local_addr()?;
        Ok(Server { listener, config: self })
    }
}

/// An open port.
#[derive(Debug)]
pub struct Server {
    listener: TcpListener,
    config: Config,
}

impl Server {
    /// Returns the origin under which clients reach the server, such as `http://127.0.0.1:7110`.
    #[must_use]
    pub fn url(&self) -> String {
        let Config { address, hosts, certificate } = &self.config;
        let scheme = if certificate.is_some() { "https" } else { "http" };
        match hosts.first() {
            Some(host) => format!("{scheme}://{host}:{}", address.port()),
            None => format!("{scheme}://{address}"),
        }
    }

    /// Answers requests until the future is dropped.
    pub async fn serve<F: Future<Output = Response> + Send + 'static>(
        self,
        answer: impl Fn(Request) -> F + Send + Sync + 'static,
    ) {
        let Self { listener, config: Config { hosts, mut certificate, .. } } = self;
        let site = Arc::new((hosts, answer));
        let places = Arc::new(Semaphore::new(CONNECTION_COUNT_MAX));
        while let Ok(place) = Arc::clone(&places).acquire_owned().await {
            let Ok((stream, _)) = listener.accept().await else {
                sleep(ACCEPT_AGAIN).await;
                continue;
            };
            // Without it, answers are only later.
            let _ = stream.set_nodelay(true);
            let tls = certificate.as_mut().map(|it| TlsAcceptor::from(it.config()));
            let site = Arc::clone(&site);
            tokio::spawn(timeout(CONNECTION_MAX, async move {
                let _place = place;
                let Some(tls) = tls else { return converse(stream, site).await };
                if let Ok(Ok(stream)) = timeout(IDLE_MAX, tls.accept(stream)).await {
                    converse(stream, site).await;
                }
            }));
        }
    }
}

async fn converse<F: Future<Output = Response>>(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    site: Arc<(Vec<String>, impl Fn(Request) -> F)>,
) {
    let service = service_fn(move |request: hyper::Request<_>| {
        let ((hosts, answer), (request, _)) = (&*site, request.into_parts());
        let host = request.headers.get(header::HOST);
        let answer = host.is_some_and(|it| is_own(it, hosts)).then(|| answer(request));
        async move {
            Ok::<_, Infallible>(secured(match answer {
                Some(answer) => answer.await,
                None => plain(
                    StatusCode::MISDIRECTED_REQUEST,
                    "this server does not know that host name: --http-host adds one",
                ),
            }))
        }
    });
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(IDLE_MAX).max_buf_size(HEAD_BYTES_MAX);
    // Errors are the client's: it went away, or spoke no HTTP.
    let _ = builder.serve_connection(TokioIo::new(stream), service).await;
}

/// Checks `Host` against DNS rebinding, which takes a name of the attacker's. Any port will do, for SSH tunnels.
fn is_own(header: &HeaderValue, hosts: &[String]) -> bool {
    let Ok(authority) = Authority::try_from(header.as_bytes()) else { return false };
    let host = authority.host().to_ascii_lowercase();
    let is_ip = host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>().is_ok();
    !authority.as_str().contains('@') && (is_ip || host == "localhost" || hosts.contains(&host))
}

/// Adds the security headers that a response does not set itself.
fn secured(mut response: Response) -> Response {
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, "default-src 'none'; frame-ancestors 'none'"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::CACHE_CONTROL, "no-store"),
    ] {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

/// Returns the bearer token of a request.
#[must_use]
pub fn token(request: &Request) -> Option<&str> {
    let (scheme, token) =
        request.headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

/// Returns a response with status 200.
pub fn ok(content_type: &'static str, body: impl Into<Bytes>) -> Response {
    let mut response = Response::new(Full::new(body.into()));
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// Returns a response with one line of text.
#[must_use]
pub fn plain(status: StatusCode, line: &str) -> Response {
    let mut response = ok("text/plain; charset=utf-8", format!("{line}\n"));
    *response.status_mut() = status;
    response
}

/// Returns the response to a request without a valid token.
#[must_use]
pub fn unauthorized(advice: &str) -> Response {
    let mut response = plain(StatusCode::UNAUTHORIZED, advice);
    response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    response
}

/// Returns the refusal of a request that would not only read.
#[must_use]
pub fn refusal_of_method(request: &Request) -> Option<Response> {
    (![hyper::Method::GET, hyper::Method::HEAD].contains(&request.method)).then(|| {
        let mut response = plain(
            StatusCode::METHOD_NOT_ALLOWED,
            "this server only reads: `borgcfg` changes the cell",
        );
        response.headers_mut().insert(header::ALLOW, HeaderValue::from_static("GET, HEAD"));
        response
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_own_names_and_addresses_are_served() {
        let is_own = |host| is_own(&HeaderValue::from_static(host), &["cell.example".to_owned()]);
        for own in ["127.0.0.1:7110", "[::1]:8000", "localhost", "LocalHost:1", "cell.example:443"]
        {
            assert!(is_own(own), "{own}");
        }
        for other in ["", "evil.example", "localhost.evil.example", "127.0.0.1.x", "a@localhost"] {
            assert!(!is_own(other), "{other}");
        }
    }

    #[test]
    fn beyond_loopback_there_is_no_plain_http() {
        let at = |address: &str| Options::default().at(address.parse().unwrap());
        at("[::1]:7110").unwrap();
        for address in ["192.0.2.1:7110", "0.0.0.0:7110"] {
            assert!(at(address).unwrap_err().to_string().contains("needs TLS"));
        }
    }
}
