//! No file of a report, a figure or a study replaces an input.

use std::fs;

use crate::site::Site;

const STUDY: &str =
    "{ run: replay, options: { trace: log.swf, warm-up: 0s }, seeds: 1, figures: [] }";

/// Checks that a command is refused, and that neither the input nor any other file in its folder changes.
#[track_caller]
fn refuses(site: &Site, line: &str, input: &str) {
    let folder = input.rsplit_once('/').map_or("", |(folder, _)| folder);
    let (files, text) = (site.files(folder), site.read(input));
    let (_, complaint) = site.ends(2, line);
    assert!(complaint.contains(&format!("would replace the input `{input}`")), "{complaint}");
    assert_eq!((site.files(folder), site.read(input)), (files, text));
}

#[test]
fn a_report_does_not_replace_a_trace_in_its_folder() {
    let site = Site::new("");
    site.run("replay --trace log.swf --warm-up 0s --policies best-fit --seeds 1 --out out");
    // A report of replays has no such file, but removes the files of any earlier report.
    fs::copy(site.path("log.swf"), site.path("out/free.csv")).unwrap();
    refuses(
        &site,
        "replay --trace out/free.csv --warm-up 0s --policies best-fit --seeds 1 --out out",
        "out/free.csv",
    );
}

#[test]
fn the_data_of_a_figure_does_not_replace_the_trace() {
    let site = Site::new("");
    site.write("jobs.csv", "id,submit,duration,cpu,ram\na,0,1h,1,1Gi\n");
    site.write("nodes.csv", "name,cpu,ram\nm,4,8Gi\n");
    let line = "gap --trace jobs:nodes.csv,jobs.csv --at peak --usage-ratio cpu=0.5,ram=0.5 --figure jobs.svg";
    refuses(&site, line, "jobs.csv");
}

#[test]
fn a_study_updates_its_own_files_but_no_other_input() {
    let site = Site::new(STUDY);
    site.run("run study.yaml --out out");
    site.write("out/study.yaml", &STUDY.replace("seeds: 1", "seeds: 2"));
    site.run("run out/study.yaml --out out");
    assert!(site.rows("out/results.csv").iter().any(|row| row["seed"] == "2"));

    fs::copy(site.path("log.swf"), site.path("out/mine.csv")).unwrap();
    let figure = "vary: { policy: [best-fit, e-pvm] }, figures: [{ name: mine, x: policy, metric: wait_s.mean }]";
    site.write(
        "study.yaml",
        &STUDY.replace("log.swf", "out/mine.csv").replace("figures: []", figure),
    );
    let (_, complaint) = site.ends(2, "run study.yaml --out out");
    assert!(complaint.contains("would replace the input `out/mine.csv`"), "{complaint}");
    assert_eq!(site.read("out/mine.csv"), site.read("log.swf"));
}
