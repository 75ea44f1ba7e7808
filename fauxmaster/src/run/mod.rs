//! The one description of a replay, and the way from it to the engine.
//!
//! In: a [`RunConfig`], which the command line, a study and Python fill. Out: the
//! [`Work`] and the [`replay::Options`] that the engine takes. Every front end goes through the same steps:
//!
//! 1. [`RunConfig::resolve`] fills in the defaults that need only the name of the trace, and refuses what does not go together.
//! 2. [`Run::options`] finds the policy.
//! 3. [`Run::read`] reads the trace.
//! 4. [`Run::prepare`] fills in [the other defaults](Run::settled), and changes the workload as asked.
//!
//! A run that states all its [settings](Run::settings) is the same run. An export has its own defaults.
//!
//! - `config`: the options. `choices` and `values`: their types. `queues`: those of disciplines.
//! - `defaults`: their defaults, which `resolve` fills in. `exported`: those that an export brings. `stored`: those of earlier
//!   releases. `exclusions`: features that do not combine. `refusals`: guesses of readers, and invalid results.
//!   `oversized`: jobs that can never run. `check`: all other refusals.
//! - `settings` and `workload`: what the options mean to the engine and to the trace. `speeds`: those about speeds.
//!   `renting`: those about machines that cost. `usage`: those about usage. `services`: spreading, deployments and failures.

mod check;
pub mod choices;
mod config;
mod defaults;
mod exclusions;
mod exported;
mod oversized;
mod queues;
mod refusals;
mod renting;
mod resolve;

mod services;
mod settings;
mod speeds;
pub(crate) mod stored;
mod usage;
pub mod values;
mod workload;

use std::ops::Deref;
use std::sync::Arc;

use replay::Scenario;
use scheduler::{Accounting, UsageRatio};
use serde_json::Value;
use traces::name::TraceName;

pub use self::check::check_recorded;
use self::choices::CommitName;
pub use self::config::RunConfig;
pub use self::defaults::{Edition, POLICY, SUSPENDING};
pub(crate) use self::exclusions::exclude_order;
pub use self::exclusions::{Feature, exclude, exclusion_table};
pub use self::queues::queues;
pub use self::refusals::Strictness;
pub use self::resolve::is_of_google;
use self::values::TimeArg;
use crate::args::AccountingName;
use crate::kube;
use crate::problems::OfOption;
#[cfg(doc)]
use crate::work::Work;

/// Options that the heading of a report states, or that change no metric.
const IN_HEADING: [&str; 21] = [
    "check-invariants",
    "ignore-settings",
    "trace",
    "lenient",
    "until",
    "policy",
    "seed",
    "start",
    "drain",
    "warm-up",
    "sample-every",
    "offered-load",
    "accounting",
    "usage-ratio",
    "reclaim",
    "queue",
    "oracle",
    "per-processor",
    "no-equivalence",
    "no-cache",
    "no-index",
];

/// A [`RunConfig`] that is resolved and checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    config: RunConfig,
    /// The parsed form of `config.trace`.
    trace_name: Arc<TraceName>,
    /// Whether it has the defaults that depend on the content of the trace.
    is_settled: bool,
}

impl Deref for Run {
    type Target = RunConfig;

    fn deref(&self) -> &RunConfig {
        &self.config
    }
}

impl Run {
    /// Returns a run on the same trace with other resolved options.
    fn with_config(&self, config: RunConfig) -> Self {
        Self { config, trace_name: Arc::clone(&self.trace_name), is_settled: self.is_settled }
    }

    /// Returns the parsed name of the trace.
    #[must_use]
    pub fn trace_name(&self) -> &TraceName {
        &self.trace_name
    }

    /// Returns the same run under another policy, which is not checked.
    #[must_use]
    pub fn with_policy(&self, name: &str) -> Self {
        self.with_config(RunConfig { policy: Some(name.to_owned()), ..self.config.clone() })
    }

    /// Returns the same run with another seed.
    #[must_use]
    pub fn with_seed(&self, seed: u64) -> Self {
        self.with_config(RunConfig { seed, ..self.config.clone() })
    }

    /// Whether the trace's own scheduler takes the place of a policy.
    #[must_use]
    pub fn is_recorded(&self) -> bool {
        self.policy_name() == Scenario::RECORDED
    }

    /// Returns reservation over limit in the bands that have no ratio of their own.
    #[must_use]
    pub fn ratio(&self) -> UsageRatio {
        self.config.usage_ratio.map_or(UsageRatio::GOOGLE_2011_SAMPLE, |it| it.0)
    }

    /// Returns the name of the accounting.
    #[must_use]
    pub fn accounting_name(&self) -> AccountingName {
        self.config.accounting.unwrap_or(AccountingName::Limits)
    }

    pub(crate) fn charge(&self) -> Accounting {
        self.accounting_name().at(self.ratio())
    }

    /// Returns the time at the beginning that counts in no metric.
    #[must_use]
    pub fn warm_up_time(&self) -> TimeArg {
        self.config.warm_up.unwrap_or(defaults::NO_TIME)
    }

    /// Returns all that decides the result beside the trace's files and the program: the key of checkpoints and of
    /// stored runs. It has the content of a policy's configuration file.
    ///
    /// # Errors
    /// If that file cannot be read.
    pub fn key(&self) -> anyhow::Result<Value> {
        // Only the trace tells whether this is the default, and where it is not, it is refused.
        let commit = self.commit.filter(|&it| it != CommitName::Incremental);
        let mut key = RunConfig { commit, ..self.config.clone() }.to_json();
        let file = kube::config::text_of(self.policy_name()).of_option("policy")?;
        key.insert("policy_file".to_owned(), file.into());
        key.extend(self.speeds_sha256()?.map(|it| ("speeds_sha256".to_owned(), it.into())));
        key.extend(self.series_sha256()?.map(|it| ("series_sha256".to_owned(), it.into())));
        Ok(key.into())
    }

    /// Returns every setting as an argument of the command line, except the trace and the seed.
    #[must_use]
    pub fn settings(&self) -> Vec<String> {
        let mut all = self.differences(&serde_json::Map::new());
        // The trace brings the edition of an export again, and with it the order that no command can state.
        all.retain(|(name, value)| {
            !["trace", "seed", "ignore-settings"].contains(&name.as_str())
                && (name != "queue" || value.as_deref() != Some(stored::OWN_ORDER))
        });
        let written = |(name, value)| match value {
            Some(value) => format!("--{name}={value}"),
            None => format!("--{name}"),
        };
        all.into_iter().map(written).collect()
    }

    /// Returns the options that differ from the defaults and that a report's heading does not state, each after a space.
    /// Ask a run that is not [settled](Run::settled).
    #[must_use]
    pub fn changes(&self) -> String {
        self.changes_among(|name| !IN_HEADING.contains(&name))
    }

    pub(crate) fn changes_among(&self, is_wanted: impl Fn(&str) -> bool) -> String {
        let RunConfig { edition, rules, ref trace, .. } = self.config;
        let bare = RunConfig { edition, trace: trace.clone(), ..RunConfig::default() };
        let mut usual = bare.clone().unchecked().config;
        if rules.is_some() {
            let of_rules = RunConfig { rules, ..bare }.unchecked();
            (usual.after_eviction, usual.pass_every) =
                (of_rules.after_eviction, of_rules.pass_every);
        }
        if self.is_recorded() {
            usual = self.unchanged();
        }
        usual.repair_time = Some(defaults::REPAIR_TIME);
        let all =
            self.differences(&usual.to_json()).into_iter().filter(|(name, _)| is_wanted(name));
        all.map(|(name, value)| match value {
            Some(value) if value == "false" => format!(" --{name}={value}"),
            Some(value) => format!(" --{name} {value}"),
            None => format!(" --{name}"),
        })
        .collect()
    }

    /// Returns the assumptions without which the metrics would mislead. `accounting` is that of the report.
    #[must_use]
    pub fn caveats(&self, accounting: &str) -> Vec<&'static str> {
        let is_autoscaled = self.autoscaling().is_some();
        let is_fixed_share = matches!(accounting, "reclaimed" | "right-sized");
        let all = [
            (
                is_autoscaled,
                "Usage is modelled unless the trace records it; modelled memory is steady, so tasks hardly run short.",
            ),
            (
                self.scale.is_some(),
                "A task that takes over load needs no more memory here, so --scale shows the most that it could save.",
            ),
            (
                is_autoscaled && is_fixed_share,
                "Reservations stay a fixed share of limits that are now tight; with --reclaim they follow use.",
            ),
            (
                self.pools(),
                "The jobs request only processors, so the placement policy is not used; add --per-processor to use it.",
            ),
        ];
        all.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect()
    }
}
