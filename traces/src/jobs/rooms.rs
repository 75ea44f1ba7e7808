//! Where each job may run: the machines of its partition that have its features and its type of GPU.

use std::collections::{BTreeMap, BTreeSet};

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
    for request in jobs.rows.iter().filter_map(|job| job.gpu_type.clone()) {
        if !rules.contains_key(&request) && rules.len() < features::COUNT_MAX {
            rules.insert(request.clone(), gpu_types::mark(machines, &request));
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
        let mut without_features = BTreeSet::new();
        for job in jobs.rows.iter() {
            let JobRow { partition, features, .. } = *job;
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
            jobs.remark(examiner, FindingKind::OrphanConstraint, rows, &job);
            without_features.insert([partition, features]);
        }
        if !without_features.is_empty() {
            jobs.rows.change(|job| {
                if without_features.contains(&[job.partition, job.features]) {
                    job.features = 0;
                }
            });
        }

        let mut by_gpu_type: BTreeMap<Box<str>, ByWish> = BTreeMap::new();
        let mut knows_types = BTreeMap::new();
        let mut without_type = BTreeSet::new();
        let row_count = if gpu_rules.is_empty() { 0 } else { jobs.rows.len() };
        for (position, job) in jobs.rows.iter().enumerate().take(row_count) {
            let JobRow { partition, features, .. } = *job;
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
                without_type.insert(position);
                continue;
            };
            let is_usable = |machine: &&Machine| {
                for_any_gpu.constraints.iter().all(|rule| rule.holds(&machine.attributes))
            };
            let are_types_known = || gpu_types::are_all_known(machines.iter().filter(is_usable));
            if room.is_none()
                && !*knows_types.entry([partition, features]).or_insert_with(are_types_known)
            {
                jobs.remark(examiner, FindingKind::OrphanConstraint, UNKNOWN_GPUS, &job);
                without_type.insert(position);
            }
        }
        if !without_type.is_empty() {
            let mut positions = 0..;
            jobs.rows.change(|job| {
                let loses_type =
                    positions.next().is_some_and(|position| without_type.contains(&position));
                job.gpu_type.take_if(|_| loses_type);
            });
        }
        Self { for_any_gpu: rooms, by_gpu_type }
    }

    pub(super) fn get(&self, job: &JobRow) -> Option<&Room> {
        let rooms =
            job.gpu_type.as_ref().map_or(&self.for_any_gpu, |request| &self.by_gpu_type[request]);
        rooms[&[job.partition, job.features]].as_ref()
    }
}
