//! Services as operators run them: spreading, GPU taints, deployments and failures; and what a search says about single tasks.

use serde_json::Value;

use crate::tables::{Site, assert_near};

/// Makes a job table of lines with spaces between.
pub(crate) fn site(cluster: &str, jobs: &str) -> Site {
    let site = Site::new(&format!("jobs:@/jobs.csv --cluster {cluster}"));
    site.write("jobs.csv", jobs.split(' '));
    site
}

fn metric(site: &Site, options: &str, key: &str) -> Value {
    site.replay(&format!("--check-invariants --pass-every 0s {options}"))["metrics"][key]["value"]
        .take()
}

/// Three of four machines are a third full when a service of four small replicas arrives.
fn uneven_cell() -> Site {
    site(
        "4:cpu=16,ram=64Gi",
        "id,submit,duration,tasks,cpu,ram_gib,priority big,0,3600,3,6,24,100 web,10,3600,4,0.5,2,200",
    )
}

#[test]
fn both_systems_spread_undeclared_services_over_machines_and_racks_only_on_request() {
    let site = uneven_cell();
    for policy in ["kube-1.34", "borg-hybrid"] {
        assert_eq!(metric(&site, &format!("--policy {policy} --racks 2"), "machine_exposure"), 1.0);
        assert_eq!(
            metric(&site, &format!("--policy {policy} --spread-services"), "machine_exposure"),
            0.25
        );
        assert_eq!(
            metric(
                &site,
                &format!("--policy {policy} --spread-services --racks 2"),
                "rack_exposure"
            ),
            0.5
        );
    }
}

#[test]
fn kubernetes_spreads_services_by_the_default_constraints_of_its_profile() {
    let site = uneven_cell();
    site.write("none.yaml", [
        "apiVersion: kubescheduler.config.k8s.io/v1",
        "kind: KubeSchedulerConfiguration",
        "profiles: [{ pluginConfig: [{ name: PodTopologySpread, args: { defaultingType: List } }] }]",
    ]);
    assert_eq!(metric(&site, "--policy kube:none.yaml --spread-services", "machine_exposure"), 1.0);
}

fn compacted(site: &Site, options: &str) -> Value {
    let output =
        site.run(&format!("compact --at peak --trials 1 --queue fifo --json {options} --trace"));
    serde_json::from_slice::<Value>(&output.stdout).unwrap()["machines_median"].take()
}

#[test]
fn a_compaction_that_spreads_needs_more_machines() {
    let site = site("9:cpu=4,ram=8Gi", "id,submit,duration,tasks,cpu web,0,60,4,1 large,0,60,1,4");
    for policy in ["best-fit", "kube-1.34-most-allocated"] {
        let machines = ["", "--spread", "--spread-services"]
            .map(|option| compacted(&site, &format!("--policy {policy} {option}")));
        assert_eq!(machines, [2, 5, 5], "{policy}");
    }
    assert!(site.refusal("compact --at peak --spread --policy random-fit").contains("no weight"));
}

#[test]
fn a_taint_keeps_gpu_nodes_for_the_jobs_that_need_them() {
    let jobs = "id,submit,duration,cpu,gpu a,0,100,4,0 b,10,100,8,0.5 c,200,100,8,0";
    let site = site("1:cpu=4,ram=8Gi --cluster 1:cpu=8,ram=8Gi,gpu=1", jobs);
    for (option, starts) in [("", "0.0 100.0 200.0"), ("--taint-gpu-nodes", "0.0 10.0 200.0")] {
        site.replay(&format!("--policy kube-1.34 --jobs out.csv --check-invariants {option}"));
        assert_eq!(site.column("out.csv", "starting_time"), starts);
    }
}

#[test]
fn whole_gpus_take_the_advantage_of_sharing_from_borg() {
    let site = site("4:cpu=8,gpu=1", "submit,duration,tasks,cpu,gpu 0,60,4,1,0.25");
    assert_eq!(
        ["", "--whole-gpus", "--policy kube-1.34"].map(|option| compacted(&site, option)),
        [1, 4, 4]
    );
}

#[test]
fn deployments_replace_all_replicas_at_their_rate_and_keep_the_work() {
    let site = site("1:cpu=2", "id,submit,duration,tasks,service web,0,400d,2,web");
    let report = site.replay("--redeploy 1d --check-invariants --sample-every 50d --tasks out.csv");
    let tasks = site.rows("out.csv");
    assert!((700..900).contains(&tasks.len()), "{}", tasks.len());
    assert_eq!(
        tasks.iter().map(|task| task["execution_time"].parse::<f64>().unwrap()).sum::<f64>(),
        800.0 * 86_400.0
    );
    assert_eq!(report["end_s"], 400.0 * 86_400.0);
}

#[test]
fn averages_can_end_with_the_arrivals_while_the_jobs_drain() {
    let site = site("2:cpu=2", "id,submit,duration,cpu a,0,1000,2 b,100,50,2 c,100,50,2");
    let metrics =
        |option: &str| site.replay(&format!("--pass-every 0s {option}"))["metrics"].clone();
    let [whole, cut, stopped] = ["", "--average-until arrivals", "--until 100s"].map(metrics);
    assert_eq!(whole["cpu_allocation"]["value"], 0.55);
    assert_eq!(cut["cpu_allocation"]["value"], 0.5);
    assert_eq!(cut["empty_machines"], stopped["empty_machines"]);
    for key in ["wait_s", "makespan_s", "cpu_waiting", "task_hours_waited"] {
        assert_eq!(cut[key], whole[key], "{key}");
    }
}

#[test]
fn failures_have_their_rates_and_are_the_same_under_every_policy() {
    let site = site("20:cpu=4", "id,submit,duration,tasks web,0,100d,8");
    let options = "--until 100d --racks 4 --machine-mtbf 2d --rack-mtbf 1d --repair-time 1m";
    for (key, expected) in [("machine_failures", 1000.0), ("rack_failures", 400.0)] {
        let [count, of_rival, reseeded] = ["", "--policy kube-1.34", "--seed 2"]
            .map(|more| metric(&site, &format!("{options} {more}"), key));
        assert_near(&count, expected, 0.12);
        assert!(count == of_rival && count != reseeded);
    }
}

#[test]
fn replicas_recover_when_there_is_room_or_after_the_repair() {
    let jobs = "id,submit,duration,tasks web,0,30d,2";
    let machines = "--machine-mtbf 3d --repair-time 2d --start-delay 5s --after-eviction continue";
    let two_days_s = 172_800.0;
    assert_eq!(metric(&site("30:cpu=2", jobs), machines, "recovery_max_s"), 5.0);
    assert_eq!(metric(&site("1:cpu=2", jobs), machines, "recovery_s"), two_days_s + 5.0);
    let racks = "--racks 1 --rack-mtbf 3d --repair-time 2d --after-eviction continue";
    assert_eq!(metric(&site("30:cpu=2", jobs), racks, "recovery_s"), two_days_s);

    let rented = site("0:cpu=2,max=2,price=1,boot=60s", jobs);
    assert_eq!(
        metric(
            &rented,
            &format!("{machines} --autoscaler per-task --rentals out.csv"),
            "recovery_s"
        ),
        65.0
    );
    assert_eq!(rented.rows("out.csv")[0]["cause"], "failed");

    let cut_off = site("1:cpu=2", jobs).replay("--machine-mtbf 1h --repair-time 9d --until 2d");
    assert_eq!(cut_off["metrics"]["recovery_s"]["lower_bound"], true);
}

#[test]
fn a_drain_that_ends_only_because_failures_stop_is_refused_unless_lenient() {
    let (site, failures) =
        (site("1:cpu=1", "submit,duration 0,1d"), "--machine-mtbf 1m --repair-time 1s");
    let error = site.refusal(&format!("replay {failures}"));
    assert!(
        error.contains("no longer failed") && error.contains("--checkpoint-interval"),
        "{error}"
    );

    let report = site.replay(&format!("{failures} --lenient"));
    assert!(report["warnings"].to_string().contains("machines no longer failed"));
    assert_eq!(report["tasks"]["waiting"], 0);
}

#[test]
fn failures_without_a_meaning_are_refused() {
    for (options, message) in [
        ("--rack-mtbf 1d", "needs racks"),
        ("--repair-time 5m", "needs --machine-mtbf"),
        ("--machine-mtbf 0s", "at least 1m"),
    ] {
        assert!(uneven_cell().refusal(&format!("replay {options}")).contains(message), "{options}");
    }
}

#[test]
fn a_search_names_the_task_that_decides_it_or_that_fits_nowhere() {
    let jobs =
        |whale| format!("id,submit,duration,tasks,cpu,gpu small,0,900,20,2,0 whale,1,899,{whale}");
    for search in ["replay --fewest-machines", "compact --at peak --trials 1 --pending-share 0.2%"]
    {
        for (whale, policy, is_named) in [
            ("1,8,0", "kube-1.34", true),
            ("1,8,0", "best-fit", false),
            ("3,8,0", "kube-1.34", false),
        ] {
            let output = site("9:cpu=8,ram=8Gi", &jobs(whale))
                .run(&format!("{search} --policy {policy} --trace"));
            let said = String::from_utf8(output.stderr).unwrap();
            assert_eq!(
                said.contains("only because of whale/"),
                is_named,
                "{search} {whale} {policy}: {said}"
            );
        }
    }
    let said = site("9:cpu=8", &jobs("1,1,1")).refusal("replay --fewest-machines");
    assert!(said.contains(r#"such as "whale": it needs gpu=1 on one machine"#), "{said}");
}

#[test]
fn deployments_leave_batch_jobs_all_their_work() {
    let site = site("1:cpu=4", "id,submit,duration,cpu a,0,10h,4 b,0,10h,4");
    assert_eq!(site.replay("--redeploy 2h --drain")["end_s"], 20.0 * 3600.0);
}
