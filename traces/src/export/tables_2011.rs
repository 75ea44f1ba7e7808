//! Writes a cell's events as the tables of Google's trace of 2011.
//!
//! In: the machines and tasks of a [`History`], and what happens to them. Out: `machine_events`,
//! `task_events` and `job_events`, each a folder with one part. The parts have other names until
//! they are complete, so that nobody reads half a table.
//!
//! Amounts are shares of the largest machine, or of Google's if that is larger. What the tables cannot hold is in the
//! workload file beside them.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use cell::MachineId;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};
use traces_model::events::{
    BEGIN_US, Happened, MachineEvent, MachineEventKind, TaskEventKind, machine_event,
    machine_events, number_of,
};
use traces_model::history::History;
use traces_model::keys::{TaskKey, TimeUs};
use traces_model::scale::{self, Scale};

use crate::google_2011::event::code;
use crate::google_2011::tables::{JOB_EVENTS, MACHINE_EVENTS, TASK_EVENTS, tables_hash};
use crate::google_2011::workload_file::{self, Header};
use crate::traits::{Traits, traits};

const PART: &str = "part-00000-of-00001.csv.gz";
const UNFINISHED: &str = "unfinished.gz";

/// Tables in the making.
#[derive(Debug)]
pub struct TableWriter {
    folder: PathBuf,
    machines: Table,
    tasks: Table,
    /// Added to all times, because these tables begin ten minutes after time 0.
    shift_us: TimeUs,
    jobs: BTreeMap<u64, JobSoFar>,
    header: Header,
    workload: Option<History>,
    /// The present row, kept for its memory.
    row: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct JobSoFar {
    user: String,
    class: String,
    begin_us: TimeUs,
    scheduled_us: Option<TimeUs>,
    /// Number of tasks that wait or run.
    alive_count: u32,
    /// Time and kind of the last end of a task.
    end: (TimeUs, TaskEventKind),
}

/// The state of a [`TableWriter`]. It is part of the checkpoints of replays.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SavedTables {
    /// Of the tables of machines and of tasks, in bytes.
    lengths: [u64; 2],
    shift_us: TimeUs,
    jobs: BTreeMap<u64, JobSoFar>,
    header: Header,
}

type Table = BufWriter<GzEncoder<File>>;

impl TableWriter {
    /// Begins the tables in a folder, which is created if it is missing.
    ///
    /// # Errors
    /// If the folder has such tables already, or cannot be written.
    pub fn create(folder: &Path, history: &History) -> io::Result<Self> {
        for table in [MACHINE_EVENTS, TASK_EVENTS, JOB_EVENTS] {
            let table = folder.join(table);
            fs::create_dir_all(&table)?;
            if fs::read_dir(&table)?
                .any(|entry| entry.is_ok_and(|entry| entry.file_name() != UNFINISHED))
            {
                let problem =
                    format!("`{}` has files already; name another folder", table.display());
                return Err(io::Error::new(io::ErrorKind::AlreadyExists, problem));
            }
        }
        let largest = Scale::of_largest(history.cell.machines.iter()).unwrap_or(Scale::USUAL);
        let scale = Scale {
            milli_cpu: largest.milli_cpu.max(Scale::USUAL.milli_cpu),
            bytes: largest.bytes.max(Scale::USUAL.bytes),
        };
        let Traits { is_google_2011, is_job_table, .. } = traits(&history.source);
        let mut tables = Self {
            header: Header { is_google_2011, is_job_table, ..Header::new(scale, history) },
            workload: None,
            folder: folder.to_owned(),
            machines: begin(folder, MACHINE_EVENTS)?,
            tasks: begin(folder, TASK_EVENTS)?,
            shift_us: BEGIN_US.saturating_sub(history.begin_us),
            jobs: BTreeMap::new(),
            row: String::new(),
        };
        tables.write_machines(history, |_| true)?;
        Ok(tables)
    }

    /// Brings all rows so far to the disk, and returns the state from which [`TableWriter::resume`] goes on.
    ///
    /// # Errors
    /// If the tables cannot be written.
    pub fn save(&mut self) -> io::Result<SavedTables> {
        let mut lengths = [0; 2];
        for (table, length) in [&mut self.machines, &mut self.tasks].into_iter().zip(&mut lengths) {
            // A gzip file may have any number of members.
            table.flush()?;
            table.get_mut().try_finish()?;
            let file = table.get_ref().get_ref().try_clone()?;
            file.sync_all()?;
            *length = file.metadata()?.len();
            *table = packed(file);
        }
        let (jobs, header) = (self.jobs.clone(), self.header.clone());
        Ok(SavedTables { lengths, shift_us: self.shift_us, jobs, header })
    }

    /// Goes on from a saved state, without the rows that came after it.
    ///
    /// # Errors
    /// If the folder no longer has the rows before it.
    pub fn resume(folder: &Path, saved: SavedTables) -> io::Result<Self> {
        let SavedTables { lengths, shift_us, jobs, header } = saved;
        let open = |table, length| cut(&folder.join(table).join(UNFINISHED), length).map(packed);
        Ok(Self {
            folder: folder.to_owned(),
            machines: open(MACHINE_EVENTS, lengths[0])?,
            tasks: open(TASK_EVENTS, lengths[1])?,
            shift_us,
            jobs,
            header,
            workload: None,
            row: String::new(),
        })
    }

    /// Keeps the whole workload beside the tables, so that reading them gives the same replay again. `generator` names
    /// the synthetic trace that was drawn from it, if the events are of one.
    pub fn keep_workload(
        &mut self,
        workload: &History,
        generator: Option<String>,
        holds_never_ran: bool,
    ) {
        let traits = traits(&workload.source);
        (self.header.is_google_2011, self.header.is_job_table) =
            (traits.is_google_2011, traits.is_job_table && generator.is_none());
        self.header.holds_never_ran = holds_never_ran || workload.holds_never_ran;
        (self.header.generator, self.workload) = (generator, Some(workload.clone()));
    }

    /// Writes what happens to machines in the next stretch of a long history.
    ///
    /// # Errors
    /// If the table cannot be written.
    pub fn go_on(&mut self, history: &History) -> io::Result<()> {
        self.write_machines(history, |event| event.time > 0)
    }

    fn write_machines(
        &mut self,
        history: &History,
        is_wanted: impl Fn(&MachineEvent) -> bool,
    ) -> io::Result<()> {
        for event in machine_events(history).iter().filter(|&event| is_wanted(event)) {
            self.write_machine(
                if event.time == 0 { 0 } else { event.time + self.shift_us },
                event,
            )?;
        }
        Ok(())
    }

    /// Writes that a rented machine has come or gone.
    ///
    /// # Errors
    /// If the table cannot be written.
    pub fn write_rental(
        &mut self,
        time_us: TimeUs,
        machine: MachineId,
        is_up: bool,
        history: &History,
    ) -> io::Result<()> {
        let kind = if is_up { MachineEventKind::Add } else { MachineEventKind::Remove };
        self.write_machine(time_us + self.shift_us, &machine_event(history, time_us, machine, kind))
    }

    fn write_machine(&mut self, time: TimeUs, event: &MachineEvent) -> io::Result<()> {
        let MachineEvent { machine, kind, platform, capacity, .. } = event;
        let kind = match kind {
            MachineEventKind::Add => 0,
            MachineEventKind::Remove => 1,
            MachineEventKind::Update => 2,
        };
        let text = &mut self.row;
        text.clear();
        let _ = write!(text, "{time},{machine},{kind},");
        write_text(text, platform);
        for (amount, of_one) in [
            (capacity.cpu.unwrap_or_default().0, self.header.scale.milli_cpu),
            (capacity.ram.unwrap_or_default().0, self.header.scale.bytes),
        ] {
            text.push(',');
            write_share(text, amount, of_one);
        }
        text.push('\n');
        self.machines.write_all(text.as_bytes())
    }

    /// Writes an event of a task. Events come in the order of time.
    ///
    /// # Errors
    /// If the table cannot be written.
    pub fn write(&mut self, event: Happened, history: &History) -> io::Result<()> {
        let Happened { time_us, task, id, kind, machine } = event;
        let time_us = if event.is_initial(history) { 0 } else { time_us + self.shift_us };
        let cell = &history.cell;
        let (job, limit) = (cell.job(id.job), &cell.task(id).limit);
        let TaskKey { job: job_id, index } = history.lives[task as usize].key;
        let user = &cell.users[job.user.index()];
        let text = &mut self.row;
        text.clear();
        let _ = write!(text, "{time_us},,{job_id},{index},");
        if let Some(machine) = machine {
            let _ = write!(text, "{}", number_of(machine.index(), cell.machine(machine)));
        }
        let _ = write!(text, ",{},", code(kind));
        write_text(text, user);
        let class = history.kinship.classes.get(&job_id).map(u8::to_string).unwrap_or_default();
        let _ = write!(text, ",{class},{},", scale::priority_in_trace(job.priority));
        let largest = [self.header.scale.milli_cpu, self.header.scale.bytes, scale::BYTES_OF_ONE];
        let is_unstated = [limit.unstated.cpu, limit.unstated.ram, false];
        for (at, amount) in [limit.cpu.0, limit.ram.0, limit.disk.0].into_iter().enumerate() {
            if !is_unstated[at] {
                write_share(text, amount, largest[at]);
            }
            text.push(',');
        }
        let _ = writeln!(text, "{}", u8::from(job.different_machines));
        self.tasks.write_all(text.as_bytes())?;
        let so_far = self.jobs.entry(job_id).or_insert_with(|| JobSoFar {
            user: user.clone(),
            class,
            begin_us: time_us,
            scheduled_us: None,
            alive_count: 0,
            end: (time_us, kind),
        });
        match kind {
            TaskEventKind::Submit => so_far.alive_count += 1,
            TaskEventKind::Evict
            | TaskEventKind::Fail
            | TaskEventKind::Finish
            | TaskEventKind::Kill
            | TaskEventKind::Lost => {
                so_far.alive_count = so_far.alive_count.saturating_sub(1);
                so_far.end = (time_us, kind);
            }
            TaskEventKind::Schedule => _ = so_far.scheduled_us.get_or_insert(time_us),
            TaskEventKind::UpdatePending | TaskEventKind::UpdateRunning => {}
        }
        Ok(())
    }

    /// Completes the tables.
    ///
    /// # Errors
    /// If they cannot be written.
    pub fn finish(self) -> io::Result<()> {
        end(self.machines, &self.folder, MACHINE_EVENTS)?;
        let mut events: Vec<(TimeUs, u64, TaskEventKind)> = Vec::new();
        for (&job, so_far) in &self.jobs {
            events.push((so_far.begin_us, job, TaskEventKind::Submit));
            events
                .extend(so_far.scheduled_us.map(|time_us| (time_us, job, TaskEventKind::Schedule)));
            if so_far.alive_count == 0 {
                events.push((so_far.end.0, job, so_far.end.1));
            }
        }
        events.sort_by_key(|&(time_us, job, _)| (time_us, job)); // stable: a job begins first
        let mut table = begin(&self.folder, JOB_EVENTS)?;
        for (time_us, job, kind) in events {
            let mut user = String::new();
            write_text(&mut user, &self.jobs[&job].user);
            writeln!(table, "{time_us},,{job},{},{user},{},,", code(kind), self.jobs[&job].class)?;
        }
        end(table, &self.folder, JOB_EVENTS)?;
        end(self.tasks, &self.folder, TASK_EVENTS)?;
        let header = Header {
            tables_sha256: tables_hash(&self.folder).map_err(io::Error::other)?,
            ..self.header
        };
        workload_file::write(&self.folder, &header, self.workload.as_ref())
    }
}

fn begin(folder: &Path, table: &str) -> io::Result<Table> {
    File::create(folder.join(table).join(UNFINISHED)).map(packed)
}

fn packed(file: File) -> Table {
    BufWriter::new(GzEncoder::new(file, Compression::default()))
}

/// Opens a file for appending after its first bytes, and drops the others.
///
/// # Errors
/// If it is missing or shorter.
pub fn cut(path: &Path, length: u64) -> io::Result<File> {
    let file = File::options().append(true).open(path);
    match file.and_then(|file| Ok((file.metadata()?.len(), file))) {
        Ok((has, file)) if has >= length => file.set_len(length).map(|()| file),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(_) | Err(_) => Err(io::Error::other(format!(
            "`{}` lacks what was written before the checkpoint: give the same path as then, or remove the checkpoint",
            path.display()
        ))),
    }
}

fn end(table: Table, folder: &Path, name: &str) -> io::Result<()> {
    table.into_inner().map_err(io::IntoInnerError::into_error)?.finish()?.sync_all()?;
    fs::rename(folder.join(name).join(UNFINISHED), folder.join(name).join(PART))
}

/// Writes text of a user as one field.
fn write_text(row: &mut String, text: &str) {
    if text.contains([',', '"', '\n', '\r']) {
        let _ = write!(row, "\"{}\"", text.replace('"', "\"\""));
    } else {
        row.push_str(text);
    }
}

/// Writes an amount as a share of the largest machine. The share is rounded down by less than one
/// unit of the amount, and readers round up.
fn write_share(row: &mut String, amount: u64, of_one: u64) {
    const DECIMALS: u32 = 12;
    let parts = u128::from(amount) * 10_u128.pow(DECIMALS) / u128::from(of_one);
    let (whole, part) = (parts / 10_u128.pow(DECIMALS), parts % 10_u128.pow(DECIMALS));
    let _ = write!(row, "{whole}");
    if part > 0 {
        let decimals = format!("{part:012}");
        let _ = write!(row, ".{}", decimals.trim_end_matches('0'));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_read_back_as_they_were() {
        for of_one in [scale::CPU_OF_ONE, scale::BYTES_OF_ONE] {
            for amount in [0, 1, 3, 799, 16_000, 31_999, 32_000, of_one / 3, of_one - 1, of_one] {
                let mut text = String::new();
                write_share(&mut text, amount, of_one);
                let number = cell::quantity::decimal(&text).unwrap();
                let read = cell::quantity::scaled_up(number, of_one).unwrap();
                assert_eq!(read, amount, "{text} of {of_one}");
            }
        }
    }
}
