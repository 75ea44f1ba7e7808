//! A task that has waited for its limit gets the cheapest machine that holds it, which is returned when it ends.
//!
//! Sources: Eva (EuroSys '25) for one machine a task; Starburst (ATC '24) for the limits.

use super::trial::{Bin, Need};
use super::{Decision, Fleet, Order, Situation};

pub(super) fn decide(
    cell: &Situation<'_>,
    fleet: &mut Fleet,
    [once_us, core_us, gpu_us]: [u64; 3],
    decision: &mut Decision,
) {
    let Situation { snapshot, now_us, .. } = *cell;
    let mut spare_counts: Vec<usize> = cell.types.iter().map(|it| it.spare_count).collect();
    for (row, lease) in cell.vacant.iter().map(|row| (*row, &fleet.leases[row])) {
        // One of the first machines stays for a task that it holds.
        let bin = Bin::of_type(cell, lease.of_type);
        if lease.is_dedicated
            || cell.waiting.iter().all(|it| bin.fit(snapshot, &Need::of(snapshot, it.0)).is_none())
        {
            decision.orders.push(Order::Return(vec![row], None));
            spare_counts[lease.of_type] += 1;
        }
    }
    let mut due = Vec::new();
    for job in cell.waiting.chunk_by(|a, b| a.2 && a.0.job == b.0.job) {
        let limits = job.iter().map(|it| snapshot.cell.task(it.0).limit);
        let waits_us = limits.map(|it| {
            core_us.saturating_mul(it.cpu.0) / 1000 + gpu_us.saturating_mul(it.gpu.total().0) / 1000
        });
        match waits_us.fold(job[0].1 + once_us, u64::saturating_add) {
            due_us if due_us > now_us => decision.wake_at(due_us),
            due_us => due.push((due_us, job)),
        }
    }
    due.sort_by_key(|it| it.0);
    let bins: Vec<Bin> = (0..cell.types.len())
        .take_while(|_| !due.is_empty())
        .map(|it| Bin::of_type(cell, it))
        .collect();
    for (_, job) in due {
        let mut chosen = Vec::new();
        for &(task, ..) in job {
            let need = Need::of(snapshot, task);
            for of_type in (0..bins.len()).filter(|&it| bins[it].fit(snapshot, &need).is_some()) {
                if spare_counts[of_type] > 0 {
                    spare_counts[of_type] -= 1;
                    chosen.push((task, of_type));
                    break;
                }
                fleet.note_exhausted(cell, of_type);
            }
        }
        match chosen.len() == job.len() {
            true => decision.orders.push(Order::Dedicate(chosen)),
            false => chosen.iter().for_each(|it| spare_counts[it.1] += 1),
        }
    }
}
