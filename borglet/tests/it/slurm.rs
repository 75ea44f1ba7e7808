//! What users of Slurm expect: batch scripts, `borgcfg run`, working directories and output files.

use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde_json::json;
use tempfile::TempDir;

use crate::address::free_address;
use crate::cell::{Cell, Said, can_run, once, program, said, until};

/// A cell, and a directory that its tasks see and may write to.
pub(crate) struct Lab {
    pub cell: Cell,
    pub work: TempDir,
}

impl Lab {
    pub(crate) fn new(machine_count: usize) -> Option<Self> {
        can_run().then(|| Self::of(Cell::new(machine_count)))
    }

    pub(crate) fn of(cell: Cell) -> Self {
        // Tasks have a `/tmp` and a `/var/tmp` of their own.
        let work = tempfile::Builder::new().prefix("work ").tempdir_in("/var/lib").unwrap();
        fs::set_permissions(work.path(), Permissions::from_mode(0o777)).unwrap();
        Self { cell, work }
    }

    /// Starts machines with these options. They give a user the same id, as machines with a shared file system do.
    pub(crate) fn with_machines(options: &[&[&str]]) -> Option<Self> {
        let mut lab = Self::new(0)?;
        for options in options {
            let uids = lab.cell.machines.first().map(|first| first.uids());
            let shared = uids.iter().flat_map(|uids| ["--uids", uids]);
            lab.cell.add_machine(
                &free_address(),
                &options.iter().copied().chain(shared).collect::<Vec<_>>(),
                Vec::new(),
            );
        }
        lab.cell.wait_for_machines();
        Some(lab)
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.work.path().join(name)
    }

    /// Puts `borgcfg` where tasks can run it.
    pub(crate) fn share_borgcfg(&self) {
        said(Command::new("cp").arg(program("borgcfg")).arg(self.work.path())).out();
    }

    pub(crate) fn wait_for_file(&self, name: &str) {
        until(&format!("{name} exists"), || self.path(name).exists().then_some(()));
    }

    /// Runs a script to its successful end, and returns its output.
    pub(crate) fn output_of(&self, script: &str, more: &[&str]) -> String {
        let ended = self.submit(script, &[&["--sbatch=--wait -o output"], more].concat());
        let output = fs::read_to_string(self.path("output")).unwrap_or_default();
        assert_eq!(ended.code, Some(0), "{}{output}", ended.err);
        fs::remove_file(self.path("output")).unwrap();
        output
    }

    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = self.cell.command("borgcfg");
        command
            .args(arguments)
            .current_dir(self.work.path())
            .env_clear()
            .env("PATH", "/usr/bin:/bin");
        command
            .env("BORGCFG_CELL", &self.cell.addresses[0])
            .env("USER", "admin")
            .env("MODE", "fast");
        command
    }

    pub(crate) fn submit(&self, script: &str, more: &[&str]) -> Said {
        fs::write(self.work.path().join("job.sh"), format!("#!/bin/sh\n{script}\n")).unwrap();
        said(&mut self.command(&[&["submit", "job.sh", "--json"], more].concat()))
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.work.path().join(name)).unwrap()
    }
}

#[test]
fn a_batch_script_runs_once_where_it_was_submitted_and_others_follow_its_end() {
    let Some(lab) = Lab::new(1) else { return };
    let script = "#SBATCH -J first --mem=64M\n#SBATCH --mail-type=END\n\
                  echo $SLURM_JOB_NAME $SLURM_JOB_ID $SLURM_CPUS_PER_TASK $SLURM_MEM_PER_NODE $MODE \"$1\"\n\
                  test \"$PWD\" = \"$SLURM_SUBMIT_DIR\" && echo here >&2; exit 7";
    let first = lab.submit(script, &["--", "two words"]);
    assert_eq!(first.err, "borgcfg: job.sh:3: ignored: --mail-type\n");
    let number = first.json()[0]["uid"].to_string();
    let then = lab.submit(
        "#SBATCH -J first -o then.txt\necho $BORG_JOB",
        &[&format!("--sbatch=-d afterany:{number}")],
    );
    let name = then.json()[0]["name"].as_str().unwrap().to_owned();
    lab.cell.wait(&name, "finished");
    assert_eq!(lab.cell.cause("first"), "failed: exit code 7");
    assert_eq!(lab.cell.tasks("first")[0]["placed_count"], 1);
    let note = lab.cell.borgcfg(&["logs", "first/0"]).err;
    assert!(
        note.contains(&format!(
            "writes its output to {}/slurm-{number}.out",
            lab.work.path().display()
        )),
        "{note}"
    );
    let table = lab.cell.borgcfg(&["status", "first"]).out();
    for text in ["run time", "peak memory", &lab.cell.machines[0].name] {
        assert!(table.contains(text), "{table}");
    }
    assert_eq!(
        lab.read(&format!("slurm-{number}.out")),
        format!("first {number} 1 64 fast two words\nhere\n")
    );
    assert!(name.starts_with("first-") && lab.read("then.txt") == format!("{name}\n"));
    assert_eq!(lab.submit("#SBATCH -d afterok:999", &[]).code, Some(2));
}

#[test]
fn an_array_has_its_ids_and_files_and_a_job_of_two_nodes_its_ranks() {
    let Some(lab) = Lab::new(2) else { return };
    let script = "#SBATCH -J sweep -a 2,5,11%1 -o '$(id) %x-%2a.out' -e %x-%a.err\n\
                  mkdir lock && echo $SLURM_ARRAY_TASK_ID/$SLURM_ARRAY_TASK_COUNT && echo done >&2 && rmdir lock";
    lab.submit(script, &[]).out();
    let tasks = lab.cell.wait("sweep", "finished");
    assert_eq!(tasks.iter().map(|task| task["array_id"].clone()).collect::<Vec<_>>(), [2, 5, 11]);
    let note = lab.cell.borgcfg(&["logs", "sweep/1"]).err;
    assert!(
        note.contains("/$(id) sweep-05.out and its errors to ") && note.contains("/sweep-5.err"),
        "{note}"
    );
    let files = ["02", "05", "11"].map(|id| lab.read(&format!("$(id) sweep-{id}.out")));
    assert_eq!(
        (files, lab.read("sweep-5.err")),
        (["2/3\n", "5/3\n", "11/3\n"].map(str::to_owned), "done\n".to_owned())
    );
    lab.submit(
        "#SBATCH -J ranks -N 2 -o rank-%n\nsrun -Q sh -c 'echo $SLURM_PROCID/$SLURM_NTASKS $RANK'",
        &["--script-on=each"],
    )
    .out();
    lab.cell.wait("ranks", "finished");
    assert_eq!([lab.read("rank-0"), lab.read("rank-1")], ["0/2 0\n", "1/2 1\n"]);
    // The other machine gives the owner another user id.
    fs::set_permissions(lab.work.path().join("rank-0"), Permissions::from_mode(0o666)).unwrap();
    lab.submit("#SBATCH -J more -o rank-0 --open-mode=append\necho more", &[]).out();
    lab.cell.wait("more", "finished");
    assert_eq!(lab.read("rank-0"), "0/2 0\nmore\n");
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/sweep.sh");
    let number =
        said(&mut lab.command(&["submit", example, "--json", "--sbatch=-J example -a 12"])).json()
            [0]["uid"]
            .clone();
    assert_eq!(lab.cell.wait("example", "finished")[0]["array_id"], 12);
    assert!(lab.read(&format!("example-{number}_12.out")).starts_with("point 12 of 1 on "));
}

#[test]
fn paths_are_opened_as_the_tasks_user() {
    let Some(lab) = Lab::new(1) else { return };
    let at = |name: &str| lab.work.path().join(name);
    fs::write(at("roots"), "kept").unwrap();
    symlink(at("roots"), at("link")).unwrap();
    fs::create_dir(at("closed")).unwrap();
    fs::set_permissions(at("closed"), Permissions::from_mode(0o700)).unwrap();
    said(Command::new("mkfifo").args(["-m", "666"]).arg(at("pipe"))).out();
    let submit = |name: &str, directory: &str, output: &str| {
        let mut job = once(name, &["id", "-u"]);
        (job["run"]["working_directory"], job["run"]["output"]) =
            (json!(at(directory)), json!(output));
        lab.cell.submit(&job);
    };
    for (name, directory, output, cause) in [
        ("a", "", "roots", "run.output: Permission denied"),
        ("b", "", "link", "run.output: Permission denied"),
        ("c", "closed", "/dev/null", "run.working_directory: Permission denied"),
        ("d", "", "pipe", "run.output: No such device"),
    ] {
        submit(name, directory, output);
        assert!(lab.cell.cause(name).contains(cause), "{}", lab.cell.cause(name));
    }
    submit("own", "", "${BORG_JOB}-${BORG_INDEX}");
    lab.cell.wait("own", "finished");
    let owner = fs::metadata(at("own-0")).unwrap().uid();
    assert!(owner != 0 && lab.read("own-0") == format!("{owner}\n") && lab.read("roots") == "kept");
}

#[test]
fn run_has_the_streams_and_the_exit_code_of_its_command_and_frees_the_room_however_it_ends() {
    let Some(lab) = Lab::new(1) else { return };
    let script = "echo $MODE $BORG_CPU_MILLI $BORG_RAM_BYTES; pwd >&2; exit 3";
    let ran = said(
        &mut lab.command(&["run", "--cpu", "500m", "--ram", "64Mi", "--", "sh", "-c", script]),
    );
    assert_eq!((ran.code, &*ran.out), (Some(3), "fast 500 67108864\n"));
    assert!(ran.err.ends_with(&format!("{}\n", lab.work.path().display())), "{}", ran.err);
    lab.cell.wait("run-admin", "killed");
    // Each needs the whole machine, and so the room of the one before.
    for (name, signal, phase) in [("logout", "-HUP", "killed"), ("crash", "-KILL", "finished")] {
        let mut command =
            lab.command(&["run", "--name", name, "--", "sh", "-c", "echo ready; sleep infinity"]);
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
        assert_eq!(
            BufReader::new(child.stdout.take().unwrap()).lines().next().unwrap().unwrap(),
            "ready"
        );
        said(crate::cell::kill_command().args([signal, &child.id().to_string()])).out();
        child.wait().unwrap();
        lab.cell.wait(name, phase);
    }
    let mut waits = lab
        .command(&["run", "--name", "large", "--cpu", "9", "true"])
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let told = BufReader::new(waits.stderr.take().unwrap()).lines().next().unwrap().unwrap();
    assert!(told.contains("waits for room; `borgcfg why large/0`"), "{told}");
    said(crate::cell::kill_command().args(["-INT", &waits.id().to_string()])).out();
    assert_eq!(until("it has ended", || waits.try_wait().unwrap()).code(), Some(130));
    lab.cell.wait("large", "killed");
}

#[test]
fn exported_functions_reach_scripts_and_commands_and_run_names_its_time_limit() {
    let Some(lab) = Lab::new(1) else { return };
    let with_module = |words: &[&str]| {
        said(lab.command(words).env("BASH_FUNC_module%%", "() { echo loaded $1; }"))
    };
    fs::write(lab.work.path().join("job.sh"), "#!/bin/bash\n#SBATCH -o out\nmodule a").unwrap();
    with_module(&["submit", "job.sh"]).out();
    lab.cell.wait("job.sh", "finished");
    assert_eq!(lab.read("out"), "loaded a\n");
    assert_eq!(with_module(&["run", "--", "bash", "-c", "module b"]).out, "loaded b\n");
    let late = said(&mut lab.command(&["run", "--time", "1s", "--", "sleep", "infinity"]));
    assert!(late.err.contains("time limit"), "{}", late.err);
    let crowded =
        said(lab.command(&["submit", "job.sh"]).envs((0..300).map(|it| (format!("V{it}"), ""))));
    assert!(crowded.err.contains("--export=NONE"), "{}", crowded.err);
}

#[test]
fn commands_take_job_numbers_unless_a_job_has_that_name() {
    let Some(lab) = Lab::with_machines(&[&["--cpu", "3"]]) else { return };
    let script = "#!/bin/sh\n#SBATCH -J parts -a 5-7 --parsable -o logs/%j/out\nuntil [ -e go ]; do sleep 0.1; done";
    fs::write(lab.path("parts.sh"), script).unwrap();
    let number: u64 = said(&mut lab.command(&["submit", "parts.sh"])).out().trim().parse().unwrap();
    let of_last_task = lab.cell.wait(&number.to_string(), "running")[2]["job_number"].to_string();
    assert!(lab.path(&format!("logs/{of_last_task}/out")).exists());
    lab.submit(&format!("#SBATCH -J merge -d afterok:{number}"), &[]).out();

    assert_eq!(lab.cell.borgcfg(&["scale", &of_last_task, "1"]).code, Some(2));
    lab.cell.borgcfg(&["kill", &format!("{number}_6"), &of_last_task, "--wait"]).out();
    assert!(lab.cell.borgcfg(&["why", &format!("{number}/0")]).out().contains("parts/0"));
    fs::write(lab.path("go"), "").unwrap();
    assert!(
        lab.cell
            .borgcfg(&["wait", "merge", "--for", "finished"])
            .err
            .contains("parts, which was killed")
    );
    let phases: Vec<_> = lab.cell.tasks("parts").iter().map(|task| task["phase"].clone()).collect();
    assert_eq!(phases, ["finished", "killed", "killed"]);

    lab.cell.submit(&once(&number.to_string(), &["true"]));
    assert_eq!(lab.cell.tasks(&number.to_string()).len(), 1);
}

#[test]
fn a_script_runs_in_its_partition_and_on_its_type_of_gpu() {
    let gpus = ["--gpus", "/dev/full,/dev/random", "--cpu", "2", "--attribute"];
    let machines = [
        [&gpus[..], &["gpu_model=T4", "--attribute", "partition=short"]].concat(),
        [&gpus[..], &["gpu_model=A100"]].concat(),
    ];
    let Some(lab) = Lab::with_machines(&[&machines[0], &machines[1]]) else { return };
    for (options, machine) in [("-p short", 0), ("--gres=gpu:a100:1", 1), ("-C t4 -p elsewhere", 0)]
    {
        let output = lab.output_of(&format!("#SBATCH {options}\necho $SLURMD_NODENAME"), &[]);
        assert_eq!(output.trim(), lab.cell.machines[machine].name, "{options}");
    }
    let script = "#SBATCH -N1 -n2 --gpus-per-task=1\nfor bind in '' --gpu-bind=none; do srun -Ql $bind printenv CUDA_VISIBLE_DEVICES | sort; done";
    assert_eq!(lab.output_of(script, &[]), "0: 0\n1: 1\n0: 0,1\n1: 0,1\n");
}

#[test]
fn a_study_on_a_cell_gives_the_bytes_of_a_local_one_although_a_task_is_killed() {
    let Some(lab) = Lab::with_machines(&[&[], &[]]) else { return };
    let workload = "machines: [{name: m, count: 8, cpu: 8, ram: 16GiB}]\njobs: [{name: a, user: ann, priority: 100, count: 20, limit: {cpu: 1500m, ram: 3GiB}}]";
    fs::write(lab.path("cell.yaml"), workload).unwrap();
    let study = "run: pack\noptions: {trace: 'cell:cell.yaml'}\nvary: {policy: [best-fit, random-fit]}\nseeds: 3";
    fs::write(lab.path("study.yaml"), study).unwrap();
    let experiments = |line: &str, cell: &str| {
        // The tasks do not run as the folder's owner.
        let mut command = Command::new("sh");
        command
            .args(["-c", "umask 0; exec \"$@\"", "sh"])
            .arg(program("experiments"))
            .args(line.split(' '));
        command.env_clear().envs([
            ("PATH", "/usr/bin:/bin"),
            ("USER", "admin"),
            ("BORGCFG_CELL", cell),
        ]);
        said(command.current_dir(lab.work.path()))
    };
    let address = &lab.cell.addresses[0];
    experiments("run study.yaml --out local", address).out();

    lab.submit("#SBATCH -J gate\nexec sleep infinity", &[]).out();
    let submit = "run study.yaml --out spread --on cell --bundle 2 --detach -- -d afterany:gate";
    assert!(experiments(submit, address).out().contains("6 of 6 runs wait or run on the cell"));
    assert!(!experiments(submit, address).err.contains("submitted"));
    lab.cell.borgcfg(&["kill", "study/1"]).out();
    lab.cell.borgcfg(&["kill", "gate"]).out();

    // The folder remembers its cell.
    let gathered = experiments("gather spread", &free_address());
    assert!(
        gathered.code == Some(0) && gathered.err.contains(": 2 runs in 1 task"),
        "{gathered:?}"
    );
    assert_eq!(lab.read("spread/results.csv"), lab.read("local/results.csv"));
    assert!(
        experiments("run study.yaml --out /dev/shm/study --on cell", address)
            .err
            .contains("cannot see")
    );
}
