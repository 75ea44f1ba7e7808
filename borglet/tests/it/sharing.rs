//! Several users on one machine: their user ids, files, disk and logs, and the ordinary programs that they run.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, chown};
use std::process::Command;

use serde_json::{Value, json};

use crate::address::free_address;
use crate::cell::{Cell, Machine, can_run, machine_name, once, program, said, service, until};
use crate::conformance::{bundle, installed};
use crate::host::{Host, MASTER, state};

fn script(name: &str, user: &str, script: &str) -> Value {
    let mut job = once(name, &["/bin/sh", "-ec", script]);
    job["user"] = json!(user);
    job
}

/// Runs a job to its end, and returns its output.
#[track_caller]
fn output(cell: &Cell, job: &Value) -> String {
    let name = job["name"].as_str().unwrap();
    cell.submit(job);
    let ended = |task: &Value| task["phase"] == "finished" || task["phase"] == "failed";
    let task = until("it has ended", || cell.tasks(name).pop().filter(ended));
    let logs = cell.borgcfg(&["logs", &format!("{name}/0")]);
    assert_eq!(task["phase"], "finished", "{task} {logs:?}");
    logs.out.trim().to_owned()
}

#[test]
fn a_user_id_stays_with_one_owner_and_logs_stay_with_theirs_when_a_name_is_reused() {
    if !can_run() {
        return;
    }
    let cell = Cell::new(1);
    let ids = ["ann", "ben", "ann"].map(|user| output(&cell, &script("id", user, "id -u; whoami")));
    assert!(ids[0] == ids[2] && ids[0].ends_with("\nann") && ids[1].ends_with("\nben"), "{ids:?}");
    assert_ne!(ids[0].lines().next(), ids[1].lines().next());
    let earlier = |user| cell.borgcfg(&["logs", "id/0", "--earlier", "--user", user]);
    assert_eq!(earlier("ben").out().trim(), ids[1]);
    assert_eq!(earlier("cid").code, Some(1));
}

#[test]
fn ordinary_programs_run() {
    let is_there = ["python3", "ssh"].iter().all(|it| installed(it).is_some());
    if !can_run() || !test_support::requires("python3 and ssh", is_there) {
        return;
    }
    let cell = Cell::new(1);
    let pool = "import multiprocessing as m; print(m.Pool(1).map(abs, [-7]))";
    let lines = format!(
        "echo a > /dev/stdout; echo b >> /dev/stdout; touch ~/c; ssh -G host | grep '^user '; python3 -c '{pool}'"
    );
    assert_eq!(output(&cell, &script("usual", "ann", &lines)), "a\nb\nuser ann\n[7]");
    cell.submit(&script("shm", "ann", "head -c 200M /dev/zero > /dev/shm/a"));
    cell.wait("shm", "failed");
}

#[test]
fn a_task_above_its_disk_limit_is_killed_and_one_without_limits_is_best_effort() {
    if !can_run() {
        return;
    }
    let cell = Cell::new(1);
    let mut job = script("fills", "ann", "head -c 8M /dev/zero > /tmp/a; sleep infinity");
    job["limit"] = json!({ "cpu": "100m", "ram": "64MiB", "disk": "4MiB" });
    cell.submit(&job);
    let mut free = service("free", 2);
    free["limit"] = json!({ "ram": "64MiB" });
    cell.submit(&free);
    let quota = cell.borgcfg(&["quota"]).out();
    assert!(quota.contains("CPU of 2 tasks") && !quota.contains("RAM of"), "{quota}");
    assert!(cell.cause("fills").contains("limit.disk is 4 MiB"), "{}", cell.cause("fills"));
}

#[test]
fn wait_passes_over_a_drained_machine_and_top_fails_if_none_answers() {
    if !can_run() {
        return;
    }
    let mut cell = Cell::new(2);
    let mut job = service("agent", 1);
    job["run"]["every_machine"] = json!(true);
    cell.submit(&job);
    until("both run", || (cell.wait("agent", "running").len() == 2).then_some(()));
    cell.borgcfg(&["machines", "drain", &cell.machines[0].name]).out();
    until("one waits", || {
        cell.tasks("agent").iter().any(|it| it["phase"] == "pending").then_some(())
    });
    cell.borgcfg(&["wait", "agent", "--for", "running", "--timeout", "60s"]).out();

    cell.machines.iter_mut().for_each(Machine::kill);
    let top = cell.borgcfg(&["top", "--once"]);
    assert!(top.code == Some(1) && top.err.contains("no machine answers"), "{top:?}");
}

#[test]
fn packages_and_bundles_are_read_with_the_permissions_of_the_jobs_owner() {
    let Some(bundle) = bundle() else { return };
    let mut cell = Cell::new(0);
    let runc = installed("runc").unwrap();
    cell.add_machine(&free_address(), &["--oci-runtime", runc.to_str().unwrap()], Vec::new());
    cell.wait_for_machines();
    let package = cell.folder.path().join("private");
    fs::create_dir(&package).unwrap();
    fs::write(package.join("pin"), "1234").unwrap();
    let hash = said(Command::new(program("borglet")).arg("hash").arg(&package)).out();
    let with = |name: &str, user: &str, hash: &str| {
        let mut job = script(name, user, "cat $PACKAGE_P/pin");
        job["container"] =
            json!({ "packages": { "p": { "from": package, "sha256": hash.trim() } } });
        job
    };
    let ann: u32 = output(&cell, &script("id", "ann", "id -u")).parse().unwrap();
    for folder in [&*package, bundle.path()] {
        chown(folder, Some(45_001), Some(ann)).unwrap();
        fs::set_permissions(folder, Permissions::from_mode(0o750)).unwrap();
    }
    assert_eq!(output(&cell, &with("own", "ann", &hash)), "1234");
    // Neither a right guess nor the copy that the machine has by now tells another user anything.
    let causes = [("right", &*hash), ("wrong", &*"0".repeat(64))].map(|(name, hash)| {
        cell.submit(&with(name, "ben", hash));
        until("it cannot start", || cell.tasks(name)[0]["last_cause"].as_str().map(str::to_owned))
    });
    assert!(causes[0] == causes[1] && causes[0].contains("Permission denied"), "{causes:?}");

    // Nor does the way through another task's root lead anywhere.
    cell.submit(&script(
        "host",
        "ann",
        "mkdir /tmp/p; printf 1234 > /tmp/p/pin; echo made; exec sleep infinity",
    ));
    cell.wait_until_it_says("host", "made");
    let mut through = with("through", "ben", &hash);
    through["container"]["packages"]["p"]["from"] =
        json!(format!("/proc/{}/root/tmp/p", cell.pid("host/0")));
    cell.submit(&through);
    let cause = until("it cannot start", || {
        cell.tasks("through")[0]["last_cause"].as_str().map(str::to_owned)
    });
    assert!(cause.contains("Permission denied"), "{cause}");

    chown(bundle.path().join("config.json"), Some(45_001), None).unwrap();
    let in_bundle = |name: &str, user: &str| {
        let mut job = script(name, user, "/bin/busybox id -u");
        job["container"] = json!({ "bundle": bundle.path() });
        job
    };
    // The bundle asks for root.
    assert_eq!(output(&cell, &in_bundle("hers", "ann")), ann.to_string());
    // Her volume is hers too, though those of bundles belong to root at first.
    let mut with_volume = script("volume", "ann", "/bin/busybox stat -c %u $KEPT_DB");
    with_volume["container"] = json!({ "bundle": bundle.path(), "kept": { "db": "1MiB" } });
    assert_eq!(output(&cell, &with_volume), ann.to_string());
    cell.submit(&in_bundle("his", "ben"));
    let cause =
        until("it cannot start", || cell.tasks("his")[0]["last_cause"].as_str().map(str::to_owned));
    assert!(cause.contains("Permission denied"), "{cause}");
}

#[test]
fn tasks_run_as_their_owners_but_never_as_root_and_revoking_names_and_kills_jobs() {
    let Some((host, mut cell)) = Host::beside_a_cell() else { return };
    until("the cell is closed", || {
        (cell.borgcfg(&["security", "required"]).code == Some(0)).then_some(())
    });
    let name = machine_name();
    let ticket = host.write("m.txt", &cell.borgcfg(&["machines", "invite", &name]).out());
    // The borglet alone sees a user database with the account `ann`.
    let users = fs::read_to_string("/etc/passwd").unwrap() + "ann:x:45001:45001::/tmp:/bin/sh\n";
    let users = host.write("passwd", &users);
    let start = "mount --bind $0 /etc/passwd; exec \"$@\" --run-as-owner";
    let mut before = host.networks.inside(0);
    before.extend(["unshare", "-m", "sh", "-ec", start, &users].map(str::to_owned));
    cell.add_invited(&ticket, &name, &host.folder.join(&name), "10.213.0.2:7300", before);
    until("the machine is up", || (state(&cell, &name)? == "up").then_some(()));
    assert_eq!(output(&cell, &script("a", "ann", "id -u")), "45001");
    for user in ["root", "daemon", "nobody"] {
        assert!(output(&cell, &script("b", user, "id -u")).parse::<u32>().unwrap() >= 300_000);
    }

    check_rights_of_tasks(&mut cell, &users);

    cell.submit(&once("private", &["/home/ann/private-plan"]));
    assert!(cell.cause("private").contains("could not be started: run.command: No such file"));

    host.login(&cell, "ann");
    cell.submit(&script("stays", "ann", "exec sleep infinity"));
    let told = cell.borgcfg(&["revoke", "user/ann"]).out();
    assert!(told.contains("unless you add --kill-jobs: stays"), "{told}");
    cell.wait("stays", "running");
    cell.borgcfg(&["revoke", "user/ann", "--kill-jobs"]).out();
    cell.wait("stays", "killed");
}

/// Checks that a task on a master's host is known as its owner if it runs under that account, and otherwise not at all.
fn check_rights_of_tasks(cell: &mut Cell, user_database: &str) {
    // Now the master knows the account too.
    let usual = cell.before.clone();
    cell.masters.clear();
    let start = "mount --bind $0 /etc/passwd; exec \"$@\"";
    cell.before.extend(["unshare", "-m", "sh", "-ec", start, user_database].map(str::to_owned));
    cell.start_masters();
    cell.before = usual;

    let folder = tempfile::tempdir_in("/var/lib").unwrap();
    fs::set_permissions(folder.path(), Permissions::from_mode(0o755)).unwrap();
    let borgcfg = folder.path().join("borgcfg");
    fs::copy(program("borgcfg"), &borgcfg).unwrap();
    let ask = |user: &str, arguments: &str| {
        let line =
            format!("{} --cell {MASTER} {arguments} 2>&1 || echo refused", borgcfg.display());
        let mut job = script("asks", user, &line);
        job["limit"] = json!({ "cpu": "500m", "ram": "256MiB" });
        output(cell, &job)
    };
    for user in ["ann", "ben"] {
        cell.submit(&script(&format!("of-{user}"), user, "exec sleep infinity"));
        cell.wait(&format!("of-{user}"), "running");
    }
    assert!(ask("ann", "kill of-ann").contains("of-ann: killed"));
    for (user, arguments, reason) in [
        ("ann", "kill of-ben", "`any-job`"),
        ("ann", "kill of-ben --user admin", "you are ann"),
        ("ann", "settings queue=easy", "`cell`"),
        ("ann", "logs of-ben/0", "belongs to ben"),
        ("ann", "exec of-ben/0 -- true", "belongs to ben"),
        ("ben", "status", "does not know you"),
    ] {
        let answer = ask(user, arguments);
        assert!(answer.ends_with("refused") && answer.contains(reason), "{arguments}: {answer}");
    }
    cell.wait("of-ben", "running");
}
