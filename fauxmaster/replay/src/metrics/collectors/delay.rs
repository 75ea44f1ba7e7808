//! Who pays for a full cell: the delay of tasks, and what preemption adds to it.
//!
//! A task's delay is its completion time minus its undisturbed run time, which equals the time that it waited plus the run
//! time that it lost. That sum is also known for a task that has not finished, so every task counts.

use cell::Band;
use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, HOUR_US, Metric, Scope, Source, TaskEvent, Unit, Value};
use crate::records::FinalState;
use crate::tally::{Bands, Integral};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Delay(Bands<OfBand>);

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct OfBand {
    /// The limits of tasks over the run time that they lost.
    lost: Integral,
    eviction_count: u64,
    cascade_count: u64,
    eviction_count_max: u32,
    /// The tasks that have not finished when the replay ends, and that would.
    unfinished_count: u64,
}

/// Selects one resource of an integral.
type Resource = fn(&Integral) -> u128;

const CPU: Resource = |integral| integral.milli_cpu_us;
const MEMORY: Resource = |integral| integral.byte_us;
const GPU: Resource = |integral| integral.milli_gpu_us;

const UP_TO_THE_END: Scope =
    Scope::CensoredBands(|source, band| source.all.delay.0[band].unfinished_count > 0);

impl Collector for Delay {
    const METRICS: &[Metric] = &[
        Metric {
            key: "lost_work_gpu_hours",
            label: "lost work, GPU-hours",
            unit: Unit::Number,
            negligible: 1.0,
            definition: "The work that evictions discarded: Σ (GPU limit × discarded run time). \
                Needs tasks with GPUs.",
            scope: Scope::Bands,
            compute: |source| in_hours(source, GPU, lost),
        },
        Metric {
            key: "cascades",
            label: "preemptions by a victim (cascades)",
            unit: Unit::Number,
            negligible: 10.0,
            definition: "The number of times that a task was preempted for a task that was itself \
                waiting after a preemption. A cascade counts in the band of the task that it evicts.",
            scope: Scope::Bands,
            compute: |source| {
                source.bands(1.0, |band| source.all.delay.0[band].cascade_count.into())
            },
        },
        Metric {
            key: "most_evictions",
            label: "most evictions of one task",
            unit: Unit::Number,
            negligible: 1.0,
            definition: "The maximum number of times that one task was evicted, for any cause.",
            scope: Scope::Bands,
            compute: |source| {
                source.by_band(|bands| {
                    let counts =
                        bands.iter().map(|&band| source.all.delay.0[band].eviction_count_max);
                    counts.max().map(f64::from)
                })
            },
        },
        Metric {
            key: "delay_core_hours",
            label: "delay, core-hours",
            unit: Unit::Number,
            negligible: 1.0,
            definition: "The completion time of each task minus its undisturbed run time, weighted \
                by size: Σ (CPU limit × (time waited + discarded run time)). An unfinished task \
                counts with its delay so far, which makes the value a lower bound.",
            scope: UP_TO_THE_END,
            compute: |source| in_hours(source, CPU, delayed),
        },
        Metric {
            key: "delay_gpu_hours",
            label: "delay, GPU-hours",
            unit: Unit::Number,
            negligible: 1.0,
            definition: "The same as `delay_core_hours`, with each task weighted by its GPUs. Needs \
                tasks with GPUs.",
            scope: UP_TO_THE_END,
            compute: |source| in_hours(source, GPU, delayed),
        },
        Metric {
            key: "delay_share",
            label: "demand delayed",
            unit: Unit::Share,
            negligible: 0.001,
            definition: "The share of the tasks' time that is delay, weighted by size: delay / \
                (delay + run time that was not discarded), up to the end of the replay. Tasks are \
                weighted by CPU, by memory and by GPUs, and the metric is the highest of the three \
                shares.",
            scope: Scope::Bands,
            compute: |source| {
                source.by_band(|bands| {
                    let shares = [CPU, MEMORY, GPU].map(|resource| share(source, bands, resource));
                    shares.into_iter().flatten().reduce(f64::max)
                })
            },
        },
    ];

    /// A checkpoint from before this collector lacks the earlier evictions, without which these metrics would be too low.
    fn applies(source: &Source<'_>) -> bool {
        source.all.delay.0.iter().all(|(band, own)| {
            let counts = source.all.evictions.0[band];
            own.eviction_count >= counts.evicted()
                && own.lost.milli_cpu_us == counts.wasted_milli_cpu_us
        })
    }

    #[inline]
    fn hear(&mut self, event: &Event<'_>, _: Clock) {
        let Event::Task { band, load, what, .. } = *event else { return };
        let own = &mut self.0[band];
        match what {
            TaskEvent::LostWork(us) => own.lost.add(load, us),
            TaskEvent::Evicted { count, is_cascade } => {
                own.eviction_count += load.count;
                own.cascade_count += u64::from(is_cascade) * load.count;
                own.eviction_count_max = own.eviction_count_max.max(count);
            }
            TaskEvent::Closed(closed) => {
                let has_more_to_do = match closed.state {
                    FinalState::Waiting => true,
                    FinalState::Running => closed.needed_us.is_some(),
                    _ => false,
                };
                own.unfinished_count += u64::from(has_more_to_do) * load.count;
            }
            _ => {}
        }
    }
}

fn lost(source: &Source<'_>, band: Band, resource: Resource) -> u128 {
    resource(&source.all.delay.0[band].lost)
}

fn delayed(source: &Source<'_>, band: Band, resource: Resource) -> u128 {
    resource(&source.all.waiting.waited[band]) + lost(source, band, resource)
}

/// Returns the run time that was not discarded. Work from the warm-up may be lost after it, so the difference saturates.
fn useful(source: &Source<'_>, band: Band, resource: Resource) -> u128 {
    resource(&source.all.allocation.ran[band]).saturating_sub(lost(source, band, resource))
}

/// Returns the share of delay in the time of some bands; `None` if their tasks do not ask for the resource.
fn share(source: &Source<'_>, bands: &[Band], resource: Resource) -> Option<f64> {
    let delay: u128 = bands.iter().map(|&band| delayed(source, band, resource)).sum();
    let work: u128 = bands.iter().map(|&band| useful(source, band, resource)).sum();
    (delay + work > 0).then(|| delay as f64 / (delay + work) as f64)
}

/// Makes a value in hours of a core or a GPU, which does not apply if no task asks for that resource.
fn in_hours(
    source: &Source<'_>,
    resource: Resource,
    amount: fn(&Source<'_>, Band, Resource) -> u128,
) -> Value {
    let is_asked_for = share(source, &Band::ALL, resource).is_some();
    source.bands(if is_asked_for { 1e3 * HOUR_US } else { 0.0 }, |band| {
        amount(source, band, resource)
    })
}
