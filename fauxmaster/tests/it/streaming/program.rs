//! Long traces through the program: the cache, checkpoints, and the errors about memory and disk.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::process::Command;

use tempfile::TempDir;

const REPLAY: &str = "replay --trace jobs:jobs.csv --cluster 2:cpu=96 --json";

/// A folder with a table in which a job arrives every 100 seconds and runs for a minute.
struct Lab(TempDir);

struct Outcome {
    code: Option<i32>,
    out: String,
    err: String,
}

impl Lab {
    fn with_jobs(job_count: u64, task_count: u64) -> Self {
        let lab = Self(TempDir::new().unwrap());
        let rows = (0..job_count).map(|job| format!("j{job},{},60,1,{task_count}\n", 100 * job));
        let table =
            rows.fold("id,submit,duration,cpu,tasks\n".to_owned(), |table, row| table + &row);
        fs::write(lab.0.path().join("jobs.csv"), table).unwrap();
        lab
    }

    /// Runs a replay with 2 GB of address space, after some assignments of variables.
    fn run(&self, variables: &str, options: &str) -> Outcome {
        let script = format!(
            "ulimit -v 2000000; FAUXMASTER_CACHE=$PWD/cache {variables} exec \"$0\" {REPLAY} {options}"
        );
        let mut command = Command::new("sh");
        command
            .args(["-c", &script, env!("CARGO_BIN_EXE_fauxmaster")])
            .env_remove("FAUXMASTER_CACHE_SIZE");
        let output = command.current_dir(&self.0).output().unwrap();
        let [out, err] =
            [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        Outcome { code: output.status.code(), out, err }
    }

    /// Returns the inodes of the cache's entries. A run that parses replaces its entry by a new file.
    fn entries(&self) -> Vec<u64> {
        let entries = fs::read_dir(self.0.path().join("cache")).unwrap();
        entries.map(|entry| entry.unwrap().metadata().unwrap().ino()).collect()
    }
}

#[track_caller]
fn assert_refused(outcome: &Outcome, parts: &[&str]) {
    assert_eq!(outcome.code, Some(2), "{}", outcome.err);
    assert!(parts.iter().all(|part| outcome.err.contains(part)), "{}", outcome.err);
}

#[test]
fn windows_are_cut_on_disk_and_share_one_parse() {
    let lab = Lab::with_jobs(6000, 100);
    let first = lab.run("", "--from 10h --for 1h");
    assert!(first.out.contains("\"begun\": 3700"), "{}", first.err);
    let entries = lab.entries();
    let second = lab.run("", "--from 150h --for 1h");
    assert_eq!((entries.len(), lab.entries()), (1, entries));
    assert_eq!(second.out, lab.run("FAUXMASTER_CACHE=off", "--from 150h --for 1h").out);

    let crowded = Lab::with_jobs(6000, 10_000).run("", "--cluster 200:cpu=96 --from 100h --for 3m");
    assert!(crowded.out.contains("\"begun\": 20000"), "{}", crowded.err);
}

#[test]
fn a_cache_that_is_too_small_costs_a_warning() {
    let outcome = Lab::with_jobs(700, 100).run("FAUXMASTER_CACHE_SIZE=1KiB", "--for 1h");
    assert_eq!(outcome.code, Some(0));
    assert!(
        outcome.err.contains("warning: the next run will parse the trace again"),
        "{}",
        outcome.err
    );
}

#[test]
fn lack_of_memory_or_of_a_temporary_folder_is_refused_with_advice() {
    let long = Lab::with_jobs(1000, 10_000);
    assert_refused(
        &long.run("", "--redeploy 1h"),
        &["10000000 tasks need more memory", "--until", "--redeploy needs the whole"],
    );
    assert_refused(&long.run("", "--policy fgd"), &["the policy fgd needs the whole trace"]);
    assert_refused(
        &long.run("FAUXMASTER_CACHE=off TMPDIR=$PWD/none", ""),
        &["/none: cannot keep a long trace", "TMPDIR"],
    );
    assert_refused(
        &Lab::with_jobs(2, 9_000_000).run("", ""),
        &["tasks that are alive at a time need more memory", "part:"],
    );
}

#[test]
fn a_checkpoint_of_a_trace_on_disk_resumes() {
    let lab = Lab::with_jobs(700, 100);
    // The replay fails only after its end, and so leaves the state of its first pause.
    assert_refused(&lab.run("", "--checkpoint saved --metrics /dev/full"), &["/dev/full"]);
    let resumed = lab.run("", "--checkpoint saved");
    assert!(resumed.err.contains("the replay goes on from 1.00 h"), "{}", resumed.err);
    assert_eq!(resumed.out, lab.run("", "").out);
}
