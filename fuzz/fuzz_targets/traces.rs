//! Any bytes as the files of each trace format: never a panic, and errors are one line. The first byte chooses the
//! format; a zero byte ends a file.
#![no_main]

use std::fs;

use libfuzzer_sys::fuzz_target;
use traces::history::HistoryOptions;
use traces::series::{SeriesOptions};
use traces::series::carbon::{read_carbon};
use traces::series::spot::{read_spot_supply};
use traces::usage::table::{read_usage};
use traces::{ReadOptions, TraceError};

/// Formats, each with the names of its files.
const FORMATS: [(&str, [&str; 2]); 31] = [
    ("google-2011-t0:DIR", ["cell_t0_machines.csv", "cell_t0_tasks.csv"]),
    ("google-2011:DIR", ["machine_events/part-0.csv", "task_events/part-0.csv"]),
    ("openb:DIR/nodes.csv,DIR/pods.csv", ["nodes.csv", "pods.csv"]),
    ("swf:DIR/log.swf", ["log.swf", "unused"]),
    ("alibaba-2017:DIR", ["server_event.csv", "batch_task.csv"]),
    ("cell:DIR/cell.yaml", ["cell.yaml", "unused"]),
    ("jobs:DIR/machines,DIR/jobs", ["machines", "jobs"]),
    ("sacct:DIR/nodes,DIR/jobs", ["nodes", "jobs"]),
    ("helios:DIR/vcs,DIR/jobs", ["vcs", "jobs"]),
    ("philly:DIR/vcs,DIR/jobs", ["vcs", "jobs"]),
    ("batsim:DIR/workload", ["workload", "unused"]),
    ("azure-2017:DIR/machines,DIR/vms", ["machines", "vms"]),
    ("huawei:DIR/machines,DIR/vms", ["machines", "vms"]),
    ("alibaba-2018:DIR", ["machine_meta.csv", "batch_task.csv"]),
    ("alibaba-dlrm:DIR/machines,DIR/instances", ["machines", "instances"]),
    ("opendc:DIR --cluster 2:cpu=8", ["tasks.csv", "fragments.csv"]),
    ("google-2019:DIR", ["machine_events.json", "instance_events.json"]),
    ("jobs:DIR/jobs --cluster 2:cpu=8,gpu=2 --from begin+1s", ["jobs", "unused"]),
    ("DIR/any --cluster 2:cpu=8 --at peak", ["any", "unused"]),
    ("sacct:DIR --cluster infer", ["first", "second"]),
    ("jobs:DIR --cluster infer", ["first", "second"]),
    ("pbs:DIR/log --cluster infer", ["log", "unused"]),
    ("azure-2019:DIR/machines,DIR/vms", ["machines", "vms"]),
    ("sacct:DIR/jobs --slurm-conf DIR/slurm.conf", ["slurm.conf", "jobs"]),
    ("google-2011-services:DIR", ["jobs.csv", "usage.csv"]),
    ("bitbrains:DIR", ["tasks.csv", "fragments.csv"]),
    ("jobs:DIR/jobs --catalogue DIR/table", ["table", "jobs"]),
    (BESIDE_JOBS, ["table", "unused"]),
    ("kube-history:DIR/events", ["events", "unused"]),
    ("azure-2020:DIR --cluster 2:cpu=8,ram=8Gi,disk=1Ti,type=1", ["vmType.csv", "vm.csv"]),
    ("alibaba-2020:DIR --cluster 2:cpu=8,gpu=2", ["pai_job_table.csv", "pai_task_table.csv"]),
];

/// The source for which the first file is read as each kind of table beside a trace.
const BESIDE_JOBS: &str = "jobs:DIR/sound --cluster 1:cpu=8,type=small,spot=true,max=2";

fn check_side_tables(folder: &str, source: &str, read: ReadOptions) {
    let jobs = "id,submit,duration\na,2025-03-04 00:00,1h";
    fs::write(format!("{folder}/sound"), jobs).expect("the file can be written");
    let history = traces::history(source, read, HistoryOptions::default());
    let mut history = history.expect("the jobs are sound");
    let path = format!("{folder}/table");
    let options = SeriesOptions { table: traces::name::TraceName::new(source).table_options(read), start: None };
    check(read_carbon(&path, None, &history, &options));
    check(read_spot_supply(&path, &history, &options));
    check(traces::speeds::read(&path, &mut Default::default(), &options.table));
    check(read_usage(std::slice::from_ref(&path), &mut history, None, &options.table, traces::stream::Sizes::USUAL));
}

fn check<T>(read: Result<T, TraceError>) {
    if let Err(error) = read {
        let error = error.to_string();
        assert!(!error.contains(char::is_control), "{error:?}");
    }
}

fuzz_target!(|bytes: &[u8]| {
    let Some((kind, bytes)) = bytes.split_first() else { return };
    let (source, names) = FORMATS[usize::from(*kind) % FORMATS.len()];
    // The folder is in memory, and each process has its own.
    let folder = format!("/dev/shm/fuzz-traces-{}", std::process::id());
    let mut files = bytes.splitn(2, |&byte| byte == 0);
    for name in names {
        let path = format!("{folder}/{name}");
        let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
        fs::create_dir_all(parent).expect("the folder can be made");
        fs::write(&path, files.next().unwrap_or_default()).expect("the file can be written");
    }
    let is_beside_jobs = source == BESIDE_JOBS;
    let source = source.replace("DIR", &folder);
    for lenient in [false, true] {
        if is_beside_jobs {
            check_side_tables(&folder, &source, ReadOptions { lenient });
            continue;
        }
        check(traces::load(&source, ReadOptions { lenient }));
        let of = HistoryOptions { reads_usage: true, ..HistoryOptions::default() };
        check(traces::history(&source, ReadOptions { lenient }, of));
    }
    fs::remove_dir_all(&folder).expect("the folder can be removed");
});
