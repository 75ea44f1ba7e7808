//! What an operator and a user do with long batch jobs, on real machines.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;

use crate::address::free_address;
use crate::cell::{Process, said, until};
use crate::mount::Mount;
use crate::slurm::Lab;

const WAITS: &str = "echo begun; until test -e go; do sleep 0.1; done; echo done >&2";

#[test]
fn a_script_outlasts_a_cordon_and_its_first_time_limit_and_shows_its_output() {
    let Some(lab) = Lab::new(1) else { return };
    let (cell, machine) = (&lab.cell, lab.cell.machines[0].name.as_str());
    cell.borgcfg(&["settings", "queue=fair-share"]).out();
    let script = format!("#SBATCH -J train --mem=32M -t 60 -a 1-2 -o %a.out\n{WAITS}");
    let number = lab.submit(&script, &[]).json()[0]["uid"].to_string();
    cell.wait_until_it_says("train", "begun");

    cell.borgcfg(&["update", "--job", &number, "--time-limit", "5h 30m"]).out();
    let jobs = cell.borgcfg(&["status"]).out();
    let row = jobs.lines().find(|line| line.starts_with("train ")).unwrap();
    assert!(
        row.contains("partly running") && row.contains(" 5 h ") && row.ends_with(&number),
        "{jobs}"
    );

    cell.borgcfg(&["machines", "cordon", machine]).out();
    let machines = cell.borgcfg(&["machines"]).out();
    assert!(machines.contains("cordoned, empty in 5 h "), "{machines}");
    fs::write(lab.path("go"), "").unwrap();
    cell.borgcfg(&["machines", "drain", machine, "--deadline", "1h", "--wait"]).out();
    let tasks = cell.tasks("train");
    assert!(tasks[0]["phase"] == "finished" && tasks[0]["placed_count"] == 1, "{tasks:?}");
    assert_eq!(tasks[1]["placed_count"], 0);
    assert_eq!(cell.borgcfg(&["logs", "train/0"]).out, "begun\ndone\n");
    assert_eq!(cell.borgcfg(&["logs", "train/0", "--tail", "1"]).out, "done\n");
}

#[test]
fn logs_show_no_file_that_the_script_could_not_read() {
    let Some(mut lab) = Lab::new(0) else { return };
    let hidden = lab.path("hidden");
    fs::create_dir(&hidden).unwrap();
    lab.cell.add_machine(&free_address(), &["--hide", hidden.to_str().unwrap()], Vec::new());
    lab.submit("#SBATCH -J job --mem=32M -o out -e err\necho to out; echo to err >&2", &[]).out();
    lab.cell.wait("job", "finished");
    let logs = lab.cell.borgcfg(&["logs", "job/0"]);
    assert!(logs.out == "to out\n" && logs.err.ends_with("to err\n"), "{logs:?}");
    assert_eq!(lab.cell.borgcfg(&["logs", "job/0", "--tail", "1"]).out, "to out\n");

    let (private, unseen) = (lab.path("private"), hidden.join("unseen"));
    for file in [&private, &unseen] {
        fs::write(file, "secret\n").unwrap();
    }
    fs::set_permissions(&private, fs::Permissions::from_mode(0o600)).unwrap();
    for target in [private, unseen, "/proc/self/maps".into(), "/dev/zero".into()] {
        fs::remove_file(lab.path("out")).unwrap();
        symlink(&target, lab.path("out")).unwrap();
        let logs = lab.cell.borgcfg(&["logs", "job/0"]);
        assert_eq!((logs.code, logs.out.as_str()), (Some(0), ""), "{}", target.display());
    }
}

#[test]
fn a_script_gets_the_machines_that_it_names_and_all_of_one_if_it_asks() {
    let Some(lab) = Lab::with_machines(&[&["--cpu", "2"], &["--cpu", "3", "--ram", "512MiB"]])
    else {
        return;
    };
    let [small, large] = [0, 1].map(|number| lab.cell.machines[number].name.as_str());
    let run = |options: String| {
        lab.output_of(
            "echo $BORG_MACHINE $SLURM_CPUS_ON_NODE $SLURM_MEM_PER_NODE",
            &[&format!("--sbatch={options}")],
        )
    };
    assert_eq!(run(format!("--mem=32M -x {small},elsewhere")), format!("{large} 1 32\n"));
    assert_eq!(run(format!("--mem=32M -w {small}")), format!("{small} 1 32\n"));
    assert_eq!(run("--mem=0 --exclusive".to_owned()), format!("{small} 2 1024\n"));
    assert_eq!(run("--mem=0 --exclusive -c 3".to_owned()), format!("{large} 3 512\n"));
}

/// Returns the words before a borglet's command that mount a file system on a folder. Nobody answers that file system, as with
/// NFS without its server. It ends with the borglet, which inherits the device.
fn with_hanging_mount(folder: &Path) -> Option<Vec<String>> {
    if !Path::new("/dev/fuse").exists() {
        test_support::skip("needs the kernel's /dev/fuse");
        return None;
    }
    let hang = "exec 9<> /dev/fuse; mount -i -t fuse -o fd=9,rootmode=40777,user_id=0,group_id=0,allow_other none \"$0\"; exec \"$@\"";
    Some(["unshare", "-m", "sh", "-ec", hang, folder.to_str()?].map(str::to_owned).to_vec())
}

/// Returns the number of a process's threads that wait in `openat2`, which is system call 437 on every architecture.
fn opening_thread_count(pid: u32) -> usize {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).unwrap().flatten();
    let calls = threads.filter_map(|thread| fs::read_to_string(thread.path().join("syscall")).ok());
    calls.filter(|call| call.starts_with("437 ")).count()
}

#[test]
fn logs_that_hang_hold_up_neither_the_borglet_nor_another_user() {
    let Some(mut lab) = Lab::new(0) else { return };
    let hanging = lab.path("hanging");
    fs::create_dir(&hanging).unwrap();
    let Some(before) = with_hanging_mount(&hanging) else { return };
    lab.cell.add_machine(&free_address(), &[], before);
    lab.submit("#SBATCH -J job --mem=32M -o out\necho done", &[]).out();
    lab.cell.wait("job", "finished");
    fs::remove_file(lab.path("out")).unwrap();
    symlink(hanging.join("out"), lab.path("out")).unwrap();

    // These are more than the borglet has threads for blocking work, and as many as one user's reads may take.
    let read = |_| Process::start(&mut lab.cell.borgcfg_command(&["logs", "job/0"]));
    let readers: Vec<Process> = (0..16).map(read).collect();
    let borglet = lab.cell.machines[0].process.as_ref().unwrap().child.id();
    until("all reads hang", || (opening_thread_count(borglet) >= readers.len()).then_some(()));
    lab.submit("#SBATCH -J other --mem=32M -o other.out\necho served", &["--user", "ben"]).out();
    lab.cell.wait("other", "finished");
    assert_eq!(lab.cell.borgcfg(&["logs", "other/0"]).out, "served\n");
}

#[test]
fn starts_that_hang_fail_at_their_deadline_and_the_tasks_run_elsewhere() {
    let Some(mut lab) = Lab::new(1) else { return };
    let Some(before) = with_hanging_mount(lab.work.path()) else { return };
    let options = ["--cpu", "12", "--start-timeout-seconds", "4", "--spares", "0"];
    lab.cell.add_machine(&free_address(), &options, before);
    lab.cell.wait_for_machines();
    let healthy = lab.cell.machines[0].name.clone();
    lab.cell.borgcfg(&["machines", "cordon", &healthy]).out();
    // These are more than the borglet has threads for blocking work.
    lab.submit("#SBATCH -J job --mem=32M -a 1-12 -o out\necho done", &[]).out();
    until("the task has a place", || {
        lab.cell.tasks("job").iter().all(|task| task["placed_count"] != 0).then_some(())
    });
    lab.cell.borgcfg(&["machines", "open", &healthy]).out();

    assert_eq!(lab.cell.wait("job", "finished")[0]["failures"], 0);
    assert_eq!(lab.read("out"), "done\n");
    assert!(
        lab.cell.borgcfg(&["events", "job"]).out().contains("the start did not finish within 4 s")
    );
}

#[test]
fn a_disk_that_logs_have_filled_loses_the_oldest_of_them() {
    let Some(mount) = Mount::new(32) else { return };
    let Some(mut lab) = Lab::new(1) else { return };
    let machine = &mut lab.cell.machines[0];
    machine.kill();
    said(Command::new("mv").arg(&machine.data).arg(mount.path().join("data"))).out();
    symlink(mount.path().join("data"), &machine.data).unwrap();
    machine.start();

    for name in ["old", "new"] {
        lab.cell.submit(&crate::cell::once(name, &["head", "-c", "5000000", "/dev/zero"]));
        lab.cell.wait(name, "finished");
    }
    let has_logs =
        |task: &str| lab.cell.borgcfg(&["logs", task, "--tail-bytes", "1"]).code == Some(0);
    let ended = mount.path().join("data/ended");
    until("both logs are put away", || (fs::read_dir(&ended).ok()?.count() == 2).then_some(()));

    // Leave 2 MiB, which is scarce but not yet full.
    let disk = rustix::fs::statvfs(mount.path()).unwrap();
    let filler = vec![1; usize::try_from(disk.f_bavail * disk.f_frsize).unwrap() - (2 << 20)];
    fs::write(mount.path().join("filler"), filler).unwrap();
    until("the oldest log is gone", || (!has_logs("old/0")).then_some(()));
    assert!(has_logs("new/0"));
}
