//! Scheduling: starts passes, and proposes the assignments that they plan.
//!
//! A pass reads an immutable snapshot and returns a plan; it may run on any thread. The leader
//! proposes the plan, and each assignment is checked again when it is applied. Several schedulers
//! may plan at the same time, each for its own share of the jobs. The changes of each applied entry
//! keep the snapshot current.
//!
//! Source: Borg (EuroSys '15) §3.2 and §3.4; Omega (EuroSys '13).

use std::collections::BTreeMap;
use std::sync::Arc;

use cell::borglet::{Incarnation, TaskKey};
use cell::live::Needs;
use cell::live::{
    Applied, Assignment, Change, Entry, EvictCause, ExtendedOp, Op, Refusal, State, Target,
    Timestamp,
};
use cell::{Cell, Host, TaskId};
use scheduler::state::services::UsageHistory;
use scheduler::state::stakes::Alternatives;
use scheduler::{Occupancy, PassOptions, Policy, QueueOrder, Rota, Snapshot, Speed};

use crate::backlog::{AGAIN_MS, Backlog};
use crate::job_queue::{Kept, QueuePass, QueuePlan};
use crate::live_pass::{LivePass, Planned};
use crate::migration::{self, MigrationPass, PlannedMigration};
use crate::occupancy::LiveOccupancy;
use crate::outside::Look;
use crate::reassign::{self, ReassignPass, Reassignment};
use crate::stakes::{Interest, LiveStakes};
use crate::{Core, Output, PROPOSE_AGAIN_MS, stats};

/// Maximum number of assignments in one entry. Applying them takes a replica about a millisecond,
/// in which it answers no question.
const ASSIGNMENT_COUNT_MAX: usize = 128;

/// Maximum number of queued tasks that one pass looks at, so that a long queue does not hold up
/// later tasks. New tasks have the same limit of their own. Our guess: half a second of work if all
/// tasks are different.
pub(crate) const PASS_TASK_COUNT_MAX: usize = 20_000;

/// State that a master keeps for its schedulers.
#[derive(Debug, Default)]
pub(crate) struct Planner {
    pub(crate) occupancy: LiveOccupancy,
    /// Tasks whose assignment is proposed and not applied yet, with the time of the proposal.
    proposed: BTreeMap<TaskKey, Timestamp>,
    /// Waiting tasks, by the scheduler that plans them.
    backlog: BTreeMap<u32, Backlog>,
    /// Whose turn it is. The log does not have this, so a new leader begins with the user of the oldest task.
    rota: Rota,
    /// Number of the pass under way, by scheduler.
    planning: BTreeMap<u32, u64>,
    /// Number of changes so far that may have made room for waiting tasks.
    news_count: u64,
    pass_count: u64,
    batch: Batch,
    /// Time of migration's last look at the state.
    migration_looked_at: Timestamp,
    /// Time of the last look for tasks that could start sooner, and the last task that it tried.
    reassigned: (Timestamp, Option<TaskId>),
}

/// Number of the scheduler that reassigns tasks.
const REASSIGN: u32 = u32::MAX - 2;

/// Number of migration's scheduler.
const MIGRATION: u32 = u32::MAX - 1;

/// Number of the batch queue's scheduler.
const BATCH: u32 = u32::MAX;

/// State of the batch queue's scheduler.
#[derive(Debug, Default)]
struct Batch {
    kept: Option<Kept>,
    /// Time of its last look at the state, and `news_count` then; `None` if a job has come since.
    looked: Option<(Timestamp, u64)>,
    /// Whether the cell is known to have no job for it.
    is_unused: bool,
}

#[derive(Debug)]
enum Pass {
    Tasks(LivePass),
    Batch(Box<(QueuePass, Option<Kept>)>),
    Migration(Box<MigrationPass>),
    Reassign(Box<ReassignPass>),
}

/// A scheduling pass that is ready to run.
#[derive(Debug)]
pub struct PlanRequest {
    scheduler: u32,
    cell: Cell,
    occupancy: Arc<Occupancy>,
    usage_history: Option<Arc<dyn UsageHistory>>,
    stakes: Option<Arc<LiveStakes>>,
    queue: Vec<TaskId>,
    pass: Pass,
    policy: Policy,
    seed: u64,
    origin: Origin,
}

/// Identity of a pass, and of the state that it was planned on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Origin {
    /// The number of the pass.
    pass: u64,
    pub index: u64,
    next_incarnation: u64,
    next_uid: u64,
}

/// Result of a scheduling pass.
#[derive(Debug)]
pub struct PlanResult {
    scheduler: u32,
    origin: Origin,
    examined_count: usize,
    planned: Vec<Planned>,
    preempted: Vec<TaskId>,
    kept: Option<Box<Kept>>,
    migrations: Vec<PlannedMigration>,
    reassignments: Vec<Reassignment>,
    /// The alternatives of each task that evicts others under `least-loss`.
    alternatives: BTreeMap<TaskId, Alternatives>,
}

impl PlanRequest {
    /// Runs the pass. The same request gives the same plan.
    #[must_use]
    pub fn run(self) -> PlanResult {
        let options = pass_options(self.policy, self.seed);
        let mut occupancy = Arc::unwrap_or_clone(self.occupancy);
        occupancy.set_usage_history(self.usage_history);
        occupancy.set_stakes(self.stakes.clone().map(|stakes| stakes as _));
        let (mut migrations, mut reassignments) = (Vec::new(), Vec::new());
        let QueuePlan { planned, preempted, kept } = match self.pass {
            Pass::Tasks(pass) => QueuePlan {
                planned: pass.run(&self.cell, occupancy, &self.queue, &options),
                ..QueuePlan::default()
            },
            Pass::Batch(both) => both.0.run(both.1, &self.cell, occupancy, &options),
            Pass::Migration(pass) => {
                migrations = pass.run(self.cell, occupancy, &options);
                QueuePlan::default()
            }
            Pass::Reassign(pass) => {
                reassignments = pass.run(&self.cell, occupancy, &options);
                QueuePlan::default()
            }
        };
        PlanResult {
            scheduler: self.scheduler,
            origin: self.origin,
            examined_count: self.queue.len(),
            planned,
            preempted,
            kept: kept.map(Box::new),
            migrations,
            reassignments,
            alternatives: self.stakes.map(|stakes| stakes.take_heard()).unwrap_or_default(),
        }
    }
}

/// Returns the policy that the settings name, or else the default one.
pub(crate) fn policy_of(state: &State) -> Policy {
    let wanted = &state.settings().policy;
    let named = scheduler::policies().into_iter().find(|policy| policy.name() == wanted);
    named.unwrap_or_else(|| scheduler::policies().swap_remove(0))
}

/// Returns the options of a pass in a live cell.
pub(crate) fn pass_options(policy: Policy, seed: u64) -> PassOptions<'static> {
    PassOptions {
        policy,
        queue: QueueOrder::RoundRobin,
        seed,
        speed: Speed::default(),
        pending_limit: None,
    }
}

impl Origin {
    pub(crate) fn of(state: &State, pass: u64) -> Self {
        let (next_incarnation, next_uid) = state.next_numbers();
        Self { pass, index: state.index(), next_incarnation, next_uid }
    }

    /// Returns the placement of a task that the pass saw; `None` if it has ended. The task may have a newer one,
    /// which the pass did not judge.
    pub(crate) fn placement(&self, state: &State, id: TaskId) -> Option<(TaskKey, Incarnation)> {
        let (key, place) = (self.key(state, id)?, state.task_place(id)?);
        (place.incarnation.0 < self.next_incarnation).then_some((key, place.incarnation))
    }

    /// Returns the key of a task that the pass saw; `None` if the task is gone and another may have
    /// its slot.
    pub(crate) fn key(&self, state: &State, id: TaskId) -> Option<TaskKey> {
        let key = state.has_task(id).then(|| state.key(id))?;
        (key.job < self.next_uid).then_some(key)
    }
}

impl Planner {
    /// Forgets passes and proposals under way, because the leader changed or the cell was restored.
    pub(crate) fn forget(&mut self) {
        self.proposed.clear();
        self.backlog.clear();
        self.rota = Rota::default();
        self.planning.clear();
        self.batch = Batch::default();
        // The next leader's clock may be behind.
        self.migration_looked_at = Timestamp::default();
        self.reassigned = Default::default();
    }

    /// Starts anew with another state, which a snapshot brought.
    pub(crate) fn start_over(&mut self) {
        // Pass numbers go on, so that the result of an old pass is not mistaken for a new one's.
        *self = Self { pass_count: self.pass_count, ..Self::default() };
    }

    /// Follows the changes of an applied entry.
    pub(crate) fn follow(&mut self, state: &State, changes: &[Change]) {
        self.news_count += u64::from(self.occupancy.follow(state, changes));
    }

    /// Processes an entry that was applied on the leader. Its assignments are no longer under way,
    /// and tasks that wait because of it join the backlog.
    pub(crate) fn entry_applied(
        &mut self,
        state: &State,
        entry: &Entry,
        applied: &Applied,
        scheduler_count: u32,
    ) {
        let queues = |change: &Change| {
            let (Change::Job(job) | Change::Waits(TaskId { job, .. })) = *change else {
                return false;
            };
            state.has_task(TaskId { job, position: 0 }) && state.is_queued(job)
        };
        let configures = entry.commands.iter().any(|it| {
            // The master's own envelopes are frequent, and hold no settings.
            let may_set = it.op.needs() != Needs::Master;
            matches!(it.op, Op::ConfigureQueue(_))
                || (may_set && matches!(it.op.extended(), Some(ExtendedOp::Set(_))))
        });
        if configures || applied.changes.iter().any(queues) {
            (self.batch.looked, self.batch.is_unused) = (None, false);
        }
        for command in &entry.commands {
            if let Op::Assign { assignments } = &command.op {
                for assignment in assignments {
                    self.proposed.remove(&assignment.task);
                }
            }
        }
        for change in &applied.changes {
            match *change {
                Change::Job(slot) if state.has_task(TaskId { job: slot, position: 0 }) => {
                    let job = state.job_at(slot);
                    // An update may lower the limits of running tasks, which makes room for others.
                    self.news_count += u64::from(job.version > 1);
                    let backlog = self.backlog_of(job.uid, scheduler_count);
                    for place in state.waiting_of(slot) {
                        backlog.add(state, TaskId { job: slot, position: place.task.index });
                    }
                }
                Change::Waits(id) if state.has_task(id) => {
                    let uid = state.key(id).job;
                    self.backlog_of(uid, scheduler_count).add(state, id);
                }
                Change::Job(_)
                | Change::Waits(_)
                | Change::JobGone(_)
                | Change::Placed(_)
                | Change::Removed(_)
                | Change::Recharged(..)
                | Change::Machines
                | Change::Open(..)
                | Change::Wanted(..)
                | Change::Restored => {}
            }
        }
        for (task, why) in &applied.refused {
            // The task is gone; the room planned for it is free for others.
            self.news_count += u64::from(*why == Refusal::NotPending);
            self.refused(state, *task, scheduler_count);
        }
    }

    /// Returns a task to its scheduler's backlog, because its assignment was refused or lost.
    fn refused(&mut self, state: &State, task: TaskKey, scheduler_count: u32) {
        if let Some(id) = state.task_id(task) {
            self.backlog_of(task.job, scheduler_count).refuse(state, id);
        }
    }

    /// Returns the backlog of the scheduler that plans a job.
    fn backlog_of(&mut self, job: u64, scheduler_count: u32) -> &mut Backlog {
        self.backlog.entry(scheduler_of(job, scheduler_count)).or_default()
    }
}

/// Returns the number of the scheduler that plans a job.
fn scheduler_of(job: u64, count: u32) -> u32 {
    u32::try_from(job % u64::from(count)).expect("less than the count")
}

impl Core {
    /// Calls `ask` with the snapshot that schedulers would see now.
    pub fn with_snapshot<T>(&mut self, ask: impl FnOnce(&Snapshot<'_>) -> T) -> T {
        let occupancy = Occupancy::clone(self.planner.occupancy.get(&self.state));
        ask(&Snapshot::resume(self.state.cell(), occupancy))
    }

    /// Starts a pass for each idle scheduler that has tasks to look at.
    pub(crate) fn plan(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        let Some(leader) = &mut self.leader else { return };
        let look = leader.outside.tick(&self.state, now);
        let count = self.config.scheduler_count.max(1);
        let planner = &mut self.planner;
        let is_lost = |at: &Timestamp| now.since_ms(*at) >= PROPOSE_AGAIN_MS;
        let lost = planner.proposed.iter().filter(|(_, at)| is_lost(at)).map(|(task, _)| *task);
        for task in lost.collect::<Vec<_>>() {
            planner.proposed.remove(&task);
            planner.refused(&self.state, task, count);
        }
        if self.state.waiting_count() == 0 {
            planner.backlog.values_mut().for_each(Backlog::clear);
            return self.plan_reassignment(now, out);
        }
        planner.news_count += u64::from(look == Look::Everything);
        for scheduler in (0..count).filter(|_| look != Look::Nothing) {
            self.plan_one(now, scheduler, count, out);
        }
        self.plan_batch(now, out);
        self.plan_migration(now, out);
        self.plan_reassignment(now, out);
    }

    /// Starts a pass for tasks that wait for their room and could start sooner elsewhere, if there are any.
    fn plan_reassignment(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        let (state, planner) = (&self.state, &mut self.planner);
        let (looked_at, cursor) = &mut planner.reassigned;
        if state.assigned().next().is_none()
            || now.since_ms(*looked_at) < reassign::PAUSE_MS
            || planner.planning.contains_key(&REASSIGN)
        {
            return;
        }
        *looked_at = now;
        if let Some(pass) = ReassignPass::new(state, now, cursor) {
            self.start_pass(now, REASSIGN, Vec::new(), Pass::Reassign(Box::new(pass)), out);
        }
    }

    /// Starts a pass of migration if it is turned on and due.
    fn plan_migration(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        let (state, planner) = (&self.state, &mut self.planner);
        if state.migration_moves_left(now) == 0
            || now.since_ms(planner.migration_looked_at) < migration::MIGRATION_PAUSE_MS
            || planner.planning.contains_key(&MIGRATION)
        {
            return;
        }
        planner.migration_looked_at = now;
        if let Some(pass) = MigrationPass::new(state, now) {
            self.start_pass(now, MIGRATION, Vec::new(), Pass::Migration(Box::new(pass)), out);
        }
    }

    /// Starts a pass of the batch queue if something may have changed for it, and its last plan has been applied.
    fn plan_batch(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        let (state, planner) = (&self.state, &mut self.planner);
        let Batch { kept, looked, is_unused } = &mut planner.batch;
        let is_due = looked
            .is_none_or(|(at, news)| news != planner.news_count || now.since_ms(at) >= AGAIN_MS)
            || kept
                .as_ref()
                .and_then(Kept::wakes_at)
                .is_some_and(|at| looked.is_none_or(|it| it.0 <= at) && at <= now);
        let is_queued =
            |key: &TaskKey| state.task_id(*key).is_some_and(|id| state.is_queued(id.job));
        if *is_unused
            || !is_due
            || planner.planning.contains_key(&BATCH)
            || planner.proposed.keys().any(is_queued)
        {
            return;
        }
        let pass = QueuePass::new(state, now);
        let queue: Vec<TaskId> = pass.waiting().collect();
        (*looked, *is_unused) = (Some((now, planner.news_count)), !pass.has_jobs());
        if !queue.is_empty() {
            let pass = Pass::Batch(Box::new((pass, kept.take())));
            self.start_pass(now, BATCH, queue, pass, out);
        }
    }

    fn plan_one(&mut self, now: Timestamp, scheduler: u32, count: u32, out: &mut Vec<Output>) {
        let (state, planner) = (&self.state, &mut self.planner);
        if planner.planning.contains_key(&scheduler) {
            return;
        }
        let is_wanted = |task: TaskKey| {
            scheduler_of(task.job, count) == scheduler
                && !planner.proposed.contains_key(&task)
                && state.is_eligible(task, now)
                && state.task_id(task).is_some_and(|id| !state.is_queued(id.job))
        };
        let most = self.config.pass_task_count_max.max(2);
        let backlog = planner.backlog.entry(scheduler).or_default();
        let keys = backlog.take(state, now, planner.news_count, most, is_wanted);
        if keys.is_empty() {
            return;
        }
        let mut queue: Vec<TaskId> = keys.iter().filter_map(|key| state.task_id(*key)).collect();
        planner.rota.sort(state.cell(), &mut queue);
        let pass = Pass::Tasks(LivePass::new(state, &queue));
        self.start_pass(now, scheduler, queue, pass, out);
    }

    fn start_pass(
        &mut self,
        now: Timestamp,
        scheduler: u32,
        queue: Vec<TaskId>,
        pass: Pass,
        out: &mut Vec<Output>,
    ) {
        let policy = self.policy();
        let (state, planner) = (&self.state, &mut self.planner);
        let evicts = matches!(pass, Pass::Tasks(_) | Pass::Batch(_));
        let interest = if evicts { Interest::Evictions } else { Interest::Nothing };
        planner.pass_count += 1;
        planner.planning.insert(scheduler, planner.pass_count);
        out.push(Output::Plan(Box::new(PlanRequest {
            scheduler,
            cell: state.cell().clone(),
            pass,
            queue,
            seed: scheduler::mix(self.config.seed ^ planner.pass_count),
            origin: Origin::of(state, planner.pass_count),
            occupancy: Arc::clone(planner.occupancy.get(state)),
            stakes: LiveStakes::new(state, now, &policy, interest),
            policy,
            usage_history: self.usage_history(),
        })));
    }

    /// Returns the policy that the settings name, or the default policy if there is none of that
    /// name.
    #[must_use]
    pub fn policy(&self) -> Policy {
        policy_of(&self.state)
    }

    /// Proposes those assignments of a finished plan that still make sense.
    pub(crate) fn planned(&mut self, now: Timestamp, result: PlanResult, out: &mut Vec<Output>) {
        let PlanResult {
            scheduler,
            origin,
            examined_count,
            planned,
            preempted,
            kept,
            migrations,
            reassignments,
            alternatives,
        } = result;
        let (state, planner) = (&self.state, &mut self.planner);
        let Some(leader) = &mut self.leader else { return };
        if planner.planning.get(&scheduler) != Some(&origin.pass) {
            return; // Planned for an earlier leader.
        }
        planner.planning.remove(&scheduler);
        if scheduler == MIGRATION {
            for op in migration::still_possible(state, now, &origin, &migrations) {
                self.propose(now, op, out);
            }
            return;
        }
        if scheduler == REASSIGN {
            if let Some(op) = reassign::still_sooner(state, now, &origin, reassignments) {
                self.propose(now, op, out);
            }
            return;
        }
        if scheduler == BATCH {
            planner.batch.kept = kept.map(|it| *it);
        }
        let staleness = state.index().saturating_sub(origin.index);
        stats::count_pass(&mut leader.stats, examined_count, staleness);
        let mut assignments = Vec::with_capacity(planned.len());
        for Planned { task, on, gpu_devices, victims, .. } in planned {
            if let Some(alternatives) = alternatives.get(&task) {
                leader.preemptions.add(state, &origin, alternatives);
            }
            let Some(task) = origin.key(state, task) else {
                // The task is gone; the room planned for it is free for others.
                planner.news_count += 1;
                continue;
            };
            // A victim of the ordinary pass may belong to the batch queue.
            if scheduler != BATCH && state.task_id(task).is_some_and(|id| state.is_queued(id.job)) {
                continue;
            }
            let on = match on {
                Host::Machine(machine) => Some(Target::Machine(machine)),
                Host::Alloc(alloc) => origin.key(state, alloc).map(Target::Alloc),
            };
            let victims = victims.into_iter().map(|victim| origin.placement(state, victim));
            // A victim that this plan itself placed has no incarnation yet. Assignments that depend
            // on it wait for the next pass.
            match (on, victims.collect::<Option<Vec<_>>>()) {
                (Some(on), Some(victims)) => {
                    assignments.push(Assignment { task, on, gpu_devices, victims });
                }
                _ => planner.refused(state, task, self.config.scheduler_count.max(1)),
            }
        }
        if scheduler != BATCH {
            leader.outside.hold_back(state, now, scheduler, &mut assignments);
            for id in assignments.iter().filter_map(|it| state.task_id(it.task)) {
                planner.rota.serve(state.cell().job(id.job));
            }
        }
        planner.proposed.extend(assignments.iter().map(|it| (it.task, now)));
        let tasks: Vec<_> =
            preempted.into_iter().filter_map(|id| origin.placement(state, id)).collect();
        if !tasks.is_empty() {
            self.propose(now, Op::Evict { tasks, cause: EvictCause::Preempted }, out);
        }
        while !assignments.is_empty() {
            let mut count = assignments.len().min(ASSIGNMENT_COUNT_MAX);
            let last = assignments[count - 1].task.job;
            // A gang goes into one entry.
            if state.job_of(last).is_some_and(|job| job.spec.run.gang) {
                count += assignments[count..].iter().take_while(|it| it.task.job == last).count();
            }
            let rest = assignments.split_off(count);
            let chunk = std::mem::replace(&mut assignments, rest);
            self.propose(now, Op::Assign { assignments: chunk }, out);
        }
    }
}

#[cfg(test)]
mod tests {
    use cell::MachineId;
    use cell::live::Settings;

    use super::*;
    use crate::{Config, Input, decode};

    fn submit(name: &str, priority: u16, count: u32) -> Op {
        submit_as("ann", name, priority, count)
    }

    fn submit_as(user: &str, name: &str, priority: u16, count: u32) -> Op {
        let text = format!(
            r#"{{"name": "{name}", "user": "{user}", "priority": {priority}, "count": {count},
                "limit": {{"cpu": 1, "ram": 1}}}}"#
        );
        let spec = Box::new(serde_json::from_str(&text).expect("a job"));
        Op::Submit { spec, is_alloc_set: false }
    }

    fn settings() -> Settings {
        Settings { needs_quota: false, ..Settings::default() }
    }

    /// A leading master whose proposals are committed at once, and whose passes run when the test
    /// says so.
    struct Master {
        core: Core,
        now: Timestamp,
        passes: Vec<PlanRequest>,
        proposed_count: usize,
    }

    impl Master {
        fn new() -> Self {
            let core = Core::new(State::new(settings()), Config::default());
            let mut master =
                Self { core, now: Timestamp(1_000), passes: Vec::new(), proposed_count: 0 };
            master.input(Input::Elected { term: 1 });
            master
        }

        fn input(&mut self, input: Input) {
            let mut inputs = vec![input];
            while let Some(input) = inputs.pop() {
                for output in self.core.step(self.now, input) {
                    match output {
                        Output::Propose { data, .. } => {
                            decode(&data).expect("an entry");
                            self.proposed_count += 1;
                            let index = self.core.state().index() + 1;
                            inputs.push(Input::Committed { index, data });
                        }
                        Output::Plan(pass) => self.passes.push(*pass),
                        Output::Stop { reason } => panic!("{reason}"),
                        Output::Answer { .. }
                        | Output::Event(_)
                        | Output::Wanted(_)
                        | Output::Machines => {}
                    }
                }
            }
            assert_eq!(self.core.state().faults(), []);
        }

        /// Lets time pass, and ticks. Returns the number of tasks in the pass that starts then.
        fn tick_after(&mut self, ms: u64) -> Option<usize> {
            self.now = self.now.plus_ms(ms);
            self.input(Input::Tick);
            self.passes.last().map(|pass| pass.queue.len())
        }

        /// Finishes the pass that is under way.
        fn finish(&mut self) {
            let pass = self.passes.pop().expect("a pass is under way");
            self.input(Input::Planned(pass.run()));
        }

        /// Does the same as [`Self::tick_after`], and finishes the pass.
        fn pass_after(&mut self, ms: u64) -> Option<usize> {
            let count = self.tick_after(ms);
            count.inspect(|_| self.finish())
        }

        fn open_a_machine(&mut self, name: &str) {
            let spec = format!(r#"{{"name": "{name}", "cpu": 2, "ram": 2}}"#);
            let spec = serde_json::from_str(&spec).expect("a machine");
            let machines = vec![(spec, format!("{name}:1"))];
            self.input(Input::Own(Op::AddMachines { machines }));
            let id = self.core.state().machine(name).expect("it was added");
            self.input(Input::Own(Op::Health { machines: vec![(id, true)] }));
        }
    }

    #[test]
    fn new_tasks_are_looked_at_alone_until_there_is_more_room() {
        let mut master = Master::new();
        master.input(Input::Own(submit("first", 10, 30)));
        assert_eq!(master.pass_after(50), Some(30));
        assert_eq!(master.pass_after(50), None, "nothing is new");
        master.input(Input::Own(submit("second", 10, 1)));
        assert_eq!(master.pass_after(50), Some(1));
        assert_eq!(master.pass_after(AGAIN_MS), Some(31), "after a second all are");
        master.open_a_machine("m");
        assert_eq!(master.pass_after(50), Some(31));
        assert_eq!(master.core.state().waiting_count(), 29);
        assert_eq!(master.pass_after(50), None);
        master.input(Input::Own(submit("third", 10, 1)));
        master.open_a_machine("n");
        assert_eq!(master.pass_after(50), Some(30));
        assert_eq!(master.core.state().waiting_count(), 28);
    }

    #[test]
    fn a_pass_begins_with_the_user_whose_turn_it_is() {
        let mut master = Master::new();
        master.open_a_machine("m");
        master.input(Input::Own(submit("first", 10, 3)));
        assert_eq!(master.pass_after(50), Some(3));
        master.input(Input::Own(submit_as("ben", "second", 10, 1)));
        assert_eq!(master.tick_after(AGAIN_MS), Some(2));
        let PlanRequest { cell, queue, .. } = &master.passes[0];
        assert_eq!(cell.user(cell.job(queue[0].job).user), "ben");
    }

    #[test]
    fn a_refused_task_is_planned_again_at_once() {
        let mut master = Master::new();
        master.open_a_machine("m");
        master.open_a_machine("n");
        master.input(Input::Own(submit("job", 10, 1)));
        assert_eq!(master.tick_after(50), Some(1));
        // Meanwhile the machine that was chosen closes.
        let pass = master.passes.pop().expect("it is under way").run();
        let Host::Machine(chosen) = pass.planned[0].on else { panic!("a machine") };
        master.input(Input::Own(Op::Health { machines: vec![(chosen, false)] }));
        master.input(Input::Planned(pass));
        assert_eq!(master.core.state().waiting_count(), 1);
        assert_eq!(master.pass_after(50), Some(1));
        assert_eq!(master.core.state().waiting_count(), 0);
        let other = MachineId(1 - chosen.0);
        assert_eq!(master.core.state().machine_at(other).tasks().len(), 1);
    }

    #[test]
    fn the_result_of_an_earlier_leaders_pass_is_ignored() {
        let mut master = Master::new();
        master.open_a_machine("m");
        master.input(Input::Own(submit("job", 10, 1)));
        assert_eq!(master.tick_after(50), Some(1));
        let earlier = master.passes.pop().expect("it is under way").run();
        master.input(Input::Deposed);
        master.input(Input::Elected { term: 2 });
        assert_eq!(master.tick_after(50), Some(1));
        let before = master.proposed_count;
        master.input(Input::Planned(earlier));
        assert_eq!(master.proposed_count, before);
        master.finish();
        assert_eq!(master.proposed_count, before + 1);
        assert_eq!(master.core.state().waiting_count(), 0);
    }

    #[test]
    fn an_assignment_is_for_the_task_that_the_pass_saw() {
        let mut master = Master::new();
        master.open_a_machine("m");
        master.input(Input::Own(submit("job", 10, 1)));
        assert_eq!(master.tick_after(50), Some(1));
        // The job ends, and another one of the same name takes its slot.
        master.input(Input::Own(Op::Kill { job: "job".to_owned(), indexes: None }));
        master.input(Input::Own(submit("job", 10, 1)));
        let before = master.proposed_count;
        master.finish();
        assert_eq!(master.proposed_count, before, "the pass did not see the new job");
        assert_eq!(master.pass_after(50), Some(1));
        assert_eq!(master.core.state().waiting_count(), 0);
    }
}
