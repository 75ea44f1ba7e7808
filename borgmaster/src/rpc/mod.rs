//! The service for clients. Clients may ask any replica; it passes requests that only the leader
//! can serve on to the leader, once.
//!
//! In: requests. Out: answers, each with the result, the reason why the cell rejects the request,
//! or the reason why this replica does not serve it. The service only carries requests; the replica
//! and the cell's state decide what they mean.
//!
//! While there is no leader, changes, restores and reads that must not be stale wait for a few
//! seconds. Everything that waits for the replica's thread has one of a limited number of places,
//! and without a place the client hears that the replica is busy. Before that, a call waits for its
//! turn among the calls of its user ([`Turns`]).
//!
//! - `checkpoint`: streams a cell file, written as fast as the client reads.
//! - `rights`: checks what a caller may ask and read.
//! - `script`: the few calls that a running batch script may make.
//! - `deed`: names requests for the audit log.
//! - `restore`: reads a cell file as it arrives, and brings its state through the log in parts.
//! - `events`: streams events. A replica that restored a snapshot has none of the entries before
//!   it, and says so.
//! - `explain`: says why a task is where it is, and how many more tasks of a job would fit, outside
//!   of the replica's thread.
//! - `follow`: streams the state and the log to a scheduler outside of the master.
//! - `services`: streams the directory of services.
//! - `members`: lists who belongs to the cell, and lets new members in.
//! - `replicas`: lists and changes the set of replicas. Without a leader it fails at once.
//! - `web`: gives out logins to the web page and tokens for metrics.
//! - `measured`: counts and times all calls.

mod checkpoint;
mod deed;
mod events;
mod explain;
mod follow;
mod measured;
mod members;
mod replicas;
mod restore;
mod rights;
mod script;
mod services;
#[cfg(test)]
mod tests;
mod web;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use borgmaster_replica::replica::Answer;
use borgmaster_web::Logins;
use callers::{Audit, Caller, Connector, PLACE_COUNT_MAX, Refusals, Trust, Turn, Turns, caller_of};
use cell::live::{Member, MemberChange, Rejected};
use crossbeam_channel::Sender;
use proto::explain::{ExtendedQuery, FitsQuery, JobQuery};
use proto::limits::MESSAGE_BYTES_MAX;
use proto::members::MembersQuery;
use proto::mutate::Mutation;
use proto::plan::PlanQuery;
use proto::reply::{Reply, Unserved};
use proto::status::{Consistency, StatusQuery};
use proto::wire;
use proto::wire::cell_client::CellClient;
use proto::wire::cell_server::Cell;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::Instant;
use tokio_stream::Stream;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Response, Status, Streaming};

pub(crate) use self::measured::Requests;
use self::rights::{check_reader, was_passed_on};
use crate::config::Place;
use crate::replica_thread::{Held, Message, ReplicaThread};

/// Maximum number of requests under way. Beyond it, clients hear that the replica is busy.
const REQUEST_COUNT_MAX: usize = 8_192;

/// Maximum number of questions under way. Questions and requests have separate limits, so that
/// neither keeps the other out.
const READ_COUNT_MAX: usize = 4_096;

/// Maximum number of streams of events, of which one user can have a quarter. Each stream asks one question at a time.
const STREAM_COUNT_MAX: usize = 4 * PLACE_COUNT_MAX;

/// Maximum number of schedulers that follow the cell. Each begins with a copy of the state.
const FOLLOWER_COUNT_MAX: usize = 8;

/// Maximum number of cell files that are written at the same time. Each takes a thread until its client has read it.
const FILE_COUNT_MAX: usize = 16;

/// Maximum number of tasks explained at the same time. Each needs a copy of the state, which the
/// replica's own thread makes.
const WHY_COUNT_MAX: usize = 2;

/// Maximum number of questions that wait for an explanation.
const WHY_WAITING_COUNT_MAX: usize = 64;

/// Maximum number of long questions worked on at the same time. Each keeps a core busy for seconds,
/// and needs such a copy too.
const LONG_COUNT_MAX: usize = 1;

/// Maximum number of new members that join at the same time. Each takes two entries of the log.
const JOIN_COUNT_MAX: usize = 64;

/// Maximum number of members who ask for the roster at the same time. Without a leader all machines would wait for it,
/// and leave no place for the questions of users.
const ROSTER_COUNT_MAX: usize = READ_COUNT_MAX / 2;

/// Longest time that a request waits while no leader is known.
const WAIT_MAX: Duration = Duration::from_secs(3);
const AGAIN: Duration = Duration::from_millis(50);

/// Time after which a client may ask a busy replica again, in milliseconds.
const RETRY_AFTER_MS: u32 = 100;

/// Header of requests that another replica passed on. They are not passed on again.
const PASSED_ON: &str = "cell-passed-on";

type Streamed<T> = std::pin::Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// The service for clients. Semaphores limit the places of each kind of request.
#[derive(Clone, Debug)]
pub(crate) struct Service {
    replica: Sender<Message>,
    trust: Arc<Trust>,
    audit: Audit,
    refused_machines: Refusals,
    refused_joins: Refusals,
    turns: Arc<Turns>,
    room: Arc<Semaphore>,
    reads: Arc<Semaphore>,
    streams: Arc<Semaphore>,
    /// Places for explanations under way. `whys_waiting` also counts those that wait.
    whys: Arc<Semaphore>,
    whys_waiting: Arc<Semaphore>,
    /// Places for long questions ([`LONG_COUNT_MAX`]).
    long: Arc<Semaphore>,
    /// The one place for a restore, which no question of another user can take.
    restores: Arc<Semaphore>,
    files: Arc<Semaphore>,
    joins: Arc<Semaphore>,
    rosters: Arc<Semaphore>,
    followers: Arc<Semaphore>,
    watches: Arc<services::Watches>,
    channels: Arc<Mutex<BTreeMap<String, Channel>>>,
    /// `None` without a web page.
    logins: Option<Arc<Logins>>,
}

fn malformed(error: proto::WireError) -> Status {
    Status::invalid_argument(error.to_string())
}

fn too_large(error: proto::WireError) -> Status {
    Status::out_of_range(format!("cannot send the answer: {error}"))
}

fn mutate_reply(reply: Reply<cell::live::Done>) -> Result<Response<wire::MutateReply>, Status> {
    wire::MutateReply::try_from(reply).map(Response::new).map_err(too_large)
}

fn stopping() -> Status {
    Status::unavailable("this replica is stopping")
}

pub(crate) fn busy() -> Unserved {
    Unserved::Busy { retry_after_ms: RETRY_AFTER_MS }
}

impl Service {
    pub(crate) fn new(replica: Sender<Message>, trust: Arc<Trust>, audit: Audit) -> Self {
        let places = |count| Arc::new(Semaphore::new(count));
        Self {
            replica,
            trust,
            audit,
            refused_machines: Refusals::default(),
            refused_joins: Refusals::default(),
            turns: Arc::default(),
            room: places(REQUEST_COUNT_MAX),
            reads: places(READ_COUNT_MAX),
            streams: places(STREAM_COUNT_MAX),
            whys: places(WHY_COUNT_MAX),
            whys_waiting: places(WHY_COUNT_MAX + WHY_WAITING_COUNT_MAX),
            long: places(LONG_COUNT_MAX),
            restores: places(1),
            files: places(FILE_COUNT_MAX),
            followers: places(FOLLOWER_COUNT_MAX),
            joins: places(JOIN_COUNT_MAX),
            rosters: places(ROSTER_COUNT_MAX),
            watches: Arc::default(),
            channels: Arc::default(),
            logins: None,
        }
    }

    pub(crate) fn with_logins(self, logins: Option<Arc<Logins>>) -> Self {
        Self { logins, ..self }
    }

    pub(crate) fn turns(&self) -> Arc<Turns> {
        Arc::clone(&self.turns)
    }

    /// Returns who asks a question, once it is the question's turn.
    async fn asker<T: Sync>(&self, request: &Request<T>) -> Result<(Caller, Turn), Status> {
        let caller = self.person(request)?;
        Ok((caller, self.turns.take(request.extensions(), None).await.ok_or_else(busy)?))
    }

    /// Asks the replica's thread about the state as it is now.
    pub(crate) async fn peek<T: Send + 'static>(
        &self,
        ask: impl FnOnce(&mut ReplicaThread) -> T + Send + 'static,
    ) -> Result<T, Status> {
        let (reply, answer) = oneshot::channel();
        let question = Box::new(move |thread: Result<&mut ReplicaThread, Answer>| {
            if let Ok(thread) = thread {
                let _ = reply.send(ask(thread));
            }
        });
        self.replica.send(Message::Peek(question)).map_err(|_| stopping())?;
        answer.await.map_err(|_| stopping())
    }

    /// Asks the replica's thread about a state that is as recent as `consistency` demands.
    pub(crate) async fn ask<T: Send + 'static>(
        &self,
        consistency: Consistency,
        ask: impl FnOnce(&mut ReplicaThread) -> T + Clone + Send + 'static,
    ) -> Result<Result<T, Unserved>, Status> {
        // The place belongs to the question, which stays in the queue even if the client is gone.
        let Ok(place) = Arc::clone(&self.reads).try_acquire_owned() else {
            return Ok(Err(busy()));
        };
        let place = Arc::new(place);
        let ask = move |thread: &mut ReplicaThread| {
            let _place = place;
            ask(thread)
        };
        if consistency == Consistency::Stale {
            return self.peek(ask).await.map(Ok);
        }
        let give_up = Instant::now() + WAIT_MAX;
        loop {
            let (reply, answer) = oneshot::channel();
            let ask = ask.clone();
            let question = Box::new(move |thread: Result<&mut ReplicaThread, Answer>| {
                let _ = reply.send(thread.map(ask));
            });
            self.replica.send(Message::Read(question)).map_err(|_| stopping())?;
            let why = match answer.await.map_err(|_| stopping())? {
                Ok(answer) => return Ok(Ok(answer)),
                Err(why) => why,
            };
            if Instant::now() >= give_up {
                return self.unserved(why).await.map(Err);
            }
            tokio::time::sleep(AGAIN).await;
        }
    }

    /// Converts the replica's answer into the reason why a request is not served.
    async fn unserved(&self, why: Answer) -> Result<Unserved, Status> {
        Ok(match why {
            Answer::NotLeader { leader } => {
                Unserved::NotLeader { leader_address: self.client_address(leader).await? }
            }
            Answer::NoSpace => Unserved::DiskFull,
            Answer::Busy
            | Answer::Unknown
            | Answer::Outcome(_)
            | Answer::Readable
            | Answer::Membership
            | Answer::Refused(_) => busy(),
        })
    }

    async fn client_address(&self, leader: Option<u64>) -> Result<Option<String>, Status> {
        let Some(leader) = leader else { return Ok(None) };
        self.peek(move |thread| {
            thread.places().get(&leader).map(|place| Place::from_text(place).client)
        })
        .await
    }

    /// Returns a client of another replica.
    fn client(&self, address: &str) -> Result<CellClient<Channel>, Status> {
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        let channel = match channels.get(address) {
            Some(channel) => channel.clone(),
            None => {
                let endpoint = Endpoint::from_shared(format!("http://{address}"))
                    .map_err(|error| Status::internal(error.to_string()))?;
                let channel = endpoint
                    .connect_timeout(Duration::from_secs(1))
                    .http2_keep_alive_interval(Duration::from_secs(2))
                    .keep_alive_timeout(Duration::from_secs(2))
                    .connect_with_connector_lazy(Connector::new(Arc::clone(&self.trust)));
                channels.insert(address.to_owned(), channel.clone());
                channel
            }
        };
        Ok(CellClient::new(channel)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX))
    }

    fn passed_on<T>(message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.metadata_mut().insert(PASSED_ON, AsciiMetadataValue::from_static("1"));
        request
    }

    async fn mutate_here(
        &self,
        request: cell::live::Request,
        op: cell::live::Op,
        held: &Held,
    ) -> Result<Answer, Status> {
        let (reply, answer) = oneshot::channel();
        let message = Message::Mutate { request, op, reply, _permit: Arc::clone(held) };
        self.replica.send(message).map_err(|_| stopping())?;
        answer.await.map_err(|_| stopping())
    }

    /// Returns whether an operation would take the key of a replica that the cell has.
    async fn is_needed(&self, op: &cell::live::Op) -> Result<bool, Status> {
        let cell::live::Op::Members(MemberChange::Revoke { member: Member::Replica(id) }) = *op
        else {
            return Ok(false);
        };
        self.peek(move |thread| thread.places().contains_key(&id)).await
    }

    /// Has the leader carry out an operation.
    async fn carry_out(
        &self,
        message: wire::MutateRequest,
        request: cell::live::Request,
        op: cell::live::Op,
        is_last: bool,
    ) -> Result<Response<wire::MutateReply>, Status> {
        let Ok(permit) = Arc::clone(&self.room).try_acquire_owned() else {
            return mutate_reply(Err(busy()));
        };
        let held = Arc::new(permit);
        let give_up = Instant::now() + WAIT_MAX;
        // Once the operation may be in some log, no later refusal can say that nothing was done.
        let mut may_be_logged = false;
        loop {
            let answer = self.mutate_here(request.clone(), op.clone(), &held).await?;
            may_be_logged |= answer == Answer::Unknown;
            match &answer {
                Answer::Outcome(outcome) => return mutate_reply(Ok(outcome.clone())),
                Answer::NotLeader { leader: Some(leader) } if !is_last => {
                    if let Some(address) = self.client_address(Some(*leader)).await? {
                        let request = Self::passed_on(message.clone());
                        match self.client(&address)?.mutate(request).await {
                            // The replica has stopped leading or is gone: find the next leader.
                            Ok(reply) if has_stopped_leading(reply.get_ref()) => {}
                            Ok(reply) => return Ok(reply),
                            Err(status) if status.code() == tonic::Code::Unavailable => {
                                may_be_logged = true
                            }
                            Err(status) => return Err(status),
                        }
                    }
                }
                // The operation is carried out only once, however often it is sent with the same
                // sequence number. Meanwhile a full disk may have space again, or another replica
                // may become leader.
                Answer::Unknown | Answer::NotLeader { leader: None } | Answer::NoSpace
                    if !is_last => {}
                Answer::Unknown
                | Answer::NotLeader { .. }
                | Answer::Busy
                | Answer::NoSpace
                | Answer::Readable
                | Answer::Membership
                | Answer::Refused(_) => {
                    if may_be_logged {
                        return Err(unknown());
                    }
                    return mutate_reply(Err(self.unserved(answer).await?));
                }
            }
            if Instant::now() >= give_up {
                if may_be_logged {
                    return Err(unknown());
                }
                return mutate_reply(Err(self.unserved(answer).await?));
            }
            tokio::time::sleep(AGAIN).await;
        }
    }

    /// Carries out a change that the caller `who` may ask for, and notes its outcome in the audit log. A change that another
    /// replica passed on (`is_last`) is in that replica's audit log already.
    async fn carry_out_audited(
        &self,
        who: &str,
        message: wire::MutateRequest,
        Mutation { request, op }: Mutation,
        is_last: bool,
    ) -> Result<Response<wire::MutateReply>, Status> {
        let deed = (!is_last).then(|| deed::of(&op)).flatten();
        let user = request.user.clone();
        let attempt = deed.as_ref().map(|(what, on)| self.audit.begin(who, &user, what, on));
        let reply = match self.is_needed(&op).await? {
            true => Err(Status::failed_precondition(
                "that replica takes part in the cell: `borgcfg replicas remove` ends that, and takes its key away",
            )),
            false => self.carry_out(message, request, op, is_last).await,
        };
        if let Some(attempt) = attempt {
            attempt.end(deed::outcome::<cell::live::Done, _>(&reply));
        }
        reply
    }
}

#[tonic::async_trait]
impl Cell for Service {
    async fn mutate(
        &self,
        request: Request<wire::MutateRequest>,
    ) -> Result<Response<wire::MutateReply>, Status> {
        let (is_last, caller) = (was_passed_on(&request), caller_of(&request));
        // The operation is read only in its turn. Nobody gets into the line of a user whom they may not name.
        let named = request.get_ref().id.as_ref().map(|id| id.user.as_str());
        let named = named.filter(|user| caller.speaks_for(user).is_ok());
        let Some(_turn) = self.turns.take(request.extensions(), named).await else {
            return mutate_reply(Err(busy()));
        };
        let who = self.trust.name_of(&request);
        let message = request.into_inner();
        let mutation = Mutation::try_from(message.clone()).map_err(malformed)?;
        self.check_speaker(&caller, &who, &mutation.request.user).await?;
        self.carry_out_audited(&who, message, mutation, is_last).await
    }

    async fn status(
        &self,
        request: Request<wire::StatusRequest>,
    ) -> Result<Response<wire::StatusReply>, Status> {
        let (caller, _turn) = self.asker(&request).await?;
        let query = StatusQuery::try_from(request.into_inner()).map_err(malformed)?;
        let StatusQuery { consistency, question } = query;
        let answer = self.ask(consistency, move |thread| {
            let core = thread.replica.core();
            let answer = core.status(thread.replica.node().id(), &question)?;
            if let cell::live::view::Answer::Spec(spec) = &answer {
                check_reader(core.state(), &caller, Some(&spec.user))?;
            }
            let extended = core.state().extend_answer(&answer);
            Ok(proto::status::Status { index: core.state().index(), answer, extended })
        });
        let reply: Reply<proto::status::Status> = self.note_reader(answer.await?);
        wire::StatusReply::try_from(reply).map(Response::new).map_err(too_large)
    }

    async fn why(
        &self,
        request: Request<wire::WhyRequest>,
    ) -> Result<Response<wire::WhyReply>, Status> {
        let (_, turn) = self.asker(&request).await?;
        let query = proto::explain::WhyQuery::try_from(request.into_inner()).map_err(malformed)?;
        let reply = self.explain(query, &turn).await?;
        wire::WhyReply::try_from(reply).map(Response::new).map_err(too_large)
    }

    async fn queue(
        &self,
        request: Request<wire::QueueRequest>,
    ) -> Result<Response<wire::QueueReply>, Status> {
        let (_, turn) = self.asker(&request).await?;
        let query = request.into_inner().try_into().map_err(malformed)?;
        self.list_queue(query, &turn).await?.try_into().map(Response::new).map_err(too_large)
    }

    async fn extended(
        &self,
        request: Request<wire::ExtendedRequest>,
    ) -> Result<Response<wire::ExtendedReply>, Status> {
        let (_, _turn) = self.asker(&request).await?;
        let ExtendedQuery { consistency } = request.into_inner().try_into().map_err(malformed)?;
        let reply = self.ask(consistency, |thread| Ok(thread.replica.state().extended_status()));
        reply.await?.try_into().map(Response::new).map_err(too_large)
    }

    async fn fits(
        &self,
        request: Request<wire::FitsRequest>,
    ) -> Result<Response<wire::FitsReply>, Status> {
        let (_, _turn) = self.asker(&request).await?;
        let query = FitsQuery::try_from(request.into_inner()).map_err(malformed)?;
        let reply = self.count_fits(query).await?;
        wire::FitsReply::try_from(reply).map(Response::new).map_err(too_large)
    }

    async fn plan(
        &self,
        request: Request<wire::PlanRequest>,
    ) -> Result<Response<wire::PlanReply>, Status> {
        let (caller, turn) = self.asker(&request).await?;
        let who = self.trust.name_of(&request);
        let query = PlanQuery::try_from(request.into_inner()).map_err(malformed)?;
        self.check_speaker(&caller, &who, &query.user).await?;
        self.plan_files(query, &turn).await?.try_into().map(Response::new).map_err(too_large)
    }

    async fn history(
        &self,
        request: Request<wire::JobRequest>,
    ) -> Result<Response<wire::HistoryReply>, Status> {
        let (caller, _turn) = self.asker(&request).await?;
        let JobQuery { job, consistency } = request.into_inner().try_into().map_err(malformed)?;
        let answer = self.ask(consistency, move |thread| {
            let state = thread.replica.state();
            let slot = state.slot_named(&job)?;
            check_reader(state, &caller, Some(&state.job_at(slot).spec.user))
                .map(|()| state.versions(slot))
        });
        self.note_reader(answer.await?).try_into().map(Response::new).map_err(too_large)
    }

    async fn why_scale(
        &self,
        request: Request<wire::JobRequest>,
    ) -> Result<Response<wire::WhyScaleReply>, Status> {
        let (_, _turn) = self.asker(&request).await?;
        let query = request.into_inner().try_into().map_err(malformed)?;
        self.explain_scale(query).await?.try_into().map(Response::new).map_err(too_large)
    }

    type ServicesStream = Streamed<wire::News>;

    async fn services(
        &self,
        request: Request<wire::ServicesRequest>,
    ) -> Result<Response<Self::ServicesStream>, Status> {
        let _turn = self.turns.take(request.extensions(), None).await.ok_or_else(busy)?;
        let query = request.into_inner().try_into().map_err(malformed)?;
        self.watch_services(query).await.map(Response::new)
    }

    type EventsStream = Streamed<wire::EventsReply>;

    async fn events(
        &self,
        request: Request<wire::EventsRequest>,
    ) -> Result<Response<Self::EventsStream>, Status> {
        let (_, _turn) = self.asker(&request).await?;
        self.watch(request.into_inner().into()).await.map(Response::new)
    }

    type CheckpointStream = Streamed<wire::CheckpointReply>;

    async fn checkpoint(
        &self,
        request: Request<wire::CheckpointRequest>,
    ) -> Result<Response<Self::CheckpointStream>, Status> {
        let checkpoint = proto::operate::Checkpoint::from(*request.get_ref());
        let consistency =
            if checkpoint.stale { Consistency::Stale } else { Consistency::Linearizable };
        self.check_reader_of_all(&request, "checkpoint", consistency).await?;
        self.stream_file(checkpoint.until_index, consistency).await.map(Response::new)
    }

    type FollowStream = Streamed<wire::FollowReply>;

    async fn follow(
        &self,
        request: Request<wire::FollowRequest>,
    ) -> Result<Response<Self::FollowStream>, Status> {
        self.check_reader_of_all(&request, "follow", Consistency::Linearizable).await?;
        self.stream_log(caller_of(&request)).await.map(Response::new)
    }

    async fn restore(
        &self,
        request: Request<Streaming<wire::RestoreRequest>>,
    ) -> Result<Response<wire::RestoreReply>, Status> {
        self.serve_restore(request).await
    }

    async fn replicas(
        &self,
        request: Request<wire::ReplicasRequest>,
    ) -> Result<Response<wire::ReplicasReply>, Status> {
        let (_, _turn) = self.asker(&request).await?;
        self.serve_replicas(request).await
    }

    async fn members(
        &self,
        request: Request<wire::MembersRequest>,
    ) -> Result<Response<wire::MembersReply>, Status> {
        let (_, _turn) = self.asker(&request).await?;
        let query = MembersQuery::try_from(request.into_inner()).map_err(malformed)?;
        let list = Ok(Ok(self.list_members(query).await?));
        wire::MembersReply::try_from(list).map(Response::new).map_err(too_large)
    }

    async fn web_login(
        &self,
        request: Request<wire::WebLoginRequest>,
    ) -> Result<Response<wire::WebLoginReply>, Status> {
        self.log_in(request).await?.try_into().map(Response::new).map_err(too_large)
    }

    async fn web_peer(
        &self,
        request: Request<wire::WebPeerRequest>,
    ) -> Result<Response<wire::WebPeerReply>, Status> {
        self.tell_peer(&caller_of(&request)).await?.try_into().map(Response::new).map_err(too_large)
    }
}

fn unknown() -> Status {
    Status::aborted(
        "the leader changed meanwhile: it is unknown whether the request was carried out; repeat it with the same sequence number",
    )
}

fn has_stopped_leading(reply: &wire::MutateReply) -> bool {
    let reply: Result<Reply<cell::live::Done>, _> = reply.clone().try_into();
    matches!(reply, Ok(Err(Unserved::NotLeader { .. } | Unserved::DiskFull)))
}

fn invalid(field: &str, problem: &str) -> Rejected {
    Rejected::Invalid { field: field.to_owned(), problem: problem.to_owned() }
}
