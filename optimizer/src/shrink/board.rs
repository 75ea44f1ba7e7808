//! A packing as the searches change it: items on bins, and items that wait.
//!
//! The four scarcest resources are kept as sums, which rule out most places at once. Other resources and the limits of
//! jobs are counted when a place has passed that test, and the [guard](super::guard) is asked last.

use std::collections::BTreeMap;

use cell::{GpuRequest, JobId};
use scheduler::state::rule_summary::{Coupling, PodFilters};
use scheduler::{Draft, Gpus, Slot, Snapshot};

use super::guard::{self, in_some_order};
use super::problem::{Problem, Worth};
use crate::model::UNLIMITED;
use crate::objective::level;

/// Amounts of the scarcest resources.
pub(super) type Sizes = [i64; 4];

pub(super) fn fits(demand: &Sizes, free: &Sizes) -> bool {
    ((free[0] - demand[0]) | (free[1] - demand[1]) | (free[2] - demand[2]) | (free[3] - demand[3]))
        >= 0
}

pub(super) fn plus(a: &Sizes, b: &Sizes) -> Sizes {
    [a[0] + b[0], a[1] + b[1], a[2] + b[2], a[3] + b[3]]
}

pub(super) fn minus(a: &Sizes, b: &Sizes) -> Sizes {
    [a[0] - b[0], a[1] - b[1], a[2] - b[2], a[3] - b[3]]
}

/// A task as the search sees it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Item {
    pub demand: Sizes,
    /// Position of its shape in the model.
    pub shape: usize,
    pub gpu: GpuRequest,
    /// Price of the resources that the task takes, at least 1.
    pub price: u64,
    /// Level of the task's band; level 0 is compared first.
    pub level: usize,
    /// Cost of leaving the task waiting, inside its level.
    pub worth: u64,
    /// Position of the task's rules about machines in [`Board::obeys`].
    rules: usize,
    /// The task's job and its limit for each machine.
    limit: Option<(JobId, u32)>,
    pub coupling: Coupling,
    /// Tasks of one kind are interchangeable.
    pub kind: usize,
}

/// A machine as the search sees it.
#[derive(Clone, Debug)]
pub(crate) struct Bin {
    /// Resources that items may take: the capacity less what held tasks take.
    pub(super) room: Sizes,
    /// Part of `room` that the current items leave free.
    pub(super) free: Sizes,
    /// GPU devices that items may take.
    pub(super) gpu_room: Gpus,
    /// Part of `gpu_room` that the current items leave free.
    pub(super) gpus: Gpus,
    /// Devices of each item, a bit for each device; parallel to `items`.
    pub(super) devices: Vec<u16>,
    pub(super) shape: usize,
    /// Position in the rows of [`Board::obeys`]: the shape, or in a Kubernetes cluster the node.
    site: usize,
    pub(super) held: Vec<usize>,
    pub(super) items: Vec<usize>,
}

impl Bin {
    pub(super) fn emptied(&self) -> Self {
        Self {
            free: self.room,
            gpus: self.gpu_room,
            devices: Vec::new(),
            items: Vec::new(),
            held: self.held.clone(),
            ..*self
        }
    }

    pub(super) fn push(&mut self, index: usize, item: &Item, devices: u16) {
        self.free = minus(&self.free, &item.demand);
        self.gpus.take(devices, item.gpu);
        self.items.push(index);
        self.devices.push(devices);
    }
}

/// Items on the first machines of greedy's packing, and waiting items.
pub(crate) struct Board<'a, 'c> {
    pub(super) problem: &'a Problem<'a, 'c>,
    greedy: &'a Snapshot<'c>,
    /// Parallel to the problem's tasks.
    pub(super) items: Vec<Item>,
    pub(crate) bins: Vec<Bin>,
    pub(crate) waiting: Vec<usize>,
    /// The model's resources in [`Sizes`], and the others that tasks ask for.
    pub(super) scarce: Vec<usize>,
    pub(super) others: Vec<usize>,
    /// The reciprocal of what the mean machine has of each of the model's resources; 0 for those in neither list.
    pub(super) per_mean: Vec<f64>,
    obeys: Vec<Vec<bool>>,
    /// The strongest of any item.
    coupling: Coupling,
    guard: Option<Draft<'c>>,
}

impl<'a, 'c> Board<'a, 'c> {
    pub(crate) fn new(problem: &'a Problem<'a, 'c>, greedy: &'a Snapshot<'c>) -> Self {
        let (model, loads) = (problem.model, problem.model.loads());
        let is_counted = |&r: &usize| {
            model.tasks.iter().any(|it| it.demand[r] > 0)
                && model.machines.iter().any(|it| it.capacity[r] != UNLIMITED)
        };
        let mut scarce: Vec<usize> = (0..model.physical_count).filter(is_counted).collect();
        let mut per_mean = vec![0.0; loads.len()];
        for &r in &scarce {
            let stated = || model.machines.iter().filter(|it| it.capacity[r] != UNLIMITED);
            let all: f64 = stated().map(|it| it.capacity[r] as f64 * it.count as f64).sum();
            per_mean[r] = stated().map(|it| it.count as f64).sum::<f64>() / all.max(1.0);
        }
        scarce.sort_by(|&a, &b| loads[b].total_cmp(&loads[a]));
        let others = scarce.split_off(scarce.len().min(Sizes::default().len()));
        let (items, bins, waiting, obeys, guard) = Default::default();
        let coupling = Coupling::None;
        let mut board = Self {
            problem,
            greedy,
            items,
            bins,
            waiting,
            scarce,
            others,
            per_mean,
            obeys,
            coupling,
            guard,
        };
        board.add_items();
        let bins = (0..greedy.machine_count()).map(|row| board.bin_of_greedy(row)).collect();
        let waits = |&at: &usize| {
            greedy.placement(problem.tasks[at]).is_none() && problem.is_movable(problem.tasks[at])
        };
        board.reset(bins, (0..problem.tasks.len()).filter(waits).collect());
        board
    }

    fn sizes(&self, amounts: &[u64]) -> Sizes {
        let of = |&r: &usize| i64::try_from(amounts[r]).unwrap_or(i64::MAX / 2);
        std::array::from_fn(|at| self.scarce.get(at).map_or(0, of))
    }

    fn add_items(&mut self) {
        let (problem, greedy, model) = (self.problem, self.greedy, self.problem.model);
        let (mut kinds, mut classes, mut sites) =
            (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        for (&task, shape) in problem.tasks.iter().zip(&model.shape_of_task) {
            let (shape, filters) = (shape.unwrap_or(0), PodFilters(greedy, task));
            let of = &model.tasks[shape];
            let rules = *classes.entry((of.rules, filters.class())).or_insert_with(|| {
                let obeys = |shape: usize| model.machines[shape].obeys[of.rules];
                let on_node = |row: usize| {
                    obeys(model.machine_shape(greedy.slot(row))) && filters.allow_node(row)
                };
                let allowed: Vec<bool> = match problem.cell.kube {
                    Some(_) => (0..greedy.machine_count()).map(on_node).collect(),
                    None => (0..model.machines.len()).map(obeys).collect(),
                };
                *sites.entry(allowed).or_insert_with_key(|allowed| {
                    self.obeys.push(allowed.clone());
                    self.obeys.len() - 1
                })
            });
            // A task without a price must not be left behind either.
            let price = problem.prices.tasks[shape].price.max(1);
            let (level, worth) = match problem.worth {
                Worth::Price => (0, price),
                Worth::Of(objective) => (level(objective.priority(task)), objective.worth(task)),
            };
            let (limit, coupling) = (
                model.limits.get(&task.job).map(|&most| (task.job, most)),
                guard::coupling(greedy, task),
            );
            let (gpu, next) = (problem.cell.task(task).limit.gpu, kinds.len());
            let own = (coupling != Coupling::None)
                .then(|| (task.job, filters.class(), &problem.cell.task(task).avoid));
            let kind =
                *kinds.entry((shape, gpu.count, rules, limit, own, level, worth)).or_insert(next);
            self.coupling = self.coupling.max(coupling);
            let demand = self.sizes(&of.demand);
            self.items.push(Item {
                demand,
                shape,
                gpu,
                price,
                level,
                worth,
                rules,
                limit,
                coupling,
                kind,
            });
        }
    }

    fn bin_of_greedy(&self, row: usize) -> Bin {
        let (problem, greedy) = (self.problem, self.greedy);
        let (shape, gpus) = (problem.model.machine_shape(greedy.slot(row)), greedy.gpus(row));
        let room = self.sizes(&problem.model.machines[shape].capacity);
        let site = if problem.cell.kube.is_some() { row } else { shape };
        let (devices, held, items) = Default::default();
        let mut bin =
            Bin { room, free: room, gpu_room: gpus, gpus, devices, shape, site, held, items };
        for &task in greedy.tasks_on(row) {
            let index = problem.index[&task];
            let item = &self.items[index];
            bin.free = minus(&bin.free, &item.demand);
            if problem.is_movable(task) {
                let devices = greedy.placement(task).map_or(0, |at| at.gpu_devices);
                bin.gpu_room.give_back(devices, item.gpu);
                bin.devices.push(devices);
                bin.items.push(index);
            } else {
                bin.room = minus(&bin.room, &item.demand);
                bin.held.push(index);
            }
        }
        bin
    }

    /// Returns what an item takes of the mean machine, for each resource.
    pub(super) fn shares(&self, item: usize) -> impl Iterator<Item = f64> {
        let demand = &self.problem.model.tasks[self.items[item].shape].demand;
        demand.iter().zip(&self.per_mean).map(|(&asked, per_mean)| asked as f64 * per_mean)
    }

    /// Returns whether [`Sizes`] and [`Board::obeys`] alone decide where an item fits.
    pub(super) fn is_plain(&self, item: &Item) -> bool {
        self.others.is_empty()
            && item.limit.is_none()
            && item.gpu.count == 0
            && item.coupling == Coupling::None
    }

    pub(super) fn obeys(&self, item: &Item, bin: &Bin) -> bool {
        self.obeys[item.rules][bin.site]
    }

    /// Returns whether a bin allows an item beside these, apart from [`Sizes`], GPU devices and the guard.
    pub(super) fn allows(
        &self,
        item: &Item,
        bin: &Bin,
        beside: impl Iterator<Item = usize> + Clone,
    ) -> bool {
        let model = self.problem.model;
        let beside = || beside.clone().chain(bin.held.iter().copied()).map(|it| &self.items[it]);
        let has_enough = |&r: &usize| {
            let asked = |it: &Item| model.tasks[it.shape].demand[r];
            asked(item) == 0
                || beside().map(asked).fold(asked(item), u64::saturating_add)
                    <= model.machines[bin.shape].capacity[r]
        };
        self.obeys(item, bin)
            && item.limit.is_none_or(|(_, most)| {
                beside().filter(|it| it.limit == item.limit).count() < most as usize
            })
            && self.others.iter().all(has_enough)
    }

    /// Puts an item on a bin if room and all rules allow it; returns whether they do.
    pub(super) fn try_put(&mut self, index: usize, row: usize) -> bool {
        let (item, bin) = (&self.items[index], &self.bins[row]);
        if !fits(&item.demand, &bin.free) || !self.allows(item, bin, bin.items.iter().copied()) {
            return false;
        }
        let task = self.problem.tasks[index];
        let devices = bin
            .gpus
            .choose(item.gpu)
            .filter(|_| self.guard_of(index).is_none_or(|it| it.obeys_rules(task, row)));
        devices.inspect(|&devices| self.put(index, row, devices)).is_some()
    }

    /// Puts an item back where it was.
    pub(super) fn put(&mut self, index: usize, row: usize, devices: u16) {
        self.bins[row].push(index, &self.items[index], devices);
        let task = self.problem.tasks[index];
        self.guard_of(index).into_iter().for_each(|draft| guard::enter(draft, task, row));
    }

    /// Takes an item off its bin, and returns its devices.
    pub(super) fn take(&mut self, index: usize, row: usize) -> u16 {
        let task = self.problem.tasks[index];
        if let Some(draft) = self.guard_of(index) {
            draft.remove(task);
        }
        let (item, bin) = (&self.items[index], &mut self.bins[row]);
        let at = bin.items.iter().rposition(|&it| it == index).expect("the item is on the bin");
        bin.items.swap_remove(at);
        bin.free = plus(&bin.free, &item.demand);
        bin.gpus.give_back(bin.devices[at], item.gpu);
        bin.devices.swap_remove(at)
    }

    fn guard_of(&mut self, index: usize) -> Option<&mut Draft<'c>> {
        self.guard.as_mut().filter(|_| self.items[index].coupling != Coupling::None)
    }

    /// Replaces some bins, if the guard allows the items that have changed their places; returns whether it does.
    pub(super) fn try_replace(&mut self, rows: &[usize], new: Vec<Bin>) -> bool {
        if let Some(draft) = &mut self.guard {
            let (mut leaving, mut arriving) = (Vec::new(), Vec::new());
            for (&row, new) in rows.iter().zip(&new) {
                for (list, with, without) in
                    [(&mut leaving, &self.bins[row], new), (&mut arriving, new, &self.bins[row])]
                {
                    let is_changed = |it: &&usize| {
                        self.items[**it].coupling != Coupling::None && !without.items.contains(it)
                    };
                    list.extend(
                        with.items
                            .iter()
                            .filter(is_changed)
                            .map(|&it| (self.problem.tasks[it], row)),
                    );
                }
            }
            leaving.iter().for_each(|it| drop(draft.remove(it.0)));
            for (count, &(task, row)) in arriving.iter().enumerate() {
                if !draft.obeys_rules(task, row) {
                    arriving[..count].iter().for_each(|it| drop(draft.remove(it.0)));
                    leaving.iter().for_each(|&(task, row)| guard::enter(draft, task, row));
                    return false;
                }
                guard::enter(draft, task, row);
            }
        }
        rows.iter().zip(new).for_each(|(&row, new)| self.bins[row] = new);
        true
    }

    /// Goes on from another packing. Items that the guard refuses there wait, too.
    pub(super) fn reset(&mut self, bins: Vec<Bin>, waiting: Vec<usize>) {
        (self.bins, self.waiting, self.guard) = (bins, waiting, None);
        if self.coupling == Coupling::None {
            return;
        }
        let slots: Vec<Slot> = (0..self.bins.len()).map(|row| self.greedy.slot(row)).collect();
        let mut draft = self.problem.held_on(self.greedy, &slots);
        let refused = in_some_order(&self.bins, |item, row, _| {
            let task = self.problem.tasks[item];
            self.items[item].coupling == Coupling::None
                || draft
                    .obeys_rules(task, row)
                    .then(|| guard::enter(&mut draft, task, row))
                    .is_some()
        });
        for (item, row, _) in refused {
            self.take(item, row);
            self.waiting.push(item);
        }
        self.guard = Some(draft);
    }

    /// Lets the pods wait whose affinity or spread no longer holds, because others or a machine have gone. Returns
    /// whether the packing is complete.
    pub(crate) fn settle(&mut self) -> bool {
        if self.coupling == Coupling::Order {
            let (bins, waiting) =
                (std::mem::take(&mut self.bins), std::mem::take(&mut self.waiting));
            self.reset(bins, waiting);
        }
        self.waiting.is_empty()
    }

    /// Keeps the first bins; the items of the others wait.
    pub(super) fn truncate(&mut self, count: usize) {
        for row in count..self.bins.len() {
            while let Some(&item) = self.bins[row].items.last() {
                self.take(item, row);
                self.waiting.push(item);
            }
        }
        self.bins.truncate(count);
        self.settle();
    }

    /// Returns all items that have to get a place, ascending.
    pub(super) fn to_place(&self) -> Vec<usize> {
        let mut all: Vec<usize> =
            self.bins.iter().flat_map(|bin| &bin.items).chain(&self.waiting).copied().collect();
        all.sort_unstable();
        all
    }
}
