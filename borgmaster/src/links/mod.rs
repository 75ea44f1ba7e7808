//! Links to borglets, while this replica leads. Machines are split into shards, each a task with
//! its own streams.
//!
//! In: the tasks that machines have to run, and the list of machines. Out: news from machines.
//! [`LinkShard`] decides what is polled and sent when.

mod later_terms;
mod stream;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use borgmaster_core::{Heard, LinkShard, ShardInput, ShardOutput, WantedSet};
use borgmaster_replica::recovery::are_eras_apart;
use borgmaster_replica::replica::Input;
use callers::Trust;
use cell::MachineId;
use cell::live::{State, Timestamp};
use crossbeam_channel::Sender;
use proto::link::{FromMachine, MasterMessage, ToMachine, batches};
use proto::wire;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use self::later_terms::LaterTerms;
use self::stream::{At, Places, Stream, open};
use crate::recover::ADVICE_IF_SUPERSEDED;
use crate::replica_thread::{Message, now};

/// Number of shards, and of the threads that run them. Two are enough, because their work is cheap.
pub(crate) const SHARD_COUNT: usize = 2;

/// Time between two checks for polls that are due.
const TICK: Duration = Duration::from_millis(25);

/// Links to all machines.
#[derive(Debug)]
pub(crate) struct Links {
    runtime: Handle,
    trust: Arc<Trust>,
    replica: Sender<Heard>,
    outranked: Sender<Message>,
    shards: Vec<Shard>,
    later_terms: Arc<LaterTerms>,
    places: Arc<Places>,
}

#[derive(Debug)]
struct Shard {
    inputs: mpsc::UnboundedSender<ToShard>,
    task: JoinHandle<()>,
}

impl Drop for Shard {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Names and addresses of machines.
type Machines = BTreeMap<MachineId, (String, String)>;

#[derive(Debug)]
enum ToShard {
    Machines {
        machines: Arc<Machines>,
        revoked: Arc<BTreeSet<String>>,
        poll_interval_ms: u64,
    },
    Wanted(WantedSet),
    Said {
        address: String,
        messages: Vec<FromMachine>,
    },
    Broken {
        address: String,
    },
    /// These machines have other keys than before, or none.
    Revoked(Arc<BTreeSet<String>>),
}

const fn shard_of(machine: MachineId) -> usize {
    machine.0 as usize % SHARD_COUNT
}

impl Links {
    pub(crate) fn new(
        runtime: Handle,
        trust: Arc<Trust>,
        replica: Sender<Heard>,
        outranked: Sender<Message>,
    ) -> Self {
        Self {
            runtime,
            trust,
            replica,
            outranked,
            shards: Vec::new(),
            later_terms: Arc::default(),
            places: Arc::default(),
        }
    }

    /// Starts the links, because this replica became leader.
    pub(crate) fn lead(&mut self, term: u64, state: &State) {
        self.stop();
        let in_later_era = Arc::default();
        for number in 0..SHARD_COUNT {
            let (inputs, receiver) = mpsc::unbounded_channel();
            let task = Task {
                number,
                term,
                trust: Arc::clone(&self.trust),
                places: Arc::clone(&self.places),
                began: (now(), Instant::now()),
                later_term: term,
                in_later_era: Arc::clone(&in_later_era),
                later_terms: Arc::clone(&self.later_terms),
                revoked: Arc::default(),
                shard: LinkShard::new(term, state.settings().poll_interval_ms),
                replica: self.replica.clone(),
                outranked: self.outranked.clone(),
                inputs: inputs.clone(),
                machines: Arc::default(),
                ids: BTreeMap::new(),
                streams: BTreeMap::new(),
                out: BTreeMap::new(),
            };
            let task = self.runtime.spawn(task.run(receiver));
            self.shards.push(Shard { inputs, task });
        }
        self.machines(state);
    }

    /// Stops all links, because this replica no longer leads.
    pub(crate) fn stop(&mut self) {
        self.shards.clear();
    }

    /// Updates the links to match the cell's current machines.
    pub(crate) fn machines(&self, state: &State) {
        if self.shards.is_empty() {
            return;
        }
        let machines = state.machines().filter(|(_, machine)| !machine.is_removed);
        let machines: Machines = machines
            .map(|(id, machine)| {
                (id, (state.cell().machine(id).name.clone(), machine.address.clone()))
            })
            .collect();
        let machines = Arc::new(machines);
        for shard in &self.shards {
            let machines = Arc::clone(&machines);
            let poll_interval_ms = state.settings().poll_interval_ms;
            let revoked = Arc::clone(state.revoked_machines());
            let _ = shard.inputs.send(ToShard::Machines { machines, revoked, poll_interval_ms });
        }
    }

    /// Ends the streams to machines whose keys were taken away. Only those that prove who they are get a
    /// new one.
    pub(crate) fn revoked(&self, machines: BTreeSet<String>) {
        let machines = Arc::new(machines);
        for shard in &self.shards {
            let _ = shard.inputs.send(ToShard::Revoked(Arc::clone(&machines)));
        }
    }

    /// Passes a machine's wanted tasks to its shard.
    pub(crate) fn wanted(&self, wanted: WantedSet) {
        if let Some(shard) = self.shards.get(shard_of(wanted.machine)) {
            let _ = shard.inputs.send(ToShard::Wanted(wanted));
        }
    }
}

struct Task {
    number: usize,
    term: u64,
    trust: Arc<Trust>,
    places: Arc<Places>,
    /// Start of the task, by the wall clock and by a monotonic one. A shard measures durations, and
    /// must not stand still when the wall clock is set back.
    began: (Timestamp, Instant),
    /// Highest term that a borglet has reported.
    later_term: u64,
    /// The machines of all shards that obey a recovered cell.
    in_later_era: Arc<Mutex<BTreeSet<MachineId>>>,
    later_terms: Arc<LaterTerms>,
    /// Machines that are neither told nor heard, so that they count as lost.
    revoked: Arc<BTreeSet<String>>,
    shard: LinkShard,
    replica: Sender<Heard>,
    outranked: Sender<Message>,
    inputs: mpsc::UnboundedSender<ToShard>,
    machines: Arc<Machines>,
    ids: BTreeMap<String, MachineId>,
    streams: BTreeMap<String, Stream>,
    /// Messages to send, by address.
    out: BTreeMap<String, Vec<wire::ToMachine>>,
}

impl Task {
    async fn run(mut self, mut inputs: mpsc::UnboundedReceiver<ToShard>) {
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut batch = Vec::new();
        loop {
            tokio::select! {
                _ = ticks.tick() => {
                    let out = self.shard.step(self.now(), ShardInput::Tick);
                    self.follow(out);
                }
                count = inputs.recv_many(&mut batch, 1_000) => {
                    if count == 0 {
                        return;
                    }
                    for input in batch.drain(..) {
                        self.take(input);
                    }
                }
            }
            self.flush();
        }
    }

    fn now(&self) -> Timestamp {
        let (at, instant) = self.began;
        at.plus_ms(u64::try_from(instant.elapsed().as_millis()).unwrap_or(u64::MAX))
    }

    fn take(&mut self, input: ToShard) {
        match input {
            ToShard::Machines { machines, revoked, poll_interval_ms } => {
                self.revoked = revoked;
                self.shard.poll_every(poll_interval_ms);
                self.settle(machines);
            }
            ToShard::Wanted(wanted) => self.step(ShardInput::Wanted(wanted)),
            ToShard::Said { address, messages } => {
                for message in messages {
                    self.said(&address, message);
                }
            }
            ToShard::Revoked(machines) => {
                let ids = machines.iter().filter_map(|name| self.ids.get(name));
                let at = ids.filter_map(|id| Some(self.machines.get(id)?.1.clone()));
                at.collect::<Vec<_>>().iter().for_each(|at| drop(self.streams.remove(at)));
                self.settle(Arc::clone(&self.machines));
            }
            ToShard::Broken { address } => {
                for machine in self.at(&address) {
                    self.step(ShardInput::Broken(machine));
                }
            }
        }
    }

    fn said(&mut self, address: &str, message: FromMachine) {
        let (name, heard_term) = match &message {
            FromMachine::Report(report) => (&report.machine, report.term),
            FromMachine::Refusal(refusal) => (&refusal.machine, refusal.highest.term),
        };
        // A report counts only if it comes from the machine's own address.
        let Some(&id) = self.ids.get(name) else { return };
        if self.machines.get(&id).is_none_or(|(_, at)| at != address) {
            return;
        }
        if heard_term > self.term && are_eras_apart(heard_term, self.term) {
            return self.note_later_era(id);
        }
        let input = match message {
            FromMachine::Report(report) => ShardInput::Report(id, report),
            FromMachine::Refusal(refusal) => ShardInput::Refused(id, refusal),
        };
        let mut out = self.shard.step(self.now(), input);
        out.retain(|output| {
            let is_later =
                matches!(output, ShardOutput::Deposed { term } if *term > self.later_term);
            !is_later || self.later_terms.believes(id, heard_term, Instant::now())
        });
        self.follow(out);
    }

    /// Ends the replica once most machines obey a recovered cell, because it would accept jobs that never run. One machine
    /// alone must not be able to do that.
    fn note_later_era(&self, machine: MachineId) {
        let mut machines = self.in_later_era.lock().unwrap_or_else(PoisonError::into_inner);
        if machines.insert(machine) && machines.len() == 1 {
            tracing::error!(
                "a machine obeys a recovered cell, and ignores this replica; {ADVICE_IF_SUPERSEDED}"
            );
        }
        if machines.len() > (self.machines.len() / 2).max(1) {
            let _ = self.outranked.send(Message::Superseded);
        }
    }

    fn step(&mut self, input: ShardInput) {
        let out = self.shard.step(self.now(), input);
        self.follow(out);
    }

    fn follow(&mut self, out: Vec<ShardOutput>) {
        for output in out {
            match output {
                ShardOutput::Poll(machine, poll) => self.tell(machine, MasterMessage::Poll(poll)),
                ShardOutput::Wanted(machine, wanted) => {
                    self.tell(machine, MasterMessage::Wanted(wanted));
                }
                // If nobody receives the news, the replica has ended.
                ShardOutput::Heard(heard) => {
                    let _ = self.replica.send(heard);
                }
                ShardOutput::Deposed { term } => {
                    if term > self.later_term {
                        self.later_term = term;
                        let _ = self.outranked.send(Message::Input(Input::Outranked { term }));
                        tracing::info!(
                            own = self.term,
                            later = term,
                            "a borglet has heard of another leader, so this one joins a later term"
                        );
                    }
                }
            }
        }
    }

    /// Queues a message for a machine.
    fn tell(&mut self, machine: MachineId, message: MasterMessage) {
        let Some((name, address)) = self.machines.get(&machine) else { return };
        if self.revoked.contains(name) {
            return;
        }
        match wire::ToMachine::try_from(ToMachine { machine: name.clone(), message }) {
            Ok(message) => self.out.entry(address.clone()).or_default().push(message),
            Err(error) => tracing::error!(machine = name, %error, "cannot encode message"),
        }
    }

    /// Passes messages to the streams.
    fn flush(&mut self) {
        for (address, messages) in std::mem::take(&mut self.out) {
            let Some(stream) = self.streams.get(&address) else { continue };
            for messages in batches(messages) {
                stream.send(wire::FromMaster { messages });
            }
        }
    }

    fn at(&self, address: &str) -> Vec<MachineId> {
        let names = self.streams.get(address).map(|stream| stream.machines.iter());
        names.into_iter().flatten().filter_map(|name| self.ids.get(name).copied()).collect()
    }

    fn settle(&mut self, machines: Arc<Machines>) {
        for &machine in self.machines.keys() {
            if !machines.contains_key(&machine) && shard_of(machine) == self.number {
                self.shard.forget(machine);
            }
        }
        self.machines = machines;
        let own = || {
            self.machines.iter().filter(|(machine, (name, _))| {
                shard_of(**machine) == self.number && !self.revoked.contains(name)
            })
        };
        self.ids = own().map(|(&machine, (name, _))| (name.clone(), machine)).collect();
        let mut streams = std::mem::take(&mut self.streams);
        let mut named: BTreeMap<&String, BTreeSet<String>> = BTreeMap::new();
        for (_, (name, address)) in own() {
            named.entry(address).or_default().insert(name.clone());
        }
        let mut kept = BTreeMap::new();
        for (address, machines) in named {
            let stream = streams.remove(address).filter(|stream| *stream.machines == machines);
            let stream = stream.unwrap_or_else(|| {
                let (address, machines) = (address.clone(), Arc::new(machines));
                let (trust, places) = (Arc::clone(&self.trust), Arc::clone(&self.places));
                open(At { address, machines, trust, places }, self.inputs.clone())
            });
            kept.insert(address.clone(), stream);
        }
        self.streams = kept;
    }
}
