//! Scheduling passes: when one is wanted, and what follows from it.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use cell::MachineId;
use scheduler::Step;
use traces::events::TaskEventKind;
use traces::history::TaskNumber;

use super::Kernel;
use super::tasks::Phase;
use super::view::Notice;
use crate::metrics::event::TaskEvent;
use crate::records::EndCause;

impl Kernel<'_, '_> {
    /// Wants a pass, because tasks that wait may find room now.
    pub(super) fn retry_waiting(&mut self) {
        if self.tasks.any_waiting() {
            self.request_pass();
        }
    }

    pub(super) fn request_pass(&mut self) {
        if self.setup.scenario.is_recorded {
            return;
        }
        let at = self.setup.options.pass_at(self.record.began_us, self.now_us);
        self.agenda.request_pass(at);
    }

    pub(crate) fn pass(&mut self) {
        if self.setup.scenario.is_recorded {
            return self.decide_as_recorded();
        }

        self.watch.passes(self.now_us);
        // The victims without a new place, each with its time to stop.
        let mut victims = BTreeMap::new();
        for step in self.session.pass(self.now_ms()) {
            match step {
                Step::Evicted { task, by } => {
                    let number = self.tasks.number(task);
                    if self.unassign(number).is_some() {
                        victims.insert(task, None);
                        continue;
                    }
                    let on = self.end_attempt(number, EndCause::Preempted, 0);
                    self.trace_event(number, TaskEventKind::Evict, Some(on));
                    self.watch.preempted(task, by, on, self.setup.history);
                    self.waits_again(number);
                    victims.insert(task, Some(self.setup.scenario.grace_us));
                }
                Step::Placed { task, row } => {
                    let number = self.tasks.number(task);
                    if victims.remove(&task).flatten().is_some() {
                        self.emit_task(number, TaskEvent::Moved);
                    }
                    self.assign(number, cell::MachineId::from_index(row));
                }
            }
        }
        for (task, stop_us) in victims {
            let turn = self.tasks[self.tasks.number(task)].turn;
            self.session.hold_victim(
                task,
                turn,
                (self.now_us + stop_us.unwrap_or(0)).div_ceil(1000),
            );
        }
    }

    /// Follows up a pass and its migrations. To break ends the replay.
    pub(crate) fn end_pass(&mut self) -> ControlFlow<()> {
        self.notify(Notice::PassEnded);
        if let Some(wakes_ms) = self.session.wakes_at_ms() {
            self.request_later_pass(wakes_ms * 1000);
        }
        let gives_up = self
            .setup
            .scenario
            .probe
            .is_some_and(|probe| probe.gives_up && probe.is_exceeded(&self.record.collectors));
        if self.watch.is_over() || gives_up {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }

    pub(super) fn request_later_pass(&mut self, at_us: u64) {
        let at = self.setup.options.pass_at(self.record.began_us, at_us.max(self.now_us + 1));
        self.agenda.request_pass(at);
    }

    /// Lets a preempted task wait. The scheduler has it in its queue already.
    pub(super) fn waits_again(&mut self, number: TaskNumber) {
        self.trace_event(number, TaskEventKind::Submit, None);
        self.tasks.set_phase(number, Phase::Waiting { since: self.now_us });
        self.emit_task(number, TaskEvent::Submitted);
        self.show(number);
    }

    /// Ends the wait of a task that the scheduler has placed.
    pub(super) fn start(&mut self, number: TaskNumber, on: MachineId) {
        let task = &mut self.tasks[number];
        let Phase::Waiting { since } = task.phase() else {
            unreachable!("the scheduler places what waits");
        };
        task.is_placed = true;
        self.emit_task(number, TaskEvent::Placed);
        self.log_wait(number, since, true);
        self.begin_attempt(number, on);
    }
}
