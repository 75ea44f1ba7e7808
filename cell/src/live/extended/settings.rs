//! Settings of a cell that are newer than [`Settings`](crate::live::Settings).
//!
//! A client sends only those that it changes, so that an older one resets none that it does not know.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::NamedSettings;
use crate::band::Priority;
use crate::spec::{RunSpec, SpecError, check_name};

/// Further settings of a cell. A default never changes, because it is not stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct ExtendedSettings {
    /// Most tasks that the master moves in an hour of the clock so that waiting ones can start, 0..=1000000; 0: none.
    pub migration_moves_per_hour: u32,
    /// Time after its start from which a task that is no service stays, because a move would lose its work.
    pub migration_lost_ms_max: u64,
    /// Time limit of a job below production that states none and is no service; 0: that of `time_limit_max_seconds`.
    pub time_limit_default_seconds: u32,
    /// Longest time limit of such a job; 0: any, or none.
    pub time_limit_max_seconds: u32,
    /// Longest sum of a job's grace period and time to drain, 10..=7200.
    pub grace_max_seconds: u32,
    /// Highest priority of a job whose owner is not in `priority_max_users`.
    pub priority_max: u16,
    /// Highest priorities of single users, each as `USER:PRIORITY`.
    pub priority_max_users: Vec<String>,
    /// Whether a task may be preempted for one of its own band.
    pub preemption_within_band: bool,
    /// Whether a task may ask for a share of a GPU.
    pub gpu_shares: bool,
    /// Whether services below production wait in the batch queue, if that has a discipline.
    pub services_queue: bool,
    /// Silence of a machine after which its batch tasks are replaced, up to a week; 0: the cell's default. A value below
    /// `silent_after_ms` has the effect of that setting.
    pub batch_silent_after_ms: u64,
}

impl Default for ExtendedSettings {
    fn default() -> Self {
        Self {
            migration_moves_per_hour: 0,
            migration_lost_ms_max: 600_000,
            time_limit_default_seconds: 0,
            time_limit_max_seconds: 0,
            grace_max_seconds: GRACE_SECONDS_MAX,
            priority_max: Priority::MAX.get(),
            priority_max_users: Vec::new(),
            preemption_within_band: true,
            gpu_shares: true,
            services_queue: false,
            batch_silent_after_ms: 0,
        }
    }
}

impl ExtendedSettings {
    /// Returns all settings by their names.
    #[must_use]
    pub fn by_name(&self) -> NamedSettings {
        let Ok(Value::Object(all)) = serde_json::to_value(self) else {
            return NamedSettings::new();
        };
        all.into_iter().collect()
    }

    /// Returns the first version of the rules that has a setting. Until then, some replica would reject it.
    pub(super) fn rules_of(name: &str) -> Option<u32> {
        let rules = if name == "batch_silent_after_ms" { 6 } else { 4 };
        Self::default().by_name().contains_key(name).then_some(rules)
    }

    /// Returns the highest priority of a user's jobs.
    #[must_use]
    pub fn priority_max_of(&self, user: &str) -> u16 {
        let mut own = self.priority_max_users.iter().filter_map(|it| user_and_priority(it));
        own.rfind(|it| it.0 == user).map_or(self.priority_max, |it| it.1)
    }

    /// Returns the time limit of a job that needs one and states none.
    pub(in crate::live) fn time_limit_default(&self) -> Option<u32> {
        let limits = [self.time_limit_default_seconds, self.time_limit_max_seconds];
        limits.into_iter().filter(|&it| it > 0).min()
    }

    /// Returns the settings with some of them changed.
    ///
    /// # Errors
    /// If a setting is unknown, of the wrong type or out of its range. Sessions store the words of the error.
    pub fn with(&self, changes: &NamedSettings) -> Result<Self, SpecError> {
        let mut changed = self.clone();
        for (name, value) in changes {
            let wrong = |problem: String| SpecError::new(format!("settings.{name}"), problem);
            let within = |least: u64, most: u64| {
                let number = value.as_u64().filter(|it| (least..=most).contains(it));
                number.ok_or_else(|| wrong(format!("it is a whole number in {least}..={most}")))
            };
            let small = |least: u32, most: u32| {
                within(least.into(), most.into()).map(|it| it.try_into().unwrap_or(most))
            };
            let truth = || value.as_bool().ok_or_else(|| wrong("it is true or false".to_owned()));
            match name.as_str() {
                "migration_moves_per_hour" => {
                    changed.migration_moves_per_hour = small(0, 1_000_000)?
                }
                "migration_lost_ms_max" => {
                    changed.migration_lost_ms_max = within(0, u64::from(YEAR_SECONDS) * 1000)?;
                }
                "time_limit_default_seconds" => {
                    changed.time_limit_default_seconds = small(0, YEAR_SECONDS)?
                }
                "time_limit_max_seconds" => {
                    changed.time_limit_max_seconds = small(0, YEAR_SECONDS)?
                }
                // Below a job's default, every job that states none would be refused.
                "grace_max_seconds" => {
                    changed.grace_max_seconds =
                        small(RunSpec::default().grace_seconds, GRACE_SECONDS_MAX)?;
                }
                "priority_max" => {
                    changed.priority_max =
                        within(0, Priority::MAX.get().into())?.try_into().unwrap_or(0);
                }
                "priority_max_users" => {
                    let items = serde_json::from_value::<Vec<String>>(value.clone()).ok();
                    let is_sound = |all: &Vec<String>| {
                        all.len() <= USER_COUNT_MAX
                            && all.iter().all(|it| user_and_priority(it).is_some())
                    };
                    changed.priority_max_users = items.filter(is_sound).ok_or_else(|| {
                        wrong(format!(
                            "it lists up to {USER_COUNT_MAX} of USER:PRIORITY, such as ann:200"
                        ))
                    })?;
                }
                "preemption_within_band" => changed.preemption_within_band = truth()?,
                "gpu_shares" => changed.gpu_shares = truth()?,
                "services_queue" => changed.services_queue = truth()?,
                "batch_silent_after_ms" => changed.batch_silent_after_ms = within(0, WEEK_MS)?,
                _ => return Err(wrong("there is no such setting".to_owned())),
            }
        }
        Ok(changed)
    }
}

const YEAR_SECONDS: u32 = 365 * 86_400;
const WEEK_MS: u64 = 7 * 86_400_000;

/// The longest grace period and the longest time to drain that a job file can state, together.
const GRACE_SECONDS_MAX: u32 = 7200;

/// Most users with a highest priority of their own. Our limit: each submission looks through them.
const USER_COUNT_MAX: usize = 1000;

fn user_and_priority(item: &str) -> Option<(&str, u16)> {
    let (user, priority) = item.rsplit_once(':')?;
    check_name("user", user).ok()?;
    Some((user, Priority::new(priority.parse().ok()?)?.get()))
}

/// Serde functions that write only the settings that differ from their defaults, and check those that they read.
pub(super) mod without_defaults {
    use serde::{Deserialize, Deserializer, Serializer, de};

    use super::{ExtendedSettings, NamedSettings};

    pub(in crate::live) fn serialize<S: Serializer>(
        settings: &ExtendedSettings,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let (mut all, defaults) = (settings.by_name(), ExtendedSettings::default().by_name());
        all.retain(|name, value| defaults.get(name) != Some(value));
        serializer.collect_map(all)
    }

    pub(in crate::live) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<ExtendedSettings, D::Error> {
        let changes = NamedSettings::deserialize(deserializer)?;
        ExtendedSettings::default().with(&changes).map_err(de::Error::custom)
    }
}
