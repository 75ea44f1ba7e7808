//! Chooses the host and the GPU devices under [`shape_fit`](crate::score::shape_fit), and explains the choice.
//!
//! In a small cell every machine is scored, and in any cell for a job with preferences. Else one machine of each bin of
//! the [grid](super::grid) is, and then more of the best bins. A task that fits anywhere always finds a place.

use cell::{Constraint, TaskId};

use super::equivalence::ClassIndex;
use super::learner::Learner;
use super::score_table::{Best, Key, key};
use super::{Examine, Pass};
use crate::score::shape_fit::Quote;
use crate::state::amounts::UNITS;
use crate::state::arrivals::Shape;
use crate::state::snapshot::exact;

/// Our choices: so many machines of a bin are tried to find one that fits, and of so many best bins so many are scored.
const TRY_COUNT: usize = 4;
const BEST_BIN_COUNT: usize = 4;
const SAMPLE_SIZE: usize = 16;

/// Most shapes that an explanation names.
const NAMED_MAX: usize = 3;

/// One decision.
struct Search<'s, 'a, 'c> {
    pass: &'s Pass<'a, 'c>,
    learner: &'s Learner,
    class: ClassIndex,
    quote: Quote,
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

    /// Returns the cost of a machine on which the task may be placed.
    #[inline(always)]
    fn cost(&self, row: usize) -> Option<f32> {
        let (pass, class) = (self.pass, self.pass.class(self.class));
        let fits = pass.needs[self.class].are_met_by(&self.learner.rooms[row])
            && (class.ask.disk == 0.0 || self.learner.machines[row].free[2] >= class.ask.disk)
            && (!self.has_rules || pass.obeys_rules(class, row));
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

    fn best(&self) -> Option<Best> {
        let (count, draw) = (self.pass.snapshot.machine_count(), self.pass.draw());
        let from_start = |count: usize| {
            let start = usize::try_from(((draw >> 32) * count as u64) >> 32).unwrap_or(0);
            (start..count).chain(0..start)
        };
        let rank = |it: &Best| (it.key, std::cmp::Reverse(it.row));
        if let Examine::Relaxed { enough } = self.pass.examine {
            return self.scored(from_start(count)).take(enough).max_by_key(rank);
        }
        let Some(grid) = self.learner.grid.as_ref().filter(|_| !self.has_preferences) else {
            return self.scored(0..count).max_by_key(rank);
        };
        let demand = &self.pass.class(self.class).demand;
        let whole_count = u8::try_from(demand.gpu.total().0 / 1000).unwrap_or(u8::MAX);
        let bins =
            || grid.at_least(([demand.charge.cpu, demand.charge.ram].map(exact), whole_count));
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
        let (snapshot, machines) = (&self.pass.snapshot, 0..self.pass.snapshot.machine_count());
        let name = |row| &snapshot.cell.machine(snapshot.slot(row).machine).name;
        let Some((cost, _, after)) = self.learner.cost(&self.quote, row) else { return Vec::new() };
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
        let mut explain = |row: usize, after: &[f32], verb: &str| {
            let before = &self.learner.machines[row].slots;
            let loss = |(at, (shape, slots)): (usize, _)| {
                let lost: f32 = before[at] - after[at];
                (lost * self.quote.per_slot[at], lost, shape, slots)
            };
            let mut losses: Vec<(f32, f32, Shape, f64)> =
                self.learner.typical().enumerate().map(loss).collect();
            losses.sort_by(|a, b| b.0.total_cmp(&a.0));
            let named = losses.into_iter().take(NAMED_MAX).filter(|it| it.0 >= 0.0005);
            lines.extend(named.map(|(cost, lost, shape, slots)| {
                format!(
                    "on {} it {verb} {lost:.2} of the cell's {slots:.1} slots for tasks of {}, which costs {cost:.3}",
                    name(row),
                    in_words(&shape)
                )
            }));
        };
        explain(row, &after, "takes");
        let worst = others.last().filter(|it| it.0 > cost);
        if let Some((row, (.., after))) =
            worst.and_then(|it| Some((it.1, self.learner.cost(&self.quote, it.1)?)))
        {
            explain(row, &after, "would take");
        }
        lines
    }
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
    pub(super) fn choose_by_shapes(&mut self, class: ClassIndex, task: TaskId) -> Option<Best> {
        self.learner.as_mut()?.refit();
        let search = Search::new(self, self.learner.as_ref()?, class);
        let best = search.best()?;
        if self.explained.as_ref().is_some_and(|it| it.0 == task) {
            self.explained = Some((task, search.explain(best.row)));
        }
        Some(best)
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
