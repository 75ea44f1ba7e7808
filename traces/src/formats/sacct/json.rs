//! The output of `sacct --json`, as the columns of `sacct --parsable2`. In errors, the line is the number of the job.
//!
//! Source: the `job` object of slurmdbd in Slurm's REST API. From 23.02 on, many numbers are objects with `set`, `infinite`
//! and `number`, and from 23.11 on the state is a list.

use serde::Deserialize;
use serde_json::Value;
use traces_model::error::{TraceError, quoted};
use traces_tables::input::InputFile;
use traces_tables::records::{Converted, ConvertedRow, parse_json};
use traces_tables::rows::Rows;

/// Slurm's `NO_VAL`. It and the next number, `INFINITE`, stand for no value.
const NO_VALUE: u64 = 0xffff_fffe;

#[derive(Deserialize)]
struct Document {
    jobs: Vec<Job>,
    #[serde(default)]
    errors: Vec<Value>,
}

/// The parts of a job that are read. Its steps, which are most of the file, are not kept.
#[derive(Deserialize)]
struct Job {
    job_id: Value,
    time: Value,
    tres: Value,
    #[serde(default)]
    het: Value,
    #[serde(default)]
    state: Value,
    #[serde(default)]
    association: Value,
    user: Option<String>,
    account: Option<String>,
    partition: Option<String>,
    constraints: Option<String>,
    nodes: Option<String>,
}

/// A column with the function that gives its value.
type Column = (&'static str, fn(&Job) -> Option<String>);

const COLUMNS: [Column; 15] = [
    ("JobID", |job| match positive(&job.het["job_id"]) {
        Some(leader) => Some(format!("{leader}+{}", number(&job.het["job_offset"])?)),
        None => number(&job.job_id),
    }),
    ("User", |job| {
        job.user.clone().or_else(|| job.association["user"].as_str().map(str::to_owned))
    }),
    ("Account", |job| job.account.clone()),
    ("Partition", |job| job.partition.clone()),
    ("Constraints", |job| job.constraints.clone()),
    ("NodeList", |job| job.nodes.clone()),
    ("Submit", |job| positive(&job.time["submission"])),
    ("Eligible", |job| positive(&job.time["eligible"])),
    ("Start", |job| positive(&job.time["start"])),
    ("End", |job| positive(&job.time["end"])),
    ("ElapsedRaw", |job| number(&job.time["elapsed"])),
    ("TimelimitRaw", |job| positive(&job.time["limit"])),
    ("State", |job| {
        job.state["current"].as_str().or(job.state["current"][0].as_str()).map(str::to_owned)
    }),
    ("ReqTRES", |job| resources(&job.tres["requested"])),
    ("AllocTRES", |job| resources(&job.tres["allocated"])),
];

/// Returns a number as text; `None` if it is not set. Anything else is passed on, so that the reader of the column refuses it.
fn number(value: &Value) -> Option<String> {
    let is_unset = value["set"] == false || value["infinite"] == true;
    let value = value.get("number").unwrap_or(value);
    let is_none =
        is_unset || value.is_null() || matches!(value.as_u64(), Some(NO_VALUE..=0xffff_ffff));
    (!is_none).then(|| {
        value
            .as_str()
            .map_or_else(|| value.to_string().trim_end_matches(".0").to_owned(), str::to_owned)
    })
}

fn positive(value: &Value) -> Option<String> {
    number(value).filter(|text| text != "0")
}

/// Writes a list of resources as in `cpu=4,mem=1024,gres/gpu=1`.
fn resources(list: &Value) -> Option<String> {
    let items = list.as_array()?.iter().filter_map(|item| {
        let (kind, count) = (item["type"].as_str()?, number(&item["count"])?);
        Some(match item["name"].as_str().unwrap_or_default() {
            "" => format!("{kind}={count}"),
            name => format!("{kind}/{name}={count}"),
        })
    });
    Some(items.collect::<Vec<_>>().join(","))
}

/// Whether a text begins like the output of `sacct --json`.
pub(super) fn is_one(text: &str) -> bool {
    text.trim_start().starts_with('{')
        && text.contains("\"jobs\"")
        && ["\"allocation_nodes\"", "\"submission\"", "\"Slurm\""]
            .iter()
            .any(|key| text.contains(key))
        && !text.contains("\"JobID\"")
}

pub(super) fn open(file: &InputFile) -> Result<Box<dyn Rows>, TraceError> {
    let Document { jobs, errors } = parse_json(file)?;
    if let Some(error) = errors.first() {
        let problem = format!(
            "sacct reported an error, so jobs may be missing: {}; empty the list `errors` to read the rest",
            quoted(&error.to_string())
        );
        return Err(TraceError::Unreadable {
            file: file.label.to_string(),
            problem: problem.into(),
        });
    }
    let row = |(line, job): (u64, Job)| {
        Ok(ConvertedRow {
            line,
            fields: COLUMNS.iter().map(|(_, value)| value(&job).unwrap_or_default()).collect(),
        })
    };
    Ok(Converted::boxed(&COLUMNS.map(|(name, _)| name), (1..).zip(jobs).map(row).collect()))
}
