//! A Kubernetes cluster over time, from the events of its watches. `docs/reference/kube-recordings.md` has the rules.
//!
//! `lines` parses a line, and `log` follows the objects, with `pods` for the life of a pod. `pinned` ties the pods
//! that are not modelled to their nodes. `nodes` then makes a row of each
//! state of a node, `demand` joins victims with their replacements, and `build` makes the history.
//! `pools` gives such a history other nodes. `fields` chooses what a recorder stores.
//!
//! `mirror` reads the same fields, but keeps only the present state of a running cluster, and `mirror_cell` makes a cell of it.

mod build;
mod demand;
pub mod fields;
pub mod lines;
mod log;
pub mod mirror;
pub mod mirror_cell;
mod nodes;
mod pinned;
mod pods;
pub mod pools;

use std::borrow::Cow;
use std::sync::Arc;

use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::history::History;
use traces_model::place::Place;

use self::lines::Line;
use self::log::Log;
use crate::fault::row;

const SECOND_US: u64 = 1_000_000;
const NEVER: u64 = u64::MAX;

/// Whether a text begins with a line of a recording.
#[must_use]
pub fn begins_recording(text: &str) -> bool {
    let first = text.trim_start().lines().next().unwrap_or_default();
    Line::parse(first.as_bytes(), 1).is_ok()
}

/// The text of a recording.
#[derive(Debug)]
pub struct RecordingText<'a> {
    /// The source as given.
    pub source: &'a str,
    /// The file, as messages name it.
    pub file: Arc<str>,
    /// The lines, as far as they could be unpacked.
    pub bytes: Cow<'a, [u8]>,
    /// Why the lines are incomplete, if a packed file is damaged or ends early.
    pub broken_off: Option<String>,
}

/// Makes the history of a recording.
///
/// # Errors
/// If the recording has no node or no pod, or in strict reading if a line is wrong.
pub fn history(text: RecordingText<'_>, examiner: &mut Examiner) -> Result<History, TraceError> {
    let given = text.source.to_owned();
    examiner.open(&text.file);

    let mut log = Log::default();
    let mut place = Place { file: text.file.clone(), line: 0 };
    let mut is_cut = false;
    for bytes in text.bytes.split_inclusive(|&byte| byte == b'\n') {
        place.line += 1;
        if bytes.trim_ascii().is_empty() {
            continue;
        }
        let followed = match Line::parse(bytes, place.line) {
            Ok(line) => log.follow(&line, &place, examiner),
            Err(_) if place.line > 1 && lines::is_cut_off(bytes) => {
                is_cut = true;
                continue;
            }
            Err(problem) => Err(row(&text.file, place.line, &problem)),
        };
        examiner.admit(followed)?;
    }

    if let Some(problem) = text.broken_off {
        // A recorder that is killed leaves no trailer. Any other damage is an error.
        if ["end of file", "incomplete"].iter().any(|words| problem.contains(words)) {
            is_cut = true;
        } else {
            let problem = format!("damaged: {problem}");
            examiner.skip_if_lenient::<()>(Err(TraceError::BrokenOff {
                file: text.file.to_string(),
                line: place.line,
                problem: problem.into(),
            }))?;
        }
    }
    if is_cut || log.awaits_end {
        let note = "recordings that break off, and are replayed up to their last complete line";
        examiner.remark(FindingKind::BrokenOffFile, note, &place, || {
            format!("at {} s", log.now_us / SECOND_US)
        });
    }
    drop(text.bytes);

    log.finish(examiner).map_err(|problem| TraceError::BadSource {
        given: given.clone(),
        problem: problem.into(),
    })?;
    pinned::pin_unmodelled_pods(&mut log, examiner);
    let history = build::history(&log, &text.file, examiner)?;
    if history.cell.machines.is_empty() || history.lives.is_empty() {
        let what = if history.cell.machines.is_empty() { "node" } else { "pod" };
        return Err(TraceError::Empty { given, what });
    }
    Ok(history)
}
