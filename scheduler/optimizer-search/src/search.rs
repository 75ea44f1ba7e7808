//! Large-neighbourhood search: improves a plan in trials.
//!
//! A trial takes a few tasks of the batch off their machines and places them again, one after the other, where
//! each costs least (`insert`). For tasks that compete with each other, a solver places all of them at once on
//! the machines where each costs least. A trial is kept if the exact objective is better.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use cell::TaskId;
use rand::seq::SliceRandom;
use rand::{Rng, RngExt};

use crate::budget::Meter;
use crate::first_fit::first_fit_decreasing;
use crate::insert::insertions;
use crate::objective::level;
use crate::part::{DomainLimit, Evictable, Item, Part, Proposal, SolveLimit, Solver};
use crate::room::{Signed, fits, give_back};
use crate::state::State;

/// Maximum number of machines examined for victims in a sweep, and after it.
const LOOKS_OF_A_SWEEP: usize = 16;
const LOOKS_MAX: usize = 300;

/// Maximum number of tasks that a trial places again. Measured on the 2011 cell at 99 %.
const RUIN_MAX: usize = 6;

/// Maximum number of tasks in a MILP.
const TASKS_A_PART: usize = 5;
/// Number of candidate machines for each task of a MILP.
const MACHINES_A_TASK: usize = 4;

/// Number of parts solved in a round, in parallel. It does not depend on the number of threads, so
/// neither does the result.
const PARTS_A_ROUND: usize = 2;

/// Share of rounds that solve MILPs: one in this many.
const PARTS_ONE_IN: usize = 64;

/// Maximum number of nodes of a solve.
const NODES: i32 = 100;
/// Maximum wall time of a solve in seconds, for budgets of time.
const SOLVE_SECONDS: f64 = 0.05;

/// Number of trials without improvement after which the search ends, for each task that may still
/// gain.
const FRUITLESS_A_TASK: usize = 40;

/// A plan under improvement, with figures of the search.
pub(crate) struct Search<'a, 'c> {
    pub state: &'a mut State<'c>,
    tasks: &'a [TaskId],
    looks: usize,
    pub max_victims: Option<usize>,
    /// Whether a trial must also do no harm if victims do not get their new places.
    pub victims_may_wait: bool,
    pub solves: u64,
    pub unsolved: u64,
    pub improvements: u64,
    pub failures: Vec<String>,
}

impl<'a, 'c> Search<'a, 'c> {
    pub(crate) fn new(state: &'a mut State<'c>, tasks: &'a [TaskId]) -> Self {
        Self {
            state,
            tasks,
            looks: LOOKS_OF_A_SWEEP,
            max_victims: None,
            victims_may_wait: false,
            solves: 0,
            unsolved: 0,
            improvements: 0,
            failures: Vec::new(),
        }
    }

    /// Makes the trials that are most likely to gain: one for each task that caused evictions, and one for each
    /// machine that the plan could have given to a waiting task.
    pub(crate) fn sweep(&mut self, meter: &mut Meter) {
        self.state.spare(None);
        self.pack_anew(meter);
        let mut newcomers = self.state.newcomers();
        newcomers.retain(|&(task, row)| self.state.is_free(task) && self.state.has_victims(row));
        newcomers.sort_by_cached_key(|&(task, _)| self.rank(task));
        for (task, _) in newcomers {
            if !self.state.is_at_home(task) && meter.step() {
                self.trial(&[task]);
            }
        }
        let rows: BTreeSet<usize> = self.state.newcomers().iter().map(|&(_, row)| row).collect();
        let mut waiting = self.waiting();
        for row in rows.range(..self.state.snapshot().machine_count()) {
            self.make_way(*row, &mut waiting, meter);
        }
    }

    /// If tasks wait, packs them anew with those that evicted nobody, by first fit decreasing.
    pub(crate) fn pack_anew(&mut self, meter: &mut Meter) {
        let mut placed = self.state.newcomers();
        placed.retain(|&(task, row)| {
            self.state.is_free(task)
                && !self.state.has_victims(row)
                && !self.state.evicted().contains(&task)
        });
        let waiting = self
            .tasks
            .iter()
            .copied()
            .filter(|&it| self.state.now(it).is_none() && self.state.is_free(it));
        let waiting: Vec<TaskId> = waiting.collect();
        if placed.is_empty() || waiting.is_empty() || !meter.step() {
            return;
        }
        self.state.begin();
        first_fit_decreasing(self.state, &placed, waiting);
        // The policy's choice of machines is given up only for more work that runs.
        match self.state.compared() {
            (had, has) if has.net > had.net => _ = self.judge(),
            _ => self.state.take_back(),
        }
    }

    /// Returns a key by which the task with the highest worth of the highest band comes first.
    fn rank(&self, task: TaskId) -> (usize, Reverse<u64>) {
        let objective = &self.state.objective;
        (level(objective.priority(task)), Reverse(objective.worth(task)))
    }

    /// Returns the tasks without a place in groups of one job and charge, by rank; the oldest of each is its last.
    fn waiting(&self) -> Vec<(Signed, Vec<TaskId>)> {
        let mut groups: BTreeMap<_, Vec<TaskId>> = BTreeMap::new();
        for &task in self.tasks.iter().chain(self.state.evicted()).rev() {
            if self.state.now(task).is_none() && self.state.is_free(task) {
                groups.entry((task.job, self.state.charged(task))).or_default().push(task);
            }
        }
        let mut groups: Vec<_> =
            groups.into_iter().map(|((_, charge), tasks)| (charge, tasks)).collect();
        groups.sort_by_cached_key(|(_, tasks)| self.rank(tasks[0]));
        groups
    }

    /// Gives a machine to the best waiting task that fits there without the plan's tasks, and places those anew.
    fn make_way(&mut self, row: usize, waiting: &mut [(Signed, Vec<TaskId>)], meter: &mut Meter) {
        let mut others = self.state.snapshot().tasks_on(row).to_vec();
        others.retain(|&task| !self.state.is_at_home(task) && self.state.is_free(task));
        others.sort_by_key(|&task| self.rank(task));
        let mut room = *self.state.room(row);
        if self.state.has_victims(row) {
            others.clear();
        }
        others.iter().for_each(|&task| give_back(&mut room, &self.state.charged(task)));
        let best =
            waiting.iter_mut().filter(|(charge, _)| fits(charge, &room)).find_map(|(_, tasks)| {
                while tasks.pop_if(|task| self.state.now(*task).is_some()).is_some() {}
                tasks.last().copied().filter(|&task| self.state.obeys_rules(task, row))
            });
        if let Some(task) = best.filter(|_| meter.step()) {
            self.state.begin();
            self.ruin(&others);
            self.state.try_place(task, row);
            self.recreate(others);
            self.judge();
        }
    }

    /// Returns the batch's tasks that wait, or that are on a machine from which tasks were evicted.
    fn costly(&self) -> Vec<TaskId> {
        let is_costly = |task: &TaskId| {
            self.state.is_free(*task)
                && self.state.now(*task).is_none_or(|at| self.state.has_victims(at.row))
        };
        self.tasks.iter().copied().filter(is_costly).collect()
    }

    /// Makes trials with random tasks, until the budget ends or many in a row gain nothing.
    pub(crate) fn roam(&mut self, meter: &mut Meter, solver: Solver, random: &mut impl Rng) {
        self.looks = LOOKS_MAX;
        let mut costly = self.costly();
        let placed: Vec<TaskId> =
            self.tasks.iter().copied().filter(|&task| self.state.is_free(task)).collect();
        // First tries each task alone, the most important first; then several together.
        costly.sort_by_key(|&task| {
            (Reverse((self.state.priority(task), self.state.objective.share(task))), task)
        });
        for &task in &costly {
            if !meter.step() {
                return;
            }
            self.trial(&[task]);
        }
        let (mut turn, mut fruitless) = (0_usize, 0_usize);
        loop {
            if turn % FRUITLESS_A_TASK == 0 {
                costly = self.costly();
            }
            if costly.is_empty() || fruitless > FRUITLESS_A_TASK * costly.len() || !meter.step() {
                return;
            }
            turn += 1;
            let has_gained = if turn % PARTS_ONE_IN == 0 && costly.len() > 1 {
                self.solve_parts(&costly, meter, solver, random)
            } else {
                let count = random.random_range(1..=RUIN_MAX);
                let mut chosen: Vec<TaskId> = (0..count)
                    .map(|turn| match turn {
                        // Sometimes a task that costs nothing makes way too.
                        3 => placed[random.random_range(0..placed.len())],
                        _ => costly[random.random_range(0..costly.len())],
                    })
                    .collect();
                chosen.sort_unstable();
                chosen.dedup();
                chosen.shuffle(random);
                self.trial(&chosen)
            };
            fruitless = if has_gained { 0 } else { fruitless + 1 };
        }
    }

    /// Takes tasks off their machines and places them again in this order, each where it costs
    /// least. Keeps the result if it is better.
    fn trial(&mut self, tasks: &[TaskId]) -> bool {
        self.state.begin();
        self.ruin(tasks);
        self.recreate(tasks.to_vec());
        self.judge()
    }

    /// Takes tasks off their machines, and returns victims to the room that this frees.
    fn ruin(&mut self, tasks: &[TaskId]) {
        for &task in tasks {
            if self.state.is_at_home(task) {
                continue;
            }
            let row = self.state.now(task).map(|at| at.row);
            self.state.take_off(task);
            if let Some(row) = row {
                self.state.spare(Some(row));
            }
        }
    }

    /// Places tasks in this order; then places their victims again where there is room.
    fn recreate(&mut self, tasks: Vec<TaskId>) {
        let mut gone: Vec<TaskId> = Vec::new();
        for task in tasks {
            // A victim among them may have returned to its machine.
            if self.state.now(task).is_some() {
                continue;
            }
            let Some(best) = insertions(self.state, task, 1, self.looks).pop() else {
                continue;
            };
            for &victim in &best.victims {
                if self.state.evict(victim) {
                    gone.push(victim);
                }
            }
            self.state.try_place(task, best.row);
            self.state.spare(Some(best.row));
        }
        gone.sort_by_key(|&task| {
            let first = (self.state.priority(task), self.state.objective.worth(task));
            (Reverse(first), task)
        });
        for task in gone {
            if self.state.now(task).is_none()
                && let Some(place) = insertions(self.state, task, 1, 0).pop()
            {
                self.state.try_place(task, place.row);
            }
        }
    }

    /// Keeps the trial if it improves the plan and evicts no task needlessly; otherwise undoes it.
    /// Returns whether it was kept.
    fn judge(&mut self) -> bool {
        let (had, has) = self.state.compared();
        let rows = self.state.rows_changed();
        let within = self.max_victims.is_none_or(|max| self.state.evicted().len() <= max);
        let is_better = has > had
            && within
            && (!self.victims_may_wait || self.state.is_no_worse_without_moves(had, has))
            && self.state.unjustified(&rows) == 0;
        if is_better {
            self.state.keep();
            self.improvements += 1;
        } else {
            self.state.take_back();
        }
        is_better
    }

    /// Solves a few parts as MILPs. Each part consists of random tasks that wait or caused
    /// evictions.
    fn solve_parts(
        &mut self,
        costly: &[TaskId],
        meter: &Meter,
        solver: Solver,
        random: &mut impl Rng,
    ) -> bool {
        let mut order: Vec<usize> = (0..costly.len()).collect();
        order.shuffle(random);
        let parts: Vec<Part> = order
            .chunks(TASKS_A_PART)
            .take(PARTS_A_ROUND)
            .map(|chosen| {
                let mut tasks: Vec<TaskId> = chosen.iter().map(|&index| costly[index]).collect();
                tasks.sort_unstable();
                self.part(&tasks)
            })
            .collect();
        let limit = SolveLimit {
            nodes: NODES,
            seconds: meter.time_left().map(|left| left.as_secs_f64().min(SOLVE_SECONDS)),
        };
        let proposals = solver(&parts, limit);
        let mut has_gained = false;
        for (part, proposal) in parts.iter().zip(proposals) {
            self.solves += 1;
            match proposal {
                Ok(None) => self.unsolved += 1,
                Err(error) => self.failures.push(format!("the solver failed on a part: {error}")),
                Ok(Some(proposal)) => has_gained |= self.carry_out(part, &proposal),
            }
        }
        has_gained
    }

    /// Describes these tasks as a part: they are taken off their machines, and each may go to the
    /// machines where it costs least.
    fn part(&mut self, tasks: &[TaskId]) -> Part {
        let before: Vec<Option<usize>> =
            tasks.iter().map(|&task| self.state.now(task).map(|at| at.row)).collect();
        self.state.begin();
        self.ruin(tasks);
        let max = self.max_victims;
        let evictions_left = max.map(|max| max.saturating_sub(self.state.evicted().len()) as u64);
        let mut part = Part { evictions_left, ..Part::default() };
        let mut rows: BTreeSet<usize> = BTreeSet::new();
        for (&task, &now) in tasks.iter().zip(&before) {
            let found = insertions(self.state, task, MACHINES_A_TASK, self.looks);
            let mut candidates: BTreeSet<usize> = found.iter().map(|place| place.row).collect();
            candidates.extend(now.filter(|&row| row < self.state.snapshot().machine_count()));
            rows.extend(&candidates);
            let job = self.state.snapshot().cell().job(task.job);
            let snapshot = self.state.snapshot();
            let prefers = |row: usize| (row, snapshot.preference(task, row));
            part.items.push(Item {
                task,
                charge: self.state.charged(task),
                level: level(job.priority),
                worth: self.state.objective.worth(task),
                priority: job.priority.get(),
                candidates: candidates.into_iter().map(prefers).collect(),
                now,
                apart: job.different_machines.then_some(task.job),
            });
        }
        let highest = part.items.iter().map(|item| item.priority).max().unwrap_or(0);
        for &row in &rows {
            part.room.insert(row, *self.state.room(row));
            for &task in self.state.snapshot().tasks_on(row) {
                if !self.state.may_evict(task, highest) {
                    continue;
                }
                let is_at_home = self.state.is_at_home(task);
                let limits = match is_at_home {
                    true => self.state.disruptions().limits(task.job).to_vec(),
                    false => Vec::new(),
                };
                for &limit in &limits {
                    let left = self.state.disruptions().all_left()[limit];
                    part.disruptions.insert(limit, left);
                }
                part.evictable.push(Evictable {
                    task,
                    row,
                    charge: self.state.charged(task),
                    level: level(self.state.objective.priority(task)),
                    worth: self.state.objective.worth(task),
                    lost: if is_at_home { self.state.objective.lost(task) } else { 0 },
                    priority: self.state.priority(task),
                    limits,
                });
            }
        }
        part.domains = self.domains(&part.items, &rows);
        self.state.take_back();
        part
    }

    /// Returns the limits on spread that apply to the items of a part, which currently have no
    /// place.
    fn domains(&self, items: &[Item], rows: &BTreeSet<usize>) -> Vec<DomainLimit> {
        let cell = self.state.snapshot().cell();
        let snapshot = self.state.snapshot();
        let mut of_job: BTreeMap<cell::JobId, Vec<usize>> = BTreeMap::new();
        for (position, item) in items.iter().enumerate() {
            of_job.entry(item.task.job).or_default().push(position);
        }
        let mut limits = Vec::new();
        for (id, items) in of_job {
            let job = cell.job(id);
            for spread in &job.spread {
                let Some(max) = spread.max_per_domain else { continue };
                let domain = |row: usize| {
                    let slot = snapshot.slot(row);
                    let name = cell.machine(slot.machine).domain(spread.domain)?;
                    Some((slot.clone, name))
                };
                let mut by_domain: BTreeMap<(u32, &str), Vec<usize>> = BTreeMap::new();
                for &row in rows {
                    if let Some(domain) = domain(row) {
                        by_domain.entry(domain).or_default().push(row);
                    }
                }
                let mut used: BTreeMap<(u32, &str), u32> = BTreeMap::new();
                for position in (0..).take(job.tasks.len()) {
                    let at = self.state.now(TaskId { job: id, position });
                    if let Some(domain) = at.and_then(|at| domain(at.row)) {
                        *used.entry(domain).or_default() += 1;
                    }
                }
                for (domain, rows) in by_domain {
                    let used = used.get(&domain).copied().unwrap_or(0);
                    let left = max.saturating_sub(used);
                    limits.push(DomainLimit { left, items: items.clone(), rows });
                }
            }
        }
        limits
    }

    /// Carries out a proposal as far as exact checks allow, and keeps it if it improves the plan.
    fn carry_out(&mut self, part: &Part, proposal: &Proposal) -> bool {
        self.state.begin();
        let tasks: Vec<TaskId> = part.items.iter().map(|item| item.task).collect();
        self.ruin(&tasks);
        let gone: Vec<TaskId> =
            proposal.evicted.iter().copied().filter(|&task| self.state.evict(task)).collect();
        let mut order: Vec<usize> = (0..part.items.len()).collect();
        order.sort_by_key(|&i| {
            let item = &part.items[i];
            (item.level, Reverse(item.worth), item.task)
        });
        for &i in &order {
            if let Some(row) = proposal.rows[i] {
                self.state.try_place(part.items[i].task, row);
            }
        }
        for row in part.room.keys() {
            self.state.spare(Some(*row));
        }
        let waits = |task: &TaskId| self.state.now(*task).is_none();
        let left: Vec<TaskId> = order.iter().map(|&i| tasks[i]).filter(waits).collect();
        let others: Vec<TaskId> = gone.into_iter().filter(waits).collect();
        self.recreate(left);
        for task in others {
            if self.state.now(task).is_none()
                && let Some(place) = insertions(self.state, task, 1, 0).pop()
            {
                self.state.try_place(task, place.row);
            }
        }
        self.judge()
    }
}
