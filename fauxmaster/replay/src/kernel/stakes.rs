//! What each task stands to lose, as the scheduler sees it.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use cell::TaskId;
use scheduler::Snapshot;
use scheduler::state::stakes::{Activity, Setback, Stake, Stakes};
use traces_model::history::TaskNumber;

use super::Setup;
use super::tasks::{Phase, Task, Tasks};
use super::work::{Unsaved, WorkCounter};
use crate::options::AfterEviction;

/// The time after which a task that has chosen to wait decides again. Our choice: it keeps the passes over a long queue short.
const REVIEW_EVERY_MS: u64 = 60_000;

/// The master looks at all waiting tasks once per second.
const MASTER_REVIEW_EVERY_MS: u64 = 1000;

/// The stakes that the kernel shares with the scheduler's snapshot.
#[derive(Debug, Default)]
pub(super) struct SharedStakes {
    has_master_rules: bool,
    now_ms: AtomicU64,
    victim_moves_left: AtomicUsize,
    /// The tasks that wait or run, by the index of their job and then by their position.
    tasks: RwLock<Vec<BTreeMap<u32, Stake>>>,
}

impl SharedStakes {
    /// Gives a snapshot the stakes, if the policy reads them.
    pub(super) fn attach(setup: &Setup<'_>, snapshot: &mut Snapshot<'_>) -> Option<Arc<Self>> {
        let is_read = setup.scenario.has_rules_6 || setup.options.policy.abilities().weighs_losses;
        if !setup.has_policy() || !is_read {
            return None;
        }
        let stakes =
            Arc::new(Self { has_master_rules: setup.scenario.has_master_rules, ..Self::default() });
        stakes.set_time(setup.history.begin_us);
        snapshot.set_stakes(Some(Arc::clone(&stakes) as _));
        Some(stakes)
    }

    pub(super) fn set_time(&self, now_us: u64) {
        self.now_ms.store(now_us / 1000, Ordering::Relaxed);
    }

    pub(super) fn allow_victim_moves(&self, count: usize) {
        // Under the master's rules, a victim gets a new place only after it has stopped.
        let count = if self.has_master_rules { 0 } else { count };
        self.victim_moves_left.store(count, Ordering::Relaxed);
    }

    pub(super) fn show(
        &self,
        setup: &Setup<'_>,
        tasks: &Tasks<'_>,
        number: TaskNumber,
        work: Option<&WorkCounter>,
    ) {
        let Setup { history, scenario, .. } = setup;
        let id = tasks.id(number);
        let gang = setup.gang(id);
        let restarts = setup.options.after_eviction == AfterEviction::Restart
            && scenario.has_progress(history, id.job);
        let resumes = !restarts || scenario.checkpoint_every_us.is_some();
        let may_move = gang.is_none() && !history.cell.job(id.job).tied_to_machines;

        let stake = Stake {
            activity: activity(&tasks[number], work),
            checkpoint_every_ms: scenario
                .checkpoint_every_us
                .and_then(|us| NonZeroU64::new(us.get().div_ceil(1000))),
            eviction: Setback {
                discards_work: restarts && !(self.has_master_rules && history.is_service(id.job)),
                pause_ms: if resumes { scenario.queueing.preemption_us / 1000 } else { 0 },
            },
            migration: scenario.migration.filter(|_| may_move).map(|migration| Setback {
                discards_work: scenario.move_restarts(history, id.job),
                pause_ms: migration.cost_us / 1000,
            }),
            gang_min: gang.map_or(0, |gang| gang.min.unwrap_or(u32::MAX)),
        };

        let mut jobs = self.tasks.write().unwrap_or_else(PoisonError::into_inner);
        if jobs.len() <= id.job.index() {
            jobs.resize_with(id.job.index() + 1, BTreeMap::new);
        }
        jobs[id.job.index()].insert(id.position, stake);
    }

    pub(super) fn hide(&self, task: TaskId) {
        let mut jobs = self.tasks.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(of_job) = jobs.get_mut(task.job.index()) {
            of_job.remove(&task.position);
            if of_job.is_empty() {
                // An emptied map would keep its last node for the rest of the replay.
                *of_job = BTreeMap::new();
            }
        }
    }
}

fn activity(task: &Task, work: Option<&WorkCounter>) -> Activity {
    match task.phase() {
        Phase::Waiting { since_us } => Activity::Waiting { since_ms: since_us / 1000 },
        Phase::Running { since_us, .. } => {
            let progress = &task.progress;
            let at_speed_1 = Unsaved {
                since_us: since_us + progress.pause_left_us(),
                time_us: progress.active_us(),
            };
            let unsaved = work.map_or(at_speed_1, |work| work.unsaved(progress));
            // Rounding the difference gives the same answer whenever the work was last counted.
            let since_ms = unsaved.since_us / 1000;
            Activity::Working {
                started_ms: since_us / 1000,
                since_ms,
                unsaved_ms: since_ms - unsaved.since_us.saturating_sub(unsaved.time_us) / 1000,
            }
        }
        Phase::Absent
        | Phase::Held
        | Phase::Starting { .. }
        | Phase::Stranded { .. }
        | Phase::Between
        | Phase::Gone => Activity::Idle,
    }
}

impl Stakes for SharedStakes {
    fn now_ms(&self) -> u64 {
        self.now_ms.load(Ordering::Relaxed)
    }

    fn of(&self, task: TaskId) -> Stake {
        let jobs = self.tasks.read().unwrap_or_else(PoisonError::into_inner);
        let job = jobs.get(task.job.index());
        job.and_then(|job| job.get(&task.position)).copied().unwrap_or_default()
    }

    fn review_every_ms(&self) -> u64 {
        if self.has_master_rules { MASTER_REVIEW_EVERY_MS } else { REVIEW_EVERY_MS }
    }

    fn victim_moves_left(&self) -> usize {
        self.victim_moves_left.load(Ordering::Relaxed)
    }
}
