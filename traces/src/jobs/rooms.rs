//! Where each job may run: the machines of its partition that have its features.

use std::collections::BTreeMap;

use cell::Machine;

use super::features;
use super::machines::{Partitions, Room};
use super::read::{JobRow, Jobs};
use crate::doctor::{Examiner, FindingKind};

/// By the numbers of partition and features; `None` if there is no such machine.
pub(super) struct Rooms(BTreeMap<[u32; 2], Option<Room>>);

impl Rooms {
    /// Finds the rooms. A job loses features that cannot be replayed.
    pub(super) fn of(machines: &mut [Machine], jobs: &mut Jobs, examiner: &mut Examiner) -> Self {
        let has_features = machines.iter().any(features::has_any);
        let wanted =
            jobs.features.all.iter().take(if has_features { 1 + features::COUNT_MAX } else { 0 });
        let rules: Vec<_> = wanted.map(|it| features::mark(machines, it)).collect();
        let (partitions, names) = (Partitions::of(machines), &jobs.partitions.all);
        let is_one_pool = partitions.is_one_pool();
        if is_one_pool && names.len() > 2 {
            let said = format!(
                "the machines name no partitions, so all {} share them; `partition={}` in --cluster keeps one apart",
                names.len() - 1,
                names[1]
            );
            examiner.tell(&jobs.file, said);
        }
        if let Some([one, other]) = partitions.sharing(names) {
            let said = format!(
                "partitions such as {one} and {other} share machines; but for --queue slurm, each has a queue of its own, and that whose first job came first is served first"
            );
            examiner.tell(&jobs.file, said);
        }
        let mut rooms = BTreeMap::new();
        for at in 0..jobs.rows.len() {
            let JobRow { partition, features, .. } = jobs.rows[at];
            let name = if is_one_pool { "" } else { &names[partition as usize] };
            rooms.entry([partition, 0]).or_insert_with(|| partitions.room(name));
            if features == 0 {
                continue;
            }
            let rule = rules.get(features as usize).and_then(Option::as_ref);
            let room = || partitions.room_with(name, Some(rule?.clone()));
            let rows = match (rooms.entry([partition, features]).or_insert_with(room), rule) {
                (Some(_), _) => continue,
                _ if !has_features => {
                    "jobs that ask for features, which no machine states, and may run anywhere"
                }
                (None, Some(_)) => {
                    "jobs that ask for features which no machine of their partition has, and may run on any"
                }
                (None, None) => {
                    "jobs with features that are too many or have counts of nodes, which may run anywhere"
                }
            };
            jobs.remark(examiner, FindingKind::OrphanConstraint, rows, &jobs.rows[at]);
            jobs.rows[at].features = 0;
        }
        Self(rooms)
    }

    pub(super) fn get(&self, job: &JobRow) -> Option<&Room> {
        self.0[&[job.partition, job.features]].as_ref()
    }
}
