//! The user's key, and the cells that the user joined by an invitation.
//!
//! The folder `cell-manager` in `$XDG_CONFIG_HOME` holds them: `key.pem`, and `cells/NAME.json` for each cell. A
//! process serves one user and one cell, so there is at most one login in use.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use callers::{Connector, Key, Security, Trust};
use cell::live::{Member, Roster};

use crate::{Client, Error, Membership, Ticket};

static IN_USE: OnceLock<Login> = OnceLock::new();

/// A cell that the user joined.
#[derive(Debug)]
struct Login {
    membership: Membership,
    trust: Arc<Trust>,
    note: PathBuf,
}

/// Returns the folder with the user's key and logins.
#[must_use]
pub fn folder() -> Option<PathBuf> {
    let home = |name: &str| std::env::var_os(name).filter(|it| !it.is_empty()).map(PathBuf::from);
    let config = home("XDG_CONFIG_HOME").or_else(|| Some(home("HOME")?.join(".config")));
    Some(config?.join("cell-manager"))
}

/// Returns the cells that the user joined, with the files that say so.
fn all() -> Result<Vec<(PathBuf, Membership)>, Error> {
    let files = folder().and_then(|it| fs::read_dir(it.join("cells")).ok());
    let mut files: Vec<PathBuf> =
        files.into_iter().flatten().flatten().map(|file| file.path()).collect();
    files.sort();
    let json = files.into_iter().filter(|file| file.extension().is_some_and(|it| it == "json"));
    let read = |file: PathBuf| match Membership::read(&file) {
        Ok(membership) => membership.map(|it| Ok((file, it))),
        Err(error) => Some(Err(damaged(&file, &error))),
    };
    json.filter_map(read).collect()
}

fn damaged(file: &Path, error: &io::Error) -> Error {
    let advice =
        "restore it, or move the folder `cell-manager` away and log in with a new join token";
    Error::BadInput(format!("{}: your login is damaged ({error}); {advice}", file.display()))
}

/// Finds the login to a cell, and uses it from now on. `addresses` are those that the user named; without
/// any, the only login counts. Returns the addresses of that cell.
///
/// # Errors
/// If a login is damaged: to go on would be to act as somebody else, the account on this machine.
pub fn choose(addresses: Option<&[String]>) -> Result<Option<Vec<String>>, Error> {
    if let Some(login) = IN_USE.get() {
        return Ok(Some(login.membership.masters.clone()));
    }
    let mut all = all()?;
    match addresses {
        Some(named) => all.retain(|(_, it)| it.masters.iter().any(|master| named.contains(master))),
        None if all.len() > 1 => return Ok(None),
        None => {}
    }
    let Some(((note, membership), folder)) = all.into_iter().next().zip(folder()) else {
        return Ok(None);
    };
    let path = folder.join("key.pem");
    // `Key::open` would make a new key in the place of a lost one.
    let key = fs::metadata(&path).and_then(|_| Key::open(&path));
    let trust = key.and_then(|key| Trust::new(&key, Security::Required));
    let trust = trust.map_err(|error| damaged(&path, &error))?;
    trust.learn(&Arc::new(membership.roster.clone()));
    let masters = membership.masters.clone();
    let _ = IN_USE.set(Login { membership, trust, note });
    Ok(Some(masters))
}

/// Returns what connects to the cell's programs: it proves who the user is, if there is a login.
pub fn connector() -> Connector {
    IN_USE.get().map(|login| Connector::new(Arc::clone(&login.trust))).unwrap_or_default()
}

/// Returns the name that the user has in the cell, if there is a login.
pub fn user() -> Option<&'static str> {
    match &IN_USE.get()?.membership.member {
        Member::User(name) => Some(name),
        Member::Replica(_) | Member::Machine(_) => None,
    }
}

/// Learns the keys of machines and new replicas, before machines are asked.
pub async fn learn_members(client: &mut Client) -> Result<(), Error> {
    let Some(login) = IN_USE.get() else { return Ok(()) };
    let roster = Arc::new(client.members(None).await?.roster);
    let known = Roster { needs_proof: true, ..roster.for_machines() };
    if known != login.membership.roster {
        let membership = Membership { roster: known, ..login.membership.clone() };
        // The old note serves as well, as long as one of the replicas stays.
        let _ = membership.keep(&login.note);
    }
    login.trust.learn(&roster);
    Ok(())
}

/// Joins a cell by an invitation for a user.
pub async fn join(ticket: &Ticket) -> Result<Membership, Error> {
    let folder = folder().ok_or_else(|| {
        Error::BadInput(
            "neither $XDG_CONFIG_HOME nor $HOME is set: there is no place for a key".to_owned(),
        )
    })?;
    let failed = |error: io::Error| Error::Failed(format!("{}: {error}", folder.display()));
    let cells = folder.join("cells");
    DirBuilder::new().recursive(true).mode(0o700).create(&cells).map_err(failed)?;
    let key = Key::open(&folder.join("key.pem")).map_err(failed)?;
    let membership = Membership::join(ticket, &ticket.member, &key).await?;
    membership.keep(&note_for(&cells, &membership)).map_err(failed)?;
    Ok(membership)
}

/// Returns the file for a login. Many cells have the same name, so it replaces only a login with one of its addresses
/// or replicas.
fn note_for(cells: &Path, new: &Membership) -> PathBuf {
    let is_elsewhere = |old: Membership| {
        let mut replicas =
            old.roster.keys.iter().filter(|(_, it)| matches!(it, Member::Replica(_)));
        !old.masters.iter().any(|it| new.masters.contains(it))
            && !replicas.any(|(key, _)| new.roster.keys.contains_key(key))
    };
    let mut note = cells.join(format!("{}.json", new.cell));
    let mut number = 1;
    while Membership::read(&note).ok().flatten().is_some_and(is_elsewhere) {
        number += 1;
        note.set_file_name(format!("{}-{number}.json", new.cell));
    }
    note
}
