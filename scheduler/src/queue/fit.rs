//! Whether the tasks of a job fit into some room on the machines, by all hard rules and the job's wish for a rack.
//!
//! The answer is optimistic about shares of GPUs, which count by their sum on a machine. The policy has the last word.
//!
//! Source for racks: Kueue's topology-aware scheduling (KEP 2724).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use cell::queue::Rack;
use cell::{Constraint, GPU_DEVICE, Job, JobId, MachineId, TaskId};

use crate::stage::Filters;
use crate::state::feasible::HardRules;
use crate::state::job_state::{JobState, has_own_rules};
use crate::state::snapshot::Snapshot;

/// Amounts in the order and units of [`crate::Occupancy::free`].
pub(super) type Room = [i64; 6];

/// Rows with an amount on each.
pub(super) type Rooms = Vec<(usize, Room)>;

/// Disk of a machine that does not state it: more than any job asks for, and far from an overflow.
const DISK_ENOUGH: i64 = 1 << 60;

pub(super) fn plus(a: Room, b: Room) -> Room {
    std::array::from_fn(|at| a[at].saturating_add(b[at]))
}

pub(super) fn times(room: Room, factor: i64) -> Room {
    room.map(|amount| amount.saturating_mul(factor))
}

pub(super) fn minus(a: Room, b: Room) -> Room {
    plus(a, times(b, -1))
}

pub(super) fn least(a: Room, b: Room) -> Room {
    std::array::from_fn(|at| a[at].min(b[at]))
}

pub(super) fn most(a: Room, b: Room) -> Room {
    std::array::from_fn(|at| a[at].max(b[at]))
}

pub(super) fn holds(room: Room, need: Room) -> bool {
    need.iter().zip(room).all(|(&need, room)| need <= 0 || need <= room)
}

/// Returns how many tasks with one need a room holds.
pub(super) fn slots(room: Room, need: Room) -> i64 {
    let each = need.iter().zip(room).filter(|(need, _)| **need > 0);
    each.map(|(need, room)| room.max(0) / need).fold(u32::MAX.into(), i64::min)
}

pub(super) fn free(snapshot: &Snapshot<'_>, row: usize) -> Room {
    snapshot.free(row).map(|amount| amount.min(DISK_ENOUGH))
}

pub(super) fn capacity(snapshot: &Snapshot<'_>, row: usize) -> Room {
    let host = &snapshot.hosts[row];
    let (all, prod, gpu) = (host.capacity, host.prod_capacity, i64::from(host.gpus.count) * 1000);
    [all.cpu, all.ram, all.disk.min(DISK_ENOUGH), gpu, prod.cpu, prod.ram]
}

pub(super) fn open_rows<'s>(snapshot: &'s Snapshot<'_>) -> impl Iterator<Item = usize> + 's {
    (0..snapshot.machine_count()).filter(|&row| !snapshot.is_closed(row))
}

/// Returns the rack of a row. A machine without one is a rack of its own.
pub(super) fn rack_of<'c>(snapshot: &Snapshot<'c>, row: usize) -> Result<&'c str, usize> {
    snapshot.cell.machine(snapshot.slot(row).machine).rack.as_deref().ok_or(row)
}

/// Chooses racks for a gang without some rows, and returns the open rows of those racks; `None` if the gang does not fit now.
pub(crate) fn rows_of_chosen_racks(
    snapshot: &Snapshot<'_>,
    tasks: &[TaskId],
    rack: Rack,
    without: &BTreeSet<usize>,
) -> Option<BTreeSet<usize>> {
    let rows = open_rows(snapshot).filter(|row| !without.contains(row));
    let rooms = rows.map(|row| (row, free(snapshot, row))).collect();
    let shape = Shape::of(snapshot, &mut tasks.to_vec(), Some(rack));
    Some(rows_of_racks(snapshot, &shape.fit(snapshot, tasks[0].job, rooms)?))
}

/// Returns the open rows of all racks that a plan uses.
pub(super) fn rows_of_racks(snapshot: &Snapshot<'_>, plan: &Rooms) -> BTreeSet<usize> {
    let racks: BTreeSet<_> = plan.iter().map(|&(row, _)| rack_of(snapshot, row)).collect();
    open_rows(snapshot).filter(|&row| racks.contains(&rack_of(snapshot, row))).collect()
}

/// Says that a job is fitted into machines without any tasks.
#[derive(Clone, Copy)]
struct EmptyCell<'a> {
    /// The maximum number of the tasks of one [`Part`] on the machine in a row.
    task_limit: &'a dyn Fn(usize) -> i64,
}

/// Tasks of a job that are alike.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Part {
    pub need: Room,
    pub count: i64,
    avoid: Vec<MachineId>,
    only_on: Option<MachineId>,
}

/// All that decides where a job fits. If one job does not, no other of its shape does.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Shape {
    pub total: Room,
    /// The largest first.
    pub parts: Vec<Part>,
    pub rack: Option<Rack>,
    constraints: Vec<Constraint>,
    /// The job, if it has rules about its own tasks, or ports.
    own: Option<JobId>,
}

impl Shape {
    /// Returns the shape of some tasks of one job, and sorts them by size.
    pub(super) fn of(snapshot: &Snapshot<'_>, tasks: &mut [TaskId], rack: Option<Rack>) -> Self {
        let (cell, id) = (snapshot.cell, tasks[0].job);
        tasks.sort_by_cached_key(|&task| Reverse(snapshot.charged(task)));
        let (mut parts, mut total) = (Vec::<Part>::with_capacity(1), [0; 6]);
        for &task in &*tasks {
            let (need, of) = (snapshot.charged(task), cell.task(task));
            total = plus(total, need);
            match parts.last_mut() {
                Some(it) if (it.need, &it.avoid, it.only_on) == (need, &of.avoid, of.only_on) => {
                    it.count += 1;
                }
                _ => parts.push(Part {
                    need,
                    count: 1,
                    avoid: of.avoid.clone(),
                    only_on: of.only_on,
                }),
            }
        }
        let job = cell.job(id);
        let own = (has_own_rules(job) || !job.ports.is_empty()).then_some(id);
        let rack = rack.filter(|_| tasks.len() > 1);
        Self { total, parts, rack, constraints: job.constraints.clone(), own }
    }

    /// Returns what a job of this shape takes on each row, earlier rows first; `None` if it does not fit.
    pub(super) fn fit(&self, snapshot: &Snapshot<'_>, job: JobId, rooms: Rooms) -> Option<Rooms> {
        self.fit_in(snapshot, job, rooms, None)
    }

    /// Whether the open machines would hold a job of this shape without any other task, or its ports.
    ///
    /// `first` is the job's largest task. With `filters`, a machine takes no more tasks than the policy allows.
    pub(super) fn fits_empty_cell(
        &self,
        snapshot: &Snapshot<'_>,
        first: TaskId,
        filters: Option<&dyn Filters>,
    ) -> bool {
        let gpu = filters.map(|filters| filters.demand(snapshot, first).gpu);
        let whole_gpus = gpu
            .filter(|gpu| self.parts.len() == 1 && gpu.count > 0 && gpu.milli_each == GPU_DEVICE);
        let task_limit = |row: usize| {
            let by_count = filters.and_then(|filters| i64::try_from(filters.task_limit(row)).ok());
            let by_gpus = whole_gpus
                .map(|gpu| i64::from(snapshot.hosts[row].gpus.count) / i64::from(gpu.count));
            by_count.into_iter().chain(by_gpus).min().unwrap_or(i64::MAX)
        };
        let rooms = open_rows(snapshot).map(|row| (row, capacity(snapshot, row))).collect();
        self.fit_in(snapshot, first.job, rooms, Some(EmptyCell { task_limit: &task_limit }))
            .is_some()
    }

    fn fit_in(
        &self,
        snapshot: &Snapshot<'_>,
        job: JobId,
        rooms: Rooms,
        empty: Option<EmptyCell<'_>>,
    ) -> Option<Rooms> {
        let Some(wish) = self.rack else { return self.fill(snapshot, job, rooms, empty) };
        let mut racks: BTreeMap<_, Rooms> = BTreeMap::new();
        let rules = self.rules(snapshot, job, &self.parts[0]);
        for (row, room) in rooms {
            racks.entry(rack_of(snapshot, row)).or_default().push((row, room));
        }
        let size = |rooms: &Rooms| -> i64 {
            let allowed = rooms.iter().filter(|(row, _)| rules.allow(snapshot, *row));
            allowed.map(|(_, room)| slots(*room, self.parts[0].need)).sum()
        };
        let mut racks: Vec<Rooms> = racks.into_values().collect();
        racks.sort_by_cached_key(size);
        // The roomiest racks as a whole, and the tightest one that holds the remainder.
        let mut whole = Rooms::new();
        loop {
            let with = |rack: &Rooms| self.fill(snapshot, job, [&whole[..], rack].concat(), empty);
            let found = racks.iter().find_map(with);
            if found.is_some() || wish == Rack::Required {
                return found;
            }
            whole.extend(racks.pop()?);
        }
    }

    fn rules<'a>(&self, snapshot: &Snapshot<'a>, job: JobId, part: &'a Part) -> HardRules<'a> {
        let (task, job) = (TaskId { job, position: 0 }, snapshot.cell.job(job));
        HardRules { task, job, avoid: &part.avoid, only_on: part.only_on, placed: None }
    }

    fn fill(
        &self,
        snapshot: &Snapshot<'_>,
        id: JobId,
        mut rooms: Rooms,
        empty: Option<EmptyCell<'_>>,
    ) -> Option<Rooms> {
        let job = snapshot.cell.job(id);
        let is_empty = empty.is_some();
        let mut placed = self
            .own
            .map(|_| if is_empty { JobState::default() } else { JobState::of(snapshot, id) });
        let portless =
            (is_empty && !job.ports.is_empty()).then(|| Job { ports: Vec::new(), ..job.clone() });
        let mut taken = Rooms::new();
        for part in &self.parts {
            let rules = HardRules {
                job: portless.as_ref().unwrap_or(job),
                ..self.rules(snapshot, id, part)
            };
            let mut left = part.count;
            for (row, room) in &mut rooms {
                let mut most = slots(*room, part.need).min(left);
                if let Some(empty) = empty {
                    most = most.min((empty.task_limit)(*row));
                }
                if is_empty && (1..1000).contains(&part.need[3]) && self.parts.len() == 1 {
                    most = most.min(room[3] / 1000 * (1000 / part.need[3]));
                }
                let count = match &mut placed {
                    None if most > 0 && rules.allow(snapshot, *row) => most,
                    None => 0,
                    Some(placed) => {
                        let mut count = 0;
                        while count < most
                            && (job.ports.is_empty() || !placed.uses_machine(*row))
                            && (HardRules { placed: Some(placed), ..rules }).allow(snapshot, *row)
                        {
                            placed.add(snapshot, job, *row);
                            count += 1;
                        }
                        count
                    }
                };
                if count > 0 {
                    *room = minus(*room, times(part.need, count));
                    taken.push((*row, times(part.need, count)));
                    left -= count;
                }
                if left == 0 {
                    break;
                }
            }
            if left > 0 {
                return None;
            }
        }
        Some(taken)
    }
}
