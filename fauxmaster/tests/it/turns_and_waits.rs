//! What counts as a wait and as a task, whose turn it is, and which usage a policy sees, in tables that can be worked out by hand.

use serde_json::Value;

use crate::tables::{Site, assert_near};

/// The table is given as its lines, with spaces between.
fn site(cluster: &str, jobs: &str) -> Site {
    let site = Site::new(&format!("jobs:@/jobs.csv --cluster {cluster}"));
    site.write("jobs.csv", jobs.split(' '));
    site
}

fn waits(report: &Value) -> &Value {
    &report["metrics"]["wait_s"]
}

#[test]
fn each_independent_task_waits() {
    let site = site("1:cpu=1", "id,submit,duration,cpu,tasks a,0,1h,1,10");
    let report = site.replay("");
    assert_eq!(waits(&report)["count"], 10);
    assert_near(&waits(&report)["mean"], 4.5 * 3600.0, 1e-9);
    assert_near(&waits(&report)["max"], 9.0 * 3600.0, 1e-9);
    assert_eq!(report["metrics"]["completion_time_s"]["count"], 1);

    assert_eq!(waits(&site.replay("--until 150m"))["censored"], 7);
}

#[test]
fn a_gang_waits_once() {
    let jobs = "id,submit,duration,cpu,tasks,gang a,0,100,1,4,false b,1,100,1,4,true";
    let report = site("1:cpu=4", jobs).replay("");
    assert_eq!(waits(&report)["count"], 5);
    assert_near(&waits(&report)["mean"], 99.0 / 5.0, 1e-9);
}

#[test]
fn a_preempted_task_is_submitted_once() {
    let jobs = "id,submit,duration,cpu,priority low,0,1h,1,10 high,60,60,1,200";
    let report = site("1:cpu=1", jobs).replay("");
    assert_eq!(report["metrics"]["preemptions"]["value"], 1.0);
    assert_eq!([&report["tasks"]["begun"], &report["tasks"]["ended"]], [2, 2]);
}

/// Returns the jobs in the order of their starts, on a machine that runs one at a time.
fn starts(task_count: u32, options: &str) -> String {
    let rows = ["a1,0,ann", "a2,1,ann", "a3,2,ann", "b1,3,ben", "b2,4,ben", "c1,5,cid"]
        .map(|job| format!("{job},1h,1,{task_count},true"));
    let jobs = format!("id,submit,user,duration,cpu,tasks,gang {}", rows.join(" "));
    let site = site(&format!("1:cpu={task_count}"), &jobs);
    site.replay(&format!("--jobs out.csv {options}"));

    let mut rows = site.rows("out.csv");
    let start_s = |row: &crate::tables::Row| row["starting_time"].parse::<f64>().unwrap();
    rows.sort_by(|a, b| start_s(a).total_cmp(&start_s(b)));
    rows.iter().map(|row| row["job_id"].as_str()).collect::<Vec<_>>().join(" ")
}

const IN_TURN: &str = "a1 b1 c1 a2 b2 a3";

#[test]
fn users_take_turns_if_one_place_becomes_free_at_a_time() {
    for options in ["", "--no-cache", "--policy kube-1.34", "--checkpoint state"] {
        for task_count in [1, 2] {
            let options = format!("--queue round-robin {options}");
            assert_eq!(starts(task_count, &options), IN_TURN, "{task_count} {options}");
        }
    }
}

#[test]
fn only_the_present_master_remembers_turns() {
    let starts = |rules| {
        let jobs = "id,submit,user,duration,cpu a1,0,ann,1h,1 a2,1,ann,1h,1 b1,2,ben,1h,1";
        let site = site("1:cpu=1", jobs);
        site.replay(&format!("--jobs out.csv --start-delay 0s --rules {rules}"));
        site.column("out.csv", "starting_time")
    };
    assert_eq!(starts("master-6"), "0.0 7200.0 3600.0");
    assert_eq!(starts("master"), "0.0 3600.0 7200.0");
}

#[test]
fn a_policy_sees_the_usage_that_a_delayed_task_has_got_to() {
    // `a` and `b` start an hour late, so `c` comes in their first hour, although the trace has them in their second.
    let jobs = "id,submit,duration,cpu,tasks first,0,1h,8,2 a,0,3h,5,1 b,0,3h,5,1 c,5400,1h,3,1";
    for policy in ["load-aware", "shape-fit-2", "least-loss"] {
        for (busy, idle) in [("a", "b"), ("b", "a")] {
            let site = site("2:cpu=8", jobs);
            let usage = format!(
                "id,time,cpu {busy},0,7 {busy},3600,0.1 {busy},10800,0 {idle},0,0.1 {idle},3600,7 {idle},10800,0"
            );
            site.write("usage.csv", usage.split(' '));
            site.replay(&format!("--usage usage.csv --jobs out.csv --policy {policy}"));

            let rows = site.rows("out.csv");
            let machine_of =
                |job| &rows.iter().find(|row| row["job_id"] == job).unwrap()["allocated_resources"];
            assert_eq!(machine_of("c"), machine_of(idle), "{policy}");
        }
    }
}
