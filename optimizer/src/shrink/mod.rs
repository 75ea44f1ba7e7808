//! Compaction: turns greedy's packing on the first machines of an order into one on fewer machines.
//!
//! The search starts from the best of greedy's packing and some `quick` ones. It empties the last machine, and makes room
//! for its tasks by `refill` and `exchange` in turns; then it empties the next. Where that stalls and machines have few
//! fillings, the solver gets the problem (`cover`). All work on a `board`, which keeps the rules with its `guard`.
//! Allocs and the tasks in them stay where greedy put them, so their machines stay in use.

mod board;
mod cover;
mod exchange;
mod guard;
mod problem;
mod quick;
mod refill;

use std::cmp::Reverse;
use std::collections::BTreeSet;

use rand::seq::IteratorRandom;
use rand::{Rng, RngExt};
use scheduler::Snapshot;
use serde::Serialize;

use self::board::{Board, fits};
use self::exchange::Exchanges;
use self::problem::Allowance;
pub use self::problem::{Held, HeldCount, Problem};
use self::refill::Refills;
use crate::bound::has_few_fillings;
use crate::budget::Meter;
use crate::proof::Proofs;

/// With up to so many tasks on a machine exchanges lead, and with more refills do.
const FEW_TASKS: usize = 6;

/// Steps of the leading search's first turn for a number of machines. Each further turn is twice as long.
const FIRST_TURN: u64 = 1000;

/// The other search gets one step for so many of those.
const MINOR_ONE_IN: u64 = 8;

/// Steps after which another task stays pending, in the turns that vary them.
const PENDING_FOR: u64 = 5;

/// Length of the turn after which the solver tries the bound, and of that after which it tries one machine less.
const TURN_FOR_BOUND: u64 = 8 * FIRST_TURN;
const TURN_FOR_NEXT: u64 = 64 * FIRST_TURN;

/// Result of a compaction.
#[derive(Clone, Debug)]
pub struct Shrunk<'c> {
    /// The packing; its machines are the first ones of the order.
    pub end: Snapshot<'c>,
    /// Each improvement, in the order in which they were found.
    pub path: Vec<Waypoint>,
    /// Error messages of the solver.
    pub failures: Vec<String>,
}

/// A packing on fewer machines than the one before, and when it was found.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Waypoint {
    /// Steps taken until then.
    pub steps: u64,
    /// Seconds of the search until then.
    pub seconds: f64,
    /// Number of machines of the packing.
    pub machines: usize,
}

/// Searches for a packing on fewer of the first machines of `greedy`. Stops at `bound` machines, the proven minimum.
///
/// # Panics
/// If `greedy` is not a packing of the problem's tasks.
#[must_use]
pub fn shrink<'c>(
    problem: &Problem<'_, 'c>,
    greedy: &Snapshot<'c>,
    proofs: &Proofs,
    bound: usize,
    meter: &mut Meter,
    random: &mut impl Rng,
) -> Shrunk<'c> {
    let last_held = (0..greedy.machine_count())
        .rfind(|&row| greedy.tasks_on(row).iter().any(|&it| !problem.is_movable(it)));
    let least = bound.max(last_held.map_or(1, |row| row + 1));
    if greedy.machine_count() <= least || !meter.step() {
        return Shrunk { end: greedy.clone(), path: Vec::new(), failures: Vec::new() };
    }
    let mut board = Board::new(problem, greedy);
    let allowance = problem.allowance(greedy);
    let aside = set_aside(&mut board, allowance, least);
    quick::fewest_bins(&mut board, least, meter);
    let mut search = Search::new(board);
    search.solver = (last_held.is_none() && has_few_fillings(problem.model)).then_some(proofs);
    (search.untried_bound, search.aside, search.allowance) = (Some(least), aside, allowance);
    let (mut best, mut path) = (None, Vec::new());
    loop {
        let machines = search.board.bins.len();
        meter.report(machines);
        if machines < greedy.machine_count() {
            path.push(Waypoint {
                steps: meter.steps(),
                seconds: meter.elapsed().as_secs_f64(),
                machines,
            });
            best = Some(search.board.bins.clone());
        }
        if machines == least {
            break;
        }
        search.board.truncate(machines - 1);
        if search.complete(meter, random) != Outcome::Complete {
            break;
        }
    }
    let end = best.map_or_else(|| greedy.clone(), |bins| problem.rebuild(greedy, &bins));
    Shrunk { end, path, failures: search.failures }
}

/// Searches for a packing on the machines of `greedy` after which less worth waits.
pub(crate) fn fill<'c>(
    problem: &Problem<'_, 'c>,
    greedy: &Snapshot<'c>,
    meter: &mut Meter,
    random: &mut impl Rng,
) -> Snapshot<'c> {
    let mut board = Board::new(problem, greedy);
    if board.waiting.is_empty() || !meter.step() {
        return greedy.clone();
    }
    quick::least_waiting(&mut board, meter);
    let mut search = Search::new(board);
    // Exchanges know no worth, so they count only if they place everything.
    search.leader = Method::Refill;
    match problem
        .model
        .loads()
        .iter()
        .all(|&load| load * problem.cell.machines.len() as f64 <= greedy.machine_count() as f64)
    {
        true => search.complete(meter, random),
        false => search.run(Method::Refill, u64::MAX, meter, random),
    };
    search.board.settle();
    problem.rebuild(greedy, &search.board.bins)
}

/// Takes the tasks that may stay pending off the board, as many as are allowed: first those that fit on none of the first
/// `least` machines or that greedy left out despite room, then the most expensive.
fn set_aside(board: &mut Board<'_, '_>, mut allowance: Allowance, least: usize) -> Vec<usize> {
    let problem = board.problem;
    if allowance.count == 0 {
        return Vec::new();
    }
    let is_hard = |&index: &usize| {
        let item = &board.items[index];
        let allowing =
            || board.bins[..least].iter().filter(|bin| board.allows(item, bin, [].into_iter()));
        !allowing().any(|bin| fits(&item.demand, &bin.room))
            || allowing().any(|bin| fits(&item.demand, &bin.free))
    };
    let hard: BTreeSet<usize> = board.waiting.iter().copied().filter(is_hard).collect();
    let mut candidates = board.to_place();
    candidates.retain(|&item| problem.may_wait[item]);
    candidates.sort_by_cached_key(|item| {
        Reverse((
            hard.contains(item),
            board.items[*item].price,
            board.shares(*item).sum::<f64>().to_bits(),
        ))
    });
    let mut aside = BTreeSet::new();
    for item in candidates {
        if let Some(left) = allowance.without(problem, &[item]) {
            allowance = left;
            aside.insert(item);
        }
    }
    board.waiting.retain(|item| !aside.contains(item));
    for row in 0..board.bins.len() {
        while let Some(&item) = board.bins[row].items.iter().find(|it| aside.contains(it)) {
            board.take(item, row);
        }
    }
    aside.into_iter().collect()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Method {
    Refill,
    Exchange,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Complete,
    Incomplete,
    OutOfBudget,
}

/// The search for places for all waiting tasks.
struct Search<'a, 'c> {
    board: Board<'a, 'c>,
    refills: Refills,
    exchanges: Exchanges,
    leader: Method,
    /// What the solver needs, if it is to be asked.
    solver: Option<&'a Proofs>,
    /// The fewest machines that may be possible, until the solver has tried them.
    untried_bound: Option<usize>,
    /// The items that stay pending.
    aside: Vec<usize>,
    /// What these items may be together.
    allowance: Allowance,
    failures: Vec<String>,
}

impl<'a, 'c> Search<'a, 'c> {
    fn new(board: Board<'a, 'c>) -> Self {
        let leader = if board.items.len() <= FEW_TASKS * board.bins.len() {
            Method::Exchange
        } else {
            Method::Refill
        };
        let (refills, exchanges) = (Refills::new(&board), Exchanges::new(&board));
        Self {
            board,
            refills,
            exchanges,
            leader,
            solver: None,
            untried_bound: None,
            aside: Vec::new(),
            allowance: Allowance::default(),
            failures: Vec::new(),
        }
    }

    /// Searches until nothing waits, perhaps on even fewer bins, or the budget is spent.
    fn complete(&mut self, meter: &mut Meter, random: &mut impl Rng) -> Outcome {
        let minor = if self.leader == Method::Refill { Method::Exchange } else { Method::Refill };
        let mut turn = FIRST_TURN;
        loop {
            let outcome = self.run(self.leader, turn, meter, random);
            if outcome != Outcome::Incomplete {
                return outcome;
            }
            let target = match turn {
                TURN_FOR_BOUND => self.untried_bound.take(),
                TURN_FOR_NEXT => Some(self.board.bins.len()),
                _ => None,
            };
            // A detour copies the board, which only a turn of some length is worth.
            let (is_long, steps) = (turn >= 4 * self.board.bins.len() as u64, turn / MINOR_ONE_IN);
            let is_complete = (is_long && self.detour(|it| it.run(minor, steps, meter, random)))
                || (is_long
                    && !self.aside.is_empty()
                    && self.detour(|it| it.vary_pending(steps, meter, random)))
                || target.zip(self.solver).is_some_and(|(count, proofs)| {
                    self.detour(|it| it.solve(count, proofs, meter, random))
                });
            if is_complete {
                return Outcome::Complete;
            }
            turn = turn.saturating_mul(2);
        }
    }

    /// Makes an attempt, and undoes it unless it completes the packing. Returns whether it does.
    fn detour(&mut self, attempt: impl FnOnce(&mut Self) -> Outcome) -> bool {
        let (bins, waiting, aside) =
            (self.board.bins.clone(), self.board.waiting.clone(), self.aside.clone());
        let is_complete = attempt(self) == Outcome::Complete;
        if !is_complete {
            self.board.reset(bins, waiting);
            self.aside = aside;
        }
        is_complete
    }

    /// Searches while waiting items take turns with those that stay pending: the dearest are not always the hardest.
    fn vary_pending(&mut self, steps: u64, meter: &mut Meter, random: &mut impl Rng) -> Outcome {
        for _ in 0..steps / PENDING_FOR {
            let problem = self.board.problem;
            let waiting = self.board.waiting.iter_mut().filter(|it| problem.may_wait[**it]);
            let (item, at) = (waiting.choose(random), random.random_range(..self.aside.len()));
            if let Some(item) = item {
                std::mem::swap(item, &mut self.aside[at]);
                if self.allowance.without(problem, &self.aside).is_none() {
                    std::mem::swap(item, &mut self.aside[at]);
                }
            }
            match self.run(Method::Exchange, PENDING_FOR, meter, random) {
                Outcome::Incomplete => {}
                end @ (Outcome::Complete | Outcome::OutOfBudget) => return end,
            }
        }
        Outcome::Incomplete
    }

    fn solve(
        &mut self,
        count: usize,
        proofs: &Proofs,
        meter: &mut Meter,
        random: &mut impl Rng,
    ) -> Outcome {
        match cover::cover(&mut self.board, count, proofs, meter) {
            Ok(true) => return self.run(Method::Exchange, FIRST_TURN, meter, random),
            Ok(false) => {}
            Err(error) => self
                .failures
                .push(format!("the solver failed on the fillings of {count} machines: {error}")),
        }
        Outcome::Incomplete
    }

    fn run(
        &mut self,
        method: Method,
        steps: u64,
        meter: &mut Meter,
        random: &mut impl Rng,
    ) -> Outcome {
        for _ in 0..steps {
            if self.board.waiting.is_empty() && self.board.settle() {
                return Outcome::Complete;
            } else if !meter.step() {
                return Outcome::OutOfBudget;
            }
            match method {
                Method::Refill => self.refills.step(&mut self.board, random),
                Method::Exchange => self.exchanges.step(&mut self.board, random),
            }
        }
        Outcome::Incomplete
    }
}
