//! Quick packings, the best of which a search starts from: first fit and worst fit, the largest task first.
//!
//! Worst fit spreads over a given number of machines, which suits jobs with many tasks and a limit for each machine.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use scheduler::state::rule_summary::Coupling;

use super::board::{Bin, Board, fits};
use super::refill::worth_of;
use crate::budget::Meter;

/// Worst fit gives up after it has looked at so many machines for each task.
const LOOKS_A_TASK: usize = 100;

/// The size of a task, from its shares of the mean machine.
#[derive(Clone, Copy)]
enum Norm {
    Euclidean,
    Sum,
    Largest,
}

const NORMS: [Norm; 3] = [Norm::Euclidean, Norm::Sum, Norm::Largest];

/// Returns the items to place by band, and in a band the largest first.
fn decreasing(board: &Board<'_, '_>, norm: Norm) -> Vec<usize> {
    let add = |size: f64, share: f64| match norm {
        Norm::Euclidean => size + share * share,
        Norm::Sum => size + share,
        Norm::Largest => size.max(share),
    };
    let mut items = board.to_place();
    items.sort_by_cached_key(|&it| {
        (board.items[it].level, Reverse(board.shares(it).fold(0.0, add).to_bits()))
    });
    items
}

/// Puts each waiting item on the first bin that takes it.
pub(super) fn first_fit(board: &mut Board<'_, '_>) {
    // Bins only fill, so one that has refused a size or a kind refuses it again.
    let (mut first_roomy, mut first_open) = (BTreeMap::new(), BTreeMap::new());
    let (mut waiting, count) = (std::mem::take(&mut board.waiting), board.bins.len());
    // A pod may get its place only after those that it wants to be near.
    for _ in 0..2 {
        waiting.retain(|&index| {
            let item = board.items[index];
            let (roomy, open) = (
                first_roomy.entry(item.shape).or_insert(0),
                first_open.entry(item.kind).or_insert(0),
            );
            *roomy = (*roomy..count)
                .find(|&row| fits(&item.demand, &board.bins[row].free))
                .unwrap_or(count);
            let found = ((*roomy).max(*open)..count).find(|&row| board.try_put(index, row));
            if item.coupling != Coupling::Order {
                *open = found.unwrap_or(count);
            }
            found.is_none()
        });
    }
    board.waiting = waiting;
}

/// Puts each waiting item on the bin with the most room that takes it. Leaves the rest waiting once one finds none.
fn worst_fit(board: &mut Board<'_, '_>) {
    let key = |board: &Board<'_, '_>, row: usize| {
        let shares = board
            .scarce
            .iter()
            .zip(board.bins[row].free)
            .map(|(&r, free)| free as f64 * board.per_mean[r]);
        (Reverse(shares.sum::<f64>().to_bits()), row)
    };
    let mut by_room: BTreeSet<_> = (0..board.bins.len()).map(|row| key(board, row)).collect();
    let mut looks_left = LOOKS_A_TASK * board.waiting.len();
    board.waiting.reverse();
    while let Some(&item) = board.waiting.last() {
        let found =
            by_room.iter().take(looks_left).enumerate().find(|(_, it)| board.try_put(item, it.1));
        let Some((looks, &entry)) = found else { return };
        looks_left -= looks;
        board.waiting.pop();
        by_room.remove(&entry);
        by_room.insert(key(board, entry.1));
    }
}

/// Packs items anew, in this order.
fn repack(board: &mut Board<'_, '_>, bins: &[Bin], items: Vec<usize>, fit: fn(&mut Board<'_, '_>)) {
    board.reset(bins.iter().map(Bin::emptied).collect(), items);
    fit(board);
}

/// Leaves the board with the packing on the fewest bins, but at least `least`: a complete quick one, or its own.
pub(super) fn fewest_bins(board: &mut Board<'_, '_>, least: usize, meter: &Meter) {
    let (mut best, mut waiting) = (board.bins.clone(), board.waiting.clone());
    for norm in NORMS {
        repack(board, &best, decreasing(board, norm), first_fit);
        let count = board
            .bins
            .iter()
            .rposition(|bin| !bin.items.is_empty())
            .map_or(least, |last| least.max(last + 1));
        board.truncate(count);
        if count < best.len() && board.waiting.is_empty() {
            (best, waiting) = (board.bins.clone(), Vec::new());
        }
        if best.len() == least || meter.is_cut_off() {
            break;
        }
    }
    // A bisection, which ends at once if worst fit cannot save even one machine.
    let (items, mut too_few, mut count) = (decreasing(board, Norm::Sum), least - 1, best.len() - 1);
    while count > too_few && !meter.is_cut_off() {
        repack(board, &best[..count], items.clone(), worst_fit);
        match board.settle() {
            true => (best, waiting) = (board.bins.clone(), Vec::new()),
            false => too_few = count,
        }
        count = too_few.midpoint(best.len());
    }
    board.reset(best, waiting);
}

/// Leaves the board with the packing after which the least worth waits: a quick one, or its own.
pub(crate) fn least_waiting(board: &mut Board<'_, '_>, meter: &Meter) {
    let (mut best, mut waiting) = (board.bins.clone(), board.waiting.clone());
    let first_fits = NORMS.map(|norm| (norm, first_fit as fn(&mut Board<'_, '_>)));
    for (norm, fit) in first_fits.into_iter().chain([(Norm::Sum, worst_fit as _)]) {
        repack(board, &best, decreasing(board, norm), fit);
        board.settle();
        if worth_of(board, &board.waiting) < worth_of(board, &waiting) {
            (best, waiting) = (board.bins.clone(), board.waiting.clone());
        }
        if waiting.is_empty() || meter.is_cut_off() {
            break;
        }
    }
    board.reset(best, waiting);
}
