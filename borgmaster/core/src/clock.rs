//! The cell's time, as its leader tells it.
//!
//! Each log entry holds the time at which it was decided, and later entries are never earlier. A
//! leader's machine may have a clock that is behind the log, because an earlier leader's clock was
//! ahead or because its own was set back. The leader cannot wait for it to catch up: back-offs and
//! deadlines would stand still. So the cell's time goes on from the log's, slightly slower than the
//! machine's clock, until that has caught up.
//!
//! The cell's time does follow a clock that jumps ahead. So whatever can end a task, such as the silence of a machine or a
//! time limit, is measured by the leader's *steady time*, which leaves jumps out.

use cell::live::Timestamp;

/// While the cell's time is ahead of the machine's clock, it loses one millisecond in each
/// `SLOWED_BY`.
const SLOWED_BY: u64 = 10;

/// Longest step of a lagging clock that counts as time passed, in milliseconds. Anything beyond it
/// is a correction of the clock.
const STEP_MS_MAX: u64 = 5_000;

/// Longest step that counts for the steady time, in milliseconds. A leader reads its clock at every tick, so a longer step
/// means that the clock has jumped, or that the leader was frozen and could not have heard any machine.
const STEADY_STEP_MS_MAX: u64 = 1_000;

/// Clock of a leader.
#[derive(Debug)]
pub(crate) struct Clock {
    /// Last time read from the machine's clock.
    machine: Timestamp,
    cell: Timestamp,
    /// Milliseconds passed while the cell's time was ahead, not yet slowed; below [`SLOWED_BY`].
    slowed_ms: u64,
    steady_ms: u64,
}

impl Clock {
    /// Creates the clock of a new leader. `logged` is the time of the last entry.
    pub(crate) fn new(machine: Timestamp, logged: Timestamp) -> Self {
        Self { machine, cell: machine.max(logged), slowed_ms: 0, steady_ms: 0 }
    }

    /// Returns the steady time: the milliseconds since the election, without jumps.
    pub(crate) const fn steady_ms(&self) -> u64 {
        self.steady_ms
    }

    /// Returns the cell's time for a time of the machine's clock. It never goes back.
    pub(crate) fn read(&mut self, machine: Timestamp, logged: Timestamp) -> Timestamp {
        let passed_ms = machine.since_ms(self.machine);
        self.machine = machine;
        if passed_ms <= STEADY_STEP_MS_MAX {
            self.steady_ms += passed_ms;
        }
        let mut ahead_ms = self.cell.since_ms(Timestamp(machine.0 - passed_ms));
        if ahead_ms > 0 {
            self.slowed_ms += passed_ms.min(STEP_MS_MAX);
            let lost_ms = self.slowed_ms / SLOWED_BY + passed_ms.saturating_sub(STEP_MS_MAX);
            ahead_ms = ahead_ms.saturating_sub(lost_ms);
            self.slowed_ms %= SLOWED_BY;
        }
        self.cell = machine.plus_ms(ahead_ms).max(logged);
        self.cell
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_is_right_is_followed() {
        let mut clock = Clock::new(Timestamp(1_000), Timestamp(400));
        for at in [1_000, 1_001, 1_100, 9_000] {
            assert_eq!(clock.read(Timestamp(at), Timestamp(900)), Timestamp(at));
        }
    }

    #[test]
    fn time_goes_on_behind_a_clock_that_was_ahead_and_comes_back() {
        let hour = 3_600_000;
        let mut clock = Clock::new(Timestamp(1_000), Timestamp(hour));
        let mut last = Timestamp(hour);
        for ms in 1..=1_000 {
            let now = clock.read(Timestamp(1_000 + ms), Timestamp(hour));
            assert!(now >= last);
            last = now;
        }
        assert_eq!(last, Timestamp(hour + 900), "nine tenths of a second");
        // A jump of many hours counts as a correction of the clock, so the cell's time follows it
        // at once.
        assert_eq!(clock.read(Timestamp(20 * hour), last), Timestamp(20 * hour));
    }

    #[test]
    fn a_clock_that_is_set_back_stops_nothing() {
        let mut clock = Clock::new(Timestamp(100_000), Timestamp(0));
        assert_eq!(clock.read(Timestamp(40_000), Timestamp(0)), Timestamp(100_000));
        assert_eq!(clock.read(Timestamp(41_000), Timestamp(0)), Timestamp(100_900));
        // The clock is corrected, which does not count as a minute passed.
        let now = clock.read(Timestamp(101_500), Timestamp(0));
        assert!((100_900..=106_000).contains(&now.0), "{now:?}");
        assert_eq!(clock.read(Timestamp(120_000), now), Timestamp(120_000));
    }
}
