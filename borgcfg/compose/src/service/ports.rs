//! `ports` and `expose`.
//!
//! An image does not know `PORT_…`, so a port stays fixed at the container's number. Tasks share
//! the network of their machine, and every machine's proxy listens on a public port: so a public
//! port must not be the fixed port of any task.

use std::net::IpAddr;
use std::ops::RangeInclusive;

use cell::container::PARTS_COUNT_MAX;

use super::Draft;
use crate::Level::{Changed, Kept, Noted};
use crate::draft::PUBLIC_MIN;
use crate::tree::Node;
use crate::{Error, Level};

/// One item of `ports` or `expose`: a port, or a range of them.
pub(crate) struct Ports<'a> {
    node: &'a Node,
    /// Whether the item is one of `expose`, and so only for other services.
    is_internal: bool,
    /// Address of the host; `None`: all of them.
    pub(crate) host_ip: Option<IpAddr>,
    pub(crate) published: Option<RangeInclusive<u16>>,
    pub(crate) target: RangeInclusive<u16>,
    pub(crate) protocol: String,
    /// Reason to assume a port that the service does not declare.
    guessed_from: Option<String>,
}

impl<'a> Ports<'a> {
    /// Reads all ports of a service.
    pub(crate) fn of(service: &'a Node) -> Result<Vec<Self>, Error> {
        let (mut all, mut count) = (Vec::new(), 0);
        for key in ["ports", "expose"] {
            for item in service.list(key)? {
                let mut ports = Self::read(item)?;
                if key == "expose" {
                    (ports.is_internal, ports.published) = (true, None);
                }
                count += if ports.is_tcp() { ports.target.len() } else { 0 };
                if count > PARTS_COUNT_MAX {
                    return Err(item.error(format!("a job has at most {PARTS_COUNT_MAX} ports")));
                }
                all.push(ports);
            }
        }
        Ok(all)
    }

    /// Reads `[[IP:]PUBLISHED:]TARGET[/PROTOCOL]`, or the long form.
    pub(crate) fn read(node: &'a Node) -> Result<Self, Error> {
        let text = node.main("target")?.text()?;
        let (text, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
        let protocol = node.detail_text("protocol")?.unwrap_or(protocol).to_ascii_lowercase();
        if !matches!(protocol.as_str(), "tcp" | "udp" | "sctp") {
            return Err(node.error("expected the protocol `tcp`, `udp` or `sctp`"));
        }
        let mut parts = text.rsplitn(3, ':');
        let target = range(node, parts.next().unwrap_or_default())?;
        let published = node.detail_text("published")?.or(parts.next());
        let published = published.filter(|it| !matches!(*it, "" | "0"));
        let published = published.map(|text| range(node, text)).transpose()?;
        if target.len() > 1 && published.as_ref().is_some_and(|it| it.len() != target.len()) {
            return Err(node.error("the two ranges differ in length"));
        }
        let host_ip = node.detail_text("host_ip")?.or(parts.next()).filter(|it| !it.is_empty());
        let host_ip = host_ip.map(|it| it.trim_matches(['[', ']']).parse::<IpAddr>()).transpose();
        let host_ip = host_ip.map_err(|_| node.error("the host's address is no IP address"))?;
        let host_ip = host_ip.filter(|ip| !ip.is_unspecified());
        Ok(Self {
            node,
            is_internal: false,
            host_ip,
            published,
            target,
            protocol,
            guessed_from: None,
        })
    }

    /// Returns a port for other services that `node` suggests.
    pub(super) fn guessed(node: &'a Node, port: u16, from: String) -> Self {
        Self {
            node,
            is_internal: true,
            host_ip: None,
            published: None,
            target: port..=port,
            protocol: "tcp".to_owned(),
            guessed_from: Some(from),
        }
    }

    pub(crate) fn is_tcp(&self) -> bool {
        self.protocol == "tcp"
    }

    pub(crate) fn is_local(&self) -> bool {
        self.host_ip.is_some_and(|ip| ip.is_loopback())
    }

    /// Returns each port with its published one. A range for one port is a choice: the first does.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (u16, Option<u16>)> {
        let mut published = self.published.clone().into_iter().flatten();
        self.target.clone().map(move |target| (target, published.next()))
    }
}

fn range(node: &Node, text: &str) -> Result<RangeInclusive<u16>, Error> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match (first.trim().parse(), last.trim().parse()) {
        (Ok(first), Ok(last)) if 0 < first && first <= last => Ok(first..=last),
        _ => Err(node.error("expected ports from 1 to 65535, such as `8080:80` or `9000-9005`")),
    }
}

pub(super) fn translate(draft: &mut Draft<'_>) {
    let (project, service) = (draft.project, draft.service);
    for ports in &service.ports {
        if !ports.is_tcp() {
            let protocol = ports.protocol.to_ascii_uppercase();
            let text = format!(
                "{protocol} reaches the task only at port {} of its own machine: the proxy, and so \
                 the service's name, carries TCP alone",
                ports.target.start()
            );
            draft.say(Changed, ports.node, text);
            continue;
        }
        for (target, published) in ports.pairs() {
            let field = &mut draft.field("container.ports")[name(target)];
            let is_new = std::mem::replace(field, target.into()).is_null();
            let (level, text) = publish(draft, ports, target, published);
            draft.say(level, ports.node, text);
            let other = project.listeners[&target].iter().find(|other| **other != service.name);
            if let Some(other) = other.filter(|_| is_new) {
                let text = format!("`{other}` has port {target} too: they need different machines");
                draft.say(Noted, ports.node, text);
            }
        }
    }
    if service.is_reachable() {
        draft.drain();
    } else {
        let is_named = project.services.iter().any(|it| it.mentions(service).next().is_some());
        let level = if is_named { Changed } else { Noted };
        draft.say(level, draft.node, super::names::unreachable(service.name));
    }
}

fn name(port: u16) -> String {
    format!("tcp-{port}")
}

/// Makes a port public if it can be, and returns what to say about it.
fn publish(
    draft: &mut Draft<'_>,
    ports: &Ports<'_>,
    target: u16,
    published: Option<u16>,
) -> (Level, String) {
    if let Some(from) = &ports.guessed_from {
        let text = format!(
            "declares no port, so others reach it by name only at port {target}, {from}: add any \
             other to its `expose`"
        );
        return (Noted, text);
    }
    if ports.is_internal {
        return (Kept, format!("becomes `container.ports.{}`", name(target)));
    }
    let direct = format!("a task is reachable at port {target} of its own machine");
    if ports.is_local() {
        return (Noted, format!("is not public, but tasks have no private network: {direct}"));
    }
    let Some(public) = published.filter(|public| *public != target) else {
        return (
            Noted,
            format!("{direct}; another published number would be open on every machine"),
        );
    };
    let project = draft.project;
    let (publisher, its_target) = project.publishers[&public];
    let earlier = draft.job["service"]["public"][name(target)].as_u64();
    let obstacle = if public < PUBLIC_MIN {
        format!("public ports begin at {PUBLIC_MIN}")
    } else if let Some(other) = project.listeners.get(&public).and_then(|all| all.first()) {
        format!("`{other}` listens on it")
    } else if (publisher, its_target) != (draft.service.name, target) {
        format!("`{publisher}` asks for it first")
    } else if let Some(earlier) = earlier.filter(|earlier| *earlier != u64::from(public)) {
        format!("a port has one public number, here {earlier}")
    } else {
        draft.field("service.public")[name(target)] = public.into();
        let text = format!("becomes `service.public`: port {public} of every machine");
        return match ports.host_ip {
            Some(_) => (Noted, text + ", not of this address alone"),
            None => (Kept, text),
        };
    };
    (Changed, format!("port {public} is not public, since {obstacle}; {direct}"))
}
