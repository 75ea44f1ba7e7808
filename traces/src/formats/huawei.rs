//! The virtual machines of Huawei-East-1: a row for each creation and deletion, or one with a lifetime.
//!
//! Source: the README of `huaweicloud/VM-placement-dataset`.

use std::collections::HashMap;

use traces_model::error::TraceError;
use traces_model::finding::FindingKind;
use traces_model::history::History;
use traces_model::submissions::Run;

use crate::format::{Format, Reader};
use crate::jobs::{self, Extra, JobRow, Jobs, Preset};

pub(super) const FORMAT: Format = Format::of_jobs(
    ["huawei", "huawei:[MACHINES,]VMS", "the virtual machines in the Huawei-East-1 trace"],
    |it| it.has_columns(&["vmid", "at", "lt"]) || it.has_columns(&["vmid", "time", "type"]),
    history,
);

/// How the table of jobs is read.
pub const PRESET: Preset = Preset {
    columns: &["submit=at", "submit=time", "duration=lt", "ram=mem:GiB", "ram=memory:GiB"],
    extra: &["type"],
    adjust,
    needs_times: false,
    spans: false,
    ..Preset::PLAIN
};

/// Leaves a deletion as a row with nothing but an end.
fn adjust(vm: &mut JobRow, extra: &mut Extra<'_>) -> Result<bool, TraceError> {
    match extra.number(0)? {
        None if !extra.has(0) => {}
        Some(0.0) => vm.otherwise = Run::Endless,
        Some(1.0) => (vm.otherwise, vm.end) = (Run::Never, vm.submit),
        None | Some(_) => return Err(extra.error(0, "is neither 0, a creation, nor 1, a deletion")),
    }
    Ok(true)
}

fn history(reader: &mut Reader<'_>) -> Result<History, TraceError> {
    let (machines, path) = reader.source.machines_and_jobs()?;
    let mut jobs = Jobs::read(reader, &path, &PRESET)?;
    let order = |vm: &JobRow| (vm.submit, vm.otherwise == Run::Never);
    let is_event = |vm: &JobRow| matches!(vm.otherwise, Run::Endless | Run::Never);
    if jobs.rows.iter().any(|vm| is_event(&vm))
        || !jobs.rows.iter().is_sorted_by_key(|vm| order(&vm))
    {
        jobs.rows.hold().sort_by_cached_key(order);
        join_deletions(reader, &mut jobs);
    }
    let machines = jobs::machines_of(reader, machines.as_deref(), &jobs, &PRESET)?;
    jobs::build(reader, machines, jobs)
}

/// Ends each VM at its deletion, and drops the rows of the deletions. The rows are sorted by time.
fn join_deletions(reader: &mut Reader<'_>, jobs: &mut Jobs) {
    let mut rows = std::mem::take(jobs.rows.hold());
    // Never iterated.
    let mut alive: HashMap<String, usize> = HashMap::new();
    for position in 0..rows.len() {
        let vm = &rows[position];
        if vm.otherwise == Run::Endless {
            alive.insert(vm.name.clone(), position);
        } else if vm.otherwise != Run::Never {
            continue;
        } else if let Some(created) = alive.remove(&vm.name) {
            rows[created].duration =
                vm.end.zip(rows[created].submit).map(|(end, start)| end - start);
        } else {
            reader
                .examiner
                .note(FindingKind::OrphanTask, &jobs.place(vm), || format!("VM {}", vm.name));
        }
    }
    rows.retain(|vm| vm.otherwise != Run::Never);
    *jobs.rows.hold() = rows;
}
