//! `loadgen flood`: keeps thousands of calls of one user open at a master, and repeats each as soon as it ends.

use std::collections::BTreeSet;
use std::error::Error as _;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::bail;
use cell::live::view::Question;
use cell::live::{Done, Request};
use client::{Repeat, Service, Session, Trouble, answer, login};
use proto::mutate::Mutation;
use proto::reply::Unserved;
use proto::status::{Consistency, Status, StatusQuery};
use proto::wire;

use crate::clients::{self, What, Wish};
use crate::say;

/// Maximum number of sessions that the calls share. A cell keeps 2,048 of a user.
const SESSION_COUNT_MAX: u32 = 1_000;

/// Time between the first line of output and the first call, in which a measurement can start.
const LEAD: Duration = Duration::from_millis(200);

/// Options of `loadgen flood`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Address of the master, HOST:PORT
    #[arg(long)]
    master: String,
    /// User who sends the requests
    #[arg(long)]
    user: String,
    /// Number of concurrent calls
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    calls: u32,
    /// Number of connections that the calls share
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    connections: u32,
    /// Duration of the flood, in seconds
    #[arg(long, default_value_t = 30)]
    seconds: u64,
    /// Request the cell's status instead of submitting free-band jobs
    #[arg(long)]
    status: bool,
}

/// A session with several requests under way.
#[derive(Debug)]
struct Shared {
    newest: Request,
    unanswered: BTreeSet<u64>,
}

/// Sends one call after the other.
struct Asker {
    service: Service,
    /// The session and the jobs to submit; `None`: it asks for the status.
    submits: Option<(Arc<Mutex<Shared>>, Arc<Wish>)>,
    number: u32,
}

/// Numbers of calls, by how they ended.
#[derive(Default)]
struct Counts {
    answered: u64,
    rejected: u64,
    busy: u64,
    /// Calls whose connection ended. The next call connects again.
    broken: u64,
}

fn lock(session: &Mutex<Shared>) -> MutexGuard<'_, Shared> {
    session.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Shared {
    fn next_request(&mut self) -> Request {
        self.newest.sequence += 1;
        self.unanswered.insert(self.newest.sequence);
        let answered_below = self.unanswered.first().copied().unwrap_or_default();
        Request { answered_below, ..self.newest.clone() }
    }
}

impl Asker {
    async fn ask(&mut self) -> anyhow::Result<Result<(), Trouble>> {
        let Some((session, wish)) = &self.submits else {
            let query =
                StatusQuery { consistency: Consistency::Linearizable, question: Question::Cell };
            let reply = self.service.status(wire::StatusRequest::try_from(query)?).await;
            return Ok(answer::<_, Status>(reply).map(drop));
        };
        let request = lock(session).next_request();
        let sequence = request.sequence;
        let op = wish.op(self.number, sequence)?;
        let reply = self.service.mutate(wire::MutateRequest::try_from(Mutation { request, op })?);
        let reply = reply.await;
        lock(session).unanswered.remove(&sequence);
        Ok(answer::<_, Done>(reply).map(drop))
    }

    async fn ask_until(mut self, end: Instant) -> anyhow::Result<Counts> {
        let mut counts = Counts::default();
        loop {
            match self.ask().await? {
                Ok(()) => counts.answered += 1,
                Err(Trouble::Rejected(_)) => counts.rejected += 1,
                Err(Trouble::Unserved(Unserved::Busy { .. })) => counts.busy += 1,
                Err(Trouble::Status(status)) if status.source().is_some() => counts.broken += 1,
                Err(trouble) => bail!("a call failed: {trouble:?}"),
            }
            if Instant::now() >= end {
                return Ok(counts);
            }
        }
    }
}

pub(crate) async fn run(args: Args) -> anyhow::Result<()> {
    let Args { master, user, calls, connections, seconds, status } = args;
    let masters = [master];
    login::choose(Some(&masters))?;
    let mut client = clients::client(&masters);
    let mut sessions = Vec::new();
    for _ in 0..if status { 0 } else { calls.min(SESSION_COUNT_MAX) } {
        let newest = Session::open(&mut client, &user).await?.next_request();
        sessions.push(Arc::new(Mutex::new(Shared { newest, unanswered: BTreeSet::new() })));
    }
    let mut services = Vec::new();
    for _ in 0..connections.min(calls) {
        let mut client = clients::client(&masters);
        services.push(client.ask(Repeat::Freely, async |service| Ok(service)).await?);
    }

    say("the flood begins");
    tokio::time::sleep(LEAD).await;

    let prefix = format!("flood-{}", std::process::id());
    let wish = Arc::new(Wish { what: What::Submit, tasks: 1, prefix, user });
    let mut sessions = sessions.into_iter().cycle();
    let end = Instant::now() + Duration::from_secs(seconds);
    let mut asking = tokio::task::JoinSet::new();
    for (number, service) in (0..calls).zip(services.into_iter().cycle()) {
        let submits = sessions.next().map(|session| (session, Arc::clone(&wish)));
        asking.spawn(Asker { service, submits, number }.ask_until(end));
    }
    let mut all = Counts::default();
    while let Some(done) = asking.join_next().await {
        let Counts { answered, rejected, busy, broken } = done??;
        all.answered += answered;
        all.rejected += rejected;
        all.busy += busy;
        all.broken += broken;
    }
    let Counts { answered, rejected, busy, broken } = all;
    say(&format!("answered {answered}\nrejected {rejected}\nbusy {busy}\nbroken {broken}"));
    Ok(())
}
