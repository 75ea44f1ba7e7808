//! Google's trace of 2019 (clusterdata-2019, format v3), and what [`crate::export`] writes in its schema.
//!
//! In: a folder with the tables, in any number of files of JSON Lines, Parquet or CSV, in any order. Out: a
//! [`History`], by the builder and the scale of the trace of 2011.
//!
//! - `rows`: the rows of each table.
//! - `order`: puts the events of instances in order.
//! - `spilled`: does that on disk, for a long trace.
//! - `runs`: tells the work of an export's tasks from what they lost.
//!
//! Source: `clusterdata_trace_format_v3.proto` of `google/cluster-data`.

mod order;
pub(crate) mod rows;
pub(crate) mod runs;
pub mod settings;
mod spilled;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cell::{DomainKind, Machine};
use traces_model::error::TraceError;
use traces_model::events::{BEGIN_US, TaskEvent};
use traces_model::finding::FindingKind;
use traces_model::history::{BatchLog, History};
use traces_model::keys::{original_job, small};
use traces_model::kinship::Kinship;
use traces_model::place::Place;
use traces_model::usage::parts_of;
use traces_tables::input::{Reach, files_in, label};
use traces_tables::progress::Step;
use traces_tables::rows::plain;
use warnings::{Note, problem};

use self::rows::{Instance, Rows, Table};
use self::spilled::{EVENTS_A_TASK, Losses, Spilled};
use crate::format::{Format, Reader};
use crate::google_2011::{Assembled, Assembly};
use crate::google_2019::settings::ExportSettings;
use crate::memory::Need;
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
fn read(reader: &mut Reader<'_>) -> Result<(Rows, Option<Spilled>), TraceError> {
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
    let file_bytes = files.iter().filter_map(|(_, path)| Some(path.metadata().ok()?.len())).sum();
    let (mut used, mut spilled) = (BTreeSet::new(), None);
    for (table, path) in Step::through("reading the tables", files.into_iter()) {
        let file = reader.read(&path)?;
        rows.read(table, &file, reader, (&choices, &mut used))?;
        let sizes = reader.holding.sizes();
        reader.is_long |= spilled::is_long(&rows, sizes);
        if spilled.is_none() && !reader.holding.is_whole() {
            spilled = Spilled::if_long(&rows, sizes, file_bytes);
        }
        spilled.as_mut().map(|spilled| spilled.take(&mut rows)).transpose()?;
        Need::of_new(rows.instances.len() as u64 / EVENTS_A_TASK, reader.holding.held())
            .check(&source.given)?;
    }
    match choices.iter().find(|it| !used.contains(it.field)) {
        Some(it) => Err(source.error(problem!(
            UnclearColumn,
            "{--columns}: no table has the column {column:?}",
            column = it.column
        ))),
        None => Ok((rows, spilled)),
    }
}

fn history(reader: &mut Reader<'_>) -> Result<History, TraceError> {
    let (mut rows, mut spilled) = read(reader)?;
    let source = reader.source;
    let lacks =
        |table: Table| source.error(format!("it has no rows of `{}` to replay", table.name()));
    if rows.machines.is_empty() {
        return Err(lacks(Table::Machines));
    }
    rows.machines.sort_by_key(|it| (it.event.time, it.order));

    let follows = rows
        .collections
        .iter()
        .filter(|it| !it.1.after.is_empty() && reader.options.follows_parents);
    let dependencies: BTreeMap<u64, Vec<u64>> =
        follows.map(|(&id, job)| (id, job.after.clone())).collect();
    let followers =
        dependencies.iter().flat_map(|(&id, before)| before.iter().map(move |&other| [id, other]));
    let writer = spilled.as_ref().and_then(|_| reader.writer_if(true));
    let mut assembly =
        Assembly::new(&source.given, reader.holding, writer, kinship(&rows, reader), followers);

    let mut losses =
        spilled.as_mut().map(|spilled| spilled.prepare(&rows)).transpose()?.unwrap_or_default();
    let held = spilled::prepared(std::mem::take(&mut rows.instances), &rows, &mut losses);
    let span =
        add_events(&mut assembly, &rows, losses.clone(), reader.options.until_us, |visit| {
            match &spilled {
                Some(spilled) => spilled.each_event(visit),
                None => held.into_iter().try_for_each(|event| visit(&event)),
            }
        })?;
    let Span { first_us, end_us } = span.ok_or_else(|| lacks(Table::Instances))?;

    let mut has_usage = false;
    let mut add_usage = |window, row| {
        has_usage = true;
        assembly.usage(window, row)
    };
    spilled.iter().try_for_each(|spilled| spilled.each_usage(&mut add_usage))?;
    std::mem::take(&mut rows.usage)
        .into_iter()
        .try_for_each(|(window, task, used)| add_usage(window, (task, parts_of(used))))?;

    let is_streamed = spilled.take().is_some();
    let (queueing, mut given_rules, mut has_jobs) =
        (Queueing::of(&rows, losses), GivenRules::default(), false);
    let Assembled { mut history, stream } = assembly.finish(has_usage, &mut |builder| {
        let mut history = builder.finish(&source.given, end_us);
        has_jobs |= !history.lives.is_empty();
        given_rules.add(&mut history, &rows);
        history.dependencies = match is_streamed {
            true => history
                .lives
                .iter()
                .filter_map(|life| Some((life.key.job, dependencies.get(&life.key.job)?.clone())))
                .collect(),
            false => dependencies.clone(),
        };
        queueing.add_to(&mut history, &rows);
        // A window that was cut out of the trace begins with its first task.
        if first_us > BEGIN_US && traces_model::order::in_a_cycle(&history.dependencies).is_none() {
            history.begin_at(first_us);
        }
        history
    })?;
    reader.stream = stream;
    if !has_jobs || history.cell.machines.is_empty() {
        let what = if has_jobs { "machine" } else { "job" };
        return Err(TraceError::Empty { given: source.given.clone(), what });
    }

    let lacked = given_rules.finish(reader);
    let details: BTreeMap<String, _> =
        rows.machines.iter().map(|it| (it.event.machine.to_string(), it)).collect();
    for machine in history.cell.machines.iter_mut() {
        describe(machine, details[&machine.name], &rows, &lacked);
    }
    if let Some(id) = traces_model::order::in_a_cycle(&dependencies) {
        return Err(source.error(format!("collection {id} starts after a cycle of others")));
    }
    if !history.log.is_sound() {
        return Err(
            source.error(format!("{}: a time of `slurm` is out of range", ExportSettings::FILE))
        );
    }
    Ok(history)
}

fn kinship(rows: &Rows, reader: &Reader<'_>) -> Kinship {
    let mut kinship = Kinship::default();
    let mut names: BTreeMap<&str, usize> = BTreeMap::new();
    for (&id, job) in &rows.collections {
        let next = names.len();
        let name = job.logical_name.as_deref().map(|name| *names.entry(name).or_insert(next));
        kinship.add(id, name, job.parent.filter(|_| reader.options.follows_parents));
    }
    kinship
}

/// The time of the first event, and the end of what is read.
struct Span {
    first_us: u64,
    end_us: u64,
}

/// Adds the events that `each_event` visits, among those of the machines. Returns `None` if there are none.
fn add_events(
    assembly: &mut Assembly,
    rows: &Rows,
    mut uncounted: Losses,
    until_us: u64,
    each_event: impl FnOnce(
        &mut dyn FnMut(&Instance) -> Result<(), TraceError>,
    ) -> Result<(), TraceError>,
) -> Result<Option<Span>, TraceError> {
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
    let mut span = None;
    each_event(&mut |&Instance { time, task, kind, machine, priority, request, .. }| {
        let end_us = time.min(until_us);
        span.get_or_insert(Span { first_us: time, end_us }).end_us = end_us;
        while let Some(event) = next_machine.take_if(|event| event.time <= end_us) {
            assembly.machine(event);
            next_machine = machines.next();
        }
        let Some(kind_of_2011) = kind.of_2011().filter(|_| time <= until_us) else { return Ok(()) };
        let user = rows.collections.get(&task.job).and_then(|job| job.user.clone());
        let lost_us =
            (kind == rows::Kind::Evict).then(|| uncounted.remove(&(time, task))).flatten();
        assembly.task(
            TaskEvent::of_2019(time, task, machine, kind_of_2011, user, priority, request),
            lost_us,
        )
    })?;
    Ok(span)
}

/// What a batch queue knows about the jobs of an export.
struct Queueing {
    log: BatchLog,
    requested_us: Arc<BTreeMap<u64, u64>>,
    has_gangs: bool,
}

impl Queueing {
    fn of(rows: &Rows, losses: Losses) -> Self {
        fn by_id<T>(
            rows: &Rows,
            of: impl Fn(&rows::Collection) -> Option<T>,
        ) -> Arc<BTreeMap<u64, T>> {
            Arc::new(
                rows.collections
                    .iter()
                    .filter_map(|(&id, job)| Some((original_job(id), of(job)?)))
                    .collect(),
            )
        }
        let accounts: BTreeSet<_> =
            rows.collections.values().filter_map(|it| it.account.clone()).collect();
        let mut log = BatchLog::default();
        log.losses = losses.into_iter().map(|((at_us, task), us)| (at_us, task, us)).collect();
        log.accounts = accounts.into_iter().collect();
        log.account_of =
            by_id(rows, |job| log.accounts.binary_search(job.account.as_ref()?).ok().map(small));
        log.terms = by_id(rows, |job| job.terms);
        log.slurm = rows.settings.as_ref().and_then(|it| it.slurm.clone()).map(Arc::new);
        log.has_early_submissions = rows.settings.is_some();
        let has_gangs = rows.collections.values().any(|job| job.is_gang);
        Self { log, requested_us: by_id(rows, |job| job.time_limit_us), has_gangs }
    }

    fn add_to(&self, history: &mut History, rows: &Rows) {
        history.log = self.log.clone();
        history.requested_us = Arc::clone(&self.requested_us);
        history.gangs = self.has_gangs;
        if history.gangs {
            history.split_jobs(|id| {
                rows.collections.get(&id).is_none_or(|job| !job.is_gang && job.terms.is_none())
            });
        }
    }
}

/// What giving the jobs their rules has shown.
#[derive(Default)]
struct GivenRules {
    /// The attributes that some job wants a machine to lack.
    lacked: BTreeSet<String>,
    /// The id of each job of the cell whose constraints are left out.
    unconstrained: Vec<u64>,
}

impl GivenRules {
    /// Gives the jobs their names and placement rules.
    fn add(&mut self, history: &mut History, rows: &Rows) {
        let mut first = 0;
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
            self.unconstrained
                .extend((rows.attributes.is_empty() && !constraints.is_empty()).then_some(id));
            for (name, test) in constraints.iter().filter(|_| !rows.attributes.is_empty()) {
                self.lacked.extend(test.is_none().then(|| name.clone()));
                let name = if test.is_some() { name.clone() } else { format!("{LACKS}{name}") };
                rules.constraints.push((name, test.clone().unwrap_or(Test::Exists), None));
            }
            rules.apply(job);
        }
    }

    /// Reports the constraints that are left out, and returns the attributes that some want a machine to lack.
    fn finish(mut self, reader: &mut Reader<'_>) -> BTreeSet<String> {
        self.unconstrained.sort_unstable();
        let place = Place { file: reader.source.name.as_str().into(), line: 1 };
        for id in self.unconstrained {
            let jobs =
                "jobs whose constraints are left out, because `machine_attributes` is not there";
            reader.examiner.remark(FindingKind::MissingTable, jobs, &place, || format!("job {id}"));
        }
        self.lacked
    }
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
