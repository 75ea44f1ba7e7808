//! Disaster recovery of a cell that requires authentication. The machine and the user are on another host than the replicas,
//! so only keys prove who is who.

use std::fs;
use std::path::Path;

use crate::cell::{Cell, Process, Said, is_alive, machine_name, once, said, service, until};
use crate::closed::closed_cell;
use crate::host::{Host, MASTER, state};

/// Adds a machine, starts the service `web` there, and returns the id of its process.
fn start_service(host: &Host, cell: &mut Cell) -> u64 {
    host.add_machine(cell, &machine_name(), 7300);
    cell.submit(&service("web", 1));
    cell.wait("web", "running");
    until("the task has a process", || {
        host.borgcfg("admin", &["top", "--json"]).json()["tasks"][0]["pid"]
            .as_u64()
            .filter(|&pid| pid != 0)
    })
}

/// Runs a job to its end, and returns its number.
fn run_job(cell: &Cell, name: &str) -> u64 {
    cell.submit(&once(name, &["echo", name]));
    cell.wait(name, "finished");
    cell.borgcfg(&["status", name, "--json"]).json()["job"]["uid"].as_u64().unwrap()
}

fn address_of(replica: u32) -> String {
    format!("10.213.0.2:710{replica}")
}

fn start_replica(cell: &Cell, replica: u32, more: &[&str]) -> Process {
    let mut master = cell.command("borgmaster");
    master.args(["--listen", &address_of(replica), "--security", "required"]).args(more);
    Process::start(master.arg("--data").arg(cell.folder.path().join(format!("replica-{replica}"))))
}

fn add_replica(host: &Host, cell: &Cell, replica: u32) -> Process {
    let number = replica.to_string();
    let token = host.write("replica.txt", &cell.borgcfg(&["replicas", "invite", &number]).out());
    let process = start_replica(cell, replica, &["--join-token", &token]);
    until("the replica votes", || {
        cell.borgcfg(&["replicas", "add", &number, &address_of(replica)]);
        let list = cell.borgcfg(&["replicas"]).out;
        list.lines()
            .any(|line| line.contains(&address_of(replica)) && line.contains("follower"))
            .then_some(())
    });
    process
}

fn recover(cell: &Cell, more: &[&str]) -> Said {
    let data = cell.folder.path().join("masters/replica-1");
    said(cell.command("borgmaster").args(["recover", "--data"]).arg(data).args(more))
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

#[test]
fn one_replica_of_three_carries_on_and_the_two_that_return_change_nothing() {
    let Some((host, mut cell)) = closed_cell() else { return };
    let others = [2, 3].map(|replica| add_replica(&host, &cell, replica));
    let pid = start_service(&host, &mut cell);
    let last_number = run_job(&cell, "before");
    drop(others);
    let error = host.borgcfg("admin", &["status", "--timeout", "3s"]).err;
    assert!(error.contains("borgmaster recover"), "{error}");
    assert!(recover(&cell, &["--yes"]).err.contains("stop the replica first"));
    cell.borgcfg(&["checkpoint", "--stale", "--out", text(&host.folder.join("last.cell"))]).out();

    cell.masters.clear();
    let plan = recover(&cell, &[]);
    assert!(
        plan.code == Some(2) && plan.out.contains("1 machine, 1 job, 1 running task"),
        "{plan:?}"
    );
    recover(&cell, &["--yes"]).out();
    cell.start_masters();
    assert!(run_job(&cell, "after") > last_number);
    assert_eq!(host.borgcfg("admin", &["logs", "after/0"]).out(), "after\n");

    // The lost replicas are a majority of the old cell, so they elect a leader and take an order to stop the service.
    let _returned = [2, 3].map(|replica| start_replica(&cell, replica, &[]));
    let old_cell =
        |arguments: &[&str]| cell.borgcfg(&[arguments, &["--cell", &address_of(2)]].concat());
    until("the old cell takes orders", || {
        (old_cell(&["kill", "web"]).code == Some(0)).then_some(())
    });
    until("the old cell has given its machine up", || {
        old_cell(&["settings", "silent_after_ms=2000"]);
        old_cell(&["machines"]).out.contains("down for").then_some(())
    });
    let _new = add_replica(&host, &cell, 4);
    run_job(&cell, "later");
    assert!(is_alive(pid));
    assert_eq!(cell.wait("web", "running")[0]["placed_count"], 1);
    let members = cell.borgcfg(&["security", "--json"]).out();
    assert!(members.contains("replica/4") && !members.contains("replica/2"), "{members}");
}

#[test]
fn a_backup_brings_a_cell_back_with_a_replicas_key_or_with_new_join_tokens() {
    for has_key in [true, false] {
        let Some((host, mut cell)) = closed_cell() else { return };
        let pid = start_service(&host, &mut cell);
        let [backup, key] = ["backup.cell", "key.pem"].map(|name| host.folder.join(name));
        cell.borgcfg(&["checkpoint", "--out", text(&backup)]).out();
        fs::copy(host.folder.join("masters/replica-1/db/key.pem"), &key).unwrap();
        let lost_number = run_job(&cell, "lost");
        cell.masters.clear();
        fs::remove_dir_all(host.folder.join("masters")).unwrap();

        let mut arguments = vec![
            "--from",
            text(&backup),
            "--advertise",
            MASTER,
            "--advertise-peer",
            "10.213.0.2:7200",
            "--yes",
        ];
        let machine_key = cell.machines[0].data.join("key.pem");
        let wrong = recover(&cell, &[&arguments[..], &["--key", text(&machine_key)]].concat());
        assert!(wrong.err.contains("knows no replica with this key"), "{wrong:?}");
        if has_key {
            arguments.extend(["--key", text(&key)]);
        }
        assert_eq!(recover(&cell, &arguments).out().contains("needs a new join token"), !has_key);
        cell.start_masters();
        let name = cell.machines[0].name.clone();
        if !has_key {
            host.login(&cell, "admin");
            host.write(&format!("{name}.txt"), &cell.borgcfg(&["machines", "invite", &name]).out());
            cell.machines[0].kill();
            cell.machines[0].start();
        }

        assert!(run_job(&cell, "after") > lost_number);
        assert_eq!(state(&cell, &name).as_deref(), Some("up"));
        assert_eq!(host.borgcfg("admin", &["logs", "after/0"]).out(), "after\n");
        assert!(host.borgcfg("stranger", &["status"]).err.contains("does not know you"));
        assert!(is_alive(pid));
        assert_eq!(cell.wait("web", "running")[0]["placed_count"], 1);
    }
}

#[test]
fn the_replica_whose_key_was_taken_over_exits_when_it_returns() {
    let Some((host, mut cell)) = closed_cell() else { return };
    let pid = start_service(&host, &mut cell);
    host.add_machine(&mut cell, &machine_name(), 7301);
    let [backup, lost] = ["backup.cell", "replica-9"].map(|name| host.folder.join(name));
    cell.borgcfg(&["checkpoint", "--out", text(&backup)]).out();
    cell.masters.clear();
    fs::rename(host.folder.join("masters/replica-1"), &lost).unwrap();
    let key = lost.join("db/key.pem");
    let addresses = ["--advertise", MASTER, "--advertise-peer", "10.213.0.2:7200"];
    recover(
        &cell,
        &[&["--from", text(&backup), "--key", text(&key), "--yes"], &addresses[..]].concat(),
    )
    .out();
    cell.start_masters();
    until("both machines are back", || {
        (!cell.borgcfg(&["machines"]).out().contains("closed")).then_some(())
    });

    let mut returned = cell.command("borgmaster");
    returned.args(["--listen", &address_of(9), "--security", "required", "--data", text(&lost)]);
    let ended = said(&mut returned);
    assert!(
        ended.code == Some(3) && ended.err.contains("most machines obey a recovered cell"),
        "{ended:?}"
    );
    run_job(&cell, "after");
    assert!(is_alive(pid));
}
