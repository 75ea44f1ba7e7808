//! Remembers which replica of which cell a data folder belongs to.
//!
//! The file `replica.toml` and the replica's key lie in the database's folder from the first start on, and
//! are deleted with it. If a replica took over another one's log, or spoke in another one's name, it could undo
//! what the replicas had agreed on.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;

use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};

const NAME: &str = "replica.toml";

/// Name of the file with the replica's key.
pub(crate) const KEY: &str = "key.pem";

/// Name of the note on the invitation by which the replica joined.
pub(crate) const MEMBERSHIP: &str = "membership.json";

/// Name of the file with the members that the replica last knew, until it has its log again.
pub(crate) const ROSTER: &str = "roster.json";

/// Name of an empty file which shows that release 0.6 or a later one has founded the cell. The log cannot tell such a cell
/// from one of release 0.1 until it adopts newer rules.
pub(crate) const FOUNDER: &str = "founder";

/// A replica of a cell.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Identity {
    /// Name of the cell.
    pub cell: String,
    /// Number of the replica.
    pub id: u64,
}

impl Identity {
    /// Reads the owner of a folder; `None` if it has none yet.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub(crate) fn read(folder: &Path) -> anyhow::Result<Option<Self>> {
        let path = folder.join(NAME);
        if !path.exists() {
            return Ok(None);
        }
        let text =
            fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
        let kept = toml::from_str(&text)
            .map_err(|error| anyhow::anyhow!("{}: {}", path.display(), error.message()))?;
        Ok(Some(kept))
    }

    /// Makes this replica the owner of a folder.
    ///
    /// # Errors
    /// If the folder belongs to another replica, or the disk fails.
    pub(crate) fn keep(&self, folder: &Path) -> anyhow::Result<()> {
        if let Some(kept) = Self::read(folder)? {
            ensure!(
                kept == *self,
                "{} is the folder of replica {} of cell {:?}, and not of replica {} of cell {:?}: \
                 each replica needs its own folder",
                folder.display(),
                kept.id,
                kept.cell,
                self.id,
                self.cell
            );
            return Ok(());
        }
        let text = toml::to_string(self).context("cannot encode the replica's identity")?;
        let write = || -> std::io::Result<()> {
            let beside = folder.join(format!("{NAME}.new"));
            let mut file = File::create(&beside)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(beside, folder.join(NAME))?;
            File::open(folder)?.sync_all()
        };
        write().with_context(|| format!("cannot write {}", folder.join(NAME).display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_stays_with_its_replica() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(Identity::read(folder.path()).unwrap(), None);
        let own = Identity { cell: "aa".to_owned(), id: 2 };
        own.keep(folder.path()).unwrap();
        own.keep(folder.path()).unwrap();
        assert_eq!(Identity::read(folder.path()).unwrap().as_ref(), Some(&own));
        for other in [Identity { id: 1, ..own.clone() }, Identity { cell: "b".to_owned(), ..own }] {
            let error = other.keep(folder.path()).unwrap_err().to_string();
            assert!(error.contains("is the folder of replica 2 of cell \"aa\""), "{error}");
        }
        fs::write(folder.path().join(NAME), "id = 1").unwrap();
        let error = Identity::read(folder.path()).unwrap_err().to_string();
        assert!(error.contains("replica.toml: missing field `cell`"), "{error}");
    }
}
