//! Slurm's two schedulers. The main one starts jobs in the order of their priority after each event. One that does
//! not fit blocks the nodes of its partition. Backfilling runs at intervals: it goes down the same order, starts what delays no job before it,
//! and reserves whole nodes for the others. Its reservations last for that cycle alone.
//!
//! Source: Slurm's "Scheduling Configuration Guide", slurm.conf(5), and `fail_by_part` in its `job_scheduler.c`.
//!
//! - `priority`: the multifactor priority. `fair_tree`: its factor for past usage.

mod fair_tree;
mod priority;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use cell::JobId;
use cell::queue::partition_of;

use self::priority::Priority;
use super::fit::open_rows;
use super::round::Known;
use super::{Discipline, Named, Queued, Round};

pub(super) const NAMED: Named = Named {
    name: "slurm",
    about: "Slurm: multifactor priority with Fair Tree, and periodic backfilling",
    reads_times: true,
    make: |_| Box::new(Slurm::default()),
};

/// Time between two updates of the priorities: the default of `PriorityCalcPeriod`.
const UPDATE_EVERY_MS: u64 = 300_000;

#[derive(Debug, Default)]
struct Slurm {
    /// The next cycle of backfilling, by priority. There is none while nothing changes.
    cycles_ms: BTreeMap<u64, u64>,
    /// Whether two partitions share a machine, as far as that was asked since the machines changed.
    overlaps: BTreeMap<String, BTreeMap<String, bool>>,
}

impl Slurm {
    /// Whether two jobs compete for machines, by their partitions.
    fn compete(&mut self, round: &Round<'_, '_, '_>, jobs: [JobId; 2]) -> bool {
        let cell = round.snapshot().cell;
        let [Some(a), Some(b)] = jobs.map(|job| partition_of(cell.job(job))) else {
            return true;
        };
        if let Some(&known) = self.overlaps.get(a.0).and_then(|it| it.get(b.0)) {
            return known;
        }
        let overlap =
            cell.machines.iter().any(|it| a.1.holds(&it.attributes) && b.1.holds(&it.attributes));
        self.overlaps.entry(a.0.to_owned()).or_default().insert(b.0.to_owned(), overlap);
        overlap
    }

    /// Whether `job` cannot start on any node while `blocker` waits.
    fn shuts_out(&mut self, round: &Round<'_, '_, '_>, blocker: JobId, job: JobId) -> bool {
        let partition = |job| partition_of(round.snapshot().cell.job(job)).map(|(name, _)| name);
        // In a live cell, one shared node blocks a whole partition.
        let blocks_partitions = round.queue.has_live_rules || round.is_one_pool();
        partition(blocker).is_none_or(|name| partition(job) == Some(name))
            || blocks_partitions && self.compete(round, [blocker, job])
    }

    /// Starts a job if it fits outside the partitions of the `blockers`.
    fn start(&mut self, round: &mut Round<'_, '_, '_>, job: Queued, blockers: &[JobId]) -> bool {
        let snapshot = round.snapshot();
        let id = round.tasks(job)[0].job;
        let blocked: Vec<_> = blockers
            .iter()
            .filter(|&&blocker| self.compete(round, [blocker, id]))
            .filter_map(|&blocker| partition_of(snapshot.cell.job(blocker)))
            .collect();
        if blocked.is_empty() {
            return round.start(job);
        }
        let is_blocked = |&row: &usize| {
            let machine = snapshot.cell.machine(snapshot.slot(row).machine);
            blocked.iter().any(|(_, partition)| partition.holds(&machine.attributes))
        };
        let rows = open_rows(snapshot).filter(is_blocked).collect();
        round.start_outside(job, rows)
    }

    /// Runs the main scheduler. Adds the jobs that do not fit to `blockers`, and returns the first of them.
    fn start_in_order(
        &mut self,
        round: &mut Round<'_, '_, '_>,
        priority: &Priority,
        blockers: &mut Vec<JobId>,
    ) -> Option<Queued> {
        let mut first = None;
        while let Some(job) = priority.first(round, |job| {
            !blockers.iter().any(|&blocker| self.shuts_out(round, blocker, round.tasks(job)[0].job))
        }) {
            if !self.start(round, job, blockers) && round.is_possible(job) {
                blockers.push(round.tasks(job)[0].job);
                first.get_or_insert(job);
            }
        }
        first
    }
}

impl Discipline for Slurm {
    fn is_by_partition(&self) -> bool {
        false
    }

    fn schedule(&mut self, round: &mut Round<'_, '_, '_>) {
        let (now_ms, key) = (round.now_ms(), round.key.0.0.get().into());
        let (due_ms, priority) = (self.cycles_ms.remove(&key), Priority::of(round));
        let mut blockers = round.queue.blockers.clone();
        let Some(first) = self.start_in_order(round, &priority, &mut blockers) else { return };
        let every_ms = round.settings().slurm.backfill_every_ms;
        let due_ms = every_ms.and_then(|every_ms| {
            match due_ms.unwrap_or(now_ms.next_multiple_of(every_ms)) {
                due_ms if due_ms > now_ms => Some(due_ms),
                // Only a start lets further jobs into the depth.
                _ => backfill(round, &priority).then(|| (now_ms + 1).next_multiple_of(every_ms)),
            }
        });
        if let Some(due_ms) = due_ms {
            self.cycles_ms.insert(key, due_ms);
            round.wake_at(due_ms);
        }
        // Without any event, a job that fits may overtake the first.
        let heads =
            Vec::from_iter(round.level().heads.iter().filter(|_| priority.drifts()).map(|it| it.3));
        if heads.into_iter().any(|job| job != first && round.may_start(job)) {
            round.wake_at((now_ms + 1).next_multiple_of(UPDATE_EVERY_MS));
        }
        // Against lower priorities.
        if every_ms.is_some() {
            round.protect(first)
        } else if round.queue.has_live_rules {
            round.block()
        } else {
            round.queue.blockers = blockers;
        }
    }

    fn room_appeared(&mut self) {
        self.overlaps.clear();
    }

    fn order(&self, round: &Round<'_, '_, '_>) -> Vec<Queued> {
        Priority::of(round).order(round, [u32::MAX; 2])
    }

    fn save(&self) -> Vec<u64> {
        self.cycles_ms.iter().flat_map(|(&key, &at_ms)| [key, at_ms]).collect()
    }

    fn restore(&mut self, saved: &[u64]) {
        self.cycles_ms = saved.as_chunks::<2>().0.iter().map(|&pair| pair.into()).collect();
    }
}

/// Runs one cycle, and returns whether it started a job.
fn backfill(round: &mut Round<'_, '_, '_>, priority: &Priority) -> bool {
    let settings = round.settings().slurm.clone();
    let mut tested =
        VecDeque::from(priority.order(round, [settings.depth, settings.depth_of_a_user]));
    let latest_ms = round.now_ms().saturating_add(settings.window_ms);
    let (mut start_count, mut reserved, mut without_gap) = (0, Vec::new(), BTreeSet::new());
    while start_count < settings.start_count_max {
        // A reservation matters only before a job that may start.
        while tested.pop_back_if(|job| !round.may_start(*job)).is_some() {}
        let Some(job) = tested.pop_front() else { break };
        let entry = round.queue.entry(job);
        let class = (entry.ticket.left_ms, entry.shape.clone());
        if without_gap.contains(&class) {
            continue;
        }
        if round.start(job) {
            start_count += 1;
        } else if round.is_possible(job) && round.reserve_machines(job, latest_ms) {
            reserved.push(job);
        } else {
            without_gap.insert(class);
        }
    }
    reserved.into_iter().for_each(|job| _ = round.queue.release(job));
    round.known = Known::default();
    start_count > 0
}
