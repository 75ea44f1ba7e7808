//! The objective of `least-loss`: the weighted resource-time that a decision loses.
//!
//! A task loses time when it waits, when its work is discarded, and while it moves. Each lost second counts by the task's
//! size and by the weight of its priority, and the loss of a decision is the sum over all tasks that it concerns. An eviction
//! discards the victim's work since its last checkpoint, and a victim takes its gang with it. Nobody knows how long a wait will
//! last, so a wait is expected to last as long again as it already has. A task therefore waits until that has cost as much as
//! making room would, which is the classic answer to the ski-rental problem. Two rules limit this patience: production never
//! waits in order to spare a lower band, and no other task does so for longer than two hours.
//!
//! ```text
//! size      the task's charge as a share of the mean machine, for the resource where that share is largest
//! weight    10^band × (1 + place of the priority in its band), with band 0 for free work and a place from 0 to below 1
//! wait      size × weight × (seconds waited + 60)
//! evict     size × weight × (seconds of discarded work + seconds of pause + 60)
//! move      size × weight × (seconds of discarded work + seconds of pause)
//! ```
//!
//! Source for the rule of waiting: Karlin et al., "Competitive snoopy caching" (Algorithmica, 1988).

use std::sync::LazyLock;

use cell::{Band, Priority, TaskId};

use crate::state::snapshot::Snapshot;
use crate::state::stakes::{Patience, Setback, Stake};

/// A second of one band counts as this many seconds of the band below. With a lower factor, less work is lost and the middle
/// bands wait longer. This and the next two constants are our choices.
const BAND_FACTOR: f64 = 10.0;

/// The expected wait of a task that has only begun to wait: one that has just arrived, or a victim.
const FIRST_WAIT_S: f64 = 60.0;

/// The longest wait in which a task below production spares lower priorities.
pub const PATIENCE_MS: u64 = 2 * 3_600_000;

/// The minimum size, so that a task without requests is not free to evict.
const SIZE_MIN: f64 = 1e-4;

/// A loss in weighted seconds of the mean machine.
pub type Loss = f64;

/// The objective for one cell.
#[derive(Clone, Copy, Debug)]
pub struct Objective {
    /// The inverse of the mean machine's CPU, RAM, disk and GPUs; 0 for a resource that no machine states.
    per_unit: [f64; 4],
    /// Whether a task may wait although it could evict. Only an ablation turns this off.
    allows_waiting: bool,
}

impl Objective {
    /// Makes the objective for the machines of a snapshot.
    #[must_use]
    pub fn new(snapshot: &Snapshot<'_>, allows_waiting: bool) -> Self {
        let inverse = |amount: f64| if amount > 0.0 { 1.0 / amount } else { 0.0 };
        Self { per_unit: snapshot.mean_capacity().map(inverse), allows_waiting }
    }

    /// Returns what one lost second of a task costs.
    fn rate(&self, snapshot: &Snapshot<'_>, task: TaskId) -> f64 {
        let amounts = snapshot.charged(task).into_iter().zip(self.per_unit);
        let size =
            amounts.map(|(amount, per_unit)| amount as f64 * per_unit).fold(SIZE_MIN, f64::max);
        size * weight(snapshot.cell.job(task.job).priority)
    }

    /// Returns the expected loss if some tasks go on waiting.
    #[must_use]
    pub fn of_waiting(&self, snapshot: &Snapshot<'_>, tasks: &[TaskId]) -> Loss {
        let of_task = |&task: &TaskId| {
            self.rate(snapshot, task) * (waited_ms(snapshot, task) as f64 / 1000.0 + FIRST_WAIT_S)
        };
        tasks.iter().map(of_task).sum()
    }

    /// Returns the loss of an evicted task, without the rest of its gang.
    #[must_use]
    pub fn of_eviction(&self, snapshot: &Snapshot<'_>, task: TaskId, stake: &Stake) -> Loss {
        self.rate(snapshot, task) * (lost_s(snapshot, stake, stake.eviction) + FIRST_WAIT_S)
    }

    /// Returns the loss of a moved task; `None` if it may not move.
    pub(crate) fn of_move(
        &self,
        snapshot: &Snapshot<'_>,
        task: TaskId,
        stake: &Stake,
    ) -> Option<Loss> {
        Some(self.rate(snapshot, task) * lost_s(snapshot, stake, stake.migration?))
    }

    /// Returns whether a task or a gang may wait in order to spare lower priorities. In a packing, nothing comes of waiting.
    pub(crate) fn patience(&self, snapshot: &Snapshot<'_>, tasks: &[TaskId]) -> Patience {
        let can_wait = self.allows_waiting && snapshot.stakes().is_some();
        if snapshot.cell.job(tasks[0].job).priority.band().is_prod() {
            Patience::Production
        } else if can_wait && tasks.iter().all(|&task| waited_ms(snapshot, task) < PATIENCE_MS) {
            Patience::Patient
        } else {
            Patience::UsedUp
        }
    }

    /// Returns the maximum loss that a task or a gang may cause to lower priorities now.
    pub(crate) fn limit(&self, snapshot: &Snapshot<'_>, tasks: &[TaskId]) -> Loss {
        match self.patience(snapshot, tasks) {
            Patience::Patient => self.of_waiting(snapshot, tasks),
            Patience::Production | Patience::UsedUp => Loss::INFINITY,
        }
    }
}

/// Returns the time at which tasks that have chosen to wait decide again.
pub(crate) fn next_review_ms(snapshot: &Snapshot<'_>) -> u64 {
    let period_ms = snapshot.stakes().map_or(1, |stakes| stakes.review_every_ms());
    (now_ms(snapshot) / period_ms + 1) * period_ms
}

/// Returns the stake of a task. Without an owner that keeps stakes, an eviction discards the run time that the cell states.
#[must_use]
pub fn stake_of(snapshot: &Snapshot<'_>, task: TaskId) -> Stake {
    snapshot.stakes().map_or_else(
        || {
            let pause_ms = snapshot.cell.task(task).ran_seconds.unwrap_or(0).saturating_mul(1000);
            Stake { eviction: Setback { discards_work: false, pause_ms }, ..Stake::default() }
        },
        |stakes| stakes.of(task),
    )
}

pub(crate) fn now_ms(snapshot: &Snapshot<'_>) -> u64 {
    snapshot.stakes().map_or(0, |stakes| stakes.now_ms())
}

fn waited_ms(snapshot: &Snapshot<'_>, task: TaskId) -> u64 {
    stake_of(snapshot, task).waited_ms(now_ms(snapshot))
}

fn lost_s(snapshot: &Snapshot<'_>, stake: &Stake, setback: Setback) -> f64 {
    let discarded_ms = if setback.discards_work { stake.unsaved_ms(now_ms(snapshot)) } else { 0 };
    (discarded_ms as f64 + setback.pause_ms as f64) / 1000.0
}

fn weight(priority: Priority) -> f64 {
    static WEIGHTS: LazyLock<Vec<f64>> = LazyLock::new(|| {
        let all = || (0..=Priority::MAX.get()).filter_map(Priority::new);
        let mut weights = Vec::new();
        let mut of_band = 1.0;
        for band in Band::ALL {
            let count = all().filter(|priority| priority.band() == band).count();
            weights.extend((0..count).map(|place| of_band * (1.0 + place as f64 / count as f64)));
            of_band *= BAND_FACTOR;
        }
        weights
    });
    WEIGHTS[usize::from(priority.get())]
}
