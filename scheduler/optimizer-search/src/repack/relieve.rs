//! Moves tasks off overloaded machines until these are within their capacity, or within the highest load.
//!
//! The machines that lack least come first, so that a limit on moves relieves the most. One that cannot be relieved
//! wholly keeps its tasks.

use super::board::Board;
use super::chain::{Chains, lack, shed};
use super::empty::Group;
use crate::budget::Meter;
use crate::room::Signed;

const NOTHING: Signed = [0; 6];

/// Returns the overloaded machines, the least overloaded first.
pub fn overloaded(board: &Board<'_>) -> Vec<usize> {
    let mut rows: Vec<usize> =
        (0..board.row_count()).filter(|&row| board.is_overloaded(row)).collect();
    rows.sort_by_cached_key(|&row| lack(board, row, &NOTHING, &NOTHING).to_bits());
    rows
}

/// Relieves the machines whose tasks find free room.
pub fn greedy(board: &mut Board<'_>) -> Vec<Group> {
    overloaded(board).into_iter().filter_map(|row| relieve(board, row, Chains::None)).collect()
}

/// Relieves further machines by moving other tasks out of the way; each that it tries is a step.
pub fn search(board: &mut Board<'_>, meter: &mut Meter) -> Vec<Group> {
    overloaded(board)
        .into_iter()
        .take_while(|_| meter.step())
        .filter_map(|row| relieve(board, row, Chains::OfMany))
        .collect()
}

fn relieve(board: &mut Board<'_>, row: usize, chains: Chains) -> Option<Group> {
    if board.limit_left() == 0 {
        return None;
    }
    let (count, is_open) = (
        board.steps().len(),
        (0..board.row_count()).map(|it| !board.is_overloaded(it)).collect::<Vec<_>>(),
    );
    if shed(board, row, &NOTHING, &|to| is_open[to], chains) {
        return Some(Group::since(board, count, row));
    }
    board.undo_to(count);
    None
}
