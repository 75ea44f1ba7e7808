//! What a job table tells beside the workload.

use std::borrow::Cow;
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
    kept: &[u32],
    leaders: &[u32],
    dependencies: &Dependencies,
    origin_us: u64,
    examiner: &mut Examiner,
) -> BatchLog {
    let mut log = BatchLog { origin_us, ..BatchLog::default() };
    let has_accounts = jobs.accounts.all.len() > 1;
    // The rows of a service start one by one.
    let is_of_service = |job: &JobRow| job.service > 0 && !job.is_component;
    let has_schedule = jobs.has_waits && !jobs.rows.iter().any(|job| is_of_service(&job));

    let (mut account_of, mut profiles) = (Vec::new(), Vec::new());
    let (mut starts, mut ran_count) = (Vec::new(), 0);
    for position in kept.iter().map(|&position| position as usize) {
        let (job, leader) = (jobs.rows.get(position), leaders[position] as usize);
        let id = leader as u64 + 1;
        account_of.extend(has_accounts.then_some((id, job.account)));

        let of_leader =
            if leader == position { profile(&job) } else { profile(&jobs.rows.get(leader)) };
        profiles.extend((of_leader != Profile::default()).then_some((id, of_leader)));
        if job.kind != of_leader.kind {
            let rows = "rows of another kind than their job's first, whose kind they get";
            jobs.remark(examiner, FindingKind::ClippedValue, rows, &job);
        }

        if jobs.has_waits && !is_of_service(&job) && job.run() != Run::Never && leader == position {
            ran_count += 1;
            let end_us =
                |other: Cow<'_, JobRow>| other.end.or_else(|| Some(other.start? + other.duration?));
            let ends_us =
                dependencies.before(position).filter_map(|other| end_us(jobs.rows.get(other)));
            if let Some((submit_us, start_us)) =
                job.submit.zip(job.start).filter(|_| job.start >= job.submit)
            {
                let waited_us = start_us.saturating_sub(ends_us.fold(submit_us, u64::max));
                starts.push(Start::new(id, start_us - origin_us, waited_us));
            }
        }
    }

    if has_accounts {
        log.accounts = jobs.accounts.all.clone().into();
        log.account_of = BTreeMap::from_iter(account_of).into();
    }
    if !profiles.is_empty() {
        log.kinds = jobs.kinds.all.clone().into();
        log.profiles = BTreeMap::from_iter(profiles).into();
    }
    match log.set_starts(starts, ran_count) {
        _ if !has_schedule => log.loosen_starts(),
        Some(note) => examiner.tell(&jobs.file, note),
        None => {}
    }
    if jobs.has_waits && !dependencies.is_empty() {
        let unhindered_us = dependencies.unhindered_us(jobs, origin_us);
        let loose = |start: &Start| {
            let row = usize::try_from(start.job - 1).expect("an id follows from a position");
            Start::new(start.job, start.at_us, start.at_us.saturating_sub(unhindered_us[row]))
        };
        log.loose_starts = log.starts.iter().chain(log.loose_starts.iter()).map(loose).collect();
    }
    log
}

fn profile(job: &JobRow) -> Profile {
    Profile {
        kind: job.kind,
        task_counts: job.bounds.map(|[least, most]| [least, job.tasks, most]),
        unit: if job.steps.is_some() { WorkUnit::Steps } else { WorkUnit::Time },
    }
}
