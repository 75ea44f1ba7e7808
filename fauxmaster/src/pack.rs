//! Packs a workload once, from scratch or on top of the recorded state.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Instant;

use cell::{JobKind, TaskId};
use scheduler::{Accounting, PassOptions, Plan, Policy, QueueOrder, Slot, Snapshot, Speed, pass};
use sha2::{Digest, Sha256};
use traces::Trace;
use warnings::{Problem, problem};

use crate::report::{ByBand, ByResource, MachineFill, PackReport};
use crate::workload::{self, Tied};

/// The order of the queue within a priority.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum QueueChoice {
    /// The order of submission, unless a custom policy has set its own.
    #[default]
    Policy,
    /// The order that the policy has in a live cell.
    OfCell,
    /// This order, whatever the policy.
    Order(QueueOrder),
}

impl QueueChoice {
    /// Returns the order under a policy.
    #[must_use]
    pub fn for_policy(self, policy: &Policy) -> QueueOrder {
        match self {
            Self::Policy => policy.queue,
            Self::OfCell => policy.order_in_cell(),
            Self::Order(order) => order,
        }
    }
}

/// The state that a packing starts from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Start {
    /// Empty machines: everything is packed from scratch.
    #[default]
    Empty,
    /// The recorded state: running tasks stay, and waiting ones are placed, by preemption if
    /// necessary.
    Recorded,
}

/// The options of a packing.
#[derive(Clone, Debug)]
pub struct PackOptions {
    /// The policy.
    pub policy: Policy,
    /// The resources that a task is charged for.
    pub accounting: Accounting,
    /// The order of the queue.
    pub queue: QueueChoice,
    /// Seed of ties, samples and the choice of machines.
    pub seed: u64,
    /// Number of machines to use, drawn at random; `None` uses all, in the trace's order.
    pub machines: Option<usize>,
    /// Number of copies of the cell's machines to draw from, at least 1.
    pub clones: usize,
    /// The state to start from. The recorded one needs all machines, once each.
    pub start: Start,
    /// The scheduler's speed-ups, which do not change the result.
    pub speed: Speed,
}

impl PackOptions {
    /// Returns the default options for a policy: tasks are charged their limits, the queue has the
    /// policy's own order, and all machines are packed from scratch.
    #[must_use]
    pub fn new(policy: Policy, seed: u64) -> Self {
        Self {
            policy,
            accounting: Accounting::Limits,
            queue: QueueChoice::Policy,
            seed,
            machines: None,
            clones: 1,
            start: Start::Empty,
            speed: Speed::default(),
        }
    }

    /// Returns the options of a scheduling pass with this seed.
    #[must_use]
    pub fn pass(&self, seed: u64) -> PassOptions<'static> {
        PassOptions {
            policy: self.policy.clone(),
            queue: self.queue.for_policy(&self.policy),
            seed,
            speed: self.speed,
            pending_limit: None,
        }
    }

    /// Returns whether each of the cell's machines is used exactly once.
    fn is_whole(&self, trace: &Trace) -> bool {
        let have = trace.cell.machines.len();
        self.clones == 1 && self.machines.is_none_or(|wanted| wanted == have)
    }
}

/// A finished packing.
#[derive(Clone, Debug)]
pub struct Packing<'t> {
    /// The figures.
    pub report: PackReport,
    /// The charged share of each machine, in the order in which machines were used.
    pub machines: Vec<MachineFill>,
    /// The plan, with the state after it.
    pub plan: Plan<'t>,
    /// The tasks that were to be placed, in the order of their submission.
    pub tasks: Vec<TaskId>,
}

impl<'t> Packing<'t> {
    /// Replaces the plan by another one for the same workload, and computes its figures. `seconds`
    /// is the wall time that the other plan took.
    #[must_use]
    pub fn with_plan(
        self,
        trace: &Trace,
        options: &PackOptions,
        plan: Plan<'t>,
        seconds: f64,
    ) -> Self {
        let machines = machine_fills(&plan.end);
        let report = report(trace, options, &plan, &self.tasks, seconds);
        Self { report, machines, plan, tasks: self.tasks }
    }
}

/// Packs the trace's workload.
///
/// # Errors
/// If there are too few machines, or the options contradict each other.
pub fn pack<'t>(trace: &'t Trace, options: &PackOptions) -> Result<Packing<'t>, Problem> {
    let (snapshot, tasks) = begin(trace, options)?;
    let began = Instant::now();
    let plan = pass(&snapshot, &tasks, &options.pass(options.seed));
    let seconds = began.elapsed().as_secs_f64();
    let machines = machine_fills(&plan.end);
    let report = report(trace, options, &plan, &tasks, seconds);
    Ok(Packing { report, machines, plan, tasks })
}

/// Returns the state that a packing starts from, and its queue.
fn begin<'t>(
    trace: &'t Trace,
    options: &PackOptions,
) -> Result<(Snapshot<'t>, Vec<TaskId>), Problem> {
    let slots = slots(trace, options)?;
    Ok(match options.start {
        Start::Empty => (
            Snapshot::empty(&trace.cell, &slots, options.accounting),
            workload::from_scratch_with(trace, Tied::on(&trace.cell, options.is_whole(trace))),
        ),
        Start::Recorded => {
            let recorded = Snapshot::recorded(&trace.cell, &slots, options.accounting);
            let waiting = workload::waiting(&recorded);
            (recorded, waiting)
        }
    })
}

/// Says why a packing gives a task its machine, if the policy can tell.
pub(crate) fn explain_choice(
    trace: &Trace,
    options: &PackOptions,
    task: TaskId,
) -> Result<Vec<String>, Problem> {
    let (snapshot, tasks) = begin(trace, options)?;
    Ok(scheduler::why::explain_choice(&snapshot, &tasks, &options.pass(options.seed), task))
}

/// Returns the machines to pack onto, in the order in which they are used.
///
/// # Errors
/// If there are too few machines, or the options contradict each other.
pub fn slots(trace: &Trace, options: &PackOptions) -> Result<Vec<Slot>, Problem> {
    let cell = &trace.cell;
    let have = cell.machines.len() * options.clones;
    let wanted = options.machines.unwrap_or(have);
    if options.start == Start::Recorded && (options.clones != 1 || options.machines.is_some()) {
        return Err(problem!(
            Conflict,
            "the recorded state needs all machines, once each: leave out {--machines} and {--clone}"
        ));
    }
    if wanted == 0 || have == 0 {
        return Err(problem!(BadValue, "at least one machine is needed"));
    }
    if wanted > have {
        let enough = wanted.div_ceil(cell.machines.len());
        return Err(problem!(
            BadValue,
            "{wanted} machines are wanted, but there are {have}; copy the cell with {--clone=<enough>}",
            wanted,
            have,
            enough
        ));
    }
    if options.clones == 1 && wanted == have {
        return Ok(Slot::all(cell));
    }
    let mut slots = workload::machine_order(cell, options.clones, options.seed, 0);
    slots.truncate(wanted);
    Ok(slots)
}

fn report(
    trace: &Trace,
    options: &PackOptions,
    plan: &Plan<'_>,
    tasks: &[TaskId],
    seconds: f64,
) -> PackReport {
    let cell = &trace.cell;
    let end = &plan.end;
    let (mut placed_by_band, mut pending_by_band) = (ByBand::new(), ByBand::new());
    for &task in tasks.iter().filter(|task| cell.job(task.job).kind == JobKind::Job) {
        let by_band =
            if end.placement(task).is_some() { &mut placed_by_band } else { &mut pending_by_band };
        *by_band.entry(cell.job(task.job).priority.band().name()).or_default() += 1;
    }
    let preempted_count = plan.assignments.iter().map(|assignment| assignment.victims.len()).sum();
    if options.start == Start::Recorded {
        // Preempted tasks that found no other place are pending too.
        for (id, job, task) in cell.tasks() {
            if task.is_running() && end.placement(id).is_none() && plan.pending.contains(&id) {
                *pending_by_band.entry(job.priority.band().name()).or_default() += 1;
            }
        }
    }
    let placed_count = placed_by_band.values().sum();
    let pending_count = pending_by_band.values().sum();
    let rows = 0..end.machine_count();
    #[expect(clippy::cast_precision_loss, reason = "a count of tasks")]
    let decisions = plan.assignments.len().saturating_add(plan.pending.len()) as f64;
    PackReport {
        policy: options.policy.name().to_owned(),
        accounting: options.accounting.name(),
        seed: options.seed,
        machine_count: end.machine_count(),
        task_count: placed_count + pending_count,
        placed_count,
        pending_count,
        placed_by_band,
        pending_by_band,
        preempted_count,
        allocation: allocation(end),
        stranding: stranding(end),
        machines_empty: rows.filter(|&row| end.tasks_on(row).is_empty()).count(),
        seconds,
        decisions_per_second: decisions / seconds.max(1e-9),
        peak_memory_bytes: peak_memory_bytes(),
        assignment_hash: assignment_hash(end),
    }
}

const RESOURCES: [&str; 4] = ["cpu", "ram", "disk", "gpu"];

/// Returns the charged share of the machines' capacity, 0..=1, for each resource that machines
/// state.
#[must_use]
pub fn allocation(state: &Snapshot<'_>) -> ByResource {
    shares(state, |free, _| 1.0 - free)
}

/// Returns the stranded share of the machines' capacity, 0..=1, for each resource that machines
/// state. On each machine, the part of a resource is stranded by which its free fraction exceeds
/// the smallest free fraction of the machine's resources.
#[must_use]
pub fn stranding(state: &Snapshot<'_>) -> ByResource {
    shares(state, |free, least| free - least)
}

/// Sums a part of each machine's capacity, as a share of all capacity, for each resource. `part`
/// gets the free fraction of the resource and the smallest free fraction of the machine's
/// resources.
fn shares(end: &Snapshot<'_>, part: impl Fn(f64, f64) -> f64) -> ByResource {
    let mut sums = [0.0; 4];
    let mut capacities = [0.0; 4];
    // A closed machine takes no tasks, so its free resources do not count.
    for row in (0..end.machine_count()).filter(|&row| !end.is_closed(row)) {
        let free = end.free_fractions(row).map(|free| free.map(|free| free.clamp(0.0, 1.0)));
        let least = free.iter().flatten().copied().fold(1.0, f64::min);
        let capacity = end.capacities(row);
        for r in 0..4 {
            if let Some(free) = free[r] {
                capacities[r] += capacity[r];
                sums[r] += part(free, least) * capacity[r];
            }
        }
    }
    (0..4)
        .filter(|&r| capacities[r] > 0.0)
        .map(|r| (RESOURCES[r], sums[r] / capacities[r]))
        .collect()
}

fn machine_fills(end: &Snapshot<'_>) -> Vec<MachineFill> {
    let used = |free: Option<f64>| 1.0 - free.unwrap_or(1.0).clamp(0.0, 1.0);
    (0..end.machine_count())
        .map(|row| {
            let [cpu, ram, _, _] = end.free_fractions(row);
            MachineFill { cpu: used(cpu), ram: used(ram) }
        })
        .collect()
}

/// Returns the SHA-256 over one line per placed task or alloc, in the cell's order: its name, its
/// host, and its GPU devices as bits.
#[must_use]
pub fn assignment_hash(end: &Snapshot<'_>) -> String {
    let cell = end.cell();
    let mut hash = Sha256::new();
    let mut line = String::new();
    let machine = |row: usize| {
        let slot = end.slot(row);
        (cell.machine(slot.machine).name.as_str(), slot.clone)
    };
    for (id, job, task) in cell.tasks() {
        let Some(placement) = end.placement(id) else { continue };
        line.clear();
        let (name, clone) = machine(placement.row);
        let written = match end.alloc(placement.row) {
            None => write!(line, "{}/{} {name}#{clone}", job.name, task.index),
            Some(alloc) => {
                write!(line, "{}/{} {name}#{clone} {}", job.name, task.index, cell.task_name(alloc))
            }
        };
        written.expect("writing to a string cannot fail");
        hash.update(line.as_bytes());
        hash.update(placement.gpu_devices.to_le_bytes());
        hash.update(b"\n");
    }
    hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Returns the peak resident memory of this process; `None` if the system does not report it.
#[must_use]
pub fn peak_memory_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find(|line| line.starts_with("VmHWM:"))?;
    let kib: u64 = line.split_ascii_whitespace().nth(1)?.parse().ok()?;
    Some(kib * 1024)
}

/// Counts placed and pending tasks by the name of their job. For tests and tables.
#[must_use]
pub fn outcome_by_job(plan: &Plan<'_>) -> BTreeMap<String, (usize, usize)> {
    let mut outcome: BTreeMap<String, (usize, usize)> = BTreeMap::new();
    for (id, job, _) in plan.end.cell().tasks() {
        let (placed, pending) = outcome.entry(job.name.clone()).or_default();
        if plan.end.placement(id).is_some() {
            *placed += 1;
        } else {
            *pending += 1;
        }
    }
    outcome
}
