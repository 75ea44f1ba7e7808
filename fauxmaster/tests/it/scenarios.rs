//! Starts, drains, offered loads, records and metrics of replays whose answers are known.

use std::fs;

use fauxmaster::metrics::amount;
use replay::metrics::METRICS;

use crate::tables::{Job, Site, assert_near};

const MACHINE: (f64, f64) = (8.0, 32.0);

#[test]
fn a_drained_log_has_all_its_jobs_from_time_0_each_counted_once() {
    let site = Site::swf(4, [(0, 100, 4), (0, 100, 1), (20, 5, 4)]);
    let report = site.replay("--drain --jobs jobs.csv --tasks tasks.csv --metrics metrics.csv");
    assert_eq!(site.column("jobs.csv", "starting_time"), "0.0 100.0 200.0");
    assert_eq!(site.column("jobs.csv", "turnaround_time"), "100.0 200.0 185.0");
    assert_eq!(site.column("jobs.csv", "requested_time"), "500.0 500.0 500.0");
    assert_eq!(site.rows("tasks.csv").len(), 9);
    let metrics = &report["metrics"];
    assert_near(&metrics["wait_s"]["mean"], 280.0 / 3.0, 1e-9);
    assert_eq!(metrics["wait_s"]["by_size"]["2-9"]["max"], 180.0);
    // Slowdowns are 1, 2 and 185 / 10; the two users have the means 9.75 and 2.
    assert_eq!(metrics["bounded_slowdown"]["by_user"]["1"]["mean"], 9.75);
    assert_near(&metrics["fairness"]["value"], 11.75 * 11.75 / 2.0 / (9.75 * 9.75 + 4.0), 1e-9);
    assert_eq!([&metrics["makespan_s"]["value"], &report["end_s"]], [205.0; 2]);
    assert!(
        site.rows("metrics.csv")
            .iter()
            .any(|it| it["metric"] == "makespan_s" && it["value"] == "205.0")
    );
    assert_eq!(report["offered_load"], 520.0 / 4.0 / 20.0);
    assert_eq!(site.replay("--until 1h")["metrics"]["wait_s"], metrics["wait_s"]);

    let cut = site.replay("--drain=false --jobs jobs.csv");
    assert_eq!(site.column("jobs.csv", "final_state"), "finished running waiting");
    assert_eq!(cut["metrics"]["completion_time_s"]["censored"], 2);
    assert_eq!(cut["metrics"]["makespan_s"]["lower_bound"], true);
    assert!(cut["warnings"][0].as_str().unwrap().contains("a queue of 4 tasks"));
    assert_eq!(
        cut["warning_codes"][0],
        serde_json::json!({ "code": "tasks_left_waiting", "count": 4, "can_drain": true })
    );

    // 520 processor-seconds on four processors at half load: the last job arrives at 260 s.
    assert_eq!(site.replay("--offered-load 0.5 --jobs jobs.csv")["offered_load"], 0.5);
    assert_eq!(site.column("jobs.csv", "submission_time"), "0.0 0.0 260.0");
}

#[test]
fn a_drain_ends_beside_endless_tasks_and_names_what_fits_nowhere() {
    let endless = Job { runs_s: None, ..Job::new(700, 0, 4.0) };
    let finite = Job { count: 3, ..Job::new(720, 100, 4.0) };
    let site =
        Site::google(&[MACHINE], &[endless, Job::new(710, 9, 16.0), Job::new(715, 9, 8.0), finite]);
    for policy in ["borg-hybrid", "kube-default"] {
        let report =
            site.replay(&format!("--policy {policy} --accounting limits --drain --jobs jobs.csv"));
        assert_eq!(report["end_s"], 1020.0);
        assert_eq!(site.column("jobs.csv", "final_state"), "running waiting waiting finished");
    }
    let said = |site: &Site| {
        String::from_utf8(
            site.run("replay --warm-up 0s --accounting limits --lenient --trace").stderr,
        )
        .unwrap()
    };
    assert!(said(&site).contains("no machine fits 1 task: 1/0\n"), "{}", said(&site));
    assert!(
        said(&Site::swf(2, [(0, 9, 3), (1, 9, 2)]))
            .contains("leaves out 1 job that not even the empty cell holds: 1\n")
    );
}

#[test]
fn an_empty_start_places_by_priority_without_decision_time_and_keeps_pinned_tasks() {
    let initial = |priority, cores| Job { priority, ..Job::new(0, 3600, cores) };
    let jobs = [initial(0, 8.0), initial(9, 8.0), Job { runs_s: None, ..initial(11, 1.0) }];
    let site = Site::google(&[MACHINE; 2], &jobs);
    assert_eq!(site.replay("--start recorded")["placed_by_policy"], 0.0);
    let report = site
        .replay("--accounting limits --start empty --drain --decision-time job=9s --tasks t.csv");
    assert_eq!(site.column("t.csv", "starting_time"), "4200.0 600.0 600.0");
    assert_eq!(site.column("t.csv", "machine"), "1 1 0");
    let of = |key: &str| &report["metrics"][key]["value"];
    assert_eq!(
        ["initial_tasks_left", "initial_task_hours_waited", "task_hours_waited"].map(of),
        [1.0, 1.0, 0.0]
    );
    assert_eq!(report["bands"][0]["wait_s"]["count"], 0);
}

#[test]
fn the_offered_load_removes_or_clones_machines_by_the_scarcest_charge() {
    let site =
        Site::google(&[MACHINE; 10], &[Job { count: 40, gib: 2.0, ..Job::new(0, 1000, 1.0) }]);
    for (options, load, resource, machines) in [
        ("--accounting limits", 0.5, "CPU", 10),
        ("--accounting limits --offered-load 1", 1.0, "CPU", 5),
        ("--accounting limits --offered-load 0.25 --policy kube-default", 0.25, "CPU", 20),
        ("--usage-ratio cpu=0.1,ram=0.8 --offered-load 0.5", 0.5, "memory", 4),
        ("--band-ratio free:cpu=0.6,ram=0.1", 0.3, "CPU", 10),
    ] {
        let report = site.replay(&format!("--start empty {options}"));
        assert_near(&report["offered_load"], load, 1e-6);
        assert_eq!(report["scarcest_resource"], resource);
        assert_eq!(report["samples"][0]["machines_up"]["count"], machines);
    }
}

#[test]
fn lost_work_and_starvation_worsen_the_slowdown() {
    // The first job is evicted after 400 of its 500 s, for 100 s.
    let jobs = [Job::new(1000, 500, 8.0), Job { priority: 9, ..Job::new(1400, 100, 8.0) }];
    let site = Site::google(&[MACHINE], &jobs);
    let report =
        site.replay("--accounting limits --drain --after-eviction restart --jobs jobs.csv");
    assert_near(&report["bands"][0]["slowdown"]["p50"], 2.0, 0.016);
    assert_near(&report["metrics"]["goodput"]["by_band"]["free"], 500.0 / 900.0, 1e-9);
    assert_eq!(site.column("jobs.csv", "bounded_slowdown"), "2.0 1.0");
    assert_eq!(site.column("jobs.csv", "lost_work"), "400.0 0.0");
    assert_eq!(site.column("jobs.csv", "preemptions"), "1 0");

    let jobs = [
        Job { count: 5, ..Job::new(1000, 100, 8.0) },
        Job { priority: 9, ..Job::new(1100, 4900, 8.0) },
    ];
    let report = Site::google(&[MACHINE], &jobs).replay("--accounting limits");
    let slowdown = &report["bands"][0]["slowdown"];
    assert!(slowdown["count"] == 5 && slowdown["p50"].is_null(), "{slowdown}");
    assert_eq!(report["metrics"]["bounded_slowdown"]["by_band"]["free"]["median"], 50.0);

    let jobs = [Job::new(1000, 500, 8.0), Job { runs_s: None, ..Job::new(1100, 0, 8.0) }];
    let site = Site::google(&[MACHINE], &jobs);
    assert_eq!(site.replay("--accounting limits")["metrics"]["bounded_slowdown"]["max"], 40.0);
    assert_eq!(site.run("replay --until 1200s --drain --trace").status.code(), Some(2));
}

#[test]
fn spread_stranding_fragmentation_and_empty_machines_follow_the_placement() {
    let site =
        Site::google(&[MACHINE; 4], &[Job { count: 2, gib: 12.0, ..Job::new(600, 1000, 3.0) }]);
    let of = |site: &Site, options: &str| {
        let report = site.replay(&format!("--accounting limits {options}"));
        ["spread", "empty_machines", "fragmentation", "stranded_memory"]
            .map(|key| report["metrics"][key]["value"].clone())
    };
    // Six more tasks fit, where 26 pooled cores would hold eight.
    assert_eq!(of(&site, ""), [1.0, 0.75, 0.25, 0.0]);
    assert_eq!(of(&site, "--spread"), [0.5, 0.5, 0.25, 0.0]);
    // A machine without free CPU has 24 of the cell's 64 GiB free.
    let site = Site::google(&[MACHINE; 2], &[Job { gib: 8.0, ..Job::new(600, 1000, 8.0) }]);
    assert_eq!(of(&site, "")[3], 0.375);
}

#[test]
fn decisions_take_their_time_one_job_after_the_other_by_priority() {
    let jobs = [
        Job { count: 4, ..Job::new(700, 100, 1.0) },
        Job { priority: 9, ..Job::new(700, 100, 1.0) },
    ];
    let site = Site::google(&[MACHINE], &jobs);
    site.replay("--decision-time job=2s,task=0.5s --pass-every 0s --jobs jobs.csv");
    assert_eq!(site.column("jobs.csv", "waiting_time"), "6.5 2.5");
    // A checkpoint's pause after an hour falls into the second decision.
    let report = site.replay("--decision-time job=40m --until 3h --checkpoint state");
    assert_eq!(report["metrics"]["wait_s"]["max"], 4800.0);
}

#[test]
fn the_recorded_schedule_has_the_records_and_metrics_of_a_replay() {
    let site = Site::google(&[MACHINE], &[Job { waits_s: 45, ..Job::new(700, 100, 1.0) }]);
    let report = site.replay("--recorded --jobs jobs.csv");
    assert_eq!(report["metrics"]["wait_s"]["mean"], 45.0);
    assert_near(&report["bands"][0]["wait_s"]["p50"], 45.0, 0.016);
    assert_eq!(site.column("jobs.csv", "finish_time"), "845.0");
}

#[test]
fn other_traces_are_charged_their_limits_and_show_gpus_and_real_units() {
    let site = Site::openb(1, [(0, 100, 8); 2]);
    let report = site.replay("--policy kube-default --drain --jobs jobs.csv");
    assert_eq!([&report["allocation"]["cpu"], &report["allocation"]["gpu"]], [1.0, 0.5]);
    assert_eq!(site.column("jobs.csv", "job_id"), "'=pod0 '=pod1", "a name is no formula");
    assert_eq!(site.replay("--usage-ratio cpu=0.5,ram=0.5")["accounting"], "reclaimed");
    let described = String::from_utf8(site.run("describe").stdout).unwrap();
    assert!(
        ["in cores", "8.00", "GPUs of a task"].iter().all(|it| described.contains(it)),
        "{described}"
    );
}

#[test]
fn random_placement_loses_once_the_policy_places_everything() {
    let site = Site::new("part:300:google-2011-4h");
    let [borg, random] = ["borg-hybrid", "random-fit"].map(|policy| {
        let report = site.replay(&format!(
            "--policy {policy} --start empty --offered-load 0.97 --accounting limits --until 1h"
        ));
        assert!(report["placed_by_policy"].as_f64().unwrap() > 0.9);
        report["metrics"]["cpu_waiting"]["value"].as_f64().unwrap()
    });
    assert!(random > 3.0 * borg, "{random} against {borg}");
}

#[test]
fn waiting_demand_is_measured_for_each_resource() {
    let site = Site::new("jobs:@/machines.csv,@/jobs.csv");
    site.write("machines.csv", ["name,cpu,memory,gpu", "m,4,64Gi,2"]);
    // The second job waits for the 100 s of the first, and then runs as long.
    site.write(
        "jobs.csv",
        ["id,submit,duration,cpus,memory_gib,gpus", "a,0,100,4,8,0", "b,0,100,1,16,2"],
    );
    let metrics = site.replay("--policy best-fit")["metrics"].clone();
    for (key, share) in
        [("cpu_waiting", 1.0 / 6.0), ("ram_waiting", 16.0 / 40.0), ("gpu_waiting", 0.5)]
    {
        assert_near(&metrics[key]["value"], share, 1e-9);
    }
    let without_gpus = Site::swf(2, [(0, 9, 2), (0, 9, 2)]).replay("--drain");
    assert!(without_gpus["metrics"]["gpu_waiting"]["value"].is_null());
}

#[test]
fn the_manual_has_every_metric_with_its_formula() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/metrics.md");
    let manual = fs::read_to_string(path).unwrap();
    let rows = METRICS.iter().map(|it| {
        format!(
            "| `{}` | {} | {} | {} |\n",
            it.key,
            it.label,
            it.definition,
            amount(it.negligible, it.unit)
        )
    });
    let rule = "|---|---|---|---|\n";
    let (before, rest) = manual.split_once(rule).unwrap();
    let wanted = format!(
        "{before}{rule}{}{}",
        rows.collect::<String>(),
        &rest[rest.find("\n<!--").unwrap()..]
    );
    match std::env::var_os("UPDATE_DOCS") {
        Some(_) => fs::write(path, wanted).unwrap(),
        None => assert_eq!(manual, wanted, "UPDATE_DOCS=1 with this test writes the table anew"),
    }
}

#[test]
fn records_of_a_long_replay_are_streamed_as_tasks_end() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("tasks.csv");
    let output = std::process::Command::new(env!("CARGO_BIN_EXE_fauxmaster"))
        .args(["replay", "--trace", "synthetic:1,from=part:100:google-2011-4h", "--tasks"])
        .arg(&file)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let mut reader = csv::Reader::from_path(file).unwrap();
    let ends: Vec<f64> = reader
        .deserialize::<std::collections::BTreeMap<String, String>>()
        .map(Result::unwrap)
        .filter(|row| row["final_state"] == "finished")
        .map(|row| row["finish_time"].parse().unwrap())
        .collect();
    // Rows that were kept until the end would come in the order of submission.
    assert!(ends.is_sorted());
    assert!(ends[ends.len() - 1] - ends[0] > 12.0 * 3600.0, "the rows span several stretches");
}
