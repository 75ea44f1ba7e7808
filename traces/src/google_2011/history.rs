//! Folds the events of the tables into a [`History`].
//!
//! The meaning of a row depends on the rows of the same task around it:
//!
//! - EVICT is a decision of the recorded scheduler and ends no act. The running time before and
//!   after it adds up: evicted tasks that finish have run, in all runs together, as long as their
//!   siblings in one.
//! - FINISH and FAIL end an act. So does KILL if the task is submitted again within a millisecond:
//!   that is a restart, unless its machine had just left the cell.
//! - Any other KILL comes from outside, and a later SUBMIT begins another life.
//!
//! `kinship` finds the jobs whose end kills other jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cell::{Band, Cell, Host, Job, JobKind, MachineId, Priority, Task, TaskState, UserId};
use foldhash::{HashMap, HashMapExt};
use traces_model::error::TraceError;
use traces_model::events::{BEGIN_US, MachineEvent, MachineEventKind, TaskEvent, TaskEventKind};
use traces_model::history::{
    Act, ActEnd, Arrival, Decision, DecisionKind, Family, History, Life, Outside, TaskNumber, What,
};
use traces_model::keys::{TaskKey, TimeUs};
use traces_model::kinship::Kinship;
use traces_model::scale::{self, Amounts};

use super::snapshot;
use super::usual_work::{Finished, Sort, UsualWork};
use crate::memory::{Held, Need};

/// Longest time between the KILL and the SUBMIT of a restart.
const RESTART_US_MAX: TimeUs = 1_000;

/// Time after a machine's REMOVE in which a KILL counts as an eviction.
const REMOVED_BEFORE_US_MAX: TimeUs = 30 * 60 * 1_000_000;

/// The number of new versions after which the memory is checked again.
const CHECK_EVERY_COUNT: usize = 1 << 14;

/// Index of a task's version in [`Builder::versions`].
type Version = usize;

/// The events so far. The maps are only used for lookups, never iterated.
#[expect(missing_debug_implementations, reason = "it holds a whole trace")]
pub struct Builder {
    kinship: Kinship,
    cell: Cell,
    /// The present record of each machine, and whether the machine is in the cell.
    machines: HashMap<u64, (MachineId, bool)>,
    removed_at: HashMap<u64, TimeUs>,
    absent: Vec<MachineId>,
    users: HashMap<String, UserId>,
    versions: Vec<TaskVersion>,
    lives: Vec<LifeSoFar>,
    newest: Newest,
    acts: Vec<(u32, Act)>,
    /// Events from outside. Tasks are named by their versions.
    outside: Vec<Outside>,
    /// The same for the arrivals and kills that parents cause.
    of_children: Vec<Outside>,
    decisions: Vec<Decision>,
    /// Lives of the tasks of each parent.
    of_parent: BTreeMap<u64, Vec<usize>>,
    /// Running time in the present act of a life that was no work.
    lost_us: BTreeMap<usize, u64>,
    /// That of the whole trace, if the builder gets only some of its jobs.
    usual_work: Option<Arc<UsualWork>>,
    /// The number of versions at the last check of the memory.
    checked_count: usize,
}

/// The newest version of each task. Tasks of a job come together, so neighbours share a cache line.
#[derive(Default)]
struct Newest {
    /// By job and block of indexes, each version plus 1, or 0.
    blocks: HashMap<(u64, u32), [u32; Self::BLOCK_LENGTH as usize]>,
}

impl Newest {
    const BLOCK_LENGTH: u32 = 12;

    fn get(&self, task: TaskKey) -> Option<Version> {
        let block = self.blocks.get(&(task.job, task.index / Self::BLOCK_LENGTH))?;
        (block[(task.index % Self::BLOCK_LENGTH) as usize] as usize).checked_sub(1)
    }

    fn insert(&mut self, task: TaskKey, version: Version) {
        let block = self.blocks.entry((task.job, task.index / Self::BLOCK_LENGTH)).or_default();
        block[(task.index % Self::BLOCK_LENGTH) as usize] = small(version + 1);
    }
}

/// A task with unchanging limits and priority.
struct TaskVersion {
    key: TaskKey,
    /// Number of earlier versions of the task.
    earlier_count: u32,
    life: usize,
    user: UserId,
    priority: Priority,
    request: Amounts,
    different_machines: bool,
    arrival: Arrival,
    state: TaskState,
}

/// The part of a task's life that the events so far tell.
struct LifeSoFar {
    /// The task's first version in this life.
    first: Version,
    phase: Phase,
    /// Running time in the present act.
    ran_us: u64,
    /// Running time in all acts.
    ran_in_all_us: u64,
    has_run: bool,
    parent_in: Option<u32>,
}

#[derive(Clone, Copy)]
enum Phase {
    Waiting,
    Running { since: TimeUs },
    Evicted,
    Ended { at: TimeUs, act: usize },
    Killed { at: TimeUs, ran_since: Option<TimeUs>, machine: Option<u64> },
}

impl Builder {
    /// Begins a history whose jobs are related in this way.
    pub fn new(kinship: Kinship) -> Self {
        Self {
            kinship,
            cell: Cell::default(),
            machines: HashMap::new(),
            removed_at: HashMap::new(),
            absent: Vec::new(),
            users: HashMap::new(),
            versions: Vec::new(),
            lives: Vec::new(),
            newest: Newest::default(),
            acts: Vec::new(),
            outside: Vec::new(),
            of_children: Vec::new(),
            decisions: Vec::new(),
            of_parent: BTreeMap::new(),
            lost_us: BTreeMap::new(),
            usual_work: None,
            checked_count: 0,
        }
    }

    /// Begins some jobs of a trace, of which the users and the usual work are known.
    pub(super) fn of_piece(kinship: Kinship, users: &[String], usual_work: Arc<UsualWork>) -> Self {
        let mut builder = Self { usual_work: Some(usual_work), ..Self::new(kinship) };
        builder.cell.users = users.to_vec().into();
        builder.users.extend(users.iter().cloned().zip((0..).map(UserId::from_index)));
        builder
    }

    /// Returns the users so far, in the order of their first tasks.
    pub(super) fn users(&self) -> &[String] {
        &self.cell.users
    }

    /// Returns the decisions so far, in the order of their events.
    pub(super) fn decisions(&self) -> &[Decision] {
        &self.decisions
    }

    /// Checks now and then that the memory holds a replay of the tasks so far, which also leaves room for the lists to double.
    pub(crate) fn check_memory(&mut self, source: &str, of: Held<'_>) -> Result<(), TraceError> {
        if self.versions.len() < self.checked_count + CHECK_EVERY_COUNT {
            return Ok(());
        }
        self.checked_count = self.versions.len();
        Need::of_new(self.checked_count as u64, of).check(source)
    }

    pub(super) fn version_count(&self) -> usize {
        self.versions.len()
    }

    /// Takes in the next event of a machine.
    pub fn machine(&mut self, event: MachineEvent) {
        let MachineEvent { time, machine, kind, platform, capacity, .. } = event;
        let known = self.machines.get(&machine).copied();
        let was_up = known.is_some_and(|(_, is_up)| is_up);
        if kind == MachineEventKind::Remove {
            if let Some((id, true)) = known {
                self.machines.insert(machine, (id, false));
                self.removed_at.insert(machine, time);
                self.happens(time, What::Leave(id));
                if time == 0 {
                    self.absent.push(id);
                }
            }
            return;
        }
        // A capacity that the row leaves out stays what it was.
        let had = known.map(|(id, _)| self.cell.machine(id).capacity.clone());
        let cpu = capacity.cpu.or(had.as_ref().map(|had| had.cpu));
        let ram = capacity.ram.or(had.as_ref().map(|had| had.ram));
        let (Some(cpu), Some(ram)) = (cpu, ram) else {
            return; // Nobody knows what it could hold.
        };
        // An UPDATE does not bring a machine back.
        let is_up = was_up || kind == MachineEventKind::Add;
        let is_same = had.is_some_and(|had| (had.cpu, had.ram) == (cpu, ram));
        let mut amounts = capacity;
        amounts.cpu = Some(cpu);
        amounts.ram = Some(ram);
        let id = match known {
            Some((id, _)) if is_same => id,
            Some((id, _)) if time == 0 => {
                self.cell.machines[id.index()] = snapshot::machine(machine, platform, amounts);
                id
            }
            Some(_) | None => {
                self.cell.machines.push(snapshot::machine(machine, platform, amounts));
                MachineId::from_index(self.cell.machines.len() - 1)
            }
        };
        let is_new = known.is_none_or(|(old, _)| old != id);
        if time == 0 {
            self.absent.retain(|&absent| absent != id || !is_up);
        }
        if is_new && (time > 0 || !is_up) {
            self.absent.push(id);
        }
        self.machines.insert(machine, (id, is_up));
        if let Some((old, _)) = known.filter(|_| is_new) {
            self.happens(time, What::Resize(old, id));
        }
        if is_up && !was_up {
            self.happens(time, What::Join(id));
        }
    }

    /// Notes an event from outside.
    fn happens(&mut self, time_us: TimeUs, what: What) {
        self.outside.extend(outside(time_us, what));
    }

    /// Takes in the next event of a task.
    pub fn task(&mut self, event: &TaskEvent) {
        let Some(newest) = self.newest.get(event.task) else {
            self.begin_life(event, None);
            return;
        };
        let life = self.versions[newest].life;
        let is_over = matches!(self.lives[life].phase, Phase::Ended { .. } | Phase::Killed { .. });
        match event.kind {
            TaskEventKind::Submit => self.submit(event, newest),
            // Its SUBMIT is missing, and the doctor counts it.
            TaskEventKind::Schedule if is_over => {
                self.submit(event, newest);
                let life = self.versions[self.newest.get(event.task).unwrap_or(newest)].life;
                self.start(life, event);
            }
            TaskEventKind::Schedule => {
                self.start(life, event);
                if event.time == 0 {
                    self.runs_at_beginning(event, newest);
                }
            }
            // A task ends once.
            TaskEventKind::Evict
            | TaskEventKind::Finish
            | TaskEventKind::Fail
            | TaskEventKind::Lost
            | TaskEventKind::Kill
                if is_over => {}
            TaskEventKind::Evict => {
                if let Some(since) = self.lives[life].stop(event.time) {
                    let has_left = self.has_left(event.machine, since, event.time);
                    let kind =
                        if has_left { DecisionKind::MachineLeft } else { DecisionKind::Preempt };
                    self.decided(event.time, life, kind);
                }
                self.lives[life].phase = Phase::Evicted;
            }
            TaskEventKind::Finish => self.end(life, event, ActEnd::Finish),
            TaskEventKind::Fail => self.end(life, event, ActEnd::Fail),
            TaskEventKind::Lost => self.end(life, event, ActEnd::Lost),
            TaskEventKind::Kill => {
                let ran_since = self.lives[life].stop(event.time);
                self.lives[life].phase =
                    Phase::Killed { at: event.time, ran_since, machine: event.machine };
            }
            TaskEventKind::UpdatePending | TaskEventKind::UpdateRunning => {
                self.update(event, newest);
            }
        }
    }

    /// Notes that some of a task's running time, past or to come, is the cost of an eviction.
    pub(crate) fn lose(&mut self, task: TaskKey, us: u64) {
        if let Some(newest) = self.newest.get(task) {
            let lost_us = self.lost_us.entry(self.versions[newest].life).or_default();
            *lost_us = lost_us.saturating_add(us);
        }
    }

    fn start(&mut self, life: usize, event: &TaskEvent) {
        self.lives[life].start(event.time.max(BEGIN_US));
        let machine = event.machine.and_then(|machine| Some(self.machines.get(&machine)?.0));
        self.decided(event.time, life, DecisionKind::Place(machine));
    }

    fn decided(&mut self, time_us: TimeUs, life: usize, kind: DecisionKind) {
        if time_us > 0 {
            let task = number(self.lives[life].first);
            self.decisions.push(Decision { time_us: time_us.max(BEGIN_US), task, kind });
        }
    }

    /// Whether a machine left the cell during a run, shortly before its end.
    fn has_left(&self, machine: Option<u64>, since: TimeUs, end: TimeUs) -> bool {
        let removed_at = machine.and_then(|machine| self.removed_at.get(&machine));
        removed_at.is_some_and(|&at| at >= since && end.saturating_sub(at) <= REMOVED_BEFORE_US_MAX)
    }

    /// Notes where a task runs at time 0. The SCHEDULE row of such a task has the request in force,
    /// and its SUBMIT row the first one.
    fn runs_at_beginning(&mut self, event: &TaskEvent, version: Version) {
        let machine = event.machine.and_then(|machine| self.machines.get(&machine));
        let on = machine.filter(|(_, is_up)| *is_up).map(|(id, _)| Host::Machine(*id));
        let version = &mut self.versions[version];
        version.request = event.request.or(version.request);
        version.priority = event.our_priority();
        if let Some(flag) = event.different_machines {
            version.different_machines = flag;
        }
        version.state = TaskState::Running { on };
    }

    fn end(&mut self, life: usize, event: &TaskEvent, end: ActEnd) {
        let at = event.time;
        if self.lives[life].stop(at).is_some() {
            let act = self.close_act(life, end, None);
            self.lives[life].phase = Phase::Ended { at, act };
        } else {
            self.lives[life].phase = Phase::Killed { at, ran_since: None, machine: None };
        }
    }

    fn close_act(&mut self, life: usize, end: ActEnd, back_after_us: Option<u64>) -> usize {
        let lost_us = self.lost_us.remove(&life).unwrap_or(0);
        let work_us = std::mem::take(&mut self.lives[life].ran_us).saturating_sub(lost_us);
        let of = u32::try_from(life).expect("fewer than 2^32 lives");
        self.acts.push((of, Act { work_us, end, back_after_us }));
        self.acts.len() - 1
    }

    /// Handles the SUBMIT of a task that was there before.
    fn submit(&mut self, event: &TaskEvent, newest: Version) {
        let life = self.versions[newest].life;
        match self.lives[life].phase {
            Phase::Waiting | Phase::Running { .. } => return, // The doctor counts such rows.
            Phase::Evicted => {}
            Phase::Ended { at, act } => {
                self.acts[act].1.back_after_us = Some(event.time.saturating_sub(at));
            }
            Phase::Killed { at, ran_since, machine } => {
                let gap = event.time.saturating_sub(at);
                let Some(ran_since) = ran_since.filter(|_| gap <= RESTART_US_MAX) else {
                    self.kill(at, newest);
                    self.begin_life(event, Some(newest));
                    return;
                };
                if self.has_left(machine, ran_since, at) {
                    self.decided(at, life, DecisionKind::MachineLeft);
                } else {
                    self.close_act(life, ActEnd::Restart, Some(gap));
                }
            }
        }
        self.lives[life].phase = Phase::Waiting;
    }

    fn kill(&mut self, at: TimeUs, version: Version) {
        self.happens(at, What::Kill(number(version)));
    }

    /// Begins a life with the first event of a task, or with the SUBMIT of one that had been killed.
    fn begin_life(&mut self, event: &TaskEvent, earlier: Option<Version>) {
        let life = self.lives.len();
        self.lives.push(LifeSoFar {
            first: self.versions.len(),
            phase: Phase::Waiting,
            ran_us: 0,
            ran_in_all_us: 0,
            has_run: false,
            parent_in: None,
        });
        if self.kinship.is_parent(event.task.job) {
            self.of_parent.entry(event.task.job).or_default().push(life);
        }
        let arrival = match event.time {
            0 => Arrival::AtBeginning,
            // Somebody killed the task and submitted it again.
            _ if earlier.is_some() => Arrival::FromOutside,
            _ => self.parent_at(event).unwrap_or(Arrival::FromOutside),
        };
        let version = self.add_version(event, earlier, life, arrival);
        let events =
            if arrival == Arrival::FromOutside { &mut self.outside } else { &mut self.of_children };
        events.extend(outside(event.time, What::Submit(number(version))));
        if event.kind != TaskEventKind::Submit {
            // The rows before are missing, and the doctor counts them.
            self.task(event);
        }
    }

    /// Returns the parent of a task that is submitted now, if it had begun to run in the trace.
    fn parent_at(&self, event: &TaskEvent) -> Option<Arrival> {
        let parent = self.kinship.parent_of(event.task.job)?;
        let lives = self.of_parent.get(&parent)?;
        let runs = |&&life: &&usize| matches!(self.lives[life].phase, Phase::Running { .. });
        let has_run = |&&life: &&usize| self.lives[life].has_run;
        let life = *lives.iter().find(runs).or_else(|| lives.iter().find(has_run))?;
        let LifeSoFar { first, phase, ran_in_all_us, .. } = self.lives[life];
        if self.versions[first].state != TaskState::Pending {
            return None;
        }
        let now = match phase {
            Phase::Running { since } => event.time.saturating_sub(since),
            Phase::Waiting | Phase::Evicted | Phase::Ended { .. } | Phase::Killed { .. } => 0,
        };
        Some(Arrival::FromParent { parent: number(first), after_us: ran_in_all_us + now })
    }

    fn add_version(
        &mut self,
        event: &TaskEvent,
        earlier: Option<Version>,
        life: usize,
        arrival: Arrival,
    ) -> Version {
        let earlier = earlier.map(|earlier| &self.versions[earlier]);
        let next_user = UserId::from_index(self.cell.users.len());
        let user = match (&event.user, earlier) {
            (None, Some(earlier)) => earlier.user,
            (user, _) => {
                let name = user.as_deref().unwrap_or_default();
                self.users.get(name).copied().unwrap_or(next_user)
            }
        };
        if user == next_user {
            let name = event.user.clone().unwrap_or_default();
            self.users.insert(name.clone(), user);
            self.cell.users.push(name);
        }
        let version = TaskVersion {
            key: event.task,
            earlier_count: earlier.map_or(0, |earlier| earlier.earlier_count + 1),
            life,
            user,
            priority: event.our_priority(),
            request: earlier.map_or(event.request, |earlier| event.request.or(earlier.request)),
            different_machines: event.different_machines == Some(true),
            arrival,
            state: TaskState::Pending,
        };
        self.versions.push(version);
        self.newest.insert(event.task, self.versions.len() - 1);
        self.versions.len() - 1
    }

    fn update(&mut self, event: &TaskEvent, newest: Version) {
        let version = &self.versions[newest];
        let request = event.request.or(version.request);
        let is_same = (request.cpu, request.ram, request.disk, request.gpu)
            == (
                version.request.cpu,
                version.request.ram,
                version.request.disk,
                version.request.gpu,
            );
        if is_same && event.our_priority() == version.priority {
            return;
        }
        if event.time == 0 {
            let version = &mut self.versions[newest];
            (version.request, version.priority) = (request, event.our_priority());
            return;
        }
        let life = version.life;
        let next = self.add_version(event, Some(newest), life, Arrival::ByUpdate);
        self.happens(event.time, What::Update(number(newest), number(next)));
    }

    /// Builds everything but the report and the hash.
    pub fn finish(self, source: &str, end_us: TimeUs) -> History {
        self.finish_with_children(source, end_us).0
    }

    /// Does the same, and returns the recorded arrivals and kills of children too.
    pub(super) fn finish_with_children(
        mut self,
        source: &str,
        end_us: TimeUs,
    ) -> (History, Vec<Outside>) {
        let kills = self.last_kills();
        self.imagine_acts();
        let mut cell = std::mem::take(&mut self.cell);
        let (numbers, lives) = self.tasks(&mut cell);
        let renumbered = |task: TaskNumber| numbers[task as usize];
        for Outside { what, .. } in self.outside.iter_mut().chain(&mut self.of_children) {
            *what = match *what {
                What::Kill(task) => What::Kill(renumbered(task)),
                What::Update(from, to) => What::Update(renumbered(from), renumbered(to)),
                What::Submit(task) => What::Submit(renumbered(task)),
                What::Leave(_) | What::Join(_) | What::Resize(..) => *what,
            };
        }
        self.outside.sort_unstable();
        let mut families: Vec<Family> = kills;
        for family in &mut families {
            family.kills.iter_mut().for_each(|(_, task)| *task = renumbered(*task));
            family.kills.sort_unstable();
        }
        self.absent.sort_unstable();
        self.decisions.iter_mut().for_each(|it| it.task = renumbered(it.task));
        self.decisions.sort_by_key(|it| it.time_us);
        let mut history = History::new(source, cell);
        history.decisions = self.decisions.into();
        history.begin_us = BEGIN_US;
        history.end_us = end_us.max(BEGIN_US);
        history.lives = lives;
        history.acts = self.acts.into_iter().map(|(_, act)| act).collect();
        history.outside = self.outside;
        history.families = families;
        history.absent = self.absent;
        history.kinship = self.kinship;

        (history, self.of_children)
    }

    /// Decides for each task that was killed and never came back whether its parent's end killed it
    /// or somebody outside. Returns the families.
    fn last_kills(&mut self) -> Vec<Family> {
        let mut families: Vec<Family> = Vec::new();
        let mut family_of: HashMap<u64, usize> = HashMap::new();
        for version in 0..self.versions.len() {
            let TaskVersion { key, life, .. } = self.versions[version];
            if self.newest.get(key) != Some(version) {
                continue;
            }
            let Phase::Killed { at, .. } = self.lives[life].phase else { continue };
            let parent = self.kinship.parent_of(key.job);
            let ended = parent.and_then(|parent| Some((parent, self.end_of(parent)?)));
            match ended {
                Some((parent, end)) if at >= end => {
                    let next = families.len();
                    let family = *family_of.entry(parent).or_insert(next);
                    if family == next {
                        families.push(Family::default());
                    }
                    families[family].kills.push((at - end, number(version)));
                    self.of_children.extend(outside(at, What::Kill(number(version))));
                }
                Some(_) | None => self.kill(at, version),
            }
        }
        for (parent, lives) in &self.of_parent {
            let family = family_of.get(parent).map(|&family| small(family));
            lives.iter().for_each(|&life| self.lives[life].parent_in = family);
        }
        families
    }

    /// Returns the number of the name of a life's job, and its first band.
    fn name_and_band(&self, life: &LifeSoFar) -> (Option<usize>, Band) {
        let TaskVersion { key, priority, .. } = &self.versions[life.first];
        (self.kinship.name_of(key.job), priority.band())
    }

    pub(super) fn finished_acts(&self) -> impl Iterator<Item = Finished> {
        let finished = self.acts.iter().filter(|(_, act)| act.end == ActEnd::Finish);
        finished.flat_map(|&(life, Act { work_us, .. })| {
            let (name, band) = self.name_and_band(&self.lives[life as usize]);
            Sort::all_of(name, band).map(move |sort| Finished { sort, work_us })
        })
    }

    /// Gives each task that never ran an act of the usual length.
    fn imagine_acts(&mut self) {
        let usual_work = self.usual_work.take().unwrap_or_else(|| {
            let mut medians = UsualWork::default().of_more();
            self.finished_acts().for_each(|act| medians.add(act));
            Arc::new(medians.finish())
        });
        let mut imagined = Vec::new();
        for (number, life) in (0..).zip(&self.lives).filter(|(_, life)| !life.has_run) {
            let (name, band) = self.name_and_band(life);
            if let Some(work_us) = usual_work.us(name, band) {
                imagined.push((number, Act { work_us, end: ActEnd::Finish, back_after_us: None }));
            }
        }
        self.acts.extend(imagined);
    }

    /// Returns the time at which the last task of a parent ended.
    fn end_of(&self, parent: u64) -> Option<TimeUs> {
        let lives = self.of_parent.get(&parent)?.iter();
        lives
            .filter_map(|life| match self.lives[*life].phase {
                Phase::Ended { at, .. } => Some(at),
                Phase::Waiting | Phase::Running { .. } | Phase::Evicted | Phase::Killed { .. } => {
                    None
                }
            })
            .max()
    }

    /// Adds all tasks to the cell, sorted. Returns their numbers, by version, and their lives.
    fn tasks(&mut self, cell: &mut Cell) -> (Vec<TaskNumber>, Vec<Life>) {
        let group = |version: Version| {
            let TaskVersion { key, earlier_count, priority, .. } = &self.versions[version];
            (key.job, *earlier_count, *priority)
        };
        let mut order: Vec<Version> = (0..self.versions.len()).collect();
        order.sort_by_cached_key(|&version| (group(version), self.versions[version].key.index));
        // Stable: the acts of a life stay in their order.
        self.acts.sort_by_key(|&(life, _)| life);
        let mut acts_until = vec![0; self.lives.len() + 1];
        for (position, &(life, _)) in self.acts.iter().enumerate() {
            acts_until[life as usize + 1] = small(position + 1);
        }
        for life in 1..acts_until.len() {
            acts_until[life] = acts_until[life].max(acts_until[life - 1]);
        }
        let mut numbers = vec![0; self.versions.len()];
        let mut lives = Vec::with_capacity(order.len());
        let mut last_job = None;
        let mut part_count = 0;
        for alike in order.chunk_by(|&a, &b| group(a) == group(b)) {
            let TaskVersion { key, user, priority, .. } = self.versions[alike[0]];
            part_count = if last_job == Some(key.job) { part_count + 1 } else { 1 };
            last_job = Some(key.job);
            let mut tasks = Vec::with_capacity(alike.len());
            let mut different_machines = false;
            for &version in alike {
                numbers[version] = small(lives.len());
                let of = &self.versions[version];
                let life = &self.lives[of.life];
                different_machines |= of.different_machines;
                tasks.push(Task { state: of.state, ..Task::new(of.key.index, of.request.limit()) });
                lives.push(Life {
                    key: of.key,
                    arrival: of.arrival,
                    acts: acts_until[of.life]..acts_until[of.life + 1],
                    repeated_count: 0,
                    has_run: life.has_run,
                    parent_in: life.parent_in,
                });
            }
            cell.jobs.push(Job {
                name: match part_count {
                    1 => key.job.to_string(),
                    _ => format!("{}.{part_count}", key.job),
                },
                kind: JobKind::Job,
                user,
                priority,
                constraints: Vec::new(),
                different_machines,
                spread: Vec::new(),
                packages: BTreeSet::new(),
                ports: Vec::new(),
                alloc_set: None,
                tied_to_machines: priority == scale::priority(scale::PRIORITY_MONITORING),
                max_disrupted: None,
                service: None,
                tasks: tasks.into(),
            });
        }
        for life in &mut lives {
            if let Arrival::FromParent { parent, .. } = &mut life.arrival {
                *parent = numbers[*parent as usize];
            }
        }
        (numbers, lives)
    }
}

impl LifeSoFar {
    fn start(&mut self, now: TimeUs) {
        if !matches!(self.phase, Phase::Running { .. }) {
            self.phase = Phase::Running { since: now };
            self.has_run = true;
        }
    }

    /// Adds the run that ends now, if there is one, and returns when it began.
    fn stop(&mut self, now: TimeUs) -> Option<TimeUs> {
        let Phase::Running { since } = self.phase else { return None };
        let ran_us = now.saturating_sub(since);
        self.ran_us += ran_us;
        self.ran_in_all_us += ran_us;
        Some(since)
    }
}

/// Returns an event; `None` at time 0, whose state already contains what happened before.
fn outside(time_us: TimeUs, what: What) -> Option<Outside> {
    (time_us > 0).then_some(Outside { time_us: time_us.max(BEGIN_US), what })
}

/// Returns a version as events and acts name it until tasks have their numbers.
fn number(version: Version) -> TaskNumber {
    small(version)
}

fn small(index: usize) -> u32 {
    u32::try_from(index).expect("a history has fewer than 2^32 tasks and acts")
}
