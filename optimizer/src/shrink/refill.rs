//! Large-neighbourhood search: empties a few machines and refills each as full as possible.
//!
//! A greedy plan leaves a little room on every machine, too little for any waiting task. Refilling
//! a handful of machines one after the other gathers that room on the last of them, where a waiting
//! task then fits. An exact search finds the set of tasks with the highest total price for each
//! machine (minimum bin slack: Gupta and Ho 1999). A refill after which tasks of more worth wait
//! than before is discarded.

use rand::seq::SliceRandom;
use rand::{Rng, RngExt};
use scheduler::Gpus;

use super::board::{Bin, Board, Item, Sizes, fits, minus};
use super::problem::Worth;
use crate::model::GPU;
use crate::objective::{BAND_COUNT, ByBand};

/// Number of waiting items that join the pool. Measured on the 2011 cell: more only make the search longer.
const WAITING_MAX: usize = 10;

/// Maximum number of nodes in the search for one bin's filling.
const NODES: u32 = 300;

/// Share of refills that withhold some items from some bins: one in this many. Filling each bin
/// as well as possible is not always best for all of them.
const WITHHELD_ONE_IN: u32 = 8;

/// Share of refills that go by worth, if waiting tasks are compared by worth: one in this many.
const BY_WORTH_ONE_IN: u32 = 4;

/// Number of steps after which machines with room are listed again.
const LISTED_FOR: u64 = 2000;

/// Number of random machines of which the roomiest is refilled last, so that room gathers there.
const SINK_AMONG: usize = 64;

const MILLI_A_DEVICE: f64 = 1000.0;

impl Item {
    /// Returns the task's worth, in which each level outweighs those below as far as sums over one
    /// machine fit in 64 bits.
    fn weighed(&self) -> u64 {
        let below = u32::try_from(BAND_COUNT - 1 - self.level).unwrap_or(0);
        self.worth.saturating_mul(1000_u64.pow(below)).min(u64::MAX >> 16)
    }
}

/// The prices of a machine shape's resources. No set of items has a higher total price than its room at these.
struct Multipliers {
    scarce: [f64; 4],
    /// The price of all that the machine has of the other resources.
    rest: f64,
    /// The price of a GPU device.
    device: f64,
}

impl Multipliers {
    fn worth(&self, free: &Sizes) -> f64 {
        self.scarce.iter().zip(free).map(|(price, &free)| price * free as f64).sum()
    }
}

/// The search by refills.
pub(crate) struct Refills {
    multipliers: Vec<Multipliers>,
    /// Machines that had room when they were last listed, ascending.
    roomy: Vec<usize>,
    steps: u64,
}

impl Refills {
    pub(crate) fn new(board: &Board<'_, '_>) -> Self {
        let prices = board.problem.prices;
        let unit = f64::from(2).powi(-i32::try_from(prices.denominator_log2).unwrap_or(0));
        let multipliers = prices.machines.iter().map(|machine| {
            let price = |r: usize| float(machine.multipliers[r]) * unit;
            let others = (0..machine.capacity.len()).filter(|r| !board.scarce.contains(r));
            Multipliers {
                scarce: std::array::from_fn(|at| board.scarce.get(at).map_or(0.0, |&r| price(r))),
                rest: others.map(|r| price(r) * float(machine.capacity[r].unwrap_or(0))).sum(),
                device: price(GPU) * MILLI_A_DEVICE,
            }
        });
        Self { multipliers: multipliers.collect(), roomy: Vec::new(), steps: 0 }
    }

    /// Chooses the machines to refill next.
    fn choose(&mut self, board: &Board<'_, '_>, random: &mut impl Rng) -> Vec<usize> {
        let count = board.bins.len();
        if self.steps.is_multiple_of(LISTED_FOR) {
            self.roomy =
                (0..count).filter(|&bin| self.free_worth(&board.bins[bin]) > 0.0).collect();
        }
        while self.roomy.pop_if(|bin| *bin >= count).is_some() {}
        self.steps += 1;
        let mut bins: Vec<usize> = (0..2)
            .map(|_| match self.roomy.as_slice() {
                roomy if !roomy.is_empty() && random.random_range(0..2) == 0 => {
                    roomy[random.random_range(0..roomy.len())]
                }
                _ => random.random_range(0..count),
            })
            .collect();
        if !self.roomy.is_empty() && random.random_range(0..2) == 0 {
            let draws =
                (0..SINK_AMONG).map(|_| self.roomy[random.random_range(0..self.roomy.len())]);
            let room = |&a: &usize, &b: &usize| {
                self.free_worth(&board.bins[a])
                    .total_cmp(&self.free_worth(&board.bins[b]))
                    .then(a.cmp(&b))
            };
            bins.extend(draws.max_by(room));
        }
        bins.shuffle(random);
        bins.sort_by(|&a, &b| {
            self.free_worth(&board.bins[a])
                .total_cmp(&self.free_worth(&board.bins[b]))
                .then(a.cmp(&b))
        });
        bins.dedup();
        bins
    }

    /// Refills a few bins, from a pool of their items and some waiting ones. Keeps
    /// the result if the waiting items are worth less than before, or if they are worth the same
    /// and the room on these bins is no more scattered.
    pub(crate) fn step(&mut self, board: &mut Board<'_, '_>, random: &mut impl Rng) {
        let bins = self.choose(board, random);
        let joined = board.waiting.len().min(WAITING_MAX);
        let rest = board.waiting.len() - joined;
        // `partial_shuffle` puts the chosen items at the end.
        let (chosen, _) = board.waiting.partial_shuffle(random, joined);
        debug_assert_eq!(chosen.len(), joined);
        let had_waiting = worth_of(board, &board.waiting[rest..]);
        let mut pool: Vec<usize> =
            bins.iter().flat_map(|&bin| board.bins[bin].items.iter().copied()).collect();
        pool.extend_from_slice(&board.waiting[rest..]);
        let is_by_worth =
            matches!(board.problem.worth, Worth::Of(_)) && random.random_ratio(1, BY_WORTH_ONE_IN);
        let price = |i: usize| {
            let item = &board.items[i];
            if is_by_worth { item.weighed() } else { item.price }
        };
        pool.sort_unstable_by_key(|&i| (std::cmp::Reverse(price(i)), board.items[i].kind, i));
        let mut filled: Vec<Bin> = Vec::with_capacity(bins.len());
        let is_withholding = random.random_ratio(1, WITHHELD_ONE_IN);
        for (turn, &bin) in bins.iter().enumerate() {
            let mut offered = vec![true; pool.len()];
            if is_withholding && turn + 1 < bins.len() {
                offered.iter_mut().for_each(|offered| *offered = random.random_ratio(2, 3));
            }
            let prices: Vec<u64> = pool.iter().map(|&i| price(i)).collect();
            let bin = &board.bins[bin];
            let bound = (!is_by_worth).then(|| &self.multipliers[bin.shape]);
            let filler = Filler::new(board, bin, &pool, &prices, bound, &offered);
            let mut chosen = filler.run().into_iter().peekable();
            let mut position = 0_usize;
            let mut taken = Vec::new();
            pool.retain(|&item| {
                let is_taken = chosen.next_if_eq(&position).is_some();
                position += 1;
                if is_taken {
                    taken.push(item);
                }
                !is_taken
            });
            let mut new = bin.emptied();
            for index in taken {
                let item = &board.items[index];
                new.push(index, item, new.gpus.choose(item.gpu).expect("chosen in this order"));
            }
            filled.push(new);
        }
        let waits = worth_of(board, &pool);
        let is_better = waits < had_waiting || {
            let had = bins.iter().map(|&bin| self.square(&board.bins[bin])).sum::<f64>();
            waits == had_waiting && filled.iter().map(|bin| self.square(bin)).sum::<f64>() >= had
        };
        if is_better && board.try_replace(&bins, filled) {
            board.waiting.truncate(rest);
            board.waiting.extend(pool);
        }
    }

    /// Returns the square of a bin's room at the multipliers. For the same total room the sum over
    /// bins is greater if the room is on fewer bins, and on fewer devices of a bin.
    fn square(&self, bin: &Bin) -> f64 {
        let of = self.multipliers[bin.shape].device;
        let part = |&milli: &u16| (f64::from(milli) / MILLI_A_DEVICE).powi(2);
        let on_devices: f64 = bin.gpus.devices().iter().map(part).sum();
        self.free_worth(bin).powi(2) + of * of * on_devices
    }

    /// Returns the price of a bin's free room at the multipliers.
    fn free_worth(&self, bin: &Bin) -> f64 {
        self.multipliers[bin.shape].worth(&bin.free)
    }
}

pub(super) fn worth_of(board: &Board<'_, '_>, items: &[usize]) -> ByBand {
    let mut worth = ByBand::default();
    items.iter().map(|&it| &board.items[it]).for_each(|item| worth[item.level] += item.worth);
    worth
}

/// Searches for the set of items from a pool with the highest total price that fits on one bin:
/// depth first, the most expensive item first.
struct Filler<'a> {
    board: &'a Board<'a, 'a>,
    pool: &'a [usize],
    /// Price of each item of the pool.
    prices: &'a [u64],
    /// `None` if `prices` are worths, which the multipliers do not bound.
    bound: Option<&'a Multipliers>,
    /// Whether each item of the pool may be taken.
    offered: &'a [bool],
    bin: &'a Bin,
    nodes_left: u32,
    chosen: Vec<usize>,
    worth: u64,
    best: Vec<usize>,
    best_worth: u64,
    /// Total price of the pool from each position on.
    rest: Vec<u64>,
    /// Number of items with the lowest price, 1. The multipliers may not cover it, so each may add
    /// 1 to the bound.
    unseen: f64,
}

impl<'a> Filler<'a> {
    fn new(
        board: &'a Board<'a, 'a>,
        bin: &'a Bin,
        pool: &'a [usize],
        prices: &'a [u64],
        bound: Option<&'a Multipliers>,
        offered: &'a [bool],
    ) -> Self {
        let mut rest = vec![0_u64; pool.len() + 1];
        for position in (0..pool.len()).rev() {
            rest[position] = rest[position + 1].saturating_add(prices[position]);
        }
        Self {
            board,
            pool,
            prices,
            bound,
            offered,
            bin,
            nodes_left: NODES,
            chosen: Vec::new(),
            worth: 0,
            best: Vec::new(),
            best_worth: 0,
            rest,
            unseen: float(pool.iter().filter(|&&i| board.items[i].price <= 1).count() as u64),
        }
    }

    /// Returns the positions of the chosen items in the pool, ascending.
    fn run(mut self) -> Vec<usize> {
        let Bin { room, gpu_room, .. } = *self.bin;
        self.search(0, room, &gpu_room);
        self.best
    }

    /// Searches from a position of the pool on. Returns whether the search is over because its
    /// nodes are spent.
    fn search(&mut self, from: usize, free: Sizes, gpus: &Gpus) -> bool {
        if self.worth > self.best_worth {
            self.best_worth = self.worth;
            self.best.clone_from(&self.chosen);
        }
        if self.nodes_left == 0 {
            return true;
        }
        self.nodes_left -= 1;
        let most = self.bound.map_or(f64::INFINITY, |it| it.worth(&free) + it.rest);
        let mut refused = None;
        for position in from..self.pool.len() {
            let best = float(self.best_worth - self.worth);
            if float(self.rest[position]) <= best || most + self.unseen < best + 1.0 {
                break;
            }
            let item = &self.board.items[self.pool[position]];
            if !self.offered[position] || refused == Some(item.kind) || !self.admits(item, &free) {
                continue;
            }
            let left = minus(&free, &item.demand);
            self.chosen.push(position);
            self.worth += self.prices[position];
            let is_done = match item.gpu.count {
                0 => self.search(position + 1, left, gpus),
                _ => {
                    let Some(devices) = gpus.choose(item.gpu) else {
                        self.worth -= self.prices[position];
                        self.chosen.pop();
                        refused = Some(item.kind);
                        continue;
                    };
                    let mut gpus = *gpus;
                    gpus.take(devices, item.gpu);
                    self.search(position + 1, left, &gpus)
                }
            };
            self.worth -= self.prices[position];
            self.chosen.pop();
            if is_done {
                return true;
            }
            refused = Some(item.kind);
        }
        false
    }

    fn admits(&self, item: &Item, free: &Sizes) -> bool {
        fits(&item.demand, free)
            && self.board.allows(item, self.bin, self.chosen.iter().map(|&at| self.pool[at]))
    }
}

#[expect(clippy::cast_precision_loss, reason = "to compare worths, with room for the error")]
fn float(amount: u64) -> f64 {
    amount as f64
}
