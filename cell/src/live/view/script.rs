//! The array ids and the output files of a job's tasks, as users know them from their batch scripts.

use crate::spec::JobSpec;

/// Variable with the comma-separated ids of a job array that has no common step.
pub const ARRAY_IDS_VARIABLE: &str = "BORG_ARRAY_IDS";

/// Variable with the name of the output file of a script that opens this file itself. The name may contain `${NAME}`, or
/// `${NAME:DIGITS}` for a number that is padded with zeros.
pub const SCRIPT_OUTPUT_VARIABLE: &str = "BORG_SCRIPT_OUTPUT";

/// Variable with the name of a script's error file, in the form of [`SCRIPT_OUTPUT_VARIABLE`].
pub const SCRIPT_ERROR_VARIABLE: &str = "BORG_SCRIPT_ERROR";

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
        let array_id = names.index.and_then(|index| ArrayIds::of(spec).get(index));
        let value_of = |name: &str| match name {
            "BORG_JOB" => Some(spec.name.clone()),
            "BORG_JOB_ID" => Some(names.job.to_string()),
            "BORG_MACHINE" => names.machine.map(str::to_owned),
            "SLURM_ARRAY_TASK_ID" => array_id.map(|id| id.to_string()),
            "SLURM_NODEID" if array_id.is_some() => Some("0".to_owned()),
            "BORG_INDEX" | "SLURM_NODEID" => names.index.map(|index| index.to_string()),
            _ => None,
        };
        let directory = std::path::Path::new(run.working_directory.as_deref().unwrap_or("/tmp"));
        let path = |field: &Option<String>, script_variable| {
            let pattern =
                directory.join(field.as_ref().or_else(|| variable(spec, script_variable))?);
            Some(filled(&pattern.to_string_lossy(), value_of))
        };
        Self {
            output: path(&run.output, SCRIPT_OUTPUT_VARIABLE),
            errors: path(&run.error_output, SCRIPT_ERROR_VARIABLE),
        }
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

/// Replaces each `${NAME}` and `${NAME:DIGITS}` whose value is known.
fn filled(pattern: &str, value_of: impl Fn(&str) -> Option<String>) -> String {
    let mut parts = pattern.split("${");
    let mut path = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let replaced = part.split_once('}').and_then(|(variable, rest)| {
            let (name, digits) = variable.split_once(':').unwrap_or((variable, "0"));
            let width = usize::from(digits.parse::<u8>().ok()?);
            Some(format!("{:0>width$}{rest}", value_of(name)?))
        });
        path.push_str(&replaced.unwrap_or_else(|| format!("${{{part}")));
    }
    path
}
