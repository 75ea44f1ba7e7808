//! The replicated state of a live cell.
//!
//! [`State::apply`] takes entries of the log and returns answers, events and changes ([`Applied`]).
//! It is the only way to change a state. It checks each operation against the current state,
//! whoever proposed it. So quota, room on hosts, disruption limits and the single placement of each
//! task hold whatever a scheduler planned.
//!
//! Applying is deterministic: time, ids and choices are in the entry, and nothing is iterated in
//! hash order. The same entries give the same state, the same events and the same [`State::hash`].
//!
//! - `op`, `outcome`: operations in the log, and their answers, events and changes.
//! - `apply`: carries out each operation. `staged` collects the parts of a saved state that is
//!   restored.
//! - `record`, `quota`, `session`, `settings`, `members`: the records that a state consists of.
//! - `details`: what borglets tell about single tasks. `choice`: who placed a task, and where it moves.
//! - `past`: how each task's last run ended. `closure`: machines that get no tasks because they do not work.
//! - `cordon`: drained machines that let their tasks finish. `silence`: how long a silent machine's tasks are waited for.
//! - `gpu_only`: machines that are kept for jobs with GPUs.
//! - `history`: earlier specs of jobs, and canaries. `services`: where the tasks of jobs listen.
//! - `schedule`: jobs that run at given times. `home`: tasks that belong to a machine.
//! - `charge`: what tasks use of quota. `sooner`: where a task that waits for its room could start instead.
//! - `queue`: the batch queue's settings, past usage, and gangs.
//! - `extended`: operations and settings that are newer than the released types.
//! - `rules`: which version of the rules holds, so that old logs give their old states.
//! - [`account`], `ports`, `disruption`: what fits on a host, which ports are taken there, and how many
//!   tasks may be disrupted. `standing`: where these give way to a higher band.
//! - `hash`, `check`: the hash by which replicas compare states, and a slow check of everything
//!   that is derived from the records.
//! - `saved`, `blob`, `text`: states and records as bytes and as text.
//! - `export`: a live state as a plain [`Cell`], to be packed or compacted.
//! - [`view`]: what users see of a live cell.
//!
//! Source: Borg (EuroSys '15) §2 and §3.1.

pub mod account;
mod apply;
mod blob;
mod charge;
mod check;
mod choice;
pub mod closure;
pub mod cordon;
mod details;
mod disruption;
pub mod estimate;
mod export;
mod extended;
pub mod gpu_only;
mod hash;
mod history;
mod home;
mod members;
mod op;
mod outcome;
pub mod past;
mod ports;
mod queue;
mod quota;
mod record;
mod rules;
mod saved;
mod schedule;
pub mod script;
mod services;
mod session;
mod settings;
mod silence;
mod silent_gangs;
mod sooner;
mod staged;
mod standing;
mod text;
pub mod view;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

pub use apply::{QuotaWait, TryOut};
pub use blob::Blob;
pub use check::{Fault, KnownSpecs};
pub use choice::{Choice, Destination};
pub use disruption::DisruptionsLeft;
pub use extended::{
    ExtendedOp, ExtendedSettings, ExtendedStatus, Migration, MigrationCounts, NamedSettings,
};
pub use history::{History, Release, Trial};
pub use home::DataOf;
pub use members::{Invitation, KEY_CHAR_COUNT, Member, MemberChange, Overseers, Roster};
pub use op::{
    Assignment, Command, Entry, EvictCause, Needs, Observation, Op, Proposal, ReleaseStep, Request,
    Seen, Target, Timestamp,
};
pub use outcome::{
    Applied, Change, Done, Event, MachineStep, Outcome, Refusal, Rejected, TaskStep, What,
};
pub use quota::{Amounts, Capability, Quota};
pub use record::{
    AfterStop, DeathCause, Health, JobEnd, JobRecord, Left, MachineRecord, Phase, Place, TaskRecord,
};
pub use rules::RULES_NEWEST;
pub(crate) use saved::Saving;
pub use saved::{Records, Saved, SavedError};
pub use schedule::UNSET;
pub use settings::Settings;
pub use staged::{RESTORE_BYTES_MAX, RESTORE_PART_BYTES_MAX, restore_checksum};
pub use standing::GRACE_MS_MAX_IN_THE_WAY;

use self::account::{Account, Need, Size};
use self::extended::ExtendedRecord;
use self::hash::Sum;
pub(crate) use self::queue::QueueRecord;
pub(crate) use self::session::Session;
use self::staged::Staged;
use crate::band::{Band, Priority};
use crate::borglet::{Details, TaskKey};
use crate::cell::Cell;
use crate::cow::{CowChunks, CowVec};
use crate::id::{JobId, MachineId, TaskId, UserId};
use crate::job::{Host, Job, JobKind};

/// A deliberate bug, which tests switch on by name to show that the simulation finds it. Exists
/// only in builds with debug assertions.
#[cfg(debug_assertions)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mutation {
    /// Carries out a repeated request again.
    ApplyTwice,
    /// Updates a job without checking quota.
    ForgetQuotaOnUpdate,
    /// Places a task without checking the host's room.
    SkipRoomCheck,
    /// Ignores limits on disruption.
    ForgetDisruption,
    /// Makes a restore reuse placement numbers that were given out after the restored state was
    /// saved.
    RestoreNumbers,
    /// Lets members use an invitation any number of times.
    KeepInvitations,
    /// Takes invitations whose time is over.
    IgnoreExpiry,
    /// Lets a machine add itself after its key was revoked.
    ForgetRevocation,
    /// Lets every user change every job.
    SkipOwnerCheck,
    /// Lets every user send requests in every session.
    ShareSessions,
    /// Lets the rest of a gang run on when one of its tasks is evicted.
    SplitGangs,
}

/// Number of failures of a task of a new version after which the update stops. Our choice: one or two
/// may be chance, such as another service that is not there yet.
pub const UPDATE_FAILURES_MAX: u32 = 3;

/// The jobs of a state at one time, for a thread that needs nothing else of the state.
#[derive(Clone, Debug)]
pub struct JobRecords(CowChunks<Option<JobRecord>>);

impl JobRecords {
    /// Returns the job in a slot, if there is one.
    #[must_use]
    pub fn get(&self, slot: JobId) -> Option<&JobRecord> {
        self.0.get(slot.index())?.as_ref()
    }
}

/// The state of a live cell.
#[derive(Clone, Debug)]
pub struct State {
    /// Version of the rules by which entries are applied.
    rules: u32,
    settings: Settings,
    /// Time of the last entry; never goes back.
    now: Timestamp,
    /// Index of the last entry applied.
    index: u64,
    next_uid: u64,
    next_incarnation: u64,
    /// Jobs by slot, as in `cell.jobs`; `None`: the slot is free.
    jobs: CowChunks<Option<JobRecord>>,
    /// Machines by [`MachineId`], as in `cell.machines`.
    machines: CowChunks<MachineRecord>,
    quotas: BTreeMap<(String, Band), Quota>,
    capabilities: BTreeMap<String, BTreeSet<Capability>>,
    sessions: BTreeMap<u64, Session>,
    /// Number of tasks that may still be evicted from lost machines, in thousandths of a task, and
    /// the time for which it was computed.
    allowance: (u64, Timestamp),
    /// Parts of a saved state that is to replace this one.
    staged: Option<Staged>,
    /// Facts that borglets told about tasks.
    details: BTreeMap<TaskId, Arc<Details>>,
    /// Machines on which data of tasks stays.
    kept: BTreeMap<DataOf, MachineId>,
    /// Users to whom sessions belong. Sessions that were opened under version 1 of the rules have none.
    session_users: BTreeMap<u64, String>,
    roster: Arc<Roster>,
    /// Names of machines that were revoked, and not invited again.
    revoked_machines: Arc<BTreeSet<String>>,
    /// Histories of the jobs that were updated.
    histories: BTreeMap<JobId, Arc<History>>,
    /// Reasons for the places that the master's own scheduler did not choose.
    choices: BTreeMap<TaskId, Choice>,
    /// Destinations of the tasks that stop because they are moved.
    moves: BTreeMap<TaskId, Destination>,
    queue: Arc<QueueRecord>,
    extended: Arc<ExtendedRecord>,

    // The fields below are derived from those above, and are not saved.
    cell: Cell,
    slots: BTreeMap<u64, JobId>,
    job_names: BTreeMap<String, JobId>,
    machine_names: BTreeMap<String, MachineId>,
    user_names: BTreeMap<String, UserId>,
    free_slots: BTreeSet<JobId>,
    waiting: BTreeSet<QueuePlace>,
    dead: BTreeSet<(Timestamp, u64)>,
    dependents: BTreeMap<u64, BTreeSet<u64>>,
    quota_used: BTreeMap<(String, Band), Amounts>,
    /// Tasks that have a place, and wait for the room there.
    assigned: BTreeSet<TaskId>,
    /// Indexes of the tasks that wait to be admitted one by one, by the number of their job.
    unadmitted: BTreeMap<u64, BTreeSet<u32>>,
    /// Number of each user's tasks that have not ended.
    task_counts: BTreeMap<UserId, u64>,
    sessions_of: BTreeMap<String, BTreeSet<u64>>,
    envelopes: BTreeMap<TaskId, Envelope>,
    /// Number of machines that are down. Removed machines count neither here nor in
    /// `machine_count`.
    down_count: u32,
    machine_count: u32,
    running_count: u64,
    sum: Sum,
    #[cfg(debug_assertions)]
    mutations: BTreeSet<Mutation>,
}

/// Place in the queue of waiting tasks, which is ordered by descending priority, then by
/// submission.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueuePlace {
    rank: Reverse<Priority>,
    /// The task.
    pub task: TaskKey,
}

/// Tasks in an alloc that has a place, with two sums of their needs: `present` of those that run or
/// stop there, `future` of those that will be there once the stopping tasks have gone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Envelope {
    tasks: BTreeSet<TaskId>,
    present: Account,
    future: Account,
}

impl Default for State {
    fn default() -> Self {
        Self::new(Settings::default())
    }
}

impl State {
    /// Creates the state of an empty cell.
    #[must_use]
    pub fn new(settings: Settings) -> Self {
        Self {
            rules: 1,
            settings,
            now: Timestamp(0),
            index: 0,
            next_uid: 1,
            next_incarnation: 1,
            jobs: CowChunks::default(),
            machines: CowChunks::default(),
            quotas: BTreeMap::new(),
            capabilities: BTreeMap::new(),
            sessions: BTreeMap::new(),
            allowance: (0, Timestamp(0)),
            staged: None,
            details: BTreeMap::new(),
            kept: BTreeMap::new(),
            session_users: BTreeMap::new(),
            roster: Arc::default(),
            revoked_machines: Arc::default(),
            histories: BTreeMap::new(),
            choices: BTreeMap::new(),
            moves: BTreeMap::new(),
            queue: Arc::default(),
            extended: Arc::default(),
            cell: Cell::default(),
            slots: BTreeMap::new(),
            job_names: BTreeMap::new(),
            machine_names: BTreeMap::new(),
            user_names: BTreeMap::new(),
            free_slots: BTreeSet::new(),
            waiting: BTreeSet::new(),
            dead: BTreeSet::new(),
            dependents: BTreeMap::new(),
            quota_used: BTreeMap::new(),
            assigned: BTreeSet::new(),
            unadmitted: BTreeMap::new(),
            task_counts: BTreeMap::new(),
            sessions_of: BTreeMap::new(),
            envelopes: BTreeMap::new(),
            down_count: 0,
            machine_count: 0,
            running_count: 0,
            sum: Sum::default(),
            #[cfg(debug_assertions)]
            mutations: BTreeSet::new(),
        }
    }

    /// Switches deliberate bugs on.
    #[cfg(debug_assertions)]
    pub fn set_mutations(&mut self, mutations: BTreeSet<Mutation>) {
        self.mutations = mutations;
    }

    #[cfg(debug_assertions)]
    fn is_mutated(&self, mutation: Mutation) -> bool {
        self.mutations.contains(&mutation)
    }

    /// Returns the settings.
    #[must_use]
    pub const fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Returns the time of the last entry, which never goes back.
    #[must_use]
    pub const fn now(&self) -> Timestamp {
        self.now
    }

    /// Returns the index of the last entry applied; 0 before the first.
    #[must_use]
    pub const fn index(&self) -> u64 {
        self.index
    }

    /// Returns the cell as schedulers read it: machines by id, jobs by slot, with an empty job in
    /// each free slot. A task is running there as soon as a place is chosen for it, and pending
    /// otherwise, even if it is stopping or dead; use [`State::waiting`] for the tasks that really
    /// wait. A job's `max_disrupted` is what is left of its limit.
    #[must_use]
    pub const fn cell(&self) -> &Cell {
        &self.cell
    }

    /// Iterates over the tasks that wait for a place, in queue order, including those that back
    /// off.
    pub fn waiting(&self) -> impl Iterator<Item = TaskKey> + '_ {
        self.waiting.iter().map(|place| place.task)
    }

    /// Iterates over the queue after this place; `None`: from its head.
    pub fn queue_after(&self, place: Option<QueuePlace>) -> impl Iterator<Item = QueuePlace> + '_ {
        let from = place.map_or(Bound::Unbounded, Bound::Excluded);
        self.waiting.range((from, Bound::Unbounded)).copied()
    }

    /// Iterates over the queue places of a job's waiting tasks.
    ///
    /// # Panics
    /// If no job has the slot.
    pub fn waiting_of(&self, slot: JobId) -> impl Iterator<Item = QueuePlace> + '_ {
        let place = |position| self.queue_place(TaskId { job: slot, position });
        self.waiting.range(place(0)..=place(u32::MAX)).copied()
    }

    /// Returns the queue place that a task has while it waits.
    ///
    /// # Panics
    /// If no job has the slot.
    #[must_use]
    pub fn queue_place(&self, id: TaskId) -> QueuePlace {
        QueuePlace { rank: Reverse(self.cell.job(id.job).priority), task: self.key(id) }
    }

    /// Returns the number of tasks that wait for a place.
    #[must_use]
    pub fn waiting_count(&self) -> usize {
        self.waiting.len()
    }

    /// Returns the number of tasks that are starting, running or stopping, without allocs.
    #[must_use]
    pub const fn running_count(&self) -> u64 {
        self.running_count
    }

    /// Returns whether a waiting task may be placed at this time: its back-off is over, its job
    /// waits neither for another job nor for quota, and its alloc set, if any, has not ended.
    #[must_use]
    pub fn is_eligible(&self, key: TaskKey, now: Timestamp) -> bool {
        self.task_id(key).is_some_and(|id| {
            let job = self.job_at(id.job);
            let alloc_has_place = || {
                self.cell.job(id.job).alloc_set.is_none_or(|set| {
                    self.jobs[set.index()].as_ref().is_some_and(|set| set.ended.is_none())
                })
            };
            // While an update waits, tasks of the version before go on.
            let goes_on = || {
                self.has_rules_3()
                    && job.is_outdated(self.record(id))
                    && job.tasks.iter().any(|task| task.placed_count > 0)
            };
            (job.waits_for.is_empty() || goes_on())
                && alloc_has_place()
                && !self.waits_for_quota(job.uid)
                && matches!(self.record(id).phase,
                    Phase::Waiting { not_before, .. } if not_before <= now && not_before != charge::UNADMITTED)
        })
    }

    /// Returns the job in a slot.
    ///
    /// # Panics
    /// If no job has the slot.
    #[must_use]
    pub fn job_at(&self, slot: JobId) -> &JobRecord {
        self.jobs[slot.index()].as_ref().expect("a job has the slot")
    }

    /// Returns the records of all jobs as they are now. It copies none of them.
    #[must_use]
    pub fn job_records(&self) -> JobRecords {
        JobRecords(self.jobs.clone())
    }

    /// Returns the job with this name, ended or not.
    #[must_use]
    pub fn job(&self, name: &str) -> Option<&JobRecord> {
        self.job_names.get(name).map(|&slot| self.job_at(slot))
    }

    /// Returns the slot of the job with this name, ended or not.
    ///
    /// # Errors
    /// If there is no such job.
    pub fn slot_named(&self, name: &str) -> Result<JobId, Rejected> {
        let unknown = || Rejected::Unknown { kind: "job".to_owned(), name: name.to_owned() };
        self.job_names.get(name).copied().ok_or_else(unknown)
    }

    /// Returns the job with this number, ended or not.
    #[must_use]
    pub fn job_of(&self, uid: u64) -> Option<&JobRecord> {
        self.slots.get(&uid).map(|&slot| self.job_at(slot))
    }

    /// Iterates over all jobs and alloc sets with their slots, including ended ones that are still
    /// kept.
    pub fn jobs(&self) -> impl Iterator<Item = (JobId, &JobRecord)> {
        let slots = self.jobs.iter().enumerate();
        slots.filter_map(|(slot, job)| Some((JobId::from_index(slot), job.as_ref()?)))
    }

    /// Returns the machine with this name, unless it was removed.
    #[must_use]
    pub fn machine(&self, name: &str) -> Option<MachineId> {
        let id = *self.machine_names.get(name)?;
        (!self.machine_at(id).is_removed).then_some(id)
    }

    /// Returns the machine with this id.
    ///
    /// # Panics
    /// If there is no such machine.
    #[must_use]
    pub fn machine_at(&self, id: MachineId) -> &MachineRecord {
        &self.machines[id.index()]
    }

    /// Iterates over all machines, including removed ones.
    pub fn machines(&self) -> impl Iterator<Item = (MachineId, &MachineRecord)> {
        let machines = self.machines.iter().enumerate();
        machines.map(|(index, machine)| (MachineId::from_index(index), machine))
    }

    /// Returns the number of machines and the number of those that are down, without removed ones.
    #[must_use]
    pub const fn machine_counts(&self) -> (u32, u32) {
        (self.machine_count, self.down_count)
    }

    /// Returns how many more tasks of a job may be disrupted; `None`: any number.
    ///
    /// # Panics
    /// If no job has the slot.
    #[must_use]
    pub fn disruptions_left(&self, slot: JobId) -> Option<u32> {
        let job = self.job_at(slot);
        job.spec.max_disrupted.map(|max| max.saturating_sub(job.disrupted))
    }

    /// Returns the numbers of the next placement and of the next job. Placements and jobs with
    /// these or higher numbers do not exist yet.
    #[must_use]
    pub const fn next_numbers(&self) -> (u64, u64) {
        (self.next_incarnation, self.next_uid)
    }

    /// Returns whether so many machines are down that no task is taken from any of them (see
    /// [`Settings::mass_loss_permille`]).
    #[must_use]
    pub fn is_mass_loss(&self) -> bool {
        u64::from(self.down_count) * 1000
            > u64::from(self.machine_count) * u64::from(self.settings.mass_loss_permille)
            && self.down_count > 1
    }

    /// Returns whether a machine has been down for long enough to give up its tasks: longer than it
    /// takes to poll all machines once more. By then, all machines that fell silent together are
    /// known to be down, and [`State::is_mass_loss`] counts them.
    ///
    /// # Panics
    /// If there is no such machine.
    #[must_use]
    pub fn is_given_up(&self, id: MachineId, now: Timestamp) -> bool {
        match self.machine_at(id).health {
            Health::Down { since } => now.since_ms(since) > self.settings.poll_interval_ms,
            Health::Unknown | Health::Up => false,
        }
    }

    /// Returns how many more tasks of a job may be restarted for its update at this time: its
    /// `update_max_down`, less the tasks that are down already and those of the new version that do
    /// not run well yet. None may be while the update is stopped ([`State::update_failure`]).
    ///
    /// # Panics
    /// If no job has the slot.
    #[must_use]
    pub fn rollout_left(&self, slot: JobId, now: Timestamp) -> u32 {
        let job = self.job_at(slot);
        if self.update_failure(slot).is_some() || self.update_waits(slot) {
            return 0;
        }
        let is_down = |task: &TaskRecord| match &task.phase {
            Phase::Running { .. } => !job.is_outdated(task) && !job.does_well(task, now),
            Phase::Waiting { .. } => !task.is_unadmitted(),
            Phase::Assigned(_) | Phase::Stopping { .. } => true,
            Phase::Dead { .. } => false,
        };
        // A task whose own machine is out of service would hold the others up until that is back.
        let is_away = |position: u32| {
            let home = self.home(TaskId { job: slot, position });
            home.is_some_and(|home| !self.machine_at(home).is_open())
        };
        let tasks = (0..job.spec.count).zip(&job.tasks);
        let down = tasks.filter(|(position, task)| is_down(task) && !is_away(*position)).count();
        let down = u32::try_from(down).unwrap_or(u32::MAX);
        let spare = match job.spec.run.max_surge {
            None => job.spec.run.update_max_down,
            Some(_) => job.surge_tasks().map(|(_, it)| u32::from(job.does_well(it, now))).sum(),
        };
        let left = spare.saturating_sub(down);
        self.canaries_left(slot).map_or(left, |canaries| canaries.min(left))
    }

    /// Returns whether the newest version of a job may not start yet, because of `start_after`.
    fn update_waits(&self, slot: JobId) -> bool {
        self.has_rules_3() && !self.job_at(slot).waits_for.is_empty()
    }

    /// Returns the index of a task whose failures stop the update of its job: it runs the new version,
    /// and has failed [`UPDATE_FAILURES_MAX`] times since it last ran well. `None`: the update goes
    /// on, or there is none.
    ///
    /// # Panics
    /// If no job has the slot.
    #[must_use]
    pub fn update_failure(&self, slot: JobId) -> Option<u32> {
        let job = self.job_at(slot);
        if !self.has_rules_2() || job.restart_below == 1 {
            return None;
        }
        let tasks = || (0..job.spec.count).zip(&job.tasks);
        let is_alive = |task: &TaskRecord| !matches!(task.phase, Phase::Dead { .. });
        let is_under_way = tasks().any(|(_, task)| is_alive(task) && job.is_outdated(task));
        let fails = |task: &TaskRecord| {
            let is_failed = matches!(task.phase, Phase::Dead { cause: DeathCause::Failed(_), .. });
            !job.is_outdated(task) && (is_failed || task.failures >= UPDATE_FAILURES_MAX)
        };
        let mut tasks = tasks().chain(job.surge_tasks());
        tasks.find(|(_, task)| is_under_way && fails(task)).map(|(index, _)| index)
    }

    /// Returns the task's position; `None` if its job is gone or has no such task.
    #[must_use]
    pub fn task_id(&self, key: TaskKey) -> Option<TaskId> {
        let slot = *self.slots.get(&key.job)?;
        let tasks = &self.job_at(slot).tasks;
        ((key.index as usize) < tasks.len()).then_some(TaskId { job: slot, position: key.index })
    }

    /// Returns whether there is such a task.
    #[must_use]
    pub fn has_task(&self, id: TaskId) -> bool {
        let job = self.jobs.get(id.job.index()).and_then(Option::as_ref);
        job.is_some_and(|job| (id.position as usize) < job.tasks.len())
    }

    /// Returns the task's key.
    ///
    /// # Panics
    /// If no job has the slot.
    #[must_use]
    pub fn key(&self, id: TaskId) -> TaskKey {
        TaskKey { job: self.job_at(id.job).uid, index: id.position }
    }

    /// Returns the record of a task.
    ///
    /// # Panics
    /// If there is no such task.
    #[must_use]
    pub fn record(&self, id: TaskId) -> &TaskRecord {
        &self.job_at(id.job).tasks[id.position as usize]
    }

    /// Returns the place that schedulers count for a task: the one that it has or is about to have.
    /// A stopping task has none.
    ///
    /// # Panics
    /// If there is no such task.
    #[must_use]
    pub fn task_place(&self, id: TaskId) -> Option<Place> {
        match self.record(id).phase {
            Phase::Assigned(place) | Phase::Running { place, .. } => Some(place),
            Phase::Waiting { .. } | Phase::Stopping { .. } | Phase::Dead { .. } => None,
        }
    }

    /// Returns the name of a task, `JOB/INDEX`.
    ///
    /// # Panics
    /// If there is no such task.
    #[must_use]
    pub fn task_name(&self, id: TaskId) -> String {
        format!("{}/{}", self.job_at(id.job).name, id.position)
    }

    /// Iterates over the granted quotas, by user and band.
    pub fn quotas(&self) -> impl Iterator<Item = &Quota> {
        self.quotas.values()
    }

    /// Returns the quota that a user's jobs in a band use: the limits of all their admitted tasks that have
    /// not ended, by the newest spec, and from version 4 of the rules on by their own if those are higher.
    #[must_use]
    pub fn quota_used(&self, user: &str, band: Band) -> Amounts {
        self.quota_used.get(&(user.to_owned(), band)).copied().unwrap_or_default()
    }

    /// Iterates over the quota in use, by user and band, granted or not.
    pub fn quota_uses(&self) -> impl Iterator<Item = (&str, Band, &Amounts)> {
        self.quota_used.iter().map(|((user, band), used)| (user.as_str(), *band, used))
    }

    /// Returns a user's capabilities.
    #[must_use]
    pub fn capabilities(&self, user: &str) -> BTreeSet<Capability> {
        if self.settings.admins.iter().any(|admin| admin == user) {
            return Capability::ALL.into();
        }
        self.capabilities.get(user).cloned().unwrap_or_default()
    }

    /// Returns whether a user has a capability, or the one that stands for it under the present rules.
    #[must_use]
    pub fn may(&self, user: &str, capability: Capability) -> bool {
        let is_known = self.has_rules_2() || capability.is_old();
        let needed = if is_known { capability } else { Capability::Machines };
        self.capabilities(user).contains(&needed)
    }

    /// Iterates over the users who were given capabilities, with these capabilities.
    pub fn all_capabilities(&self) -> impl Iterator<Item = (&str, &BTreeSet<Capability>)> {
        self.capabilities.iter().map(|(user, capabilities)| (user.as_str(), capabilities))
    }

    /// Returns the number of open sessions.
    #[must_use]
    pub fn session_count(&self) -> usize {
        self.sessions.len()
    }

    /// Returns how many tasks may be evicted from lost machines at this time.
    #[must_use]
    pub fn evictions_allowed(&self, now: Timestamp) -> u32 {
        u32::try_from(self.allowance_at(now) / 1000).unwrap_or(u32::MAX)
    }

    fn allowance_at(&self, now: Timestamp) -> u64 {
        let (left, as_of) = self.allowance;
        let rate = u64::from(self.settings.lost_evictions_per_second);
        // At most one second's allowance is saved up.
        left.saturating_add(now.since_ms(as_of).saturating_mul(rate)).min(rate * 1000)
    }

    /// Returns what a task needs of its host if it gets these GPU devices.
    #[must_use]
    pub fn need(&self, id: TaskId, gpu_devices: u16) -> Need {
        let record = self.record(id);
        let is_prod = self.cell.job(id.job).priority.band().is_prod();
        Need {
            reservation: record.reservation.unwrap_or(record.limit),
            promise: is_prod.then_some(record.limit),
            gpu_devices,
        }
    }

    /// Returns the size of a host.
    fn size(&self, host: Host) -> Size {
        match host {
            Host::Machine(machine) => Size::of_machine(&self.cell.machine(machine).capacity),
            Host::Alloc(alloc) => Size::of_alloc(&self.record(alloc).limit),
        }
    }

    /// Returns a host's accounts: of the tasks that are there now, and of those that will be there
    /// once the stopping tasks have gone.
    fn accounts(&self, host: Host) -> Option<(&Account, &Account)> {
        match host {
            Host::Machine(id) => {
                let machine = &self.machines[id.index()];
                Some((&machine.present, &machine.future))
            }
            Host::Alloc(id) => {
                self.envelopes.get(&id).map(|envelope| (&envelope.present, &envelope.future))
            }
        }
    }

    fn accounts_mut(&mut self, host: Host) -> (&mut Account, &mut Account) {
        match host {
            Host::Machine(id) => {
                let machine = &mut self.machines[id.index()];
                (&mut machine.present, &mut machine.future)
            }
            Host::Alloc(id) => {
                let envelope = self.envelopes.get_mut(&id).expect("the alloc has a place");
                (&mut envelope.present, &mut envelope.future)
            }
        }
    }

    /// Returns the empty job that schedulers see in a free slot.
    fn empty_job() -> Job {
        Job {
            name: String::new(),
            kind: JobKind::Job,
            user: UserId(0),
            priority: Priority::new(0).expect("0 is a priority"),
            constraints: Vec::new(),
            different_machines: false,
            spread: Vec::new(),
            packages: BTreeSet::new(),
            ports: Vec::new(),
            alloc_set: None,
            tied_to_machines: false,
            max_disrupted: None,
            service: None,
            tasks: CowVec::default(),
        }
    }
}

/// Returns whether the job's rules make the places of its tasks depend on each other.
fn has_own_rules(job: &Job) -> bool {
    job.different_machines || job.spread.iter().any(|spread| spread.max_per_domain.is_some())
}

#[cfg(test)]
pub(crate) mod tests;
