//! The web page of a large cell: time to the first byte and size of each page, and what viewers cost submitters.
//!
//! All viewers and submitters ask the leader, and viewers poll as browsers do. Jobs stay in the state when they end,
//! so each round has a new cell, in which the two conditions take turns as A B B A or B A A B.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use cell::live::Op;
use cell::live::view::PhaseKind;
use client::Repeat;
use proto::wire;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::cluster::{Cluster, USER};
use super::report::{Bar, Report, Times, tell};
use super::{Args, ask};
use crate::clients::{self, What, Wish};

/// Number of tasks on each machine, and in each job.
const MACHINE_TASK_COUNT: usize = 10;
const JOB_TASK_COUNT: u32 = 100;

/// Pause of `live.js` between an answer and its next request.
const POLL: Duration = Duration::from_secs(2);

/// Duration of one turn of submitting: two polls of each viewer.
const TURN: Duration = Duration::from_secs(4);

/// One page for each viewer.
const PAGES: [&str; 8] = [
    "/",
    "/jobs?sort=job",
    "/job/job-0",
    "/task/huge/0",
    "/queue",
    "/machines?sort=-reserved+CPU",
    "/machine/m-7",
    "/events?kind=failures",
];

/// A logged-in client of a replica's page.
#[derive(Clone, Debug)]
struct Viewer {
    address: String,
    token: String,
}

impl Viewer {
    async fn log_in(master: &str) -> anyhow::Result<Self> {
        let link = ask::client(master)
            .ask(Repeat::Freely, |mut service| async move {
                let request = wire::WebLoginRequest { user: USER.to_owned(), for_metrics: false };
                Ok(service.web_login(request).await?.into_inner().credential)
            })
            .await?;
        let parts = link.strip_prefix("http://").and_then(|it| it.split_once("/#code="));
        let (address, code) = parts.with_context(|| format!("{link} is no login link"))?;
        let viewer = Self { address: address.to_owned(), token: code.to_owned() };
        Ok(Self { token: viewer.request("POST", "/login").await?.1, ..viewer })
    }

    /// Returns the time to the first byte, connecting included, and the body. No HTTP client tells the former.
    async fn request(&self, method: &str, path: &str) -> anyhow::Result<(Duration, String)> {
        let (Self { address, token }, began) = (self, Instant::now());
        let mut stream = TcpStream::connect(address).await?;
        let head = format!(
            "{method} {path} HTTP/1.1\r\nHost: {address}\r\nAuthorization: Bearer {token}\r\nConnection: close\r\n\r\n"
        );
        stream.write_all(head.as_bytes()).await?;
        let mut answer = String::from(char::from(stream.read_u8().await?));
        let first_byte = began.elapsed();
        stream.read_to_string(&mut answer).await?;
        let (head, body) = answer.split_once("\r\n\r\n").context("the answer is no HTTP")?;
        ensure!(head.starts_with("HTTP/1.1 200"), "{path}: {head}");
        Ok((first_byte, body.to_owned()))
    }
}

pub(super) async fn run(args: &Args, folder: &Path, report: &mut Report) -> anyhow::Result<()> {
    let (mut means, mut under_load) = ([0.0; 2], Vec::new());
    for round in 0..args.rounds {
        let folder = folder.join(round.to_string());
        std::fs::create_dir(&folder).context("cannot create a folder for a round")?;
        let cluster = full_cell(args.machines, &folder).await?;
        let viewer = Viewer::log_in(&cluster.addresses[cluster.leader().await?]).await?;
        if round == 0 {
            pages(&viewer, report).await?;
        }
        let mut rates = [0.0; 2];
        for (turn, is_middle) in [false, true, true, false].into_iter().enumerate() {
            let has_viewers = is_middle == (round % 2 == 0);
            let wish = Wish {
                what: What::Submit,
                tasks: 1,
                prefix: format!("load-{turn}"),
                user: USER.to_owned(),
            };
            let submitters = clients::open(&cluster.addresses, args.clients, &wish, false).await?;
            let viewers = watch(&viewer, if has_viewers { &PAGES } else { &[] });
            let (times, elapsed) = clients::drive(submitters, TURN).await?;
            rates[usize::from(has_viewers)] += times.len() as f64 / elapsed.as_secs_f64() / 2.0;
            for times in viewers.join_all().await {
                under_load.extend(times?);
            }
        }
        tell(&format!(
            "round {round}: {:.0}/s without viewers, {:.0}/s with them",
            rates[0], rates[1]
        ));
        means = [0, 1].map(|at| means[at] + rates[at] / f64::from(args.rounds));
    }
    report.row("submissions without viewers", means[0], "/s", None);
    let ratio = means[1] / means[0];
    report.row("submissions with eight viewers / without", ratio, "x", Some(Bar::AtLeast(0.9)));
    let times = Times::new(under_load)?;
    report.row("first byte beside submitters, p50", times.median_ms(), "ms", None);
    report.row("first byte beside submitters, max", times.max_ms(), "ms", None);
    Ok(())
}

/// Starts a cell in which all tasks run, but for one that fits nowhere.
async fn full_cell(machine_count: usize, folder: &Path) -> anyhow::Result<Cluster> {
    let mut cluster = Cluster::start_with(folder, &["--web", "127.0.0.1:0"]).await?;
    cluster.add_machines(machine_count).await?;
    let mut session = ask::session(&cluster.addresses[cluster.leader().await?]).await?;
    let job_count = u32::try_from(machine_count * MACHINE_TASK_COUNT)?.div_ceil(JOB_TASK_COUNT);
    for number in 0..job_count {
        session.change(ask::job(&format!("job-{number}"), JOB_TASK_COUNT)?).await?;
    }
    let huge = serde_json::json!({ "name": "huge", "user": USER, "priority": 50, "limit": { "cpu": 10_000, "ram": 1 << 26 } });
    session.change(Op::Submit { spec: serde_json::from_value(huge)?, is_alloc_set: false }).await?;
    let all = job_count * JOB_TASK_COUNT;
    cluster.until(|cell| (cell.tasks.get(PhaseKind::Running) == all).then_some(())).await?;
    Ok(cluster)
}

/// Loads each page as a lone viewer does, for whom every answer needs a new snapshot.
async fn pages(viewer: &Viewer, report: &mut Report) -> anyhow::Result<()> {
    const COUNT: usize = 5;
    for page in PAGES {
        let (mut times, mut byte_count) = (Vec::new(), 0);
        for _ in 0..COUNT {
            sleep(POLL).await;
            let (first_byte, body) = viewer.request("GET", page).await?;
            times.push(first_byte);
            byte_count = byte_count.max(body.len());
        }
        let slowest = Times::new(times)?.max_ms();
        report.row(
            format!("{page}: first byte, max of {COUNT}"),
            slowest,
            "ms",
            Some(Bar::AtMost(100.0)),
        );
        report.row(
            format!("{page}: size"),
            byte_count as f64 / 1e3,
            "KB",
            Some(Bar::AtMost(200.0)),
        );
    }
    Ok(())
}

/// Lets a viewer for each page poll for one turn, evenly staggered. Each returns its times to the first byte.
fn watch(
    viewer: &Viewer,
    pages: &'static [&'static str],
) -> JoinSet<anyhow::Result<Vec<Duration>>> {
    let (mut viewers, end) = (JoinSet::new(), Instant::now() + TURN);
    for (number, page) in (0..).zip(pages) {
        let viewer = viewer.clone();
        viewers.spawn(async move {
            let (mut times, mut pause) = (Vec::new(), POLL / 8 * number);
            while Instant::now() + pause < end {
                sleep(std::mem::replace(&mut pause, POLL)).await;
                times.push(viewer.request("GET", page).await?.0);
            }
            Ok(times)
        });
    }
    viewers
}
