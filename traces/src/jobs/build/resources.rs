//! Which resources the machines have, and what a job asks of them.

use std::borrow::Cow;

use cell::{Machine, MilliCpu};
use traces_model::error::TraceError;
use warnings::{MachineSource, Note};

use crate::format::Reader;
use crate::jobs::read::{JobRow, Jobs};
use crate::jobs::span;
use crate::machines::gigabytes::{self, Request};
use crate::reading::Reading;

/// The resources that some machine has. The others constrain no job.
#[derive(Clone, Copy)]
pub(super) struct Has {
    pub(super) cpu: bool,
    pub(super) ram: bool,
    gpu: bool,
}

impl Has {
    /// Returns what a job asks for. Without stated CPUs, it gets a core for each GPU or node.
    pub(super) fn amounts(self, job: &JobRow) -> span::Amounts {
        let by_gpus = if job.milli_gpu > 0 || !self.cpu {
            job.milli_gpu
        } else {
            1000 * u64::from(job.nodes)
        };
        let cpu = job.milli_cpu.filter(|_| self.cpu).unwrap_or(by_gpus);
        [cpu, job.ram.filter(|_| self.ram).unwrap_or(0), job.milli_gpu, job.disk]
    }
}

/// Compares the machines with the jobs, and reports what does not match. Machines without CPUs get a core for each GPU.
pub(super) fn compare(
    reader: &mut Reader<'_>,
    machines: &mut [Machine],
    jobs: &Jobs,
) -> Result<Has, TraceError> {
    let has = Has {
        cpu: machines.iter().any(|machine| machine.capacity.cpu.0 > 0),
        ram: machines.iter().any(|machine| machine.capacity.ram.0 > 0),
        gpu: machines.iter().any(|machine| machine.capacity.gpu_count > 0),
    };
    if !has.cpu && !has.gpu && !machines.is_empty() {
        return Err(reader.source.error("its machines have neither CPUs nor GPUs"));
    }

    let mut tell = |note| reader.examiner.tell(&jobs.file, note);
    if !has.cpu {
        // Policies and metrics go by CPU first, so it stands in for the GPUs.
        for machine in machines.iter_mut() {
            machine.capacity.cpu = MilliCpu(u64::from(machine.capacity.gpu_count) * 1000);
        }
        tell(Note::GpusAsCores);
    }
    if !has.ram && jobs.rows.iter().any(|job| job.ram.is_some_and(|bytes| bytes > 0)) {
        tell(Note::MachinesWithoutMemory);
    }
    if has.gpu && jobs.rows.iter().all(|job| job.milli_gpu == 0) {
        tell(Note::UnusedGpus { gpus_in: jobs.gpus_in });
    }
    if let Some(note) = near_misses(&reader.source.reading, machines, jobs) {
        tell(note);
    }
    Ok(has)
}

/// Returns the note about jobs that miss a machine only because a GB is less than a GiB.
fn near_misses(reading: &Reading, machines: &[Machine], jobs: &Jobs) -> Option<Note> {
    let sizes_in = if reading.catalogue.is_some() {
        MachineSource::Catalogue
    } else if reading.cluster.is_empty() {
        MachineSource::Table
    } else {
        MachineSource::Cluster
    };
    let requests = jobs.rows.iter().filter_map(|job| {
        let nodes = u64::from(job.nodes.max(1));
        let (milli_cpu, bytes) = (job.milli_cpu.unwrap_or(0) / nodes, job.ram? / nodes);
        let job = match job {
            Cow::Borrowed(job) => Cow::Borrowed(&*job.name),
            Cow::Owned(job) => Cow::Owned(job.name),
        };
        Some(Request { job, milli_cpu, bytes })
    });
    gigabytes::near_misses(machines.iter(), requests, sizes_in)
}
