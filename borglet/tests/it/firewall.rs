//! The firewall rule `deploy/tasks.nft`, in a network of its own.

use std::process::Command;

use crate::cell::{can_run, said};

/// Listens at the ports, connects to each as each of the users, and prints who got through.
const TRIES: &str = r#"
import os, socket
servers = [socket.create_server(("127.0.0.1", port)) for port in (7100, 7300, 8080)]
for uid in (1000, 2100000000, 2100069631):
    os.seteuid(uid)
    for server in servers:
        if socket.socket().connect_ex(server.getsockname()) == 0:
            print(uid, server.getsockname()[1])
    os.seteuid(0)
"#;

#[test]
fn the_rule_keeps_tasks_off_the_ports_of_the_cell_and_nothing_else() {
    // Not everybody has `sbin` in their PATH.
    let path = "/usr/sbin:/usr/bin:/sbin:/bin";
    let has_nft = || Command::new("nft").env("PATH", path).arg("--version").output().is_ok();
    if !can_run() || !test_support::requires("nft", has_nft()) {
        return;
    }
    let rule = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/tasks.nft");
    let script = r#"ip link set lo up && nft -f "$0" && python3 -c "$1""#;
    let through = said(
        Command::new("unshare").env("PATH", path).args(["--net", "sh", "-c", script, rule, TRIES]),
    );
    assert_eq!(
        through.out(),
        "1000 7100\n1000 7300\n1000 8080\n2100000000 8080\n2100069631 8080\n"
    );
}
