//! What a job table tells beside the workload.

use std::collections::BTreeMap;

use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::history::{BatchLog, Start};
use traces_model::speeds::{Profile, WorkUnit};
use traces_model::submissions::Run;

use super::dependencies::Dependencies;
use crate::jobs::read::{JobRow, Jobs};

/// Returns the recorded starts, the accounts and the profiles of the rows that are kept.
pub(super) fn of(
    jobs: &Jobs,
    kept: &[usize],
    leaders: &[usize],
    before: &Dependencies,
    origin_us: u64,
    examiner: &mut Examiner,
) -> BatchLog {
    let (mut log, id) = (BatchLog::default(), |at: usize| leaders[at] as u64 + 1);
    log.origin_us = origin_us;
    if jobs.accounts.all.len() > 1 {
        log.accounts = jobs.accounts.all.clone().into();
        log.account_of =
            BTreeMap::from_iter(kept.iter().map(|&at| (id(at), jobs.rows[at].account))).into();
    }
    let profile = |job: &JobRow| {
        let mut profile = Profile::default();
        profile.kind = job.kind;
        profile.task_counts = job.bounds.map(|[least, most]| [least, job.tasks, most]);
        profile.unit = if job.steps.is_some() { WorkUnit::Steps } else { WorkUnit::Time };
        profile
    };
    let profiles = kept.iter().map(|&at| (id(at), profile(&jobs.rows[leaders[at]])));
    log.profiles = BTreeMap::from_iter(profiles.filter(|it| it.1 != Profile::default())).into();
    for &at in kept.iter().filter(|&&at| jobs.rows[at].kind != jobs.rows[leaders[at]].kind) {
        let rows = "rows of another kind than their job's first, whose kind they get";
        jobs.remark(examiner, FindingKind::ClippedValue, rows, &jobs.rows[at]);
    }
    if !log.profiles.is_empty() {
        log.kinds = jobs.kinds.all.clone().into();
    }
    // The rows of a service start one by one.
    if !jobs.has_waits || jobs.rows.iter().any(|it| it.service > 0 && !it.is_component) {
        return log;
    }
    let ran = || {
        kept.iter().copied().filter(|&at| jobs.rows[at].run() != Run::Never && leaders[at] == at)
    };
    let start = |at: usize| {
        let job = &jobs.rows[at];
        let others = before.get(&at).into_iter().flatten().map(|&it| &jobs.rows[it]);
        let ends_us =
            others.filter_map(|it| it.end.or(it.start.zip(it.duration).map(|it| it.0 + it.1)));
        let (submit_us, start_us) = (job.submit?, job.start.filter(|&it| Some(it) >= job.submit)?);
        let waited_us = start_us.saturating_sub(ends_us.fold(submit_us, u64::max));
        Some(Start::new(id(at), start_us - origin_us, waited_us))
    };
    let said = log.set_starts(ran().filter_map(start).collect(), ran().count());
    said.into_iter().for_each(|note| examiner.tell(&jobs.file, note));
    log
}
