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

/// Enough for the first two rows of a table.
const START_BYTES: u64 = 1 << 16;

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
    if !path.is_file() {
        return Ok(());
    }

    let start = start_of(path);
    let is_earlier_output = OUTPUT_HEADERS.iter().any(|header| start.starts_with(header));
    if !is_earlier_output && (is_table(&start) || traces::recognise::looks_like_trace(path)) {
        let path = path.display();
        bail!(
            "--{option} names an output, and would replace the table `{path}`; to replay that table, use \
             `--trace {path}`, or else choose another name for the output"
        );
    }
    Ok(())
}

/// Returns the beginning of a file. A file that cannot be read is no trace, and so counts as empty.
fn start_of(path: &Path) -> String {
    let mut bytes = Vec::new();
    let _ = File::open(path).and_then(|file| file.take(START_BYTES).read_to_end(&mut bytes));
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Whether a text begins with two rows of at least three fields. `--columns` can make a job table of any such text.
fn is_table(start: &str) -> bool {
    [',', ';', '\t', '|'].into_iter().any(|delimiter| {
        start.lines().take(2).filter(|row| row.split(delimiter).count() >= 3).count() == 2
    })
}
