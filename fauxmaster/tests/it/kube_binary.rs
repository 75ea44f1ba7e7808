//! The real kube-scheduler: as the judge of the model, as a policy, and when it fails.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use fauxmaster::kube::decisions;
use fauxmaster::kube::real::binary::record;
use serde_json::Value;
use test_support::kube_scheduler;

use crate::kube_dumps::{File, LIVE, check_live_pods};
use crate::program::{example, is_refused, json};
use crate::random_cluster::RandomCluster;

#[test]
fn each_real_decision_on_random_clusters_is_among_the_models_best() {
    let Some(binary) = kube_scheduler() else { return };
    let mut counts = [0; 4];
    for seed in 0..std::env::var("KUBE_SEEDS").map_or(6, |it| it.parse().unwrap()) {
        let RandomCluster { objects, pods } = RandomCluster::new(seed);
        let file = File::of(&record(&binary, &objects, &pods).unwrap().to_string());
        let report = decisions::follow(Path::new(file.path()), &|_, _| {}).unwrap();

        assert_eq!(report.differences, [], "seed {seed}");
        let compared =
            [report.placements, report.unschedulable, report.preemptions, report.scores["total"]];
        counts.iter_mut().zip(compared).for_each(|(count, it)| *count += it.compared);
    }
    assert!(counts.iter().all(|&count| count > 20), "{counts:?}");
}

#[test]
fn the_binary_sees_live_pods_and_borgs_constraints() {
    let Some(binary) = kube_scheduler() else { return };
    let policy = format!("kube-binary:{binary}");
    check_live_pods(&policy, &LIVE);
    let pending = |policy| {
        json(&["pack", "--trace", &example("constraints"), "--policy", policy, "--json"])["pending_by_band"].clone()
    };
    assert_eq!(pending(&policy), pending("kube-1.34"));
}

#[test]
fn a_replay_starts_each_job_when_the_model_does_and_its_record_repeats_it() {
    let Some(binary) = kube_scheduler() else { return };
    // On one machine, and with one job waiting at a time, no tie and no race decides.
    let folder = tempfile::tempdir().unwrap();
    let table = folder.path().join("jobs.csv");
    let rows = (0..8).flat_map(|round| {
        [(0, 30, 0), (10, 10, 200), (35, 10, 0)]
            .map(|(at, seconds, priority)| format!("{},{seconds},3,{priority}\n", round * 100 + at))
    });
    std::fs::write(&table, "submit,duration,cpu,priority\n".to_owned() + &rows.collect::<String>())
        .unwrap();
    let (trace, kept) = (format!("jobs:{}", table.display()), File::of(""));
    let line = [
        "replay",
        "--trace",
        &trace,
        "--cluster",
        "1:cpu=4,ram=8Gi",
        "--quiet",
        "--json",
        "--policy",
    ];
    let tasks = |policy: &str| {
        let file = File::of("");
        json(&[&line[..], &[policy, "--tasks", file.path()]].concat());
        file.read()
    };
    let real = tasks(&format!("kube-binary:{binary},record={}", kept.path()));
    assert_eq!(real, tasks("kube-1.34"));
    assert_eq!(kept.read().matches("preempt").count(), 8);
    let recorded = format!("kube-record:{}", kept.path());
    assert_eq!(real, tasks(&recorded));
    is_refused(&["pack", "--trace", &example("hello"), "--policy", &recorded], &["pass 1 differs"]);

    let mut without_victim: Value = kept.read().parse().unwrap();
    without_victim["passes"][1]["decisions"].as_array_mut().unwrap().remove(0);
    std::fs::write(kept.path(), without_victim.to_string()).unwrap();
    is_refused(&[&line[..], &[&recorded]].concat(), &["no room", "Insufficient cpu"]);
}

#[test]
fn the_binary_takes_a_configuration_and_a_binding_without_room_is_an_error() {
    let Some(binary) = kube_scheduler() else { return };
    for (plugins, said) in [
        ("{disabled: [{name: NodeResourcesFit}]}", "no room"),
        ("{enabled: [{name: Absent}]}", "Absent"),
    ] {
        let config = File::of(&format!(
            "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\nprofiles: [{{schedulerName: own, plugins: {{multiPoint: {plugins}}}}}]"
        ));
        let policy = format!("kube-binary:{binary},config={}", config.path());
        is_refused(
            &[
                "pack",
                "--quiet",
                "--trace",
                "part:20:google-2011-t0",
                "--machines",
                "2",
                "--policy",
                &policy,
            ],
            &[said],
        );
    }
}

/// Writes a script that answers as a version of kube-scheduler does, and then does something else. Returns its policy.
fn fake(folder: &Path, version: &str, then: &str) -> String {
    let path = folder.join(version);
    let script = format!(
        "#!/bin/sh\ncase $1 in --version | --help) echo Kubernetes {version}; exit;; esac\ncd \"${{0%/*}}\"\n{then}\n"
    );
    std::fs::write(&path, script).unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o700)).unwrap();
    format!("kube-binary:{}", path.display())
}

#[test]
fn what_the_binary_cannot_do_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let [ancient, old, new] = ["v1.20.2", "v1.32.3", "v1.34.3"]
        .map(|it| fake(folder.path(), it, "echo panic: out of luck; exit 2"));
    let log = format!("swf:{}/log.swf", folder.path().display());
    std::fs::write(&log[4..], "; MaxProcs: 4\n1 0 0 9000 2 -1 -1 2 9000 -1 1 1 1 -1 1 -1 -1 -1\n")
        .unwrap();
    let hello = example("hello");
    for (policy, line, said) in [
        (&ancient, &["pack"][..], "too old"),
        (&old, &["replay"], "1.33 or later"),
        (&new, &["pack", "--trace", &hello], "panic: out of luck"),
        (
            &new,
            &["replay", "--json", "--trace", "part:20:google-2011-4h", "--quiet"],
            "panic: out of luck",
        ),
        (&new, &["replay", "--queue", "easy"], "its own queue"),
        (&new, &["replay", "--accounting", "reclaimed"], "reclaims nothing"),
        (&new, &["replay", "--trace", &log], "gangs"),
        (&new, &["compact"], "runs only in"),
        (&format!("{new},confg=x"), &["pack"], "config=FILE"),
        (&"kube-binary:/no/such".to_owned(), &["pack"], "no program"),
    ] {
        is_refused(&[line, &["--policy", policy]].concat(), &[said]);
    }
}

fn until(what: &str, holds: impl Fn() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < Duration::from_secs(60), "not {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn neither_a_hang_nor_a_kill_leaves_a_process_or_a_key_behind() {
    for is_killed in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let policy =
            fake(folder.path(), "v1.34.3", "sleep 600 & echo $! $2 >draft; mv draft started; wait");
        let (line, started) =
            (["pack", "--trace", &example("hello"), "--policy"], folder.path().join("started"));
        if is_killed {
            let mut child = Command::new(env!("CARGO_BIN_EXE_fauxmaster"))
                .args(line)
                .arg(policy)
                .spawn()
                .unwrap();
            until("started", || started.exists());
            child.kill().and_then(|()| child.wait()).unwrap();
        } else {
            is_refused(&[&line[..], &[&(policy + ",timeout=3s")]].concat(), &["hangs", "/0"]);
        }
        let text = std::fs::read_to_string(started).unwrap();
        let (pid, config) = text.trim().split_once(' ').unwrap();
        // A zombie has no command line.
        until("ended", || {
            std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default().is_empty()
        });
        assert!(!Path::new(config).parent().unwrap().exists());
    }
}

#[test]
fn the_binary_spreads_a_service_that_arrives_late() {
    let Some(binary) = kube_scheduler() else { return };
    // Without spreading, all replicas prefer the large machine.
    let site = crate::tables::Site::new(
        "jobs:@/jobs.csv --cluster 1:cpu=128,ram=512Gi --cluster 3:cpu=8,ram=32Gi",
    );
    site.write(
        "jobs.csv",
        ["id,submit,duration,tasks,cpu,ram_gib,service", "a,0,5,1,1,4,a", "b,10,100,4,1,4,b"],
    );
    for policy in [&format!("kube-binary:{binary}"), "kube-1.34"] {
        let report = site.replay(&format!("--policy {policy} --spread-services --racks 4"));
        assert_eq!(report["metrics"]["machine_exposure"]["value"], 0.25, "{policy}");
    }
}
