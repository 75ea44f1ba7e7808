//! The defaults and the values of options that stored runs of release 0.6 and earlier rely on. Their files leave out the
//! settings that were defaults.

use clap::builder::ValueParser;
use serde::de::DeserializeOwned;
use traces::name::TraceName;

use super::RunConfig;
use super::choices::{AfterEvictionName, AveragesEnd, InitialState, UsageClock};
use super::defaults::{Edition, NO_TIME, ONE_SECOND, POLICY, WARM_UP, constant};
use super::renting::PowerModelName;
use super::resolve::names_google;
use super::values::{BandRatioArg, LoadArg};
use crate::args::QueueName;
use crate::kube::real;

/// The value of `--queue` that let each policy bring [its own order](scheduler::Policy::order_in_cell).
pub(crate) const OWN_ORDER: &str = "policy";

/// The ratios of the preset in 0.3, with which its checkpoints go on.
const RATIOS_OF_0_3: [&str; 4] = [
    "free:cpu=0.47,ram=0.8",
    "batch:cpu=1,ram=0.8",
    "production:cpu=1,ram=0.8",
    "monitoring:cpu=1,ram=0.8",
];

impl Edition {
    /// Returns the edition of a file that names none.
    #[must_use]
    pub const fn unnamed() -> Self {
        Self::V0_6
    }

    /// Returns the policy unless another is named, and the base of a custom policy.
    #[must_use]
    pub const fn policy(self) -> &'static str {
        match self {
            Self::V0_6 => "borg-hybrid",
            Self::Current => POLICY,
        }
    }

    /// Gives the parser of a command the values and the defaults that this edition had.
    pub(crate) fn adapt(self, parser: clap::Command) -> clap::Command {
        if self == Self::Current {
            return parser;
        }
        let is_replay = parser.get_arguments().any(|arg| arg.get_id() == "power_model");
        parser.mut_args(|arg| match arg.get_id().as_str() {
            "queue" if is_replay => arg.value_parser(ValueParser::string()),
            "queue" => arg.value_parser(as_stored::<QueueName>).default_value(OWN_ORDER),
            "policy" if !is_replay => arg.default_value(self.policy()),
            "pending_allowance" => arg.default_value("0.002"),
            "pending_share" => arg.default_value(None),
            "keep_constraints" => arg.default_value("false"),
            "power_model" => arg.value_parser(as_stored::<PowerModelName>),
            _ => arg,
        })
    }
}

fn as_stored<T: DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    serde_json::from_value(text.into())
}

impl RunConfig {
    /// Fills in the defaults that differ from today's.
    pub(super) fn fill_in_as_0_6(&mut self, trace: &TraceName) {
        let (is_table, is_recording) = (trace.traits().is_job_table, self.is_kube_recording());
        self.warm_up.get_or_insert(if is_table || is_recording { NO_TIME } else { WARM_UP });
        let drains = is_table && self.may_drain_unasked() && trace.options().length.is_none();
        self.drain.get_or_insert(drains);
        self.fill_in_accounting(names_google(trace) && !real::is_named(self.policy_name()));

        if !self.has_master_rules() {
            self.pass_every.get_or_insert(ONE_SECOND);
            if self.checkpoint_interval.is_none() && !is_recording {
                self.after_eviction.get_or_insert(AfterEvictionName::Continue);
            }
        }
        self.queue.get_or_insert_with(|| OWN_ORDER.to_owned());
        self.start.get_or_insert(InitialState::Recorded);
        self.offered_load.get_or_insert(LoadArg(None));
        self.average_until.get_or_insert(AveragesEnd::End);
        self.usage_clock.get_or_insert(UsageClock::Trace);
        self.spread_services.get_or_insert(false);
        self.power_model.get_or_insert(PowerModelName::Linear);
    }

    /// Takes those values of a stored run that no command can state any more.
    pub(crate) fn keep_former_values(&mut self, stored: &Self) {
        if stored.power_model == Some(PowerModelName::Gpu) {
            self.power_model.get_or_insert(PowerModelName::Gpu);
        }
        if self.usage.is_empty() && stored.usage == [super::usage::OWN_TABLE] {
            self.usage.clone_from(&stored.usage);
        }
    }

    /// Gives a preset the values that it had in 0.3.
    pub(crate) fn apply_preset_of_0_3(&mut self) {
        if self.preset.is_none() {
            return;
        }
        let given = (self.usage_ratio, self.grace_period, self.queue.clone());
        self.apply_preset();
        (self.usage_ratio, self.grace_period, self.queue) = given;
        if self.takes_band_ratios() && self.usage_ratio.is_none() {
            for fitted in RATIOS_OF_0_3.map(constant::<BandRatioArg>) {
                if self.band_ratio.iter().all(|it| it.band != fitted.band) {
                    self.band_ratio.push(fitted);
                }
            }
        }
    }
}

/// For `#[serde(deserialize_with)]` on `--offered-load`, which was stored as a list of at most one value.
pub(super) fn load<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<LoadArg>, D::Error> {
    #[derive(serde::Deserialize)]
    #[serde(untagged)]
    enum Stored {
        One(Option<LoadArg>),
        List(Vec<LoadArg>),
    }
    Ok(match serde::Deserialize::deserialize(from)? {
        Stored::One(load) => load,
        Stored::List(loads) => Some(loads.first().copied().unwrap_or(LoadArg(None))),
    })
}

#[cfg(test)]
mod tests {
    use super::super::choices::Preset;
    use super::super::values::TimeArg;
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
