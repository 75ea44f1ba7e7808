//! `borgmaster convert`: moves the data of a replica from one store to another.
//!
//! The copy is made in a folder beside the replica's, read again and compared. Then the two folders
//! change places in one step, so that a crash leaves either the old store or the new one.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context, ensure};
use borgmaster_replica::{Loaded, Write};
use callers::Security;
use rustix::fs::{CWD, RenameFlags, renameat_with};

use crate::identity::{Identity, KEY, MEMBERSHIP, ROSTER};
use crate::store::{Store, lock};

/// Moves the data in `data/db` to another store. Returns a description of what was done.
///
/// # Errors
/// If there is no replica's data or it is in use or damaged, or the disk fails. The data then stays
/// as it is.
pub(crate) fn convert(data: &Path, to: Store) -> anyhow::Result<String> {
    let (folder, beside) = (data.join("db"), data.join("db.convert"));
    let from = Store::of(&folder)
        .with_context(|| format!("{} holds no data of a replica", folder.display()))?;
    let _lock = lock(data)?;
    let mut old = from.open(&folder)?;
    // An interrupted conversion has left its copy or, after the exchange, the store that it read.
    remove(&beside)?;
    if from == to {
        return Ok(format!("{} has the store {to} already", folder.display()));
    }
    let loaded = old.load()?;
    // An open store may still write, and finds its files by their path.
    drop(old);
    let exchange = || {
        renameat_with(CWD, &beside, CWD, &folder, RenameFlags::EXCHANGE).with_context(|| {
            format!("cannot exchange {} and {}", beside.display(), folder.display())
        })
    };
    let copied = copy(&loaded, Identity::read(&folder)?, to, &beside);
    let copied = copied.and_then(|()| copy_notes(&folder, &beside));
    if let Err(error) = copied.and_then(|()| exchange()) {
        remove(&beside)?;
        return Err(error);
    }
    File::open(data)?.sync_all()?;
    remove(&beside)?;
    let Loaded { snapshot, entries, .. } = loaded;
    Ok(format!(
        "moved {} from the store {from} to {to}: {} log entries, and a snapshot of {} bytes",
        folder.display(),
        entries.len(),
        snapshot.data.len()
    ))
}

pub(crate) fn remove(folder: &Path) -> anyhow::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(error).with_context(|| format!("cannot remove {}", folder.display()))
        }
        _ => Ok(()),
    }
}

/// Copies the replica's key and what it knows of the cell's members.
fn copy_notes(folder: &Path, to: &Path) -> anyhow::Result<()> {
    for name in [KEY, MEMBERSHIP, ROSTER, Security::MARKER] {
        if folder.join(name).exists() {
            let copied = fs::copy(folder.join(name), to.join(name));
            copied.and_then(|_| File::open(to.join(name))?.sync_all()).context(name)?;
        }
    }
    // The old folder is removed next, with the only other copy of the key.
    File::open(to).and_then(|it| it.sync_all()).with_context(|| to.display().to_string())
}

/// Makes a new store that holds all of `loaded`, and reads it again.
fn copy(
    loaded: &Loaded,
    identity: Option<Identity>,
    to: Store,
    folder: &Path,
) -> anyhow::Result<()> {
    let Loaded { hard_state, snapshot, entries } = loaded.clone();
    let mut store = to.open(folder)?;
    store.write(&Write {
        snapshot: (snapshot.index > 0).then_some(snapshot),
        entries,
        hard_state: Some(hard_state),
        ..Write::default()
    })?;
    store.sync()?;
    drop(store);
    if let Some(identity) = identity {
        identity.keep(folder)?;
    }
    let copied = to.open(folder)?.load()?;
    ensure!(copied == *loaded, "a bug: the copy in {} is not the same", folder.display());
    Ok(())
}
