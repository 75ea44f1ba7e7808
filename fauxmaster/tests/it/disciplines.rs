//! Queue disciplines in replays: job by job against other simulators, and on cases that were worked out by hand.

use std::collections::BTreeMap;
use std::path::Path;

use flate2::read::GzDecoder;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;
use test_support::{outside_trace, shared};

use crate::tables::{Row, Site, assert_near};

const EXACT: &str = "--drain --pass-every 0s --sample-every 100h --jobs out.csv";

fn rows_of(path: &Path) -> Vec<Row> {
    let reader = csv::Reader::from_reader(GzDecoder::new(std::fs::File::open(path).unwrap()));
    reader.into_deserialize().map(Result::unwrap).collect()
}

fn by_job(rows: &[Row], id: &str, column: &str) -> BTreeMap<String, Option<f64>> {
    rows.iter().map(|row| (row[id].clone(), row[column].parse().ok())).collect()
}

/// Replays, and returns a column by job.
fn times(site: &Site, options: &str, column: &str) -> BTreeMap<String, Option<f64>> {
    site.replay(&format!("{EXACT} {options}"));
    by_job(&site.rows("out.csv"), "job_id", column)
}

pub(crate) fn list(site: &Site, options: &str, column: &str) -> Vec<f64> {
    times(site, options, column).into_values().map(|it| it.unwrap_or(-1.0)).collect()
}

#[track_caller]
fn assert_same(
    found: &BTreeMap<String, Option<f64>>,
    expected: &BTreeMap<String, Option<f64>>,
    what: &str,
) {
    let wrong: Vec<_> =
        expected.iter().filter(|(job, start)| found.get(*job) != Some(start)).collect();
    assert!(
        wrong.is_empty() && !expected.is_empty(),
        "{what}: {} differ, first {:?}",
        wrong.len(),
        wrong.first()
    );
}

/// Makes a table of jobs on machines, each given as the lines of a CSV file with spaces between.
pub(crate) fn table(machines: &str, jobs: &str) -> Site {
    let site = Site::new("jobs:@/machines.csv,@/jobs.csv");
    site.write("machines.csv", machines.split(' '));
    site.write("jobs.csv", jobs.split(' '));
    site
}

#[test]
fn small_cases_start_as_expected_under_any_placement() {
    let Some(folder) = shared("reference/batch-cases/small") else { return };
    let reader = csv::Reader::from_path(folder.join("expected.csv")).unwrap();
    let rows: Vec<Row> = reader.into_deserialize().map(Result::unwrap).collect();
    for rows in rows.chunk_by(|a, b| (&a["case"], &a["rule"]) == (&b["case"], &b["rule"])) {
        let (case, rule) = (&rows[0]["case"], rows[0]["rule"].replace("first-fit", "fifo"));
        let site = Site::new(&format!("swf:{}/{case}.swf", folder.display()));
        for policy in
            ["", "--policy kube-default", "--policy random-fit", "--policy best-fit+optimizer"]
        {
            let found = times(&site, &format!("--queue {rule} {policy}"), "starting_time");
            assert_same(&found, &by_job(rows, "job", "start"), &format!("{case} {rule} {policy}"));
        }
    }
}

#[test]
fn real_logs_start_as_under_pyss() {
    let Some(folder) = shared("reference/batch-cases") else { return };
    for (log, policy) in [("hpc2n", ""), ("hpc2n", "--policy borg-hybrid"), ("kth-sp2", "")] {
        let site = Site::new(&format!("swf:{}/{log}/input.swf.gz", folder.display()));
        for rule in ["fcfs", "easy", "conservative", "first-fit"] {
            let expected =
                by_job(&rows_of(&folder.join(format!("{log}/{rule}.csv.gz"))), "job", "start");
            let options = format!("--queue {} {policy}", rule.replace("first-fit", "fifo"));
            assert_same(
                &times(&site, &options, "starting_time"),
                &expected,
                &format!("{log} {options}"),
            );
        }
    }
}

#[test]
fn bounded_slowdowns_are_the_published_ones() {
    let Some(folder) = outside_trace("swf-classic") else { return };
    for (log, tolerance, published) in [
        ("KTH", 0.005, [92.58, 71.72, 49.85]),
        ("CTC", 0.03, [49.57, 37.17, 17.57]),
        ("SDSC", 0.005, [87.87, 70.48, 56.84]),
    ] {
        let site = Site::new(&format!("swf:{}/{log}-SP2-easy.swf.gz", folder.display()));
        for (queue, slowdown) in
            ["easy", "easy --oracle", "easy-sjbf --oracle"].into_iter().zip(published)
        {
            let report = site
                .replay(&format!("--drain --pass-every 0s --sample-every 100h --queue {queue}"));
            assert_near(&report["metrics"]["bounded_slowdown"]["mean"], slowdown, tolerance);
            assert_eq!(report["oracle"], queue != "easy");
        }
    }
}

#[test]
fn helios_runs_as_in_its_own_simulator() {
    let Some(folder) = outside_trace("helios-venus") else { return };
    let site = Site::new(&format!("helios:{0}/vc_config.csv.gz,{0}/jobs.csv.gz", folder.display()));
    let schedules = rows_of(&folder.join("schedules.csv.gz"));
    for (queue, column) in [("fcfs", "fifo_start"), ("sjf", "sjf_start")] {
        let found = times(&site, &format!("--policy consolidate --queue {queue}"), "starting_time");
        assert_same(&found, &by_job(&schedules, "job_id", column), queue);
    }
    for (queue, completion_s) in
        [("srtf --pass-every 0s", 12_609.9), ("tiresias --pass-every 60s", 14_700.0)]
    {
        let report =
            site.replay(&format!("--policy consolidate --preemption-cost 40s --queue {queue}"));
        assert_near(&report["metrics"]["completion_time_s"]["mean"], completion_s, 0.02);
        assert_eq!(report["oracle"], queue.starts_with("srtf"));
    }
}

#[test]
fn orders_by_size_and_service_end_jobs_as_worked_out() {
    let one = table("name,cpu m,1", "id,submit,duration,cpu a,0,7,1 b,1,5,1 c,2,2,1");
    let ends = |site, queue| list(site, &format!("--queue {queue}"), "finish_time");
    assert_eq!(ends(&one, "fcfs"), [7.0, 12.0, 14.0]);
    assert_eq!(ends(&one, "sjf"), [7.0, 14.0, 9.0]);
    assert_eq!(ends(&one, "srtf"), [14.0, 8.0, 4.0]);
    assert_eq!(ends(&one, "srtf --preemption-cost 1s"), [16.0, 9.0, 4.0]);
    assert_eq!(ends(&one, "srtf --after-eviction restart"), [16.0, 9.0, 4.0]);
    let two = table("name,cpu,gpu m,8,2", "id,submit,duration,gpu a,0,2,2 b,0,8,1 c,0,6,2");
    assert_eq!(ends(&two, "srtf"), [2.0, 16.0, 8.0]);
    assert_eq!(ends(&two, "tiresias --thresholds 4s"), [2.0, 12.0, 16.0]);
    // The wide job is passed over once, and then either preempts the later one or stays behind it.
    let passed = table("name,cpu m,2", "id,submit,duration,cpu a,0,4,1 b,1,2,2 c,2,9,1");
    assert_eq!(ends(&passed, "tiresias"), [4.0, 6.0, 13.0]);
    assert_eq!(ends(&passed, "tiresias-nsdi"), [4.0, 13.0, 11.0]);
    let blocked = table("name,cpu m,2", "id,submit,duration,cpu a,0,9,1 b,1,1,2 c,2,5,1");
    assert_eq!(list(&blocked, "--queue sjf", "starting_time"), [0.0, 9.0, 10.0]);
}

#[test]
fn fair_shares_follow_what_users_hold_and_have_used() {
    // The case of the DRF paper.
    let site = table(
        "name,cpu,memory m,9,18Gi",
        "id,user,submit,duration,tasks,cpu,memory a,ann,0,9,9,1,4Gi b,bob,0,9,9,3,1Gi",
    );
    let at_once = |options: &str| {
        site.replay(&format!("--queue drf --tasks t.csv {options}"));
        let rows = site.rows("t.csv");
        ["a", "b"].map(|job| {
            rows.iter().filter(|it| it["job_id"] == job && it["starting_time"] == "0.0").count()
        })
    };
    assert_eq!((at_once(""), at_once("--weights ann=4")), ([3, 2], [4, 1]));
    let jobs = "id,user,submit,duration a,ann,0,1000 b,bob,1,100 c,ann,2,10 d,bob,3,10";
    let starts = |options: &str| {
        list(
            &table("name,cpu m,1", jobs),
            &format!("--queue fair-share {options}"),
            "starting_time",
        )
    };
    assert_eq!(starts(""), [0.0, 1000.0, 1110.0, 1100.0]);
    assert_eq!(starts("--weights ann=20"), [0.0, 1000.0, 1100.0, 1110.0]);
    assert_eq!(starts("--half-life 10s"), [0.0, 1000.0, 1100.0, 1110.0]);
}

#[test]
fn a_job_ends_at_its_requested_time_and_a_missing_request_makes_an_oracle() {
    let site = table("name,cpu m,1", "id,submit,duration,requested_time a,0,100,60 b,1,5,60");
    let report = site.replay(&format!("{EXACT} --queue easy"));
    assert_eq!(site.column("out.csv", "final_state"), "timeout finished");
    assert_eq!(site.column("out.csv", "finish_time"), "60.0 65.0");
    assert_eq!(
        (&report["metrics"]["timeouts"]["value"], &report["oracle"]),
        (&1.0.into(), &false.into())
    );
    assert_eq!(list(&site, "--queue fifo", "finish_time"), [60.0, 65.0]);
    let site = table("name,cpu m,1", "id,submit,duration,requested_time a,0,100, b,1,5,60");
    assert_eq!(site.replay("--queue fcfs")["oracle"], false);
    let output = site.run("replay --queue easy --full --trace");
    assert!(String::from_utf8(output.stdout).unwrap().contains("queue easy (oracle)"));
    assert!(String::from_utf8(output.stderr).unwrap().contains("true run times of jobs without"));
}

#[test]
fn partitions_queue_apart_and_a_job_that_is_too_large_blocks_nobody() {
    let jobs = "id,submit,duration,cpu,partition a,0,9,2,x b,1,9,2,x c,2,9,3,y d,3,9,2,y e,4,1,1,x";
    let site = table("name,cpu,partition m,3,x n,2,y", jobs);
    assert_eq!(list(&site, "--queue fcfs --lenient", "starting_time"), [0.0, 9.0, 3.0, 9.0]);
}

#[test]
fn a_gang_is_preempted_as_a_whole_for_a_single_task() {
    let jobs = "id,submit,duration,tasks,gang,priority,cpu low,0,100,3,true,0,2 web,10,30,1,false,200,2 high,20,10,2,true,100,2";
    let site = table("name,count,cpu m,3,2", jobs);
    for policy in ["borg-hybrid", "kube-default"] {
        // All of `low` waits from 10 s until `web` has ended, and then begins anew.
        assert_eq!(list(&site, &format!("--policy {policy}"), "finish_time"), [30.0, 140.0, 40.0]);
        assert_eq!(site.column("out.csv", "preemptions"), "0 3 0");
    }
}

#[test]
fn one_pool_reports_what_a_task_for_each_processor_does() {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let jobs: Vec<_> = (0..200)
        .map(|at| (at * 90, random.random_range(0..700), random.random_range(1..=16)))
        .collect();
    let site = Site::swf(16, jobs);
    for queue in ["fifo", "easy --drain", "srtf --preemption-cost 3s"] {
        let [pool, tasks] = ["", "--per-processor"].map(|model| {
            let mut report = site.replay(&format!(
                "--queue {queue} --policy borg-hybrid {model} --jobs out.csv --sample-every 20m"
            ));
            // A task is large or not beside a machine, and a pool has none.
            report["metrics"]["large_task_wait_s"] = Value::Null;
            // Jobs close in another order, which changes the last digits of a mean.
            fn round(value: &mut Value) {
                match value {
                    Value::Array(all) => all.iter_mut().for_each(round),
                    Value::Object(all) => all.values_mut().for_each(round),
                    Value::Number(it) => *value = format!("{:.9e}", it.as_f64().unwrap()).into(),
                    Value::Null | Value::Bool(_) | Value::String(_) => {}
                }
            }
            round(&mut report);
            let columns = [
                "finish_time",
                "requested_number_of_resources",
                "preemptions",
                "lost_work",
                "spread",
            ];
            (report, columns.map(|it| site.column("out.csv", it)))
        });
        for (key, value) in tasks.0.as_object().unwrap() {
            assert_eq!(&pool.0[key], value, "{queue}: {key}");
        }
        assert_eq!(pool.1, tasks.1, "{queue}");
    }
}

#[test]
fn options_of_the_queue_are_honoured_or_refused() {
    let site = Site::swf(2, [(0, 9, 1), (1, 9, 1)]);
    for (options, said) in [
        ("--weights 1=2", "--weights needs --queue drf or fair-share"),
        ("--queue drf --weights eve=2", "no user \"eve\""),
        ("--queue drf --weights 1=0", "1..=1000000"),
        ("--queue fcfs --oracle", "--oracle needs"),
        ("--queue tiresias --thresholds 2h,1h", "--thresholds: "),
        ("--queue easy --schedulers 2", "does not go with"),
        ("--gang-rack required", "name their racks"),
        ("--preemption-cost 1s --after-eviction restart", "needs --after-eviction suspend"),
    ] {
        let output = site.run(&format!("replay --drain {options} --trace"));
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(2) && error.contains(said), "{options}: {error}");
    }
    assert_eq!(site.run("pack --queue easy --trace").status.code(), Some(2));
    let racks = table(
        "name,cpu,rack m,1,x n,1,y o,1,y",
        "id,submit,duration,tasks,gang a,0,9,2,true b,1,9,2,true c,2,1,3,true",
    );
    assert_eq!(list(&racks, "--gang-rack required", "starting_time"), [0.0, 9.0, -1.0]);
    assert_eq!(racks.column("out.csv", "allocated_resources"), "1-2 1-2 ");
}
