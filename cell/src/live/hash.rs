//! The hash of a state, updated with every change.
//!
//! The hash is the sum, modulo 2^128, of the xxh3 hashes of all records, so that an update costs
//! only as much as the records that changed. Replicas compare their hashes to find mistakes; xxh3
//! does not protect against an adversary.

use std::sync::Arc;

use postcard::BufferFull;
use postcard::ser_flavors::Flavor;
use serde::Serialize;
use xxhash_rust::xxh3::xxh3_128;

use super::{
    Choice, DataOf, Destination, History, Invitation, JobRecord, Member, Roster, State, TaskRecord,
};
use crate::borglet::Details;
use crate::id::{JobId, MachineId, TaskId};

/// A sum of hashes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Sum(u128);

impl Sum {
    pub(super) fn add(&mut self, hash: u128) {
        self.0 = self.0.wrapping_add(hash);
    }

    pub(super) fn remove(&mut self, hash: u128) {
        self.0 = self.0.wrapping_sub(hash);
    }
}

/// Kind of a record, which is hashed with it, so that equal bytes of different kinds count
/// differently.
#[derive(Clone, Copy, Debug)]
enum Kind {
    Scalars,
    Job,
    Task,
    Machine,
    Quota,
    Capabilities,
    Session,
    Staged,
    Rules,
    Details,
    Kept,
    SessionUser,
    Key,
    Invitation,
    Proof,
    History,
    Choice,
    Move,
    Revoked,
    Queue,
    Extended,
}

fn of(kind: Kind, record: &impl Serialize) -> u128 {
    let mut buffer = Buffer { bytes: [0; 256], len: 0 };
    let record = (kind as u8, record);
    match postcard::serialize_with_flavor(&record, &mut buffer) {
        Ok(()) => xxh3_128(&buffer.bytes[..buffer.len]),
        Err(_) => xxh3_128(&postcard::to_vec(&record).expect("records of a state can be written")),
    }
}

/// Buffer into which a small record is written to be hashed. `try_extend` copies short fields byte
/// by byte: most are a few bytes long, and a call for each would take longer.
struct Buffer {
    bytes: [u8; 256],
    len: usize,
}

impl Flavor for &mut Buffer {
    type Output = ();
    type PushError = BufferFull;
    type FinalizeError = BufferFull;

    #[inline]
    fn try_extend(&mut self, data: &[u8]) -> Result<(), BufferFull> {
        let to = self.bytes.get_mut(self.len..self.len + data.len()).ok_or(BufferFull)?;
        if data.len() <= 10 {
            for (to, from) in to.iter_mut().zip(data) {
                *to = *from;
            }
        } else {
            to.copy_from_slice(data);
        }
        self.len += data.len();
        Ok(())
    }

    #[inline]
    fn try_push(&mut self, data: u8) -> Result<(), BufferFull> {
        *self.bytes.get_mut(self.len).ok_or(BufferFull)? = data;
        self.len += 1;
        Ok(())
    }

    fn finalize(self) -> Result<(), BufferFull> {
        Ok(())
    }
}

pub(super) fn of_task(uid: u64, index: u32, record: &TaskRecord) -> u128 {
    match &record.past {
        None => of(Kind::Task, &(uid, index, record)),
        Some(past) => of(Kind::Task, &(uid, index, record, past)),
    }
}

/// Returns the hash of a job without its tasks, and with its specs by their own hash.
pub(super) fn of_job(job: &JobRecord) -> u128 {
    let JobRecord {
        uid,
        kind,
        alloc_set,
        version,
        restart_below,
        submitted_at,
        waits_for,
        is_killed,
        ended,
        spec_hash,
        ..
    } = job;
    let fixed = (uid, kind, alloc_set, version, restart_below, submitted_at);
    of(Kind::Job, &(fixed, waits_for, is_killed, ended, spec_hash, job.tasks.len()))
}

/// Returns the hash of what a task's borglet told about it.
pub(super) fn of_details(uid: u64, index: u32, details: &Details) -> u128 {
    of(Kind::Details, &(uid, index, details))
}

/// Returns the hash of a job's history.
pub(super) fn of_history(slot: JobId, history: &History) -> u128 {
    of(Kind::History, &(slot, history))
}

/// Returns the hash of the reason for a task's place.
pub(super) fn of_choice(id: TaskId, choice: Choice) -> u128 {
    of(Kind::Choice, &(id, choice))
}

/// Returns the hash of a move that is under way.
pub(super) fn of_move(id: TaskId, to: Destination) -> u128 {
    of(Kind::Move, &(id, to))
}

/// Returns the hash of data that stays on a machine.
pub(super) fn of_kept(of_task: &DataOf, machine: MachineId) -> u128 {
    of(Kind::Kept, &(of_task, machine))
}

/// Returns the hash of a part of a saved state that is coming in, or of the fields beside the
/// parts.
pub(super) fn of_staged(record: &impl Serialize) -> u128 {
    of(Kind::Staged, record)
}

/// Returns the hash of a job's specs: the newest and the one before.
pub(super) fn of_specs(job: &JobRecord) -> u64 {
    let text = serde_json::to_vec(&(&job.spec, &job.previous)).expect("a spec can be written");
    xxhash_rust::xxh3::xxh3_64(&text)
}

/// Returns the hash of a machine's spec.
pub(super) fn of_machine_spec(spec: &crate::spec::MachineSpec) -> u64 {
    xxhash_rust::xxh3::xxh3_64(&serde_json::to_vec(spec).expect("a spec can be written"))
}

impl State {
    /// Returns the hash of the state. It is equal on every replica after the same entries.
    #[must_use]
    pub fn hash(&self) -> u128 {
        let Self { settings, now, index, next_uid, next_incarnation, allowance, .. } = self;
        let scalars = (settings, now, index, next_uid, next_incarnation, allowance);
        let mut sum = self.sum;
        sum.add(of(Kind::Scalars, &(scalars, self.jobs.len())));
        // The first released version knew no other rules, and its hashes have to stay.
        if self.rules > 1 {
            sum.add(of(Kind::Rules, &self.rules));
        }
        self.queue_record().into_iter().for_each(|record| sum.add(of(Kind::Queue, record)));
        self.saved_extended().into_iter().for_each(|it| sum.add(of(Kind::Extended, &it)));
        sum.0
    }

    /// Computes the sum of hashes from all records.
    pub(super) fn sum_afresh(&self) -> Sum {
        let mut sum = Sum::default();
        for (_, job) in self.jobs() {
            sum.add(of_job(job));
            for (task, index) in job.tasks.iter().zip(0..) {
                sum.add(of_task(job.uid, index, task));
            }
        }
        for (id, _) in self.machines() {
            sum.add(self.machine_hash(id));
        }
        for (key, quota) in &self.quotas {
            sum.add(of(Kind::Quota, &(key, quota)));
        }
        for entry in &self.capabilities {
            sum.add(of(Kind::Capabilities, &entry));
        }
        for entry in &self.sessions {
            sum.add(of(Kind::Session, &entry));
        }
        if let Some(staged) = &self.staged {
            sum.add(staged.hash());
        }
        for (id, details) in &self.details {
            sum.add(of_details(self.job_at(id.job).uid, id.position, details));
        }
        for (&slot, history) in &self.histories {
            sum.add(of_history(slot, history));
        }
        self.choices.iter().for_each(|(&id, &choice)| sum.add(of_choice(id, choice)));
        self.moves.iter().for_each(|(&id, &to)| sum.add(of_move(id, to)));
        for (of, &machine) in &self.kept {
            sum.add(of_kept(of, machine));
        }
        for entry in &self.session_users {
            sum.add(of(Kind::SessionUser, &entry));
        }
        for entry in &self.roster.keys {
            sum.add(of(Kind::Key, &entry));
        }
        for entry in &self.roster.invitations {
            sum.add(of(Kind::Invitation, &entry));
        }
        self.revoked_machines.iter().for_each(|name| sum.add(of(Kind::Revoked, name)));
        if self.roster.needs_proof {
            sum.add(of(Kind::Proof, &()));
        }
        sum
    }

    pub(super) fn machine_hash(&self, id: MachineId) -> u128 {
        let super::MachineRecord {
            address,
            health,
            is_drained,
            is_removed,
            generation,
            spec_hash,
            ..
        } = &self.machines[id.index()];
        of(Kind::Machine, &(id, address, health, is_drained, is_removed, generation, spec_hash))
    }

    /// Changes a task's record, and the hash and the quota in use with it.
    pub(super) fn change_task<T>(
        &mut self,
        id: TaskId,
        change: impl FnOnce(&mut TaskRecord) -> T,
    ) -> T {
        let job = self.jobs[id.job.index()].as_mut().expect("a job has the slot");
        let uid = job.uid;
        let record = &mut job.tasks[id.position as usize];
        self.sum.remove(record.hash);
        let before = record.claim();
        let result = change(record);
        record.hash = of_task(uid, id.position, record);
        self.sum.add(record.hash);
        let after = record.claim();
        if before != after {
            self.follow_task(id, before, after);
        }
        result
    }

    /// Changes a job's record except for its tasks, and the hash and the quota in use with it.
    pub(super) fn change_job<T>(
        &mut self,
        slot: JobId,
        change: impl FnOnce(&mut JobRecord) -> T,
    ) -> T {
        let job = self.jobs[slot.index()].as_mut().expect("a job has the slot");
        self.sum.remove(of_job(job));
        let charged_by = |job: &JobRecord| (job.spec_hash, job.tasks.len(), job.ended.is_some());
        let before = charged_by(job);
        let result = change(job);
        self.sum.add(of_job(job));
        if before != charged_by(job) {
            self.recharge(slot);
        }
        result
    }

    /// Changes a machine's record, and the hash with it.
    pub(super) fn change_machine<T>(
        &mut self,
        id: MachineId,
        change: impl FnOnce(&mut super::MachineRecord) -> T,
    ) -> T {
        let machine = &mut self.machines[id.index()];
        self.sum.remove(machine.hash);
        let result = change(machine);
        let hash = self.machine_hash(id);
        self.machines[id.index()].hash = hash;
        self.sum.add(hash);
        result
    }

    /// Changes, adds or removes a session, and the hash with it.
    pub(super) fn change_session<T>(
        &mut self,
        id: u64,
        change: impl FnOnce(&mut Option<super::Session>) -> T,
    ) -> T {
        let mut entry = self.sessions.remove(&id);
        if let Some(session) = &entry {
            self.sum.remove(of(Kind::Session, &(id, session)));
        }
        let result = change(&mut entry);
        if let Some(session) = entry {
            self.sum.add(of(Kind::Session, &(id, &session)));
            self.sessions.insert(id, session);
        }
        result
    }

    /// Sets the user to whom a session belongs, and the hash with it.
    pub(super) fn put_session_user(&mut self, id: u64, user: Option<String>) {
        if let Some(old) = self.session_users.remove(&id) {
            self.sum.remove(of(Kind::SessionUser, &(id, &old)));
            if let Some(sessions) = self.sessions_of.get_mut(&old) {
                sessions.remove(&id);
                if sessions.is_empty() {
                    self.sessions_of.remove(&old);
                }
            }
        }
        if let Some(user) = user {
            self.sum.add(of(Kind::SessionUser, &(id, &user)));
            self.sessions_of.entry(user.clone()).or_default().insert(id);
            self.session_users.insert(id, user);
        }
    }

    /// Sets the member to whom a key belongs, and the hash with it.
    pub(super) fn put_key(&mut self, key: &str, member: Option<Member>) {
        let roster = Arc::make_mut(&mut self.roster);
        if let Some(old) = roster.keys.remove(key) {
            self.sum.remove(of(Kind::Key, &(key, &old)));
        }
        if let Some(member) = member {
            self.sum.add(of(Kind::Key, &(key, &member)));
            roster.keys.insert(key.to_owned(), member);
        }
    }

    /// Sets an invitation, by the hash of its secret, and the hash with it.
    pub(super) fn put_invitation(&mut self, secret: &str, invitation: Option<Invitation>) {
        let roster = Arc::make_mut(&mut self.roster);
        if let Some(old) = roster.invitations.remove(secret) {
            self.sum.remove(of(Kind::Invitation, &(secret, &old)));
        }
        if let Some(invitation) = invitation {
            self.sum.add(of(Kind::Invitation, &(secret, &invitation)));
            roster.invitations.insert(secret.to_owned(), invitation);
        }
    }

    /// Sets who belongs to a state that has no members yet, and the hash with them.
    pub(super) fn put_roster(&mut self, roster: &Roster) {
        for (key, member) in &roster.keys {
            self.put_key(key, Some(member.clone()));
        }
        for (secret, invitation) in &roster.invitations {
            self.put_invitation(secret, Some(invitation.clone()));
        }
        self.put_needs_proof(roster.needs_proof);
    }

    /// Sets whether a machine is revoked, and the hash with it.
    pub(super) fn put_revoked(&mut self, machine: &str, is_revoked: bool) {
        let revoked = Arc::make_mut(&mut self.revoked_machines);
        if revoked.remove(machine) {
            self.sum.remove(of(Kind::Revoked, &machine));
        }
        if is_revoked {
            self.sum.add(of(Kind::Revoked, &machine));
            revoked.insert(machine.to_owned());
        }
    }

    /// Sets whether callers have to prove who they are, and the hash with it.
    pub(super) fn put_needs_proof(&mut self, needs_proof: bool) {
        match (self.roster.needs_proof, needs_proof) {
            (false, true) => self.sum.add(of(Kind::Proof, &())),
            (true, false) => self.sum.remove(of(Kind::Proof, &())),
            (true, true) | (false, false) => return,
        }
        Arc::make_mut(&mut self.roster).needs_proof = needs_proof;
    }

    /// Sets a quota, and the hash with it.
    pub(super) fn put_quota(&mut self, quota: super::Quota) {
        let key = (quota.user.clone(), quota.band);
        let hash = of(Kind::Quota, &(&key, &quota));
        if let Some(old) = self.quotas.insert(key.clone(), quota) {
            self.sum.remove(of(Kind::Quota, &(&key, &old)));
        }
        self.sum.add(hash);
    }

    /// Sets a user's capabilities, and the hash with them.
    pub(super) fn put_capabilities(
        &mut self,
        user: String,
        capabilities: std::collections::BTreeSet<super::Capability>,
    ) {
        if let Some(old) = self.capabilities.remove(&user) {
            self.sum.remove(of(Kind::Capabilities, &(&user, &old)));
        }
        if !capabilities.is_empty() {
            self.sum.add(of(Kind::Capabilities, &(&user, &capabilities)));
            self.capabilities.insert(user, capabilities);
        }
    }
}
