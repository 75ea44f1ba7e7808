//! Jobs that belong together: a controller and its workers, jobs that follow each other, and all versions of a task.

use std::collections::BTreeMap;
use std::ops::Range;

use cell::Job;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use super::{Fold, Piece};
use crate::history::{Act, Arrival, Decision, Family, History, Life, Outside, TaskNumber, What};
use crate::keys::{TaskKey, original_job, small};
use crate::usage::UsageRow;

/// The jobs of one group, with all that concerns them. Tasks, acts and families have numbers within the group.
///
/// In many traces a group is a single task, which then needs no allocation for these lists.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Group {
    jobs: SmallVec<Job, 1>,
    folds: SmallVec<Fold, 1>,
    lives: SmallVec<Life, 1>,
    acts: SmallVec<Act, 1>,
    /// Sorted.
    outside: SmallVec<Outside, 1>,
    families: Vec<Family>,
    dependencies: Vec<(u64, Vec<u64>)>,
    /// By time.
    decisions: Vec<RankedDecision>,
    means: Vec<UsageRow>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct RankedDecision {
    rank: u64,
    decision: Decision,
}

impl Group {
    /// Returns the id of its first job, which no other group has.
    #[must_use]
    pub fn name(&self) -> u64 {
        self.lives[0].key.job
    }

    /// Iterates over the places of its jobs, each with its number of real tasks.
    pub fn job_sizes(&self) -> impl Iterator<Item = Fold> {
        let jobs = self.folds.chunk_by(|a, b| a.place == b.place);
        jobs.map(|folds| Fold { count: folds.iter().map(|fold| fold.count).sum(), ..folds[0] })
    }

    /// Returns the number of real tasks.
    #[must_use]
    pub fn task_count(&self) -> u64 {
        self.folds.iter().map(|fold| u64::from(fold.count)).sum()
    }

    /// Returns the number of tasks that it has while they are folded.
    #[must_use]
    pub fn fold_count(&self) -> usize {
        self.folds.len()
    }

    /// Returns the time of the first thing that happens to the group: 0 if it is there at the beginning, and `u64::MAX` if
    /// it never arrives.
    #[must_use]
    pub fn first_us(&self) -> u64 {
        if self.lives.iter().any(|life| life.arrival == Arrival::AtBeginning) {
            return 0;
        }
        let decided_us = self.decisions.first().map(|ranked| ranked.decision.time_us);
        self.outside
            .first()
            .map(|event| event.time_us)
            .into_iter()
            .chain(decided_us)
            .min()
            .unwrap_or(u64::MAX)
    }

    /// Returns the time of the last event or decision that the trace has for the group.
    #[must_use]
    pub fn last_us(&self) -> u64 {
        let decided_us = self.decisions.last().map_or(0, |ranked| ranked.decision.time_us);
        self.outside.last().map_or(0, |event| event.time_us).max(decided_us)
    }

    /// Returns a time until which a replay that has not waited yet must hold the group.
    #[must_use]
    pub fn held_until_us(&self) -> u64 {
        let is_killed = !self.families.is_empty()
            || self.outside.iter().any(|event| matches!(event.what, What::Kill(_)));
        let endless_us = if is_killed { 0 } else { u64::MAX };
        let durations =
            self.lives.iter().map(|life| life.duration_us(&self.acts).unwrap_or(endless_us));
        self.first_us().saturating_add(durations.max().unwrap_or(0)).max(self.last_us())
    }

    /// Copies the acts of a life, unless the life before it has the same ones.
    fn add_life(&mut self, life: &Life, acts: &[Act]) {
        let range = |life: &Life| life.acts.start as usize..life.acts.end as usize;
        let own = &acts[range(life)];
        let acts = match self.lives.last().filter(|last| self.acts[range(last)] == *own) {
            Some(last) => last.acts.clone(),
            None => {
                self.acts.extend(own);
                small(self.acts.len() - own.len())..small(self.acts.len())
            }
        };
        self.lives.push(Life { acts, ..life.clone() });
    }
}

/// Where a task of a piece goes.
#[derive(Clone, Copy)]
struct Member {
    group: usize,
    number: TaskNumber,
}

impl Piece {
    /// Takes the jobs apart.
    #[must_use]
    pub fn into_groups(self) -> Vec<Group> {
        let history = &self.history;
        let (mut all, mut members) = (Vec::<Group>::new(), Vec::<Member>::new());
        for (task, first) in groups(history).into_iter().enumerate() {
            let group = members.get(first as usize).map_or(all.len(), |member| member.group);
            if group == all.len() {
                all.push(Group::default());
            }
            members.push(Member { group, number: small(all[group].lives.len()) });
            all[group].add_life(&history.lives[task], &history.acts);
            all[group].folds.push(self.folds[task]);
            let key = history.lives[task].key;
            let original = TaskKey { job: original_job(key.job), ..key };
            all[group].means.extend(self.means.get(&original).map(|&mean| (original, mean)));
        }
        let group_of = |task: TaskNumber| members[task as usize].group;
        let number_of = |task: TaskNumber| members[task as usize].number;

        for (job, tasks) in self.jobs().filter(|(_, tasks)| !tasks.is_empty()) {
            let (group, id) =
                (&mut all[members[tasks.start].group], history.lives[tasks.start].key.job);
            group.jobs.push(job.clone());
            group
                .dependencies
                .extend(history.dependencies.get(&id).map(|before| (id, before.clone())));
        }

        let mut new_families = vec![None; history.families.len()];
        for group in &mut all {
            for life in &mut group.lives {
                if let Arrival::FromParent { parent, .. } = &mut life.arrival {
                    *parent = number_of(*parent);
                }
                let Some(family) = &mut life.parent_in else { continue };
                *family = *new_families[*family as usize].get_or_insert_with(|| {
                    let kills = history.families[*family as usize].kills.iter();
                    let kills = kills.map(|&(lag_us, child)| (lag_us, number_of(child))).collect();
                    group.families.push(Family { kills });
                    small(group.families.len() - 1)
                });
            }
        }

        for event in &history.outside {
            if let Some(task) = event.what.task() {
                let what = event.what.renumbered(number_of);
                all[group_of(task)].outside.push(Outside { what, ..*event });
            }
        }
        for (position, &decision) in history.decisions.iter().enumerate() {
            all[group_of(decision.task)].decisions.push(RankedDecision {
                rank: self.decision_ranks.get(position).copied().unwrap_or(0),
                decision: Decision { task: number_of(decision.task), ..decision },
            });
        }
        all
    }

    /// Puts groups together, on the machines of a history [without jobs](History::clear_jobs).
    #[must_use]
    pub fn of_groups(mut history: History, groups: &[Group]) -> Self {
        let (jobs, numbers) = in_order(groups);
        let fold_count = numbers.iter().map(Vec::len).sum();
        let mut folds = Vec::with_capacity(fold_count);
        history.lives.reserve_exact(fold_count);

        let (mut first_acts, mut first_families, mut decisions) =
            (Vec::new(), Vec::new(), Vec::new());
        for (group, numbers) in groups.iter().zip(&numbers) {
            let number_of = |task: TaskNumber| numbers[task as usize];
            first_acts.push(small(history.acts.len()));
            first_families.push(small(history.families.len()));
            history.acts.extend(&group.acts);
            history.families.extend(
                group.families.iter().map(|family| Family {
                    kills: family
                        .kills
                        .iter()
                        .map(|&(lag_us, child)| (lag_us, number_of(child)))
                        .collect(),
                }),
            );
            let renumbered =
                |event: &Outside| Outside { what: event.what.renumbered(number_of), ..*event };
            history.outside.extend(group.outside.iter().map(renumbered));
            history.dependencies.extend(group.dependencies.iter().cloned());
            decisions.extend(group.decisions.iter().map(|&RankedDecision { rank, decision }| {
                RankedDecision {
                    rank,
                    decision: Decision { task: number_of(decision.task), ..decision },
                }
            }));
        }
        history.outside.sort_unstable();
        decisions.sort_by_key(|RankedDecision { rank, decision }| {
            (decision.time_us, *rank, decision.task)
        });
        history.decisions = decisions.iter().map(|ranked| ranked.decision).collect();

        for GroupJob { group, job, tasks, .. } in jobs {
            history.cell.jobs.push(job.clone());
            folds.extend(&groups[group].folds[tasks.clone()]);
            for life in &groups[group].lives[tasks] {
                let mut life = life.clone();
                life.acts = life.acts.start + first_acts[group]..life.acts.end + first_acts[group];
                life.parent_in = life.parent_in.map(|family| family + first_families[group]);
                if let Arrival::FromParent { parent, .. } = &mut life.arrival {
                    *parent = numbers[group][*parent as usize];
                }
                history.lives.push(life);
            }
        }
        history.renumber();
        let decision_ranks = decisions.iter().map(|ranked| ranked.rank).collect();
        let means = groups.iter().flat_map(|group| group.means.iter().copied()).collect();
        Self { history, folds, decision_ranks, means }
    }
}

struct GroupJob<'a> {
    place: u64,
    group: usize,
    job: &'a Job,
    /// Numbers within the group.
    tasks: Range<usize>,
}

/// Returns the jobs of all groups by their places, and for each group the numbers that its tasks get in that order.
fn in_order(groups: &[Group]) -> (Vec<GroupJob<'_>>, Vec<Vec<TaskNumber>>) {
    let mut jobs = Vec::with_capacity(groups.len());
    for (position, group) in groups.iter().enumerate() {
        let mut first = 0;
        for job in &group.jobs {
            let tasks = first..first + job.tasks.len();
            first = tasks.end;
            jobs.push(GroupJob {
                place: group.folds[tasks.start].place,
                group: position,
                job,
                tasks,
            });
        }
    }
    jobs.sort_unstable_by_key(|job| job.place);

    let mut numbers: Vec<_> =
        groups.iter().map(|group| Vec::with_capacity(group.lives.len())).collect();
    let mut next = 0..;
    for job in &jobs {
        numbers[job.group].extend(next.by_ref().take(job.tasks.len()));
    }
    (jobs, numbers)
}

/// Returns the group of each task, named by its first task: all tasks of its job, of the jobs that
/// a task of them submits, and of those that end with them or follow them.
#[must_use]
pub fn groups(history: &History) -> Vec<TaskNumber> {
    let mut groups = Sets((0..small(history.lives.len())).collect());
    let mut of_key: BTreeMap<u64, TaskNumber> = BTreeMap::new();
    let mut parent_of: BTreeMap<u32, TaskNumber> = BTreeMap::new();
    for (number, life) in (0..).zip(&history.lives) {
        groups.join(number, *of_key.entry(life.key.job).or_insert(number));
        if let Arrival::FromParent { parent, .. } = life.arrival {
            groups.join(number, parent);
        }
        if let Some(family) = life.parent_in {
            groups.join(number, *parent_of.entry(family).or_insert(number));
        }
    }
    for (job, before) in &history.dependencies {
        let tasks = before.iter().filter_map(|other| of_key.get(job).zip(of_key.get(other)));
        tasks.for_each(|(&a, &b)| groups.join(a, b));
    }
    for (family, parent) in parent_of {
        for &(_, child) in &history.families[family as usize].kills {
            groups.join(child, parent);
        }
    }
    (0..small(history.lives.len())).map(|task| groups.of(task)).collect()
}

/// Sets that are joined: each task points to another one of its set, and the first to itself.
struct Sets(Vec<TaskNumber>);

impl Sets {
    fn of(&mut self, task: TaskNumber) -> TaskNumber {
        let mut at = task;
        while self.0[at as usize] != at {
            let next = self.0[self.0[at as usize] as usize];
            self.0[at as usize] = next;
            at = next;
        }
        at
    }

    fn join(&mut self, a: TaskNumber, b: TaskNumber) {
        let (a, b) = (self.of(a), self.of(b));
        self.0[a.max(b) as usize] = a.min(b);
    }
}
