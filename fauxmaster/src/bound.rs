//! Lower bound on the number of machines that a workload needs, by volume.
//!
//! Machines are taken in a given order. No packing fits on fewer machines than the shortest prefix
//! whose capacity covers, for each resource by itself, what the tasks are charged. A job with a limit for each
//! machine needs its tasks over that limit. Some tasks may stay pending; for each resource
//! the largest ones in it are left out, so that the bound holds whichever tasks those are.

use std::collections::BTreeMap;

use cell::{Cell, GpuRequest, JobId, Resources, TaskId};
use scheduler::state::rule_summary::{ClusterResource, machine_limit};
use scheduler::{Accounting, Slot};

/// The total that a workload asks for, without the tasks that may stay pending.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Volume {
    /// CPU, RAM, disk and GPU charged to the account that all tasks share.
    charged: [u128; 4],
    /// CPU and RAM limits of production tasks, if the accounting keeps them apart; else 0.
    prod_limits: [u128; 2],
    /// Number of machines that a job needs because of its limit for each; the largest over all jobs.
    machine_count: usize,
    /// The further resources of a Kubernetes cluster, with their totals.
    of_cluster: Vec<(ClusterResource, u128)>,
}

impl Volume {
    /// Sums up these tasks and allocs, of which `allowed` may stay pending: any, or only those
    /// marked in `picky` (parallel to `tasks`).
    pub(crate) fn of(
        cell: &Cell,
        tasks: &[TaskId],
        accounting: Accounting,
        allowed: usize,
        picky: Option<&[bool]>,
    ) -> Self {
        let mut charges: Vec<[u64; 4]> = Vec::with_capacity(tasks.len());
        let mut prod: Vec<[u64; 2]> = Vec::with_capacity(tasks.len());
        let mut counts: BTreeMap<JobId, usize> = BTreeMap::new();
        for &id in tasks {
            let job = cell.job(id.job);
            let limit = cell.task(id).limit;
            // A task in an alloc uses the alloc's resources, not the machine's.
            let on_machine = job.alloc_set.is_none();
            charges.push(if on_machine {
                amounts(accounting.charge(cell.task(id)))
            } else {
                [0; 4]
            });
            let apart = accounting.keeps_limits_apart();
            let promised = on_machine && apart && job.priority.band().is_prod();
            prod.push(if promised { [limit.cpu.0, limit.ram.0] } else { [0; 2] });
            if on_machine {
                *counts.entry(id.job).or_default() += 1;
            }
        }
        let may_wait = |index: usize| picky.is_none_or(|picky| picky[index]);
        let sum = |amount: &dyn Fn(usize) -> u64| -> u128 {
            let all: u128 = (0..tasks.len()).map(|i| u128::from(amount(i))).sum();
            let mut waiting: Vec<u64> =
                (0..tasks.len()).filter(|&i| may_wait(i)).map(amount).collect();
            waiting.sort_unstable_by(|a, b| b.cmp(a));
            all - waiting.iter().take(allowed).map(|&amount| u128::from(amount)).sum::<u128>()
        };
        let with_total = |it: ClusterResource| {
            let total = sum(&|i| it.asked[i]);
            (it, total)
        };
        Self {
            of_cluster: ClusterResource::all(cell, tasks).into_iter().map(with_total).collect(),
            charged: [0, 1, 2, 3].map(|r| sum(&|i| charges[i][r])),
            prod_limits: [0, 1].map(|r| sum(&|i| prod[i][r])),
            machine_count: counts
                .into_iter()
                .filter_map(|(job, count)| {
                    Some(
                        count
                            .saturating_sub(allowed)
                            .div_ceil(machine_limit(cell, job)?.max(1) as usize),
                    )
                })
                .max()
                .unwrap_or(0),
        }
    }

    /// Leaves out tasks with these limits in all, of which there are at most `count`. No task is charged more than its limit.
    pub(crate) fn without(self, limits: [u128; 4], count: usize) -> Self {
        let less = |(it, total): (ClusterResource, u128)| {
            let most = u128::from(it.asked.iter().copied().max().unwrap_or(0));
            (it, total.saturating_sub(most * count as u128))
        };
        Self {
            of_cluster: self.of_cluster.into_iter().map(less).collect(),
            charged: std::array::from_fn(|at| self.charged[at].saturating_sub(limits[at])),
            prod_limits: std::array::from_fn(|at| self.prod_limits[at].saturating_sub(limits[at])),
            machine_count: self.machine_count.saturating_sub(count),
        }
    }

    /// Leaves out what rests on filters, for a policy that lifts some.
    pub(crate) fn without_filters(self) -> Self {
        Self { machine_count: 0, of_cluster: Vec::new(), ..self }
    }

    /// Returns how many of these machines, taken in order, the volume needs at least; `None` if all
    /// of them are too few.
    pub(crate) fn machines_needed(&self, cell: &Cell, order: &[Slot]) -> Option<usize> {
        let (mut have, mut least) = ([0_u128; 4], self.machine_count);
        for (resource, total) in self.of_cluster.iter().filter(|it| it.1 > 0) {
            let mut sum = 0;
            let last = order.iter().position(|slot| {
                sum += u128::from(resource.capacity(slot.machine));
                sum >= *total
            });
            least = least.max(last? + 1);
        }
        for (index, slot) in order.iter().enumerate() {
            if self.is_covered(have) && index >= least.max(1) {
                return Some(index);
            }
            let capacity = &cell.machine(slot.machine).capacity;
            have[0] += u128::from(capacity.cpu.0);
            have[1] += u128::from(capacity.ram.0);
            // A machine that states no disk size is taken to have unlimited disk.
            have[2] += capacity.disk.map_or(u128::from(u64::MAX), |disk| u128::from(disk.0));
            have[3] += u128::from(capacity.gpu_count) * u128::from(cell::GPU_DEVICE.0);
        }
        (self.is_covered(have) && order.len() >= least).then_some(order.len())
    }

    fn is_covered(&self, have: [u128; 4]) -> bool {
        (0..4).all(|r| have[r] >= self.charged[r]) && (0..2).all(|r| have[r] >= self.prod_limits[r])
    }
}

pub(crate) fn amounts(resources: Resources) -> [u64; 4] {
    let gpu: GpuRequest = resources.gpu;
    [resources.cpu.0, resources.ram.0, resources.disk.0, gpu.total().0]
}

#[cfg(test)]
mod tests {
    use super::*;
    use cell::spec::{CellBuilder, JobSpec, MachineSpec};

    fn cell(jobs: &[&str]) -> Cell {
        let mut builder = CellBuilder::default();
        let machine: MachineSpec =
            serde_json::from_str(r#"{"name": "m", "count": 10, "cpu": 4, "ram": 100}"#).unwrap();
        builder.add_machine(&machine).unwrap();
        for (index, job) in jobs.iter().enumerate() {
            let text = format!(r#"{{"name": "j{index}", "user": "u", "priority": 200, {job}}}"#);
            let spec: JobSpec = serde_json::from_str(&text).unwrap();
            builder.add_job(&spec).unwrap();
        }
        builder.finish()
    }

    fn check(jobs: &[&str], allowed: usize, expected: Option<usize>) {
        let cell = cell(jobs);
        let tasks: Vec<TaskId> = cell.tasks().map(|(id, _, _)| id).collect();
        let volume = Volume::of(&cell, &tasks, Accounting::Limits, allowed, None);
        assert_eq!(volume.machines_needed(&cell, &Slot::all(&cell)), expected, "{jobs:?}");
    }

    #[test]
    fn the_scarcer_resource_decides() {
        // 9 CPU need three machines of 4; 90 RAM fit on one of 100.
        check(&[r#""count": 9, "limit": {"cpu": 1, "ram": 10}"#], 0, Some(3));
        // 450 RAM need five machines; 9 CPU need only three.
        check(&[r#""count": 9, "limit": {"cpu": 1, "ram": 50}"#], 0, Some(5));
        // 44 CPU do not fit on all ten machines, which have 40.
        check(&[r#""count": 11, "limit": {"cpu": 4, "ram": 1}"#], 0, None);
    }

    #[test]
    fn what_may_wait_is_left_out_largest_first() {
        let jobs = [
            r#""count": 4, "limit": {"cpu": 1, "ram": 1}"#,
            r#""count": 2, "limit": {"cpu": 4, "ram": 1}"#,
        ];
        check(&jobs, 0, Some(3)); // 12 CPU
        check(&jobs, 1, Some(2)); // 8 CPU
        check(&jobs, 2, Some(1));
    }

    #[test]
    fn different_machines_count_by_themselves() {
        let job = r#""count": 7, "limit": {"cpu": "1m", "ram": 1}, "different_machines": true"#;
        check(&[job], 0, Some(7));
        check(&[job], 2, Some(5));
        let job =
            r#""count": 7, "limit": {}, "spread": [{"domain": "machine", "max_per_domain": 2}]"#;
        check(&[job], 0, Some(4));
        check(&[job], 1, Some(3));
    }
}
