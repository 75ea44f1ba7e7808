//! How a file of usage is read: where it has the subjects, and which resource its values are.
//!
//! A file has a row for each sample, or a column for each subject. The subject of a row is in a column, or is the file's name.

use std::collections::BTreeMap;

use traces_model::error::TraceError;
use traces_tables::input::InputFile;
use traces_tables::mapped::units::{DateOrder, Kind};
use traces_tables::mapped::{Choice, Field, KnownLayout, Opening, Schema, Table};
use traces_tables::rows::plain;

use super::containers::Container;
use super::inspection::Inspection;
use super::prometheus::{self, VALUE};
use super::samples::Resource;
use super::subjects::Subjects;
use crate::job_fields::BESIDE_JOBS;

/// No name of a resource is tentative, because to drop such a column would hide its wrong values.
pub(super) const SCHEMA: Schema = Schema {
    prefix: "usage.",
    fields: &[
        Field::new("id", Kind::Text, "jobid id job vmid").suggested_by("job pod vm name"),
        Field::new("service", Kind::Text, "service"),
        crate::series::TIME_FIELD.or_tentatively(
            "timeutc timestamputc utctime dateutc pointtime unixtime unixtimestamp epoch ts",
        ),
        Field::new("cpu", Kind::Devices, "cpu cpus cores cpuusage cpuused usagecpu cpuperc cpupct")
            .suggested_by("cpu cpus cores"),
        Field::new(
            "ram",
            Kind::Bytes,
            "ram memory mem memoryusage memusage ramusage memoryused memused usagememory memusagelimit",
        )
        .suggested_by("ram mem memory rss"),
        Field::new("namespace", Kind::Text, "").or_tentatively("namespace k8snamespacename podnamespace kubernetesnamespace"),
        Field::new("container", Kind::Text, "").or_tentatively("container containername k8scontainername"),
        Field::new("step", Kind::Duration, ""),
        Field::new("cpu-size", Kind::Devices, ""),
    ],
    required: &[&[ID, SERVICE], &[TIME, STEP], &[CPU, RAM]],
    summed: &[CPU],
    has_measured_amounts: true,
    layouts: &[GRID_WORKLOADS_ARCHIVE],
    ..BESIDE_JOBS
};
pub(super) const ID: usize = 0;
pub(super) const SERVICE: usize = 1;
pub(super) const TIME: usize = 2;
pub(super) const CPU: usize = 3;
pub(super) const RAM: usize = 4;
pub(super) const NAMESPACE: usize = 5;
pub(super) const CONTAINER: usize = 6;
pub(super) const STEP: usize = 7;
pub(super) const CPU_SIZE: usize = 8;

const NAMED_BY_FILE: Schema = Schema { required: &[&[TIME, STEP], &[CPU, RAM]], ..SCHEMA };
const COLUMN_PER_SUBJECT: Schema = Schema { required: &[&[TIME, STEP]], ..SCHEMA };

/// The traces of Bitbrains and Materna. Whatever the header says, their times are seconds, and their sizes are powers of two.
const GRID_WORKLOADS_ARCHIVE: KnownLayout = KnownLayout {
    signature: &["CPU cores", "Memory capacity provisioned [KB]"],
    columns: &["time=Timestamp [ms]:s", "ram=Memory usage [KB]:KiB"],
};

/// A part of `--columns`, of the user's or our own.
#[derive(Clone)]
pub(super) struct OwnChoice {
    field: String,
    pub column: String,
    pub unit: Option<String>,
}

/// A column that has the values of one subject.
pub(super) struct SubjectColumn {
    pub column: usize,
    pub id: String,
    pub namespace: Option<String>,
    pub container: Container,
    pub resource: Resource,
    pub unit: Option<String>,
}

/// The column that says for each row which resource its value is.
pub(super) struct MetricColumn {
    pub name: String,
    /// The metric that is read for each resource. Rows of other metrics are left out.
    pub metrics: Vec<(Resource, String)>,
}

/// How one file is read.
#[derive(Default)]
pub(super) struct Layout {
    choices: Vec<OwnChoice>,
    /// The names of the columns of a file without a header.
    pub numbered_columns: Vec<String>,
    pub is_prometheus: bool,
    /// The subject of all rows, if the file's name has it.
    pub id_of_file: Option<String>,
    pub subject_columns: Vec<SubjectColumn>,
    /// The positions of the columns whose series are no usage, such as limits.
    pub other_series: Vec<usize>,
    pub metric_column: Option<MetricColumn>,
    /// Whether the file's name may decide a subject or a resource.
    pub reads_file_name: bool,
    /// By their positions, the errors about the user's choices whose columns the file lacks.
    pub unapplied_choices: BTreeMap<usize, TraceError>,
}

pub(super) const fn field_of(resource: Resource) -> usize {
    match resource {
        Resource::Cpu => CPU,
        Resource::Memory => RAM,
    }
}

pub(super) fn option_name(field: usize) -> String {
    format!("{}{}", SCHEMA.prefix, SCHEMA.fields[field].name)
}

impl Layout {
    pub(super) fn of(
        file: &InputFile,
        user: &[Choice<'_>],
        subjects: &Subjects,
        is_one_of_several: bool,
    ) -> Result<Self, TraceError> {
        let mut layout = Self { is_prometheus: prometheus::is_answer(file), ..Self::default() };
        for Choice { field, column, unit } in user {
            let (field, column) = ((*field).to_owned(), (*column).to_owned());
            layout.choices.push(OwnChoice { field, column, unit: unit.map(str::to_owned) });
        }
        if !subjects.has_pods() {
            layout.choose(NAMESPACE, "-", None);
        }

        if !layout.is_prometheus {
            layout.numbered_columns = layout.numbered_columns_of(file)?;
        }
        let probe = Self {
            choices: layout.choices.clone(),
            numbered_columns: layout.numbered_columns.clone(),
            is_prometheus: layout.is_prometheus,
            ..Self::default()
        };
        probe.with_table(file, None, |table| {
            Inspection { layout: &mut layout, table, file, subjects, is_one_of_several }
                .complete(user)
        })?;
        Ok(layout)
    }

    /// Returns names for the columns if the file has no header.
    fn numbered_columns_of(&self, file: &InputFile) -> Result<Vec<String>, TraceError> {
        self.with_table(file, None, |table| {
            let has_column =
                (0..SCHEMA.fields.len()).any(|field| table.mapping.column(field).is_some());
            let count = match table.records.lacks_header() && !has_column {
                true => table.records.rows.names().len(),
                false => 0,
            };
            Ok((1..=count).map(|number| format!("column{number}")).collect())
        })
    }

    /// Keeps the choices that are about a table, and lets its sheet be the one that is read from now on.
    pub(super) fn narrow_to(&mut self, table: &Table<'_>) {
        let names = table.records.rows.names();
        self.choices
            .retain(|choice| choice.borrowed().applies_to(names) || plain(&choice.column) == VALUE);
        if let Some(sheet) = table.sheet() {
            let (field, column) = (format!("{}sheet", SCHEMA.prefix), sheet.to_owned());
            self.choices.push(OwnChoice { field, column, unit: None });
        }
    }

    /// Opens the file as far as this layout is decided.
    pub(super) fn with_table<T>(
        &self,
        file: &InputFile,
        order: Option<DateOrder>,
        read: impl FnOnce(Table<'_>) -> Result<T, TraceError>,
    ) -> Result<T, TraceError> {
        let schema = match self {
            _ if !self.subject_columns.is_empty() => &COLUMN_PER_SUBJECT,
            _ if self.id_of_file.is_some() => &NAMED_BY_FILE,
            _ => &SCHEMA,
        };
        let choices: Vec<Choice<'_>> = self.choices.iter().map(OwnChoice::borrowed).collect();
        let without_header: Vec<&str> = self.numbered_columns.iter().map(String::as_str).collect();
        let mut opening = Opening {
            order,
            extra: &["pod", VALUE],
            without_header: &without_header,
            skips_absent_columns: true,
            ..Opening::new(schema, &choices)
        };
        if self.is_prometheus {
            opening.own_rows = prometheus::open;
        }
        read(opening.open(file)?)
    }

    pub(super) fn choice(&self, field: usize) -> Option<&OwnChoice> {
        let name = option_name(field);
        self.choices.iter().find(|choice| choice.field == name)
    }

    /// Maps a field, unless it has a choice already.
    pub(super) fn choose(&mut self, field: usize, column: &str, unit: Option<&str>) {
        if self.choice(field).is_none() {
            let (field, column) = (option_name(field), column.to_owned());
            self.choices.push(OwnChoice { field, column, unit: unit.map(str::to_owned) });
        }
    }

    pub(super) fn replace(&mut self, field: usize, column: &str, unit: Option<&str>) {
        let name = option_name(field);
        self.choices.retain(|choice| choice.field != name);
        self.choose(field, column, unit);
    }

    /// Returns the user's choice that reads a resource from the column `value`.
    pub(super) fn choice_of_value(&self, resource: Resource) -> Option<&OwnChoice> {
        self.choice(field_of(resource)).filter(|choice| plain(&choice.column) == VALUE)
    }
}

impl OwnChoice {
    fn borrowed(&self) -> Choice<'_> {
        Choice { field: &self.field, column: &self.column, unit: self.unit.as_deref() }
    }
}
