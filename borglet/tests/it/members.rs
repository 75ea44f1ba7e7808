//! A cell of two hosts, each with a network of its own: members prove who they are, and nobody else gets in.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::cell::{Cell, Process, Said, can, can_run, once, program, said, until};
use crate::networks::{HOSTS, Networks};

const MASTER: &str = "10.213.0.2:7100";

/// The other host, from where people and machines join.
struct Host<'a> {
    networks: &'a Networks,
    folder: &'a Path,
}

impl Host<'_> {
    /// Runs `borgcfg` as a user with a key of this name.
    fn borgcfg(&self, key: &str, arguments: &[&str]) -> Said {
        said(&mut self.command("borgcfg", key, arguments))
    }

    fn command(&self, name: &str, key: &str, arguments: &[&str]) -> Command {
        let inside = self.networks.inside(1);
        let mut command = Command::new(&inside[0]);
        command.args(&inside[1..]).arg(program(name)).args(arguments);
        command.env("XDG_CONFIG_HOME", self.folder.join(key)).env("USER", "admin");
        command.env("BORGCFG_CELL", MASTER);
        command
    }

    fn write(&self, name: &str, text: &str) -> String {
        let file = self.folder.join(name);
        fs::write(&file, text).unwrap();
        file.to_str().unwrap().to_owned()
    }
}

fn state(cell: &Cell, machine: &str) -> Option<String> {
    let list = cell.borgcfg(&["machines", "--json"]).json();
    let machines = list["machines"].as_array()?;
    let machine = machines.iter().find(|it| it["name"] == machine)?;
    Some(machine["health"]["state"].as_str()?.to_owned())
}

/// Adds a second replica to the master by an invitation, lets it lead, and removes it.
fn join_as_replica(cell: &Cell, host: &Host<'_>) {
    let ticket = host.write("replica.txt", &cell.borgcfg(&["replicas", "invite", "2"]).out());
    let address = "10.213.1.2:7100";
    let inside = host.networks.inside(1);
    let mut master = Command::new(&inside[0]);
    master.args(&inside[1..]).arg(program("borgmaster"));
    master.args(["--invitation", &ticket, "--listen", address, "--security", "required"]);
    let _master = Process::start(master.arg("--data").arg(host.folder.join("replica-2")));
    let role = || {
        let list = cell.borgcfg(&["replicas", "--json"]).json();
        let replica = list["replicas"].as_array()?.iter().find(|it| it["id"] == 2)?.clone();
        Some(replica["role"].as_str()?.to_owned())
    };
    until("the cell takes the new replica", || {
        (cell.borgcfg(&["replicas", "add", "2", address]).code == Some(0)).then_some(())
    });
    until("the new replica votes", || (role()? == "follower").then_some(()));
    cell.borgcfg(&["replicas", "transfer", "2"]).out();
    cell.submit(&once("led-by-2", &["true"]));
    cell.wait("led-by-2", "finished");
    cell.borgcfg(&["replicas", "transfer", "1"]).out();
    cell.borgcfg(&["replicas", "remove", "2"]).out();
}

#[test]
fn a_cell_of_two_hosts_closes_and_only_members_get_in() {
    if !can_run() {
        return;
    }
    let networks = Networks::new(2);
    if !can(HOSTS, networks.is_some()) {
        return;
    }
    let networks = networks.unwrap();
    let masters = vec![[MASTER.to_owned(), "10.213.0.2:7200".to_owned()]];
    let mut cell = Cell::of(masters, networks.inside(0), 2_000);
    cell.add_machine("10.213.1.2:7300", &[], networks.inside(1));
    cell.wait_for_machines();
    let first = cell.machines[0].name.clone();
    let folder = cell.folder.path().to_owned();
    let host = Host { networks: &networks, folder: &folder };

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
    let invitation = cell.borgcfg(&["users", "invite", "admin"]).out();
    let file = host.write("admin.txt", &invitation);
    host.borgcfg("admin", &["login", &file]).out();
    assert_eq!(host.borgcfg("admin", &["logs", "hello/0"]).out(), "hi\n");
    // An administrator may act for others.
    let job = r#"{"name": "of-ben", "priority": 50, "limit": {"cpu": "10m"}, "run": {"command": ["true"]}}"#;
    host.borgcfg("admin", &["submit", "--user", "ben", &host.write("of-ben.json", job)]).out();
    assert_eq!(cell.borgcfg(&["status", "of-ben", "--json"]).json()["job"]["user"], "ben");
    let again = host.borgcfg("thief", &["login", &file]);
    assert!(again.code == Some(1) && again.err.contains("used up"), "{again:?}");

    // A second machine joins by an invitation, and with nothing else.
    let ticket = cell.borgcfg(&["machines", "invite", "second"]).out();
    let ticket = host.write("second.txt", &ticket);
    let data = folder.join("second");
    cell.add_invited(&ticket, "second", &data, "10.213.1.2:7301", networks.inside(1));
    until("the invited machine is up", || (state(&cell, "second")? == "up").then_some(()));

    join_as_replica(&cell, &host);

    // A machine's key makes nobody an administrator.
    let stolen = folder.join("stolen/cell-manager");
    fs::create_dir_all(stolen.join("cells")).unwrap();
    fs::copy(data.join("key.pem"), stolen.join("key.pem")).unwrap();
    let note = fs::read_to_string(folder.join("admin/cell-manager/cells/test.json")).unwrap();
    fs::write(stolen.join("cells/test.json"), note).unwrap();
    for arguments in [&["status"][..], &["kill", "hello"], &["machines", "drain", &first]] {
        let thief = host.borgcfg("stolen", arguments);
        assert!(thief.code == Some(1) && thief.err.contains("machine second"), "{thief:?}");
    }

    // Whoever is revoked is out, and a program that serves for them ends.
    let mut optimizer = Process::start(&mut host.command("optimizer", "admin", &["serve"]));
    until("the optimiser is at work", || {
        cell.borgcfg(&["status"]).out.contains("the optimiser places").then_some(())
    });
    cell.borgcfg(&["revoke", "machine/second", "user/admin"]).out();
    until("the revoked machine is lost", || (state(&cell, "second")? == "down").then_some(()));
    assert_eq!(state(&cell, &first).as_deref(), Some("up"));
    let gone = host.borgcfg("admin", &["status"]);
    assert!(gone.code == Some(1) && gone.err.contains("does not know you"), "{gone:?}");
    let ended = until("the optimiser ends", || optimizer.child.try_wait().unwrap());
    assert_eq!(ended.code(), Some(2));
    let audit = fs::read_to_string(folder.join("masters/replica-1/audit.jsonl")).unwrap();
    let lines: Vec<serde_json::Value> =
        audit.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let has = |what: &str, on: &str| lines.iter().any(|it| it["what"] == what && it["on"] == on);
    assert!(has("revoke", "machine/second") && has("join", "machine/second"), "{audit}");
}
