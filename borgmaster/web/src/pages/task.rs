//! `/task/JOB/INDEX`: why is this task pending, and why did that one die?

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use borgmaster_core::ask;
use cell::borglet::{Incarnation, TaskKey};
use cell::ending::CellFault;
use cell::live::view::extended::LastRunStatus;
use cell::live::view::script::{ArrayIds, OutputFiles, RunNames};
use cell::live::view::{PhaseKind, TaskStatus, Why, describe_death, describe_exit};
use cell::live::{Amounts, TaskStep, Timestamp, What};
use cell::{Host, JobKind, MachineId, TaskId};
use client::show::{self, count, grouped};
use maud::{Html, ToHtml as _, html};
use proto::node::LogsQuery;
use tokio::task::spawn_blocking;

use super::{Page, SEED, View, events, tasks};
use crate::output::{self, LINE_COUNT, Output};
use crate::parts::{
    CPU, GPU, RAM, Resource, badge, coming, command, commands, facts, job_link, machine_link,
    meter, task_link, time,
};
use crate::query::Problem;
use crate::table::{self, Column, row};

/// Number of placements that the history shows.
const RUN_COUNT_MAX: usize = 20;

/// Time for which an explanation serves.
const WHY_SERVES: Duration = Duration::from_secs(1);

/// Time for which logs serve while their task runs, and after its end. Each fetch is a line of the audit log.
const LOGS_SERVE: Duration = Duration::from_secs(4);
const ENDED_LOGS_SERVE: Duration = Duration::from_secs(3_600);

/// A task in one phase of one placement, so that no explanation outlives what it explains.
pub(crate) type WhyKey = (TaskKey, PhaseKind, u32);

/// The viewer, the task, its placement, and whether that has ended.
pub(crate) type OutputKey = (String, TaskKey, Option<Incarnation>, bool);

/// One placement of a task.
#[derive(Clone, Debug)]
struct Run {
    /// `None` if only the machine is known.
    number: Option<Incarnation>,
    machine: MachineId,
    placed_at: Option<Timestamp>,
    has_started: bool,
    /// Time and cause of its end.
    end: Option<(Timestamp, String)>,
}

impl Run {
    const fn on(machine: MachineId, number: Option<Incarnation>) -> Self {
        Self { number, machine, placed_at: None, has_started: false, end: None }
    }
}

pub(super) async fn page(view: &View<'_>, name: &str) -> Result<Page, Problem> {
    let state = &view.snapshot.state;
    let found = state.task_named(name).zip(state.task_status(name));
    let (id, task) = found.ok_or_else(|| Problem::not_found("task", name))?;
    let is_alloc = state.job_at(id.job).kind == JobKind::AllocSet;
    view.query.allow(if is_alloc { &["sort", "page"] } else { &["run"] })?;
    let (name, key, runs) = (&*task.name, state.key(id), runs(view, id));
    let shown = match view.query.number("run")? {
        Some(number) => {
            let run = runs.iter().find(|run| run.number == Some(Incarnation(number)));
            Some(
                run.cloned()
                    .ok_or_else(|| Problem::not_found("known placement", &number.to_string()))?,
            )
        }
        // Without events, the state still tells on which machine a task failed.
        None => runs.iter().find(|run| run.has_started).cloned().or_else(|| {
            let last =
                state.record(id).last_run().map(|run| Run::on(run.machine, Some(run.incarnation)));
            last.or_else(|| {
                state.record(id).failed_on.last().map(|&(machine, _)| Run::on(machine, None))
            })
        }),
    };
    let inside = async {
        match is_alloc {
            true => Ok(
                html! { h2 { "Tasks in it" } (tasks::list(view, tasks_in(view, id).into_iter())?) },
            ),
            false => Ok(
                html! { h2 { "Logs" } (output_files(view, id, shown.as_ref())) (logs(view, id, shown.as_ref()).await) },
            ),
        }
    };
    let (why, inside) = tokio::join!(why(view, key, &task), inside);
    let kind = if is_alloc { "Alloc" } else { "Task" };
    let is_own = |what: &What| matches!(what, What::Task { task, .. } if *task == key);
    let job = state.job_at(id.job).name();
    let body = html! {
        div.heading { h1 { (kind) " " bdi { (name) } } (badge(&show::phase_label(task.phase))) }
        section.why aria-label="Why" { (why.as_deref().map_or_else(coming, explanation)) }
        (about(view, id, &task))
        (inside?)
        h2 { "History" }
        (history(view, &task, &runs, shown.and_then(|run| run.number), is_alloc))
        (events::latest(view, &[("job", job), ("task", &id.position.to_string())], |it| is_own(&it.what)))
        (changes(&task, is_alloc))
    };
    Ok(Page { title: format!("{kind} {name}"), section: "/jobs", body })
}

fn tasks_in(view: &View<'_>, alloc: TaskId) -> Vec<TaskId> {
    let state = &view.snapshot.state;
    let Some(place) = state.record(alloc).phase.place() else { return Vec::new() };
    let is_inside =
        |id: &TaskId| state.record(*id).phase.place().is_some_and(|it| it.on == Host::Alloc(alloc));
    state.machine_at(place.machine).tasks().iter().map(|it| it.1).filter(is_inside).collect()
}

async fn why(view: &View<'_>, key: TaskKey, task: &TaskStatus) -> Option<Arc<Why>> {
    let (snapshot, name) = (Arc::clone(view.snapshot), task.name.clone());
    let explain =
        move || ask::why_at(&snapshot.state, snapshot.at, &name, &snapshot.policy, SEED).ok();
    let work = async { Some((spawn_blocking(explain).await.ok()??, WHY_SERVES)) };
    view.site.whys.get((key, task.phase, task.placed_count), work).await
}

/// Renders the lines of `borgcfg why`.
fn explanation(why: &Why) -> Html {
    let text = show::why(why);
    let (head, rest) = text.split_once('\n').unwrap_or((&text, ""));
    html! { h2 { (head) } @if !rest.is_empty() { p { (rest) } } }
}

fn about(view: &View<'_>, id: TaskId, task: &TaskStatus) -> Html {
    let limit = Amounts::of(&task.limit);
    let reservation = Amounts::of(&task.reservation.unwrap_or(task.limit));
    let usage = view.snapshot.usage_of(id);
    let usage =
        usage.map(|it| Amounts { cpu_milli: it.cpu_milli, ram_bytes: it.ram_bytes, ..limit });
    let resource = |it: Resource| {
        html! {
            @if (it.of)(&limit) == 0 { "no limit" } @else { "limit " (it.text(&limit)) }
            @if (it.of)(&reservation) != (it.of)(&limit) { ", reservation " (it.text(&reservation)) }
            @if let Some(usage) = usage {
                ", usage " (it.text(&usage))
                @if (it.of)(&limit) > 0 { " " (meter(it.percent(&usage, &limit))) }
            }
        }
    };
    let host = task.host.as_deref().unwrap_or_default();
    let ports: Vec<String> =
        task.ports.iter().map(|(name, port)| format!("{name} {host}:{port}")).collect();
    let job = view.snapshot.state.job_at(id.job);
    let alloc = task.alloc.as_deref().and_then(|name| {
        let (set, index) = name.rsplit_once('/')?;
        Some(task_link(set, index.parse().ok()?))
    });
    facts([
        (
            "Job",
            html! { (job_link(job.name())) " of " bdi { (job.spec.user) } ", version " (task.version) },
        ),
        ("Since", html! { (time(task.since)) " UTC, " (show::since(task.since, view.now)) " ago" }),
        ("Machine", task.machine.as_deref().map(machine_link).unwrap_or_default()),
        ("Alloc", alloc.unwrap_or_default()),
        (
            "Array id",
            ArrayIds::of(&job.spec).get(id.position).map(|id| id.to_html()).unwrap_or_default(),
        ),
        (
            "Last run",
            view.snapshot.state.last_run_status(id).as_ref().map(last_run).unwrap_or_default(),
        ),
        ("CPU", resource(CPU)),
        ("Memory", resource(RAM)),
        ("GPU", html! { @if limit.gpu_milli > 0 { (GPU.text(&limit)) } }),
        ("Ports", ports.join(", ").to_html()),
        (
            "Failures",
            html! { @if task.failures > 0 { (grouped(task.failures)) " since it last ran well" } },
        ),
    ])
}

fn last_run(run: &LastRunStatus) -> Html {
    html! {
        "on " (machine_link(&run.machine))
        @if let Some(ms) = run.run_time_ms { " for " (show::run_time(ms)) }
        @if let Some(bytes) = run.peak_ram_bytes { ", peak memory " (show::bytes(bytes)) }
        ". The " (run.caused_by) " caused its end: " code { (run.cause) }
    }
}

/// Lists a task's last placements, newest first, as far as events and the state tell of them.
fn runs(view: &View<'_>, id: TaskId) -> Vec<Run> {
    let state = &view.snapshot.state;
    let (key, phase) = (state.key(id), &state.record(id).phase);
    let mut runs = BTreeMap::new();
    if let Some(place) = phase.place() {
        let has_started = matches!(PhaseKind::of(phase), PhaseKind::Running | PhaseKind::Stopping);
        let run = Run::on(place.machine, Some(place.incarnation));
        runs.insert(place.incarnation, Run { placed_at: Some(place.since), has_started, ..run });
    }
    for event in view.snapshot.events.newest_first() {
        let What::Task { task, incarnation: Some(number), machine: Some(machine), step, .. } =
            &event.what
        else {
            continue;
        };
        if *task != key {
            continue;
        }
        if runs.len() == RUN_COUNT_MAX && !runs.contains_key(number) {
            break;
        }
        let run = runs.entry(*number).or_insert_with(|| Run::on(*machine, Some(*number)));
        // A process may end before a report tells of its start.
        run.has_started |=
            matches!(step, TaskStep::Started | TaskStep::Exited(_) | TaskStep::Died(_));
        let cause = match step {
            TaskStep::Scheduled | TaskStep::Chosen(_) => {
                run.placed_at = Some(event.at);
                continue;
            }
            TaskStep::Started | TaskStep::Notified(_) | TaskStep::Health(_) => continue,
            TaskStep::Evicted(cause) => {
                format!("evicted: {}", event.fault.map_or(cause.name(), CellFault::text))
            }
            TaskStep::Exited(cause) => describe_exit(cause),
            TaskStep::Died(cause) => describe_death(cause),
            TaskStep::Unassigned => "was unassigned from its machine before it started".to_owned(),
        };
        // An end before a newer `Scheduled` of the same run was taken back, when a silent machine returned.
        if run.placed_at.is_none() {
            run.end.get_or_insert((event.at, cause));
        }
    }
    runs.into_values().rev().collect()
}

fn history(
    view: &View<'_>,
    task: &TaskStatus,
    runs: &[Run],
    shown: Option<Incarnation>,
    is_alloc: bool,
) -> Html {
    let columns = [
        Column::text("placement"),
        Column::text("machine"),
        Column::text("placed (UTC)").minor(),
        Column::number("for").minor(),
        Column::prose("end"),
    ];
    let of_run = |run: &Run| {
        let number = run.number.map(|it| it.0.to_string()).unwrap_or_default();
        let until = run.end.as_ref().map_or(view.now, |(at, _)| *at);
        row![
            html! {
                @if is_alloc { (number) } @else {
                    a href={ "?run=" (number) } aria-current=[(run.number == shown).then_some("true")] { "logs of " (number) }
                }
            },
            machine_link(&view.snapshot.state.cell().machine(run.machine).name),
            run.placed_at.map(time).unwrap_or_default(),
            run.placed_at.map(|at| show::since(at, until)).unwrap_or_default(),
            run.end.as_ref().map_or("", |(_, cause)| cause),
        ]
    };
    let caption = match task.placed_count as usize {
        0 => "It was never placed.".to_owned(),
        all if all <= runs.len() => format!("Placements: {all}"),
        all => format!("Placements: {}, of which the last {} are listed", grouped(all), runs.len()),
    };
    table::plain(&caption, &columns, runs.iter().map(of_run))
}

/// Names the files to which the task writes instead of its log, for those who may read its job's spec.
fn output_files(view: &View<'_>, id: TaskId, run: Option<&Run>) -> Html {
    let state = &view.snapshot.state;
    let job = state.job_at(id.job);
    let machine = run.map(|run| state.cell().machine(run.machine).name.as_str());
    let files =
        OutputFiles::of(&job.spec, RunNames { job: job.uid, index: Some(id.position), machine });
    let text = files.text().filter(|_| view.snapshot.may_read(view.user, &job.spec.user));
    html! { @if let Some(text) = text { p { "The task " (text) } } }
}

async fn logs(view: &View<'_>, id: TaskId, run: Option<&Run>) -> Html {
    let state = &view.snapshot.state;
    let (name, key, owner) = (state.task_name(id), state.key(id), &state.job_at(id.job).spec.user);
    if !view.snapshot.may_read(view.user, owner) {
        return html! { p.no { "The logs are visible only to " bdi { (owner) } " and to users with the permission read-all or any-job." } };
    }
    let machine = run.and_then(|run| state.machine_status(&state.cell().machine(run.machine).name));
    if run.is_some() && machine.is_none() {
        return html! { p.no { "Its logs were on a machine that was removed." } };
    }
    let Some((run, machine)) = run.zip(machine) else {
        return match state.record(id).placed_count > u32::from(state.task_place(id).is_some()) {
            true => {
                html! { p.no { "This replica does not know which machine has the task's logs: " (command("logs", &[&name])) " searches all machines." } }
            }
            false => html! { p.no { "It has not run yet." } },
        };
    };
    let (user, on, has_ended) = (view.user.to_owned(), machine.name.clone(), run.end.is_some());
    let query = LogsQuery {
        user: user.clone(),
        task: name,
        incarnation: run.number,
        job: Some(key.job),
        ..LogsQuery::default()
    };
    let fetched = output::fetch(machine, query, view.site.connector());
    let work = async move {
        let output: Output = fetched.await;
        let serves = if has_ended && output.is_ok() { ENDED_LOGS_SERVE } else { LOGS_SERVE };
        Some((output, serves))
    };
    let output = view.site.outputs.get((user, key, run.number, has_ended), work).await;
    let source = html! {
        @if let Some(number) = run.number { "placement " (number.0) } @else { "its last placement" }
        " on " bdi { (on) }
    };
    match output.as_deref() {
        None => coming(),
        Some(Err(problem)) => html! { p.no { "No logs: " (problem) "." } },
        Some(Ok(text)) if text.is_empty() => {
            html! { p.no { "The log of " (source) " is empty." } }
        }
        Some(Ok(text)) => html! {
            p.no.note { "Standard output and error of " (source) ", at most the last " (count(LINE_COUNT, "line")) "." }
            div.log tabindex="0" role="group" aria-label="Logs" { pre { (text) } }
        },
    }
}

fn changes(task: &TaskStatus, is_alloc: bool) -> Html {
    let name = &*task.name;
    let has_ended =
        matches!(task.phase, PhaseKind::Finished | PhaseKind::Failed | PhaseKind::Killed);
    let runs = task.phase == PhaseKind::Running && !is_alloc;
    let when = |is_useful, words, names: &[&str]| {
        if is_useful {
            command(words, names)
        } else {
            html! {}
        }
    };
    commands([
        ("All logs", when(task.placed_count > 0 && !is_alloc, "logs", &[name])),
        ("Open a shell", when(runs, "exec -it", &[name, "sh"])),
        ("Explain", command("why", &[name])),
        ("Restart", when(task.phase != PhaseKind::Finished, "restart", &[name])),
        ("Kill", when(!has_ended, "kill", &[name])),
    ])
}
