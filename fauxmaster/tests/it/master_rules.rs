//! `--rules master`, the grace period and the start delay, on cases that were worked out by hand.

use crate::tables::Site;

/// Returns the first starts and the ends of jobs, in the order of their names.
fn times(cluster: &str, jobs: &str, options: &str) -> [String; 2] {
    let site = Site::new("jobs:@/jobs.csv");
    site.write(
        "jobs.csv",
        format!("id,submit,duration,cpus,nodes,priority,time_limit {jobs}").split(' '),
    );
    site.replay(&format!("--cluster {cluster} --jobs out.csv {options}"));
    ["starting_time", "finish_time"].map(|it| site.column("out.csv", it).replace(".0", ""))
}

const MASTER: &str = "--rules master --start-delay 0s";

/// `a` runs, `b` waits behind it, and `c` preempts.
const THREE: &str = "a,0,100,4,1,50, b,10,50,4,1,50, c,60,30,4,1,200,";

#[test]
fn a_victim_keeps_its_place_and_begins_anew_under_every_kind_of_policy() {
    assert_eq!(times("1:cpu=4", THREE, ""), ["0 90 60", "240 140 90"]);
    for policy in [
        "borg-hybrid",
        "kube-default",
        "best-fit+optimizer",
        "best-fit --queue fcfs",
        "e-pvm --no-cache",
    ] {
        // `c` starts 10 s after the notice, and each start takes 0.1 s.
        let found = times("1:cpu=4", THREE, &format!("--rules master --policy {policy}"));
        assert_eq!(found, ["0.1 200.3 70.1", "200.2 250.3 100.1"], "{policy}");
    }
}

#[test]
fn options_win_over_the_defaults_of_the_rules() {
    let options = format!("{MASTER} --after-eviction continue --grace-period 0s");
    assert_eq!(times("1:cpu=4", THREE, &options), ["0 130 60", "130 180 90"]);
    assert_eq!(times("1:cpu=4", THREE, "--grace-period 5s"), ["0 95 65", "245 145 95"]);
}

#[test]
fn a_preemptor_starts_early_if_another_task_makes_room() {
    let jobs = "a,0,100,2,1,50, b,0,23,2,1,200, c,20,30,2,1,200,";
    assert_eq!(times("1:cpu=4", jobs, MASTER), ["0 0 23", "130 23 53"]);
}

#[test]
fn a_gang_waits_for_its_last_victim() {
    assert_eq!(times("2:cpu=4", "a,0,100,4,1,50, b,20,30,8,2,200,", MASTER), ["0 30", "160 60"]);
}

#[test]
fn a_task_that_loses_its_place_before_its_start_waits_on() {
    let jobs = "a,0,100,4,1,50, b,20,30,4,1,100, c,25,30,4,1,200,";
    assert_eq!(times("1:cpu=4", jobs, MASTER), ["0 60 30", "190 90 60"]);
}

#[test]
fn time_limits_hold_and_no_discipline_is_an_oracle() {
    assert_eq!(times("1:cpu=4", "a,0,100,4,1,50,40", MASTER), ["0", "50"]);
    // `c` would end before `a`, but says nothing of it.
    let jobs = "a,0,100,3,1,50,100 b,1,10,4,1,50,10 c,2,5,1,1,50,";
    assert_eq!(times("1:cpu=4", jobs, "--queue easy")[0], "0 100 2");
    assert_eq!(times("1:cpu=4", jobs, &format!("{MASTER} --queue easy"))[0], "0 100 110");
}

#[test]
fn a_discipline_preempts_only_for_a_job_that_then_starts() {
    // `b` has its two cores only on two machines together, so `c` may have one of them.
    let jobs = "a,0,100,6,2,0,100 b,1,100,2,1,0,200 c,2,50,1,1,0,300 d,3,50,1,1,0,400";
    for queue in ["tiresias", "srtf"] {
        let found = times("2:cpu=4", jobs, &format!("{MASTER} --queue {queue}"));
        assert_eq!(found, ["0 100 2 3", "100 200 52 53"], "{queue}");
    }
}
