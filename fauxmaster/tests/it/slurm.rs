//! The discipline `slurm`: cases that were worked out by hand, and the run of a real Slurm.

use test_support::shared;

use crate::disciplines::{list, table};
use crate::tables::{Site, assert_near};

/// Returns the starts under a slurm.conf, whose lines have spaces between them.
fn starts(site: &Site, conf: &str, options: &str) -> Vec<f64> {
    site.write("slurm.conf", conf.split(' '));
    list(site, &format!("--queue slurm --slurm-conf slurm.conf {options}"), "starting_time")
}

#[test]
fn backfilling_comes_at_intervals_and_within_its_depth() {
    let site =
        table("cpu 4", "submit,duration,timelimit,cpu 0,1000,1000,2 1,100,100,4 2,100,100,2");
    assert_eq!(list(&site, "--queue easy", "starting_time"), [0.0, 1000.0, 2.0]);
    assert_eq!(list(&site, "--queue slurm", "starting_time"), [0.0, 1000.0, 30.0]);
    for (conf, last) in [
        ("SchedulerParameters=bf_interval=7", 7.0),
        ("SchedulerParameters=bf_max_job_test=1", 1100.0),
        ("SchedulerParameters=bf_max_job_user=1", 1100.0),
        ("SchedulerType=sched/builtin", 1100.0),
    ] {
        assert_eq!(starts(&site, conf, ""), [0.0, 1000.0, last], "{conf}");
    }
}

#[test]
fn a_reservation_takes_whole_nodes_and_only_within_the_window() {
    let jobs = "submit,duration,timelimit,cpu,nodes 0,1000,1000,4,1 1,999,999,1,1 2,100,100,4,2 3,5000,5000,1,1";
    let site = table("cpu 4 4", jobs);
    assert_eq!(list(&site, "--queue easy", "starting_time")[2..], [1000.0, 3.0]);
    assert_eq!(list(&site, "--queue slurm", "starting_time")[2..], [1000.0, 1000.0]);
    assert_eq!(starts(&site, "SchedulerParameters=bf_window=10", "")[2..], [1000.0, 30.0]);
}

#[test]
fn priority_weighs_size_age_and_the_usage_of_accounts() {
    let jobs =
        "submit,duration,cpu,user,account 0,100,4,ann,x 1,100,3,bob,x 2,100,3,cid,y 3,100,4,ann,x";
    let site = table("cpu 4", jobs);
    let by_age = "PriorityWeightJobSize=100 PriorityMaxAge=16:40 PriorityWeightAge";
    for (conf, options, order) in [
        ("PriorityWeightJobSize=100", "", [2, 3, 1]),
        ("PriorityWeightJobSize=100 PriorityFavorSmall=YES", "", [1, 2, 3]),
        (&format!("{by_age}=10000"), "", [2, 3, 1]),
        (&format!("{by_age}=100000"), "", [1, 2, 3]),
        // Bob has used nothing, but Ann has in his account.
        ("PriorityWeightFairshare=1", "", [2, 1, 3]),
        ("PriorityWeightFairshare=1", "--columns account=-", [1, 2, 3]),
    ] {
        assert_eq!(
            starts(&site, conf, options)[1..],
            order.map(|it| f64::from(it) * 100.0),
            "{conf} {options}"
        );
    }
}

#[test]
fn a_job_that_fits_starts_when_its_age_makes_it_the_first() {
    let jobs = "submit,duration,timelimit,cpu 0,9000,9000,2 1,100,100,4 2000,9000,9000,2";
    // The second job is at its greatest age from 3,601 s on. The last one gains 250 by its size, and passes it at 4,700 s.
    let conf =
        "PriorityWeightAge=1000 PriorityMaxAge=60 PriorityWeightJobSize=500 PriorityFavorSmall=YES";
    assert_eq!(starts(&table("cpu 4", jobs), conf, "")[2], 4800.0);
}

#[test]
fn partitions_that_share_nodes_have_one_order_and_others_do_not_block() {
    let jobs =
        "submit,duration,cpu,partition 0,100,4,long 1,100,4,short 2,100,4,long 3,100,4,apart";
    let site = table("cpu,partition 4,\"long,short\" 4,apart", jobs);
    assert_eq!(starts(&site, "SchedulerType=sched/builtin", ""), [0.0, 100.0, 200.0, 3.0]);
    assert!(
        site.replay("--queue fcfs")["notes"].to_string().contains("long and short share machines")
    );
}

#[test]
fn a_waiting_job_blocks_only_the_nodes_of_its_partition() {
    // Jobs 3 and 4 would both fit on the first node, which job 2 waits for. The second node holds one of them.
    for priority in [110, 100] {
        let jobs = format!(
            "submit,duration,cpu,partition,priority 0,100,2,big,110 1,100,4,big,110 2,500,1,all,{priority} 3,500,1,all,{priority}"
        );
        let site = table("cpu,partition 4,\"big,all\" 1,all", &jobs);
        assert_eq!(starts(&site, "SchedulerType=sched/builtin", ""), [0.0, 100.0, 2.0, 200.0]);
        assert!(starts(&site, "SchedulerType=sched/builtin", "--rules master")[2] >= 100.0);
    }
}

#[test]
fn shares_of_accounts_are_weights() {
    let jobs =
        "submit,duration,cpu,user,account 0,100,3,ann,x 0,100,1,ann,y 1,100,4,ann,x 2,100,4,ann,y";
    let site = table("cpu 4", jobs);
    assert_eq!(starts(&site, "PriorityWeightFairshare=1", "")[2..], [200.0, 100.0]);
    assert_eq!(starts(&site, "PriorityWeightFairshare=1", "--weights x=4")[2..], [100.0, 200.0]);
    starts(&site, "PriorityWeightFairshare=1", "--events events");
    let again = Site::new(&format!("google-2011:{}/events", site.folder.path().display()));
    assert_eq!(list(&again, "--queue slurm", "starting_time")[2..], [200.0, 100.0]);
    let refused = site.run("replay --queue slurm --weights x=4 --trace");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("PriorityWeightFairshare"));
}

#[test]
fn the_run_of_a_real_slurm_is_replayed_with_its_settings() {
    let Some(folder) = shared("inputs/lab-2/64-real-slurm-run") else { return };
    let site = Site::new(&format!("sacct:{0}/nodes.txt,{0}/jobs.txt.gz", folder.display()));
    let conf = [
        "PriorityWeightJobSize=200000 PriorityWeightAge=50000 PriorityWeightFairshare=50000",
        "PriorityMaxAge=05:00:00 PriorityDecayHalfLife=04:00:00",
        "SchedulerParameters=bf_interval=30,bf_max_job_user=20",
        "NodeName=n[1-4] Feature=CPU-N",
        "NodeName=m[1-4] Feature=CPU-M",
    ];
    site.write("slurm.conf", conf);
    let metrics = &site.replay("--queue slurm --slurm-conf slurm.conf")["metrics"];
    assert_near(&metrics["recorded_wait_s"]["value"], 12_301.0, 1e-4);
    assert_near(&metrics["wait_over_recorded"]["value"], 1.0, 0.2);
    assert_near(&metrics["wait_rank_correlation"]["value"], 1.0, 0.25);
}
