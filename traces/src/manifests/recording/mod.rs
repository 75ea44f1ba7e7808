//! A Kubernetes cluster over time, from the events of its watches. `docs/reference/kube-recordings.md` has the rules.
//!
//! `lines` parses a line, and `log` follows the objects, with `pods` for the life of a pod. `nodes` then makes a row of each
//! state of a node, `demand` joins victims with their replacements, and `build` makes the history.
//! `pools` gives such a history other nodes. `fields` chooses what a recorder stores.
//!
//! `mirror` reads the same fields, but keeps only the present state of a running cluster, and `mirror_cell` makes a cell of it.

mod build;
mod demand;
pub(crate) mod fields;
pub(crate) mod lines;
mod log;
pub(crate) mod mirror;
pub(crate) mod mirror_cell;
mod nodes;
mod pods;
pub(crate) mod pools;

use traces_model::error::TraceError;
use traces_model::finding::FindingKind;
use traces_model::history::History;
use traces_model::place::Place;

use self::lines::Line;
use self::log::Log;
use super::row;
use crate::format::{Format, Probe, Reader};

const SECOND_US: u64 = 1_000_000;
const NEVER: u64 = u64::MAX;

pub(crate) const FORMAT: Format = Format {
    history: Some(read),
    recognises,
    ..Format::new(
        "kube-history",
        "kube-history:FILE",
        "a Kubernetes cluster over time, recorded by `fauxmaster kube record` or by kube-scheduler-simulator",
    )
};

pub(crate) fn recognises(probe: &Probe) -> bool {
    let first = probe.start.trim_start().lines().next().unwrap_or_default();
    Line::parse(first.as_bytes(), 1).is_ok()
}

fn read(reader: &mut Reader<'_>) -> Result<History, TraceError> {
    let file = reader.read(&reader.source.path("FILE")?)?;
    let text = file.text()?;
    let examiner = &mut reader.examiner;
    examiner.open(&file.label);

    let mut log = Log::default();
    let mut place = Place { file: file.label.clone(), line: 0 };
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
            Err(problem) => Err(row(&file, place.line, &problem)),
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
                file: file.label.to_string(),
                line: place.line,
                problem,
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

    log.finish(examiner).map_err(|problem| reader.source.error(problem))?;
    let mut history = build::history(&log, &file.label, examiner)?;
    if history.cell.machines.is_empty() || history.lives.is_empty() {
        let what = if history.cell.machines.is_empty() { "node" } else { "pod" };
        return Err(TraceError::Empty { given: reader.source.given.to_owned(), what });
    }
    history.end_at(history.end_us.min(reader.options.until_us));
    Ok(history)
}
