//! Checks that each event of the tables is possible after the ones before it.
//!
//! In: all machine events and task events, in the order of their tables. Out: findings. The audit
//! never changes an event and never stops: an impossible event is counted, and then taken as true.

use foldhash::{HashMap, HashSet};
use traces_model::events::{MachineEvent, MachineEventKind, TaskEvent, TaskEventKind};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::keys::{TaskKey, TimeUs};

use super::fields;

/// A stage in the life of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Pending,
    Running,
    Dead,
}

const PHASES: [Option<Phase>; 4] =
    [None, Some(Phase::Pending), Some(Phase::Running), Some(Phase::Dead)];
const BLOCK_LENGTH: u32 = 64;

/// Returns the key of a task's block, and the position of its bits there.
const fn bits_of(task: TaskKey) -> ((u64, u32), u32) {
    ((task.job, task.index / BLOCK_LENGTH), task.index % BLOCK_LENGTH * 2)
}

/// The state after the events so far. The maps and sets are only used for lookups, never iterated.
#[derive(Debug)]
pub(super) struct Audit {
    machines: HashSet<u64>,
    /// Two bits for each task, its position in [`PHASES`], by job and block of [`BLOCK_LENGTH`] indexes. A map of single
    /// tasks would not fit the processor's caches.
    phases: HashMap<(u64, u32), u128>,
}

impl Audit {
    /// Checks the machine events, in the order of their table.
    pub(super) fn new(machine_events: &[MachineEvent], examiner: &mut Examiner) -> Self {
        let mut machines = HashSet::default();
        let mut last_time = 0;
        for event in machine_events {
            check_machine(event, &mut machines, last_time, examiner);
            last_time = event.time;
        }
        Self { machines: HashSet::default(), phases: HashMap::default() }
    }

    /// Returns a task's phase after the events so far; `None` before its first event.
    pub(super) fn phase(&self, task: TaskKey) -> Option<Phase> {
        let (key, at) = bits_of(task);
        PHASES[(self.phases.get(&key)? >> at & 3) as usize]
    }

    /// Sets a task's phase, and returns the one before.
    fn enter(&mut self, task: TaskKey, phase: Phase) -> Option<Phase> {
        let (key, at) = bits_of(task);
        let block = self.phases.entry(key).or_default();
        let before = PHASES[(*block >> at & 3) as usize];
        *block = *block & !(3 << at) | (phase as u128 + 1) << at;
        before
    }

    /// Checks the next task event.
    pub(super) fn check_task(&mut self, event: &TaskEvent, examiner: &mut Examiner) {
        let TaskKey { job, index } = event.task;
        let place = &event.place;
        if event.is_imputed {
            examiner.note(FindingKind::ImputedRow, place, || format!("task {job}/{index}"));
        }
        if !event.request.is_complete_request() {
            examiner.note(FindingKind::MissingValue, place, || {
                format!("request of task {job}/{index}")
            });
        }
        fields::note_clipped(event.request, place, &format_args!("task {job}/{index}"), examiner);
        match self.enter(event.task, after(event.kind)) {
            None if event.kind != TaskEventKind::Submit => {
                examiner.note(FindingKind::OrphanTask, place, || {
                    format!("{:?} of task {job}/{index}", event.kind)
                });
            }
            Some(phase) if !allows(phase, event.kind) => {
                examiner.note(FindingKind::ImpossibleEvent, place, || {
                    format!("{:?} of task {job}/{index}, which is {phase:?}", event.kind)
                });
            }
            None | Some(_) => {}
        }
        // For tasks that run at time 0, `snapshot` reports machines that are not in the cell.
        if event.kind == TaskEventKind::Schedule && event.time > 0 {
            let is_there = event.machine.is_some_and(|machine| self.machines.contains(&machine));
            if !is_there {
                examiner.note(FindingKind::OrphanMachine, place, || {
                    format!("task {job}/{index} is scheduled on {:?}", event.machine)
                });
            }
        }
    }

    /// Follows a machine event, in the order of time.
    pub(super) fn apply_machine(&mut self, event: &MachineEvent) {
        match event.kind {
            MachineEventKind::Add | MachineEventKind::Update => {
                self.machines.insert(event.machine);
            }
            MachineEventKind::Remove => {
                self.machines.remove(&event.machine);
            }
        }
    }
}

fn check_machine(
    event: &MachineEvent,
    machines: &mut HashSet<u64>,
    last_time: TimeUs,
    examiner: &mut Examiner,
) {
    let MachineEvent { place, machine, capacity, .. } = event;
    if event.time < last_time {
        examiner.note(FindingKind::TimeReversal, place, || {
            format!("time {} after {last_time}", event.time)
        });
    }
    if capacity.cpu.is_none() || capacity.ram.is_none() {
        examiner
            .note(FindingKind::MissingValue, place, || format!("capacity of machine {machine}"));
    }
    fields::note_clipped(*capacity, place, &format_args!("machine {machine}"), examiner);
    let is_expected = match event.kind {
        MachineEventKind::Add => machines.insert(*machine),
        MachineEventKind::Remove => machines.remove(machine),
        MachineEventKind::Update => !machines.insert(*machine),
    };
    if !is_expected {
        examiner.note(FindingKind::OrphanMachineEvent, place, || {
            format!("{:?} of machine {machine}", event.kind)
        });
    }
}

/// Returns whether a task in this phase can have an event of this kind.
pub(super) fn allows(phase: Phase, kind: TaskEventKind) -> bool {
    use TaskEventKind as Kind;
    match phase {
        // A pending task may also be killed by its user, fail, or be lost.
        Phase::Pending => match kind {
            Kind::Schedule | Kind::Fail | Kind::Kill | Kind::Lost | Kind::UpdatePending => true,
            Kind::Submit | Kind::Evict | Kind::Finish | Kind::UpdateRunning => false,
        },
        Phase::Running => match kind {
            Kind::Evict
            | Kind::Fail
            | Kind::Finish
            | Kind::Kill
            | Kind::Lost
            | Kind::UpdateRunning => true,
            Kind::Submit | Kind::Schedule | Kind::UpdatePending => false,
        },
        Phase::Dead => kind == Kind::Submit,
    }
}

/// Returns the phase of a task after an event of this kind.
pub(super) fn after(kind: TaskEventKind) -> Phase {
    use TaskEventKind as Kind;
    match kind {
        Kind::Submit | Kind::UpdatePending => Phase::Pending,
        Kind::Schedule | Kind::UpdateRunning => Phase::Running,
        Kind::Evict | Kind::Fail | Kind::Finish | Kind::Kill | Kind::Lost => Phase::Dead,
    }
}
