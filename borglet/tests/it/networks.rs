//! Hosts in network namespaces of their own, with a router between them that can drop what a host sends, or
//! what it is sent.

use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use crate::cell::said;

/// Name of the ability to make such hosts, for machines that lack it.
pub(crate) const HOSTS: &str = "network namespaces with virtual interfaces (ip netns)";

/// The interface of each host, and the network of the router.
const OWN: &str = "eth0";
const ROUTER: &str = "router";

/// Networks of some hosts. Each has one address.
#[derive(Debug)]
pub(crate) struct Networks {
    name: String,
    count: usize,
}

fn ip(words: &str) -> bool {
    said(Command::new("ip").args(words.split(' '))).code == Some(0)
}

impl Networks {
    /// Makes the networks; `None` if this machine cannot.
    pub(crate) fn new(count: usize) -> Option<Self> {
        // `cargo test` runs several tests at once in one process.
        static MADE_COUNT: AtomicU32 = AtomicU32::new(0);
        let serial = MADE_COUNT.fetch_add(1, Ordering::Relaxed);
        let networks = Self { name: format!("cm{}-{serial}", std::process::id()), count };
        let router = networks.network(ROUTER);
        let mut is_made = ip(&format!("netns add {router}"));
        for number in 0..count {
            let (host, link) = (networks.network(number), link(number));
            is_made &= [
                format!("netns add {host}"),
                format!("link add {link} netns {router} type veth peer name {OWN} netns {host}"),
                format!("-n {router} addr add 10.213.{number}.1/24 dev {link}"),
                format!("-n {host} addr add {}/24 dev {OWN}", Self::ip(number)),
                format!("-n {router} link set {link} up"),
                format!("-n {host} link set {OWN} up"),
                format!("-n {host} link set lo up"),
                format!("-n {host} route add default via 10.213.{number}.1"),
            ]
            .iter()
            .all(|words| ip(words));
        }
        let net = format!("--net=/run/netns/{router}");
        let forwards = ["sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward"];
        is_made &= said(Command::new("nsenter").arg(net).args(forwards)).code == Some(0);
        is_made.then_some(networks)
    }

    fn network(&self, which: impl std::fmt::Display) -> String {
        format!("{}-{which}", self.name)
    }

    /// Returns the address of a host.
    pub(crate) fn ip(number: usize) -> String {
        format!("10.213.{number}.2")
    }

    /// Returns the file that stands for the network of a host.
    pub(crate) fn file(&self, number: usize) -> String {
        format!("/run/netns/{}", self.network(number))
    }

    /// Returns the command that starts a program on a host.
    pub(crate) fn inside(&self, number: usize) -> Vec<String> {
        // `ip netns exec` would hide the control groups.
        vec!["nsenter".to_owned(), format!("--net={}", self.file(number))]
    }

    /// Drops what a host sends to a port.
    pub(crate) fn drop_port(&self, number: usize, port: u16) {
        let blackhole = format!("rule add ipproto tcp dport {port} blackhole pref 10");
        // Open connections have to look their routes up anew.
        for words in [&blackhole, "route flush cache"] {
            assert!(ip(&format!("-n {} {words}", self.network(number))), "{words}");
        }
    }

    /// Drops silently what a host sends, or what it is sent, or no longer does.
    pub(crate) fn drop_packets(&self, number: usize, sent: bool, received: bool) {
        let router = self.network(ROUTER);
        let all = [
            (sent, format!("iif {}", link(number))),
            (received, format!("to {}", Self::ip(number))),
        ];
        for (is_dropped, packets) in all {
            // There may be no such rule.
            ip(&format!("-n {router} rule del {packets} blackhole"));
            assert!(
                !is_dropped || ip(&format!("-n {router} rule add {packets} blackhole pref 10"))
            );
        }
    }
}

fn link(number: usize) -> String {
    format!("host{number}")
}

impl Drop for Networks {
    fn drop(&mut self) {
        for number in 0..self.count {
            ip(&format!("netns del {}", self.network(number)));
        }
        ip(&format!("netns del {}", self.network(ROUTER)));
    }
}
