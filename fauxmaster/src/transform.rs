//! The Borg paper's experiments on a workload: what do separate cells or fixed sizes cost?
//!
//! In: a trace, the options of a compaction and a [`Transform`]. Out: the machines that the changed
//! workload needs, trial by trial. Each of several cells is compacted from all machines of the trace, with
//! its own share that may stay pending, and their sizes are added. Jobs in an alloc set stay with it.
//!
//! Source: Borg (EuroSys '15) §5.2 to §5.4, figures 5, 6, 7 and 9.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::time::Instant;

use anyhow::{Context, bail};
use cell::{Bytes, Cell, JobId, MilliCpu, TaskId};
use rand::seq::SliceRandom;
use rayon::prelude::*;
use scheduler::{Accounting, Snapshot, pass_on};
use serde::Serialize;
use traces::Trace;

use crate::compact::{
    CompactError, CompactOptions, CompactRules, Compaction, Costs, compact, nearest_rank,
};
use crate::report::CompactReport;
use crate::workload::{self, Purpose};

/// The paper's smallest buckets.
const BUCKET_CPU_MIN: u64 = 500;
const BUCKET_RAM_MIN: u64 = 1 << 30;

/// Copies of the cell in which the paper looks for room for bucketed tasks.
const BUCKET_CLONES: usize = 4;

/// A change to the workload before it is compacted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Transform {
    /// The workload as it is.
    #[default]
    None,
    /// One cell for production and monitoring, one for the rest.
    Segregate,
    /// A cell for each user whose memory limits add up to this much, and one for the rest.
    UserCells(Bytes),
    /// So many cells, to which the jobs are dealt in turn after a new shuffle in each trial.
    Cells(usize),
    /// Production's CPU and memory limits are rounded up to powers of two. Tasks that then find no room
    /// in four copies of the cell are left out.
    BucketsLower,
    /// The same, but each such task gets a machine of its own.
    BucketsUpper,
}

impl FromStr for Transform {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        Ok(match text.trim().split_once('=').unwrap_or((text.trim(), "")) {
            ("none", "") => Self::None,
            ("segregate", "") => Self::Segregate,
            ("user-cells", size) => {
                Self::UserCells(Bytes::parse(size).context("write a size, as in user-cells=10TiB")?)
            }
            ("cells", count) => Self::Cells(
                crate::args::up_to::<1000>(count).map_err(anyhow::Error::msg).context("cells=N")?,
            ),
            ("buckets", "lower") => Self::BucketsLower,
            ("buckets", "upper") => Self::BucketsUpper,
            _ => bail!(
                "write none, segregate, user-cells=SIZE, cells=N, buckets=lower or buckets=upper"
            ),
        })
    }
}

impl fmt::Display for Transform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("none"),
            Self::Segregate => f.write_str("segregate"),
            Self::UserCells(size) => {
                write!(f, "user-cells={}", terminal::bytes(size.0).replace(char::is_whitespace, ""))
            }
            Self::Cells(count) => write!(f, "cells={count}"),
            Self::BucketsLower => f.write_str("buckets=lower"),
            Self::BucketsUpper => f.write_str("buckets=upper"),
        }
    }
}

/// The options of a compaction beside its [shape](crate::args::CompactShape).
#[derive(clap::Args, Clone, Copy, Debug, Default)]
pub struct TransformArgs {
    /// Transform the workload as in the Borg paper's experiments.
    ///
    /// If the workload is split into several cells, the result is their total number of machines.
    ///
    /// `segregate` puts production and non-production jobs in separate cells.
    ///
    /// `user-cells=10TiB` gives a separate cell to each user whose memory limits total at least 10 TiB.
    ///
    /// `cells=N` divides the jobs randomly among N cells.
    ///
    /// `buckets=lower` and `buckets=upper` round the limits of production tasks up to powers of two. A task that then
    /// fits nowhere is dropped (`lower`) or gets a machine of its own (`upper`).
    #[arg(long, value_name = "TRANSFORM", default_value = "none")]
    pub transform: Transform,
    /// The method.
    #[command(flatten)]
    pub rules: CompactRules,
}

impl TransformArgs {
    /// Refuses two measures of what may stay pending.
    ///
    /// # Errors
    /// If both are given.
    pub fn check(&self, options: &CompactOptions) -> anyhow::Result<()> {
        self.rules.check(options)
    }
}

/// The result of compacting a changed workload.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Transformed {
    /// Machines and bounds of all cells together; the other counts are those of the first trial.
    #[serde(flatten)]
    pub report: CompactReport,
    /// The transform, as on the command line.
    pub transform: String,
    /// Number of cells that have tasks.
    pub cell_count: usize,
    /// Number of bucketed tasks that found no room, in each trial.
    pub unfit_by_trial: Vec<usize>,
    #[serde(skip)]
    pub(crate) costs: Costs,
}

/// Does the same as [`compact()`] with a changed workload.
///
/// # Errors
/// As [`compact()`], for any of the cells.
pub fn compact_transformed(
    trace: &Trace,
    options: &CompactOptions,
    TransformArgs { transform, rules }: TransformArgs,
    progress: &(dyn Fn(usize) + Sync),
) -> Result<Transformed, CompactError> {
    let name = transform.to_string();
    if transform == Transform::None {
        let ((report, costs), unfit_by_trial) =
            (compact(trace, options, rules, progress)?, vec![0; options.trials]);
        return Ok(Transformed { report, transform: name, cell_count: 1, unfit_by_trial, costs });
    }
    let began = Instant::now();
    let tasks = workload::from_scratch(trace);
    Compaction::check(&tasks, options)?;
    let is_bucketed = matches!(transform, Transform::BucketsLower | Transform::BucketsUpper);
    let (mut cell, mut own) = (trace.cell.clone(), options.clone());
    if is_bucketed {
        own.accounting = round_up(&mut cell, options.accounting);
    }
    let done = std::sync::atomic::AtomicUsize::new(0);
    let one = |trial: u64| {
        let unfit =
            if is_bucketed { unfit(&cell, &tasks, (&own, rules), trial) } else { BTreeSet::new() };
        let fitting = tasks.iter().copied().filter(|task| !unfit.contains(task)).collect();
        let cells = split(&cell, fitting, transform, (own.seed, trial)).into_iter();
        let cells = cells.map(|tasks| Compaction::of(&cell, tasks, &own, rules)?.one_trial(trial));
        let cells = cells.collect::<Result<Vec<CompactReport>, _>>()?;
        progress(done.fetch_add(1, std::sync::atomic::Ordering::Relaxed) + 1);
        Ok((cells, unfit.len()))
    };
    let trials = (0..options.trials as u64).into_par_iter().map(one);
    let (trials, unfit_by_trial): (Vec<_>, Vec<_>) =
        trials.collect::<Result<Vec<_>, CompactError>>()?.into_iter().unzip();
    let sums = |of: fn(&CompactReport) -> usize| -> Vec<usize> {
        trials.iter().map(|cells| cells.iter().map(of).sum()).collect()
    };
    let with_own_machines = |of| -> Vec<usize> {
        let per_task = usize::from(transform == Transform::BucketsUpper);
        sums(of)
            .into_iter()
            .zip(&unfit_by_trial)
            .map(|(sum, unfit)| sum + unfit * per_task)
            .collect()
    };
    let machines_by_trial = with_own_machines(|it| it.machines_max);
    let lower_bound_by_trial = with_own_machines(|it| it.lower_bound);
    let mut sorted = machines_by_trial.clone();
    sorted.sort_unstable();
    let report = CompactReport {
        policy: options.policy.name().to_owned(),
        accounting: options.accounting.name(),
        seed: options.seed,
        trials: options.trials,
        machines_p90: nearest_rank(&sorted, 90),
        machines_median: nearest_rank(&sorted, 50),
        machines_min: sorted[0],
        machines_max: sorted[sorted.len() - 1],
        machines_by_trial,
        lower_bound: lower_bound_by_trial.iter().copied().min().unwrap_or(0),
        lower_bound_by_trial,
        clones: trials.iter().flatten().map(|it| it.clones).max().unwrap_or(1),
        task_count: sums(|it| it.task_count)[0],
        pending_allowed: sums(|it| it.pending_allowed)[0],
        pending_only_picky: trials[0].iter().all(|it| it.pending_only_picky),
        jobs_softened: sums(|it| it.jobs_softened)[0],
        packings: sums(|it| it.packings).into_iter().sum(),
        seconds: began.elapsed().as_secs_f64(),
    };
    let (cell_count, costs) = (trials[0].len(), Costs::default());
    Ok(Transformed { report, transform: name, cell_count, unfit_by_trial, costs })
}

/// Returns the tasks of each cell that has any.
fn split(
    cell: &Cell,
    tasks: Vec<TaskId>,
    transform: Transform,
    (seed, trial): (u64, u64),
) -> Vec<Vec<TaskId>> {
    let owner = |task: TaskId| cell.job(task.job).alloc_set.unwrap_or(task.job);
    let owners: BTreeSet<JobId> = tasks.iter().map(|&task| owner(task)).collect();
    let mut owners: Vec<JobId> = owners.into_iter().collect();
    let cell_of: BTreeMap<JobId, usize> = match transform {
        Transform::None | Transform::BucketsLower | Transform::BucketsUpper => {
            owners.into_iter().map(|job| (job, 0)).collect()
        }
        Transform::Segregate => {
            let is_prod = |job| cell.job(job).priority.band().is_prod();
            owners.into_iter().map(|job| (job, usize::from(is_prod(job)))).collect()
        }
        Transform::UserCells(least) => {
            let mut ram = vec![0_u128; cell.users.len()];
            for &task in tasks.iter().filter(|&&task| owner(task) == task.job) {
                ram[cell.job(task.job).user.index()] += u128::from(cell.task(task).limit.ram.0);
            }
            let of = |user: usize| if ram[user] >= u128::from(least.0) { user + 1 } else { 0 };
            owners.into_iter().map(|job| (job, of(cell.job(job).user.index()))).collect()
        }
        Transform::Cells(count) => {
            owners.shuffle(&mut workload::generator(seed, Purpose::Batch, trial));
            owners.into_iter().zip((0..count).cycle()).collect()
        }
    };
    let mut cells: BTreeMap<usize, Vec<TaskId>> = BTreeMap::new();
    tasks.into_iter().for_each(|task| cells.entry(cell_of[&owner(task)]).or_default().push(task));
    cells.into_values().collect()
}

/// Whether the limits of a job are rounded. A task in an alloc takes its room from the alloc's.
fn is_rounded(job: &cell::Job) -> bool {
    job.priority.band().is_prod() && job.alloc_set.is_none()
}

/// Rounds production's limits up, and returns the accounting for the result. Under Borg's rule
/// reservations stay as they were, because a larger limit makes no task use more.
fn round_up(cell: &mut Cell, accounting: Accounting) -> Accounting {
    let bucket = |amount: u64, least: u64| amount.div_ceil(least).next_power_of_two() * least;
    let reclaims = matches!(accounting, Accounting::Reclaimed(_));
    for (index, job) in cell.jobs.iter_mut().enumerate() {
        let is_rounded = is_rounded(job);
        for task in job.tasks.iter_mut() {
            if reclaims {
                task.reservation = Some(accounting.charge(task));
            }
            if !is_rounded {
                continue;
            }
            task.limit.cpu = MilliCpu(bucket(task.limit.cpu.0, BUCKET_CPU_MIN));
            task.limit.ram = Bytes(bucket(task.limit.ram.0, BUCKET_RAM_MIN));
        }
        // Kubernetes' policies read the pod.
        if let (Some(kube), true) = (&mut cell.kube, is_rounded) {
            kube.change_pods(cell::JobId::from_index(index), |pod| {
                let total = pod.requests();
                let inits = pod.init_containers.iter_mut().map(|init| &mut init.container);
                for container in pod.containers.iter_mut().chain(inits) {
                    (container.requests.cpu, container.requests.memory) = (Some(0), Some(0));
                }
                for amounts in [&mut pod.pod_level, &mut pod.overhead] {
                    (amounts.cpu, amounts.memory) = (None, None);
                }
                let up = |amount: Option<i64>, least| {
                    i64::try_from(bucket(amount.map_or(0, i64::unsigned_abs), least)).ok()
                };
                if let Some(first) = pod.containers.first_mut() {
                    first.requests.cpu = up(total.cpu, BUCKET_CPU_MIN);
                    first.requests.memory = up(total.memory, BUCKET_RAM_MIN);
                }
            });
        }
    }
    if reclaims { Accounting::Recorded } else { accounting }
}

/// Returns the rounded tasks that find no room in four copies of the cell, with those in such allocs.
fn unfit(
    cell: &Cell,
    tasks: &[TaskId],
    (options, rules): (&CompactOptions, CompactRules),
    trial: u64,
) -> BTreeSet<TaskId> {
    let Ok(whole) = Compaction::of(cell, tasks.to_vec(), options, rules) else {
        return BTreeSet::new();
    };
    let machines = whole.order(BUCKET_CLONES, trial);
    let empty = Snapshot::empty(whole.cell(), &machines, options.accounting);
    let pending = pass_on(empty, tasks, &whole.pass_options(trial, None)).pending;
    let owner = |task: &TaskId| cell.job(cell.job(task.job).alloc_set.unwrap_or(task.job));
    pending.into_iter().filter(|task| is_rounded(owner(task))).collect()
}

#[cfg(test)]
mod tests {
    use cell::spec::CellBuilder;
    use scheduler::{Policy, UsageRatio};

    use super::*;

    /// Makes a trace of 20 machines with 4 cores and 16 GiB, and of jobs by user, priority, tasks, cores and GiB.
    fn trace(jobs: &[(&str, u16, u32, f64, u32)]) -> Trace {
        let mut builder = CellBuilder::default();
        let machines = r#"{"name": "m", "count": 20, "cpu": 4, "ram": "16GiB"}"#;
        builder.add_machine(&serde_json::from_str(machines).unwrap()).unwrap();
        for (index, (user, priority, count, cpu, gib)) in jobs.iter().enumerate() {
            let job = format!(
                r#"{{"name": "j{index}", "user": "{user}", "priority": {priority}, "count": {count},
                    "limit": {{"cpu": {cpu}, "ram": "{gib}GiB"}}}}"#
            );
            builder.add_job(&serde_json::from_str(&job).unwrap()).unwrap();
        }
        Trace {
            source: String::new(),
            cell: builder.finish(),
            workload: traces::Workload::All,
            doctor: traces::Doctor::default(),
            sha256: String::new(),
        }
    }

    fn run(trace: &Trace, transform: &str, accounting: Accounting, trials: usize) -> Transformed {
        let options = CompactOptions::new(Policy::by_name("best-fit").unwrap(), 1);
        let options = CompactOptions { trials, accounting, ..options };
        let changes =
            TransformArgs { transform: transform.parse().unwrap(), ..TransformArgs::default() };
        compact_transformed(trace, &options, changes, &|_| ()).unwrap()
    }

    fn needs(trace: &Trace, transform: &str) -> (usize, usize) {
        let found = run(trace, transform, Accounting::Limits, 1);
        (found.report.machines_p90, found.cell_count)
    }

    #[test]
    fn separate_cells_cannot_fill_each_others_gaps() {
        // Tasks of 3 cores leave a core each, which the others fill.
        let trace =
            trace(&[("ann", 200, 4, 3.0, 8), ("bob", 100, 2, 1.0, 4), ("cid", 0, 2, 1.0, 1)]);
        assert_eq!(needs(&trace, "none"), (4, 1));
        assert_eq!(needs(&trace, "segregate"), (4 + 1, 2));
        assert_eq!(needs(&trace, "user-cells=8GiB"), (4 + 1 + 1, 3));
        assert_eq!(needs(&trace, "user-cells=9GiB"), (4 + 1, 2));
        assert_eq!(needs(&trace, "user-cells=1TiB"), (4, 1));
        assert_eq!(needs(&trace, "cells=1"), (4, 1));
        assert_eq!(needs(&trace, "cells=9"), (6, 3));
    }

    #[test]
    fn each_trial_deals_the_jobs_anew() {
        // Two cells need 2 machines if each gets a large and a small job, and 3 if not.
        let jobs = [3.0, 3.0, 1.0, 1.0].map(|cpu| ("ann", 100, 1, cpu, 1));
        let report = run(&trace(&jobs), "cells=2", Accounting::Limits, 20).report;
        assert_eq!((report.machines_min, report.machines_max), (2, 3));
    }

    #[test]
    fn buckets_round_production_and_bound_what_fits_nowhere() {
        // 1.1 cores become 2, so that two tasks share a machine instead of three. Batch stays.
        let small = trace(&[("ann", 200, 6, 1.1, 1)]);
        assert_eq!([needs(&small, "none").0, needs(&small, "buckets=lower").0], [2, 3]);
        assert_eq!(needs(&trace(&[("ann", 100, 6, 1.1, 1)]), "buckets=upper").0, 2);
        let mut large = trace(&[("ann", 200, 6, 1.1, 1), ("bob", 200, 2, 0.1, 9)]);
        large.cell.machines.iter_mut().for_each(|it| it.capacity.ram = Bytes(12 << 30));
        assert_eq!([needs(&large, "buckets=lower").0, needs(&large, "buckets=upper").0], [3, 5]);
        assert_eq!(run(&large, "buckets=lower", Accounting::Limits, 1).unfit_by_trial, [2]);
    }

    #[test]
    fn a_bucket_leaves_the_reservation_as_it_was() {
        // Reserved: 0.5 · (2.5 + 5.5) = 4 cores. With the bucket of 4 it would be 4.75.
        let trace = trace(&[("ann", 200, 1, 2.5, 1), ("bob", 100, 2, 2.75, 1)]);
        let half = Accounting::Reclaimed(UsageRatio { cpu_permille: 500, ram_permille: 500 });
        assert_eq!(run(&trace, "buckets=upper", half, 1).report.machines_p90, 1);
    }
}
