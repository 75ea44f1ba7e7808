//! Several copies of a cell merged into one, with varied limits, so that the copies do not repeat
//! the same few job shapes.
//!
//! In: a trace and a number of copies. Out: a trace with that many times the machines, users and
//! jobs. The first copy is the original. In every other copy, each job's limits for CPU, RAM and
//! disk are scaled by a factor for each resource and rounded up. A hash of copy, job and resource
//! chooses the factor from 0.900 to 1.100, in steps of 0.001. Machines keep their capacity, so a
//! limit is never raised above that of the largest machine. Alloc sets, jobs inside them, and tasks
//! with GPUs keep their limits. Running tasks run on the machines of their own copy.

use cell::{Bytes, Cell, Host, Job, JobId, MachineId, MilliCpu, TaskId, TaskState, UserId};

use crate::trace::Trace;

/// Maximum number of copies. Our own limit: twice the largest cell that we measure.
pub(crate) const COPIES_MAX: usize = 16;

/// Smallest factor, in thousandths.
const LEAST: u64 = 900;
/// Number of different factors, one for each thousandth.
const SPAN: u64 = 201;

/// Merges `copies` copies of the trace's cell into one cell.
pub(crate) fn scale(trace: Trace, copies: usize) -> Trace {
    let Trace { cell: one, .. } = &trace;
    let mut cell = Cell::default();
    let largest = one.machines.iter().fold((MilliCpu(0), Bytes(0), Bytes(0)), |most, machine| {
        let of = &machine.capacity;
        (most.0.max(of.cpu), most.1.max(of.ram), most.2.max(of.disk.unwrap_or_default()))
    });
    for copy in 0..copies {
        let name = |name: &str| if copy == 0 { name.to_owned() } else { format!("{name}~{copy}") };
        let offsets = (cell.machines.len(), cell.users.len(), cell.jobs.len());
        for machine in &one.machines {
            let mut machine = machine.clone();
            machine.name = name(&machine.name);
            machine.rack = machine.rack.as_deref().map(name);
            machine.power = machine.power.as_deref().map(name);
            cell.machines.push(machine);
        }
        cell.users.extend(one.users.iter().map(|user| name(user)));
        for (number, job) in one.jobs.iter().enumerate() {
            let mut job = job.clone();
            job.name = name(&job.name);
            job.user = UserId::from_index(offsets.1 + job.user.index());
            job.alloc_set = job.alloc_set.map(|id| JobId::from_index(offsets.2 + id.index()));
            for task in &mut job.tasks {
                if let TaskState::Running { on: Some(host) } = &mut task.state {
                    *host = moved(*host, offsets.0, offsets.2);
                }
            }
            if copy > 0 {
                perturb(&mut job, copy, number, largest);
            }
            cell.jobs.push(job);
        }
    }
    Trace { cell, ..trace }
}

/// Translates a host of the original cell into the same host of a copy, whose machines and jobs
/// begin at these indices.
fn moved(host: Host, machines: usize, jobs: usize) -> Host {
    match host {
        Host::Machine(id) => Host::Machine(MachineId::from_index(machines + id.index())),
        Host::Alloc(id) => {
            Host::Alloc(TaskId { job: JobId::from_index(jobs + id.job.index()), ..id })
        }
    }
}

fn perturb(job: &mut Job, copy: usize, number: usize, largest: (MilliCpu, Bytes, Bytes)) {
    if job.kind == cell::JobKind::AllocSet || job.alloc_set.is_some() {
        return;
    }
    let factor = |resource: u64| {
        let of = (copy as u64) << 40 | (number as u64) << 2 | resource;
        LEAST + scatter(of) % SPAN
    };
    let (cpu, ram, disk) = (factor(0), factor(1), factor(2));
    let scaled = |amount: u64, factor: u64, most: u64| {
        let scaled = (u128::from(amount) * u128::from(factor)).div_ceil(1000);
        u64::try_from(scaled).unwrap_or(u64::MAX).min(most.max(amount))
    };
    for task in &mut job.tasks {
        let limit = &mut task.limit;
        if limit.gpu.count == 0 {
            limit.cpu = MilliCpu(scaled(limit.cpu.0, cpu, largest.0.0));
            limit.ram = Bytes(scaled(limit.ram.0, ram, largest.1.0));
            limit.disk = Bytes(scaled(limit.disk.0, disk, largest.2.0));
        }
    }
}

/// Hashes 64 bits with the finaliser of splitmix64 (Steele et al. 2014).
pub(crate) fn scatter(value: u64) -> u64 {
    let mut z = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}
