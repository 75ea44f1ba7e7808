//! Small traces in Google's format and in SWF, and replays of them by the program.

use std::collections::BTreeMap;
use std::fs;
use std::process::{Command, Output};

use serde_json::Value;
use tempfile::TempDir;

/// A job in Google's tables. Times are seconds on the trace's clock, which begins at 600.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Job {
    /// 0 for a job that runs on machine 0 at the beginning.
    pub at_s: u64,
    pub waits_s: u64,
    pub runs_s: Option<u64>,
    pub user: &'static str,
    /// From 0 to 11.
    pub priority: u8,
    pub count: u32,
    pub cores: f64,
    pub gib: f64,
}

impl Job {
    pub(crate) const fn new(at_s: u64, runs_s: u64, cores: f64) -> Self {
        let runs_s = Some(runs_s);
        Self { at_s, waits_s: 0, runs_s, user: "ann", priority: 0, count: 1, cores, gib: 1.0 }
    }
}

/// A trace in a folder, in which the program runs.
pub(crate) struct Site {
    pub folder: TempDir,
    pub trace: String,
}

/// A row of a CSV file by its columns.
pub(crate) type Row = BTreeMap<String, String>;

impl Site {
    /// Makes an empty folder, for which `@` stands in `trace`.
    pub(crate) fn new(trace: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        Self { trace: trace.replace('@', folder.path().to_str().unwrap()), folder }
    }

    pub(crate) fn write(&self, name: &str, lines: impl IntoIterator<Item = impl ToString>) {
        let path = self.folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, lines.into_iter().map(|it| it.to_string() + "\n").collect::<String>())
            .unwrap();
    }

    /// Writes Google's tables for machines by cores and GiB. Jobs have their positions as ids.
    pub(crate) fn google(machines: &[(f64, f64)], jobs: &[Job]) -> Self {
        let site = Self::new("google-2011:@");
        let shares = |cores: f64, gib: f64| format!("{},{}", cores / 32.0, gib / 128.0);
        let machines =
            machines.iter().enumerate().map(|(id, it)| format!("0,{id},0,,{}", shares(it.0, it.1)));
        site.write("machine_events/part-0.csv", machines);
        let mut rows = Vec::new();
        for (id, job) in jobs.iter().enumerate() {
            let (Job { user, priority, .. }, start_s) = (job, job.at_s + job.waits_s);
            let end = job.runs_s.map(|runs_s| (start_s.max(600) + runs_s, 4));
            for (at_s, kind) in [(job.at_s, 0), (start_s, 1)].into_iter().chain(end) {
                let (at_us, request) = (at_s * 1_000_000, shares(job.cores, job.gib));
                let row = |index| {
                    format!("{at_us},,{id},{index},0,{kind},{user},0,{priority},{request},0,0")
                };
                rows.extend((0..job.count).map(|index| (at_us, row(index))));
            }
        }
        rows.sort_by_key(|row| row.0);
        site.write("task_events/part-0.csv", rows.into_iter().map(|row| row.1));
        site
    }

    /// Writes a job log without waits, of jobs by submission, run time and processors. Their time limit is 500 s.
    pub(crate) fn swf(processors: u32, jobs: impl IntoIterator<Item = (u64, u64, u32)>) -> Self {
        Self::swf_with_limit(processors, 500, jobs)
    }

    /// Does the same with another time limit, which is -1 for none.
    pub(crate) fn swf_with_limit(
        processors: u32,
        limit_s: i64,
        jobs: impl IntoIterator<Item = (u64, u64, u32)>,
    ) -> Self {
        let site = Self::new("swf:@/log.swf");
        let jobs = (1..).zip(jobs).map(|(id, (at, runs, width)): (u32, _)| {
            format!(
                "{id} {at} -1 {runs} {width} -1 -1 {width} {limit_s} -1 1 {} -1 -1 -1 -1 -1 -1",
                id % 2
            )
        });
        site.write("log.swf", [format!("; MaxProcs: {processors}")].into_iter().chain(jobs));
        site
    }

    /// Writes lists of `count` nodes with 8 cores and 2 GPUs, and of pods by submission, run time and cores.
    pub(crate) fn openb(count: u32, pods: impl IntoIterator<Item = (u64, u64, u32)>) -> Self {
        let site = Self::new("openb:@/nodes.csv,@/pods.csv");
        let nodes = (0..count).map(|id| format!("n{id},8000,65536,2,T4"));
        site.write(
            "nodes.csv",
            ["sn,cpu_milli,memory_mib,gpu,model".to_owned()].into_iter().chain(nodes),
        );
        let header = "name,cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec,qos,pod_phase,creation_time,deletion_time,scheduled_time";
        let pods = pods.into_iter().enumerate().map(|(id, (at, runs, cores))| {
            format!("=pod{id},{cores}000,1024,1,1000,,LS,Succeeded,{at},{},{at}", at + runs)
        });
        site.write("pods.csv", [header.to_owned()].into_iter().chain(pods));
        site
    }

    pub(crate) fn run(&self, line: &str) -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_fauxmaster"));
        command
            .args(line.split_whitespace())
            .arg(&self.trace)
            .current_dir(&self.folder)
            .output()
            .unwrap()
    }

    /// Replays without a warm-up, and returns the report.
    pub(crate) fn replay(&self, options: &str) -> Value {
        let output = self.run(&format!("replay --warm-up 0s --json {options} --trace"));
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        serde_json::from_slice(&output.stdout).unwrap()
    }

    /// Runs a command that has to be refused, and returns its message.
    #[track_caller]
    pub(crate) fn refusal(&self, line: &str) -> String {
        let output = self.run(&format!("{line} --trace"));
        let message = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{line}: {message}");
        message
    }

    pub(crate) fn rows(&self, file: &str) -> Vec<Row> {
        let reader = csv::Reader::from_path(self.folder.path().join(file)).unwrap();
        reader.into_deserialize().map(Result::unwrap).collect()
    }

    /// Returns a column of a file, by job ids, with spaces between.
    pub(crate) fn column(&self, file: &str, name: &str) -> String {
        let mut rows = self.rows(file);
        rows.sort_by_key(|row| row["job_id"].clone());
        rows.iter().map(|row| row[name].as_str()).collect::<Vec<_>>().join(" ")
    }
}

#[track_caller]
pub(crate) fn assert_near(found: &Value, expected: f64, relative: f64) {
    let is_near = found.as_f64().is_some_and(|it| (it - expected).abs() <= relative * expected);
    assert!(is_near, "{found} instead of {expected}");
}
