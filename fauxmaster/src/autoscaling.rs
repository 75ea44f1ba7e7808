//! Options and tables of replays under the autoscaler. The terminal and the page show the same rows and notes.

use clap::ValueEnum;
use replay::{Autoscaled, Efficiency, LimitsRule, ScaleRule};
use serde::{Deserialize, Serialize};
use terminal::{grouped, percent, table};

use crate::replay::ReplayArgs;

/// A rule for the number of tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ScaleName {
    /// Kubernetes' horizontal pod autoscaler, as in a live cell; the default.
    Hpa,
    /// Enough tasks for the peak of three days.
    Autopilot,
}

impl From<ScaleName> for ScaleRule {
    fn from(name: ScaleName) -> Self {
        match name {
            ScaleName::Hpa => Self::Hpa,
            ScaleName::Autopilot => Self::Autopilot,
        }
    }
}

/// A rule for limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LimitsName {
    /// Autopilot's moving windows, as in a live cell; the default.
    Autopilot,
    /// Kubernetes' vertical pod autoscaler.
    Vpa,
}

impl From<LimitsName> for LimitsRule {
    fn from(name: LimitsName) -> Self {
        match name {
            LimitsName::Autopilot => Self::Autopilot,
            LimitsName::Vpa => Self::Vpa,
        }
    }
}

/// Returns for each figure its name, its value as submitted, and its value under the autoscaler.
#[must_use]
pub fn rows(both: &Autoscaled) -> Vec<[String; 3]> {
    let row = |name: &str, of: fn(&Efficiency) -> String| {
        [name.to_owned(), of(&both.as_submitted), of(&both.autoscaled)]
    };
    vec![
        row("relative slack, CPU", |it| percent(it.slack.cpu)),
        row("relative slack, memory", |it| percent(it.slack.memory)),
        row("OOM events of tasks", |it| grouped(it.task_shortages)),
        row("OOM events per task-day", |it| format!("{:.4}", it.shortages_per_task_day)),
        row("OOM events of machines", |it| grouped(it.machine_shortages)),
        row("load not served: above limits", |it| percent(it.load_above_limits)),
        row("load not served: no place", |it| percent(it.load_without_place)),
        row("tasks running", |it| tenths(it.tasks_running)),
        row("task-hours waited", |it| tenths(it.task_hours_pending)),
        row("evictions", |it| grouped(it.evictions)),
        row("machines that CPU limits fill", |it| tenths(it.machines_by.cpu)),
        row("machines that memory limits fill", |it| tenths(it.machines_by.memory)),
        row("machines that limits fill", |it| tenths(it.machines)),
        ["machines saved".to_owned(), String::new(), tenths(both.machines_saved)],
    ]
}

/// Formats the figures as a table.
#[must_use]
pub fn of_autoscaled(title: &str, both: &Autoscaled) -> String {
    table([title, "as submitted", "autoscaled"]).add_rows(rows(both)).to_string()
}

/// Returns the assumptions without which the figures would mislead; none if nothing is autoscaled. `accounting` is
/// that of the report.
#[must_use]
pub fn caveats(args: &ReplayArgs, accounting: &str) -> Vec<&'static str> {
    let is_on = args.autoscaling().is_some();
    let is_fixed_share = matches!(accounting, "reclaimed" | "right-sized");
    let all = [
        (
            is_on,
            "Use is a model unless the trace has a table of it; modelled memory is steady, so tasks hardly run short.",
        ),
        (
            args.scale.is_some(),
            "A task that takes over load needs no more memory here, so --scale shows the most that it could save.",
        ),
        (
            is_on && is_fixed_share,
            "Reservations stay a fixed share of limits that are now tight; with --reclaim they follow use.",
        ),
    ];
    all.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect()
}

/// Formats a number with grouped digits and one decimal.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "rounded, and without its sign"
)]
fn tenths(value: f64) -> String {
    let tenths = (value.abs() * 10.0).round() as u64;
    let sign = if value < 0.0 && tenths > 0 { "-" } else { "" };
    format!("{sign}{}.{}", grouped(tenths / 10), tenths % 10)
}
