//! Tiresias' discretised two-dimensional least attained service (2D-LAS).
//!
//! A job's service is its width times the time that it has run. It begins in the first queue, and moves to the next
//! when its service reaches a threshold. Nobody is promoted. Source: Gu et al. (NSDI '19) §3.2.
//!
//! Simulators differ in the order within a queue. In Lucid's (Hu et al., ASPLOS '23) it is that of submission. In
//! Tiresias' own a job joins at the end, and waiting jobs move behind running ones.

use super::{Discipline, Named, Queued, Round};

pub(super) const NAMED: Named = Named {
    name: "tiresias",
    about: "Tiresias: multi-level queues by least attained service, with preemption",
    reads_times: false,
    make: |_| Box::new(Tiresias { is_by_submission: true }),
};

pub(super) const NSDI: Named = Named {
    name: "tiresias-nsdi",
    about: "Tiresias with running jobs first in each queue, as in its authors' simulator",
    reads_times: false,
    make: |_| Box::new(Tiresias { is_by_submission: false }),
};

/// A job's mark holds its queue above this bit, and its position below.
const QUEUE_SHIFT: u32 = 32;

#[derive(Debug)]
struct Tiresias {
    is_by_submission: bool,
}

/// Returns a job's queue, and the running time until it leaves that.
fn queue_of(round: &Round<'_, '_, '_>, job: Queued) -> (u64, Option<u64>) {
    let (ran_ms, width) = (round.ticket(job).ran_ms, round.width(job).max(1));
    let thresholds = round.settings().thresholds_ms.iter();
    let mut lasts = thresholds.map(|it| it.saturating_mul(1000).div_ceil(width));
    let queue = lasts.clone().take_while(|&last_ms| ran_ms >= last_ms).count();
    (queue as u64, lasts.nth(queue).map(|last_ms| last_ms - ran_ms))
}

impl Tiresias {
    fn ranked(&self, round: &Round<'_, '_, '_>) -> Vec<Queued> {
        let mut order = round.all();
        order.sort_by_cached_key(|&job| {
            let (queue, mark) = (queue_of(round, job).0, round.ticket(job).mark);
            let is_new_there = mark.is_none_or(|mark| mark >> QUEUE_SHIFT != queue);
            (queue, (!self.is_by_submission).then(|| (is_new_there, !round.is_running(job), mark)))
        });
        order
    }
}

impl Discipline for Tiresias {
    fn schedule(&mut self, round: &mut Round<'_, '_, '_>) {
        let order = self.ranked(round);
        for (position, &job) in (0..).zip(&order) {
            round.set_mark(job, queue_of(round, job).0 << QUEUE_SHIFT | position);
        }
        round.hand_out(&order);
        let running = round.all().into_iter().filter(|&job| round.is_running(job));
        if let Some(ms) = running.filter_map(|job| queue_of(round, job).1).min() {
            round.wake_at(round.now_ms() + ms);
        }
    }

    fn order(&self, round: &Round<'_, '_, '_>) -> Vec<Queued> {
        self.ranked(round).into_iter().filter(|&job| !round.is_running(job)).collect()
    }
}
