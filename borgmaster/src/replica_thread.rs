//! The thread that owns the replica: takes in messages, lets the replica work, and carries out its
//! outputs.
//!
//! In: [`Message`]s from everywhere, and machines' reports. Out: writes to disk, messages to other
//! replicas, scheduling passes, checkpoints, wanted tasks of machines, and answers. Only this
//! thread touches the replica, so nothing is locked.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use borgmaster_core::{Heard, PlanRequest, Token};
use borgmaster_replica::node::Membership;
use borgmaster_replica::replica::{Answer, Input, Output, Replica};
use borgmaster_replica::{CheckpointRequest, Write};
use callers::Trust;
use cell::MachineId;
use cell::live::closure::Closure;
use cell::live::view::describe::ExtendedEvent;
use cell::live::{Member, MemberChange, Op, Request, Settings, Timestamp};
use crossbeam_channel::{Receiver, Sender, TryRecvError, select};
use tokio::sync::{OwnedSemaphorePermit, oneshot, watch};

use crate::links::Links;
use crate::metrics::Metrics;
use crate::peers::Peers;
use crate::wall_clock::WallClock;

/// Tick of the log. An election takes 10 to 20 ticks.
const TICK: Duration = Duration::from_millis(50);

/// Maximum number of messages taken in before their consequences are carried out.
const BATCH_COUNT_MAX: usize = 4_096;

/// Maximum number of machines' reports taken in after each batch of messages. Messages of replicas,
/// the disk and clients never wait for the reports of all machines of a cell.
const HEARD_COUNT_MAX: usize = 64;

/// Maximum number of events kept for clients.
const EVENT_COUNT_MAX: usize = 100_000;

/// Longest time that a leader waits for a successor before it stops.
const HAND_OVER_MAX: Duration = Duration::from_secs(2);

/// Log index up to which a cell counts as new, so that it gets the settings of its configuration.
const NEW_INDEX_MAX: u64 = 100;

/// Number of ticks between two checks whether learners can become voters.
const PROMOTE_TICKS: u32 = 20;

/// A question to the replica's thread. It gets the reason instead if the replica cannot answer.
pub(crate) type Question = Box<dyn FnOnce(Result<&mut ReplicaThread, Answer>) + Send>;

/// A place in a queue, shared by all questions of one request.
pub(crate) type Held = Arc<OwnedSemaphorePermit>;

/// Messages to the replica's thread.
pub(crate) enum Message {
    /// An input that goes to the replica unchanged.
    Input(Input),
    /// Messages from another replica, with their place in the queue.
    Peer { from: u64, messages: Vec<Vec<u8>>, _permit: OwnedSemaphorePermit },
    /// Public key of another replica.
    Key { of: u64, key: String },
    /// A client's request. It keeps its place in the queue even if the client no longer waits.
    Mutate { request: Request, op: Op, reply: oneshot::Sender<Answer>, _permit: Held },
    /// A change of the set of replicas.
    Membership { change: Membership, reply: oneshot::Sender<Answer>, _permit: Held },
    /// A question to a state that includes everything acknowledged so far.
    Read(Question),
    /// A question to the state as it is now.
    Peek(Question),
    /// Hand leadership over, and end.
    Stop,
    /// End at once, for this reason.
    Broken(String),
    /// End at once, because the machines obey a recovered cell.
    Superseded,
}

/// Why the replica's thread has ended, if it did not fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// It was asked to stop.
    Stopped,
    /// The cell was recovered without this replica, which must not be started again.
    Superseded,
}

/// Receivers of an answer.
enum Waiting {
    Answer(oneshot::Sender<Answer>),
    /// A change, with the time at which it was proposed.
    Change(oneshot::Sender<Answer>, Instant),
    Read(Question),
    Nobody,
}

/// The replica, with its connections to disk, network and other threads.
pub(crate) struct ReplicaThread {
    pub replica: Replica,
    pub events: Events,
    /// Addresses of replicas, used until the log has them.
    pub known: BTreeMap<u64, String>,
    /// Settings that a new cell begins with.
    settings: Settings,
    waiting: BTreeMap<Token, Waiting>,
    clock: WallClock,
    /// The closures of machines as they were last logged.
    closures: BTreeMap<MachineId, Closure>,
    next_token: u64,
    peers: Peers,
    links: Links,
    disk: mpsc::Sender<Write>,
    planners: Sender<Box<PlanRequest>>,
    checkpoints: Sender<Box<CheckpointRequest>>,
    addresses: BTreeMap<u64, String>,
    promote_ticks: u32,
    trust: Arc<Trust>,
    /// Index of the log as of which the members are known that a note holds for the next start.
    known_at: u64,
    note: PathBuf,
    /// Public keys of replicas, as they told them.
    keys: BTreeMap<u64, String>,
    /// Replicas that were removed since this one started.
    gone: BTreeSet<u64>,
    /// Voters to be replaced, by the learner that takes their place once it has the log. Forgotten
    /// when this replica loses its leadership.
    replacing: BTreeMap<u64, u64>,
    /// Index of the last applied entry when outputs were last carried out.
    applied: u64,
    metrics: Arc<Metrics>,
}

/// Recent events, in order.
#[derive(Debug)]
pub(crate) struct Events {
    events: VecDeque<ExtendedEvent>,
    /// Index of the first log entry whose events are kept.
    from: u64,
    newest: watch::Sender<u64>,
}

impl Events {
    fn new(from: u64) -> Self {
        Self { events: VecDeque::new(), from, newest: watch::Sender::new(from) }
    }

    fn push(&mut self, event: ExtendedEvent) {
        self.events.push_back(event);
        while self.events.len() > EVENT_COUNT_MAX {
            let Some(gone) = self.events.pop_front() else { return };
            // The other events of the same entry go too.
            self.from = gone.index + 1;
            while self.events.front().is_some_and(|event| event.index < self.from) {
                self.events.pop_front();
            }
        }
    }

    /// Forgets all events, because none were seen for entries before this index.
    fn begin_at(&mut self, index: u64) {
        self.events.clear();
        self.from = index;
    }

    /// Returns the first index whose events are all kept.
    pub(crate) const fn oldest(&self) -> u64 {
        self.from
    }

    /// Returns events of entries from an index on. Events of one entry stay together, so that a
    /// reader can go on at the next index.
    pub(crate) fn since(&self, index: u64, count_max: usize) -> Vec<ExtendedEvent> {
        let begin = self.events.partition_point(|event| event.index < index);
        let mut found: Vec<ExtendedEvent> = Vec::new();
        for event in self.events.range(begin..) {
            if found.len() >= count_max && found.last().is_some_and(|it| it.index != event.index) {
                break;
            }
            found.push(event.clone());
        }
        found
    }

    /// Returns a channel that holds the last applied index.
    pub(crate) fn watch(&self) -> watch::Receiver<u64> {
        self.newest.subscribe()
    }
}

/// Returns the time, in milliseconds since 1970.
pub(crate) fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// Connections and settings of the replica's thread.
pub(crate) struct Surroundings {
    pub peers: Peers,
    pub links: Links,
    pub disk: mpsc::Sender<Write>,
    pub planners: Sender<Box<PlanRequest>>,
    pub checkpoints: Sender<Box<CheckpointRequest>>,
    pub known: BTreeMap<u64, String>,
    pub settings: Settings,
    pub trust: Arc<Trust>,
    pub known_at: u64,
    pub note: PathBuf,
    pub metrics: Arc<Metrics>,
}

impl ReplicaThread {
    pub(crate) fn new(replica: Replica, surroundings: Surroundings) -> Self {
        let Surroundings {
            peers, links, disk, planners, checkpoints, known, settings, trust, ..
        } = surroundings;
        let keys = [(replica.node().id(), trust.public().to_owned())].into();
        let applied = replica.state().index();
        let events = Events::new(applied + 1);
        Self {
            replica,
            events,
            known,
            settings,
            waiting: BTreeMap::new(),
            clock: WallClock::default(),
            closures: BTreeMap::new(),
            next_token: 1,
            peers,
            links,
            disk,
            planners,
            checkpoints,
            addresses: BTreeMap::new(),
            promote_ticks: 0,
            trust,
            known_at: surroundings.known_at,
            note: surroundings.note,
            keys,
            gone: BTreeSet::new(),
            replacing: BTreeMap::new(),
            applied,
            metrics: surroundings.metrics,
        }
    }

    /// Runs until the replica is asked to end or has to stop.
    ///
    /// # Errors
    /// Returns the reason if the replica has to stop.
    pub(crate) fn run(
        mut self,
        messages: &Receiver<Message>,
        heard: &Receiver<Heard>,
    ) -> Result<Ending, String> {
        let mut out = Vec::new();
        let mut next_tick = Instant::now() + TICK;
        let mut end_by: Option<Instant> = None;
        let mut has_more = false;
        loop {
            let (mut first_message, mut first_heard) = (None, None);
            if !has_more {
                // This wait sleeps at once. `Select::ready` first gives the core away several times, and on a
                // busy machine the thread then waits for milliseconds, although a message is there.
                select! {
                    recv(messages) -> message => first_message = message.ok(),
                    recv(heard) -> heard => first_heard = heard.ok(),
                    default(next_tick.saturating_duration_since(Instant::now())) => {}
                }
            }
            for _ in 0..BATCH_COUNT_MAX {
                match first_message.take().map_or_else(|| messages.try_recv(), Ok) {
                    Ok(Message::Stop) => {
                        end_by.get_or_insert_with(|| self.hand_over(&mut out));
                    }
                    Ok(Message::Broken(reason)) => return Err(reason),
                    Ok(Message::Superseded) => return Ok(Ending::Superseded),
                    Ok(message) => self.take(message, &mut out),
                    Err(TryRecvError::Empty) => break,
                    Err(TryRecvError::Disconnected) => return Ok(Ending::Stopped),
                }
            }
            for heard in first_heard.into_iter().chain(heard.try_iter()).take(HEARD_COUNT_MAX) {
                self.replica.input(self.clock.now(), Input::Heard(heard), &mut out);
            }
            let at = Instant::now();
            if at >= next_tick {
                // Missed ticks are skipped: this thread was late, and nobody else was silent.
                next_tick = at + TICK;
                self.replica.input(self.clock.now(), Input::Tick, &mut out);
                self.promote(&mut out);
                self.log_closures();
                self.trust.set_overseers(self.replica.state().overseers());
                self.metrics.tick(&self.replica, now());
            }
            has_more = self.replica.advance(self.clock.now(), &mut out);
            self.follow(&mut out)?;
            if end_by.is_some_and(|by| self.replica.node().leads().is_none() || at >= by) {
                return Ok(Ending::Stopped);
            }
        }
    }

    /// Logs the machines that were closed or opened since the last tick. The cell has no event for that.
    fn log_closures(&mut self) {
        let state = self.replica.state();
        let name = |id| state.machine_at(id).spec.name.as_str();
        for (id, _) in self.closures.extract_if(.., |&id, _| state.closure(id).is_none()) {
            tracing::info!(machine = name(id), "a machine is no longer closed");
        }
        for (id, closure) in state.closures() {
            if self.closures.get(&id) != Some(closure) {
                tracing::warn!(
                    machine = name(id),
                    state = closure.text(),
                    "a machine may not be working"
                );
                self.closures.insert(id, closure.clone());
            }
        }
    }

    fn hand_over(&mut self, out: &mut Vec<Output>) -> Instant {
        let successor = self.replica.node().successor();
        match (self.replica.node().leads(), successor) {
            (Some(_), Some(to)) => {
                tracing::info!(to, "handing leadership over");
                self.replica.input(self.clock.now(), Input::Transfer { to }, out);
                Instant::now() + HAND_OVER_MAX
            }
            _ => Instant::now(),
        }
    }

    fn token(&mut self, waiting: Waiting) -> Token {
        let token = Token(self.next_token);
        self.next_token += 1;
        self.waiting.insert(token, waiting);
        token
    }

    fn take(&mut self, message: Message, out: &mut Vec<Output>) {
        let input = match message {
            Message::Input(input) => input,
            Message::Peer { from, messages, _permit } => {
                for bytes in messages {
                    self.replica.input(self.clock.now(), Input::Message { from, bytes }, out);
                }
                return;
            }
            Message::Key { of, key } => {
                self.keys.insert(of, key);
                return;
            }
            Message::Mutate { request, op, reply, _permit } => {
                let token = self.token(Waiting::Change(reply, Instant::now()));
                Input::Mutate { token, request, op }
            }
            Message::Membership { change, reply, _permit } => {
                Input::Membership { token: self.token(Waiting::Answer(reply)), change }
            }
            Message::Read(question) => Input::Read { token: self.token(Waiting::Read(question)) },
            Message::Peek(question) => return question(Ok(self)),
            Message::Stop | Message::Broken(_) | Message::Superseded => return,
        };
        self.replica.input(self.clock.now(), input, out);
    }

    /// Returns whether a snapshot replaced entries since outputs were last carried out. Those
    /// entries were not applied here, so their events are unknown.
    fn was_restored(&self, out: &[Output]) -> bool {
        let next = self.applied + 1;
        // A replica that restores a snapshot always updates its links to machines.
        out.iter().any(|output| matches!(output, Output::Machines))
            && self.replica.state().index() >= next
            && self.replica.node().entries_from(next).first().is_none_or(|it| it.index != next)
    }

    fn follow(&mut self, out: &mut Vec<Output>) -> Result<(), String> {
        let index = self.replica.state().index();
        if self.was_restored(out) {
            self.events.begin_at(index + 1);
        }
        self.applied = index;
        // A new leader's links have to exist before any wanted tasks among these outputs are passed
        // to them.
        for output in out.iter() {
            if let Output::Leads(Some(term)) = output {
                self.links.lead(*term, self.replica.state());
            }
        }
        for output in out.drain(..) {
            match output {
                Output::Persist(write) => self
                    .disk
                    .send(write)
                    .map_err(|_| "a bug: the disk's thread has ended".to_owned())?,
                Output::Send { to, bytes } => self.peers.send(to, bytes),
                Output::Answer { token, answer } => match self.waiting.remove(&token) {
                    Some(Waiting::Answer(reply)) => drop(reply.send(answer)),
                    Some(Waiting::Change(reply, proposed_at)) => {
                        if matches!(answer, Answer::Outcome(_)) {
                            self.metrics.commit.observe(proposed_at.elapsed().as_secs_f64());
                        }
                        drop(reply.send(answer));
                    }
                    Some(Waiting::Read(question)) if answer == Answer::Readable => {
                        // The first entry that sets a cell's time holds its settings. Until then the state has no
                        // administrators, and a client that changes one setting would write that back.
                        let is_founded = self.replica.state().now() > Timestamp(0);
                        question(if is_founded { Ok(self) } else { Err(Answer::Busy) });
                    }
                    Some(Waiting::Read(question)) => question(Err(answer)),
                    Some(Waiting::Nobody) | None => {}
                },
                Output::Event(event) => {
                    let is_leader = self.replica.core().term().is_some();
                    self.metrics.count(&event, self.replica.state(), is_leader);
                    self.events.push(ExtendedEvent::new(self.replica.state(), event));
                }
                Output::Wanted(wanted) => self.links.wanted(wanted),
                Output::Plan(request) => drop(self.planners.send(request)),
                Output::Checkpoint(request) => self
                    .checkpoints
                    .send(request)
                    .map_err(|_| "a bug: the thread that makes checkpoints has ended".to_owned())?,
                Output::Leads(Some(term)) => {
                    tracing::info!(term, index = self.replica.state().index(), "became leader");
                    self.configure();
                }
                Output::Leads(None) => {
                    tracing::info!("lost leadership");
                    self.replacing.clear();
                    if self.replica.node().leads().is_none() {
                        self.links.stop();
                    }
                }
                Output::Machines => self.links.machines(self.replica.state()),
                Output::Stop { reason } => return Err(reason),
            }
        }
        self.settle_members();
        self.events.newest.send_if_modified(|newest| std::mem::replace(newest, index) != index);
        self.settle_addresses();
        Ok(())
    }

    /// Passes on who belongs to the cell. A replica without all of its log keeps to what it knew before.
    fn settle_members(&mut self) {
        let state = self.replica.state();
        let (roster, known) = (state.roster(), self.trust.roster());
        // A new replica applies entries from before it was let in.
        let own = self.trust.public();
        let is_behind = state.index() < self.known_at
            || (known.keys.contains_key(own) && !roster.keys.contains_key(own));
        if !is_behind && !Arc::ptr_eq(roster, &known) && *roster != known {
            let gone = known.keys.iter().filter(|(key, _)| !roster.keys.contains_key(*key));
            let gone = gone.filter_map(|(_, member)| match member {
                Member::Machine(name) => Some(name.clone()),
                Member::Replica(_) | Member::User(_) => None,
            });
            let gone: BTreeSet<String> = gone.collect();
            let told = self.trust.for_machines();
            self.trust.learn(roster);
            self.known_at = state.index();
            if told.has_changed().unwrap_or(false)
                && let Err(error) =
                    client::keep(&self.note, &(self.known_at, roster.for_machines()))
            {
                tracing::warn!(%error, "cannot note who belongs to the cell");
            }
            if !gone.is_empty() {
                self.links.revoked(gone);
            }
        }
    }

    /// Returns the addresses of all replicas, as far as known.
    pub(crate) fn places(&self) -> &BTreeMap<u64, String> {
        let logged = self.replica.addresses();
        if logged.is_empty() { &self.known } else { logged }
    }

    fn settle_addresses(&mut self) {
        if *self.places() != self.addresses {
            let places = self.places().clone();
            self.gone.retain(|id| !places.contains_key(id));
            self.gone.extend(self.addresses.keys().filter(|id| !places.contains_key(id)));
            self.addresses = places;
            self.peers.update(&self.addresses);
        }
    }

    /// Returns whether the cell still lacks its first settings, which name its administrators.
    fn is_new(&self) -> bool {
        let state = self.replica.state();
        state.index() < NEW_INDEX_MAX && *state.settings() == Settings::default()
    }

    /// Returns whether permissions can be checked against this replica's state, outside of the log.
    pub(crate) fn knows_permissions(&self) -> bool {
        self.replica.node().leads().is_some() && !self.is_new()
    }

    /// Proposes the configuration's settings if the cell is new. Each leader does so, because an earlier proposal may be lost.
    fn configure(&mut self) {
        if self.is_new() {
            let mut out = Vec::new();
            let input = Input::Own(Op::Configure(self.settings.clone()));
            self.replica.input(self.clock.now(), input, &mut out);
            // The only result is a proposal, which the log keeps until the next `advance`.
            debug_assert!(out.is_empty());
        }
    }

    /// Makes learners voters as soon as they have the log.
    fn promote(&mut self, out: &mut Vec<Output>) {
        self.promote_ticks += 1;
        if self.promote_ticks < PROMOTE_TICKS || self.replica.node().leads().is_none() {
            return;
        }
        self.promote_ticks = 0;
        self.settle_keys(out);
        let members = self.replica.node().members().clone();
        self.replacing
            .retain(|new, old| members.voters.contains(old) && !members.voters.contains(new));
        for id in members.learners {
            let change = match self.replacing.get(&id) {
                Some(&old) if self.would_hold(old, id) => Membership::Replace { new: id, old },
                // Raft forgets which replicas were heard at every check of the quorum, which may
                // coincide with this tick each time. So the next tick tries again.
                Some(_) => {
                    self.promote_ticks = PROMOTE_TICKS;
                    continue;
                }
                None => Membership::Promote { id },
            };
            let token = self.token(Waiting::Nobody);
            self.replica.input(self.clock.now(), Input::Membership { token, change }, out);
        }
    }

    /// Makes the replicas members of the cell by the keys that they told, and takes the keys of those away
    /// that were removed.
    fn settle_keys(&mut self, out: &mut Vec<Output>) {
        let state = self.replica.state();
        if state.rules() < 2 {
            return;
        }
        let roster = Arc::clone(state.roster());
        let replicas = self.replica.addresses();
        let has_key = |id: u64| roster.keys.values().any(|it| *it == Member::Replica(id));
        let new = self.keys.iter().filter(|&(&id, _)| replicas.contains_key(&id) && !has_key(id));
        let new = new.map(|(&id, key)| {
            let member = Member::Replica(id);
            MemberChange::Admit { member, key: key.clone(), secret: None }
        });
        let gone = self.gone.iter().filter(|&&id| has_key(id));
        let gone = gone.map(|&id| MemberChange::Revoke { member: Member::Replica(id) });
        for change in new.chain(gone).collect::<Vec<_>>() {
            self.replica.input(self.clock.now(), Input::Own(Op::Members(change)), out);
        }
    }

    /// Plans to replace a voter by another replica once that has the log. Returns whether the new
    /// replica is a learner already.
    ///
    /// # Errors
    /// Returns the field of the request that is wrong, and the problem.
    pub(crate) fn replace(
        &mut self,
        old: u64,
        new: u64,
        place: &str,
    ) -> Result<bool, (&'static str, String)> {
        let members = self.replica.node().members();
        let is_learner = members.learners.contains(&new);
        if !members.voters.contains(&old) {
            return Err(("replace.old", "that replica does not vote".to_owned()));
        }
        if members.voters.contains(&new) {
            return Err(("replace.new", "that replica votes already".to_owned()));
        }
        if let Some((other, _)) =
            self.replacing.iter().find(|&(&other, &of)| of == old && other != new)
        {
            let problem = format!(
                "replica {other} is already going to replace it: run `borgcfg replicas remove {other}` first"
            );
            return Err(("replace.old", problem));
        }
        if let Some(at) = self.places().get(&new).filter(|at| is_learner && *at != place) {
            let problem = format!(
                "replica {new} has joined with the address {at}: use that address, or run `borgcfg replicas remove {new}` first"
            );
            return Err(("replace.address", problem));
        }
        self.replacing.insert(new, old);
        Ok(is_learner)
    }

    /// Cancels a planned replacement, because the new replica did not join.
    pub(crate) fn forget_replacement(&mut self, new: u64) {
        self.replacing.remove(&new);
    }

    /// Returns whether the replicas heard lately would be a majority with a learner in the place of
    /// a voter.
    fn would_hold(&self, old: u64, new: u64) -> bool {
        let node = self.replica.node();
        let voters = &node.members().voters;
        let is_heard =
            |id: &u64| *id == node.id() || node.progress(*id).is_some_and(|(_, is_heard)| is_heard);
        let then = voters.iter().copied().filter(|&id| id != old).chain([new]);
        then.filter(is_heard).count() * 2 > voters.len()
    }
}
