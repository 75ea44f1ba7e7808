//! Studies on this machine: their results, resuming, failures, figures and verification.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use std::process::{Command, Stdio};

use crate::site::{Row, Site, wait_until};

const COMPACT: &str = "
run: compact
options: { trace: 'cell:cell.yaml', trials: 1 }
vary:
  policy: [borg-hybrid, random-fit]
  pending-allowance: [0, 0.1]
seeds: 4
";

fn number(row: &Row, column: &str) -> f64 {
    row[column].parse().unwrap()
}

fn having<'r>(rows: &'r [Row], wanted: &[(&str, &str)]) -> Vec<&'r Row> {
    rows.iter().filter(|row| wanted.iter().all(|(column, value)| row[*column] == *value)).collect()
}

#[test]
fn the_example_of_the_manual_gives_the_numbers_of_single_replays() {
    let manual = include_str!("../../../docs/studies.md");
    let study = manual.split("```yaml\n").nth(1).unwrap().split("```").next().unwrap();
    // Without a choice of metrics, the results have all of them.
    let site = Site::new(&study.replace("metrics: [cpu_waiting]", ""));
    assert!(site.run("run study.yaml --out out").contains("30 runs, 0 of them done before"));
    assert!(site.read("out/results.csv").starts_with("policy,offered-load,seed,metric,value\n"));
    let line = "--trace=part:100,seed=2:google-2011-4h --queue=fifo --start=empty --accounting=limits --policy=random-fit --offered-load=0.95 --seed=2";
    let matches = fauxmaster::measure::Command::Replay.parser().get_matches_from(line.split(' '));
    let config: fauxmaster::run::RunConfig =
        clap::FromArgMatches::from_arg_matches(&matches).unwrap();
    let run = config.resolve().unwrap();
    let mut work = run.read().unwrap();
    let options = run.prepare(&mut work, run.options(None).unwrap()).unwrap();
    let alone =
        work.replay(&options, &mut (), false, None).unwrap().metrics.value("cpu_waiting").unwrap();
    let rows = site.rows("out/results.csv");
    let wanted = [
        ("policy", "random-fit"),
        ("offered-load", "0.95"),
        ("seed", "2"),
        ("metric", "cpu_waiting"),
    ];
    assert!(alone > 0.0);
    assert_eq!(number(having(&rows, &wanted)[0], "value"), alone);
    for row in &rows {
        fauxmaster::measure::quantity(fauxmaster::measure::Command::Replay, &row["metric"])
            .unwrap();
    }
    for name in
        ["cpu_waiting.svg", "cpu_waiting.csv", "differences.tex", "index.html", "manifest.json"]
    {
        assert!(site.files("out").contains_key(name), "{name}");
    }
}

#[test]
fn differences_are_paired_by_seed_and_the_same_on_any_number_of_threads() {
    let site = Site::new(COMPACT);
    site.run("run study.yaml --out one --threads 1");
    site.run("run study.yaml --out two --threads 2");
    for name in ["results.csv", "summary.csv", "differences.csv", "machines.svg", "summary.tex"] {
        assert_eq!(site.read(&format!("one/{name}")), site.read(&format!("two/{name}")));
    }
    let (rows, differences) = (site.rows("one/results.csv"), site.rows("one/differences.csv"));
    let of = |policy| [("policy", policy), ("pending-allowance", "0"), ("metric", "machines")];
    let pairs = having(&rows, &of("random-fit")).into_iter().zip(having(&rows, &of("borg-hybrid")));
    let paired: Vec<f64> =
        pairs.map(|(own, base)| number(own, "value") - number(base, "value")).collect();
    let (expected, found) =
        (fauxmaster::stats::difference_of(&paired), having(&differences, &of("random-fit"))[0]);
    assert!(paired.iter().any(|&difference| difference != paired[0]));
    assert!((number(found, "low") - expected.interval.unwrap().low).abs() < 1e-6, "{found:?}");
    assert_eq!(
        [&found["baseline"], &found["seeds"], &found["covers"]],
        ["borg-hybrid", "4", "ties and machines"]
    );
    assert!(having(&differences, &[("policy", "borg-hybrid")]).is_empty());
}

#[test]
fn nothing_is_repeated_after_a_kill_or_for_more_seeds_but_all_for_another_trace() {
    let site = Site::new(&COMPACT.replace("seeds: 4", "seeds: 100"));
    let mut running =
        site.command("run study.yaml --out out --threads 1").stdout(Stdio::null()).spawn().unwrap();
    wait_until("a run is done", || !site.files("out/runs").is_empty());
    running.kill().unwrap();
    running.wait().unwrap();
    let before = site.files("out/runs");
    let said = site.run("run study.yaml --out out");
    assert!(said.contains(&format!("400 runs, {} of them done before", before.len())), "{said}");
    let after = site.files("out/runs");
    assert!(before.iter().all(|(id, inode)| after[id] == *inode));
    // A default that is spelled out names the same runs.
    site.write(
        "study.yaml",
        &COMPACT.replace("seeds: 4", "seeds: 101").replace("trials: 1", "trials: 1, queue: fifo"),
    );
    assert!(
        site.run("run study.yaml --out out --dry-run").ends_with("404 runs: 400 done, 4 to do\n")
    );
    fs::write(site.path("out/runs").join(after.keys().next().unwrap()), "cut short").unwrap();
    assert!(site.run("run study.yaml --out out").contains("404 runs, 399 of them"));
    site.write("cell.yaml", &crate::site::CELL.replace("count: 60", "count: 61"));
    assert!(site.run("run study.yaml --out out --dry-run").ends_with("0 done, 404 to do\n"));
    site.run("run study.yaml --out new --dry-run");
    assert!(!site.path("new").exists());
}

#[test]
fn quantiles_are_compared_with_each_other_under_the_first_baseline_that_is_run() {
    let site = Site::new(
        "run: compact
options: { trace: 'cell:cell.yaml', trials: 1 }
vary: { policy: [best-fit, random-fit], transform: [cells=2, none] }
exclude: [{ policy: best-fit }]
seeds: 7
metrics: [machines]
figures:
  - { name: own, kind: bars, x: transform, metric: machines, statistic: p90 }
  - { name: change, kind: bars, x: transform, metric: machines, statistic: p90, compare: percent }",
    );
    site.run("run study.yaml --out out");
    let own = site.rows("out/own.csv");
    let change = number(&site.rows("out/change.csv")[0], "y");
    assert!((change - 100.0 * (number(&own[1], "y") / number(&own[0], "y") - 1.0)).abs() < 1e-6);
    let difference = &site.rows("out/differences.csv")[0];
    assert!(difference["baseline"] == "cells=2" && difference["covers"].contains("the split"));
}

#[test]
fn a_percentage_of_nothing_is_not_shown() {
    let site = Site::new(
        "run: pack
options: { trace: 'cell:cell.yaml', policy: borg-hybrid }
vary: { machines: [24, 4] }
seeds: 2
tables: [{ name: change, metric: pending_count, compare: percent }]",
    );
    let said = site.run("run study.yaml --out out");
    assert!(said.contains('–') && said.contains("Excludes 2 undefined values"), "{said}");
}

#[test]
fn a_trace_is_read_once() {
    // Standard input cannot be read a second time.
    let site = Site::new(&COMPACT.replace("cell:cell.yaml", "cell:-"));
    let cell = fs::File::open(site.path("cell.yaml")).unwrap();
    assert!(
        site.command("run study.yaml --out out").stdin(cell).output().unwrap().status.success()
    );
    assert_eq!(site.files("out/runs").len(), 16);
}

#[test]
fn levels_pair_options_fill_placeholders_and_can_be_excluded() {
    let site = Site::new(
        "run: pack
options: { trace: 'cell:cell.yaml', machines: '${tens}0' }
vary:
  system:
    Borg: { policy: borg-hybrid, accounting: reclaimed, usage_ratio: { cpu: 0.5, ram: 0.5 } }
    '=K8s <&>, 100%': { policy: kube-default }
  tens: [1, 2]
exclude: [{ system: Borg, tens: 2 }]
baseline: { system: '=K8s <&>, 100%' }
metrics: [machine_count, pending_count]
seeds: [7]",
    );
    site.run("run study.yaml --out out");
    let expected = "system,tens,seed,metric,value\nBorg,1,7,machine_count,10\n";
    assert!(
        site.read("out/results.csv").starts_with(expected)
            && site.rows("out/results.csv").len() == 6
    );
    assert!(site.read("out/results.csv").contains("\n\"'=K8s <&>, 100%\",2,7,machine_count,20\n"));
    let differences = site.rows("out/differences.csv");
    assert!(
        differences.len() == 2
            && number(&differences[1], "mean") < 0.0
            && differences[1]["low"].is_empty()
    );
    assert!(
        !site.read("out/index.html").contains("<&>")
            && site.read("out/summary.tex").contains(r"\&$>$, 100\%")
    );
}

#[test]
fn resamples_draw_jobs_and_their_intervals_say_so() {
    let replay = "run: replay\noptions: { trace: 'swf:log.swf', warm-up: 0s, drain: true }\nmetrics: [wait_s.mean]";
    let pack = "run: pack\noptions: { trace: 'cell:cell.yaml' }\nmetrics: [task_count]";
    for study in [replay, pack] {
        let site = Site::new(study);
        site.run("run study.yaml --out out");
        let fixed = &site.rows("out/summary.csv")[0];
        assert_eq!((&fixed["low"], &*fixed["covers"]), (&fixed["high"], "ties and machines"));
        site.write("study.yaml", &format!("{study}\nresample: true"));
        assert!(
            site.run("run study.yaml --out out")
                .contains("Seeds vary the jobs (bootstrap resamples), tie-breaking")
        );
        let drawn = &site.rows("out/summary.csv")[0];
        assert!(
            number(drawn, "low") < number(drawn, "high")
                && drawn["covers"].starts_with("jobs (bootstrap")
        );
    }
}

#[test]
fn a_failed_run_is_named_the_others_go_on_and_nothing_is_drawn_without_it() {
    let study = "run: compact
options: { trace: 'cell:cell.yaml', trials: 1, clone: 1 }
vary: { transform: [none, segregate] }
seeds: 2
figures:
  - { name: all, kind: bars, x: transform, metric: machines }
  - { name: plain, kind: cdf, metric: machines, only: { transform: none } }";
    let site = Site::new(study);
    let job = "{ name: web, user: ann, priority: 200, count: 6, limit: { cpu: 1.1, ram: 1GiB } }";
    site.write(
        "cell.yaml",
        &format!("machines: [{{ name: m, count: 2, cpu: 4, ram: 8GiB }}]\njobs: [{job}]"),
    );
    site.run("run study.yaml --out out");
    assert!(site.files("out").contains_key("all.svg"));
    // Rounded to 2 cores, the workload needs a second copy of the cell.
    site.write("study.yaml", &study.replace("segregate", "buckets=lower"));
    let (said, complained) = site.ends(1, "run study.yaml --out out");
    assert!(
        complained.contains("FAILED transform=buckets=lower seed=2: more than 0.2% of a resource"),
        "{complained}"
    );
    assert!(
        said.contains("2 MISSING")
            && site.read("out/index.html").contains("<b>all</b> was not created")
    );
    let files = site.files("out");
    assert!(
        files.contains_key("plain.svg")
            && !files.keys().any(|name| name.starts_with("all") || name == "summary.tex")
    );
    assert_eq!(having(&site.rows("out/results.csv"), &[("metric", "failed")]).len(), 2);
    assert!(site.ends(2, "verify out").1.contains("lacks 2 runs"));
}

#[test]
fn every_kind_of_figure_draws_the_results() {
    let site = Site::new(&format!(
        "{COMPACT}figures:
  - {{ name: lines, x: pending-allowance, metric: machines, series: policy, log: y }}
  - {{ name: bars, kind: bars, x: policy, metric: machines, compare: percent, panels: pending-allowance }}
  - {{ name: scatter, kind: scatter, metric: [lower_bound, machines] }}
  - {{ name: heat, kind: heatmap, x: pending-allowance, y: policy, metric: machines }}
  - {{ name: cdf, kind: cdf, metric: machines, only: {{ policy: random-fit, pending-allowance: 0.0 }} }}
tables: [{{ name: table, metric: machines, columns: policy }}]"
    ));
    site.run("run study.yaml --out out");
    let wanted = [("policy", "random-fit"), ("pending-allowance", "0"), ("metric", "machines")];
    let summary = having(&site.rows("out/summary.csv"), &wanted)[0].clone();
    let line =
        having(&site.rows("out/lines.csv"), &[("series", "random-fit"), ("x", "0")])[0].clone();
    assert_eq!([&line["y"], &line["y_low"]], [&summary["mean"], &summary["low"]]);
    assert_eq!(
        having(&site.rows("out/heat.csv"), &[("x", "0"), ("y", "random-fit")])[0]["value"],
        summary["mean"]
    );
    assert_eq!(
        ["bars", "scatter", "cdf"].map(|it| site.rows(&format!("out/{it}.csv")).len()),
        [2, 16, 5]
    );
    assert!(site.read("out/lines.svg").contains("confidence interval. Seeds vary tie-"));
    assert!(
        site.read("out/table.tex").contains("& borg-hybrid & random-fit \\\\\n\\midrule\n0 & ")
    );
    assert_eq!(site.files("out").contains_key("heat-wide.pdf"), experiments::HAS_PDF);
}

#[test]
fn verify_repeats_all_runs_or_a_sample_without_the_stored_ones() {
    let site = Site::new(COMPACT);
    site.run("run study.yaml --out out");
    fs::remove_dir_all(site.path("out/runs")).unwrap();
    assert!(site.run("verify out").contains("all the same"));
    assert_eq!(
        site.run("verify out --sample 3").lines().filter(|it| it.starts_with("run ")).count(),
        3
    );
    // A number that is changed together with its hash is found only by running.
    let stored = site.read("out/results.csv");
    let forged = stored.replace(",task_count,110\n", ",task_count,111\n");
    let [old, new] = [&stored, &forged].map(|it| experiments::output::sha256(it.as_bytes()));
    site.write("out/results.csv", &forged);
    assert!(site.ends(1, "verify out --sample 1").0.contains("CHANGED"));
    site.write("out/manifest.json", &site.read("out/manifest.json").replace(&old, &new));
    assert!(site.ends(1, "verify out --sample 1").0.contains("DIFFERS"));
    assert!(
        site.ends(1, "verify out")
            .0
            .contains("run policy=random-fit pending-allowance=0.1 seed=4 DIFFERS")
    );
    site.write("cell.yaml", &crate::site::CELL.replace("count: 60", "count: 61"));
    assert!(site.ends(2, "verify out").1.contains("has changed"));
}

#[test]
fn printed_commands_run_anywhere_and_gather_to_the_bytes_of_a_local_run() {
    let site = Site::new(COMPACT);
    site.run("run study.yaml --out local");
    let printed = site.run("run study.yaml --out out --print-commands --bundle 5");
    let commands: Vec<&str> = printed.lines().collect();
    assert_eq!(commands.len(), 4);
    let run = |line: &&str| {
        assert!(
            Command::new("/bin/sh")
                .args(["-c", line])
                .current_dir("/")
                .env_clear()
                .status()
                .unwrap()
                .success()
        )
    };
    commands[..3].iter().for_each(run);
    assert!(site.ends(1, "gather out").0.contains("1 MISSING"));
    commands.iter().for_each(run);
    site.run("gather out");
    assert_eq!(site.read("out/results.csv"), site.read("local/results.csv"));
    assert_eq!(site.run("run study.yaml --out out --print-commands"), "");
}

#[test]
fn the_schema_in_the_repository_is_the_programs() {
    let schema = Site::new("").run("schema");
    assert!(
        schema == include_str!("../../study.schema.json"),
        "run: experiments schema > experiments/study.schema.json"
    );
}

#[test]
fn the_example_studies_pass_their_checks() {
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let site = Site::new("");
    let mut count = 0;
    for entry in std::fs::read_dir(root.join("examples")).unwrap() {
        let path = entry.unwrap().path();
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        if text.contains("\nvary:") {
            let quick = if text.contains("\nquick:") { "--quick" } else { "" };
            let mut command = site.command(&format!("run --dry-run {quick} --out"));
            let output =
                command.arg(site.path("out")).arg(&path).current_dir(&root).output().unwrap();
            assert!(
                output.status.success(),
                "{path:?}: {}",
                String::from_utf8_lossy(&output.stderr)
            );
            count += 1;
        }
    }
    assert!(count >= 5, "only {count} studies were found");
}

#[test]
fn the_example_compares_queue_disciplines() {
    let log = concat!("swf:", env!("CARGO_MANIFEST_DIR"), "/../");
    let site = Site::new(&include_str!("../../../examples/disciplines.yaml").replace("swf:", log));
    site.run("run study.yaml --out out");
    let rows = site.rows("out/results.csv");
    let of =
        |queue, metric| number(having(&rows, &[("queue", queue), ("metric", metric)])[0], "value");
    assert!(of("easy", "wait_s.mean") < of("fcfs", "wait_s.mean"));
    let bars = site.rows("out/waits-by-width.csv");
    let wide = |queue| number(having(&bars, &[("y", queue), ("series", "100 to 999")])[0], "x");
    assert!(wide("easy") < wide("fifo"));
    assert!(site.read("out/gantt.csv").lines().count() > 6 * 60);
    assert!(site.files("out").contains_key("slowdowns.svg"));
}

#[test]
fn runs_of_the_real_kube_scheduler_are_verified_by_their_records_without_it() {
    let Some(binary) = test_support::kube_scheduler() else { return };
    let site = Site::new(
        "{run: pack, options: {trace: 'part:20:google-2011-t0'}, vary: {policy: [kube-1.34, 'kube-binary:real']}, seeds: 2}",
    );
    std::os::unix::fs::symlink(binary, site.path("real")).unwrap();
    site.run("run study.yaml --out out");
    assert!(site.run("run study.yaml --out out").contains("4 of them done before"));
    fs::remove_file(site.path("real")).unwrap();
    site.run("verify out");
    assert!(site.ends(2, "run study.yaml --out out").1.contains("no program"));
    fs::remove_dir_all(site.path("out/runs")).unwrap();
    assert!(site.ends(1, "verify out").1.contains("recorded decisions"));
}

/// Makes a folder with two jobs of 100 s, each of which is a gang of two tasks.
fn with_jobs(fields: &str) -> Site {
    let site = Site::new(&format!("run: replay\nseeds: 1\nmetrics: [makespan_s]\n{fields}"));
    site.write("gangs.csv", "submit,duration,cpu,tasks,gang\n0,100,2,2,true\n0,100,2,2,true\n");
    site
}

/// Runs the study, and returns its makespans.
fn makespans(site: &Site) -> Vec<String> {
    site.run("run study.yaml --out out");
    site.rows("out/results.csv").iter().map(|row| row["value"].clone()).collect()
}

#[test]
fn a_variable_with_the_name_of_an_option_sets_it_only_if_the_study_says_so() {
    let site = |racks: &str| {
        with_jobs(&format!(
            "options: {{ trace: gangs.csv, cluster: '4:cpu=2', gang-rack: required, start-delay: '${{racks}}s', {racks} }}
vary: {{ racks: [1, 3] }}"
        ))
    };
    for unclear in ["", "racks: 2"] {
        let (_, complained) = site(unclear).ends(2, "run study.yaml --out out");
        let edits = "write `racks: \"${racks}\"` to set the option too, or `racks: null`";
        assert!(
            complained.contains("field `vary.racks`") && complained.contains(edits),
            "{complained}"
        );
    }
    assert_eq!(makespans(&site("racks: '${racks}'")), ["101", "206"]);

    let (_, complained) = site("racks: null").ends(2, "run study.yaml --out out");
    assert!(complained.contains("whose machines name their racks"), "{complained}");
}

#[test]
fn a_caption_shows_the_level_of_a_variable_with_the_name_of_an_option() {
    let site = with_jobs(
        "options: { trace: gangs.csv, cluster: '${usage}:cpu=2', usage: null }
vary: { usage: [2, 4] }
tables: [{ name: times, metric: makespan_s, caption: 'At ${usage}.' }]",
    );
    assert_eq!(makespans(&site), ["200", "100"]);
    assert!(site.read("out/index.html").contains("At 2, 4."));
}
