//! The fewest machines with which at most a share of each resource's demand waits, and a lower bound for any scheduler.
//!
//! The *demand* for a resource is the integral over time of the limits of the tasks that run if nobody waits. So it is
//! the same under every policy and on any number of machines. Pinned tasks are not part of it. A task that migrates
//! waits for as long as that costs, so that a move is not free for one that outlasts the replay.
//!
//! Waiting only delays ends. So at each time, whatever runs then if nobody waits is running or waiting under any
//! scheduler, and its excess over the capacity has to wait. The bound leaves out what a delay can shift away: a task after
//! its first pause, and tasks that others submit or have to wait for. It ignores the backlog, and machines that are down.
//! If reservations follow usage, it counts only the limits of production and the GPUs.

use std::collections::BTreeMap;

use scheduler::Accounting;
use traces_model::events::{Happened, TaskEventKind};
use traces_model::history::{Arrival, History};

use crate::metrics::collectors::Collectors;
use crate::offered_load::{self, machine_order};
use crate::tally::Load;
use crate::{Failure, Options, Watch, Whole};

/// CPU, memory and GPUs, and the limits of CPU and memory that Borg's rule counts apart for production.
type Accounts = [i128; 5];

/// The first accounts, CPU and memory, are those that reclamation changes.
const RECLAIMED_ACCOUNT_COUNT: usize = 2;

/// The resource of each account.
const RESOURCES: [usize; 5] = [0, 1, 2, 0, 1];

/// What a search asks of one of its replays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Probe {
    /// The demand for CPU, memory and GPUs, and the most of each that may wait.
    demand: [u128; 3],
    allowed: [u128; 3],
    pub(crate) lower_bound: usize,
    /// The number of machines at which the search ends.
    machines_max: usize,
    /// Whether the replay ends as soon as too much has waited.
    pub(crate) gives_up: bool,
    /// Whether the report names a task without which the machines would be enough.
    pub(crate) seeks_deciding_task: bool,
    harm_limits: HarmLimits,
    /// The unserved CPU that is too much even if all tasks run as long as they can.
    hopeless_milli_cpu_us: u128,
}

/// The harm that a search accepts, in billionths. `None` accepts any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HarmLimits {
    /// The maximum of the metric `cpu_unserved`.
    pub cpu_unserved: Option<u32>,
    /// The maximum of the metric `memory_shortage_share`.
    pub memory_shortage: Option<u32>,
}

/// Returns a share of an amount, or the maximum number if there is no share.
fn allowance(billionths: Option<u32>, amount: u128) -> u128 {
    billionths
        .map_or(u128::MAX, |billionths| amount.saturating_mul(billionths.into()) / 1_000_000_000)
}

/// Returns the number of machines on which a search looks for a deciding task: a tenth fewer than its result, and at least
/// two fewer. Returns `None` if the result is closer than that to the bound.
#[must_use]
pub fn clearly_fewer(machine_count: usize, lower_bound: usize) -> Option<usize> {
    let count = machine_count.min(most_for(lower_bound));
    count.checked_sub(count.div_ceil(10).max(2)).filter(|&fewer| fewer >= lower_bound)
}

impl Probe {
    /// Returns the fewest machines that any scheduler could do with.
    #[must_use]
    pub const fn lower_bound(self) -> usize {
        self.lower_bound
    }

    /// Returns the number of machines at which the search ends.
    #[must_use]
    pub const fn machines_max(self) -> usize {
        self.machines_max
    }

    /// Returns the same for a replay that runs to its end in any case.
    #[must_use]
    pub const fn to_the_end(self) -> Self {
        Self { gives_up: false, ..self }
    }

    /// Returns the same for a replay that runs to its end and names a deciding task.
    #[must_use]
    pub const fn seeking_deciding_task(self) -> Self {
        Self { gives_up: false, seeks_deciding_task: true, ..self }
    }

    /// Returns the same with limits on the harm of overcommitment.
    #[must_use]
    pub fn within(self, harm_limits: HarmLimits, history: &History, options: &Options) -> Self {
        let demand = harm_limits
            .cpu_unserved
            .filter(|_| options.reclaim.is_none())
            .and_then(|_| crate::usage::cpu_demand_at_most(history));
        let hopeless_milli_cpu_us =
            demand.map_or(u128::MAX, |demand| allowance(harm_limits.cpu_unserved, demand));
        Self { harm_limits, hopeless_milli_cpu_us, ..self }
    }

    /// Returns the same for a replay whose demand for CPU has no bound, as when a restarted task repeats its usage.
    #[must_use]
    pub const fn with_unbounded_demand(self) -> Self {
        Self { hopeless_milli_cpu_us: u128::MAX, ..self }
    }

    /// Whether a replay that has ended had too few machines.
    pub(crate) fn has_failed(&self, all: &Collectors) -> bool {
        self.is_exceeded(all) || self.has_too_much_harm(all)
    }

    fn has_too_much_harm(&self, all: &Collectors) -> bool {
        let harm = all.harm.total;
        harm.unserved_milli_cpu_us
            > allowance(self.harm_limits.cpu_unserved, harm.demanded_milli_cpu_us)
            || u128::from(harm.memory_shortage_count)
                > allowance(self.harm_limits.memory_shortage, harm.window_count.into())
    }

    /// Whether the wait of one task is too much by itself, and the machines would be enough without it.
    pub(crate) fn is_decided_by(&self, all: &Collectors, load: Load, waited_us: u64) -> bool {
        let own = [load.milli_cpu, load.bytes, load.milli_gpu]
            .map(|amount| u128::from(amount) * u128::from(waited_us));
        (0..3).any(|resource| own[resource] > self.allowed[resource])
            && (0..3).all(|resource| {
                Self::waited(all)[resource].saturating_sub(own[resource]) <= self.allowed[resource]
            })
            && self.is_exceeded(all)
            && !self.has_too_much_harm(all)
    }

    fn waited(all: &Collectors) -> [u128; 3] {
        let parts = all.waiting.waited.0.iter().chain([&all.fewest.moving]);
        let amounts = parts.map(|it| [it.milli_cpu_us, it.byte_us, it.milli_gpu_us]);
        amounts.fold([0; 3], |sum, it| [0, 1, 2].map(|at| sum[at] + it[at]))
    }

    /// Whether the machines are too few, whatever happens in the rest of the replay.
    pub(crate) fn is_exceeded(&self, all: &Collectors) -> bool {
        Self::waited(all).into_iter().zip(self.allowed).any(|(waited, most)| waited > most)
            || all.harm.total.unserved_milli_cpu_us > self.hopeless_milli_cpu_us
    }

    /// Returns the largest share of a resource's demand that has waited.
    pub(crate) fn share(&self, all: &Collectors) -> f64 {
        let shares = Self::waited(all).into_iter().zip(self.demand).filter(|it| it.1 > 0);
        shares.map(|(waited, all)| waited as f64 / all as f64).fold(0.0, f64::max)
    }
}

/// Follows a replay in which there is always room.
struct Unhindered {
    accounting: Accounting,
    first_of: Vec<u32>,
    /// The limits of each running task, and its charges as far as they count for the bound.
    running: BTreeMap<u32, ([i128; 3], Accounts)>,
    /// When each task's first run without a pause has ended, so far.
    ended_us: BTreeMap<u32, u64>,
    /// From each time on, the sums of those.
    steps: Vec<(u64, [i128; 3], Accounts)>,
}

impl Watch for Unhindered {
    fn happened(&mut self, event: Happened, history: &History) {
        let (task, now_us) =
            (self.first_of[event.task as usize], event.time_us.max(history.begin_us));
        let (job, life) = (history.cell.job(event.id.job), &history.lives[task as usize]);
        let (_, mut limits, mut charges) = self.steps.last().copied().unwrap_or_default();
        let mut add = |(own, charged): ([i128; 3], Accounts), sign: i128| {
            (0..3).for_each(|at| limits[at] += sign * own[at]);
            (0..5).for_each(|at| charges[at] += sign * charged[at]);
        };
        if let Some(was) = self.running.remove(&task) {
            add(was, -1);
            self.ended_us.entry(task).and_modify(|us| *us = now_us.max(*us)).or_insert(now_us);
        }
        let runs = matches!(event.kind, TaskEventKind::Schedule | TaskEventKind::UpdateRunning);
        if runs && !job.tied_to_machines {
            if self.ended_us.get(&task).is_some_and(|&us| us < now_us) {
                self.ended_us.insert(task, u64::MAX);
            }
            let is_sure = self.ended_us.get(&task) != Some(&u64::MAX)
                && !matches!(life.arrival, Arrival::FromParent { .. })
                && !history.dependencies.contains_key(&life.key.job);
            let of_task = history.cell.task(event.id);
            let (limit, charge) = (of_task.limit, self.accounting.charge(of_task));
            let [cpu, ram, gpu] = [limit.cpu.0, limit.ram.0, limit.gpu.total().0].map(i128::from);
            let apart =
                i128::from(self.accounting.keeps_limits_apart() && job.priority.band().is_prod());
            let charged = [charge.cpu.0.into(), charge.ram.0.into(), gpu, apart * cpu, apart * ram];
            let own = ([cpu, ram, gpu], if is_sure { charged } else { [0; 5] });
            add(own, 1);
            self.running.insert(task, own);
        }
        self.steps.pop_if(|it| it.0 == now_us);
        self.steps.push((now_us, limits, charges));
    }
}

/// Measures the demand of a history, of which `share` may wait. Machines are drawn as by
/// [`resize_cell`](offered_load::resize_cell) with the seed of the options. `None` if `most` of them are too few.
///
/// # Errors
/// As [`crate::replay`].
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a share of a sum")]
pub fn probe(
    history: &History,
    options: &Options,
    share: f64,
    most: usize,
) -> Result<Option<Probe>, Failure> {
    let (running, ended_us, steps) = Default::default();
    let (accounting, first_of) = (options.accounting, history.first_versions());
    let mut watch = Unhindered { accounting, first_of, running, ended_us, steps };
    offered_load::unhindered(&mut Whole { history, pause_every_us: None }, options, &mut watch)?;
    let counted = |us: u64| {
        us.clamp((history.begin_us + options.warm_up_us).min(history.end_us), history.end_us)
    };
    let ends = watch.steps.iter().skip(1).map(|it| it.0).chain([history.end_us]);
    let spans: Vec<_> = watch
        .steps
        .iter()
        .zip(ends)
        .map(|(it, end_us)| (i128::from(counted(end_us) - counted(it.0)), it))
        .collect();
    let demand = [0, 1, 2]
        .map(|at| spans.iter().map(|(us, it)| (us * it.1[at]).unsigned_abs()).sum::<u128>());
    let allowed = demand.map(|all| (all as f64 * share) as u128);
    // A machine whose capacity changes counts with its largest.
    let capacity = |rows: &Vec<usize>| {
        let each = rows.iter().map(|&row| &history.cell.machines[row].capacity);
        let each =
            each.map(|it| [it.cpu.0, it.ram.0, u64::from(it.gpu_count) * 1000].map(i128::from));
        each.fold([0; 3], |most, it| [0, 1, 2].map(|at| most[at].max(it[at])))
    };
    let machines: Vec<[i128; 3]> =
        machine_order(history, options.seed).iter().map(capacity).collect();
    let is_enough = |count: usize, first_account: usize| {
        let (rounds, rest) = (count / machines.len(), count % machines.len());
        RESOURCES.into_iter().enumerate().skip(first_account).all(|(account, at)| {
            let sum = |some: &[[i128; 3]]| some.iter().map(|it| it[at]).sum::<i128>();
            let capacity = sum(&machines) * rounds as i128 + sum(&machines[..rest]);
            let excess = spans
                .iter()
                .map(|(us, it)| (us * (it.2[account] - capacity).max(0)).unsigned_abs());
            excess.sum::<u128>() <= allowed[at]
        })
    };
    let Some(by_charges) = search(1, most, |count| is_enough(count, 0)) else { return Ok(None) };
    let lower_bound = match options.reclaim {
        Some(_) => search(1, most, |count| is_enough(count, RECLAIMED_ACCOUNT_COUNT)),
        None => Some(by_charges),
    };
    Ok(lower_bound.map(|lower_bound| Probe {
        demand,
        allowed,
        lower_bound,
        machines_max: most_for(by_charges),
        gives_up: true,
        seeks_deciding_task: false,
        harm_limits: HarmLimits::default(),
        hopeless_milli_cpu_us: u128::MAX,
    }))
}

/// Returns the most machines that count as a result. Our choice: a policy that spreads may need a machine for every task,
/// and beyond this the number says no more than that.
#[must_use]
pub const fn most_for(lower_bound: usize) -> usize {
    4 * lower_bound + 16
}

/// The first guess of a search is above the lower bound by one part in this many. Chosen so that the best policy on the
/// 2011 cell, which needs 1.3 % more than the bound, is bracketed in two steps.
const FIRST_STEP_ONE_IN: usize = 100;

/// Returns a number of machines from `least` to `most` that is enough while one less is not; `None` if `most` are too few.
///
/// It brackets the boundary from below, in steps that double, and then bisects. A workload may fit on n machines and not on
/// n + 1; the search then returns the boundary that it meets.
pub fn search(
    least: usize,
    most: usize,
    mut is_enough: impl FnMut(usize) -> bool,
) -> Option<usize> {
    let (mut too_few, mut step) =
        (least.saturating_sub(1), least.div_ceil(FIRST_STEP_ONE_IN).max(1));
    let mut enough = loop {
        match (least + step).min(most) {
            guess if is_enough(guess) => break guess,
            guess if guess == most => return None,
            guess => too_few = guess,
        }
        step *= 2;
    };
    while enough - too_few > 1 {
        let middle = too_few + (enough - too_few) / 2;
        if is_enough(middle) { enough = middle } else { too_few = middle }
    }
    Some(enough)
}

/// Numbers that a thorough search tries below its boundary. Our choice.
const SECOND_LOOK_COUNT: usize = 6;

/// Does the same as [`search`], and then tries evenly spaced numbers below the result, from the least. If one is enough,
/// it looks for a boundary below that. Under a policy that spreads, a few large tasks decide, and so chance does.
pub fn search_thoroughly(
    least: usize,
    most: usize,
    mut is_enough: impl FnMut(usize) -> bool,
) -> Option<usize> {
    let mut known = BTreeMap::new();
    let mut is_enough = |count| *known.entry(count).or_insert_with(|| is_enough(count));
    let found = search(least, most, &mut is_enough)?;
    // Below a percent of the result, a step would change too little.
    let step = ((found - least) / (SECOND_LOOK_COUNT + 1)).max(found / 100).max(1);
    let mut below = (1..=SECOND_LOOK_COUNT)
        .filter_map(|it| found.checked_sub(it * step))
        .filter(|&it| it >= least)
        .rev();
    match below.find(|&it| is_enough(it)) {
        Some(lower) => search(least.max((lower + 1).saturating_sub(step)), lower, is_enough),
        None => Some(found),
    }
}

#[cfg(test)]
mod tests {
    use super::{search, search_thoroughly};

    #[test]
    fn a_thorough_search_finds_fewer_machines_below_a_gap() {
        let is_enough = |count| (137..145).contains(&count) || count >= 170;
        assert_eq!(
            [search(100, 400, is_enough), search_thoroughly(100, 400, is_enough)],
            [Some(170), Some(137)]
        );
        assert!(
            (100..=400).all(|least| search_thoroughly(100, 400, |it| it >= least) == Some(least))
        );
    }

    #[test]
    fn a_search_finds_every_boundary() {
        for boundary in 200..=401 {
            assert_eq!(
                search(200, 400, |it| it >= boundary),
                Some(boundary).filter(|&it| it <= 400)
            );
        }
    }
}
