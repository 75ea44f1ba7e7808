//! Fits a cell to its tasks: more machines for those without a place, and cheaper types where there is room to spare.
//!
//! Both work on a draft with spare machines of every offer, so that the scheduler's own rules check each place.

use std::cmp::Reverse;

use cell::TaskId;
use scheduler::{Draft, Slot, Snapshot};

use super::{Market, Offer, slots};

/// A packing with spare machines.
struct Widened<'c> {
    draft: Draft<'c>,
    /// The unused rows of each offer.
    spare: Vec<std::ops::Range<usize>>,
    /// The other rows.
    rows: Vec<usize>,
    /// How many more machines of each type can be had.
    left: Vec<u64>,
}

impl Widened<'_> {
    fn place(&mut self, task: TaskId, row: usize) -> bool {
        let fits = self.draft.has_room(task, row, &[]) && self.draft.obeys_rules(task, row);
        if fits {
            self.draft.place(task, row);
        }
        fits
    }

    /// Puts tasks without places on a new machine if all fit, and returns its row.
    fn open(&mut self, offer: &Offer, tasks: &[TaskId]) -> Option<usize> {
        let row = self.spare[offer.slot.machine.index()]
            .clone()
            .next()
            .filter(|_| self.left[offer.of_type] > 0)?;
        if let Some(count) = tasks.iter().position(|&it| !self.place(it, row)) {
            tasks[..count].iter().for_each(|&it| drop(self.draft.remove(it)));
            return None;
        }
        self.left[offer.of_type] -= 1;
        self.spare[offer.slot.machine.index()].next()
    }
}

impl Market {
    /// Gives the machines of each offer the numbers from 0.
    pub(super) fn numbered(&self, mut slots: Vec<Slot>) -> Vec<Slot> {
        let mut counts = vec![0; self.offers.len()];
        for slot in &mut slots {
            slot.clone = counts[slot.machine.index()];
            counts[slot.machine.index()] += 1;
        }
        slots
    }

    /// Copies some rows of a packing, and adds so many spare machines of each offer.
    fn widened(&self, of: &Snapshot<'_>, rows: &[usize], count: usize) -> Widened<'_> {
        let (mut all, mut left): (Vec<Slot>, _) =
            (rows.iter().map(|&row| of.slot(row)).collect(), self.most.clone());
        all.iter().for_each(|&it| left[self.offer(it).of_type] -= 1);
        let spare = (0..self.offers.len())
            .map(|at| rows.len() + at * count..rows.len() + (at + 1) * count)
            .collect();
        all.extend(self.offers.iter().flat_map(|it| vec![it.slot; count]));
        let mut snapshot = Snapshot::empty(self.cell(), &self.numbered(all), of.accounting());
        for (new, &row) in rows.iter().enumerate() {
            of.tasks_on(row).iter().for_each(|&it| {
                snapshot.place_on(it, new, of.placement(it).map(|at| at.gpu_devices))
            });
        }
        Widened { draft: Draft::of(snapshot), spare, rows: (0..rows.len()).collect(), left }
    }

    fn renew<'c>(&'c self, it: &mut Widened<'c>) {
        if it.spare.iter().any(std::ops::Range::is_empty) {
            *it = self.widened(it.draft.snapshot(), &it.rows, 1 + it.rows.len() / 32);
        }
    }

    /// Places the other tasks by first fit, the pickiest and largest first, on new machines in this order if necessary.
    /// Fails with a task that finds no place.
    pub(super) fn grow(
        &self,
        packing: &Snapshot<'_>,
        order: &[Offer],
    ) -> Result<Snapshot<'_>, TaskId> {
        let mut it = self.widened(packing, &Vec::from_iter(0..packing.machine_count()), 1);
        let shapes = self.model.shape_of_task.iter().flatten().copied();
        let mut waiting: Vec<_> = self
            .tasks
            .iter()
            .copied()
            .zip(shapes)
            .filter(|it| packing.placement(it.0).is_none())
            .collect();
        waiting.sort_by_cached_key(|it| {
            (order.iter().filter(|offer| self.model.fits(it.1, offer.shape)).count(), Reverse(it.1))
        });
        // A pod may have to wait for one to which it has an affinity.
        while let Some(&(first, _)) = waiting.first() {
            let count = waiting.len();
            waiting.retain(|&(task, _)| {
                self.renew(&mut it);
                let fits = (0..it.rows.len()).any(|at| it.place(task, it.rows[at]));
                !fits
                    && order
                        .iter()
                        .find_map(|offer| it.open(offer, &[task]))
                        .map(|row| it.rows.push(row))
                        .is_none()
            });
            if waiting.len() == count {
                return Err(first);
            }
        }
        Ok(self.widened(it.draft.snapshot(), &it.rows, 0).draft.into_snapshot())
    }

    /// Drops empty machines, and gives each other one the cheapest type of its failure domains that holds its tasks.
    pub(super) fn downsize(&self, packing: &Snapshot<'_>) -> Snapshot<'_> {
        let rows: Vec<usize> =
            (0..packing.machine_count()).filter(|&row| !packing.tasks_on(row).is_empty()).collect();
        let (mut it, mut offers, before) =
            (self.widened(packing, &rows, 1), self.offers.clone(), slots(packing));
        offers.sort_by(|a, b| a.price.total_cmp(&b.price));
        let zone = |offer: &Offer| &self.cell().machine(offer.slot.machine).power;
        for (at, &row) in rows.iter().enumerate() {
            self.renew(&mut it);
            let (old, tasks) = (self.offer(before[row]), packing.tasks_on(row));
            let places: Vec<_> =
                tasks.iter().filter_map(|&task| it.draft.snapshot().placement(task)).collect();
            tasks.iter().for_each(|&task| drop(it.draft.remove(task)));
            match offers
                .iter()
                .filter(|new| new.price < old.price && zone(new) == zone(&old))
                .find_map(|new| it.open(new, tasks))
            {
                Some(row) => (it.rows[at], it.left[old.of_type]) = (row, it.left[old.of_type] + 1),
                None => tasks
                    .iter()
                    .zip(places)
                    .for_each(|(&task, place)| it.draft.restore(task, place)),
            }
        }
        self.widened(it.draft.snapshot(), &it.rows, 0).draft.into_snapshot()
    }
}
