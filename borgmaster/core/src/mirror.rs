//! The copy of a cell that a scheduler outside of the master keeps.
//!
//! In: a whole state, and the log's entries after it. Out: batches of waiting tasks, and proposals for their
//! plans. The cell goes on while a batch is planned, so each plan is checked against the newest state before it
//! is proposed. Only what happens after that can make the master refuse a part of it.

use cell::live::{
    Assignment, Choice, DisruptionsLeft, Op, Phase, Proposal, State, Target, Timestamp,
};
use cell::{Cell, Host, JobKind, MachineId, TaskId};
use scheduler::own::view::{FinishedJob, Past, Timeline};
use scheduler::{Draft, Occupancy, PassOptions, Snapshot};

use crate::backlog::AGAIN_MS;
use crate::hidden_rules::HiddenRules;
use crate::plan::{Origin, PASS_TASK_COUNT_MAX, pass_options, policy_of};
use crate::stakes::with_stakes;
use crate::{EntryError, LiveOccupancy, PROPOSE_AGAIN_MS, decode};

/// A gang joins a batch after this wait. By then the master's queue has tried to start it, with the policy's own placement.
const GANG_WAIT_MS_MIN: u64 = 2 * AGAIN_MS;

/// A state that follows the log.
#[derive(Debug)]
pub struct Mirror {
    state: State,
    occupancy: LiveOccupancy,
    fruitless: Option<Fruitless>,
    /// The last proposal with its time, until it comes back in the log.
    awaited: Option<(Op, Timestamp)>,
    /// Index of the last restore.
    restored: u64,
}

/// The last batch, if it led to nothing.
#[derive(Clone, Copy, Debug)]
struct Fruitless {
    /// The index of its state.
    index: u64,
    task_count: usize,
    at: Timestamp,
}

/// Waiting tasks, with the cell as it was when they were taken.
#[derive(Debug)]
pub struct Batch {
    cell: Cell,
    occupancy: Occupancy,
    tasks: Vec<TaskId>,
    gangs: Vec<Vec<TaskId>>,
    options: PassOptions<'static>,
    origin: Origin,
}

/// The plan of a [`Batch`].
#[derive(Debug)]
pub struct BatchPlan {
    origin: Origin,
    task_count: usize,
    assignments: Vec<(scheduler::Assignment, Host, Choice)>,
}

impl Batch {
    /// Returns the tasks of each gang that the master has left waiting, if the policy weighs losses. A plan may start
    /// these gangs too.
    #[must_use]
    pub fn gangs(&self) -> Vec<Vec<TaskId>> {
        self.gangs.clone()
    }

    /// Plans the batch by a function that gets the cell, the tasks, and the options of the cell's own passes.
    pub fn plan(
        self,
        plan: impl FnOnce(
            Snapshot<'_>,
            &[TaskId],
            &PassOptions<'_>,
        ) -> Vec<(scheduler::Assignment, Choice)>,
    ) -> BatchPlan {
        let Self { cell, occupancy, tasks, gangs, options, origin } = self;
        let machine_count = occupancy.machine_count();
        let mut allocs: Vec<TaskId> =
            (machine_count..occupancy.row_count()).filter_map(|row| occupancy.alloc(row)).collect();
        let mut assignments = Vec::new();
        for (assignment, choice) in plan(Snapshot::resume(&cell, occupancy), &tasks, &options) {
            let host = match assignment.row.checked_sub(machine_count) {
                Some(number) => Host::Alloc(allocs[number]),
                None => Host::Machine(MachineId::from_index(assignment.row)),
            };
            // Each alloc that gets a place is the next row.
            if cell.job(assignment.task.job).kind == JobKind::AllocSet {
                allocs.push(assignment.task);
            }
            // A victim can be placed only once it has stopped, in a later batch.
            if cell.task(assignment.task).state == cell::TaskState::Pending {
                assignments.push((assignment, host, choice));
            }
        }
        BatchPlan { origin, task_count: tasks.len() + gangs.concat().len(), assignments }
    }
}

impl BatchPlan {
    /// Returns the number of tasks that the plan places.
    #[must_use]
    pub const fn placed_count(&self) -> usize {
        self.assignments.len()
    }
}

impl Mirror {
    /// Begins with a whole state.
    #[must_use]
    pub fn new(state: State) -> Self {
        Self {
            state,
            occupancy: LiveOccupancy::default(),
            fruitless: None,
            awaited: None,
            restored: 0,
        }
    }

    /// Returns the state.
    #[must_use]
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// Applies the next entry of the log; it is empty if it holds nothing for the cell.
    ///
    /// # Errors
    /// If the entry cannot be read.
    pub fn apply(&mut self, data: &[u8]) -> Result<(), EntryError> {
        let index = self.state.index() + 1;
        if data.is_empty() {
            self.state.skip(index);
            return Ok(());
        }
        let entry = decode(data)?;
        let changes = self.state.apply(index, &entry).changes;
        self.occupancy.follow(&self.state, &changes);
        self.awaited.take_if(|(op, _)| entry.commands.iter().any(|it| it.op == *op));
        if changes.contains(&cell::live::Change::Restored) {
            self.restored = index;
        }
        Ok(())
    }

    /// Returns the tasks that wait at this time of the cell. `None`: there are none, nothing has changed for them, the
    /// last plan is not in the state yet, or there are so many that the master places them itself.
    pub fn batch(&mut self, now: Timestamp) -> Option<Batch> {
        let state = &self.state;
        self.awaited.take_if(|(_, at)| now.since_ms(*at) >= PROPOSE_AGAIN_MS);
        if self.awaited.is_some() || state.waiting_count() > PASS_TASK_COUNT_MAX {
            return None;
        }
        let mut keys: Vec<_> =
            state.waiting().filter(|&key| state.is_eligible(key, now.max(state.now()))).collect();
        keys.retain(|&key| state.task_id(key).is_some_and(|id| !state.is_queued(id.job)));
        let gangs = waiting_gangs(state, now.max(state.now()));
        let gang_tasks = gangs.concat();
        let task_count = keys.len() + gang_tasks.len();
        let is_unchanged = |last: Fruitless| {
            // Losses change with time alone.
            let is_due =
                || now.since_ms(last.at) >= AGAIN_MS && policy_of(state).abilities().weighs_losses;
            last.index == state.index() && last.task_count == task_count && !is_due()
        };
        if task_count == 0 || self.fruitless.is_some_and(is_unchanged) {
            return None;
        }
        keys.sort_unstable();
        // Kubernetes' policies preempt by other rules than the search does.
        let policy = Some(policy_of(state)).filter(|it| it.abilities().plans);
        let policy = policy.unwrap_or_else(|| scheduler::policies().swap_remove(0));
        let tasks: Vec<TaskId> = keys.into_iter().filter_map(|key| state.task_id(key)).collect();
        let jobs = tasks.iter().chain(&gang_tasks).map(|task| task.job).collect();
        let hidden = HiddenRules::new(state, &jobs);
        Some(Batch {
            cell: with_ages(hidden.applied_to(state.cell()).into_owned(), state, now),
            occupancy: with_stakes(
                Occupancy::clone(self.occupancy.get(state)),
                state,
                now,
                &policy,
            ),
            tasks,
            gangs,
            options: pass_options(policy, scheduler::mix(state.index())),
            origin: Origin::of(state, 0),
        })
    }

    /// Returns the past that the hooks of a policy see. The log has no usage.
    #[must_use]
    pub fn timeline(&self, now: Timestamp) -> Timeline {
        let (state, mut timeline) = (&self.state, Timeline::default());
        let seconds = |at: Timestamp| at.since_ms(Timestamp::default()) as f64 / 1e3;
        timeline.now = seconds(now.max(state.now()));
        for (slot, record) in state.jobs() {
            let (job, mut past) = (state.cell().job(slot), Past::default());
            past.submitted = seconds(record.submitted_at);
            past.requested = record.spec.run.time_limit_seconds.map(f64::from);
            if let Some((at, end)) = record.ended {
                let mut ended = FinishedJob::default();
                (ended.job, ended.user) =
                    (job.name.clone(), state.cell().user(job.user).to_owned());
                (ended.submitted, ended.finished) = (past.submitted, seconds(at));
                (ended.requested, ended.success) =
                    (past.requested, end == cell::live::JobEnd::Finished);
                timeline.finished.push(ended);
            }
            for (position, task) in (0..).zip(record.tasks.iter()) {
                let id = TaskId { job: slot, position };
                past.start = task.phase.place().map(|it| (seconds(it.since), it.machine.index()));
                if past.start.is_some()
                    || state.has_task(id) && state.is_eligible(state.key(id), now.max(state.now()))
                {
                    timeline.tasks.insert(id, past);
                }
            }
        }
        timeline.finished.sort_by(|a, b| a.finished.total_cmp(&b.finished));
        timeline
    }

    /// Returns the proposals for those assignments of a plan that are still possible.
    pub fn propose(&mut self, now: Timestamp, plan: BatchPlan, patience_ms: u64) -> Vec<Proposal> {
        let BatchPlan { origin, task_count, assignments } = plan;
        let mut possible = Vec::new();
        if !assignments.is_empty() && self.restored <= origin.index {
            let state = &self.state;
            let snapshot =
                Snapshot::resume(state.cell(), Occupancy::clone(self.occupancy.get(state)));
            let mut check = Check {
                state,
                origin,
                now: now.max(state.now()),
                draft: Draft::of(snapshot),
                disruptions: DisruptionsLeft::new(state),
            };
            possible.extend(
                assignments
                    .into_iter()
                    .filter_map(|(it, host, choice)| Some((check.carry_out(it, host)?, choice))),
            );
        }
        self.fruitless =
            possible.is_empty().then_some(Fruitless { index: origin.index, task_count, at: now });
        let proposal =
            |part: &[_]| Proposal { index: origin.index, patience_ms, assignments: part.to_vec() };
        let is_gang = |job: u64| self.state.job_of(job).is_some_and(|job| job.spec.run.gang);
        let mut proposals: Vec<Proposal> = Vec::new();
        // The master refuses a gang that comes in two proposals.
        for unit in possible.chunk_by(|(one, _), (other, _)| {
            one.task.job == other.task.job && is_gang(one.task.job)
        }) {
            match proposals.last_mut() {
                Some(last)
                    if last.assignments.len() + unit.len() <= Proposal::ASSIGNMENT_COUNT_MAX =>
                {
                    last.assignments.extend_from_slice(unit);
                }
                _ => proposals.push(proposal(unit)),
            }
        }
        self.awaited = proposals.last().map(|last| (Op::Propose(last.clone()), now));
        proposals
    }

    /// Returns a proposal that only tells the master to leave tasks to this scheduler for so long.
    #[must_use]
    pub const fn sign_of_life(&self, patience_ms: u64) -> Proposal {
        Proposal { index: self.state.index(), patience_ms, assignments: Vec::new() }
    }
}

/// Returns the gangs that a search for the least loss may start, each of which waits as a whole and fits into one proposal.
fn waiting_gangs(state: &State, now: Timestamp) -> Vec<Vec<TaskId>> {
    let has_waited = |&task: &TaskId| {
        state.is_eligible(state.key(task), now)
            && matches!(state.record(task).phase, Phase::Waiting { since, not_before, .. }
                if now.since_ms(since.max(not_before)) >= GANG_WAIT_MS_MIN)
    };
    let gangs: Vec<Vec<TaskId>> = state
        .jobs()
        .filter(|(slot, job)| job.spec.run.gang && state.takes_proposals_for(*slot))
        .filter(|(_, job)| {
            (1..=Proposal::ASSIGNMENT_COUNT_MAX).contains(&(job.spec.count as usize))
        })
        .map(|(slot, job)| (0..job.spec.count).map(move |position| TaskId { job: slot, position }))
        .filter(|tasks| tasks.clone().all(|task| state.has_task(task) && has_waited(&task)))
        .map(Iterator::collect)
        .collect();
    // The policy is looked up last, because that builds the list of all policies.
    if gangs.is_empty() || policy_of(state).abilities().weighs_losses { gangs } else { Vec::new() }
}

/// Returns the cell with the time for which each task that may be preempted has had its place.
fn with_ages(mut cell: Cell, state: &State, now: Timestamp) -> Cell {
    for (slot, job) in
        state.jobs().filter(|(slot, _)| !state.cell().job(*slot).priority.band().is_prod())
    {
        for (position, task) in job.tasks.iter().enumerate() {
            if let Some(place) = task.phase.place() {
                cell.jobs[slot.index()].tasks[position].ran_seconds =
                    Some(now.since_ms(place.since) / 1000);
            }
        }
    }
    cell
}

/// A plan on its way through a newer state than its own.
struct Check<'a> {
    state: &'a State,
    origin: Origin,
    now: Timestamp,
    draft: Draft<'a>,
    disruptions: DisruptionsLeft<'a>,
}

impl Check<'_> {
    /// Returns an assignment without the victims that it no longer needs; `None` if it has become impossible.
    fn carry_out(&mut self, planned: scheduler::Assignment, host: Host) -> Option<Assignment> {
        let Self { state, origin, now, draft, disruptions } = self;
        let scheduler::Assignment { task: id, mut victims, gpu_devices, .. } = planned;
        let task = origin.key(state, id).filter(|&key| state.is_eligible(key, *now))?;
        let (on, row) = match host {
            Host::Machine(machine) => (Target::Machine(machine), machine.index()),
            Host::Alloc(alloc) => {
                (Target::Alloc(origin.key(state, alloc)?), draft.snapshot().row_of_alloc(alloc)?)
            }
        };
        victims.retain(|&it| {
            origin.placement(state, it).is_some() && draft.snapshot().placement(it).is_some()
        });
        let is_possible = draft.snapshot().placement(id).is_none()
            && draft.obeys_rules(id, row)
            && draft.spare(id, row, &mut victims)
            && victims.iter().all(|&victim| disruptions.take(victim));
        is_possible.then(|| {
            victims.iter().for_each(|&victim| drop(draft.remove(victim)));
            let gpu_devices = draft.place_preferring(id, row, gpu_devices);
            let victims =
                victims.into_iter().filter_map(|it| origin.placement(state, it)).collect();
            Assignment { task, on, gpu_devices, victims }
        })
    }
}
