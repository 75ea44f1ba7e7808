//! Says what applying job files would change, restart, or find no room for.
//!
//! The changes are made to a copy of the state by the code that would make them, so rights, quota and fields are
//! checked for certain. Then one pass places all their tasks as if the updates were over.

use std::collections::{BTreeMap, BTreeSet};

use cell::live::view::{Action, JobPlan, Plan, differences};
use cell::live::{Capability, JobEnd, Op, State, TryOut};
use cell::spec::JobSpec;
use cell::{JobId, TaskId};
use scheduler::Policy;

use super::{count, pass_options};
use crate::LivePass;
use crate::occupancy::present_occupancy;
use crate::stakes::with_stakes;

/// Jobs of files, and who would apply them how.
#[derive(Debug)]
pub struct Files {
    /// User who would apply the files.
    pub user: String,
    /// Specs in the order in which they would be applied, each with whether it is an alloc set. A spec without
    /// a user keeps the owner of its job.
    pub jobs: Vec<(Box<JobSpec>, bool)>,
    /// Group whose other jobs are named.
    pub group: Option<String>,
    /// Whether these other jobs would be killed.
    pub prunes: bool,
}

/// Works out the changes. Without a policy and its seed, no pass looks for room.
#[must_use]
pub fn plan(state: State, files: Files, placing: Option<(&Policy, u64)>) -> Plan {
    let mut jobs = strays(&state, &files);
    let mut copy = TryOut::new(state);
    for job in jobs.iter_mut().filter(|job| job.change == Action::Prune) {
        job.refused =
            copy.operate(&files.user, &Op::Kill { job: job.name.clone(), indexes: None }).err();
        if let Ok(slot) = copy.state().slot_named(&job.name) {
            copy.roll_out(slot);
        }
    }
    for (spec, is_alloc_set) in files.jobs {
        jobs.push(change(&mut copy, &files.user, spec, is_alloc_set));
    }
    if let Some((policy, seed)) = placing {
        place(copy.state(), &mut jobs, policy, seed);
    }
    Plan { jobs }
}

/// Returns the living jobs of the group that no file has. Groups of other users are other groups.
fn strays(state: &State, files: &Files) -> Vec<JobPlan> {
    let names: BTreeSet<&str> = files.jobs.iter().map(|(spec, _)| spec.name.as_str()).collect();
    let jobs = state.jobs().map(|(_, job)| job).filter(|job| {
        let is_of_group =
            files.group.is_some() && job.spec.group == files.group && job.spec.user == files.user;
        is_of_group && job.ended.is_none() && !job.is_killed && !names.contains(job.name())
    });
    let strays = jobs.map(|job| JobPlan {
        name: job.name().to_owned(),
        change: if files.prunes { Action::Prune } else { Action::Stray },
        uid: job.uid,
        version: job.version,
        task_count: if files.prunes { 0 } else { job.alive() },
        ..JobPlan::default()
    });
    strays.collect()
}

fn change(copy: &mut TryOut, user: &str, mut spec: Box<JobSpec>, is_alloc_set: bool) -> JobPlan {
    let state = copy.state();
    let mut plan = JobPlan { name: spec.name.clone(), change: Action::New, ..JobPlan::default() };
    let living = state.job(&spec.name).filter(|job| job.ended.is_none());
    if spec.user.is_empty() {
        spec.user = living.map_or(user, |job| &job.spec.user).to_owned();
    }
    if let Ok(slot) = state.slot_named(&spec.name) {
        let job = state.job_at(slot);
        (plan.uid, plan.version, plan.task_count) = (job.uid, job.version, job.alive());
        // Not even whether a guess is right may be told of a spec that the user may not read.
        let may_read = job.spec.user == user
            || [Capability::AnyJob, Capability::ReadAll].iter().any(|it| state.may(user, *it));
        let wanted = state.in_effect_beside(&spec, Some(&job.spec));
        let is_good = !job.is_killed && job.ended.is_none_or(|(_, end)| end == JobEnd::Finished);
        if may_read && is_good && *wanted == *job.spec {
            return JobPlan { change: Action::None, ..plan };
        }
        if living.is_some() && !job.is_killed {
            plan.change = Action::Update;
            plan.changed_by = state.history(slot).releases.pop().and_then(|it| it.by);
            plan.fields = if may_read { differences(&job.spec, &wanted) } else { Vec::new() };
        }
    }
    let at_once = spec.run.max_surge.unwrap_or(spec.run.update_max_down);
    plan.at_once_count = at_once.min(spec.max_disrupted.unwrap_or(u32::MAX));
    let schedule = crate::check_schedule(&spec, state.now()).err();
    let op = if plan.change == Action::New {
        Op::Submit { spec, is_alloc_set }
    } else {
        Op::Update { spec }
    };
    plan.refused = schedule.map(Into::into).or_else(|| copy.operate(user, &op).err());
    if let (None, Ok(slot)) = (&plan.refused, copy.state().slot_named(&plan.name)) {
        plan.restart_count = copy.roll_out(slot);
        plan.task_count = copy.state().job_at(slot).alive();
    }
    plan
}

/// Counts the tasks of changed jobs that find no room, and those that they preempt.
fn place(state: &State, jobs: &mut [JobPlan], policy: &Policy, seed: u64) {
    let changed = jobs
        .iter_mut()
        .filter(|it| matches!(it.change, Action::New | Action::Update) && it.refused.is_none());
    let mut changed: BTreeMap<JobId, &mut JobPlan> =
        changed.filter_map(|job| Some((state.slot_named(&job.name).ok()?, job))).collect();
    let waiting = changed.keys().flat_map(|&slot| state.waiting_of(slot));
    let tasks: Vec<TaskId> = waiting.filter_map(|it| state.task_id(it.task)).collect();
    if tasks.is_empty() {
        return;
    }
    let (occupancy, options) = (
        with_stakes(present_occupancy(state), state, state.now(), policy),
        pass_options(policy, seed),
    );
    let mut without_room: BTreeSet<TaskId> = tasks.iter().copied().collect();
    for found in LivePass::new(state, &tasks).run(state.cell(), occupancy, &tasks, &options) {
        without_room.remove(&found.task);
        without_room.extend(found.victims.iter().filter(|it| tasks.contains(it)));
        changed
            .entry(found.task.job)
            .and_modify(|job| job.victim_count += count(found.victims.len()));
    }
    for task in without_room {
        changed.entry(task.job).and_modify(|job| job.no_room_count += 1);
    }
}
