//! `status`: the cell and its jobs, or one job and its tasks.

use std::cmp::Reverse;

use cell::JobKind;
use cell::live::view::extended::ExtendedJobStatus;
use cell::live::view::{
    CellStatus, Filter, JobStatus, MachineStatus, PhaseKind, PlanningStatus, TaskStatus,
};
use cell::live::{Rejected, Timestamp};
use clap::Args;
use client::{Client, ExtendedList};
use proto::operate::ReplicaRole;
use proto::status::Consistency;
use serde::Serialize;

use super::replicas;
use crate::failure::Failure;
use crate::options::{Options, user};
use crate::output::{answer, say};
use crate::show::{self, Column, table};
use crate::task_list::{self, TaskList, TaskReport};

/// Maximum number of items that a table lists unless `--limit` is given.
pub(crate) const COUNT_SHOWN: usize = 50;

#[derive(Args, Debug)]
pub(crate) struct StatusArgs {
    /// Job or alloc set whose tasks are shown
    #[arg(value_name = "JOB")]
    pub(super) job: Option<String>,
    /// Only jobs of this user
    #[arg(long, value_name = "NAME", value_parser = user)]
    owner: Option<String>,
    /// Only tasks in this phase, and jobs that have such tasks
    ///
    /// The phases are pending, assigned, starting, running, stopping, finished, failed and killed.
    #[arg(long, value_name = "PHASE", value_parser = phase)]
    phase: Option<PhaseKind>,
    /// Only tasks on this machine, and jobs that have such tasks
    #[arg(long, value_name = "NAME")]
    machine: Option<String>,
    /// Maximum number of jobs or tasks to list [default: 50, or all with --json]
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
    /// Print the job's spec as a job file for `submit` or `update`
    #[arg(long, requires = "job", conflicts_with_all = ["owner", "phase", "machine", "limit"])]
    spec: bool,
}

fn phase(text: &str) -> Result<PhaseKind, String> {
    PhaseKind::from_name(text).ok_or_else(|| {
        format!("expected one of {}", PhaseKind::ALL.map(PhaseKind::name).join(", "))
    })
}

/// Answer in JSON about the cell.
#[derive(Debug, Serialize)]
struct CellReport {
    cell: CellStatus,
    jobs: Vec<ListedJob>,
    /// Whether the cell has more jobs than the limit.
    has_more: bool,
    /// Left out until migration has moved a task.
    #[serde(skip_serializing_if = "Option::is_none")]
    migration: Option<cell::live::MigrationCounts>,
}

#[derive(Debug, Serialize)]
struct ListedJob {
    #[serde(flatten)]
    status: JobStatus,
    #[serde(flatten)]
    extended: ExtendedJobStatus,
}

/// Answer in JSON about a job.
#[derive(Debug, Serialize)]
struct JobReport {
    job: JobStatus,
    tasks: Vec<TaskReport>,
    /// Whether the job has more tasks than the limit.
    has_more: bool,
}

pub(crate) async fn run(
    args: &StatusArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let StatusArgs { job, owner, phase, machine, limit, spec } = args;
    let limit = limit.unwrap_or(if options.json { usize::MAX } else { COUNT_SHOWN });
    let filter =
        Filter { job: job.clone(), user: owner.clone(), phase: *phase, machine: machine.clone() };
    match job {
        None => {
            let cell = cell_of_leader(client).await?;
            let ExtendedList { items, mut extended, has_more } =
                client.list_extended(&filter, limit).await?;
            let listed = |status: JobStatus| ListedJob {
                extended: extended.jobs.remove(&status.name).unwrap_or_default(),
                status,
            };
            let jobs: Vec<ListedJob> = items.into_iter().map(listed).collect();
            check_machine(machine.as_deref().filter(|_| jobs.is_empty()), client).await?;
            let migration = client.extended().await?.map(|it| it.migration);
            let migration = migration.filter(|it| it.move_count > 0);
            answer(options.json, &CellReport { cell, jobs, has_more, migration }, cell_text)
        }
        Some(name) if *spec => {
            let spec = client.spec(name).await?;
            if options.json {
                return answer(true, &spec, |_| String::new());
            }
            let text = serde_saphyr::to_string(&spec)
                .map_err(|error| Failure::Failed(format!("the spec cannot be written: {error}")))?;
            say(text.trim_end())
        }
        Some(name) => {
            let job = client.job(name).await?;
            let TaskList { tasks, has_more } = task_list::read(client, &filter, limit).await?;
            check_machine(machine.as_deref().filter(|_| tasks.is_empty()), client).await?;
            answer(options.json, &JobReport { job, tasks, has_more }, job_text)
        }
    }
}

/// Refuses the name of a machine that does not exist, as no job would have tasks there.
async fn check_machine(name: Option<&str>, client: &mut Client) -> Result<(), Failure> {
    let Some(name) = name else { return Ok(()) };
    let filter = Filter { machine: Some(name.to_owned()), ..Filter::default() };
    match client.list::<MachineStatus>(&filter, 1).await?.0.is_empty() {
        true => {
            let kind = "machine".to_owned();
            Err(Failure::Rejected(Rejected::Unknown { kind, name: name.to_owned() }))
        }
        false => Ok(()),
    }
}

/// Returns the status of the cell from its leader, which alone counts passes. With `--stale` the
/// first replica that answers is enough.
async fn cell_of_leader(client: &mut Client) -> Result<CellStatus, Failure> {
    let cell = client.cell().await?;
    if cell.planning.is_some() || client.consistency() == Consistency::Stale {
        return Ok(cell);
    }
    let list = replicas::list(client).await?;
    let leader = list.replicas.into_iter().find(|it| it.role == ReplicaRole::Leader);
    let Some(leader) = leader else { return Ok(cell) };
    // A caller whom only this machine's replica knows, such as root on its socket, has to stay with that replica.
    Ok(client.of_replica(leader.client_address).cell().await.unwrap_or(cell))
}

/// Returns the line below a list that the limit has cut.
pub(crate) fn more(has_more: bool) -> &'static str {
    if has_more { "\nthere are more: --limit N lists up to N, --json lists all" } else { "" }
}

fn cell_text(report: &CellReport) -> String {
    let CellReport { cell, jobs, has_more, migration } = report;
    let mut text = totals_text(cell);
    text.push_str(&format!("\n{}", planning_text(cell.planning)));
    if let Some(migration) = migration {
        text.push_str(&format!(
            "\nmigration has moved {} so that {} could start, and lost {} s of their work",
            show::count(migration.move_count, "task"),
            show::grouped(migration.start_count),
            show::grouped(migration.lost_ms / 1000),
        ));
    }
    if cell.is_mass_loss {
        text.push_str(
            "\nso many machines are down that the network is the likely cause: their tasks are not moved",
        );
    }
    if cell.machine_count == 0 {
        text.push_str("\nthere is no machine yet: `borgcfg machines add` adds some");
    }
    if jobs.is_empty() {
        return format!("{text}\nno jobs");
    }
    // Jobs that have not ended come first.
    let mut order: Vec<&ListedJob> = jobs.iter().collect();
    order.sort_by_key(|job| Reverse(job.status.ended.is_none()));
    let columns = [
        Column::Words("job"),
        Column::Words("user"),
        Column::Words("priority"),
        Column::Words("state"),
        Column::Numbers("tasks"),
        Column::Numbers("placed"),
        Column::Numbers("pending"),
        Column::Numbers("longest wait"),
        Column::Numbers("ended"),
        Column::Numbers("age"),
        Column::Numbers("time left"),
        Column::Numbers("number"),
    ];
    let now = show::now();
    let rows = order.into_iter().map(|ListedJob { status: job, extended }| {
        vec![
            format!("{}{}", job.name, kind(job)),
            job.user.clone(),
            format!("{} {}", job.priority.get(), job.band().name()),
            show::job_state(job),
            show::grouped(job.counts.total()),
            show::grouped(show::placed(&job.counts)),
            show::grouped(job.counts.get(PhaseKind::Pending)),
            job.waiting_since.map_or_else(String::new, |since| show::since(since, now)),
            show::grouped(show::ended(job)),
            show::since(job.submitted_at, now),
            show::time_left(extended.time_limit_at, now),
            job.uid.to_string(),
        ]
    });
    format!("{text}\n{}{}", table(&columns, rows), more(*has_more))
}

fn totals_text(cell: &CellStatus) -> String {
    let mut machines = show::count(cell.machine_count, "machine");
    let mut apart = Vec::new();
    for (count, word) in
        [(cell.machine_down_count, "down"), (cell.machine_drained_count, "drained")]
    {
        if count > 0 {
            apart.push(format!("{} {word}", show::grouped(count)));
        }
    }
    if !apart.is_empty() {
        machines.push_str(&format!(" ({})", apart.join(", ")));
    }
    let [pending, running] =
        [PhaseKind::Pending, PhaseKind::Running].map(|phase| show::grouped(cell.tasks.get(phase)));
    format!(
        "cell {} at index {}: {machines}, {}, {}; {running} tasks run, {pending} wait",
        cell.name,
        cell.index,
        show::count(cell.job_count, "job"),
        show::count(cell.alloc_set_count, "alloc set"),
    )
}

/// Describes planning under the present leader: passes, refused assignments, and how old plans
/// were.
fn planning_text(planning: Option<PlanningStatus>) -> String {
    let Some(planning) = planning else {
        return "no metrics about passes: only the leader has them, and another replica was asked"
            .to_owned();
    };
    let PlanningStatus { replica, term, pass_count, conflicted_count, .. } = planning;
    let PlanningStatus { placed_count, refused_count, staleness_entries_sum, .. } = planning;
    let planned = placed_count + refused_count;
    #[expect(clippy::cast_precision_loss, reason = "for people")]
    let share = |part: u64, whole: u64| part as f64 / whole.max(1) as f64;
    let optimizer = planning.optimizer.map(|it| format!(
"\nthe optimizer {}: plans {}, of them in conflict {} ({:.1} %); tasks placed {}, refused {}; plans {:.1} log entries old",
if it.is_present { "places waiting tasks" } else { "is away, and the master places tasks itself" },
show::grouped(it.plan_count), show::grouped(it.conflicted_count), 100.0 * share(it.conflicted_count, it.plan_count),
show::grouped(it.placed_count), show::grouped(it.refused_count), share(it.staleness_entries_sum, it.plan_count)));
    format!(
        "since replica {replica} leads (term {term}): passes {}; assignments {}, of them refused {} ({:.1} % \
         wasted work), conflicts {}; plans {:.1} log entries old, at most {}{}",
        show::grouped(pass_count),
        show::grouped(planned),
        show::grouped(refused_count),
        100.0 * share(refused_count, planned),
        show::grouped(conflicted_count),
        share(staleness_entries_sum, pass_count),
        show::grouped(planning.staleness_entries_max),
        optimizer.unwrap_or_default(),
    )
}

const fn kind(job: &JobStatus) -> &'static str {
    match job.kind {
        JobKind::Job => "",
        JobKind::AllocSet => " (alloc set)",
    }
}

fn job_text(report: &JobReport) -> String {
    let JobReport { job, tasks, has_more } = report;
    let now = show::now();
    let phases = PhaseKind::ALL.into_iter().filter(|phase| job.counts.get(*phase) > 0);
    let phases: Vec<String> =
        phases.map(|it| format!("{} {}", show::grouped(job.counts.get(it)), it.name())).collect();
    let head = format!(
        "{}{} of {}, priority {} ({}), version {}, submitted {} ago: {}\n{}",
        job.name,
        kind(job),
        job.user,
        job.priority.get(),
        job.band().name(),
        job.version,
        show::since(job.submitted_at, now),
        show::job_state(job),
        phases.join(", "),
    );
    let head = match job.rollout {
        Some(rollout) if rollout.is_held => format!(
            "{head}\nits `max_disrupted` lets no more of its tasks be down, so the update waits"
        ),
        _ => head,
    };
    let head = match job.autoscaled.join(", ") {
        none if none.is_empty() => head,
        fields => format!(
            "{head}\nthe autoscaler sets its {fields}; `borgcfg why-scale {}` says why",
            job.name
        ),
    };
    if job.counts.total() == 0 {
        return format!("{head}\n`borgcfg scale {} 1` gives it a task", job.name);
    }
    if tasks.is_empty() {
        return format!("{head}\nno tasks match");
    }
    format!("{head}\n{}{}", tasks_table(job, tasks, now), more(*has_more))
}

fn tasks_table(job: &JobStatus, tasks: &[TaskReport], now: Timestamp) -> String {
    let has_ended_runs = tasks.iter().any(|task| task.ended_run().is_some());
    let is_array = tasks.iter().any(|task| task.extended.array_id.is_some());
    let mut columns = vec![
        Column::Words("task"),
        Column::Words("phase"),
        Column::Numbers("for"),
        Column::Words("machine"),
        Column::Numbers("placed"),
        Column::Numbers("failures"),
    ];
    if is_array {
        columns.push(Column::Numbers("array id"));
    }
    if has_ended_runs {
        columns.extend([Column::Numbers("run time"), Column::Numbers("peak memory")]);
    }
    columns.extend([Column::Words("ports"), Column::Words("remarks")]);

    let rows = tasks.iter().map(|report| {
        let task = &report.status;
        let mut row = vec![
            task.name.clone(),
            task.phase.name().to_owned(),
            show::since(task.since, now),
            place(report),
            show::grouped(task.placed_count),
            show::grouped(task.failures),
        ];
        if is_array {
            row.push(report.extended.array_id.map(|id| id.to_string()).unwrap_or_default());
        }
        if has_ended_runs {
            row.push(
                report
                    .ended_run()
                    .and_then(|run| run.run_time_ms)
                    .map(show::run_time)
                    .unwrap_or_default(),
            );
            row.push(
                report
                    .ended_run()
                    .and_then(|run| run.peak_ram_bytes)
                    .map(show::bytes)
                    .unwrap_or_default(),
            );
        }
        row.extend([ports(task), show::remarks(task, job, now)]);
        row
    });
    table(&columns, rows)
}

fn place(task: &TaskReport) -> String {
    match (&task.status.machine, &task.status.alloc, task.ended_run()) {
        (Some(machine), Some(alloc), _) => format!("{machine} in {alloc}"),
        (Some(machine), None, _) => machine.clone(),
        (None, _, Some(run)) if task.status.phase == PhaseKind::Pending => {
            format!("was on {}", run.machine)
        }
        (None, _, Some(run)) => run.machine.clone(),
        (None, _, None) => String::new(),
    }
}

/// Lists where the task's ports are reached, `web 10.0.0.5:20001`.
fn ports(task: &TaskStatus) -> String {
    let host = task.host.as_deref().unwrap_or_default();
    let ports = task.ports.iter().map(|(name, port)| format!("{name} {host}:{port}"));
    ports.collect::<Vec<String>>().join(", ")
}
