//! The benchmark's question about priorities, entrants with options, and thresholds.

use serde_json::Value;

use crate::benchmark::numbers;
use crate::site::Site;

const SUITE: &str = "title: Mine
version: 1
share: 1%
seeds: 5
policies: [best-fit, kube-1.34]
variants:
  capacity: [best-fit --migrate 30s]
  priorities: [best-fit --preemption kubernetes]
cases:
  full:
    question: priorities
    options: { trace: 'jobs:jobs.csv', cluster: '1:cpu=6', until: 4h }
  packed: { run: compact, options: { trace: 'cell:cell.yaml' } }
  pods: { options: { trace: 'generated:gpu,scale=0.2,seed=${seed}', until: 1h } }
";

/// After 70 minutes, `web` needs the room of the old large task or of the young small one.
fn site_with(suite: &str) -> Site {
    let site = Site::new(suite);
    site.write(
        "jobs.csv",
        "id,submit,duration,cpu,priority\nold,0,7200,4,0\nyoung,3600,3600,2,0\nweb,4200,1800,2,200\n",
    );
    site
}

const RUN: &str = "benchmark --suite study.yaml --data none --with-inputs --out out";

fn line_of<'t>(text: &'t str, entrant: &str) -> &'t str {
    text.lines()
        .find(|line| line.starts_with(&format!("│ {entrant} ")))
        .unwrap_or_else(|| panic!("{text}"))
}

#[test]
fn a_case_runs_with_restarts_and_checkpoints_and_never_preempting_cannot_win() {
    let site = site_with(SUITE);
    let said = site.run(&format!("{RUN} --cases full --brief"));

    let runs = site.rows("out/priorities.csv");
    let value = |policy, recovery, band, column| {
        numbers(
            &runs,
            &[("policy", policy), ("recovery", recovery), ("band", band), ("seed", "1")],
            column,
        )[0]
    };
    let is_close = |found: f64, expected: f64| (found - expected).abs() < 0.01;
    // Best fit evicts 4 cores after 70 minutes, of which a checkpoint saves 60. They then wait for 30 minutes.
    assert!(is_close(
        value("best-fit", "restarts", "all", "lost_work_core_hours"),
        4.0 * 70.0 / 60.0
    ));
    assert!(is_close(
        value("best-fit", "checkpoints", "free", "delay_core_hours"),
        4.0 * 40.0 / 60.0
    ));
    assert!(is_close(
        value("best-fit --preemption kubernetes", "restarts", "all", "delay_core_hours"),
        2.0 * 40.0 / 60.0
    ));
    // Without preemption, `web` waits for 50 minutes.
    let never = "shape-fit-2 --preemption never";
    assert!(is_close(
        value(never, "restarts", "production", "delay_core_hours"),
        2.0 * 50.0 / 60.0
    ));

    assert!(line_of(&said, "best-fit --preemption kubernetes").contains('★'), "{said}");
    assert!(line_of(&said, never).contains('†') && !line_of(&said, never).contains('★'), "{said}");
    assert!(said.contains(&format!("too much production delay: {never} (full).")), "{said}");
    let summary = site.rows("out/priorities-summary.csv");
    assert_eq!(numbers(&summary, &[("policy", never)], "barred"), [1.0; 2]);
    assert_eq!(numbers(&summary, &[("policy", "best-fit")], "barred"), [0.0; 2]);
    let pairs = site.read("out/pairs.csv");
    assert!(pairs.contains(&format!("delay_share,{never},best-fit,barred,restarts")), "{pairs}");
    assert_eq!(line_of(&said, "shape-fit-2 --preemption random").matches("100\u{a0}%").count(), 3);
    assert!(site.read("out/delay.svg").contains("core-hours lost"));
    site.run("verify out --threads 1");
}

#[test]
fn a_scheduler_with_the_least_delay_loses_if_it_does_not_protect_production() {
    let site = site_with(SUITE);
    // Now `web` arrives just before the others end, so evicting either costs more than its wait.
    site.write(
        "jobs.csv",
        "id,submit,duration,cpu,priority\nold,0,7200,4,0\nyoung,0,7200,2,0\nweb,6600,1800,2,200\n",
    );
    let useless = "best-fit --preemption never";
    let output = site
        .command(&format!("{RUN} --cases full --policies"))
        .arg(format!("{useless},best-fit,best-fit --queue sjf"))
        .output()
        .unwrap();
    let said = String::from_utf8(output.stdout).unwrap();

    let runs = site.rows("out/priorities.csv");
    let delay = |policy| numbers(&runs, &[("policy", policy), ("band", "all")], "delay_share")[0];
    assert!(delay(useless) < delay("best-fit") / 2.0);
    assert!(
        line_of(&said, useless).contains('†') && !line_of(&said, useless).contains('★'),
        "{said}"
    );

    assert!(said.contains("preemption alone: best-fit --queue sjf."), "{said}");

    let output = site.command("why out --json --policy").arg(useless).output().unwrap();
    let why: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(why["metric"], "delay_share.production");
}

#[test]
fn a_large_production_band_does_not_hide_that_its_arrivals_wait() {
    let site = site_with(&SUITE.replace("1:cpu=6", "1:cpu=106"));
    // Without preemption, `web` waits for 10 minutes, which is 0.17 % of the time of its band. Evicting costs far more.
    site.write(
        "jobs.csv",
        "id,submit,duration,cpu,priority\nbase,0,14400,100,200\nold,0,7200,6,0\nweb,6600,1800,4,200\n",
    );
    let said = site.run(&format!("{RUN} --cases full --brief --scores-only"));

    let never = "shape-fit-2 --preemption never";
    let runs = site.rows("out/priorities.csv");
    let delay = numbers(&runs, &[("policy", never), ("band", "production")], "delay_share")[0];
    assert!(0.001 < delay && delay < 0.005, "{delay}");
    assert!(line_of(&said, never).contains('†') && !line_of(&said, never).contains('★'), "{said}");
    assert!(said.contains(&format!("leave production tasks waiting: {never} (full).")), "{said}");
    assert!(!said.contains("too much production delay"), "{said}");

    let output = site.command("why out --json --policy").arg(never).output().unwrap();
    let why: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(why["metric"], "delay_share.production");
}

#[test]
fn why_names_the_costliest_eviction_and_what_the_winner_did() {
    let site = site_with(SUITE);
    site.run(&format!("{RUN} --cases full"));
    assert!(
        site.files("out/why")
            .keys()
            .any(|page| page.starts_with("best-fit-full-recovery-restarts"))
    );

    let why: Value = serde_json::from_str(
        &site.run("why out --policy best-fit --case recovery=restarts --json"),
    )
    .unwrap();
    let eviction = &why["evictions"][0];
    assert_eq!(
        [&eviction["victim"], &eviction["preemptor"], &eviction["band"]],
        ["old", "web/0", "free"]
    );
    assert_eq!(
        eviction["winner_did"],
        "web/0 starts at that time and evicts 1 task, which discards 0.333 core-hours"
    );
    assert_eq!([&eviction["time_s"], &why["divergence_s"]], [4200.0; 2]);
    assert!(
        why["headline"]
            .as_str()
            .unwrap()
            .starts_with("Tasks lose 4.67 core-hours of work under best-fit"),
        "{why}"
    );
}

#[test]
fn a_variant_is_compared_with_its_plain_policy_and_means_show_their_terms() {
    let site = site_with(SUITE);
    site.run(&format!("{RUN} --cases packed,pods --no-why"));

    let runs = site.rows("out/scorecard.csv");
    let variant = "best-fit --migrate 30s";
    let machines = |policy, case| numbers(&runs, &[("policy", policy), ("case", case)], "machines");
    assert_eq!([machines(variant, "pods").len(), machines(variant, "packed").len()], [5, 0]);
    assert!(site.read("out/capacity-1-variants.tex").contains("pods &"));
    assert!(site.rows("out/summary.csv").iter().all(|row| row["policy"] != variant));

    // Best fit loses the packing by far, and wins the replay.
    let terms = numbers(&site.rows("out/by-trace.csv"), &[("policy", "best-fit")], "value");
    let mean = numbers(&site.rows("out/summary.csv"), &[("policy", "best-fit")], "mean")[0];
    assert!(
        terms.len() == 2 && (terms[0] / 2.0 - mean).abs() < 1e-6 && terms[1] == 0.0,
        "{terms:?}"
    );
    assert!(site.read("out/index.html").contains("most of this mean: cell:cell.yaml in"));
}

#[test]
fn a_table_or_figure_has_the_marks_and_the_scope_of_its_own_question() {
    let site = site_with(SUITE);
    site.run(&format!("{RUN} --no-why --scores-only --seeds 2"));

    let marks = |name: &str| {
        let table = site.read(&format!("out/{name}.tex"));
        ["{*}", "\\dag"].into_iter().filter(|mark| table.contains(mark)).collect::<Vec<_>>()
    };
    assert_eq!(marks("capacity-1"), ["{*}"]);
    assert!(site.read("out/capacity-1.tex").contains("{*} One"));
    assert!(marks("capacity-1-cases").is_empty());
    assert_eq!(marks("priorities-full-restarts"), ["\\dag"]);
    assert!(site.read("out/priorities-full-restarts.tex").contains("production"));

    assert!(site.read("out/index.html").contains("2 independent traces and 1 synthetic case"));
    assert!(site.read("out/delay.svg").contains("1 independent trace and 0 synthetic cases"));
}

#[test]
fn a_difference_below_the_threshold_is_a_tie_whichever_method_a_file_names() {
    // Best fit leaves 20 of 24,020 milli-cores unserved, which is below the threshold of 0.1 %, in every sample.
    let suite = |statistics: &str| {
        format!(
            "{{ title: t, version: 1, {statistics} share: 1%, seeds: 5, policies: [best-fit, e-pvm], cases: {{
            busy: {{ question: safety, options: {{ trace: 'jobs:jobs.csv', usage: usage.csv, cluster: '2:cpu=24' }} }} }} }}"
        )
    };
    for statistics in ["", "statistics: paired,", "statistics: paired-v3,"] {
        let site = Site::new(&suite(statistics));
        site.write("jobs.csv", "id,submit,duration,cpu\na,0,3000,1\nb,0,3000,1\n");
        site.write("usage.csv", "id,time,cpu,ram\na,0,12.01,0\nb,0,12.01,0\n");
        site.run(RUN);
        let pairs = site.rows("out/pairs.csv");
        let pair = pairs
            .iter()
            .find(|row| row["measure"] == "cpu_unserved" && row["policy"] == "best-fit");
        assert_eq!(pair.unwrap()["verdict"], "tie");
        assert!(site.files("out/why").is_empty(), "{statistics}");
    }
}

#[test]
fn mistakes_name_their_line_and_field() {
    let check = |from: &str, to: &str, expected: &str| {
        let site = site_with(&SUITE.replace(from, to));
        let (_, said) = site.ends(2, RUN);
        assert!(said.contains(expected) && !site.path("out").exists(), "{said}");
    };
    check(
        ", until: 4h",
        "",
        "study.yaml:12: field `cases.full.options`: a case about priorities needs `until`",
    );
    check("until: 4h", "until: 4h, drain: true", "study.yaml:12: field `cases.full.options.drain`");
    check(
        "--migrate 30s",
        "--load 2",
        "study.yaml:7: field `variants.capacity[0]`: a policy cannot have --load",
    );
    check("[best-fit --migrate", "[e-pvm --migrate", "expected one of the suite's policies");
    check(
        "[best-fit --preemption kubernetes]",
        "[kube-1.34 --preemption never]",
        "has its own rule",
    );
}

#[test]
fn the_suite_tells_rules_apart_and_has_a_bursty_stress_test_without_a_download() {
    let site = Site::new("");
    let cases = "--cases training,google-priorities,bursty-fixed-ratio";
    site.run(&format!("benchmark --quick --seeds 1 --policies shape-fit-2,load-aware {cases} --data none --out out"));

    let runs = site.rows("out/priorities.csv");
    for case in ["training", "google-priorities"] {
        let of = |rule: &str, column| {
            let policy = format!("shape-fit-2{rule}");
            numbers(
                &runs,
                &[("case", case), ("policy", &policy), ("recovery", "restarts"), ("band", "all")],
                column,
            )[0]
        };
        let lost = |rule| of(rule, "lost_work_core_hours");
        assert!(
            lost(" --preemption kubernetes") < lost("") && lost("") < lost(" --preemption random"),
            "{case}"
        );
        assert_eq!(of(" --preemption never", "preemptions"), 0.0);
    }
    let unserved = numbers(&site.rows("out/safety.csv"), &[], "cpu_unserved");
    assert!(unserved[0] > unserved[1] && unserved[1] > 0.0, "{unserved:?}");
}
