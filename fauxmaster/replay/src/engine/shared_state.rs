//! Omega's schedulers: each takes one job at a time, plans it on a snapshot, and commits the plan when
//! its decision time is over. A claim that the cell no longer admits by then is a conflict.
//!
//! Only the first placement of an arriving task goes this way, and it preempts nobody. Initial tasks, and
//! tasks that failed or were evicted, are placed by the policy's usual passes, without decision time.
//!
//! Source: Omega (EuroSys '13) §3.4 and §4. The pause and the limits of retries are those of its public
//! simulator, `google/cluster-scheduler-simulator` at b882f26.

use std::collections::{BTreeMap, VecDeque};

use cell::TaskId;
use scheduler::{Placement, mix};
use serde::{Deserialize, Serialize};
use traces::history::TaskNumber;

use super::Engine;
use crate::metrics::schedulers::{JobClass, Work};
use crate::scenario::{Commit, Conflicts, DecisionTime, Schedulers};

/// A job has arrived once none of its tasks has for this long: Google's trace submits them some
/// microseconds apart.
const ARRIVAL_GAP_US: u64 = 1000;

/// Pause before a job with tasks left joins its queue again.
const RETRY_AFTER_US: u64 = 1_000_000;

/// A job is abandoned after so many attempts, or after so many in a row that found no room.
const ATTEMPTS_MAX: u32 = 1000;
const FRUITLESS_MAX: u32 = 100;

/// The schedulers and their queues.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct SharedState {
    /// The service scheduler or the monolithic one, then the batch schedulers.
    servers: Vec<Server>,
    /// Jobs that wait for their first attempt, by their ids in the trace.
    arrived: BTreeMap<u64, Request>,
    /// Jobs that pause before another attempt, by the end of their pause.
    pausing: VecDeque<Request>,
    /// For each machine, the number of starts in the cell up to its own last one.
    last_start: Vec<u64>,
    /// The earliest time at which any of this has to be looked at.
    pub(super) next_at: Option<u64>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Server {
    queue: VecDeque<Queued>,
    attempt: Option<Attempt>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Queued {
    /// A key of [`SharedState::arrived`].
    New(u64),
    Again(Request),
}

/// The tasks of a job that have no place yet.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Request {
    class: JobClass,
    server: usize,
    tasks: Vec<TaskNumber>,
    arrived_us: u64,
    /// No attempt begins before this time.
    ready_us: u64,
    attempt_count: u32,
    fruitless_count: u32,
}

/// A transaction in the making.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Attempt {
    request: Request,
    /// Each task with its machine and GPU devices.
    claims: Vec<(TaskNumber, usize, u16)>,
    /// Number of starts in the cell when the snapshot was taken.
    snapshot: u64,
    began_us: u64,
    ends_us: u64,
}

impl SharedState {
    /// Notes that a task starts on a machine, as the cell's start with this number.
    pub(super) fn note_start(&mut self, row: usize, start_count: u64) {
        if let Some(last) = self.last_start.get_mut(row) {
            *last = start_count;
        }
    }

    /// Does the same as [`super::Paused::renumber`].
    pub(super) fn renumber(&mut self, new: &impl Fn(TaskNumber) -> Option<TaskNumber>) {
        let mut requests: Vec<&mut Request> =
            self.arrived.values_mut().chain(&mut self.pausing).collect();
        for Server { queue, attempt } in &mut self.servers {
            requests.extend(queue.iter_mut().filter_map(|queued| match queued {
                Queued::New(_) => None,
                Queued::Again(request) => Some(request),
            }));
            if let Some(Attempt { request, claims, .. }) = attempt {
                *claims = claims.iter().filter_map(|it| Some((new(it.0)?, it.1, it.2))).collect();
                requests.push(request);
            }
        }
        for request in requests {
            request.tasks = request.tasks.iter().filter_map(|&task| new(task)).collect();
        }
    }
}

impl Engine<'_, '_> {
    /// Adds an arriving task to its job, and a new job to the queue of its scheduler.
    pub(super) fn enqueue(&mut self, number: TaskNumber, schedulers: Schedulers) {
        let task = &mut self.tasks[number as usize];
        task.is_undecided = true;
        let class = JobClass::of(task.band);
        let job = self.history.lives[number as usize].key.job;
        let (state, batch_count) = (&mut self.shared, usize::from(schedulers.batch_count));
        state.servers.resize_with(1 + batch_count, Server::default);
        state.last_start.resize(self.is_up.len(), 0);
        let server = match class {
            JobClass::Batch if batch_count > 0 => {
                let hash = mix(mix(self.options.seed) ^ job) % batch_count as u64;
                1 + usize::try_from(hash).expect("below a count")
            }
            JobClass::Batch | JobClass::Service => 0,
        };
        let request = state.arrived.entry(job).or_insert_with(|| {
            state.servers[server].queue.push_back(Queued::New(job));
            Request {
                class,
                server,
                tasks: Vec::new(),
                arrived_us: self.now_us,
                ready_us: 0,
                attempt_count: 0,
                fruitless_count: 0,
            }
        });
        request.tasks.push(number);
        request.ready_us = self.now_us + ARRIVAL_GAP_US;
        state.next_at = Some(state.next_at.map_or(request.ready_us, |at| at.min(request.ready_us)));
    }

    /// Commits the transactions that are due, and lets idle schedulers begin their next ones.
    pub(super) fn run_schedulers(&mut self, schedulers: Schedulers) {
        let now_us = self.now_us;
        for server in 0..self.shared.servers.len() {
            let attempt = &mut self.shared.servers[server].attempt;
            if let Some(attempt) = attempt.take_if(|it| it.ends_us <= now_us) {
                self.commit(attempt, schedulers);
            }
        }
        while let Some(request) = self.shared.pausing.pop_front_if(|it| it.ready_us <= now_us) {
            self.shared.servers[request.server].queue.push_back(Queued::Again(request));
        }
        let wakes = (0..self.shared.servers.len()).filter_map(|it| self.serve(it, schedulers));
        let next_at = wakes.min();
        let retry_at = self.shared.pausing.front().map(|request| request.ready_us);
        self.shared.next_at = next_at.into_iter().chain(retry_at).min();
    }

    /// Begins an attempt if the scheduler is idle and a job is ready. Returns when it has to go on.
    fn serve(&mut self, server: usize, schedulers: Schedulers) -> Option<u64> {
        loop {
            let SharedState { servers, arrived, .. } = &mut self.shared;
            let Server { queue, attempt } = &mut servers[server];
            if let Some(attempt) = attempt {
                return Some(attempt.ends_us);
            }
            if let Queued::New(job) = queue.front()?
                && arrived[job].ready_us > self.now_us
            {
                return Some(arrived[job].ready_us);
            }
            let mut request = match queue.pop_front()? {
                Queued::New(job) => arrived.remove(&job).expect("it is there until this attempt"),
                Queued::Again(request) => request,
            };
            // Tasks may have been killed meanwhile, or taken away and submitted again.
            request.tasks.retain(|&task| self.tasks[task as usize].is_undecided);
            request.tasks.sort_unstable();
            request.tasks.dedup();
            if request.attempt_count == 0 {
                self.count_wait(request.class, request.arrived_us, !request.tasks.is_empty());
            }
            if !request.tasks.is_empty() {
                self.shared.servers[server].attempt = Some(self.attempt(request, schedulers));
            }
        }
    }

    fn attempt(&mut self, request: Request, schedulers: Schedulers) -> Attempt {
        let ids: Vec<_> = request.tasks.iter().map(|&task| self.id(task)).collect();
        // A custom policy reads the time of its passes.
        self.watch.passes(self.now_us);
        let mut plan = self.session.plan(&ids);
        if self.history.gangs {
            let count = |tasks: &mut dyn Iterator<Item = TaskId>| {
                let mut counts = BTreeMap::new();
                tasks.for_each(|task| *counts.entry(task.job).or_insert(0_usize) += 1);
                counts
            };
            let (all, placed) =
                (count(&mut ids.iter().copied()), count(&mut plan.iter().map(|it| it.task)));
            plan.retain(|it| all[&it.task.job] == placed[&it.task.job]);
        }
        let own = schedulers.service_time.filter(|_| request.class == JobClass::Service);
        let DecisionTime { job_us, task_us } = own.unwrap_or(self.scenario.decision_time);
        Attempt {
            request,
            claims: plan.iter().map(|it| (self.number(it.task), it.row, it.gpu_devices)).collect(),
            snapshot: self.record.start_count,
            began_us: self.now_us,
            ends_us: self.now_us + job_us + task_us * ids.len() as u64,
        }
    }

    fn commit(&mut self, attempt: Attempt, schedulers: Schedulers) {
        let Attempt { mut request, claims, snapshot, began_us, .. } = attempt;
        let (mut accepted, mut has_conflict) = (Vec::new(), false);
        for &(task, row, gpu_devices) in &claims {
            if !self.tasks[task as usize].is_undecided {
                continue;
            }
            let is_stale =
                schedulers.conflicts == Conflicts::Coarse && self.shared.last_start[row] > snapshot;
            if is_stale || !self.session.admits(self.id(task), Placement { row, gpu_devices }) {
                has_conflict = true;
                continue;
            }
            self.session.put(self.id(task), row, Some(gpu_devices), self.now_ms());
            accepted.push((task, row));
        }
        if has_conflict && (schedulers.commit == Commit::AllOrNothing || self.history.gangs) {
            for (task, _) in std::mem::take(&mut accepted) {
                self.session.remove(self.id(task));
            }
        }
        for (task, row) in accepted {
            self.tasks[task as usize].is_undecided = false;
            self.placed(task, row);
        }
        request.tasks.retain(|&task| self.tasks[task as usize].is_undecided);
        request.attempt_count += 1;
        request.fruitless_count = if claims.is_empty() { request.fruitless_count + 1 } else { 0 };
        let gives_up =
            request.attempt_count >= ATTEMPTS_MAX || request.fruitless_count >= FRUITLESS_MAX;
        self.count_busy(request.class, began_us);
        let is_warm = self.is_warm();
        let work = self.work_of(request.class);
        work.conflict_count += u64::from(is_warm && has_conflict);
        work.success_count += u64::from(is_warm && !has_conflict && !claims.is_empty());
        work.abandoned_count += u64::from(is_warm && gives_up && !request.tasks.is_empty());
        if !gives_up && !request.tasks.is_empty() {
            request.ready_us = self.now_us + RETRY_AFTER_US;
            self.shared.pausing.push_back(request);
        }
    }

    /// Counts the waits and attempts that the end of the replay cuts off.
    pub(super) fn close_schedulers(&mut self) {
        let SharedState { servers, arrived, .. } = std::mem::take(&mut self.shared);
        for attempt in servers.into_iter().filter_map(|server| server.attempt) {
            self.count_busy(attempt.request.class, attempt.began_us);
        }
        for request in arrived.into_values() {
            self.count_wait(request.class, request.arrived_us, false);
        }
    }

    fn count_wait(&mut self, class: JobClass, arrived_us: u64, is_attempted: bool) {
        if arrived_us >= self.warm_us() {
            let wait_us = self.now_us - arrived_us;
            let work = self.work_of(class);
            work.job_count += 1;
            work.wait_us += wait_us;
            work.unattempted_count += u64::from(!is_attempted);
        }
    }

    fn count_busy(&mut self, class: JobClass, began_us: u64) {
        let busy_us = self.now_us.saturating_sub(began_us.max(self.warm_us()));
        self.work_of(class).busy_us += busy_us;
    }

    fn work_of(&mut self, class: JobClass) -> &mut Work {
        &mut self.record.scheduler_work[class as usize]
    }
}
