//! The settings that an export carries: a replay writes its own, and takes those of its trace as defaults.

use anyhow::{Context, ensure};
use clap::builder::TypedValueParser;
use replay::{Options, Scenario};
use scheduler::Policy;
use serde_json::{Map, Value};
use traces::google_2019::settings::ExportSettings;

use super::config::UNSTATED;
use super::stored::OWN_ORDER;
use super::{Edition, Run, RunConfig};
use crate::work::Work;

/// The options about the scheduler and the time that counts. Another value for the first of a group leaves all of that group out.
const GROUPS: [&[&str]; 14] = [
    &["warm_up"],
    &["average_until"],
    &["drain"],
    &["policy", "sample"],
    &[
        "rules",
        "after_eviction",
        "pass_every",
        "grace_period",
        "start_delay",
        "checkpoint_interval",
        "preemption_cost",
    ],
    &["queue"],
    &["oracle"],
    &["preemption"],
    &["accounting", "usage_ratio", "band_ratio", "reclaim"],
    &["decision_time"],
    &["schedulers", "service_decision_time", "commit"],
    &["migrate", "migration_budget"],
    &["gang_rack"],
    &["spread_services"],
];

/// Those that hold for whichever discipline reads them.
const OF_DISCIPLINES: [&str; 3] = ["weights", "half_life", "thresholds"];

/// Options about the scheduler that an export names in a warning instead.
const NOT_CARRIED: [&str; 3] = ["budget", "conflicts", "master-away"];

fn is_carried(name: &str) -> bool {
    GROUPS.iter().any(|it| it.contains(&name)) || OF_DISCIPLINES.contains(&name)
}

/// Any other name is that of a file or a program, which a trace from elsewhere must not make us read or run.
fn is_built_in(policy: &str) -> bool {
    Policy::by_name(policy.trim_end_matches(Options::OPTIMISED)).is_ok_and(|it| !it.is_own())
}

impl Run {
    /// Returns the settings for an export of this replay, which is [settled](Run::settled).
    pub(crate) fn export_settings(&self, work: &Work) -> anyhow::Result<ExportSettings> {
        if self.is_recorded() {
            return Ok(ExportSettings::of(&self.trace)?.unwrap_or(ExportSettings::new(Map::new())));
        }
        let mut options = self.to_json();
        options.retain(|name, value| is_carried(name) && !value.is_null());
        if !self.has_fixed_ratios() {
            options.remove("usage_ratio");
        }
        let mut settings = ExportSettings::new(options);
        if self.edition == Edition::V0_6 {
            settings = settings.of_0_6();
        } else {
            let end_us = work.scenario.averages_end_us;
            settings.arrivals_us = end_us.map(|us| us.saturating_sub(work.recording.begin_us));
        }
        if !is_built_in(self.policy_name()) {
            for &name in GROUPS.into_iter().filter(|group| group.contains(&"policy")).flatten() {
                settings.options.remove(name);
            }
            settings
                .caveats
                .push("its policy was not a built-in one: name it with --policy".to_owned());
        }
        if self.autoscaler.is_some() {
            settings.caveats.push(
                "its machines come and go as they were rented, and their boots are not paid for"
                    .to_owned(),
            );
        }
        if self.has_speeds() {
            settings.caveats.push(
                "its run times are those that its replay's places gave, and not the work"
                    .to_owned(),
            );
        }
        let more = self.changes_among(|name| NOT_CARRIED.contains(&name));
        settings.caveats.extend((!more.is_empty()).then(|| format!("its replay also had{more}")));
        Ok(settings)
    }

    /// Returns the time after which nothing arrives. The tables of an export also have the drain that followed it.
    pub(super) fn arrivals_end_us(&self, work: &Work) -> u64 {
        let settings = ExportSettings::of(&self.trace).ok().flatten();
        let keeps_clock = !work.is_stretched() && self.trace_name.options().from.is_none();
        let stated_us = settings.and_then(|it| it.arrivals_us).filter(|_| keeps_clock);
        work.arrivals_end_us()
            .min(work.recording.begin_us.saturating_add(stated_us.unwrap_or(u64::MAX)))
    }

    /// Returns the names that the trace itself gives weights. They need not have jobs in it.
    pub(super) fn weighted_by_trace(&self) -> Vec<String> {
        let settings = ExportSettings::of(&self.trace).ok().flatten();
        let items =
            settings.iter().filter_map(|it| it.options.get("weights")?.as_array()).flatten();
        items.filter_map(|it| Some(it.as_str()?.rsplit_once('=')?.0.to_owned())).collect()
    }
}

impl RunConfig {
    /// Takes the settings of an export for the options that are not given, as far as they go with those that are.
    ///
    /// # Errors
    /// If the settings are wrong.
    pub fn with_trace_settings(mut self) -> anyhow::Result<Self> {
        if self.ignore_settings {
            return Ok(self);
        }
        self.trace = std::mem::take(&mut self.reading).trace(&self.trace)?;
        let Some(settings) = ExportSettings::of(&self.trace)? else { return Ok(self) };
        let about = format!("{}: {}", self.trace, ExportSettings::FILE);
        self.with_settings(&settings).context(about)
    }

    fn with_settings(mut self, settings: &ExportSettings) -> anyhow::Result<Self> {
        if settings.is_of_0_6() {
            self.edition = Edition::V0_6;
        }
        let theirs = checked(&settings.options, self.edition)?;
        // From here on the options say it all, also in a checkpoint or a manifest.
        self.ignore_settings = true;
        if self.policy_name() == Scenario::RECORDED {
            return Ok(Self { warm_up: self.warm_up.or(theirs.warm_up), ..self });
        }
        self.apply_preset();
        let (given, unstated) = (self.to_json(), UNSTATED.to_json());
        let is_given = |name: &str| given.get(name) != unstated.get(name);
        let singles = OF_DISCIPLINES.iter().map(std::slice::from_ref);
        for group in GROUPS.into_iter().chain(singles) {
            let first = group[0];
            let is_replaced = match first {
                "drain" => !self.may_drain_unasked(),
                "accounting" => group.iter().any(|it| is_given(it)),
                "rules" if is_given(first) => self.has_master_rules() != theirs.has_master_rules(),
                _ => is_given(first) && given.get(first) != theirs.to_json().get(first),
            };
            for &name in group.iter().filter(|it| !is_replaced && !is_given(it)) {
                let Some(value) = settings.options.get(name) else { continue };
                // The default of such a discipline is a part of it.
                if name == "after_eviction"
                    && is_given("queue")
                    && self.suspends()
                    && !theirs.suspends()
                {
                    continue;
                }
                let changed = self.with_option(name, value)?;
                let refusal = changed.refusal();
                if refusal.is_none() || refusal == self.refusal() {
                    self = changed;
                }
            }
        }
        Ok(self)
    }

    fn with_option(&self, name: &str, value: &Value) -> anyhow::Result<Self> {
        let mut all = self.to_json();
        all.insert(name.to_owned(), value.clone());
        serde_json::from_value(all.into()).with_context(|| format!("field `options.{name}`"))
    }

    fn refusal(&self) -> Option<String> {
        let queues: Vec<String> =
            self.queue.iter().flat_map(|it| it.split(',')).map(str::to_owned).collect();
        self.clone().resolve_among(&queues).err().map(|error| format!("{error:#}"))
    }
}

/// Returns the options of an export, if they are right by themselves.
fn checked(options: &Map<String, Value>, edition: Edition) -> anyhow::Result<RunConfig> {
    let mut config = RunConfig { edition, ..RunConfig::default() };
    for (name, value) in options {
        ensure!(is_carried(name), "field `options.{name}`: an export carries no such option");
        config = config.with_option(name, value)?;
    }
    let policy = config.policy_name();
    ensure!(is_built_in(policy), "field `options.policy`: {policy:?} is no built-in policy");
    if let Some(queue) = config.queue.as_deref() {
        let queues = super::queues();
        let mut known = queues.possible_values().into_iter().flatten();
        ensure!(
            known.any(|value| value.get_name() == queue)
                || edition == Edition::V0_6 && queue == OWN_ORDER,
            "field `options.queue`: there is no queue {queue:?}"
        );
    }
    ensure!(config.sample != Some(0), "field `options.sample`: it is at least 1");
    let run = config.clone().unchecked();
    run.queueing()?;
    config.queue.as_ref().map_or_else(|| run.clone(), |name| run.with_queue(name)).check()?;
    Ok(config)
}
