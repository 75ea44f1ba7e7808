//! The GPU jobs of SenseTime's Helios (SC '21): `cluster_log.csv`, or the tables of Lucid's simulator.

use cell::{Capacity, Machine};
use traces_model::error::TraceError;
use traces_model::history::History;
use traces_tables::input::InputFile;
use traces_tables::mapped::units::instant;
use traces_tables::records::Records;
use traces_tables::rows::{Layout, plain};
use warnings::Note;

use crate::format::{Format, Reader};
use crate::jobs::{self, Jobs, Preset};
use crate::machines::{self, machine_table};

pub(super) const FORMAT: Format = Format::of_jobs(
    [
        "helios",
        "helios:[VCS,]JOBS",
        "the GPU jobs of SenseTime's Helios, and the nodes of each virtual cluster",
    ],
    |it| it.has_columns(&["vc", "gpu_num", "submit_time"]),
    history,
);

/// How the table of jobs is read.
pub const PRESET: Preset = Preset {
    // The first column of `vc_config.csv` has no name, until pandas gives it one.
    columns: &["nodes=-", "machine.partition=", "machine.partition=Unnamed 0"],
    gpus_of_a_node: 8,
    ..Preset::PLAIN
};

const DAY_US: i64 = 86_400_000_000;

fn history(reader: &mut Reader<'_>) -> Result<History, TraceError> {
    let (table, path) = reader.source.machines_and_jobs()?;
    let jobs = Jobs::read(reader, &path, &PRESET)?;
    let machines = match table {
        Some(path) if !reader.source.reading.states_machines() => {
            let file = reader.read_table(&path)?;
            match by_day(reader, &file, &jobs)? {
                Some(machines) => {
                    file.choice()
                        .into_iter()
                        .for_each(|choice| reader.examiner.tell(&file.label, choice));
                    reader.examiner.tell(&file.label, machines::summary(&machines));
                    machines
                }
                None => machine_table::read(reader, &file, &PRESET.machine_defaults())?,
            }
        }
        table => jobs::machines_of(reader, table.as_deref(), &jobs, &PRESET)?,
    };
    jobs::build(reader, machines, jobs)
}

/// Reads `cluster_gpu_number.csv`, which has a row for each day and a column of GPUs for each virtual cluster; `None` for
/// another table. Each gets its largest size in the days of the jobs, so that all of them fit.
fn by_day(
    reader: &mut Reader<'_>,
    file: &InputFile,
    jobs: &Jobs,
) -> Result<Option<Vec<Machine>>, TraceError> {
    let is_known = |name: &str| ["date", "total"].contains(&&*plain(name));
    let mut records = Records::open(file, &Layout { is_known: &is_known, without_header: &[] })?;
    let Some(date) = records.column("date")? else { return Ok(None) };
    let mut clusters = Vec::new();
    for name in
        records.rows.names().to_vec().into_iter().filter(|it| !it.is_empty() && !is_known(it))
    {
        clusters.extend(records.column(&name)?.map(|column| (name, column)));
    }
    let mut days: Vec<(i64, Vec<u32>)> = Vec::new();
    records.for_each(&mut reader.examiner, |row, _| {
        let day = row.value(Some(date)).text().and_then(|it| instant(&it, None).ok());
        let gpus = |&(_, column): &(String, usize)| {
            let count = row.integer(Some(column))?.and_then(|it| u32::try_from(it).ok());
            count
                .filter(|it| it % PRESET.gpus_of_a_node == 0)
                .ok_or_else(|| row.error(column, "is no multiple of 8 GPUs"))
        };
        days.push((
            day.ok_or_else(|| row.error(date, "is no date"))?,
            clusters.iter().map(gpus).collect::<Result<_, _>>()?,
        ));
        Ok(())
    })?;
    let times = || jobs.rows.iter().filter_map(|it| it.submit).map(u64::cast_signed);
    let period = times().min().unwrap_or(0) - DAY_US + 1..=times().max().unwrap_or(0);
    if days.iter().any(|it| period.contains(&it.0)) {
        days.retain(|it| period.contains(&it.0));
    }
    let mut all = Vec::new();
    for (at, (name, _)) in clusters.iter().enumerate() {
        let capacity = Capacity { gpu_count: PRESET.gpus_of_a_node, ..Capacity::default() };
        let mut node = Machine { capacity, ..Machine::default() };
        machines::join_partition(&mut node, name);
        let count = days.iter().map(|it| it.1[at]).max().unwrap_or(0) / PRESET.gpus_of_a_node;
        machines::add_alike(&mut all, count.into(), &node)
            .map_err(|it| records.place().field(name, it))?;
    }
    let totals = || days.iter().map(|it| it.1.iter().map(|&it| u64::from(it)).sum::<u64>());
    let (least, most) = (totals().min().unwrap_or(0), totals().max().unwrap_or(0));
    let gpus = all.len() as u64 * u64::from(PRESET.gpus_of_a_node);
    let note = Note::LargestDailySizes { day_count: days.len(), gpus, daily_gpus: [least, most] };
    reader.examiner.tell(&file.label, note);
    Ok(Some(all))
}
