//! The pass's side of [`score_bounds`]: lays machines out in blocks, keeps upper limits of their
//! free resources, and derives the bounds of a class from these.
//!
//! The functions here begin and update the bounds of a class, and find its best host. The pass
//! reports each row that changes.

use std::rc::Rc;

use super::Pass;
use super::rows::Room;
use crate::pass::equivalence::{Class, ClassIndex};
use crate::pass::score_bounds::{Layout, ScoreBounds, Span, raise};
use crate::pass::score_table::Best;
use crate::score::best_fit::Fractions;
use crate::score::terms::Mixing;
use crate::state::snapshot::{Amounts, exact};

/// A layout of the machines, with the maxima of its blocks.
#[derive(Debug)]
pub(super) struct Blocks {
    layout: Rc<Layout>,
    facts: Vec<BlockFacts>,
    /// By row. They are kept, because a layout reads all rows and few have changed since the last one.
    sketches: Vec<Sketch>,
    ranks: Vec<u64>,
    has_changed: Vec<bool>,
    /// Length of the journal of changed rows when the layout was made.
    made_at: usize,
}

/// What a machine adds to the facts of its block.
#[derive(Clone, Copy, Debug)]
struct Sketch {
    room: Room,
    fractions: Fractions,
    promised: Option<Fractions>,
}

/// Maxima and ranges over the machines of a block.
#[derive(Clone, Copy, Debug)]
pub(super) struct BlockFacts {
    pub most: Room,
    pub span: Span,
    /// The same as `span` in the account of production's limits, if the accounting has one.
    pub promised: Span,
}

/// A new layout is made when the number of changes exceeds the number of machines divided by this.
/// Measured on eight copies of the 2011 cell.
const LAYOUT_AGE_ONE_IN: usize = 12;

/// The least such number. Our choice: in a small cell, a look at all machines costs less than a layout.
const LAYOUT_AGE_MIN: usize = 128;

impl BlockFacts {
    const NOTHING: Self = Self {
        most: Room {
            free_cpu: f64::NEG_INFINITY,
            free_ram: f64::NEG_INFINITY,
            prod_free_cpu: f64::NEG_INFINITY,
            prod_free_ram: f64::NEG_INFINITY,
            mixing: Mixing { for_prod: 0.0, for_others: 0.0 },
        },
        span: Span::NOTHING,
        promised: Span::NOTHING,
    };

    #[inline(always)]
    fn widen(&mut self, Sketch { room, fractions, promised }: &Sketch) {
        if room.free_cpu.is_nan() {
            return;
        }
        let most = &mut self.most;
        raise(&mut most.free_cpu, room.free_cpu);
        raise(&mut most.free_ram, room.free_ram);
        raise(&mut most.prod_free_cpu, room.prod_free_cpu);
        raise(&mut most.prod_free_ram, room.prod_free_ram);
        raise(&mut most.mixing.for_prod, room.mixing.for_prod);
        raise(&mut most.mixing.for_others, room.mixing.for_others);
        self.span.widen(fractions);
        promised.iter().for_each(|it| self.promised.widen(it));
    }
}

impl Pass<'_, '_> {
    /// Whether so many rows changed since the last layout that a new class should
    /// begin with a new one.
    pub(super) fn layout_is_old(&self) -> bool {
        let changes = self.blocks.as_ref().map_or(0, |blocks| self.journal.len() - blocks.made_at);
        changes > (self.snapshot.machine_count() / LAYOUT_AGE_ONE_IN).max(LAYOUT_AGE_MIN)
    }

    /// Begins the bounds of a class from the maxima of the blocks.
    pub(super) fn begin(&self, class: ClassIndex, bounds: &mut ScoreBounds) {
        let blocks = self.blocks.as_ref().expect("laid out where blocks are kept");
        let layout = Rc::clone(&blocks.layout);
        // The terms of preferences are at most 1, so the bounds of a class without any hold for them too.
        if self.is_wide_for(self.class(class)) {
            bounds.begin_exact(layout, |row| self.key(class, row));
        } else {
            self.scorer.begin(&self.plain(class), (layout, &blocks.facts), bounds);
        }
    }

    /// Makes a new layout.
    pub(super) fn lay_out(&mut self) {
        let count = self.snapshot.machine_count();
        let (layout, sketches, ranks): (_, Vec<_>, Vec<_>) = match self.blocks.take() {
            Some(Blocks { layout, sketches, ranks, has_changed, .. }) => {
                let same = layout.rows().iter().copied().filter(|&row| !has_changed[row as usize]);
                let changed = (0..).zip(&has_changed).filter(|it| *it.1).map(|it| it.0);
                (Layout::by(same.chain(changed), |row| ranks[row]), sketches, ranks)
            }
            None => {
                let (sketches, ranks): (_, Vec<_>) = (0..count).map(|row| self.sketch(row)).unzip();
                (Layout::by((0..).take(count), |row| ranks[row]), sketches, ranks)
            }
        };
        let facts_of = |rows: &[u32]| {
            let mut facts = BlockFacts::NOTHING;
            rows.iter().for_each(|&row| facts.widen(&sketches[row as usize]));
            facts
        };
        self.blocks = Some(Blocks {
            facts: layout.blocks().map(facts_of).collect(),
            layout: Rc::new(layout),
            sketches,
            ranks,
            has_changed: vec![false; count],
            made_at: self.journal.len(),
        });
    }

    /// Returns the sketch of a machine, and its rank in a layout: by shape, then by free resources in Morton order, so
    /// that neighbours have similar amounts of both CPU and RAM.
    fn sketch(&self, row: usize) -> (Sketch, u64) {
        let (room, host) = (*self.scorer.room(row), &self.snapshot.hosts[row]);
        let of = |free: [f64; 2], capacity: Amounts| {
            Fractions::from_free(free, [exact(capacity.cpu), exact(capacity.ram)])
        };
        let fractions = of([room.free_cpu, room.free_ram], host.capacity);
        let promised = self
            .keeps_limits_apart()
            .then(|| of([room.prod_free_cpu, room.prod_free_ram], host.prod_capacity));
        let place = interleaved(part(fractions.free_cpu), part(fractions.free_ram));
        (Sketch { room, fractions, promised }, u64::from(host.shape) << 32 | place)
    }

    /// Widens the maxima and ranges of a row's block to include the changed row.
    pub(super) fn widen_block(&mut self, row: usize) {
        let is_laid_out = self.blocks.is_some() && row < self.snapshot.machine_count();
        if let Some(((sketch, rank), blocks)) =
            is_laid_out.then(|| self.sketch(row)).zip(self.blocks.as_mut())
        {
            blocks.facts[blocks.layout.block_of(row)].widen(&sketch);
            (blocks.sketches[row], blocks.ranks[row], blocks.has_changed[row]) =
                (sketch, rank, true);
        }
    }

    /// Updates the bounds of a class with those of `rows` that are machines.
    pub(super) fn renew_blocks(&self, class: ClassIndex, bounds: &mut ScoreBounds, rows: &[usize]) {
        let of_class = &self.classes.all[class];
        if self.needs_care(of_class) {
            let machines = rows.iter().filter(|&&row| row < self.snapshot.machine_count());
            machines.for_each(|&row| bounds.set(row, self.key(class, row), || true));
        } else if !rows.is_empty() {
            self.scorer.renew(&self.plain(class), rows, &self.allowed(of_class), bounds);
        }
    }

    /// Returns a function that says whether the rules of a class that needs no care allow a machine:
    /// different machines, hard constraints, machines to avoid.
    pub(super) fn allowed(&self, class: &Class) -> impl Fn(usize) -> bool {
        let own = class.is_own.then(|| &self.job_states[&class.job]);
        // A machine's row is its own machine row.
        move |row| {
            own.is_none_or(|state| !state.uses_machine(row))
                && (!class.excludes || self.obeys_rules(class, row))
        }
    }

    pub(super) fn best_of_blocks(
        &self,
        class: ClassIndex,
        bounds: &mut ScoreBounds,
    ) -> Option<Best> {
        let of_class = &self.classes.all[class];
        if self.needs_care(of_class) {
            return bounds.best(|row| self.key(class, row), |_| true);
        }
        self.scorer.best(&self.plain(class), &self.allowed(of_class), bounds)
    }
}

/// Converts a fraction, 0..=1, to 16 bits.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "saturates")]
#[inline]
fn part(fraction: f64) -> u16 {
    (fraction * f64::from(u16::MAX)) as u16
}

/// Interleaves the bits of two numbers.
#[inline]
fn interleaved(a: u16, b: u16) -> u64 {
    let spread = |value: u16| {
        let steps = [(8, 0x00ff_00ff), (4, 0x0f0f_0f0f), (2, 0x3333_3333), (1, 0x5555_5555)];
        steps.into_iter().fold(u64::from(value), |bits, (by, mask)| (bits | bits << by) & mask)
    };
    spread(a) << 1 | spread(b)
}
