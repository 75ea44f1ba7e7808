//! The HTTP server. It answers every valid call within the patience, with or without the policy.

use std::convert::Infallible;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::Sender;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Body, Bytes, Incoming};
use hyper::header::{CONTENT_TYPE, HOST, HeaderValue};
use hyper::http::uri::Authority;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use prometheus_client::encoding::prometheus_text;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{sleep, timeout};

use crate::decision::{Decision, Outcome, Report};
use crate::status::{OVERDUE, Status};
use crate::wire::{Question, Verb};
use crate::worker::Call;

/// A call has one pod, of at most 1.5 MiB, and the names of at most 5,000 nodes.
const BODY_BYTES_MAX: usize = 4 << 20;
const HEAD_BYTES_MAX: usize = 16 << 10;

/// The maximum number of open connections to each port. kube-scheduler needs one.
const CONNECTION_COUNT_MAX: usize = 64;

/// The longest wait for a body, and at the monitoring port for a request.
const READ_MAX: Duration = Duration::from_secs(10);

/// kube-scheduler closes an idle connection after 90 s. If the server closed it first, a call could get lost.
const IDLE_MAX: Duration = Duration::from_secs(120);

/// The pause after a failed `accept`, such as for lack of file descriptors.
const ACCEPT_AGAIN: Duration = Duration::from_millis(100);

type Response = hyper::Response<Full<Bytes>>;

pub(crate) struct Site {
    pub status: Arc<Status>,
    pub caller: Sender<Call>,
    pub is_shadow: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Port {
    Scheduler,
    Monitoring,
}

struct Refusal {
    status: StatusCode,
    reason: String,
}

impl Refusal {
    fn new(status: StatusCode, reason: impl Into<String>) -> Self {
        Self { status, reason: reason.into() }
    }
}

/// Serves on a thread of its own, until the sender of `stopped` is dropped.
pub(crate) fn spawn(
    site: Site,
    listener: std::net::TcpListener,
    monitor: Option<std::net::TcpListener>,
    stopped: oneshot::Receiver<()>,
) -> io::Result<JoinHandle<()>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let site = Arc::new(site);
    for (listener, port) in [(Some(listener), Port::Scheduler), (monitor, Port::Monitoring)] {
        let Some(listener) = listener else { continue };
        listener.set_nonblocking(true)?;
        let _in_runtime = runtime.enter();
        runtime.spawn(accept(TcpListener::from_std(listener)?, port, Arc::clone(&site)));
    }
    thread::Builder::new().name("http".to_owned()).spawn(move || _ = runtime.block_on(stopped))
}

async fn accept(listener: TcpListener, port: Port, site: Arc<Site>) {
    let places = Arc::new(Semaphore::new(CONNECTION_COUNT_MAX));
    while let Ok(place) = Arc::clone(&places).acquire_owned().await {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_AGAIN).await;
            continue;
        };
        let site = Arc::clone(&site);
        tokio::spawn(async move {
            let service = service_fn(|request| async {
                Ok::<_, Infallible>(site.respond(request, port).await)
            });
            let is_scheduler = port == Port::Scheduler;
            let mut builder = http1::Builder::new();
            builder.timer(TokioTimer::new()).max_buf_size(HEAD_BYTES_MAX).keep_alive(is_scheduler);
            builder.header_read_timeout(if is_scheduler { IDLE_MAX } else { READ_MAX });
            // An error means that the client went away, or spoke no HTTP.
            let _ = builder.serve_connection(TokioIo::new(stream), service).await;
            drop(place);
        });
    }
}

impl Site {
    async fn respond(&self, request: Request<Incoming>, port: Port) -> Response {
        let verb = match (request.method(), request.uri().path(), port) {
            (&Method::POST, "/filter", Port::Scheduler) => Verb::Filter,
            (&Method::POST, "/preempt", Port::Scheduler) => Verb::Preempt,
            (&Method::GET | &Method::HEAD, "/metrics", _) => {
                return ok(prometheus_text::CONTENT_TYPE, self.status.metrics());
            }
            (&Method::GET | &Method::HEAD, "/healthz", _) => {
                return match self.status.problem() {
                    Some(problem) => plain(StatusCode::SERVICE_UNAVAILABLE, problem),
                    None => plain(StatusCode::OK, "ok"),
                };
            }
            (&Method::POST, _, Port::Scheduler) => {
                return self.refuse(&Refusal::new(
                    StatusCode::NOT_FOUND,
                    "the extender's only verbs are `filter` and `preempt`",
                ));
            }
            _ => return plain(StatusCode::NOT_FOUND, "this server has /healthz and /metrics"),
        };

        let began = Instant::now();
        let question = match read(verb, request).await {
            Ok(question) => Arc::new(question),
            Err(refusal) => return self.refuse(&refusal),
        };
        // Shadow mode learns of placements from the watch.
        let kept = if self.is_shadow && matches!(verb, Verb::Filter) {
            None
        } else {
            self.ask(&question).await
        };
        self.status.call_seconds.observe(began.elapsed().as_secs_f64());
        ok("application/json", question.answer(kept.as_deref()).to_string())
    }

    /// Returns the nodes that the policy keeps, or `None` if kube-scheduler has to choose among all.
    async fn ask(&self, question: &Arc<Question>) -> Option<Vec<String>> {
        if !self.status.is_overdue.load(Ordering::Relaxed) {
            let (reply, answer) = oneshot::channel();
            self.caller.send(Call { question: Arc::clone(question), reply }).ok()?;
            if let Ok(answer) = timeout(self.status.patience, answer).await {
                return answer.ok()?;
            }
            self.status.is_overdue.store(true, Ordering::Relaxed);
        }
        self.status.decided(Decision::because(&question.path, Outcome::Late, OVERDUE));
        None
    }

    fn refuse(&self, Refusal { status, reason }: &Refusal) -> Response {
        self.status.refused_calls.inc();
        self.status.report(Report::Problem(format!("refused a call: {reason}")));
        plain(*status, reason)
    }
}

async fn read(verb: Verb, request: Request<Incoming>) -> Result<Question, Refusal> {
    // A web page in the user's browser can reach loopback, but cannot pass both of these checks.
    let header = |name| request.headers().get(name).map_or(&[][..], HeaderValue::as_bytes);
    if !is_loopback(header(HOST)) {
        return Err(Refusal::new(
            StatusCode::MISDIRECTED_REQUEST,
            "the host in `urlPrefix` has to be localhost or a loopback address",
        ));
    }
    if !header(CONTENT_TYPE).starts_with(b"application/json") {
        return Err(Refusal::new(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "the content type has to be application/json",
        ));
    }

    let too_large = || {
        let reason = format!(
            "a call may have {} MiB: is `nodeCacheCapable: true` set?",
            BODY_BYTES_MAX >> 20
        );
        Refusal::new(StatusCode::PAYLOAD_TOO_LARGE, reason)
    };
    if request.body().size_hint().lower() > BODY_BYTES_MAX as u64 {
        return Err(too_large());
    }
    match timeout(READ_MAX, Limited::new(request.into_body(), BODY_BYTES_MAX).collect()).await {
        Ok(Ok(body)) => Question::parse(verb, &body.to_bytes())
            .map_err(|reason| Refusal::new(StatusCode::BAD_REQUEST, reason)),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(too_large()),
        _ => Err(Refusal::new(StatusCode::BAD_REQUEST, "the call is incomplete")),
    }
}

fn is_loopback(host_header: &[u8]) -> bool {
    let Ok(authority) = Authority::try_from(host_header) else { return false };
    let host = authority.host().trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

fn ok(content_type: &'static str, body: String) -> Response {
    let mut response = Response::new(body.into());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

fn plain(status: StatusCode, line: &str) -> Response {
    let mut response = ok("text/plain; charset=utf-8", format!("{line}\n"));
    *response.status_mut() = status;
    response
}
