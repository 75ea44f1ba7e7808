//! Checks what a caller may ask and read, and notes refusals in the audit log. The cell's state checks the rights to
//! changes.

use callers::{Caller, Deed, caller_of};
use cell::live::{Capability, Rejected, State};
use proto::reply::Reply;
use proto::status::Consistency;
use tonic::{Request, Status};

use super::{PASSED_ON, Service};
use crate::replica_thread::ReplicaThread;

/// Returns whether another replica passed a request on, and so has it in its audit log. Anybody can send the header,
/// so it counts only from callers who may speak for everybody.
pub(super) fn was_passed_on<T>(request: &Request<T>) -> bool {
    request.metadata().contains_key(PASSED_ON)
        && matches!(caller_of(request), Caller::Replica(_) | Caller::Trusted)
}

/// Checks whether a caller may read what jobs hold, environments included: those of `owner`, or all.
pub(super) fn check_reader(
    state: &State,
    caller: &Caller,
    owner: Option<&str>,
) -> Result<(), Rejected> {
    let Caller::User(user) = caller else { return Ok(()) };
    // Whoever may change a job may see it.
    let may_change = owner.is_some() && state.may(user, Capability::AnyJob);
    if owner == Some(user) || may_change || state.may(user, Capability::ReadAll) {
        return Ok(());
    }
    let capability = Capability::ReadAll.name().to_owned();
    Err(Rejected::Forbidden { user: user.clone(), capability })
}

impl Service {
    /// Returns who asks, unless it is a machine: these may only ask to be added, and for services.
    pub(super) fn person<T>(&self, request: &Request<T>) -> Result<Caller, Status> {
        let caller = caller_of(request);
        let Caller::Machine(name) = &caller else { return Ok(caller) };
        self.refused_machines.note(&self.audit, &self.trust.name_of(request), "call", "");
        let problem =
            format!("machine {name} may ask for nothing but to be added, and for services");
        Err(Status::permission_denied(problem))
    }

    /// Checks a right against a state that is as recent as `consistency` demands, because this replica may be behind.
    ///
    /// Without a leader, the replica's own state can still grant the right. It cannot deny the right, so the caller hears
    /// that there is no leader and asks again.
    async fn check_right(
        &self,
        consistency: Consistency,
        check: impl Fn(&State) -> Result<(), Status> + Clone + Send + 'static,
    ) -> Result<Result<(), Status>, Status> {
        let question = move |thread: &mut ReplicaThread| check(thread.replica.state());
        match self.ask(consistency, question.clone()).await? {
            Ok(verdict) => Ok(verdict),
            Err(unserved) => self.peek(question).await?.map(Ok).map_err(|_| unserved.into()),
        }
    }

    /// Checks whether a caller, whom the audit log calls `who`, may ask for something in the name of a user.
    /// Administrators may do so from other machines too.
    pub(super) async fn check_speaker(
        &self,
        caller: &Caller,
        who: &str,
        user: &str,
    ) -> Result<(), Status> {
        let Err(denied) = caller.speaks_for(user) else { return Ok(()) };
        if let Caller::User(own) = caller.clone() {
            let denied = denied.clone();
            let check_admin = move |state: &State| match state.settings().admins.contains(&own) {
                true => Ok(()),
                false => Err(denied.clone()),
            };
            if self.check_right(Consistency::Linearizable, check_admin).await?.is_ok() {
                return Ok(());
            }
        }
        self.audit.note(&Deed { who, user, what: "act as", on: user, outcome: denied.message() });
        Err(denied)
    }

    /// Checks that a caller may read the whole cell, and notes that in the audit log.
    pub(super) async fn check_reader_of_all<T: Sync>(
        &self,
        request: &Request<T>,
        what: &'static str,
        consistency: Consistency,
    ) -> Result<(), Status> {
        let (caller, who) = (self.person(request)?, self.trust.name_of(request));
        let is_user = matches!(caller, Caller::User(_));
        let check = move |state: &State| {
            check_reader(state, &caller, None)
                .map_err(|rejected| Status::permission_denied(rejected.to_string()))
        };
        let may = if is_user { self.check_right(consistency, check).await? } else { Ok(()) };
        let outcome = may.as_ref().err().map_or("done", Status::message);
        self.audit.note(&Deed { who: &who, user: "", what, on: "", outcome });
        may
    }

    /// Notes in the audit log if [`check_reader`] has refused a question, and returns the reply.
    pub(super) fn note_reader<T>(&self, reply: Reply<T>) -> Reply<T> {
        if let Ok(Err(rejected @ Rejected::Forbidden { user, .. })) = &reply {
            let (who, outcome) = (&format!("user/{user}"), &rejected.to_string());
            self.audit.note(&Deed { who, user, what: "read spec", on: "", outcome });
        }
        reply
    }
}
