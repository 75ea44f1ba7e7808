//! The machines for rent. Each of them is a row of the cell, which is down until it is rented.
#![expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "readers limit them")]

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use cell::cost::Series;
use cell::{Cell, Machine};

use super::Fleet;
use crate::state::snapshot::Amounts;

/// Consecutive machines for rent that differ only in their names. A named type in two racks is two of these.
#[derive(Clone, Debug)]
pub struct MachineType {
    /// The rows of the machines, ascending.
    pub rows: Vec<usize>,
    /// The price per hour. If no type has a price, the size stands for it.
    pub price: f64,
    /// Whether the machines can be taken away.
    pub is_spot: bool,
    /// The time from the request for a machine to its first task.
    pub boot_us: u64,
    /// The words for the type in a message.
    pub(super) description: String,
    /// The position in [`Market::pools`] of the supply that limits the type.
    pub(super) pool: Option<usize>,
    /// The rows that are not rented, ascending.
    pub(super) spare: VecDeque<usize>,
}

/// CPU and memory. Comparing sizes rules out most machines much faster than the whole test of fit.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Size {
    pub cpu: i64,
    pub ram: i64,
}

impl Size {
    pub(super) const MAX: Self = Self { cpu: i64::MAX, ram: i64::MAX };

    /// Returns the size of some amounts, with 0 for a resource that is over-committed.
    #[inline]
    pub(super) fn of(amounts: Amounts) -> Self {
        Self { cpu: amounts.cpu.max(0), ram: amounts.ram.max(0) }
    }

    #[inline]
    pub(super) fn covers(self, other: Self) -> bool {
        other.cpu <= self.cpu && other.ram <= self.ram
    }

    /// Returns the smallest size that covers both.
    pub(super) fn union(self, other: Self) -> Self {
        Self { cpu: self.cpu.max(other.cpu), ram: self.ram.max(other.ram) }
    }
}

/// The supply of a named spot type, which all its racks share.
#[derive(Clone, Debug)]
pub(super) struct SpotPool {
    supply: Series,
    rented: BTreeSet<usize>,
}

/// The machine types of a cell, and which of their machines are rented.
#[derive(Clone, Debug, Default)]
pub struct Market {
    types: Vec<MachineType>,
    /// The capacity of each type.
    pub(super) sizes: Vec<Size>,
    /// The position of each type, by its first row.
    type_from_row: BTreeMap<usize, usize>,
    pub(super) pools: Vec<SpotPool>,
    /// The rows of the machines that are not for rent.
    pub(super) owned: Vec<usize>,
}

impl SpotPool {
    fn supply_at(&self, now_us: u64) -> usize {
        self.supply.at(now_us).0 as usize
    }

    /// Returns how many more machines the pool has now; below 0 if too many are rented.
    pub(super) fn balance(&self, now_us: u64) -> i64 {
        self.supply.at(now_us).0 as i64 - self.rented.len() as i64
    }

    /// Returns the maximum supply from now on.
    pub(super) fn peak_from(&self, now_us: u64) -> i64 {
        let later = self.supply.0.iter().filter(|&&(from_us, _)| from_us > now_us);
        later.map(|&(_, count)| count).fold(self.supply.at(now_us).0, f64::max) as i64
    }
}

impl Market {
    /// Finds the types of a cell. `spot_supply` has the number of machines over time, by the name of a spot type.
    ///
    /// The ascending ranges `bare_rows` are machines without attributes, which count as copies of the row before their range.
    #[must_use]
    pub fn new(
        cell: &Cell,
        bare_rows: &[Range<usize>],
        spot_supply: &BTreeMap<String, Series>,
        fleet: &Fleet,
    ) -> Self {
        let mut market = Self::default();
        let runs = runs_of_equal_machines(cell, bare_rows, &mut market.owned);
        let has_prices = runs.iter().any(|rows| cell.machines[rows[0]].terms().price.is_some());
        for rows in runs {
            let machine = &cell.machines[rows[0]];
            let terms = machine.terms();
            let default_price = if has_prices { 0.0 } else { machine.capacity.cpu.0 as f64 };
            let pool = spot_supply.keys().position(|name| name == machine.machine_type());
            market.types.push(MachineType {
                price: terms.price.unwrap_or(default_price),
                is_spot: terms.is_spot,
                boot_us: (terms.boot_s * 1e6).round() as u64,
                description: match machine.machine_type() {
                    "" => format!("machines like {}", machine.name),
                    name => format!("type {name}"),
                },
                pool: pool.filter(|_| terms.is_spot),
                spare: rows.iter().copied().collect(),
                rows,
            });
        }
        market.types.sort_by(|a, b| a.price.total_cmp(&b.price));
        for machine_type in &market.types {
            let capacity = &cell.machines[machine_type.rows[0]].capacity;
            market.sizes.push(Size {
                cpu: capacity.cpu.0.cast_signed(),
                ram: capacity.ram.0.cast_signed(),
            });
        }
        market.type_from_row =
            market.types.iter().map(|machine_type| machine_type.rows[0]).zip(0..).collect();

        for supply in spot_supply.values() {
            market.pools.push(SpotPool { supply: supply.clone(), rented: BTreeSet::new() });
        }
        for &row in fleet.leases.keys() {
            market.mark_rented(row);
        }
        market
    }

    /// Returns the types by rising price; none if no machine is for rent.
    #[must_use]
    pub fn types(&self) -> &[MachineType] {
        &self.types
    }

    /// Returns the position of a machine's type; `None` if the machine is not for rent.
    #[must_use]
    pub fn type_of(&self, row: usize) -> Option<usize> {
        let (_, &of_type) = self.type_from_row.range(..=row).next_back()?;
        self.types[of_type].rows.binary_search(&row).is_ok().then_some(of_type)
    }

    /// Whether a machine is for rent, is not rented, and is within the spot supply.
    #[must_use]
    pub fn can_rent(&self, row: usize, now_us: u64) -> bool {
        self.type_of(row).is_some_and(|of_type| {
            let MachineType { spare, pool, .. } = &self.types[of_type];
            spare.binary_search(&row).is_ok()
                && pool.is_none_or(|pool| self.pools[pool].balance(now_us) > 0)
        })
    }

    /// Iterates over the rows that a hook sees as available. Each rack offers the whole remaining supply of its spot type.
    pub fn available_rows(&self, now_us: u64) -> impl Iterator<Item = usize> {
        self.types.iter().flat_map(move |MachineType { spare, pool, .. }| {
            let supply = pool.map(|pool| self.pools[pool].balance(now_us).max(0) as usize);
            spare.iter().copied().take(supply.unwrap_or(usize::MAX))
        })
    }

    /// Has to be called for each new lease.
    pub fn mark_rented(&mut self, row: usize) {
        let Some(of_type) = self.type_of(row) else { return };
        let spare = &mut self.types[of_type].spare;
        if let Ok(position) = spare.binary_search(&row) {
            spare.remove(position);
        }
        if let Some(pool) = self.types[of_type].pool {
            self.pools[pool].rented.insert(row);
        }
    }

    /// Has to be called for each lease that ends.
    pub fn mark_returned(&mut self, row: usize) {
        let Some(of_type) = self.type_of(row) else { return };
        let spare = &mut self.types[of_type].spare;
        if let Err(position) = spare.binary_search(&row) {
            spare.insert(position, row);
        }
        if let Some(pool) = self.types[of_type].pool {
            self.pools[pool].rented.remove(&row);
        }
    }

    /// Returns the rows of the spot machines that exceed the supply: the newest of those that have booted.
    #[must_use]
    pub fn beyond_supply(&self, fleet: &Fleet, now_us: u64) -> Vec<usize> {
        let mut excess = Vec::new();
        for pool in self.pools.iter().filter(|pool| pool.balance(now_us) < 0) {
            let mut rows = Vec::from_iter(pool.rented.iter().copied());
            rows.retain(|row| fleet.leases[row].ready_us <= now_us);
            rows.sort_by_key(|row| fleet.leases[row].turn);
            excess.extend(rows.into_iter().skip(pool.supply_at(now_us)));
        }
        excess.sort_by_key(|row| fleet.leases[row].of_type);
        excess
    }

    /// Returns the time of the next value in any series of spot supply.
    #[must_use]
    pub fn supply_changes_at_us(&self, now_us: u64) -> Option<u64> {
        let times = self.pools.iter().map(|pool| pool.supply.at(now_us).1);
        times.min().filter(|&at_us| at_us < u64::MAX)
    }
}

/// Returns the rows of each run of equal machines for rent, and adds all other rows to `owned`.
fn runs_of_equal_machines(
    cell: &Cell,
    bare_rows: &[Range<usize>],
    owned: &mut Vec<usize>,
) -> Vec<Vec<usize>> {
    let mut runs: Vec<Vec<usize>> = Vec::new();
    let mut bare_rows = bare_rows.iter().peekable();
    let node_group = |row: usize| cell.kube_recording()?.nodes[row].node_group;
    let mut last_offer = None;
    let mut row = 0;
    while let Some(machine) = cell.machines.get(row) {
        let end = bare_rows.next_if(|rows| rows.start == row + 1).map_or(row + 1, |rows| rows.end);
        match runs.last_mut() {
            // The nodes of a Kubernetes cluster differ in their labels.
            Some(rows) if node_group(row).is_some() && node_group(row) == node_group(rows[0]) => {
                rows.push(row)
            }
            Some(rows) if last_offer.is_some_and(|offer| is_same_offer(offer, machine)) => {
                rows.extend(row..end);
                last_offer = Some(machine);
            }
            _ if machine.terms().is_for_rent => {
                runs.push((row..end).collect());
                last_offer = Some(machine);
            }
            _ => owned.extend(row..end),
        }
        row = end;
    }
    runs
}

/// Whether two machines differ only in their names, and in whether a replay begins with them.
fn is_same_offer(a: &Machine, b: &Machine) -> bool {
    let attributes_when_rented = |machine: &Machine| {
        let mut terms = machine.terms();
        terms.is_spare = false;
        let mut rented = machine.clone();
        rented.set_terms(terms);
        rented.attributes
    };
    a.capacity == b.capacity
        && a.rack == b.rack
        && a.power == b.power
        && a.packages == b.packages
        && (a.attributes == b.attributes || attributes_when_rented(a) == attributes_when_rented(b))
}
