//! Reads the rows of one file of usage as samples.

use std::collections::BTreeMap;

use traces_model::error::{TraceError, quoted};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;
use traces_model::usage::curves::UsageStep;
use traces_tables::input::InputFile;
use traces_tables::mapped::mapping::{Mapping, whole_amount};
use traces_tables::mapped::{Conflict, Table, look_like_day_numbers, pasteable, with_date_order};
use traces_tables::records::Records;
use traces_tables::rows::Value;
use warnings::{Note, Problem, problem};

use super::containers::{Container, ContainerLabels, join_runs};
use super::layout::{
    CONTAINER, CPU, CPU_SIZE, ID, Layout, NAMESPACE, RAM, SCHEMA, SERVICE, STEP, SubjectColumn,
    TIME, field_of,
};
use super::prometheus::VALUE;
use super::row_counter::{OutOfStep, RowCounter, SeriesKey};
use super::sample_store::Sorter;
use super::samples::{Amount, Contradiction, Origin, Resource, Sample, join_equal_times};
use super::subjects::{SeveralNamespaces, Subject, Subjects};
use crate::jobs::DATE_US_MIN;

const ORPHANS: &str = "rows of usage for jobs that are not replayed, left out";
const ORPHAN_COLUMNS: &str = "columns of usage for jobs that are not replayed, left out";
const GAPS: &str = "missing values of usage, for which the previous value holds";
const EARLY: &str =
    "rows of usage before the trace's clock begins, of which only a job's last one counts";
const OTHER_METRICS: &str = "rows of metrics that are no usage of CPU or memory, left out";
const OTHER_SERIES: &str = "columns of metrics that are no usage of CPU or memory, left out";
const OUT_OF_STEP: &str = "has fewer rows above this one than other jobs, so the times of its rows are unknown: add a \
    column of times, or repeat the header above each round of samples";
const RESTARTS: &str = "samples in the old series of a container that had restarted, left out";
const IN_SEVERAL_NAMESPACES: &str =
    "is the name of pods in several namespaces, so the file needs their namespaces";

/// The latest time of a sample, as for any amount in a table.
const TIME_US_MAX: f64 = (1_u64 << 53) as f64;

/// What reading a file needs to know of the others and of the trace.
pub(super) struct Context<'a> {
    pub subjects: &'a Subjects,
    pub origin_us: u64,
    /// The position of the file among all files.
    pub file: u32,
    /// The most samples that stay in memory.
    pub held_count_max: u64,
}

/// Adds the samples of a file to those of `all` files. Those of one container are sorted, and have different times.
pub(super) fn read(
    file: &InputFile,
    layout: &Layout,
    context: &Context<'_>,
    all: &mut Sorter,
    examiner: &mut Examiner,
) -> Result<(), TraceError> {
    let (samples, order) = with_date_order(examiner, |order, examiner| {
        layout.with_table(file, order, |mut table| {
            table.check_required().map_err(|error| with_advice(error, &table, context.subjects))?;
            let mut reader = Reader::new(&mut table, layout, context, examiner)?;
            table.for_each(examiner, |records, mapping, examiner| {
                reader.add_row(Row { records, mapping }, examiner)
            })?;
            Ok((reader.finish(&table, examiner), order))
        })
    })?;

    let mut contradictions: BTreeMap<Subject, Vec<Contradiction>> = BTreeMap::new();
    samples.drain(&file.label, |subject, mut containers| {
        for stale in join_runs(&mut containers) {
            let place = Place { file: file.label.clone(), line: stale.line.into() };
            let name = || quoted(context.subjects.name(subject));
            examiner.remark(FindingKind::RepeatedObject, RESTARTS, &place, name);
        }
        let own: Vec<Contradiction> = containers.values_mut().flat_map(join_equal_times).collect();
        contradictions.extend((!own.is_empty()).then_some((subject, own)));
        containers.iter().try_for_each(|(container, samples)| all.add(subject, container, samples))
    })?;
    if contradictions.is_empty() {
        return Ok(());
    }
    if !layout.subject_columns.is_empty() {
        refuse_twin_columns(file, &contradictions, context.subjects)?;
    }
    let conflicts = contradictions.into_iter().flat_map(|(subject, own)| {
        let name = quoted(context.subjects.name(subject));
        own.into_iter().map(move |Contradiction { earlier, later }| Conflict {
            line: later.line.into(),
            earlier_line: earlier.line.into(),
            field: TIME,
            problem: format!("{name} has another usage at the same time"),
        })
    });
    layout.with_table(file, order, |table| table.refuse_conflicts(conflicts, examiner))
}

/// Refuses two columns that give one subject different usage in one row. A lenient reader would drop a whole series.
fn refuse_twin_columns(
    file: &InputFile,
    contradictions: &BTreeMap<Subject, Vec<Contradiction>>,
    subjects: &Subjects,
) -> Result<(), TraceError> {
    for (&subject, own) in contradictions {
        if let Some(Contradiction { later, .. }) =
            own.iter().find(|pair| pair.earlier == pair.later)
        {
            let place = Place { file: file.label.clone(), line: later.line.into() };
            let problem = "has another usage at the same time in a second column: export one series for each pod, or put \
                the label `container` into the legend";
            return Err(place.field(subjects.name(subject), problem));
        }
    }
    Ok(())
}

/// Adds to the error about a missing field what other layouts need instead.
fn with_advice(mut error: TraceError, table: &Table<'_>, subjects: &Subjects) -> TraceError {
    let lacks = |fields: &[usize]| !fields.iter().any(|&field| table.mapping.has(field));
    if let TraceError::Field { problem, .. } = &mut error
        && !table.records.rows.names().is_empty()
    {
        if lacks(&[TIME, STEP]) {
            *problem = problem!(
                "{problem}; if the rows have no times, state the time between them, as in usage.step=5min",
                problem
            );
        } else if lacks(&[ID, SERVICE, CPU, RAM]) {
            let example = quoted(subjects.example());
            *problem = problem!(
                "{problem}; if each column is a job or a pod, it needs that name from the trace, such as {example}",
                problem,
                example
            );
        }
    }
    error
}

#[derive(Clone, Copy)]
struct Row<'a> {
    records: &'a Records<'a>,
    mapping: &'a Mapping,
}

impl Row<'_> {
    fn error(self, field: usize, problem: impl Into<Problem>) -> TraceError {
        self.mapping.error(self.records, field, problem)
    }

    fn required(self, field: usize) -> Result<u64, TraceError> {
        self.mapping.amount(self.records, field)?.ok_or_else(|| self.error(field, "has no value"))
    }

    /// Reads an amount of a resource from a field.
    fn amount(self, field: usize, resource: Resource) -> Result<Amount, TraceError> {
        // Grafana writes this into gaps.
        if self.mapping.value(self.records, field) == Value::Text("undefined") {
            return Ok(Amount::MISSING);
        }
        let Some(mut amount) = self.mapping.exact_amount(self.records, field)? else {
            return Ok(Amount::MISSING);
        };
        if self.mapping.is_share_of_request(field) {
            return Ok(Amount::share_of_request(amount));
        }
        if resource == Resource::Cpu && self.mapping.has(CPU_SIZE) {
            amount *= self.required(CPU_SIZE)? as f64 / 1e3;
        }
        let maximum = match resource {
            Resource::Cpu => UsageStep::MILLI_CPU_MAX,
            Resource::Memory => UsageStep::BYTES_MAX,
        };
        if whole_amount(amount) > maximum {
            return Err(self.error(field, "is too large"));
        }
        Ok(Amount::absolute(amount))
    }
}

/// A column with the values of one subject of the trace.
struct MappedColumn<'a> {
    field: usize,
    subject: Subject,
    of: &'a SubjectColumn,
}

struct Reader<'a> {
    layout: &'a Layout,
    context: &'a Context<'a>,
    columns: Vec<MappedColumn<'a>>,
    /// The position of the layout's column of metrics.
    metric_column: Option<usize>,
    /// The positions of the columns `id` and `name`, which cAdvisor's series have, unless `id` is the subject.
    id_label: Option<usize>,
    name_label: Option<usize>,
    samples: Sorter,
    row_counter: RowCounter,
    /// The first and the last time as they are written.
    first_us: u64,
    last_us: u64,
    has_doubted_percentage: bool,
    /// The fields in which a bare number is an error.
    fields_with_unknown_units: Vec<usize>,
}

impl<'a> Reader<'a> {
    fn new(
        table: &mut Table<'_>,
        layout: &'a Layout,
        context: &'a Context<'a>,
        examiner: &mut Examiner,
    ) -> Result<Self, TraceError> {
        let mut written = table.mapping.written(&table.records);
        let mut columns = Vec::new();
        for of in &layout.subject_columns {
            let own = SCHEMA.fields[field_of(of.resource)];
            let field = table.mapping.add_in_unit(
                own,
                of.column,
                of.unit.as_deref(),
                &mut table.records,
            )?;
            let unit = of.unit.as_ref().map(|unit| format!(":{unit}")).unwrap_or_default();
            let part = format!(",{}{}={VALUE}{unit}", SCHEMA.prefix, own.name);
            if !written.contains(&part) {
                written += &part;
            }

            let found = context.subjects.find(&of.id, of.namespace.as_deref());
            match found.map_err(|SeveralNamespaces| {
                table.records.error(of.column, IN_SEVERAL_NAMESPACES)
            })? {
                Some(subject) => columns.push(MappedColumn { field, subject, of }),
                None => examiner.remark(
                    FindingKind::OrphanTask,
                    ORPHAN_COLUMNS,
                    &table.records.place(),
                    || quoted(&of.id),
                ),
            }
        }
        for &column in &layout.other_series {
            let name = || quoted(&table.records.rows.names()[column]);
            examiner.remark(FindingKind::TitleLine, OTHER_SERIES, &table.records.place(), name);
        }
        let metric_column =
            layout.metric_column.as_ref().map(|column| table.records.required_column(&column.name));
        let metric_column = metric_column.transpose()?;
        let id_label =
            label_column(table, "id").filter(|&column| table.mapping.column(ID) != Some(column));
        let name_label = id_label.and_then(|_| label_column(table, "name"));
        if layout.is_prometheus && id_label.is_some() {
            // These labels are then neither reported as unread nor offered for `where`.
            table.records.column("id")?;
            table.records.column("name")?;
        }
        table.report_columns_as(&written, examiner);
        if layout.subject_columns.is_empty() {
            table.report_likely_columns(examiner, |field| field == CPU || field == RAM);
        }
        Ok(Self {
            layout,
            context,
            columns,
            metric_column,
            id_label,
            name_label,
            samples: Sorter::new(context.held_count_max),
            row_counter: RowCounter::default(),
            first_us: u64::MAX,
            last_us: 0,
            has_doubted_percentage: false,
            fields_with_unknown_units: [TIME, CPU]
                .into_iter()
                .filter(|&field| table.mapping.unknown_unit(&table.records, field).is_some())
                .collect(),
        })
    }

    fn add_row(&mut self, row: Row<'_>, examiner: &mut Examiner) -> Result<(), TraceError> {
        if self.layout.subject_columns.is_empty() {
            return self.add_row_of_one_subject(row, examiner);
        }
        let empty = self.empty_sample(row, || Some(SeriesKey::default()))?;
        let constant_cpu = row.amount(CPU, Resource::Cpu)?;
        let constant_memory = row.amount(RAM, Resource::Memory)?;
        let mut samples = Vec::with_capacity(self.columns.len());
        for &MappedColumn { field, of, .. } in &self.columns {
            if let Some(missing) = row.mapping.missing_unit(row.records, field) {
                let advice = problem!(
                    UnclearUnit,
                    "add {--columns=usage.ram=<value>:<likely>} if that guess is right",
                    likely = missing.likely,
                    value = VALUE
                );
                return Err(row.error(
                    field,
                    problem!("{reason}: {advice}", reason = missing.problem, advice),
                ));
            }
            samples.push(empty.with_only(of.resource, row.amount(field, of.resource)?));
        }

        for (position, sample) in samples.into_iter().enumerate() {
            let MappedColumn { field, subject, of } = self.columns[position];
            // A subject has no values before it begins and after it ends, so gaps are not worth a note.
            if sample.amount(of.resource).is_missing() {
                continue;
            }
            if of.resource == Resource::Cpu {
                self.doubt_percentage(row, field, examiner);
            }
            let sample = Sample {
                cpu: sample.cpu.or(constant_cpu),
                memory: sample.memory.or(constant_memory),
                ..sample
            };
            self.keep(row, subject, &of.container, sample, examiner)?;
        }
        Ok(())
    }

    fn add_row_of_one_subject(
        &mut self,
        row: Row<'_>,
        examiner: &mut Examiner,
    ) -> Result<(), TraceError> {
        let Row { records, mapping } = row;
        let container = Container::from(ContainerLabels {
            container: &mapping.name(records, CONTAINER).unwrap_or_default(),
            id: &records.value(self.id_label).stated().text().unwrap_or_default(),
            name: &records.value(self.name_label).stated().text().unwrap_or_default(),
        });
        let subject = self.subject(row);
        let metric =
            self.metric_column.map(|column| records.rows.get(column).text().unwrap_or_default());
        let series = || {
            Some(SeriesKey {
                subject: Some(subject.as_ref().ok().copied()??),
                container: container.clone(),
                metric: metric.as_deref().unwrap_or_default().to_owned(),
            })
        };
        let mut sample = self.empty_sample(row, series)?;

        let metrics = self.layout.metric_column.as_ref().map_or(&[][..], |column| &column.metrics);
        let is_of_row = |name: &String| metric.as_deref() == Some(name);
        if metric.is_some() && !metrics.iter().any(|(_, name)| is_of_row(name)) {
            let name = || quoted(metric.as_deref().unwrap_or_default());
            examiner.remark(FindingKind::TitleLine, OTHER_METRICS, &records.place(), name);
            return Ok(());
        }

        for resource in Resource::ALL {
            let is_in_other_rows =
                metrics.iter().any(|(own, name)| *own == resource && !is_of_row(name));
            if is_in_other_rows || !mapping.has(field_of(resource)) {
                continue;
            }
            let amount = row.amount(field_of(resource), resource)?;
            match resource {
                Resource::Cpu => sample.cpu = amount,
                Resource::Memory => sample.memory = amount,
            }
            if amount.is_missing() {
                let column = || quoted(mapping.column_name(records, field_of(resource)));
                examiner.remark(FindingKind::MissingValue, GAPS, &records.place(), column);
            }
        }
        refuse_unknown_units(row, &self.fields_with_unknown_units)?;

        let Some(subject) = subject? else {
            let name = self.layout.id_of_file.as_deref().map(Into::into);
            let name = name
                .or_else(|| mapping.name(records, ID))
                .or_else(|| mapping.name(records, SERVICE));
            examiner.remark(FindingKind::OrphanTask, ORPHANS, &records.place(), || {
                quoted(&name.unwrap_or_default())
            });
            return Ok(());
        };
        if !sample.cpu.is_missing() {
            self.doubt_percentage(row, CPU, examiner);
        }
        self.keep(row, subject, &container, sample, examiner)
    }

    fn subject(&self, row: Row<'_>) -> Result<Option<Subject>, TraceError> {
        let Row { records, mapping } = row;
        let subjects = self.context.subjects;
        let id =
            self.layout.id_of_file.as_deref().map(Into::into).or_else(|| mapping.name(records, ID));
        if let Some(id) = id {
            let found = subjects.find(&id, mapping.name(records, NAMESPACE).as_deref());
            return found.map_err(|SeveralNamespaces| row.error(ID, IN_SEVERAL_NAMESPACES));
        }
        match mapping.name(records, SERVICE) {
            Some(service) => Ok(subjects.job(&service)),
            // cAdvisor also reports the cgroups that belong to no pod.
            None if self.layout.is_prometheus => Ok(None),
            None => Err(row.error(if mapping.has(ID) { ID } else { SERVICE }, "has no value")),
        }
    }

    /// Returns a sample with the time and the place of a row, and without amounts. A row that is left out has no `series`.
    fn empty_sample(
        &mut self,
        row: Row<'_>,
        series: impl FnOnce() -> Option<SeriesKey>,
    ) -> Result<Sample, TraceError> {
        let mut time_us = if row.mapping.has(TIME) { row.required(TIME)? } else { 0 };
        self.first_us = self.first_us.min(time_us);
        self.last_us = self.last_us.max(time_us);
        if row.mapping.has(STEP) {
            let step_us = row.required(STEP)? as f64;
            let counted_us = if row.mapping.column(TIME).is_some() {
                time_us as f64 / 1e6 * step_us
            } else {
                let table_number = row.records.rows.repeated_header_count();
                let number =
                    series().map_or(Ok(0), |series| self.row_counter.number(series, table_number));
                let field = if row.mapping.has(ID) { ID } else { SERVICE };
                time_us as f64
                    + number.map_err(|OutOfStep| row.error(field, OUT_OF_STEP))? as f64 * step_us
            };
            if counted_us >= TIME_US_MAX
                || row.mapping.column(TIME).is_some() && time_us >= DATE_US_MIN
            {
                return Err(row.error(
                    TIME,
                    "is too large for the number of a sample, which usage.step makes it",
                ));
            }
            time_us = whole_amount(counted_us);
        }

        let origin_us = if time_us >= DATE_US_MIN { self.context.origin_us } else { 0 };
        if time_us >= DATE_US_MIN && origin_us == 0 {
            return Err(row
                .error(TIME, "is a date, but the trace has no dates: write seconds on its clock"));
        }
        let line = u32::try_from(row.records.rows.line()).unwrap_or(u32::MAX);
        Ok(Sample {
            time_us: time_us.cast_signed() - origin_us.cast_signed(),
            cpu: Amount::MISSING,
            memory: Amount::MISSING,
            origin: Origin { file: self.context.file, line },
        })
    }

    fn doubt_percentage(&mut self, row: Row<'_>, field: usize, examiner: &mut Examiner) {
        let Row { records, mapping } = row;
        if !self.has_doubted_percentage
            && !mapping.has(CPU_SIZE)
            && mapping.is_unexplained_percentage(records, field)
        {
            let column = if field == CPU { mapping.column_name(records, field) } else { VALUE };
            let note =
                Note::PercentOfCore { column: column.to_owned(), pasteable: pasteable(column) };
            examiner.tell_once(&records.file.label, note);
            self.has_doubted_percentage = true;
        }
    }

    fn keep(
        &mut self,
        row: Row<'_>,
        subject: Subject,
        container: &Container,
        sample: Sample,
        examiner: &mut Examiner,
    ) -> Result<(), TraceError> {
        if sample.cpu.is_missing() && sample.memory.is_missing() {
            return Ok(());
        }
        if sample.time_us < 0 {
            let time = || row.mapping.value(row.records, TIME).quoted();
            examiner.remark(FindingKind::ClippedValue, EARLY, &row.records.place(), time);
        }
        self.samples.add(subject, container, &[sample])
    }

    fn finish(self, table: &Table<'_>, examiner: &mut Examiner) -> Sorter {
        let has_day_numbers =
            look_like_day_numbers(self.first_us, self.last_us) && !table.mapping.has(STEP);
        if let Some(advice) = table.advice_about_day_numbers(TIME).filter(|_| has_day_numbers) {
            examiner.tell_once(&table.records.file.label, advice);
        }
        self.samples
    }
}

/// Returns the column that has exactly this name, and has its values read.
fn label_column(table: &mut Table<'_>, label: &str) -> Option<usize> {
    let column = table.records.rows.names().iter().position(|name| name == label)?;
    table.records.rows.want(column);
    Some(column)
}

/// Refuses a file whose header has a unit that is not understood. Not even a lenient reader skips the rows for that.
fn refuse_unknown_units(row: Row<'_>, fields: &[usize]) -> Result<(), TraceError> {
    let Row { records, mapping } = row;
    for &field in fields {
        if let Some(Note::UnknownUnit { column, unit, field, pasteable, units, .. }) =
            mapping.doubt_about_unit(records, field)
        {
            let problem = problem!(
                UnclearUnit,
                "the unit {unit:?} of the column {column:?} is not understood: convert the values, choose another column, or add \
                 {--columns=<field>=<pasteable>:UNIT}, where UNIT is one of {units}",
                unit,
                column,
                field,
                pasteable,
                units
            );
            return Err(TraceError::Unreadable { file: records.file.label.to_string(), problem });
        }
    }
    Ok(())
}
