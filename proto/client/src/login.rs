//! The user's key, and the cells that the user joined by an invitation.
//!
//! The folder `cell-manager` in `$XDG_CONFIG_HOME` holds them: `key.pem`, and `cells/NAME.json` for each cell. A
//! process serves one user and one cell, so there is at most one login in use. Every [`Client`] with the login's
//! [`connector`] keeps the login's list of replicas up to date (`refresh`).

mod refresh;

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use callers::{Connector, Key, Security, Trust};
use cell::live::Member;
use tokio::time::Instant;

pub(crate) use self::refresh::{REFRESH_EVERY, REFRESH_MAX};
use crate::{Client, Error, Membership, Ticket, connect};

static IN_USE: OnceLock<Login> = OnceLock::new();

/// A cell that the user joined.
#[derive(Debug)]
pub(crate) struct Login {
    member: Member,
    trust: Arc<Trust>,
    note: PathBuf,
    known: Mutex<Known>,
}

/// The part of a login that a refresh changes.
#[derive(Debug)]
struct Known {
    membership: Membership,
    refreshed_at: Option<Instant>,
}

impl Login {
    fn new(key: &Key, note: PathBuf, membership: Membership) -> io::Result<Self> {
        let trust = Trust::new(key, Security::Required)?;
        trust.learn(&Arc::new(membership.roster.clone()));
        let member = membership.member.clone();
        Ok(Self {
            member,
            trust,
            note,
            known: Mutex::new(Known { membership, refreshed_at: None }),
        })
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn masters(&self) -> Vec<String> {
        self.known().membership.masters.clone()
    }
}

/// Opens the file that a command locks while it writes the login `note`: `cells.lock`, next to the folder of logins.
fn lock_for(note: &Path) -> io::Result<File> {
    let cells = note.parent().unwrap_or(note);
    File::options().append(true).create(true).open(cells.with_extension("lock"))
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
        return Ok(Some(login.masters()));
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
    let login = key.and_then(|key| Login::new(&key, note, membership));
    let login = login.map_err(|error| damaged(&path, &error))?;
    Ok(Some(IN_USE.get_or_init(|| login).masters()))
}

/// Returns the addresses of the cell's replicas, if there is a login.
pub fn masters() -> Option<Vec<String>> {
    IN_USE.get().map(Login::masters)
}

/// Returns the login if a connector uses it. The answers on any other connection may come from anybody.
pub(crate) fn used_by(connector: &Connector) -> Option<&'static Login> {
    IN_USE.get().filter(|login| connector.uses(&login.trust))
}

/// Returns what connects to the cell's programs: it proves who the user is, if there is a login.
pub fn connector() -> Connector {
    IN_USE.get().map(|login| Connector::new(Arc::clone(&login.trust))).unwrap_or_default()
}

/// Returns the name that the user has in the cell, if there is a login.
pub fn user() -> Option<&'static str> {
    match &IN_USE.get()?.member {
        Member::User(name) => Some(name),
        Member::Replica(_) | Member::Machine(_) => None,
    }
}

/// Learns the keys of machines, before machines are asked.
pub async fn learn_members(client: &mut Client) -> Result<(), Error> {
    let Some(login) = used_by(&client.config.connector) else { return Ok(()) };
    let roster = client.members(None).await?.roster;
    login.learn_keys(&roster, |member| matches!(member, Member::Machine(_)));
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
    let note = note_for(&cells, &membership);
    let lock = lock_for(&note).map_err(failed)?;
    // A file system without locks must not prevent a login.
    let _ = lock.lock();
    membership.keep(&note).map_err(failed)?;
    drop(lock);

    // The ticket has the addresses of the time when it was issued.
    let login = Login::new(&key, note, membership).map_err(failed)?;
    for address in login.masters() {
        if let Ok(channel) = connect(&address, Connector::new(Arc::clone(&login.trust))).await
            && login.refresh(&address, channel, REFRESH_MAX).await
        {
            break;
        }
    }
    Ok(login.known().membership.clone())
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
