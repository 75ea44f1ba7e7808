//! `queue`: lists the batch queue.

use cell::live::view::{Queue, QueuedJob};
use client::{Client, Repeat};
use proto::explain::QueueQuery;
use proto::wire;

use crate::failure::Failure;
use crate::options::Options;
use crate::output::answer;
use crate::show::{self, Column};

/// Asks for the queue, or only for its settings.
pub(crate) async fn ask(client: &mut Client, with_jobs: bool) -> Result<Queue, Failure> {
    let message =
        wire::QueueRequest::try_from(QueueQuery { with_jobs, consistency: client.consistency() })?;
    let ask = client.ask(Repeat::Patiently, |mut service| async move {
        client::answer(service.queue(message).await)
    });
    Ok(ask.await?)
}

pub(crate) async fn run(options: &Options, client: &mut Client) -> Result<(), Failure> {
    answer(options.json, &ask(client, true).await?, text)
}

fn text(queue: &Queue) -> String {
    let head = match &queue.settings.discipline {
        Some(name) => format!("queue discipline {name}"),
        None => "no queue discipline, so only gangs queue: `borgcfg settings queue=easy` sets one"
            .to_owned(),
    };
    if queue.jobs.is_empty() {
        return format!(
            "{head}\nno job waits in the batch queue; `borgcfg status` shows other pending jobs"
        );
    }
    let now = show::now();
    let row = |job: &QueuedJob| {
        let or_dash = |text: Option<String>| {
            text.filter(|it| !it.is_empty()).unwrap_or_else(|| "-".to_owned())
        };
        vec![
            job.job.clone(),
            job.user.clone(),
            job.priority.to_string(),
            or_dash(job.partition.clone()),
            show::grouped(job.task_count),
            job.reason.clone(),
            or_dash(job.expected_start.map(|at| show::until(at, now))),
            or_dash(Some(job.reserved.join(","))),
        ]
    };
    let columns =
        ["job", "user", "priority", "partition", "tasks", "reason", "expected start", "reserved"];
    let table = show::table(&columns.map(Column::Words), queue.jobs.iter().map(row));
    match (queue.row_count as usize).saturating_sub(queue.jobs.len()) {
        0 => format!("{head}\n{table}"),
        more => format!("{head}\n{table}\nand {more} more"),
    }
}
