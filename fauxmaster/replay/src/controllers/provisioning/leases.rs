//! What happens to a rented machine by itself: its boot ends, its replacement is ready, or the spot market takes it away.

use cell::MachineId;
use scheduler::provision::{Lease, MACHINE_LIFETIME_US};

use super::{Provisioning, returns};
use crate::draw::Draw;
use crate::kernel::Kernel;
use crate::kernel::command::{BoundTask, Command};
use crate::options::AfterEviction;
use crate::records::ReturnCause;

/// The stream of random numbers for the lifetimes of spot machines.
const SPOT_STREAM: u64 = 31;

/// The part of a machine's lifetime that a task may not get, because of the boot and the start delay: two days.
const UNUSABLE_US: u64 = 172_800_000_000;

/// Whether a rented machine has reached the maximum age of `karpenter-style`.
pub(super) fn has_expired(machine: MachineId, kernel: &Kernel<'_, '_>) -> bool {
    kernel
        .machines()
        .rental(machine)
        .is_some_and(|rental| rental.requested_us + MACHINE_LIFETIME_US <= kernel.now_us())
}

/// Whether an expired machine has a task that would restart, and that no machine lives long enough for.
pub(super) fn must_outlive_expiry(machine: MachineId, kernel: &Kernel<'_, '_>) -> bool {
    let setup = kernel.setup();
    let usable_us = MACHINE_LIFETIME_US - UNUSABLE_US;
    let keeps_work = setup.options.after_eviction == AfterEviction::Continue
        || setup
            .scenario
            .checkpoint_every_us
            .is_some_and(|interval_us| interval_us.get() < usable_us);
    let takes_too_long = |task| {
        let progress = &kernel.tasks()[task].progress;
        let attempt_us =
            progress.left_within(setup.life(task), &setup.history.acts, setup.time_limit_us(task));
        attempt_us.is_some_and(|us| progress.ran_us + us > usable_us)
    };
    !keeps_work && kernel.tasks_on(machine).any(takes_too_long)
}

impl Provisioning {
    /// Adds a machine to the fleet that the kernel has rented.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a positive time")]
    pub(super) fn begin_lease(&mut self, machine: MachineId, kernel: &Kernel<'_, '_>) {
        let market = kernel.machines().market();
        let rental =
            kernel.machines().rental(machine).expect("the kernel has just rented the machine");
        let of_type = market.type_of(machine.index()).expect("the machine is for rent");
        self.state.lease_count += 1;
        let turn = self.state.lease_count;

        let mean_life_us =
            kernel.setup().scenario.spot_life_us.filter(|_| market.types()[of_type].is_spot);
        let ends_us = mean_life_us.map(|mean_us| {
            let factor = Draw::new(kernel.setup().options.seed, SPOT_STREAM).exponential(turn);
            rental.ready_us + 1 + (mean_us as f64 * factor) as u64
        });
        let lease = Lease {
            of_type,
            turn,
            requested_us: Some(rental.requested_us),
            ready_us: rental.ready_us,
            is_dedicated: rental.is_dedicated,
            ends_us,
            ..Lease::default()
        };
        self.state.fleet.leases.insert(machine.index(), lease);
        self.timed.insert(machine.index());
        self.note_if_vacant(machine, kernel);
    }

    pub(super) fn end_lease(&mut self, machine: MachineId) {
        self.state.fleet.leases.remove(&machine.index());
        self.timed.remove(&machine.index());
    }

    /// Returns the command that closes a machine until it is replaced at `leaves_us`, or that opens it again.
    pub(super) fn cordon(&mut self, row: usize, leaves_us: Option<u64>) -> Command {
        if let Some(lease) = self.state.fleet.leases.get_mut(&row) {
            lease.leaves_us = leaves_us;
            self.timed.insert(row);
        }
        Command::Cordon { machine: MachineId::from_index(row), is_cordoned: leaves_us.is_some() }
    }

    /// Brings up the machines that have booted, starts the tasks bound to them, and returns the machines that they replace.
    pub(super) fn follow_leases(&mut self, kernel: &Kernel<'_, '_>) -> Vec<Command> {
        let machines = kernel.machines();
        self.timed.retain(|&row| {
            let lease = &self.state.fleet.leases[&row];
            !machines.is_up(MachineId::from_index(row))
                || lease.leaves_us.or(lease.ends_us).is_some()
        });

        let timed = self.timed.iter().copied().map(MachineId::from_index);
        let mut commands: Vec<Command> = timed
            .filter(|&machine| machines.has_booted(machine, kernel.now_us()))
            .map(Command::FinishBoot)
            .collect();
        if !commands.is_empty() {
            commands.extend(self.starts_of_bound_tasks(kernel));
        }
        commands
            .extend(returns(self.rows_due(kernel, |lease| lease.leaves_us), ReturnCause::Replaced));
        commands
    }

    /// Returns a command for each single task and each gang whose machines have booted.
    fn starts_of_bound_tasks(&self, kernel: &Kernel<'_, '_>) -> Vec<Command> {
        let tasks = kernel.tasks();
        let ready: Vec<BoundTask> = self
            .waiting
            .iter()
            .filter_map(|&task| Some(BoundTask { task, machine: tasks[task].bound_to? }))
            .filter(|bound| kernel.machines().has_booted(bound.machine, kernel.now_us()))
            .collect();
        let are_one_gang = |a: &BoundTask, b: &BoundTask| {
            let job = tasks.id(a.task).job;
            job == tasks.id(b.task).job && kernel.setup().history.is_gang(job)
        };
        ready.chunk_by(are_one_gang).map(|group| Command::StartBound(group.to_vec())).collect()
    }

    /// Takes away the spot machines whose random lifetime is over.
    pub(super) fn interrupt_at_random(&self, kernel: &Kernel<'_, '_>) -> Vec<Command> {
        if kernel.disruptions_are_off() {
            return Vec::new();
        }
        returns(self.rows_due(kernel, |lease| lease.ends_us), ReturnCause::Interrupted)
    }

    /// Takes away the spot machines that exceed the supply.
    pub(super) fn follow_supply(&self, kernel: &Kernel<'_, '_>) -> Vec<Command> {
        let rows = kernel.machines().market().beyond_supply(&self.state.fleet, kernel.now_us());
        returns(rows, ReturnCause::Interrupted)
    }

    /// Returns the rows of the leases for which a time has come.
    fn rows_due(
        &self,
        kernel: &Kernel<'_, '_>,
        time_us: impl Fn(&Lease) -> Option<u64>,
    ) -> Vec<usize> {
        let is_due = |row: &usize| {
            time_us(&self.state.fleet.leases[row]).is_some_and(|us| us <= kernel.now_us())
        };
        self.timed.iter().copied().filter(is_due).collect()
    }

    /// Returns when the next boot ends, machine leaves, or spot supply changes.
    pub(super) fn next_lease_event_us(&self, kernel: &Kernel<'_, '_>) -> Option<u64> {
        let of_leases = self.timed.iter().flat_map(|&row| {
            let lease = &self.state.fleet.leases[&row];
            let is_booting = !kernel.machines().is_up(MachineId::from_index(row));
            let interrupted_us = lease.ends_us.filter(|&time_us| time_us > kernel.now_us());
            [is_booting.then_some(lease.ready_us), lease.leaves_us, interrupted_us]
        });
        of_leases
            .flatten()
            .chain(kernel.machines().market().supply_changes_at_us(kernel.now_us()))
            .min()
    }
}
