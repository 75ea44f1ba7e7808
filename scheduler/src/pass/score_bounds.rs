//! Finds the best host of one equivalence class without a key for each machine.
//!
//! Machines are laid out in blocks of similar capacity and free resources. The ranges of these
//! values in a block ([`Span`]) give an upper bound for the score of all its machines. A class
//! keeps one bound for each block. The bound comes from the span at first, and becomes exact when
//! the block looks like the winner and its machines are scored. When one machine changes, the bound
//! rises or stays; if the best machine itself got worse, the bound is only marked stale.
//!
//! A new class therefore scores a few blocks instead of every machine. It takes 16 bytes for 32
//! machines instead of 8 bytes for each, so thousands of classes stay in the cache. That is why
//! these bounds do not share the index of [`crate::pass::score_table`], which is one over stored keys.
//!
//! A layout ages as machines fill up. Now and then a new one is made for new classes; a class keeps
//! the layout that it began with.

use std::rc::Rc;

use crate::pass::score_table::{Best, Key};
use crate::score::best_fit::Fractions;
use crate::score::{Alike, Ask};

/// Number of machines in a block. Measured on the 2011 cell and on eight copies of it.
const BLOCK: usize = 32;

/// Number of blocks in a group. Each group has a bound of its own.
const GROUP: usize = 32;

/// Marks a bound that may be larger than all keys of its block. Stored in place of the row.
const STALE: u32 = u32::MAX;

/// The position of a row that a layout leaves out.
pub(crate) const LEFT_OUT: u32 = u32::MAX;

/// Mask of the key's tie-break bits.
pub(crate) const TIE: Key = 0xff_ffff;

/// When the best bound is stale, other stale bounds up to this far below it are made exact
/// too, because they would soon be needed: 2^-12 of score. Measured on eight copies of the
/// 2011 cell: 12.0 s with this value, 12.9 s with an eighth of it, 13.0 s with four times as
/// much, 14.3 s with 0.
const AT_ONCE: Key = 1 << 51;

/// An order of the machines, cut into blocks. It may leave out closed machines.
#[derive(Debug)]
pub(crate) struct Layout {
    /// The row at each position.
    row_at: Vec<u32>,
    /// The position of each row, or [`LEFT_OUT`].
    position_of: Vec<u32>,
}

impl Layout {
    /// Orders some of `row_count` rows by ascending `rank`, then by row. That is fastest if the first ones are in this order already.
    pub(crate) fn by(
        row_count: usize,
        rows: impl Iterator<Item = u32>,
        rank: impl Fn(usize) -> u64,
    ) -> Self {
        let mut ranked: Vec<(u64, u32)> = rows.map(|row| (rank(row as usize), row)).collect();
        ranked.sort();
        let row_at: Vec<u32> = ranked.into_iter().map(|(_, row)| row).collect();
        let mut position_of = vec![LEFT_OUT; row_count];
        for (position, &row) in (0_u32..).zip(&row_at) {
            position_of[row as usize] = position;
        }
        Self { row_at, position_of }
    }

    pub(crate) fn rows(&self) -> &[u32] {
        &self.row_at
    }

    /// Returns the rows of each block.
    pub(crate) fn blocks(&self) -> std::slice::Chunks<'_, u32> {
        self.row_at.chunks(BLOCK)
    }

    #[inline]
    fn block(&self, block: usize) -> &[u32] {
        let start = block * BLOCK;
        &self.row_at[start..(start + BLOCK).min(self.row_at.len())]
    }

    /// Returns the block that contains a row; `None` if the row is left out.
    #[inline]
    pub(crate) fn block_of(&self, row: usize) -> Option<usize> {
        let position = self.position_of[row];
        (position != LEFT_OUT).then_some(position as usize / BLOCK)
    }
}

/// Raises a maximum, in one instruction, where `f64::max` takes several to handle NaN.
#[inline(always)]
pub(crate) fn raise(most: &mut f64, value: f64) {
    *most = if value > *most { value } else { *most };
}

/// The smallest and the largest of some values.
#[derive(Clone, Copy, Debug)]
struct Between {
    least: f64,
    most: f64,
}

impl Between {
    const NOTHING: Self = Self { least: f64::INFINITY, most: f64::NEG_INFINITY };

    #[inline]
    fn widen(&mut self, value: f64) {
        self.least = if value < self.least { value } else { self.least };
        raise(&mut self.most, value);
    }
}

/// Ranges of the free fractions, and of the fraction that one unit takes, over all
/// machines of a block.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span {
    cpu: Between,
    ram: Between,
    per_cpu: Between,
    per_ram: Between,
}

impl Span {
    pub(crate) const NOTHING: Self = Self {
        cpu: Between::NOTHING,
        ram: Between::NOTHING,
        per_cpu: Between::NOTHING,
        per_ram: Between::NOTHING,
    };

    #[inline]
    pub(crate) fn widen(&mut self, of: &Fractions) {
        self.cpu.widen(of.free_cpu);
        self.ram.widen(of.free_ram);
        self.per_cpu.widen(of.per_cpu);
        self.per_ram.widen(of.per_ram);
    }

    /// Describes the machines as they are after a task was placed on one where it fits.
    #[inline]
    pub(crate) fn after(&self, ask: &Ask) -> Alike {
        let after = |free: &Between, per: &Between, asked: f64| {
            [free.least - asked * per.most, free.most - asked * per.least].map(|left| left.max(0.0))
        };
        let is_same = |per: &Between| per.least == per.most && per.least > 0.0;
        let capacity = (is_same(&self.per_cpu) && is_same(&self.per_ram))
            .then(|| [1.0 / self.per_cpu.least, 1.0 / self.per_ram.least]);
        Alike {
            cpu: after(&self.cpu, &self.per_cpu, ask.cpu),
            ram: after(&self.ram, &self.per_ram, ask.ram),
            capacity,
        }
    }
}

/// The upper bound of a block.
#[derive(Clone, Copy, Debug)]
struct Block {
    /// An upper bound for the keys of the block.
    bound: Key,
    /// The lowest row with this key, or [`STALE`] if the bound may not be exact.
    row: u32,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ScoreBounds {
    layout: Option<Rc<Layout>>,
    blocks: Vec<Block>,
    /// An upper bound for each group of blocks.
    groups: Vec<Key>,
}

impl ScoreBounds {
    /// Returns the memory of one class's bounds in bytes.
    pub(crate) fn bytes(machine_count: usize) -> usize {
        machine_count.div_ceil(BLOCK) * size_of::<Block>()
    }

    pub(crate) fn row_count(&self) -> usize {
        self.layout.as_ref().map_or(0, |layout| layout.position_of.len())
    }

    /// Starts over with upper bounds, which are made exact only when needed.
    pub(crate) fn begin(&mut self, layout: Rc<Layout>, bounds: impl Iterator<Item = Key>) {
        self.blocks.clear();
        self.blocks.extend(bounds.map(|bound| Block { bound, row: STALE }));
        self.layout = Some(layout);
        self.group();
    }

    /// Starts over with exact bounds.
    pub(crate) fn begin_exact(&mut self, layout: Rc<Layout>, key: impl Fn(usize) -> Key) {
        self.blocks.clear();
        self.blocks.extend(layout.blocks().map(|rows| best_of(rows, &key, &|_| true)));
        self.layout = Some(layout);
        self.group();
    }

    fn group(&mut self) {
        self.groups.clear();
        self.groups.extend(self.blocks.chunks(GROUP).map(most));
    }

    /// Updates the key of a row that may have changed. A row that is not `allowed`
    /// counts as infeasible.
    #[inline]
    pub(crate) fn set(&mut self, row: usize, key: Key, allowed: impl Fn() -> bool) {
        let layout = self.layout.as_deref().expect("begun before use");
        let Some(number) = layout.block_of(row) else { return };
        let at = u32::try_from(row).unwrap_or(STALE);
        let block = &mut self.blocks[number];
        let is_better =
            key > block.bound || (key == block.bound && at < block.row && block.row != STALE);
        if is_better && allowed() {
            *block = Block { bound: key, row: at };
            let group = &mut self.groups[number / GROUP];
            *group = key.max(*group);
        } else if block.row == at && (key < block.bound || !allowed()) {
            block.row = STALE;
        }
    }

    /// Returns the best row, and of equally good ones the lowest. `key` returns the current key of
    /// a row. A row that is not `allowed` counts as infeasible.
    pub(crate) fn best(
        &mut self,
        key: impl Fn(usize) -> Key,
        allowed: impl Fn(usize) -> bool,
    ) -> Option<Best> {
        let layout = Rc::clone(self.layout.as_ref().expect("begun before use"));
        loop {
            let bound = self.groups.iter().copied().fold(0, Key::max);
            if bound == 0 {
                return None;
            }
            let mut first = STALE;
            let mut is_stale = false;
            for group in 0..self.groups.len() {
                if self.groups[group] != bound {
                    continue;
                }
                let blocks = group * GROUP..((group + 1) * GROUP).min(self.blocks.len());
                self.groups[group] = most(&self.blocks[blocks.clone()]);
                for block in self.blocks[blocks].iter().filter(|block| block.bound == bound) {
                    is_stale |= block.row == STALE;
                    first = first.min(block.row);
                }
            }
            if is_stale {
                self.make_exact(
                    &layout,
                    (bound & !TIE).saturating_sub(AT_ONCE).max(1),
                    &key,
                    &allowed,
                );
            } else if first != STALE {
                return Some(Best { row: first as usize, key: bound });
            }
        }
    }

    /// Makes all stale bounds exact that are at least `level`.
    fn make_exact(
        &mut self,
        layout: &Layout,
        level: Key,
        key: &impl Fn(usize) -> Key,
        allowed: &impl Fn(usize) -> bool,
    ) {
        for group in 0..self.groups.len() {
            if self.groups[group] < level {
                continue;
            }
            let blocks = group * GROUP..((group + 1) * GROUP).min(self.blocks.len());
            for number in blocks.clone() {
                let block = &mut self.blocks[number];
                if block.bound >= level && block.row == STALE {
                    *block = best_of(layout.block(number), key, allowed);
                }
            }
            self.groups[group] = most(&self.blocks[blocks]);
        }
    }
}

#[inline]
fn most(blocks: &[Block]) -> Key {
    blocks.iter().map(|block| block.bound).fold(0, Key::max)
}

/// Computes the exact bound of a block with these rows.
#[inline]
fn best_of(rows: &[u32], key: &impl Fn(usize) -> Key, allowed: &impl Fn(usize) -> bool) -> Block {
    let mut best = Block { bound: 0, row: 0 };
    for &row in rows {
        let key = key(row as usize);
        let is_better = key > best.bound || (key == best.bound && key > 0 && row < best.row);
        if is_better && allowed(row as usize) {
            best = Block { bound: key, row };
        }
    }
    best
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pass::score_table::ScoreTable;
    use crate::score::RowScore;
    use crate::score::best_fit::BestFit;
    use crate::score::hybrid::Hybrid;
    use proptest::prelude::*;

    fn keys() -> impl Strategy<Value = Vec<Key>> {
        proptest::collection::vec(
            prop_oneof![Just(0), 1_u64..50, (1_u64..4).prop_map(|k| k << 24)],
            1..400,
        )
    }

    proptest! {
        #[test]
        fn blocks_find_what_a_scan_finds(
            start in keys(),
            ranks in proptest::collection::vec(0_u64..9, 400),
            slack in proptest::collection::vec(0_u64..90_000_000, 400 / BLOCK + 1),
            changes in proptest::collection::vec((any::<prop::sample::Index>(), 0_u64..60), 0..80),
            asked in proptest::collection::vec(any::<bool>(), 80),
        ) {
            let mut table = ScoreTable::default();
            table.fill(start.iter().copied());
            let layout = Rc::new(Layout::by(start.len(), (0..).take(start.len()), |row| ranks[row]));
            let mut bounds = ScoreBounds::default();
            let most = |rows: &[u32]| rows.iter().map(|&row| start[row as usize]).max().unwrap_or(0);
            let upper: Vec<Key> =
                layout.blocks().zip(&slack).map(|(rows, slack)| most(rows) + slack).collect();
            bounds.begin(Rc::clone(&layout), upper.into_iter());
            for ((at, key), asked) in changes.into_iter().zip(asked) {
                let row = at.index(start.len());
                table.set(row, key);
                bounds.set(row, key, || true);
                if asked {
                    prop_assert_eq!(bounds.best(|row| table.get(row), |_| true), table.best_by_scan());
                }
            }
            prop_assert_eq!(bounds.best(|row| table.get(row), |_| true), table.best_by_scan());
        }
    }

    fn check_upper(
        score: &impl RowScore<Columns = Fractions, Class = Ask>,
        hosts: &[[f64; 4]],
        ask: &Ask,
    ) {
        let mut span = Span::NOTHING;
        let of = |host: &[f64; 4]| Fractions::from_free([host[0], host[1]], [host[2], host[3]]);
        hosts.iter().for_each(|host| span.widen(&of(host)));
        let Alike { cpu, ram, .. } = span.after(ask);
        for host in hosts.iter().filter(|host| host[0] >= ask.cpu && host[1] >= ask.ram) {
            let (found, upper) = (score.score(ask, &of(host)), score.upper(cpu, ram));
            assert!(found <= upper + 1e-12, "{found} of {host:?} is above {upper}");
        }
    }

    proptest! {
        #[test]
        fn no_host_of_a_block_scores_above_its_upper_bound(
            hosts in proptest::collection::vec((0_u32..=8, 0_u32..=8, 1_u32..=8, 1_u32..=8), 1..9),
            ask in (0_u32..5, 0_u32..5),
        ) {
            let hosts: Vec<[f64; 4]> = hosts
                .iter()
                .map(|&(cpu, ram, most_cpu, most_ram)| {
                    [cpu.min(most_cpu), ram.min(most_ram), most_cpu, most_ram].map(f64::from)
                })
                .collect();
            let ask = Ask { cpu: f64::from(ask.0), ram: f64::from(ask.1), ..Ask::default() };
            check_upper(&Hybrid, &hosts, &ask);
            check_upper(&BestFit, &hosts, &ask);
        }
    }

    #[test]
    fn a_layout_is_by_rank_and_then_by_row() {
        let layout = Layout::by(4, (0..4).rev(), |row| [2, 1, 2, 0][row]);
        assert_eq!(layout.row_at, [3, 1, 0, 2]);
        assert_eq!(layout.position_of, [2, 1, 3, 0]);
    }
}
