//! Recognises `fauxmaster replay --jobs jobs.csv` as an attempt to read the file, which the replay would replace.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use anyhow::bail;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};

/// How the header of each table of a replay begins, in all releases. Batsim's own table has no `band`.
const OUTPUT_HEADERS: [&str; 4] = [
    "job_id,workload_name,submission_time,requested_number_of_resources,requested_time,success,starting_time,\
     execution_time,finish_time,waiting_time,turnaround_time,stretch,allocated_resources,final_state,user,band,",
    "job_id,task_index,submission_time,starting_time,finish_time,waiting_time,queued_time,",
    "job_id,task_index,machine,queued,placed,start,end,cause,",
    "machine,type,requested,ready,returned,cause,",
];

/// Whether the command line has `--trace`. The option's value does not tell, because it has a default.
#[derive(Clone, Copy, Debug)]
pub(super) struct TraceOption {
    pub(super) is_given: bool,
}

impl FromArgMatches for TraceOption {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self { is_given: matches.value_source("trace") == Some(ValueSource::CommandLine) })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|updated| *self = updated)
    }
}

/// `RunConfig` declares the option.
impl Args for TraceOption {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

/// Refuses to replace a file that `--trace` could read, unless a replay has written it.
pub(super) fn refuse_trace(option: &str, path: &Path) -> anyhow::Result<()> {
    if path.is_file() && !is_earlier_output(path) && traces::internal::looks_like_trace(path) {
        let path = path.display();
        bail!(
            "--{option} names an output, and would replace the table `{path}`; to replay that table, use \
             `--trace {path}`, or else choose another name for the output"
        );
    }
    Ok(())
}

fn is_earlier_output(path: &Path) -> bool {
    OUTPUT_HEADERS.iter().any(|header| {
        let mut start = vec![0; header.len()];
        File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok()
            && start == header.as_bytes()
    })
}
