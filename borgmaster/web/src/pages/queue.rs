//! `/queue`: the batch queue in its order, as `borgcfg queue` lists it.

use std::sync::Arc;
use std::time::Duration;

use borgmaster_core::ask;
use cell::live::view::{Queue, QueuedJob};
use client::show::{self, grouped};
use maud::{Html, html};
use tokio::task::spawn_blocking;

use super::{Page, SEED, View};
use crate::parts::{coming, command, job_link, machine_link};
use crate::query::Problem;
use crate::table::{self, Column, row};

/// Time for which a forecast serves.
const SERVES: Duration = Duration::from_secs(1);

pub(super) async fn page(view: &View<'_>) -> Result<Page, Problem> {
    view.query.allow(&["sort", "page"])?;
    let snapshot = Arc::clone(view.snapshot);
    let forecast = move || ask::queue(&snapshot.state, snapshot.at, &snapshot.policy, SEED);
    let work = async { Some((spawn_blocking(forecast).await.ok()?, SERVES)) };
    let queue = view.site.queue.get((), work).await;
    let list = queue.map(|queue| list(view, &queue)).transpose()?;
    let body = html! {
        h1 { "Batch queue" }
        p {
            @match &view.snapshot.state.queue_settings().discipline {
                Some(name) => { "The queue discipline is " b { (name) } ". " },
                None => { "There is no queue discipline, so only gangs queue: " (command("settings queue=easy", &[])) " sets one. " },
            }
            @if view.snapshot.state.extended_settings().services_queue && view.snapshot.state.queue_settings().discipline.is_some() {
                "Services below the production band queue too, and other services bypass the batch queue. "
            } @else {
                "Services bypass the batch queue. "
            }
            "Waiting services are listed under " a href="/jobs?phase=pending" { "jobs with pending tasks" } "."
        }
        (list.unwrap_or_else(coming))
    };
    Ok(Page { title: "Batch queue".to_owned(), section: "/queue", body })
}

fn list(view: &View<'_>, queue: &Queue) -> Result<Html, Problem> {
    type Row<'a> = (u64, &'a QueuedJob);
    let rows: Vec<Row<'_>> = (1..).zip(&queue.jobs).collect();
    let columns: [Column<'_, Row<'_>>; 9] = [
        Column::text("position").minor().by_number(|it: &Row<'_>| it.0),
        Column::prose("job").by_text(|it: &Row<'_>| &it.1.job),
        Column::text("user").minor().by_text(|it: &Row<'_>| &it.1.user),
        Column::number("priority").minor().by_number(|it: &Row<'_>| it.1.priority.into()),
        Column::text("partition").minor(),
        Column::number("tasks").by_number(|it: &Row<'_>| it.1.task_count.into()),
        Column::prose("reason").by_text(|it: &Row<'_>| &it.1.reason),
        Column::text("expected start"),
        Column::prose("reserved").minor(),
    ];
    let list =
        table::paged(&view.query, "Waiting", &columns, "position", &rows, |&(position, job)| {
            row![
                position,
                job_link(&job.job),
                job.user,
                job.priority,
                job.partition.clone().unwrap_or_default(),
                grouped(job.task_count),
                html! { (job.reason) span.no.minor { (meaning(&job.reason)) } },
                job.expected_start
                    .map_or_else(|| "unknown".to_owned(), |at| show::until(at, view.now)),
                html! { @for machine in &job.reserved { (machine_link(machine)) " " } },
            ]
        })?;
    let more = (queue.row_count as usize).saturating_sub(rows.len());
    Ok(html! { (list) @if more > 0 { p.no { (grouped(more)) " more wait behind these." } } })
}

fn meaning(reason: &str) -> &'static str {
    match reason {
        "resources" => ": not enough resources are free",
        "reservation" => ": it would delay a job that has a reservation",
        "order" => ": it may not overtake the jobs ahead of it",
        "too-large" => ": it would not fit even if the machines were empty",
        "quota" => ": the owner's quota or the job's max_running allows no more tasks",
        "dependency" => ": another job has to finish",
        "back-off" => ": it is waiting to retry after a failure",
        _ => "",
    }
}
