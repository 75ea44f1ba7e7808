//! The machines and jobs of a trace in the form that a live cell takes.

use cell::container::{CPU_MILLI_MIN, RAM_BYTES_MIN};
use cell::quantity::Scalar;
use cell::spec::{
    ConstraintSpec, GpuSpec, JobSpec, LimitSpec, MachineSpec, OperatorSpec, SpreadSpec, TaskSpec,
};
use cell::{Bytes, Constraint, Job, Machine, MilliCpu, Predicate, Resources, Strength};
use serde_json::json;

/// Room for a shell and `sleep`.
const RAM_MIN: Bytes = Bytes(2 * RAM_BYTES_MIN);

/// A task that sleeps for its own one of the times in `$2`, and for `$1` after a notice.
const SCRIPT: &str =
    r#"trap "sleep $1; exit 143" TERM; set -- $2; shift $(($BORG_INDEX % $#)); sleep $1 & wait"#;

/// Returns a name that a cell takes. Different names stay different.
pub(super) fn name(text: &str) -> String {
    let escaped = text.chars().map(|it| match it {
        'a'..='z' | 'A'..='Z' | '0'..='9' | '-' | '.' => it.to_string(),
        _ => format!("_{:x}_", u32::from(it)),
    });
    if text.is_empty() { "_".to_owned() } else { escaped.collect() }
}

pub(super) fn machine(number: usize, of: &Machine) -> MachineSpec {
    let attributes =
        of.attributes.iter().filter(|it| it.0 != cell::borglet::TASK_ADDRESS_ATTRIBUTE);
    MachineSpec {
        name: format!("m-{number}"),
        count: None,
        cpu: of.capacity.cpu,
        ram: of.capacity.ram,
        disk: of.capacity.disk,
        gpus: of.capacity.gpu_count,
        attributes: attributes.map(|(name, value)| (name.clone(), Scalar(value.clone()))).collect(),
        rack: of.rack.as_deref().map(name),
        power: of.power.as_deref().map(name),
        packages: Default::default(),
    }
}

/// Whether a process could not run within a limit.
pub(super) fn is_too_small(of: &Resources) -> bool {
    (1..CPU_MILLI_MIN).contains(&of.cpu.0) || (1..RAM_MIN.0).contains(&of.ram.0)
}

fn limit(of: &Resources) -> LimitSpec {
    let milli = u32::try_from(of.gpu.milli_each.0).unwrap_or(1000);
    LimitSpec {
        cpu: (of.cpu.0 > 0).then_some(of.cpu.max(MilliCpu(CPU_MILLI_MIN))),
        ram: (of.ram.0 > 0).then_some(of.ram.max(RAM_MIN)),
        disk: of.disk,
        gpu: (of.gpu.total().0 > 0).then_some(GpuSpec { count: of.gpu.count, milli }),
    }
}

fn constraint(of: &Constraint) -> ConstraintSpec {
    let (op, value, values) = match &of.predicate {
        Predicate::Equal(it) => (OperatorSpec::Equal, Some(it.clone()), Vec::new()),
        Predicate::NotEqual(it) => (OperatorSpec::NotEqual, Some(it.clone()), Vec::new()),
        Predicate::Less(it) => (OperatorSpec::Less, Some(it.to_string()), Vec::new()),
        Predicate::Greater(it) => (OperatorSpec::Greater, Some(it.to_string()), Vec::new()),
        Predicate::Exists => (OperatorSpec::Exists, None, Vec::new()),
        Predicate::In(all) => (OperatorSpec::In, None, all.iter().cloned().map(Scalar).collect()),
    };
    let soft = if let Strength::Soft { weight } = of.strength { Some(weight) } else { None };
    ConstraintSpec { attribute: of.attribute.clone(), op, value: value.map(Scalar), values, soft }
}

/// Returns a job without a name and a command, with at least one task.
pub(super) fn job(of: &Job, user: &str, limits: &[Resources]) -> JobSpec {
    let plain = json!({ "name": "", "priority": 0, "count": limits.len(), "limit": {}, "run": { "restart": "never" } });
    let own = (0..).zip(limits).filter(|it| *it.1 != limits[0]).map(|(index, it)| TaskSpec {
        index,
        limit: Some(limit(it)),
        machine: None,
        alloc: None,
        ran_seconds: None,
    });
    JobSpec {
        user: name(user),
        priority: of.priority.get(),
        limit: limit(&limits[0]),
        tasks: own.collect(),
        constraints: of.constraints.iter().map(constraint).collect(),
        different_machines: of.different_machines || of.tied_to_machines,
        spread: of
            .spread
            .iter()
            .map(|it| SpreadSpec { domain: it.domain, max_per_domain: it.max_per_domain })
            .collect(),
        max_disrupted: of.max_disrupted,
        ..serde_json::from_value(plain).expect("these fields are enough")
    }
}

/// Returns the command of tasks that run for these times.
pub(super) fn command(runs_ms: &[u64], grace_ms: u64) -> Vec<String> {
    let seconds = |ms: &u64| format!("{}.{:03}", ms / 1000, ms % 1000);
    let count = if runs_ms.iter().all(|&it| it == runs_ms[0]) { 1 } else { runs_ms.len() };
    let times = runs_ms[..count].iter().map(seconds).collect::<Vec<_>>().join(" ");
    match (count, grace_ms) {
        (1, 0) => vec!["sleep".to_owned(), times],
        _ => ["sh", "-c", SCRIPT, "sh", &seconds(&grace_ms), &times].map(str::to_owned).into(),
    }
}
