//! Changes to a history that answer "what if": more work, several cells, more failures.
//!
//! In: a [`History`] and a seed. Out: the history changed in place. What belongs together, such as a
//! controller with its workers, is copied, left out or put into a cell as a whole.

use std::collections::BTreeMap;

use cell::{Band, Cell, Constraint, DomainKind, MachineId, Predicate, Spread, Strength};
use scheduler::{UsageRatio, mix};
use traces_model::history::pieces::Copied;
use traces_model::history::{Arrival, History, Outside, TaskNumber, What};
use traces_model::keys::TaskKey;
pub(crate) use traces_model::keys::{JOB_IDS, original_job};

use crate::draw::Draw;
use crate::groups::{groups, small};

/// Attribute that says to which cell a machine belongs.
const CELL: &str = "cell";

/// Returns the task of which a task is a copy, or itself.
pub(crate) fn original(task: TaskKey) -> TaskKey {
    TaskKey { job: original_job(task.job), ..task }
}

/// Returns the trace's own id of a task's job, with `+N` for a copy. The cell may have that job in
/// several parts, named `ID.PART`.
#[must_use]
pub fn job_id(history: &History, task: TaskNumber) -> String {
    let key = history.lives[task as usize].key.job;
    let name = &history.cell.job(history.job_of(task)).name;
    let number = original_job(key).to_string();
    match (name.split(['.', '+']).next() == Some(&number), key / JOB_IDS) {
        (false, _) => name.clone(),
        (true, 0) => number,
        (true, copy) => format!("{number}+{copy}"),
    }
}

/// A factor in thousandths.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Factor(pub u64);

impl Factor {
    /// Returns the factor as a float.
    #[must_use]
    #[expect(clippy::cast_precision_loss, reason = "factors are far below 2^53")]
    pub fn value(self) -> f64 {
        self.0 as f64 / 1000.0
    }
}

/// Changes the work that arrives to `factor` times as much. Whole jobs are drawn; copies arrive at
/// other times than their originals.
///
/// The history may be a piece of a longer one. Returns the tasks that were added.
pub fn change_load(history: &mut History, factor: Factor, seed: u64) -> Vec<Copied> {
    let draw = Draw::new(seed, 1);
    let (begin_us, window_us) = (history.begin_us, history.end_us - history.begin_us + 1);
    let anywhen = |salt, _| begin_us + draw.below(salt, window_us);
    arrive(history, &anywhen, &|group| draw.times(group, factor))
}

/// Number of time blocks in a bootstrap resample. Our choice: short enough to keep the profile of the
/// load, and long enough that a job and its copy seldom meet in a queue.
const BLOCK_COUNT: u64 = 16;

/// Makes a Poisson bootstrap resample of the arriving jobs: each arrives once on average.
///
/// A copy arrives within the time block of its original. At any other time it would bias the load: a
/// job that the end of the trace cut off is endless, and an earlier copy would run for much longer.
///
/// The history may be a piece of a longer one. Returns the tasks that were added.
pub fn draw_jobs(history: &mut History, seed: u64) -> Vec<Copied> {
    let draw = Draw::new(seed, 4);
    let begin_us = history.begin_us;
    let block_us =
        (history.totals().last_submit_us.map_or(0, |us| us - begin_us) + 1).div_ceil(BLOCK_COUNT);
    let nearby = |salt, us: u64| us - (us - begin_us) % block_us + draw.below(salt, block_us);
    arrive(history, &nearby, &|group| draw.poisson(group))
}

/// Draws the arrival of a copy, from a salt and the arrival of its original.
type When<'a> = &'a dyn Fn(u64, u64) -> u64;

/// Lets each group of jobs arrive as often as `wanted` says for the number that its first task has in the whole trace.
fn arrive(history: &mut History, when: When<'_>, wanted: &dyn Fn(u64) -> u64) -> Vec<Copied> {
    history.log.starts = Default::default();
    let group_of = groups(history);
    // Tasks that are there at the beginning stay as they are.
    let mut is_fixed = vec![false; history.lives.len()];
    for (life, &group) in history.lives.iter().zip(&group_of) {
        is_fixed[group as usize] |= life.arrival == Arrival::AtBeginning;
    }
    // So do the services and daemons of a cluster: a new revision of a Deployment makes sense only once.
    if history.cell.kube.is_some() {
        let mut is_batch = vec![false; history.lives.len()];
        for (life, &group) in history.lives.iter().zip(&group_of) {
            is_batch[group as usize] |= !life.acts.is_empty();
        }
        for (is_fixed, is_batch) in is_fixed.iter_mut().zip(is_batch) {
            *is_fixed |= !is_batch;
        }
    }
    let draw = |(task, &group): (TaskNumber, &TaskNumber)| match task == group
        && !is_fixed[group as usize]
    {
        true => wanted(history.number_in_whole(group)),
        false => 1,
    };
    let drawn: Vec<u64> = (0..).zip(&group_of).map(draw).collect();
    let times = |group: TaskNumber| drawn[group as usize];
    let copies = group_of.iter().map(|&group| times(group)).max().unwrap_or(0);
    let original_count = history.outside.len();
    // Copies of copies need ids of their own.
    let stride = history.totals().last_copy + 1;
    let mut copied = Vec::new();
    for round in 1..copies {
        let originals =
            add_copy(history, &group_of, original_count, round * stride, when, &|group| {
                times(group) > round
            });
        copied.extend(originals.map(|original| Copied { original, round }));
    }
    let mut index = 0;
    history.outside.retain(|outside| {
        index += 1;
        let task = outside.what.task().filter(|_| index <= original_count);
        task.is_none_or(|task| times(group_of[task as usize]) > 0)
    });
    history.outside.sort_unstable();
    history.renumber();
    copied
}

/// Adds the copies with this number of all wanted groups. Returns the tasks that it has copied, ascending.
fn add_copy(
    history: &mut History,
    group_of: &[TaskNumber],
    original_count: usize,
    copy: u64,
    when: When<'_>,
    is_wanted: &dyn Fn(TaskNumber) -> bool,
) -> impl Iterator<Item = TaskNumber> + use<> {
    let mut number_of: BTreeMap<TaskNumber, TaskNumber> = BTreeMap::new();
    let mut next = small(history.lives.len());
    let mut first = 0;
    for job in 0..history.cell.jobs.len() {
        let count = small(history.cell.jobs[job].tasks.len());
        let tasks = first..first + count;
        first += count;
        // All tasks of a job are of one group.
        if tasks.end as usize > group_of.len() {
            break; // copies
        }
        if tasks.is_empty() || !is_wanted(group_of[tasks.start as usize]) {
            continue;
        }
        let mut copied = history.cell.jobs[job].clone();
        copied.name = format!("{}+{copy}", copied.name);
        history.cell.jobs.push(copied);
        if let Some(kube) = &mut history.cell.kube {
            kube.copy_job(cell::JobId::from_index(job), 0..count);
        }
        for task in tasks {
            number_of.insert(task, next);
            next += 1;
            let mut life = history.lives[task as usize].clone();
            if let Some(before) = history.dependencies.get(&life.key.job) {
                let before = before.iter().map(|job| job + copy * JOB_IDS).collect();
                history.dependencies.insert(life.key.job + copy * JOB_IDS, before);
            }
            life.key = TaskKey { job: life.key.job + copy * JOB_IDS, ..life.key };
            history.lives.push(life);
        }
    }
    let copied = |task: TaskNumber| number_of.get(&task).copied();
    let mut family_of: BTreeMap<u32, u32> = BTreeMap::new();
    for &task in number_of.values() {
        let life = &mut history.lives[task as usize];
        if let Arrival::FromParent { parent, .. } = &mut life.arrival {
            *parent = copied(*parent).expect("families are copied as a whole");
        }
        if let Some(family) = &mut life.parent_in {
            *family = *family_of.entry(*family).or_insert_with(|| {
                let mut of_copies = history.families[*family as usize].clone();
                for (_, child) in &mut of_copies.kills {
                    *child = copied(*child).expect("families are copied as a whole");
                }
                history.families.push(of_copies);
                small(history.families.len() - 1)
            });
        }
    }
    let end_us = history.end_us;
    // Events of a group keep their distances; its first event comes at another time.
    let mut moved: BTreeMap<TaskNumber, (u64, u64)> = BTreeMap::new();
    for index in 0..original_count {
        let Outside { time_us, what } = history.outside[index];
        let Some(task) = what.task() else { continue };
        let group = group_of[task as usize];
        let what = match what {
            What::Kill(task) => copied(task).map(What::Kill),
            What::Update(from, to) => copied(from).zip(copied(to)).map(|(a, b)| What::Update(a, b)),
            What::Submit(task) => copied(task).map(What::Submit),
            What::Leave(_) | What::Join(_) | What::Resize(..) => None,
        };
        let Some(what) = what else { continue };
        let (from_us, to_us) = *moved.entry(group).or_insert_with(|| {
            let salt = history.number_in_whole(group) | copy << 32;
            (time_us, when(salt, time_us))
        });
        let time_us = to_us + (time_us - from_us);
        // A job that the end of its log cut off would otherwise run to its time limit.
        let is_cut = |it: TaskNumber| {
            let life = &history.lives[it as usize];
            life.acts.is_empty()
                && life.has_run
                && history.requested_us.contains_key(&original_job(life.key.job))
        };
        let time_us = if matches!(what, What::Kill(it) if is_cut(it)) {
            time_us.min(end_us)
        } else {
            time_us
        };
        if time_us <= end_us {
            history.outside.push(Outside { time_us, what });
        }
    }
    number_of.into_keys()
}

/// Lets every job of several tasks prefer the machines that have the fewest of them.
pub fn spread_jobs(cell: &mut Cell) {
    for job in 0..cell.jobs.len() {
        let job = &mut cell.jobs[job];
        if job.tasks.len() > 1 && !job.different_machines && job.spread.is_empty() {
            job.spread.push(Spread { domain: DomainKind::Machine, max_per_domain: None });
        }
    }
}

/// Gives each task the reservation of its band, for [`scheduler::Accounting::Recorded`].
pub fn reserve_by_band(cell: &mut Cell, ratio_of: &dyn Fn(Band) -> UsageRatio) {
    for job in 0..cell.jobs.len() {
        let job = &mut cell.jobs[job];
        let ratio = ratio_of(job.priority.band());
        for task in job.tasks.iter_mut() {
            task.reservation = Some(ratio.reservation(task.limit));
        }
    }
}

/// Splits the machines at random into cells of equal size, and the jobs among the cells. A task that
/// runs at the beginning stays where it is until it is evicted.
pub fn split_into_cells(history: &mut History, cell_count: u64, seed: u64) {
    let draw = Draw::new(seed, 2);
    let mut machines: Vec<usize> = (0..history.cell.machines.len()).collect();
    // The records of a machine whose capacity changes have one name, and stay together.
    let name = |machine: usize| history.cell.machines[machine].name.clone();
    machines.sort_by_cached_key(|&machine| {
        (name(machine).bytes().fold(0, |hash, byte| draw.number(hash ^ u64::from(byte))), machine)
    });
    let mut turn = 0;
    let mut last = None;
    let mut cells = vec![0; machines.len()];
    for machine in machines {
        let name = Some(name(machine));
        turn += u64::from(last.is_some() && last != name);
        last = name;
        cells[machine] = turn % cell_count;
    }
    for (machine, cell) in history.cell.machines.iter_mut().zip(cells) {
        machine.attributes.insert(CELL.to_owned(), cell.to_string());
    }
    let group_of = groups(history);
    let mut first = 0;
    for job in 0..history.cell.jobs.len() {
        let Some(group) = group_of.get(first).map(|&group| history.number_in_whole(group)) else {
            break;
        };
        let job = &mut history.cell.jobs[job];
        first += job.tasks.len();
        job.constraints.push(Constraint {
            attribute: CELL.to_owned(),
            predicate: Predicate::Equal(draw.below(group, cell_count).to_string()),
            strength: Strength::Hard,
        });
    }
}

/// Changes the number of machine failures to `factor` times as many. Added ones last as long as
/// recorded ones, on machines that did not fail in the recording.
pub fn change_failures(history: &mut History, factor: Factor, seed: u64) {
    let draw = Draw::new(seed, 3);
    let mut left_at: BTreeMap<MachineId, u64> = BTreeMap::new();
    let mut changes: Vec<MachineId> = history.absent.clone();
    // Each failure, with the time until the machine was back.
    let mut failures: Vec<(MachineId, u64, Option<u64>)> = Vec::new();
    for outside in &history.outside {
        match outside.what {
            What::Leave(machine) => {
                left_at.insert(machine, outside.time_us);
                changes.push(machine);
            }
            What::Join(machine) => {
                changes.push(machine);
                if let Some(left_us) = left_at.remove(&machine) {
                    failures.push((machine, left_us, Some(outside.time_us - left_us)));
                }
            }
            What::Resize(from, to) => changes.extend([from, to]),
            What::Kill(_) | What::Update(..) | What::Submit(_) => {}
        }
    }
    failures.extend(left_at.into_iter().map(|(machine, left_us)| (machine, left_us, None)));
    failures.sort_unstable();
    changes.sort_unstable();
    let mut steady: Vec<MachineId> = (0..history.cell.machines.len())
        .map(MachineId::from_index)
        .filter(|machine| changes.binary_search(machine).is_err())
        .collect();
    for (number, (machine, left_us, back_after_us)) in (0..).zip(failures) {
        let times = draw.times(number, factor);
        if times == 0 {
            let back_us = back_after_us.map(|after_us| left_us + after_us);
            history.outside.retain(|outside| match outside.what {
                What::Leave(left) => left != machine || outside.time_us != left_us,
                What::Join(back) => back != machine || Some(outside.time_us) != back_us,
                What::Kill(_) | What::Update(..) | What::Submit(_) | What::Resize(..) => true,
            });
        }
        for copy in 1..times {
            if steady.is_empty() {
                break;
            }
            let salt = number | copy << 32;
            let at = draw.below(salt, steady.len() as u64);
            let machine = steady.swap_remove(usize::try_from(at).expect("an index"));
            let window_us = history.end_us - history.begin_us + 1;
            let time_us = history.begin_us + draw.below(mix(salt), window_us);
            history.outside.push(Outside { time_us, what: What::Leave(machine) });
            if let Some(after_us) = back_after_us {
                let time_us = time_us + after_us;
                history.outside.push(Outside { time_us, what: What::Join(machine) });
            }
        }
    }
    history.outside.sort_unstable();
}
