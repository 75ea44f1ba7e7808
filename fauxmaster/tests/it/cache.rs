//! The cache of parsed traces, through the program.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::Value;
use tempfile::TempDir;

const JOBS: &str = "job_id,submitted,duration,cpus\na,0,60,1\nb,10,60,2\nc,20,60,9\n";
const TABLE: &str = "replay --trace jobs:jobs.csv --cluster 2:cpu=8";

/// A folder to work in, with a table of jobs and a cache.
struct Lab(TempDir);

impl Lab {
    fn new() -> Self {
        let lab = Self(TempDir::new().unwrap());
        fs::write(lab.path("jobs.csv"), JOBS).unwrap();
        let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples");
        std::os::unix::fs::symlink(examples, lab.path("examples")).unwrap();
        lab
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_fauxmaster"));
        command.args(line.split(' ')).arg("--json").current_dir(&self.0);
        command.env("FAUXMASTER_CACHE", self.path("cache")).env_remove("FAUXMASTER_CACHE_SIZE");
        command
    }

    fn run(&self, line: &str) -> (Value, String) {
        said(&mut self.command(line))
    }

    fn uncached(&self, line: &str) -> (Value, String) {
        said(self.command(line).env("FAUXMASTER_CACHE", "off"))
    }

    /// Returns the entries with their inodes. A run that parses replaces its entry by a new file.
    fn entries(&self) -> Vec<(PathBuf, u64)> {
        let entries = fs::read_dir(self.path("cache")).into_iter().flatten().map(Result::unwrap);
        let mut entries: Vec<_> =
            entries.map(|it| (it.path(), it.metadata().unwrap().ino())).collect();
        entries.sort();
        entries
    }
}

/// Returns the report without what is measured, and the warnings.
fn said(command: &mut Command) -> (Value, String) {
    let Output { status, stdout, stderr } = command.output().unwrap();
    let warnings = String::from_utf8(stderr).unwrap();
    assert!(status.success(), "{command:?}: {warnings}");
    let mut report: Value = serde_json::from_slice(&stdout).unwrap();
    for key in ["seconds", "decisions_per_second", "peak_memory_bytes"] {
        report.as_object_mut().unwrap().remove(key);
    }
    (report, warnings)
}

#[test]
fn a_second_run_parses_nothing_and_says_the_same() {
    let lab = Lab::new();
    let log = "; MaxProcs: 4\n1 0 0 60 4 -1 -1 4 90 -1 1 1 1 1 1 1 -1 -1\n2 5 0 60 2 -1 -1 2 90 -1 1 1 1 1 1 1 -1 -1\n";
    fs::write(lab.path("log.swf"), log).unwrap();
    lab.uncached("replay --trace part:20:google-2011-4h --until 15m --warm-up 0s --events events");
    assert_eq!(lab.entries(), []);
    let lines = [
        TABLE,
        "replay --trace examples/table/machines.csv,examples/table/jobs.csv",
        "replay --trace swf:log.swf --queue easy --warm-up 0s",
        "replay --trace google-2011:events --warm-up 0s",
        "describe --trace google-2011-4h --until 12m",
        "replay --trace google-2011-4h --recorded --until 11m --warm-up 0s",
        "pack --trace cell:examples/constraints",
        "pack --trace cell:examples/alloc-sets",
        "pack --trace cell:examples/disk",
        "pack --trace manifests:examples/manifests --policy kube-default --start recorded",
    ];
    for line in lines {
        let count = lab.entries().len();
        let first = lab.run(line);
        let entries = lab.entries();
        assert!(entries.len() > count, "{line}");
        assert_eq!(lab.run(line), first, "{line}");
        assert_eq!(lab.entries(), entries, "{line}");
        assert_eq!(lab.uncached(line), first, "{line}");
    }
    assert!(lab.run(TABLE).1.contains("1 jobs that are larger than a node"));
}

#[test]
fn tables_that_are_streamed_are_parsed_once_too() {
    let lab = Lab::new();
    for table in ["machine_events", "task_events"] {
        fs::create_dir_all(lab.path("days").join(table)).unwrap();
    }
    let task = |hour: u64, job, kind| {
        let machine = if kind == 0 { "" } else { "1" };
        format!("{},,{job},0,{machine},{kind},ann,0,2,0.25,0.25,0,0\n", hour * 3_600_000_000)
    };
    let job = |from, to, id| [task(from, id, 0), task(from, id, 1), task(to, id, 4)].concat();
    fs::write(lab.path("days/machine_events/part-0.csv"), "0,1,0,a,0.5,0.5\n").unwrap();
    fs::write(lab.path("days/task_events/part-0.csv"), job(0, 2, 1) + &job(5, 30, 2)).unwrap();
    let lines = ["replay --trace google-2011:days", "describe --trace google-2011:days"];
    let before = lines.map(|line| {
        let (first, entries) = (lab.run(line), lab.entries());
        assert!(first.1.contains("job_events"), "{}", first.1);
        assert_eq!(lab.run(line), first, "{line}");
        assert_eq!(lab.entries(), entries, "{line}");
        assert_eq!(lab.uncached(line), first, "{line}");
        first
    });
    assert_eq!(lab.entries().len(), 2, "the jobs and the events");
    fs::write(lab.path("days/task_events/part-1.csv"), job(31, 33, 3)).unwrap();
    for (line, before) in lines.into_iter().zip(before) {
        assert_ne!(lab.run(line), before, "{line}");
        assert_eq!(lab.run(line), lab.uncached(line), "{line}");
    }
}

#[test]
fn parts_windows_and_moments_share_the_entry_of_the_whole() {
    let lab = Lab::new();
    let bundled = |trace| format!("replay --trace {trace} --until 11m --warm-up 0s");
    lab.run(&bundled("google-2011-4h"));
    lab.run(TABLE);
    let entries = lab.entries();
    assert_eq!(entries.len(), 2);
    let lines = [
        bundled("part:30:google-2011-4h"),
        bundled("part:40,seed=2:google-2011-4h"),
        TABLE.replace("jobs:", "part:1,seed=5:jobs:"),
        format!("{TABLE} --from 15s --for 40s"),
        format!("{} --at peak", TABLE.replace("replay", "pack")),
    ];
    for line in lines {
        assert_eq!(lab.run(&line), lab.uncached(&line), "{line}");
        assert_eq!(lab.entries(), entries, "{line}");
    }
}

#[test]
fn other_content_or_options_are_parsed_again() {
    let lab = Lab::new();
    let mut results = vec![lab.run(TABLE), lab.run(&TABLE.replace("2:cpu", "3:cpu"))];
    // Neither the length nor the time shows the change.
    let modified = fs::metadata(lab.path("jobs.csv")).unwrap().modified().unwrap();
    fs::write(lab.path("jobs.csv"), JOBS.replace("a,0,60", "a,0,99")).unwrap();
    File::open(lab.path("jobs.csv")).unwrap().set_modified(modified).unwrap();
    results.push(lab.run(TABLE));
    assert_eq!(results[2], lab.uncached(TABLE));
    assert!(results[0] != results[1] && results[0] != results[2]);

    fs::write(lab.path("jobs.csv"), format!("{JOBS}d,soon,60,1\n")).unwrap();
    lab.run(&format!("{TABLE} --lenient"));
    assert_eq!(lab.command(TABLE).output().unwrap().status.code(), Some(2));
}

#[test]
fn a_new_file_deep_in_a_folder_is_read() {
    let lab = Lab::new();
    fs::create_dir_all(lab.path("dump/more")).unwrap();
    let copy = |name: &str, to: &str| {
        fs::copy(lab.path("examples/manifests").join(name), lab.path(to).join(name)).unwrap()
    };
    copy("nodes.yaml", "dump");
    copy("system.yaml", "dump");
    let line = "pack --trace manifests:dump --policy kube-default --start recorded";
    let before = lab.run(line).0;
    copy("shop.yaml", "dump/more");
    assert!(lab.run(line).0["task_count"].as_u64() > before["task_count"].as_u64());
}

#[test]
fn a_cache_that_is_damaged_full_or_cannot_be_written_changes_nothing() {
    let lab = Lab::new();
    let expected = lab.uncached(TABLE);
    assert_eq!(said(lab.command(TABLE).env("FAUXMASTER_CACHE_SIZE", "100")), expected);
    let described = "describe --trace google-2011-4h --until 11m";
    let (small, whole) = (Lab::new(), lab.uncached(described));
    for _ in 0..2 {
        assert_eq!(said(small.command(described).env("FAUXMASTER_CACHE_SIZE", "1MiB")), whole);
        assert_eq!(small.entries().len(), 1, "it says that the events are too many");
    }
    let below_a_file = lab.path("jobs.csv/cache");
    assert_eq!(said(lab.command(TABLE).env("FAUXMASTER_CACHE", below_a_file)), expected);
    assert_eq!(lab.entries(), []);

    lab.run(TABLE);
    let (entry, _) = lab.entries().remove(0);
    let sound = fs::read(&entry).unwrap();
    fs::write(&entry, &sound[..sound.len() / 2]).unwrap();
    assert_eq!(lab.run(TABLE), expected);
    assert_eq!(fs::read(&entry).unwrap(), sound, "it is mended");

    let refused = lab.command(TABLE).env("FAUXMASTER_CACHE_SIZE", "-1").output().unwrap();
    assert_eq!(refused.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("FAUXMASTER_CACHE_SIZE"));
}

#[test]
fn standard_input_is_not_cached() {
    let lab = Lab::new();
    // A file of this name is not what `-` stands for.
    fs::write(lab.path("-"), JOBS).unwrap();
    let mut command = lab.command(&TABLE.replace("jobs.csv", "-"));
    let (report, _) = said(command.stdin(File::open(lab.path("jobs.csv")).unwrap()));
    assert_eq!(report["tasks"], lab.uncached(TABLE).0["tasks"]);
    assert_eq!(lab.entries(), []);
}

#[test]
fn runs_at_the_same_time_leave_one_sound_entry() {
    let lab = Lab::new();
    let expected = lab.uncached(TABLE);
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| assert_eq!(lab.run(TABLE), expected));
        }
    });
    let entries = lab.entries();
    assert_eq!((entries.len(), lab.run(TABLE)), (1, expected));
    assert_eq!(lab.entries(), entries);
}
