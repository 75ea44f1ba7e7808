//! Batch scripts in a cell of two hosts that requires authentication: MPI, and what a script's credential allows.

use std::fs;
use std::process::Command;

use cell::borglet::{Incarnation, TaskKey};
use cell::live::script::ScriptRun;
use cell::live::{ExtendedOp, Op};
use client::{Client, Error, Membership, Session};
use proto::script::{HEADER, write_header};
use proto::wire::script_client::ScriptClient;
use serde_json::json;

use crate::cell::{said, until};
use crate::host::{Host, MASTER, connector};
use crate::slurm::Lab;

/// The master knows the first machine's borglet as root, and the second one's by its key.
fn two_hosts() -> Option<(Host, Lab)> {
    let (host, mut cell) = Host::beside_a_cell()?;
    for number in 0..2 {
        let options = ["--cpu", "2", "--attribute", &format!("partition=host-{number}")];
        cell.add_machine(
            &format!("10.213.{number}.2:7300"),
            &options,
            host.networks.inside(number),
        );
    }
    cell.wait_for_machines();
    until("the cell knows all keys", || {
        (cell.borgcfg(&["security", "--json"]).json()["members"].as_array()?.len() == 3)
            .then_some(())
    });
    cell.borgcfg(&["security", "required", "--force"]).out();
    Some((host, Lab::of(cell)))
}

#[test]
fn an_mpi_program_sends_large_messages_within_and_between_machines() {
    if !test_support::requires(
        "Open MPI",
        Command::new("mpicc.openmpi").arg("--version").output().is_ok(),
    ) {
        return;
    }
    let Some((_host, lab)) = two_hosts() else { return };
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/slurm/ring.c");
    said(Command::new("mpicc.openmpi").args([source, "-o"]).arg(lab.path("ring"))).out();

    let output =
        lab.output_of("#SBATCH --nodes=2 --ntasks-per-node=2\nmpiexec.openmpi  ./ring", &[]);
    assert!(output.ends_with("4 ranks on 2 hosts, 0 wrong values\n"), "{output}");
    // Open MPI prints this, and copies more slowly, if process_vm_readv(2) is refused.
    assert!(!output.contains("errno") && !output.contains("srun:"), "{output}");

    let script = r#"#SBATCH --nodes=2 --ntasks-per-node=2
        mkdir bin; ln -s "$(command -v mpiexec.openmpi)" bin/mpiexec; PATH=$PWD/bin:$PATH
        srun --mpi=pmix --label ./ring
        srun --mpi=pmi2 -N1 -n2 ./ring
        srun --mpi=pmix -n3 -m cyclic sh -c 'echo $PMIX_RANK $SLURM_PROCID $SLURM_NODEID' | sort
        srun --mpi=pmix sh -c '[ $SLURM_PROCID != 3 ] && exec ./ring' 2> /dev/null || echo failed
        srun --mpi=pmix -K0 sh -c '[ $SLURM_PROCID = 1 ] && exec ./ring abort; ./ring; exec sleep infinity' 2> /dev/null || echo aborted"#;
    assert_eq!(
        lab.output_of(script, &[]),
        "0: 4 ranks on 2 hosts, 0 wrong values\n2 ranks on 1 hosts, 0 wrong values\n\
         0 0 0\n1 1 1\n2 2 0\nfailed\naborted\n"
    );

    // A rank may use any core, because other jobs share the machine.
    let cores = "grep Cpus_allowed_list /proc/self/status";
    assert_eq!(lab.output_of(&format!("mpiexec.openmpi {cores}"), &[]), lab.output_of(cores, &[]));
}

fn run_of(lab: &Lab, job: &str) -> ScriptRun {
    let incarnation =
        Incarnation(lab.cell.wait(job, "running")[0]["incarnation"].as_u64().unwrap());
    let number =
        lab.cell.borgcfg(&["status", job, "--json"]).json()["job"]["uid"].as_u64().unwrap();
    ScriptRun { task: TaskKey { job: number, index: 0 }, incarnation }
}

fn submission(name: &str, user: &str) -> Op {
    let job = json!({ "name": name, "user": user, "priority": 0, "count": 0, "limit": {}, "run": { "command": ["true"] } });
    Op::Submit { spec: serde_json::from_value(job).unwrap(), is_alloc_set: false }
}

#[test]
fn even_an_administrators_script_may_only_submit_and_requeue_itself() {
    let Some((host, lab)) = two_hosts() else { return };
    host.login(&lab.cell, "admin");
    lab.share_borgcfg();
    fs::write(lab.path("next.sh"), "#!/bin/sh\ntrue").unwrap();
    let jobs = ["host-0", "host-1"];
    for job in jobs {
        let script = format!(
            "#SBATCH -J {job} -p {job}\n./borgcfg submit next.sh --sbatch=\"-J after-{job} -d afterany:$SLURM_JOB_ID\" && touch {job}\nsleep infinity"
        );
        lab.submit(&script, &[]).out();
        lab.wait_for_file(job);
    }
    let runs = jobs.map(|job| run_of(&lab, job));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let session_in = |machine: usize| {
        let socket = format!("tasks/{}/script/tools/cell.sock", runs[machine].incarnation.0);
        let config = borglet_script::client_config(&lab.cell.machines[machine].data.join(socket));
        runtime.block_on(Session::open(Client::new(config), "admin")).unwrap()
    };
    for (own, other) in [(0, 1), (1, 0)] {
        let mut session = session_in(own);
        runtime.block_on(async {
            session.change(submission(&format!("own-{own}"), "admin")).await.unwrap();
            let kill = Op::Kill { job: jobs[other].to_owned(), indexes: None };
            let drain = Op::Drain { machine: lab.cell.machines[other].name.clone() };
            for op in
                [submission("foreign", "ben"), kill, drain, ExtendedOp::Requeue(runs[other]).into()]
            {
                assert!(matches!(session.change(op).await, Err(Error::Refused(_))));
            }
            assert!(matches!(session.client().spec(jobs[other]).await, Err(Error::Refused(_))));
            assert!(matches!(Session::open(session.client(), "ben").await, Err(Error::Refused(_))));
            session.client().members(None).await.unwrap_err();
        });
    }
    let refusal = host.wait_for_audit("masters/replica-1", "\"foreign\"");
    assert!(refusal["who"].as_str().unwrap().starts_with("script host-0/0"), "{refusal}");

    // Only the script's own machine can vouch for it, and only while it runs.
    let joined =
        Membership::read(&host.folder.join("admin/cell-manager/cells/test.json")).unwrap().unwrap();
    let is_believed = |key: &std::path::Path, run| {
        host.with_key(key, async |_| {
            let endpoint =
                tonic::transport::Endpoint::from_shared(format!("http://{MASTER}")).unwrap();
            let channel = endpoint.connect_with_connector(connector(key, &joined)).await.unwrap();
            let query =
                proto::explain::ExtendedQuery { consistency: proto::status::Consistency::Stale };
            let mut request =
                tonic::Request::new(proto::wire::ExtendedRequest::try_from(query).unwrap());
            request.metadata_mut().insert(HEADER, write_header(run).parse().unwrap());
            ScriptClient::new(channel).extended(request).await.is_ok()
        })
    };
    let machine_key = lab.cell.machines[1].data.join("key.pem");
    assert_eq!(runs.map(|run| is_believed(&machine_key, run)), [false, true]);
    assert!(!is_believed(&host.folder.join("admin/cell-manager/key.pem"), runs[1]));
    lab.cell.borgcfg(&["kill", "host-1", "--wait"]).out();
    assert!(!is_believed(&machine_key, runs[1]));
    lab.cell.wait("after-host-1", "finished");

    lab.cell.borgcfg(&["revoke", "user/admin"]).out();
    let late = runtime.block_on(session_in(0).change(submission("late", "admin")));
    assert!(late.unwrap_err().to_string().contains("revoked"));
}
