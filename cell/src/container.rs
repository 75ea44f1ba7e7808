//! The environment of a task's program on its machine: the part of a
//! [`JobSpec`](crate::spec::JobSpec) that only borglets read.
//!
//! Serde fills the types below from a job file or from a master's message. [`ContainerSpec::check`]
//! rejects bad values with a [`SpecError`] that names the field. The master and the scheduler pass
//! the container on without reading it, except for the names of packages, which placement takes
//! into account.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::resources::Bytes;
use crate::spec::{SpecError, check_label, check_name, truth};

/// Maximum number of arguments of a command.
pub const COMMAND_COUNT_MAX: usize = 1024;

/// Longest argument of a command, in bytes: Linux's `MAX_ARG_STRLEN`.
pub const ARGUMENT_BYTES_MAX: usize = 128 << 10;

/// Maximum number of processes and threads of a task whose job does not set one.
pub const PROCESSES_DEFAULT: u32 = 1024;

/// Maximum number of open files of each process of a task whose job does not set one.
pub const FILES_DEFAULT: u32 = 4096;

/// Smallest CPU limit that a machine can enforce, in milli-cores: the kernel's smallest quota is 1 ms in
/// each 100 ms.
pub const CPU_MILLI_MIN: u64 = 10;

/// Smallest RAM limit that a machine can enforce, in bytes: a task's first process and a program that does
/// nothing need some of it.
pub const RAM_BYTES_MIN: u64 = 4 << 20;

/// Maximum number of ports of a task, and equally of variables and of packages. Our own limit.
pub const PARTS_COUNT_MAX: usize = 256;

/// Maximum size of all [`ContainerSpec::files`] of a job, in bytes. Our own limit: each task's spec has a copy.
pub const FILES_BYTES_MAX: usize = 128 << 10;

/// The container of each task of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ContainerSpec {
    /// OCI bundle: the folder on the machine that holds `config.json`. The job's command, if there
    /// is one, replaces the bundle's. With neither `bundle` nor `image`, the command is a program
    /// installed on the machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bundle: Option<String>,
    /// Name of the container image. The machine's container runtime (CRI) pulls the image if necessary.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Arguments for the image's entry point. They replace the image's default arguments.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub arguments: Vec<String>,
    /// Environment variables, in addition to those that every task has.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
    /// Ports by name: a number, or 0 for a port from the machine's range. The program finds the
    /// port `web` in the variable `PORT_WEB`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub ports: BTreeMap<String, u16>,
    /// Extra host names, each mapped to a service: `NAME`, or `NAME.USER` for another user's service. The
    /// names of the user's own services resolve without an entry.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub hosts: BTreeMap<String, String>,
    /// HTTP GET that a task answers with one number, for `scale.metric`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metric: Option<HttpProbeSpec>,
    /// Packages by name. The program finds the folder of the package `tools` in `PACKAGE_TOOLS`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub packages: BTreeMap<String, PackageSpec>,
    /// Local persistent volumes by name, with their sizes: directories that outlive the task. A restarted task
    /// returns to the machine that holds them.
    /// The program finds the directory `db` in `KEPT_DB`. The sizes count as disk, in addition to
    /// the limit.
    #[serde(alias = "volumes", skip_serializing_if = "BTreeMap::is_empty")]
    pub kept: BTreeMap<String, Bytes>,
    /// Mount points for the volumes of `kept`: a map from a volume's name to an absolute path in the bundle or image.
    #[serde(alias = "volume_mounts", skip_serializing_if = "BTreeMap::is_empty")]
    pub kept_at: BTreeMap<String, String>,
    /// Small text files that appear read-only in a bundle or an image, by their absolute paths; at most 128 KiB in
    /// total. A file that begins with `#!` is executable.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, String>,
    /// Secrets by name. The program finds the path of a file with the secret `db` in `SECRET_DB`; no other
    /// task can read that file.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, SecretSpec>,
    /// Health checks; left out: a task is healthy while it runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health: Option<HealthSpec>,
    /// Maximum number of processes and threads, 1..=1000000; left out: 1024.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub processes_max: Option<u32>,
    /// Maximum number of open files of each process, 8..=1000000; left out: 4096.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files_max: Option<u32>,
    /// Soft RAM limit, above which the kernel slows the task down and reclaims its memory without killing it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ram_high: Option<Bytes>,
    /// Amount of the task's RAM that is reclaimed last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ram_low: Option<Bytes>,
    /// Whether the task gets whole CPUs of its own, as many as its limit: for latency-sensitive
    /// tasks.
    #[serde(skip_serializing_if = "std::ops::Not::not", deserialize_with = "truth")]
    pub own_cpus: bool,
    /// Weight and rate limits for the task's disk I/O.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub io: Option<IoSpec>,
    /// Kernel controls that the machine must support for the task to run. Other controls are best effort.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub require: BTreeSet<Control>,
}

/// A package: files that a task needs, the same on every machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PackageSpec {
    /// Absolute path on the machine of a tarball (plain, or compressed with gzip) or a folder.
    pub from: String,
    /// SHA-256 in hexadecimal: of the tarball, or of the folder as `borglet hash` computes it.
    pub sha256: String,
}

/// A secret: a file that an operator has put on the machines. The cell knows where it is, and never what
/// it says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SecretSpec {
    /// Absolute path on the machine: `/etc/cell-secrets/USER/FILE`, where USER owns the job. `borglet
    /// --secrets` names another folder than `/etc/cell-secrets`.
    pub from: String,
}

/// Health checks of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct HealthSpec {
    /// Startup probe: tried from the start until it passes once. The task is unhealthy until then,
    /// and is killed if the check fails too often.
    #[serde(alias = "startup", skip_serializing_if = "Option::is_none")]
    pub start_up: Option<ProbeSpec>,
    /// Liveness probe: starts once the startup probe has passed, and repeats as long as the task runs.
    #[serde(alias = "liveness", skip_serializing_if = "Option::is_none")]
    pub live: Option<ProbeSpec>,
    /// Readiness probe, which never kills: the task gets traffic once it passes, and none after too many failures in a
    /// row.
    #[serde(alias = "readiness", skip_serializing_if = "Option::is_none")]
    pub ready: Option<ProbeSpec>,
}

/// A health check: exactly one of `http`, `tcp` and `command`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ProbeSpec {
    /// HTTP GET that passes if the status of the answer is 200..=399.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpProbeSpec>,
    /// Name of one of the task's ports. The check passes if the port accepts a connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tcp: Option<String>,
    /// Command that passes if it ends with exit code 0, run inside the container.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// Time from one try to the next in milliseconds, 10..=3600000.
    #[serde(default = "every_ms")]
    pub every_ms: u32,
    /// Time after which a try has failed, in milliseconds, 1..=3600000.
    #[serde(default = "timeout_ms")]
    pub timeout_ms: u32,
    /// Consecutive failures after which the task is killed (or, for `ready`, gets no traffic), 1..=1000000.
    #[serde(default = "failures_max")]
    pub failures_max: u32,
}

const fn every_ms() -> u32 {
    5_000
}

const fn timeout_ms() -> u32 {
    1_000
}

const fn failures_max() -> u32 {
    3
}

/// Target of an HTTP health check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HttpProbeSpec {
    /// Port of the task, by name.
    pub port: String,
    /// Path, starting with `/`.
    #[serde(default = "root")]
    pub path: String,
}

fn root() -> String {
    "/".to_owned()
}

/// Share of the machine's disks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct IoSpec {
    /// Relative share of disk I/O when tasks compete, 1..=10000; 100 is usual.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weight: Option<u16>,
    /// Maximum rate of reading from each disk, in bytes per second.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read_per_second: Option<Bytes>,
    /// Maximum rate of writing to each disk, in bytes per second.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub write_per_second: Option<Bytes>,
}

/// A kernel control that is best effort unless a job requires it.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum Control {
    /// [`ContainerSpec::ram_high`] and [`ContainerSpec::ram_low`].
    RamHigh,
    /// [`ContainerSpec::own_cpus`].
    OwnCpus,
    /// [`ContainerSpec::io`].
    Io,
}

impl Control {
    /// Returns the name, as in a job file.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::RamHigh => "ram-high",
            Self::OwnCpus => "own-cpus",
            Self::Io => "io",
        }
    }
}

impl ContainerSpec {
    /// Checks that every value is in range.
    ///
    /// # Errors
    /// If a value is out of range. The error names the field by its path from `container` on.
    pub fn check(&self) -> Result<(), SpecError> {
        if self.bundle.is_some() && self.image.is_some() {
            return Err(SpecError::new("container.image", "give `bundle` or `image`, not both"));
        }
        if let Some(bundle) = &self.bundle {
            absolute("container.bundle", bundle)?;
        }
        if self.image.as_ref().is_some_and(String::is_empty) {
            return Err(SpecError::new("container.image", "must not be empty"));
        }
        if !self.arguments.is_empty() && self.image.is_none() {
            let problem = "only an image has an entry point: put them into `run.command`";
            return Err(SpecError::new("container.arguments", problem));
        }
        for (name, service) in &self.hosts {
            let field = format!("container.hosts.{name}");
            let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
            if !(1..=253).contains(&name.len()) || !name.chars().all(is_plain) {
                return Err(SpecError::new(
                    field,
                    "host names have letters, digits, `-`, `_` and `.`",
                ));
            }
            service.splitn(2, '.').try_for_each(|part| check_label(&field, part))?;
        }
        if let Some(metric) = &self.metric {
            self.check_http("container.metric", metric)?;
        }
        let sizes = [
            ("container.hosts", self.hosts.len()),
            ("container.env", self.env.len()),
            ("container.ports", self.ports.len()),
            ("container.packages", self.packages.len()),
            ("container.kept", self.kept.len()),
            ("container.secrets", self.secrets.len()),
            ("container.files", self.files.len()),
        ];
        for (field, count) in sizes {
            in_range(field, count as u64, 0, PARTS_COUNT_MAX as u64)?;
        }
        for (name, value) in &self.env {
            let field = format!("container.env.{name}");
            if name.is_empty() || name.contains(['=', '\0']) || value.contains('\0') {
                return Err(SpecError::new(field, "no variable has such a name or value"));
            }
        }
        let mut ports = BTreeSet::new();
        for (name, &port) in &self.ports {
            let field = format!("container.ports.{name}");
            variable_part(&field, name)?;
            if port != 0 && !ports.insert(port) {
                return Err(SpecError::new(field, format!("port {port} is there twice")));
            }
        }
        for (name, package) in &self.packages {
            let field = format!("container.packages.{name}");
            variable_part(&field, name)?;
            absolute(&format!("{field}.from"), &package.from)?;
            let hash = &package.sha256;
            if hash.len() != 64 || !hash.bytes().all(|digit| digit.is_ascii_hexdigit()) {
                let problem = "is no SHA-256: 64 hexadecimal digits";
                return Err(SpecError::new(format!("{field}.sha256"), problem));
            }
        }
        for (name, size) in &self.kept {
            let field = format!("container.kept.{name}");
            variable_part(&field, name)?;
            // Sums of a few stay exact wherever they are added up.
            in_range(&field, size.0, 1, 1 << 50)?;
        }
        for (name, path) in &self.kept_at {
            let field = format!("container.kept_at.{name}");
            if !self.kept.contains_key(name) || (self.bundle.is_none() && self.image.is_none()) {
                return Err(SpecError::new(
                    field,
                    "needs this name in `kept`, and a bundle or an image",
                ));
            }
            check_mount_point(&field, path)?;
        }
        for path in self.files.keys() {
            let field = format!("container.files.{path}");
            if self.bundle.is_none() && self.image.is_none() {
                return Err(SpecError::new(field, "needs a bundle or an image"));
            }
            check_mount_point(&field, path)?;
        }
        if self.files.values().map(String::len).sum::<usize>() > FILES_BYTES_MAX {
            let problem = format!("have more than {FILES_BYTES_MAX} bytes: use a package");
            return Err(SpecError::new("container.files", problem));
        }
        for (name, secret) in &self.secrets {
            let field = format!("container.secrets.{name}");
            variable_part(&field, name)?;
            absolute(&format!("{field}.from"), &secret.from)?;
        }
        if let Some(HealthSpec { start_up, live, ready }) = &self.health {
            if start_up.is_none() && live.is_none() && ready.is_none() {
                let problem = "says neither `start_up` nor `live`";
                return Err(SpecError::new("container.health", problem));
            }
            for (name, probe) in [("start_up", start_up), ("live", live), ("ready", ready)] {
                if let Some(probe) = probe {
                    self.check_probe(&format!("container.health.{name}"), probe)?;
                }
            }
        }
        if let Some(max) = self.processes_max {
            in_range("container.processes_max", max.into(), 1, 1_000_000)?;
        }
        if let Some(max) = self.files_max {
            in_range("container.files_max", max.into(), 8, 1_000_000)?;
        }
        if let Some(weight) = self.io.as_ref().and_then(|io| io.weight) {
            in_range("container.io.weight", weight.into(), 1, 10_000)?;
        }
        Ok(())
    }

    fn check_probe(&self, field: &str, probe: &ProbeSpec) -> Result<(), SpecError> {
        let ProbeSpec { http, tcp, command, every_ms, timeout_ms, failures_max } = probe;
        let count = [http.is_some(), tcp.is_some(), !command.is_empty()];
        if count.into_iter().filter(|&is_there| is_there).count() != 1 {
            return Err(SpecError::new(field, "needs one of `http`, `tcp` and `command`"));
        }
        http.iter().try_for_each(|http| self.check_http(&format!("{field}.http"), http))?;
        tcp.iter().try_for_each(|port| self.check_port(&format!("{field}.tcp"), port))?;
        in_range(&format!("{field}.every_ms"), (*every_ms).into(), 10, 3_600_000)?;
        in_range(&format!("{field}.timeout_ms"), (*timeout_ms).into(), 1, 3_600_000)?;
        in_range(&format!("{field}.failures_max"), (*failures_max).into(), 1, 1_000_000)
    }

    fn check_http(&self, field: &str, http: &HttpProbeSpec) -> Result<(), SpecError> {
        self.check_port(&format!("{field}.port"), &http.port)?;
        if !http.path.starts_with('/') || http.path.contains(|c: char| c.is_control() || c == ' ') {
            let problem = "must begin with `/`, and have neither spaces nor control characters";
            return Err(SpecError::new(format!("{field}.path"), problem));
        }
        Ok(())
    }

    fn check_port(&self, field: &str, port: &str) -> Result<(), SpecError> {
        if self.ports.contains_key(port) {
            return Ok(());
        }
        Err(SpecError::new(field, format!("the container has no port called {port:?}")))
    }

    /// Returns the first field that the first released version does not know.
    #[must_use]
    pub fn new_field(&self) -> Option<&'static str> {
        let fields = [
            ("container.kept", !self.kept.is_empty()),
            ("container.secrets", !self.secrets.is_empty()),
            ("container.arguments", !self.arguments.is_empty()),
            ("container.hosts", !self.hosts.is_empty()),
            ("container.metric", self.metric.is_some()),
            ("container.files", !self.files.is_empty()),
            ("container.health.ready", self.health.as_ref().is_some_and(|it| it.ready.is_some())),
        ];
        fields.into_iter().find_map(|(field, is_there)| is_there.then_some(field))
    }

    /// Returns the container without the fields that the first released version does not know.
    #[must_use]
    pub fn without_new_fields(&self) -> Self {
        let Self { kept, kept_at, files, secrets, arguments, hosts, metric, .. } = Self::default();
        let health = self.health.clone().map(|health| HealthSpec { ready: None, ..health });
        let health = health.filter(|health| *health != HealthSpec::default());
        Self { kept, kept_at, files, secrets, arguments, hosts, metric, health, ..self.clone() }
    }

    /// Returns the ports that are the same on every machine, by name.
    pub fn fixed_ports(&self) -> impl Iterator<Item = (&str, u16)> {
        self.ports.iter().filter(|(_, port)| **port != 0).map(|(name, port)| (name.as_str(), *port))
    }

    /// Returns the names under which placement knows the packages. They include the first digits of
    /// the hash, so that a machine with another version of a package does not count as having it.
    pub fn package_names(&self) -> impl Iterator<Item = String> + '_ {
        self.packages.iter().map(|(name, package)| package.name_in_cell(name))
    }
}

impl PackageSpec {
    /// Returns the name under which placement knows the package.
    #[must_use]
    pub fn name_in_cell(&self, name: &str) -> String {
        let digits = self.sha256.get(..12).unwrap_or(&self.sha256).to_ascii_lowercase();
        format!("{name}@{digits}")
    }
}

/// Returns the name of the environment variable for a name in a job file: `PORT` and `web-ui` give
/// `PORT_WEB_UI`.
#[must_use]
pub fn variable(prefix: &str, name: &str) -> String {
    format!("{prefix}_{}", name.to_ascii_uppercase().replace('-', "_"))
}

fn variable_part(field: &str, name: &str) -> Result<(), SpecError> {
    check_name(field, name)?;
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '_';
    if !name.chars().all(is_plain) {
        return Err(SpecError::new(field, "names have a-z, 0-9, `-` and `_` alone"));
    }
    Ok(())
}

fn check_mount_point(field: &str, path: &str) -> Result<(), SpecError> {
    absolute(field, path)?;
    // The runtime trusts what it finds in these places while it still has the machine's rights.
    let mut parts = path.split('/').filter(|part| !["", "."].contains(part));
    let top = parts.next().filter(|top| !["dev", "proc", "sys", ".."].contains(top));
    if top.is_none() || parts.any(|part| part == "..") {
        let problem = "must not be `/`, have `..`, or be in /dev, /proc or /sys";
        return Err(SpecError::new(field, problem));
    }
    Ok(())
}

fn absolute(field: &str, path: &str) -> Result<(), SpecError> {
    if !path.starts_with('/') || path.contains('\0') {
        return Err(SpecError::new(field, format!("{path:?} is no absolute path")));
    }
    Ok(())
}

pub(crate) fn in_range(field: &str, value: u64, min: u64, max: u64) -> Result<(), SpecError> {
    if (min..=max).contains(&value) {
        return Ok(());
    }
    Err(SpecError::new(field, format!("{value} is not in {min}..={max}")))
}

/// Returns whether a path lies in a folder of which every task has its own, so that a task cannot see the machine's files there.
#[must_use]
pub fn is_hidden_from_tasks(path: &std::path::Path) -> bool {
    ["/tmp", "/var/tmp", "/dev/shm"].iter().any(|private| path.starts_with(private))
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = r#"{
        "env": {"MODE": "test"}, "ports": {"web-ui": 0, "admin": 8080},
        "packages": {"tools": {"from": "/srv/tools.tar.gz", "sha256":
            "E3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"}},
        "health": {"start_up": {"command": ["true"], "every_ms": 100},
            "live": {"http": {"port": "web-ui"}}},
        "processes_max": 10, "ram_high": "64MiB", "require": ["ram-high"]}"#;

    fn read(text: &str) -> Result<ContainerSpec, String> {
        let spec: ContainerSpec = serde_json::from_str(text).map_err(|error| error.to_string())?;
        spec.check().map_err(|error| error.field).map(|()| spec)
    }

    #[test]
    fn a_container_reads_back_and_names_its_parts() {
        let spec = read(GOOD).unwrap();
        let live = spec.health.as_ref().unwrap().live.as_ref().unwrap();
        assert_eq!((live.every_ms, live.timeout_ms, live.failures_max), (5_000, 1_000, 3));
        assert_eq!(live.http.as_ref().unwrap().path, "/");
        assert_eq!(spec.package_names().collect::<Vec<_>>(), ["tools@e3b0c44298fc"]);
        assert_eq!(variable("PORT", "web-ui"), "PORT_WEB_UI");
        assert_eq!(read(&serde_json::to_string(&spec).unwrap()).unwrap(), spec);
        assert_eq!(serde_json::to_string(&ContainerSpec::default()).unwrap(), "{}");
    }

    #[test]
    fn each_bad_field_is_named() {
        let check = |text: &str, field: &str| {
            assert_eq!(read(text).unwrap_err(), field, "{text}");
        };
        check(r#"{"bundle": "here"}"#, "container.bundle");
        check(r#"{"bundle": "/b", "image": "busybox"}"#, "container.image");
        check(r#"{"env": {"A=B": "x"}}"#, "container.env.A=B");
        check(r#"{"ports": {"Web": 1}}"#, "container.ports.Web");
        check(r#"{"ports": {"a": 80, "b": 80}}"#, "container.ports.b");
        let package = r#"{"packages": {"p": {"from": "FROM", "sha256": "12"}}}"#;
        check(package, "container.packages.p.from");
        check(&package.replace("FROM", "/p"), "container.packages.p.sha256");
        check(r#"{"health": {}}"#, "container.health");
        check(r#"{"health": {"live": {}}}"#, "container.health.live");
        check(r#"{"health": {"live": {"tcp": "web"}}}"#, "container.health.live.tcp");
        let probe = r#"{"ports": {"web": 0}, "health": {"live": {"http": {"port": "web", "path": "x y"}}}}"#;
        check(probe, "container.health.live.http.path");
        let probe = r#"{"health": {"start_up": {"command": ["true"], "every_ms": 1}}}"#;
        check(probe, "container.health.start_up.every_ms");
        check(r#"{"files": {"/a": ""}}"#, "container.files./a");
        check(r#"{"image": "i", "files": {"/proc/a": ""}}"#, "container.files./proc/a");
        let long = format!(r#"{{"image": "i", "files": {{"/a": "{}"}}}}"#, "a".repeat(200_000));
        check(&long, "container.files");
        check(r#"{"processes_max": 0}"#, "container.processes_max");
        check(r#"{"io": {"weight": 0}}"#, "container.io.weight");
        assert!(read(r#"{"prots": {}}"#).unwrap_err().contains("prots"));
    }
}
