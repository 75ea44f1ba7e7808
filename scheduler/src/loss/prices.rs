//! The loss of each victim in one decision.
//!
//! A victim that breaks its gang costs the eviction of the whole gang. A victim that may move and has room on another machine costs
//! only the move. That room is promised to it for the rest of the pass, so that no other victim counts on it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use cell::{JobId, JobKind, TaskId};

use super::objective::{now_ms, stake_of};
use super::space::Space;
use super::{Loss, Objective};
use crate::state::feasible::HardRules;
use crate::state::job_state::{JobState, has_own_rules};
use crate::state::snapshot::Snapshot;

/// A machine is not considered as the destination of a move if this many other machines have more room in every resource.
/// Our choice: it bounds the time of a decision in a large cell.
const LARGER_ROOM_COUNT_MAX: usize = 4;

/// A victim, and the machine on which it is expected to go on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Promise {
    pub task: TaskId,
    pub row: usize,
}

/// The loss of one victim.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Price {
    pub eviction: Loss,
    /// The loss of a move, if that is lower and some machine may have room.
    pub migration: Option<Loss>,
    /// Whether `eviction` is the loss of the victim's whole gang.
    pub is_of_gang: bool,
}

impl Price {
    pub(crate) fn lowest(self) -> Loss {
        self.migration.unwrap_or(self.eviction)
    }
}

/// The loss of a set of victims.
#[derive(Clone, Debug, Default)]
pub(crate) struct Bill {
    pub loss: Loss,
    pub promises: Vec<Promise>,
    /// The victims that were priced as moves, and have no room after all.
    pub stranded: Vec<TaskId>,
}

/// The prices on one snapshot.
pub(crate) struct Prices<'s, 'c> {
    pub(super) objective: &'s Objective,
    pub(super) snapshot: &'s Snapshot<'c>,
    pub(super) now_ms: u64,
    /// The loss of each gang that was looked at; `None` if the gang survives the loss of one task.
    gangs: BTreeMap<JobId, Option<Loss>>,
    moves_left: usize,
    /// Empty if no victim may move.
    spare: Vec<Spare>,
    /// The totals of those spare rooms that no other exceeds.
    largest: Vec<[i64; 4]>,
}

impl<'s, 'c> Prices<'s, 'c> {
    /// `promised` has the promises of this pass's earlier decisions.
    pub(crate) fn new(
        objective: &'s Objective,
        snapshot: &'s Snapshot<'c>,
        promised: &[Promise],
    ) -> Self {
        let allowed_count = snapshot.stakes().map_or(0, |stakes| stakes.victim_moves_left());
        let moves_left = allowed_count.saturating_sub(promised.len());
        let spare = if moves_left > 0 { largest_rooms(snapshot, promised) } else { Vec::new() };
        let mut largest = Vec::new();
        for room in &spare {
            if !largest.iter().any(|&totals| covers(totals, room.totals)) {
                largest.push(room.totals);
            }
        }
        Self {
            largest,
            objective,
            snapshot,
            now_ms: now_ms(snapshot),
            gangs: BTreeMap::new(),
            moves_left,
            spare,
        }
    }

    /// Whether a victim that holds this CPU, RAM, disk and milli-GPU may have room elsewhere.
    #[inline]
    pub(crate) fn may_have_room_for(&self, amounts: [i64; 4]) -> bool {
        self.largest.iter().any(|&totals| covers(totals, amounts))
    }

    /// Returns the price of a placed task. That of an alloc includes the tasks inside it.
    pub(crate) fn of(&mut self, task: TaskId) -> Price {
        let (objective, snapshot) = (self.objective, self.snapshot);
        let stake = stake_of(snapshot, task);
        if let Some(eviction) = self.of_gang(task.job, stake.gang_min) {
            return Price { eviction, migration: None, is_of_gang: true };
        }

        let mut eviction = objective.of_eviction(snapshot, task, &stake);
        let job = snapshot.cell.job(task.job);
        if job.kind == JobKind::AllocSet {
            eviction +=
                snapshot.tasks_in(task).iter().map(|&inner| self.evicted(inner)).sum::<Loss>();
        }
        let may_have_room = || self.may_have_room_for(Space::held_by(snapshot, task).totals());
        let may_move = self.moves_left > 0 && job.kind == JobKind::Job && job.alloc_set.is_none();
        let migration = may_move.then(|| objective.of_move(snapshot, task, &stake)).flatten();
        Price {
            eviction,
            migration: migration.filter(|&loss| loss < eviction && may_have_room()),
            is_of_gang: false,
        }
    }

    fn evicted(&self, task: TaskId) -> Loss {
        self.objective.of_eviction(self.snapshot, task, &stake_of(self.snapshot, task))
    }

    /// Returns the loss of a job's whole gang, if the eviction of one task stops that gang.
    pub(super) fn of_gang(&mut self, job: JobId, gang_min: u32) -> Option<Loss> {
        if gang_min == 0 {
            return None;
        }
        if let Some(&known) = self.gangs.get(&job) {
            return known;
        }

        let positions = (0..).take(self.snapshot.cell.job(job).tasks.len());
        let members = positions.map(|position| TaskId { job, position });
        let placed = members.filter(|&member| self.snapshot.placement(member).is_some());
        let breaks = placed.clone().count() <= gang_min as usize;
        let loss = breaks.then(|| placed.map(|member| self.evicted(member)).sum());
        self.gangs.insert(job, loss);
        loss
    }

    /// Adds up the loss of some victims, and finds a machine for each that moves. No victim moves to a row that `is_taken`.
    pub(crate) fn bill(&mut self, victims: &[TaskId], is_taken: &dyn Fn(usize) -> bool) -> Bill {
        let mut bill = Bill::default();
        let mut billed_gangs = Vec::new();
        let mut changed_rooms = BTreeMap::new();
        for &task in victims {
            let price = self.of(task);
            if price.is_of_gang {
                if billed_gangs.contains(&task.job) {
                    continue;
                }
                billed_gangs.push(task.job);
            }

            let Some(migration) = price.migration else {
                bill.loss += price.eviction;
                continue;
            };
            let may_move = bill.promises.len() < self.moves_left;
            match may_move.then(|| self.take_room(task, is_taken, &mut changed_rooms)).flatten() {
                Some(row) => {
                    bill.loss += migration;
                    bill.promises.push(Promise { task, row });
                }
                None => {
                    bill.loss += price.eviction;
                    bill.stranded.push(task);
                }
            }
        }
        bill
    }

    /// Finds spare room for a victim, and notes in `changed_rooms` what is left of that room.
    fn take_room(
        &self,
        task: TaskId,
        is_taken: &dyn Fn(usize) -> bool,
        changed_rooms: &mut BTreeMap<usize, Space>,
    ) -> Option<usize> {
        let snapshot = self.snapshot;
        let job = snapshot.cell.job(task.job);
        let of_task = snapshot.cell.task(task);
        let placed = has_own_rules(job).then(|| JobState::of(snapshot, task.job));
        let rules = HardRules {
            job,
            task,
            avoid: &of_task.avoid,
            only_on: of_task.only_on,
            placed: placed.as_ref(),
        };
        let demand = snapshot.demand(task);

        let &Spare { row, room, .. } = self.spare.iter().find(|spare| {
            changed_rooms.get(&spare.row).unwrap_or(&spare.room).holds(&demand)
                && !is_taken(spare.row)
                && rules.allow(snapshot, spare.row)
        })?;
        changed_rooms.entry(row).or_insert(room).take(&demand);
        Some(row)
    }
}

/// The room of an open machine that is free and not promised.
#[derive(Clone, Copy, Debug)]
struct Spare {
    row: usize,
    room: Space,
    totals: [i64; 4],
}

#[inline]
fn covers(free: [i64; 4], amounts: [i64; 4]) -> bool {
    (free[0] >= amounts[0])
        & (free[1] >= amounts[1])
        & (free[2] >= amounts[2])
        & (free[3] >= amounts[3])
}

/// Returns the rooms that fewer than [`LARGER_ROOM_COUNT_MAX`] others exceed in every resource. A room comes after all that exceed it.
fn largest_rooms(snapshot: &Snapshot<'_>, promised: &[Promise]) -> Vec<Spare> {
    let mut promised_tasks: BTreeMap<usize, Vec<TaskId>> = BTreeMap::new();
    for promise in promised.iter().filter(|promise| snapshot.placement(promise.task).is_none()) {
        promised_tasks.entry(promise.row).or_default().push(promise.task);
    }

    // The latest of the larger rooms are the most likely to exceed the next.
    let is_small = |spare: &Spare, others: &[Spare]| {
        let mut larger = others.iter().rev().filter(|other| covers(other.totals, spare.totals));
        larger.nth(LARGER_ROOM_COUNT_MAX - 1).is_some()
    };
    let mut rooms = Vec::new();
    for row in (0..snapshot.machine_count()).filter(|&row| !snapshot.is_closed(row)) {
        let mut room = Space::free_on(snapshot, row);
        for &task in promised_tasks.get(&row).into_iter().flatten() {
            room.take(&snapshot.demand(task));
        }
        rooms.push(Spare { row, room, totals: room.totals().map(|free| free.max(0)) });
    }

    rooms.sort_unstable_by_key(|spare| (Reverse(spare.totals), spare.row));
    let mut largest = Vec::new();
    for spare in rooms {
        if !is_small(&spare, &largest) {
            largest.push(spare);
        }
    }
    largest
}
