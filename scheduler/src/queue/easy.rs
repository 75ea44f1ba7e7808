//! EASY backfilling. Source: Lifka (JSSPP '95); Mu'alem and Feitelson (IEEE TPDS 12, 2001).

use super::backfill::Order;
use super::{Discipline, Named, Round};

pub(super) const NAMED: Named = Named {
    name: "easy",
    about: "EASY backfilling: a job may start early if it does not delay the first waiting job",
    reads_times: true,
    make: |_| Box::new(Easy),
};

#[derive(Debug)]
struct Easy;

impl Discipline for Easy {
    fn schedule(&mut self, round: &mut Round<'_, '_, '_>) {
        if round.start_in_order().is_some() {
            round.protect_first();
            round.backfill_in(Order::Queue);
        }
    }
}
