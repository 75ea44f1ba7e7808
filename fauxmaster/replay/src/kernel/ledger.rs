//! Bookkeeping for each task and job: their waits and runs, and their records when they end.

use std::collections::BTreeMap;

use cell::{JobId, MachineId};
use traces::events::{Happened, TaskEventKind};
use traces::history::{Arrival, TaskNumber};

use super::Kernel;
use super::job_log::JobLog;
use super::tasks::Phase;
use crate::metrics::event::{Closed, Event, TaskEvent};
use crate::records::{FinalState, TaskRecord, seconds};
use crate::scenario::Start;
use crate::what_if::job_id;

/// Number of unplaceable jobs that a report names.
const NAMED_MAX: usize = 10;

/// Lookups that follow from the tasks, and are made anew for each stretch.
#[derive(Debug, Default)]
pub(super) struct Index {
    /// Number of each job's tasks that have not ended, with those still to come.
    left: Vec<u32>,
    /// The position of each task's job in `left`.
    job_of: Vec<u32>,
    /// The jobs on each machine, with their numbers of tasks there.
    pub(super) on_machine: Vec<Vec<(u64, u32)>>,
    /// Whether the empty cell holds the tasks of a job that are charged so much.
    is_placeable: BTreeMap<(JobId, [i64; 6]), bool>,
}

impl Index {
    pub(super) fn rename_machine(&mut self, old: MachineId, new: MachineId) {
        for (job, count) in std::mem::take(&mut self.on_machine[old.index()]) {
            for _ in 0..count {
                self.add(job, new);
            }
        }
    }

    /// Counts a task on a machine, and returns how many its job has there.
    pub(super) fn add(&mut self, job: u64, on: MachineId) -> u32 {
        let jobs = &mut self.on_machine[on.index()];
        let at = jobs.iter().position(|it| it.0 == job).unwrap_or_else(|| {
            jobs.push((job, 0));
            jobs.len() - 1
        });
        jobs[at].1 += 1;
        jobs[at].1
    }
}

impl Kernel<'_, '_> {
    /// Makes the index, and closes the jobs that this stretch no longer has.
    pub(super) fn index_jobs(&mut self) {
        self.index.on_machine = vec![Vec::new(); self.machines.row_count()];
        if !self.keeps_ledger {
            return;
        }
        let lives = &self.setup.history.lives;
        let mut keys: Vec<u64> = lives.iter().map(|life| life.key.job).collect();
        keys.dedup();
        keys.sort_unstable();
        keys.dedup();
        self.index.left = vec![0; keys.len()];
        self.index.job_of = Vec::with_capacity(lives.len());
        let mut at = 0;
        for (life, task) in lives.iter().zip(self.tasks.iter()) {
            // Mostly it is the same job as before, or the next.
            let near = (at..at + 2).find(|&at| keys.get(at) == Some(&life.key.job));
            at = near.unwrap_or_else(|| keys.partition_point(|&key| key < life.key.job));
            self.index.job_of.push(u32::try_from(at).expect("fewer than 2^32 tasks"));
            self.index.left[at] += u32::from(
                (life.arrival != Arrival::ByUpdate || task.phase() != Phase::Absent)
                    && task.phase() != Phase::Gone,
            );
            if let Phase::Running { on, .. } = task.phase() {
                self.index.add(life.key.job, on);
            }
        }
        let open = self.record.jobs.open.keys().copied();
        let gone: Vec<u64> = open
            .filter(|job| !keys.binary_search(job).is_ok_and(|at| self.index.left[at] > 0))
            .collect();
        gone.into_iter().for_each(|job| self.close_job(job));
    }

    /// Returns the log of a task's job, which the first task to arrive opens.
    fn job_log(&mut self, number: TaskNumber) -> &mut JobLog {
        let (history, task) = (self.setup.history, &self.tasks[number]);
        let open = || {
            Box::new(JobLog {
                id: job_id(history, number),
                user: history.cell.job(self.tasks.id_of_version(number).job).user.0,
                band: task.band as usize,
                is_initial: task.log.is_initial,
                submitted_us: task.arrived_us,
                ..JobLog::default()
            })
        };
        self.record.jobs.open.entry(history.lives[number as usize].key.job).or_insert_with(open)
    }

    pub(super) fn log_arrival(&mut self, number: TaskNumber) {
        let task = &mut self.tasks[number];
        (task.arrived_us, task.log.is_initial) = (self.now_us, !self.has_begun);
        if self.keeps_ledger {
            self.job_log(number);
            self.index.left[self.index.job_of[number as usize] as usize] +=
                u32::from(self.has_joined(number));
        }
    }

    /// Whether a task was not submitted with its job, which has grown by it.
    fn has_joined(&self, number: TaskNumber) -> bool {
        self.setup.history.lives[number as usize].arrival == Arrival::ByUpdate
    }

    /// Counts a wait that ends now: by a placement, or censored.
    pub(super) fn log_wait(&mut self, number: TaskNumber, since: u64, is_over: bool) {
        let is_initial = self.tasks.waits_initially(number);
        let task = &mut self.tasks[number];
        task.log.waited_us += self.now_us - since;
        self.emit_task(number, TaskEvent::Waited { since_us: since, is_over, is_initial });
    }

    pub(super) fn log_start(&mut self, number: TaskNumber, on: MachineId) {
        let now_us = self.now_us;
        let known = self.setup.knows_machines.then_some(on);
        let log = &mut self.tasks[number].log;
        log.started_us.get_or_insert(now_us);
        log.machine = known;
        if !self.keeps_ledger {
            return;
        }
        self.gauge.changed(on.index());
        let (key, width) = (self.setup.history.lives[number as usize].key.job, self.width(number));
        let wants_records = self.watch.wants_records();
        let job = match self.record.jobs.open.get_mut(&key) {
            Some(job) => job,
            None => {
                self.job_log(number);
                self.record.jobs.open.get_mut(&key).expect("it was opened")
            }
        };
        job.started_us.get_or_insert(now_us);
        job.running_count += width;
        job.running_max = job.running_max.max(job.running_count);
        let nodes = match &mut self.pool {
            Some(pool) => pool.take(number, width),
            None => &[(on.0, self.index.add(key, on))],
        };
        for &(machine, there) in nodes.iter().filter(|_| known.is_some()) {
            job.on_one_machine_max = job.on_one_machine_max.max(there);
            if wants_records && let Err(at) = job.machines.binary_search(&machine) {
                job.machines.insert(at, machine);
            }
        }
    }

    fn width(&self, number: TaskNumber) -> u32 {
        u32::try_from(self.weight(number)).unwrap_or(u32::MAX)
    }

    pub(super) fn log_stop(&mut self, number: TaskNumber, on: MachineId) {
        if !self.keeps_ledger {
            return;
        }
        self.gauge.changed(on.index());
        let key = self.setup.history.lives[number as usize].key.job;
        self.index.on_machine[on.index()].retain_mut(|(job, count)| {
            *count -= u32::from(*job == key);
            *count > 0
        });
        self.pool.iter_mut().for_each(|pool| pool.give_back(number));
        self.job_log(number).running_count -= self.width(number);
    }

    /// Closes a task that ends for good, or is censored by the end of the replay.
    pub(super) fn close_task(&mut self, number: TaskNumber, state: FinalState) {
        let has_arrived = self.tasks[number].phase() != Phase::Absent;
        let state = if self.tasks.is_held(number) { FinalState::Held } else { state };
        if has_arrived && state != FinalState::Held {
            let task = &self.tasks[number];
            let closed = Closed {
                state,
                arrived_us: task.arrived_us,
                is_initial: task.log.is_initial,
                needed_us: self.setup.duration_us(number),
                finishes: self.setup.history.lives[number as usize]
                    .finishes(&self.setup.history.acts),
            };
            self.emit_task(number, TaskEvent::Closed(closed));
        }
        if !self.keeps_ledger {
            return;
        }
        if has_arrived {
            self.add_to_job(number, state);
            if self.watch.wants_records() {
                self.record_task(number, state);
            }
        }
        self.pool.iter_mut().for_each(|pool| pool.close(number));
        let job = self.setup.history.lives[number as usize].key.job;
        let left = &mut self.index.left[self.index.job_of[number as usize] as usize];
        *left -= 1;
        if *left == 0 {
            self.close_job(job);
        }
    }

    fn add_to_job(&mut self, number: TaskNumber, state: FinalState) {
        let (now_us, task) = (self.now_us, self.tasks[number]);
        let has_joined = self.has_joined(number);
        let needed_us = self.setup.duration_us(number);
        let width = self.width(number);
        let job = self.job_log(number);
        if !has_joined {
            job.requested += task.load;
        }
        if state == FinalState::Held {
            return;
        }
        job.preemptions += task.log.preemptions.saturating_mul(width);
        job.evictions += task.log.evictions.saturating_mul(width);
        job.lost_us += task.log.lost_us.saturating_mul(width.into());
        job.last_us = now_us;
        // Nobody knows what an endless task needs, so that is taken to be the work that it got done.
        let undelayed_us = (now_us - task.log.waited_us).saturating_sub(task.log.lost_us);
        if !has_joined {
            job.ideal_end_us =
                job.ideal_end_us.max(needed_us.map_or(undelayed_us, |us| task.arrived_us + us));
        }
        job.has_failed |= state == FinalState::Failed;
        let is_settled = job.state == Some(FinalState::Timeout) && state.is_complete();
        if job.state != Some(FinalState::Running) && !is_settled {
            job.state = Some(state);
        }
    }

    fn close_job(&mut self, key: u64) {
        let Some(job) = self.record.jobs.open.remove(&key) else { return };
        self.emit(Event::JobClosed {
            key,
            job: &job,
            starts_empty: self.setup.scenario.start == Start::Empty,
        });
        self.show_finished(key, &job);
        if self.watch.wants_records() {
            self.watch.job_ended(job.record(key, self.setup.history));
        }
    }

    /// Censors all tasks and jobs that have not ended.
    pub(super) fn close_all(&mut self) {
        for number in self.tasks.numbers() {
            self.unassign(number);
            self.count_work(number);
            let state = match self.tasks[number].phase() {
                Phase::Absent | Phase::Gone => continue,
                Phase::Running { .. } => FinalState::Running,
                Phase::Waiting { since } | Phase::Starting { since, .. } => {
                    self.log_wait(number, since, false);
                    self.check_placeable(number);
                    FinalState::Waiting
                }
                Phase::Held | Phase::Stranded { .. } | Phase::Between => FinalState::Waiting,
            };
            self.close_task(number, state);
        }
        // Tasks of these jobs have yet to arrive.
        while let Some(mut open) = self.record.jobs.open.first_entry() {
            let (key, job) = (*open.key(), open.get_mut());
            if job.state.is_some_and(FinalState::has_ended) {
                (job.state, job.last_us) = (Some(FinalState::Waiting), self.now_us);
            }
            self.close_job(key);
        }
    }

    /// Names a task that was left waiting because not even the empty cell holds it, or its gang.
    pub(super) fn check_placeable(&mut self, number: TaskNumber) {
        if !self.keeps_ledger || self.setup.scenario.is_recorded {
            return;
        }
        let (id, snapshot, weight) =
            (self.tasks.id(number), self.session.snapshot(), self.weight(number));
        let (cell, charged) = (&self.setup.history.cell, snapshot.charged(id));
        let job = cell.job(id.job);
        let (count, names) = &mut self.record.jobs.unplaceable;
        let check = || {
            let needs =
                [charged[0].max(charged[4]), charged[1].max(charged[5]), charged[2], charged[3]];
            let mut missing = match self.setup.history.terms(id.job).and_then(|it| it.gang_min) {
                _ if !self.setup.history.is_gang(id.job) => 1.0,
                least => least
                    .or(self.setup.history.profile(id.job).task_counts.map(|it| it[1]))
                    .map_or(job.tasks.len() as f64, f64::from),
            };
            let is_placeable = cell.machines.iter().enumerate().any(|(row, machine)| {
                if job.constraints.iter().all(|it| it.allows(&machine.attributes)) {
                    let has = snapshot.capacities(row);
                    let is_limited = |at: &usize| {
                        needs[*at] > 0 && (*at != 2 || machine.capacity.disk.is_some())
                    };
                    let fitting = (0..4).filter(is_limited).map(|at| has[at] / needs[at] as f64);
                    missing -= fitting.fold(missing, f64::min).floor();
                }
                missing <= 0.0
            });
            if !is_placeable && names.len() < NAMED_MAX {
                names.push(format!("{}/{}", job.name, cell.task(id).index));
            }
            is_placeable
        };
        *count += weight
            * u64::from(!*self.index.is_placeable.entry((id.job, charged)).or_insert_with(check));
    }

    /// Tells the observer of an event, for each processor if it wants that.
    pub(super) fn record_event(&mut self, number: TaskNumber, event: Happened) {
        let (history, width) = (self.setup.history, self.width(number));
        let Some(pool) = self.pool.as_mut().filter(|_| self.watch.wants_processors()) else {
            let machine = event.machine.map(|id| history.cell.machine(id).name.as_str());
            let index = history.lives[event.task as usize].key.index;
            return self.watch.task_event(event, (index, machine), history);
        };
        if event.kind == TaskEventKind::Schedule {
            pool.take(number, width);
        }
        for (index, node) in (0..width).zip(pool.nodes_of(number)) {
            let node = event.machine.and(node).map(|at| history.nodes[at].name.as_str());
            self.watch.task_event(event, (index, node), history);
        }
    }

    /// Does the same for the record of a task.
    fn record_task(&mut self, number: TaskNumber, state: FinalState) {
        let (record, width) = (self.task_record(number, state), self.width(number));
        let Some(pool) = self.pool.as_ref().filter(|_| self.watch.wants_processors()) else {
            return self.watch.task_ended(record);
        };
        for (task_index, node) in (0..width).zip(pool.nodes_of(number)) {
            self.watch.task_ended(TaskRecord {
                task_index,
                machine: node.map(|at| self.setup.history.nodes[at].name.clone()),
                requested_cpu: 1.0,
                ..record.clone()
            });
        }
    }

    fn task_record(&mut self, number: TaskNumber, final_state: FinalState) -> TaskRecord {
        let (cell, task) = (&self.setup.history.cell, self.tasks[number]);
        let ran_us = match final_state.has_ended() {
            true => task.progress.ran_in_all_us,
            false => task.ran_in_all_us(self.now_us),
        };
        TaskRecord {
            job_id: self.job_log(number).id.clone(),
            task_index: self.setup.history.lives[number as usize].key.index,
            submission_time: seconds(task.arrived_us),
            starting_time: task.log.started_us.map(seconds),
            finish_time: final_state.has_ended().then(|| seconds(self.now_us)),
            waiting_time: task.log.started_us.map(|us| seconds(us - task.arrived_us)),
            queued_time: seconds(task.log.waited_us),
            execution_time: seconds(ran_us),
            final_state,
            machine: task.log.machine.map(|id| cell.machine(id).name.clone()),
            user: cell.users[cell.job(self.tasks.id(number).job).user.index()].clone(),
            band: task.band,
            initial: task.log.is_initial,
            requested_cpu: task.load.milli_cpu as f64 / 1e3,
            requested_memory: task.load.bytes,
            requested_gpus: task.load.milli_gpu as f64 / 1e3,
            preemptions: task.log.preemptions,
            evictions: task.log.evictions,
            lost_work: seconds(task.log.lost_us),
        }
    }
}
