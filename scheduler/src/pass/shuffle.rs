//! Visits machines in a random order until enough feasible ones were found, with a new order
//! for each decision.
//!
//! No table of scores is kept: scoring the few visited machines is cheaper.

use std::collections::{BTreeMap, BTreeSet};

use cell::{JobId, TaskId};

use crate::pass::equivalence::ClassIndex;
use crate::pass::score_table::{Best, score_of};
use crate::pass::{Examine, Pass};
use crate::peers::nomad;
use crate::peers::shuffle::Limit;
use crate::random::mix;
use crate::stage::SavedPass;
use crate::state::feasible::soft_satisfied;

/// Maximum number of visited machines with a score of 0 or less that Nomad sets aside (`maxSkip`).
const SKIP_MAX: usize = 3;

/// Draws machines without replacement. A new draw need not restore the original order, because a
/// random draw from any order is equally random.
#[derive(Clone, Debug)]
pub(crate) struct Shuffle {
    rows: Vec<usize>,
    drawn_count: usize,
    state: u64,
    /// Classes that found no feasible machine. Each has the position in the pass's journal of freed
    /// rows at that time.
    barren: BTreeMap<ClassIndex, usize>,
    /// The same from before a pause: fingerprints of classes, and the position that holds for all of them.
    inherited: (BTreeSet<u64>, usize),
    /// Whether each draw begins from the original order after all.
    pub(crate) is_restored: bool,
}

impl Shuffle {
    pub(crate) fn of(machine_count: usize) -> Self {
        Self {
            rows: (0..machine_count).collect(),
            drawn_count: 0,
            state: 0,
            barren: BTreeMap::new(),
            inherited: Default::default(),
            is_restored: false,
        }
    }

    pub(crate) fn forget_failures(&mut self) {
        self.barren.clear();
        self.inherited.0.clear();
    }

    /// Puts all machines back and sets the seed of the next draws.
    fn begin(&mut self, seed: u64) {
        // Only the drawn positions, and the original ones of the drawn rows, have changed.
        for at in (0..self.drawn_count).take_while(|_| self.is_restored) {
            let row = std::mem::replace(&mut self.rows[at], at);
            if row >= self.drawn_count {
                self.rows[row] = row;
            }
        }
        (self.drawn_count, self.state) = (0, seed);
    }

    /// Draws the next machine; `None` if all were drawn.
    fn next(&mut self) -> Option<usize> {
        let at = self.drawn_count;
        let left = self.rows.len() - at;
        if left == 0 {
            return None;
        }
        self.state = mix(self.state);
        // The modulus favours low numbers by less than 2^-49 for 2^15 machines.
        let offset = usize::try_from(self.state % left as u64).unwrap_or(0);
        self.rows.swap(at, at + offset);
        self.drawn_count += 1;
        Some(self.rows[at])
    }
}

impl Pass<'_, '_> {
    /// Saves what later shuffles depend on. Even one that fails changes the order, so it matters which are skipped.
    pub(super) fn save_shuffle(&self, saved: &mut SavedPass) {
        let Shuffle { rows, barren, inherited, is_restored, .. } = &self.shuffle;
        if *is_restored || !matches!(self.examine, Examine::Shuffled(_)) {
            return;
        }
        let now = self.freed.now();
        let own = barren.iter().filter(|it| *it.1 == now).map(|it| self.class(*it.0).fingerprint());
        saved.barren =
            own.chain(inherited.0.iter().copied().filter(|_| inherited.1 == now)).collect();
        saved.shuffled.clone_from(rows);
    }

    pub(super) fn restore_shuffle(&mut self, saved: &SavedPass) {
        if saved.shuffled.len() == self.shuffle.rows.len() {
            self.shuffle.rows.clone_from(&saved.shuffled);
        }
        self.shuffle.inherited = (saved.barren.iter().copied().collect(), self.freed.now());
    }
}

/// Chooses the host for a task among the machines that its policy looks at.
pub(crate) fn choose(
    pass: &mut Pass<'_, '_>,
    class: ClassIndex,
    task: TaskId,
    limit: Limit,
) -> Option<Best> {
    let Shuffle { barren, inherited: (inherited, inherited_at), .. } = &pass.shuffle;
    let is_inherited =
        || !inherited.is_empty() && inherited.contains(&pass.class(class).fingerprint());
    let seen = barren.get(&class).or_else(|| is_inherited().then_some(inherited_at));
    let freed = seen.and_then(|&seen| pass.freed.since(seen));
    if freed.is_some_and(<[usize]>::is_empty) {
        return None;
    }
    let is_barren = pass.has_local_rules
        && freed.is_some_and(|rows| rows.iter().all(|&row| pass.key(class, row) == 0));
    let seed = pass.draw();
    let mut shuffle = std::mem::replace(&mut pass.shuffle, Shuffle::of(0));
    shuffle.begin(seed);
    // A failed search leaves the machines in another order, on which later choices depend.
    while is_barren && !shuffle.is_restored && shuffle.next().is_some() {}
    let mut feasible = std::iter::from_fn(|| shuffle.next().filter(|_| !is_barren))
        .map(|row| Best { row, key: pass.key(class, row) })
        .filter(|best| best.key != 0);
    let best = match limit {
        Limit::First => feasible.next(),
        Limit::Nomad => by_nomad(pass, class, task.job, feasible),
    };
    if best.is_none() {
        shuffle.barren.insert(class, pass.freed.now());
    }
    pass.shuffle = shuffle;
    best
}

fn by_nomad(
    pass: &Pass<'_, '_>,
    class: ClassIndex,
    id: JobId,
    feasible: impl Iterator<Item = Best>,
) -> Option<Best> {
    let of_class = pass.class(class);
    let job = pass.snapshot.cell.job(id);
    let has_affinities = job.constraints.iter().any(|constraint| !constraint.is_hard());
    let is_wide = has_affinities || !job.spread.is_empty();
    let enough = nomad::limit(
        pass.snapshot.machine_count(),
        of_class.demand.is_prod,
        is_wide.then_some(job.tasks.len()),
    );
    let scored = feasible.map(|best| {
        let host = &pass.snapshot.hosts[best.row];
        let collision_count = host.tasks.iter().filter(|task| task.job == id).count();
        let machine = pass.snapshot.cell.machine(pass.snapshot.slot(best.row).machine);
        let affinity =
            has_affinities.then(|| soft_satisfied(&job.constraints, &machine.attributes));
        let fit = score_of(best.key);
        (nomad::final_score(fit, collision_count, job.tasks.len(), affinity), best)
    });
    best_of(scored, enough).map(|(_, best)| best)
}

/// Returns the best of the first `enough` options, and among equal ones the first. Up to
/// [`SKIP_MAX`] options with a score of 0 or less are set aside; they count only if there
/// are too few others.
fn best_of<T: Copy>(options: impl Iterator<Item = (f64, T)>, enough: usize) -> Option<(f64, T)> {
    let mut skipped: Vec<(f64, T)> = Vec::new();
    let mut best: Option<(f64, T)> = None;
    let mut seen_count = 0;
    let take = |option: (f64, T), best: &mut Option<(f64, T)>| {
        if best.is_none_or(|(score, _)| option.0 > score) {
            *best = Some(option);
        }
    };
    for option in options {
        if option.0 <= 0.0 && skipped.len() < SKIP_MAX {
            skipped.push(option);
            continue;
        }
        take(option, &mut best);
        seen_count += 1;
        if seen_count == enough {
            return best;
        }
    }
    for option in skipped.into_iter().take(enough - seen_count) {
        take(option, &mut best);
    }
    best
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_machine_is_drawn_once_and_by_the_seed_alone() {
        let draw = |shuffle: &mut Shuffle, seed| {
            shuffle.begin(seed);
            std::iter::from_fn(|| shuffle.next()).collect::<Vec<_>>()
        };
        let mut shuffle = Shuffle::of(100);
        let first = draw(&mut shuffle, 7);
        let second = draw(&mut shuffle, 8);
        assert_ne!(first, second);
        for mut rows in [first.clone(), second] {
            rows.sort_unstable();
            assert_eq!(rows, (0..100).collect::<Vec<_>>());
        }
        assert_eq!(draw(&mut Shuffle::of(100), 7), first);
        assert!(draw(&mut Shuffle::of(0), 7).is_empty());
    }

    #[test]
    fn each_machine_is_as_likely_to_be_the_first() {
        let mut counts = [0; 5];
        let mut shuffle = Shuffle::of(5);
        for seed in 0..10_000 {
            shuffle.begin(mix(seed));
            counts[shuffle.next().unwrap()] += 1;
        }
        // 2,000 expected, standard deviation √(10,000 · 0.2 · 0.8) = 40.
        assert!(counts.iter().all(|count| (1800..2200).contains(count)), "{counts:?}");
    }

    #[test]
    fn poor_options_are_set_aside_until_the_others_run_out() {
        let check = |scores: &[f64], enough, expected: Option<usize>| {
            let options = scores.iter().copied().zip(0..);
            assert_eq!(best_of(options, enough).map(|(_, at)| at), expected, "{scores:?}");
        };
        check(&[0.5, 0.7, 0.9], 2, Some(1)); // the third is not looked at
        check(&[0.5, 0.5], 2, Some(0)); // the first of equals
        check(&[-0.1, 0.0, -0.2, 0.3, 0.2], 2, Some(3)); // the first three are set aside
        check(&[-0.1, 0.0, -0.2, -0.3, 0.2], 2, Some(4)); // the fourth is not set aside
        check(&[-0.1, 0.0, -0.2, -0.3, -0.4, 0.2], 2, Some(3)); // nor is the fifth
        check(&[-0.2, -0.1], 2, Some(1)); // both were set aside and count in the end
        check(&[-0.2, -0.1], 1, Some(0)); // only one is needed
        check(&[-0.2, 0.1], 2, Some(1));
        check(&[], 2, None);
    }
}
