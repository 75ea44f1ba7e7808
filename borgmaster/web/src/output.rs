//! Fetches the end of a task's logs from its borglet, in the viewer's name: the borglet checks permissions too, and
//! writes the audit log.

use std::time::Duration;

use callers::Connector;
use cell::live::view::MachineStatus;
use proto::node::{LogsPiece, LogsQuery};
use proto::wire;

/// Number of lines that a page shows.
pub(crate) const LINE_COUNT: u64 = 200;

/// Number of bytes that a page shows of each stream. Escaped, both streams still fit into a page of 200 KB.
const STREAM_BYTES: u16 = 12 << 10;

/// Longest wait for a borglet: a frozen machine accepts connections, and never answers.
const ANSWER_MAX: Duration = Duration::from_secs(5);

/// The text, or the reason why there is none.
pub(crate) type Output = Result<String, String>;

pub(crate) async fn fetch(
    machine: MachineStatus,
    query: LogsQuery,
    connector: Connector,
) -> Output {
    let tail_bytes = Some(STREAM_BYTES.into());
    let query = LogsQuery { tail_lines: Some(LINE_COUNT), tail_bytes, ..query };
    let read = tokio::time::timeout(ANSWER_MAX, read(&machine, query, &connector)).await;
    let bytes = read.map_err(|_| format!("machine {} does not answer", machine.name))??;
    Ok(console::strip_ansi_codes(&String::from_utf8_lossy(&bytes)).into_owned())
}

async fn read(
    machine: &MachineStatus,
    query: LogsQuery,
    connector: &Connector,
) -> Result<Vec<u8>, String> {
    let mut node = client::node::connect(machine, connector).await.map_err(|it| it.to_string())?;
    let request = wire::LogsRequest::try_from(query).map_err(|it| it.to_string())?;
    let refused = |message: &str| match message {
        "" => format!("machine {} serves no logs", machine.name),
        message => message.to_owned(),
    };
    let mut pieces = node.logs(request).await.map_err(|it| refused(it.message()))?.into_inner();
    // A task may write faster than this reads.
    let (mut bytes, most) = (Vec::new(), 2 * usize::from(STREAM_BYTES));
    while bytes.len() < most
        && let Some(piece) = pieces.message().await.map_err(|it| refused(it.message()))?
    {
        bytes.extend(LogsPiece::try_from(piece).map_err(|it| it.to_string())?.data);
    }
    bytes.truncate(most);
    Ok(bytes)
}
