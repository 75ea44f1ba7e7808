//! A follower between two borglets that answer by a script.

use std::collections::{BTreeMap, VecDeque};
use std::pin::Pin;
use std::sync::{Arc, Mutex};

use cell::Resources;
use cell::live::view::{MachineStatus, PhaseKind, Room, TaskStatus};
use cell::live::{Health, Timestamp};
use proto::node::with_version;
use proto::wire;
use proto::wire::node_server::{Node, NodeServer};
use tokio::net::TcpListener;
use tokio_stream::Stream;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status, Streaming};

use super::*;

/// Answer to a request for logs.
#[derive(Clone, Copy, Debug)]
enum Answer {
    /// The run writes this and ends.
    Whole(&'static str),
    /// The borglet stops after it has sent this.
    Broken(&'static str),
}

/// Borglet with its answers, and the requests that it got.
#[derive(Clone, Debug)]
struct Borglet {
    answers: Arc<Mutex<VecDeque<Answer>>>,
    asked: Arc<Mutex<Vec<wire::LogsRequest>>>,
}

impl Borglet {
    fn new(answers: &[Answer]) -> Self {
        Self {
            answers: Arc::new(Mutex::new(answers.iter().copied().collect())),
            asked: Arc::default(),
        }
    }

    /// Serves the script. Returns the machine.
    async fn serve(&self, name: &str) -> MachineStatus {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let server = tonic::transport::Server::builder().add_service(NodeServer::new(self.clone()));
        tokio::spawn(server.serve_with_incoming(TcpIncoming::from(listener)));
        MachineStatus {
            name: name.to_owned(),
            address,
            health: Health::Up,
            is_drained: false,
            capacity: Room::default(),
            free_by_limits: Room::default(),
            free_by_reservations: Room::default(),
            task_count: 1,
            held_by: Vec::new(),
        }
    }
}

type Streamed<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl Node for Borglet {
    type LogsStream = Streamed<wire::LogsPiece>;
    type ExecStream = Streamed<wire::ExecOutput>;

    async fn usage(
        &self,
        _: Request<wire::UsageRequest>,
    ) -> Result<Response<wire::UsageReply>, Status> {
        Err(Status::unimplemented("it is not in the script"))
    }

    async fn runs(
        &self,
        _: Request<wire::RunsRequest>,
    ) -> Result<Response<wire::RunsReply>, Status> {
        Err(Status::unimplemented("it is not in the script"))
    }

    async fn logs(
        &self,
        request: Request<wire::LogsRequest>,
    ) -> Result<Response<Self::LogsStream>, Status> {
        self.asked.lock().unwrap().push(request.into_inner());
        let answer = self.answers.lock().unwrap().pop_front();
        let (text, end) = match answer {
            None => return Err(Status::not_found("the run is not there")),
            Some(Answer::Whole(text)) => (text, None),
            Some(Answer::Broken(text)) => (text, Some(Err(Status::unavailable("it stops")))),
        };
        let piece = LogsPiece { stream: LogStream::Stdout, data: text.as_bytes().to_vec() };
        let pieces = std::iter::once(Ok(piece.try_into().unwrap())).chain(end);
        Ok(with_version(Response::new(Box::pin(tokio_stream::iter(pieces)))))
    }

    async fn exec(
        &self,
        _: Request<Streaming<wire::ExecInput>>,
    ) -> Result<Response<Self::ExecStream>, Status> {
        Err(Status::unimplemented("it is not in the script"))
    }
}

/// Returns the status of a running task.
fn task(incarnation: u64, machine: &str) -> TaskStatus {
    TaskStatus {
        name: "web/0".to_owned(),
        phase: PhaseKind::Running,
        since: Timestamp(0),
        machine: Some(machine.to_owned()),
        alloc: None,
        incarnation: Some(Incarnation(incarnation)),
        version: 1,
        is_healthy: true,
        last_cause: None,
        failures: 0,
        placed_count: 1,
        not_before: None,
        deadline: None,
        limit: Resources::default(),
        reservation: None,
        usage: None,
        host: None,
        ports: BTreeMap::new(),
    }
}

/// Follower of web/0, which is on m-1 with run 5 at first.
struct Followed {
    news: watch::Sender<News>,
    said: mpsc::Receiver<Said>,
}

impl Followed {
    fn begin(machines: Vec<MachineStatus>) -> Self {
        let tasks = BTreeMap::from([(0, task(5, "m-1"))]);
        let (news, receiver) = watch::channel(News { tasks, machines, ..News::default() });
        let (sender, said) = mpsc::channel(100);
        let follower = Follower {
            index: 0,
            is_alone: false,
            query: LogsQuery {
                user: "ann".to_owned(),
                task: "web/0".to_owned(),
                follow: true,
                ..LogsQuery::default()
            },
            patience: Duration::from_secs(30),
            news: receiver,
            said: sender,
        };
        tokio::spawn(async { assert!(follower.run(None).await.unwrap(), "there was output") });
        Self { news, said }
    }

    /// Returns the next thing that is printed; nothing once the follower has ended.
    async fn next(&mut self) -> String {
        match self.said.recv().await {
            Some(Said::Output(_, _, line)) => String::from_utf8(line).unwrap(),
            Some(Said::Note(text)) => text,
            None => String::new(),
        }
    }
}

#[tokio::test]
async fn a_task_that_moved_is_followed_to_its_new_machine() {
    let [old, new] = [&[Answer::Whole("one\n")][..], &[Answer::Whole("two\nthree")]];
    let machines = vec![Borglet::new(old).serve("m-1").await, Borglet::new(new).serve("m-2").await];
    let mut followed = Followed::begin(machines);
    assert_eq!(followed.next().await, "one\n");
    followed.news.send_modify(|news| {
        news.tasks.insert(0, task(7, "m-2"));
    });
    assert_eq!(followed.next().await, "web/0: moved from m-1 to m-2");
    assert_eq!([followed.next().await, followed.next().await], ["two\n", "three\n"]);
    followed.news.send_modify(|news| news.has_ended = true);
    assert_eq!(followed.next().await, "");
}

#[tokio::test]
async fn a_run_goes_on_after_its_borglet_was_away_and_no_line_comes_twice() {
    let borglet = Borglet::new(&[Answer::Broken("one\ntw"), Answer::Whole("one\ntwo\nthree\n")]);
    let mut followed = Followed::begin(vec![borglet.serve("m-1").await]);
    assert_eq!(followed.next().await, "one\n");
    assert_eq!(followed.next().await, "web/0: machine m-1: it stops");
    assert_eq!([followed.next().await, followed.next().await], ["two\n", "three\n"]);
    followed.news.send_modify(|news| news.has_ended = true);
    assert_eq!(followed.next().await, "");
    let asked = borglet.asked.lock().unwrap().clone();
    assert_eq!(asked.iter().map(|it| it.since_ms.is_some()).collect::<Vec<_>>(), [false, true]);
}

#[test]
fn runs_between_two_looks_at_the_cell_are_found_in_order() {
    let machine = |name: &str| name.to_owned();
    let past = [(Incarnation(5), machine("m-1")), (Incarnation(6), machine("m-3"))];
    let tasks = BTreeMap::from([(0, task(9, "m-2"))]);
    let news = News { tasks, past: BTreeMap::from([(0, past.into())]), ..News::default() };
    let next = |after| news.next(0, Incarnation(after)).map(|run| (run.incarnation.0, run.machine));
    assert_eq!(next(5), Some((6, machine("m-3"))));
    assert_eq!(next(6), Some((9, machine("m-2"))));
    assert_eq!(next(9), None);
    assert!(news.is_past(0, Incarnation(6)) && !news.is_past(0, Incarnation(9)));
}
