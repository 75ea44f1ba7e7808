//! The score cache: keeps the tables of equivalence classes between tasks, and notes
//! how current they are.
//!
//! Source: Borg (EuroSys '15) §3.4, score caching.

use std::collections::BTreeMap;

use crate::pass::equivalence::ClassIndex;
use crate::pass::score_bounds::ScoreBounds;
use crate::pass::score_table::{Key, ScoreTable};
use crate::speed::Speed;

/// Maximum memory for kept tables. Our choice: it holds 1,200 full tables for 13,000 machines,
/// where the 2011 cell has at most 450 classes alive at a time; and 2,600 tables of block bounds
/// for 100,000 machines, where eight copies of that cell have 3,600 classes.
const BYTES_MAX: usize = 128 << 20;

/// Positions in the journals of changes up to which a table is current.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fresh {
    /// Position in the journal of all changed rows.
    pub all: usize,
    /// Position in the journal of the class's own job.
    pub own: usize,
}

/// The kept scores of a class.
#[derive(Debug)]
pub(crate) enum Scores {
    /// A key for each machine, for policies that sample and for scanning all keys.
    Each(ScoreTable),
    /// An upper bound for each block of machines, which is enough to find the best host of all.
    Blocks(ScoreBounds),
}

/// The scores of a class, and the journal positions up to which they are current (`None`: they
/// were never filled).
#[derive(Debug)]
pub(crate) struct ClassTable {
    pub scores: Scores,
    pub fresh_until: Option<Fresh>,
}

/// The tables of classes. The least recently used ones are dropped when space runs out.
#[derive(Debug)]
pub(crate) struct ScoreCache {
    speed: Speed,
    /// Whether bounds of blocks are kept instead of a key for each machine.
    by_blocks: bool,
    count_max: usize,
    kept: BTreeMap<ClassIndex, (u64, ClassTable)>,
    /// Classes by the time of their last use.
    by_use: BTreeMap<u64, ClassIndex>,
    use_count: u64,
    /// Unused tables, kept so that their memory can be used again.
    spare: Vec<Scores>,
    /// The one class that has a key for each machine although the others have bounds; see [`ScoreCache::favour`].
    favourite: Option<ClassIndex>,
}

impl ScoreCache {
    /// Makes an empty cache. `by_blocks` is for policies that only need the best host of all, by a
    /// score that has an upper bound.
    pub(crate) fn new(speed: Speed, by_blocks: bool, machine_count: usize) -> Self {
        let bytes_each = match by_blocks {
            false => (machine_count * size_of::<Key>()).max(1),
            true => ScoreBounds::bytes(machine_count).max(1),
        };
        let count_max = match speed {
            Speed { equivalence: false, .. } => 0,
            Speed { cache: false, .. } => 1,
            Speed { .. } => (BYTES_MAX / bytes_each).max(1),
        };
        Self {
            speed,
            by_blocks,
            count_max,
            kept: BTreeMap::new(),
            by_use: BTreeMap::new(),
            use_count: 0,
            spare: Vec::new(),
            favourite: None,
        }
    }

    fn empty(&self) -> Scores {
        match self.by_blocks {
            true => Scores::Blocks(ScoreBounds::default()),
            false => Scores::Each(ScoreTable::default()),
        }
    }

    /// Gives a class a key for each machine instead of bounds, if it is newer than the last such class. That class loses its
    /// keys and gets bounds from then on, so classes that take turns do not fill tables again and again.
    pub(crate) fn favour(&mut self, class: ClassIndex) {
        let is_newer = self.favourite < Some(class) && !self.kept.contains_key(&class);
        if !(is_newer && self.by_blocks && self.count_max > 1) {
            return;
        }
        if let Some((used, _)) =
            self.favourite.replace(class).and_then(|last| self.kept.remove(&last))
        {
            self.by_use.remove(&used);
        }
    }

    /// Keeps the memory of a table for another class.
    fn recycle(&mut self, scores: Scores) {
        if matches!(scores, Scores::Blocks(_)) == self.by_blocks {
            self.spare.push(scores);
        }
    }

    /// Takes the table of a class out of the cache; [`ScoreCache::put_back`] returns it.
    pub(crate) fn take(&mut self, class: ClassIndex) -> ClassTable {
        match self.kept.remove(&class) {
            Some((used, table)) => {
                self.by_use.remove(&used);
                table
            }
            None if self.favourite == Some(class) => {
                ClassTable { scores: Scores::Each(ScoreTable::default()), fresh_until: None }
            }
            None => {
                let spare = self.spare.pop();
                let scores = spare.unwrap_or_else(|| self.empty());
                ClassTable { scores, fresh_until: None }
            }
        }
    }

    /// Puts a table back. If it is not wanted again, its memory is free for another class at once.
    pub(crate) fn put_back(&mut self, class: ClassIndex, table: ClassTable, is_wanted: bool) {
        if !is_wanted {
            self.recycle(table.scores);
            return;
        }
        self.use_count += 1;
        self.kept.insert(class, (self.use_count, table));
        self.by_use.insert(self.use_count, class);
        while self.kept.len() > self.count_max {
            let (_, oldest) = self.by_use.pop_first().expect("as many as are kept");
            if let Some((_, table)) = self.kept.remove(&oldest) {
                self.recycle(table.scores);
            }
        }
    }

    /// Forgets the scores of all classes and frees their tables, each of which may keep a layout alive.
    pub(crate) fn clear(&mut self) {
        self.spare.clear();
        self.forget_all();
    }

    /// Forgets the scores of all classes.
    pub(crate) fn forget_all(&mut self) {
        *self = Self {
            count_max: self.count_max,
            favourite: self.favourite,
            spare: std::mem::take(&mut self.spare),
            ..Self::new(self.speed, self.by_blocks, 0)
        };
    }
}
