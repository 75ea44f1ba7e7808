//! The one place that chooses the defaults of a replay, for the command line, studies, the benchmark and Python.
//!
//! A default may depend on the trace and on other options, but not on the policy or the front end. Those that follow from the
//! name of the trace are chosen before it is read, and the others afterwards. `stored` has the defaults of earlier releases.

use std::str::FromStr;
use std::time::Duration;

use cell::queue::QueueSettings;
use cell::spec::RunSpec;
use replay::{Options, Scenario};
use scheduler::{Policy, QueueOrder, UsageRatio};
use serde::{Deserialize, Serialize};
use traces::name::TraceName;

use super::RunConfig;
use super::choices::{AfterEvictionName, AveragesEnd, InitialState, Preset, UsageClock};
use super::renting::PowerModelName;
use super::resolve::names_google;
use super::values::{LoadArg, TimeArg};
use crate::args::{AccountingName, RatioArg};
use crate::kube::real;
use crate::work::Work;

/// The policy unless another is named, and the base of a custom policy.
pub const POLICY: &str = "least-loss";

/// The warm-up of a trace that begins with running tasks.
pub(super) const WARM_UP: TimeArg = TimeArg(Duration::from_micros(Options::WARM_UP_US));

pub(super) const NO_TIME: TimeArg = TimeArg(Duration::ZERO);
pub(super) const ONE_SECOND: TimeArg = TimeArg(Duration::from_secs(1));
pub(super) const REPAIR_TIME: TimeArg = TimeArg(Duration::from_hours(1));

/// The offered load of Google's trace. By limits, its own machines are too few, and most waits would be those of overload.
const GOOGLE_2011_LOAD: &str = "0.95";

/// Two ticks of the master: it plans at the tick after an event, and hears of the start at the next.
const MASTER_START_DELAY: TimeArg = TimeArg(Duration::from_millis(100));

/// The default of the Omega paper (EuroSys '13, §4), estimated from Google's scheduler of the time. Schedulers that take
/// no time would never conflict.
const OMEGA_DECISION_TIME: &str = "job=100ms,task=5ms";

/// The values of [`Preset::Google2011`]; `docs/reference/validation.md` has the fit and its errors.
const GOOGLE_2011_POLICY: &str = "borg-hybrid";
const GOOGLE_2011_DECISION_TIME: &str = "job=500ms,task=1ms";
const GOOGLE_2011_RATIO: &str = "cpu=0.86,ram=0.8";

/// The median recorded wait of a task that preempts. The trace does not give its cause; a notice to the victims would fit.
const GOOGLE_2011_GRACE_PERIOD: &str = "30s";

/// The disciplines that suspend jobs by definition.
pub const SUSPENDING: [&str; 3] = ["srtf", "tiresias", "tiresias-nsdi"];

/// The release whose defaults a run has. Only what was stored has an earlier one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Edition {
    /// Release 0.6 and all before it, whose files name no edition.
    #[serde(rename = "0.6")]
    V0_6,
    /// This release.
    #[default]
    #[serde(rename = "0.7")]
    Current,
}

pub(super) fn constant<T: FromStr<Err = anyhow::Error>>(text: &str) -> T {
    text.parse().expect("the constants are well formed")
}

impl RunConfig {
    /// Fills in the defaults that need only the name of the trace.
    pub(super) fn fill_in_by_name(&mut self, trace: &TraceName) {
        if self.edition == Edition::V0_6 {
            self.fill_in_as_0_6(trace);
        }
        let has_default_load = self.has_default_load(trace);
        self.apply_preset();
        if self.policy_name() == Scenario::RECORDED {
            self.follow_recorded_cell(names_google(trace));
        }
        self.policy = Some(self.policy_name().to_owned());
        self.recorded = false;

        let load = has_default_load.then(|| constant(GOOGLE_2011_LOAD));
        self.offered_load.get_or_insert(LoadArg(load));
        let is_empty = names_google(trace) || self.changes_machine_count();
        self.start.get_or_insert(if is_empty {
            InitialState::Empty
        } else {
            InitialState::Recorded
        });
        self.fill_in_accounting(false);
        self.usage_ratio.get_or_insert(RatioArg(UsageRatio::GOOGLE_2011_SAMPLE));

        self.after_eviction = Some(self.after_eviction());
        self.pass_every.get_or_insert(NO_TIME);
        self.preemption_cost.get_or_insert(NO_TIME);
        self.power_model.get_or_insert(PowerModelName::Busier);
        self.fill_in_for_features();
    }

    /// Fills in the values that only one feature reads.
    fn fill_in_for_features(&mut self) {
        let (queue, time) = (QueueSettings::default(), |ms| TimeArg(Duration::from_millis(ms)));
        self.half_life.get_or_insert(time(queue.half_life_ms));
        if self.thresholds.is_empty() {
            self.thresholds = queue.thresholds_ms.into_iter().map(time).collect();
        }
        if self.has_master_rules() {
            let grace_ms = u64::from(RunSpec::default().grace_seconds) * 1000;
            self.grace_period.get_or_insert(time(grace_ms));
            self.start_delay.get_or_insert(MASTER_START_DELAY);
        }
        if self.schedulers.is_some() {
            self.decision_time.get_or_insert(constant(OMEGA_DECISION_TIME));
        }
        if self.machine_mtbf.or(self.rack_mtbf).is_some() {
            self.repair_time.get_or_insert(REPAIR_TIME);
        }
    }

    /// Fills in the other defaults. `policy` matters only if it has a queue of its own.
    pub(super) fn fill_in_by_content(&mut self, trace: &TraceName, work: &Work, policy: &Policy) {
        let (traits, survey) = (trace.traits(), work.survey());
        let begins_empty = traits.is_job_log || !work.recording.totals().has_initial_tasks;
        // A recording begins with the real state of its cluster.
        let needs_no_warm_up = begins_empty || traits.is_kube_recording;
        self.warm_up.get_or_insert(if needs_no_warm_up { NO_TIME } else { WARM_UP });

        // Without a drain, a worse policy would lose its longest waits. The other traces are windows of a running cell.
        let is_window = names_google(trace)
            || traits.is_google_2019
            || traits.is_kube_recording
            || work.is_generated();
        let changes_clock = self.offered_load().is_some() && work.scales_arrivals();
        // Services would run on for as long as the whole trace lasts.
        let cuts_services =
            trace.options().length.is_some() && survey.batch_count < survey.task_count;
        let drains = !is_window && !cuts_services && self.may_drain_unasked() || changes_clock;
        self.drain.get_or_insert(drains);

        let (begin_us, end_us) = work.window_until_us(self.until.map(TimeArg::micros));
        let arrivals_us = work.arrivals_end_us().saturating_sub(begin_us);
        let is_batch =
            !is_window && arrivals_us < survey.mean_run_us(end_us.saturating_sub(begin_us));
        self.average_until.get_or_insert(if is_batch {
            AveragesEnd::End
        } else {
            AveragesEnd::Arrivals
        });

        let has_curves = work.recording.usage.as_ref().is_some_and(|usage| usage.has_curves());
        let has_batch_usage = has_curves && survey.batch_count > 0;
        self.usage_clock.get_or_insert(if has_batch_usage {
            UsageClock::Progress
        } else {
            UsageClock::Trace
        });

        // The pods of a recording have their own rules.
        self.spread_services.get_or_insert(survey.has_replicas && !traits.is_kube_recording);

        if self.queue.is_none() && !self.has_own_queue(policy) {
            self.queue = self.discipline_of_log(trace, work).map(str::to_owned);
        }
    }

    /// Returns the discipline of a batch system's log. Any order that skips what does not fit would starve its wide jobs.
    fn discipline_of_log(&self, trace: &TraceName, work: &Work) -> Option<&'static str> {
        let survey = work.survey();
        // With speeds, nobody knows the run time of a job that has no limit.
        if self.has_speeds() && survey.limited_count < survey.task_count {
            return None;
        }
        if trace.traits().is_of_slurm || work.recording.log.slurm.is_some() {
            return Some("slurm");
        }
        (work.recording.gangs && 2 * survey.limited_count > survey.task_count).then_some("easy")
    }

    /// Whether something other than `--queue` decides in which order jobs are served.
    fn has_own_queue(&self, policy: &Policy) -> bool {
        self.has_master_rules()
            || self.schedulers.is_some()
            || self.policy_name() == Scenario::RECORDED
            || real::is_named(policy.name())
            || policy.queue != QueueOrder::Fifo
            || policy.hooks().is_some_and(|hooks| hooks.first_of(&["order", "schedule"]).is_some())
    }

    /// Whether no option gives the replay an end of its own.
    pub(super) fn may_drain_unasked(&self) -> bool {
        self.until.is_none() && self.autoscaling().is_none() && self.fewest_machines.is_none()
    }

    /// Whether the trace is Google's own, and no option chooses the start, the accounting, the machines or the load.
    fn has_default_load(&self, trace: &TraceName) -> bool {
        let (traits, reading) = (trace.traits(), trace.options());
        let chooses_machines = !reading.cluster.is_empty()
            || reading.catalogue.is_some()
            || self.autoscaler.is_some()
            || self.fewest_machines.is_some();
        traits.is_google_2011
            && !traits.has_workload_file
            && self.policy_name() != Scenario::RECORDED
            && self.start.is_none()
            && self.accounting.is_none()
            && !self.asks_for_reclamation()
            && !chooses_machines
            && self.load.is_none()
            && self.autoscaling().is_none()
    }

    fn changes_machine_count(&self) -> bool {
        self.offered_load().is_some() || self.fewest_machines.is_some()
    }

    fn asks_for_reclamation(&self) -> bool {
        self.usage_ratio.is_some()
            || !self.band_ratio.is_empty()
            || self.preset.is_some()
            || self.reclaim.is_some()
    }

    pub(super) fn fill_in_accounting(&mut self, is_reclaimed: bool) {
        self.accounting.get_or_insert(match is_reclaimed || self.asks_for_reclamation() {
            true => AccountingName::Reclaimed,
            false => AccountingName::Limits,
        });
    }

    /// Takes the values that describe a recorded cell, and not an experiment on its workload.
    fn follow_recorded_cell(&mut self, is_reclaimed: bool) {
        self.fill_in_accounting(is_reclaimed);
        if !self.changes_machine_count() {
            self.start.get_or_insert(InitialState::Recorded);
        }
        if !self.has_master_rules() {
            self.pass_every.get_or_insert(ONE_SECOND);
            if self.checkpoint_interval.is_none() {
                self.after_eviction.get_or_insert(AfterEvictionName::Continue);
            }
        }
        self.spread_services.get_or_insert(false);
    }

    pub(super) fn apply_preset(&mut self) {
        let Some(Preset::Google2011) = self.preset.take() else { return };
        self.follow_recorded_cell(true);
        self.policy.get_or_insert_with(|| GOOGLE_2011_POLICY.to_owned());
        if self.schedulers.is_none() && !self.has_master_rules() {
            self.queue.get_or_insert_with(|| "round-robin".to_owned());
        }
        self.decision_time.get_or_insert(constant(GOOGLE_2011_DECISION_TIME));
        self.spread = true;
        self.grace_period.get_or_insert(constant(GOOGLE_2011_GRACE_PERIOD));
        if self.takes_band_ratios() {
            self.usage_ratio.get_or_insert(constant(GOOGLE_2011_RATIO));
        }
    }

    pub(crate) fn after_eviction(&self) -> AfterEvictionName {
        let has_cost = self.preemption_cost.is_some_and(|cost| cost != NO_TIME);
        let restarts_anyway = self.has_master_rules()
            || self.checkpoint_interval.is_some()
            || self.is_kube_recording();
        self.after_eviction.unwrap_or(match (self.suspends() || has_cost) && !restarts_anyway {
            true => AfterEvictionName::Suspend,
            false => AfterEvictionName::Restart,
        })
    }

    /// Whether the discipline suspends jobs.
    pub(crate) fn suspends(&self) -> bool {
        self.queue.as_deref().is_some_and(|name| SUSPENDING.contains(&name))
    }
}
