//! What holds for every kind of report: its page has the one layout, and the one verification checks its folder.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use std::path::Path;

use experiments::output::sha256;
use serde_json::json;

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
    site.write("suite.yaml", SUITE);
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

#[test]
fn a_study_has_the_layout_and_is_verified() {
    check("run study.yaml", "results.csv");
}

#[test]
fn a_benchmark_has_the_layout_and_is_verified() {
    check("benchmark --suite suite.yaml --data none", "scorecard.csv");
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
fn the_report_of_an_earlier_command_is_compared_with_its_checksums() {
    let site = Site::new("");
    let entry = |name: &str, is_deterministic: bool| {
        site.write(name, "1");
        json!({ "name": name, "bytes": 1, "sha256": sha256(b"1"), "deterministic": is_deterministic })
    };
    let outputs =
        [entry("results.csv", true), entry("sweep.svg", true), entry("timings.csv", false)];
    let manifest =
        json!({ "schema_version": 1, "experiment": "compare", "outputs": outputs }).to_string();
    site.write("manifest.json", &manifest);
    site.write("timings.csv", "2");
    let (said, noted) = site.ends(0, "verify .");
    assert!(said.contains("2 files") && noted.contains("release 0.6"), "{said}{noted}");

    site.write("results.csv", "2");
    fs::remove_file(site.path("sweep.svg")).unwrap();
    let said = site.ends(1, "verify .").0;
    assert!(said.contains("CHANGED") && said.contains("MISSING"), "{said}");

    site.write("manifest.json", &manifest.replace("_version\":1", "_version\":9"));
    assert!(site.ends(2, "verify .").1.contains("schema version 9"));
    site.write("manifest.json", &manifest[..40]);
    assert!(site.ends(2, "verify .").1.contains("is not a manifest"));
    fs::remove_file(site.path("manifest.json")).unwrap();
    assert!(site.ends(2, "verify .").1.contains("cannot read"));
}
