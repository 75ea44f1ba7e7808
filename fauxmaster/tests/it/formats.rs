//! Formats of traces through the program: the files that failed, round trips, exports and moments.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::process::Command;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;
use tempfile::TempDir;
use test_support::shared;

const PROGRAM: &str = env!("CARGO_BIN_EXE_fauxmaster");

/// Runs a command line in a folder, within 4 GB. Returns the exit code, stdout and stderr.
fn run(folder: &Path, line: &str) -> (i32, String, String) {
    let script = format!("ulimit -v 4000000; exec \"$0\" {line}");
    let output =
        Command::new("sh").args(["-c", &script, PROGRAM]).current_dir(folder).output().unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    (output.status.code().unwrap_or(-1), out, err)
}

#[track_caller]
fn json(folder: &Path, line: &str) -> Value {
    let (code, out, err) = run(folder, &format!("{line} --json"));
    assert_eq!(code, 0, "{line}: {err}");
    serde_json::from_str(&out).unwrap()
}

fn hours_waited(report: &Value) -> f64 {
    let bands = report["bands"].as_array().unwrap().iter();
    (bands.map(|it| it["task_hours_pending"].as_f64().unwrap()).sum::<f64>() * 100.0).round()
        / 100.0
}

#[test]
fn the_traces_that_failed_pass_their_checks() {
    let Some(inputs) = shared("inputs/traces") else { return };
    let mut count = 0;
    for folder in fs::read_dir(inputs).unwrap().map(|it| it.unwrap().path()) {
        let name = folder.file_name().unwrap().to_str().unwrap();
        if folder.is_dir() {
            let output =
                Command::new("python3").arg(folder.join("check")).arg(PROGRAM).output().unwrap();
            assert!(output.status.success(), "{name}: {output:?}");
            count += 1;
        }
    }
    assert!(count >= 15);
}

#[test]
fn logs_keep_their_contracts() {
    let Some(inputs) = shared("inputs/contracts") else { return };
    for (trace, said) in [
        ("swf:09-swf-past-the-task-limit/many.swf --per-processor", "more than 50000000 tasks"),
        (
            "swf:22-swf-header-past-the-limit/large.swf",
            "large.swf:2: `MaxProcs` is more than 1000000",
        ),
    ] {
        let (code, _, err) = run(&inputs, &format!("replay --trace {trace}"));
        assert!(code == 2 && err.contains(said), "{err}");
    }
    assert_eq!(
        json(&inputs, "replay --warm-up 0s --trace 12-swf-parts-only/parts.swf")["tasks"]["begun"],
        3
    );
    let line = "replay --warm-up 0s --trace 13-swf-partitions/partitions.swf";
    assert!(run(&inputs, line).2.contains("the partitions are joined"));
    assert_eq!(hours_waited(&json(&inputs, &format!("{line} --columns partition=16"))), 2.0);
}

#[test]
fn a_file_past_the_limit_is_refused_unread() {
    let folder = TempDir::new().unwrap();
    fs::File::create(folder.path().join("log.swf")).unwrap().set_len(3 << 30).unwrap();
    let (code, _, err) = run(folder.path(), "replay --trace swf:log.swf");
    assert!(code == 2 && err.contains("longer than 2048 MiB"), "{err}");
}

/// Writes a random workload in every format. Returns the sources, with their options.
fn write_all_formats(folder: &Path, seed: u64) -> Vec<String> {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut files: std::collections::BTreeMap<&str, String> = [
        ("jobs.csv", "id,submit,duration,cpu,memory_gib,gpu,user,after,partition\n"),
        ("sacct", "JobID|Submit|Start|End|NCPUS|NNodes|AllocTRES\n"),
        ("helios", "job_id,vc,gpu_num,submit_time,duration\n"),
        ("philly", "timestamp,duration,num_gpus,cluster\n"),
        ("azure", "created,cores,memory_gb,lifetime_min\n"),
        ("huawei", "vmid,cpu,mem,at,lt\n"),
        ("dlrm", "instance_sn,app_name,cpu_request,gpu_request,max_instance_per_node,creation_time,scheduled_time,deletion_time\n"),
        ("dc/tasks.csv", "id,submission_time,duration,cpu_count,mem_capacity\n"),
        ("log.swf", "; MaxNodes: 2\n; MaxProcs: 96\n"),
        ("nodes.csv", "sn,cpu_milli,memory_mib,gpu,model\nn1,96000,786432,8,V100\nn2,64000,262144,2,T4\n"),
        ("pods.csv", "name,cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec,qos,pod_phase,creation_time,deletion_time,scheduled_time\n"),
        ("a17/server_event.csv", "0,1,add,,64,0.9,1\n"),
    ].map(|(name, text)| (name, text.to_owned())).into();
    let mut batsim = Vec::new();
    for id in 1..30 {
        let [at, run, cpu, gpu] =
            [1..4000, 1..2000, 1..60, 0..13].map(|range| random.random_range::<u64, _>(range));
        let (end, few, side) = (at + run, gpu % 3, id % 2);
        let after = if gpu > 9 { (id / 2).to_string() } else { String::new() };
        let (phase, scheduled) =
            if cpu < 6 { ("Pending", String::new()) } else { ("Succeeded", at.to_string()) };
        for (name, line) in [
            (
                "jobs.csv",
                format!("{id},{at}.25,{run},{cpu},{},{gpu},u{few},{after},p{side}", cpu * 5),
            ),
            ("sacct", format!("{id}|{at}|{at}|{end}|{}|{}|gres/gpu={few}", cpu + 1, side + 1)),
            ("helios", format!("{id},p{side},{gpu},{at},{run}")),
            ("philly", format!("{at},{run},{gpu},p{side}")),
            ("azure", format!("{at},{cpu},{},{run}", cpu * 4)),
            ("huawei", format!("{id},{cpu},{gpu},{at},{run}")),
            ("dlrm", format!("i{id},app{side},{cpu},{few},2,{at},{at},{end}")),
            ("dc/tasks.csv", format!("{id},{at}000,{run}000,{cpu},9000")),
            (
                "log.swf",
                format!("{id} {at} 0 {run} {cpu} -1 -1 {cpu} -1 -1 1 {few} 1 -1 -1 -1 -1 -1"),
            ),
            (
                "pods.csv",
                format!(
                    "p{id},{cpu}000,9000,{few},{},,{},{phase},{at},{end},{scheduled}",
                    few * 500,
                    if side == 0 { "LS" } else { "BE" }
                ),
            ),
            (
                "a17/batch_task.csv",
                format!("{at},{end},{id},{id},{},Terminated,{cpu}00,0.01", few + 1),
            ),
            (
                "a18/batch_task.csv",
                format!("J{id}_{},{},j,1,Terminated,{at},{end},{cpu}00,9", id / 2, few + 1),
            ),
        ] {
            writeln!(files.entry(name).or_default(), "{line}").unwrap();
        }
        batsim.push(format!(
            r#"{{"id": {id}, "subtime": {at}, "res": {}, "profile": "p"}}"#,
            gpu + 1
        ));
    }
    files.insert(
        "batsim",
        format!(
            r#"{{"nb_res": 16, "jobs": [{}], "profiles": {{"p": {{"delay": 400.5}}}}}}"#,
            batsim.join(",")
        ),
    );
    for (name, text) in files {
        fs::create_dir_all(folder.join(name).parent().unwrap()).unwrap();
        fs::write(folder.join(name), text).unwrap();
    }
    let cluster =
        "--cluster 2:cpu=96,ram=700Gi,gpu=8,partition=p0 --cluster 2:cpu=64,ram=376Gi,gpu=8";
    let tables =
        ["jobs.csv", "sacct", "helios", "philly", "azure", "huawei", "dlrm", "opendc:dc", "a18"];
    let tables =
        tables.map(|it| format!("{}{it} {cluster}", if it.contains(':') { "" } else { "./" }));
    let others = [
        "./batsim",
        "log.swf",
        "nodes.csv,pods.csv",
        "a17",
        "synthetic:0.3,from=openb:nodes.csv,pods.csv",
    ];
    tables.into_iter().chain(others.map(String::from)).collect()
}

fn assert_round_trip(folder: &Path, trace: &str, options: &str) -> Value {
    let _ = fs::remove_dir_all(folder.join("events"));
    let lines =
        [format!("--trace {trace} --events events"), "--trace google-2011:events".to_owned()];
    let [first, second] = lines.map(|line| {
        let mut report = json(folder, &format!("replay {line} {options} --tasks tasks.csv"));
        report["trace"] = fs::read_to_string(folder.join("tasks.csv")).unwrap().into();
        report
            .as_object_mut()
            .unwrap()
            .retain(|key, _| !key.contains("sha256") && !key.starts_with("note"));
        report
    });
    for (key, value) in first.as_object().unwrap() {
        assert_eq!(*value, second[key], "{key} of {trace} {options}");
    }
    first
}

#[test]
fn the_events_of_every_format_replay_to_the_same_result() {
    let mut waited = 0.0;
    for (seed, policy) in (1..).zip(["borg-hybrid", "kube-default", "random-fit"]) {
        let folder = TempDir::new().unwrap();
        // The defaults of these settings depend on the format.
        let options = format!(
            "--policy {policy} --seed {seed} --warm-up 0s --queue fifo --drain --average-until end"
        );
        let mut traces = write_all_formats(folder.path(), seed);
        json(folder.path(), &format!("replay --trace {} --export exported", traces[0]));
        // These are options of a replay, and events keep only its workload.
        fs::remove_file(folder.path().join("exported/settings.json")).unwrap();
        traces.push("exported".to_owned());
        for trace in traces {
            waited += hours_waited(&assert_round_trip(folder.path(), &trace, &options));
        }
    }
    assert!(waited > 100.0, "{waited}");
    assert_round_trip(TempDir::new().unwrap().path(), "part:40:google-2011-4h", "--until 90m");
}

#[test]
fn every_format_can_be_described_packed_and_cut() {
    let folder = TempDir::new().unwrap();
    for trace in write_all_formats(folder.path(), 7) {
        assert!(
            json(folder.path(), &format!("describe --trace {trace}"))["jobs"].as_u64() > Some(0)
        );
        let count = |at| {
            json(folder.path(), &format!("pack --trace {trace} --at {at}"))["task_count"].as_u64()
        };
        assert!(count("peak") > Some(0) && count("begin+30m") > Some(0), "{trace}");
        let from = if trace.starts_with("synthetic") { "" } else { "--from begin+20m" };
        let report = json(
            folder.path(),
            &format!("replay --trace {trace} --warm-up 0s {from} --for 30m --drain=false"),
        );
        assert_eq!(
            (report["end_s"].as_f64().unwrap() - report["begin_s"].as_f64().unwrap()).round(),
            1800.0,
            "{trace}"
        );
    }
    json(folder.path(), "compact --trials 1 --trace nodes.csv,pods.csv --at peak");
    assert!(
        run(folder.path(), "pack --trace google-2011-t0 --cluster 1:cpu=1")
            .2
            .contains("machines of its own")
    );
    let replaced = "--trace nodes.csv,pods.csv --cluster 7:cpu=64,ram=1Ti,gpu=8";
    assert_eq!(json(folder.path(), &format!("pack {replaced}"))["machine_count"], 7);
    assert_eq!(
        json(folder.path(), &format!("replay {replaced} --warm-up 0s"))["samples"][0]["machines_up"]
            ["count"],
        7
    );
}

#[test]
fn a_job_starts_when_all_before_it_have_ended_also_in_resamples_and_after_a_pause() {
    let folder = TempDir::new().unwrap();
    let table = "id,submit,duration,after\na,0,5000,\nb,0,5000,\nc,0,100,a b\nd,0,100,c\n";
    fs::write(folder.path().join("j.csv"), table).unwrap();
    let line = "replay --trace j.csv --cluster 1:cpu=1 --pass-every 0s";
    assert_eq!(json(folder.path(), line)["end_s"], 10_200.0);
    assert_eq!(json(folder.path(), &format!("{line} --checkpoint saved"))["end_s"], 10_200.0);
    let line = "replay --trace j.csv --cluster 9:cpu=1 --pass-every 0s";
    assert_eq!(json(folder.path(), &format!("{line} --children open"))["end_s"], 5_000.0);
    // Under reclamation, jobs that fit nowhere stay in the replay.
    let stuck = format!("{line} --columns gpu=1 --accounting reclaimed");
    assert!(run(folder.path(), &stuck).2.contains("2 tasks never arrived"));
    assert!(
        run(folder.path(), &format!("{line} --columns tasks=5000000"))
            .2
            .contains("need more memory")
    );
    json(folder.path(), &format!("{line} --load 2 --jobs out.csv"));
    let jobs = fs::read_to_string(folder.path().join("out.csv")).unwrap();
    let column =
        jobs.lines().next().unwrap().split(',').position(|it| it == "submission_time").unwrap();
    let submitted = |id| {
        jobs.lines()
            .find(|it| it.starts_with(id))
            .unwrap()
            .split(',')
            .nth(column)
            .unwrap()
            .parse::<f64>()
            .unwrap()
    };
    assert_eq!((submitted("c+1,") - submitted("a+1,")).round(), 5_000.0);
}

#[test]
fn the_tables_alone_keep_large_machines_and_the_schedule_of_jobs() {
    let folder = TempDir::new().unwrap();
    write_all_formats(folder.path(), 5);
    let first = json(folder.path(), "replay --trace log.swf --warm-up 0s --drain --events events");
    for options in
        ["--trace 'google-2011:events --tables' --accounting limits", "--trace events --recorded"]
    {
        assert_eq!(
            hours_waited(&json(folder.path(), &format!("replay --warm-up 0s {options}"))),
            hours_waited(&first)
        );
    }
    let jobs =
        fs::File::open(folder.path().join("events/job_events/part-00000-of-00001.csv.gz")).unwrap();
    let jobs = std::io::read_to_string(flate2::read::GzDecoder::new(jobs)).unwrap();
    assert_eq!(jobs.lines().filter(|it| it.split(',').nth(3) == Some("1")).count(), 29);
    fs::remove_dir_all(folder.path().join("events/job_events")).unwrap();
    assert!(
        run(folder.path(), "replay --trace events --warm-up 0s")
            .2
            .contains("the tables have changed")
    );
}

#[test]
fn a_replay_and_a_cell_file_export_as_traces() {
    let folder = TempDir::new().unwrap();
    let trace = write_all_formats(folder.path(), 3).remove(2);
    let first =
        json(folder.path(), &format!("replay --trace {trace} --export of-replay --hash-names"));
    let again =
        json(folder.path(), "replay --trace of-replay --warm-up 0s --drain --tasks tasks.csv");
    assert_eq!((hours_waited(&again), &again["tasks"]), (hours_waited(&first), &first["tasks"]));
    assert!(!fs::read_to_string(folder.path().join("tasks.csv")).unwrap().contains("node-"));

    fs::write(folder.path().join("mixed"), "submit,duration,cpu,tasks\n0,5,8,3\n0,5,16,1\n")
        .unwrap();
    json(folder.path(), "replay --trace mixed --cluster 2:cpu=8 --export of-mixed");
    assert_eq!(
        json(folder.path(), "replay --trace of-mixed --warm-up 0s --drain")["tasks"]["ended"],
        5
    );

    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/cell-file/small.cell");
    let line = format!("load {} export --out of-cell", file.display());
    assert_eq!(json(folder.path(), &line)["gaps"], serde_json::json!([[1, 5]]));
    assert!(run(folder.path(), &line).2.contains("has files already"));
    let status = json(folder.path(), &format!("load {} status", file.display()));
    let recorded = json(folder.path(), "replay --trace of-cell --recorded --tasks tasks.csv");
    assert_eq!(recorded["tasks"]["running"], status["running_count"], "{status}");
    assert!(fs::read_to_string(folder.path().join("tasks.csv")).unwrap().contains("\nhuge,0,"));
}

#[test]
fn tables_of_days_that_are_read_in_pieces_give_the_result_of_the_whole() {
    let folder = TempDir::new().unwrap();
    json(folder.path(), "replay --trace synthetic:1.2,from=part:12:google-2011-4h --events events");
    let line = "replay --trace 'google-2011:events --tables' --accounting limits --start empty";
    let schedulers = ["--policy nomad-binpack", "--policy kube-default", "--queue conservative"];
    for (number, scheduler) in schedulers.into_iter().enumerate() {
        let [stretched, whole] = ["", &format!("--events whole-{number}")]
            .map(|more| json(folder.path(), &format!("{line} {scheduler} {more}")));
        assert!(whole["tasks"]["ended"].as_u64() > Some(500));
        assert!(whole["tasks"]["waiting"].as_u64() > Some(0), "the cell is full");
        for key in ["tasks", "bands", "allocation", "metrics", "end_s"] {
            assert_eq!(stretched[key], whole[key], "{scheduler}: {key}");
        }
    }
}

#[test]
fn the_example_table_runs_to_its_end() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/table");
    let report = json(&folder, "replay --trace machines.csv,jobs.csv");
    assert_eq!((&report["tasks"]["waiting"], &report["warm_up_s"]), (&0.into(), &0.0.into()));
    assert!(report["tasks"]["ended"].as_u64() > Some(40) && hours_waited(&report) > 0.0);
}

#[test]
fn a_dump_without_machines_is_described_with_the_notes_of_its_reader() {
    let Some(path) = test_support::shared("inputs/lab-2/79-sacct-without-nodes/jobs.txt") else {
        return;
    };
    let output = crate::program::run(&["describe", path.to_str().unwrap(), "--json"]);
    let described: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let notes = described["notes"].to_string();
    assert!(notes.contains("the format `sacct`") && notes.contains("3:cpu=20"), "{notes}");
}
