//! A job in the making, with the findings about it: what the importers of all formats share.

use std::fmt::Display;
use std::ops::RangeInclusive;

use cell::container::{FILES_BYTES_MAX, PARTS_COUNT_MAX};
use serde_json::{Value, json};

use crate::tree::Node;
use crate::{Error, Finding, Level, units};

/// CPU limit of a job for which nobody states a limit. Our own choice; a task may use idle CPU beyond it.
const CPU_MILLI_DEFAULT: u64 = 250;

/// RAM limit of a job for which nobody states a limit. Our own choice.
const RAM_BYTES_DEFAULT: u64 = 512 << 20;

/// Time in which proxies learn that a task goes: as long as an answer of the cell's DNS lives.
const DRAIN_SECONDS: u32 = 5;

/// Lowest port that `service.public` allows.
pub(crate) const PUBLIC_MIN: u16 = 1024;

/// Size of a volume for which nobody states one. Our own choice; it limits nothing.
pub(crate) const VOLUME_SIZE_DEFAULT: &str = "1GiB";

/// The fields that every job begins with.
#[derive(Clone, Copy)]
pub(crate) struct Head<'a> {
    pub(crate) name: &'a str,
    pub(crate) group: &'a str,
    pub(crate) priority: u16,
}

/// A job in the making.
pub(crate) struct Draft<'a, P, S> {
    /// All that is imported together.
    pub(crate) project: &'a P,
    /// What becomes this job.
    pub(crate) service: &'a S,
    pub(crate) node: &'a Node,
    pub(crate) job: Value,
    pub(crate) findings: Vec<Finding>,
}

impl<'a, P, S> Draft<'a, P, S> {
    pub(crate) fn new(project: &'a P, service: &'a S, node: &'a Node, head: Head<'_>) -> Self {
        // The nulls fix the order of the fields in the file; those that stay null are not written.
        let job = json!({
            "name": head.name, "group": head.group, "priority": head.priority,
            "count": null, "limit": null, "constraints": null, "spread": null, "max_disrupted": null,
            "run": null, "container": null, "service": null, "scale": null,
        });
        Self { project, service, node, job, findings: Vec::new() }
    }

    pub(crate) fn say(&mut self, level: Level, node: &Node, text: impl Display) {
        self.findings.push(node.finding(level, text));
    }

    pub(crate) fn becomes(&mut self, node: &Node, path: &str) {
        self.say(Level::Kept, node, format!("becomes `{path}`"));
    }

    /// Returns the job's field at a path such as `run.command`, to be set.
    pub(crate) fn field(&mut self, path: &str) -> &mut Value {
        path.split('.').fold(&mut self.job, |value, key| &mut value[key])
    }

    pub(crate) fn push(&mut self, path: &str, item: Value) {
        let field = self.field(path);
        match field.as_array_mut() {
            Some(items) => items.push(item),
            None => *field = json!([item]),
        }
    }

    /// Sets a number, unless it is what a job has anyway.
    pub(crate) fn set_number(&mut self, path: &str, value: u64, default: u32) {
        if value != u64::from(default) {
            *self.field(path) = value.into();
        }
    }

    /// Reports that a field becomes the number at `path`, and returns the nearest allowed value.
    pub(crate) fn fit(
        &mut self,
        node: &Node,
        path: &str,
        value: u64,
        range: RangeInclusive<u64>,
    ) -> u64 {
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
    pub(crate) fn either(&mut self, paths: [&str; 2]) -> Result<Option<&'a Node>, Error> {
        let (first, second) = (self.node.get(paths[0])?, self.node.get(paths[1])?);
        if let (Some(_), Some(second)) = (first, second) {
            second.cover();
            self.say(Level::Noted, second, format!("left out: `{}` holds instead", paths[0]));
        }
        Ok(first.or(second))
    }

    pub(crate) fn count(&self) -> u64 {
        self.job["count"].as_u64().unwrap_or(1)
    }

    pub(crate) fn is_global(&self) -> bool {
        self.job["run"]["every_machine"] == true
    }

    /// Sets the limits that are stated. Without any, the job gets default limits.
    pub(crate) fn limit(&mut self, at: &Node, cpu_milli: Option<u64>, ram_bytes: Option<u64>) {
        let (cpu, ram) = match (cpu_milli, ram_bytes) {
            (None, None) => {
                let text = format!(
                    "states no limits, by which a cell places tasks, and gets {CPU_MILLI_DEFAULT}m of \
                     CPU and {} MiB of RAM, above which it is killed: state others, or give `--cpu` \
                     and `--ram`",
                    RAM_BYTES_DEFAULT >> 20
                );
                self.say(Level::Noted, at, text);
                (Some(CPU_MILLI_DEFAULT), Some(RAM_BYTES_DEFAULT))
            }
            stated => stated,
        };
        for (limit, name, option) in [(cpu, "CPU", "--cpu"), (ram, "RAM", "--ram")] {
            if limit.is_none() {
                let text = format!(
                    "states no {name} limit, so its {name} is best effort: state one, or give `{option}`"
                );
                self.say(Level::Noted, at, text);
            }
        }
        *self.field("limit.cpu") = cpu.map(units::cores).into();
        *self.field("limit.ram") = ram.map(units::size).into();
    }

    /// Makes the job a service, whose tasks leave the proxies before they stop.
    pub(crate) fn drain(&mut self) {
        *self.field("run.drain_seconds") = DRAIN_SECONDS.into();
    }

    /// Adds a local persistent volume. Returns `false` if the job has one of this name.
    pub(crate) fn add_volume(&mut self, name: &str, size: Value, path: &str) -> bool {
        let is_new = self.job["container"]["kept"][name].is_null();
        if is_new {
            self.field("container.kept")[name] = size;
            self.field("container.kept_at")[name] = path.into();
        }
        is_new
    }

    /// Ships files with the job, each by its path in the task. Returns `false`, and adds none, if they do not fit.
    pub(crate) fn add_files(&mut self, files: Vec<(String, String)>) -> bool {
        let old = self.job["container"]["files"].as_object().into_iter().flatten();
        let sizes = old.map(|(_, text)| text.as_str().map_or(0, str::len));
        let sizes: Vec<usize> = sizes.chain(files.iter().map(|(_, text)| text.len())).collect();
        let fits = sizes.len() <= PARTS_COUNT_MAX && sizes.iter().sum::<usize>() <= FILES_BYTES_MAX;
        for (path, text) in files.into_iter().filter(|_| fits) {
            self.field("container.files")[path] = text.into();
        }
        fits
    }

    /// Makes rolling updates start `count` new tasks first, if a job of this kind can.
    pub(crate) fn surge(&mut self, node: &Node, count: u64) {
        let has_volumes = !self.job["container"]["kept"].is_null();
        if self.job["run"]["restart"] != "always" || self.is_global() || has_volumes {
            let text = "left out: an update stops a task first, unless the job always restarts, is \
                        not on every machine, and has no volume";
            return self.say(Level::Changed, node, text);
        }
        *self.field("run.update_max_down") = Value::Null;
        *self.field("run.max_surge") = self.fit(node, "run.max_surge", count, 1..=1000).into();
        if !self.job["container"]["ports"].is_null() {
            self.say(Level::Noted, node, "an update needs a spare machine: the ports are fixed");
        }
    }
}
