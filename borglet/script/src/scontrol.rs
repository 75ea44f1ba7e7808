//! The subcommands of `scontrol` that scripts use inside a job.

use std::ffi::OsString;
use std::io::Write;
use std::process::ExitCode;

use anyhow::{anyhow, bail};
use cell::host_list::expand_host_list;

use crate::protocol::{Request, ask_launcher};
use crate::variable;

pub(crate) async fn run(arguments: &[OsString]) -> anyhow::Result<ExitCode> {
    let words: Vec<String> =
        arguments.iter().map(|word| word.to_string_lossy().into_owned()).collect();
    // Slurm ignores the case of keywords, and accepts their beginnings.
    let is = |word: &str, keyword: &str, shortest: usize| {
        word.len() >= shortest && keyword.starts_with(&word.to_ascii_lowercase())
    };
    match &words[..] {
        [verb, noun, lists @ ..] if is(verb, "show", 3) && is(noun, "hostnames", 5) => {
            let list = if lists.is_empty() {
                variable("SLURM_JOB_NODELIST").unwrap_or_default()
            } else {
                lists.join(",")
            };
            let names = expand_host_list(&list).map_err(|error| anyhow!("{list:?} {error}"))?;
            match std::io::stdout().write_all((names.join("\n") + "\n").as_bytes()) {
                Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
                    return Err(error.into());
                }
                Ok(()) | Err(_) => {}
            }
        }
        [verb, job] if is(verb, "requeue", 3) => {
            let job = job.to_ascii_lowercase().trim_start_matches("jobid=").to_owned();
            ask_launcher::<()>(&Request::Requeue { job }).await?;
        }
        _ => {
            bail!("a cell has only `scontrol show hostnames [LIST]` and `scontrol requeue JOB_ID`")
        }
    }
    Ok(ExitCode::SUCCESS)
}
