//! Tests of a cell that needs proof: stolen keys, misused invitations, floods, lost members and a year switched off.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cell::live::{Capability, Done, Op, Rejected, Request, Settings};
use client::{Error, Repeat, Service, Session, answer};
use proto::mutate::Mutation;
use proto::wire;
use serde_json::{Value, json};

use crate::cell::{
    Cell, Process, SHORT_SILENCE, Said, is_alive, machine_name, once, said, service, until,
};
use crate::host::{Host, MASTER, REPLICA, state};

/// Starts a cell that needs proof, whose administrator has a key on the second host.
pub(crate) fn closed_cell() -> Option<(Host, Cell)> {
    let (host, cell) = Host::beside_a_cell()?;
    until("the cell is closed", || {
        (cell.borgcfg(&["security", "required"]).code == Some(0)).then_some(())
    });
    host.login(&cell, "admin");
    Some((host, cell))
}

#[track_caller]
fn assert_refused(said: &Said, words: &str) {
    assert!(said.code.is_some_and(|code| code != 0) && said.err.contains(words), "{said:?}");
}

#[test]
fn a_stolen_machine_key_adds_no_machine_changes_nothing_and_plays_no_replica() {
    let Some((host, mut cell)) = closed_cell() else { return };
    let name = machine_name();
    host.add_machine(&mut cell, &name, 7300);
    let (key, stolen) = (host.folder.join(&name).join("key.pem"), host.folder.join("stolen"));
    fs::create_dir_all(stolen.join("cell-manager/cells")).unwrap();
    fs::copy(&key, stolen.join("cell-manager/key.pem")).unwrap();
    let note = "cell-manager/cells/test.json";
    fs::copy(host.folder.join("admin").join(note), stolen.join(note)).unwrap();

    let machines = host.write("m-2.yaml", "machines: [{name: m-2, cpu: 1, ram: 1GiB}]");
    let add = ["machines", "add", &machines, "--address", "10.213.1.2:7301"];
    let own = format!("machine/{name}");
    for arguments in [&add[..], &["status"], &["revoke", "user/admin"], &["security", "warn"]] {
        assert_refused(&host.borgcfg("stolen", arguments), &format!("machine {name}"));
    }
    // In its own name it is heard, but has no rights.
    let spec = serde_json::from_value(json!({ "name": "m-2", "cpu": 1, "ram": "1GiB" })).unwrap();
    let add = Op::AddMachines { machines: vec![(spec, REPLICA.to_owned())] };
    for op in [add, Op::Configure(Settings::default())] {
        let refused = host.with_key(&key, async |client| {
            Session::open(client, &own).await.unwrap().change(op).await.unwrap_err()
        });
        assert!(matches!(refused, Error::Rejected(Rejected::Forbidden { .. })), "{refused}");
    }
    assert_eq!(state(&cell, "m-2"), None);

    // A master with the machine's key takes the place of the real one.
    cell.masters.clear();
    let data = host.folder.join("impostor");
    fs::create_dir_all(data.join("db")).unwrap();
    fs::copy(&key, data.join("db/key.pem")).unwrap();
    let mut master = cell.command("borgmaster");
    master.args(["--listen", MASTER, "--insecure", "--data"]).arg(&data);
    let _impostor = Process::start(&mut master);
    until("the impostor answers", || (cell.borgcfg(&["status"]).code == Some(0)).then_some(()));
    assert_refused(&host.borgcfg("admin", &["status"]), "does not prove to be the one");
}

#[test]
fn top_reaches_the_machines_of_other_hosts_and_a_damaged_login_is_refused() {
    let Some((host, mut cell)) = closed_cell() else { return };
    let name = machine_name();
    let ticket = host.write("far.txt", &cell.borgcfg(&["machines", "invite", &name]).out());
    cell.add_invited(
        &ticket,
        &name,
        &host.folder.join(&name),
        "10.213.0.2:7300",
        host.networks.inside(0),
    );
    until("the machine is up", || (state(&cell, &name)? == "up").then_some(()));
    assert_eq!(host.borgcfg("admin", &["top", "--json"]).json()["machines"][0]["name"], name);

    for file in ["key.pem", "cells/test.json"] {
        let path = host.folder.join("admin/cell-manager").join(file);
        let whole = fs::read(&path).unwrap();
        fs::write(&path, "damaged").unwrap();
        assert_refused(
            &host.borgcfg("admin", &["status"]),
            &format!("{file}: your login is damaged"),
        );
        host.borgcfg("admin", &["schema"]).out();
        fs::write(&path, whole).unwrap();
    }
}

#[test]
fn an_invitation_works_once_for_its_own_name_and_in_its_time() {
    let Some((host, mut cell)) = closed_cell() else { return };
    let name = machine_name();
    let used = host.add_machine(&mut cell, &name, 7300);
    let invite = |time| cell.borgcfg(&["machines", "invite", "m-2", "--for", time]).out();
    let other = host.write("other.txt", &invite("1h").replace("machine/m-2", "machine/m-3"));
    let join = |ticket: &str, folder: &str| {
        let arguments = ["--invitation", ticket, "--listen", "10.213.1.2:7301", "--data"];
        said(host.command("borglet", "nobody", &arguments).arg(host.folder.join(folder)))
    };
    assert_refused(&join(&other, "other"), "is for machine/m-2, not for machine/m-3");

    let late = host.write("late.txt", &invite("1s"));
    let end = SystemTime::now() + Duration::from_secs(1);
    until("the invitation is over", || (SystemTime::now() > end).then_some(()));
    assert_refused(&join(&late, "late"), "is unknown, over or used up");

    // Two borglets of one name exclude each other on a computer, so the first one rests meanwhile.
    cell.machines[0].kill();
    assert_refused(&join(&used, "twice"), "is unknown, over or used up");
    cell.machines[0].start();
    cell.submit(&once("goes-on", &["true"]));
    cell.wait("goes-on", "finished");
}

#[test]
fn a_cell_that_was_off_for_a_year_starts_without_a_command() {
    let Some((host, mut cell)) = closed_cell() else { return };
    // `faketime` would stay the parent of a program, so its library is loaded without it.
    let library = Command::new("faketime").args(["-m", "now", "printenv", "LD_PRELOAD"]).output();
    if !test_support::requires("faketime", library.is_ok()) {
        return;
    }
    let library = String::from_utf8(library.unwrap().stdout).unwrap();
    let preload = format!("LD_PRELOAD={}", library.trim());
    let later =
        ["env", &preload, "FAKETIME=+400d", "FAKETIME_DONT_FAKE_MONOTONIC=1"].map(str::to_owned);
    host.add_machine(&mut cell, &machine_name(), 7300);
    cell.machines[0].kill();
    cell.masters.clear();

    cell.before.extend(later.clone());
    cell.machines[0].before.extend(later);
    cell.start_masters();
    cell.machines[0].start();
    cell.submit(&once("next-year", &["echo", "hi"]));
    cell.wait("next-year", "finished");
    // The user's clock has stayed behind.
    assert_eq!(host.borgcfg("admin", &["logs", "next-year/0"]).out(), "hi\n");
    let audit = fs::read_to_string(host.folder.join("masters/replica-1/audit.jsonl")).unwrap();
    let line = audit.lines().find(|line| line.contains("next-year")).unwrap();
    let at_ms = serde_json::from_str::<Value>(line).unwrap()["at_ms"].as_u64().unwrap();
    let year = Duration::from_secs(366 * 86_400);
    assert!(UNIX_EPOCH + Duration::from_millis(at_ms) > SystemTime::now() + year);
}

#[test]
fn a_revoked_machine_loses_its_link_and_its_tasks_go_elsewhere() {
    let Some((host, mut cell)) = closed_cell() else { return };
    let (first, second) = (machine_name(), machine_name());
    host.add_machine(&mut cell, &first, 7300);
    cell.submit(&service("web", 1));
    cell.wait("web", "running");
    host.add_machine(&mut cell, &second, 7301);
    let links = || {
        let filter = ["-Htn", "state", "established", "dport", "=", ":7300"];
        let inside = host.networks.inside(0);
        let lines = said(Command::new(&inside[0]).args(&inside[1..]).arg("ss").args(filter)).out();
        let own_end = |line: &str| line.split_whitespace().nth(2).unwrap().to_owned();
        lines.lines().map(own_end).collect::<Vec<_>>()
    };
    let link = until("the master has a link to the machine", || links().pop());
    cell.borgcfg(&["revoke", &format!("machine/{first}")]).out();
    until("the link has ended", || (!links().contains(&link)).then_some(()));
    cell.start_machine_timeout(SHORT_SILENCE);
    until("the task runs on the other machine", || {
        let task = &cell.tasks("web")[0];
        (task["machine"] == second.as_str() && task["phase"] == "running").then_some(())
    });
    assert_eq!(state(&cell, &first).as_deref(), Some("down"));
}

#[test]
fn a_replaced_replica_loses_its_key_and_no_task_stops() {
    let Some((host, mut cell)) = closed_cell() else { return };
    let name = machine_name();
    host.add_machine(&mut cell, &name, 7300);
    cell.submit(&service("web", 1));
    cell.wait("web", "running");
    let pid = || {
        let top = host.borgcfg("admin", &["top", "--json"]).json();
        top["tasks"][0]["pid"].as_u64().filter(|&pid| pid != 0)
    };
    let before = until("the task has a process", pid);

    let _second = host.start_replica(&cell, &[]);
    until("the cell takes the new replica", || {
        (cell.borgcfg(&["replicas", "replace", "1", "2", REPLICA]).code == Some(0)).then_some(())
    });
    (cell.addresses, cell.before) = (vec![REPLICA.to_owned()], host.networks.inside(1));
    until("the old replica's key is gone", || {
        let told = cell.borgcfg(&["security", "--json"]);
        (told.out.contains("replica/2") && !told.out.contains("replica/1")).then_some(())
    });
    cell.masters.clear();
    cell.submit(&once("led-by-2", &["true"]));
    cell.wait("led-by-2", "finished");
    assert!(is_alive(before));
    assert_eq!(cell.pid("web/0"), before);
}

#[test]
fn a_user_who_floods_hears_busy_while_another_is_answered() {
    let Some((host, cell)) = closed_cell() else { return };
    host.login(&cell, "ann");
    host.login(&cell, "ben");
    let flood = ["flood", "--master", MASTER, "--user", "ann", "--seconds", "1"];
    let mut flood = host.command("loadgen", "ann", &flood);
    // The master serves those beyond 128 on another thread.
    flood.args(["--connections", "200"]);
    let flood = std::thread::spawn(move || said(&mut flood));
    while !flood.is_finished() {
        host.borgcfg("ben", &["quota"]).out();
    }
    let counts = flood.join().unwrap().out();
    let has =
        |outcome: &str| counts.lines().any(|it| it.starts_with(outcome) && !it.ends_with(" 0"));
    assert!(has("answered") && has("busy") && !has("rejected"), "{counts}");
}

#[test]
fn nobody_asks_in_the_session_of_another() {
    let Some((host, cell)) = closed_cell() else { return };
    let key = |user: &str| {
        host.login(&cell, user);
        host.folder.join(user).join("cell-manager/key.pem")
    };
    let (ann, ben) = (key("ann"), key("ben"));
    let request = host
        .with_key(&ben, async |client| Session::open(client, "ben").await.unwrap().next_request());
    let spec = json!({ "name": "web", "user": "ben", "priority": 50, "limit": { "cpu": "1" } });
    let op = Op::Submit { spec: serde_json::from_value(spec).unwrap(), is_alloc_set: false };
    let ask = |key: &Path, user: &str| {
        let request = Request { user: user.to_owned(), ..request.clone() };
        let message = wire::MutateRequest::try_from(Mutation { request, op: op.clone() }).unwrap();
        host.with_key(key, async |mut client| {
            let send = async |mut it: Service| answer(it.mutate(message.clone()).await);
            client.ask::<Done, _>(Repeat::Freely, send).await
        })
    };
    let first = ask(&ben, "ben").unwrap();
    assert!(matches!(ask(&ann, "ann"), Err(Error::Rejected(Rejected::NoSession(_)))));
    assert!(matches!(ask(&ann, "ben"), Err(Error::Refused(_))));
    // A second submission would be refused, as the name is taken: this is the answer that was kept.
    assert_eq!(ask(&ben, "ben").unwrap(), first);
}

#[test]
fn a_revoked_machine_on_the_masters_host_is_out_until_it_is_invited() {
    let Some((host, mut cell)) = closed_cell() else { return };
    cell.add_machine("10.213.0.2:7300", &[], host.networks.inside(0));
    cell.wait_for_machines();
    let name = cell.machines[0].name.clone();
    until("the machine has a key, and is revoked", || {
        (cell.borgcfg(&["revoke", &format!("machine/{name}")]).code == Some(0)).then_some(())
    });
    // A borglet vouches for itself at each start.
    cell.machines[0].kill();
    cell.machines[0].start();
    host.wait_for_audit("masters/replica-1", "was revoked");
    cell.start_machine_timeout(SHORT_SILENCE);
    until("the machine is lost", || (state(&cell, &name)? == "down").then_some(()));
    cell.borgcfg(&["machines", "invite", &name]).out();
    cell.end_machine_timeout();
    cell.submit(&once("back", &["true"]));
    cell.wait("back", "finished");
}

#[test]
fn the_cells_rights_decide_who_looks_into_a_task_and_refusals_are_on_record() {
    let Some((host, mut cell)) = closed_cell() else { return };
    let name = machine_name();
    host.login(&cell, "ann");
    host.add_machine(&mut cell, &name, 7300);
    cell.submit(&service("web", 1));
    cell.wait("web", "running");
    // On the machine's own host, the kernel would vouch for root.
    let from_afar = |arguments: &[&str]| {
        let mut command = cell.command("borgcfg");
        command.env("XDG_CONFIG_HOME", host.folder.join("ann")).env("BORGCFG_CELL", MASTER);
        said(command.args(arguments))
    };
    let may = || {
        [&["logs", "web/0"][..], &["exec", "web/0", "--", "true"]]
            .map(|it| from_afar(it).code == Some(0))
    };
    assert_eq!(may(), [false, false]);
    host.wait_for_audit(
        &name,
        r#""who":"user/ann","user":"ann","what":"exec","on":"web/0","outcome":"web/0 belongs"#,
    );

    assert_refused(&host.borgcfg("ann", &["--user", "admin", "kill", "web"]), "you are ann");
    assert_refused(&host.borgcfg("ann", &["history", "web"]), "read-all");
    assert_refused(&host.borgcfg("ann", &["replicas", "remove", "1"]), "cell");
    for what in ["act as", "read spec", "replicas"] {
        let line = host.wait_for_audit("masters/replica-1", &format!(r#""what":"{what}""#));
        assert!(
            line["who"] == "user/ann" && line["outcome"].as_str().unwrap().contains("ann"),
            "{line}"
        );
    }

    let admin = host.folder.join("admin/cell-manager/key.pem");
    for (right, expected) in [
        (Capability::ReadAll, [true, false]),
        (Capability::AnyJob, [true, true]),
        (Capability::Machines, [false, false]),
    ] {
        let op = Op::SetCapabilities { user: "ann".to_owned(), capabilities: [right].into() };
        host.with_key(&admin, async |client| {
            Session::open(client, "admin").await.unwrap().change(op).await.unwrap()
        });
        until("the borglet follows the cell's rights", || (may() == expected).then_some(()));
    }
}

#[test]
fn a_login_to_another_cell_of_the_same_name_stays() {
    let Some((host, cell)) = closed_cell() else { return };
    let cells = host.folder.join("admin/cell-manager/cells");
    let other = fs::read_to_string(cells.join("test.json")).unwrap();
    let other = other.replace(MASTER, REPLICA).replace("replica/1", "user/another");
    fs::write(cells.join("test.json"), &other).unwrap();
    host.login(&cell, "admin");
    host.login(&cell, "admin");
    assert_eq!(fs::read_to_string(cells.join("test.json")).unwrap(), other);
    assert_eq!(fs::read_dir(cells).unwrap().count(), 2);
    host.borgcfg("admin", &["status"]).out();
}
