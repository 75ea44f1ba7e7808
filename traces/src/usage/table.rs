//! The table of `--usage`, which `docs/reference/usage-rules.md` describes.

use std::collections::BTreeMap;

use traces_model::error::{TraceError, quoted};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::history::History;
use traces_model::place::Place;

use traces_model::usage::Usage;
use traces_model::usage::curves::{Curves, TaskRange, UsageStep};
use traces_tables::input::{self, InputFile, InputHash};
use traces_tables::mapped::mapping::Mapping;
use traces_tables::mapped::units::Kind;
use traces_tables::mapped::{
    Conflict, Field, Opening, Schema, TableOptions, look_like_day_numbers, with_date_order,
};
use traces_tables::records::Records;

use crate::job_fields::BESIDE_JOBS;
use crate::jobs::DATE_US_MIN;

const SCHEMA: Schema = Schema {
    prefix: "usage.",
    fields: &[
        Field::new("id", Kind::Text, "jobid id job vmid").suggested_by("job pod vm name"),
        Field::new("service", Kind::Text, "service"),
        crate::series::TIME_FIELD,
        Field::new("cpu", Kind::Devices, "cpu cpus cores").suggested_by("cpu cpus cores"),
        Field::new("ram", Kind::Bytes, "ram memory mem").suggested_by("ram mem memory rss"),
    ],
    required: &[&[ID, SERVICE], &[TIME], &[CPU], &[RAM]],
    summed: &[CPU],
    has_measured_amounts: true,
    ..BESIDE_JOBS
};
const ID: usize = 0;
const SERVICE: usize = 1;
const TIME: usize = 2;
const CPU: usize = 3;
const RAM: usize = 4;

/// A name that rows can have, with its tasks and the rows so far.
#[derive(Default)]
struct Subject {
    tasks: Vec<TaskRange>,
    rows: Vec<Row>,
}

struct Row {
    step: UsageStep,
    line: u64,
}

/// The names of a workload's jobs and services, and the ids of the rows of its services.
struct Subjects<'h> {
    jobs: BTreeMap<&'h str, Subject>,
    service_rows: BTreeMap<&'h str, Subject>,
}

/// Reads a usage table, which replaces the usage of a history. The table becomes a part of the history's hash.
///
/// # Errors
/// If the file cannot be read, a value is wrong, two rows disagree, or no row is about a job of the history.
pub fn read_usage(
    path: &str,
    history: &mut History,
    options: &TableOptions,
) -> Result<(), TraceError> {
    let file = InputFile::read(&input::path(path))?;
    let choices = options.choices(&SCHEMA, path)?;
    let mut examiner = Examiner::new(options.read);
    let curves = with_date_order(&mut examiner, |order, examiner| {
        let mut table = Opening { order, ..Opening::new(&SCHEMA, &choices) }.open(&file)?;
        table.check_required()?;
        table.report_columns(examiner);

        let mut subjects = Subjects::of(history);
        let (mut first_us, mut last_us) = (u64::MAX, 0);
        table.for_each(examiner, |records, mapping, examiner| {
            let step = read_step(records, mapping, history.log.origin_us)?;
            // Once the times are known not to be day numbers, none is parsed twice.
            if first_us == u64::MAX || look_like_day_numbers(first_us, last_us) {
                let written_us = mapping.amount(records, TIME)?.unwrap_or(0);
                (first_us, last_us) = (first_us.min(written_us), last_us.max(written_us));
            }
            subjects.add_row(records, mapping, step, examiner)
        })?;
        if let Some(advice) = table
            .advice_about_day_numbers(TIME)
            .filter(|_| look_like_day_numbers(first_us, last_us))
        {
            examiner.tell(&file.label, advice);
        }
        let mut conflicts = Vec::new();
        let curves = subjects.into_curves(&file, &mut conflicts)?;
        table.refuse_conflicts(conflicts, examiner)?;
        Ok(curves)
    })?;
    if curves.is_empty() {
        let example = history.cell.jobs.iter().next().map_or("", |job| &job.name);
        let problem = format!(
            "no row has the id or the service of a job of the trace, such as {}",
            quoted(example)
        );
        return Err(TraceError::Unreadable { file: file.label.to_string(), problem });
    }

    let mut hash = InputHash::default();
    hash.add(&history.sha256, &file);
    history.sha256 = hash.finish();
    history.usage = Some(Usage::of_curves(curves).into());
    history.examine(|of_trace| of_trace.absorb(examiner));
    Ok(())
}

fn read_step(
    records: &Records<'_>,
    mapping: &Mapping,
    origin_us: u64,
) -> Result<UsageStep, TraceError> {
    let amount = |field, maximum| match mapping.amount(records, field)? {
        None => Err(mapping.error(records, field, "has no value")),
        Some(amount) if amount > maximum => Err(mapping.error(records, field, "is too large")),
        Some(amount) => Ok(amount),
    };

    let mut time_us = amount(TIME, u64::MAX)?;
    if time_us >= DATE_US_MIN {
        if origin_us == 0 {
            return Err(mapping.error(
                records,
                TIME,
                "is a date, but the trace has no dates: write seconds on its clock",
            ));
        }
        let problem = "is before the trace's clock, which begins at the midnight before the first job: \
            leave such rows out, or write seconds in both tables";
        time_us =
            time_us.checked_sub(origin_us).ok_or_else(|| mapping.error(records, TIME, problem))?;
    }
    Ok(UsageStep {
        time_us,
        milli_cpu: amount(CPU, UsageStep::MILLI_CPU_MAX)?,
        bytes: amount(RAM, UsageStep::BYTES_MAX)?,
    })
}

impl<'h> Subjects<'h> {
    fn of(history: &'h History) -> Self {
        let mut jobs: BTreeMap<&str, Subject> = BTreeMap::new();
        for (job, &first) in history.cell.jobs.iter().zip(history.first_numbers()) {
            let Some(life) = history.lives.get(first as usize).filter(|_| !job.tasks.is_empty())
            else {
                continue;
            };
            // A job of Google's may be in the cell in several parts, named `ID.PART`.
            let name = match job.name.split_once('.') {
                Some((id, _))
                    if id.parse() == Ok(life.key.job) && !history.decisions.is_empty() =>
                {
                    id
                }
                _ => &job.name,
            };
            jobs.entry(name).or_default().tasks.push(TaskRange::whole_job(life.key.job));
        }

        let mut service_rows: BTreeMap<&str, Subject> = BTreeMap::new();
        for row in history.log.service_rows.iter() {
            service_rows.entry(&row.id).or_default().tasks.push(row.tasks);
        }
        Self { jobs, service_rows }
    }

    fn add_row(
        &mut self,
        records: &Records<'_>,
        mapping: &Mapping,
        step: UsageStep,
        examiner: &mut Examiner,
    ) -> Result<(), TraceError> {
        let id = mapping.name(records, ID);
        let is_by_id = id.is_some();
        let field = if mapping.has(ID) { ID } else { SERVICE };
        let name = id
            .or_else(|| mapping.name(records, SERVICE))
            .ok_or_else(|| mapping.error(records, field, "has no value"))?;

        let service_row = self.service_rows.get_mut(&*name).filter(|_| is_by_id);
        match service_row.or_else(|| self.jobs.get_mut(&*name)) {
            Some(subject) => subject.rows.push(Row { step, line: records.rows.line() }),
            None => {
                let note = "rows of usage for jobs that are not replayed, left out";
                examiner.remark(FindingKind::OrphanTask, note, &records.place(), || quoted(&name));
            }
        }
        Ok(())
    }

    fn into_curves(
        self,
        file: &InputFile,
        conflicts: &mut Vec<Conflict>,
    ) -> Result<Curves, TraceError> {
        let place = |row: &Row| Place { file: file.label.clone(), line: row.line };
        let mut curves = Curves::default();
        // For each job that has a curve as a whole, the first line of that curve.
        let mut whole_jobs = BTreeMap::new();
        for (name, Subject { mut tasks, mut rows }) in
            self.jobs.into_iter().chain(self.service_rows)
        {
            let Some(first) = rows.first() else { continue };
            tasks.dedup();
            for range in &tasks {
                if *range == TaskRange::whole_job(range.first.job) {
                    whole_jobs.insert(range.first.job, first.line);
                } else if let Some(line) = whole_jobs.get(&range.first.job) {
                    let problem = format!(
                        "{} belongs to a service that has usage as a whole, in line {line}",
                        quoted(name)
                    );
                    return Err(place(first).field("id", problem));
                }
            }

            rows.sort_by_key(|row| row.step.time_us);
            rows.dedup_by(|later, earlier| {
                let is_same_time = later.step.time_us == earlier.step.time_us;
                if is_same_time && later.step != earlier.step {
                    let problem = format!("{} has another usage at the same time", quoted(name));
                    conflicts.push(Conflict {
                        line: later.line,
                        earlier_line: earlier.line,
                        field: TIME,
                        problem,
                    });
                }
                is_same_time
            });
            curves.add(rows.into_iter().map(|row| row.step).collect(), &tasks);
        }
        Ok(curves)
    }
}
