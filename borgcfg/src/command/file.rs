//! `checkpoint` and `restore`: a cell saved to a file and brought back.
//!
//! A checkpoint is written to a temporary file, read back and checked, and only then moved to its
//! place, so the file there is always whole. A file to restore is read and checked before anything
//! is sent.

use std::collections::BTreeSet;
use std::io::{BufReader, Seek, Write};
use std::path::{Path, PathBuf};

use cell::file::CellFile;
use cell::live::{Member, Roster};
use clap::Args;
use client::{Client, Error, Repeat, Session, answer};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use jobfile::read_up_to;
use proto::limits::CHUNK_BYTES_MAX;
use proto::operate::{Checkpoint, FileChunk, RestorePart, Restored};
use proto::status::Consistency;
use proto::wire;
use serde::Serialize;
use tokio::time::timeout;

use crate::failure::Failure;
use crate::options::Options;
use crate::output;
use crate::show;

/// Longest file that can be restored, in MiB: masters take no longer one.
const FILE_MIB_MAX: u64 = 2 << 10;

#[derive(Args, Debug)]
pub(crate) struct CheckpointArgs {
    /// File to write
    ///
    /// An existing file is replaced only after the new one is complete.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Last log index to save [default: the newest]
    #[arg(long, value_name = "INDEX")]
    until: Option<u64>,
}

#[derive(Args, Debug)]
pub(crate) struct RestoreArgs {
    /// File to restore
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Restore the state at this log index [default: the last in the file]
    #[arg(long, value_name = "INDEX")]
    until: Option<u64>,
    /// Restore the file; without --yes it is only checked
    #[arg(long)]
    yes: bool,
}

/// Content of a cell file, in JSON.
#[derive(Debug, Serialize)]
struct Report {
    file: String,
    bytes: u64,
    cell: String,
    /// First index of the log at which the file gives the state.
    first_index: u64,
    /// Last index of the log at which the file gives the state.
    last_index: u64,
    /// Index from which the restored cell goes on; absent if the file was not restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    restored_index: Option<u64>,
}

impl Report {
    fn of(path: &Path, bytes: u64, held: &CellFile) -> Self {
        Self {
            file: path.display().to_string(),
            bytes,
            cell: held.cell_name().to_owned(),
            first_index: held.first_index(),
            last_index: held.last_index(),
            restored_index: None,
        }
    }

    fn text(&self) -> String {
        let Self { file, bytes, cell, first_index, last_index, .. } = self;
        let bytes = show::bytes(*bytes);
        format!("{file}: cell {cell}, indexes {first_index} to {last_index}, {bytes}")
    }
}

pub(crate) async fn checkpoint(
    args: &CheckpointArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let CheckpointArgs { out, until } = args;
    let cannot = |problem: &dyn std::fmt::Display| {
        Failure::BadInput(format!("cannot write {}: {problem}", out.display()))
    };
    if out.is_dir() {
        return Err(cannot(&"it is a folder"));
    }
    if out.exists() && !out.is_file() {
        return Err(cannot(&"it is no regular file"));
    }
    let mut file = user_files::OutputFile::create_private(out).map_err(|error| cannot(&error))?;
    let bytes = receive(&mut file, *until, client).await?;
    let whole = file.as_file().sync_all().and_then(|()| file.as_file().rewind());
    whole.map_err(|error| cannot(&error))?;
    let held = CellFile::read(BufReader::new(file.as_file())).map_err(|error| {
        Failure::Failed(format!(
            "the cell file that arrived is not whole and was not saved: {error}"
        ))
    })?;
    file.finish().map_err(|error| cannot(&error))?;
    output::answer(options.json, &Report::of(out, bytes, &held), Report::text)
}

/// Returns all that a replica holds. It goes through a file without a name, because it has the jobs' environments.
pub(super) async fn fetch(client: &mut Client) -> Result<CellFile, Failure> {
    let failed = |error: &dyn std::fmt::Display| {
        Failure::Failed(format!("cannot fetch the cell's log: {error}"))
    };
    let mut file = tempfile::tempfile().map_err(|error| failed(&error))?;
    receive(&mut file, None, client).await?;
    file.rewind().map_err(|error| failed(&error))?;
    CellFile::read(BufReader::new(file)).map_err(|error| failed(&error))
}

/// Writes the cell file as it arrives. Returns its length in bytes.
async fn receive(
    file: &mut impl Write,
    until_index: Option<u64>,
    client: &mut Client,
) -> Result<u64, Failure> {
    let request = wire::CheckpointRequest::from(Checkpoint {
        until_index,
        stale: client.consistency() == Consistency::Stale,
    });
    let stream = client.ask(Repeat::Freely, |mut service| async move {
        Ok(service.checkpoint(request).await?.into_inner())
    });
    let mut stream = match stream.await {
        Err(Error::NotInLog(it)) => {
            return Err(Failure::Failed(format!("{it}: --until takes one of these")));
        }
        stream => stream?,
    };
    // Draws nothing unless stderr is a terminal.
    let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
    if let Ok(style) = ProgressStyle::with_template("{bytes} received, {elapsed}") {
        bar.set_style(style);
    }
    let mut bytes = 0;
    loop {
        let broke_off = |why: &str| {
            Failure::Failed(format!(
                "the cell file broke off after {}: {why}; try again",
                show::bytes(bytes)
            ))
        };
        let next = timeout(client.patience(), stream.message()).await;
        let next = next.map_err(|_| broke_off("no more data arrived"))?;
        let Some(reply) = next.map_err(|status| broke_off(status.message()))? else {
            bar.finish_and_clear();
            return Ok(bytes);
        };
        let FileChunk(data) =
            reply.try_into().map_err(|error: proto::WireError| broke_off(&error.to_string()))?;
        file.write_all(&data).map_err(|error| Failure::Failed(format!("cannot write: {error}")))?;
        bytes += u64::try_from(data.len()).unwrap_or(u64::MAX);
        bar.set_position(bytes);
    }
}

pub(crate) async fn restore(
    args: &RestoreArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let path = &args.file;
    let bad = |problem: &dyn std::fmt::Display| {
        Failure::BadInput(format!("{}: {problem}", path.display()))
    };
    let bytes = user_files::open(path).and_then(|file| read_up_to(file, FILE_MIB_MAX));
    let bytes = bytes.map_err(|error| bad(&error))?;
    let held = CellFile::read(&bytes[..]).map_err(|error| bad(&error))?;
    let total_bytes = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
    let mut report = Report::of(path, total_bytes, &held);
    let until_index = args.until;
    if let Some(index) = until_index {
        held.state_at(index).map_err(|error| bad(&format_args!("--until: {error}")))?;
    }
    if !args.yes {
        if options.json {
            output::answer(true, &report, Report::text)?;
        }
        let problem =
            "the file is whole, and nothing was changed; --yes replaces the whole cell by it";
        return Err(Failure::BadInput(format!("{}: {problem}", report.text())));
    }
    let user = options.user()?;
    let mut session = Session::open(client, user).await?;
    let request = Some(session.next_request());
    let start = RestorePart::Start { user: user.to_owned(), total_bytes, until_index, request };
    let chunks = bytes.chunks(CHUNK_BYTES_MAX);
    let parts = std::iter::once(start)
        .chain(chunks.map(|chunk| RestorePart::Data(FileChunk(chunk.to_vec()))));
    let parts: Vec<wire::RestoreRequest> =
        parts.map(TryInto::try_into).collect::<Result<_, _>>()?;
    let restored: Restored = session
        .client()
        .ask(Repeat::Patiently, |mut service| {
            let parts = parts.clone();
            async move { answer(service.restore(tokio_stream::iter(parts)).await) }
        })
        .await
        .map_err(Error::of_sent_change)?;
    report.restored_index = Some(restored.index);
    if let Ok(saved) = held.state_at(until_index.unwrap_or(held.last_index()))
        && let Ok(members) = session.client().members(None).await
    {
        note_unknown_members(saved.roster(), &members.roster);
    }
    output::answer(options.json, &report, |report| {
        format!("{}; restored, the cell goes on from index {}", report.text(), restored.index)
    })
}

/// Names the machines and users of a restored state whose keys the cell does not have.
fn note_unknown_members(saved: &Roster, present: &Roster) {
    const NAMED_COUNT_MAX: usize = 20;
    let known: BTreeSet<&Member> = present.keys.values().collect();
    let is_unknown =
        |member: &&Member| !matches!(member, Member::Replica(_)) && !known.contains(member);
    let unknown: BTreeSet<&Member> = saved.keys.values().filter(is_unknown).collect();
    if unknown.is_empty() {
        return;
    }
    let mut names: Vec<String> =
        unknown.iter().take(NAMED_COUNT_MAX).map(ToString::to_string).collect();
    if unknown.len() > NAMED_COUNT_MAX {
        names.push(format!("and {} more", unknown.len() - NAMED_COUNT_MAX));
    }
    output::note(&format!(
        "keys are not restored, and this cell does not know {}; if it requires authentication, they need join tokens from \
         `borgcfg machines invite NAME` or `borgcfg users invite NAME`; `borgmaster recover` rebuilds a lost cell with its keys",
        names.join(", ")
    ));
}
