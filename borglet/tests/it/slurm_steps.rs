//! Job steps and checkpoints, where Slurm is no oracle: drains, restarts, limits, and the choice of the script's nodes.

use std::fs;
use std::process::Command;

use crate::cell::{SHORT_SILENCE, kill_command, program, said};
use crate::slurm::Lab;

fn two_machines() -> Option<Lab> {
    Lab::with_machines(&[&[], &["--no-proxy"]])
}

#[test]
fn a_script_runs_once_if_it_starts_steps_and_the_user_can_choose() {
    let Some(lab) = two_machines() else { return };
    let plain = "#SBATCH -N 2\necho script # srun";
    let with_steps = "#SBATCH -N 2\necho script; srun true; srun true";
    for (script, more, run_count) in [
        (plain, &[][..], 2),
        (plain, &["--script-on=first"], 1),
        (with_steps, &[], 1),
        (with_steps, &["--script-on=each"], 2),
    ] {
        let output = lab.output_of(script, more);
        assert_eq!(output.matches("script\n").count(), run_count, "{output}");
        assert_eq!(
            output.matches("MPI programs with mpiexec").count(),
            usize::from(script == with_steps),
            "{output}"
        );
    }
}

#[test]
fn steps_find_their_nodes_by_name_also_from_a_login_shell_and_from_another_node() {
    let Some(lab) = two_machines() else { return };
    let script = r#"#SBATCH -N 2
        sh -lc 'command -v srun'
        srun -Q sh -c 'getent hosts $(scontrol show hostnames) $(hostname) | wc -l'
        srun -N1 -n1 -r1 srun -Q -n2 sh -c 'echo $RANK $BORG_INDEX' | sort
        seq 2 | while read -r line; do srun -N1 -n1 echo "line $line"; done"#;
    assert_eq!(lab.output_of(script, &[]), "/tmp/.slurm/srun\n3\n3\n0 0\n1 1\nline 1\nline 2\n");
}

#[test]
fn ranks_that_ignore_their_input_do_not_hold_up_the_one_that_reads_it() {
    let Some(lab) = two_machines() else { return };
    let script = r#"#SBATCH -N 2
        head -c 500000 /dev/zero | srun -Q sh -c '[ $RANK = 1 ] && wc -c && touch read; until [ -e read ]; do sleep 0.1; done'"#;
    assert_eq!(lab.output_of(script, &[]), "500000\n");
}

#[test]
fn steps_work_after_a_script_has_emptied_its_scratch_space_and_in_a_burst() {
    let Some(lab) = two_machines() else { return };
    let script = r#"#SBATCH -N 2
        ls -A "$SLURM_TMPDIR"
        srun -Q rm -rf "$TMPDIR" 2> /dev/null
        srun -Q --overlap sleep infinity &
        for step in $(seq 40); do srun -N1 -n1 -r1 echo & done | wc -l"#;
    assert_eq!(lab.output_of(script, &[]), "40\n");
}

#[test]
fn a_step_waits_for_a_monitor_and_then_starts_anyway_unless_it_is_exact() {
    let Some(lab) = Lab::with_machines(&[&[]]) else { return };
    let script = r#"srun sh -c 'srun echo nested; touch ready; until [ -e stop ]; do sleep 0.1; done' > nested &
        until [ -e ready ]; do sleep 0.1; done
        srun --overlap echo overlapping; SLURM_OVERLAP=1 srun echo overlapping
        srun --exact ls stop &
        srun sh -c 'echo main; touch stop'
        wait; cat nested"#;
    let output = lab.output_of(script, &[]);
    let mut lines: Vec<&str> = output.lines().collect();
    assert!(lines.remove(2).contains("(sh) has waited"), "{output}");
    assert_eq!(lines, ["overlapping", "overlapping", "main", "stop", "nested"]);
}

#[test]
fn programs_count_the_cores_of_their_job_or_step_unless_the_user_sets_a_number() {
    let Some(lab) = Lab::with_machines(&[&["--cpu", "8"]]) else { return };
    lab.share_borgcfg();
    fs::write(lab.path("next.sh"), "#!/bin/sh\n#SBATCH -J next -o next\nnproc").unwrap();
    let script = r#"#SBATCH -N1 -n2 -c3
        nproc; srun -Q nproc; srun -n1 nproc; srun -n1 -c1 nproc; srun -n1 --exact --export=NONE nproc
        OMP_NUM_THREADS=5 srun -n1 nproc
        ./borgcfg submit next.sh > /dev/null"#;
    assert_eq!(lab.output_of(script, &[]), "6\n3\n3\n6\n1\n3\n5\n");
    lab.cell.wait("next", "finished");
    assert_eq!(lab.read("next"), "1\n");
    assert_eq!(lab.output_of("#SBATCH --export=ALL,OMP_NUM_THREADS=7\nnproc", &[]), "7\n");
}

#[test]
fn a_step_with_mpi_runs_with_a_warning_if_mpiexec_fails() {
    let Some(lab) = Lab::with_machines(&[&[]]) else { return };
    let script = "ln -s /bin/false mpiexec; PATH=$PWD:$PATH srun --mpi=pmix -n2 echo ran";
    let output = lab.output_of(script, &[]);
    assert!(
        output.contains("ranks are not connected") && output.ends_with("ran\nran\n"),
        "{output}"
    );
}

#[test]
fn srun_waits_for_a_program_that_outlives_its_terminated_wrapper_but_not_for_a_daemon() {
    let Some(lab) = Lab::with_machines(&[&[]]) else { return };
    // The step with the daemon takes as long as `srun` usually waits for late output.
    let trainer = r#"trap 'for i in 1 2; do srun sh -c "sleep infinity &"; done; echo saved; exit' TERM
        touch ready; while :; do sleep 0.1 & wait; done"#;
    fs::write(lab.path("trainer"), trainer).unwrap();
    let script = "srun sh -c 'sh trainer; true' 2> /dev/null &\n\
                  until [ -e ready ]; do sleep 0.1; done; kill $!; wait; echo ended";
    assert_eq!(lab.output_of(script, &[]), "saved\nended\n");
}

#[test]
fn a_step_on_another_node_has_the_jobs_user_and_memory_limit() {
    let Some(lab) = two_machines() else { return };
    let script = "#SBATCH -J hog -N 2 --mem=64M\nsrun id -un > users\nsrun -N1 -n1 -r1 tail /dev/zero\nsleep infinity";
    assert_eq!(lab.submit(script, &["--sbatch=--wait"]).code, Some(1));
    assert_eq!(lab.read("users"), "admin\nadmin\n");
    assert_eq!(lab.cell.tasks("hog")[1]["last_cause"], "failed: out of memory");
    lab.submit("#SBATCH -J careless --mem=64M\ntail /dev/zero\nexit 0", &[]).out();
    assert_eq!(lab.cell.cause("careless"), "failed: out of memory");
}

#[test]
fn at_a_drain_every_program_gets_one_sigterm_and_outlives_its_shell() {
    let Some(lab) = two_machines() else { return };
    let trainer = r#"trap 'echo TERM >> got-$1' TERM
        touch ready-$1
        until [ -e got-$1 ] && ! kill -0 $PPID; do sleep 0.1; done 2> /dev/null
        echo saved $1"#;
    fs::write(lab.path("trainer"), trainer).unwrap();
    let script = "#SBATCH -J train -N 2 -o out\nsh trainer own &\nsrun sh -c 'sh trainer $SLURM_PROCID; true'\necho too far";
    lab.submit(script, &[]).out();
    let programs = ["own", "0", "1"];
    programs.iter().for_each(|name| lab.wait_for_file(&format!("ready-{name}")));
    lab.cell.borgcfg(&["machines", "drain", &lab.cell.machines[1].name]).out();
    lab.cell.wait("train", "pending");
    let output = lab.read("out");
    for name in programs {
        assert_eq!(lab.read(&format!("got-{name}")), "TERM\n");
        assert!(
            output.contains(&format!("saved {name}")) && !output.contains("too far"),
            "{output}"
        );
    }
}

#[test]
fn steps_need_no_daemon_and_the_credential_returns_with_the_borglet() {
    let Some(mut lab) = two_machines() else { return };
    let script = "#SBATCH -J long -N 2\n[ $SLURM_RESTART_COUNT ] && exit\nset -e\n\
                  srun sh -c 'touch ready-$SLURM_PROCID; until [ -e go ]; do sleep 0.1; done'\n\
                  srun touch alone\nscontrol requeue $SLURM_JOB_ID\nsleep infinity";
    lab.submit(script, &[]).out();
    lab.wait_for_file("ready-1");
    lab.cell.wait("long", "running");
    lab.cell.masters.clear();
    lab.cell.machines.iter_mut().for_each(|machine| machine.kill());
    fs::write(lab.path("go"), "").unwrap();
    lab.wait_for_file("alone");
    lab.cell.start_masters();
    lab.cell.machines.iter_mut().for_each(|machine| machine.start());
    assert_eq!(lab.cell.wait("long", "finished")[0]["placed_count"], 2);
}

#[test]
fn the_loss_of_a_node_does_not_become_a_failure_of_the_script() {
    let Some(mut lab) = Lab::with_machines(&[&[], &[], &[]]) else { return };
    let script = "#SBATCH -J lost -N 2\n[ $SLURM_RESTART_COUNT ] || srun -N1 -n1 -r1 sh -c 'touch ready; sleep infinity'";
    lab.submit(script, &[]).out();
    lab.wait_for_file("ready");
    let (name, pid) =
        (lab.cell.wait("lost", "running")[1]["machine"].clone(), lab.cell.pid("lost/1"));
    lab.cell.machines.iter_mut().find(|machine| name == machine.name).unwrap().kill();
    said(kill_command().args(["-KILL", &pid.to_string()])).out();
    lab.cell.start_machine_timeout(SHORT_SILENCE);
    assert_eq!(lab.cell.wait("lost", "finished")[0]["failures"], 0);
}

#[test]
fn the_launcher_does_not_run_outside_of_a_task() {
    use std::os::unix::process::CommandExt;
    let refused = said(Command::new(program("borglet")).arg0(borglet_script::LAUNCHER));
    assert!(refused.code == Some(1) && refused.err.contains("only a borglet"), "{refused:?}");
}

#[test]
fn a_script_starts_its_first_step_and_requeues_itself_under_a_new_leader() {
    if !crate::cell::can_run() {
        return;
    }
    let mut lab = Lab::of(crate::cell::Cell::with_masters(3, 2));
    let script = "#SBATCH -J long -N 2 -o /dev/null\n[ $SLURM_RESTART_COUNT ] && exit\nset -e\n\
                  touch ready; until [ -e go ]; do sleep 0.1; done\n\
                  srun printenv SLURM_NODEID | sort > nodes\nscontrol requeue $SLURM_JOB_ID\nsleep infinity";
    lab.submit(script, &[]).out();
    lab.wait_for_file("ready");
    lab.cell.kill_leader();
    fs::write(lab.path("go"), "").unwrap();
    assert_eq!(lab.cell.wait("long", "finished")[0]["placed_count"], 2);
    assert_eq!(lab.read("nodes"), "0\n1\n");
}
