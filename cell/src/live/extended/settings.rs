//! Settings of a cell that are newer than [`Settings`](crate::live::Settings).
//!
//! A client sends only those that it changes, so that an older one resets none that it does not know.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::NamedSettings;
use crate::spec::SpecError;

/// Further settings of a cell. A default never changes, because it is not stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct ExtendedSettings {
    /// Most tasks that the master moves in an hour of the clock so that waiting ones can start, 0..=1000000; 0: none.
    pub migration_moves_per_hour: u32,
    /// Time after its start from which a task that is no service stays, because a move would lose its work.
    pub migration_lost_ms_max: u64,
}

impl Default for ExtendedSettings {
    fn default() -> Self {
        Self { migration_moves_per_hour: 0, migration_lost_ms_max: 600_000 }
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
        matches!(name, "migration_moves_per_hour" | "migration_lost_ms_max").then_some(4)
    }

    /// Returns the settings with some of them changed.
    ///
    /// # Errors
    /// If a setting is unknown, of the wrong type or out of its range. Sessions store the words of the error.
    pub fn with(&self, changes: &NamedSettings) -> Result<Self, SpecError> {
        let mut changed = self.clone();
        for (name, value) in changes {
            let wrong = |problem: String| SpecError::new(format!("settings.{name}"), problem);
            let number = |most: u64| {
                let number = value.as_u64().filter(|&it| it <= most);
                number.ok_or_else(|| wrong(format!("it is a whole number in 0..={most}")))
            };
            match name.as_str() {
                "migration_moves_per_hour" => {
                    changed.migration_moves_per_hour = number(1_000_000)?.try_into().unwrap_or(0);
                }
                "migration_lost_ms_max" => changed.migration_lost_ms_max = number(YEAR_MS)?,
                _ => return Err(wrong("there is no such setting".to_owned())),
            }
        }
        Ok(changed)
    }
}

const YEAR_MS: u64 = 365 * 86_400_000;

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
