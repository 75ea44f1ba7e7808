//! Small replays with known results, each of two features that affect each other. All of them check the invariants.

use serde_json::Value;

use crate::tables::{Site, assert_near};

/// Writes a job table, given as the lines of a CSV file with spaces between them.
pub(crate) fn jobs(lines: &str) -> Site {
    let site = Site::new("jobs:@/jobs.csv");
    site.write("jobs.csv", lines.split(' '));
    site
}

fn metrics(site: &Site, options: &str) -> Value {
    site.replay(&format!("--check-invariants --tasks tasks.csv {options}"))["metrics"].take()
}

fn count_started_at(site: &Site, time: &str) -> usize {
    site.rows("tasks.csv").iter().filter(|task| task["starting_time"] == time).count()
}

#[test]
fn a_gang_does_not_lift_the_pod_limit_of_a_job_table() {
    for cores in ["0.25", "1"] {
        let site =
            jobs(&format!("submit,duration,cpu,tasks,gang 0,50,{cores},120,false 900,5,1,2,true"));
        metrics(&site, "--cluster 1:cpu=128 --policy kube-default");
        assert_eq!(count_started_at(&site, "0.0"), 110, "{cores}");
    }
}

#[test]
fn the_processors_of_a_job_log_are_not_pods() {
    let site = Site::swf(128, [(0, 50, 120)]);
    metrics(&site, "--cluster 1:cpu=128 --policy kube-default --drain");
    assert_eq!(count_started_at(&site, "0.0"), 120);
}

#[test]
fn goodput_counts_running_time_at_any_speed() {
    // The first job loses 100 s, and then runs for 200 s. The second runs for 100 s.
    let site = jobs("submit,duration,cpu,priority 0,400,2,0 100,200,2,100");
    site.write("speeds.csv", ["kind,machine_type,speed", "*,*,2"]);
    let metrics = metrics(&site, "--cluster 1:cpu=2 --speeds speeds.csv --after-eviction restart");
    assert_near(&metrics["goodput"]["value"], 0.75, 1e-9);
}

#[test]
fn the_masters_rules_count_timeouts_without_a_discipline() {
    let site = jobs("submit,duration,cpu,requested 0,500,1,100 0,50,1,100");
    assert_eq!(metrics(&site, "--cluster 1:cpu=2 --rules master")["timeouts"]["value"], 1.0);
}

#[test]
fn a_restart_pays_only_the_rest_of_an_earlier_migration() {
    // One small task moves at 100 s, and pauses until 160 s. The last job preempts both small tasks for 10 s.
    for (preempted_s, makespan_s) in [(300, 1310.0), (140, 1170.0)] {
        for checkpoints in ["--after-eviction restart", "--checkpoint-interval 2h"] {
            let site = jobs(&format!(
                "submit,duration,cpu,tasks,priority 0,1000,1,2,0 100,20,4,1,0 {preempted_s},10,4,2,100"
            ));
            let options = format!("--cluster 2:cpu=4 --policy e-pvm --migrate 60s {checkpoints}");
            let metrics = metrics(&site, &options);
            assert_eq!(metrics["migrations"]["value"], 1.0);
            assert_eq!(metrics["makespan_s"]["value"], makespan_s, "{checkpoints}");
        }
    }
}

#[test]
fn slow_machines_and_lost_work_do_not_raise_the_bound_of_the_cost() {
    // The job takes four hours on the cheap type. One hour on the fast type would cost 2.
    let site = jobs("submit,duration,cpu 0,3600,2");
    site.write("speeds.csv", ["kind,machine_type,speed", "*,slow,0.25", "*,fast,1"]);
    let types =
        "--cluster 0:cpu=2,price=1,max=1,type=slow --cluster 0:cpu=2,price=2,max=1,type=fast";
    let slow = metrics(&site, &format!("{types} --speeds speeds.csv --autoscaler per-task"));
    assert_near(&slow["cost"]["value"], 4.0, 1e-6);
    assert_near(&slow["cost_lower_bound"]["value"], 1.0, 1e-6);

    let site = jobs("submit,duration,cpu,priority 0,7200,2,0 3600,3600,2,100");
    let wasteful = metrics(&site, "--cluster 1:cpu=2,price=1 --after-eviction restart");
    assert_near(&wasteful["cost"]["value"], 4.0, 1e-6);
    assert_near(&wasteful["cost_lower_bound"]["value"], 3.0, 1e-6);
}
