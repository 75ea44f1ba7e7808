//! Shortest remaining time first. Jobs without a time limit come last.

use super::{Discipline, Named, Round, Ticket};

pub(super) const NAMED: Named = Named {
    name: "srtf",
    about: "shortest remaining time first, with preemption",
    reads_times: true,
    make: |_| Box::new(Srtf),
};

#[derive(Debug)]
struct Srtf;

impl Discipline for Srtf {
    fn key(&self, ticket: &Ticket) -> u64 {
        ticket.left_ms.unwrap_or(u64::MAX)
    }

    fn schedule(&mut self, round: &mut Round<'_, '_, '_>) {
        let mut order = round.all();
        // A tie is no reason to preempt.
        order.sort_by_cached_key(|&job| (self.key(&round.ticket(job)), !round.is_running(job)));
        round.hand_out(&order);
    }
}
