//! A replica with its master: the log below, the cell's state and decisions above.
//!
//! In: messages from other replicas, client requests, machines' reports, finished writes and
//! passes, and the time. Out: what has to be written, sent, answered and planned. The daemon or the
//! simulation carries it out.
//!
//! This module alone knows how the log and the core fit together: when entries are proposed, when a
//! read may be answered, and when a checkpoint is due. Every 256 entries a replica sends the hash
//! of its state to the others; a replica in the minority stops (`hashes`).

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error as _;

use borgmaster_core::{
    Core, Heard, Input as CoreInput, Output as CoreOutput, PlanRequest, PlanResult, Token,
    WantedSet,
};
use cell::live::{Event, Op, Outcome, Request, State, Timestamp};

use crate::JOIN_AGAIN;
use crate::checkpoint::{Checkpoint, CheckpointError, CheckpointRequest, Checkpointed};
use crate::hashes::{HASH_EVERY, Hashes};
use crate::history::History;
use crate::node::{self, Arrived, Node, Refused};
use crate::types::{Entry, EntryKind, Loaded, Write};
use crate::versions::{self, Versions};

/// Inputs that advance a replica.
#[derive(Debug)]
pub enum Input {
    /// One tick of the log has passed.
    Tick,
    /// Another replica sent a message.
    Message {
        /// Number of the sender.
        from: u64,
        /// The message.
        bytes: Vec<u8>,
    },
    /// A client requests an operation.
    Mutate {
        /// Identifies the client in [`Output::Answer`].
        token: Token,
        /// User, session and sequence number of the request.
        request: Request,
        /// The operation.
        op: Op,
    },
    /// A client wants to read a state that includes everything acknowledged so far.
    Read {
        /// Identifies the client in [`Output::Answer`].
        token: Token,
    },
    /// A client requests a change of the set of replicas.
    Membership {
        /// Identifies the client in [`Output::Answer`].
        token: Token,
        /// The change.
        change: node::Membership,
    },
    /// Leadership is to be handed over.
    Transfer {
        /// Number of the replica that should lead.
        to: u64,
    },
    /// A write is on the disk.
    Persisted {
        /// Number of the write.
        number: u64,
    },
    /// A write failed, and nothing of it is on the disk.
    PersistFailed {
        /// Number of the write.
        number: u64,
    },
    /// A machine reported.
    Heard(Heard),
    /// A scheduling pass finished.
    Planned(PlanResult),
    /// Operation to propose in the master's own name; ignored unless the replica leads.
    Own(Op),
    /// A borglet has heard of a leader with a later term.
    Outranked {
        /// The later term.
        term: u64,
    },
    /// A checkpoint is finished.
    Checkpointed(Checkpointed),
}

/// Actions that a replica asks its owner to carry out.
#[derive(Debug)]
pub enum Output {
    /// Write this to disk, then report [`Input::Persisted`] or [`Input::PersistFailed`].
    Persist(Write),
    /// Send a message to another replica; it may be lost.
    Send {
        /// Number of the receiver.
        to: u64,
        /// The message.
        bytes: Vec<u8>,
    },
    /// Answer a client.
    Answer {
        /// Token of the client's request.
        token: Token,
        /// The answer.
        answer: Answer,
    },
    /// Publish an event of the cell.
    Event(Event),
    /// Send a machine the tasks that it has to run. Only the leader asks for this.
    Wanted(WantedSet),
    /// Run a scheduling pass, and return its result as [`Input::Planned`].
    Plan(Box<PlanRequest>),
    /// Make a checkpoint, and return it as [`Input::Checkpointed`].
    Checkpoint(Box<CheckpointRequest>),
    /// Note that the replica leads from now on, in this term; `None`: it no longer leads.
    Leads(Option<u64>),
    /// Update the links to machines.
    Machines,
    /// Stop the replica.
    Stop {
        /// Cause, and what the operator can do about it.
        reason: String,
    },
}

/// The answer to a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The operation was carried out or rejected.
    Outcome(Outcome),
    /// The state can be read now: [`Replica::state`] includes everything that was acknowledged when
    /// the read began.
    Readable,
    /// The set of replicas is changed.
    Membership,
    /// The change of replicas makes no sense now.
    Refused(&'static str),
    /// Another replica leads, or no leader is known.
    NotLeader {
        /// Number of the leader, if known.
        leader: Option<u64>,
    },
    /// Too many requests are under way: try again later.
    Busy,
    /// The disk is full.
    NoSpace,
    /// The leader changed before the answer: it is unknown whether the operation was carried out.
    /// Ask again with the same sequence number.
    Unknown,
}

/// A replica with its master.
#[derive(Debug)]
pub struct Replica {
    node: Node,
    core: Core,
    /// Clients that wait for a change of replicas, by the log index of its entry.
    changes: BTreeMap<u64, Token>,
    /// Clients that wait for the answer to an operation.
    asked: BTreeSet<Token>,
    /// Reads that have no log index yet, with the ticks since they were requested.
    reads: BTreeMap<u64, (Token, u32)>,
    next_read: u64,
    /// Reads that wait until a log index is applied.
    readable: Vec<(u64, Token)>,
    /// Addresses where replicas listen, by number, as of the last applied entry.
    addresses: BTreeMap<u64, String>,
    hashes: Hashes,
    versions: Versions,
    /// Addresses and state of a snapshot that raft has accepted and not given out yet.
    restored: Option<(BTreeMap<u64, String>, State)>,
    /// Whether replicas may have joined since the last checkpoint.
    has_joined: bool,
    /// Whether a checkpoint is being made.
    is_checkpointing: bool,
    is_stopped: bool,
}

/// Maximum number of client operations under way.
const ASKED_COUNT_MAX: usize = 8_192;

/// Maximum number of reads under way.
const READ_COUNT_MAX: usize = 8_192;

/// Number of ticks after which a read without an answer from the log is requested again. It is
/// given up after three times as many.
const READ_AGAIN_TICKS: u32 = 10;

/// Reasons why a replica cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The newest checkpoint cannot be used.
    #[error(transparent)]
    Checkpoint(CheckpointError),
    /// The newest checkpoint holds the state at another index, so the log does not follow on it.
    #[error(
        "{0}. Keep the folder for an investigation, and let the replica join again with an empty one, {how}",
        how = crate::JOIN_AGAIN
    )]
    OtherIndex(CheckpointError),
    /// The log cannot be used.
    #[error("the log cannot be used: {0}")]
    Log(String),
}

/// Returns the first write of a new cell. Every replica that the cell begins with gets the same
/// one.
#[must_use]
pub fn first_write(replicas: &BTreeMap<u64, String>) -> crate::Write {
    let data = Checkpoint::of_new_cell(replicas.clone()).to_bytes();
    let voters: Vec<u64> = replicas.keys().copied().collect();
    Node::first(&voters, data)
}

impl From<CheckpointError> for StartError {
    fn from(error: CheckpointError) -> Self {
        if matches!(error, CheckpointError::OtherIndex { .. }) {
            Self::OtherIndex(error)
        } else {
            Self::Checkpoint(error)
        }
    }
}

impl Replica {
    /// Creates a replica from what its engine holds.
    ///
    /// # Errors
    /// If the engine's data cannot be used.
    pub fn new(
        config: node::Config,
        core: borgmaster_core::Config,
        loaded: Loaded,
    ) -> Result<Self, StartError> {
        let index = loaded.snapshot.index;
        let (addresses, state) = Checkpoint::read(index, &loaded.snapshot.data)?;
        let node = Node::new(config, loaded).map_err(|error| StartError::Log(error.to_string()))?;
        Ok(Self {
            node,
            core: Core::new(state, core),
            changes: BTreeMap::new(),
            asked: BTreeSet::new(),
            reads: BTreeMap::new(),
            next_read: 1,
            readable: Vec::new(),
            addresses,
            hashes: Hashes::default(),
            versions: Versions::default(),
            restored: None,
            has_joined: false,
            is_checkpointing: false,
            is_stopped: false,
        })
    }

    /// Returns the cell's state, as far as it is applied here.
    #[must_use]
    pub const fn state(&self) -> &State {
        self.core.state()
    }

    /// Returns the master.
    #[must_use]
    pub const fn core(&self) -> &Core {
        &self.core
    }

    /// Returns the master, for questions that need its snapshot.
    pub const fn core_mut(&mut self) -> &mut Core {
        &mut self.core
    }

    /// Returns the node of the replicated log.
    #[must_use]
    pub const fn node(&self) -> &Node {
        &self.node
    }

    /// Returns the addresses where replicas listen, by number.
    #[must_use]
    pub const fn addresses(&self) -> &BTreeMap<u64, String> {
        &self.addresses
    }

    /// Processes one input. Its consequences are returned by [`Replica::drain`], so that several
    /// inputs share one write.
    pub fn input(&mut self, now: Timestamp, input: Input, out: &mut Vec<Output>) {
        if self.is_stopped {
            return;
        }
        match input {
            Input::Tick => {
                self.node.tick();
                self.tick_reads(out);
                self.tick_doubt(out);
                self.tick_versions(now, out);
                self.step(now, CoreInput::Tick, out);
                if self.node.wants_checkpoint() && !self.is_checkpointing {
                    self.begin_checkpoint(out);
                }
            }
            Input::Message { from, bytes } => {
                // A message that cannot be read is dropped; messages may be lost anyway.
                if let Ok(Some(arrived)) = self.node.receive(from, &bytes) {
                    self.arrived(from, arrived, out);
                }
            }
            Input::Mutate { token, request, op } => self.mutate(now, token, request, op, out),
            Input::Read { token } => self.read(token, out),
            Input::Membership { token, change } => match self.node.propose_membership(&change) {
                Ok(index) => drop(self.changes.insert(index, token)),
                Err(refused) => out.push(answer(token, refusal(refused))),
            },
            Input::Transfer { to } => self.node.transfer(to),
            Input::Persisted { number } => self.node.persisted(number),
            Input::PersistFailed { number } => self.node.persist_failed(number),
            Input::Heard(heard) => self.step(now, CoreInput::Heard(heard), out),
            Input::Planned(plan) => self.step(now, CoreInput::Planned(plan), out),
            Input::Own(op) => self.step(now, CoreInput::Own(op), out),
            Input::Outranked { term } => self.node.outranked(term),
            Input::Checkpointed(made) => {
                self.is_checkpointing = false;
                self.checkpointed(made);
            }
        }
    }

    /// Adds everything that there is to do now to `out`.
    pub fn drain(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        while self.advance(now, out) {}
    }

    /// Adds the next things to do to `out`, a few milliseconds' work. Returns whether there may be
    /// more.
    pub fn advance(&mut self, now: Timestamp, out: &mut Vec<Output>) -> bool {
        if self.is_stopped {
            return false;
        }
        let outputs = self.node.advance();
        if outputs.is_empty() {
            // A replica rejects a snapshot that does not list it as a member, so a new replica
            // needs one made after it was added.
            if self.has_joined && !self.is_checkpointing {
                self.has_joined = false;
                self.begin_checkpoint(out);
            }
            return false;
        }
        for output in outputs {
            self.follow(now, output, out);
        }
        true
    }

    fn follow(&mut self, now: Timestamp, output: node::Output, out: &mut Vec<Output>) {
        match output {
            node::Output::Persist(write) => out.push(Output::Persist(write)),
            node::Output::Send { to, bytes } => out.push(Output::Send { to, bytes }),
            node::Output::Commit(entry) => self.committed(now, entry, out),
            node::Output::Restore(_) => {
                let (addresses, state) =
                    self.restored.take().expect("a snapshot is read before raft takes it");
                self.addresses = addresses;
                self.step(now, CoreInput::Restored(Box::new(state)), out);
                self.settle_reads(out);
            }
            node::Output::ReadReady { token, index } => {
                if let Some((token, _)) = self.reads.remove(&token) {
                    self.readable.push((index, token));
                    self.settle_reads(out);
                }
            }
            node::Output::Leads { term } => {
                out.push(Output::Leads(Some(term)));
                self.step(now, CoreInput::Elected { term }, out);
            }
            node::Output::Follows { .. } => {
                if self.core.term().is_some() {
                    self.step(now, CoreInput::Deposed, out);
                    out.push(Output::Leads(None));
                }
                // Proposals under way may still be committed, or not.
                for token in std::mem::take(&mut self.asked) {
                    out.push(answer(token, Answer::Unknown));
                }
                for (_, token) in std::mem::take(&mut self.changes) {
                    out.push(answer(token, Answer::Unknown));
                }
            }
            node::Output::Lost { acknowledged, last_index } => {
                let reason = format!(
                    "the log ends at index {last_index}, but this replica had acknowledged it up to \
                     {acknowledged}: its disk lost something. Remove its folder, and let it join \
                     again {JOIN_AGAIN}"
                );
                self.stop(reason, out);
            }
            node::Output::Owner { from, bytes } => {
                if let Some(version) = versions::read(&bytes) {
                    self.versions.hear(from, version);
                    return;
                }
                // Only voters count for a majority.
                let votes = self.node.members().voters.contains(&from);
                if let Some((index, hash)) = postcard::from_bytes(&bytes).ok().filter(|_| votes) {
                    self.hashes.hear(from, index, hash);
                    self.compare(out);
                }
            }
        }
    }

    /// Restores a snapshot if it is valid. An invalid one is not written, so that the replica can
    /// start again from its old state.
    fn arrived(&mut self, from: u64, arrived: Arrived, out: &mut Vec<Output>) {
        match Checkpoint::read(arrived.index(), arrived.data()) {
            Ok(read) => {
                if self.node.restore(arrived) {
                    self.restored = Some(read);
                }
            }
            Err(error) => {
                let why = error.source().map_or_else(String::new, |source| format!(" ({source})"));
                let reason = format!(
                    "{error}{why}. Replica {from} sent it, and nothing of it was kept. Start this replica \
                     again, and it will ask for another snapshot. If that cannot be used either, run \
                     the same version on all replicas, and transfer leadership to another one \
                     (`borgcfg replicas transfer`)"
                );
                self.stop(reason, out);
            }
        }
    }

    fn committed(&mut self, now: Timestamp, entry: Entry, out: &mut Vec<Output>) {
        let index = entry.index;
        let data = match entry.kind {
            EntryKind::Normal => entry.data,
            EntryKind::Membership => {
                if let Ok((id, address)) = postcard::from_bytes(&entry.context) {
                    self.addresses.insert(id, address);
                    self.has_joined = true;
                }
                let members = self.node.members().clone();
                self.addresses.retain(|id, _| members.contains(*id));
                if let Some(token) = self.changes.remove(&index) {
                    out.push(answer(token, Answer::Membership));
                }
                Vec::new()
            }
        };
        self.step(now, CoreInput::Committed { index, data }, out);
        self.settle_reads(out);
        if index.is_multiple_of(HASH_EVERY) {
            let hash = self.state().hash();
            self.hashes.have(index, hash);
            let bytes = postcard::to_vec(&(index, hash)).expect("a hash can be written");
            for to in self.node.members().voters.clone() {
                if to != self.node.id() {
                    self.node.tell(to, bytes.clone());
                }
            }
            self.compare(out);
        }
    }

    /// Stops the replica if a majority has another state.
    fn compare(&mut self, out: &mut Vec<Output>) {
        let voter_count = self.node.members().voters.len();
        if let Some(index) = self.hashes.outvoted_at(voter_count) {
            let reason = format!(
                "the state at index {index} differs from that of the other replicas, so this replica \
                 stops. Keep its folder for an investigation, and let the replica join again with an \
                 empty one, {JOIN_AGAIN}"
            );
            self.stop(reason, out);
        }
    }

    /// Stops the replica if others have had another state for a while, and too few are heard to
    /// know which is right.
    fn tick_doubt(&mut self, out: &mut Vec<Output>) {
        let voter_count = self.node.members().voters.len();
        if let Some((index, who)) = self.hashes.tick(voter_count) {
            let who: Vec<String> = who.iter().map(u64::to_string).collect();
            let reason = format!(
                "the state at index {index} differs from that of replica {}, and too few other replicas \
                 are heard to know which is right, so this replica stops. Start it again together \
                 with the missing replicas: the one in the minority will then stop by itself",
                who.join(" and ")
            );
            self.stop(reason, out);
        }
    }

    /// Tells the leader which rules this replica knows. As the leader, lets the state adopt newer rules
    /// once all replicas know them.
    fn tick_versions(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        let newest = self.core.rules_max();
        if !self.versions.tick() || self.state().rules() >= newest {
            return;
        }
        let own = self.node.id();
        if self.core.term().is_some() {
            let others = || self.node.members().all().filter(|&id| id != own);
            let mut newer = (self.state().rules() + 1..=newest).rev();
            if let Some(rules) = newer.find(|&rules| self.versions.all_know(rules, others())) {
                self.step(now, CoreInput::Own(Op::Adopt { rules }), out);
            }
        } else if let Some(leader) = self.node.leader().filter(|&id| id != own) {
            self.node.tell(leader, versions::message(newest));
        }
    }

    fn stop(&mut self, reason: String, out: &mut Vec<Output>) {
        self.is_stopped = true;
        out.push(Output::Stop { reason });
    }

    fn step(&mut self, now: Timestamp, input: CoreInput, out: &mut Vec<Output>) {
        for output in self.core.step(now, input) {
            match output {
                CoreOutput::Propose { token, data } => match (self.node.propose(data), token) {
                    (Err(refused), Some(token)) => {
                        let dropped = CoreInput::Dropped { token };
                        self.core.step(now, dropped);
                        self.asked.remove(&token);
                        out.push(answer(token, refusal(refused)));
                    }
                    // The master repeats its own operations if they are lost.
                    (Ok(_), Some(_)) | (Ok(_) | Err(_), None) => {}
                },
                CoreOutput::Answer { token, outcome } => {
                    self.asked.remove(&token);
                    out.push(answer(token, Answer::Outcome(outcome)));
                }
                CoreOutput::Event(event) => out.push(Output::Event(event)),
                CoreOutput::Wanted(wanted) => out.push(Output::Wanted(wanted)),
                CoreOutput::Plan(request) => out.push(Output::Plan(request)),
                CoreOutput::Machines => out.push(Output::Machines),
                CoreOutput::Stop { reason } => self.stop(reason, out),
            }
        }
    }

    fn mutate(
        &mut self,
        now: Timestamp,
        token: Token,
        request: Request,
        op: Op,
        out: &mut Vec<Output>,
    ) {
        if self.core.term().is_none() || self.node.leads().is_none() {
            out.push(answer(token, self.not_leader()));
        } else if self.asked.len() >= ASKED_COUNT_MAX {
            out.push(answer(token, Answer::Busy));
        } else {
            // A retry of a request that is under way is not proposed again, and waits for the same
            // answer.
            self.asked.insert(token);
            self.step(now, CoreInput::Request { token, request, op }, out);
        }
    }

    /// Returns the answer to a request that only the leader can serve.
    #[must_use]
    pub fn not_leader(&self) -> Answer {
        let leader = self.node.leader().filter(|&id| id != self.node.id());
        // Without a known leader, a full disk may be what keeps this replica from leading.
        match leader {
            None if self.node.has_no_space() => Answer::NoSpace,
            leader => Answer::NotLeader { leader },
        }
    }

    fn read(&mut self, token: Token, out: &mut Vec<Output>) {
        if self.reads.len() + self.readable.len() >= READ_COUNT_MAX {
            out.push(answer(token, Answer::Busy));
            return;
        }
        let number = self.next_read;
        self.next_read += 1;
        self.reads.insert(number, (token, 0));
        self.node.read(number);
    }

    /// Requests the index of a read again if the question or answer was lost, and in the end gives
    /// the read up.
    fn tick_reads(&mut self, out: &mut Vec<Output>) {
        let mut again = Vec::new();
        let mut given_up = Vec::new();
        for (&number, (token, ticks)) in &mut self.reads {
            *ticks += 1;
            if *ticks >= 3 * READ_AGAIN_TICKS {
                given_up.push((number, *token));
            } else if ticks.is_multiple_of(READ_AGAIN_TICKS) {
                again.push(number);
            }
        }
        for number in again {
            self.node.read(number);
        }
        for (number, token) in given_up {
            self.reads.remove(&number);
            out.push(answer(token, self.not_leader()));
        }
    }

    fn settle_reads(&mut self, out: &mut Vec<Output>) {
        let applied = self.state().index();
        self.readable.retain(|&(index, token)| {
            if index <= applied {
                out.push(answer(token, Answer::Readable));
            }
            index > applied
        });
    }

    /// Returns the newest checkpoint and the log after it, as far as it is applied.
    #[must_use]
    pub fn past(&self) -> History {
        History::new(&self.node)
    }

    /// Makes a checkpoint of the current state at once.
    pub fn checkpoint(&mut self) {
        let made = self.checkpoint_request().run();
        self.checkpointed(made);
    }

    fn begin_checkpoint(&mut self, out: &mut Vec<Output>) {
        self.is_checkpointing = true;
        out.push(Output::Checkpoint(Box::new(self.checkpoint_request())));
    }

    fn checkpoint_request(&self) -> CheckpointRequest {
        CheckpointRequest {
            addresses: self.addresses.clone(),
            members: self.node.members().clone(),
            records: self.state().records(),
        }
    }

    fn checkpointed(&mut self, made: Checkpointed) {
        let Checkpointed { index, members, data } = made;
        // The log accepts only a checkpoint with the current members. After a change of members it
        // is made again.
        if members == *self.node.members() {
            self.node.checkpoint(index, data);
        } else {
            self.has_joined = true;
        }
    }
}

const fn answer(token: Token, answer: Answer) -> Output {
    Output::Answer { token, answer }
}

const fn refusal(refused: Refused) -> Answer {
    match refused {
        Refused::NotLeader { leader } => Answer::NotLeader { leader },
        Refused::Busy => Answer::Busy,
        Refused::NoSpace => Answer::NoSpace,
        Refused::Membership(why) => Answer::Refused(why),
    }
}
