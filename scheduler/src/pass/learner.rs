//! What a pass keeps for [`shape_fit`](crate::score::shape_fit): the past, the queue and the machines in terms of its shapes.
//!
//! All sums are integers. So prices follow from the cell as it is and from what has arrived, and not from the order of
//! changes, and a pause changes no decision.

use std::collections::{BTreeMap, BTreeSet};

use cell::TaskId;

use super::grid::Grid;
use super::rows::Room;
use crate::score::shape_fit::safety::{Parts, QUEUE_SLACK, RECENT_WEIGHT};
use crate::score::shape_fit::{
    Counter, Devices, Lanes, Machine, Market, Point, Quote, SHAPE_COUNT, Scale, Typical,
};
use crate::score::{HostView, inverse};
use crate::stage::SavedLearner;
use crate::state::arrivals::{Arrivals, Recent, Shape, is_wide};
use crate::state::rule_summary::machine_limit;
use crate::state::snapshot::{DISK_UNSTATED, Demand, Snapshot};

/// Most machines that are all scored. Our choice: a larger cell gains little from it.
const SCAN_MAX: usize = 1024;

/// The typical shapes are chosen anew when the arrivals have grown by a quarter, and at the latest after so many, or
/// after one for each machine if that is more.
const REFIT_EVERY: usize = 1024;

/// Sums of slots and of sizes count in so many parts.
const PARTS: f64 = (1 << 20) as f64;

#[expect(clippy::cast_possible_truncation, reason = "far below 2^63")]
fn parts(amount: f64) -> i64 {
    (amount * PARTS) as i64
}

#[derive(Debug)]
pub(super) struct Learner {
    /// The parts of `shape-fit-2`; `None` under `shape-fit`.
    parts: Option<Parts>,
    scale: Scale,
    /// The latest arrivals, and the size of those that are nearest to each typical shape. `shape-fit` keeps none.
    recent: Recent,
    recent_sizes: [i64; SHAPE_COUNT],
    arrivals: Arrivals,
    typical: Typical,
    /// Arrivals until the typical shapes are chosen anew.
    refit_in: u64,
    points: Vec<Point>,
    pub counter: Counter,
    /// By row. The rooms lie apart, because most machines of a full cell fail by these alone.
    pub rooms: Vec<Room>,
    pub machines: Vec<Machine>,
    pub grid: Option<Grid>,
    slots: [i64; SHAPE_COUNT],
    /// Free CPU, RAM and GPUs of the open machines, less those of the waiting tasks.
    room: [i64; 3],
    /// The CPU, RAM and GPUs of the open machines that are empty.
    empty_room: [i64; 3],
    /// The CPU, RAM and GPUs of all open machines.
    capacity: [i64; 3],
    waiting: BTreeSet<TaskId>,
    waiting_shapes: BTreeMap<Shape, i64>,
    /// The size of the waiting tasks that are nearest to each typical shape.
    wanted: [i64; SHAPE_COUNT],
}

/// Positions of the resources of [`Learner::room`] among the amounts.
const SUMMED: [usize; 3] = [0, 1, 3];

impl Learner {
    pub(super) fn new(snapshot: &Snapshot<'_>, parts: Option<Parts>) -> Self {
        let (scale, count) = (Scale::of(snapshot), snapshot.machine_count());
        let kept = snapshot.arrivals.as_deref().cloned();
        Self {
            grid: (count > SCAN_MAX)
                .then(|| Grid::new([scale.per_unit[0], scale.per_unit[1]], count)),
            arrivals: kept.unwrap_or_else(|| Arrivals::of_placed(snapshot.cell, snapshot)),
            scale,
            typical: Typical::default(),
            refit_in: 0,
            points: Vec::new(),
            counter: Counter::default(),
            rooms: Vec::with_capacity(count),
            machines: Vec::with_capacity(count),
            slots: [0; SHAPE_COUNT],
            room: [0; 3],
            empty_room: [0; 3],
            parts,
            capacity: [0; 3],
            recent: parts.map(|_| Recent::clone(&snapshot.recent)).unwrap_or_default(),
            recent_sizes: [0; SHAPE_COUNT],
            waiting: BTreeSet::new(),
            waiting_shapes: BTreeMap::new(),
            wanted: [0; SHAPE_COUNT],
        }
    }

    /// Replaces a machine, or adds the next one.
    pub(super) fn set_machine(&mut self, row: usize, room: Room, snapshot: &Snapshot<'_>) {
        let hosts = &snapshot.hosts;
        let host = &hosts[row];
        // Daemons come and go with their machine.
        let is_empty =
            self.parts.is_some() && host.tasks.iter().all(|task| is_daemon(snapshot, *task));
        let was_open = self.rooms.get(row).is_some_and(|room| !room.free_cpu.is_nan());
        if row == self.rooms.len() {
            self.rooms.push(room);
            self.machines.push(Machine::default());
        } else {
            self.count_machine(row, -1);
        }
        let HostView { free: [cpu, ram, disk, gpu], capacity, .. } = HostView::of(hosts, row);
        let devices = Devices::of(&host.gpus);
        let resource_count = capacity.iter().filter(|it| **it > 0.0).count() as f64;
        // Without a stated disk there is enough, but an infinite amount would make the free fraction NaN.
        let disk = if host.capacity.disk == DISK_UNSTATED { f64::MAX } else { disk };
        let free = [cpu, ram, disk, gpu, room.prod_free_cpu, room.prod_free_ram];
        let is_open = !room.free_cpu.is_nan();
        if is_open != was_open {
            for (sum, at) in self.capacity.iter_mut().zip(SUMMED) {
                *sum +=
                    if is_open { 1 } else { -1 } * parts(capacity[at] * self.scale.per_unit[at]);
            }
        }
        self.rooms[row] = room;
        self.machines[row] = match is_open {
            true => Machine {
                free,
                per_unit: capacity.map(|it| inverse(it * resource_count)),
                devices,
                is_empty,
                slots: self.counter.slots(|at| free[at], &devices),
            },
            false => Machine::default(),
        };
        self.count_machine(row, 1);
        if let Some(grid) = &mut self.grid {
            grid.set(row, is_open.then_some(([cpu, ram], devices.whole_count)), is_empty);
        }
    }

    fn count_slots(&mut self, row: usize, sign: i64) {
        let slots = &self.machines[row].slots;
        (0..SHAPE_COUNT).for_each(|at| self.slots[at] += sign * parts(slots[at].into()));
    }

    fn count_machine(&mut self, row: usize, sign: i64) {
        // The slots are counted from scratch once there are typical shapes.
        if !self.points.is_empty() {
            self.count_slots(row, sign);
        }
        let Machine { free, is_empty, .. } = &self.machines[row];
        for (position, at) in SUMMED.into_iter().enumerate() {
            let change = sign * parts(free[at].max(0.0) * self.scale.per_unit[at]);
            self.room[position] += change;
            self.empty_room[position] += change * i64::from(*is_empty);
        }
    }

    fn shape_of(&self, snapshot: &Snapshot<'_>, task: TaskId) -> Option<Shape> {
        if self.parts.is_some() && is_daemon(snapshot, task) {
            return None;
        }
        let mut shape = Shape::of(snapshot.cell, snapshot, task)?;
        if self.parts.is_some() && snapshot.cluster.is_some() && is_wide(snapshot, task, 1) {
            shape.per_machine = machine_limit(snapshot.cell, task.job).filter(|&limit| limit == 1);
        }
        Some(shape)
    }

    /// Notes the arrival of a task.
    pub(super) fn learn(&mut self, snapshot: &Snapshot<'_>, task: TaskId) {
        let Some(shape) = self.shape_of(snapshot, task) else { return };
        if self.parts.is_some() {
            let forgotten = self.recent.add(shape, self.machines.len());
            if forgotten != Some(shape) {
                self.count_recent(&shape, 1);
                if let Some(forgotten) = forgotten {
                    self.count_recent(&forgotten, -1);
                }
            }
        }
        let is_news = self.arrivals.add(shape)
            && (self.points.len() < SHAPE_COUNT
                || self.scale.point(&shape).size > self.points[0].size);
        self.refit_in = if is_news { 0 } else { self.refit_in.saturating_sub(1) };
    }

    fn count_recent(&mut self, shape: &Shape, count: i64) {
        if !self.points.is_empty() && self.scale.can_help(shape) {
            want(&mut self.recent_sizes, &self.points, self.scale.point(shape), count);
        }
    }

    fn recount_recent(&mut self) {
        self.recent_sizes = [0; SHAPE_COUNT];
        let recent = std::mem::take(&mut self.recent);
        for run in recent.runs() {
            self.count_recent(&run[0], run.len() as i64);
        }
        self.recent = recent;
    }

    /// Notes that a task is in the queue, or that it is not.
    pub(super) fn set_waiting(&mut self, snapshot: &Snapshot<'_>, task: TaskId, waits: bool) {
        let is_change = if waits { self.waiting.insert(task) } else { self.waiting.remove(&task) };
        let shape = is_change.then(|| self.shape_of(snapshot, task)).flatten();
        let Some(shape) = shape.filter(|it| self.scale.can_help(it)) else { return };
        let sign = if waits { 1 } else { -1 };
        let count = self.waiting_shapes.entry(shape).or_default();
        *count += sign;
        if *count == 0 {
            self.waiting_shapes.remove(&shape);
        }
        for (sum, at) in self.room.iter_mut().zip(SUMMED) {
            *sum -= sign * parts(shape.amounts[at] as f64 * self.scale.per_unit[at]);
        }
        want(&mut self.wanted, &self.points, self.scale.point(&shape), sign);
    }

    pub(super) const fn is_refit_due(&self) -> bool {
        self.refit_in == 0
    }

    /// Chooses the typical shapes anew if that is due.
    pub(super) fn refit(&mut self) {
        if self.is_refit_due() {
            let most = REFIT_EVERY.max(self.machines.len()) as u64;
            self.refit_in = 1 + (self.arrivals.count() / 4).min(most);
            self.set_typical(Typical::of(&self.arrivals, &self.scale));
        }
    }

    fn set_typical(&mut self, typical: Typical) {
        let shapes = typical.shapes();
        if std::mem::replace(&mut self.typical, typical).shapes() == shapes {
            return;
        }
        self.points = shapes.iter().map(|it| self.scale.point(it)).collect();
        self.counter =
            if self.parts.is_some() { Counter::with_depth(&shapes) } else { Counter::of(&shapes) };
        self.recount_recent();
        self.slots = [0; SHAPE_COUNT];
        for row in 0..self.machines.len() {
            let Machine { free, devices, slots, .. } = &mut self.machines[row];
            if !self.rooms[row].free_cpu.is_nan() {
                *slots = self.counter.slots(|at| free[at], devices);
            }
            self.count_slots(row, 1);
        }
        self.wanted = [0; SHAPE_COUNT];
        for (shape, &count) in &self.waiting_shapes {
            want(&mut self.wanted, &self.points, self.scale.point(shape), count);
        }
    }

    fn markets(&self) -> impl Iterator<Item = Market> + Clone {
        let recent_sum: i64 = self.recent_sizes.iter().sum();
        let recent_weight = if recent_sum > 0 { RECENT_WEIGHT } else { 0.0 };
        let per_recent_part = recent_weight * inverse(recent_sum as f64);
        self.points.iter().enumerate().map(move |(at, point)| Market {
            size: point.size,
            share: per_recent_part * self.recent_sizes[at] as f64
                + (1.0 - recent_weight) * self.typical.share(at),
            waiting: self.wanted[at] as f64 / PARTS,
            slots: self.slots[at].max(0) as f64 / PARTS,
        })
    }

    /// Returns the present prices for a task.
    pub(super) fn quote(&self, demand: &Demand) -> Quote {
        let shape = Shape::of_demand(demand);
        let stated = self.room.into_iter().zip(SUMMED).filter(|it| self.scale.per_unit[it.1] > 0.0);
        let room = stated.map(|it| it.0).min().unwrap_or(0) as f64 / PARTS;
        let mut quote = Quote::new(
            (shape.amounts, demand.gpu, self.scale.point(&shape).size),
            self.markets(),
            room,
        );
        let Some(parts) = self.parts else { return quote };
        if !parts.room {
            quote.per_slot = Lanes::default();
        }
        if parts.load {
            quote.fit_weight = 0.0;
        }
        if parts.empty
            && let Some(spare_share) = self.spare_share(&shape)
        {
            quote.consolidate(spare_share, self.typical.has_wide_jobs());
        }
        quote
    }

    /// Returns the share of the cell that the queue leaves free, of the scarcest resource that a shape needs. Returns `None` if
    /// the queue is going to need empty machines in any case.
    fn spare_share(&self, shape: &Shape) -> Option<f32> {
        let slack = QUEUE_SLACK * self.wanted.iter().sum::<i64>() as f64;
        let mut share = 1.0;
        for position in (0..SUMMED.len()).filter(|&position| shape.amounts[SUMMED[position]] > 0) {
            // A single task that fits a machine in use needs no slack.
            if self.waiting.len() > 1
                && ((self.room[position] - self.empty_room[position]) as f64) < slack
            {
                return None;
            }
            share =
                f32::min(share, self.room[position] as f32 / self.capacity[position].max(1) as f32);
        }
        Some(share)
    }

    /// Iterates over the typical shapes, each with the slots that the cell has for it.
    pub(super) fn typical(&self) -> impl Iterator<Item = (Shape, f64)> {
        self.typical.shapes().into_iter().zip(self.markets().map(|it| it.slots))
    }

    /// Returns what [`Quote::on`] does, for a row.
    #[inline(always)]
    pub(super) fn cost(&self, quote: &Quote, row: usize) -> Option<(f32, u16, Lanes)> {
        quote.on(&self.counter, &self.machines[row])
    }

    pub(super) fn save(&self) -> SavedLearner {
        let (arrivals, refit_in) = (self.arrivals.clone(), self.refit_in);
        SavedLearner {
            arrivals,
            typical: self.typical.0.clone(),
            refit_in,
            recent: self.recent.clone(),
        }
    }

    pub(super) fn restore(&mut self, saved: SavedLearner) {
        (self.arrivals, self.refit_in) = (saved.arrivals, saved.refit_in);
        self.set_typical(Typical(saved.typical));
        if self.parts.is_some() {
            self.recent = saved.recent;
            self.recount_recent();
        }
    }
}

fn is_daemon(snapshot: &Snapshot<'_>, task: TaskId) -> bool {
    snapshot.cell.job(task.job).tied_to_machines
}

fn want(wanted: &mut [i64; SHAPE_COUNT], typical: &[Point], point: Point, count: i64) {
    point.nearest(typical).into_iter().for_each(|at| wanted[at] += count * parts(point.size));
}
