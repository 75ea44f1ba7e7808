//! The jobs of a table or a log that not even the empty cell holds. A few are left out. Many mean that the cluster is
//! described wrongly.

use std::collections::BTreeMap;

use anyhow::bail;
use cell::{Capacity, Constraint, JobId, Resources};
use traces::history::History;
use warnings::{Note, Problem, Warning, problem};

use super::{Edition, Run};
use crate::args::AccountingName;
use crate::work::Work;

/// At most one job in so many is left out without `--lenient`. Our guess: a real log has a few jobs for nodes that are gone.
const LEFT_OUT_ONE_IN: u64 = 20;

/// The number of jobs that the warning names.
const NAMED_MAX: usize = 10;

/// Milli-cores, bytes of memory, milli-GPUs and bytes of disk.
type Amounts = [u64; 4];

fn asked(limit: &Resources) -> Amounts {
    [limit.cpu.0, limit.ram.0, u64::from(limit.gpu.count) * limit.gpu.milli_each.0, limit.disk.0]
}

fn offered(size: &Capacity) -> Amounts {
    let disk = size.disk.map_or(u64::MAX, |disk| disk.0);
    [size.cpu.0, size.ram.0, u64::from(size.gpu_count) * 1000, disk]
}

/// Returns how many tasks of a size one machine holds.
fn copies(task: Amounts, machine: Amounts) -> u64 {
    let by_resource = machine.into_iter().zip(task).filter_map(|(has, asks)| has.checked_div(asks));
    by_resource.min().unwrap_or(u64::MAX)
}

/// Returns the sum of sizes, each of which comes with its number.
fn total(sizes: impl Iterator<Item = (Amounts, u64)>) -> Amounts {
    sizes.fold([0; 4], |sum, (size, count)| {
        std::array::from_fn(|resource| {
            sum[resource].saturating_add(size[resource].saturating_mul(count))
        })
    })
}

fn written(amounts: Amounts, resource: usize) -> String {
    let amount = amounts[resource];
    match resource {
        0 => format!("cpu={}", amount as f64 / 1e3),
        1 => format!("ram={}", terminal::bytes(amount)),
        2 => format!("gpu={}", amount as f64 / 1e3),
        _ => format!("disk={}", terminal::bytes(amount)),
    }
}

/// Why the empty cell does not hold a job.
#[derive(Clone, Copy)]
enum Shortage {
    /// No machine holds one of its tasks. `most` has the highest amount of each resource on any machine.
    Machine { task: Amounts, most: Amounts },
    /// The cell holds only some tasks of its gang.
    Gang { task: Amounts, count: u64, held_count: u64 },
    /// The cell holds the tasks of each size in its gang, but has less than their sum.
    Sum { sum: Amounts },
}

impl Shortage {
    fn reason(self) -> Problem {
        let all = |task: Amounts| {
            let resources = (0..task.len()).filter(|&resource| task[resource] > 0);
            Vec::from_iter(resources.map(|resource| written(task, resource))).join(",")
        };
        match self {
            Self::Gang { task, count, held_count } => problem!(
                "it needs {count} times {request} at once, and the cell holds {held_count}",
                count,
                request = all(task),
                held_count
            ),
            Self::Sum { sum } => problem!(
                "it needs {request} at once, which is more than all machines that it may use have",
                request = all(sum)
            ),
            Self::Machine { task, most } => {
                match (0..task.len()).find(|&resource| task[resource] > most[resource]) {
                    Some(resource) => problem!(
                        "it needs {request} on one machine, and the largest that it may use has {capacity}",
                        request = written(task, resource),
                        capacity = written(most, resource)
                    ),
                    None => {
                        problem!("no machine that it may use has {request}", request = all(task))
                    }
                }
            }
        }
    }
}

/// The empty cell.
struct EmptyCell {
    /// Whether the number of machines is settled, so that a gang can be too large.
    has_fixed_size: bool,
    /// For each list of constraints, the sizes of the machines that meet it, with their numbers.
    sizes: BTreeMap<Vec<Constraint>, Vec<(Amounts, u64)>>,
}

impl EmptyCell {
    fn shortage(&mut self, history: &History, id: JobId) -> Option<Shortage> {
        let job = history.cell.job(id);
        if !self.sizes.contains_key(&job.constraints[..]) {
            let mut counts = BTreeMap::new();
            for machine in history.cell.machines.iter() {
                if job.constraints.iter().all(|rule| rule.allows(&machine.attributes)) {
                    *counts.entry(offered(&machine.capacity)).or_default() += 1;
                }
            }
            self.sizes.insert(job.constraints.to_vec(), Vec::from_iter(counts));
        }
        let sizes = &self.sizes[&job.constraints[..]];
        let held_count = |task| {
            let of_sizes =
                sizes.iter().map(|&(size, count)| copies(task, size).saturating_mul(count));
            of_sizes.fold(0, u64::saturating_add)
        };

        let alike = || job.tasks.chunk_by(|a, b| a.limit == b.limit);
        let requests = || alike().map(|tasks| (asked(&tasks[0].limit), tasks.len() as u64));
        if !history.is_gang(id) || !self.has_fixed_size {
            // The other rows of a service can run without this one.
            let is_lost = |(task, _)| held_count(task) == 0;
            if !(requests().all(is_lost) || history.is_gang(id) && requests().any(is_lost)) {
                return None;
            }
        }
        let least = history.terms(id).and_then(|terms| terms.gang_min);
        let least = least.or(history.profile(id).task_counts.map(|[least, ..]| least));
        let of_one_size = requests().find_map(|(task, count)| {
            let count = least.map_or(count, |least| count.min(least.into()));
            match held_count(task) {
                // The one machine is a pool of processors.
                0 if !history.nodes.is_empty() => {
                    let core = [1000, 0, 0, 0];
                    let count = task[0].div_ceil(1000);
                    Some(Shortage::Gang { task: core, count, held_count: held_count(core) })
                }
                0 => {
                    let highest = |resource| sizes.iter().map(|(size, _)| size[resource]).max();
                    let most =
                        std::array::from_fn(|resource: usize| highest(resource).unwrap_or(0));
                    Some(Shortage::Machine { task, most })
                }
                held_count => (self.has_fixed_size && held_count < count)
                    .then_some(Shortage::Gang { task, count, held_count }),
            }
        });
        let needs_all = self.has_fixed_size && least.is_none() && history.is_gang(id);
        of_one_size.or_else(|| {
            let sum = needs_all.then(|| total(requests()))?;
            (copies(sum, total(sizes.iter().copied())) == 0).then_some(Shortage::Sum { sum })
        })
    }
}

/// The jobs that the empty cell does not hold.
#[derive(Default)]
pub(super) struct Oversized {
    job_count: u64,
    task_count: u64,
    /// The first of them.
    named: Vec<(String, Shortage)>,
}

impl Run {
    fn empty_cell(&self, work: &Work) -> EmptyCell {
        let is_resized = self.fewest_machines.is_some()
            || self.offered_load().is_some() && !work.scales_arrivals();
        EmptyCell { has_fixed_size: !is_resized, sizes: BTreeMap::new() }
    }

    /// Finds the jobs of a user's list that can never run.
    ///
    /// # Errors
    /// If they are too many to be left out.
    pub(super) fn oversized(&self, work: &Work) -> anyhow::Result<Oversized> {
        let (traits, mut found) = (self.trace_name.traits(), Oversized::default());
        // Otherwise only the replay knows what a task is charged.
        let charges_limits = self.accounting_name() == AccountingName::Limits
            && self.right_size.is_none()
            && self.autoscaling().is_none();
        let is_list = (traits.is_job_table || traits.is_job_log)
            && !work.is_generated()
            && work.recording.cell.kube.is_none();
        if self.edition == Edition::V0_6 || !is_list || !charges_limits {
            return Ok(found);
        }

        let (mut cell, mut all_count) = (self.empty_cell(work), 0);
        let mut visit = |history: &History, count_of: &dyn Fn(usize) -> u32| {
            all_count += history.cell.jobs.len() as u64;
            let mut numbers = 0..0;
            for (index, job) in history.cell.jobs.iter().enumerate() {
                numbers = numbers.end..numbers.end + job.tasks.len();
                let Some(shortage) = cell.shortage(history, JobId::from_index(index)) else {
                    continue;
                };
                found.job_count += 1;
                found.task_count +=
                    numbers.clone().map(|number| u64::from(count_of(number))).sum::<u64>();
                if found.named.len() < NAMED_MAX {
                    found.named.push((job.name.clone(), shortage));
                }
            }
        };
        // Only for a gang does the number of its tasks matter.
        if work.recording.gangs {
            work.each_history(&mut |history| visit(history, &|_| 1));
        } else {
            work.each_folded(&mut visit);
        }

        let (count, are_all) = (found.job_count, found.job_count == all_count);
        // One array may be most of the work. The tasks of a gang only say how wide it is.
        let have_most_tasks =
            !work.recording.gangs && found.task_count * 2 > work.survey().task_count;
        let are_many = (count * LEFT_OUT_ONE_IN > all_count || have_most_tasks) && !self.lenient;
        if let Some((job, shortage)) = found.named.first().filter(|_| are_all || are_many) {
            let mut notes = work.recording.doctor.findings.iter().filter_map(|it| it.note());
            let near_miss = notes.find(|note| matches!(note, Note::NearMisses { .. }));
            let cure = match *shortage {
                _ if let Some(note) = near_miss => {
                    problem!("; {note}", note = Problem::from(note.clone()))
                }
                Shortage::Machine { task, most }
                    if traits.is_job_table && copies(task.map(|asks| asks.min(1)), most) > 0 =>
                {
                    problem!("; to split jobs that are larger than a node, add {--columns=nodes=-}")
                }
                Shortage::Machine { .. } | Shortage::Gang { .. } | Shortage::Sum { .. } => {
                    Problem::default()
                }
            };
            let leaving = match are_all {
                true => Problem::default(),
                false => problem!("; to leave such jobs out, add {--lenient=true}"),
            };
            bail!(
                problem!(
                    UnfitTrace,
                    "{source}: {count} of {all_count:job} can never run, such as {job:?}: {reason}; check the machines{cure}{leaving}",
                    source = self.trace_name.without_options(),
                    count,
                    all_count,
                    job,
                    reason = shortage.reason(),
                    cure, leaving)
                .on_one_line()
            );
        }
        Ok(found)
    }

    /// Takes those jobs out of the work, so that they neither count as waiting nor block a queue, and names them.
    pub(super) fn leave_out_oversized(&self, work: &mut Work) -> anyhow::Result<()> {
        let Oversized { job_count, task_count, named } = self.oversized(work)?;
        if job_count == 0 {
            return Ok(());
        }
        let mut cell = self.empty_cell(work);
        work.change_numbered(&mut |piece| {
            *piece = piece.clone().unfolded();
            let history = &mut piece.history;
            let mut is_kept = Vec::with_capacity(history.lives.len());
            for (index, job) in history.cell.jobs.iter().enumerate() {
                let fits = cell.shortage(history, JobId::from_index(index)).is_none();
                is_kept.extend(std::iter::repeat_n(fits, job.tasks.len()));
            }
            let mut decisions = history.decisions.iter();
            piece.decision_ranks.retain(|_| {
                decisions.next().is_some_and(|decision| is_kept[decision.task as usize])
            });
            let new_numbers = history.retain_tasks(&is_kept);
            piece.retain_folds(&new_numbers);
        })?;
        work.warnings.push(Warning::UnplaceableTasks {
            count: task_count,
            has_more: job_count > named.len() as u64,
            are_gangs: named
                .iter()
                .any(|(_, shortage)| !matches!(shortage, Shortage::Machine { .. })),
            names: named.into_iter().map(|(name, _)| name).collect(),
            left_out_job_count: Some(job_count),
        });
        Ok(())
    }
}
