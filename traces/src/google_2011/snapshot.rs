//! Builds the cell at one moment, for both of Google's readers.
//!
//! In: machines and tasks by the trace's ids. Out: a [`Cell`] with its tasks sorted by job id and
//! index.
//!
//! Trap: at time 0, two jobs have tasks of two priorities (90 and 80 tasks at 9, 3000 each at 1). A
//! [`Job`] has one priority, so such a job is read as one job for each priority: the first keeps
//! the name, the others are called `JOB.pPRIORITY`. Raising or lowering tasks to one priority would
//! move 3 % of the running tasks into another band.

use std::collections::{BTreeSet, HashMap};

use cell::{
    Attributes, Capacity, Cell, Host, Job, JobKind, Machine, MachineId, Task, TaskState, UserId,
};
use traces_model::error::TraceError;
use traces_model::events::PLATFORM;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;
use traces_model::scale::{self, Amounts};
use warnings::Counted;

/// A machine at the moment of the snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SnapshotMachine {
    pub(super) place: Place,
    pub(super) id: u64,
    pub(super) platform: String,
    pub(super) capacity: Amounts,
}

/// A task at the moment of the snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SnapshotTask {
    pub(super) place: Place,
    pub(super) job: u64,
    pub(super) index: u32,
    pub(super) machine: Option<u64>,
    pub(super) is_running: bool,
    /// Priority in the trace's own numbers, 0..=11.
    pub(super) priority: u8,
    /// The user's number, from 1; `None` if missing.
    pub(super) user: Option<u32>,
    pub(super) request: Amounts,
    pub(super) different_machines: Option<bool>,
}

/// Number of the user of jobs whose rows name no user. The trace's own users begin at 1.
const NOBODY: u32 = 0;

/// Reports pending tasks, which a packing from scratch leaves out, to the doctor.
pub(super) fn note_waiting(tasks: &[SnapshotTask], examiner: &mut Examiner) {
    for SnapshotTask { place, job, index, .. } in tasks.iter().filter(|task| !task.is_running) {
        examiner.remark(FindingKind::WaitingTask, Counted::WaitingTasks, place, || {
            format!("task {job}/{index}")
        });
    }
}

/// Builds the cell of these machines and tasks. `user_field` is the trace's name for the user
/// column.
pub(super) fn build(
    user_field: &str,
    machines: Vec<SnapshotMachine>,
    mut tasks: Vec<SnapshotTask>,
    examiner: &mut Examiner,
) -> Result<Cell, TraceError> {
    let mut builder =
        Builder { cell: Cell::default(), machine_ids: HashMap::new(), users: HashMap::new() };
    for machine in machines {
        if machine.capacity.cpu.is_none() || machine.capacity.ram.is_none() {
            examiner.note(FindingKind::MissingCapacity, &machine.place, || {
                let missing = match (machine.capacity.cpu, machine.capacity.ram) {
                    (None, None) => "CPU and memory",
                    (None, Some(_)) => "CPU",
                    _ => "memory",
                };
                format!("machine {} does not state its {missing}: taken as 0", machine.id)
            });
        }
        let added = builder.add_machine(machine);
        examiner.skip_if_lenient(added)?;
    }
    // The sort is stable: if a task occurs twice, the later row is the one reported as wrong.
    tasks.sort_by_key(|task| (task.job, task.index));
    for tasks in tasks.chunk_by(|a, b| a.job == b.job) {
        builder.add_job(user_field, tasks, examiner)?;
    }
    Ok(builder.cell)
}

/// A cell that is being built. The maps are only used for lookups, never iterated.
struct Builder {
    cell: Cell,
    machine_ids: HashMap<u64, MachineId>,
    users: HashMap<u32, UserId>,
}

impl Builder {
    fn add_machine(&mut self, machine: SnapshotMachine) -> Result<(), TraceError> {
        let id = MachineId::from_index(self.cell.machines.len());
        if self.machine_ids.contains_key(&machine.id) {
            let problem = format!("machine {} is there twice", machine.id);
            return Err(machine.place.field("machine_id", problem));
        }
        self.machine_ids.insert(machine.id, id);
        self.cell.machines.push(self::machine(machine.id, machine.platform, machine.capacity));
        Ok(())
    }

    /// Adds all tasks of one job, sorted by index.
    fn add_job(
        &mut self,
        user_field: &str,
        tasks: &[SnapshotTask],
        examiner: &mut Examiner,
    ) -> Result<(), TraceError> {
        let first = &tasks[0];
        let owner = tasks.iter().find_map(|task| task.user);
        if owner.is_none() {
            examiner.note(FindingKind::ImputedValue, &first.place, || {
                format!("job {} has no user: taken as user-{NOBODY}", first.job)
            });
        }
        let mut last_index = None;
        let mut parts: Vec<(u8, Vec<Task>)> = Vec::new();
        for task in tasks {
            let checked = check_task(user_field, owner, task, last_index);
            if examiner.skip_if_lenient(checked)?.is_none() {
                continue;
            }
            last_index = Some(task.index);
            let part = match parts.iter_mut().find(|(priority, _)| *priority == task.priority) {
                Some((_, part)) => part,
                None => {
                    parts.push((task.priority, Vec::new()));
                    &mut parts.last_mut().expect("just pushed").1
                }
            };
            if !task.request.is_complete_request() {
                examiner.note(FindingKind::ImputedValue, &task.place, || {
                    format!(
                        "task {}/{} has an incomplete request: missing amounts are taken as 0",
                        task.job, task.index
                    )
                });
            }
            let state = self.state(task, examiner);
            let limit = task.request.limit();
            part.push(Task { state, ..Task::new(task.index, limit) });
        }
        let different_machines = tasks.iter().any(|task| task.different_machines == Some(true));
        if different_machines && tasks.iter().any(|task| task.different_machines == Some(false)) {
            examiner.note(FindingKind::MixedFlag, &first.place, || format!("job {}", first.job));
        }
        if parts.len() > 1 {
            examiner.note(FindingKind::SplitJob, &first.place, || {
                let priorities: Vec<String> = parts.iter().map(|(p, _)| p.to_string()).collect();
                format!("job {} has tasks of priority {}", first.job, priorities.join(", "))
            });
        }
        let next_user = UserId::from_index(self.cell.users.len());
        let owner = owner.unwrap_or(NOBODY);
        let user = *self.users.entry(owner).or_insert(next_user);
        if user == next_user {
            self.cell.users.push(format!("user-{owner}"));
        }
        for (part_index, (priority, tasks)) in parts.into_iter().enumerate() {
            self.cell.jobs.push(Job {
                name: match part_index {
                    0 => first.job.to_string(),
                    _ => format!("{}.p{priority}", first.job),
                },
                kind: JobKind::Job,
                user,
                priority: scale::priority(priority),
                constraints: Vec::new(),
                different_machines,
                spread: Vec::new(),
                packages: BTreeSet::new(),
                ports: Vec::new(),
                alloc_set: None,
                tied_to_machines: priority == scale::PRIORITY_MONITORING,
                max_disrupted: None,
                service: None,
                tasks: tasks.into(),
            });
        }
        Ok(())
    }

    fn state(&self, task: &SnapshotTask, examiner: &mut Examiner) -> TaskState {
        if !task.is_running {
            return TaskState::Pending;
        }
        let id = task.machine.and_then(|machine| self.machine_ids.get(&machine));
        if id.is_none() {
            examiner.note(FindingKind::OrphanMachine, &task.place, || match task.machine {
                Some(machine) => format!("task {}/{} runs on {machine}", task.job, task.index),
                None => format!("task {}/{} runs on no machine", task.job, task.index),
            });
        }
        TaskState::Running { on: id.map(|id| Host::Machine(*id)) }
    }
}

/// Makes a machine. Missing capacities are zero.
pub(super) fn machine(id: u64, platform: String, capacity: Amounts) -> Machine {
    Machine {
        name: id.to_string(),
        capacity: Capacity {
            cpu: capacity.cpu.unwrap_or_default(),
            ram: capacity.ram.unwrap_or_default(),
            disk: None, // the trace does not say
            gpu_count: 0,
        },
        attributes: Some((PLATFORM.to_owned(), platform))
            .filter(|(_, platform)| !platform.is_empty())
            .into_iter()
            .collect::<Attributes>(),
        ..Machine::default()
    }
}

fn check_task(
    user_field: &str,
    owner: Option<u32>,
    task: &SnapshotTask,
    last_index: Option<u32>,
) -> Result<(), TraceError> {
    let SnapshotTask { job, index, place, .. } = task;
    if last_index == Some(*index) {
        return Err(place.field("task_index", format!("task {job}/{index} is there twice")));
    }
    if task.user.is_some() && task.user != owner {
        let problem = format!("task {job}/{index} has another user than its job's first task");
        return Err(place.field(user_field, problem));
    }
    Ok(())
}
