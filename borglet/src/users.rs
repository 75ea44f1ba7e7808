//! The Unix users of tasks, and the permissions with which the borglet reads files for a job.
//!
//! Each owner of jobs has one user id of `--uids`, for good: files outlive their task, so an id never passes to
//! another owner. With `--run-as-owner`, owners who have an account on the machine run as that.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use callers::Trust;
use cell::borglet::WantedTask;
use nix::unistd::{Gid, Uid, User, getgrouplist, getgroups, setfsgid, setfsuid};
use rustix::thread::{CapabilitySet, CapabilitySets, capabilities, set_capabilities};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::folder::{self, Grants, Record};

/// Ids of people's accounts and of their groups: from `UID_MIN` of login.defs(5) on, except `nobody`.
fn is_of_a_person(id: u32) -> bool {
    id >= 1000 && id != 65_534
}

/// What a task that runs as its owner has of the account, beside its ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Account {
    pub home: String,
    /// Supplementary groups.
    pub groups: Vec<u32>,
}

/// Looks a user up in the machine's user database.
fn account(name: &str) -> io::Result<Option<((u32, u32), Account)>> {
    let Some(user) = User::from_name(name)? else { return Ok(None) };
    let groups = getgrouplist(&CString::new(name)?, user.gid)?;
    let groups = groups.into_iter().map(Gid::as_raw).collect();
    let home = user.dir.to_string_lossy().into_owned();
    Ok(Some(((user.uid.as_raw(), user.gid.as_raw()), Account { home, groups })))
}

/// The users of a borglet that runs as root.
#[derive(Debug)]
pub(crate) struct Users {
    range: RangeInclusive<u32>,
    /// Owners by their ids, as `file` has them. Ids of an earlier range stay in there.
    owners: BTreeMap<u32, String>,
    file: PathBuf,
    /// Tells whether owners are authenticated; `None`: no task runs as its owner's account.
    accounts: Option<Arc<Trust>>,
}

impl Users {
    pub(crate) fn open(
        data: &Path,
        range: RangeInclusive<u32>,
        accounts: Option<Arc<Trust>>,
    ) -> anyhow::Result<Self> {
        let file = data.join("users.json");
        let owners = folder::read(&file)?;
        anyhow::ensure!(owners.is_some() || !file.exists(), "{} is empty", file.display());
        Ok(Self { range, owners: owners.unwrap_or_default(), file, accounts })
    }

    /// Returns the user of a task, without other grants. `is_busy` says whether a running task has an id.
    ///
    /// # Errors
    /// Why the task can have none, in words for users.
    pub(crate) fn of(
        &mut self,
        task: &WantedTask,
        is_busy: impl Fn(u32) -> bool,
    ) -> Result<Grants, String> {
        // An image has users of its own.
        let has_image = task.container.as_ref().is_some_and(|it| it.image.is_some());
        if let Some(trust) = self.accounts.as_ref().filter(|_| !has_image) {
            if !trust.needs_proof() {
                return Err("--run-as-owner needs a cell that requires authentication".to_owned());
            }
            let found = account(&task.user).map_err(|it| format!("account {}: {it}", task.user))?;
            if let Some((ids, mut account)) =
                found.filter(|((uid, gid), _)| is_of_a_person(*uid) && *gid != 0)
            {
                account.groups.retain(|&gid| gid != 0);
                return Ok(Grants { ids: Some(ids), account: Some(account), ..Grants::default() });
            }
        }
        let uid = self.uid(&task.user, is_busy)?;
        Ok(Grants { ids: Some((uid, uid)), ..Grants::default() })
    }

    fn uid(&mut self, owner: &str, is_busy: impl Fn(u32) -> bool) -> Result<u32, String> {
        let mut known = self.owners.range(self.range.clone());
        if let Some((&uid, _)) = known.find(|(_, name)| *name == owner) {
            return Ok(uid);
        }
        // By the name, so that machines mostly agree, and in the middle half: released borglets gave the ids at both
        // ends to any owner.
        let (first, last) = (*self.range.start(), *self.range.end());
        let quarter = (last - first) / 4;
        let offset = xxh3_64(owner.as_bytes()) % u64::from(2 * quarter + 1);
        let from = first + quarter + u32::try_from(offset).expect("less than the range");
        let is_free = |uid: &u32| !self.owners.contains_key(uid) && !is_busy(*uid);
        let uid = (from..=last).chain(first..from).find(is_free);
        let uid = uid.ok_or_else(|| format!("all user ids in {first}-{last} have other owners"))?;
        let mut owners = self.owners.clone();
        owners.insert(uid, owner.to_owned());
        let written = folder::place(&self.file, &owners, true);
        let synced = written.and_then(|()| self.file.parent().map_or(Ok(()), folder::sync_folder));
        synced.map_err(|error| format!("{error:#}"))?;
        self.owners = owners;
        Ok(uid)
    }
}

/// The permissions of a job's owner: those of the account of that name, or else those of the task.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reader {
    /// User, group and supplementary groups; `None`: the borglet's own, which its tasks have too.
    ids: Option<((u32, u32), Vec<u32>)>,
}

impl Reader {
    /// Looks the owner up, which may block.
    pub(crate) fn of(record: &Record) -> io::Result<Self> {
        let Some(own) = record.given.ids else { return Ok(Self::default()) };
        // A user who happens to be called `postgres` is not that service.
        let account =
            account(&record.task.user)?.filter(|(ids, _)| ids.0 == 0 || is_of_a_person(ids.0));
        let account = account.map(|(ids, account)| (ids, account.groups));
        Ok(Self { ids: Some(account.unwrap_or((own, Vec::new()))) })
    }

    /// Returns the permissions that the task itself runs with.
    pub(crate) fn of_task(record: &Record) -> Self {
        let groups = record.given.account.iter().flat_map(|account| account.groups.clone());
        Self { ids: record.given.ids.map(|ids| (ids, groups.collect())) }
    }

    /// Calls `read` with the owner's permissions on files. They hold for this thread alone (setfsuid(2)).
    pub(crate) fn read<T, E: From<io::Error>>(
        &self,
        read: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, E> {
        let Some(((uid, gid), groups)) = &self.ids else { return read() };
        let own = getgroups().map_err(io::Error::from)?;
        let all = capabilities(None).map_err(io::Error::from)?;
        let _restore = Restore(own.into_iter().map(Gid::as_raw).collect(), all);
        switch(Uid::from_raw(*uid), Gid::from_raw(*gid), groups)?;
        // `setfsuid` leaves the capability by which /proc/PID/root leads into the containers of others.
        let mut left = capabilities(None).map_err(io::Error::from)?;
        left.effective.remove(CapabilitySet::SYS_PTRACE);
        set_capabilities(None, left).map_err(io::Error::from)?;
        read()
    }
}

/// Gives the thread the borglet's permissions back, with these supplementary groups and capabilities.
struct Restore(Vec<u32>, CapabilitySets);

impl Drop for Restore {
    fn drop(&mut self) {
        switch(Uid::effective(), Gid::effective(), &self.0).expect("root can become root again");
        set_capabilities(None, self.1).expect("they are still permitted");
    }
}

fn switch(uid: Uid, gid: Gid, groups: &[u32]) -> io::Result<()> {
    let groups: Vec<_> = groups.iter().map(|&gid| rustix::process::Gid::from_raw(gid)).collect();
    // The C library would change the groups of all threads.
    rustix::thread::set_thread_groups(&groups)?;
    setfsgid(gid);
    setfsuid(uid);
    // These calls report no error, but the id from before.
    if (setfsgid(gid), setfsuid(uid)) != (gid, uid) {
        return Err(io::Error::other(format!("cannot read files as user {uid}")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_account_of_a_service_lends_no_permissions_to_a_user_of_its_name() {
        let ids_of = |user: &str| {
            let mut record = (*crate::journal::tests::record(1, "")).clone();
            (record.task.user, record.given.ids) = (user.to_owned(), Some((45_000, 45_000)));
            Reader::of(&record).unwrap().ids.unwrap().0.0
        };
        assert!(account("daemon").unwrap().is_some());
        assert_eq!(["daemon", "nobody", "root"].map(ids_of), [45_000, 45_000, 0]);
    }

    #[test]
    fn an_id_stays_with_its_owner_also_through_a_restart_and_another_range() {
        let data = tempfile::tempdir().unwrap();
        let open = |range| Users::open(data.path(), range, None).unwrap();
        let mut users = open(7..=9);
        let [ann, ben] = ["ann", "ben"].map(|it| users.uid(it, |uid| uid == 9).unwrap());
        assert_eq!(ann + ben, 7 + 8);
        assert!(open(7..=8).uid("cid", |_| false).unwrap_err().contains("other owners"));
        assert!((1250..=1750).contains(&open(1000..=2000).uid("ann", |_| false).unwrap()));
        let again = ["cid", "ben", "ann"].map(|it| open(7..=9).uid(it, |_| false).unwrap());
        assert_eq!(again, [9, ben, ann]);
    }
}
