//! Collects the evidence that starts fail on a machine although they succeed on others.
//!
//! A failed start is only a *suspicion*. It is *confirmed* when a task of the same job, placed at the same time or later,
//! starts on a machine where the job has not failed. A job with a wrong path starts nowhere, and so confirms nothing.

use std::collections::{BTreeMap, BTreeSet};

use cell::live::past::{LastRun, Start};
use cell::live::{State, Timestamp};
use cell::{MachineId, TaskId};

/// Number of confirmed failures of one user's tasks that close a machine. One is enough to end a trial. Our choice.
const CONFIRMED_COUNT_MIN: u32 = 3;

/// Time before a suspicion is judged, in which the other machines report how the same job has fared there.
const JUDGE_AFTER_MS: u64 = 1_000;

/// Time after which evidence that was not renewed is forgotten.
const KEEP_MS: u64 = 3_600_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Case {
    machine: MachineId,
    job: u64,
}

/// The failed starts of one job on one machine.
#[derive(Debug)]
struct Suspicion {
    owner: String,
    error: String,
    failure_count: u32,
    first_placed_at: Timestamp,
    /// Steady time of the first failure.
    first_ms: u64,
    /// Steady time of the latest failure.
    latest_ms: u64,
    is_confirmed: bool,
    /// Whether the machine was on trial for the owner at the latest failure.
    is_from_trial: bool,
}

/// The finding that a machine does not work for a user.
#[derive(Debug)]
pub(super) struct Finding {
    pub machine: MachineId,
    pub user: String,
    pub error: String,
}

#[derive(Debug, Default)]
pub(super) struct Evidence {
    suspicions: BTreeMap<Case, Suspicion>,
    /// The suspicions that have led to a finding, for as long as their jobs live.
    used: BTreeSet<Case>,
    /// Jobs with a task that no machine could start. Their failures say nothing about machines.
    faulty_jobs: BTreeSet<u64>,
}

impl Evidence {
    pub(super) fn is_empty(&self) -> bool {
        self.suspicions.is_empty()
    }

    pub(super) fn start_failed(
        &mut self,
        state: &State,
        id: TaskId,
        run: &LastRun,
        error: &str,
        steady_ms: u64,
    ) {
        let job = state.job_at(id.job);
        if self.faulty_jobs.contains(&job.uid) || state.has_homes(id.job) {
            return;
        }
        let case = Case { machine: run.machine, job: job.uid };
        let suspicion = self.suspicions.entry(case).or_insert_with(|| Suspicion {
            owner: job.spec.user.clone(),
            error: error.to_owned(),
            failure_count: 0,
            first_placed_at: run.placed_at,
            first_ms: steady_ms,
            latest_ms: steady_ms,
            is_confirmed: false,
            is_from_trial: false,
        });
        suspicion.failure_count += 1;
        suspicion.latest_ms = steady_ms;
        suspicion.is_from_trial = state
            .closure(run.machine)
            .is_some_and(|closure| closure.is_on_trial && closure.concerns(&job.spec.user));
    }

    /// Drops the suspicions that a successful start of their owner's refutes.
    pub(super) fn started(&mut self, owner: &str, start: Start) {
        let machine = start.machine;
        let cases = Case { machine, job: 0 }..=Case { machine, job: u64::MAX };
        let is_refuted = |_: &Case, suspicion: &mut Suspicion| {
            suspicion.owner == owner && start.placed_at >= suspicion.first_placed_at
        };
        self.suspicions.extract_if(cases, is_refuted).for_each(drop);
    }

    /// Forgets a job's failures, because its next starts will be those of another version.
    pub(super) fn forget_job(&mut self, job: u64) {
        self.suspicions.retain(|case, _| case.job != job);
        self.faulty_jobs.remove(&job);
    }

    /// Notes that a job has a task that no machine could start. Returns the machines that were blamed because of this job.
    pub(super) fn blame_job(&mut self, job: u64) -> Vec<MachineId> {
        if !self.faulty_jobs.insert(job) {
            return Vec::new();
        }
        self.suspicions.retain(|case, _| case.job != job);
        self.used.extract_if(.., |case| case.job == job).map(|case| case.machine).collect()
    }

    /// Returns the machines against which there is enough evidence by now, and uses that evidence up.
    pub(super) fn findings(&mut self, state: &State, steady_ms: u64) -> Vec<Finding> {
        self.confirm(state, steady_ms);
        let lives = |job: u64| state.job_of(job).is_some_and(|record| record.ended.is_none());
        self.faulty_jobs.retain(|&job| lives(job));
        self.used.retain(|case| lives(case.job));
        self.suspicions.retain(|case, suspicion| {
            let may_count = suspicion.is_confirmed
                || lives(case.job)
                || steady_ms < suspicion.first_ms + JUDGE_AFTER_MS;
            may_count && steady_ms < suspicion.latest_ms + KEEP_MS
        });

        let mut counts: BTreeMap<(MachineId, String), u32> = BTreeMap::new();
        for (case, suspicion) in
            self.suspicions.iter().filter(|(_, suspicion)| suspicion.is_confirmed)
        {
            *counts.entry((case.machine, suspicion.owner.clone())).or_default() +=
                suspicion.failure_count;
        }
        let is_enough = |case: &Case, suspicion: &mut Suspicion| {
            let ends_trial = suspicion.is_from_trial && state.closure(case.machine).is_some();
            suspicion.is_confirmed
                && (ends_trial
                    || counts[&(case.machine, suspicion.owner.clone())] >= CONFIRMED_COUNT_MIN)
        };
        let mut findings = Vec::new();
        for (case, suspicion) in self.suspicions.extract_if(.., is_enough) {
            self.used.insert(case);
            findings.push(Finding {
                machine: case.machine,
                user: suspicion.owner,
                error: suspicion.error,
            });
        }
        findings
    }

    fn confirm(&mut self, state: &State, steady_ms: u64) {
        let mut starts_by_job = BTreeMap::new();
        let mut confirmed = Vec::new();
        for (&case, suspicion) in &self.suspicions {
            if suspicion.is_confirmed || steady_ms < suspicion.first_ms + JUDGE_AFTER_MS {
                continue;
            }
            let starts =
                starts_by_job.entry(case.job).or_insert_with(|| latest_starts(state, case.job));
            let is_recent = |placed_at: &Timestamp| *placed_at >= suspicion.first_placed_at;
            let works_here = starts.get(&case.machine).is_some_and(is_recent);
            let works_elsewhere = starts.iter().any(|(&machine, placed_at)| {
                is_recent(placed_at) && !self.suspicions.contains_key(&Case { machine, ..case })
            });
            if works_elsewhere && !works_here {
                confirmed.push(case);
            }
        }
        for case in confirmed {
            self.suspicions.entry(case).and_modify(|suspicion| suspicion.is_confirmed = true);
        }
    }
}

/// Returns, for each machine, the time of the latest placement in which a task of a job was started there.
fn latest_starts(state: &State, job: u64) -> BTreeMap<MachineId, Timestamp> {
    let mut latest = BTreeMap::new();
    let tasks = state.job_of(job).into_iter().flat_map(|record| &record.tasks);
    for start in tasks.filter_map(|task| task.last_start()) {
        let placed_at = latest.entry(start.machine).or_insert(start.placed_at);
        *placed_at = start.placed_at.max(*placed_at);
    }
    latest
}
