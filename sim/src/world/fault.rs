//! Begins and ends faults.

use cell::live::Request;

use super::*;

/// Number of requests in a flood, and the length of a name in each: together more than a simulated replica takes
/// before earlier ones are in the log ([`Config`](borgmaster_replica::node::Config)).
const FLOOD_COUNT: u64 = 1_000;
const FLOOD_BYTE_COUNT: usize = 180;

impl World {
    pub(super) fn fault(&mut self) -> Result<(), String> {
        if self.is_healing {
            return Ok(());
        }
        let (fault, lasts) = Fault::draw(&mut self.random);
        let is_crash = matches!(fault, Fault::Crash | Fault::TornWrite);
        if is_crash && self.armed.is_none() && self.random.random_range(0..4) > 0 {
            self.arm(fault == Fault::TornWrite, lasts);
        } else {
            self.start_fault(fault, lasts)?;
        }
        let wait = self.random.random_range(1_000..18_000);
        self.push(wait, Event::Fault);
        Ok(())
    }

    /// Begins a fault, unless it does not apply now, and plans its end after `lasts` milliseconds.
    pub(super) fn start_fault(&mut self, fault: Fault, lasts: u64) -> Result<(), String> {
        if let Some(places) = self.begin_fault(fault)? {
            *self.summary.faults.entry(fault).or_default() += 1;
            self.trace.note(self.now, format_args!("{} of {places:?}", fault.name()));
            self.push(lasts, Event::FaultEnds(fault, places));
        }
        Ok(())
    }

    pub(super) fn any_master(&mut self) -> u64 {
        let ids: Vec<u64> = self.masters.keys().copied().collect();
        ids[self.random.random_range(0..ids.len())]
    }

    /// Returns the leader half of the time, and a random replica otherwise.
    pub(super) fn likely_leader(&mut self) -> u64 {
        match self.leader.filter(|id| self.masters.contains_key(id)) {
            Some(leader) if self.random.random_range(0..2) == 0 => leader,
            _ => self.any_master(),
        }
    }

    pub(super) fn any_machine(&mut self) -> u32 {
        let count = u32::try_from(self.machines.borglets.len()).expect("few");
        self.random.random_range(0..count)
    }

    /// Begins a fault, and returns the processes that it strikes; `None` if it does not apply now.
    pub(super) fn begin_fault(&mut self, fault: Fault) -> Result<Option<Vec<Place>>, String> {
        let places = match fault {
            Fault::Loss => {
                self.network.loss = self.random.random_range(20..300);
                Vec::new()
            }
            Fault::Delay => {
                self.network.hold_up = self.random.random_range(20..300);
                Vec::new()
            }
            Fault::Repeat => {
                self.network.repeat = self.random.random_range(20..400);
                Vec::new()
            }
            Fault::Partition => {
                let place = Place::Master(self.likely_leader());
                self.cut(place, true, true, false);
                vec![place]
            }
            Fault::OneWayPartition => {
                let place = Place::Master(self.likely_leader());
                let is_deaf = self.random.random_range(0..2) == 0;
                self.cut(place, is_deaf, !is_deaf, false);
                vec![place]
            }
            Fault::SplitBrain => {
                let place = Place::Master(self.likely_leader());
                self.cut(place, true, true, true);
                vec![place]
            }
            Fault::Crash | Fault::TornWrite => {
                let id = self.likely_leader();
                self.crash(id, fault == Fault::TornWrite);
                vec![Place::Master(id)]
            }
            Fault::PowerCut => {
                let ids: Vec<u64> = self.masters.keys().copied().collect();
                for &id in &ids {
                    self.crash(id, false);
                }
                ids.into_iter().map(Place::Master).collect()
            }
            Fault::SlowDisk | Fault::FullDisk => {
                let id = self.likely_leader();
                if let Some(master) = self.masters.get_mut(&id) {
                    master.disk.is_slow |= fault == Fault::SlowDisk;
                    master.engine.is_full |= fault == Fault::FullDisk;
                }
                vec![Place::Master(id)]
            }
            Fault::ClockSkew | Fault::ClockJump => {
                let (id, most_ms) = match fault == Fault::ClockJump {
                    true => (self.likely_leader(), 7_200_000),
                    false => (self.any_master(), 300_000),
                };
                let skew = self.random.random_range(-most_ms..most_ms);
                if let Some(master) = self.masters.get_mut(&id) {
                    master.skew_ms = skew;
                }
                vec![Place::Master(id)]
            }
            Fault::FrozenLeader => {
                let id = self.likely_leader();
                let until = self.now + self.random.random_range(500..20_000);
                if let Some(master) = self.masters.get_mut(&id) {
                    master.frozen_until = until;
                }
                vec![Place::Master(id)]
            }
            Fault::Transfer => {
                let to = self.any_master();
                let Some(leader) = self.leader else { return Ok(None) };
                self.input(leader, Input::Transfer { to })?;
                vec![Place::Master(to)]
            }
            Fault::MachineCutOff | Fault::MassLoss => {
                let all = self.machines.borglets.len();
                let count = if fault == Fault::MassLoss { all * 2 / 3 } else { 1 };
                let mut places = Vec::new();
                for _ in 0..count {
                    let machine = self.any_machine();
                    self.cut_off.insert(machine);
                    places.push(Place::Machine(machine));
                }
                for &place in &places {
                    self.cut(place, true, true, false);
                }
                places
            }
            Fault::MachineReboot => {
                let machine = self.any_machine();
                self.reboot(machine);
                vec![Place::Machine(machine)]
            }
            Fault::BorgletRestart => {
                let machine = self.any_machine();
                self.meet_crash(Place::Machine(machine));
                self.machines.borglets[machine as usize].restart(self.now);
                self.settle_wake(machine);
                vec![Place::Machine(machine)]
            }
            Fault::BorgletDiskFull => {
                let machine = self.any_machine();
                let borglet = &mut self.machines.borglets[machine as usize];
                borglet.set_no_room(true);
                borglet.disk_is_full = self.random.random_bool(0.5);
                vec![Place::Machine(machine)]
            }
            Fault::BrokenMachine => {
                let machine = self.any_machine();
                self.machines.borglets[machine as usize].set_fails_starts(true);
                vec![Place::Machine(machine)]
            }
            Fault::ClientRestart => {
                let client = self.random.random_range(1..CLIENT_COUNT);
                self.restart_client(client)
            }
            Fault::Flood => {
                let id = self.likely_leader();
                self.flood(id);
                vec![Place::Master(id)]
            }
            Fault::Checkpoint => {
                let id = self.any_master();
                if let Some(replica) = self.masters.get_mut(&id).and_then(|m| m.replica.as_mut()) {
                    replica.checkpoint();
                }
                vec![Place::Master(id)]
            }
            Fault::Replacement => return self.replace(),
        };
        Ok(Some(places))
    }

    /// Has a client ask for a thousand things at once.
    fn flood(&mut self, id: u64) {
        let client = self.random.random_range(1..CLIENT_COUNT);
        let user = self.clients[client as usize].user;
        let start = self.masters[&id].start;
        for sequence in 1..=FLOOD_COUNT {
            let request =
                Request { user: user.to_owned(), session: 0, sequence, answered_below: 1 };
            let op = Op::Kill { job: "x".repeat(FLOOD_BYTE_COUNT), indexes: None };
            // No client waits for an answer to attempt 0.
            let what = ToMaster::Ask { client, attempt: 0, ask: Ask::Mutate(request, op) };
            self.push(0, Event::Master { id, start, what });
        }
    }

    /// Takes the next step in replacing a replica: adds a new one with an empty disk, lets it take
    /// the place of another, or removes the replaced one.
    pub(super) fn replace(&mut self) -> Result<Option<Vec<Place>>, String> {
        let Some(leader) = self.leader else { return Ok(None) };
        let replica = self.masters.get(&leader).and_then(|master| master.replica.as_ref());
        let Some(replica) = replica.filter(|replica| replica.node().leads().is_some()) else {
            return Ok(None);
        };
        let members = replica.node().members().clone();
        let change = if let Some(&learner) = members.learners.first() {
            let others = members.voters.iter().filter(|&&id| id != leader);
            let Some(&old) = others.min() else { return Ok(None) };
            Membership::Replace { new: learner, old }
        } else if self.masters.keys().any(|&id| !members.contains(id)) {
            // Remove the replicas that were replaced.
            let gone: Vec<u64> =
                self.masters.keys().copied().filter(|&id| !members.contains(id)).collect();
            for id in gone {
                self.crash(id, false);
                self.masters.remove(&id);
            }
            return Ok(None);
        } else {
            let id = self.next_replica;
            self.next_replica += 1;
            self.masters.insert(id, Master::new(id, None));
            self.begin(id)?;
            Membership::AddLearner { id, address: format!("replica-{id}") }
        };
        let token = Token(self.next_token);
        self.next_token += 1;
        self.input(leader, Input::Membership { token, change })?;
        Ok(Some(vec![Place::Master(leader)]))
    }

    /// Cuts links between a place and the masters, in one or both directions. A master is also cut
    /// off from clients and machines, unless `keeps_clients` is set.
    pub(super) fn cut(
        &mut self,
        place: Place,
        cuts_incoming: bool,
        cuts_outgoing: bool,
        keeps_clients: bool,
    ) {
        let mut others: Vec<Place> = self.masters.keys().map(|&id| Place::Master(id)).collect();
        if matches!(place, Place::Master(_)) && !keeps_clients {
            others.extend((0..CLIENT_COUNT).map(Place::Client));
            let count = u32::try_from(self.machines.borglets.len()).expect("few");
            others.extend((0..count).map(Place::Machine));
        }
        for other in others {
            if other != place && cuts_incoming {
                self.network.cut.insert((other, place));
            }
            if other != place && cuts_outgoing {
                self.network.cut.insert((place, other));
            }
        }
    }

    pub(super) fn end_fault(&mut self, fault: Fault, places: &[Place]) {
        match fault {
            Fault::Loss => self.network.loss = 0,
            Fault::Delay => self.network.hold_up = 0,
            Fault::Repeat => self.network.repeat = 0,
            Fault::Partition
            | Fault::OneWayPartition
            | Fault::SplitBrain
            | Fault::MachineCutOff
            | Fault::MassLoss => {
                let is_of = |place: &Place| places.contains(place);
                self.network.cut.retain(|(from, to)| !is_of(from) && !is_of(to));
                for place in places {
                    if let Place::Machine(machine) = place {
                        self.cut_off.remove(machine);
                    }
                }
            }
            Fault::Crash | Fault::TornWrite | Fault::PowerCut => {
                for place in places {
                    if let Place::Master(id) = place {
                        self.push(0, Event::Restart(*id));
                    }
                }
            }
            Fault::SlowDisk | Fault::FullDisk | Fault::ClockSkew | Fault::ClockJump => {
                for place in places {
                    if let Place::Master(id) = place
                        && let Some(master) = self.masters.get_mut(id)
                    {
                        master.disk.is_slow &= fault != Fault::SlowDisk;
                        master.engine.is_full &= fault != Fault::FullDisk;
                        if matches!(fault, Fault::ClockSkew | Fault::ClockJump) {
                            master.skew_ms = 0;
                        }
                    }
                }
            }
            Fault::BorgletDiskFull | Fault::BrokenMachine => {
                for place in places {
                    if let Place::Machine(machine) = place {
                        machines::repair(&mut self.machines.borglets[*machine as usize]);
                    }
                }
            }
            Fault::ClientRestart => {
                for place in places {
                    if let Place::Client(client) = *place {
                        self.push(0, Event::Client { client, what: ToClient::Think });
                    }
                }
            }
            Fault::FrozenLeader
            | Fault::Transfer
            | Fault::MachineReboot
            | Fault::BorgletRestart
            | Fault::Flood
            | Fault::Checkpoint
            | Fault::Replacement => {}
        }
    }
}
