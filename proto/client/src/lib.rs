//! Client of the master's replicas, for every program that asks a cell something. It asks one
//! replica, follows it to the leader, waits while a replica is busy, and turns to the next replica
//! when one does not answer.
//!
//! In: requests. Out: answers, or an [`Error`] once it is clear that there will be none. Changes are
//! made in a [`Session`]. New members of a cell join by a [`Ticket`]. [`Services`] follows where tasks listen,
//! and a [`Log`] the whole cell. [`login`] keeps a user's key and the cell's replicas. [`node`] connects to a borglet, and [`show`] puts
//! answers into words.

mod error;
mod follow;
pub mod login;
mod membership;
pub mod node;
mod services;
mod session;
pub mod show;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use callers::Connector;
use cell::live::view::extended::ExtendedAnswer;
use cell::live::view::{
    Answer, CellStatus, Filter, JobStatus, MachineStatus, Page, Paging, Question, QuotaStatus,
    TaskStatus,
};
use cell::live::{Member, Rejected};
use cell::spec::JobSpec;
use proto::WireError;
use proto::limits::{MESSAGE_BYTES_MAX, PAGE_COUNT_MAX};
use proto::members::{MemberList, MembersQuery};
use proto::operate::{ReplicaChange, ReplicaList, ReplicaRole, ReplicasQuery};
use proto::reply::{Reply, Unserved, unserved_of};
use proto::status::{Consistency, Status as CellAnswer, StatusQuery};
use proto::wire;
use proto::wire::cell_client::CellClient;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Response, Status};

pub use crate::error::{Error, wrong_answer};
pub use crate::follow::Log;
pub use crate::membership::{Membership, Ticket, keep, newest_roster, read};
pub use crate::services::Services;
pub use crate::session::Session;

/// gRPC client of one replica.
pub type Service = CellClient<Channel>;

/// Maximum time to make a connection.
const CONNECT_MAX: Duration = Duration::from_secs(1);

/// Interval of keep-alive pings, and the time in which a replica has to acknowledge one. A replica
/// that does not is frozen or cut off.
const FROZEN_AFTER: Duration = Duration::from_secs(2);

/// Pause between two attempts.
const AGAIN: Duration = Duration::from_millis(20);

/// Longest pause that a busy replica can ask for, in milliseconds.
const RETRY_AFTER_MS_MAX: u32 = 5_000;

/// What a client reports if replicas answer, but none of them knows a leader.
const NO_LEADER: &str = "no leader is known, and an election needs a majority of the replicas";

/// Replicas that a client asks, and how it asks them.
#[derive(Clone, Debug)]
pub struct Config {
    /// Addresses of replicas, `HOST:PORT`; at least one.
    pub cell: Vec<String>,
    /// Required consistency of answers.
    pub consistency: Consistency,
    /// Maximum time for an answer, all attempts together.
    pub timeout: Duration,
    /// Time without reaching any replica after which the client gives up.
    pub unreachable_max: Duration,
    /// Proof who the client is.
    pub connector: Connector,
}

impl Config {
    /// Returns the settings for a program that nobody watches: it waits a minute for an answer, even
    /// if no replica can be reached.
    #[must_use]
    pub fn patient(cell: &[String]) -> Self {
        let minute = Duration::from_secs(60);
        let consistency = Consistency::Linearizable;
        Self {
            cell: cell.to_vec(),
            consistency,
            timeout: minute,
            unreachable_max: minute,
            connector: Connector::default(),
        }
    }
}

/// Reason why an attempt brought no answer.
#[derive(Debug)]
pub enum Trouble {
    /// The replica does not serve the request, for example because it does not lead.
    Unserved(Unserved),
    /// The cell rejects the request.
    Rejected(Rejected),
    /// The call ended with a gRPC status instead of a reply.
    Status(Status),
    /// The reply cannot be decoded.
    Malformed(WireError),
    /// No connection could be made, for the reason given.
    Unreachable(String),
    /// The replica did not answer in the time that the attempt had.
    Silent,
}

impl Trouble {
    /// Returns whether a replica has answered that knows both the caller and a leader.
    fn is_from_working_replica(&self) -> bool {
        match self {
            Self::Rejected(_) => true,
            Self::Unserved(unserved) => matches!(
                unserved,
                Unserved::NotLeader { leader_address: Some(_) } | Unserved::NotInLog { .. }
            ),
            Self::Status(status) => matches!(
                status.code(),
                Code::InvalidArgument | Code::PermissionDenied | Code::FailedPrecondition
            ),
            Self::Malformed(_) | Self::Unreachable(_) | Self::Silent => false,
        }
    }
}

impl From<Status> for Trouble {
    fn from(status: Status) -> Self {
        match unserved_of(&status) {
            Some(unserved) => Self::Unserved(unserved),
            None => Self::Status(status),
        }
    }
}

/// Condition for sending a request again when nobody knows whether an earlier attempt was carried
/// out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repeat {
    /// Always: the request only reads, or its number makes sure that it is carried out once.
    Freely,
    /// Always, but the request takes long, so a silent replica gets all the time that is left.
    Patiently,
    /// Only if the earlier attempt was certainly not carried out.
    IfNotDone,
}

/// Next step after a failed attempt.
enum Next {
    /// Ask the same replica after this pause.
    Same(Duration),
    /// Ask another replica.
    Other,
    /// Ask the leader, at this address.
    Leader(String),
}

/// Connection to one replica.
#[derive(Debug)]
struct Connection {
    address: String,
    channel: Channel,
    /// Last attempt to refresh the user's login through this connection.
    refresh_tried_at: Option<Instant>,
}

/// Client of the master's replicas.
#[derive(Debug)]
pub struct Client {
    config: Config,
    /// Index in `config.cell` of the replica to ask while `leader` is `None`.
    at: usize,
    /// Address of the leader, as another replica gave it.
    leader: Option<String>,
    connected: Option<Connection>,
    /// Start of the time in which no replica could be reached.
    unreachable_since: Option<Instant>,
    /// Number of replicas that said one after the other that their disks are full.
    full_count: usize,
    /// Addresses of the replicas that have said during this request that they do not know the caller.
    unknown_at: BTreeSet<String>,
}

impl Client {
    /// Returns a client that has not connected yet.
    #[must_use]
    pub fn new(config: Config) -> Self {
        Self {
            config,
            at: 0,
            leader: None,
            connected: None,
            unreachable_since: None,
            full_count: 0,
            unknown_at: BTreeSet::new(),
        }
    }

    /// Returns the maximum time for an answer.
    #[must_use]
    pub const fn patience(&self) -> Duration {
        self.config.timeout
    }

    /// Returns the required consistency of answers.
    #[must_use]
    pub const fn consistency(&self) -> Consistency {
        self.config.consistency
    }

    /// Repeats `attempt`, on other replicas if need be, until there is an answer, a failure that no
    /// other replica can mend, or no time left. A replica's answer also refreshes the user's [`login`].
    ///
    /// # Errors
    /// Such a failure, or the last one before the time was over.
    pub async fn ask<T, F: Future<Output = Result<T, Trouble>>>(
        &mut self,
        repeat: Repeat,
        attempt: impl Fn(Service) -> F,
    ) -> Result<T, Error> {
        let give_up = Instant::now() + self.config.timeout;
        self.full_count = 0;
        self.unknown_at.clear();
        let mut lacks_leader = false;
        loop {
            let left = give_up.saturating_duration_since(Instant::now());
            let trouble = match self.service().await {
                Err(trouble) => trouble,
                Ok(service) => {
                    // Half of the time left, so that another replica can be asked if this one is
                    // silent.
                    let patience = match repeat {
                        Repeat::Freely => left / 2,
                        Repeat::Patiently | Repeat::IfNotDone => left,
                    };
                    let reply = timeout(patience, attempt(service)).await;
                    let reply = reply.unwrap_or(Err(Trouble::Silent));
                    if reply.as_ref().err().is_none_or(Trouble::is_from_working_replica) {
                        self.refresh_login(give_up).await;
                    }
                    match reply {
                        Ok(answer) => return Ok(answer),
                        Err(trouble) => trouble,
                    }
                }
            };
            // The last attempt is often cut short, or goes to a replica that is down, and so says less than an earlier one.
            if let Trouble::Unserved(unserved) = &trouble {
                lacks_leader = *unserved == Unserved::NotLeader { leader_address: None };
            }
            let why = if lacks_leader { NO_LEADER.to_owned() } else { words(&trouble) };
            let pause = match self.next(trouble, repeat)? {
                Next::Same(pause) => pause,
                Next::Other => {
                    self.switch_replica();
                    AGAIN
                }
                Next::Leader(address) => {
                    self.leader = Some(address);
                    AGAIN
                }
            };
            if Instant::now() + pause >= give_up {
                return Err(Error::TimedOut { timeout: self.config.timeout, why });
            }
            sleep(pause).await;
        }
    }

    /// Refreshes the user's login through the present connection, if this client uses the login and a refresh is due.
    async fn refresh_login(&mut self, give_up: Instant) {
        let Some(login) = login::used_by(&self.config.connector) else { return };
        let Some(connection) = &mut self.connected else { return };
        if connection.refresh_tried_at.is_some_and(|at| at.elapsed() < login::REFRESH_EVERY) {
            return;
        }
        connection.refresh_tried_at = Some(Instant::now());
        // Most of a short time-out stays with the request.
        let left = give_up.saturating_duration_since(Instant::now());
        let patience = login::REFRESH_MAX.min(left / 4);
        Box::pin(login.refresh(&connection.address, connection.channel.clone(), patience)).await;
    }

    /// Decides what to do after a failed attempt.
    fn next(&mut self, trouble: Trouble, repeat: Repeat) -> Result<Next, Error> {
        let is_unreachable = matches!(trouble, Trouble::Unreachable(_));
        let unreachable_since = match is_unreachable {
            true => *self.unreachable_since.get_or_insert_with(Instant::now),
            false => {
                self.unreachable_since = None;
                Instant::now()
            }
        };
        let is_full = matches!(trouble, Trouble::Unserved(Unserved::DiskFull));
        self.full_count = if is_full { self.full_count + 1 } else { 0 };
        match trouble {
            Trouble::Rejected(rejected) => Err(Error::Rejected(rejected)),
            Trouble::Malformed(error) => Err(Error::Failed(format!(
                "the answer cannot be read: {error}; the master may be of another version"
            ))),
            Trouble::Unserved(Unserved::NotLeader { leader_address: Some(address) })
                if self.address() != address =>
            {
                Ok(Next::Leader(address))
            }
            Trouble::Unserved(Unserved::NotLeader { .. }) => Ok(Next::Other),
            Trouble::Unserved(Unserved::Busy { retry_after_ms }) => {
                let ms = retry_after_ms.min(RETRY_AFTER_MS_MAX);
                Ok(Next::Same(AGAIN.max(Duration::from_millis(ms.into()))))
            }
            Trouble::Unserved(it @ Unserved::DiskFull) => {
                // A replica without room does not lead for long, and another one may take over.
                match self.leader.is_none() && self.full_count >= self.config.cell.len() {
                    true => Err(Error::Failed(format!("{}: {it}", self.address()))),
                    false => Ok(Next::Other),
                }
            }
            Trouble::Unserved(it @ Unserved::NotInLog { .. }) => Err(Error::NotInLog(it)),
            Trouble::Unreachable(why) => {
                // A replica that is down proves nothing until the others have been tried, too.
                if unreachable_since.elapsed() < self.config.unreachable_max {
                    return Ok(Next::Other);
                }
                Err(Error::NobodyThere { at: self.config.cell.join(", "), why })
            }
            Trouble::Silent if repeat == Repeat::IfNotDone => {
                Err(Error::Unknown("there was no answer".to_owned()))
            }
            Trouble::Silent => Ok(Next::Other),
            // A replica that is behind or removed does not know new members, so the others are asked once.
            Trouble::Status(status)
                if status.code() == Code::Unauthenticated
                    && self.config.cell.len() > 1
                    && !self.unknown_at.contains(self.address()) =>
            {
                self.unknown_at.insert(self.address().to_owned());
                Ok(Next::Other)
            }
            Trouble::Status(status) => match status.code() {
                Code::InvalidArgument => Err(Error::BadInput(status.message().to_owned())),
                Code::PermissionDenied | Code::Unauthenticated | Code::FailedPrecondition => {
                    Err(Error::Refused(status.message().to_owned()))
                }
                Code::Unimplemented if status.message().is_empty() => {
                    Err(unknown_call(self.address()))
                }
                Code::Unimplemented
                | Code::OutOfRange
                | Code::NotFound
                | Code::AlreadyExists
                | Code::DataLoss => Err(Error::Failed(status.message().to_owned())),
                Code::Ok
                | Code::Cancelled
                | Code::Unknown
                | Code::DeadlineExceeded
                | Code::ResourceExhausted
                | Code::Aborted
                | Code::Internal
                | Code::Unavailable => match repeat {
                    Repeat::Freely | Repeat::Patiently => Ok(Next::Other),
                    Repeat::IfNotDone => Err(Error::Unknown(status.message().to_owned())),
                },
            },
        }
    }

    /// Returns the address of the replica to ask.
    fn address(&self) -> &str {
        match &self.leader {
            Some(leader) => leader,
            None => &self.config.cell[self.at],
        }
    }

    /// Turns to the next replica for all further requests.
    pub fn switch_replica(&mut self) {
        self.connected = None;
        if self.leader.take().is_none() {
            self.at = (self.at + 1) % self.config.cell.len();
        }
    }

    /// Returns another client with the same identity, which asks only the replica at this address.
    #[must_use]
    pub fn of_replica(&self, address: String) -> Self {
        Self::new(Config { cell: vec![address], ..self.config.clone() })
    }

    /// Asks the replica at this address from now on, as long as it answers.
    pub fn follow(&mut self, leader: String) {
        self.leader = Some(leader);
    }

    async fn service(&mut self) -> Result<Service, Trouble> {
        let address = self.address().to_owned();
        let channel = match &self.connected {
            Some(connection) if connection.address == address => connection.channel.clone(),
            Some(_) | None => {
                let channel = connect(&address, self.config.connector.clone()).await?;
                self.connected =
                    Some(Connection { address, channel: channel.clone(), refresh_tried_at: None });
                channel
            }
        };
        Ok(CellClient::new(channel)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX))
    }

    /// Asks a question about the cell.
    ///
    /// # Errors
    /// As for [`ask`](Self::ask); the same holds for the other questions.
    pub async fn status(&mut self, question: Question) -> Result<CellAnswer, Error> {
        let query = StatusQuery { consistency: self.consistency(), question };
        let message = wire::StatusRequest::try_from(query)?;
        self.ask(Repeat::Freely, |mut service| {
            let message = message.clone();
            async move { answer(service.status(message).await) }
        })
        .await
    }

    /// Asks about the cell as a whole.
    pub async fn cell(&mut self) -> Result<CellStatus, Error> {
        let Answer::Cell(cell) = self.status(Question::Cell).await?.answer else {
            return Err(wrong_answer());
        };
        Ok(*cell)
    }

    /// Asks for the settings and counts that [`Client::cell`] has no field for; `None`: the master is too old to have any.
    pub async fn extended(&mut self) -> Result<Option<cell::live::ExtendedStatus>, Error> {
        let query = proto::explain::ExtendedQuery { consistency: self.consistency() };
        let message = wire::ExtendedRequest::try_from(query)?;
        self.ask(Repeat::Freely, |mut service| async move {
            match service.extended(message).await {
                Err(status) if status.code() == Code::Unimplemented => Ok(None),
                reply => answer(reply).map(Some),
            }
        })
        .await
    }

    /// Asks about a job.
    pub async fn job(&mut self, name: &str) -> Result<JobStatus, Error> {
        let Answer::Job(job) = self.status(Question::Job(name.to_owned())).await?.answer else {
            return Err(wrong_answer());
        };
        Ok(job)
    }

    /// Lists the replicas, or changes which there are and which one leads.
    pub async fn replicas(
        &mut self,
        user: &str,
        change: ReplicaChange,
    ) -> Result<ReplicaList, Error> {
        // A change has no number, so it must not be carried out twice.
        let repeat = match change {
            ReplicaChange::List => Repeat::Freely,
            ReplicaChange::Add { .. }
            | ReplicaChange::Replace { .. }
            | ReplicaChange::Remove { .. }
            | ReplicaChange::Transfer { .. } => Repeat::IfNotDone,
        };
        let query = ReplicasQuery { user: user.to_owned(), change };
        let message = wire::ReplicasRequest::try_from(query)?;
        self.ask(repeat, |mut service| {
            let message = message.clone();
            async move { answer(service.replicas(message).await) }
        })
        .await
    }

    /// Turns to the leader for all further requests, if a replica knows it.
    pub async fn go_to_leader(&mut self) -> Result<(), Error> {
        let list = self.replicas("nobody", ReplicaChange::List).await?;
        let leader = list.replicas.into_iter().find(|it| it.role == ReplicaRole::Leader);
        if let Some(leader) = leader {
            self.leader = Some(leader.client_address);
        }
        Ok(())
    }

    /// Asks who belongs to the cell; `member`: one member alone.
    pub async fn members(&mut self, member: Option<Member>) -> Result<MemberList, Error> {
        let message = wire::MembersRequest::try_from(MembersQuery { member })?;
        let consistency = self.consistency();
        let read =
            wire::StatusRequest::try_from(StatusQuery { consistency, question: Question::Cell })?;
        self.ask(Repeat::Freely, |mut service| {
            let (message, read) = (message.clone(), read.clone());
            async move {
                // A replica lists the members in its own copy of the state, which a read brings up to date.
                if consistency != Consistency::Stale {
                    let _: CellAnswer = answer(service.status(read).await)?;
                }
                answer(service.members(message).await)
            }
        })
        .await
    }

    /// Asks for the newest spec of a job.
    pub async fn spec(&mut self, name: &str) -> Result<Box<JobSpec>, Error> {
        let Answer::Spec(spec) = self.status(Question::Spec(name.to_owned())).await?.answer else {
            return Err(wrong_answer());
        };
        Ok(spec)
    }

    /// Reads the list of the items that the filter lets through, up to `count_max`. The flag says
    /// whether there are more.
    pub async fn list<T: Listed>(
        &mut self,
        filter: &Filter,
        count_max: usize,
    ) -> Result<(Vec<T>, bool), Error> {
        self.list_extended(filter, count_max).await.map(|list| (list.items, list.has_more))
    }

    /// Reads a list as [`Client::list`] does, together with the additions to its items.
    pub async fn list_extended<T: Listed>(
        &mut self,
        filter: &Filter,
        count_max: usize,
    ) -> Result<ExtendedList<T>, Error> {
        let mut items: Vec<T> = Vec::new();
        let mut extended = ExtendedAnswer::default();
        let mut after = None;
        while items.len() < count_max {
            let wanted = u32::try_from(count_max - items.len()).unwrap_or(PAGE_COUNT_MAX);
            let paging = Paging { limit: wanted.min(PAGE_COUNT_MAX), after: after.take() };
            let status = self.status(T::question(filter.clone(), paging)).await?;
            extended.extend(status.extended);
            let page = T::page(status.answer).ok_or_else(wrong_answer)?;
            items.extend(page.items);
            match page.next {
                Some(next) => after = Some(next),
                None => return Ok(ExtendedList { items, extended, has_more: false }),
            }
        }
        Ok(ExtendedList { items, extended, has_more: true })
    }
}

/// The pages of a list together.
#[derive(Debug)]
pub struct ExtendedList<T> {
    /// The items.
    pub items: Vec<T>,
    /// Additions to the items.
    pub extended: ExtendedAnswer,
    /// Whether the cell has more items.
    pub has_more: bool,
}

/// Item of a list that a cell gives page by page.
pub trait Listed: Sized {
    /// Returns the question for a page.
    fn question(filter: Filter, paging: Paging) -> Question;
    /// Returns the page, if the answer is one of such items.
    fn page(answer: Answer) -> Option<Page<Self>>;
}

macro_rules! listed {
    ($($item:ty: $list:ident),*) => {$(
        impl Listed for $item {
            fn question(filter: Filter, paging: Paging) -> Question {
                Question::$list(filter, paging)
            }

            fn page(answer: Answer) -> Option<Page<Self>> {
                if let Answer::$list(page) = answer { Some(page) } else { None }
            }
        }
    )*};
}

listed!(JobStatus: Jobs, TaskStatus: Tasks, MachineStatus: Machines, QuotaStatus: Quotas);

/// Returns the content of a reply, or the reason why it has none.
///
/// # Errors
/// If the reply has no content.
pub fn answer<W, T>(reply: Result<Response<W>, Status>) -> Result<T, Trouble>
where
    Reply<T>: TryFrom<W, Error = WireError>,
{
    let reply: Reply<T> = reply?.into_inner().try_into().map_err(Trouble::Malformed)?;
    reply.map_err(Trouble::Unserved)?.map_err(Trouble::Rejected)
}

/// Parses `HOST:PORT`.
pub fn address(text: &str) -> Result<String, String> {
    let is_address = text.rsplit_once(':').is_some_and(|(host, port)| {
        !host.is_empty()
            && port.parse().is_ok_and(|port: u16| port > 0)
            && !text.contains(|c: char| c.is_whitespace() || "/@?#".contains(c))
    });
    if is_address { Ok(text.to_owned()) } else { Err("expected HOST:PORT".to_owned()) }
}

/// Returns whether `HOST:PORT` leads to the machine of whoever uses the address, as a loopback address does.
#[must_use]
pub fn is_local(address: &str) -> bool {
    match address.parse::<SocketAddr>() {
        Ok(socket) => socket.ip().is_loopback() || socket.ip().is_unspecified(),
        Err(_) => address.starts_with("localhost:"),
    }
}

async fn connect(address: &str, connector: Connector) -> Result<Channel, Trouble> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .map_err(|_| Trouble::Unreachable(format!("{address:?} is not HOST:PORT")))?;
    endpoint
        .connect_timeout(CONNECT_MAX)
        .http2_keep_alive_interval(FROZEN_AFTER)
        .keep_alive_timeout(FROZEN_AFTER)
        .connect_with_connector(connector)
        .await
        .map_err(|error| Trouble::Unreachable(format!("{address}: {}", root(&error))))
}

/// Returns the innermost cause of an error, which says more than "transport error".
fn root(error: &dyn std::error::Error) -> String {
    match error.source() {
        Some(source) => root(source),
        None => error.to_string(),
    }
}

/// Returns the error for a call that the other end does not know; gRPC has no message for that.
fn unknown_call(address: &str) -> Error {
    Error::Failed(format!(
        "the program at {address} does not know this request: it is no master, or one of an earlier version"
    ))
}

fn words(trouble: &Trouble) -> String {
    match trouble {
        Trouble::Unserved(unserved) => unserved.to_string(),
        Trouble::Rejected(rejected) => rejected.to_string(),
        Trouble::Status(status) => root(status),
        Trouble::Malformed(error) => error.to_string(),
        Trouble::Unreachable(why) => why.clone(),
        Trouble::Silent => "a replica took the request and did not answer".to_owned(),
    }
}
