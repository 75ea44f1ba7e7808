//! Translates a service's `env_file`, `environment` and `secrets`.
//!
//! Findings name variables and never their values. The files of secrets are never opened.

use std::collections::BTreeMap;

use cell::spec::check_name;

use super::Draft;
use crate::Level::{Changed, Noted};
use crate::env_file::EnvFile;
use crate::variables::Variables;
use crate::{Error, units};

pub(super) fn translate(draft: &mut Draft<'_>) -> Result<(), Error> {
    let mut variables = from_files(draft)?;
    for (name, node) in draft.node.entries("environment")? {
        let inherited = node.source.scope.variables.get(name).map(String::as_str);
        let Some(value) = (if node.is_null() { inherited } else { Some(node.text()?) }) else {
            variables.remove(name);
            draft.say(Noted, node, "left out: neither the shell nor `.env` has a value for it");
            continue;
        };
        draft.project.budget.spend(value.len()).map_err(|problem| node.error(problem))?;
        variables.insert(name.to_owned(), value.to_owned());
        draft.becomes(node, "container.env");
    }
    let moved = secrets(draft)?;
    let stated = draft.node.get("environment")?;
    let files = draft.node.get("env_file")?.unwrap_or(draft.node);
    for (name, mut value) in variables {
        let node = stated.map(|all| all.child(&name)).transpose()?.flatten().unwrap_or(files);
        if let Some(path) = moved.get(&value) {
            value.clone_from(path);
            draft.say(Changed, node, format!("{name} now has the path of its secret in a cell"));
        } else if looks_secret(&name, &value) {
            let text = format!(
                "{name} looks like a password, and whoever may read the job can read it: \
                 `container.secrets` would hide it"
            );
            draft.say(Noted, node, text);
        }
        draft.field("container.env")[name] = value.into();
    }
    Ok(())
}

fn from_files(draft: &mut Draft<'_>) -> Result<Variables, Error> {
    let mut variables = Variables::new();
    let stated = draft.node.entries("environment")?.into_iter();
    let stated = stated.filter_map(|(name, it)| Some((name.to_owned(), it.as_text()?.to_owned())));
    let stated: Variables = stated.collect();
    for item in draft.node.list("env_file")? {
        let path = item.main("path")?.path()?;
        let is_raw = match item.detail_text("format")? {
            None => false,
            Some("raw") => true,
            Some(_) => return Err(item.need("format")?.error("expected `raw`")),
        };
        if item.detail_truth("required")? == Some(false) && !path.exists() {
            draft.say(Noted, item, "left out: the file is not there, and not required");
            continue;
        }
        let file = EnvFile { path: &path, named_by: Some(item), is_raw, stated: &stated };
        file.read(draft.project.budget, &item.source.scope, &mut variables, &mut draft.findings)?;
        draft.becomes(item, "container.env");
    }
    Ok(variables)
}

/// Translates the secrets. Returns their paths under Compose, each with its path in a task.
fn secrets(draft: &mut Draft<'_>) -> Result<BTreeMap<String, String>, Error> {
    let project = draft.project;
    let mut moved = BTreeMap::new();
    for item in draft.node.list("secrets")? {
        let source = super::host_name(item, item.main("source")?.text()?)?;
        project.declared("secrets", source, item)?;
        let user = &project.options.user;
        check_name("user", user).map_err(|it| item.error(format!("the user: {}", it.problem)))?;
        let name = units::label(source);
        let from = format!("/etc/cell-secrets/{user}/{}-{source}", project.name);
        let field = &mut draft.field("container.secrets")[&name]["from"];
        if !field.is_null() && *field != from {
            return Err(item.error(format!("another secret becomes `{name}` too")));
        }
        *field = from.as_str().into();
        let target = item.detail_text("target")?.unwrap_or(source);
        let folder = if target.starts_with('/') { "" } else { "/run/secrets/" };
        let (old, new) = (format!("{folder}{target}"), format!("/secrets/{name}"));
        let text = format!(
            "an operator has to put the secret at {from} on each machine that may run the job, \
             closed to others; the program finds it at {new} instead of {old}"
        );
        draft.say(Changed, item, text);
        moved.insert(old, new);
    }
    Ok(moved)
}

/// Guesses whether a variable holds a password: by its name, or as a part of a URL.
pub(crate) fn looks_secret(name: &str, value: &str) -> bool {
    const ENDS: [&str; 8] =
        ["PASSWORD", "PASSWD", "PASS", "PASSPHRASE", "SECRET", "TOKEN", "KEY", "CREDENTIALS"];
    let name = name.to_ascii_uppercase();
    let is_named_so = name.split('_').any(|word| ENDS.iter().any(|end| word.ends_with(end)));
    let login = value.split_once("://").and_then(|(_, rest)| rest.split_once('@'));
    (is_named_so && !name.ends_with("_FILE") && !value.is_empty())
        || login.is_some_and(|(login, _)| login.contains(':'))
}
