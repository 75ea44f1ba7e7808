//! Counts how often a leader's plans came too late, over all its schedulers.
//!
//! Source: Omega (EuroSys '13) §4: conflict fraction and wasted work.

use cell::live::view::PlanningStatus;
use cell::live::{Applied, Done, Entry, Op};

/// Counts the assignments of an applied entry. A pass proposes them in one or several entries.
pub(crate) fn count_entry(
    stats: &mut PlanningStatus,
    index: u64,
    entry: &Entry,
    applied: &Applied,
) {
    for (command, (_, outcome)) in entry.commands.iter().zip(&applied.answers) {
        let &Ok(Done::Some { done, rejected }) = outcome else { continue };
        if let Op::Assign { .. } = command.op {
            stats.placed_count += u64::from(done);
            stats.refused_count += u64::from(rejected);
            stats.conflicted_count += u64::from(rejected > 0);
        } else if let Op::Propose(proposal) = &command.op {
            let stats = stats.optimizer.get_or_insert_default();
            stats.plan_count += 1;
            stats.placed_count += u64::from(done);
            stats.refused_count += u64::from(rejected);
            stats.conflicted_count += u64::from(rejected > 0);
            stats.staleness_entries_sum += (index - 1).saturating_sub(proposal.index);
        }
    }
}

/// Counts a finished pass. Its staleness is the number of log entries between its snapshot and its
/// plan.
pub(crate) fn count_pass(stats: &mut PlanningStatus, examined: usize, staleness: u64) {
    stats.pass_count += 1;
    stats.examined_count += examined as u64;
    stats.staleness_entries_sum += staleness;
    stats.staleness_entries_max = stats.staleness_entries_max.max(staleness);
}
