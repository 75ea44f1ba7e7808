//! A borglet without root, in a control group that was delegated to its user.

use std::os::unix::fs::PermissionsExt;

use crate::address::free_address;
use crate::cell::{Cell, can_run, has_version_2, is_alive, once, service, until};

/// Does the work of an administrator or systemd (`Delegate=`, `User=`): delegates a control group
/// to the user `nobody` and starts the borglet in it as that user. `nobody` may not reach the
/// programs' folder, so it is mounted elsewhere, and a folder for the borglet's data is made.
///
/// With `--cgroup-parent` the borglet starts in a group `service`, beside that of its tasks.
const DELEGATE: &str = r#"
set -e
group=/sys/fs/cgroup/$1 program=$2
shift 2
delegate() {
    mkdir -p "$1"
    for name in . cgroup.procs cgroup.subtree_control cgroup.threads; do
        chown 65534:65534 "$1/$name"
    done
}
hand_down() {
    for controller in cpu cpuset io memory pids; do
        echo "+$controller" >"$1/cgroup.subtree_control" 2>/dev/null || true
    done
}
hand_down /sys/fs/cgroup
delegate "$group"
mount --bind "${program%/*}" /mnt
before= tasks=
for word; do
    if [ "$before" = --data ]; then
        mkdir -p "$word"
        chown 65534:65534 "$word"
    elif [ "$before" = --cgroup-parent ]; then
        tasks=/sys/fs/cgroup$word
    fi
    before=$word
done
if [ -n "$tasks" ]; then
    hand_down "$group"
    delegate "$group/service"
    if [ ! -d "$tasks" ]; then
        delegate "$tasks"
        setpriv --reuid 65534 --regid 65534 --clear-groups sleep infinity >/dev/null 2>&1 &
        # Only its own user may move it on.
        while [ "$(cat /proc/$!/comm)" != sleep ]; do :; done
        echo $! >"$tasks/cgroup.procs"
    fi
    group=$group/service
# At the first start in the group itself; it makes one in there for itself.
elif [ -d "$group/borglet" ]; then
    group=$group/borglet
fi
echo $$ >"$group/cgroup.procs"
exec setpriv --reuid 65534 --regid 65534 --clear-groups "/mnt/${program##*/}" "$@"
"#;

/// Returns whether this machine can delegate control groups.
fn can_delegate() -> bool {
    if can_run() && !has_version_2() {
        test_support::skip("cgroup v1 has no delegation; the cgroup v2 guest runs this test");
    }
    can_run() && has_version_2()
}

/// Starts a cell with one machine, whose borglet runs without root in the control group `group`.
fn start(group: &str, arguments: &[&str]) -> Cell {
    let mut cell = Cell::new(0);
    let open = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(cell.folder.path(), open).unwrap();
    let before = ["unshare", "-m", "sh", "-c", DELEGATE, "sh", group];
    cell.add_machine(&free_address(), arguments, before.map(str::to_owned).to_vec());
    cell.wait_for_machines();
    cell
}

#[test]
fn limits_hold_without_root_and_tasks_are_found_again() {
    if !can_delegate() {
        return;
    }
    let group = format!("delegated-{}", std::process::id());
    let mut cell = start(&group, &[]);
    cell.submit(&service("stays", 1));
    cell.wait("stays", "running");
    let pid = cell.pid("stays/0");
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    assert!(status.contains("Uid:\t65534\t65534"), "{status}");
    let groups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap();
    assert!(groups.contains(&format!("/{group}/cell-manager/")), "{groups}");
    cell.submit(&once("hog", &["python3", "-c", "x = bytearray(1 << 30); print('unreachable')"]));
    assert!(cell.cause("hog").contains("out of memory"), "{}", cell.cause("hog"));
    cell.machines[0].kill();
    assert!(is_alive(pid));
    cell.machines[0].start();
    cell.submit(&once("after", &["true"]));
    cell.wait("after", "finished");
    assert_eq!(cell.pid("stays/0"), pid);
    cell.borgcfg(&["kill", "stays"]).out();
    cell.wait("stays", "killed");
    assert!(!is_alive(pid));
}

#[test]
fn a_task_finds_another_by_name_without_root() {
    if !can_delegate() {
        return;
    }
    let group = format!("named-{}", std::process::id());
    let cell = start(&group, &["--task-address", "127.0.0.1"]);
    let serve = "cd /tmp; echo found > index.html; exec busybox httpd -f -p 127.0.0.1:$PORT_HTTP";
    let mut web = once("web", &["sh", "-c", serve]);
    web["container"] = serde_json::json!({ "ports": { "http": 0 } });
    web["service"] = serde_json::json!({ "ports": { "http": 18_080 } });
    cell.submit(&web);
    let fetch = "until grep -q ' web$' /etc/hosts && busybox wget -qO- http://web:18080; do sleep 0.5; done";
    cell.submit(&once("client", &["sh", "-c", fetch]));
    cell.wait_until_it_says("client", "found");
    std::fs::write(format!("/sys/fs/cgroup/{group}/cgroup.kill"), "1").unwrap();
}

#[test]
fn a_service_whose_tasks_have_another_group_can_be_started_again() {
    if !can_delegate() {
        return;
    }
    let group = format!("apart-{}", std::process::id());
    let tasks = format!("/{group}/tasks");
    let mut cell = start(&group, &["--cgroup-parent", &tasks]);
    cell.submit(&service("stays", 1));
    cell.wait("stays", "running");
    let pid = cell.pid("stays/0");
    let groups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap();
    assert!(groups.contains(&format!("{tasks}/cell-manager/")), "{groups}");
    // systemd starts a service in the group that it had before. The kernel refuses that if the
    // group passes controllers on to others.
    cell.machines[0].kill();
    cell.machines[0].start();
    cell.submit(&once("after", &["true"]));
    cell.wait("after", "finished");
    assert_eq!(cell.pid("stays/0"), pid);
    // Ends the borglet too, and the process that kept the tasks' group in being.
    std::fs::write(format!("/sys/fs/cgroup/{group}/cgroup.kill"), "1").unwrap();
}

#[test]
fn a_closed_cell_hides_its_folders_from_tasks_of_the_borglets_own_user() {
    if !can_delegate() {
        return;
    }
    let group = format!("hidden-{}", std::process::id());
    // Folders below `/tmp` are hidden anyway, so `/mnt` with the programs stands for the secrets.
    let cell = start(&group, &["--secrets", "/mnt", "--hide", "/usr/share"]);
    let passes = |name: &str, test: &str| {
        cell.submit(&once(name, &["sh", "-c", test]));
        cell.wait(name, "finished");
    };
    passes("open", r#"test -e /mnt/borglet && test -z "$(ls /usr/share)""#);
    until("the borglet knows that the cell is closed", || {
        let members = cell.borgcfg(&["security", "--json"]).json()["members"].as_array()?.len();
        (members == 2).then(|| cell.borgcfg(&["security", "required", "--force"]))?;
        let roster = std::fs::read_to_string(cell.machines[0].data.join("roster.json")).ok()?;
        roster.contains(r#""needs_proof": true"#).then_some(())
    });
    passes("closed", r#"test -z "$(ls /mnt; ls /run/cell-manager)""#);
    std::fs::write(format!("/sys/fs/cgroup/{group}/cgroup.kill"), "1").unwrap();
}
