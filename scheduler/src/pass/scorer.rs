//! The only part of a pass that is compiled once for each score: the loops over rows.
//!
//! The pass calls it dynamically, once for a loop, so that the score is inlined where it runs for every class and host.

use std::rc::Rc;
use std::sync::Arc;

use super::equivalence::{Class, ClassIndex};
use super::rows::{Needs, Room};
use super::score_blocks::BlockFacts;
use super::score_bounds::{self, Layout, ScoreBounds};
use super::score_table::{Best, Key, ScoreTable, key};
use crate::score::judge::Judge;
use crate::score::shape_fit::safety::Parts;
use crate::score::terms::{Mixing, Weights};
use crate::score::{Ask, HostView, RowScore};

/// Margin for rounding errors in upper bounds of scores. Keys keep scores to 2^-39.
const ROUNDING: f64 = 1e-9;

/// The constants of a [`RowScore`], and its judge.
pub(crate) struct Traits {
    pub least_name_wins_ties: bool,
    pub tells_remainders_apart: bool,
    pub has_upper: bool,
    /// Whether `shape-fit` chooses among machines in its place.
    pub learns: bool,
    /// The parts of `shape-fit-2` that it has.
    pub parts: Option<Parts>,
    pub judge: Option<Arc<dyn Judge>>,
}

/// A class that needs nothing but CPU, RAM and perhaps some machines instead of others, with all that its keys depend
/// on beside the score. These keys ignore whether its rules allow a machine.
#[derive(Clone, Copy)]
pub(super) struct Plain<'p> {
    pub index: ClassIndex,
    pub class: &'p Class,
    pub needs: &'p Needs,
    pub ties: &'p [u64],
    pub weights: &'p Weights,
    pub inverse_weights: f64,
}

impl Plain<'_> {
    /// Returns the weighted score. The terms for packages, soft constraints and spread are 1 on every host.
    #[inline(always)]
    fn total(&self, base: f64, mixing: Mixing) -> f64 {
        let weights = self.weights;
        let mixing = if self.class.demand.is_prod { mixing.for_prod } else { mixing.for_others };
        let same_everywhere = weights.locality + weights.soft + weights.spread;
        (weights.base * base + weights.mixing * mixing + same_everywhere) * self.inverse_weights
    }
}

/// Whether the rules of a class allow a machine.
pub(super) type Allowed<'p> = &'p dyn Fn(usize) -> bool;

/// A score with what it reads of each row and each class.
pub(super) trait Scorer {
    /// Allocates the memory for a number of rows at once.
    fn reserve(&mut self, row_count: usize);
    /// Replaces a row, or adds the next one. `promised` is the host in the account of production's limits.
    fn set_row(&mut self, row: usize, room: Room, host: &HostView, promised: Option<&HostView>);
    fn room(&self, row: usize) -> &Room;
    fn add_class(&mut self, ask: &Ask, shapes: &[(f64, f64)], is_remainder: bool);
    fn score(&self, index: ClassIndex, class: &Class, row: usize) -> f64;
    fn score_wide(&self, index: ClassIndex, ask: &Ask, host: &HostView) -> f64;
    fn devices(&self, index: ClassIndex, host: &HostView, draw: u64) -> Option<u16>;
    /// Returns those of the first rows that have room, ascending.
    fn with_room(&self, needs: &Needs, row_count: usize) -> Vec<u32>;
    fn key(&self, plain: &Plain<'_>, row: usize) -> Key;
    /// Fills a table with the keys of the first rows.
    fn fill(&self, plain: &Plain<'_>, row_count: usize, table: &mut ScoreTable);
    /// Begins the bounds of a class from the maxima of the blocks.
    fn begin(&self, plain: &Plain<'_>, blocks: (Rc<Layout>, &[BlockFacts]), to: &mut ScoreBounds);
    /// Updates the bounds with those of `rows` that have one, as machines do.
    fn renew(&self, plain: &Plain<'_>, rows: &[usize], allowed: Allowed<'_>, to: &mut ScoreBounds);
    fn best(&self, plain: &Plain<'_>, allowed: Allowed<'_>, of: &mut ScoreBounds) -> Option<Best>;
}

pub(super) fn of<S: RowScore + 'static>(score: S) -> (Box<dyn Scorer>, Traits) {
    let traits = Traits {
        least_name_wins_ties: S::LEAST_NAME_WINS_TIES,
        tells_remainders_apart: S::FOR_REMAINDERS.is_some(),
        has_upper: S::HAS_UPPER,
        learns: false,
        parts: None,
        judge: score.judge().filter(|_| S::IS_JUDGED),
    };
    let (rows, promised, classes) = Default::default();
    (Box::new(Scored { score, rows, promised, classes }), traits)
}

struct Scored<S: RowScore> {
    score: S,
    /// Side by side, because a key reads both.
    rows: Vec<(Room, S::Columns)>,
    /// Columns in the account of production's limits; empty if the accounting has no such account.
    promised: Vec<S::Columns>,
    classes: Vec<S::Class>,
}

impl<S: RowScore> Scored<S> {
    /// Under Borg's rule production tasks are scored in the account of limits, because that is the account that they
    /// fill.
    #[inline(always)]
    fn columns_for(&self, class: &Class, row: usize) -> &S::Columns {
        match class.demand.prod_limit {
            Some(_) => &self.promised[row],
            None => &self.rows[row].1,
        }
    }

    #[inline(always)]
    fn key_of(&self, plain: &Plain<'_>, class: &S::Class, row: (&Room, &S::Columns, u64)) -> Key {
        let (room, columns, tie) = row;
        if !plain.needs.are_met_by(room) {
            return 0;
        }
        let tie = if S::LEAST_NAME_WINS_TIES { tie } else { plain.class.tie_with(tie) };
        key(plain.total(self.score.score(class, columns), room.mixing), tie)
    }

    #[inline(always)]
    fn keys<'k>(&'k self, plain: &'k Plain<'_>) -> impl Fn(usize) -> Key + 'k {
        let class = &self.classes[plain.index];
        #[inline(always)]
        move |row| {
            let columns = self.columns_for(plain.class, row);
            self.key_of(plain, class, (&self.rows[row].0, columns, plain.ties[row]))
        }
    }
}

fn set<T>(all: &mut Vec<T>, at: usize, value: T) {
    if at == all.len() { all.push(value) } else { all[at] = value }
}

impl<S: RowScore> Scorer for Scored<S> {
    fn reserve(&mut self, row_count: usize) {
        self.rows.reserve(row_count);
    }

    fn set_row(&mut self, row: usize, room: Room, host: &HostView, promised: Option<&HostView>) {
        set(&mut self.rows, row, (room, self.score.columns(host)));
        if let Some(host) = promised {
            set(&mut self.promised, row, self.score.columns(host));
        }
    }

    fn room(&self, row: usize) -> &Room {
        &self.rows[row].0
    }

    fn add_class(&mut self, ask: &Ask, shapes: &[(f64, f64)], is_remainder: bool) {
        let change = S::FOR_REMAINDERS.filter(|_| is_remainder).unwrap_or(|it| it);
        self.classes.push(change(self.score.class(ask, shapes)));
    }

    fn score(&self, index: ClassIndex, class: &Class, row: usize) -> f64 {
        self.score.score(&self.classes[index], self.columns_for(class, row))
    }

    fn score_wide(&self, index: ClassIndex, ask: &Ask, host: &HostView) -> f64 {
        self.score.score_wide(&self.classes[index], ask, host)
    }

    fn devices(&self, index: ClassIndex, host: &HostView, draw: u64) -> Option<u16> {
        self.score.devices(&self.classes[index], host, draw)
    }

    fn with_room(&self, needs: &Needs, row_count: usize) -> Vec<u32> {
        // Whether a machine fits is hard to foresee for the processor: each row is written, and kept only if it fits.
        let (mut rows, mut count) = (vec![0; row_count], 0);
        for ((room, _), row) in self.rows[..row_count].iter().zip(0..) {
            rows[count] = row;
            count += usize::from(needs.are_met_by(room));
        }
        rows.truncate(count);
        rows
    }

    fn key(&self, plain: &Plain<'_>, row: usize) -> Key {
        self.keys(plain)(row)
    }

    fn fill(&self, plain: &Plain<'_>, row_count: usize, table: &mut ScoreTable) {
        let class = &self.classes[plain.index];
        let rows = self.rows[..row_count].iter().zip(plain.ties);
        if plain.class.demand.prod_limit.is_some() {
            let rows = rows.zip(&self.promised);
            table.fill(rows.map(|((row, &tie), of)| self.key_of(plain, class, (&row.0, of, tie))));
        } else {
            table.fill(rows.map(|((room, of), &tie)| self.key_of(plain, class, (room, of, tie))));
        }
    }

    fn begin(&self, plain: &Plain<'_>, blocks: (Rc<Layout>, &[BlockFacts]), to: &mut ScoreBounds) {
        // Only such scores have blocks. The constant spares the others the code.
        assert!(S::HAS_UPPER);
        let (class, Class { demand, ask, .. }) = (&self.classes[plain.index], plain.class);
        let upper_key = |block: &BlockFacts| {
            if !plain.needs.are_met_by(&block.most) {
                return 0;
            }
            let span = if demand.prod_limit.is_some() { &block.promised } else { &block.span };
            let base = self.score.upper_for(class, &span.after(ask)) + ROUNDING;
            key(plain.total(base, block.most.mixing), score_bounds::TIE)
        };
        to.begin(blocks.0, blocks.1.iter().map(upper_key));
    }

    fn renew(&self, plain: &Plain<'_>, rows: &[usize], allowed: Allowed<'_>, to: &mut ScoreBounds) {
        assert!(S::HAS_UPPER);
        let (key, count) = (self.keys(plain), to.row_count());
        for &row in rows.iter().filter(|&&row| row < count) {
            to.set(row, key(row), || allowed(row));
        }
    }

    fn best(&self, plain: &Plain<'_>, allowed: Allowed<'_>, of: &mut ScoreBounds) -> Option<Best> {
        assert!(S::HAS_UPPER);
        of.best(self.keys(plain), allowed)
    }
}
