//! Fair share: users in the order of their past usage over their weight, as in Slurm's Fair Tree without accounts.
//! The first job that does not fit is protected as under EASY.

use super::backfill::Order;
use super::{Discipline, Named, Queued, Round};

pub(super) const NAMED: Named = Named {
    name: "fair-share",
    about: "the user with the lowest past usage goes first, with EASY backfilling",
    reads_times: true,
    make: |_| Box::new(FairShare),
};

#[derive(Debug)]
struct FairShare;

impl Discipline for FairShare {
    fn schedule(&mut self, round: &mut Round<'_, '_, '_>) {
        round.backfill_in(Order::ByUserProtecting(&|round, job| round.usage(job)));
    }

    fn order(&self, round: &Round<'_, '_, '_>) -> Vec<Queued> {
        round.waiting_by(Round::usage)
    }
}
