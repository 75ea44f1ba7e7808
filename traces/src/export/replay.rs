//! Exports a replay.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use cell::{JobId, MachineId};
use serde::{Deserialize, Serialize};
use traces_model::events::{BEGIN_US, Happened, MachineEventKind, RunEnd};
use traces_model::history::{History, What};
use traces_model::keys::{TaskKey, original_job};

use super::tables::{Collection, Instance, SavedTables, Stamp, Tables, machine_id};
use super::{ExportOptions, Exported};
use crate::google_2019::rows::Kind;
use crate::google_2019::runs::{DEPENDENCY, TIME_LIMIT};
use crate::google_2019::settings::ExportSettings;

/// The export of a replay in the making.
#[derive(Debug)]
pub struct ReplayExport {
    tables: Tables,
    /// Added to all times, because the tables begin ten minutes after time 0.
    shift_us: u64,
    /// The id of each record of a machine. Those of one machine have one name.
    machine_ids: Vec<u64>,
    jobs: BTreeMap<u64, JobSoFar>,
    /// Jobs whose last task ended at the time of the last event. It may be back at once.
    ending: (u64, Vec<(u64, Kind)>),
    /// When tasks were submitted that follow other jobs and have not arrived.
    submitted_us: BTreeMap<TaskKey, u64>,
    /// What was told about the next event of a task.
    run_end: Option<(TaskKey, RunEnd)>,
}

/// An export in the checkpoint of a replay.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SavedExport {
    tables: SavedTables,
    shift_us: u64,
    machine_ids: Vec<u64>,
    jobs: BTreeMap<u64, JobSoFar>,
    ending: (u64, Vec<(u64, Kind)>),
    #[serde(default)]
    submitted_us: Vec<(TaskKey, u64)>,
}

impl SavedExport {
    /// Whether names are hashed.
    #[must_use]
    pub fn hashes_names(&self) -> bool {
        self.tables.salt.is_some()
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct JobSoFar {
    job: Collection,
    alive_count: u32,
    has_run: bool,
}

fn stamp(time_us: u64) -> Stamp {
    Stamp { time_us, ..Stamp::default() }
}

fn collection(history: &History, id: u64, job: JobId) -> Collection {
    let (of, original, log) = (history.cell.job(job), original_job(id), &history.log);
    Collection {
        is_gang: history.is_gang(job),
        terms: history.terms(job).copied(),
        after: history.dependencies.get(&id).cloned().unwrap_or_default(),
        time_limit_us: history.requested_us.get(&original).copied(),
        account: log.account_of.get(&original).map(|&at| log.accounts[at as usize].clone()),
        ..Collection::of(id, of, history.cell.user(of.user))
    }
}

impl ReplayExport {
    /// Begins the tables in a new or empty folder.
    ///
    /// # Errors
    /// If the folder has files, or cannot be written.
    pub fn create(folder: &Path, history: &History, options: &ExportOptions) -> io::Result<Self> {
        let machines = &history.cell.machines;
        let mut first_of = BTreeMap::new();
        let ids = (0..)
            .zip(machines.iter())
            .map(|(at, it)| *first_of.entry(&it.name).or_insert(machine_id(MachineId(at))));
        let mut export = Self {
            tables: Tables::create(folder, machines.iter(), options)?,
            shift_us: BEGIN_US.saturating_sub(history.begin_us),
            machine_ids: ids.collect(),
            jobs: BTreeMap::new(),
            ending: (0, Vec::new()),
            submitted_us: BTreeMap::new(),
            run_end: None,
        };
        for machine in (0..machines.len()).map(MachineId::from_index) {
            if history.absent.binary_search(&machine).is_err() {
                export.machine(0, machine, MachineEventKind::Add, history);
            }
        }
        export.go_on(history);
        Ok(export)
    }

    /// Brings all rows so far to the disk, and returns the state from which [`ReplayExport::resume`] goes on.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn save(&mut self) -> io::Result<SavedExport> {
        Ok(SavedExport {
            tables: self.tables.save()?,
            shift_us: self.shift_us,
            machine_ids: self.machine_ids.clone(),
            jobs: self.jobs.clone(),
            ending: self.ending.clone(),
            submitted_us: self.submitted_us.clone().into_iter().collect(),
        })
    }

    /// Goes on from a saved state, without the rows that came after it.
    ///
    /// # Errors
    /// If the folder no longer has the rows before it.
    pub fn resume(folder: &Path, saved: SavedExport) -> io::Result<Self> {
        let SavedExport { tables, shift_us, machine_ids, jobs, ending, submitted_us } = saved;
        Ok(Self {
            tables: Tables::resume(folder, &tables)?,
            shift_us,
            machine_ids,
            jobs,
            ending,
            submitted_us: submitted_us.into_iter().collect(),
            run_end: None,
        })
    }

    /// Writes how the replay schedules.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write_settings(
        &self,
        mut settings: ExportSettings,
        history: &History,
    ) -> io::Result<()> {
        settings.slurm = history.log.slurm.as_deref().cloned();
        self.tables.write_settings(settings)
    }

    /// Completes the next event of a task.
    pub const fn run_ends(&mut self, task: TaskKey, end: RunEnd) {
        self.run_end = Some((task, end));
    }

    fn machine(
        &mut self,
        time_us: u64,
        machine: MachineId,
        kind: MachineEventKind,
        history: &History,
    ) {
        let id = self.machine_ids[machine.index()];
        // In the tables its times are facts, so it is no longer for rent.
        let mut machine = history.cell.machine(machine).clone();
        let mut terms = machine.terms();
        (terms.is_for_rent, terms.is_spare) = (false, false);
        machine.set_terms(terms);
        self.tables.machine(stamp(time_us), id, kind, &machine);
    }

    /// Adds that a rented machine has come or gone.
    pub fn write_rental(
        &mut self,
        time_us: u64,
        machine: MachineId,
        is_up: bool,
        history: &History,
    ) {
        let kind = if is_up { MachineEventKind::Add } else { MachineEventKind::Remove };
        self.machine(time_us + self.shift_us, machine, kind, history);
    }

    /// Adds what happens to machines in the next stretch of a long history.
    pub fn go_on(&mut self, history: &History) {
        for outside in &history.outside {
            let (kind, machine) = match outside.what {
                What::Join(machine) => (MachineEventKind::Add, machine),
                What::Leave(machine) => (MachineEventKind::Remove, machine),
                What::Resize(_, machine) => (MachineEventKind::Update, machine),
                What::Submit(task) => {
                    let key = history.lives[task as usize].key;
                    if history.dependencies.contains_key(&key.job) {
                        self.submitted_us.entry(key).or_insert(outside.time_us + self.shift_us);
                    }
                    continue;
                }
                What::Kill(_) | What::Update(..) => continue,
            };
            self.machine(outside.time_us + self.shift_us, machine, kind, history);
        }
    }

    /// Adds an event of a task.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn write(&mut self, event: Happened, history: &History) -> io::Result<()> {
        let time_us = match event.is_initial(history) {
            // Time 0 would read as the tables' own beginning, which is before that of a window.
            true if history.begin_us > BEGIN_US => history.begin_us,
            true => 0,
            false => event.time_us + self.shift_us,
        };
        if time_us != self.ending.0 {
            self.end_jobs();
        }
        let (stamp, cell) = (stamp(time_us), &history.cell);
        let (task, of) = (history.lives[event.task as usize].key, cell.job(event.id.job));
        let run_end = self.run_end.take_if(|it| it.0 == task).map(|it| it.1);
        let kind = Kind::BY_CODE.into_iter().find(|it| it.of_2011() == Some(event.kind));
        let (kind, cause, lost_us) = match (kind.expect("each has one"), run_end) {
            (_, Some(RunEnd::TimeLimit)) => (Kind::Fail, Some(TIME_LIMIT), None),
            (Kind::Evict, Some(RunEnd::Lost(us))) => (Kind::Evict, None, Some(us)),
            (kind, _) => (kind, None, (kind == Kind::Evict).then_some(0)),
        };
        let submitted = self.submitted_us.remove(&task).filter(|&us| us < time_us).map(self::stamp);
        let so_far = self.jobs.entry(task.job).or_insert_with(|| {
            let job = collection(history, task.job, event.id.job);
            self.tables.collection(submitted.unwrap_or(stamp), Kind::Submit, &job);
            self.tables.collection(stamp, Kind::Enable, &job);
            JobSoFar { job, alive_count: 0, has_run: false }
        });
        so_far.job.priority = of.priority.get();
        let machine = event.machine.map(|id| self.machine_ids[id.index()]);
        let row = Instance {
            task,
            kind,
            limit: cell.task(event.id).limit,
            machine,
            alloc_index: None,
            cause,
            started_us: None,
            lost_us,
        };
        self.tables.instance(submitted.unwrap_or(stamp), row, &so_far.job);
        if let Some(stamp) = submitted {
            let held = Instance { kind: Kind::Queue, cause: Some(DEPENDENCY), ..row };
            self.tables.instance(stamp, held, &so_far.job);
        }
        if kind == Kind::Submit {
            so_far.alive_count += 1;
            self.tables.instance(stamp, Instance { kind: Kind::Enable, ..row }, &so_far.job);
        } else if kind == Kind::Schedule && !std::mem::replace(&mut so_far.has_run, true) {
            self.tables.collection(stamp, kind, &so_far.job);
        } else if kind.is_end() {
            so_far.alive_count = so_far.alive_count.saturating_sub(1);
            self.ending.0 = time_us;
            self.ending.1.extend((so_far.alive_count == 0).then_some((task.job, kind)));
        }
        self.tables.flush_if_full()
    }

    fn end_jobs(&mut self) {
        for (id, kind) in std::mem::take(&mut self.ending.1) {
            if self.jobs.get(&id).is_some_and(|it| it.alive_count == 0)
                && let Some(so_far) = self.jobs.remove(&id)
            {
                self.tables.collection(stamp(self.ending.0), kind, &so_far.job);
            }
        }
    }

    /// Completes the tables.
    ///
    /// # Errors
    /// If they cannot be written.
    pub fn finish(mut self) -> io::Result<Exported> {
        self.end_jobs();
        self.tables.flush().map(|()| self.tables.exported())
    }
}
