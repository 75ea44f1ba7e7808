//! A replay with nothing but its inputs gives the answer that can be worked out by hand, and each default can be turned off.

use std::collections::BTreeSet;
use std::fs;
use std::process::{Command, Output};

use serde_json::Value;

use crate::tables::{Site, assert_near};

/// Writes files whose lines are separated by blanks.
fn site(files: &[(&str, &str)]) -> Site {
    let site = Site::new("");
    files.iter().for_each(|(name, lines)| site.write(name, lines.split(' ')));
    site
}

/// Writes a log of jobs with their submission, run time, width and time limit.
fn log(processors: u32, jobs: &[[i64; 4]]) -> Site {
    let site = Site::new("");
    let line = |(id, [at, runs, width, limit]): (u32, &[i64; 4])| {
        format!("{id} {at} -1 {runs} {width} -1 -1 {width} {limit} -1 1 1 1 -1 -1 -1 -1 -1")
    };
    let header = format!("; MaxProcs: {processors}");
    site.write("log.swf", [header].into_iter().chain((1..).zip(jobs).map(line)));
    site
}

fn run(site: &Site, options: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_fauxmaster"));
    command.args(["replay", "--json"]).args(options.split(' ')).current_dir(&site.folder);
    command.env("FAUXMASTER_CACHE", "off").output().unwrap()
}

#[track_caller]
fn replay(site: &Site, options: &str) -> Value {
    let output = run(site, options);
    assert!(output.status.success(), "{options}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Checks a metric, which is named as `KEY` or as `KEY.STATISTIC`.
#[track_caller]
fn check(site: &Site, options: &str, metric: &str, expected: f64) {
    let (key, statistic) = metric.split_once('.').unwrap_or((metric, "value"));
    assert_near(&replay(site, options)["metrics"][key][statistic], expected, 1e-3);
}

#[test]
fn a_log_counts_its_first_and_its_last_job() {
    let site = log(2, &[[0, 2000, 2, -1], [500, 2000, 2, -1], [1000, 2000, 2, -1]]);
    for options in ["--trace log.swf", "--trace log.swf --for 20m"] {
        check(&site, options, "wait_s.mean", 1500.0);
        check(&site, options, "makespan_s", 6000.0);
    }
    let stopped = replay(&site, "--trace log.swf --drain=false");
    assert_eq!(stopped["warning_codes"][0]["code"], "tasks_left_waiting");
}

#[test]
fn every_policy_serves_jobs_in_the_order_of_submission_and_at_once() {
    let jobs =
        "id,user,submit,duration,cpu a,ann,0.5,100,1 b,ann,1,1000,1 c,ann,2,1000,1 d,bob,3,10,1";
    let site = site(&[("jobs.csv", jobs)]);
    for policy in ["least-loss", "borg-hybrid", "best-fit", "kube-1.34", "random-fit"] {
        let options = format!("--trace jobs.csv --cluster 1:cpu=1 --policy {policy}");
        check(&site, &options, "wait_s.mean", (99.5 + 1098.5 + 2097.5) / 4.0);
    }
    let report = replay(&site, "--trace jobs.csv --cluster 1:cpu=1");
    assert_eq!([&report["policy"], &report["queue"]], ["least-loss", "fifo"]);
}

#[test]
fn an_evicted_task_restarts_unless_its_discipline_suspends_it() {
    let site = site(&[
        (
            "bands.csv",
            "id,submit,duration,cpu,priority low,0,2h,2,batch high,1800,10m,2,production",
        ),
        ("equal.csv", "id,submit,duration,cpu long,0,2h,2 short,1800,10m,2"),
        ("alone.csv", "id,submit,duration,cpu long,0,10h,2"),
    ]);
    let bands = "--trace bands.csv --cluster 1:cpu=2";
    check(&site, bands, "lost_work_core_hours", 1.0);
    check(&site, bands, "makespan_s", 9600.0);
    check(&site, &format!("{bands} --after-eviction continue"), "makespan_s", 7800.0);
    check(&site, &format!("{bands} --preemption-cost 1m"), "makespan_s", 7860.0);
    check(&site, "--trace equal.csv --cluster 1:cpu=2 --queue srtf", "makespan_s", 7800.0);

    // No discipline saves a job from the failure of its machine.
    for queue in ["fifo", "srtf"] {
        let report = replay(
            &site,
            &format!("--trace alone.csv --cluster 1:cpu=2 --machine-mtbf 4h --queue {queue}"),
        );
        assert!(report["metrics"]["lost_work_core_hours"]["value"].as_f64() > Some(1.0), "{queue}");
    }
}

#[test]
fn a_service_has_no_progress_to_lose() {
    let site = site(&[("jobs.csv", "id,submit,duration,cpu,service web,0,100h,1,web")]);
    let report =
        replay(&site, "--trace jobs.csv --cluster 5:cpu=1 --machine-mtbf 10h --repair-time 1s");
    assert!(report["metrics"]["machine_failures"]["value"].as_f64() > Some(20.0));
    assert_near(&report["metrics"]["makespan_s"]["value"], 360_000.0, 1e-3);
}

#[test]
fn a_job_that_waits_takes_its_usage_along() {
    let site = site(&[
        ("jobs.csv", "id,submit,duration,cpu a,0,1h,4 b,0,1h,4"),
        ("usage.csv", "id,time,cpu a,0,3 a,3600,0 b,0,3 b,3600,0"),
    ]);
    let options = "--trace jobs.csv --usage usage.csv --cluster 1:cpu=4,idle=0,peak=4kW";
    check(&site, options, "energy_kwh", 6.0);
    check(&site, &format!("{options} --usage-clock trace"), "energy_kwh", 3.0);
}

#[test]
fn an_offered_load_keeps_the_machines_and_has_one_definition() {
    let jobs = "id,submit,duration,cpu a,0,100,2 b,100,100,2 c,200,200,2";
    let with_initial = "id,submit,duration,cpu web,0,9000,1 a,200,100,1 b,500,100,1";
    let table = site(&[("jobs.csv", jobs), ("mixed.csv", with_initial)]);
    let log = log(4, &[[0, 100, 2, -1], [100, 100, 2, -1], [200, 200, 2, -1]]);
    assert_near(&replay(&table, "--trace jobs.csv --cluster 2:cpu=2")["offered_load"], 1.0, 1e-9);
    assert_near(&replay(&log, "--trace log.swf")["offered_load"], 1.0, 1e-9);

    replay(&table, "--trace jobs.csv --cluster 2:cpu=2 --offered-load 0.5 --jobs out.csv");
    assert_eq!(table.column("out.csv", "submission_time"), "0.0 200.0 400.0");

    // The job from before the window takes a quarter of the cell however often jobs arrive.
    let mixed = "--trace mixed.csv --from 100s --cluster 1:cpu=4 --offered-load";
    assert_near(&replay(&table, &format!("{mixed} 0.75"))["offered_load"], 0.75, 1e-6);
    let refused = run(&table, &format!("{mixed} 0.2"));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("alone offer a load of 0.25"));
}

#[test]
fn time_limits_hold_under_every_queue() {
    let site = site(&[(
        "jobs.csv",
        "id,submit,duration,requested,cpu a,0,5000,1000,1 b,0,10,100,1 c,0,10,100,1",
    )]);
    let options = "--trace jobs.csv --cluster 1:cpu=1";
    for queue in ["", " --queue fifo", " --queue fcfs"] {
        check(&site, &format!("{options}{queue}"), "makespan_s", 1020.0);
    }
    check(&site, &format!("{options} --columns requested=-"), "makespan_s", 5020.0);
}

#[test]
fn the_time_limits_of_a_log_can_be_ignored_or_get_a_unit() {
    let in_minutes = log(2, &[[0, 100, 1, 2], [0, 600, 1, 10]]);
    let error = String::from_utf8(run(&in_minutes, "--trace log.swf").stderr).unwrap();
    for (reading, makespan_s) in [("9:min", 600.0), ("-", 600.0), ("9:s", 10.0)] {
        let option = format!("--columns requested={reading}");
        assert!(error.contains(&option), "{error}");
        check(&in_minutes, &format!("--trace log.swf {option}"), "makespan_s", makespan_s);
    }
    assert_eq!(run(&in_minutes, "--trace log.swf --columns requested=4").status.code(), Some(2));
}

#[test]
fn a_shortage_among_the_last_jobs_counts() {
    let site = site(&[
        (
            "jobs.csv",
            "id,submit,duration,cpu,ram a,0,600,1,1Gi x,7200,3600,2,4Gi y,7200,3600,2,4Gi",
        ),
        ("usage.csv", "id,time,cpu,ram a,0,1,1Gi x,7200,2,7Gi y,7200,2,7Gi"),
    ]);
    let options = "--trace jobs.csv --usage usage.csv --cluster 1:cpu=4,ram=8Gi";
    check(&site, options, "memory_shortage_share", 1.0 / 3.0);
}

#[test]
fn the_last_change_of_usage_holds_to_the_end_of_the_job() {
    let site = site(&[
        ("jobs.csv", "id,submit,duration,cpu a,0,3600,4"),
        ("usage.csv", "id,time,cpu a,0,2 a,900,4"),
    ]);
    // A quarter of an hour at half of the peak power, and the rest at the peak.
    let options = "--trace jobs.csv --usage usage.csv --cluster 1:cpu=4,idle=0W,peak=1kW";
    check(&site, options, "energy_kwh", 0.875);
}

#[test]
fn the_averages_of_an_export_end_when_those_of_its_replay_did() {
    let site = site(&[("jobs.csv", "id,submit,duration,cpu a,50,100,4 b,500,100,4 c,1050,900,1")]);
    for source in ["jobs.csv --cluster 1:cpu=4", "part:5:google-2011-4h --drain --warm-up 0s"] {
        let first = replay(&site, &format!("--trace {source} --export export"));
        let allocation = first["metrics"]["cpu_allocation"]["value"].as_f64().unwrap();
        check(&site, "--trace google-2019:export", "cpu_allocation", allocation);
        fs::remove_dir_all(site.folder.path().join("export")).unwrap();
    }
}

#[test]
fn the_heading_names_what_the_policy_brings_and_where_averages_end() {
    let site =
        crate::services::site("1:cpu=1", "submit,duration,cpu,priority 0,600,1,0 3600,60,1,200");
    for (options, expected) in [
        ("", "queue: fifo; preemption: least loss;"),
        ("--policy borg-hybrid", "queue: fifo; preemption: borg;"),
        ("--policy kube-1.34", "queue: fifo with back-off; preemption: kubernetes;"),
        ("--policy kube-1.34 --queue fifo", "queue: fifo; preemption: kubernetes;"),
        ("", "Averages over time end with the arrivals, after 60 min."),
    ] {
        let text =
            String::from_utf8(site.run(&format!("replay {options} --trace")).stdout).unwrap();
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn a_packing_spreads_the_services_that_the_table_declares() {
    for (priority, column, machine_count) in
        [(100, "service", 4), (100, "other", 1), (200, "other", 4), (200, "gang", 1)]
    {
        let jobs =
            format!("id,submit,duration,cpu,tasks,priority,{column} a,0,60,1,4,{priority},true");
        let site = crate::services::site("4:cpu=8", &jobs);
        // The second packing reads the trace from the cache.
        for _ in 0..2 {
            let output = site.run("pack --at peak --placements out.csv --trace");
            assert!(output.status.success(), "{output:?}");
            let machines = BTreeSet::from_iter(
                site.rows("out.csv").into_iter().map(|row| row["machine"].clone()),
            );
            assert_eq!(machines.len(), machine_count, "{jobs}");
        }
    }
}

#[test]
fn a_wide_job_of_a_batch_log_does_not_starve() {
    let narrow = (0..6).map(|turn| [50 + 100 * turn, 150, 1, 150]);
    let jobs: Vec<[i64; 4]> =
        [[0, 150, 1, 150], [10, 100, 2, 100]].into_iter().chain(narrow).collect();
    let site = log(2, &jobs);
    let wait_of_wide_job = |options: &str| {
        let queue =
            replay(&site, &format!("--trace log.swf --jobs out.csv{options}"))["queue"].clone();
        let wide = site.rows("out.csv").into_iter().find(|row| row["job_id"] == "2").unwrap();
        format!("{queue} {}", wide["waiting_time"])
    };
    assert_eq!(wait_of_wide_job(""), r#""easy" 140.0"#);
    assert_eq!(wait_of_wide_job(" --queue fifo"), r#""fifo" 690.0"#);
}

#[test]
fn a_log_stays_on_its_pool_under_every_built_in_policy() {
    // More jobs than Kubernetes allows pods on a node.
    let site = log(200, &[[0, 100, 1, 100]; 200]);
    for policy in ["least-loss", "kube-1.34", "random-fit"] {
        let report = replay(&site, &format!("--trace log.swf --policy {policy}"));
        assert_eq!(report["policy"], policy);
        assert_eq!(report["metrics"], replay(&site, "--trace log.swf")["metrics"]);
        assert_near(&report["metrics"]["makespan_s"]["value"], 100.0, 0.0);
    }
}

#[test]
fn googles_trace_begins_empty_by_limits_at_a_high_load_unless_an_option_says_otherwise() {
    let site = site(&[]);
    let settings = |options: &str| {
        let report = replay(
            &site,
            &format!("--trace part:80:google-2011-4h --until 80m --policy best-fit{options}"),
        );
        let is_at_default_load = (report["offered_load"].as_f64().unwrap() - 0.95).abs() < 0.02;
        format!("{} {} {is_at_default_load}", report["start"], report["accounting"])
    };
    assert_eq!(settings(""), r#""empty" "limits" true"#);
    assert_eq!(settings(" --offered-load none"), r#""empty" "limits" false"#);
    assert_eq!(settings(" --offered-load 0.7"), r#""empty" "limits" false"#);
    assert_eq!(
        settings(" --start recorded --accounting reclaimed"),
        r#""recorded" "reclaimed" false"#
    );
    assert_eq!(settings(" --preset google-2011"), r#""recorded" "reclaimed" false"#);
}

#[test]
fn averages_end_with_the_arrivals_unless_the_jobs_are_one_batch() {
    let hourly: String = (0..20).map(|hour| format!(" j{hour},{},1h,2", hour * 3600)).collect();
    let stream = format!("id,submit,duration,cpu{hourly} last,72000,20h,1");
    let site =
        site(&[("stream.csv", &stream), ("batch.csv", "id,submit,duration,cpu a,0,1h,1 b,1,2h,1")]);
    check(&site, "--trace stream.csv --cluster 1:cpu=2", "cpu_allocation", 1.0);
    check(
        &site,
        "--trace stream.csv --cluster 1:cpu=2 --average-until end",
        "cpu_allocation",
        0.75,
    );
    check(&site, "--trace batch.csv --cluster 1:cpu=2", "cpu_allocation", 0.75);
}

#[test]
fn power_follows_the_busier_of_cpu_and_gpus() {
    let site = site(&[
        ("gpus.csv", "id,submit,duration,cpu,gpu a,0,1h,1,2"),
        ("cores.csv", "id,submit,duration,cpu,gpu a,0,1h,5,1"),
    ]);
    let cluster = "--cluster 1:cpu=10,gpu=4,idle=1kW,peak=3kW";
    check(&site, &format!("--trace gpus.csv {cluster}"), "energy_kwh", 2.0);
    check(&site, &format!("--trace cores.csv {cluster}"), "energy_kwh", 2.0);
    check(&site, &format!("--trace gpus.csv {cluster} --power-model linear"), "energy_kwh", 1.2);
}

#[test]
fn kubernetes_spreads_a_service_and_not_an_array() {
    let header = "id,submit,duration,cpu,ram,tasks,service";
    let (service, array) =
        (format!("{header} web,0,1h,1,1Gi,3,web"), format!("{header} sweep,0,1h,1,1Gi,3,"));
    let site = site(&[("service.csv", &service), ("array.csv", &array)]);
    let machine_count = |options: &str| {
        let cell = "--cluster 3:cpu=16,ram=64Gi --policy kube-1.34-most-allocated --tasks out.csv";
        replay(&site, &format!("{cell} --trace {options}"));
        fauxmaster::metrics::distinct(
            site.rows("out.csv").into_iter().map(|row| row["machine"].clone()),
        )
        .len()
    };
    assert_eq!(machine_count("service.csv"), 3);
    assert_eq!(machine_count("service.csv --spread-services=false"), 1);
    assert_eq!(machine_count("array.csv"), 1);
}

#[test]
fn an_export_records_its_defaults_and_one_of_0_6_has_those_of_that_release() {
    let site = site(&[(
        "jobs.csv",
        "id,submit,duration,cpu,priority low,0,2h,2,batch high,1800,10m,2,production",
    )]);
    replay(&site, "--trace jobs.csv --cluster 1:cpu=2 --export export");
    let path = site.folder.path().join("export/settings.json");
    let stored: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    let options = ["policy", "after_eviction", "pass_every", "accounting"]
        .map(|name| &stored["options"][name]);
    assert_eq!(options, ["least-loss", "restart", "0s", "limits"]);
    check(&site, "--trace google-2019:export", "makespan_s", 9600.0);

    fs::write(path, r#"{ "version": 1, "options": { "warm_up": "0s", "drain": true } }"#).unwrap();
    let report = replay(&site, "--trace google-2019:export");
    assert_eq!([&report["policy"], &report["queue"]], ["borg-hybrid", "round-robin"]);
    assert_near(&report["metrics"]["makespan_s"]["value"], 7800.0, 1e-3);
}
