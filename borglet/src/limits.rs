//! The limits of a task's cgroup, and its rank where tasks compete.
//!
//! Only what quota pays for goes before other work: a resource that a job leaves unlimited is best effort, as all of a
//! job in the free band is.

use std::collections::BTreeSet;

use cell::Priority;
use cell::borglet::WantedTask;
use cell::container::{CPU_MILLI_MIN, Control, IoSpec, PROCESSES_DEFAULT, RAM_BYTES_MIN};

use crate::cgroup::{Appetite, Hierarchy, Limits};
use crate::folder::Record;

/// Weight at the disks of a task that states none.
const IO_WEIGHT_USUAL: u16 = 100;

/// The resources of a task that quota pays for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Paid {
    pub cpu: bool,
    pub ram: bool,
}

impl Paid {
    pub(crate) const fn of(task: &WantedTask) -> Self {
        let (is_paid, unstated) = (task.priority > Priority::FREE_MAX.get(), task.limit.unstated);
        Self { cpu: is_paid && !unstated.cpu, ram: is_paid && !unstated.ram }
    }
}

/// Returns the priority by which a task is killed when the machine runs out of memory.
pub(crate) fn memory_priority(task: &WantedTask) -> u16 {
    if Paid::of(task).ram { task.priority } else { task.priority.min(Priority::FREE_MAX.get()) }
}

/// Returns how much of a task's RAM is reclaimed last, in bytes.
pub(crate) fn ram_low(task: &WantedTask) -> Option<u64> {
    let asked = task.container.as_ref()?.ram_low.filter(|_| Paid::of(task).ram)?;
    Some(asked.0.min(task.limit.ram.0))
}

/// Returns the limits of a task. `shared_cpus` are the CPUs that no task has to itself.
pub(crate) fn of(record: &Record, shared_cpus: Option<BTreeSet<u32>>) -> Limits {
    let Record { task, given, .. } = record;
    let (container, limit, paid) = (task.container.as_deref(), &task.limit, Paid::of(task));
    let weight_max = if paid.cpu || paid.ram { u16::MAX } else { IO_WEIGHT_USUAL };
    let io = container.and_then(|it| it.io.clone());
    Limits {
        cpu_milli: (!limit.unstated.cpu).then_some(limit.cpu.0),
        ram_bytes: (!limit.unstated.ram).then_some(limit.ram.0),
        processes_max: container.and_then(|it| it.processes_max).unwrap_or(PROCESSES_DEFAULT),
        appetite: match (paid.cpu, task.latency_sensitive) {
            (true, true) => Appetite::LatencySensitive,
            (true, false) => Appetite::Batch,
            (false, true) => Appetite::Least,
            (false, false) => Appetite::BestEffort,
        },
        ram_high: container.and_then(|it| it.ram_high).map(|it| it.0),
        ram_low: ram_low(task),
        own_cpus: given.cpus.clone(),
        shared_cpus,
        io: io.map(|io| IoSpec { weight: io.weight.map(|it| it.min(weight_max)), ..io }),
    }
}

/// Checks whether this machine can enforce what the task needs; the error is for users.
pub(crate) fn check(task: &WantedTask, hierarchy: &Hierarchy) -> Result<(), String> {
    let limit = &task.limit;
    if !limit.unstated.cpu && limit.cpu.0 < CPU_MILLI_MIN {
        return Err(format!(
            "limit.cpu of {}m is below the minimum of {CPU_MILLI_MIN}m",
            limit.cpu.0
        ));
    }
    if !limit.unstated.ram && limit.ram.0 < RAM_BYTES_MIN {
        return Err(format!(
            "limit.ram of {} bytes is below the minimum of {RAM_BYTES_MIN}",
            limit.ram.0
        ));
    }
    for &control in task.container.iter().flat_map(|it| &it.require) {
        let problem = match hierarchy.version() {
            0 => "needs cgroups, which this machine's borglet lacks".to_owned(),
            version if !hierarchy.has(control) => {
                format!("cgroup version {version} does not offer here")
            }
            _ if control == Control::OwnCpus && !Paid::of(task).cpu => {
                "needs `limit.cpu` and a priority of at least 100".to_owned()
            }
            _ => continue,
        };
        return Err(format!("the job requires `{}`, which {problem}", control.name()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn record(priority: u16, limit: Value) -> Record {
        let job = json!({ "name": "a", "priority": priority, "limit": limit });
        let limit = cell::spec::task_limit(&serde_json::from_value(job).unwrap(), 0).unwrap();
        let task = json!({
            "key": { "job": 1, "index": 0 }, "incarnation": 1, "name": "a/0", "priority": priority,
            "limit": limit, "gpu_devices": 0, "user": "ann", "command": [], "grace_ms": 0,
            "latency_sensitive": true, "container": { "ram_low": 900, "io": { "weight": 9000 } },
        });
        let task = serde_json::from_value(task).unwrap();
        Record { task, given: Default::default(), group: String::new() }
    }

    #[test]
    fn only_what_quota_pays_for_goes_before_other_work() {
        let rank = |priority, limit| {
            let record = record(priority, limit);
            let Limits { appetite, ram_low, io, .. } = of(&record, None);
            (appetite, memory_priority(&record.task), ram_low, io.unwrap().weight.unwrap())
        };
        let both = json!({ "cpu": 1, "ram": 500 });
        assert_eq!(rank(359, both.clone()), (Appetite::LatencySensitive, 359, Some(500), 9000));
        assert_eq!(rank(359, json!({ "ram": 500 })), (Appetite::Least, 359, Some(500), 9000));
        assert_eq!(rank(359, json!({})), (Appetite::Least, 99, None, 100));
        assert_eq!(rank(50, both), (Appetite::Least, 50, None, 100));
    }
}
