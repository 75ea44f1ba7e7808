//! Google's trace of 2019 (clusterdata-2019, format v3), and what [`crate::export`] writes in its schema.
//!
//! In: a folder with the tables, in any number of files of JSON Lines, Parquet or CSV, in any order. Out: a
//! [`History`], by the builder and the scale of the trace of 2011.
//!
//! - `rows`: the rows of each table.
//! - `order`: puts the events of instances in order.
//! - `runs`: tells the work of an export's tasks from what they lost.
//!
//! Source: `clusterdata_trace_format_v3.proto` of `google/cluster-data`.

mod order;
pub(crate) mod rows;
pub(crate) mod runs;
pub(crate) mod settings;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cell::{DomainKind, Machine};
use traces_model::error::TraceError;
use traces_model::events::{BEGIN_US, TaskEvent};
use traces_model::finding::FindingKind;
use traces_model::history::History;
use traces_model::keys::{original_job, small};
use traces_model::kinship::Kinship;
use traces_model::place::Place;
use traces_model::usage::Usage;
use traces_tables::input::{Reach, files_in, label};
use traces_tables::rows::plain;
use warnings::Note;

use self::rows::{Rows, Table};
use crate::format::{Format, Reader};
use crate::google_2011::Builder;
use crate::google_2019::settings::ExportSettings;
use crate::rules::{Rules, Test};

pub(crate) const FORMAT: Format = Format {
    history: Some(history),
    recognises: |it| it.has_entry("instance_events"),
    takes_columns: true,
    ..Format::new(
        "google-2019",
        "google-2019:DIR",
        "Google's clusterdata-2019 tables as JSON Lines, Parquet or CSV, or tables exported from a live cell or a replay",
    )
};

/// Begins the name of an attribute that a machine has if it lacks the one of the rest of the name.
const LACKS: &str = "!";

/// Reads the files of the folder, whose paths name their tables.
pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Rows, TraceError> {
    let source = reader.source;
    let choices = source.choices(&rows::column_names())?;
    let is_data =
        |name: &str| [".json", ".jsonl", ".parquet", ".csv"].iter().any(|it| name.ends_with(it));
    let (mut files, mut rows) = (Vec::new(), Rows::default());
    for (name, path) in
        files_in(&source.folder()?, Reach::Recursive, is_data, &mut reader.examiner)?
    {
        match Table::ALL.into_iter().find(|table| plain(&name).contains(&plain(table.name()))) {
            Some(Table::Usage) if !reader.options.reads_usage => {}
            Some(table) => files.push((table, path)),
            None if name == ExportSettings::FILE => {
                let settings = ExportSettings::parse(&reader.read(&path)?, source)?;
                for text in settings.caveats.iter().cloned() {
                    reader.examiner.tell(&label(&path), Note::ExportCaveat { text });
                }
                rows.settings = Some(settings);
            }
            None => reader.examiner.note_unread_file(&label(&path), "its path names no table"),
        }
    }
    files.sort();
    let mut used = BTreeSet::new();
    for (table, path) in files {
        let file = reader.read(&path)?;
        rows.read(table, &file, reader, (&choices, &mut used))?;
    }
    // The submission of a task that ran only on dedicated machines would be work that never ran.
    rows.instances
        .iter()
        .filter(|it| it.machine.is_some())
        .for_each(|it| _ = rows.dedicated.remove(&it.task));
    rows.instances.retain(|it| !rows.dedicated.contains(&it.task));
    match choices.iter().find(|it| !used.contains(it.field)) {
        Some(it) => {
            Err(source.error(format!("--columns: no table has the column {:?}", it.column)))
        }
        None => Ok(rows),
    }
}

fn history(reader: &mut Reader<'_>) -> Result<History, TraceError> {
    let mut rows = read(reader)?;
    let (source, until_us) = (reader.source, reader.options.until_us);
    for (is_empty, table) in
        [(rows.machines.is_empty(), Table::Machines), (rows.instances.is_empty(), Table::Instances)]
    {
        if is_empty {
            return Err(source.error(format!("it has no rows of `{}` to replay", table.name())));
        }
    }
    let mut kinship = Kinship::default();
    let mut names: BTreeMap<&str, usize> = BTreeMap::new();
    for (&id, job) in &rows.collections {
        let next = names.len();
        let name = job.logical_name.as_deref().map(|name| *names.entry(name).or_insert(next));
        kinship.add(id, name, job.parent.filter(|_| reader.options.follows_parents));
    }
    let mut builder = Builder::new(kinship);
    rows.machines.sort_by_key(|it| (it.event.time, it.order));
    // A machine's first rows may lack the capacity that a later one states.
    let stated = rows.machines.iter().rev().filter(|it| it.event.capacity.cpu.is_some());
    let mut capacities: BTreeMap<_, _> =
        stated.map(|it| (it.event.machine, it.event.capacity)).collect();
    let mut machines = rows.machines.iter().map(|it| {
        let known = capacities.entry(it.event.machine).or_default();
        *known = it.event.capacity.or(*known);
        let mut event = it.event.clone();
        event.capacity = *known;
        event
    });
    let mut next_machine = machines.next();
    let losses = runs::separate_work(&mut rows.instances, &rows.endings);
    let mut uncounted = losses.clone();
    let events = order::in_order(std::mem::take(&mut rows.instances));
    let first_us = events.first().map_or(0, |it| it.time);
    let mut end_us = 0;
    for it in &events {
        end_us = it.time.min(until_us);
        while let Some(event) = next_machine.take_if(|event| event.time <= end_us) {
            builder.machine(event);
            next_machine = machines.next();
        }
        if let Some(kind) = it.kind.of_2011().filter(|_| it.time <= until_us) {
            let user = rows.collections.get(&it.task.job).and_then(|job| job.user.clone());
            builder.task(&TaskEvent::of_2019(
                it.time,
                it.task,
                it.machine,
                kind,
                user,
                it.priority,
                it.request,
            ));
            if it.kind == rows::Kind::Evict
                && let Some(us) = uncounted.remove(&(it.time, it.task))
            {
                builder.lose(it.task, us);
            }
        }
    }
    drop(events);
    let mut history = builder.finish(&source.given, end_us);
    if history.lives.is_empty() || history.cell.machines.is_empty() {
        let what = if history.lives.is_empty() { "job" } else { "machine" };
        return Err(TraceError::Empty { given: source.given.clone(), what });
    }
    let lacked = add_rules(&mut history, &rows, reader);
    let details: BTreeMap<String, _> =
        rows.machines.iter().map(|it| (it.event.machine.to_string(), it)).collect();
    for machine in history.cell.machines.iter_mut() {
        describe(machine, details[&machine.name], &rows, &lacked);
    }
    let dependencies = rows
        .collections
        .iter()
        .filter(|it| !it.1.after.is_empty() && reader.options.follows_parents);
    history.dependencies = dependencies.map(|(&id, job)| (id, job.after.clone())).collect();
    if let Some(id) = traces_model::order::in_a_cycle(&history.dependencies) {
        return Err(source.error(format!("collection {id} starts after a cycle of others")));
    }
    history.log.losses = losses.into_iter().map(|((at_us, task), us)| (at_us, task, us)).collect();
    add_queueing(&mut history, &rows);
    if !history.log.is_sound() {
        return Err(
            source.error(format!("{}: a time of `slurm` is out of range", ExportSettings::FILE))
        );
    }
    history.usage =
        (!rows.usage.is_empty()).then(|| Usage::of_windows(rows.usage.into_iter()).into());
    // A window that was cut out of the trace begins with its first task.
    if first_us > BEGIN_US {
        history.begin_at(first_us);
    }
    Ok(history)
}

/// Adds what a batch queue knows about the jobs of an export.
fn add_queueing(history: &mut History, rows: &Rows) {
    fn by_id<T>(rows: &Rows, of: impl Fn(&rows::Collection) -> Option<T>) -> Arc<BTreeMap<u64, T>> {
        Arc::new(
            rows.collections
                .iter()
                .filter_map(|(&id, job)| Some((original_job(id), of(job)?)))
                .collect(),
        )
    }
    let accounts: BTreeSet<_> =
        rows.collections.values().filter_map(|it| it.account.clone()).collect();
    let log = &mut history.log;
    log.accounts = accounts.into_iter().collect();
    log.account_of =
        by_id(rows, |job| log.accounts.binary_search(job.account.as_ref()?).ok().map(small));
    log.terms = by_id(rows, |job| job.terms);
    log.slurm = rows.settings.as_ref().and_then(|it| it.slurm.clone()).map(Arc::new);
    log.has_early_submissions = rows.settings.is_some();
    history.requested_us = by_id(rows, |job| job.time_limit_us);
    history.gangs = rows.collections.values().any(|job| job.is_gang);
    if history.gangs {
        history.split_jobs(|id| {
            rows.collections.get(&id).is_none_or(|job| !job.is_gang && job.terms.is_none())
        });
    }
}

/// Gives the jobs their names and placement rules. Returns the attributes that some want a machine to lack.
fn add_rules(history: &mut History, rows: &Rows, reader: &mut Reader<'_>) -> BTreeSet<String> {
    let (mut lacked, mut first) = (BTreeSet::new(), 0);
    for job in history.cell.jobs.iter_mut() {
        let id = history.lives[first].key.job;
        first += job.tasks.len();
        job.tied_to_machines = false;
        let collection = rows.collections.get(&id);
        job.max_disrupted = collection.and_then(|it| it.max_disrupted);
        if let Some((name, rules)) = collection.and_then(|it| it.own.clone()) {
            job.name = job.name.replacen(&id.to_string(), &name, 1);
            rules.apply(job);
            continue;
        }
        let most = collection.map_or([None; 2], |it| it.most);
        let spread = [DomainKind::Machine, DomainKind::Rack]
            .into_iter()
            .zip(most)
            .filter(|it| it.1.is_some());
        let mut rules = Rules { spread: spread.collect(), ..Rules::default() };
        let constraints = rows.constraints.get(&id).map_or(&[][..], Vec::as_slice);
        if rows.attributes.is_empty() && !constraints.is_empty() {
            let place = Place { file: reader.source.name.as_str().into(), line: 1 };
            let jobs =
                "jobs whose constraints are left out, because `machine_attributes` is not there";
            reader.examiner.remark(FindingKind::MissingTable, jobs, &place, || format!("job {id}"));
        }
        for (name, test) in constraints.iter().filter(|_| !rows.attributes.is_empty()) {
            lacked.extend(test.is_none().then(|| name.clone()));
            let name = if test.is_some() { name.clone() } else { format!("{LACKS}{name}") };
            rules.constraints.push((name, test.clone().unwrap_or(Test::Exists), None));
        }
        rules.apply(job);
    }
    lacked
}

fn describe(machine: &mut Machine, row: &rows::MachineRow, rows: &Rows, lacked: &BTreeSet<String>) {
    let id = row.event.machine;
    let attributes = rows.attributes.range((id, String::new())..).take_while(|it| it.0.0 == id);
    machine
        .attributes
        .extend(attributes.map(|((_, name), (_, value))| (name.clone(), value.clone())));
    for name in lacked {
        if !machine.attributes.contains_key(name) {
            machine.attributes.insert(format!("{LACKS}{name}"), String::new());
        }
    }
    (machine.rack, machine.power) = (row.switch.clone(), row.power.clone());
    (machine.capacity.gpu_count, machine.capacity.disk) = (row.gpu_count, row.disk);
    machine.name = row.name.clone().unwrap_or_else(|| id.to_string());
}
