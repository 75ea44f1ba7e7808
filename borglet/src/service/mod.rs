//! The gRPC services: links to masters (`Borglet`), and usage, logs and commands for users
//! (`Node`).
//!
//! - `links`: messages from and to masters.
//! - `logs`: sends what a task wrote, which `written` reads. `output_files` opens the files of batch scripts for it.
//! - `exec`: runs a command inside a task, with the streams of its caller.

mod exec;
mod links;
mod logs;
mod output_files;
mod written;

use std::pin::Pin;
use std::sync::Arc;

use callers::{Caller, Deed, caller_of};
use proto::node::{LogsQuery, MachineUsage, RunsQuery, UsageQuery, with_version};
use proto::wire;
use proto::wire::node_server::Node;
use tokio::sync::oneshot;
use tokio_stream::Stream;
use tonic::{Request, Response, Status, Streaming};

use crate::folder::Record;
use crate::machine::{Event, Events, Host, Machine};
use crate::members::Members;

/// Way in which a user looks into a task.
#[derive(Clone, Copy, Debug)]
enum Access {
    Read,
    Enter,
}

/// The implementation of both services.
#[derive(Clone, Debug)]
pub(crate) struct Service {
    events: Events,
    host: Arc<Host>,
    /// The name under which trusted callers may see and enter the tasks of all users.
    admin: String,
    members: Members,
}

impl Service {
    pub(crate) const fn new(
        events: Events,
        host: Arc<Host>,
        admin: String,
        members: Members,
    ) -> Self {
        Self { events, host, admin, members }
    }

    /// Runs a closure on the machine's current state, inside the event loop, and returns its
    /// answer.
    pub(crate) async fn ask<T: Send + 'static>(
        &self,
        question: impl FnOnce(&Machine) -> T + Send + 'static,
    ) -> Result<T, Status> {
        let (reply, answer) = oneshot::channel();
        let question = Box::new(move |machine: &Machine| drop(reply.send(question(machine))));
        self.events.send(Event::Ask(question)).map_err(|_| stopping())?;
        answer.await.map_err(|_| stopping())
    }

    /// Notes in the audit log who read or entered a task, or why not.
    fn note(&self, who: &str, user: &str, what: &str, on: &str, refused: Option<&Status>) {
        let outcome = refused.map_or("done", Status::message);
        self.members.audit.note(&Deed { who, user, what, on, outcome });
    }

    /// Returns whether a user may look into the tasks of all users. A proven user needs the cell's right to that,
    /// whatever their name is.
    fn oversees(&self, caller: &Caller, user: &str, access: Access) -> bool {
        let overseers = &self.members.trust.roster().overseers;
        let users = match access {
            Access::Read => &overseers.reading,
            Access::Enter => &overseers.entering,
        };
        users.contains(user) || (*caller == Caller::Trusted && user == self.admin)
    }

    fn check(
        &self,
        caller: &Caller,
        user: &str,
        access: Access,
        record: &Record,
    ) -> Result<(), Status> {
        let owner = &record.task.user;
        if user == owner || self.oversees(caller, user, access) {
            return Ok(());
        }
        let task = &record.task.name;
        let hint = match access {
            Access::Read => "; `borgcfg logs --earlier` finds your own earlier job of that name",
            Access::Enter => "",
        };
        Err(Status::permission_denied(format!("{task} belongs to {owner}, not to {user}{hint}")))
    }
}

fn stopping() -> Status {
    Status::unavailable("this borglet is stopping")
}

fn internal(error: impl std::fmt::Display) -> Status {
    Status::internal(error.to_string())
}

type Replies<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl Node for Service {
    type LogsStream = Replies<wire::LogsPiece>;
    type ExecStream = Replies<wire::ExecOutput>;

    async fn usage(
        &self,
        request: Request<wire::UsageRequest>,
    ) -> Result<Response<wire::UsageReply>, Status> {
        let (caller, who) = (caller_of(&request), self.members.trust.name_of(&request));
        let UsageQuery { user } = request.into_inner().try_into()?;
        caller
            .speaks_for(&user)
            .inspect_err(|denied| self.note(&who, &user, "usage", "", Some(denied)))?;
        let only = (!self.oversees(&caller, &user, Access::Read)).then_some(user);
        let mut usage: MachineUsage =
            self.ask(move |machine| machine.usage(only.as_deref())).await?;
        for task in &mut usage.tasks {
            let name = task.name.clone();
            let contained = self.ask(move |machine| machine.running(&name)).await?;
            if let Some(contained) = contained
                && let Ok(Some(pid)) =
                    self.host.containers_of(&contained).pid(Arc::clone(&contained)).await
            {
                task.pid = u32::try_from(pid).unwrap_or(0);
            }
        }
        Ok(Response::new(usage.try_into()?))
    }

    async fn logs(
        &self,
        request: Request<wire::LogsRequest>,
    ) -> Result<Response<Self::LogsStream>, Status> {
        let (caller, who) = (caller_of(&request), self.members.trust.name_of(&request));
        let query: LogsQuery = request.into_inner().try_into()?;
        let (user, task) = (query.user.clone(), query.task.clone());
        let pieces = match caller.speaks_for(&user) {
            Ok(()) => self.read_logs(&caller, query).await,
            Err(status) => Err(status),
        };
        self.note(&who, &user, "logs", &task, pieces.as_ref().err());
        let pieces = pieces?;
        Ok(with_version(Response::new(Box::pin(pieces))))
    }

    async fn runs(
        &self,
        request: Request<wire::RunsRequest>,
    ) -> Result<Response<wire::RunsReply>, Status> {
        let (caller, who) = (caller_of(&request), self.members.trust.name_of(&request));
        let query: RunsQuery = request.into_inner().try_into()?;
        caller
            .speaks_for(&query.user)
            .inspect_err(|denied| self.note(&who, &query.user, "logs", &query.job, Some(denied)))?;
        Ok(Response::new(self.runs_of(query).await?.try_into()?))
    }

    async fn exec(
        &self,
        request: Request<Streaming<wire::ExecInput>>,
    ) -> Result<Response<Self::ExecStream>, Status> {
        let (caller, who) = (caller_of(&request), self.members.trust.name_of(&request));
        let outputs = self.run_command(&caller, &who, request.into_inner()).await?;
        Ok(with_version(Response::new(Box::pin(outputs))))
    }
}
