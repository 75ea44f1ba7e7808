//! What the scheduler's session is told: its stages and its batch queue, and the ticket with which a task waits there.

use cell::queue::Account;
use cell::{JobId, TaskId};
use optimizer_search::budget::Budget;
use scheduler::own::Hooks;
use scheduler::policy::Additions;
use scheduler::queue::{JobQueue, Ticket};
use scheduler::{PassOptions, Session, Snapshot};
use traces_model::history::{History, TaskNumber};

use super::Setup;
use super::tasks::{Task, Tasks};
use super::timeline::predicted_run_time;
use crate::Autoscaling;
use crate::options::AfterEviction;
use crate::scenario::{Commit, Conflicts, DecisionTime, Start};
use crate::what_if::original_job;

/// Begins the session of a stretch.
pub(super) fn begin<'a>(
    setup: &Setup<'a>,
    snapshot: Snapshot<'a>,
    pass_options: &'a PassOptions<'a>,
) -> Session<'a, 'a> {
    let mut session = if setup.has_policy() {
        Session::new(snapshot, pass_options)
    } else {
        Session::unlimited(snapshot)
    };
    // Replays from the recorded start keep the random choices that they were released with.
    if setup.scenario.start == Start::Empty {
        session.shuffle_independently();
    }
    if setup.has_processor_tasks() {
        session.lift_pod_limit();
    }
    if setup.history.gangs || setup.has_discipline() {
        session.set_job_queue(batch_queue(setup, session.snapshot()));
    }
    session.add_stages(additions(setup));
    if setup.scenario.schedulers.is_some() {
        for job in (0..setup.history.cell.jobs.len()).map(JobId::from_index) {
            if let Some(rack) = setup.gang(TaskId { job, position: 0 }).and_then(|gang| gang.rack) {
                session.set_rack_for_dispatch(job, rack);
            }
        }
    }
    if setup.has_policy() && setup.scenario.has_master_rules {
        session.follow_master();
    }

    session.advance(setup.history.begin_us / 1000);
    let budget = Budget::Steps(setup.options.search_steps.unwrap_or(0));
    optimizer_search::stage::add_search(&mut session, budget, setup.scenario.search_log.clone());
    session
}

/// Whether the discipline takes its settings and the accounts of jobs from the log.
fn reads_log(setup: &Setup<'_>) -> bool {
    setup.discipline.name == "slurm"
}

fn batch_queue(setup: &Setup<'_>, snapshot: &Snapshot<'_>) -> JobQueue {
    let Setup { history, scenario, .. } = setup;
    let mut settings = scenario.queueing.settings.clone();
    if reads_log(setup) {
        settings.slurm = history.log.slurm.clone().unwrap_or_default();
        settings.half_life_ms = settings.slurm.half_life_ms;
        settings.accounts = accounts(history).into();
    }

    let mut queue = JobQueue::new((setup.discipline.make)(&settings), settings);
    let racks_matter = scenario.queueing.rack.is_some()
        || scenario.speeds.is_some()
            && history.cell.machines.iter().any(|machine| machine.rack.is_some())
        || history.log.terms.values().any(|terms| terms.gang_rack.is_some());
    if !racks_matter && setup.has_discipline() {
        queue.pool_if_alike(snapshot);
    }
    queue
}

/// Returns the accounts of a log, each with its users.
fn accounts(history: &History) -> Vec<Account> {
    let mut accounts = vec![Account::default(); history.log.accounts.len()];
    for (account, name) in accounts.iter_mut().zip(&*history.log.accounts) {
        account.name.clone_from(name);
    }
    for ((_, job, _), life) in history.cell.tasks().zip(&history.lives) {
        if let Some(&position) = history.log.account_of.get(&original_job(life.key.job)) {
            accounts[position as usize].users.insert(job.user);
        }
    }
    accounts
}

/// Returns the stages that a replay adds to those of its policy.
fn additions(Setup { history, options, scenario, .. }: &Setup<'_>) -> Additions {
    let convert =
        |DecisionTime { job_us, task_us }| scheduler::dispatch::DecisionTime { job_us, task_us };
    let schedulers = scenario.schedulers.map(|schedulers| scheduler::dispatch::Schedulers {
        batch_count: schedulers.batch_count,
        times: [scenario.decision_time, schedulers.service_time.unwrap_or(scenario.decision_time)]
            .map(convert),
        is_coarse: schedulers.conflicts == Conflicts::Coarse,
        is_all_or_nothing: schedulers.commit == Commit::AllOrNothing,
        has_gangs: history.gangs,
        rack: scenario.queueing.rack,
        takes_turns: scenario.queueing.takes_turns,
        seed: options.seed,
    });
    // Several schedulers let users take turns by themselves.
    let remembers_turns = !scenario.is_of_0_6
        && schedulers.is_none()
        && (!scenario.has_master_rules || scenario.has_rules_6);
    Additions {
        decision_time: convert(scenario.decision_time),
        schedulers,
        autoscaling: options.autoscaling.map(Autoscaling::rules),
        migrates: scenario.migration.is_some(),
        remembers_turns,
        takes_turns: scenario.queueing.takes_turns,
    }
}

/// Whether a task belongs in the batch queue, if there is one. A service does not: by default, an endless task of production.
pub(super) fn is_batch_task(setup: &Setup<'_>, tasks: &Tasks<'_>, number: TaskNumber) -> bool {
    let history = setup.history;
    let job = tasks.id(number).job;
    let is_service = || match history.terms(job) {
        Some(terms) => terms.is_service,
        None => tasks[number].band.is_prod() && !setup.is_finite(number),
    };
    let takes_single_tasks = !setup.scenario.has_master_rules || setup.has_discipline();
    !history.cell.job(job).tied_to_machines
        && (history.is_gang(job) || takes_single_tasks && !is_service())
}

/// What the batch queue is told about the rest of a task's run.
#[derive(Clone, Copy)]
pub(super) struct TimeLeft {
    /// `None` if the time is unknown or endless.
    ms: Option<u64>,
    /// Whether this is the true time, which no real scheduler knows.
    pub is_true: bool,
}

impl TimeLeft {
    pub(super) fn of(setup: &Setup<'_>, number: TaskNumber, task: &Task) -> Self {
        let to_ms = |us: u64| us.div_ceil(1000);
        let estimate = |ms| Self { ms, is_true: false };
        if !setup.discipline.reads_times && !setup.hooks.is_some_and(Hooks::schedules) {
            return estimate(None);
        }

        let limit_us = setup.time_limit_us(number);
        let until_limit_ms = limit_us.map(|us| to_ms(task.progress.left_of(us)));
        let is_oracle = setup.scenario.queueing.is_oracle;
        if !setup.discipline.reads_times {
            let prediction = predicted_run_time(setup, number, task);
            estimate(prediction.map_or(until_limit_ms, |prediction| prediction.left_us.map(to_ms)))
        } else if !is_oracle && (until_limit_ms.is_some() || setup.scenario.has_master_rules) {
            estimate(until_limit_ms.or(Some(JobQueue::LIVE_ENDLESS_MS)))
        } else {
            let ms = task
                .progress
                .left_within(setup.life(number), &setup.history.acts, limit_us)
                .map(to_ms);
            Self { ms, is_true: ms.is_some() }
        }
    }
}

/// Returns the ticket of a task of the batch queue.
pub(super) fn ticket(
    setup: &Setup<'_>,
    tasks: &Tasks<'_>,
    number: TaskNumber,
    time_left: TimeLeft,
) -> Ticket {
    let task = &tasks[number];
    let id = tasks.id(number);
    let mut ticket = Ticket::default();
    ticket.submitted = task.arrived_us;
    ticket.submitted_ms = task.arrived_us / 1000;
    ticket.ran_ms = task.progress.ran_in_all_us / 1000;
    ticket.left_ms = time_left.ms;
    ticket.restarts = setup.options.after_eviction == AfterEviction::Restart;
    ticket.preemption_ms = setup.scenario.queueing.preemption_us / 1000;
    ticket.gang = setup.gang(id);

    if reads_log(setup) {
        let account = setup.history.log.account_of.get(&original_job(setup.life(number).key.job));
        ticket.account = account.map_or(0, |position| position + 1);
    }
    if setup.scenario.has_master_rules {
        ticket.submitted = task.turn;
        ticket.is_protected =
            task.band.is_prod() || setup.history.cell.job(id.job).max_disrupted.is_some();
    }
    ticket
}
