//! Omega's schedulers: each takes one job at a time, plans it on a snapshot, and commits the plan when
//! its decision time is over. A claim that the cell no longer admits by then is a conflict.
//!
//! Only the first placement of an arriving task goes this way, and it preempts nobody. Initial tasks, and
//! tasks that failed or were evicted, are placed by the policy's usual passes, without decision time.
//!
//! Source: Omega (EuroSys '13) §3.4 and §4. The pause and the limits of retries are those of its public
//! simulator, `google/cluster-scheduler-simulator` at b882f26.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use cell::queue::Rack;
use cell::{Job, JobId, TaskId};
use serde::{Deserialize, Serialize};

use super::{
    Arrival, DecisionTime, Dispatch, Dispatched, JobClass, Moment, Planner, SavedDispatch,
    Undecided, Work,
};
use crate::random::mix;
use crate::stage::{Admit, NEVER_MS, Order, Renamed, TaskNumber, sort};
use crate::state::snapshot::{Placement, Snapshot};

/// A job has arrived once none of its tasks has for this long: Google's trace submits them some
/// microseconds apart.
const ARRIVAL_GAP_US: u64 = 1000;

/// Pause before a job with tasks left joins its queue again.
const RETRY_AFTER_US: u64 = 1_000_000;

/// A job is abandoned after so many attempts, or after so many in a row that found no room.
/// An attempt that finds no room while a rented machine boots does not count.
const ATTEMPTS_MAX: u32 = 1000;
const FRUITLESS_MAX: u32 = 100;

/// The settings of the schedulers.
#[derive(Clone, Copy, Debug)]
pub struct Schedulers {
    /// Number of batch schedulers beside one for services; with 0, that one is monolithic.
    pub batch_count: u16,
    /// Decision times by [`JobClass`].
    pub times: [DecisionTime; 2],
    /// Whether any start on a machine since the snapshot is a conflict.
    pub is_coarse: bool,
    /// Whether a conflict undoes the whole transaction.
    pub is_all_or_nothing: bool,
    /// Whether every job is a gang.
    pub has_gangs: bool,
    /// The wish for one rack of the gangs that have none of their own.
    pub rack: Option<Rack>,
    /// Whether each scheduler takes a job of the user who has waited longest for a turn.
    pub takes_turns: bool,
    /// Seed of the hash that gives each batch job its scheduler.
    pub seed: u64,
}

/// The schedulers, and the stages that they ask beside the planner.
#[derive(Debug)]
pub(crate) struct SharedState {
    settings: Schedulers,
    admit: Option<Arc<dyn Admit>>,
    order: Option<Arc<dyn Order>>,
    /// The gangs that have their own wish for one rack.
    racks: BTreeMap<JobId, Rack>,
    state: SavedShared,
    /// Number of starts in the cell.
    start_count: u64,
}

/// The queues of the schedulers.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SavedShared {
    /// The service scheduler or the monolithic one, then the batch schedulers.
    servers: Vec<Server>,
    /// Jobs that wait for their first attempt, by their ids in the trace.
    arrived: BTreeMap<u64, Request>,
    /// Jobs that pause before an attempt, by the end of their pause.
    pausing: VecDeque<Request>,
    /// For each machine, the number of starts in the cell up to its own last one.
    last_start: Vec<u64>,
    /// The earliest time at which any of this has to be looked at.
    next_at: Option<u64>,
    /// When the last of the rented machines has booted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    boots_until_us: Option<u64>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Server {
    queue: VecDeque<Queued>,
    attempt: Option<Attempt>,
    /// If users take turns: those who have had one, the latest last.
    #[serde(default)]
    served: Vec<u32>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Queued {
    /// A key of [`SavedShared::arrived`].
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

impl SavedShared {
    /// Gives all tasks new numbers, and forgets those without one.
    pub fn renumber(&mut self, new: &dyn Fn(TaskNumber) -> Option<TaskNumber>) {
        let mut requests: Vec<&mut Request> =
            self.arrived.values_mut().chain(&mut self.pausing).collect();
        for Server { queue, attempt, .. } in &mut self.servers {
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

impl Dispatch for SharedState {
    /// Adds a new task to its job, and a new job to the queue of its scheduler.
    fn offer(&mut self, arrival: Arrival, job: &Job, now_us: u64) -> bool {
        if !arrival.is_new {
            return false;
        }
        let (state, Schedulers { batch_count, seed, .. }) = (&mut self.state, self.settings);
        let class = if job.priority.band().is_prod() { JobClass::Service } else { JobClass::Batch };
        let server = match class {
            JobClass::Batch if batch_count > 0 => {
                let hash = mix(mix(seed) ^ arrival.job) % u64::from(batch_count);
                1 + usize::try_from(hash).expect("below a count")
            }
            JobClass::Batch | JobClass::Service => 0,
        };
        let request = state.arrived.entry(arrival.job).or_insert_with(|| {
            state.servers[server].queue.push_back(Queued::New(arrival.job));
            Request {
                class,
                server,
                tasks: Vec::new(),
                arrived_us: now_us,
                ready_us: 0,
                attempt_count: 0,
                fruitless_count: 0,
            }
        });
        request.tasks.push(arrival.number);
        request.ready_us = now_us + ARRIVAL_GAP_US;
        state.next_at = state.next_at.into_iter().chain([request.ready_us]).min();
        true
    }

    fn wakes_at_us(&self) -> Option<u64> {
        self.state.next_at
    }

    fn conclude(&mut self, cell: &mut dyn Planner<'_>, at: Moment<'_>) -> Vec<Dispatched> {
        let mut done = Vec::new();
        for server in 0..self.state.servers.len() {
            let attempt = &mut self.state.servers[server].attempt;
            if let Some(attempt) = attempt.take_if(|it| it.ends_us <= at.now_us) {
                self.commit(attempt, cell, at, &mut done);
            }
        }
        done
    }

    fn commence(&mut self, cell: &mut dyn Planner<'_>, at: Moment<'_>) -> Vec<Dispatched> {
        while let Some(request) = self.state.pausing.pop_front_if(|it| it.ready_us <= at.now_us) {
            self.state.servers[request.server].queue.push_back(Queued::Again(request));
        }
        let (mut done, servers) = (Vec::new(), 0..self.state.servers.len());
        let next_at = servers.filter_map(|it| self.serve(it, cell, at, &mut done)).min();
        let retry_at = self.state.pausing.front().map(|request| request.ready_us);
        self.state.next_at = next_at.into_iter().chain(retry_at).min();
        done
    }

    fn unfinished(&self, now_us: u64) -> Vec<Dispatched> {
        let attempts = self.state.servers.iter().filter_map(|server| server.attempt.as_ref());
        let waits = self.state.arrived.values().chain(self.unadmitted());
        attempts.map(|it| it.busy(now_us)).chain(waits.map(|it| it.waited(false))).collect()
    }

    fn started(&mut self, row: usize) {
        self.start_count += 1;
        self.state.last_start[row] = self.start_count;
    }

    fn set_rack(&mut self, job: JobId, rack: Rack) {
        self.racks.insert(job, rack);
    }

    fn expect_machine(&mut self, ready_us: u64) {
        self.state.boots_until_us = self.state.boots_until_us.max(Some(ready_us));
    }

    fn unadmitted_count(&self) -> usize {
        self.admit.as_ref().map_or(0, |_| self.unadmitted().map(|it| it.tasks.len()).sum())
    }

    fn save(&self) -> SavedDispatch {
        (Default::default(), self.state.clone())
    }

    fn restore(&mut self, (_, saved): SavedDispatch, _: Renamed<'_>, _: Undecided<'_>) {
        // Releases up to `c19999f` have no servers before the first arrival.
        if !saved.servers.is_empty() {
            let snapshots = saved.servers.iter().flat_map(|it| &it.attempt).map(|it| &it.snapshot);
            self.start_count = snapshots.chain(&saved.last_start).copied().max().unwrap_or(0);
            self.state = saved;
        }
    }
}

impl Request {
    fn waited(&self, is_attempted: bool) -> Dispatched {
        Dispatched::Worked(self.class, Work::Waited { arrived_us: self.arrived_us, is_attempted })
    }
}

impl Attempt {
    fn busy(&self, now_us: u64) -> Dispatched {
        let (from_us, until_us) = (self.began_us, self.ends_us.min(now_us));
        Dispatched::Worked(self.request.class, Work::Busy { from_us, until_us })
    }
}

impl SharedState {
    pub(crate) fn new(
        settings: Schedulers,
        machine_count: usize,
        admit: Option<Arc<dyn Admit>>,
        order: Option<Arc<dyn Order>>,
    ) -> Self {
        let state = SavedShared {
            servers: vec![Server::default(); 1 + usize::from(settings.batch_count)],
            last_start: vec![0; machine_count],
            ..SavedShared::default()
        };
        Self { settings, admit, order, state, racks: BTreeMap::new(), start_count: 0 }
    }

    /// Iterates over the jobs that were held back, and have had no attempt since.
    fn unadmitted(&self) -> impl Iterator<Item = &Request> {
        let queued = self.state.servers.iter().flat_map(|it| &it.queue);
        let again = queued.filter_map(|queued| match queued {
            Queued::New(_) => None,
            Queued::Again(request) => Some(request),
        });
        again.chain(&self.state.pausing).filter(|it| it.attempt_count == 0)
    }

    fn pause(&mut self, request: Request, ready_us: u64) {
        let at = self.state.pausing.partition_point(|it| it.ready_us <= ready_us);
        self.state.pausing.insert(at, Request { ready_us, ..request });
    }

    /// Begins an attempt if the scheduler is idle and a job is ready. Returns when it has to go on.
    fn serve(
        &mut self,
        server: usize,
        cell: &mut dyn Planner<'_>,
        at: Moment<'_>,
        done: &mut Vec<Dispatched>,
    ) -> Option<u64> {
        loop {
            if let Some(attempt) = &self.state.servers[server].attempt {
                return Some(attempt.ends_us);
            }
            let turn = self.turn(server, cell.snapshot(), at);
            let SavedShared { servers, arrived, .. } = &mut self.state;
            let queue = &mut servers[server].queue;
            if let Queued::New(job) = queue.get(turn)?
                && arrived[job].ready_us > at.now_us
            {
                return Some(arrived[job].ready_us);
            }
            let mut request = match queue.remove(turn)? {
                Queued::New(job) => arrived.remove(&job).expect("it is there until this attempt"),
                Queued::Again(request) => request,
            };
            // Tasks may have been killed meanwhile, or taken away and submitted again.
            request.tasks.retain(|&task| (at.undecided)(task).is_some());
            request.tasks.sort_unstable();
            request.tasks.dedup();
            let ids: Vec<TaskId> = request.tasks.iter().copied().filter_map(at.undecided).collect();
            if request.attempt_count == 0 {
                if let Some(until_us) = self.held_until_us(&request, &ids, cell.snapshot(), at) {
                    self.pause(request, until_us);
                    continue;
                }
                done.push(request.waited(!ids.is_empty()));
            }
            if !ids.is_empty() {
                let attempt = self.attempt(request, &ids, cell, at.now_us);
                let Server { attempt: current, served, .. } = &mut self.state.servers[server];
                *current = Some(attempt);
                if self.settings.takes_turns {
                    let user = cell.snapshot().cell.job(ids[0].job).user.0;
                    served.retain(|&it| it != user);
                    served.push(user);
                }
            }
        }
    }

    /// Returns the position of the next job in a scheduler's queue: the first, or the ready one that turns and order prefer.
    fn turn(&self, server: usize, snapshot: &Snapshot<'_>, at: Moment<'_>) -> usize {
        if self.order.is_none() && !self.settings.takes_turns {
            return 0;
        }
        let first_task = |(turn, queued): (usize, &Queued)| {
            let request = match queued {
                Queued::New(job) => &self.state.arrived[job],
                Queued::Again(request) => request,
            };
            let task = request.tasks.iter().copied().find_map(at.undecided)?;
            (request.ready_us <= at.now_us).then_some((turn, task))
        };
        let queue = self.state.servers[server].queue.iter().enumerate();
        let mut ready: Vec<(usize, TaskId)> = queue.filter_map(first_task).collect();
        let served = &self.state.servers[server].served;
        ready.sort_by_cached_key(|(_, task)| {
            served.iter().position(|&it| it == snapshot.cell.job(task.job).user.0)
        });
        self.order.iter().for_each(|order| sort(&**order, snapshot, &mut ready, |it| it.1));
        ready.first().map_or(0, |it| it.0)
    }

    /// Returns when a job that is not admitted is offered again. It waits for its latest task, and with back-off for one
    /// that names no time.
    fn held_until_us(
        &self,
        request: &Request,
        ids: &[TaskId],
        snapshot: &Snapshot<'_>,
        at: Moment<'_>,
    ) -> Option<u64> {
        match self.admit.as_ref()?.held_until_ms(snapshot, ids).into_iter().max()? {
            0 => None,
            NEVER_MS.. => {
                Some(at.now_us + RETRY_AFTER_US.max((at.now_us - request.arrived_us) / 2))
            }
            until_ms => Some(until_ms * 1000),
        }
    }

    fn attempt(
        &mut self,
        request: Request,
        ids: &[TaskId],
        cell: &mut dyn Planner<'_>,
        now_us: u64,
    ) -> Attempt {
        let own_rack = ids.iter().find_map(|task| self.racks.get(&task.job)).copied();
        let mut plan = cell.plan(ids, own_rack.or(self.settings.rack));
        if self.settings.has_gangs {
            let count = |tasks: &mut dyn Iterator<Item = TaskId>| {
                let mut counts = BTreeMap::new();
                tasks.for_each(|task| *counts.entry(task.job).or_insert(0_usize) += 1);
                counts
            };
            let (all, placed) =
                (count(&mut ids.iter().copied()), count(&mut plan.iter().map(|it| it.task)));
            plan.retain(|it| all[&it.task.job] == placed[&it.task.job]);
        }
        let numbers: BTreeMap<&TaskId, &TaskNumber> = ids.iter().zip(&request.tasks).collect();
        Attempt {
            claims: plan.iter().map(|it| (*numbers[&it.task], it.row, it.gpu_devices)).collect(),
            snapshot: self.start_count,
            began_us: now_us,
            ends_us: now_us + self.settings.times[request.class as usize].of(ids.len()),
            request,
        }
    }

    fn commit(
        &mut self,
        attempt: Attempt,
        cell: &mut dyn Planner<'_>,
        at: Moment<'_>,
        done: &mut Vec<Dispatched>,
    ) {
        done.push(attempt.busy(at.now_us));
        let Attempt { mut request, claims, snapshot, began_us, .. } = attempt;
        let Schedulers { is_coarse, is_all_or_nothing, has_gangs, .. } = self.settings;
        // The owner has not heard yet of what the schedulers commit in this instant.
        let waiting = |cell: &dyn Planner<'_>, number| {
            (at.undecided)(number).filter(|&task| cell.snapshot().placement(task).is_none())
        };
        let (mut accepted, mut has_conflict) = (Vec::new(), false);
        for &(number, row, gpu_devices) in &claims {
            let Some(task) = waiting(cell, number) else { continue };
            let is_stale = is_coarse && self.state.last_start[row] > snapshot;
            match !is_stale && cell.claim(task, Placement { row, gpu_devices }, at.now_us / 1000) {
                true => accepted.push((number, task, row)),
                false => has_conflict = true,
            }
        }
        if has_conflict && (is_all_or_nothing || has_gangs) {
            accepted.drain(..).for_each(|(_, task, _)| cell.give_up(task));
        }
        for (number, _, row) in accepted {
            self.started(row);
            done.push(Dispatched::Placed(number, row));
        }
        request.tasks.retain(|&number| waiting(cell, number).is_some());
        let is_booting = self.state.boots_until_us.is_some_and(|ready_us| began_us <= ready_us);
        // The first attempt always counts, because it ends the job's wait for a scheduler.
        if !(is_booting && claims.is_empty()) || request.attempt_count == 0 {
            request.attempt_count += 1;
            request.fruitless_count =
                if claims.is_empty() { request.fruitless_count + 1 } else { 0 };
        }
        let gives_up =
            request.attempt_count >= ATTEMPTS_MAX || request.fruitless_count >= FRUITLESS_MAX;
        let (has_claims, is_abandoned) =
            (!claims.is_empty(), gives_up && !request.tasks.is_empty());
        let work = Work::Committed { has_claims, has_conflict, is_abandoned };
        done.push(Dispatched::Worked(request.class, work));
        if gives_up {
            done.extend(request.tasks.into_iter().map(Dispatched::Abandoned));
        } else if !request.tasks.is_empty() {
            self.pause(request, at.now_us + RETRY_AFTER_US);
        }
    }
}
