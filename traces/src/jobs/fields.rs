//! The fields of a table of jobs, with the usual names of their columns.

use super::mapping::Field;
use super::units::Kind;

const fn field(name: &'static str, kind: Kind, usual: &'static str) -> Field {
    Field { name, kind, usual }
}

pub(crate) const FIELDS: &[Field] = &[
    field("id", Kind::Text, "jobid id job jobname name vmid taskid"),
    field(
        "submit",
        Kind::Instant,
        "submit submittime submissiontime submittedtime submitted submittedat subtime arrival \
         arrivaltime created createdat creationtime timestamp",
    ),
    field(
        "duration",
        Kind::Duration,
        "duration runtime elapsed elapsedtime elapsedraw executiontime lifetime",
    ),
    field("start", Kind::Instant, "start starttime startingtime started startedat"),
    field("end", Kind::Instant, "end endtime finish finishtime finished finishedat ended"),
    field(
        "cpu",
        Kind::Devices,
        "cpu cpus cores ncpus numcpus numcpu cpunum cpucount cpucores cpurequest requestedcpu vcpus \
         alloccpus processors procs requestednumberofresources requestednumberofprocessors",
    ),
    field("ram", Kind::Bytes, "ram memory mem memoryrequest requestedmemory reqmem"),
    field(
        "gpu",
        Kind::Devices,
        "gpu gpus ngpus numgpus numgpu gpunum gpucount gpurequest requestedgpus",
    ),
    field("disk", Kind::Bytes, "disk diskrequest"),
    field("tasks", Kind::Count, "tasks numtasks taskcount instances replicas workers workernum"),
    field("nodes", Kind::Count, "nodes nnodes numnodes nodenum nodecount"),
    field("gang", Kind::Text, "gang isgang"),
    field("user", Kind::Text, "user username userid owner"),
    field("priority", Kind::Text, "priority"),
    field("requested", Kind::Duration, "requestedtime timelimit walltime estimate requested"),
    field("partition", Kind::Text, "partition vc virtualcluster"),
    field("after", Kind::Text, "after dependencies dependson dependency deps parents"),
    field("state", Kind::Text, "state status finalstate jobstate"),
    field("service", Kind::Text, "service"),
    field("per-machine", Kind::Count, "maxpermachine"),
    field("eligible", Kind::Instant, "eligible eligibletime timeeligible"),
    field("hosts", Kind::Text, "nodelist hostlist"),
    field("account", Kind::Text, "account"),
    field("features", Kind::Text, "features constraints"),
    field("kind", Kind::Text, "kind model"),
    field("steps", Kind::Count, "steps"),
    // They make a job a gang, so a table that has always had such columns must ask for it.
    field("min-tasks", Kind::Count, ""),
    field("max-tasks", Kind::Count, ""),
];
pub(super) const ID: usize = 0;
pub(super) const SUBMIT: usize = 1;
pub(super) const DURATION: usize = 2;
pub(super) const START: usize = 3;
pub(super) const END: usize = 4;
pub(super) const CPU: usize = 5;
pub(super) const RAM: usize = 6;
pub(super) const GPU: usize = 7;
pub(super) const DISK: usize = 8;
pub(super) const TASKS: usize = 9;
pub(super) const NODES: usize = 10;
pub(super) const GANG: usize = 11;
pub(super) const USER: usize = 12;
pub(super) const PRIORITY: usize = 13;
pub(super) const REQUESTED: usize = 14;
pub(super) const PARTITION: usize = 15;
pub(super) const AFTER: usize = 16;
pub(super) const STATE: usize = 17;
pub(super) const SERVICE: usize = 18;
pub(super) const PER_MACHINE: usize = 19;
pub(super) const ELIGIBLE: usize = 20;
pub(super) const HOSTS: usize = 21;
pub(super) const ACCOUNT: usize = 22;
pub(super) const FEATURES: usize = 23;
pub(super) const KIND: usize = 24;
pub(super) const STEPS: usize = 25;
pub(super) const MIN_TASKS: usize = 26;
pub(super) const MAX_TASKS: usize = 27;

/// Fields that have a default, each with what is said about the rows that leave it empty.
pub(super) const DEFAULTS: [(usize, &str); 6] = [
    (RAM, "jobs with an empty field of memory, taken to ask for none"),
    (GPU, "jobs with an empty field of GPUs, taken to ask for none"),
    (DISK, "jobs with an empty field of disk, taken to ask for none"),
    (TASKS, "jobs with an empty number of tasks, taken to have one"),
    (NODES, "jobs with an empty number of nodes, taken to have one"),
    (PRIORITY, "jobs with an empty priority, taken to have the default"),
];
