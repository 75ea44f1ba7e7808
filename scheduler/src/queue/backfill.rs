//! Backfilling for the built-in disciplines, which does not try the jobs that cannot start.
//!
//! The same jobs start on the same machines as under [`Round::backfill`] and [`Round::backfill_by`], which try the first job
//! of every class. Here, the [index](super::heads) finds the next job that the [openings](super::openings) admit. Where a
//! failed attempt changes later decisions, or the queue is short, those two functions do the work.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use cell::Cell;
use cell::queue::partition_of;

use super::fit::holds;
use super::heads::{Head, HeadIndex, Lane, Rank};
use super::jobs::{Queued, Turn};
use super::openings::Openings;
use super::round::Round;
use crate::need_index::Need;

/// The number of machines whose openings take about as long to compute as an attempt to start a single task. Our estimate.
const MACHINES_PER_ATTEMPT: usize = 32;

/// The minimum of classes times machines for which the index is used. Our choice: below it, to try every class costs less.
const INDEXED_SIZE_MIN: usize = 32;

/// A number that orders jobs. The least goes first, and ties go by the order of the queue.
pub(super) type Key<'k> = &'k dyn Fn(&Round<'_, '_, '_>, Queued) -> f64;

/// The order in which jobs are tried. A queue is always backfilled in the same one.
#[derive(Clone, Copy)]
pub(super) enum Order<'k> {
    Queue,
    /// The key depends only on a job's size and requested time.
    ByJob(Key<'k>),
    /// The key depends only on a job's user, and may change with each start.
    ByUser(Key<'k>),
    /// The same as [`Order::ByUser`], and the first job that does not start is [protected](Round::protect).
    ByUserProtecting(Key<'k>),
}

/// The next job of a lane, or an earlier one that has since been tried or ruled out.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    lane_key: u64,
    rank: Rank,
    lane: Lane,
}

type Candidates = BinaryHeap<Reverse<Candidate>>;

/// Whether openings describe all jobs of a cell. A task in an alloc needs no free room, a failed attempt can leave packages on
/// a machine, and a partition needs one constraint that all its jobs have.
pub(super) fn suits(cell: &Cell) -> bool {
    let mut partitions = BTreeMap::new();
    cell.jobs.iter().all(|job| {
        job.alloc_set.is_none()
            && job.packages.is_empty()
            && partition_of(job).is_none_or(|(name, constraint)| {
                *partitions.entry(name).or_insert(constraint) == constraint
            })
    })
}

impl Round<'_, '_, '_> {
    /// Starts each job that fits and delays no reservation. Only protected jobs may have reservations.
    pub(super) fn backfill_in(&mut self, order: Order<'_>) {
        if self.may_leave_out_attempts(order) {
            self.backfill_by_index(order);
            self.index_mut().end_round();
            self.queue.indexed_levels.push(self.key);
            return;
        }
        match order {
            Order::Queue => self.backfill(),
            Order::ByJob(key) | Order::ByUser(key) => self.backfill_by(key, false),
            Order::ByUserProtecting(key) => self.backfill_by(key, true),
        }
    }

    fn may_leave_out_attempts(&self, order: Order<'_>) -> bool {
        let queue = &*self.queue;
        let is_long =
            self.level().heads.len() * self.snapshot().machine_count() >= INDEXED_SIZE_MIN;
        let needs_failures = queue.notes_all_failures
            || queue.migrates
            || queue.objective.is_some() && self.view.has_victims
            || queue.victims.is_some();
        // In a pool, the openings only leave out attempts that end before the policy is asked.
        let spares_policy = self.is_one_pool() && !self.view.has_victims;
        // With a protected job, the last attempt of a job that fails is always one without preemption.
        let protects = self.protects_first || matches!(order, Order::ByUserProtecting(_));
        let ends_with_preemption = self.view.has_victims && (!protects || self.is_one_pool());

        is_long
            && queue.suits_index
            && !(needs_failures || self.is_blocked)
            && self.placer.speed().index
            && (spares_policy || self.placer.forgets_failures(ends_with_preemption))
    }

    fn backfill_by_index(&mut self, order: Order<'_>) {
        let protects_failures = matches!(order, Order::ByUserProtecting(_));
        let has_one_lane = matches!(order, Order::Queue | Order::ByJob(_));
        let machine_count = self.snapshot().machine_count();
        let mut candidates = self.candidates(order);
        let mut openings = Openings::default();
        // The cost of the attempts with outdated openings, in machines; `None` while the openings are current.
        let mut outdated_cost = Some(0);
        let mut last_rank = None;

        while self.settle_protection_if_needed() {
            let may_leave_out = !protects_failures || self.protected().is_some();
            let fits = |need: &Need| openings.admit(need);
            let admitted = self.next_candidate(&mut candidates, &fits);
            let Some(rank) = admitted.into_iter().chain(self.untried_protected()).min() else {
                return;
            };
            let job = rank.job();

            if let Some(cost) = outdated_cost.as_mut().filter(|_| may_leave_out) {
                let visits_all_machines = self.tasks(job).len() > 1 || self.is_one_pool();
                *cost += if visits_all_machines { machine_count } else { MACHINES_PER_ATTEMPT };
                if *cost >= machine_count {
                    openings = self.openings();
                    outdated_cost = None;
                    continue;
                }
            }

            self.index_mut().mark_tried(rank.turn);
            // New openings may admit a job whose turn is over.
            if has_one_lane && last_rank > Some(rank) {
                continue;
            }
            last_rank = Some(rank);

            let is_protected = self.protected() == Some(job);
            if self.start(job) {
                if is_protected {
                    openings = Openings::default();
                }
                outdated_cost.get_or_insert(0);
                candidates = self.candidates(order);
            } else if protects_failures {
                self.protect(job);
            }
        }
    }

    /// Makes the reservation that was put off, on which the openings depend. Returns false instead if the round can end
    /// without it, because all machines together have no room for any further job.
    fn settle_protection_if_needed(&mut self) -> bool {
        if self.to_protect.is_empty() && !self.protects_first {
            return true;
        }
        let is_needed = self.keeps_protection() || {
            self.sum_free_room();
            let may_fit = |need: &Need| self.known.free.is_none_or(|free| holds(free, need.total));
            self.index().lanes().values().any(|lane| lane.first_that(&may_fit).is_some())
        };
        if is_needed {
            self.settle_protection();
        }
        is_needed
    }

    /// Brings the index up to date, and returns the first untried job of each lane.
    fn candidates(&mut self, order: Order<'_>) -> Candidates {
        while let Some(turn) = self.index_mut().pop_new() {
            let head = self.head(order, turn);
            self.index_mut().enter(head);
        }

        let lane_key = |rank: Rank| match order {
            Order::Queue | Order::ByJob(_) => 0,
            Order::ByUser(key) | Order::ByUserProtecting(key) => sortable(key(self, rank.job())),
        };
        let firsts = self.index().lanes().iter().filter_map(|(&lane, jobs)| {
            let rank = jobs.first()?;
            Some(Reverse(Candidate { lane_key: lane_key(rank), rank, lane }))
        });
        firsts.collect()
    }

    /// Returns the first untried job that fits. It stays among the candidates.
    fn next_candidate(
        &self,
        candidates: &mut Candidates,
        fits: &dyn Fn(&Need) -> bool,
    ) -> Option<Rank> {
        while let Some(Reverse(outdated)) = candidates.pop() {
            let jobs = self.index().lanes().get(&outdated.lane);
            let Some(rank) = jobs.and_then(|jobs| jobs.first_that(fits)) else { continue };
            let candidate = Candidate { rank, ..outdated };
            let is_first = candidates.peek().is_none_or(|Reverse(other)| candidate < *other);
            candidates.push(Reverse(candidate));
            if is_first {
                return Some(rank);
            }
        }
        None
    }

    fn head(&self, order: Order<'_>, turn: Turn) -> Head {
        let mut rank = Rank { key: 0, turn };
        let entry = self.queue.entry(rank.job());
        let mut lane = None;
        match order {
            Order::Queue => {}
            Order::ByJob(key) => rank.key = sortable(key(self, rank.job())),
            Order::ByUser(_) | Order::ByUserProtecting(_) => lane = Some(entry.user),
        }

        let largest = &entry.shape.parts[0];
        let is_spread = self.snapshot().cell.job(entry.tasks[0].job).different_machines;
        let need = Need {
            task: largest.need,
            task_count: largest.count,
            machine_count: if is_spread { largest.count } else { 1 },
            total: entry.shape.total,
            duration_ms: entry.ticket.left_ms.map_or(u64::MAX, |left_ms| left_ms.max(1)),
        };
        Head { lane, rank, need }
    }

    /// Returns the protected job if its turn is still to come. With several lanes, only a job that has failed is protected.
    fn untried_protected(&self) -> Option<Rank> {
        self.index().rank_of_untried(self.queue.entry(self.protected()?).turn)
    }

    fn index(&self) -> &HeadIndex {
        self.level().index.as_ref().expect("the round began by entering the jobs")
    }

    fn index_mut(&mut self) -> &mut HeadIndex {
        let level = self.queue.levels.get_mut(&self.key).expect("a round has a queue");
        level.index.get_or_insert_with(|| HeadIndex::of(&level.heads))
    }
}

/// Converts a number to an integer with the order of [`f64::total_cmp`].
fn sortable(key: f64) -> u64 {
    let bits = key.to_bits();
    if bits >> 63 == 0 { bits | 1 << 63 } else { !bits }
}
