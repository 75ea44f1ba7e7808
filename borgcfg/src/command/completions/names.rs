//! Names of jobs, tasks and machines that may come next on an unfinished command line.
//!
//! In: the line up to the cursor. Out: names that begin with its last word. Which kind of name may
//! stand there follows from the definition of the command line. A cell that does not answer at once has
//! no names, because somebody waits for the shell.

use std::time::Duration;

use cell::live::view::{Filter, JobStatus, MachineStatus, TaskStatus};
use clap::{Arg, ArgAction, Command};
use client::{Client, Config, Error};
use proto::status::Consistency;
use tokio::time::timeout;

use crate::options::Options;

/// Maximum time to wait for the cell: a shell that takes longer feels stuck.
const PATIENCE: Duration = Duration::from_millis(800);

/// Time without reaching any replica after which there are no names.
const UNREACHABLE_MAX: Duration = Duration::from_millis(300);

/// Maximum number of names that the cell is asked for.
const NAME_COUNT_MAX: usize = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Jobs,
    Tasks,
    JobsAndTasks,
    Machines,
}

/// Request for names, as a line tells it.
#[derive(Debug, Default, PartialEq, Eq)]
struct Wanted<'a> {
    kind: Option<Kind>,
    /// Word that the names begin with.
    begin: &'a str,
    /// Value of `--cell` on the line.
    cell: Option<&'a str>,
}

/// Returns the names that may come next. `command` is the built definition of the command line.
pub(super) async fn next(command: &Command, line: &str, options: &Options) -> Vec<String> {
    let Wanted { kind: Some(kind), begin, cell } = wanted(command, line) else {
        return Vec::new();
    };
    // A damaged login is reported by the command that is being typed.
    let _ = options.choose_login();
    let mut config = Config {
        consistency: Consistency::Stale,
        timeout: PATIENCE,
        unreachable_max: UNREACHABLE_MAX,
        ..options.config()
    };
    if let Some(cell) = cell {
        config.cell = cell.split(',').map(str::to_owned).collect();
    }
    let mut client = Client::new(config);
    let found = timeout(PATIENCE, names(kind, begin, &mut client)).await;
    let mut names = found.ok().and_then(Result::ok).unwrap_or_default();
    names.retain(|name| name.starts_with(begin));
    names
}

async fn names(kind: Kind, begin: &str, client: &mut Client) -> Result<Vec<String>, Error> {
    if kind == Kind::Machines {
        let (found, _) = client.list::<MachineStatus>(&Filter::default(), NAME_COUNT_MAX).await?;
        return Ok(found.into_iter().map(|machine| machine.name).collect());
    }
    if let Some((job, _)) = begin.rsplit_once('/') {
        if kind == Kind::Jobs {
            return Ok(Vec::new());
        }
        let filter = Filter { job: Some(job.to_owned()), ..Filter::default() };
        let (found, _) = client.list::<TaskStatus>(&filter, NAME_COUNT_MAX).await?;
        return Ok(found.into_iter().map(|task| task.name).collect());
    }
    let (found, _) = client.list::<JobStatus>(&Filter::default(), NAME_COUNT_MAX).await?;
    let name = |job: JobStatus| match (kind, job.counts.total()) {
        (Kind::Tasks, 1) => job.name + "/0",
        // The tasks come when the user goes on.
        (Kind::Tasks, _) => job.name + "/",
        (Kind::Jobs | Kind::JobsAndTasks | Kind::Machines, _) => job.name,
    };
    Ok(found.into_iter().map(name).collect())
}

/// Finds out what the last word of a line may be.
fn wanted<'a>(program: &Command, line: &'a str) -> Wanted<'a> {
    let mut words: Vec<&str> = line.split_whitespace().collect();
    let begin = match line.ends_with(char::is_whitespace) {
        true => "",
        false => words.pop().unwrap_or_default(),
    };
    // Other commands may come before this one.
    let is_program = |word: &&str| word.rsplit('/').next() == Some(program.get_name());
    let first = words.iter().rposition(is_program).map_or(1, |at| at + 1);
    let (mut command, mut position, mut cell) = (program, 0, None);
    let mut words = words.into_iter().skip(first);
    let mut option: Option<&Arg> = None;
    while let Some(word) = words.next() {
        let own = |is_it: &dyn Fn(&Arg) -> bool| command.get_arguments().find(|arg| is_it(arg));
        let (found, value) = if word == "--" {
            // The rest is for another program.
            return Wanted { cell, begin, kind: None };
        } else if let Some(long) = word.strip_prefix("--") {
            let (name, value) = match long.split_once('=') {
                Some((name, value)) => (name, Some(value)),
                None => (long, None),
            };
            (
                own(&|arg| {
                    arg.get_long_and_visible_aliases().is_some_and(|all| all.contains(&name))
                }),
                value,
            )
        } else if let Some(short) = word.strip_prefix('-').and_then(|it| it.chars().last()) {
            (own(&|arg| arg.get_short() == Some(short)), None)
        } else {
            match command.find_subcommand(word) {
                Some(found) if position == 0 => command = found,
                Some(_) | None => position += 1,
            }
            continue;
        };
        let takes_next = found.is_some_and(|arg| {
            value.is_none() && arg.get_action().takes_values() && !arg.is_require_equals_set()
        });
        let value = if takes_next { words.next() } else { value };
        if takes_next && value.is_none() {
            option = found;
        } else if found.is_some_and(|arg| arg.get_id() == "cell") {
            cell = value;
        }
    }
    let positional = || {
        let mut all = command.get_positionals();
        let last = command.get_positionals().last().filter(|it| takes_many(it));
        all.nth(position).or(last)
    };
    let argument = match option {
        Some(option) => Some(option),
        None if begin.starts_with('-') => None,
        None => positional(),
    };
    Wanted { kind: argument.and_then(kind_of), begin, cell }
}

fn takes_many(argument: &Arg) -> bool {
    matches!(argument.get_action(), ArgAction::Append)
}

/// Tells from the definition of an argument which names it takes.
fn kind_of(argument: &Arg) -> Option<Kind> {
    let value = argument.get_value_names()?.first()?.as_str();
    match (value, argument.get_id().as_str()) {
        ("JOB" | "JOB|JOB.yaml", _) | ("NAME", "job") => Some(Kind::Jobs),
        ("JOB/INDEX", _) => Some(Kind::Tasks),
        ("JOB[/INDEX]", _) => Some(Kind::JobsAndTasks),
        // `names` are those of the machines to drain, open or remove.
        ("NAME", "machine" | "names") => Some(Kind::Machines),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::args::Cli;

    #[test]
    fn the_last_word_is_what_the_command_takes_there() {
        let mut command = Cli::command();
        command.build();
        let check = |line: &str, kind, begin: &str| {
            let found = wanted(&command, line);
            assert_eq!((found.kind, found.begin), (kind, begin), "{line}");
        };
        check("borgcfg ", None, "");
        check("borgcfg sta", None, "sta");
        check("borgcfg status w", Some(Kind::Jobs), "w");
        check("borgcfg status web ", None, "");
        check("/opt/bin/borgcfg --json why we", Some(Kind::Tasks), "we");
        check("cd x && borgcfg exec -it web/", Some(Kind::Tasks), "web/");
        check("borgcfg exec web/0 -- cat w", None, "w");
        check("borgcfg logs --tail 5 -f ", Some(Kind::JobsAndTasks), "");
        check("borgcfg logs --tail ", None, "");
        check("borgcfg logs --fol", None, "--fol");
        check("borgcfg kill a b/1 c", Some(Kind::JobsAndTasks), "c");
        check("borgcfg kill --wait a", Some(Kind::JobsAndTasks), "a");
        check("borgcfg events w", Some(Kind::JobsAndTasks), "w");
        check("borgcfg machines drain m-1 m", Some(Kind::Machines), "m");
        check("borgcfg top --machine ", Some(Kind::Machines), "");
        check("borgcfg top --job web", Some(Kind::Jobs), "web");
        check("borgcfg update --rollback w", Some(Kind::Jobs), "w");
        check("borgcfg update --undo w", Some(Kind::Jobs), "w");
        check("borgcfg fits w", Some(Kind::Jobs), "w");
        check("borgcfg submit w", None, "w");
        check("borgcfg quota --owner a", None, "a");
    }

    #[test]
    fn the_cell_on_the_line_is_asked() {
        let mut command = Cli::command();
        command.build();
        for line in ["borgcfg --cell a:1,b:2 why ", "borgcfg why --cell=a:1,b:2 "] {
            let found = wanted(&command, line);
            assert_eq!((found.kind, found.cell), (Some(Kind::Tasks), Some("a:1,b:2")), "{line}");
        }
    }
}
