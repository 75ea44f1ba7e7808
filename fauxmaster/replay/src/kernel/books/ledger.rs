//! The ledger: the waits and attempts of each task are added up for the task and for its job, until these are closed.

use cell::MachineId;
use traces_model::history::{Arrival, TaskNumber};

use super::exposure::Services;
use super::job_index::JobIndex;
use super::job_log::{JobLog, Jobs};
use crate::kernel::tasks::{Phase, Tasks};
use crate::kernel::{Kernel, Setup};
use crate::metrics::event::{Closed, Event, TaskEvent};
use crate::records::FinalState;
use crate::scenario::Start;
use crate::watch::{Demand, Wait};
use crate::what_if::job_id;

impl Jobs {
    /// Returns the log of a task's job. The first task to arrive opens it.
    pub(super) fn of_task(
        &mut self,
        setup: &Setup<'_>,
        tasks: &Tasks<'_>,
        number: TaskNumber,
    ) -> &mut JobLog {
        self.open.entry(setup.life(number).key.job).or_insert_with(|| {
            Box::new(JobLog {
                id: job_id(setup.history, number),
                user: setup.history.cell.job(tasks.id_of_version(number).job).user.0,
                band: tasks[number].band as usize,
                is_initial: tasks[number].log.is_initial,
                submitted_us: tasks[number].arrived_us,
                ..JobLog::default()
            })
        })
    }
}

impl Kernel<'_, '_> {
    /// Makes the index of a stretch, and closes the jobs of which the stretch has no open task.
    pub(in crate::kernel) fn index_jobs(&mut self) {
        if !self.books.keeps_ledger {
            return;
        }
        self.books.jobs = JobIndex::new(self.setup.history, &self.tasks);
        if self.setup.scenario.measures_exposure {
            self.books.services = Some(Box::new(Services::new(self.setup.history, &self.tasks)));
        }
        let open = self.record.jobs.open.keys().copied();
        for job in open.filter(|&job| !self.books.jobs.has_open_tasks(job)).collect::<Vec<_>>() {
            self.close_job(job);
        }
    }

    /// Whether a task was not submitted with its job, which has grown by it.
    fn has_joined_later(&self, number: TaskNumber) -> bool {
        self.setup.life(number).arrival == Arrival::ByUpdate
    }

    /// Whether a task's first wait counts by itself. Otherwise its job waits once, until the first of its tasks starts.
    fn waits_alone(&self, number: TaskNumber) -> bool {
        !self.setup.scenario.is_of_0_6
            && !self.has_joined_later(number)
            && !self.setup.history.is_gang(self.tasks.id_of_version(number).job)
    }

    /// Whether the wait of a task, which ends now, is one of those in the metric of job waits.
    fn is_wait_of_job(&mut self, number: TaskNumber, is_over: bool) -> bool {
        let log = &self.tasks[number].log;
        if !self.books.keeps_ledger || log.is_initial {
            return false;
        }
        if self.waits_alone(number) {
            return log.started_us.is_none();
        }
        (is_over || self.tasks.id(number).position == 0)
            && self.record.jobs.of_task(&self.setup, &self.tasks, number).started_us.is_none()
    }

    /// Returns for how many tasks one task counts: in a pool for its processors, and otherwise for itself.
    pub(super) fn width(&self, number: TaskNumber) -> u32 {
        u32::try_from(self.tasks[number].load.count).unwrap_or(u32::MAX)
    }

    pub(in crate::kernel) fn log_arrival(&mut self, number: TaskNumber) {
        self.tasks[number].arrived_us = self.now_us;
        self.tasks[number].log.is_initial = !self.has_begun;
        if self.books.keeps_ledger {
            self.record.jobs.of_task(&self.setup, &self.tasks, number);
            if self.has_joined_later(number) {
                *self.books.jobs.open_task_count(number) += 1;
            }
        }
    }

    /// Counts the wait of a task, which ends now. It `is_over` if the task starts, and censored otherwise.
    pub(in crate::kernel) fn log_wait(&mut self, number: TaskNumber, is_over: bool) {
        let (Phase::Waiting { since_us } | Phase::Starting { since_us, .. }) =
            self.tasks[number].phase()
        else {
            return;
        };
        let is_initial = self.tasks.waits_initially(number);
        self.tasks[number].log.waited_us += self.now_us - since_us;
        self.emit_task(number, TaskEvent::Waited { since_us, is_over, is_initial });
        let from_us = since_us.max(self.clock().warm_us);
        if from_us < self.now_us && self.books.watch.wants_waits() {
            let history = self.setup.history;
            let demand = Demand::of(self.tasks[number].load);
            let job = history.cell.job(self.tasks.id(number).job);
            let gang_size =
                if history.gangs { job.tasks.len() as u64 * demand.task_count } else { 1 };
            let is_of_job = self.is_wait_of_job(number, is_over);
            self.books.watch.wait_ended(Wait {
                demand,
                gang_size,
                is_of_job,
                is_initial,
                from_us,
                until_us: self.now_us,
            });
        }
        if std::mem::take(&mut self.tasks[number].is_recovering) {
            let is_replica = self.setup.history.is_service(self.tasks.id_of_version(number).job);
            self.emit(Event::Recovered { waited_us: self.now_us - since_us, is_over, is_replica });
        }
    }

    pub(in crate::kernel) fn log_start(&mut self, number: TaskNumber, machine: MachineId) {
        let log = &mut self.tasks[number].log;
        log.started_us.get_or_insert(self.now_us);
        log.machine = self.setup.knows_machines.then_some(machine);
        if !self.books.keeps_ledger {
            return;
        }

        self.books.machine_changed(machine);
        if let Some(services) = &mut self.books.services {
            services.count(number, machine, true);
        }
        let width = self.width(number);
        let job = self.record.jobs.of_task(&self.setup, &self.tasks, number);
        job.started_us.get_or_insert(self.now_us);
        job.running_count += width;
        job.running_max = job.running_max.max(job.running_count);

        let nodes = match &mut self.books.pool {
            Some(pool) => pool.take(number, width),
            None => &[(
                machine.0,
                self.books.jobs.add_running(self.setup.life(number).key.job, machine, 1),
            )],
        };
        let lists_machines = self.books.watch.wants_records();
        for &(node, task_count) in nodes.iter().filter(|_| self.setup.knows_machines) {
            job.on_one_machine_max = job.on_one_machine_max.max(task_count);
            if lists_machines && let Err(position) = job.machines.binary_search(&node) {
                job.machines.insert(position, node);
            }
        }
    }

    pub(in crate::kernel) fn log_stop(&mut self, number: TaskNumber, machine: MachineId) {
        if !self.books.keeps_ledger {
            return;
        }
        self.books.machine_changed(machine);
        if let Some(services) = &mut self.books.services {
            services.count(number, machine, false);
        }
        self.books.jobs.remove_running(self.setup.life(number).key.job, machine);
        if let Some(pool) = &mut self.books.pool {
            pool.give_back(number);
        }
        self.record.jobs.of_task(&self.setup, &self.tasks, number).running_count -=
            self.width(number);
    }

    /// Closes a task that ends for good, or that the end of the replay censors.
    pub(in crate::kernel) fn close_task(&mut self, number: TaskNumber, state: FinalState) {
        let task = &self.tasks[number];
        let has_arrived = task.phase() != Phase::Absent;
        let state = if self.tasks.is_held(number) { FinalState::Held } else { state };
        if has_arrived && state != FinalState::Held {
            let closed = Closed {
                state,
                arrived_us: task.arrived_us,
                is_initial: task.log.is_initial,
                needed_us: self.setup.duration_us(number),
                finishes: self.setup.life(number).finishes(&self.setup.history.acts),
            };
            self.emit_task(number, TaskEvent::Closed(closed));
        }
        if !self.books.keeps_ledger {
            return;
        }

        if has_arrived {
            self.add_to_job(number, state);
            if self.books.watch.wants_records() {
                self.write_task_rows(number, state);
            }
        }
        if let Some(pool) = &mut self.books.pool {
            pool.close(number);
        }
        let open_count = self.books.jobs.open_task_count(number);
        *open_count -= 1;
        if *open_count == 0 {
            self.close_job(self.setup.life(number).key.job);
        }
    }

    fn add_to_job(&mut self, number: TaskNumber, state: FinalState) {
        let task = &self.tasks[number];
        let was_submitted = !self.has_joined_later(number);
        let waits_alone = self.waits_alone(number);
        let width = self.width(number);
        let job = self.record.jobs.of_task(&self.setup, &self.tasks, number);
        if was_submitted {
            job.requested += task.load;
        }
        if state == FinalState::Held {
            return;
        }

        job.preemptions += task.log.preemptions.saturating_mul(width);
        job.evictions += task.log.evictions.saturating_mul(width);
        job.lost_us += task.log.lost_us.saturating_mul(width.into());
        job.last_us = self.now_us;
        if waits_alone {
            let until_us = task.log.started_us.unwrap_or(self.now_us);
            job.add_task_wait(
                until_us.saturating_sub(task.arrived_us),
                task.log.started_us.is_some(),
            );
        }
        if was_submitted {
            // Nobody knows what an endless task needs, so that is taken to be the work that it got done.
            let undelayed_us = (self.now_us - task.log.waited_us).saturating_sub(task.log.lost_us);
            let ideal_end_us =
                self.setup.duration_us(number).map_or(undelayed_us, |us| task.arrived_us + us);
            job.ideal_end_us = job.ideal_end_us.max(ideal_end_us);
        }

        job.has_failed |= state == FinalState::Failed;
        let stays_timeout = job.state == Some(FinalState::Timeout) && state.is_complete();
        if job.state != Some(FinalState::Running) && !stays_timeout {
            job.state = Some(state);
        }
    }

    fn close_job(&mut self, key: u64) {
        let Some(job) = self.record.jobs.open.remove(&key) else { return };
        let history = self.setup.history;
        self.emit(Event::JobClosed {
            key,
            job: &job,
            starts_empty: self.setup.scenario.start == Start::Empty,
        });
        if let Some(timeline) = self.timeline.as_ref().filter(|_| self.setup.hooks.is_some()) {
            timeline.show_closed_job(key, job.clone().record(key, history), history);
        }
        if self.books.watch.wants_records() {
            self.books.watch.job_ended(job.record(key, history));
        }
    }

    /// Counts a task that is killed or censored while it waits, if not even the empty cell holds it.
    pub(in crate::kernel) fn check_placeable(&mut self, number: TaskNumber) {
        if self.books.keeps_ledger && !self.setup.scenario.is_recorded {
            let unplaceable = &mut self.record.jobs.unplaceable;
            let snapshot = self.session.snapshot();
            if !self.books.placeability.check(
                self.tasks.id(number),
                self.setup.history,
                snapshot,
                unplaceable,
            ) {
                unplaceable.task_count += self.tasks[number].load.count;
            }
        }
    }

    /// Censors all tasks and jobs that have not ended.
    pub(super) fn close_all(&mut self) {
        for number in self.tasks.numbers() {
            let state = match self.tasks[number].phase() {
                Phase::Absent | Phase::Gone => continue,
                Phase::Running { since_us, .. } => {
                    let progress = self.progress_until_now(number);
                    self.write_attempt_rows(number, since_us, &progress, None, None);
                    FinalState::Running
                }
                Phase::Waiting { .. } | Phase::Starting { .. } => {
                    self.log_wait(number, false);
                    self.check_placeable(number);
                    FinalState::Waiting
                }
                Phase::Held | Phase::Stranded { .. } | Phase::Between => FinalState::Waiting,
            };
            self.close_task(number, state);
        }

        // Some tasks of the remaining jobs have not arrived.
        while let Some(mut entry) = self.record.jobs.open.first_entry() {
            let job = entry.get_mut();
            if job.state.is_some_and(FinalState::has_ended) {
                job.state = Some(FinalState::Waiting);
                job.last_us = self.now_us;
            }
            let key = *entry.key();
            self.close_job(key);
        }
    }
}
