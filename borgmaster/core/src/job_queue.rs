//! The batch queue of a live cell: the scheduler's [`JobQueue`], as in a replay, with a scheduler of its own.
//!
//! The leader keeps the queue from pass to pass, for its reservations and the discipline's notes. Before each pass the
//! queue is compared with the state, so a refused or lost proposal needs no undoing. A new leader begins with an empty one.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use cell::borglet::TaskKey;
use cell::live::{EvictCause, GRACE_MS_MAX_IN_THE_WAY, JobRecord, Left, Phase, State, Timestamp};
use cell::queue::{PastUsage, QueueSettings};
use cell::{Cell, Host, JobId, MachineId, Priority, Resources, TaskId, TaskState, UserId};
use scheduler::queue::{DISCIPLINES, Forecast, Gang, JobQueue, Ticket, discipline_of};
use scheduler::{Occupancy, PassOptions, Session, Snapshot, Step};

use crate::hidden_rules::HiddenRules;
use crate::live_pass::{Planned, without_budgets_below};
use crate::stakes::without_patience;

mod obstacles;

/// Most waiting tasks of one job that a pass sees, so that no job holds the others up.
const OFFERED_COUNT_MAX: usize = 5000;

/// A task that the queue should have.
#[derive(Clone, Copy, Debug)]
struct Claim {
    key: TaskKey,
    version: u32,
    ticket: Ticket,
    since: Option<Timestamp>,
    /// What may change without a new version: the limit, a checksum of the machines to avoid, and the task's own machine.
    needs: (Resources, u64, Option<MachineId>),
}

/// What a pass of the batch queue needs to know of a state beside its cell.
#[derive(Clone, Debug)]
pub(crate) struct QueuePass {
    now: Timestamp,
    settings: QueueSettings,
    claims: BTreeMap<TaskId, Claim>,
    /// Numbers of all queued jobs that have not ended.
    living: BTreeSet<u64>,
    usages: Vec<(UserId, PastUsage)>,
    has_rules_4: bool,
    hidden: HiddenRules,
    /// Waiting jobs, each with the jobs of lower bands that the queue itself does not preempt for it.
    obstacles: Vec<(JobId, Vec<JobId>)>,
}

/// The queue between two passes.
#[derive(Debug)]
pub(crate) struct Kept {
    settings: QueueSettings,
    queue: JobQueue,
    claims: BTreeMap<TaskId, Claim>,
    /// Tickets of tasks that have left the queue for a while, because they stop or back off.
    away: BTreeMap<TaskKey, Ticket>,
    seen: Seen,
}

/// The cell at the last pass.
#[derive(Debug, Default)]
struct Seen {
    /// The capacity of each machine that was open.
    machines: Vec<Option<[f64; 4]>>,
    /// Number of tasks on them that are not of the queue.
    other_count: usize,
    /// The room that the pass left on each machine. It also grows when a task's reservation or limit falls.
    free: Vec<[i64; 6]>,
    /// Whether the pass respected the disruption budgets of lower bands. Passes take turns, so that a budget holds within
    /// its band and blocks no higher one.
    kept_budgets: bool,
}

/// The decisions of a pass.
#[derive(Debug, Default)]
pub(crate) struct QueuePlan {
    pub planned: Vec<Planned>,
    /// Tasks that the discipline preempts.
    pub preempted: Vec<TaskId>,
    pub kept: Option<Kept>,
}

impl Kept {
    pub(crate) fn wakes_at(&self) -> Option<Timestamp> {
        self.queue.wakes_at_ms().map(Timestamp)
    }
}

fn ticket(state: &State, slot: JobId) -> Ticket {
    let (job, priority) = (state.job_at(slot), state.cell().job(slot).priority);
    let (run, mut ticket) = (&job.spec.run, Ticket::default());
    // Reservations bear a short delay, but not an hour's grace.
    let late_ms = (u64::from(run.grace_seconds) * 1000).saturating_sub(GRACE_MS_MAX_IN_THE_WAY);
    ticket.left_ms = run.time_limit_seconds.map(|it| u64::from(it) * 1000 + late_ms);
    ticket.restarts = true;
    ticket.is_protected = priority.band().is_prod()
        || job.spec.max_disrupted.is_some()
        || !state.preempts_within_band();
    if state.rules() >= 4 {
        ticket.left_ms = ticket.left_ms.or(Some(JobQueue::LIVE_ENDLESS_MS));
        ticket.rank = (state.paid_band(slot) < priority.band()).then_some(Priority::FREE_MAX);
    }
    ticket.gang = run.gang.then(|| {
        let mut gang = Gang::default();
        (gang.min, gang.rack) = (run.gang_min.map(|_| job.gang_min_left()), run.gang_rack);
        gang
    });
    ticket
}

/// Returns a task's place in the order of submission. An evicted task keeps that of its job. One that is restarted,
/// updated or due again is new, or an old job would be a pass to the head of the queue.
fn submitted(job: &JobRecord, phase: &Phase) -> u64 {
    let at = match phase {
        Phase::Waiting {
            since,
            not_before,
            after: None | Some(Left::Exited(_) | Left::Evicted(EvictCause::Updated)),
        } => *since.max(not_before),
        Phase::Waiting { .. }
        | Phase::Assigned(_)
        | Phase::Running { .. }
        | Phase::Stopping { .. }
        | Phase::Dead { .. } => job.submitted_at,
    };
    // The job's number breaks ties.
    at.0 << 20 | job.uid & 0xf_ffff
}

impl QueuePass {
    pub(crate) fn new(state: &State, now: Timestamp) -> Self {
        let (mut claims, mut living) = (BTreeMap::new(), BTreeSet::new());
        let queued =
            || state.jobs().filter(|(slot, job)| job.ended.is_none() && state.is_queued(*slot));
        let waiting =
            queued().map(|it| it.0).filter(|&slot| state.waiting_of(slot).next().is_some());
        let waiting: BTreeSet<JobId> = waiting.collect();
        let hidden = HiddenRules::new(state, &waiting);
        for (slot, job) in queued() {
            living.insert(job.uid);
            let ticket = ticket(state, slot);
            let ids = || (0..).take(job.tasks.len()).map(|position| TaskId { job: slot, position });
            let claim = |id: TaskId| {
                let (key, since) = (state.key(id), state.task_place(id).map(|it| it.since));
                let (task, mut ticket) = (state.cell().task(id), ticket);
                ticket.submitted = submitted(job, &state.record(id).phase);
                let more = if since.is_none() { hidden.avoided_by(slot) } else { &[] };
                let avoided = more.iter().chain(&task.avoid).map(|it| scheduler::mix(it.0.into()));
                let avoided = avoided.fold(task.avoid.len() as u64, u64::wrapping_add);
                let needs = (task.limit, avoided, task.only_on);
                let claim = Claim { key, version: job.version, ticket, since, needs };
                (since.is_some() || state.is_eligible(key, now)).then_some((id, claim))
            };
            // A gang queues again once all its tasks have stopped and none backs off.
            let is_late =
                |id| !matches!(state.record(id).phase, Phase::Dead { .. }) && claim(id).is_none();
            if !job.spec.run.gang
                || ids().any(|id| state.task_place(id).is_some())
                || !ids().any(is_late)
            {
                let mut waiting_count = 0;
                claims.extend(ids().filter_map(claim).filter(|(_, claim)| {
                    waiting_count += usize::from(claim.since.is_none());
                    job.spec.run.gang || claim.since.is_some() || waiting_count <= OFFERED_COUNT_MAX
                }));
            }
        }
        let past = state
            .queue_settings()
            .discipline
            .as_ref()
            .map(|_| state.past_usage(now))
            .unwrap_or_default();
        let users = state.cell().users.iter().enumerate();
        let usages = users
            .filter_map(|(at, user)| Some((UserId::from_index(at), *past.get(user)?)))
            .collect();
        let obstacles = obstacles::of(state, &waiting, now);
        Self {
            now,
            settings: state.queue_settings().clone(),
            claims,
            living,
            usages,
            has_rules_4: state.rules() >= 4,
            hidden,
            obstacles,
        }
    }

    pub(crate) fn has_jobs(&self) -> bool {
        !self.living.is_empty()
    }

    pub(crate) fn waiting(&self) -> impl Iterator<Item = TaskId> + '_ {
        self.claims.iter().filter(|(_, claim)| claim.since.is_none()).map(|(&id, _)| id)
    }

    /// Returns the cell for a pass. With `lifts_budgets`, no disruption budget of a lower band holds up the most important
    /// waiting job.
    fn cell_for<'c>(
        &self,
        cell: &'c Cell,
        occupancy: &Occupancy,
        lifts_budgets: bool,
    ) -> Cow<'c, Cell> {
        let cell = self.hidden.applied_to(cell);
        let band =
            lifts_budgets.then(|| self.waiting().map(|id| cell.job(id.job).priority.band()).max());
        band.flatten()
            .and_then(|it| without_budgets_below(&cell, occupancy, it))
            .map_or(cell, Cow::Owned)
    }

    /// Brings a queue up to date, or makes one.
    fn follow(self, kept: Option<Kept>, snapshot: &Snapshot<'_>) -> Kept {
        let Self { now, settings, claims, living, usages, has_rules_4, .. } = self;
        let Kept { mut queue, claims: before, mut away, mut seen, .. } =
            kept.filter(|it| it.settings == settings).unwrap_or_else(|| {
                let named = discipline_of(&settings).unwrap_or(&DISCIPLINES[0]);
                let mut queue = JobQueue::new((named.make)(&settings), settings.clone());
                queue.limit_reservations(JobQueue::LIVE_RESERVATION_COUNT_MAX);
                Kept {
                    settings: settings.clone(),
                    queue,
                    claims: BTreeMap::new(),
                    away: BTreeMap::new(),
                    seen: Seen::default(),
                }
            });
        queue.advance(now.0);
        queue.set_work_conserving(has_rules_4);
        for (id, runs) in queue.tasks().collect::<Vec<_>>() {
            let old = &before[&id];
            let is_same = |new: &Claim| {
                // A waiting task that is restarted goes to the end of the queue.
                let terms = |it: &Ticket| {
                    (
                        it.gang,
                        it.rank,
                        it.is_protected,
                        it.left_ms,
                        (!runs && has_rules_4).then_some(it.submitted),
                    )
                };
                (new.key, new.version, new.needs, terms(&new.ticket), new.since.is_some())
                    == (old.key, old.version, old.needs, terms(&old.ticket), runs)
            };
            match claims.get(&id).is_some_and(is_same) {
                true => queue.refresh(snapshot, id),
                false => away.extend(queue.forget(id).map(|ticket| (old.key, ticket))),
            }
        }
        for (&id, claim) in &claims {
            if queue.ticket(id).is_some() {
                continue;
            }
            let mut ticket = claim.ticket;
            if let Some(past) = away.remove(&claim.key) {
                (ticket.ran_ms, ticket.mark) = (past.ran_ms, past.mark);
            }
            match claim.since {
                Some(since) if snapshot.placement(id).is_some() => {
                    queue.adopt(snapshot, id, ticket, since.0)
                }
                Some(_) => {}
                None => queue.enqueue(id, ticket),
            }
        }
        away.retain(|key, _| living.contains(&key.job));
        usages.into_iter().for_each(|(user, past)| queue.set_usage(user, past));
        let rows = || 0..snapshot.machine_count();
        let machines: Vec<_> = rows()
            .map(|row| (!snapshot.is_closed(row)).then(|| snapshot.capacities(row)))
            .collect();
        let all_count: usize = rows().map(|row| snapshot.tasks_on(row).len()).sum();
        let other_count = all_count.saturating_sub(queue.tasks().filter(|it| it.1).count());
        let has_more = |(row, before): (usize, &[i64; 6])| {
            snapshot.free(row).iter().zip(before).any(|(a, b)| a > b)
        };
        if machines != seen.machines {
            queue.machines_changed();
        } else if other_count < seen.other_count
            || (has_rules_4 && other_count > seen.other_count)
            || (has_rules_4 && rows().zip(&seen.free).any(has_more))
        {
            queue.room_appeared();
        }
        seen = Seen { machines, other_count, free: Vec::new(), kept_budgets: !seen.kept_budgets };
        Kept { settings, queue, claims, away, seen }
    }

    /// Returns the queue as a new leader would have it.
    pub(crate) fn fresh_queue(self, snapshot: &Snapshot<'_>) -> JobQueue {
        self.follow(None, snapshot).queue
    }

    /// Makes a pass.
    pub(crate) fn run(
        self,
        kept: Option<Kept>,
        cell: &Cell,
        occupancy: Occupancy,
        options: &PassOptions<'_>,
    ) -> QueuePlan {
        let may_yield = !self.has_patient_job(cell, &occupancy, options);
        let lifts_budgets = may_yield && kept.as_ref().is_some_and(|it| it.seen.kept_budgets);
        let spare =
            (may_yield && !self.obstacles.is_empty()).then(|| (self.clone(), occupancy.clone()));
        let mut plan = self.plan(kept, lifts_budgets, cell, occupancy, options);
        if let Some((pass, occupancy)) =
            spare.filter(|_| plan.planned.is_empty() && plan.preempted.is_empty())
        {
            plan.planned = pass.past_obstacles(cell, &occupancy, options);
        }
        plan
    }

    /// Whether budgets or obstacles could yield, but the first job that could start does not need them to.
    fn has_patient_job(
        &self,
        cell: &Cell,
        occupancy: &Occupancy,
        options: &PassOptions<'_>,
    ) -> bool {
        if !options.policy.abilities().weighs_losses {
            return false;
        }
        let Some(band) = self.waiting().map(|id| cell.job(id.job).priority.band()).max() else {
            return false;
        };
        let could_yield =
            !self.obstacles.is_empty() || without_budgets_below(cell, occupancy, band).is_some();
        let trial = could_yield.then(|| without_patience(occupancy, &options.policy)).flatten();
        trial.is_some_and(|trial| {
            let planned = self.clone().plan(None, false, cell, trial, options).planned;
            planned.iter().any(|planned| cell.job(planned.task.job).priority.band() == band)
        })
    }

    fn plan(
        self,
        kept: Option<Kept>,
        lifts_budgets: bool,
        cell: &Cell,
        occupancy: Occupancy,
        options: &PassOptions<'_>,
    ) -> QueuePlan {
        let (changed, now) = (self.cell_for(cell, &occupancy, lifts_budgets), self.now);
        let snapshot = Snapshot::resume(&changed, occupancy);
        let Kept { settings, queue, claims, away, mut seen } = self.follow(kept, &snapshot);
        let mut session = Session::new(snapshot, options);
        session.set_job_queue(queue);
        let (mut plan, mut victims) = (QueuePlan::default(), Vec::<(TaskId, TaskId)>::new());
        let mut hit: BTreeSet<JobId> = BTreeSet::new();
        for step in session.pass(now.0) {
            match step {
                // The state itself stops the rest of a victim's gang.
                Step::Evicted { task, by } if task == by => {
                    let is_broken = hit.contains(&task.job)
                        && claims.get(&task).is_some_and(|it| it.ticket.gang.is_some());
                    plan.preempted.extend((!is_broken).then_some(task));
                }
                Step::Evicted { task, by } => {
                    hit.insert(task.job);
                    victims.push((task, by));
                }
                Step::Placed { task, row } => {
                    let (snapshot, is_running) = (session.snapshot(), cell.task(task).is_running());
                    let machine = snapshot.slot(row).machine;
                    let here = TaskState::Running { on: Some(Host::Machine(machine)) };
                    let is_here = |&mut (it, by): &mut (TaskId, TaskId)| {
                        by.job == task.job && cell.task(it).state == here
                    };
                    let victims = victims.extract_if(.., is_here).map(|it| it.0).collect();
                    // A victim gets its new place once it has stopped.
                    if let Some(at) =
                        snapshot.placement(task).filter(|it| it.row == row && !is_running)
                    {
                        plan.planned.push(Planned {
                            task,
                            on: Host::Machine(machine),
                            machine,
                            gpu_devices: at.gpu_devices,
                            victims,
                        });
                    }
                }
            }
        }
        let snapshot = session.snapshot();
        seen.free = (0..snapshot.machine_count()).map(|row| snapshot.free(row)).collect();
        plan.kept =
            session.into_job_queue().map(|queue| Kept { settings, queue, claims, away, seen });
        plan
    }

    /// Says why each job waits, as a new leader would see it.
    pub(crate) fn forecast(
        self,
        cell: &Cell,
        occupancy: Occupancy,
        options: &PassOptions<'_>,
    ) -> Vec<Forecast> {
        let lifts_budgets = !self.has_patient_job(cell, &occupancy, options);
        let (changed, now) = (self.cell_for(cell, &occupancy, lifts_budgets), self.now);
        let snapshot = Snapshot::resume(&changed, occupancy);
        let queue = self.fresh_queue(&snapshot);
        let mut session = Session::new(snapshot, options);
        session.set_job_queue(queue);
        let mut all = session.forecast();
        for forecast in &mut all {
            forecast.start_ms.take_if(|at_ms| *at_ms > now.0 + JobQueue::LIVE_ENDLESS_MS / 2);
        }
        all
    }

    /// Returns the machines that are reserved for jobs ahead of one that has places, each with such a job.
    pub(crate) fn reserved_ahead_of(
        self,
        slot: JobId,
        cell: &Cell,
        occupancy: Occupancy,
        options: &PassOptions<'_>,
    ) -> BTreeMap<MachineId, JobId> {
        let turn = |(id, claim): (&TaskId, &Claim)| {
            (
                Reverse(claim.ticket.rank.unwrap_or(cell.job(id.job).priority)),
                claim.ticket.submitted,
            )
        };
        let own = self.claims.iter().find(|it| it.0.job == slot && it.1.since.is_some()).map(turn);
        let ahead = self.claims.iter().filter(|it| it.1.since.is_none() && Some(turn(*it)) < own);
        let ahead: BTreeSet<JobId> = ahead.map(|it| it.0.job).filter(|&it| it != slot).collect();
        if ahead.is_empty() {
            return BTreeMap::new();
        }
        let machines: Vec<_> =
            (0..occupancy.machine_count()).map(|row| occupancy.slot(row).machine).collect();
        let all = self.forecast(cell, occupancy, options);
        let reserved = all
            .iter()
            .flat_map(|it| it.reserved.iter().map(|&row| (machines[row], it.tasks[0].job)));
        reserved.filter(|it| ahead.contains(&it.1)).collect()
    }
}
