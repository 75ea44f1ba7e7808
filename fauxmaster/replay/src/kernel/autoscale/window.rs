//! The end of a window of five minutes: what tasks used in it, and the order of what follows.
//!
//! The tasks that are there at the end stand for the whole window. A task's demand follows from the limits in the
//! trace, never from those in force: a program does not need less because it is given less.

use std::collections::BTreeMap;

use cell::Band;
use scheduler::internal::{JobKey, JobKind, JobUse, TaskUse};
use traces::history::TaskNumber;

use crate::kernel::Kernel;
use crate::kernel::tasks::Phase;
use crate::metrics::event::Event;
use crate::usage::WINDOW_US;

impl Kernel<'_, '_> {
    /// Returns the end of the present window; `u64::MAX` without autoscaling.
    pub(in crate::kernel) fn next_window(&self) -> u64 {
        self.setup
            .options
            .autoscaling
            .map_or(u64::MAX, |_| (self.now_us / WINDOW_US + 1) * WINDOW_US)
    }

    /// Measures, lets the stage decide, and acts. If tasks are `resized` then, the kernel has to pause: its session still
    /// has the old limits.
    pub(in crate::kernel) fn close_window(&mut self) {
        self.age_spares();
        let jobs = measure(self);
        // After a drain has begun, the two replays no longer cover the same time.
        if self.now_us <= self.setup.history.end_us {
            self.emit(Event::Window {
                jobs: &jobs,
                cell: &self.setup.history.cell,
                capacity: self.machines.capacity(),
            });
        }
        let mut used = vec![[0; 2]; self.setup.history.lives.len()];
        for (key, job) in &jobs {
            for task in &job.running {
                used[task.number as usize] = task.used();
                // Deaths at the submitted limit are among the trace's own failures already.
                if task.is_starved() && task.limit[1] < key.submitted[1] {
                    self.starve(task.number);
                }
            }
        }
        self.review_by(|_, number| used[number as usize]);
        let sizes = self.session.sizes(&jobs);
        for (key, size) in &sizes {
            size.count.into_iter().for_each(|count| self.set_count(&jobs[key], count));
        }
        let mut free: Vec<_> =
            (0..self.machines.row_count()).map(|row| self.session.snapshot().free(row)).collect();
        for (key, limit) in sizes.iter().filter_map(|(key, size)| Some((key, size.limit?))) {
            jobs[key].tasks.iter().for_each(|&number| self.set_limit(number, limit, &mut free));
        }
    }
}

/// Returns the jobs with what their tasks wanted in the five minutes up to now.
fn measure(kernel: &Kernel<'_, '_>) -> BTreeMap<JobKey, JobUse> {
    let mut jobs: BTreeMap<JobKey, JobUse> = BTreeMap::new();
    for (number, task) in (0..).zip(kernel.tasks.iter()) {
        if matches!(
            task.phase(),
            Phase::Absent | Phase::Held | Phase::Stranded { .. } | Phase::Gone
        ) {
            continue;
        }
        let key = kernel.setup.history.lives[number as usize].key;
        let submitted = kernel.submitted_limit(number);
        let job = jobs
            .entry(JobKey { id: key.job, submitted, kind: kind_of(kernel, number) })
            .or_default();
        job.tasks.push(number);
        let demand = kernel.demand_of(number, submitted, kernel.now_us - 1);
        if let Phase::Running { on, .. } = task.phase() {
            let limit = kernel.limit_of(number);
            job.running.push(TaskUse { number, index: key.index, on, limit, demand });
        } else if task.is_spare || task.phase() != Phase::Between {
            let others = if task.is_spare { &mut job.spare } else { &mut job.waiting };
            others.push(number);
            job.unplaced_milli_cpu += demand[0];
        }
    }
    for (_, job) in jobs.iter_mut().filter(|(key, _)| key.kind == JobKind::Service) {
        // Each task takes its part of what is left, so that rounding loses nothing.
        for (before_count, task) in job.running.iter_mut().enumerate().rev() {
            let part = job.unplaced_milli_cpu / (before_count as u64 + 1);
            task.demand[0] += part;
            job.unplaced_milli_cpu -= part;
        }
    }
    jobs
}

fn kind_of(kernel: &Kernel<'_, '_>, number: TaskNumber) -> JobKind {
    let task = &kernel.tasks[number];
    let has_own_work = || {
        kernel.setup.history.gangs
            || kernel.setup.history.lives[number as usize].parent_in.is_some()
            || kernel.children.contains_key(&number)
    };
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
