//! Gives the jobs of a trace random priorities, for traces that record none.
//!
//! In: a [`History`], the share of each band, and a seed. Out: the history changed in place. Jobs that belong together, such
//! as a controller and its workers, draw one band.

use cell::Band;
use traces_model::history::History;
use traces_model::scale::priority_of;

use crate::draw::Draw;
use crate::groups::groups;

/// The share of the jobs that a band gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BandShare {
    /// The band.
    pub band: Band,
    /// Its share, relative to the sum of all weights.
    pub weight: u64,
}

/// Replaces the priority of every job that is not pinned to machines.
pub fn draw_priorities(history: &mut History, shares: &[BandShare], seed: u64) {
    let draw = Draw::new(seed, 30);
    let total: u64 = shares.iter().map(|share| share.weight).sum();
    let group_of = groups(history);

    let mut first_task = 0;
    for job in history.cell.jobs.iter_mut() {
        let group = group_of.get(first_task).filter(|_| !job.tasks.is_empty());
        first_task += job.tasks.len();
        let Some(&group) = group.filter(|_| !job.tied_to_machines) else { continue };

        let mut lot = draw.below(history.lives[group as usize].key.job, total);
        for share in shares {
            if lot < share.weight {
                job.priority = priority_of(share.band);
                break;
            }
            lot -= share.weight;
        }
    }
}
