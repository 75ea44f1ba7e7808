//! The client that submits probes, and the last phase of a run, in which all probes have to end.

use super::*;
use crate::probes::{self, Probe};

/// Number of the client.
pub(super) const CLIENT: u32 = trespassing::CLIENT + 1;

impl World {
    /// Chooses the client's next submission. Returns false while the cell has older rules, which promise less.
    pub(super) fn probe(&mut self) -> bool {
        let has_rules = self.oracle.state.rules() == self.options.mutations.rules_max();
        if has_rules && !self.clients[CLIENT as usize].has_script() {
            self.clients[CLIENT as usize]
                .set_script(vec![probes::submission(&mut self.probe_random)]);
        }
        has_rules
    }

    /// Kills all other jobs, so that every probe fits.
    pub(super) fn make_room_for_probes(&mut self) {
        let living = self.oracle.state.jobs().filter(|(_, job)| job.ended.is_none());
        let others = living.filter(|(_, job)| Probe::of(job.name()).is_none());
        let kills = others.map(|(_, job)| Op::Kill { job: job.name().to_owned(), indexes: None });
        self.clients[0].set_script(kills.collect());
        self.push(100, Event::Client { client: 0, what: ToClient::Think });
    }

    pub(super) fn unfinished_probe(&mut self) -> Option<String> {
        let (_, job) = self
            .oracle
            .state
            .jobs()
            .find(|(_, job)| job.ended.is_none() && Probe::of(job.name()).is_some())?;
        Some(format!("{} fits, but does not end: {:?}", job.name(), job.tasks))
    }
}
