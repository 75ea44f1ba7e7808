//! The one way in which a controller changes the cell: each command is checked, and then carried out.

use super::Kernel;
use super::checks;
use super::command::{Command, Refusal};
use super::machines::MachineState;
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
