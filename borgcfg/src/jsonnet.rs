//! Job files that compute: programs in Jsonnet, whose result is a job file like any other.
//!
//! A master never sees a program. `borgcfg` evaluates it in a process of its own, because a program may have no end, or
//! fill the memory.
//!
//! - `evaluate`: what that process does.

mod evaluate;

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use clap::Args;
use jobfile::Job;
use tokio::process::Command;
use tokio::time::timeout;

use crate::failure::Failure;

pub(crate) use evaluate::{SECONDS_MAX, evaluate};

/// Name of the hidden option with which `borgcfg render` evaluates a program by itself.
pub(crate) const HERE: &str = "here";

/// Where a program's imports may be.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct Libraries {
    /// Additional folder for Jsonnet imports (repeatable)
    ///
    /// A Jsonnet program can always import from its own folder.
    #[arg(long = "lib", value_name = "DIR")]
    pub folders: Vec<PathBuf>,
}

/// Returns whether a file is a program, by its name.
pub(crate) fn is_program(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == "jsonnet")
}

/// Reads the jobs of a file, which may be a program.
pub(crate) async fn read_jobs(path: &Path, libraries: &Libraries) -> Result<Vec<Job>, Failure> {
    if !is_program(path) {
        return jobfile::read_jobs(path).map_err(Failure::BadInput);
    }
    let text = render(path, libraries).await?;
    // Lines are those that `borgcfg render` prints.
    let name = format!("{}, rendered", path.display());
    jobfile::jobs_in(&name, &text).map_err(Failure::BadInput)
}

/// Returns the job file that a program makes, in JSON.
pub(crate) async fn render(path: &Path, libraries: &Libraries) -> Result<String, Failure> {
    let cannot = |error: std::io::Error| Failure::Failed(format!("cannot start borgcfg: {error}"));
    let mut command = Command::new(std::env::current_exe().map_err(cannot)?);
    command.args(["render", &format!("--{HERE}")]);
    for folder in &libraries.folders {
        command.arg("--lib").arg(folder);
    }
    command.arg("--").arg(path).stdin(Stdio::null()).kill_on_drop(true);
    // The process ends by itself when it has computed for too long. It may also wait, such as for a slow disk.
    let ended = timeout(Duration::from_secs(4 * SECONDS_MAX), command.output()).await;
    let bad = |problem: String| Failure::BadInput(format!("{}: {problem}", path.display()));
    let endless = || bad(format!("the program has not ended after {SECONDS_MAX} seconds"));
    let output = ended.map_err(|_| endless())?.map_err(cannot)?;
    if output.status.success() {
        return String::from_utf8(output.stdout).map_err(|error| bad(error.to_string()));
    }
    let said = String::from_utf8_lossy(&output.stderr);
    Err(match output.status.code() {
        Some(_) => Failure::BadInput(one_line(path, &said)),
        None if said.contains("memory allocation") => {
            bad(format!("the program needs more than {} MiB of memory", evaluate::MIB_MAX))
        }
        None if said.contains("overflowed its stack") => {
            bad("the program is nested too deeply".to_owned())
        }
        None => endless(),
    })
}

/// Makes one line, with file and line, of what the library says in several.
fn one_line(path: &Path, said: &str) -> String {
    let problem = said.lines().find_map(|line| line.strip_prefix("error: "));
    let problem = problem.unwrap_or("the program cannot be evaluated");
    let problem = problem.strip_prefix("explicit error: ").unwrap_or(problem);
    // The library names the place of the mistake first, then those from where it got there.
    let places = said.lines().filter_map(|line| line.trim_start().strip_prefix("--> "));
    let place = places.filter(|place| !place.starts_with("<stdlib>")).find_map(|place| {
        let (line, _column) = place.rsplit_once(':')?;
        Some(line.to_owned())
    });
    format!("{}: {problem}", place.unwrap_or_else(|| path.display().to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistake_is_told_in_one_line_with_its_place() {
        let check = |said: &str, expected: &str| {
            assert_eq!(one_line(Path::new("a.jsonnet"), said), expected);
        };
        let called = "error: first argument is bad\nnote: while evaluating call\n --> <stdlib>:9:1\n  |\n \
                      --> lib/b.libsonnet:12:6\n";
        check(called, "lib/b.libsonnet:12: first argument is bad");
        check("error: explicit error: no name\n --> a.jsonnet:1:6\n", "a.jsonnet:1: no name");
        check(
            "error: functions cannot be manifested\n",
            "a.jsonnet: functions cannot be manifested",
        );
    }
}
