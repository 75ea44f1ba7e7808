//! The service for running batch scripts.
//!
//! A borglet vouches for the script that makes a call. The master believes a borglet only about a run that is on the borglet's
//! own machine, and only until that run has ended.

use callers::{Caller, Deed, Turn, caller_of};
use cell::live::script::ScriptRun;
use cell::live::view::Question;
use cell::live::{ExtendedOp, Op, State};
use proto::mutate::Mutation;
use proto::script::{HEADER, read_header};
use proto::status::{Consistency, StatusQuery};
use proto::wire;
use proto::wire::cell_server::Cell;
use proto::wire::script_server::Script;
use tonic::{Extensions, Request, Response, Status};

use super::{Service, busy, deed, malformed};

const NOT_ALLOWED: &str = "a batch script's credential allows only its own job steps, requeueing itself, and submitting jobs as its owner";

/// A script whose call has been authenticated.
#[derive(Clone, Debug)]
struct Credential {
    run: ScriptRun,
    owner: String,
    /// The caller's name in the audit log.
    who: String,
    is_revoked: bool,
}

impl Credential {
    fn of(state: &State, caller: &Caller, run: ScriptRun) -> Option<Self> {
        let id = state.script_task(run)?;
        let machine = &state.machine_at(state.record(id).phase.place()?.machine).spec.name;
        let is_its_borglet = match caller {
            Caller::Machine(name) => name == machine,
            Caller::Trusted => true,
            Caller::Unknown | Caller::User(_) | Caller::Replica(_) => false,
        };
        let job = state.job_at(id.job);
        is_its_borglet.then(|| Self {
            run,
            owner: job.spec.user.clone(),
            who: format!("script {} on machine/{machine}", state.task_name(id)),
            is_revoked: state.is_of_revoked_owner(job),
        })
    }

    /// Checks a change. An administrator's script may not act for other users either.
    fn check(&self, user: &str, op: &Op) -> Result<(), Status> {
        let extended = op.extended();
        let adds_work = matches!(op, Op::Submit { spec, .. } if spec.user == self.owner)
            || extended == Some(ExtendedOp::Requeue(self.run));
        let is_for_steps =
            matches!(extended, Some(ExtendedOp::OfferSteps(run, _)) if run == self.run);
        if user != self.owner || !(adds_work || is_for_steps || *op == Op::OpenSession) {
            return Err(Status::permission_denied(NOT_ALLOWED));
        }
        if adds_work && self.is_revoked {
            return Err(Status::permission_denied("the owner of this script has been revoked"));
        }
        Ok(())
    }

    /// Makes a request of the script's owner, for the handlers of the service `Cell`.
    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.extensions_mut().insert(Caller::User(self.owner.clone()));
        request
    }
}

impl Service {
    /// Authenticates a call, and waits for its turn among the calls of the script's owner.
    async fn script_of<T: Sync>(&self, request: &Request<T>) -> Result<(Credential, Turn), Status> {
        let run =
            request.metadata().get(HEADER).and_then(|value| read_header(value.to_str().ok()?));
        let run = run.ok_or_else(|| {
            Status::invalid_argument(format!("header `{HEADER}`: names no script"))
        })?;
        let caller = caller_of(request);
        let found = self.ask(Consistency::Linearizable, move |thread| {
            Credential::of(thread.replica.state(), &caller, run)
        });
        let Some(credential) = found.await?? else {
            self.refused_machines.note(
                &self.audit,
                &self.trust.name_of(request),
                "call for a script",
                "",
            );
            return Err(Status::permission_denied(
                "no such batch script runs on the caller's machine",
            ));
        };
        let turn =
            self.turns.take(&Extensions::new(), Some(&credential.owner)).await.ok_or_else(busy)?;
        Ok((credential, turn))
    }
}

#[tonic::async_trait]
impl Script for Service {
    async fn mutate(
        &self,
        request: Request<wire::MutateRequest>,
    ) -> Result<Response<wire::MutateReply>, Status> {
        let (credential, _turn) = self.script_of(&request).await?;
        let message = request.into_inner();
        let mutation = Mutation::try_from(message.clone()).map_err(malformed)?;
        let (who, user) = (&credential.who, &mutation.request.user);
        if let Err(denied) = credential.check(user, &mutation.op) {
            let (what, on) = deed::of(&mutation.op).unwrap_or(("act as", user.clone()));
            self.audit.note(&Deed { who, user, what, on: &on, outcome: denied.message() });
            return Err(denied);
        }
        self.carry_out_audited(who, message, mutation, false).await
    }

    async fn status(
        &self,
        request: Request<wire::StatusRequest>,
    ) -> Result<Response<wire::StatusReply>, Status> {
        let (credential, _turn) = self.script_of(&request).await?;
        let mut query = StatusQuery::try_from(request.into_inner()).map_err(malformed)?;
        match &mut query.question {
            Question::Jobs(filter, _)
            | Question::Tasks(filter, _)
            | Question::Quotas(filter, _) => {
                filter.user = Some(credential.owner.clone());
            }
            // A submission needs a free name, the cell's partitions and its settings.
            Question::Job(_) | Question::Machines(..) | Question::Cell => {}
            Question::Spec(_) => return Err(Status::permission_denied(NOT_ALLOWED)),
        }
        Cell::status(self, credential.request(query.try_into().map_err(malformed)?)).await
    }

    async fn extended(
        &self,
        request: Request<wire::ExtendedRequest>,
    ) -> Result<Response<wire::ExtendedReply>, Status> {
        let (credential, _turn) = self.script_of(&request).await?;
        Cell::extended(self, credential.request(request.into_inner())).await
    }
}
