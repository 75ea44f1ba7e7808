//! Sets the limits and the numbers of tasks of jobs, from what they have used in each window of five minutes.

mod measurement;

use std::collections::BTreeMap;

use scheduler::maintain::{JobKey, JobUse};

use super::reclamation::Review;
use super::{Action, Controller, Saved, Wake};
use crate::kernel::Kernel;
use crate::kernel::agenda::{Moment, Turn, next_multiple};
use crate::kernel::command::{Command, NewLimit};
use crate::kernel::tasks::Phase;
use crate::kernel::view::{TaskUsage, View};
use crate::metrics::event::Event;
use crate::records::EndCause;
use crate::tally::CpuAndMemory;
use crate::usage::WINDOW_US;

/// The controller saves nothing: the scheduler's session has the past of the rules.
struct Autoscaling {
    window_ends_us: u64,
    next_step: Step,
    /// What the jobs have used in the window that is being closed.
    jobs: BTreeMap<JobKey, JobUse>,
}

/// The steps at the end of a window. Each step sees the result of the one before.
enum Step {
    CreditSpareTasks,
    Measure,
    BeginReview(Review),
    EndReview(Review),
    Resize,
}

pub(super) fn make(kernel: &Kernel<'_, '_>, _: Option<&Saved>) -> Option<Box<dyn Controller>> {
    kernel.setup().options.autoscaling?;
    let window_ends_us = next_multiple(kernel.now_us(), WINDOW_US);
    Some(Box::new(Autoscaling {
        window_ends_us,
        next_step: Step::CreditSpareTasks,
        jobs: BTreeMap::new(),
    }))
}

impl Controller for Autoscaling {
    fn wake(&self) -> Wake {
        Wake::At(Moment { time_us: self.window_ends_us, turn: Turn::Last })
    }

    fn act(&mut self, view: &mut View<'_, '_, '_>) -> Action {
        match std::mem::replace(&mut self.next_step, Step::CreditSpareTasks) {
            Step::CreditSpareTasks => {
                self.next_step = Step::Measure;
                Action::and_continue(credit_spare_tasks(view))
            }
            Step::Measure => {
                self.next_step = view
                    .setup()
                    .options
                    .reclaim
                    .map(Review::new)
                    .map_or(Step::Resize, Step::BeginReview);
                self.measure(view);
                Action::and_continue(self.out_of_memory_kills())
            }
            Step::BeginReview(mut review) => {
                let mut used = vec![CpuAndMemory::default(); view.setup().history.lives.len()];
                for task in self.jobs.values().flat_map(|job| &job.running) {
                    used[task.number as usize] = task.used().into();
                }
                let commands = review.reservations(view, |task, _| used[task as usize]);
                self.next_step = Step::EndReview(review);
                Action::and_continue(commands)
            }
            Step::EndReview(review) => {
                self.next_step = Step::Resize;
                Action::and_continue(review.evictions(view))
            }
            Step::Resize => {
                self.window_ends_us = next_multiple(view.now_us(), WINDOW_US);
                Action::last(resize(&std::mem::take(&mut self.jobs), view))
            }
        }
    }
}

impl Autoscaling {
    fn measure(&mut self, view: &mut View<'_, '_, '_>) {
        self.jobs = measurement::usage_by_job(view);
        let history = view.setup().history;
        // In a drain, the autoscaled replay and its baseline no longer cover the same time.
        if view.now_us() <= history.end_us {
            view.measure(Event::Window {
                jobs: &self.jobs,
                cell: &history.cell,
                capacity: view.machines().capacity(),
            });
        }

        // Under reclamation, the review measures the machines.
        if view.setup().options.reclaim.is_none() && history.usage.is_some() {
            let running = self.jobs.values().flat_map(|job| &job.running);
            view.measure_machines(
                running.map(|task| TaskUsage { machine: task.on, used: task.used().into() }),
            );
        }
    }

    /// Ends the tasks that needed more memory than a lowered limit. Deaths at the submitted limit are in the trace already.
    fn out_of_memory_kills(&self) -> Vec<Command> {
        let mut commands = Vec::new();
        for (key, job) in &self.jobs {
            let submitted = CpuAndMemory::from(key.submitted);
            for task in job.running.iter().filter(|task| task.is_starved()) {
                if CpuAndMemory::from(task.limit).bytes < submitted.bytes {
                    commands
                        .push(Command::Evict { task: task.number, cause: EndCause::OutOfMemory });
                }
            }
        }
        commands
    }
}

/// Lets the window pass for the tasks that are scaled down, whose work the other tasks of their jobs have done.
fn credit_spare_tasks(kernel: &Kernel<'_, '_>) -> Vec<Command> {
    let tasks = kernel.tasks();
    let spare = tasks
        .numbers()
        .filter(|&task| tasks[task].is_spare && tasks[task].phase() == Phase::Between);
    spare.map(|task| Command::CreditWork { task, work_us: WINDOW_US }).collect()
}

/// Asks the rules for the sizes of all jobs. Numbers change before limits, so that a limit can rise into freed room.
fn resize(jobs: &BTreeMap<JobKey, JobUse>, view: &mut View<'_, '_, '_>) -> Vec<Command> {
    let mut commands = Vec::new();
    let mut limits = Vec::new();
    for (key, size) in view.proposed_sizes(jobs) {
        let job = &jobs[&key];
        if let Some(count) = size.count {
            commands.extend(scale(job, count));
        }
        if let Some(limit) = size.limit.map(CpuAndMemory::from) {
            let changed = job.tasks.iter().filter(|&&task| view.tasks()[task].limit() != limit);
            limits.extend(changed.map(|&task| NewLimit { task, limit }));
        }
    }
    if !limits.is_empty() {
        commands.push(Command::SetLimits(limits));
    }
    commands
}

/// Takes tasks away, the waiting ones first, or brings spare tasks back, until `count` tasks run or wait.
fn scale(job: &JobUse, count: usize) -> impl Iterator<Item = Command> {
    let present = job.running.iter().map(|task| task.number).chain(job.waiting.iter().copied());
    let missing_count = count.saturating_sub(job.running.len() + job.waiting.len());
    let returning = job.spare.iter().copied().take(missing_count);
    present.skip(count).map(Command::ScaleDown).chain(returning.map(Command::ScaleUp))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ScaleRule;
    use crate::controllers::testing::Bench;
    use crate::fixtures::Fixture;

    #[test]
    fn an_underused_service_loses_its_last_tasks_whose_work_is_then_credited() {
        let mut fixture = Fixture::new("name,cpu a,32", "submit,duration,cpu,tasks 0,9000,1,20");
        fixture.options.autoscaling =
            Some(crate::Autoscaling { scale: Some(ScaleRule::Hpa), limits: None });
        fixture.with_kernel(|kernel| {
            let mut bench = Bench::new(kernel, make);
            let mut commands = Vec::new();
            for window in 1..=4 {
                assert_eq!(
                    bench.controller.wake(),
                    Wake::At(Moment { time_us: window * WINDOW_US, turn: Turn::Last })
                );
                bench.pass_at(window * 300);
                commands.extend(bench.act());
            }
            assert!(commands.contains(&Command::ScaleDown(19)), "{commands:?}");
            assert!(commands.contains(&Command::CreditWork { task: 19, work_us: WINDOW_US }));
            assert!(!commands.contains(&Command::ScaleDown(0)));
        });
    }

    #[test]
    fn a_job_grows_by_its_spare_tasks_and_no_further() {
        let job = JobUse { waiting: vec![0, 1], spare: vec![2, 3], ..JobUse::default() };
        assert_eq!(scale(&job, 1).collect::<Vec<_>>(), [Command::ScaleDown(1)]);
        assert_eq!(scale(&job, 3).collect::<Vec<_>>(), [Command::ScaleUp(2)]);
        assert_eq!(scale(&job, 9).count(), 2);
    }
}
