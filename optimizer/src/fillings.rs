//! Goes through the fillings of one machine whose total price is above a floor: branch and bound, depth first.
//!
//! The *size* of a task is the weighted sum of its shares of the machine. Tasks come in the order of their price for
//! their size, so the next one's bounds what the rest of the room can bring.

use std::ops::Range;

use crate::model::{Model, UNLIMITED};

/// Tasks on one machine: the number of each task shape, ascending by shape.
pub(crate) type Filling = Vec<(usize, u64)>;

/// A filling of a machine of one shape: a variable of the configuration LP.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Column {
    pub shape: usize,
    pub filling: Filling,
}

/// Work of a node of the search, in looks at a task.
const NODE_WORK: u64 = 8;

/// Most task shapes in a filling, which bounds the stack.
const DEPTH_MAX: usize = 400;

/// Returns a weight for each resource; 0 if it limits no filling. Scarce resources bound best, so they count far more.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "0..=1000")]
pub(crate) fn weights(model: &Model, shape: usize) -> Vec<u16> {
    let load = |(r, &has): (usize, &u64)| {
        let fitting = (0..model.tasks.len())
            .filter(|&task| model.fits(task, shape))
            .map(|task| &model.tasks[task]);
        let asked: f64 = fitting.map(|it| it.demand[r] as f64 * it.count as f64).sum();
        if has == 0 || has == UNLIMITED { 0.0 } else { asked / has as f64 }
    };
    let loads: Vec<f64> = model.machines[shape].capacity.iter().enumerate().map(load).collect();
    let most = loads.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
    loads.iter().map(|load| ((load / most).powi(4) * 1000.0).ceil() as u16).collect()
}

#[derive(Clone, Copy)]
struct Candidate {
    task: usize,
    price: f64,
    size: f64,
    ratio: f64,
    most: u64,
}

/// Gets a filling with its price, and returns the floor for the rest of the search.
type Visit<'v> = dyn FnMut(f64, Filling) -> f64 + 'v;

/// The fillings of a machine shape from the tasks that have a price.
pub(crate) struct Fillings {
    candidates: Vec<Candidate>,
    /// The demands of all candidates, each as long as `free`.
    demands: Vec<u64>,
    free: Vec<u64>,
    size: f64,
    /// The candidates that still fit, for each level of the search.
    levels: Vec<usize>,
    chosen: Filling,
    floor: f64,
    /// Looks at a task so far.
    pub work: u64,
    work_max: u64,
}

impl Fillings {
    pub(crate) fn new(model: &Model, shape: usize, prices: &[f64]) -> Self {
        let (capacity, weights) = (&model.machines[shape].capacity, weights(model, shape));
        let scarce = || (0..weights.len()).filter(|&r| weights[r] > 0);
        let size = |of: &[u64]| {
            scarce()
                .fold(0.0, |sum, r| sum + f64::from(weights[r]) * of[r] as f64 / capacity[r] as f64)
        };
        let candidate = |task: usize| {
            let (price, size) = (prices[task], size(&model.tasks[task].demand));
            Candidate { task, price, size, ratio: price / size, most: model.tasks[task].most }
        };
        let tasks = (0..prices.len()).filter(|&task| prices[task] > 0.0 && model.fits(task, shape));
        let mut candidates: Vec<Candidate> = tasks.map(candidate).collect();
        candidates.sort_by(|a, b| b.ratio.total_cmp(&a.ratio).then(b.price.total_cmp(&a.price)));
        Self {
            demands: candidates
                .iter()
                .flat_map(|it| scarce().map(|r| model.tasks[it.task].demand[r]))
                .collect(),
            free: scarce().map(|r| capacity[r]).collect(),
            size: size(capacity),
            levels: (0..candidates.len()).collect(),
            candidates,
            chosen: Vec::new(),
            floor: 0.0,
            work: 0,
            work_max: 0,
        }
    }

    /// Returns the branches of the search: one for each task shape that a filling may begin with.
    pub(crate) fn branches(&self) -> Range<usize> {
        0..self.candidates.len()
    }

    /// Visits the fillings of some branches that are above the floor, at least the maximal ones. Returns whether `work`
    /// was enough for all.
    pub(crate) fn visit(
        &mut self,
        mut branches: Range<usize>,
        floor: f64,
        work: u64,
        visit: &mut Visit<'_>,
    ) -> bool {
        (self.floor, self.work_max) = (floor, self.work.saturating_add(work));
        branches.all(|first| {
            self.candidates[first].ratio * self.size <= self.floor
                || self.take(first..self.candidates.len(), 0.0, self.size, visit)
        })
    }

    /// Adds the first of these entries of `levels` as often as it fits, and then less often; each time goes on with the rest.
    fn take(&mut self, open: Range<usize>, price: f64, room: f64, visit: &mut Visit<'_>) -> bool {
        let (at, width) = (self.levels[open.start], self.free.len());
        let (own, demand) = (self.candidates[at], at * width..(at + 1) * width);
        let fitting = self.demands[demand.clone()]
            .iter()
            .zip(&self.free)
            .filter_map(|(&asked, free)| free.checked_div(asked));
        let most = if own.most == 1 { 1 } else { fitting.fold(own.most, u64::min) };
        (1..=most).rev().all(|count| {
            self.free
                .iter_mut()
                .zip(&self.demands[demand.clone()])
                .for_each(|(free, asked)| *free -= count * asked);
            self.chosen.push((own.task, count));
            let (price, room) = (price + own.price * count as f64, room - own.size * count as f64);
            let is_whole = self.extend(open.start + 1..open.end, price, room, visit);
            self.chosen.pop();
            self.free
                .iter_mut()
                .zip(&self.demands[demand.clone()])
                .for_each(|(free, asked)| *free += count * asked);
            is_whole
        })
    }

    fn extend(&mut self, open: Range<usize>, price: f64, room: f64, visit: &mut Visit<'_>) -> bool {
        self.work += NODE_WORK;
        if self.work > self.work_max || self.chosen.len() > DEPTH_MAX {
            return false;
        }
        if !open.is_empty()
            && price + self.candidates[self.levels[open.start]].ratio * room <= self.floor
        {
            return true;
        }
        self.work += open.len() as u64;
        let (begin, width, mut rest) = (self.levels.len(), self.free.len(), 0.0);
        for entry in open {
            let at = self.levels[entry];
            let demand = &self.demands[at * width..][..width];
            if demand
                .iter()
                .zip(&self.free)
                .fold(true, |fits, (asked, free)| fits & (asked <= free))
            {
                self.levels.push(at);
                rest += self.candidates[at].price * self.candidates[at].most as f64;
            }
        }
        let (end, mut is_whole) = (self.levels.len(), true);
        if begin == end && price > self.floor {
            let mut filling = self.chosen.clone();
            filling.sort_unstable();
            self.floor = visit(price, filling);
        }
        for entry in begin..end {
            let next = self.candidates[self.levels[entry]];
            if !is_whole || price + rest.min(next.ratio * room) <= self.floor {
                break;
            }
            is_whole = self.take(entry..end, price, room, visit);
            rest -= next.price * next.most as f64;
        }
        self.levels.truncate(begin);
        is_whole
    }
}
