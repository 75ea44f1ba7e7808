//! Faults of real machines: a missing shared folder, a power cut, and full disks.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::symlink;
use std::process::Command;

use serde_json::Value;

use crate::address::free_address;
use crate::cell::{Cell, can_run, is_alive, kill_command, once, program, said, service, until};
use crate::mount::Mount;
use crate::slurm::Lab;

/// Returns the closure of the machine that was added last, or null.
fn closure_of_last_machine(cell: &Cell) -> Value {
    let list = cell.borgcfg(&["machines", "--json"]).json();
    let name = cell.machines.last().unwrap().name.as_str();
    list["machines"].as_array().unwrap().iter().find(|machine| machine["name"] == name).unwrap()["closure"].clone()
}

fn fill_to_the_last_byte(mount: &Mount) {
    mount.fill();
    let mut rest = File::create(mount.path().join("rest")).unwrap();
    while rest.write_all(&[1; 512]).is_ok() {}
}

#[test]
fn a_machine_without_the_shared_folder_is_closed_and_fails_no_task() {
    let Some(mut lab) = Lab::new(2) else { return };
    let hide = "mount -t tmpfs -o ro none \"$0\"; exec \"$@\"";
    let before = ["unshare", "-m", "sh", "-ec", hide, lab.work.path().to_str().unwrap()];
    lab.cell.add_machine(&free_address(), &["--cpu", "4"], before.map(str::to_owned).to_vec());
    lab.cell.wait_for_machines();

    lab.submit("#SBATCH -J typo --mem=32M -D no-folder\ntrue", &[]).out();
    assert!(lab.cell.cause("typo").contains("No such file"));
    let cause = &lab.cell.tasks("typo")[0]["last_cause_details"];
    assert_eq!(cause["code"], "start-error");
    assert!(cause["error"].as_str().unwrap().contains("No such file"), "{cause}");
    let events = lab.cell.borgcfg(&["events", "typo/0", "--json"]).out();
    let last: serde_json::Value = serde_json::from_str(events.lines().last().unwrap()).unwrap();
    assert_eq!(last["cause_details"], *cause, "{events}");
    assert!(!lab.cell.borgcfg(&["machines"]).out().contains("closed"));

    lab.submit("#SBATCH -J sweep --mem=32M -a 1-12 -o %a.out\necho done", &[]).out();
    let tasks = lab.cell.wait("sweep", "finished");
    assert!(tasks.iter().all(|task| task["failures"] == 0));
    assert_eq!(lab.read("12.out"), "done\n");
    until("the machine is closed", || {
        (closure_of_last_machine(&lab.cell)["reason"] == "failed-starts").then_some(())
    });
    assert!(lab.cell.borgcfg(&["machines"]).out().contains("Read-only file system"));
}

#[test]
fn a_script_runs_again_after_a_power_cut_unless_it_forbids_that() {
    let Some(mut lab) = Lab::new(2) else { return };
    let script = "#SBATCH --mem=32M -o /dev/null\ntest -e again || exec sleep infinity";
    lab.submit(script, &["--sbatch=-J train"]).out();
    lab.submit(script, &["--sbatch=-J once --no-requeue"]).out();
    let pids = ["train/0", "once/0"].map(|task| lab.cell.pid(task));

    lab.cell.masters.clear();
    for machine in &mut lab.cell.machines {
        machine.kill();
        for folder in machine.data.join("tasks").read_dir().unwrap() {
            let file = folder.unwrap().path().join("run.json");
            let mut run: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
            said(kill_command().args(["-KILL", &run["pid"].to_string()])).out();
            run["boot"] = "an earlier boot".into();
            fs::write(&file, run.to_string()).unwrap();
        }
    }
    until("the programs are gone", || (!pids.into_iter().any(is_alive)).then_some(()));
    fs::write(lab.work.path().join("again"), "").unwrap();
    lab.cell.start_masters();
    lab.cell.machines.iter_mut().for_each(|machine| machine.start());

    let task = &lab.cell.wait("train", "finished")[0];
    assert!(task["placed_count"] == 2 && task["failures"] == 0, "{task}");
    let task = &lab.cell.wait("once", "failed")[0];
    assert!(task["placed_count"] == 1 && task["last_run"]["cause"] == "reboot", "{task}");
}

#[test]
fn a_full_disk_keeps_a_success_evicts_a_failure_and_closes_the_machine_until_there_is_room() {
    let Some(mount) = Mount::new(32) else { return };
    let Some(mut lab) = Lab::new(0) else { return };
    lab.cell.add_machine(&free_address(), &["--cpu", "2"], Vec::new());
    lab.cell.wait_for_machines();
    let machine = &mut lab.cell.machines[0];
    machine.kill();
    said(Command::new("mv").arg(&machine.data).arg(mount.path().join("data"))).out();
    symlink(mount.path().join("data"), &machine.data).unwrap();
    machine.start();

    let wait = "#SBATCH --mem=32M\nuntil test -e go; do sleep 0.1; done";
    lab.submit(wait, &["--sbatch=-J calm"]).out();
    lab.submit(
        &format!("{wait}; head -c 1000000 /dev/zero > /tmp/scratch"),
        &["--sbatch=-J writer"],
    )
    .out();
    lab.cell.wait("calm", "running");
    lab.cell.wait("writer", "running");
    fill_to_the_last_byte(&mount);
    until("the machine is closed", || {
        (closure_of_last_machine(&lab.cell)["reason"] == "disk-full").then_some(())
    });
    fs::write(lab.work.path().join("go"), "").unwrap();
    assert_eq!(lab.cell.wait("calm", "finished")[0]["placed_count"], 1);
    assert_eq!(
        lab.cell.wait("writer", "pending")[0]["last_cause"],
        "evicted: its machine's disk was full"
    );
    assert!(lab.cell.borgcfg(&["why", "writer/0"]).out().contains("is closed: its disk is full"));
    let opened = lab.cell.borgcfg(&["machines", "open", &lab.cell.machines[0].name]);
    assert!(opened.err.contains("is still closed"), "{opened:?}");

    mount.empty();
    assert_eq!(lab.cell.wait("writer", "finished")[0]["failures"], 0);
    assert_eq!(closure_of_last_machine(&lab.cell), Value::Null);
    assert!(lab.cell.borgcfg(&["events"]).out().contains("its machine's disk was full"));

    // A task that fills the disk is to blame itself. Its neighbour is not, even if it fails after the files are gone.
    let fails_once = "#SBATCH -J victim --mem=32M\ntest -e freed && exit; touch waits; until test -e freed; do sleep 0.1; done; exit 7";
    lab.submit(fails_once, &[]).out();
    until("the neighbour runs", || lab.work.path().join("waits").exists().then_some(()));
    lab.submit("#SBATCH -J hog --mem=128M\ncat /dev/zero > /tmp/all", &[]).out();
    assert_eq!(lab.cell.wait("hog", "failed")[0]["placed_count"], 1);
    fs::write(lab.work.path().join("freed"), "").unwrap();
    assert_eq!(lab.cell.wait("victim", "finished")[0]["placed_count"], 2);

    // Scratch files do not put the blame on a task while a neighbour has more.
    let has_scratch = "#SBATCH -J scratch --mem=32M\ntest -e filled && exit; head -c 4000000 /dev/zero > /tmp/some\n\
                       touch wrote; until test -e filled; do sleep 0.1; done; exit 7";
    lab.submit(has_scratch, &[]).out();
    until("the scratch file is written", || lab.work.path().join("wrote").exists().then_some(()));
    lab.submit(
        "#SBATCH -J keeper --mem=128M\ncat /dev/zero > /tmp/all; touch filled; sleep infinity",
        &[],
    )
    .out();
    until("the first run has ended", || {
        lab.cell.tasks("scratch")[0]["last_run"].is_object().then_some(())
    });
    lab.cell.borgcfg(&["kill", "keeper"]).out();
    assert_eq!(lab.cell.wait("scratch", "finished")[0]["failures"], 0);
}

#[test]
fn a_submission_that_a_full_master_may_still_carry_out_is_not_called_refused() {
    let Some(mount) = Mount::new(160) else { return };
    let mut cell = Cell::new(0);
    cell.masters.clear();
    let data = cell.folder.path().join("masters");
    fs::remove_dir_all(&data).unwrap();
    symlink(mount.path(), &data).unwrap();
    cell.start_masters();
    mount.fill();

    let file = cell.folder.path().join("large.json");
    let argument = "x".repeat(100_000);
    let (name, answer) = (0..1_000)
        .map(|number| {
            let name = format!("large-{number}");
            let mut job = once(&name, &[argument.as_str(); 8]);
            job["priority"] = 0.into();
            job["limit"] = serde_json::json!({});
            fs::write(&file, job.to_string()).unwrap();
            (name, cell.borgcfg(&["submit", file.to_str().unwrap()]))
        })
        .find(|(_, answer)| answer.code != Some(0))
        .unwrap();
    assert_eq!(answer.code, Some(1), "{answer:?}");

    mount.empty();
    until("the master takes changes", || {
        (cell.borgcfg(&["settings", "poll_interval_ms=300"]).code == Some(0)).then_some(())
    });
    let exists = cell.borgcfg(&["status", &name]).code == Some(0);
    // Rarely, the disk is full at the opening of the session, before the job is sent.
    assert!(!exists || answer.err.contains("may still take effect"), "{answer:?}");
}

#[test]
fn a_stop_for_lack_of_a_master_stays_an_eviction_across_a_restart_of_the_borglet() {
    let Some(mut lab) = Lab::new(1) else { return };
    let mut job = once("cautious", &["sleep", "infinity"]);
    job["run"]["stop_after_disconnect_seconds"] = 5.into();
    lab.cell.submit(&job);
    let pid = lab.cell.pid("cautious/0");
    lab.cell.masters.clear();
    until("the borglet has stopped the task", || (!is_alive(pid)).then_some(()));
    lab.cell.machines[0].kill();
    lab.cell.start_masters();
    lab.cell.machines[0].start();
    let task = until("the master knows of the end", || {
        lab.cell.tasks("cautious").pop().filter(|task| task["last_run"].is_object())
    });
    assert!(task["last_run"]["cause"] == "disconnected" && task["failures"] == 0, "{task}");
}

#[test]
fn clean_takes_the_machines_name_from_its_folder() {
    if !can_run() {
        return;
    }
    let mut cell = Cell::new(1);
    cell.submit(&service("left", 1));
    let pid = cell.pid("left/0");
    cell.machines[0].kill();
    said(Command::new(program("borglet")).args(["clean", "--data"]).arg(&cell.machines[0].data))
        .out();
    assert!(!is_alive(pid));
}
