//! Batch scripts of Slurm as jobs.
//!
//! In: a script with `#SBATCH` lines, and what its submitter brings. Out: a job that runs it once, and a note for each
//! option that is ignored. An option whose neglect would run the job too early is refused.
//!
//! - `options`: finds the options and reads their values.
//! - `shape`: nodes, cores, memory and GPUs.
//! - `constraints`: partitions, features and types of GPU.
//! - `hosts`: single machines, and whole machines.
//! - `unset_variables`: warns of variables that the script reads and does not get.
//!
//! The crate `borglet-script` runs the script on its machines.

mod constraints;
mod hosts;
mod options;
mod shape;
mod unset_variables;

use std::collections::BTreeMap;
use std::path::Path;

use borglet_script::{Settings, syntax};
use cell::MilliCpu;
use cell::container::PROCESSES_DEFAULT;
use cell::live::view::script::{ARRAY_IDS_VARIABLE, fill_file_pattern};
use cell::spec::JobSpec;
use cell::spec::script::{ScriptOn, ScriptSpec};
use proto::limits::ARGUMENT_BYTES_MAX;
use serde_json::json;

pub(crate) use self::hosts::Host;
use self::options::{Array, Directive};

/// A script may have the usual number of processes for each of its cores, up to this many cores. Our choice.
const PROCESS_CPUS_MAX: u32 = 32;

/// Returns whether a text is a script, and no job file. A job file may begin with `#!`, too, and have a mistake.
pub(crate) fn is_script(path: &Path, text: &str) -> bool {
    let is_named_so =
        path.extension().is_some_and(|it| ["sh", "sbatch", "slurm"].iter().any(|end| it == *end));
    let text = text.trim_start_matches('\u{feff}');
    (is_named_so || text.starts_with("#!") || text.contains("\n#SBATCH"))
        && !text.lines().next().is_some_and(|it| it.contains("borgcfg"))
        && jobfile::parse(text, jobfile::Words::AsYaml).is_err()
}

/// What a script's job takes from elsewhere.
#[derive(Debug, Default)]
pub(crate) struct Submission {
    pub user: String,
    pub priority: u16,
    pub directory: String,
    pub environment: BTreeMap<String, String>,
    pub arguments: Vec<String>,
    pub host: String,
    pub umask: u32,
    /// The value of `--script-on`.
    pub runs_on: Option<ScriptOn>,
    /// The cell's machines, if the script selects among them.
    pub machines: Vec<Host>,
    /// The owner's quota of CPU at the job's priority; `None` if the job needs none.
    pub cpu_quota: Option<MilliCpu>,
    /// Whether the cell's rules have `run.script.exclusive`.
    pub can_mark_exclusive: bool,
}

/// A script whose options were found.
#[derive(Debug)]
pub(crate) struct Script {
    file: String,
    text: String,
    /// The last of each name holds, and leaves this list once it is used.
    options: Vec<Directive>,
    /// What the job does otherwise than under Slurm.
    pub notes: Vec<String>,
}

impl Script {
    /// Finds the options of a script. Those in `more` come last, as on the command line of `sbatch`.
    pub(crate) fn read(file: &str, text: &str, more: &[String]) -> Result<Self, String> {
        let text = text.trim_start_matches('\u{feff}');
        if !text.starts_with("#!") {
            return Err(format!(
                "{file}:1: a batch script begins with #! and its interpreter, such as #!/bin/bash"
            ));
        }
        if let Some(at) = text
            .find("\r\n")
            .or(text.lines().next().and_then(|it| it.find('\r')))
            .or(text.find('\0'))
        {
            let line = text[..at].lines().count().max(1);
            return Err(format!(
                "{file}:{line}: a shell cannot read a line end of Windows, or a NUL"
            ));
        }
        if text.len() + 2 > ARGUMENT_BYTES_MAX {
            return Err(format!(
                "{file}: a batch script has less than {} KiB",
                ARGUMENT_BYTES_MAX >> 10
            ));
        }
        let (mut options, late) = options::in_script(file, text)?;
        for line in more {
            let given = options::in_line("--sbatch", line)?;
            let is_memory = |it: &Directive| it.name == "mem" || it.name.starts_with("mem-per-");
            if given.iter().any(is_memory) {
                options.retain(|it| !is_memory(it));
            }
            options.extend(given);
        }
        let late = late.into_iter().map(|it| {
            format!("{it}: ignored, as by Slurm: #SBATCH is indented, or follows a command")
        });
        let notes = late.chain(options::foreign_directives(file, text)).collect();
        Ok(Self { file: file.to_owned(), text: text.to_owned(), options, notes })
    }

    fn find(&self, name: &str) -> Option<&Directive> {
        self.options.iter().rfind(|directive| directive.name == name)
    }

    fn remove(&mut self, name: &str) -> Option<Directive> {
        self.options.extract_if(.., |directive| directive.name == name).last()
    }

    /// Takes out an option without a value, and returns whether it was there.
    pub(crate) fn take_flag(&mut self, name: &str) -> bool {
        self.remove(name).is_some()
    }

    /// Takes out an option that release 0.4 has ignored. A wrong value must therefore not fail the submission.
    fn take_leniently<T>(
        &mut self,
        name: &str,
        read: impl FnOnce(&str) -> Result<T, String>,
    ) -> Option<T> {
        self.take(name, read).unwrap_or_else(|problem| {
            self.notes.push(format!("{problem}; the option is ignored"));
            None
        })
    }

    /// Takes an option out, and reads its value.
    fn take<T>(
        &mut self,
        name: &str,
        read: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<Option<T>, String> {
        let Some(Directive { place, value, .. }) = self.remove(name) else {
            return Ok(None);
        };
        let value = value
            .filter(|it| !it.is_empty())
            .ok_or_else(|| format!("{place}: --{name} needs a value"))?;
        read(&value).map(Some).map_err(|problem| format!("{place}: --{name}={value}: {problem}"))
    }

    fn take_text(&mut self, name: &str) -> Result<Option<String>, String> {
        self.take(name, |text| Ok(text.to_owned()))
    }

    /// Takes out the jobs to wait for, by number or name, each with whether it has to succeed.
    pub(crate) fn take_dependencies(&mut self) -> Result<Vec<(String, bool)>, String> {
        Ok(self.take("dependency", options::dependencies)?.unwrap_or_default())
    }

    /// Takes `--export` out, and returns the variables that the script gets of its submitter's.
    fn take_environment(
        &mut self,
        own: BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, String>, String> {
        let Some(list) = self.take_text("export")? else { return Ok(own) };
        let mut all = BTreeMap::new();
        if list.split(',').any(|it| it.eq_ignore_ascii_case("all")) {
            all.clone_from(&own);
        }
        for item in list.split(',') {
            match item.split_once('=') {
                Some((name, value)) => _ = all.insert(name.to_owned(), value.to_owned()),
                None => all.extend(own.get(item).map(|value| (item.to_owned(), value.clone()))),
            }
        }
        Ok(all)
    }

    /// Takes `--chdir` out, and returns the working directory.
    fn take_directory(&mut self, here: &str) -> Result<String, String> {
        let directory = Path::new(here).join(self.take_text("chdir")?.unwrap_or_default());
        let directory =
            directory.components().collect::<std::path::PathBuf>().to_string_lossy().into_owned();
        if cell::container::is_hidden_from_tasks(Path::new(&directory)) {
            return Err(format!(
                "{}: a task cannot see {directory}, because it has its own: --chdir names another",
                self.file
            ));
        }
        Ok(directory)
    }

    /// Decides on which nodes the script runs, unless the user has chosen.
    fn runs_on(&mut self, node_count: u32, chosen: Option<ScriptOn>) -> ScriptOn {
        if chosen.is_none() && node_count > 1 && !options::starts_steps(&self.text) {
            self.notes.push(format!(
                "{}: the script runs on each node, because it names neither srun, mpirun nor mpiexec; \
                 with --script-on first it runs once, as under Slurm",
                self.file
            ));
            return ScriptOn::Each;
        }
        chosen.unwrap_or(ScriptOn::First)
    }

    /// Makes the job. `before` are the names for [`Script::take_dependencies`].
    pub(crate) fn job(
        &mut self,
        submission: Submission,
        before: &[(String, bool)],
    ) -> Result<JobSpec, String> {
        let Submission {
            user,
            priority,
            directory: here,
            environment,
            arguments,
            host,
            umask,
            runs_on,
            machines,
            cpu_quota,
            can_mark_exclusive,
        } = submission;
        for name in environment.keys().filter(|name| name.starts_with("SBATCH_")) {
            self.notes.push(format!("ignored: the variable {name}; give its option with --sbatch"));
        }
        let of_file = Path::new(&self.file).file_name().map(|it| it.to_string_lossy().into_owned());
        let title = self.take_text("job-name")?.or(of_file).unwrap_or_default();
        let (mut shape, array) = (self.take_shape()?, self.take("array", Array::read)?);
        if shape.node_count > 1 && array.is_some() {
            return Err(format!("{}: each task of an --array has one node", self.file));
        }
        let mut selector = self.take_constraints(&shape.gpu_types, &machines);
        self.take_host_lists(&mut selector, shape.node_count);
        let is_exclusive = self.take_exclusive(&mut selector, &mut shape, cpu_quota);
        self.take_all_memory(&selector, &mut shape)?;
        let runs_on = self.runs_on(shape.node_count, runs_on);
        let directory = self.take_directory(&here)?;

        let file_name = |text: &str| file_pattern(text, &title, &user);
        let usual = if array.is_some() { "slurm-%A_%a.out" } else { "slurm-%j.out" };
        let script = ScriptSpec {
            runs_on,
            process_count: shape.task_count,
            array_size: array
                .as_ref()
                .map(|array| u32::try_from(array.ids.len()).unwrap_or(u32::MAX)),
            output: self.take("output", file_name)?.unwrap_or_else(|| usual.to_owned()),
            error_output: self.take("error", file_name)?,
            exclusive: is_exclusive && can_mark_exclusive,
        };
        let appends = self.take("open-mode", syntax::appends)?;

        let mut env = self.take_environment(environment)?;
        self.note_unset_variables(&shape, runs_on, &env);

        let mut variables = shape.variables;
        let texts = [
            ("SLURM_JOB_NAME", &title),
            ("SLURM_SUBMIT_DIR", &here),
            ("SLURM_SUBMIT_HOST", &host),
            ("SLURM_JOB_USER", &user),
        ];
        variables.extend(texts.map(|(name, value)| (name.to_owned(), value.clone())));
        if let Some(appends) = appends {
            variables
                .insert("SLURM_OPEN_MODE".to_owned(), if appends { "a" } else { "t" }.to_owned());
        }
        let settings = Settings {
            owner: user.clone(),
            runs_on,
            process_count: shape.task_count,
            cpus_per_node: shape.cpus,
            gpus_per_node: shape.gpus,
            umask,
            // A node that starts later must not empty a file to which another has written.
            appends: appends.unwrap_or(shape.node_count > 1 && runs_on == ScriptOn::Each),
            input: self.take_leniently("input", file_name).filter(|name| name != "none"),
            warning: self.take_leniently("signal", syntax::warning),
            variables,
        };
        let command = [settings.command(&self.text), arguments].concat();

        env.extend(array.iter().flat_map(array_variables));
        if env
            .get(ARRAY_IDS_VARIABLE)
            .is_some_and(|ids| ARRAY_IDS_VARIABLE.len() + ids.len() + 2 > ARGUMENT_BYTES_MAX)
        {
            return Err(format!(
                "{}: the ids of --array are too many without a common step",
                self.file
            ));
        }
        let requeues =
            self.options.extract_if(.., |it| ["requeue", "no-requeue"].contains(&&*it.name)).last();
        let named = |needs_success| {
            before.iter().filter(|it| it.1 == needs_success).map(|it| &it.0).collect::<Vec<_>>()
        };

        let job = json!({
            "name": title.replace(|c: char| c.is_whitespace() || c.is_control() || c == '/', "_"),
            "user": user,
            "priority": priority,
            "count": array.as_ref().map_or(shape.node_count as usize, |it| it.ids.len()),
            "limit": { "cpu": format!("{}m", shape.cpu_limit.0), "ram": shape.ram_bytes, "gpu": (shape.gpus > 0).then(|| json!({ "count": shape.gpus })) },
            "constraints": selector.constraints,
            "different_machines": shape.node_count > 1,
            "run": {
                "command": command,
                "restart": "never",
                "wait_for_quota": true,
                "gang": shape.node_count > 1,
                "time_limit_seconds": self.take("time", syntax::time)?.flatten(),
                "max_running": array.and_then(|it| it.max_running),
                "at_most_once": requeues.is_some_and(|it| it.name == "no-requeue"),
                "start_after": named(true),
                "start_after_end": named(false),
                "working_directory": directory,
                "script": script,
            },
            "container": { "env": env, "processes_max": shape.cpus.min(PROCESS_CPUS_MAX) * PROCESSES_DEFAULT },
        });
        for Directive { place, name, .. } in std::mem::take(&mut self.options) {
            if ["hold", "begin", "test-only"].contains(&name.as_str()) {
                return Err(format!(
                    "{place}: a cell has no --{name}, and would start the job at once"
                ));
            }
            self.notes.push(format!("{place}: ignored: --{name}"));
        }
        serde_json::from_value(job).map_err(|error| format!("{}: {error}", self.file))
    }
}

/// Checks the placeholders of a file name, and fills in those that only the submitter knows.
fn file_pattern(pattern: &str, title: &str, user: &str) -> Result<String, String> {
    if fill_file_pattern(pattern, |letter| "jJAaxuNnt%".contains(letter).then(String::new))
        .contains('%')
    {
        return Err("expected one of %j, %A, %a, %x, %u, %N, %n, %t and %%".to_owned());
    }
    Ok(fill_file_pattern(pattern, |letter| match letter {
        'x' => Some(title.replace('%', "%%")),
        'u' => Some(user.replace('%', "%%")),
        _ => None,
    }))
}

/// Returns the variables that describe an array. The master reads each task's id from them.
fn array_variables(array: &Array) -> [(String, String); 4] {
    let ids = &array.ids;
    let spacing = match array.step() {
        Some(step) => ("SLURM_ARRAY_TASK_STEP", step.to_string()),
        None => (ARRAY_IDS_VARIABLE, ids.iter().map(u32::to_string).collect::<Vec<_>>().join(",")),
    };
    let variables = [
        ("SLURM_ARRAY_TASK_COUNT", ids.len().to_string()),
        ("SLURM_ARRAY_TASK_MIN", ids[0].to_string()),
        ("SLURM_ARRAY_TASK_MAX", ids[ids.len() - 1].to_string()),
        spacing,
    ];
    variables.map(|(name, value)| (name.to_owned(), value))
}

#[cfg(test)]
mod tests;
