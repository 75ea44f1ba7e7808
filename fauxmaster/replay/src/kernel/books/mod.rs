//! The books of a replay: all that is measured and told to observers. Nothing here decides what happens to a task.
//!
//! - This file sends events to the collectors, the invariants and the observer, and takes samples.
//! - `ledger`, `job_index`, `job_log`, `unplaceable`: the past of each task and job. `rows`: their rows in tables.
//! - `meter`: the price and the power of the machines. `usage_meter`: what their tasks use.
//! - `exposure`: the replicas of services by machine and rack.
//! - `report`, `warnings`: the end of a replay.

mod exposure;
mod job_index;
pub(crate) mod job_log;
mod ledger;
mod meter;
mod report;
mod rows;
pub(crate) mod unplaceable;
mod usage_meter;
mod warnings;

use std::ops::ControlFlow;

use cell::{Bytes, MachineId, MilliCpu};
use traces_model::events::{Happened, TaskEventKind};
use traces_model::history::TaskNumber;
use traces_model::keys::TaskKey;

use self::exposure::Services;
use self::job_index::JobIndex;
use self::meter::Meter;
use self::unplaceable::Placeability;
use self::usage_meter::UsageMeter;
use super::agenda::next_multiple;
use super::tasks::{Phase, Task};
use super::{Kernel, Setup, timeline};
use crate::accounts::Accounts;
use crate::invariants::{Input, Invariants};
use crate::metrics::event::{Clock, Event, State, TaskEvent};
use crate::metrics::packing::{Gauge, LargeTask, Millionths};
use crate::pool::Pool;
use crate::records::seconds;
use crate::report::Point;
use crate::tally::Load;
use crate::watch::{Demand, SampledCell, Watch};

/// The part of the books that is made again for each stretch. The rest is in the kernel's [`Record`](super::Record).
pub(super) struct Books<'a, 'w> {
    pub watch: &'w mut dyn Watch,
    pub invariants: Option<Box<Invariants<'a>>>,
    /// The nodes of a job log whose processors are one pool for the scheduler.
    pub pool: Option<Pool>,
    /// What the running tasks are charged, if there is always room.
    pub unlimited_demand: Accounts,
    /// Whether jobs and machines are followed: not if there is always room, and not after a checkpoint without their past.
    keeps_ledger: bool,
    jobs: JobIndex,
    placeability: Placeability,
    gauge: Gauge,
    /// `None` if no machine has a price or a power.
    meter: Option<Box<Meter>>,
    /// `None` without measured usage.
    usage_meter: Option<Box<UsageMeter>>,
    /// `None` unless the replay measures exposure.
    services: Option<Box<Services>>,
}

impl<'a, 'w> Books<'a, 'w> {
    pub(super) fn new(
        setup: &Setup<'a>,
        watch: &'w mut dyn Watch,
        large_task: Option<LargeTask>,
    ) -> Self {
        let history = setup.history;
        let checks_invariants = setup.scenario.checks_invariants && !setup.options.is_unlimited;
        let input = || Input {
            history,
            options: setup.options,
            scenario: setup.scenario.clone(),
            speed_classes: setup.speed_classes.clone(),
            has_processor_tasks: setup.has_processor_tasks(),
        };
        Self {
            watch,
            invariants: checks_invariants.then(|| Box::new(Invariants::new(input()))),
            pool: Pool::of(&history.nodes),
            unlimited_demand: Accounts::default(),
            keeps_ledger: large_task.is_some(),
            jobs: JobIndex::default(),
            placeability: Placeability::default(),
            gauge: Gauge::new(history.cell.machines.len(), large_task.unwrap_or_default()),
            meter: large_task.and_then(|_| Meter::new(&history.cell)).map(Box::new),
            usage_meter: UsageMeter::new(setup).map(Box::new),
            services: None,
        }
    }

    /// Has to be called for each machine whose tasks, charges or state change.
    pub(super) fn machine_changed(&mut self, machine: MachineId) {
        if self.keeps_ledger {
            self.gauge.changed(machine.index());
        }
    }

    /// Follows a machine to another row.
    pub(super) fn rename_machine(&mut self, old: MachineId, new: MachineId) {
        if self.keeps_ledger {
            self.jobs.rename_machine(old, new);
        }
    }
}

impl Kernel<'_, '_> {
    pub(super) fn clock(&self) -> Clock {
        Clock { now_us: self.now_us, warm_us: self.record.began_us + self.setup.options.warm_up_us }
    }

    /// Returns the message about the first event that broke an invariant.
    pub(crate) fn violation(&self) -> Option<&str> {
        self.books.invariants.as_ref()?.violation()
    }

    pub(crate) fn end_drain(&mut self) {
        self.emit(Event::Drained);
    }

    /// Tells the collectors and the invariants of an event.
    pub(super) fn emit(&mut self, event: Event<'_>) {
        let clock = self.clock();
        self.record.collectors.hear(&event, clock);
        if let Some(invariants) = &mut self.books.invariants {
            invariants.hear(&event, self.now_us);
        }
    }

    pub(super) fn emit_task(&mut self, number: TaskNumber, what: TaskEvent) {
        let Task { band, load, .. } = self.tasks[number];
        self.emit(Event::Task { number, band, load, what });
    }

    /// Tells the bound of the cost about running time that an undisturbed task on its fastest machine type would not have needed.
    pub(super) fn emit_waste(&mut self, number: TaskNumber, us: u64) {
        if self.books.meter.is_none() || us == 0 {
            return;
        }
        let mut charge = self
            .setup
            .options
            .accounting
            .charge(self.setup.history.cell.task(self.tasks.id(number)));
        if self.reservations_follow_usage() {
            charge.cpu = MilliCpu(self.tasks[number].reserved.milli_cpu);
            charge.ram = Bytes(self.tasks[number].reserved.bytes);
        }
        self.emit(Event::Wasted { us, charge });
    }

    /// Counts an event as a trace would have it, and tells the policy's hooks and the observer.
    pub(super) fn trace_event(
        &mut self,
        number: TaskNumber,
        kind: TaskEventKind,
        machine: Option<MachineId>,
    ) {
        let Task { version, load, .. } = self.tasks[number];
        self.record.events.add_many(kind, load.count);
        match kind {
            TaskEventKind::Submit => {
                self.record.begun_count += load.count;
                if self.tasks[number].phase() != Phase::Absent {
                    self.record.requeued_count += load.count;
                }
            }
            TaskEventKind::Evict
            | TaskEventKind::Fail
            | TaskEventKind::Finish
            | TaskEventKind::Kill
            | TaskEventKind::Lost => {
                self.record.ended_count += load.count;
            }
            TaskEventKind::Schedule
            | TaskEventKind::UpdatePending
            | TaskEventKind::UpdateRunning => {}
        }
        if self.tasks.is_held(number) && !self.setup.options.is_unlimited {
            return;
        }

        let id = self.tasks.id(number);
        if self.session.listens()
            && let Some(kind) = timeline::kind_for_hooks(kind)
        {
            let TaskKey { job, index } = self.setup.life(number).key;
            let row = machine.map(MachineId::index);
            self.session.tell(scheduler::own::Event::new(
                seconds(self.now_us),
                kind,
                id,
                (job, index),
                row,
            ));
        }

        let time_us = if self.has_begun { self.now_us } else { 0 };
        let event = Happened { time_us, task: version, id, kind, machine };
        self.books.watch.happened(event, self.setup.history);
        if self.books.watch.wants_records() {
            self.write_event_rows(number, event);
        }
    }

    /// Tells the collectors that the cell stays as it is from now to a later time.
    pub(super) fn count_time_until(&mut self, to_us: u64) {
        self.emit(Event::InstantEnds { next_us: to_us });
        while let Some(look_us) = self.books.watch.next_look_us().filter(|&us| us < to_us) {
            let point = self.point_at(look_us);
            self.show_cell(&point);
        }

        let clock = Clock { now_us: to_us, ..self.clock() };
        let mut from_us = self.now_us.max(clock.warm_us);
        if from_us >= to_us {
            return;
        }

        let state = State {
            packing: if self.books.keeps_ledger {
                self.read_packing()
            } else {
                Millionths::default()
            },
            empty_machine_count: self.books.gauge.empty_count(),
            tasks: self.tasks.totals(),
            capacity: self.machines.capacity(),
            charged: self.books.unlimited_demand.to_array(),
        };
        self.record.collectors.hear(&Event::Elapsed(to_us - from_us, &state), clock);
        let waiting =
            state.tasks.iter().fold(Load::default(), |sum, (_, tasks)| sum + tasks.waiting);
        self.books.watch.time_passes(to_us - from_us, Demand::of(waiting));
        if let Some(services) = &mut self.books.services {
            self.record.collectors.hear(&Event::Exposed(to_us - from_us, services.read()), clock);
        }
        self.read_usage_if_due();

        if let Some(mut meter) = self.books.meter.take() {
            while from_us < to_us {
                let period = meter.read(self, from_us);
                let until_us = period.until_us.min(to_us);
                let event =
                    Event::Metered(until_us - from_us, &period.rates, period.carbon_milligrams);
                self.record.collectors.hear(&event, clock);
                from_us = until_us;
            }
            self.books.meter = Some(meter);
        }
    }

    /// Keeps a copy of the collectors, from which the averages over time are then computed.
    pub(super) fn end_averages(&mut self) {
        if self.now_us > self.clock().warm_us {
            self.read_usage();
            self.record.at_end_of_averages = Some(Box::new(self.record.collectors.clone()));
        }
    }

    /// Returns how well the cell is packed now.
    fn read_packing(&mut self) -> Millionths {
        if let Some(meter) = &mut self.books.meter {
            meter.outdate(self.books.gauge.changes());
        }
        let of_machines = self.books.gauge.read(self.session.snapshot());
        self.books.pool.as_ref().map_or(of_machines, Pool::packing)
    }

    /// Takes a sample of the cell, and sets the timer for the next one. To break ends the replay.
    pub(crate) fn sample(&mut self) -> ControlFlow<()> {
        self.agenda.set_next_sample(next_multiple(self.now_us, self.setup.options.sample_every_us));
        let point = self.point_at(self.now_us);
        if self.books.watch.wants_cell() {
            self.show_cell(&point);
        }
        let flow = self.books.watch.sampled(&point);
        self.record.points.push(point);
        flow
    }

    /// Describes the cell as it is now, which it stays until `time_us`.
    fn point_at(&mut self, time_us: u64) -> Point {
        let mut point = crate::report::point(
            time_us,
            self.setup.history,
            (self.session.snapshot(), self.books.pool.as_ref()),
            self.machines.up_rows(),
            self.machines.largest(),
            self.tasks.totals(),
            self.record.events,
        );
        let packing = self.read_packing().into_packing(|millionths| millionths as f64);
        point.packing = (self.books.keeps_ledger && self.setup.knows_machines).then_some(packing);
        point
    }

    fn show_cell(&mut self, point: &Point) {
        let waiting = self.tasks.numbers().filter_map(|number| {
            let Phase::Waiting { since_us } = self.tasks[number].phase() else { return None };
            Some((self.tasks.id(number), since_us))
        });
        self.books.watch.cell_sampled(&SampledCell {
            point,
            snapshot: self.session.snapshot(),
            waiting: waiting.collect(),
            stranded: self.books.gauge.stranded(),
        });
    }
}
