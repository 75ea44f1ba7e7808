//! Dominant resource fairness, with weights. A job that does not fit is passed over.
//!
//! Source: Ghodsi et al. (NSDI '11).

use super::backfill::Order;
use super::{Discipline, Named, Queued, Round};

pub(super) const NAMED: Named = Named {
    name: "drf",
    about: "dominant resource fairness: the user with the smallest dominant share goes first",
    reads_times: false,
    make: |_| Box::new(Drf),
};

#[derive(Debug)]
struct Drf;

impl Discipline for Drf {
    fn schedule(&mut self, round: &mut Round<'_, '_, '_>) {
        round.backfill_in(Order::ByUser(&|round, job| round.share(job)));
    }

    fn order(&self, round: &Round<'_, '_, '_>) -> Vec<Queued> {
        round.waiting_by(Round::share)
    }
}
