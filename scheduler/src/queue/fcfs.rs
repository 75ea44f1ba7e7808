//! First come, first served.

use super::{Discipline, Named, Round};

pub(super) const NAMED: Named = Named {
    name: "fcfs",
    about: "first come, first served, without backfilling",
    reads_times: false,
    make: |_| Box::new(Fcfs),
};

#[derive(Debug)]
struct Fcfs;

impl Discipline for Fcfs {
    fn schedule(&mut self, round: &mut Round<'_, '_, '_>) {
        if round.start_in_order().is_some() {
            round.block();
        }
    }
}
