//! The measures of placement quality, and what improves it: `shape-fit`, queue orders and migration.

use serde_json::Value;

use crate::tables::{Site, assert_near};

/// Makes a table of jobs by id, submission, duration, cores and GiB, with more columns if the first line names them.
fn jobs(cluster: &str, lines: &str) -> Site {
    let site = Site::new(&format!("jobs:@/jobs.csv --cluster {cluster}"));
    site.write("jobs.csv", format!("id,submit,duration,cpus,memory_gib{lines}").split(' '));
    site
}

fn json(site: &Site, line: &str) -> Value {
    let output = site.run(&format!("{line} --json --trace"));
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

fn refusal(site: &Site, line: &str) -> String {
    let output = site.run(&format!("{line} --trace"));
    assert_eq!(output.status.code(), Some(2), "{line}");
    String::from_utf8(output.stderr).unwrap()
}

/// Replays, and returns a column of the jobs by their ids.
fn column(site: &Site, options: &str, name: &str) -> String {
    site.replay(&format!("{options} --jobs out.csv"));
    site.column("out.csv", name).replace(".0", "")
}

/// Replays, and returns metrics of the whole cell, each with `>` before it if it is censored.
fn metrics<const N: usize>(site: &Site, options: &str, keys: [&str; N]) -> [String; N] {
    site.replay(&format!("{options} --metrics metrics.csv"));
    let rows = site.rows("metrics.csv");
    keys.map(|key| {
        let row = rows.iter().find(|it| it["metric"] == key && it["by"] == "all").unwrap();
        format!(
            "{}{}",
            if row["lower_bound"] == "true" { ">" } else { "" },
            row["value"].trim_end_matches(".0")
        )
    })
}

fn cell(text: &str) -> Site {
    let site = Site::new("cell:@/cell.yaml");
    site.write("cell.yaml", [text]);
    site
}

fn needs(site: &Site, options: &str) -> [u64; 2] {
    let report = json(site, &format!("compact --trials 3 {options}"));
    ["machines_max", "lower_bound"].map(|it| report[it].as_u64().unwrap())
}

#[test]
fn a_share_of_each_resource_does_not_reward_leaving_out_the_largest_task() {
    let site = cell(
        "machines: [{ name: m, count: 4, cpu: 50, ram: 1TiB }]
jobs:
  - { name: small, user: ann, priority: 100, count: 100, limit: { cpu: 1, ram: 1GiB } }
  - { name: large, user: ann, priority: 0, count: 1, limit: { cpu: 50, ram: 1GiB } }",
    );
    assert_eq!(needs(&site, "--policy best-fit --pending-allowance 1%"), [2, 2]);
    assert_eq!(needs(&site, "--policy best-fit --pending-share 1%"), [3, 3]);
    assert_eq!(needs(&site, "--policy best-fit --pending-share 0.34"), [2, 2]);
    assert!(
        refusal(&site, "compact --pending-share 1% --pending-allowance 0")
            .contains("takes the place")
    );
    assert!(refusal(&site, "compact --pending-share 100%").contains("below 1"));
}

#[test]
fn a_compaction_softens_hard_rules_or_keeps_the_largest_machines_if_asked() {
    let quorum = cell(
        "machines: [{ name: m, count: 5, cpu: 8, ram: 8GiB }]
jobs: [{ name: quorum, user: ann, priority: 200, count: 3, different_machines: true, limit: { cpu: 1, ram: 1GiB } }]",
    );
    assert_eq!([needs(&quorum, "--keep-constraints=false"), needs(&quorum, "")], [[1, 1], [3, 3]]);
    let mixed = cell(
        "machines: [{ name: s, count: 30, cpu: 2, ram: 2GiB }, { name: l, count: 2, cpu: 16, ram: 16GiB }]
jobs: [{ name: j, user: ann, priority: 100, count: 32, limit: { cpu: 1, ram: 1GiB } }]",
    );
    assert_eq!(needs(&mixed, "--machine-order largest-first"), [2, 2]);
    assert!(needs(&mixed, "")[0] > 2);
    assert!(
        String::from_utf8(mixed.run("compact --trace").stdout)
            .unwrap()
            .contains("machines drawn at random")
    );
}

#[test]
fn fifo_and_largest_first_are_one_order_for_every_policy() {
    // When a ends, c and d have been tried again more often than b. The small e overtakes all three.
    let site = jobs("1:cpu=5,ram=8Gi", " a,0,16,4,1 b,7,3,3,1 c,8,3,3,1 d,9,3,4,1 e,10,1,1,1");
    for policy in ["borg-hybrid", "kube-default", "shape-fit", "fgd"] {
        let starts =
            |queue| column(&site, &format!("--policy {policy} --queue {queue}"), "starting_time");
        assert_eq!(
            [starts("fifo"), starts("largest-first")],
            ["0 16 19 22 10", "0 19 22 16 10"],
            "{policy}"
        );
    }
    assert_eq!(site.replay("--queue largest-first")["queue"], "largest-first");
    let site = jobs("1:cpu=4,ram=8Gi --at 0s", " a,0,9,1,1 b,0,9,1,1 c,0,9,4,1");
    for policy in ["best-fit", "kube-default"] {
        let pending = |queue| {
            json(&site, &format!("pack --policy {policy} --queue {queue}"))["pending_count"].clone()
        };
        assert_eq!([pending("fifo"), pending("largest-first")], [1, 2], "{policy}");
    }
}

#[test]
fn options_take_days_and_percent() {
    let site = jobs("2:cpu=1,ram=8Gi", " a,0,100,1,1");
    assert_eq!(site.replay("--until 1d12h")["end_s"], 129_600.0);
    let ratio = |text: &str| site.replay(&format!("--usage-ratio {text}"))["usage_ratio"].clone();
    assert_eq!(ratio("cpu=27%,ram=50%"), ratio("cpu=0.27,ram=0.5"));
}

#[test]
fn a_report_has_the_peak_of_the_load_and_warns_of_overload() {
    let lines = " a,0,100,4,1 b,0,100,4,1 c,0,100,4,1 d,900,100,4,1";
    let report = jobs("2:cpu=4,ram=8Gi", lines).replay("");
    // 1,600 core-seconds arrive at 8 cores within 900 s.
    assert_near(&report["offered_load"], 1600.0 / 8.0 / 900.0, 1e-9);
    assert_eq!(report["peak_offered_load"], 1.5);
    assert!(
        report["warnings"][0]
            .as_str()
            .unwrap()
            .contains("1.50 times the capacity, and 25.0 % of it waits"),
        "{}",
        report["warnings"]
    );
    assert!(
        !jobs("3:cpu=4,ram=8Gi", lines).replay("")["warnings"].to_string().contains("overload")
    );
}

#[test]
fn a_search_finds_the_fewest_machines_of_a_replay_beside_a_bound() {
    // Two machines have enough cores, but each holds one task. The last task needs all memory of a fourth.
    let site = jobs("50:cpu=10,ram=10Gi", " a,0,1000,6,1 b,0,1000,6,1 c,0,1000,6,1 d,0,100,1,10");
    let keys = ["machines", "lower_bound"];
    assert_eq!(metrics(&site, "--fewest-machines", keys), ["4", "2"]);
    assert_eq!(metrics(&site, "--fewest-machines 99%", ["lower_bound"]), ["1"]);
    let site = jobs("50:cpu=10,ram=10Gi", " a,0,1000,6,1 b,0,1000,6,1 c,900,100,6,1");
    assert_eq!(
        metrics(&site, "--fewest-machines 5%", ["machines", "demand_waiting"]),
        ["2", &(1.0 / 21.0_f64).to_string()]
    );
    assert_eq!(metrics(&site, "--fewest-machines 4%", ["machines"]), ["3"]);
    assert!(
        refusal(&site, "replay --fewest-machines --offered-load 0.9").contains("does not go with")
    );
    let site = Site::new("part:20:google-2011-4h");
    assert!(refusal(&site, "replay --fewest-machines --start recorded").contains("--start empty"));
}

#[test]
fn a_search_that_finds_no_number_says_so() {
    let site = Site::openb(2, [(0, 100, 1), (0, 100, 9)]);
    assert_eq!(metrics(&site, "--fewest-machines", ["machines", "lower_bound"]), [">24", "2"]);
}

#[test]
fn no_scheduler_needs_fewer_machines_than_the_bound() {
    for trace in ["gpu,scale=0.1", "large,scale=0.1", "services,scale=0.03"] {
        let site = Site::new(&format!("generated:{trace}"));
        let options = "--fewest-machines 1% --policy shape-fit --queue largest-first --migrate 0s --pass-every 0s";
        let [machines, bound] = metrics(&site, options, ["machines", "lower_bound"])
            .map(|it| it.parse::<f64>().unwrap());
        assert!(bound <= machines && machines < 1.5 * bound, "{trace}: {machines} beside {bound}");
    }
}

#[test]
fn shape_fit_keeps_room_for_a_large_task_and_says_why() {
    let lines = " a,0,3600,1,1 b,1,3600,1,1 c,2,3600,1,1 d,3,3600,1,1 large,9,60,8,8";
    let waits = |policy: &str| {
        column(&jobs("4:cpu=8,ram=32Gi", lines), &format!("--policy {policy}"), "waiting_time")
    };
    assert_eq!([waits("shape-fit"), waits("borg-hybrid")], ["0 0 0 0 0", "0 0 0 0 3591"]);
    let site = jobs("2:cpu=8,ram=32Gi --at 10s", lines);
    let said =
        String::from_utf8(site.run("why --policy shape-fit --task b/0 --trace").stdout).unwrap();
    assert!(said.contains("slots for tasks of 8 CPU, 8 GiB, which costs"), "{said}");
}

#[test]
fn shape_fit_learns_which_room_is_scarce_from_the_past_alone() {
    // Best fit puts b on the machine that alone has the memory for tasks like a and c.
    let machines = |lines: &str, policy: &str| {
        let site = jobs("1:cpu=4,ram=64Gi --cluster 1:cpu=64,ram=48Gi", lines);
        site.replay(&format!("--policy {policy} --tasks out.csv"));
        site.column("out.csv", "machine")
    };
    let both = " a,0,10,2,60 b,20,100,4,8 c,30,10,2,60";
    assert_eq!(machines(both, "best-fit"), "node-0 node-0 node-0");
    assert_eq!(machines(both, "shape-fit"), "node-0 node-1 node-0");
    assert_eq!(
        machines(" b,20,100,4,8 c,30,10,2,60", "shape-fit"),
        "node-0 node-0",
        "c is not foreseen"
    );
}

/// Each of two machines keeps one task of a core when the others have ended, and then a task needs a whole one.
const FRAGMENTED: &str = " a,0,1000,1,1 b,1,50,3,1 c,2,1000,1,1 large,100,100,4,1";

#[test]
fn a_move_lets_a_large_task_start_and_costs_its_time_under_any_score() {
    let site = jobs("2:cpu=4,ram=8Gi", FRAGMENTED);
    for policy in ["best-fit", "kube-most-allocated", "shape-fit"] {
        let finishes =
            |options: &str| column(&site, &format!("--policy {policy} {options}"), "finish_time");
        assert_eq!(finishes(""), "1000 51 1002 1100", "{policy}");
        assert_eq!(finishes("--migrate --migration-budget 0"), finishes(""), "{policy}");
        let moved = finishes("--migrate 40s");
        assert!(["1040 51 1002 200", "1000 51 1042 200"].contains(&&*moved), "{policy}: {moved}");
        assert_eq!(
            site.replay(&format!("--policy {policy} --migrate"))["metrics"]["migrations"]["value"],
            1.0
        );
    }
    let needs = |cost| {
        metrics(
            &site,
            &format!("--policy best-fit --until 200s --fewest-machines 5% --migrate {cost}"),
            ["machines"],
        )
    };
    assert_eq!(
        [needs("10s"), needs("1h")],
        [["2"], ["3"]],
        "a move is not free for a task that outlasts the replay"
    );
    assert!(refusal(&site, "replay --migration-budget 3").contains("needs --migrate"));
}

#[test]
fn a_move_makes_room_for_a_gang() {
    let lines = ",nodes a,0,1000,1,1,1 b,1,50,3,1,1 c,2,1000,1,1,1 gang,100,100,8,2,2";
    let site = jobs("3:cpu=4,ram=8Gi", lines);
    let waits =
        |options: &str| column(&site, &format!("--policy best-fit {options}"), "waiting_time");
    assert_eq!([waits(""), waits("--migrate")], ["0 0 0 900", "0 0 0 0"]);
}

#[test]
fn moves_stay_within_their_budgets() {
    let site = Site::new("generated:gpu,scale=0.2 --cluster 14:cpu=96,ram=384Gi,gpu=8");
    let moves = |options: &str| {
        site.replay(&format!("--policy random-fit --until 239m --migrate {options}"))["metrics"]["migrations"]["value"]
            .as_f64()
            .unwrap()
    };
    assert!(
        moves("") > 8.0 && (1.0..=8.0).contains(&moves("--migration-budget 2")),
        "{}",
        moves("")
    );
    // One job has a task on each of three machines, and two large tasks come one after the other.
    let lines =
        ",service a,0,1000,1,1,s b,0,1000,1,1,s c,0,1000,1,1,s x,100,900,4,1, y,101,900,4,1,";
    let site = jobs("3:cpu=4,ram=8Gi --columns service=service", lines);
    let moves_until = |most, end_s: u64| {
        let mut history =
            traces::history(&site.trace, Default::default(), Default::default()).unwrap();
        history.end_us = end_s * 1_000_000;
        history.cell.jobs[0].max_disrupted = Some(most);
        let mut work = fauxmaster::work::Work::new(history, None);
        work.scenario.migration.get_or_insert_default().cost_us = 60_000_000;
        let options = replay::Options::new(
            scheduler::Policy::by_name("e-pvm").unwrap(),
            scheduler::Accounting::Limits,
        );
        work.replay(&replay::Options { warm_up_us: 0, ..options }, &mut (), false, None)
            .unwrap()
            .metrics
            .value("migrations")
            .unwrap()
    };
    assert_eq!(
        [moves_until(0, 500), moves_until(1, 150), moves_until(1, 500), moves_until(2, 150)],
        [0.0, 1.0, 2.0, 2.0]
    );
}
