//! Looks at a file's header and its first rows, and completes its layout.

mod values;

use std::collections::BTreeMap;

use traces_model::error::TraceError;
use traces_tables::input::InputFile;
use traces_tables::mapped::units::Kind;
use traces_tables::mapped::{Choice, Table, pasteable};
use traces_tables::rows::plain;
use warnings::{Problem, problem};

use super::containers::ContainerLabels;
use super::layout::{
    CONTAINER, CPU, CPU_SIZE, ID, Layout, NAMESPACE, RAM, SERVICE, STEP, SubjectColumn, TIME,
};
use super::metrics::{is_no_usage, refuse_counter, resource_in, stem};
use super::prometheus::{Legend, VALUE};
use super::subjects::Subjects;

/// The columns and labels that may name a subject, the likeliest first.
const SUBJECT_COLUMNS: [&str; 13] = [
    EXPORTED_POD,
    "pod",
    "pod_name",
    "k8s_pod_name",
    "jobid",
    "job_id",
    "slurmjobid",
    "vm",
    "vm_name",
    "name",
    "id",
    "container",
    "job",
];

/// Prometheus renames the labels of a series so if the exporter's own pod has the usual labels.
const EXPORTED_POD: &str = "exported_pod";
const EXPORTED_NAMESPACE: &str = "exported_namespace";
const EXPORTED_CONTAINER: &str = "exported_container";

/// The number of rows in which a column of any name is searched for subjects.
const SEARCHED_ROW_COUNT: usize = 1000;

fn position_of(names: &[String], wanted: &str) -> Option<usize> {
    names.iter().position(|name| plain(name) == plain(wanted))
}

/// A file as the user's choices and the usual names map it.
pub(super) struct Inspection<'a, 't> {
    pub layout: &'a mut Layout,
    pub table: Table<'t>,
    pub file: &'a InputFile,
    pub subjects: &'a Subjects,
    pub is_one_of_several: bool,
}

impl Inspection<'_, '_> {
    /// Completes the layout, which has the user's choices so far.
    pub(super) fn complete(mut self, user: &[Choice<'_>]) -> Result<(), TraceError> {
        // The errors are made while the table is still at its header.
        let unapplied = self.unapplied_choices(user);
        self.decide()?;
        self.check_choices(user, unapplied)
    }

    fn names(&self) -> &[String] {
        self.table.records.rows.names()
    }

    fn has(&self, field: usize) -> bool {
        self.table.mapping.has(field)
    }

    fn decide(&mut self) -> Result<(), TraceError> {
        let names = self.names().to_vec();
        self.layout.narrow_to(&self.table);
        let has_id = self.has(ID) || self.has(SERVICE);
        let has_every_field = has_id && self.has(TIME) && self.has(CPU) && self.has(RAM);

        let is_own_column = |field| {
            self.table.mapping.column(field).is_some_and(|column| plain(&names[column]) != VALUE)
        };
        let has_amounts = is_own_column(CPU) || is_own_column(RAM);
        let has_value = position_of(&names, VALUE).is_some();
        if !has_amounts && !has_value && !has_id && self.find_subject_columns()? {
            return Ok(());
        }

        self.find_subjects_of_rows();
        if !has_amounts && has_value {
            self.map_value(has_every_field && !self.is_one_of_several)?;
        }
        self.find_size_of_percentage();
        let has_time = self.has(TIME) || self.has(STEP);
        let is_named = self.layout.numbered_columns.is_empty() || has_amounts && has_time;
        if !is_named {
            return Err(self.ask_for_columns());
        }
        Ok(())
    }

    /// Takes each column but the time for a subject, if the file has a column per subject. Returns whether it has.
    fn find_subject_columns(&mut self) -> Result<bool, TraceError> {
        let id_in = |name| {
            let Some(legend) = Legend::parse(name) else { return name };
            let ids = || SUBJECT_COLUMNS.iter().filter_map(|label| legend.label(label));
            ids().find(|id| self.subjects.knows(id)).or_else(|| ids().next()).unwrap_or(name)
        };
        let names = self.table.records.rows.names();
        // Among several files, one may well have only subjects that are not replayed.
        let is_field = |name: &String| {
            resource_in(name).is_some() || SUBJECT_COLUMNS.contains(&&*name.to_lowercase())
        };
        let is_of_others = self.is_one_of_several
            && self.has(TIME)
            && resource_in(stem(self.file)).is_some()
            && !names.iter().any(|name| Legend::parse(name).is_none() && is_field(name));
        if !is_of_others && !names.iter().any(|name| self.subjects.knows(id_in(name))) {
            return Ok(false);
        }
        // Without the time, any column could be taken for a subject.
        if !self.has(TIME) && !self.has(STEP) {
            let first = pasteable(&names[0]);
            let advice = problem!(
                UnclearColumn,
                "; if the first column has the times, add {--columns=usage.time=<first>}",
                first
            );
            return Err(self.table.records.lacks("time", advice));
        }

        let is_of_subject = |&(column, name): &(usize, &String)| {
            !name.is_empty() && self.table.mapping.column(TIME) != Some(column)
        };
        let mut series: Vec<(usize, &String)> =
            names.iter().enumerate().filter(is_of_subject).collect();
        let metric_of = |name| Legend::parse(name).map_or("", |legend| legend.metric);
        let mut other_series = Vec::new();
        if !series.is_empty() && series.iter().all(|&(_, name)| is_no_usage(metric_of(name))) {
            self.refuse_other_metrics(
                &series.iter().map(|&(_, name)| metric_of(name).to_owned()).collect(),
            )?;
        } else {
            let others = series.extract_if(.., |&mut (_, name)| is_no_usage(metric_of(name)));
            other_series.extend(others.map(|(column, _)| column));
        }

        let mut columns = Vec::new();
        for (column, name) in series {
            let legend = Legend::parse(name);
            let label = |wanted| legend.as_ref()?.label(wanted);
            let container = ContainerLabels {
                container: [EXPORTED_CONTAINER, "container", "k8s_container_name"]
                    .into_iter()
                    .find_map(label)
                    .unwrap_or_default(),
                id: label("id").unwrap_or_default(),
                name: label("name").unwrap_or_default(),
            };
            let metric = metric_of(name);
            refuse_counter(metric, self.file)?;
            let resource =
                self.resource_of_values(metric).ok_or_else(|| self.ask_for_resource())?;
            columns.push(SubjectColumn {
                column,
                id: id_in(name).to_owned(),
                namespace: [EXPORTED_NAMESPACE, "namespace", "k8s_namespace_name"]
                    .into_iter()
                    .find_map(label)
                    .map(str::to_owned),
                container: container.into(),
                resource,
                unit: self.unit_of_values(resource, metric)?,
            });
        }
        self.layout.subject_columns = columns;
        self.layout.other_series = other_series;
        self.layout.reads_file_name = true;
        Ok(true)
    }

    /// Chooses the column of ids, or else the file's name.
    fn find_subjects_of_rows(&mut self) {
        if self
            .layout
            .choice(ID)
            .or(self.layout.choice(SERVICE))
            .is_some_and(|choice| choice.column != "-")
        {
            return;
        }
        let mapped: Vec<usize> =
            [ID, SERVICE].iter().filter_map(|&field| self.table.mapping.column(field)).collect();
        let named = SUBJECT_COLUMNS.iter().filter_map(|name| position_of(self.names(), name));
        let mut likely: Vec<usize> = named.chain(mapped.iter().copied()).collect();
        // The labels `job` and `service` of a pod's series are about the exporter.
        let pod = position_of(self.names(), EXPORTED_POD).or(position_of(self.names(), "pod"));
        let preferred =
            pod.filter(|_| self.layout.is_prometheus).map_or(mapped.clone(), |pod| vec![pod]);
        likely.retain(|column| !preferred.contains(column));
        let is_named_by_file = self.subjects.knows(stem(self.file));

        let found = self.column_with_subjects(&preferred, &likely, !is_named_by_file);
        let fallback = preferred.first().or(likely.first().filter(|_| !is_named_by_file));
        match found.or(fallback.copied()) {
            Some(column) if mapped.contains(&column) && preferred == mapped => {}
            Some(column) => {
                let name = self.names()[column].clone();
                self.layout.choose(ID, &name, None);
                self.layout.choose(SERVICE, "-", None);
                if name == EXPORTED_POD {
                    for (field, label) in
                        [(NAMESPACE, EXPORTED_NAMESPACE), (CONTAINER, EXPORTED_CONTAINER)]
                    {
                        if position_of(self.names(), label).is_some() {
                            self.layout.choose(field, label, None);
                        }
                    }
                }
                // `kubectl top pod --containers` has these two columns.
                if name == "POD" && self.names().iter().any(|name| name == "NAME") {
                    self.layout.choose(CONTAINER, "NAME", None);
                }
            }
            None if is_named_by_file || self.is_one_of_several => {
                self.layout.id_of_file = Some(stem(self.file).to_owned());
                self.layout.reads_file_name = true;
            }
            None => {}
        }
    }

    /// Returns a column that names a subject: a `preferred` one if there is any, else a `likely` one, else perhaps any other.
    fn column_with_subjects(
        &mut self,
        preferred: &[usize],
        likely: &[usize],
        searches_all: bool,
    ) -> Option<usize> {
        let others = if searches_all { self.table.records.want_unread() } else { Vec::new() };
        let rows = &mut self.table.records.rows;
        likely.iter().for_each(|&column| rows.want(column));

        let mut of_likely = None;
        let mut of_others = None;
        for count in 0.. {
            let searches_others =
                count < SEARCHED_ROW_COUNT && !others.is_empty() && of_others.is_none();
            let searches_likely = !likely.is_empty() && of_likely.is_none();
            if preferred.is_empty() && (of_likely.is_some() || !searches_likely && !searches_others)
            {
                break;
            }
            let Some(row) = rows.advance() else { break };
            let id = |column: usize| rows.get(column).text().filter(|_| row.is_ok());
            let names_subject =
                |&column: &usize| id(column).is_some_and(|id| self.subjects.knows(&id));
            if let Some(column) = preferred.iter().copied().find(names_subject) {
                return Some(column);
            }
            of_likely = of_likely.or_else(|| likely.iter().copied().find(names_subject));
            if searches_others {
                // A number in a column of any name may be the id of a job by chance.
                let is_word =
                    |&column: &usize| id(column).is_some_and(|id| id.parse::<f64>().is_err());
                of_others = others.iter().copied().filter(is_word).find(names_subject);
            }
        }
        of_likely.or(of_others)
    }

    /// Next to `CPU usage [%]`, a column `CPU cores` is the size of a virtual machine, of which that is a percentage.
    fn find_size_of_percentage(&mut self) {
        let column = self.table.mapping.column(CPU).map(|column| &self.names()[column]);
        let is_percentage = column
            .is_some_and(|name| plain(name) == "cpuusage" && name.contains('%'))
            && self.layout.choice(CPU).is_none_or(|choice| choice.unit.is_none());
        if let Some(size) = position_of(self.names(), "CPU cores").filter(|_| is_percentage) {
            let size = self.names()[size].clone();
            self.layout.choose(CPU_SIZE, &size, None);
        }
    }

    /// Returns the error for a file without a header.
    fn ask_for_columns(&self) -> TraceError {
        let count = self.names().len();
        let (columns, example) = match count {
            1 => (
                "its only column is column1".to_owned(),
                "usage.cpu=column1:percent-of-request,usage.step=5min",
            ),
            _ => (
                format!("its columns are column1 to column{count}"),
                "usage.time=COLUMN,usage.cpu=COLUMN:UNIT,usage.ram=COLUMN:UNIT",
            ),
        };
        let problem = problem!(
            UnclearColumn,
            "the file has no header, so {columns}: say what they hold, as in {--columns=<example>}; \
             the units of CPU are {units}, usage.step states the time between rows that have no times, and usage.id names \
             a column of jobs",
            units = self.table.mapping.unit_names(Kind::Devices),
            columns,
            example
        );
        TraceError::Row { file: self.file.label.to_string(), line: 1, problem }
    }

    /// Returns an error for each choice whose column the file lacks, by the position of the choice.
    fn unapplied_choices(&self, user: &[Choice<'_>]) -> BTreeMap<usize, TraceError> {
        let unapplied =
            user.iter().enumerate().filter(|(_, choice)| !choice.applies_to(self.names()));
        unapplied
            .map(|(position, choice)| {
                (position, self.table.records.lacks(choice.column, Problem::default()))
            })
            .collect()
    }

    /// Keeps the errors about unapplied choices for later. For the only file, they are final.
    fn check_choices(
        &mut self,
        user: &[Choice<'_>],
        mut unapplied: BTreeMap<usize, TraceError>,
    ) -> Result<(), TraceError> {
        if !self.layout.subject_columns.is_empty() {
            unapplied.retain(|&position, _| plain(user[position].column) != VALUE);
        }
        if !self.is_one_of_several
            && let Some((_, error)) = unapplied.pop_first()
        {
            return Err(error);
        }
        self.layout.unapplied_choices = unapplied;
        Ok(())
    }
}
