//! The schema of machines, jobs and alloc sets, in YAML or JSON.
//!
//! Serde fills the `*Spec` types below from a file; [`CellBuilder`] makes a [`Cell`](crate::Cell) of them, or
//! returns the first [`SpecError`], which names the field. Reading files, and reporting their
//! lines, is up to the caller. Jobs are submitted to a live master in the same form.
//!
//! The folder `examples/` has an example of each part. The documentation of the fields below is the
//! reference.

mod auto;
mod builder;
mod extended;
pub(crate) mod run;
mod scale;
pub mod script;
mod service;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::de::{self, Deserializer, Visitor};
use serde::{Deserialize, Serialize, Serializer};

pub use self::auto::{Auto, AutoBound, AutoRules, Tolerance};
pub use self::builder::CellBuilder;
pub use self::run::{ExtendedRun, RestartPolicy, RunSpec, ScheduleSpec};
pub use self::scale::{PaceSpec, ScaleSpec, UseTarget};
pub(crate) use self::service::check_label;
pub use self::service::{ServiceSpec, is_label};
use crate::band::Priority;
use crate::constraint::{Constraint, Predicate, Strength};
use crate::container::ContainerSpec;
use crate::id::{JobId, UserId};
use crate::job::{Job, JobKind, Spread, Task};
use crate::machine::{DomainKind, Machine};
use crate::quantity::Scalar;
use crate::resources::{
    Bytes, Capacity, GPU_DEVICE, GPU_DEVICE_COUNT_MAX, GpuRequest, MilliCpu, MilliGpu, Resources,
    Unstated,
};

/// Version of the schema that this code reads and writes.
pub const SPEC_VERSION: u32 = 1;

/// Maximum number of tasks of a job. Our own limit: fifty times the largest job of the 2011 trace.
pub const JOB_TASK_COUNT_MAX: u32 = 1_000_000;

/// Maximum number of machines that one entry may make. Our own limit: ten times the largest cell
/// that has been published.
pub const MACHINE_COUNT_MAX: u32 = 1_000_000;

/// Longest time that a task may have run, in seconds. Our own limit: 136 years.
pub const RAN_SECONDS_MAX: u64 = 1 << 32;

/// A machine, or `count` identical machines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MachineSpec {
    /// Name. With `count`, the machines are called `NAME-0`, `NAME-1`, and so on.
    pub name: String,
    /// Number of identical machines; left out: a single machine called `name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u32>,
    /// CPU: cores (`16`, `0.5`) or milli-cores (`"500m"`).
    #[serde(serialize_with = "write_cpu")]
    pub cpu: MilliCpu,
    /// RAM: bytes, or a size (`"64GiB"`).
    pub ram: Bytes,
    /// Local disk; left out: disk constrains nothing on this machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<Bytes>,
    /// Number of GPU devices, 0..=16.
    #[serde(default)]
    pub gpus: u32,
    /// Attributes that constraints look at.
    #[serde(default)]
    pub attributes: BTreeMap<String, Scalar>,
    /// Rack that the machine stands in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<String>,
    /// Power domain that the machine belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub power: Option<String>,
    /// Packages that are installed on the machine.
    #[serde(default)]
    pub packages: BTreeSet<String>,
}

/// Limit of a task: the most that it may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LimitSpec {
    /// CPU limit of a task. By default, the task has no stated CPU limit.
    #[serde(default, skip_serializing_if = "Option::is_none", serialize_with = "write_stated_cpu")]
    pub cpu: Option<MilliCpu>,
    /// RAM limit of a task. By default, the task has no stated RAM limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ram: Option<Bytes>,
    /// Disk space for the files that a task writes to `/tmp`. With 0, no space is set aside (best
    /// effort).
    #[serde(default)]
    pub disk: Bytes,
    /// GPUs that a task requests. By default, the task gets no GPU.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gpu: Option<GpuSpec>,
}

/// GPUs that a task asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GpuSpec {
    /// Number of GPUs per task, 1..=16.
    pub count: u32,
    /// Share of a GPU in thousandths, 1..=1000. A share below 1000 requires a GPU `count` of 1.
    #[serde(default = "whole_device")]
    pub milli: u32,
}

fn whole_device() -> u32 {
    1000
}

/// The operator of a constraint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum OperatorSpec {
    /// Equal as strings.
    #[serde(rename = "=")]
    Equal,
    /// Not equal as strings.
    #[serde(rename = "!=")]
    NotEqual,
    /// An integer below the value.
    #[serde(rename = "<")]
    Less,
    /// An integer above the value.
    #[serde(rename = ">")]
    Greater,
    /// Present.
    #[serde(rename = "exists")]
    Exists,
    /// Equal to one of several strings.
    #[serde(rename = "in")]
    In,
}

/// A constraint on a machine's attribute.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ConstraintSpec {
    /// Name of the machine attribute that the constraint tests.
    pub attribute: String,
    /// Operator that tests the attribute. `<` and `>` compare integers.
    pub op: OperatorSpec,
    /// Value to compare the attribute with. The operators `exists` and `in` do not accept this
    /// field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Scalar>,
    /// Attribute values that the operator `in` accepts, at least one. Other operators do not accept
    /// this field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<Scalar>,
    /// Turns the constraint into a preference with this weight, 1..=1000. The weight is relative to
    /// the job's other soft constraints.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub soft: Option<u32>,
}

/// Rule for spreading tasks over the failure domains of one kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SpreadSpec {
    /// Kind of failure domain across which the job's tasks are spread.
    pub domain: DomainKind,
    /// Maximum number of the job's tasks per failure domain, at least 1. By default, spreading is
    /// only a preference.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_per_domain: Option<u32>,
}

/// Settings of a single task of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TaskSpec {
    /// Index of the task that this entry describes. The index must be below the job's `count`, and
    /// may appear only once.
    pub index: u32,
    /// Resource limits of this task. The default is the job's `limit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<LimitSpec>,
    /// Machine that the task runs on now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
    /// Index of the alloc that the task runs in now; only for a job in an alloc set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alloc: Option<u32>,
    /// Number of seconds for which the task has already run. Only a running task may have this
    /// field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ran_seconds: Option<u64>,
}

/// A job or an alloc set. Both have the same fields; the "tasks" of an alloc set are its allocs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct JobSpec {
    /// Name of the job, unique among the cell's jobs and alloc sets. The name must not contain
    /// white space or `/`.
    pub name: String,
    /// User who owns the job. In a live cell, the default is the user who submits the job.
    #[serde(default)]
    pub user: String,
    /// Priority of the job, 0..=450. The priority bands are free (0–99), batch (100–115), mid
    /// (116–119), production (120–359) and monitoring (360–450).
    pub priority: u16,
    /// Number of tasks, 0..=1000000. The default is 1. A job with 0 tasks stays idle until an
    /// update raises the count.
    #[serde(default = "one")]
    pub count: u32,
    /// Resource limits of each task.
    pub limit: LimitSpec,
    /// Conditions on machine attributes that determine where the job's tasks may run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub constraints: Vec<ConstraintSpec>,
    /// Whether each machine may run at most one of the job's tasks.
    #[serde(default, deserialize_with = "truth")]
    pub different_machines: bool,
    /// Rules for spreading tasks over failure domains, at most one for each kind of domain.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub spread: Vec<SpreadSpec>,
    /// Packages that the tasks need on their machine.
    #[serde(default)]
    pub packages: BTreeSet<String>,
    /// Alloc set that the tasks run in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alloc_set: Option<String>,
    /// Whether each task is tied to its machine, like a daemon. Compaction ignores jobs with tied
    /// tasks.
    #[serde(default, deserialize_with = "truth")]
    pub tied_to_machines: bool,
    /// Disruption budget: the maximum number of the job's tasks that the cell may deliberately take
    /// down at once. 0 allows no disruption. By default, there is no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_disrupted: Option<u32>,
    /// Entries for individual tasks that have their own limits or are already running.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<TaskSpec>,
    /// Settings for running the tasks; used only by a live cell.
    #[serde(default)]
    pub run: RunSpec,
    /// Container settings, such as the image, ports and health checks. Only a live cell uses these
    /// settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<Arc<ContainerSpec>>,
    /// Name and ports through which clients reach the job's tasks. A job with `container.ports` is
    /// a service even without this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<Box<ServiceSpec>>,
    /// Horizontal autoscaling, which adjusts the number of tasks to the load. With `scale`, `count`
    /// is only the initial number of tasks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scale: Option<Box<ScaleSpec>>,
    /// Vertical autoscaling, which adjusts the CPU limit, the RAM limit or both (`limits`) to the
    /// tasks' usage. For an autoscaled resource, `limit` gives only the initial value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto: Option<Auto>,
    /// Settings for vertical autoscaling (`auto`), such as the minimum and maximum limits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auto_rules: Option<Box<AutoRules>>,
    /// Group of jobs that are applied and pruned together; `borgcfg apply --group` sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
}

/// Reads a truth value, which may be written as in YAML 1.1 (`yes`, `off`). Readers of files accept
/// only the booleans of YAML 1.2, so that an attribute `country: NO` stays a text; in these fields
/// `yes` keeps its old meaning.
pub(crate) fn truth<'de, D: Deserializer<'de>>(deserializer: D) -> Result<bool, D::Error> {
    struct TruthVisitor;
    impl Visitor<'_> for TruthVisitor {
        type Value = bool;
        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("true or false")
        }
        fn visit_bool<E: de::Error>(self, value: bool) -> Result<bool, E> {
            Ok(value)
        }
        fn visit_str<E: de::Error>(self, text: &str) -> Result<bool, E> {
            match text.trim().to_ascii_lowercase().as_str() {
                "true" | "yes" | "y" | "on" => Ok(true),
                "false" | "no" | "n" | "off" => Ok(false),
                _ => Err(E::invalid_value(de::Unexpected::Str(text), &self)),
            }
        }
    }
    deserializer.deserialize_any(TruthVisitor)
}

fn one() -> u32 {
    1
}

/// Writes CPU in milli-cores, because a plain number would be read back as cores.
fn write_cpu<S: Serializer>(cpu: &MilliCpu, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&format_args!("{}m", cpu.0))
}

fn write_stated_cpu<S: Serializer>(
    cpu: &Option<MilliCpu>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    match cpu {
        Some(cpu) => write_cpu(cpu, serializer),
        None => serializer.serialize_none(),
    }
}

/// A wrong field of a spec, with the reason.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("field `{field}`: {problem}")]
pub struct SpecError {
    /// Path of the field within its machine or job, for example `constraints[1].value`.
    pub field: String,
    /// Description of the problem.
    pub problem: String,
}

impl SpecError {
    /// Creates an error for a field.
    pub fn new(field: impl Into<String>, problem: impl Into<String>) -> Self {
        Self { field: field.into(), problem: problem.into() }
    }
}

/// Builds a job from its spec, with all tasks pending. Reads only the limits of [`JobSpec::tasks`].
///
/// # Errors
/// If a field is out of range, or a task index occurs twice.
pub fn read_job(
    spec: &JobSpec,
    kind: JobKind,
    user: UserId,
    alloc_set: Option<JobId>,
) -> Result<Job, SpecError> {
    check_name("name", &spec.name)?;
    check_name("user", &spec.user)?;
    let priority = Priority::new(spec.priority).ok_or_else(|| {
        let problem = format!("{} is above {}", spec.priority, Priority::MAX.get());
        SpecError::new("priority", problem)
    })?;
    check_count(spec.count, if kind == JobKind::Job { 0 } else { 1 })?;
    let limit = with_kept(spec, resources("limit", &spec.limit)?);
    let constraints = spec.constraints.iter().enumerate();
    let constraints = constraints
        .map(|(i, constraint)| read_constraint(&format!("constraints[{i}]"), constraint))
        .collect::<Result<_, _>>()?;
    let spread = read_spread(&spec.spread)?;
    let mut tasks: Vec<Task> = (0..spec.count).map(|index| Task::new(index, limit)).collect();
    let mut seen = BTreeSet::new();
    for (i, task) in spec.tasks.iter().enumerate() {
        let field = |name: &str| format!("tasks[{i}].{name}");
        let Some(slot) = tasks.get_mut(task.index as usize) else {
            let problem = format!("{} is not below the count {}", task.index, spec.count);
            return Err(SpecError::new(field("index"), problem));
        };
        if !seen.insert(task.index) {
            let problem = format!("index {} is there twice", task.index);
            return Err(SpecError::new(field("index"), problem));
        }
        if let Some(limit) = &task.limit {
            slot.limit = with_kept(spec, resources(&field("limit"), limit)?);
        }
    }
    spec.run.check()?;
    run::check_queueing(spec, kind)?;
    run::check_extended(spec, kind)?;
    if spec.run.every_machine && (kind == JobKind::AllocSet || spec.alloc_set.is_some()) {
        let problem =
            "allocs have places of their own: only a job outside of them can be on every machine";
        return Err(SpecError::new("run.every_machine", problem));
    }
    if kind == JobKind::AllocSet && spec.run.time_limit_seconds.or(spec.run.max_surge).is_some() {
        let problem = "an alloc runs no program: it has neither a time limit nor a surge update";
        return Err(SpecError::new("run", problem));
    }
    let has_volumes = spec.container.as_ref().is_some_and(|it| !it.kept.is_empty());
    if spec.run.max_surge.is_some() && (has_volumes || !spec.tasks.is_empty()) {
        let problem = "an extra task cannot stand in for one with a volume or settings of its own";
        return Err(SpecError::new("run.max_surge", problem));
    }
    let mut packages = spec.packages.clone();
    let mut ports = Vec::new();
    if let Some(container) = &spec.container {
        if kind == JobKind::AllocSet {
            return Err(SpecError::new("container", "an alloc runs no program of its own"));
        }
        container.check()?;
        if spec.alloc_set.is_some() && !container.kept.is_empty() {
            let problem =
                "a task in an alloc goes where the alloc goes, and its data would stay behind";
            return Err(SpecError::new("container.kept", problem));
        }
        packages.extend(container.package_names());
        ports.extend(container.fixed_ports().map(|(_, port)| port));
        ports.sort_unstable();
    }
    if kind == JobKind::AllocSet && (spec.scale.is_some() || spec.auto.is_some()) {
        let field = if spec.scale.is_some() { "scale" } else { "auto" };
        return Err(SpecError::new(field, "an alloc runs no program whose load it could follow"));
    }
    spec.service.iter().try_for_each(|service| service.check(spec))?;
    spec.scale.iter().try_for_each(|scale| scale.check(spec))?;
    spec.check_auto()?;
    spec.group.iter().try_for_each(|group| check_name("group", group))?;
    Ok(Job {
        name: spec.name.clone(),
        kind,
        user,
        priority,
        constraints,
        different_machines: spec.different_machines,
        spread,
        packages,
        ports,
        alloc_set,
        tied_to_machines: spec.tied_to_machines || spec.run.every_machine,
        max_disrupted: spec.max_disrupted,
        service: None,
        tasks: tasks.into(),
    })
}

/// Checks the number of a job's tasks.
pub(crate) fn check_count(count: u32, least: u32) -> Result<(), SpecError> {
    if (least..=JOB_TASK_COUNT_MAX).contains(&count) {
        return Ok(());
    }
    Err(SpecError::new("count", format!("{count} is not in {least}..={JOB_TASK_COUNT_MAX}")))
}

/// Returns the limit of one task of a job whose spec was accepted before.
///
/// # Errors
/// If the limit is out of range.
pub fn task_limit(spec: &JobSpec, index: u32) -> Result<Resources, SpecError> {
    let own =
        spec.tasks.iter().find(|task| task.index == index).and_then(|task| task.limit.as_ref());
    Ok(with_kept(spec, resources("limit", own.unwrap_or(&spec.limit))?))
}

/// Adds the directories that stay on a task's machine to the disk that the task takes there.
fn with_kept(spec: &JobSpec, limit: Resources) -> Resources {
    let kept = spec.container.iter().flat_map(|container| container.kept.values());
    let disk = kept.fold(limit.disk.0, |sum, size| sum.saturating_add(size.0));
    Resources { disk: Bytes(disk), ..limit }
}

/// Builds a machine from its spec, ignoring [`MachineSpec::count`].
///
/// # Errors
/// If a field is out of range.
pub fn read_machine(spec: &MachineSpec) -> Result<Machine, SpecError> {
    check_name("name", &spec.name)?;
    if spec.gpus as usize > GPU_DEVICE_COUNT_MAX {
        let problem = format!("{} devices; at most {GPU_DEVICE_COUNT_MAX}", spec.gpus);
        return Err(SpecError::new("gpus", problem));
    }
    let attributes = spec.attributes.iter();
    Ok(Machine {
        name: spec.name.clone(),
        capacity: Capacity { cpu: spec.cpu, ram: spec.ram, disk: spec.disk, gpu_count: spec.gpus },
        attributes: attributes.map(|(name, value)| (name.clone(), value.0.clone())).collect(),
        rack: spec.rack.clone(),
        power: spec.power.clone(),
        packages: spec.packages.clone(),
    })
}

/// Checks that a text may name a job, a user or a machine: not empty, and without white space,
/// control characters and `/`.
///
/// # Errors
/// If it may not; the error names `field`.
pub fn check_name(field: &str, name: &str) -> Result<(), SpecError> {
    if name.is_empty() {
        return Err(SpecError::new(field, "must not be empty"));
    }
    if name.contains(|c: char| c.is_whitespace() || c.is_control() || c == '/') {
        return Err(SpecError::new(field, format!("{name:?} has white space or a `/` in it")));
    }
    Ok(())
}

pub(crate) fn resources(field: &str, spec: &LimitSpec) -> Result<Resources, SpecError> {
    let gpu = match spec.gpu {
        None => GpuRequest::NONE,
        Some(gpu) => {
            if !(1..=GPU_DEVICE_COUNT_MAX).contains(&(gpu.count as usize)) {
                let problem = format!("{} is not in 1..={GPU_DEVICE_COUNT_MAX}", gpu.count);
                return Err(SpecError::new(format!("{field}.gpu.count"), problem));
            }
            let milli = u64::from(gpu.milli);
            let whole = GPU_DEVICE.0;
            if !(1..=whole).contains(&milli) || (gpu.count > 1 && milli != whole) {
                let problem = "must be 1..=1000, and 1000 where `count` is above 1";
                return Err(SpecError::new(format!("{field}.gpu.milli"), problem));
            }
            GpuRequest { count: gpu.count, milli_each: MilliGpu(milli) }
        }
    };
    Ok(Resources {
        cpu: spec.cpu.unwrap_or_default(),
        ram: spec.ram.unwrap_or_default(),
        disk: spec.disk,
        gpu,
        unstated: Unstated { cpu: spec.cpu.is_none(), ram: spec.ram.is_none() },
    })
}

fn read_constraint(field: &str, spec: &ConstraintSpec) -> Result<Constraint, SpecError> {
    let one_value = || match (&spec.value, spec.values.is_empty()) {
        (Some(value), true) => Ok(value.0.clone()),
        _ => Err(SpecError::new(format!("{field}.value"), "this operator takes one `value`")),
    };
    let integer = || {
        let text = one_value()?;
        text.parse::<i64>().map_err(|_| {
            SpecError::new(format!("{field}.value"), format!("{text:?} is no integer"))
        })
    };
    let predicate = match spec.op {
        OperatorSpec::Equal => Predicate::Equal(one_value()?),
        OperatorSpec::NotEqual => Predicate::NotEqual(one_value()?),
        OperatorSpec::Less => Predicate::Less(integer()?),
        OperatorSpec::Greater => Predicate::Greater(integer()?),
        OperatorSpec::Exists => match (&spec.value, spec.values.is_empty()) {
            (None, true) => Predicate::Exists,
            _ => return Err(SpecError::new(format!("{field}.value"), "`exists` takes no value")),
        },
        OperatorSpec::In => match (&spec.value, spec.values.is_empty()) {
            (None, false) => Predicate::In(spec.values.iter().map(|v| v.0.clone()).collect()),
            _ => {
                let problem = "`in` takes `values`, at least one, and no `value`";
                return Err(SpecError::new(format!("{field}.values"), problem));
            }
        },
    };
    if spec.attribute.is_empty() {
        return Err(SpecError::new(format!("{field}.attribute"), "must not be empty"));
    }
    let strength = match spec.soft {
        None => Strength::Hard,
        Some(weight @ 1..=1000) => Strength::Soft { weight },
        Some(weight) => {
            let problem = format!("weight {weight} is not in 1..=1000");
            return Err(SpecError::new(format!("{field}.soft"), problem));
        }
    };
    Ok(Constraint { attribute: spec.attribute.clone(), predicate, strength })
}

fn read_spread(specs: &[SpreadSpec]) -> Result<Vec<Spread>, SpecError> {
    let mut kinds = BTreeSet::new();
    let mut spread = Vec::new();
    for (i, spec) in specs.iter().enumerate() {
        if spec.max_per_domain == Some(0) {
            let field = format!("spread[{i}].max_per_domain");
            return Err(SpecError::new(field, "must be at least 1"));
        }
        if !kinds.insert(spec.domain) {
            let problem = format!("`{}` is there twice", spec.domain.name());
            return Err(SpecError::new(format!("spread[{i}].domain"), problem));
        }
        spread.push(Spread { domain: spec.domain, max_per_domain: spec.max_per_domain });
    }
    Ok(spread)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cell::Cell;
    use crate::id::MachineId;
    use crate::job::{Host, TaskState};

    const MACHINE: &str = r#"{"name": "m", "cpu": 16, "ram": "64GiB", "gpus": 2, "rack": "r1",
        "attributes": {"platform": "B", "cores": 16, "ssd": true}}"#;
    const ALLOC_SET: &str = r#"{"name": "envelope", "user": "ann", "priority": 200, "count": 2,
        "limit": {"cpu": 4, "ram": "8GiB"}, "tasks": [{"index": 0, "machine": "m", "ran_seconds": 90}],
        "max_disrupted": 1}"#;
    const JOB: &str = r#"{"name": "web", "user": "ann", "priority": 200, "count": 3,
        "limit": {"cpu": "500m", "ram": 1024, "gpu": {"count": 1, "milli": 460}}}"#;

    fn build(job: &str) -> Result<Cell, SpecError> {
        let mut builder = CellBuilder::default();
        builder.add_machine(&serde_json::from_str(MACHINE).unwrap())?;
        builder.add_alloc_set(&serde_json::from_str(ALLOC_SET).unwrap())?;
        builder.add_job(&serde_json::from_str(job).unwrap())?;
        Ok(builder.finish())
    }

    #[test]
    fn a_cell_comes_out_as_it_was_written() {
        let cell = build(JOB).unwrap();
        assert_eq!(cell.machines[0].attributes["cores"], "16");
        assert_eq!(cell.machines[0].attributes["ssd"], "true");
        assert_eq!(*cell.users, ["ann"]);
        let web = &cell.jobs[1];
        assert_eq!(web.tasks.len(), 3);
        assert_eq!(web.tasks[2].limit.cpu, MilliCpu(500));
        assert_eq!(web.tasks[2].limit.gpu.total(), MilliGpu(460));
        let on = Some(Host::Machine(MachineId(0)));
        assert_eq!(cell.jobs[0].tasks[0].state, TaskState::Running { on });
        assert_eq!(cell.jobs[0].tasks[0].ran_seconds, Some(90));
        assert_eq!((cell.jobs[0].max_disrupted, web.max_disrupted), (Some(1), None));
        let task = cell.find_task("web/2").unwrap();
        assert_eq!(cell.task_name(task), "web/2");
        assert_eq!(cell.find_task("web/3"), None);
    }

    #[test]
    fn each_bad_field_is_named() {
        let check = |change: (&str, &str), field: &str| {
            let mut job: serde_json::Value = serde_json::from_str(JOB).unwrap();
            job[change.0] = serde_json::from_str(change.1).unwrap();
            let error = build(&job.to_string()).unwrap_err();
            assert_eq!(error.field, field, "{error}");
        };
        check(("name", r#""a b""#), "name");
        check(("name", r#""envelope""#), "name"); // taken
        check(("user", r#""""#), "user");
        check(("priority", "451"), "priority");
        check(("count", "0"), "count");
        check(("alloc_set", r#""nowhere""#), "alloc_set");
        check(("limit", r#"{"cpu": 1, "ram": 1, "gpu": {"count": 17}}"#), "limit.gpu.count");
        check(
            ("limit", r#"{"cpu": 1, "ram": 1, "gpu": {"count": 2, "milli": 5}}"#),
            "limit.gpu.milli",
        );
        check(("tasks", r#"[{"index": 3}]"#), "tasks[0].index");
        check(("tasks", r#"[{"index": 1}, {"index": 1}]"#), "tasks[1].index");
        check(("tasks", r#"[{"index": 1, "machine": "x"}]"#), "tasks[0].machine");
        check(("tasks", r#"[{"index": 1, "alloc": 0}]"#), "tasks[0].alloc");
        check(("tasks", r#"[{"index": 1, "ran_seconds": 5}]"#), "tasks[0].ran_seconds");
        check(("spread", r#"[{"domain": "rack"}, {"domain": "rack"}]"#), "spread[1].domain");
        check(
            ("spread", r#"[{"domain": "rack", "max_per_domain": 0}]"#),
            "spread[0].max_per_domain",
        );
        let constraint = |text: &str, field: &str| {
            check(("constraints", &format!("[{text}]")), &format!("constraints[0].{field}"));
        };
        constraint(r#"{"attribute": "a", "op": "="}"#, "value");
        constraint(r#"{"attribute": "a", "op": "<", "value": "x"}"#, "value");
        constraint(r#"{"attribute": "a", "op": "exists", "value": 1}"#, "value");
        constraint(r#"{"attribute": "a", "op": "in", "value": 1}"#, "values");
        constraint(r#"{"attribute": "", "op": "exists"}"#, "attribute");
        constraint(r#"{"attribute": "a", "op": "exists", "soft": 0}"#, "soft");
    }

    #[test]
    fn unknown_fields_and_negative_requests_are_refused() {
        let unknown = JOB.replace(r#""count": 3"#, r#""cuont": 3"#);
        assert!(serde_json::from_str::<JobSpec>(&unknown).is_err());
        let negative = JOB.replace(r#""500m""#, "-1");
        let error = serde_json::from_str::<JobSpec>(&negative).unwrap_err();
        assert!(error.to_string().contains("negative"), "{error}");
    }
}
