//! Requirements that containers of every kind have to meet: one suite, run against each.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use borglet_agent::fake::{Behaviour, FakeBorglet, OnSigterm};
use borglet_agent::{Config, Input};
use cell::Resources;
use cell::borglet::{
    ExitCause, Fence, Incarnation, MachineCapacity, ReportedState, Stop, TaskKey, Usage, Wanted,
    WantedTask,
};
use cell::live::DeathCause;
use cell::live::view::describe_death;
use serde_json::{Value, json};

use crate::address::free_address;
use crate::cell::{Cell, can_run, is_alive, said, until};
use crate::containerd::Containerd;

/// A kind of container: the job's settings for it, and the borglet's arguments.
struct Kind {
    container: Value,
    arguments: Vec<String>,
}

/// Programs that end by themselves: the job's name, the script, and a part of the reported cause.
/// The causes are the same for every kind, the fake one included.
const ENDS: [(&str, &str, &str); 3] = [
    ("says", "echo out $BORG_TASK $MODE $PORT_WEB; echo err >&2; exit 6", "exit code 6"),
    ("finishes", "true", "finished"),
    // The shell's variable grows until the memory limit is reached.
    ("eats", "x=0123456789abcdef; while true; do x=$x$x; done", "out of memory"),
];

/// Runs the whole suite against one kind of container. The container needs nothing but a shell.
fn conforms(kind: &Kind) {
    let mut cell = Cell::of(vec![[free_address(), free_address()]], Vec::new());
    // Stand-ins for GPUs, which read as /dev/zero does.
    let devices = tempfile::tempdir_in("/dev").unwrap();
    let gpus = ["nvidia0", "nvidia1"].map(|it| devices.path().join(it).display().to_string());
    for gpu in &gpus {
        said(Command::new("mknod").args(["-m", "666", gpu, "c", "1", "5"])).out();
    }
    let named = gpus.join(",");
    let arguments = kind.arguments.iter().map(String::as_str).chain(["--gpus", &named]);
    let arguments: Vec<&str> = arguments.collect();
    cell.add_machine(&free_address(), &arguments, Vec::new());
    cell.wait_for_machines();
    let submit = |name: &str, script: &str, restart: &str, more: Value| {
        let mut container = kind.container.clone();
        for (key, value) in more.as_object().unwrap() {
            container[key] = value.clone();
        }
        cell.submit(&json!({
            "name": name, "container": container, "limit": { "cpu": "500m", "ram": "64MiB" },
            // A long grace period: programs that react to SIGTERM get the time to end.
            "run": { "command": ["/bin/sh", "-c", script], "restart": restart, "grace_seconds": 60 }
        }));
    };

    // The cause of each end is reported, also if the memory limit is exceeded.
    let more = json!({ "env": { "MODE": "m" }, "ports": { "web": 0 } });
    for (name, script, how) in ENDS {
        submit(name, script, "never", more.clone());
        let phase = if how == "finished" { how } else { "failed" };
        let told = cell.wait(name, phase)[0]["last_cause"].as_str().map(str::to_owned);
        assert!(how == phase || told.as_deref().is_some_and(|it| it.contains(how)), "{told:?}");
    }

    // Output is kept, and the environment is as it should be.
    let logs = cell.borgcfg(&["logs", "says/0"]);
    let words: Vec<&str> = logs.out.split_whitespace().collect();
    assert_eq!(words[..3], ["out", "says/0", "m"], "{logs:?}");
    assert!(words[3].parse::<u16>().is_ok(), "{logs:?}");
    assert_eq!(logs.err.trim(), "err");
    // In some kinds the program is the first process of its namespace, which cannot be killed by
    // signals from inside. So a child kills itself.
    submit("signalled", "/bin/sh -c 'kill -9 $$'; exit $?", "never", json!({}));
    let cause = cell.cause("signalled");
    assert!(cause.contains("signal 9") || cause.contains("exit code 137"), "{cause}");

    // A task can open its own GPU alone, and finds its standard output, shared memory and the job's files.
    let probe = format!(
        "for it in {}; do (exec <$it) 2>/dev/null && echo open; done; echo x >/dev/shm/x; \
         cat /etc/job/a 2>/dev/null; echo [$CUDA_VISIBLE_DEVICES] >/dev/stdout",
        gpus.join(" ")
    );
    let mut container = kind.container.clone();
    let mut file = "";
    if container != json!({}) {
        file = "file\n";
        container["files"] = json!({ "/etc/job/a": file });
    }
    for (gpu, open, visible) in [(json!({ "count": 1 }), "open\n", "0"), (Value::Null, "", "")] {
        cell.submit(&json!({
            "name": "gpu", "container": container, "limit": { "cpu": "500m", "ram": "64MiB", "gpu": gpu },
            "run": { "command": ["/bin/sh", "-c", probe], "restart": "never" }
        }));
        cell.wait("gpu", "finished");
        let logs = cell.borgcfg(&["logs", "gpu/0"]);
        assert_eq!((logs.out, &*logs.err), (format!("{open}{file}[{visible}]\n"), ""));
    }

    // A directory stays when the task ends.
    let note = "echo $BORG_INCARNATION >>$KEPT_DB/log; cat $KEPT_DB/log; exit 3";
    let kept = json!({ "kept": { "db": "1MiB" } });
    for count in [1, 2] {
        submit("notes", note, "never", kept.clone());
        until("it tells its notes", || {
            (cell.borgcfg(&["logs", "notes/0"]).out.lines().count() == count).then_some(())
        });
        cell.wait("notes", "failed");
    }

    // Limits that are too small for an OCI runtime hold for the program alone.
    if kind.container["bundle"].is_string() {
        let mut container = kind.container.clone();
        container["processes_max"] = json!(4);
        cell.submit(&json!({
            "name": "small", "container": container, "limit": { "cpu": "500m", "ram": "8MiB" },
            "run": { "command": ["/bin/sh", "-c", "exit 7"], "restart": "never" }
        }));
        let cause = cell.cause("small");
        assert!(cause.contains("exit code 7"), "{cause}");
    }

    // Commands can run inside; the program is told to end; its child processes end with it.
    let stays = "trap 'echo asked; exit 0' TERM; echo $$ > /tmp/own; \
                 sleep 100000 & while true; do sleep 0.05; done";
    submit("stays", stays, "always", kept);
    cell.wait("stays", "running");
    let pid = cell.pid("stays/0");
    until("it can be entered", || {
        let inside =
            cell.borgcfg(&["exec", "stays/0", "--", "/bin/sh", "-c", "cat /tmp/own; exit 4"]);
        (inside.code == Some(4) && !inside.out.trim().is_empty()).then_some(())
    });

    // Commands can have a terminal, which is in the container's own `/dev`.
    let script = "test -t 0 && echo > $(readlink /proc/self/fd/0) && exit 5";
    let inside = cell.borgcfg(&["exec", "-t", "stays/0", "--", "/bin/sh", "-c", script]);
    assert_eq!(inside.code, Some(5), "{inside:?}");

    // Programs with their own files may become another user, who needs these folders too.
    if kind.container != json!({}) {
        let inside = ["exec", "stays/0", "--", "/bin/ls", "-ld", "/tmp", "/kept/db"];
        let folders = cell.borgcfg(&inside).out();
        let is_open = |line: &str| line.starts_with("drwxrwxrwt");
        assert!(folders.lines().count() == 2 && folders.lines().all(is_open), "{folders}");
    }

    // A restarted borglet finds the task unchanged.
    cell.machines[0].kill();
    cell.machines[0].start();
    until("it is told of still", || (cell.usage("stays/0")?["pid"] == pid).then_some(()));
    cell.borgcfg(&["kill", "stays"]).out();
    cell.wait("stays", "killed");
    assert!(!is_alive(pid));
    assert!(cell.borgcfg(&["logs", "stays/0"]).out().contains("asked"));

    // A program that ignores SIGTERM is killed.
    let stubborn = "trap '' TERM; echo ready; while true; do sleep 0.05; done";
    let submit = |name: &str, script: &str| {
        cell.submit(&json!({
            "name": name, "container": kind.container, "limit": { "cpu": "500m", "ram": "64MiB" },
            "run": { "command": ["/bin/sh", "-c", script], "restart": "always", "grace_seconds": 1 }
        }));
    };
    submit("stubborn", stubborn);
    cell.wait_until_it_says("stubborn", "ready");
    let pid = cell.pid("stubborn/0");
    cell.borgcfg(&["kill", "stubborn"]).out();
    cell.wait("stubborn", "killed");
    assert!(!is_alive(pid));

    cell.wait_for_no_groups();
}

/// Runs the parts of the suite that concern the life of a task against the fake machine of
/// simulations.
#[test]
fn the_fake_machine() {
    let does = |task: &WantedTask| {
        let job = task.name.trim_end_matches("/0");
        Behaviour {
            start_up_ms: 5,
            runtime_ms: ENDS.iter().any(|(name, ..)| *name == job).then_some(20),
            exit: match job {
                "says" => ExitCause::Failed { code: 6 },
                "eats" => ExitCause::OutOfMemory,
                _ => ExitCause::Finished,
            },
            usage: Usage::default(),
            is_healthy: true,
            on_sigterm: match job {
                "stubborn" => OnSigterm::Ignores,
                _ => OnSigterm::Ends { after_ms: 10 },
            },
        }
    };
    let names = ENDS.map(|(name, ..)| name).into_iter().chain(["stays", "stubborn"]);
    let mut tasks: Vec<WantedTask> = names
        .zip(1..)
        .map(|(name, number)| WantedTask {
            key: TaskKey { job: number, index: 0 },
            incarnation: Incarnation(number),
            name: format!("{name}/0"),
            priority: 50,
            limit: Resources::default(),
            gpu_devices: 0,
            user: "ann".to_owned(),
            command: Vec::new(),
            grace_ms: 1_000,
            latency_sensitive: false,
            stop_after_disconnect_ms: None,
            container: None,
            stop: None,
        })
        .collect();
    let capacity =
        MachineCapacity { cpu_milli: 1_000, ram_bytes: 1 << 30, disk_bytes: 0, gpu_count: 0 };
    let mut borglet = FakeBorglet::new(Config { machine: "m".to_owned(), capacity }, 0);
    let states = |borglet: &FakeBorglet| {
        let tasks = borglet.agent().report().report.tasks.into_iter();
        tasks.map(|task| task.state).collect::<Vec<_>>()
    };
    let mut generation = 0;
    let mut want = |borglet: &mut FakeBorglet, now_ms: u64, tasks: &[WantedTask]| {
        generation += 1;
        let fence = Fence { term: 1, generation };
        let tasks = tasks.to_vec();
        let wanted = Wanted { fence, base: None, tasks, gone: Vec::new() };
        borglet.input(now_ms, Input::Wanted(wanted), &does);
    };
    want(&mut borglet, 0, &tasks);
    assert!(states(&borglet).iter().all(|state| *state == ReportedState::Starting));
    borglet.advance(5, &does);
    assert!(states(&borglet).iter().all(|state| *state == ReportedState::Running));
    borglet.advance(100, &does);
    for ((_, _, how), state) in ENDS.iter().zip(states(&borglet)) {
        let ReportedState::Exited(cause) = state else { panic!("{state:?}") };
        let is_finished = cause == ExitCause::Finished;
        let death = if is_finished { DeathCause::Finished } else { DeathCause::Failed(cause) };
        let told = describe_death(&death);
        assert!(told.contains(how), "{told}");
    }
    // A restarted borglet finds the tasks unchanged.
    let before = states(&borglet);
    borglet.restart(200);
    want(&mut borglet, 200, &tasks);
    assert_eq!(states(&borglet), before);
    assert_eq!(before[3..], [ReportedState::Running, ReportedState::Running]);
    // One task ends on SIGTERM, the other has to be killed.
    for task in &mut tasks[3..] {
        task.stop = Some(Stop { deadline_in_ms: 1_000, drain_ms: 0 });
    }
    want(&mut borglet, 300, &tasks);
    borglet.advance(310, &does);
    let stopped = ReportedState::Exited(ExitCause::Stopped);
    assert_eq!(states(&borglet)[3..], [stopped.clone(), ReportedState::Stopping]);
    borglet.advance(1_299, &does);
    assert_eq!(states(&borglet)[4], ReportedState::Stopping);
    borglet.advance(1_300, &does);
    assert_eq!(states(&borglet)[4], stopped);
    // Nothing is left of tasks that no master wants.
    want(&mut borglet, 1_400, &[]);
    assert_eq!(states(&borglet), []);
    assert_eq!(borglet.machine().clone().found(1_400).len(), 0);
}

/// Returns the path of a program, if it is in one of Debian's folders.
pub(crate) fn installed(name: &str) -> Option<PathBuf> {
    ["/usr/sbin", "/usr/bin", "/bin"]
        .iter()
        .map(|it| Path::new(it).join(name))
        .find(|it| it.exists())
}

/// Makes the files of a container: a static `busybox`, with links for the commands that are needed.
fn root_files(to: &Path) {
    for folder in ["bin", "tmp", "proc", "sys", "dev", "etc", "packages"] {
        fs::create_dir_all(to.join(folder)).unwrap();
    }
    let busybox = installed("busybox").unwrap();
    fs::copy(busybox, to.join("bin/busybox")).unwrap();
    for name in ["sh", "sleep", "cat", "true", "env", "ls", "readlink"] {
        symlink("busybox", to.join("bin").join(name)).unwrap();
    }
}

#[test]
fn the_machines_own_programs() {
    if can_run() {
        conforms(&Kind { container: json!({}), arguments: Vec::new() });
    }
}

/// Makes a bundle; `None` if this machine cannot run one.
pub(crate) fn bundle() -> Option<tempfile::TempDir> {
    let is_there = installed("runc").is_some() && installed("busybox").is_some();
    if !can_run() || !test_support::requires("runc and a static busybox", is_there) {
        return None;
    }
    let folder = tempfile::tempdir().unwrap();
    root_files(&folder.path().join("rootfs"));
    let made =
        said(Command::new(installed("runc").unwrap()).arg("spec").current_dir(folder.path()));
    assert_eq!(made.code, Some(0), "{made:?}");
    Some(folder)
}

fn bundles(runtime: &str) {
    let Some(folder) = bundle() else { return };
    let runtime = installed(runtime);
    if !test_support::requires("the OCI runtime", runtime.is_some()) {
        return;
    }
    conforms(&Kind {
        container: json!({ "bundle": folder.path() }),
        arguments: vec!["--oci-runtime".to_owned(), runtime.unwrap().to_str().unwrap().to_owned()],
    });
}

#[test]
fn bundles_by_runc() {
    bundles("runc");
}

/// Returns whether some controllers belong to version 1 and others to version 2, which crun does
/// not support.
fn is_hybrid() -> bool {
    let controllers = fs::read_to_string("/sys/fs/cgroup/unified/cgroup.controllers");
    controllers.is_ok_and(|it| !it.trim().is_empty())
}

#[test]
fn bundles_by_crun() {
    if is_hybrid() {
        test_support::skip("crun does not support the hybrid cgroup hierarchy");
        return;
    }
    bundles("crun");
}

#[test]
fn images_by_containerd() {
    if !can_run() {
        return;
    }
    let Some(containerd) = Containerd::start(&[]) else { return };
    conforms(&Kind {
        container: json!({ "image": "local/busybox:1" }),
        arguments: vec!["--cri".to_owned(), containerd.socket()],
    });
}
