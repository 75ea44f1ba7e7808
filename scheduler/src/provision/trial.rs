//! The picture of the cell in which a Kubernetes-style autoscaler places tasks by first fit.

use std::cell::OnceCell;
use std::collections::BTreeSet;

use super::fit::{Bin, Claim, Fit, Need, NewMachine};
use super::market::Size;
use super::racks::Site;
use super::stock::Stock;
use super::{Fleet, Lease, Situation, WaitingTask, requires_one_rack};
use crate::state::snapshot::Amounts;

/// The machines that are open or booting, with the waiting tasks planned on them.
pub(super) struct Trial<'a> {
    pub fit: Fit<'a>,
    pub stock: Stock<'a>,
    /// The owned machines, the rented ones that are up, and the booting ones; the last two from the oldest to the newest.
    bins: Vec<Bin>,
    /// The position of the first bin whose machine is not up yet.
    first_booting: usize,
    /// For each bin, an upper bound of its free size. First fit scans this array, which is much smaller than the bins.
    free_bounds: Vec<Size>,
    /// The bounds that no other bound covers, once they are needed. A task that none of them covers fits on no bin.
    largest_gaps: OnceCell<Vec<Size>>,
    /// The rows on which tasks are planned.
    needed: BTreeSet<usize>,
    /// The rows that have to be rented for gangs that require one rack.
    pub rows_for_gangs: Vec<usize>,
    /// The other tasks that fit on no machine, the largest first.
    pub unplaced: Vec<Need>,
    pub oldest: Oldest,
}

/// The longest waits among the tasks that need new machines.
#[derive(Default)]
pub(super) struct Oldest {
    /// The beginning of the longest wait of any such task.
    pub since_us: Option<u64>,
    /// The beginning of the longest wait of such a task with GPUs.
    pub gpu_since_us: Option<u64>,
}

impl Oldest {
    fn note(&mut self, need: &Need, since_us: u64) {
        self.since_us = Some(self.since_us.unwrap_or(u64::MAX).min(since_us));
        if need.demand.gpu.count > 0 {
            self.gpu_since_us = Some(self.gpu_since_us.unwrap_or(u64::MAX).min(since_us));
        }
    }
}

/// A task that is to be planned.
struct Pending {
    need: Need,
    since_us: u64,
}

/// What it takes to move all tasks off some machines.
pub(super) enum Drain {
    /// The tasks fit on the other machines.
    Fits,
    /// The tasks fit on the other machines and this new one.
    Needs(NewMachine),
    Impossible,
}

/// The state of a trial before a drain.
struct Undo<'a> {
    fit: Fit<'a>,
    /// The position and the earlier state of a machine, for each task that was moved.
    bins: Vec<(usize, Bin)>,
}

impl<'a> Trial<'a> {
    /// Plans the waiting tasks, and the tasks on machines that wait for their replacement.
    pub(super) fn new(mut fit: Fit<'a>, situation: &Situation<'a>, fleet: &Fleet) -> Self {
        let snapshot = fit.snapshot;
        fit.count_running(situation.waiting);
        let (mut staying, leaving): (Vec<_>, Vec<_>) =
            fleet.leases.iter().partition(|(_, lease)| lease.leaves_us.is_none());
        let is_booting = |lease: &Lease| lease.ready_us > situation.now_us;
        staying.sort_unstable_by_key(|(_, lease)| (is_booting(lease), lease.turn));
        let booting_count = staying.iter().rev().take_while(|(_, lease)| is_booting(lease)).count();
        let owned = situation.market.owned.iter().filter(|&&row| !snapshot.is_closed(row));
        let rows = owned.chain(staying.into_iter().map(|(row, _)| row));
        let mut bins = Vec::with_capacity(situation.market.owned.len() + fleet.leases.len());
        bins.extend(rows.map(|&row| fit.bin(row)));
        let mut trial = Self {
            free_bounds: bins.iter().map(|bin| Size::of(bin.free)).collect(),
            largest_gaps: OnceCell::new(),
            first_booting: bins.len() - booting_count,
            bins,
            fit,
            stock: Stock::now(situation.market, situation.now_us),
            needed: BTreeSet::new(),
            rows_for_gangs: Vec::new(),
            unplaced: Vec::new(),
            oldest: Oldest::default(),
        };

        for &(&row, _) in &leaving {
            trial.fit.remove_node(row);
        }
        // A replacement is the newest machine, and was chosen for what the older ones do not hold.
        let displaced = leaving.into_iter().flat_map(|(&row, _)| snapshot.workload_on(row));
        let displaced = displaced
            .map(|task| Pending { need: trial.fit.need(task), since_us: situation.now_us });
        trial.place_all(displaced.collect());

        let mut singles = Vec::new();
        let mut hopeless_gangs = Vec::new();
        let mut groups: Vec<_> = WaitingTask::groups(situation.waiting).collect();
        groups.sort_by_key(|group| group[0].turn);
        for mut group in groups.iter().copied() {
            let quorum = trial.fit.quorum(group);
            if requires_one_rack(quorum) {
                if !trial.place_in_one_rack(quorum, &mut hopeless_gangs) {
                    continue;
                }
                group = &group[quorum.len()..];
            }
            for waiting in group.iter().filter(|waiting| waiting.is_tried) {
                singles.push(Pending {
                    need: trial.fit.need(waiting.task),
                    since_us: waiting.since_us,
                });
            }
        }
        trial.place_all(singles);

        // No machine is rented for a task before the policy has tried it, but the room that the task is going to take is kept.
        let untried = groups.into_iter().flatten().filter(|waiting| !waiting.is_tried);
        let untried = untried.map(|waiting| Pending {
            need: trial.fit.need(waiting.task),
            since_us: waiting.since_us,
        });
        trial.place_on_bins(untried.collect());
        trial
    }

    /// Plans a gang in the rack where the missing machines cost least. Returns whether any rack holds it.
    ///
    /// `hopeless` collects the needs of the gangs for which there is no rack.
    fn place_in_one_rack(&mut self, gang: &[WaitingTask], hopeless: &mut Vec<Vec<Need>>) -> bool {
        let needs = self.fit.largest_first(gang.iter().map(|waiting| waiting.task));
        if gang.iter().any(|waiting| !waiting.is_tried) || hopeless.contains(&needs) {
            return false;
        }
        let cheapest = Site::racks(&self.fit, &self.bins, self.stock.market)
            .iter()
            .filter_map(|rack| rack.plan(&self.fit, &self.stock, &self.bins, &needs))
            .min_by(|a, b| a.price.total_cmp(&b.price).then(a.added.len().cmp(&b.added.len())));
        let Some(plan) = cheapest else {
            hopeless.push(needs);
            return false;
        };

        self.fit = plan.fit;
        self.stock = plan.stock;
        for (position, bin) in plan.changed {
            self.needed.insert(bin.row);
            self.bins[position] = bin;
        }
        if !plan.added.is_empty() {
            self.oldest.note(&needs[0], gang[0].since_us);
        }
        self.rows_for_gangs.extend(plan.added.iter().map(|bin| bin.row));
        self.free_bounds.extend(plan.added.iter().map(|bin| Size::of(bin.free)));
        self.bins.extend(plan.added);
        true
    }

    /// Plans tasks, and notes those that need new machines.
    fn place_all(&mut self, tasks: Vec<Pending>) {
        for Pending { need, since_us } in self.place_on_bins(tasks) {
            self.unplaced.push(need);
            self.oldest.note(&need, since_us);
        }
    }

    /// Plans tasks on the present machines, the largest first, and returns those that fit nowhere.
    fn place_on_bins(&mut self, mut tasks: Vec<Pending>) -> Vec<Pending> {
        loop {
            let count = tasks.len();
            tasks = self.place_in_one_pass(tasks);
            if tasks.len() == count || !self.fit.has_pod_rules() {
                return tasks;
            }
        }
    }

    fn place_in_one_pass(&mut self, mut tasks: Vec<Pending>) -> Vec<Pending> {
        let mut left_over = Vec::new();
        tasks.sort_by_key(|task| task.need.rank());
        for equal_tasks in tasks.chunk_by(|a, b| a.need == b.need) {
            // A machine that has refused a task refuses its equals too.
            let mut position = Some(0);
            for Pending { need, since_us } in equal_tasks {
                position = position.and_then(|from| self.first_fit(need, from, &[]));
                match position {
                    Some(position) => {
                        self.fit.place(&mut self.bins[position], need);
                        self.free_bounds[position] = Size::of(self.bins[position].free);
                        self.needed.insert(self.bins[position].row);
                    }
                    None => left_over.push(Pending { need: *need, since_us: *since_us }),
                }
            }
        }
        left_over
    }

    /// Returns the first position from `from` on whose machine holds a task and is not in the rows `without`.
    fn first_fit(&self, need: &Need, from: usize, without: &[usize]) -> Option<usize> {
        let size = need.size();
        let mut position = from;
        loop {
            position += self.free_bounds[position..].iter().position(|free| free.covers(size))?;
            let bin = &self.bins[position];
            if Size::of(bin.free).covers(size)
                && !without.contains(&bin.row)
                && self.fit.holds(bin, need)
            {
                return Some(position);
            }
            position += 1;
        }
    }

    /// Whether the trial has planned a task on a machine.
    pub(super) fn needs(&self, row: usize) -> bool {
        self.needed.contains(&row)
    }

    /// Plans the tasks of a machine on others than those in the rows `without`. If not all fit, returns false and plans none.
    pub(super) fn drain(&mut self, row: usize, without: &[usize]) -> bool {
        let (drain, undo) = self.move_tasks(&[row], without, std::iter::empty());
        let fits = matches!(drain, Drain::Fits);
        if fits {
            self.needed.extend(undo.bins.iter().map(|(_, bin)| bin.row));
        } else {
            self.undo(undo);
        }
        fits
    }

    /// Returns what a drain of some machines would take, with at most one new machine of `types`. The trial stays as it is.
    pub(super) fn simulate_drain(
        &mut self,
        rows: &[usize],
        types: impl Iterator<Item = usize> + Clone,
    ) -> Drain {
        let sizes = self.stock.market.sizes.as_slice();
        let overflow = self.overflow(rows);
        if overflow.is_some_and(|size| !types.clone().any(|of_type| sizes[of_type].covers(size))) {
            return Drain::Impossible;
        }
        let (drain, undo) = self.move_tasks(rows, rows, types);
        self.undo(undo);
        drain
    }

    /// Returns the total size of those tasks on some machines that are too large for every gap; `None` if no task is.
    fn overflow(&self, rows: &[usize]) -> Option<Size> {
        let gaps = self.largest_gaps.get_or_init(|| {
            let mut gaps: Vec<Size> = Vec::new();
            for &free in &self.free_bounds {
                if !gaps.iter().any(|gap| gap.covers(free)) {
                    gaps.retain(|&gap| !free.covers(gap));
                    gaps.push(free);
                }
            }
            gaps
        });
        let mut total: Option<Amounts> = None;
        for &row in rows {
            for need in self.fit.needs_on(&[row]).iter() {
                if !gaps.iter().any(|gap| gap.covers(need.size())) {
                    total.get_or_insert_default().add(need.demand.charge);
                }
            }
        }
        total.map(Size::of)
    }

    fn move_tasks(
        &mut self,
        rows: &[usize],
        without: &[usize],
        types: impl Iterator<Item = usize> + Clone,
    ) -> (Drain, Undo<'a>) {
        let mut undo = Undo { fit: self.fit.clone(), bins: Vec::new() };
        let mut claim = Claim::new(types);
        for &row in rows {
            self.fit.remove_node(row);
        }
        for need in self.fit.needs_on(rows).iter() {
            if let Some(position) = self.first_fit(need, 0, without) {
                // The evicted task would wait for the boot. Karpenter refuses that (`UninitializedNodeError`), and Cluster
                // Autoscaler takes no upcoming node as the destination of a pod.
                if position >= self.first_booting {
                    return (Drain::Impossible, undo);
                }
                undo.bins.push((position, self.bins[position].clone()));
                self.fit.place(&mut self.bins[position], need);
            } else if !claim.add(&self.fit, &self.stock, need) {
                return (Drain::Impossible, undo);
            }
        }
        (claim.machine.map_or(Drain::Fits, Drain::Needs), undo)
    }

    fn undo(&mut self, undo: Undo<'a>) {
        self.fit = undo.fit;
        for (position, bin) in undo.bins.into_iter().rev() {
            self.bins[position] = bin;
        }
    }
}
