//! One queue in one pass, as a discipline sees it.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use cell::UserId;

use super::backfill::Order;
use super::calendar::View;
use super::fit::{Room, capacity, open_rows, plus};
use super::jobs::{JobQueue, Level, LevelKey, Queued};
use super::{QueueSettings, Schedule, Ticket};
use crate::stage::{LargestFirst, Planner, Step};
use crate::state::snapshot::Snapshot;

/// The jobs of one priority in one partition, and what a discipline may do with them. Whatever it does, gangs stay
/// whole, tasks fit, and no start delays a reservation.
pub struct Round<'r, 'a, 'c> {
    pub(super) queue: &'r mut JobQueue,
    pub(super) placer: &'r mut (dyn Planner<'c> + 'a),
    pub(super) steps: &'r mut Vec<Step>,
    pub(super) key: LevelKey,
    pub(super) view: View,
    /// Whether nothing more may start in the partition.
    pub(super) is_blocked: bool,
    /// The rows that the job which is being started may not use.
    pub(super) barred_rows: Vec<usize>,
    /// Jobs of which the first that has a plan gets a reservation, as soon as another job could delay it.
    pub(super) to_protect: Vec<Queued>,
    /// Whether the first waiting jobs follow those.
    pub(super) protects_first: bool,
    pub(super) known: Known,
    capacity: OnceCell<Room>,
}

/// Sums that hold until a task or a reservation comes or goes.
#[derive(Debug, Default)]
pub(super) struct Known {
    pub free: Option<Room>,
    /// For rows of the calendar, each time at which the room falls to a new low.
    pub lows: BTreeMap<usize, Vec<(u64, Room)>>,
}

impl std::fmt::Debug for Round<'_, '_, '_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Round").field("view", &self.view).finish_non_exhaustive()
    }
}

impl<'r, 'a, 'c> Round<'r, 'a, 'c> {
    pub(super) fn new(
        queue: &'r mut JobQueue,
        placer: &'r mut (dyn Planner<'c> + 'a),
        steps: &'r mut Vec<Step>,
        key: LevelKey,
        is_blocked: bool,
    ) -> Self {
        let (now_ms, priority) = (queue.now_ms, key.0.0);
        let view =
            View { now_ms, priority, has_victims: queue.lowest.is_some_and(|it| it < priority) };
        let (to_protect, protects_first, known, capacity) = Default::default();
        Self {
            queue,
            placer,
            steps,
            key,
            view,
            is_blocked,
            barred_rows: Vec::new(),
            to_protect,
            protects_first,
            known,
            capacity,
        }
    }

    /// Returns the partition if it is blocked.
    pub(super) fn finish(mut self) -> Option<usize> {
        if self.keeps_protection() {
            self.settle_protection();
        }
        self.is_blocked.then_some(self.key.1)
    }

    /// Whether the protected job needs its reservation after the round, against other queues, migration or the optimizer.
    pub(super) fn keeps_protection(&self) -> bool {
        let has_refused = !(self.queue.refused.is_empty() && self.queue.refused_gangs.is_empty());
        self.queue.levels.len() > 1 || has_refused || self.queue.migrates
    }

    /// Returns the tasks of a job, the largest first.
    #[must_use]
    pub fn tasks(&self, job: Queued) -> &[cell::TaskId] {
        &self.queue.entry(job).tasks
    }

    /// Returns the machines, and the tasks on them.
    #[must_use]
    pub fn snapshot(&self) -> &Snapshot<'c> {
        self.placer.snapshot()
    }

    pub(super) fn level(&self) -> &Level {
        &self.queue.levels[&self.key]
    }

    /// Returns the time.
    #[must_use]
    pub fn now_ms(&self) -> u64 {
        self.view.now_ms
    }

    /// Returns the settings.
    #[must_use]
    pub fn settings(&self) -> &QueueSettings {
        &self.queue.settings
    }

    /// Returns all waiting jobs in their order.
    #[must_use]
    pub fn waiting(&self) -> Vec<Queued> {
        let mut turns: Vec<_> = self.level().classes.values().flatten().collect();
        turns.sort_unstable();
        if self.queue.takes_turns {
            if let Some(rota) = &self.queue.rota {
                let cell = self.snapshot().cell;
                turns
                    .sort_by_cached_key(|turn| rota.last_turn(cell.job(self.tasks(turn.3)[0].job)));
            }
            // Users take turns in the order of their first jobs.
            let mut users = BTreeMap::new();
            turns.sort_by_cached_key(|turn| {
                let next = users.len();
                let (count, rank) = users.entry(self.queue.entry(turn.3).user).or_insert((0, next));
                *count += 1;
                (*count, *rank)
            });
        }
        turns.into_iter().map(|turn| turn.3).collect()
    }

    /// Returns all waiting jobs in the order of a key.
    #[must_use]
    pub fn waiting_by(&self, key: impl Fn(&Self, Queued) -> f64) -> Vec<Queued> {
        let mut jobs: Vec<_> = self.waiting().into_iter().map(|id| (key(self, id), id)).collect();
        jobs.sort_by(|a, b| a.0.total_cmp(&b.0));
        jobs.into_iter().map(|it| it.1).collect()
    }

    /// Returns the running and the waiting jobs in their order.
    #[must_use]
    pub fn all(&self) -> Vec<Queued> {
        let waiting = self.level().classes.values().flatten().map(|turn| turn.3);
        let mut all: Vec<Queued> = self.level().running.iter().copied().chain(waiting).collect();
        all.sort_unstable_by_key(|&id| self.queue.entry(id).turn);
        all
    }

    /// Whether a job runs.
    #[must_use]
    pub fn is_running(&self, job: Queued) -> bool {
        self.queue.entry(job).started_ms.is_some()
    }

    /// Returns a job's ticket, with its times as of now.
    #[must_use]
    pub fn ticket(&self, job: Queued) -> Ticket {
        let entry = self.queue.entry(job);
        let run_ms = entry.started_ms.map_or(0, |it| self.now_ms().saturating_sub(it));
        let left_ms = entry.ticket.left_ms.map(|it| it.saturating_sub(run_ms));
        Ticket { left_ms, ran_ms: entry.ticket.ran_ms + run_ms, ..entry.ticket }
    }

    /// Sets [`Ticket::mark`].
    pub fn set_mark(&mut self, job: Queued, mark: u64) {
        self.queue.entry_mut(job).ticket.mark = Some(mark);
    }

    /// Returns a job's GPUs, or its cores if it has none, in thousandths.
    #[must_use]
    pub fn width(&self, job: Queued) -> u64 {
        let total = self.queue.entry(job).shape.total;
        total[if total[3] > 0 { 3 } else { 0 }].unsigned_abs()
    }

    /// Returns the dominant share of the cell that the running jobs of a job's user hold, over the user's weight.
    #[must_use]
    pub fn share(&self, job: Queued) -> f64 {
        let user = self.queue.entry(job).user;
        let held = self.queue.accounts.get(&user).map_or([0; 6], |it| it.held);
        self.dominant(user, [held[0], held[1], held[3]].map(|it| it as f64))
    }

    /// Returns the same for the user's past usage, in milliseconds of the whole cell.
    #[must_use]
    pub fn usage(&self, job: Queued) -> f64 {
        let user = self.queue.entry(job).user;
        self.dominant(user, self.queue.usage(user).amounts())
    }

    /// Returns the capacity of all open machines.
    pub(super) fn capacity(&self) -> &Room {
        let snapshot = self.snapshot();
        self.capacity.get_or_init(|| {
            open_rows(snapshot).map(|row| capacity(snapshot, row)).fold([0; 6], plus)
        })
    }

    fn dominant(&self, user: UserId, amounts: [f64; 3]) -> f64 {
        let all = self.capacity();
        let shares = amounts.into_iter().zip([all[0], all[1], all[3]]).filter(|it| it.1 > 0);
        let share = shares.map(|(amount, all)| amount / all as f64).fold(0.0, f64::max);
        share / f64::from(self.settings().weight(self.snapshot().cell.user(user)))
    }

    /// Starts the first job while it fits, and returns the one that does not. Jobs that even the empty cell would not
    /// hold are set aside, and block nobody.
    pub fn start_in_order(&mut self) -> Option<Queued> {
        loop {
            let first = self.level().heads.first()?.3;
            if !self.start(first) && self.is_possible(first) {
                return Some(first);
            }
        }
    }

    /// Starts each job that fits and delays no reservation, in their order.
    pub fn backfill(&mut self) {
        let mut after = Bound::Unbounded;
        while !self.is_blocked {
            let mut later = self.level().heads.range((after, Bound::Unbounded));
            let Some(&turn) = later.find(|turn| self.may_fit(turn.3)) else { break };
            after = Bound::Excluded(turn);
            if !self.start(turn.3) {
                self.queue.note_failed_class(turn.3);
            }
        }
    }

    /// Does the same as [`Round::backfill`] in the order of a key, which is asked anew after each start and must be
    /// the same for jobs with the same user, size and requested time. With `protects`, the first job that does not fit
    /// is [protected](Round::protect).
    pub fn backfill_by(&mut self, key: impl Fn(&Self, Queued) -> f64, protects: bool) {
        let mut refused = BTreeSet::new();
        loop {
            let heads =
                self.level().heads.iter().map(|turn| turn.3).filter(|it| !refused.contains(it));
            let mut heads: Vec<(f64, Queued)> = heads.map(|id| (key(self, id), id)).collect();
            heads.sort_by(|a, b| a.0.total_cmp(&b.0));
            let starts = |&(_, id): &(f64, Queued)| {
                let has_started = self.start(id);
                if !has_started && refused.insert(id) && protects {
                    self.protect(id);
                }
                has_started
            };
            if heads.iter().position(starts).is_none() {
                return;
            }
        }
    }

    /// Keeps all other jobs of the partition from starting in this pass, those of lower priorities too.
    pub fn block(&mut self) {
        self.is_blocked = true;
    }

    /// Asks for a pass at a time.
    pub fn wake_at(&mut self, at_ms: u64) {
        self.queue.wakes_at_ms = Some(self.queue.wakes_at_ms.map_or(at_ms, |it| it.min(at_ms)));
    }
}

impl Schedule for LargestFirst {
    fn schedule(&self, round: &mut Round<'_, '_, '_>) {
        round.backfill_in(Order::ByJob(&|round, job| {
            -self.size(round.queue.entry(job).shape.total)
        }));
    }
}
