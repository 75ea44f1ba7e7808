//! The rows of a table of jobs.

use std::borrow::Cow;
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cell::{Band, Priority};
use traces_model::doctor::Topic;
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;
use traces_model::scale::priority_of;
use traces_model::submissions::Run;
use traces_tables::input::{InputFile, Reach, files_in, label};
use traces_tables::mapped::mapping::Mapping;
use traces_tables::mapped::units::DateOrder;
use traces_tables::mapped::{Choice, Opening, with_date_order};
use traces_tables::records::Records;
use traces_tables::rows::items;
use warnings::{GpuColumn, Note, problem};

use super::eligible::EligibleColumn;
use super::extra_columns::ExtraRows;
use super::plausibility;
use super::preset::{Extra, Preset};
pub use super::row::JobRow;
use super::rows::JobRows;
use crate::format::Reader;
use crate::job_fields::{
    ACCOUNT, AFTER, CPU, DEFAULTS, DISK, DURATION, ELIGIBLE, END, FEATURES, FIELDS, GANG, GPU,
    GPU_TYPE, HOSTS, ID, KIND, MAX_TASKS, MIN_TASKS, NODES, PARTITION, PER_MACHINE, PRIORITY, RAM,
    REQUESTED, SCHEMA, SERVICE, START, STATE, STEPS, SUBMIT, TASKS, USER,
};
use crate::machines::machine_table::{self, choices};

/// Beginnings of the states of a job that did not finish.
const FAILED: [&str; 10] =
    ["fail", "cancel", "kill", "time", "deadline", "boot", "node", "out", "preempt", "error"];

/// Names by their numbers. Number 0 is the lack of a name. The map is never iterated.
#[derive(Debug)]
pub struct Names {
    /// The names, by their numbers.
    pub all: Vec<String>,
    numbers: HashMap<String, u32>,
}

impl Names {
    pub(crate) fn number(&mut self, name: Option<&str>) -> u32 {
        let Some(name) = name else { return 0 };
        if let Some(&number) = self.numbers.get(name) {
            return number;
        }
        let number = u32::try_from(self.all.len()).expect("a table has fewer rows");
        self.all.push(name.to_owned());
        self.numbers.insert(name.to_owned(), number);
        number
    }
}

/// The jobs of a table.
#[derive(Debug)]
pub struct Jobs {
    /// The file, or the folder of the files.
    pub(crate) file: Arc<str>,
    files: Vec<Arc<str>>,
    /// The jobs.
    pub rows: JobRows,
    /// The names of their users.
    pub users: Names,
    pub(crate) accounts: Names,
    /// The names of their partitions.
    pub partitions: Names,
    pub(crate) features: Names,
    /// The names of their services.
    pub services: Names,
    pub(crate) hosts: Names,
    pub(crate) kinds: Names,
    pub(crate) extra_columns: ExtraRows,
    /// Whether the table tells submissions from starts.
    pub(crate) has_waits: bool,
    pub(crate) has_ids: bool,
    /// Why no job may have a GPU, and what helps.
    pub(crate) gpus_in: GpuColumn,
    /// Whether a job that is larger than a node spans nodes.
    pub(crate) spans: bool,
    /// The fields that the user leaves out with `FIELD=-`.
    ignored_fields: Vec<usize>,
}

/// Lists the files of a table that is a folder. Spark and Arrow begin the names of their own files with `_`.
pub(crate) fn table_files(
    folder: &Path,
    examiner: &mut Examiner,
) -> Result<Vec<PathBuf>, TraceError> {
    let is_data = |name: &str| {
        !name.starts_with('_') && !name.starts_with("readme") && !name.ends_with(".md")
    };
    Ok(files_in(folder, Reach::Recursive, is_data, examiner)?.into_iter().map(|it| it.1).collect())
}

impl Jobs {
    /// Begins an empty list. `file` names it in messages, and `spans` is as in a [`Preset`].
    pub(crate) fn new(file: Arc<str>, spans: bool) -> Self {
        let names = |none: &str| Names { all: vec![none.to_owned()], numbers: HashMap::new() };
        Self {
            files: vec![file.clone()],
            file,
            rows: JobRows::default(),
            users: names("unknown"),
            accounts: names("unknown"),
            partitions: names(""),
            features: names(""),
            has_waits: false,
            has_ids: false,
            services: names(""),
            hosts: names(""),
            kinds: names(""),
            extra_columns: ExtraRows::default(),
            gpus_in: Preset::PLAIN.gpus_in,
            spans,
            ignored_fields: Vec::new(),
        }
    }

    /// Whether the user leaves a field out.
    pub(crate) fn ignores(&self, field: usize) -> bool {
        self.ignored_fields.contains(&field)
    }

    pub(crate) fn place(&self, job: &JobRow) -> Place {
        Place { file: self.files[job.file as usize].clone(), line: job.line }
    }

    /// Counts a job of a kind that `rows` describes in the plural.
    pub(crate) fn remark(
        &self,
        examiner: &mut Examiner,
        kind: FindingKind,
        rows: impl Into<Topic>,
        job: &JobRow,
    ) {
        examiner.remark(kind, rows, &self.place(job), || format!("job {}", job.name));
    }

    /// Reads a file, or all files in and below a folder as one table.
    pub fn read(reader: &mut Reader<'_>, path: &Path, preset: &Preset) -> Result<Self, TraceError> {
        if !path.is_dir() {
            let file = reader.read_table(path)?;
            return Self::of(reader, &file, preset);
        }
        let (paths, name) = (table_files(path, &mut reader.examiner)?, label(path));
        let is_keyed = |it: &PathBuf| {
            it.strip_prefix(path)
                .is_ok_and(|it| it.parent().is_some_and(|it| label(it).contains('=')))
        };
        if paths.iter().any(is_keyed) {
            reader.examiner.tell(&name, Note::FolderValues);
        }
        let files: Vec<InputFile> =
            paths.iter().map(|it| reader.read_table(it)).collect::<Result<_, _>>()?;
        Self::of_files(reader, name.into(), &files, preset)
    }

    pub(crate) fn of(
        reader: &mut Reader<'_>,
        file: &InputFile,
        preset: &Preset,
    ) -> Result<Self, TraceError> {
        Self::of_files(reader, file.label.clone(), std::slice::from_ref(file), preset)
    }

    fn of_files(
        reader: &mut Reader<'_>,
        name: Arc<str>,
        files: &[InputFile],
        preset: &Preset,
    ) -> Result<Self, TraceError> {
        let user = choices(reader)?;
        with_date_order(&mut reader.examiner, |order, examiner| {
            let mut jobs =
                Self { gpus_in: preset.gpus_in, ..Self::new(name.clone(), preset.spans) };
            jobs.files = files.iter().map(|it| it.label.clone()).collect();
            let is_ignored = |&field: &usize| {
                user.iter().any(|choice| choice.field == FIELDS[field].name && choice.column == "-")
            };
            jobs.ignored_fields = (0..FIELDS.len()).filter(is_ignored).collect();
            let mut columns = plausibility::Columns::default();
            for (file, number) in files.iter().zip(0..) {
                columns = jobs.add_file((file, number), preset, (&user, order), examiner)?;
            }
            (preset.finish)(&mut jobs, examiner);
            plausibility::check(&mut jobs, &columns, examiner);
            Ok(jobs)
        })
    }

    fn add_file(
        &mut self,
        (file, file_number): (&InputFile, u32),
        preset: &Preset,
        (user, order): (&[Choice<'_>], Option<DateOrder>),
        examiner: &mut Examiner,
    ) -> Result<plausibility::Columns, TraceError> {
        let opening = Opening {
            schema: &SCHEMA,
            user,
            defaults: &preset.choices(),
            extra: preset.extra,
            without_header: preset.without_header,
            own_rows: preset.rows,
            order,
            skips_absent_columns: false,
        };
        let mut table = opening.open(file)?;
        table.records.stand_ins = preset.stand_ins;
        let is_mapped: [bool; FIELDS.len()] = std::array::from_fn(|field| table.mapping.has(field));
        let has = |field: usize| is_mapped[field];
        let lacks = |field: usize| match preset.time_advice {
            Some(advice) => table.records.lacks(FIELDS[field].name, advice.into()),
            None => table.lacks(field),
        };
        if !has(SUBMIT) && !has(START) {
            return Err(lacks(SUBMIT));
        }
        let has_times = has(DURATION) || has(START) && has(END);
        // Beside run times, a column of steps is the work only if the user says so.
        let has_steps =
            has(STEPS) && (!has_times || user.iter().any(|it| it.field == FIELDS[STEPS].name));
        if has_steps {
            examiner.tell_once(&file.label, Note::WorkInSteps);
        } else if has(STEPS) {
            examiner.tell_once(&file.label, Note::UnreadSteps);
        }
        if preset.needs_times && !has_times && !has_steps {
            return Err(lacks(DURATION));
        }
        let extra: Vec<Option<usize>> =
            preset.extra.iter().map(|name| table.records.column(name)).collect::<Result<_, _>>()?;
        table.report_columns(examiner);
        // A named format knows its columns.
        if preset.columns.is_empty() && preset.extra.is_empty() {
            table.report_likely_columns(examiner, |field| field != DURATION);
        }
        let unread = self.extra_columns.begin_file(&mut table.records);
        let (records, mapping) = (&table.records, &table.mapping);
        let named = |field, is_wanted: bool| {
            is_wanted.then(|| mapping.column_name(records, field).to_owned())
        };
        let columns = plausibility::Columns {
            has_ids: has(ID),
            day_number_advice: table.advice_about_day_numbers(if has(SUBMIT) {
                SUBMIT
            } else {
                START
            }),
            requested: named(REQUESTED, has(REQUESTED)),
            has_bare_limits: mapping.has_bare_numbers(REQUESTED),
            bare_duration: named(DURATION, mapping.lacks_unit(DURATION)),
            is_of_workbook: file.is_workbook(),
        };
        let jobs = self;
        jobs.has_ids = has(ID);
        jobs.has_waits = has(SUBMIT) && has(START) && (jobs.has_waits || file_number == 0);
        let mut count = jobs.rows.len() as u64;
        let chosen = [CPU, RAM, GPU, NODES, DURATION, GPU_TYPE]
            .map(|at| user.iter().any(|it| it.field == FIELDS[at].name));
        let mut eligible =
            EligibleColumn::new(user.iter().any(|choice| choice.field == FIELDS[ELIGIBLE].name));
        table.for_each(examiner, |records, mapping, examiner| {
            count += 1;
            let mut job = jobs.row(records, mapping, count, preset)?;
            job.file = file_number;
            let mut extra = Extra { records, columns: &extra, examiner };
            plausibility::forget_zero_dates(&mut job, &mut extra);
            let JobRow { milli_cpu, ram, milli_gpu, nodes, duration, .. } = job;
            if !(preset.adjust)(&mut job, &mut extra)? {
                return Ok(());
            }
            // What the user chose holds against what the format says.
            job.milli_cpu = if chosen[0] { milli_cpu } else { job.milli_cpu };
            job.ram = if chosen[1] { ram } else { job.ram };
            job.milli_gpu = if chosen[2] { milli_gpu } else { job.milli_gpu };
            job.nodes = if chosen[3] { nodes } else { job.nodes };
            job.duration =
                if chosen[4] && job.otherwise != Run::Never { duration } else { job.duration };
            if chosen[5] {
                machine_table::check_length(records, mapping.column(GPU_TYPE))?;
                job.gpu_type = mapping.text(records, GPU_TYPE).map(Into::into);
            }
            job.gpu_type.take_if(|name| {
                job.milli_gpu == 0 || ["any", "*"].contains(&&*name.to_lowercase())
            });
            job.submit = job.submit.or(job.start.filter(|_| !has(SUBMIT)));
            if job.submit.is_none() {
                let field = if has(SUBMIT) { SUBMIT } else { START };
                return Err(mapping.error(records, field, "is empty"));
            }
            if has(DURATION) && job.duration == duration {
                plausibility::compare_duration(&job, &mut extra);
            }
            if mapping.text(records, PARTITION).is_some_and(|it| items(&it).nth(1).is_some()) {
                extra.remark(
                    FindingKind::ClippedValue,
                    "jobs of several partitions, which get the first",
                    &job,
                );
            }
            for (field, rows) in DEFAULTS {
                if mapping.is_empty(records, field) {
                    extra.remark(FindingKind::ImputedValue, rows, &job);
                }
            }
            if let (None, Some(start), Some(end)) = (job.duration, job.start, job.end) {
                let wrong = || mapping.error(records, END, "is before the start");
                job.duration = Some(end.checked_sub(start).ok_or_else(wrong)?);
            }
            if job.tasks > 1 && job.nodes > 1 {
                let problem =
                    problem!("does not go with several tasks: add {--columns=tasks=-} or nodes=-");
                return Err(mapping.error(records, NODES, problem));
            }
            if has_steps {
                job.steps = Some(
                    mapping
                        .amount(records, STEPS)?
                        .ok_or_else(|| mapping.error(records, STEPS, "is empty"))?,
                );
            }
            eligible.read(records, mapping, &job, jobs.rows.len(), examiner)?;
            job.extra_row = Some(jobs.extra_columns.add_row(records, &unread, mapping.order));
            jobs.rows.push(job);
            jobs.rows.check()
        })?;
        eligible.apply(jobs, &file.label, examiner);
        Ok(columns)
    }

    fn row(
        &mut self,
        records: &Records<'_>,
        mapping: &Mapping,
        number: u64,
        preset: &Preset,
    ) -> Result<JobRow, TraceError> {
        let amount = |field| mapping.amount(records, field);
        let text = |field| mapping.text(records, field);
        let wrong = |field, problem| mapping.error(records, field, problem);
        let count = |field| match amount(field)? {
            None => Ok(None),
            Some(count) => u32::try_from(count).map(Some).map_err(|_| wrong(field, "is too large")),
        };
        let name = mapping.name(records, ID).map_or_else(|| number.to_string(), Cow::into_owned);
        let priority = match text(PRIORITY) {
            None => priority_of(preset.band),
            Some(text) => {
                let band = Band::ALL.into_iter().find(|it| it.name().eq_ignore_ascii_case(&text));
                let number = || Priority::new(u16::try_from(count(PRIORITY).ok()??).ok()?);
                let problem = || {
                    problem!("is neither 0 to 450 nor a band; {--columns=priority=-} leaves it out")
                };
                band.map(priority_of)
                    .or_else(number)
                    .ok_or_else(|| mapping.error(records, PRIORITY, problem()))?
            }
        };
        let is_gang = match text(GANG).map(|it| it.to_lowercase()).as_deref() {
            None => None,
            Some("true" | "yes" | "1" | "1.0") => Some(true),
            Some("false" | "no" | "0" | "0.0") => Some(false),
            Some(_) => return Err(wrong(GANG, "is neither true nor false")),
        };
        let begins = |state: &str, word: &str| {
            state.get(..word.len()).is_some_and(|it| it.eq_ignore_ascii_case(word))
        };
        let start = amount(START)?;
        let never_ran = mapping.has(START) && start.is_none();
        let tasks = count(TASKS)?.unwrap_or(1);
        if tasks == 0 {
            return Err(wrong(TASKS, "is no number of tasks"));
        }
        let bounds = [count(MIN_TASKS)?, count(MAX_TASKS)?].map(|it| it.unwrap_or(tasks));
        if !(1..=tasks).contains(&bounds[0]) {
            return Err(wrong(MIN_TASKS, "is not from 1 to the job's number of tasks"));
        } else if bounds[1] < tasks {
            return Err(wrong(MAX_TASKS, "is below the job's number of tasks"));
        }
        let nodes = count(NODES)?;
        Ok(JobRow {
            kind: self.kinds.number(mapping.name(records, KIND).as_deref()),
            bounds: Some(bounds).filter(|it| it[0] < it[1]),
            user: self.users.number(mapping.name(records, USER).as_deref()),
            partition: self
                .partitions
                .number(text(PARTITION).as_deref().and_then(|it| items(it).next())),
            account: self.accounts.number(mapping.name(records, ACCOUNT).as_deref()),
            features: self.features.number(text(FEATURES).as_deref()),
            service: self.services.number(text(SERVICE).as_deref()),
            hosts: self.hosts.number(text(HOSTS).as_deref()),
            submit: amount(SUBMIT)?,
            start,
            end: amount(END)?,
            duration: amount(DURATION)?,
            otherwise: if never_ran { Run::Never } else { Run::Unmeasured },
            has_failed: text(STATE).is_some_and(|it| FAILED.iter().any(|word| begins(&it, word))),
            requested: amount(REQUESTED)?,
            milli_cpu: amount(CPU)?,
            ram: amount(RAM)?,
            milli_gpu: amount(GPU)?.unwrap_or(0),
            disk: amount(DISK)?.unwrap_or(0),
            tasks,
            nodes: nodes.unwrap_or(1).max(1),
            states_nodes: nodes.is_some_and(|count| count > 0),
            is_gang,
            per_machine: count(PER_MACHINE)?.unwrap_or(0),
            priority,
            after: text(AFTER).map_or(Vec::new(), |it| items(&it).map(str::to_owned).collect()),
            ..JobRow::new(records.rows.line(), name)
        })
    }
}
