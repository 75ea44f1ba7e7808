//! Folds the events at time 0 into the cell as it stood when the trace begins.
//!
//! Trap: a task that runs at time 0 has a SUBMIT and a SCHEDULE row, which differ for 28 % of these
//! tasks. The SUBMIT row contains the request as first submitted, the SCHEDULE row the one in
//! force. With the requests of the SCHEDULE rows, the memory of production and monitoring tasks
//! fits on every machine, as Borg promises; with those of the SUBMIT rows it does not. So the
//! SCHEDULE row wins.

use std::collections::HashMap;

use cell::Cell;
use traces_model::error::TraceError;
use traces_model::events::{MachineEvent, MachineEventKind, TaskEvent, TaskEventKind};
use traces_model::examiner::Examiner;
use traces_model::keys::TaskKey;

use super::snapshot::{self, SnapshotMachine, SnapshotTask};

/// The state after the events at time 0 that were applied so far. The maps are only used for
/// lookups, never iterated.
#[derive(Debug, Default)]
pub(super) struct TimeZero {
    machines: Vec<SnapshotMachine>,
    /// Tasks in order of first appearance; `None` for a task that ended at time 0.
    tasks: Vec<Option<SnapshotTask>>,
    positions: HashMap<TaskKey, usize>,
    /// Users' numbers, from 1 in order of first appearance.
    users: HashMap<String, u32>,
}

impl TimeZero {
    /// Applies a machine event, if it is at time 0.
    pub(super) fn apply_machine(&mut self, event: &MachineEvent) {
        if event.time > 0 {
            return;
        }
        let machine = SnapshotMachine {
            place: event.place.clone(),
            id: event.machine,
            platform: event.platform.clone(),
            capacity: event.capacity,
        };
        match event.kind {
            MachineEventKind::Add => self.machines.push(machine),
            MachineEventKind::Remove => self.machines.retain(|other| other.id != machine.id),
            MachineEventKind::Update => {
                if let Some(other) = self.machines.iter_mut().find(|other| other.id == machine.id) {
                    *other = machine;
                }
            }
        }
    }

    /// Applies a task event, if it is at time 0.
    ///
    /// # Errors
    /// If the task is submitted a second time.
    pub(super) fn apply_task(&mut self, event: TaskEvent) -> Result<(), TraceError> {
        if event.time > 0 {
            return Ok(());
        }
        let TaskKey { job, index } = event.task;
        let known = self.positions.get(&event.task).copied();
        let is_alive = known.is_some_and(|position| self.tasks[position].is_some());
        let is_running = match event.kind {
            TaskEventKind::Submit if is_alive => {
                let problem = format!("task {job}/{index} is submitted twice at time 0");
                return Err(event.place.field("task_index", problem));
            }
            TaskEventKind::Submit | TaskEventKind::UpdatePending => false,
            TaskEventKind::Schedule | TaskEventKind::UpdateRunning => true,
            TaskEventKind::Evict
            | TaskEventKind::Fail
            | TaskEventKind::Finish
            | TaskEventKind::Kill
            | TaskEventKind::Lost => {
                if let Some(position) = known {
                    self.tasks[position] = None;
                }
                return Ok(());
            }
        };
        let next_user = u32::try_from(self.users.len() + 1).unwrap_or(u32::MAX);
        let user = event.user.map(|user| *self.users.entry(user).or_insert(next_user));
        let mut task = SnapshotTask {
            place: event.place,
            job,
            index,
            machine: event.machine,
            is_running,
            priority: event.priority,
            user,
            request: event.request,
            different_machines: event.different_machines,
        };
        match known {
            None => {
                self.positions.insert(event.task, self.tasks.len());
                self.tasks.push(Some(task));
            }
            Some(position) => {
                if let Some(earlier) = &self.tasks[position] {
                    task.fill_gaps_from(earlier);
                }
                self.tasks[position] = Some(task);
            }
        }
        Ok(())
    }

    /// Builds the cell.
    pub(super) fn cell(mut self, examiner: &mut Examiner) -> Result<Cell, TraceError> {
        rename_platforms(&mut self.machines);
        let tasks: Vec<SnapshotTask> = self.tasks.into_iter().flatten().collect();
        snapshot::note_waiting(&tasks, examiner);
        snapshot::build("user", self.machines, tasks, examiner)
    }
}

impl SnapshotTask {
    /// Takes the values that this row leaves out from an earlier row of the same task.
    fn fill_gaps_from(&mut self, earlier: &Self) {
        self.request = self.request.or(earlier.request);
        self.different_machines = self.different_machines.or(earlier.different_machines);
        self.machine = self.machine.or(earlier.machine);
        self.user = self.user.or(earlier.user);
    }
}

/// Names platforms A, B, C in ascending order of their smallest CPU capacity; the hash decides
/// between equal ones.
fn rename_platforms(machines: &mut [SnapshotMachine]) {
    let mut smallest: HashMap<&str, cell::MilliCpu> = HashMap::new();
    for machine in &*machines {
        let cpu = machine.capacity.cpu.unwrap_or_default();
        let entry = smallest.entry(&machine.platform).or_insert(cpu);
        *entry = cpu.min(*entry);
    }
    let mut order: Vec<_> =
        smallest.into_iter().map(|(hash, cpu)| (cpu, hash.to_owned())).collect();
    order.sort();
    let names: HashMap<String, String> =
        order.into_iter().zip(platform_names()).map(|((_, hash), name)| (hash, name)).collect();
    for machine in machines {
        if let Some(name) = names.get(&machine.platform) {
            machine.platform.clone_from(name);
        }
    }
}

/// Yields the names A, B, …, Z, A1, B1, …
fn platform_names() -> impl Iterator<Item = String> {
    (0_u32..).flat_map(|round| {
        ('A'..='Z').map(move |letter| match round {
            0 => letter.to_string(),
            _ => format!("{letter}{round}"),
        })
    })
}
