//! Limits on disruption: how many more tasks of each job a pass may evict.
//!
//! All evictions of a pass together stay within a job's
//! [`max_disrupted`](cell::Job::max_disrupted), so its steps may be carried out at any pace. An
//! evicted task counts even if it finds another place. An alloc counts for its alloc set, and the
//! tasks inside it count for their own jobs.
//!
//! The module counts placements and evictions of jobs that have a limit, and keeps a journal of the
//! machines where the remaining limit has become the constraint. Source: Borg (EuroSys '15) §4.

use std::collections::BTreeMap;

use cell::{Job, JobId, TaskId};

/// Remaining limits of the jobs of a cell.
#[derive(Clone, Debug, Default)]
pub(crate) struct Disruptions {
    of_job: BTreeMap<JobId, Limited>,
    /// Machine rows on which fewer tasks may be evicted than before, oldest first; may repeat.
    journal: Vec<usize>,
}

/// A job with a limit on disruption.
#[derive(Clone, Debug)]
struct Limited {
    /// Number of its tasks that a pass may evict.
    allowed: u32,
    /// Number of its tasks that the present pass may still evict.
    left: u32,
    /// Number of the job's tasks on each machine row, including those in allocs.
    on_machine: BTreeMap<usize, u32>,
    /// The largest number of its tasks that any machine ever had.
    most_on_machine: u32,
}

impl Disruptions {
    /// Returns how many more of a job's tasks may be evicted. `None`: the job has no limit, or none
    /// of its tasks was ever placed.
    pub(crate) fn left(&self, job: JobId) -> Option<u32> {
        self.of_job.get(&job).map(|limited| limited.left)
    }

    /// Returns the current length of the journal.
    pub(crate) fn now(&self) -> usize {
        self.journal.len()
    }

    /// Returns the journal's entries after position `seen`.
    pub(crate) fn since(&self, seen: usize) -> &[usize] {
        &self.journal[seen..]
    }

    /// Counts a placed task.
    pub(crate) fn placed(&mut self, job: &Job, task: TaskId, machine_row: usize) {
        let Some(allowed) = job.max_disrupted else { return };
        let unused =
            Limited { allowed, left: allowed, on_machine: BTreeMap::new(), most_on_machine: 0 };
        let limited = self.of_job.entry(task.job).or_insert(unused);
        let count = limited.on_machine.entry(machine_row).or_default();
        *count += 1;
        limited.most_on_machine = limited.most_on_machine.max(*count);
    }

    /// Gives every job its full limit again, because a new pass begins. Returns whether any job had
    /// used some of it.
    pub(crate) fn renew(&mut self) -> bool {
        let mut was_used = false;
        for limited in self.of_job.values_mut() {
            was_used |= limited.left < limited.allowed;
            limited.left = limited.allowed;
        }
        was_used
    }

    /// Counts a task that left its machine, for whatever reason.
    pub(crate) fn left_machine(&mut self, task: TaskId, machine_row: usize) {
        let Some(limited) = self.of_job.get_mut(&task.job) else { return };
        let count = limited.on_machine.get_mut(&machine_row).expect("it was placed there");
        *count -= 1;
        if *count == 0 {
            limited.on_machine.remove(&machine_row);
        }
    }

    /// Counts an eviction of a task that has left its machine.
    ///
    /// # Panics
    /// If the job's limit is used up.
    pub(crate) fn evicted(&mut self, task: TaskId) {
        let Some(limited) = self.of_job.get_mut(&task.job) else { return };
        limited.left = limited.left.checked_sub(1).expect("no more victims than are left");
        // On a machine with at most `left` tasks of the job, all of them may still be evicted, so
        // nothing changed there.
        if limited.left < limited.most_on_machine {
            let fewer = limited.on_machine.iter().filter(|&(_, &count)| count > limited.left);
            self.journal.extend(fewer.map(|(&row, _)| row));
        }
    }
}

#[cfg(test)]
mod tests {
    use cell::spec::CellBuilder;

    use super::*;

    #[test]
    fn machines_are_named_once_a_limit_binds_there() {
        let mut builder = CellBuilder::default();
        let job = r#"{"name": "j", "user": "u", "priority": 100, "count": 5,
            "limit": {"cpu": 1, "ram": 1}, "max_disrupted": 3}"#;
        builder.add_job(&serde_json::from_str(job).unwrap()).unwrap();
        let free = r#"{"name": "free", "user": "u", "priority": 0, "limit": {"cpu": 1, "ram": 1}}"#;
        builder.add_job(&serde_json::from_str(free).unwrap()).unwrap();
        let cell = builder.finish();
        let mut disruptions = Disruptions::default();
        let task = |position| TaskId { job: JobId(0), position };
        for (position, row) in [(0, 0), (1, 0), (2, 1), (3, 2), (4, 2)] {
            disruptions.placed(cell.job(JobId(0)), task(position), row);
        }
        disruptions.placed(cell.job(JobId(1)), TaskId { job: JobId(1), position: 0 }, 0);
        assert_eq!((disruptions.left(JobId(0)), disruptions.left(JobId(1))), (Some(3), None));
        let evict = |disruptions: &mut Disruptions, task, row| {
            disruptions.left_machine(task, row);
            disruptions.evicted(task);
        };
        // Two more may be evicted, and no machine has more than two.
        evict(&mut disruptions, task(2), 1);
        assert!(disruptions.since(0).is_empty());
        // Only one more may be evicted. Row 2 has two tasks, row 0 has one left.
        evict(&mut disruptions, task(0), 0);
        assert_eq!(disruptions.since(0), [2]);
        let seen = disruptions.now();
        evict(&mut disruptions, task(3), 2);
        assert_eq!(disruptions.left(JobId(0)), Some(0));
        assert_eq!(disruptions.since(seen), [0, 2]);
        assert!(disruptions.renew() && !disruptions.renew());
        assert_eq!(disruptions.left(JobId(0)), Some(3));
    }
}
