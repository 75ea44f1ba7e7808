//! A scheduling pass of a live cell: the policy's pass, and further ones for tasks that lower bands keep waiting.
//!
//! The first pass respects all disruption budgets and fixed ports. From version 3 of the rules on, a task that is
//! left over then preempts tasks of lower bands beyond their budgets, and at last for their ports. So a budget steers
//! the choice of victims, as in Kubernetes, and blocks no higher band.

use std::collections::{BTreeMap, BTreeSet};

use cell::live::State;
use cell::{Band, Cell, Host, JobId, MachineId, TaskId};
use scheduler::{Occupancy, PassOptions, Snapshot, pass_on};

use crate::hidden_rules::HiddenRules;
use crate::stakes::without_patience;

/// One assignment of a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Planned {
    /// The task.
    pub task: TaskId,
    /// Its host.
    pub on: Host,
    /// The machine of that host.
    pub machine: MachineId,
    /// Its GPU devices, one bit each.
    pub gpu_devices: u16,
    /// Tasks that are preempted for it.
    pub victims: Vec<TaskId>,
}

/// What a pass needs to know of a state beside its cell.
#[derive(Debug)]
pub struct LivePass {
    budgets_yield: bool,
    hidden: HiddenRules,
    /// Jobs of the queue with fixed ports, each with the jobs that have to give these up.
    port_holders: BTreeMap<JobId, Vec<JobId>>,
}

impl LivePass {
    /// Prepares a pass for these tasks.
    #[must_use]
    pub fn new(state: &State, queue: &[TaskId]) -> Self {
        let has_ports = |job: &JobId| !state.cell().job(*job).ports.is_empty();
        let jobs: BTreeSet<JobId> =
            queue.chunk_by(|a, b| a.job == b.job).map(|it| it[0].job).collect();
        let holders = |to: JobId| {
            let jobs = state.jobs().filter(|(_, job)| job.ended.is_none());
            (to, jobs.map(|(slot, _)| slot).filter(|&it| state.yields_ports(it, to)).collect())
        };
        let port_holders = jobs.iter().copied().filter(has_ports).map(holders);
        Self {
            budgets_yield: state.rules() >= 3,
            hidden: HiddenRules::new(state, &jobs),
            port_holders: port_holders.filter(|(_, it): &(_, Vec<_>)| !it.is_empty()).collect(),
        }
    }

    /// Returns the assignments, in the order in which they have to be carried out.
    #[must_use]
    pub fn run(
        &self,
        cell: &Cell,
        occupancy: Occupancy,
        queue: &[TaskId],
        options: &PassOptions<'_>,
    ) -> Vec<Planned> {
        let (mut planned, cell) = (Vec::new(), &*self.hidden.applied_to(cell));
        let mut occupancy = pass(cell, occupancy, queue, options, &mut planned);
        if !self.budgets_yield {
            return planned;
        }
        let placed: BTreeSet<TaskId> = planned.iter().map(|it| it.task).collect();
        let mut left: Vec<TaskId> =
            queue.iter().copied().filter(|it| !placed.contains(it)).collect();
        let band_of = |job: JobId| cell.job(job).priority.band();
        let top_band = left.iter().map(|task| band_of(task.job)).max();
        let may_yield = |&band: &Band| {
            !self.port_holders.is_empty() || without_budgets_below(cell, &occupancy, band).is_some()
        };
        if options.policy.abilities().weighs_losses
            && top_band.as_ref().is_some_and(may_yield)
            && let Some(trial) = without_patience(&occupancy, &options.policy)
        {
            let mut could_start = Vec::new();
            let patient: Vec<TaskId> =
                left.iter().copied().filter(|task| !band_of(task.job).is_prod()).collect();
            pass(cell, trial, &patient, options, &mut could_start);
            let jobs: BTreeSet<JobId> =
                could_start.iter().map(|planned| planned.task.job).collect();
            left.retain(|task| !jobs.contains(&task.job));
        }
        let bands: BTreeSet<Band> = left.iter().map(|task| band_of(task.job)).collect();
        for &band in bands.iter().rev() {
            let Some(cell) = without_budgets_below(cell, &occupancy, band) else { break };
            let tasks: Vec<TaskId> =
                left.iter().copied().filter(|task| band_of(task.job) == band).collect();
            occupancy = pass(&cell, occupancy, &tasks, options, &mut planned);
        }
        let mut hopeless = BTreeSet::new();
        for task in left {
            let Some(holders) = self.port_holders.get(&task.job) else { continue };
            if occupancy.placement(task).is_some() || hopeless.contains(&task.job) {
                continue;
            }
            match take_ports(cell, &mut occupancy, task, holders, options) {
                Some(assignment) => planned.push(assignment),
                // The job's other tasks may be tied to other machines.
                None if cell.task(task).only_on.is_some() => {}
                None => drop(hopeless.insert(task.job)),
            }
        }
        planned
    }
}

/// Runs one pass of the policy, adds its assignments to `planned`, and returns the occupancy after them.
pub(crate) fn pass(
    cell: &Cell,
    occupancy: Occupancy,
    queue: &[TaskId],
    options: &PassOptions<'_>,
    planned: &mut Vec<Planned>,
) -> Occupancy {
    let plan = pass_on(Snapshot::resume(cell, occupancy), queue, options);
    planned.extend(plan.assignments.into_iter().map(|assignment| {
        let machine = plan.end.slot(assignment.row).machine;
        Planned {
            task: assignment.task,
            on: plan.end.alloc(assignment.row).map_or(Host::Machine(machine), Host::Alloc),
            machine,
            gpu_devices: assignment.gpu_devices,
            victims: assignment.victims,
        }
    }));
    plan.end.into_rooms()
}

/// Iterates over the tasks of a job that have a place.
pub(crate) fn placed(
    cell: &Cell,
    occupancy: &Occupancy,
    job: JobId,
) -> impl Iterator<Item = TaskId> {
    let positions = (0..).take(cell.job(job).tasks.len());
    let tasks = positions.map(move |position| TaskId { job, position });
    tasks.filter(|&task| occupancy.placement(task).is_some())
}

/// Returns the cell without the disruption budgets of lower bands; `None` if no placed task has one.
pub(crate) fn without_budgets_below(
    cell: &Cell,
    occupancy: &Occupancy,
    band: Band,
) -> Option<Cell> {
    let mut changed: Option<Cell> = None;
    for (index, job) in cell.jobs.iter().enumerate() {
        let own = job.priority.band();
        if job.max_disrupted.is_some()
            && own < band
            && !own.is_prod()
            && placed(cell, occupancy, JobId::from_index(index)).next().is_some()
        {
            changed.get_or_insert_with(|| cell.clone()).jobs[index].max_disrupted = None;
        }
    }
    changed
}

/// Places a task as if the tasks of `holders` were gone, and preempts those of them whose ports it then takes.
fn take_ports(
    cell: &Cell,
    occupancy: &mut Occupancy,
    task: TaskId,
    holders: &[JobId],
    options: &PassOptions<'_>,
) -> Option<Planned> {
    let holders: Vec<TaskId> =
        holders.iter().flat_map(|&job| placed(cell, occupancy, job)).collect();
    let mut without = (!holders.is_empty()).then(|| occupancy.clone())?;
    holders.iter().for_each(|&holder| drop(without.remove(holder)));
    let unbudgeted = without_budgets_below(cell, &without, cell.job(task.job).priority.band());
    let mut tried = Vec::new();
    let after = pass(unbudgeted.as_ref().unwrap_or(cell), without, &[task], options, &mut tried);
    let row = after.placement(task)?.row;
    let mut found = tried.into_iter().find(|it| it.task == task)?;
    let shares_ports = |holder: &TaskId| {
        let machine = occupancy.placement(*holder).map(|it| occupancy.slot(it.row).machine);
        machine.is_some_and(|it| cell.port_host(it) == cell.port_host(found.machine))
    };
    let mut victims: Vec<TaskId> = holders.into_iter().filter(shares_ports).collect();
    victims.append(&mut found.victims);
    for &victim in &victims {
        // A task in an alloc has gone with it.
        if occupancy.placement(victim).is_some() {
            occupancy.remove(victim);
        }
    }
    occupancy.place_recorded(cell, task, row, Some(found.gpu_devices));
    Some(Planned { victims, ..found })
}
