//! `repack`: plans the moves that free machines or stranded resources, and makes them one after the other.
//!
//! The master checks each move against the cell as it is by then, and completes it by itself. So nothing is left
//! half done if this program ends.

mod plan;

use std::time::Duration;

use cell::live::view::{Filter, PhaseKind, TaskStatus};
use cell::live::{Rejected, State};
use clap::{ArgGroup, Args, ValueEnum};
use client::{Client, Error, Log, Session};
use optimizer_search::repack::{Goal, Scope};
use serde::Serialize;
use terminal::counted;
use terminal::table::defuse;
use tokio::time::{Instant, sleep};

use self::plan::{Move, Stage};
use crate::failure::Failure;
use crate::options::Options;
use crate::output;

/// Shortest pause between two looks at a moved task.
const AGAIN: Duration = Duration::from_millis(100);

#[derive(Args, Debug)]
#[command(group(ArgGroup::new("deed").required(true).args(["plan", "apply"])))]
pub(crate) struct RepackArgs {
    /// Only show the moves and what they would free
    #[arg(long)]
    plan: bool,
    /// Carry out the moves
    ///
    /// Each moved task must become healthy within --timeout before the next task moves.
    #[arg(long)]
    apply: bool,
    /// Maximum number of tasks to move
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    max_moves: u32,
    /// What the moves should achieve
    #[arg(long, value_enum, default_value_t = Free::Machines)]
    free: Free,
    /// Free only these machines
    ///
    /// With this option, tasks may also move to machines that are currently empty.
    #[arg(long, value_name = "MACHINES", value_delimiter = ',')]
    empty: Vec<String>,
    /// Fraction of CPU or RAM above which a machine is overloaded [default: 1]
    ///
    /// A machine's load is the sum of its tasks' limits. No task moves to an overloaded machine.
    #[arg(long, value_name = "SHARE")]
    max_load: Option<f64>,
    /// Print the moves of --plan as CSV, in their order
    #[arg(long, conflicts_with = "apply")]
    csv: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
enum Free {
    /// Empty as many machines as possible
    Machines,
    /// Reduce stranded resources, which are free but unusable because the machine has run out of another resource
    Stranded,
    /// Move tasks off machines that are loaded above their capacity or above --max-load
    Overload,
}

/// The moves and what came of them, in JSON.
#[derive(Debug, Serialize)]
struct Report {
    /// Index of the state on which the moves were planned.
    index: u64,
    free: Free,
    stages: Vec<Stage>,
    /// Reason why there are no moves.
    reason: Option<String>,
}

pub(crate) async fn run(
    args: &RepackArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    if args.csv && options.json {
        return Err(Failure::BadInput("--csv does not go with --json".to_owned()));
    }
    let (state, _) = Log::begin(client).await?;
    let goal = match args.free {
        Free::Machines => Goal::Machines,
        Free::Stranded => Goal::Stranded,
        Free::Overload => Goal::Overload,
    };
    let scope =
        Scope::asked(state.cell(), goal, &args.empty, args.max_load).map_err(Failure::BadInput)?;
    let (stages, reason) = match plan::plan(&state, goal, scope, args.max_moves as usize) {
        Ok(stages) => (stages, None),
        Err(reason) => (Vec::new(), Some(reason)),
    };
    let stays = |name: &&str| {
        !stages.iter().any(|it| it.frees.as_deref() == Some(*name)) && !is_free(&state, name)
    };
    let left: Vec<&str> = args.empty.iter().map(String::as_str).filter(stays).collect();
    if !left.is_empty() {
        let reason = reason.unwrap_or_else(|| "the others can be freed".to_owned());
        return Err(Failure::Failed(format!(
            "no plan was found that frees {}, so nothing moves; {reason}",
            left.join(", ")
        )));
    }
    let mut report = Report { index: state.index(), free: args.free, stages, reason };
    if args.csv {
        if let Some(reason) = &report.reason {
            output::note(reason);
        }
        let text = report.as_csv().map_err(|error| Failure::Failed(error.to_string()))?;
        return output::say(text.trim_end_matches('\n'));
    }
    if args.plan || report.stages.is_empty() {
        return output::answer(options.json, &report, Report::as_plan);
    }
    let mut session = Session::open(client, options.user()?).await?;
    let done = apply(&mut report.stages, &mut session, options).await;
    let done = done.and(confirm(&mut report.stages, session.client()).await);
    output::answer(options.json, &report, Report::as_result)?;
    done?;
    match report.moves().filter(|it| !it.is_done).count() {
        0 => Ok(()),
        left => Err(Failure::Failed(format!(
            "the cell did not make {} as planned; `borgcfg repack --plan` plans anew",
            counted(left, "move")
        ))),
    }
}

async fn apply(
    stages: &mut [Stage],
    session: &mut Session<&mut Client>,
    options: &Options,
) -> Result<(), Failure> {
    let say = |line: String| if options.json { Ok(()) } else { output::say(&line) };
    for stage in stages {
        for step in &mut stage.moves {
            match session.change(step.op()).await {
                // The cell has changed. The other moves of the stage would gain nothing without this one.
                Err(Error::Rejected(Rejected::Invalid { problem, .. })) => {
                    say(format!("{} does not move to {}: {problem}", step.task, step.to))?;
                    step.problem = Some(problem);
                    break;
                }
                begun => _ = begun?,
            }
            say(format!("{} moves from {} to {}", step.task, step.from, step.to))?;
            let settled = settle(step, session.client(), options.timeout()).await;
            step.problem = settled.as_ref().err().map(ToString::to_string);
            let machine = settled.map_err(|failure| failure.and("no more tasks are moved"))?;
            if let Some(machine) = machine.filter(|it| *it != step.to) {
                say(format!("{} runs on {machine} instead", step.task))?;
                step.problem = Some(format!("the task runs on {machine} instead"));
                break;
            }
            step.is_done = true;
        }
    }
    Ok(())
}

/// Notes which stages have had their effect: a machine may have got new tasks since its own ones left.
async fn confirm(stages: &mut [Stage], client: &mut Client) -> Result<(), Failure> {
    let (state, _) = Log::begin(client).await?;
    for stage in stages {
        stage.is_done = stage.moves.iter().all(|it| it.is_done)
            && stage.frees.as_ref().is_none_or(|name| is_free(&state, name));
    }
    Ok(())
}

fn is_free(state: &State, name: &str) -> bool {
    let mut tasks =
        state.machine(name).into_iter().flat_map(|machine| state.machine_at(machine).tasks());
    tasks.all(|(_, id)| state.job_at(id.job).is_on_every_machine())
}

/// Waits until a moved task has run well for as long as an update would wait, and returns its machine; `None` if the
/// task has ended.
async fn settle(
    step: &Move,
    client: &mut Client,
    timeout: Duration,
) -> Result<Option<String>, Failure> {
    let give_up = Instant::now() + step.stops_in + step.settles_in + timeout;
    let filter = Filter { job: Some(step.job.clone()), ..Filter::default() };
    let mut well_since = None;
    while let asked = Instant::now()
        && asked < give_up
    {
        let (tasks, _) = client.list::<TaskStatus>(&filter, usize::MAX).await?;
        let is_alive =
            |it: &TaskStatus| !matches!(it.phase, PhaseKind::Finished | PhaseKind::Killed);
        let Some(task) = tasks.into_iter().find(|it| it.name == step.task).filter(is_alive) else {
            return Ok(None);
        };
        if task.phase == PhaseKind::Failed {
            break;
        }
        // A replica that is behind still shows the run from before the move.
        let is_new = task.incarnation != Some(step.incarnation);
        let is_well = is_new && task.phase == PhaseKind::Running && task.is_healthy;
        well_since.take_if(|(_, incarnation)| !is_well || *incarnation != task.incarnation);
        if is_well
            && well_since.get_or_insert((asked, task.incarnation)).0.elapsed() >= step.settles_in
        {
            return Ok(task.machine);
        }
        sleep(AGAIN.max(4 * asked.elapsed())).await;
    }
    let task = &step.task;
    Err(Failure::Failed(format!(
        "{task} does not run well after its move: see `borgcfg why {task}`"
    )))
}

impl Report {
    fn gain<'a>(&self, stages: impl Iterator<Item = &'a Stage>) -> String {
        match self.free {
            Free::Machines => counted(stages.count(), "machine"),
            Free::Overload => format!("{} from overload", counted(stages.count(), "machine")),
            Free::Stranded => format!(
                "stranded resources worth {:.2} machines",
                stages.fold(0.0, |sum, it| sum + it.gain)
            ),
        }
    }

    fn moves(&self) -> impl Iterator<Item = &Move> {
        self.stages.iter().flat_map(|stage| &stage.moves)
    }

    fn as_plan(&self) -> String {
        if let Some(reason) = &self.reason {
            return reason.clone();
        }
        let mut lines = Vec::new();
        for stage in &self.stages {
            lines.push(match (&stage.frees, &stage.relieves) {
                (Some(machine), _) => format!("to free {machine}:"),
                (_, Some(machine)) => format!("to relieve {machine}:"),
                (None, None) => format!("to free resources worth {:.2} machines:", stage.gain),
            });
            lines.extend(
                stage.moves.iter().map(|it| format!("  {} from {} to {}", it.task, it.from, it.to)),
            );
        }
        let (moves, gain) = (counted(self.moves().count(), "move"), self.gain(self.stages.iter()));
        format!(
            "{}\n{moves} would free {gain}; --apply moves the tasks, each of which starts again",
            lines.join("\n")
        )
    }

    fn as_csv(&self) -> csv::Result<String> {
        let mut writer = csv::Writer::from_writer(Vec::new());
        writer.write_record(["task", "from", "to"])?;
        for it in self.moves() {
            let mut names = [&it.task, &it.from, &it.to].map(String::clone);
            names.iter_mut().for_each(defuse);
            writer.write_record(names)?;
        }
        writer.flush()?;
        Ok(String::from_utf8_lossy(writer.get_ref()).into_owned())
    }

    fn as_result(&self) -> String {
        let whole = self.stages.iter().filter(|stage| stage.is_done);
        let freed: Vec<&str> = whole.clone().filter_map(|stage| stage.frees.as_deref()).collect();
        let next = match freed.is_empty() {
            true => String::new(),
            false => format!(
                ": {}; `borgcfg machines drain` keeps new tasks off a machine",
                freed.join(", ")
            ),
        };
        let done = self.moves().filter(|it| it.is_done).count();
        format!(
            "made {done} of {}, which freed {}{next}",
            counted(self.moves().count(), "move"),
            self.gain(whole)
        )
    }
}
