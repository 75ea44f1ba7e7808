//! Alibaba's trace of 2018: batch tasks with their dependencies, and the containers of services.
//!
//! Each batch task is a job `JOB/TASK` with a task for each instance. Memory is in hundredths of a machine, which is
//! taken to have 128 GiB.
//!
//! Source: `schema.txt` of `cluster-trace-v2018` in `alibaba/clusterdata`.

use std::collections::BTreeSet;
use std::path::Path;

use cell::{Band, Bytes, Capacity, Machine, MilliCpu};
use traces_model::error::TraceError;
use traces_model::history::History;
use traces_model::submissions::Run;
use traces_tables::input::find_table;
use traces_tables::records::Records;
use traces_tables::rows::{Layout, plain, rounded};
use warnings::Problem;

use crate::format::{Format, Parents, Reader};
use crate::jobs::rows::{JobRows, RowIndex};
use crate::jobs::{self, Extra, JobRow, Jobs, Preset};
use crate::machines;
use crate::machines::cluster::of_cluster;

pub(super) const FORMAT: Format = Format {
    takes_columns: false,
    ..Format::of_jobs(
        [
            "alibaba-2018",
            "alibaba-2018:DIR",
            "Alibaba's 2018 trace: batch_task.csv, and optionally container_meta.csv and machine_meta.csv",
        ],
        |it| it.has_entry("batch_task") && !it.has_entry("server_event"),
        history,
    )
};

/// How the table of batch tasks is read.
pub const BATCH: Preset = Preset {
    columns: &[
        "id=task_name",
        "tasks=-",
        "start=-",
        "end=-",
        "submit=start_time",
        "cpu=plan_cpu:percent",
    ],
    without_header: &[
        "task_name",
        "instance_num",
        "job_name",
        "task_type",
        "status",
        "start_time",
        "end_time",
        "plan_cpu",
        "plan_mem",
    ],
    extra: &["job_name", "instance_num", "end_time", "plan_mem", "status"],
    adjust: batch_task,
    needs_times: false,
    spans: false,
    band: Band::Batch,
    ..Preset::PLAIN
};

pub(crate) const CONTAINERS: Preset = Preset {
    columns: &[
        "id=container_id",
        "submit=time_stamp",
        "service=app_du",
        "user=app_du",
        "cpu=cpu_request:percent",
    ],
    without_header: &[
        "container_id",
        "machine_id",
        "time_stamp",
        "app_du",
        "status",
        "cpu_request",
        "cpu_limit",
        "mem_size",
    ],
    extra: &["mem_size"],
    adjust: |container, extra| {
        (container.ram, container.otherwise) = (extra.number(0)?.and_then(bytes), Run::Endless);
        Ok(true)
    },
    band: Band::Production,
    ..BATCH
};

/// The trace writes -1 and 101 for what it does not know.
fn bytes(hundredths: f64) -> Option<u64> {
    let bytes = rounded(hundredths / 100.0 * (128_u64 << 30) as f64).unsigned_abs();
    (0.0..=100.0).contains(&hundredths).then_some(bytes)
}

fn batch_task(task: &mut JobRow, extra: &mut Extra<'_>) -> Result<bool, TraceError> {
    let job = extra.text(0).unwrap_or_default();
    // `J4_2_3` is task 4 of its job, and follows tasks 2 and 3.
    let mut numbers = task.name.get(1..).unwrap_or_default().split('_');
    let is_number = |it: &&str| it.parse::<u32>().is_ok();
    let own = numbers.next().filter(is_number);
    task.after = numbers
        .filter(|it| own.is_some() && is_number(it))
        .map(|it| format!("{job}/{it}"))
        .collect();
    task.name = format!("{job}/{}", own.unwrap_or(&task.name));
    let count =
        extra.number(1)?.and_then(|it| u32::try_from(rounded(it)).ok()).filter(|&it| it > 0);
    let end = extra
        .number(2)?
        .filter(|it| (0.0..1e9).contains(it))
        .map(|it| rounded(it * 1e6).unsigned_abs());
    task.ram = extra.number(3)?.and_then(bytes);
    let is_timed = task.submit > Some(0) && end >= task.submit;
    let has_ended = extra.text(4).is_some_and(|it| it == "Terminated");
    let Some(count) = count.filter(|_| task.milli_cpu.is_some() && is_timed && has_ended) else {
        return Ok(extra.leave_out(
            "batch tasks that did not terminate, or lack a request or times, left out",
            task,
        ));
    };
    (task.tasks, task.start, task.end) = (count, task.submit, end);
    Ok(true)
}

/// Takes the time in which a task waited for those before it off its run time.
fn subtract_waits(tasks: &mut JobRows) {
    let mut ends_us = Vec::with_capacity(tasks.len());
    let index = RowIndex::of(tasks, |task| {
        ends_us.push(task.end.unwrap_or(0));
        0
    });
    tasks.change(|task| {
        let before = task.after.iter().filter_map(|name| index.named(name).last());
        let ready = before.map(|position| ends_us[position]).max().max(task.start);
        task.duration = task.end.zip(ready).map(|(end, ready)| end.saturating_sub(ready));
    });
}

fn history(reader: &mut Reader<'_>) -> Result<History, TraceError> {
    let source = reader.source;
    let folder = source.folder()?;
    let missing = || source.error("the folder has no batch_task.csv");
    let mut jobs =
        Jobs::read(reader, &find_table(&folder, "batch_task")?.ok_or_else(missing)?, &BATCH)?;
    if reader.options.follows_parents {
        subtract_waits(&mut jobs.rows);
    }
    if let Some(path) = find_table(&folder, "container_meta")? {
        let mut services = containers(reader, &path)?;
        (jobs.users, jobs.services) = (services.users, services.services);
        jobs.rows.extend(services.rows.hold().drain(..));
    }
    let machines = match (of_cluster(reader)?, find_table(&folder, "machine_meta")?) {
        (Some(machines), _) => machines,
        (None, Some(path)) => read_machines(reader, &path)?,
        (None, None) => return Err(machines::missing(source)),
    };
    let history = jobs::build(reader, machines, jobs);
    // The run times above depend on it.
    reader.parents = Parents::AsAsked;
    history
}

/// Reads each container by its earliest row. Later ones report on it.
pub fn containers(reader: &mut Reader<'_>, path: &Path) -> Result<Jobs, TraceError> {
    let mut containers = Jobs::read(reader, path, &CONTAINERS)?;
    let rows = containers.rows.hold();
    // These rows join a table with other extra columns.
    rows.iter_mut().for_each(|row| row.extra_row = None);
    rows.sort_by(|a, b| (&a.name, a.submit).cmp(&(&b.name, b.submit)));
    rows.dedup_by(|later, first| later.name == first.name);
    Ok(containers)
}

/// Reads the table of machines.
pub fn read_machines(reader: &mut Reader<'_>, path: &Path) -> Result<Vec<Machine>, TraceError> {
    const COLUMNS: [&str; 7] = [
        "machine_id",
        "time_stamp",
        "failure_domain_1",
        "failure_domain_2",
        "cpu_num",
        "mem_size",
        "status",
    ];
    let file = reader.read(path)?;
    let is_known = |name: &str| COLUMNS.iter().any(|it| plain(it) == plain(name));
    let mut records =
        Records::open(&file, &Layout { is_known: &is_known, without_header: &COLUMNS })?;
    let mut column = |at: usize| {
        records.column(COLUMNS[at])?.ok_or_else(|| records.lacks(COLUMNS[at], Problem::default()))
    };
    let [name, rack, power, cpu, ram] =
        [column(0)?, column(2)?, column(3)?, column(4)?, column(5)?];
    records.report_unread(&mut reader.examiner);
    let (mut machines, mut names) = (Vec::new(), BTreeSet::new());
    records.for_each(&mut reader.examiner, |row, _| {
        let text = |column| row.value(Some(column)).stated().text().map(String::from);
        let cores = row.integer(Some(cpu))?.and_then(|it| u32::try_from(it).ok());
        let capacity = Capacity {
            cpu: MilliCpu(
                u64::from(cores.ok_or_else(|| row.error(cpu, "is no number of cores"))?) * 1000,
            ),
            ram: Bytes(
                row.number(Some(ram))?
                    .and_then(bytes)
                    .ok_or_else(|| row.error(ram, "is not 0 to 100"))?,
            ),
            ..Capacity::default()
        };
        let name = text(name).ok_or_else(|| row.error(name, "is empty"))?;
        if names.insert(name.clone()) {
            machines.push(Machine {
                name,
                capacity,
                rack: text(rack),
                power: text(power),
                ..Machine::default()
            });
        }
        Ok(())
    })?;
    Ok(machines)
}
