//! A run that would have to guess is refused, each option in its error lets it run, and a stored run is never refused.

use std::process::{Command, Output};

use fauxmaster::measure::{self, Measured, Setup};
use fauxmaster::run::Edition;
use serde_json::Value;
use warnings::Warning;

use crate::tables::{Site, assert_near};

const DATED_JOB: (&str, &str) = ("jobs.csv", "id,submit,duration,cpu a,2025-03-01T00:00,3600,4");
const TWO_CPU_COLUMNS: (&str, &str) =
    ("jobs.csv", "id,submit,duration,cpus,cores a,0,3600,1,4 b,0,3600,1,4");
const TOO_MUCH_MEMORY: (&str, &str) =
    ("jobs.csv", "id,submit,duration,cpu,ram large,0,3600,2,100Gi b,10,3600,2,8Gi");
const SWEEP: [(&str, &str); 2] = [
    ("jobs.csv", "id,submit,duration,cpu,tasks sweep,0,3600,4,150"),
    ("types.csv", "type,cpu,price small,4,1"),
];

/// Writes files whose lines are separated by blanks.
fn site(files: &[(&str, &str)]) -> Site {
    let site = Site::new("");
    files.iter().for_each(|(name, lines)| site.write(name, lines.split(' ')));
    site
}

fn run(site: &Site, line: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_fauxmaster"));
    command.args(line.split(' ')).current_dir(&site.folder);
    command.env("FAUXMASTER_CACHE", "off").output().unwrap()
}

#[track_caller]
fn replay(site: &Site, options: &str) -> Value {
    let output = run(site, &format!("replay --json {options}"));
    assert!(output.status.success(), "{options}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

#[track_caller]
fn refusal(site: &Site, line: &str) -> String {
    let output = run(site, line);
    let error = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{line}: {error}");
    error
}

/// Checks that a replay is refused with an error that names `subject` and all `readings`, and that it runs with each of those.
#[track_caller]
fn check(files: &[(&str, &str)], options: &str, subject: &str, readings: &[&str]) {
    let site = site(files);
    let error = refusal(&site, &format!("replay {options}"));
    assert!(error.contains(subject), "{error}");
    for reading in readings {
        assert!(error.contains(reading), "{reading}: {error}");
        replay(&site, &format!("{options} {reading}"));
    }
}

/// Runs a command on `jobs.csv` as a study of release 0.6 does. `DIR` stands for the folder of the files.
fn stored(site: &Site, command: measure::Command, options: &str) -> Measured {
    let folder = site.folder.path().to_str().unwrap();
    let words = ["--trace", "DIR/jobs.csv"].into_iter().chain(options.split(' '));
    let words = words.map(|word| word.replace("DIR", folder));
    let matches = command.parser_of(Edition::V0_6).try_get_matches_from(words).unwrap();
    let setup = Setup::new(command, &matches, false, Edition::V0_6).unwrap();
    let input = setup.read().unwrap();
    setup.check(&input, None).unwrap();
    setup.run(&input, 0, None, &mut ()).unwrap()
}

fn codes(measured: &Measured) -> Vec<String> {
    measured.warning_codes.iter().map(Warning::code).collect()
}

#[test]
fn an_ambiguous_column_or_unit_of_jobs_is_refused() {
    let options = "--trace jobs.csv --cluster 1:cpu=4,ram=8Gi,gpu=8";
    for (table, readings) in [
        (TWO_CPU_COLUMNS.1, &["--columns cpu=cores", "--columns cpu=cpus"][..]),
        ("id,submit,duration,CPU(MHz) a,0,60,2000", &["--columns cpu=-"]),
        (
            "id,submit,duration,cpu,n_gpu_req a,0,60,1,8",
            &["--columns gpu=n_gpu_req", "--columns gpu=-"],
        ),
        (
            "id,submit,duration,cpu a,45700.25,0.25,4 b,45701.5,0.5,4",
            &["--columns submit=submit:serial,duration=duration:d", "--columns submit=submit:s"],
        ),
        (
            "id,submit,duration,timelimit,cpu a,0,3600,120,4 b,0,3600,120,4",
            &[
                "--columns requested=timelimit:min",
                "--columns requested=timelimit:s",
                "--columns requested=-",
            ],
        ),
    ] {
        check(&[("jobs.csv", table)], options, "jobs.csv", readings);
    }
    let ticks = [("jobs.csv", "id,submit,length(ticks),cpu a,0,60,4")];
    let options = format!("{options} --columns duration=length_ticks");
    check(&ticks, &options, "ticks", &["--columns duration=length_ticks:s"]);
}

#[test]
fn an_ordinary_table_is_read_with_no_note_but_its_unread_columns() {
    for (table, notes) in [
        (
            "id,submit,duration,cpus,cores a,0,60,4,4",
            "fauxmaster: jobs.csv: unread columns: cores\n",
        ),
        ("id,submit,duration,cpu a,0,10h,4 b,0,10h,4", ""),
        (
            "id,submit,duration,cpu,disk_io,gpu_temp,memory_bandwidth a,0,60,4,7,70,9",
            "fauxmaster: jobs.csv: unread columns: disk_io, gpu_temp, memory_bandwidth\n",
        ),
        (DATED_JOB.1, ""),
    ] {
        let output =
            run(&site(&[("jobs.csv", table)]), "replay --trace jobs.csv --cluster 2:cpu=4");
        assert!(
            output.status.success() && output.stderr == notes.as_bytes(),
            "{table}: {output:?}"
        );
    }
    let killed = site(&[("jobs.csv", "id,submit,duration,requested,cpu a,0,3600,1800,4")]);
    replay(&killed, "--trace jobs.csv --cluster 1:cpu=4");
}

#[test]
fn a_packing_is_refused_too_but_a_description_is_not() {
    let (site, options) = (site(&[TWO_CPU_COLUMNS]), "--trace jobs.csv --cluster 2:cpu=4");
    for command in ["pack", "compact"] {
        let error = refusal(&site, &format!("{command} {options} --at peak"));
        assert!(error.contains("--columns cpu=cores"), "{error}");
    }
    assert!(run(&site, &format!("describe {options}")).status.success());
}

#[test]
fn slurms_files_without_names_are_refused() {
    let steps = "User|Submit|Elapsed|NCPUS ann|2025-03-03T00:00:00|01:00:00|4";
    let options = "--trace sacct:jobs.txt --cluster 1:cpu=4";
    check(&[("jobs.txt", steps)], options, "JobID", &["--columns id=-"]);

    let files = [DATED_JOB, ("nodes.txt", "PARTITION|NODES|CPUS short|2|4 long|2|4")];
    for options in ["--trace jobs:nodes.txt,jobs.csv", "--trace jobs.csv --slurm-conf nodes.txt"] {
        check(&files, options, "NODELIST", &["--columns machine.name=-"]);
    }
}

#[test]
fn a_doubtful_table_beside_the_jobs_is_refused() {
    let options = "--trace jobs.csv --cluster 1:cpu=4,idle=1kW,peak=1kW --carbon carbon.csv";
    check(
        &[DATED_JOB, ("carbon.csv", "time,intensity 2025-03-01T00:00,0.4 2025-03-01T01:00,0.4")],
        options,
        "carbon.csv",
        &[
            "--columns carbon.intensity=intensity:kg/kWh",
            "--columns carbon.intensity=intensity:g/kWh",
        ],
    );
    check(
        &[DATED_JOB, ("carbon.csv", "time,intensity 2022-01-01T00:00,100 2022-01-01T01:00,900")],
        options,
        "carbon.csv",
        &["--series-start 2022-01-01", "--lenient"],
    );
    check(
        &[
            ("jobs.csv", "id,submit,duration,kind,gpu a,0,3600,resnet,1"),
            ("speeds.csv", "kind,machine_type,speed resnet,v100,800"),
        ],
        "--trace jobs.csv --cluster 1:gpu=1,type=v100 --speeds speeds.csv",
        "resnet",
        &["--lenient"],
    );
    for (usage, reading) in [
        ("job,time,cpu a,0,250% a,1800,250%", "--columns usage.cpu=cpu:percent"),
        ("job,time,cpu a,0,2 a,1800,6", "--lenient"),
        ("job,time,cpu a,90000,2 a,90060,2", "--lenient"),
    ] {
        let files = [("jobs.csv", "id,submit,duration,cpu a,0,3600,4"), ("usage.csv", usage)];
        check(
            &files,
            "--trace jobs.csv --cluster 1:cpu=4 --usage usage.csv",
            "usage.csv",
            &[reading],
        );
    }
}

#[test]
fn a_missing_assumption_or_an_invalid_result_is_refused() {
    for (options, subject, reading) in [
        (
            "--cluster 0:cpu=4,max=2,spot=true,price=1 --autoscaler per-task",
            "spot",
            "--spot-rate 0",
        ),
        ("--cluster 1:cpu=4,max=2", "--autoscaler", "--lenient"),
        ("--cluster 1:cpu=4,idle=1W,peak=2W --cluster 1:cpu=8", "idle=", "--lenient"),
    ] {
        check(&[DATED_JOB], &format!("--trace jobs.csv {options}"), subject, &[reading]);
    }
    let error =
        refusal(&site(&[DATED_JOB]), "replay --trace jobs.csv --cluster 1:cpu=4 --warm-up 2h");
    assert!(error.contains("--warm-up 0s"), "{error}");
}

#[test]
fn a_job_that_can_never_run_is_refused_by_its_name_and_resource() {
    let options = "--trace jobs.csv --cluster 2:cpu=8,ram=64Gi";
    check(
        &[TOO_MUCH_MEMORY],
        options,
        "\"large\": it needs ram=100",
        &["--columns nodes=-", "--lenient"],
    );
    for (jobs, subject, readings) in [
        ("cpu,nodes x,0,60,12,1 b,0,60,1,1", "cpu=12", &["--columns nodes=-", "--lenient"][..]),
        ("cpu,gpu x,0,60,2,1 b,0,60,2,0", "gpu=1", &["--lenient"]),
        ("cpu,tasks x,0,60,12,2 b,0,60,2,1", "cpu=24 at once", &["--lenient"]),
        ("cpu x,0,60,24 b,0,60,2", "3 times cpu=8", &["--lenient"]),
    ] {
        check(&[("jobs.csv", &format!("id,submit,duration,{jobs}"))], options, subject, readings);
    }
    replay(&site(&[("jobs.csv", "id,submit,duration,cpu wide,0,60,12")]), options);
}

#[test]
fn a_job_that_is_too_large_only_for_its_partition_is_refused() {
    let site = site(&[
        ("machines.csv", "name,cpu,partition m,3,x n,2,y"),
        ("jobs.csv", "id,submit,duration,cpu,partition wide,0,60,3,y small,0,60,1,y"),
    ]);
    let error = refusal(&site, "replay --trace jobs:machines.csv,jobs.csv");
    assert!(error.contains(r#"such as "wide": it needs cpu=3 at once"#), "{error}");
}

#[test]
fn one_array_that_has_most_tasks_is_not_left_out_unasked() {
    let small: String = (0..30).map(|id| format!(" {id},0,60,1,1Gi,1")).collect();
    let jobs = format!("id,submit,duration,cpu,ram,tasks array,0,60,1,99Gi,500{small}");
    check(
        &[("jobs.csv", &jobs)],
        "--trace jobs.csv --cluster 2:cpu=8,ram=64Gi",
        "array",
        &["--lenient"],
    );
}

#[test]
fn one_single_time_of_submission_needs_no_unit() {
    let site = site(&[("jobs.csv", "id,submit,duration,cpu a,36000,60,4 b,36000,60,4")]);
    let report = replay(&site, "--trace jobs.csv --cluster 1:cpu=4");
    assert_eq!(report["metrics"]["makespan_s"]["value"], 120.0);
}

#[test]
fn a_few_such_jobs_are_left_out_of_the_waits_and_named() {
    let site = site(&[]);
    let small = (1..=30).map(|number| format!("j{number},{},10,1,0", number * 100));
    let first = ["id,submit,duration,cpu,gpu", "train,0,60,1,1"].map(str::to_owned);
    site.write("jobs.csv", first.into_iter().chain(small));

    let report = replay(&site, "--trace jobs.csv --cluster 1:cpu=1 --queue fcfs");
    assert_near(&report["metrics"]["wait_s"]["mean"], 0.0, 1e-9);
    let [warning] = &report["warning_codes"].as_array().unwrap()[..] else { panic!("{report}") };
    assert_eq!([&warning["code"], &warning["names"][0]], ["unplaceable_tasks", "train"]);
}

#[test]
fn a_type_without_max_has_no_limit() {
    let (site, options) =
        (site(&SWEEP), "--trace jobs.csv --catalogue types.csv --autoscaler per-task");
    for (more, makespan_s) in [("", 3600.0), (" --columns catalogue.max=100", 7200.0)] {
        let report = replay(&site, &format!("{options}{more}"));
        assert_near(&report["metrics"]["makespan_s"]["value"], makespan_s, 0.01);
    }
}

#[test]
fn a_slurm_conf_in_the_place_of_a_table_of_machines_gives_its_settings() {
    let site = site(&[DATED_JOB]);
    site.write("slurm.conf", ["NodeName=n1 CPUs=4", "PartitionName=all Nodes=n1"]);
    assert_eq!(replay(&site, "--trace jobs:slurm.conf,jobs.csv")["queue"], "slurm");
}

#[test]
fn a_stored_run_is_not_refused_and_keeps_its_meaning() {
    use measure::Command::{Pack, Replay};

    let guessed = site(&[TWO_CPU_COLUMNS]);
    let measured = stored(&guessed, Replay, "--cluster 1:cpu=4,max=2 --warm-up 2h");
    assert_eq!(codes(&measured), ["ended_in_warm_up", "reading_doubt", "no_autoscaler"]);
    stored(&guessed, Pack, "--cluster 1:cpu=4 --at peak");

    let split = stored(&site(&[TOO_MUCH_MEMORY]), Replay, "--cluster 2:cpu=8,ram=64Gi");
    assert!(split.warnings.is_empty(), "{:?}", split.warnings);

    let limited = stored(&site(&SWEEP), Replay, "--catalogue DIR/types.csv --autoscaler per-task");
    assert_eq!(codes(&limited), ["type_exhausted"]);
}
