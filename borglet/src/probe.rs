//! Asks a running task something: by HTTP, by TCP, or by a command inside its container.

use std::convert::Infallible;
use std::future::pending;
use std::net::Ipv4Addr;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use cell::borglet::METRIC_MILLI_MAX;
use cell::container::{HttpProbeSpec, ProbeSpec};
use http_body_util::{BodyExt, Empty, Limited};
use hyper::Request;
use hyper::body::{Bytes, Incoming};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::container::Contained;
use crate::enter;
use crate::machine::Host;

/// Longest answer that is taken for a number, in bytes.
const NUMBER_BYTES_MAX: usize = 64;

/// Tries a check once. The error says for people what was asked, and what came of it.
pub(crate) async fn check(
    host: &Arc<Host>,
    task: &Arc<Contained>,
    probe: &ProbeSpec,
) -> Result<(), String> {
    let attempt = async {
        match (&probe.http, &probe.tcp) {
            (Some(http), _) => get(task, http, |_| async { Ok(()) }).await,
            (None, Some(port)) => connect(task, port).await.map(drop),
            (None, None) => command(host, task, &probe.command).await,
        }
    };
    let patience = Duration::from_millis(probe.timeout_ms.into());
    let tried = timeout(patience, attempt)
        .await
        .unwrap_or_else(|_| Err(anyhow!("no answer within {patience:?}")));
    tried.map_err(|why| format!("{}: {why:#}", target(task, probe)))
}

/// Returns the number that a task serves, in thousandths.
pub(crate) async fn number(task: &Contained, at: &HttpProbeSpec) -> anyhow::Result<u64> {
    let read = |body| async {
        Limited::new(body, NUMBER_BYTES_MAX).collect().await.map_err(|error| anyhow!(error))
    };
    let body = get(task, at, read).await?.to_bytes();
    let number = cell::quantity::decimal(str::from_utf8(&body)?.trim())?;
    Ok(cell::quantity::scaled_up(number, 1000)?.min(METRIC_MILLI_MAX))
}

/// Names what a check asks, for people.
fn target(task: &Contained, probe: &ProbeSpec) -> String {
    let at = |port: &String| match task.record.given.ports.get(port) {
        Some(number) => format!("{port} ({number})"),
        None => port.clone(),
    };
    match (&probe.http, &probe.tcp) {
        (Some(http), _) => format!("of {} on port {}", http.path, at(&http.port)),
        (None, Some(port)) => format!("of port {}", at(port)),
        // Every user sees the status of a task, and arguments may hold a password.
        (None, None) => format!("`{}`", probe.command.first().map_or("", String::as_str)),
    }
}

async fn connect(task: &Contained, port: &str) -> anyhow::Result<TcpStream> {
    let number = task.record.given.ports.get(port).context("the task has no port of this name")?;
    Ok(TcpStream::connect((Ipv4Addr::LOCALHOST, *number)).await?)
}

/// Asks by HTTP, and lets `read` have the body of a good answer.
async fn get<T, F: Future<Output = anyhow::Result<T>>>(
    task: &Contained,
    at: &HttpProbeSpec,
    read: impl FnOnce(Incoming) -> F,
) -> anyhow::Result<T> {
    let stream = TokioIo::new(connect(task, &at.port).await?);
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
    let request = Request::get(&at.path)
        .header("host", "localhost")
        .header("user-agent", "borglet")
        .body(Empty::<Bytes>::new())?;
    let answer = async {
        let answer = sender.send_request(request).await?;
        let status = answer.status().as_u16();
        ensure!((200..=399).contains(&status), "status {status}");
        read(answer.into_body()).await
    };
    // A server may close the connection together with its answer, and the connection then ends
    // first. Without an answer `send_request` fails.
    let driven = async {
        let _ = connection.await;
        pending::<Infallible>().await
    };
    tokio::select! {
        answer = answer => answer,
        never = driven => match never {},
    }
}

async fn command(host: &Arc<Host>, task: &Arc<Contained>, words: &[String]) -> anyhow::Result<()> {
    let mut child = enter::start(host, task, words, Stdio::null).await?;
    match child.wait().await?.code() {
        Some(0) => Ok(()),
        Some(code) => bail!("exit code {code}"),
        None => bail!("killed by a signal"),
    }
}
