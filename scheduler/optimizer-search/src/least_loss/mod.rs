//! The search for a policy that weighs losses. It plans all waiting tasks and gangs together, by the policy's own objective.
//!
//! The policy decides for one task or gang at a time. So it can take room that a later task needs more, or leave eight tasks
//! waiting because each alone loses less than the one victim that would make room for all of them. The search starts from the
//! policy's plan, and replaces it only by a plan that loses less.
//!
//! - `moment`: the problem, with its rules.
//! - `plan`: a plan for a moment, which can be changed and changed back.
//! - `trials`: the changes that the search tries.
//! - `session`: corrects a pass of a replay's scheduler.

pub mod moment;
mod plan;
mod session;
mod trials;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use cell::TaskId;
use scheduler::{Assignment, Draft, Snapshot};

use self::moment::{Decided, Moment};
use self::plan::Plan;
pub use self::plan::Total;
pub(crate) use self::session::pass;
use crate::budget::Meter;
use crate::state::State;

/// One search.
#[derive(Clone, Debug)]
pub struct Searched {
    /// The problem.
    pub moment: Moment,
    /// The loss of the policy's plan, as far as that plan follows the rules of the moment.
    pub before: Total,
    /// The loss of the best plan that the search found.
    pub after: Total,
}

/// Collects searches, so that a test can compare them with an optimum. Its clones share one list.
#[derive(Clone, Debug)]
pub struct SearchLog {
    keeps: fn(&Moment) -> bool,
    searches: Arc<Mutex<Vec<Searched>>>,
}

impl SearchLog {
    /// Makes a log of the searches whose moments pass a filter.
    #[must_use]
    pub fn new(keeps: fn(&Moment) -> bool) -> Self {
        Self { keeps, searches: Arc::default() }
    }

    /// Returns the searches so far, and forgets them.
    #[must_use]
    pub fn take(&self) -> Vec<Searched> {
        std::mem::take(&mut self.searches.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl PartialEq for SearchLog {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.searches, &other.searches)
    }
}

impl Eq for SearchLog {}

/// A plan that loses less than the policy's.
struct Better {
    /// In an order in which they can be carried out.
    assignments: Vec<Assignment>,
    /// The tasks that stop only because a victim has broken their gang.
    rest_of_gangs: Vec<TaskId>,
}

/// Returns assignments for a live cell that lose less than the policy's, which lead from the state to `end`.
/// `groups` are the waiting gangs and single tasks.
pub(crate) fn plan(
    start: &mut State<'_>,
    groups: Vec<Vec<TaskId>>,
    by_policy: &[Assignment],
    end: &Snapshot<'_>,
    meter: &mut Meter,
    seed: u64,
) -> Option<Vec<Assignment>> {
    let decided = Decided {
        end,
        groups,
        evicted: by_policy
            .iter()
            .flat_map(|assignment| &assignment.victims)
            .copied()
            .filter(|&task| start.now(task).is_some())
            .collect(),
        resettles_victims: false,
        may_evict: true,
        is_open: &|_, _| true,
    };
    Some(search(start, &decided, meter, seed, None)?.assignments)
}

fn search(
    start: &mut State<'_>,
    decided: &Decided<'_, '_>,
    meter: &mut Meter,
    seed: u64,
    log: Option<&SearchLog>,
) -> Option<Better> {
    let mut moment = Moment::new(start, decided)?;
    let plan = Plan::of_policy(&moment, decided);
    let has_started: Vec<bool> =
        (0..moment.groups.len()).map(|group| plan.has_started(group)).collect();
    moment
        .groups
        .iter_mut()
        .zip(has_started)
        .for_each(|(group, has_started)| group.must_start = has_started);

    let mut plan = Plan::of_policy(&moment, decided);
    let (before, to_beat) = (plan.total(), plan.total_with_policy_starts());
    trials::improve(&mut plan, meter, seed);

    let after = plan.total();
    if let Some(log) = log.filter(|log| (log.keeps)(&moment)) {
        let searched = Searched { moment: moment.clone(), before, after };
        log.searches.lock().unwrap_or_else(PoisonError::into_inner).push(searched);
    }

    // A moment does not describe the rules between waiting jobs, such as a fixed port that two of them want.
    // A group that breaks one goes on waiting, and the rest of the plan may still be worth its victims.
    while plan.total().is_below(to_beat) {
        match carry_out(&plan, start.draft().clone()) {
            Ok(better) => return Some(better),
            Err(BrokenRule { group }) if moment.groups[group].is_started_by_policy => break,
            Err(BrokenRule { group }) => {
                plan.remove(group);
                plan.spare_all();
            }
        }
    }
    None
}

struct BrokenRule {
    /// The first group whose place a hard rule forbids.
    group: usize,
}

/// Checks a plan against all hard rules, and gives each task the victims that it needs.
///
/// The lowest priorities go first, because higher ones could take the only room that they may use.
fn carry_out(plan: &Plan<'_>, mut draft: Draft<'_>) -> Result<Better, BrokenRule> {
    let moment = plan.moment;
    let mut groups: Vec<usize> = (0..moment.groups.len()).collect();
    groups.sort_by_key(|&group| moment.groups[group].priority);

    let mut assignments = Vec::new();
    let mut hit_victims = BTreeSet::new();
    for group in groups {
        let priority = moment.groups[group].priority;
        for (waiter, at) in moment.groups[group].tasks.iter().zip(plan.places(group)) {
            let mut lower: Vec<usize> = plan
                .evicted()
                .filter(|&victim| moment.victims[victim].priority < priority)
                .collect();
            lower.sort_by_key(|&victim| moment.victims[victim].priority);
            let shares = lower.iter().flat_map(|&victim| &moment.victims[victim].shares);
            let mut victims: Vec<TaskId> =
                shares.filter(|share| share.row == at.row).map(|share| share.task).collect();
            victims.retain(|&task| draft.snapshot().placement(task).is_some());
            // A master checks the rules before the victims have left.
            if !draft.obeys_rules(waiter.task, at.row)
                || !draft.spare(waiter.task, at.row, &mut victims)
            {
                return Err(BrokenRule { group });
            }

            let is_hit = |&victim: &usize| {
                moment.victims[victim].shares.iter().any(|share| victims.contains(&share.task))
            };
            hit_victims.extend(lower.into_iter().filter(is_hit));
            victims.iter().for_each(|&task| drop(draft.remove(task)));
            let gpu_devices = draft.place_preferring(waiter.task, at.row, at.gpu_devices);
            assignments.push(Assignment { task: waiter.task, row: at.row, gpu_devices, victims });
        }
    }

    let members = hit_victims
        .into_iter()
        .flat_map(|victim| &moment.victims[victim].shares)
        .map(|share| share.task);
    let rest_of_gangs =
        members.filter(|&task| draft.snapshot().placement(task).is_some()).collect();
    Ok(Better { assignments, rest_of_gangs })
}
