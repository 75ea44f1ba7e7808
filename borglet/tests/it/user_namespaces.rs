//! `borglet --allow-user-namespaces`: tasks start containers of their own, and stay within their limits and rights.

use std::fs;
use std::process::Command;

use crate::cell::{once, said};
use crate::slurm::Lab;

/// What Apptainer does first.
const CONTAINER: &str = "unshare --user --map-root-user --mount";

fn has_user_namespaces() -> bool {
    let line = format!("--reuid 65534 --regid 65534 --clear-groups {CONTAINER} true");
    let works = said(Command::new("setpriv").args(line.split(' '))).code == Some(0);
    if !works {
        test_support::skip("a kernel with user namespaces for users without root");
    }
    works
}

#[test]
fn by_default_a_task_cannot_start_a_container() {
    let Some(lab) = Lab::with_machines(&[&[]]) else { return };
    let script = format!("{CONTAINER} true 2> /dev/null || echo refused");
    assert_eq!(lab.output_of(&script, &[]), "refused\n");
}

#[test]
fn root_of_a_tasks_container_has_only_the_tasks_rights_and_memory() {
    let options = ["--allow-user-namespaces", "--hide", "/usr/share", "--gpus", "/dev/full"];
    let Some(lab) = Lab::with_machines(&[&options]).filter(|_| has_user_namespaces()) else {
        return;
    };
    fs::write(lab.path("roots"), "").unwrap();
    let inside = r#"mount -t tmpfs none /mnt && id -u
        may() { (eval "$2") > /dev/null 2>&1 && echo "$1"; }
        may 'write as the user' 'touch own'
        may 'write as root' 'echo >> roots'
        may 'uncover a hidden folder' 'umount /usr/share || mount --bind /usr /mnt'
        may 'open a GPU' 'mount -o remount,bind,dev /dev/full; head -c1 /dev/full'
        mount -t cgroup -o memory none /mnt 2> /dev/null || mount -t cgroup2 none /mnt
        may 'see its cgroup' 'cat /mnt/cgroup.procs'
        may 'raise the limit' 'echo 1G > /mnt/memory.max || echo 32M > /mnt/memory.soft_limit_in_bytes'
        true"#;
    fs::write(lab.path("inside"), inside).unwrap();
    let output = lab.output_of(&format!("{CONTAINER} --cgroup sh inside"), &[]);
    assert_eq!(output, "0\nwrite as the user\nsee its cgroup\n");

    let hog = format!(
        "#SBATCH -J hog --mem=64M\n{CONTAINER} sh -c 'mount -t tmpfs none /mnt; head -c 200M /dev/zero > /mnt/file'"
    );
    lab.submit(&hog, &[]).out();
    assert_eq!(lab.cell.cause("hog"), "failed: out of memory");
}

#[test]
fn exec_stays_out_of_the_namespaces_that_a_program_has_made_and_can_make_its_own() {
    let Some(lab) =
        Lab::with_machines(&[&["--allow-user-namespaces"]]).filter(|_| has_user_namespaces())
    else {
        return;
    };
    let script = format!(
        "exec {CONTAINER} sh -c 'mount -t tmpfs none /mnt; touch /mnt/inner \"$0\"; sleep infinity' \"$0\""
    );
    lab.cell.submit(&once("box", &["sh", "-c", &script, lab.path("ready").to_str().unwrap()]));
    lab.wait_for_file("ready");
    lab.cell.wait("box", "running");
    let command = format!("test ! -e /mnt/inner && {CONTAINER} id -u");
    assert_eq!(lab.cell.borgcfg(&["exec", "box/0", "--", "sh", "-c", &command]).out(), "0\n");
}
