//! The end of a run: all faults are healed, and the cell has to converge.

use super::*;

impl World {
    pub(super) fn heal(&mut self) -> Result<(), String> {
        self.is_healing = true;
        self.trace.note(self.now, format_args!("everything heals"));
        self.network.heal();
        self.cut_off.clear();
        for borglet in &mut self.machines.borglets {
            machines::repair(borglet);
        }
        for id in self.masters.keys().copied().collect::<Vec<_>>() {
            if let Some(master) = self.masters.get_mut(&id) {
                master.disk.is_slow = false;
                master.engine.is_full = false;
                master.frozen_until = 0;
                master.skew_ms = 0;
            }
            self.begin(id)?;
        }
        let names = (0..self.machines.borglets.len()).map(|i| u32::try_from(i).expect("few"));
        self.restores.waiting = None;
        // A restored cell has to converge too.
        let mut ops = self.restores.operations().unwrap_or_default();
        // A late request of the trespasser must not drain a machine again.
        ops.push(trespassing::grant(BTreeSet::new()));
        ops.push(self.machines.addition());
        ops.extend(names.map(|i| Op::Repair { machine: machines::name(i) }));
        self.clients[0].set_script(ops);
        self.push(100, Event::Client { client: 0, what: ToClient::Think });
        Ok(())
    }

    /// Returns what has not converged yet; `None` if everything has.
    pub(super) fn missing(&mut self) -> Option<String> {
        if !self.clients[0].has_finished() {
            return Some("not all machines have been repaired".to_owned());
        }
        let reached = self.oracle.state.index();
        let members = self.masters.values().filter_map(|master| master.replica.as_ref());
        let mut members = members
            .filter(|replica| replica.node().leads().is_some())
            .map(|replica| replica.node().members().clone());
        let Some(members) = members.next_back() else {
            return Some("there is no leader".to_owned());
        };
        for (id, master) in &self.masters {
            if !members.contains(*id) {
                continue;
            }
            let index = master.replica.as_ref().map(|replica| replica.state().index());
            // The log grows all the time, so a replica may be a little behind.
            if index.is_none_or(|index| index + 20 < reached) {
                return Some(format!("replica {id} has applied {index:?} of {reached} entries"));
            }
        }
        let id = self.leader?;
        let master = self.masters.get_mut(&id)?;
        let now = master.clock(self.now);
        let replica = master.replica.as_mut().filter(|replica| replica.node().leads().is_some());
        let Some(replica) = replica else { return Some("there is no leader".to_owned()) };
        let state = replica.state().clone();
        let borglets = &self.machines.borglets;
        replica
            .core_mut()
            .with_snapshot(|snapshot| convergence::missing(&state, snapshot, borglets, now))
    }
}
