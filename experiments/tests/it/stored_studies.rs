//! The study files, suite names and output folders of release 0.6 and earlier.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use experiments::output::sha256;
use serde_json::Value;

use crate::site::Site;

/// Jobs arrive for 100 s. The last two run for another 1,900 s, so averages depend on where they end.
const JOBS: &str = "submit,duration,cpu\n0,100,1\n100,950,4\n100,950,4\n";

/// Gives the folder `out` a plan of schema version 1.
fn make_old(site: &Site, change: impl FnOnce(&mut Value)) {
    let text = site.read("out/plan.json");
    let mut plan: Value = serde_json::from_str(&text).unwrap();
    plan["schema_version"] = 1.into();
    change(&mut plan);
    let old = plan.to_string();
    site.write("out/plan.json", &old);
    let manifest = site.read("out/manifest.json");
    site.write(
        "out/manifest.json",
        &manifest.replace(&sha256(text.as_bytes()), &sha256(old.as_bytes())),
    );
}

#[test]
fn a_folder_of_version_1_keeps_the_settings_that_its_study_does_not_state() {
    let study = |options: &str| {
        format!(
            "run: replay\noptions: {{ trace: jobs.csv, cluster: '1:cpu=4', start-delay: '${{racks}}s', {options} }}
vary: {{ racks: [1] }}\nseeds: 1\nmetrics: [cpu_allocation]\n"
        )
    };
    for version in ["", "version: 1\n"] {
        let site = Site::new(&study("queue: policy, average-until: end, racks: '${racks}'"));
        site.write("jobs.csv", JOBS);
        site.run("run study.yaml --out out");
        let results = site.read("out/results.csv");
        make_old(&site, |plan| plan["studies"][0]["text"] = (study("") + version).into());

        site.run("gather out");
        site.run("verify out");
        // The second time, the folder has a plan of today.
        for _ in 0..2 {
            let (said, notes) = site.ends(0, "run out/study.yaml --out out");
            let kept = "keeps `queue: policy` and `average-until: end` and `racks: \"${racks}\"`";
            assert!(
                notes.contains(kept) && said.contains("1 of them done before"),
                "{notes}{said}"
            );
            assert_eq!(site.read("out/results.csv"), results);
        }

        site.write("out/study.yaml", &(study("") + "version: 2\n"));
        site.run("run out/study.yaml --out out");
        assert_ne!(site.read("out/results.csv"), results);
    }
}

#[test]
fn a_benchmark_of_the_first_method_gets_todays_tables() {
    let site = Site::new(
        "{ title: t, version: 1, share: 1%, seeds: 2, policies: [best-fit, e-pvm], cases: {
        packed: { run: compact, options: { trace: 'cell:cell.yaml' } } } }",
    );
    site.run("benchmark --suite study.yaml --out out");
    let tables = || ["out/scorecard.csv", "out/summary.csv"].map(|name| site.read(name));
    let of_today = tables();
    make_old(&site, |plan| {
        plan["benchmark"].as_object_mut().unwrap().remove("method");
        plan["benchmark"]["cases"][0].as_object_mut().unwrap().remove("role");
    });

    site.run("gather out");
    assert_eq!(tables(), of_today);
}

#[test]
fn v3_names_the_built_in_suite_and_the_earlier_suites_are_gone() {
    let site = Site::new("");
    let line = "benchmark --quick --cases unit --seeds 1 --dry-run --out out";
    assert_eq!(site.run(&format!("{line} --suite v3")), site.run(line));
    assert!(site.ends(2, &format!("{line} --suite v1")).1.contains("suite v1 is gone"));
}
