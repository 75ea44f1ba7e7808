//! Chooses the host and the GPU devices under [`shape_fit`](crate::score::shape_fit), and explains the choice.
//!
//! In a small cell every machine is scored, and in any cell for a job with preferences. Else one machine of each bin of
//! the [grid](super::grid) is, and then more of the best bins. A task that fits anywhere always finds a place.

use cell::{Constraint, TaskId};

use super::equivalence::ClassIndex;
use super::grid::Grid;
use super::learner::Learner;
use super::safe_search::SafeSearch;
use super::score_table::{Best, Key, key, score_of};
use super::{Examine, Pass};
use crate::score::shape_fit::Quote;
use crate::state::amounts::UNITS;
use crate::state::arrivals::Shape;
use crate::state::snapshot::exact;

/// Our choices: so many machines of a bin are tried to find one that fits, and of so many best bins so many are scored.
pub(super) const TRY_COUNT: usize = 4;
pub(super) const BEST_BIN_COUNT: usize = 4;
pub(super) const SAMPLE_SIZE: usize = 16;

/// Most shapes that an explanation names.
const NAMED_MAX: usize = 3;

/// What a placement takes of the cell's slots for one shape.
struct LostSlots {
    shape: Shape,
    /// The slots of the whole cell before the placement.
    slots: f64,
    lost: f32,
    cost: f32,
}

/// One decision.
pub(super) struct Search<'s, 'a, 'c> {
    pub pass: &'s Pass<'a, 'c>,
    pub learner: &'s Learner,
    pub class: ClassIndex,
    pub quote: Quote,
    has_rules: bool,
    has_preferences: bool,
}

impl<'s, 'a, 'c> Search<'s, 'a, 'c> {
    fn new(pass: &'s Pass<'a, 'c>, learner: &'s Learner, class: ClassIndex) -> Self {
        let of_class = pass.class(class);
        let job = pass.snapshot.cell.job(of_class.job);
        Self {
            pass,
            learner,
            class,
            quote: learner.quote(&of_class.demand),
            has_rules: of_class.is_own || of_class.excludes,
            // A limit for each domain is a rule, and no wish to be spread further.
            has_preferences: !job.constraints.iter().all(Constraint::is_hard)
                || !job.packages.is_empty()
                || job.spread.iter().any(|it| it.max_per_domain.is_none()),
        }
    }

    #[inline(always)]
    pub(super) fn has_room(&self, row: usize) -> bool {
        let disk = self.pass.class(self.class).ask.disk;
        self.pass.needs[self.class].are_met_by(&self.learner.rooms[row])
            && (disk == 0.0 || self.learner.machines[row].free[2] >= disk)
    }

    #[inline(always)]
    pub(super) fn obeys_rules(&self, row: usize) -> bool {
        !self.has_rules || self.pass.obeys_rules(self.pass.class(self.class), row)
    }

    /// Returns the cost of a machine on which the task may be placed.
    #[inline(always)]
    pub(super) fn cost(&self, row: usize) -> Option<f32> {
        let fits = self.has_room(row) && self.obeys_rules(row);
        if fits { self.learner.cost(&self.quote, row).map(|it| it.0) } else { None }
    }

    /// Iterates over the feasible ones of some machines, with their keys.
    #[inline(always)]
    fn scored(&self, rows: impl Iterator<Item = usize>) -> impl Iterator<Item = Best> {
        rows.filter_map(|row| {
            let mut score = 1.0 / (1.0 + f64::from(self.cost(row)?));
            if self.has_preferences {
                score = self.pass.total(self.pass.class(self.class), score, row);
            }
            Some(Best { row, key: key(score, self.pass.tie(self.class, row)) })
        })
    }

    /// Iterates over the bins in which a machine may have room for the task.
    pub(super) fn bins(&self, grid: &'s Grid) -> impl Iterator<Item = &'s [u32]> + use<'s> {
        let demand = &self.pass.class(self.class).demand;
        let whole_count = u8::try_from(demand.gpu.total().0 / 1000).unwrap_or(u8::MAX);
        grid.at_least(([demand.charge.cpu, demand.charge.ram].map(exact), whole_count))
    }

    fn best(&self) -> Option<Best> {
        let (count, draw) = (self.pass.snapshot.machine_count(), self.pass.draw());
        let from_start = |count| from_random_start(count, draw);
        let rank = |it: &Best| (it.key, std::cmp::Reverse(it.row));
        if let Examine::Relaxed { enough } = self.pass.examine {
            return self.scored(from_start(count)).take(enough).max_by_key(rank);
        }
        let Some(grid) = self.learner.grid.as_ref().filter(|_| !self.has_preferences) else {
            return self.scored(0..count).max_by_key(rank);
        };
        let bins = || self.bins(grid);
        let sample =
            |bin: &'s [u32], size| from_start(bin.len()).take(size).map(|at| bin[at] as usize);
        let mut best: [(Key, &[u32]); BEST_BIN_COUNT] = [(0, &[]); BEST_BIN_COUNT];
        for bin in bins() {
            let key = self.scored(sample(bin, TRY_COUNT)).next().map_or(0, |it| it.key);
            if key > best[0].0 {
                best[0] = (key, bin);
                best.sort_unstable_by_key(|it| it.0);
            }
        }
        let found =
            self.scored(best.iter().flat_map(|it| sample(it.1, SAMPLE_SIZE))).max_by_key(rank);
        found.or_else(|| self.scored(bins().flatten().map(|&row| row as usize)).max_by_key(rank))
    }

    /// Says in sentences why a machine was chosen.
    fn explain(&self, row: usize) -> Vec<String> {
        let machines = 0..self.pass.snapshot.machine_count();
        let name = |row| self.name(row);
        let Some((cost, ..)) = self.learner.cost(&self.quote, row) else { return Vec::new() };
        let mut others: Vec<(f32, usize)> =
            machines.filter(|&it| it != row).filter_map(|it| Some((self.cost(it)?, it))).collect();
        others.sort_by(|a, b| a.0.total_cmp(&b.0));
        let mut lines = vec![match others.first().zip(others.last()) {
            Some((best, worst)) => format!(
                "shape-fit prices the room that it takes on {} at {cost:.3}; on the other machines with room, {} in all, \
                 from {:.3} ({}) to {:.3} ({})",
                name(row),
                others.len(),
                best.0,
                name(best.1),
                worst.0,
                name(worst.1)
            ),
            None => format!("shape-fit has no choice: only {} has room", name(row)),
        }];
        if others.first().is_some_and(|it| it.0 < cost) {
            lines.push(match self.has_preferences {
                true => "the job's preferences outweigh that".to_owned(),
                false => "it scores only a sample of the machines".to_owned(),
            });
        }
        lines.extend(self.lost_slots(row, "takes"));
        if let Some(&(worst_cost, worst)) = others.last()
            && worst_cost > cost
        {
            lines.extend(self.lost_slots(worst, "would take"));
        }
        lines
    }

    /// Names the shapes whose slots cost most on a machine, in one sentence each.
    pub(super) fn lost_slots(&self, row: usize, verb: &str) -> Vec<String> {
        let Some((.., after)) = self.learner.cost(&self.quote, row) else { return Vec::new() };
        let before = &self.learner.machines[row].slots;
        let loss = |(at, (shape, slots)): (usize, _)| {
            let lost = before[at] - after[at];
            LostSlots { shape, slots, lost, cost: lost * self.quote.per_slot[at] }
        };
        let mut losses: Vec<LostSlots> = self.learner.typical().enumerate().map(loss).collect();
        losses.sort_by(|a, b| b.cost.total_cmp(&a.cost));
        let named = losses.into_iter().take(NAMED_MAX).filter(|loss| loss.cost >= 0.0005);
        let sentences = named.map(|LostSlots { shape, slots, lost, cost }| {
            format!(
                "on {} it {verb} {lost:.2} of the cell's {slots:.1} slots for tasks of {}, which costs {cost:.3}",
                self.name(row),
                in_words(&shape)
            )
        });
        sentences.collect()
    }

    pub(super) fn name(&self, row: usize) -> &str {
        &self.pass.snapshot.cell.machine(self.pass.snapshot.slot(row).machine).name
    }
}

/// Iterates over the numbers below `count` in a circle.
#[inline(always)]
pub(super) fn from_random_start(count: usize, draw: u64) -> impl Iterator<Item = usize> {
    let start = usize::try_from(((draw >> 32) * count as u64) >> 32).unwrap_or(0);
    (start..count).chain(0..start)
}

fn in_words(shape: &Shape) -> String {
    let [cpu, ram, disk, gpu, prod_cpu, prod_ram] = shape.amounts;
    let amounts = [cpu.max(prod_cpu), ram.max(prod_ram), disk, gpu];
    let parts = amounts.into_iter().zip(UNITS).zip(["CPU", "GiB", "GiB of disk", "GPU"]);
    let said = |((amount, unit), name): ((i64, f64), &str)| {
        format!("{} {name}", (exact(amount) / unit * 1e3_f64).round() / 1e3)
    };
    let limit = shape.per_machine.map(|most| format!("at most {most} on a machine"));
    parts.filter(|it| it.0.0 > 0).map(said).chain(limit).collect::<Vec<_>>().join(", ")
}

impl Pass<'_, '_> {
    /// Brings what the policy has learned up to date, before it decides about a task.
    pub(super) fn prepare_shapes(&mut self, task: TaskId) {
        if let Some(learner) = &mut self.learner {
            learner.refit();
        }
        if let Some(safety) = &mut self.safety {
            safety.prepare(&self.snapshot, task);
        }
    }

    pub(super) fn choose_by_shapes(&mut self, class: ClassIndex, task: TaskId) -> Option<Best> {
        let search = Search::new(self, self.learner.as_ref()?, class);
        let safe_search = SafeSearch::new(&search, task);
        let best = safe_search.as_ref().map_or_else(|| search.best(), SafeSearch::best)?;
        if self.explained.as_ref().is_some_and(|it| it.0 == task) {
            let lines = match safe_search {
                Some(search) => search.explain(best.row),
                None => search.explain(best.row),
            };
            self.explained = Some((task, lines));
        }
        Some(best)
    }

    /// Returns the policy's scores of machines on which a task fits; `None` if the policy does not learn.
    pub(super) fn scores_by_shapes(
        &self,
        class: ClassIndex,
        task: TaskId,
        rows: &[u32],
    ) -> Option<Vec<f64>> {
        let search = Search::new(self, self.learner.as_ref()?, class);
        let rows = rows.iter().map(|&row| row as usize);
        Some(match SafeSearch::new(&search, task) {
            Some(search) => rows.filter_map(|row| search.score(row)).collect(),
            None => search.scored(rows).map(|scored| score_of(scored.key)).collect(),
        })
    }

    /// Returns the device on which a share of a GPU costs least; `None` if there is nothing to choose.
    pub(super) fn device_by_shapes(&self, class: ClassIndex, row: usize) -> Option<u16> {
        let demand = &self.class(class).demand;
        let is_share = (1..1000).contains(&demand.gpu.total().0);
        let learner = self.learner.as_ref().filter(|it| is_share && row < it.machines.len())?;
        let (_, free, _) = learner.cost(&learner.quote(demand), row)?;
        Some(1 << self.snapshot.gpus(row).devices().iter().position(|&it| it == free)?)
    }

    /// Tells a policy that learns of an arrival.
    pub(super) fn learn(&mut self, task: TaskId) {
        self.learner.iter_mut().for_each(|it| it.learn(&self.snapshot, task));
    }

    /// Tells it that a task is in the queue, or that it is not.
    pub(super) fn learn_waiting(&mut self, task: TaskId, waits: bool) {
        self.learner.iter_mut().for_each(|it| it.set_waiting(&self.snapshot, task, waits));
    }
}
