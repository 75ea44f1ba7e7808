//! A script's credential: a socket inside its task, whose calls the borglet forwards to the master in the script's name.
//!
//! The task holds no secret that could be copied or outlive the task. Every call goes to the master's service `Script`,
//! whatever service it names, so a task never gets the rights that the borglet itself has at the master.

use std::convert::Infallible;
use std::fs::{self, File, Permissions};
use std::future::pending;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::time::Duration;

use borglet_script::CELL_SOCKET;
use callers::Connector;
use cell::live::script::ScriptRun;
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use proto::script::{HEADER, write_header};
use proto::wire::script_server::SERVICE_NAME;
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinSet;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::transport::{Channel, Endpoint};

use crate::container::Contained;
use crate::machine::Host;

/// Maximum number of a task's connections, each of which has a connection to a master. Further ones wait.
const CONNECTION_COUNT_MAX: usize = 16;

/// Maximum number of calls at once on a connection.
const CALL_COUNT_MAX: u32 = 2;

/// Time after which a silent replica counts as unreachable.
const SILENT_MAX: Duration = Duration::from_secs(2);

/// Serves a task's socket for as long as this future lives. A task that is no script has no socket.
pub(crate) async fn serve(host: &Host, task: &Contained) -> Infallible {
    if super::settings(&task.record.task).is_none() {
        pending::<!>().await;
    }
    loop {
        let Err(error) = accept(host, task).await;
        tracing::warn!(task = task.record.task.name, %error, "cannot serve the socket of a batch script; trying again");
        tokio::time::sleep(5 * SILENT_MAX).await;
    }
}

fn listen(task: &Contained) -> io::Result<UnixListener> {
    // The whole path may be longer than the address of a socket can be.
    let folder = File::open(super::tools_folder(task))?;
    let path = format!("/proc/self/fd/{}/{CELL_SOCKET}", folder.as_raw_fd());
    // An earlier borglet leaves its socket behind.
    let _ = fs::remove_file(&path);
    let listener = UnixListener::bind(&path)?;
    // A task of the borglet's own user needs no permission, and could have replaced the socket by a link.
    if task.record.given.ids.is_some() {
        fs::set_permissions(&path, Permissions::from_mode(0o666))?;
    }
    Ok(listener)
}

async fn accept(host: &Host, task: &Contained) -> io::Result<Infallible> {
    let listener = listen(task)?;
    let run = ScriptRun { task: task.record.task.key, incarnation: task.record.task.incarnation };
    // A client connects again when a replica fails it, and so gets the next replica.
    let mut masters = host.masters.iter().cycle();
    let mut connections = JoinSet::new();
    loop {
        if connections.len() >= CONNECTION_COUNT_MAX {
            connections.join_next().await;
        }
        let (stream, _) = listener.accept().await?;
        let endpoint = masters
            .next()
            .and_then(|address| Endpoint::from_shared(format!("http://{address}")).ok());
        let master = endpoint.map(|endpoint| {
            let endpoint = endpoint
                .connect_timeout(SILENT_MAX)
                .http2_keep_alive_interval(SILENT_MAX)
                .keep_alive_timeout(SILENT_MAX);
            endpoint.connect_with_connector_lazy(Connector::new(Arc::clone(&host.trust)))
        });
        connections.spawn(serve_connection(stream, master, run));
    }
}

async fn serve_connection(stream: UnixStream, master: Option<Channel>, run: ScriptRun) {
    let service = hyper::service::service_fn(move |request| {
        let forwarded = forward(request, master.clone(), run);
        async move { Ok::<_, Infallible>(forwarded.await.unwrap_or_else(Status::into_http)) }
    });
    let mut server = http2::Builder::new(TokioExecutor::new());
    let _ = server
        .max_concurrent_streams(CALL_COUNT_MAX)
        .serve_connection(TokioIo::new(stream), service)
        .await;
}

async fn forward(
    request: Request<Incoming>,
    master: Option<Channel>,
    run: ScriptRun,
) -> Result<Response<Body>, Status> {
    let mut master = master.ok_or_else(|| {
        Status::failed_precondition("this machine's borglet was started without --master")
    })?;
    let method = request.uri().path().rsplit('/').next().unwrap_or_default();
    // None of the task's headers is passed on.
    let onward = Request::post(format!("/{SERVICE_NAME}/{method}"))
        .version(hyper::Version::HTTP_2)
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .header(HEADER, write_header(run))
        .body(Body::new(request.into_body()))
        .map_err(|error| Status::invalid_argument(error.to_string()))?;
    let unreachable =
        |error| Status::unavailable(format!("the borglet cannot reach the master: {error}"));
    std::future::poll_fn(|context| master.poll_ready(context)).await.map_err(unreachable)?;
    master.call(onward).await.map_err(unreachable)
}
