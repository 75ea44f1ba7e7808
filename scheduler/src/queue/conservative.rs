//! Conservative backfilling. Each job gets a reservation when it arrives. After an end, each in turn moves to its
//! earliest gap while all others stay, so that no reservation becomes later.
//!
//! Source: Mu'alem and Feitelson (IEEE TPDS 12, 2001).

use super::{Discipline, Named, Round, Ticket};

pub(super) const NAMED: Named = Named {
    name: "conservative",
    about: "conservative backfilling: a job may start early if it delays no other job",
    reads_times: true,
    make: |_| Box::new(Conservative::default()),
};

#[derive(Debug, Default)]
struct Conservative {
    /// Number of ends so far. A job's mark is that at its last planning.
    end_count: u64,
}

impl Discipline for Conservative {
    fn schedule(&mut self, round: &mut Round<'_, '_, '_>) {
        let now_ms = round.now_ms();
        for job in round.waiting() {
            let is_current = round.ticket(job).mark == Some(self.end_count);
            let kept = round.reserved_ms(job).filter(|&at_ms| is_current && at_ms >= now_ms);
            round.set_mark(job, self.end_count);
            let is_due = kept.or_else(|| round.reserve(job)).is_some_and(|at_ms| at_ms <= now_ms);
            if !(is_due && round.start(job)) {
                round.wake_for(job);
            }
        }
    }

    fn ended(&mut self, _: &Ticket) {
        self.end_count += 1;
    }

    fn save(&self) -> Vec<u64> {
        vec![self.end_count]
    }

    fn restore(&mut self, saved: &[u64]) {
        self.end_count = saved.first().copied().unwrap_or(0);
    }

    fn room_appeared(&mut self) {
        self.end_count += 1;
    }
}
