//! Applies entries of the log: one command after the other, each checked against the current state.

mod admission;
mod assign;
mod canary;
mod cell_limits;
mod dependencies;
mod failed_starts;
mod faults;
mod gang;
mod job;
mod limits;
mod lost_runs;
mod machine;
mod members;
mod migration;
mod moves;
mod observe;
mod quick_failures;
mod reassign;
mod recover;
mod release;
mod restart;
mod restore;
mod scale;
mod script;
mod surge;
mod task;
mod time_limit;
mod try_out;
mod update;
mod user;

use std::collections::BTreeMap;

pub use self::admission::QuotaWait;
pub(super) use self::lost_runs::LostRun;
pub(super) use self::quick_failures::Streaks;
pub use self::try_out::TryOut;
use super::cordon::{Cordon, DEADLINE_MS_MAX};
use super::op::{Command, Entry, EvictCause, Needs, Op, Proposal, Request, Timestamp};
use super::outcome::{Applied, Change, Done, Event, Outcome, Rejected, What};
use super::record::{Phase, Place};
use super::session::Session;
use super::staged::check_part;
use super::{Capability, ExtendedOp, ExtendedSettings, Member, State};
use crate::borglet::Incarnation;
use crate::ending::EndFacts;
use crate::id::{TaskId, UserId};
use crate::job::{Job, JobKind};
use crate::resources::{Bytes, MilliCpu};
use crate::spec::{JobSpec, SpecError, check_name, read_job, read_machine};

/// Results of an entry while it is being applied.
pub(super) struct Context {
    applied: Applied,
    index: u64,
    /// Machines that may no longer have to keep room for an assigned task, so that others can start there.
    unblocked: Vec<crate::id::MachineId>,
    /// Facts about the exits that the entry observes.
    ends: BTreeMap<Incarnation, EndFacts>,
}

impl Context {
    fn new(index: u64) -> Self {
        Self { applied: Applied::default(), index, unblocked: Vec::new(), ends: BTreeMap::new() }
    }

    fn event(&mut self, at: Timestamp, what: What) {
        self.applied.events.push(Event { index: self.index, at, what });
    }

    fn change(&mut self, change: Change) {
        self.applied.changes.push(change);
    }

    /// Takes over what has happened on a copy of the state, which then replaces the state.
    fn append(&mut self, mut trial: Self) {
        self.applied.events.append(&mut trial.applied.events);
        self.applied.changes.append(&mut trial.applied.changes);
        self.unblocked.append(&mut trial.unblocked);
    }
}

impl State {
    /// Applies the entry of the log at `index`.
    ///
    /// # Panics
    /// If `index` is not above that of the last entry.
    pub fn apply(&mut self, index: u64, entry: &Entry) -> Applied {
        assert!(index > self.index, "entry {index} after entry {}", self.index);
        self.index = index;
        self.now = self.now.max(entry.at);
        let mut context = Context::new(index);
        for Command { request, op } in &entry.commands {
            let first = (context.applied.changes.len(), context.applied.events.len());
            let outcome = match request {
                Some(request) => self.request(&mut context, request, op),
                None => self.operate(&mut context, None, op),
            };
            if self.has_rules_3() {
                self.settle_gangs(&mut context, first);
                self.promote_unblocked(&mut context);
                // These come all the time, and free quota only by the end of a task.
                let is_frequent = !context.ends.is_empty()
                    || matches!(
                        op,
                        Op::Assign { .. }
                            | Op::Observe { .. }
                            | Op::Reserve { .. }
                            | Op::Submit { .. }
                            | Op::OpenSession
                    );
                // A task that leaves its place gives up an old limit, and a sweep begins with no task admitted.
                let waits = |it: &Change| matches!(it, Change::Waits(_));
                if !is_frequent
                    || !self.unadmitted.is_empty()
                    || (self.has_rules_4() && context.applied.changes[first.0..].iter().any(waits))
                    || context.applied.events[first.1..]
                        .iter()
                        .any(|it| gang::died_in(&it.what).is_some())
                {
                    self.admit_held_jobs(&mut context);
                }
            }
            context.applied.answers.push((request.clone(), outcome));
        }
        context.applied
    }

    /// Notes an entry that holds nothing for the cell, such as a change of replicas.
    pub fn skip(&mut self, index: u64) {
        assert!(index > self.index, "entry {index} after entry {}", self.index);
        self.index = index;
    }

    /// Returns the answer to a request that need not be replicated, because it was carried out
    /// before or is malformed. `None`: the request must go through the log. So must everything that
    /// depends on the state: a replica that no longer leads may have an outdated one.
    #[must_use]
    pub fn answer_now(&self, request: &Request, op: &Op) -> Option<Outcome> {
        let session = self.session_of(request).filter(|_| *op != Op::OpenSession);
        let earlier = session.and_then(|session| session.earlier(request));
        #[cfg(debug_assertions)]
        let earlier = earlier.filter(|_| !self.is_mutated(super::Mutation::ApplyTwice));
        earlier.or_else(|| {
            let extended = op.extended();
            let form = self.check_user(&request.user).err().map(Rejected::from);
            let form =
                form.or_else(|| check_form(Some(&request.user), op, extended.as_ref()).err());
            form.or_else(|| self.check_rules(op, extended.as_ref()).err()).map(Err)
        })
    }

    /// Checks that the operation exists under the present rules. If it does not, some replicas could not
    /// read it in the log.
    fn check_rules(&self, op: &Op, extended: Option<&ExtendedOp>) -> Result<(), Rejected> {
        let new = if let Op::Submit { spec, .. } | Op::Update { spec } = op {
            new_field(spec, self.rules)
        } else if let Some(op) = extended {
            (self.rules < op.rules()).then_some(op.name())
        } else if let Op::ConfigureQueue(_) = op {
            (!self.has_rules_3()).then_some("queue")
        } else if self.has_rules_2() {
            None
        } else if let Op::SetCapabilities { capabilities, .. } = op {
            (!capabilities.iter().all(|it| it.is_old())).then_some("capabilities")
        } else if let Op::Scale { .. } | Op::SetLimits { .. } = op {
            Some("scale")
        } else if let Op::Release { .. } = op {
            Some("release")
        } else if let Op::Propose(_) = op {
            Some("propose")
        } else if let Op::Move { .. } = op {
            Some("move")
        } else {
            let members = matches!(op, Op::Members(_)).then_some("members");
            matches!(op, Op::Restart { .. }).then_some("restart").or(members)
        };
        let Some(field) = new else { return Ok(()) };
        let problem = "some replicas of the master run a version that does not know this yet";
        Err(SpecError::new(field, problem).into())
    }

    /// Returns the session of a request; `None`: there is none, or it belongs to another user, who alone may
    /// read its answers.
    fn session_of(&self, request: &Request) -> Option<&Session> {
        let user = self.session_users.get(&request.session);
        #[cfg(debug_assertions)]
        let user = user.filter(|_| !self.is_mutated(super::Mutation::ShareSessions));
        let session = self.sessions.get(&request.session);
        session.filter(|_| user.is_none_or(|user| *user == request.user))
    }

    fn request(&mut self, context: &mut Context, request: &Request, op: &Op) -> Outcome {
        if *op == Op::OpenSession {
            self.make_room_for_session(&request.user);
            let id = self.next_uid;
            self.next_uid += 1;
            let session = Session::new(self.now);
            self.change_session(id, |entry| *entry = Some(session));
            if self.has_rules_2() {
                self.put_session_user(id, Some(request.user.clone()));
            }
            return Ok(Done::Session(id));
        }
        let Some(session) = self.session_of(request) else {
            return Err(Rejected::NoSession(request.session));
        };
        let earlier = session.earlier(request);
        #[cfg(debug_assertions)]
        let earlier = earlier.filter(|_| !self.is_mutated(super::Mutation::ApplyTwice));
        if let Some(outcome) = earlier {
            return outcome;
        }
        let outcome = self.operate(context, Some(&request.user), op);
        let (now, answer) = (self.now, outcome.clone());
        self.change_session(request.session, |entry| {
            if let Some(session) = entry {
                session.used_at = now;
                session.answers.insert(request.sequence, answer);
                session.acknowledge(request.answered_below.min(request.sequence));
            }
        });
        outcome
    }

    /// Carries out an operation for a user, or for the master itself (`None`), who may do anything.
    fn operate(&mut self, context: &mut Context, user: Option<&str>, op: &Op) -> Outcome {
        user.map_or(Ok(()), |user| self.check_user(user))?;
        let extended = op.extended();
        let job = check_form(user, op, extended.as_ref())?;
        self.check_rules(op, extended.as_ref())?;
        if let Needs::Capability(capability) = op.needs()
            && !user.is_some_and(|user| self.is_about_itself(user, op))
        {
            self.require(user, capability)?;
        }
        if let Some(op) = extended {
            match op {
                ExtendedOp::Set(changes) => self.set_extended(&changes)?,
                ExtendedOp::Migrate(migration) => self.migrate(context, &migration)?,
                ExtendedOp::Reassign(tasks) => return self.reassign(context, &tasks),
                ExtendedOp::DescribeEnds(ends) => context.ends = ends,
                ExtendedOp::TimeOut(tasks) => self.stop_at_time_limit(context, &tasks),
                ExtendedOp::Close(changes) => self.change_closures(context, changes),
                ExtendedOp::Recover { saved_at } => self.recover(context, saved_at),
                ExtendedOp::Requeue(run) => return self.requeue_script(context, user, run),
                ExtendedOp::OfferSteps(run, endpoint) => self.offer_steps(user, run, endpoint)?,
                ExtendedOp::UseNewDefaults => self.use_new_silence_default(),
                ExtendedOp::Cordon { machine, deadline_in_ms } => {
                    let deadline = deadline_in_ms.map(|wait_ms| self.now.plus_ms(wait_ms));
                    return self.set_drained(context, &machine, true, Some(Cordon { deadline }));
                }
                ExtendedOp::SetTimeLimit { job, seconds } => {
                    return self.set_time_limit(context, user, &job, seconds);
                }
            }
            return Ok(Done::Done);
        }
        match op {
            Op::OpenSession => Err(Rejected::NoSession(0)),
            Op::Submit { spec, is_alloc_set } => {
                self.submit(context, user, spec, *is_alloc_set, job)
            }
            Op::Update { spec } => self.update(context, user, spec, job),
            Op::Undo { job } => self.undo(context, user, job),
            Op::Kill { job, indexes } => self.kill(context, user, job, indexes.as_ref()),
            Op::SetQuota(quota) => self.set_quota(quota),
            Op::SetCapabilities { user, capabilities } => {
                self.put_capabilities(user.clone(), capabilities.clone());
                Ok(Done::Done)
            }
            Op::AddMachines { machines } => self.add_machines(context, user, machines),
            Op::Drain { machine } => self.set_drained(context, machine, true, None),
            Op::Repair { machine } => self.set_drained(context, machine, false, None),
            Op::RemoveMachine { machine } => self.remove_machine(context, machine),
            Op::Configure(settings) => {
                // The master names the cell when it founds it.
                if user.is_some() && settings.cell_name != self.settings.cell_name {
                    let problem = format!("a cell keeps its name, {:?}", self.settings.cell_name);
                    return Err(SpecError::new("settings.cell_name", problem).into());
                }
                self.put_settings(settings.clone());
                Ok(Done::Done)
            }
            Op::ConfigureQueue(settings) => {
                std::sync::Arc::make_mut(&mut self.queue).settings = settings.clone();
                Ok(Done::Done)
            }
            Op::Assign { assignments } => {
                self.assign(context, assignments.iter().map(|it| (it, None)))
            }
            Op::Propose(Proposal { assignments, .. }) => {
                self.assign(context, assignments.iter().map(|(it, choice)| (it, Some(*choice))))
            }
            Op::Move { task, incarnation, to } => {
                self.begin_move(context, *task, *incarnation, *to)
            }
            Op::Observe { observations } => self.observe(context, observations),
            Op::Health { machines } => self.set_health(context, machines),
            Op::Evict { tasks, cause } => self.evict(context, tasks, *cause),
            Op::Reserve { reservations } => self.reserve(context, reservations),
            Op::Expire => {
                self.expire(context);
                Ok(Done::Done)
            }
            Op::RestorePart { restore, offset, data } => {
                self.stage(*restore, *offset, data)?;
                Ok(Done::Done)
            }
            Op::RestoreFinish { restore, length, checksum } => {
                self.restore(context, *restore, *length, *checksum)
            }
            Op::Adopt { rules } => {
                if !self.has_rules_2() && *rules >= 2 {
                    self.split_machines();
                }
                if !self.has_rules_5() && *rules >= 5 {
                    self.mark_timed_out_tasks();
                    std::sync::Arc::make_mut(&mut self.extended).lineage = Some(self.now);
                }
                self.rules = self.rules.max(*rules);
                self.recharge_all();
                if self.notice_all_gpu_only_machines() {
                    context.change(Change::Machines);
                }
                Ok(Done::Done)
            }
            Op::Restart { job, indexes, leaves_data } => {
                self.restart(context, user, job, indexes.as_ref(), *leaves_data)
            }
            Op::Schedule { job, at } => self.schedule(context, *job, *at),
            Op::Members(change) => self.change_members(context, user, change),
            Op::Scale { job, count, why } => self.scale(context, user, job, *count, why),
            Op::SetLimits { job, cpu_milli, ram_bytes, why } => {
                self.set_limits(context, job, (cpu_milli.map(MilliCpu), ram_bytes.map(Bytes)), why)
            }
            Op::Release { job, step } => self.step_release(context, user, job, *step),
        }
    }

    /// Checks the name of a user who asks. Machines ask under names that no user can have.
    fn check_user(&self, user: &str) -> Result<(), SpecError> {
        let machine = user.strip_prefix("machine/").filter(|_| self.has_rules_2());
        check_name("user", machine.unwrap_or(user))
    }

    /// Returns whether a machine with a key asks for nothing but to be added itself.
    fn is_about_itself(&self, user: &str, op: &Op) -> bool {
        let (Some(name), Op::AddMachines { machines }) = (user.strip_prefix("machine/"), op) else {
            return false;
        };
        let member = Member::Machine(name.to_owned());
        let has_key = self.roster.keys_of(&member).next().is_some();
        #[cfg(debug_assertions)]
        let has_key = has_key || self.is_mutated(super::Mutation::ForgetRevocation);
        has_key && machines.iter().all(|(machine, _)| machine.name == name)
    }

    /// Checks that a user has a capability. The master itself (`None`) may do anything.
    pub(super) fn require(
        &self,
        user: Option<&str>,
        capability: Capability,
    ) -> Result<(), Rejected> {
        match user {
            Some(user) if !self.may(user, capability) => Err(forbidden(user, capability.name())),
            _ => Ok(()),
        }
    }

    /// Gives everybody who has the capability `machines` those that it included under version 1 of the rules.
    fn split_machines(&mut self) {
        for (user, mut capabilities) in self.capabilities.clone() {
            if capabilities.contains(&Capability::Machines) {
                capabilities.extend([Capability::Cell, Capability::ReadAll]);
                self.put_capabilities(user, capabilities);
            }
        }
    }

    fn schedule(&mut self, context: &mut Context, job: u64, at: Timestamp) -> Outcome {
        let mut tally = Tally::default();
        let slot = self.slots.get(&job).copied().filter(|_| self.has_rules_2());
        for id in slot.map(|slot| self.unscheduled_tasks(slot)).unwrap_or_default() {
            self.change_task(id, |record| {
                if let Phase::Waiting { not_before, .. } = &mut record.phase {
                    *not_before = at;
                }
            });
            context.change(Change::Waits(id));
            tally.count(true);
        }
        tally.outcome()
    }

    fn expire(&mut self, context: &mut Context) {
        let (now, keep) = (self.now, self.settings.session_keep_ms);
        let idle: Vec<u64> = self
            .sessions
            .iter()
            .filter(|(_, session)| now.since_ms(session.used_at) > keep)
            .map(|(&id, _)| id)
            .collect();
        for id in idle {
            self.end_session(id);
        }
        if self.staged.as_ref().is_some_and(|staged| now.since_ms(staged.at) > keep) {
            self.put_staged(None);
        }
        self.drop_dead_jobs(context);
        self.forgive_stuck_tasks(context);
        self.retry_failed_starts(context);
        self.forget_replaced_runs();
        self.end_pauses(context);
        self.stop_overdue_tasks(context);
        self.settle_surges(context);
    }

    /// Returns whether [`Op::Expire`] would stop or start a task at this time, so that it should not wait for its turn.
    #[must_use]
    pub fn is_expiry_urgent(&self, now: Timestamp) -> bool {
        (!self.has_rules_5() && self.overdue_tasks(now).next().is_some()) || self.is_surge_due(now)
    }

    /// Records that a machine should run something else than before, because of this task, which
    /// has or had this place there.
    fn touch(&mut self, context: &mut Context, task: TaskId, place: &Place) {
        let index = context.index;
        if self.machines[place.machine.index()].generation != index {
            self.change_machine(place.machine, |machine| machine.generation = index);
        }
        context.change(Change::Wanted(place.machine, place.incarnation, task));
    }
}

/// Checks an operation as far as that does not depend on the state. Returns the job that its spec
/// describes, if it has one; only the job's user and alloc set are still missing. `extended` is the result of
/// [`Op::extended`], which is too costly to repeat.
fn check_form(
    user: Option<&str>,
    op: &Op,
    extended: Option<&ExtendedOp>,
) -> Result<Option<Job>, Rejected> {
    if let Some(user) = user
        && op.needs() == Needs::Master
    {
        return Err(forbidden(user, "master"));
    }
    match op {
        Op::Submit { spec, is_alloc_set } => {
            let kind = if *is_alloc_set { JobKind::AllocSet } else { JobKind::Job };
            return Ok(Some(read_job(spec, kind, UserId(0), None)?));
        }
        Op::Update { spec } => return Ok(Some(read_job(spec, JobKind::Job, UserId(0), None)?)),
        Op::Undo { job }
        | Op::Kill { job, .. }
        | Op::Restart { job, .. }
        | Op::Scale { job, .. }
        | Op::SetLimits { job, .. }
        | Op::Release { job, .. } => {
            check_name("job", job)?;
        }
        Op::SetQuota(quota) => check_name("user", &quota.user)?,
        Op::SetCapabilities { user, .. } => check_name("user", user)?,
        Op::AddMachines { machines } => {
            for (i, (spec, _)) in machines.iter().enumerate() {
                read_machine(spec).map_err(|error| machine::in_machine(i, &error))?;
            }
        }
        Op::Drain { machine } | Op::Repair { machine } | Op::RemoveMachine { machine } => {
            check_name("machine", machine)?;
        }
        Op::Configure(settings) => settings.check()?,
        Op::ConfigureQueue(settings) => {
            settings.check()?;
            settings.weights.keys().try_for_each(|user| check_name("weights", user))?;
        }
        Op::Members(change) => change.check()?,
        Op::RestorePart { offset, data, .. } => match extended {
            Some(ExtendedOp::Set(changes)) => _ = ExtendedSettings::default().with(changes)?,
            Some(ExtendedOp::OfferSteps(_, endpoint)) => endpoint.check()?,
            Some(ExtendedOp::Cordon { machine, deadline_in_ms }) => {
                check_name("machine", machine)?;
                if deadline_in_ms.is_some_and(|wait_ms| wait_ms > DEADLINE_MS_MAX) {
                    return Err(SpecError::new("deadline", "it is at most 365 days away").into());
                }
            }
            Some(ExtendedOp::SetTimeLimit { job, .. }) => check_name("job", job)?,
            Some(_) => {}
            None => check_part(*offset, data)?,
        },
        Op::Propose(proposal) => assign::check_proposal(proposal)?,
        Op::Move { .. }
        | Op::OpenSession
        | Op::RestoreFinish { .. }
        | Op::Assign { .. }
        | Op::Observe { .. }
        | Op::Health { .. }
        | Op::Evict { .. }
        | Op::Reserve { .. }
        | Op::Expire
        | Op::Adopt { .. }
        | Op::Schedule { .. } => {}
    }
    Ok(None)
}

/// Returns the first field of a spec that this version of the rules does not know.
fn new_field(spec: &JobSpec, rules: u32) -> Option<&'static str> {
    let fields = [
        ("run.schedule", 2, spec.run.schedule.is_some()),
        ("run.every_machine", 2, spec.run.every_machine),
        ("run.drain_seconds", 2, spec.run.drain_seconds.is_some()),
        ("run.canary", 2, spec.run.canary.is_some()),
        ("run.give_up_seconds", 2, spec.run.give_up_seconds.is_some()),
        ("service", 2, spec.service.is_some()),
        ("scale", 2, spec.scale.is_some()),
        ("auto", 2, spec.auto.is_some()),
        ("group", 2, spec.group.is_some()),
        ("run.time_limit_seconds", 3, spec.run.time_limit_seconds.is_some()),
        ("run.gang", 3, spec.run.gang),
        ("run.wait_for_quota", 3, spec.run.wait_for_quota),
        ("run.max_surge", 3, spec.run.max_surge.is_some()),
        ("run.script", 5, rules < 5 && spec.run.extended().script.is_some()),
        (
            "run.checkpoint_seconds",
            6,
            rules < 6 && spec.run.extended().checkpoint_seconds.is_some(),
        ),
        (
            "run.script.exclusive",
            6,
            rules < 6 && spec.run.extended().script.is_some_and(|script| script.exclusive),
        ),
        ("container.files", 3, spec.container.as_ref().is_some_and(|it| !it.files.is_empty())),
    ];
    let is_new = |(field, since, is_there)| (is_there && since > rules).then_some(field);
    let field = fields.into_iter().find_map(is_new);
    let field = field.or_else(|| spec.run.extended().stated().next().filter(|_| rules < 4));
    field.or_else(|| spec.container.as_ref().filter(|_| rules < 2)?.new_field())
}

fn forbidden(user: &str, capability: &str) -> Rejected {
    Rejected::Forbidden { user: user.to_owned(), capability: capability.to_owned() }
}

/// Counts of what was done and of what was rejected.
#[derive(Default)]
struct Tally {
    done: u32,
    rejected: u32,
}

impl Tally {
    fn count(&mut self, is_done: bool) {
        *(if is_done { &mut self.done } else { &mut self.rejected }) += 1;
    }

    fn outcome(self) -> Outcome {
        Ok(Done::Some { done: self.done, rejected: self.rejected })
    }
}

/// Returns whether an eviction must respect the job's limit on disruption. The other causes leave
/// no choice.
const fn is_voluntary(cause: EvictCause) -> bool {
    match cause {
        EvictCause::Preempted
        | EvictCause::MachineDrained
        | EvictCause::Updated
        | EvictCause::Moved => true,
        EvictCause::MachineLost
        | EvictCause::OutOfResources
        | EvictCause::AllocEnded
        | EvictCause::GangBroken => false,
    }
}
