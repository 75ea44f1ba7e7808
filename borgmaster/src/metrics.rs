//! The master's metrics. `docs/cell/monitoring.md` lists them.
//!
//! Only the leader counts what happens in the cell and exports gauges about it, so that a sum over all replicas has
//! each task once. No label holds a name, so the number of series does not depend on the cell.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use borgmaster_replica::replica::Replica;
use borgmaster_web::{Leadership, Load, Snapshot};
use cell::borglet::ExitCause;
use cell::live::closure::ClosureReason;
use cell::live::view::{PhaseKind, PlanningStatus};
use cell::live::{Amounts, DeathCause, Event, EvictCause, State, TaskStep, Timestamp, What};
use monitoring::metrics::{
    Counter, Counters, EXIT_CAUSES, Histogram, Scrape, counters, exit_cause, from_milli, latencies,
    waits,
};

use crate::rpc::Requests;

const EVICT_CAUSES: [&str; 8] = [
    "preempted",
    "machine-lost",
    "machine-drained",
    "out-of-resources",
    "updated",
    "alloc-ended",
    "moved",
    "gang-broken",
];

/// Metrics that the threads of a replica update.
#[derive(Debug)]
pub(crate) struct Metrics {
    pub disk_sync: Histogram,
    pub pass: Histogram,
    pub commit: Histogram,
    pub requests: Requests,
    submit_to_running: Histogram,
    placed: Counter,
    evicted: Counters<1>,
    exits: Counters<1>,
    leader_changes: Counter,
    consensus: Mutex<Consensus>,
    /// Number of tasks with which each job was submitted. Tasks that scaling adds have not waited since then.
    submitted: Mutex<BTreeMap<Arc<str>, u32>>,
}

/// What the replica's thread saw at its last tick.
#[derive(Clone, Copy, Debug, Default)]
struct Consensus {
    leadership: Leadership,
    term: u64,
    /// Last term in which a leader was known.
    led_term: Option<u64>,
    committed: u64,
    applied: u64,
    has_no_space: bool,
    planning: Option<PlanningStatus>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Metrics {
    pub(crate) fn new(replica: u64) -> Arc<Self> {
        let leadership = Leadership { replica, ..Leadership::default() };
        Arc::new(Self {
            disk_sync: latencies(),
            pass: latencies(),
            commit: latencies(),
            requests: Requests::default(),
            submit_to_running: waits(),
            placed: Counter::default(),
            evicted: counters(EVICT_CAUSES.map(|it| [("cause", it)])),
            exits: counters(EXIT_CAUSES.map(|it| [("cause", it)])),
            leader_changes: Counter::default(),
            consensus: Mutex::new(Consensus { leadership, ..Consensus::default() }),
            submitted: Mutex::default(),
        })
    }

    pub(crate) fn leadership(&self) -> Leadership {
        lock(&self.consensus).leadership
    }

    /// Notes who leads, and how far the log is.
    pub(crate) fn tick(&self, replica: &Replica, now: Timestamp) {
        let (node, mut it) = (replica.node(), lock(&self.consensus));
        (it.term, it.committed, it.applied) =
            (node.term(), node.committed(), replica.state().index());
        (it.has_no_space, it.planning) = (node.has_no_space(), replica.core().planning());
        it.leadership.leader = node.leader();
        if node.leader().is_some()
            && it.led_term.replace(node.term()).is_some_and(|before| before != node.term())
        {
            it.leadership.changed_at = Some(now);
            self.leader_changes.inc();
        }
    }

    /// Counts an event. `state` may be some entries later.
    pub(crate) fn count(&self, event: &Event, state: &State, is_leader: bool) {
        match &event.what {
            What::Submitted { job, uid } => {
                let spec = state.job_of(*uid).map(|it| &it.spec);
                // These jobs wait by their own choice.
                if let Some(spec) = spec.filter(|it| {
                    it.run.schedule.is_none() && it.run.predecessors().next().is_none()
                }) {
                    lock(&self.submitted).insert(Arc::clone(job), spec.count);
                }
            }
            What::Ended { job, .. } | What::Scaled { job, .. } | What::Updated { job, .. } => {
                lock(&self.submitted).remove(job);
            }
            What::Restored { .. } => lock(&self.submitted).clear(),
            What::Task { job, task, step: TaskStep::Started, .. } if is_leader => {
                let is_original =
                    lock(&self.submitted).get(job).is_some_and(|&count| task.index < count);
                let first = state.task_id(*task).filter(|&id| state.record(id).placed_count == 1);
                if let Some(id) = first.filter(|_| is_original) {
                    let wait_ms = event.at.since_ms(state.job_at(id.job).submitted_at);
                    self.submit_to_running.observe(from_milli(wait_ms));
                }
            }
            What::Task { step, .. } if is_leader => self.count_step(step),
            What::Task { .. } | What::Machine { .. } => {}
        }
    }

    fn count_step(&self, step: &TaskStep) {
        let exit = |cause| self.exits.get_or_create(&[("cause", exit_cause(cause))]).inc();
        match step {
            TaskStep::Scheduled | TaskStep::Chosen(_) => self.placed.inc(),
            TaskStep::Evicted(cause) => {
                self.evicted.get_or_create(&[("cause", evict_cause(*cause))]).inc()
            }
            TaskStep::Exited(cause) | TaskStep::Died(DeathCause::Failed(cause)) => exit(cause),
            TaskStep::Died(DeathCause::Finished) => exit(&ExitCause::Finished),
            TaskStep::Died(DeathCause::Killed)
            | TaskStep::Started
            | TaskStep::Notified(_)
            | TaskStep::Health(_)
            | TaskStep::Unassigned => return,
        };
    }

    /// Returns whether this replica leads, and so needs a snapshot for a scrape.
    pub(crate) fn is_leader(&self) -> bool {
        lock(&self.consensus).planning.is_some()
    }

    pub(crate) fn scrape(&self, data: &Path, snapshot: Option<&Snapshot>) -> Scrape {
        let it = *lock(&self.consensus);
        let mut scrape = Scrape::new("borgmaster");
        for (name, help, value) in [
            ("is_leader", "Whether this replica leads", it.planning.is_some().into()),
            (
                "has_leader",
                "Whether this replica knows a leader",
                it.leadership.leader.is_some().into(),
            ),
            ("term", "Raft term", it.term),
            ("log_committed_index", "Index of the last committed log entry", it.committed),
            ("log_applied_index", "Index of the last applied log entry", it.applied),
            (
                "disk_write_failing",
                "Whether this replica cannot write its log",
                it.has_no_space.into(),
            ),
        ] {
            scrape.gauge(name, help, value as f64);
        }
        if let Ok(disk) = rustix::fs::statvfs(data) {
            let free = disk.f_bavail.saturating_mul(disk.f_frsize);
            scrape.gauge("disk_free_bytes", "Free space for the data folder", free as f64);
        }
        scrape.add("leader_changes", "New leaders that this replica saw", &self.leader_changes);
        scrape.add("disk_sync_duration_seconds", "Time of a sync of the log", &self.disk_sync);
        scrape.add(
            "commit_duration_seconds",
            "Time from proposing a change to applying it",
            &self.commit,
        );
        scrape.add("pass_duration_seconds", "Time of a scheduling pass", &self.pass);
        scrape.add(
            "submit_to_running_seconds",
            "Time from a job's submission to a task's first start",
            &self.submit_to_running,
        );
        scrape.add("placed_tasks", "Placements while this replica led", &self.placed);
        scrape.add("evicted_tasks", "Evictions while this replica led", &self.evicted);
        scrape.add(
            "task_exits",
            "Tasks that ended by themselves while this replica led",
            &self.exits,
        );
        self.requests.add_to(&mut scrape);
        if let Some((planning, snapshot)) = it.planning.zip(snapshot) {
            let refused = planning.refused_count as f64;
            scrape.counter(
                "refused_placements",
                "Assignments that were outdated when applied",
                refused,
            );
            add_cell(&mut scrape, snapshot);
        }
        scrape
    }
}

const fn evict_cause(cause: EvictCause) -> &'static str {
    EVICT_CAUSES[match cause {
        EvictCause::Preempted => 0,
        EvictCause::MachineLost => 1,
        EvictCause::MachineDrained => 2,
        EvictCause::OutOfResources => 3,
        EvictCause::Updated => 4,
        EvictCause::AllocEnded => 5,
        EvictCause::Moved => 6,
        EvictCause::GangBroken => 7,
    }]
}

/// Adds the leader's gauges about the cell.
fn add_cell(scrape: &mut Scrape, snapshot: &Snapshot) {
    let summary = &snapshot.summary;
    let (cell, up) = (&summary.cell, summary.up_count);
    let down = cell.machine_down_count;
    let machines = [("up", up), ("down", down), ("unknown", cell.machine_count - up - down)];
    scrape.gauges(
        "machines",
        "Machines by health",
        machines.map(|(it, n)| ([("health", it)], n.into())),
    );
    scrape.gauge(
        "drained_machines",
        "Machines that are out of service",
        cell.machine_drained_count.into(),
    );
    let reasons = [
        ("disk-full", ClosureReason::DiskFull),
        ("failed-starts", ClosureReason::FailedStarts),
        ("recovery", ClosureReason::Recovery),
    ];
    let closed = reasons.map(|(name, reason)| {
        let closures = snapshot.state.closures().filter(|(_, closure)| closure.reason == reason);
        ([("reason", name)], closures.count() as f64)
    });
    scrape.gauges(
        "closed_machines",
        "Machines that are closed or on trial because they do not work",
        closed,
    );
    scrape.gauge(
        "mass_loss",
        "Whether so many machines are down that no task is moved",
        u8::from(cell.is_mass_loss).into(),
    );
    scrape.gauge("jobs", "Jobs that have not ended", cell.job_count.into());
    let tasks = summary.bands().flat_map(|(band, it)| {
        PhaseKind::ALL.map(|phase| {
            ([("band", band.name()), ("phase", phase.name())], it.tasks.get(phase).into())
        })
    });
    scrape.gauges("tasks", "Tasks of all jobs that the cell keeps", tasks);
    let oldest = summary.bands().map(|(band, it)| {
        let wait_ms = it.oldest_pending.map_or(0, |(since, _)| snapshot.at.since_ms(since));
        ([("band", band.name())], from_milli(wait_ms))
    });
    scrape.gauges(
        "pending_oldest_seconds",
        "Longest wait of a task that is eligible for a place",
        oldest,
    );
    type Unit = (&'static str, fn(Amounts) -> f64);
    let units: [Unit; 3] = [
        ("cpu_cores", |it| from_milli(it.cpu_milli)),
        ("ram_bytes", |it| it.ram_bytes as f64),
        ("gpus", |it| from_milli(it.gpu_milli)),
    ];
    for (unit, of) in units {
        scrape.gauge(
            &format!("capacity_{unit}"),
            "Resources of the machines that are up",
            of(summary.capacity),
        );
        let mut by_band = |name: &str, help: &str, part: fn(Load) -> Amounts| {
            let values =
                summary.bands().map(|(band, it)| ([("band", band.name())], of(part(it.load))));
            scrape.gauges(&format!("{name}_{unit}"), help, values);
        };
        by_band("limit", "Limits of the tasks that have a place", |it| it.limit);
        // GPUs are neither reclaimed nor measured.
        if unit != "gpus" {
            by_band("reservation", "Reservations of the tasks that have a place", |it| {
                it.reservation
            });
            if snapshot.has_usage() {
                by_band("usage", "Usage of running tasks, as last reported", |it| it.usage);
            }
        }
    }
}
