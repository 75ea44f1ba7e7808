//! Options and tables of replays under the autoscaler.

use clap::ValueEnum;
use replay::{Autoscaled, Efficiency, LimitsRule, ScaleRule};
use serde::{Deserialize, Serialize};
use terminal::{grouped, percent, table};

/// A rule for the number of tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ScaleName {
    /// Kubernetes' Horizontal Pod Autoscaler, as in a live cell (used if you name no rule).
    Hpa,
    /// Run enough tasks for the peak usage of the last three days.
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
    /// Autopilot's moving-window recommender, as in a live cell (used if you name no rule).
    Autopilot,
    /// Kubernetes' Vertical Pod Autoscaler.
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
fn rows(both: &Autoscaled) -> Vec<[String; 3]> {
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
pub(crate) fn of_autoscaled(both: &Autoscaled) -> String {
    table(["metric", "as submitted", "autoscaled"]).add_rows(rows(both)).to_string()
}

/// Formats a number with grouped digits and one decimal.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "rounded, and without its sign"
)]
pub(crate) fn tenths(value: f64) -> String {
    let tenths = (value.abs() * 10.0).round() as u64;
    let sign = if value < 0.0 && tenths > 0 { "-" } else { "" };
    format!("{sign}{}.{}", grouped(tenths / 10), tenths % 10)
}
