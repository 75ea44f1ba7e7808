//! The defaults that depend on the trace or on other options.

use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use replay::steady::Steady;
use replay::synthetic::Spec;
use replay::{DecisionTime, Options, Scenario};
use scheduler::UsageRatio;
use traces::name::TraceName;

use super::choices::{AveragesEnd, CommitName, PreemptionName, Preset, UsageClock};
use super::config::POLICY;
use super::values::{BandRatioArg, TimeArg};
use super::{Run, RunConfig};
use crate::args::{AccountingName, RatioArg};
use crate::kube::real;

pub(super) const WARM_UP: TimeArg = TimeArg(Duration::from_micros(Options::WARM_UP_US));

/// The default of the Omega paper (EuroSys '13, §4), estimated from Google's scheduler of the time. Schedulers that take
/// no time would never conflict.
const OMEGA_DECISION_TIME: &str = "job=100ms,task=5ms";

/// The values of [`Preset::Google2011`]; `docs/reference/validation.md` has the fit and its errors.
const GOOGLE_2011_DECISION_TIME: &str = "job=500ms,task=1ms";
const GOOGLE_2011_RATIO: &str = "cpu=0.86,ram=0.8";

/// The median recorded wait of a task that preempts. The trace does not give its cause; a notice to the victims would fit.
const GOOGLE_2011_GRACE_PERIOD: &str = "30s";

/// The ratios of the preset in 0.3, with which its checkpoints go on.
const RATIOS_OF_0_3: [&str; 4] = [
    "free:cpu=0.47,ram=0.8",
    "batch:cpu=1,ram=0.8",
    "production:cpu=1,ram=0.8",
    "monitoring:cpu=1,ram=0.8",
];

fn constant<T: FromStr<Err = anyhow::Error>>(text: &str) -> T {
    text.parse().expect("the constants above are well formed")
}

/// Whether a trace is Google's of 2011 or is drawn from it, so that its usage ratios apply.
#[must_use]
pub fn is_of_google(whole: &str) -> bool {
    names_google(&TraceName::new(whole))
}

/// Does the same for a name that is parsed.
pub(super) fn names_google(name: &TraceName) -> bool {
    let trace = name.without_options();
    let from = if trace.starts_with(Steady::PREFIX) {
        trace.parse().ok().map(|steady: Steady| steady.from)
    } else if trace.starts_with(Spec::PREFIX) {
        trace.parse().ok().map(|spec: Spec| spec.from)
    } else {
        None
    };
    from.map_or_else(|| name.traits().is_google_2011, |from| traces::traits(&from).is_google_2011)
}

/// Whether a policy takes a job log off its pool.
fn chooses_nodes(policy: &str) -> bool {
    ![POLICY, Scenario::RECORDED].contains(&policy)
}

impl RunConfig {
    /// Fills in all defaults, and checks what can be checked without the policy and the trace. Resolving the result again
    /// changes nothing.
    ///
    /// # Errors
    /// If the trace's format is not recognised, options exclude each other, or one would have no effect.
    pub fn resolve(self) -> anyhow::Result<Run> {
        let config = self.with_trace_settings(&[])?;
        let policy = config.policy_name().to_owned();
        config.resolve_for(&[policy])
    }

    /// Does the same for a comparison, whose policies all get the same accounting and the same model of the machines.
    /// Returns the run of the first.
    ///
    /// # Errors
    /// As [`RunConfig::resolve`].
    pub fn resolve_for(self, policies: &[String]) -> anyhow::Result<Run> {
        let queue = self.queue().to_owned();
        self.resolve_among(policies, &[queue])
    }

    /// Does the same for each of these policies under each of these values of `--queue`.
    ///
    /// # Errors
    /// As [`RunConfig::resolve`].
    pub fn resolve_among(mut self, policies: &[String], queues: &[String]) -> anyhow::Result<Run> {
        let trace_name = self.name_trace(policies.iter().any(|it| it == Scenario::RECORDED))?;
        let run = self.with_defaults(trace_name, policies);
        run.check_read_by(queues)?;
        queues.iter().try_for_each(|name| run.with_queue(name).check(policies))?;
        Ok(run)
    }

    /// Gives the trace's name its format and its options. A table of jobs begins with an empty cell, so by default it has
    /// no warm-up; and it drains, so that a worse policy does not lose its longest waits.
    pub(crate) fn name_trace(&mut self, is_recorded: bool) -> anyhow::Result<TraceName> {
        self.trace = std::mem::take(&mut self.reading).trace(&self.trace)?;
        let mut name = TraceName::new(&self.trace);
        if is_recorded && name.traits().has_workload_file {
            name = name.with_reading(|reading| reading.tables = true);
            self.trace = name.to_string();
        }
        if name.traits().is_job_table {
            self.warm_up.get_or_insert(TimeArg(Duration::ZERO));
            self.drain |= self.may_drain_unasked(&name);
        }
        Ok(name)
    }

    pub(super) fn may_drain_unasked(&self, trace: &TraceName) -> bool {
        let has_end = self.until.is_some() || trace.options().length.is_some();
        !has_end && self.autoscaling().is_none() && self.fewest_machines.is_none()
    }

    /// Fills in the other defaults, and gives options that mean the same one form. Alone, this is for options that were
    /// resolved by an earlier release, which may have refused less.
    #[must_use]
    pub fn unchecked(self, policies: &[String]) -> Run {
        let trace_name = TraceName::new(&self.trace);
        self.with_defaults(trace_name, policies)
    }

    fn with_defaults(mut self, trace_name: TraceName, policies: &[String]) -> Run {
        (self.policy, self.recorded) = (policies.first().cloned(), false);
        // A recording begins with the real state of its cluster.
        if self.is_kube_recording() {
            self.warm_up.get_or_insert(TimeArg(Duration::ZERO));
        }
        self.warm_up.get_or_insert(WARM_UP);
        self.complete_accounting(&trace_name, policies);
        self.apply_preset();
        self = self.with_defaults_of_rules();
        self.usage_ratio.get_or_insert(RatioArg(UsageRatio::GOOGLE_2011_SAMPLE));
        if self.schedulers.is_some() {
            self.decision_time.get_or_insert(constant(OMEGA_DECISION_TIME));
            self.service_decision_time.take_if(|it| Some(*it) == self.decision_time);
        } else {
            self.decision_time.take_if(|it| DecisionTime::from(*it) == DecisionTime::default());
            self.commit.take_if(|it| *it == CommitName::Incremental);
        }
        self.repair_time.take_if(|time| *time == super::services::REPAIR_TIME);
        self.preemption.take_if(|rule| *rule == PreemptionName::Policy);
        self.average_until.take_if(|end| *end == AveragesEnd::End);
        self.usage_clock.take_if(|clock| *clock == UsageClock::Trace);
        self.cells.take_if(|count| *count == 1);
        let is_needed = self.needs_processors() || policies.iter().any(|it| chooses_nodes(it));
        self.per_processor = self.is_swf() && (self.per_processor || is_needed);
        Run { config: self, trace_name: Arc::new(trace_name) }
    }

    pub(super) fn complete_accounting(&mut self, trace: &TraceName, policies: &[String]) {
        let has_real = policies.iter().any(|it| real::is_named(it));
        let of_trace = match names_google(trace) && !has_real {
            true => AccountingName::Reclaimed,
            false => AccountingName::Limits,
        };
        let is_asked = self.usage_ratio.is_some()
            || !self.band_ratio.is_empty()
            || self.preset.is_some()
            || self.reclaim.is_some();
        self.accounting.get_or_insert(if is_asked { AccountingName::Reclaimed } else { of_trace });
    }

    pub(super) fn apply_preset(&mut self) {
        let Some(Preset::Google2011) = self.preset.take() else { return };
        self.decision_time.get_or_insert(constant(GOOGLE_2011_DECISION_TIME));
        self.spread = true;
        self.grace_period.get_or_insert(constant(GOOGLE_2011_GRACE_PERIOD));
        if self.takes_band_ratios() {
            self.usage_ratio.get_or_insert(constant(GOOGLE_2011_RATIO));
        }
    }

    /// Gives a preset the values that it had in 0.3.
    pub(crate) fn apply_preset_of_0_3(&mut self) {
        if self.preset.is_none() {
            return;
        }
        let given = (self.usage_ratio, self.grace_period);
        self.complete_accounting(&TraceName::new(&self.trace), &[]);
        self.apply_preset();
        (self.usage_ratio, self.grace_period) = given;
        if self.takes_band_ratios() && self.usage_ratio.is_none() {
            for fitted in RATIOS_OF_0_3.map(constant::<BandRatioArg>) {
                if self.band_ratio.iter().all(|it| it.band != fitted.band) {
                    self.band_ratio.push(fitted);
                }
            }
        }
    }

    pub(super) fn takes_band_ratios(&self) -> bool {
        self.accounting == Some(AccountingName::Reclaimed)
            && self.reclaim.is_none()
            && self.autoscaling().is_none()
    }

    pub(crate) fn is_kube_recording(&self) -> bool {
        self.trace.starts_with("kube-history:")
    }

    fn is_swf(&self) -> bool {
        self.trace.starts_with("swf:")
    }

    /// Whether a resolved option is about the single processors or nodes of a job log.
    fn needs_processors(&self) -> bool {
        chooses_nodes(self.policy_name())
            || self.sample.is_some()
            || self.spread
            || self.has_service_options()
            || !self.speeds.is_empty()
            || self.has_master_rules()
            || self.accounting != Some(AccountingName::Limits)
            || self.autoscaling().is_some()
            || self.gang_rack.is_some()
            || self.decision_time.is_some()
            || self.cells.is_some()
            || self.migrate.is_some()
            || self.draw_priorities.is_some()
            || self.fewest_machines.is_some()
    }
}

impl Run {
    /// Whether a job log is read as [one pool](traces::reading::MachineForm::Pooled).
    #[must_use]
    pub fn pools(&self) -> bool {
        self.is_swf() && !self.per_processor
    }

    /// Whether the run is of a job log that cannot be one pool, and so no run that it is compared with may be.
    #[must_use]
    pub fn rules_pool_out(&self) -> bool {
        self.is_swf() && self.needs_processors()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_preset_has_one_ratio_except_for_a_checkpoint_of_0_3() {
        let mut config = RunConfig { preset: Some(Preset::Google2011), ..RunConfig::default() };
        let values = |config: &RunConfig| {
            let run = config.clone().resolve().unwrap();
            (run.ratio().cpu_permille, run.band_ratio.len(), run.grace_period.map(TimeArg::micros))
        };
        assert_eq!(values(&config), (860, 0, Some(30_000_000)));
        config.apply_preset_of_0_3();
        assert_eq!(values(&config), (270, 4, None));
    }
}
