//! Finds jobs that end because another one ended, such as the workers of a controller, and jobs of
//! the same name.
//!
//! The trace has no column for it. But 83 % of its killed jobs die within 10 ms of the end of
//! another job of the same user, and the same test a minute earlier finds none. So the parent of a
//! killed job is the job of that user whose FINISH or FAIL is the latest in the 10 ms up to the KILL.

use foldhash::{HashMap, HashMapExt, HashSet};
use serde::{Deserialize, Serialize};

use super::event::{self, TaskEventKind, TimeUs};
use super::tables::Part;
use crate::doctor::Examiner;
use crate::error::TraceError;
use crate::input::InputHash;

/// Longest time between the end of a parent and that of its children.
const LAG_US_MAX: TimeUs = 10_000;

/// Parents and children among the jobs. The maps are only used for lookups, never iterated.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Kinship {
    parent_of: HashMap<u64, u64>,
    parents: HashSet<u64>,
    /// The number of each job's name. Jobs that run the same program mostly have the same name.
    names: HashMap<u64, usize>,
    /// Scheduling classes, which are only written back.
    pub(super) classes: HashMap<u64, u8>,
}

impl Kinship {
    /// Reads the table `job_events` up to a time.
    pub(super) fn read(
        parts: &[Part],
        until: TimeUs,
        examiner: &mut Examiner,
        hash: &mut InputHash,
    ) -> Result<Self, TraceError> {
        let mut ends: HashMap<Option<String>, Vec<(TimeUs, u64)>> = HashMap::new();
        let mut kills = Vec::new();
        let mut number_of: HashMap<String, usize> = HashMap::new();
        let (mut names, mut classes) = (HashMap::new(), HashMap::new());
        for part in parts {
            let file = part.read(hash)?;
            examiner.open(&file.label);
            let mut events = event::job_events(&file)?;
            for event in &mut events {
                let Some(event) = examiner.admit(event)? else { continue };
                if event.time > until {
                    break;
                }
                classes.extend(event.class.map(|class| (event.job, class)));
                if let Some(name) = event.name.clone() {
                    let next = number_of.len();
                    names.insert(event.job, *number_of.entry(name).or_insert(next));
                }
                match event.kind {
                    TaskEventKind::Finish | TaskEventKind::Fail => {
                        ends.entry(event.user).or_default().push((event.time, event.job));
                    }
                    TaskEventKind::Kill => kills.push(event),
                    TaskEventKind::Submit
                    | TaskEventKind::Schedule
                    | TaskEventKind::Evict
                    | TaskEventKind::Lost
                    | TaskEventKind::UpdatePending
                    | TaskEventKind::UpdateRunning => {}
                }
            }
            events.report(examiner);
        }
        ends.values_mut().for_each(|ends| ends.sort_unstable());
        let mut kinship = Self { names, classes, ..Self::default() };
        for kill in kills {
            let Some(ends) = ends.get(&kill.user) else { continue };
            let before = ends.partition_point(|&(time, _)| time <= kill.time);
            let near = ends[..before].iter().rev();
            let near = near.take_while(|(time, _)| kill.time - time <= LAG_US_MAX);
            if let Some(&(_, parent)) = near.into_iter().find(|(_, job)| *job != kill.job) {
                kinship.parent_of.insert(kill.job, parent);
                kinship.parents.insert(parent);
            }
        }
        Ok(kinship)
    }

    /// Takes every job for one that has no parent.
    pub(crate) fn forget_parents(&mut self) {
        self.parent_of.clear();
        self.parents.clear();
    }

    /// Adds a job with the number of its name and its parent.
    pub fn add(&mut self, job: u64, name: Option<usize>, parent: Option<u64>) {
        self.names.extend(name.map(|name| (job, name)));
        if let Some(parent) = parent {
            self.parent_of.insert(job, parent);
            self.parents.insert(parent);
        }
    }

    /// Adds the jobs of another part of the same work.
    pub fn extend(&mut self, other: &Self) {
        self.names.extend(&other.names);
        self.parent_of.extend(&other.parent_of);
        self.parents.extend(&other.parents);
    }

    /// Returns the number of a job's name, if the job has one.
    #[must_use]
    pub fn name_of(&self, job: u64) -> Option<usize> {
        self.names.get(&job).copied()
    }

    /// Returns the job whose end ended this one.
    #[must_use]
    pub fn parent_of(&self, job: u64) -> Option<u64> {
        self.parent_of.get(&job).copied()
    }

    pub(super) fn is_parent(&self, job: u64) -> bool {
        self.parents.contains(&job)
    }
}
