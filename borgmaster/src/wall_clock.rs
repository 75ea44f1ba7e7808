//! The time that a replica gives to its log: the system's clock, without short-lived jumps ahead.
//!
//! The cell's time never goes back. A clock that is a day ahead for a moment would therefore start cron jobs early, end
//! quota and sessions, and leave the cell's time wrong for days. So a jump ahead counts only once it has lasted.

use cell::live::Timestamp;
use rustix::time::{ClockId, clock_gettime};

/// Smallest change of the system's clock that counts as a jump, in milliseconds.
const JUMP_MS_MIN: u64 = 2_000;

/// Time for which a jump ahead has to last, in milliseconds. Our choice.
const BELIEVE_AFTER_MS: u64 = 60_000;

#[derive(Debug, Default)]
pub(crate) struct WallClock {
    /// The system's time minus the uptime at the last reading, in milliseconds.
    last_offset: Option<i64>,
    /// The offset that is in force.
    believed_offset: i64,
    /// Uptime until which a higher offset is not believed.
    doubted_until_ms: u64,
}

impl WallClock {
    pub(crate) fn now(&mut self) -> Timestamp {
        let uptime =
            std::time::Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default();
        self.read(crate::replica_thread::now(), uptime.as_millis().try_into().unwrap_or(0))
    }

    fn read(&mut self, system: Timestamp, uptime_ms: u64) -> Timestamp {
        let offset = system.0.cast_signed() - uptime_ms.cast_signed();
        let jump_ms = offset - self.last_offset.replace(offset).unwrap_or(offset);
        if jump_ms.unsigned_abs() >= JUMP_MS_MIN {
            let seconds = (jump_ms + 500).div_euclid(1000);
            tracing::warn!(seconds, "the system clock has jumped; time limits are not affected");
            self.doubted_until_ms = uptime_ms + BELIEVE_AFTER_MS;
        }
        if uptime_ms >= self.doubted_until_ms
            || offset < self.believed_offset + JUMP_MS_MIN.cast_signed()
        {
            self.believed_offset = offset;
        }
        Timestamp(uptime_ms.saturating_add_signed(self.believed_offset))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jump_ahead_counts_only_once_it_has_lasted() {
        let mut clock = WallClock::default();
        let mut seconds =
            |system: u64, uptime: u64| clock.read(Timestamp(system * 1000), uptime * 1000).0 / 1000;
        assert_eq!(seconds(1_000, 10), 1_000);
        assert_eq!(seconds(9_001, 11), 1_001);
        assert_eq!(seconds(1_005, 15), 1_005, "the jump is taken back");
        assert_eq!(seconds(9_006, 16), 1_006);
        assert_eq!(seconds(9_065, 75), 1_065);
        assert_eq!(seconds(9_066, 76), 9_066);
        assert_eq!(seconds(20_066, 11_076), 20_066, "a suspended machine's clock has not jumped");
    }
}
