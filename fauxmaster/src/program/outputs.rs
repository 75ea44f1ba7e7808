//! The files that a replay writes while it runs, and their state in a checkpoint.

use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::Args;
use replay::records::{AttemptRecord, JobRecord, RentalRecord, TaskRecord};
use serde::{Deserialize, Serialize};
use terminal::table::defuse;
use traces::events::RunEnd;
use traces::events::{Happened, TableWriter, TaskKey};
use traces::export::ReplayExport;
use traces::export::replay::SavedExport;
use traces::export::tables_2011::SavedTables;
use traces::google_2019::settings::ExportSettings;
use traces::history::History;

use super::mistaken_output::refuse_trace;
use crate::records::CsvFile;
use crate::run::Run;
use crate::work::Work;

#[derive(Args, Clone, Debug)]
pub(super) struct OutputArgs {
    /// Write all events to this folder in Google's 2011 trace format.
    ///
    /// `--trace google-2011:DIR` reads the folder back. Implies --per-processor.
    #[arg(long, value_name = "DIR", conflicts_with = "recorded")]
    pub(super) events: Option<PathBuf>,
    /// Write all events to this folder as Parquet files.
    ///
    /// The files use the schema of Google's 2019 trace. Implies --per-processor.
    #[arg(long, value_name = "DIR")]
    export: Option<PathBuf>,
    /// Replace names in the export with salted hashes, for publishing.
    #[arg(long, requires = "export")]
    hash_names: bool,
    /// Write one row per job to this CSV file.
    ///
    /// The file uses Batsim's column names. To read a job table, use --trace.
    #[arg(long, value_name = "FILE")]
    jobs: Option<PathBuf>,
    /// Write one row per task to this CSV file.
    #[arg(long, value_name = "FILE")]
    tasks: Option<PathBuf>,
    /// Write one row per task attempt to this CSV file.
    ///
    /// An attempt is one run of a task on one machine. The row gives the attempt's times, why it ended, and the work
    /// done.
    #[arg(long, value_name = "FILE")]
    attempts: Option<PathBuf>,
    /// Write one row per machine rental to this CSV file.
    ///
    /// The row gives the machine type, the rental's times, and why the rental ended.
    #[arg(long, value_name = "FILE")]
    rentals: Option<PathBuf>,
}

impl OutputArgs {
    /// Whether a trace of tasks on machines is written.
    pub(super) fn writes_trace(&self) -> bool {
        self.events.is_some() || self.export.is_some()
    }

    /// Checks that these are the files of the replay that wrote a checkpoint.
    pub(super) fn check_same(&self, saved: &SavedOutputs) -> anyhow::Result<()> {
        for (option, was_given, is_given) in [
            ("events", saved.events.is_some(), self.events.is_some()),
            ("export", saved.export.is_some(), self.export.is_some()),
            (
                "hash-names",
                saved.export.as_ref().is_some_and(SavedExport::hashes_names),
                self.hash_names,
            ),
            ("jobs", saved.jobs.is_some(), self.jobs.is_some()),
            ("tasks", saved.tasks.is_some(), self.tasks.is_some()),
            ("attempts", saved.attempts.is_some(), self.attempts.is_some()),
            ("rentals", saved.rentals.is_some(), self.rentals.is_some()),
        ] {
            let with = if was_given { "with" } else { "without" };
            ensure!(
                was_given == is_given,
                "the checkpoint is of a replay {with} --{option}: give the same options, or remove it"
            );
        }
        Ok(())
    }

    /// Refuses to replace a table that the user has probably meant as the input.
    pub(super) fn refuse_traces(&self) -> anyhow::Result<()> {
        for (option, path) in [
            ("jobs", &self.jobs),
            ("tasks", &self.tasks),
            ("attempts", &self.attempts),
            ("rentals", &self.rentals),
        ] {
            path.as_deref().map_or(Ok(()), |path| refuse_trace(option, path))?;
        }
        Ok(())
    }

    /// Iterates over all files and folders.
    pub(super) fn paths(&self) -> impl Iterator<Item = &PathBuf> {
        [&self.events, &self.export, &self.jobs, &self.tasks, &self.attempts, &self.rentals]
            .into_iter()
            .flatten()
    }
}

/// The files in the making. A trace begins with the first stretch.
pub(super) struct Outputs<'a> {
    args: &'a OutputArgs,
    tables: Option<TableWriter>,
    export: Option<ReplayExport>,
    /// What an export that has not begun is to say about the replay.
    settings: Option<ExportSettings>,
    pub jobs: Option<CsvFile>,
    pub tasks: Option<CsvFile>,
    pub attempts: Option<CsvFile>,
    pub rentals: Option<CsvFile>,
}

/// How far each file is written.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SavedOutputs {
    events: Option<SavedTables>,
    export: Option<SavedExport>,
    jobs: Option<u64>,
    tasks: Option<u64>,
    attempts: Option<u64>,
    rentals: Option<u64>,
}

fn in_folder(folder: Option<&PathBuf>) -> impl FnOnce() -> String {
    move || {
        format!("cannot write the events to `{}`", folder.map_or(Path::new(""), |it| it).display())
    }
}

impl<'a> Outputs<'a> {
    pub(super) fn create(args: &'a OutputArgs) -> anyhow::Result<Self> {
        let create = |path: &Option<PathBuf>| path.as_deref().map(CsvFile::create).transpose();
        let (jobs, tasks) = (create(&args.jobs)?, create(&args.tasks)?);
        let attempts =
            create(&args.attempts)?.map(|file| file.with_columns(AttemptRecord::COLUMNS));
        let rentals = create(&args.rentals)?.map(|file| file.with_columns(RentalRecord::COLUMNS));
        Ok(Self {
            args,
            tables: None,
            export: None,
            settings: None,
            jobs,
            tasks,
            attempts,
            rentals,
        })
    }

    /// Prepares for a replay with checkpoints, which goes on from one if `saved` is there.
    pub(super) fn resumable(self, saved: Option<SavedOutputs>) -> anyhow::Result<Self> {
        let args = self.args;
        let SavedOutputs { events, export, jobs, tasks, attempts, rentals } =
            saved.unwrap_or_default();
        let tables = args.events.as_ref().zip(events).map(|it| TableWriter::resume(it.0, it.1));
        let export = args.export.as_ref().zip(export).map(|it| ReplayExport::resume(it.0, it.1));
        Ok(Self {
            args,
            settings: self.settings,
            tables: tables.transpose().with_context(in_folder(args.events.as_ref()))?,
            export: export.transpose().with_context(in_folder(args.export.as_ref()))?,
            jobs: self.jobs.map(|it| it.resumable(jobs)).transpose()?,
            tasks: self.tasks.map(|it| it.resumable(tasks)).transpose()?,
            attempts: self.attempts.map(|it| it.resumable(attempts)).transpose()?,
            rentals: self.rentals.map(|it| it.resumable(rentals)).transpose()?,
        })
    }

    pub(super) fn save(&mut self) -> anyhow::Result<SavedOutputs> {
        let events = self.tables.as_mut().map(TableWriter::save).transpose();
        let export = self.export.as_mut().map(ReplayExport::save).transpose();
        Ok(SavedOutputs {
            events: events.with_context(in_folder(self.args.events.as_ref()))?,
            export: export.with_context(in_folder(self.args.export.as_ref()))?,
            jobs: self.jobs.as_mut().map(CsvFile::save).transpose()?,
            tasks: self.tasks.as_mut().map(CsvFile::save).transpose()?,
            attempts: self.attempts.as_mut().map(CsvFile::save).transpose()?,
            rentals: self.rentals.as_mut().map(CsvFile::save).transpose()?,
        })
    }

    /// Begins a stretch. `is_new` says that its history is not that of the stretch before.
    pub(super) fn begin(&mut self, history: &History, is_new: bool) -> anyhow::Result<()> {
        let OutputArgs { events, export, hash_names, .. } = self.args;
        match (&mut self.tables, events) {
            (Some(tables), _) if is_new => tables.go_on(history),
            (None, Some(folder)) => {
                TableWriter::create(folder, history).map(|it| self.tables = Some(it))
            }
            _ => Ok(()),
        }
        .with_context(in_folder(events.as_ref()))?;
        match (&mut self.export, export) {
            (Some(export), _) if is_new => export.go_on(history),
            (None, Some(folder)) => {
                if history.usage.as_ref().is_some_and(|usage| usage.has_curves()) {
                    super::complain(
                        super::NAME,
                        &anyhow::anyhow!("warning: an export has no usage"),
                    );
                }
                if history.cell.kube_recording().is_some() {
                    super::complain(
                        super::NAME,
                        &anyhow::anyhow!(
                            "warning: an export lacks the rules of Kubernetes' pods and nodes"
                        ),
                    );
                }
                let made =
                    ReplayExport::create(folder, history, &super::export_options(*hash_names));
                let export = self.export.insert(made.with_context(in_folder(Some(folder)))?);
                if let Some(settings) = self.settings.take() {
                    export
                        .write_settings(settings, history)
                        .with_context(in_folder(Some(folder)))?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    pub(super) fn describe(&mut self, run: &Run, work: &Work) -> anyhow::Result<()> {
        self.settings = self.args.export.as_ref().map(|_| run.export_settings(work)).transpose()?;
        Ok(())
    }

    pub(super) fn run_ends(&mut self, task: TaskKey, end: RunEnd) {
        self.export.iter_mut().for_each(|export| export.run_ends(task, end));
    }

    pub(super) fn write_event(&mut self, event: Happened, history: &History) -> anyhow::Result<()> {
        if let Some(tables) = &mut self.tables {
            tables.write(event, history).with_context(in_folder(self.args.events.as_ref()))?;
        }
        if let Some(export) = &mut self.export {
            export.write(event, history).with_context(in_folder(self.args.export.as_ref()))?;
        }
        Ok(())
    }

    pub(super) fn write_rental(
        &mut self,
        time_us: u64,
        machine: cell::MachineId,
        is_up: bool,
        history: &History,
    ) -> anyhow::Result<()> {
        self.export.iter_mut().for_each(|it| it.write_rental(time_us, machine, is_up, history));
        let written = self
            .tables
            .iter_mut()
            .try_for_each(|it| it.write_rental(time_us, machine, is_up, history));
        written.with_context(in_folder(self.args.events.as_ref()))
    }

    pub(super) fn write_task(&mut self, mut record: TaskRecord) -> anyhow::Result<()> {
        [&mut record.job_id, &mut record.user]
            .into_iter()
            .chain(&mut record.machine)
            .for_each(defuse);
        self.tasks.as_mut().map_or(Ok(()), |file| file.write(record))
    }

    pub(super) fn write_job(&mut self, mut record: JobRecord) -> anyhow::Result<()> {
        [&mut record.job_id, &mut record.user].into_iter().for_each(defuse);
        self.jobs.as_mut().map_or(Ok(()), |file| file.write(record))
    }

    pub(super) fn write_attempt(&mut self, mut record: AttemptRecord) -> anyhow::Result<()> {
        defuse(&mut record.job_id);
        record.machine.iter_mut().chain(&mut record.preemptor_job_id).for_each(defuse);
        self.attempts.as_mut().map_or(Ok(()), |file| file.write(record))
    }

    pub(super) fn write_rental_row(&mut self, mut record: RentalRecord) -> anyhow::Result<()> {
        defuse(&mut record.machine);
        defuse(&mut record.machine_type);
        self.rentals.as_mut().map_or(Ok(()), |file| file.write(record))
    }

    /// Completes the files. `whole` is the work, and whether tasks that never ran were held, if all of it was replayed.
    pub(super) fn finish(self, whole: Option<(&Work, bool)>) -> anyhow::Result<()> {
        if let Some(mut tables) = self.tables {
            if let Some((work, holds_never_ran)) = whole {
                tables.keep_workload(&work.recording, work.generator(), holds_never_ran);
            }
            tables.finish().with_context(in_folder(self.args.events.as_ref()))?;
        }
        if let Some(export) = self.export {
            export.finish().with_context(in_folder(self.args.export.as_ref()))?;
        }
        [self.jobs, self.tasks, self.attempts, self.rentals]
            .into_iter()
            .flatten()
            .try_for_each(CsvFile::finish)
    }
}
