//! `top`: shows what tasks and machines use, beside limits and reservations.
//!
//! Limits and reservations come from the master, usage from each machine's borglet. In a large cell the
//! master says what the tasks use, and only the machines of the busiest ones are asked for the rest.

mod asked;
mod busiest;

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::time::Duration;

use cell::live::Health;
use cell::live::view::{Filter, MachineStatus, TaskStatus};
use clap::Args;
use client::Client;
use proto::node::{MachineUsage, TaskUsage};
use serde::Serialize;

use self::asked::{ASKED_COUNT_MAX, Asked};
use self::busiest::Busiest;
use crate::failure::Failure;
use crate::options::{Options, duration};
use crate::output::{answer, say};
use crate::show::{self, Column, table};

#[derive(Args, Debug)]
pub(crate) struct TopArgs {
    /// Only tasks of this job
    #[arg(long, value_name = "NAME")]
    job: Option<String>,
    /// Only this machine
    #[arg(long, value_name = "NAME")]
    machine: Option<String>,
    /// Print once, even on a terminal
    #[arg(long)]
    once: bool,
    /// Time between two refreshes
    #[arg(long, value_name = "DURATION", default_value = "2s", value_parser = duration)]
    every: Duration,
}

/// Answer in JSON: a task.
#[derive(Debug, Serialize)]
struct Task {
    name: String,
    machine: String,
    incarnation: u64,
    pid: u32,
    healthy: bool,
    age_ms: u64,
    cpu_milli: u64,
    cpu_reservation_milli: u64,
    cpu_limit_milli: u64,
    ram_bytes: u64,
    ram_reservation_bytes: u64,
    ram_limit_bytes: u64,
    process_count: u64,
    throttled_ms: u64,
    major_fault_count: u64,
    oom_kill_count: u64,
    cpu_pressure_permille: Option<u32>,
    memory_pressure_permille: Option<u32>,
    io_pressure_permille: Option<u32>,
}

/// Answer in JSON: a machine.
#[derive(Debug, Serialize)]
struct Machine {
    name: String,
    task_count: usize,
    cpu_milli: u64,
    cpu_capacity_milli: u64,
    ram_bytes: u64,
    ram_capacity_bytes: u64,
}

/// Answer in JSON: machines and tasks.
#[derive(Debug, Default, Serialize)]
struct Top {
    machines: Vec<Machine>,
    tasks: Vec<Task>,
    /// Machines that did not answer, each with the reason.
    silent: Vec<(String, String)>,
    /// Numbers of machines and of tasks that are not shown, of a large cell.
    #[serde(skip)]
    left_out: Option<(usize, usize)>,
    /// Whether machines were asked, and none has answered.
    #[serde(skip)]
    is_unanswered: bool,
}

pub(crate) async fn run(
    args: &TopArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let is_watched = !args.once && !options.json && std::io::stdout().is_terminal();
    loop {
        let top = look(args, options, client).await?;
        if !is_watched {
            answer(options.json, &top, top_text)?;
            // Programs find the silent machines in the JSON, and rely on exit code 0.
            return match top.is_unanswered && !options.json {
                true => Err(Failure::Failed("no machine answers".to_owned())),
                false => Ok(()),
            };
        }
        // Clears the screen and starts at its top left corner.
        say(&format!("\x1b[H\x1b[2J{}", top_text(&top)))?;
        tokio::time::sleep(args.every).await;
    }
}

async fn look(args: &TopArgs, options: &Options, client: &mut Client) -> Result<Top, Failure> {
    let user = options.user()?;
    let filter = Filter { job: args.job.clone(), ..Filter::default() };
    if let Some(job) = &args.job {
        client.job(job).await?;
    }
    client::login::learn_members(client).await?;
    let (mut machines, _) = client.list::<MachineStatus>(&Filter::default(), usize::MAX).await?;
    if let Some(wanted) = &args.machine {
        machines.retain(|machine| machine.name == *wanted);
        if machines.is_empty() {
            return Err(Failure::Failed(format!(
                "no machine is called {wanted:?}; `borgcfg machines` lists all"
            )));
        }
    }
    let is_large = machines.len() > ASKED_COUNT_MAX && !options.json;
    if is_large {
        // Machines report to the leader alone.
        client.go_to_leader().await?;
    }
    let (tasks, _) = client.list::<TaskStatus>(&filter, usize::MAX).await?;
    let mut top = Top::default();
    let (mut machines, down): (Vec<_>, Vec<_>) =
        machines.into_iter().partition(|machine| !matches!(machine.health, Health::Down { .. }));
    machines.retain(|machine| machine.health == Health::Up);
    let busiest = if is_large { Busiest::of(&tasks) } else { None };
    if let Some(busiest) = &busiest {
        (top.machines, top.left_out) = busiest.machines(&machines);
        machines.retain(|machine| busiest.has_machine(&machine.name));
    }
    let down = down.into_iter().filter(|machine| machine.task_count > 0);
    top.silent.extend(down.map(|it| (it.name, "it is down; its tasks may run on".to_owned())));
    let known: BTreeMap<(String, u64), TaskStatus> = tasks
        .into_iter()
        .filter_map(|task| Some(((task.name.clone(), task.incarnation?.0), task)))
        .collect();
    let Asked { usages, silent } = asked::ask(machines, user, options.timeout()).await?;
    top.is_unanswered = usages.is_empty() && !silent.is_empty();
    top.silent.extend(silent);
    for usage in usages {
        if busiest.is_none() {
            top.machines.push(Machine::of(&usage));
        }
        top.add(usage, &known, args.job.as_deref());
    }
    match &busiest {
        Some(busiest) => top.tasks.retain(|task| busiest.has_task(task.incarnation)),
        None => top.machines.sort_by(|a, b| a.name.cmp(&b.name)),
    }
    top.tasks.sort_by(|a, b| b.cpu_milli.cmp(&a.cpu_milli).then_with(|| a.name.cmp(&b.name)));
    top.silent.sort();
    Ok(top)
}

impl Machine {
    fn of(usage: &MachineUsage) -> Self {
        let MachineUsage { machine, cpu_capacity_milli, ram_capacity_bytes, tasks } = usage;
        Self {
            name: machine.clone(),
            task_count: tasks.len(),
            cpu_milli: tasks.iter().map(|task| task.cpu_milli).sum(),
            cpu_capacity_milli: *cpu_capacity_milli,
            ram_bytes: tasks.iter().map(|task| task.ram_bytes).sum(),
            ram_capacity_bytes: *ram_capacity_bytes,
        }
    }
}

impl Top {
    fn add(
        &mut self,
        usage: MachineUsage,
        known: &BTreeMap<(String, u64), TaskStatus>,
        job: Option<&str>,
    ) {
        let MachineUsage { machine, tasks, .. } = usage;
        let is_of_job = |task: &TaskUsage| {
            job.is_none_or(|job| task.name.rsplit_once('/').is_some_and(|(of, _)| of == job))
        };
        for task in tasks.into_iter().filter(is_of_job) {
            let reservation = known
                .get(&(task.name.clone(), task.incarnation))
                .and_then(|known| known.reservation);
            let expected =
                |of: fn(&cell::Resources) -> u64, limit| reservation.map_or(limit, |it| of(&it));
            self.tasks.push(Task {
                machine: machine.clone(),
                incarnation: task.incarnation,
                pid: task.pid,
                healthy: task.is_healthy,
                age_ms: task.age_ms,
                cpu_milli: task.cpu_milli,
                cpu_reservation_milli: expected(|it| it.cpu.0, task.cpu_limit_milli),
                cpu_limit_milli: task.cpu_limit_milli,
                ram_bytes: task.ram_bytes,
                ram_reservation_bytes: expected(|it| it.ram.0, task.ram_limit_bytes),
                ram_limit_bytes: task.ram_limit_bytes,
                process_count: task.process_count,
                throttled_ms: task.throttled_ms,
                major_fault_count: task.major_fault_count,
                oom_kill_count: task.oom_kill_count,
                cpu_pressure_permille: task.cpu_pressure_permille,
                memory_pressure_permille: task.memory_pressure_permille,
                io_pressure_permille: task.io_pressure_permille,
                name: task.name,
            });
        }
    }
}

fn top_text(top: &Top) -> String {
    let columns = [
        Column::Words("machine"),
        Column::Numbers("tasks"),
        Column::Numbers("cpu"),
        Column::Numbers("of"),
        Column::Numbers("ram"),
        Column::Numbers("of"),
    ];
    let rows = top.machines.iter().map(|it| {
        vec![
            it.name.clone(),
            show::grouped(it.task_count as u64),
            milli(it.cpu_milli),
            milli(it.cpu_capacity_milli),
            show::bytes(it.ram_bytes),
            show::bytes(it.ram_capacity_bytes),
        ]
    });
    let mut text = table(&columns, rows);
    let columns = [
        Column::Words("task"),
        Column::Words("machine"),
        Column::Numbers("cpu"),
        Column::Numbers("reserved"),
        Column::Numbers("limit"),
        Column::Numbers("ram"),
        Column::Numbers("reserved"),
        Column::Numbers("limit"),
        Column::Numbers("procs"),
        Column::Numbers("throttled"),
        Column::Words("remarks"),
    ];
    let rows = top.tasks.iter().map(|it| {
        vec![
            it.name.clone(),
            it.machine.clone(),
            milli(it.cpu_milli),
            milli(it.cpu_reservation_milli),
            milli(it.cpu_limit_milli),
            show::bytes(it.ram_bytes),
            show::bytes(it.ram_reservation_bytes),
            show::bytes(it.ram_limit_bytes),
            show::grouped(it.process_count),
            format!("{}.{} s", it.throttled_ms / 1000, it.throttled_ms % 1000 / 100),
            remarks(it),
        ]
    });
    text.push_str("\n\n");
    text.push_str(&table(&columns, rows));
    if let Some((machines, tasks)) = top.left_out {
        let (machines, tasks) = (show::grouped(machines as u64), show::grouped(tasks as u64));
        text.push_str(&format!(
            "\nthe busiest are shown, without {machines} machines and {tasks} tasks: --machine, --job and --json \
             show others"
        ));
    }
    for (machine, why) in &top.silent {
        text.push_str(&format!("\n{machine}: {why}"));
    }
    text
}

/// Formats milli-cores as cores.
fn milli(amount: u64) -> String {
    format!("{}.{:03}", amount / 1000, amount % 1000)
}

fn remarks(task: &Task) -> String {
    let mut remarks = Vec::new();
    if !task.healthy {
        remarks.push("not healthy".to_owned());
    }
    for (what, pressure) in [
        ("cpu", task.cpu_pressure_permille),
        ("memory", task.memory_pressure_permille),
        ("disk", task.io_pressure_permille),
    ] {
        if let Some(permille @ 50..) = pressure {
            remarks.push(format!("waits for {what} {} % of the time", permille / 10));
        }
    }
    if task.oom_kill_count > 0 {
        remarks.push(format!("{} for lack of memory", show::count(task.oom_kill_count, "kill")));
    }
    remarks.join(", ")
}
