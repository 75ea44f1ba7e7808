//! Tabu search with weights: a waiting task takes the place of up to three others, which wait in its stead.
//!
//! Each step makes the exchange that places the most weight, even at a loss. A task's weight begins as its size, and grows
//! whenever it can enter only at a loss. So the tasks that are hard to place come to keep their places, and the easy
//! ones go round. This does best where few tasks fit on a machine, and refills do where many do.
//!
//! The constants were chosen on the instances with number 1 of the vector packing benchmark.

use rand::seq::SliceRandom;
use rand::{Rng, RngExt};

use super::board::{Board, Sizes, fits, minus, plus};

/// Growth of a weight, in sizes of its task.
const GROWTH: f64 = 0.3;

/// The size of a task that asks for nothing, so that its weight grows too.
const SIZE_MIN: f64 = 0.01;

/// Most steps for which a task stays where it has entered.
const TENURE_MAX: u64 = 5;

/// Most other waiting tasks that may enter with the chosen one.
const FOLLOWERS_MAX: usize = 8;

/// Most tasks of a machine that a step may eject from.
const CANDIDATES_MAX: usize = 8;

/// Number of exchanges after which a step looks at no further machine.
const LOOKS_MAX: u32 = 2000;

/// The search by exchanges.
pub(super) struct Exchanges {
    sizes: Vec<f64>,
    weights: Vec<f64>,
    tabu_until: Vec<u64>,
    steps: u64,
}

/// The search for one step's exchange.
struct Step<'s> {
    weights: &'s [f64],
    /// The chosen item, and then its followers.
    entering: Vec<usize>,
    is_plain: bool,
    looks: u32,
    gain: f64,
    /// The bin of the best exchange, and the items that leave it.
    best: Option<(usize, Vec<usize>)>,
}

impl Exchanges {
    pub(super) fn new(board: &Board<'_, '_>) -> Self {
        let sizes: Vec<f64> =
            (0..board.items.len()).map(|it| board.shares(it).sum::<f64>().max(SIZE_MIN)).collect();
        Self { weights: sizes.clone(), tabu_until: vec![0; sizes.len()], sizes, steps: 0 }
    }

    /// Places one of the waiting items, of which there has to be one.
    pub(super) fn step(&mut self, board: &mut Board<'_, '_>, random: &mut impl Rng) {
        self.steps += 1;
        let chosen = board.waiting.swap_remove(random.random_range(0..board.waiting.len()));
        board.waiting.sort_by(|&a, &b| self.weights[a].total_cmp(&self.weights[b]));
        let followers =
            board.waiting.drain(board.waiting.len().saturating_sub(FOLLOWERS_MAX)..).rev();
        let entering: Vec<usize> = [chosen].into_iter().chain(followers).collect();
        let is_plain = entering.iter().all(|&it| board.is_plain(&board.items[it]));
        let mut step = Step {
            weights: &self.weights,
            entering,
            is_plain,
            looks: 0,
            gain: f64::MIN,
            best: None,
        };
        let first = random.random_range(0..board.bins.len());
        let (mut candidates, mut allowed) = (Vec::new(), None);
        for row in (first..board.bins.len()).chain(0..first) {
            let (item, bin) = (&board.items[chosen], &board.bins[row]);
            if step.looks > LOOKS_MAX {
                break;
            } else if !board.obeys(item, bin) || !fits(&item.demand, &bin.room) {
                continue;
            }
            allowed.get_or_insert(row);
            candidates.clear();
            candidates.extend(bin.items.iter().filter(|&&it| self.tabu_until[it] < self.steps));
            match candidates.len() {
                ..=CANDIDATES_MAX => step.look_at(board, row, &candidates),
                _ => step.look_at(board, row, candidates.partial_shuffle(random, CANDIDATES_MAX).0),
            }
        }
        let Step { mut entering, gain, best, .. } = step;
        if gain <= 0.0 {
            self.weights[chosen] += GROWTH * self.sizes[chosen];
        }
        if let Some((row, leaving)) = best
            .or_else(|| allowed.and_then(|row| Some((row, make_way(board, chosen, row, random)?))))
        {
            leaving.iter().for_each(|&it| _ = board.take(it, row));
            for entered in entering.extract_if(.., |it| board.try_put(*it, row)) {
                self.tabu_until[entered] = self.steps + random.random_range(0..=TENURE_MAX);
            }
            entering.extend(leaving.into_iter().filter(|&it| !board.try_put(it, row)));
        }
        board.waiting.append(&mut entering);
    }
}

/// Returns random items without which a bin takes an item, however many it needs.
fn make_way(
    board: &mut Board<'_, '_>,
    item: usize,
    row: usize,
    random: &mut impl Rng,
) -> Option<Vec<usize>> {
    let (mut others, mut gone) = (board.bins[row].items.clone(), Vec::new());
    others.shuffle(random);
    let has_entered = others.into_iter().any(|other| {
        gone.push((other, board.take(other, row)));
        board.try_put(item, row)
    });
    if has_entered {
        board.take(item, row);
    }
    gone.iter().for_each(|&(other, devices)| board.put(other, row, devices));
    has_entered.then(|| gone.into_iter().map(|it| it.0).collect())
}

impl Step<'_> {
    fn look_at(&mut self, board: &mut Board<'_, '_>, row: usize, candidates: &[usize]) {
        let left = minus(&board.bins[row].free, &board.items[self.entering[0]].demand);
        if self.consider(board, row, &left, &[]) {
            return;
        }
        for (at, &a) in candidates.iter().enumerate() {
            let left = plus(&left, &board.items[a].demand);
            self.consider(board, row, &left, &[a]);
            for (at, &b) in candidates.iter().enumerate().skip(at + 1) {
                let left = plus(&left, &board.items[b].demand);
                if !self.consider(board, row, &left, &[a, b]) {
                    for &c in &candidates[at + 1..] {
                        self.consider(board, row, &plus(&left, &board.items[c].demand), &[a, b, c]);
                    }
                }
            }
        }
    }

    /// Notes an exchange if it is the best so far. `left` is the bin's room after it. Returns whether it may be possible.
    #[inline]
    fn consider(
        &mut self,
        board: &mut Board<'_, '_>,
        row: usize,
        left: &Sizes,
        leaving: &[usize],
    ) -> bool {
        self.looks += 1;
        fits(&[0; 4], left) && self.weigh(board, row, *left, leaving)
    }

    fn weigh(
        &mut self,
        board: &mut Board<'_, '_>,
        row: usize,
        mut left: Sizes,
        leaving: &[usize],
    ) -> bool {
        let (chosen, bin) = (self.entering[0], &board.bins[row]);
        let staying = bin.items.iter().copied().filter(|it| !leaving.contains(it));
        if !self.is_plain && !board.allows(&board.items[chosen], bin, staying) {
            return false;
        }
        let lost: f64 = leaving.iter().map(|&it| self.weights[it]).sum();
        let mut placed = self.weights[chosen];
        for &follower in &self.entering[1..] {
            let item = &board.items[follower];
            if fits(&item.demand, &left) && board.obeys(item, bin) {
                left = minus(&left, &item.demand);
                placed += self.weights[follower];
            }
        }
        if !self.is_plain && placed - lost > self.gain {
            let Some(exactly) = self.try_out(board, row, leaving) else { return false };
            placed = exactly;
        }
        if placed - lost > self.gain {
            (self.gain, self.best) = (placed - lost, Some((row, leaving.to_vec())));
        }
        true
    }

    /// Makes an exchange under all rules and undoes it. Returns the weight that entered, if the chosen item did.
    fn try_out(&mut self, board: &mut Board<'_, '_>, row: usize, leaving: &[usize]) -> Option<f64> {
        self.looks += 20;
        let devices: Vec<u16> = leaving.iter().map(|&it| board.take(it, row)).collect();
        let placed = board.try_put(self.entering[0], row).then(|| {
            let mut entered = vec![self.entering[0]];
            entered.extend(self.entering[1..].iter().filter(|&&it| board.try_put(it, row)));
            entered.iter().for_each(|&it| _ = board.take(it, row));
            entered.iter().map(|&it| self.weights[it]).sum()
        });
        leaving.iter().zip(devices).for_each(|(&it, devices)| board.put(it, row, devices));
        placed
    }
}
