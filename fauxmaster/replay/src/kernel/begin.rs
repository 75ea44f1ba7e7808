//! The state from which a stretch of a history begins: that of the trace, or that at the end of the
//! stretch before.

use std::collections::BTreeMap;

use cell::{Host, TaskState};
use optimizer_search::budget::Budget;
use scheduler::{PassOptions, Session, Slot, Snapshot};
use traces::events::TaskEventKind;
use traces::history::{Arrival, History, TaskNumber};
use traces::sample::EventCounts;

use super::agenda::Agenda;
use super::lifecycle::Children;
use super::machines::{MachineState, Machines, SavedMachines};
use super::meter::Meter;
use super::tasks::{Phase, Tasks};
use super::{Kernel, Record, Setup, Watch};
use crate::invariants::{Input, Invariants};
use crate::metrics::event::TaskEvent;
use crate::metrics::packing::Gauge;
use crate::pool::Pool;
use crate::scenario::Start;

impl<'a, 'w> Kernel<'a, 'w> {
    /// Begins with the initial tasks.
    pub(crate) fn new(
        setup: Setup<'a>,
        pass_options: &'a PassOptions<'a>,
        watch: &'w mut dyn Watch,
        large_task: Option<[i64; 3]>,
    ) -> Self {
        let Setup { history, options, .. } = setup;
        let machines = SavedMachines::initial(&setup);
        let cell = &history.cell;
        let snapshot = match setup.scenario.start {
            Start::Recorded => Snapshot::recorded(cell, &Slot::all(cell), options.accounting),
            Start::Empty => Snapshot::empty(cell, &Slot::all(cell), options.accounting),
        };
        let record = Record { began_us: history.begin_us, large_task, ..Record::default() };
        let mut kernel = Self::assemble(setup, snapshot, pass_options, watch, machines, record);
        kernel.index_relations();
        kernel.index_jobs();
        kernel.place_recorded();
        kernel.rent_initial_machines();
        if let Some(first) = history.decisions.first().filter(|_| kernel.setup.scenario.is_recorded)
        {
            kernel.agenda.request_pass(first.time_us);
        }
        kernel
    }

    /// Makes an kernel in which no task has arrived.
    pub(super) fn assemble(
        setup: Setup<'a>,
        mut snapshot: Snapshot<'a>,
        pass_options: &'a PassOptions<'a>,
        watch: &'w mut dyn Watch,
        machines: SavedMachines,
        mut record: Record,
    ) -> Self {
        let Setup { history, options, hooks, ref scenario, .. } = setup;
        let work = vec![
            Default::default();
            if setup.speed_classes.is_some() { history.lives.len() } else { 0 }
        ];
        let timeline = hooks.map(|_| {
            super::timeline::begin(
                history,
                options.seed,
                std::mem::take(&mut record.finished),
                setup.speed_classes.clone(),
            )
        });
        timeline.iter().cloned().for_each(|it| snapshot.set_timeline(it));
        record.is_oracle |= hooks.is_some_and(|it| it.noise().is_some());
        let machines = Machines::new(&setup, machines);
        for machine in
            machines.ids().filter(|&machine| machines.state(machine) != MachineState::Open)
        {
            snapshot.close(machine.index());
        }
        let mut children: BTreeMap<TaskNumber, Children> = BTreeMap::new();
        let tasks = Tasks::new(&setup, record.began_us);
        for (number, life) in (0..).zip(&history.lives) {
            if let Arrival::FromParent { parent, after_us } = life.arrival {
                children.entry(parent).or_default().sorted.push((after_us, number));
            }
        }
        children.values_mut().for_each(|children| children.sorted.sort_unstable());
        let mut session = match options.is_unlimited || scenario.is_recorded {
            true => Session::unlimited(snapshot),
            false => Session::new(snapshot, pass_options),
        };
        // Replays from the recorded start keep the random choices that they were released with.
        if scenario.start == Start::Empty {
            session.shuffle_independently();
        }
        super::batch::set_up(&mut session, &setup);
        session.add_stages(super::dispatch::additions(history, options, scenario));
        if setup.has_policy() && scenario.has_master_rules {
            session.follow_master();
        }
        session.advance(history.begin_us / 1000);
        let budget = Budget::Steps(options.search_steps.unwrap_or(0));
        optimizer_search::internal::add_search(&mut session, budget);
        let invariants = (scenario.checks_invariants && !options.is_unlimited).then(|| {
            Box::new(Invariants::new(Input {
                history,
                options,
                scenario: scenario.clone(),
                speed_classes: setup.speed_classes.clone(),
                has_processor_tasks: setup.has_processor_tasks(),
            }))
        });
        let mut kernel = Self {
            invariants,
            watchdog: crate::watchdog::Watchdog::new(history),
            agenda: Agenda::new(&history.outside, Vec::new()),
            setup,
            pool: Pool::of(&history.nodes),
            work,
            meter: record.large_task.and_then(|_| Meter::of(&history.cell)),
            decision_count: 0,
            keeps_ledger: record.large_task.is_some(),
            index: Default::default(),
            gauge: Gauge::new(machines.row_count(), record.large_task.unwrap_or_default()),
            unlimited_demand: Default::default(),
            dependencies: Default::default(),
            timeline,
            resized: Vec::new(),
            watch,
            session,
            tasks,
            now_us: history.begin_us,
            children,
            parents_left: vec![0; history.families.len()],
            stranded: BTreeMap::new(),
            machines,
            notices: Default::default(),
            moved_now: BTreeMap::new(),
            show_rentals_at_us: 0,
            has_begun: false,
            record,
        };
        kernel
            .timeline()
            .iter_mut()
            .for_each(|it| it.carbon.clone_from(&kernel.setup.scenario.carbon));
        for machine in kernel.machines.ids() {
            if kernel.machines.is_up(machine) {
                kernel.emit_machine_up(machine);
            }
        }
        kernel
    }

    /// Counts the tasks of each family's parent that have not ended.
    pub(super) fn index_relations(&mut self) {
        self.index_dependencies();
        for (&parent, children) in &mut self.children {
            let ran_us = self.tasks[parent].ran_in_all_us(self.now_us);
            children.submitted_count =
                children.sorted.partition_point(|&(after_us, _)| after_us < ran_us);
        }
        for (number, life) in (0..).zip(&self.setup.history.lives) {
            if let Some(family) = life.parent_in
                && life.arrival != Arrival::ByUpdate
                && self.tasks[number].phase() != Phase::Gone
            {
                self.parents_left[family as usize] += 1;
            }
        }
    }

    /// Lets the tasks run or wait that are there at the beginning.
    fn place_recorded(&mut self) {
        let History { cell, lives, .. } = self.setup.history;
        for ((_, job, task), number) in cell.tasks().zip(0..) {
            if lives[number as usize].arrival != Arrival::AtBeginning {
                continue;
            }
            self.take_turn(number);
            let on = match task.state {
                TaskState::Running { on: Some(Host::Machine(on)) } => {
                    (self.setup.scenario.start == Start::Recorded).then_some(on)
                }
                // Its machine is not in the cell, and it has no other.
                TaskState::Running { on: _ } if job.tied_to_machines => continue,
                TaskState::Running { on: _ } if self.setup.scenario.is_recorded => {
                    Some(self.put_as_recorded(number, None))
                }
                TaskState::Running { on: _ } | TaskState::Pending => None,
            };
            let Some(on) = on else {
                self.submit(number);
                continue;
            };
            self.log_arrival(number);
            self.trace_event(number, TaskEventKind::Submit, None);
            self.emit_task(number, TaskEvent::Assigned { machine: on, is_given: true });
            self.begin_attempt(number, on);
        }
        self.record.events = EventCounts::default();
        self.has_begun = true;
    }
}
