//! Lower bands that the batch queue does not preempt by itself: allocs, whose room no plan counts on, and holders of
//! fixed ports.
//!
//! If a pass starts nothing, it is tried again as if these were gone. A job that starts then preempts those that it needs to.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use cell::live::{State, Timestamp};
use cell::{Band, Cell, JobId, JobKind, TaskId};
use scheduler::{Occupancy, PassOptions};

use super::QueuePass;
use crate::live_pass::{Planned, placed};

/// Most waiting jobs for which a pass is tried again. Our choice: each takes as long as the pass itself.
const JOB_COUNT_MAX: usize = 8;

/// Returns the most important of these jobs that have obstacles, each with them.
pub(super) fn of(
    state: &State,
    waiting: &BTreeSet<JobId>,
    now: Timestamp,
) -> Vec<(JobId, Vec<JobId>)> {
    let cell = state.cell();
    let may_have_some = |&slot: &JobId| {
        state.rules() >= 4
            && state.paid_band(slot) > Band::Free
            && (!cell.job(slot).ports.is_empty() || state.has_allocs())
            && state.waiting_of(slot).any(|it| state.is_eligible(it.task, now))
    };
    let mut jobs: Vec<JobId> = waiting.iter().copied().filter(may_have_some).collect();
    jobs.sort_by_key(|&it| {
        (Reverse((state.paid_band(it), cell.job(it).priority)), state.job_at(it).uid)
    });
    let with_obstacles = |slot: JobId| {
        let is_in_the_way = |&other: &JobId| {
            let (job, band) = (cell.job(other), cell.job(other).priority.band());
            let is_alloc = job.kind == JobKind::AllocSet;
            (is_alloc && band < state.paid_band(slot) && !band.is_prod())
                || state.yields_ports(other, slot)
        };
        let living = state.jobs().filter(|(_, job)| job.ended.is_none()).map(|it| it.0);
        Some((slot, living.filter(is_in_the_way).collect::<Vec<_>>())).filter(|it| !it.1.is_empty())
    };
    jobs.into_iter().filter_map(with_obstacles).take(JOB_COUNT_MAX).collect()
}

impl QueuePass {
    /// Returns the assignments of the first job that starts without its obstacles.
    pub(super) fn past_obstacles(
        &self,
        cell: &Cell,
        occupancy: &Occupancy,
        options: &PassOptions<'_>,
    ) -> Vec<Planned> {
        let starts = |(slot, others): &(JobId, Vec<JobId>)| {
            let tasks: Vec<TaskId> =
                others.iter().flat_map(|&job| placed(cell, occupancy, job)).collect();
            let mut without = (!tasks.is_empty()).then(|| occupancy.clone())?;
            // A task in an alloc has gone with it.
            tasks
                .iter()
                .for_each(|&task| _ = without.placement(task).map(|_| without.remove(task)));
            let mut planned = self.clone().plan(None, true, cell, without.clone(), options).planned;
            planned.retain(|it| it.task.job == *slot);
            add_victims(cell, occupancy, without, &tasks, &mut planned);
            (!planned.is_empty()).then_some(planned)
        };
        self.obstacles.iter().find_map(starts).unwrap_or_default()
    }
}

/// Adds to a job's assignments those obstacles that cannot stay beside it. `after` is the occupancy without all of them.
fn add_victims(
    cell: &Cell,
    before: &Occupancy,
    mut after: Occupancy,
    obstacles: &[TaskId],
    planned: &mut [Planned],
) {
    for assignment in &*planned {
        assignment
            .victims
            .iter()
            .for_each(|&task| _ = after.placement(task).map(|_| after.remove(task)));
        after.place_recorded(
            cell,
            assignment.task,
            assignment.machine.index(),
            Some(assignment.gpu_devices),
        );
    }
    for &task in obstacles {
        let Some(at) = before.placement(task) else { continue };
        let machine = before.slot(at.row).machine;
        // Only an alloc is an obstacle for another reason than a port, which may be one of an old version.
        let job = cell.job(task.job);
        let shares_port = |it: &&mut Planned| {
            cell.port_host(it.machine) == cell.port_host(machine)
                && (job.kind == JobKind::Job
                    || cell.job(it.task.job).ports.iter().any(|port| job.ports.contains(port)))
        };
        if let Some(assignment) = planned.iter_mut().find(shares_port) {
            assignment.victims.push(task);
        } else if let Some(assignment) = planned.iter_mut().find(|it| it.machine == machine) {
            let (limit, free) = (cell.task(task).limit, after.free(machine.index()));
            let fits = [limit.cpu.0, limit.ram.0, limit.disk.0].into_iter().zip(free);
            if fits
                .into_iter()
                .all(|(need, free)| i64::try_from(need).is_ok_and(|it| it <= free.max(0)))
                && at.gpu_devices == 0
            {
                after.place_recorded(cell, task, machine.index(), None);
            } else {
                assignment.victims.push(task);
            }
        }
    }
}
