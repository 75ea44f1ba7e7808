//! The messages between `srun`, `scontrol` and the launchers.
//!
//! A connection begins with a [`Request`], to which the launcher sends a [`Reply`]. Each message is its length in four bytes,
//! and then its value in the format of `postcard`.
//!
//! A job's nodes can have launchers of different releases, so the messages that pass between nodes never change. A new request
//! goes to the end of its enum. An `srun` always has the release of its own node's launcher.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::PathBuf;

use anyhow::Context;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::UnixStream;

use crate::STATE_FOLDER;
use crate::allocation::StepRequest;
use crate::queue::Outline;

/// Maximum size of a message. Linux allows less for a program's arguments and environment.
const MESSAGE_BYTES_MAX: u32 = 64 << 20;

/// Maximum size of one piece of input or output.
pub(crate) const PIECE_BYTES: usize = 32 << 10;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Asks for the resources of a step that may overlap others. The reply has a `Step`, which keeps them until the connection ends. The number of the
    /// job's `--signal` follows when that signal is due.
    Allocate(StepRequest),
    /// Starts processes on the node with this index. [`Control`] and [`Report`] messages follow the reply.
    Run { node: usize, order: Order },
    /// Requeues the job, which must have this id.
    Requeue { job: String },
    /// Like `Allocate`, for a step that waits for free cores and GPUs and then holds them. It never passes between nodes.
    Queue { request: StepRequest, command: Outline, is_quiet: bool },
}

/// A result, or an error message for the user.
pub(crate) type Reply<T> = Result<T, String>;

/// The processes of a step on one node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Order {
    pub program: OsString,
    pub arguments: Vec<OsString>,
    pub environment: BTreeMap<OsString, OsString>,
    pub directory: OsString,
    pub umask: u32,
    /// The soft limits of `processes::PROPAGATED_LIMITS`; `None` is unlimited.
    pub limits: Vec<Option<u64>>,

    pub processes: Vec<ProcessOrder>,
}

impl Order {
    /// Makes the present command the last arguments of another program.
    pub(crate) fn wrap(
        &mut self,
        program: OsString,
        arguments: impl IntoIterator<Item = OsString>,
    ) {
        let wrapped = std::mem::replace(&mut self.program, program);
        self.arguments.splice(..0, arguments.into_iter().chain([wrapped]));
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ProcessOrder {
    pub rank: u32,
    /// Additions to the environment.
    pub variables: BTreeMap<String, String>,
    pub input: Input,
}

/// The standard input of a process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Input {
    File(String),
    /// The very input of `srun`, for a process that `srun` starts itself.
    Inherited,
    /// The data of [`Control::Input`].
    Forwarded,
}

/// A message from `srun` to a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Control {
    /// A piece of standard input; an empty piece is its end. The next piece is sent only after [`Report::InputTaken`], so
    /// that unread input never holds up a signal.
    Input(#[serde(with = "as_bytes")] Vec<u8>),
    Signal(i32),
}

/// A message from a node to `srun`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Report {
    InputTaken,
    Output {
        rank: u32,
        stream: Stream,
        #[serde(with = "as_bytes")]
        data: Vec<u8>,
    },
    /// The last message about a process. `status` is that of wait(2).
    Ended {
        rank: u32,
        status: i32,
        is_node_stopping: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Stream {
    Output,
    Error,
}

/// Copies data as a whole. By default, serde handles each byte by itself.
mod as_bytes {
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(data: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(data)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Vec<u8>, D::Error> {
        <&[u8]>::deserialize(deserializer).map(Vec::from)
    }
}

pub(crate) async fn send(
    to: &mut (impl AsyncWrite + Unpin),
    message: &impl Serialize,
) -> io::Result<()> {
    let bytes = postcard::to_vec(message).map_err(io::Error::other)?;
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    to.write_all(&[&length.to_be_bytes()[..], &bytes].concat()).await?;
    to.flush().await
}

/// Reads a message. If the future is dropped, the connection is of no further use.
pub(crate) async fn receive<T: DeserializeOwned>(
    from: &mut (impl AsyncRead + Unpin),
) -> io::Result<T> {
    let length = from.read_u32().await?;
    if length > MESSAGE_BYTES_MAX {
        return Err(io::Error::other(format!("a message has {length} bytes")));
    }
    let mut bytes = vec![0; length as usize];
    from.read_exact(&mut bytes).await?;
    postcard::from_bytes(&bytes).map_err(io::Error::other)
}

pub(crate) fn launcher_socket() -> PathBuf {
    PathBuf::from(STATE_FOLDER).join("launcher.sock")
}

/// Sends a request to this node's launcher. Returns the result, and the connection for what follows.
pub(crate) async fn ask_launcher<T: DeserializeOwned>(
    request: &Request,
) -> anyhow::Result<(T, UnixStream)> {
    let mut stream = UnixStream::connect(launcher_socket())
        .await
        .context("cannot reach the launcher of this batch job")?;
    send(&mut stream, request).await?;
    let reply: Reply<T> = receive(&mut stream).await.context("the connection broke off")?;
    Ok((reply.map_err(anyhow::Error::msg)?, stream))
}
