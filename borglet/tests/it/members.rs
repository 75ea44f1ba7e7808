//! A cell of two hosts, each with a network of its own: members prove who they are, and nobody else gets in.

use std::fs;

use crate::cell::{Cell, Process, SHORT_SILENCE, once, until};
use crate::host::{Host, REPLICA, state};

/// Adds a second replica to the master by an invitation, lets it lead, and removes it.
fn join_as_replica(cell: &Cell, host: &Host) {
    let _master = host.start_replica(cell, &[]);
    let role = || {
        let list = cell.borgcfg(&["replicas", "--json"]).json();
        let replica = list["replicas"].as_array()?.iter().find(|it| it["id"] == 2)?.clone();
        Some(replica["role"].as_str()?.to_owned())
    };
    until("the cell takes the new replica", || {
        (cell.borgcfg(&["replicas", "add", "2", REPLICA]).code == Some(0)).then_some(())
    });
    until("the new replica votes", || (role()? == "follower").then_some(()));
    // Root on the follower's host has no key, so only the follower knows it.
    host.borgcfg("nobody", &["status", "--cell", REPLICA]).out();
    cell.borgcfg(&["replicas", "transfer", "2"]).out();
    cell.submit(&once("led-by-2", &["true"]));
    cell.wait("led-by-2", "finished");
    cell.borgcfg(&["replicas", "transfer", "1"]).out();
    cell.borgcfg(&["replicas", "remove", "2"]).out();
}

#[test]
fn a_cell_of_two_hosts_closes_and_only_members_get_in() {
    let Some((host, mut cell)) = Host::beside_a_cell() else { return };
    cell.add_machine("10.213.1.2:7300", &[], host.networks.inside(1));
    cell.wait_for_machines();
    let first = cell.machines[0].name.clone();
    let folder = cell.folder.path().to_owned();

    // An open cell answers everybody, and remembers who came without a key.
    host.borgcfg("nobody", &["status"]).out();
    until("the cell knows the machine's key", || {
        let told = cell.borgcfg(&["security", "--json"]).json();
        (told["members"].as_array()?.len() == 2).then_some(())
    });
    let refused = cell.borgcfg(&["security", "required"]);
    assert!(refused.code == Some(1) && refused.err.contains("from 10.213.1.2"), "{refused:?}");
    cell.borgcfg(&["security", "required", "--force"]).out();
    let nobody = host.borgcfg("nobody", &["status"]);
    assert!(nobody.code == Some(1) && nobody.err.contains("does not know you"), "{nobody:?}");

    // The machine, which is older than the cell's demand, goes on.
    cell.submit(&once("hello", &["echo", "hi"]));
    cell.wait("hello", "finished");
    let file = host.login(&cell, "admin");
    assert_eq!(host.borgcfg("admin", &["logs", "hello/0"]).out(), "hi\n");
    // An administrator may act for others.
    let job = r#"{"name": "of-ben", "priority": 50, "limit": {"cpu": "10m"}, "run": {"command": ["true"]}}"#;
    host.borgcfg("admin", &["submit", "--user", "ben", &host.write("of-ben.json", job)]).out();
    assert_eq!(cell.borgcfg(&["status", "of-ben", "--json"]).json()["job"]["user"], "ben");
    let again = host.borgcfg("thief", &["login", &file]);
    assert!(again.code == Some(1) && again.err.contains("used up"), "{again:?}");

    // A second machine joins by an invitation, and with nothing else.
    host.add_machine(&mut cell, "second", 7301);

    join_as_replica(&cell, &host);

    // Whoever is revoked is out, and a program that serves for them ends.
    let mut optimizer = Process::start(&mut host.command("optimizer", "admin", &["serve"]));
    until("the optimizer is at work", || {
        cell.borgcfg(&["status"]).out.contains("the optimizer places").then_some(())
    });
    cell.borgcfg(&["revoke", "machine/second", "user/admin"]).out();
    cell.start_machine_timeout(SHORT_SILENCE);
    until("the revoked machine is lost", || (state(&cell, "second")? == "down").then_some(()));
    until("the other machine is up", || (state(&cell, &first)? == "up").then_some(()));
    let gone = host.borgcfg("admin", &["status"]);
    assert!(gone.code == Some(1) && gone.err.contains("does not know you"), "{gone:?}");
    let ended = until("the optimizer ends", || optimizer.child.try_wait().unwrap());
    assert_eq!(ended.code(), Some(2));
    let audit = fs::read_to_string(folder.join("masters/replica-1/audit.jsonl")).unwrap();
    let lines: Vec<serde_json::Value> =
        audit.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let has = |what: &str, on: &str| lines.iter().any(|it| it["what"] == what && it["on"] == on);
    assert!(has("revoke", "machine/second") && has("join", "machine/second"), "{audit}");
}
