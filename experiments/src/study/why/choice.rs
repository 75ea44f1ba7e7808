//! Chooses the two runs that an explanation compares.

use anyhow::{Context, ensure};
use fauxmaster::metrics::distinct;
use scheduler::Policy;
use warnings::problem;

use super::WhyArgs;
use super::ranking::{Contender, MACHINES, Ranking, Sample, can_be_shown};
use crate::study::file::hint;
use crate::study::plan::Plan;

/// Two runs with the same seed.
pub(super) struct Duel<'p> {
    /// The name of the case; empty if a study has only one.
    pub case: String,
    pub metric: &'p str,
    pub higher_is_better: bool,
    /// The study's own metric, if this duel is about another.
    pub unexplained: Option<&'p str>,
    /// The run that is worse. If the runs tie, it is that of the policy that the user asked about.
    pub loser: Side<'p>,
    pub winner: Side<'p>,
    /// Whether the user asked about the winner.
    pub is_reversed: bool,
    /// The number of seeds that both policies have, and of those in which the loser is worse.
    pub seed_count: usize,
    pub lost_count: usize,
}

#[derive(Clone, Copy)]
pub(super) struct Side<'p> {
    pub name: &'p str,
    pub sample: Sample<'p>,
    /// The value of the metric in this run.
    pub value: f64,
}

/// A policy and its rival in one case.
#[derive(Clone, Copy)]
struct Pairing<'p> {
    ranking: &'p Ranking<'p>,
    policy: &'p Contender<'p>,
    rival: &'p Contender<'p>,
}

impl Contender<'_> {
    /// Whether the user means this contender. A bare level such as `0.5` has the name of its factor before it.
    fn is_named(&self, name: &str) -> bool {
        self.name == name || self.name.rsplit([' ', '=']).next() == Some(name)
    }

    fn is_custom(&self, plan: &Plan) -> bool {
        self.samples.first().and_then(|sample| sample.request.policy()).is_some_and(|name| {
            plan.own_policies.as_ref().is_some_and(|own| own.policies.contains_key(name))
                || Policy::by_name(name).is_ok_and(|policy| policy.is_own())
        })
    }
}

impl<'p> Pairing<'p> {
    /// Pairs a policy with the named rival, or else with the best other one.
    fn new(
        ranking: &'p Ranking<'p>,
        policy: &'p Contender<'p>,
        rival: Option<&str>,
    ) -> Option<Self> {
        let others = ranking.contenders.iter().filter(|other| other.name != policy.name);
        let rivals =
            others.filter(|other| rival.map_or(other.can_win, |name| other.is_named(name)));
        Some(Self { ranking, policy, rival: rivals.min_by(|a, b| a.value.total_cmp(&b.value))? })
    }

    /// Returns how far the policy is behind. The cases of a benchmark differ in size, so machines count as a share.
    fn loss(self) -> f64 {
        let difference = self.policy.value - self.rival.value;
        if self.ranking.metric == MACHINES {
            difference / self.rival.value.abs()
        } else {
            difference
        }
    }

    /// Takes the wanted seed. By default it takes the median among the seeds that agree with the overall result.
    fn duel(self, wanted: &WhyArgs) -> anyhow::Result<Duel<'p>> {
        let metric = self.ranking.metric.as_str();
        let side = |contender: &'p Contender<'p>, seed: u64| {
            let sample = *contender.samples.iter().find(|sample| sample.seed == seed)?;
            Some(Side { name: &contender.name, sample, value: sample.record.number(metric)? })
        };
        let both = |sample: &Sample<'_>| {
            Some([side(self.policy, sample.seed)?, side(self.rival, sample.seed)?])
        };
        let pairs: Vec<[Side<'p>; 2]> = self.policy.samples.iter().filter_map(both).collect();
        let loss = |[own, rival]: &[Side<'_>; 2]| {
            if self.ranking.higher_is_better {
                rival.value - own.value
            } else {
                own.value - rival.value
            }
        };

        let chosen = if let Some(seed) = wanted.seed {
            let seeds: Vec<String> =
                pairs.iter().map(|[own, _]| own.sample.seed.to_string()).collect();
            let found = pairs.iter().find(|[own, _]| own.sample.seed == seed);
            found.ok_or_else(|| {
                problem!(
                    BadValue,
                    "{--seed}: the case has no seed {seed}, but {seeds}",
                    seeds = seeds.join(", "),
                    seed
                )
            })?
        } else {
            let mut agreeing: Vec<_> =
                pairs.iter().filter(|pair| loss(pair) * self.loss() > 0.0).collect();
            agreeing.sort_by(|a, b| loss(a).abs().total_cmp(&loss(b).abs()));
            agreeing
                .get(agreeing.len() / 2)
                .copied()
                .or(pairs.first())
                .with_context(|| format!("no seed has `{metric}` for both policies"))?
        };

        let is_reversed = loss(chosen) < 0.0;
        let is_lost =
            |pair: &&[Side<'_>; 2]| if is_reversed { loss(pair) < 0.0 } else { loss(pair) > 0.0 };
        let [own, rival] = *chosen;
        Ok(Duel {
            case: self.ranking.case.join(", "),
            metric,
            higher_is_better: self.ranking.higher_is_better,
            unexplained: self.ranking.unexplained.as_deref(),
            loser: if is_reversed { rival } else { own },
            winner: if is_reversed { own } else { rival },
            is_reversed,
            seed_count: pairs.len(),
            lost_count: pairs.iter().filter(is_lost).count(),
        })
    }
}

/// Returns the clearest loss. Different metrics cannot be compared, so only the first metric with a lost case counts.
fn clearest<'p>(pairings: &[Pairing<'p>]) -> Option<Pairing<'p>> {
    let first = pairings.iter().find(|pairing| pairing.policy.has_lost).or(pairings.first())?;
    let alike = pairings.iter().filter(|pairing| {
        pairing.ranking.metric == first.ranking.metric
            && pairing.policy.has_lost == first.policy.has_lost
    });
    alike.rev().copied().max_by(|a, b| a.loss().total_cmp(&b.loss()))
}

/// Returns the clearest loss among those that the options allow.
pub(super) fn wanted_duel<'p>(
    plan: &Plan,
    rankings: &'p [Ranking<'p>],
    wanted: &WhyArgs,
) -> anyhow::Result<Duel<'p>> {
    ensure!(!rankings.is_empty(), "no case has all its runs: finish the study first");
    let mut rankings: Vec<&Ranking<'_>> = rankings.iter().collect();
    for part in &wanted.case {
        let known = distinct(rankings.iter().flat_map(|ranking| &ranking.case).map(String::as_str));
        ensure!(
            !known.is_empty(),
            problem!(UnfitTrace, "{--case}: the study has only one case, so leave the option out")
        );
        rankings.retain(|ranking| ranking.case.iter().any(|own| is_same_case(own, part)));
        ensure!(
            !rankings.is_empty(),
            problem!(
                BadValue,
                "{--case}: there is no finished case `{part}`; {hint}",
                hint = hint(part, known),
                part
            )
        );
    }
    let contenders = || rankings.iter().flat_map(|ranking| &ranking.contenders);
    for (option, name) in [("policy", &wanted.policy), ("against", &wanted.against)] {
        if let Some(name) = name {
            let known = distinct(contenders().map(|contender| contender.name.as_str()));
            ensure!(
                contenders().any(|contender| contender.is_named(name)),
                problem!(
                    BadValue,
                    "{option:--}: `{name}` has no finished runs here; {hint}",
                    option,
                    name,
                    hint = hint(name, known)
                )
            );
        }
    }

    let mut pairings = Vec::new();
    for ranking in rankings {
        let is_wanted = |contender: &&Contender<'_>| {
            wanted.policy.as_ref().map_or(
                !contender.is_variant
                    && contender.samples.iter().all(|sample| can_be_shown(sample.request)),
                |name| contender.is_named(name),
            )
        };
        pairings.extend(
            ranking
                .contenders
                .iter()
                .filter(is_wanted)
                .filter_map(|policy| Pairing::new(ranking, policy, wanted.against.as_deref())),
        );
    }
    if pairings.iter().any(|pairing| pairing.policy.is_custom(plan)) {
        pairings.retain(|pairing| pairing.policy.is_custom(plan));
    }
    clearest(&pairings)
        .ok_or_else(|| problem!(
            UnfitTrace,
            "no case has two policies whose runs have all finished, other than recorded schedules and runs with \
             {--transform}"
        ))?
        .duel(wanted)
}

/// Whether two parts of a case's name are equal, where `offered_load=1.0` equals `offered-load=1`.
fn is_same_case(own: &str, wanted: &str) -> bool {
    let (Some((own_factor, own_level)), Some((factor, level))) =
        (own.split_once('='), wanted.split_once('='))
    else {
        return own == wanted;
    };
    let is_same_number = own_level.parse::<f64>().is_ok_and(|number| level.parse() == Ok(number));
    own_factor.replace('_', "-") == factor.replace('_', "-")
        && (own_level == level || is_same_number)
}

/// Returns a duel for each case of a benchmark that a custom policy loses or, if there is none, the first policy.
pub(super) fn lost_duels<'p>(plan: &Plan, rankings: &'p [Ranking<'p>]) -> Vec<Duel<'p>> {
    let contenders = || {
        rankings
            .iter()
            .flat_map(|ranking| &ranking.contenders)
            .filter(|contender| !contender.is_variant)
    };
    let mut names = distinct(
        contenders().filter(|contender| contender.is_custom(plan)).map(|contender| &contender.name),
    );
    if names.is_empty() {
        names.extend(contenders().next().map(|first| &first.name));
    }

    let mut duels = Vec::new();
    for name in names {
        let lost = |ranking: &'p Ranking<'p>| {
            let policy = ranking
                .contenders
                .iter()
                .find(|contender| contender.name == *name && contender.has_lost)?;
            Pairing::new(ranking, policy, None)
        };
        for of_case in rankings.chunk_by(|a, b| a.case.first() == b.case.first()) {
            let pairings: Vec<_> = of_case.iter().filter_map(lost).collect();
            duels.extend(
                clearest(&pairings).and_then(|pairing| pairing.duel(&WhyArgs::default()).ok()),
            );
        }
    }
    duels
}
