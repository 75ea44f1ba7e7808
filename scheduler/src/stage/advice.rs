//! A policy's opinion about the machines that are offered for a task.

/// A policy's score of a machine. The largest is the best.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ScoredRow {
    /// The machine's row.
    pub row: usize,
    /// The score, on the policy's own scale.
    pub score: f64,
}

/// What a policy thinks of the machines that are offered for a task.
#[derive(Clone, Debug, Default)]
pub struct Advice {
    /// The offered machines on which the task fits.
    pub scores: Vec<ScoredRow>,
    /// The row that the policy chooses among them.
    pub row: Option<usize>,
    /// The number of machines on which the task fits, offered or not.
    pub feasible_count: usize,
}

impl Advice {
    /// Chooses the largest score, and among equal scores the row with the largest `tie`.
    pub(crate) fn of(
        scores: Vec<ScoredRow>,
        feasible_count: usize,
        tie: impl Fn(usize) -> u64,
    ) -> Self {
        let largest = scores.iter().map(|scored| scored.score).fold(f64::NEG_INFINITY, f64::max);
        let best_rows =
            scores.iter().filter(|scored| scored.score == largest).map(|scored| scored.row);
        Self { row: best_rows.max_by_key(|&row| tie(row)), scores, feasible_count }
    }

    /// Returns the score of a row, if the row is offered and the task fits there.
    #[must_use]
    pub fn score_of(&self, row: usize) -> Option<f64> {
        self.scores.iter().find(|scored| scored.row == row).map(|scored| scored.score)
    }
}
