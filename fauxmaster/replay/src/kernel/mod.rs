//! The kernel of a replay: the only owner of the cell's state. It knows no controller.
//!
//! Three things change that state: an entry of the agenda, a decision of the scheduler, and a controller's command.
//!
//! | modules | job |
//! |---|---|
//! | `setup` | the input, which does not change |
//! | `agenda`, `tasks`, `machines`, `handover`, `pod_budgets`, `relations`, `work` | the state; each is a type that knows no kernel |
//! | `command`, `apply`, `checks`, `view` | the interface to controllers |
//! | `transitions` | the changes of state |
//! | `usage` | what a task uses at a time |
//! | `session`, `timeline`, `services`, `progress_usage`, `stakes` | what the scheduler and its hooks are told |
//! | `books` | events, records, samples and the report, which change no decision |
//! | `begin`, `pause`, `saved` | the first state, and the state between two stretches |
//!
//! An *attempt* is one run of a task on one machine. A *segment* is a part of a task's life that the trace ends with a finish
//! or a failure, and may take several attempts; the `traces` crate calls it an act.

pub(crate) mod agenda;
mod apply;
mod begin;
pub(crate) mod books;
pub(crate) mod checks;
pub(crate) mod command;
pub(crate) mod handover;
pub(crate) mod machines;
mod pause;
mod pod_budgets;
mod progress_usage;
mod relations;
pub(crate) mod saved;
mod services;
mod session;
mod setup;
mod stakes;
pub(crate) mod tasks;
mod timeline;
mod transitions;
mod usage;
pub(crate) mod view;
pub(crate) mod work;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use cell::{JobId, MachineId, TaskId};
use scheduler::own::view::FinishedJob;
use scheduler::{Session, Snapshot};
use serde::{Deserialize, Serialize};
use traces_model::history::{TaskNumber, What};
use traces_model::sample::EventCounts;
use warnings::Problem;

use self::agenda::{Agenda, Entry, EventKind, ExpectedEvent, Item, Moment, Timer};
use self::books::Books;
use self::books::job_log::Jobs;
use self::handover::Handover;
use self::machines::Machines;
use self::relations::{Dependencies, Families};
use self::services::PastUsage;
pub(crate) use self::setup::Setup;
use self::stakes::SharedStakes;
use self::tasks::Tasks;
use self::timeline::HookTimeline;
use self::view::Notice;
use self::work::WorkCounter;
use crate::harm::Counted;
use crate::metrics::collectors::Collectors;
use crate::metrics::packing::LargeTask;
use crate::records::EndCause;
use crate::report::Point;
use crate::watchdog::{FUTILE_ROUNDS_MAX, Watchdog};

/// The cell during one stretch of a replay.
pub(crate) struct Kernel<'a, 'w> {
    setup: Setup<'a>,
    now_us: u64,
    /// Whether the tasks that are there at the beginning have all been entered.
    has_begun: bool,
    agenda: Agenda<'a>,
    /// The number of the trace's own decisions that have been carried out.
    decision_count: usize,

    tasks: Tasks<'a>,
    /// The work counter of each task; empty unless the replay has speeds.
    work: Vec<WorkCounter>,
    dependencies: Dependencies,
    families: Families,
    machines: Machines<'a>,
    /// The pinned tasks that wait for each machine that is down.
    stranded: BTreeMap<MachineId, Vec<TaskNumber>>,
    /// The number of each job's tasks that have migrated in this instant.
    moved_now: BTreeMap<JobId, usize>,

    session: Session<'a, 'a>,
    /// The tasks that have other limits than the session knows.
    resized: Vec<TaskNumber>,
    /// `None` unless hooks or the rule of preemption read it.
    timeline: Option<HookTimeline>,
    past_usage: Option<Arc<PastUsage>>,
    /// `None` unless the scheduler reads them.
    stakes: Option<Arc<SharedStakes>>,

    /// The notices that the controllers have not heard yet.
    notices: VecDeque<Notice>,
    watchdog: Watchdog,
    books: Books<'a, 'w>,
    record: Record,
}

/// The part of the kernel that goes from stretch to stretch unchanged, because it has no numbers of tasks.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Record {
    /// The time at which the replay began.
    pub began_us: u64,
    /// The last values of [`Task::start_index`](tasks::Task::start_index) and [`Task::turn`](tasks::Task::turn).
    pub start_count: u64,
    pub turn_count: u64,
    pub handover: Handover,
    /// The rounds of voluntary disruptions in a drain since a task last ended for good.
    pub futile_round_count: u32,
    /// Whether the policy or the discipline has seen a true run time.
    pub is_oracle: bool,
    /// The finished jobs that hooks see. During a stretch the timeline has them.
    pub finished: Vec<FinishedJob>,

    /// The events of tasks since the beginning, by their kinds in a trace.
    pub events: EventCounts,
    /// The number of submissions, including the initial tasks.
    pub begun_count: u64,
    /// The number of events that ended a submission.
    pub ended_count: u64,
    pub points: Vec<Point>,
    /// The reference task of fragmentation; `None` if no ledger is kept.
    pub large_task: Option<LargeTask>,
    /// The time up to which usage has been added up, and the windows that are counted, by row.
    #[serde(default)]
    pub usage_read_us: u64,
    #[serde(default)]
    pub counted_windows: BTreeMap<usize, Counted>,

    pub jobs: Jobs,
    pub collectors: Collectors,
    /// The collectors as they were at [`Scenario::averages_end_us`](crate::Scenario), once that time has come.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_end_of_averages: Option<Box<Collectors>>,
    /// The number of submissions that were not the first of their task.
    #[serde(default)]
    pub requeued_count: u64,
}

/// What anybody may read.
impl<'a> Kernel<'a, '_> {
    pub(crate) fn setup(&self) -> &Setup<'a> {
        &self.setup
    }

    pub(crate) fn now_us(&self) -> u64 {
        self.now_us
    }

    fn now_ms(&self) -> u64 {
        self.now_us / 1000
    }

    pub(crate) fn began_us(&self) -> u64 {
        self.record.began_us
    }

    pub(crate) fn agenda(&self) -> &Agenda<'a> {
        &self.agenda
    }

    pub(crate) fn tasks(&self) -> &Tasks<'a> {
        &self.tasks
    }

    pub(crate) fn machines(&self) -> &Machines<'a> {
        &self.machines
    }

    pub(crate) fn session(&self) -> &Session<'a, 'a> {
        &self.session
    }

    pub(crate) fn snapshot(&self) -> &Snapshot<'a> {
        self.session.snapshot()
    }

    pub(crate) fn collectors(&self) -> &Collectors {
        &self.record.collectors
    }

    /// Iterates over the tasks that run or are about to start on a machine.
    pub(crate) fn tasks_on(&self, machine: MachineId) -> impl Iterator<Item = TaskNumber> {
        self.snapshot().tasks_on(machine.index()).iter().map(|&id| self.tasks.number(id))
    }

    /// Iterates over the tasks on a machine that are not daemons of a Kubernetes cluster.
    pub(crate) fn workload_on(&self, machine: MachineId) -> impl Iterator<Item = TaskNumber> {
        self.snapshot().workload_on(machine.index()).map(|id| self.tasks.number(id))
    }

    /// Returns the GPU devices of a task, one bit each.
    pub(crate) fn gpu_devices(&self, id: TaskId) -> u16 {
        self.snapshot().placement(id).map_or(0, |placement| placement.gpu_devices)
    }

    /// Returns the work counter of a task, if the replay has speeds.
    pub(crate) fn work_of(&self, number: TaskNumber) -> Option<&WorkCounter> {
        self.work.get(number as usize)
    }

    /// Whether a task submits other tasks, or ends them by its own end.
    pub(crate) fn is_parent(&self, number: TaskNumber) -> bool {
        self.setup.life(number).parent_in.is_some() || self.families.has_children(number)
    }

    /// Whether limits have changed, so that the kernel has to be saved and resumed with a new session.
    pub(crate) fn has_new_limits(&self) -> bool {
        !self.resized.is_empty()
    }

    /// Whether a drain has switched voluntary disruptions off, because they kept the last tasks from ending.
    pub(crate) fn disruptions_are_off(&self) -> bool {
        self.record.futile_round_count >= FUTILE_ROUNDS_MAX
    }

    fn reservations_follow_usage(&self) -> bool {
        self.setup.options.reclaim.is_some() && self.session.reclaims()
    }
}

/// What the engine calls, apart from scheduling and commands.
impl Kernel<'_, '_> {
    /// Lets time pass up to the first entry of the agenda, and removes that entry.
    pub(crate) fn advance_to(&mut self, first: &Entry) {
        self.agenda.remove_first(first);
        self.advance(first.time_us);
    }

    fn set_clock(&mut self, now_us: u64) {
        self.now_us = now_us;
        self.session.advance(self.now_ms());
        if let Some(usage) = &self.past_usage {
            usage.set_time(now_us);
        }
        if let Some(stakes) = &self.stakes {
            stakes.set_time(now_us);
        }
    }

    /// Lets time pass in which nothing happens.
    pub(crate) fn advance(&mut self, to_us: u64) {
        if let Some(end_us) = self.setup.scenario.averages_end_us
            && (self.now_us + 1..=to_us).contains(&end_us)
        {
            self.move_clock(end_us);
            self.end_averages();
        }
        self.move_clock(to_us);
    }

    fn move_clock(&mut self, to_us: u64) {
        if to_us > self.now_us {
            self.count_time_until(to_us);
            self.watchdog.clock_moved();
            self.moved_now.clear();
        }
        self.set_clock(to_us);
        if let Some(timeline) = &self.timeline {
            timeline.set_time(to_us);
        }
    }

    pub(crate) fn on_trace_event(&mut self, event: What) {
        match event {
            What::Kill(task) => self.kill(self.tasks.number_of_version(task)),
            What::Leave(machine) => {
                // The trace decides when the machine is back.
                self.machines.cancel_repair(machine);
                self.leave(machine, EndCause::MachineFailed);
            }
            What::Join(machine) => self.join(machine),
            What::Resize(old, new) => self.change_capacity(old, new),
            What::Update(old, new) => self.update(self.tasks.number_of_version(old), new),
            What::Submit(task) => self.arrive(task),
        }
    }

    pub(crate) fn on_expected_event(&mut self, event: ExpectedEvent) {
        if !self.tasks.is_valid(&event) {
            return;
        }
        match event.kind {
            EventKind::End => self.end_segment(event.task),
            EventKind::Kill => self.kill(self.tasks.number_of_version(event.task)),
            EventKind::Return => self.come_back(event.task),
            EventKind::Vacated => self.look_for_room(event.task),
            EventKind::Start => self.start(event.task),
            EventKind::Submits => {
                self.submit_children(event.task, self.tasks[event.task].ran_in_all_us(self.now_us));
                self.expect_next_child(event.task);
            }
        }
    }

    /// Completes a step of the engine, so that the first entry of the agenda is what happens next.
    pub(crate) fn settle(&mut self) {
        self.hand_over_room();
        self.show_rentals();
        self.set_decision_timer();
        self.agenda.prune(|event| self.tasks.is_valid(event));
    }

    pub(crate) fn set_controller_timer(&mut self, position: usize, due: Option<Moment>) {
        self.agenda.set_timer(Timer::Controller(position), due);
    }

    pub(crate) fn next_notice(&mut self) -> Option<Notice> {
        self.notices.pop_front()
    }

    pub(crate) fn watchdog(&self) -> &Watchdog {
        &self.watchdog
    }

    /// Goes on with the watchdog of the kernel that this one replaces after a change of limits.
    pub(crate) fn inherit_watchdog(&mut self, watchdog: Watchdog) {
        self.watchdog = watchdog;
    }

    /// Counts a step of the engine, and returns the cause if the replay makes no progress.
    pub(crate) fn check_progress(&mut self, step: Item) -> Option<Problem> {
        if !self.watchdog.count_step() {
            return None;
        }
        let finite = self.tasks.numbers().filter(|&task| self.setup.is_finite(task));
        let oldest_start_us =
            finite.map(|task| self.now_us - self.tasks[task].attempt_us(self.now_us)).min();
        self.watchdog.diagnose(step.describe(), oldest_start_us, |task| self.tasks.name(task))
    }
}

/// What the transitions share.
impl Kernel<'_, '_> {
    /// Adds an event for the current generation of a task to the agenda.
    fn expect(&mut self, task: TaskNumber, kind: EventKind, time_us: u64) {
        self.agenda.expect(ExpectedEvent {
            time_us,
            kind,
            task,
            generation: self.tasks[task].generation,
        });
    }

    fn notify(&mut self, notice: Notice) {
        self.notices.push_back(notice);
    }

    /// Counts a round of voluntary disruptions towards [`Kernel::disruptions_are_off`].
    fn count_disruption_round(&mut self) {
        if self.now_us > self.setup.history.end_us {
            self.record.futile_round_count += 1;
        }
    }

    /// Shows the policy the current state of a task that waits or runs.
    fn show(&self, number: TaskNumber) {
        if let Some(timeline) = &self.timeline {
            timeline.show_task(&self.setup, &self.tasks, number, self.work_of(number));
            if let Some(clock) = self.usage_clock(number) {
                timeline.show_usage_clock(self.setup.life(number).key, clock);
            }
        }
        if let Some(usage) = self.past_usage.as_ref().and_then(|usage| usage.by_progress.as_ref())
            && let Some(clock) = self.clock_of_past_usage(number)
        {
            usage.show(self.tasks.id(number), self.setup.life(number).key, clock);
        }
        if let Some(stakes) = &self.stakes {
            stakes.show(&self.setup, &self.tasks, number, self.work_of(number));
        }
    }

    /// Hides a task from the policy that neither waits nor runs any more.
    fn hide(&self, number: TaskNumber) {
        if let Some(timeline) = &self.timeline {
            timeline.hide_task(self.tasks.id(number), self.setup.life(number).key);
        }
        if let Some(stakes) = &self.stakes {
            stakes.hide(self.tasks.id(number));
        }
    }

    fn show_rentals(&mut self) {
        if let Some(timeline) = &mut self.timeline {
            timeline.show_machines(&self.machines, self.now_us);
        }
    }
}
