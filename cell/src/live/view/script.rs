//! The array ids and the output files of a job's tasks, as users know them from their batch scripts.

use crate::spec::run::PATH_BYTES_MAX;
use crate::spec::script::{ScriptOn, ScriptSpec};
use crate::spec::{JOB_TASK_COUNT_MAX, JobSpec};

/// Variable with the comma-separated ids of a job array that has no common step.
pub const ARRAY_IDS_VARIABLE: &str = "BORG_ARRAY_IDS";

/// The array id that Slurm puts into the file names of a job that is no array.
pub const NO_ARRAY_ID: u32 = u32::MAX - 1;

/// The first of the job numbers for tasks that were added to an array by scaling. No cell counts that far.
const ADDED_TASK_NUMBERS: u64 = 1_000_000_000_000_000;

/// Returns the `SLURM_JOB_ID` of a task. The tasks of an array have the numbers that follow their job's.
pub(in crate::live) fn job_number(job: u64, script: &ScriptSpec, index: u32) -> u64 {
    match script.array_size {
        None => job,
        Some(size) if index < size => job.saturating_add(1 + u64::from(index)),
        Some(_) => job
            .saturating_mul(JOB_TASK_COUNT_MAX.into())
            .saturating_add(ADDED_TASK_NUMBERS + u64::from(index)),
    }
}

/// Replaces the placeholders in a Slurm file name, such as `%j` or `%3a`. A placeholder stays if `value_of` has no value for
/// its letter. Source: "filename pattern" in sbatch(1).
pub fn fill_file_pattern(
    pattern: &str,
    mut value_of: impl FnMut(char) -> Option<String>,
) -> String {
    let (mut name, mut rest) = (String::new(), pattern);
    while let Some((before, after)) = rest.split_once('%') {
        name.push_str(before);
        let (digits, after_digits) =
            after.split_at(after.find(|c: char| !c.is_ascii_digit()).unwrap_or(after.len()));
        let mut letters = after_digits.chars();
        let letter = letters.next();
        rest = letters.as_str();
        let is_text = matches!(letter, Some('%' | 'N' | 'u' | 'x'));
        let width = if is_text { 0 } else { digits.parse().unwrap_or(0).min(10) };
        match letter.and_then(&mut value_of) {
            Some(value) => name.push_str(&format!("{value:0>width$}")),
            None => name.extend(["%", &after[..after.len() - rest.len()]]),
        }
    }
    name + rest
}

/// Returns the name of an output file of a script.
pub(in crate::live) fn script_file(
    pattern: &str,
    spec: &JobSpec,
    script: &ScriptSpec,
    names: RunNames<'_>,
) -> String {
    let is_array = script.array_size.is_some();
    let is_on_each_node = spec.run.gang && script.runs_on == ScriptOn::Each;
    let node = if is_on_each_node { names.index } else { Some(0) };
    let array_id = if is_array {
        names.index.and_then(|index| ArrayIds::of(spec).get(index))
    } else {
        Some(NO_ARRAY_ID)
    };
    let first_rank = |node: u32| {
        let node_count = spec.count.max(1);
        node.saturating_mul(script.process_count / node_count)
            .saturating_add(node.min(script.process_count % node_count))
    };
    let name = fill_file_pattern(pattern, |letter| match letter {
        '%' => Some("%".to_owned()),
        'j' | 'J' if is_array => Some(job_number(names.job, script, names.index?).to_string()),
        'j' | 'J' | 'A' => Some(names.job.to_string()),
        'a' => Some(array_id?.to_string()),
        'n' => Some(node?.to_string()),
        't' => Some(first_rank(node?).to_string()),
        'N' if !spec.run.gang || node == names.index => names.machine.map(str::to_owned),
        _ => None,
    });
    // The rest of a longer name does not matter, because no file can have that name.
    name.chars().take(PATH_BYTES_MAX + 1).collect()
}

fn variable<'a>(spec: &'a JobSpec, name: &str) -> Option<&'a String> {
    spec.container.as_ref()?.env.get(name)
}

/// The ids of a Slurm job array.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ArrayIds {
    /// Ids at equal distances.
    Range {
        /// The id of task 0.
        first: u32,
        /// The distance between two ids.
        step: u32,
    },
    /// Any other ids, by the index of their tasks. The list is empty for a job that is no array.
    List(Vec<u32>),
}

impl ArrayIds {
    /// Reads the ids from a job's environment.
    #[must_use]
    pub fn of(spec: &JobSpec) -> Self {
        let number = |name| variable(spec, name)?.parse().ok();
        if let Some((first, step)) =
            number("SLURM_ARRAY_TASK_MIN").zip(number("SLURM_ARRAY_TASK_STEP"))
        {
            return Self::Range { first, step };
        }
        let ids = variable(spec, ARRAY_IDS_VARIABLE).into_iter().flat_map(|list| list.split(','));
        Self::List(ids.map_while(|id| id.parse().ok()).collect())
    }

    /// Returns the id of the task with this index.
    #[must_use]
    pub fn get(&self, index: u32) -> Option<u32> {
        match self {
            Self::Range { first, step } => step.checked_mul(index)?.checked_add(*first),
            Self::List(ids) => ids.get(index as usize).copied(),
        }
    }
}

/// What is known about the run whose files are to be named.
#[derive(Clone, Copy, Debug)]
pub struct RunNames<'a> {
    /// The number of the job.
    pub job: u64,
    /// The index of the task; `None` for all tasks of the job.
    pub index: Option<u32>,
    /// The name of the machine.
    pub machine: Option<&'a str>,
}

/// The files to which a task writes instead of its log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutputFiles {
    output: Option<String>,
    errors: Option<String>,
}

impl OutputFiles {
    /// Works out the paths. A variable whose value is not known here stays in its path.
    #[must_use]
    pub fn of(spec: &JobSpec, names: RunNames<'_>) -> Self {
        let run = spec.run.extended();
        let value_of = |name: &str| match name {
            "BORG_JOB" => Some(spec.name.clone()),
            "BORG_JOB_ID" => Some(names.job.to_string()),
            "BORG_MACHINE" => names.machine.map(str::to_owned),
            "BORG_INDEX" => names.index.map(|index| index.to_string()),
            _ => None,
        };
        let directory = std::path::Path::new(run.working_directory.as_deref().unwrap_or("/tmp"));
        if let Some(script) = &run.script {
            let path = |pattern: &String| {
                directory
                    .join(script_file(pattern, spec, script, names))
                    .to_string_lossy()
                    .into_owned()
            };
            // These two are the task's log.
            let is_file = |path: &String| path != "/dev/stdout" && path != "/dev/stderr";
            return Self {
                output: Some(path(&script.output)).filter(is_file),
                errors: script.error_output.as_ref().map(path).filter(is_file),
            };
        }
        let path = |pattern: &String| filled(&directory.join(pattern).to_string_lossy(), value_of);
        Self { output: run.output.as_ref().map(path), errors: run.error_output.as_ref().map(path) }
    }

    /// Names the files for people, such as `writes its output to /home/ann/slurm-7.out`; `None` if there are none.
    #[must_use]
    pub fn text(&self) -> Option<String> {
        match (&self.output, &self.errors) {
            (Some(output), Some(errors)) => {
                Some(format!("writes its output to {output} and its errors to {errors}"))
            }
            (Some(output), None) => Some(format!("writes its output to {output}")),
            (None, Some(errors)) => Some(format!("writes its errors to {errors}")),
            (None, None) => None,
        }
    }
}

/// Replaces each `${NAME}`  whose value is known.
fn filled(pattern: &str, value_of: impl Fn(&str) -> Option<String>) -> String {
    let mut parts = pattern.split("${");
    let mut path = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let replaced = part.split_once('}').and_then(|(name, rest)| Some(value_of(name)? + rest));
        path.push_str(&replaced.unwrap_or_else(|| format!("${{{part}")));
    }
    path
}
