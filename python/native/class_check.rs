//! Spot checks of a score under `@fauxmaster.by_class`.
//!
//! Such a score is called only for the machines that have changed, and its answers are compared with cached ones. That is
//! right only if a machine's score does not depend on which other machines are scored with it.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use pyo3::PyResult;
use scheduler::own::{Scene, Wanted};

use crate::task::Task;

/// Number of early calls that are all checked. After them, the intervals between checks double.
const EARLY_CALLS: u64 = 8;

/// Scores may differ by this share of their terms, because vectorised arithmetic in single precision rounds
/// differently for different lengths.
const TOLERANCE: f64 = 1e-5;
const REPETITION_TOLERANCE: f64 = 1e-12;

/// A score near 0 may be a difference of larger terms. These are taken to be as large as other machines' scores, but at
/// most this large, so that a huge bonus for one machine does not hide a change in another.
const TERM_MAX: f64 = 100.0;

#[derive(Debug, Default)]
pub(crate) struct ClassCheck {
    calls_for_one_machine: AtomicU64,
    calls_for_several: AtomicU64,
    has_failed: AtomicBool,
}

/// A call of the score with its result.
#[derive(Clone, Copy)]
pub(crate) struct Scored<'a> {
    pub task: Wanted<'a>,
    pub scene: Scene<'a>,
    pub rows: &'a [u32],
    pub scores: &'a [f64],
}

impl ClassCheck {
    /// Now and then calls `score` for the same machines again, also in other company. Describes the first difference, once.
    ///
    /// `score` returns `None` if the function cannot answer for these machines, which is no finding.
    pub(crate) fn check(
        &self,
        scored: Scored<'_>,
        score: impl Fn(&[u32]) -> PyResult<Option<Vec<f64>>>,
    ) -> PyResult<Option<String>> {
        let Scored { rows, scores, .. } = scored;
        let calls =
            if rows.len() == 1 { &self.calls_for_one_machine } else { &self.calls_for_several };
        let number = calls.fetch_add(1, Ordering::Relaxed);
        if number > EARLY_CALLS && !number.is_power_of_two()
            || self.has_failed.load(Ordering::Relaxed)
        {
            return Ok(None);
        }

        for other_rows in [rows.to_vec()].into_iter().chain(other_company(scored)) {
            let Some(other_scores) = score(&other_rows)? else { continue };
            let largest = scores
                .iter()
                .chain(&other_scores)
                .fold(0.0, |largest, score| score.abs().max(largest));
            let is_repetition = other_rows == rows;
            let tolerance = if is_repetition { REPETITION_TOLERANCE } else { TOLERANCE };
            for (index, (row, again)) in other_rows.iter().zip(other_scores).enumerate() {
                let position = if is_repetition {
                    Some(index)
                } else {
                    rows.iter().position(|other| other == row)
                };
                let Some(first) = position.map(|position| scores[position]) else { continue };
                if (first - again).abs()
                    > tolerance * (first.abs() + f64::min(largest, TERM_MAX)) + 1e-12
                    && !self.has_failed.swap(true, Ordering::Relaxed)
                {
                    return Ok(Some(format!(
                        "it gave one machine the score {first} {}, and {again} {}",
                        company(rows),
                        if is_repetition {
                            "in a repeated call".to_owned()
                        } else {
                            company(&other_rows)
                        }
                    )));
                }
            }
        }
        Ok(None)
    }
}

fn company(rows: &[u32]) -> String {
    if rows.len() == 1 { "alone".to_owned() } else { format!("among {} machines", rows.len()) }
}

/// Returns the sets of machines to score again: the best and the worst machine alone, or a single machine together with
/// the emptiest other one that has room for the task.
fn other_company(Scored { task, scene, rows, scores }: Scored<'_>) -> Vec<Vec<u32>> {
    let &[only] = rows else {
        let by_score = |left: &usize, right: &usize| scores[*left].total_cmp(&scores[*right]);
        let extremes = [(0..rows.len()).min_by(by_score), (0..rows.len()).max_by(by_score)];
        return extremes.into_iter().flatten().map(|position| vec![rows[position]]).collect();
    };

    let free = &scene.machines.free;
    let asked = Task::of(task, scene).amounts();
    let has_room = |&row: &u32| {
        row != only
            && !scene.snapshot.is_closed(row as usize)
            && free.iter().zip(asked).all(|(free, asked)| free[row as usize] >= asked)
    };
    let free_cpu = |row: &u32| free[0][*row as usize];
    let others = (0..).take(free[0].len()).filter(has_room);
    let emptiest = others.max_by(|left, right| free_cpu(left).total_cmp(&free_cpu(right)));
    emptiest.map(|other| vec![only.min(other), only.max(other)]).into_iter().collect()
}
