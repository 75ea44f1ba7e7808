//! Rules of a live cell that its [`Cell`] has no words for, in terms that every pass knows.
//!
//! The state would refuse a plan that breaks one, and the scheduler would make the same plan again and again.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use cell::live::State;
use cell::{Band, Cell, JobId, MachineId, Priority, TaskState};

/// What a pass for the tasks of some jobs has to see otherwise than the cell has it.
#[derive(Clone, Debug, Default)]
pub(crate) struct HiddenRules {
    /// Jobs that may not be preempted within their band. A disruption budget of 0 says just that.
    spared: Vec<JobId>,
    /// Jobs in allocs of a lower band, with the priority of those.
    demoted: Vec<(JobId, Priority)>,
    /// Machines that waiting tasks have to avoid, because others of their job are stopping there, or because
    /// the machines are closed to the job or its owner.
    avoided: BTreeMap<JobId, Vec<MachineId>>,
}

impl HiddenRules {
    pub(crate) fn new(state: &State, waiting: &BTreeSet<JobId>) -> Self {
        let mut rules = Self::default();
        if state.rules() < 4 {
            return rules;
        }
        let mut highest: BTreeMap<Band, Priority> = BTreeMap::new();
        for &slot in waiting {
            let priority = state.cell().job(slot).priority;
            highest
                .entry(priority.band())
                .and_modify(|it| *it = priority.max(*it))
                .or_insert(priority);
            let mut machines = state.kept_by_stopping_tasks(slot);
            machines.extend(state.closed_to_job(slot));
            rules.avoided.extend((!machines.is_empty()).then_some((slot, machines)));
        }
        if state.preempts_within_band() && !state.has_allocs() {
            return rules;
        }
        for (slot, _) in state.jobs().filter(|(_, job)| job.ended.is_none()) {
            let priority = state.priority_as_victim(slot);
            rules
                .demoted
                .extend((priority < state.cell().job(slot).priority).then_some((slot, priority)));
            let is_outranked = highest.get(&priority.band()).is_some_and(|&it| it > priority);
            if is_outranked && !state.preempts_within_band() && !priority.band().is_prod() {
                rules.spared.push(slot);
            }
        }
        rules
    }

    /// Returns the machines that a job's waiting tasks have to avoid beside their own.
    pub(crate) fn avoided_by(&self, slot: JobId) -> &[MachineId] {
        self.avoided.get(&slot).map_or(&[], Vec::as_slice)
    }

    /// Returns the cell for the pass.
    pub(crate) fn applied_to<'c>(&self, cell: &'c Cell) -> Cow<'c, Cell> {
        let mut cell = Cow::Borrowed(cell);
        for slot in &self.spared {
            cell.to_mut().jobs[slot.index()].max_disrupted = Some(0);
        }
        for (slot, priority) in &self.demoted {
            cell.to_mut().jobs[slot.index()].priority = *priority;
        }
        for (slot, machines) in &self.avoided {
            let tasks = cell.to_mut().jobs[slot.index()].tasks.iter_mut();
            for task in tasks.filter(|it| it.state == TaskState::Pending) {
                task.avoid.extend(machines);
                task.avoid.sort_unstable();
                task.avoid.dedup();
            }
        }
        cell
    }
}
