//! Effects of crashes: the part of the coverage matrix that the network does not count, and crashes
//! that wait for a certain operation, so that rare operations are struck too.
//!
//! An operation, message or timer has a crash before it if the process that would carry it out dies
//! while it is on its way. It has a crash after it if the process that carried it out dies soon
//! afterwards.

use super::*;
use crate::coverage::{self, op_row};

/// Actions at most this long before a crash count as having a crash after them, in milliseconds of
/// virtual time.
const SOON_MS: u64 = 1_000;
/// Number of entries at the end of the applied log that count as having a crash after them.
const SOON_ENTRY_COUNT: u64 = 3;

/// A crash that waits for a certain operation, message or timer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Armed {
    row: &'static str,
    /// Whether the crash comes as soon as the operation is in the leader's log, and not after it
    /// was applied.
    is_before: bool,
    is_torn: bool,
    /// Time for which the process stays down, in milliseconds.
    lasts: u64,
    /// The index up to which the log was searched.
    seen: u64,
}

impl World {
    /// Notes that a process did something that counts for a coverage row.
    pub(super) fn record_done(&mut self, place: Place, row: &'static str) {
        self.done.insert((place, row), self.now);
    }

    /// Counts the coverage rows that are struck by the crash of this process, just before the
    /// crash.
    pub(super) fn meet_crash(&mut self, place: Place) {
        let mut before: BTreeSet<&'static str> = BTreeSet::new();
        let mut after: BTreeSet<&'static str> = BTreeSet::new();
        for event in self.queue.iter() {
            if let Some((to, row)) = self.receiver_and_row(event)
                && to == place
            {
                before.insert(row);
            }
        }
        let all = self.done.range((place, "")..);
        for (&(of, row), &at) in all.take_while(|((of, _), _)| *of == place) {
            if of == place && at + SOON_MS >= self.now {
                after.insert(row);
            }
        }
        if let Place::Master(id) = place
            && let Some(replica) = self.masters.get(&id).and_then(|master| master.replica.as_ref())
        {
            let node = replica.node();
            before.extend(rows_of(&node.uncommitted()));
            let index = replica.state().index();
            let recent = node.entries_from((index + 1).saturating_sub(SOON_ENTRY_COUNT));
            after.extend(rows_of(&recent));
            if node.is_sending_snapshot() {
                before.insert("timer transfer");
            }
            if self.masters[&id].disk.checkpoint.is_some() {
                before.insert("timer checkpoint");
            }
        }
        for row in before {
            self.summary.coverage.met(row, Column::CrashBefore);
        }
        for row in after {
            self.summary.coverage.met(row, Column::CrashAfter);
        }
    }

    /// Returns the receiver of an event and its coverage row.
    fn receiver_and_row(&self, event: &Event) -> Option<(Place, &'static str)> {
        match event {
            Event::Master { id, start, what } => {
                let is_meant = self.masters.get(id).is_some_and(|master| master.start == *start);
                let row = what.row().filter(|_| is_meant)?;
                Some((Place::Master(*id), row))
            }
            Event::Machine { machine, input, .. } => {
                Some((Place::Machine(*machine), row_of_input(input)?))
            }
            Event::Wake(machine) => Some((Place::Machine(*machine), "timer borglet")),
            Event::Client { client, what } => {
                let row = match what {
                    ToClient::Answer { .. } => "rpc answer",
                    ToClient::Think | ToClient::Patience { .. } | ToClient::Retry { .. } => {
                        "timer client"
                    }
                };
                Some((Place::Client(*client), row))
            }
            Event::Restart(_) | Event::Fault | Event::Restoring | Event::FaultEnds(..) => None,
        }
    }

    /// Returns the coverage rows of the operations that are in a replica's log but not committed.
    pub(super) fn under_way(&self, id: u64) -> BTreeSet<&'static str> {
        let replica = self.masters.get(&id).and_then(|master| master.replica.as_ref());
        replica.map(|replica| rows_of(&replica.node().uncommitted())).unwrap_or_default()
    }

    /// Plans a crash that waits for a random coverage row.
    pub(super) fn arm(&mut self, is_torn: bool, lasts: u64) {
        let others = [
            "timer transfer",
            "timer checkpoint",
            "rpc refusal",
            "rpc answer",
            "rpc poll",
            "rpc wanted",
        ];
        // Restores plan crashes of their own: see [`World::arm_for`].
        let can_meet = |row: &&str| {
            coverage::reason(row, Column::CrashBefore).is_none() && !row.starts_with("op restore")
        };
        // Rare operations are listed twice. Frequent ones are also struck by crashes that wait for
        // nothing.
        let rare = [
            "op open session",
            "op set quota",
            "op set capabilities",
            "op add machines",
            "op drain",
            "op repair",
            "op remove machine",
            "op configure",
            "op release",
            "op health",
            "op scale",
        ];
        let ops: Vec<&str> = coverage::OPS.into_iter().filter(can_meet).chain(rare).collect();
        let rows = if self.random.random_range(0..3) == 0 { &others[..] } else { &ops[..] };
        let row = rows[self.random.random_range(0..rows.len())];
        let is_before = self.random.random_range(0..2) == 0;
        self.armed = Some(Armed { row, is_before, is_torn, lasts, seen: u64::MAX });
    }

    /// Plans a crash that waits for an operation of a restore, and replaces any other crash that
    /// waits.
    pub(super) fn arm_for(&mut self, row: &'static str) {
        let random = &mut self.restores.random;
        let (is_before, is_torn) = (random.random_range(0..2) == 0, random.random_range(0..2) == 0);
        let lasts = random.random_range(500..15_000);
        self.armed = Some(Armed { row, is_before, is_torn, lasts, seen: u64::MAX });
    }

    /// Crashes the leader, after one of its steps, if the operation that the planned crash waits
    /// for has come.
    pub(super) fn crash_if_due(&mut self, id: u64) {
        let Some(mut armed) = self.armed.filter(|_| self.leader == Some(id)) else { return };
        let replica = self.masters.get(&id).and_then(|master| master.replica.as_ref());
        let Some(replica) = replica.filter(|replica| replica.node().leads().is_some()) else {
            return;
        };
        let node = replica.node();
        let is_due = match armed.row {
            "timer transfer" if armed.is_before => node.is_sending_snapshot(),
            "timer checkpoint" if armed.is_before => self.masters[&id].disk.checkpoint.is_some(),
            row if row.starts_with("timer") => {
                let at = self.done.get(&(Place::Master(id), row));
                at.is_some_and(|&at| at + SOON_MS >= self.now)
            }
            // Messages are handled when they are sent: see [`World::crash_receiver_if_due`].
            row if row.starts_with("rpc") => false,
            row => {
                let reached =
                    if armed.is_before { node.last_index() } else { replica.state().index() };
                if reached == armed.seen {
                    return;
                }
                let entries = match armed.is_before {
                    true => node.uncommitted(),
                    false => node.entries_from(armed.seen.saturating_add(1)),
                };
                armed.seen = reached;
                rows_of(&entries).contains(row)
            }
        };
        self.armed = Some(armed);
        if !is_due {
            return;
        }
        self.crash_now(id, armed);
    }

    /// Crashes the receiver of a message that is on its way, if the planned crash waits for such a
    /// message.
    pub(super) fn crash_receiver_if_due(&mut self, to: Place, row: &str) {
        let Some(armed) = self.armed.filter(|armed| armed.row == row) else { return };
        match to {
            Place::Master(id) => self.crash_now(id, armed),
            Place::Client(client) if client > 0 => {
                self.armed = None;
                let places = self.restart_client(client);
                *self.summary.faults.entry(Fault::ClientRestart).or_default() += 1;
                self.push(armed.lasts, Event::FaultEnds(Fault::ClientRestart, places));
            }
            Place::Client(_) => {}
            Place::Machine(machine) => {
                self.armed = None;
                self.reboot(machine);
                *self.summary.faults.entry(Fault::MachineReboot).or_default() += 1;
            }
        }
    }

    /// Reboots a machine.
    pub(super) fn reboot(&mut self, machine: u32) {
        self.meet_crash(Place::Machine(machine));
        self.machines.borglets[machine as usize].reboot(self.now);
        self.settle_wake(machine);
    }

    /// Restarts a client. Returns the client if it must be told to continue when the fault ends.
    pub(super) fn restart_client(&mut self, client: u32) -> Vec<Place> {
        self.meet_crash(Place::Client(client));
        // A client without a request has a timer for the next one, and continues by itself.
        let asks = self.clients[client as usize].current.is_some();
        self.clients[client as usize].restart();
        asks.then_some(Place::Client(client)).into_iter().collect()
    }

    fn crash_now(&mut self, id: u64, armed: Armed) {
        if self.masters.get(&id).is_none_or(|master| master.replica.is_none()) {
            return;
        }
        self.armed = None;
        let fault = if armed.is_torn { Fault::TornWrite } else { Fault::Crash };
        self.crash(id, armed.is_torn);
        *self.summary.faults.entry(fault).or_default() += 1;
        let when = if armed.is_before { "before" } else { "after" };
        self.trace.note(self.now, format_args!("{} {when} {}", fault.name(), armed.row));
        self.push(armed.lasts, Event::FaultEnds(fault, vec![Place::Master(id)]));
    }
}

impl ToMaster {
    /// Returns the event's row in the coverage matrix.
    pub(super) fn row(&self) -> Option<&'static str> {
        Some(match self {
            Self::Tick => "timer tick",
            Self::Message { .. } => "rpc raft",
            Self::DiskDone { .. } => "timer disk",
            Self::Plan(_) => "timer plan",
            Self::Checkpoint(_) => "timer checkpoint",
            Self::Ask { ask: Ask::Mutate(..), .. } => "rpc mutate",
            Self::Ask { ask: Ask::Read, .. } => "rpc read",
            Self::Report(..) => "rpc report",
            Self::Refusal(..) => "rpc refusal",
            Self::Settings => return None,
        })
    }
}

/// Returns the coverage row of a message to a machine.
pub(super) fn row_of_input(input: &AgentInput) -> Option<&'static str> {
    match input {
        AgentInput::Poll(_) => Some("rpc poll"),
        AgentInput::Wanted(_) => Some("rpc wanted"),
        AgentInput::Persisted(_)
        | AgentInput::PersistFailed(_)
        | AgentInput::Task(..)
        | AgentInput::Tick => None,
    }
}

fn rows_of(entries: &[borgmaster_replica::Entry]) -> BTreeSet<&'static str> {
    let decoded = entries.iter().filter_map(|entry| borgmaster_core::decode(&entry.data).ok());
    decoded.flat_map(|entry| entry.commands).map(|command| op_row(&command.op)).collect()
}
