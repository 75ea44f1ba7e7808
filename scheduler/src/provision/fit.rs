//! Whether a task fits on a machine in an autoscaler's plan.
//!
//! A pass cannot answer that, because the machine may be down and the other tasks on it are only planned. This module keeps
//! the counts of the plan, and takes the rules from the policy's [`Filters`] and from [`feasible`].

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::rc::Rc;

use cell::{DomainKind, JobId, Machine, Spread, TaskId};

use super::market::Size;
use super::stock::Stock;
use super::{MachineType, WaitingTask};
use crate::stage::Filters;
use crate::state::cluster_rules::planned::{PlannedCounts, PlannedPods};
use crate::state::feasible::{self, HardRules};
use crate::state::snapshot::{Amounts, Demand, Gpus, Snapshot};

/// What a task needs when it starts. Tasks with equal needs fit on the same machines.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Need {
    pub demand: Demand,
    /// `None` if only room matters.
    rules: Option<Rules>,
}

impl Need {
    #[inline]
    pub(super) fn size(&self) -> Size {
        Size::of(self.demand.charge)
    }

    /// Returns the key that sorts needs by falling GPUs, CPU and memory.
    #[inline]
    pub(super) fn rank(&self) -> impl Ord + use<> {
        Reverse((self.demand.gpu.total(), self.demand.charge.cpu, self.demand.charge.ram))
    }
}

/// Where to find the hard rules of a task.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Rules {
    job: JobId,
    /// The task's position, if the rules may differ from those of the job's other tasks.
    position: Option<u32>,
    /// The maximum number of the job's tasks on one machine.
    per_machine: Option<u32>,
}

/// A machine with the tasks that are planned on it.
#[derive(Clone)]
pub(super) struct Bin {
    pub row: usize,
    pub free: Amounts,
    prod_free: Amounts,
    gpus: Gpus,
    /// The number of further tasks that the policy allows.
    free_slots: usize,
    /// Whether the tasks that run on the machine now are ignored.
    starts_empty: bool,
    /// The job of each planned task that has rules.
    planned_jobs: Vec<JobId>,
    /// `None` unless the machine is a node of a Kubernetes cluster.
    pods: Option<Box<PlannedPods>>,
}

/// The sorted needs of the tasks on each row, for one session. Most machines keep their tasks from one scan to the next.
#[derive(Default)]
pub(crate) struct NeedCache(RefCell<BTreeMap<usize, CachedNeeds>>);

#[derive(Default)]
struct CachedNeeds {
    tasks: Vec<TaskId>,
    needs: Rc<[Need]>,
}

/// The test of fit, with the part of a plan that reaches beyond one machine. A clone is cheap.
#[derive(Clone)]
pub(crate) struct Fit<'a> {
    pub(super) snapshot: &'a Snapshot<'a>,
    filters: &'a dyn Filters,
    cache: &'a NeedCache,
    /// For the waiting jobs with a limit per rack or power domain, the row of each running or planned task.
    spread_rows: BTreeMap<JobId, Vec<usize>>,
    pod_counts: PlannedCounts,
}

/// Whether a rule limits the tasks in a domain of several machines.
fn limits_domain(spread: &Spread) -> bool {
    spread.max_per_domain.is_some() && spread.domain != DomainKind::Machine
}

impl<'a> Fit<'a> {
    pub(crate) fn new(
        snapshot: &'a Snapshot<'a>,
        filters: &'a dyn Filters,
        cache: &'a NeedCache,
    ) -> Self {
        Self {
            snapshot,
            filters,
            cache,
            spread_rows: BTreeMap::new(),
            pod_counts: PlannedCounts::default(),
        }
    }

    pub(super) fn machine(&self, row: usize) -> &'a Machine {
        self.snapshot.cell.machine(self.snapshot.slot(row).machine)
    }

    /// Whether a planned task can make a machine feasible for another, through affinity or spread.
    pub(super) fn has_pod_rules(&self) -> bool {
        self.snapshot.cluster.is_some()
    }

    /// Iterates over the rows of a job's running tasks.
    fn running_rows(&self, job: JobId) -> impl Iterator<Item = usize> {
        let positions = (0..).take(self.snapshot.cell.job(job).tasks.len());
        positions
            .filter_map(move |position| self.snapshot.placement(TaskId { job, position }))
            .map(|placement| placement.row)
    }

    /// Returns the first tasks of a group, which have to start together. The others may follow one by one.
    pub(super) fn quorum<'g>(&self, group: &'g [WaitingTask]) -> &'g [WaitingTask] {
        let Some(min) = group[0].gang.and_then(|gang| gang.min) else { return group };
        let missing = (min as usize).saturating_sub(self.running_rows(group[0].task.job).count());
        &group[..missing.clamp(1, group.len())]
    }

    /// Counts the running tasks of the waiting jobs against the limits per rack and power domain.
    pub(super) fn count_running(&mut self, waiting: &[WaitingTask]) {
        for tasks in waiting.chunk_by(|a, b| a.task.job == b.task.job) {
            self.count_running_of(tasks[0].task.job);
        }
    }

    fn count_running_of(&mut self, job: JobId) {
        if self.snapshot.cell.job(job).spread.iter().any(limits_domain) {
            self.spread_rows.insert(job, self.running_rows(job).collect());
        }
    }

    /// Counts a planned task against its job's limits per rack and power domain.
    pub(super) fn count_planned(&mut self, job: JobId, row: usize) {
        if self.snapshot.cell.job(job).spread.iter().any(limits_domain) {
            self.spread_rows.entry(job).or_default().push(row);
        }
    }

    pub(super) fn need(&self, id: TaskId) -> Need {
        let cell = self.snapshot.cell;
        let job = cell.job(id.job);
        let task = cell.task(id);
        let is_unique = !task.avoid.is_empty() || task.only_on.is_some() || cell.kube.is_some();
        let has_rules = is_unique
            || job.different_machines
            || !(job.constraints.is_empty() && job.spread.is_empty() && job.ports.is_empty());
        let rules = has_rules.then(|| Rules {
            job: id.job,
            position: is_unique.then_some(id.position),
            // A cluster's own filters see the planned pods.
            per_machine: if cell.kube.is_some() {
                None
            } else {
                self.filters.job_limit(cell, id.job)
            },
        });
        Need { demand: self.filters.demand(self.snapshot, id), rules }
    }

    /// Returns the needs of some tasks by falling GPUs, CPU and memory.
    pub(super) fn largest_first(&self, tasks: impl Iterator<Item = TaskId>) -> Vec<Need> {
        let mut needs: Vec<Need> = tasks.map(|task| self.need(task)).collect();
        needs.sort_by_key(Need::rank);
        needs
    }

    /// Returns the needs of the tasks that run on some machines, the largest first.
    pub(super) fn needs_on(&self, rows: &[usize]) -> Rc<[Need]> {
        let mut cache = self.cache.0.borrow_mut();
        let mut needs_of = |row: usize| {
            let tasks = self.snapshot.tasks_on(row);
            let cached = cache.entry(row).or_default();
            if cached.tasks != tasks {
                tasks.clone_into(&mut cached.tasks);
                cached.needs = self.largest_first(self.snapshot.workload_on(row)).into();
            }
            Rc::clone(&cached.needs)
        };
        if let &[row] = rows {
            return needs_of(row);
        }
        let mut needs = Vec::new();
        for &row in rows {
            needs.extend_from_slice(&needs_of(row));
        }
        needs.sort_by_key(Need::rank);
        needs.into()
    }

    /// Returns a machine with the tasks that run on it.
    pub(super) fn bin(&self, row: usize) -> Bin {
        let host = &self.snapshot.hosts[row];
        self.as_node(Bin {
            row,
            free: host.free,
            prod_free: host.prod_free,
            gpus: self.filters.free_gpus(self.snapshot, row),
            free_slots: self.filters.task_limit(row).saturating_sub(host.tasks.len()),
            starts_empty: false,
            planned_jobs: Vec::new(),
            pods: None,
        })
    }

    /// Returns a machine without any task but its daemons.
    pub(super) fn empty_bin(&self, row: usize) -> Bin {
        let host = &self.snapshot.hosts[row];
        self.as_node(Bin {
            row,
            free: host.capacity,
            prod_free: host.prod_capacity,
            gpus: Gpus::new(host.gpus.count),
            free_slots: self.filters.task_limit(row),
            starts_empty: true,
            planned_jobs: Vec::new(),
            pods: None,
        })
    }

    /// Sets room aside for the daemons that a bin lacks, if its machine is a node of a Kubernetes cluster.
    #[inline]
    fn as_node(&self, mut bin: Bin) -> Bin {
        if self.snapshot.cluster.is_none() {
            return bin;
        }
        let mut pods = PlannedPods::default();
        pods.added.extend(self.snapshot.daemons_to_come(bin.row));
        let ignored = if bin.starts_empty { self.snapshot.tasks_on(bin.row) } else { &[] };
        for &task in pods.added.iter().chain(ignored) {
            if self.snapshot.cell.is_daemon(task) {
                bin.take(&self.filters.demand(self.snapshot, task));
            } else {
                pods.gone.push(task);
            }
        }
        Bin { pods: Some(Box::new(pods)), ..bin }
    }

    /// Lets the pods on a machine that is to be drained no longer count for affinity and spread.
    pub(super) fn remove_node(&mut self, row: usize) {
        self.pod_counts.remove_node(self.snapshot, row);
    }

    fn count_pods(&mut self, bin: &mut Bin) {
        if let Some((rules, pods)) = self.snapshot.cluster.as_ref().zip(bin.pods.as_mut()) {
            self.pod_counts.add(rules, bin.row, pods);
        }
    }

    /// Whether a task fits on a machine, by room and all hard rules.
    pub(super) fn holds(&self, bin: &Bin, need: &Need) -> bool {
        bin.free_slots > 0
            && feasible::has_room(&need.demand, bin.free, bin.prod_free, &bin.gpus)
            && need.rules.is_none_or(|rules| self.allows(bin, rules) && self.has_quota(bin, rules))
    }

    /// Whether a task could start on a machine next to the running tasks, if the machine were open.
    pub(crate) fn admits(mut self, task: TaskId, row: usize) -> bool {
        self.count_running_of(task.job);
        self.holds(&self.bin(row), &self.need(task))
    }

    /// Whether a task fits on an empty machine of a type, whether or not one is left.
    pub(super) fn type_holds(&self, machine_type: &MachineType, need: &Need) -> bool {
        // The last row is the least likely to have tasks of the plan.
        self.holds(&self.empty_bin(machine_type.rows[machine_type.rows.len() - 1]), need)
    }

    /// Whether the rules that do not count the job's own tasks allow a machine.
    fn allows(&self, bin: &Bin, rules: Rules) -> bool {
        let cell = self.snapshot.cell;
        let job = cell.job(rules.job);
        let id = TaskId { job: rules.job, position: rules.position.unwrap_or(0) };
        let task = rules.position.map(|_| cell.task(id));
        let hard_rules = HardRules {
            job,
            task: id,
            avoid: task.map_or(&[], |task| &task.avoid),
            only_on: task.and_then(|task| task.only_on),
            placed: None,
        };
        let is_planned =
            |port| bin.planned_jobs.iter().any(|&other| cell.job(other).ports.contains(port));
        hard_rules.allow_once_open(self.snapshot, bin.row, bin.starts_empty)
            && !job.ports.iter().any(is_planned)
            && bin
                .pods
                .as_ref()
                .is_none_or(|pods| self.pod_counts.allow(self.snapshot, id, bin.row, pods))
    }

    /// Whether the job may have one more task on a machine, in its rack and in its power domain.
    fn has_quota(&self, bin: &Bin, rules: Rules) -> bool {
        let on_machine = || {
            let running = if bin.starts_empty { &[] } else { self.snapshot.tasks_on(bin.row) };
            running.iter().filter(|task| task.job == rules.job).count()
                + bin.planned_jobs.iter().filter(|&&job| job == rules.job).count()
        };
        let domain_has_quota = |spread: &Spread| {
            let Some(domain) = self.machine(bin.row).domain(spread.domain) else { return true };
            let rows = self.spread_rows.get(&rules.job).into_iter().flatten();
            let nearby = rows.filter(|&&row| {
                row != bin.row && self.machine(row).domain(spread.domain) == Some(domain)
            });
            spread.max_per_domain.is_none_or(|max| nearby.count() + on_machine() < max as usize)
        };
        let spreads = self.snapshot.cell.job(rules.job).spread.iter();
        rules.per_machine.is_none_or(|max| on_machine() < max as usize)
            && spreads.filter(|spread| limits_domain(spread)).all(domain_has_quota)
    }

    /// Plans a task on a machine if it fits, and returns whether it did.
    pub(super) fn place(&mut self, bin: &mut Bin, need: &Need) -> bool {
        let fits = bin.try_add(self, need);
        if fits && let Some(rules) = need.rules {
            self.count_planned(rules.job, bin.row);
            self.count_pods(bin);
        }
        fits
    }

    /// Plans all tasks that fit on a machine, and takes them out of `needs`. Returns whether there were any.
    pub(super) fn fill(&mut self, bin: &mut Bin, needs: &mut Vec<Need>) -> bool {
        let count = needs.len();
        needs.retain(|need| !self.place(bin, need));
        needs.len() < count
    }

    /// Plans one new machine for as many tasks as any of `types` holds, and takes these tasks out of `needs`.
    pub(super) fn fill_new(
        &mut self,
        stock: &mut Stock<'_>,
        types: impl Iterator<Item = usize> + Clone,
        needs: &mut Vec<Need>,
    ) -> Option<NewMachine> {
        let mut claim = Claim::new(types);
        let mut refused = None;
        needs.retain(|need| {
            let stays = refused == Some(*need) || !claim.add(self, stock, need);
            refused = stays.then_some(*need);
            stays
        });
        let mut machine = claim.machine?;
        self.count_pods(&mut machine.bin);
        stock.take(machine.of_type);
        for &job in &machine.bin.planned_jobs {
            self.count_planned(job, machine.bin.row);
        }
        Some(machine)
    }
}

impl Bin {
    /// Adds a task if it fits, and returns whether it did. Other machines do not see the task.
    fn try_add(&mut self, fit: &Fit<'_>, need: &Need) -> bool {
        if !fit.holds(self, need) {
            return false;
        }
        self.take(&need.demand);
        if let Some(Rules { job, position, .. }) = need.rules {
            self.planned_jobs.push(job);
            if let Some((pods, position)) = self.pods.as_mut().zip(position) {
                pods.added.push(TaskId { job, position });
            }
        }
        true
    }

    #[inline]
    fn take(&mut self, demand: &Demand) {
        self.free.subtract(demand.charge);
        self.prod_free.subtract(demand.prod_limit.unwrap_or_default());
        self.gpus.take(self.gpus.choose(demand.gpu).unwrap_or_default(), demand.gpu);
        self.free_slots = self.free_slots.saturating_sub(1);
    }
}

/// A machine that a plan would rent.
pub(super) struct NewMachine {
    pub of_type: usize,
    pub bin: Bin,
}

/// A new machine whose type is still open, like Karpenter's `NodeClaim`.
pub(super) struct Claim<Types> {
    /// A machine of the cheapest type that holds the tasks so far; `None` without tasks.
    pub machine: Option<NewMachine>,
    /// The allowed types that cost more, by rising price.
    dearer_types: Types,
    needs: Vec<Need>,
    /// The sum of the needs.
    total: Amounts,
}

impl<Types: Iterator<Item = usize> + Clone> Claim<Types> {
    /// Makes a claim without tasks.
    pub(super) fn new(types: Types) -> Self {
        Self { machine: None, dearer_types: types, needs: Vec::new(), total: Amounts::default() }
    }

    /// Adds a task if any type in stock holds it too, and returns whether it did.
    pub(super) fn add(&mut self, fit: &Fit<'_>, stock: &Stock<'_>, need: &Need) -> bool {
        let mut total = self.total;
        total.add(need.demand.charge);
        if !self.machine.as_mut().is_some_and(|machine| machine.bin.try_add(fit, need)) {
            let mut types = self.dearer_types.clone();
            let size = Size::of(total);
            let sizes = stock.market.sizes.as_slice();
            let larger =
                types.by_ref().filter(|&of_type| sizes[of_type].covers(size)).find_map(|of_type| {
                    let mut bin = fit.empty_bin(stock.next_row(of_type)?);
                    let holds_all =
                        self.needs.iter().chain([need]).all(|need| bin.try_add(fit, need));
                    holds_all.then_some(NewMachine { of_type, bin })
                });
            if larger.is_none() {
                return false;
            }
            self.machine = larger;
            self.dearer_types = types;
        }
        self.needs.push(*need);
        self.total = total;
        true
    }
}
