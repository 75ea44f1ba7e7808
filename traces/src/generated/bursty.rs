//! `generated:bursty`: many small services, most of which are idle except for short bursts at random times.
//!
//! The bursts of different services rarely coincide, so a service's peak says little about the room that it needs. Steady
//! services have peaks of the same height. The workload imitates no trace, and its parameters are our choice.

use std::ops::Range;

use cell::{Bytes, Capacity, MilliCpu, Resources};

use super::Draws;
use crate::services::{Service, WINDOWS_PER_DAY, WindowUsage};

pub(super) const MACHINE: Capacity =
    Capacity { cpu: MilliCpu(8_000), ram: Bytes(64 << 30), disk: None, gpu_count: 0 };

/// The days of usage, including the one before the services start.
const DAY_COUNT: usize = 3;

const WINDOWS_PER_HOUR: f64 = 12.0;

/// A kind of service.
#[derive(Debug)]
pub(super) struct Profile {
    name: &'static str,
    /// The number of services at scale 1.
    count: f64,
    replica_counts: &'static [u32],
    /// The ranges of a service's CPU usage over its request, between bursts and in a burst.
    base_utilization: Range<f64>,
    burst_utilization: Range<f64>,
    /// The range of a service's mean number of bursts per hour. A burst lasts five minutes.
    bursts_per_hour: Range<f64>,
}

pub(super) const PROFILES: [Profile; 3] = [
    Profile {
        name: "bursty",
        count: 210.0,
        replica_counts: &[1],
        base_utilization: 0.0..0.02,
        burst_utilization: 0.15..0.45,
        bursts_per_hour: 0.7..1.7,
    },
    Profile {
        name: "steady",
        count: 90.0,
        replica_counts: &[1],
        base_utilization: 0.15..0.35,
        burst_utilization: 0.0..0.0,
        bursts_per_hour: 0.0..0.0,
    },
    Profile {
        name: "replicated",
        count: 25.0,
        replica_counts: &[2, 3, 4],
        base_utilization: 0.0..0.02,
        burst_utilization: 0.05..0.15,
        bursts_per_hour: 0.7..1.7,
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
    let request = Resources {
        cpu: MilliCpu(draws.pick(&[2_000, 4_000, 4_000])),
        ram: Bytes(draws.pick(&[1, 2]) << 30),
        ..Resources::default()
    };
    let mut within = |range: &Range<f64>| draws.between(range.start, range.end);
    let base = within(&profile.base_utilization);
    let burst = within(&profile.burst_utilization);
    let burst_chance = within(&profile.bursts_per_hour) / WINDOWS_PER_HOUR;

    let mut windows = Vec::with_capacity(DAY_COUNT * WINDOWS_PER_DAY);
    for _ in 0..DAY_COUNT * WINDOWS_PER_DAY {
        let utilization = if draws.uniform() < burst_chance { burst } else { base };
        windows.push(WindowUsage {
            milli_cpu: (request.cpu.0 as f64 * utilization) as u64,
            bytes: request.ram.0 / 2,
        });
    }

    Service {
        name: format!("{}-{number}", profile.name),
        replica_count: draws.pick(profile.replica_counts),
        request,
        windows,
    }
}
