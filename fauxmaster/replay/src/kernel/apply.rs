//! The one way in which a controller changes the cell: each command is checked, and then carried out.

use super::Kernel;
use super::checks;
use super::command::{Command, Refusal};
use super::machines::MachineState;
use super::tasks::Phase;
use super::view::Notice;
use crate::records::ReturnCause;

impl Kernel<'_, '_> {
    /// Carries out a command, or says why it would break a rule.
    pub(crate) fn apply(&mut self, command: &Command) -> Result<(), Refusal> {
        match *command {
            Command::Rearrange { ref moves, ref starts, pause_us } => {
                checks::rearrangement(self, moves, starts)?;
                Refusal::DoesNotFit.unless(self.fit_together(moves, starts))?;
                for place in moves {
                    self.migrate(*place, pause_us);
                }
                self.start_from_queue(starts);
            }
            Command::Move { task, to, .. } if self.tasks[task].machine() == Some(to) => {}
            Command::Move { task, to, pause_us } => {
                checks::disruption(self, task, 1)?;
                let place = self.free_place(task, to).ok_or(Refusal::DoesNotFit)?;
                self.migrate(place, pause_us);
            }
            // The task has already gone back to the queue with its gang.
            Command::Evict { task, .. }
                if matches!(self.tasks[task].phase(), Phase::Waiting { .. }) => {}
            Command::Evict { task, cause } => {
                checks::eviction(self, task, cause)?;
                self.evict(task, cause);
            }
            Command::Pause { task, pause_us } => {
                Refusal::WrongPhase.unless(self.tasks[task].is_running())?;
                self.pause_task(task, pause_us);
            }
            Command::ResizeJob { task, task_count, pause_us } => {
                let job = self.tasks.id(task).job;
                checks::resize(self, job, task_count)?;
                let new_tasks = self.plan_growth(job, task_count)?;
                self.resize_job(job, task_count, &new_tasks, pause_us);
            }
            Command::SetSpeed { task, speed, size } => {
                Refusal::WrongPhase.unless(self.tasks[task].is_running())?;
                Refusal::OutOfRange.unless(speed.current() >= 0.0)?;
                self.set_speed(task, speed, size);
            }
            Command::Reserve { task, reservation } => {
                Refusal::WrongPhase.unless(self.tasks[task].is_running())?;
                Refusal::OutOfRange.unless(!reservation.exceeds(self.tasks[task].limit()))?;
                self.reserve(task, reservation);
            }
            Command::SetLimits(ref limits) => {
                for granted in checks::limits_that_fit(self, limits) {
                    self.set_limit(granted);
                }
            }
            Command::ScaleDown(task) => {
                Refusal::WrongPhase
                    .unless(self.tasks[task].is_running() || self.tasks[task].is_waiting())?;
                self.scale_down(task);
            }
            Command::ScaleUp(task) => {
                checks::is_spare(self, task)?;
                self.scale_up(task);
            }
            Command::CreditWork { task, work_us } => {
                checks::is_spare(self, task)?;
                self.credit_work(task, work_us);
            }

            Command::Rent(machine) => {
                Refusal::NoSupply.unless(self.machines.can_rent(&[machine], self.now_us))?;
                self.rent(machine, self.machines.boot_us(machine), false);
            }
            Command::RentDedicated(ref tasks) => {
                for bound in tasks {
                    checks::is_queued(self, bound.task)?;
                }
                let machines: Vec<_> = tasks.iter().map(|bound| bound.machine).collect();
                Refusal::NoSupply.unless(self.machines.can_rent(&machines, self.now_us))?;
                self.rent_dedicated(tasks);
            }
            Command::FinishBoot(machine) => {
                Refusal::WrongMachineState
                    .unless(self.machines.has_booted(machine, self.now_us))?;
                self.finish_boot(machine);
            }
            Command::StartBound(ref tasks) => {
                checks::dedicated_start(self, tasks)?;
                self.start_bound(tasks);
            }
            Command::Unbind(task) => {
                Refusal::WrongPhase.unless(self.tasks[task].bound_to.is_some())?;
                self.unbind(task);
            }
            Command::Cordon { machine, is_cordoned } => {
                let is_shared = matches!(
                    self.machines.state(machine),
                    MachineState::Open | MachineState::Cordoned
                );
                Refusal::WrongMachineState.unless(is_shared && self.machines.is_rented(machine))?;
                self.cordon(machine, is_cordoned);
            }
            Command::Return { machine, cause } => {
                Refusal::WrongMachineState.unless(self.machines.is_rented(machine))?;
                if cause != ReturnCause::Interrupted {
                    checks::drain(self, &[machine.index()])?;
                }
                self.give_back(machine, cause);
            }
            Command::Fail { machine, repair_us } => {
                Refusal::WrongMachineState.unless(self.machines.is_up(machine))?;
                self.fail(machine, repair_us);
            }
            Command::Repair(machine) => {
                let due_us = self.machines.repairs_us().get(&machine.index());
                Refusal::WrongMachineState.unless(due_us.is_some_and(|&us| us <= self.now_us))?;
                self.finish_boot(machine);
            }

            Command::RequestPass { from_us } => self.request_later_pass(from_us),
            Command::RetryWaiting => self.retry_waiting(),
            Command::EndReview => {
                self.notify(Notice::Reviewed);
                self.retry_waiting();
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use cell::MachineId;
    use cell::queue::Rack;
    use scheduler::{ClusterAutoscaler, Placement};

    use super::*;
    use crate::fixtures::{Fixture, pass_at};
    use crate::kernel::command::{BoundTask, Place};
    use crate::kernel::tasks::Task;
    use crate::records::EndCause;
    use crate::tally::CpuAndMemory;

    /// Checks that a command is refused, and that it changes no task and no machine.
    #[track_caller]
    fn assert_refused(kernel: &mut Kernel<'_, '_>, command: Command, expected: Refusal) {
        let state = |kernel: &Kernel<'_, '_>| {
            let machine =
                |id: MachineId| (kernel.machines.state(id), kernel.snapshot().free(id.index()));
            (
                kernel.tasks.iter().map(Task::phase).collect::<Vec<_>>(),
                kernel.machines.ids().map(machine).collect::<Vec<_>>(),
            )
        };
        let before = state(kernel);
        assert_eq!(kernel.apply(&command), Err(expected));
        assert_eq!(state(kernel), before);
    }

    #[test]
    fn moves_and_evictions_keep_room_rules_and_budgets() {
        let mut fixture = Fixture::new(
            "name,cpu,partition a,4,p b,3,p c,8,other",
            "submit,duration,cpu,tasks,partition 0,900,2,3,p 0,900,1,1,other",
        );
        let place = |task, row| Place { task, at: Placement { row, gpu_devices: 0 } };
        fixture.with_kernel(|kernel| {
            pass_at(kernel, 0);
            let task = kernel.tasks_on(MachineId(0)).next().unwrap();
            for row in [1, 2] {
                let to = MachineId::from_index(row);
                assert_refused(
                    kernel,
                    Command::Move { task, to, pause_us: 0 },
                    Refusal::DoesNotFit,
                );
                let moves = vec![place(task, row)];
                assert_refused(
                    kernel,
                    Command::Rearrange { moves, starts: Vec::new(), pause_us: 0 },
                    Refusal::DoesNotFit,
                );
            }
            let starts = vec![place(3, 2)];
            assert_refused(
                kernel,
                Command::Rearrange { moves: Vec::new(), starts, pause_us: 0 },
                Refusal::WrongPhase,
            );
            assert_refused(
                kernel,
                Command::Evict { task, cause: EndCause::Evicted },
                Refusal::Production,
            );
            assert_refused(
                kernel,
                Command::ResizeJob { task, task_count: 1, pause_us: 0 },
                Refusal::NotElastic,
            );
            assert_refused(kernel, Command::ScaleUp(task), Refusal::WrongPhase);
            let reservation = CpuAndMemory { milli_cpu: 3000, bytes: 0 };
            assert_refused(kernel, Command::Reserve { task, reservation }, Refusal::OutOfRange);
        });

        fixture.history.cell.jobs[0].constraints.clear();
        fixture.history.cell.jobs[0].max_disrupted = Some(1);
        fixture.with_kernel(|kernel| {
            let move_of = |task| Command::Move { task, to: MachineId(2), pause_us: 0 };
            pass_at(kernel, 0);
            assert_eq!(kernel.apply(&move_of(0)), Ok(()));
            assert_refused(kernel, move_of(1), Refusal::BudgetOfTask);
            pass_at(kernel, 1);
            assert_eq!(kernel.apply(&move_of(1)), Ok(()));
        });
    }

    #[test]
    fn a_gang_starts_on_dedicated_machines_only_whole_in_one_rack_and_where_it_fits() {
        let mut fixture = Fixture::new(
            "name,count,max,cpu,rack,boot a,0,2,4,r1,9s b,0,1,4,r2,9s small,0,1,1,r1,9s",
            "submit,duration,cpu,tasks,gang 0,900,2,2,true",
        );
        fixture.scenario.autoscaler = Some(ClusterAutoscaler::Dedicated([0; 3]));
        fixture.scenario.queueing.rack = Some(Rack::Required);
        let first = MachineId(0);
        let gang_with =
            |machine| vec![BoundTask { task: 0, machine: first }, BoundTask { task: 1, machine }];

        for (row, refusal) in
            [(1, None), (2, Some(Refusal::SplitsGang)), (3, Some(Refusal::DoesNotFit))]
        {
            fixture.with_kernel(|kernel| {
                let gang = gang_with(MachineId(row));
                pass_at(kernel, 0);
                assert_refused(kernel, Command::RentDedicated(gang_with(first)), Refusal::NoSupply);
                kernel.apply(&Command::RentDedicated(gang.clone())).unwrap();
                assert_refused(kernel, Command::FinishBoot(first), Refusal::WrongMachineState);
                assert_refused(
                    kernel,
                    Command::StartBound(gang.clone()),
                    Refusal::WrongMachineState,
                );

                pass_at(kernel, 9);
                for bound in &gang {
                    kernel.apply(&Command::FinishBoot(bound.machine)).unwrap();
                }
                assert_refused(
                    kernel,
                    Command::StartBound(gang[..1].to_vec()),
                    Refusal::SplitsGang,
                );
                if let Some(refusal) = refusal {
                    return assert_refused(kernel, Command::StartBound(gang), refusal);
                }
                kernel.apply(&Command::StartBound(gang)).unwrap();
                let drain = Command::Return { machine: first, cause: ReturnCause::Underused };
                assert_refused(kernel, drain, Refusal::HasUnmovableTask);
            });
        }
    }
}
