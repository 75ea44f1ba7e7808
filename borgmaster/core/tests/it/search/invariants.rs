//! What has to hold after every step, whatever users ask for.

use std::collections::{BTreeMap, BTreeSet};

use borgmaster_core::ask::{queue, why_at};
use cell::borglet::{Incarnation, TaskKey};
use cell::live::{
    Amounts, Command, DeathCause, Entry, GRACE_MS_MAX_IN_THE_WAY, JobRecord, Op, Phase, Request,
    State, Timestamp,
};
use cell::queue::Rack;
use cell::{Band, JobId, TaskId};

use super::room::{could_start, tasks, tenants};
use crate::local::Local;

/// Time in which the master has to use free room: a few of its rounds.
const REACTION_MS: u64 = 8_000;

/// Time for which unpaid work may hold up paid work: a task waits once for the room that it was given, and once for its
/// victims.
const GRACE_MS: u64 = 2 * GRACE_MS_MAX_IN_THE_WAY + 2 * REACTION_MS;

/// The ways in which the invariants were seen to break, by invariant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Breach {
    QuotaByOldVersion,
    QuotaByStoppingTask,
    QuotaOtherwise,
    ChargedBeyondQuota,
    BeyondMaxRunning,
    AdmittedLate,
    DelayedByJobWithoutLimits,
    DelayedByOtherUnpaidWork,
    AssignedBesideRoom,
    PendingBesideRoom,
    GangWithoutFinishedRank,
    GangInPart,
    GangOfAnotherSize,
}

/// What the invariants remember, and what they have found.
#[derive(Default)]
pub(super) struct Invariants {
    /// The highest grants so far: what was admitted goes on when a grant shrinks.
    granted: BTreeMap<(String, Band), Amounts>,
    /// What each account was charged at the last step.
    charged: BTreeMap<(String, Band), Amounts>,
    /// Since when a task could start, as things are and if no unpaid work was there.
    could_start_since: [BTreeMap<TaskKey, Timestamp>; 2],
    /// Tasks that had no reason to wait at the last look. Theirs may have ended just then, so a second look decides.
    suspects: BTreeSet<(TaskKey, usize)>,
    /// The placements that have run so far, each with its job's size at its start. One that returns is not a new start.
    started: BTreeMap<Incarnation, u32>,
    pub breaches: BTreeMap<Breach, String>,
}

fn band(state: &State, job: JobId) -> Band {
    state.cell().job(job).priority.band()
}

fn is_paid(state: &State, id: TaskId) -> bool {
    band(state, id.job) > Band::Free && Amounts::of(&state.record(id).limit) != Amounts::default()
}

/// Whether quota pays for every task that a job has or may get.
fn is_all_paid(state: &State, job: JobId) -> bool {
    state.paid_band(job) > Band::Free
        && tasks(state).filter(|it| it.job == job).all(|it| is_paid(state, it))
}

fn has_finished(phase: &Phase) -> bool {
    matches!(phase, Phase::Dead { cause: DeathCause::Finished, .. })
}

/// Lists the tasks that have not ended.
fn listed(state: &State) -> String {
    let line = |id: TaskId| {
        let (task, job) = (state.record(id), state.job_at(id.job));
        let (limit, on) = (Amounts::of(&task.limit), task.phase.place().map(|it| it.on));
        let (name, phase, priority) = (state.task_name(id), task.phase.name(), job.spec.priority);
        format!(
            "  {name} {phase} {on:?}, priority {priority}, {} m, {} B, {} mGPU",
            limit.cpu_milli, limit.ram_bytes, limit.gpu_milli
        )
    };
    let living = tasks(state).filter(|&it| !matches!(state.record(it).phase, Phase::Dead { .. }));
    living.map(line).collect::<Vec<_>>().join("\n")
}

impl Invariants {
    pub(super) fn check(&mut self, local: &Local) {
        self.check_quota(local.state());
        self.check_charges(local.state());
        self.check_admission(local.state());
        self.check_starts(local.state());
        self.check_waits(local);
    }

    fn breach(&mut self, state: &State, breach: Breach, text: impl FnOnce() -> String) {
        self.breaches
            .entry(breach)
            .or_insert_with(|| format!("at {} ms: {}\n{}", state.now().0, text(), listed(state)));
    }

    /// No charge grows beyond the present grant, whether its tasks have places or not.
    fn check_charges(&mut self, state: &State) {
        for quota in state.quotas() {
            let now = state.quota_used(&quota.user, quota.band);
            let before = self.charged.insert((quota.user.clone(), quota.band), now);
            let allowed = quota.amounts.most(before.unwrap_or_default());
            if now.exceeds(&allowed).is_some() {
                self.breach(state, Breach::ChargedBeyondQuota, || {
                    format!("{quota:?}: from {before:?} to {now:?}")
                });
            }
        }
    }

    /// Nothing waits for quota that it could have: a refused request, after which the state looks again, admits nothing.
    fn check_admission(&mut self, state: &State) {
        if !tasks(state).any(|id| state.quota_wait(id).is_some()) {
            return;
        }
        let request =
            Request { user: "eve".to_owned(), session: 0, sequence: 1, answered_below: 0 };
        let op = Op::Undo { job: "none".to_owned() };
        let entry =
            Entry { at: state.now(), commands: vec![Command { request: Some(request), op }] };
        let changes = state.clone().apply(state.index() + 1, &entry).changes;
        if !changes.is_empty() {
            self.breach(state, Breach::AdmittedLate, || format!("{changes:?}"));
        }
    }

    /// What a user's tasks hold is within the quota that admitted them.
    fn check_quota(&mut self, state: &State) {
        for quota in state.quotas() {
            let highest = self.granted.entry((quota.user.clone(), quota.band)).or_default();
            *highest = highest.most(quota.amounts);
        }
        let mut all: BTreeMap<(String, Band), Vec<TaskId>> = BTreeMap::new();
        for id in tenants(state).into_iter().map(|it| it.id).filter(|&it| is_paid(state, it)) {
            all.entry((state.job_at(id.job).spec.user.clone(), band(state, id.job)))
                .or_default()
                .push(id);
        }
        for (account, ids) in all {
            let granted = self.granted.get(&account).copied().unwrap_or_default();
            let exceeds = |without: &dyn Fn(TaskId) -> bool| {
                let held = ids
                    .iter()
                    .filter(|it| !without(**it))
                    .map(|&it| Amounts::of(&state.record(it).limit));
                held.sum::<Amounts>().exceeds(&granted).is_some()
            };
            let is_gone = |id: TaskId| id.position >= state.job_at(id.job).spec.count;
            let is_old = |id: TaskId| state.job_at(id.job).is_outdated(state.record(id));
            let breach = match () {
                () if !exceeds(&|_| false) => continue,
                () if !exceeds(&is_gone) => Breach::QuotaByStoppingTask,
                () if !exceeds(&is_old) => Breach::QuotaByOldVersion,
                () => Breach::QuotaOtherwise,
            };
            let names = || ids.iter().map(|&it| state.task_name(it)).collect::<Vec<_>>();
            self.breach(state, breach, || {
                format!("{:?} of {account:?} hold more than {granted:?}", names())
            });
        }
    }

    /// A gang's tasks start together and with one size, and those of a sweep only within its limit.
    fn check_starts(&mut self, state: &State) {
        for (_, job) in state.jobs() {
            let running = (0..).zip(&job.tasks).filter_map(|(index, task)| {
                let Phase::Running { place, .. } = task.phase else { return None };
                Some((index, place.incarnation))
            });
            let running: Vec<(u32, Incarnation)> = running.collect();
            let new_count = running.iter().filter(|it| !self.started.contains_key(&it.1)).count();
            for (_, incarnation) in &running {
                self.started.entry(*incarnation).or_insert(job.spec.count);
            }
            let size_of = |incarnation: &Incarnation| self.started[incarnation];
            if let Some(breach) = gang_breach(job, &running, new_count, size_of) {
                self.breach(state, breach, || format!("of {}, {running:?} run", job.name()));
            }
            let is_new = |it: &cell::live::TaskRecord| {
                it.phase.place().is_some_and(|it| it.since == state.now())
            };
            let most = job.spec.run.extended().max_running.unwrap_or(u32::MAX) as usize;
            if running.len() > most && new_count > 0 && job.tasks.iter().any(is_new) {
                self.breach(state, Breach::BeyondMaxRunning, || {
                    format!("of {}, {running:?} run", job.name())
                });
            }
        }
    }

    /// No task waits beside free room, and no paid task for long because of unpaid work.
    fn check_waits(&mut self, local: &Local) {
        let (state, now) = (local.state(), local.now());
        let all = tenants(state);
        let paid: Vec<_> = all.iter().copied().filter(|it| is_paid(state, it.id)).collect();
        let before = std::mem::take(&mut self.could_start_since);
        for unit in waiting_units(state, now) {
            let (id, key) = (unit[0], state.key(unit[0]));
            let could = [
                could_start(state, &unit, all.clone()),
                is_all_paid(state, id.job) && could_start(state, &unit, paid.clone()),
            ];
            for at in [0, 1].into_iter().filter(|&at| could[at]) {
                let mut since = before[at].get(&key).copied().unwrap_or(now);
                let is_suspect = self.suspects.remove(&(key, at)) && since < now;
                let patience_ms =
                    if is_suspect { REACTION_MS / 2 } else { [REACTION_MS, GRACE_MS][at] };
                let mut stays_suspect = is_suspect;
                if now.since_ms(since) > patience_ms + pause_of_discipline_ms(state, id.job) {
                    let policy = local.master.core.policy();
                    let said = why_at(state, now, &state.task_name(id), &policy, 1).unwrap().text;
                    let breach = if at == 0 {
                        beside_room(state, id, &said)
                    } else {
                        delayed(state, now, id)
                    };
                    if let Some(breach) = breach.filter(|_| is_suspect) {
                        let rows = queue(state, now, &policy, 1)
                            .jobs
                            .into_iter()
                            .map(|it| (it.job, it.reason));
                        self.breach(state, breach, || {
                            format!("{said}\nqueue: {:?}", rows.collect::<Vec<_>>())
                        });
                    }
                    (since, stays_suspect) = (now, breach.is_some());
                }
                self.suspects.extend(stays_suspect.then_some((key, at)));
                self.could_start_since[at].insert(key, since);
            }
        }
    }
}

/// Returns the time for which a discipline leaves room unused by its design: Slurm backfills at intervals.
fn pause_of_discipline_ms(state: &State, job: JobId) -> u64 {
    let is_slurm = state.queue_settings().discipline.as_deref() == Some("slurm");
    if is_slurm && state.is_queued(job) { 30_000 } else { 0 }
}

fn beside_room(state: &State, id: TaskId, said: &str) -> Option<Breach> {
    let is_held_back =
        ["would delay a reservation", "lets it overtake no job"].iter().any(|it| said.contains(it));
    let is_assigned = state.task_place(id).is_some();
    (!is_held_back).then_some(if is_assigned {
        Breach::AssignedBesideRoom
    } else {
        Breach::PendingBesideRoom
    })
}

/// A discipline may hold a paid task back for another paid one, and for no other.
fn delayed(state: &State, now: Timestamp, id: TaskId) -> Option<Breach> {
    let priority = |job: JobId| state.cell().job(job).priority;
    let waiting =
        state.waiting().filter(|&it| state.is_eligible(it, now)).filter_map(|it| state.task_id(it));
    let has_discipline = state.queue_settings().discipline.is_some() && state.is_queued(id.job);
    let ahead =
        waiting.filter(|it| *it != id && !(it.job == id.job && state.job_at(id.job).spec.run.gang));
    let ahead = ahead.map(|it| it.job).filter(|&it| has_discipline && state.is_queued(it));
    let ahead: BTreeSet<JobId> = ahead.filter(|&it| priority(it) >= priority(id.job)).collect();
    let breach = if ahead.is_empty() {
        Breach::DelayedByOtherUnpaidWork
    } else {
        Breach::DelayedByJobWithoutLimits
    };
    ahead.iter().all(|&it| state.paid_band(it) == Band::Free).then_some(breach)
}

fn gang_breach(
    job: &JobRecord,
    running: &[(u32, Incarnation)],
    new_count: usize,
    size_of: impl Fn(&Incarnation) -> u32,
) -> Option<Breach> {
    let (count, run) = (job.spec.count, &job.spec.run);
    let finished_count =
        job.tasks.iter().take(count as usize).filter(|it| has_finished(&it.phase)).count();
    let has_first = || running[0].0 == 0 || has_finished(&job.tasks[0].phase);
    // Tasks beyond a minimum join the others, and may come after the end of those.
    let is_whole = || match run.gang_min.filter(|&it| it < count) {
        Some(least) => running.len() + finished_count >= least as usize && has_first(),
        None => new_count == count as usize,
    };
    match () {
        () if !run.gang => None,
        () if running.iter().any(|it| size_of(&it.1) != count) => Some(Breach::GangOfAnotherSize),
        () if new_count == 0 || is_whole() => None,
        () if finished_count > 0 => Some(Breach::GangWithoutFinishedRank),
        () => Some(Breach::GangInPart),
    }
}

/// Returns what waits for nothing but room: single tasks, and gangs of which none runs.
fn waiting_units(state: &State, now: Timestamp) -> Vec<Vec<TaskId>> {
    let waits = |id: &TaskId| {
        matches!(state.record(*id).phase, Phase::Assigned(_))
            || state.is_eligible(state.key(*id), now)
    };
    let mut units = Vec::new();
    for (slot, job) in state.jobs() {
        let own = (0..).take(job.tasks.len()).map(|position| TaskId { job: slot, position });
        let living: Vec<TaskId> =
            own.filter(|&it| !matches!(state.record(it).phase, Phase::Dead { .. })).collect();
        // First fit finds room for a gang whenever there is some only if its tasks are alike and may go to any rack.
        let needs =
            |id: TaskId| (state.record(id).limit, state.home(id), state.record(id).avoid.clone());
        let is_plain = || {
            job.spec.run.gang_rack != Some(Rack::Required)
                && living.iter().all(|&it| needs(it) == needs(living[0]))
        };
        if !job.spec.run.gang {
            units.extend(living.into_iter().filter(waits).map(|it| vec![it]));
        } else if !living.is_empty() && living.iter().all(waits) && is_plain() {
            units.push(living);
        }
    }
    units
}
