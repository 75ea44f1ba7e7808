//! The batch queue of a replay: which tasks wait there, what it is told about them, and their time limits.

use cell::queue::Account;
use scheduler::Session;
use scheduler::queue::{JobQueue, Ticket};
use traces::history::{History, TaskNumber};

use super::Kernel;
use crate::options::AfterEviction;
use crate::scenario::Queueing;
use crate::what_if::original_job;

/// Gives a session a batch queue if a discipline is chosen or the history has gangs.
pub(super) fn set_up<'a>(session: &mut Session<'a, 'a>, setup: &super::Setup<'_>) {
    let super::Setup { history, scenario, .. } = setup;
    let Queueing { settings, rack, .. } = &scenario.queueing;
    if setup.has_processor_tasks() {
        session.lift_pod_limit();
    }
    if !history.gangs && !setup.has_discipline() {
        return;
    }
    let mut settings = settings.clone();
    if setup.discipline.name == "slurm" {
        settings.slurm = history.log.slurm.clone().unwrap_or_default();
        settings.half_life_ms = settings.slurm.half_life_ms;
        settings.accounts = accounts(history).into();
    }
    let mut queue = JobQueue::new((setup.discipline.make)(&settings), settings);
    let wants_racks = rack.is_some()
        || scenario.speeds.is_some() && history.cell.machines.iter().any(|it| it.rack.is_some())
        || history.log.terms.values().any(|it| it.gang_rack.is_some());
    if !wants_racks && setup.has_discipline() {
        queue.pool_if_alike(session.snapshot());
    }
    session.set_job_queue(queue);
}

/// Returns the accounts of a log, each with its users.
fn accounts(history: &History) -> Vec<Account> {
    let mut all = vec![Account::default(); history.log.accounts.len()];
    all.iter_mut().zip(&*history.log.accounts).for_each(|(it, name)| it.name.clone_from(name));
    for ((_, job, _), life) in history.cell.tasks().zip(&history.lives) {
        if let Some(&at) = history.log.account_of.get(&original_job(life.key.job)) {
            all[at as usize].users.insert(job.user);
        }
    }
    all
}

impl Kernel<'_, '_> {
    /// Hands a waiting task to the scheduler.
    pub(super) fn enqueue(&mut self, number: TaskNumber, since_us: u64) {
        let id = self.tasks.id(number);
        self.show(number);
        match self.ticket(number) {
            Some(ticket) => self.session.enqueue(id, ticket, since_us / 1000),
            None => self.session.submit_in_turn(id, self.tasks[number].turn, since_us / 1000),
        }
    }

    pub(super) fn take_turn(&mut self, number: TaskNumber) {
        self.record.turn_count += 1;
        self.tasks[number].turn = self.record.turn_count;
    }

    /// Lets a task wait again that had ended. The master's batch queue takes it for a new one.
    pub(super) fn come_back(&mut self, number: TaskNumber) {
        if self.is_queued(number) {
            self.take_turn(number);
        }
        self.submit(number);
    }

    /// Whether a task waits in the batch queue. A service does not: unless the trace tells, an endless task of production.
    fn is_queued(&self, number: TaskNumber) -> bool {
        let job = self.tasks.id(number).job;
        let is_service = || match self.setup.history.terms(job) {
            Some(terms) => terms.is_service,
            None => self.tasks[number].band.is_prod() && !self.setup.is_finite(number),
        };
        let takes_all = || !self.setup.scenario.has_master_rules || self.setup.has_discipline();
        self.session.job_queue().is_some()
            && !self.setup.history.cell.job(job).tied_to_machines
            && (self.setup.history.is_gang(job) || takes_all() && !is_service())
    }

    /// Tells the batch queue of a running task that it has not placed itself.
    pub(super) fn adopt(&mut self, number: TaskNumber, since_us: u64) {
        let id = self.tasks.id(number);
        if self.session.job_queue().is_some_and(|queue| queue.ticket(id).is_none())
            && let Some(ticket) = self.ticket(number)
        {
            self.session.enqueue(id, ticket, since_us / 1000);
        }
    }

    /// Returns a task's ticket, if it waits in the batch queue.
    fn ticket(&mut self, number: TaskNumber) -> Option<Ticket> {
        if !self.is_queued(number) {
            return None;
        }
        let (task, life) = (&self.tasks[number], &self.setup.history.lives[number as usize]);
        let job = self.tasks.id(number).job;
        let queueing = &self.setup.scenario.queueing;
        let mut ticket = Ticket::default();
        (ticket.submitted, ticket.submitted_ms) = (task.arrived_us, task.arrived_us / 1000);
        if self.setup.discipline.name == "slurm" {
            let account = self.setup.history.log.account_of.get(&original_job(life.key.job));
            ticket.account = account.map_or(0, |at| at + 1);
        }
        ticket.ran_ms = task.progress.ran_in_all_us / 1000;
        ticket.restarts = self.setup.options.after_eviction == AfterEviction::Restart;
        ticket.preemption_ms = queueing.preemption_us / 1000;
        ticket.gang = self.setup.gang(self.tasks.id(number));
        let has_master_rules = self.setup.scenario.has_master_rules;
        if has_master_rules {
            ticket.submitted = task.turn;
            ticket.is_protected =
                task.band.is_prod() || self.setup.history.cell.job(job).max_disrupted.is_some();
        }
        if self.setup.discipline.reads_times && has_master_rules && !queueing.is_oracle {
            let requested_us = self.setup.time_limit_us(number).map(|it| task.progress.left_of(it));
            ticket.left_ms =
                Some(requested_us.map_or(JobQueue::LIVE_ENDLESS_MS, |us| us.div_ceil(1000)));
        } else if self.setup.discipline.reads_times {
            let limit_us = self.setup.time_limit_us(number);
            let requested_us =
                limit_us.filter(|_| !queueing.is_oracle).map(|it| task.progress.left_of(it));
            let true_us = task.progress.left_within(life, &self.setup.history.acts, limit_us);
            self.record.is_oracle |= requested_us.is_none() && true_us.is_some();
            ticket.left_ms = requested_us.or(true_us).map(|us| us.div_ceil(1000));
        } else if self.setup.hooks.is_some_and(|it| it.schedules()) {
            let requested_us = self.setup.time_limit_us(number).map(|it| task.progress.left_of(it));
            ticket.left_ms =
                self.foreseen_us(number).unwrap_or(requested_us).map(|us| us.div_ceil(1000));
        }
        Some(ticket)
    }
}
