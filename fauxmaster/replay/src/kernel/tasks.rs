//! The table of tasks. Only this file writes a task's phase, and it keeps the totals of each band in step with the phases.

use std::ops::{Index, IndexMut};

use cell::{Band, Host, JobId, MachineId, TaskId, TaskState};
use optimizer_search::objective::Objective;
use serde::{Deserialize, Serialize};
use traces_model::history::{History, TaskNumber};

use super::Setup;
use super::agenda::{EventKind, ExpectedEvent};
use super::pod_budgets::PodBudgets;
use crate::options::NeverRan;
use crate::pool;
use crate::progress::Progress;
use crate::scenario::Start;
use crate::tally::{Bands, CpuAndMemory, Load, Tally};

/// Where a task is in its life.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Phase {
    /// The task has not arrived.
    Absent,
    /// The task never ran in the trace, and is not offered to the policy.
    Held,
    /// The task has waited for a machine since this time.
    Waiting {
        #[serde(alias = "since")]
        since_us: u64,
    },
    /// The task has had a machine since `placed_us`, and has not started yet. The metrics count it as waiting.
    Starting {
        #[serde(alias = "since")]
        since_us: u64,
        placed_us: u64,
        #[serde(alias = "on")]
        machine: MachineId,
        awaits: Awaited,
    },
    /// The current attempt of the task started at this time.
    Running {
        #[serde(alias = "since")]
        since_us: u64,
        #[serde(alias = "on")]
        machine: MachineId,
    },
    /// The task is pinned to a machine that is down.
    Stranded {
        #[serde(alias = "on")]
        machine: MachineId,
    },
    /// The task neither runs nor waits, and may come back.
    Between,
    /// The task has ended for good.
    Gone,
}

/// What a task that has a machine still waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Awaited {
    /// Victims have to leave its room.
    Room,
    /// Other tasks of its gang wait for their room.
    Gang,
    /// The start delay has to pass.
    Delay,
}

/// The state of a task.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Task {
    phase: Phase,
    /// The version of the task that is in force. An update in the trace changes the version, and with it limits and priority.
    pub version: TaskNumber,
    /// The band, which only [`Tasks::set_size`] may change.
    pub band: Band,
    /// The limits, which only [`Tasks::set_size`] may change. In a pool of processors a task counts once per processor.
    pub load: Load,
    /// The machine to which the task is pinned.
    pub home: Option<MachineId>,
    pub progress: Progress,
    /// Increases whenever the events that are expected for the task become void.
    #[serde(alias = "stamp")]
    pub generation: u32,
    /// Whether the replay chose the machine of the current attempt, and not the trace's initial state.
    pub is_placed: bool,
    /// The time of the first submission.
    pub arrived_us: u64,
    /// Whether the task was updated while it neither ran nor waited.
    pub is_changed: bool,
    /// Whether autoscaling has taken the task away until its job needs it again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_spare: bool,
    /// The number of consecutive failures.
    pub failure_count: u32,
    /// The reservation of the current attempt, if reservations follow usage.
    pub reserved: CpuAndMemory,
    /// The serial number of the task's last placement or start.
    #[serde(default)]
    pub start_index: u64,
    /// The serial number of the task's submission, by which it queues under the master's rules.
    #[serde(default)]
    pub turn: u64,
    /// Whether the task waits outside the policy's queue: for its decision time, or for the machine that it is bound to.
    #[serde(default)]
    pub is_undecided: bool,
    /// Whether Omega's schedulers have given up on the task in its current wait.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_abandoned: bool,
    /// Whether the task waits because its machine has failed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_recovering: bool,
    /// The dedicated machine that boots for the task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_to: Option<MachineId>,
    /// Whether the task would have arrived if the jobs that it depends on had ended.
    #[serde(default)]
    pub is_blocked: bool,
    #[serde(default)]
    pub log: TaskLog,
}

/// What the records say about the past of a task.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct TaskLog {
    /// Whether the task was there when the replay began.
    pub is_initial: bool,
    /// The start of the first attempt.
    pub started_us: Option<u64>,
    /// The machine of the last attempt, if it is known.
    pub machine: Option<MachineId>,
    pub waited_us: u64,
    pub lost_us: u64,
    pub preemptions: u32,
    pub evictions: u32,
    /// The evictions after the warm-up.
    #[serde(default)]
    pub measured_evictions: u32,
    /// Whether the last attempt that has ended was preempted.
    #[serde(default)]
    pub is_victim: bool,
    /// In a replay without speeds: the work after the warm-up that ended attempts have kept in the current segment.
    #[serde(default)]
    pub measured_work_us: u64,
    #[serde(default)]
    pub attempt: Attempt,
}

/// How the current or the last attempt of a task began.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Attempt {
    /// When the task began to wait for the attempt, and when it got its machine.
    pub queued_us: u64,
    pub placed_us: u64,
    /// The work that the task had done in its segment before the attempt.
    pub work_before_us: u64,
    /// [`TaskLog::lost_us`] before the attempt.
    pub lost_before_us: u64,
}

impl Task {
    fn absent(version: TaskNumber, band: Band, load: Load, began_us: u64) -> Self {
        Self {
            phase: Phase::Absent,
            version,
            band,
            load,
            home: None,
            progress: Progress::new(),
            generation: 0,
            is_placed: false,
            arrived_us: began_us,
            is_changed: false,
            is_spare: false,
            failure_count: 0,
            reserved: CpuAndMemory::default(),
            start_index: 0,
            turn: 0,
            is_undecided: false,
            is_abandoned: false,
            is_recovering: false,
            bound_to: None,
            is_blocked: false,
            log: TaskLog::default(),
        }
    }

    pub(crate) const fn phase(&self) -> Phase {
        self.phase
    }

    pub(crate) const fn is_running(&self) -> bool {
        matches!(self.phase, Phase::Running { .. })
    }

    /// Whether the task waits for its start, with or without a machine.
    pub(crate) const fn is_waiting(&self) -> bool {
        matches!(self.phase, Phase::Waiting { .. } | Phase::Starting { .. })
    }

    /// Returns the machine on which the task runs or is about to start.
    pub(crate) const fn machine(&self) -> Option<MachineId> {
        let (Phase::Running { machine, .. } | Phase::Starting { machine, .. }) = self.phase else {
            return None;
        };
        Some(machine)
    }

    /// Returns when the task got the machine that it has.
    pub(crate) fn placed_us(&self) -> Option<u64> {
        if let Phase::Starting { placed_us, .. } = self.phase {
            return Some(placed_us);
        }
        self.is_running().then_some(self.log.attempt.placed_us)
    }

    pub(crate) const fn limit(&self) -> CpuAndMemory {
        CpuAndMemory { milli_cpu: self.load.milli_cpu, bytes: self.load.bytes }
    }

    /// Describes the attempt of a task that is about to run.
    pub(super) fn next_attempt(&self, now_us: u64) -> Attempt {
        let mut attempt = Attempt {
            queued_us: now_us,
            placed_us: now_us,
            work_before_us: self.progress.work_done_us(),
            lost_before_us: self.log.lost_us,
        };
        if let Phase::Waiting { since_us } | Phase::Starting { since_us, .. } = self.phase {
            attempt.queued_us = since_us;
        }
        if let Phase::Starting { placed_us, .. } = self.phase {
            attempt.placed_us = placed_us;
        }
        attempt
    }

    /// Returns the length of the current attempt so far; 0 if the task does not run.
    pub(crate) const fn attempt_us(&self, now_us: u64) -> u64 {
        let Phase::Running { since_us, .. } = self.phase else { return 0 };
        now_us - since_us
    }

    /// Returns the running time of all attempts so far.
    pub(crate) const fn ran_in_all_us(&self, now_us: u64) -> u64 {
        self.progress.ran_in_all_us + self.attempt_us(now_us)
    }
}

/// All tasks of a stretch. The number of a task is that of its first version; the entries of later versions only hold their size.
pub(crate) struct Tasks<'a> {
    history: &'a History,
    all: Vec<Task>,
    id_of_version: Vec<TaskId>,
    first_version: Vec<TaskNumber>,
    totals: Bands<Tally>,
    pod_budgets: Option<PodBudgets<'a>>,
    /// The time at which the replay began, if it began with an empty cell.
    empty_start_us: Option<u64>,
    holds_never_ran: bool,
}

impl<'a> Tasks<'a> {
    /// Returns a table in which no task has arrived.
    pub(super) fn new(setup: &Setup<'a>, began_us: u64) -> Self {
        let history = setup.history;
        let objective = Objective::of(&history.cell, setup.options.accounting);
        let worth_of_a_processor = pool::worth_of_a_processor(history);

        let mut all = Vec::with_capacity(history.lives.len());
        for (number, (id, job, task)) in (0..).zip(history.cell.tasks()) {
            let count = worth_of_a_processor.map_or(1, |_| pool::processors(task.limit.cpu).into());
            let load = Load {
                count,
                milli_cpu: task.limit.cpu.0,
                bytes: task.limit.ram.0,
                milli_gpu: task.limit.gpu.total().0,
                worth: worth_of_a_processor
                    .map_or_else(|| objective.worth(id), |worth| worth * count),
            };
            let home = match task.state {
                _ if history.cell.is_daemon(id) => task.only_on,
                TaskState::Running { on: Some(Host::Machine(machine)) } if job.tied_to_machines => {
                    Some(machine)
                }
                TaskState::Running { .. } | TaskState::Pending => None,
            };
            all.push(Task { home, ..Task::absent(number, job.priority.band(), load, began_us) });
        }

        Self {
            history,
            all,
            id_of_version: history.ids(),
            first_version: history.first_versions(),
            totals: Bands::default(),
            pod_budgets: PodBudgets::of(&history.cell),
            empty_start_us: (setup.scenario.start == Start::Empty).then_some(began_us),
            holds_never_ran: setup.options.never_ran == NeverRan::Hold || history.holds_never_ran,
        }
    }

    /// Gives an absent task its state from before a pause.
    pub(super) fn restore(&mut self, number: TaskNumber, task: Task) {
        self.first_version[task.version as usize] = number;
        self.change(number, |absent| *absent = task);
    }

    #[inline]
    pub(super) fn set_phase(&mut self, number: TaskNumber, phase: Phase) {
        assert_ne!(self[number].phase, Phase::Gone, "a task that is gone stays gone");
        self.change(number, |task| task.phase = phase);
    }

    pub(super) fn set_version(&mut self, number: TaskNumber, version: TaskNumber) {
        self.change(number, |task| task.version = version);
    }

    pub(super) fn set_size(&mut self, number: TaskNumber, band: Band, load: Load) {
        self.change(number, |task| {
            task.band = band;
            task.load = load;
        });
    }

    /// Takes a task out of the totals, changes it, and puts it back in.
    fn change(&mut self, number: TaskNumber, change: impl FnOnce(&mut Task)) {
        self.totals[self.all[number as usize].band].initial_waiting -= self.initial_weight(number);
        self.for_totals_of(number, |total, load| *total -= load);
        self.count_for_budgets(number, -1);
        change(&mut self[number]);
        self.count_for_budgets(number, 1);
        self.for_totals_of(number, |total, load| *total += load);
        self.totals[self.all[number as usize].band].initial_waiting += self.initial_weight(number);
    }

    #[inline]
    fn count_for_budgets(&mut self, number: TaskNumber, sign: i64) {
        let task = &self.all[number as usize];
        if let Some(budgets) = &mut self.pod_budgets
            && (task.is_running() || task.is_waiting())
        {
            budgets.count(self.id_of_version[task.version as usize], task.is_running(), sign);
        }
    }

    pub(super) fn pod_budgets(&self) -> Option<&PodBudgets<'a>> {
        self.pod_budgets.as_ref()
    }

    /// Calls `update` for each total that includes a task.
    fn for_totals_of(&mut self, number: TaskNumber, update: impl Fn(&mut Load, Load)) {
        let task = &self.all[number as usize];
        let totals = &mut self.totals[task.band];
        match task.phase {
            Phase::Absent | Phase::Between | Phase::Gone => {}
            Phase::Held | Phase::Stranded { .. } => update(&mut totals.held, task.load),
            Phase::Waiting { .. } | Phase::Starting { .. } => {
                update(&mut totals.waiting, task.load)
            }
            Phase::Running { .. } => {
                update(&mut totals.running, task.load);
                if task.is_placed {
                    update(&mut totals.placed, task.load);
                }
            }
        }
    }

    fn initial_weight(&self, number: TaskNumber) -> u64 {
        if self.waits_initially(number) { self[number].load.count } else { 0 }
    }

    /// Whether a task is still in the wait with which a replay from an empty cell began.
    pub(super) fn waits_initially(&self, number: TaskNumber) -> bool {
        let task = &self[number];
        let (Phase::Waiting { since_us } | Phase::Starting { since_us, .. }) = task.phase else {
            return false;
        };
        Some(since_us) == self.empty_start_us
            && task.log.is_initial
            && task.log.started_us.is_none()
    }

    /// Whether a task is never offered to the policy.
    pub(super) fn is_held(&self, number: TaskNumber) -> bool {
        self.holds_never_ran
            && !self.history.lives[number as usize].has_run
            && self[number].home.is_none()
    }

    /// Whether an expected event is still going to happen.
    pub(crate) fn is_valid(&self, event: &ExpectedEvent) -> bool {
        event.kind == EventKind::Kill || self[event.task].generation == event.generation
    }

    /// Returns the id of the version of a task that is in force.
    pub(crate) fn id(&self, number: TaskNumber) -> TaskId {
        self.id_of_version(self[number].version)
    }

    /// Returns the id of a task if the task waits outside the policy's queue.
    pub(super) fn id_if_undecided(&self, number: TaskNumber) -> Option<TaskId> {
        self[number].is_undecided.then(|| self.id(number))
    }

    pub(super) fn id_of_version(&self, version: TaskNumber) -> TaskId {
        self.id_of_version[version as usize]
    }

    /// Returns the number of the task that has this id in one of its versions.
    #[inline]
    pub(crate) fn number(&self, id: TaskId) -> TaskNumber {
        self.number_of_version(self.history.number(id))
    }

    pub(crate) fn number_of_version(&self, version: TaskNumber) -> TaskNumber {
        self.first_version[version as usize]
    }

    /// Returns the name of a task in messages, such as `web/3`.
    pub(crate) fn name(&self, number: TaskNumber) -> String {
        self.history.cell.task_name(self.id(number)).to_string()
    }

    /// Iterates over the numbers of all entries, without borrowing the table.
    pub(crate) fn numbers(&self) -> impl Iterator<Item = TaskNumber> + use<> {
        (0..).take(self.all.len())
    }

    /// Iterates over the tasks of a job, by their positions.
    pub(crate) fn of_job(&self, job: JobId) -> impl Iterator<Item = TaskNumber> {
        let positions = (0..).take(self.history.cell.job(job).tasks.len());
        positions.map(move |position| self.number(TaskId { job, position }))
    }

    /// Counts the tasks of a job that wait after an eviction.
    pub(crate) fn disrupted_count(&self, job: JobId) -> usize {
        self.of_job(job)
            .filter(|&task| self[task].log.evictions > 0 && self[task].is_waiting())
            .count()
    }

    /// Returns the current number of tasks of an elastic job. Such a job always has its first tasks.
    pub(crate) fn elastic_size(&self, job: JobId) -> u32 {
        let is_member =
            |&task: &TaskNumber| !matches!(self[task].phase, Phase::Absent | Phase::Between);
        self.of_job(job).take_while(is_member).map(|_| 1).sum::<u32>().max(1)
    }

    pub(crate) fn totals(&self) -> &Bands<Tally> {
        &self.totals
    }

    pub(crate) fn any_waiting(&self) -> bool {
        self.totals.0.iter().any(|band| band.waiting.count > 0)
    }

    pub(crate) fn any_running(&self) -> bool {
        self.totals.0.iter().any(|band| band.running.count > 0)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Task> {
        self.all.iter()
    }
}

impl Index<TaskNumber> for Tasks<'_> {
    type Output = Task;

    fn index(&self, number: TaskNumber) -> &Task {
        &self.all[number as usize]
    }
}

impl IndexMut<TaskNumber> for Tasks<'_> {
    fn index_mut(&mut self, number: TaskNumber) -> &mut Task {
        &mut self.all[number as usize]
    }
}
