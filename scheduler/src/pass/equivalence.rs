//! Equivalence classes of tasks. Tasks with the same demand and the same rules are feasible on the
//! same hosts with the same scores, so one evaluation serves them all (Borg §3.4).
//!
//! A job whose own placements restrict its next task (different machines, spread) has
//! classes of its own.

use std::collections::{BTreeMap, BTreeSet};

use cell::{Cell, Constraint, Job, JobId, MachineId, TaskId};

use crate::random::mix;
use crate::score::Ask;
use crate::state::cluster_rules::PodKey;
use crate::state::job_state;
use crate::state::snapshot::{Demand, Snapshot};

/// Index of a class among the classes of a pass.
pub(crate) type ClassIndex = usize;

/// An equivalence class of tasks.
#[derive(Clone, Debug)]
pub(crate) struct Class {
    pub demand: Demand,
    /// The demand in the form that scores read.
    pub ask: Ask,
    /// Any job of the class; all have the same rules.
    pub job: JobId,
    /// A task of that job in the class.
    pub task: TaskId,
    /// Whether the job's own placements restrict its next task. Such a class belongs to one job.
    pub is_own: bool,
    /// Machines on which tasks of the class may not be placed, ascending.
    pub avoid: Vec<MachineId>,
    /// The only machine that tasks of the class may be placed on; `None`: any.
    pub only_on: Option<MachineId>,
    /// Whether hard constraints, machines to avoid or fixed ports exclude hosts.
    pub excludes: bool,
    /// Whether any preference besides the base score makes hosts differ for the class, or its own
    /// placements limit it beyond different machines: soft constraints, packages, spread.
    pub has_preferences: bool,
    /// Seed for tie-breaks: a hash of the class's properties, which does not depend on the order in
    /// which classes were met.
    pub tie: u64,
}

/// The rules that distinguish classes: constraints, packages, the alloc set, the job itself if its
/// own placements matter, the fixed ports, the machines that the task avoids, and the only one that it may
/// be placed on.
type RuleKey = (
    Vec<Constraint>,
    BTreeSet<String>,
    Option<JobId>,
    Option<JobId>,
    Vec<u16>,
    (Vec<MachineId>, Option<MachineId>),
);

/// The equivalence classes of a pass.
#[derive(Clone, Debug, Default)]
pub(crate) struct Classes {
    pub all: Vec<Class>,
    by_key: BTreeMap<(Demand, usize, bool, Option<PodKey>), ClassIndex>,
    rules: BTreeMap<RuleKey, usize>,
    /// The index of the rules of a job that has none.
    no_rules: Option<usize>,
    /// By job, the index of its rules, plus one; 0 until they are looked up.
    rules_of_job: Vec<u32>,
    /// By job, where its tasks begin in `of_task`, plus one; 0 until one of them is looked up.
    begins: Vec<u32>,
    /// Class of each task, plus one; 0 until the task is looked up.
    of_task: Vec<u32>,
}

fn plus_one(index: usize) -> u32 {
    u32::try_from(index + 1).expect("fewer than 2^32 tasks")
}

impl Classes {
    pub(crate) fn new(snapshot: &Snapshot<'_>) -> Self {
        let unknown = || vec![0; snapshot.cell.jobs.len()];
        Self { rules_of_job: unknown(), begins: unknown(), ..Self::default() }
    }

    /// Returns the class of a task, creating it if it is new. Tasks that are `is_apart` share none with others.
    pub(crate) fn of(
        &mut self,
        snapshot: &Snapshot<'_>,
        task: TaskId,
        seed: u64,
        is_apart: bool,
    ) -> ClassIndex {
        let begin = &mut self.begins[task.job.index()];
        if *begin == 0 {
            *begin = plus_one(self.of_task.len());
            self.of_task.resize(self.of_task.len() + snapshot.cell.job(task.job).tasks.len(), 0);
        }
        let at = (*begin - 1 + task.position) as usize;
        if let Some(class) = self.of_task[at].checked_sub(1) {
            return class as usize;
        }
        let of_task = snapshot.cell.task(task);
        let rules = match (of_task.avoid.as_slice(), of_task.only_on) {
            ([], None) => self.rules_of(snapshot.cell, task.job),
            (avoid, only_on) => self.number(snapshot.cell, task.job, avoid, only_on),
        };
        let demand = snapshot.demand(task);
        let next = self.all.len();
        let pod = snapshot.cluster.as_ref().map(|cluster| cluster.key(task));
        let class = *self.by_key.entry((demand, rules, is_apart, pod)).or_insert(next);
        if class == next {
            self.all.push(Class::new(snapshot, task, demand, seed));
        }
        self.of_task[at] = plus_one(class);
        class
    }

    fn rules_of(&mut self, cell: &Cell, id: JobId) -> usize {
        if let Some(rules) = self.rules_of_job[id.index()].checked_sub(1) {
            return rules as usize;
        }
        let job = cell.job(id);
        let has_none = job.constraints.is_empty()
            && job.packages.is_empty()
            && job.ports.is_empty()
            && job.alloc_set.is_none()
            && !job_state::has_own_rules(job);
        let known = self.no_rules.filter(|_| has_none);
        let rules = known.unwrap_or_else(|| self.number(cell, id, &[], None));
        self.no_rules = self.no_rules.or(has_none.then_some(rules));
        self.rules_of_job[id.index()] = plus_one(rules);
        rules
    }

    /// Returns the index of a job's rules combined with those of a task about machines.
    fn number(
        &mut self,
        cell: &Cell,
        id: JobId,
        avoid: &[MachineId],
        only_on: Option<MachineId>,
    ) -> usize {
        let job = cell.job(id);
        let own = job_state::has_own_rules(job).then_some(id);
        let packages = job.packages.clone();
        let ports = job.ports.clone();
        let machines = (avoid.to_vec(), only_on);
        let key = (job.constraints.clone(), packages, job.alloc_set, own, ports, machines);
        let next = self.rules.len();
        *self.rules.entry(key).or_insert(next)
    }
}

impl Class {
    /// Returns the tie-break of a row for this class: hash(seed, class, machine), 24 bits.
    /// `row_tie` is already a hash, so one multiplication mixes the two.
    #[inline(always)]
    pub(crate) fn tie_with(&self, row_tie: u64) -> u64 {
        (row_tie ^ self.tie).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40
    }

    /// Returns a hash of all that tells the class from others, which is the same in every pass with the same seed.
    pub(crate) fn fingerprint(&self) -> u64 {
        let Demand { prod_limit, unstated, .. } = self.demand;
        let [cpu, ram] = prod_limit.map_or([-1; 2], |it| [it.cpu, it.ram]).map(i64::cast_unsigned);
        let only_on = self.only_on.map_or(u64::MAX, |it| it.0.into());
        let rest = [cpu, ram, only_on, unstated.cpu.into(), unstated.ram.into()];
        rest.into_iter().fold(self.tie, |hash, it| mix(hash ^ it))
    }

    fn new(snapshot: &Snapshot<'_>, task: TaskId, demand: Demand, seed: u64) -> Self {
        let job = snapshot.cell.job(task.job);
        let cell::Task { avoid, only_on, .. } = snapshot.cell.task(task);
        Self {
            demand,
            ask: Ask::of(&demand),
            job: task.job,
            task,
            is_own: job_state::has_own_rules(job),
            only_on: *only_on,
            excludes: !(avoid.is_empty() && job.ports.is_empty() && only_on.is_none())
                || snapshot.cluster.is_some()
                || job.constraints.iter().any(Constraint::is_hard),
            has_preferences: !(job.constraints.iter().all(Constraint::is_hard)
                && job.packages.is_empty()
                && job.spread.is_empty()),
            tie: tie_seed(snapshot.cell, job, &demand, avoid, seed),
            avoid: avoid.clone(),
        }
    }
}

fn tie_seed(cell: &Cell, job: &Job, demand: &Demand, avoid: &[MachineId], seed: u64) -> u64 {
    let mut hash = mix(seed);
    let mut add = |value: u64| hash = mix(hash ^ value);
    for amount in [demand.charge.cpu, demand.charge.ram, demand.charge.disk] {
        add(amount.unsigned_abs());
    }
    add(u64::from(demand.gpu.count) << 32 | demand.gpu.milli_each.0);
    add(u64::from(demand.is_prod));
    avoid.iter().for_each(|machine| add(u64::from(machine.0)));
    job.ports.iter().for_each(|&port| add(u64::from(port)));
    let mut add_text = |text: &str| text.bytes().for_each(|byte| add(u64::from(byte)));
    for constraint in &job.constraints {
        add_text(&constraint.to_string());
    }
    job.packages.iter().for_each(|package| add_text(package));
    if let Some(alloc_set) = job.alloc_set {
        add_text(&cell.job(alloc_set).name);
    }
    if job_state::has_own_rules(job) {
        add_text(&job.name);
    }
    hash
}
