//! The offered load of traces whose demand is known without a replay: job logs, and lists of independent tasks.

use std::collections::BTreeMap;
use std::ops::Range;

use cell::{Cell, Job, Task};
use scheduler::Accounting;
use scheduler::own::Hooks;
use traces_model::history::pieces::Piece;
use traces_model::history::{Arrival, History, Life, Outside, What};

use crate::offered_load::{OfferedLoad, Overload};
use crate::report::ratio;
use crate::{NeverRan, Options};

/// An amount for each account of the offered load.
type Amounts = [i128; 5];

/// Demand over time. It holds only the changes that are not settled yet.
#[derive(Debug)]
struct Curve {
    /// Of CPU, memory and GPU.
    capacity: [u64; 3],
    changes: BTreeMap<u64, Amounts>,
    settled_us: u64,
    /// The demand at `settled_us`.
    demand: Amounts,
    /// The integral of the demand, also of what is not settled.
    work: Amounts,
    overload: Overload,
}

impl Curve {
    fn new(cell: &Cell) -> Self {
        let owned = cell.machines.iter().filter(|machine| !machine.terms().is_spare);
        let capacity = owned.map(|machine| &machine.capacity).fold([0_u64; 3], |sums, size| {
            let amounts = [size.cpu.0, size.ram.0, u64::from(size.gpu_count) * 1000];
            std::array::from_fn(|resource| sums[resource].saturating_add(amounts[resource]))
        });
        Self {
            capacity,
            changes: BTreeMap::new(),
            settled_us: 0,
            demand: [0; 5],
            work: [0; 5],
            overload: Overload::default(),
        }
    }

    /// Adds a run that does not begin in the settled time.
    fn add(&mut self, from_us: u64, length_us: u64, amounts: Amounts) {
        for (time_us, sign) in [(from_us, 1), (from_us.saturating_add(length_us), -1)] {
            add_times(self.changes.entry(time_us).or_default(), amounts, sign);
        }
        add_times(&mut self.work, amounts, length_us.into());
    }

    /// Settles the time up to `until_us`, before which no further run begins.
    fn settle(&mut self, until_us: u64) {
        while let Some(entry) = self.changes.first_entry().filter(|entry| *entry.key() <= until_us)
        {
            let (time_us, change) = entry.remove_entry();
            let demand = self.demand.map(|amount| u64::try_from(amount).unwrap_or(u64::MAX));
            self.overload.add(time_us - self.settled_us, demand, self.capacity);
            add_times(&mut self.demand, change, 1);
            self.settled_us = time_us;
        }
    }
}

fn add_times(sums: &mut Amounts, amounts: Amounts, factor: i128) {
    sums.iter_mut().zip(amounts).for_each(|(sum, amount)| *sum += factor * amount);
}

/// Returns the time at which the first job of a piece begins. The jobs of later pieces of a stream begin no earlier.
fn first_us(history: &History) -> u64 {
    if history.lives.iter().any(|life| life.arrival == Arrival::AtBeginning) {
        return 0;
    }
    let first = history.outside.iter().find(|event| event.what.task().is_some());
    let decided_us = history.decisions.first().map_or(u64::MAX, |decision| decision.time_us);
    first.map_or(0, |event| event.time_us.min(decided_us))
}

fn is_offered(life: &Life, history: &History, never_ran: NeverRan) -> bool {
    life.has_run || never_ran == NeverRan::Offer && !history.holds_never_ran
}

/// The demand of a list of jobs if nobody waits.
#[derive(Debug)]
pub struct LogDemand {
    curve: Curve,
    /// The first and the last arrival.
    span_us: Range<u64>,
    /// The part of the curve's work that grows with the time between these: that of the tasks which are there until the last.
    standing: Amounts,
    /// Whether services, initial tasks and production's limits count. They do not in the runs that release 0.6 has stored.
    counts_all: bool,
}

impl LogDemand {
    /// Begins without jobs, on the machines of a history.
    #[must_use]
    pub fn new(history: &History, counts_all: bool) -> Self {
        let span_us = history.begin_us..history.totals().last_submit_us.unwrap_or(history.begin_us);
        Self { curve: Curve::new(&history.cell), span_us, standing: [0; 5], counts_all }
    }

    /// Adds the jobs of a history, or of the next piece of its stream. `count_of` says for how many tasks the one with a
    /// number stands.
    pub fn add(
        &mut self,
        history: &History,
        count_of: &dyn Fn(usize) -> u32,
        accounting: Accounting,
        never_ran: NeverRan,
    ) {
        // Such a task counts from the beginning, in whichever piece it is.
        if !history.totals().has_indirect_arrivals {
            self.curve.settle(first_us(history));
        }
        // A task whose submission is after the end of a window has no time.
        let begun_us =
            |life: &Life| (life.arrival != Arrival::FromOutside).then_some(history.begin_us);
        let mut arrived_us: Vec<Option<u64>> = history.lives.iter().map(begun_us).collect();
        let mut killed_us = BTreeMap::new();
        for &Outside { time_us, what } in &history.outside {
            if let What::Submit(task) = what {
                arrived_us[task as usize] = Some(time_us);
            } else if let What::Kill(task) = what {
                killed_us.entry(task as usize).or_insert(time_us);
            }
        }

        let tasks = history.cell.tasks().zip(&history.lives).zip(crate::groups::arriving(history));
        for (number, (((id, job, task), life), arrives)) in tasks.enumerate() {
            let is_spare =
                history.profile(id.job).task_counts.is_some_and(|counts| id.position >= counts[1]);
            let is_initial = self.counts_all && life.arrival == Arrival::AtBeginning;
            let counts =
                (arrives || is_initial) && !is_spare && is_offered(life, history, never_ran);
            let Some(from_us) = arrived_us[number].filter(|_| counts) else { continue };
            let mut amounts =
                amounts_of(job, task, accounting).map(|it| it * i128::from(count_of(number)));
            let mut length_us = life.duration_us(&history.acts);
            if self.counts_all {
                length_us =
                    length_us.or_else(|| Some(killed_us.get(&number)?.saturating_sub(from_us)));
            } else {
                amounts[3..].fill(0);
            }

            let left_us = self.span_us.end.saturating_sub(from_us);
            // What an initial task does after the last arrival is no work that has arrived in the span.
            let outlasts = |us| is_initial && us > left_us;
            match length_us {
                Some(us) if !outlasts(us) => self.curve.add(from_us, us, amounts),
                _ if self.counts_all => {
                    self.curve.add(from_us, left_us, amounts);
                    add_times(&mut self.standing, amounts, left_us.into());
                }
                _ => {}
            }
        }
    }

    /// Returns each account's part of some work over its capacity in the span; `None` if all jobs arrive at once.
    fn shares(&self, work: Amounts) -> Option<[f64; 5]> {
        let ([cpu, ram, gpu], span_us) =
            (self.curve.capacity, self.span_us.end - self.span_us.start);
        let share = |account: usize| match [cpu, ram, gpu, cpu, ram][account] {
            0 => 0.0,
            all => work[account] as f64 / (all as f64 * span_us as f64),
        };
        (span_us > 0 && self.curve.capacity != [0; 3]).then(|| std::array::from_fn(share))
    }

    /// Returns the offered load as the HPC literature has it, once all jobs of the history have been added: all work, over
    /// the capacity from the first arrival to the last. The log's end says little, because it includes recorded waits.
    /// `None` if all jobs arrive at once.
    #[must_use]
    pub fn offered_load(mut self) -> Option<OfferedLoad> {
        self.curve.settle(u64::MAX);
        Some(OfferedLoad::of(self.shares(self.curve.work)?, &self.curve.overload))
    }

    /// Returns the offered load that remains however rarely jobs arrive.
    #[must_use]
    pub fn standing_load(&self) -> f64 {
        self.shares(self.standing).into_iter().flatten().fold(0.0, f64::max)
    }

    /// Returns the factor on the times between arrivals that gives an offered load above the standing one; `None` if no work
    /// arrives at different times.
    #[must_use]
    pub fn stretch_for(&self, wanted: f64) -> Option<f64> {
        let shares = self.shares(self.curve.work)?.into_iter().zip(self.shares(self.standing)?);
        let factors = shares.map(|(all, standing)| (all - standing) / (wanted - standing));
        Some(factors.fold(0.0, f64::max)).filter(|&factor| factor > 0.0)
    }
}

/// Returns what a task adds to each account.
fn amounts_of(job: &Job, task: &Task, accounting: Accounting) -> Amounts {
    let charge = accounting.charge(task);
    let is_promised = job.priority.band().is_prod() && accounting.keeps_limits_apart();
    let promised = if is_promised { task.limit } else { cell::Resources::default() };
    [charge.cpu.0, charge.ram.0, charge.gpu.total().0, promised.cpu.0, promised.ram.0]
        .map(i128::from)
}

/// The demand of tasks that run once and do not depend on each other, on machines that stay.
///
/// It gives the result of [`measure`](crate::offered_load::measure), which takes about half as long as the replay itself.
#[derive(Debug)]
pub struct PlainDemand<'a> {
    options: &'a Options,
    begin_us: u64,
    end_us: u64,
    /// `None` once a task has turned out not to be plain.
    curve: Option<Curve>,
}

impl<'a> PlainDemand<'a> {
    /// Begins without jobs. Returns `None` if the trace or the options need the replay.
    #[must_use]
    pub fn new(history: &History, options: &'a Options) -> Option<Self> {
        let totals = history.totals();
        let is_plain = !totals.has_dependencies
            && !totals.has_indirect_arrivals
            && !totals.has_decisions()
            && !history.gangs
            && history.cell.kube.is_none()
            && history.log.profiles.is_empty()
            && history.absent.is_empty()
            && !history.cell.machines.is_empty()
            && history.cell.machines.iter().all(|machine| !machine.terms().is_spare)
            && history.outside.iter().all(|event| event.what.task().is_some())
            && options.reclaim.is_none()
            // Such a hook brings time limits.
            && !options.policy.hooks().is_some_and(Hooks::schedules);
        is_plain.then(|| Self {
            options,
            begin_us: history.begin_us,
            end_us: history.end_us,
            curve: Some(Curve::new(&history.cell)),
        })
    }

    /// Adds the jobs of a history that is whole.
    pub fn add_whole(&mut self, history: &History) {
        let Some(runs) = self.runs(history) else { return self.curve = None };
        // By time, so that the curve holds only the running tasks.
        let mut numbers: Vec<u32> = (0..).take(runs.len()).collect();
        numbers.sort_by_key(|&number| runs[number as usize].from_us);
        let ids = history.ids();
        for number in numbers {
            let (id, run) = (ids[number as usize], runs[number as usize]);
            self.curve.iter_mut().for_each(|curve| curve.settle(run.from_us));
            self.add(history.cell.job(id.job), history.cell.task(id), run, 1);
        }
    }

    /// Adds the jobs of the next piece of a stream.
    pub fn add_piece(&mut self, Piece { history, folds, .. }: &Piece) {
        let Some(runs) = self.runs(history) else { return self.curve = None };
        self.curve.iter_mut().for_each(|curve| curve.settle(first_us(history)));
        for (((_, job, task), run), fold) in history.cell.tasks().zip(runs).zip(folds) {
            self.add(job, task, run, fold.count);
        }
    }

    /// Returns when each task runs; `None` unless all are plain.
    fn runs(&self, history: &History) -> Option<Vec<Run>> {
        let mut runs = Vec::with_capacity(history.lives.len());
        for ((id, job, _), life) in history.cell.tasks().zip(&history.lives) {
            let has_relations = life.parent_in.is_some() || job.alloc_set.is_some();
            let runs_once = life.repeated_count == 0
                && life.acts.len() == usize::from(life.duration_us(&history.acts).is_some());
            if has_relations || !runs_once || job.tied_to_machines || history.is_gang(id.job) {
                return None;
            }
            let from_us = match life.arrival {
                Arrival::AtBeginning => self.begin_us,
                Arrival::FromOutside => u64::MAX,
                Arrival::ByUpdate | Arrival::FromParent { .. } => return None,
            };
            runs.push(Run { from_us, until_us: self.end_us });
        }

        for &Outside { time_us, what } in &history.outside {
            let run = &mut runs[what.task()? as usize];
            match what {
                What::Submit(_) if run.from_us == u64::MAX && time_us >= self.begin_us => {
                    run.from_us = time_us
                }
                What::Kill(_) => run.until_us = run.until_us.min(time_us),
                What::Submit(_)
                | What::Update(..)
                | What::Leave(_)
                | What::Join(_)
                | What::Resize(..) => return None,
            }
        }

        for (run, life) in runs.iter_mut().zip(&history.lives) {
            let length_us = match is_offered(life, history, self.options.never_ran) {
                true => life.duration_us(&history.acts).unwrap_or(u64::MAX),
                false => 0,
            };
            run.until_us = run.until_us.min(run.from_us.saturating_add(length_us));
        }
        Some(runs)
    }

    fn add(&mut self, job: &Job, task: &Task, run: Run, count: u32) {
        let Some(curve) = self.curve.as_mut().filter(|_| run.from_us < run.until_us) else {
            return;
        };
        let amounts = amounts_of(job, task, self.options.accounting);
        let of_all = amounts.map(|amount| amount * i128::from(count));
        curve.add(run.from_us, run.until_us - run.from_us, of_all);
    }

    /// Returns the offered load once all jobs have been added; `None` if some are not plain.
    #[must_use]
    pub fn offered_load(self) -> Option<OfferedLoad> {
        let mut curve = self.curve?;
        curve.settle(u64::MAX);
        let span_us = u128::from(self.end_us.saturating_sub(self.begin_us));
        let [cpu, ram, gpu] = curve.capacity.map(|amount| u128::from(amount) * span_us);
        let capacities = [cpu, ram, gpu, cpu, ram];
        let mean = |account: usize| ratio(curve.work[account].unsigned_abs(), capacities[account]);
        Some(OfferedLoad::of(std::array::from_fn(mean), &curve.overload))
    }
}

/// The time in which a task runs if it never waits. It is empty if the task does not run.
#[derive(Clone, Copy, Debug)]
struct Run {
    from_us: u64,
    until_us: u64,
}
