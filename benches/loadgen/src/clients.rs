//! Clients that ask for changes as fast as they are answered, and measure the time.

use std::time::{Duration, Instant};

use anyhow::Context;
use cell::Band;
use cell::live::{Amounts, Op, Quota};
use client::{Client, Config, Session, login};

use crate::say;

/// Options of `loadgen clients`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Addresses of the masters, HOST:PORT separated by commas
    #[arg(long, value_delimiter = ',', required = true)]
    masters: Vec<String>,
    /// Number of concurrent clients; each sends one request at a time
    #[arg(long, default_value_t = 64)]
    clients: u32,
    /// Duration of the load, in seconds
    #[arg(long, default_value_t = 30)]
    seconds: u64,
    /// Kind of change that the clients request
    #[arg(long, value_enum, default_value_t = What::Quota)]
    op: What,
    /// Number of tasks in each submitted job
    #[arg(long, default_value_t = 1)]
    tasks: u32,
    /// Prefix of job and user names; jobs are named PREFIX-CLIENT-NUMBER
    #[arg(long, default_value = "load")]
    prefix: String,
    /// User who sends the requests; needs permission to make the changes
    #[arg(long, default_value = "admin")]
    user: String,
    /// Distribute the clients over all masters instead of using the leader
    #[arg(long)]
    any: bool,
    /// Interval between each client's requests, in milliseconds
    ///
    /// Latency is measured from the time at which a request was due.
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(1..=60_000))]
    every_ms: Option<u64>,
}

/// Kind of change that clients ask for.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum What {
    /// Grant quota, which keeps the size of the master's state constant
    Quota,
    /// Submit a job in the free band
    Submit,
}

/// Changes that clients ask for.
#[derive(Clone, Debug)]
pub(crate) struct Wish {
    pub what: What,
    pub tasks: u32,
    pub prefix: String,
    pub user: String,
}

impl Wish {
    pub(crate) fn op(&self, client: u32, number: u64) -> anyhow::Result<Op> {
        let Self { what, tasks, prefix, user } = self;
        Ok(match what {
            What::Quota => {
                let amounts = Amounts { cpu_milli: number, ..Amounts::default() };
                let user = format!("{prefix}-{client}");
                Op::SetQuota(Quota { user, band: Band::Batch, amounts, until: None })
            }
            What::Submit => {
                let spec = serde_json::json!({
                    "name": format!("{prefix}-{client}-{number}"),
                    "user": user,
                    "priority": 50,
                    "count": tasks,
                    "limit": { "cpu": "100m", "ram": 1 << 26 },
                });
                Op::Submit { spec: serde_json::from_value(spec)?, is_alloc_set: false }
            }
        })
    }
}

/// Client that sends one request at a time.
pub(crate) trait Asks: Send + 'static {
    /// Sends request `number` and waits for the answer.
    fn ask_one(&mut self, number: u64) -> impl Future<Output = anyhow::Result<()>> + Send;
}

/// Client of a master, with the changes that it asks for.
#[derive(Debug)]
pub(crate) struct Wisher {
    session: Session<Client>,
    wish: Wish,
    number: u32,
}

impl Asks for Wisher {
    async fn ask_one(&mut self, number: u64) -> anyhow::Result<()> {
        let op = self.wish.op(self.number, number)?;
        self.session.change(op).await?;
        Ok(())
    }
}

/// Returns a client that proves the user's key, if `borgcfg login` has joined these masters' cell.
pub(crate) fn client(masters: &[String]) -> Client {
    Client::new(Config { connector: login::connector(), ..Config::patient(masters) })
}

/// Opens clients with a session each, at the leader or, with `any`, at the masters in turn.
pub(crate) async fn open(
    masters: &[String],
    count: u32,
    wish: &Wish,
    any: bool,
) -> anyhow::Result<Vec<Wisher>> {
    let mut clients = Vec::new();
    for number in 0..count {
        let mut masters = masters.to_vec();
        let turn = number as usize % masters.len();
        masters.rotate_left(turn);
        let mut client = client(&masters);
        if !any {
            client.go_to_leader().await.context("cannot find the leader")?;
        }
        let session = Session::open(client, &wish.user).await?;
        clients.push(Wisher { session, wish: wish.clone(), number });
    }
    Ok(clients)
}

/// Lets all clients ask at the same time for `length`. Returns the time of each answer, and of the
/// whole run.
pub(crate) async fn drive(
    clients: Vec<impl Asks>,
    length: Duration,
) -> anyhow::Result<(Vec<Duration>, Duration)> {
    drive_every(None, clients, length).await
}

/// Like [`drive`]; with an interval, requests are due at fixed times. A stall then counts for all requests that it
/// holds up, and not only for the one that was under way.
async fn drive_every(
    interval: Option<Duration>,
    clients: Vec<impl Asks>,
    length: Duration,
) -> anyhow::Result<(Vec<Duration>, Duration)> {
    let begin = Instant::now();
    let mut asking = tokio::task::JoinSet::new();
    for mut client in clients {
        asking.spawn(async move {
            let mut times = Vec::new();
            let mut due = interval.map(tokio::time::interval);
            while begin.elapsed() < length {
                let asked = match &mut due {
                    Some(due) => due.tick().await.into_std(),
                    None => Instant::now(),
                };
                client.ask_one(times.len() as u64 + 1).await?;
                times.push(asked.elapsed());
            }
            Ok::<_, anyhow::Error>(times)
        });
    }
    let mut times = Vec::new();
    while let Some(done) = asking.join_next().await {
        times.extend(done??);
    }
    Ok((times, begin.elapsed()))
}

pub(crate) async fn run(args: Args) -> anyhow::Result<()> {
    let Args { masters, clients, seconds, op: what, tasks, prefix, user, any, every_ms } = args;
    login::choose(Some(&masters))?;
    let wish = Wish { what, tasks, prefix, user };
    let clients = open(&masters, clients, &wish, any).await?;
    let (interval, length) = (every_ms.map(Duration::from_millis), Duration::from_secs(seconds));
    let (mut times, elapsed) = drive_every(interval, clients, length).await?;
    times.sort_unstable();
    report(&times, elapsed)
}

fn report(times: &[Duration], elapsed: Duration) -> anyhow::Result<()> {
    let last = times.len().checked_sub(1).context("nothing was answered")?;
    #[allow(clippy::cast_precision_loss, reason = "printed")]
    let rate = times.len() as f64 / elapsed.as_secs_f64();
    say(&format!("mutations {}\nper second {rate:.0}", times.len()));
    for (name, at) in [("p50", last / 2), ("p99", last * 99 / 100), ("max", last)] {
        say(&format!("{name} ms {:.2}", times[at].as_secs_f64() * 1000.0));
    }
    Ok(())
}
