//! A folder in which studies are written and run.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use tempfile::TempDir;

/// Machines with much CPU and with much RAM, on which policies differ.
pub(crate) const CELL: &str = "
machines:
  - { name: cpu, count: 12, cpu: 16, ram: 16GiB }
  - { name: ram, count: 12, cpu: 8, ram: 64GiB }
jobs:
  - { name: web, user: ann, priority: 200, count: 30, limit: { cpu: 2, ram: 2GiB } }
  - { name: cache, user: bob, priority: 200, count: 20, limit: { cpu: 500m, ram: 12GiB } }
  - { name: crunch, user: cid, priority: 100, count: 60, limit: { cpu: 1500m, ram: 3GiB } }
";

/// A row of a CSV file by its columns.
pub(crate) type Row = BTreeMap<String, String>;

pub(crate) struct Site {
    pub folder: TempDir,
    pub environment: Vec<(&'static str, PathBuf)>,
}

impl Site {
    /// Makes a folder, whose name needs quotes, with `cell.yaml`, the job log `log.swf` and `study.yaml`.
    pub(crate) fn new(study: &str) -> Self {
        let site = Self {
            folder: tempfile::Builder::new().prefix("it's 5% $x ").tempdir().unwrap(),
            environment: Vec::new(),
        };
        let jobs = (1..=60).map(|id| {
            let (at, runs, width) = (id * 20, 30 + id * 37 % 200, 1 + id * 5 % 4);
            format!(
                "{id} {at} -1 {runs} {width} -1 -1 {width} 500 -1 1 {} -1 -1 -1 -1 -1 -1\n",
                id % 3
            )
        });
        site.write("log.swf", &format!("; MaxProcs: 16\n{}", jobs.collect::<String>()));
        site.write("cell.yaml", CELL);
        site.write("study.yaml", study);
        site
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    pub(crate) fn rows(&self, name: &str) -> Vec<Row> {
        csv::Reader::from_path(self.path(name))
            .unwrap()
            .into_deserialize()
            .map(Result::unwrap)
            .collect()
    }

    /// Returns the files of a folder with their inodes, which change when a file is written again.
    pub(crate) fn files(&self, name: &str) -> BTreeMap<String, u64> {
        let entries = fs::read_dir(self.path(name)).into_iter().flatten().flatten();
        let files = entries.filter_map(|it| {
            Some((it.file_name().into_string().unwrap(), it.metadata().ok()?.ino()))
        });
        files.filter(|it| !it.0.starts_with('.')).collect()
    }

    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_experiments"));
        command
            .args(line.split_whitespace())
            .current_dir(&self.folder)
            .envs(self.environment.clone());
        command
    }

    /// Returns the standard output and the standard error of a command that has to end with this code.
    #[track_caller]
    pub(crate) fn ends(&self, code: i32, line: &str) -> (String, String) {
        let Output { status, stdout, stderr } = self.command(line).output().unwrap();
        let [said, complained] = [stdout, stderr].map(|it| String::from_utf8(it).unwrap());
        assert_eq!(status.code(), Some(code), "{line}: {said}{complained}");
        (said, complained)
    }

    #[track_caller]
    pub(crate) fn run(&self, line: &str) -> String {
        self.ends(0, line).0
    }
}

/// Waits for a condition, with a deadline that only a failure reaches.
#[track_caller]
pub(crate) fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(120);
    while !holds() {
        assert!(Instant::now() < deadline, "waited in vain until {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}
