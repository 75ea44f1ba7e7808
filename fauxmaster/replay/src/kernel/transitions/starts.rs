//! From a task's placement to its start: it waits until victims have left its room, then for the rest of its gang, and then for
//! the start delay. Meanwhile the scheduler sees the task on its machine, and the metrics see it wait.
//!
//! Source: Borg (EuroSys '15) §2.3 for the grace period; `cell/src/live/apply/task.rs` does the same in a live cell.

use std::collections::BTreeSet;

use cell::{JobId, MachineId};
use traces_model::history::TaskNumber;

use crate::accounts::Accounts;
use crate::kernel::Kernel;
use crate::kernel::agenda::EventKind;
use crate::kernel::handover::Victim;
use crate::kernel::tasks::{Awaited, Phase};
use crate::kernel::view::Notice;
use crate::metrics::event::TaskEvent;
use crate::watchdog::Stop;

impl Kernel<'_, '_> {
    /// Follows up the placement of a waiting task, which the scheduler's session already has on this machine.
    pub(in crate::kernel) fn assign(&mut self, number: TaskNumber, machine: MachineId) {
        let Phase::Waiting { since_us } = self.tasks[number].phase() else {
            unreachable!("the scheduler places only waiting tasks");
        };
        self.emit_task(
            number,
            TaskEvent::Assigned { machine, is_given: self.setup.scenario.is_recorded },
        );

        let may_wait_for_victims = self.setup.scenario.grace_us > 0
            && (self.record.handover.may_have_victims(machine)
                || self.setup.history.is_gang(self.tasks.id(number).job));
        if !may_wait_for_victims && self.setup.scenario.start_delay_us == 0 {
            return self.end_wait(number, machine);
        }

        self.tasks.set_phase(
            number,
            Phase::Starting { since_us, placed_us: self.now_us, machine, awaits: Awaited::Room },
        );
        self.record.start_count += 1;
        self.tasks[number].start_index = self.record.start_count;
        self.books.machine_changed(machine);
        self.adopt(number, self.now_us);
        self.show(number);
        self.look_for_room(number);
    }

    /// Lets a preempted task keep its room for the grace period.
    pub(in crate::kernel) fn begin_grace_period(&mut self, number: TaskNumber, machine: MachineId) {
        let grace_us = self.setup.scenario.grace_us;
        if grace_us == 0 {
            return;
        }
        let mut held = Accounts::from(self.snapshot().charged(self.tasks.id(number)));
        if self.reservations_follow_usage() {
            held = held.with_reservation(self.tasks[number].reserved);
        }
        self.record.handover.add_victim(machine, Victim { until_us: self.now_us + grace_us, held });
    }

    /// Has the machine of a task that is about to start looked at now, and again when its next victim has left.
    pub(in crate::kernel) fn look_for_room(&mut self, number: TaskNumber) {
        let Phase::Starting { machine, .. } = self.tasks[number].phase() else { return };
        self.record.handover.mark_changed(machine);

        // Without victims on its own machine, the task may wait for a task of its gang that is killed meanwhile.
        let departure_us = self.record.handover.next_departure_us(machine, self.now_us);
        let time_us = departure_us.unwrap_or(self.now_us + self.setup.scenario.grace_us);
        if time_us > self.now_us {
            self.expect(number, EventKind::Vacated, time_us);
        }
    }

    /// Begins the start delay of all tasks that have got their room. This follows a whole pass, when gangs are complete.
    pub(in crate::kernel) fn hand_over_room(&mut self) {
        if !self.record.handover.has_changes() {
            return;
        }

        let mut gangs: BTreeSet<JobId> = BTreeSet::new();
        for machine in self.record.handover.take_changed() {
            for number in self.tasks_with_room_on(machine) {
                let job = self.tasks.id(number).job;
                if self.setup.history.is_gang(job) {
                    self.set_awaited(number, Awaited::Gang);
                    gangs.insert(job);
                } else {
                    self.begin_start_delay(number);
                }
            }
        }
        for job in gangs {
            if self.members_that_await(job, Awaited::Room).is_empty() {
                for number in self.members_that_await(job, Awaited::Gang) {
                    self.begin_start_delay(number);
                }
            }
        }
    }

    /// Returns the tasks on a machine whose start delay has not begun, and that fit next to the machine's victims.
    fn tasks_with_room_on(&mut self, machine: MachineId) -> Vec<TaskNumber> {
        let is_before_delay =
            |&task: &TaskNumber| matches!(self.awaited(task), Some(Awaited::Room | Awaited::Gang));
        let mut tasks: Vec<TaskNumber> = self.tasks_on(machine).filter(is_before_delay).collect();
        let Some(held) = self.record.handover.held_by_victims(machine, self.now_us) else {
            return tasks;
        };

        let missing = |task| match self.awaited(task) {
            Some(Awaited::Room) => self.snapshot().charged(self.tasks.id(task)).into(),
            Some(Awaited::Gang | Awaited::Delay) | None => Accounts::default(),
        };
        let free_for_scheduler = Accounts::from(self.snapshot().free(machine.index()));
        let mut free =
            tasks.iter().fold(free_for_scheduler, |free, &task| free + missing(task)) - held;

        // The room goes to the tasks in the order of their placement.
        tasks.sort_by_key(|&task| self.tasks[task].start_index);
        tasks.retain(|&task| {
            let fits = free.holds(missing(task));
            if fits {
                free = free - missing(task);
            }
            fits
        });
        tasks
    }

    fn awaited(&self, number: TaskNumber) -> Option<Awaited> {
        let Phase::Starting { awaits, .. } = self.tasks[number].phase() else { return None };
        Some(awaits)
    }

    fn members_that_await(&self, job: JobId, awaited: Awaited) -> Vec<TaskNumber> {
        self.tasks.of_job(job).filter(|&task| self.awaited(task) == Some(awaited)).collect()
    }

    fn set_awaited(&mut self, number: TaskNumber, awaits: Awaited) {
        if let Phase::Starting { since_us, placed_us, machine, .. } = self.tasks[number].phase() {
            self.tasks.set_phase(number, Phase::Starting { since_us, placed_us, machine, awaits });
        }
    }

    fn begin_start_delay(&mut self, number: TaskNumber) {
        self.set_awaited(number, Awaited::Delay);
        self.tasks[number].generation += 1;
        self.expect(number, EventKind::Start, self.now_us + self.setup.scenario.start_delay_us);
    }

    /// Returns the tasks that are about to start together with a task: its whole gang, or only the task itself.
    fn starting_with(&self, number: TaskNumber) -> Vec<TaskNumber> {
        let id = self.tasks.id(number);
        match self.setup.gang(id) {
            _ if self.awaited(number).is_none() => Vec::new(),
            Some(gang) if gang.min.is_none() => {
                self.tasks.of_job(id.job).filter(|&task| self.awaited(task).is_some()).collect()
            }
            Some(_) | None => vec![number],
        }
    }

    /// Lets the gang of a task that was moved before its start wait for that task again.
    pub(in crate::kernel) fn cancel_start_of_gang(&mut self, moved: TaskNumber) {
        for number in self.starting_with(moved) {
            if self.awaited(number) == Some(Awaited::Delay) {
                self.set_awaited(number, Awaited::Gang);
                self.tasks[number].generation += 1;
                self.look_for_room(number);
            }
        }
    }

    /// Starts a task whose start delay is over.
    pub(in crate::kernel) fn start(&mut self, number: TaskNumber) {
        if let Phase::Starting { machine, .. } = self.tasks[number].phase() {
            self.record.handover.task_left(machine);
            self.end_wait(number, machine);
        }
    }

    fn end_wait(&mut self, number: TaskNumber, machine: MachineId) {
        self.emit_task(number, TaskEvent::StoppedWaiting);
        self.log_wait(number, true);
        self.tasks[number].is_placed = true;
        self.begin_attempt(number, machine);
    }

    /// If a task is about to start, lets it wait without a machine again, and returns true. That is not an eviction.
    ///
    /// The caller takes the task off the machine in the scheduler's session, unless a pass has done so.
    pub(in crate::kernel) fn unassign(&mut self, number: TaskNumber) -> bool {
        let Phase::Starting { since_us, machine, .. } = self.tasks[number].phase() else {
            return false;
        };
        self.tasks.set_phase(number, Phase::Waiting { since_us });
        self.tasks[number].generation += 1;
        self.record.handover.task_left(machine);

        self.books.machine_changed(machine);
        self.show(number);
        self.emit_task(number, TaskEvent::Unassigned);
        self.notify(Notice::RoomFreed(machine));
        self.tell_watchdog(Stop { task: number, cause: None });
        true
    }

    /// If a task is about to start, sends it back to its queue outside a pass, and with it the gang that would start without it.
    pub(in crate::kernel) fn requeue_if_starting(&mut self, number: TaskNumber) {
        let tasks = self.starting_with(number);
        for &task in &tasks {
            self.unassign(task);
            self.session.remove(self.tasks.id(task));
        }
        for task in tasks {
            self.enqueue(task, self.now_us);
            self.request_pass();
        }
    }
}
