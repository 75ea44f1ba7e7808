//! Saves the kernel at the end of a stretch, and restores it for the next one.

use std::collections::{BTreeMap, BTreeSet};

use scheduler::dispatch::SavedDispatch;
use scheduler::{PassOptions, Slot, Snapshot};
use traces_model::events::TaskEventKind;
use traces_model::history::TaskNumber;

use super::agenda::{Agenda, next_multiple};
use super::saved::{Numbering, SavedKernel, SavedScheduler, SavedTask, SavedWork, Stranded};
use super::tasks::{Phase, Task};
use super::work::WorkCounter;
use super::{Kernel, Setup};
use crate::accounts::Accounts;
use crate::metrics::event::{Event, TaskEvent};
use crate::pool::Pool;
use crate::watch::Watch;

impl<'a, 'w> Kernel<'a, 'w> {
    pub(crate) fn save(mut self) -> SavedKernel {
        // Hooks must not notice that a trace is on disk. Other pauses do for them what they did in released versions.
        if !self.setup.history.is_stretch() {
            self.session.flush_events();
        }
        self.read_usage();
        if let Some(timeline) = &self.timeline {
            self.record.finished = timeline.take_finished_jobs();
        }

        let is_untouched = |number: TaskNumber| {
            let task = &self.tasks[number];
            task.phase() == Phase::Absent && task.version == number && !task.is_blocked
        };
        let touched = self.tasks.numbers().filter(|&number| !is_untouched(number));
        let mut expected: Vec<_> =
            self.agenda.expected().copied().filter(|event| self.tasks.is_valid(event)).collect();
        expected.sort_unstable();

        let (serial_dispatch, shared_dispatch) = self.session.save_dispatch();
        let tasks = touched.map(|number| SavedTask { number, task: self.tasks[number] }).collect();
        SavedKernel {
            now_us: self.now_us,
            tasks,
            machines: self.machines.save(),
            expected,
            next_pass_us: self.agenda.next_pass_us(),
            scheduler: Some(Box::new(self.save_scheduler())),
            devices: BTreeMap::new(),
            serial_dispatch,
            shared_dispatch,
            pool: self.books.pool.map(Pool::save).unwrap_or_default(),
            record: self.record,
        }
    }

    fn save_scheduler(&mut self) -> SavedScheduler {
        let mut session = self.session.save();
        if !self.setup.history.is_stretch() {
            session.forget_failures();
        }
        let stranded = self
            .stranded
            .iter()
            .map(|(&machine, tasks)| Stranded { machine, tasks: tasks.clone() });
        let work = (0..).zip(&self.work).map(|(number, &counter)| SavedWork { number, counter });
        SavedScheduler {
            session,
            stranded: stranded.collect(),
            blocked: self.dependencies.blocked_tasks(),
            work: work.filter(|saved| saved.counter != WorkCounter::default()).collect(),
            numbering: Numbering::unchanged(self.setup.history),
            resized: self.resized.clone(),
            unheard: self.session.take_events(),
        }
    }

    /// Goes on where another stretch ended.
    pub(crate) fn resume(
        setup: Setup<'a>,
        pass_options: &'a PassOptions<'a>,
        watch: &'w mut dyn Watch,
        saved: SavedKernel,
    ) -> Self {
        let history = setup.history;
        let now_us = saved.now_us;
        let snapshot =
            Snapshot::empty(&history.cell, &Slot::all(&history.cell), setup.options.accounting);
        let mut kernel =
            Self::assemble(setup, snapshot, pass_options, watch, saved.machines, saved.record);
        kernel.has_begun = true;
        kernel.record.usage_read_us = now_us;
        kernel.set_clock(now_us);
        kernel.decision_count =
            history.decisions.partition_point(|decision| decision.time_us <= now_us);

        let past_count = history.outside.partition_point(|event| event.time_us <= now_us);
        kernel.agenda = Agenda::new(&history.outside[past_count..], saved.expected);
        kernel.agenda.set_next_sample(next_multiple(now_us, kernel.setup.options.sample_every_us));
        if let Some(time_us) = saved.next_pass_us {
            kernel.agenda.request_pass(time_us);
        }
        if let Some(next) = history
            .decisions
            .get(kernel.decision_count)
            .filter(|_| kernel.setup.scenario.is_recorded)
        {
            kernel.agenda.request_pass(next.time_us);
        }

        for &SavedTask { number, task } in &saved.tasks {
            kernel.tasks.restore(number, task);
            kernel.describe_to_invariants(number);
        }
        if let Some(pool) = &mut kernel.books.pool {
            pool.restore(saved.pool);
        }
        kernel.index_relations();

        let dispatch = (saved.serial_dispatch, saved.shared_dispatch);
        match saved.scheduler {
            Some(scheduler) => kernel.restore_scheduler(*scheduler, dispatch),
            None => kernel.restart_scheduler(&saved.devices, dispatch),
        }

        kernel.books.unlimited_demand = Accounts::default();
        for SavedTask { number, task } in saved.tasks {
            kernel.add_demand(number);
            if task.is_running() || task.is_waiting() {
                kernel.show(number);
            }
        }
        kernel.index_jobs();
        kernel
    }

    /// Tells the invariants of a task from before the pause. The collectors have heard of it already.
    fn describe_to_invariants(&mut self, number: TaskNumber) {
        let has_reservation = self.reservations_follow_usage();
        let Some(invariants) = &mut self.books.invariants else { return };
        let task @ Task { version, band, load, .. } = self.tasks[number];
        let mut tell =
            |what| invariants.hear(&Event::Task { number, band, load, what }, self.now_us);

        tell(TaskEvent::Restored { version });
        if task.is_waiting() {
            tell(TaskEvent::Submitted);
        }
        if let Some(machine) = task.machine() {
            tell(TaskEvent::Assigned { machine, is_given: true });
        }
        if task.is_running() && has_reservation {
            tell(TaskEvent::Reserved(task.reserved));
        }
    }

    fn restore_scheduler(&mut self, saved: SavedScheduler, dispatch: SavedDispatch) {
        let SavedScheduler { session, stranded, blocked, work, numbering, resized, unheard } =
            saved;
        let renamed = |old| Some(self.tasks.id_of_version(numbering.of_id(old)?));
        self.session.restore(session, &renamed, self.now_ms());
        self.session.restore_dispatch(dispatch, &renamed, &|task| self.tasks.id_if_undecided(task));
        for mut event in unheard {
            event.task = renamed(event.task).expect("the stretch has kept the task");
            self.session.tell(event);
        }

        for Stranded { machine, tasks } in stranded {
            self.stranded.insert(machine, numbering.of_all(&tasks));
        }
        self.dependencies.order_blocked_tasks(&numbering.of_all(&blocked));
        for SavedWork { number, counter } in work {
            if let Some(slot) =
                numbering.of_number(number).and_then(|new| self.work.get_mut(new as usize))
            {
                *slot = counter;
            }
        }

        for number in resized {
            self.session.resized(self.tasks.id(number), self.now_ms());
            self.restore_reservation(number);
            if self.tasks[number].is_running() {
                self.trace_event(number, TaskEventKind::UpdateRunning, None);
            } else if self.tasks[number].is_waiting() {
                self.trace_event(number, TaskEventKind::UpdatePending, None);
            }
        }
    }

    /// Goes on from a checkpoint of version 0.3 or before, which has no scheduler.
    ///
    /// The scheduler begins again as when a master fails over: tasks wait in the order of their submission, and Kubernetes'
    /// back-off is forgotten.
    fn restart_scheduler(&mut self, devices: &BTreeMap<TaskNumber, u16>, dispatch: SavedDispatch) {
        // Kubernetes' policies first evict the tasks that started last, so the order of starts matters too.
        let mut oldest_first: Vec<TaskNumber> = self.tasks.numbers().collect();
        oldest_first.sort_by_key(|&number| match self.tasks[number].phase() {
            Phase::Running { since_us, .. }
            | Phase::Waiting { since_us }
            | Phase::Starting { since_us, .. } => since_us,
            Phase::Absent | Phase::Held | Phase::Stranded { .. } | Phase::Between | Phase::Gone => {
                0
            }
        });

        for &number in &oldest_first {
            if let Phase::Running { since_us, machine } = self.tasks[number].phase() {
                self.session.put(
                    self.tasks.id(number),
                    machine.index(),
                    devices.get(&number).copied(),
                    since_us / 1000,
                );
                self.adopt(number, since_us);
                self.restore_reservation(number);
            } else if let Phase::Stranded { machine } = self.tasks[number].phase() {
                self.stranded.entry(machine).or_default().push(number);
            }
        }

        let (serial, _) = &dispatch;
        let being_decided: BTreeSet<TaskNumber> = serial.current.iter().copied().collect();
        self.session.restore_dispatch(dispatch, &|_| None, &|_| None);
        for number in oldest_first.into_iter().filter(|number| !being_decided.contains(number)) {
            let Phase::Waiting { since_us } = self.tasks[number].phase() else { continue };
            if !self.tasks[number].is_undecided {
                self.enqueue(number, since_us);
            } else if self.setup.scenario.schedulers.is_none() {
                self.offer(number);
            }
        }
    }
}
