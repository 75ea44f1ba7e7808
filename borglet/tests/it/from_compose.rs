//! The walk of `docs/cell/from-compose.md`, on four hosts with a containerd each.

use std::fs;
use std::process::Command;
use std::time::Duration;

use crate::cell::{Cell, Machine, can_run, program, said, until};
use crate::containerd::Containerd;
use crate::load::{Load, enter};
use crate::networks::{HOSTS, Networks};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

#[test]
fn the_shop_answers_while_a_machine_dies_a_release_rolls_and_the_service_doubles() {
    let networks = can_run()
        .then(|| Networks::new(4))
        .filter(|it| test_support::requires(HOSTS, it.is_some()));
    let Some(networks) = networks.flatten() else { return };
    let runtimes: Option<Vec<_>> =
        (0..4).map(|host| Containerd::start(&networks.inside(host))).collect();
    let Some(runtimes) = runtimes else { return };
    let at = |host, port| format!("{}:{port}", Networks::ip(host));
    let mut cell = Cell::of(vec![[at(0, 7100), at(0, 7200)]], networks.inside(0));
    let add = |cell: &mut Cell, host: usize| {
        cell.add_machine(
            &at(host, 7300),
            &["--cri", &runtimes[host].socket()],
            networks.inside(host),
        );
        cell.wait_for_machines();
    };
    add(&mut cell, 0);
    enter(&networks, 0);

    let folder = cell.folder.path().to_owned();
    let [shop, variables] = ["shop", "variables"].map(|it| folder.join(it).display().to_string());
    fs::write(&variables, "IMAGE=local/busybox:1\n").unwrap();
    let file = format!("{ROOT}/examples/compose.yaml");
    cell.borgcfg(&["import", "compose", &file, "--env-file", &variables, "--out", &shop]).out();
    let apply = |cell: &Cell| cell.borgcfg(&["apply", &shop, "--group", "shop", "--wait=4m"]).out();
    let manual = fs::read_to_string(format!("{ROOT}/docs/cell/from-compose.md")).unwrap();
    let mut edits = manual.lines().filter(|line| line.starts_with("sed "));
    let mut edit =
        || said(Command::new("sh").args(["-c", edits.next().unwrap()]).current_dir(&folder)).out();
    apply(&cell);
    let load = Load::start(at(0, 8080), "We have 12 apples");

    (1..4).for_each(|host| add(&mut cell, host));
    edit();
    apply(&cell);
    let tasks = cell.tasks("shop-web");
    let has_task =
        |host: &usize| tasks.iter().any(|it| it["machine"] == *cell.machines[*host].name);
    let victim = (1..4).find(has_task).unwrap();
    // No proxy can save a request that the machine is working on as it dies.
    let between_requests = load.answers();
    networks.drop_packets(victim, true, true);
    drop(between_requests);
    cell.start_machine_timeout(Duration::from_secs(10));
    until("the task runs elsewhere", || {
        cell.tasks("shop-web")
            .iter()
            .all(|it| it["machine"] != *cell.machines[victim].name)
            .then_some(())
    });
    edit();
    apply(&cell);
    assert_eq!(cell.wait("shop-web", "running").len(), 4);
    load.saw_only(&["We have 12 apples", "Today only: 12 apples"]);

    // As `borgcfg dev down` does, while the tasks run.
    cell.machines.iter_mut().for_each(Machine::kill);
    for (machine, socket) in cell.machines.iter().zip(runtimes.iter().map(Containerd::socket)) {
        let clean = ["clean", "--name", &machine.name, "--cri", &socket, "--data"];
        said(Command::new(program("borglet")).args(clean).arg(&machine.data)).out();
        let list = ["--address", &socket, "-n", "k8s.io", "containers", "list", "--quiet"];
        assert_eq!(said(Command::new("ctr").args(list)).out(), "");
    }
}
