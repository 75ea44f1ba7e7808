//! Tasks: what they find when they run, what they write, and how they end.

use std::fs;
use std::net::TcpListener;

use serde_json::json;

use crate::cell::{
    Cell, Process, can_run, has_version_2, is_alive, once, program, said, service, until,
};
use crate::conformance::installed;

#[test]
fn a_task_finds_its_name_ports_and_limits_and_cannot_get_further() {
    if !can_run() {
        return;
    }
    let cell = Cell::new(1);
    let script = "env | cut -c 1-100; id -u; pwd; touch /etc/mine; mount -t tmpfs x /tmp; ls /tmp; \
                  grep NoNewPrivs /proc/self/status; echo open: $(ls /proc/self/fd); \
                  echo 0 >/proc/self/oom_score_adj; echo adj: $(cat /proc/self/oom_score_adj); \
                  own=/sys/fs/cgroup/memory$(sed -n s/.*:memory://p /proc/self/cgroup); \
                  echo ram: $(cat /sys/fs/cgroup/memory.max $own/memory.limit_in_bytes); \
                  echo long: ${#LONG}; ps ax | wc -l; echo to-stderr >&2; exit 3";
    let mut job = once("look", &["sh", "-c", script]);
    // A value that is longer than a pipe can hold.
    let long = "x".repeat(100_000);
    job["container"] = json!({ "ports": { "web": 0 }, "env": { "MODE": "test", "LONG": long } });
    cell.submit(&job);
    assert_eq!(cell.cause("look"), "failed: exit code 3");
    let said = cell.borgcfg(&["logs", "look/0"]);
    let out = &said.out;
    for line in ["BORG_TASK=look/0", "BORG_INDEX=0", "BORG_CPU_MILLI=100", "MODE=test", "HOME=/tmp"]
    {
        assert!(out.lines().any(|it| it == line), "{line}: {out}");
    }
    assert!(out.contains("PORT_WEB="), "{out}");
    // The task has its own user and an empty home, and no way to gain rights.
    assert!(out.lines().any(|it| it.parse().is_ok_and(|uid: u32| uid >= 300_000)), "{out}");
    assert!(out.contains("NoNewPrivs:\t1") && out.contains("\n/tmp\n"), "{out}");
    for refused in ["/etc/mine", "mount", "to-stderr"] {
        assert!(said.err.contains(refused), "{refused}: {said:?}");
    }
    // The limit is where runtimes such as Java's look for it.
    assert!(out.contains("\nram: 67108864\n"), "{out}");
    assert!(out.contains("\nlong: 100000\n"), "{out}");
    // The last descriptor is the one that `ls` itself opens.
    assert!(out.contains("\nopen: 0 1 2 3\n"), "{out}");
    // If the borglet has CAP_SYS_RESOURCE, the task cannot lower its `oom_score_adj`.
    let own = fs::read_to_string("/proc/self/status").unwrap();
    let rights = own.lines().find_map(|line| line.strip_prefix("CapEff:")).unwrap();
    if u64::from_str_radix(rights.trim(), 16).unwrap() & 1 << 24 != 0 {
        assert!(out.contains("\nadj: 950\n"), "{out}");
    }
    // The task sees its own processes only: the first one, the shell, ps, wc, and the heading of
    // ps.
    let count: usize = out.lines().rev().find_map(|it| it.trim().parse().ok()).unwrap();
    assert!(count <= 6, "{out}");
}

#[test]
fn a_task_hears_the_signals_that_its_borglet_ignores() {
    if !can_run() {
        return;
    }
    let mut cell = Cell::new(1);
    // `nohup` and a script's `&` start programs like this.
    let ignores = ["sh", "-c", "trap '' HUP INT QUIT USR1 TSTP; exec \"$@\"", "sh"];
    let machine = &mut cell.machines[0];
    machine.kill();
    machine.before = ignores.map(str::to_owned).into();
    machine.start();
    let look = ["grep", "SigIgn", "/proc/self/status"];
    cell.submit(&once("look", &look));
    cell.submit(&service("web", 1));
    cell.wait_until_it_says("look", "SigIgn");
    cell.wait("web", "running");
    for words in [&["logs", "look/0"], &[&["exec", "web/0", "--"][..], &look].concat()[..]] {
        let said = cell.borgcfg(words).out();
        let ignored = u64::from_str_radix(said.trim_start_matches("SigIgn:").trim(), 16).unwrap();
        // Signals above 31 belong to the C library.
        assert_eq!(ignored & 0x7fff_ffff, 0, "{words:?}: {said}");
    }
}

#[test]
fn causes_are_told_apart_and_the_borglet_goes_on() {
    if !can_run() {
        return;
    }
    let cell = Cell::new(1);
    let job = |name: &str, command: &[&str], more: serde_json::Value| {
        let mut job = once(name, command);
        for (key, value) in more.as_object().unwrap() {
            job[key] = value.clone();
        }
        cell.submit(&job);
        cell.cause(name)
    };
    let none = json!({});
    let cause = job("missing", &["no-such-program"], none.clone());
    assert!(cause.contains("no-such-program: No such file"), "{cause}");
    let cause = job("killed", &["sh", "-c", "kill -SEGV $$"], none.clone());
    assert!(cause.contains("signal 11"), "{cause}");
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let cause = job("port", &["true"], json!({ "container": { "ports": { "web": port } } }));
    assert!(cause.contains(&format!("port {port} (web) is used by another program")), "{cause}");
    let cause = job("bundle", &["true"], json!({ "container": { "bundle": "/no/such/bundle" } }));
    let has_runtime = ["runc", "crun"].iter().any(|it| installed(it).is_some());
    let why = if has_runtime { "/no/such/bundle" } else { "the machine has no OCI runtime" };
    assert!(cause.contains(why), "{cause}");
    let file = cell.folder.path().join("tools.tar");
    fs::write(&file, "no tarball").unwrap();
    let package = json!({ "tools": { "from": file, "sha256": "0".repeat(64) } });
    let cause = job("hash", &["true"], json!({ "container": { "packages": package } }));
    assert!(cause.contains("package \"tools\"") && cause.contains("SHA-256"), "{cause}");
    let needs = json!({ "container": { "require": ["ram-high"] } });
    if has_version_2() {
        let mut job = once("needs", &["true"]);
        job["container"] = needs["container"].clone();
        cell.submit(&job);
        cell.wait("needs", "finished");
    } else {
        let cause = job("needs", &["true"], needs);
        assert!(cause.contains("requires `ram-high`"), "{cause}");
    }
    // None of these failures affects later tasks.
    cell.submit(&service("fine", 1));
    cell.wait("fine", "running");
}

#[test]
fn health_checks_gate_and_end_a_task() {
    if !can_run() {
        return;
    }
    let cell = Cell::new(1);
    // The task is healthy while its file exists. The timeout is long, because checks may be slow on
    // a busy machine.
    let probe = |failures_max: u32| {
        json!({ "command": ["test", "-e", "/tmp/well"], "every_ms": 50, "timeout_ms": 60_000,
            "failures_max": failures_max })
    };
    let mut job = once("checked", &["sleep", "infinity"]);
    job["container"] = json!({ "health": { "start_up": probe(1_000_000), "live": probe(2) } });
    cell.submit(&job);
    let is_seen = |is_well: bool| {
        let task = cell.tasks("checked").remove(0);
        (task["phase"] == "running"
            && task["is_healthy"] == is_well
            && cell.usage("checked/0")?["healthy"] == is_well)
            .then_some(())
    };
    let tell = |command: &str| {
        let words = ["exec", "checked/0", "--", command, "/tmp/well"];
        (cell.borgcfg(&words).code == Some(0)).then_some(())
    };
    until("it runs and is not well yet", || is_seen(false));
    until("it was told to be well", || tell("touch"));
    until("it is well", || is_seen(true));
    until("it was told to be ill", || tell("rm"));
    assert!(cell.cause("checked").contains("health"), "{}", cell.cause("checked"));
    // Checks by HTTP and TCP, on a port that the borglet chose.
    let server = "import http.server, os; http.server.HTTPServer(('127.0.0.1', int(os.environ['PORT_WEB'])), \
                  http.server.SimpleHTTPRequestHandler).serve_forever()";
    let mut job = once("web", &["python3", "-c", server]);
    job["limit"] = json!({ "cpu": "500m", "ram": "128MiB" });
    let http = |path: &str| json!({ "http": { "port": "web", "path": path }, "every_ms": 50, "failures_max": 1_000_000 });
    job["container"] = json!({ "ports": { "web": 0 }, "health": { "start_up": http("/"),
        "live": { "tcp": "web", "every_ms": 50 } } });
    cell.submit(&job);
    until("it serves", || {
        let task = cell.tasks("web").remove(0);
        (task["phase"] == "running" && task["is_healthy"] == true).then_some(())
    });
    let mut job = once("404", &["python3", "-c", server]);
    job["limit"] = json!({ "cpu": "500m", "ram": "128MiB" });
    let mut never = http("/nothing-there");
    never["failures_max"] = json!(3);
    job["container"] = json!({ "ports": { "web": 0 }, "health": { "start_up": never } });
    cell.submit(&job);
    assert!(cell.cause("404").contains("health"));
}

#[test]
fn a_check_that_takes_too_long_is_killed_with_its_children() {
    if !can_run() {
        return;
    }
    let cell = Cell::new(1);
    let check = "test -e /tmp/well && exit; touch /tmp/tried; sleep infinity & sleep infinity";
    let mut job = once("checked", &["sleep", "infinity"]);
    job["container"] = json!({ "health": { "start_up": { "command": ["sh", "-c", check],
        "every_ms": 50, "timeout_ms": 5000, "failures_max": 1_000_000 } } });
    cell.submit(&job);
    let script = "test -e /tmp/tried && touch /tmp/well";
    let words = ["exec", "checked/0", "--", "sh", "-c", script];
    until("a check has begun", || (cell.borgcfg(&words).code == Some(0)).then_some(()));
    until("only the task's own processes are left", || {
        let usage = cell.usage("checked/0")?;
        (usage["healthy"] == true && usage["process_count"] == 2).then_some(())
    });
}

#[test]
fn an_answer_counts_although_the_server_closes_the_connection() {
    if !can_run() {
        return;
    }
    let cell = Cell::new(1);
    let server = "import os, socket
web = socket.create_server(('127.0.0.1', int(os.environ['PORT_WEB'])))
while True:
    caller, _ = web.accept()
    if caller.recv(1000):
        print('answers', flush=True)
        caller.sendall(b'HTTP/1.1 204 No Content\\r\\nConnection: close\\r\\n\\r\\n')
    caller.close()";
    let mut job = once("closes", &["python3", "-c", server]);
    job["container"] = json!({ "ports": { "web": 0 }, "health": {
        "start_up": { "tcp": "web", "every_ms": 50, "failures_max": 1_000_000 },
        "live": { "http": { "port": "web", "path": "/" }, "every_ms": 50, "timeout_ms": 60_000,
            "failures_max": 1 } } });
    cell.submit(&job);
    // The first failure would kill the task, so a further check shows that the one before passed.
    until("it was checked three times", || {
        assert_ne!(cell.tasks("closes")[0]["phase"], "failed");
        let answers = cell.borgcfg(&["logs", "closes/0"]).out.lines().count();
        (answers >= 3).then_some(())
    });
}

#[test]
fn a_task_is_asked_to_end_and_then_made_to_with_all_its_processes() {
    if !can_run() {
        return;
    }
    let cell = Cell::new(1);
    let polite = "trap 'echo goodbye; exit 0' TERM; echo ready; while true; do sleep 0.05; done";
    let stubborn =
        "trap '' TERM; sleep infinity & sleep infinity & echo ready; wait; sleep infinity";
    // The grace period of the polite task is long, because the machine may be busy.
    let jobs = [("polite", polite, 60), ("stubborn", stubborn, 1)];
    for (name, script, grace_seconds) in jobs {
        let mut job = service(name, 1);
        job["run"]["command"] = json!(["sh", "-c", script]);
        job["run"]["grace_seconds"] = json!(grace_seconds);
        cell.submit(&job);
    }
    for (name, ..) in jobs {
        cell.wait_until_it_says(name, "ready");
    }
    let pids = [cell.pid("polite/0"), cell.pid("stubborn/0")];
    cell.borgcfg(&["kill", "polite", "stubborn"]).out();
    for job in ["polite", "stubborn"] {
        cell.wait(job, "killed");
    }
    assert!(!pids.iter().any(|&pid| is_alive(pid)));
    assert!(cell.borgcfg(&["logs", "polite/0"]).out().contains("goodbye"));
    cell.wait_for_no_groups();
}

#[test]
fn logs_are_rotated_followed_and_kept_and_commands_run_inside() {
    if !can_run() {
        return;
    }
    let mut cell = Cell::of(
        vec![[crate::address::free_address(), crate::address::free_address()]],
        Vec::new(),
    );
    let address = crate::address::free_address();
    cell.add_machine(&address, &["--log-size", "10000", "--log-files", "3"], Vec::new());
    cell.wait_for_machines();
    let script = "i=0; while [ $i -lt 5000 ]; do echo line $i; i=$((i+1)); done; echo done";
    cell.submit(&once("chatty", &["sh", "-c", script]));
    let followed = cell.borgcfg(&["logs", "chatty/0", "--follow"]);
    cell.wait("chatty", "finished");
    let kept = cell.borgcfg(&["logs", "chatty/0"]).out();
    assert!(kept.len() <= 30_000 && kept.len() > 10_000, "{}", kept.len());
    let lines: Vec<&str> = kept.lines().collect();
    assert_eq!(lines.last(), Some(&"done"));
    // The kept part is the end of the output, without gaps.
    let numbers: Vec<u32> =
        lines.iter().filter_map(|it| it.strip_prefix("line ")?.parse().ok()).collect();
    assert!(numbers.windows(2).all(|pair| pair[0] + 1 == pair[1]), "{numbers:?}");
    assert_eq!(numbers.last(), Some(&4999));
    assert_eq!(cell.borgcfg(&["logs", "chatty/0", "--tail-bytes", "5"]).out(), "done\n");
    // The follower may have come before the task started; if not, it has seen the end.
    assert!(followed.code == Some(1) || followed.out.ends_with("done\n"), "{followed:?}");

    cell.submit(&service("shell", 1));
    cell.wait("shell", "running");
    let script = "echo $BORG_TASK; id -u; cat /proc/self/oom_score_adj; exit 9";
    let inside = cell.borgcfg(&["exec", "shell/0", "--", "sh", "-c", script]);
    assert_eq!(inside.code, Some(9), "{inside:?}");
    let lines: Vec<&str> = inside.out.lines().collect();
    assert!(lines[0] == "shell/0" && lines[1].parse::<u32>().unwrap() >= 300_000, "{inside:?}");
    // The kernel kills commands as soon as the task's own program.
    assert_eq!(lines[2], "950");
    let other = [("USER", "eve")];
    let mut command = std::process::Command::new(program("borgcfg"));
    command
        .args(["exec", "shell/0", "--", "true"])
        .env("BORGCFG_CELL", &cell.addresses[0])
        .envs(other);
    let refused = said(&mut command);
    assert!(
        refused.code == Some(1) && refused.err.contains("belongs to admin, not to eve"),
        "{refused:?}"
    );
}

#[test]
fn a_command_is_over_when_it_ends_and_dies_with_its_caller() {
    if !can_run() {
        return;
    }
    let cell = Cell::new(1);
    cell.submit(&service("shell", 1));
    cell.wait("shell", "running");
    let inside = |script: &str| cell.borgcfg(&["exec", "shell/0", "--", "sh", "-c", script]);
    // A process that the command leaves in the background goes on, and does not hold the caller up.
    let left = inside("sleep 200 & echo $!").out();
    inside(&format!("kill {left}")).out();
    // All that it wrote arrives, also what was in the pipe when it ended.
    assert_eq!(inside("head -c 1000000 /dev/zero | tr '\\0' x").out().len(), 1_000_000);
    let count = || cell.usage("shell/0")?["process_count"].as_u64();
    until("only the task's own processes are left", || (count()? == 2).then_some(()));

    let mut command = std::process::Command::new(program("borgcfg"));
    command.args(["exec", "shell/0", "--", "sh", "-c", "sleep infinity & sleep infinity"]);
    command.env("BORGCFG_CELL", &cell.addresses[0]).env("USER", "admin");
    let mut caller = Process::start(&mut command);
    until("the command has a child", || (count()? >= 5).then_some(()));
    caller.kill();
    until("all of it is gone", || (count()? == 2).then_some(()));
}

#[test]
fn a_package_is_unpacked_once_and_placement_knows_where() {
    if !can_run() {
        return;
    }
    let cell = Cell::new(2);
    let source = cell.folder.path().join("tools");
    fs::create_dir_all(source.join("bin")).unwrap();
    fs::write(source.join("bin/run"), "#!/bin/sh\necho from the package\n").unwrap();
    let chmod = said(std::process::Command::new("chmod").arg("755").arg(source.join("bin/run")));
    assert_eq!(chmod.code, Some(0));
    let hash = said(std::process::Command::new(program("borglet")).arg("hash").arg(&source)).out();
    let job = |name: &str| {
        let mut job = once(name, &["sh", "-c", "$PACKAGE_TOOLS/bin/run; touch $PACKAGE_TOOLS/x"]);
        job["container"] =
            json!({ "packages": { "tools": { "from": source, "sha256": hash.trim() } } });
        job
    };
    cell.submit(&job("first"));
    cell.wait("first", "failed");
    let said = cell.borgcfg(&["logs", "first/0"]);
    assert_eq!(said.out, "from the package\n");
    assert!(said.err.contains("Read-only"), "{said:?}");
    let holds = |machine: &crate::cell::Machine| {
        fs::read_dir(machine.data.join("packages")).unwrap().count()
    };
    assert_eq!(cell.machines.iter().map(holds).sum::<usize>(), 1);
    // The master learns which machine has the package, and places the next tasks there.
    let with = cell.machines.iter().position(|machine| holds(machine) == 1).unwrap();
    let name = cell.machines[with].name.clone();
    until("the master knows", || {
        let events = cell.borgcfg(&["events"]).out();
        let changes =
            events.lines().filter(|it| it.contains(&format!("machine {name} added or changed")));
        (changes.count() >= 2).then_some(())
    });
    for number in 0..3 {
        let job_name = format!("next-{number}");
        cell.submit(&job(&job_name));
        cell.wait(&job_name, "failed");
    }
    assert_eq!(cell.machines.iter().map(holds).sum::<usize>(), 1);
}
