use serde_json::Value;

use super::*;

/// Returns the job of a script with these `#SBATCH` lines, and the notes.
fn translated(lines: &[&str]) -> Result<(Value, Vec<String>), String> {
    let lines: String = lines.iter().map(|it| ["#SBATCH ", it, "\n"].concat()).collect();
    let mut script =
        Script::read("in/job.sh", &format!("#!/bin/bash\n{lines}\ntrue\n#SBATCH -c 9\n"), &[])?;
    let environment =
        [("PATH", "/opt/bin"), ("MODE", "a")].map(|it| (it.0.to_owned(), it.1.to_owned())).into();
    let (user, directory) = ("ann".to_owned(), "/home/ann".to_owned());
    let before = script.take_dependencies()?;
    let job = script.job(
        Submission { user, priority: 100, directory, environment, arguments: Vec::new() },
        &before,
    )?;
    cell::spec::read_job(&job, cell::JobKind::Job, cell::UserId(0), None)
        .map_err(|it| it.to_string())?;
    Ok((json!(job), script.notes))
}

fn field(lines: &[&str], path: &str) -> Value {
    translated(lines).unwrap().0.pointer(path).cloned().unwrap_or_default()
}

#[test]
fn a_script_without_options_runs_once_on_one_core_where_it_was_submitted() {
    let (job, notes) = translated(&[]).unwrap();
    assert_eq!(
        json!([job["name"], job["count"], job["limit"]["cpu"]]),
        json!(["job.sh", 1, "1000m"])
    );
    let run =
        ["restart", "wait_for_quota", "working_directory", "output"].map(|it| &job["run"][it]);
    assert_eq!(json!(run), json!(["never", true, "/home/ann", "slurm-${BORG_JOB_ID}.out"]));
    assert_eq!(
        notes,
        ["in/job.sh:4: ignored, as by Slurm: #SBATCH is indented, or follows a command"]
    );
}

#[test]
fn each_option_reaches_its_field_in_all_its_spellings() {
    let cases: &[(&[&str], &str, Value)] = &[
        (&["-c 4"], "/limit/cpu", json!("4000m")),
        (&["-c4 --ntasks 2 # two"], "/limit/cpu", json!("8000m")),
        (&["--cpus-per-task=4", "--cpus-per-task=2"], "/limit/cpu", json!("2000m")),
        (&["--gpus=2", "--cpus-per-gpu=3"], "/limit/cpu", json!("6000m")),
        (&["--mem=500"], "/limit/ram", json!(500 << 20)),
        (&["--mem-per-cpu=1gb", "-c 3"], "/limit/ram", json!(3_u64 << 30)),
        (&["--gres=gpu"], "/limit/gpu/count", json!(1)),
        (&["--gres=gpu:a100:2"], "/limit/gpu/count", json!(2)),
        (&["--gres=gpu:0"], "/limit/gpu", Value::Null),
        (&["-N 2 -G 8"], "/limit/gpu/count", json!(4)),
        (&["--ntasks-per-node=2 --gpus-per-task=1"], "/limit/gpu/count", json!(2)),
        (&["--nodes=3-5"], "/count", json!(3)),
        (&["-n 8 --ntasks-per-node=4"], "/run/gang", json!(true)),
        (&["-t 90"], "/run/time_limit_seconds", json!(5400)),
        (&["-t 1:30"], "/run/time_limit_seconds", json!(90)),
        (&["-t 01:00:05"], "/run/time_limit_seconds", json!(3605)),
        (&["-t 2-12"], "/run/time_limit_seconds", json!(216_000)),
        (&["-t 1-0:30"], "/run/time_limit_seconds", json!(88_200)),
        (&["-t UNLIMITED"], "/run/time_limit_seconds", Value::Null),
        (&["--array=1-200%4"], "/run/max_running", json!(4)),
        (&["-a 0-10:5,5,7"], "/count", json!(4)),
        (&["-a 3-9:3"], "/container/env/SLURM_ARRAY_TASK_STEP", json!("3")),
        (&["-d afterok:1:2,afterany:b"], "/run/start_after", json!(["1", "2"])),
        (&["-d afterok:1:2,afterany:b"], "/run/start_after_end", json!(["b"])),
        (&["--depend=afterok:1"], "/run/start_after", json!(["1"])),
        (&["--out log"], "/run/output", json!("log")),
        (&["--tasks-per-node=3"], "/limit/cpu", json!("3000m")),
        (&["-J 'my run'"], "/name", json!("my_run")),
        (
            &["-J 'my run' -o logs/%x-%u-%j%%.txt"],
            "/run/output",
            json!("logs/my run-ann-${BORG_JOB_ID}%.txt"),
        ),
        (&["-e /logs/%N"], "/run/error_output", json!("/logs/${BORG_MACHINE}")),
        (&["-D work/"], "/run/working_directory", json!("/home/ann/work")),
        (&["--no-requeue"], "/run/at_most_once", json!(true)),
        (&[], "/container/env/MODE", json!("a")),
        (&["--export=NONE"], "/container/env/MODE", Value::Null),
        (&["--export=PATH,MODE=b"], "/container/env/MODE", json!("b")),
    ];
    for (lines, path, expected) in cases {
        assert_eq!(field(lines, path), *expected, "{lines:?}");
    }
}

#[test]
fn each_ignored_option_is_named_with_its_line() {
    let notes = translated(&["-p gpu --exclusive", "--mail-type END", "--gres=gpu:v100:1,tmp:5G"])
        .unwrap()
        .1;
    let expected = [
        "in/job.sh:4: ignored: the type v100 in --gres",
        "in/job.sh:4: ignored: tmp:5G in --gres",
        "in/job.sh:2: ignored: --partition",
        "in/job.sh:2: ignored: --exclusive",
        "in/job.sh:3: ignored: --mail-type",
    ];
    assert_eq!(notes[1..], expected);
}

#[test]
fn what_is_wrong_or_cannot_be_honoured_is_refused_with_its_line() {
    for (line, expected) in [
        ("--mem=1.5G", ":2: --mem=1.5G: expected a size"),
        ("--mem=0", ":2: --mem=0: a job cannot ask for all memory"),
        ("--mem=1G --mem-per-cpu=1G", "exclude each other"),
        ("-t 1:2:3:4", ":2: --time=1:2:3:4: expected MINUTES"),
        ("-t 99999999-0", "expected MINUTES"),
        ("-c", ":2: --cpus-per-task needs a value"),
        ("-a 0-4000000000", "expected up to 1000000 ids"),
        ("-a 1-4 -N 2", "has one node"),
        ("-N 4 -n 2", "contradict each other"),
        ("-d afternotok:3", "a cell knows afterok"),
        ("-d afterok:3?afterok:4", "a cell knows afterok"),
        ("--begin=now+1hour", ":2: a cell has no --begin"),
        ("--cpus=2", ":2: --cpus may mean --cpus-per-task or --cpus-per-gpu"),
        ("--open-mode=new", "expected append or truncate"),
        ("-o %q", "expected one of %j"),
        ("-D /tmp/work", "it has its own"),
        ("-J 'open", "not closed"),
        ("cpus=2", "is no option"),
    ] {
        let problem = translated(&[line]).unwrap_err();
        assert!(
            problem.starts_with("in/job.sh") && problem.contains(expected),
            "{line}: {problem}"
        );
    }
    assert!(
        Script::read("a", "#!/bin/sh\r\ntrue\r\n", &[])
            .unwrap_err()
            .starts_with("a:1: a shell cannot read")
    );
    assert!(Script::read("a", "true\n", &[]).unwrap_err().contains("begins with #!"));
}

#[test]
fn a_job_file_is_no_script_whatever_its_name_and_comments() {
    let job = "{name: a, priority: 1, limit: {}}";
    assert!(!is_script(Path::new("job"), "#!/usr/bin/env -S borgcfg submit\nnmae: a"));
    assert!(!is_script(Path::new("job.sh"), job) && !is_script(Path::new("job.yaml"), "name: a"));
    assert!(is_script(Path::new("-"), "#!/bin/sh\ntrue") && is_script(Path::new("job.sh"), "true"));
}

#[test]
fn memory_on_the_command_line_replaces_that_of_the_script() {
    let text = "#!/bin/sh\n#SBATCH --mem-per-cpu=1G\n";
    let mut script = Script::read("a", text, &["--mem=2M".to_owned()]).unwrap();
    assert_eq!(script.take_shape().unwrap().ram_bytes, Some(2 << 20));
}

#[test]
fn srun_deals_the_ranks_to_the_nodes() {
    let ranks = |options: &str| {
        ["0", "1", "2"].map(|node| {
            let mut shell = std::process::Command::new("sh");
            shell.args(["-c", launcher::SRUN, "srun"]).args(options.split_whitespace());
            shell.envs([("SLURM_NNODES", "3"), ("SLURM_NTASKS", "4"), ("SLURM_NODEID", node)]);
            let mut said = shell.args(["printenv", "SLURM_PROCID"]).output().unwrap().stdout;
            said.sort_unstable();
            String::from_utf8(said).unwrap().trim().to_owned()
        })
    };
    assert_eq!(ranks(""), ["01", "2", "3"]);
    assert_eq!(ranks("-n 1 -c 2"), ["0", "", ""]);
    assert_eq!(ranks("--ntasks=4 -N2 -l"), ["01", "23", ""]);
    assert_eq!(ranks("-n many"), ["", "", ""]);
}

#[test]
fn a_directive_needs_no_plain_blank_but_a_script_needs_line_feeds() {
    let mut script = Script::read("a", "#!/bin/sh\n#SBATCH-c2\n#SBATCH\u{a0}-n3\n", &[]).unwrap();
    assert_eq!(script.take_shape().unwrap().cpus, 6);
    assert!(Script::read("a", "#!/bin/sh\rtrue\r", &[]).unwrap_err().starts_with("a:1:"));
}

#[test]
fn likely_surprises_get_a_note_and_each_task_of_an_array_its_own_file() {
    let notes = translated(&["-n 8 -o no-logs/%j"]).unwrap().1;
    assert!(
        notes[1].ends_with("one machine with 8 cores") && notes[2].contains("folder no-logs"),
        "{notes:?}"
    );
    assert_eq!(FileName::read("%J", "", "", true), FileName::read("%A_%a", "", "", true));
}
