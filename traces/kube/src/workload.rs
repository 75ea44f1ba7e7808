//! Kubernetes' own controllers: how many pods they want, and what the pods are like.
//!
//! A CronJob is read as a single run.

use cell::kube::Selector;
use k8s_openapi::api::{apps::v1 as apps, batch::v1 as batch, core::v1 as core};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};

use super::dump::{Controller, Origin, Shape};
use super::eviction::Tolerance;
use super::fault::Fault;
use super::objects::Reading;
use super::pod::{Template, template};
use super::rollout::NextRevision;
use super::selector::{equal_to, spec_selector};

/// Maximum number of tasks for which one object may stand, as in `cell::spec`.
pub(super) const REPLICAS_MAX: u32 = cell::spec::JOB_TASK_COUNT_MAX;
/// Path of the pods' spec in most controllers.
const SPEC: &str = "spec.template.spec";

/// Reads a ReplicationController.
pub(super) fn replication_controller(reading: &Reading<'_>) -> Result<Controller, Fault> {
    let of: core::ReplicationController = reading.decode()?;
    let spec = of.spec.ok_or_else(no_spec)?;
    let pods = spec.template.unwrap_or_default();
    let labels = pods.metadata.as_ref().and_then(|metadata| metadata.labels.clone());
    let selector = spec.selector.or(labels).unwrap_or_default();
    Ok(Controller {
        selector: Some(Selector(equal_to(&selector))),
        ..replicated(reading, &of.metadata, spec.replicas, &pods)?
    })
}

/// Reads a Deployment.
pub(super) fn deployment(reading: &Reading<'_>) -> Result<Controller, Fault> {
    let of: apps::Deployment = reading.decode()?;
    let spec = of.spec.ok_or_else(no_spec)?;
    let selector = Some(selector(reading, &spec.selector, &spec.template)?);
    let deployment = replicated(reading, &of.metadata, spec.replicas, &spec.template)?;
    let replicas = count("replicas", spec.replicas)?;
    let next_revision =
        NextRevision::of(&spec, replicas, &reading.identity.namespace, &reading.values);
    Ok(Controller { selector, next_revision: next_revision.map(Box::new), ..deployment })
}

/// Reads a ReplicaSet.
pub(super) fn replica_set(reading: &Reading<'_>) -> Result<Controller, Fault> {
    let of: apps::ReplicaSet = reading.decode()?;
    let spec = of.spec.ok_or_else(no_spec)?;
    let pods = spec.template.unwrap_or_default();
    Ok(Controller {
        selector: Some(selector(reading, &spec.selector, &pods)?),
        ..replicated(reading, &of.metadata, spec.replicas, &pods)?
    })
}

/// Reads a StatefulSet. Its volume claims count as volumes of its pods.
pub(super) fn stateful_set(reading: &Reading<'_>) -> Result<Controller, Fault> {
    let of: apps::StatefulSet = reading.decode()?;
    let spec = of.spec.ok_or_else(no_spec)?;
    let first = spec.ordinals.and_then(|ordinals| ordinals.start).unwrap_or(0);
    let first = u32::try_from(first)
        .map_err(|_| Fault::of("spec.ordinals.start", format!("{first} is negative")))?;
    let shape = Shape::Ordinals { first, count: count("replicas", spec.replicas)? };
    let claims = spec.volume_claim_templates.as_ref().map_or(0, Vec::len);
    let is_parallel = spec.pod_management_policy.as_deref() == Some("Parallel");
    let mut set = Controller {
        shape,
        tolerance: if is_parallel { Tolerance::Unlimited } else { Tolerance::InOrder },
        selector: Some(selector(reading, &spec.selector, &spec.template)?),
        ..replicated(reading, &of.metadata, None, &spec.template)?
    };
    let volume_count = &mut set.template.pod.volume_count;
    *volume_count = volume_count.saturating_add(u32::try_from(claims).unwrap_or(u32::MAX));
    let names =
        spec.volume_claim_templates.iter().flatten().filter_map(|it| it.metadata.name.as_ref());
    set.template.claim_prefixes =
        names.map(|name| format!("{name}-{}", reading.identity.name)).collect();
    Ok(set)
}

/// Reads a DaemonSet.
pub(super) fn daemon_set(reading: &Reading<'_>) -> Result<Controller, Fault> {
    let of: apps::DaemonSet = reading.decode()?;
    let spec = of.spec.ok_or_else(no_spec)?;
    selector(reading, &spec.selector, &spec.template)?;
    Ok(Controller {
        shape: Shape::EachNode,
        ..replicated(reading, &of.metadata, None, &spec.template)?
    })
}

/// Reads a Job.
pub(super) fn job(reading: &Reading<'_>) -> Result<Controller, Fault> {
    let of: batch::Job = reading.decode()?;
    let spec = of.spec.as_ref().ok_or_else(no_spec)?;
    let shape = of_job(spec, of.status.as_ref())?;
    let tolerance = Tolerance::of_job(spec, of.status.as_ref());
    Ok(Controller { shape, tolerance, ..replicated(reading, &of.metadata, None, &spec.template)? })
}

/// Reads a CronJob as one of the jobs that it makes, or as none if it is suspended.
pub(super) fn cron_job(reading: &Reading<'_>) -> Result<Controller, Fault> {
    let of: batch::CronJob = reading.decode()?;
    let spec = of.spec;
    let within = |fault: Fault| fault.within("spec.jobTemplate");
    let job = spec.job_template.spec.ok_or_else(|| within(no_spec()))?;
    let pods = job.template.spec.as_ref();
    let path = format!("spec.jobTemplate.{SPEC}");
    let pods = pods.ok_or_else(|| Fault::of(&path, "missing"))?;
    let shape = match spec.suspend {
        Some(true) => Shape::LiveOnly,
        _ => of_job(&job, None).map_err(within)?,
    };
    let metadata = job.template.metadata.as_ref();
    let template = template(pods, metadata, &reading.identity.namespace, &reading.values);
    Ok(Controller {
        shape,
        assumed: (shape != Shape::LiveOnly).then_some("one run at a time"),
        is_fallback: true,
        ..of_one_pod(reading.origin(&of.metadata), template, path)?
    })
}

fn no_spec() -> Fault {
    Fault::of("spec", "missing")
}

/// Returns a controller of one pod.
fn of_one_pod(
    origin: Origin,
    template: Result<Template, Fault>,
    spec_path: String,
) -> Result<Controller, Fault> {
    Ok(Controller {
        origin,
        part: None,
        shape: Shape::Replicas(1),
        assumed: None,
        is_fallback: false,
        is_gang: false,
        tolerance: Tolerance::Unlimited,
        template: template.map_err(|fault| fault.within(&spec_path))?,
        spec_path,
        selector: None,
        next_revision: None,
    })
}

/// Returns a controller of `replicas` pods, without a selector.
pub(super) fn replicated(
    reading: &Reading<'_>,
    metadata: &ObjectMeta,
    replicas: Option<i32>,
    pods: &core::PodTemplateSpec,
) -> Result<Controller, Fault> {
    let shape = Shape::Replicas(count("replicas", replicas)?);
    let spec = pods.spec.as_ref().ok_or_else(|| Fault::of(SPEC, "missing"))?;
    let template =
        template(spec, pods.metadata.as_ref(), &reading.identity.namespace, &reading.values);
    Ok(Controller { shape, ..of_one_pod(reading.origin(metadata), template, SPEC.to_owned())? })
}

/// Returns a controller's selector. If it is empty, the template's labels are the selector, as in
/// the oldest API versions.
fn selector(
    reading: &Reading<'_>,
    selector: &LabelSelector,
    pods: &core::PodTemplateSpec,
) -> Result<Selector, Fault> {
    let read = spec_selector(selector, &reading.values)?;
    let labels = pods.metadata.as_ref().and_then(|metadata| metadata.labels.as_ref());
    Ok(if read.0.is_empty() { Selector(equal_to(labels.into_iter().flatten())) } else { read })
}

/// Checks a number of pods. If it is missing, the number is 1, as in the API.
pub(super) fn count(key: &str, number: Option<i32>) -> Result<u32, Fault> {
    let number = number.unwrap_or(1);
    let problem = || {
        Fault::new(format_args!("{number} is not in 0..={REPLICAS_MAX}")).within(key).within("spec")
    };
    u32::try_from(number).ok().filter(|&count| count <= REPLICAS_MAX).ok_or_else(problem)
}

/// Returns the number of pods that a job runs in parallel, but no more than it still has to
/// complete. If the job states no number of completions, the first success means that no work is
/// left for new pods.
fn of_job(spec: &batch::JobSpec, status: Option<&batch::JobStatus>) -> Result<Shape, Fault> {
    let parallelism = count("parallelism", spec.parallelism)?;
    let succeeded = status.and_then(|status| status.succeeded).unwrap_or(0).max(0);
    let conditions = status.and_then(|status| status.conditions.as_ref()).into_iter().flatten();
    let is_over = conditions
        .filter(|condition| condition.status == "True")
        .any(|condition| matches!(condition.type_.as_str(), "Complete" | "Failed"));
    if is_over || spec.suspend == Some(true) {
        return Ok(Shape::LiveOnly);
    }
    Ok(match (spec.completions, spec.parallelism) {
        (None, Some(_)) if succeeded > 0 => Shape::LiveOnly,
        (None, Some(_)) => Shape::Replicas(parallelism),
        (completions, _) => {
            let left = count("completions", completions)?.saturating_sub(succeeded.unsigned_abs());
            Shape::Replicas(parallelism.min(left))
        }
    })
}
