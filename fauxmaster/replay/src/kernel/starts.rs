//! From a task's placement to its start: it waits until victims have left its room, then for the rest of its gang, and then
//! for the start delay. The scheduler sees it on its machine meanwhile, and the metrics see it wait.
//!
//! Source: Borg (EuroSys '15) §2.3 for the notice; `cell/src/live/apply/task.rs` does the same in a live cell.

use std::collections::{BTreeMap, BTreeSet};

use cell::{JobId, MachineId, TaskId};
use serde::{Deserialize, Serialize};
use traces::history::TaskNumber;

use super::Kernel;
use super::tasks::{Awaited, Phase};
use super::view::Notice;
use crate::kernel::agenda::{EventKind, ExpectedEvent};
use crate::metrics::event::TaskEvent;

/// Room that changes hands.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Handover {
    /// For each machine, when each victim has stopped and what it holds until then, the earliest first.
    stopping: BTreeMap<u32, Vec<(u64, [i64; 6])>>,
    /// Machines on which a task may have got its room in this instant.
    changed: BTreeSet<u32>,
}

impl Kernel<'_, '_> {
    /// Follows up a placement by the scheduler.
    pub(super) fn assign(&mut self, number: TaskNumber, on: MachineId) {
        let row = on.index();
        self.emit_task(
            number,
            TaskEvent::Assigned { machine: on, is_given: self.setup.scenario.is_recorded },
        );
        let may_lack_room = || {
            self.record.handover.stopping.contains_key(&on.0)
                || self.setup.history.is_gang(self.tasks.id(number).job)
        };
        if self.setup.scenario.start_delay_us == 0
            && (self.setup.scenario.grace_us == 0 || !may_lack_room())
        {
            return self.start(number, on);
        }
        let task = &mut self.tasks[number];
        let Phase::Waiting { since } = task.phase() else {
            unreachable!("the scheduler places what waits");
        };
        self.record.start_count += 1;
        task.start_index = self.record.start_count;
        self.tasks.set_phase(
            number,
            Phase::Starting { since, placed_us: self.now_us, on, awaits: Awaited::Room },
        );
        self.gauge.changed(row);
        self.adopt(number, self.now_us);
        self.show(number);
        self.look_for_room(number);
    }

    /// Lets a victim keep its room for the grace period.
    pub(super) fn give_notice(&mut self, number: TaskNumber, on: MachineId) {
        if self.setup.scenario.grace_us == 0 {
            return;
        }
        let mut held = self.session.snapshot().charged(self.tasks.id(number));
        if self.setup.options.reclaim.is_some() && self.session.reclaims() {
            [held[0], held[1]] =
                <[u64; 2]>::from(self.tasks[number].reserved).map(u64::cast_signed);
        }
        let victims = self.record.handover.stopping.entry(on.0).or_default();
        victims.push((self.now_us + self.setup.scenario.grace_us, held));
    }

    /// Notes that a task has left a machine, which may spare another the wait for its victims.
    pub(super) fn vacated(&mut self, on: MachineId) {
        let Handover { stopping, changed } = &mut self.record.handover;
        changed.extend(stopping.contains_key(&on.0).then_some(on.0));
    }

    /// Has a task's machine looked at now, and again when its next victim has stopped.
    pub(super) fn look_for_room(&mut self, number: TaskNumber) {
        let task = &self.tasks[number];
        let Phase::Starting { on, .. } = task.phase() else { return };
        self.record.handover.changed.insert(on.0);
        let victims = self.record.handover.stopping.get(&on.0).into_iter().flatten();
        let next_us = victims.map(|it| it.0).find(|&at_us| at_us > self.now_us);
        // Without victims here, it may wait for a task of its gang that is killed meanwhile.
        let time_us = next_us.unwrap_or(self.now_us + self.setup.scenario.grace_us);
        if time_us > self.now_us {
            self.agenda.expect(ExpectedEvent {
                time_us,
                kind: EventKind::Vacated,
                task: number,
                generation: task.generation,
            });
        }
    }

    /// Begins the start delay of all tasks that have got their room. It comes after a whole pass, when gangs are complete.
    pub(super) fn hand_over_room(&mut self) {
        if self.record.handover.changed.is_empty() {
            return;
        }
        let mut gangs: BTreeSet<JobId> = BTreeSet::new();
        for machine in std::mem::take(&mut self.record.handover.changed) {
            for number in self.with_room_on(MachineId(machine)) {
                self.set_awaited(number, Awaited::Gang);
                match self.tasks.id(number).job {
                    job if self.setup.history.is_gang(job) => _ = gangs.insert(job),
                    _ => self.begin_delay(number),
                }
            }
        }
        for job in gangs {
            let positions = (0..).take(self.setup.history.cell.job(job).tasks.len());
            let all: Vec<_> =
                positions.map(|position| self.tasks.number(TaskId { job, position })).collect();
            if all.iter().all(|&it| self.awaited(it) != Some(Awaited::Room)) {
                all.into_iter().for_each(|it| self.begin_delay(it));
            }
        }
    }

    /// Returns the tasks that have not started on a machine and fit beside its victims, in the order of their placement.
    fn with_room_on(&mut self, on: MachineId) -> Vec<TaskNumber> {
        let mut victims = self.record.handover.stopping.remove(&on.0).unwrap_or_default();
        victims.retain(|it| it.0 > self.now_us);
        let snapshot = self.session.snapshot();
        let numbers = snapshot.tasks_on(on.index()).iter().map(|&id| self.tasks.number(id));
        let mut tasks: Vec<_> = numbers.filter(|&it| self.awaited(it).is_some()).collect();
        if victims.is_empty() {
            return tasks;
        }
        tasks.sort_by_key(|&it| self.tasks[it].start_index);
        let need = |number| match self.awaited(number) {
            Some(Awaited::Room) => snapshot.charged(self.tasks.id(number)),
            Some(Awaited::Gang | Awaited::Delay) | None => [0; 6],
        };
        let add = |room: &mut [i64; 6], amounts: [i64; 6], sign: i64| {
            room.iter_mut().zip(amounts).for_each(|(it, by)| *it = it.saturating_add(sign * by));
        };
        let mut room = snapshot.free(on.index());
        tasks.iter().for_each(|&it| add(&mut room, need(it), 1));
        victims.iter().for_each(|it| add(&mut room, it.1, -1));
        tasks.retain(|&it| {
            let fits = need(it).iter().zip(room).all(|(&need, room)| need <= room.max(0));
            add(&mut room, need(it), -i64::from(fits));
            fits
        });
        self.record.handover.stopping.insert(on.0, victims);
        tasks
    }

    fn awaited(&self, number: TaskNumber) -> Option<Awaited> {
        let Phase::Starting { awaits, .. } = self.tasks[number].phase() else { return None };
        Some(awaits).filter(|&it| it != Awaited::Delay)
    }

    fn set_awaited(&mut self, number: TaskNumber, next: Awaited) {
        if let Phase::Starting { since, placed_us, on, .. } = self.tasks[number].phase() {
            self.tasks.set_phase(number, Phase::Starting { since, placed_us, on, awaits: next });
        }
    }

    fn begin_delay(&mut self, number: TaskNumber) {
        if self.awaited(number).is_some() {
            self.set_awaited(number, Awaited::Delay);
            let task = &mut self.tasks[number];
            task.generation += 1;
            let time_us = self.now_us + self.setup.scenario.start_delay_us;
            self.agenda.expect(ExpectedEvent {
                time_us,
                kind: EventKind::Start,
                task: number,
                generation: task.generation,
            });
        }
    }

    /// Lets a task that has a place but has not started wait without one, except in the scheduler's view. That is no
    /// eviction. Returns its machine; `None` for any other task.
    pub(super) fn unassign(&mut self, number: TaskNumber) -> Option<MachineId> {
        let on = self.end_starting_phase(number)?;
        self.emit_task(number, TaskEvent::Unassigned);
        self.notify(Notice::RoomFreed(on));
        Some(on)
    }

    fn end_starting_phase(&mut self, number: TaskNumber) -> Option<MachineId> {
        let task = &mut self.tasks[number];
        let Phase::Starting { since, on, .. } = task.phase() else { return None };
        task.generation += 1;
        self.tasks.set_phase(number, Phase::Waiting { since });
        self.gauge.changed(on.index());
        self.vacated(on);
        self.show(number);
        Some(on)
    }

    /// Sends such a task back to its queue outside of a pass. Returns whether it was one.
    pub(super) fn requeue_if_starting(&mut self, number: TaskNumber) -> bool {
        let was_starting = self.unassign(number).is_some();
        if was_starting {
            self.session.remove(self.tasks.id(number));
            self.enqueue(number, self.now_us);
            self.request_pass();
        }
        was_starting
    }

    /// Starts such a task, whatever it waits for.
    pub(super) fn start_now(&mut self, number: TaskNumber) {
        if let Some(on) = self.end_starting_phase(number) {
            self.start(number, on);
        }
    }
}
