//! The cheapest set of tasks that frees enough of one machine.
//!
//! This is a covering knapsack problem. A depth-first search takes the candidates in the order of their loss per useful room, so
//! its first answer is the greedy one. It then looks for better answers until it has proven the best, or has used its steps.

use super::Loss;
use super::space::Space;
use crate::state::snapshot::Demand;

/// The steps that a search takes after its first answer. Our choice: enough to try every subset of eight candidates.
const STEP_COUNT_MAX: usize = 256;

/// A task, or the tasks of one gang, that could leave the machine.
#[derive(Clone, Copy, Debug)]
pub struct Candidate {
    /// The loss if it leaves.
    pub loss: Loss,
    /// Its room on the machine.
    pub frees: Space,
}

/// The candidates that leave.
#[derive(Clone, Debug)]
pub struct Cover {
    /// Their loss.
    pub loss: Loss,
    /// Their positions, ascending. None of them can be spared.
    pub chosen: Vec<usize>,
}

/// Returns the cheapest candidates whose room, with the free room, holds a task; `None` if none were found within `limit`.
///
/// `allows` says whether some candidates may leave together.
pub fn cheapest(
    free: Space,
    demand: &Demand,
    candidates: &[Candidate],
    limit: Loss,
    allows: &dyn Fn(&[usize]) -> bool,
) -> Option<Cover> {
    let lack = free.lack(demand);
    let mut ranked = Vec::new();
    for (position, candidate) in candidates.iter().enumerate() {
        let useful = share_of(lack, candidate.frees.totals());
        if useful > 0.0 && candidate.loss <= limit {
            ranked.push(Ranked { position, price: candidate.loss / useful, rest: candidate.frees });
        }
    }
    ranked.sort_unstable_by_key(|entry| (entry.price.to_bits(), entry.position));
    for rank in (1..ranked.len()).rev() {
        ranked[rank - 1].rest = ranked[rank - 1].rest.plus(&ranked[rank].rest);
    }

    let mut search = Search {
        demand,
        candidates,
        allows,
        ranked: &ranked,
        lack,
        limit,
        steps_left: STEP_COUNT_MAX + ranked.len(),
        chosen: Vec::new(),
        best: None,
    };
    search.visit(0, free, 0.0);
    let mut chosen = search.best?;

    // The most expensive candidates are spared first.
    chosen.sort_unstable_by_key(|&position| (candidates[position].loss.to_bits(), position));
    for index in (0..chosen.len()).rev() {
        let spared = chosen.remove(index);
        let room =
            chosen.iter().fold(free, |room, &position| room.plus(&candidates[position].frees));
        if !room.holds(demand) {
            chosen.insert(index, spared);
        }
    }
    chosen.sort_unstable();
    Some(Cover { loss: chosen.iter().map(|&position| candidates[position].loss).sum(), chosen })
}

/// Returns the share of each missing resource that some amounts cover, summed over the resources.
fn share_of(lack: [i64; 4], amounts: [i64; 4]) -> f64 {
    let missing = lack.into_iter().zip(amounts).filter(|&(lack, _)| lack > 0);
    missing.map(|(lack, amount)| amount.min(lack) as f64 / lack as f64).sum()
}

/// A candidate in the order of the search.
struct Ranked {
    position: usize,
    /// The loss per useful room.
    price: f64,
    /// The room of this candidate and all later ones.
    rest: Space,
}

struct Search<'a> {
    demand: &'a Demand,
    candidates: &'a [Candidate],
    allows: &'a dyn Fn(&[usize]) -> bool,
    ranked: &'a [Ranked],
    /// What is missing if nobody leaves.
    lack: [i64; 4],
    /// The maximum loss of an answer that is still of interest.
    limit: Loss,
    steps_left: usize,
    chosen: Vec<usize>,
    best: Option<Vec<usize>>,
}

impl Search<'_> {
    /// Tries to complete the chosen candidates, which lose `loss` and leave `room`, with those from a rank on.
    fn visit(&mut self, first_rank: usize, room: Space, loss: Loss) {
        let lack = room.lack(self.demand);
        if lack == [0; 4] {
            self.best = Some(self.chosen.clone());
            self.limit = loss.next_down();
            return;
        }

        // The margin keeps a rounding error from ruling out an answer that is exactly at the limit.
        let missing_share = share_of(self.lack, lack) * (1.0 - 1e-9);
        for (rank, entry) in self.ranked.iter().enumerate().skip(first_rank) {
            if self.steps_left == 0
                || loss + missing_share * entry.price > self.limit
                || !room.plus(&entry.rest).holds(self.demand)
            {
                return;
            }
            let candidate = &self.candidates[entry.position];
            if loss + candidate.loss > self.limit || share_of(lack, candidate.frees.totals()) == 0.0
            {
                continue;
            }

            self.steps_left -= 1;
            self.chosen.push(entry.position);
            if (self.allows)(&self.chosen) {
                self.visit(rank + 1, room.plus(&candidate.frees), loss + candidate.loss);
            }
            self.chosen.pop();
        }
    }
}

#[cfg(test)]
mod tests {
    use cell::{GpuRequest, Unstated};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::state::snapshot::Amounts;

    fn space(cpu: i64, ram: i64, device: usize, milli_gpu: u16) -> Space {
        let mut space = Space { amounts: Amounts { cpu, ram, disk: 0 }, ..Space::default() };
        space.devices[device] = milli_gpu;
        space
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn the_answer_is_the_cheapest_of_all_subsets(
            tasks in prop::collection::vec((0..6_i64, 0..6_i64, 0..2_usize, 0..300_u16, 0..40_u32), 0..9),
            need in (1..14_i64, 0..14_i64, 0..500_u64),
            limit in 0..120_u32,
            count_max in 1..9_usize,
        ) {
            let candidates: Vec<Candidate> = tasks
                .iter()
                .map(|&(cpu, ram, device, milli, loss)| Candidate { loss: loss.into(), frees: space(cpu, ram, device, milli) })
                .collect();
            let (cpu, ram, milli_gpu) = need;
            let mut gpu = GpuRequest { count: u32::from(milli_gpu > 0), ..GpuRequest::default() };
            gpu.milli_each.0 = milli_gpu;
            let demand = Demand { charge: Amounts { cpu, ram, disk: 0 }, prod_limit: None, gpu, is_prod: false, unstated: Unstated::default() };
            let free = space(0, 1, 0, 100);
            let loss_of = |chosen: &[usize]| {
                let room = chosen.iter().fold(free, |room, &position| room.plus(&candidates[position].frees));
                let loss: u32 = chosen.iter().map(|&position| tasks[position].4).sum();
                (room.holds(&demand) && chosen.len() <= count_max && loss <= limit).then_some(loss)
            };

            let subset = |bits: u32| (0..tasks.len()).filter(|position| bits >> position & 1 == 1).collect::<Vec<_>>();
            let best = (0..1 << tasks.len()).filter_map(|bits| loss_of(&subset(bits))).min();
            let found = cheapest(free, &demand, &candidates, limit.into(), &|chosen| chosen.len() <= count_max);
            prop_assert_eq!(found.map(|cover| loss_of(&cover.chosen)), best.map(Some));
        }
    }
}
