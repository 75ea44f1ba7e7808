//! States in written form: as bytes for a replica's snapshot, and as JSON for a cell file.
//!
//! Only what cannot be derived is written. Reading checks the result: the state's hash must be the
//! one that was written.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::account::Account;
use super::extended::SavedExtended;
use super::home::with_format;
use super::op::Timestamp;
use super::past::Past;
use super::quota::{Capability, Quota};
use super::record::{JobRecord, MachineRecord, Phase};
use super::rules::RULES_NEWEST;
use super::session::Session;
use super::settings::Settings;
use super::staged::Staged;
use super::{Choice, DataOf, Destination, Envelope, History, QueueRecord, Roster, State};
use crate::borglet::Details;
use crate::id::{JobId, MachineId, TaskId};
use crate::job::{Host, JobKind, Task, TaskState};
use crate::resources::Resources;
use crate::spec::{read_job, read_machine};

/// The fields from [`Saved::details`] to [`Saved::revoked_machines`], all empty, as bytes. The first format ends before them.
const NOTHING_NEW: [u8; 10] = [0; 10];

/// State as it is read.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Saved {
    pub(crate) settings: Settings,
    pub(crate) now: Timestamp,
    pub(crate) index: u64,
    pub(crate) next_uid: u64,
    pub(crate) next_incarnation: u64,
    pub(crate) slot_count: u32,
    pub(crate) jobs: Vec<(JobId, JobRecord)>,
    pub(crate) machines: Vec<MachineRecord>,
    pub(crate) quotas: Vec<Quota>,
    pub(crate) capabilities: Vec<(String, std::collections::BTreeSet<Capability>)>,
    pub(crate) sessions: Vec<(u64, Session)>,
    pub(crate) allowance: (u64, Timestamp),
    /// Hash of the state, in hexadecimal.
    pub(crate) hash: String,
    #[serde(default)]
    pub(crate) staged: Option<Staged>,
    /// Missing in the first format.
    #[serde(default)]
    pub(crate) details: Vec<(TaskId, Arc<Details>)>,
    /// Missing in the first format.
    #[serde(default)]
    pub(crate) kept: Vec<(DataOf, MachineId)>,
    /// Missing in the first format.
    #[serde(default)]
    pub(crate) session_users: Vec<(u64, String)>,
    /// Missing in the first format.
    #[serde(default)]
    pub(crate) roster: Roster,
    /// Missing in the first format.
    #[serde(default)]
    pub(crate) histories: Vec<(JobId, Arc<History>)>,
    /// Missing in the first format.
    #[serde(default)]
    pub(crate) choices: Vec<(TaskId, Choice)>,
    /// Missing in the first format.
    #[serde(default)]
    pub(crate) moves: Vec<(TaskId, Destination)>,
    /// Missing in the first format.
    #[serde(default)]
    pub(crate) revoked_machines: Vec<String>,
    /// Missing before the third format, and while it is empty.
    #[serde(default)]
    pub(crate) queue: Option<QueueRecord>,
    /// Missing before the fourth format, and while it is empty.
    #[serde(default)]
    pub(crate) extended: Option<SavedExtended>,
    /// Missing before the fifth format, and while it is empty.
    #[serde(default)]
    pub(crate) pasts: Vec<(TaskId, Past)>,
}

/// State as it is written: the fields of [`Saved`], borrowed.
#[derive(Serialize)]
pub(crate) struct Saving<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) now: Timestamp,
    pub(crate) index: u64,
    pub(crate) next_uid: u64,
    pub(crate) next_incarnation: u64,
    pub(crate) slot_count: u32,
    pub(crate) jobs: Vec<(JobId, &'a JobRecord)>,
    pub(crate) machines: Vec<&'a MachineRecord>,
    pub(crate) quotas: Vec<&'a Quota>,
    pub(crate) capabilities: Vec<(&'a String, &'a std::collections::BTreeSet<Capability>)>,
    pub(crate) sessions: Vec<(u64, &'a Session)>,
    pub(crate) allowance: (u64, Timestamp),
    pub(crate) hash: String,
    pub(crate) staged: Option<&'a Staged>,
    pub(crate) details: Vec<(TaskId, &'a Details)>,
    pub(crate) kept: Vec<(&'a DataOf, MachineId)>,
    pub(crate) session_users: Vec<(u64, &'a String)>,
    pub(crate) roster: &'a Roster,
    pub(crate) histories: Vec<(JobId, &'a History)>,
    pub(crate) choices: Vec<(&'a TaskId, &'a Choice)>,
    pub(crate) moves: Vec<(&'a TaskId, &'a Destination)>,
    pub(crate) revoked_machines: Vec<&'a String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) queue: Option<&'a QueueRecord>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) extended: Option<SavedExtended>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) pasts: Vec<(TaskId, &'a Past)>,
}

/// Reason why a state cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum SavedError {
    /// The state was written by a newer version.
    #[error(
        "format {found} is newer than {newest}, the newest that this version reads: use a newer version"
    )]
    TooNew {
        /// Format of the state.
        found: u32,
        /// Newest format that can be read here.
        newest: u32,
    },
    /// The state is cut short or damaged.
    #[error("not a saved state")]
    Malformed,
    /// A part of the state contradicts another.
    #[error("the saved state contradicts itself: {0}")]
    Contradiction(String),
}

/// Copy of the part of a state that is saved. Making it takes less time than copying the whole
/// state.
#[derive(Debug)]
pub struct Records(State);

impl Records {
    /// Returns the index of the last entry applied.
    #[must_use]
    pub const fn index(&self) -> u64 {
        self.0.index()
    }

    /// Returns the state as bytes.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        self.0.to_bytes()
    }
}

impl State {
    /// Copies the part of the state that is saved.
    #[must_use]
    pub fn records(&self) -> Records {
        // All fields are named, so that whoever adds one must decide whether it is saved.
        let Self {
            rules,
            settings,
            now,
            index,
            next_uid,
            next_incarnation,
            jobs,
            machines,
            quotas,
            capabilities,
            sessions,
            allowance,
            staged,
            details,
            kept,
            session_users,
            roster,
            revoked_machines,
            histories,
            choices,
            moves,
            queue,
            extended,
            sum,
            cell: _,
            slots: _,
            job_names: _,
            machine_names: _,
            user_names: _,
            free_slots: _,
            waiting: _,
            dead: _,
            dependents: _,
            quota_used: _,
            assigned: _,
            unadmitted: _,
            task_counts: _,
            sessions_of: _,
            envelopes: _,
            down_count: _,
            machine_count: _,
            running_count: _,
            #[cfg(debug_assertions)]
                mutations: _,
        } = self;
        Records(Self {
            rules: *rules,
            now: *now,
            index: *index,
            next_uid: *next_uid,
            next_incarnation: *next_incarnation,
            jobs: jobs.clone(),
            machines: machines.iter().map(MachineRecord::without_tasks).collect(),
            quotas: quotas.clone(),
            capabilities: capabilities.clone(),
            sessions: sessions.clone(),
            allowance: *allowance,
            staged: staged.clone(),
            details: details.clone(),
            kept: kept.clone(),
            session_users: session_users.clone(),
            roster: Arc::clone(roster),
            revoked_machines: Arc::clone(revoked_machines),
            histories: histories.clone(),
            choices: choices.clone(),
            moves: moves.clone(),
            queue: Arc::clone(queue),
            extended: Arc::clone(extended),
            sum: *sum,
            ..Self::new(settings.clone())
        })
    }

    /// Returns the state as bytes. The number of the format is the version of the state's rules, so that
    /// replicas that do not know the rules refuse it.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = self.rules.to_le_bytes().to_vec();
        postcard::to_extend(&self.saving(), &mut bytes).expect("a state can be written");
        if !self.has_rules_2() {
            bytes.truncate(bytes.len() - NOTHING_NEW.len());
        }
        bytes
    }

    /// Reads a state from bytes.
    ///
    /// # Errors
    /// If the bytes are of a newer version, damaged, or contradict themselves.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, SavedError> {
        Self::from_bytes_under(RULES_NEWEST, bytes)
    }

    /// Reads a state as a version of this program does that knows the rules up to `newest`.
    pub(super) fn from_bytes_under(newest: u32, bytes: &[u8]) -> Result<Self, SavedError> {
        let (format, rest) = bytes.split_first_chunk().ok_or(SavedError::Malformed)?;
        let found = u32::from_le_bytes(*format);
        if found > newest {
            return Err(SavedError::TooNew { found, newest });
        }
        // Earlier versions wrote fewer fields. If a missing one was not empty, the hash tells.
        let whole = [rest, &NOTHING_NEW, &[0, 0, 0]].concat();
        let saved: Saved = postcard::from_bytes(&whole).map_err(|_| SavedError::Malformed)?;
        Self::from_saved_under(found, saved)
    }

    /// Returns the state in a form that can also be serialised to text.
    #[must_use]
    pub fn to_value(&self) -> impl Serialize + '_ {
        self.saving()
    }

    pub(crate) fn saving(&self) -> Saving<'_> {
        let pasts = self.pasts();
        let placeholder = || (!pasts.is_empty()).then(|| SavedExtended(Arc::default()));
        let extended = self.saved_extended().or_else(placeholder);
        Saving {
            settings: &self.settings,
            now: self.now,
            index: self.index,
            next_uid: self.next_uid,
            next_incarnation: self.next_incarnation,
            slot_count: u32::try_from(self.jobs.len()).expect("fewer than 2^32 jobs"),
            jobs: self.jobs().collect(),
            machines: self.machines.iter().collect(),
            quotas: self.quotas.values().collect(),
            capabilities: self.capabilities.iter().collect(),
            sessions: self.sessions.iter().map(|(&id, session)| (id, session)).collect(),
            allowance: self.allowance,
            hash: format!("{:032x}", self.hash()),
            staged: self.staged.as_ref(),
            details: self.details.iter().map(|(&id, details)| (id, &**details)).collect(),
            kept: self.kept_data().collect(),
            session_users: self.session_users.iter().map(|(&id, user)| (id, user)).collect(),
            roster: &self.roster,
            histories: self.histories.iter().map(|(&slot, it)| (slot, &**it)).collect(),
            choices: self.choices.iter().collect(),
            moves: self.moves.iter().collect(),
            revoked_machines: self.revoked_machines.iter().collect(),
            // Fields of a binary record have no names, so only the last ones may be missing.
            queue: self.queue_record().or(extended.as_ref().map(|_| &*self.queue)),
            extended,
            pasts,
        }
    }

    /// Rebuilds the state that was saved.
    ///
    /// # Errors
    /// If the saved state contradicts itself.
    pub fn from_saved(saved: Saved) -> Result<Self, SavedError> {
        Self::from_saved_under(1, saved)
    }

    /// Rebuilds a state that was saved under this version of the rules.
    pub(crate) fn from_saved_under(rules: u32, saved: Saved) -> Result<Self, SavedError> {
        let wrong = |what: String| SavedError::Contradiction(what);
        saved.settings.check().map_err(|error| wrong(error.to_string()))?;
        let mut state = Self::new(saved.settings);
        state.rules = rules.max(1);
        state.now = saved.now;
        state.index = saved.index;
        state.next_uid = saved.next_uid;
        state.next_incarnation = saved.next_incarnation;
        state.allowance = saved.allowance;
        for (index, mut record) in saved.machines.into_iter().enumerate() {
            let machine = read_machine(&record.spec).map_err(|e| wrong(format!("machine: {e}")))?;
            record.spec_hash = super::hash::of_machine_spec(&record.spec);
            record.present = Account::default();
            record.future = Account::default();
            state.machines.push(record);
            state.count_machine(MachineId::from_index(index), machine);
        }
        for quota in saved.quotas {
            state.put_quota(quota);
        }
        for (user, capabilities) in saved.capabilities {
            state.put_capabilities(user, capabilities);
        }
        for (id, session) in saved.sessions {
            state.change_session(id, |entry| *entry = Some(session));
        }
        for (id, user) in saved.session_users {
            state.put_session_user(id, Some(user));
        }
        state.put_roster(&saved.roster);
        saved.revoked_machines.iter().for_each(|name| state.put_revoked(name, true));
        state.put_staged(saved.staged);
        for (of, machine) in saved.kept {
            if machine.index() >= state.machines.len() {
                return Err(wrong(format!("the machine with data of {} is not there", of.job)));
            }
            state.put_kept(of, Some(machine));
        }
        state.enter_jobs(saved.slot_count as usize, saved.jobs)?;
        state.extended = saved.extended.map(|it| it.0).unwrap_or_default();
        if state.closures().any(|(machine, _)| machine.index() >= state.machines.len()) {
            return Err(wrong("a machine that is not there is closed".to_owned()));
        }
        let is_cordon_sound =
            |&id: &u32| state.machines.get(id as usize).is_some_and(|machine| machine.is_drained);
        if !state.extended.cordons.keys().all(is_cordon_sound) {
            return Err(wrong("a cordon has no drained machine".to_owned()));
        }
        let has_one_machine = |place: super::Place| {
            place.machine.index() < state.machines.len()
                && !matches!(place.on, crate::job::Host::Machine(other) if other != place.machine)
        };
        if !state.extended.lost_runs.values().all(|run| has_one_machine(run.place)) {
            return Err(wrong("a lost run has no machine, or two".to_owned()));
        }
        let mut failing = state.extended.quick_failures.values().flat_map(|streaks| streaks.keys());
        if failing.any(|&machine| machine as usize >= state.machines.len()) {
            return Err(wrong("tasks have failed on a machine that is not there".to_owned()));
        }
        state.mark_closed_machines();
        state.keep_jobs_off_gpu_machines();
        state.queue = Arc::new(saved.queue.unwrap_or_default());
        state.queue.settings.check().map_err(|error| wrong(error.to_string()))?;
        if state
            .queue
            .held
            .iter()
            .any(|&uid| state.job_of(uid).is_none_or(|job| job.ended.is_some()))
        {
            return Err(wrong("a job that is not there waits for quota".to_owned()));
        }
        state.share_ports(|_| true);
        state.enter_places()?;
        for (id, details) in saved.details {
            if !state.has_task(id) {
                return Err(wrong("it tells about a task that is not there".to_owned()));
            }
            state.put_details(id, Some(details));
        }
        for (id, past) in saved.pasts {
            if !state.has_task(id)
                || past.machines().any(|machine| machine.index() >= state.machines.len())
            {
                return Err(wrong(
                    "a past run has a task or a machine that is not there".to_owned(),
                ));
            }
            state.change_task(id, |record| record.past = Some(Arc::new(past)));
        }
        for (slot, history) in saved.histories {
            if state.jobs.get(slot.index()).is_none_or(Option::is_none) {
                return Err(wrong("it has the history of a job that is not there".to_owned()));
            }
            state.put_history(slot, Some(history));
        }
        for (id, choice) in saved.choices {
            state.put_choice(id, Some(choice));
        }
        for (id, to) in saved.moves {
            state.put_move(id, Some(to));
        }
        if let Some(fault) = state.fault_of_choices() {
            return Err(wrong(fault.0));
        }
        if format!("{:032x}", state.hash()) != saved.hash {
            return Err(wrong(format!("its hash is {:032x}, not {}", state.hash(), saved.hash)));
        }
        Ok(state)
    }

    /// Puts jobs into their slots.
    pub(super) fn enter_jobs(
        &mut self,
        slot_count: usize,
        jobs: Vec<(JobId, JobRecord)>,
    ) -> Result<(), SavedError> {
        let wrong = |what: String| SavedError::Contradiction(what);
        self.jobs = (0..slot_count).map(|_| None).collect();
        self.cell.jobs = (0..slot_count).map(|_| Self::empty_job()).collect();
        self.free_slots = (0..slot_count).map(JobId::from_index).collect();
        let slot_of: BTreeMap<u64, JobId> =
            jobs.iter().map(|(slot, job)| (job.uid, *slot)).collect();
        for (slot, mut record) in jobs {
            if !self.free_slots.remove(&slot) {
                return Err(wrong(format!("job slot {} is there twice or out of range", slot.0)));
            }
            let set = match record.alloc_set {
                None => None,
                Some(uid) => {
                    Some(*slot_of.get(&uid).ok_or_else(|| wrong(format!("no job {uid}")))?)
                }
            };
            let user = self.user_id(&record.spec.user);
            let mut job = read_job(&record.spec, record.kind, user, set)
                .map_err(|e| wrong(format!("job {:?}: {e}", record.spec.name)))?;
            job = with_format(&record.spec, job);
            record.name = record.spec.name.as_str().into();
            let is_dead = |phase: &Phase| matches!(phase, Phase::Dead { .. });
            let alive = record.tasks.iter().filter(|task| !is_dead(&task.phase)).count();
            let disrupted = record.tasks.iter().filter(|task| task.is_disrupted).count();
            record.alive = u32::try_from(alive).expect("fewer than 2^32 tasks");
            record.disrupted = u32::try_from(disrupted).expect("fewer than 2^32 tasks");
            job.max_disrupted = job.max_disrupted.map(|max| max.saturating_sub(record.disrupted));
            // A job that shrank keeps its tasks until it ends.
            let mut view = Task::new(0, Resources::default());
            for index in job.tasks.len()..record.tasks.len() {
                view.index = u32::try_from(index).expect("fewer than 2^32 tasks");
                job.tasks.push(view.clone());
            }
            if record.tasks.len() != job.tasks.len() {
                return Err(wrong(format!("job {:?} lacks tasks", record.spec.name)));
            }
            self.enter(slot, record, job);
        }
        Ok(())
    }

    /// Enters the places of tasks into the accounts of their hosts, and computes the quota that
    /// jobs use.
    pub(super) fn enter_places(&mut self) -> Result<(), SavedError> {
        let mut placed: Vec<TaskId> = Vec::new();
        let mut rest: Vec<TaskId> = Vec::new();
        for (slot, job) in self.jobs() {
            for (task, position) in job.tasks.iter().zip(0..) {
                let id = TaskId { job: slot, position };
                let list = if task.phase.place().is_some() { &mut placed } else { &mut rest };
                list.push(id);
            }
        }
        // Allocs first: they must have a place before the tasks in them.
        placed.sort_by_key(|id| self.job_at(id.job).kind != JobKind::AllocSet);
        for id in rest {
            self.update_view(id, TaskState::Pending);
        }
        for id in placed {
            let phase = self.record(id).phase.clone();
            let Some(&place) = phase.place() else { continue };
            let kind = self.job_at(id.job).kind;
            let is_host_there = match place.on {
                Host::Machine(machine) => machine.index() < self.machines.len(),
                Host::Alloc(alloc) => self.envelopes.contains_key(&alloc),
            };
            if !is_host_there || place.machine.index() >= self.machines.len() {
                let name = self.task_name(id);
                return Err(SavedError::Contradiction(format!("the host of {name} is not there")));
            }
            let need = self.need(id, place.gpu_devices);
            let (is_present, is_future) = match phase {
                Phase::Assigned(_) => (false, true),
                Phase::Running { .. } => (true, true),
                Phase::Stopping { .. } => (true, false),
                Phase::Waiting { .. } | Phase::Dead { .. } => (false, false),
            };
            let (present, future) = self.accounts_mut(place.on);
            if is_present {
                present.add(&need);
            }
            if is_future {
                future.add(&need);
            }
            if kind == JobKind::AllocSet {
                self.envelopes.insert(id, Envelope::default());
            } else if is_present {
                self.running_count += 1;
            }
            if let Host::Alloc(alloc) = place.on {
                self.envelopes.get_mut(&alloc).expect("checked").tasks.insert(id);
            }
            self.machines[place.machine.index()].tasks.push((place.incarnation, id));
            self.count_on_machine(id, place.machine, 1);
            let on = Some(place.on);
            let state = if is_future { TaskState::Running { on } } else { TaskState::Pending };
            self.update_view(id, state);
        }
        for machine in self.machines.iter_mut() {
            machine.tasks.sort_unstable();
        }
        self.recharge_all();
        Ok(())
    }
}
