//! The accounting log of PBS Professional, OpenPBS and Torque. A record of the type `E` is a job that has ended.
//!
//! Source: "Accounting" in the reference guide of PBS Professional; "Accounting records" in Torque's manual.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use traces_model::error::{TraceError, quoted};
use traces_model::examiner::{Examiner, Tally};
use traces_model::finding::FindingKind;
use traces_tables::input::{InputFile, Text};
use traces_tables::mapped::units;
use traces_tables::rows::{Rows, Value, rounded};
use warnings::GpuColumn;

use crate::format::Format;
use crate::jobs::{self, Preset};

pub(super) const FORMAT: Format = Format::of_jobs(
    [
        "pbs",
        "pbs:[NODES,]JOBS",
        "a PBS or Torque accounting log: one file, or a folder of daily files",
    ],
    |it| it.start.lines().find(|it| !it.trim().is_empty()).and_then(record).is_some(),
    |reader| jobs::history(reader, &PRESET),
);

/// How the log is read.
pub const PRESET: Preset = Preset {
    columns: &[
        "submit=ctime",
        "eligible=etime",
        "partition=queue",
        "nodes=nodect",
        "ram=mem:B",
        "hosts=exec_host",
        "state=Exit_status",
    ],
    extra: &["run_time_if_suspended", "gpu_type"],
    adjust: |job, extra| {
        job.gpu_type = extra.text(1).map(Into::into);
        if let Some(seconds) = extra.number(0)? {
            job.duration = Some(rounded(seconds * 1e6).unsigned_abs());
            let rows = "jobs that seem to have been suspended, taken to run for their resources_used.walltime";
            extra.remark(FindingKind::ImputedValue, rows, job);
        }
        Ok(true)
    },
    rows: |file| Ok(Some(Box::new(Log::open(file)?))),
    gpus_in: GpuColumn::ResourceList,
    ..Preset::PLAIN
};

/// The columns that the records become. Amounts are for the whole job.
const COLUMNS: [&str; 17] = [
    "id",
    "user",
    "account",
    "queue",
    "ctime",
    "etime",
    "start",
    "end",
    "walltime",
    "Exit_status",
    "exec_host",
    "nodect",
    "ncpus",
    "ngpus",
    "mem",
    "run_time_if_suspended",
    "gpu_type",
];

const USED_WALLTIME: &str = "resources_used.walltime";

/// Most time between a job's start and end that is taken for its prologue and epilogue, in which it holds its nodes. Our guess.
const OVERHEAD_SECONDS_MAX: f64 = 120.0;

/// The keys of `Resource_List` that are read.
const RESOURCES: &str =
    "walltime nodes select nodect ncpus procs ngpus gpus gpu gpu_type gpu_model mem pmem";

/// Most unread keys that are kept for the report.
const UNREAD_COUNT_MAX: usize = 1000;

/// Splits a line into type, id and pairs, if it begins with a date such as `03/03/2025 08:00:00`.
fn record(line: &str) -> Option<[&str; 3]> {
    let [date, kind, id, pairs] = line.splitn(4, ';').collect::<Vec<_>>()[..] else { return None };
    let is_date = date.len() >= 19 && date.matches('/').count() == 2;
    let is_kind = kind.len() == 1 && kind.bytes().all(|it| it.is_ascii_alphabetic());
    (is_date
        && is_kind
        && (pairs.trim().is_empty() || pairs.contains([':', '=']) || !pairs.contains(';')))
    .then_some([kind, id, pairs])
}

/// Splits `KEY=VALUE …`. PBS quotes an account, and any value with blanks. Source: `server/accounting.c` of OpenPBS.
fn split_pairs(mut rest: &str) -> BTreeMap<&str, &str> {
    let mut pairs = BTreeMap::new();
    while let Some((before, after)) = rest.split_once('=') {
        let quoted = ['"', '\''].into_iter().find_map(|quote| {
            let (value, rest) = after.strip_prefix(quote)?.split_once(quote)?;
            rest.chars().next().is_none_or(char::is_whitespace).then_some((value, rest))
        });
        let value;
        (value, rest) =
            quoted.or_else(|| after.split_once(char::is_whitespace)).unwrap_or((after, ""));
        pairs.insert(before.rsplit(char::is_whitespace).next().unwrap_or(before), value);
    }
    pairs
}

/// Returns the seconds that a job ran, if it was suspended: PBS then stops its wall time, but not `end` minus `start`.
/// Source: `stop_walltime` in OpenPBS.
fn run_time_if_suspended(pairs: &BTreeMap<&str, &str>) -> Option<f64> {
    let seconds = |key| pairs.get(key)?.parse::<f64>().ok().filter(|&seconds| seconds > 0.0);
    let used = seconds(USED_WALLTIME)
        .or_else(|| Some(units::duration(pairs.get(USED_WALLTIME)?)? / 1e6))?;
    (used > 0.0 && seconds("end")? - seconds("start")? > used + OVERHEAD_SECONDS_MAX)
        .then_some(used)
}

/// Returns the GPU types that a job asks for, with bars between them. Sites define such a resource themselves, under these names.
fn gpu_types(pairs: &BTreeMap<&str, &str>) -> String {
    let chunks =
        pairs.get("Resource_List.select").into_iter().flat_map(|select| select.split([':', '+']));
    let of_job =
        pairs.iter().filter_map(|(key, value)| Some((key.strip_prefix("Resource_List.")?, *value)));
    let all = chunks.filter_map(|pair| pair.split_once('=')).chain(of_job);
    let types: BTreeSet<&str> = all
        .filter(|(key, _)| ["gpu_type", "gpu_model"].contains(key))
        .map(|(_, name)| name)
        .collect();
    Vec::from_iter(types).join("|")
}

/// Parses a size, whose units are powers of 1024 of bytes, or of words of eight bytes.
fn bytes(text: &str) -> Option<u64> {
    let text = text.to_ascii_lowercase();
    let (number, unit) =
        text.split_at(text.find(|it: char| !it.is_ascii_digit()).unwrap_or(text.len()));
    let (prefix, each) =
        unit.strip_suffix('w').map_or((unit.trim_end_matches('b'), 1), |it| (it, 8));
    let power = ["", "k", "m", "g", "t", "p"].iter().position(|it| *it == prefix)?;
    number.parse::<u64>().ok()?.checked_mul(each << (10 * power))
}

/// Counts the processors in an `exec_host` such as `a/0*4+b/0-3,7+c/1`.
fn slot_count(hosts: &str) -> Option<u64> {
    let slots = hosts.split('+').filter_map(|it| it.split_once('/')).flat_map(|it| it.1.split(','));
    let count = |slot: &str| match (slot.split_once('*'), slot.split_once('-')) {
        (Some((_, count)), _) => count.parse().ok(),
        (_, Some((first, last))) => {
            last.parse::<u32>().ok()?.checked_sub(first.parse().ok()?)?.checked_add(1)
        }
        _ => Some(1),
    };
    slots.map(|it| count(it).map(u64::from)).sum()
}

/// What a request such as `4:ppn=8:gpus=1+n7` or `2:ncpus=8:mem=8gb` adds up to.
#[derive(Default)]
struct Request {
    nodes: u64,
    cpus: u64,
    gpus: u64,
    bytes: u64,
    has_cpus: bool,
}

impl Request {
    fn parse(text: &str) -> Option<Self> {
        let mut all = Self::default();
        for chunk in text.split('#').next()?.split('+') {
            let count = chunk.split(':').next()?.parse::<u32>().map_or(1, u64::from);
            let mut each = [1, 0, 0];
            for (key, value) in chunk.split(':').filter_map(|it| it.split_once('=')) {
                match key {
                    "ppn" | "ncpus" => (each[0], all.has_cpus) = (value.parse().ok()?, true),
                    "gpus" | "gpu" | "ngpus" => each[1] = value.parse().ok()?,
                    "mem" => each[2] = bytes(value)?,
                    _ => {}
                }
            }
            for (sum, each) in [
                (&mut all.nodes, 1),
                (&mut all.cpus, each[0]),
                (&mut all.gpus, each[1]),
                (&mut all.bytes, each[2]),
            ] {
                *sum = sum.checked_add(count.checked_mul(each)?)?;
            }
        }
        Some(all)
    }
}

struct Log<'a> {
    file: &'a InputFile,
    text: Text<'a>,
    line_end: u8,
    next: usize,
    line: u64,
    names: Vec<String>,
    row: Vec<String>,
    unread: BTreeSet<String>,
    other_records: Tally,
    has_suspended_job: bool,
}

impl<'a> Log<'a> {
    fn open(file: &'a InputFile) -> Result<Self, TraceError> {
        let names = COLUMNS.map(str::to_owned).into();
        let (row, unread, other_records) = Default::default();
        let text = file.text()?;
        let line_end = if text.bytes.contains(&b'\n') { b'\n' } else { b'\r' };
        Ok(Self {
            file,
            text,
            line_end,
            next: 0,
            line: 0,
            names,
            row,
            unread,
            other_records,
            has_suspended_job: false,
        })
    }
}

/// Makes the row of a job. The error is the key whose value cannot be read.
fn row<'a>(id: &str, pairs: &BTreeMap<&'a str, &'a str>) -> Result<Vec<String>, (String, &'a str)> {
    let own = |key: &str| pairs.get(key).copied().unwrap_or_default().to_owned();
    let listed = |keys: &[&str]| {
        keys.iter().find_map(|key| pairs.get_key_value(&*format!("Resource_List.{key}")))
    };
    let read = |keys: &[&str], parse: fn(&str) -> Option<u64>| {
        listed(keys).map(|(key, value)| parse(value).ok_or(((*key).to_owned(), *value))).transpose()
    };
    let number = |text: &str| text.parse().ok();
    let request = listed(&["select", "nodes", "nodect"])
        .map(|(key, value)| Request::parse(value).ok_or(((*key).to_owned(), *value)))
        .transpose()?
        .unwrap_or_default();
    // Torque's `ncpus` is a default that a request for nodes overrides.
    let stated = read(&["ncpus", "procs"], number)?.filter(|_| !request.has_cpus);
    let given = pairs.get("exec_host").and_then(|it| slot_count(it)).filter(|_| !request.has_cpus);
    let cpus = stated.unwrap_or(request.cpus.max(given.unwrap_or(0))).max(1);
    let gpus = read(&["ngpus", "gpus", "gpu"], number)?.unwrap_or(request.gpus);
    let each = read(&["pmem"], bytes)?.map(|it| it.saturating_mul(cpus));
    let ram = read(&["mem"], bytes)?.or(each).unwrap_or(request.bytes);
    // Several chunks may share a node.
    let hosts = pairs.get("exec_host").into_iter().flat_map(|it| it.split('+'));
    let hosts = Vec::from_iter(BTreeSet::from_iter(hosts.filter_map(|it| it.split('/').next())));
    let nodes = if hosts.is_empty() { request.nodes.max(1) } else { hosts.len() as u64 };
    let state =
        if pairs.get("Exit_status").is_none_or(|it| *it == "0") { "finished" } else { "failed" };
    let walltime = listed(&["walltime"]).map_or("", |it| *it.1);
    let texts = [id.to_owned()].into_iter().chain(COLUMNS[1..8].iter().map(|key| own(key)));
    let texts = texts.chain([walltime.to_owned(), state.to_owned(), hosts.join(",")]);
    let run_time =
        run_time_if_suspended(pairs).map_or(String::new(), |seconds| seconds.to_string());
    Ok(texts
        .chain([nodes, cpus, gpus, ram].map(|it| it.to_string()))
        .chain([run_time, gpu_types(pairs)])
        .collect())
}

impl Rows for Log<'_> {
    fn names(&self) -> &[String] {
        &self.names
    }

    fn advance(&mut self) -> Option<Result<(), TraceError>> {
        loop {
            let rest = self.text.bytes.get(self.next..).unwrap_or_default();
            let end = memchr::memchr(self.line_end, rest);
            self.line += 1;
            let (file, line) = (self.file.label.to_string(), self.line);
            if let Some(problem) = self.text.broken_off.take_if(|_| end.is_none()) {
                self.next = usize::MAX;
                return Some(Err(TraceError::BrokenOff {
                    file,
                    line,
                    problem: format!("damaged, or ends early: {problem}").into(),
                }));
            }
            let bytes = (!rest.is_empty()).then_some(&rest[..end.unwrap_or(rest.len())])?;
            self.next += bytes.len() + 1;
            let text: Cow<'_, str> = String::from_utf8_lossy(bytes.trim_ascii());
            match record(&text) {
                None if text.is_empty() => {}
                None => {
                    let problem =
                        "this is no record of the form DATE;TYPE;ID;KEY=VALUE …".to_owned();
                    return Some(Err(TraceError::Row { file, line, problem: problem.into() }));
                }
                // The subjobs of an array have records of their own.
                Some([kind, id, _]) if kind != "E" || id.contains("[]") => {
                    self.other_records.add(line, || format!("{kind} of {id}"))
                }
                Some([_, id, pairs]) => {
                    let pairs = split_pairs(pairs);
                    for key in pairs
                        .keys()
                        .filter(|key| !COLUMNS.contains(key) && !self.unread.contains(**key))
                        .collect::<Vec<_>>()
                    {
                        let is_read = key
                            .strip_prefix("Resource_List.")
                            .is_some_and(|key| RESOURCES.split(' ').any(|it| it == key));
                        if !is_read && self.unread.len() < UNREAD_COUNT_MAX {
                            self.unread.insert((*key).to_owned());
                        }
                    }
                    self.has_suspended_job |= run_time_if_suspended(&pairs).is_some();
                    let wrong = |(field, value)| TraceError::Field {
                        file,
                        line,
                        field,
                        problem: format!("{} is not as PBS writes it", quoted(value)).into(),
                    };
                    return Some(row(id, &pairs).map(|row| self.row = row).map_err(wrong));
                }
            }
        }
    }

    fn get(&self, column: usize) -> Value<'_> {
        Some(&*self.row[column]).filter(|it| !it.is_empty()).map_or(Value::Missing, Value::Text)
    }

    fn line(&self) -> u64 {
        self.line.max(1)
    }

    fn report(&mut self, examiner: &mut Examiner) {
        self.unread.retain(|key| key != USED_WALLTIME || !self.has_suspended_job);
        examiner.tell_unread(&self.file.label, self.unread.iter().map(String::as_str));
        let note = "records that are not the end of a job, left out, and with them jobs that had not ended";
        examiner.remark_all(
            FindingKind::PartOfRun,
            note,
            &self.file.label,
            std::mem::take(&mut self.other_records),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_line_end_divides_records() {
        for end in ["\n", "\r\n", "\r"] {
            let record = |id| format!("01/01/2024 01:00:00;E;{id};ctime=5 start=5 end=9{end}");
            let log = record(1) + &record(2);
            let history = crate::testing::history_of(
                "pbs:DIR/l --cluster infer",
                &[("l", &log)],
                crate::testing::STRICT,
            );
            assert_eq!(history.unwrap().lives.len(), 2, "{end:?}");
        }
    }

    #[test]
    fn quoted_values_suspensions_and_gpu_types_are_read() {
        let pairs = split_pairs(
            "account=\"lab one\" start=100 end=7900 resources_used.walltime=00:10:00 Resource_List.select=1:gpu_type=a100",
        );
        assert_eq!(
            (pairs["account"], run_time_if_suspended(&pairs), &*gpu_types(&pairs)),
            ("lab one", Some(600.0), "a100")
        );
        assert_eq!(
            run_time_if_suspended(&split_pairs(
                "start=100 end=730 resources_used.walltime=00:10:00"
            )),
            None
        );
    }

    #[test]
    fn slots_are_counted_in_every_notation() {
        assert_eq!(slot_count("a/0*4+b/0-3,7+c/1"), Some(10));
        assert_eq!(slot_count("a/3-1"), None);
    }
}
