//! Seeded workloads with the statistics of published traces.

use cell::Band;
use traces_model::doctor::ReadOptions;
use traces_model::history::{History, HistoryOptions};

const DAY_S: f64 = 86_400.0;

fn read(name: &str) -> Result<History, String> {
    traces::history(&format!("generated:{name}"), ReadOptions::default(), HistoryOptions::default())
        .map_err(|it| it.to_string())
}

#[test]
fn the_seed_decides_the_workload() {
    let [one, again, other] = ["gpu,scale=0.1", "gpu,seed=1,scale=0.1", "gpu,scale=0.1,seed=2"]
        .map(|it| read(it).unwrap());
    assert_eq!((&one.cell, &one.acts, &one.sha256), (&again.cell, &again.acts, &again.sha256));
    assert!(one.acts != other.acts && one.sha256 != other.sha256);
    assert_eq!(read("vm,scale=0.1 --cluster 3:cpu=64,ram=1Ti").unwrap().cell.machines.len(), 3);
}

#[test]
fn the_mix_drifts_and_anti_affine_services_are_wide() {
    let history = read("drift").unwrap();
    for ((.., task), arrival_us) in history.cell.tasks().zip(history.arrivals_us()) {
        let hours = match task.limit.ram.0 >> 30 {
            2 | 6 | 12 => 0.0..=4.0,
            10 | 22 | 36 => 4.0..=8.0,
            _ => 8.0..=12.0,
        };
        assert!(hours.contains(&(arrival_us as f64 / 3.6e9)));
    }

    let jobs = read("anti-affine").unwrap().cell.jobs;
    assert!(jobs.iter().all(|job| job.spread[0].max_per_domain == Some(1)));
    assert!((40..=61).contains(&jobs.iter().map(|job| job.tasks.len()).max().unwrap()));
}

#[test]
fn daily_usage_is_seeded_and_peaks_in_the_afternoon() {
    let [history, again, other] =
        ["daily", "daily,seed=1", "daily,seed=2"].map(|name| read(name).unwrap());
    assert!(history.usage == again.usage && history.usage != other.usage);

    let usage = history.usage.as_ref().unwrap();
    let demand_at = |hour: u64| -> u64 {
        history.lives.iter().map(|life| usage.of(life.key, hour * 3_600_000_000).unwrap()[0]).sum()
    };
    for day in 0..5 {
        assert!(demand_at(24 * day + 14) * 10 > demand_at(24 * day + 2) * 12);
    }
}

#[test]
fn training_has_gangs_and_three_bands_and_fills_its_gpus() {
    let [history, again, other] =
        ["training", "training,seed=1", "training,seed=2"].map(|name| read(name).unwrap());
    assert!(history.acts == again.acts && history.acts != other.acts);

    let mut gpu_days_by_band = std::collections::BTreeMap::new();
    for ((id, job, task), life) in history.cell.tasks().zip(&history.lives) {
        assert_eq!(history.is_gang(id.job), job.tasks.len() > 1);
        let days = life.duration_us(&history.acts).unwrap() as f64 / 1e6 / DAY_S;
        *gpu_days_by_band.entry(job.priority.band()).or_insert(0.0) +=
            days * f64::from(task.limit.gpu.count);
    }
    assert_eq!(
        Vec::from_iter(gpu_days_by_band.keys()),
        [&Band::Free, &Band::Batch, &Band::Production]
    );
    assert!(history.cell.jobs.iter().any(|job| job.tasks.len() == 4));

    // 35 machines with 8 GPUs, for 6 days.
    let load = gpu_days_by_band.values().sum::<f64>() / (35.0 * 8.0 * 6.0);
    assert!((0.75..0.95).contains(&load), "{load}");
}

#[test]
fn the_hourly_peaks_of_bursty_services_add_up_to_far_more_than_their_joint_peak() {
    let history = read("bursty").unwrap();
    let usage = history.usage.as_ref().unwrap();
    let used = |key, window: u64| usage.of(key, (400 + window) * 300_000_000).unwrap()[0];
    let keys = || history.lives.iter().map(|life| life.key);

    let summed_peaks: u64 =
        keys().map(|key| (0..12).map(|window| used(key, window)).max().unwrap()).sum();
    let joint_peak: u64 =
        (0..12).map(|window| keys().map(|key| used(key, window)).sum()).max().unwrap();
    assert!(summed_peaks * 10 > joint_peak * 18, "{summed_peaks} and {joint_peak}");
}

#[test]
fn wrong_names_are_refused() {
    for (name, part) in [
        ("", "one of vm, gpu"),
        ("vm,seed=x", "whole"),
        ("vm,scale=1e9", "to 100"),
        ("vm,days=2", "write `generated:"),
    ] {
        let error = read(name).unwrap_err();
        assert!(error.contains(part), "{name}: {error}");
    }
}
