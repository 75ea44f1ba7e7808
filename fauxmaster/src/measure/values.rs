//! The numbers and curves of a report, by their [names](super::quantity).

use cell::JobKind;
use replay::{BandReport, Report};
use serde::{Deserialize, Serialize};
use warnings::Warning;

use crate::Packing;
use crate::kube::final_drain::FinalDrain;
use crate::metered::Coverage;
use crate::transform::Transformed;

/// Most points of a curve: more than a column of a paper can show.
const POINTS_MAX: usize = 100;

/// The result of a run. Apart from a time, it depends on options, trace and seed alone.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Measured {
    /// The metrics that apply.
    pub numbers: Vec<Number>,
    /// Distributions and values over time.
    pub curves: Vec<Curve>,
    /// Reasons to read them with care.
    pub warnings: Vec<String>,
    /// The same warnings as values.
    pub warning_codes: Vec<Warning>,
    /// The record of a real kube-scheduler, for [`Setup::follow`](super::Setup::follow).
    pub decisions: Option<String>,
    /// After a search by shares of the demand: the CPU time of the run on the fewest machines, for each placement.
    pub decision_s: Option<f64>,
    /// The time and the work of a replay in which idle machines cost money or energy.
    pub coverage: Option<Coverage>,
    /// What the metrics of a replay cover.
    pub extent: Option<Extent>,
}

/// The times and the machines that the metrics of a replay cover.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Extent {
    /// The length of the warm-up.
    pub warm_up_s: f64,
    /// The time from the end of the warm-up to the end of the arrivals.
    pub arrivals_s: f64,

    /// Whether the replay begins in a recorded state that needs no warm-up.
    pub begins_warm: bool,
}

impl Measured {
    /// Adds the warnings that the result does not have yet.
    pub fn warn(&mut self, warnings: impl IntoIterator<Item = Warning>) {
        for warning in warnings {
            if !self.warning_codes.contains(&warning) {
                self.warnings
                    .insert(self.warning_codes.len().min(self.warnings.len()), warning.to_string());
                self.warning_codes.push(warning);
            }
        }
    }
}

/// The value of a metric.
#[derive(Clone, Debug, PartialEq)]
pub struct Number {
    /// Its name.
    pub name: String,
    /// Its value; shares are from 0 to 1.
    pub value: f64,
    /// Whether censoring leaves it a lower bound.
    pub is_lower_bound: bool,
}

/// A step function, by ascending x; or the points of a [schedule](super::Form::Schedule).
#[derive(Clone, Debug, PartialEq)]
pub struct Curve {
    /// Its name.
    pub name: String,
    /// The values from each x on.
    pub points: Vec<(f64, f64)>,
}

impl Measured {
    /// Adds a number.
    pub fn add(&mut self, name: impl Into<String>, value: f64) {
        self.numbers.push(Number { name: name.into(), value, is_lower_bound: false });
    }

    /// Adds the numbers of nodes at the end of the replay of a Kubernetes recording.
    pub(super) fn add_drain(&mut self, drain: &FinalDrain) {
        self.count("final_nodes", drain.nodes);
        self.count("final_nodes_in_use", drain.nodes_in_use);
        self.count("nodes_after_drain", drain.nodes_after_drain);
    }

    fn count(&mut self, name: impl Into<String>, count: usize) {
        self.add(name, count as f64);
    }

    /// Adds a curve with its last point and evenly chosen others.
    fn curve(&mut self, name: impl Into<String>, all: &[(f64, f64)]) {
        let step = all.len().div_ceil(POINTS_MAX).max(1);
        let mut points: Vec<_> =
            all.iter().copied().step_by(step).chain(all.last().copied()).collect();
        points.dedup();
        if !points.is_empty() {
            self.curves.push(Curve { name: name.into(), points });
        }
    }

    /// Adds the distribution of values by their percentiles, each with the exact share up to it. Returns
    /// the median.
    fn distribution(&mut self, name: String, mut values: Vec<f64>) -> Option<f64> {
        values.sort_unstable_by(f64::total_cmp);
        let last = values.len().checked_sub(1)?;
        let point = |step: usize| {
            let x = values[last * step / POINTS_MAX];
            (x, values.partition_point(|&value| value <= x) as f64 / values.len() as f64)
        };
        let mut points: Vec<_> = (0..=POINTS_MAX).map(point).collect();
        points.dedup();
        self.curves.push(Curve { name, points });
        Some(values[last / 2])
    }
}

const fn side(is_prod: bool) -> &'static str {
    if is_prod { "prod" } else { "non-prod" }
}

pub(super) fn of_replay(report: &Report) -> Measured {
    let mut all = Measured::default();
    all.warn(report.warnings.iter().cloned());
    for row in report.metrics.rows().into_iter().filter(|row| row.by != "user") {
        let group =
            format!("{}{}", if row.by == "width" { super::names::WIDTH } else { "" }, row.group);
        let parts = [row.metric.key, row.statistic, &group];
        let name: Vec<&str> =
            parts.into_iter().filter(|it| !["value", "all"].contains(it)).collect();
        all.numbers.push(Number {
            name: name.join("."),
            value: row.value,
            is_lower_bound: row.is_lower_bound,
        });
    }
    // Stored studies have the report's own two numbers before these metrics.
    let is_late =
        |it: &Number| ["cpu_shortages", "migrations", "recorded_wait_s"].contains(&&*it.name);
    let late =
        all.numbers.split_off(all.numbers.iter().position(is_late).unwrap_or(all.numbers.len()));
    report.offered_load.into_iter().for_each(|load| all.add("offered_load", load.value));
    all.add("placed_by_policy", report.placed_by_policy);
    all.numbers.extend(late);
    for is_prod in [true, false] {
        let bands = || report.bands.iter().filter(|it| it.band.is_prod() == is_prod);
        let weeks: f64 = bands().map(|it| it.task_weeks).sum();
        let mut add = |cause: &str, count: &dyn Fn(&BandReport) -> f64| {
            let rate = bands().map(count).sum::<f64>() / weeks;
            all.add(format!("eviction_rate.{cause}.{}", side(is_prod)), rate);
        };
        if weeks > 0.0 {
            add("preemption", &|band| {
                report.metrics.of_band("preemptions", band.band).unwrap_or(0.0)
            });
            add("machine-removed", &|band| band.machine_removed as f64);
            add("out-of-resources", &|band| band.out_of_room as f64);
        }
    }
    for band in &report.bands {
        all.curve(format!("task_wait_s.{}", band.band.name()), &band.wait_curve);
    }
    all.distribution("job_slowdown".to_owned(), report.job_slowdowns.clone());
    let rows = report.schedule.iter().zip(1..);
    let points: Vec<_> =
        rows.flat_map(|(times, row)| times.map(|it| (it / 3600.0, f64::from(row)))).collect();
    all.curves.extend((!points.is_empty()).then(|| Curve { name: "schedule".to_owned(), points }));
    let over_time = |of: fn(&traces::sample::Sample) -> f64| -> Vec<_> {
        report.samples.iter().map(|it| (it.sample.time_s / 3600.0, of(&it.sample))).collect()
    };
    all.curve("waiting_tasks_over_time", &over_time(|it| it.pending.all() as f64));
    all.curve("cpu_allocation_over_time", &over_time(|it| it.requested_over_capacity.cpu));
    all
}

pub(super) fn of_packing(packing: &Packing<'_>) -> Measured {
    let (report, mut all) = (&packing.report, Measured::default());
    all.count("machine_count", report.machine_count);
    all.count("task_count", report.task_count);
    all.count("placed_count", report.placed_count);
    all.count("pending_count", report.pending_count);
    for band in cell::Band::ALL.map(cell::Band::name) {
        all.count(
            format!("pending_by_band.{band}"),
            report.pending_by_band.get(band).copied().unwrap_or(0),
        );
    }
    all.count("preempted_count", report.preempted_count);
    all.count("machines_empty", report.machines_empty);
    for (key, shares) in [("allocation", &report.allocation), ("stranding", &report.stranding)] {
        shares.iter().for_each(|(resource, &share)| all.add(format!("{key}.{resource}"), share));
    }
    let fills = || packing.machines.iter();
    all.distribution("machine_allocation.cpu".to_owned(), fills().map(|it| it.cpu).collect());
    all.distribution("machine_allocation.ram".to_owned(), fills().map(|it| it.ram).collect());
    let cell = packing.plan.end.cell();
    for is_prod in [true, false] {
        let is_wanted =
            |job: &cell::Job| job.kind == JobKind::Job && job.priority.band().is_prod() == is_prod;
        let limits =
            packing.tasks.iter().filter(|task| is_wanted(cell.job(task.job))).map(|&task| {
                let limit = cell.task(task).limit;
                (limit.cpu.0 as f64 / 1000.0, limit.ram.0 as f64 / f64::from(1 << 30))
            });
        let (cores, gib): (Vec<f64>, Vec<f64>) = limits.unzip();
        let ratios = cores.iter().zip(&gib).filter(|(cores, _)| **cores > 0.0).map(|(a, b)| b / a);
        all.distribution(format!("memory_per_core.{}", side(is_prod)), ratios.collect());
        for (key, values) in [("cpu_limit", cores), ("memory_limit", gib)] {
            let name = format!("{key}.{}", side(is_prod));
            if let Some(median) = all.distribution(name.clone(), values) {
                all.add(format!("median_{name}"), median);
            }
        }
    }
    all
}

pub(super) fn of_compaction(compacted: &Transformed, machine_count: usize) -> Measured {
    let (report, mut all) = (&compacted.report, Measured::default());
    all.count("machines", report.machines_p90);
    all.numbers[0].is_lower_bound = compacted.costs.is_censored;
    all.count("lower_bound", report.lower_bound);
    all.add("compacted_size", report.machines_p90 as f64 / machine_count as f64);
    all.count("cell_count", compacted.cell_count);
    all.count("unfit_count", compacted.unfit_by_trial.iter().copied().max().unwrap_or(0));
    all.count("task_count", report.task_count);
    compacted.costs.spread.into_iter().for_each(|it| all.add("spread", it));
    Measured { decision_s: compacted.costs.decision_s, ..all }
}
