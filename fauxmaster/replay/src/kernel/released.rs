//! Reads the record of a checkpoint. Releases up to `c19999f` have no collectors, and keep their numbers among the kernel's.

use std::collections::BTreeMap;

use scheduler::own::view::FinishedJob;
use serde::Deserialize;
use traces::sample::EventCounts;

use super::Record;
use super::job_log::{JobLog, Jobs};
use crate::metrics::collectors::jobs::Outcome;
use crate::metrics::collectors::schedulers::Work;
use crate::metrics::collectors::{Collectors, evictions, tasks};
use crate::report::Point;
use crate::tally::{Bands, Integral};
use crate::waits::Waits;

/// The fields of [`Record`], and those that it had.
#[derive(Deserialize)]
pub(super) struct StoredRecord {
    began_us: u64,
    #[serde(default)]
    tallies: Bands<StoredTally>,
    events: EventCounts,
    begun_count: u64,
    ended_count: u64,
    points: Vec<Point>,
    large_task: Option<[i64; 3]>,
    #[serde(default)]
    jobs: StoredJobs,
    #[serde(default)]
    start_count: u64,
    #[serde(default)]
    is_oracle: bool,
    refused_moves: Option<(u64, String)>,
    #[serde(default)]
    finished: Vec<FinishedJob>,
    collectors: Option<Collectors>,
    #[serde(default)]
    migration: super::migration::Spent,
    #[serde(default)]
    handover: super::starts::Handover,
    #[serde(default)]
    turn_count: u64,
    #[serde(default)]
    renting: super::renting::Renting,
    #[serde(default)]
    is_tick_wanted: bool,
    capacity_us: Option<[u128; 2]>,
    gpu_capacity_us: Option<u128>,
    charged_us: Option<[u128; 6]>,
    packing_us: Option<[u128; 5]>,
    scheduler_work: Option<[Work; 2]>,
    cpu_shortages: Option<u64>,
    memory_shortages: Option<u64>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct StoredTally {
    ran: Integral,
    ran_placed: Integral,
    waited: Integral,
    /// By name, as they lie in three collectors now.
    counts: BTreeMap<String, u128>,
    waits: Waits,
    slowdowns: Waits,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct StoredJobs {
    open: BTreeMap<u64, Box<JobLog>>,
    unplaceable: (u64, Vec<String>),
    outcomes: Vec<Outcome>,
    spreads: Bands<(u64, u64)>,
    span_us: Option<(u64, u64)>,
    unfinished_count: u64,
}

impl From<StoredRecord> for Record {
    fn from(mut stored: StoredRecord) -> Self {
        Self {
            collectors: stored.collectors.take().unwrap_or_else(|| collectors(&stored)),
            began_us: stored.began_us,
            events: stored.events,
            begun_count: stored.begun_count,
            ended_count: stored.ended_count,
            points: stored.points,
            large_task: stored.large_task,
            jobs: Jobs { open: stored.jobs.open, unplaceable: stored.jobs.unplaceable },
            start_count: stored.start_count,
            is_oracle: stored.is_oracle,
            refused_moves: stored.refused_moves,
            finished: stored.finished,
            migration: stored.migration,
            handover: stored.handover,
            turn_count: stored.turn_count,
            renting: stored.renting,
            is_tick_wanted: stored.is_tick_wanted,
        }
    }
}

fn collectors(stored: &StoredRecord) -> Collectors {
    let mut all = Collectors::default();
    for (band, tally) in stored.tallies.iter() {
        let wide = |name: &str| tally.counts.get(name).copied().unwrap_or(0);
        let count = |name| u64::try_from(wide(name)).unwrap_or(u64::MAX);
        all.allocation.ran[band] = tally.ran;
        all.allocation.placed_milli_cpu_us[band] = tally.ran_placed.milli_cpu_us;
        all.waiting.waited[band] = tally.waited;
        all.waiting.initial_left[band] = count("initial_left");
        all.waiting.initial_waited_us[band] = wide("initial_waited_us");
        all.tasks.waits[band] = tally.waits.clone();
        all.tasks.slowdowns[band] = tally.slowdowns.clone();
        all.tasks.counts[band] = tasks::Counts {
            submitted: count("submitted"),
            placed: count("placed"),
            finished: count("finished"),
            failed: count("failed"),
            restarted: count("restarted"),
            lost: count("lost"),
            killed_running: count("killed_running"),
            killed_waiting: count("killed_waiting"),
            finished_milli_cpu_us: wide("finished_milli_cpu_us"),
            ended_milli_cpu_us: wide("ended_milli_cpu_us"),
        };
        all.evictions.0[band] = evictions::Counts {
            preempted: count("preempted"),
            moved: count("moved"),
            machine_left: count("machine_left"),
            out_of_room: count("out_of_room"),
            wasted_milli_cpu_us: wide("wasted_milli_cpu_us"),
        };
    }
    let capacity = &mut all.allocation.capacity;
    [capacity.milli_cpu_us, capacity.byte_us] = stored.capacity_us.unwrap_or_default();
    capacity.milli_gpu_us = stored.gpu_capacity_us.unwrap_or(0);
    all.allocation.charged_us = stored.charged_us.unwrap_or_default();
    all.packing.0 = stored.packing_us.unwrap_or_default();
    all.schedulers.0 = stored.scheduler_work.unwrap_or_default();
    all.shortages.0 =
        [stored.cpu_shortages, stored.memory_shortages].map(Option::unwrap_or_default);
    let jobs = &stored.jobs;
    (all.jobs.span_us, all.jobs.unfinished_count) = (jobs.span_us, jobs.unfinished_count);
    (all.jobs.outcomes, all.spread.0) = (jobs.outcomes.clone(), jobs.spreads.clone());
    all
}
