//! The batch queue of a replay: which tasks wait there, what it is told about them, and their time limits.

use cell::queue::{Account, Rack};
use scheduler::Session;
use scheduler::queue::{Gang, JobQueue, Named, Ticket, discipline_of};
use traces::history::{History, TaskNumber};

use super::Engine;
use crate::options::{AfterEviction, Options};
use crate::scenario::{Queueing, Scenario};
use crate::what_if::original_job;

/// Gives a session a batch queue if a discipline is chosen or the history has gangs.
pub(super) fn set_up<'a>(
    session: &mut Session<'a, 'a>,
    history: &History,
    (options, scenario): (&Options, &Scenario),
) {
    let Queueing { settings, rack, .. } = &scenario.queueing;
    if has_processor_tasks(history, scenario) {
        session.lift_pod_limit();
    }
    if !history.gangs && !has_discipline(options, scenario) {
        return;
    }
    let mut settings = settings.clone();
    if named(scenario).name == "slurm" {
        settings.slurm = history.log.slurm.clone().unwrap_or_default();
        settings.half_life_ms = settings.slurm.half_life_ms;
        settings.accounts = accounts(history).into();
    }
    let mut queue = JobQueue::new((named(scenario).make)(&settings), settings);
    let wants_racks = rack.is_some()
        || scenario.speeds.is_some() && history.cell.machines.iter().any(|it| it.rack.is_some())
        || history.log.terms.values().any(|it| it.gang_rack.is_some());
    if !wants_racks && has_discipline(options, scenario) {
        queue.pool_if_alike(session.snapshot());
    }
    session.set_job_queue(queue);
}

/// Whether each task stands for one processor of a job, as in an SWF log. Such a task is not a pod.
pub(super) fn has_processor_tasks(history: &History, scenario: &Scenario) -> bool {
    let has_only_single_cores =
        || history.cell.tasks().all(|(_, _, task)| task.limit.cpu.0 == 1000);
    history.gangs
        && !scenario.is_job_table
        && (!history.nodes.is_empty() || has_only_single_cores())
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

/// Whether a discipline is chosen, or a hook is one.
pub(super) fn has_discipline(options: &Options, scenario: &Scenario) -> bool {
    scenario.queueing.settings.discipline.is_some()
        || options.policy.hooks().is_some_and(|it| it.schedules())
}

pub(super) fn named(scenario: &Scenario) -> &'static Named {
    discipline_of(&scenario.queueing.settings).expect("the scenario names a discipline that exists")
}

impl Engine<'_, '_> {
    /// Hands a waiting task to the scheduler.
    pub(super) fn hand_over(&mut self, number: TaskNumber, since_us: u64) {
        let id = self.id(number);
        self.show(number);
        match self.ticket(number) {
            Some(ticket) => self.session.enqueue(id, ticket, since_us / 1000),
            None => {
                self.session.submit_in_turn(id, self.tasks[number as usize].turn, since_us / 1000)
            }
        }
    }

    pub(super) fn take_turn(&mut self, number: TaskNumber) {
        self.record.turn_count += 1;
        self.tasks[number as usize].turn = self.record.turn_count;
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
        let job = self.id(number).job;
        let is_service = || match self.history.terms(job) {
            Some(terms) => terms.is_service,
            None => self.tasks[number as usize].band.is_prod() && !self.is_finite(number),
        };
        let takes_all =
            || !self.scenario.has_master_rules || has_discipline(self.options, &self.scenario);
        self.session.job_queue().is_some()
            && !self.history.cell.job(job).tied_to_machines
            && (self.history.is_gang(job) || takes_all() && !is_service())
    }

    /// Tells the batch queue of a running task that it has not placed itself.
    pub(super) fn adopt(&mut self, number: TaskNumber, since_us: u64) {
        let id = self.id(number);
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
        let (task, life) = (&self.tasks[number as usize], &self.history.lives[number as usize]);
        let job = self.id(number).job;
        let queueing = &self.scenario.queueing;
        let mut ticket = Ticket::default();
        (ticket.submitted, ticket.submitted_ms) = (task.arrived_us, task.arrived_us / 1000);
        if self.discipline.name == "slurm" {
            let account = self.history.log.account_of.get(&original_job(life.key.job));
            ticket.account = account.map_or(0, |at| at + 1);
        }
        ticket.ran_ms = task.progress.ran_in_all_us / 1000;
        ticket.restarts = self.options.after_eviction == AfterEviction::Restart;
        ticket.preemption_ms = queueing.preemption_us / 1000;
        ticket.gang = self.history.is_gang(job).then(|| {
            let mut gang = Gang::default();
            let terms = self.history.terms(job).copied().unwrap_or_default();
            (gang.min, gang.rack) = (terms.gang_min, queueing.rack.or(terms.gang_rack));
            if self
                .pacing
                .as_ref()
                .is_some_and(|it| it.classes.of(self.id(number), None).needs_rack())
            {
                gang.rack = Some(Rack::Required);
            }
            gang
        });
        let has_master_rules = self.scenario.has_master_rules;
        if has_master_rules {
            ticket.submitted = task.turn;
            ticket.is_protected =
                task.band.is_prod() || self.history.cell.job(job).max_disrupted.is_some();
        }
        if self.discipline.reads_times && has_master_rules && !queueing.is_oracle {
            let requested_us = self.limit_us(number).map(|it| task.progress.left_of(it));
            ticket.left_ms =
                Some(requested_us.map_or(JobQueue::LIVE_ENDLESS_MS, |us| us.div_ceil(1000)));
        } else if self.discipline.reads_times {
            let limit_us = self.limit_us(number);
            let requested_us =
                limit_us.filter(|_| !queueing.is_oracle).map(|it| task.progress.left_of(it));
            let true_us = task.progress.left_within(life, &self.history.acts, limit_us);
            self.record.is_oracle |= requested_us.is_none() && true_us.is_some();
            ticket.left_ms = requested_us.or(true_us).map(|us| us.div_ceil(1000));
        } else if self.hooks.is_some_and(|it| it.schedules()) {
            let requested_us = self.limit_us(number).map(|it| task.progress.left_of(it));
            ticket.left_ms =
                self.foreseen_us(number).unwrap_or(requested_us).map(|us| us.div_ceil(1000));
        }
        Some(ticket)
    }

    /// Returns the time limit of a task's acts: its requested time, under a discipline or the master's rules.
    pub(super) fn limit_us(&self, number: TaskNumber) -> Option<u64> {
        (self.scenario.has_master_rules || has_discipline(self.options, &self.scenario))
            .then(|| self.requested_us(number))?
    }

    pub(super) fn requested_us(&self, number: TaskNumber) -> Option<u64> {
        let job = original_job(self.history.lives[number as usize].key.job);
        self.history.requested_us.get(&job).copied().filter(|&us| us > 0)
    }

    /// Returns the time from a task's arrival to its end if it never waits; `None` if it is endless.
    pub(super) fn duration_us(&self, number: TaskNumber) -> Option<u64> {
        let life = &self.history.lives[number as usize];
        let limit_us = self.limit_us(number).filter(|_| life.acts.len() < 2);
        life.duration_us(&self.history.acts).into_iter().chain(limit_us).min()
    }

    pub(super) fn is_finite(&self, number: TaskNumber) -> bool {
        self.duration_us(number).is_some()
    }
}
