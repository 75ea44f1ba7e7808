//! The batch queue: groups the tasks that it is given into jobs, keeps gangs whole, and lets the discipline go
//! through each queue.
//!
//! Waiting jobs that nothing but their submission tells apart form a class, and a pass visits only the first of each.
//! Where the classes are many, [backfilling](super::backfill) visits only those that may start.

mod correct;
mod live;
pub(super) mod saved;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use cell::queue::{PastUsage, QueueSettings, partition_of};
use cell::{Cell, Constraint, JobId, Priority, TaskId, UserId};

use self::correct::LastPass;
use super::calendar::{Calendar, Reservation};
use super::fit::{Room, Shape, plus, times};
use super::heads::HeadIndex;
use super::{Discipline, Round, Schedule, Ticket, backfill};
use crate::loss::Objective;
use crate::stage::{Planner, Rota, Step, Victims};
use crate::state::accounting::Accounting;
use crate::state::job_state::has_own_rules;
use crate::state::snapshot::Snapshot;

/// A job in the batch queue, waiting or running. It is valid until the job is preempted or the pass ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Queued(pub(super) usize);

/// Place in a queue: the discipline's key, the submission, and the first task.
pub(super) type Turn = (u64, u64, TaskId, Queued);

/// A priority, and the number of a partition.
pub(super) type LevelKey = (Reverse<Priority>, usize);

type ClassKey = (Option<u64>, UserId, u32, Arc<Shape>);

/// One queue.
#[derive(Debug, Default)]
pub(super) struct Level {
    pub classes: BTreeMap<ClassKey, BTreeSet<Turn>>,
    /// The first job of each class.
    pub heads: BTreeSet<Turn>,
    /// The same jobs by their needs, once backfilling has asked for that.
    pub index: Option<HeadIndex>,
    pub running: BTreeSet<Queued>,
}

/// A gang, or a single task.
#[derive(Debug)]
pub(super) struct Entry {
    /// The largest first.
    pub tasks: Vec<TaskId>,
    /// Number of those that still belong to it.
    member_count: usize,
    pub ticket: Ticket,
    pub level: LevelKey,
    pub user: UserId,
    pub shape: Arc<Shape>,
    pub turn: Turn,
    pub started_ms: Option<u64>,
    pub reservation: Option<Reservation>,
    /// Whether the open machines would hold it if they were empty, once that is known.
    pub is_possible: Option<bool>,
}

#[derive(Debug)]
struct Member {
    ticket: Ticket,
    /// `None` until the next pass, and for the tasks of a waiting gang beyond its minimum.
    entry: Option<Queued>,
    run: Option<Box<Run>>,
}

#[derive(Clone, Copy, Debug)]
struct Run {
    since_ms: u64,
    row: usize,
    charged: Room,
    /// Whether the calendar is one pool and the machine is closed, so that the task's end gives the pool no slot.
    is_outside_pool: bool,
    priority: Priority,
    user: UserId,
    account: u32,
}

/// What a user holds, and has held.
#[derive(Debug, Default)]
pub(super) struct Account {
    pub held: Room,
    pub past: PastUsage,
}

impl Account {
    fn until(&self, now_ms: u64, half_life_ms: u64) -> PastUsage {
        let held = [self.held[0], self.held[1], self.held[3]].map(i64::unsigned_abs);
        self.past.until(now_ms, held, half_life_ms)
    }
}

/// The batch queue of a [`Session`](crate::Session). It borrows no cell, and so can outlive the session.
#[derive(Debug)]
pub struct JobQueue {
    /// `None` during a pass.
    discipline: Option<Box<dyn Discipline>>,
    pub(super) settings: QueueSettings,
    pub(super) now_ms: u64,
    members: BTreeMap<TaskId, Member>,
    /// Tasks that have to be grouped; for a gang, any of its tasks.
    loose: BTreeSet<TaskId>,
    entries: Vec<Option<Entry>>,
    free_entries: Vec<Queued>,
    pub(super) levels: BTreeMap<LevelKey, Level>,
    pub(super) partitions: Vec<Option<(String, Constraint)>>,
    pub(super) accounts: BTreeMap<UserId, Account>,
    /// The same for each user in each [account](Ticket::account), which Slurm calls an association.
    associations: BTreeMap<(u32, UserId), Account>,
    pub(super) calendar: Calendar,
    /// What every task needs, if all are alike. Then the calendar counts slots in one pool instead of room on machines.
    pub(super) slot: Option<Room>,
    /// Lowest priority of a job that may be a victim.
    pub(super) lowest: Option<Priority>,
    pub(crate) preempts: bool,
    /// Whether a job of each user in turn starts if it fits, in the place of the discipline.
    pub(crate) takes_turns: bool,
    /// `None` unless those turns go on from one pass to the next.
    pub(crate) rota: Option<Rota>,
    pub(crate) schedule: Option<Arc<dyn Schedule>>,
    pub(crate) victims: Option<Arc<dyn Victims>>,
    pub(crate) objective: Option<Objective>,
    pub(super) wakes_at_ms: Option<u64>,
    /// Jobs whose turn it was in the last pass, and for which the policy found no room.
    pub(super) refused: BTreeSet<TaskId>,
    /// Whether room is made for those by migration. Only then the same is noted of gangs.
    pub(crate) migrates: bool,
    pub(super) refused_gangs: Vec<Queued>,
    /// Whether the owner reads which jobs the policy has refused, so that no attempt may be left out.
    pub(crate) notes_all_failures: bool,
    /// Whether the rules and the cell's jobs allow backfilling by an index.
    pub(super) suits_index: bool,
    /// The queues that the last pass has backfilled by their index. `refused` lacks the jobs that were left out there.
    pub(super) indexed_levels: Vec<LevelKey>,
    pub(super) last_pass: LastPass,
    /// The job of each queue whose reservation holds until the queue's next turn.
    pub(super) protected: BTreeMap<LevelKey, Queued>,
    /// The jobs that keep the machines of their partitions from lower priorities in this pass.
    pub(super) blockers: Vec<JobId>,
    /// Number of jobs that were planned in this pass, and the most.
    pub(super) reserve_count: usize,
    pub(super) reserve_count_max: usize,
    has_new_room: bool,
    pub(super) is_work_conserving: bool,
    /// Whether the queue follows a released version of the live cell's rules, whose decisions never change.
    pub(super) has_live_rules: bool,
    /// Victims that have not stopped yet, if stopping takes time. Their jobs are in no queue.
    stopping: Option<BTreeSet<TaskId>>,
    /// Starts (true) and ends that the discipline has not heard of.
    news: Vec<(bool, Ticket)>,
}

impl JobQueue {
    /// Makes an empty queue.
    #[must_use]
    pub fn new(discipline: Box<dyn Discipline>, settings: QueueSettings) -> Self {
        Self {
            discipline: Some(discipline),
            settings,
            now_ms: 0,
            members: BTreeMap::new(),
            loose: BTreeSet::new(),
            entries: Vec::new(),
            free_entries: Vec::new(),
            levels: BTreeMap::new(),
            partitions: Vec::new(),
            accounts: BTreeMap::new(),
            associations: BTreeMap::new(),
            calendar: Calendar::default(),
            slot: None,
            lowest: None,
            preempts: true,
            takes_turns: false,
            rota: None,
            schedule: None,
            victims: None,
            objective: None,
            wakes_at_ms: None,
            refused: BTreeSet::new(),
            migrates: false,
            refused_gangs: Vec::new(),
            notes_all_failures: false,
            suits_index: false,
            indexed_levels: Vec::new(),
            last_pass: LastPass::default(),
            protected: BTreeMap::new(),
            blockers: Vec::new(),
            reserve_count: 0,
            reserve_count_max: usize::MAX,
            has_new_room: false,
            is_work_conserving: false,
            has_live_rules: false,
            stopping: None,
            news: Vec::new(),
        }
    }

    /// Lets reservations count slots instead of naming machines if all tasks of a cell are alike and fit anywhere, as
    /// processors do. The cell must get no other jobs, and its gangs must not ask for racks.
    pub fn pool_if_alike(&mut self, snapshot: &Snapshot<'_>) {
        let mut tasks = snapshot.cell.tasks();
        let Some((id, first_job, first)) = tasks.next() else { return };
        let is_plain = |job: &cell::Job| {
            job.priority == first_job.priority
                && job.constraints.is_empty()
                && job.ports.is_empty()
                && !has_own_rules(job)
        };
        let is_alike = snapshot.machine_count() > 1
            && snapshot.charged(id)[3] % 1000 == 0
            && snapshot.accounting() == Accounting::Limits
            && snapshot.cell.jobs.iter().all(is_plain)
            && tasks.all(|(.., task)| task.limit == first.limit);
        self.slot = is_alike.then(|| snapshot.charged(id));
    }

    /// Limits the reservations that a pass makes, which bounds its time. Further jobs are backfilled without one.
    pub fn limit_reservations(&mut self, count_max: usize) {
        self.reserve_count_max = count_max;
    }

    /// Keeps no room for a job that cannot use it: a reservation ends once its job has no gap at all, and
    /// [`Round::hand_out`] preempts only for a job that then starts. A live cell needs that, because services take
    /// reserved room and tasks avoid machines. With either value, the queue follows the live cell's rules from now on.
    pub fn set_work_conserving(&mut self, is_on: bool) {
        self.is_work_conserving = is_on;
        self.has_live_rules = true;
        self.suits_index = false;
    }

    /// Has to be called when a task that is not of this queue has left its machine.
    pub fn room_appeared(&mut self) {
        self.has_new_room = true;
    }

    /// Lets time pass.
    pub fn advance(&mut self, now_ms: u64) {
        self.now_ms = self.now_ms.max(now_ms);
    }

    /// Adds a task without a place.
    pub fn enqueue(&mut self, task: TaskId, ticket: Ticket) {
        self.members.insert(task, Member { ticket, entry: None, run: None });
        self.loose.insert(task);
    }

    /// Adds a task that has had its place in the snapshot since a time.
    pub fn adopt(&mut self, snapshot: &Snapshot<'_>, task: TaskId, ticket: Ticket, since_ms: u64) {
        self.enqueue(task, ticket);
        self.begin_run(snapshot, task, since_ms);
    }

    /// Takes a task out, waiting or running. Returns its ticket for a next run; `None` if it was not there.
    pub fn forget(&mut self, task: TaskId) -> Option<Ticket> {
        self.leave(task, false)?;
        self.loose.remove(&task);
        self.mark_stopping(task, false);
        let ticket = self.members.remove(&task)?.ticket;
        // The rest of the gang may be whole now.
        let other = ticket.gang.and_then(|_| self.members_of(task.job).next().map(|it| it.0));
        self.loose.extend(other);
        Some(ticket)
    }

    /// Follows a change of a running task's row or charge, or of whether its machine is open.
    pub fn refresh(&mut self, snapshot: &Snapshot<'_>, task: TaskId) {
        let now = snapshot.placement(task).map(|at| (at.row, snapshot.charged(task)));
        let run = self.members.get(&task).and_then(|it| it.run.as_deref().copied());
        let has_changed = |run: &Run| {
            now.is_some_and(|now| {
                now != (run.row, run.charged)
                    || run.is_outside_pool != self.is_outside_pool(snapshot, run.row)
            })
        };
        if let Some(run) = run.filter(has_changed) {
            self.end_run(task);
            self.begin_run(snapshot, task, run.since_ms);
        }
    }

    /// Iterates over all tasks, each with whether it runs.
    pub fn tasks(&self) -> impl Iterator<Item = (TaskId, bool)> + '_ {
        self.members.iter().map(|(&task, member)| (task, member.run.is_some()))
    }

    /// Returns the ticket of a task.
    #[must_use]
    pub fn ticket(&self, task: TaskId) -> Option<&Ticket> {
        self.members.get(&task).map(|member| &member.ticket)
    }

    /// Returns the time of the reservation that a task's job had in the last pass.
    #[must_use]
    pub fn reserved_ms(&self, task: TaskId) -> Option<u64> {
        self.entry(self.members.get(&task)?.entry?).reservation.as_ref().map(|it| it.from_ms)
    }

    /// Iterates over the users' past usage.
    pub fn usages(&self) -> impl Iterator<Item = (UserId, PastUsage)> + '_ {
        self.accounts.keys().map(|&user| (user, self.usage(user)))
    }

    /// Replaces a user's past usage.
    pub fn set_usage(&mut self, user: UserId, past: PastUsage) {
        self.accounts.entry(user).or_default().past = past;
    }

    /// Returns when the discipline wants a pass although nothing has happened.
    #[must_use]
    pub fn wakes_at_ms(&self) -> Option<u64> {
        self.wakes_at_ms
    }

    /// Has to be called when a machine opens or closes.
    pub fn machines_changed(&mut self) {
        self.has_new_room = true;
        for id in (0..self.entries.len()).map(Queued) {
            let known = self.entries[id.0].as_mut().and_then(|it| it.is_possible.take());
            if known == Some(false) {
                self.set_waiting(id, true);
            }
        }
    }

    /// Has to be called when the cell has got other jobs.
    pub(crate) fn jobs_changed(&mut self, cell: &Cell) {
        let priorities = cell.jobs.iter().filter(|it| !it.tasks.is_empty()).map(|it| it.priority);
        self.lowest = priorities.filter(|it| self.preempts && !it.band().is_prod()).min();
        // In a live cell, a job may wait below its priority, and its limits may change while it waits.
        self.suits_index = !self.has_live_rules && backfill::suits(cell);
        for level in self.levels.values_mut() {
            level.index = None;
        }
    }

    /// Iterates over the single tasks whose turn it was in the last pass, and that found no room.
    pub(crate) fn refused(&self) -> impl Iterator<Item = TaskId> + '_ {
        let mut tasks = self.refused.clone();
        for key in &self.indexed_levels {
            let heads = self.levels[key].heads.iter().map(|&(.., job)| &self.entry(job).tasks);
            tasks.extend(heads.filter(|tasks| tasks.len() == 1).flatten());
        }
        tasks.into_iter().filter(|task| self.members[task].run.is_none())
    }

    /// Iterates over the tasks of each such gang.
    pub(crate) fn refused_gangs(&self) -> impl Iterator<Item = &[TaskId]> {
        let entries = self.refused_gangs.iter().filter_map(|it| self.entries[it.0].as_ref());
        entries.filter(|it| it.started_ms.is_none()).map(|it| &it.tasks[..])
    }

    /// Whether others than the policy may choose a row for a task.
    pub(crate) fn leaves_open(&self, task: TaskId, row: usize) -> bool {
        let is_bound = self.ticket(task).and_then(|it| it.gang).is_some_and(|it| it.rack.is_some());
        !is_bound && self.calendar.last_reserved_ms(self.bin(row)).is_none()
    }

    /// Follows a placement by others than the policy.
    pub(crate) fn follow(&mut self, snapshot: &Snapshot<'_>, task: TaskId) {
        match self.members.get(&task).map(|it| (it.run.is_some(), it.entry)) {
            Some((false, Some(id))) => self.start(snapshot, id),
            _ => self.refresh(snapshot, task),
        }
    }

    /// Requeues a task that a preemption has taken off its machine. Returns false if it is not of this queue.
    pub(crate) fn preempted(&mut self, task: TaskId) -> bool {
        self.leave(task, true).inspect(|()| _ = self.loose.insert(task)).is_some()
    }

    /// Lets the discipline go through all queues.
    pub(crate) fn pass(&mut self, placer: &mut dyn Planner<'_>, steps: &mut Vec<Step>) {
        match self.schedule.clone() {
            Some(own) => self.visit(placer, steps, |_, round| own.schedule(round)),
            None if self.takes_turns => self.visit(placer, steps, |_, round| {
                round.waiting().into_iter().for_each(|job| _ = round.start(job));
            }),
            None => self.visit(placer, steps, |discipline, round| discipline.schedule(round)),
        }
    }

    pub(super) fn visit(
        &mut self,
        placer: &mut dyn Planner<'_>,
        steps: &mut Vec<Step>,
        mut visit: impl FnMut(&mut dyn Discipline, &mut Round<'_, '_, '_>),
    ) {
        let mut discipline = self.discipline.take().expect("passes do not nest");
        if std::mem::take(&mut self.has_new_room) {
            discipline.room_appeared();
        }
        self.reserve_count = 0;
        self.wakes_at_ms = None;
        self.blockers.clear();
        self.refused.clear();
        self.refused_gangs.clear();
        self.indexed_levels.clear();
        placer.renew_budgets();
        let (mut after, mut blocked) = (Bound::Unbounded, Vec::new());
        loop {
            self.group(&*discipline, placer, steps);
            for (is_start, ticket) in self.news.drain(..) {
                if is_start { discipline.started(&ticket) } else { discipline.ended(&ticket) }
            }
            let mut later = self.levels.range((after, Bound::Unbounded));
            let Some((&key, _)) = later.find(|(_, level)| !level.heads.is_empty()) else { break };
            after = Bound::Excluded(key);
            // Such a reservation stays until now, because the queues of other partitions may share its machines.
            if let Some(id) = self.protected.remove(&key) {
                self.release(id);
            }
            let mut round = Round::new(self, placer, steps, key, blocked.contains(&key.1));
            visit(&mut *discipline, &mut round);
            blocked.extend(round.finish());
        }
        self.discipline = Some(discipline);
    }

    pub(super) fn entry(&self, id: Queued) -> &Entry {
        self.entries[id.0].as_ref().expect("the job is in the queue")
    }

    pub(super) fn entry_mut(&mut self, id: Queued) -> &mut Entry {
        self.entries[id.0].as_mut().expect("the job is in the queue")
    }

    /// Iterates over the jobs that even the empty cell would not hold.
    pub(super) fn too_large(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().flatten().filter(|it| it.is_possible == Some(false))
    }

    /// Returns the row of the calendar for a machine's row.
    pub(super) fn bin(&self, row: usize) -> usize {
        if self.slot.is_some() { 0 } else { row }
    }

    pub(super) fn usage(&self, user: UserId) -> PastUsage {
        self.usage_in(0, user)
    }

    /// Returns a user's past usage in an account, or with 0 in all.
    pub(super) fn usage_in(&self, account: u32, user: UserId) -> PastUsage {
        let found = match account {
            0 => self.accounts.get(&user),
            _ => self.associations.get(&(account, user)),
        };
        let now_ms = self.now_ms;
        found.map_or(PastUsage::none_at(now_ms), |it| it.until(now_ms, self.settings.half_life_ms))
    }

    /// Iterates over the running tasks of a task's gang with the time of their start, or the task alone.
    pub(super) fn running_with(&self, task: TaskId) -> Vec<(TaskId, u64)> {
        let since = |(task, it): (TaskId, &Member)| Some((task, it.run.as_ref()?.since_ms));
        match self.members.get(&task) {
            Some(it) if it.ticket.gang.is_some() => {
                self.members_of(task.job).filter_map(since).collect()
            }
            Some(it) => since((task, it)).into_iter().collect(),
            None => vec![(task, 0)],
        }
    }

    /// Iterates over the tasks of a job that still belong to it.
    pub(super) fn tasks_of(&self, id: Queued) -> impl Iterator<Item = TaskId> + '_ {
        let belongs =
            move |task: &TaskId| self.members.get(task).is_some_and(|it| it.entry == Some(id));
        self.entry(id).tasks.iter().copied().filter(belongs)
    }

    pub(crate) fn has_task_of(&self, job: JobId) -> bool {
        self.members_of(job).next().is_some()
    }

    fn members_of(&self, job: JobId) -> impl Iterator<Item = (TaskId, &Member)> {
        let all = TaskId { job, position: 0 }..=TaskId { job, position: u32::MAX };
        self.members.range(all).map(|(&task, member)| (task, member))
    }

    /// Notes that all tasks of a waiting job have got places.
    pub(super) fn start(&mut self, snapshot: &Snapshot<'_>, id: Queued) {
        self.release(id);
        self.protected.retain(|_, it| *it != id);
        self.set_waiting(id, false);
        let now_ms = self.now_ms;
        let entry = self.entry_mut(id);
        entry.started_ms = Some(now_ms);
        let (level, ticket, first) = (entry.level, entry.ticket, entry.tasks[0]);
        for at in 0..entry.tasks.len() {
            self.begin_run(snapshot, self.entry(id).tasks[at], now_ms);
        }
        self.levels.entry(level).or_default().running.insert(id);
        self.news.push((true, ticket));
        if ticket.gang.is_some_and(|it| it.min.is_some()) {
            self.loose.insert(first);
            self.wakes_at_ms = Some(now_ms);
        }
    }

    /// Takes a job's reservation out of the calendar, and returns it.
    pub(super) fn release(&mut self, id: Queued) -> Option<Reservation> {
        let reservation = self.entries[id.0].as_mut()?.reservation.take()?;
        self.calendar.book(&reservation, -1);
        Some(reservation)
    }

    pub(super) fn book(&mut self, id: Queued, reservation: Option<Reservation>) {
        reservation.iter().for_each(|it| self.calendar.book(it, 1));
        self.entry_mut(id).reservation = reservation;
    }

    /// Puts a job into its queue, or takes it out.
    pub(super) fn set_waiting(&mut self, id: Queued, waits: bool) {
        let Entry { ticket, level, user, shape, turn, .. } = self.entry(id);
        let (key, level, turn) =
            ((ticket.left_ms, *user, ticket.account, Arc::clone(shape)), *level, *turn);
        let Level { classes, heads, index, .. } = self.levels.entry(level).or_default();
        let mut class = match classes.entry(key) {
            std::collections::btree_map::Entry::Occupied(class) => class,
            vacant => vacant.insert_entry(BTreeSet::new()),
        };
        let turns = class.get_mut();
        let before = turns.first().copied();
        _ = if waits { turns.insert(turn) } else { turns.remove(&turn) };
        if before != turns.first().copied() {
            before.iter().for_each(|it| _ = heads.remove(it));
            heads.extend(turns.first());
            if let Some(index) = index {
                before.into_iter().for_each(|turn| index.remove(turn));
                turns.first().into_iter().for_each(|&turn| index.add(turn));
            }
        }
        if turns.is_empty() {
            class.remove();
        }
    }

    fn is_outside_pool(&self, snapshot: &Snapshot<'_>, row: usize) -> bool {
        self.slot.is_some() && snapshot.is_closed(row)
    }

    fn begin_run(&mut self, snapshot: &Snapshot<'_>, task: TaskId, since_ms: u64) {
        self.mark_stopping(task, false);
        let row = snapshot.placement(task).expect("the task has a place").row;
        let is_outside_pool = self.is_outside_pool(snapshot, row);
        let cell::Job { priority, user, .. } = *snapshot.cell.job(task.job);
        let member = self.members.get_mut(&task).expect("the task is in the queue");
        let (charged, account) = (snapshot.charged(task), member.ticket.account);
        let run = Run { since_ms, row, charged, is_outside_pool, priority, user, account };
        member.run = Some(Box::new(run));
        let left_ms = member.ticket.left_ms;
        self.count(&run, left_ms, 1);
    }

    fn end_run(&mut self, task: TaskId) -> Option<Run> {
        let member = self.members.get_mut(&task)?;
        let (run, left_ms) = (*member.run.take()?, member.ticket.left_ms);
        self.count(&run, left_ms, -1);
        Some(run)
    }

    fn count(&mut self, run: &Run, left_ms: Option<u64>, sign: i64) {
        let key = (run.account, run.user);
        let association = (run.account > 0).then(|| self.associations.entry(key).or_default());
        for account in association.into_iter().chain([self.accounts.entry(run.user).or_default()]) {
            let past = account.until(self.now_ms, self.settings.half_life_ms);
            *account = Account { held: plus(account.held, times(run.charged, sign)), past };
        }
        if let Some(left_ms) = left_ms
            && !run.is_outside_pool
        {
            let room = times(self.slot.map_or(run.charged, |_| [1, 0, 0, 0, 0, 0]), sign);
            let at_ms = run.since_ms.saturating_add(left_ms.max(1));
            self.calendar.task_ends(self.bin(run.row), at_ms, run.priority, room);
        }
    }

    /// Ends a task's run, if it has one, and takes it out of its job.
    fn leave(&mut self, task: TaskId, is_preempted: bool) -> Option<()> {
        let run = self.end_run(task);
        if is_preempted && run.is_some() {
            self.mark_stopping(task, true);
        }
        let member = self.members.get_mut(&task)?;
        if let Some(run) = run {
            if is_preempted && self.objective.is_some() {
                self.last_pass.note_eviction(task, member.ticket, run.since_ms);
            }
            member.ticket =
                member.ticket.after(self.now_ms.saturating_sub(run.since_ms), is_preempted);
        }
        let Some(id) = member.entry.take() else { return Some(()) };
        let entry = self.entries[id.0].as_mut()?;
        member.ticket.mark = entry.ticket.mark;
        entry.member_count -= 1;
        if entry.member_count == 0 || entry.started_ms.is_none() {
            self.dissolve(id);
        }
        Some(())
    }

    fn dissolve(&mut self, id: Queued) {
        // For the others, a reservation that is given up is like an end.
        let frees_room = self.release(id).is_some() || self.entry(id).started_ms.is_some();
        if self.entry(id).started_ms.is_none() {
            self.set_waiting(id, false);
        }
        let Some(entry) = self.entries[id.0].take() else { return };
        self.levels.entry(entry.level).or_default().running.remove(&id);
        for task in entry.tasks.iter().filter(|_| entry.member_count > 0) {
            if let Some(member) = self.members.get_mut(task).filter(|it| it.entry == Some(id)) {
                (member.entry, member.ticket.mark) = (None, entry.ticket.mark);
            }
        }
        self.news.extend(frees_room.then_some((false, entry.ticket)));
        self.protected.retain(|_, it| *it != id);
        self.free_entries.push(id);
    }

    /// Makes jobs of the loose tasks, and evicts the rest of each gang that has fallen below its minimum.
    fn group(
        &mut self,
        discipline: &dyn Discipline,
        placer: &mut dyn Planner<'_>,
        steps: &mut Vec<Step>,
    ) {
        while let Some(task) = self.loose.pop_first() {
            let Some(gang) = self.members[&task].ticket.gang else {
                self.add(discipline, placer.snapshot(), vec![task]);
                continue;
            };
            let (mut running, mut waiting) = (Vec::new(), Vec::new());
            for (task, member) in self.members_of(task.job) {
                if member.run.is_some() { running.push(task) } else { waiting.push(task) }
            }
            let count = running.len() + waiting.len();
            let least = gang.min.map_or(count, |min| count.min(min.max(1) as usize));
            let is_loose = |queue: &Self, task: &TaskId| queue.members[task].entry.is_none();
            if running.len() >= least {
                running.retain(|task| is_loose(self, task));
                waiting.retain(|task| is_loose(self, task));
                for tasks in waiting.into_iter().map(|it| vec![it]).chain([running]) {
                    self.add(discipline, placer.snapshot(), tasks);
                }
            } else {
                for &task in &running {
                    placer.remove(task);
                    steps.push(Step::Evicted { task, by: task });
                    self.wakes_at_ms = Some(self.now_ms);
                }
                waiting.extend(running);
                waiting.sort_unstable();
                waiting.iter().for_each(|&task| _ = self.leave(task, true));
                waiting.truncate(least);
                self.add(discipline, placer.snapshot(), waiting);
            }
            while self.loose.first().is_some_and(|it| it.job == task.job) {
                self.loose.pop_first();
            }
        }
    }

    /// Makes a job of tasks that all wait, or all run.
    fn add(
        &mut self,
        discipline: &dyn Discipline,
        snapshot: &Snapshot<'_>,
        mut tasks: Vec<TaskId>,
    ) {
        let Some(&first) = tasks.first() else { return };
        let id = self.free_entries.pop().unwrap_or_else(|| {
            self.entries.push(None);
            Queued(self.entries.len() - 1)
        });
        let Member { mut ticket, ref run, .. } = self.members[&first];
        let started_ms = run.as_ref().map(|it| it.since_ms);
        for task in &tasks {
            let member = self.members.get_mut(task).expect("the task is in the queue");
            member.entry = Some(id);
            ticket.left_ms = ticket.left_ms.zip(member.ticket.left_ms).map(|(a, b)| a.max(b));
        }
        let job = snapshot.cell.job(first.job);
        let own = partition_of(job).filter(|_| discipline.is_by_partition());
        let known = self
            .partitions
            .iter()
            .position(|it| it.as_ref().map(|it| &*it.0) == own.map(|it| it.0));
        let partition = known.unwrap_or_else(|| {
            self.partitions
                .push(own.map(|(name, constraint)| (name.to_owned(), constraint.clone())));
            self.partitions.len() - 1
        });
        let level = (Reverse(ticket.rank.unwrap_or(job.priority)), partition);
        self.entries[id.0] = Some(Entry {
            shape: Arc::new(Shape::of(snapshot, &mut tasks, ticket.gang.and_then(|it| it.rack))),
            member_count: tasks.len(),
            turn: (discipline.key(&ticket), ticket.submitted, first, id),
            user: job.user,
            reservation: None,
            is_possible: None,
            tasks,
            ticket,
            level,
            started_ms,
        });
        match started_ms {
            Some(_) => _ = self.levels.entry(level).or_default().running.insert(id),
            None if self.is_stopping(id) => {}
            None => self.set_waiting(id, true),
        }
    }
}
