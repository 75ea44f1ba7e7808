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
    let wasteful = metrics(&site, "--cluster 1:cpu=2,price=1 --policy borg-hybrid");
    assert_near(&wasteful["cost"]["value"], 4.0, 1e-6);
    assert_near(&wasteful["cost_lower_bound"]["value"], 3.0, 1e-6);
}

fn file(site: &Site, name: &str) -> Vec<String> {
    std::fs::read_to_string(site.folder.path().join(name))
        .unwrap()
        .lines()
        .map(str::to_owned)
        .collect()
}

#[test]
fn the_tables_of_attempts_and_rentals_tell_the_whole_schedule() {
    let site = jobs("submit,duration,cpu,ram 0,1000,2,1Ki");
    site.write("speeds.csv", ["kind,machine_type,speed", "*,*,2"]);
    site.write("spot.csv", ["time,s", "0,1", "315,0", "400,1"]);
    let options = "--cluster 0:cpu=2,ram=1Gi,price=36,max=1,boot=60s,spot=true,type=s --autoscaler per-task \
        --spot-series spot.csv --speeds speeds.csv --start-delay 5s --checkpoint-interval 100s";
    let tables = "--attempts attempts.csv --rentals rentals.csv";
    let attempts = [
        "job_id,task_index,machine,queued,placed,start,end,cause,work_done,lost_work,requested_cpu,requested_memory,requested_gpus,band,preemptor_job_id,preemptor_task_index",
        "1,0,node-0,0.0,60.0,65.0,315.0,interrupted,500.0,50.0,2.0,1024,0.0,production,,",
        "1,0,node-0,315.0,460.0,465.0,765.0,finished,600.0,0.0,2.0,1024,0.0,production,,",
    ];
    let rentals = [
        "machine,type,requested,ready,returned,cause,price,spot",
        "node-0,s,0.0,60.0,315.0,interrupted,36.0,true",
        "node-0,s,400.0,460.0,,rented,36.0,true",
    ];
    assert_near(
        &metrics(&site, &format!("{options} {tables}"))["cost"]["value"],
        3.15 + 3.65,
        1e-9,
    );
    assert_eq!(file(&site, "attempts.csv"), attempts);
    assert_eq!(file(&site, "rentals.csv"), rentals);

    // A table without rows has its header, and a machine that still boots is in the table.
    metrics(&site, &format!("{options} {tables} --until 30s"));
    assert_eq!(file(&site, "attempts.csv"), attempts[..1]);
    assert_eq!(file(&site, "rentals.csv")[1], "node-0,s,0.0,,,rented,36.0,true");
    metrics(&site, &format!("--cluster 1:cpu=2 {tables} --until 30s"));
    assert!(file(&site, "attempts.csv")[1].contains(",0.0,,running,30.0,"));
    assert_eq!(file(&site, "rentals.csv"), rentals[..1]);
}

#[test]
fn a_gang_that_fits_nowhere_does_not_prolong_a_drain() {
    let site = jobs("submit,duration,cpu,tasks,gang 0,1800,2,1,false 50,60,2,7,true");
    let supply = (0..100).map(|hour| format!("{},{}", hour * 3600, 1 + hour % 2));
    site.write("spot.csv", ["time,s".to_owned()].into_iter().chain(supply));
    for autoscaler in ["per-task", "cluster-autoscaler-style", "karpenter-style"] {
        for market in ["--spot-series spot.csv", "--spot-rate 0.1"] {
            let types =
                "--cluster 1:cpu=2,price=1 --cluster 0:cpu=2,price=1,max=2,spot=true,type=s";
            // Under reclamation, jobs that fit nowhere stay in the replay.
            let report = site.replay(&format!(
                "{types} --autoscaler {autoscaler} {market} --accounting reclaimed"
            ));
            assert_eq!(report["end_s"], 1800.0, "{autoscaler} {market}");
            assert!(report["warnings"].to_string().contains("even on all machines up to `max`"));
        }
    }
}

#[test]
fn a_job_after_all_others_changes_no_earlier_start() {
    let row = |id: u32| {
        format!(
            "u{},{},{},{},{},false",
            id % 3,
            id * 40,
            300 + id * 97 % 400,
            1 + id % 3,
            1 + id % 2
        )
    };
    let early = format!(
        "user,submit,duration,cpu,tasks,gang {}",
        (0..20).map(row).collect::<Vec<_>>().join(" ")
    );
    let starts = |lines: &str, options: &str| {
        let site = jobs(lines);
        metrics(&site, &format!("--cluster 1:cpu=4,price=1,max=2,boot=30s --lenient {options}"));
        let mut tasks = site.rows("tasks.csv");
        tasks.retain(|task| task["user"] != "late");
        tasks
            .iter()
            .map(|task| format!("{} {}", task["job_id"], task["starting_time"]))
            .collect::<Vec<_>>()
    };

    for options in [
        "",
        "--policy kube-default",
        "--queue easy",
        "--queue srtf --autoscaler per-task",
        "--rules master",
    ] {
        assert_eq!(
            starts(&format!("{early} late,90000,10,1,2,false"), options),
            starts(&early, options),
            "{options}"
        );
    }
    // The first gang moves all jobs to the batch queue. Under a discipline they are there anyway.
    for options in ["--queue easy", "--queue fcfs --policy kube-default"] {
        assert_eq!(
            starts(&format!("{early} late,90000,10,1,2,true"), options),
            starts(&early, options),
            "{options}"
        );
    }
}

#[test]
fn a_gang_that_loses_a_machine_during_its_start_delay_starts_later_as_a_whole() {
    let site = jobs("submit,duration,cpu,tasks,gang 0,1000,2,2,true");
    site.write("spot.csv", ["time,s", "0,2", "5,1", "100,2"]);
    let machines = "--cluster 2:cpu=2,max=2,spot=true,type=s --spot-series spot.csv --autoscaler karpenter-style";
    let metrics = metrics(&site, &format!("{machines} --start-delay 10s --pass-every 60s"));
    assert_eq!(count_started_at(&site, "130.0"), 2);
    assert_eq!(metrics["preemptions"]["value"], 0.0);
}

#[test]
fn omegas_schedulers_keep_a_gang_in_one_rack_that_has_no_speed_across_racks() {
    // The tightest machines are in two racks.
    let site = Site::new("jobs:@/machines.csv,@/jobs.csv");
    site.write("machines.csv", ["name,cpu,rack", "a,4,r1", "b,4,r2", "c,5,r2"]);
    site.write("jobs.csv", ["submit,duration,cpu,nodes", "0,100,8,2"]);
    site.write("speeds.csv", ["kind,machine_type,spread,factor", "*,*,racks,0"]);
    metrics(&site, "--policy best-fit --schedulers 1 --speeds speeds.csv");
    assert_eq!(site.column("tasks.csv", "machine"), "b c");
}

#[test]
fn the_bound_of_the_cost_takes_back_only_what_it_has_counted() {
    // The second job preempts the first after 1.5 h. Together they have 3 h of work on the fast type.
    let site = jobs("submit,duration,cpu,priority 0,7200,2,0 5400,3600,2,100");
    site.write("speeds.csv", ["kind,machine_type,speed", "*,slow,0.5", "*,fast,1"]);
    let machines = "--cluster 1:cpu=2,price=1,type=slow --cluster 1:cpu=1,price=9,type=fast";
    for options in ["--speeds speeds.csv", "--warm-up 1h", "--speeds speeds.csv --warm-up 1h"] {
        let output = site
            .run(&format!("replay --json {machines} --after-eviction restart {options} --trace"));
        let report: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_near(&report["metrics"]["cost_lower_bound"]["value"], 3.0, 1e-6);
    }
}

#[test]
fn a_machine_expires_unless_its_task_would_then_restart_for_ever() {
    let site = jobs("submit,duration,cpu 0,800h,1");
    let options = "--cluster 0:cpu=2,price=1,max=2 --autoscaler karpenter-style --rentals rentals.csv --check-invariants";
    for (effect, first_cause) in [("continue", "expired"), ("restart", "rented")] {
        let report = site.replay(&format!("{options} --after-eviction {effect}"));
        assert_near(&report["metrics"]["cost"]["value"], 800.0, 1e-4);
        assert_eq!(site.rows("rentals.csv")[0]["cause"], first_cause);
        assert_eq!(
            report["warnings"].to_string().contains("beyond their expiry"),
            effect == "restart"
        );
    }
}

#[test]
fn a_slow_scheduler_may_take_hours_to_give_up_on_a_job() {
    let site = jobs("submit,duration,cpu 0,10,1 5,10,50");
    // Under reclamation, jobs that fit nowhere stay in the replay.
    let report = site.replay(
        "--cluster 1:cpu=2 --schedulers 2 --decision-time job=90s --accounting reclaimed --check-invariants",
    );
    assert!(
        report["end_s"].as_f64() > Some(9000.0)
            && report["warnings"].to_string().contains("abandoned")
    );
}

#[test]
fn a_drain_ends_although_spot_machines_never_outlive_the_start_delay() {
    let site = jobs("submit,duration,cpu 0,100,1");
    let report = site.replay(
        "--check-invariants --cluster 0:cpu=2,max=1,price=1,spot=true --autoscaler per-task --spot-rate 100 \
         --start-delay 1h --lenient --attempts attempts.csv",
    );
    assert!(report["warnings"].to_string().contains("their machines were no longer taken away"));
    assert_eq!(site.rows("attempts.csv")[0]["cause"], "finished");
}

#[test]
fn no_machine_is_kept_for_a_task_that_the_schedulers_have_abandoned() {
    // The second job is abandoned after 100 s, and the third comes ten hours after the first has ended.
    let site = jobs("submit,duration,cpu 0,3600,2 60,10,2 39600,1,2");
    for autoscaler in ["karpenter-style", "cluster-autoscaler-style"] {
        let options =
            format!("--cluster 0:cpu=2,max=1,price=1 --autoscaler {autoscaler} --schedulers 2");
        let cost = metrics(&site, &options)["cost"]["value"].as_f64().unwrap();
        assert!((1.0..1.2).contains(&cost), "{autoscaler}: {cost}");
    }
}

#[test]
fn a_gang_tries_other_racks_if_the_policy_refuses_the_tightest() {
    // By the sum of the shares, two GPUs hold the gang. In fact each task needs a GPU of its own.
    let site = Site::new("jobs:@/machines.csv,@/jobs.csv");
    for (policy, share) in [("kube-default", 0.5), ("best-fit", 0.6)] {
        site.write(
            "jobs.csv",
            ["submit,duration,cpu,gpu,tasks,gang", &format!("0,10,1,{share},3,true")],
        );
        for (wish, gpu_count) in [("required", 4), ("preferred", 4), ("preferred", 2)] {
            site.write(
                "machines.csv",
                ["name,cpu,gpu,rack", "a,8,2,a", &format!("b,8,{gpu_count},b")],
            );
            for schedulers in ["", " --schedulers 2"] {
                let options = format!("--policy {policy} --gang-rack {wish}{schedulers}");
                metrics(&site, &options);
                let tasks = site.rows("tasks.csv");
                assert!(tasks.iter().all(|task| task["final_state"] == "finished"), "{options}");
                assert_eq!(
                    tasks.iter().all(|task| task["machine"] == "b"),
                    gpu_count == 4,
                    "{options}"
                );
            }
        }
    }
}

#[test]
fn a_gang_that_kubernetes_can_never_place_does_not_block_the_queue() {
    // The first gang needs three whole GPUs, and the second more than 110 pods.
    for gang in ["1,0.5,3", "0.01,0,111"] {
        let site =
            jobs(&format!("submit,duration,cpu,gpu,tasks,gang 0,10,{gang},true 5,10,1,0,1,false"));
        metrics(&site, "--cluster 1:cpu=8,gpu=2 --policy kube-default --queue fcfs");
        assert_eq!(count_started_at(&site, "5.0"), 1, "{gang}");
    }
}

#[test]
fn a_gang_does_not_run_on_while_a_lost_task_waits_for_its_decision() {
    let site = jobs("submit,duration,cpu,tasks,gang 0,1000,2,2,true");
    site.write("spot.csv", ["time,s", "0,2", "100,1", "200,2"]);
    metrics(
        &site,
        "--cluster 2:type=s,cpu=2,max=2,spot=true --autoscaler cluster-autoscaler-style --spot-series spot.csv \
         --decision-time job=30s --attempts attempts.csv",
    );
    let attempts = site.rows("attempts.csv");
    assert_eq!([&attempts[0]["end"], &attempts[1]["end"]], ["100.0"; 2]);
}

#[test]
fn a_consolidation_that_the_policy_always_undoes_comes_to_an_end() {
    // The plan has the job of kind `any` on the owned machine. The policy puts it on the rented one, so that one of the
    // other jobs needs a new machine.
    let site = jobs(
        "submit,duration,cpu,ram,kind,requested 0,2000,1,5Gi,picky,3000 400,1000,1,1Gi,any,1400 800,1400,3,1Gi,picky,1500",
    );
    site.write(
        "speeds.csv",
        ["kind,machine_type,speed", "picky,owned,0", "picky,rented,1", "any,*,1"],
    );
    let report = site.replay(
        "--cluster 0:type=rented,cpu=4,ram=16Gi,price=1,max=2,boot=2m --cluster 1:type=owned,cpu=4,ram=16Gi,price=1 --speeds speeds.csv \
         --autoscaler karpenter-style --policy best-fit --queue srtf --rules master --check-invariants --rentals rentals.csv",
    );
    assert!(report["warnings"].to_string().contains("20 times while no task arrived or ended"));
    assert_eq!(site.rows("rentals.csv").len(), 22);
}

#[test]
fn a_replacement_is_kept_for_a_task_that_waits_for_the_next_pass() {
    let site = jobs("submit,duration,cpu 0,100,6 0,5000,2");
    metrics(
        &site,
        "--cluster 0:cpu=8,price=4,max=3,boot=2m --cluster 0:cpu=2,price=1,max=3,boot=2m --autoscaler karpenter-style \
         --pass-every 5m --rentals rentals.csv",
    );
    assert_eq!(site.rows("rentals.csv").len(), 2);
}

#[test]
fn a_drain_waits_for_a_gang_whose_spot_machines_are_seldom_all_up() {
    let site = jobs("submit,duration,cpu,tasks,gang 0,600,2,32,true");
    // At the higher rate the gang starts only once interruptions are switched off.
    for (rate, is_switched_off) in [(1.2, false), (10.0, true)] {
        let report = site.replay(&format!(
            "--cluster 0:cpu=2,max=32,price=1,spot=true,boot=10m --spot-rate {rate} --autoscaler karpenter-style \
             --after-eviction continue --lenient --check-invariants --tasks tasks.csv"
        ));
        assert_eq!(site.rows("tasks.csv")[0]["final_state"], "finished");
        assert_eq!(
            report["warnings"].to_string().contains("no longer taken away"),
            is_switched_off
        );
    }
}

#[test]
fn after_an_interruption_the_older_task_gets_the_only_machine_whatever_its_row() {
    for rows in ["old,0,500,1 young,10,500,1", "young,10,500,1 old,0,500,1"] {
        let site = jobs(&format!("id,submit,duration,cpu {rows}"));
        site.write("spot.csv", ["time,s", "0,2", "100,0", "200,1"]);
        metrics(
            &site,
            "--cluster 0:type=s,cpu=2,max=2,spot=true --autoscaler per-task --spot-series spot.csv --attempts attempts.csv",
        );
        let restart = &site.rows("attempts.csv")[2];
        assert_eq!([&restart["job_id"], &restart["start"]], ["old", "200.0"]);
    }
}
