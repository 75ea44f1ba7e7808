//! The events of a replay, in their order, and what follows from each.
//!
//! Events of one time happen in this order: ends of acts, kills, machines that leave, machines that
//! join or change, updates of tasks, submissions, delayed starts, decisions, a scheduling pass. So an end and a start in one
//! instant never overlap.
//!
//! - `tasks`: a task arrives, waits, runs and ends. `machines`, `dependencies`: what else makes it do so.
//! - `dispatch`, `batch`, `passes`: hand it to the scheduler's session, and follow up its decisions. `recorded`: the trace's own.
//!   `migration`: makes room after a pass. `starts`: the time from a placement to the start. `pace`: speeds.
//! - `reclaim`, `autoscale`, `timer`: what happens at regular times. `timeline`: the past that hooks see.
//! - `renting`: machines that an autoscaler rents. `meter`: what machines cost.
//! - `ledger`, `job_log`: the records of tasks and jobs. `finish`: the drain, and the report.
//! - `begin`, `stretches`, `carried`, `released`: the first state, and pauses.

pub(crate) mod agenda;
mod apply;
mod batch;
mod begin;
pub(crate) mod checks;
pub(crate) mod command;
mod dependencies;
mod dispatch;
mod finish;
pub(crate) mod job_log;
mod ledger;
mod lifecycle;
pub(crate) mod machines;
mod meter;
mod passes;
mod pause;
mod recorded;
pub(crate) mod saved;
mod setup;
pub(crate) mod starts;
pub(crate) mod tasks;
mod timeline;
mod transitions;
pub(crate) mod view;
pub(crate) mod work;

use std::collections::{BTreeMap, VecDeque};
use std::ops::ControlFlow;
use std::sync::{Arc, RwLock};

use cell::MachineId;
use scheduler::Session;
use scheduler::own::view::{FinishedJob, Timeline};
use serde::{Deserialize, Serialize};
use traces::events::{Happened, TaskEventKind};
use traces::history::{TaskNumber, What};
use traces::sample::EventCounts;

use self::agenda::Item;
use self::agenda::{Agenda, Entry, EventKind, ExpectedEvent, Moment, Timer, Turn, next_multiple};
use self::job_log::Jobs;
use self::lifecycle::Children;
use self::machines::Machines;
pub(crate) use self::setup::Setup;
use self::tasks::{Task, Tasks};
use self::view::Notice;
use crate::invariants::Invariants;
use crate::metrics::collectors::Collectors;
use crate::metrics::event::{Clock, Event, State, TaskEvent};
use crate::metrics::packing::{Gauge, Packing};
use crate::pool::Pool;
use crate::records::EndCause;
use crate::report::{self, Point};
use crate::watch::{SampledCell, Watch};
use crate::watchdog::Watchdog;

pub(crate) struct Kernel<'a, 'w> {
    setup: Setup<'a>,
    agenda: Agenda<'a>,
    /// Tasks that have other limits than `history` and the session know.
    resized: Vec<TaskNumber>,
    watch: &'w mut dyn Watch,
    session: Session<'a, 'a>,
    tasks: Tasks<'a>,
    now_us: u64,
    children: BTreeMap<TaskNumber, Children>,
    /// Number of tasks of each family's parent that have not ended.
    parents_left: Vec<u32>,
    stranded: BTreeMap<MachineId, Vec<TaskNumber>>,
    /// Whether the state at the beginning is complete.
    has_begun: bool,
    record: Record,
    pool: Option<Pool>,
    machines: Machines<'a>,
    notices: VecDeque<Notice>,
    /// The number of each job's tasks that have migrated in this instant.
    moved_now: BTreeMap<cell::JobId, usize>,
    /// When the states of machines that hooks see are out of date.
    show_rentals_at_us: u64,
    meter: Option<Box<meter::Meter>>,
    work: Vec<work::WorkCounter>,
    /// Number of the trace's own decisions that were carried out.
    decision_count: usize,
    /// Whether jobs and machines are followed for the metrics: not if there is always room, and not
    /// after a checkpoint that has no such past.
    keeps_ledger: bool,
    index: ledger::Index,
    gauge: Gauge,
    /// What the running tasks are charged, as in [`scheduler::Snapshot::charged`].
    unlimited_demand: crate::accounts::Accounts,
    dependencies: dependencies::Dependencies,
    timeline: Option<Arc<RwLock<Timeline>>>,
    invariants: Option<Box<Invariants<'a>>>,
    watchdog: Watchdog,
}

/// The past of a replay.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Record {
    /// Time at which the replay began.
    pub began_us: u64,
    pub events: EventCounts,
    /// Number of submissions, with the tasks that were there at the beginning, and of ends.
    pub begun_count: u64,
    pub ended_count: u64,
    pub points: Vec<Point>,
    /// The reference task of fragmentation; `None` if no ledger is kept.
    pub large_task: Option<[i64; 3]>,
    pub jobs: Jobs,
    /// Number of starts so far.
    pub start_count: u64,
    /// Whether the discipline has seen a true run time.
    pub is_oracle: bool,
    /// [`Timeline::finished`] between two stretches.
    pub finished: Vec<FinishedJob>,
    pub collectors: Collectors,
    /// The rounds of voluntary disruptions in a drain since a task last ended.
    pub futile_round_count: u32,
    pub handover: starts::Handover,
    /// Number of turns in the queue that tasks have got.
    pub turn_count: u64,
}

impl<'a> Kernel<'a, '_> {
    pub(crate) fn setup(&self) -> &Setup<'a> {
        &self.setup
    }

    pub(crate) fn agenda(&self) -> &Agenda<'a> {
        &self.agenda
    }

    pub(crate) fn tasks(&self) -> &Tasks<'a> {
        &self.tasks
    }

    pub(crate) fn now_us(&self) -> u64 {
        self.now_us
    }

    pub(crate) fn collectors(&self) -> &Collectors {
        &self.record.collectors
    }

    pub(crate) fn has_new_limits(&self) -> bool {
        !self.resized.is_empty()
    }

    pub(crate) fn end_drain(&mut self) {
        self.emit(Event::Drained);
    }

    /// Sets a timer, or stops it if the time is `u64::MAX`.
    fn set(&mut self, timer: Timer, time_us: u64, turn: Turn) {
        self.agenda.set_timer(timer, (time_us < u64::MAX).then_some(Moment { time_us, turn }));
    }

    pub(crate) fn start_timers(&mut self) {
        let is_first = self.now_us == self.record.began_us;
        let next_us = next_multiple(self.now_us, self.setup.options.sample_every_us);
        self.set(Timer::Sample, if is_first { self.now_us } else { next_us }, Turn::Sample);
    }

    /// Follows up the last step, and brings the timers up to date.
    pub(crate) fn settle(&mut self) {
        self.hand_over_room();
        self.show_rentals();
        self.agenda.prune(|event| self.tasks.is_valid(event));
        self.set(Timer::Decision, self.next_decision(), Turn::Decision);
    }

    /// Lets time pass up to the first entry of the agenda, and removes that entry.
    pub(crate) fn advance_to(&mut self, first: &Entry) {
        self.agenda.remove_first(first);
        self.advance(first.time_us);
    }

    /// Counts a step of the engine, and returns the cause if the replay makes no progress.
    pub(crate) fn check_progress(&mut self, step: Item) -> Option<String> {
        if !self.watchdog.count_step() {
            return None;
        }
        let finite = self.tasks.numbers().filter(|&task| self.setup.is_finite(task));
        let oldest_us =
            finite.map(|task| self.now_us - self.tasks[task].attempt_us(self.now_us)).min();
        self.watchdog.diagnose(step.describe(), oldest_us, |task| self.tasks.name(task))
    }

    pub(crate) fn violation(&self) -> Option<&str> {
        self.invariants.as_ref()?.violation()
    }

    pub(crate) fn disruptions_are_off(&self) -> bool {
        self.record.futile_round_count >= crate::watchdog::FUTILE_ROUNDS_MAX
    }

    fn count_disruption_round(&mut self) {
        self.record.futile_round_count += u32::from(self.now_us > self.setup.history.end_us);
    }

    pub(crate) fn machines(&self) -> &Machines<'a> {
        &self.machines
    }

    pub(crate) fn session(&self) -> &Session<'a, 'a> {
        &self.session
    }

    pub(crate) fn snapshot(&self) -> &scheduler::Snapshot<'a> {
        self.session.snapshot()
    }

    pub(crate) fn began_us(&self) -> u64 {
        self.record.began_us
    }

    pub(crate) fn tasks_on(&self, machine: MachineId) -> impl Iterator<Item = TaskNumber> {
        self.snapshot().tasks_on(machine.index()).iter().map(|&id| self.tasks.number(id))
    }

    fn reservations_follow_usage(&self) -> bool {
        self.setup.options.reclaim.is_some() && self.session.reclaims()
    }

    pub(crate) fn work_of(&self, number: TaskNumber) -> Option<&work::WorkCounter> {
        self.work.get(number as usize)
    }

    pub(crate) fn gpu_devices(&self, id: cell::TaskId) -> u16 {
        self.devices_of(id).unwrap_or(0)
    }

    pub(crate) fn is_parent(&self, number: TaskNumber) -> bool {
        self.setup.life(number).parent_in.is_some() || self.children.contains_key(&number)
    }

    fn notify(&mut self, notice: Notice) {
        self.notices.push_back(notice);
    }

    pub(crate) fn next_notice(&mut self) -> Option<Notice> {
        self.notices.pop_front()
    }

    pub(crate) fn set_controller_timer(&mut self, position: usize, due: Option<Moment>) {
        self.agenda.set_timer(Timer::Controller(position), due);
    }

    /// Lets time pass.
    pub(crate) fn advance(&mut self, to_us: u64) {
        if to_us > self.now_us {
            self.emit(Event::InstantEnds { next_us: to_us });
            self.watchdog.clock_moved();
            self.moved_now.clear();
        }
        let warm_us = self.warm_us();
        let us = to_us.saturating_sub(self.now_us.max(warm_us));
        self.now_us = to_us;
        if us > 0 {
            let packing = if self.keeps_ledger { self.packing() } else { [0; 5] };
            let (capacity, charged, clock) =
                (self.machines.capacity(), self.unlimited_demand.to_array(), self.clock());
            let state = State { tasks: self.tasks.totals(), capacity, charged, packing };
            self.record.collectors.hear(&Event::Elapsed(us, &state), clock);
            self.meter_since(to_us - us);
        }
        if let Some(mut timeline) = self.timeline() {
            timeline.now = crate::records::seconds(to_us);
        }
        self.session.advance(to_us / 1000);
    }

    fn packing(&mut self) -> [u64; 5] {
        self.meter.iter_mut().for_each(|it| it.changed(self.gauge.changes()));
        let of_machines = self.gauge.read(self.session.snapshot());
        self.pool.as_ref().map_or(of_machines, Pool::packing)
    }

    /// Returns for how many tasks one counts: in a pool for its processors, and else for itself.
    fn weight(&self, task: TaskNumber) -> u64 {
        self.tasks[task].load.count
    }

    fn clock(&self) -> Clock {
        Clock { now_us: self.now_us, warm_us: self.warm_us() }
    }

    /// Tells the collectors of an event.
    fn emit(&mut self, event: Event<'_>) {
        let clock = self.clock();
        self.record.collectors.hear(&event, clock);
        if let Some(invariants) = &mut self.invariants {
            invariants.hear(&event, self.now_us);
        }
    }

    fn emit_task(&mut self, number: TaskNumber, what: TaskEvent) {
        let Task { band, load, .. } = self.tasks[number];
        self.emit(Event::Task { number, band, load, what });
        if self.meter.is_some() && what.wasted_us() > 0 {
            let charge = self
                .setup
                .options
                .accounting
                .charge(self.setup.history.cell.task(self.tasks.id(number)));
            self.emit(Event::Wasted { us: what.wasted_us(), charge });
        }
        if let TaskEvent::Stopped { machine, .. } = what {
            self.notify(Notice::Stopped { task: number, machine });
        } else if let TaskEvent::Submitted = what {
            self.notify(Notice::Waits(number));
        } else if let TaskEvent::KilledWaiting = what {
            self.notify(Notice::Withdrawn);
        }
    }

    /// Returns the time at which the warm-up ends.
    fn warm_us(&self) -> u64 {
        self.record.began_us + self.setup.options.warm_up_us
    }

    fn now_ms(&self) -> u64 {
        self.now_us / 1000
    }

    pub(crate) fn on_trace_event(&mut self, what: What) {
        match what {
            What::Kill(task) => self.kill(self.tasks.number_of_version(task)),
            What::Leave(machine) => self.leave(machine, EndCause::MachineFailed),
            What::Join(machine) => self.join(machine),
            What::Resize(from, to) => self.change_capacity(from, to),
            What::Update(from, to) => self.update(self.tasks.number_of_version(from), to),
            What::Submit(task) => self.arrive(task),
        }
    }

    pub(crate) fn on_expected_event(&mut self, due: ExpectedEvent) {
        let number = due.task;
        if due.kind == EventKind::Kill {
            self.kill(self.tasks.number_of_version(number));
            return;
        }
        if self.tasks[number].generation != due.generation {
            return;
        }
        match due.kind {
            EventKind::End => self.end_act(number),
            EventKind::Return => self.come_back(number),
            EventKind::Vacated => self.look_for_room(number),
            EventKind::Start => self.start_now(number),
            EventKind::Submits => {
                let ran_us = self.tasks[number].ran_in_all_us(self.now_us);
                self.submit_children(number, ran_us);
                self.foresee_submissions(number);
            }
            EventKind::Kill => {}
        }
    }

    /// Counts an event of a task, and tells the observer.
    fn trace_event(&mut self, task: TaskNumber, kind: TaskEventKind, machine: Option<MachineId>) {
        self.record.events.add_many(kind, self.weight(task));
        if kind == TaskEventKind::Submit {
            self.record.begun_count += self.weight(task);
        }
        self.record.ended_count += self.weight(task)
            * u64::from(matches!(
                kind,
                TaskEventKind::Evict
                    | TaskEventKind::Fail
                    | TaskEventKind::Finish
                    | TaskEventKind::Kill
                    | TaskEventKind::Lost
            ));
        let time_us = if self.has_begun { self.now_us } else { 0 };
        if self.tasks.is_held(task) && !self.setup.options.is_unlimited {
            return;
        }
        if self.session.listens() {
            self.tell(task, kind, machine);
        }
        let version = self.tasks[task].version;
        let event = Happened {
            time_us,
            task: version,
            id: self.tasks.id_of_version(version),
            kind,
            machine,
        };
        self.watch.happened(event, self.setup.history);
        if self.watch.wants_records() {
            self.record_event(task, event);
        }
    }

    pub(crate) fn sample(&mut self) -> ControlFlow<()> {
        self.set(
            Timer::Sample,
            next_multiple(self.now_us, self.setup.options.sample_every_us),
            Turn::Sample,
        );
        let mut point = report::point(
            self.now_us,
            self.setup.history,
            (self.session.snapshot(), self.pool.as_ref()),
            self.machines.up_by_row(),
            self.tasks.totals(),
            self.record.events,
        );
        let packing = self.packing().map(|share| share as f64);
        point.packing =
            (self.keeps_ledger && self.setup.knows_machines).then(|| Packing::of(packing));
        if self.watch.wants_cell() {
            let waiting = self.tasks.iter().filter_map(|task| {
                let tasks::Phase::Waiting { since } = task.phase() else { return None };
                Some((self.tasks.id_of_version(task.version), since))
            });
            self.watch.cell_sampled(&SampledCell {
                point: &point,
                snapshot: self.session.snapshot(),
                waiting: waiting.collect(),
                stranded: self.gauge.stranded(),
            });
        }
        let flow = self.watch.sampled(&point);
        self.record.points.push(point);
        flow
    }
}
