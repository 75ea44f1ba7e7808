//! The part of `why` under `least-loss`: what waiting, moving and evicting would each lose.

use std::sync::Arc;

use cell::TaskId;
use cell::ending::EndCause;
use cell::live::{AfterStop, EvictCause, Phase, State, Timestamp};
use scheduler::state::stakes::Patience;
use scheduler::{Occupancy, Policy};

use super::pass_options;
use crate::LivePass;
use crate::job_queue::QueuePass;
use crate::migration::MigrationPass;
use crate::occupancy::present_occupancy;
use crate::preemptions::{Decision, NamedWay, Names, PreemptionNote};
use crate::stakes::{Interest, LiveStakes};

const UNIT: &str = "in machine-minutes, weighted by priority";

/// Lists the alternatives of a waiting task that fits nowhere. The list is empty if nothing would make room.
pub(super) fn of_waiting_task(
    state: &State,
    now: Timestamp,
    id: TaskId,
    policy: &Policy,
    seed: u64,
) -> Vec<String> {
    let stakes = LiveStakes::new(state, now, policy, Interest::Job(id.job));
    let Some(stakes) = stakes.filter(|_| policy.abilities().weighs_losses) else {
        return Vec::new();
    };
    let mut occupancy = present_occupancy(state);
    occupancy.set_stakes(Some(Arc::clone(&stakes) as _));
    let options = pass_options(policy, seed);
    // A gang's decision is reported for its first task, and a pass of migration decides about only a few tasks of a job.
    // So if the task has no decision of its own, that of another task of its job is shown.
    let heard = || {
        let mut heard = stakes.take_heard();
        let alternatives = heard.remove(&id).or_else(|| heard.into_values().next())?;
        Some(Decision::new(state, &alternatives, |_| true))
    };

    if state.job_at(id.job).spec.run.gang {
        QueuePass::new(state, now).forecast(state.cell(), Occupancy::clone(&occupancy), &options);
    } else {
        let _ = LivePass::new(state, &[id]).run(
            state.cell(),
            Occupancy::clone(&occupancy),
            &[id],
            &options,
        );
    }
    let evictions = heard();

    let allows_moves = state.extended_settings().migration_moves_per_hour > 0;
    let migration = allows_moves.then(|| MigrationPass::new(state, now)).flatten();
    let moves = migration.and_then(|pass| {
        pass.run(state.cell().clone(), occupancy, &options);
        heard().filter(|decision| decision.ways.iter().all(|way| way.is_move))
    });

    let Some(decision) = evictions.as_ref().or(moves.as_ref()) else { return Vec::new() };
    let mut lines = vec![
        format!("it fits nowhere, and these are the losses of its alternatives, {UNIT}:"),
        waiting(decision),
    ];
    lines.extend(evictions.iter().chain(&moves).flat_map(|decision| &decision.ways).map(way_line));
    if !allows_moves {
        lines.push(
            "  move other tasks: not allowed, because `migration_moves_per_hour` is 0".to_owned(),
        );
    }
    lines
}

/// Lists the alternatives of the decision that ended a task's last run, if the note is about that run.
pub(super) fn of_victim(state: &State, id: TaskId, note: &PreemptionNote) -> Vec<String> {
    let record = state.record(id);
    let preempted = match record.phase {
        Phase::Stopping { place, then, .. } => {
            (then == AfterStop::Requeue(EvictCause::Preempted)).then_some(place.incarnation)
        }
        Phase::Waiting { .. } | Phase::Assigned(_) | Phase::Running { .. } | Phase::Dead { .. } => {
            record
                .last_run()
                .filter(|run| run.cause == EndCause::Evicted(EvictCause::Preempted))
                .map(|run| run.incarnation)
        }
    };
    if preempted != Some(note.incarnation) {
        return Vec::new();
    }

    let decision = &note.decision;
    let mut lines = vec![format!(
        "it was preempted for {}, whose alternatives had these losses, {UNIT}:",
        decision.task
    )];
    lines.extend(decision.ways.first().map(|way| format!("{} (chosen)", way_line(way))));
    lines.extend(decision.ways.iter().skip(1).map(way_line));
    lines.push(waiting(decision));
    lines
}

fn waiting(decision: &Decision) -> String {
    let rule = match decision.patience {
        Patience::Patient => "",
        Patience::Production => ", but production never waits in order to spare a lower band",
        Patience::UsedUp => ", but it has used up its patience",
    };
    format!("  wait: {}{rule}", minutes(decision.waiting_loss))
}

fn way_line(way: &NamedWay) -> String {
    let verb = if way.is_move { "move" } else { "evict" };
    format!(
        "  {verb} {} for room on {}: {}",
        list(&way.tasks),
        list(&way.machines),
        minutes(way.loss)
    )
}

fn list(names: &Names) -> String {
    match names.count - names.first.len() {
        0 => names.first.join(", "),
        more => format!("{} and {more} more", names.first.join(", ")),
    }
}

fn minutes(loss_s: f64) -> String {
    let minutes = loss_s / 60.0;
    let decimals = if minutes < 0.1 { 4 } else { 2 };
    format!("{minutes:.decimals$}")
}
