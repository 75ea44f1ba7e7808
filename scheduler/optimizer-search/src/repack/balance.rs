//! Frees machines of a lopsided cell, in which each machine has much of one resource free and nothing of another.
//!
//! Free room is of use only in the proportions that the workload asks for. A machine's *imbalance* is the square of its
//! room across that direction. An attempt chooses the machines to empty, and empties one after the other. Whenever usable
//! room is short, it makes the move between two other machines that lowers their imbalance most.
//!
//! Source for balancing before emptying: Gudkov, Popov and Romanov, "BalCon: resource balancing algorithm for VM
//! consolidation". That gives a final mapping; here every move has to fit when it is made.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use cell::TaskId;
use rand::seq::SliceRandom;
use rand::{Rng, RngExt};

use super::board::{Board, float};
use super::chain::{Chains, relocate};
use super::empty::{Group, is_candidate};
use crate::budget::Meter;
use crate::model::RESOURCE_COUNT;
use crate::room::{Signed, fits, give_back, take};

/// Most machines of an attempt. Of a larger cell it takes a random part, with a few of the roomiest machines.
const MACHINES_MAX: usize = 256;
const ROOMIEST: usize = 16;

/// Number of task shapes after which a move that gains is good enough.
const SHAPES_TRIED: usize = 32;

/// Looks at a machine after which an attempt balances no more.
const LOOKS_MAX: usize = 50_000_000;

/// A resource is balanced if its load is at least this share of the highest.
const LOAD_MIN: f64 = 0.5;

/// Least gain of a move, in squares of the mean machine.
const GAIN_MIN: f64 = 1e-9;

type Vector = [f64; RESOURCE_COUNT];

fn dot(a: &Vector, b: &Vector) -> f64 {
    a.iter().zip(b).map(|(a, b)| a * b).sum()
}

/// The measure of imbalance.
struct Measure {
    /// The reciprocal of the mean machine; 0 for resources that are not balanced.
    scale: Vector,
    /// What the workload asks for, with length 1.
    direction: Vector,
    /// Reward for the square of the room along that direction, which gathers it on few machines.
    gathering: f64,
}

impl Measure {
    fn of(board: &Board<'_>, gathering: f64) -> Self {
        let asked = |r: usize| {
            board.model.tasks.iter().map(|it| it.demand[r] as f64 * it.count as f64).sum::<f64>()
        };
        let loads: Vector = std::array::from_fn(|r| asked(r) * board.per_mean()[r]);
        let least = LOAD_MIN * loads.into_iter().fold(f64::MIN_POSITIVE, f64::max);
        let loads = loads.map(|it| if it < least { 0.0 } else { it });
        let length = dot(&loads, &loads).sqrt().max(f64::MIN_POSITIVE);
        let scale = std::array::from_fn(|r| if loads[r] > 0.0 { board.per_mean()[r] } else { 0.0 });
        Self { scale, direction: loads.map(|it| it / length), gathering }
    }

    fn scaled(&self, amounts: &Signed) -> Vector {
        std::array::from_fn(|r| float(amounts[r]) * self.scale[r])
    }

    /// Returns half the gradient of the imbalance at this room.
    fn slope(&self, amounts: &Signed) -> Vector {
        let room = self.scaled(amounts);
        let along = dot(&room, &self.direction) * (1.0 + self.gathering);
        std::array::from_fn(|r| room[r] - along * self.direction[r])
    }

    /// Returns how far a room reaches in the workload's direction.
    fn usable(&self, amounts: &Signed) -> f64 {
        let reaches = self
            .scaled(amounts)
            .into_iter()
            .zip(self.direction)
            .filter(|it| it.1 > 0.0)
            .map(|it| it.0 / it.1);
        reaches.reduce(f64::min).filter(|&it| it > 0.0).unwrap_or(0.0)
    }
}

/// Returns whether an attempt takes all machines of the cell.
pub(super) fn takes_whole(board: &Board<'_>) -> bool {
    (0..board.row_count()).filter(|&row| board.is_in_use(row) || board.receives(row)).count()
        <= MACHINES_MAX
}

/// Makes one attempt, with random settings, at a number of machines in `wanted`. Returns those that it has emptied.
pub(super) fn balance(
    board: &mut Board<'_>,
    wanted: RangeInclusive<usize>,
    meter: &Meter,
    random: &mut impl Rng,
) -> Vec<Group> {
    let measure = Measure::of(board, [0.0, 0.0, 0.01, 0.05][random.random_range(0..4)]);
    let (leaving, staying) = choose(board, &measure, wanted, random);
    let mut attempt = Attempt::new(board, measure, staying);
    // Without a reserve the first tasks take the room that balancing needs.
    let (reserve, mut groups) = (random.random_range(0.0..3.0), Vec::new());
    for row in leaving {
        let count = board.steps().len();
        let mut tasks = board.largest_first(row).into_iter();
        if tasks.all(|task| !meter.is_cut_off() && attempt.admit(board, task, reserve)) {
            groups.push(Group::since(board, count, row));
        } else {
            board.undo_to(count);
            attempt.refresh(board);
        }
    }
    groups
}

/// Chooses the machines to empty, in their order, and those that take their tasks, ascending.
fn choose(
    board: &Board<'_>,
    measure: &Measure,
    wanted: RangeInclusive<usize>,
    random: &mut impl Rng,
) -> (Vec<usize>, Vec<usize>) {
    let mut rows: Vec<usize> =
        (0..board.row_count()).filter(|&row| board.is_in_use(row) || board.receives(row)).collect();
    rows.sort_by_cached_key(|&row| {
        (board.receives(row), std::cmp::Reverse(measure.usable(board.free(row)).to_bits()))
    });
    let given = rows.partition_point(|&row| !board.receives(row));
    if rows.len() > given + MACHINES_MAX {
        rows[given + ROOMIEST..].shuffle(random);
        rows.truncate(given + MACHINES_MAX);
    }
    // The roomiest machine stays, for the first moves. Few tasks are cheap to move, but many are small and fit anywhere.
    let mut leaving: Vec<usize> = rows
        .iter()
        .copied()
        .filter(|row| Some(row) != rows.get(given) && is_candidate(board, *row))
        .collect();
    let (style, noise) = (random.random_range(0..3), random.random_range(0.01..1.0));
    leaving.sort_by_cached_key(|&row| {
        let count = board.tasks_on(row).count() as f64;
        let largest = board.tasks_on(row).map(|it| board.info(it).size).fold(0.0, f64::max);
        ([count, 1.0 / count, largest][style] * (1.0 + random.random_range(0.0..noise))).to_bits()
    });
    let room_of =
        |row: usize| board.free(row).map(|it| if board.receives(row) { it.max(0) } else { 0 });
    let mut room = rows.iter().fold(Signed::default(), |sum, &row| {
        std::array::from_fn(|r| sum[r].saturating_add(room_of(row)[r]))
    });
    leaving.retain(|&row| {
        let mut needed = room_of(row);
        board.tasks_on(row).for_each(|it| give_back(&mut needed, &board.info(it).demand));
        fits(&needed, &room).then(|| take(&mut room, &needed)).is_some()
    });
    let most = leaving.len().min(*wanted.end());
    leaving.truncate(random.random_range(most.min(*wanted.start())..=most));
    // The largest tasks go while there is still room for them.
    if random.random_ratio(2, 3) {
        leaving.sort_by_key(|&row| board.tasks_on(row).count());
    }
    rows.retain(|row| board.receives(*row) && !leaving.contains(row));
    rows.sort_unstable();
    (leaving, rows)
}

struct Attempt {
    measure: Measure,
    /// The machines that stay, and the slope and usable room of each.
    rows: Vec<usize>,
    slopes: Vec<Vector>,
    usable: Vec<f64>,
    /// For each shape, the positions in `rows` with their tasks that may move.
    sources: Vec<Vec<(usize, Vec<TaskId>)>>,
    looks: usize,
}

impl Attempt {
    fn new(board: &Board<'_>, measure: Measure, rows: Vec<usize>) -> Self {
        let (slopes, usable) = (vec![Vector::default(); rows.len()], vec![0.0; rows.len()]);
        let mut attempt = Self { measure, rows, slopes, usable, sources: Vec::new(), looks: 0 };
        attempt.refresh(board);
        attempt
    }

    fn refresh(&mut self, board: &Board<'_>) {
        let mut sources: BTreeMap<usize, BTreeMap<usize, Vec<TaskId>>> = BTreeMap::new();
        for at in 0..self.rows.len() {
            self.follow(board, at);
            for task in board.tasks_on(self.rows[at]).filter(|&it| board.may_move(it)) {
                sources
                    .entry(board.info(task).shape)
                    .or_default()
                    .entry(at)
                    .or_default()
                    .push(task);
            }
        }
        self.sources = sources.into_values().map(Vec::from_iter).collect();
    }

    fn follow(&mut self, board: &Board<'_>, at: usize) {
        let free = board.free(self.rows[at]);
        (self.slopes[at], self.usable[at]) = (self.measure.slope(free), self.measure.usable(free));
    }

    /// Moves a task to a machine that stays, after the moves that this takes. Returns whether it has.
    fn admit(&mut self, board: &mut Board<'_>, task: TaskId, reserve: f64) -> bool {
        while self.usable.iter().sum::<f64>() < reserve && self.even_out(board) {}
        while board.may_move(task) {
            if let Some((to, _)) = self.target(board, task, f64::MIN) {
                board.go(task, self.rows[to]);
                self.follow(board, to);
                return true;
            } else if !self.even_out(board) {
                break;
            }
        }
        let has_moved =
            relocate(board, task, &|row| self.rows.binary_search(&row).is_ok(), Chains::OfMany);
        self.refresh(board);
        has_moved
    }

    /// Returns the machine that gains most by taking a task, with that gain, if it is above `least`.
    fn target(
        &mut self,
        board: &mut Board<'_>,
        task: TaskId,
        mut least: f64,
    ) -> Option<(usize, f64)> {
        let (info, mut best) = (*board.info(task), None);
        let demand = self.measure.scaled(&info.demand);
        self.looks += self.rows.len();
        for (at, (&row, slope)) in self.rows.iter().zip(&self.slopes).enumerate() {
            let gain = dot(slope, &demand);
            if gain > least && board.may_fit(&info, row) && board.takes(task, row) {
                (least, best) = (gain, Some((at, gain)));
            }
        }
        best
    }

    /// Makes the move between machines that stay which gains most. Returns whether there was one.
    fn even_out(&mut self, board: &mut Board<'_>) -> bool {
        if self.looks > LOOKS_MAX {
            return false;
        }
        let mut offers = Vec::new();
        for (shape, hosts) in self.sources.iter().enumerate().filter(|it| !it.1.is_empty()) {
            let amounts = &board.info(hosts[0].1[0]).demand;
            let demand = self.measure.scaled(amounts);
            let own = dot(&self.measure.slope(amounts), &demand);
            let gains = hosts
                .iter()
                .enumerate()
                .map(|(host, it)| (-dot(&self.slopes[it.0], &demand) - own, shape, host));
            offers.extend(gains.max_by(|a, b| a.0.total_cmp(&b.0)));
            self.looks += hosts.len() + 16;
        }
        offers.sort_unstable_by(|a, b| b.0.total_cmp(&a.0).then(a.1.cmp(&b.1)));
        let (mut most, mut best) = (GAIN_MIN, None);
        for (tried, (gain, shape, host)) in offers.into_iter().enumerate() {
            if tried >= SHAPES_TRIED && best.is_some() {
                break;
            }
            if let Some((to, more)) =
                self.target(board, self.sources[shape][host].1[0], most - gain)
            {
                (most, best) = (gain + more, Some((shape, host, to)));
            }
        }
        let Some((shape, host, to)) = best else { return false };
        let (from, task) =
            (self.sources[shape][host].0, self.sources[shape][host].1.swap_remove(0));
        self.sources[shape].retain(|it| !it.1.is_empty());
        // A machine that stays keeps a task, or it would take none.
        if board.may_move(task) && board.tasks_on(self.rows[from]).nth(1).is_some() {
            board.go(task, self.rows[to]);
            self.follow(board, from);
            self.follow(board, to);
        }
        board.limit_left() > 0
    }
}

/// Returns the board's plan without the moves off machines that stay whose room no later move needs.
pub(super) fn without_needless_moves(board: &Board<'_>, groups: &[Group]) -> Vec<Group> {
    // From the end backwards: each machine's room at that time, and the least that it has from then on.
    let mut rooms: Vec<[Signed; 2]> =
        (0..board.row_count()).map(|row| [*board.free(row); 2]).collect();
    let mut needless = BTreeSet::new();
    for step in board.steps().iter().rev() {
        let (demand, from) = (&board.info(step.task).demand, step.from.row);
        if board.is_in_use(from) && fits(demand, &rooms[from][1]) {
            needless.insert(step.task);
            take(&mut rooms[from][1], demand);
            give_back(&mut rooms[step.to][1], demand);
        }
        give_back(&mut rooms[step.to][0], demand);
        let [room, least] = &mut rooms[from];
        take(room, demand);
        *least = std::array::from_fn(|r| least[r].min(room[r]));
    }
    let mut groups = groups.to_vec();
    groups.iter_mut().for_each(|group| group.moves.retain(|it| !needless.contains(&it.0)));
    groups
}
