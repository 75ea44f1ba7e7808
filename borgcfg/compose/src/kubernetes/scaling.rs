//! A workload's HorizontalPodAutoscaler and PodDisruptionBudget.

use cell::spec::JOB_TASK_COUNT_MAX;
use serde_json::{Value, json};

use super::Draft;
use super::container::{quantity, stated};
use super::workload::share;
use crate::Level::{Changed, Impossible};
use crate::tree::Node;
use crate::{Error, units};

/// Kubernetes' target for an autoscaler without metrics, in percent of the CPU request.
const CPU_PERCENT_DEFAULT: u64 = 80;

pub(super) fn translate(draft: &mut Draft<'_>) -> Result<(), Error> {
    let own = draft.service.object;
    for object in draft.project.beside(draft.service, "HorizontalPodAutoscaler") {
        let target = object.node.need("spec.scaleTargetRef")?;
        if target.need("kind")?.text()? == own.kind && target.need("name")?.text()? == own.name {
            target.cover();
            object.is_used.set(true);
            autoscaler(draft, object.node.need("spec")?)?;
        }
    }
    for object in draft.project.beside(draft.service, "PodDisruptionBudget") {
        if !draft.service.is_selected(object, "spec.selector.matchLabels")? {
            continue;
        }
        object.is_used.set(true);
        let (spec, count, up) =
            (object.node.need("spec")?, draft.count(), |it: u64| it.div_ceil(100));
        let (node, down) = match (spec.get("maxUnavailable")?, spec.get("minAvailable")?) {
            (Some(node), _) => (node, share(node, count, up)?),
            (None, Some(node)) => (node, count.saturating_sub(share(node, count, up)?)),
            (None, None) => continue,
        };
        // Unlike Kubernetes' budget, a job's also holds for updates, which 0 would block.
        let range = 1..=JOB_TASK_COUNT_MAX.into();
        *draft.field("max_disrupted") = draft.fit(node, "max_disrupted", down, range).into();
    }
    Ok(())
}

fn autoscaler(draft: &mut Draft<'_>, spec: &Node) -> Result<(), Error> {
    let range = 1..=JOB_TASK_COUNT_MAX.into();
    let mut scale = json!({});
    for (node, key) in [(spec.get("minReplicas")?, "min"), (Some(spec.need("maxReplicas")?), "max")]
    {
        let Some(node) = node else { continue };
        scale[key] = draft.fit(node, &format!("scale.{key}"), node.number()?, range.clone()).into();
    }
    let metrics = spec.list("metrics")?;
    if metrics.is_empty() {
        let node = spec.get("targetCPUUtilizationPercentage")?;
        let percent = node.map_or(Ok(CPU_PERCENT_DEFAULT), Node::number)?;
        scale["cpu"] = utilization(draft, node.unwrap_or(spec), "cpu", percent)?;
    }
    for metric in metrics {
        metric.cover();
        let Some(resource) = metric.get("resource")? else {
            draft.say(
                Changed,
                metric,
                "left out: see `scale.metric` for a number that tasks serve",
            );
            continue;
        };
        let name = resource.need("name")?.text()?;
        scale[key_of(name)] = match resource.get("target.averageUtilization")? {
            _ if !matches!(name, "cpu" | "memory") => {
                return Err(resource.error("expected the resource `cpu` or `memory`"));
            }
            Some(percent) => utilization(draft, metric, name, percent.number()?)?,
            None => {
                draft.becomes(metric, &format!("scale.{}", key_of(name)));
                amount(name, quantity(name, resource.need("target.averageValue")?)?)
            }
        };
    }
    for (from, key) in [("behavior.scaleUp", "up"), ("behavior.scaleDown", "down")] {
        if let Some(node) = spec.get(from)? {
            scale[key] = pace(draft, node)?;
            draft.becomes(node, &format!("scale.{key}"));
        }
    }
    if scale["cpu"].is_null() && scale["ram"].is_null() {
        draft.say(Impossible, spec, "has no metric by which a cell can scale");
    } else {
        let (min, max) = (scale["min"].as_u64().unwrap_or(1), scale["max"].as_u64().unwrap_or(1));
        let count = draft.count().max(min).min(max);
        *draft.field("count") = (count != 1).then_some(count).into();
        *draft.field("scale") = scale;
    }
    Ok(())
}

fn key_of(resource: &str) -> &'static str {
    if resource == "cpu" { "cpu" } else { "ram" }
}

fn amount(resource: &str, value: u64) -> Value {
    if resource == "cpu" { units::cores(value) } else { units::size(value) }
}

/// Returns the target for a utilisation, which Kubernetes takes of the request, and a job of the limit.
fn utilization(
    draft: &mut Draft<'_>,
    at: &Node,
    resource: &str,
    percent: u64,
) -> Result<Value, Error> {
    let [limit, request] = stated(draft, resource)?.map(|it| it.map(|it| quantity(resource, it)));
    let (limit, request) = (limit.transpose()?, request.transpose()?);
    if draft.job["limit"][key_of(resource)].is_null() {
        draft.say(Changed, at, format!("left out: the container has no request of {resource}"));
        return Ok(Value::Null);
    }
    draft.becomes(at, &format!("scale.{}", key_of(resource)));
    Ok(match request.filter(|request| limit.is_some_and(|limit| limit != *request)) {
        Some(request) => amount(resource, request.saturating_mul(percent).div_ceil(100)),
        None => format!("{percent}%").into(),
    })
}

fn pace(draft: &mut Draft<'_>, node: &Node) -> Result<Value, Error> {
    let mut pace = json!({});
    if let Some(window) = node.get("stabilizationWindowSeconds")? {
        pace["window_seconds"] = window.number()?.into();
    }
    for policy in node.list("policies")? {
        let key = if policy.need("type")?.text()? == "Pods" { "tasks" } else { "percent" };
        let (value, period) =
            (policy.need("value")?.number()?, policy.need("periodSeconds")?.number()?);
        if !pace[key].is_null() || pace["period_seconds"].as_u64().is_some_and(|it| it != period) {
            draft.say(
                Changed,
                policy,
                "left out: a job has one period, and one policy of each type",
            );
        } else {
            (pace[key], pace["period_seconds"]) = (value.into(), period.into());
        }
    }
    if let Some(select) = node.get("selectPolicy")? {
        match select.text()? {
            "Disabled" => (pace["tasks"], pace["percent"]) = (0.into(), Value::Null),
            "Min" if !pace["tasks"].is_null() && !pace["percent"].is_null() => {
                draft.say(
                    Changed,
                    select,
                    "left out: of two policies the one that allows more holds",
                );
            }
            _ => {}
        }
    }
    Ok(Some(pace).filter(|pace| *pace != json!({})).into())
}
