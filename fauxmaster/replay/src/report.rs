//! The figures that a replay reports.

use std::collections::BTreeSet;
use std::fmt;

use cell::{Band, Machine};
use optimizer_search::objective::WORTH_OF_A_MACHINE;
use scheduler::Snapshot;
use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};
use traces_model::history::History;
use traces_model::sample::{
    ByBand, EventCounts, MachinesUp, NotUp, OverCapacity, Pair, ProjectUnits, Sample, Spread,
};
use traces_model::scale::Share;
use warnings::Warning;

use crate::Autoscaled;
use crate::metrics::collectors::Collectors;
use crate::metrics::{HOUR_US, Metrics, Packing, Source};
use crate::offered_load::OfferedLoad;
use crate::pool::Pool;
use crate::tally::{Bands, Load, Tally};
use crate::waits::Waits;

const WEEK_US: f64 = 168.0 * HOUR_US;

/// The state of a replay at one moment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "StoredPoint")]
pub struct Point {
    /// The cell. Tasks that are not offered to the policy are not among the pending ones.
    #[serde(flatten)]
    pub sample: Sample,
    /// Number of waiting tasks that are not offered to the policy, because they never ran in the
    /// recording or wait for a machine of their own.
    pub held: ByBand<u64>,
    /// Share of the running tasks' CPU requests that the policy itself placed.
    pub placed_by_policy: f64,
    /// Number of machines that hold more than the accounting allows, and so take nothing new.
    pub machines_too_full: u64,
    /// How well the cell is packed, if the machines of tasks are known.
    pub packing: Option<Packing>,
    /// Time in microseconds on the trace's clock.
    #[serde(skip)]
    pub time_us: u64,
}

/// A point as it is stored, without the time in microseconds.
#[derive(Deserialize)]
struct StoredPoint {
    #[serde(flatten)]
    sample: Sample,
    held: ByBand<u64>,
    placed_by_policy: f64,
    machines_too_full: u64,
    #[serde(default)]
    packing: Option<Packing>,
}

impl From<StoredPoint> for Point {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a time on the trace's clock, which is exact below 2^53 microseconds"
    )]
    fn from(stored: StoredPoint) -> Self {
        let StoredPoint { sample, held, placed_by_policy, machines_too_full, packing } = stored;
        let time_us = (sample.time_s * 1e6).round() as u64;
        Self { sample, held, placed_by_policy, machines_too_full, packing, time_us }
    }
}

/// The result of a replay. Counts, times and integrals leave out the warm-up.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Report {
    /// The trace as given.
    pub trace: String,
    /// Hash of the trace's files.
    pub trace_sha256: String,
    /// The policy's name.
    pub policy: String,
    /// The accounting's name, or `usage` if reservations follow usage.
    pub accounting: &'static str,
    /// Reservation over limit, if it is the same for all tasks.
    pub usage_ratio: Option<Pair>,
    /// The initial state: `recorded` or `empty`.
    pub start: &'static str,
    /// The queue order within a priority: `round-robin`, `fifo`, or the name of a discipline.
    pub queue: &'static str,
    /// Whether the discipline saw true run times.
    pub oracle: bool,
    /// Whether the replay went on until its finite tasks had ended.
    pub drain: bool,
    /// How tight the cell is. That takes [a run of its own](crate::offered_load::measure), so the
    /// caller fills it in.
    #[serde(flatten)]
    pub offered_load: Option<OfferedLoad>,
    /// Reasons to read the metrics with care.
    #[serde(flatten, serialize_with = "sentences_and_codes")]
    pub warnings: Vec<Warning>,
    /// The seed.
    pub seed: u64,
    /// Beginning on the trace's clock in seconds.
    pub begin_s: f64,
    /// End on the trace's clock in seconds.
    pub end_s: f64,
    /// Duration of the warm-up in seconds.
    pub warm_up_s: f64,
    /// Time between two scheduling passes in seconds.
    pub pass_every_s: f64,
    /// Effect of evictions on work: `continue` or `restart`.
    pub after_eviction: &'static str,
    /// Mean of the running tasks' requests over the capacity of the machines in the cell.
    pub allocation: Allocation,
    /// If there is always room: mean charges over capacity for CPU, memory, GPUs, and production's
    /// limits of CPU and memory.
    #[serde(skip)]
    pub charged: [f64; 5],
    /// The [list of metrics](crate::metrics::METRICS).
    pub metrics: Metrics,
    /// The bounded slowdown of each job, censored ones as observed.
    #[serde(skip)]
    pub job_slowdowns: Vec<f64>,
    /// Submission, first start and end in seconds of the 60 consecutive jobs with the most work.
    #[serde(skip)]
    pub schedule: Vec<[f64; 3]>,
    /// Share of the running tasks' CPU requests, over time, that the policy itself placed.
    pub placed_by_policy: f64,
    /// The figures of each band that has tasks.
    pub bands: Vec<BandReport>,
    /// Figures beside those of the same work as submitted. Only under the autoscaler.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub autoscaling: Option<Autoscaled>,
    /// Tasks at the end.
    pub tasks: TaskCounts,
    /// The state at regular times.
    pub samples: Vec<Point>,
}

/// Writes the keys `warnings`, for people, and `warning_codes`, for programs.
fn sentences_and_codes<S: Serializer>(all: &[Warning], serializer: S) -> Result<S::Ok, S::Error> {
    let mut keys = serializer.serialize_map(Some(2))?;
    keys.serialize_entry("warnings", &warnings::texts(all))?;
    keys.serialize_entry("warning_codes", all)?;
    keys.end()
}

/// Mean limits of running tasks over capacity.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Allocation {
    /// CPU.
    pub cpu: f64,
    /// Memory.
    pub memory: f64,
    /// GPUs, if the cell has any.
    pub gpu: Option<f64>,
}

/// The figures of one band that are not among the [metrics](Report::metrics).
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct BandReport {
    /// The band.
    pub band: Band,
    /// Submissions that the policy was offered, with those that followed evictions and failures.
    pub submitted: u64,
    /// Placements by the policy.
    pub placed: u64,
    /// Time from submission to placement in seconds.
    pub wait_s: Quantiles,
    /// Waiting time of all tasks in hours.
    pub task_hours_pending: f64,
    /// The same with each task weighted by its worth ([`optimizer_search::objective`]), in hours of the mean machine.
    pub worth_hours_pending: f64,
    /// Running time of all tasks in weeks.
    pub task_weeks: f64,
    /// Number of preemptions whose task got another place in the same pass.
    pub moved: u64,
    /// Evictions because a machine left the cell.
    pub machine_removed: u64,
    /// Evictions because reservations on the machine rose above its capacity.
    pub out_of_room: u64,
    /// Acts that finished.
    pub finished: u64,
    /// Acts that failed.
    pub failed: u64,
    /// Runs that were killed and submitted again at once.
    pub restarted: u64,
    /// Tasks that were lost.
    pub lost: u64,
    /// Tasks that were killed while they ran.
    pub killed_running: u64,
    /// Tasks that were killed while they waited.
    pub killed_waiting: u64,
    /// Bounded slowdown of the tasks that arrived and that finish in the trace; censored if they have not ended.
    pub slowdown: Quantiles,
    /// Share of the running CPU requests, over time, that the policy itself placed.
    pub placed_by_policy: f64,
    /// Estimated share of waits that end within each time in seconds.
    pub wait_curve: Vec<(f64, f64)>,
}

/// Quantiles of durations or ratios. `None` if too many were not over to tell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Quantiles {
    /// Number of values.
    pub count: u64,
    /// The median.
    pub p50: Option<f64>,
    /// The 90th percentile.
    pub p90: Option<f64>,
    /// The 99th percentile.
    pub p99: Option<f64>,
}

/// Number of tasks in each situation at the end. Every submitted task has ended, or runs, waits or is held.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct TaskCounts {
    /// Submitted tasks, with those that were there at the beginning. A task that is queued again counts once.
    pub begun: u64,
    /// Tasks that have ended in any way, and have not been queued again.
    pub ended: u64,
    /// Running tasks.
    pub running: u64,
    /// Waiting tasks.
    pub waiting: u64,
    /// Tasks that are not offered to the policy.
    pub held: u64,
}

/// Error: these numbers do not add up, so tasks were lost or counted twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unbalanced(pub TaskCounts);

impl fmt::Display for Unbalanced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(TaskCounts { begun, ended, running, waiting, held }) = self;
        write!(
            f,
            "the replay lost tasks or counted some twice: {begun} were submitted, but {ended} ended, \
             {running} run, {waiting} wait and {held} are held"
        )
    }
}

impl std::error::Error for Unbalanced {}

impl Quantiles {
    /// Computes quantiles in units of `unit`.
    fn of(waits: &Waits, unit: f64) -> Self {
        let at = |share| waits.quantile(share).map(|value| float(value) / unit);
        Self { count: waits.count(), p50: at(0.5), p90: at(0.9), p99: at(0.99) }
    }
}

/// The maximum CPU and the maximum memory of a trace's machines.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LargestMachine {
    milli_cpu: u64,
    bytes: u64,
}

impl LargestMachine {
    pub(crate) fn of(history: &History) -> Self {
        let mut largest = Self::default();
        for Machine { capacity, .. } in nodes(history) {
            largest.milli_cpu = largest.milli_cpu.max(capacity.cpu.0);
            largest.bytes = largest.bytes.max(capacity.ram.0);
        }
        largest
    }
}

/// Describes the present state.
pub(crate) fn point(
    time_us: u64,
    history: &History,
    (snapshot, pool): (&Snapshot<'_>, Option<&Pool>),
    up_rows: &BTreeSet<usize>,
    largest: LargestMachine,
    tallies: &Bands<Tally>,
    events: EventCounts,
) -> Point {
    let cell = &history.cell;
    let cpu_share = |amount: u64| share(amount, largest.milli_cpu);
    let memory_share = |amount: u64| share(amount, largest.bytes);
    let mut capacity = Load::default();
    let mut over = OverCapacity::default();
    let mut task_counts = Vec::with_capacity(up_rows.len());
    let mut too_full = 0;
    for &row in up_rows {
        let machine = &cell.machines[row];
        let has = (machine.capacity.cpu.0, machine.capacity.ram.0);
        capacity += Load { count: 1, milli_cpu: has.0, bytes: has.1, ..Load::default() };
        let (mut all, mut production) = ((0, 0), (0, 0));
        if let Some(pool) = pool {
            capacity.count = pool.used.len() as u64;
            task_counts.extend(pool.used.iter().copied().map(u64::from));
            continue;
        }
        for &id in snapshot.tasks_on(row) {
            let job = cell.job(id.job);
            let limit = &job.tasks[id.position as usize].limit;
            all = (all.0 + limit.cpu.0, all.1 + limit.ram.0);
            if job.priority.band().is_prod() {
                production = (production.0 + limit.cpu.0, production.1 + limit.ram.0);
            }
        }
        over.cpu += u64::from(all.0 > has.0);
        over.memory += u64::from(all.1 > has.1);
        over.cpu_production_and_monitoring += u64::from(production.0 > has.0);
        over.memory_production_and_monitoring += u64::from(production.1 > has.1);
        task_counts.push(snapshot.tasks_on(row).len() as u64);
        too_full += u64::from(snapshot.free(row).iter().any(|&free| free < 0));
    }
    let of_each = |of: fn(&Tally) -> u64| ByBand(std::array::from_fn(|band| of(&tallies.0[band])));
    let milli_cpu = of_each(|tally| tally.running.milli_cpu);
    let bytes = of_each(|tally| tally.running.bytes);
    let (cpu, memory) = (milli_cpu.map(cpu_share), bytes.map(memory_share));
    let machines_up = MachinesUp {
        count: capacity.count,
        cpu: cpu_share(capacity.milli_cpu),
        memory: memory_share(capacity.bytes),
    };
    let time_s = float(time_us) / 1e6;
    Point {
        sample: Sample {
            at: format!("{:.2} h", time_s / 3600.0),
            time_s,
            running: of_each(|tally| tally.running.count),
            pending: of_each(|tally| tally.waiting.count),
            cpu_requested_running: cpu,
            memory_requested_running: memory,
            in_project_units: ProjectUnits {
                requested_milli_cpu: milli_cpu,
                requested_bytes: bytes,
                capacity_milli_cpu: capacity.milli_cpu,
                capacity_bytes: capacity.bytes,
            },
            events_so_far: events,
            requested_over_capacity: Pair {
                cpu: cpu.all().over(machines_up.cpu),
                memory: memory.all().over(machines_up.memory),
            },
            machines_up,
            machines_over_capacity: over,
            machines_up_with_tasks: task_counts.iter().filter(|&&count| count > 0).count() as u64,
            tasks_per_machine_up: Spread::of(task_counts),
            running_on_machines_not_up: NotUp {
                tasks: 0,
                cpu: Share::default(),
                memory: Share::default(),
            },
            running_without_a_request: 0,
        },
        held: of_each(|tally| tally.held.count),
        // As many decimals as the other shares, and few enough to be read back exactly.
        placed_by_policy: {
            let placed = of_each(|tally| tally.placed.milli_cpu).all();
            (ratio(placed.into(), milli_cpu.all().into()) * 1e6).round() / 1e6
        },
        machines_too_full: too_full,
        packing: None,
        time_us,
    }
}

/// Returns the real machines.
fn nodes(history: &History) -> &[Machine] {
    if history.nodes.is_empty() { &history.cell.machines } else { &history.nodes }
}

/// Returns the collectors' view by band.
pub(crate) fn bands(source: &Source<'_>) -> Vec<BandReport> {
    source.busy_bands().map(|band| of_band(band, source.all)).collect()
}

fn of_band(band: Band, all: &Collectors) -> BandReport {
    let (counts, waits, evictions) =
        (all.tasks.counts[band], &all.tasks.waits[band], all.evictions.0[band]);
    let (ran, waited) = (all.allocation.ran[band], all.waiting.waited[band]);
    BandReport {
        band,
        submitted: counts.submitted,
        placed: counts.placed,
        wait_s: Quantiles::of(waits, 1e6),
        task_hours_pending: wide(waited.count_us) / HOUR_US,
        worth_hours_pending: wide(waited.worth_us) / float(WORTH_OF_A_MACHINE) / HOUR_US,
        moved: evictions.moved,
        task_weeks: wide(ran.count_us) / WEEK_US,
        machine_removed: evictions.machine_left,
        out_of_room: evictions.out_of_room,
        finished: counts.finished,
        failed: counts.failed,
        restarted: counts.restarted,
        lost: counts.lost,
        killed_running: counts.killed_running,
        killed_waiting: counts.killed_waiting,
        slowdown: Quantiles::of(&all.tasks.slowdowns[band], 1e3),
        placed_by_policy: ratio(all.allocation.placed_milli_cpu_us[band], ran.milli_cpu_us),
        wait_curve: waits.curve().into_iter().map(|(us, share)| (float(us) / 1e6, share)).collect(),
    }
}

/// Returns a part of the largest machine, rounded to ten decimals.
fn share(amount: u64, largest: u64) -> Share {
    let parts = u128::from(amount) * u128::from(Share::ONE.0);
    let largest = u128::from(largest.max(1));
    Share(u64::try_from((parts + largest / 2) / largest).unwrap_or(u64::MAX))
}

/// Returns `part / whole`, or 0 if the whole is 0.
pub(crate) fn ratio(part: u128, whole: u128) -> f64 {
    if whole == 0 { 0.0 } else { wide(part) / wide(whole) }
}

#[expect(clippy::cast_precision_loss, reason = "reported, not computed with")]
fn wide(value: u128) -> f64 {
    value as f64
}

#[expect(clippy::cast_precision_loss, reason = "reported, not computed with")]
fn float(value: u64) -> f64 {
    value as f64
}
