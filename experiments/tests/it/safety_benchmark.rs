//! The benchmark's questions about safety and safe capacity, and its paired statistics.

use crate::benchmark::numbers;
use crate::site::Site;

const SUITE: &str = "title: <b>Mine</b>
version: 3
share: 1%
tolerances: [1%, 10%]
seeds: 3
tuning-seeds: 1
policies: [best-fit]
cases:
  packed: { run: compact, options: { trace: 'cell:cell.yaml' } }
  packed-again: { run: compact, options: { trace: 'cell:cell.yaml', racks: 2 } }
  pods: { options: { trace: 'generated:gpu,scale=0.2,seed=${seed}', until: 1h } }
  busy:
    question: safety
    options: { trace: 'jobs:jobs.csv', usage: usage.csv, cluster: '6:cpu=4,ram=8Gi', racks: 2, spread-services: false }
  safe:
    question: safe-capacity
    factors: [0.25, 0.5, 1]
    options:
      trace: 'jobs:jobs.csv'
      usage: usage.csv
      cluster: '6:cpu=4,ram=8Gi'
      spread-services: false
      accounting: right-sized
      usage-ratio: 'cpu=${factor},ram=1'
";

const RUN: &str =
    "benchmark --suite study.yaml --data none --policies best-fit,kube-1.34 --out out";

/// Makes a site with a service of six replicas, each of which requests `cores` and uses two.
fn site_with(suite: &str, cores: u32) -> Site {
    let site = Site::new(suite);
    site.write(
        "jobs.csv",
        &format!("id,submit,duration,tasks,cpu,ram,service\nweb,0,3000,6,{cores},1Gi,web\n"),
    );
    site.write("usage.csv", "id,time,cpu,ram\nweb,0,2,1Gi\n");
    site
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len() as f64
}

#[track_caller]
fn assert_close(found: f64, expected: f64) {
    assert!((found - expected).abs() < 1e-3, "{found} is not {expected}");
}

#[test]
fn capacity_and_safety_are_reported_apart_and_verify() {
    let site = site_with(SUITE, 1);
    let line = format!("{RUN} --cases packed,packed-again,pods,busy");
    let said = site.run(&line);
    assert!(said.contains("2 independent traces and 1 synthetic case, with 3 samples"), "{said}");

    // Best fit puts four replicas on one machine, which lacks four of the twelve cores that the service uses.
    let safety = site.rows("out/safety.csv");
    let harm =
        |policy, column| mean(&numbers(&safety, &[("case", "busy"), ("policy", policy)], column));
    assert_close(harm("best-fit", "cpu_unserved"), 4.0 / 12.0);
    assert_close(harm("best-fit", "machine_exposure"), 4.0 / 6.0);
    assert_close(harm("best-fit", "empty_machines"), 4.0 / 6.0);
    assert_close(harm("kube-1.34", "cpu_unserved"), 0.0);
    assert_close(harm("kube-1.34", "machine_exposure"), 1.0 / 6.0);
    assert_close(harm("kube-1.34", "rack_exposure"), 0.5);

    let runs = site.rows("out/scorecard.csv");
    let machines = |policy, tolerance| {
        numbers(
            &runs,
            &[("case", "pods"), ("policy", policy), ("tolerance", tolerance)],
            "machines",
        )
    };
    assert!(mean(&machines("kube-1.34", "10%")) < mean(&machines("kube-1.34", "1%")));

    // Student's t for three samples is 4.30265.
    let differences: Vec<f64> = machines("kube-1.34", "1%")
        .iter()
        .zip(machines("best-fit", "1%"))
        .map(|(own, rival)| own - rival)
        .collect();
    let squares: f64 = differences.iter().map(|value| (value - mean(&differences)).powi(2)).sum();
    let pairs = site.rows("out/pairs.csv");
    let pair = [("case", "pods"), ("policy", "kube-1.34"), ("tolerance", "1%")];
    let low = mean(&differences) - 4.30265 * (squares / 2.0 / 3.0).sqrt();
    assert!((numbers(&pairs, &pair, "low")[0] - low).abs() < 0.01);
    for row in pairs.iter().filter(|row| row["measure"] == "machines" && !row["low"].is_empty()) {
        assert_eq!(row["verdict"] == "loss", row["low"].parse::<f64>().unwrap() > 0.0, "{row:?}");
    }
    assert_eq!(
        numbers(&site.rows("out/summary.csv"), &[], "traces"),
        [1.0; 4],
        "two cases share a trace"
    );

    let figure = site.read("out/trade-off.svg");
    assert!(figure.contains("Extra machines (%)") && figure.contains("CPU unserved"));
    let table = site.read("out/safety-busy.tex");
    assert!(table.contains("\\underline{kube-1.34} & \\textbf{0.00"), "{table}");
    assert!(!table.contains("\\underline{best-fit}"), "{table}");
    assert!(site.read("out/index.html").contains("&lt;b&gt;Mine"));

    site.run("verify out --threads 1");
    assert!(site.run(&line).contains("42 runs, 42 of them"));
}

#[test]
fn each_policy_gets_the_factor_that_was_best_on_other_seeds() {
    let site = site_with(SUITE, 4);
    site.run(&format!("{RUN} --cases safe"));

    // At a quarter of the requests, best fit overloads a machine however many there are.
    let all = site.rows("out/factors.csv");
    let tuning = |policy, column| numbers(&all, &[("policy", policy), ("seed", "100001")], column);
    assert_eq!(tuning("best-fit", "censored"), [1.0, 0.0, 0.0]);
    assert_eq!(tuning("best-fit", "machines")[1..], [3.0, 6.0]);
    assert_eq!(tuning("kube-1.34", "machines"), [3.0, 3.0, 6.0]);

    let chosen = site.rows("out/safe-capacity.csv");
    let reported = |column| numbers(&chosen, &[("policy", "best-fit")], column);
    assert_eq!(reported("seed"), [1.0, 2.0, 3.0]);
    assert_eq!(reported("factor"), [0.5; 3]);
    assert_eq!(reported("machines"), [3.0; 3]);
    assert_eq!(reported("cpu_unserved"), [0.0; 3]);
}

#[test]
fn a_task_that_decides_a_case_is_named_and_its_censored_result_is_in_no_mean() {
    let site = site_with(SUITE, 1);
    site.write(
        "cell.yaml",
        "machines: [{ name: m, cpu: 16, ram: 1GiB }]
jobs:
  - { name: small, user: ann, priority: 200, count: 100, limit: { cpu: 100m, ram: 1MiB } }
  - { name: whale, user: ann, priority: 100, count: 1, limit: { cpu: 16, ram: 1MiB } }
",
    );
    site.run(&format!("{} --cases packed", RUN.replace("kube-1.34", "e-pvm")));

    let page = site.read("out/index.html");
    assert!(page.contains("one task decides the result") && page.contains("whale"), "{page}");
    assert!(page.contains("the median is only a lower bound"));
    for (file, column) in [("out/cases.csv", "machines"), ("out/summary.csv", "mean")] {
        let rows = site.rows(file);
        let spreading = rows.iter().find(|row| row["policy"] == "e-pvm").unwrap();
        assert_eq!(spreading[column], "", "{file}");
    }
    assert_eq!(numbers(&site.rows("out/summary.csv"), &[("policy", "best-fit")], "mean"), [0.0; 2]);
}

#[test]
fn leaving_tasks_waiting_wins_no_measure_of_safety() {
    let site = site_with(&SUITE.replace("6:cpu=4,ram=8Gi', racks", "2:cpu=4,ram=8Gi', racks"), 4);
    let said = site.run(&format!("{RUN} --cases busy --brief"));
    assert!(
        said.contains("† More than 1% of the CPU demand waits") && said.matches('†').count() == 3,
        "{said}"
    );
}

#[test]
fn mistakes_name_their_line_and_field() {
    let check = |from: &str, to: &str, expected: &str| {
        let site = site_with(&SUITE.replace(from, to), 1);
        let (_, said) = site.ends(2, RUN);
        assert!(said.contains(expected) && !site.path("out").exists(), "{said}");
    };
    check("tuning-seeds: 1", "statistics: plain", "study.yaml:6: field `statistics`");
    check("tuning-seeds: 1", "options: { rackz: 2 }", "study.yaml:6: field `options.rackz`");
    check("10%]", "ten]", "study.yaml:4: field `tolerances");
    check("question: safety", "question: safe", "study.yaml:13: field `cases.busy.question`");
    check("[0.25, 0.5, 1]", "[1, 0.5]", "study.yaml:17: field `cases.safe.factors`");
    check("${factor}", "0.5", "an option has to use `${factor}`");
}

#[test]
fn the_suite_measures_packing_and_harm_without_a_download() {
    let site = Site::new("");
    let said = site.run("benchmark --quick --seeds 1 --cases unit,gpu,daily-fixed-ratio,daily-safe --policies shape-fit,kube-1.34 --data none --out out");
    assert!(
        said.contains("tie, as expected, in the control cases: unit") && !said.contains("SKIPPED"),
        "{said}"
    );

    let of = |file: &str, case, column| numbers(&site.rows(file), &[("case", case)], column);
    let machines = of("out/scorecard.csv", "gpu", "machines");
    let unserved = of("out/safety.csv", "daily-fixed-ratio", "cpu_unserved");
    assert!(
        machines[0] < machines[1] && unserved[0] > unserved[1],
        "packing has a gain and a cost"
    );
    assert_eq!(of("out/safe-capacity.csv", "daily-safe", "censored"), [0.0; 2]);
}

#[test]
fn the_suite_ranks_generated_and_real_usage_alike_and_repeats_its_published_rows() {
    let Some(extract) = test_support::outside_trace("bitbrains-rnd") else { return };
    let site = Site { environment: vec![("CELL_TRACES_DIR", extract.join(".."))], ..Site::new("") };
    let cases = ["daily-fixed-ratio", "google-fixed-ratio", "bitbrains-fixed-ratio"];
    site.run(&format!("benchmark --cases {} --out out", cases.join(",")));

    // The two real traces agree on these groups, but not on the order within them.
    let safety = site.rows("out/safety.csv");
    for case in cases {
        let unserved =
            |policy| mean(&numbers(&safety, &[("case", case), ("policy", policy)], "cpu_unserved"));
        assert!(unserved("shape-fit-2") < unserved("kube-1.34"), "{case}");
        for packing in ["borg-hybrid", "kube-1.34-most-allocated"] {
            assert!(
                unserved(packing) > unserved("kube-1.34").max(unserved("random-fit")),
                "{packing} in {case}"
            );
        }
    }

    let published = site.read(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/scorecard/safety.csv"));
    for line in site.read("out/safety.csv").lines() {
        assert!(published.lines().any(|other| other == line), "{line} is not published");
    }
}
