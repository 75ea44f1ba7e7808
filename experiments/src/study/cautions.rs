//! What a reader has to know before the first result of a study: the warnings of its runs, the settings that differ unasked,
//! and the usual mistakes in a design. Each caution appears once, and names its cure.

use std::collections::{BTreeMap, BTreeSet};

use fauxmaster::internal::{Extent, PERCENTILE_COUNT_MIN, Sampling};
use fauxmaster::metrics::{amount, distinct};
use replay::metrics::{METRICS, Unit};
use serde::Serialize;
use warnings::{Spelling, Warning};

use super::design::listed;
use super::file::{Compare, Run, Statistic};
use super::inputs::Input;
use super::lab::{Variation, option_of};
use super::options::Known;
use super::results::Results;
use super::store::key_of;
use super::{figure, table, view};
use crate::number::{count, counted};
use crate::replay::verdict::QUEUED_S_MIN;
use crate::report::LINES_MAX;

/// Fewer seeds cannot show that one side wins more often than by chance.
const SEED_COUNT_MIN: usize = 5;

/// From this many differences on, one of them is expected to be significant by chance.
const MANY_DIFFERENCES: usize = 20;

/// The start of a replay matters if the mean job runs for more than this share of the arrivals. Our choice.
const START_SHARE_MAX: f64 = 0.01;

/// A cell is overloaded if the mean job waits for more than this share of the arrivals. An offered load of 1.2 gets there.
const WAIT_SHARE_MAX: f64 = 0.1;

/// A warm-up is too long if it takes more than this share of the arrivals. Our choice.
const WARM_UP_SHARE_MAX: f64 = 0.75;

/// An offered load that is missed by less than this share is worth only a note. Our choice.
const LOAD_ERROR_MAX: f64 = 0.05;

/// A sentence above the results, without its full stop.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Caution {
    /// Whether the results may be wrong because of it. Otherwise it only limits what they show.
    is_warning: bool,
    text: String,
}

impl Caution {
    const fn warning(text: String) -> Self {
        Self { is_warning: true, text }
    }

    const fn note(text: String) -> Self {
        Self { is_warning: false, text }
    }

    /// Returns the line for a terminal. `prefix` names the study if there are several.
    pub(super) fn line(&self, prefix: &str) -> String {
        let kind = if self.is_warning { "warning" } else { "note" };
        format!("{kind}: {prefix}{}\n", self.text.replace(char::is_control, " "))
    }
}

/// Returns the cautions of a study, with the warnings first.
pub(super) fn of(results: &Results<'_>, inputs: &[Input]) -> Vec<Caution> {
    let named = results.study.named_metrics();
    let has_defaults =
        results.study.study.figures.is_none() || results.study.study.tables.is_none();
    let of_defaults = view::main(results.study).into_iter().filter(|_| has_defaults);
    let shown = distinct(named.into_iter().chain(of_defaults));
    let check = Check {
        results,
        inputs,
        numbers: shown.iter().filter(|metric| results.has(metric)).cloned().collect(),
        shown,
        finished: (0..results.study.requests.len()).filter(|&own| results.is_whole(own)).collect(),
    };

    let mut cautions = check.of_runs();
    cautions.extend(check.confounders());
    let of_design = [
        Check::resized,
        Check::idle,
        Check::overloaded,
        Check::cold,
        Check::mostly_warm_up,
        Check::without_effect,
        Check::seeds,
        Check::sweeps,
        Check::many,
    ];
    cautions.extend(of_design.into_iter().filter_map(|find| find(&check)));
    cautions.sort_by_key(|caution| !caution.is_warning);
    cautions
}

struct Check<'a> {
    results: &'a Results<'a>,
    /// The files that the options name.
    inputs: &'a [Input],
    /// The metrics that the study shows, and those of them that are single numbers.
    shown: Vec<String>,
    numbers: Vec<String>,
    /// The configurations that have all their runs.
    finished: Vec<usize>,
}

/// The warnings of several runs about one matter.
struct Matter {
    key: String,
    warnings: Vec<Warning>,
    configurations: BTreeSet<usize>,
}

impl Check<'_> {
    /// Names the configurations to which a caution applies, unless these are all.
    fn scope(&self, configurations: &BTreeSet<usize>) -> String {
        if self.finished.iter().all(|configuration| configurations.contains(configuration)) {
            return String::new();
        }
        format!("with {}, ", self.results.study.design.describe(configurations))
    }

    fn those(&self, is_chosen: impl Fn(usize) -> bool) -> Option<BTreeSet<usize>> {
        let chosen: BTreeSet<usize> =
            self.finished.iter().copied().filter(|&own| is_chosen(own)).collect();
        (!chosen.is_empty()).then_some(chosen)
    }

    fn mean(&self, configuration: usize, metric: &str) -> Option<f64> {
        self.results.sample(configuration, metric, None).statistic(Statistic::Mean)
    }

    fn extent(&self, configuration: usize) -> Option<Extent> {
        self.results.records(configuration).next()?.header().extent
    }

    /// Returns the warnings of all runs. [`super::traps`] has those about custom policies.
    fn of_runs(&self) -> Vec<Caution> {
        let mut matters: Vec<Matter> = Vec::new();
        for configuration in 0..self.results.study.requests.len() {
            let warnings =
                self.results.records(configuration).flat_map(|record| record.header().warnings());
            for warning in warnings.filter(|warning| !warning.is_about_custom_policy()) {
                let key = warning.matter();
                let position =
                    matters.iter().position(|matter| matter.key == key).unwrap_or_else(|| {
                        matters.push(Matter {
                            key,
                            warnings: Vec::new(),
                            configurations: BTreeSet::new(),
                        });
                        matters.len() - 1
                    });
                matters[position].warnings.push(warning);
                matters[position].configurations.insert(configuration);
            }
        }

        let caution = |Matter { warnings, configurations, .. }: &Matter| {
            let scope =
                if warnings[0].is_oracle() { String::new() } else { self.scope(configurations) };
            let cure = self
                .cure(&warnings[0], configurations)
                .map_or(String::new(), |cure| format!("; {cure}"));
            let is_slight = |warning: &Warning| matches!(warning, Warning::OfferedLoadMissed { load, wanted } if (load / wanted - 1.0).abs() < LOAD_ERROR_MAX);
            let new = if warnings.iter().all(is_slight) { Caution::note } else { Caution::warning };
            new(format!("{scope}{}{cure}", Warning::merged(warnings, Spelling::Study)))
        };
        let mut cautions: Vec<Caution> = matters.iter().take(LINES_MAX).map(caution).collect();
        if matters.len() > LINES_MAX {
            let others = counted(matters.len() - LINES_MAX, "more warning");
            cautions
                .push(Caution::warning(format!("the files in the subfolder `runs` have {others}")));
        }
        cautions
    }

    /// Returns the cure of a warning whose own sentence has none.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "most sentences name their cure, or only state a fact"
    )]
    fn cure(&self, warning: &Warning, configurations: &BTreeSet<usize>) -> Option<String> {
        let cure = match warning {
            Warning::LongTail { .. } => return Some(self.cure_of_tail(configurations)),
            Warning::Overload { .. } => {
                "to compare placement, lower `offered-load` or add machines"
            }
            Warning::UnplaceableTasks { .. } | Warning::TasksBeyondMarket => {
                "add larger machines, or remove these jobs from the trace"
            }
            Warning::TasksLeftWaiting { can_drain: false, .. } => {
                "check that the cell can ever hold these tasks"
            }
            Warning::TasksNeverArrived { .. } => "add `drain: true`, or replay for longer",
            Warning::OfferedLoadMissed { .. } => {
                "use a trace with more machines, so that one machine matters less"
            }
            Warning::DecidingTask { .. } | Warning::SearchExhausted { .. } => {
                "raise the share in `fewest-machines`"
            }
            Warning::TypeExhausted { .. } => "raise it, unless that limit is intended",
            Warning::DemandAssumed { .. } | Warning::TasksWithoutUsage { .. } => {
                "give the measured usage in `usage`"
            }
            Warning::Oracle { .. } | Warning::QueueOracle { .. } => {
                "take the results as a bound, which no real scheduler reaches"
            }
            _ => return None,
        };
        Some(cure.to_owned())
    }

    fn cure_of_tail(&self, configurations: &BTreeSet<usize>) -> String {
        let extents: Vec<Extent> =
            configurations.iter().filter_map(|&own| self.extent(own)).collect();
        if extents.iter().any(|extent| extent.arrivals_s == 0.0) {
            return "nothing arrives after the warm-up, so compare waits or `makespan_s` instead of averages".to_owned();
        }
        let option = if self.results.study.study.version.is_first() {
            "`version: 2`"
        } else {
            "`average-until: arrivals`"
        };
        let end_s = extents.iter().map(|extent| extent.arrivals_end_s).reduce(f64::max);
        let until = end_s.map_or(String::new(), |end_s| {
            let (unit_s, unit) = if end_s >= 36_000.0 { (3600.0, "h") } else { (1.0, "s") };
            format!(", or stop the replay there with `until: {}{unit}`", (end_s / unit_s).ceil())
        });
        format!("end the averages with the arrivals by {option}{until}")
    }

    fn confounders(&self) -> Vec<Caution> {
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
            cautions.push(if confounder.option == "preemption" && !has_preempted {
                Caution::note(format!(
                    "no task was preempted, but the runs also differ in {difference}"
                ))
            } else if confounder.is_accepted || !Known::of(study.study.run).has(&confounder.option)
            {
                Caution::note(format!("the runs also differ in {difference}"))
            } else {
                Caution::warning(format!(
                    "the runs also differ in {difference}; to leave that out, {}",
                    confounder.cure()
                ))
            });
        }
        cautions
    }

    /// Finds runs of one workload at one offered load that have got different machines or arrivals to reach that load.
    fn resized(&self) -> Option<Caution> {
        const ASKED: [&str; 6] = ["offered-load", "trace", "from", "for", "until", "load"];
        let study = self.results.study;
        let mut groups: BTreeMap<Vec<&String>, Vec<(usize, Extent)>> = BTreeMap::new();
        for &configuration in &self.finished {
            let arguments = &study.requests[configuration].arguments;
            if arguments.iter().any(|argument| option_of(argument) == "offered-load") {
                let asked =
                    arguments.iter().filter(|argument| ASKED.contains(&option_of(argument)));
                groups
                    .entry(asked.collect())
                    .or_default()
                    .extend(self.extent(configuration).map(|own| (configuration, own)));
            }
        }

        let differing = |describe: fn(&Extent) -> String| {
            groups.values().find_map(|group| {
                let values = distinct(group.iter().map(|(_, extent)| describe(extent)));
                let named = values.iter().map(|value| {
                    let having = group.iter().filter(|(_, extent)| describe(extent) == *value);
                    format!(
                        "{value} for {}",
                        study.design.describe(&having.map(|(own, _)| *own).collect())
                    )
                });
                (values.len() > 1).then(|| listed(named.collect()))
            })
        };
        let difference = differing(|extent| {
            format!("arrivals until {}", amount(extent.arrivals_end_s, Unit::Seconds))
        })
        .or_else(|| differing(|extent| counted(extent.machine_count, "machine")))?;
        Some(Caution::warning(format!(
            "`offered-load` adjusts each run by itself, so the runs also differ, with {difference}; to give all runs the \
             same jobs and machines, leave that option out"
        )))
    }

    /// Finds a warm-up that leaves little of the trace.
    fn mostly_warm_up(&self) -> Option<Caution> {
        let is_short = |extent: Extent| {
            extent.arrivals_s > 0.0
                && extent.warm_up_s > WARM_UP_SHARE_MAX * (extent.warm_up_s + extent.arrivals_s)
        };
        let short = self.those(|configuration| self.extent(configuration).is_some_and(is_short))?;
        let Extent { warm_up_s, arrivals_s, .. } = self.extent(*short.first()?)?;
        Some(Caution::warning(format!(
            "{}the warm-up takes {}, and only the arrivals of the last {} count; shorten `warm-up`, or use more of the trace",
            self.scope(&short),
            amount(warm_up_s, Unit::Seconds),
            amount(arrivals_s, Unit::Seconds)
        )))
    }

    /// Finds runs in which nothing has to wait. That is a mistake only if the study is about waiting.
    fn idle(&self) -> Option<Caution> {
        let is_about_waiting = |metric: &String| {
            ["wait", "slowdown", "delay", "completion"].iter().any(|part| metric.contains(part))
        };
        let is_idle = |&configuration: &usize| {
            let waits = self.results.sample(configuration, "wait_s.max", None).values;
            !waits.is_empty() && waits.iter().all(|&wait_s| wait_s <= QUEUED_S_MIN)
        };
        let text = "no job ever queued, so waits cannot tell schedulers apart: check the cluster, or raise the load with `offered-load`";
        let new =
            if self.shown.iter().any(is_about_waiting) { Caution::warning } else { Caution::note };
        (!self.finished.is_empty() && self.finished.iter().all(is_idle))
            .then(|| new(text.to_owned()))
    }

    /// Finds queues that grow for as long as jobs arrive. The runs' own warning needs `offered-load`, and spares job logs.
    fn overloaded(&self) -> Option<Caution> {
        let overloaded = self.those(|configuration| {
            let has_warned = self
                .results
                .records(configuration)
                .flat_map(|record| record.header().warnings())
                .any(|warning| matches!(warning, Warning::Overload { .. }));
            let arrivals_s = self
                .extent(configuration)
                .map_or(0.0, |extent| extent.warm_up_s + extent.arrivals_s);
            let limit_s = (WAIT_SHARE_MAX * arrivals_s).max(QUEUED_S_MIN);
            !has_warned
                && arrivals_s > 0.0
                && self.mean(configuration, "wait_s.mean") > Some(limit_s)
        })?;
        Some(Caution::warning(format!(
            "{}the mean wait is more than a tenth of the time in which jobs arrive, so the waits may depend on the \
             length of the trace; if the queue is overloaded, lower `offered-load` or add machines",
            self.scope(&overloaded)
        )))
    }

    /// Finds replays whose metrics depend on their start.
    fn cold(&self) -> Option<Caution> {
        let run_time_s = |configuration| {
            Some(
                self.mean(configuration, "completion_time_s.mean")?
                    - self.mean(configuration, "wait_s.mean")?,
            )
        };
        let cold = self.those(|configuration| {
            self.extent(configuration).is_some_and(|extent| {
                let matters = run_time_s(configuration)
                    .is_none_or(|run_s| run_s > START_SHARE_MAX * extent.arrivals_s);
                extent.warm_up_s == 0.0 && !extent.begins_warm && extent.arrivals_s > 0.0 && matters
            })
        })?;
        let first = *cold.first()?;
        let extent = self.extent(first)?;
        let arrivals = amount(extent.arrivals_s, Unit::Seconds);
        let scope = self.scope(&cold);

        let is_average = |name: &String| {
            METRICS.iter().any(|metric| metric.key == key_of(name) && metric.is_average_over_time())
        };
        let is_burst = run_time_s(first).is_some_and(|run_s| run_s > extent.arrivals_s);
        Some(Caution::warning(
            if is_burst && extent.ends_averages && self.shown.iter().any(is_average) {
                format!(
                    "{scope}there is no warm-up, and the averages over time cover only the {arrivals} in which jobs arrive, which \
                 is less than the mean job runs; use a longer trace, or add `average-until: end`"
                )
            } else {
                format!(
                    "{scope}there is no warm-up, so the metrics include the start of the replay, and jobs arrive for only \
                 {arrivals}; set `warm-up` to a few times the run time of a job"
                )
            },
        ))
    }

    /// Finds the factors whose levels all have the same results. [`super::traps`] covers the parameters of custom policies.
    fn without_effect(&self) -> Option<Caution> {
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
            super::code::parameter_name(&design.factors[factor].name).is_none()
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

    /// Finds seeds that are too few, or that vary too little.
    fn seeds(&self) -> Option<Caution> {
        let study = self.results.study;
        let seed_count = study.design.seeds.len();
        let other_jobs = match study.study.run {
            Run::Replay => {
                "use `${seed}` in the name of a generated trace, or add `resample: true` with `seeds: 40`"
            }
            Run::Pack | Run::Compact => {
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

    /// Returns the configurations that are compared with a baseline.
    fn compared(&self) -> impl Iterator<Item = usize> {
        self.finished.iter().copied().filter(|&own| {
            self.results
                .study
                .design
                .baseline(own)
                .is_some_and(|base| base != own && self.results.is_whole(base))
        })
    }

    /// Finds the differences that have one sign in every seed, although their interval includes 0.
    fn sweeps(&self) -> Option<Caution> {
        let study = self.results.study;
        let mut sweeps = Vec::new();
        let mut is_bootstrap = false;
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
                    is_bootstrap |= study.sampling(configuration) == Sampling::Bootstrap;
                }
            }
        }
        let needs_resamples = is_bootstrap && study.design.seeds.len() < PERCENTILE_COUNT_MIN;
        let cure = match (study.study.version.is_first(), needs_resamples) {
            (true, true) => {
                "for an interval that respects skew, set `version: 2` and `seeds: 40` or more"
            }
            (true, false) => "for an interval that respects skew, set `version: 2`",
            (false, _) => {
                "so few resamples of one trace may agree by chance, so set `seeds: 40` or more"
            }
        };
        (!sweeps.is_empty()).then(|| {
            Caution::note(format!("{}, although the interval includes 0; {cure}", listed(sweeps)))
        })
    }

    fn many(&self) -> Option<Caution> {
        let study = self.results.study;
        let of_tables =
            table::all(study).ok()?.iter().map(table::Layout::difference_count).sum::<usize>();
        let of_figures =
            figure::all(study).ok()?.iter().map(figure::Layout::difference_count).sum();
        // A figure often repeats the differences of a table.
        let difference_count = of_tables.max(of_figures);
        (difference_count >= MANY_DIFFERENCES && study.design.seeds.len() > 1).then(|| {
            Caution::note(format!(
                "the study shows {} differences, and chance alone makes one in 20 significant; choose the metric that decides \
                 beforehand, or confirm a finding with other seeds",
                count(difference_count)
            ))
        })
    }
}
