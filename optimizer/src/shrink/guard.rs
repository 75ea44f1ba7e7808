//! The rules that are no sums on one machine: limits for racks, ports, and the affinities and spread of pods.
//!
//! The search has no model of these. The scheduler's own checks decide, on a draft that holds only the tasks which such
//! a rule concerns. A packing keeps affinity and spread if its pods pass the filters one after the other in some order.

use cell::{DomainKind, TaskId};
use scheduler::state::rule_summary::{Coupling, PodFilters};
use scheduler::{Draft, Placement, Snapshot};

use super::board::Bin;

/// Returns how such rules tie a task to others.
pub(super) fn coupling(snapshot: &Snapshot<'_>, task: TaskId) -> Coupling {
    let job = snapshot.cell().job(task.job);
    let has_own = !job.ports.is_empty()
        || !snapshot.cell().task(task).avoid.is_empty()
        || job
            .spread
            .iter()
            .any(|it| it.max_per_domain.is_some() && it.domain != DomainKind::Machine);
    PodFilters(snapshot, task).coupling().max(if has_own {
        Coupling::Conflicts
    } else {
        Coupling::None
    })
}

/// Places a task in such a draft, whose room and GPUs do not count.
pub(super) fn enter(draft: &mut Draft<'_>, task: TaskId, row: usize) {
    draft.restore(task, Placement { row, gpu_devices: 0 });
}

/// Offers each item with its bin and devices to `place`, and the refused ones again while any is taken. Returns the rest.
pub(super) fn in_some_order(
    bins: &[Bin],
    mut place: impl FnMut(usize, usize, u16) -> bool,
) -> Vec<(usize, usize, u16)> {
    let mut left = Vec::new();
    for (row, bin) in bins.iter().enumerate() {
        left.extend(
            bin.items.iter().zip(&bin.devices).map(|(&item, &devices)| (item, row, devices)),
        );
    }
    left.sort_unstable();
    loop {
        let count = left.len();
        left.retain(|&(item, row, devices)| !place(item, row, devices));
        if left.len() == count {
            return left;
        }
    }
}
