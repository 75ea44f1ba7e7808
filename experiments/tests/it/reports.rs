//! What holds for every kind of report: its page has the one layout, and the one verification checks its folder.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use std::path::Path;

use experiments::output::sha256;
use serde_json::Value;

use crate::site::Site;

/// A cell whose file name is markup, which pages have to escape.
const CELL_FILE: &str = "<u>.yaml";

const CELL: &str = "
machines: [{ name: m, count: 4, cpu: 16, ram: 64GiB, gpus: 2 }]
jobs:
  - { name: a, user: u, priority: 100, count: 4, limit: { cpu: 3, ram: 1GiB, gpu: { count: 1, milli: 1000 } } }
";

const STUDY: &str = "title: <u>Mine
run: compact
options: { trace: 'cell:<u>.yaml', trials: 1 }
vary: { policy: [best-fit, e-pvm] }
labels: { e-pvm: <u>pvm }
seeds: 2
figures: [{ name: machines, kind: bars, x: policy, metric: machines, caption: <u>caption }]
";

const SUITE: &str = "title: <u>Mine
version: 1
share: 1%
seeds: 2
policies: [best-fit, e-pvm]
cases: { packed: { about: <u>about, run: compact, options: { trace: 'cell:<u>.yaml' } } }
";

/// Writes a report with a command, and checks its page and its verification. `data_file` is one of its CSV files.
#[track_caller]
fn check(command: &str, data_file: &str) {
    let site = Site::new(STUDY);
    site.write(CELL_FILE, CELL);
    site.write("<u>.swf", &site.read("log.swf"));
    site.write("suite.yaml", SUITE);
    site.write("paired.yaml", &format!("{SUITE}statistics: paired\n"));
    site.run(&format!("{command} --out out"));
    check_page(&site);
    check_verification(&site, data_file);
}

fn check_page(site: &Site) {
    let page = site.read("out/index.html").replace("&#x2f;", "/");
    assert!(page.starts_with("<!DOCTYPE html>") && page.ends_with("</html>\n"));
    for part in
        ["<h1>", "<h2>Reproduce this report</h2>", "experiments verify out</pre>", "<footer>"]
    {
        assert_eq!(page.matches(part).count(), 1, "{part}");
    }
    assert!(page.contains("&lt;u&gt;") && !page.contains("<u>"), "the user's text is escaped");
    assert!(!page.contains("&amp;lt;") && !page.contains("&lt;a "), "no text is escaped twice");
    for loader in ["src=", "@import", "<link", "<script"] {
        assert!(!page.contains(loader), "{loader}");
    }
    for link in page.split(" href=\"").skip(1) {
        let (target, _) = link.split_once('"').unwrap();
        let exists = match target.strip_prefix('#') {
            Some(anchor) => page.contains(&format!("id=\"{anchor}\"")),
            None => site.path("out").join(target).is_file(),
        };
        assert!(exists, "the link to {target} leads nowhere");
    }
}

fn check_verification(site: &Site, data_file: &str) {
    assert!(site.run("verify out").ends_with(" files, all the same\n"));
    let fails_as = |finding: &str| {
        let (said, _) = site.ends(1, "verify out");
        let line = said.lines().find(|line| line.starts_with(data_file)).unwrap();
        assert!(line.contains(finding), "{said}");
    };

    let path = format!("out/{data_file}");
    let stored = site.read(&path);
    let last_digit = stored.rfind(|character: char| character.is_ascii_digit()).unwrap();
    let mut changed = stored.clone();
    changed.insert(last_digit, '7');
    site.write(&path, &changed);
    fails_as("CHANGED");

    // With a matching hash in the manifest, only the new run reveals the change.
    replace_hash(site, &stored, &changed);
    fails_as("DIFFERS");

    fs::remove_file(site.path(&path)).unwrap();
    fails_as("MISSING");
}

/// Makes the manifest list the hash of `changed` in place of the hash of `stored`.
fn replace_hash(site: &Site, stored: &str, changed: &str) {
    let manifest = site.read("out/manifest.json");
    let forged = manifest.replace(&sha256(stored.as_bytes()), &sha256(changed.as_bytes()));
    site.write("out/manifest.json", &forged);
}

/// Writes a report with a command, and rewords each of the `sentences`, which are JSON pointers into its results.
/// The verification still has to notice another number, and another code under each of the `code_keys`.
#[track_caller]
fn check_rewording(command: &str, sentences: &[&str], code_keys: &[&str]) {
    let site = Site::new(STUDY);
    site.write(CELL_FILE, CELL);
    site.write("jobs.csv", "id,submit,duration,cpu\na,0,1000,4\nb,10,900,4\nc,20,10,4\n");
    site.run(&format!("{command} --out out"));
    let stored = site.read("out/results.json");
    let results: Value = serde_json::from_str(&stored).unwrap();
    let mut reworded = stored.clone();
    for pointer in sentences {
        let sentence = results.pointer(pointer).unwrap().to_string();
        assert!(sentence.starts_with('"') && reworded.contains(&sentence), "{pointer}");
        reworded = reworded.replace(&sentence, "\"In other words.\"");
    }

    site.write("out/results.json", &reworded);
    assert!(site.ends(1, "verify out").0.contains("CHANGED"));
    replace_hash(&site, &stored, &reworded);
    assert!(site.run("verify out").ends_with(" files, all the same\n"));

    let miscounted = reworded.replace("\"machine_count\": ", "\"machine_count\": 1");
    let miscoded = code_keys
        .iter()
        .map(|key| reworded.replace(&format!("\"{key}\": \""), &format!("\"{key}\": \"other_")));
    for changed in miscoded.chain([miscounted]) {
        site.write("out/results.json", &changed);
        replace_hash(&site, &reworded, &changed);
        assert!(site.ends(1, "verify out").0.contains("DIFFERS"));
        replace_hash(&site, &changed, &reworded);
    }
}

#[test]
fn a_comparison_is_verified_whatever_the_words_of_its_answers() {
    check_rewording(
        "compare --trace cell:<u>.yaml --policies borg-hybrid,kube-default --trials 2",
        &["/answers/0/sentence", "/answers/1/sentence", "/answers/0/rows/1/verdict"],
        &[],
    );
}

#[test]
fn a_replay_report_is_verified_whatever_the_words_of_its_verdicts_and_warnings() {
    check_rewording(
        "replay --trace jobs.csv --cluster 1:cpu=4 --queue fcfs,sjf --seeds 0",
        &[
            "/conclusions/0/verdict",
            "/conclusions/0/evidence/0",
            "/loads/0/verdict",
            "/loads/0/trust",
            "/rows/0/warnings/0",
            "/trace/doctor/0/note",
        ],
        &["code", "kind"],
    );
}

#[test]
fn the_codes_of_notes_are_verified_if_the_report_has_them() {
    for command in [
        "replay --trace jobs.csv --cluster 2:cpu=4 --policies best-fit --seeds 0",
        "compare --trace openb:nodes.csv,pods.csv --policies best-fit,e-pvm --trials 2",
        "gpu --trace openb:nodes.csv,pods.csv --policies best-fit --seeds 1",
    ] {
        let site = Site::new(STUDY);
        site.write("jobs.csv", "id,submit,duration,cpu,colour\na,0,60,1,red\n");
        site.write("nodes.csv", "sn,cpu_milli,memory_mib,gpu,model,colour\nm,8000,8192,2,T4,red\nn,8000,8192,2,T4,red\n");
        site.write("pods.csv", "name,cpu_milli,memory_mib,num_gpu,gpu_milli\np,1000,1024,1,1000\n");
        site.run(&format!("{command} --out out"));
        let stored = site.read("out/results.json");
        let verify = |status, changed: &str| {
            assert_ne!(changed, stored);
            site.write("out/results.json", changed);
            replace_hash(&site, &stored, changed);
            let (said, _) = site.ends(status, "verify out");
            replace_hash(&site, changed, &stored);
            said
        };

        // Both notes have the same kind and count.
        let miscoded = stored.replace("\"unread_columns\"", "\"row_of_units\"");
        assert!(verify(1, &miscoded).contains("DIFFERS"));
        let (released, _) = stored.split_once(",\n  \"note_codes\"").unwrap();
        assert!(verify(0, &format!("{released}\n}}\n")).ends_with(" files, all the same\n"));
    }
}

/// Empties the first list under a key, and leaves the other bytes of the JSON as they are.
fn with_empty_list(json: &str, key: &str) -> String {
    let (before, list) = json.split_once(&format!("\"{key}\": [")).unwrap();
    let (_, after) = list.split_once(']').unwrap();
    format!("{before}\"{key}\": []{after}")
}

#[test]
fn a_replay_report_is_verified_without_a_warning_that_was_added_later() {
    let site = Site::new(STUDY);
    site.write("jobs.csv", "id,submit,duration,cpu,gpu\na,0,60,1,1\n");
    site.run("replay --trace jobs.csv --cluster 1:cpu=4,gpu=1,idle=100,peak=200 --policies best-fit --seeds 0 --out out");
    let stored = site.read("out/results.json");
    let results: Value = serde_json::from_str(&stored).unwrap();
    assert_eq!(results["warning_codes"][0]["code"], "gpus_draw_no_power");

    let earlier = with_empty_list(&with_empty_list(&stored, "warnings"), "warning_codes");
    site.write("out/results.json", &earlier);
    replace_hash(&site, &stored, &earlier);
    assert!(site.run("verify out").ends_with(" files, all the same\n"));
}

#[test]
fn a_comparison_has_the_layout_and_is_verified() {
    check("compare --trace cell:<u>.yaml --policies best-fit,e-pvm --trials 2", "results.csv");
}

#[test]
fn a_gpu_report_has_the_layout_and_is_verified() {
    check("gpu --trace cell:<u>.yaml --policies fgd --seeds 1", "results.csv");
}

#[test]
fn a_replay_report_has_the_layout_and_is_verified() {
    check("replay --trace swf:<u>.swf --warm-up 0s --queue fcfs,easy --seeds 0", "metrics.csv");
}

#[test]
fn a_study_has_the_layout_and_is_verified() {
    check("run study.yaml", "results.csv");
}

#[test]
fn a_benchmark_has_the_layout_and_is_verified() {
    check("benchmark --suite suite.yaml --data none", "scorecard.csv");
}

#[test]
fn a_paired_benchmark_has_the_layout_and_is_verified() {
    check("benchmark --suite paired.yaml --data none", "scorecard.csv");
}

#[test]
fn every_page_extends_the_layout_and_uses_its_figures_and_tables() {
    let templates = Path::new(env!("CARGO_MANIFEST_DIR")).join("templates");
    for entry in fs::read_dir(&templates).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        // The explorer is an interactive page, and no report.
        if !name.ends_with(".html")
            || ["layout.html", "parts.html", "explore.html"].contains(&&*name)
        {
            continue;
        }
        let template = fs::read_to_string(templates.join(&name)).unwrap().to_lowercase();
        assert!(template.starts_with("{% extends \"layout.html\" %}"), "{name}");
        for markup in ["<!doctype", "<style", "<figure", "<table"] {
            assert!(
                !template.contains(markup),
                "{name} has {markup}: use layout.html and parts.html"
            );
        }
    }
}
