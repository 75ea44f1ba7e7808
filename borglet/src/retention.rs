//! Deletes the logs of ended tasks: after some time, and sooner if they are too many or too large, or the disk is full.
//!
//! Room is made at the cost of the user who has the most, so that nobody pushes the logs of others out.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use cell::borglet::Incarnation;

use crate::folder::Folder;
use crate::full_disk::Shortage;

/// Maximum number of ended tasks whose logs are kept. A search for a task's logs may read all their records.
const COUNT_MAX: u64 = 5_000;

/// The logs of ended tasks, which no longer change.
#[derive(Debug)]
pub(crate) struct Retention {
    keep: Duration,
    bytes_max: u64,
    known: BTreeMap<Incarnation, Logs>,
}

#[derive(Debug)]
struct Logs {
    user: String,
    bytes: u64,
    ended: SystemTime,
}

impl Retention {
    pub(crate) const fn new(keep: Duration, bytes_max: u64) -> Self {
        Self { keep, bytes_max, known: BTreeMap::new() }
    }

    /// Deletes the logs that are due.
    pub(crate) fn sweep(&mut self, folder: &Folder) -> anyhow::Result<()> {
        self.look(folder)?;
        remove(folder, self.due(SystemTime::now()))
    }

    /// Deletes as many logs as a disk that is short of room needs.
    pub(crate) fn give_way(&mut self, folder: &Folder, shortage: Shortage) -> anyhow::Result<()> {
        self.look(folder)?;
        let due = self.due_for(shortage);
        if !due.is_empty() {
            tracing::warn!(
                task_count = due.len(),
                "the disk of the data folder is almost full: deleting the oldest logs of ended tasks"
            );
        }
        remove(folder, due)
    }

    fn look(&mut self, folder: &Folder) -> anyhow::Result<()> {
        let present: BTreeSet<Incarnation> = folder.ended_tasks()?.into_iter().collect();
        self.known.retain(|incarnation, _| present.contains(incarnation));
        for incarnation in present {
            self.known.entry(incarnation).or_insert_with(|| {
                let path = folder.ended(incarnation);
                let record = folder.find(incarnation).ok().flatten();
                let ended = path.metadata().and_then(|it| it.modified());
                Logs {
                    user: record.map(|(record, _)| record.task.user).unwrap_or_default(),
                    bytes: crate::disk::used(&path),
                    ended: ended.unwrap_or(SystemTime::UNIX_EPOCH),
                }
            });
        }
        Ok(())
    }

    /// Returns the logs to delete in a shortage. If other files have filled the disk, losing all logs would not help, and
    /// they are what shows why tasks have failed.
    fn due_for(&self, shortage: Shortage) -> Vec<Incarnation> {
        let mut due = BTreeSet::new();
        let bytes: u64 = self.known.values().map(|logs| logs.bytes).sum();
        let helps = bytes >= shortage.scarce_bytes || (1..=bytes).contains(&shortage.full_bytes);
        if helps {
            self.make_room(&mut due, bytes.saturating_sub(shortage.scarce_bytes), |logs| {
                logs.bytes
            });
        }
        self.make_room(
            &mut due,
            (self.known.len() as u64).saturating_sub(shortage.inode_count),
            |_| 1,
        );
        due.into_iter().collect()
    }

    fn due(&self, now: SystemTime) -> Vec<Incarnation> {
        let is_old = |logs: &Logs| now.duration_since(logs.ended).is_ok_and(|age| age > self.keep);
        let mut due = BTreeSet::new();
        due.extend(self.known.iter().filter(|(_, logs)| is_old(logs)).map(|(&it, _)| it));
        self.make_room(&mut due, COUNT_MAX, |_| 1);
        self.make_room(&mut due, self.bytes_max, |logs| logs.bytes);
        due.into_iter().collect()
    }

    /// Adds the oldest logs of the user with the most to `due`, until the `size` of the rest is at most `most`.
    fn make_room(&self, due: &mut BTreeSet<Incarnation>, most: u64, size: impl Fn(&Logs) -> u64) {
        let mut users: BTreeMap<&str, (u64, Vec<_>)> = BTreeMap::new();
        for (&incarnation, logs) in self.known.iter().rev().filter(|(it, _)| !due.contains(it)) {
            let (sum, newest_first) = users.entry(&logs.user).or_default();
            *sum += size(logs);
            newest_first.push((incarnation, size(logs)));
        }
        while users.values().map(|(sum, _)| sum).sum::<u64>() > most
            && let Some((sum, newest_first)) = users.values_mut().max_by_key(|(sum, _)| *sum)
            && let Some((incarnation, size)) = newest_first.pop()
        {
            *sum -= size;
            due.insert(incarnation);
        }
    }
}

fn remove(folder: &Folder, ended: Vec<Incarnation>) -> anyhow::Result<()> {
    ended.into_iter().try_for_each(|incarnation| crate::folder::remove(&folder.ended(incarnation)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_logs_go_and_then_those_of_the_user_with_the_most() {
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        let mut retention = Retention::new(Duration::from_secs(100), 25);
        let all = [("cid", 0), ("ann", 150), ("bob", 160), ("bob", 170), ("bob", 180)];
        for (number, (user, seconds)) in (0..).zip(all) {
            let logs = Logs { user: user.to_owned(), bytes: 8, ended: at(seconds) };
            retention.known.insert(Incarnation(number), logs);
        }
        assert_eq!(retention.due(at(200)), [Incarnation(0), Incarnation(2)]);
    }

    #[test]
    fn a_full_disk_takes_the_oldest_logs_but_only_if_that_helps() {
        let mut retention = Retention::new(Duration::MAX, u64::MAX);
        for number in 0..4 {
            let logs = Logs { user: "ann".to_owned(), bytes: 10, ended: SystemTime::UNIX_EPOCH };
            retention.known.insert(Incarnation(number), logs);
        }
        let due = |full_bytes, scarce_bytes, inode_count| {
            let due = retention.due_for(Shortage { full_bytes, scarce_bytes, inode_count });
            due.iter().map(|incarnation| incarnation.0).collect::<Vec<_>>()
        };
        assert_eq!(due(0, 15, 0), [0, 1]);
        assert_eq!(due(30, 90, 0), [0, 1, 2, 3]);
        assert_eq!(due(0, 0, 1), [0]);
        assert_eq!([due(0, 50, 0).len(), due(50, 110, 0).len()], [0, 0]);
    }
}
