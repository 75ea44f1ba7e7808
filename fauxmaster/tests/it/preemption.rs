//! The rules of preemption, and the metrics that say who pays: cases that were worked out by hand.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use scheduler::own::Hooks;
use serde_json::Value;

use crate::combinations::with_hooks;
use crate::tables::{Site, assert_near};

const RESTARTS: &str = "--queue fifo --pass-every 0s --after-eviction restart";

/// Makes a job table on a cluster. `jobs` has the rows, with spaces between them.
fn site(cluster: &str, jobs: &str) -> Site {
    let site = Site::new(&format!("jobs:@/jobs.csv --cluster {cluster}"));
    site.write("jobs.csv", format!("id,submit,duration,priority,{jobs}").split(' '));
    site
}

/// Returns the jobs of the preempted attempts, in the order of their ends.
fn victims(site: &Site, options: &str) -> Vec<String> {
    site.replay(&format!("{RESTARTS} --check-invariants --attempts attempts.csv {options}"));
    let preempted = site.rows("attempts.csv").into_iter().filter(|row| row["cause"] == "preempted");
    preempted.map(|row| row["job_id"].clone()).collect()
}

/// One full machine, with an old large task and a young small one. Either makes room for `web`.
fn old_and_young() -> Site {
    site("1:cpu=6", "cpu old,0,9000,0,4 young,3000,9000,0,2 web,3600,600,200,2")
}

#[test]
fn every_policy_but_kubernetes_follows_every_rule() {
    let site = old_and_young();
    let names = scheduler::policies()
        .into_iter()
        .filter(|policy| !policy.is_kubernetes() && !policy.is_own());
    for policy in
        names.map(|policy| policy.name().to_owned()).chain(["best-fit+optimizer".to_owned()])
    {
        let under = |rule: &str| victims(&site, &format!("--policy {policy} --preemption {rule}"));
        assert_eq!(under("borg"), ["old"], "{policy}");
        assert_eq!(under("kubernetes"), ["young"], "{policy}");
        assert_eq!(under("never"), [""; 0], "{policy}");
    }
    assert_eq!(site.replay("--preemption policy"), site.replay(""));
}

#[test]
fn a_kubernetes_policy_has_only_its_own_rule() {
    let site = old_and_young();
    assert_eq!(victims(&site, "--policy kube-1.34 --preemption kubernetes"), ["young"]);
    for policy in ["kube-1.34", "kube-1.34-most-allocated", "kube-default+optimizer"] {
        for rule in ["borg", "random", "never"] {
            let said = site.refusal(&format!("replay --policy {policy} --preemption {rule}"));
            assert!(said.contains("kube-scheduler has its own rule"), "{said}");
        }
    }
}

#[test]
fn the_kubernetes_rule_prefers_low_priorities_then_few_victims_then_young_ones() {
    // Each job fills its machine. Best fit keeps the two tasks of `pair` together.
    let check = |others: &str, expected: &[&str]| {
        let jobs = format!("cpu,tasks old,0,9000,25,4,1 {others} web,3600,600,200,4,1");
        let site = site("2:cpu=4", &jobs);
        assert_eq!(
            victims(&site, "--policy best-fit --preemption kubernetes")[..expected.len()],
            *expected
        );
    };
    check("young,3000,9000,25,4,1", &["young"]);
    check("higher,3000,9000,30,4,1", &["old"]);
    check("pair,3000,9000,25,2,2", &["old"]);
}

#[test]
fn on_one_machine_the_kubernetes_rule_chooses_the_victims_of_the_model() {
    for seed in 0..12 {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let sizes: Vec<u32> = (0..8).map(|_| random.random_range(1..5)).collect();
        let running = sizes.iter().zip(0..).map(|(cores, number)| {
            format!(
                "t{number},{},9000,{},{cores}",
                100 * number,
                [0, 25, 110][random.random_range(0..3)]
            )
        });
        let running = running.collect::<Vec<_>>().join(" ");
        let jobs = format!("cpu {running} web,1000,600,200,{}", random.random_range(3..9));
        let site = site(&format!("1:cpu={}", sizes.iter().sum::<u32>()), &jobs);

        let for_web = |options: &str| {
            site.replay(&format!("{RESTARTS} --attempts attempts.csv {options}"));
            let rows = site
                .rows("attempts.csv")
                .into_iter()
                .filter(|row| row["preemptor_job_id"] == "web");
            rows.map(|row| row["job_id"].clone()).collect::<std::collections::BTreeSet<_>>()
        };
        let of_model = for_web("--policy kube-1.34");
        assert!(!of_model.is_empty());
        assert_eq!(for_web("--policy best-fit --preemption kubernetes"), of_model, "{jobs}");
    }
}

#[test]
fn the_random_rule_follows_the_seed_and_picks_any_lower_task() {
    let site = site("3:cpu=2", "cpu a,0,9000,0,2 b,1,9000,25,2 c,2,9000,200,2 web,3600,9000,200,2");
    let first_victim =
        |seed: u32| victims(&site, &format!("--preemption random --seed {seed}")).remove(0);
    let all: Vec<String> = (1..=12).map(first_victim).collect();
    assert!(["a", "b"].iter().all(|job| all.iter().any(|victim| victim == job)), "{all:?}");
    assert!(all.iter().all(|victim| victim != "c"));
    assert_eq!(first_victim(5), all[4]);
}

#[test]
fn a_gang_follows_never_and_random_too() {
    let site = site(
        "3:cpu=2",
        "cpu,tasks,gang a,0,9000,0,2,1,no b,1,9000,0,2,1,no c,2,9000,0,2,1,no wide,60,600,200,2,2,yes",
    );
    let sorted = |options: &str| {
        let mut jobs = victims(&site, options);
        jobs.sort();
        jobs
    };
    assert_eq!(sorted("--preemption never"), [""; 0]);
    assert_eq!(sorted("--preemption kubernetes"), ["b", "c"]);
    assert!((1..=8).any(|seed| sorted(&format!("--preemption random --seed {seed}"))[0] == "a"));
}

#[test]
fn a_named_rule_replaces_the_hook() {
    let site = old_and_young();
    let preempted = |options: &str| {
        let sparing_all = Hooks::default().victims(|_, _, tasks| vec![f64::INFINITY; tasks.len()]);
        let (_, tasks) = with_hooks(&site, &format!("{RESTARTS} {options}"), sparing_all).unwrap();
        tasks
            .into_iter()
            .filter(|task| task.preemptions > 0)
            .map(|task| task.job_id)
            .collect::<Vec<_>>()
    };
    assert_eq!(preempted(""), [""; 0]);
    assert_eq!(preempted("--preemption borg"), ["old"]);
    assert_eq!(preempted("--preemption kubernetes"), ["young"]);
}

/// `web` fits only on the large machine, where it evicts `batch` after two hours. `batch` then evicts `free` from the small one.
fn cascade() -> Site {
    site(
        "1:cpu=8,gpu=4,1:cpu=4,gpu=2",
        "cpu,gpu free,0,14400,0,4,2 batch,3600,18000,110,4,2 filler,3600,7200,200,4,2 web,10800,36000,200,8,4",
    )
}

fn by_band(report: &Value, key: &str) -> [f64; 4] {
    let metric = &report["metrics"][key];
    let bands = &metric["by_band"];
    [&metric["value"], &bands["production"], &bands["batch"], &bands["free"]]
        .map(|value| value.as_f64().unwrap())
}

#[test]
fn the_metrics_say_which_band_pays() {
    let site = cascade();
    let report = site.replay(&format!("{RESTARTS} --policy best-fit --attempts attempts.csv"));
    let rows = site.rows("attempts.csv");
    let preemptors: Vec<[&str; 3]> = rows
        .iter()
        .filter(|row| row["cause"] == "preempted")
        .map(|row| ["job_id", "band", "preemptor_job_id"].map(|column| &*row[column]))
        .collect();
    assert_eq!(preemptors, [["batch", "batch", "web"], ["free", "free", "batch"]]);

    assert_eq!(by_band(&report, "cascades"), [1.0, 0.0, 0.0, 1.0]);
    assert_eq!(by_band(&report, "most_evictions"), [1.0, 0.0, 1.0, 1.0]);
    // `batch` loses 2 hours. `free` loses 3 and then waits for 5, so it ends after 12 hours instead of 4.
    assert_eq!(by_band(&report, "lost_work_gpu_hours"), [10.0, 0.0, 4.0, 6.0]);
    assert_eq!(by_band(&report, "delay_gpu_hours"), [20.0, 0.0, 4.0, 16.0]);
    assert_eq!(by_band(&report, "delay_core_hours"), [40.0, 0.0, 8.0, 32.0]);
    // The work is 8 + 10 + 4 + 40 GPU-hours.
    assert_eq!(by_band(&report, "delay_share"), [20.0 / 82.0, 0.0, 4.0 / 14.0, 16.0 / 24.0]);
    assert!(report["metrics"]["delay_gpu_hours"].get("censored_bands").is_none());
}

#[test]
fn an_unfinished_task_counts_with_its_delay_so_far_as_a_lower_bound() {
    let site = cascade();
    let report =
        site.replay(&format!("{RESTARTS} --policy best-fit --until 4h --metrics metrics.csv"));
    assert_eq!(by_band(&report, "delay_gpu_hours"), [12.0, 0.0, 4.0, 8.0]);
    let rows = site.rows("metrics.csv");
    let delays = rows.iter().filter(|row| row["metric"] == "delay_gpu_hours");
    assert_eq!(delays.map(|row| &*row["lower_bound"]).collect::<Vec<_>>(), ["true"; 4]);

    // A task that never starts is nothing but delay.
    let starved = self::site("1:cpu=4", "cpu web,0,7200,200,4 starved,0,60,0,2");
    let report = starved.replay("--until 1h");
    assert_eq!(report["metrics"]["delay_core_hours"]["value"], 2.0);
    assert_eq!(report["metrics"]["delay_share"]["by_band"]["free"], 1.0);
    assert_eq!(report["metrics"]["delay_gpu_hours"]["value"], Value::Null);
}

#[test]
fn the_table_of_bands_gives_lost_work_in_core_hours() {
    let site = site("1:cpu=16", "cpu long,0,40000,25,16 web,36000,600,200,1");
    let output = site.run("replay --after-eviction restart --full --quiet --trace");
    let text = String::from_utf8(output.stdout).unwrap();
    let table = text.split("core-hours lost").nth(1).unwrap();
    let row = table.lines().find(|line| line.starts_with("│ free")).unwrap();
    assert!(row.ends_with(" 160.0 │"), "{row}");
}

#[test]
fn a_move_costs_a_pause_or_also_the_progress_of_a_batch_task() {
    // The two small tasks are spread, so one has to move after 1,000 s.
    let site = |service: &str| {
        site(
            "2:cpu=4",
            &format!(
                "cpu,service a,0,5000,110,1,{service} b,0,5000,110,1,{service} large,1000,100,110,4,"
            ),
        )
    };
    let lost_s = |site: &Site, options: &str| {
        let report =
            site.replay(&format!("--policy e-pvm --pass-every 0s --check-invariants {options}"));
        assert_eq!(report["metrics"]["migrations"]["value"], 1.0);
        Value::from(3600.0 * report["metrics"]["lost_work_core_hours"]["value"].as_f64().unwrap())
    };
    assert_near(&lost_s(&site(""), "--migrate 30s --after-eviction restart"), 30.0, 1e-9);
    assert_near(&lost_s(&site(""), "--migrate restart"), 1030.0, 1e-9);
    assert_near(&lost_s(&site(""), "--migrate restart --checkpoint-interval 15m"), 130.0, 1e-9);
    assert_near(&lost_s(&site("web"), "--migrate restart"), 30.0, 1e-9);
    assert!(site("").refusal("replay --migrate again").contains("nor `restart`"));
}

#[test]
fn drawn_priorities_have_their_shares_and_keep_a_job_in_one_band() {
    let jobs: Vec<String> = (0..600).map(|id| format!("j{id},{id},1,200,1,2")).collect();
    let site = site("1:cpu=64", &format!("cpu,tasks {}", jobs.join(" ")));
    let bands = |options: &str| {
        site.replay(&format!("--tasks tasks.csv --draw-priorities {options}"));
        site.column("tasks.csv", "band")
    };
    let drawn = bands("production=25%,free=75%");
    let drawn_bands: Vec<&str> = drawn.split(' ').collect();
    assert!(drawn_bands.chunks(2).all(|job| job[0] == job[1]));
    let count = |band| drawn_bands.iter().filter(|&&drawn| drawn == band).count() / 2;
    assert!(
        (120..180).contains(&count("production")) && count("production") + count("free") == 600
    );
    assert_eq!(bands("free=0.75,production=25%"), drawn);
    assert_ne!(bands("production=25%,free=75% --seed 2"), drawn);

    for (shares, problem) in [
        ("free=50%", "add up to 100%"),
        ("free=50%,free=50%", "twice"),
        ("best=100%", "the bands are"),
    ] {
        assert!(
            site.refusal(&format!("replay --draw-priorities {shares}")).contains(problem),
            "{shares}"
        );
    }
}
