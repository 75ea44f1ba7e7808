//! Decides whether a cluster is reached through a proxy, where `kube` differs from `kubectl`.

use std::net::IpAddr;

use kube::Config;
use kube::config::Kubeconfig;

/// Returns whether the cluster of a context has a `proxy-url`, which applies even to a server on loopback.
pub(crate) fn is_in_kubeconfig(file: &Kubeconfig, context: &str) -> bool {
    let context = file.contexts.iter().find(|known| known.name == context);
    let name = context.and_then(|context| context.context.as_ref()).map(|context| &context.cluster);
    let cluster = file.clusters.iter().find(|known| Some(&known.name) == name);
    cluster
        .and_then(|cluster| cluster.cluster.as_ref()?.proxy_url.as_ref())
        .is_some_and(|url| !url.is_empty())
}

/// Drops the proxy from the environment for a server on loopback, which a proxy on another host cannot reach.
pub(crate) fn skip_for_loopback(config: &mut Config) {
    if config.cluster_url.host().is_some_and(is_loopback) {
        config.proxy_url = None;
    }
}

/// Returns the address of the proxy, without a user and a password.
pub(crate) fn address(config: &Config) -> Option<String> {
    let url = config.proxy_url.as_ref()?;
    let host = url.authority().and_then(|authority| authority.as_str().rsplit('@').next());
    let scheme = url.scheme_str().map(|scheme| format!("{scheme}://"));
    Some(scheme.unwrap_or_default() + host.unwrap_or_default())
}

fn is_loopback(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host.eq_ignore_ascii_case("localhost")
        || address.is_ok_and(|address| address.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy_for(server: &str) -> Option<String> {
        let mut config = Config::new(server.parse().unwrap());
        config.proxy_url = Some("http://me:secret@proxy.example:3128".parse().unwrap());
        skip_for_loopback(&mut config);
        address(&config)
    }

    #[test]
    fn only_a_server_on_loopback_skips_the_proxy() {
        for host in ["localhost", "127.0.0.1", "127.8.0.1", "[::1]", "[::ffff:127.0.0.1]"] {
            assert_eq!(proxy_for(&format!("https://{host}:6443")), None, "{host}");
        }
        for host in ["192.0.2.1", "localhost.example", "[2001:db8::1]"] {
            let proxy = proxy_for(&format!("https://{host}:6443"));
            assert_eq!(proxy.as_deref(), Some("http://proxy.example:3128"), "{host}");
        }
    }
}
