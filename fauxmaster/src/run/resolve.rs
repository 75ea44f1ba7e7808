//! The way from the options as they were given to a run that has all its settings. `defaults` chooses the values.

use std::sync::Arc;

use replay::steady::Steady;
use replay::synthetic::Spec;
use replay::{DecisionTime, Options, Scenario};
use scheduler::Policy;
use traces::name::TraceName;

use super::choices::{CommitName, PreemptionName};
use super::defaults::{Edition, NO_TIME, REPAIR_TIME};
use super::{Run, RunConfig};
use crate::args::AccountingName;
use crate::kube::config::policy_by_name;
use crate::work::Work;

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

impl RunConfig {
    /// Fills in the defaults that need only the name of the trace, and checks what can be checked without the policy and the
    /// trace. Resolving the result again changes nothing.
    ///
    /// # Errors
    /// If the trace's format is not recognised, options exclude each other, or one would have no effect.
    pub fn resolve(self) -> anyhow::Result<Run> {
        self.with_trace_settings()?.resolve_among(&[])
    }

    /// Does the same, without the settings of an export, for a run that takes each of these values of `--queue` in turn.
    ///
    /// # Errors
    /// As [`RunConfig::resolve`].
    pub fn resolve_among(mut self, queues: &[String]) -> anyhow::Result<Run> {
        self.trace = std::mem::take(&mut self.reading).trace(&self.trace)?;
        let mut name = TraceName::new(&self.trace);
        if self.policy_name() == Scenario::RECORDED && name.traits().has_workload_file {
            name = name.with_reading(|reading| reading.tables = true);
            self.trace = name.to_string();
        }
        let run = self.with_defaults(name);
        if queues.is_empty() {
            run.check()?;
        } else {
            run.check_read_by(queues)?;
            queues.iter().try_for_each(|name| run.with_queue(name).check())?;
        }
        Ok(run)
    }

    /// Only fills in those defaults. This is for options that an earlier release has resolved, which may have refused less.
    #[must_use]
    pub fn unchecked(self) -> Run {
        let trace_name = TraceName::new(&self.trace);
        self.with_defaults(trace_name)
    }

    fn with_defaults(mut self, trace_name: TraceName) -> Run {
        self.fill_in_by_name(&trace_name);
        self.drop_neutral_values();
        self.per_processor = self.is_swf() && (self.per_processor || self.needs_processors());
        Run { config: self, trace_name: Arc::new(trace_name), is_settled: false }
    }

    /// Gives options that mean the same one form.
    fn drop_neutral_values(&mut self) {
        if !self.has_master_rules() {
            self.rules = None;
            self.grace_period.take_if(|it| *it == NO_TIME);
            self.start_delay.take_if(|it| *it == NO_TIME);
        }
        if self.schedulers.is_some() {
            self.service_decision_time.take_if(|it| Some(*it) == self.decision_time);
        } else {
            self.decision_time.take_if(|it| DecisionTime::from(*it) == DecisionTime::default());
            self.commit.take_if(|it| *it == CommitName::Incremental);
        }
        if self.outages().is_none() {
            self.repair_time.take_if(|time| *time == REPAIR_TIME);
        }
        self.preemption.take_if(|rule| *rule == PreemptionName::Policy);
        self.cells.take_if(|count| *count == 1);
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

    /// Whether the policy takes a job log off its pool. No built-in policy can choose among processors that are all alike.
    fn chooses_nodes(&self) -> bool {
        let name = self.policy_name();
        match self.edition {
            _ if name == Scenario::RECORDED => false,
            Edition::V0_6 => name != self.edition.policy(),
            Edition::Current => {
                name.ends_with(Options::OPTIMISED)
                    || policy_by_name(name).ok().is_none_or(|policy| policy.is_own())
            }
        }
    }

    /// Whether a resolved option is about the single processors or nodes of a job log.
    fn needs_processors(&self) -> bool {
        self.chooses_nodes()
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
    /// Returns the run with the defaults that depend on the content of the trace, which has been read and not yet changed.
    /// A run that has them stays as it is.
    ///
    /// # Errors
    /// If an option has no effect beside one of these defaults.
    pub fn settled(&self, work: &Work, policy: &Policy) -> anyhow::Result<Self> {
        let mut run = self.clone();
        if !self.is_settled {
            run.config.fill_in_by_content(&self.trace_name, work, policy);
            run.is_settled = true;
            run.check()?;
        }
        Ok(run)
    }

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
