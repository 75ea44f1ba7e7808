//! Finds the place where one task costs least: the tightest machine with enough room or, if there
//! is none, the machine whose victims matter least.
//!
//! A task's worth is at least as much as each of its charges as a fraction of the mean machine. So
//! the resource that a machine lacks gives a lower bound on the worth of the tasks that have to
//! leave. Machines are examined in the order of this bound, until none can beat the best so far;
//! this finds the best machine after a few. On each machine the victims are the cheapest of these
//! choices: one, two or three tasks that suffice, or all tasks of lower priority without those that
//! can be spared, the most important spared first.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use cell::TaskId;

use crate::objective::{BAND_COUNT, WORTH_OF_A_MACHINE, level};
use crate::room::{Signed, TIER_COUNT, fits, give_back, take};
use crate::state::State;

/// A place for a task, and the tasks that have to leave it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Insertion {
    pub row: usize,
    pub victims: Vec<TaskId>,
    pub cost: Cost,
}

/// Cost of an insertion; fields are compared in their order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cost {
    /// Worth of the victims, 40 bits for each level, the highest level first.
    worth: u128,
    /// Work that the victims lose.
    lost: u64,
    victims: usize,
    /// Room left on the machine, in millionths of the mean machine.
    leftover: u64,
}

/// Maximum number of evictable tasks among which pairs of victims are tried.
const PAIRS_AMONG: usize = 40;
/// Maximum number of evictable tasks among which triples of victims are tried.
const TRIPLES_AMONG: usize = 14;

/// Returns up to `most` places for a task that cost least, the cheapest first. Looks for victims
/// on up to `looks` machines for each band.
pub(crate) fn insertions(
    state: &mut State<'_>,
    task: TaskId,
    most: usize,
    looks: usize,
) -> Vec<Insertion> {
    let charge = state.charged(task);
    let mean = state.objective.mean();
    let mut found: Vec<Insertion> = Vec::new();
    // First, places without evictions: sort machines by room, then check the rules on the tightest.
    let mut tight = Vec::new();
    state.rooms.scan(&charge, 0.0, |row, room| {
        if fits(&charge, &room.free) {
            tight.push(Reverse((leftover(&charge, &room.free, &mean), row)));
        }
        0.0
    });
    let mut tight = BinaryHeap::from(tight);
    while found.len() < most
        && let Some(Reverse((leftover, row))) = tight.pop()
    {
        if state.has_room(task, row, &[]) && state.obeys_rules(task, row) {
            let cost = Cost { leftover, ..Cost::default() };
            found.push(Insertion { row, victims: Vec::new(), cost });
        }
    }
    let tier_count = TIER_COUNT.min(BAND_COUNT - level(state.objective.priority(task)));
    for tier in 0..tier_count {
        if found.len() < most && looks > 0 {
            let bounds = nearest(state, task, tier, looks);
            add_evictions(state, task, bounds, most, &mut found);
        }
    }
    found
}

/// Returns the machines that lack least for a task, each after its bound, of those where the task needs victims
/// of exactly the lowest `tier + 1` bands.
fn nearest(state: &State<'_>, task: TaskId, tier: usize, looks: usize) -> Vec<(u64, usize)> {
    let (charge, priority, mean) =
        (state.charged(task), state.priority(task), state.objective.mean());
    let mut nearest = BinaryHeap::with_capacity(looks + 1);
    let mut lack = f32::MAX;
    state.rooms.scan(&charge, lack, |row, room| {
        let below = tier.checked_sub(1).map_or(&room.free, |tier| &room.freed[tier]);
        if room.lowest < priority && fits(&charge, &room.freed[tier]) && !fits(&charge, below) {
            nearest.push((lacking(&charge, &room.free, &mean), row));
            #[expect(clippy::cast_precision_loss, reason = "to rank machines")]
            if nearest.len() > looks
                && let Some((bound, _)) = nearest.pop()
            {
                lack = bound as f32 / WORTH_OF_A_MACHINE as f32;
            }
        }
        lack
    });
    nearest.into_sorted_vec()
}

/// Adds the insertions with victims on these machines that are among the `most` cheapest.
fn add_evictions(
    state: &mut State<'_>,
    task: TaskId,
    bounds: Vec<(u64, usize)>,
    most: usize,
    found: &mut Vec<Insertion>,
) {
    let charge = state.charged(task);
    for (bound, row) in bounds {
        let is_full = found.len() == most;
        if is_full && found.last().is_some_and(|worst| worst.cost.worth < u128::from(bound)) {
            break;
        }
        let Some((victims, cost)) = victims_on(state, task, &charge, row) else { continue };
        if is_full && found.last().is_some_and(|worst| worst.cost <= cost) {
            continue;
        }
        // Victims have a lower priority, so they are of other jobs and do not change the result of
        // the rules of this task's job.
        if state.has_room(task, row, &victims) && state.obeys_rules(task, row) {
            let at = found.partition_point(|other| other.cost <= cost);
            found.insert(at, Insertion { row, victims, cost });
            found.truncate(most);
        }
    }
}

/// Chooses the tasks that have to leave a row, and returns them with their cost.
fn victims_on(
    state: &State<'_>,
    task: TaskId,
    charge: &Signed,
    row: usize,
) -> Option<(Vec<TaskId>, Cost)> {
    let priority = state.priority(task);
    let mut candidates: Vec<(TaskId, Signed, Cost)> = state
        .snapshot()
        .tasks_on(row)
        .iter()
        .filter(|&&other| state.may_evict(other, priority))
        .map(|&other| (other, state.charged(other), cost_of(state, other)))
        .collect();
    let room = *state.room(row);
    let mut at_most = room;
    candidates.iter().for_each(|(_, charge, _)| give_back(&mut at_most, charge));
    if !fits(charge, &at_most) {
        return None;
    }
    // Sorts the most important first.
    candidates.sort_unstable_by(|a, b| b.2.cmp(&a.2).then(a.0.cmp(&b.0)));
    let mut best: Option<(Vec<usize>, Cost)> = None;
    let mut consider = |positions: &[usize]| {
        let mut cost = Cost::default();
        positions.iter().for_each(|&position| cost.add(&candidates[position].2));
        if best.as_ref().is_none_or(|(_, least)| cost < *least) {
            best = Some((positions.to_vec(), cost));
        }
    };
    let with = |room: &Signed, position: usize| {
        let mut room = *room;
        give_back(&mut room, &candidates[position].1);
        room
    };
    let mut spared = at_most;
    let mut leaving = Vec::new();
    for (position, (_, theirs, _)) in candidates.iter().enumerate() {
        let mut kept = spared;
        take(&mut kept, theirs);
        if fits(charge, &kept) { spared = kept } else { leaving.push(position) }
    }
    consider(&leaving);
    for a in 0..candidates.len() {
        let one = with(&room, a);
        if fits(charge, &one) {
            consider(&[a]);
        } else if candidates.len() <= PAIRS_AMONG {
            for b in a + 1..candidates.len() {
                let two = with(&one, b);
                if fits(charge, &two) {
                    consider(&[a, b]);
                } else if candidates.len() <= TRIPLES_AMONG {
                    for c in b + 1..candidates.len() {
                        if fits(charge, &with(&two, c)) {
                            consider(&[a, b, c]);
                        }
                    }
                }
            }
        }
    }
    let (positions, cost) = best?;
    let mut of_job: std::collections::BTreeMap<cell::JobId, u64> =
        std::collections::BTreeMap::new();
    for &position in &positions {
        let victim = candidates[position].0;
        if state.is_at_home(victim) {
            let count = of_job.entry(victim.job).or_default();
            *count += 1;
            if *count > state.disruptions().left(victim.job) {
                return None;
            }
        }
    }
    Some((positions.into_iter().map(|position| candidates[position].0).collect(), cost))
}

fn cost_of(state: &State<'_>, victim: TaskId) -> Cost {
    let is_at_home = state.is_at_home(victim);
    let level = u32::try_from(level(state.objective.priority(victim))).unwrap_or(4).max(2);
    Cost {
        worth: u128::from(state.objective.worth(victim)) << (40 * (4 - level)),
        lost: if is_at_home { state.objective.lost(victim) } else { 0 },
        victims: usize::from(is_at_home),
        leftover: 0,
    }
}

impl Cost {
    fn add(&mut self, other: &Self) {
        self.worth += other.worth;
        self.lost = self.lost.saturating_add(other.lost);
        self.victims += other.victims;
    }
}

/// Returns a lower bound on the worth of the tasks that have to leave a machine to make up for what
/// it lacks.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a part of a machine")]
#[expect(clippy::cast_precision_loss, reason = "a bound, with room for rounding")]
fn lacking(charge: &Signed, room: &Signed, mean: &[f64; 4]) -> u64 {
    let of = |r: usize| {
        if charge[r] > 0 && mean[r] > 0.0 && room[r] != i64::MAX {
            ((charge[r] - room[r]) as f64 / mean[r]).max(0.0)
        } else {
            0.0
        }
    };
    // Worth is in 1/100 of 1/1000 machine. A task's share is rounded up, so the bound holds.
    let most = (0..4).map(of).fold(0.0, f64::max) * 100_000.0;
    most as u64
}

/// Returns the CPU, RAM and GPU left on a machine with the task placed, in millionths of the mean
/// machine.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a part of a machine")]
#[expect(clippy::cast_precision_loss, reason = "to rank machines")]
fn leftover(charge: &Signed, room: &Signed, mean: &[f64; 4]) -> u64 {
    let of = |r: usize| {
        if mean[r] > 0.0 { (room[r] - charge[r]).max(0) as f64 / mean[r] } else { 0.0 }
    };
    ((of(0) + of(1) + of(3)) * 1e6) as u64
}
