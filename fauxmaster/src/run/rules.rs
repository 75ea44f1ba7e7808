//! The defaults that `--rules` decides, and those that only an export changes.

use std::time::Duration;

use cell::queue::QueueSettings;
use cell::spec::RunSpec;
use replay::Options;

use super::RunConfig;
use super::choices::{AfterEvictionName, RulesName};
use super::config::{DEFAULT, UNSTATED};
use super::values::TimeArg;

const NO_TIME: TimeArg = TimeArg(Duration::ZERO);

/// Two ticks of the master: it plans at the tick after an event, and hears of the start at the next.
const MASTER_START_DELAY: TimeArg = TimeArg(Duration::from_millis(100));

impl RunConfig {
    pub(crate) fn has_master_rules(&self) -> bool {
        matches!(self.rules, Some(RulesName::Master | RulesName::Master6))
    }

    /// Returns the value of `--queue`.
    #[must_use]
    pub fn queue(&self) -> &str {
        self.queue.as_deref().unwrap_or("policy")
    }

    pub(crate) fn after_eviction(&self) -> AfterEvictionName {
        self.after_eviction.unwrap_or(
            match self.has_master_rules()
                || self.checkpoint_interval.is_some()
                || self.is_kube_recording()
            {
                true => AfterEvictionName::Restart,
                false => AfterEvictionName::Continue,
            },
        )
    }

    pub(crate) fn pass_every(&self) -> TimeArg {
        let us = if self.has_master_rules() { 0 } else { Options::PASS_EVERY_US };
        self.pass_every.unwrap_or(TimeArg(Duration::from_micros(us)))
    }

    pub(super) fn with_defaults_of_rules(mut self) -> Self {
        let (queue, time) = (QueueSettings::default(), |ms| TimeArg(Duration::from_millis(ms)));
        self.queue = Some(self.queue().to_owned());
        (self.after_eviction, self.pass_every) =
            (Some(self.after_eviction()), Some(self.pass_every()));
        self.preemption_cost.get_or_insert(NO_TIME);
        self.half_life.get_or_insert(time(queue.half_life_ms));
        if self.thresholds.is_empty() {
            self.thresholds = queue.thresholds_ms.into_iter().map(time).collect();
        }
        if self.has_master_rules() {
            self.grace_period
                .get_or_insert(time(u64::from(RunSpec::default().grace_seconds) * 1000));
            self.start_delay.get_or_insert(MASTER_START_DELAY);
        } else {
            self.rules = None;
            self.grace_period.take_if(|it| *it == NO_TIME);
            self.start_delay.take_if(|it| *it == NO_TIME);
        }
        self
    }

    /// Returns the options that need not be written beside this one's `--rules` and trace.
    pub(super) fn baseline(&self) -> Self {
        let of_rules = Self { rules: self.rules, trace: self.trace.clone(), ..UNSTATED.clone() };
        Self {
            after_eviction: Some(of_rules.after_eviction()),
            pass_every: Some(of_rules.pass_every()),
            ..DEFAULT.clone()
        }
    }
}
