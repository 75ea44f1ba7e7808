//! `compare`, `replay`, `gap` and `gpu` on the runner of studies.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::process::Command;

use experiments::output::sha256;

use crate::site::{CELL, Site};

pub(crate) const COMPARE: &str = "compare --trace cell:cell.yaml --policies borg-hybrid,random-fit,kube-default \
    --systems borg-hybrid,kube-default --trials 3 --sweep";
const REPLAY: &str = "replay --trace part:30:google-2011-4h --until 50m --warm-up 0s --start empty --seeds 2 \
    --offered-load 0.8,1 --policies borg-hybrid,random-fit --explore --schedulers 1 --auto-limits";
const GPU: &str = "gpu --trace cell:gpus.yaml --policies fgd,random-fit --seeds 2";
const GAP: &str = "gap --trace cell:cell.yaml --usage-ratio cpu=0.5,ram=0.8 --trials 2";

fn site() -> Site {
    let site = Site::new("");
    let job = |name, gpu| {
        format!(
            "  - {{ name: {name}, user: u, priority: 100, count: 9, limit: {{ cpu: 3, ram: 1GiB, gpu: {{ count: {gpu}, milli: 1000 }} }} }}\n"
        )
    };
    let machines = "machines:\n  - { name: m, count: 9, cpu: 16, ram: 64GiB, gpus: 4 }\njobs:\n";
    site.write("gpus.yaml", &format!("{machines}{}{}", job("one", 1), job("three", 3)));
    site
}

fn work(command: &str) -> bool {
    Command::new("/bin/sh")
        .args(["-c", command])
        .current_dir("/")
        .env_clear()
        .status()
        .unwrap()
        .success()
}

/// Asserts that two folders have the same files, and the same bytes in all but those with times.
pub(crate) fn assert_same_report(site: &Site, folders: [&str; 2]) {
    let [first, second] = folders.map(|folder| {
        let hash = |name: String| {
            let has_times = ["index.html", "manifest.json", "timings.csv"].contains(&&*name);
            let bytes = std::fs::read(site.path(&format!("{folder}/{name}"))).unwrap();
            (name, (!has_times).then(|| sha256(&bytes)))
        };
        site.files(folder).into_keys().map(hash).collect::<Vec<_>>()
    });
    assert_eq!(first, second);
}

#[test]
fn other_processes_give_the_bytes_of_a_local_run() {
    for line in [COMPARE, REPLAY, GPU, GAP] {
        let site = site();
        let local = site.run(&format!("{line} --json --out local"));
        let next = || site.run(&format!("{line} --out out --print-commands"));
        let rounds = std::iter::repeat_with(next).take_while(|it| !it.is_empty());
        let round_count =
            rounds.map(|it| assert!(it.lines().all(work), "{line}: {it}")).take(9).count();
        // Copies of the cell that suffice for the first row are too few for a later one, which has to find its own.
        assert_eq!(round_count, if line == COMPARE { 4 } else { 1 }, "{line}");
        assert!(site.ends(2, "gather out").1.contains("give the same command again"));
        assert_eq!(site.run(&format!("{line} --json --out out")), local, "{line}");
        assert_same_report(&site, ["local", "out"]);
    }
}

#[test]
fn finished_runs_are_kept_over_a_break_but_not_for_another_trace() {
    let site = site();
    let begin = || {
        let commands = site.run(&format!("{GAP} --out out --print-commands --bundle 1"));
        assert!(work(commands.lines().next().unwrap()));
        commands
    };
    let commands = begin();
    site.ends(2, "gpu --trace cell:cell.yaml --out out"); // fails in its runs, and leaves ours alone
    // A mark shows whether the run is read or repeated.
    let runs = "out/unfinished-runs/runs";
    let name = format!("{runs}/{}", site.files(runs).into_keys().next().unwrap());
    let marked = site.read(&name).replace(r#""accounting":"limits""#, r#""accounting":"marked""#);
    site.write(&name, &marked);
    let (said, noted) = site.ends(0, &format!("{GAP} --out out"));
    assert!(said.contains("marked") && noted.contains("the folder has 1 run"), "{said}{noted}");
    assert!(!site.path("out").join("unfinished-runs").exists());
    begin();
    site.write(&name, &marked);
    site.write("cell.yaml", &CELL.replace("count: 60", "count: 61"));
    assert!(!work(commands.lines().last().unwrap()), "a bundle is of one trace");
    assert!(!site.run(&format!("{GAP} --out out")).contains("marked"));
}

#[test]
fn commands_are_not_printed_for_runs_that_fail() {
    let site = site();
    let line = "replay --trace swf:log.swf --warm-up 9h --out out --print-commands";
    assert!(site.ends(2, line).1.contains("--warm-up 9h") && !site.path("out").exists());
    let line = "gpu --trace cell:cell.yaml --seeds 1 --out out --print-commands";
    assert!(!site.run(line).lines().any(work));
    assert!(site.ends(2, line).1.contains("has failed"));
}

#[test]
fn files_of_a_version_with_fewer_metrics_are_verified() {
    let site =
        Site::new("{ run: replay, options: { trace: 'swf:log.swf', warm-up: 0s }, seeds: 1 }");
    site.run("run study.yaml --out out");
    for name in ["out/results.csv", "out/summary.csv"] {
        let stored = site.read(name);
        let fewer: String =
            stored.split_inclusive('\n').filter(|it| !it.contains("goodput")).collect();
        assert_ne!(fewer, stored);
        let [old, new] = [&stored, &fewer].map(|it| sha256(it.as_bytes()));
        site.write(name, &fewer);
        site.write("out/manifest.json", &site.read("out/manifest.json").replace(&old, &new));
    }
    assert!(site.run("verify out").contains("all the same"));
}

#[test]
fn a_report_from_before_the_reader_named_unread_columns_is_verified() {
    let site = Site::new("");
    site.write("jobs.csv", "submit,duration,cpu,colour\n0,60,1,red\n1,60,1,blue\n");
    site.run("replay --trace jobs.csv --cluster 1:cpu=1 --seeds 1 --out out");
    let (name, note) = ("out/results.json", "unread columns: colour");
    let stored = site.read(name);
    let at = stored.find(note).unwrap();
    let (from, to) =
        (stored[..at].rfind("},").unwrap() + 1, at + stored[at..].find('}').unwrap() + 1);
    let codes = stored.find(",\n  \"note_codes\"").unwrap();
    site.write(name, &[&stored[..from], &stored[to..codes], "\n}\n"].concat());
    let [old, new] = [&stored, &site.read(name)].map(|it| sha256(it.as_bytes()));
    site.write("out/manifest.json", &site.read("out/manifest.json").replace(&old, &new));
    assert!(site.run("verify out").contains("the same"));
}
