//! A scheduler outside the master: follows a live cell, has batches of its waiting tasks planned, and proposes the
//! plans. The master checks each proposal, and takes over when they stop coming.

use std::time::Duration;

use anyhow::{Context, bail};
pub use borgmaster_core::{Batch, BatchPlan, Mirror};
use cell::live::{Done, Op, Proposal, Rejected, Timestamp};
use client::{Client, Config, Error, Log, Session, login};
use proto::propose::Followed;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

/// Time after which a cell counts as unreachable.
const UNREACHABLE: Duration = Duration::from_secs(2);

/// Shortest pause between two attempts to follow the cell.
const PAUSE_MIN: Duration = Duration::from_millis(500);

/// Longest pause between two attempts to follow the cell.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// Time between two looks for waiting tasks.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Time between two lines in the log, while there is something to say.
const REPORT_EVERY: Duration = Duration::from_secs(60);

/// Maximum number of messages that wait while a batch is planned.
const NEWS_COUNT_MAX: usize = 128;

/// Plans a batch, which was taken from a mirror at a time.
pub type Planner<'a> = &'a dyn Fn(Batch, &Mirror, Timestamp) -> BatchPlan;

/// Reason why the program stops following a replica.
enum Break {
    /// Another attempt may succeed.
    Passing(String),
    /// A replica does not let the caller in. One that is behind may not have heard of the caller yet.
    Refused(String),
    /// The user has to mend something.
    Lasting(String),
}

impl From<Error> for Break {
    fn from(error: Error) -> Self {
        let problem = error.to_string();
        match error {
            Error::BadInput(_) | Error::Rejected(Rejected::Forbidden { .. }) => {
                Self::Lasting(problem)
            }
            Error::Refused(_) => Self::Refused(problem),
            Error::Rejected(_)
            | Error::NotInLog(_)
            | Error::NobodyThere { .. }
            | Error::TimedOut { .. }
            | Error::Unknown(_)
            | Error::Failed(_) => Self::Passing(problem),
        }
    }
}

/// Counts since the last line in the log.
#[derive(Debug, Default)]
struct Counts {
    planned: usize,
    placed: usize,
    refused: usize,
}

/// The connection of a scheduler to its cell.
#[derive(Debug)]
pub struct Server {
    name: String,
    config: Config,
    user: String,
    /// Shortest time from one batch to the next.
    every: Duration,

    patience_ms: u64,
    /// The last thing said about the connection, which is not repeated.
    said: String,
    has_followed: bool,
    /// The session for plans, whose client knows the leader.
    session: Option<Session<Client>>,
    counts: Counts,
}

impl Server {
    /// Prepares to serve the cell at these addresses under a name for the log. A batch begins at most once in `every`.
    ///
    /// # Errors
    /// If an address, the user or the login is wrong.
    pub fn new(
        name: &str,
        cell: &[String],
        user: Option<String>,
        every: Duration,
        patience: Duration,
    ) -> anyhow::Result<Self> {
        let cell: Vec<String> = cell
            .iter()
            .map(|it| client::address(it))
            .collect::<Result<_, _>>()
            .map_err(anyhow::Error::msg)?;
        login::choose(Some(&cell))?;
        let user = user.or_else(|| login::user().map(str::to_owned));
        let user = user
            .or_else(callers::system_user)
            .context("you have neither $USER nor an account here, so give --user NAME")?;
        cell::spec::check_name("--user", &user)?;
        Ok(Self {
            config: Config {
                connector: login::connector(),
                unreachable_max: UNREACHABLE,
                ..Config::patient(&cell)
            },
            user,
            every,
            name: name.to_owned(),
            patience_ms: patience.as_millis().try_into()?,
            said: String::new(),
            has_followed: false,
            session: None,
            counts: Counts::default(),
        })
    }

    /// Serves the cell until `stop` is ready. Waits for a cell that does not answer.
    ///
    /// # Errors
    /// If the cell does not let the user do this.
    pub fn serve<T>(
        mut self,
        planner: Planner<'_>,
        stop: impl Future<Output = T>,
    ) -> anyhow::Result<T> {
        // The runtime's own thread keeps connections alive while this one plans.
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        runtime.block_on(async {
            let stopped = tokio::select! {
                biased;
                stopped = stop => stopped,
                problem = self.run(planner) => bail!(problem),
            };
            self.report();
            // Without this the master notices after the patience.
            let farewell =
                Op::Propose(Proposal { index: 0, patience_ms: 0, assignments: Vec::new() });
            let _ = timeout(PAUSE_MIN, self.send(farewell)).await;
            Ok(stopped)
        })
    }

    /// Follows one replica after the other. Returns the problem that ends this.
    async fn run(&mut self, planner: Planner<'_>) -> String {
        let (mut pause, mut refusal_count) = (PAUSE_MIN, 0);
        loop {
            let began = Instant::now();
            match self.follow(planner).await {
                Err(Break::Lasting(problem)) => return problem,
                Err(Break::Refused(problem)) => {
                    refusal_count += 1;
                    if refusal_count >= self.config.cell.len() {
                        return problem;
                    }
                }
                Err(Break::Passing(problem)) => {
                    refusal_count = 0;
                    self.say(format!("waits for the cell: {problem}"));
                }
            }
            self.config.cell.rotate_left(1);
            // Each attempt makes a replica write its whole state.
            pause = if began.elapsed() > PAUSE_MAX { PAUSE_MIN } else { PAUSE_MAX.min(2 * pause) };
            sleep(pause).await;
        }
    }

    async fn follow(&mut self, planner: Planner<'_>) -> Result<std::convert::Infallible, Break> {
        let (state, log) = match Log::begin(&mut Client::new(self.config.clone())).await {
            Err(Error::Failed(problem)) if !self.has_followed => {
                return Err(Break::Lasting(problem));
            }
            begun => begun?,
        };
        (self.has_followed, self.session) = (true, None);
        let mut cell = Following::new(Mirror::new(state), log);
        let (mut batch_at, mut sign_at, mut report_at) =
            (Instant::now(), Instant::now(), Instant::now() + REPORT_EVERY);
        loop {
            cell.catch_up()?;
            let began = Instant::now();
            let mut proposals = Vec::new();
            if cell.mirror.state().rules() < 2 {
                self.say(
                    "waits until all replicas are of a version that takes its plans".to_owned(),
                );
                sleep(UNREACHABLE / 10).await;
                continue;
            }
            if began >= batch_at
                && let Some(batch) = cell.mirror.batch(cell.now)
            {
                batch_at = began + self.every;
                let plan = planner(batch, &cell.mirror, cell.now);
                self.counts.planned += plan.placed_count();
                cell.catch_up()?;
                proposals = cell.mirror.propose(cell.now, plan, self.patience_ms);
            }
            if proposals.is_empty() && Instant::now() >= sign_at {
                proposals.push(cell.mirror.sign_of_life(self.patience_ms));
            }
            for proposal in proposals {
                if let Done::Some { done, rejected } = self.send(Op::Propose(proposal)).await? {
                    self.counts.placed += done as usize;
                    self.counts.refused += rejected as usize;
                }
                sign_at = began + Duration::from_millis(self.patience_ms / 4);
                self.say(format!(
                    "places the waiting tasks of cell {}",
                    cell.mirror.state().settings().cell_name
                ));
            }
            if began >= report_at {
                report_at = began + REPORT_EVERY;
                self.report();
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// Sends a plan. Signs of life do not keep a session open, so that of a quiet cell may have ended.
    async fn send(&mut self, op: Op) -> Result<Done, Error> {
        if let Some(session) = &mut self.session {
            match session.change(op.clone()).await {
                Err(Error::Rejected(Rejected::NoSession(_))) => {}
                answer => return answer,
            }
        }
        let session = Session::open(Client::new(self.config.clone()), &self.user).await?;
        self.session.insert(session).change(op).await
    }

    fn say(&mut self, text: String) {
        if text != self.said {
            terminal::note(&self.name, &text);
            self.said = text;
        }
    }

    fn report(&mut self) {
        let Counts { planned, placed, refused } = std::mem::take(&mut self.counts);
        if planned > 0 {
            let outdated = planned.saturating_sub(placed + refused);
            let text = format!(
                "placed {placed} tasks; the master refused {refused}, and {outdated} were outdated before they were proposed"
            );
            terminal::note(&self.name, &text);
        }
    }
}

/// The copy of the cell, with the messages that it does not have yet.
struct Following {
    mirror: Mirror,
    /// Time of the replica at its last message.
    now: Timestamp,
    news: mpsc::Receiver<Result<Followed, String>>,
}

impl Following {
    fn new(mirror: Mirror, mut log: Log) -> Self {
        let (sender, news) = mpsc::channel(NEWS_COUNT_MAX);
        tokio::spawn(async move { while sender.send(log.next().await).await.is_ok() {} });
        Self { now: mirror.state().now(), mirror, news }
    }

    fn catch_up(&mut self) -> Result<(), Break> {
        for _ in 0..2 * NEWS_COUNT_MAX {
            let Ok(followed) = self.news.try_recv() else { break };
            let Followed { entries, now, .. } = followed.map_err(Break::Passing)?;
            self.now = now;
            for entry in entries {
                self.mirror.apply(&entry).map_err(|error| {
                    Break::Lasting(format!("the cell's log cannot be read: {error}"))
                })?;
            }
        }
        Ok(())
    }
}
