//! A value for each machine, where most machines may never be used.

/// Values by row. A row takes four bytes until it is written to, and has the default value until then.
#[derive(Debug, Default)]
pub(crate) struct SparseRows<T> {
    /// The position of each row in `values`.
    positions: Vec<u32>,
    /// The first value is the default, which all unwritten rows share.
    values: Vec<T>,
}

impl<T: Default> SparseRows<T> {
    pub(crate) fn new(row_count: usize) -> Self {
        Self { positions: vec![0; row_count], values: vec![T::default()] }
    }

    #[inline]
    pub(crate) fn is_written(&self, row: usize) -> bool {
        self.positions[row] != 0
    }

    #[inline(always)]
    pub(crate) fn get_mut(&mut self, row: usize) -> &mut T {
        if !self.is_written(row) {
            self.positions[row] = u32::try_from(self.values.len()).expect("fewer than 2^32 rows");
            self.values.push(T::default());
        }
        &mut self.values[self.positions[row] as usize]
    }

    /// Iterates over the values of all rows.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.positions.iter().map(|&position| &self.values[position as usize])
    }
}
