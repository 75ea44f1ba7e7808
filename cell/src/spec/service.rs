//! How other programs reach the tasks of a job: under which name, and at which ports.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{JobSpec, SpecError, truth};
use crate::container::in_range;
use crate::directory::ServicePort;

/// Settings of the service that a job with ports is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ServiceSpec {
    /// Additional name under which clients reach the job. The name must be a DNS label. If several
    /// jobs of one user have the same service name, they share the service's traffic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Port numbers that clients connect to, keyed by container port name. By default, a fixed
    /// container port keeps its number. Otherwise, the default is 443 for a port named `https`, and
    /// 80 for a port named `http` or for a job's only port.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub ports: BTreeMap<String, u16>,
    /// Port numbers (1024 or higher) on which every machine accepts connections from outside the
    /// cell, keyed by container port name. Opening a public port requires the `machines`
    /// permission.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub public: BTreeMap<String, u16>,
    /// Whether all connections of one client machine go to the same task.
    #[serde(skip_serializing_if = "std::ops::Not::not", deserialize_with = "truth")]
    pub affinity: bool,
    /// Whether running tasks receive traffic even while they fail their health checks.
    #[serde(skip_serializing_if = "std::ops::Not::not", deserialize_with = "truth")]
    pub with_unready: bool,
    /// Whether the service name resolves directly to the addresses of the tasks' machines,
    /// bypassing the proxy.
    #[serde(skip_serializing_if = "std::ops::Not::not", deserialize_with = "truth")]
    pub headless: bool,
}

/// Returns whether a name can be a part of a host name (RFC 1123, §2.1), in lower case.
#[must_use]
pub fn is_label(name: &str) -> bool {
    let is_plain = |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'-';
    (1..=63).contains(&name.len())
        && name.bytes().all(is_plain)
        && !name.starts_with('-')
        && !name.ends_with('-')
}

pub(crate) fn check_label(field: &str, name: &str) -> Result<(), SpecError> {
    if is_label(name) {
        return Ok(());
    }
    let problem =
        format!("{name:?} is no DNS label: up to 63 of a-z and 0-9, with `-` between them");
    Err(SpecError::new(field, problem))
}

impl JobSpec {
    /// Returns whether the job's tasks have ports, which makes the job a service.
    #[must_use]
    pub fn has_ports(&self) -> bool {
        self.container.as_ref().is_some_and(|container| !container.ports.is_empty())
    }

    /// Returns the name of the job's service.
    #[must_use]
    pub fn service_name(&self) -> &str {
        self.service.as_ref().and_then(|service| service.name.as_deref()).unwrap_or(&self.name)
    }

    /// Returns the job's ports as clients see them.
    #[must_use]
    pub fn service_ports(&self) -> Vec<ServicePort> {
        let Some(container) = &self.container else { return Vec::new() };
        let service = self.service.as_deref();
        let stated = |name: &String, own: u16| {
            service.and_then(|it| it.ports.get(name).copied()).or((own != 0).then_some(own))
        };
        let is_free = |port: &u16| {
            !container.ports.iter().any(|(name, &own)| stated(name, own) == Some(*port))
        };
        let usual = |name: &str| match name {
            "https" => Some(443),
            _ => (name == "http" || container.ports.len() == 1).then_some(80),
        };
        let port = |(name, &own): (&String, &u16)| ServicePort {
            name: name.clone(),
            number: stated(name, own).or_else(|| usual(name).filter(is_free)),
            fixed: (own != 0).then_some(own),
            public: service.and_then(|it| it.public.get(name).copied()),
        };
        // No borglet can report a longer name, and many of them would not fit into a message.
        container.ports.iter().filter(|(name, _)| name.len() <= 256).map(port).collect()
    }
}

impl ServiceSpec {
    pub(super) fn check(&self, job: &JobSpec) -> Result<(), SpecError> {
        let ports = job.service_ports();
        if ports.is_empty() {
            return Err(SpecError::new("service", "needs a port in `container.ports`"));
        }
        check_label(if self.name.is_some() { "service.name" } else { "name" }, job.service_name())?;
        // Lower ports are for the machine's own programs, and a task could not take them either.
        for (part, numbers, least) in [("ports", &self.ports, 1), ("public", &self.public, 1024)] {
            for (name, &number) in numbers {
                let field = format!("service.{part}.{name}");
                if !ports.iter().any(|port| port.name == *name) {
                    let problem = format!("the container has no port called {name:?}");
                    return Err(SpecError::new(field, problem));
                }
                in_range(&field, number.into(), least, u16::MAX.into())?;
            }
        }
        if let Some(port) = repeated(ports.iter().filter_map(|port| port.number)) {
            return Err(SpecError::new("service.ports", format!("port {port} is there twice")));
        }
        if let Some(port) =
            repeated(ports.iter().flat_map(|port| [port.public, port.fixed]).flatten())
        {
            let problem = format!("the job takes port {port} of its machines twice");
            return Err(SpecError::new("service.public", problem));
        }
        if self.headless && (self.affinity || !self.ports.is_empty()) {
            let problem = "`ports` and `affinity` need the proxy, which a headless service has not";
            return Err(SpecError::new("service.headless", problem));
        }
        Ok(())
    }
}

fn repeated(mut ports: impl Iterator<Item = u16>) -> Option<u16> {
    let mut seen = BTreeSet::new();
    ports.find(|&port| !seen.insert(port))
}
