//! The cell as the invariants know it: from the input of the replay and from its events alone.

use std::collections::BTreeSet;
use std::sync::Arc;

use cell::queue::Rack;
use cell::{Job, JobId, Machine, MachineId, Resources, TaskId};
use traces_model::history::{History, TaskNumber};

use crate::metrics::event::{Event, TaskEvent};
use crate::options::Options;
use crate::scenario::Scenario;
use crate::speeds::classes::Classes;
use crate::tally::CpuAndMemory;

/// The input of a replay.
pub(crate) struct Input<'a> {
    /// The history with the limits that are in force.
    pub history: &'a History,
    pub options: &'a Options,
    pub scenario: Scenario,
    /// The table of speeds for this history, if the replay has speeds.
    pub speed_classes: Option<Arc<Classes>>,
    /// Whether each task stands for one processor of a job, and so is not a pod.
    pub has_processor_tasks: bool,
}

/// What the events have said about a task.
#[derive(Clone, Copy, Debug)]
pub(super) struct ObservedTask {
    /// The id of the version that is in force.
    pub id: TaskId,
    /// The machine on which the task runs or is about to start.
    pub machine: Option<MachineId>,
    /// Whether the task was submitted and has not started since.
    pub is_waiting: bool,
    /// Whether the last attempt of the task ended with an eviction.
    pub was_evicted: bool,
    /// The reservation of the current attempt, if it follows usage.
    pub reservation: Option<CpuAndMemory>,
}

/// What the events have said about a machine.
#[derive(Clone, Debug, Default)]
pub(super) struct ObservedMachine {
    pub is_up: bool,
    /// Whether the machine was rented for a single task.
    pub is_dedicated: bool,
    /// The tasks that run or are about to start on the machine.
    pub tasks: Vec<TaskNumber>,
}

/// The tasks and machines of a replay.
pub(super) struct Observed<'a> {
    pub input: Input<'a>,
    pub now_us: u64,
    /// The time of the last submission, start, stop or kill of a task.
    pub last_activity_us: u64,
    pub machines: Vec<ObservedMachine>,
    pub waiting: BTreeSet<TaskNumber>,
    tasks: Vec<ObservedTask>,
    id_of_version: Vec<TaskId>,
    first_version: Vec<TaskNumber>,
}

impl<'a> Observed<'a> {
    /// Returns a cell in which no machine is up and no task has arrived.
    pub(super) fn new(input: Input<'a>) -> Self {
        let history = input.history;
        let id_of_version = history.ids();
        let absent = |&id: &TaskId| ObservedTask {
            id,
            machine: None,
            is_waiting: false,
            was_evicted: false,
            reservation: None,
        };
        Self {
            input,
            now_us: history.begin_us,
            last_activity_us: history.begin_us,
            machines: vec![ObservedMachine::default(); history.cell.machines.len()],
            waiting: BTreeSet::new(),
            tasks: id_of_version.iter().map(absent).collect(),
            id_of_version,
            first_version: history.first_versions(),
        }
    }

    /// Applies an event.
    pub(super) fn follow(&mut self, event: &Event<'_>, now_us: u64) {
        self.now_us = now_us;
        match *event {
            Event::Task { number, what, .. } => self.follow_task(number, what),
            Event::MachineUp { machine, is_dedicated } => {
                let machine = &mut self.machines[machine.index()];
                machine.is_up = true;
                machine.is_dedicated = is_dedicated;
            }
            Event::MachineDown(machine) => self.machines[machine.index()].is_up = false,
            _ => {}
        }
    }

    fn follow_task(&mut self, number: TaskNumber, what: TaskEvent) {
        let task = &mut self.tasks[number as usize];
        match what {
            TaskEvent::Updated { version } | TaskEvent::Restored { version } => {
                task.id = self.id_of_version[version as usize];
                task.reservation = None;
            }
            TaskEvent::Reserved(reservation) => task.reservation = Some(reservation),
            TaskEvent::Assigned { machine, .. } => self.set_machine(number, Some(machine)),
            TaskEvent::Unassigned => self.set_machine(number, None),
            TaskEvent::Submitted => self.set_waiting(number, true),
            TaskEvent::Started | TaskEvent::KilledWaiting => self.set_waiting(number, false),
            TaskEvent::Stopped { cause, .. } => {
                task.was_evicted = cause.is_eviction();
                self.set_machine(number, None);
                self.set_waiting(number, false);
            }
            _ => {}
        }
    }

    fn set_waiting(&mut self, number: TaskNumber, is_waiting: bool) {
        self.last_activity_us = self.now_us;
        self.tasks[number as usize].is_waiting = is_waiting;
        if is_waiting {
            self.waiting.insert(number);
        } else {
            self.waiting.remove(&number);
        }
    }

    fn set_machine(&mut self, number: TaskNumber, machine: Option<MachineId>) {
        let task = &mut self.tasks[number as usize];
        task.reservation = None;
        if let Some(old) = std::mem::replace(&mut task.machine, machine) {
            self.machines[old.index()].tasks.retain(|&other| other != number);
        }
        if let Some(new) = machine {
            self.machines[new.index()].tasks.push(number);
        }
    }

    pub(super) fn task(&self, number: TaskNumber) -> &ObservedTask {
        &self.tasks[number as usize]
    }

    pub(super) fn job_of(&self, number: TaskNumber) -> &'a Job {
        self.input.history.cell.job(self.task(number).id.job)
    }

    pub(super) fn machine(&self, machine: MachineId) -> &'a Machine {
        self.input.history.cell.machine(machine)
    }

    pub(super) fn name(&self, number: TaskNumber) -> String {
        self.input.history.cell.task_name(self.task(number).id).to_string()
    }

    /// Iterates over the tasks whose current version belongs to a job.
    pub(super) fn tasks_of(&self, job: JobId) -> impl Iterator<Item = TaskNumber> {
        let history = self.input.history;
        (0..).take(history.cell.job(job).tasks.len()).filter_map(move |position| {
            let id = TaskId { job, position };
            let number = self.first_version[history.number(id) as usize];
            (self.task(number).id == id).then_some(number)
        })
    }

    pub(super) fn limit(&self, number: TaskNumber) -> Resources {
        self.input.history.cell.task(self.task(number).id).limit
    }

    /// Whether a job is a gang that has to run in a single rack.
    pub(super) fn needs_one_rack(&self, job: JobId) -> bool {
        let Input { history, scenario, speed_classes, .. } = &self.input;
        let own_rule = history.terms(job).and_then(|terms| terms.gang_rack);
        let has_no_speed_across_racks = speed_classes
            .as_ref()
            .is_some_and(|classes| classes.of(TaskId { job, position: 0 }, None).needs_rack());
        history.is_gang(job)
            && (scenario.queueing.rack.or(own_rule) == Some(Rack::Required)
                || has_no_speed_across_racks)
    }

    /// Whether the policy has one of these hooks.
    pub(super) fn has_hook(&self, names: &[&str]) -> bool {
        self.input.options.policy.hooks().is_some_and(|hooks| hooks.first_of(names).is_some())
    }

    /// Returns how many tasks like this one an empty machine certainly holds: by their limits, and with whole GPUs.
    pub(super) fn copies_on(&self, number: TaskNumber, machine: &Machine) -> u64 {
        let job = self.job_of(number);
        // Whether a pod fits also depends on taints, daemons and other pods.
        if self.input.history.cell.kube.is_some()
            || !job.constraints.iter().all(|constraint| constraint.allows(&machine.attributes))
        {
            return 0;
        }

        let limit = self.limit(number);
        let capacity = &machine.capacity;
        let counts = [
            capacity.cpu.0.checked_div(limit.cpu.0),
            capacity.ram.0.checked_div(limit.ram.0),
            capacity.disk.and_then(|disk| disk.0.checked_div(limit.disk.0)),
            u64::from(capacity.gpu_count).checked_div(limit.gpu.count.into()),
            (job.different_machines || !job.ports.is_empty()).then_some(1),
        ];
        counts.into_iter().flatten().fold(cell::kube::PODS_DEFAULT.unsigned_abs(), u64::min)
    }
}
