//! Replays in which the scheduler's autoscaler sets limits and numbers of tasks.
//!
//! In: the same work twice, and the rules. Out: the report of the autoscaled replay, with its metrics beside those
//! of the work as submitted, which is a second ordinary replay.
//!
//! A scheduler's session borrows its cell, so limits cannot change under it. When they do, the engine pauses, and goes
//! on in a copy of the history that has them.

use scheduler::maintain::{CountRule, LimitRule};
use traces_model::events::Happened;
use traces_model::history::History;

use super::stretches::{Replay, Stretches};
use crate::failure::Failure;
pub use crate::metrics::collectors::efficiency::{Autoscaled, Efficiency};
use crate::options::Options;
use crate::report::Report;
use crate::scenario::Scenario;
use crate::usage::WINDOW_US;
use crate::{Paused, Watch};

/// A rule for the number of tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScaleRule {
    /// Kubernetes' horizontal pod autoscaler, as in a live cell.
    Hpa,
    /// Autopilot's rule: enough tasks for the peak of three days.
    Autopilot,
}

/// A rule for limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LimitsRule {
    /// Autopilot's moving windows, as in a live cell.
    Autopilot,
    /// Kubernetes' vertical pod autoscaler.
    Vpa,
}

/// The rules by which jobs are autoscaled. The default leaves them as submitted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Autoscaling {
    /// Rule for the number of a service's tasks.
    pub scale: Option<ScaleRule>,
    /// Rule for limits.
    pub limits: Option<LimitsRule>,
}

impl Autoscaling {
    /// Time between two measurements, and two decisions.
    pub const EVERY_US: u64 = WINDOW_US;

    pub(crate) fn rules(self) -> (Option<CountRule>, Option<LimitRule>) {
        let count = self.scale.map(|rule| match rule {
            ScaleRule::Hpa => CountRule::Hpa,
            ScaleRule::Autopilot => CountRule::Autopilot,
        });
        let limits = self.limits.map(|rule| match rule {
            LimitsRule::Autopilot => LimitRule::Autopilot,
            LimitsRule::Vpa => LimitRule::Vpa,
        });
        (count, limits)
    }
}

/// Replays two copies of the same work, one under [`Options::autoscaling`] and one as submitted, from the beginning or from
/// a pause. The observer sees the first. With `pauses` it also gets the pauses, each with the [baseline](Paused::baseline) in
/// it. Both copies cover the same time if the observer ends them.
///
/// # Errors
/// As [`crate::replay`].
///
/// # Panics
/// If the work has no stretch, or the copies differ.
pub fn replay_autoscaled(
    [first, second]: [&mut dyn Stretches; 2],
    options: &Options,
    scenario: &Scenario,
    watch: &mut dyn Watch,
    pauses: bool,
    mut paused: Option<Paused>,
) -> Result<Report, Failure> {
    let with = |rules| Options { autoscaling: Some(rules), ..options.clone() };
    let options = [options.autoscaling.unwrap_or_default(), Autoscaling::default()].map(with);
    let mut latest = paused.as_mut().and_then(|it| it.baseline.take());
    let mut plain = Replay::new(second, &options[1], scenario, latest.as_deref().cloned());
    let mut scaled = Replay::new(first, &options[0], scenario, paused);
    let mut baseline = None;
    let (mut report, efficiency) = loop {
        if let Some(ended) = scaled.go_on(None, watch)? {
            break ended;
        }
        if baseline.is_none() && !watch.follows_baseline() {
            baseline = plain.go_on(None, &mut ())?;
        }
        if let Some(paused) = scaled.paused.as_mut().filter(|_| pauses) {
            paused.baseline = plain.paused.clone().map(Box::new).or(latest);
            watch.paused(paused);
            latest = paused.baseline.take();
        }
    };
    // Each drains for as long as it needs.
    let end_us = (!scenario.drains || watch.is_over()).then_some(scaled.now_us);
    let mut follower = Follower(watch.follows_baseline().then_some(watch));
    follower.0.iter_mut().for_each(|watch| watch.baseline_begins());
    let (_, as_submitted) = loop {
        match baseline {
            Some(ended) => break ended,
            None => baseline = plain.go_on(end_us, &mut follower)?,
        }
    };
    report.autoscaling = Some(Autoscaled::of([as_submitted, efficiency]));
    Ok(report)
}

/// Tells an observer of the baseline as much as its policy needs.
struct Follower<'w>(Option<&'w mut dyn Watch>);

impl Watch for Follower<'_> {
    fn happened(&mut self, event: Happened, history: &History) {
        self.0.iter_mut().for_each(|watch| watch.happened(event, history));
    }

    fn passes(&mut self, time_us: u64) {
        self.0.iter_mut().for_each(|watch| watch.passes(time_us));
    }

    fn is_over(&mut self) -> bool {
        self.0.as_mut().is_some_and(|watch| watch.is_over())
    }
}
