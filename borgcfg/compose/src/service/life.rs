//! When tasks start and stop: `depends_on`, restarts, the grace period and updates.

use cell::spec::{JOB_TASK_COUNT_MAX, RunSpec};

use super::Draft;
use crate::Level::{Changed, Kept, Noted};
use crate::{Error, units};

pub(super) fn translate(draft: &mut Draft<'_>) -> Result<(), Error> {
    restart(draft)?;
    dependencies(draft)?;
    let usual = RunSpec::default();
    for (from, path, most, default) in [
        ("stop_grace_period", "run.grace_seconds", 3600, usual.grace_seconds),
        ("deploy.update_config.monitor", "run.healthy_seconds", 86_400, usual.healthy_seconds),
    ] {
        if let Some(node) = draft.node.get(from)? {
            let seconds = draft.fit(node, path, units::duration_ms(node)?.div_ceil(1000), 0..=most);
            draft.set_number(path, seconds, default);
        }
    }
    if let Some(node) = draft.node.get("deploy.update_config.parallelism")? {
        let most = u64::from(JOB_TASK_COUNT_MAX);
        let count = match node.number()? {
            // 0 stands for all tasks at once.
            0 if draft.is_global() => most,
            0 => draft.count().max(1),
            count => count,
        };
        let count = draft.fit(node, "run.update_max_down", count, 1..=most);
        draft.set_number("run.update_max_down", count, usual.update_max_down);
    }
    Ok(())
}

fn restart(draft: &mut Draft<'_>) -> Result<(), Error> {
    let Some(node) = draft.either(["deploy.restart_policy", "restart"])? else {
        *draft.field("run.restart") = "never".into();
        return Ok(());
    };
    let (condition, attempts) = if node.is_map() {
        (node.detail_text("condition")?.unwrap_or("any"), node.detail_text("max_attempts")?)
    } else {
        let (condition, attempts) = node.text()?.split_once(':').unzip();
        (condition.unwrap_or(node.text()?), attempts)
    };
    match condition {
        "" | "no" | "none" | "false" => *draft.field("run.restart") = "never".into(),
        "always" | "unless-stopped" | "any" => *draft.field("run.restart") = "always".into(),
        "on-failure" => {}
        _ if node.is_map() => return Err(node.error("expected `none`, `on-failure` or `any`")),
        _ => return Err(node.error("expected `no`, `on-failure`, `always` or `unless-stopped`")),
    }
    draft.becomes(node, "run.restart");
    let attempts = attempts.unwrap_or("0").parse::<u32>();
    let attempts = attempts.map_err(|_| node.error("expected a whole number of attempts"))?;
    if attempts > 0 {
        // Compose counts restarts, and the first failure comes before the first of them.
        let count = draft.fit(node, "run.failures_max", u64::from(attempts) + 1, 1..=1_000_000);
        *draft.field("run.failures_max") = count.into();
    }
    Ok(())
}

fn dependencies(draft: &mut Draft<'_>) -> Result<(), Error> {
    for (name, node) in draft.node.entries("depends_on")? {
        let Some(other) = draft.project.service(name) else {
            node.cover();
            draft.say(Noted, node, "left out: the service is not active, and not required");
            continue;
        };
        match node.get("condition")?.map(|it| it.text()).transpose()? {
            Some("service_completed_successfully") => {
                draft.push("run.start_after", other.job.as_str().into());
                draft.becomes(node, "run.start_after");
            }
            None | Some("service_started" | "service_healthy") => {
                let mut text =
                    format!("the job does not wait for `{name}`: its program has to try again");
                if draft.job["run"]["restart"] == "never" {
                    text += ", or needs `restart: on-failure`";
                }
                draft.say(Changed, node, text);
                if !other.is_reachable() {
                    draft.say(Changed, node, super::names::unreachable(name));
                }
            }
            Some(_) => {
                return Err(node.need("condition")?.error(
                    "expected `service_started`, `service_healthy` or \
                     `service_completed_successfully`",
                ));
            }
        }
        if let Some(restart) = node.get("restart")? {
            let level = if restart.truth()? { Changed } else { Kept };
            draft.say(level, restart, format!("an update of `{name}` does not restart this job"));
        }
    }
    Ok(())
}

/// Translates the order of an update, which depends on the job's volumes.
pub(super) fn order(draft: &mut Draft<'_>) -> Result<(), Error> {
    let Some(node) = draft.node.get("deploy.update_config.order")? else { return Ok(()) };
    match node.text()? {
        "stop-first" => draft.say(Kept, node, "a cell does so anyway"),
        "start-first" => {
            draft.surge(node, draft.job["run"]["update_max_down"].as_u64().unwrap_or(1).min(1000));
        }
        _ => return Err(node.error("expected `stop-first` or `start-first`")),
    }
    Ok(())
}
