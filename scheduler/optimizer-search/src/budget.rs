//! Limits for a search: as work, which gives the same result everywhere, or as time.

use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Limit for a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Budget {
    /// Maximum number of steps. The result is the same on every machine and any number of threads.
    Steps(u64),
    /// Maximum wall time.
    Time(Duration),
}

impl Budget {
    /// No search: greedy's plan stands.
    pub const ZERO: Self = Self::Steps(0);

    /// Returns whether the budget allows no search.
    #[must_use]
    pub fn is_zero(self) -> bool {
        matches!(self, Self::Steps(0) | Self::Time(Duration::ZERO))
    }

    /// Starts a meter for this budget.
    #[must_use]
    #[expect(
        clippy::disallowed_methods,
        reason = "under a budget of steps the time decides nothing"
    )]
    pub fn start(self) -> Meter {
        Meter { budget: self, steps: 0, began: Instant::now(), monitor: None }
    }
}

impl std::fmt::Display for Budget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Steps(steps) => write!(f, "{steps} steps"),
            Self::Time(time) => write!(f, "{} ms", time.as_millis()),
        }
    }
}

impl FromStr for Budget {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
        let (number, unit) = text.split_at(digits);
        let wrong =
            || format!("{text:?} is not a budget; use for example 10s, 500ms, 20000steps or 0");
        let number: u64 = number.parse().map_err(|_| wrong())?;
        match unit.trim() {
            "s" => Ok(Self::Time(Duration::from_secs(number))),
            "ms" => Ok(Self::Time(Duration::from_millis(number))),
            "steps" => Ok(Self::Steps(number)),
            "" if number == 0 => Ok(Self::ZERO),
            _ => Err(wrong()),
        }
    }
}

/// What searches share with the program around them.
#[derive(Debug, Default)]
pub struct Monitor {
    /// Ends every search as if its budget were spent.
    pub is_stopped: Arc<AtomicBool>,
    /// Steps of all searches together.
    pub steps: AtomicU64,
    /// The latest best result of a search, in its own unit; 0 before the first.
    pub best: AtomicU64,
}

/// Steps and time spent from a budget.
#[derive(Clone, Copy, Debug)]
pub struct Meter {
    budget: Budget,
    steps: u64,
    began: Instant,
    monitor: Option<&'static Monitor>,
}

impl Meter {
    /// Lets a monitor follow the search, and stop it.
    #[must_use]
    pub fn monitored(self, monitor: &'static Monitor) -> Self {
        Self { monitor: Some(monitor), ..self }
    }

    /// Counts a step if the budget allows one more; returns whether it does.
    pub fn step(&mut self) -> bool {
        self.spend(1)
    }

    /// Counts work of several steps if the budget allows all of them; returns whether it does.
    pub fn spend(&mut self, steps: u64) -> bool {
        let may = !self.is_cut_off()
            && !matches!(self.budget, Budget::Steps(most) if most - self.steps < steps);
        if may {
            self.steps += steps;
            self.monitor.map(|it| it.steps.fetch_add(steps, Ordering::Relaxed));
        }
        may
    }

    /// Returns whether even a step that has begun has to end: the time is over, or the search was stopped.
    #[must_use]
    pub fn is_cut_off(&self) -> bool {
        self.monitor.is_some_and(|it| it.is_stopped.load(Ordering::Relaxed))
            || self.time_left() == Some(Duration::ZERO)
    }

    /// Tells the monitor of a better result.
    pub fn report(&self, best: usize) {
        if let Some(monitor) = self.monitor {
            monitor.best.store(best as u64, Ordering::Relaxed);
        }
    }

    /// Returns the number of steps taken.
    #[must_use]
    pub fn steps(&self) -> u64 {
        self.steps
    }

    /// Returns the time left; `None` if the budget is limited by steps.
    #[must_use]
    pub fn time_left(&self) -> Option<Duration> {
        match self.budget {
            Budget::Steps(_) => None,
            Budget::Time(most) => Some(most.saturating_sub(self.began.elapsed())),
        }
    }

    /// Returns the time since the start.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budgets_are_read_with_their_units() {
        assert_eq!("10s".parse(), Ok(Budget::Time(Duration::from_secs(10))));
        assert_eq!("500 ms".parse(), Ok(Budget::Time(Duration::from_millis(500))));
        assert_eq!("20steps".parse(), Ok(Budget::Steps(20)));
        assert_eq!("0".parse(), Ok(Budget::ZERO));
        for wrong in ["", "10", "-1s", "1.5s", "1h", "s"] {
            assert!(wrong.parse::<Budget>().unwrap_err().contains("is not a budget"), "{wrong}");
        }
    }

    #[test]
    fn a_meter_counts_no_step_beyond_its_budget() {
        let mut meter = Budget::Steps(2).start();
        assert_eq!([meter.step(), meter.step(), meter.step()], [true, true, false]);
        assert_eq!(meter.steps(), 2);
        assert!(!Budget::Time(Duration::ZERO).start().step());
    }
}
