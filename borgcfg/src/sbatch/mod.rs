//! Batch scripts of Slurm as jobs.
//!
//! In: a script with `#SBATCH` lines, and what its submitter brings. Out: a job that runs it once, and a note for each
//! option that is ignored. An option whose neglect would run the job too early is refused.
//!
//! - `options`: finds the options and reads their values.
//! - `launcher`: the shell program that starts the script.

mod launcher;
mod options;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use cell::container::PARTS_COUNT_MAX;
use cell::internal::{ARRAY_IDS_VARIABLE, SCRIPT_ERROR_VARIABLE, SCRIPT_OUTPUT_VARIABLE};
use cell::spec::JobSpec;
use proto::limits::ARGUMENT_BYTES_MAX;
use serde_json::json;

use self::launcher::{FileName, Files};
use self::options::{Array, Directive, count};
use crate::submitter::shell_for;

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
#[derive(Debug)]
pub(crate) struct Submission {
    pub user: String,
    pub priority: u16,
    pub directory: String,
    pub environment: BTreeMap<String, String>,
    pub arguments: Vec<String>,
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

/// What a job asks for on each of its machines.
struct Shape {
    node_count: u32,
    task_count: u32,
    tasks_per_node: u32,
    cpus: u64,
    ram_bytes: Option<u64>,
    gpus: u32,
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
        Ok(Self { file: file.to_owned(), text: text.to_owned(), options, notes: late.collect() })
    }

    /// Takes an option out, and reads its value.
    fn take<T>(
        &mut self,
        name: &str,
        read: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<Option<T>, String> {
        let Some(Directive { place, value, .. }) =
            self.options.extract_if(.., |it| it.name == name).last()
        else {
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

    /// Takes out a number of GPUs, `[TYPE:]COUNT`.
    fn take_gpus(&mut self, name: &str) -> Result<Option<u32>, String> {
        let place = self
            .options
            .iter()
            .rfind(|it| it.name == name)
            .map(|it| it.place.clone())
            .unwrap_or_default();
        let mut ignored = Vec::new();
        let found = self.take(name, |text| {
            let mut sum = 0;
            for item in text.split(',') {
                let mut parts: Vec<&str> = item.split(':').collect();
                if name == "gres" && parts.remove(0) != "gpu" {
                    ignored.push(item.to_owned());
                    continue;
                }
                let is_count =
                    |it: &mut &str| name != "gres" || it.bytes().all(|it| it.is_ascii_digit());
                sum += parts
                    .pop_if(is_count)
                    .map_or(Ok(1), |it| if it == "0" { Ok(0) } else { count(it) })?;
                ignored.extend(parts.first().map(|kind| format!("the type {kind}")));
            }
            Ok(sum)
        })?;
        self.notes
            .extend(ignored.into_iter().map(|it| format!("{place}: ignored: {it} in --{name}")));
        Ok(found.filter(|&it| it > 0))
    }

    fn take_shape(&mut self) -> Result<Shape, String> {
        // Of a range of nodes the least is enough.
        let nodes =
            self.take("nodes", |text| count(text.split_once('-').map_or(text, |it| it.0)))?;
        let (tasks, each) = (self.take("ntasks", count)?, self.take("ntasks-per-node", count)?);
        let node_count =
            nodes.or(tasks.zip(each).map(|(all, each)| all.div_ceil(each))).unwrap_or(1);
        let task_count = tasks.unwrap_or(node_count.saturating_mul(each.unwrap_or(1)));
        let tasks_per_node = task_count.div_ceil(node_count);
        if task_count < node_count || each.is_some_and(|it| it < tasks_per_node) {
            return Err(format!(
                "{}: --nodes, --ntasks and --ntasks-per-node contradict each other",
                self.file
            ));
        }
        let all = [
            self.take_gpus("gres")?,
            self.take_gpus("gpus-per-node")?,
            self.take_gpus("gpus")?.map(|it| it.div_ceil(node_count)),
            self.take_gpus("gpus-per-task")?.map(|it| it.saturating_mul(tasks_per_node)),
        ];
        let gpus = all.into_iter().flatten().max().unwrap_or(0);
        let times = |each: Option<u32>, count: u32| each.map(|it| u64::from(it) * u64::from(count));
        let cpus = times(self.take("cpus-per-task", count)?, tasks_per_node)
            .max(times(self.take("cpus-per-gpu", count)?, gpus));
        let cpus = cpus.unwrap_or(0).max(tasks_per_node.into());
        let mut sizes = Vec::new();
        for (name, count) in [("mem", 1), ("mem-per-cpu", cpus), ("mem-per-gpu", gpus.into())] {
            sizes.extend(self.take(name, options::memory)?.map(|it| it.saturating_mul(count)));
        }
        if sizes.len() > 1 {
            return Err(format!(
                "{}: --mem, --mem-per-cpu and --mem-per-gpu exclude each other",
                self.file
            ));
        }
        Ok(Shape { node_count, task_count, tasks_per_node, cpus, ram_bytes: sizes.pop(), gpus })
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

    /// Makes the job. `before` are the names for [`Script::take_dependencies`].
    pub(crate) fn job(
        &mut self,
        submission: Submission,
        before: &[(String, bool)],
    ) -> Result<JobSpec, String> {
        let Submission { user, priority, directory: here, environment, arguments } = submission;
        let of_file = Path::new(&self.file).file_name().map(|it| it.to_string_lossy().into_owned());
        let title = self.take_text("job-name")?.or(of_file).unwrap_or_default();
        let names_nodes =
            self.options.iter().any(|it| it.name == "nodes" || it.name == "ntasks-per-node");
        let (shape, array) = (self.take_shape()?, self.take("array", Array::read)?);
        if shape.node_count > 1 && array.is_some() {
            return Err(format!("{}: each task of an --array has one node", self.file));
        }
        if shape.task_count > 1 && !names_nodes {
            self.notes.push(format!(
                "{}: without --nodes, all tasks need one machine with {} cores",
                self.file, shape.cpus
            ));
        }
        if shape.node_count > 1 {
            self.notes.push(format!(
                "{}: the script runs on each node, and `srun` starts the tasks of that node",
                self.file
            ));
        }
        let directory = Path::new(&here).join(self.take_text("chdir")?.unwrap_or_default());
        let directory =
            directory.components().collect::<std::path::PathBuf>().to_string_lossy().into_owned();
        if ["/tmp", "/var/tmp", "/dev/shm"].iter().any(|it| Path::new(&directory).starts_with(it)) {
            return Err(format!(
                "{}: a task cannot see {directory}, because it has its own: --chdir names another",
                self.file
            ));
        }
        let file_name = |text: &str| FileName::read(text, &title, &user, array.is_some());
        let usual = if array.is_some() { "slurm-%A_%a.out" } else { "slurm-%j.out" };
        let output = self.take("output", file_name)?.map_or_else(|| file_name(usual), Ok)?;
        let errors = self.take("error", file_name)?;
        for folder in
            errors.iter().chain([&output]).filter_map(FileName::folder).collect::<BTreeSet<_>>()
        {
            if !Path::new(&directory).join(folder).is_dir() {
                self.notes.push(format!(
                    "{}: the job will fail unless its output folder {folder} exists",
                    self.file
                ));
            }
        }
        let files =
            output.for_job().zip(errors.as_ref().map_or(Some(None), |it| it.for_job().map(Some)));
        // A node that starts later must not empty a file to which another has written.
        let appends = self.take("open-mode", options::appends)?.unwrap_or(shape.node_count > 1);
        let files = files.filter(|_| !appends);
        let of_launcher = files.is_none().then_some(Files { output, errors, appends });
        let mut env = self.take_environment(environment)?;
        let descriptions = descriptions(of_launcher.as_ref(), array.as_ref());
        let mut command =
            launcher::command(shell_for(&env), &self.text, array.as_ref(), of_launcher);
        command.extend(arguments);
        if command.iter().any(|it| it.len() >= ARGUMENT_BYTES_MAX) {
            return Err(format!(
                "{}: the ids of --array are too many without a common step",
                self.file
            ));
        }
        env.extend(variables(&shape, array.as_ref()));
        let texts =
            [("SLURM_JOB_NAME", &title), ("SLURM_SUBMIT_DIR", &here), ("SLURM_JOB_USER", &user)];
        env.extend(texts.map(|(name, value)| (name.to_owned(), value.clone())));
        // These only inform, so they must not push a script over the limit on variables.
        let free_count = PARTS_COUNT_MAX.saturating_sub(env.len());
        env.extend(descriptions.into_iter().take(free_count));
        let requeues =
            self.options.extract_if(.., |it| ["requeue", "no-requeue"].contains(&&*it.name)).last();
        let named = |needs_success| {
            before.iter().filter(|it| it.1 == needs_success).map(|it| &it.0).collect::<Vec<_>>()
        };
        let (output, error_output) = files.unzip();
        let job = json!({
            "name": title.replace(|c: char| c.is_whitespace() || c.is_control() || c == '/', "_"),
            "user": user,
            "priority": priority,
            "count": array.as_ref().map_or(shape.node_count as usize, |it| it.ids.len()),
            "limit": { "cpu": shape.cpus, "ram": shape.ram_bytes, "gpu": (shape.gpus > 0).then(|| json!({ "count": shape.gpus })) },
            "different_machines": shape.node_count > 1,
            "run": {
                "command": command,
                "restart": "never",
                "wait_for_quota": true,
                "gang": shape.node_count > 1,
                "time_limit_seconds": self.take("time", options::time)?.flatten(),
                "max_running": array.and_then(|it| it.max_running),
                "at_most_once": requeues.is_some_and(|it| it.name == "no-requeue"),
                "start_after": named(true),
                "start_after_end": named(false),
                "working_directory": directory,
                "output": output,
                "error_output": error_output.flatten(),
            },
            "container": { "env": env },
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

/// Returns the variables from which `status`, `logs` and the web page learn what only the launcher would know.
fn descriptions(files: Option<&Files>, array: Option<&Array>) -> BTreeMap<String, String> {
    let mut variables = BTreeMap::new();
    if let Some(Files { output, errors, .. }) = files {
        variables.insert(SCRIPT_OUTPUT_VARIABLE.to_owned(), output.pattern());
        variables.extend(
            errors.as_ref().map(|errors| (SCRIPT_ERROR_VARIABLE.to_owned(), errors.pattern())),
        );
    }
    if let Some(array) = array.filter(|array| array.step().is_none()) {
        let ids: Vec<String> = array.ids.iter().map(u32::to_string).collect();
        variables.insert(ARRAY_IDS_VARIABLE.to_owned(), ids.join(","));
    }
    variables
}

/// Returns the numbers among Slurm's variables that are the same for all tasks.
fn variables(shape: &Shape, array: Option<&Array>) -> impl Iterator<Item = (String, String)> {
    let ids = array.map(|it| &it.ids[..]);
    let all: [(&str, Option<u64>); 14] = [
        ("NNODES", Some(shape.node_count.into())),
        ("JOB_NUM_NODES", Some(shape.node_count.into())),
        ("NTASKS", Some(shape.task_count.into())),
        ("NPROCS", Some(shape.task_count.into())),
        ("NTASKS_PER_NODE", Some(shape.tasks_per_node.into())),
        ("CPUS_PER_TASK", Some(shape.cpus / u64::from(shape.tasks_per_node))),
        ("CPUS_ON_NODE", Some(shape.cpus)),
        ("JOB_CPUS_PER_NODE", Some(shape.cpus)),
        ("MEM_PER_NODE", shape.ram_bytes.map(|it| it >> 20)),
        ("GPUS_ON_NODE", (shape.gpus > 0).then_some(shape.gpus.into())),
        ("ARRAY_TASK_COUNT", ids.map(|it| it.len() as u64)),
        ("ARRAY_TASK_MIN", ids.and_then(<[u32]>::first).map(|&it| it.into())),
        ("ARRAY_TASK_MAX", ids.and_then(<[u32]>::last).map(|&it| it.into())),
        ("ARRAY_TASK_STEP", array.and_then(Array::step).map(u64::from)),
    ];
    all.into_iter().filter_map(|(name, value)| Some((format!("SLURM_{name}"), value?.to_string())))
}

#[cfg(test)]
mod tests;
