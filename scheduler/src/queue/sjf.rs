//! Shortest job first, without preemption. Jobs without a time limit come last.

use super::{Discipline, Named, Round, Ticket};

pub(super) const NAMED: Named = Named {
    name: "sjf",
    about: "shortest job first, by requested time, without backfilling",
    reads_times: true,
    make: |_| Box::new(Sjf),
};

#[derive(Debug)]
struct Sjf;

impl Discipline for Sjf {
    fn key(&self, ticket: &Ticket) -> u64 {
        ticket.left_ms.unwrap_or(u64::MAX)
    }

    fn schedule(&mut self, round: &mut Round<'_, '_, '_>) {
        if round.start_in_order().is_some() {
            round.block();
        }
    }
}
