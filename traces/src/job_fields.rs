//! The fields of a table of jobs, with the usual names of their columns.

use traces_tables::mapped::units::Kind;
use traces_tables::mapped::{Field, Schema};

pub(crate) const SCHEMA: Schema = Schema {
    prefix: "",
    fields: FIELDS,
    required: &[&[SUBMIT, START], &[DURATION, END, STEPS]],
    summed: &[DURATION],
    ..Schema::PLAIN
};

/// The defaults of the other tables, which may share a workbook with the jobs.
pub(crate) const BESIDE_JOBS: Schema = Schema { main_table: Some(&SCHEMA), ..Schema::PLAIN };

pub(crate) const FIELDS: &[Field] = &[
    Field::new("id", Kind::Text, "jobid id job jobname name vmid taskid"),
    Field::new(
        "submit",
        Kind::Instant,
        "submit submittime submissiontime submittedtime submitted submittedat subtime arrival \
         arrivaltime created createdat creationtime timestamp",
    ).suggested_by("submit submitted submission arrival arrived queued created"),
    Field::new(
        "duration",
        Kind::Duration,
        "duration runtime elapsed elapsedtime elapsedraw executiontime lifetime",
    ).suggested_by("duration runtime elapsed wallclockused =length"),
    Field::new("start", Kind::Instant, "start starttime startingtime started startedat"),
    Field::new("end", Kind::Instant, "end endtime finish finishtime finished finishedat ended"),
    Field::new(
        "cpu",
        Kind::Devices,
        "cpu cpus cores ncpus numcpus numcpu cpunum cpucount cpucores cpurequest requestedcpu vcpus \
         alloccpus processors procs requestednumberofresources requestednumberofprocessors",
    ).suggested_by("cpu cpus core cores vcpu vcpus ncpu ncores processors procs nprocs slots"),
    Field::new("ram", Kind::Bytes, "ram memory mem memoryrequest requestedmemory reqmem").suggested_by("ram mem memory"),
    Field::new(
        "gpu",
        Kind::Devices,
        "gpu gpus ngpus numgpus numgpu gpunum gpucount gpurequest requestedgpus",
    ).suggested_by("gpu gpus ngpu accelerators"),
    Field::new("disk", Kind::Bytes, "disk diskrequest").suggested_by("disk"),
    Field::new("tasks", Kind::Count, "tasks numtasks taskcount instances replicas workers workernum"),
    Field::new("nodes", Kind::Count, "nodes nnodes numnodes nodenum nodecount").suggested_by("nodes hosts"),
    Field::new("gang", Kind::Text, "gang isgang"),
    Field::new("user", Kind::Text, "user username userid owner").suggested_by("user"),
    Field::new("priority", Kind::Text, "priority"),
    Field::new("requested", Kind::Duration, "requestedtime timelimit walltime estimate requested").suggested_by("wallclockreq walltimereq reqwalltime requestedwalltime timelimit reqtime"),
    Field::new("partition", Kind::Text, "partition vc virtualcluster").suggested_by("partition"),
    Field::new("after", Kind::Text, "after dependencies dependson dependency deps parents"),
    Field::new("state", Kind::Text, "state status finalstate jobstate"),
    Field::new("service", Kind::Text, "service"),
    Field::new("per-machine", Kind::Count, "maxpermachine"),
    Field::new("eligible", Kind::Instant, "eligible eligibletime timeeligible"),
    Field::new("hosts", Kind::Text, "nodelist hostlist"),
    Field::new("account", Kind::Text, "account"),
    Field::new("features", Kind::Text, "features constraints"),
    Field::new("kind", Kind::Text, "kind model"),
    Field::new("steps", Kind::Count, "steps"),
    // They make a job a gang, so a table that has always had such columns must ask for it.
    Field::new("min-tasks", Kind::Count, ""),
    Field::new("max-tasks", Kind::Count, ""),
// A column `gpu_type` may as well say what the job was given.
Field::new("gpu-type", Kind::Text, "").suggested_by("gputype gpumodel gpuspec"),
];
pub(crate) const ID: usize = 0;
pub(crate) const SUBMIT: usize = 1;
pub(crate) const DURATION: usize = 2;
pub(crate) const START: usize = 3;
pub(crate) const END: usize = 4;
pub(crate) const CPU: usize = 5;
pub(crate) const RAM: usize = 6;
pub(crate) const GPU: usize = 7;
pub(crate) const DISK: usize = 8;
pub(crate) const TASKS: usize = 9;
pub(crate) const NODES: usize = 10;
pub(crate) const GANG: usize = 11;
pub(crate) const USER: usize = 12;
pub(crate) const PRIORITY: usize = 13;
pub(crate) const REQUESTED: usize = 14;
pub(crate) const PARTITION: usize = 15;
pub(crate) const AFTER: usize = 16;
pub(crate) const STATE: usize = 17;
pub(crate) const SERVICE: usize = 18;
pub(crate) const PER_MACHINE: usize = 19;
pub(crate) const ELIGIBLE: usize = 20;
pub(crate) const HOSTS: usize = 21;
pub(crate) const ACCOUNT: usize = 22;
pub(crate) const FEATURES: usize = 23;
pub(crate) const KIND: usize = 24;
pub(crate) const STEPS: usize = 25;
pub(crate) const MIN_TASKS: usize = 26;
pub(crate) const MAX_TASKS: usize = 27;
pub(crate) const GPU_TYPE: usize = 28;

/// Fields that have a default, each with what is said about the rows that leave it empty.
pub(crate) const DEFAULTS: [(usize, &str); 6] = [
    (RAM, "jobs with an empty field of memory, taken to ask for none"),
    (GPU, "jobs with an empty field of GPUs, taken to ask for none"),
    (DISK, "jobs with an empty field of disk, taken to ask for none"),
    (TASKS, "jobs with an empty number of tasks, taken to have one"),
    (NODES, "jobs with an empty number of nodes, taken to have one"),
    (PRIORITY, "jobs with an empty priority, taken to have the default"),
];
