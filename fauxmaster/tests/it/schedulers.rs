//! Omega's schedulers in replays whose answers are known.

use crate::tables::{Job, Site, assert_near};

/// Every job takes 10 s to decide, and averages cover the whole replay.
const SLOW: &str = "--accounting limits --policy best-fit --decision-time job=10s --drain --average-until end --tasks tasks.csv";

fn service(at_s: u64, cores: f64) -> Job {
    Job { priority: 9, ..Job::new(at_s, 100, cores) }
}

/// Returns when each task starts, in whole seconds on the trace's clock.
fn starts(site: &Site) -> String {
    let starts = site.column("tasks.csv", "starting_time");
    starts.split(' ').map(|it| it.split('.').next().unwrap()).collect::<Vec<_>>().join(" ")
}

#[test]
fn only_with_shared_state_is_batch_independent_of_a_slow_service() {
    let site = Site::google(&[(32.0, 128.0)], &[service(700, 1.0), Job::new(701, 100, 1.0)]);
    let slow_services = format!("{SLOW} --service-decision-time job=60s --schedulers");
    let monolithic = site.replay(&format!("{slow_services} monolithic"))["metrics"].clone();
    assert_eq!(starts(&site), "760 770");
    assert_near(&monolithic["scheduler_wait_s"]["by_class"]["batch"], 59.0, 1e-3);
    // The replay lasts from 600 s to 870 s.
    assert_near(&monolithic["scheduler_busyness"]["value"], 70.0 / 270.0, 1e-3);
    let shared = site.replay(&format!("{slow_services} 2"))["metrics"].clone();
    assert_eq!(starts(&site), "760 711");
    assert_near(&shared["scheduler_busyness"]["by_class"]["batch"], 10.0 / 2.0 / 260.0, 1e-3);
    assert_eq!(shared["conflict_fraction"]["value"], 0.0);
}

#[test]
fn a_stale_snapshot_conflicts_where_the_task_no_longer_fits_or_coarsely_anywhere() {
    // Best fit sends both to the small machine; the second decides before the first commits.
    let check = |cores: f64, options: &str, expected: &str, conflicts: f64| {
        let site = Site::google(
            &[(8.0, 32.0), (32.0, 128.0)],
            &[service(700, cores), Job::new(705, 100, cores)],
        );
        let report = site.replay(&format!("{SLOW} --schedulers 1 {options}"));
        assert_eq!(starts(&site), expected, "{cores} {options}");
        assert_eq!(report["metrics"]["conflict_fraction"]["by_class"]["batch"], conflicts);
    };
    check(3.0, "", "710 715", 0.0);
    // After a pause of 1 s, the second attempt takes 10 s more.
    check(6.0, "", "710 726", 1.0);
    check(3.0, "--conflicts coarse", "710 726", 1.0);
}

#[test]
fn an_incremental_commit_keeps_what_all_or_nothing_gives_up() {
    let wide = Job { count: 2, ..Job::new(705, 100, 6.0) };
    let site = Site::google(&[(8.0, 32.0), (8.0, 32.0), (32.0, 128.0)], &[service(700, 6.0), wide]);
    site.replay(&format!("{SLOW} --schedulers 1"));
    assert_eq!(starts(&site), "710 715 726");
    site.replay(&format!("{SLOW} --schedulers 1 --commit all-or-nothing"));
    assert_eq!(starts(&site), "710 726 726");
}

#[test]
fn nobody_is_preempted_and_a_job_without_room_is_abandoned() {
    let endless = Job { runs_s: None, ..Job::new(700, 0, 8.0) };
    let site = Site::google(&[(8.0, 32.0)], &[endless, service(800, 8.0)]);
    let report = site.replay("--accounting limits --schedulers 1 --until 1h --average-until end");
    assert_eq!(report["metrics"]["preemptions"]["value"], 0.0);
    assert_eq!(report["metrics"]["unscheduled_jobs"]["by_class"]["service"], 1.0);
    // 100 attempts of 105 ms in 3,000 s.
    assert_near(
        &report["metrics"]["scheduler_busyness"]["by_class"]["service"],
        10.5 / 3000.0,
        1e-9,
    );
    assert!(report["warnings"].to_string().contains("abandoned 1 of the jobs"));
}

#[test]
fn transactions_under_way_survive_a_checkpoint() {
    // The replay pauses at 4,200 s, in the middle of both decisions and with a third job in the queue.
    let jobs = [service(4195, 6.0), Job::new(4196, 100, 6.0), Job::new(4197, 100, 1.0)];
    let site = Site::google(&[(8.0, 32.0), (32.0, 128.0)], &jobs);
    let options =
        "--accounting limits --policy best-fit --decision-time job=10s --schedulers 1 --until 2h";
    let whole = site.replay(options)["metrics"].clone();
    assert_eq!(whole["conflict_fraction"]["by_class"]["batch"], 0.5);
    assert_eq!(site.replay(&format!("{options} --checkpoint state"))["metrics"], whole);
}

#[test]
fn nothing_is_planned_or_committed_while_the_master_is_away() {
    // It is away from 900 s to 1,020 s. The first decision ends in that time, and the second would begin in it.
    let site = Site::google(&[(32.0, 128.0)], &[service(895, 1.0), Job::new(950, 100, 1.0)]);
    let report = site.replay(&format!("{SLOW} --schedulers 1 --master-outage 2m/5m"));
    assert_eq!(starts(&site), "1020 1030");
    // The replay lasts from 600 s to 1,130 s, and waiting for the master is no work.
    assert_near(
        &report["metrics"]["scheduler_busyness"]["by_class"]["service"],
        10.0 / 530.0,
        1e-3,
    );
}

#[test]
fn kube_schedulers_conflict_too() {
    let site = Site::google(&[(8.0, 32.0)], &[service(700, 6.0), Job::new(705, 100, 6.0)]);
    let options = SLOW.replace("best-fit", "kube-default");
    let report = site.replay(&format!("{options} --schedulers 1"));
    // An attempt begins every 11 s from 716 s on, and that of 815 s is the first to find the machine empty.
    assert_eq!(starts(&site), "710 825");
    assert_eq!(report["metrics"]["conflict_fraction"]["by_class"]["batch"], 1.0);
}

/// In the bundled hours a batch job of 34.9 tasks arrives every 5.27 s: (0.1 + 34.9 · 0.005) / 5.27 = 5.2 %.
#[test]
fn a_batch_scheduler_of_the_bundled_cell_is_as_busy_as_arithmetic_says() {
    let site = Site::new("google-2011-4h");
    let report = site.replay(
        "--schedulers 1 --never-ran offer --children open-loop --sample 1 --policy borg-hybrid --start recorded \
         --accounting reclaimed --after-eviction continue --pass-every 1s",
    );
    assert_near(&report["metrics"]["scheduler_busyness"]["by_class"]["batch"], 0.052, 0.03);
}

#[test]
fn what_the_schedulers_cannot_honour_is_refused() {
    let site = Site::swf(4, [(0, 100, 4), (1, 100, 1)]);
    for (options, said) in [
        ("--conflicts coarse", "--schedulers"),
        ("--schedulers 0", "or monolithic"),
        ("--schedulers 2 --queue easy", "does not go with"),
        ("--schedulers 2 --commit incremental", "start as a whole"),
    ] {
        let output = site.run(&format!("replay --warm-up 0s {options} --trace"));
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && error.contains(said), "{options}: {error}");
    }
}
