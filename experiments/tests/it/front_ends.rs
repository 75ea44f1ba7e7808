//! A single replay and a study give the same metrics, and know the same policies.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::collections::BTreeMap;

use clap::FromArgMatches;
use fauxmaster::measure::Command;
use fauxmaster::run::RunConfig;

use crate::site::{Row, Site};

const BIN_PACKING: &str = include_str!("../../../examples/kube-scheduler/bin-packing.yaml");

/// The metrics of the whole cell by their names in a study.
type Metrics = BTreeMap<String, f64>;

/// Returns a folder whose job log has four nodes, and a profile of kube-scheduler.
fn site(study: &str) -> Site {
    let site = Site::new(study);
    site.write("log.swf", &format!("; MaxNodes: 4\n{}", site.read("log.swf")));
    site.write("packing.yaml", BIN_PACKING);
    site
}

fn name_of(key: &str, statistic: &str) -> String {
    format!("{key}.{statistic}").trim_end_matches(".value").to_owned()
}

/// Replays the job log with these options and no others.
fn bare(site: &Site, options: &[&str]) -> Metrics {
    let trace = format!("--trace=swf:{}", site.path("log.swf").display());
    let line = options.iter().copied().chain([&*trace]);
    let config = RunConfig::from_arg_matches(&Command::Replay.parser().get_matches_from(line));
    let run = config.unwrap().resolve().unwrap();
    let mut work = run.read().unwrap();
    let options = run.prepare(&mut work, run.options(None).unwrap()).unwrap();
    let report = work.replay(&options, &mut (), false, None).unwrap();
    let rows = report.metrics.rows().into_iter().filter(|it| it.by == "all");
    rows.map(|it| (name_of(it.metric.key, it.statistic), it.value)).collect()
}

/// Does the same with the options of [`study`]. Nodes become empty only after the last arrival.
fn alone(site: &Site, options: &[&str]) -> Metrics {
    bare(site, &[options, &["--queue=easy", "--average-until=end"]].concat())
}

/// Returns those metrics of a study's policy that `like` has.
fn of_study(site: &Site, policy: &str, like: &Metrics) -> Metrics {
    let is_wanted = |it: &Row| it["policy"] == policy && like.contains_key(&it["metric"]);
    let rows = site.rows("study/results.csv").into_iter().filter(is_wanted);
    rows.map(|it| (it["metric"].clone(), it["value"].parse().unwrap())).collect()
}

fn study(policies: &str) -> String {
    format!(
        "run: replay\noptions: {{ trace: 'swf:log.swf', queue: easy, average-until: end }}\n\
         vary: {{ policy: [{policies}] }}\nseeds: 1\n"
    )
}

#[test]
fn a_study_and_a_single_replay_have_the_same_defaults() {
    let site = site("run: replay\noptions: { trace: 'swf:log.swf' }\nseeds: 1\n");
    site.run("run study.yaml --out study");
    let own = bare(&site, &[]);
    assert!(own["wait_s.mean"] > 0.0);
    let rows = site.rows("study/results.csv");
    let shared = rows.iter().filter(|row| own.contains_key(&row["metric"]));
    let found: Metrics =
        shared.map(|row| (row["metric"].clone(), row["value"].parse().unwrap())).collect();
    assert_eq!(found, own);
}

#[test]
fn all_runs_of_a_comparison_get_the_same_model_of_the_machines() {
    let site = site(&study("borg-hybrid, e-pvm"));
    let pooled = alone(&site, &[]);
    site.run("run study.yaml --out study");
    for policy in ["borg-hybrid", "e-pvm"] {
        assert_eq!(of_study(&site, policy, &pooled), pooled, "{policy}");
    }
    site.run("verify study");

    // Sampling needs single nodes.
    let levels = "{ all: { policy: e-pvm }, some: { policy: e-pvm, sample: 2 } }";
    site.write("study.yaml", &study("").replace("[]", levels));
    site.run("run study.yaml --out study");
    let placed = alone(&site, &["--policy=e-pvm", "--per-processor"]);
    assert_ne!(pooled["empty_machines"], placed["empty_machines"]);
    assert_eq!(of_study(&site, "all", &placed), placed);
    let sampled = alone(&site, &["--policy=e-pvm", "--sample=2"]);
    assert_eq!(of_study(&site, "some", &sampled), sampled);
    site.run("verify study");
}

#[test]
fn results_from_before_pools_were_shared_are_verified_on_single_processors() {
    let site =
        site(&study("borg-hybrid").replace("queue: easy", "queue: easy, per-processor: true"));
    site.run("run study.yaml --out study");
    let (plan, manifest) = (site.read("study/plan.json"), site.read("study/manifest.json"));
    let earlier = plan
        .replace(r#""--per-processor","#, "")
        .replace(r#""schema_version":2"#, r#""schema_version":1"#);
    let [now, then] = [&plan, &earlier].map(|it| experiments::output::sha256(it.as_bytes()));
    assert!(manifest.contains(&now) && !earlier.contains("--per-processor"));
    site.write("study/plan.json", &earlier);
    site.write("study/manifest.json", &manifest.replace(&now, &then));
    site.run("verify study");
}

#[test]
fn a_profile_of_kube_scheduler_is_a_policy_of_a_study() {
    let policies = study("kube-1.36, 'kube:packing.yaml'");
    let site = site(&policies.replace("queue: easy", "queue: easy, per-processor: true"));
    site.run("run study.yaml --out study");
    let profile = format!("--policy=kube:{}", site.path("packing.yaml").display());
    let own = alone(&site, &[&profile, "--per-processor"]);
    assert_eq!(of_study(&site, "kube:packing.yaml", &own), own);
    assert!(own["empty_machines"] > of_study(&site, "kube-1.36", &own)["empty_machines"]);

    site.write("study.yaml", &study("'kube:none.yaml'"));
    let (_, said) = site.ends(2, "run study.yaml --out other");
    assert!(said.contains("none.yaml") && !said.contains("unknown policy"), "{said}");
}
