//! Chooses the host under [`shape-fit-2`](crate::score::shape_fit::safety) and `load-aware`, and explains the choice.
//!
//! No term is negative, so the expensive terms are computed only for a machine that the cheap ones have not ruled out.
//! In a large cell the bins of the [grid](super::grid) are sampled in the order of their cheap terms.

use std::cmp::Reverse;

use cell::TaskId;

use super::Examine;
use super::grid::Grid;
use super::safety::Terms;
use super::score_table::Best;
use super::shapes::{BEST_BIN_COUNT, SAMPLE_SIZE, Search, TRY_COUNT, from_random_start};
use crate::random::mix;
use crate::state::amounts::UNITS;

/// So many decisions in a row sample the same part of each bin, whose machines then stay in the processor's cache.
const DECISIONS_PER_SAMPLE: u64 = 16;

/// One decision.
pub(super) struct SafeSearch<'s, 'a, 'c> {
    room: &'s Search<'s, 'a, 'c>,
    terms: Terms<'s, 'a, 'c>,
}

/// The best machine so far.
#[derive(Clone, Copy)]
struct Leader {
    cost: f32,
    row: Option<usize>,
}

/// A bin of the grid, with the cheap terms of one of its machines.
struct Bin<'s> {
    rows: &'s [u32],
    sampled_row: usize,
    cost: f32,
}

/// The terms of one machine.
#[derive(Clone, Copy)]
struct Bill {
    row: usize,
    room: f32,
    empty: f32,
    spread: f32,
    preferences: f32,
    peaks: f32,
}

impl Bill {
    fn total(&self) -> f32 {
        self.room + self.empty + (self.spread + self.preferences) + self.peaks
    }
}

impl<'s, 'a, 'c> SafeSearch<'s, 'a, 'c> {
    /// Returns `None` under `shape-fit`.
    pub(super) fn new(room: &'s Search<'s, 'a, 'c>, task: TaskId) -> Option<Self> {
        let pass = room.pass;
        Some(Self {
            room,
            terms: Terms::new(pass, pass.safety.as_ref()?, pass.class(room.class), task),
        })
    }

    /// Returns the price of the room on a machine, or its load; `None` if it has no room. Hard rules are not checked.
    #[inline(always)]
    fn room_cost(&self, row: usize) -> Option<f32> {
        if !self.room.has_room(row) {
            return None;
        }
        let (cost, ..) = self.room.learner.cost(&self.room.quote, row)?;
        Some(self.terms.load(row).unwrap_or(self.room.quote.softened(cost)))
    }

    #[inline(always)]
    fn empty_cost(&self, row: usize) -> f32 {
        self.room.quote.cost_of_filling(&self.room.learner.machines[row])
    }

    #[inline(always)]
    fn cheap_cost(&self, row: usize) -> Option<f32> {
        Some(self.room_cost(row)? + self.empty_cost(row))
    }

    /// Makes the best of some machines the leader, if it is better.
    #[inline(always)]
    fn visit(&self, rows: impl Iterator<Item = usize>, leader: &mut Leader) {
        let tie = |row: usize| (self.room.pass.tie(self.room.class, row), Reverse(row));
        for row in rows {
            let Some(mut cost) = self.cheap_cost(row).filter(|&cost| cost <= leader.cost) else {
                continue;
            };
            cost += self.terms.spread(row) + self.terms.preferences(row);
            if cost > leader.cost || !self.room.obeys_rules(row) {
                continue;
            }
            cost += self.terms.peaks(row);
            if leader.row.is_none_or(|other| {
                cost < leader.cost || cost == leader.cost && tie(row) > tie(other)
            }) {
                *leader = Leader { cost, row: Some(row) };
            }
        }
    }

    pub(super) fn best(&self) -> Option<Best> {
        let pass = self.room.pass;
        let count = pass.snapshot.machine_count();
        let mut leader = Leader { cost: f32::INFINITY, row: None };
        if let Examine::Relaxed { enough } = pass.examine {
            let feasible =
                from_random_start(count, pass.draw()).filter(|&row| self.room.cost(row).is_some());
            self.visit(feasible.take(enough), &mut leader);
        } else if let Some(grid) = &self.room.learner.grid {
            self.sample(grid, &mut leader);
            if leader.row.is_none_or(|row| self.terms.prefers_other_machines(row)) {
                self.scan(grid, &mut leader);
            }
        } else {
            self.visit(0..count, &mut leader);
        }
        Some(Best { row: leader.row?, key: 1 })
    }

    /// Looks at all machines that may have room. For a task without preferences, a sample of the feasible ones is enough.
    #[inline(never)]
    fn scan(&self, grid: &'s Grid, leader: &mut Leader) {
        let rows = self.room.bins(grid).flatten().map(|&row| row as usize);
        if self.terms.has_preferences {
            self.visit(rows, leader);
        } else {
            self.visit(rows.filter(|&row| self.room.cost(row).is_some()).take(SAMPLE_SIZE), leader);
        }
    }

    #[inline(never)]
    fn sample(&self, grid: &'s Grid, leader: &mut Leader) {
        let pass = self.room.pass;
        let draw = mix(mix(pass.options.seed) ^ (pass.decision_count / DECISIONS_PER_SAMPLE));
        let priced = |rows: &'s [u32]| {
            from_random_start(rows.len(), draw).take(TRY_COUNT).find_map(|position| {
                let sampled_row = rows[position] as usize;
                Some(Bin { rows, sampled_row, cost: self.cheap_cost(sampled_row)? })
            })
        };
        let mut bins: Vec<Bin<'s>> = Vec::with_capacity(grid.bin_count());
        bins.extend(self.room.bins(grid).filter_map(priced));

        for rank in 0..bins.len() {
            let cheapest = (rank..bins.len()).min_by_key(|&position| bins[position].cost.to_bits());
            bins.swap(rank, cheapest.unwrap_or(rank));
            let Bin { rows, sampled_row, cost } = bins[rank];
            if rank >= BEST_BIN_COUNT && cost >= leader.cost {
                return;
            }

            // Neighbours are often in one rack, so further machines are drawn one by one.
            let neighbours = from_random_start(rows.len(), draw).take(if rank < BEST_BIN_COUNT {
                SAMPLE_SIZE
            } else {
                0
            });
            let scattered = (0..TRY_COUNT as u64).filter_map(|number| {
                from_random_start(rows.len(), mix(pass.draw() ^ number)).next()
            });
            self.visit(
                neighbours.map(|position| rows[position] as usize).chain([sampled_row]),
                leader,
            );
            if leader.cost > cost {
                self.visit(scattered.map(|position| rows[position] as usize), leader);
            }
        }
    }

    fn bill(&self, row: usize) -> Option<Bill> {
        Some(Bill {
            row,
            room: self.room_cost(row).filter(|_| self.room.obeys_rules(row))?,
            empty: self.empty_cost(row),
            spread: self.terms.spread(row),
            preferences: self.terms.preferences(row),
            peaks: self.terms.peaks(row),
        })
    }

    pub(super) fn score(&self, row: usize) -> Option<f64> {
        Some(-f64::from(self.bill(row)?.total()))
    }

    /// Gives the terms of the chosen machine, of the best other one, and of the worst.
    pub(super) fn explain(&self, row: usize) -> Vec<String> {
        let Some(chosen) = self.bill(row) else { return Vec::new() };
        let other_rows = (0..self.room.pass.snapshot.machine_count()).filter(|&other| other != row);
        let mut others: Vec<Bill> = other_rows.filter_map(|other| self.bill(other)).collect();
        others.sort_by(|a, b| a.total().total_cmp(&b.total()));

        let mut lines = vec![match others.len() {
            0 => self.in_words(&chosen, "the only machine with room"),
            count => {
                self.in_words(&chosen, &format!("chosen from {} machines with room", count + 1))
            }
        }];
        if let Some(best) = others.first() {
            let role = if best.total() < chosen.total() {
                "which was not in the sample"
            } else {
                "the next best"
            };
            lines.push(self.in_words(best, role));
        }
        if let [_, .., worst] = &others[..] {
            lines.push(self.in_words(worst, "the worst"));
        }
        lines.extend(self.room.lost_slots(row, "takes"));
        lines
    }

    fn in_words(&self, bill: &Bill, role: &str) -> String {
        let Bill { row, room, empty, spread, preferences, peaks } = *bill;
        let terms = match self.terms.load(row) {
            Some(_) => {
                format!("load {room:.3} + spread {spread:.3} + preferences {preferences:.3}")
            }
            None => format!(
                "room {room:.3} + spread {spread:.3} + preferences {preferences:.3} + peaks {peaks:.3} + empty {empty:.3}"
            ),
        };
        let mut clauses =
            vec![format!("{}, {role}, costs {:.3} = {terms}", self.room.name(row), bill.total())];

        if let Some(crowding) =
            self.terms.crowding(row).filter(|crowding| crowding.on_machine > 0.0)
        {
            clauses.push(format!(
                "it has {} of the service's {} other replicas",
                crowding.on_machine, crowding.in_cell
            ));
        }
        if let Some(peak) = self.terms.expected_peak(row) {
            let [milli_cpu, bytes, ..] = self.room.pass.snapshot.capacities(row);
            clauses.push(format!(
                "expected peak: {:.2} of {:.2} cores, {:.1} of {:.1} GiB",
                f64::from(peak.milli_cpu) / UNITS[0],
                milli_cpu / UNITS[0],
                f64::from(peak.bytes) / UNITS[1],
                bytes / UNITS[1]
            ));
        }
        clauses.join("; ")
    }
}
