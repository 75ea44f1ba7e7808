//! Merging of a later file into an earlier one, and of a service into the one that it extends.
//!
//! Mappings join, and lists append what they do not have yet. An empty field changes nothing. Commands are replaced, and an item replaces the earlier one that
//! stands for the same port or path. `!override` replaces any value, and `!reset` removes it.

use std::collections::BTreeMap;

use crate::Error;
use crate::service::{Mount, Ports};
use crate::tree::{Node, Tag, Value};

/// Number of mappings in a list among which a later, equal one is found. Our own limit.
const COMPARED_COUNT_MAX: usize = 64;

/// Brings the fields of a service that have two forms into one, so that either merges with either.
pub(crate) fn normalize(service: &mut Node) -> Result<(), Error> {
    for (key, node) in service.map_mut()? {
        match (key.as_str(), &node.value) {
            ("environment" | "depends_on" | "networks", Value::List(items)) => {
                let entries = items.iter().map(|item| {
                    Ok(match item.text()?.split_once('=') {
                        Some((name, value)) => (name.into(), item.with(Value::Text(value.into()))),
                        None => (item.text()?.into(), item.with(Value::Null)),
                    })
                });
                node.value = Value::Map(entries.collect::<Result<_, Error>>()?);
            }
            ("env_file" | "tmpfs", Value::Text(_)) => {
                node.value = Value::List(vec![node.with(node.value.clone())]);
            }
            _ => {}
        }
    }
    Ok(())
}

/// Merges `later` into `earlier`; both are values of `key`. Tags stay until [`settle`].
pub(crate) fn merge(key: &str, earlier: &mut Node, later: Node) {
    // A service may be called `test` too, but that is a mapping.
    let is_command = matches!(key, "command" | "entrypoint" | "test") && !earlier.is_map();
    if is_command || later.tag.is_some() {
        *earlier = later;
        return;
    }
    match (&mut earlier.value, later.value) {
        (_, Value::Null) => {}
        (Value::Map(map), Value::Map(more)) => {
            // A variable without a value takes that of the shell, whatever it had before.
            let joins = key != "environment";
            for (key, node) in more {
                match map.get_mut(&key).filter(|old| joins || old.is_map()) {
                    Some(old) => merge(&key, old, node),
                    None => drop(map.insert(key, node)),
                }
            }
        }
        (Value::List(items), Value::List(more)) => {
            // Only the first items are compared, so that long lists take no quadratic time.
            let count = items.len().min(COMPARED_COUNT_MAX);
            let known = items.iter().enumerate();
            let known: BTreeMap<String, usize> =
                known.filter_map(|(index, item)| Some((identity(key, item)?, index))).collect();
            for item in more {
                match identity(key, &item).and_then(|identity| known.get(&identity)) {
                    Some(&index) => items[index] = item,
                    None if items[..count].iter().any(|old| old.equals(&item)) => {}
                    None => items.push(item),
                }
            }
        }
        (_, value) => *earlier = Node { value, ..later },
    }
}

/// Removes what `!reset` marks, and all tags.
pub(crate) fn settle(node: &mut Node) {
    let stays = |node: &mut Node| {
        let stays = node.tag != Some(Tag::Reset);
        settle(node);
        stays
    };
    node.tag = None;
    match &mut node.value {
        Value::Null | Value::Text(_) => {}
        Value::List(items) => items.retain_mut(stays),
        Value::Map(map) => map.retain(|_, node| stays(node)),
    }
}

/// Returns what makes two items of a list the same. A malformed item is reported later.
fn identity(key: &str, item: &Node) -> Option<String> {
    match key {
        "ports" => {
            let Ports { host_ip, published, target, protocol, .. } = Ports::read(item).ok()?;
            Some(format!("{host_ip:?} {published:?} {target:?} {protocol}"))
        }
        "volumes" => Some(Mount::read(item).ok()?.target),
        "secrets" | "configs" => {
            let source = item.main("source").ok()?.as_text()?;
            Some(item.detail_text("target").ok()?.unwrap_or(source).to_owned())
        }
        "env_file" => Some(item.main("path").ok()?.path().ok()?.display().to_string()),
        _ => item.as_text().map(str::to_owned),
    }
}
