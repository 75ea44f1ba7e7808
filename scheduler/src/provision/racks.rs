//! Finds a rack for a gang that requires one. As in the batch queue, a machine without a rack is a rack of its own.

use std::collections::BTreeMap;

use super::Market;
use super::fit::{Bin, Fit, Need};
use super::stock::Stock;

/// The machines that one gang may use together.
#[derive(Default)]
pub(super) struct Site {
    /// The machines that are there, as positions in the caller's bins.
    pub bins: Vec<usize>,
    /// The types for rent, by rising price.
    pub types: Vec<usize>,
    /// Whether the site is one machine without a rack.
    pub is_single_machine: bool,
}

/// The plan after a gang was added to it.
pub(super) struct GangPlan<'a> {
    pub fit: Fit<'a>,
    pub stock: Stock<'a>,
    /// The machines that are there and have got tasks, by their positions.
    pub changed: BTreeMap<usize, Bin>,
    /// The machines to rent.
    pub added: Vec<Bin>,
    /// The price per hour of the machines to rent.
    pub price: f64,
}

impl Site {
    /// Returns one site with all machines.
    pub(super) fn whole_cell(bins: &[Bin], market: &Market) -> Self {
        Self {
            bins: (0..bins.len()).collect(),
            types: (0..market.types().len()).collect(),
            is_single_machine: false,
        }
    }

    /// Returns a site for each rack.
    pub(super) fn racks(fit: &Fit<'_>, bins: &[Bin], market: &Market) -> Vec<Self> {
        let mut named: BTreeMap<&str, Self> = BTreeMap::new();
        let mut singles = Vec::new();
        let single = || Self { is_single_machine: true, ..Self::default() };
        for (position, bin) in bins.iter().enumerate() {
            match &fit.machine(bin.row).rack {
                Some(rack) => named.entry(rack).or_default().bins.push(position),
                None => singles.push(Self { bins: vec![position], ..single() }),
            }
        }
        let mut new_single = single();
        for (of_type, machine_type) in market.types().iter().enumerate() {
            match &fit.machine(machine_type.rows[0]).rack {
                Some(rack) => named.entry(rack).or_default().types.push(of_type),
                None => new_single.types.push(of_type),
            }
        }
        named.into_values().chain(singles).chain([new_single]).collect()
    }

    /// Plans all tasks of a gang here, first on the machines that are there; `None` if they do not fit.
    pub(super) fn plan<'a>(
        &self,
        fit: &Fit<'a>,
        stock: &Stock<'a>,
        bins: &[Bin],
        needs: &[Need],
    ) -> Option<GangPlan<'a>> {
        let mut needs = needs.to_vec();
        let mut plan = GangPlan {
            fit: fit.clone(),
            stock: stock.clone(),
            changed: BTreeMap::new(),
            added: Vec::new(),
            price: 0.0,
        };
        for &position in &self.bins {
            let mut bin = bins[position].clone();
            if plan.fit.fill(&mut bin, &mut needs) {
                plan.changed.insert(position, bin);
            }
        }
        while !needs.is_empty() {
            if self.is_single_machine && !plan.added.is_empty() {
                return None;
            }
            let types = self.types.iter().copied();
            let machine = plan.fit.fill_new(&mut plan.stock, types, &mut needs)?;
            plan.price += stock.market.types()[machine.of_type].price;
            plan.added.push(machine.bin);
        }
        Some(plan)
    }
}
