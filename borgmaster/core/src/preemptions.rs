//! The leader's notes about its latest preemptions under `least-loss`, from which `why` tells a victim's owner the alternatives.
//!
//! The notes change no decision, and are not replicated.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use cell::borglet::{Incarnation, TaskKey};
use cell::live::{Proposal, State, Target, Timestamp};
use cell::{JobId, MachineId, TaskId};
use scheduler::loss::alternatives::of_proposal;
use scheduler::state::stakes::{Alternatives, Patience, Way};
use scheduler::{Occupancy, Snapshot};

use crate::plan::{Origin, policy_of};
use crate::stakes::with_stakes;
use crate::{Core, LiveOccupancy};

/// The maximum number of victims with a note. Each takes a few hundred bytes.
const NOTE_COUNT_MAX: usize = 10_000;

/// The maximum number of tasks and of machines that a note names for one alternative.
const NAME_COUNT_MAX: usize = 3;

/// The alternatives of one decision, with names instead of the numbers of one pass.
#[derive(Clone, Debug)]
pub(crate) struct Decision {
    /// The task that needed room.
    pub(crate) task: String,
    pub(crate) waiting_loss: f64,
    pub(crate) patience: Patience,
    /// The cheapest first.
    pub(crate) ways: Vec<NamedWay>,
}

#[derive(Clone, Debug)]
pub(crate) struct NamedWay {
    pub is_move: bool,
    pub tasks: Names,
    pub machines: Names,
    pub loss: f64,
}

/// The first few of some names.
#[derive(Clone, Debug)]
pub(crate) struct Names {
    pub first: Vec<String>,
    pub count: usize,
}

impl Decision {
    /// `has_task` says whether the state still has the task that the pass saw under an id.
    pub(crate) fn new(
        state: &State,
        alternatives: &Alternatives,
        has_task: impl Fn(TaskId) -> bool,
    ) -> Self {
        let task_name = |&task: &TaskId| {
            if has_task(task) { state.task_name(task) } else { "a task that has ended".to_owned() }
        };
        let machine_name = |&machine: &MachineId| state.machine_at(machine).spec.name.clone();
        let named = |way: &Way| NamedWay {
            is_move: way.is_move,
            tasks: Names {
                first: way.tasks.iter().take(NAME_COUNT_MAX).map(task_name).collect(),
                count: way.tasks.len(),
            },
            machines: Names {
                first: way.machines.iter().take(NAME_COUNT_MAX).map(machine_name).collect(),
                count: way.machines.len(),
            },
            loss: way.loss,
        };
        Self {
            task: task_name(&alternatives.task),
            waiting_loss: alternatives.waiting_loss,
            patience: alternatives.patience,
            ways: alternatives.ways.iter().map(named).collect(),
        }
    }
}

/// The decision that ended one placement of a task.
#[derive(Clone, Debug)]
pub struct PreemptionNote {
    pub(crate) incarnation: Incarnation,
    pub(crate) decision: Arc<Decision>,
}

/// The part of a proposal that concerns one machine, or the machines that its gangs tie together.
#[derive(Default)]
struct ProposedPart {
    rows: Vec<usize>,
    /// The gangs that start or are evicted there.
    gangs: BTreeSet<JobId>,
    tasks: Vec<TaskId>,
    victims: Vec<TaskId>,
}

impl ProposedPart {
    fn absorb(&mut self, other: Self) {
        // The first task names the decision, so it has to be one that evicts.
        let is_first = self.victims.is_empty() && !other.victims.is_empty();
        let position = if is_first { 0 } else { self.tasks.len() };
        self.tasks.splice(position..position, other.tasks);
        self.rows.extend(other.rows);
        self.gangs.extend(other.gangs);
        self.victims.extend(other.victims);
    }
}

/// Divides a proposal into the parts whose losses are independent of each other.
fn parts_of(state: &State, snapshot: &Snapshot<'_>, proposal: &Proposal) -> Vec<ProposedPart> {
    let gang_of = |task: &TaskId| state.job_at(task.job).spec.run.gang.then_some(task.job);
    let mut by_row: BTreeMap<usize, ProposedPart> = BTreeMap::new();
    for (assignment, _) in &proposal.assignments {
        if let (Target::Machine(machine), Some(task)) =
            (assignment.on, state.task_id(assignment.task))
            && machine.index() < snapshot.machine_count()
        {
            let named = assignment.victims.iter().filter_map(|&(victim, _)| state.task_id(victim));
            let victims: Vec<TaskId> =
                named.filter(|&victim| snapshot.placement(victim).is_some()).collect();
            let gangs = victims.iter().chain([&task]).filter_map(gang_of).collect();
            let part =
                ProposedPart { rows: vec![machine.index()], gangs, tasks: vec![task], victims };
            by_row.entry(machine.index()).or_default().absorb(part);
        }
    }

    let mut parts: Vec<ProposedPart> = Vec::new();
    for on_machine in by_row.into_values() {
        let mut joined = ProposedPart::default();
        for earlier in parts.extract_if(.., |part| !part.gangs.is_disjoint(&on_machine.gangs)) {
            joined.absorb(earlier);
        }
        joined.absorb(on_machine);
        parts.push(joined);
    }
    parts
}

#[derive(Debug, Default)]
pub(crate) struct Preemptions {
    notes: BTreeMap<TaskKey, PreemptionNote>,
    /// The keys of `notes`, oldest first.
    order: VecDeque<TaskKey>,
}

impl Preemptions {
    /// Notes the evictions that the optimizer proposes. Each part of the proposal counts as one decision.
    pub(crate) fn add_proposal(
        &mut self,
        state: &State,
        occupancy: &mut LiveOccupancy,
        now: Timestamp,
        proposal: &Proposal,
    ) {
        if proposal.assignments.iter().all(|(assignment, _)| assignment.victims.is_empty()) {
            return;
        }
        let policy = policy_of(state);
        if !policy.abilities().weighs_losses {
            return;
        }

        let occupancy = with_stakes(Occupancy::clone(occupancy.get(state)), state, now, &policy);
        let snapshot = Snapshot::resume(state.cell(), occupancy);
        for ProposedPart { rows, tasks, victims, .. } in parts_of(state, &snapshot, proposal) {
            if !victims.is_empty() {
                let alternatives = of_proposal(&snapshot, &tasks, &rows, victims);
                self.add(state, &Origin::of(state, 0), &alternatives);
            }
        }
    }

    /// Notes the decision of a pass for each task that it evicts, including the rest of a victim's gang.
    pub(crate) fn add(&mut self, state: &State, origin: &Origin, alternatives: &Alternatives) {
        let Some(chosen) = alternatives.ways.first() else { return };
        let decision =
            Arc::new(Decision::new(state, alternatives, |task| origin.key(state, task).is_some()));
        let mut victims = chosen.tasks.clone();
        victims.retain(|&victim| origin.key(state, victim).is_some());
        let mut gangs: Vec<_> = victims
            .iter()
            .map(|victim| victim.job)
            .filter(|&job| state.job_at(job).spec.run.gang)
            .collect();
        gangs.sort_unstable();
        gangs.dedup();
        for job in gangs {
            victims.extend(
                (0..).take(state.job_at(job).tasks.len()).map(|position| TaskId { job, position }),
            );
        }

        for (key, incarnation) in
            victims.into_iter().filter_map(|victim| origin.placement(state, victim))
        {
            let note = PreemptionNote { incarnation, decision: Arc::clone(&decision) };
            if self.notes.insert(key, note).is_none() {
                self.order.push_back(key);
            }
            if self.order.len() > NOTE_COUNT_MAX
                && let Some(oldest) = self.order.pop_front()
            {
                self.notes.remove(&oldest);
            }
        }
    }
}

impl Core {
    /// Returns the latest decision of this leader to preempt the task `JOB/INDEX`.
    #[must_use]
    pub fn preemption_of(&self, task: &str) -> Option<PreemptionNote> {
        let key = self.state.key(self.state.task_named(task)?);
        self.leader.as_ref()?.preemptions.notes.get(&key).cloned()
    }
}
