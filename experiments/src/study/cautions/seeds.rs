//! Cautions about the statistics: weak seeds, clear winners that are not significant, and many comparisons.

use std::collections::BTreeSet;

use fauxmaster::metrics::distinct;

use super::{Caution, Check};
use crate::number::count;
use crate::study::design::listed;
use crate::study::file::{Compare, Run};
use crate::study::lab::Variation;
use crate::study::{figure, table};

/// Fewer seeds cannot show that one side wins more often than by chance.
const SEED_COUNT_MIN: usize = 5;

/// With this many differences, the chance that one is falsely significant is about 40 %.
const MANY_DIFFERENCES: usize = 10;

impl Check<'_> {
    /// Finds seeds that are too few, or that vary too little.
    pub(super) fn seeds(&self) -> Option<Caution> {
        let study = self.results.study;
        let seed_count = study.design.seeds.len();
        let other_jobs = match study.study.run {
            Run::Replay => {
                "use `${seed}` in the name of a generated trace, or add `resample: true` with `seeds: 40`"
            }
            Run::Pack | Run::Compact | Run::Inflate => {
                "use `${seed}` in the name of a `part:` trace, or add `resample: true` with `seeds: 40`"
            }
        };
        let has_fixed_jobs =
            (0..study.requests.len()).all(|own| study.covers(own, None) <= Variation::Options);
        let is_constant = |&configuration: &usize| {
            self.numbers
                .iter()
                .all(|metric| distinct(self.results.values(configuration, metric, None)).len() == 1)
        };

        if self.finished.is_empty() {
            None
        } else if let Some(repeating) = self.those(|own| self.repeats_workload(own)) {
            Some(Caution::warning(format!(
                "{}several seeds have the same workload, so the intervals are too narrow; make sure that each seed draws its own jobs",
                self.scope(&repeating)
            )))
        } else if seed_count == 1 {
            let more = if has_fixed_jobs {
                format!(", and vary the jobs: {other_jobs}")
            } else {
                String::new()
            };
            Some(Caution::warning(format!(
                "one seed gives no confidence interval, so any difference may be chance; set `seeds: 5` or more{more}"
            )))
        } else if !self.numbers.is_empty() && self.finished.iter().all(is_constant) {
            let cure = if has_fixed_jobs {
                format!("to vary the jobs, {other_jobs}")
            } else {
                "check that the metrics depend on the jobs".to_owned()
            };
            Some(Caution::warning(format!(
                "all seeds give the same results, so the intervals have no width and show no certainty; {cure}"
            )))
        } else {
            let few = (seed_count < SEED_COUNT_MIN).then(|| {
                format!(
                    "{seed_count} seeds are too few for reliable intervals; set `seeds: 5` or more"
                )
            });
            let fixed = has_fixed_jobs.then(|| format!("all seeds use the same jobs, so the intervals say nothing about other workloads; to vary the jobs, {other_jobs}"));
            let parts: Vec<String> = few.into_iter().chain(fixed).collect();
            (!parts.is_empty()).then(|| Caution::note(parts.join("; also, ")))
        }
    }

    /// Whether two seeds of a configuration read different files with the same content.
    fn repeats_workload(&self, configuration: usize) -> bool {
        let study = self.results.study;
        let (mut names, mut contents) = (BTreeSet::new(), BTreeSet::new());
        for &seed in study.design.seeds.iter().filter(|_| study.seeded.is_some()) {
            let trace = &study.request(configuration, seed).trace;
            let files = self.inputs.iter().filter(|input| trace.contains(&input.path));
            names.insert(Vec::from_iter(files.clone().map(|input| &input.path)));
            contents.insert(Vec::from_iter(files.map(|input| &input.sha256)));
        }
        contents.len() < names.len()
    }

    /// Finds the differences that have one sign in every seed, although their interval includes 0.
    pub(super) fn sweeps(&self) -> Option<Caution> {
        let study = self.results.study;
        let mut sweeps = Vec::new();
        for configuration in self.compared() {
            for metric in &self.numbers {
                let tally = self.results.tally(configuration, metric);
                let is_sweep = tally.pair_count >= SEED_COUNT_MIN
                    && tally.lower_count.max(tally.higher_count) == tally.pair_count;
                if is_sweep
                    && !self
                        .results
                        .sample(configuration, metric, Some(Compare::Difference))
                        .excludes_zero()
                {
                    let side = if tally.lower_count > 0 { "lower" } else { "higher" };
                    let name = study.design.describe(&BTreeSet::from([configuration]));
                    sweeps.push(format!(
                        "{name} has a {side} `{metric}` than the baseline in all {} seeds",
                        count(tally.pair_count)
                    ));
                }
            }
        }
        let cure = "so few resamples of one trace may agree by chance, so set `seeds: 40` or more";
        (!sweeps.is_empty()).then(|| {
            Caution::note(format!("{}, although the interval includes 0; {cure}", listed(sweeps)))
        })
    }

    pub(super) fn many(&self) -> Option<Caution> {
        let study = self.results.study;
        let of_tables =
            table::all(study).ok()?.iter().map(table::Layout::difference_count).sum::<usize>();
        let of_figures =
            figure::all(study).ok()?.iter().map(figure::Layout::difference_count).sum();
        // A figure often repeats the differences of a table.
        let difference_count = of_tables.max(of_figures);
        (difference_count >= MANY_DIFFERENCES && study.design.seeds.len() > 1).then(|| {
            Caution::note(format!(
                "the study shows {} differences, and chance alone makes one in 20 significant; if you pick the best \
                 level or metric afterwards, confirm it on another workload",
                count(difference_count)
            ))
        })
    }
}
