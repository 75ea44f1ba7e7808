//! Checks of jobs that are to run on real machines. Fake machines run any job, so a master takes it.

use cell::JobKind;
use cell::container::{CPU_MILLI_MIN, RAM_BYTES_MIN};
use cell::spec::{JobSpec, LimitSpec, SpecError};

/// Checks that a machine can run a job's tasks: they have a program, and limits that can be enforced.
pub(crate) fn check(spec: &JobSpec, kind: JobKind) -> Result<(), SpecError> {
    let container = spec.container.as_deref();
    let has_own = container.is_some_and(|it| it.bundle.is_some() || it.image.is_some());
    if kind == JobKind::Job && spec.run.command.is_empty() && !has_own {
        let problem =
            "is missing: name the program and its arguments, such as `[python3, serve.py]`";
        return Err(SpecError::new("run.command", problem));
    }
    check_limit("limit", &spec.limit)?;
    for (number, task) in spec.tasks.iter().enumerate() {
        if let Some(limit) = &task.limit {
            check_limit(&format!("tasks[{number}].limit"), limit)?;
        }
    }
    Ok(())
}

fn check_limit(field: &str, limit: &LimitSpec) -> Result<(), SpecError> {
    if let Some(cpu) = limit.cpu.filter(|cpu| cpu.0 < CPU_MILLI_MIN) {
        let problem =
            format!("{}m is too little: a machine can enforce {CPU_MILLI_MIN}m and more", cpu.0);
        return Err(SpecError::new(format!("{field}.cpu"), problem));
    }
    if let Some(ram) = limit.ram.filter(|ram| ram.0 < RAM_BYTES_MIN) {
        let least = RAM_BYTES_MIN >> 20;
        let problem = format!(
            "{} bytes are too little: a machine can enforce {least}MiB and more; a number without a unit \
             counts bytes",
            ram.0
        );
        return Err(SpecError::new(format!("{field}.ram"), problem));
    }
    Ok(())
}
