//! Environment files: `.env`, `--env-file` and a service's `env_file`.
//!
//! In: lines of `NAME=VALUE`. Out: variables. Single quotes are literal, double quotes know escapes,
//! and both may span lines. A message never quotes a line, since such files hold passwords.

use std::path::Path;
use std::rc::Rc;

use crate::input::{self, Budget};
use crate::tree::{NODE_BYTES, Node, Scope, Source, Value};
use crate::variables::{Variables, interpolate};
use crate::{Error, Finding};

pub(crate) struct EnvFile<'a> {
    pub(crate) path: &'a Path,
    pub(crate) named_by: Option<&'a Node>,
    /// Whether values are taken as they stand, with quotes and dollar signs.
    pub(crate) is_raw: bool,
    /// The `environment` of the service that names the file.
    pub(crate) stated: &'a Variables,
}

impl EnvFile<'_> {
    /// Adds the file's variables to `own`. Values may refer to those of `scope`, then to `stated` and `own`.
    pub(crate) fn read(
        &self,
        budget: &Budget,
        scope: &Scope,
        own: &mut Variables,
        findings: &mut Vec<Finding>,
    ) -> Result<(), Error> {
        let text = input::read(budget, self.path, self.named_by)?;
        let name = self.path.display().to_string();
        let source = Rc::new(Source { name, identity: self.path.into(), scope: scope.clone() });
        let mut lines = (1..).zip(text.lines());
        while let Some((number, line)) = lines.next() {
            let line = line.trim_start();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let mut node = Node::new(&source, number, Value::Null);
            let line = line.strip_prefix("export ").unwrap_or(line);
            let ends: &[char] = if self.is_raw { &['='] } else { &['=', ':'] };
            let (name, value) = line.split_once(ends).unzip();
            let name = name.unwrap_or(line).trim();
            let is_allowed = |c: char| {
                c.is_alphanumeric() || "_.-[]".contains(c) || (self.is_raw && !c.is_whitespace())
            };
            if name.is_empty() || !name.chars().all(is_allowed) {
                return Err(node.error("expected `NAME=VALUE`"));
            }
            name.clone_into(&mut node.field);
            let value = match value {
                None => scope.variables.get(name).cloned(),
                Some(value) if self.is_raw => Some(value.to_owned()),
                Some(value) => {
                    let text = unquote(value, lines.by_ref().map(|(_, line)| line));
                    node.value = Value::Text(text.map_err(|problem| node.error(problem))?);
                    interpolate(
                        budget,
                        &[&scope.variables, self.stated, own],
                        &mut node,
                        findings,
                    )?;
                    Some(node.text()?.to_owned())
                }
            };
            if let Some(value) = value {
                budget.spend(NODE_BYTES + value.len()).map_err(|problem| node.error(problem))?;
                own.insert(name.to_owned(), value);
            }
        }
        Ok(())
    }
}

/// Returns a value without quotes and comment, with each literal `$` doubled for interpolation.
fn unquote<'t>(
    value: &'t str,
    more: impl Iterator<Item = &'t str>,
) -> Result<String, &'static str> {
    let Some(quote) = value.trim_start().chars().next().filter(|c| matches!(c, '"' | '\'')) else {
        let comment = [" #", "\t#"].into_iter().filter_map(|mark| value.find(mark)).min();
        return Ok(value[..comment.unwrap_or(value.len())].trim().to_owned());
    };
    let mut text = String::new();
    for line in std::iter::once(&value.trim_start()[1..]).chain(more) {
        let mut chars = line.chars();
        while let Some(c) = chars.next() {
            if c == quote {
                let rest = chars.as_str().trim();
                if !rest.is_empty() && !rest.starts_with('#') {
                    return Err("only a comment may follow the closing quote");
                }
                return Ok(if quote == '\'' { text.replace('$', "$$") } else { text });
            }
            if c != '\\' {
                text.push(c);
                continue;
            }
            match (quote, chars.next()) {
                (_, Some(next)) if next == quote => text.push(quote),
                ('"', Some('n')) => text.push('\n'),
                ('"', Some('r')) => text.push('\r'),
                ('"', Some('t')) => text.push('\t'),
                ('"', Some('\\')) => text.push('\\'),
                ('"', Some('$')) => text.push_str("$$"),
                (_, next) => text.extend(std::iter::once(c).chain(next)),
            }
        }
        text.push('\n');
    }
    Err("the quote is never closed")
}
