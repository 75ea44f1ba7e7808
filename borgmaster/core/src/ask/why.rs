//! Explains why a task is where it is, or why it is pending.
//!
//! The answer has what the state knows (the task backs off, or its job waits for another), which
//! reasons rule hosts out, and what a scheduling pass would do.

use std::sync::Arc;

use cell::live::view::{NextPass, PhaseKind, QueuedJob, TaskStatus, Why, describe_death};
use cell::live::{
    AfterStop, DeathCause, JobEnd, JobRecord, Phase, QuotaWait, Rejected, State, Target, Timestamp,
    UNSET,
};
use cell::{MachineId, TaskId};
use scheduler::feasible::Infeasible;
use scheduler::state::services::UsageHistory;
use scheduler::why::{explain, explain_choice, in_kubernetes_words};
use scheduler::{Occupancy, Policy, Snapshot};

use super::{count, losses, pass_options, reasons};
use crate::LivePass;
use crate::job_queue::QueuePass;
use crate::occupancy::present_occupancy;
use crate::preemptions::PreemptionNote;
use crate::stakes::with_stakes;

/// Explains the task `JOB/INDEX`. What a pass would do is worked out under `policy`.
///
/// # Errors
/// If there is no such task.
pub fn why(state: &State, task: &str, policy: &Policy, seed: u64) -> Result<Why, Rejected> {
    why_at(state, state.now(), task, policy, seed)
}

/// Does the same as [`why`] at a later time than that of the state's last entry.
///
/// # Errors
/// If there is no such task.
pub fn why_at(
    state: &State,
    now: Timestamp,
    task: &str,
    policy: &Policy,
    seed: u64,
) -> Result<Why, Rejected> {
    why_of_leader(state, now, task, policy, seed, LeaderKnowledge::default())
}

/// What only the leader knows for an explanation.
#[derive(Debug, Default)]
pub struct LeaderKnowledge {
    /// The past usage of jobs.
    pub usage: Option<Arc<dyn UsageHistory>>,
    /// The latest decision to preempt the task.
    pub preemption: Option<PreemptionNote>,
}

/// Does the same as [`why_at`] with what the leader knows.
///
/// # Errors
/// If there is no such task.
pub fn why_of_leader(
    state: &State,
    now: Timestamp,
    task: &str,
    policy: &Policy,
    seed: u64,
    LeaderKnowledge { usage, preemption }: LeaderKnowledge,
) -> Result<Why, Rejected> {
    let unknown = || Rejected::Unknown { kind: "task".to_owned(), name: task.to_owned() };
    let id = state.task_named(task).ok_or_else(unknown)?;
    let status = state.task_status(task).ok_or_else(unknown)?;
    let mut why = Why {
        notes: notes(state, now.max(state.now()), id, &status),
        task: status.name,
        phase: status.phase,
        machine: status.machine,
        text: String::new(),
        host_count: 0,
        feasible_count: 0,
        ruled_out: Vec::new(),
        changes: Vec::new(),
        next_pass: None,
        kubernetes: None,
        index: state.index(),
    };
    let mut lines = vec![match &why.machine {
        Some(machine) => format!("{} is {} on machine {machine}", why.task, why.phase.name()),
        None => format!("{} is {}", why.task, why.phase.name()),
    }];
    let mut may_start = true;
    if why.phase == PhaseKind::Pending && state.is_queued(id.job) {
        let notes;
        (may_start, notes) = in_queue(state, now.max(state.now()), id, policy, seed);
        why.notes.extend(notes);
    }
    if why.phase == PhaseKind::Assigned {
        why.notes.extend(kept_off(state, now.max(state.now()), id, policy, seed));
    }
    why.notes.extend(preemption.iter().flat_map(|note| losses::of_victim(state, id, note)));
    if why.phase == PhaseKind::Pending && state.is_eligible(state.key(id), now.max(state.now())) {
        why.notes.extend(losses::of_waiting_task(state, now.max(state.now()), id, policy, seed));
    }
    why.notes.extend(choice(state, id, policy, seed, usage.clone()));
    lines.extend(why.notes.iter().cloned());
    if why.phase == PhaseKind::Pending {
        let mut occupancy = with_stakes(present_occupancy(state), state, now, policy);
        let closed: Vec<MachineId> = state.closed_to_job(id.job).collect();
        for (row, (machine, _)) in
            state.machines().filter(|(_, record)| !record.is_removed).enumerate()
        {
            if closed.contains(&machine) {
                occupancy.close(row);
            }
        }
        let mut snapshot = Snapshot::resume(state.cell(), occupancy);
        snapshot.set_usage_history(usage);
        ask_hosts(&mut why, state, &snapshot, id, policy, seed);
        why.next_pass.take_if(|_| !may_start);
        lines.extend(describe_hosts(&why, state.job_at(id.job).alloc_set.is_some()));
        lines.extend(budgets_in_the_way(state, id).filter(|_| why.next_pass.is_none()));
        if why.next_pass.is_none() && why.feasible_count == 0 && !state.preempts_within_band() {
            lines.push("this cell preempts no task for one of the same band".to_owned());
        }
    }
    why.text = lines.join("\n");
    Ok(why)
}

fn snapshot_with(state: &State, usage: Option<Arc<dyn UsageHistory>>) -> Snapshot<'_> {
    let mut snapshot = Snapshot::resume(state.cell(), present_occupancy(state));
    snapshot.set_usage_history(usage);
    snapshot
}

/// Says how a policy that can tell would choose the task's machine now. The prices of the past are not kept.
fn choice(
    state: &State,
    id: TaskId,
    policy: &Policy,
    seed: u64,
    usage: Option<Arc<dyn UsageHistory>>,
) -> Vec<String> {
    if !policy.abilities().learns
        || state.task_place(id).is_none()
        || state.cell().job(id.job).kind != cell::JobKind::Job
    {
        return Vec::new();
    }
    let lacks_usage = usage.is_none() && policy.abilities().reads_services;
    let mut without = snapshot_with(state, usage);
    if without.placement(id).is_some() {
        without.remove(id);
    }
    let mut lines: Vec<String> = explain_choice(&without, &[id], &pass_options(policy, seed), id)
        .into_iter()
        .map(|line| format!("if it were placed now, among the tasks that run: {line}"))
        .collect();
    if lacks_usage && !lines.is_empty() {
        lines.push(
            "these costs leave out past usage, which only the leader learns: `borgcfg why` asks it"
                .to_owned(),
        );
    }
    lines
}

/// Returns the facts that the state holds about a task, one sentence each.
fn notes(state: &State, now: Timestamp, id: TaskId, task: &TaskStatus) -> Vec<String> {
    let job = state.job_at(id.job);
    let ago = span(now.since_ms(task.since));
    let cause = task.last_cause.as_deref().unwrap_or_default();
    let mut notes = match task.phase {
        PhaseKind::Pending if cause.is_empty() => {
            vec![format!("it was never placed, and has waited for {ago}")]
        }
        PhaseKind::Pending => vec![format!("it left its last machine {ago} ago: {cause}")],
        PhaseKind::Assigned => vec![awaited(state, now, id)],
        PhaseKind::Stopping => [format!("it was told to stop: {cause}")]
            .into_iter()
            .chain(ended_by(state, id))
            .collect(),
        PhaseKind::Failed => vec![format!("it {cause}")],
        PhaseKind::Starting | PhaseKind::Running => {
            let failed_check = task.last_cause.iter().map(|it| format!("it is not healthy: {it}"));
            failed_check.chain(stays(state, id)).collect()
        }
        PhaseKind::Killed => ended_by(state, id).into_iter().collect(),
        PhaseKind::Finished => vec![],
    };
    if task.phase != PhaseKind::Pending {
        notes.extend(state.task_place(id).map(|_| {
            match state.choice(id) {
                Some(choice) => format!("{} placed it there: {}", choice.by(), choice.reason()),
                None => "the master's scheduler placed it there: the policy preferred this machine"
                    .to_owned(),
            }
        }));
        return notes;
    }
    if let Some(until) = task.not_before.filter(|until| *until > now) {
        let more = span(until.since_ms(now));
        notes.push(match state.next_run(id.job) {
            Some(_) if task.failures == 0 => {
                format!("it runs next at the time of its job's schedule, in {more}")
            }
            _ if state.record(id).last_fault().is_some() => format!("it pauses for another {more}"),
            _ => format!("it backs off after failures for another {more}"),
        });
    }
    notes.extend(home(state, id));
    notes.extend(broken_machines(state, id));
    let budget = state.extended_settings().migration_moves_per_hour;
    if budget > 0 && state.migration_moves_left(now) == 0 {
        notes.push(format!("migration has used up the moves of this hour, which are {budget}"));
    }
    notes.extend(
        state
            .destinations()
            .map(|to| {
                format!(
                    "machine {} takes no task until one that is moved there has stopped",
                    state.machine_at(to).spec.name
                )
            })
            .take(3),
    );
    notes.extend(held(state, job));
    notes.extend(quota(state, id));
    let set = job.alloc_set.and_then(|uid| state.job_of(uid));
    if let Some(set) = set.filter(|set| set.ended.is_some()) {
        notes.push(format!("its alloc set {} has ended", set.name()));
    }
    notes
}

/// Says why a task is not admitted, if it is not.
fn quota(state: &State, id: TaskId) -> Option<String> {
    let (user, band) = (&state.job_at(id.job).spec.user, state.cell().job(id.job).priority.band());
    Some(match state.quota_wait(id)? {
        QuotaWait::MaxRunning(most) => {
            format!(
                "it waits for its turn: `run.max_running` lets {most} of its job's tasks run at once"
            )
        }
        QuotaWait::TooLarge(resource) => format!(
            "it needs more {resource} than the whole quota of {user} in the {band} band, and starts only if \
             `borgcfg quota set` grants more"
        ),
        QuotaWait::Predecessors => "it takes quota only after that".to_owned(),
        QuotaWait::InUse | _ if state.record(id).is_unadmitted() => {
            format!("it waits until other tasks of {user} leave enough quota")
        }
        QuotaWait::InUse | _ => format!("it waits until other jobs of {user} leave enough quota"),
    })
}

/// Says what an assigned task waits for.
fn awaited(state: &State, now: Timestamp, id: TaskId) -> String {
    let late = [id]
        .into_iter()
        .chain(state.assigned_of(id.job).filter(|_| state.job_at(id.job).spec.run.gang));
    let late = late.into_iter().find(|&it| state.lacks_its_room(it)).unwrap_or(id);
    let there =
        state.task_place(late).into_iter().flat_map(|it| state.machine_at(it.machine).tasks());
    let stopping = there.filter_map(|&(_, other)| {
        let Phase::Stopping { deadline, .. } = state.record(other).phase else { return None };
        Some(format!(
            "{} (in {} at the latest)",
            state.task_name(other),
            span(deadline.since_ms(now))
        ))
    });
    let stopping: Vec<String> = stopping.take(3).collect();
    let whom = match late == id {
        true => "it starts there once".to_owned(),
        false => format!("it starts with {} of its gang, once", state.task_name(late)),
    };
    match stopping.is_empty() {
        true => format!("{whom} the tasks in its way have stopped"),
        false => format!("{whom} the tasks in its way have stopped: {}", stopping.join(", ")),
    }
}

/// Says why an assigned task of the batch queue does not go to a machine that has room for it.
fn kept_off(
    state: &State,
    now: Timestamp,
    id: TaskId,
    policy: &Policy,
    seed: u64,
) -> Option<String> {
    let pass = state.is_queued(id.job).then(|| QueuePass::new(state, now))?;
    let reserved = pass.reserved_ahead_of(
        id.job,
        state.cell(),
        present_occupancy(state),
        &pass_options(policy, seed),
    );
    let has_room =
        |it: &(&MachineId, _)| state.sooner_on(id, Target::Machine(*it.0), true).is_some();
    let (&machine, &job) = reserved.iter().find(has_room)?;
    let (machine, job) = (&state.machine_at(machine).spec.name, state.job_at(job).name());
    Some(format!(
        "it would start sooner on machine {machine}, but would delay a reservation of {job}"
    ))
}

/// Says why the cell ended a task, if nobody killed it.
fn ended_by(state: &State, id: TaskId) -> Option<String> {
    let job = state.job_at(id.job);
    let is_ending = |phase: &Phase| {
        matches!(
            phase,
            Phase::Dead { cause: DeathCause::Killed, .. }
                | Phase::Stopping { then: AfterStop::Die, .. }
        )
    };
    if job.is_killed || !is_ending(&state.record(id).phase) {
        return None;
    }
    if id.position >= job.spec.count {
        return Some(format!("its job now has {} tasks", job.spec.count));
    }
    let failed =
        (0..).zip(job.tasks.iter().filter(|_| job.spec.run.gang)).find_map(|(position, task)| {
            let Phase::Dead { cause: cause @ DeathCause::Failed(_), .. } = &task.phase else {
                return None;
            };
            Some(format!(
                "{} {}",
                state.task_name(TaskId { position, ..id }),
                describe_death(cause)
            ))
        });
    let cause = failed.or_else(|| {
        job.spec
            .run
            .gang
            .then(|| "one of its tasks was killed, or reached its time limit".to_owned())
    })?;
    Some(format!("its gang ends as a whole: {cause}"))
}

/// Returns whether the batch queue would start a task now, and what it says about it.
fn in_queue(
    state: &State,
    now: Timestamp,
    id: TaskId,
    policy: &Policy,
    seed: u64,
) -> (bool, Vec<String>) {
    let (rows, run) =
        (super::queue::rows(state, now, policy, seed), &state.job_at(id.job).spec.run);
    let Some(at) = rows.iter().position(|it| it.0.contains(&id)) else {
        let note = run.gang.then(|| "it waits until the minimum of its gang runs".to_owned());
        return (false, note.into_iter().collect());
    };
    let (tasks, row) = &rows[at];
    let until = |at: Option<Timestamp>| match at {
        Some(at) => format!("in {}", span(at.since_ms(now))),
        None => "once tasks without a time limit have ended".to_owned(),
    };
    let mut notes = Vec::from_iter(match &*row.reason {
        "resources" if run.gang => {
            Some(format!("its gang needs room for {} tasks at once", tasks.len()))
        }
        "too-large" if run.gang => {
            Some("even empty, the open machines would not hold its gang".to_owned())
        }
        "order" => {
            Some("it fits, but the batch queue lets it overtake no job before it".to_owned())
        }
        "reservation" => {
            let others = rows
                .iter()
                .map(|it| &it.1)
                .filter(|it| !it.reserved.is_empty() && it.job != row.job);
            let of = |it: &QueuedJob| {
                format!(" {} has {} {}", it.job, it.reserved.join(", "), until(it.expected_start))
            };
            let hint = if run.time_limit_seconds.is_some() { "a shorter" } else { "a" };
            let held: Vec<String> = others.take(3).map(of).collect();
            Some(format!(
                "it fits, but would delay a reservation:{}; with {hint} `run.time_limit_seconds` it may be backfilled",
                held.join(";")
            ))
        }
        _ => None,
    });
    if row.expected_start.is_some() && row.reason != "starts" {
        notes.push(format!(
            "it is number {} in the batch queue, and expected to start {}",
            at + 1,
            until(row.expected_start)
        ));
    }
    notes.extend((!row.reserved.is_empty()).then(|| match row.expected_start {
        Some(_) => format!("it has a reservation on {}", row.reserved.join(", ")),
        None => format!(
            "it has a reservation on {}, and starts {}",
            row.reserved.join(", "),
            until(None)
        ),
    }));
    if state.rules() >= 4 && state.paid_band(id.job) < state.cell().job(id.job).priority.band() {
        notes.push(
            "it has a task without limits, which no quota pays for, and so queues in the free band"
                .to_owned(),
        );
    }
    (row.reason == "starts" || !state.is_eligible(state.key(id), now) && !run.gang, notes)
}

/// Names the machines that a pending task keeps away from because they may be broken.
fn broken_machines(state: &State, id: TaskId) -> Vec<String> {
    const NAMED_COUNT_MAX: usize = 3;
    let name = |machine: MachineId| state.machine_at(machine).spec.name.as_str();
    let owner = &state.job_at(id.job).spec.user;
    let closed =
        state.closures().filter(|(_, closure)| !closure.is_on_trial && closure.concerns(owner));
    let mut notes: Vec<String> = closed
        .take(NAMED_COUNT_MAX)
        .map(|(machine, closure)| format!("machine {} is {}", name(machine), closure.text()))
        .collect();
    for (machine, until) in state.failing_machines(id.job).take(NAMED_COUNT_MAX) {
        notes.push(format!(
            "the job avoids machine {0} for another {1} min, because its tasks failed quickly there and worked elsewhere; \
             `borgcfg machines open {0}` ends that",
            name(machine),
            until.since_ms(state.now()).div_ceil(60_000)
        ));
    }
    let failed: Vec<&str> =
        state.record(id).failed_start_machines().iter().map(|&machine| name(machine)).collect();
    if !failed.is_empty() {
        notes.push(format!(
            "its start has failed on {}; another machine has to show whether the task is to blame, \
             so the task also waits for machines that are full, or that were recently drained, closed or lost",
            failed.join(", ")
        ));
    }
    notes
}

/// Says which machine a task waits for, if it may run on one alone.
fn home(state: &State, id: TaskId) -> Option<String> {
    let machine = state.machine_at(state.home(id)?);
    let name = &machine.spec.name;
    let is_so = match machine {
        _ if machine.is_drained => ", which is drained",
        _ if machine.is_down() => ", which is silent",
        _ => "",
    };
    Some(if state.job_at(id.job).is_on_every_machine() {
        format!("it is the job's task on machine {name}{is_so}")
    } else {
        format!("its data is on machine {name}{is_so}")
    })
}

/// Says why a task stays although it should leave its machine, if `max_disrupted` is the reason.
fn stays(state: &State, id: TaskId) -> Option<String> {
    let (job, task) = (state.job_at(id.job), state.record(id));
    let place = task.phase.place().filter(|_| state.is_held(id))?;
    let machine = state.machine_at(place.machine);
    let wish = if state.is_drained_off(id, state.now()) {
        format!("machine {} is being drained", machine.spec.name)
    } else if job.is_outdated(task) {
        format!("the job has a newer version, {}", job.version)
    } else {
        return None;
    };
    let (most, down) = (job.spec.max_disrupted.unwrap_or_default(), job.disrupted());
    Some(format!(
        "{wish}, but the task stays: `max_disrupted` of {} is {most}, and {down} of its tasks are down",
        job.name()
    ))
}

/// Lists the jobs that a job waits for, and says whether it waits in vain.
fn held(state: &State, job: &JobRecord) -> Vec<String> {
    let jobs: Vec<&JobRecord> = job.waits_for.iter().filter_map(|&uid| state.job_of(uid)).collect();
    if jobs.is_empty() {
        return Vec::new();
    }
    let names: Vec<&str> = jobs.iter().map(|before| before.name()).collect();
    let how = if job.spec.run.jobs_to_finish().is_empty() { "ended" } else { "finished" };
    let mut notes = vec![format!("it waits until these jobs have {how}: {}", names.join(", "))];
    notes.extend(jobs.iter().filter_map(|before| {
        let (_, end) = before.ended?;
        let how = match end {
            JobEnd::Failed => "failed",
            JobEnd::Killed => "was killed",
            JobEnd::Finished => return None,
        };
        Some(format!("{} {how}, and will not finish", before.name()))
    }));
    if notes.len() > 1 {
        notes.push(format!(
            "so {0} never starts, unless that runs again (`borgcfg restart`); `borgcfg kill {0}` gives it up",
            job.name()
        ));
    }
    notes
}

/// Fills in which hosts a waiting task fits on, what rules out the others, and what a pass would do.
fn ask_hosts(
    why: &mut Why,
    state: &State,
    snapshot: &Snapshot<'_>,
    id: TaskId,
    policy: &Policy,
    seed: u64,
) {
    let explanation = explain(snapshot, id);
    why.host_count = count(explanation.host_count);
    why.feasible_count = count(explanation.feasible_count);
    let has_gpus = (0..snapshot.machine_count()).any(|row| snapshot.capacities(row)[3] > 0.0);
    why.ruled_out = reasons(explanation.ruled_out.into_iter().map(|(reason, count)| {
        match reason == Infeasible::Gpu && !has_gpus {
            true => ("no machine of the cell has a GPU".to_owned(), count),
            false => (reason.to_string(), count),
        }
    }));
    why.changes = reasons(explanation.changes.into_iter().map(|it| (it.what, it.host_count)));
    why.kubernetes = in_kubernetes_words(policy, snapshot, id);
    // A task that backs off is planned all the same: its place is worth knowing, and the notes say when it
    // may go there.
    if state.is_eligible(state.key(id), Timestamp(UNSET.0 - 1)) {
        let (occupancy, options) = (Occupancy::clone(snapshot), pass_options(policy, seed));
        let plan = LivePass::new(state, &[id]).run(state.cell(), occupancy, &[id], &options);
        let found = plan.iter().find(|found| found.task == id);
        why.next_pass = found.map(|found| NextPass {
            machine: state.cell().machine(found.machine).name.clone(),
            victims: found.victims.iter().map(|&victim| state.task_name(victim)).collect(),
        });
    }
    if why.next_pass.is_some() {
        // Nothing needs to change, whoever has to make room.
        why.changes.clear();
    }
}

/// Names the first few jobs of lower priority whose disruption budget keeps a task from preempting them.
fn budgets_in_the_way(state: &State, id: TaskId) -> impl Iterator<Item = String> {
    let priority = state.cell().job(id.job).priority;
    let holding = state.jobs().filter(move |(slot, job)| {
        let own = state.cell().job(*slot).priority;
        let binds = state.rules() < 3 || own.band() == priority.band();
        own < priority
            && binds
            && !own.band().is_prod()
            && state.disruptions_left(*slot) == Some(0)
            && job.tasks.iter().any(|task| task.phase.place().is_some())
    });
    holding.take(3).map(|(_, job)| {
        format!("`max_disrupted` of {} lets no more of its tasks be preempted", job.name())
    })
}

/// Puts what [`ask_hosts`] found into words, line by line.
fn describe_hosts(why: &Why, is_in_alloc: bool) -> Vec<String> {
    let host = if is_in_alloc { "alloc" } else { "machine" };
    let hosts = |count: u32| format!("{count} {host}{}", if count == 1 { "" } else { "s" });
    let mut lines = vec![match (why.feasible_count, why.host_count) {
        (_, 0) if is_in_alloc => "no alloc of its alloc set has a place yet".to_owned(),
        (_, 0) => "the cell has no machines yet: `borgcfg machines add` adds some".to_owned(),
        (0, all) => format!("it fits on none of {}", hosts(all)),
        (some, all) => format!("it fits on {some} of {}", hosts(all)),
    }];
    lines.extend(why.ruled_out.iter().map(|it| format!("{}: {}", hosts(it.host_count), it.text)));
    let changes = why.changes.iter();
    lines.extend(changes.map(|it| format!("would open {}: {}", hosts(it.host_count), it.text)));
    if why.feasible_count == 0 && why.host_count > 0 && why.changes.is_empty() {
        lines.push("no single change to the task would place it".to_owned());
    }
    lines.push(match &why.next_pass {
        None => "a scheduling pass would not place it now".to_owned(),
        Some(NextPass { machine, victims }) if victims.is_empty() => {
            format!("a scheduling pass for it alone would place it on machine {machine}")
        }
        Some(NextPass { machine, victims }) => format!(
            "a scheduling pass for it alone would place it on machine {machine} and preempt {}",
            victims.join(", ")
        ),
    });
    lines.extend(why.kubernetes.iter().map(|said| format!("kube-scheduler would say: {said}")));
    lines
}

/// Formats a span of time, roughly if it is long.
fn span(ms: u64) -> String {
    match ms / 60_000 {
        0..2 => format!("{}.{} s", ms / 1000, ms % 1000 / 100),
        minutes @ 2..120 => format!("{minutes} min"),
        minutes => format!("{} h", minutes / 60),
    }
}
