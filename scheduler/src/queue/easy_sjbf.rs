//! EASY backfilling that tries the shortest jobs first. Source: Tsafrir, Etsion and Feitelson (IEEE TPDS 18, 2007).

use super::backfill::Order;
use super::{Discipline, Named, Round};

pub(super) const NAMED: Named = Named {
    name: "easy-sjbf",
    about: "EASY backfilling that tries the shortest jobs first",
    reads_times: true,
    make: |_| Box::new(EasySjbf),
};

#[derive(Debug)]
struct EasySjbf;

impl Discipline for EasySjbf {
    fn schedule(&mut self, round: &mut Round<'_, '_, '_>) {
        if round.start_in_order().is_some() {
            round.protect_first();
            let requested = |round: &Round<'_, '_, '_>, job| {
                round.ticket(job).left_ms.unwrap_or(u64::MAX) as f64
            };
            round.backfill_in(Order::ByJob(&requested));
        }
    }
}
