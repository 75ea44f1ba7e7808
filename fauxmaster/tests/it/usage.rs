//! Usage over time: its table, the harm of overcommitment, right-sizing, and searches with limits on harm.

use std::process::Command;

use serde_json::Value;

use crate::tables::{Job, Site, assert_near};

const USAGE: &str = "--usage usage.csv --pass-every 0s";

/// Makes two machines of 4 cores and 8 GiB. Each table is given as its lines, with spaces between.
fn site(jobs: &str, usage: &str) -> Site {
    let site = Site::new("jobs:@/jobs.csv --cluster 2:cpu=4,ram=8Gi");
    site.write("jobs.csv", jobs.split(' '));
    site.write("usage.csv", usage.split(' '));
    site
}

/// Two tasks that each use 3 cores and 5 GiB from second 100 to 700, and otherwise what they request.
fn burst() -> Site {
    site(
        "id,submit,duration,tasks,cpu,ram_gib web,0,1500,2,1,1",
        "id,time,cpu,ram web,700,1,1Gi web,0,1000m,1Gi web,100,3,5Gi",
    )
}

fn metric<'r>(report: &'r Value, key: &str) -> &'r Value {
    &report["metrics"][key]["value"]
}

#[test]
fn harm_is_exact_between_windows_under_any_accounting() {
    let site = burst();
    for options in [
        "",
        "--accounting right-sized",
        "--accounting reclaimed",
        "--reclaim medium",
        "--rules master --start-delay 0s",
    ] {
        let report = site.replay(&format!("{USAGE} --policy best-fit {options}"));
        assert_near(
            metric(&report, "cpu_unserved"),
            2.0 * 600.0 / (6.0 * 600.0 + 2.0 * 900.0),
            1e-12,
        );
        assert_near(metric(&report, "memory_shortage_share"), 3.0 / 10.0, 1e-12);
        assert_eq!(
            ["cpu_shortages", "memory_shortages"].map(|key| metric(&report, key)),
            [3.0, 3.0],
            "{options}"
        );
    }
    assert_eq!(
        metric(&site.replay(&format!("{USAGE} --policy kube-default")), "cpu_unserved"),
        0.0
    );
    assert!(site.replay("")["metrics"].get("cpu_unserved").is_none());
}

#[test]
fn the_workload_of_events_keeps_the_usage() {
    let site = burst();
    let first = site.replay(&format!("{USAGE} --policy best-fit --events events"));
    let again = Site { trace: "google-2011:events".to_owned(), ..site }
        .replay("--policy best-fit --pass-every 0s");
    assert_eq!(metric(&again, "cpu_unserved"), metric(&first, "cpu_unserved"));
}

#[test]
fn several_files_give_what_one_table_gives() {
    let site = burst();
    site.write("cpu.csv", ["Time,web", "0,1", "100,3", "700,1"]);
    site.write("memory.csv", ["id,time,ram", "web,0,1Gi", "web,100,5Gi", "web,700,1Gi"]);
    let one = site.replay(&format!("{USAGE} --policy best-fit"));
    let several =
        site.replay("--usage cpu.csv --usage memory.csv --pass-every 0s --policy best-fit");

    assert_eq!(several["metrics"], one["metrics"]);
    assert!(
        site.refusal("replay --usage cpu.csv --usage model").contains("does not go with another")
    );
}

#[test]
fn the_size_of_the_machines_does_not_change_what_a_divided_job_uses() {
    for cluster in ["1:cpu=16,ram=16Gi", "2:cpu=8,ram=8Gi", "4:cpu=4,ram=4Gi"] {
        let mut site =
            site("id,submit,duration,cpu,ram a,0,600,16,16Gi", "id,time,cpu,ram a,0,20,12Gi");
        site.trace = site.trace.replace("2:cpu=4,ram=8Gi", cluster);
        let report = site.replay(&format!("{USAGE} --lenient"));

        assert_near(metric(&report, "cpu_unserved"), 4.0 / 20.0, 1e-12);
        assert_eq!(metric(&report, "memory_shortages"), 0.0, "{cluster}");
    }
}

#[test]
fn a_doubt_about_a_table_is_a_warning_and_no_note() {
    let report = site("id,submit,duration,cpu a,0,600,1", "id,time,cpu a,0,500").replay(USAGE);

    assert_eq!(report["warning_codes"][0]["note"]["code"], "implausible_usage");
    let notes = report["note_codes"].to_string();
    assert!(notes.contains("usage_totals") && !notes.contains("implausible_usage"), "{notes}");
}

#[test]
fn rows_name_a_service_or_its_rows_and_other_tasks_use_their_requests() {
    let jobs = "id,service,submit,duration,cpu a,web,0,600,1 b,web,0,600,1 c,,0,600,2";
    for (usage, unserved, without) in [
        ("service,time,cpu,ram web,0,3,0 gone,0,1,0", 4.0 / 8.0, "1 task, first c/0"),
        ("id,time,cpu,ram b,0,3,0 gone,0,1,0", 2.0 / 6.0, "2 tasks, first web/0"),
    ] {
        let options = format!("{USAGE} --policy best-fit --spread-services=false --lenient");
        let report = site(jobs, usage).replay(&options);
        assert_near(metric(&report, "cpu_unserved"), unserved, 1e-12);
        assert!(report["warnings"].to_string().contains(without), "{}", report["warnings"]);
        assert!(report["notes"].to_string().contains("not replayed"), "{}", report["notes"]);
    }
}

#[test]
fn a_wrong_table_is_refused_with_its_line_and_field() {
    for (usage, message) in [
        ("id,time a,0", "usage.csv:1: field `cpu`"),
        ("time,cpu,ram 0,1,1Gi", "--columns usage.id=COLUMN"),
        ("id,time,cpu,ram a,0,-1,1Gi", "usage.csv:2: field `cpu`"),
        ("id,time,cpu,ram a,,1,1Gi", "usage.csv:2: field `time`: has no value"),
        ("id,time,cpu,ram a,0,1,4", "--columns usage.ram=ram:GiB"),
        ("id,time,cpu,ram a,2025-03-01,1,1Gi", "the trace has no dates"),
        ("id,time,cpu,ram a,5,1,1Gi a,5,2,1Gi", "usage.csv:3: field `time`"),
        ("id,service,time,cpu,ram ,web,0,1,1Gi a,web,0,1,1Gi", "usage as a whole, in line 2"),
        ("id,time,cpu,ram z,0,1,1Gi", "no row has the id"),
    ] {
        let said = site("id,service,submit,duration a,web,0,60", usage)
            .refusal("replay --usage usage.csv");
        assert!(said.contains(message), "{usage}: {said}");
    }
    assert!(burst().refusal("replay --right-size").contains("add --usage FILE"));
    assert!(burst().refusal("replay --right-size p0").contains("p1 to p99"));
}

#[test]
fn a_traces_own_usage_is_read_as_a_part_of_it() {
    let site = Site::google(&[(32.0, 128.0); 2], &[Job { count: 4, ..Job::new(900, 3000, 8.0) }]);
    let without = site.replay("--policy best-fit");
    let row = |index| format!("900000000,1200000000,0,{index},0,0.4,0.4{}", ",0".repeat(13));
    site.write("task_usage/part-0.csv", (0..4).map(row));
    let report = site.replay("--policy best-fit");
    assert_near(metric(&report, "cpu_unserved"), 0.375, 1e-9);
    assert_eq!(metric(&report, "memory_shortages"), 10.0);
    assert_ne!(report["trace_sha256"], without["trace_sha256"]);

    site.write("task_usage/part-0.csv", [row(0), row(1).replace("0.4", "x")]);
    assert!(site.refusal("replay --warm-up 0s").contains("part-0.csv:2"));
}

#[test]
fn right_sizing_sees_only_the_past_of_the_service() {
    let jobs = "id,service,submit,duration,cpu,ram_gib old,web,0,3000,4,8 new,web,3000,600,4,8";
    // The past has one core for 90 % of the time.
    for usage in [
        "service,time,cpu,ram_gib web,0,1,1 web,2700,2,2 web,3000,4,8",
        "id,time,cpu,ram_gib old,0,1,1 old,2700,2,2 new,3000,4,8",
    ] {
        let site = site(jobs, usage);
        for (rule, requests) in [
            ("", "4.0 1.15"),
            ("p91,cpu=1", "4.0 2.0"),
            ("peak,cpu=0.25", "4.0 0.5"),
            ("peak,cpu=9", "4.0 4.0"),
        ] {
            for policy in ["borg-hybrid", "kube-default"] {
                let report = site.replay(&format!(
                    "{USAGE} --right-size {rule} --policy {policy} --attempts out.csv"
                ));
                assert_eq!(site.column("out.csv", "requested_cpu"), requests, "{rule}");
                assert!(report["warnings"].to_string().contains("leaves 1 task as submitted"));
            }
        }
    }
}

#[test]
fn more_machines_remove_the_harm_only_under_a_policy_that_spreads() {
    let site = burst();
    let search = |options: &str| {
        site.replay(&format!("{USAGE} --fewest-machines {options}"))["metrics"]["machines"].take()
    };
    assert_eq!(search("--policy kube-default")["value"], 1.0);
    assert_eq!(search("--policy kube-default --max-cpu-unserved 23%")["value"], 1.0);
    for limit in ["--max-cpu-unserved 22%", "--max-memory-shortage 0.1%"] {
        assert_eq!(search(&format!("--policy kube-default {limit}"))["value"], 2.0);
        assert_eq!(search(&format!("--policy best-fit {limit}"))["lower_bound"], true);
    }
}

#[test]
fn a_search_under_reclamation_can_end_below_the_limits() {
    let jobs = "id,submit,duration,cpu,priority a,0,90000,3,200 b,40000,50000,3,0";
    let site = site(jobs, "id,time,cpu,ram a,0,0.1,0 b,0,1,0");
    for (policy, machines) in [("borg-hybrid", 1.0), ("kube-default", 2.0)] {
        let report = site.replay(&format!(
            "{USAGE} --reclaim medium --fewest-machines --check-invariants --policy {policy}"
        ));
        assert_eq!([metric(&report, "machines"), metric(&report, "lower_bound")], [machines, 1.0]);
    }
}

/// An independent program draws deployments of Google's services, and judges our placements of them.
#[test]
fn the_prototype_finds_the_same_harm() {
    let Some(extract) = test_support::outside_trace("google-2011-services") else { return };
    let Some(source) = test_support::shared("reference/prototypes/two_sides.cpp") else {
        return;
    };
    let site = Site::new("jobs:@/jobs.csv --cluster 75:cpu=16,ram=64Gi");
    let program = site.folder.path().join("two_sides");
    assert!(Command::new("c++").arg("-o").args([&program, &source]).status().unwrap().success());
    let prototype = |line: &str| {
        let output = Command::new(&program)
            .args(line.split(' '))
            .env("RAM", "0.5")
            .current_dir(&site.folder)
            .output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };

    let history = traces::history(
        &format!("google-2011-services:{}", extract.display()),
        Default::default(),
        Default::default(),
    )
    .unwrap();
    assert_eq!([history.cell.jobs.len(), history.lives.len()], [96, 2164]);
    let used = |service: u64, window: u64| {
        let task = traces::events::TaskKey { job: service + 1, index: 0 };
        history.usage.as_ref().unwrap().of(task, window * 300_000_000).unwrap()
    };
    let cores = |milli_cpu: u64| milli_cpu as f32 / 1e3;
    let gibibytes = |bytes: u64| bytes as f32 / (1 << 30) as f32;
    let mut case = vec![96.0, 2880.0, 16.0, 64.0];
    for (service, job) in (0..).zip(history.cell.jobs.iter()) {
        let limit = job.tasks[0].limit;
        case.extend([job.tasks.len() as f32, cores(limit.cpu.0), gibibytes(limit.ram.0)]);
        case.extend((0..2880).map(|window| cores(used(service, window)[0])));
        case.extend((0..2880).map(|window| gibibytes(used(service, window)[1])));
    }
    std::fs::write(
        site.folder.path().join("case"),
        case.into_iter().flat_map(f32::to_ne_bytes).collect::<Vec<_>>(),
    )
    .unwrap();

    site.write("jobs.csv", prototype("case table ratio .27 1").lines());
    let mut usage = vec!["id,time,cpu_milli,ram_b".to_owned()];
    for job in site.rows("jobs.csv") {
        let service = job["id"][1..].split('-').next().unwrap().parse().unwrap();
        let [submit_s, duration_s] =
            ["submit", "duration"].map(|column| job[column].parse::<u64>().unwrap());
        for window in submit_s / 300..=(submit_s + duration_s) / 300 {
            let [milli_cpu, bytes] = used(service, window);
            usage.push(format!("{},{},{milli_cpu},{bytes}", job["id"], window * 300));
        }
    }
    site.write("usage.csv", usage);

    for policy in ["best-fit", "borg-hybrid"] {
        let report =
            site.replay(&format!("{USAGE} --queue fifo --policy {policy} --tasks tasks.csv"));
        let judged = prototype("case judge ratio .27 75 tasks.csv");
        let share = |name| {
            judged
                .split(' ')
                .skip_while(|&word| word != name)
                .nth(1)
                .unwrap()
                .parse::<f64>()
                .unwrap()
                / 100.0
        };
        assert!(share("unserved") > 0.01 && share("oom") > 0.01, "{judged}");
        assert_near(metric(&report, "cpu_unserved"), share("unserved"), 0.001);
        // The prototype forgives a tenth of a percent of a machine's memory.
        assert_near(metric(&report, "memory_shortage_share"), share("oom"), 0.03);
    }
}

#[test]
fn usage_above_the_request_contends_for_cpu() {
    let report = burst().replay(&format!("{USAGE} --policy best-fit --cpu-contention --drain"));
    assert!(report["end_s"].as_f64().unwrap() > 1600.0, "{}", report["end_s"]);
}

#[test]
fn the_model_gives_usage_under_any_accounting() {
    let rows: String = (0..40).map(|id| format!(" {id},0,3000,2,4")).collect();
    let site = site(&format!("id,submit,duration,cpu,ram_gib{rows}"), "");
    let shortages = |options: &str| {
        let report =
            site.replay(&format!("--usage model --policy kube-1.34 --check-invariants {options}"));
        metric(&report, "memory_shortage_share").as_f64().unwrap()
    };
    assert!(shortages("") < 1e-9);
    assert!(shortages("--accounting right-sized --usage-ratio cpu=0.05,ram=0.05") > 0.8);
}
