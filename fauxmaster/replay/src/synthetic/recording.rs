//! A recording, taken apart into what is drawn from it: groups of jobs that belong together.

use std::collections::BTreeMap;

use cell::JobId;
use traces_model::history::{Arrival, History, Outside, TaskNumber, What};

use super::lifetimes::Lifetimes;
use crate::groups::{groups, small};

/// The recording and its groups.
#[derive(Debug)]
pub(super) struct Recording {
    pub(super) history: History,
    pub(super) groups: Vec<Group>,
    /// Groups whose tasks all arrive during the recording.
    pub(super) arriving: Vec<u32>,
    /// For each task its position among those of its group.
    pub(super) offset_of: Vec<u32>,
    /// For each task how the recording ends for it.
    pub(super) fates: Vec<Fate>,
    pub(super) lifetimes: Lifetimes,
}

/// Jobs that belong together.
#[derive(Debug, Default)]
pub(super) struct Group {
    pub(super) jobs: Vec<JobId>,
    pub(super) families: Vec<u32>,
    pub(super) outside: Vec<Outside>,
    pub(super) task_count: u32,
    /// When its first task arrives.
    pub(super) first_us: u64,
    /// Groups of the same user, as a position in [`Recording::arriving`] and a number; zeros if tasks
    /// of the group are there at the beginning.
    pub(super) of_user: (u32, u32),
}

/// The end of a task's life, as far as the recording tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// The recording says how the task ends. Later versions of a task have no fate of their own.
    Ends,
    /// The task still runs at the end of the recording.
    Runs {
        /// When it arrived.
        arrived_us: u64,
        /// Time since then.
        age_us: u64,
        /// Running time in its last act, with all the time that it waited.
        ran_us: u64,
    },
    /// The task never ran, and nobody killed it.
    Waits,
}

impl Recording {
    pub(super) fn new(history: History) -> Self {
        let group_of = groups(&history);
        let mut position_of: BTreeMap<TaskNumber, usize> = BTreeMap::new();
        let mut of_groups: Vec<Group> = Vec::new();
        let mut offset_of = Vec::with_capacity(group_of.len());
        let mut first = 0;
        for (index, job) in history.cell.jobs.iter().enumerate() {
            let Some(&name) = group_of.get(first) else { break };
            first += job.tasks.len();
            let position = *position_of.entry(name).or_insert(of_groups.len());
            if position == of_groups.len() {
                of_groups.push(Group { first_us: u64::MAX, ..Group::default() });
            }
            let group = &mut of_groups[position];
            group.jobs.push(JobId::from_index(index));
            offset_of.extend(group.task_count..group.task_count + small(job.tasks.len()));
            group.task_count += small(job.tasks.len());
        }
        let group_at = |task: TaskNumber| position_of[&group_of[task as usize]];
        for outside in &history.outside {
            if let Some(task) = outside.what.task() {
                let group = &mut of_groups[group_at(task)];
                group.first_us = group.first_us.min(outside.time_us);
                group.outside.push(*outside);
            }
        }
        let mut is_first = vec![true; history.families.len()];
        let mut was_there = vec![false; of_groups.len()];
        for (task, life) in (0..).zip(&history.lives) {
            was_there[group_at(task)] |= life.arrival == Arrival::AtBeginning;
            if let Some(family) = life.parent_in
                && std::mem::take(&mut is_first[family as usize])
            {
                of_groups[group_at(task)].families.push(family);
            }
        }
        let mut arriving: Vec<u32> = (0..small(of_groups.len())).collect();
        arriving.retain(|&group| {
            let is_arriving =
                !was_there[group as usize] && of_groups[group as usize].first_us != u64::MAX;
            if !is_arriving {
                of_groups[group as usize].first_us = history.begin_us;
            }
            is_arriving
        });
        bring_together(&history, &mut of_groups, &mut arriving);
        let (fates, lifetimes) = fates(&history);
        Self { groups: of_groups, arriving, offset_of, fates, lifetimes, history }
    }

    /// Returns the groups that have tasks at the beginning.
    pub(super) fn present(&self) -> impl Iterator<Item = u32> {
        let is_arriving = |group: &u32| self.groups[*group as usize].of_user.1 > 0;
        (0..small(self.groups.len())).filter(move |group| !is_arriving(group))
    }
}

/// Sorts the groups by their users, and notes for each of them where the others of its user are.
fn bring_together(history: &History, groups: &mut [Group], arriving: &mut [u32]) {
    let user = |group: u32| history.cell.job(groups[group as usize].jobs[0]).user;
    arriving.sort_by_key(|&group| (user(group), group));
    let mut at = 0;
    let counts: Vec<u32> =
        arriving.chunk_by(|&a, &b| user(a) == user(b)).map(|its| small(its.len())).collect();
    for count in counts {
        for &group in &arriving[at as usize..(at + count) as usize] {
            groups[group as usize].of_user = (at, count);
        }
        at += count;
    }
}

/// Returns how each task ends, and how long tasks live.
fn fates(history: &History) -> (Vec<Fate>, Lifetimes) {
    let History { begin_us, end_us, lives, acts, .. } = history;
    let first_of = history.first_versions();
    let mut arrived_us: Vec<Option<u64>> = vec![None; lives.len()];
    let mut killed_us: Vec<Option<u64>> = vec![None; lives.len()];
    for outside in &history.outside {
        match outside.what {
            What::Submit(task) => arrived_us[task as usize] = Some(outside.time_us),
            What::Kill(task) => killed_us[first_of[task as usize] as usize] = Some(outside.time_us),
            What::Update(..) | What::Leave(_) | What::Join(_) | What::Resize(..) => {}
        }
    }
    // A controller may itself have one, so several rounds may be needed.
    let mut is_news = true;
    while is_news {
        is_news = false;
        for (task, life) in lives.iter().enumerate() {
            let at_us = match life.arrival {
                Arrival::AtBeginning => Some(*begin_us),
                Arrival::FromParent { parent, after_us } => {
                    arrived_us[parent as usize].map(|at_us| at_us + after_us)
                }
                Arrival::FromOutside | Arrival::ByUpdate => None,
            };
            if arrived_us[task].is_none() && at_us.is_some() {
                arrived_us[task] = at_us;
                is_news = true;
            }
        }
    }
    // Time from a task's arrival to the end of its acts.
    let busy_us = |task: TaskNumber| -> u64 {
        let acts = lives[task as usize].acts.clone().map(|act| &acts[act as usize]);
        acts.map(|act| act.work_us + act.back_after_us.unwrap_or(0)).sum()
    };
    let mut parents_end_us = vec![0; history.families.len()];
    for (task, life) in (0..).zip(lives) {
        if let (Some(family), Some(at_us)) = (life.parent_in, arrived_us[task as usize]) {
            let end_us = &mut parents_end_us[family as usize];
            *end_us = (*end_us).max(at_us + busy_us(task));
        }
    }
    for (family, end_us) in history.families.iter().zip(parents_end_us) {
        for &(lag_us, child) in &family.kills {
            killed_us[first_of[child as usize] as usize] = Some(end_us + lag_us);
        }
    }
    let mut lifetimes = Lifetimes::new(end_us - begin_us);
    let mut fates = vec![Fate::Ends; lives.len()];
    for ((_, job, task), (number, life)) in history.cell.tasks().zip((0..).zip(lives)) {
        let Some(at_us) = arrived_us[number as usize].filter(|_| life.arrival != Arrival::ByUpdate)
        else {
            continue;
        };
        let ends_itself = life.acts.clone().last();
        let ends_itself = ends_itself.is_some_and(|act| acts[act as usize].back_after_us.is_none());
        let age_us = end_us.saturating_sub(at_us);
        let length_us = match killed_us[number as usize] {
            Some(killed_us) => Some(killed_us.saturating_sub(at_us)),
            None if !life.has_run => {
                fates[number as usize] = Fate::Waits;
                continue;
            }
            None if ends_itself => Some(busy_us(number)),
            None => {
                let ran_us = age_us.saturating_sub(busy_us(number));
                fates[number as usize] = Fate::Runs { arrived_us: at_us, age_us, ran_us };
                None
            }
        };
        if life.has_run {
            let was_there = life.arrival == Arrival::AtBeginning;
            let (band, milli_cpu) = (job.priority.band(), task.limit.cpu.0);
            lifetimes.add(band, milli_cpu, was_there, length_us.ok_or(age_us));
        }
    }
    (fates, lifetimes.finish())
}
