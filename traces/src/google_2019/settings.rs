//! The file beside the tables of an export that says how its cell or its replay scheduled.

use cell::queue::SlurmSettings;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use traces_model::error::TraceError;
use traces_tables::input::InputFile;

use crate::source::Source;

/// Version 1 has no `arrivals_us`, and leaves out the options that had the defaults of release 0.6.
const VERSION: u32 = 2;

/// The content of `settings.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExportSettings {
    version: u32,
    /// Options of a replay, by the names that Python has for them.
    pub options: Map<String, Value>,
    /// What the options cannot say. Each reading warns of it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub caveats: Vec<String>,
    /// The time from the beginning of the replay to the end of its arrivals.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arrivals_us: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) slurm: Option<SlurmSettings>,
}

impl ExportSettings {
    /// The name of the file.
    pub const FILE: &str = "settings.json";

    /// Makes settings of these options.
    #[must_use]
    pub const fn new(options: Map<String, Value>) -> Self {
        Self { version: VERSION, options, caveats: Vec::new(), arrivals_us: None, slurm: None }
    }

    /// Whether options that the file leaves out have the defaults of release 0.6.
    #[must_use]
    pub const fn is_of_0_6(&self) -> bool {
        self.version == 1
    }

    /// Makes settings that say so.
    #[must_use]
    pub fn of_0_6(self) -> Self {
        Self { version: 1, ..self }
    }

    pub(crate) fn parse(file: &InputFile, source: &Source) -> Result<Self, TraceError> {
        let wrong = |problem: String| source.error(format!("{}: {problem}", Self::FILE));
        let text = file.whole_text()?;
        let version =
            serde_json::from_str::<Value>(&text).ok().and_then(|it| it["version"].as_u64());
        if let Some(version) = version.filter(|it| !(1..=u64::from(VERSION)).contains(it)) {
            return Err(wrong(format!(
                "it has version {version}, and this program reads up to {VERSION}"
            )));
        }
        serde_json::from_str(&text).map_err(|error| wrong(error.to_string()))
    }
}
