//! A machine loses its connection to the cell, and gets it back.
//!
//! The masters and most machines are on one host, and a single machine on another.

use serde_json::json;

use crate::cell::{Cell, SHORT_SILENCE, can_run, is_alive, service, until};
use crate::networks::{HOSTS, Networks};

#[test]
fn no_second_copy_outlives_the_bound_once_a_machine_is_heard_again() {
    if !can_run() {
        return;
    }
    let networks = Networks::new(2);
    if !test_support::requires(HOSTS, networks.is_some()) {
        return;
    }
    let networks = networks.unwrap();
    let at = |host, port| format!("{}:{port}", Networks::ip(host));
    let mut cell = Cell::of(vec![[at(0, 7100), at(0, 7200)]], networks.inside(0));
    cell.add_machine(&at(1, 7300), &[], networks.inside(1));
    cell.wait_for_machines();
    let mut job = service("only", 1);
    // The program ignores SIGTERM.
    job["run"]["command"] = json!(["sh", "-c", "trap '' TERM; while true; do sleep 0.1; done"]);
    job["run"]["grace_seconds"] = json!(600);
    cell.submit(&job);
    cell.wait("only", "running");
    let first = cell.pid("only/0");
    // Add machines, because a master gives up no machine while half of all are silent: then it
    // rather suspects the network.
    for number in 1..=3 {
        cell.add_machine(&at(0, 7300 + number), &[], networks.inside(0));
    }
    cell.wait_for_machines();
    networks.drop_packets(1, true, true);
    cell.start_machine_timeout(SHORT_SILENCE);
    until("it runs elsewhere", || {
        let task = cell.tasks("only").remove(0);
        (task["phase"] == "running" && task["machine"] != cell.machines[0].name.as_str())
            .then_some(())
    });
    assert!(is_alive(first), "a borglet that hears no master goes on");
    networks.drop_packets(1, false, false);
    cell.end_machine_timeout();
    // The task ends long before the job's grace period is over. That the bound is five seconds is
    // tested in virtual time.
    until("the first copy is gone", || (!is_alive(first)).then_some(()));
    cell.wait("only", "running");
    // The borglet reports the first copy until it has heard of its end.
    let second = until("the second copy is reported", || {
        Some(cell.pid("only/0")).filter(|&pid| pid != first)
    });
    assert!(is_alive(second));
}
