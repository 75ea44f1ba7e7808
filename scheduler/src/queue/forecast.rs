//! Why each job waits, and when it would start if all ran for their requested times and no other came.

use std::collections::BTreeMap;

use cell::TaskId;

use super::Round;
use super::jobs::{JobQueue, Queued};
use crate::stage::{Planner, Step};

/// Number of jobs that get an expected start. Each takes a search through the calendar. Slurm's default is 500 too.
const PLANNED_COUNT_MAX: usize = 500;

/// Why a job waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reason {
    /// It does not: the next pass starts it.
    Starts,
    /// Too little is free.
    Resources,
    /// It fits, but would delay a reservation.
    Reservation,
    /// It fits, but the discipline lets nobody overtake an earlier job.
    Order,
    /// Even empty, the open machines would not hold it.
    TooLarge,
}

/// A waiting job.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Forecast {
    /// Its tasks.
    pub tasks: Vec<TaskId>,
    /// Why it waits.
    pub reason: Reason,
    /// Its expected start; `None` if it depends on a task without a time limit, or the queue is too long.
    pub start_ms: Option<u64>,
    /// Rows that the discipline has reserved for it.
    pub reserved: Vec<usize>,
}

impl JobQueue {
    /// Makes a pass, and then plans all jobs that are left. That spoils the queue.
    pub(crate) fn forecast(mut self, placer: &mut dyn Planner<'_>) -> Vec<Forecast> {
        let (mut steps, mut all, mut planned_count) = (Vec::new(), Vec::new(), 0);
        self.notes_all_failures = true;
        self.visit(placer, &mut steps, |discipline, round| {
            let known = round.steps.len();
            discipline.schedule(round);
            round.settle_protection();
            let started = round.steps[known..].iter().filter_map(|step| match *step {
                Step::Placed { task, .. } => Some(task),
                Step::Evicted { .. } => None,
            });
            let started: Vec<TaskId> = started.collect();
            all.extend(started.chunk_by(|a, b| a.job == b.job).map(|tasks| Forecast {
                tasks: tasks.to_vec(),
                reason: Reason::Starts,
                start_ms: Some(round.now_ms()),
                reserved: Vec::new(),
            }));
            let mut order = discipline.order(round);
            order.retain(|&id| round.is_possible(id));
            let first = all.len();
            all.extend(order.iter().map(|&id| round.explain(id)));
            let mut not_before_ms = Some(0);
            for (forecast, id) in all[first..].iter_mut().zip(order) {
                if forecast.start_ms.is_none() && planned_count < PLANNED_COUNT_MAX {
                    planned_count += 1;
                    let found = not_before_ms.and_then(|it| round.earliest(id, it));
                    forecast.start_ms = round.book(id, found);
                }
                if round.is_blocked {
                    not_before_ms = forecast.start_ms;
                }
            }
        });
        let too_large = self.too_large().map(|it| Forecast {
            tasks: it.tasks.clone(),
            reason: Reason::TooLarge,
            start_ms: None,
            reserved: Vec::new(),
        });
        all.extend(too_large);
        all
    }
}

impl Round<'_, '_, '_> {
    fn explain(&self, id: Queued) -> Forecast {
        let (entry, none) = (self.queue.entry(id), BTreeMap::new());
        let fits = entry.shape.fit(self.snapshot(), entry.tasks[0].job, self.rooms(&none, &none));
        let has_reservations = self.queue.calendar.reserved_rows().next().is_some();
        let reason = match fits {
            None => Reason::Resources,
            Some(_) if has_reservations && !self.is_blocked => Reason::Reservation,
            Some(_) => Reason::Order,
        };
        let mut reserved: Vec<usize> =
            entry.reservation.iter().flat_map(|it| &it.rooms).map(|it| it.0).collect();
        reserved.sort_unstable();
        reserved.dedup();
        Forecast { tasks: entry.tasks.clone(), reason, start_ms: self.reserved_ms(id), reserved }
    }
}
