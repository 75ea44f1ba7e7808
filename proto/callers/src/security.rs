//! Whether a program requires authentication, which its data folder remembers.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

use clap::ValueEnum;

/// Whether callers have to be known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Security {
    /// Trust the caller's stated name, unless `borgcfg security` requires authentication
    Warn,
    /// Accept only authenticated cell members (mutual TLS) and local programs
    Required,
}

impl Security {
    /// Name of the empty file in the folder of a program that requires authentication.
    pub const MARKER: &str = "security-required";

    /// Stores a choice in a folder, or without one returns the last, so that a forgotten option opens no cell.
    ///
    /// # Errors
    /// If the folder cannot be read or written.
    pub fn remember(chosen: Option<Self>, folder: &Path) -> io::Result<Self> {
        let marker = folder.join(Self::MARKER);
        let last = match fs::symlink_metadata(&marker) {
            Ok(_) => Self::Required,
            Err(error) if error.kind() == ErrorKind::NotFound => Self::Warn,
            Err(error) => return Err(error),
        };
        let Some(chosen) = chosen.filter(|&it| it != last) else { return Ok(last) };
        match chosen {
            Self::Required => File::create(&marker)?.sync_all()?,
            Self::Warn => fs::remove_file(&marker)?,
        }
        File::open(folder)?.sync_all()?;
        Ok(chosen)
    }
}
