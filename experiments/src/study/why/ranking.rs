//! The cases of a benchmark or a study, each with the runs of all policies.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use fauxmaster::measure::main_metrics;
use fauxmaster::measure::names::Better;
use fauxmaster::metrics::distinct;
use replay::Scenario;
use replay::metrics::METRICS;
use warnings::problem;

use super::WhyArgs;
use crate::study::code::parameter_name;
use crate::study::file::{Statistic, hint};
use crate::study::lab::Request;
use crate::study::plan::{Plan, Planned};
use crate::study::results::{Records, Results};
use crate::study::store::{Record, key_of};

pub(super) const MACHINES: &str = "machines";

/// The metrics that get worse when more tasks wait.
const OF_WAITING: [&str; 15] = [
    MACHINES,
    "delay_share",
    "delay_core_hours",
    "delay_gpu_hours",
    "wait_s",
    "completion_time_s",
    "large_task_wait_s",
    "bounded_slowdown",
    "task_hours_waited",
    "cpu_waiting",
    "ram_waiting",
    "gpu_waiting",
    "demand_waiting",
    "pending_count",
    "pending_by_band",
];

/// The metrics that follow from where tasks are.
const OF_PACKING: [&str; 9] = [
    "stranded_cpu",
    "stranded_memory",
    "stranded_gpu",
    "stranding",
    "fragmentation",
    "empty_machines",
    "machines_empty",
    "nodes_in_use",
    "peak_nodes_in_use",
];

pub(super) fn measures_packing(metric: &str) -> bool {
    OF_PACKING.contains(&key_of(metric))
}

pub(super) fn measures_waiting(metric: &str) -> bool {
    OF_WAITING.contains(&key_of(metric))
}

/// Returns the smallest difference in a metric that matters; 0 for a metric of the user's.
pub(in crate::study) fn threshold_of(metric: &str) -> f64 {
    METRICS.iter().find(|known| known.key == key_of(metric)).map_or(0.0, |known| known.negligible)
}

/// Whether a difference between two means is below a threshold, apart from rounding errors.
pub(in crate::study) fn is_negligible(difference: f64, threshold: f64) -> bool {
    difference <= threshold * (1.0 - 1e-9)
}

/// All policies in one case, by one metric.
pub(in crate::study) struct Ranking<'p> {
    /// The parts of the case's name, such as `gpu` or `offered-load=0.9`.
    pub case: Vec<String>,
    pub metric: String,
    pub higher_is_better: bool,
    /// The study's own metric, if the ranking uses another because nothing says in which direction that one improves.
    pub unexplained: Option<String>,
    pub contenders: Vec<Contender<'p>>,
}

impl Ranking<'_> {
    /// Takes back each loss by less than the metric's threshold, which no page could explain.
    pub(in crate::study) fn forgive_negligible_losses(&mut self) {
        let winners = self.contenders.iter().filter(|contender| contender.can_win);
        let Some(best) = winners.map(|contender| contender.value).reduce(f64::min) else { return };
        let threshold = threshold_of(&self.metric);
        for contender in &mut self.contenders {
            contender.has_lost &= !is_negligible(contender.value - best, threshold);
        }
    }
}

/// A policy in one case.
pub(in crate::study) struct Contender<'p> {
    pub name: String,
    /// The value that ranks the policy. Lower is better.
    pub value: f64,
    pub can_win: bool,
    /// Whether a scorecard counts the case as lost.
    pub has_lost: bool,
    /// Whether a benchmark has added options or the optimizer to the policy.
    pub is_variant: bool,
    pub samples: Vec<Sample<'p>>,
}

/// A finished run.
#[derive(Clone, Copy)]
pub(in crate::study) struct Sample<'p> {
    pub request: &'p Request,
    pub seed: u64,
    pub record: &'p Record,
}

/// Whether a run certainly has one cell with tasks on its machines. Other runs are explained only if the user names them.
pub(super) fn can_be_shown(request: &Request) -> bool {
    let hides_cell = |argument: &String| {
        argument == "--recorded"
            || argument.strip_prefix("--transform=").is_some_and(|name| name != "none")
    };
    request.policy() != Some(Scenario::RECORDED) && !request.arguments.iter().any(hides_cell)
}

/// Returns the rankings of a folder, by the wanted metric.
pub(super) fn all<'p>(
    plan: &'p Plan,
    records: &'p Records,
    wanted: &WhyArgs,
) -> anyhow::Result<Vec<Ranking<'p>>> {
    let Some(benchmark) = &plan.benchmark else {
        // In a folder with several studies, not all need to have the factor and the metric.
        let (fitting, others): (Vec<_>, Vec<_>) = plan
            .studies
            .iter()
            .map(|study| of_study(study, records, wanted))
            .partition(Result::is_ok);
        let results = if fitting.is_empty() { others } else { fitting };
        return Ok(results
            .into_iter()
            .collect::<anyhow::Result<Vec<_>>>()?
            .into_iter()
            .flatten()
            .collect());
    };

    ensure!(
        wanted.factor.is_none() && !wanted.higher_is_better,
        problem!(
            Conflict,
            "{--factor} and {--higher-is-better} apply to a study, not to a benchmark"
        )
    );
    let mut rankings = benchmark.rankings(&plan.studies, records);
    if let Some(metric) = &wanted.metric {
        let known = distinct(rankings.iter().map(|ranking| ranking.metric.as_str()));
        ensure!(
            known.contains(&metric.as_str()),
            problem!(
                BadValue,
                "{--metric}: the benchmark does not rank by `{metric}`; {hint}",
                hint = hint(metric, known),
                metric
            )
        );
        rankings.retain(|ranking| ranking.metric == *metric);
    }
    Ok(rankings)
}

/// Returns a ranking for each combination of the factors that are not compared.
fn of_study<'p>(
    study: &'p Planned,
    records: &'p Records,
    wanted: &WhyArgs,
) -> anyhow::Result<Vec<Ranking<'p>>> {
    let results = Results::new(study, records);
    let design = &study.design;
    let compared = compared_factor(study, wanted.factor.as_deref())?;
    let Deciding { metric, higher_is_better, unexplained } = deciding_metric(&results, wanted)?;

    let mut rankings: BTreeMap<Vec<usize>, Ranking<'p>> = BTreeMap::new();
    for (configuration, request) in study.requests.iter().enumerate() {
        let mean = results.sample(configuration, &metric, None).statistic(Statistic::Mean);
        let Some(mean) = mean.filter(|_| results.is_whole(configuration)) else { continue };

        let others = (0..design.factors.len()).filter(|&factor| factor != compared);
        let levels =
            others.clone().map(|factor| design.configurations[configuration][factor]).collect();
        let named = others.map(|factor| {
            format!("{}={}", design.factors[factor].name, design.level(configuration, factor))
        });
        let case =
            study.prefix.strip_suffix('/').map(str::to_owned).into_iter().chain(named).collect();
        let ranking = rankings.entry(levels).or_insert(Ranking {
            case,
            metric: metric.clone(),
            higher_is_better,
            unexplained: unexplained.clone(),
            contenders: Vec::new(),
        });

        let runs = design.seeds.iter().zip(results.records(configuration));
        ranking.contenders.push(Contender {
            name: design.spoken(compared, design.configurations[configuration][compared]),
            value: if higher_is_better { -mean } else { mean },
            can_win: can_be_shown(request),
            has_lost: false,
            is_variant: false,
            samples: runs
                .map(|(&seed, record)| Sample {
                    request: study.request(configuration, seed),
                    seed,
                    record,
                })
                .collect(),
        });
    }
    Ok(rankings.into_values().collect())
}

/// Returns the wanted factor, or else the one that changes the policy, its parameters or the queue, or else the first one.
fn compared_factor(study: &Planned, wanted: Option<&str>) -> anyhow::Result<usize> {
    let design = &study.design;
    let varied =
        (0..design.factors.len()).filter(|&factor| design.factors[factor].levels.len() > 1);
    let name = |factor: usize| design.factors[factor].name.as_str();
    let first = varied
        .clone()
        .next()
        .context("the study varies nothing, so there are no two runs to compare")?;
    if let Some(wanted) = wanted {
        let found = varied
            .clone()
            .find(|&factor| name(factor).replace('_', "-") == wanted.replace('_', "-"));
        return found.ok_or_else(|| {
            problem!(
                BadValue,
                "{--factor}: the study does not vary `{wanted}`; {hint}",
                hint = hint(wanted, varied.map(name)),
                wanted
            )
            .into()
        });
    }

    let changes_policy = |&factor: &usize| {
        let mut by_other_levels = BTreeMap::new();
        design.configurations.iter().zip(&study.requests).any(|(levels, request)| {
            let others = [&levels[..factor], &levels[factor + 1..]];
            *by_other_levels.entry(others).or_insert(request.policy()) != request.policy()
        })
    };
    let changes_scheduler =
        |&factor: &usize| name(factor) == "queue" || parameter_name(name(factor)).is_some();
    Ok(varied
        .clone()
        .find(changes_policy)
        .or_else(|| varied.clone().find(changes_scheduler))
        .unwrap_or(first))
}

/// The metric that decides who wins.
struct Deciding {
    metric: String,
    higher_is_better: bool,
    /// The study's own metric, if it cannot be used.
    unexplained: Option<String>,
}

/// Returns the wanted metric, or else the study's first one whose direction is known, or else one that measures waiting.
fn deciding_metric(results: &Results<'_>, wanted: &WhyArgs) -> anyhow::Result<Deciding> {
    let planned = results.study;
    let is_higher_better = |metric: &str| planned.better(metric) == Some(Better::Higher);
    if let Some(metric) = wanted.metric.clone() {
        ensure!(
            results.has(&metric),
            problem!(
                BadValue,
                "{--metric}: no run has a number `{metric}`; `results.csv` names the metrics",
                metric
            )
        );
        let higher_is_better = wanted.higher_is_better || is_higher_better(&metric);
        return Ok(Deciding { metric, higher_is_better, unexplained: None });
    }

    let own: Vec<String> =
        planned.named_metrics().into_iter().flat_map(|name| results.metrics_of(&name)).collect();
    if wanted.higher_is_better {
        let metric = own.into_iter().next().ok_or_else(|| {
            problem!(
                MissingOption,
                "{--higher-is-better} needs {--metric}, because the study names no metric"
            )
        })?;
        return Ok(Deciding { metric, higher_is_better: true, unexplained: None });
    }
    let usual = [MACHINES].into_iter().chain(planned.suited.iter().map(String::as_str));
    let mut usual = usual.chain(main_metrics(planned.study.run.command()).iter().copied());
    let metric = (own.iter().map(String::as_str).find(|metric| planned.better(metric).is_some()))
        .or_else(|| usual.find(|metric| measures_waiting(metric) && results.has(metric)))
        .ok_or_else(|| {
            problem!(BadValue, "no run measures waiting: name another metric with {--metric}")
        })?;
    Ok(Deciding {
        metric: metric.to_owned(),
        higher_is_better: is_higher_better(metric),
        unexplained: own.first().filter(|first| *first != metric).cloned(),
    })
}
