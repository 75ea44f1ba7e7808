//! The brief output of `fauxmaster replay`: what ran, and the few metrics that matter for the workload.

use replay::metrics::{Row, Unit};
use replay::{Efficiency, Report};
use terminal::{counted, grouped, percent};

use crate::autoscaling::tenths;
use crate::detail::{Printed, shortened};
use crate::focus::{ASKED_FOR, Focus, Measure};
use crate::metrics::{accounting, amount, distinct};
use crate::units::ColumnFormat;

/// The range of the number of metrics. Warnings displace metrics down to the minimum.
const METRIC_COUNT_MIN: usize = 6;
const METRIC_COUNT_MAX: usize = 12;

/// Metrics that are worth a line only if they are not zero.
const UNLESS_ZERO: &[&str] = &[
    "machines_rented",
    "tasks_interrupted",
    "tasks_disrupted",
    "rack_failures",
    "rack_exposure",
    "resizes",
    "timeouts",
    "initial_tasks_left",
    "preemptions",
    "lost_work_core_hours",
    "lost_work_gpu_hours",
];

/// A finished replay, with what its summary needs to know.
pub(super) struct Summary<'a> {
    pub(super) report: &'a Report,
    pub(super) focus: Focus,
    /// The options that changed the workload or the cell, each after a blank.
    pub(super) changes: &'a str,
    /// The policy's own rule of preemption, unless an option has replaced it.
    pub(super) preemption: Option<&'a str>,
    /// Whether tasks wait in kube-scheduler's own queue.
    pub(super) has_back_off: bool,
    /// As [`replay::Scenario::averages_end_us`].
    pub(super) averages_end_us: Option<u64>,
    pub(super) caveats: &'a [&'a str],
    pub(super) is_interrupted: bool,
}

impl Summary<'_> {
    /// Returns the summary and the warnings, which together have at most `line_count` lines.
    pub(super) fn fitted(&self, warnings: Vec<String>, line_count: usize) -> Printed {
        let heading = self.heading();
        // Two blank lines surround the metrics, and two lines follow.
        let room = line_count.saturating_sub(heading.len() + 4);

        let caveats = self.caveats.iter().map(|caveat| format!("note: {caveat}"));
        let messages = warnings.into_iter().chain(caveats).collect();
        let warnings = shortened(messages, room.saturating_sub(METRIC_COUNT_MIN), "more warning");

        let metrics = self.metrics(room.saturating_sub(warnings.len()).min(METRIC_COUNT_MAX));
        let text = format!(
            "{}\n\n{}\n\n{}\nAdd --full to see all metrics, also by priority band and job size.",
            heading.join("\n"),
            aligned(&metrics),
            self.task_counts(),
        );
        Printed { text, warnings }
    }

    fn heading(&self) -> Vec<String> {
        let report = self.report;
        let duration = |seconds| amount(seconds, Unit::Seconds);
        let (trace, reading) = traces::Reading::split(&report.trace);
        let mut what = format!("Replayed {} of {trace}", duration(report.end_s - report.begin_s));
        for (option, time) in [("--from", reading.from), ("--for", reading.length)] {
            what.extend(time.map(|time| format!(" {option} {time}")));
        }
        if !self.changes.is_empty() {
            what += &format!(" with{}", self.changes);
        }
        if let Some(load) = report.offered_load {
            what += &format!(" at an offered load of {:.2} ({})", load.value, load.resource);
        }
        let has_priorities = report.bands.len() > 1
            || report.metrics.value("preemptions").is_some_and(|count| count > 0.0);
        let preemption = self.preemption.filter(|_| has_priorities);
        let how = format!(
            "Policy: {}; queue: {}{}{}{}; accounting: {}; start: {}; seed: {}.",
            report.policy,
            report.queue,
            if self.has_back_off { " with back-off" } else { "" },
            if report.oracle { " (oracle)" } else { "" },
            preemption.map(|rule| format!("; preemption: {rule}")).unwrap_or_default(),
            accounting(report),
            report.start,
            report.seed
        );
        if self.is_interrupted {
            what += ", and was then interrupted";
        }
        let mut lines = vec![what + ".", how];
        if report.warm_up_s > 0.0 {
            lines.push(format!(
                "The metrics leave out a warm-up of {}.",
                duration(report.warm_up_s)
            ));
        }
        let counted_s = report.begin_s + report.warm_up_s..report.end_s;
        let averages_end_s = self.averages_end_us.map(|us| us as f64 / 1e6);
        // A very short drain changes no average.
        let is_early =
            |end_s: &f64| *end_s < counted_s.end - (counted_s.end - counted_s.start) / 100.0;
        if let Some(end_s) = averages_end_s.filter(|&it| it > counted_s.start).filter(is_early) {
            lines.push(format!(
                "Averages over time end with the arrivals, after {}.",
                duration(end_s - report.begin_s)
            ));
        }
        lines
    }

    /// Returns the `count` most important metrics.
    fn metrics(&self, count: usize) -> Vec<Line> {
        let all = self.report.metrics.rows();
        let find = |[key, statistic]: Measure| {
            all.iter().position(|row| row.id() == [key, statistic, "all", "all"])
        };
        let with_keys = |keys: &'static [&str]| keys.iter().filter_map(|key| find([key, "value"]));
        let background: &[Measure] = match self.focus {
            Focus::Placement => {
                &[["wait_s", "mean"], ["cpu_allocation", "value"], ["memory_allocation", "value"]]
            }
            Focus::Nodes => &[
                ["peak_nodes_in_use", "value"],
                ["tasks_disrupted", "value"],
                ["cpu_allocation", "value"],
            ],
            Focus::Jobs => &[["completion_time_s", "mean"], ["cpu_allocation", "value"]],
            Focus::Gpus => &[["wait_s", "p99"], ["stranded_gpu", "value"]],
        };
        let by_importance = find(self.focus.decisive())
            .into_iter()
            .chain(with_keys(ASKED_FOR))
            .chain(self.focus.main().into_iter().filter_map(find))
            .chain(with_keys(UNLESS_ZERO).filter(|&index| all[index].value > 0.0))
            .chain(background.iter().copied().filter_map(find));

        let autoscaling = self.autoscaling();
        let mut chosen = distinct(by_importance);
        // A trace without users is trivially fair.
        chosen.retain(|&index| all[index].metric.key != "fairness" || all[index].value < 1.0);
        chosen.truncate(count.saturating_sub(autoscaling.len()));
        // The report's own order keeps related metrics together.
        chosen.sort_unstable();
        let rows: Vec<&Row<'_>> = chosen.into_iter().map(|index| &all[index]).collect();

        let format = ColumnFormat::of_rows(rows.iter().copied());
        let line = |row: &Row<'_>| Line {
            label: row.label(),
            value: format.shown(row),
            remark: if row.is_lower_bound { "a lower bound: some work was cut off" } else { "" }
                .to_owned(),
        };
        rows.into_iter().map(line).chain(autoscaling).collect()
    }

    /// Returns what `--scale` or `--auto-limits` saved, and what it cost.
    fn autoscaling(&self) -> Vec<Line> {
        let Some(both) = &self.report.autoscaling else { return Vec::new() };
        let line = |label: &str, of: fn(&Efficiency) -> String| Line {
            label: label.to_owned(),
            value: of(&both.autoscaled),
            remark: format!("without autoscaling: {}", of(&both.as_submitted)),
        };
        vec![
            line("OOM events of tasks", |efficiency| grouped(efficiency.task_shortages)),
            line("load not served: above limits", |efficiency| {
                percent(efficiency.load_above_limits)
            }),
            line("total limits, in machines", |efficiency| tenths(efficiency.machines)),
        ]
    }

    fn task_counts(&self) -> String {
        let tasks = &self.report.tasks;
        let mut counts = vec![format!("{} ended", grouped(tasks.ended))];
        for (count, state) in [
            (tasks.running, "still running"),
            (tasks.waiting, "still waiting"),
            (tasks.held, "held back"),
        ] {
            if count > 0 {
                counts.push(format!("{} {state}", grouped(count)));
            }
        }
        format!("{} submitted: {}.", counted(tasks.begun, "task"), counts.join(", "))
    }
}

/// A line of the list of metrics.
struct Line {
    label: String,
    value: String,
    remark: String,
}

fn aligned(lines: &[Line]) -> String {
    let label_width = lines.iter().map(|line| line.label.chars().count()).max().unwrap_or(0);
    let value_width = lines.iter().map(|line| line.value.chars().count()).max().unwrap_or(0);
    let text = |Line { label, value, remark }: &Line| {
        let remark = if remark.is_empty() { String::new() } else { format!("  ({remark})") };
        format!("  {label:label_width$}  {value:>value_width$}{remark}")
    };
    lines.iter().map(text).collect::<Vec<_>>().join("\n")
}
