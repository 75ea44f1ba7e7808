//! Cautions about the comparison itself: what else differs, what has no effect, and what a winner pays unseen.

use std::collections::BTreeSet;

use fauxmaster::measure::names::Better;

use fauxmaster::metrics::{amount, distinct};

use super::{Caution, Check};

use crate::study::code::parameter_name;
use crate::study::confounders::Confounder;
use crate::study::design::listed;
use crate::study::file::{Compare, Statistic};
use crate::study::lab::option_of;
use crate::study::options::Known;
use crate::study::why::{is_negligible, threshold_of};

/// The metrics in which a winner may pay for its gain. Lower is better in all of them.
const PRICES: [&str; 6] = [
    "wait_s.max",
    "completion_time_s.mean",
    "lost_work_core_hours",
    "cpu_unserved",
    "memory_shortage_share",
    "machine_exposure",
];

/// A price is worth a mention from this ratio to the baseline on. Our choice.
const PRICE_RATIO_MIN: f64 = 1.5;

impl Check<'_> {
    pub(super) fn confounders(&self) -> Vec<Caution> {
        let study = self.results.study;
        let has_preempted = self.finished.iter().any(|&configuration| {
            ["preemptions", "preempted_count"]
                .iter()
                .any(|metric| self.mean(configuration, metric) > Some(0.0))
        });
        let mut cautions = Vec::new();
        for confounder in &study.confounders {
            let difference =
                confounder.description(|configurations| study.design.describe(configurations));
            // A rule of preemption is a part of its scheduler, and matters only where it was used.
            if confounder.option == "preemption" && !has_preempted {
                continue;
            }
            cautions.push(
                if confounder.is_accepted
                    || confounder.option == "preemption"
                    || !self.separates_from_baseline(confounder)
                    || !Known::of(study.study.run).has(&confounder.option)
                {
                    Caution::note(format!("the runs also differ in {difference}"))
                } else {
                    Caution::warning(format!(
                        "the runs also differ in {difference}; to leave that out, {}",
                        confounder.cure()
                    ))
                },
            );
        }
        cautions
    }

    /// Whether a configuration and its baseline differ in a setting. Otherwise only a figure may compare across it.
    fn separates_from_baseline(&self, confounder: &Confounder) -> bool {
        let value = |configuration: usize| {
            confounder.values.values().position(|having| having.contains(&configuration))
        };
        let design = &self.results.study.design;
        (0..design.configurations.len()).any(|own| {
            value(own)
                .zip(design.baseline(own).and_then(value))
                .is_some_and(|(own, base)| own != base)
        })
    }

    /// Finds the factors whose levels all have the same results. `traps` covers the parameters of custom policies.
    pub(super) fn without_effect(&self) -> Option<Caution> {
        let design = &self.results.study.design;
        let values = |configuration: usize| {
            Vec::from_iter(
                self.numbers.iter().map(|metric| self.results.values(configuration, metric, None)),
            )
        };
        let has_no_effect = |&factor: &usize| {
            let mut pairs = self
                .finished
                .iter()
                .filter_map(|&own| {
                    let mut levels = design.configurations[own].clone();
                    levels[factor] = levels[factor].checked_sub(1)?;
                    design
                        .configurations
                        .binary_search(&levels)
                        .ok()
                        .map(|previous| [own, previous])
                })
                .peekable();
            parameter_name(&design.factors[factor].name).is_none()
                && pairs.peek().is_some()
                && pairs.all(|[own, previous]| values(own) == values(previous))
        };
        let factors =
            (0..design.factors.len()).filter(|_| !self.numbers.is_empty()).filter(has_no_effect);
        let names: Vec<String> =
            factors.map(|factor| format!("`{}`", design.factors[factor].name)).collect();
        (!names.is_empty()).then(|| {
            Caution::warning(format!(
                "all levels of {} have the same results; check that the workload and the metrics can tell them apart",
                listed(names)
            ))
        })
    }

    /// Finds configurations that preempt far more than their baseline, although that costs them nothing.
    pub(super) fn free_preemption(&self) -> Option<Caution> {
        let study = self.results.study;
        let preempts_freely = |own: usize, other: usize| {
            let [own_count, other_count] =
                [own, other].map(|side| self.mean(side, "preemptions").unwrap_or(0.0));
            let has_cost = study.requests[own]
                .arguments
                .iter()
                .any(|argument| option_of(argument) == "preemption-cost");
            own_count > 2.0 * other_count + threshold_of("preemptions")
                && !has_cost
                && self.mean(own, "lost_work_core_hours") == Some(0.0)
        };
        let pairs = self.compared().filter_map(|own| Some([own, study.design.baseline(own)?]));
        let pairs = pairs.flat_map(|[own, base]| [[own, base], [base, own]]);
        let preempting: BTreeSet<usize> =
            pairs.filter(|&[own, other]| preempts_freely(own, other)).map(|[own, _]| own).collect();
        (!preempting.is_empty()).then(|| {
            Caution::note(format!(
                "{}far more tasks are preempted than in the compared runs, which costs nothing here, and `wait_s` ends at a \
                 task's first start; set `preemption-cost` or `after-eviction: restart`, and show `completion_time_s.mean`",
                self.scope(&preempting)
            ))
        })
    }

    /// Finds winners that are significantly worse than their rival in a metric that the study does not show.
    pub(super) fn hidden_prices(&self) -> Option<Caution> {
        let study = self.results.study;
        let mut prices = Vec::new();
        for own in self.compared() {
            let base = study.design.baseline(own)?;
            // Returns the side with the significantly lower value, and then the other.
            let by_value = |metric: &str| {
                let differences = self.results.sample(own, metric, Some(Compare::Difference));
                let mean = differences
                    .statistic(Statistic::Mean)
                    .filter(|_| differences.excludes_zero())?;
                (!is_negligible(mean.abs(), threshold_of(metric))).then_some(if mean < 0.0 {
                    [own, base]
                } else {
                    [base, own]
                })
            };
            let winner_in = |metric: &String| {
                Some(by_value(metric)?[usize::from(study.better(metric)? == Better::Higher)])
            };
            let winners = distinct(self.numbers.iter().filter_map(winner_in));
            // A study in which each side wins something shows a trade-off already.
            let [winner] = winners[..] else { continue };
            for price in
                PRICES.into_iter().filter(|price| !self.shown.iter().any(|shown| shown == price))
            {
                let Some([rival, _]) = by_value(price).filter(|&[_, higher]| higher == winner)
                else {
                    continue;
                };
                let [of_winner, of_rival] =
                    [winner, rival].map(|side| self.mean(side, price).unwrap_or(0.0));
                if of_winner >= PRICE_RATIO_MIN * of_rival {
                    let [winner, rival] =
                        [winner, rival].map(|side| study.design.describe(&BTreeSet::from([side])));
                    let unit = study.quantity(price).ok()?.unit;
                    prices.push(format!(
                        "{winner} is ahead of {rival} but worse in `{price}` ({} against {})",
                        amount(of_winner, unit),
                        amount(of_rival, unit)
                    ));
                }
            }
        }
        (!prices.is_empty())
            .then(|| Caution::note(format!("{}; show that price too", listed(prices))))
    }
}
