//! Nothing is done for whom it may not be done, and nobody is forbidden what they may do.
//!
//! The rights are written here once more, from `docs/cell/running-a-cell.md` and `docs/cell/security.md`.
//! [`belonging`](super::belonging) checks who is given a key.

use std::collections::{BTreeMap, BTreeSet};

use cell::live::{
    Capability, Done, Entry, ExtendedOp, Member, MemberChange, Op, Rejected, ReleaseStep, Request,
    State,
};

use super::{Invariant, Step};
use crate::coverage::op_name;

/// Sessions and requests, as they follow from the log.
#[derive(Debug, Default)]
pub struct Rights {
    /// The user of each session. Sessions from before version 2 of the rules have none.
    owners: BTreeMap<u64, String>,
    /// Requests that were answered, by session and number. A repeated one only gets its answer again.
    answered: BTreeSet<(u64, u64)>,
    /// Whether each command of the next entry is allowed; `None`: that is not checked here. A leader gives each
    /// command an entry of its own, so the state before the entry decides.
    verdicts: Vec<Option<bool>>,
}

fn has(state: &State, user: &str, capability: Capability) -> bool {
    let is_included = state.rules() < 2 && capability == Capability::Cell;
    let capability = if is_included { Capability::Machines } else { capability };
    state.settings().admins.iter().any(|admin| admin == user)
        || state.all_capabilities().any(|(name, all)| name == user && all.contains(&capability))
}

fn is_allowed(state: &State, user: &str, op: &Op) -> Option<bool> {
    let has = |capability| has(state, user, capability);
    let may_act_for = |owner: &str| owner == user || has(Capability::AnyJob);
    let may_change = |job: &str| state.job(job).map(|job| may_act_for(&job.spec.user));
    if let Some(op) = op.extended() {
        return if let ExtendedOp::SetTimeLimit { job, .. } = &op {
            may_change(job)
        } else if let ExtendedOp::Cordon { .. } = op {
            Some(has(Capability::Machines))
        } else {
            Some(matches!(op, ExtendedOp::Set(_)) && has(Capability::Cell))
        };
    }
    match op {
        Op::OpenSession | Op::Members(MemberChange::Admit { .. }) => None,
        Op::Submit { spec, .. } => Some(may_act_for(&spec.user)),
        Op::Update { spec } => may_change(&spec.name),
        Op::Undo { job }
        | Op::Kill { job, .. }
        | Op::Restart { job, .. }
        | Op::Scale { job, .. }
        | Op::Release { job, step: ReleaseStep::Promote | ReleaseStep::BackTo(_) } => {
            may_change(job)
        }
        Op::SetQuota(_) | Op::SetCapabilities { .. } => Some(has(Capability::Quota)),
        Op::AddMachines { machines } => {
            let is_itself = machines.iter().all(|(spec, _)| {
                let machine = Member::Machine(spec.name.clone());
                machine.to_string() == user && state.roster().keys.values().any(|it| *it == machine)
            });
            Some(is_itself || has(Capability::Machines))
        }
        Op::Drain { .. } | Op::Repair { .. } | Op::RemoveMachine { .. } | Op::Move { .. } => {
            Some(has(Capability::Machines))
        }
        Op::Configure(_)
        | Op::ConfigureQueue(_)
        | Op::Members(_)
        | Op::Propose(_)
        | Op::RestorePart { .. }
        | Op::RestoreFinish { .. } => Some(has(Capability::Cell)),
        Op::Assign { .. }
        | Op::Observe { .. }
        | Op::Health { .. }
        | Op::Evict { .. }
        | Op::Reserve { .. }
        | Op::Expire
        | Op::Adopt { .. }
        | Op::Schedule { .. }
        | Op::SetLimits { .. }
        | Op::Release { .. } => Some(false),
    }
}

impl Invariant for Rights {
    fn name(&self) -> &'static str {
        "nothing is done without the right to it"
    }

    fn prepare(&mut self, entry: &Entry, state: &State) {
        let commands = entry.commands.iter();
        self.verdicts =
            commands.map(|it| is_allowed(state, &it.request.as_ref()?.user, &it.op)).collect();
    }

    fn check(&mut self, step: &Step<'_>) -> Result<(), String> {
        let Some(entry) = step.entry else { return Ok(()) };
        let has_effects = !step.applied.changes.is_empty() || !step.applied.events.is_empty();
        let answers = step.applied.answers.iter().zip(&self.verdicts);
        for (command, ((request, outcome), verdict)) in entry.commands.iter().zip(answers) {
            let Some(Request { user, session, sequence, .. }) = request else { continue };
            if let Ok(Done::Session(opened)) = outcome {
                self.owners.extend((step.state.rules() >= 2).then(|| (*opened, user.clone())));
                continue;
            }
            if matches!(outcome, Err(Rejected::NoSession(_))) && !has_effects {
                continue;
            }
            if let Some(owner) = self.owners.get(session).filter(|owner| *owner != user) {
                return Err(format!(
                    "{user} used session {session} of {owner}: {:?}",
                    step.applied
                ));
            }
            if !self.answered.insert((*session, *sequence)) {
                continue;
            }
            let op = op_name(&command.op);
            if *verdict == Some(false) && (outcome.is_ok() || has_effects) {
                return Err(format!("{user} may not ask for this `{op}`, but it took effect"));
            }
            if *verdict == Some(true) && matches!(outcome, Err(Rejected::Forbidden { .. })) {
                return Err(format!("{user} may ask for this `{op}`, but heard {outcome:?}"));
            }
        }
        Ok(())
    }
}
