//! Alibaba's GPU cluster of 2023 ("openb"): the nodes and pods of a Kubernetes cluster.
//!
//! In: a node list and a pod list, csv with a header, gzip or plain. Out: a machine for each node,
//! and a job of one task for each pod. All tasks are pending: times and phases are not used, since
//! the lists are made to be packed at once. [`history()`] reads these too, for replays.
//!
//! Traps:
//!
//! - The `multigpu` lists have only five columns, and so neither a QoS class nor a GPU type.
//! - Lists made for the authors' simulator may lack the memory.
//! - A `gpu_spec` may name a type twice.
//! - A few pods ask for no memory; their zero is stated, not missing.
//!
//! Source: `alibaba/clusterdata`, `cluster-trace-gpu-v2023/README.md`; Weng et al., "Beware of
//! Fragmentation", USENIX ATC '23.

mod gpu;
mod history;

use std::collections::{BTreeSet, HashSet};

use cell::{
    Attributes, Bytes, Capacity, Cell, Job, JobKind, Machine, MilliCpu, Priority, Resources, Task,
    Unstated, UserId,
};

use self::gpu::Models;
pub(crate) use self::history::history;
use crate::source::Lists;
use traces_model::error::{TraceError, quoted};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_tables::input::{InputFile, InputHash};
use traces_tables::table::{Header, Row, Table};
use warnings::Note;

use crate::format::Reader;
use crate::machines::cluster::of_cluster;
use crate::other_traces;

/// Attribute that contains the type of a machine's GPUs.
const GPU_MODEL: &str = "gpu_model";

/// Owner of all pods, since the trace names no users.
const USER: &str = "openb";

const MIB: u64 = 1 << 20;

/// Amounts from this one on are refused: the scheduler's scores are exact up to 53 bits.
const AMOUNT_END: u64 = 1 << 53;

/// Columns of a node list. The last one is optional; without it no node has a GPU type.
const NODE_COLUMNS: &[&str] = &["sn", "cpu_milli", "gpu", "memory_mib", "model"];
const NODE_COLUMNS_REQUIRED: usize = 4;
const NODE_MEMORY: usize = 3;
const NODE_MODEL: usize = 4;

/// Columns of a pod list that say what a pod asks for. The last three are optional.
const POD_COLUMNS: &[&str] = history::POD_COLUMNS.split_at(7).0;
const POD_COLUMNS_REQUIRED: usize = 4;
const POD_GPU_MILLI: usize = 3;
const POD_MEMORY: usize = 4;
const POD_GPU_SPEC: usize = 5;
const POD_QOS: usize = 6;

/// Columns that have the same index in both lists.
const NAME: usize = 0;
const CPU: usize = 1;
const GPU_COUNT: usize = 2;

/// A finding in a row, with its description.
type Oddity = (FindingKind, &'static str);

/// Reads something of a row, and adds whatever is odd about it.
type RowReader<T> = dyn Fn(&Row<'_>, &mut Vec<Oddity>) -> Result<T, TraceError>;

impl Lists {
    /// Returns the files of both lists.
    fn read(&self, hash: &mut InputHash) -> Result<(InputFile, InputFile), TraceError> {
        let nodes = InputFile::read(&self.nodes)?;
        let pods = InputFile::read(&self.pods)?;
        for file in [&nodes, &pods] {
            hash.add(file.name(), file);
        }
        Ok((nodes, pods))
    }
}

/// Returns the machines of `--cluster`, which replace those of the node list. A machine's type is the model of its GPUs.
pub(crate) fn cluster(reader: &mut Reader<'_>) -> Result<Option<Vec<Machine>>, TraceError> {
    if reader.source.reading.cluster.is_empty() {
        return Ok(None);
    }
    let mut machines = of_cluster(reader)?;
    for machine in
        machines.iter_mut().flatten().filter(|machine| !machine.machine_type().is_empty())
    {
        machine.attributes.insert(GPU_MODEL.to_owned(), machine.machine_type().to_owned());
    }
    reader.examiner.tell_of_option("cluster", Note::ReplacedNodes);
    Ok(machines)
}

/// Reads a node list and a pod list.
pub(crate) fn read(
    lists: &Lists,
    examiner: &mut Examiner,
    hash: &mut InputHash,
) -> Result<Cell, TraceError> {
    let (nodes, pods) = lists.read(hash)?;
    let mut cell = Cell { users: vec![USER.to_owned()].into(), ..Cell::default() };
    let mut models = Models::default();
    cell.machines = read_nodes(&nodes, &mut models, examiner)?.into();
    let pods = read_pods(open_pods(&pods, POD_COLUMNS)?, &models, examiner, &|_, _| Ok(()))?;
    cell.jobs = pods.into_iter().map(|(job, ())| job).collect::<Vec<_>>().into();
    Ok(cell)
}

fn read_nodes(
    file: &InputFile,
    models: &mut Models,
    examiner: &mut Examiner,
) -> Result<Vec<Machine>, TraceError> {
    let table = Table::open(file, Header::FirstLine, NODE_COLUMNS, NODE_COLUMNS_REQUIRED);
    let mut table = table.map_err(|error| {
        if Table::open(file, Header::FirstLine, POD_COLUMNS, POD_COLUMNS_REQUIRED).is_ok() {
            let problem = "this is a pod list: write `openb:NODES,PODS`".to_owned();
            return TraceError::Unreadable {
                file: file.label.to_string(),
                problem: problem.into(),
            };
        }
        other_traces::named(file, error)
    })?;
    note_absent(&table, &[(NODE_MODEL, "no node has a GPU type")], examiner);
    examiner.open(&file.label);
    let mut machines = Vec::new();
    let mut names = HashSet::new();
    while let Some(row) = table.next_row() {
        let mut oddities = Vec::new();
        let node = row.and_then(|row| {
            let place = row.place().clone();
            read_node(&row, &mut names, models, &mut oddities).map(|machine| (machine, place))
        });
        let Some((machine, place)) = examiner.admit(node)? else { continue };
        for (kind, problem) in oddities {
            examiner.note(kind, &place, || format!("node {}: {problem}", machine.name));
        }
        machines.push(machine);
    }
    table.report(examiner);
    Ok(machines)
}

fn open_pods<'a>(
    file: &'a InputFile,
    columns: &'static [&'static str],
) -> Result<Table<'a>, TraceError> {
    let table = Table::open(file, Header::FirstLine, columns, POD_COLUMNS_REQUIRED);
    table.map_err(|error| other_traces::named(file, error))
}

/// Reads the pods, each with what `also` reads of its row.
fn read_pods<T>(
    mut table: Table<'_>,
    models: &Models,
    examiner: &mut Examiner,
    also: &RowReader<T>,
) -> Result<Vec<(Job, T)>, TraceError> {
    let mut absences = vec![(POD_MEMORY, "no pod asks for memory")];
    // A list that lacks `qos` too is one of Alibaba's own lists of five columns, where this is
    // normal.
    if table.has(POD_QOS) {
        absences.push((POD_GPU_SPEC, "no pod asks for a GPU type"));
    }
    note_absent(&table, &absences, examiner);
    examiner.open(&table.last_place().file);
    let mut jobs = Vec::new();
    let mut names = HashSet::new();
    while let Some(row) = table.next_row() {
        let mut oddities = Vec::new();
        let pod = row.and_then(|row| {
            let place = row.place().clone();
            // First, because only a complete pod takes its name.
            let also = also(&row, &mut oddities)?;
            read_pod(&row, &mut names, models, &mut oddities).map(|job| (job, also, place))
        });
        let Some((job, also, place)) = examiner.admit(pod)? else { continue };
        for (kind, problem) in oddities {
            examiner.note(kind, &place, || format!("pod {}: {problem}", job.name));
        }
        jobs.push((job, also));
    }
    table.report(examiner);
    Ok(jobs)
}

/// Reports missing optional columns, with what follows from each.
fn note_absent(table: &Table<'_>, absences: &[(usize, &str)], examiner: &mut Examiner) {
    for (column, consequence) in absences {
        if !table.has(*column) {
            let name = table.name(*column);
            examiner.note(FindingKind::MissingColumn, &table.last_place(), || {
                format!("no `{name}`: {consequence}")
            });
        }
    }
}

fn read_node(
    row: &Row<'_>,
    names: &mut HashSet<String>,
    models: &mut Models,
    oddities: &mut Vec<Oddity>,
) -> Result<Machine, TraceError> {
    let gpu_count = gpu::read_count(row, GPU_COUNT, oddities)?;
    let model = row.optional(NODE_MODEL)?;
    let (cpu, ram) = (read_cpu(row, oddities)?, read_memory(row, NODE_MEMORY)?);
    let name = read_name(row, names, oddities)?;
    let model = model.map(|model| (GPU_MODEL.to_owned(), models.add(model)));
    Ok(Machine {
        name,
        capacity: Capacity { cpu, ram, disk: None, gpu_count },
        attributes: model.into_iter().collect::<Attributes>(),
        ..Machine::default()
    })
}

/// Reads a pod, and adds whatever is odd about it to `oddities`.
fn read_pod(
    row: &Row<'_>,
    names: &mut HashSet<String>,
    models: &Models,
    oddities: &mut Vec<Oddity>,
) -> Result<Job, TraceError> {
    let cpu = read_cpu(row, oddities)?;
    let has_memory = row.has(POD_MEMORY);
    let ram = if has_memory { read_memory(row, POD_MEMORY)? } else { Bytes::default() };
    let gpu = gpu::read_request(row, oddities)?;
    let constraint = gpu::read_spec(row, gpu, models, oddities)?;
    let priority = read_priority(row, oddities)?;
    let unstated = Unstated { cpu: false, ram: !has_memory };
    let limit = Resources { cpu, ram, gpu, unstated, ..Resources::default() };
    Ok(Job {
        name: read_name(row, names, oddities)?,
        kind: JobKind::Job,
        user: UserId(0),
        priority,
        constraints: constraint.into_iter().collect(),
        different_machines: false,
        spread: Vec::new(),
        packages: BTreeSet::new(),
        ports: Vec::new(),
        alloc_set: None,
        tied_to_machines: false,
        max_disrupted: None,
        service: None,
        tasks: vec![Task::new(0, limit)].into(),
    })
}

/// Reads a name, which no earlier row may have. Must be the last field read of a row, so that a
/// wrong row does not take a name.
fn read_name(
    row: &Row<'_>,
    names: &mut HashSet<String>,
    oddities: &mut Vec<Oddity>,
) -> Result<String, TraceError> {
    let name = row.name(NAME)?;
    if name.contains(|c: char| c.is_whitespace() || c.is_control() || c == '/') {
        return Err(row.error(NAME, format!("{} has white space or a `/` in it", quoted(name))));
    }
    if !names.insert(name.to_owned()) {
        return Err(row.error(NAME, format!("{} is there twice", quoted(name))));
    }
    if ["total", "totals", "sum"].iter().any(|total| total.eq_ignore_ascii_case(name)) {
        let problem = "if this is the sum of the rows above, leave it out";
        oddities.push((FindingKind::UnlikelyAmount, problem));
    }
    Ok(name.to_owned())
}

fn read_cpu(row: &Row<'_>, oddities: &mut Vec<Oddity>) -> Result<MilliCpu, TraceError> {
    let cpu = read_scaled(row, CPU, 1)?;
    // `12.000` is ambiguous: some programs write three decimals, and some people put a point
    // between thousands.
    let is_grouped = |text: &str| text.strip_suffix(".000").is_some_and(|text| text.len() <= 3);
    if cpu > 0 && row.number(CPU)?.is_some_and(|text| is_grouped(&text)) {
        let problem = "cpu_milli has three decimals: 12.000 is 12; write 12000 if you mean that";
        oddities.push((FindingKind::UnlikelyAmount, problem));
    }
    Ok(MilliCpu(cpu))
}

fn read_memory(row: &Row<'_>, column: usize) -> Result<Bytes, TraceError> {
    read_scaled(row, column, MIB).map(Bytes)
}

fn read_scaled(row: &Row<'_>, column: usize, unit: u64) -> Result<u64, TraceError> {
    let number = read_amount(row, column)?;
    number
        .checked_mul(unit)
        .filter(|amount| *amount < AMOUNT_END)
        .ok_or_else(|| row.error(column, format!("{number} is too large")))
}

/// Reads a whole number. The error tells missing, negative and fractional values apart.
fn read_amount(row: &Row<'_>, column: usize) -> Result<u64, TraceError> {
    let text = row.number(column)?.ok_or_else(|| row.error(column, "is empty"))?;
    if let Some(number) = row.whole(&text) {
        return Ok(number);
    }
    let problem = match cell::quantity::decimal(&text) {
        Ok(number) => match u64::try_from(number) {
            Ok(whole) if number.is_integer() => return Ok(whole),
            _ => "not an integer that fits here",
        },
        Err(_) if text.starts_with('-') => "negative",
        Err(_) => "not a finite number",
    };
    Err(row.error(column, format!("{} is {problem}", quoted(&text))))
}

/// Derives the priority from the QoS class: latency-sensitive (`LS`) and guaranteed pods are
/// production, burstable ones mid, best-effort (`BE`) ones batch. In a list without QoS classes all
/// pods count as `LS`, the most frequent class.
fn read_priority(row: &Row<'_>, oddities: &mut Vec<Oddity>) -> Result<Priority, TraceError> {
    const PRIORITIES: [(&str, u16); 5] =
        [("LS", 200), ("Guaranteed", 200), ("Burstable", 116), ("BE", 100), ("BestEffort", 100)];
    let value = if row.has(POD_QOS) {
        row.parsed(POD_QOS, "LS, Guaranteed, Burstable or BE", |text| {
            let class = PRIORITIES.iter().find(|(class, _)| class.eq_ignore_ascii_case(text));
            class.map(|(_, priority)| *priority)
        })?
    } else {
        oddities.push((FindingKind::ImputedValue, "the list has no qos: taken as LS"));
        200
    };
    Ok(Priority::new(value).expect("each of them is at most 200"))
}
