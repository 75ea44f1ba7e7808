//! Where each job may run: the machines of its partition that have its features and its type of GPU.

use std::collections::BTreeMap;

use cell::{Constraint, Machine};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use warnings::Note;

use super::read::{JobRow, Jobs};
use crate::machines::{Partitions, Room, features, gpu_types};

/// By the numbers of partition and features; `None` if there is no such machine.
type ByWish = BTreeMap<[u32; 2], Option<Room>>;

pub(super) struct Rooms {
    for_any_gpu: ByWish,
    by_gpu_type: BTreeMap<Box<str>, ByWish>,
}

const UNKNOWN_GPUS: &str = "jobs that ask for a GPU type which no machine is known to have, and may use any GPU because some machines state no `gpu-type`";

/// Marks the machines for each requested type of GPU, and returns the constraints.
fn gpu_rules(machines: &mut [Machine], jobs: &Jobs) -> BTreeMap<Box<str>, Constraint> {
    let mut rules = BTreeMap::new();
    for request in jobs.rows.iter().filter_map(|job| job.gpu_type.as_ref()) {
        if !rules.contains_key(request) && rules.len() < features::COUNT_MAX {
            rules.insert(request.clone(), gpu_types::mark(machines, request));
        }
    }

    rules
}

impl Rooms {
    /// Finds the rooms. A job loses features that cannot be replayed.
    pub(super) fn of(machines: &mut [Machine], jobs: &mut Jobs, examiner: &mut Examiner) -> Self {
        let has_features = machines.iter().any(features::has_any);
        let wanted =
            jobs.features.all.iter().take(if has_features { 1 + features::COUNT_MAX } else { 0 });
        let rules: Vec<_> = wanted.map(|it| features::mark(machines, it)).collect();
        let gpu_rules = gpu_rules(machines, jobs);
        let (partitions, names) = (Partitions::of(machines), &jobs.partitions.all);
        let is_one_pool = partitions.is_one_pool();
        if is_one_pool && names.len() > 2 {
            let note = Note::MachinesWithoutPartitions {
                partition_count: names.len() - 1,
                first: names[1].clone(),
            };
            examiner.tell(&jobs.file, note);
        }
        if let Some(pair) = partitions.sharing(names) {
            let [first, second] = pair.map(ToString::to_string);
            examiner.tell(&jobs.file, Note::OverlappingPartitions { first, second });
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
            let room = || partitions.room_with(name, &[rule?]);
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

        let mut by_gpu_type: BTreeMap<Box<str>, ByWish> = BTreeMap::new();
        let mut knows_types = BTreeMap::new();
        for at in 0..jobs.rows.len() {
            let job @ &JobRow { partition, features, .. } = &jobs.rows[at];
            let Some(request) = &job.gpu_type else { continue };
            let find_room = || {
                let of_features = rules.get(features as usize).and_then(Option::as_ref);
                let all: Vec<&Constraint> =
                    of_features.into_iter().chain([gpu_rules.get(request)?]).collect();
                partitions
                    .room_with(if is_one_pool { "" } else { &names[partition as usize] }, &all)
            };
            let room = by_gpu_type
                .entry(request.clone())
                .or_default()
                .entry([partition, features])
                .or_insert_with(find_room);
            let Some(for_any_gpu) = &rooms[&[partition, features]] else {
                jobs.rows[at].gpu_type = None;
                continue;
            };
            let is_usable = |machine: &&Machine| {
                for_any_gpu.constraints.iter().all(|rule| rule.holds(&machine.attributes))
            };
            let are_types_known = || gpu_types::are_all_known(machines.iter().filter(is_usable));
            if room.is_none()
                && !*knows_types.entry([partition, features]).or_insert_with(are_types_known)
            {
                jobs.remark(examiner, FindingKind::OrphanConstraint, UNKNOWN_GPUS, job);
                jobs.rows[at].gpu_type = None;
            }
        }
        Self { for_any_gpu: rooms, by_gpu_type }
    }

    pub(super) fn get(&self, job: &JobRow) -> Option<&Room> {
        let rooms =
            job.gpu_type.as_ref().map_or(&self.for_any_gpu, |request| &self.by_gpu_type[request]);
        rooms[&[job.partition, job.features]].as_ref()
    }
}
