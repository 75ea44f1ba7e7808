//! The life of a task around its attempts: it arrives, waits, is evicted, comes back, is killed, and ends for good.

use cell::MachineId;
use traces_model::events::TaskEventKind;
use traces_model::history::TaskNumber;

use crate::kernel::Kernel;
use crate::kernel::agenda::{EventKind, ExpectedEvent};
use crate::kernel::tasks::Phase;
use crate::kernel::view::Notice;
use crate::metrics::event::TaskEvent;
use crate::records::{EndCause, FinalState};

impl Kernel<'_, '_> {
    /// Submits a task for the first time: now, or when the jobs that it depends on have ended.
    pub(in crate::kernel) fn arrive(&mut self, number: TaskNumber) {
        // A task that was killed before its arrival stays away.
        if self.tasks[number].phase() != Phase::Absent {
            return;
        }
        if !self.tasks[number].is_blocked {
            self.take_turn(number);
        }

        let job = self.setup.life(number).key.job;
        self.tasks[number].is_blocked = self.dependencies.is_blocked(job, self.setup.history);
        if self.tasks[number].is_blocked {
            self.dependencies.block(job, number);
        } else {
            self.submit(number);
        }
    }

    pub(in crate::kernel) fn take_turn(&mut self, number: TaskNumber) {
        self.record.turn_count += 1;
        self.tasks[number].turn = self.record.turn_count;
    }

    /// Submits a task again after one of its segments has ended. The master's batch queue takes it for a new task.
    pub(in crate::kernel) fn come_back(&mut self, number: TaskNumber) {
        if self.uses_batch_queue(number) {
            self.take_turn(number);
        }
        self.submit(number);
    }

    /// Lets a task wait for a machine.
    pub(in crate::kernel) fn submit(&mut self, number: TaskNumber) {
        // A daemon does not exist while its node is absent.
        if let Some(home) = self.tasks[number].home
            && !self.machines.is_up(home)
            && self.setup.history.cell.is_daemon(self.tasks.id(number))
        {
            return self.stranded.entry(home).or_default().push(number);
        }

        self.trace_event(number, TaskEventKind::Submit, None);
        if std::mem::take(&mut self.tasks[number].is_changed) {
            self.trace_event(number, TaskEventKind::UpdatePending, None);
        }
        if self.tasks[number].phase() == Phase::Absent {
            self.log_arrival(number);
            self.notify(Notice::ArrivedOrGone);
        }

        match self.tasks[number].home {
            Some(home) if self.machines.is_up(home) => self.start_at_home(number, home),
            Some(home) => {
                self.tasks.set_phase(number, Phase::Stranded { machine: home });
                self.stranded.entry(home).or_default().push(number);
            }
            None if self.tasks.is_held(number) => self.tasks.set_phase(number, Phase::Held),
            None => {
                self.begin_wait(number);
                self.offer(number);
            }
        }
    }

    pub(in crate::kernel) fn begin_wait(&mut self, number: TaskNumber) {
        self.tasks.set_phase(number, Phase::Waiting { since_us: self.now_us });
        self.tasks[number].is_abandoned = false;
        self.emit_task(number, TaskEvent::Submitted);
        self.notify(Notice::Waits(number));
    }

    /// Starts a task on the machine to which the trace pins it, whether or not it fits.
    pub(in crate::kernel) fn start_at_home(&mut self, number: TaskNumber, machine: MachineId) {
        self.session.put(self.tasks.id(number), machine.index(), None, self.now_ms());
        self.emit_task(number, TaskEvent::Assigned { machine, is_given: true });
        self.begin_attempt(number, machine);
    }

    /// Takes a task off its machine outside a pass, and lets it wait again.
    pub(in crate::kernel) fn evict(&mut self, number: TaskNumber, cause: EndCause) {
        self.requeue_if_starting(number);
        if !self.tasks[number].is_running() {
            return;
        }

        let machine = self.end_attempt(number, cause, self.eviction_pause_us(number, cause));
        self.session.remove(self.tasks.id(number));
        let kind =
            if cause == EndCause::OutOfMemory { TaskEventKind::Fail } else { TaskEventKind::Evict };
        self.trace_event(number, kind, Some(machine));
        self.submit(number);
    }

    pub(in crate::kernel) fn kill(&mut self, number: TaskNumber) {
        if self.tasks[number].phase() == Phase::Gone {
            return;
        }
        if self.tasks[number].is_waiting() {
            self.check_placeable(number);
        }
        self.take_away(number, EndCause::Killed);
        self.retire(number, FinalState::Killed);
    }

    /// Ends the attempt or the wait of a task as a kill does, but not the task's life.
    pub(in crate::kernel) fn take_away(&mut self, number: TaskNumber, cause: EndCause) {
        self.requeue_if_starting(number);
        let machine = self.tasks[number].machine();
        match self.tasks[number].phase() {
            Phase::Absent | Phase::Between | Phase::Gone => return,
            Phase::Held => self.tasks.set_phase(number, Phase::Between),
            Phase::Stranded { machine } => {
                self.stranded.entry(machine).or_default().retain(|&other| other != number);
                self.tasks.set_phase(number, Phase::Between);
            }
            Phase::Waiting { .. } | Phase::Starting { .. } => self.withdraw(number),
            Phase::Running { .. } => {
                self.end_attempt(number, cause, 0);
                self.session.remove(self.tasks.id(number));
                self.retry_waiting();
            }
        }
        self.trace_event(number, TaskEventKind::Kill, machine);
    }

    /// Ends the wait of a task that has no machine.
    fn withdraw(&mut self, number: TaskNumber) {
        self.emit_task(number, TaskEvent::KilledWaiting);
        self.notify(Notice::Withdrawn);
        self.log_wait(number, false);
        self.hide(number);
        self.tasks.set_phase(number, Phase::Between);

        self.tasks[number].bound_to = None;
        if !std::mem::take(&mut self.tasks[number].is_undecided) {
            self.session.withdraw(self.tasks.id(number));
        }
        // The task may have blocked its queue.
        if self.setup.scenario.has_master_rules {
            self.retry_waiting();
        }
    }

    /// Ends the life of a task that neither runs nor waits, and follows up what depends on it.
    pub(in crate::kernel) fn retire(&mut self, number: TaskNumber, state: FinalState) {
        self.close_task(number, state);
        self.tasks.set_phase(number, Phase::Gone);
        self.tasks[number].generation += 1;
        self.session.forget_turn(self.tasks.id(number));
        self.notify(Notice::ArrivedOrGone);
        if !self.disruptions_are_off() {
            self.record.futile_round_count = 0;
        }

        for dependent in self.dependencies.task_ended(&self.setup, &self.tasks, number) {
            self.arrive(dependent);
        }
        self.end_elastic_job(number, state);
        if let Some(family) = self.setup.life(number).parent_in
            && self.families.parent_ended(family)
        {
            for &(lag_us, task) in &self.setup.history.families[family as usize].kills {
                self.agenda.expect(ExpectedEvent {
                    time_us: self.now_us + lag_us,
                    kind: EventKind::Kill,
                    task,
                    generation: 0,
                });
            }
        }
    }

    /// Submits the children that a task submits within this running time.
    pub(in crate::kernel) fn submit_children(&mut self, parent: TaskNumber, ran_us: u64) {
        while let Some(child) = self.families.take_child(parent, ran_us) {
            self.arrive(child);
        }
    }
}
