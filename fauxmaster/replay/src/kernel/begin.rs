//! The state from which a stretch of a history begins: that of the trace, or that at the end of the
//! stretch before.

use std::collections::{BTreeMap, BTreeSet};

use cell::{Host, MachineId, TaskState};
use optimizer_search::budget::Budget;
use scheduler::internal::SavedDispatch;
use scheduler::{PassOptions, Session, Slot, Snapshot};
use traces::events::TaskEventKind;
use traces::history::{Arrival, History, TaskNumber};
use traces::sample::EventCounts;

use super::agenda::Agenda;
use super::lifecycle::Children;
use super::meter::Meter;
use super::pace::Pacing;
use super::paused::Paused;
use super::tasks::{Phase, Task, Tasks};
use super::{Kernel, Record, Setup, Watch};
use crate::invariants::{Input, Invariants};
use crate::metrics::event::{Event, TaskEvent};
use crate::metrics::packing::Gauge;
use crate::pool::Pool;
use crate::scenario::Start;
use crate::tally::Load;

impl<'a, 'w> Kernel<'a, 'w> {
    /// Begins with the initial tasks.
    pub(crate) fn new(
        setup: Setup<'a>,
        pass_options: &'a PassOptions<'a>,
        watch: &'w mut dyn Watch,
        large_task: Option<[i64; 3]>,
    ) -> Self {
        let Setup { history, options, .. } = setup;
        let mut is_up = vec![true; history.cell.machines.len()];
        history.absent.iter().for_each(|machine| is_up[machine.index()] = false);
        let cell = &history.cell;
        let snapshot = match setup.scenario.start {
            Start::Recorded => Snapshot::recorded(cell, &Slot::all(cell), options.accounting),
            Start::Empty => Snapshot::empty(cell, &Slot::all(cell), options.accounting),
        };
        let record = Record { began_us: history.begin_us, large_task, ..Record::default() };
        let mut kernel = Self::assemble(setup, (snapshot, pass_options), watch, is_up, record);
        kernel.count_parents();
        kernel.index_jobs();
        kernel.index_dependencies();
        kernel.place_recorded();
        kernel.open_market(true);
        if let Some(first) = history.decisions.first().filter(|_| kernel.setup.scenario.is_recorded)
        {
            kernel.agenda.request_pass(first.time_us);
        }
        kernel
    }

    /// Goes on where another stretch ended.
    pub(crate) fn resume(
        setup: Setup<'a>,
        pass_options: &'a PassOptions<'a>,
        watch: &'w mut dyn Watch,
        paused: Paused,
    ) -> Self {
        let Paused {
            now_us,
            tasks,
            devices,
            due,
            pass_at,
            is_up,
            record,
            deciding,
            shared,
            nodes,
            carried,
            ..
        } = paused;
        let Setup { history, options, .. } = setup;
        let cell = &history.cell;
        let snapshot = Snapshot::empty(cell, &Slot::all(cell), options.accounting);
        let mut kernel = Self::assemble(setup, (snapshot, pass_options), watch, is_up, record);
        kernel.has_begun = true;
        kernel.now_us = now_us;
        kernel.session.advance(now_us / 1000);
        let past_count = history.outside.partition_point(|outside| outside.time_us <= now_us);
        kernel.decision_count = history.decisions.partition_point(|it| it.time_us <= now_us);
        kernel.agenda = Agenda::new(&history.outside[past_count..], due);
        kernel.agenda.request_pass(pass_at.unwrap_or(u64::MAX));
        for &(number, task) in &tasks {
            kernel.tasks.restore(number, task);
        }
        if let Some(pool) = &mut kernel.pool {
            pool.restore(nodes);
        }
        kernel.index_dependencies();
        kernel.describe_to_invariants(&tasks);
        match carried {
            Some(carried) => kernel.take_over(*carried, (deciding, shared)),
            None => kernel.restart_scheduler(&tasks, &devices, (deciding, shared)),
        }
        // Resized tasks are charged already, if anything is.
        kernel.charged = [0; 6];
        for (number, task) in tasks {
            kernel.charge(number, 1);
            if matches!(
                task.phase(),
                Phase::Running { .. } | Phase::Waiting { .. } | Phase::Starting { .. }
            ) {
                kernel.show(number);
            }
        }
        for (&parent, children) in &mut kernel.children {
            let ran_us = kernel.tasks[parent].ran_in_all_us(now_us);
            // Whoever has come already does not come again.
            children.submitted_count =
                children.sorted.partition_point(|&(after_us, _)| after_us < ran_us);
        }
        kernel.count_parents();
        kernel.index_jobs();
        kernel.open_market(false);
        kernel
    }

    /// Tells the invariants of the tasks from before a pause. The collectors have heard of them already.
    fn describe_to_invariants(&mut self, tasks: &[(TaskNumber, Task)]) {
        let Some(invariants) = &mut self.invariants else { return };
        let follows_usage = self.setup.options.reclaim.is_some() && self.session.reclaims();
        for &(number, task @ Task { version, band, load, reserved, .. }) in tasks {
            let phase = task.phase();
            let mut tell =
                |what| invariants.hear(&Event::Task { number, band, load, what }, self.now_us);
            tell(TaskEvent::Restored { version });
            if matches!(phase, Phase::Waiting { .. } | Phase::Starting { .. }) {
                tell(TaskEvent::Submitted);
            }
            if let Phase::Starting { on, .. } | Phase::Running { on, .. } = phase {
                tell(TaskEvent::Assigned { machine: on, is_given: true });
            }
            if follows_usage && matches!(phase, Phase::Running { .. }) {
                tell(TaskEvent::Reserved(reserved));
            }
        }
    }

    /// Goes on from a checkpoint of `c19999f` or before, which has no scheduler. That begins anew, as when a master
    /// fails over: tasks wait in the order of their submission, and Kubernetes' back-off is forgotten.
    fn restart_scheduler(
        &mut self,
        tasks: &[(TaskNumber, Task)],
        devices: &BTreeMap<TaskNumber, u16>,
        dispatch: SavedDispatch,
    ) {
        let (mut running, mut waiting) = (Vec::new(), Vec::new());
        for &(number, task) in tasks {
            match task.phase() {
                Phase::Running { since, on } => running.push((since, number, on)),
                Phase::Waiting { since } | Phase::Starting { since, .. } => {
                    waiting.push((since, number))
                }
                Phase::Stranded { on } => self.stranded.entry(on).or_default().push(number),
                Phase::Absent | Phase::Held | Phase::Between | Phase::Gone => {}
            }
        }
        // Kubernetes' policies evict those first that began last.
        running.sort_unstable();
        for (since, number, on) in running {
            let id = self.tasks.id(number);
            self.session.put(id, on.index(), devices.get(&number).copied(), since / 1000);
            self.adopt(number, since);
            if self.setup.options.reclaim.is_some() && self.session.reclaims() {
                self.reserve(number, self.tasks[number].reserved.into());
            }
        }
        let current: BTreeSet<&TaskNumber> = dispatch.0.current.iter().collect();
        waiting.retain(|(_, number)| !current.contains(number));
        self.session.restore_dispatch(dispatch, &|_| None, &|_| None);
        waiting.sort_unstable();
        for (since, number) in waiting {
            match self.tasks[number].is_undecided {
                true if self.setup.scenario.schedulers.is_some() => {}
                true => self.offer(number),
                false => self.hand_over(number, since),
            }
        }
    }

    /// Makes an kernel in which no task has arrived.
    fn assemble(
        setup: Setup<'a>,
        (mut snapshot, pass_options): (Snapshot<'a>, &'a PassOptions<'a>),
        watch: &'w mut dyn Watch,
        is_up: Vec<bool>,
        mut record: Record,
    ) -> Self {
        let Setup { history, options, hooks, ref scenario, .. } = setup;
        let pacing = Pacing::of(&setup);
        let timeline = hooks.map(|_| {
            super::timeline::begin(
                history,
                options.seed,
                std::mem::take(&mut record.finished),
                pacing.as_ref().map(|it| it.classes.clone()),
            )
        });
        timeline.iter().cloned().for_each(|it| snapshot.set_timeline(it));
        record.is_oracle |= hooks.is_some_and(|it| it.noise().is_some());
        (0..is_up.len())
            .filter(|&row| !is_up[row] || record.renting.closes(row))
            .for_each(|row| snapshot.close(row));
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
                speed_classes: pacing.as_ref().map(|pacing| pacing.classes.clone()),
                has_processor_tasks: setup.has_processor_tasks(),
            }))
        });
        let mut kernel = Self {
            invariants,
            watchdog: crate::watchdog::Watchdog::new(history),
            stall: None,
            agenda: Agenda::new(&history.outside, Vec::new()),
            setup,
            pool: Pool::of(&history.nodes),
            pacing,
            market: Default::default(),
            meter: record.large_task.and_then(|_| Meter::of(&history.cell)),
            decision_count: 0,
            keeps_ledger: record.large_task.is_some(),
            index: Default::default(),
            gauge: Gauge::new(is_up.len(), record.large_task.unwrap_or_default()),
            charged: [0; 6],
            drain: Default::default(),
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
            is_up,
            has_begun: false,
            capacity: Load::default(),
            record,
        };
        kernel
            .timeline()
            .iter_mut()
            .for_each(|it| it.carbon.clone_from(&kernel.setup.scenario.carbon));
        for machine in 0..kernel.is_up.len() {
            if kernel.is_up[machine] {
                kernel.capacity += kernel.capacity_of(MachineId::from_index(machine));
                kernel.note_up(MachineId::from_index(machine));
            }
        }
        kernel
    }

    /// Counts the tasks of each family's parent that have not ended.
    fn count_parents(&mut self) {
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
            self.record.begun_count += self.weight(number);
            self.log_arrival(number);
            self.count(number, TaskEventKind::Submit, None);
            self.note_task(number, TaskEvent::Assigned { machine: on, is_given: true });
            self.count(number, TaskEventKind::Schedule, Some(on));
            self.runs(number, on);
        }
        self.reserve_at_beginning();
        self.record.events = EventCounts::default();
        self.has_begun = true;
    }
}
