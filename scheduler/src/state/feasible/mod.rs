//! Feasibility: whether a host can run a task, and if not, why not.
//!
//! The checks see a snapshot, a task, and what the task's job has placed so far. Reasons
//! come in the order in which [`Infeasible`] lists them. Scores play no part, and the
//! snapshot is never changed.
//!
//! A request of zero takes nothing, so it fits even on a host that is over-committed in that
//! resource. Source: Borg (EuroSys '15) §3.2, §5.5.

mod rules;

use std::fmt;

use cell::{Constraint, DomainKind, TaskId};

pub(crate) use self::rules::HardRules;
use crate::state::job_state::JobState;
use crate::state::snapshot::{Amounts, DISK_UNSTATED, Demand, Gpus, Snapshot};

/// A reason why a host cannot run a task. Reasons are checked and reported in this order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Infeasible {
    /// The task belongs to another machine: its data is there, or each machine has a task of the job.
    Elsewhere,
    /// The machine takes no new tasks: it is down or being drained.
    Closed,
    /// The machine breaks a hard constraint of the job, or a rule of its Kubernetes cluster.
    Constraint(String),
    /// The task may not be placed on this machine again: it crashed there.
    Avoided,
    /// The job wants different machines, and has a task there.
    DifferentMachines,
    /// Another task on the machine holds this fixed port.
    Port(u16),
    /// The host's failure domain already holds as many of the job's tasks as the job allows.
    Spread(DomainKind),
    /// Too little GPU is free on the devices.
    Gpu,
    /// Too little CPU is free.
    Cpu,
    /// Too little RAM is free.
    Ram,
    /// Too little disk is free.
    Disk,
    /// The limits of production tasks leave too little CPU (Borg §5.5; only under an accounting
    /// that keeps limits apart).
    ProductionCpu,
    /// The limits of production tasks leave too little RAM.
    ProductionRam,
}

impl fmt::Display for Infeasible {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Elsewhere => f.write_str("the task belongs to another machine"),
            Self::Closed => f.write_str("the machine takes nothing new"),
            Self::Avoided => f.write_str("the task crashed on this machine"),
            Self::Constraint(constraint) => write!(f, "constraint not met: {constraint}"),
            Self::DifferentMachines => f.write_str("another task of the job is there"),
            Self::Port(port) => write!(f, "port {port} is taken there"),
            Self::Spread(kind) => {
                write!(f, "the job's tasks in this {} are at their maximum", kind.name())
            }
            Self::Gpu => f.write_str("too little GPU free on one device"),
            Self::Cpu => f.write_str("too little CPU free"),
            Self::Ram => f.write_str("too little RAM free"),
            Self::Disk => f.write_str("too little disk free"),
            Self::ProductionCpu => f.write_str("production's limits leave too little CPU"),
            Self::ProductionRam => f.write_str("production's limits leave too little RAM"),
        }
    }
}

/// Returns by how much a request exceeds the free amount; 0 if it fits.
fn excess(asked: i64, free: i64) -> i64 {
    if asked > 0 { (asked - free).max(0) } else { 0 }
}

/// Returns how much of each divisible resource is missing; 0 where enough is free.
pub(crate) fn shortfall(asked: Amounts, free: Amounts) -> Amounts {
    Amounts {
        cpu: excess(asked.cpu, free.cpu),
        ram: excess(asked.ram, free.ram),
        // A machine that does not state its disk has enough.
        disk: if free.disk > DISK_UNSTATED / 2 { 0 } else { excess(asked.disk, free.disk) },
    }
}

/// Whether a host takes new tasks and has room for this one. Ignores all other [`HardRules`].
pub(crate) fn fits(snapshot: &Snapshot<'_>, demand: &Demand, row: usize) -> bool {
    let host = &snapshot.hosts[row];
    !snapshot.is_closed(row) && has_room(demand, host.free, host.prod_free, &host.gpus)
}

/// Whether a demand fits into the free resources, into what production's limits leave, and on the GPUs.
#[inline]
pub(crate) fn has_room(demand: &Demand, free: Amounts, prod_free: Amounts, gpus: &Gpus) -> bool {
    shortfall(demand.charge, free) == Amounts::default()
        && demand.prod_limit.is_none_or(|limit| {
            let short = shortfall(limit, prod_free);
            (short.cpu, short.ram) == (0, 0)
        })
        && gpus.choose(demand.gpu).is_some()
}

/// Returns all reasons why a host cannot run a task, in the order of [`Infeasible`];
/// empty if it can.
///
/// `job_state` describes what the task's job has placed so far.
pub(crate) fn reasons(
    snapshot: &Snapshot<'_>,
    job_state: &JobState,
    task: TaskId,
    row: usize,
) -> Vec<Infeasible> {
    let rules = HardRules {
        task,
        job: snapshot.cell.job(task.job),
        avoid: &snapshot.cell.task(task).avoid,
        only_on: snapshot.cell.task(task).only_on,
        placed: Some(job_state),
    };
    let mut reasons: Vec<Infeasible> =
        rules.broken_by(snapshot, row).map(Infeasible::from).collect();
    let host = &snapshot.hosts[row];
    let demand = snapshot.demand(task);
    if host.gpus.choose(demand.gpu).is_none() {
        reasons.push(Infeasible::Gpu);
    }
    let short = shortfall(demand.charge, host.free);
    for (missing, reason) in
        [(short.cpu, Infeasible::Cpu), (short.ram, Infeasible::Ram), (short.disk, Infeasible::Disk)]
    {
        if missing > 0 {
            reasons.push(reason);
        }
    }
    if let Some(limit) = demand.prod_limit {
        let short = shortfall(limit, host.prod_free);
        if short.cpu > 0 {
            reasons.push(Infeasible::ProductionCpu);
        }
        if short.ram > 0 {
            reasons.push(Infeasible::ProductionRam);
        }
    }
    reasons
}

/// Returns the weight of the soft constraints that hold, divided by the weight of all soft
/// constraints, 0..=1; 1 if there are none.
pub(crate) fn soft_satisfied(constraints: &[Constraint], attributes: &cell::Attributes) -> f64 {
    let (mut held, mut all) = (0_u32, 0_u32);
    for constraint in constraints {
        if let cell::Strength::Soft { weight } = constraint.strength {
            all += weight;
            held += if constraint.holds(attributes) { weight } else { 0 };
        }
    }
    if all == 0 { 1.0 } else { f64::from(held) / f64::from(all) }
}

/// Whether a demand fits on a host after the victims were evicted.
pub(crate) fn fits_without(
    snapshot: &Snapshot<'_>,
    demand: &Demand,
    row: usize,
    victims: &[TaskId],
) -> bool {
    let host = &snapshot.hosts[row];
    let mut free = host.free;
    let mut prod_free = host.prod_free;
    let mut gpus = host.gpus;
    for &victim in victims {
        let Some(placed) = snapshot.placed(victim) else { continue };
        let theirs = &placed.demand;
        free.add(theirs.charge);
        if let Some(limit) = theirs.prod_limit {
            prod_free.add(limit);
        }
        gpus.give_back(placed.at().gpu_devices, theirs.gpu);
    }
    has_room(demand, free, prod_free, &gpus)
}
