//! How many tasks a job has, and where: `scale`, and `mode`, `replicas` and `placement` of `deploy`.

use std::collections::BTreeSet;

use cell::spec::JOB_TASK_COUNT_MAX;
use serde_json::json;

use super::Draft;
use crate::Error;
use crate::Level::{Changed, Kept, Noted};
use crate::tree::Node;

pub(super) fn translate(draft: &mut Draft<'_>) -> Result<(), Error> {
    if let Some(mode) = draft.node.get("deploy.mode")? {
        match mode.text()? {
            "global" | "global-job" => {
                *draft.field("run.every_machine") = true.into();
                draft.becomes(mode, "run.every_machine");
            }
            "replicated" | "replicated-job" => draft.say(Kept, mode, "the job has `count` tasks"),
            _ => return Err(mode.error("expected `replicated` or `global`")),
        }
    }
    if let Some(node) = draft.either(["deploy.replicas", "scale"])? {
        if draft.is_global() {
            draft.say(Noted, node, "left out: the job has a task on every machine");
        } else {
            let count = draft.fit(node, "count", node.number()?, 0..=JOB_TASK_COUNT_MAX.into());
            draft.set_number("count", count, 1);
            if count > 1 && draft.service.is_reachable() {
                let text = format!("{count} replicas need {count} machines: their ports are fixed");
                draft.say(Noted, node, text);
            }
        }
    }
    for item in draft.node.list("deploy.placement.constraints")? {
        constraint(draft, item)?;
    }
    spread(draft)
}

fn constraint(draft: &mut Draft<'_>, item: &Node) -> Result<(), Error> {
    let text = item.text()?;
    let (op, (name, value)) = [("!=", "!="), ("==", "="), ("=", "=")]
        .into_iter()
        .find_map(|(written, op)| Some((op, text.split_once(written)?)))
        .ok_or_else(|| item.error("expected `NAME == VALUE` or `NAME != VALUE`"))?;
    let attribute = attribute(name);
    draft.push("constraints", json!({ "attribute": attribute, "op": op, "value": value.trim() }));
    // Swarm knows such facts as `node.role` by itself, and a cell does not.
    let level = if name.contains(".labels.") { Noted } else { Changed };
    let text = format!("becomes a constraint: give the machines the attribute `{attribute}`");
    draft.say(level, item, text);
    Ok(())
}

fn spread(draft: &mut Draft<'_>) -> Result<(), Error> {
    if let Some(node) = draft.node.get("deploy.placement.max_replicas_per_node")? {
        match node.number()? {
            0 => draft.say(Kept, node, "0 states no limit"),
            most => {
                let most = draft.fit(node, "spread", most, 1..=JOB_TASK_COUNT_MAX.into());
                draft.push("spread", json!({ "domain": "machine", "max_per_domain": most }));
            }
        }
    }
    let mut domains = BTreeSet::new();
    for item in draft.node.list("deploy.placement.preferences")? {
        let domain = attribute(item.need("spread")?.text()?);
        if matches!(domain, "rack" | "power") {
            domains.insert(domain);
            draft.becomes(item, "spread");
        } else {
            domains.insert("rack");
            draft.say(Changed, item, "tasks spread over racks: a cell spreads over no label");
        }
    }
    domains.into_iter().for_each(|domain| draft.push("spread", json!({ "domain": domain })));
    Ok(())
}

fn attribute(name: &str) -> &str {
    let name = name.trim();
    let prefixes = ["node.labels.", "engine.labels.", "node.platform.", "node."];
    prefixes.into_iter().find_map(|prefix| name.strip_prefix(prefix)).unwrap_or(name)
}
