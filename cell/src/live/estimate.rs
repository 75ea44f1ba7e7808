//! The estimate of what a task will use, from what it uses.
//!
//! An estimate starts at the task's limit and stays there for the hold time. Then it decays slowly
//! towards usage plus a margin, and jumps up at once when usage exceeds it. Source: Borg (EuroSys
//! '15) §5.5.

/// Time constant of an estimate's decay, in milliseconds. Our guess; Borg says "slowly".
const DECAY_MS: u64 = 300_000;

/// Smallest decrease of a reservation that is carried out, in thousandths of the task's limit. Every
/// change is replicated, so smaller ones are not worth an entry in the log.
const STEP_PERMILLE: u64 = 50;

/// The settings by which reservations are estimated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Estimator {
    /// Time after the start for which an estimate stays at the limit, in milliseconds.
    pub hold_ms: u64,
    /// Margin above usage, in thousandths of the usage.
    pub margin_permille: u64,
}

impl Estimator {
    /// Returns the next estimate for one resource of a task that has run for `age_ms`. `elapsed_ms`
    /// is the time since the current estimate was made.
    #[must_use]
    pub fn next(self, current: u64, used: u64, limit: u64, age_ms: u64, elapsed_ms: u64) -> u64 {
        if age_ms < self.hold_ms {
            return limit;
        }
        let margin = used.saturating_mul(self.margin_permille) / 1000;
        towards(current, used.saturating_add(margin).min(limit), elapsed_ms)
    }
}

/// Returns whether an estimate is far enough from the reservation in force to change it. Any increase
/// is: the task uses the resources already.
#[must_use]
pub fn is_due(estimate: u64, reservation: u64, limit: u64) -> bool {
    let distance = u128::from(estimate.abs_diff(reservation)) * 1000;
    estimate > reservation
        || distance > 0 && distance >= u128::from(limit) * u128::from(STEP_PERMILLE)
}

/// Chooses the task to evict from a host whose reservations no longer fit: the least important one
/// below production, and of these the youngest. `tasks` are in the order of their placement.
pub fn victim<T>(tasks: impl DoubleEndedIterator<Item = (T, crate::Priority)>) -> Option<T> {
    let evictable = tasks.rev().filter(|(_, priority)| !priority.band().is_prod());
    evictable.min_by_key(|&(_, priority)| priority).map(|(task, _)| task)
}

/// Moves an estimate: up to `wanted` at once, or down by the share `elapsed_ms / DECAY_MS` of the
/// distance.
fn towards(current: u64, wanted: u64, elapsed_ms: u64) -> u64 {
    if wanted >= current {
        return wanted;
    }
    let way = u128::from(current - wanted);
    let made = way * u128::from(elapsed_ms.min(DECAY_MS)) / u128::from(DECAY_MS);
    current - u64::try_from(made).expect("no more than the whole way")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn estimates_jump_up_and_decay_down() {
        assert_eq!(towards(100, 150, 0), 150);
        assert_eq!(towards(100, 40, 0), 100);
        assert_eq!(towards(100, 40, DECAY_MS / 2), 70); // half of the way of 60
        assert_eq!(towards(100, 40, 10 * DECAY_MS), 40);
        let estimator = Estimator { hold_ms: 1000, margin_permille: 100 };
        assert_eq!(estimator.next(500, 100, 500, 999, DECAY_MS), 500);
        assert_eq!(estimator.next(500, 100, 500, 1000, DECAY_MS), 110);
        assert_eq!(estimator.next(110, 490, 500, 1000, 1), 500, "no more than the limit");
    }

    #[test]
    fn increases_and_large_decreases_are_due() {
        assert!(is_due(101, 100, 1000) && !is_due(100, 100, 1000));
        assert!(!is_due(51, 100, 1000) && is_due(50, 100, 1000));
    }
}
