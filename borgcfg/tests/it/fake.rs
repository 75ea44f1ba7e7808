//! A master that answers by a script.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex};

use ::cell::live::view::extended::ExtendedAnswer;
use ::cell::live::view::{Action, Answer, JobPlan, JobStatus, Page, Plan, Question, TaskStatus};
use ::cell::live::{Done, Outcome};
use proto::operate::{FileChunk, Restored};
use proto::reply::{Reply, Unserved};
use proto::wire;
use proto::wire::cell_server::{Cell, CellServer};
use tokio::net::TcpListener;
use tokio_stream::Stream;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status, Streaming};

/// Script of a master, and the requests that it got.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fake {
    /// Replies to changes before one is done, the last one first.
    pub troubles: Arc<Mutex<Vec<Trouble>>>,
    pub asked: Arc<Mutex<Vec<wire::RequestId>>>,
    pub file: Arc<Mutex<Vec<u8>>>,
    pub restored: Arc<Mutex<Vec<u8>>>,
    pub job: Option<ScriptedJob>,
}

/// The answers to all questions about a job and its tasks, whatever the filter.
#[derive(Clone, Debug)]
pub(crate) struct ScriptedJob {
    pub status: JobStatus,
    pub tasks: Vec<TaskStatus>,
    pub extended: ExtendedAnswer,
}

#[derive(Clone, Debug)]
pub(crate) enum Trouble {
    Unserved(Unserved),
    /// The change may have been made or not.
    Status(tonic::Code),
    Outcome(Outcome),
}

type Streamed<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

impl Fake {
    /// Serves the script. Returns the address.
    pub(crate) async fn serve(&self) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let server = tonic::transport::Server::builder().add_service(CellServer::new(self.clone()));
        tokio::spawn(server.serve_with_incoming(TcpIncoming::from(listener)));
        address
    }
}

fn not_scripted<T>() -> Result<T, Status> {
    Err(Status::unimplemented("it is not in the script"))
}

#[tonic::async_trait]
impl Cell for Fake {
    async fn mutate(
        &self,
        request: Request<wire::MutateRequest>,
    ) -> Result<Response<wire::MutateReply>, Status> {
        let id = request.into_inner().id.unwrap();
        let done = if id.session == 0 { Done::Session(7) } else { Done::Done };
        let is_opening = id.session == 0;
        self.asked.lock().unwrap().push(id);
        let trouble = if is_opening { None } else { self.troubles.lock().unwrap().pop() };
        let reply: Reply<Done> = match trouble {
            None => Ok(Ok(done)),
            Some(Trouble::Outcome(outcome)) => Ok(outcome),
            Some(Trouble::Unserved(unserved)) => Err(unserved),
            Some(Trouble::Status(code)) => return Err(Status::new(code, "a trouble")),
        };
        Ok(Response::new(reply.try_into().unwrap()))
    }

    async fn status(
        &self,
        request: Request<wire::StatusRequest>,
    ) -> Result<Response<wire::StatusReply>, Status> {
        let Some(ScriptedJob { status, tasks, extended }) = self.job.clone() else {
            return not_scripted();
        };
        let query = proto::status::StatusQuery::try_from(request.into_inner()).unwrap();
        let answer = if matches!(query.question, Question::Job(_)) {
            Answer::Job(status)
        } else if matches!(query.question, Question::Tasks(..)) {
            Answer::Tasks(Page { items: tasks, next: None })
        } else {
            return not_scripted();
        };
        let status = proto::status::Status { index: 1, answer, extended };
        Ok(Response::new(Reply::Ok(Ok(status)).try_into().unwrap()))
    }

    async fn members(
        &self,
        _: Request<wire::MembersRequest>,
    ) -> Result<Response<wire::MembersReply>, Status> {
        not_scripted()
    }

    async fn plan(
        &self,
        request: Request<wire::PlanRequest>,
    ) -> Result<Response<wire::PlanReply>, Status> {
        let jobs = proto::plan::PlanQuery::try_from(request.into_inner()).unwrap().jobs.into_iter();
        let jobs = jobs.map(|it| JobPlan {
            name: it.spec.name,
            change: Action::New,
            ..JobPlan::default()
        });
        Ok(Response::new(Reply::Ok(Ok(Plan { jobs: jobs.collect() })).try_into().unwrap()))
    }

    async fn history(
        &self,
        _: Request<wire::JobRequest>,
    ) -> Result<Response<wire::HistoryReply>, Status> {
        not_scripted()
    }

    async fn queue(
        &self,
        _: Request<wire::QueueRequest>,
    ) -> Result<Response<wire::QueueReply>, Status> {
        not_scripted()
    }

    async fn extended(
        &self,
        _: Request<wire::ExtendedRequest>,
    ) -> Result<Response<wire::ExtendedReply>, Status> {
        not_scripted()
    }

    async fn web_login(
        &self,
        _: Request<wire::WebLoginRequest>,
    ) -> Result<Response<wire::WebLoginReply>, Status> {
        not_scripted()
    }

    async fn web_peer(
        &self,
        _: Request<wire::WebPeerRequest>,
    ) -> Result<Response<wire::WebPeerReply>, Status> {
        not_scripted()
    }

    async fn why_scale(
        &self,
        _: Request<wire::JobRequest>,
    ) -> Result<Response<wire::WhyScaleReply>, Status> {
        not_scripted()
    }

    async fn services(
        &self,
        _: Request<wire::ServicesRequest>,
    ) -> Result<Response<Self::ServicesStream>, Status> {
        not_scripted()
    }

    async fn follow(
        &self,
        _: Request<wire::FollowRequest>,
    ) -> Result<Response<Self::FollowStream>, Status> {
        not_scripted()
    }

    type FollowStream = tokio_stream::Empty<Result<wire::FollowReply, Status>>;

    type ServicesStream = tokio_stream::Empty<Result<wire::News, Status>>;

    async fn why(&self, _: Request<wire::WhyRequest>) -> Result<Response<wire::WhyReply>, Status> {
        not_scripted()
    }

    async fn fits(
        &self,
        _: Request<wire::FitsRequest>,
    ) -> Result<Response<wire::FitsReply>, Status> {
        not_scripted()
    }

    type EventsStream = Streamed<wire::EventsReply>;

    async fn events(
        &self,
        _: Request<wire::EventsRequest>,
    ) -> Result<Response<Self::EventsStream>, Status> {
        not_scripted()
    }

    type CheckpointStream = Streamed<wire::CheckpointReply>;

    async fn checkpoint(
        &self,
        _: Request<wire::CheckpointRequest>,
    ) -> Result<Response<Self::CheckpointStream>, Status> {
        let file = self.file.lock().unwrap().clone();
        let chunks: Vec<_> = file
            .chunks(1_000)
            .map(|chunk| Ok(FileChunk(chunk.to_vec()).try_into().unwrap()))
            .collect();
        Ok(Response::new(Box::pin(tokio_stream::iter(chunks))))
    }

    async fn restore(
        &self,
        request: Request<Streaming<wire::RestoreRequest>>,
    ) -> Result<Response<wire::RestoreReply>, Status> {
        use wire::restore_request::Part;
        let mut parts = request.into_inner();
        let mut total_bytes = None;
        while let Some(part) = parts.message().await? {
            match part.part.unwrap() {
                Part::Start(start) => {
                    total_bytes = Some(start.total_bytes);
                    self.asked.lock().unwrap().extend(start.id);
                }
                Part::Data(data) => self.restored.lock().unwrap().extend(data),
            }
        }
        assert_eq!(total_bytes, Some(self.restored.lock().unwrap().len() as u64));
        let reply: Reply<Restored> = Ok(Ok(Restored { index: 99, hash: 1 }));
        Ok(Response::new(reply.try_into().unwrap()))
    }

    async fn replicas(
        &self,
        _: Request<wire::ReplicasRequest>,
    ) -> Result<Response<wire::ReplicasReply>, Status> {
        not_scripted()
    }
}
