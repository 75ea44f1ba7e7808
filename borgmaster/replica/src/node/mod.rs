//! A node of the replicated log: drives raft-rs's Ready loop, in its documented order, with
//! asynchronous appends.
//!
//! In: ticks, messages from other replicas, proposals, finished writes. Out, by [`Node::advance`]:
//! what to write, what to send, what is committed. Payloads are bytes. The same inputs always give
//! the same outputs: election time-outs, which raft-rs would draw by itself, come from the seed.
//!
//! A leader sends its messages before its own write is done; a follower sends them only after
//! (Ongaro, "Consensus", §10.2.1). An entry is given out as committed only when a majority has it
//! on disk.
//!
//! The node's owner (`crate::replica`) carries out its outputs.
//! - `members`: changes of the set of replicas, and the choice of the next leader.
//! - `writes`: writes that are not known to be on disk, the messages that wait for them, and
//!   repeated attempts when the disk is full.

mod members;
#[cfg(test)]
mod tests;
mod writes;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use protobuf::Message as _;
use raft::eraftpb::{self, ConfChangeV2, MessageType};
use raft::{RawNode, ReadOnlyOption, SnapshotStatus, StateRole};
use xxhash_rust::xxh3::xxh3_64;

pub use self::members::Membership;
use self::writes::{Failed, WRITE_AGAIN_TICKS};
use crate::log::Log;
use crate::transfer::{Incoming, Outgoing, Progress, Taken};
use crate::types::{Entry, HardState, Loaded, Members, Snapshot, Write};
use crate::wire::{Chunk, Envelope, WireError};

/// Settings of a node.
#[derive(Clone, Debug)]
pub struct Config {
    /// Number of the replica, from 1.
    pub id: u64,
    /// Seed of election time-outs. It must differ at each start, because it also tells answers to
    /// reads of this start from late answers to reads of an earlier one.
    pub seed: u64,
    /// Minimum number of ticks without a leader after which a follower stands for election.
    pub election_ticks: usize,
    /// Number of ticks between two heartbeats of a leader.
    pub heartbeat_ticks: usize,
    /// Maximum size of the entries in one message, in bytes.
    pub append_byte_count_max: u64,
    /// Maximum size of the entries that are proposed and not committed, in bytes.
    pub uncommitted_byte_count_max: u64,
    /// Size of the log at which a checkpoint is due, in bytes. The log must also have outgrown the
    /// last checkpoint, so that checkpoints never write more than the log itself.
    pub log_byte_count_max: usize,
    /// Number of entries before a checkpoint that are kept for followers that are behind.
    pub kept_entry_count: u64,
    /// Size of the parts in which a snapshot is sent, in bytes; at least 1.
    pub part_byte_count: usize,
    /// Known bugs that are switched on.
    #[cfg(debug_assertions)]
    pub mutations: std::collections::BTreeSet<Mutation>,
}

impl Config {
    /// Creates the usual settings.
    #[must_use]
    pub fn new(id: u64, seed: u64) -> Self {
        Self {
            id,
            seed,
            election_ticks: 10,
            heartbeat_ticks: 2,
            append_byte_count_max: 1 << 20,
            uncommitted_byte_count_max: 16 << 20,
            log_byte_count_max: 16 << 20,
            kept_entry_count: 1_000,
            part_byte_count: 256 << 10,
            #[cfg(debug_assertions)]
            mutations: std::collections::BTreeSet::new(),
        }
    }
}

/// A bug that can be switched on by name, to show that the simulation finds it. Exists only in
/// builds with debug assertions.
#[cfg(debug_assertions)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mutation {
    /// Treats every write as on disk at once.
    IgnoreFsync,
}

/// Reasons why a proposal is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// Another replica leads.
    #[error("not the leader (leader: {leader:?})")]
    NotLeader {
        /// Number of the leader, if known.
        leader: Option<u64>,
    },
    /// Too many proposals are under way.
    #[error("too many proposals are under way")]
    Busy,
    /// The disk is full.
    #[error("no space is left on the disk")]
    NoSpace,
    /// Another change of replicas is under way, or this one makes no sense.
    #[error("{0}")]
    Membership(&'static str),
}

/// Actions that a node asks its owner to carry out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Write this to disk, then call [`Node::persisted`] or [`Node::persist_failed`].
    Persist(Write),
    /// Send a message to another replica; it may be lost.
    Send {
        /// Number of the receiver.
        to: u64,
        /// The message.
        bytes: Vec<u8>,
    },
    /// Apply a committed entry. Entries come in order, each once.
    Commit(Entry),
    /// Replace the state by a snapshot, which stands for all entries up to its index.
    Restore(Snapshot),
    /// Answer a read once an index is applied.
    ReadReady {
        /// Token of the read.
        token: u64,
        /// Index to wait for.
        index: u64,
    },
    /// Take the lead: the replica is leader, and has given out all entries that earlier leaders
    /// committed.
    Leads {
        /// Term of its leadership.
        term: u64,
    },
    /// Follow another replica, or wait for a leader.
    Follows {
        /// Number of the leader, if known.
        leader: Option<u64>,
    },
    /// Stop: the leader counts on entries that this replica acknowledged and no longer has.
    Lost {
        /// Last index that the leader counts on.
        acknowledged: u64,
        /// Last index that the replica has.
        last_index: u64,
    },
    /// Process a message from another replica's owner.
    Owner {
        /// Number of the sender.
        from: u64,
        /// The message.
        bytes: Vec<u8>,
    },
}

/// A complete snapshot from another replica, which raft has not seen yet.
#[derive(Debug)]
#[must_use = "raft has it only by `Node::restore`"]
pub struct Arrived {
    message: eraftpb::Message,
}

impl Arrived {
    /// Returns the last index that the snapshot claims to hold.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.message.get_snapshot().get_metadata().index
    }

    /// Returns the data of the snapshot.
    #[must_use]
    pub fn data(&self) -> &[u8] {
        self.message.get_snapshot().get_data()
    }
}

/// A replica of the log.
pub struct Node {
    raw: RawNode<Log>,
    config: Config,
    out: Vec<Output>,
    /// Writes that are not known to be on disk, with the messages that wait for them.
    writes: VecDeque<(Write, Vec<eraftpb::Message>)>,
    /// Number of the last write that was given out.
    handed: u64,
    /// State of retries while the disk takes no writes; `None` while it works.
    failed: Option<Failed>,
    outgoing: BTreeMap<u64, Outgoing>,
    incoming: Incoming,
    /// Term of the announced leadership ([`Output::Leads`]).
    leads: Option<u64>,
    leader: Option<u64>,
    timeout_of: (u64, StateRole),
    /// Committed entries that were not given out yet.
    committed: VecDeque<eraftpb::Entry>,
    /// Whether committed entries come next, before messages and writes.
    is_commits_turn: bool,
    /// Index of the last entry that was given out.
    applied: u64,
    compact: Option<Write>,
    number: u64,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Node")
            .field("id", &self.config.id)
            .field("term", &self.raw.raft.term)
            .field("leads", &self.leads)
            .field("applied", &self.applied)
            .finish_non_exhaustive()
    }
}

/// Size at which a batch of committed entries ends, in bytes: about a millisecond's work for the
/// node's owner.
const COMMITTED_BYTE_COUNT_MAX: usize = 4 << 10;

/// Distance to this replica's term from which on a reported term is ignored, because terms must not
/// run out.
pub(crate) const TERM_LEAP_MAX: u64 = 1 << 32;

impl Node {
    /// Creates a node from what its engine holds. With an empty engine it waits to be added to
    /// other replicas.
    ///
    /// # Errors
    /// If raft rejects the settings or the log.
    pub fn new(config: Config, loaded: Loaded) -> Result<Self, raft::Error> {
        let applied = loaded.snapshot.index;
        let raft_config = raft::Config {
            id: config.id,
            election_tick: config.election_ticks,
            heartbeat_tick: config.heartbeat_ticks,
            applied,
            max_size_per_msg: config.append_byte_count_max,
            max_inflight_msgs: 256,
            check_quorum: true,
            pre_vote: true,
            min_election_tick: config.election_ticks,
            max_election_tick: config.election_ticks * 2,
            read_only_option: ReadOnlyOption::Safe,
            skip_bcast_commit: false,
            // raft-rs would join everything that a replica lacks to one message, however large.
            batch_append: false,
            priority: 0,
            max_uncommitted_size: config.uncommitted_byte_count_max,
            max_committed_size_per_ready: 1 << 20,
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let raw = RawNode::new(&raft_config, Log::new(loaded), &logger)?;
        let mut node = Self {
            raw,
            config,
            out: Vec::new(),
            writes: VecDeque::new(),
            handed: 0,
            failed: None,
            outgoing: BTreeMap::new(),
            incoming: Incoming::default(),
            leads: None,
            leader: None,
            timeout_of: (u64::MAX, StateRole::Follower),
            committed: VecDeque::new(),
            is_commits_turn: false,
            applied,
            compact: None,
            number: 0,
        };
        node.settle_timeout();
        Ok(node)
    }

    /// Returns the first write of a new cell: an empty snapshot at index 1, with its voters. Every
    /// voter begins with the same write.
    #[must_use]
    pub fn first(voters: &[u64], data: Vec<u8>) -> Write {
        let members = Members { voters: voters.to_vec(), ..Members::default() };
        let snapshot = Snapshot { index: 1, term: 1, members, data };
        let hard_state = Some(HardState { term: 1, vote: 0, commit: 1 });
        Write { snapshot: Some(snapshot), hard_state, must_sync: true, ..Write::default() }
    }

    /// Returns the number of the replica.
    #[must_use]
    pub const fn id(&self) -> u64 {
        self.config.id
    }

    /// Returns the number of the leader, if known.
    #[must_use]
    pub const fn leader(&self) -> Option<u64> {
        self.leader
    }

    /// Returns the term in which the replica leads, if it does.
    #[must_use]
    pub const fn leads(&self) -> Option<u64> {
        self.leads
    }

    /// Returns the current term.
    #[must_use]
    pub fn term(&self) -> u64 {
        self.raw.raft.term
    }

    /// Returns the members of the cell's set of replicas.
    #[must_use]
    pub fn members(&self) -> &Members {
        self.raw.raft.store().members()
    }

    /// Returns the last index that another replica is known to have, and whether it was heard
    /// lately. Only the leader knows this.
    #[must_use]
    pub fn progress(&self, id: u64) -> Option<(u64, bool)> {
        let progress = self.raw.raft.prs().get(id)?;
        Some((progress.matched, progress.recent_active))
    }

    /// Returns the last index that is known to be committed.
    #[must_use]
    pub fn committed(&self) -> u64 {
        self.raw.raft.raft_log.committed
    }

    /// Returns the last index of the log, committed or not.
    #[must_use]
    pub fn last_index(&self) -> u64 {
        self.raw.raft.raft_log.last_index()
    }

    /// Returns whether the disk takes no writes.
    #[must_use]
    pub const fn has_no_space(&self) -> bool {
        self.failed.is_some()
    }

    /// Returns whether a snapshot is on its way to another replica.
    #[must_use]
    pub fn is_sending_snapshot(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Returns whether the log has grown so much that a checkpoint is due.
    #[must_use]
    pub fn wants_checkpoint(&self) -> bool {
        let log = self.raw.raft.store();
        let most = self.config.log_byte_count_max.max(log.data().len());
        self.applied > log.snapshot_index() && log.byte_count() > most
    }

    /// Advances the node by one tick.
    pub fn tick(&mut self) {
        if self.may_stand() {
            self.raw.tick();
        }
        self.settle_timeout();
        if let Some(Failed::Since(ticks)) = &mut self.failed {
            *ticks += 1;
            if *ticks >= WRITE_AGAIN_TICKS {
                self.failed = Some(Failed::Again);
                self.hand_out_after(0);
            }
        }
        let mut given_up = Vec::new();
        for (&to, outgoing) in &mut self.outgoing {
            let (progress, chunks) = outgoing.tick();
            if progress == Progress::GivenUp {
                given_up.push(to);
            }
            for chunk in chunks {
                self.out.push(Output::Send { to, bytes: Envelope::Chunk(chunk).to_bytes() });
            }
        }
        for to in given_up {
            self.outgoing.remove(&to);
            self.raw.report_snapshot(to, SnapshotStatus::Failure);
        }
    }

    /// Processes a message from another replica. Returns a snapshot once all its parts have
    /// arrived: the owner has to check it, and pass it to [`Node::restore`] if it is valid.
    ///
    /// # Errors
    /// If the message is not understood; then nothing has changed.
    pub fn receive(&mut self, from: u64, bytes: &[u8]) -> Result<Option<Arrived>, WireError> {
        match Envelope::from_bytes(bytes)? {
            Envelope::Raft(bytes) => {
                let message = eraftpb::Message::parse_from_bytes(&bytes);
                let message = message.map_err(|_| WireError::Malformed)?;
                if message.from != from || message.get_msg_type() == MessageType::MsgSnapshot {
                    return Err(WireError::Malformed);
                }
                self.step(message);
            }
            Envelope::Chunk(chunk) => return self.receive_part(from, chunk),
            Envelope::Got { index, number } => {
                let Some(outgoing) = self.outgoing.get_mut(&from) else { return Ok(None) };
                if outgoing.index != index {
                    return Ok(None);
                }
                if outgoing.got(number) == Progress::Done {
                    self.outgoing.remove(&from);
                    self.raw.report_snapshot(from, SnapshotStatus::Finish);
                } else {
                    for chunk in outgoing.more() {
                        let bytes = Envelope::Chunk(chunk).to_bytes();
                        self.out.push(Output::Send { to: from, bytes });
                    }
                }
            }
            Envelope::Owner(bytes) => self.out.push(Output::Owner { from, bytes }),
        }
        Ok(None)
    }

    /// Stores one part of a snapshot and acknowledges it. Parts from an older term are ignored.
    /// Parts of a snapshot that is already committed here are acknowledged but not stored.
    fn receive_part(&mut self, from: u64, chunk: Chunk) -> Result<Option<Arrived>, WireError> {
        let message = eraftpb::Message::parse_from_bytes(&chunk.message);
        let mut message = message.map_err(|_| WireError::Malformed)?;
        let is_of_snapshot = message.get_msg_type() == MessageType::MsgSnapshot
            && message.get_snapshot().get_metadata().index == chunk.index;
        if message.from != from || !is_of_snapshot {
            return Err(WireError::Malformed);
        }
        if message.term < self.raw.raft.term {
            return Ok(None);
        }
        let got = Envelope::Got { index: chunk.index, number: chunk.number };
        let mut arrived = None;
        if chunk.index > self.committed() {
            match self.incoming.take(message.term, chunk) {
                Taken::Refused => return Ok(None),
                Taken::Kept => {}
                Taken::Whole(data) => {
                    message.mut_snapshot().data = data.into();
                    arrived = Some(Arrived { message });
                }
            }
        }
        self.out.push(Output::Send { to: from, bytes: got.to_bytes() });
        Ok(arrived)
    }

    /// Gives a complete snapshot to raft. Returns whether raft accepts it, so that
    /// [`Output::Restore`] follows. If not, it may be sent again.
    pub fn restore(&mut self, arrived: Arrived) -> bool {
        let index = arrived.index();
        self.step(arrived.message);
        let taken = self.raw.raft.raft_log.unstable_snapshot();
        taken.as_ref().is_some_and(|snapshot| snapshot.get_metadata().index == index)
    }

    fn step(&mut self, message: eraftpb::Message) {
        // A replica without a log joins any era. Forwarded requests carry no term.
        let has_era = self.last_index() > 0 && message.term > 0;
        if has_era && crate::recovery::are_eras_apart(message.term, self.term()) {
            return;
        }
        // A leader's heartbeat never names a commit index beyond what its receiver acknowledged, so
        // this replica has lost entries. raft-rs would panic.
        let is_lost = message.get_msg_type() == MessageType::MsgHeartbeat
            && message.term >= self.raw.raft.term
            && message.commit > self.last_index();
        if is_lost {
            let (acknowledged, last_index) = (message.commit, self.last_index());
            self.out.push(Output::Lost { acknowledged, last_index });
            return;
        }
        // Raft rejects answers from replicas that are no members. They are dropped.
        let _ = self.raw.step(message);
        self.incoming.settle(self.raw.raft.term, self.committed());
        self.settle_timeout();
    }

    /// Sends a message to another replica's owner; it may be lost.
    pub fn tell(&mut self, to: u64, bytes: Vec<u8>) {
        self.out.push(Output::Send { to, bytes: Envelope::Owner(bytes).to_bytes() });
    }

    /// Proposes an entry. Returns its index, which holds only if the entry is committed in this
    /// term.
    ///
    /// # Errors
    /// If this replica does not lead, too much is under way, or the disk is full.
    pub fn propose(&mut self, data: Vec<u8>) -> Result<u64, Refused> {
        self.may_propose()?;
        self.raw.propose(Vec::new(), data).map_err(|_| Refused::Busy)?;
        Ok(self.last_index())
    }

    fn may_propose(&self) -> Result<(), Refused> {
        if self.failed.is_some() {
            return Err(Refused::NoSpace);
        }
        if self.leads.is_none() {
            return Err(Refused::NotLeader {
                leader: self.leader.filter(|&id| id != self.config.id),
            });
        }
        // Raft drops proposals while leadership is handed over.
        if self.raw.raft.lead_transferee.is_some() {
            return Err(Refused::Busy);
        }
        Ok(())
    }

    /// Asks for the index that a linearizable read has to wait for. The answer may get lost.
    pub fn read(&mut self, token: u64) {
        self.raw.read_index(self.read_context(token));
    }

    /// Returns the bytes by which raft-rs identifies a read. They must differ from those of any
    /// other read that may be under way, also on other replicas and from earlier starts.
    fn read_context(&self, token: u64) -> Vec<u8> {
        [self.config.id, self.config.seed, token].iter().flat_map(|n| n.to_le_bytes()).collect()
    }

    /// Returns the entries in memory from an index on, as far as they were given out.
    #[must_use]
    pub fn entries_from(&self, index: u64) -> Vec<Entry> {
        let log = self.raw.raft.store();
        let from = index.max(log.first());
        log.range(from, self.applied + 1).map(Entry::from).collect()
    }

    /// Iterates over what the entries from an index on hold for the cell, as far as they were given out; `None` if
    /// the log no longer has that index.
    #[must_use]
    pub fn payloads_from(&self, index: u64) -> Option<impl Iterator<Item = Vec<u8>>> {
        let log = self.raw.raft.store();
        let payload = |entry: Entry| {
            if entry.kind == crate::EntryKind::Normal { entry.data } else { Vec::new() }
        };
        (index >= log.first())
            .then(|| log.range(index, self.applied + 1).map(Entry::from).map(payload))
    }

    /// Returns the index and the data of the newest checkpoint.
    pub(crate) fn newest_checkpoint(&self) -> (u64, Arc<Vec<u8>>) {
        let log = self.raw.raft.store();
        (log.snapshot_index(), log.data())
    }

    /// Returns the entries after the newest checkpoint, as far as they were given out. They share
    /// their payloads with the log.
    pub(crate) fn since_checkpoint(&self) -> Vec<eraftpb::Entry> {
        let log = self.raw.raft.store();
        log.range(log.snapshot_index() + 1, self.applied + 1).cloned().collect()
    }

    /// Returns the entries that are not known to be committed.
    #[must_use]
    pub fn uncommitted(&self) -> Vec<Entry> {
        let log = self.raw.raft.store();
        log.range(self.raw.raft.raft_log.committed + 1, u64::MAX).map(Entry::from).collect()
    }

    /// Steps down, because machines have heard of a later term and ignore this leader. The replica
    /// joins that term, and may lead in the next one.
    ///
    /// The later term is that of another leader of this cell, or of the cell whose saved state and
    /// machines this one took over. Raft stays correct whatever makes a term rise.
    pub fn outranked(&mut self, term: u64) {
        let own = self.raw.raft.term;
        if self.leads.is_some() && (own + 1..own + TERM_LEAP_MAX).contains(&term) {
            self.raw.raft.become_follower(term, raft::INVALID_ID);
        }
    }

    /// Hands leadership over to another replica; only the leader can.
    pub fn transfer(&mut self, to: u64) {
        self.raw.transfer_leader(to);
    }

    /// Replaces the log up to an index by the state as of that index.
    ///
    /// # Panics
    /// If the entry at that index was not given out yet.
    pub fn checkpoint(&mut self, index: u64, data: Vec<u8>) {
        let log = self.raw.raft.store();
        assert!(index <= self.applied, "only what was given out can be in a checkpoint");
        let Some(term) = log.term_of(index).filter(|_| index > log.snapshot_index()) else {
            return;
        };
        let snapshot = Snapshot { index, term, members: log.members().clone(), data };
        let below = (index + 1).saturating_sub(self.config.kept_entry_count).max(log.first());
        self.raw.raft.mut_store().compact(&snapshot, below);
        let compact_below = Some(below);
        self.compact = Some(Write { snapshot: Some(snapshot), compact_below, ..Write::default() });
    }

    /// Returns what to do next; empty if nothing is left. Messages and writes, which other replicas
    /// wait for, take turns with small batches of committed entries. So the owner gets to other
    /// things in between.
    pub fn advance(&mut self) -> Vec<Output> {
        while self.out.is_empty() {
            let has_ready = self.raw.has_ready() || self.compact.is_some();
            let has_committed = !self.committed.is_empty();
            if has_ready && !(has_committed && self.is_commits_turn) {
                self.ready();
                self.is_commits_turn = true;
            } else if has_committed {
                self.give_out();
                self.is_commits_turn = false;
            } else {
                break;
            }
        }
        std::mem::take(&mut self.out)
    }

    /// Returns everything that there is to do now.
    pub fn drain(&mut self) -> Vec<Output> {
        let mut all = Vec::new();
        loop {
            let next = self.advance();
            if next.is_empty() {
                return all;
            }
            all.extend(next);
        }
    }

    fn ready(&mut self) {
        let mut ready = self.raw.ready();
        self.number = ready.number();
        if let Some(soft) = ready.ss() {
            let leader = (soft.leader_id != 0).then_some(soft.leader_id);
            if soft.raft_state != StateRole::Leader {
                self.outgoing.clear();
            }
            if self.leads.is_some() && soft.raft_state != StateRole::Leader {
                self.leads = None;
                self.out.push(Output::Follows { leader });
            } else if leader != self.leader && soft.raft_state != StateRole::Leader {
                self.out.push(Output::Follows { leader });
            }
            self.leader = leader;
        }
        let messages = ready.take_messages();
        self.send(messages);
        for state in ready.take_read_states() {
            let token = state.request_ctx.get(16..24).and_then(|token| token.try_into().ok());
            let token = token.map(u64::from_le_bytes);
            if let Some(token) =
                token.filter(|&token| state.request_ctx == self.read_context(token))
            {
                self.out.push(Output::ReadReady { token, index: state.index });
            }
        }
        let mut write = self.compact.take().unwrap_or_default();
        write.number = ready.number();
        if !ready.snapshot().is_empty() {
            let raw = ready.snapshot();
            let meta = raw.get_metadata();
            let snapshot = Snapshot {
                index: meta.index,
                term: meta.term,
                members: meta.get_conf_state().into(),
                data: raw.data.to_vec(),
            };
            self.raw.raft.mut_store().reset(&snapshot);
            // The snapshot includes the committed entries that were not given out yet.
            self.committed.clear();
            self.applied = snapshot.index;
            self.out.push(Output::Restore(snapshot.clone()));
            write.compact_below = Some(snapshot.index + 1);
            write.snapshot = Some(snapshot);
        }
        self.committed.extend(ready.take_committed_entries());
        let entries = ready.take_entries();
        self.raw.raft.mut_store().append(&entries);
        write.entries = entries.iter().map(Into::into).collect();
        if let Some(hard_state) = ready.hs() {
            let hard_state = hard_state.into();
            self.raw.raft.mut_store().set_hard_state(hard_state);
            write.hard_state = Some(hard_state);
        }
        write.must_sync = ready.must_sync() || write.snapshot.is_some();
        let waiting = ready.take_persisted_messages();
        self.raw.advance_append_async(ready);
        self.write(write, waiting);
        self.settle_timeout();
        self.take_the_lead();
    }

    /// Gives out the next batch of committed entries.
    fn give_out(&mut self) {
        let mut byte_count = 0;
        while byte_count < COMMITTED_BYTE_COUNT_MAX
            && let Some(raw) = self.committed.pop_front()
        {
            let entry = Entry::from(&raw);
            if entry.kind == crate::types::EntryKind::Membership {
                let change = ConfChangeV2::parse_from_bytes(&entry.data).unwrap_or_default();
                if let Ok(members) = self.raw.apply_conf_change(&change) {
                    self.raw.raft.mut_store().set_members((&members).into());
                    self.step_down_if_removed();
                }
            }
            self.applied = entry.index;
            byte_count += entry.data.len();
            self.out.push(Output::Commit(entry));
        }
        self.raw.advance_apply_to(self.applied);
        self.take_the_lead();
    }

    /// Announces leadership once an entry of the leader's own term has been given out.
    fn take_the_lead(&mut self) {
        let raft = &self.raw.raft;
        let is_ready = raft.state == StateRole::Leader
            && self.raw.raft.store().term_of(self.applied) == Some(raft.term);
        if is_ready && self.leads.is_none() {
            let term = raft.term;
            self.leads = Some(term);
            self.out.push(Output::Leads { term });
        }
    }

    fn send(&mut self, messages: Vec<eraftpb::Message>) {
        for message in messages {
            let to = message.to;
            if message.get_msg_type() == MessageType::MsgSnapshot {
                self.send_snapshot(&message);
                continue;
            }
            let bytes = message.write_to_bytes().expect("a message can be written");
            self.out.push(Output::Send { to, bytes: Envelope::Raft(bytes).to_bytes() });
        }
    }

    /// Starts to send the newest checkpoint, if it is still the one that raft chose. If a newer one
    /// was finished since, raft hears that sending failed, and then chooses the newer one.
    fn send_snapshot(&mut self, message: &eraftpb::Message) {
        // The replica no longer leads, so nobody would accept its snapshot.
        if self.raw.raft.state != StateRole::Leader || message.term != self.raw.raft.term {
            return;
        }
        let (to, index) = (message.to, message.get_snapshot().get_metadata().index);
        let (newest, data) = self.newest_checkpoint();
        if newest != index {
            self.raw.report_snapshot(to, SnapshotStatus::Failure);
            return;
        }
        let message = message.write_to_bytes().expect("a message can be written");
        let mut outgoing = Outgoing::new(message, index, data, self.config.part_byte_count);
        for chunk in outgoing.more() {
            self.out.push(Output::Send { to, bytes: Envelope::Chunk(chunk).to_bytes() });
        }
        self.outgoing.insert(to, outgoing);
    }

    /// Replaces the election time-out by one that follows from the seed. raft-rs draws a new one
    /// from its own generator at each reset.
    fn settle_timeout(&mut self) {
        let now = (self.raw.raft.term, self.raw.raft.state);
        if now == self.timeout_of {
            return;
        }
        self.timeout_of = now;
        let (term, state) = now;
        let mut text = [0; 32];
        text[..8].copy_from_slice(&self.config.seed.to_le_bytes());
        text[8..16].copy_from_slice(&self.config.id.to_le_bytes());
        text[16..24].copy_from_slice(&term.to_le_bytes());
        text[24] = state as u8;
        let range = self.config.election_ticks as u64;
        let extra = usize::try_from(xxh3_64(&text) % range).expect("below the range");
        self.raw.raft.set_randomized_election_timeout(self.config.election_ticks + extra);
    }
}
