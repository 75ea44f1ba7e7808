//! The workload, grouped into shapes: the 126,000 tasks of the 2011 cell have 1,400 task shapes,
//! and its machines 10 machine shapes.
//!
//! A task shape is a charge and a set of hard constraints. A machine shape is a capacity and the
//! constraint sets that hold there. With more [`Detail`], limits for each machine and a cluster's resources count, too.
//! Bounds ignore all other rules, which makes them lower and never wrong; plans check those task by task.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use cell::{Cell, Constraint, JobId, MachineId, TaskId};
use scheduler::state::rule_summary::{ClusterResource, machine_limit};
use scheduler::{Accounting, Policy, Slot};

/// Number of the resources that every model has.
pub const RESOURCE_COUNT: usize = 6;

/// Most jobs whose limit for each machine becomes a resource. Each splits shapes, and so makes the LPs larger.
const LIMITS_MAX: usize = 16;

/// Names of these resources, which come first in [`Amounts`].
///
/// GPU is the sum over a machine's devices, which asks for less than the real rule, where a task
/// needs room on single devices. The last two resources are the limits of production tasks, under
/// Borg's rule of reclamation (§5.5).
pub const RESOURCES: [&str; RESOURCE_COUNT] =
    ["cpu", "ram", "disk", "gpu", "production cpu", "production ram"];

/// Position of GPU in [`Amounts`].
pub const GPU: usize = 3;

/// An amount of each resource: milli-cores, bytes, bytes, milli-GPU, milli-cores, bytes, and then the further ones of
/// [`Model::resources`].
pub type Amounts = Vec<u64>;

/// The rules that a model knows. Stored certificates depend on the shapes that each gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// Charges, and constraints on attributes.
    Charges,
    /// Also a cluster's number of pods and extended resources, and limits on the tasks of a job on one machine. The
    /// limits that need the most machines are resources, of which each task takes 1; all count for [`TaskShape::most`].
    Rules,
}

impl Detail {
    /// Returns the most detail that holds under a policy, which may lift filters of Kubernetes.
    #[must_use]
    pub fn under(policy: &Policy) -> Self {
        if policy.has_usual_filters() { Self::Rules } else { Self::Charges }
    }
}

/// Capacity of a machine that does not state the resource: any amount fits.
pub const UNLIMITED: u64 = u64::MAX;

/// Tasks with the same charge and the same hard constraints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskShape {
    /// Charge of each task.
    pub demand: Amounts,
    /// Position in [`Model::rules`] of the hard constraints of these tasks.
    pub rules: usize,
    /// Number of tasks.
    pub count: u64,
    /// Most of these tasks that their jobs allow on one machine.
    pub most: u64,
    /// Number of these tasks that may stay pending.
    pub picky_count: u64,
}

/// Tasks of one shape with the same worth.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WorthClass {
    /// Position of the shape in the model.
    pub shape: usize,
    /// Level of the tasks' priority band; 0 is the highest.
    pub level: usize,
    /// Worth of each task.
    pub worth: u64,
    /// Number of tasks.
    pub count: u64,
}

/// Machines with the same capacity that satisfy the same constraint sets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MachineShape {
    /// Capacity of each machine; [`UNLIMITED`] where none is stated.
    pub capacity: Amounts,
    /// Whether the machine satisfies each set of [`Model::rules`].
    pub obeys: Vec<bool>,
    /// Number of such machines in the cell.
    pub count: u64,
}

/// A workload and the machines that it may run on, both grouped into shapes.
#[derive(Clone, Debug)]
pub struct Model {
    /// Names of the resources.
    pub resources: Vec<String>,
    /// Number of the resources that are no limits of jobs; these come last.
    pub physical_count: usize,
    /// The rules that the shapes stand for.
    pub detail: Detail,
    /// The limit for each machine, of the jobs that have more tasks than that.
    pub limits: BTreeMap<JobId, u32>,
    /// Distinct sets of hard constraints.
    pub rules: Vec<BTreeSet<Constraint>>,
    /// Task shapes, in ascending order of charge and then of `rules`.
    pub tasks: Vec<TaskShape>,
    /// Machine shapes, in ascending order of capacity and then of `obeys`.
    pub machines: Vec<MachineShape>,
    /// Shape of each machine of the cell.
    shape_of_machine: Vec<usize>,
    /// Shape of each task passed to [`Model::of`], in the same order; `None` for tasks that run in
    /// an alloc.
    pub shape_of_task: Vec<Option<usize>>,
    /// Number of tasks that may stay pending.
    pub pending_allowed: u64,
    /// Name of one job for each task shape, as an example in messages.
    pub job_names: Vec<String>,
}

impl Model {
    /// Groups tasks and allocs into shapes. Tasks that run in an alloc draw on the alloc's
    /// resources and are left out. `may_wait` tells whether a task may be among the
    /// `pending_allowed` tasks that stay pending.
    #[must_use]
    pub fn of(
        cell: &Cell,
        tasks: &[TaskId],
        accounting: Accounting,
        pending_allowed: u64,
        may_wait: &dyn Fn(TaskId) -> bool,
        detail: Detail,
    ) -> Self {
        let further = Further::of(cell, tasks, detail);
        let mut rules: BTreeMap<BTreeSet<Constraint>, usize> = BTreeMap::new();
        let mut rules_of_job: Vec<Option<usize>> = vec![None; cell.jobs.len()];
        for task in tasks {
            let job = cell.job(task.job);
            rules_of_job[task.job.index()].get_or_insert_with(|| {
                let hard = job.constraints.iter().filter(|c| c.is_hard()).cloned().collect();
                let next = rules.len();
                *rules.entry(hard).or_insert(next)
            });
        }
        let mut by_number: Vec<(BTreeSet<Constraint>, usize)> = rules.into_iter().collect();
        by_number.sort_by_key(|&(_, number)| number);
        let rules: Vec<BTreeSet<Constraint>> =
            by_number.into_iter().map(|(hard, _)| hard).collect();

        let mut by_shape: BTreeMap<(Amounts, usize), Vec<usize>> = BTreeMap::new();
        for (at, &task) in
            tasks.iter().enumerate().filter(|it| cell.job(it.1.job).alloc_set.is_none())
        {
            let demand = demand(cell, task, accounting)
                .into_iter()
                .chain(further.demand(at, task.job))
                .collect();
            by_shape
                .entry((demand, rules_of_job[task.job.index()].unwrap_or(0)))
                .or_default()
                .push(at);
        }
        let (mut shape_of_task, mut job_names, mut task_shapes) =
            (vec![None; tasks.len()], Vec::new(), Vec::new());
        for ((demand, rules), members) in by_shape {
            members.iter().for_each(|&at| shape_of_task[at] = Some(task_shapes.len()));
            job_names.push(cell.job(tasks[members[0]].job).name.clone());
            let ids = || members.iter().map(|&at| tasks[at]);
            let allowed = |(job, count): (JobId, u32)| {
                further.limits.get(&job).map_or(count, |&most| count.min(most))
            };
            task_shapes.push(TaskShape {
                demand,
                rules,
                count: members.len() as u64,
                most: counts_by_job(ids()).into_iter().map(allowed).map(u64::from).sum(),
                picky_count: ids().filter(|&it| may_wait(it)).count() as u64,
            });
        }

        let kinds: Vec<(Amounts, Vec<bool>)> = cell
            .machines
            .iter()
            .enumerate()
            .map(|(at, machine)| {
                let capacity = &machine.capacity;
                let (cpu, ram) = (capacity.cpu.0, capacity.ram.0);
                let disk = capacity.disk.map_or(UNLIMITED, |disk| disk.0);
                let gpu = u64::from(capacity.gpu_count) * cell::GPU_DEVICE.0;
                let obeys = |hard: &BTreeSet<Constraint>| {
                    hard.iter().all(|constraint| constraint.holds(&machine.attributes))
                };
                let amounts = [cpu, ram, disk, gpu, cpu, ram]
                    .into_iter()
                    .chain(further.capacity(MachineId::from_index(at)));
                (amounts.collect(), rules.iter().map(obeys).collect())
            })
            .collect();
        let mut machine_counts: BTreeMap<&(Amounts, Vec<bool>), u64> = BTreeMap::new();
        for kind in &kinds {
            *machine_counts.entry(kind).or_default() += 1;
        }
        let machine_number: BTreeMap<&(Amounts, Vec<bool>), usize> =
            machine_counts.keys().copied().zip(0..).collect();
        let machines = machine_counts
            .iter()
            .map(|(kind, &count)| {
                let (capacity, obeys) = (*kind).clone();
                MachineShape { capacity, obeys, count }
            })
            .collect();
        Self {
            shape_of_machine: kinds.iter().map(|kind| machine_number[kind]).collect(),
            shape_of_task,
            resources: RESOURCES
                .map(str::to_owned)
                .into_iter()
                .chain(further.names(cell))
                .collect(),
            physical_count: RESOURCE_COUNT + further.of_cluster.len(),
            detail,
            limits: further.limits,
            rules,
            tasks: task_shapes,
            machines,
            pending_allowed,
            job_names,
        }
    }

    /// Returns the position of a machine's shape in [`Model::machines`].
    #[must_use]
    pub fn machine_shape(&self, slot: Slot) -> usize {
        self.shape_of_machine[slot.machine.index()]
    }

    /// Returns whether a task of shape `task` could run on an empty machine of shape `machine`.
    #[must_use]
    pub fn fits(&self, task: usize, machine: usize) -> bool {
        let (task, machine) = (&self.tasks[task], &self.machines[machine]);
        machine.obeys[task.rules]
            && task.demand.iter().zip(&machine.capacity).all(|(asked, has)| asked <= has)
    }

    /// Returns what all tasks ask of each resource, over what the machines have that state it; 0 if they have none.
    #[must_use]
    pub fn loads(&self) -> Vec<f64> {
        let of = |r: usize| {
            let stated = self.machines.iter().filter(|it| it.capacity[r] != UNLIMITED);
            let has: f64 = stated.map(|it| it.capacity[r] as f64 * it.count as f64).sum();
            let asked: f64 =
                self.tasks.iter().map(|it| it.demand[r] as f64 * it.count as f64).sum();
            if has > 0.0 { asked / has } else { 0.0 }
        };
        (0..self.resources.len()).map(of).collect()
    }

    /// Counts the machines of each shape among `slots`.
    #[must_use]
    pub fn mix(&self, slots: &[Slot]) -> Vec<u64> {
        let mut mix = vec![0; self.machines.len()];
        for &slot in slots {
            mix[self.machine_shape(slot)] += 1;
        }
        mix
    }
}

/// The resources after those of [`RESOURCES`].
#[derive(Default)]
struct Further {
    of_cluster: Vec<ClusterResource>,
    limits: BTreeMap<JobId, u32>,
    /// The jobs whose limits are resources, the one that needs the most machines first.
    tightest: Vec<JobId>,
}

impl Further {
    fn of(cell: &Cell, tasks: &[TaskId], detail: Detail) -> Self {
        if detail == Detail::Charges {
            return Self::default();
        }
        let counts =
            counts_by_job(tasks.iter().copied().filter(|it| cell.job(it.job).alloc_set.is_none()));
        let limit =
            |(&job, &count)| Some((job, machine_limit(cell, job).filter(|&most| most < count)?));
        let limits: BTreeMap<JobId, u32> = counts.iter().filter_map(limit).collect();
        let mut tightest: Vec<JobId> = limits.keys().copied().collect();
        tightest.sort_by_key(|job| Reverse(counts[job].div_ceil(limits[job].max(1))));
        tightest.truncate(LIMITS_MAX);
        Self { of_cluster: ClusterResource::all(cell, tasks), limits, tightest }
    }

    fn names(&self, cell: &Cell) -> impl Iterator<Item = String> {
        let of_jobs = self.tightest.iter().map(|&job| format!("limit of {}", cell.job(job).name));
        self.of_cluster.iter().map(|it| it.name.clone()).chain(of_jobs)
    }

    fn demand(&self, at: usize, job: JobId) -> impl Iterator<Item = u64> {
        let of_jobs = self.tightest.iter().map(move |&it| u64::from(it == job));
        self.of_cluster.iter().map(move |it| it.asked[at]).chain(of_jobs)
    }

    fn capacity(&self, machine: MachineId) -> impl Iterator<Item = u64> {
        let of_jobs = self.tightest.iter().map(|job| self.limits[job].into());
        self.of_cluster.iter().map(move |it| it.capacity(machine)).chain(of_jobs)
    }
}

fn counts_by_job(tasks: impl Iterator<Item = TaskId>) -> BTreeMap<JobId, u32> {
    let mut counts = BTreeMap::new();
    tasks.for_each(|task| *counts.entry(task.job).or_default() += 1);
    counts
}

/// Returns a task's charge, and for a production task also its limits if the accounting keeps
/// limits apart (Borg's rule of reclamation).
fn demand(cell: &Cell, task: TaskId, accounting: Accounting) -> [u64; RESOURCE_COUNT] {
    let limit = cell.task(task).limit;
    let charge = accounting.charge(cell.task(task));
    let is_prod = cell.job(task.job).priority.band().is_prod();
    let promised = accounting.keeps_limits_apart() && is_prod;
    let [prod_cpu, prod_ram] = if promised { [limit.cpu.0, limit.ram.0] } else { [0, 0] };
    [charge.cpu.0, charge.ram.0, charge.disk.0, charge.gpu.total().0, prod_cpu, prod_ram]
}
