//! The exchange with the scheduler: waiting tasks go to its session, and its decisions come back.
//!
//! A task first takes its decision time, if the replay has any. Then one of Omega's schedulers places it, or it joins a queue
//! and waits for a pass. In a recorded schedule, the trace's own decisions take the place of passes.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use cell::{MachineId, TaskId};
use scheduler::Step;
use scheduler::dispatch::{Arrival, Dispatched};
use scheduler::queue::Ticket;
use traces_model::events::TaskEventKind;
use traces_model::history::{DecisionKind, TaskNumber};

use crate::kernel::Kernel;
use crate::kernel::agenda::{Moment, Timer, Turn};
use crate::kernel::session::{self, TimeLeft};
use crate::kernel::tasks::Phase;
use crate::kernel::view::Notice;
use crate::metrics::event::{Event, TaskEvent};
use crate::records::EndCause;

/// What a task was doing when a pass took its machine away.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Victim {
    WasRunning,
    WasStarting,
}

/// Queues.
impl Kernel<'_, '_> {
    /// Offers a waiting task to the policy, at once or after its decision time.
    pub(in crate::kernel) fn offer(&mut self, number: TaskNumber) {
        let log = &self.tasks[number].log;
        let arrival = Arrival {
            number,
            task: self.tasks.id(number),
            job: self.setup.life(number).key.job,
            is_new: !log.is_initial && log.started_us.is_none(),
        };
        // The batch queue would start or keep the rest of a gang without a task that is away for its decision time.
        let rejoins_gang = !arrival.is_new
            && self.setup.history.is_gang(arrival.task.job)
            && self.session.has_queued_task_of(arrival.task.job);
        if self.has_begun && !rejoins_gang && self.session.dispatch(arrival, self.now_us) {
            self.tasks[number].is_undecided = true;
            self.show(number);
        } else {
            self.enqueue(number, self.now_us);
            self.request_pass();
        }
    }

    /// Adds a waiting task to the batch queue, or to the queue of single tasks.
    pub(in crate::kernel) fn enqueue(&mut self, number: TaskNumber, since_us: u64) {
        let id = self.tasks.id(number);
        self.show(number);
        match self.ticket(number) {
            Some(ticket) => self.session.enqueue(id, ticket, since_us / 1000),
            None => self.session.submit_in_turn(id, self.tasks[number].turn, since_us / 1000),
        }
    }

    /// Tells the batch queue of a task with a machine, unless the queue has placed the task itself.
    pub(in crate::kernel) fn adopt(&mut self, number: TaskNumber, since_us: u64) {
        let id = self.tasks.id(number);
        if self.session.job_queue().is_some_and(|queue| queue.ticket(id).is_none())
            && let Some(ticket) = self.ticket(number)
        {
            self.session.enqueue(id, ticket, since_us / 1000);
        }
    }

    pub(in crate::kernel) fn uses_batch_queue(&self, number: TaskNumber) -> bool {
        self.session.job_queue().is_some()
            && session::is_batch_task(&self.setup, &self.tasks, number)
    }

    fn ticket(&mut self, number: TaskNumber) -> Option<Ticket> {
        if !self.uses_batch_queue(number) {
            return None;
        }
        let time_left = TimeLeft::of(&self.setup, number, &self.tasks[number]);
        self.record.is_oracle |= time_left.is_true;
        Some(session::ticket(&self.setup, &self.tasks, number, time_left))
    }
}

/// Decision time.
impl Kernel<'_, '_> {
    pub(in crate::kernel) fn set_decision_timer(&mut self) {
        let mut time_us = self.session.decides_at_us();
        if self.setup.scenario.schedulers.is_some() {
            time_us = time_us.map(|time_us| self.setup.options.commit_at(self.began_us(), time_us));
        }
        self.agenda.set_timer(
            Timer::Decision,
            time_us.map(|time_us| Moment { time_us, turn: Turn::Decision }),
        );
    }

    /// Ends the decisions whose time is over, and begins the next ones. To break ends the replay.
    pub(crate) fn decide(&mut self) -> ControlFlow<()> {
        let results = self.session.conclude(self.now_us, &|task| self.tasks.id_if_undecided(task));
        self.follow_up(results);

        // A decision of one of Omega's schedulers stands for a pass.
        let is_pass = self.setup.scenario.schedulers.is_some();
        if is_pass {
            self.books.watch.passes(self.now_us);
            self.notify(Notice::PassEnded);
        }

        let results = self.session.commence(self.now_us, &|task| self.tasks.id_if_undecided(task));
        self.follow_up(results);
        break_if(is_pass && self.books.watch.is_over())
    }

    pub(in crate::kernel) fn follow_up(&mut self, results: Vec<Dispatched>) {
        for result in results {
            match result {
                Dispatched::Released(number) => {
                    // The task may have been killed meanwhile.
                    if std::mem::take(&mut self.tasks[number].is_undecided) {
                        self.enqueue(number, self.now_us);
                        self.request_pass();
                    }
                }
                Dispatched::Placed(number, row) => {
                    self.tasks[number].is_undecided = false;
                    self.tasks[number].is_abandoned = false;
                    self.assign(number, MachineId::from_index(row));
                }
                Dispatched::Abandoned(number) => self.tasks[number].is_abandoned = true,
                Dispatched::Worked(class, work) => self.emit(Event::Scheduler(class, work)),
            }
        }
    }
}

/// Passes.
impl Kernel<'_, '_> {
    /// Requests a pass if any task waits, because it may find room now.
    pub(in crate::kernel) fn retry_waiting(&mut self) {
        if self.tasks.any_waiting() {
            self.request_pass();
        }
    }

    /// Requests a pass at the first opportunity, which may be in this instant.
    pub(in crate::kernel) fn request_pass(&mut self) {
        if !self.setup.scenario.is_recorded {
            self.agenda.request_pass(self.setup.options.pass_at(self.began_us(), self.now_us));
        }
    }

    /// Requests a pass at the first opportunity from a time on, but not in this instant.
    pub(in crate::kernel) fn request_later_pass(&mut self, from_us: u64) {
        self.agenda.request_pass(
            self.setup.options.pass_at(self.began_us(), from_us.max(self.now_us + 1)),
        );
    }

    /// Lets the policy place the waiting tasks, and carries out its steps. A policy that weighs losses may move up to
    /// `move_count_max` of its victims instead of evicting them.
    pub(crate) fn pass(&mut self, move_count_max: usize) {
        if self.setup.scenario.is_recorded {
            return self.decide_as_recorded();
        }

        self.books.watch.passes(self.now_us);
        if let Some(budgets) = self.tasks.pod_budgets() {
            self.session.set_disruptions_allowed(budgets.all_allowed(self.now_us));
        }
        if let Some(stakes) = &self.stakes {
            stakes.allow_victim_moves(move_count_max);
        }

        let steps = self.session.pass(self.now_ms());
        let mut to_move = self.session.victims_to_move(&steps);
        let mut homeless: BTreeMap<TaskId, Victim> = BTreeMap::new();
        for step in steps {
            match step {
                Step::Evicted { task, by } => {
                    if !(to_move.remove(&task) && self.stop_for_move(self.tasks.number(task))) {
                        homeless.insert(task, self.preempt(task, by));
                    }
                }
                Step::Placed { task, row } => {
                    let number = self.tasks.number(task);
                    if homeless.remove(&task) == Some(Victim::WasRunning) {
                        self.emit_task(number, TaskEvent::Moved);
                    }
                    self.assign(number, MachineId::from_index(row));
                }
            }
        }

        for (task, victim) in homeless {
            let grace_us =
                if victim == Victim::WasRunning { self.setup.scenario.grace_us } else { 0 };
            let turn = self.tasks[self.tasks.number(task)].turn;
            self.session.hold_victim(task, turn, (self.now_us + grace_us).div_ceil(1000));
        }
    }

    /// Lets the victim of a pass wait. The scheduler has it in its queue already.
    fn preempt(&mut self, task: TaskId, by: TaskId) -> Victim {
        let number = self.tasks.number(task);
        if self.unassign(number) {
            return Victim::WasStarting;
        }

        let pause_us = self.eviction_pause_us(number, EndCause::Preempted);
        // A task that goes with its gang, or for a discipline, is named as its own preemptor.
        let preemptor = (by != task).then(|| self.tasks.number(by));
        let machine = self.end_attempt_for(number, EndCause::Preempted, pause_us, preemptor);
        self.trace_event(number, TaskEventKind::Evict, Some(machine));
        self.books.watch.preempted(task, by, machine, self.setup.history);

        self.trace_event(number, TaskEventKind::Submit, None);
        self.begin_wait(number);
        self.show(number);
        Victim::WasRunning
    }

    /// Follows up a pass and what the controllers have added to it. To break ends the replay.
    pub(crate) fn end_pass(&mut self) -> ControlFlow<()> {
        self.notify(Notice::PassEnded);
        if let Some(wakes_ms) = self.session.wakes_at_ms() {
            self.request_later_pass(wakes_ms * 1000);
        }

        let probe = self.setup.scenario.probe.as_ref();
        let gives_up =
            probe.is_some_and(|probe| probe.gives_up && probe.is_exceeded(&self.record.collectors));
        break_if(self.books.watch.is_over() || gives_up)
    }
}

/// The recorded schedule. Everything but its placements and evictions follows as in any replay, so the metrics mean the same.
impl Kernel<'_, '_> {
    /// Carries out the next recorded decision.
    fn decide_as_recorded(&mut self) {
        let decisions = &self.setup.history.decisions;
        let decision = decisions[self.decision_count];
        self.decision_count += 1;
        if let Some(next) = decisions.get(self.decision_count) {
            self.agenda.request_pass(next.time_us);
        }

        let number = self.tasks.number_of_version(decision.task);
        match decision.kind {
            DecisionKind::Place(machine) => {
                // The parent that submits the task may be late.
                if self.tasks[number].phase() == Phase::Absent {
                    self.submit(number);
                }
                if self.tasks[number].is_waiting() {
                    self.session.withdraw(self.tasks.id(number));
                    let machine = self.put_as_recorded(number, machine);
                    self.assign(number, machine);
                }
            }
            _ if !self.tasks[number].is_running() => {}
            DecisionKind::Preempt => self.evict(number, EndCause::Preempted),
            DecisionKind::MachineLeft => self.evict(number, EndCause::MachineFailed),
        }
    }

    /// Puts a task on its recorded machine, or on any machine if that one is not in the cell.
    pub(in crate::kernel) fn put_as_recorded(
        &mut self,
        number: TaskNumber,
        machine: Option<MachineId>,
    ) -> MachineId {
        let machine = machine.unwrap_or_else(|| {
            let row = self.setup.history.number_in_whole(number) % self.machines.row_count() as u64;
            MachineId::from_index(usize::try_from(row).expect("the row of a machine"))
        });
        self.session.put(self.tasks.id(number), machine.index(), None, self.now_ms());
        machine
    }
}

const fn break_if(condition: bool) -> ControlFlow<()> {
    if condition { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
}
