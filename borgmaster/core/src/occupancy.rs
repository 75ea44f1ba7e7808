//! Keeps the scheduler's occupancy current while log entries are applied.
//!
//! In: the state and the changes of each entry. Out: the [`Occupancy`] that schedulers plan on, and
//! whether room may have appeared. Machines that take no new tasks are closed in it.
//!
//! For a policy that learns, it remembers the tasks that were submitted. That is not replicated: a replica that has to build
//! its first occupancy begins with the tasks that run or wait then.

use std::collections::BTreeMap;
use std::sync::Arc;

use cell::live::{Change, Phase, State};
use cell::{Host, JobId, JobKind, MachineId, TaskId};
use scheduler::state::services::Services;
use scheduler::{Accounting, Occupancy, Policy, Slot, Snapshot};

/// Number of machines for each row of an ended alloc that is tolerated. With more such rows the
/// occupancy is rebuilt.
const DEAD_ROW_SHARE: usize = 4;

/// Occupancy of a live state.
///
/// Passes borrow the occupancy without a copy. Changes that arrive during a pass are noted, and
/// applied when the pass is over. [`LiveOccupancy::get`] copies it if a pass still has it and
/// changes are noted.
#[derive(Debug, Default)]
pub struct LiveOccupancy {
    /// Occupancy as of the last applied change; `None` if it has to be built anew.
    occupancy: Option<Arc<Occupancy>>,
    /// Changes of the state that `occupancy` does not have yet.
    noted: Vec<Change>,
    /// The last one, until the next has taken over what it has learned.
    outdated: Option<Arc<Occupancy>>,
    /// The cell's policy, and whether it learns.
    policy: (String, bool),
    /// For each slot, the number of the job whose tasks were learned last, and how many they were.
    learned: BTreeMap<JobId, (u64, usize)>,
    /// Whether a job may have tasks that were not learned yet.
    has_arrivals: bool,
}

impl LiveOccupancy {
    /// Follows the changes of an applied entry. Returns whether tasks that found no place before
    /// may find one now.
    pub fn follow(&mut self, state: &State, changes: &[Change]) -> bool {
        self.has_arrivals |=
            changes.iter().any(|it| matches!(it, Change::Job(_) | Change::Restored));
        if self.occupancy.is_none() {
            return !changes.is_empty();
        }
        let mut has_news = false;
        for change in changes {
            match change {
                Change::Wanted(..) | Change::JobGone(_) | Change::Job(_) | Change::Waits(_) => {}
                // A row has its machine's number, so new machines need a new occupancy. After a
                // restore, the noted changes refer to a state that is gone.
                Change::Machines | Change::Restored => {
                    self.outdated = self.occupancy.take().filter(|it| it.is_learning());
                    self.noted.clear();
                    return true;
                }
                Change::Placed(id) => {
                    self.noted.push(*change);
                    // A new alloc is room for the tasks inside it.
                    let job = state.cell().jobs.get(id.job.index());
                    has_news |= job.is_some_and(|job| job.kind == JobKind::AllocSet);
                }
                Change::Open(_, false) | Change::Recharged(_, false) => self.noted.push(*change),
                Change::Removed(_) | Change::Recharged(_, true) | Change::Open(_, true) => {
                    self.noted.push(*change);
                    has_news = true;
                }
            }
        }
        if let Some(occupancy) = self.occupancy.as_mut().and_then(Arc::get_mut) {
            settle(occupancy, state, &mut self.noted);
        }
        has_news
    }

    /// Returns the occupancy of the state that was followed, built anew if necessary.
    pub fn get(&mut self, state: &State) -> &Arc<Occupancy> {
        if let Some(occupancy) = &mut self.occupancy
            && !self.noted.is_empty()
        {
            settle(Arc::make_mut(occupancy), state, &mut self.noted);
        }
        let is_littered = |occupancy: &Arc<Occupancy>| {
            occupancy.dead_row_count() * DEAD_ROW_SHARE > state.cell().machines.len()
        };
        if self.occupancy.as_ref().is_some_and(is_littered) {
            self.outdated = self.occupancy.take();
        }
        let name = &state.settings().policy;
        if self.policy.0 != *name {
            self.policy =
                (name.clone(), Policy::by_name(name).is_ok_and(|it| it.abilities().learns));
        }
        let occupancy = self.occupancy.get_or_insert_with(|| {
            let mut new = build(state, &state.machines().map(|(id, _)| id).collect::<Vec<_>>());
            self.outdated.take().into_iter().for_each(|it| new.learn_from(&it));
            Arc::new(new)
        });
        let is_switched = occupancy.is_learning() != self.policy.1;
        if is_switched {
            Arc::make_mut(occupancy).set_learning(state.cell(), self.policy.1);
            self.learned.clear();
        }
        if self.policy.1 && (std::mem::take(&mut self.has_arrivals) || is_switched) {
            Arc::make_mut(occupancy).set_services(services(state));
            for (slot, job) in state.jobs() {
                let known = self.learned.insert(slot, (job.uid, job.tasks.len()));
                let known_count = known.filter(|it| it.0 == job.uid).map_or(0, |it| it.1);
                for position in (0..).take(job.tasks.len()).skip(known_count) {
                    let id = TaskId { job: slot, position };
                    // A new memory has the tasks that run, and needs none that have ended.
                    if !is_switched || matches!(state.record(id).phase, Phase::Waiting { .. }) {
                        Arc::make_mut(occupancy).learn(state.cell(), id);
                    }
                }
            }
        }
        occupancy
    }
}

/// Builds an occupancy with rows for present machines only, for questions that count hosts. Here a
/// row does not have its machine's number. In [`LiveOccupancy`] it does, because removed machines
/// keep their rows there.
pub(crate) fn present_occupancy(state: &State) -> Occupancy {
    let present = state.machines().filter(|(_, machine)| !machine.is_removed);
    let mut occupancy = build(state, &present.map(|(id, _)| id).collect::<Vec<_>>());
    occupancy.set_services(services(state));
    occupancy
}

/// Returns the production jobs that are not gangs.
fn services(state: &State) -> Arc<Services> {
    let mut services = Services::default();
    for (slot, job) in state.jobs() {
        if state.cell().job(slot).priority.band().is_prod() && !job.spec.run.gang {
            services.add(slot, slot);
        }
    }
    Arc::new(services)
}

/// Builds an occupancy with one row for each of these machines, which are in ascending order.
fn build(state: &State, machines: &[MachineId]) -> Occupancy {
    let cell = state.cell();
    let slots: Vec<Slot> = machines.iter().map(|&machine| Slot { machine, clone: 0 }).collect();
    let mut occupancy = Snapshot::empty(cell, &slots, Accounting::Recorded).into_rooms();
    let row_of = |machine: MachineId| machines.binary_search(&machine).ok();
    // Allocs are placed first, because they are the hosts of the tasks inside them.
    for wanted in [JobKind::AllocSet, JobKind::Job] {
        for (id, _, _) in cell.tasks().filter(|(_, job, _)| job.kind == wanted) {
            place(&mut occupancy, state, id, row_of);
        }
    }
    // A task that an update has not restarted yet holds the ports with which it was placed.
    for (slot, job) in state.jobs().filter(|it| it.1.kind == JobKind::Job) {
        for (version, ports) in state.old_ports(slot) {
            let mut before = cell.clone();
            before.jobs[slot.index()].ports = ports;
            for (position, _) in (0..).zip(&job.tasks).filter(|it| it.1.version == version) {
                let id = TaskId { job: slot, position };
                let Some(at) = occupancy.placement(id) else { continue };
                occupancy.remove(id);
                occupancy.place_recorded(&before, id, at.row, Some(at.gpu_devices));
            }
        }
    }
    for (row, &machine) in machines.iter().enumerate() {
        if !state.takes_tasks(machine) {
            occupancy.close(row);
        }
    }
    occupancy
}

/// Applies noted changes, using the state as it is now. A task that was placed and removed in the
/// meantime has its newest place or none, and another job may have its slot.
fn settle(occupancy: &mut Occupancy, state: &State, noted: &mut Vec<Change>) {
    let cell = state.cell();
    for change in noted.drain(..) {
        match change {
            Change::Placed(id) if occupancy.placement(id).is_none() => {
                place(occupancy, state, id, |machine| Some(machine.index()));
            }
            Change::Removed(id) if occupancy.placement(id).is_some() => drop(occupancy.remove(id)),
            Change::Recharged(id, _) if occupancy.placement(id).is_some() && state.has_task(id) => {
                occupancy.recharge(cell, id);
            }
            Change::Open(machine, true) if state.takes_tasks(machine) => {
                occupancy.open(machine.index())
            }
            Change::Open(machine, _) => occupancy.close(machine.index()),
            Change::Placed(_)
            | Change::Removed(_)
            | Change::Recharged(..)
            | Change::Waits(_)
            | Change::Wanted(..)
            | Change::JobGone(_)
            | Change::Job(_)
            | Change::Machines
            | Change::Restored => {}
        }
    }
}

/// Places a task on the host that the state names. Does nothing if the task has no place, or its
/// host no row. `row_of` returns a machine's row.
fn place(
    occupancy: &mut Occupancy,
    state: &State,
    id: TaskId,
    row_of: impl Fn(MachineId) -> Option<usize>,
) {
    let Some(place) = state.has_task(id).then(|| state.task_place(id)).flatten() else { return };
    let row = match place.on {
        Host::Machine(machine) => row_of(machine),
        Host::Alloc(alloc) => occupancy.row_of_alloc(alloc),
    };
    if let Some(row) = row {
        occupancy.place_recorded(state.cell(), id, row, Some(place.gpu_devices));
    }
}
