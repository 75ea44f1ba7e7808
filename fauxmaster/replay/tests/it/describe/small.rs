//! The figures of a small made-up trace, calculated by hand.

use std::fs;

use cell::Band;
use replay::describe::{
    Autocorrelation, Correlations, Description, Dispersion, Families, HeavyTails, Limits,
    MachineFigures, Repetition, RunLengths, Sizes,
};

/// Writes a time in seconds after the trace's beginning, which is 600 s on its clock.
fn at(seconds: f64) -> String {
    format!("{:.0}", (600.0 + seconds) * 1e6)
}

/// Reads and describes the tables that consist of these rows.
fn describe(machines: &[String], jobs: &[String], tasks: &[String]) -> Option<Description> {
    let folder = tempfile::tempdir().unwrap();
    for (table, rows) in
        [("machine_events", machines), ("job_events", jobs), ("task_events", tasks)]
    {
        fs::create_dir(folder.path().join(table)).unwrap();
        fs::write(folder.path().join(table).join("part-0.csv"), rows.join("\n")).unwrap();
    }
    super::describe(folder.path())
}

/// Two hours: a service that is there before, a job of two tasks, one that fails and is evicted, and
/// a controller with its worker.
fn two_hours() -> Description {
    const SUBMIT: u8 = 0;
    const SCHEDULE: u8 = 1;
    const EVICT: u8 = 2;
    const FAIL: u8 = 3;
    const FINISH: u8 = 4;
    const KILL: u8 = 5;
    let machine = |time: &str, machine, kind| format!("{time},{machine},{kind},p,1,1");
    let machines = [
        machine("0", 1, 0),
        machine("0", 2, 0),
        machine(&at(100.0), 2, 1),
        machine(&at(160.0), 2, 0),
    ];
    let job = |time: f64, job, kind, user, name| {
        format!("{},,{job},{kind},{user},0,{name}{job},{name}", at(time))
    };
    let jobs = [
        job(10.0, 10, SUBMIT, "ann", "index"),
        job(20.0, 11, SUBMIT, "ann", "index"),
        job(110.0, 12, SUBMIT, "bob", "worker"),
        job(120.0, 13, SUBMIT, "bob", "controller"),
        job(7199.995, 13, FINISH, "bob", "controller"),
        job(7200.0, 12, KILL, "bob", "worker"),
    ];
    let service = |kind| format!("0,,1,0,1,{kind},eve,3,9,0.5,0.25,0,0");
    let free = |time: f64, job, index, kind| {
        format!("{},,{job},{index},1,{kind},ann,0,0,0.25,0.125,0,0", at(time))
    };
    let batch =
        |time: f64, job, kind| format!("{},,{job},0,1,{kind},bob,0,4,0.5,0.5,0,0", at(time));
    let tasks = [
        service(SUBMIT),
        service(SCHEDULE),
        free(10.0, 10, 0, SUBMIT),
        free(10.0, 10, 1, SUBMIT),
        free(11.0, 10, 0, SCHEDULE),
        free(11.0, 10, 1, SCHEDULE),
        free(20.0, 11, 0, SUBMIT),
        free(20.5, 11, 0, SCHEDULE),
        free(21.0, 10, 0, FINISH),
        free(31.0, 10, 1, FINISH),
        free(60.5, 11, 0, FAIL),
        free(60.6, 11, 0, SUBMIT),
        free(61.0, 11, 0, SCHEDULE),
        free(71.0, 11, 0, EVICT),
        free(71.1, 11, 0, SUBMIT),
        batch(110.0, 12, SUBMIT),
        batch(110.5, 12, SCHEDULE),
        batch(120.0, 13, SUBMIT),
        batch(120.5, 13, SCHEDULE),
        batch(7199.995, 13, FINISH),
        batch(7200.0, 12, KILL),
    ];
    describe(&machines, &jobs, &tasks).unwrap()
}

fn is_near(value: Option<f64>, expected: f64) {
    let value = value.unwrap();
    assert!((value / expected - 1.0).abs() < 1e-9, "{value} and not {expected}");
}

#[test]
fn bands_have_the_figures_of_their_jobs_and_tasks() {
    let described = two_hours();
    assert_eq!((described.jobs, described.new_tasks), (4, 5));
    assert_eq!(described.running_at_beginning[Band::Production], 1);
    assert_eq!(described.waiting_at_beginning.all(), 0);
    let bands: Vec<Band> = described.bands.iter().map(|band| band.band).collect();
    assert_eq!(bands, [Band::Free, Band::Batch, Band::Production]);
    let [free, batch, production] = &described.bands[..] else { unreachable!() };

    assert_eq!((free.jobs_per_hour, free.new_tasks_per_hour), (1.0, 1.5));
    assert_eq!(free.one_task_share, Some(0.5));
    assert_eq!(free.tasks_per_job, Some(Sizes { mean: 1.5, p90: 2, p99: 2, max: 2 }));
    assert_eq!(free.cpu_limit, Some(Limits { p25: 0.25, p50: 0.25, p75: 0.25, p99: 0.25 }));
    assert_eq!(free.memory_limit.unwrap().p50, 0.125);
    // There is one failure in 10 + 20 + 40 + 10 s.
    is_near(free.failures_per_task_hour, 45.0);
    // Four runs: one ends after 10 s and one is cut off there: 1/4. Of the other two one ends after
    // 20 s: 1 − 3/4 · 1/2 = 5/8. The last one ends after 40 s.
    assert_eq!(free.run_s.count, 4);
    for (length, expected) in
        [(free.run_s.p25, 10.0), (free.run_s.p50, 20.0), (free.run_s.p75, 40.0)]
    {
        assert!((1.0..1.016).contains(&(length.unwrap() / expected)), "{length:?}, {expected}");
    }
    // Only one job finished, which is too few to correlate.
    let nothing =
        Correlations { cpu_with_memory: None, memory_with_run: None, tasks_with_run: None };
    assert_eq!(free.correlations, nothing);

    assert_eq!((batch.jobs_per_hour, batch.one_task_share), (1.0, Some(1.0)));
    // The service was there before: it arrives at no time, and its age is unknown.
    assert_eq!((production.jobs_per_hour, production.tasks_per_job), (0.0, None));
    assert_eq!((production.run_s.count, production.failures_per_task_hour), (0, Some(0.0)));
}

#[test]
fn arrivals_have_a_rate_and_cluster() {
    let described = two_hours();
    let rate = described.rate;
    // All four jobs come in the first of two hours.
    assert_eq!((rate.jobs_per_hour, rate.variation), (Some(2.0), Some(1.0)));
    let after = |after_hours, value| Autocorrelation { after_hours, value };
    // (4 − 2) · (0 − 2) / (2² + 2²); later hours are too few.
    let expected = [after(1, Some(-0.5)), after(2, None), after(6, None), after(24, None)];
    assert_eq!(rate.autocorrelation, expected);
    assert_eq!((rate.hours_of_day, rate.weekdays, rate.days), (None, None, None));

    let bursts = described.bursts;
    // 10, 90 and 10 s.
    is_near(bursts.gap_s, 110.0 / 3.0);
    assert_eq!(bursts.gaps_below_10_ms, Some(0.0));
    // Tasks: 5 and 0 with the mean 2.5, so the variance is 2.5².
    let hour = Dispersion { window_s: 3600, jobs: Some(2.0), tasks: Some(2.5) };
    assert_eq!(bursts.windows.last(), Some(&hour));
    assert_eq!((bursts.jobs_of_several_tasks, bursts.slow_to_arrive), (1, 0));
    assert_eq!((bursts.placements_in_a_second, bursts.placements_in_a_minute), (2, 3));
}

#[test]
fn jobs_have_things_in_common() {
    let described = two_hours();
    let HeavyTails { new_tasks, cpu_hours, returns_of_one_job } = described.heavy_tails;
    // The largest of four jobs has two of five tasks.
    assert_eq!(new_tasks, Some(0.4));
    // CPU limit times seconds: the service, both free jobs, the worker and the controller.
    let all = 0.5 * 7200.0 + 0.25 * (30.0 + 50.0) + 0.5 * 7089.5 + 0.5 * 7079.495;
    is_near(cpu_hours, 3600.0 / all);
    // In six placements, one followed a failure.
    assert_eq!(returns_of_one_job, Some(1.0 / 6.0));
    let repetition = Repetition {
        users: 2,
        first_user: Some(0.5),
        first_5_users: Some(1.0),
        first_10_users: Some(1.0),
        repeated_name: Some(0.5),
        same_size: Some(0.0),
        same_limits: Some(1.0),
        same_priority: Some(1.0),
        pairs_of_limits: 2,
    };
    assert_eq!(described.repetition, repetition);
    let RunLengths { between_jobs, within_p50, within_p90 } = described.run_lengths;
    // Logarithms of 10 and 20 s in one job, 7079.495 s in the other.
    let (a, b, c) = (10_f64.ln(), 20_f64.ln(), 7079.495_f64.ln());
    let (of_first, of_all) = ((a + b) / 2.0, (a + b + c) / 3.0);
    let within = (a - of_first).powi(2) + (b - of_first).powi(2);
    let all: f64 = [a, b, c].iter().map(|length| (length - of_all).powi(2)).sum();
    is_near(between_jobs, 1.0 - within / all);
    assert_eq!((within_p50, within_p90), (None, None));
    let families =
        Families { children: 1, parents: 1, children_p50: Some(1), children_max: Some(1) };
    assert_eq!(described.families, families);
}

#[test]
fn machines_leave_and_come_back() {
    let machines = MachineFigures {
        at_beginning: 2,
        removals: 1,
        removals_per_day: 12.0,
        share_per_day: Some(6.0),
        returns: 1,
        down_s_p10: Some(60.0),
        down_s_p50: Some(60.0),
        down_s_p90: Some(60.0),
    };
    assert_eq!(two_hours().machines, machines);
}

#[test]
fn a_moment_has_no_figures_over_time() {
    let machines = ["0,1,0,p,1,1".to_owned()];
    let tasks = ["0,,1,0,,0,eve,3,9,0.5,0.25,0,0".to_owned()];
    assert_eq!(describe(&machines, &[], &tasks), None);
}
