//! The open machines of a large cell in bins of similar free room, so that a search can take a stratified sample.
//!
//! The number of bins does not grow with the cell, and their content follows from its state alone.

/// Number of levels up to the mean machine's capacity. They are finer where little is free. Our choice.
const LEVEL_COUNT: f64 = 14.0;

/// The levels of free CPU and RAM, the number of whole GPUs that are free, and 1 for machines that are kept apart.
type Levels = [u8; 4];

#[derive(Debug)]
pub(super) struct Grid {
    /// The share of the mean machine that a unit of CPU and of RAM is.
    per_unit: [f64; 2],
    /// The bins that have machines, each with its rows; all ascending.
    bins: Vec<(Levels, Vec<u32>)>,
    levels: Vec<Option<Levels>>,
}

impl Grid {
    pub(super) fn new(per_unit: [f64; 2], machine_count: usize) -> Self {
        Self { per_unit, bins: Vec::new(), levels: vec![None; machine_count] }
    }

    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "saturates")]
    fn levels_of(&self, (amounts, gpu_count): ([f64; 2], u8), is_apart: bool) -> Levels {
        let level = |at: usize| ((amounts[at] * self.per_unit[at]).sqrt() * LEVEL_COUNT) as u8;
        [level(0), level(1), gpu_count, is_apart.into()]
    }

    /// Notes the free CPU, RAM and whole GPUs of a machine; `None` if it is closed. Machines that are apart have bins of their own.
    pub(super) fn set(&mut self, row: usize, free: Option<([f64; 2], u8)>, is_apart: bool) {
        let new = free.map(|it| self.levels_of(it, is_apart));
        let old = std::mem::replace(&mut self.levels[row], new);
        if old == new {
            return;
        }
        let row = u32::try_from(row).expect("fewer than 2^32 machines");
        let find = |bins: &[(Levels, _)], levels| bins.binary_search_by_key(&levels, |it| it.0);
        if let Some(Ok(at)) = old.map(|levels| find(&self.bins, levels)) {
            let rows = &mut self.bins[at].1;
            rows.remove(rows.partition_point(|&it| it < row));
            if rows.is_empty() {
                self.bins.remove(at);
            }
        }
        let Some(levels) = new else { return };
        match find(&self.bins, levels) {
            Ok(at) => {
                let rows = &mut self.bins[at].1;
                rows.insert(rows.partition_point(|&it| it < row), row);
            }
            Err(at) => self.bins.insert(at, (levels, vec![row])),
        }
    }

    pub(super) fn bin_count(&self) -> usize {
        self.bins.len()
    }

    /// Iterates over the bins in which a machine may have so much free.
    pub(super) fn at_least(&self, free: ([f64; 2], u8)) -> impl Iterator<Item = &[u32]> {
        let least = self.levels_of(free, false);
        let from = self.bins.partition_point(|it| it.0[0] < least[0]);
        let bins = self.bins[from..].iter();
        bins.filter(move |it| it.0[1] >= least[1] && it.0[2] >= least[2]).map(|it| &it.1[..])
    }
}
