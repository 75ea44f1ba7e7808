//! Every way in which Slurm lists nodes and jobs gives the same replay.

use serde_json::{Value, json};

use crate::side_tables::{assert_metric, said};
use crate::tables::Site;

/// Two jobs of an hour that each need all A100s.
const JOBS: &str = "JobID|Partition|Submit|Start|End|State|Timelimit|ReqTRES|AllocTRES
1|main|2025-03-04T00:00:00|2025-03-04T00:00:00|2025-03-04T01:00:00|COMPLETED|02:00:00|cpu=4,gres/gpu:a100=4|cpu=4,gres/gpu=4
2|long|2025-03-04T00:00:00|2025-03-04T01:00:00|2025-03-04T02:00:00|COMPLETED|02:00:00|cpu=4,gres/gpu:a100=4|cpu=4,gres/gpu=4";

const SINFO: &str = "NODELIST|NODES|PARTITION|CPUS|MEMORY|GRES
a1|1|main*|32|1024|gpu:a100:4(S:0,1)
t[1-2]|2|main*|32|1024|gpu:t4:4
a1|1|long|32|1024|gpu:a100:4(S:0,1)
t1,t2|2|long|32|1024|gpu:t4:4";

fn listings() -> Vec<String> {
    let of_scontrol = |name, gpus| {
        format!(
            "NodeName={name} CoresPerSocket=8\n   CPUTot=32\n   Gres=gpu:{gpus}:4\n   OS=Linux #1 SMP\n   RealMemory=1024\n   Partitions=main,long\n\n"
        )
    };
    let scontrol = of_scontrol("a1", "a100")
        + &of_scontrol("t1", "t4")
        + &of_scontrol("t2", "t4")
        + "NodeName=login CPUTot=4 RealMemory=1";
    let twice = |line: &str| format!("{line} |{} |\n", line.split('|').nth(2).unwrap());
    vec![
        SINFO.to_owned(),
        format!("Tue Mar 04 08:00:00 2025\n{}", SINFO.replace('|', "   ")),
        SINFO.lines().map(twice).collect(),
        scontrol.replace("\n   ", " "),
        scontrol,
        "NodeName=DEFAULT CPUs=32 RealMemory=1024\nNodeName=a1 Gres=gpu:a100:4\nNodeName=t[1-2] Gres=gpu:t4:4\n\
         PartitionName=main Nodes=ALL\nPartitionName=long Nodes=ALL"
            .to_owned(),
    ]
}

fn site(trace: &str, nodes: &str, jobs: &str) -> Site {
    let site = Site::new(trace);
    site.write("nodes", [nodes]);
    site.write("jobs", [jobs]);
    site
}

#[test]
fn every_listing_of_nodes_gives_the_same_machines_in_both_places() {
    for listing in listings() {
        for (trace, options) in [("sacct:nodes,jobs", ""), ("./jobs", "--slurm-conf nodes")] {
            let site = site(trace, &listing, JOBS);
            let said = said(&site, &format!("--full {options}"));
            assert!(
                said.contains("3 machines with 96 cores, 3 GiB of memory and 12 GPUs (a100, t4)"),
                "{listing}: {said}"
            );
            assert_metric(&site, options, "makespan_s", 7200.0);
        }
    }
}

#[test]
fn a_listing_that_hides_the_sizes_of_nodes_names_the_command_to_run() {
    for listing in [
        "NODELIST|CPUS\nn[1-4]|32+",
        "PARTITION AVAIL NODES NODELIST\nmain* up 4 n[1-4]",
        "NODELIST CPUS\nn[1-4,7 32",
    ] {
        assert!(
            site("sacct:nodes,jobs", listing, JOBS).refusal("replay").contains("run `sinfo --Node"),
            "{listing}"
        );
    }
}

#[test]
fn json_and_other_delimiters_give_the_same_jobs() {
    let as_json = |number: fn(u64) -> Value, state: Value| {
        let job = |id: u64| {
            let (submission, start) = (1_741_046_400, 1_741_046_400 + (id - 1) * 3600);
            let tres = json!([{ "type": "cpu", "name": null, "count": 4 }, { "type": "gres", "name": "gpu:a100", "count": 4 }]);
            let time = json!({ "submission": submission, "start": start, "end": start + 3600, "elapsed": 3600, "limit": number(120) });
            json!({ "job_id": id, "partition": "main", "state": { "current": state }, "time": time, "tres": { "allocated": tres, "requested": tres } })
        };
        json!({ "errors": [], "jobs": [job(1), job(2)] }).to_string()
    };
    let old_json = as_json(Value::from, json!("COMPLETED"));
    let new_json = as_json(
        |number| json!({ "set": true, "infinite": false, "number": number }),
        json!(["COMPLETED"]),
    );
    for jobs in ["|#", "@", "^|^", ";", "\t"]
        .map(|delimiter| JOBS.replace('|', delimiter))
        .into_iter()
        .chain([old_json, new_json])
    {
        assert_metric(&site("nodes,jobs", SINFO, &jobs), "--queue easy", "makespan_s", 7200.0);
    }
    assert!(
        site("nodes,jobs", SINFO, &JOBS.replace('|', ","))
            .refusal("replay")
            .contains("without --delimiter")
    );
}

#[test]
fn only_a_requested_gpu_type_constrains_a_job() {
    let allocated =
        site("nodes,jobs", SINFO, &JOBS.replace("ReqTRES|AllocTRES", "AllocTRES|ReqTRES"));
    assert_metric(&allocated, "", "makespan_s", 3600.0);
    assert_metric(&site("nodes,jobs", SINFO, JOBS), "--columns gpu-type=-", "makespan_s", 3600.0);
    let unknown = site("nodes,jobs", SINFO, &JOBS.replacen("a100", "h100", 1));
    assert!(
        said(&unknown, "")
            .contains("1 jobs that ask for a GPU type which none of their machines has")
    );

    let site = site("./jobs", "", JOBS);
    assert!(said(&site, "--cluster 2:cpu=8,gpu=4").contains("may use any GPU"));
    assert_metric(
        &site,
        "--cluster 1:cpu=8,gpu=4,type=A100 --cluster 1:cpu=8,gpu=4,gpu-type=t4",
        "makespan_s",
        7200.0,
    );
    site.write(
        "vms.csv",
        [
            "InstanceType,AcceleratorName,AcceleratorCount,vCPUs,Price",
            "g,T4,4,8,1",
            "p,A100-80GB,4,8,5",
        ],
    );
    assert_metric(&site, "--catalogue vms.csv --autoscaler per-task", "cost", 10.0);
}

#[test]
fn fair_share_says_that_it_knows_only_the_users_of_the_log() {
    for (weight, is_said) in [(0, false), (1000, true)] {
        let site = site("./jobs", &format!("PriorityWeightFairshare={weight}"), JOBS);
        let said = said(&site, "--cluster 1:cpu=8,gpu=4 --slurm-conf nodes --queue slurm");
        assert_eq!(said.contains("knows only the users in the log"), is_said);
    }
}

#[test]
fn abridged_and_cut_listings_are_read_or_doubted() {
    for (listing, words) in [
        (
            "NodeName=a\n  CfgTRES=cpu=64,mem=2G,gres/gpu=4,gres/gpu:a100=4",
            "64 cores, 2 GiB of memory and 4 GPUs (a100)",
        ),
        ("PARTITION NODES(A/I/O/T) CPUS\nmain 1/8/1/10 4", "10 machines"),
        ("PARTITION CPUS NODELIST\nmain 4 n[1-2]\nempty 0", "2 machines"),
        ("NODELIST CPUS MEMORY AVAIL_FE\nn 4 309453 (null)", "cut to six digits"),
        ("NODELIST|CPUS\ncompute-no|4\ncompute-no|4", "names may be cut off"),
        ("NODELIST|CPUS|GRES\nn|4|gpu:nvidia_a100-sxm4", "GRES has no count"),
    ] {
        // Under reclamation, jobs that fit nowhere stay in the replay.
        let said = said(&site("sacct:nodes,jobs", listing, JOBS), "--full --accounting reclaimed");
        assert!(said.contains(words), "{listing}: {said}");
    }
    let slices = site("nodes,jobs", "NODELIST|CPUS|GRES\nn|32|gpu:a100_1g.5gb:7", JOBS);
    assert!(slices.refusal("replay").contains("no machine has \"a100\", and no job is left"));
}

#[test]
fn a_job_starts_on_the_unequal_nodes_that_it_ran_on() {
    let nodes = "NODELIST|CPUS|GRES\na|16|gpu:2\nb|32|gpu:4\nc|64|gpu:8";
    for tres in ["cpu=80", "cpu=100", "cpu=112", "cpu=13,gres/gpu=13", "cpu=112,gres/gpu=14"] {
        let jobs =
            format!("JobID|Submit|Elapsed|AllocTRES\n1|2025-03-04T00:00:00|01:00:00|{tres},node=3");
        assert_metric(&site("nodes,jobs", nodes, &jobs), "--queue fcfs", "makespan_s", 3600.0);
    }
}
