//! Joins the tables of jobs, roles, tags and instances into what the trace records about each job.

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;

use traces_model::error::{TraceError, quoted};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;
use traces_tables::input::{InputFile, label};
use traces_tables::records::Records;

use super::table::{self, GB, Table};
use crate::format::Reader;

const JOBS: Table = Table {
    name: "pai_job_table",
    columns: &["job_name", "inst_id", "user", "status", "start_time", "end_time"],
};

const ROLES: Table = Table {
    name: "pai_task_table",
    columns: &[
        "job_name",
        "task_name",
        "inst_num",
        "status",
        "start_time",
        "end_time",
        "plan_cpu",
        "plan_mem",
        "plan_gpu",
        "gpu_type",
    ],
};

const TAGS: Table = Table {
    name: "pai_group_tag_table",
    columns: &["inst_id", "user", "gpu_type_spec", "group", "workload"],
};

const INSTANCES: Table = Table {
    name: "pai_instance_table",
    columns: &[
        "job_name",
        "task_name",
        "inst_name",
        "worker_name",
        "inst_id",
        "status",
        "start_time",
        "end_time",
        "machine",
    ],
};

/// Thousandths of a core or of a GPU in one percent.
const PERCENT: f64 = 10.0;

/// The jobs of the trace, in the order of their table.
pub(super) struct Recorded {
    pub(super) jobs: Vec<Job>,
    pub(super) job_file: Arc<str>,
    pub(super) role_file: Arc<str>,
    pub(super) has_instances: bool,
}

pub(super) struct Job {
    pub(super) line: u64,
    pub(super) name: String,
    pub(super) user: Option<String>,
    pub(super) submit_us: Option<u64>,
    pub(super) end_us: Option<u64>,
    /// The type of GPU that the user asked for. The column `gpu_type` of a role has the scheduler's choice instead.
    pub(super) gpu_type: Option<Box<str>>,
    pub(super) roles: Vec<Role>,
}

/// A row of `pai_task_table`. The requests are those of each instance.
pub(super) struct Role {
    pub(super) line: u64,
    pub(super) name: String,
    pub(super) instance_count: Option<u32>,
    pub(super) has_failed: bool,
    pub(super) start_us: Option<u64>,
    pub(super) end_us: Option<u64>,
    pub(super) first_instance_start_us: Option<u64>,
    pub(super) last_instance_end_us: Option<u64>,
    pub(super) milli_cpu: Option<u64>,
    pub(super) ram: Option<u64>,
    pub(super) milli_gpu: u64,
}

/// The jobs while the tables are read. The map is never iterated.
#[derive(Default)]
struct Join {
    jobs: Vec<Job>,
    index_by_name: HashMap<String, usize>,
}

/// The GPU types that jobs ask for, by their `inst_id`. Never iterated.
type GpuTypes = HashMap<String, Box<str>>;

impl Recorded {
    pub(super) fn read(reader: &mut Reader<'_>, folder: &Path) -> Result<Self, TraceError> {
        let job_file = required(reader, folder, &JOBS)?;
        let role_file = required(reader, folder, &ROLES)?;

        let without_tags = "missing table of tags, so every job may use any type of GPU";
        let gpu_types = match optional(reader, folder, &TAGS, without_tags)? {
            Some(file) => read_gpu_types(TAGS.open(&file)?, &mut reader.examiner)?,
            None => GpuTypes::new(),
        };
        let mut join = Join::default();
        join.add_jobs(JOBS.open(&job_file)?, &gpu_types, &mut reader.examiner)?;
        join.add_roles(ROLES.open(&role_file)?, &mut reader.examiner)?;

        let without_instances =
            "missing table of instances, so run times include the time for which instances waited";
        let instance_file = optional(reader, folder, &INSTANCES, without_instances)?;
        if let Some(file) = &instance_file {
            join.add_instances(INSTANCES.open(file)?, &mut reader.examiner)?;
        }
        Ok(Self {
            jobs: join.jobs,
            job_file: job_file.label,
            role_file: role_file.label,
            has_instances: instance_file.is_some(),
        })
    }
}

fn required(
    reader: &mut Reader<'_>,
    folder: &Path,
    table: &Table,
) -> Result<InputFile, TraceError> {
    let file = table.read(reader, folder)?;
    let name = table.name;
    file.ok_or_else(|| {
        reader.source.error(format!("the folder has no {name}.tar.gz or {name}.csv"))
    })
}

/// Reads a table's file, or reports the `consequence` of its absence.
fn optional(
    reader: &mut Reader<'_>,
    folder: &Path,
    table: &Table,
    consequence: &'static str,
) -> Result<Option<InputFile>, TraceError> {
    let file = table.read(reader, folder)?;
    if file.is_none() {
        let place = Place { file: label(folder).into(), line: 1 };
        let detail = || format!("no {}.tar.gz", table.name);
        reader.examiner.remark(FindingKind::MissingTable, consequence, &place, detail);
    }
    Ok(file)
}

fn read_gpu_types(
    mut records: Records<'_>,
    examiner: &mut Examiner,
) -> Result<GpuTypes, TraceError> {
    let id = records.required_column("inst_id")?;
    let gpu_type = records.required_column("gpu_type_spec")?;

    let mut gpu_types = GpuTypes::new();
    records.for_each(examiner, |row, _| {
        if let Some(gpu_type) = table::text(row, gpu_type) {
            gpu_types.insert(table::name(row, id)?.into_owned(), gpu_type.into());
        }
        Ok(())
    })?;
    Ok(gpu_types)
}

impl Join {
    fn job(&mut self, name: &str) -> Option<&mut Job> {
        self.index_by_name.get(name).map(|&index| &mut self.jobs[index])
    }

    fn add_jobs(
        &mut self,
        mut records: Records<'_>,
        gpu_types: &GpuTypes,
        examiner: &mut Examiner,
    ) -> Result<(), TraceError> {
        let name = records.required_column("job_name")?;
        let id = records.required_column("inst_id")?;
        let user = records.required_column("user")?;
        let start = records.required_column("start_time")?;
        let end = records.required_column("end_time")?;

        records.for_each(examiner, |row, examiner| {
            let job = Job {
                line: row.rows.line(),
                name: table::name(row, name)?.into_owned(),
                user: table::text(row, user).map(String::from),
                submit_us: table::time_us(row, start)?,
                end_us: table::time_us(row, end)?,
                gpu_type: table::text(row, id).and_then(|id| gpu_types.get(&*id)).cloned(),
                roles: Vec::new(),
            };
            if self.index_by_name.contains_key(&job.name) {
                let rows = "rows of a job that has an earlier row, left out";
                examiner.remark(FindingKind::SkippedRow, rows, &row.place(), || quoted(&job.name));
                return Ok(());
            }
            self.index_by_name.insert(job.name.clone(), self.jobs.len());
            self.jobs.push(job);
            Ok(())
        })
    }

    fn add_roles(
        &mut self,
        mut records: Records<'_>,
        examiner: &mut Examiner,
    ) -> Result<(), TraceError> {
        let job_name = records.required_column("job_name")?;
        let name = records.required_column("task_name")?;
        let instance_count = records.required_column("inst_num")?;
        let status = records.required_column("status")?;
        let start = records.required_column("start_time")?;
        let end = records.required_column("end_time")?;
        let cpu = records.required_column("plan_cpu")?;
        let ram = records.required_column("plan_mem")?;
        let gpu = records.required_column("plan_gpu")?;

        records.for_each(examiner, |row, examiner| {
            let job_name = table::name(row, job_name)?;
            let role = Role {
                line: row.rows.line(),
                name: table::name(row, name)?.into_owned(),
                instance_count: table::count(row, instance_count)?,
                has_failed: table::text(row, status)
                    .is_some_and(|status| status.eq_ignore_ascii_case("Failed")),
                start_us: table::time_us(row, start)?,
                end_us: table::time_us(row, end)?,
                first_instance_start_us: None,
                last_instance_end_us: None,
                milli_cpu: table::amount(row, cpu, PERCENT)?,
                ram: table::amount(row, ram, GB)?,
                milli_gpu: table::amount(row, gpu, PERCENT)?.unwrap_or(0),
            };

            let detail = || format!("{} of job {job_name}", role.name);
            let mut remark = |kind, rows| examiner.remark(kind, rows, &row.place(), detail);
            match self.job(&job_name) {
                None => remark(FindingKind::OrphanTask, "roles of an unknown job, left out"),
                Some(job) if job.roles.iter().any(|earlier| earlier.name == role.name) => {
                    remark(
                        FindingKind::SkippedRow,
                        "rows of a role that has an earlier row, left out",
                    );
                }
                Some(job) => {
                    // Most jobs have one role, and `push` alone would make room for four.
                    job.roles.reserve_exact(1);
                    job.roles.push(role);
                }
            }
            Ok(())
        })
    }

    fn add_instances(
        &mut self,
        mut records: Records<'_>,
        examiner: &mut Examiner,
    ) -> Result<(), TraceError> {
        let job_name = records.required_column("job_name")?;
        let role_name = records.required_column("task_name")?;
        let start = records.required_column("start_time")?;
        let end = records.required_column("end_time")?;

        records.for_each(examiner, |row, examiner| {
            let job_name = table::name(row, job_name)?;
            let role_name = table::name(row, role_name)?;
            let start_us = table::time_us(row, start)?;
            let end_us = table::time_us(row, end)?;

            let mut roles = self.job(&job_name).into_iter().flat_map(|job| &mut job.roles);
            let Some(role) = roles.find(|role| role.name == role_name) else {
                let rows = "instances of an unknown role, left out";
                let detail = || format!("{role_name} of job {job_name}");
                examiner.remark(FindingKind::OrphanTask, rows, &row.place(), detail);
                return Ok(());
            };
            role.first_instance_start_us =
                role.first_instance_start_us.into_iter().chain(start_us).min();
            role.last_instance_end_us = role.last_instance_end_us.max(end_us);
            Ok(())
        })
    }
}
