//! The entries of the formats whose readers are modules of their own, and of those that are made of other traces.

use traces_tables::mapped::is_known;

use crate::format::{Format, Parents, Probe, Reader};
use crate::google_2011::{self, Tables, t0, workload_file};
use crate::job_fields::FIELDS;
use crate::jobs::{self, Preset};
use crate::trace::Workload;
use crate::{alibaba_2017, cell_folder, manifests, openb, swf};

pub(super) const GOOGLE_2011_T0: Format = Format {
    snapshot: Some(|Reader { source, examiner, hash, .. }| {
        let cell = match source.path {
            None => t0::read_bundled(examiner, hash)?,
            Some(_) => t0::read(&source.folder()?, examiner, hash)?,
        };
        Ok((cell, Workload::Running))
    }),
    recognises: |it| it.has_entry("cell_t0_"),
    ..Format::new(
        "google-2011-t0",
        "google-2011-t0[:DIR]",
        "a snapshot of Google's May 2011 cell at time 0: bundled, or read from cell_t0_machines.csv and cell_t0_tasks.csv",
    )
};

pub(super) const GOOGLE_2011: Format = Format {
    snapshot: Some(|Reader { source, examiner, hash, .. }| {
        let tables = Tables::of(source, examiner)?;
        Ok((google_2011::read(&tables, examiner, hash)?, Workload::Running))
    }),
    history: Some(|reader| {
        if let Some(history) = workload_file::history(reader)? {
            return Ok(history);
        }
        let tables = Tables::of(reader.source, &mut reader.examiner)?;
        google_2011::history(reader, &tables)
    }),
    recognises: |it| it.has_entry("task_events"),
    ..Format::new(
        "google-2011",
        "google-2011:DIR",
        "Google's clusterdata-2011-2, with one folder of part files per table: machine_events, task_events, and optionally job_events and task_usage",
    )
};

pub(super) const GOOGLE_2011_4H: Format = Format {
    name: "google-2011-4h",
    syntax: "google-2011-4h",
    about: "the bundled Google trace: the first four hours of Google's May 2011 trace",
    recognises: |_| false,
    ..GOOGLE_2011
};

pub(super) const OPENB: Format = Format {
    snapshot: Some(|reader| {
        let cluster = openb::cluster(reader)?;
        let mut cell =
            openb::read(&reader.source.lists()?, &mut reader.examiner, &mut reader.hash)?;
        if let Some(machines) = cluster {
            cell.machines = machines.into();
        }
        Ok((cell, Workload::All))
    }),
    history: Some(|reader| {
        let cluster = openb::cluster(reader)?;
        let Reader { source, options, examiner, hash, parents, .. } = reader;
        *parents = Parents::None;
        openb::history(&source.given, &source.lists()?, cluster, *options, examiner, hash)
    }),
    takes_cluster: true,
    recognises: |it| it.has_columns(&["cpu_milli", "num_gpu", "gpu_milli"]),
    ..Format::new(
        "openb",
        "openb:NODES,PODS",
        "Alibaba's 2023 GPU cluster trace: a node list and a pod list",
    )
};

fn is_kubernetes(probe: &Probe) -> bool {
    probe.start.contains("apiVersion")
}

pub(super) const CELL: Format = Format {
    snapshot: Some(|Reader { source, examiner, hash, .. }| {
        Ok((cell_folder::read(&source.path("DIR")?, examiner, hash)?, Workload::All))
    }),
    recognises: |it| {
        !is_kubernetes(it)
            && ["machines:", "\"machines\":"].iter().any(|key| it.start.contains(key))
    },
    ..Format::new(
        "cell",
        "cell:PATH",
        "your own machines, alloc sets and jobs: a YAML or JSON file, or a folder of such files",
    )
};

pub(super) const MANIFESTS: Format = Format {
    snapshot: Some(|Reader { source, examiner, hash, .. }| {
        Ok((manifests::read(&source.path("DIR")?, examiner, hash)?, Workload::All))
    }),
    recognises: |probe| is_kubernetes(probe) && !manifests::recording::recognises(probe),
    ..Format::new(
        "manifests",
        "manifests:PATH",
        "a Kubernetes cluster exported with `kubectl get -o yaml`: a file, or a folder that is read recursively",
    )
};

pub(super) const SCALED: Format = Format::new(
    "scaled",
    "scaled:N:TRACE",
    "N copies of another trace's cell merged into one cell, with task limits perturbed in the copies; cannot be replayed",
);

pub(super) const PART: Format = Format::new(
    "part",
    "part:N[,seed=S]:TRACE",
    "a random sample of N machines from another trace, with their share of the tasks",
);

pub(super) const SWF: Format = Format {
    history: Some(swf::history),
    recognises: |it| {
        let is_job = |line: &str| {
            line.split_whitespace().take(18).filter(|it| it.parse::<f64>().is_ok()).count() == 18
        };
        it.start.contains("MaxProcs:")
            || it.start.contains("MaxNodes:")
            || it.start.lines().any(is_job)
    },
    takes_cluster: true,
    takes_columns: true,
    ..Format::new("swf", "swf:FILE", "an HPC job log in the Standard Workload Format")
};

pub(super) const ALIBABA_2017: Format = Format {
    history: Some(|reader| {
        reader.parents = Parents::None;
        alibaba_2017::history(reader)
    }),
    recognises: |it| it.has_entry("server_event"),
    ..Format::new(
        "alibaba-2017",
        "alibaba-2017:DIR",
        "the batch jobs in Alibaba's 2017 trace: server_event.csv and batch_task.csv",
    )
};

/// The crate `replay` draws this and the next.
pub(super) const SYNTHETIC: Format = Format::new(
    "synthetic",
    "synthetic:DAYS[,seed=N][,load=FACTOR][,from=TRACE]",
    "a synthetic workload of DAYS days, modelled on another trace",
);

pub(super) const STEADY: Format = Format::new(
    "steady",
    "steady:MACHINES[,fill=SHARE][,rate=N][,seed=N][,from=TRACE]",
    "a synthetic steady-state workload with Poisson arrivals",
);

pub(super) const JOBS: Format = Format::of_jobs(
    [
        "jobs",
        "jobs:[MACHINES,]JOBS",
        "a job table with one row per job: CSV, JSON Lines or Parquet",
    ],
    |it| {
        it.path_count <= 2
            && it.columns.iter().filter(|name| is_known(FIELDS, &[], name)).count() > 1
    },
    |reader| jobs::history(reader, &Preset::PLAIN),
);
