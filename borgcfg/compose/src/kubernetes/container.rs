//! A pod's container: image, command, variables, resources, ports and probes.

use cell::GPU_DEVICE_COUNT_MAX;
use cell::container::{CPU_MILLI_MIN, RAM_BYTES_MIN};
use serde_json::{Value, json};
use traces::manifests::{milli_quantity, whole_quantity};

use super::Draft;
use crate::Level::{Changed, Impossible, Noted};
use crate::service::looks_secret;
use crate::tree::Node;
use crate::variables::Variables;
use crate::{Error, units};

pub(super) const NO_SECRETS: &str = "a cell stores no secrets: an operator puts a file on the machines, which `container.secrets` names";

pub(super) fn translate(draft: &mut Draft<'_>) -> Result<(), Error> {
    let container = draft.service.container;
    for other in draft.service.pod.list("containers")?.iter().skip(1) {
        other.cover();
        draft.say(
            Impossible,
            other,
            "a task is one container: make a job of each, in one alloc set",
        );
    }
    container.get("name")?;
    let image = container.need("image")?;
    *draft.field("container.image") = image.text()?.into();
    draft.becomes(image, "container.image");
    let variables = environment(draft)?;
    let has_command = !container.list("command")?.is_empty();
    let path = if has_command { "run.command" } else { "container.arguments" };
    for key in ["command", "args"] {
        let Some(words) = container.get(key)?.filter(|it| !it.is_empty()) else { continue };
        for word in words.items()? {
            let word = expanded(draft, word, &variables)?;
            draft.push(path, word.into());
        }
        draft.becomes(words, path);
    }
    resources(draft)?;
    for item in container.list("ports")? {
        let node = item.need("containerPort")?;
        item.get("name")?;
        if is_tcp(draft, item)? {
            let name = port(draft, node)?;
            draft.becomes(item, &format!("container.ports.{name}"));
        }
    }
    probes(draft)
}

/// Returns whether a port is one of TCP, and reports it otherwise.
pub(super) fn is_tcp(draft: &mut Draft<'_>, item: &Node) -> Result<bool, Error> {
    let protocol = item.detail_text("protocol")?.unwrap_or("TCP");
    if protocol != "TCP" {
        item.cover();
        let text =
            format!("{protocol} reaches a task only at its own machine: the proxy carries TCP");
        draft.say(Changed, item, text);
    }
    Ok(protocol == "TCP")
}

/// Gives the job the port that `node` states by number or by name, and returns the job's name for it.
pub(super) fn port(draft: &mut Draft<'_>, node: &Node) -> Result<String, Error> {
    let mut stated = node;
    for item in draft.service.container.list("ports")? {
        if item.detail_text("name")? == Some(node.text()?) {
            stated = item.need("containerPort")?;
        }
    }
    let number = stated.text()?.parse::<u16>().ok().filter(|number| *number > 0);
    let number = number.ok_or_else(|| {
        stated.error("expected a port from 1 to 65535, or the name of one of the container's")
    })?;
    let name = format!("tcp-{number}");
    draft.field("container.ports")[&name] = number.into();
    Ok(name)
}

/// Returns a text with the values of `$(NAME)`. As in Kubernetes, `$$` is `$`, and an unknown name stays as it is.
fn expanded(draft: &Draft<'_>, node: &Node, variables: &Variables) -> Result<String, Error> {
    let (mut text, mut rest) = (String::new(), node.text()?);
    while let Some((before, after)) = rest.split_once('$') {
        let reference = after.strip_prefix('(').and_then(|it| it.split_once(')'));
        let known =
            reference.and_then(|(name, after)| Some((variables.get(name)?.as_str(), after)));
        let (value, after) = known.unwrap_or(("$", after.strip_prefix('$').unwrap_or(after)));
        draft.project.budget.spend(value.len()).map_err(|problem| node.error(problem))?;
        text.extend([before, value]);
        rest = after;
    }
    Ok(text + rest)
}

/// Returns the entries of the ConfigMap that `reference` names by its field `name`, or reports that it is missing.
pub(super) fn config_map<'a>(
    draft: &mut Draft<'a>,
    reference: &Node,
) -> Result<Option<Vec<(&'a str, &'a Node)>>, Error> {
    let name = reference.need("name")?.text()?;
    let is_optional = reference.detail_truth("optional")? == Some(true);
    let Some(map) = draft.project.take(draft.service, "ConfigMap", name) else {
        reference.cover();
        let text = format!("the ConfigMap `{name}` is not among the files");
        draft.say(if is_optional { Noted } else { Impossible }, reference, text);
        return Ok(None);
    };
    let entries = map.node.entries("data")?;
    let bytes = entries.iter().map(|(key, value)| key.len() + value.bytes()).sum();
    draft.project.budget.spend(bytes).map_err(|problem| reference.error(problem))?;
    Ok(Some(entries))
}

fn environment(draft: &mut Draft<'_>) -> Result<Variables, Error> {
    let container = draft.service.container;
    let mut variables = Variables::new();
    for item in container.list("envFrom")? {
        let prefix = item.detail_text("prefix")?.unwrap_or_default();
        let Some(reference) = item.get("configMapRef")? else { continue };
        let Some(entries) = config_map(draft, reference)? else { continue };
        for (name, value) in entries {
            variables.insert(format!("{prefix}{name}"), value.as_text().unwrap_or_default().into());
        }
        draft.becomes(item, "container.env");
    }
    for item in container.list("env")? {
        let name = item.need("name")?.text()?;
        let value = if let Some(from) = item.get("valueFrom")? {
            let Some(reference) = from.get("configMapKeyRef")? else { continue };
            let key = reference.need("key")?;
            let Some(entries) = config_map(draft, reference)? else { continue };
            match entries.iter().find(|(name, _)| Some(*name) == key.as_text()) {
                Some((_, value)) => value.as_text().unwrap_or_default().to_owned(),
                None if reference.detail_truth("optional")? == Some(true) => continue,
                None => return Err(key.error("the ConfigMap has no such key")),
            }
        } else {
            let value = item.get("value")?.map(|value| expanded(draft, value, &variables));
            value.transpose()?.unwrap_or_default()
        };
        if looks_secret(name, &value) {
            let text =
                format!("{name} looks like a password, and whoever may read the job can read it");
            draft.say(Noted, item, text);
        }
        variables.insert(name.to_owned(), value);
        draft.becomes(item, "container.env");
    }
    if !variables.is_empty() {
        *draft.field("container.env") = json!(variables);
    }
    Ok(variables)
}

/// Reads a quantity of a resource: milli-cores of `cpu`, whole units of any other.
pub(super) fn quantity(resource: &str, node: &Node) -> Result<u64, Error> {
    let read = if resource == "cpu" { milli_quantity } else { whole_quantity };
    read(node.text()?).map_err(|problem| node.error(problem))
}

/// Returns the container's limit and request of a resource.
pub(super) fn stated<'a>(
    draft: &Draft<'a>,
    resource: &str,
) -> Result<[Option<&'a Node>; 2], Error> {
    let of = |part| -> Result<_, Error> {
        let all = draft.service.container.get(part)?;
        let node = all.map(|all| all.child(resource)).transpose()?.flatten();
        Ok(node.inspect(|node| node.cover()).filter(|node| !node.is_null()))
    };
    Ok([of("resources.limits")?, of("resources.requests")?])
}

fn resources(draft: &mut Draft<'_>) -> Result<(), Error> {
    let mut amount = |resource, path: &str, range| -> Result<Option<u64>, Error> {
        let [limit, request] = stated(draft, resource)?;
        let Some(node) = limit.or(request) else { return Ok(None) };
        let value = quantity(resource, node)?;
        if let Some(request) = request.filter(|it| quantity(resource, it) != Ok(value)) {
            quantity(resource, request)?;
            draft.say(Noted, request, "left out: the master works reservations out from usage");
        } else if limit.is_none() && resource != "cpu" {
            draft.say(
                Changed,
                node,
                "there is no limit, so this is one: above it the task is killed",
            );
        }
        Ok((value > 0).then(|| draft.fit(node, path, value, range)))
    };
    let cpu = amount("cpu", "limit.cpu", CPU_MILLI_MIN..=u64::MAX)?;
    let ram = amount("memory", "limit.ram", RAM_BYTES_MIN..=u64::MAX)?;
    let disk = amount("ephemeral-storage", "limit.disk", 1..=u64::MAX)?;
    let gpus = amount("nvidia.com/gpu", "limit.gpu", 1..=GPU_DEVICE_COUNT_MAX as u64)?;
    for part in ["resources.limits", "resources.requests"] {
        let all = draft.service.container.get(part)?.into_iter().flat_map(Node::children);
        for other in all.filter(|it| !it.is_read.get()) {
            other.cover();
            draft.say(Impossible, other, "a cell counts no such resource");
        }
    }
    let (options, container) = (draft.project.options, draft.service.container);
    let given =
        [("cpu", cpu, options.cpu.map(|it| it.0)), ("ram", ram, options.ram.map(|it| it.0))];
    let [cpu, ram] = given.map(|(name, stated, option)| {
        let text = format!("`limit.{name}` comes from `--{name}`");
        stated.or_else(|| option.inspect(|_| draft.say(Noted, container, text)))
    });
    draft.limit(container, cpu, ram);
    *draft.field("limit.disk") = disk.map(units::size).into();
    draft.set_number("limit.gpu.count", gpus.unwrap_or(0), 0);
    Ok(())
}

fn probes(draft: &mut Draft<'_>) -> Result<(), Error> {
    let kinds =
        [("startupProbe", "start_up"), ("livenessProbe", "live"), ("readinessProbe", "ready")];
    for (key, name) in kinds {
        let Some(node) = draft.service.container.get(key)? else { continue };
        let path = format!("container.health.{name}");
        let mut probe = action(draft, node)?;
        // Kubernetes takes 0 for "not stated".
        let number = |key, usual| -> Result<u64, Error> {
            let stated = node.get(key)?.map(Node::number).transpose()?;
            Ok(stated.filter(|it| *it > 0).unwrap_or(usual))
        };
        let period = number("periodSeconds", 10)?.min(3600);
        let failures = number("failureThreshold", 3)?.min(1_000_000);
        probe["every_ms"] = (period * 1000).into();
        probe["timeout_ms"] = (number("timeoutSeconds", 1)?.min(3600) * 1000).into();
        probe["failures_max"] = failures.into();
        // A job's checks begin at once, so a delay becomes further tries of a startup probe.
        let delay_tries = number("initialDelaySeconds", 0)?.div_ceil(period);
        let mut patient = probe.clone();
        patient["failures_max"] = failures.saturating_add(delay_tries).min(1_000_000).into();
        if name == "start_up" {
            probe = patient;
        } else if name == "live" && delay_tries > 0 {
            let startup = draft.field("container.health.start_up");
            *startup = Some(startup.take()).filter(|it| !it.is_null()).unwrap_or(patient);
        }
        *draft.field(&path) = probe;
        draft.becomes(node, &path);
    }
    Ok(())
}

/// Returns what a probe does.
fn action(draft: &mut Draft<'_>, probe: &Node) -> Result<Value, Error> {
    if let Some(command) = probe.get("exec.command")? {
        return Ok(json!({ "command": units::words(command)? }));
    }
    if let Some(node) = probe.get("tcpSocket.port")? {
        return Ok(json!({ "tcp": port(draft, node)? }));
    }
    let (http, grpc) = (probe.get("httpGet")?, probe.get("grpc")?);
    let missing = || probe.error("expected `exec`, `httpGet`, `tcpSocket` or `grpc`");
    let request = http.or(grpc).ok_or_else(missing)?;
    let port = port(draft, request.need("port")?)?;
    if http.is_none() || request.detail_text("scheme")? == Some("HTTPS") {
        request.cover();
        draft.say(Changed, request, "only connects: a check speaks neither TLS nor gRPC");
        return Ok(json!({ "tcp": port }));
    }
    let path = request.detail_text("path")?.unwrap_or_default();
    let path = format!("/{}", path.strip_prefix('/').unwrap_or(path));
    Ok(json!({ "http": { "port": port, "path": path } }))
}
