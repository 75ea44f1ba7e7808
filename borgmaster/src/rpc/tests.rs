//! Limits of the service, in front of a replica that takes in nothing.

use callers::{Key, Security};
use cell::live::view::Question;
use crossbeam_channel::Receiver;
use proto::event::Watch;
use proto::explain::WhyQuery;
use proto::reply::unserved_of;

use super::*;

/// Creates a service with `count` places of each kind. Its replica takes in nothing.
fn service(count: usize) -> (Service, Receiver<Message>) {
    let (sender, receiver) = crossbeam_channel::unbounded();
    let places = |count| Arc::new(Semaphore::new(count));
    let trust = Trust::new(&Key::random().unwrap(), Security::Warn).unwrap();
    let file = tempfile::tempdir().unwrap().path().join("audit.jsonl");
    std::fs::create_dir_all(file.parent().unwrap()).unwrap();
    let service = Service {
        reads: places(count),
        streams: places(count),
        whys: places(count),
        whys_waiting: places(2 * count),
        ..Service::new(sender, trust, Audit::open(&file).unwrap())
    };
    (service, receiver)
}

/// Waits until a condition holds, for at most a minute.
async fn until(is_so: impl Fn() -> bool) {
    let waits = async {
        while !is_so() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), waits).await.expect("the condition holds");
}

async fn until_queued(queue: &Receiver<Message>, count: usize) {
    until(|| queue.len() >= count).await;
}

fn status_query() -> Request<wire::StatusRequest> {
    let query = StatusQuery { consistency: Consistency::Stale, question: Question::Cell };
    Request::new(query.try_into().unwrap())
}

fn why_query() -> Request<wire::WhyRequest> {
    let query = WhyQuery { task: "web/0".to_owned(), consistency: Consistency::Stale };
    Request::new(query.try_into().unwrap())
}

#[tokio::test]
async fn a_replica_with_too_many_questions_is_busy() {
    let (service, queue) = service(2);
    let asked: Vec<_> = (0..2)
        .map(|_| {
            let service = service.clone();
            tokio::spawn(async move { service.status(status_query()).await })
        })
        .collect();
    until_queued(&queue, 2).await;
    // A client that goes away leaves its question in the queue, where it still counts.
    asked[0].abort();
    tokio::task::yield_now().await;
    let reply = service.status(status_query()).await.unwrap().into_inner();
    let reply: Reply<proto::status::Status> = reply.try_into().unwrap();
    assert_eq!(reply, Err(busy()));
    assert_eq!(queue.len(), 2);
    // An older question frees its place once it was answered.
    drop(queue.recv().unwrap());
    let again = tokio::spawn(async move { service.status(status_query()).await });
    until_queued(&queue, 2).await;
    again.abort();
}

#[tokio::test]
async fn a_user_who_asks_10_000_times_at_once_hears_busy_and_holds_nobody_up() {
    let (service, queue) = service(1);
    let ask = |user: &str| {
        let user = user.to_owned();
        let request = cell::live::Request { user, session: 0, sequence: 1, answered_below: 1 };
        let mutation = Mutation { request, op: cell::live::Op::OpenSession };
        let mut request = Request::new(mutation.try_into().unwrap());
        request.extensions_mut().insert(Caller::Trusted);
        let service = service.clone();
        async move { service.mutate(request).await }
    };
    let mut ann: tokio::task::JoinSet<_> = (0..10_000).map(|_| ask("ann")).collect();
    until_queued(&queue, 64).await;
    let ben = tokio::spawn(ask("ben"));
    // The replica takes in nothing, so all that are not with it yet are refused.
    for _ in 64..10_000 {
        let reply = ann.join_next().await.unwrap().unwrap().unwrap().into_inner();
        assert_eq!(Reply::<cell::live::Done>::try_from(reply).unwrap(), Err(busy()));
    }
    let users = queue.try_iter().map(|message| {
        let Message::Mutate { request, .. } = message else { panic!("it is no change") };
        request.user
    });
    assert_eq!(users.collect::<Vec<_>>(), [vec!["ann"; 64], vec!["ben"]].concat());
    ben.abort();
}

#[tokio::test]
async fn explanations_wait_for_their_turn_outside_of_the_queue() {
    let (service, queue) = service(1);
    let ask = || {
        let service = service.clone();
        tokio::spawn(async move { service.why(why_query()).await })
    };
    let busy_of = |reply: wire::WhyReply| {
        let reply: Reply<cell::live::view::Why> = reply.try_into().unwrap();
        assert_eq!(reply, Err(busy()));
    };
    let first = ask();
    until_queued(&queue, 1).await;
    let second = ask();
    until(|| service.whys_waiting.available_permits() == 0).await;
    // No further question may wait.
    busy_of(service.why(why_query()).await.unwrap().into_inner());
    // The waiting question is given up after a while.
    busy_of(second.await.unwrap().unwrap().into_inner());
    assert_eq!(queue.len(), 1, "the second one was never in the queue");
    first.abort();
}

#[tokio::test]
async fn a_replica_with_too_many_event_streams_is_busy() {
    let (service, queue) = service(1);
    let watch = || Request::new(wire::EventsRequest::from(Watch { from_index: 0, follow: true }));
    let first = tokio::spawn({
        let (service, watch) = (service.clone(), watch());
        async move { service.events(watch).await.map(drop) }
    });
    until_queued(&queue, 1).await;
    let Err(status) = service.events(watch()).await else { panic!("it is not busy") };
    assert_eq!(unserved_of(&status), Some(busy()));
    assert_eq!(queue.len(), 1);
    first.abort();
}

#[tokio::test]
async fn a_change_is_in_the_audit_log_although_its_user_plays_a_replica_and_hangs_up() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("audit.jsonl");
    let (service, queue) = service(1);
    let service = Service { audit: Audit::open(&file).unwrap(), ..service };
    let user = "ann".to_owned();
    let request =
        cell::live::Request { user: user.clone(), session: 1, sequence: 1, answered_below: 1 };
    let op = cell::live::Op::Undo { job: "web".to_owned() };
    let mut request = Service::passed_on(Mutation { request, op }.try_into().unwrap());
    request.extensions_mut().insert(Caller::User(user));
    let call = tokio::spawn(async move { service.mutate(request).await });
    until_queued(&queue, 1).await;
    call.abort();
    let line = r#""user":"ann","what":"undo","on":"web","outcome":"unknown"#;
    until(|| std::fs::read_to_string(&file).unwrap().contains(line)).await;
}
