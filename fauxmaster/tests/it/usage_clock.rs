//! `--usage-clock progress`. The machine draws 1 kW for each busy core, so the energy is the core-hours that jobs use.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use crate::tables::{Site, assert_near};

const ON_TRACE: &str =
    "--usage usage.csv --pass-every 0s --drain --check-invariants --usage-clock trace";
const ON_PROGRESS: &str =
    "--usage usage.csv --pass-every 0s --drain --check-invariants --usage-clock progress";

/// Each table is given as its lines, with spaces between.
fn site(jobs: &str, usage: &str) -> Site {
    let site = Site::new("jobs:@/jobs.csv --cluster 1:cpu=4,ram=16Gi,idle=0,peak=4kW");
    site.write("jobs.csv", jobs.split(' '));
    site.write("usage.csv", usage.split(' '));
    site
}

/// Two jobs that use three cores for an hour. The second has to wait for the first.
fn two_in_a_row() -> Site {
    site("id,submit,duration,cpu a,0,1h,4 b,0,1h,4", "id,time,cpu a,0,3 a,3600,0 b,0,3 b,3600,0")
}

#[track_caller]
fn assert_core_hours(report: &Value, expected: f64) {
    assert_near(&report["metrics"]["energy_kwh"]["value"], expected, 1e-6);
}

fn warns_of(report: &Value, code: &str) -> bool {
    report["warning_codes"]
        .as_array()
        .is_some_and(|codes| codes.iter().any(|own| own["code"] == code))
}

#[test]
fn a_job_that_waits_takes_its_usage_along() {
    let site = two_in_a_row();
    let [on_trace, on_progress] = [ON_TRACE, ON_PROGRESS].map(|options| site.replay(options));

    assert_core_hours(&on_trace, 3.0);
    assert_core_hours(&on_progress, 6.0);
    assert_eq!(site.replay("--usage usage.csv --check-invariants"), on_progress);
    assert!(site.refusal("replay --usage-clock progress").contains("add --usage FILE"));
}

#[test]
fn the_clock_makes_no_difference_without_a_wait_or_to_constant_usage() {
    let on_time = site("id,submit,duration,cpu a,0,1h,4", "id,time,cpu a,0,3 a,1800,1");
    let constant = site(
        "id,submit,duration,cpu a,0,1h,4 b,0,1h,4",
        "id,time,cpu a,0,3 b,0,1 b,60,1 b,120,1 b,9000,2",
    );
    for site in [on_time, constant] {
        let [on_trace, on_progress] = [ON_TRACE, ON_PROGRESS].map(|options| site.replay(options));
        assert_eq!(on_trace["metrics"], on_progress["metrics"]);
    }
}

#[test]
fn usage_counts_from_the_recorded_start_whatever_else_is_replayed() {
    let jobs = "id,service,submit,start,duration,cpu a,,0,7200,1h,4";
    let usage = "id,time,cpu a,7200,1 a,9000,2";
    let alone = site(jobs, usage);
    let report = alone.replay(&format!("{ON_PROGRESS} --events events"));
    assert_core_hours(&report, 1.5);
    assert!(!warns_of(&report, "tasks_without_usage"));

    assert_core_hours(&alone.replay(&format!("{ON_PROGRESS} --load 2")), 3.0);
    let of_events = Site { trace: "google-2011:events".to_owned(), ..alone };
    assert_core_hours(&of_events.replay("--pass-every 0s --drain --usage-clock progress"), 1.5);

    // A window skips the first quarter of the job's work. The other job has no rows, and uses its request.
    let in_window = site(&format!("{jobs} b,,7200,7200,1h,1"), usage);
    assert_core_hours(
        &in_window.replay(&format!("{ON_PROGRESS} --from 15m --lenient")),
        1.25 + 1.0,
    );
    let beside_service = site(&format!("{jobs} b,web,7200,7200,1h,1"), usage);
    // The second reading may come from the cache.
    for _ in 0..2 {
        assert_core_hours(&beside_service.replay(ON_PROGRESS), 1.5 + 1.0);
    }
}

#[test]
fn a_window_skips_the_same_work_of_a_job_whose_parent_has_waited() {
    let site = site(
        "id,submit,start,duration,cpu,after a,0,1000,1h,4, b,0,5000,1h,4,a",
        "id,time,cpu a,1000,1 b,5000,1 b,6800,3 b,8600,0",
    );
    assert_core_hours(&site.replay(&format!("{ON_PROGRESS} --from 90m")), 1.5);
}

#[test]
fn a_service_stays_on_the_clock_of_the_trace() {
    let site = site(
        "id,service,submit,duration,cpu,priority a,,0,1h,4,200 b,web,1,1h,4,200",
        "id,time,cpu a,0,0 b,0,3 b,3600,1",
    );
    let [on_trace, on_progress] = [ON_TRACE, ON_PROGRESS].map(|options| site.replay(options));
    assert_eq!(on_trace["metrics"], on_progress["metrics"]);
}

#[test]
fn a_victim_repeats_the_usage_of_the_work_that_it_repeats() {
    // The victim has used 1 core for 30 minutes and 3 cores for 15 minutes. Its whole work takes 2 core-hours.
    let site = site(
        "id,submit,duration,cpu,priority a,0,1h,4,0 b,2700,1h,4,200",
        "id,time,cpu a,0,1 a,1800,3 a,3600,0 b,0,0",
    );
    for (options, core_hours) in [
        ("--after-eviction continue", 2.0),
        ("--after-eviction restart", 2.0 + 1.25),
        ("--after-eviction restart --checkpoint-interval 20m", 2.0 + 3.0 * 5.0 / 60.0),
        // In a pause, a task goes on using what it used last.
        ("--after-eviction continue --preemption-cost 10m", 2.0 + 3.0 * 10.0 / 60.0),
    ] {
        assert_core_hours(&site.replay(&format!("{ON_PROGRESS} {options}")), core_hours);
    }
}

#[test]
fn a_slowed_job_takes_longer_for_the_same_usage() {
    // Both tasks want the whole machine for the first half of their work, and so run at half speed. Speeds follow the mean
    // of a window, which is 2.5 cores from second 3300 on. The last 150 s of that half therefore take 187.5 s.
    let site =
        site("id,submit,duration,tasks,cpu a,0,1h,2,2", "id,time,cpu a,0,4 a,1800,1 a,3600,0");
    let report = site.replay(&format!("{ON_PROGRESS} --cpu-contention --jobs out.csv"));

    assert_eq!(site.column("out.csv", "finish_time").parse(), Ok(5310.0));
    let (busy_s, calm_s) = (3487.5, 5310.0 - 3487.5);
    assert_core_hours(&report, (4.0 * busy_s + 2.0 * calm_s) / 3600.0);
    let unserved = 4.0 * busy_s / (8.0 * busy_s + 2.0 * calm_s);
    assert_near(&report["metrics"]["cpu_unserved"]["value"], unserved, 1e-6);
}

#[test]
fn no_order_of_the_jobs_saves_energy() {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let (mut jobs, mut usage) =
        ("id,submit,duration,cpu,priority".to_owned(), "id,time,cpu".to_owned());
    let mut core_seconds = 0;
    for id in 0..30 {
        let (submit_s, cores) = (100 * id, random.random_range(1..=4));
        let mut time_s = submit_s;
        for _ in 0..4 {
            let (duration_s, used) = (random.random_range(1..700), random.random_range(0..=cores));
            usage += &format!(" {id},{time_s},{used}");
            core_seconds += used * duration_s;
            time_s += duration_s;
        }
        let priority = 100 * random.random_range(0..3);
        jobs += &format!(" {id},{submit_s},{},{cores},{priority}", time_s - submit_s);
    }

    let site = site(&jobs, &usage);
    for options in
        ["--policy best-fit", "--policy kube-1.34", "--queue srtf", "--policy shape-fit-2"]
    {
        let report = site.replay(&format!("{ON_PROGRESS} --after-eviction continue {options}"));
        assert_core_hours(&report, f64::from(core_seconds) / 3600.0);
    }
}
