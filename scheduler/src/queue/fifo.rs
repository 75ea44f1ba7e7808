//! First fit: backfilling without a reservation, under which wide jobs starve.

use super::backfill::Order;
use super::{Discipline, Named, Round};

pub(super) const NAMED: Named = Named {
    name: "fifo",
    about: "first fit: in order of submission, start whatever fits",
    reads_times: false,
    make: |_| Box::new(FirstFit),
};

#[derive(Debug)]
struct FirstFit;

impl Discipline for FirstFit {
    fn schedule(&mut self, round: &mut Round<'_, '_, '_>) {
        round.backfill_in(Order::Queue);
    }
}
