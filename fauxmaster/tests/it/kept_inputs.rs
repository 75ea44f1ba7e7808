//! No output replaces an input.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::tables::{Job, Site};

const REPLAY: &str = "replay --trace jobs.csv --cluster 1:cpu=4,ram=8Gi";

/// Replays the first minute of the default trace.
const WITHOUT_TRACE: &str = "replay --start empty --warm-up 0s --until 601s";

fn site() -> Site {
    let site = Site::new("");
    site.write("jobs.csv", ["id,submit,duration,cpu,ram,kind", "a,0,1h,4,4Gi,x"]);
    site.write("usage.csv", ["id,time,cpu,ram", "a,0,1,1Gi"]);
    site.write("types.csv", ["type,cpu,ram_gib,price", "small,4,8,1"]);
    site.write("speeds.csv", ["kind,machine_type,speed", "x,small,0.5"]);
    site.write(
        "kube.yaml",
        ["apiVersion: kubescheduler.config.k8s.io/v1", "kind: KubeSchedulerConfiguration"],
    );
    symlink("jobs.csv", site.folder.path().join("link.csv")).unwrap();
    site
}

/// Returns the content of every file below a folder, apart from the trace cache.
fn contents(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_file() {
            files.insert(path.clone(), fs::read(path).unwrap());
        } else if !path.ends_with("cache") {
            files.extend(contents(&path));
        }
    }
    files
}

fn command(site: &Site, line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_fauxmaster"));
    command.args(line.split_whitespace()).current_dir(&site.folder);
    command.env("FAUXMASTER_CACHE", site.folder.path().join("cache"));
    command
}

#[track_caller]
fn succeeds(site: &Site, line: &str) {
    let output = command(site, line).output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Checks that a command is refused with this message, and changes no file.
#[track_caller]
fn refuses_with(site: &Site, line: &str, stdin: Stdio, expected: &str) {
    let before = contents(site.folder.path());
    let output = command(site, line).stdin(stdin).output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.code() == Some(2) && said.contains(expected), "{line}: {said}");
    assert!(contents(site.folder.path()) == before, "{line} has changed a file");
}

#[track_caller]
fn refuses(site: &Site, line: &str, expected: &str) {
    refuses_with(site, line, Stdio::null(), expected);
}

#[test]
fn no_output_option_replaces_any_input() {
    let site = site();
    let replay = "replay --trace jobs.csv --usage usage.csv --catalogue types.csv --autoscaler per-task \
        --speeds speeds.csv --policy kube:kube.yaml";
    succeeds(&site, replay);
    for input in ["jobs.csv", "usage.csv", "types.csv", "speeds.csv", "kube.yaml"] {
        for option in ["jobs", "tasks", "attempts", "rentals", "metrics"] {
            let line = format!("{replay} --{option} ./{input}");
            refuses(&site, &line, &format!("would replace the input `{input}`"));
        }
    }
    let pack = "pack --trace jobs.csv --at peak --cluster 1:cpu=4,ram=8Gi --placements link.csv";
    refuses(&site, pack, "would replace the input `jobs.csv`");
}

#[test]
fn standard_input_and_the_drafts_of_a_checkpoint_are_covered() {
    let site = site();
    let table = site.folder.path().join("jobs.csv");
    let line = "replay --trace jobs:- --cluster 1:cpu=4,ram=8Gi --jobs jobs.csv";
    refuses_with(&site, line, File::open(&table).unwrap().into(), "would replace the input");

    fs::copy(&table, site.folder.path().join("old.draft")).unwrap();
    for options in ["--checkpoint old", "--checkpoint state --jobs old"] {
        let line = format!("replay --trace old.draft --cluster 1:cpu=4,ram=8Gi {options}");
        refuses(&site, &line, "would replace the input `old.draft`");
    }
}

#[test]
fn a_part_of_a_trace_stays_although_the_replay_ends_before_it() {
    let site = Site::google(&[(4.0, 8.0)], &[Job::new(700, 10, 1.0), Job::new(90_000, 10, 1.0)]);
    site.write("task_events/part-1.csv", ["900000000000,,9,0,0,0,ann,0,0,0.01,0.01,0,0"]);
    let line =
        "replay --trace google-2011:. --warm-up 0s --until 20m --tasks task_events/part-1.csv";
    refuses(&site, line, "would replace the input");
}

#[test]
fn a_refused_or_failed_replay_leaves_its_other_outputs_as_they_were() {
    let site = site();
    succeeds(&site, &format!("{REPLAY} --tasks tasks.csv --metrics metrics.csv"));
    let outputs = "--tasks tasks.csv --metrics metrics.csv --drain";
    refuses(&site, &format!("{REPLAY} {outputs} --jobs jobs.csv"), "would replace the input");
    refuses(&site, &format!("{REPLAY} {outputs} --usage missing.csv"), "missing.csv");
    refuses(&site, &format!("{REPLAY} {outputs} --jobs ./tasks.csv"), "named twice");
}

#[test]
fn without_a_trace_a_job_table_is_not_taken_for_an_output() {
    let site = site();
    site.write("log.swf", ["; MaxProcs: 2", "1 0 -1 9 1 -1 -1 1 500 -1 1 1 -1 -1 -1 -1 -1 -1"]);
    let batsim = "job_id,workload_name,submission_time,requested_number_of_resources,requested_time,success,\
        starting_time,execution_time";
    site.write("batsim.csv", [batsim, "1,w0,0,1,10,1,0,5"]);
    site.write("own-names.csv", ["nr;eingang;dauer;kerne", "1;0;60;4"]);
    for table in ["jobs.csv", "link.csv", "log.swf", "batsim.csv", "own-names.csv"] {
        for option in ["jobs", "tasks"] {
            refuses(
                &site,
                &format!("{WITHOUT_TRACE} --{option} {table}"),
                &format!("`--trace {table}`"),
            );
        }
    }
}

#[test]
fn earlier_outputs_and_files_that_are_no_tables_are_still_replaced() {
    let site = site();
    let outputs = "--jobs a.csv --tasks b.csv --attempts c.csv --rentals d.csv";
    succeeds(&site, &format!("{REPLAY} {outputs}"));
    let read = |name: &str| fs::read_to_string(site.folder.path().join(name)).unwrap();
    let earlier = read("a.csv");
    succeeds(&site, &format!("{WITHOUT_TRACE} {outputs}"));
    assert_ne!(read("a.csv"), earlier);

    site.write("notes.txt", ["to do"]);
    site.write("empty.csv", [""; 0]);
    succeeds(&site, &format!("{WITHOUT_TRACE} --attempts notes.txt --rentals empty.csv"));
    assert!(read("notes.txt").starts_with("job_id,") && read("empty.csv").starts_with("machine,"));
}
