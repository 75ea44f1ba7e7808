//! Answers questions about a cell: its status, why a task is where it is, how many more tasks
//! of a job would fit, who waits in the batch queue, and what job files would change.
//!
//! In: a [`State`], of a running cell or from its file, and the policy to plan by. Out: answers of
//! [`cell::live::view`]. The same state gives the same answer, wherever it is asked.

mod fits;
mod losses;
mod plan;
mod queue;
mod status;
mod why;

use cell::live::State;
use cell::live::view::Reason;
use scheduler::{PassOptions, Policy, Snapshot, Speed};

pub use fits::fits;
pub use plan::{Files, plan};
pub use queue::queue;
pub use why::{LeaderKnowledge, why, why_at, why_of_leader};

use crate::occupancy::present_occupancy;

/// Calls `ask` with a snapshot of the state as the cell's own scheduler sees it: machines that take
/// no tasks are closed. Removed machines have no rows, so that nothing counts them.
pub fn with_snapshot<T>(state: &State, ask: impl FnOnce(&Snapshot<'_>) -> T) -> T {
    ask(&Snapshot::resume(state.cell(), present_occupancy(state)))
}

/// Returns the options of a pass that is tried out for an answer.
fn pass_options(policy: &Policy, seed: u64) -> PassOptions<'static> {
    PassOptions {
        policy: policy.clone(),
        queue: policy.order_in_cell(),
        seed,
        speed: Speed::default(),
        pending_limit: None,
    }
}

/// Puts reasons into words; each comes with its number of hosts.
fn reasons<T: ToString>(counted: impl IntoIterator<Item = (T, usize)>) -> Vec<Reason> {
    let reason =
        |(why, hosts): (T, usize)| Reason { text: why.to_string(), host_count: count(hosts) };
    counted.into_iter().map(reason).collect()
}

fn count(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}
