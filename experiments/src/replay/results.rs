//! Results of the replay experiment, as `results.json` has them.

use cell::Band;
use clap::builder::TypedValueParser;
use fauxmaster::focus::{AGAINST_RECORD, Focus};
use fauxmaster::kube::final_drain::FinalDrain;
use fauxmaster::metered::{Coverage, METERED};
use fauxmaster::metrics::{accounting, distinct};
use fauxmaster::run::queues;
use fauxmaster::stats::{Interval, difference_of};
use replay::metrics::Row;
use replay::{BandReport, Report, Scenario};
use serde::Serialize;
use traces::history::History;
use warnings::{MergedWarnings, Warning};

use super::effects::{self, Conclusion, Effect};
use super::{ReplayRow, ReplayRun, verdict};
use crate::number::rounded;
use crate::trace_facts::Finding;

/// Version of the keys in `results.json`.
pub const REPLAY_RESULTS_VERSION: u32 = 1;

const DECIMALS: i32 = 6;

/// Everything that depends on neither clock nor host.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ReplayResults {
    /// Version of the keys: [`REPLAY_RESULTS_VERSION`].
    pub schema_version: u32,
    /// Facts about the trace.
    pub trace: ReplayTrace,
    /// Number of draws behind the intervals.
    pub draw_count: usize,
    /// Results of each policy with the recorded arrivals, at the highest offered load; last those of
    /// `recorded`, if the flags name it.
    pub rows: Vec<Report>,
    /// Differences between the first policy and each other one.
    pub differences: Vec<Difference>,
    /// How each policy differs from the first, in words.
    pub conclusions: Vec<Conclusion>,
    /// Whether intervals come from independent replications of a model, and not from bootstrap resamples.
    pub is_generated: bool,
    /// The trace's own schedule, if it has one.
    pub recorded: Option<Report>,
    /// Results at each offered load, ascending.
    pub loads: Vec<LoadResults>,
}

/// Results at one offered load.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct LoadResults {
    /// The load that was asked for, or else the measured one.
    pub offered_load: f64,
    /// Results of each policy with the recorded arrivals. `metrics.csv` has their metrics.
    #[serde(skip)]
    pub rows: Vec<Report>,
    /// Each other policy against the first, in every metric.
    pub effects: Vec<Effect>,
    /// For a job log or a GPU cluster: which row does best, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verdict: Option<String>,
    /// For a job log: how far its record bears the replay out, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trust: Option<String>,
    /// For a recorded cluster: what a safe drain leaves at the end of each replay with the recorded arrivals.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) safe_drains: Vec<FinalDrain>,
    #[serde(skip)]
    pub(crate) focus: Focus,
    /// The warnings of each report that is [shown](ReplayResults::shown) with this load. They are unknown for results that a
    /// caller made of bare reports, and for a repetition of results that were stored without codes.
    #[serde(skip)]
    pub(crate) warnings: Option<Vec<Vec<Warning>>>,
}

impl LoadResults {
    fn of(wanted: Option<f64>, rows: &[ReplayRow], is_generated: bool, focus: Focus) -> Self {
        let measured = rows[0].reports[0].offered_load.map(|load| rounded(load.value, 3));
        Self {
            offered_load: wanted.or(measured).unwrap_or_default(),
            rows: rows.iter().map(|row| row.reports[0].clone()).collect(),
            effects: rows[1..]
                .iter()
                .flat_map(|row| effects::effects(&rows[0], row, is_generated))
                .collect(),
            verdict: None,
            trust: None,
            safe_drains: Vec::new(),
            warnings: None,
            focus,
        }
    }

    /// Whether the rows are named after their queues.
    pub(crate) fn is_by_queue(&self) -> bool {
        let is_queue = |it: &Report| {
            queues()
                .possible_values()
                .into_iter()
                .flatten()
                .any(|name| name.get_name() == it.policy)
        };
        self.rows.len() > 1 && self.rows.iter().all(is_queue)
    }

    /// Returns the heading of the column with the names of the rows.
    pub(crate) fn heading(&self) -> &'static str {
        if self.is_by_queue() { "queue" } else { "policy" }
    }

    /// Whether a number is among those that are shown first.
    pub(crate) fn is_main(&self, row: &Row<'_>) -> bool {
        let record = AGAINST_RECORD.into_iter().filter(|_| self.focus != Focus::Placement);
        row.by == "all"
            && self
                .focus
                .main()
                .into_iter()
                .chain(record)
                .any(|it| it == [row.metric.key, row.statistic])
    }

    pub(crate) fn name(&self) -> String {
        self.offered_load.to_string()
    }

    /// States the setting, by policy where they differ.
    pub(crate) fn setting(&self) -> String {
        let of = |what: &dyn Fn(&Report) -> String| match distinct(self.rows.iter().map(what))
            .as_slice()
        {
            [all] => all.clone(),
            _ => self
                .rows
                .iter()
                .map(|it| format!("{} for {}", what(it), it.policy))
                .collect::<Vec<_>>()
                .join(", "),
        };
        let load = |it: &Report| {
            let load = it.offered_load?;
            let peak = load.peak.map(|it| format!("; at its peak {it:.2}")).unwrap_or_default();
            Some(format!("{:.3} ({}{peak})", load.value, load.resource))
        };
        let machines =
            crate::number::counted(self.rows[0].samples[0].sample.machines_up.count, "machine");
        let cell = if self.focus == Focus::Nodes && self.rows[0].offered_load.is_none() {
            format!("Autoscaled from {machines}")
        } else {
            format!("Offered load {} on {machines}", of(&|it| load(it).unwrap_or_default()))
        };
        format!(
            "{cell}; start: {}; queue: {}; accounting: {}.",
            self.rows[0].start,
            match self.is_by_queue() {
                true => "as named".to_owned(),
                false =>
                    of(&|it| format!("{}{}", it.queue, if it.oracle { " (oracle)" } else { "" })),
            },
            of(&accounting)
        )
    }
}

/// Facts about the events that were replayed.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ReplayTrace {
    /// Source of the trace, as in the flags.
    pub source: String,
    /// SHA-256 of the files that were read.
    pub sha256: String,
    /// Number of machines that are ever in the cell.
    pub machine_count: usize,
    /// Number of tasks that ever wait or run.
    pub task_count: usize,
    /// Number of rows that were read.
    pub row_count: u64,
    /// Findings of the trace doctor, one for each kind that occurred.
    pub doctor: Vec<Finding>,
}

impl ReplayTrace {
    /// Collects the facts about a history.
    #[must_use]
    pub fn of(history: &History) -> Self {
        Self {
            source: history.source.clone(),
            sha256: history.sha256.clone(),
            machine_count: if history.cell.kube.is_some() {
                replay::offered_load::machine_count(history)
            } else {
                history.cell.machines.len()
            },
            task_count: usize::try_from(history.totals().task_count).unwrap_or(usize::MAX),
            row_count: history.doctor.row_count(),
            doctor: history.doctor.findings.iter().map(Finding::of).collect(),
        }
    }
}

/// Figure by which policies are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Measure {
    /// Time that all tasks of a band waited, in hours.
    TaskHoursWaited,
    /// Evictions of a band over the time that its tasks ran, in weeks.
    EvictionsPerTaskWeek,
    /// CPU requests of running tasks over capacity, in percent.
    CpuAllocated,
    /// Time that tasks waited, each weighted by its worth, in hours of the mean machine.
    WorthHoursWaited,
}

/// Difference of two policies in a measure, the first minus the second.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Difference {
    /// Name of the first policy.
    pub first: String,
    /// Name of the second policy.
    pub second: String,
    /// The measure.
    pub measure: Measure,
    /// The band; `None` for the whole cell.
    pub band: Option<Band>,
    /// The first policy's value with the recorded arrivals.
    pub first_value: f64,
    /// The second policy's value with the recorded arrivals.
    pub second_value: f64,
    /// Mean difference over the draws; `None` without draws.
    pub mean: Option<f64>,
    /// 95 % confidence interval of the difference; `None` with too few draws.
    pub interval: Option<Interval>,
}

impl ReplayResults {
    /// Derives the results from a run.
    #[must_use]
    pub fn of(run: &ReplayRun, history: &History) -> Self {
        Self::with_focus(run, history, Focus::of(history))
    }

    /// Names the rows that saw true run times, for a note.
    pub(crate) fn oracles(&self) -> Option<String> {
        let rows = self.loads.iter().flat_map(|it| &it.rows).filter(|it| it.oracle);
        let names = distinct(rows.map(|it| it.policy.as_str()));
        (!names.is_empty()).then(|| crate::chart::table::oracles_are(&names.join(", ")))
    }

    pub(crate) fn with_focus(run: &ReplayRun, history: &History, focus: Focus) -> Self {
        let mut differences = Vec::new();
        if let [first, others @ ..] = run.rows.as_slice() {
            for other in others {
                for (measure, band) in measures() {
                    let values = |reports: &[Report]| -> Vec<f64> {
                        reports.iter().map(|report| value(report, measure, band)).collect()
                    };
                    let (ours, theirs) = (values(&first.reports), values(&other.reports));
                    let drawn: Vec<f64> = ours.iter().zip(&theirs).map(|(a, b)| a - b).collect();
                    let difference = (drawn.len() > 1).then(|| difference_of(&drawn[1..]));
                    let interval = if run.is_generated {
                        difference.and_then(|difference| difference.interval)
                    } else {
                        effects::interval(&drawn, false)
                    };
                    let round = |value| rounded(value, DECIMALS);
                    differences.push(Difference {
                        first: first.policy.clone(),
                        second: other.policy.clone(),
                        measure,
                        band,
                        first_value: round(ours[0]),
                        second_value: round(theirs[0]),
                        mean: difference.map(|difference| round(difference.mean)),
                        interval: interval.map(|Interval { low, high }| Interval {
                            low: round(low),
                            high: round(high),
                        }),
                    });
                }
            }
        }
        let mut loads: Vec<_> = run
            .loads
            .iter()
            .map(|(load, rows)| LoadResults::of(*load, rows, run.is_generated, focus))
            .collect();
        let conclusions = if focus == Focus::Placement {
            effects::conclude(&run.rows[0].policy, &loads)
        } else {
            let (measure, is_log) =
                (verdict::decisive(focus, &loads), traces::traits(&history.source).is_job_log);
            for load in &mut loads {
                load.verdict = if focus == Focus::Nodes {
                    Some(super::fewest_nodes::headline(load, run.recorded.as_ref()))
                } else {
                    verdict::headline(load, measure)
                };
                load.trust = is_log.then(|| verdict::trust(load, history, run.recorded.as_ref()));
            }
            verdict::conclude(&run.rows[0].policy, focus, &loads)
        };
        let named = run
            .recorded
            .clone()
            .filter(|_| run.flags.policies.iter().any(|it| it == Scenario::RECORDED));
        Self {
            schema_version: REPLAY_RESULTS_VERSION,
            trace: ReplayTrace { source: run.flags.trace.clone(), ..ReplayTrace::of(history) },
            draw_count: run.flags.seeds,
            rows: run.rows.iter().map(|row| row.reports[0].clone()).chain(named).collect(),
            differences,
            conclusions,
            is_generated: run.is_generated,
            recorded: run.recorded.clone(),
            loads,
        }
    }

    pub(crate) fn highest(&self) -> &LoadResults {
        self.loads.last().expect("there is at least the trace's own load")
    }

    /// Returns the rows of tables and the lines of figures: the policies, and the trace's own scheduler.
    pub(crate) fn shown<'a>(&'a self, load: &'a LoadResults) -> Vec<&'a Report> {
        load.rows.iter().chain(&self.recorded).collect()
    }

    /// Gives each offered load the [drains](LoadResults::safe_drains) of its rows, and adds them to its verdict.
    pub(crate) fn with_drains(mut self, by_load: Vec<Vec<FinalDrain>>) -> Self {
        for (load, drains) in
            self.loads.iter_mut().zip(by_load).filter(|(_, drains)| !drains.is_empty())
        {
            load.safe_drains = drains;
            load.verdict = Some(super::fewest_nodes::headline(load, self.recorded.as_ref()));
        }
        self
    }

    /// Gives each offered load the [warnings](LoadResults::warnings) of its rows.
    pub(crate) fn with_warnings(mut self, by_load: Vec<Vec<Vec<Warning>>>) -> Self {
        for (load, warnings) in self.loads.iter_mut().zip(by_load) {
            load.warnings = Some(warnings);
        }
        self
    }

    /// Returns the results as `results.json` has them: with the codes of the warnings in `rows` and `recorded`.
    pub(crate) fn for_json(&self) -> impl Serialize {
        #[derive(Serialize)]
        struct OfRow<'a> {
            row: &'a str,
            #[serde(flatten)]
            warning: &'a Warning,
        }

        #[derive(Serialize)]
        struct WithCodes<'a> {
            #[serde(flatten)]
            results: &'a ReplayResults,
            #[serde(skip_serializing_if = "Option::is_none")]
            warning_codes: Option<Vec<OfRow<'a>>>,
        }

        let warning_codes = self.loads.last().and_then(|load| {
            let rows = self.shown(load).into_iter().zip(load.warnings.as_ref()?);
            let of_rows = rows.flat_map(|(row, warnings)| {
                warnings.iter().map(|warning| OfRow { row: &row.policy, warning })
            });
            Some(of_rows.collect())
        });
        WithCodes { results: self, warning_codes }
    }

    /// Returns the warnings of all policies, with the recorded arrivals.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let mut merged = MergedWarnings::default();
        for (position, load) in self.loads.iter().enumerate() {
            let at_load =
                if self.loads.len() > 1 { format!(" at {}", load.name()) } else { String::new() };
            let shows_record = position + 1 == self.loads.len() && load.trust.is_some();
            let rows = load.rows.iter().chain(self.recorded.iter().filter(|_| shows_record));
            for (row, warnings) in rows.zip(load.warnings.iter().flatten()) {
                merged.add(&format!("{}{at_load}", row.policy), warnings);
            }
        }

        // Only a replay on a fixed set of machines has an offered load.
        let coverage = |row: &Report| {
            let is_metered = METERED.iter().any(|key| row.metrics.value(key).is_some());
            (is_metered && row.offered_load.is_some()).then(|| Coverage::of(row))
        };
        let pairs = self.loads.iter().flat_map(|load| {
            load.rows.iter().filter_map(|row| Some([coverage(&load.rows[0])?, coverage(row)?]))
        });
        Coverage::warning(&pairs.collect::<Vec<_>>()).into_iter().chain(merged.lines()).collect()
    }
}

/// Lists what policies are compared by. Monitoring is left out: its tasks are tied to machines.
fn measures() -> impl Iterator<Item = (Measure, Option<Band>)> {
    let bands = [Band::Production, Band::Batch, Band::Free];
    let by_band =
        [Measure::TaskHoursWaited, Measure::WorthHoursWaited, Measure::EvictionsPerTaskWeek];
    let by_band =
        by_band.into_iter().flat_map(move |measure| bands.map(|band| (measure, Some(band))));
    by_band.chain([(Measure::WorthHoursWaited, None), (Measure::CpuAllocated, None)])
}

fn value(report: &Report, measure: Measure, band: Option<Band>) -> f64 {
    let of_band = |of: fn(&BandReport) -> f64| {
        report.bands.iter().filter(|found| band.is_none_or(|band| found.band == band)).map(of).sum()
    };
    match measure {
        Measure::TaskHoursWaited => of_band(|band| band.task_hours_pending),
        Measure::EvictionsPerTaskWeek => of_band(|band| band.evictions_per_task_week),
        Measure::WorthHoursWaited => of_band(|band| band.worth_hours_pending),
        Measure::CpuAllocated => report.allocation.cpu * 100.0,
    }
}
