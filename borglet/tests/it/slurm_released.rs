//! Batch scripts that version 0.4 submitted keep their behaviour.
//!
//! Such a job is a plain command: a shell launcher, with the script and a stand-in for `srun` as its arguments. The tests take
//! the job that `402b750` stored, and give it another script, another folder and a smaller size.

use std::fs;

use serde_json::{Value, json};

use crate::slurm::Lab;

/// Positions in the stored command.
const LAUNCHER: usize = 2;
const SCRIPT: usize = 4;
const OUTPUT_PREFIX: usize = 6;

/// Returns the stored job `array` with two tasks. Their output goes to `out-JOB_ARRAYID.out`.
fn stored_job(lab: &Lab, script: &str) -> Option<Value> {
    let file = test_support::shared("released/402b750/stored/held.json")?;
    let mut held: Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
    let mut job = held["specs"]["array"].take();
    job["count"] = json!(2);
    job["limit"]["cpu"] = json!("400m");
    let run = &mut job["run"];
    run["command"][SCRIPT] = json!(format!("#!/bin/sh\n{script}\n"));
    run["command"][OUTPUT_PREFIX] = json!(" out-");
    run["working_directory"] = json!(lab.work.path());
    run["start_after_end"] = json!([]);
    Some(job)
}

#[test]
fn tasks_of_a_stored_array_share_their_job_id_and_keep_their_own_srun() {
    let Some(lab) = Lab::new(1) else { return };
    let script = "echo $BORG_JOB_ID > number\n\
                  echo $SLURM_JOB_ID $SLURM_ARRAY_TASK_ID $SLURM_NTASKS $1\n\
                  command -v srun\n\
                  srun --label -n 2 sh -c 'echo rank $SLURM_PROCID' | sort";
    let Some(job) = stored_job(&lab, script) else { return };
    lab.cell.submit(&job);
    lab.cell.wait("array", "finished");
    let number = lab.read("number").trim().to_owned();
    for array_id in [1, 2] {
        assert_eq!(
            lab.read(&format!("out-{number}_{array_id}.out")),
            format!(
                "{number} {array_id} 1 data.csv\n/tmp/.slurm/srun\nsrun: ignored: --label\nrank 0\nrank 1\n"
            )
        );
    }
}

#[test]
fn a_stored_script_of_two_nodes_runs_on_each_although_it_calls_srun() {
    let Some(lab) = Lab::with_machines(&[&[], &[]]) else { return };
    let script = "srun sh -c 'echo $SLURM_PROCID $RANK/$WORLD_SIZE $SLURMD_NODENAME' | sort > node-$SLURM_NODEID";
    let Some(mut job) = stored_job(&lab, script) else { return };
    // This is how `borgcfg/src/sbatch` of 0.4 made `--nodes=2 --ntasks=4` differ from an array.
    let launcher = job["run"]["command"][LAUNCHER].as_str().unwrap();
    let array_line = launcher.lines().find(|line| line.contains("SLURM_ARRAY_JOB_ID")).unwrap();
    let node_line = "export SLURM_NODEID=$BORG_INDEX SLURM_PROCID=$((BORG_INDEX * 2))";
    job["run"]["command"][LAUNCHER] = json!(launcher.replace(array_line, node_line));
    job["run"]["gang"] = json!(true);
    job["run"]["max_running"] = Value::Null;
    job["different_machines"] = json!(true);
    job["container"]["env"] = json!({ "SLURM_NNODES": "2", "SLURM_NTASKS": "4" });

    lab.cell.submit(&job);
    let tasks = lab.cell.wait("array", "finished");
    let [first, second] = [0, 1].map(|index| tasks[index]["last_run"]["machine"].as_str().unwrap());
    assert_ne!(first, second);
    assert_eq!(lab.read("node-0"), format!("0 0/2 {first}\n1 0/2 {first}\n"));
    assert_eq!(lab.read("node-1"), format!("2 1/2 {second}\n3 1/2 {second}\n"));
}

#[test]
fn a_stored_script_gets_the_stop_signal_itself() {
    let Some(lab) = Lab::new(1) else { return };
    let script = "trap 'echo saved > checkpoint; exit' TERM\ntouch ready\nsleep infinity & wait";
    let Some(mut job) = stored_job(&lab, script) else { return };
    job["count"] = json!(1);
    lab.cell.submit(&job);
    lab.wait_for_file("ready");
    lab.cell.borgcfg(&["kill", "array"]).out();
    lab.cell.wait("array", "killed");
    assert_eq!(lab.read("checkpoint"), "saved\n");
}
