//! Exports a live cell by applying its log.
//!
//! Events say when tasks get and lose their places. All else follows from comparing the state with what the rows so
//! far say, which also bridges a gap in the log.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use cell::borglet::ExitCause;
use cell::ending::CellFault;
use cell::file::CellFile;
use cell::live::{
    Change, DeathCause, Entry, EvictCause, JobEnd, Phase, State, TaskRecord, TaskStep, Timestamp,
    What,
};
use cell::{Host, JobId, Machine, MachineId, Resources};
use traces_model::events::{BEGIN_US, MachineEventKind};
use traces_model::history::JobTerms;
use traces_model::keys::TaskKey;

use super::live_settings::Observed;
use super::tables::{Collection, Instance, Stamp, Tables, machine_id};
use super::{ExportOptions, Exported};
use crate::google_2019::rows::Kind;
use crate::google_2019::runs::{TIME_LIMIT, UNASSIGNED};

/// The export of a cell in the making.
#[derive(Debug)]
pub struct CellExport {
    state: State,
    rows: Rows,
    /// The time that is 600 s in the tables.
    origin: Option<Timestamp>,
    gaps: Vec<[u64; 2]>,
}

/// The tables, and what they say so far.
#[derive(Debug)]
struct Rows {
    tables: Tables,
    stamp: Stamp,
    machines: BTreeMap<MachineId, Machine>,
    jobs: BTreeMap<u64, JobSoFar>,
    observed: Observed,
}

#[derive(Debug)]
struct JobSoFar {
    job: Collection,
    has_run: bool,
    /// Those that wait or run.
    tasks: BTreeMap<u32, TaskSoFar>,
}

#[derive(Clone, Copy, Debug)]
struct TaskSoFar {
    limit: Resources,
    priority: u16,
    machine: Option<MachineId>,
    /// For a task that is held back: since when, and until when as far as is known.
    queued_us: Option<(u64, u64)>,
    run: Option<RunSoFar>,
}

#[derive(Clone, Copy, Debug, Default)]
struct RunSoFar {
    placed_us: u64,
    waits_for_room: bool,
    started_us: Option<u64>,
    notified_us: Option<u64>,
}

impl CellExport {
    /// Exports a cell file up to an index into a new or empty folder. More may follow.
    ///
    /// # Errors
    /// If the folder has files or cannot be written, or the file does not hold the index.
    pub fn create(
        folder: &Path,
        file: &CellFile,
        until: u64,
        options: &ExportOptions,
    ) -> io::Result<Self> {
        let last = file.state_at(until).map_err(io::Error::other)?;
        let tables = Tables::create(folder, last.cell().machines.iter(), options)?;
        let rows = Rows {
            tables,
            stamp: Stamp::default(),
            machines: BTreeMap::new(),
            jobs: BTreeMap::new(),
            observed: Observed::default(),
        };
        let gaps =
            (file.first_index() > 0).then_some([1, file.first_index()]).into_iter().collect();
        let mut export = Self { state: file.state().clone(), rows, origin: None, gaps };
        export.compare_all();
        export.catch_up(file, until)?;
        Ok(export)
    }

    /// Goes on with a later file of the same cell, up to an index.
    ///
    /// # Errors
    /// If a file cannot be written, or the cell's log has become shorter.
    pub fn catch_up(&mut self, file: &CellFile, until: u64) -> io::Result<()> {
        if file.first_index() > self.index() {
            self.gaps.push([self.index() + 1, file.first_index()]);
            self.state = file.state().clone();
            self.set_time();
            self.compare_all();
        }
        let log = file.log_between(self.index(), until).map_err(io::Error::other)?;
        log.iter().try_for_each(|(_, entry)| self.apply(entry.as_ref()))
    }

    /// Returns the index of the last entry that was exported.
    #[must_use]
    pub const fn index(&self) -> u64 {
        self.state.index()
    }

    /// Exports the next entry of the log; `None` is one that holds nothing for the cell.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn apply(&mut self, entry: Option<&Entry>) -> io::Result<()> {
        let index = self.index() + 1;
        let Some(entry) = entry else {
            self.state.skip(index);
            return Ok(());
        };
        let applied = self.state.apply(index, entry);
        self.set_time();
        if applied.changes.contains(&Change::Restored) {
            self.compare_all();
            return self.rows.tables.flush_if_full();
        }
        if applied.changes.iter().any(|it| matches!(it, Change::Placed(_))) {
            self.rows.observed.note_placement(&self.state, self.rows.stamp.time_us);
        }
        // Whole jobs, and single tasks, that may have changed.
        let (mut jobs, mut tasks) = (BTreeSet::new(), BTreeSet::new());
        let mut has_machines =
            applied.events.iter().any(|it| matches!(it.what, What::Machine { .. }));
        for change in &applied.changes {
            match *change {
                Change::Job(slot) | Change::JobGone(slot) => _ = jobs.insert(slot),
                Change::Waits(id) | Change::Recharged(id, _) => {
                    _ = tasks.insert((id.job, id.position))
                }
                Change::Machines | Change::Open(..) => has_machines = true,
                Change::Placed(_) | Change::Removed(_) | Change::Wanted(..) | Change::Restored => {}
            }
        }
        if has_machines {
            self.compare_machines();
        }
        for event in &applied.events {
            if let What::Task { task, machine, step, .. } = &event.what {
                let id = self.state.task_id(*task);
                if let Some(id) = id {
                    tasks.insert((id.job, id.position));
                    self.open_job(id.job);
                }
                let record = id.map(|id| self.state.record(id));
                // A replay must not repeat a broken machine's failed start as a failure of the task.
                let was_not_started =
                    self.state.fault_behind(event) == Some(CellFault::StartFailed);
                let step = if was_not_started { &TaskStep::Unassigned } else { step };
                self.rows.step(
                    TaskKey { job: task.job, index: task.index },
                    step,
                    *machine,
                    record,
                );
            } else if let What::Ended { job, .. } = &event.what {
                jobs.extend(self.state.slot_named(job));
            }
        }
        for (slot, index) in tasks.into_iter().filter(|it| !jobs.contains(&it.0)) {
            self.compare_tasks(slot, index..index + 1);
        }
        if !jobs.is_empty() {
            jobs.into_iter().for_each(|slot| self.compare_tasks(slot, 0..u32::MAX));
            self.end_jobs();
        }
        self.rows.tables.flush_if_full()
    }

    fn time_us(&self, at: Timestamp) -> u64 {
        self.origin
            .map_or(0, |origin| at.since_ms(origin).saturating_mul(1000).saturating_add(BEGIN_US))
    }

    fn set_time(&mut self) {
        if self.origin.is_none() {
            self.origin = Some(self.state.now());
            self.rows.tables.note("unix_ms_at_600_s", self.state.now().0.to_string());
        }
        self.rows.stamp = Stamp {
            time_us: self.time_us(self.state.now()),
            log_index: Some(self.index()),
            is_imputed: false,
        };
    }

    fn compare_all(&mut self) {
        self.rows.stamp.is_imputed = self.origin.is_some();
        self.compare_machines();
        for slot in self.state.jobs().map(|(slot, _)| slot).collect::<Vec<_>>() {
            self.compare_tasks(slot, 0..u32::MAX);
        }
        self.end_jobs();
    }

    fn compare_machines(&mut self) {
        let Rows { tables, stamp, machines, .. } = &mut self.rows;
        for (id, record) in self.state.machines() {
            let now = self.state.cell().machine(id);
            let is_changed = |known: &Machine| {
                (&known.capacity, &known.attributes) != (&now.capacity, &now.attributes)
            };
            let kind = match (machines.get(&id), record.is_open()) {
                (None, true) => MachineEventKind::Add,
                (Some(_), false) => MachineEventKind::Remove,
                (Some(known), true) if is_changed(known) => MachineEventKind::Update,
                (Some(_) | None, _) => continue,
            };
            tables.machine(*stamp, machine_id(id), kind, now);
            match record.is_open() {
                true => machines.insert(id, now.clone()),
                false => machines.remove(&id),
            };
        }
    }

    /// Writes the submission of a living job that the tables do not have.
    fn open_job(&mut self, slot: JobId) {
        let (record, of) = (self.state.job_at(slot), self.state.cell().job(slot));
        let Rows { tables, stamp, jobs, .. } = &mut self.rows;
        if let Some(known) = jobs.get_mut(&record.uid) {
            known.job.priority = of.priority.get();
        } else if record.ended.is_none() {
            let run = &record.spec.run;
            // Under another policy, a job that had ended by now may not have.
            let named = run.predecessors().filter_map(|name| Some(self.state.job(&name)?.uid));
            let named: BTreeSet<u64> = named.filter(|&uid| uid < record.uid).collect();
            let terms = JobTerms {
                is_gang: run.gang,
                gang_min: run.gang_min,
                gang_rack: run.gang_rack,
                is_service: !self.state.obeys_discipline(slot),
            };
            let job = Collection {
                is_gang: run.gang,
                terms: Some(terms),
                time_limit_us: run.time_limit_seconds.map(|it| u64::from(it) * 1_000_000),
                max_disrupted: record.spec.max_disrupted,
                alloc_set: record.alloc_set,
                after: record.waits_for.union(&named).copied().collect(),
                ..Collection::of(record.uid, of, &record.spec.user)
            };
            [Kind::Submit, Kind::Enable]
                .into_iter()
                .for_each(|kind| tables.collection(*stamp, kind, &job));
            jobs.insert(record.uid, JobSoFar { job, has_run: false, tasks: BTreeMap::new() });
        }
    }

    fn compare_tasks(&mut self, slot: JobId, indexes: std::ops::Range<u32>) {
        if !self.state.has_task(cell::TaskId { job: slot, position: 0 }) {
            return;
        }
        self.open_job(slot);
        let job = self.state.job_at(slot);
        let known = self
            .rows
            .jobs
            .get(&job.uid)
            .and_then(|it| it.tasks.last_key_value())
            .map_or(0, |it| it.0 + 1);
        for index in
            indexes.start..indexes.end.min(known.max(traces_model::keys::small(job.tasks.len())))
        {
            let (task, record) = (TaskKey { job: job.uid, index }, job.tasks.get(index as usize));
            let Some(record) = record else {
                self.rows.end(task, Kind::Kill, None);
                continue;
            };
            match &record.phase {
                Phase::Dead { cause, .. } => {
                    self.rows.step(task, &TaskStep::Died(cause.clone()), None, None)
                }
                Phase::Waiting { not_before, .. } => {
                    if self.rows.task(task).is_some_and(|it| it.machine.is_some()) {
                        self.rows.end(task, Kind::Evict, None);
                    }
                    let until_us = self.time_us(*not_before);
                    self.rows.submit(
                        task,
                        record.limit,
                        (*not_before > self.state.now()).then_some(until_us),
                    );
                }
                Phase::Assigned(place)
                | Phase::Running { place, .. }
                | Phase::Stopping { place, .. } => {
                    let machine = self.rows.task(task).and_then(|it| it.machine);
                    if machine != Some(place.machine) {
                        machine.into_iter().for_each(|_| self.rows.end(task, Kind::Evict, None));
                        self.rows.step(
                            task,
                            &TaskStep::Scheduled,
                            Some(place.machine),
                            Some(record),
                        );
                    }
                    self.rows.update(task, record.limit);
                }
            }
        }
    }

    /// Ends the jobs that have ended, or are gone.
    fn end_jobs(&mut self) {
        let end = |&uid: &u64| match self.state.job_of(uid).map(|job| job.ended.map(|it| it.1)) {
            Some(None) => None,
            Some(Some(JobEnd::Finished)) => Some((uid, Kind::Finish)),
            Some(Some(JobEnd::Failed)) => Some((uid, Kind::Fail)),
            Some(Some(JobEnd::Killed)) | None => Some((uid, Kind::Kill)),
        };
        for (job, kind) in self.rows.jobs.keys().filter_map(end).collect::<Vec<_>>() {
            for index in self.rows.jobs[&job].tasks.keys().copied().collect::<Vec<_>>() {
                self.rows.end(TaskKey { job, index }, Kind::Lost, None);
            }
            let so_far = self.rows.jobs.remove(&job).expect("it was found");
            self.rows.tables.collection(self.rows.stamp, kind, &so_far.job);
        }
    }

    /// Writes the rows so far as files, and says what all files hold.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn flush(&mut self) -> io::Result<Exported> {
        self.rows.tables.write_settings(self.rows.observed.settings(&self.state))?;
        self.rows.tables.flush()?;
        Ok(Exported { gaps: self.gaps.clone(), ..self.rows.tables.exported() })
    }
}

impl Rows {
    fn task(&mut self, task: TaskKey) -> Option<&mut TaskSoFar> {
        self.jobs.get_mut(&task.job)?.tasks.get_mut(&task.index)
    }

    fn write(
        &mut self,
        stamp: Stamp,
        task: TaskKey,
        kind: Kind,
        more: (Option<u32>, Option<&'static str>),
    ) {
        let Some(&mut TaskSoFar { limit, machine, run, .. }) = self.task(task) else { return };
        let run = run.filter(|_| kind.is_end());
        let began_us = |run: RunSoFar| match more.1 {
            Some(UNASSIGNED) => stamp.time_us,
            Some(_) | None => run.started_us.unwrap_or(run.placed_us).max(BEGIN_US),
        };
        let row = Instance {
            task,
            kind,
            limit,
            machine: machine.map(machine_id),
            alloc_index: more.0,
            cause: more.1,
            started_us: run.and_then(|it| it.started_us),
            lost_us: run
                .filter(|_| kind == Kind::Evict)
                .map(|it| stamp.time_us.saturating_sub(began_us(it))),
        };
        self.tables.instance(stamp, row, &self.jobs[&task.job].job);
    }

    /// Lets a task wait, unless it does. `held_until_us` is the end of its back-off, or the time of its next run.
    fn submit(&mut self, task: TaskKey, limit: Resources, held_until_us: Option<u64>) {
        let (stamp, now_us) = (self.stamp, self.stamp.time_us);
        if let Some(known) = self.task(task) {
            if let Some((_, until_us)) = &mut known.queued_us {
                *until_us = held_until_us.unwrap_or(now_us.min(*until_us));
            }
            return self.update(task, limit);
        }
        let Some(job) = self.jobs.get_mut(&task.job) else { return };
        let queued_us = held_until_us.map(|until_us| (now_us, until_us));
        job.tasks.insert(
            task.index,
            TaskSoFar { limit, priority: job.job.priority, machine: None, queued_us, run: None },
        );
        self.write(stamp, task, Kind::Submit, (None, None));
        self.write(
            stamp,
            task,
            if queued_us.is_some() { Kind::Queue } else { Kind::Enable },
            (None, None),
        );
    }

    fn update(&mut self, task: TaskKey, limit: Resources) {
        let Some(priority) = self.jobs.get(&task.job).map(|it| it.job.priority) else { return };
        let Some(known) = self.task(task).filter(|it| (it.limit, it.priority) != (limit, priority))
        else {
            return;
        };
        (known.limit, known.priority) = (limit, priority);
        let kind = if known.machine.is_some() { Kind::UpdateRunning } else { Kind::UpdatePending };
        self.write(self.stamp, task, kind, (None, None));
    }

    fn end(&mut self, task: TaskKey, kind: Kind, cause: Option<&'static str>) {
        self.write(self.stamp, task, kind, (None, cause));
        self.jobs.entry(task.job).and_modify(|job| _ = job.tasks.remove(&task.index));
    }

    fn step(
        &mut self,
        task: TaskKey,
        step: &TaskStep,
        machine: Option<MachineId>,
        record: Option<&TaskRecord>,
    ) {
        self.time(task, step);
        let (kind, cause) = match step {
            TaskStep::Scheduled | TaskStep::Chosen(_) => return self.place(task, machine, record),
            TaskStep::Started | TaskStep::Notified(_) | TaskStep::Health(_) => return,
            TaskStep::Evicted(cause) => (Kind::Evict, Some(eviction(*cause))),
            TaskStep::Unassigned => (Kind::Evict, Some(UNASSIGNED)),
            TaskStep::Exited(cause) | TaskStep::Died(DeathCause::Failed(cause)) => exit(cause),
            TaskStep::Died(DeathCause::Finished) => (Kind::Finish, None),
            TaskStep::Died(DeathCause::Killed) => (Kind::Kill, None),
        };
        self.end(task, kind, cause);
    }

    /// Notes how long starts and stops take.
    fn time(&mut self, task: TaskKey, step: &TaskStep) {
        let known = self.jobs.get_mut(&task.job).and_then(|it| it.tasks.get_mut(&task.index));
        let Some(run) = known.and_then(|it| it.run.as_mut()) else { return };
        let now_us = self.stamp.time_us;
        if *step == TaskStep::Started && run.started_us.is_none() && run.placed_us > 0 {
            run.started_us = Some(now_us);
            if !run.waits_for_room {
                self.observed.starts.add_us(now_us.saturating_sub(run.placed_us));
            }
        } else if *step == TaskStep::Notified(EvictCause::Preempted) {
            run.notified_us = Some(now_us);
        } else if let (TaskStep::Evicted(_), Some(notified_us)) = (step, run.notified_us) {
            self.observed.stops.add_us(now_us.saturating_sub(notified_us));
        }
    }

    fn place(&mut self, task: TaskKey, machine: Option<MachineId>, record: Option<&TaskRecord>) {
        let stamp = self.stamp;
        record.into_iter().for_each(|it| self.submit(task, it.limit, None));
        if let Some((since_us, until_us)) = self.task(task).and_then(|it| it.queued_us.take()) {
            let time_us = until_us.min(stamp.time_us).max(since_us);
            self.write(Stamp { time_us, ..stamp }, task, Kind::Enable, (None, None));
        }
        let waits_for_room = record.is_some_and(|it| matches!(it.phase, Phase::Assigned(_)));
        let run = RunSoFar { placed_us: stamp.time_us, waits_for_room, ..RunSoFar::default() };
        self.task(task).into_iter().for_each(|it| (it.machine, it.run) = (machine, Some(run)));
        let on = record.and_then(|it| it.phase.place()).map(|place| place.on);
        let alloc_index =
            if let Some(Host::Alloc(alloc)) = on { Some(alloc.position) } else { None };
        self.write(stamp, task, Kind::Schedule, (alloc_index, None));
        if let Some(job) = self.jobs.get_mut(&task.job).filter(|job| !job.has_run) {
            job.has_run = true;
            self.tables.collection(stamp, Kind::Schedule, &job.job);
        }
    }
}

const fn eviction(cause: EvictCause) -> &'static str {
    match cause {
        EvictCause::Preempted => "preempted",
        EvictCause::MachineLost => "machine-lost",
        EvictCause::MachineDrained => "machine-drained",
        EvictCause::OutOfResources => "out-of-resources",
        EvictCause::Updated => "updated",
        EvictCause::AllocEnded => "alloc-ended",
        EvictCause::Moved => "moved",
        EvictCause::GangBroken => "gang-broken",
    }
}

/// The reason of a failed start is left out: it may name a command or a path.
const fn exit(cause: &ExitCause) -> (Kind, Option<&'static str>) {
    match cause {
        ExitCause::Finished => (Kind::Finish, None),
        ExitCause::Lost => (Kind::Lost, None),
        ExitCause::Failed { .. } => (Kind::Fail, Some("exit-code")),
        ExitCause::Signal { .. } => (Kind::Fail, Some("signal")),
        ExitCause::OutOfMemory => (Kind::Fail, Some("out-of-memory")),
        ExitCause::Unhealthy => (Kind::Fail, Some("unhealthy")),
        ExitCause::StartFailed { .. } => (Kind::Fail, Some("start-failed")),
        ExitCause::Stopped => (Kind::Fail, Some(TIME_LIMIT)),
        ExitCause::Disconnected => (Kind::Evict, Some("disconnected")),
    }
}
