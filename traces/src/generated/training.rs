//! `generated:training`: the jobs of a full GPU cluster, in three priority bands. Jobs with more than eight GPUs are gangs.
//!
//! The workload imitates no trace, but has the traits that studies of such clusters report (Jeon et al., ATC '19; Hu et al.,
//! SC '21): most jobs take one GPU, wide jobs run longer and take most of the GPU time, and run times are heavy-tailed.

use std::f64::consts::TAU;

use cell::{Band, Bytes, Capacity, Machine, MilliCpu};
use traces_model::error::TraceError;
use traces_model::history::History;
use traces_model::scale::priority_of;

use super::{DAILY_SWING, DAY_S, Draws};
use crate::format::Reader;
use crate::jobs::{self, JobRow, Jobs};
use crate::machines::add_alike;
use crate::machines::cluster::of_cluster;

const GPUS_PER_MACHINE: u32 = 8;
const MILLI_CPU_PER_GPU: u64 = 8_000;
const BYTES_PER_GPU: u64 = 64 << 30;

/// Jobs with one number of GPUs.
#[derive(Debug)]
struct Width {
    gpu_count: u32,
    /// The number of arrivals per day at scale 1.
    per_day: f64,
    median_hours: f64,
}

/// All parameters of the workload, which are our choice.
#[derive(Debug)]
pub(super) struct Parameters {
    day_count: f64,
    /// The number of machines at scale 1. The jobs ask for about 85 % of their GPU time, and for more at peaks.
    machine_count: f64,
    widths: [Width; 6],
    /// The deviation of the logarithm of a run time, and the maximum run time.
    sigma: f64,
    hours_max: f64,
    /// A job draws one of these bands, whatever its size.
    bands: [Band; 10],
}

pub(super) const PARAMETERS: Parameters = Parameters {
    day_count: 6.0,
    machine_count: 35.0,
    widths: [
        Width { gpu_count: 1, per_day: 420.0, median_hours: 0.7 },
        Width { gpu_count: 2, per_day: 130.0, median_hours: 1.0 },
        Width { gpu_count: 4, per_day: 90.0, median_hours: 1.3 },
        Width { gpu_count: 8, per_day: 50.0, median_hours: 1.8 },
        Width { gpu_count: 16, per_day: 16.0, median_hours: 2.2 },
        Width { gpu_count: 32, per_day: 6.0, median_hours: 2.5 },
    ],
    sigma: 1.2,
    hours_max: 24.0,
    bands: {
        use Band::{Batch, Free, Production};
        [Production, Production, Production, Batch, Batch, Batch, Free, Free, Free, Free]
    },
};

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a few thousand")]
pub(super) fn history(
    reader: &mut Reader<'_>,
    scale: f64,
    draws: &mut Draws,
) -> Result<History, TraceError> {
    let machines = match of_cluster(reader)? {
        Some(machines) => machines,
        None => {
            let capacity = Capacity {
                cpu: MilliCpu(MILLI_CPU_PER_GPU * u64::from(GPUS_PER_MACHINE) * 3 / 2),
                ram: Bytes(BYTES_PER_GPU * u64::from(GPUS_PER_MACHINE) * 3 / 2),
                disk: None,
                gpu_count: GPUS_PER_MACHINE,
            };
            let count = (PARAMETERS.machine_count * scale).ceil() as u64;
            let mut machines = Vec::new();
            add_alike(&mut machines, count, &Machine { capacity, ..Machine::default() })
                .map_err(|problem| reader.source.error(problem))?;
            machines
        }
    };

    let mut jobs = Jobs::new(reader.source.format.as_str().into(), true);
    for width in &PARAMETERS.widths {
        for arrival_s in arrivals_s(width.per_day * scale, draws) {
            jobs.rows.push(job(width, arrival_s, draws));
        }
    }
    jobs.rows.hold().sort_by_key(|job| job.submit);
    for (line, job) in (1..).zip(jobs.rows.hold()) {
        job.line = line;
        job.name = format!("job-{line}");
    }
    jobs::build(reader, machines, jobs)
}

/// Draws a Poisson process whose rate follows the day. Candidates come at the highest rate, and are thinned.
fn arrivals_s(per_day: f64, draws: &mut Draws) -> Vec<f64> {
    let mean_gap_s = DAY_S / per_day / (1.0 + DAILY_SWING);
    let mut arrivals_s = Vec::new();
    let mut time_s = 0.0;
    loop {
        time_s -= mean_gap_s * libm::log(draws.uniform());
        if time_s >= PARAMETERS.day_count * DAY_S {
            return arrivals_s;
        }
        let rate = 1.0 + DAILY_SWING * libm::sin(TAU * time_s / DAY_S);
        if draws.uniform() * (1.0 + DAILY_SWING) <= rate {
            arrivals_s.push(time_s);
        }
    }
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "times of a few days")]
fn job(width: &Width, arrival_s: f64, draws: &mut Draws) -> JobRow {
    let whole_seconds_us = |seconds: f64| seconds.ceil() as u64 * 1_000_000;
    let hours = (width.median_hours * draws.log_normal(PARAMETERS.sigma)).min(PARAMETERS.hours_max);
    let gpus_per_task = width.gpu_count.min(GPUS_PER_MACHINE);
    let task_count = width.gpu_count / gpus_per_task;
    JobRow {
        submit: Some(whole_seconds_us(arrival_s)),
        duration: Some(whole_seconds_us(hours * 3600.0)),
        milli_cpu: Some(MILLI_CPU_PER_GPU * u64::from(gpus_per_task)),
        ram: Some(BYTES_PER_GPU * u64::from(gpus_per_task)),
        milli_gpu: 1000 * u64::from(gpus_per_task),
        tasks: task_count,
        is_gang: Some(task_count > 1),
        priority: priority_of(draws.pick(&PARAMETERS.bands)),
        ..JobRow::new(0, String::new())
    }
}
