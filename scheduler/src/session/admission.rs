//! Tasks that a policy holds back, and when they are offered again.

use std::collections::BTreeMap;

use cell::{JobId, TaskId};
use serde::{Deserialize, Serialize};

use crate::queue::Ticket;
use crate::stage::{Admit, NEVER_MS, Renamed};
use crate::state::snapshot::Snapshot;

/// A task that is not admitted yet.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Held {
    pub task: TaskId,
    pub ticket: Option<Ticket>,
    turn: u64,
    until_ms: u64,
}

#[derive(Debug, Default)]
pub(super) struct Admission {
    held: BTreeMap<TaskId, Held>,
    turn_count: u64,
    /// Since when a plan has held each task back.
    passed_over: BTreeMap<TaskId, u64>,
    retries_at_ms: Option<u64>,
}

/// The same for a pause.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SavedAdmission {
    held: Vec<Held>,
    passed_over: Vec<(TaskId, u64)>,
    retries_at_ms: Option<u64>,
}

impl Admission {
    pub(super) fn save(&self) -> SavedAdmission {
        SavedAdmission {
            held: self.held.values().copied().collect(),
            passed_over: self.passed_over.clone().into_iter().collect(),
            retries_at_ms: self.retries_at_ms,
        }
    }

    pub(super) fn restore(saved: SavedAdmission, renamed: Renamed<'_>) -> Self {
        let held = |it: &Held| renamed(it.task).map(|task| (task, Held { task, ..*it }));
        Self {
            held: saved.held.iter().filter_map(held).collect(),
            turn_count: saved.held.iter().map(|it| it.turn).max().unwrap_or(0),
            passed_over: saved
                .passed_over
                .iter()
                .filter_map(|it| Some((renamed(it.0)?, it.1)))
                .collect(),
            retries_at_ms: saved.retries_at_ms,
        }
    }

    pub(super) fn hold(&mut self, task: TaskId, ticket: Option<Ticket>) {
        self.turn_count += 1;
        self.held.insert(task, Held { task, ticket, turn: self.turn_count, until_ms: 0 });
    }

    pub(super) fn holds(&self, task: TaskId) -> bool {
        self.held.contains_key(&task)
    }

    /// Returns whether the task was held.
    pub(super) fn withdraw(&mut self, task: TaskId) -> bool {
        self.held.remove(&task).is_some()
    }

    /// Asks about the tasks that are due, and returns those that are admitted, the oldest first.
    pub(super) fn release(
        &mut self,
        admit: &dyn Admit,
        snapshot: &Snapshot<'_>,
        now_ms: u64,
    ) -> Vec<Held> {
        let mut due: Vec<Held> = self
            .held
            .values()
            .copied()
            .filter(|it| !(now_ms + 1..NEVER_MS).contains(&it.until_ms))
            .collect();
        due.sort_unstable_by_key(|it| it.turn);
        let times =
            admit.held_until_ms(snapshot, &due.iter().map(|it| it.task).collect::<Vec<_>>());
        let mut of_gang: BTreeMap<JobId, u64> = BTreeMap::new();
        for (held, until_ms) in due.iter_mut().zip(times) {
            held.until_ms = until_ms;
            if held.ticket.is_some_and(|it| it.gang.is_some()) {
                let latest = of_gang.entry(held.task.job).or_default();
                *latest = until_ms.max(*latest);
            }
        }
        due.retain(|held| {
            let until_ms = of_gang.get(&held.task.job).copied().unwrap_or(held.until_ms);
            match until_ms {
                0 => self.held.remove(&held.task),
                _ => self.held.insert(held.task, Held { until_ms, ..*held }),
            };
            until_ms == 0
        });
        due
    }

    /// Notes what a plan or a victim rule has held back. It names no time, so it is asked again every second
    /// for ten seconds, and then with exponential back-off.
    pub(super) fn pass_over(&mut self, tasks: Vec<TaskId>, now_ms: u64) {
        let since = |task| (task, self.passed_over.get(&task).copied().unwrap_or(now_ms));
        self.passed_over = tasks.into_iter().map(since).collect();
        let shortest = self.passed_over.values().max().map(|since| now_ms.saturating_sub(*since));
        self.retries_at_ms = shortest.map(|ms| now_ms + if ms < 10_000 { 1000 } else { ms / 2 });
    }

    /// Asks for another pass, because a start may change the answer for tasks that are held without a time.
    pub(super) fn tasks_started(&mut self, now_ms: u64) {
        if self.held.values().any(|it| it.until_ms >= NEVER_MS) {
            self.retries_at_ms = Some(now_ms);
        }
    }

    pub(super) fn len(&self) -> usize {
        self.held.len()
    }

    pub(super) fn wakes_at_ms(&self) -> Option<u64> {
        self.held
            .values()
            .map(|it| it.until_ms)
            .filter(|&it| it < NEVER_MS)
            .chain(self.retries_at_ms)
            .min()
    }
}
