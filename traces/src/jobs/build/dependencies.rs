//! Jobs that follow other jobs.

use std::collections::{BTreeMap, HashMap};

use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;

use crate::jobs::read::Jobs;

/// For each row that follows others, the positions of these.
pub(super) type Dependencies = BTreeMap<usize, Vec<usize>>;

/// Finds the rows that the column `after` names.
pub(super) fn of(jobs: &Jobs, examiner: &mut Examiner) -> Result<Dependencies, TraceError> {
    let mut before: Dependencies = BTreeMap::new();
    if jobs.rows.iter().all(|job| job.after.is_empty()) {
        return Ok(before);
    }
    // Never iterated. `None`: several jobs have the name.
    let mut position_of: HashMap<&str, Option<usize>> = HashMap::new();
    for (at, job) in jobs.rows.iter().enumerate() {
        position_of.entry(&job.name).and_modify(|it| *it = None).or_insert(Some(at));
    }
    for (at, job) in jobs.rows.iter().enumerate() {
        // Blanks separate ids too, unless they are part of one.
        let names = job.after.iter().flat_map(|name| {
            name.splitn(if position_of.contains_key(&**name) { 1 } else { usize::MAX }, ' ')
        });
        for name in names.filter(|name| !name.is_empty()) {
            // pandas makes floats of a column of numbers that has gaps.
            let found = position_of.get(name).or_else(|| position_of.get(name.strip_suffix(".0")?));
            match found {
                Some(Some(other)) => before.entry(at).or_default().push(*other),
                Some(None) => {
                    return Err(jobs
                        .place(job)
                        .field("after", format!("several jobs have the id {name:?}")));
                }
                None => {
                    let rows = "dependencies on jobs that are not there, taken as finished";
                    let said = || format!("job {} after {name}", job.name);
                    examiner.remark(FindingKind::OrphanTask, rows, &jobs.place(job), said);
                }
            }
        }
    }
    match traces_model::order::in_a_cycle(&before).map(|at| &jobs.rows[at]) {
        Some(job) => {
            Err(jobs.place(job).field("after", "the job waits for a cycle of dependencies"))
        }
        None => Ok(before),
    }
}

/// Returns when each row can arrive at the earliest: not before the rows that it follows.
pub(super) fn earliest_us(jobs: &Jobs, dependencies: &Dependencies, origin_us: u64) -> Vec<u64> {
    let mut earliest_us: Vec<u64> =
        jobs.rows.iter().map(|job| job.submit.unwrap_or_default() - origin_us).collect();
    for row in traces_model::order::in_order(dependencies) {
        let latest_us =
            dependencies[&row].iter().map(|&other| earliest_us[other]).max().unwrap_or(0);
        earliest_us[row] = earliest_us[row].max(latest_us);
    }
    earliest_us
}
