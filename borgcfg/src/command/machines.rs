//! `machines`: lists machines and what is free on them; adds, cordons, drains, reopens and removes them.

use std::path::PathBuf;
use std::time::Duration;

use cell::live::closure::Closure;
use cell::live::cordon::CordonStatus;
use cell::live::view::{Filter, MachineStatus};
use cell::live::{ExtendedOp, Member, Op};
use clap::{Args, Subcommand};
use client::{Client, ExtendedList, Session};
use jobfile::read_machines;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::invite::{InviteArgs, invite};
use super::status::{COUNT_SHOWN, more};
use crate::failure::Failure;
use crate::options::{self, Options, address, duration};
use crate::output::answer;
use crate::show::{self, Column, table};

/// Pause between two looks at a machine that is drained.
const AGAIN: Duration = Duration::from_millis(200);

#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct MachinesArgs {
    #[command(subcommand)]
    change: Option<Change>,
    /// Maximum number of machines to list [default: 50, or all with --json]
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
}

#[derive(Debug, Subcommand)]
enum Change {
    /// Add machines, or change existing ones of the same names
    ///
    /// A borglet with --master adds its own machine when it starts.
    ///
    /// Example: echo 'machines: [{name: m-9, cpu: 8, ram: 32GiB, rack: r1}]' | borgcfg machines add -
    /// --address 127.0.0.1:7300
    Add {
        /// YAML or JSON file with a `machines` list, or `-` for standard input
        #[arg(value_name = "MACHINES.yaml")]
        file: PathBuf,
        /// Address of the borglet that serves these machines
        #[arg(long, value_name = "HOST:PORT", value_parser = address)]
        address: String,
    },
    /// Print a join token for `borglet --join-token`
    ///
    /// Example: borgcfg machines invite m-17 > m-17.txt
    Invite {
        /// Name of the machine to invite [default: any machine not yet in the cell]
        #[arg(value_name = "NEW", value_parser = options::user)]
        name: Option<String>,
        /// Number of machines that may use the token, if you name no machine
        #[arg(long, value_name = "N", default_value_t = 1, conflicts_with = "name", value_parser = clap::value_parser!(u32).range(1..))]
        uses: u32,
        #[command(flatten)]
        args: InviteArgs,
    },
    /// Take machines out of service and let their tasks finish
    ///
    /// A cordoned machine gets no new tasks. `borgcfg machines` shows when it will be empty.
    ///
    /// Example: borgcfg machines cordon m-3 m-4
    Cordon {
        /// Machines to cordon
        #[arg(value_name = "NAME", required = true)]
        names: Vec<String>,
    },
    /// Take machines out of service and move their tasks away
    ///
    /// The moves respect each job's disruption budget. A batch task that is moved starts again from the beginning.
    ///
    /// Example: borgcfg machines drain m-3 m-4 --wait
    Drain {
        /// Machines to drain
        #[arg(value_name = "NAME", required = true)]
        names: Vec<String>,
        /// Let batch tasks finish for this long, such as 12h, and move only the other tasks at once
        #[arg(long, value_name = "DURATION", value_parser = duration)]
        deadline: Option<Duration>,
        /// Wait until the machines are empty
        ///
        /// The timeout is DURATION, or 5m if you give no value. It begins at the deadline, if there is one.
        #[arg(
            long = "wait",
            value_name = "DURATION",
            num_args = 0..=1,
            require_equals = true,
            default_missing_value = "5m",
            value_parser = duration
        )]
        most: Option<Duration>,
    },
    /// Put machines back into service
    ///
    /// This ends a cordon or a drain, and opens a machine that was closed because tasks failed to start there.
    ///
    /// Example: borgcfg machines open m-3
    Open {
        /// Machines to put back
        #[arg(value_name = "NAME", required = true)]
        names: Vec<String>,
    },
    /// Remove machines on which nothing runs
    ///
    /// Example: borgcfg machines remove m-3
    Remove {
        /// Machines to remove
        #[arg(value_name = "NAME", required = true)]
        names: Vec<String>,
    },
}

/// Answer in JSON: a machine that was changed.
#[derive(Debug, Serialize)]
struct Changed {
    name: String,
    change: Action,
}

/// What a command does to a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(into = "&'static str")]
enum Action {
    Add,
    Cordon,
    Drain,
    DrainWithDeadline,
    Open,
    Remove,
}

impl From<Action> for &'static str {
    fn from(action: Action) -> Self {
        match action {
            Action::Add => "added",
            Action::Cordon => "cordoned",
            Action::Drain | Action::DrainWithDeadline => "drained",
            Action::Open => "open",
            Action::Remove => "removed",
        }
    }
}

/// Answer in JSON: the list of machines.
#[derive(Debug, Serialize)]
struct Machines {
    machines: Vec<MachineReport>,
    /// Whether the cell has more machines than the limit.
    has_more: bool,
}

#[derive(Debug, Serialize)]
struct MachineReport {
    #[serde(flatten)]
    status: MachineStatus,
    #[serde(skip_serializing_if = "Option::is_none")]
    closure: Option<Closure>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cordon: Option<CordonStatus>,
}

pub(crate) async fn run(
    args: MachinesArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let MachinesArgs { change, limit } = args;
    let mut wait = None;
    let (names, action, op): (_, _, &dyn Fn(String) -> Op) = match change {
        None => {
            let limit = limit.unwrap_or(if options.json { usize::MAX } else { COUNT_SHOWN });
            let ExtendedList { items, mut extended, has_more } =
                client.list_extended(&Filter::default(), limit).await?;
            let report = |status: MachineStatus| MachineReport {
                closure: extended.closures.remove(&status.name),
                cordon: extended.cordons.remove(&status.name),
                status,
            };
            let machines = items.into_iter().map(report).collect();
            return answer(options.json, &Machines { machines, has_more }, machines_text);
        }
        Some(Change::Add { file, address }) => return add(file, &address, options, client).await,
        Some(Change::Invite { name, uses, args }) => {
            let member = Member::Machine(name.unwrap_or_default());
            return invite(member, uses, &args, options, client).await;
        }
        Some(Change::Cordon { names }) => (names, Action::Cordon, &|machine| cordon(machine, None)),
        Some(Change::Drain { names, deadline: None, most }) => {
            wait = most;
            (names, Action::Drain, &|machine| Op::Drain { machine })
        }
        Some(Change::Drain { names, deadline: Some(deadline), most }) => {
            wait = most.map(|most| most.saturating_add(deadline));
            (names, Action::DrainWithDeadline, &move |machine| cordon(machine, Some(deadline)))
        }
        Some(Change::Open { names }) => (names, Action::Open, &|machine| Op::Repair { machine }),
        Some(Change::Remove { names }) => {
            (names, Action::Remove, &|machine| Op::RemoveMachine { machine })
        }
    };
    if matches!(action, Action::Cordon | Action::DrainWithDeadline) {
        super::require_rules(6, "let tasks finish", client).await?;
    }
    let mut session = Session::open(&mut *client, options.user()?).await?;
    let mut done = Vec::new();
    let mut failed: Result<(), Failure> = Ok(());
    for name in names {
        match session.change(op(name.clone())).await {
            Ok(_) => done.push(Changed { name, change: action }),
            Err(failure) => {
                failed = Err(failure.into());
                break;
            }
        }
    }
    tell(&done, options)?;
    failed?;
    if action == Action::Open {
        note_closures(client, &done).await;
    }
    match wait {
        Some(most) => wait_until_empty(client, done, most).await,
        None => Ok(()),
    }
}

fn cordon(machine: String, deadline: Option<Duration>) -> Op {
    let deadline_in_ms =
        deadline.map(|deadline| deadline.as_millis().try_into().unwrap_or(u64::MAX));
    ExtendedOp::Cordon { machine, deadline_in_ms }.into()
}

/// Names the opened machines that stay closed for a reason which only their borglets can lift.
async fn note_closures(client: &mut Client, opened: &[Changed]) {
    for Changed { name, .. } in opened {
        let filter = Filter { machine: Some(name.clone()), ..Filter::default() };
        let Ok(list) = client.list_extended::<MachineStatus>(&filter, 1).await else { return };
        if let Some(closure) = list.extended.closures.get(name) {
            crate::output::note(&format!("{name} is still {}", closure.text()));
        }
    }
}

/// Waits until nothing runs on these drained machines, for at most `most`. Ends early if a job lets none of
/// its tasks be down, so that they will never leave.
async fn wait_until_empty(
    client: &mut Client,
    drained: Vec<Changed>,
    most: Duration,
) -> Result<(), Failure> {
    let give_up = Instant::now() + most;
    for Changed { name, .. } in drained {
        loop {
            let filter = Filter { machine: Some(name.clone()), ..Filter::default() };
            let (machines, _) = client.list::<MachineStatus>(&filter, 1).await?;
            let Some(machine) = machines.into_iter().next().filter(|it| it.task_count > 0) else {
                break;
            };
            let left = show::count(machine.task_count, "task");
            for job in &machine.held_by {
                if client.spec(job).await?.max_disrupted == Some(0) {
                    return Err(Failure::Failed(format!(
                        "{name}: {left} left; {job} has `max_disrupted: 0`, so its tasks are never moved: \
                         `borgcfg update` raises it, `borgcfg kill` ends them"
                    )));
                }
            }
            if Instant::now() >= give_up {
                return Err(Failure::Failed(format!(
                    "{name}: after {most:?} {left} left; `borgcfg status --machine {name}` lists them"
                )));
            }
            sleep(AGAIN).await;
        }
    }
    Ok(())
}

async fn add(
    file: PathBuf,
    address: &str,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let user = options.user()?;
    let machines = read_machines(&file).map_err(Failure::BadInput)?;
    if let Some(machine) = machines.iter().find(|machine| machine.count.is_some()) {
        return Err(Failure::BadInput(format!(
            "{}: machine {}: field `count`: a live cell needs each machine by its own name",
            file.display(),
            machine.name
        )));
    }
    let done =
        machines.iter().map(|machine| Changed { name: machine.name.clone(), change: Action::Add });
    let done: Vec<Changed> = done.collect();
    let machines = machines.into_iter().map(|machine| (machine, address.to_owned())).collect();
    Session::open(client, user).await?.change(Op::AddMachines { machines }).await?;
    tell(&done, options)
}

fn tell(done: &Vec<Changed>, options: &Options) -> Result<(), Failure> {
    if done.is_empty() && !options.json {
        return Ok(());
    }
    answer(options.json, done, |done| {
        let lines = done.iter().map(|&Changed { ref name, change }| {
            let outlook = match change {
                Action::Drain => {
                    "; its tasks move away, `borgcfg machines` shows how many are left"
                }
                Action::DrainWithDeadline => {
                    "; its batch tasks may finish until the deadline, and its other tasks move away"
                }
                Action::Cordon => {
                    "; its tasks may finish, and `borgcfg machines` shows when it will be empty"
                }
                Action::Add | Action::Open | Action::Remove => "",
            };
            format!("{name}: {}{outlook}", <&str>::from(change))
        });
        lines.collect::<Vec<String>>().join("\n")
    })
}

fn machines_text(list: &Machines) -> String {
    let Machines { machines, has_more } = list;
    if machines.is_empty() {
        return "no machines: `borgcfg machines add` adds some".to_owned();
    }
    let columns = [
        Column::Words("machine"),
        Column::Words("state"),
        Column::Numbers("tasks"),
        Column::Words("has"),
        Column::Words("free for production"),
        Column::Words("free for others"),
        Column::Words("address"),
    ];
    let now = show::now();
    let rows = machines.iter().map(|MachineReport { status: machine, closure, cordon }| {
        let [limits, reservations] = [&machine.free_by_limits, &machine.free_by_reservations];
        vec![
            machine.name.clone(),
            show::machine_state(machine, closure.as_ref(), cordon.as_ref(), now),
            show::grouped(machine.task_count),
            show::room(&machine.capacity),
            show::room(&show::least(limits, reservations)),
            show::room(reservations),
            machine.address.clone(),
        ]
    });
    format!("{}{}", table(&columns, rows), more(*has_more))
}
