//! Improves a plan by trials. A trial is kept if it lowers the loss.
//!
//! A trial draws a group and one of its machines, and takes back the starts on that machine. It then starts the group whatever
//! that costs, starts the other groups again, and gives the room that is left to waiting groups. So an eviction can be kept
//! although only several groups together are worth it.
//!
//! Source: Schrimpf et al., "Record breaking optimization results using the ruin and recreate principle" (J. Comput. Phys., 2000).

use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use scheduler::loss::cover::{Candidate, cheapest};
use scheduler::loss::objective::Loss;
use scheduler::{Placement, mix};

use super::moment::{Kind, Moment, Waiter};
use super::plan::{Mark, Plan};
use crate::budget::Meter;

/// The number of machines on which a kind of task is tried, in addition to one for each of its tasks.
const ROW_COUNT: usize = 16;

/// The search ends after this many trials in a row without a gain, for each kind of task and once more. This and the above are
/// our choices.
const FRUITLESS_COUNT: usize = 30;

/// A trial takes one step of the budget, and one more for this many machines that it tries. So large gangs get fewer trials.
const OFFER_COUNT_PER_STEP: u64 = 50;

/// The cheapest way in which one machine takes a task.
struct Offer {
    row: usize,
    loss: Loss,
    victims: Vec<usize>,
}

/// What a task believes its victims to lose. Wrong prices lead a trial to plans that the cheapest next step would miss.
#[derive(Clone, Copy)]
enum Prices {
    True,
    /// Each loss has a random factor from 0.5 to 1.5.
    Noisy {
        seed: u64,
    },
    /// A gang's loss is divided among its tasks, as if the room of all of them will be used.
    PerTask,
}

impl Prices {
    fn of(self, moment: &Moment, position: usize) -> Loss {
        let victim = &moment.victims[position];
        match self {
            Self::True => victim.loss,
            Self::Noisy { seed } => {
                victim.loss * (0.5 + (mix(seed ^ position as u64) % 1000) as f64 / 1000.0)
            }
            Self::PerTask => victim.loss / victim.shares.len() as f64,
        }
    }
}

struct Trials<'p, 'm> {
    plan: &'p mut Plan<'m>,
    /// The most promising machines for each kind.
    shortlists: Vec<Vec<usize>>,
    prices: Prices,
    /// The number of machines that the present trial has tried.
    offer_count: u64,
    random: ChaCha8Rng,
}

/// Lowers the loss of a plan.
pub(super) fn improve(plan: &mut Plan<'_>, meter: &mut Meter, seed: u64) {
    let fruitless_count_max = FRUITLESS_COUNT * (plan.moment.kinds.len() + 1);
    let mut trials = Trials {
        shortlists: shortlists(plan),
        plan,
        prices: Prices::True,
        offer_count: 0,
        random: ChaCha8Rng::seed_from_u64(seed),
    };
    let by_policy: Vec<Vec<Placement>> = (0..trials.plan.moment.groups.len())
        .map(|group| trials.plan.places(group).to_vec())
        .collect();
    let mut best = trials.plan.total();
    let mut fruitless_count = 0;
    while fruitless_count < fruitless_count_max
        && meter.spend(1 + std::mem::take(&mut trials.offer_count) / OFFER_COUNT_PER_STEP)
    {
        let mark = trials.plan.mark();
        if trials.make_one(mark).is_some() && trials.plan.total().is_below(best) {
            best = trials.plan.total();
            fruitless_count = 0;
        } else {
            trials.plan.go_back(mark);
            fruitless_count += 1;
        }
    }
    restore_places(plan, &by_policy);
}

/// Gives groups the places that the policy chose, if those have room. The loss ignores what makes a place good for later tasks.
fn restore_places(plan: &mut Plan<'_>, by_policy: &[Vec<Placement>]) {
    let mut has_changed = true;
    while std::mem::take(&mut has_changed) {
        for (group, places) in by_policy.iter().enumerate() {
            if places.is_empty() || plan.places(group) == places {
                continue;
            }
            let mark = plan.mark();
            plan.remove(group);
            if places.iter().all(|&at| plan.try_place(group, at)) {
                has_changed = true;
            } else {
                plan.go_back(mark);
            }
        }
    }
    plan.spare_all();
}

/// Returns for each kind the machines that would be cheapest if its tasks had no rivals.
fn shortlists(plan: &mut Plan<'_>) -> Vec<Vec<usize>> {
    let moment = plan.moment;
    let mut row_counts = vec![ROW_COUNT; moment.kinds.len()];
    moment
        .groups
        .iter()
        .flat_map(|group| &group.tasks)
        .for_each(|waiter| row_counts[waiter.kind] += 1);

    let mark = plan.mark();
    (0..moment.groups.len()).for_each(|group| plan.remove(group));
    let shortlist = |(kind, row_count): (&Kind, usize)| {
        let mut rows = kind.rows.clone();
        if rows.len() > row_count {
            rows.sort_by_cached_key(|&row| {
                offer(plan, Prices::True, kind, row, Loss::INFINITY)
                    .map_or(u64::MAX, |offer| offer.loss.to_bits())
            });
            rows.truncate(row_count);
        }
        rows
    };
    let shortlists = moment.kinds.iter().zip(row_counts).map(shortlist).collect();
    plan.go_back(mark);
    shortlists
}

fn offer(plan: &Plan<'_>, prices: Prices, kind: &Kind, row: usize, limit: Loss) -> Option<Offer> {
    let room = plan.room_for(row, kind.priority);
    if room.holds(&kind.demand) {
        return Some(Offer { row, loss: 0.0, victims: Vec::new() });
    }

    let loss_of = |victim: usize| prices.of(plan.moment, victim);
    let affordable = || {
        plan.staying_below(row, kind.priority).filter(|resident| loss_of(resident.victim) <= limit)
    };
    if !affordable().fold(room, |room, resident| room.plus(&resident.space)).holds(&kind.demand) {
        return None;
    }
    let candidates: Vec<Candidate> = affordable()
        .map(|resident| Candidate { loss: loss_of(resident.victim), frees: resident.space })
        .collect();
    let cover = cheapest(room, &kind.demand, &candidates, limit, &|_| true)?;
    let chosen = affordable().enumerate().filter(|(position, _)| cover.chosen.contains(position));
    Some(Offer {
        row,
        loss: cover.loss,
        victims: chosen.map(|(_, resident)| resident.victim).collect(),
    })
}

impl Trials<'_, '_> {
    /// Makes the changes of one trial. `None` if it has not led to a complete plan.
    fn make_one(&mut self, mark: Mark) -> Option<()> {
        let moment = self.plan.moment;
        let lead = self.random.random_range(0..moment.groups.len());
        let row = self.draw_row(lead)?;
        let other = self.random.random_range(0..moment.groups.len());
        let other_row = self.plan.places(other).choose(&mut self.random).map(|at| at.row);

        let ruins_two_rows = self.random.random();
        let rows = [Some(row), other_row.filter(|_| ruins_two_rows)];
        let mut ruined: Vec<usize> =
            rows.into_iter().flatten().flat_map(|row| self.plan.groups_on(row)).collect();
        ruined.sort_unstable();
        ruined.dedup();
        ruined.retain(|&group| group != lead);
        ruined.shuffle(&mut self.random);
        ruined.iter().chain([&lead]).for_each(|&group| self.plan.remove(group));
        let forgets_victims = self.random.random();
        if forgets_victims {
            self.plan.spare_all();
        }

        // The cheapest victims for one task need not be the best for several, so some trials begin with any victim.
        let residents: Vec<usize> = self
            .plan
            .staying_below(row, moment.groups[lead].priority)
            .map(|resident| resident.victim)
            .collect();
        let begins_with_victim = self.random.random();
        if begins_with_victim && let Some(&victim) = residents.choose(&mut self.random) {
            self.plan.evict(victim);
        }

        self.prices = [Prices::True, Prices::Noisy { seed: self.random.random() }, Prices::PerTask]
            [self.random.random_range(0..3)];
        self.start(lead, Loss::INFINITY, Some(&[row]))?;
        for &group in ruined.iter().filter(|&&group| moment.groups[group].must_start) {
            self.start(group, Loss::INFINITY, None)?;
        }

        self.prices = Prices::True;
        let attracts_groups = self.random.random();
        if attracts_groups {
            self.attract(&self.plan.rows_changed_since(mark));
            self.plan.spare_all();
        }
        self.fill(&self.plan.rows_changed_since(mark), &ruined);
        self.plan.spare_all();
        Some(())
    }

    /// Draws a machine for the first task of a group. The cheaper ones are more likely.
    fn draw_row(&mut self, group: usize) -> Option<usize> {
        let rows = &self.shortlists[self.plan.moment.groups[group].tasks[0].kind];
        let count = self.random.random_range(1..=rows.len().max(1));
        rows.get(self.random.random_range(0..count)).copied()
    }

    /// Moves groups that have victims on other machines into the free room on some machines.
    fn attract(&mut self, rows: &[usize]) {
        for group in 0..self.plan.moment.groups.len() {
            let has_other_victims =
                |at: &Placement| self.plan.has_victims(at.row) && !rows.contains(&at.row);
            if self.plan.places(group).iter().any(has_other_victims) {
                let mark = self.plan.mark();
                self.plan.remove(group);
                if self.start(group, 0.0, Some(rows)).is_none() {
                    self.plan.go_back(mark);
                }
            }
        }
    }

    /// Starts the waiting groups that are worth their victims. Unless a group has just been ruined, it begins on a changed row.
    fn fill(&mut self, changed_rows: &[usize], ruined: &[usize]) {
        let moment = self.plan.moment;
        let mut waiting: Vec<usize> =
            (0..moment.groups.len()).filter(|&group| !self.plan.has_started(group)).collect();
        // The groups are in the order of their losses, which can let one large group take the room of many small ones.
        if self.random.random() {
            waiting.shuffle(&mut self.random);
        }

        let mut refused_limits = vec![Loss::NEG_INFINITY; moment.kinds.len()];
        for position in waiting {
            let group = &moment.groups[position];
            let limit = if group.priority.band().is_prod() { Loss::INFINITY } else { group.loss };
            let refused_limit = &mut refused_limits[group.tasks[0].kind];
            let first_rows = (!ruined.contains(&position)).then_some(changed_rows);
            if limit > *refused_limit
                && self.start(position, limit, first_rows).is_none()
                && group.tasks.len() == 1
            {
                *refused_limit = limit;
            }
        }
    }

    /// Starts all tasks of a group, each where that loses least. If they would lose more than `limit`, nothing changes.
    ///
    /// `first_rows` are the only machines on which its first task is tried.
    fn start(
        &mut self,
        group: usize,
        mut limit: Loss,
        mut first_rows: Option<&[usize]>,
    ) -> Option<()> {
        let moment = self.plan.moment;
        let mark = self.plan.mark();
        for &waiter in &moment.groups[group].tasks {
            let Some(Offer { row, loss, victims }) =
                self.best_offer(waiter, limit, first_rows.take())
            else {
                self.plan.go_back(mark);
                return None;
            };
            limit -= loss;
            victims.into_iter().for_each(|victim| self.plan.evict(victim));
            let kind = &moment.kinds[waiter.kind];
            let gpu_devices = self.plan.room_for(row, kind.priority).devices_for(&kind.demand);
            self.plan.place(group, Placement { row, gpu_devices });
        }
        Some(())
    }

    /// Between equal offers, chance decides.
    fn best_offer(&mut self, waiter: Waiter, limit: Loss, rows: Option<&[usize]>) -> Option<Offer> {
        let plan = &*self.plan;
        let kind = &plan.moment.kinds[waiter.kind];
        let is_allowed = |row: &usize| {
            (rows.is_none() || kind.rows.binary_search(row).is_ok())
                && kind.machine_limit.is_none_or(|count_max| {
                    plan.count_on(*row, waiter.task.job) < count_max as usize
                })
        };
        let all = rows.unwrap_or(&self.shortlists[waiter.kind]);
        let (later, first) = all.split_at(self.random.random_range(0..=all.len()));

        let mut best: Option<Offer> = None;
        for row in first.iter().chain(later).copied().filter(is_allowed) {
            let limit = best.as_ref().map_or(limit, |best| best.loss.next_down());
            if limit < 0.0 {
                break;
            }
            self.offer_count += 1;
            best = offer(plan, self.prices, kind, row, limit).or(best);
        }
        best
    }
}
