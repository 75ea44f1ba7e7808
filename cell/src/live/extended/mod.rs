//! The home of operations and settings that are newer than the released types.
//!
//! [`Op`](super::Op), [`Settings`](super::Settings) and the views are closed: programs match on them and build them, so
//! they cannot grow. Their successors here are `#[non_exhaustive]`, and are stored and sent as JSON, in which a new
//! member changes no old bytes.
//!
//! - `op`: the operations, and the envelope in which they pass through `Op`.
//! - `settings`: the settings, which are changed by name.

mod op;
mod settings;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

pub(super) use self::op::{ENVELOPE_OFFSET, needs_of_envelope};
pub use self::op::{ExtendedOp, Migration};
pub use self::settings::ExtendedSettings;
use super::apply::{LostRun, Streaks};
use super::closure::Closure;
use super::cordon::Cordon;
use super::{State, Timestamp};
use crate::borglet::Incarnation;
use crate::spec::SpecError;

/// Settings by their names.
pub type NamedSettings = BTreeMap<String, Value>;

/// What migration has cost since the cell began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MigrationCounts {
    /// Tasks that were moved.
    pub move_count: u64,
    /// Waiting tasks that got a place by these moves.
    pub start_count: u64,
    /// Time for which the moved tasks had run, without those of services.
    pub lost_ms: u64,
}

/// The extended part of a cell's status. A reader keeps settings that it does not know, and passes over such fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ExtendedStatus {
    /// Version of the rules that the cell has adopted.
    pub rules: u32,
    /// All of [`ExtendedSettings`], with the values that are in effect.
    pub settings: NamedSettings,
    /// The costs of migration.
    pub migration: MigrationCounts,
}

/// What is saved and hashed. A member is left out while it has its default, so that a new one changes no hash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct ExtendedRecord {
    #[serde(with = "settings::without_defaults", skip_serializing_if = "is_default")]
    pub settings: ExtendedSettings,
    #[serde(skip_serializing_if = "is_default")]
    pub migration: MigrationCounts,
    /// The hour of the last migration, counted from 1970, and the moves in it.
    #[serde(skip_serializing_if = "is_default")]
    pub migration_hour: (u64, u32),
    /// The closed machines, by their ids.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub closures: BTreeMap<u32, Closure>,
    /// The times at which the drained machines were drained, by their ids. Drains under earlier rules are missing.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub drained_at: BTreeMap<u32, Timestamp>,
    /// Time at which the cell adopted version 5 of the rules, or was last recovered. It tells this cell's saved states from
    /// those of another cell.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lineage: Option<Timestamp>,
    /// The next job number at the time of each user's latest revocation.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub revoked_below: BTreeMap<String, u64>,
    /// Whether the cell began under version 6 of the rules or later, and nobody has changed `silent_after_ms` since.
    #[serde(skip_serializing_if = "is_default")]
    pub has_new_silence_default: bool,
    /// The drained machines that let tasks finish, by their ids.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub cordons: BTreeMap<u32, Cordon>,
    /// The runs that silent machines may bring back.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub lost_runs: BTreeMap<Incarnation, LostRun>,
    /// The machines on which the tasks of living jobs have failed quickly, by the jobs' numbers.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub quick_failures: BTreeMap<u64, Streaks>,
    /// Whether the cell has ever had a machine that is kept for jobs with GPUs.
    #[serde(skip_serializing_if = "is_default")]
    pub has_gpu_only_machines: bool,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The record inside a saved state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SavedExtended(#[serde(with = "super::text")] pub Arc<ExtendedRecord>);

impl State {
    /// Returns the settings that [`State::settings`] has no field for.
    #[must_use]
    pub fn extended_settings(&self) -> &ExtendedSettings {
        &self.extended.settings
    }

    /// Returns what the status of the cell has no field for.
    #[must_use]
    pub fn extended_status(&self) -> ExtendedStatus {
        let mut settings = self.extended.settings.clone();
        settings.batch_silent_after_ms = self.batch_silent_after_ms();
        ExtendedStatus {
            rules: self.rules,
            settings: settings.by_name(),
            migration: self.extended.migration,
        }
    }

    pub(super) fn saved_extended(&self) -> Option<SavedExtended> {
        (!is_default(&*self.extended)).then(|| SavedExtended(Arc::clone(&self.extended)))
    }

    pub(super) fn set_extended(&mut self, changes: &NamedSettings) -> Result<(), SpecError> {
        Arc::make_mut(&mut self.extended).settings = self.extended.settings.with(changes)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests;
