//! Closes machines that do not work, and opens them again, from version 5 of the rules on.
//!
//! A full disk closes a machine for as long as its borglet reports it. Failed starts close a machine at first only to the
//! user whose tasks have failed, because a path that exists on some machines only looks exactly like a broken machine. The
//! evidence of a second user closes the machine to everyone. Only a start can show that such a machine works again, so it
//! gets tasks on trial after a pause, like a circuit breaker that is half open.
//!
//! Closures are replicated. The evidence is not, and a new leader collects its own.

mod evidence;

use std::collections::BTreeMap;

use cell::borglet::ExitCause;
use cell::ending::{CellFault, EndCause};
use cell::live::closure::{Closure, ClosureChange, ClosureReason};
use cell::live::{DeathCause, Event, ExtendedOp, State, TaskStep, Timestamp, What};
use cell::{MachineId, TaskId};

use self::evidence::{Evidence, Finding};
use crate::{Core, Output};

/// Time between two rounds if there is no urgent news, in milliseconds.
const EVERY_MS: u64 = 500;

/// Bounds of the pause before a trial. Between them, the pause is as long as the machine has been closed. Our choice.
const PAUSE_MS_MIN: u64 = 30_000;
const PAUSE_MS_MAX: u64 = 300_000;

/// Time after which a machine on trial is opened although no task has tried it. Our choice.
const TRIAL_MS_MAX: u64 = 3_600_000;

/// Limits on what a closure stores, so that a page of closed machines fits into a message.
const USER_COUNT_MAX: usize = 8;
const ERROR_CHAR_COUNT_MAX: usize = 200;

/// What a borglet's report says about its machine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Condition {
    pub is_disk_full: bool,
    /// Whether the borglet knows all tasks that the state has on the machine.
    pub has_all_tasks: bool,
}

/// News that changes the closure of a machine.
#[derive(Debug)]
enum News {
    DiskFull,
    /// This reason for a closure no longer holds.
    Over(ClosureReason),
    /// A user's failed starts were not the machine's fault after all.
    Cleared(String),
}

#[derive(Debug, Default)]
pub(crate) struct BrokenMachines {
    evidence: Evidence,
    news: BTreeMap<MachineId, News>,
    /// Steady time of the last round.
    round_ms: u64,
}

impl BrokenMachines {
    /// Takes in the condition that a machine has reported.
    pub(crate) fn heard(&mut self, state: &State, machine: MachineId, condition: Condition) {
        let news = match state.closure(machine).map(|closure| closure.reason) {
            Some(ClosureReason::Recovery) if !condition.has_all_tasks => return,
            Some(ClosureReason::DiskFull) if condition.is_disk_full => return,
            _ if condition.is_disk_full && state.rules() >= 5 => News::DiskFull,
            Some(reason @ (ClosureReason::Recovery | ClosureReason::DiskFull)) => {
                News::Over(reason)
            }
            Some(ClosureReason::FailedStarts | ClosureReason::Other) | None => return,
        };
        self.news.insert(machine, news);
    }

    /// Takes in the events of the entry that has led to this state.
    pub(crate) fn follow(&mut self, state: &State, events: &[Event], steady_ms: u64) {
        for event in events {
            if let What::Updated { job, .. } = &event.what
                && let Some(job) = state.job(job)
            {
                self.evidence.forget_job(job.uid);
            }
            let What::Task { task, step, .. } = &event.what else { continue };
            if let TaskStep::Exited(ExitCause::StartFailed { reason })
            | TaskStep::Died(DeathCause::Failed(ExitCause::StartFailed { reason })) = step
            {
                if let Some(id) = state.task_id(*task) {
                    self.start_failed(state, id, reason, steady_ms);
                }
            } else if (!self.evidence.is_empty() || state.closures().next().is_some())
                && let Some(id) = state.task_id(*task)
            {
                // A short task may end before its start is reported, so any event can bring the news.
                self.note_last_start(state, id);
            }
        }
    }

    fn start_failed(&mut self, state: &State, id: TaskId, error: &str, steady_ms: u64) {
        let Some(run) = state.record(id).last_run() else { return };
        let job = state.job_at(id.job);
        if run.cause == EndCause::CannotStart {
            for machine in self.evidence.blame_job(job.uid) {
                self.news.insert(machine, News::Cleared(job.spec.user.clone()));
            }
        } else if run.cause == EndCause::Fault(CellFault::StartFailed) {
            let closure =
                state.closure(run.machine).filter(|closure| closure.concerns(&job.spec.user));
            if closure.is_none_or(|closure| closure.is_on_trial) {
                self.evidence.start_failed(state, id, run, error, steady_ms);
            }
        }
    }

    fn note_last_start(&mut self, state: &State, id: TaskId) {
        let Some(start) = state.record(id).last_start() else { return };
        let owner = &state.job_at(id.job).spec.user;
        self.evidence.started(owner, start);
        let is_refuted =
            |closure: &Closure| closure.users.contains(owner) && start.placed_at >= closure.since;
        if state.closure(start.machine).is_some_and(is_refuted) {
            self.news.insert(start.machine, News::Over(ClosureReason::FailedStarts));
        }
    }

    /// Returns the closures that have to change. If their proposal is lost, later reports and starts bring the news again.
    fn changes(&mut self, state: &State, now: Timestamp, steady_ms: u64) -> Vec<ClosureChange> {
        let mut changed = BTreeMap::new();
        for (machine, news) in std::mem::take(&mut self.news) {
            changed.insert(machine, after_news(state.closure(machine), news, now));
        }

        if steady_ms >= self.round_ms + EVERY_MS {
            self.round_ms = steady_ms;
            // If most machines fail the same users, the cause is more likely a habit that these users share.
            let closed_count =
                state.closures().filter(|(_, closure)| closure.is_for_everyone).count();
            let mut closable_count =
                (state.machine_counts().0 as usize / 2).saturating_sub(closed_count);
            for finding in self.evidence.findings(state, steady_ms) {
                let closure = changed
                    .entry(finding.machine)
                    .or_insert_with(|| state.closure(finding.machine).cloned());
                add_finding(closure, finding, now, &mut closable_count);
            }
            for (machine, closure) in state.closures() {
                let Some(trial_at) = closure.trial_at.filter(|&at| at <= now) else { continue };
                let goes_on = !closure.is_on_trial || now.since_ms(trial_at) < TRIAL_MS_MAX;
                changed.entry(machine).or_insert_with(|| {
                    goes_on.then(|| Closure { is_on_trial: true, ..closure.clone() })
                });
            }
        }

        changed.retain(|&machine, closure| closure.as_ref() != state.closure(machine));
        changed.into_iter().map(|(machine, closure)| ClosureChange { machine, closure }).collect()
    }
}

fn after_news(closure: Option<&Closure>, news: News, now: Timestamp) -> Option<Closure> {
    match news {
        News::DiskFull => Some(Closure::new(ClosureReason::DiskFull, now)),
        News::Over(reason) => closure.filter(|closure| closure.reason != reason).cloned(),
        News::Cleared(user) => {
            let mut closure = closure?.clone();
            if closure.users.remove(&user) {
                closure.is_for_everyone &= closure.users.len() > 1;
            }
            (closure.is_for_everyone || !closure.users.is_empty()).then_some(closure)
        }
    }
}

/// Closes a machine to one more user. `closable_count` is the number of machines that may still be closed to everyone.
fn add_finding(
    closure: &mut Option<Closure>,
    finding: Finding,
    now: Timestamp,
    closable_count: &mut usize,
) {
    let closure = closure.get_or_insert_with(|| Closure {
        is_for_everyone: false,
        ..Closure::new(ClosureReason::FailedStarts, now)
    });
    if closure.reason != ClosureReason::FailedStarts {
        return;
    }
    if closure.users.len() < USER_COUNT_MAX {
        closure.users.insert(finding.user);
    }
    closure.error = Some(finding.error.chars().take(ERROR_CHAR_COUNT_MAX).collect());
    if closure.users.len() > 1 && !closure.is_for_everyone && *closable_count > 0 {
        closure.is_for_everyone = true;
        *closable_count -= 1;
    }
    pause(closure, now);
}

/// Keeps tasks away from a machine until its next trial.
fn pause(closure: &mut Closure, now: Timestamp) {
    closure.is_on_trial = false;
    closure.trial_at =
        Some(now.plus_ms(now.since_ms(closure.since).clamp(PAUSE_MS_MIN, PAUSE_MS_MAX)));
}

impl Core {
    pub(crate) fn closure_round(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        let Some(leader) = &mut self.leader else { return };
        let changes = leader.broken_machines.changes(&self.state, now, leader.clock.steady_ms());
        if !changes.is_empty() {
            self.propose(now, ExtendedOp::Close(changes).into(), out);
        }
    }
}
