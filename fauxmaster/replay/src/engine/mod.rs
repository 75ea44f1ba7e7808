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

pub(crate) mod autoscale;
mod batch;
mod begin;
mod carried;
mod dependencies;
mod dispatch;
mod finish;
pub(crate) mod job_log;
mod ledger;
mod machines;
mod meter;
mod migration;
mod pace;
mod passes;
mod reclaim;
mod recorded;
mod released;
mod renting;
mod starts;
mod stretches;
mod tasks;
mod timeline;
mod timer;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::{Arc, RwLock};

use cell::{MachineId, TaskId};
use scheduler::Session;
use scheduler::own::Hooks;
use scheduler::own::view::{FinishedJob, Timeline};
use serde::{Deserialize, Serialize};
use traces::events::{Happened, TaskEventKind, TaskKey};
use traces::history::{History, Outside, TaskNumber, What};
use traces::internal::RunEnd;
use traces::sample::EventCounts;

use self::job_log::Jobs;
pub use self::stretches::{
    Paused, Stretch, Stretches, Whole, replay, replay_in_stretches, replay_scenario, try_replay,
};
use self::tasks::{Children, Task};
use crate::due::{self, Due, DueKind, Queue, Rank};
use crate::invariants::Invariants;
use crate::metrics::collectors::Collectors;
use crate::metrics::event::{Clock, Event, State, TaskEvent};
use crate::metrics::packing::{Gauge, Packing};
use crate::options::Options;
use crate::pool::Pool;
use crate::records::EndCause;
use crate::records::{JobRecord, TaskRecord};
use crate::report::{self, Point};
use crate::scenario::Scenario;
use crate::tally::{Bands, Load, Tally};
use crate::watchdog::Watchdog;

/// An observer of a replay.
pub trait Watch {
    /// Is called at the beginning of each stretch of the history.
    fn begins(&mut self, _history: &History) {}

    /// Is called at the end of each stretch of the history but the last.
    fn paused(&mut self, _paused: &Paused) {}

    /// Is called for everything that happens to a task that is offered to the policy. The time is 0
    /// for the state at the beginning.
    fn happened(&mut self, _event: Happened, _history: &History) {}

    /// Is called before the event that ends a run, if there is more to say about it.
    #[doc(hidden)]
    fn run_ends(&mut self, _task: TaskKey, _end: RunEnd) {}

    /// Is called when a rented machine comes up, or goes.
    #[doc(hidden)]
    fn rental(&mut self, _time_us: u64, _machine: MachineId, _is_up: bool, _history: &History) {}

    /// Says whether [`Watch::task_ended`] and [`Watch::job_ended`] are to be called.
    fn wants_records(&self) -> bool {
        false
    }

    /// Says whether the job of a [pool](History::nodes) is to be told as a task for each of its processors, on their nodes,
    /// by [`Watch::task_ended`] and [`Watch::task_event`].
    #[doc(hidden)]
    fn wants_processors(&self) -> bool {
        false
    }

    /// Is called after [`Watch::happened`] if records are wanted, with the task's index and the name of its machine.
    #[doc(hidden)]
    fn task_event(&mut self, _event: Happened, _at: (u32, Option<&str>), _history: &History) {}

    /// Is called once for each task that arrived: when it ends for good, or with the replay.
    fn task_ended(&mut self, _record: TaskRecord) {}

    /// Is called once for each job that arrived, after its last task.
    fn job_ended(&mut self, _record: JobRecord) {}

    /// Is called before each scheduling pass, with its time.
    fn passes(&mut self, _time_us: u64) {}

    /// Is asked after each scheduling pass. True ends the replay there.
    fn is_over(&mut self) -> bool {
        false
    }

    /// Is called when a pass takes a task off a machine for another one, or for its discipline or gang.
    fn preempted(&mut self, _task: TaskId, _by: TaskId, _on: MachineId, _history: &History) {}

    /// Says whether [`Watch::cell_sampled`] is to be called.
    fn wants_cell(&self) -> bool {
        false
    }

    /// Is called for each sample, with every machine and task.
    fn cell_sampled(&mut self, _cell: &SampledCell<'_>) {}

    /// Says whether the observer turns the clock of a policy that serves one replay at a time. Then the baseline of
    /// autoscaling comes after the autoscaled replay, and the observer is told of its passes and events too.
    #[doc(hidden)]
    fn follows_baseline(&self) -> bool {
        false
    }

    /// Is called before that.
    #[doc(hidden)]
    fn baseline_begins(&mut self) {}

    /// Is called for each sample. To break ends the replay there.
    fn sampled(&mut self, _point: &Point) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }
}

impl Watch for () {}

/// The cell at a sample.
#[derive(Debug)]
#[non_exhaustive]
pub struct SampledCell<'a> {
    /// The sample.
    pub point: &'a Point,
    /// The machines, and the tasks on them.
    pub snapshot: &'a scheduler::Snapshot<'a>,
    /// The waiting tasks, each with the time at which it began to wait.
    pub waiting: Vec<(TaskId, u64)>,
    /// Stranded milli-cores, bytes and milli-GPUs of each machine.
    pub stranded: Vec<[i64; 3]>,
}

struct Engine<'a, 'w> {
    /// The history with the limits in force, and as submitted.
    history: &'a History,
    original: &'a History,
    /// Tasks that have other limits than `history` and the session know.
    resized: Vec<TaskNumber>,
    /// Time at which this stretch of the history ends.
    end_us: u64,
    options: &'a Options,
    watch: &'w mut dyn Watch,
    session: Session<'a, 'a>,
    /// The id of each version of a task.
    ids: Vec<TaskId>,
    /// The first version of each version's task. A task has its number, here and in the history.
    first_of: Vec<TaskNumber>,
    /// Tasks by the numbers of their first versions. Other entries are not used.
    tasks: Vec<Task>,
    now_us: u64,
    outside_count: usize,
    due: Queue,
    /// Time of the next pass, if one is wanted.
    pass_at: Option<u64>,
    children: BTreeMap<TaskNumber, Children>,
    /// Number of tasks of each family's parent that have not ended.
    parents_left: Vec<u32>,
    stranded: BTreeMap<MachineId, Vec<TaskNumber>>,
    is_up: Vec<bool>,
    /// Whether the state at the beginning is complete.
    has_begun: bool,
    capacity: Load,
    record: Record,
    scenario: Scenario,
    discipline: &'static scheduler::queue::Named,
    pool: Option<Pool>,
    market: renting::Market,
    meter: Option<Box<meter::Meter>>,
    pacing: Option<Box<pace::Pacing>>,
    /// Number of the trace's own decisions that were carried out.
    decision_count: usize,
    /// Whether tasks are on the machines that were chosen for them.
    knows_machines: bool,
    /// Whether jobs and machines are followed for the metrics: not if there is always room, and not
    /// after a checkpoint that has no such past.
    keeps_ledger: bool,
    index: ledger::Index,
    gauge: Gauge,
    /// What the running tasks are charged, as in [`scheduler::Snapshot::charged`].
    charged: [i64; 6],
    drain: finish::Drain,
    dependencies: dependencies::Dependencies,
    /// The hooks of the policy, unless there is always room.
    hooks: Option<&'a Hooks>,
    timeline: Option<Arc<RwLock<Timeline>>>,
    invariants: Option<Box<Invariants<'a>>>,
    watchdog: Watchdog,
    /// Why the replay makes no progress.
    stall: Option<String>,
}

/// The past of a replay.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(from = "released::StoredRecord")]
struct Record {
    /// Time at which the replay began.
    began_us: u64,
    tallies: Bands<Tally>,
    events: EventCounts,
    /// Number of submissions, with the tasks that were there at the beginning, and of ends.
    begun_count: u64,
    ended_count: u64,
    points: Vec<Point>,
    /// The reference task of fragmentation; `None` if no ledger is kept.
    large_task: Option<[i64; 3]>,
    jobs: Jobs,
    /// Number of starts so far.
    start_count: u64,
    /// Whether the discipline has seen a true run time.
    is_oracle: bool,
    /// Number of the timer's moves that were refused, and the first one.
    refused_moves: Option<(u64, String)>,
    /// [`Timeline::finished`] between two stretches.
    finished: Vec<FinishedJob>,
    collectors: Collectors,
    migration: migration::Spent,
    renting: renting::Renting,
    handover: starts::Handover,
    /// Number of turns in the queue that tasks have got.
    turn_count: u64,
    /// Whether the timer is to be asked in this instant.
    is_tick_wanted: bool,
}

/// What has ended when the engine stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// The time in which limits stayed the same.
    Limits,
    Stretch,
    /// The whole replay, because it has drained or the observer says so.
    Replay,
}

impl<'a> Engine<'a, '_> {
    /// Goes through the stretch. `is_whole` says that the history has all that will ever arrive.
    fn run(&mut self, is_whole: bool) -> End {
        // Whole hours and the like on the trace's clock.
        let every_us = self.options.sample_every_us;
        let next_sample = |now_us: u64| (now_us / every_us + 1) * every_us;
        let is_first = self.now_us == self.record.began_us;
        let mut sample_at = if is_first { self.now_us } else { next_sample(self.now_us) };
        let mut review_at = self.next_review();
        let mut tick_at = self.next_tick();
        let mut window_at = self.next_window();
        let is_last = self.end_us >= self.history.end_us;
        let drains = self.scenario.drains && (is_last || is_whole);
        loop {
            if self.must_stop() {
                return End::Replay;
            }
            self.hand_over_room();
            self.update_speeds();
            if self.record.is_tick_wanted {
                tick_at = self.now_us;
            }
            let next = self.next_event();
            let event_at = next.map_or(u64::MAX, |(at, _)| at);
            let pass_at = self.pass_at.unwrap_or(u64::MAX);
            let decide_at = self.next_decision();
            let rent_at = self.record.renting.next_us();
            let timer_at = pass_at.min(rent_at).min(sample_at).min(review_at).min(tick_at);
            let goes_on = drains && !self.is_drained(pass_at.min(decide_at).min(rent_at));
            // Endless tasks run at least to the end of the history.
            let is_idle = self.record.tallies.0.iter().all(|tally| tally.running.count == 0);
            if drains && !goes_on && (is_idle || self.now_us > self.end_us) {
                self.note(Event::Drained);
                break;
            }
            let others_at = timer_at.min(event_at).min(decide_at);
            if !(goes_on && is_last) && others_at.min(window_at) > self.end_us {
                self.advance(self.end_us);
                return End::Stretch;
            }
            if window_at < others_at {
                self.advance(window_at);
                self.close_window();
                window_at = self.next_window();
                if !self.resized.is_empty() {
                    return End::Limits;
                }
            } else if decide_at < event_at && decide_at <= timer_at {
                self.advance(decide_at);
                self.decide();
                if self.scenario.schedulers.is_some() && self.watch.is_over() {
                    break;
                }
            } else if review_at < event_at && review_at <= timer_at {
                self.advance(review_at);
                self.review();
                review_at = self.next_review();
            } else if tick_at < event_at && tick_at <= timer_at {
                self.advance(tick_at);
                self.tick();
                tick_at = self.next_tick();
            } else if rent_at < event_at
                && rent_at <= timer_at
                && (rent_at < pass_at || self.autoscaler_precedes_pass())
            {
                self.advance(rent_at);
                self.provision();
            } else if pass_at < event_at && pass_at <= sample_at {
                self.advance(pass_at);
                self.pass();
                let all = &self.record.collectors;
                if self.watch.is_over()
                    || self.scenario.probe.is_some_and(|it| it.gives_up && it.is_exceeded(all))
                {
                    break;
                }
            } else if sample_at < event_at {
                self.advance(sample_at);
                if self.sample().is_break() {
                    break;
                }
                sample_at = next_sample(sample_at);
            } else if let Some((at, _)) = next {
                self.advance(at);
                self.step();
            }
        }
        if window_at == self.now_us {
            self.close_window();
        }
        End::Replay
    }

    /// Whether the replay makes no progress, or has broken an invariant.
    fn must_stop(&mut self) -> bool {
        if self.watchdog.count_step() {
            let starts = (0..).zip(&self.tasks).filter_map(|(number, task)| {
                let tasks::Phase::Running { since, .. } = task.phase else { return None };
                self.is_finite(number).then_some(since)
            });
            let oldest_us = starts.min();
            let name =
                |task: TaskNumber| self.history.cell.task_name(self.ids[task as usize]).to_string();
            self.stall = self.watchdog.diagnose("a timer", oldest_us, name);
        }
        self.stall.is_some()
            || self.invariants.as_ref().is_some_and(|all| all.violation().is_some())
    }

    /// Returns the time and rank of the next event.
    fn next_event(&self) -> Option<(u64, Rank)> {
        let outside = self.next_outside().map(|outside| (outside.time_us, due::rank(outside)));
        let due = self.due.peek().map(|due| (due.time_us, due.rank()));
        outside.into_iter().chain(due).min()
    }

    fn next_outside(&self) -> Option<&'a Outside> {
        self.history.outside.get(self.outside_count)
    }

    fn step(&mut self) {
        let next = self.next_event();
        match self.next_outside() {
            Some(outside) if next == Some((outside.time_us, due::rank(outside))) => {
                self.outside_count += 1;
                self.happens(outside.what);
            }
            Some(_) | None => {
                if let Some(due) = self.due.pop() {
                    self.falls_due(due);
                }
            }
        }
    }

    /// Lets time pass.
    fn advance(&mut self, to_us: u64) {
        if to_us > self.now_us {
            self.note(Event::InstantEnds { next_us: to_us });
            self.watchdog.clock_moved();
        }
        let warm_us = self.warm_us();
        let us = to_us.saturating_sub(self.now_us.max(warm_us));
        self.now_us = to_us;
        if us > 0 {
            let packing = if self.keeps_ledger { self.packing() } else { [0; 5] };
            let (capacity, charged, clock) = (self.capacity, self.charged, self.clock());
            let state = State { tasks: &self.record.tallies, capacity, charged, packing };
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
        self.note_vacancies();
        let of_machines = self.gauge.read(self.session.snapshot());
        self.pool.as_ref().map_or(of_machines, Pool::packing)
    }

    /// Returns for how many tasks one counts: in a pool for its processors, and else for itself.
    fn weight(&self, task: TaskNumber) -> u64 {
        self.tasks[task as usize].load.count
    }

    fn clock(&self) -> Clock {
        Clock { now_us: self.now_us, warm_us: self.warm_us() }
    }

    /// Tells the collectors of an event.
    fn note(&mut self, event: Event<'_>) {
        let clock = self.clock();
        self.record.collectors.hear(&event, clock);
        if let Some(invariants) = &mut self.invariants {
            invariants.hear(&event, self.now_us);
        }
    }

    fn note_task(&mut self, number: TaskNumber, what: TaskEvent) {
        let Task { band, load, .. } = self.tasks[number as usize];
        self.note(Event::Task { number, band, load, what });
        if self.meter.is_some() && what.wasted_us() > 0 {
            let charge = self.options.accounting.charge(self.history.cell.task(self.id(number)));
            self.note(Event::Wasted { us: what.wasted_us(), charge });
        }
        if self.has_autoscaler() {
            self.tell_autoscaler(number, what);
        }
    }

    /// Returns the time at which the warm-up ends.
    fn warm_us(&self) -> u64 {
        self.record.began_us + self.options.warm_up_us
    }

    fn now_ms(&self) -> u64 {
        self.now_us / 1000
    }

    fn happens(&mut self, what: What) {
        match what {
            What::Kill(task) => self.kill(self.first_of[task as usize]),
            What::Leave(machine) => self.leave(machine, EndCause::MachineFailed),
            What::Join(machine) => self.join(machine),
            What::Resize(from, to) => self.resize(from, to),
            What::Update(from, to) => self.update(self.first_of[from as usize], to),
            What::Submit(task) => self.arrive(task),
        }
    }

    fn falls_due(&mut self, due: Due) {
        let number = due.task;
        if due.what == DueKind::Kill {
            self.kill(self.first_of[number as usize]);
            return;
        }
        if self.tasks[number as usize].stamp != due.stamp {
            return;
        }
        match due.what {
            DueKind::End => self.end_act(number),
            DueKind::Return => self.come_back(number),
            DueKind::Vacated => self.look_for_room(number),
            DueKind::Start => self.start_now(number),
            DueKind::Submits => {
                let ran_us = self.tasks[number as usize].ran_in_all_us(self.now_us);
                self.submit_children(number, ran_us);
                self.foresee_submissions(number);
            }
            DueKind::Kill => {}
        }
    }

    /// Counts an event of a task, and tells the observer.
    fn count(&mut self, task: TaskNumber, kind: TaskEventKind, machine: Option<MachineId>) {
        self.record.events.add_many(kind, self.weight(task));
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
        if self.is_held(task) && !self.options.is_unlimited {
            return;
        }
        if self.session.listens() {
            self.tell(task, kind, machine);
        }
        let version = self.tasks[task as usize].version;
        let event =
            Happened { time_us, task: version, id: self.ids[version as usize], kind, machine };
        self.watch.happened(event, self.history);
        if self.watch.wants_records() {
            self.record_event(task, event);
        }
    }

    fn sample(&mut self) -> ControlFlow<()> {
        let mut point = report::point(
            self.now_us,
            self.history,
            (self.session.snapshot(), self.pool.as_ref()),
            &self.is_up,
            &self.record.tallies,
            self.record.events,
        );
        let packing = self.packing().map(|share| share as f64);
        point.packing = (self.keeps_ledger && self.knows_machines).then(|| Packing::of(packing));
        if self.watch.wants_cell() {
            let waiting = self.tasks.iter().filter_map(|task| {
                let tasks::Phase::Waiting { since } = task.phase else { return None };
                Some((self.ids[task.version as usize], since))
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
