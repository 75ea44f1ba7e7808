//! The one way in which a controller changes the cell: each command is checked, and then carried out.

use super::Kernel;
use super::checks;
use super::command::{Command, Refusal};
use super::machines::MachineState;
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
        }
        Ok(())
    }
}
