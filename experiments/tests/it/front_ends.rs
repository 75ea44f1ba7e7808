//! A single replay, a study and `experiments replay` give the same metrics, and know the same policies.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::collections::BTreeMap;

use clap::FromArgMatches;
use fauxmaster::measure::Command;
use fauxmaster::run::RunConfig;
use serde_json::Value;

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

fn alone(site: &Site, options: &str) -> Metrics {
    let trace = format!("--trace=swf:{}", site.path("log.swf").display());
    let line = options.split_whitespace().chain([&*trace, "--drain", "--warm-up=0s"]);
    let config = RunConfig::from_arg_matches(&Command::Replay.parser().get_matches_from(line));
    let run = config.unwrap().resolve().unwrap();
    let mut work = run.read().unwrap();
    let options = run.prepare(&mut work, run.options(None).unwrap()).unwrap();
    let report = work.replay(&options, &mut (), false, None).unwrap();
    let rows = report.metrics.rows().into_iter().filter(|it| it.by == "all");
    rows.map(|it| (name_of(it.metric.key, it.statistic), it.value)).collect()
}

fn of_comparison(site: &Site, folder: &str, policy: &str) -> Metrics {
    let is_wanted = |it: &Row| it["policy"] == policy && it["by"] == "all" && it["draw"] == "0";
    let rows = site.rows(&format!("{folder}/metrics.csv")).into_iter().filter(is_wanted);
    rows.map(|it| (name_of(&it["metric"], &it["statistic"]), it["value"].parse().unwrap()))
        .collect()
}

/// Returns those metrics of a study's policy that `like` has.
fn of_study(site: &Site, policy: &str, like: &Metrics) -> Metrics {
    let is_wanted = |it: &Row| it["policy"] == policy && like.contains_key(&it["metric"]);
    let rows = site.rows("study/results.csv").into_iter().filter(is_wanted);
    rows.map(|it| (it["metric"].clone(), it["value"].parse().unwrap())).collect()
}

fn study(policies: &str) -> String {
    format!(
        "run: replay\noptions: {{ trace: 'swf:log.swf', queue: easy, drain: true, warm-up: 0s }}\n\
         vary: {{ policy: [{policies}] }}\nseeds: 1\n"
    )
}

const COMPARE: &str = "replay --trace swf:log.swf --queue easy --drain --warm-up 0s --seeds 0";

#[test]
fn all_policies_of_a_comparison_get_the_same_model_of_the_machines() {
    let site = site("");
    let [pooled, placed] =
        ["", "--per-processor"].map(|it| alone(&site, &format!("--queue=easy {it}")));
    assert_ne!(pooled["empty_machines"], placed["empty_machines"]);
    for (policies, expected) in [("borg-hybrid", &pooled), ("borg-hybrid,e-pvm", &placed)] {
        site.write("study.yaml", &study(policies));
        site.run("run study.yaml --out study");
        site.run(&format!("{COMPARE} --policies {policies} --out page"));
        assert_eq!(&of_study(&site, "borg-hybrid", expected), expected, "{policies}");
        assert_eq!(&of_comparison(&site, "page", "borg-hybrid"), expected, "{policies}");
        site.run("verify study");
        site.run("verify page");
    }
    let other = alone(&site, "--queue=easy --policy=e-pvm");
    assert_eq!(
        [&of_study(&site, "e-pvm", &other), &of_comparison(&site, "page", "e-pvm")],
        [&other; 2]
    );
}

#[test]
fn results_from_before_pools_were_shared_are_verified_on_single_processors() {
    let site =
        site(&study("borg-hybrid").replace("queue: easy", "queue: easy, per-processor: true"));
    site.run("run study.yaml --out study");
    let (plan, manifest) = (site.read("study/plan.json"), site.read("study/manifest.json"));
    let earlier =
        plan.replace(r#""--per-processor","#, "").replace(r#""pools_by_value":true,"#, "");
    let [now, then] = [&plan, &earlier].map(|it| experiments::output::sha256(it.as_bytes()));
    assert!(manifest.contains(&now) && !earlier.contains("--per-processor"));
    site.write("study/plan.json", &earlier);
    site.write("study/manifest.json", &manifest.replace(&now, &then));
    site.run("verify study");

    site.run(&format!("{COMPARE} --policies borg-hybrid --per-processor --out page"));
    let mut manifest: Value = serde_json::from_str(&site.read("page/manifest.json")).unwrap();
    let released: experiments::replay::ReplaySettings =
        serde_json::from_value(manifest["flags"].take()).unwrap();
    manifest["flags"] = serde_json::to_value(released).unwrap();
    assert_eq!(
        (&manifest["flags"]["discipline"], manifest["flags"].get("per_processor")),
        (&"easy".into(), None)
    );
    manifest["flags"]["follows_workload"] = true.into();
    site.write("page/manifest.json", &manifest.to_string());
    site.run("verify page");
}

#[test]
fn the_command_on_a_page_gives_its_results_again() {
    let site = site("");
    site.run(&format!("{COMPARE} --policies best-fit,e-pvm --sample-every 1h --oracle --out page"));
    let page = site.read("page/index.html");
    let command = page.split("experiments ").find(|it| it.starts_with("replay --")).unwrap();
    let command = command.split(" --out ").next().unwrap().replace("&#x27;", "");
    site.run(&format!("{command} --out again"));
    assert_eq!(site.read("again/results.json"), site.read("page/results.json"));
}

#[test]
fn a_profile_of_kube_scheduler_is_a_policy_everywhere() {
    let (site, profile) = (site(&study("'kube:packing.yaml'")), "kube:packing.yaml");
    site.run("run study.yaml --out study");
    site.run(&format!("{COMPARE} --policies kube-default,{profile} --out page"));
    let [default, own] = ["kube-default", profile].map(|it| of_comparison(&site, "page", it));
    assert!(own["empty_machines"] > default["empty_machines"]);
    assert_eq!(of_study(&site, profile, &own), own);

    site.write(
        "nodes.csv",
        "sn,cpu_milli,memory_mib,gpu,model\nn0,8000,65536,2,T4\nn1,8000,65536,2,T4\n",
    );
    site.write(
        "pods.csv",
        "name,cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec,qos,pod_phase,creation_time,deletion_time,scheduled_time\n\
         p0,1000,1024,1,1000,,LS,Running,0,9,0\n",
    );
    for command in [
        "compare --trace cell:cell.yaml --trials 2",
        "gpu --trace openb:nodes.csv,pods.csv --seeds 2",
    ] {
        assert!(
            site.run(&format!("{command} --policies best-fit,{profile} --out page"))
                .contains(profile)
        );
        assert!(site.read("page/index.html").contains("under a profile of its own"), "{command}");
        site.run("verify page");
        for (policy, part) in
            [("kube:none.yaml", "none.yaml"), ("best-fit+optimizer", "passes of replays")]
        {
            let (_, said) = site.ends(2, &format!("{command} --policies {policy} --out other"));
            assert!(said.contains(part) && !said.contains("unknown policy"), "{said}");
        }
    }
}
