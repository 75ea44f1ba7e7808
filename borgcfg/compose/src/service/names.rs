//! Host names by which services find each other: their own, `links`, `container_name`, `hostname`
//! and the aliases of `networks`. All become `container.hosts`.

use std::collections::BTreeMap;

use cell::container::PARTS_COUNT_MAX;

use super::Draft;
use crate::Error;
use crate::Level::{Changed, Kept, Noted};
use crate::tree::Node;

/// Returns a name if `container.hosts` allows it. Compose allows the same characters in its names.
pub(crate) fn host_name<'t>(node: &Node, name: &'t str) -> Result<&'t str, Error> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if (1..=253).contains(&name.len()) && name.chars().all(is_plain) {
        return Ok(name);
    }
    Err(node.error("expected a name of 1 to 253 letters, digits, `-`, `_` and `.`"))
}

/// Returns the further names of a service, each with its field.
pub(crate) fn aliases(service: &Node) -> Result<Vec<(&str, &Node)>, Error> {
    let mut nodes = Vec::from_iter(service.get("container_name")?);
    nodes.extend(service.get("hostname")?);
    for (_, network) in service.entries("networks")? {
        nodes.extend(network.list("aliases")?);
    }
    let mut aliases = Vec::new();
    for node in nodes {
        match host_name(node, node.text()?) {
            Ok(name) => aliases.push((name, node)),
            // Swarm allows templates and wildcards here, which are reported as left out.
            Err(_) => node.is_read.set(false),
        }
    }
    Ok(aliases)
}

/// Reads `SERVICE[:ALIAS]`.
pub(crate) fn link(item: &Node) -> Result<(&str, &str), Error> {
    let text = item.text()?;
    let (service, alias) = text.split_once(':').unwrap_or((text, text));
    Ok((service, host_name(item, alias)?))
}

pub(super) fn unreachable(service: &str) -> String {
    format!(
        "`{service}` declares no TCP port, so no job can reach it by name: if it listens, add its \
         ports to its `expose`"
    )
}

pub(super) fn translate(draft: &mut Draft<'_>) -> Result<(), Error> {
    let (project, service) = (draft.project, draft.service);
    own_names(draft)?;
    // Links and dependencies come first, so that they are there if not all names fit.
    let mut wanted = Vec::new();
    for item in draft.node.list("links")? {
        let (name, alias) = link(item)?;
        match project.service(name).filter(|other| other.is_reachable()) {
            Some(other) => {
                wanted.push((alias, &other.job));
                draft.becomes(item, "container.hosts");
            }
            None => draft.say(Changed, item, unreachable(name)),
        }
    }
    let needed = service.needs.keys().filter_map(|name| project.hosts.get_key_value(name));
    let others = needed.chain(&project.hosts).map(|(name, job)| (*name, job));
    let mut hosts = BTreeMap::new();
    for (name, job) in wanted.into_iter().chain(others) {
        if hosts.len() == PARTS_COUNT_MAX && !hosts.contains_key(name) {
            let text = format!(
                "knows only {PARTS_COUNT_MAX} of the project's host names: list the services that \
                 it calls in `depends_on` or `links`"
            );
            draft.say(Changed, draft.node, text);
            break;
        }
        hosts.entry(name).or_insert(job.as_str());
    }
    if !hosts.is_empty() {
        *draft.field("container.hosts") = hosts.into_iter().collect();
    }
    Ok(())
}

fn own_names(draft: &mut Draft<'_>) -> Result<(), Error> {
    let (project, service) = (draft.project, draft.service);
    for (alias, node) in aliases(draft.node)? {
        match project.hosts.get(alias).filter(|_| service.is_reachable()) {
            None => draft.say(Noted, node, "left out: only a service with ports has host names"),
            Some(job) if *job != service.job => {
                draft.say(Changed, node, format!("left out: the name stands for the job `{job}`"));
            }
            Some(_) if node.field.ends_with(".hostname") => {
                draft.say(Noted, node, "others find the job by it, but it is not the task's own");
            }
            Some(_) => draft.say(Kept, node, "becomes a name in `container.hosts` of each job"),
        }
    }
    for (_, network) in draft.node.entries("networks")? {
        draft.say(Noted, network, "a cell has one network, which keeps no services apart");
        for alias in network.list("aliases")? {
            if host_name(alias, alias.text()?).is_err() {
                draft.say(Changed, alias, "left out: it is no plain host name");
            }
        }
    }
    Ok(())
}
