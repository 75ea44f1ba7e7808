//! Requests to a replica that does not have the cell's first settings yet.

use borgmaster_replica::replica::first_write;
use borgmaster_replica::{Loaded, node};
use callers::{Audit, Caller, Key, Security};
use proto::event::Watch;
use proto::mutate::Mutation;
use proto::operate::Checkpoint;
use proto::wire::cell_server::Cell as _;
use tempfile::TempDir;

use super::*;
use crate::rpc::Service;

/// The only replica of a new cell whose administrator is `ada`. Its clock and disk advance only when a test says so.
struct NewCell {
    thread: ReplicaThread,
    writes: mpsc::Receiver<Write>,
    _checkpoints: Receiver<Box<CheckpointRequest>>,
    folder: TempDir,
}

impl NewCell {
    fn start() -> Self {
        let first = first_write(&[(1, "127.0.0.1:1 127.0.0.1:1".to_owned())].into());
        let loaded = Loaded {
            hard_state: first.hard_state.unwrap(),
            snapshot: first.snapshot.unwrap(),
            entries: Vec::new(),
        };
        let core = borgmaster_core::Config::default();
        let replica = Replica::new(node::Config::new(1, 7), core, loaded).unwrap();

        let folder = TempDir::new().unwrap();
        let runtime = tokio::runtime::Handle::current();
        let trust = Trust::new(&Key::random().unwrap(), Security::Warn).unwrap();
        let (disk, writes) = mpsc::channel();
        let (checkpoints, _checkpoints) = crossbeam_channel::unbounded();
        let (heard, outranked) =
            (crossbeam_channel::unbounded().0, crossbeam_channel::unbounded().0);
        let surroundings = Surroundings {
            peers: Peers::new("cell".to_owned(), 1, runtime.clone(), Arc::clone(&trust)),
            links: Links::new(runtime, Arc::clone(&trust), heard, outranked),
            disk,
            planners: crossbeam_channel::unbounded().0,
            checkpoints,
            known: BTreeMap::new(),
            settings: Settings { admins: vec!["ada".to_owned()], ..Settings::default() },
            trust,
            known_at: 0,
            note: folder.path().join("roster.json"),
            metrics: Metrics::new(1),
        };
        Self { thread: ReplicaThread::new(replica, surroundings), writes, _checkpoints, folder }
    }

    fn take(&mut self, message: Message) {
        let mut out = Vec::new();
        self.thread.take(message, &mut out);
        self.thread.replica.drain(now(), &mut out);
        self.thread.follow(&mut out).unwrap();
    }

    /// Finishes one write, or lets a tick pass if there is none, until the replica's state is as wanted.
    fn advance_until(&mut self, is_reached: impl Fn(&Replica) -> bool) {
        for _ in 0..1_000 {
            if is_reached(&self.thread.replica) {
                return;
            }
            let write = self.writes.try_recv();
            let input =
                write.map_or(Input::Tick, |write| Input::Persisted { number: write.number });
            self.take(Message::Input(input));
        }
        panic!("the replica does not get there");
    }

    fn catch_up(&mut self) {
        self.advance_until(|replica| !replica.state().settings().admins.is_empty());
    }

    fn read_admins(&mut self) -> Result<Vec<String>, Answer> {
        let (reply, answer) = mpsc::channel();
        self.take(Message::Read(Box::new(move |thread| {
            let admins = thread.map(|thread| thread.replica.state().settings().admins.clone());
            reply.send(admins).unwrap();
        })));
        answer.try_recv().unwrap()
    }

    /// Serves a call as a follower that is behind: the replica catches up only for a read that must not be stale.
    async fn serve_behind<T>(mut self, call: impl AsyncFnOnce(Service) -> T) -> T {
        let (sender, messages) = crossbeam_channel::unbounded();
        let audit = Audit::open(&self.folder.path().join("audit.jsonl")).unwrap();
        let service = Service::new(sender, Arc::clone(&self.thread.trust), audit);
        let serve = async {
            loop {
                for message in messages.try_iter() {
                    if matches!(message, Message::Read(_)) {
                        self.catch_up();
                    }
                    self.take(message);
                }
                while let Ok(write) = self.writes.try_recv() {
                    self.take(Message::Input(Input::Persisted { number: write.number }));
                }
                tokio::task::yield_now().await;
            }
        };
        tokio::select! {
            answer = call(service) => answer,
            never = serve => never,
        }
    }
}

fn from_user<T>(user: &str, message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.extensions_mut().insert(Caller::User(user.to_owned()));
    request
}

/// `borgcfg settings` writes back what it has read, and would remove all administrators.
#[tokio::test]
async fn nobody_reads_a_new_cell_before_its_first_settings() {
    let mut cell = NewCell::start();
    cell.advance_until(|replica| replica.node().leads().is_some());
    assert_eq!(cell.read_admins(), Err(Answer::Busy));

    cell.catch_up();
    assert_eq!(cell.read_admins(), Ok(vec!["ada".to_owned()]));
}

#[tokio::test]
async fn first_settings_that_were_lost_are_proposed_again() {
    let mut cell = NewCell::start();
    // The proposal is lost, because the replica does not lead.
    cell.thread.configure();

    cell.catch_up();
    assert_eq!(cell.read_admins(), Ok(vec!["ada".to_owned()]));
}

#[tokio::test]
async fn a_replica_that_is_behind_catches_up_before_it_judges_rights() {
    for (user, is_allowed) in [("ada", true), ("ben", false)] {
        let checkpoint = Checkpoint { until_index: None, stale: false };
        let request = from_user(user, checkpoint.into());
        let reply = NewCell::start()
            .serve_behind(async |service| service.checkpoint(request).await.map(drop))
            .await;
        assert_eq!(reply.is_ok(), is_allowed, "{user} saves the cell: {reply:?}");

        let of_eve = Request { user: "eve".to_owned(), session: 0, sequence: 1, answered_below: 1 };
        let mutation = Mutation { request: of_eve, op: Op::OpenSession };
        let request = from_user(user, mutation.try_into().unwrap());
        let reply =
            NewCell::start().serve_behind(async |service| service.mutate(request).await).await;
        assert_eq!(reply.is_ok(), is_allowed, "{user} acts as eve: {reply:?}");
    }
}

#[tokio::test]
async fn a_replica_that_is_behind_catches_up_before_it_denies_a_log_index() {
    for (from_index, is_in_log) in [(4, true), (1_000, false)] {
        let request = from_user("ben", Watch { from_index, follow: false }.into());
        let reply = NewCell::start()
            .serve_behind(async |service| service.events(request).await.map(drop))
            .await;
        assert_eq!(reply.is_ok(), is_in_log, "{from_index}: {reply:?}");
    }
}
