//! Explains why a task is pending: how many hosts each reason rules out, and the smallest single
//! changes of the task after which it would fit.
//!
//! Source: Borg (EuroSys '15) §2.6.

use std::collections::BTreeMap;
use std::fmt;

use cell::{DomainKind, JobKind, TaskId};

use crate::kube::Rejection;
use crate::policy::{PassOptions, Policy};
use crate::state::accounting::Accounting;
use crate::state::feasible::{Infeasible, reasons};
use crate::state::job_state::JobState;
use crate::state::snapshot::Snapshot;

/// Says in sentences why a [pass](crate::pass()) over a queue gives one of its tasks the machine that it does. There are
/// none if the policy cannot tell, or the task gets no place without preemption.
#[must_use]
pub fn explain_choice(
    snapshot: &Snapshot<'_>,
    queue: &[TaskId],
    options: &PassOptions<'_>,
    task: TaskId,
) -> Vec<String> {
    if !options.policy.abilities().learns {
        return Vec::new();
    }
    let (mut stage, _) = options.begin(snapshot.clone());
    stage.advising().map_or(Vec::new(), |advising| advising.explain(queue, task))
}

/// The reasons why a task has no place.
#[derive(Clone, Debug, PartialEq)]
pub struct Explanation {
    /// Number of hosts: machines, or for a job in an alloc set the placed allocs of that set.
    pub host_count: usize,
    /// Number of hosts on which the task fits at present.
    pub feasible_count: usize,
    /// Number of hosts that each reason rules out, in the order of [`Infeasible`]. A host counts
    /// for its first reason only, so these numbers and `feasible_count` add up to `host_count`.
    pub ruled_out: Vec<(Infeasible, usize)>,
    /// Single changes after which the task would fit, the smallest first.
    pub changes: Vec<Change>,
}

/// The reasons why a task has no place under Kubernetes' rules.
#[derive(Clone, Debug, PartialEq)]
pub struct InKubernetes {
    /// Number of nodes.
    pub node_count: usize,
    /// Number of nodes on which the pod fits at present.
    pub feasible_count: usize,
    /// Number of nodes that each reason rules out, in the order in which filters run. A node counts
    /// for its first reason only, so these numbers and `feasible_count` add up to `node_count`.
    pub ruled_out: Vec<(Rejection, usize)>,
    /// The message that kube-scheduler would report:
    /// `0/20 nodes are available: 3 Insufficient cpu, …`.
    pub message: String,
}

/// Explains why a task has no place in `snapshot` under a policy that models Kubernetes.
/// Returns `None` under other policies, and for a task in an alloc set, because Kubernetes
/// has no alloc sets.
#[must_use]
pub fn explain_in_kubernetes(
    policy: &Policy,
    snapshot: &Snapshot<'_>,
    task: TaskId,
) -> Option<InKubernetes> {
    let (rejections, message) = policy.rejections(snapshot, task)?;
    let mut ruled_out: BTreeMap<Rejection, usize> = BTreeMap::new();
    for first in rejections.iter().filter_map(|of_node| of_node.first()) {
        *ruled_out.entry(first.clone()).or_default() += 1;
    }
    Some(InKubernetes {
        node_count: rejections.len(),
        feasible_count: rejections.iter().filter(|of_node| of_node.is_empty()).count(),
        ruled_out: ruled_out.into_iter().collect(),
        message,
    })
}

/// Returns only the message of [`explain_in_kubernetes`].
#[must_use]
pub fn in_kubernetes_words(
    policy: &Policy,
    snapshot: &Snapshot<'_>,
    task: TaskId,
) -> Option<String> {
    explain_in_kubernetes(policy, snapshot, task).map(|explanation| explanation.message)
}

/// A single change of a task or its job after which some hosts could run it.
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    /// The kind of change and its amount.
    pub what: Remedy,
    /// Number of hosts that the change makes feasible.
    pub host_count: usize,
}

/// A change of a task's request or of its job's rules.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Remedy {
    /// Reduce the CPU limit by this number of milli-cores.
    LessCpu(i64),
    /// Reduce the RAM limit by this number of bytes.
    LessRam(i64),
    /// Reduce the disk limit by this number of bytes.
    LessDisk(i64),
    /// Ask for at most this share of one GPU device, in milli-GPU.
    GpuShare(u64),
    /// Ask for at most this number of whole GPU devices.
    GpuDevices(u32),
    /// Drop this constraint.
    DropConstraint(String),
    /// Let tasks of the job share a machine.
    AllowSameMachine,
    /// Ask for another port than this one, or for any free one.
    OtherPort(u16),
    /// Allow one more task of the job in each domain of this kind.
    RaiseSpread(DomainKind),
}

/// Formats the change in words. Byte amounts are rounded up, so that the stated
/// reduction is enough.
impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LessCpu(milli) => {
                #[expect(clippy::cast_precision_loss, reason = "to be shown")]
                let cores = *milli as f64 / 1000.0;
                write!(f, "{cores} cores less CPU")
            }
            Self::LessRam(amount) => write!(f, "{} less RAM", bytes(*amount)),
            Self::LessDisk(amount) => write!(f, "{} less disk", bytes(*amount)),
            Self::GpuShare(milli) => write!(f, "{milli} milli-GPU of one device at most"),
            Self::GpuDevices(count) => write!(f, "{count} GPU devices at most"),
            Self::DropConstraint(text) => write!(f, "without the constraint {text}"),
            Self::AllowSameMachine => f.write_str("without different_machines"),
            Self::OtherPort(port) => write!(f, "another port than {port} (0: any free one)"),
            Self::RaiseSpread(kind) => {
                write!(f, "with a higher max_per_domain for {}", kind.name())
            }
        }
    }
}

/// Formats bytes in a readable unit with three decimals, rounded up.
fn bytes(amount: i64) -> String {
    #[expect(clippy::cast_precision_loss, reason = "to be shown")]
    let amount = amount as f64;
    let [gib, mib] = [amount / f64::from(1 << 30), amount / f64::from(1 << 20)];
    let up = |value: f64| (value * 1000.0).ceil() / 1000.0;
    if gib >= 0.1 { format!("{} GiB", up(gib)) } else { format!("{} MiB", up(mib)) }
}

impl Remedy {
    /// Returns the size of the change relative to the request, 0..=1. Dropping a rule counts as 1.
    fn size(&self, snapshot: &Snapshot<'_>, task: TaskId) -> f64 {
        let limit = snapshot.cell.task(task).limit;
        #[expect(clippy::cast_precision_loss, reason = "only compared")]
        let part = |less: i64, asked: u64| less as f64 / asked.max(1) as f64;
        match self {
            Self::LessCpu(less) => part(*less, limit.cpu.0),
            Self::LessRam(less) => part(*less, limit.ram.0),
            Self::LessDisk(less) => part(*less, limit.disk.0),
            Self::GpuShare(milli) => {
                let less = limit.gpu.total().0.saturating_sub(*milli);
                part(i64::try_from(less).unwrap_or(i64::MAX), limit.gpu.total().0)
            }
            Self::GpuDevices(count) => {
                let less = i64::from(limit.gpu.count) - i64::from(*count);
                part(less, u64::from(limit.gpu.count))
            }
            Self::DropConstraint(_)
            | Self::AllowSameMachine
            | Self::OtherPort(_)
            | Self::RaiseSpread(_) => 1.0,
        }
    }
}

/// Explains why `task` has no place in `snapshot`.
///
/// # Panics
/// If the task has a place.
#[must_use]
pub fn explain(snapshot: &Snapshot<'_>, task: TaskId) -> Explanation {
    assert!(snapshot.placement(task).is_none(), "the task has a place");
    let job_state = JobState::of(snapshot, task.job);
    let rows = rows(snapshot, task);
    let mut ruled_out: BTreeMap<Infeasible, usize> = BTreeMap::new();
    let mut feasible_count = 0;
    // For each kind of change, the amounts that single hosts need. Only hosts that one change alone
    // makes feasible are listed.
    let mut openings: BTreeMap<Kind, Vec<i64>> = BTreeMap::new();
    for &row in &rows {
        let why_not = reasons(snapshot, &job_state, task, row);
        let Some(first) = why_not.first() else {
            feasible_count += 1;
            continue;
        };
        *ruled_out.entry(first.clone()).or_default() += 1;
        if let Some((kind, amount)) = single_change(snapshot, task, row, &why_not) {
            openings.entry(kind).or_default().push(amount);
        }
    }
    let mut changes: Vec<Change> =
        openings.into_iter().filter_map(|(kind, amounts)| change(kind, &amounts)).collect();
    let size = |change: &Change| change.what.size(snapshot, task);
    changes.sort_by(|a, b| {
        size(a)
            .total_cmp(&size(b))
            .then(b.host_count.cmp(&a.host_count))
            .then_with(|| a.what.cmp(&b.what))
    });
    Explanation {
        host_count: rows.len(),
        feasible_count,
        ruled_out: ruled_out.into_iter().collect(),
        changes,
    }
}

/// Counts the hosts of a task that has no place by their full lists of reasons, which are in
/// the order of [`Infeasible`]. The empty list stands for hosts on which the task fits. The
/// numbers add up to all hosts of the task: machines, or for a job in an alloc set the placed
/// allocs of that set.
///
/// # Panics
/// If the task has a place.
#[must_use]
pub fn reasons_by_host(snapshot: &Snapshot<'_>, task: TaskId) -> BTreeMap<Vec<Infeasible>, usize> {
    assert!(snapshot.placement(task).is_none(), "the task has a place");
    let job_state = JobState::of(snapshot, task.job);
    let mut hosts: BTreeMap<Vec<Infeasible>, usize> = BTreeMap::new();
    for row in rows(snapshot, task) {
        *hosts.entry(reasons(snapshot, &job_state, task, row)).or_default() += 1;
    }
    hosts
}

/// Returns the rows of all hosts that the task could run on in principle.
fn rows(snapshot: &Snapshot<'_>, task: TaskId) -> Vec<usize> {
    match snapshot.cell.job(task.job).alloc_set {
        Some(alloc_set) => snapshot.alloc_rows(alloc_set).to_vec(),
        None => (0..snapshot.machine_count()).collect(),
    }
}

/// A kind of single change.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Cpu,
    Ram,
    Disk,
    GpuShare,
    GpuDevices,
    Constraint(String),
    SameMachine,
    Port(u16),
    Spread(DomainKind),
}

/// Returns the single change that would make a row feasible, and its amount. Returns `None` if more
/// than one change is needed, or if no change of the task helps.
fn single_change(
    snapshot: &Snapshot<'_>,
    task: TaskId,
    row: usize,
    why_not: &[Infeasible],
) -> Option<(Kind, i64)> {
    let host = &snapshot.hosts[row];
    let demand = snapshot.demand(task);
    let limit = crate::state::snapshot::Amounts::of(&snapshot.cell.task(task).limit);
    let (cpu_permille, ram_permille) = match snapshot.accounting {
        // A recorded reservation is at most the limit, so lowering the limit far enough
        // lowers the charge.
        Accounting::Limits | Accounting::Recorded => (1000, 1000),
        Accounting::Reclaimed(ratio) | Accounting::RightSized(ratio) => {
            (ratio.cpu_permille, ratio.ram_permille)
        }
    };
    // Returns by how much `limit` exceeds the largest limit whose charge, rounded up, fits
    // into `free`. On an over-committed host that is the whole limit, because only a request
    // of zero fits there.
    let excess = |limit: i64, free: i64, permille: u32| {
        let largest = i128::from(free.max(0)) * 1000 / i128::from(permille.max(1));
        limit - i64::try_from(largest).unwrap_or(limit).min(limit)
    };
    let mut kinds: BTreeMap<Kind, i64> = BTreeMap::new();
    for reason in why_not {
        let (kind, amount) = match reason {
            Infeasible::Elsewhere | Infeasible::Closed | Infeasible::Avoided => return None,
            Infeasible::Port(port) => (Kind::Port(*port), 0),
            Infeasible::Cpu => (Kind::Cpu, excess(limit.cpu, host.free.cpu, cpu_permille)),
            Infeasible::Ram => (Kind::Ram, excess(limit.ram, host.free.ram, ram_permille)),
            Infeasible::Disk => (Kind::Disk, excess(limit.disk, host.free.disk, 1000)),
            Infeasible::ProductionCpu => (Kind::Cpu, excess(limit.cpu, host.prod_free.cpu, 1000)),
            Infeasible::ProductionRam => (Kind::Ram, excess(limit.ram, host.prod_free.ram, 1000)),
            Infeasible::Gpu if demand.gpu.count == 1 => {
                let largest = host.gpus.devices().iter().copied().max().unwrap_or(0);
                (Kind::GpuShare, i64::from(largest))
            }
            Infeasible::Gpu => {
                let whole = host.gpus.devices().iter().filter(|&&free| free == 1000).count();
                (Kind::GpuDevices, i64::try_from(whole).unwrap_or(0))
            }
            Infeasible::Constraint(text) => (Kind::Constraint(text.clone()), 0),
            Infeasible::DifferentMachines => (Kind::SameMachine, 0),
            Infeasible::Spread(domain) => (Kind::Spread(*domain), 0),
        };
        let entry = kinds.entry(kind).or_insert(amount);
        *entry = amount.max(*entry);
    }
    let (kind, amount) = kinds.pop_first()?;
    // A host without any free GPU cannot be helped by a smaller GPU request.
    let helps = !(matches!(kind, Kind::GpuShare | Kind::GpuDevices) && amount == 0);
    (kinds.is_empty() && helps).then_some((kind, amount))
}

/// Returns the smallest change of a kind that makes any host feasible, and the number of hosts that
/// it makes feasible.
fn change(kind: Kind, amounts: &[i64]) -> Option<Change> {
    let fewest = *amounts.iter().min()?;
    let most = *amounts.iter().max()?;
    let opened_by = |amount: i64| amounts.iter().filter(|&&needed| needed <= amount).count();
    let with_at_least = |amount: i64| amounts.iter().filter(|&&free| free >= amount).count();
    let (what, host_count) = match kind {
        Kind::Cpu => (Remedy::LessCpu(fewest), opened_by(fewest)),
        Kind::Ram => (Remedy::LessRam(fewest), opened_by(fewest)),
        Kind::Disk => (Remedy::LessDisk(fewest), opened_by(fewest)),
        Kind::GpuShare => (Remedy::GpuShare(u64::try_from(most).ok()?), with_at_least(most)),
        Kind::GpuDevices => (Remedy::GpuDevices(u32::try_from(most).ok()?), with_at_least(most)),
        Kind::Constraint(text) => (Remedy::DropConstraint(text), amounts.len()),
        Kind::SameMachine => (Remedy::AllowSameMachine, amounts.len()),
        Kind::Port(port) => (Remedy::OtherPort(port), amounts.len()),
        Kind::Spread(domain) => (Remedy::RaiseSpread(domain), amounts.len()),
    };
    Some(Change { what, host_count })
}

/// Whether a task waits for an alloc: its job is in an alloc set of which no alloc has a place.
#[must_use]
pub fn waits_for_alloc(snapshot: &Snapshot<'_>, task: TaskId) -> bool {
    let job = snapshot.cell.job(task.job);
    job.kind == JobKind::Job
        && job.alloc_set.is_some_and(|alloc_set| snapshot.alloc_rows(alloc_set).is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_rounded_up() {
        assert_eq!(bytes(429_496_730), "0.401 GiB"); // 0.4 GiB and a fraction of a byte
        assert_eq!(bytes(1_048_576), "1 MiB");
    }
}
