//! Runs some of these tests again in a virtual machine (`scripts/guest.sh`), whose kernel has
//! control groups of version 2 only.

use std::path::Path;
use std::process::Command;

use crate::cell::said;

/// The tests that depend on the version of control groups. Not all are run, because the virtual
/// machine is several times as slow.
const TESTS: [&str; 8] = [
    "limits::",
    "conformance::bundles_by_runc",
    "conformance::the_machines_own_programs",
    "restart::a_borglet_that_is_started_again_finds_its_tasks_as_they_are",
    "rootless::",
    "restart::containers_wait_for_programs_and_end_with_their_borglet",
    "tasks::a_task_finds_its_name_ports_and_limits_and_cannot_get_further",
    "tasks::a_task_is_asked_to_end_and_then_made_to_with_all_its_processes",
];

#[test]
fn limits_and_ends_are_the_same_with_control_groups_of_version_2() {
    if std::env::var_os("IN_GUEST").is_some() {
        return;
    }
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/guest.sh");
    let guest = |words: &[&str]| said(Command::new(&script).args(words));
    let is_ready = guest(&["--ready"]).code == Some(0);
    if !test_support::requires("QEMU with a kernel for it (scripts/guest.sh --fetch)", is_ready) {
        return;
    }
    // The guest runs the programs of this machine, and skips nothing.
    let search = "PATH=/usr/sbin:/usr/bin:/sbin:/bin; for it in runc busybox python3 ps; do command -v $it; done";
    let has_programs = said(Command::new("sh").args(["-ec", search])).code == Some(0);
    if !test_support::requires("runc, busybox, python3 and ps", has_programs) {
        return;
    }
    let tests = std::env::current_exe().unwrap();
    let said = guest(&[&[tests.to_str().unwrap(), "--test-threads", "2"], &TESTS[..]].concat());
    assert_eq!(said.code, Some(0), "{}\n{}", said.out, said.err);
    // The test program does not fail if no test has a given name, so check that each one ran.
    for name in TESTS {
        assert!(said.out.contains(&format!("test {name}")), "{name}: {}", said.out);
    }
}
