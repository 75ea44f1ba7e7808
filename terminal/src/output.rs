//! Output and exit codes that programs share: answers go to stdout, an error is one line on stderr.

use std::io::{self, ErrorKind, Write};
use std::process::ExitCode;

use clap::Parser;
use clap::error::ErrorKind as UsageKind;
use serde::Serialize;

use crate::command_line::{Layout, is_help};

/// Parses the command line, runs `work`, and returns the exit code: 0 (done), 1 (the answer is no)
/// or 2 (bad input). `name` begins each error line.
pub fn run<C: Parser>(name: &str, work: impl FnOnce(C) -> anyhow::Result<ExitCode>) -> ExitCode {
    run_with(name, &Layout::PLAIN, work)
}

/// Runs a program like [`run`], and arranges its help by `layout`.
pub fn run_with<C: Parser>(
    name: &str,
    layout: &Layout,
    work: impl FnOnce(C) -> anyhow::Result<ExitCode>,
) -> ExitCode {
    let cli = match crate::try_parse::<C>(layout) {
        Ok(cli) => cli,
        Err(error) if is_help(&error) || error.kind() == UsageKind::DisplayVersion => error.exit(),
        Err(error) => {
            let text = error.to_string();
            let tip = text.lines().find_map(|line| line.trim().strip_prefix("tip: "));
            // After `--` come the options of another program, so that tip would mislead.
            let tip = tip.filter(|tip| !tip.contains("'-- ")).map(|tip| format!("; {tip}"));
            note(name, &(usage_line(&error) + &tip.unwrap_or_default()));
            return ExitCode::from(2);
        }
    };
    work(cli).unwrap_or_else(|error| {
        complain(name, &error);
        ExitCode::from(2)
    })
}

/// Returns clap's error message on one line, with a pointer to `--help`.
#[must_use]
pub fn usage_line(error: &clap::Error) -> String {
    let text = error.to_string();
    let said = text.split("\n\n").next().unwrap_or_default();
    let words: Vec<&str> = said.trim_start_matches("error: ").split_whitespace().collect();
    format!("{} (see --help)", words.join(" "))
}

/// Returns a value as indented JSON.
///
/// # Errors
/// If the value cannot be represented in JSON.
pub fn json(value: &impl Serialize) -> anyhow::Result<String> {
    Ok(serde_json::to_string_pretty(value)?)
}

/// Prints an answer to stdout. A pipe that the reader has closed is no error; any other failure
/// ends the program.
pub fn say(name: &str, text: &str) {
    if let Err(error) = writeln!(io::stdout(), "{text}")
        && error.kind() != ErrorKind::BrokenPipe
    {
        complain(name, &anyhow::Error::new(error).context("cannot write the answer"));
        std::process::exit(2);
    }
}

/// Prints an error and its causes on one line of stderr.
pub fn complain(name: &str, error: &anyhow::Error) {
    note(name, &format!("{error:#}"));
}

/// Prints a note for people on one line of stderr. It may quote what others wrote, whose control characters would
/// change the terminal.
pub fn note(name: &str, text: &str) {
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    // If stderr is closed, there is nobody to tell.
    let _ = writeln!(io::stderr(), "{name}: {}", lines.join("; ").replace(char::is_control, " "));
}
