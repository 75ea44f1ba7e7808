//! The command line of `srun`. Source: srun(1).

use std::ffi::OsString;

use cell::host_list::expand_host_list;

use crate::allocation::{GpuRequest, Sharing, StepRequest};
use crate::syntax::{self, count};

/// Each option is written `LONG` or `LONG/SHORT`. A `=` follows if it needs a value, and a `?` if it may have one.
const HONOURED: &str = "chdir/D= cpus-per-task/c= distribution/m= error/e= exact exclude/x= exclusive? export= gpu-bind= gpus/G= \
    gpus-per-node= gpus-per-task= gres= help/h input/i= jobid= kill-on-bad-exit/K? label/l mpi= nodelist/w= nodes/N= ntasks/n= \
    ntasks-per-node= open-mode= output/o= overlap quiet/Q relative/r= task-prolog= tasks-per-node= time/t= unbuffered/u \
    version/V wait/W=";

/// Options that only tune performance or messages, or that mean nothing inside a job under Slurm either.
const HARMLESS: &str = "accel-bind= account/A= comment= cores-per-socket= cpu-bind= cpu-freq= disable-status/X external-launcher \
    extra-node-info/B= gpu-freq= gres-flags= hint= job-name/J= mail-type= mail-user= mem-bind= network= nice? no-kill/k? \
    ntasks-per-core= ntasks-per-socket= overcommit/O oversubscribe/s partition/p= preserve-env/E propagate? qos/q= reservation= \
    slurmd-debug= sockets-per-node= threads-per-core= verbose/v whole";

/// Options that are ignored with a note, because the step may use more, or get less, than they say.
const IGNORED: &str = "constraint/C= cpus-per-gpu= immediate/I? mem= mem-per-cpu= mem-per-gpu= profile= pty resv-ports? signal=";

#[derive(Clone, Copy)]
struct Known {
    long: &'static str,
    short: Option<char>,
    needs_value: bool,
    takes_value: bool,
}

fn options_in(list: &'static str) -> impl Iterator<Item = Known> {
    list.split_whitespace().map(|entry| {
        let names = entry.trim_end_matches(['=', '?']);
        let (long, short) = names.split_once('/').unwrap_or((names, ""));
        Known {
            long,
            short: short.chars().next(),
            needs_value: entry.ends_with('='),
            takes_value: names != entry,
        }
    })
}

fn all_options() -> impl Iterator<Item = Known> {
    [HONOURED, HARMLESS, IGNORED].into_iter().flat_map(options_in)
}

/// Finds an option by its name, or by an unambiguous beginning of it.
fn long_option(name: &str) -> Result<Known, String> {
    let name = name.replace('_', "-");
    let meant: Vec<Known> = all_options().filter(|known| known.long.starts_with(&name)).collect();
    match (meant.iter().find(|known| known.long == name), &meant[..]) {
        (Some(known), _) | (None, [known]) => Ok(*known),
        (None, []) => Err(format!("the option --{name} is not supported in a cell")),
        (None, _) => Err(format!("the option --{name} is ambiguous")),
    }
}

#[derive(Debug, Default)]
pub(super) struct Options {
    pub request: StepRequest,
    pub command: Vec<OsString>,
    pub directory: Option<String>,
    pub export: Option<String>,
    pub prolog: Option<String>,
    pub input: Option<String>,
    pub output: Option<String>,
    pub error: Option<String>,
    pub appends: Option<bool>,
    pub gpu_binding: Option<String>,
    pub has_labels: bool,
    pub is_unbuffered: bool,
    pub is_quiet: bool,
    /// Whether `--mpi` names an interface other than `none`.
    pub connects_ranks: Option<bool>,
    pub kills_on_bad_exit: Option<bool>,
    pub time_limit_seconds: Option<u32>,
    /// Time from the end of the first process to the end of the step.
    pub wait_seconds: Option<u32>,
    /// The text to print instead of starting a step.
    pub information: Option<String>,
    pub ignored: Vec<String>,
    pub overlaps: bool,
    /// Whether the command line has `--cpus-per-task`.
    pub states_cpus: bool,
}

impl Options {
    pub(super) fn read(arguments: &[OsString]) -> Result<Self, String> {
        let mut options = Self::default();
        let mut words = arguments.iter().peekable();
        let text = |word: &OsString| {
            word.to_str()
                .map(str::to_owned)
                .ok_or_else(|| format!("{} is not UTF-8", word.display()))
        };
        while let Some(word) =
            words.next_if(|word| word.len() > 1 && word.as_encoded_bytes().starts_with(b"-"))
            && word != "--"
        {
            for (known, mut value) in split_word(&text(word)?)? {
                if known.needs_value && value.is_none() {
                    value = Some(text(
                        words.next().ok_or_else(|| format!("--{} needs a value", known.long))?,
                    )?);
                }
                let value = value.unwrap_or_default();
                options
                    .set(known.long, &value)
                    .map_err(|problem| format!("--{}={value}: {problem}", known.long))?;
            }
        }
        options.command = words.cloned().collect();
        // Under Slurm any `:` begins another program. Here it stays an argument, as in `sort -t : -n`.
        if options.command.iter().any(|word| word == ":") {
            options.ignored.push("`:` as a separator of programs; it is an argument".to_owned());
        }
        options.overlaps |= options.request.sharing == Sharing::Shared
            && crate::variable::<String>("SLURM_OVERLAP").is_some_and(|value| value != "0");
        if options.overlaps {
            options.request.sharing = Sharing::Shared;
        }
        if options.command.is_empty() && options.information.is_none() {
            return Err("no command is given".to_owned());
        }
        Ok(options)
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let request = &mut self.request;
        let nodes = || {
            expand_host_list(&value.replace(char::is_whitespace, ","))
                .map_err(|_| "expected a list of nodes")
        };
        let number = || value.parse::<u32>().map_err(|_| "expected a whole number");
        let gpus = || syntax::gpus(value, name == "gres").map(|gpus| gpus.count);
        let text = Some(value.to_owned());
        match name {
            "ntasks" => request.process_count = Some(count(value)?),
            "ntasks-per-node" | "tasks-per-node" => {
                request.processes_per_node = Some(count(value)?)
            }
            "nodes" => request.node_count = Some(syntax::node_count(value)?),
            // Scripts pass a variable that may be empty, and release 0.4 has ignored the value.
            "cpus-per-task" if count(value).is_err() => {
                self.ignored.push(format!("--{name}={value}"))
            }
            "cpus-per-task" => {
                request.cpus_per_process = Some(count(value)?);
                self.states_cpus = true;
            }
            "gpus" => request.gpus = Some(GpuRequest::InAll(gpus()?)),
            "gres" if !value.contains("gpu") && !value.eq_ignore_ascii_case("none") => {
                self.ignored.push(format!("--gres={value}"))
            }
            "gres" | "gpus-per-node" => request.gpus = Some(GpuRequest::PerNode(gpus()?)),
            "gpus-per-task" => request.gpus = Some(GpuRequest::PerProcess(gpus()?)),
            "gpu-bind" if value == "none" => self.gpu_binding = text,
            "nodelist" => request.required_nodes = nodes()?,
            "exclude" => request.excluded_nodes = nodes()?,
            "relative" => request.first_node = Some(number()? as usize),
            "distribution"
                if ["block", "cyclic", "*"].iter().any(|kind| value.starts_with(kind)) =>
            {
                request.is_cyclic = value.starts_with("cyclic")
            }
            "exact" | "exclusive" => request.sharing = Sharing::Exclusive,
            "mpi" => self.connects_ranks = Some(value != "none"),
            "overlap" => self.overlaps = true,
            "chdir" => self.directory = text,
            "export" => self.export = text,
            "task-prolog" => self.prolog = text,
            "input" => self.input = text,
            "output" => self.output = text,
            "error" => self.error = text,
            "open-mode" => self.appends = Some(syntax::appends(value)?),
            "label" => self.has_labels = true,
            "unbuffered" => self.is_unbuffered = true,
            "quiet" => self.is_quiet = true,
            "kill-on-bad-exit" => self.kills_on_bad_exit = Some(value != "0"),
            "time" => self.time_limit_seconds = syntax::time(value)?,
            "wait" => self.wait_seconds = Some(number()?).filter(|&seconds| seconds > 0),
            "jobid" if text == crate::variable("SLURM_JOB_ID") => {}
            "jobid" => return Err("a script can start steps only in its own job".to_owned()),
            // Open MPI 5 reads the version number from the beginning of this line.
            "version" => {
                self.information =
                    Some("slurm 22.05.0 (the compatible srun of cell-manager)".to_owned())
            }
            "help" => self.information = Some(help()),
            _ if options_in(HARMLESS).any(|known| known.long == name) => {}
            _ => self.ignored.push(format!("--{name}")),
        }
        Ok(())
    }
}

/// Splits a word such as `--ntasks=2` or `-ln2` into its options, each with the value that the word has for it.
fn split_word(word: &str) -> Result<Vec<(Known, Option<String>)>, String> {
    if let Some(long) = word.strip_prefix("--") {
        let (name, value) = long
            .split_once('=')
            .map_or((long, None), |(name, value)| (name, Some(value.to_owned())));
        return Ok(vec![(long_option(name)?, value)]);
    }
    let (mut letters, mut found) = (word[1..].chars(), Vec::new());
    while let Some(letter) = letters.next() {
        let known = all_options().find(|known| known.short == Some(letter));
        let known =
            known.ok_or_else(|| format!("the option -{letter} is not supported in a cell"))?;
        let value: String =
            if known.takes_value { letters.by_ref().collect() } else { String::new() };
        found.push((known, (!value.is_empty()).then(|| value.trim_start_matches('=').to_owned())));
    }
    Ok(found)
}

fn help() -> String {
    let names =
        |list| options_in(list).map(|known| format!(" --{}", known.long)).collect::<String>();
    format!(
        "Usage: srun [OPTION]... PROGRAM [ARGUMENT]...\nStarts a job step on the nodes of this batch job.\n\n\
         As in Slurm:{}\n\nWithout effect:{}\n\nIgnored with a note:{}",
        names(HONOURED),
        names(HARMLESS),
        names(IGNORED)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Options, String> {
        Options::read(&line.split(' ').map(OsString::from).collect::<Vec<_>>())
    }

    #[test]
    fn options_have_all_the_spellings_of_getopt_and_end_at_the_program() {
        for line in
            ["-l -n 2 -K", "-ln2 -K1 --", "--lab --ntasks 2 --cpu_bind none --kill-on-bad-exit=1"]
        {
            let options = read(&format!("{line} echo -n 3")).unwrap();
            assert!(
                options.has_labels
                    && options.kills_on_bad_exit == Some(true)
                    && options.ignored.is_empty(),
                "{line}"
            );
            assert_eq!(options.request.process_count, Some(2));
            assert_eq!(options.command, ["echo", "-n", "3"]);
        }
    }

    #[test]
    fn an_option_that_would_change_the_result_is_noted_or_refused() {
        assert_eq!(read("--mem 1G -m plane=2 true").unwrap().ignored, ["--mem", "--distribution"]);
        assert!(read("-n1 a : -n2 b").unwrap().ignored[0].contains("separator"));
        for (line, problem) in [
            ("--multi-prog list", "--multi-prog is not supported"),
            ("--ex true", "ambiguous"),
            ("-n many true", "--ntasks=many: expected"),
            ("-n", "needs a value"),
            ("-n 1", "no command"),
        ] {
            assert!(read(line).unwrap_err().contains(problem), "{line}");
        }
    }
}
