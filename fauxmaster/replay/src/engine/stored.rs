//! Reads a paused replay in any released format.
//!
//! Version 1, of releases 0.2 to 0.4, has the state of the kernel and the controllers in one flat object. Before 0.4 it has no
//! collectors either, and keeps their numbers in the record.

use std::collections::BTreeMap;

use scheduler::dispatch::{SavedSerial, SavedShared};
use scheduler::own::view::FinishedJob;
use scheduler::provision::Lease;
use serde::Deserialize;
use traces_model::history::TaskNumber;
use traces_model::sample::EventCounts;

use super::paused::Paused;
use crate::controllers::{self, Refused};
use crate::kernel::Record;
use crate::kernel::agenda::ExpectedEvent;
use crate::kernel::books::job_log::{JobLog, Jobs};
use crate::kernel::books::unplaceable::Unplaceable;
use crate::kernel::handover::Handover;
use crate::kernel::machines::{Rental, SavedMachines};
use crate::kernel::saved::{
    Numbering, SavedKernel, SavedScheduler, SavedTask, SavedWork, Stranded,
};
use crate::metrics::collectors::jobs::Outcome;
use crate::metrics::collectors::schedulers::Work;
use crate::metrics::collectors::{Collectors, evictions, tasks};
use crate::metrics::packing::{LargeTask, Millionths};
use crate::pool::Shares;
use crate::report::Point;
use crate::tally::{Bands, Integral};
use crate::waits::Waits;

/// The fields of [`Paused`] in all versions. An untagged enum could not read their 128-bit numbers.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct StoredPaused {
    groups: Vec<[u64; 2]>,
    baseline: Option<Box<Paused>>,

    // Version 2.
    kernel: Option<SavedKernel>,
    controllers: controllers::Saved,
    idle_since_us: Option<u64>,
    mistakes: Option<Refused>,

    // Version 1.
    now_us: Option<u64>,
    tasks: Option<Vec<SavedTask>>,
    due: Option<Vec<ExpectedEvent>>,
    is_up: Option<Vec<bool>>,
    record: Option<StoredRecord>,
    carried: Option<StoredScheduler>,
    devices: BTreeMap<TaskNumber, u16>,
    pass_at: Option<u64>,
    deciding: SavedSerial,
    shared: SavedShared,
    nodes: Shares,
}

#[derive(Deserialize)]
struct StoredScheduler {
    session: scheduler::session::Saved,
    stranded: Vec<Stranded>,
    blocked: Vec<TaskNumber>,
    drain: StoredDrain,
    #[serde(default)]
    paces: Vec<SavedWork>,
    starts: Vec<TaskNumber>,
    numbers: Option<Vec<Option<TaskNumber>>>,
}

#[derive(Clone, Copy, Default, Deserialize)]
struct StoredDrain {
    idle_since_us: Option<u64>,
    futile_round_count: u32,
}

impl TryFrom<StoredPaused> for Paused {
    type Error = &'static str;

    fn try_from(mut stored: StoredPaused) -> Result<Self, Self::Error> {
        let Some(kernel) = stored.kernel.take() else {
            return from_version_1(stored).ok_or("a part of the replay's state is missing");
        };
        let StoredPaused { controllers, idle_since_us, mistakes, groups, baseline, .. } = stored;
        Ok(Self { kernel, controllers, idle_since_us, mistakes, groups, baseline })
    }
}

fn from_version_1(stored: StoredPaused) -> Option<Paused> {
    let mut record = stored.record?;
    let controllers = controllers::Saved {
        unfinished_drains: None,
        outages: Default::default(),
        hook_timer: controllers::hook_timer::State {
            is_due_now: record.is_tick_wanted,
            refused: record.refused_moves.take(),
        },
        migration: std::mem::take(&mut record.migration),
        provisioning: std::mem::take(&mut record.renting),
    };
    let rentals = controllers
        .provisioning
        .fleet
        .leases
        .iter()
        .map(|(&row, lease)| (row, rental_of(lease)))
        .collect();
    let drain = stored.carried.as_ref().map(|scheduler| scheduler.drain).unwrap_or_default();

    let kernel = SavedKernel {
        now_us: stored.now_us?,
        tasks: stored.tasks?,
        machines: SavedMachines { is_up: stored.is_up?, rentals, repairs_us: BTreeMap::new() },
        expected: stored.due?,
        next_pass_us: stored.pass_at,
        record: Record { futile_round_count: drain.futile_round_count, ..record.into() },
        scheduler: stored.carried.map(|scheduler| Box::new(scheduler.into())),
        devices: stored.devices,
        serial_dispatch: stored.deciding,
        shared_dispatch: stored.shared,
        pool: stored.nodes,
    };
    Some(Paused {
        kernel,
        controllers,
        idle_since_us: drain.idle_since_us,
        mistakes: None,
        groups: stored.groups,
        baseline: stored.baseline,
    })
}

/// Version 1 lacks the time of the request. Only the table of rentals shows it, which such a replay does not write.
fn rental_of(lease: &Lease) -> Rental {
    Rental {
        requested_us: lease.ready_us,
        ready_us: lease.ready_us,
        is_dedicated: lease.is_dedicated,
        is_cordoned: lease.leaves_us.is_some(),
    }
}

impl From<StoredScheduler> for SavedScheduler {
    fn from(stored: StoredScheduler) -> Self {
        Self {
            session: stored.session,
            stranded: stored.stranded,
            blocked: stored.blocked,
            work: stored.paces,
            numbering: Numbering { first_of_job: stored.starts, new_numbers: stored.numbers },
            resized: Vec::new(),
            unheard: Vec::new(),
        }
    }
}

/// The fields of the record in version 1.
#[derive(Deserialize)]
struct StoredRecord {
    began_us: u64,
    tallies: Bands<StoredTally>,
    events: EventCounts,
    begun_count: u64,
    ended_count: u64,
    points: Vec<Point>,
    large_task: Option<LargeTask>,
    #[serde(default)]
    jobs: StoredJobs,
    #[serde(default)]
    start_count: u64,
    #[serde(default)]
    is_oracle: bool,
    refused_moves: Option<Refused>,
    #[serde(default)]
    finished: Vec<FinishedJob>,
    collectors: Option<Collectors>,
    #[serde(default)]
    migration: controllers::migration::State,
    #[serde(default)]
    handover: Handover,
    #[serde(default)]
    turn_count: u64,
    #[serde(default)]
    renting: controllers::provisioning::State,
    #[serde(default)]
    is_tick_wanted: bool,
    capacity_us: Option<[u128; 2]>,
    gpu_capacity_us: Option<u128>,
    charged_us: Option<[u128; 6]>,
    packing_us: Option<Millionths<u128>>,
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
    unplaceable: Unplaceable,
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
            finished: stored.finished,
            handover: stored.handover,
            turn_count: stored.turn_count,
            futile_round_count: 0,
            usage_read_us: 0,
            counted_windows: BTreeMap::new(),
            at_end_of_averages: None,
            requeued_count: 0,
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
