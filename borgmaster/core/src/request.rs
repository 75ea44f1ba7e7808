//! Admission of client requests: answers at once those that are plainly wrong or were answered
//! before, and proposes the rest.

use cell::live::{Capability, Done, Op, Rejected, Request, Settings, State, Timestamp};
use cell::spec::SpecError;
use scheduler::mix;
use scheduler::queue::{QueueSettings, discipline_of};

use crate::schedule::check_schedule;
use crate::{Core, Output, Token};

/// Checks that each setting is in its range, and that the policy exists.
///
/// # Errors
/// Returns the first setting that is wrong.
pub fn check_settings(settings: &Settings) -> Result<(), SpecError> {
    settings.check()?;
    let policies = scheduler::policies();
    if policies.iter().any(|policy| policy.name() == settings.policy) {
        return Ok(());
    }
    let names: Vec<&str> = policies.iter().map(|policy| policy.name()).collect();
    let problem = format!("{:?} is no policy; choose one of {}", settings.policy, names.join(", "));
    Err(SpecError::new("settings.policy", problem))
}

/// Policies that older replicas lack, each with the first version of the rules under which all have it.
const NEWER_POLICIES: [(&str, u32); 5] = [
    ("shape-fit", 4),
    ("alphaevolve", 4),
    ("shape-fit-2", 5),
    ("load-aware", 5),
    ("least-loss", 6),
];
const NEWER_DISCIPLINES: [(&str, u32); 1] = [("slurm", 4)];

const NOT_SHARED: &str = "some replicas of the master run a version that does not know this yet";

/// Checks that every replica has a newly chosen policy: one that lacks it would lead with the default one.
fn check_policy_is_shared(state: &State, policy: &str) -> Result<(), SpecError> {
    let is_too_new = NEWER_POLICIES.iter().any(|it| it.0 == policy && it.1 > state.rules());
    if is_too_new && policy != state.settings().policy {
        return Err(SpecError::new("settings.policy", NOT_SHARED));
    }
    Ok(())
}

/// Checks the same for a discipline, and that there is one of its name.
fn check_discipline(state: &State, settings: &QueueSettings) -> Result<(), SpecError> {
    let name = discipline_of(settings).map_err(|it| SpecError::new("queue", it))?.name;
    match NEWER_DISCIPLINES.iter().any(|it| it.0 == name && it.1 > state.rules()) {
        true => Err(SpecError::new("queue", NOT_SHARED)),
        false => Ok(()),
    }
}

/// Session, sequence number and user of a request. The numbers alone would not do: another user can guess them, and
/// would get the answer.
pub(crate) type Name = (u64, u64, String);

pub(crate) fn name(request: &Request) -> Name {
    (request.session, request.sequence, request.user.clone())
}

impl Core {
    pub(crate) fn ask(
        &mut self,
        now: Timestamp,
        token: Token,
        mut request: Request,
        op: Op,
        out: &mut Vec<Output>,
    ) {
        let Some(leader) = &mut self.leader else {
            // The shell sends requests only to a leader. One that arrives just after it lost its
            // leadership is dropped.
            return;
        };
        if let Some(outcome) = self.state.answer_now(&request, &op) {
            out.push(Output::Answer { token, outcome });
            return;
        }
        // `State` cannot check these, because the crate `cell` knows neither the scheduler's policies nor a
        // calendar.
        let mut checked = Ok(());
        if let Op::Configure(settings) = &op {
            checked = check_settings(settings)
                .and_then(|()| check_policy_is_shared(&self.state, &settings.policy));
        }
        if let Op::ConfigureQueue(settings) = &op {
            checked = check_discipline(&self.state, settings);
        }
        if let Op::Submit { spec, .. } | Op::Update { spec } = &op {
            checked = check_schedule(spec, now);
        }
        if let Err(error) = checked {
            out.push(Output::Answer { token, outcome: Err(Rejected::from(error)) });
            return;
        }
        if let Op::Propose(proposal) = &op
            && self.state.may(&request.user, Capability::Cell)
        {
            leader.outside.heard(&self.state, now, proposal);
            leader.preemptions.add_proposal(
                &self.state,
                &mut self.planner.occupancy,
                now,
                proposal,
            );
            leader.stats.optimizer.get_or_insert_default();
            // A sign of life changes nothing, and would only fill the log.
            if proposal.assignments.is_empty() {
                out.push(Output::Answer {
                    token,
                    outcome: Ok(Done::Some { done: 0, rejected: 0 }),
                });
                return;
            }
        }
        // A request that opens a session has no session to tell it from those of other clients, so
        // it gets a number of its own. A retry opens another session; unused sessions expire.
        if op == Op::OpenSession {
            request.sequence = mix(self.config.seed ^ mix(leader.term ^ mix(token.0)));
        }
        let tokens = leader.asked.entry(name(&request)).or_default();
        tokens.push(token);
        // A retry of a request that is under way waits for the same answer.
        if tokens.len() == 1 {
            out.push(self.proposal(now, Some(token), Some(request), op));
        }
    }

    pub(crate) fn forget_token(&mut self, token: Token) {
        let Some(leader) = &mut self.leader else { return };
        for tokens in leader.asked.values_mut() {
            tokens.retain(|&other| other != token);
        }
        leader.asked.retain(|_, tokens| !tokens.is_empty());
    }
}
