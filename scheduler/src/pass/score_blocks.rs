//! The pass's side of [`score_bounds`]: lays machines out in blocks, keeps upper limits of their
//! free resources, and derives the bounds of a class from these.
//!
//! The functions here begin and update the bounds of a class, and find its best host. The pass
//! reports each row that changes.
//!
//! Of a catalogue's machines few are ever open. If most machines are closed, a layout leaves them out until they open.

use std::rc::Rc;

use super::Pass;
use super::rows::Room;
use crate::pass::equivalence::{Class, ClassIndex};
use crate::pass::score_bounds::{LEFT_OUT, Layout, ScoreBounds, Span, raise};
use crate::pass::score_table::Best;
use crate::score::best_fit::Fractions;
use crate::score::terms::Mixing;
use crate::state::snapshot::{Amounts, exact};

/// A layout of the machines, with the maxima of its blocks.
#[derive(Debug)]
pub(super) struct Blocks {
    layout: Rc<Layout>,
    facts: Vec<BlockFacts>,
    members: Members,
    /// Length of the journal of changed rows when the layout was made.
    made_at: usize,
}

/// The machines of a layout. They are kept, because the next layout reads all of them and few have changed by then.
#[derive(Debug)]
struct Members {
    /// The position of each row in the other lists, or [`LEFT_OUT`].
    position_of: Vec<u32>,
    rows: Vec<u32>,
    sketches: Vec<Sketch>,
    ranks: Vec<u64>,
    has_changed: Vec<bool>,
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

/// A layout has all machines once it would have one in this many. Our choice: from then on, to leave machines out saves little.
const COMPLETE_FROM_ONE_IN: usize = 4;

/// The number of consecutive rows that join a layout together. Our choice: the machines of a type are rented in the order of
/// their rows, and each addition costs a new layout.
const JOINING_ROW_COUNT: usize = 8;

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
        match self.blocks.take() {
            Some(Blocks { layout, members, .. }) => self.lay_out_members(members, layout.rows()),
            None => {
                let mut members = Members {
                    position_of: vec![LEFT_OUT; count],
                    rows: Vec::new(),
                    sketches: Vec::new(),
                    ranks: Vec::new(),
                    has_changed: Vec::new(),
                };
                let open_rows = (0..count).filter(|&row| !self.snapshot.is_closed(row));
                self.add_members(&mut members, open_rows.collect());
                self.lay_out_members(members, &[]);
            }
        }
    }

    /// Makes a layout of `members`. Those that have not changed are sorted already in `last_order`.
    fn lay_out_members(&mut self, mut members: Members, last_order: &[u32]) {
        let Members { position_of, rows, sketches, ranks, has_changed } = &members;
        let position = |row: usize| position_of[row] as usize;
        let same = last_order.iter().copied().filter(|&row| !has_changed[position(row as usize)]);
        let changed =
            rows.iter().zip(has_changed).filter_map(|(&row, changed)| changed.then_some(row));
        let layout = Layout::by(position_of.len(), same.chain(changed), |row| ranks[position(row)]);

        let facts_of = |rows: &[u32]| {
            let mut facts = BlockFacts::NOTHING;
            for &row in rows {
                facts.widen(&sketches[position(row as usize)]);
            }
            facts
        };
        let facts = layout.blocks().map(facts_of).collect();
        members.has_changed.fill(false);
        self.blocks =
            Some(Blocks { layout: Rc::new(layout), facts, members, made_at: self.journal.len() });
    }

    /// Adds those of `rows` that are not members yet, or all machines if the members become many.
    fn add_members(&self, members: &mut Members, mut rows: Vec<usize>) {
        let count = self.snapshot.machine_count();
        if (members.rows.len() + rows.len()) * COMPLETE_FROM_ONE_IN >= count {
            rows = (0..count).collect();
        }
        rows.retain(|&row| members.position_of[row] == LEFT_OUT);

        let narrow = |index| u32::try_from(index).expect("fewer than 2^32 machines");
        members.sketches.reserve(rows.len());
        for row in rows {
            let (sketch, rank) = self.sketch(row);
            members.position_of[row] = narrow(members.rows.len());
            members.rows.push(narrow(row));
            members.sketches.push(sketch);
            members.ranks.push(rank);
            members.has_changed.push(true);
        }
    }

    /// Makes a layout with a row that was left out. All classes begin again, because their layouts lack the row.
    #[cold]
    fn extend_layout(&mut self, row: usize) {
        let Some(Blocks { layout, mut members, .. }) = self.blocks.take() else { return };
        let joining = (row..self.snapshot.machine_count()).take(JOINING_ROW_COUNT);
        self.add_members(&mut members, joining.collect());
        self.tables.clear();
        self.lay_out_members(members, layout.rows());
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
        let sketched = is_laid_out.then(|| self.sketch(row));
        let Some(((sketch, rank), blocks)) = sketched.zip(self.blocks.as_mut()) else { return };
        if let Some(block) = blocks.layout.block_of(row) {
            blocks.facts[block].widen(&sketch);
            let position = blocks.members.position_of[row] as usize;
            blocks.members.sketches[position] = sketch;
            blocks.members.ranks[position] = rank;
            blocks.members.has_changed[position] = true;
        } else if !self.snapshot.is_closed(row) {
            self.extend_layout(row);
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

    /// Returns a function that says whether the rules of a class without preferences allow an open machine:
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
