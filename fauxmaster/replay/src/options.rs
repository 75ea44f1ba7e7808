//! The options of a replay.

use cell::live::estimate::Estimator;
use scheduler::{Accounting, PassOptions, Policy, QueueOrder, Speed};

use crate::Autoscaling;
use crate::records::EndCause;

/// Effect of an eviction on the work of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterEviction {
    /// The task goes on where it was, as if it had saved its state at every moment.
    Continue,
    /// The task begins its act anew.
    Restart,
    /// A preempted task goes on, and any other begins anew.
    Suspend,
}

impl AfterEviction {
    /// Whether a task that is evicted for this cause loses its progress.
    pub(crate) fn restarts(self, cause: EndCause) -> bool {
        match self {
            Self::Continue => false,
            Self::Restart => cause.is_eviction(),
            Self::Suspend => cause.is_eviction() && !cause.is_preemption(),
        }
    }
}

/// Treatment of tasks that never ran in the recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NeverRan {
    /// Tasks are counted, but not offered to the policy: often something that the trace does not show
    /// held them back.
    Hold,
    /// Tasks are offered to the policy, and run for as long as tasks like them.
    Offer,
}

/// Pauses of tasks that fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackOff {
    /// Pause after the first failure, doubled with each further one.
    pub first_us: u64,
    /// Longest pause. A run that is longer makes earlier failures forgotten.
    pub max_us: u64,
}

impl BackOff {
    /// Returns the pause after this many failures in a row.
    pub(crate) fn after(self, failure_count: u32) -> u64 {
        let doublings = failure_count.saturating_sub(1).min(40);
        self.first_us.saturating_mul(1 << doublings).min(self.max_us)
    }
}

/// Times at which nobody schedules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Away {
    /// Duration of each.
    pub for_us: u64,
    /// Time from the beginning of one to that of the next, more than `for_us`.
    pub every_us: u64,
}

impl Away {
    /// Returns the first time from this one on at which the master is there. Both count from the beginning, when it is.
    fn end_at(self, us: u64) -> u64 {
        if us < self.every_us { us } else { us.max(us - us % self.every_us + self.for_us) }
    }
}

/// The options of a replay.
#[derive(Clone, Debug)]
pub struct Options {
    /// The policy.
    pub policy: Policy,
    /// Maximum number of trials by which the optimiser improves each pass; `None`: the policy decides alone.
    pub search_steps: Option<u64>,
    /// The resources that a task is charged for.
    pub accounting: Accounting,
    /// The order of the queue inside a priority.
    pub queue: QueueOrder,
    /// Seed of everything random.
    pub seed: u64,
    /// Switches for the scheduler's optimisations.
    pub speed: Speed,
    /// Time between two scheduling passes; 0 for a pass after each event.
    pub pass_every_us: u64,
    /// Effect of an eviction on the work of a task.
    pub after_eviction: AfterEviction,
    /// Treatment of tasks that never ran in the recording.
    pub never_ran: NeverRan,
    /// Pauses of tasks that fail, beyond the recorded ones.
    pub back_off: Option<BackOff>,
    /// How reservations follow the tasks' usage. The accounting has to be [`Accounting::Recorded`].
    /// `None`: they are what the accounting says.
    pub reclaim: Option<Estimator>,
    /// Rules of the autoscaler, for [`crate::replay_autoscaled`]. `None` for any other replay.
    pub autoscaling: Option<Autoscaling>,
    /// Whether there is always room: every task gets a place in the next pass, and no policy takes
    /// part.
    pub is_unlimited: bool,
    /// Times at which nobody schedules.
    pub away: Option<Away>,
    /// Time at the beginning that counts in no figure except the samples.
    pub warm_up_us: u64,
    /// Time between two samples, at least 1 s.
    pub sample_every_us: u64,
}

impl Options {
    /// Time between two passes of [`Options::new`].
    pub const PASS_EVERY_US: u64 = 1_000_000;
    /// Warm-up unless told otherwise. Our guess: the recorded state is that of another scheduler.
    pub const WARM_UP_US: u64 = 3_600_000_000;
    /// Time between two samples unless told otherwise.
    pub const SAMPLE_EVERY_US: u64 = 3_600_000_000;

    /// End of the name of a policy that the optimiser improves.
    pub const OPTIMISED: &str = "+optimizer";
    /// Maximum number of the optimiser's trials in a pass unless told otherwise.
    pub const SEARCH_STEPS: u64 = 2000;

    /// Returns options for a policy and an accounting, on which tests and inner replays build. Users get the defaults of
    /// `fauxmaster::run`.
    #[must_use]
    pub fn new(policy: Policy, accounting: Accounting) -> Self {
        Self {
            queue: policy.queue,
            policy,
            search_steps: None,
            accounting,
            seed: 1,
            speed: Speed::default(),
            pass_every_us: Self::PASS_EVERY_US,
            after_eviction: AfterEviction::Continue,
            never_ran: NeverRan::Hold,
            back_off: None,
            reclaim: None,
            autoscaling: None,
            is_unlimited: false,
            away: None,
            warm_up_us: Self::WARM_UP_US,
            sample_every_us: Self::SAMPLE_EVERY_US,
        }
    }

    /// Returns the name of the policy, which says whether the optimiser improves it.
    #[must_use]
    pub fn name(&self) -> String {
        format!("{}{}", self.policy.name(), self.search_steps.map_or("", |_| Self::OPTIMISED))
    }

    /// Returns the options of the scheduler's passes in one replay, which share the policy's state.
    pub(crate) fn of_passes<'a>(&self) -> PassOptions<'a> {
        PassOptions {
            policy: self.policy.for_run().into_owned(),
            queue: self.queue,
            seed: self.seed,
            speed: self.speed,
            pending_limit: None,
        }
    }

    /// Returns the first time at or after `now_us` at which Omega's schedulers get a snapshot and can commit.
    pub(crate) fn commit_at(&self, begin_us: u64, now_us: u64) -> u64 {
        self.away.map_or(now_us, |away| begin_us + away.end_at(now_us - begin_us))
    }

    /// Returns the time of the first pass at or after `now_us`; `u64::MAX` if the master is never
    /// there when a pass is due.
    pub(crate) fn pass_at(&self, begin_us: u64, now_us: u64) -> u64 {
        let on_grid = |since: u64| match self.pass_every_us {
            0 => since,
            every => since.div_ceil(every) * every,
        };
        let at = on_grid(now_us - begin_us);
        let Some(away) = self.away else { return begin_us + at };
        let back = on_grid(away.end_at(at));
        if away.end_at(back) > back { u64::MAX } else { begin_us + back }
    }
}

#[cfg(test)]
mod tests {
    use scheduler::{Accounting, Policy};

    use super::*;

    #[test]
    fn passes_are_on_a_grid_and_never_while_the_master_is_away() {
        let policy = Policy::by_name("best-fit").unwrap();
        let mut options = Options { pass_every_us: 10, ..Options::new(policy, Accounting::Limits) };
        let check = |options: &Options, now, expected| {
            assert_eq!(options.pass_at(5, now), expected, "{now}");
        };
        check(&options, 5, 5);
        check(&options, 6, 15);
        check(&options, 15, 15);
        options.away = Some(Away { for_us: 25, every_us: 100 });
        check(&options, 6, 15); // the first time away begins at 105
        check(&options, 96, 135);
        check(&options, 136, 145);
        check(&options, 205, 235);
        options.pass_every_us = 0;
        check(&options, 106, 130);
    }
}
