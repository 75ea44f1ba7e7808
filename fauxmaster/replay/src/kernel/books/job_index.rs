//! Counts by job that follow from the tasks. Jobs are named by their ids in the trace.

use cell::MachineId;
use traces_model::history::{Arrival, History, TaskNumber};

use crate::kernel::tasks::{Phase, Tasks};
use crate::metrics::sparse_rows::SparseRows;

#[derive(Debug, Default)]
pub(super) struct JobIndex {
    /// The ids of all jobs, ascending.
    jobs: Vec<u64>,
    /// For each of `jobs`, the number of its tasks that have not ended, including those still to arrive.
    open_task_counts: Vec<u32>,
    /// The position in `jobs` of each task's job.
    position_of_task: Vec<u32>,
    /// The jobs that run on each row.
    tenants: SparseRows<Vec<Tenant>>,
}

#[derive(Clone, Copy, Debug)]
struct Tenant {
    job: u64,
    task_count: u32,
}

impl JobIndex {
    pub(super) fn new(history: &History, tasks: &Tasks<'_>) -> Self {
        let mut jobs: Vec<u64> = history.lives.iter().map(|life| life.key.job).collect();
        // The tasks of a job are mostly next to each other, so this leaves little to sort.
        jobs.dedup();
        jobs.sort_unstable();
        jobs.dedup();
        let mut index = Self {
            open_task_counts: vec![0; jobs.len()],
            jobs,
            position_of_task: Vec::with_capacity(history.lives.len()),
            tenants: SparseRows::new(history.cell.machines.len()),
        };

        let mut position = 0;
        for (life, task) in history.lives.iter().zip(tasks.iter()) {
            let job = life.key.job;
            let nearby = (position..position + 2).find(|&near| index.jobs.get(near) == Some(&job));
            position = nearby.unwrap_or_else(|| index.jobs.partition_point(|&other| other < job));
            index
                .position_of_task
                .push(u32::try_from(position).expect("there are fewer than 2^32 tasks"));

            // A later version of a task is not a task, and neither is one by which an elastic job could grow.
            let is_only_possible =
                life.arrival == Arrival::ByUpdate && task.phase() == Phase::Absent;
            if !is_only_possible && task.phase() != Phase::Gone {
                index.open_task_counts[position] += 1;
            }
            if let Phase::Running { machine, .. } = task.phase() {
                index.add_running(job, machine, 1);
            }
        }
        index
    }

    pub(super) fn has_open_tasks(&self, job: u64) -> bool {
        self.jobs.binary_search(&job).is_ok_and(|position| self.open_task_counts[position] > 0)
    }

    /// Returns the number of open tasks of a task's job.
    pub(super) fn open_task_count(&mut self, task: TaskNumber) -> &mut u32 {
        &mut self.open_task_counts[self.position_of_task[task as usize] as usize]
    }

    /// Counts running tasks on a machine, and returns how many their job has there.
    pub(super) fn add_running(&mut self, job: u64, machine: MachineId, task_count: u32) -> u32 {
        let tenants = self.tenants.get_mut(machine.index());
        if let Some(tenant) = tenants.iter_mut().find(|tenant| tenant.job == job) {
            tenant.task_count += task_count;
            return tenant.task_count;
        }
        tenants.push(Tenant { job, task_count });
        task_count
    }

    pub(super) fn remove_running(&mut self, job: u64, machine: MachineId) {
        let tenants = self.tenants.get_mut(machine.index());
        let Some(position) = tenants.iter().position(|tenant| tenant.job == job) else { return };
        tenants[position].task_count -= 1;
        if tenants[position].task_count == 0 {
            tenants.swap_remove(position);
        }
    }

    pub(super) fn rename_machine(&mut self, old: MachineId, new: MachineId) {
        for tenant in std::mem::take(self.tenants.get_mut(old.index())) {
            self.add_running(tenant.job, new, tenant.task_count);
        }
    }
}
