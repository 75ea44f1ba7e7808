//! How the number of a job's tasks follows the load.

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::{JOB_TASK_COUNT_MAX, JobSpec, SpecError, truth};
use crate::container::in_range;
use crate::quantity::{QuantityError, QuantityVisitor};
use crate::resources::{Bytes, MilliCpu};

/// Bounds and targets by which the cell changes the number of a job's tasks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ScaleSpec {
    /// Minimum number of tasks that the autoscaler may choose, 1..=1000000.
    #[serde(default = "super::one")]
    pub min: u32,
    /// Maximum number of tasks that the autoscaler may choose, 1..=1000000.
    pub max: u32,
    /// Target for the average CPU usage per task, as an amount or as a percentage of the CPU limit,
    /// such as `60%`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(serialize_with = "write_cpu", deserialize_with = "read_cpu")]
    #[schemars(with = "Option<MilliCpu>")]
    pub cpu: Option<UseTarget>,
    /// Target for the average RAM usage per task, as an amount or as a percentage of the RAM limit,
    /// such as `80%`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(serialize_with = "write_ram", deserialize_with = "read_ram")]
    #[schemars(with = "Option<Bytes>")]
    pub ram: Option<UseTarget>,
    /// Target for the average value that the tasks report at their `container.metric` endpoint, at
    /// least 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metric: Option<u32>,
    /// Seconds between the autoscaler's decisions about the number of tasks, 1..=3600.
    #[serde(default = "usual_period")]
    pub every_seconds: u32,
    /// How fast the autoscaler may add tasks. By default, the autoscaler reacts immediately, and
    /// adds up to 4 tasks or 100 % per period, whichever is more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub up: Option<PaceSpec>,
    /// How fast the autoscaler may remove tasks. By default, the autoscaler waits 300 seconds, and
    /// may then remove any number of tasks at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub down: Option<PaceSpec>,
    /// Whether the autoscaler only recommends changes instead of applying them. `borgcfg why-scale`
    /// shows the recommendations.
    #[serde(default, skip_serializing_if = "std::ops::Not::not", deserialize_with = "truth")]
    pub advise_only: bool,
}

/// Pace at which the number of tasks changes in one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PaceSpec {
    /// Stabilization window in seconds, 0..=3600. The autoscaler changes the number of tasks only
    /// as far as all of its recommendations within the window agree.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window_seconds: Option<u32>,
    /// Maximum number of tasks added or removed per period. 0 allows no change. If `percent` is
    /// also set, the field that allows the larger change applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tasks: Option<u32>,
    /// Maximum change per period, as a percentage of the job's number of tasks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<u32>,
    /// Length in seconds of the period to which `tasks` and `percent` apply, 1..=3600.
    #[serde(default = "usual_period")]
    pub period_seconds: u32,
}

/// Use of a resource that a task should have on average.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UseTarget {
    /// Share of the task's limit.
    Percent(u32),
    /// Milli-cores or bytes.
    Amount(u64),
}

/// Returns the period of Kubernetes' autoscaler, in seconds.
const fn usual_period() -> u32 {
    15
}

fn read<'de, D: Deserializer<'de>>(
    deserializer: D,
    amount: fn(&str) -> Result<u64, QuantityError>,
) -> Result<Option<UseTarget>, D::Error> {
    let expects = "an amount, or a share such as 60%";
    let text = deserializer.deserialize_any(QuantityVisitor { expects })?;
    let target = match text.strip_suffix('%').map(|percent| percent.trim().parse()) {
        Some(Ok(percent)) => UseTarget::Percent(percent),
        Some(Err(_)) => return Err(de::Error::custom(format!("{text:?} is no whole percentage"))),
        None => UseTarget::Amount(amount(&text).map_err(de::Error::custom)?),
    };
    Ok(Some(target))
}

fn read_cpu<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<UseTarget>, D::Error> {
    read(deserializer, |text| MilliCpu::parse(text).map(|cpu| cpu.0))
}

fn read_ram<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<UseTarget>, D::Error> {
    read(deserializer, |text| Bytes::parse(text).map(|ram| ram.0))
}

fn write<S: Serializer>(target: Option<UseTarget>, unit: &str, to: S) -> Result<S::Ok, S::Error> {
    match target {
        Some(UseTarget::Percent(percent)) => to.collect_str(&format_args!("{percent}%")),
        Some(UseTarget::Amount(amount)) => to.collect_str(&format_args!("{amount}{unit}")),
        None => to.serialize_none(),
    }
}

fn write_cpu<S: Serializer>(target: &Option<UseTarget>, to: S) -> Result<S::Ok, S::Error> {
    write(*target, "m", to)
}

fn write_ram<S: Serializer>(target: &Option<UseTarget>, to: S) -> Result<S::Ok, S::Error> {
    write(*target, "", to)
}

impl JobSpec {
    /// Returns `scale`, if the number of the job's tasks belongs to the autoscaler.
    #[must_use]
    pub fn scaled(&self) -> Option<&ScaleSpec> {
        self.scale.as_deref().filter(|scale| !scale.advise_only)
    }
}

impl ScaleSpec {
    pub(super) fn check(&self, job: &JobSpec) -> Result<(), SpecError> {
        let wrong = |field: &str, problem: &str| Err(SpecError::new(field, problem));
        in_range("scale.min", self.min.into(), 1, JOB_TASK_COUNT_MAX.into())?;
        in_range("scale.max", self.max.into(), 1, JOB_TASK_COUNT_MAX.into())?;
        if self.min > self.max {
            return wrong("scale.min", &format!("{} is above `max`, {}", self.min, self.max));
        }
        if job.run.every_machine || job.run.schedule.is_some() || !job.tasks.is_empty() {
            return wrong(
                "scale",
                "does not go with `run.every_machine`, `run.schedule` or `tasks`",
            );
        }
        if self.cpu.is_none() && self.ram.is_none() && self.metric.is_none() {
            return wrong("scale", "needs a target: `cpu`, `ram` or `metric`");
        }
        let (moves_cpu, moves_ram) = job.moving_limits();
        let targets = [
            ("scale.cpu", self.cpu, job.limit.cpu.is_some(), moves_cpu),
            ("scale.ram", self.ram, job.limit.ram.is_some(), moves_ram),
        ];
        for (field, target, has_limit, moves) in targets {
            match target {
                Some(UseTarget::Percent(_)) if !has_limit => {
                    return wrong(field, "is a share of a limit that the job does not state");
                }
                Some(UseTarget::Percent(_)) if moves => {
                    return wrong(
                        field,
                        "is a share of a limit that `auto` moves: state an amount",
                    );
                }
                Some(UseTarget::Percent(percent)) => in_range(field, percent.into(), 1, 100)?,
                Some(UseTarget::Amount(amount)) => in_range(field, amount, 1, 1 << 43)?,
                None => {}
            }
        }
        if let Some(target) = self.metric {
            in_range("scale.metric", target.into(), 1, u32::MAX.into())?;
            if job.container.as_ref().is_none_or(|container| container.metric.is_none()) {
                return wrong(
                    "scale.metric",
                    "nobody serves it: `container.metric` says where tasks do",
                );
            }
        }
        for (name, pace) in [("up", self.up), ("down", self.down)] {
            let Some(pace) = pace else { continue };
            let window = pace.window_seconds.unwrap_or(0);
            in_range(&format!("scale.{name}.window_seconds"), window.into(), 0, 3600)?;
            in_range(&format!("scale.{name}.period_seconds"), pace.period_seconds.into(), 1, 3600)?;
        }
        in_range("scale.every_seconds", self.every_seconds.into(), 1, 3600)
    }
}
