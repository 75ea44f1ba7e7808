//! Replays of an M/M/c queue against Erlang's C formula.

use fauxmaster::stats::{Interval, difference_of};
use fauxmaster::work::Work;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rayon::prelude::*;
use replay::Options;
use scheduler::{Accounting, Policy};

use crate::tables::{Site, assert_near};

const SERVERS: u32 = 3;
const LOAD: f64 = 0.6;
/// Long enough that whole seconds round nothing away.
const SERVICE_S: f64 = 1000.0;

/// Returns the probability of waiting and the mean wait.
fn erlang_c() -> (f64, f64) {
    let offered = LOAD * f64::from(SERVERS);
    let blocking = (1..=SERVERS).fold(1.0, |b, n| offered * b / (f64::from(n) + offered * b));
    let waits = blocking / (1.0 - LOAD * (1.0 - blocking));
    (waits, waits * SERVICE_S / (f64::from(SERVERS) - offered))
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "seconds")]
fn queue(job_count: usize, seed: u64) -> Site {
    let (mut random, mut now) = (ChaCha8Rng::seed_from_u64(seed), 0);
    let mut exponential = |mean: f64| (-mean * (1.0 - random.random::<f64>()).ln()).round() as u64;
    let job = |_| {
        now += exponential(SERVICE_S / LOAD / f64::from(SERVERS));
        (now, exponential(SERVICE_S), 1)
    };
    Site::swf_with_limit(SERVERS, -1, (0..job_count).map(job))
}

#[test]
#[expect(clippy::print_stdout, reason = "the numbers of docs/reference/validation.md")]
fn waits_are_those_of_erlang_c() {
    let (site, (probability, mean_s)) = (queue(60_000, 1), erlang_c());
    for policy in ["borg-hybrid", "kube-default"] {
        let report =
            site.replay(&format!("--policy {policy} --drain --sample-every 1000h --jobs jobs.csv"));
        let mut jobs = site.rows("jobs.csv");
        jobs.sort_by_cached_key(|job| job["job_id"].parse::<u32>().unwrap());
        // Each job starts on the server that is free first (the Kiefer–Wolfowitz recursion).
        let mut free_at = [0.0_f64; SERVERS as usize];
        for job in &jobs {
            let [submitted, started, ran] = ["submission_time", "starting_time", "execution_time"]
                .map(|it| job[it].parse::<f64>().unwrap());
            assert_eq!(started, free_at[0].max(submitted), "{policy}: {job:?}");
            free_at[0] = started + ran;
            free_at.sort_by(f64::total_cmp);
        }
        let waited = jobs.iter().filter(|job| job["waiting_time"] != "0.0").count();
        println!(
            "{policy}: {waited} waited, mean {}; Erlang C: {probability}, {mean_s}",
            report["metrics"]["wait_s"]["mean"]
        );
        // The sample itself deviates: the standard error of its mean wait is 4.5 %.
        assert_near(&(waited as f64 / 60_000.0).into(), probability, 0.04);
        assert_near(&report["metrics"]["wait_s"]["mean"], mean_s, 0.1);
        assert_near(&report["offered_load"], LOAD, 0.02);
    }
}

#[test]
#[expect(clippy::print_stdout, reason = "the numbers of docs/reference/validation.md")]
fn bootstrap_intervals_cover_the_true_wait_however_many_resamples_there_are() {
    let plain = Options::new(Policy::by_name("best-fit").unwrap(), Accounting::Limits);
    let options = Options { warm_up_us: 0, sample_every_us: 1 << 50, ..plain };
    let of_trace = |seed: u64| {
        let site = queue(1000, seed);
        let mut work = Work::read(&site.trace, Default::default(), Default::default()).unwrap();
        work.scenario.drains = true;
        let wait = |work: &Work| {
            work.replay(&options, &mut (), false, None).unwrap().metrics.value("wait_s").unwrap()
        };
        let resampled = (0..20).map(|draw| {
            let mut work = work.clone();
            work.draw_jobs(seed << 8 | draw).unwrap();
            wait(&work)
        });
        (wait(&work), resampled.collect())
    };
    let traces: Vec<(f64, Vec<f64>)> = (1..=60).into_par_iter().map(of_trace).collect();
    let truth = erlang_c().1;
    let error = (traces.iter().map(|it| (it.0 - truth).powi(2)).sum::<f64>() / 60.0).sqrt();
    // With Student's quantile for each.
    for (count, quantile) in [(5, 2.776), (20, 2.093)] {
        let intervals = traces.iter().map(|it| bootstrap_interval(it.0, &it.1[..count]));
        let covered = intervals.clone().filter(|it| (it.low..it.high).contains(&truth)).count();
        // 57 are expected, with a standard deviation of 1.7.
        assert!(covered >= 53, "{covered} of 60 with {count} resamples");
        let width = intervals.map(|it| it.high - it.low).sum::<f64>() / 60.0;
        let excess = width / (2.0 * quantile * error);
        println!("{count} resamples: {covered} of 60 covered, {excess:.2} times as wide as needed");
        assert!(excess < 2.0, "intervals as wide as {width} cover anything");
    }
    let above: usize =
        traces.iter().map(|it| it.1.iter().filter(|&&wait| wait > it.0).count()).sum();
    println!("{above} of 1,200 resamples wait longer than their trace");
    let is_inside = |(own, all): &&(f64, Vec<f64>)| {
        all.iter().any(|it| it < own) && all.iter().any(|it| it > own)
    };
    let inside = traces.iter().filter(is_inside).count();
    // A trace that is like its resamples is neither the lowest nor the highest in 19 of 21 cases.
    assert!(inside >= 48, "{inside} of 60 traces lie within their resamples");
}

/// Returns the interval around an estimate whose standard error is the deviation of the resamples' estimates.
fn bootstrap_interval(estimate: f64, resampled: &[f64]) -> Interval {
    let of_mean = difference_of(resampled).interval.unwrap();
    let half_width = (of_mean.high - of_mean.low) / 2.0 * (resampled.len() as f64).sqrt();
    Interval { low: estimate - half_width, high: estimate + half_width }
}
