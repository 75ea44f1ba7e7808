//! The study files, suite names and output folders of release 0.6 and earlier.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use experiments::output::sha256;
use serde_json::Value;

use crate::site::Site;

/// Jobs arrive for 1,000 s. The last two run for another 1,900 s, so averages depend on where they end.
const JOBS: &str = "submit,duration,cpu\n0,100,1\n1000,950,4\n1000,950,4\n";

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
fn a_folder_of_0_6_keeps_the_settings_that_its_study_does_not_state() {
    let study = |options: &str| {
        format!(
            "run: replay\noptions: {{ trace: jobs.csv, cluster: '1:cpu=4', start-delay: '${{racks}}s', {options} }}
vary: {{ racks: [1] }}\nseeds: 1\nmetrics: [cpu_allocation]\n"
        )
    };
    let mut all_results = Vec::new();
    for (version, end) in [("", "end"), ("version: 1\n", "end"), ("version: 2\n", "arrivals")] {
        let site = Site::new(&study(&format!(
            "policy: borg-hybrid, pass-every: 1s, average-until: {end}, racks: '${{racks}}'"
        )));
        site.write("jobs.csv", JOBS);
        site.run("run study.yaml --out out");
        let results = site.read("out/results.csv");
        make_old(&site, |plan| {
            let planned = &mut plan["studies"][0];
            planned["text"] = (study("") + version).into();
            let mut arguments =
                vec!["--cluster=1:cpu=4", "--racks=1", "--start-delay=1s", "--trace=jobs.csv"];
            if end == "arrivals" {
                planned["study"]["version"] = 2.into();
                arguments.extend(["--queue=fifo", "--average-until=arrivals"]);
            }
            let request = planned["requests"][0].as_object_mut().unwrap();
            request.retain(|key, _| key != "edition" && key != "settings");
            request.insert("arguments".to_owned(), arguments.into());
        });

        site.run("gather out");
        site.run("verify out");
        // The second time, the folder has a plan of today.
        for is_first in [true, false] {
            let (said, notes) = site.ends(0, "run out/study.yaml --out out");
            for kept in ["keeps the defaults of release 0.6", "keeps `racks: \"${racks}\"`"] {
                assert!(notes.contains(kept), "{notes}");
            }
            assert!(is_first || said.contains("1 of them done before"), "{said}");
            assert_eq!(site.read("out/results.csv"), results);
        }
        all_results.push(results);
    }
    assert_ne!(all_results[0], all_results[2]);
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
