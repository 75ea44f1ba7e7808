//! The weighted sum of a job's age, size and fair share, each from 0 to 1.
//!
//! Source: Slurm's "Multifactor Priority Plugin".

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use cell::UserId;
use cell::queue::SlurmSettings;

use super::fair_tree::{self, Share};
use crate::queue::fit::open_rows;
use crate::queue::jobs::Turn;
use crate::queue::{Queued, Round};

/// What the priorities of one moment have in common.
pub(super) struct Priority {
    /// Of age, size and fair share.
    weights: [u32; 3],
    fair_shares: BTreeMap<(u32, UserId), f64>,
    node_count: f64,
}

impl Priority {
    pub(super) fn of(round: &Round<'_, '_, '_>) -> Self {
        let settings = &round.settings().slurm;
        let weights = [settings.age_weight, settings.size_weight, settings.fair_share_weight];
        let is_open = weights[2] > 0 && round.level().heads.len() > 1;
        let node_count = if weights[1] > 0 { open_rows(round.snapshot()).count() } else { 0 };
        Self {
            weights,
            fair_shares: if is_open { fair_shares(round) } else { BTreeMap::new() },
            node_count: node_count.max(1) as f64,
        }
    }

    /// Returns what orders a job, the greatest first. The bits of a float that is not negative ascend with it.
    fn rank(&self, round: &Round<'_, '_, '_>, turn: Turn) -> (u64, Reverse<Turn>) {
        let (entry, settings) = (round.queue.entry(turn.3), &*round.settings().slurm);
        let age_ms = round.now_ms().saturating_sub(entry.ticket.submitted_ms);
        let factors = [
            (age_ms as f64 / settings.age_ms_max as f64).min(1.0),
            if self.weights[1] > 0 { size(round, turn.3, settings, self.node_count) } else { 0.0 },
            self.fair_shares.get(&(entry.ticket.account, entry.user)).copied().unwrap_or(0.0),
        ];
        let sum: f64 =
            self.weights.into_iter().zip(factors).map(|(weight, it)| f64::from(weight) * it).sum();
        (sum.abs().to_bits(), Reverse(turn))
    }

    /// Returns the wanted job with the highest priority. Within a class that is the oldest.
    pub(super) fn first(
        &self,
        round: &Round<'_, '_, '_>,
        mut is_wanted: impl FnMut(Queued) -> bool,
    ) -> Option<Queued> {
        let heads = round.level().heads.iter().filter(|it| is_wanted(it.3));
        let heads = heads.take(if self.weights == [0; 3] { 1 } else { usize::MAX });
        heads.map(|&turn| self.rank(round, turn)).max().map(|it| it.1.0.3)
    }

    /// Whether the order may change with time alone.
    pub(super) const fn drifts(&self) -> bool {
        self.weights[0] > 0 || self.weights[2] > 0
    }

    /// Returns the first waiting jobs: at most so many in all, and so many of a user.
    pub(super) fn order(
        &self,
        round: &Round<'_, '_, '_>,
        [depth, of_a_user]: [u32; 2],
    ) -> Vec<Queued> {
        let mut classes = Vec::from_iter(round.level().classes.values().map(|it| it.iter()));
        let class_count = classes.len();
        let mut next = |class: usize| Some((self.rank(round, *classes[class].next()?), class));
        let mut heads: BinaryHeap<_> = (0..class_count).filter_map(&mut next).collect();
        let (mut order, mut counts) = (Vec::new(), BTreeMap::new());
        while order.len() < depth as usize
            && let Some(((_, Reverse((.., job))), class)) = heads.pop()
        {
            let count = counts.entry(round.queue.entry(job).user).or_insert(0);
            if *count < of_a_user {
                *count += 1;
                order.push(job);
                heads.extend(next(class));
            }
        }
        order
    }
}

/// Returns the mean of a job's shares of all nodes and of all CPUs, or their larger over its time limit in minutes.
fn size(round: &Round<'_, '_, '_>, job: Queued, settings: &SlurmSettings, node_count: f64) -> f64 {
    let entry = round.queue.entry(job);
    let cpus = entry.shape.total[0] as f64 / round.capacity()[0].max(1) as f64;
    let nodes = if round.snapshot().cell.job(entry.tasks[0].job).different_machines {
        entry.tasks.len() as f64 / node_count
    } else if node_count > 1.0 && entry.tasks.len() == 1 {
        1.0 / node_count
    } else {
        // The job does not say how many nodes it needs, or all are one pool.
        cpus
    };
    let size = match (settings.is_size_relative, entry.ticket.left_ms) {
        (false, _) => f64::midpoint(nodes, cpus),
        (true, Some(left_ms)) => nodes.max(cpus) / left_ms.div_ceil(60_000).max(1) as f64,
        (true, None) => 0.0,
    };
    if settings.favours_small { 1.0 - size } else { size }.clamp(0.0, 1.0)
}

/// Returns the factor of each user in each account. Usage is CPU time, as without `TRESBillingWeights`.
fn fair_shares(round: &Round<'_, '_, '_>) -> BTreeMap<(u32, UserId), f64> {
    let (settings, cell) = (round.settings(), round.snapshot().cell);
    let share = |account, user| Share {
        usage: round.queue.usage_in(account, user).amounts()[0],
        weight: settings.weight(cell.user(user)),
    };
    let of_accounts = (1..).zip(settings.accounts.iter()).map(|(number, account)| {
        let users = account.users.iter().map(|&user| ((number, user), share(number, user)));
        (settings.weight(&account.name), users.collect())
    });
    let mut tree: Vec<_> = of_accounts.collect();
    if tree.is_empty() {
        let users = (0..cell.users.len()).map(UserId::from_index);
        tree.push((1, users.map(|user| ((0, user), share(0, user))).collect()));
    }
    fair_tree::factors(&tree)
}
