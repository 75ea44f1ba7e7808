//! The file beside the tables of an export that says how its cell or its replay scheduled.

use std::io::{self, Write};
use std::path::Path;

use cell::queue::SlurmSettings;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use traces_model::error::TraceError;
use traces_tables::input::InputFile;

use crate::part;
use crate::source::Source;

const VERSION: u32 = 1;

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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) slurm: Option<SlurmSettings>,
}

impl ExportSettings {
    /// The name of the file.
    pub const FILE: &str = "settings.json";

    /// Makes settings of these options.
    #[must_use]
    pub const fn new(options: Map<String, Value>) -> Self {
        Self { version: VERSION, options, caveats: Vec::new(), slurm: None }
    }

    /// Returns those of a trace, or of the one that it is a part of. Only exports have any, and not those of 0.3.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn of(source: &str) -> Result<Option<Self>, TraceError> {
        let source = &*crate::recognise(source).unwrap_or_default();
        if let Some(part) = part::Wish::read(source) {
            return part.map_or(Ok(None), |part| Self::of(part.of));
        }
        let named = Source::new(source);
        let folder = (named.format == "google-2019").then(|| named.folder().ok()).flatten();
        let path = folder.map(|it| it.join(Self::FILE)).filter(|it| it.is_file());
        path.map(|path| Self::parse(&InputFile::read(&path)?, &named)).transpose()
    }

    pub(crate) fn parse(file: &InputFile, source: &Source<'_>) -> Result<Self, TraceError> {
        let wrong = |problem: String| source.error(format!("{}: {problem}", Self::FILE));
        let text = file.whole_text()?;
        let version =
            serde_json::from_str::<Value>(&text).ok().and_then(|it| it["version"].as_u64());
        if let Some(version) = version.filter(|&it| it != u64::from(VERSION)) {
            return Err(wrong(format!(
                "it has version {version}, and this program reads {VERSION}"
            )));
        }
        serde_json::from_str(&text).map_err(|error| wrong(error.to_string()))
    }

    pub(super) fn write(&self, folder: &Path) -> io::Result<()> {
        let draft = folder.join(format!(".{}.draft", Self::FILE));
        let mut file = std::fs::File::create(&draft)?;
        file.write_all((serde_json::to_string_pretty(self)? + "\n").as_bytes())?;
        file.sync_all()?;
        std::fs::rename(draft, folder.join(Self::FILE))
    }
}
