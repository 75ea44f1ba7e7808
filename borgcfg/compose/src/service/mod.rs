//! Translation of one service to one job.
//!
//! In: a service and its project. Out: the job's fields without defaults, and findings. Each module
//! translates one group of fields; `rest` comes last, and reports all that no other has read.

mod environment;
mod health;
mod life;
mod limits;
mod names;
mod placement;
mod ports;
mod program;
mod rest;
mod volumes;

use std::fmt::Display;
use std::ops::RangeInclusive;

use serde_json::{Value, json};

pub(crate) use self::names::{aliases, host_name, link};
pub(crate) use self::ports::Ports;
pub(crate) use self::volumes::Mount;
use crate::project::{Project, Service};
use crate::tree::Node;
use crate::{Error, Finding, Level};

pub(crate) fn translate(
    project: &Project<'_>,
    service: &Service<'_>,
) -> Result<(Value, Vec<Finding>), Error> {
    // The nulls fix the order of the fields in the file; those that stay null are not written.
    let job = json!({
        "name": service.job, "group": project.name, "priority": project.options.priority,
        "count": null, "limit": null, "constraints": null, "spread": null,
        "run": null, "container": null, "service": null,
    });
    let mut draft = Draft { project, service, node: service.node, job, findings: Vec::new() };
    program::translate(&mut draft)?;
    environment::translate(&mut draft)?;
    // Ports, volumes and updates look at the count, which placement sets.
    placement::translate(&mut draft)?;
    life::translate(&mut draft)?;
    ports::translate(&mut draft);
    names::translate(&mut draft)?;
    volumes::translate(&mut draft)?;
    health::translate(&mut draft)?;
    limits::translate(&mut draft)?;
    rest::report(&mut draft);
    Ok((draft.job, draft.findings))
}

/// A job in the making.
struct Draft<'a> {
    project: &'a Project<'a>,
    service: &'a Service<'a>,
    node: &'a Node,
    job: Value,
    findings: Vec<Finding>,
}

impl<'a> Draft<'a> {
    fn say(&mut self, level: Level, node: &Node, text: impl Display) {
        self.findings.push(node.finding(level, text));
    }

    fn becomes(&mut self, node: &Node, path: &str) {
        self.say(Level::Kept, node, format!("becomes `{path}`"));
    }

    /// Returns the job's field at a path such as `run.command`, to be set.
    fn field(&mut self, path: &str) -> &mut Value {
        path.split('.').fold(&mut self.job, |value, key| &mut value[key])
    }

    fn push(&mut self, path: &str, item: Value) {
        let field = self.field(path);
        match field.as_array_mut() {
            Some(items) => items.push(item),
            None => *field = json!([item]),
        }
    }

    /// Sets a number, unless it is what a job has anyway.
    fn set_number(&mut self, path: &str, value: u64, default: u32) {
        if value != u64::from(default) {
            *self.field(path) = value.into();
        }
    }

    /// Reports that a field becomes the number at `path`, and returns the nearest allowed value.
    fn fit(&mut self, node: &Node, path: &str, value: u64, range: RangeInclusive<u64>) -> u64 {
        let nearest = value.clamp(*range.start(), *range.end());
        if nearest == value {
            self.becomes(node, path);
        } else {
            let text = format!("becomes the nearest value that `{path}` allows");
            self.say(Level::Changed, node, text);
        }
        nearest
    }

    /// Returns the first of two fields that mean the same, and reports the other if both are there.
    fn either(&mut self, paths: [&str; 2]) -> Result<Option<&'a Node>, Error> {
        let (first, second) = (self.node.get(paths[0])?, self.node.get(paths[1])?);
        if let (Some(_), Some(second)) = (first, second) {
            second.cover();
            self.say(Level::Noted, second, format!("left out: `{}` holds instead", paths[0]));
        }
        Ok(first.or(second))
    }

    fn count(&self) -> u64 {
        self.job["count"].as_u64().unwrap_or(1)
    }

    fn is_global(&self) -> bool {
        self.job["run"]["every_machine"] == true
    }
}
