//! The state of a recorded cell over time: every row is applied as it stands, and no scheduler takes
//! part.
//!
//! A task runs from its SCHEDULE until it ends, whatever becomes of its machine meanwhile. Its
//! request and priority are those of the newest row that states them.

use std::collections::HashMap;

use cell::Band;

use crate::events::{Event, MachineEvent, MachineEventKind, TaskEvent, TaskEventKind};
use crate::keys::{TaskKey, TimeUs};
use crate::sample::{
    ByBand, EventCounts, MachinesUp, NotUp, OverCapacity, Pair, ProjectUnits, Sample, Spread,
};
use crate::scale::{Amounts, Share, priority};

const HOUR_US: TimeUs = 3_600_000_000;

/// A recorded cell after the events so far. The maps are only used for lookups, never iterated.
#[derive(Debug, Default)]
pub struct Recorded {
    samples: Vec<Sample>,
    next_hour: u64,
    now: TimeUs,
    tasks: Vec<Task>,
    task_of: HashMap<TaskKey, usize>,
    machines: Vec<Machine>,
    machine_of: HashMap<u64, usize>,
    events: EventCounts,
    running: ByBand<Sums>,
    pending: ByBand<u64>,
    without_request_count: u64,
}

#[derive(Clone, Copy, Debug)]
struct Task {
    phase: Phase,
    band: Band,
    request: Amounts,
    machine: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Pending,
    Running,
    Dead,
}

/// Sums over tasks.
#[derive(Clone, Copy, Debug, Default)]
struct Sums {
    count: u64,
    shares: [u64; 2],
    milli_cpu: u64,
    bytes: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Machine {
    is_up: bool,
    capacity: Amounts,
    tasks: Sums,
    /// Production and monitoring alone.
    production: Sums,
}

impl Sums {
    fn add(&mut self, request: &Amounts) {
        self.count += 1;
        self.shares[0] += request.shares[0];
        self.shares[1] += request.shares[1];
        self.milli_cpu += request.cpu.unwrap_or_default().0;
        self.bytes += request.ram.unwrap_or_default().0;
    }

    fn subtract(&mut self, request: &Amounts) {
        self.count -= 1;
        self.shares[0] -= request.shares[0];
        self.shares[1] -= request.shares[1];
        self.milli_cpu -= request.cpu.unwrap_or_default().0;
        self.bytes -= request.ram.unwrap_or_default().0;
    }
}

impl Recorded {
    /// Applies the next event.
    pub fn apply(&mut self, event: &Event) {
        self.advance(event.time());
        match event {
            Event::Machine(event) => self.apply_machine(event),
            Event::Task(event) => self.apply_task(event),
        }
    }

    fn advance(&mut self, time: TimeUs) {
        while time > self.next_hour * HOUR_US {
            self.sample_hour();
        }
        self.now = time;
    }

    /// Takes the sample of the next whole hour: the state after the events up to and including it.
    fn sample_hour(&mut self) {
        let at = self.sample(format!("hour {}", self.next_hour), self.next_hour * HOUR_US);
        self.samples.push(at);
        self.next_hour += 1;
    }

    /// Lets time pass without events up to and including a time.
    pub fn wait_until(&mut self, time: TimeUs) {
        while time >= self.next_hour * HOUR_US {
            self.sample_hour();
        }
    }

    fn apply_machine(&mut self, event: &MachineEvent) {
        let machine = self.machine(event.machine);
        let machine = &mut self.machines[machine];
        machine.capacity = event.capacity.or(machine.capacity);
        match event.kind {
            MachineEventKind::Add => machine.is_up = true,
            MachineEventKind::Remove => machine.is_up = false,
            MachineEventKind::Update => {}
        }
    }

    fn machine(&mut self, id: u64) -> usize {
        let next = self.machines.len();
        let machine = *self.machine_of.entry(id).or_insert(next);
        if machine == next {
            self.machines.push(Machine::default());
        }
        machine
    }

    fn apply_task(&mut self, event: &TaskEvent) {
        if event.time > 0 {
            self.events.add(event.kind);
        }
        let next = self.tasks.len();
        let number = *self.task_of.entry(event.task).or_insert(next);
        if number == next {
            self.tasks.push(Task {
                phase: Phase::Dead,
                band: Band::Free,
                request: Amounts::default(),
                machine: None,
            });
        }
        let mut task = self.tasks[number];
        self.leave(&task);
        task.band = priority(event.priority).band();
        task.request = event.request.or(task.request);
        task.phase = match event.kind {
            TaskEventKind::Submit => Phase::Pending,
            TaskEventKind::Schedule => Phase::Running,
            TaskEventKind::UpdatePending | TaskEventKind::UpdateRunning => task.phase,
            TaskEventKind::Evict
            | TaskEventKind::Fail
            | TaskEventKind::Finish
            | TaskEventKind::Kill
            | TaskEventKind::Lost => Phase::Dead,
        };
        if event.kind == TaskEventKind::Schedule {
            task.machine = event.machine.map(|machine| self.machine(machine));
        }
        self.enter(&task);
        self.tasks[number] = task;
    }

    fn enter(&mut self, task: &Task) {
        match task.phase {
            Phase::Pending => self.pending[task.band] += 1,
            Phase::Running => {
                self.running[task.band].add(&task.request);
                self.without_request_count += u64::from(states_nothing(&task.request));
                if let Some(machine) = task.machine {
                    let machine = &mut self.machines[machine];
                    machine.tasks.add(&task.request);
                    if task.band.is_prod() {
                        machine.production.add(&task.request);
                    }
                }
            }
            Phase::Dead => {}
        }
    }

    fn leave(&mut self, task: &Task) {
        match task.phase {
            Phase::Pending => self.pending[task.band] -= 1,
            Phase::Running => {
                self.running[task.band].subtract(&task.request);
                self.without_request_count -= u64::from(states_nothing(&task.request));
                if let Some(machine) = task.machine {
                    let machine = &mut self.machines[machine];
                    machine.tasks.subtract(&task.request);
                    if task.band.is_prod() {
                        machine.production.subtract(&task.request);
                    }
                }
            }
            Phase::Dead => {}
        }
    }

    fn sample(&self, at: String, time: TimeUs) -> Sample {
        let up = || self.machines.iter().filter(|machine| machine.is_up);
        let share = |of: fn(&Machine) -> u64| Share(up().map(of).sum());
        let machines_up = MachinesUp {
            count: up().count() as u64,
            cpu: share(|machine| machine.capacity.shares[0]),
            memory: share(|machine| machine.capacity.shares[1]),
        };
        let over = |of: fn(&Machine) -> &Sums, resource: usize| {
            let is_over = |machine: &&Machine| {
                of(machine).shares[resource] > machine.capacity.shares[resource]
            };
            up().filter(is_over).count() as u64
        };
        let not_up = || self.machines.iter().filter(|machine| !machine.is_up);
        let cpu = self.running.map(|sums| Share(sums.shares[0]));
        let memory = self.running.map(|sums| Share(sums.shares[1]));
        Sample {
            at,
            time_s: seconds(time),
            running: self.running.map(|sums| sums.count),
            pending: self.pending,
            cpu_requested_running: cpu,
            memory_requested_running: memory,
            in_project_units: ProjectUnits {
                requested_milli_cpu: self.running.map(|sums| sums.milli_cpu),
                requested_bytes: self.running.map(|sums| sums.bytes),
                capacity_milli_cpu: up().map(|of| of.capacity.cpu.unwrap_or_default().0).sum(),
                capacity_bytes: up().map(|of| of.capacity.ram.unwrap_or_default().0).sum(),
            },
            events_so_far: self.events,
            requested_over_capacity: Pair {
                cpu: cpu.all().over(machines_up.cpu),
                memory: memory.all().over(machines_up.memory),
            },
            machines_up,
            machines_over_capacity: OverCapacity {
                cpu: over(|machine| &machine.tasks, 0),
                memory: over(|machine| &machine.tasks, 1),
                cpu_production_and_monitoring: over(|machine| &machine.production, 0),
                memory_production_and_monitoring: over(|machine| &machine.production, 1),
            },
            machines_up_with_tasks: up().filter(|machine| machine.tasks.count > 0).count() as u64,
            tasks_per_machine_up: Spread::of(up().map(|machine| machine.tasks.count).collect()),
            running_on_machines_not_up: NotUp {
                tasks: not_up().map(|machine| machine.tasks.count).sum(),
                cpu: Share(not_up().map(|machine| machine.tasks.shares[0]).sum()),
                memory: Share(not_up().map(|machine| machine.tasks.shares[1]).sum()),
            },
            running_without_a_request: self.without_request_count,
        }
    }

    /// Returns the number of running and of waiting tasks.
    #[must_use]
    pub fn counts(&self) -> (u64, u64) {
        (self.running.map(|sums| sums.count).all(), self.pending.all())
    }

    /// Returns the samples of all whole hours, and of the last event.
    #[must_use]
    pub fn finish(mut self) -> Vec<Sample> {
        let last = self.sample("last event".to_owned(), self.now);
        self.samples.push(last);
        self.samples
    }
}

fn states_nothing(request: &Amounts) -> bool {
    request.cpu.is_none() && request.ram.is_none()
}

#[expect(clippy::cast_precision_loss, reason = "microseconds of a year are below 2^53")]
fn seconds(time: TimeUs) -> f64 {
    time as f64 / 1e6
}
