use serde_json::Value;

use super::*;

fn machines() -> Vec<Host> {
    let labels = json!([
        { "machine-name": "n1", "partition": "short", "gpu_model": "T4", "feature/fast": "true" },
        { "machine-name": "n2", "partition": "long", "gpu_model": "A100", "partition/night": "true", "feature/amd": "true" },
    ]);
    let labels: Vec<cell::Attributes> = serde_json::from_value(labels).unwrap();
    let host = |(labels, size): (cell::Attributes, u64)| Host {
        name: labels["machine-name"].clone(),
        labels,
        cpu: MilliCpu(size * 1000 - 100),
        ram: cell::Bytes(size << 30),
        gpu_count: 2,
        is_open: true,
    };
    labels.into_iter().zip([8, 64]).map(host).collect()
}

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
        Submission {
            user,
            priority: 100,
            directory,
            environment,
            machines: machines(),
            cpu_quota: Some(MilliCpu(32_000)),
            can_mark_exclusive: true,
            ..Submission::default()
        },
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
    let run = ["restart", "wait_for_quota", "working_directory"].map(|it| &job["run"][it]);
    assert_eq!(json!(run), json!(["never", true, "/home/ann"]));
    assert_eq!(job["run"]["script"]["output"], "slurm-%j.out");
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
        (&["--array=[0-9]%2"], "/count", json!(10)),
        (&["--mem=0"], "/limit/ram", json!(8_u64 << 30)),
        (&["--mem=0 -p long"], "/limit/ram", json!(64_u64 << 30)),
        (&["--mem=0 -x n1"], "/limit/ram", json!(64_u64 << 30)),
        (&["--exclusive"], "/limit/cpu", json!("7900m")),
        (&["--exclusive"], "/constraints/0/values", json!(["n1"])),
        (&["--exclusiv"], "/run/script/exclusive", json!(true)),
        (&["-w n[1-3]"], "/constraints/0/values", json!(["n1", "n2"])),
        (&["--exclude=n2"], "/constraints/0/value", json!("n2")),
        (&["-a 0-10:5,5,7"], "/count", json!(4)),
        (&["-a 3-9:3"], "/container/env/SLURM_ARRAY_TASK_STEP", json!("3")),
        (&["-d afterok:1:2,afterany:b"], "/run/start_after", json!(["1", "2"])),
        (&["-d afterok:1:2,afterany:b"], "/run/start_after_end", json!(["b"])),
        (&["--depend=afterok:1"], "/run/start_after", json!(["1"])),
        (&["--out log"], "/run/script/output", json!("log")),
        (&["--tasks-per-node=3"], "/limit/cpu", json!("3000m")),
        (&["-J 'my run'"], "/name", json!("my_run")),
        (
            &["-J 'my run' -o logs/%x-%u-%j%%.txt"],
            "/run/script/output",
            json!("logs/my run-ann-%j%%.txt"),
        ),
        (&["-e /logs/%N"], "/run/script/error_output", json!("/logs/%N")),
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
    let notes =
        translated(&["-p gpu --exclusive=user", "--mail-type END", "--gres=gpu:v100:1,tmp:5G"])
            .unwrap()
            .1;
    let expected = [
        "in/job.sh:4: ignored: tmp:5G in --gres",
        "in/job.sh:2: ignored: --partition=gpu, which no machine has",
        "in/job.sh:4: ignored: the type v100 in --gres, which no machine has",
        "in/job.sh:2: ignored: --exclusive=user",
        "in/job.sh:3: ignored: --mail-type",
    ];
    assert_eq!(notes[1..], expected);
}

#[test]
fn machines_that_the_cell_cannot_give_are_a_note_and_the_script_still_runs() {
    for (line, note) in [
        ("-x c[1-5]", "ignored: c1, c2, c3 and 2 more in --exclude, which the cell does not have"),
        ("-w ./hosts", "ignored: ./hosts in --nodelist, which the cell does not have"),
        ("-w n[1", "the option is ignored"),
        ("-w n1 -N 2", "ignored: --nodelist, which names fewer machines than the job needs"),
        ("--exclusive -N 2", "too few suitable machines of one size"),
        ("--exclusive -c 9", "your quota is less than whole machines need"),
    ] {
        let (job, notes) = translated(&[line]).unwrap();
        assert!(notes.iter().any(|said| said.ends_with(note)), "{line}: {notes:?}");
        assert!(job["constraints"].as_array().is_none_or(Vec::is_empty), "{line}");
    }
}

#[test]
fn what_is_wrong_or_cannot_be_honoured_is_refused_with_its_line() {
    for (line, expected) in [
        ("--mem=1.5G", ":2: --mem=1.5G: expected a size"),
        ("--mem-per-cpu=0", "only --mem=0 asks for all memory"),
        ("--mem=0 -c 100", "no machine suits the job"),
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
fn names_that_the_cell_knows_become_constraints() {
    for (line, expected, note) in [
        ("-p short,other", "partition = short", None),
        ("-p short,long", "partition in {long, short}", None),
        ("-p night --gpus=a100:1", "partition/night exists; gpu_model = A100", None),
        ("-C 'fast&(t4|a100)'", "feature/fast exists; gpu_model = T4", None),
        (
            "-C fast|amd",
            "feature/amd exists",
            Some("only the machines with the attribute feature/amd"),
        ),
        ("-C fast,ib", "feature/fast exists", Some("ignored: ib in --constraint")),
        ("-p long -C fast", "partition = long; feature/fast exists", Some("the job will wait")),
    ] {
        let (job, notes) = translated(&[line]).unwrap();
        let job = cell::spec::read_job(
            &serde_json::from_value(job).unwrap(),
            cell::JobKind::Job,
            cell::UserId(0),
            None,
        )
        .unwrap();
        assert_eq!(
            job.constraints.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "),
            expected
        );
        assert!(note.map_or(notes.len() == 1, |note| notes[1].contains(note)), "{line}: {notes:?}");
    }
}

#[test]
fn what_release_0_4_has_ignored_is_never_refused() {
    for line in [
        "--signal=B:NOPE@x",
        "--signal",
        "--sig=999",
        "--par x",
        "-p",
        "-C '[a*2&b]'",
        "-C ''",
        "-i %q",
        "--gpu-bind=closest",
    ] {
        let notes = translated(&[line]).unwrap().1;
        assert!(notes.len() == 2 && notes[1].contains("ignored"), "{line}: {notes:?}");
    }
}

#[test]
fn only_the_name_of_a_launcher_makes_a_script_run_once() {
    for text in [
        "srun a",
        "x=$(/opt/bin/mpirun -n $# a)",
        "time mpiexec.hydra a",
        "${RUN:-srun} a",
        "run([\"srun\", \"a\"])",
    ] {
        assert!(options::starts_steps(text), "{text}");
    }
    for text in ["# srun a", "a # mpirun", "a --srun > srun.log", "jsrun a", "my_mpiexec"] {
        assert!(!options::starts_steps(text), "{text}");
    }
}

#[test]
fn a_directive_needs_no_plain_blank_but_a_script_needs_line_feeds() {
    let mut script = Script::read("a", "#!/bin/sh\n#SBATCH-c2\n#SBATCH\u{a0}-n3\n", &[]).unwrap();
    assert_eq!(script.take_shape().unwrap().cpus, 6);
    assert!(Script::read("a", "#!/bin/sh\rtrue\r", &[]).unwrap_err().starts_with("a:1:"));
}

#[test]
fn likely_surprises_get_a_note() {
    assert!(translated(&["-n 8"]).unwrap().1[1].ends_with("one machine with 8 cores"));
    assert!(translated(&["-N 2"]).unwrap().1[1].contains("--script-on first"));
    let mut script = Script::read("a", "#!/bin/sh\n#PBS -l nodes=2\n", &[]).unwrap();
    let environment = [("SBATCH_GRES".to_owned(), "gpu:1".to_owned())].into();
    script.job(Submission { environment, ..Submission::default() }, &[]).unwrap();
    assert!(
        script.notes[0].starts_with("a:2: ignored: all #PBS")
            && script.notes[1].contains("SBATCH_GRES")
    );
}
