//! `generated:daily`: services whose usage follows the time of day.
//!
//! The four profiles imitate the two extracts with usage. In Google's, services with many replicas use little of their
//! requests, and those with few use much. In Bitbrains', small VMs are mostly idle, and large ones have long bursts. The
//! parameters are round numbers near the statistics of the extracts.

use std::f64::consts::TAU;
use std::ops::Range;

use cell::{Bytes, Capacity, MilliCpu, Resources};

use super::Draws;
use crate::services::{Service, WINDOWS_PER_DAY, WindowUsage};

pub(super) const MACHINE: Capacity =
    Capacity { cpu: MilliCpu(16_000), ram: Bytes(64 << 30), disk: None, gpu_count: 0 };

/// The days of usage, including the one before the services start.
const DAY_COUNT: usize = 5;

/// The correlation between the noise of one window and that of the next.
const NOISE_CORRELATION: f64 = 0.9;

/// A kind of service.
#[derive(Debug)]
pub(super) struct Profile {
    name: &'static str,
    /// The number of services at scale 1.
    count: f64,
    replica_counts: &'static [u32],
    cores: &'static [f64],
    gibibytes_per_core: &'static [f64],
    /// The median of a service's mean CPU usage over its request, and the deviation of its logarithm.
    utilization: f64,
    utilization_sigma: f64,
    /// The range of a service's mean memory usage over its request.
    memory_utilization: Range<f64>,
    /// The deviation of the logarithm of the noise.
    noise_sigma: f64,
    /// The share of the services that have a burst at a fixed time on most days.
    bursty_share: f64,
}

pub(super) const PROFILES: [Profile; 4] = [
    Profile {
        name: "wide",
        count: 20.0,
        replica_counts: &[15, 20, 30, 40],
        cores: &[0.5, 1.0, 1.5, 2.0, 4.0],
        gibibytes_per_core: &[0.75, 1.0, 1.75, 3.0],
        utilization: 0.1,
        utilization_sigma: 0.8,
        memory_utilization: 0.05..0.6,
        noise_sigma: 0.08,
        bursty_share: 0.0,
    },
    Profile {
        name: "narrow",
        count: 45.0,
        replica_counts: &[2, 3, 5, 8],
        cores: &[2.0, 2.0, 4.0, 5.0],
        gibibytes_per_core: &[1.0, 1.75, 3.0, 4.0],
        utilization: 0.35,
        utilization_sigma: 0.5,
        memory_utilization: 0.4..0.9,
        noise_sigma: 0.08,
        bursty_share: 0.0,
    },
    Profile {
        name: "small-vm",
        count: 120.0,
        replica_counts: &[1],
        cores: &[1.0, 1.0, 2.0, 4.0],
        gibibytes_per_core: &[0.5, 1.0, 2.0, 4.0],
        utilization: 0.02,
        utilization_sigma: 1.0,
        memory_utilization: 0.1..0.6,
        noise_sigma: 0.25,
        bursty_share: 0.1,
    },
    Profile {
        name: "large-vm",
        count: 20.0,
        replica_counts: &[1],
        cores: &[8.0],
        gibibytes_per_core: &[4.0],
        utilization: 0.2,
        utilization_sigma: 0.6,
        memory_utilization: 0.1..0.6,
        noise_sigma: 0.25,
        bursty_share: 0.7,
    },
];

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a few thousand")]
pub(super) fn services(scale: f64, draws: &mut Draws) -> Vec<Service> {
    let mut services = Vec::new();
    for profile in &PROFILES {
        for number in 1..=(profile.count * scale).ceil() as u32 {
            services.push(service(profile, number, draws));
        }
    }
    services
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "amounts of one task")]
fn service(profile: &Profile, number: u32, draws: &mut Draws) -> Service {
    let cores = draws.pick(profile.cores);
    let bytes = cores * draws.pick(profile.gibibytes_per_core) * f64::from(1 << 30);
    let mean_cpu_share = profile.utilization * draws.log_normal(profile.utilization_sigma);
    let mean_memory_share =
        draws.between(profile.memory_utilization.start, profile.memory_utilization.end);
    let swing = draws.between(0.05, 0.45);
    // Most services follow the same users, and are busiest in the afternoon.
    let peak_time_of_day =
        if draws.uniform() < 0.75 { draws.between(0.5, 0.7) } else { draws.uniform() };
    let is_bursty = draws.uniform() < profile.bursty_share;
    let burst_begin = draws.between(0.0, 0.7);
    let burst_time_of_day = burst_begin..burst_begin + draws.between(0.05, 0.3);

    let mut windows = Vec::with_capacity(DAY_COUNT * WINDOWS_PER_DAY);
    let mut noise = 0.0;
    // A uniform number from -√3 to √3 has the variance 1.
    let innovation =
        profile.noise_sigma * (3.0 * (1.0 - NOISE_CORRELATION * NOISE_CORRELATION)).sqrt();
    for _ in 0..DAY_COUNT {
        let level = draws.log_normal(0.1);
        let has_burst = is_bursty && draws.uniform() < 0.7;
        for window in 0..WINDOWS_PER_DAY {
            let time_of_day = window as f64 / WINDOWS_PER_DAY as f64;
            let rhythm = swing * libm::cos(TAU * (time_of_day - peak_time_of_day));
            noise = NOISE_CORRELATION * noise + draws.between(-innovation, innovation);
            let is_in_burst = has_burst && burst_time_of_day.contains(&time_of_day);
            let cpu_share = if is_in_burst { 0.8 } else { mean_cpu_share * level * (1.0 + rhythm) };
            windows.push(WindowUsage {
                milli_cpu: (cores * 1e3 * (cpu_share * libm::exp(noise)).min(1.0)) as u64,
                bytes: (bytes * mean_memory_share * (1.0 + rhythm / 5.0 + noise / 10.0)) as u64,
            });
        }
    }

    Service {
        name: format!("{}-{number}", profile.name),
        replica_count: draws.pick(profile.replica_counts),
        request: Resources {
            cpu: MilliCpu((cores * 1e3) as u64),
            ram: Bytes(bytes as u64),
            ..Resources::default()
        },
        windows,
    }
}
