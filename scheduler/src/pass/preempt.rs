//! Preemption: chooses tasks of lower priority that make room for a task that fits nowhere.
//!
//! On each host whose rules allow the task, victims are added from the lowest priority up until the
//! task fits; of equal priority the largest come first, so that there are few victims. Then, from
//! the highest priority down, each victim that turns out not to be needed is spared, so the set is
//! minimal. Production and monitoring tasks are never victims. The chosen host is the one whose
//! most important victim has the lowest priority; then the one with the fewest victims; then, if the
//! owner keeps [stakes](crate::state::stakes), the one whose oldest victim started last; then the winner
//! of the scores' tie-break.
//!
//! An alloc is evicted as a whole with the tasks inside it, and counts as important as the most
//! important of them.
//!
//! A job that limits how many of its tasks may be disrupted at once loses no more than that in a
//! pass, see [`Disruptions`]. If a host has more tasks of such a job than may be evicted, and these
//! tasks differ, a search decides which of them are evicted.
//!
//! Source: Borg (EuroSys '15) §2.5, §3.2, §4.

use std::collections::BTreeMap;

use cell::{Cell, JobId, Priority, TaskId};

use crate::pass::Pass;
use crate::pass::disruption::Disruptions;
use crate::pass::equivalence::ClassIndex;
use crate::pass::evictable::{Evictable, Evictables, NOT_STARTED};
use crate::pass::offers::{KeptOffers, NO_OFFER, Offers, Rank, Seen};
use crate::stage::Costs;
use crate::state::feasible::shortfall;
use crate::state::snapshot::{Amounts, Demand, Gpus, HostInfo, Snapshot};

/// Records of a pass about possible preemptions. They avoid a search when there are no victims, and
/// a second search of hosts that did not change.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ledger {
    /// Number of placed tasks that may be victims, by priority.
    victims: BTreeMap<Priority, usize>,
    disruptions: Disruptions,
    pub(super) evictables: Evictables,
    offers: KeptOffers,
}

/// Maximum number of search steps on a host with tasks of jobs that limit disruption. Our choice:
/// enough to try every subset of ten tasks that all differ. A host that needs more steps counts as
/// one without victims.
const TRIES_MAX: u32 = 1 << 10;

/// Share of the machines that are tried by their tie-breaks alone, before each gets a bound of its own.
/// Our choice.
const TRIES_ONE_IN: usize = 16;

impl Ledger {
    pub(crate) fn of(snapshot: &Snapshot<'_>) -> Self {
        let mut ledger = Self::default();
        for (row, host) in snapshot.hosts.iter().enumerate() {
            for &task in &host.tasks {
                ledger.add(snapshot.cell, task, snapshot.hosts.machine_row(row));
            }
        }
        ledger
    }

    /// Counts a placed task. Has to be called for each one, on the machine itself or in
    /// one of its allocs.
    pub(crate) fn add(&mut self, cell: &Cell, task: TaskId, machine_row: usize) {
        let job = cell.job(task.job);
        self.disruptions.placed(job, task, machine_row);
        let priority = job.priority;
        if !priority.band().is_prod() {
            *self.victims.entry(priority).or_default() += 1;
        }
    }

    /// Counts a task that left its host. Has to be called for each one.
    pub(crate) fn remove(&mut self, cell: &Cell, task: TaskId, machine_row: usize) {
        self.disruptions.left_machine(task, machine_row);
        let priority = cell.job(task.job).priority;
        if let Some(count) = self.victims.get_mut(&priority) {
            *count -= 1;
            if *count == 0 {
                self.victims.remove(&priority);
            }
        }
    }

    /// Counts the eviction of a task that has left its host. Has to be called for each one.
    pub(crate) fn evicted(&mut self, task: TaskId) {
        self.disruptions.evicted(task);
    }

    /// Gives every job its full limit on disruption again, because a new pass begins. Returns
    /// whether any job had used some of it.
    pub(crate) fn renew_limits(&mut self) -> bool {
        let was_used = self.disruptions.renew();
        if was_used {
            self.offers.forget_all();
        }
        was_used
    }

    /// Forgets the victims on a row. Has to be called when the tasks on the row or in one of
    /// its allocs changed.
    pub(crate) fn changed(&mut self, row: usize) {
        self.evictables.forget(row);
    }

    pub(crate) fn forget_offers(&mut self) {
        self.offers.forget_all();
    }

    /// Whether the disruption budgets allow evicting all these tasks.
    pub(super) fn allows(&self, victims: &[&Evictable]) -> bool {
        let mut counts: BTreeMap<JobId, u32> = BTreeMap::new();
        for &(job, count) in victims.iter().flat_map(|victim| &victim.disrupts) {
            *counts.entry(job).or_default() += count;
        }
        counts
            .into_iter()
            .all(|(job, count)| self.disruptions.left(job).is_none_or(|left| count <= left))
    }

    fn has_victims_below(&self, priority: Priority) -> bool {
        self.victims.first_key_value().is_some_and(|(&lowest, _)| lowest < priority)
    }
}

/// A host and the tasks that have to be evicted from it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Eviction {
    pub row: usize,
    /// Lowest priority first.
    pub victims: Vec<TaskId>,
}

/// Returns the best host for a preemption in favour of a task, with the victims there, or `None` if
/// no preemption makes room.
pub(crate) fn choose(pass: &mut Pass<'_, '_>, class: ClassIndex, task: TaskId) -> Option<Eviction> {
    let job = pass.snapshot.cell.job(task.job);
    let priority = job.priority;
    if !pass.ledger_mut().has_victims_below(priority) {
        return None;
    }
    // Taken out of the ledger so that they can change while the pass is borrowed.
    let mut evictables = std::mem::take(&mut pass.ledger_mut().evictables);
    let mut victims = Vec::new();
    let row = match pass.few_rows(class, task).or_else(|| pass.candidates.take()) {
        Some(rows) => {
            let ranked = rows
                .iter()
                .map(|&row| (rank(pass, &mut evictables, class, priority, row, &mut victims), row));
            ranked.min().filter(|&(rank, _)| rank != NO_OFFER).map(|(_, row)| row)
        }
        None => {
            let mut offers = renewed_offers(pass, &mut evictables, class, priority);
            let best = loop {
                let best =
                    offers.best(|row| match bound(pass, &mut evictables, class, priority, row) {
                        NO_OFFER => NO_OFFER,
                        _ => rank(pass, &mut evictables, class, priority, row, &mut victims),
                    });
                if best.is_some() || offers.tries_left.take().is_none() {
                    break best;
                }
                let rows = 0..pass.snapshot.machine_count();
                offers
                    .bound_all(rows.map(|row| bound(pass, &mut evictables, class, priority, row)));
            };
            pass.ledger_mut().offers.put_back(class, priority, offers);
            best
        }
    };
    let eviction = row.map(|row| {
        let demand = &pass.class(class).demand;
        let all = evictables.on(&pass.snapshot, row).below(priority);
        let is_enough = choose_victims(pass, demand, row, all, &mut victims);
        assert!(is_enough, "the host has not changed since its offer was computed");
        Eviction { row, victims: victims.iter().map(|&at| all[at].task).collect() }
    });
    pass.ledger_mut().evictables = evictables;
    eviction
}

/// Does the same as [`choose`] on some rows, with the costs of the victims stage before all other criteria.
pub(crate) fn cheapest(
    pass: &mut Pass<'_, '_>,
    class: ClassIndex,
    task: TaskId,
    mut rows: Vec<usize>,
) -> Option<Eviction> {
    let priority = pass.snapshot.cell.job(task.job).priority;
    let mut evictables = std::mem::take(&mut pass.ledger_mut().evictables);
    rows.retain(|&row| {
        bound(pass, &mut evictables, class, priority, row) != NO_OFFER
            && pass.obeys_rules(pass.class(class), row)
    });
    let lists: Vec<Vec<Evictable>> = rows
        .iter()
        .map(|&row| evictables.on(&pass.snapshot, row).below(priority).to_vec())
        .collect();
    pass.ledger_mut().evictables = evictables;
    let costs = Costs::of(
        pass.options.victims.as_deref(),
        &pass.snapshot,
        task,
        lists.iter().flatten().map(|it| it.task),
    );
    let mut chosen = Vec::new();
    let offers = rows.into_iter().zip(lists).filter_map(|(row, mut all)| {
        costs.arrange(&mut all, |it| std::slice::from_ref(&it.task));
        choose_victims(pass, &pass.class(class).demand, row, &all, &mut chosen).then_some(())?;
        chosen.sort_by_key(|&at| all[at].importance);
        let rank = Harm::of(&all, &chosen)?.rank(pass, pass.tie(class, row));
        let victims: Vec<TaskId> = chosen.iter().map(|&at| all[at].task).collect();
        Some(((costs.key(&victims), rank), Eviction { row, victims }))
    });
    offers.min_by_key(|it| it.0).map(|it| it.1)
}

/// Returns the offers of all machines to a class: the kept ones, updated for machines
/// that changed since.
fn renewed_offers(
    pass: &mut Pass<'_, '_>,
    evictables: &mut Evictables,
    class: ClassIndex,
    priority: Priority,
) -> Offers {
    let machine_count = pass.snapshot.machine_count();
    let kept = pass.ledger_mut().offers.take(class, priority);
    let mut offers = kept.unwrap_or_else(|| Offers::none(machine_count));
    let disruptions = &pass.ledger().disruptions;
    let is_recent = |seen: &Seen| pass.now(class).all - seen.changes.all < machine_count / 4;
    let changed = match offers.seen.filter(is_recent) {
        Some(seen) => {
            let mut changed = pass.changed_since(class, seen.changes);
            changed.extend(disruptions.since(seen.disruptions));
            changed
        }
        None => {
            // Mostly some machine with a good tie-break needs only one victim of the lowest priority.
            let lowest = pass.ledger().victims.keys().next().copied().unwrap_or(priority);
            let least = Harm { highest: lowest, count: 1, earliest_start_s: NOT_STARTED };
            let (of_class, ties) = (pass.class(class), pass.row_ties[..machine_count].iter());
            offers.bound_all(ties.map(|&tie| least.rank(pass, pass.tie_of(of_class, tie))));
            offers.tries_left = Some(machine_count / TRIES_ONE_IN);
            Vec::new()
        }
    };
    for row in changed.into_iter().filter(|&row| row < machine_count) {
        offers.bound(row, bound(pass, evictables, class, priority, row));
    }
    offers.seen = Some(Seen { changes: pass.now(class), disruptions: disruptions.now() });
    offers
}

/// What Borg's rule compares of two sets of victims, in this order.
#[derive(Clone, Copy)]
struct Harm {
    highest: Priority,
    count: u64,
    earliest_start_s: u64,
}

impl Harm {
    /// `victims` are positions in `all`, the most important last.
    fn of(all: &[Evictable], victims: &[usize]) -> Option<Self> {
        Some(Self {
            highest: all[*victims.last()?].importance,
            count: victims.len() as u64,
            earliest_start_s: victims.iter().map(|&position| all[position].started_s).min()?,
        })
    }

    /// Packs the harm and the tie-break of scores, which has 24 bits, into a rank.
    #[inline]
    fn rank(self, pass: &Pass<'_, '_>, tie: u64) -> Rank {
        let priority = u64::from(self.highest.get());
        let untie = 0xff_ffff - tie;
        if pass.snapshot.stakes().is_none() {
            return priority << 48 | self.count.min(0xff_ffff) << 24 | untie;
        }
        priority << 55
            | self.count.min(0x7ff) << 44
            | (NOT_STARTED - self.earliest_start_s) << 11
            | untie >> 13
    }
}

/// Returns a lower bound for the rank of a preemption on a host, without choosing victims. It
/// ignores rules, GPUs and limits on disruption.
///
/// The most important victim cannot be below the first importance level that frees enough together
/// with all levels below it, so this level gives the bound.
fn bound(
    pass: &Pass<'_, '_>,
    evictables: &mut Evictables,
    class: ClassIndex,
    priority: Priority,
    row: usize,
) -> Rank {
    let snapshot = &pass.snapshot;
    let demand = &pass.class(class).demand;
    let host = &snapshot.hosts[row];
    if snapshot.is_closed(row) {
        return NO_OFFER;
    }
    // Most hosts are full of tasks that may not be evicted, which this one sum shows.
    let mut at_most = host.free;
    at_most.add(host.charged_other);
    if shortfall(demand.charge, at_most) != Amounts::default() || !fits_limits(demand, host) {
        return NO_OFFER;
    }
    let missing = shortfall(demand.charge, host.free);
    if missing == Amounts::default() && demand.gpu.count == 0 {
        return NO_OFFER;
    }
    let levels = evictables.on(snapshot, row).levels.iter();
    let enough = levels
        .take_while(|level| level.importance < priority)
        .find(|level| level.is_enough(missing));
    enough.map_or(NO_OFFER, |level| {
        let least = Harm {
            highest: level.importance,
            count: level.least_count(missing),
            earliest_start_s: level.latest_start_s,
        };
        least.rank(pass, pass.tie(class, row))
    })
}

/// Whether the tasks below a priority hold enough of a host for a class, apart from rules, GPUs and budgets.
pub(super) fn may_make_room(
    pass: &Pass<'_, '_>,
    evictables: &mut Evictables,
    class: ClassIndex,
    priority: Priority,
    row: usize,
) -> bool {
    bound(pass, evictables, class, priority, row) != NO_OFFER
}

/// Returns the exact rank of a preemption on a host. `victims` is scratch space.
fn rank(
    pass: &Pass<'_, '_>,
    evictables: &mut Evictables,
    class: ClassIndex,
    priority: Priority,
    row: usize,
    victims: &mut Vec<usize>,
) -> Rank {
    let of_class = pass.class(class);
    if !pass.obeys_rules(of_class, row) {
        return NO_OFFER;
    }
    let all = evictables.on(&pass.snapshot, row).below(priority);
    let is_enough = choose_victims(pass, &of_class.demand, row, all, victims);
    let harm = Harm::of(all, victims).filter(|_| is_enough);
    harm.map_or(NO_OFFER, |harm| harm.rank(pass, pass.tie(class, row)))
}

/// Whether the limits of production tasks leave room for the limit in `demand`. Evictions cannot
/// change that, because production tasks are never victims.
fn fits_limits(demand: &Demand, host: &HostInfo) -> bool {
    demand.prod_limit.is_none_or(|limit| {
        let short = shortfall(limit, host.prod_free);
        (short.cpu, short.ram) == (0, 0)
    })
}

/// Free resources of a host as they would be without some of its tasks.
#[derive(Clone, Copy)]
struct Room {
    free: Amounts,
    gpus: Gpus,
}

impl Room {
    fn without(&mut self, gone: &Evictable) {
        self.free.add(gone.charge);
        self.gpus.give_back(gone.gpu_devices, gone.gpu);
    }

    fn with(&mut self, back: &Evictable) {
        self.free.subtract(back.charge);
        self.gpus.take(back.gpu_devices, back.gpu);
    }

    fn fits(&self, demand: &Demand) -> bool {
        shortfall(demand.charge, self.free) == Amounts::default()
            && self.gpus.choose(demand.gpu).is_some()
    }
}

/// Chooses a minimal set of victims that makes room for `demand`. `all` has the host's less
/// important tasks; `victims` receives ascending positions in it. Returns false if no allowed set
/// frees enough. The set is never empty, because the task did not fit before.
fn choose_victims(
    pass: &Pass<'_, '_>,
    demand: &Demand,
    row: usize,
    all: &[Evictable],
    victims: &mut Vec<usize>,
) -> bool {
    let host = &pass.snapshot.hosts[row];
    victims.clear();
    if !fits_limits(demand, host) {
        return false;
    }
    let mut room = Room { free: host.free, gpus: host.gpus };
    if all.iter().all(|of| of.disrupts.is_empty()) {
        for (at, of) in all.iter().enumerate() {
            if room.fits(demand) {
                break;
            }
            room.without(of);
            victims.push(at);
        }
    } else {
        search_within_limits(&pass.ledger().disruptions, demand, all, room, victims);
        victims.iter().for_each(|&at| room.without(&all[at]));
    }
    if victims.is_empty() || !room.fits(demand) {
        return false;
    }
    for position in (0..victims.len()).rev() {
        let of = &all[victims[position]];
        room.with(of);
        if room.fits(demand) {
            victims.remove(position);
        } else {
            room.without(of);
        }
    }
    true
}

/// Finds victims that free enough and stay within the limits of their jobs, with the most important
/// victim as unimportant as possible. Leaves `victims` empty if there are none.
fn search_within_limits(
    disruptions: &Disruptions,
    demand: &Demand,
    all: &[Evictable],
    room: Room,
    victims: &mut Vec<usize>,
) {
    let mut left: BTreeMap<JobId, u32> = BTreeMap::new();
    for &(job, _) in all.iter().flat_map(|of| &of.disrupts) {
        left.insert(job, disruptions.left(job).expect("of a job with a limit"));
    }
    let mut search = Search { demand, all, left, tries_left: TRIES_MAX };
    let mut end = 0;
    while let Some(next) = all.get(end) {
        end += all[end..].iter().take_while(|of| of.importance == next.importance).count();
        search.all = &all[..end];
        if search.finds(0, room, victims) {
            return;
        }
    }
}

/// A search for victims among the least important tasks of a host.
struct Search<'a> {
    demand: &'a Demand,
    all: &'a [Evictable],
    /// Number of tasks that may still be evicted of each job with a limit.
    left: BTreeMap<JobId, u32>,
    tries_left: u32,
}

impl Search<'_> {
    /// Whether evicting some of the tasks from position `at` on frees enough, in addition to the
    /// victims chosen so far. Adds these tasks to `victims`.
    fn finds(&mut self, at: usize, mut room: Room, victims: &mut Vec<usize>) -> bool {
        if room.fits(self.demand) {
            return true;
        }
        let mut most = room;
        self.all[at..].iter().filter(|of| self.may_leave(of)).for_each(|of| most.without(of));
        if !most.fits(self.demand) || self.tries_left == 0 {
            return false;
        }
        self.tries_left -= 1;
        let of = &self.all[at];
        if !self.may_leave(of) {
            return self.finds(at + 1, room, victims);
        }
        let stays = room;
        room.without(of);
        victims.push(at);
        self.count(of, |left, count| left - count);
        if self.finds(at + 1, room, victims) {
            return true;
        }
        victims.pop();
        self.count(of, |left, count| left + count);
        // Sparing this task can only help if its job may not lose all of its tasks here, so
        // that another one could be evicted in its place. Evicting an identical task instead
        // makes no difference.
        let others = &self.all[at + 1..];
        let Some(unlike) = others.iter().position(|other| !other.is_like(of)) else { return false };
        let of_job = |of: &Evictable, job: JobId| {
            of.disrupts.iter().filter(|(own, _)| *own == job).map(|(_, count)| *count).sum::<u32>()
        };
        let is_contended = of.disrupts.iter().any(|&(job, count)| {
            others.iter().map(|other| of_job(other, job)).sum::<u32>() + count > self.left[&job]
        });
        is_contended && self.finds(at + 1 + unlike, stays, victims)
    }

    fn may_leave(&self, of: &Evictable) -> bool {
        of.disrupts.iter().all(|(job, count)| self.left[job] >= *count)
    }

    fn count(&mut self, of: &Evictable, change: impl Fn(u32, u32) -> u32) {
        for (job, count) in &of.disrupts {
            if let Some(left) = self.left.get_mut(job) {
                *left = change(*left, *count);
            }
        }
    }
}
