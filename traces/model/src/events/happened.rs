//! What happens in a replay, and the same as events of Google's trace.

use cell::{Machine, MachineId, Resources, TaskId};

use crate::events::{MachineEvent, MachineEventKind, PLATFORM, TaskEvent, TaskEventKind};
use crate::history::{Arrival, History, TaskNumber, What};
use crate::keys::TimeUs;
use crate::place::Place;
use crate::scale::{self, Amounts};

/// Something that happens to a task of a [`History`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Happened {
    /// The time in microseconds; 0 for the state at the beginning.
    pub time_us: TimeUs,
    /// The task, in the version in force.
    pub task: TaskNumber,
    /// The same task in the history's cell.
    pub id: TaskId,
    /// The kind of event.
    pub kind: TaskEventKind,
    /// The task's machine.
    pub machine: Option<MachineId>,
}

impl Happened {
    /// Returns this as an event of Google's trace.
    #[must_use]
    pub fn event(&self, history: &History) -> TaskEvent {
        let cell = &history.cell;
        let (job, limit) = (cell.job(self.id.job), &cell.task(self.id).limit);
        let number = |machine: MachineId| number_of(machine.index(), cell.machine(machine));
        TaskEvent {
            place: Place::default(),
            time: self.time_us,
            is_imputed: false,
            task: history.lives[self.task as usize].key,
            machine: self.machine.map(number),
            kind: self.kind,
            user: Some(cell.users[job.user.index()].clone()),
            priority: scale::priority_in_trace(job.priority),
            request: Amounts::of(limit),
            different_machines: Some(job.different_machines),
            exact_priority: None,
        }
    }

    /// Whether this is part of the state at the beginning. A history may also begin at time 0, with an arrival.
    pub fn is_initial(&self, history: &History) -> bool {
        let is_there = history.lives[self.task as usize].arrival == Arrival::AtBeginning;
        self.time_us == 0 && (history.begin_us > 0 || is_there)
    }
}

/// What the event at the end of a run does not say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunEnd {
    /// An eviction has thrown away or added this much work, in microseconds.
    Lost(u64),
    /// The task has reached its time limit.
    TimeLimit,
}

/// Returns an event of one of a history's machines.
pub fn machine_event(
    history: &History,
    time: TimeUs,
    machine: MachineId,
    kind: MachineEventKind,
) -> MachineEvent {
    let of = history.cell.machine(machine);
    let capacity = Resources { cpu: of.capacity.cpu, ram: of.capacity.ram, ..Resources::default() };
    MachineEvent {
        place: Place::default(),
        time,
        machine: number_of(machine.index(), of),
        kind,
        platform: of.attributes.get(PLATFORM).cloned().unwrap_or_default(),
        capacity: Amounts::of(&capacity),
    }
}

/// Returns the machines that are in a history's cell at the beginning, and what happens to machines
/// later, as events of Google's trace.
#[must_use]
pub fn machine_events(history: &History) -> Vec<MachineEvent> {
    let cell = &history.cell;
    let event = |time, machine, kind| machine_event(history, time, machine, kind);
    let machines = (0..cell.machines.len()).map(MachineId::from_index);
    let present = machines.filter(|machine| history.absent.binary_search(machine).is_err());
    let present = present.map(|machine| event(0, machine, MachineEventKind::Add));
    let later = history.outside.iter().filter_map(|outside| {
        let (kind, machine) = match outside.what {
            What::Join(machine) => (MachineEventKind::Add, machine),
            What::Leave(machine) => (MachineEventKind::Remove, machine),
            What::Resize(_, machine) => (MachineEventKind::Update, machine),
            What::Kill(_) | What::Update(..) | What::Submit(_) => return None,
        };
        Some(event(outside.time_us, machine, kind))
    });
    present.chain(later).collect()
}

/// Returns a machine's id in the tables, which have numbers only.
pub fn number_of(index: usize, machine: &Machine) -> u64 {
    machine.name.parse().unwrap_or(index as u64)
}
