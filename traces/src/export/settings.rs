//! Finds and writes the file beside the tables of an export that says how its cell or its replay scheduled.

use std::io::{self, Write};
use std::path::Path;

use traces_model::error::TraceError;
use traces_tables::input::InputFile;

use crate::google_2019::settings::ExportSettings;
use crate::part;
use crate::recognise::resolve;
use crate::source::Source;

impl ExportSettings {
    /// Returns those of a trace, or of the one that it is a part of. Only exports have any, and not those of 0.3.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn of(source: &str) -> Result<Option<Self>, TraceError> {
        resolve(Source::new(source)).map_or(Ok(None), |source| Self::of_source(&source))
    }

    fn of_source(named: &Source) -> Result<Option<Self>, TraceError> {
        if let Some(part) = part::Wish::read(named) {
            return part.map_or(Ok(None), |part| Self::of_source(part.of));
        }
        let folder = (named.format == "google-2019").then(|| named.folder().ok()).flatten();
        let path = folder.map(|it| it.join(Self::FILE)).filter(|it| it.is_file());
        path.map(|path| Self::parse(&InputFile::read(&path)?, named)).transpose()
    }

    pub(super) fn write(&self, folder: &Path) -> io::Result<()> {
        let draft = folder.join(format!(".{}.draft", Self::FILE));
        let mut file = std::fs::File::create(&draft)?;
        file.write_all((serde_json::to_string_pretty(self)? + "\n").as_bytes())?;
        file.sync_all()?;
        std::fs::rename(draft, folder.join(Self::FILE))
    }
}
