//! What a workload's kind decides: the number of tasks, restarts, the schedule and updates. Also the pod's placement.

use cell::spec::{JOB_TASK_COUNT_MAX, RunSpec};
use serde_json::json;

use super::Draft;
use crate::Error;
use crate::Level::{Changed, Impossible, Kept, Noted};
use crate::tree::Node;

/// Kubernetes' default `backoffLimit`.
const RETRIES_DEFAULT: u64 = 6;

/// Kubernetes' default `terminationGracePeriodSeconds`.
const GRACE_SECONDS_DEFAULT: u64 = 30;

pub(super) fn translate(draft: &mut Draft<'_>) -> Result<(), Error> {
    let (node, pod) = (draft.node, draft.service.pod);
    let policy = pod.get("restartPolicy")?;
    let restart = match (draft.service.object.kind.as_str(), policy.map(Node::text).transpose()?) {
        ("CronJob", _) => {
            schedule(draft)?;
            batch(draft, node.need("spec.jobTemplate.spec")?)?;
            None
        }
        ("Job", _) => batch(draft, node.need("spec")?).map(|()| None)?,
        ("Pod", Some("OnFailure")) => None,
        ("Pod", Some("Never")) => Some("never"),
        (_, None | Some("Always")) => Some("always"),
        _ => return Err(pod.need("restartPolicy")?.error("expected `Always`")),
    };
    *draft.field("run.restart") = restart.into();
    policy.into_iter().for_each(|policy| draft.becomes(policy, "run.restart"));
    match draft.service.object.kind.as_str() {
        "DaemonSet" => *draft.field("run.every_machine") = true.into(),
        "StatefulSet" => {
            let text = "its tasks start together, and have no host names of their own";
            draft.say(Changed, node, text);
        }
        _ => {}
    }
    if let Some(replicas) = node.get("spec.replicas")? {
        count(draft, replicas)?;
    }
    let usual = RunSpec::default();
    let grace = pod.get("terminationGracePeriodSeconds")?;
    let grace = grace.map(|it| Ok(draft.fit(it, "run.grace_seconds", it.number()?, 0..=3600)));
    let grace = grace.transpose()?.unwrap_or(GRACE_SECONDS_DEFAULT);
    draft.set_number("run.grace_seconds", grace, usual.grace_seconds);
    if let Some(ready) = node.get("spec.minReadySeconds")? {
        let seconds = draft.fit(ready, "run.healthy_seconds", ready.number()?, 0..=86_400);
        draft.set_number("run.healthy_seconds", seconds, usual.healthy_seconds);
    }
    for (attribute, value) in pod.entries("nodeSelector")? {
        if (attribute, value.text()?) == ("kubernetes.io/os", "linux") {
            draft.say(Kept, value, "every machine of a cell runs Linux");
            continue;
        }
        draft.push(
            "constraints",
            json!({"attribute": attribute, "op": "=", "value": value.text()?}),
        );
        let text = format!("becomes a constraint: give the machines the attribute `{attribute}`");
        draft.say(Noted, value, text);
    }
    Ok(())
}

fn count(draft: &mut Draft<'_>, node: &Node) -> Result<(), Error> {
    let count = draft.fit(node, "count", node.number()?, 0..=JOB_TASK_COUNT_MAX.into());
    draft.set_number("count", count, 1);
    Ok(())
}

/// Translates the `spec` of a Job.
fn batch(draft: &mut Draft<'_>, spec: &Node) -> Result<(), Error> {
    let (completions, parallelism) = (spec.get("completions")?, spec.get("parallelism")?);
    if let Some(node) = completions.or(parallelism) {
        count(draft, node)?;
    }
    let at_once = parallelism.map_or(Ok(1), Node::number)?;
    if let Some(completions) = completions {
        let at = parallelism.unwrap_or(completions);
        if at_once < draft.count() && at_once > 0 && draft.service.object.kind == "Job" {
            *draft.field("run.max_running") = at_once.into();
            parallelism.into_iter().for_each(|it| draft.becomes(it, "run.max_running"));
        } else if at_once < draft.count() {
            draft.say(Changed, at, "all tasks start at once, as far as the cell has room");
        } else if parallelism.is_some() {
            draft.say(Kept, at, "all tasks start at once");
        }
    }
    // The first failure comes before the first retry.
    let retries = spec.get("backoffLimit")?;
    let failures = retries.map_or(Ok(RETRIES_DEFAULT), Node::number)?.saturating_add(1);
    let failures =
        retries.map_or(failures, |it| draft.fit(it, "run.failures_max", failures, 1..=1_000_000));
    *draft.field("run.failures_max") = failures.into();
    if let Some(retries) = retries.filter(|_| draft.count() > 1) {
        draft.say(Noted, retries, "holds for each task, not for all together");
    }
    if let Some(node) = spec.get("activeDeadlineSeconds")? {
        let path = "run.time_limit_seconds";
        *draft.field(path) = draft.fit(node, path, node.number()?, 1..=31_536_000).into();
        draft.say(Noted, node, "holds for each run of a task, without the time that it waits");
    }
    Ok(())
}

fn schedule(draft: &mut Draft<'_>) -> Result<(), Error> {
    let spec = draft.node.need("spec")?;
    let node = spec.need("schedule")?;
    let cron = match node.text()?.trim() {
        "@yearly" | "@annually" => "0 0 1 1 *",
        "@monthly" => "0 0 1 * *",
        "@weekly" => "0 0 * * 0",
        "@daily" | "@midnight" => "0 0 * * *",
        "@hourly" => "0 * * * *",
        other => other,
    };
    *draft.field("run.schedule.cron") = with_ranges(&cron.replace('?', "*")).into();
    draft.becomes(node, "run.schedule.cron");
    if let Some(zone) = spec.get("timeZone")? {
        *draft.field("run.schedule.zone") = zone.text()?.into();
        draft.becomes(zone, "run.schedule.zone");
    }
    let policy = spec.get("concurrencyPolicy")?;
    let level = match policy.map(Node::text).transpose()? {
        Some("Forbid") => Kept,
        None => Noted,
        Some(_) => Changed,
    };
    draft.say(level, policy.unwrap_or(node), "a time at which a run still goes on is left out");
    if let Some(suspend) = spec.get("suspend")? {
        if suspend.truth()? {
            draft.say(Impossible, suspend, "a cron job cannot be suspended: it would run");
        } else {
            draft.say(Kept, suspend, "a cell does so anyway");
        }
    }
    Ok(())
}

/// Rewrites `5/15`, which Kubernetes' parser takes for `5-59/15` and ours refuses.
fn with_ranges(cron: &str) -> String {
    let field = |(field, last): (&str, Option<u8>)| {
        let part = |part: &str| match (part.split_once('/'), last) {
            (Some((first, step)), Some(last)) if !first.contains(['*', '-']) => {
                format!("{first}-{last}/{step}")
            }
            _ => part.to_owned(),
        };
        field.split(',').map(part).collect::<Vec<_>>().join(",")
    };
    let lasts = [59, 23, 31, 12, 6].map(Some).into_iter().chain(std::iter::repeat(None));
    cron.split_whitespace().zip(lasts).map(field).collect::<Vec<_>>().join(" ")
}

/// Translates the strategy of rolling updates.
pub(super) fn strategy(draft: &mut Draft<'_>) -> Result<(), Error> {
    const GAP: &str =
        "an update stops a task before it starts the new one, unless `run.max_surge` is set";
    let mut surges = draft.service.object.kind == "Deployment";
    let Some(strategy) = draft.either(["spec.strategy", "spec.updateStrategy"])? else {
        if surges {
            draft.say(Noted, draft.node, GAP);
        }
        return Ok(());
    };
    let tasks = draft.count().max(1);
    if let Some(kind) = strategy.get("type")? {
        match kind.text()? {
            "RollingUpdate" => draft.say(Kept, kind, "a cell does so anyway"),
            "Recreate" => {
                surges = false;
                draft.set_number("run.update_max_down", tasks, 1);
                draft.becomes(kind, "run.update_max_down");
            }
            _ => draft.say(Changed, kind, "left out: every update is a rolling update"),
        }
    }
    let surge = strategy.get("rollingUpdate.maxSurge")?;
    let down = strategy.get("rollingUpdate.maxUnavailable")?;
    let down = down.map(|it| Ok((it, share(it, tasks, |it| it / 100)?))).transpose()?;
    // Kubernetes' default is a quarter, rounded down.
    let down = down.or(surge.filter(|_| surges && tasks < 4).map(|it| (it, 0)));
    match down {
        Some((node, 0)) => {
            let extra = surge.map(|it| share(it, tasks, |it| it.div_ceil(100))).transpose()?;
            draft.surge(surge.unwrap_or(node), extra.unwrap_or(tasks.div_ceil(4)).max(1));
            return Ok(());
        }
        Some((node, count)) => {
            let most = u64::from(JOB_TASK_COUNT_MAX);
            let count = draft.fit(node, "run.update_max_down", count, 1..=most);
            draft.set_number("run.update_max_down", count, 1);
        }
        None if surges => draft.say(Noted, draft.node, GAP),
        None => {}
    }
    if let Some(surge) = surge {
        draft.say(
            Noted,
            surge,
            "left out: an update starts extra tasks only with `maxUnavailable: 0`",
        );
    }
    Ok(())
}

/// Reads a number of tasks, or a percentage of `all`; `rounded` divides by 100.
pub(super) fn share(node: &Node, all: u64, rounded: fn(u64) -> u64) -> Result<u64, Error> {
    match node.text()?.strip_suffix('%').map(str::parse::<u64>) {
        Some(Ok(percent)) => Ok(rounded(all.saturating_mul(percent))),
        Some(Err(_)) => Err(node.error("expected a whole number or a percentage, such as `25%`")),
        None => node.number(),
    }
}
