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
fn usage_that_is_longer_than_a_buffer_needs_the_temporary_folder() {
    let lab = Lab::with_jobs(1, 1);
    let rows = (0..70_000).map(|time| format!("j0,{time},0.5\n"));
    let table = rows.fold("id,time,cpu\n".to_owned(), |table, row| table + &row);
    fs::write(lab.0.path().join("usage.csv"), table).unwrap();
    assert!(lab.run("", "--usage usage.csv").out.contains("use 50.0 %"));
    assert_refused(
        &lab.run("TMPDIR=$PWD/none", "--usage usage.csv --lenient"),
        &["/none: cannot keep a long trace", "TMPDIR"],
    );
}

#[test]
fn a_checkpoint_of_a_trace_on_disk_resumes() {
    let lab = Lab::with_jobs(700, 100);
    // The replay fails only after its end, and so leaves the state of its first pause.
    assert_refused(&lab.run("", "--checkpoint saved --metrics /dev/full"), &["/dev/full"]);
    let resumed = lab.run("", "--checkpoint saved");
    assert!(resumed.err.contains("the replay goes on from 0.61 h"), "{}", resumed.err);
    assert_eq!(resumed.out, lab.run("", "").out);
}

#[test]
fn a_window_offers_nothing_of_a_job_after_it_that_follows_one_in_it() {
    let lab = Lab::with_jobs(0, 0);
    let table = "id,submit,duration,cpu,tasks,gang,after\na,0,100,48,2,true,\nb,200,100,48,2,true,\nc,9000,500,48,2,true,a\n";
    fs::write(lab.0.path().join("jobs.csv"), table).unwrap();
    let report: serde_json::Value = serde_json::from_str(&lab.run("", "--for 1h").out).unwrap();
    // Two jobs take half of the cell for 100 seconds each, and arrive within 200 seconds.
    assert_eq!(report["offered_load"], 0.5);
}

#[test]
fn the_index_keeps_the_refits_of_a_class_that_waits_at_two_priorities() {
    let lab = Lab::with_jobs(0, 0);
    let table = "\
        id,user,submit,duration,cpu,ram,gpu,disk,tasks,gang,priority,requested
        j2,u2,1,849,4,52Gi,4,0Gi,1,false,100,8490
        j4,u0,3,1564,3,19Gi,0,0Gi,1,false,110,3128
        j5,u1,3,87,3,19Gi,0,0Gi,3,true,110,870
        j6,u0,4,23,12,2Gi,4,0Gi,6,true,100,23
        j7,u2,4,15,2,21Gi,0.5,0Gi,3,true,100,15
        j8,u1,4,18,12,2Gi,4,0Gi,1,false,110,3600
        j10,u1,4,1785,12,2Gi,4,0Gi,1,false,100,1785
        j13,u0,4,1471,12,2Gi,4,0Gi,1,false,100,2942
        j14,u2,4,55,2,21Gi,0.5,0Gi,2,true,100,550
        j15,u2,4,179,4,52Gi,4,0Gi,2,true,110,3600
        j16,u1,6,11,2,21Gi,0.5,0Gi,1,false,100,110
        j21,u2,7,588,2,21Gi,0.5,0Gi,1,false,110,1176
        j22,u1,7,41,3,19Gi,0,0Gi,2,true,110,41
        j23,u1,7,668,8,27Gi,0,0Gi,2,true,110,6680
        j33,u2,15,761,8,27Gi,0,0Gi,1,false,110,3600
        j35,u1,17,45,12,2Gi,4,0Gi,6,true,100,90
        j36,u0,18,100,2,21Gi,0.5,0Gi,6,true,110,200
        j37,u1,20,518,12,2Gi,4,0Gi,1,false,110,518
        j51,u1,28,80,4,52Gi,4,0Gi,1,false,110,800
        j90,u2,49,988,8,27Gi,0,0Gi,6,true,100,1976
        j95,u1,52,50,2,21Gi,0.5,0Gi,3,true,110,500
        j100,u2,53,1586,12,2Gi,4,0Gi,3,true,100,3172";
    fs::write(lab.0.path().join("jobs.csv"), table.replace(' ', "")).unwrap();
    // Under reclamation, the gangs that fit nowhere stay in the replay.
    let attempts = |index: &str| {
        let options = format!(
            "replay --trace jobs.csv --cluster 2:cpu=16,ram=128Gi,gpu=4 --cluster 2:cpu=16,ram=128Gi,gpu=8 \
             --cluster 1:cpu=16,ram=64Gi,gpu=8 --queue fifo --policy shape-fit --grace-period 10s \
             --usage-ratio cpu=1,ram=1 --after-eviction continue --pass-every 1s --columns requested=- \
             --attempts attempts{index}.csv {index}"
        );
        let mut command = Command::new(env!("CARGO_BIN_EXE_fauxmaster"));
        command.args(options.split_whitespace()).env("FAUXMASTER_CACHE", "off");
        assert!(command.current_dir(&lab.0).output().unwrap().status.success());
        fs::read_to_string(lab.0.path().join(format!("attempts{index}.csv"))).unwrap()
    };
    assert_eq!(attempts(""), attempts("--no-index"));
}

#[test]
fn azures_packing_trace_runs_on_a_catalogue_of_one_type() {
    let folder = TempDir::new().unwrap();
    for (name, table) in [
        ("vm.csv", "vmId,tenantId,vmTypeId,priority,starttime,endtime\n1,1,1,0,0.1,0.5\n"),
        ("vmType.csv", "id,vmTypeId,machineId,core,memory,hdd,ssd,nic\n0,1,7,0.5,0.5,0,0,0\n"),
        ("types.csv", "type,cpu,ram,price,max\n7,100,1Ti,1,10\n"),
    ] {
        fs::write(folder.path().join(name), table).unwrap();
    }
    let options = "replay --trace azure-2020:. --catalogue types.csv --autoscaler per-task --json";
    let mut command = Command::new(env!("CARGO_BIN_EXE_fauxmaster"));
    command.args(options.split(' ')).env("FAUXMASTER_CACHE", "off");
    let output = command.current_dir(&folder).output().unwrap();
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["tasks"]["ended"], 1);
}
