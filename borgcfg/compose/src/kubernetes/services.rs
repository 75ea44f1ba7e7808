//! Services: their ports go into the jobs that they select, and their names into the host names of all jobs.

use std::collections::BTreeMap;

use cell::container::PARTS_COUNT_MAX;

use super::Draft;
use super::container::{is_tcp, port};
use super::objects::{Manifests, Object};
use crate::Error;
use crate::Level::{Changed, Kept, Noted};
use crate::draft::PUBLIC_MIN;
use crate::tree::Node;

pub(super) fn translate(draft: &mut Draft<'_>) -> Result<(), Error> {
    let manifests = draft.project;
    for (service, selected) in &manifests.services {
        if selected.iter().any(|index| manifests.workloads[*index].job == draft.service.job) {
            service.is_used.set(true);
            apply(draft, service, &name_in_cell(manifests, service, selected))?;
        }
    }
    if !draft.job["container"]["ports"].is_null() {
        draft.drain();
        if draft.count() > 1 {
            let text = "each task needs a machine of its own: the ports are fixed";
            draft.say(Noted, draft.node, text);
        }
    }
    hosts(draft);
    Ok(())
}

/// Returns the name that reaches what a Service selects: that of its one job, or its own, which its jobs share.
fn name_in_cell(manifests: &Manifests<'_>, service: &Object, selected: &[usize]) -> String {
    let names_a_job = manifests.workloads.iter().any(|it| it.job == service.name);
    match selected {
        [only] => manifests.workloads[*only].job.clone(),
        _ if names_a_job => format!("{}-all", service.name),
        _ => service.name.clone(),
    }
}

fn apply(draft: &mut Draft<'_>, service: &Object, name: &str) -> Result<(), Error> {
    let spec = service.node.need("spec")?;
    if name != draft.service.job && !set_once(draft.field("service.name"), name.into()) {
        let text =
            format!("does not reach `{}`, which shares another Service's name", draft.service.job);
        draft.say(Changed, &service.node, text);
    }
    let kind = spec.detail_text("type")?.unwrap_or("ClusterIP");
    let is_headless = spec.detail_text("clusterIP")? == Some("None");
    for item in spec.list("ports")? {
        item.get("name")?;
        if !is_tcp(draft, item)? {
            continue;
        }
        let stated = item.need("port")?;
        let number = stated.number()?;
        let own = port(draft, item.get("targetPort")?.unwrap_or(stated))?;
        let listens_at = draft.job["container"]["ports"][&own].as_u64();
        if is_headless {
            draft.say(Kept, item, format!("becomes `container.ports.{own}`"));
        } else if set_once(&mut draft.field("service.ports")[&own], number.into()) {
            draft.becomes(item, "service.ports");
        } else {
            draft.say(Changed, item, "left out: a port of a job has one number for its clients");
        }
        let outside = item.get("nodePort")?.map(Node::number).transpose()?;
        if kind == "ClusterIP" {
            continue;
        }
        let public = if kind == "LoadBalancer" { Some(number) } else { None };
        let is_free = |it: &u64| *it >= PUBLIC_MIN.into() && Some(*it) != listens_at;
        match public.filter(is_free).or(outside.filter(is_free)) {
            Some(public) if set_once(&mut draft.field("service.public")[&own], public.into()) => {
                draft.say(
                    Noted,
                    item,
                    format!("becomes `service.public`: port {public} of every machine"),
                );
            }
            _ => {
                let text = format!(
                    "is not public: give `service.public` a port from {PUBLIC_MIN} on that no task listens on"
                );
                draft.say(Changed, item, text);
            }
        }
    }
    // A job is either headless or not, and the proxy serves the clients of both kinds of Service.
    let all = draft.project.services.iter();
    let selects = |it: &&(_, Vec<usize>)| {
        it.1.iter().any(|index| draft.project.workloads[*index].job == draft.service.job)
    };
    let is_alone = all.filter(selects).count() == 1;
    if is_headless && !is_alone {
        draft.say(
            Changed,
            &service.node,
            "is not headless, since another Service selects its pods",
        );
    }
    let flags = [
        ("service.headless", is_headless && is_alone),
        ("service.affinity", spec.detail_text("sessionAffinity")? == Some("ClientIP")),
        ("service.with_unready", spec.detail_truth("publishNotReadyAddresses")? == Some(true)),
    ];
    let has_ports = !draft.job["container"]["ports"].is_null();
    for (path, _) in flags.into_iter().filter(|(_, is_set)| *is_set && has_ports) {
        *draft.field(path) = true.into();
    }
    Ok(())
}

/// Sets a field, and returns `false` instead if it has another value already.
fn set_once(field: &mut serde_json::Value, value: serde_json::Value) -> bool {
    let is_free = field.is_null() || *field == value;
    if is_free {
        *field = value;
    }
    is_free
}

/// Gives the job the names that Kubernetes' DNS has for each Service, the short ones first.
fn hosts(draft: &mut Draft<'_>) {
    let manifests = draft.project;
    let mut hosts = BTreeMap::new();
    for ending in [None, Some(".svc.cluster.local"), Some(""), Some(".svc")] {
        for (service, selected) in &manifests.services {
            let Object { name, namespace, .. } = service;
            let target = name_in_cell(manifests, service, selected);
            let host = match ending {
                Some(ending) => format!("{name}.{namespace}{ending}"),
                None if *namespace == draft.service.object.namespace && *name != target => {
                    name.clone()
                }
                None => continue,
            };
            if hosts.len() == PARTS_COUNT_MAX {
                let text = format!("knows only {PARTS_COUNT_MAX} of the Services' host names");
                draft.say(Changed, draft.node, text);
                *draft.field("container.hosts") = hosts.into_iter().collect();
                return;
            }
            hosts.insert(host, target);
        }
    }
    if !hosts.is_empty() {
        *draft.field("container.hosts") = hosts.into_iter().collect();
    }
}
