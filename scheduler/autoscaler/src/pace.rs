//! How fast the number of tasks follows what was proposed: windows against swinging, and rules against haste.

/// Something that happened this many milliseconds ago.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Aged {
    /// Age in milliseconds.
    pub age_ms: u64,
    /// Number of tasks: proposed, added or removed.
    pub count: u32,
}

/// Fewest and most tasks of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// Fewest tasks.
    pub least: u32,
    /// Most tasks.
    pub most: u32,
}

/// Largest change within a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The change.
    pub step: Step,
    /// The time, in milliseconds.
    pub period_ms: u64,
}

/// Size of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Number of tasks.
    Tasks(u32),
    /// Share of the tasks at the beginning of the period, in percent.
    Percent(u32),
}

/// Choice among several rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Select {
    /// The one that allows the greatest change.
    Most,
    /// The one that allows the least change.
    Least,
    /// None: the number does not change in this direction.
    Never,
}

/// Rules for one direction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pace {
    /// The choice among the rules.
    pub select: Select,
    /// The rules.
    pub rules: Vec<Rule>,
}

impl Pace {
    /// Returns the usual rules for more tasks: four, or as many as there are, in 15 seconds.
    #[must_use]
    pub fn up() -> Self {
        let rules = [Step::Tasks(4), Step::Percent(100)];
        let rule = |step| Rule { step, period_ms: 15_000 };
        Self { select: Select::Most, rules: rules.map(rule).to_vec() }
    }

    /// Returns the usual rule for fewer tasks: there is no limit.
    #[must_use]
    pub fn down() -> Self {
        let all = Rule { step: Step::Percent(100), period_ms: 15_000 };
        Self { select: Select::Most, rules: vec![all] }
    }

    /// Returns the number of tasks that these rules allow at the most extreme. `is_up` is their direction.
    #[must_use]
    #[expect(clippy::cast_possible_truncation, reason = "far above any number of tasks")]
    pub fn extreme(&self, is_up: bool, count: u32, added: &[Aged], removed: &[Aged]) -> i64 {
        let within = |changes: &[Aged], period: u64| -> i64 {
            changes.iter().filter(|it| it.age_ms < period).map(|it| i64::from(it.count)).sum()
        };
        let allowed = self.rules.iter().map(|rule| {
            let before =
                i64::from(count) - within(added, rule.period_ms) + within(removed, rule.period_ms);
            match (rule.step, is_up) {
                (Step::Tasks(step), true) => before + i64::from(step),
                (Step::Tasks(step), false) => before - i64::from(step),
                // Rounded up, or one task would never become two.
                (Step::Percent(step), true) => {
                    (before as f64 * (1.0 + f64::from(step) / 100.0)).ceil() as i64
                }
                (Step::Percent(step), false) => {
                    (before as f64 * (1.0 - f64::from(step) / 100.0)) as i64
                }
            }
        });
        let extreme = match (self.select, is_up) {
            (Select::Never, _) => None,
            (Select::Most, true) | (Select::Least, false) => allowed.max(),
            (Select::Least, true) | (Select::Most, false) => allowed.min(),
        };
        extreme.unwrap_or_else(|| i64::from(count))
    }
}

/// Reason why a job does not have as many tasks as proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Held {
    /// None: it has as many.
    Free,
    /// The fewest tasks that it may have.
    Least,
    /// The most tasks that it may have.
    Most,
    /// The rules for more tasks.
    Up,
    /// The rules for fewer tasks.
    Down,
}

/// Returns the number of tasks next to `wanted` that bounds and rules allow. The job has `count` now.
#[must_use]
pub fn limit(
    count: u32,
    wanted: u32,
    bounds: Bounds,
    (up, down): (&Pace, &Pace),
    (added, removed): (&[Aged], &[Aged]),
) -> (u32, Held) {
    let number = |count: i64| u32::try_from(count.max(0)).unwrap_or(u32::MAX);
    if wanted > count {
        let fastest = number(up.extreme(true, count, added, removed)).max(count);
        if wanted > bounds.most.min(fastest) {
            let is_rule = fastest < bounds.most;
            return (bounds.most.min(fastest), if is_rule { Held::Up } else { Held::Most });
        }
    } else if wanted < count {
        let fastest = number(down.extreme(false, count, added, removed)).min(count);
        if wanted < bounds.least.max(fastest) {
            let is_rule = fastest > bounds.least;
            return (bounds.least.max(fastest), if is_rule { Held::Down } else { Held::Least });
        }
    }
    (wanted, Held::Free)
}

/// Returns the number of tasks that the older form of the autoscaler allows, which has one rule for more tasks: at most
/// twice as many, or four.
#[must_use]
pub fn doubled(count: u32, wanted: u32, bounds: Bounds) -> (u32, Held) {
    let fastest = count.saturating_mul(2).max(4);
    if wanted < bounds.least {
        (bounds.least, Held::Least)
    } else if wanted > bounds.most.min(fastest) {
        (bounds.most.min(fastest), if fastest < bounds.most { Held::Up } else { Held::Most })
    } else {
        (wanted, Held::Free)
    }
}

/// Times for which earlier proposals hold the number back, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    /// There are no more tasks than the least that was proposed within this time.
    pub up_ms: u64,
    /// There are no fewer tasks than the most that was proposed within this time.
    pub down_ms: u64,
}

impl Default for Window {
    fn default() -> Self {
        Self { up_ms: 0, down_ms: 300_000 }
    }
}

/// Returns the number of tasks after earlier proposals had their say. The job has `count` now.
#[must_use]
pub fn steady(count: u32, proposed: u32, window: Window, earlier: &[Aged]) -> u32 {
    let within = |ms: u64| earlier.iter().filter(move |it| it.age_ms < ms).map(|it| it.count);
    let least = within(window.up_ms).fold(proposed, u32::min);
    let most = within(window.down_ms).fold(proposed, u32::max);
    count.max(least).min(most)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANY: Bounds = Bounds { least: 1, most: 1000 };

    #[test]
    fn a_number_outside_of_the_bounds_goes_to_them() {
        let go = |count, wanted, least, most| {
            let bounds = Bounds { least, most };
            limit(count, wanted, bounds, (&Pace::up(), &Pace::down()), (&[], &[]))
        };
        assert_eq!(go(12, 12, 1, 10), (12, Held::Free));
        assert_eq!(go(12, 10, 1, 10), (10, Held::Free));
        assert_eq!(go(5, 1, 3, 10), (3, Held::Least));
        assert_eq!(go(5, 50, 3, 11), (10, Held::Up));
        assert_eq!(go(5, 50, 3, 9), (9, Held::Most));
    }

    #[test]
    fn changes_count_within_their_period_alone() {
        let rule = |step| Rule { step, period_ms: 60_000 };
        let pace = Pace {
            select: Select::Least,
            rules: vec![rule(Step::Tasks(5)), rule(Step::Percent(50))],
        };
        let added = [Aged { age_ms: 60_000, count: 7 }, Aged { age_ms: 1_000, count: 2 }];
        // 20 - 2 = 18 tasks a minute ago: 23 by the first rule, 27 by the second.
        let go = |wanted| limit(20, wanted, ANY, (&pace, &pace), (&added, &[]));
        assert_eq!(go(100), (23, Held::Up));
        // 13 by the first rule, 9 by the second.
        assert_eq!(go(1), (13, Held::Down));
        let never = Pace { select: Select::Never, rules: Vec::new() };
        assert_eq!(limit(20, 1, ANY, (&never, &never), (&[], &[])), (20, Held::Down));
    }

    #[test]
    fn fewer_tasks_wait_until_the_last_greater_proposal_is_old() {
        let earlier = |age_ms| [Aged { age_ms, count: 20 }];
        assert_eq!(steady(20, 2, Window::default(), &earlier(299_999)), 20);
        assert_eq!(steady(20, 2, Window::default(), &earlier(300_000)), 2);
        assert_eq!(steady(20, 30, Window::default(), &earlier(0)), 30);
    }
}
