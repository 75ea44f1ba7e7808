//! Ports of services that declare none.
//!
//! Under Compose a name reaches every port of a service; the proxy of a cell serves only declared ones.

use std::collections::BTreeMap;

use cell::container::PARTS_COUNT_MAX;

use super::{Ports, aliases};
use crate::project::Service;
use crate::tree::Node;

/// Ports that common servers listen on by default, by the last part of their images' names. Source: their manuals.
const USUAL: &[(&str, u16)] = &[
    ("postgres postgresql postgis pgvector timescaledb", 5432),
    ("mysql mariadb percona", 3306),
    ("redis valkey keydb", 6379),
    ("mongo mongodb", 27017),
    ("memcached", 11211),
    ("rabbitmq", 5672),
    ("elasticsearch opensearch", 9200),
    ("clickhouse-server", 8123),
    ("influxdb", 8086),
    ("prometheus", 9090),
    ("zookeeper", 2181),
    ("nats", 4222),
    ("minio", 9000),
    ("nginx httpd", 80),
];

impl<'a> Service<'a> {
    /// Returns each place where this service's variables or command name `other` as a host, with the port if one follows.
    pub(crate) fn mentions(&self, other: &Self) -> impl Iterator<Item = Option<u16>> {
        let aliases = aliases(other.node).unwrap_or_default();
        let names: Vec<&str> = aliases.iter().map(|it| it.0).chain([other.name]).collect();
        let fields = ["environment", "command"].map(|key| self.node.child(key).ok().flatten());
        let fields = fields.into_iter().flatten().filter(|_| self.name != other.name);
        let texts = fields.flat_map(|it| it.children().into_iter().chain([it]));
        let is_in_host = |c: char| c.is_ascii_alphanumeric() || "-_.:".contains(c);
        let words = texts.filter_map(Node::as_text).flat_map(move |text| {
            // What stands before the `@` of a URL is a user and a password.
            let words =
                text.split_inclusive(move |c| !is_in_host(c)).filter(|it| !it.ends_with('@'));
            words.map(move |word| word.trim_end_matches(|c| !is_in_host(c)))
        });
        words.filter_map(move |word| match word.split_once(':') {
            Some((host, port)) => {
                port.parse().ok().filter(|port| *port > 0 && names.contains(&host)).map(Some)
            }
            None => names.contains(&word).then_some(None),
        })
    }
}

/// Gives each service without TCP ports those at which others call it, or else its image's usual one.
pub(crate) fn guess_ports(services: &mut [Service<'_>]) {
    for index in 0..services.len() {
        let service = &services[index];
        if service.is_reachable() || services.len() == 1 {
            continue;
        }
        let mut ports = BTreeMap::new();
        for other in services.iter() {
            let called = other.mentions(service).flatten();
            ports.extend(called.map(|port| (port, format!("where `{}` calls it", other.name))));
        }
        if let Some(port) = usual_port(service.node).filter(|_| ports.is_empty()) {
            ports.insert(port, "the usual one of its image".to_owned());
        }
        let (node, ports) = (service.node, ports.into_iter().take(PARTS_COUNT_MAX));
        services[index].ports.extend(ports.map(|(port, from)| Ports::guessed(node, port, from)));
    }
}

fn usual_port(service: &Node) -> Option<u16> {
    // Another entry point tends to be a client, such as a backup with the server's image.
    if service.child("entrypoint").ok()?.is_some() {
        return None;
    }
    let image = service.child("image").ok()??.as_text()?;
    let name = image.rsplit('/').next()?.split([':', '@']).next()?;
    USUAL.iter().find(|(names, _)| names.split(' ').any(|it| it == name)).map(|it| it.1)
}
