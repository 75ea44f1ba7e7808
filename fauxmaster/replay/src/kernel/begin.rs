//! The state in which a replay begins.

use std::collections::{BTreeMap, VecDeque};

use cell::{Host, MachineId, TaskState};
use scheduler::{PassOptions, Snapshot};
use traces_model::events::TaskEventKind;
use traces_model::history::{Arrival, TaskNumber};
use traces_model::sample::EventCounts;

use super::agenda::Agenda;
use super::books::Books;
use super::machines::{MachineState, Machines, SavedMachines};
use super::relations::{Dependencies, Families};
use super::stakes::SharedStakes;
use super::tasks::Tasks;
use super::timeline::HookTimeline;
use super::work::WorkCounter;
use super::{Kernel, Record, Setup, services, session};
use crate::metrics::event::TaskEvent;
use crate::metrics::packing::LargeTask;
use crate::scenario::Start;
use crate::watch::Watch;
use crate::watchdog::Watchdog;

impl<'a, 'w> Kernel<'a, 'w> {
    /// Begins with the initial machines and tasks of a trace. Without a `large_task` for fragmentation, no ledger is kept.
    pub(crate) fn new(
        setup: Setup<'a>,
        pass_options: &'a PassOptions<'a>,
        watch: &'w mut dyn Watch,
        large_task: Option<LargeTask>,
    ) -> Self {
        let history = setup.history;
        let is_recorded = setup.scenario.start == Start::Recorded;
        let snapshot = Snapshot::with_absent(
            &history.cell,
            setup.options.accounting,
            is_recorded,
            &history.absent,
        );
        let machines = SavedMachines::initial(&setup);
        let record = Record { began_us: history.begin_us, large_task, ..Record::default() };

        let mut kernel = Self::assemble(setup, snapshot, pass_options, watch, machines, record);
        kernel.index_relations();
        kernel.index_jobs();
        kernel.enter_initial_tasks();
        kernel.rent_initial_machines();

        kernel.agenda.set_next_sample(history.begin_us);
        if let Some(first) = history.decisions.first().filter(|_| kernel.setup.scenario.is_recorded)
        {
            kernel.agenda.request_pass(first.time_us);
        }
        kernel
    }

    /// Makes a kernel in which no task has arrived.
    pub(super) fn assemble(
        setup: Setup<'a>,
        mut snapshot: Snapshot<'a>,
        pass_options: &'a PassOptions<'a>,
        watch: &'w mut dyn Watch,
        machines: SavedMachines,
        mut record: Record,
    ) -> Self {
        let history = setup.history;
        let machines = Machines::new(&setup, machines);
        for machine in
            machines.ids().filter(|&machine| machines.state(machine) != MachineState::Open)
        {
            snapshot.close(machine.index());
            snapshot.set_present(machine.index(), machines.is_up(machine));
        }

        let timeline = setup.keeps_timeline().then(|| {
            HookTimeline::new(&setup, std::mem::take(&mut record.finished), &mut snapshot)
        });
        let past_usage = services::show(&setup, &mut snapshot);
        let stakes = SharedStakes::attach(&setup, &mut snapshot);
        record.is_oracle |= setup.hooks.is_some_and(|hooks| hooks.noise().is_some());
        let counter_count = if setup.speed_classes.is_some() { history.lives.len() } else { 0 };

        let mut kernel = Self {
            now_us: history.begin_us,
            has_begun: false,
            agenda: Agenda::new(&history.outside, Vec::new()),
            decision_count: 0,
            tasks: Tasks::new(&setup, record.began_us),
            work: vec![WorkCounter::default(); counter_count],
            dependencies: Dependencies::default(),
            families: Families::default(),
            machines,
            stranded: BTreeMap::new(),
            moved_now: BTreeMap::new(),
            session: session::begin(&setup, snapshot, pass_options),
            resized: Vec::new(),
            timeline,
            past_usage,
            stakes,
            notices: VecDeque::new(),
            watchdog: Watchdog::new(history),
            books: Books::new(&setup, watch, record.large_task),
            record,
            setup,
        };
        for machine in kernel.machines.ids() {
            if kernel.machines.is_up(machine) {
                kernel.emit_machine_up(machine);
            }
        }
        kernel
    }

    /// Derives the relations between tasks from their phases.
    pub(super) fn index_relations(&mut self) {
        self.dependencies = Dependencies::new(&self.setup, &self.tasks);
        self.families = Families::new(self.setup.history, &self.tasks, self.now_us);
    }

    /// Lets the tasks run or wait that are there at the beginning.
    fn enter_initial_tasks(&mut self) {
        for (number, (_, job, task)) in (0..).zip(self.setup.history.cell.tasks()) {
            if self.setup.life(number).arrival != Arrival::AtBeginning {
                continue;
            }

            self.take_turn(number);
            match task.state {
                TaskState::Running { on: Some(Host::Machine(machine)) } => {
                    match self.setup.scenario.start {
                        Start::Recorded => self.enter_running(number, machine),
                        Start::Empty => self.submit(number),
                    }
                }
                // The task's machine is not in the cell, and it can have no other.
                TaskState::Running { .. } if job.tied_to_machines => {}
                TaskState::Running { .. } if self.setup.scenario.is_recorded => {
                    let machine = self.put_as_recorded(number, None);
                    self.enter_running(number, machine);
                }
                TaskState::Running { .. } | TaskState::Pending => self.submit(number),
            }
        }
        self.record.events = EventCounts::default();
        self.has_begun = true;
    }

    fn enter_running(&mut self, number: TaskNumber, machine: MachineId) {
        self.log_arrival(number);
        self.trace_event(number, TaskEventKind::Submit, None);
        self.emit_task(number, TaskEvent::Assigned { machine, is_given: true });
        self.begin_attempt(number, machine);
    }
}
