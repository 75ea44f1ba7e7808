//! Seeded workloads with the statistics of published traces, for those who have none of these.
//!
//! Each class of tasks arrives in batches, as a Poisson process whose rate follows the day. A batch is a job. Its size and
//! the run times are log-normal, and half of the variance of a run time's logarithm is shared by the batch.
//!
//! - `kinds`: the classes and machines of each workload, with their sources.
//! - `daily`, `bursty`: services with usage, which do not arrive in batches.
//! - `training`: GPU jobs with gangs and priorities.

mod bursty;
mod daily;
mod kinds;
mod training;

use std::f64::consts::TAU;
use std::sync::Arc;

use cell::{
    Band, Bytes, Capacity, DomainKind, GpuRequest, Job, Machine, MilliCpu, MilliGpu, Resources,
    Spread, UserId,
};
use traces_model::error::TraceError;
use traces_model::history::{ActEnd, Arrival, History};
use traces_model::scale::priority_of;
use traces_model::submissions::{Run, Submission, Submissions, job_of_alike};
use traces_tables::input::InputFile;

use self::kinds::{Class, KINDS, Kind};
use crate::format::{Format, Parents, Reader};
use crate::machines::add_alike;
use crate::machines::cluster::of_cluster;
use crate::scaled::scatter;
use crate::services;

pub(crate) const FORMAT: Format = Format {
    history: Some(history),
    takes_cluster: true,
    is_job_table: true,
    ..Format::new(
        "generated",
        "generated:KIND[,seed=S][,scale=F]",
        "a synthetic workload; KIND is vm, gpu, large or services (modelled on published workloads), daily or bursty (with usage data), training (with gangs and priorities), drift, anti-affine, or one of the experimental controls unit and small",
    )
};

const DAY_S: f64 = 86_400.0;

/// Our choices: the rate swings by this share within a day, or a shorter workload; the deviation of the logarithm of a batch's size.
const DAILY_SWING: f64 = 0.2;
const BATCH_SIGMA: f64 = 1.0;

/// Our limit: some three million tasks.
const SCALE_MAX: f64 = 100.0;

/// A stream of random numbers. `libm` gives the same bits on every system.
struct Draws(u64);

impl Draws {
    /// Draws a number above 0 and below 1.
    fn uniform(&mut self) -> f64 {
        self.0 = scatter(self.0);
        ((self.0 >> 12) as f64 + 0.5) / (1_u64 << 52) as f64
    }

    fn between(&mut self, low: f64, high: f64) -> f64 {
        low + (high - low) * self.uniform()
    }

    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a position")]
    fn pick<T: Copy>(&mut self, values: &[T]) -> T {
        values[((self.uniform() * values.len() as f64) as usize).min(values.len() - 1)]
    }

    /// Draws a number with the median 1, by Box and Muller's transform.
    fn log_normal(&mut self, sigma: f64) -> f64 {
        libm::exp(
            sigma * (-2.0 * libm::log(self.uniform())).sqrt() * libm::cos(TAU * self.uniform()),
        )
    }
}

/// What makes a workload.
#[derive(Clone, Copy)]
enum Generator {
    Batches(&'static Kind),
    Daily,
    Bursty,
    Training,
}

impl Generator {
    fn all() -> impl Iterator<Item = Self> {
        KINDS.iter().map(Self::Batches).chain([Self::Daily, Self::Bursty, Self::Training])
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Batches(kind) => kind.name,
            Self::Daily => "daily",
            Self::Bursty => "bursty",
            Self::Training => "training",
        }
    }

    /// Returns the parameters as a text.
    fn tables(self) -> String {
        match self {
            Self::Batches(kind) => format!("{kind:?}"),
            Self::Daily => format!("{:?}", daily::PROFILES),
            Self::Bursty => format!("{:?}", bursty::PROFILES),
            Self::Training => format!("{:?}", training::PARAMETERS),
        }
    }
}

/// The parts of a generated workload's name.
struct Wanted {
    generator: Generator,
    seed: u64,
    scale: f64,
}

fn parse(text: &str) -> Result<Wanted, String> {
    let mut parts = text.split(',').map(str::trim);
    let name = parts.next().unwrap_or_default();
    let Some(generator) = Generator::all().find(|generator| generator.name() == name) else {
        let known: Vec<&str> = Generator::all().map(Generator::name).collect();
        return Err(format!("KIND is one of {}", known.join(", ")));
    };
    let (mut seed, mut scale) = (None, None);
    for part in parts {
        match part.split_once('=') {
            Some(("seed", value)) if seed.is_none() => {
                seed = Some(value.parse().map_err(|_| format!("{part}: expected a whole number"))?);
            }
            Some(("scale", value)) if scale.is_none() => {
                let value = value.parse().ok().filter(|it| (0.01..=SCALE_MAX).contains(it));
                scale = Some(value.ok_or_else(|| {
                    format!("{part}: expected a number from 0.01 to {SCALE_MAX}")
                })?);
            }
            _ => return Err(format!("{part:?}: write `{}`", FORMAT.syntax)),
        }
    }
    Ok(Wanted { generator, seed: seed.unwrap_or(1), scale: scale.unwrap_or(1.0) })
}

/// The arrival of a batch in seconds, its class, and the run time of each task.
type Batch = (f64, &'static Class, Vec<f64>);

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a few thousand")]
fn batches(kind: &Kind, class: &'static Class, scale: f64, draws: &mut Draws) -> Vec<Batch> {
    let count = class.batch_count * kind.share * scale;
    let (mean_size, sigma) = (class.task_count / class.batch_count, class.sigma / 2_f64.sqrt());
    // Candidates come at the highest rate, and are thinned. Those before time 0 are there at the beginning.
    let (span_s, mut all) = (kind.days * DAY_S, Vec::new());
    let before_s = span_s * kind.initial / (1.0 - kind.initial);
    let (gap_s, mut at_s) = ((span_s + before_s) / count / (1.0 + DAILY_SWING), -before_s);
    loop {
        at_s -= gap_s * libm::log(draws.uniform());
        if at_s >= span_s {
            return all;
        }
        if draws.uniform() * (1.0 + DAILY_SWING)
            > 1.0 + DAILY_SWING * libm::sin(TAU * at_s / DAY_S.min(span_s))
        {
            continue;
        }
        let factor = draws.log_normal(BATCH_SIGMA) / libm::exp(BATCH_SIGMA * BATCH_SIGMA / 2.0);
        let size =
            1 + ((mean_size - 1.0) * factor.min(kind.batch_max()) + draws.uniform()) as usize;
        let median_s = class.median_s * draws.log_normal(sigma);
        all.push((
            at_s.max(0.0),
            class,
            (0..size).map(|_| median_s * draws.log_normal(sigma)).collect(),
        ));
    }
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "amounts of the tables"
)]
fn history(reader: &mut Reader<'_>) -> Result<History, TraceError> {
    let source = reader.source;
    let Wanted { generator, seed, scale } =
        parse(source.path.as_deref().unwrap_or_default()).map_err(|it| source.error(it))?;
    // The tables are the input, so that a change to them shows when a result is verified.
    let tables = generator.tables();
    reader.hash.add(
        "generated",
        &InputFile::of("generated", format!("{tables} {seed} {scale}").as_bytes()),
    );
    let draws = &mut Draws(scatter(seed));
    let kind = match generator {
        Generator::Batches(kind) => kind,
        Generator::Daily => {
            return services::history(reader, daily::MACHINE, !seed, daily::services(scale, draws));
        }
        Generator::Bursty => {
            return services::history(
                reader,
                bursty::MACHINE,
                !seed,
                bursty::services(scale, draws),
            );
        }
        Generator::Training => return training::history(reader, scale, draws),
    };
    reader.parents = Parents::None;
    let amounts = |cores: f64, gib: f64| {
        (MilliCpu((cores * 1e3).round() as u64), Bytes((gib * 1024.0).round() as u64 * (1 << 20)))
    };
    let mut machines = Vec::new();
    for &(count, cores, gib, gpu_count) in kind.machines {
        let (cpu, ram) = amounts(cores, gib);
        let model = Machine {
            capacity: Capacity { cpu, ram, disk: None, gpu_count },
            ..Machine::default()
        };
        add_alike(&mut machines, (count * scale).ceil() as u64, &model)
            .map_err(|it| source.error(it))?;
    }
    let mut submissions = Submissions::new(reader.options);
    of_cluster(reader)?
        .unwrap_or(machines)
        .into_iter()
        .for_each(|it| submissions.add_machine(it, 0));
    submissions.cell.users = vec![kind.name.to_owned()].into();
    let of_class = |(class, stream): (_, u64)| {
        let mut drawn = batches(kind, class, scale, &mut Draws(scatter(seed) ^ scatter(!stream)));
        let phase = stream as usize * kind.phase_count() / kind.classes.len();
        for (at_s, ..) in &mut drawn {
            *at_s = (*at_s + phase as f64 * kind.days * DAY_S) / kind.phase_count() as f64;
        }
        drawn
    };
    let mut all: Vec<(u64, Batch)> =
        (0..).zip(kind.classes.iter().zip(0..).flat_map(of_class)).collect();
    all.sort_by_key(|(lot, batch)| (batch.0.to_bits(), scatter(seed ^ scatter(*lot))));
    let (micros, priority) =
        (|seconds: f64| seconds.ceil() as u64 * 1_000_000, priority_of(Band::Batch));
    let end_us = micros(kind.days * DAY_S);
    for (number, (_, (at_s, class, run_times))) in (1..).zip(all) {
        let at_us = micros(at_s);
        if !submissions.is_in_time(at_us) {
            break;
        }
        for &run_s in &run_times {
            let (run, arrival) =
                (Run::Ends { work_us: micros(run_s), end: ActEnd::Finish }, Arrival::FromOutside);
            submissions.add_tasks(
                1,
                priority,
                Submission { number, at_us, arrival, run, killed_us: None, last_us: end_us },
            );
        }
        let (cpu, ram) = amounts(class.cores, class.gib);
        let gpu = GpuRequest {
            count: class.milli_gpu.div_ceil(1000),
            milli_each: MilliGpu(class.milli_gpu.min(1000).into()),
        };
        let limit = Resources { cpu, ram, gpu, ..Resources::default() };
        let job = job_of_alike(
            format!("job-{number}"),
            UserId(0),
            priority,
            run_times.len() as u32,
            limit,
        );
        let rule = |most| Spread { domain: DomainKind::Machine, max_per_domain: Some(most) };
        submissions
            .push_job(Job { spread: class.per_machine.map(rule).into_iter().collect(), ..job });
    }
    let mut history = submissions.finish(&source.given)?;
    if kind.has_services() {
        history.log.services = Arc::new(history.lives.iter().map(|life| life.key.job).collect());
    }
    Ok(history)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_workload_has_the_counts_and_run_times_of_its_table() {
        // The batches of `anti-affine` are cut off far below those of its table.
        for kind in KINDS.iter().filter(|kind| kind.name != "anti-affine") {
            let class =
                kind.classes.iter().max_by(|a, b| a.batch_count.total_cmp(&b.batch_count)).unwrap();
            let scale = 20_000.0 / (class.batch_count * kind.share);
            let all = batches(kind, class, scale, &mut Draws(1));
            let initial = all.iter().filter(|it| it.0 == 0.0).count() as f64 / all.len() as f64;
            let mut times: Vec<f64> = all.iter().flat_map(|it| it.2.iter().copied()).collect();
            times.sort_by(f64::total_cmp);
            let check = |what: &str, found: f64, wanted: f64| {
                assert!(
                    (found - wanted).abs() <= 0.1 * wanted,
                    "{} {what}: {found} is not {wanted}",
                    kind.name
                );
            };
            check("batches", all.len() as f64, 20_000.0);
            check("initial", initial, kind.initial);
            check("tasks", times.len() as f64, class.task_count * kind.share * scale);
            check("median", times[times.len() / 2], class.median_s);
            check(
                "sigma",
                (times[times.len() * 841 / 1000] / times[times.len() / 2]).ln(),
                class.sigma,
            );
        }
    }
}
