//! Cells written by hand or exported: files that [`jobfile`] reads, in the schema of [`cell::spec`].
//!
//! In: one file, or a folder, whose `*.yaml`, `*.yml` and `*.json` files are read in the order of
//! their names. Out: a cell with the machines of all files, then their alloc sets, then their jobs.
//!
//! A lenient reader skips entries that break a rule of the schema. A file that does not parse is
//! always an error, because nothing tells where its next entry begins.

#[cfg(test)]
mod tests;
mod unlikely;

use std::collections::BTreeSet;
use std::iter::repeat;
use std::path::Path;

use cell::spec::{CellBuilder, JobSpec, MachineSpec, SpecError};
use cell::{Cell, JobId, JobKind, MilliCpu};
use jobfile::{Contents, Entry, Fault, Lines, Words};
use traces_model::error::{TraceError, odd_blank, one_line, quoted};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;
use traces_tables::input::{self, InputFile, InputHash, Reach};

/// Maximum number of machines in a cell. Our own limit, like the next one: about a hundred times
/// the largest trace, so that a slip of the pen (`count: 4000000000`) is an error and does not fill
/// the memory.
const MACHINE_COUNT_MAX: u64 = 1_000_000;
/// Maximum number of tasks in a cell.
const TASK_COUNT_MAX: u64 = 10_000_000;

/// Owner of the jobs that name none, as `borgcfg` accepts them.
const NOBODY: &str = "nobody";

/// Reads all files of a folder, or one file.
pub(crate) fn read(
    path: &Path,
    examiner: &mut Examiner,
    hash: &mut InputHash,
) -> Result<Cell, TraceError> {
    let mut documents = Vec::new();
    for (name, path) in input::documents(path, Reach::TopLevel, examiner)? {
        let file = InputFile::read(&path)?;
        hash.add(&name, &file);
        let document = parse(&file)?;
        examiner.open(&file.label);
        for _ in 0..document.machines.len() + document.alloc_sets.len() + document.jobs.len() {
            examiner.admit(Ok(()))?;
        }
        documents.push((file, document));
    }
    let mut builder = Builder::default();
    for (file, Contents { machines, .. }) in &documents {
        for Entry { lines, spec } in machines {
            let added = builder.add_machine(spec);
            let (entry, unlikely) = (format!("machine {}", spec.name), unlikely::of_machine(spec));
            judge(file, lines, &entry, added, unlikely, examiner)?;
        }
    }
    let of = |kind, entries: fn(&Contents) -> &[Entry<JobSpec>]| {
        let all = documents.iter().flat_map(move |(file, it)| entries(it).iter().zip(repeat(file)));
        all.map(move |(entry, file)| (file, kind, entry))
    };
    for (file, kind, Entry { lines, spec }) in
        of(JobKind::AllocSet, |it| &it.alloc_sets).chain(of(JobKind::Job, |it| &it.jobs))
    {
        let added = builder.add(spec, kind);
        let what = if kind == JobKind::Job { "job" } else { "alloc set" };
        let unlikely = unlikely::of_job(spec, builder.largest_cpu);
        judge(file, lines, &format!("{what} {}", spec.name), added, unlikely, examiner)?;
    }
    Ok(builder.cell.finish())
}

/// Adds the jobs of a file to a cell as pending jobs, and returns their ids.
pub(crate) fn arrive(cell: Cell, path: &Path) -> Result<(Cell, Vec<JobId>), TraceError> {
    let file = InputFile::read(path)?;
    let document = parse(&file)?;
    let refuse = |line: u64, field: &str, problem: &str| {
        Err(Place { file: file.label.clone(), line }.field(field, problem))
    };
    if let Some(entry) = document.machines.first() {
        return refuse(entry.lines.first(), "machines", "only jobs can be added to a cell");
    }
    if let Some(entry) = document.alloc_sets.first() {
        return refuse(entry.lines.first(), "alloc_sets", "only jobs can be added to a cell");
    }
    let from = cell.jobs.len();
    let mut builder = CellBuilder::onto(cell);
    for entry in &document.jobs {
        if entry.spec.tasks.iter().any(|task| task.machine.is_some() || task.alloc.is_some()) {
            return refuse(
                entry.lines.of("tasks"),
                "tasks",
                "a new task does not run yet, so it has no machine or alloc",
            );
        }
        if let Err(SpecError { field, problem }) = builder.add_job(&entry.spec) {
            return refuse(entry.lines.of(&field), &one_line(&field), &one_line(&problem));
        }
    }
    let cell = builder.finish();
    let ids = (from..cell.jobs.len()).map(JobId::from_index).collect();
    Ok((cell, ids))
}

fn parse(file: &InputFile) -> Result<Contents, TraceError> {
    let text = file.whole_text()?;
    let mut contents =
        jobfile::parse(&text, Words::AsTyped).map_err(|Fault { line, problem }| {
            let problem = format!("{problem}{}", odd_blank(&text, line));
            TraceError::Row { file: file.label.to_string(), line, problem: problem.into() }
        })?;
    for entry in contents.alloc_sets.iter_mut().chain(&mut contents.jobs) {
        if entry.spec.user.is_empty() {
            NOBODY.clone_into(&mut entry.spec.user);
        }
    }
    Ok(contents)
}

/// Fills a cell. Checks each entry before [`CellBuilder`] does, because after an error the
/// builder's cell may contain a part of the entry, which a lenient reader would keep.
#[derive(Default)]
struct Builder {
    cell: CellBuilder,
    machine_names: BTreeSet<String>,
    job_names: BTreeSet<String>,
    task_count: u64,
    largest_cpu: MilliCpu,
}

impl Builder {
    fn add_machine(&mut self, spec: &MachineSpec) -> Result<(), SpecError> {
        let wanted = u64::from(spec.count.unwrap_or(1));
        if self.machine_names.len() as u64 + wanted > MACHINE_COUNT_MAX {
            return Err(problem("count", format!("above {MACHINE_COUNT_MAX} machines in all")));
        }
        let names: Vec<String> = match spec.count {
            None => vec![spec.name.clone()],
            Some(count) => (0..count).map(|index| format!("{}-{index}", spec.name)).collect(),
        };
        if let Some(name) = names.iter().find(|name| self.machine_names.contains(*name)) {
            return Err(problem("name", format!("machine {} is there twice", quoted(name))));
        }
        self.cell.add_machine(spec)?;
        self.largest_cpu = self.largest_cpu.max(spec.cpu);
        self.machine_names.extend(names);
        Ok(())
    }

    fn add(&mut self, spec: &JobSpec, kind: JobKind) -> Result<(), SpecError> {
        if self.task_count + u64::from(spec.count) > TASK_COUNT_MAX {
            return Err(problem("count", format!("above {TASK_COUNT_MAX} tasks in all")));
        }
        if self.job_names.contains(&spec.name) {
            return Err(problem("name", format!("job {} is there twice", quoted(&spec.name))));
        }
        match kind {
            JobKind::Job => self.cell.add_job(spec)?,
            JobKind::AllocSet => self.cell.add_alloc_set(spec)?,
        }
        self.task_count += u64::from(spec.count);
        self.job_names.insert(spec.name.clone());
        Ok(())
    }
}

fn problem(field: &str, problem: String) -> SpecError {
    SpecError { field: field.to_owned(), problem }
}

/// Adds place and name of an entry to its error, if it could not be added; a lenient reader then
/// skips the entry. Reports amounts that are probably mistakes.
fn judge(
    file: &InputFile,
    lines: &Lines,
    entry: &str,
    added: Result<(), SpecError>,
    unlikely: Vec<String>,
    examiner: &mut Examiner,
) -> Result<(), TraceError> {
    let place = Place { file: file.label.clone(), line: lines.first() };
    examiner.skip_if_lenient(added.map_err(|SpecError { field, problem }| TraceError::Entry {
        file: place.file.to_string(),
        line: lines.of(&field),
        entry: one_line(entry),
        field,
        problem: one_line(&problem).into(),
    }))?;
    for amount in unlikely {
        examiner.note(FindingKind::UnlikelyAmount, &place, || format!("{entry}: {amount}"));
    }
    Ok(())
}
