//! Lets reservations follow what tasks use, as in a live cell.
//!
//! Every five minutes a review compares each running task's usage with its reservation, by the master's own rule
//! ([`cell::live::estimate`]). If reservations rise and no longer fit on a machine, tasks below production are evicted from it,
//! by the master's rule too.

use std::collections::BTreeSet;

use cell::MachineId;
use cell::live::estimate::{Estimator, is_due, victim};
use traces_model::history::TaskNumber;

use super::{Action, Controller, Saved, Wake};
use crate::accounts::Accounts;
use crate::kernel::Kernel;
use crate::kernel::agenda::{Moment, Turn, next_multiple};
use crate::kernel::command::Command;
use crate::kernel::tasks::Phase;
use crate::kernel::view::{ProposedReservation, TaskUsage, View};
use crate::records::EndCause;
use crate::tally::CpuAndMemory;
use crate::usage::WINDOW_US;

/// The controller saves nothing: the reservations are part of the tasks.
struct Reclamation {
    estimator: Estimator,
    next_step: Step,
    /// `None` under autoscaling, which makes the reviews with the usage that it has measured.
    next_review_us: Option<u64>,
}

enum Step {
    ReserveForInitialTasks,
    BeginReview,
    EndReview(Review),
}

pub(super) fn make(kernel: &Kernel<'_, '_>, saved: Option<&Saved>) -> Option<Box<dyn Controller>> {
    let options = kernel.setup().options;
    let reserves_now = saved.is_none() && can_reserve(kernel);
    Some(Box::new(Reclamation {
        estimator: options.reclaim?,
        next_step: if reserves_now { Step::ReserveForInitialTasks } else { Step::BeginReview },
        next_review_us: options
            .autoscaling
            .is_none()
            .then(|| next_multiple(kernel.now_us(), WINDOW_US)),
    }))
}

/// Whether tasks are charged their reservations. Kubernetes keeps to the limits; unlimited room needs them for the offered load.
fn can_reserve(kernel: &Kernel<'_, '_>) -> bool {
    kernel.session().reclaims() || kernel.setup().options.is_unlimited
}

impl Controller for Reclamation {
    fn wake(&self) -> Wake {
        match self.next_review_us {
            _ if matches!(self.next_step, Step::ReserveForInitialTasks) => Wake::AtBeginning,
            Some(time_us) => Wake::At(Moment { time_us, turn: Turn::BeforePass }),
            None => Wake::Never,
        }
    }

    fn act(&mut self, view: &mut View<'_, '_, '_>) -> Action {
        match std::mem::replace(&mut self.next_step, Step::BeginReview) {
            Step::ReserveForInitialTasks => Action::last(self.initial_reservations(view)),
            Step::BeginReview => {
                let mut review = Review::new(self.estimator);
                let commands = review.reservations(view, |task, kernel| {
                    let in_last_window_us = kernel.now_us() - 1;
                    kernel.usage(task, kernel.tasks()[task].limit(), in_last_window_us)
                });
                self.next_step = Step::EndReview(review);
                Action::and_continue(commands)
            }
            Step::EndReview(review) => {
                self.next_review_us = Some(next_multiple(view.now_us(), WINDOW_US));
                Action::last(review.evictions(view))
            }
        }
    }
}

impl Reclamation {
    /// Gives the tasks that run at the beginning the reservations of tasks that have run for long.
    fn initial_reservations(&self, view: &mut View<'_, '_, '_>) -> Vec<Command> {
        let proposals = view.proposed_reservations();
        let tasks = view.tasks();
        let settled = |used, limit| self.estimator.next(0, used, limit, self.estimator.hold_ms, 0);
        let reserve = |task| {
            let limit = tasks[task].limit();
            let used = view.usage(task, limit, view.now_us());
            let ProposedReservation { milli_cpu, bytes } =
                proposals.get(&tasks.id(task)).copied().unwrap_or_default();
            let reservation = CpuAndMemory {
                milli_cpu: milli_cpu.unwrap_or_else(|| settled(used.milli_cpu, limit.milli_cpu)),
                bytes: bytes.unwrap_or_else(|| settled(used.bytes, limit.bytes)),
            };
            Command::Reserve { task, reservation: reservation.min_each(limit) }
        };
        tasks.numbers().filter(|&task| tasks[task].is_running()).map(reserve).collect()
    }
}

/// One review of all running tasks: first its [reservations](Review::reservations), then its [evictions](Review::evictions).
pub(super) struct Review {
    estimator: Estimator,
    /// The machines on which a reservation has risen.
    tightened: BTreeSet<MachineId>,
}

/// The new reservation of one resource.
struct Estimate {
    amount: u64,
    /// Whether the amount differs enough from the old reservation to replace it.
    is_due: bool,
}

impl Review {
    pub(super) fn new(estimator: Estimator) -> Self {
        Self { estimator, tightened: BTreeSet::new() }
    }

    /// Measures the usage of each machine, and returns the reservations that change.
    pub(super) fn reservations(
        &mut self,
        view: &mut View<'_, '_, '_>,
        usage_of: impl Fn(TaskNumber, &Kernel<'_, '_>) -> CpuAndMemory,
    ) -> Vec<Command> {
        let proposals = view.proposed_reservations();
        let mut usage = Vec::new();
        let mut commands = Vec::new();
        for (number, task) in (0..).zip(view.tasks().iter()) {
            let Phase::Running { since_us, machine } = task.phase() else { continue };
            let used = usage_of(number, view);
            usage.push(TaskUsage { machine, used });
            if !can_reserve(view) {
                continue;
            }

            let age_ms = if since_us <= view.began_us() {
                u64::MAX
            } else {
                (view.now_us() - since_us) / 1000
            };
            let estimate = |proposal: Option<u64>, resource: fn(CpuAndMemory) -> u64| {
                let reserved = resource(task.reserved);
                let limit = resource(task.limit());
                if let Some(amount) = proposal {
                    return Estimate { amount: amount.min(limit), is_due: amount != reserved };
                }
                let amount = self.estimator.next(
                    reserved.min(limit),
                    resource(used),
                    limit,
                    age_ms,
                    WINDOW_US / 1000,
                );
                Estimate { amount, is_due: is_due(amount, reserved, limit) }
            };
            let proposed = proposals.get(&view.tasks().id(number)).copied().unwrap_or_default();
            let cpu = estimate(proposed.milli_cpu, |amounts| amounts.milli_cpu);
            let memory = estimate(proposed.bytes, |amounts| amounts.bytes);

            if cpu.is_due || memory.is_due {
                let reservation = CpuAndMemory { milli_cpu: cpu.amount, bytes: memory.amount };
                commands.push(Command::Reserve { task: number, reservation });
                if reservation.exceeds(task.reserved) {
                    self.tightened.insert(machine);
                }
            }
        }

        view.measure_machines(usage);
        commands
    }

    /// Returns the evictions after which the new reservations fit, and the end of the review.
    pub(super) fn evictions(self, kernel: &Kernel<'_, '_>) -> Vec<Command> {
        let machines = self.tightened.into_iter().filter(|_| !kernel.setup().options.is_unlimited);
        let victims = machines.flat_map(|machine| victims_on(machine, kernel));
        victims
            .map(|task| Command::Evict { task, cause: EndCause::OutOfRoom })
            .chain([Command::EndReview])
            .collect()
    }
}

/// Returns the tasks that have to leave a machine so that the reservations of the others fit.
fn victims_on(machine: MachineId, kernel: &Kernel<'_, '_>) -> Vec<TaskNumber> {
    let tasks = kernel.tasks();
    let mut free = Accounts::from(kernel.snapshot().free(machine.index()));
    let mut victims = Vec::new();
    while free.milli_cpu < 0 || free.bytes < 0 {
        // A pinned task would come back at once.
        let may_leave = |task: &TaskNumber| tasks[*task].home.is_none() && !victims.contains(task);
        let mut oldest_first: Vec<TaskNumber> =
            kernel.tasks_on(machine).filter(may_leave).collect();
        oldest_first.sort_by_key(|&task| tasks[task].start_index);

        let priority = |task| kernel.setup().history.cell.job(tasks.id(task).job).priority;
        let Some(task) = victim(oldest_first.into_iter().map(|task| (task, priority(task)))) else {
            break;
        };
        free = free + kernel.snapshot().charged(tasks.id(task)).into();
        victims.push(task);
    }
    victims
}

#[cfg(test)]
mod tests {
    use scheduler::Accounting;
    use scheduler::own::Hooks;

    use super::*;
    use crate::controllers::testing::Bench;
    use crate::fixtures::{Fixture, SECOND_US};

    #[test]
    fn a_reservation_that_falls_makes_room_and_one_that_rises_evicts() {
        let hooks = Hooks::default().reserve(|view, tasks| {
            let cores = if view.now() < 600.0 { 1.0 } else { 3.0 };
            vec![[cores, f64::NAN]; tasks.len()]
        });
        let mut fixture =
            Fixture::new("name,cpu a,4", "submit,duration,cpu,priority 0,900,3,200 0,900,3,0")
                .with_hooks(hooks);
        fixture.options.accounting = Accounting::Recorded;
        fixture.options.reclaim = Some(Estimator { margin_permille: 0, hold_ms: 300_000 });
        fixture.with_kernel(|kernel| {
            let mut bench = Bench::new(kernel, make);
            assert_eq!(bench.controller.wake(), Wake::AtBeginning);
            assert_eq!(bench.act(), []);

            let limit = bench.kernel.tasks()[0].limit();
            let reserve = |milli_cpu| Command::Reserve {
                task: 0,
                reservation: CpuAndMemory { milli_cpu, ..limit },
            };
            bench.pass_at(300);
            assert_eq!(bench.act(), [reserve(1000), Command::EndReview]);

            bench.save_and_restore();
            assert_eq!(
                bench.controller.wake(),
                Wake::At(Moment { time_us: 600 * SECOND_US, turn: Turn::BeforePass })
            );
            bench.pass_at(600);
            let eviction = Command::Evict { task: 1, cause: EndCause::OutOfRoom };
            assert_eq!(bench.act(), [reserve(3000), eviction, Command::EndReview]);
        });
    }
}
