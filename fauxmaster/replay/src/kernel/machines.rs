//! The table of machines. Only this file writes the state of a machine.
//!
//! Every machine that can be rented is a row of the cell, and is down until it is rented.

use std::collections::{BTreeMap, BTreeSet};

use cell::{Cell, MachineId};
use scheduler::provision::{Fleet, Market};
use serde::{Deserialize, Serialize};

use super::Setup;
use crate::report::LargestMachine;
use crate::tally::Load;

/// What a machine can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MachineState {
    /// The machine has failed, has not joined the cell yet, or is not rented.
    Down,
    /// The machine is paid for, and takes no tasks yet.
    Booting,
    /// The policy may place tasks on the machine.
    Open,
    /// The machine is rented for one task, and is closed to the policy.
    Dedicated,
    /// The machine keeps its tasks until it is replaced, and takes no new ones.
    Cordoned,
}

/// The current rental of a machine.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Rental {
    pub requested_us: u64,
    pub ready_us: u64,
    pub is_dedicated: bool,
    pub is_cordoned: bool,
}

/// The part of the table that outlasts a pause.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SavedMachines {
    pub is_up: Vec<bool>,
    /// The rentals by row.
    pub rentals: BTreeMap<usize, Rental>,
    #[serde(default)]
    pub repairs_us: BTreeMap<usize, u64>,
}

pub(crate) struct Machines<'a> {
    cell: &'a Cell,
    is_up: Vec<bool>,
    /// The rows that are up, which are few of a catalogue's.
    up_rows: BTreeSet<usize>,
    rentals: BTreeMap<usize, Rental>,
    /// When each row that has failed at random is back.
    repairs_us: BTreeMap<usize, u64>,
    /// The machines for rent; none unless the replay has an autoscaler or the hook `provision`.
    market: Market,
    /// The sum over the machines that are up.
    capacity: Load,
    /// The unit of the shares in samples.
    largest: LargestMachine,
}

impl SavedMachines {
    /// Returns the machines at the beginning of a trace.
    pub(super) fn initial(setup: &Setup<'_>) -> Self {
        let mut is_up = vec![true; setup.history.cell.machines.len()];
        for machine in &setup.history.absent {
            is_up[machine.index()] = false;
        }
        Self { is_up, rentals: BTreeMap::new(), repairs_us: BTreeMap::new() }
    }
}

impl<'a> Machines<'a> {
    pub(super) fn new(
        setup: &Setup<'a>,
        SavedMachines { is_up, rentals, repairs_us }: SavedMachines,
    ) -> Self {
        let cell = &setup.history.cell;
        let mut market =
            if setup.scenario.autoscaler.is_some() || setup.hook(&["provision"]).is_some() {
                Market::new(
                    cell,
                    setup.history.bare_rows(),
                    &setup.scenario.spot_supply,
                    &Fleet::default(),
                )
            } else {
                Market::default()
            };
        for &row in rentals.keys() {
            market.mark_rented(row);
        }

        let up_rows = (0..is_up.len()).filter(|&row| is_up[row]).collect();
        let largest = LargestMachine::of(setup.history);
        let mut machines = Self {
            cell,
            is_up,
            up_rows,
            rentals,
            repairs_us,
            market,
            capacity: Load::default(),
            largest,
        };
        for machine in machines.ids() {
            if machines.is_up(machine) {
                machines.capacity += machines.capacity_of(machine);
            }
        }
        machines
    }

    pub(super) fn save(&self) -> SavedMachines {
        SavedMachines {
            is_up: self.is_up.clone(),
            rentals: self.rentals.clone(),
            repairs_us: self.repairs_us.clone(),
        }
    }

    pub(super) fn set_up(&mut self, machine: MachineId, is_up: bool) {
        if std::mem::replace(&mut self.is_up[machine.index()], is_up) {
            self.up_rows.remove(&machine.index());
            self.capacity -= self.capacity_of(machine);
        }
        if is_up {
            self.up_rows.insert(machine.index());
            self.capacity += self.capacity_of(machine);
        }
    }

    pub(super) fn plan_repair(&mut self, machine: MachineId, time_us: u64) {
        self.repairs_us.insert(machine.index(), time_us);
    }

    /// Forgets the repair of a machine, and returns the time at which it was due.
    pub(super) fn cancel_repair(&mut self, machine: MachineId) -> Option<u64> {
        self.repairs_us.remove(&machine.index())
    }

    /// Returns when each row that has failed at random is back.
    pub(crate) fn repairs_us(&self) -> &BTreeMap<usize, u64> {
        &self.repairs_us
    }

    pub(super) fn begin_rental(&mut self, machine: MachineId, rental: Rental) {
        self.market.mark_rented(machine.index());
        self.rentals.insert(machine.index(), rental);
    }

    pub(super) fn end_rental(&mut self, machine: MachineId) {
        self.market.mark_returned(machine.index());
        self.rentals.remove(&machine.index());
    }

    pub(super) fn set_cordoned(&mut self, machine: MachineId, is_cordoned: bool) {
        if let Some(rental) = self.rentals.get_mut(&machine.index()) {
            rental.is_cordoned = is_cordoned;
        }
    }

    /// Whether the market has all these machines at once. The market is the same afterwards.
    pub(super) fn can_rent(&mut self, machines: &[MachineId], now_us: u64) -> bool {
        let mut taken_count = 0;
        while let Some(machine) = machines.get(taken_count)
            && self.market.can_rent(machine.index(), now_us)
        {
            self.market.mark_rented(machine.index());
            taken_count += 1;
        }
        for machine in &machines[..taken_count] {
            self.market.mark_returned(machine.index());
        }
        taken_count == machines.len()
    }

    pub(crate) fn state(&self, machine: MachineId) -> MachineState {
        match self.rental(machine) {
            None if !self.is_up(machine) => MachineState::Down,
            Some(_) if !self.is_up(machine) => MachineState::Booting,
            Some(rental) if rental.is_dedicated => MachineState::Dedicated,
            Some(rental) if rental.is_cordoned => MachineState::Cordoned,
            Some(_) | None => MachineState::Open,
        }
    }

    pub(crate) fn is_up(&self, machine: MachineId) -> bool {
        self.is_up[machine.index()]
    }

    /// Returns the rows of the machines that are up.
    pub(crate) fn up_rows(&self) -> &BTreeSet<usize> {
        &self.up_rows
    }

    pub(crate) fn largest(&self) -> LargestMachine {
        self.largest
    }

    pub(crate) fn rental(&self, machine: MachineId) -> Option<&Rental> {
        self.rentals.get(&machine.index())
    }

    pub(crate) fn is_rented(&self, machine: MachineId) -> bool {
        self.rental(machine).is_some()
    }

    /// Iterates over the machines that are rented, including those that boot.
    pub(crate) fn rented(&self) -> impl Iterator<Item = MachineId> {
        self.rentals.keys().copied().map(MachineId::from_index)
    }

    /// Whether the boot of a machine is over, and the machine is not up yet.
    pub(crate) fn has_booted(&self, machine: MachineId, now_us: u64) -> bool {
        !self.is_up(machine) && self.rental(machine).is_some_and(|rental| rental.ready_us <= now_us)
    }

    /// Returns the boot time of a machine that is for rent.
    pub(crate) fn boot_us(&self, machine: MachineId) -> u64 {
        self.market
            .type_of(machine.index())
            .map_or(0, |position| self.market.types()[position].boot_us)
    }

    pub(crate) fn market(&self) -> &Market {
        &self.market
    }

    /// Whether the replay can rent machines.
    pub(crate) fn has_market(&self) -> bool {
        !self.market.types().is_empty()
    }

    /// Returns the number and the resources of the machines that are up.
    pub(crate) fn capacity(&self) -> Load {
        self.capacity
    }

    /// Returns the number of rows, including the machines that are down.
    pub(crate) fn row_count(&self) -> usize {
        self.is_up.len()
    }

    /// Iterates over all machines, without borrowing the table.
    pub(crate) fn ids(&self) -> impl Iterator<Item = MachineId> + use<> {
        (0..self.row_count()).map(MachineId::from_index)
    }

    fn capacity_of(&self, machine: MachineId) -> Load {
        let capacity = &self.cell.machine(machine).capacity;
        Load {
            count: 1,
            milli_cpu: capacity.cpu.0,
            bytes: capacity.ram.0,
            milli_gpu: u64::from(capacity.gpu_count) * 1000,
            worth: 0,
        }
    }
}
