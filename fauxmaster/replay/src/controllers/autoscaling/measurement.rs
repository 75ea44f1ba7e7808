//! What jobs have used in a window.
//!
//! The tasks that are there at the end stand for the whole window. A task's demand follows from its limits in the trace, never
//! from the limits in force: a program does not need less because it is given less.

use std::collections::BTreeMap;

use cell::Band;
use scheduler::maintain::{JobKey, JobKind, JobUse, TaskUse};
use traces_model::history::TaskNumber;

use crate::kernel::Kernel;
use crate::kernel::tasks::Phase;

/// Returns the jobs with what their tasks demanded in the window that ends now.
pub(super) fn usage_by_job(kernel: &Kernel<'_, '_>) -> BTreeMap<JobKey, JobUse> {
    let setup = kernel.setup();
    let mut jobs: BTreeMap<JobKey, JobUse> = BTreeMap::new();
    for (number, task) in (0..).zip(kernel.tasks().iter()) {
        if matches!(
            task.phase(),
            Phase::Absent | Phase::Held | Phase::Stranded { .. } | Phase::Gone
        ) {
            continue;
        }

        let key = setup.life(number).key;
        let submitted = setup.submitted_limit(kernel.tasks().id(number));
        let demand = kernel.usage(number, submitted, kernel.now_us() - 1);
        let job = jobs
            .entry(JobKey {
                id: key.job,
                submitted: submitted.into(),
                kind: kind_of(number, kernel),
            })
            .or_default();
        job.tasks.push(number);
        if let Phase::Running { machine, .. } = task.phase() {
            job.running.push(TaskUse {
                number,
                index: key.index,
                on: machine,
                limit: task.limit().into(),
                demand: demand.into(),
            });
        } else if task.is_spare {
            job.spare.push(number);
            job.unplaced_milli_cpu += demand.milli_cpu;
        } else if task.is_waiting() {
            job.waiting.push(number);
            job.unplaced_milli_cpu += demand.milli_cpu;
        }
    }

    for (_, service) in jobs.iter_mut().filter(|(key, _)| key.kind == JobKind::Service) {
        share_unplaced_demand(service);
    }
    jobs
}

/// Divides the demand of a service's missing tasks among its running tasks.
fn share_unplaced_demand(service: &mut JobUse) {
    // Each task takes its part of what is left, so that rounding loses nothing.
    for (earlier_count, task) in service.running.iter_mut().enumerate().rev() {
        let part = service.unplaced_milli_cpu / (earlier_count as u64 + 1);
        let [milli_cpu, _] = &mut task.demand;
        *milli_cpu += part;
        service.unplaced_milli_cpu -= part;
    }
}

fn kind_of(number: TaskNumber, kernel: &Kernel<'_, '_>) -> JobKind {
    let task = &kernel.tasks()[number];
    let has_own_work = || kernel.setup().history.gangs || kernel.is_parent(number);
    if task.home.is_some() {
        JobKind::Daemon
    } else if task.band == Band::Production && !has_own_work() {
        JobKind::Service
    } else if task.band.is_prod() {
        JobKind::Fixed
    } else {
        JobKind::Batch
    }
}
