//! No file of a study replaces an input.

use std::fs;

use crate::site::Site;

const STUDY: &str =
    "{ run: replay, options: { trace: log.swf, warm-up: 0s }, seeds: 1, figures: [] }";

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
