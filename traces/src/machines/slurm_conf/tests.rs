//! `slurm.conf` as sites write it.

use traces_model::history::History;

use super::*;
use crate::testing::{STRICT, history_of, notes};

const JOBS: &str =
    "submit,duration,cpu,partition,features\n0,10,1,gpu,\n0,10,1,all,old|big\n0,10,1,all,tiny\n";

fn read(options: &str, conf: &str) -> Result<History, String> {
    let files =
        [("j", JOBS), ("slurm.conf", conf), ("nodes.conf", "NodeName=b CPUs=2 Features=big")];
    history_of(&format!("jobs:DIR/j --slurm-conf DIR/slurm.conf{options}"), &files, STRICT)
}

fn settings(conf: &str) -> SlurmSettings {
    SlurmSettings::clone(&read(" --cluster 1:cpu=1", conf).unwrap().log.slurm.unwrap())
}

#[test]
fn a_file_and_the_output_of_scontrol_give_the_same_settings() {
    let file = "# Ours\npriorityweightage=5 # low\nPriorityWeightJobSize=7 PriorityFavorSmall=YES\nPriorityMaxAge=1-2\n\
        PriorityDecayHalfLife=90\nSchedulerParameters=bf_interval=60,\\\n  bf_max_job_test=9,bf_window=2";
    let printed = "Configuration data as of 2025-03-03T08:00:00\nPriorityWeightAge       = 5\nPriorityWeightJobSize   = 7\n\
        PriorityFavorSmall      = Yes\nPriorityMaxAge          = 1-02:00:00\nPriorityDecayHalfLife   = 01:30:00\n\
        PriorityWeightTRES      = (null)\nKillWait                = 30 sec\nPriorityFlags           =\n\
        SchedulerParameters     = bf_interval=60,bf_max_job_test=9,bf_window=2\n\nSlurmctld(primary) at head is UP";
    let mut expected = SlurmSettings::default();
    (expected.age_weight, expected.size_weight, expected.favours_small) = (5, 7, true);
    (expected.age_ms_max, expected.half_life_ms) = (26 * 60 * MINUTE_MS, 90 * MINUTE_MS);
    (expected.backfill_every_ms, expected.depth, expected.window_ms) = (Some(60_000), 9, 120_000);
    assert_eq!([settings(file), settings(printed)], [expected.clone(), expected]);
    assert_eq!(settings(&file.replace('\n', "\r")), settings(file));
    let plain =
        settings("PriorityType=priority/basic\nPriorityWeightAge=5\nSchedulerType=sched/builtin");
    assert_eq!((plain.age_weight, plain.backfill_every_ms), (0, None));
}

#[test]
fn nodes_come_with_partitions_and_features_and_the_rest_is_named() {
    let conf = "ClusterName=c\nPriorityWeightQOS=9\nSchedulerParameters=bf_continue\nInclude /etc/slurm/nodes.conf\n\
        NodeName=DEFAULT Sockets=2 CoresPerSocket=4 RealMemory=1024\nNodeName=n[1-2] Feature=old,slow Weight=3\n\
        NodeName=g Gres=gpu:a100:2 ThreadsPerCore=2\nNodeName=login\nNodeName=soon State=FUTURE\nNodeSet=olds Feature=old\n\
        PartitionName=all Nodes=olds,b MaxTime=60\nPartitionName=gpu Nodes=g,soon State=UP";
    let history = read("", conf).unwrap();
    let machines = &history.cell.machines;
    let sizes = machines
        .iter()
        .map(|it| (&*it.name, it.capacity.cpu.0, it.capacity.ram.0 >> 30, it.capacity.gpu_count));
    assert!(sizes.eq([
        ("b", 2000, 0, 0),
        ("n1", 8000, 1, 0),
        ("n2", 8000, 1, 0),
        ("g", 16_000, 1, 2)
    ]));
    let allowed = |job: &cell::Job| {
        let allows =
            |it: &&cell::Machine| job.constraints.iter().all(|rule| rule.allows(&it.attributes));
        machines.iter().filter(allows).map(|it| &*it.name).collect::<String>()
    };
    assert_eq!(history.cell.jobs.iter().map(allowed).collect::<Vec<_>>(), ["g", "bn1n2", "bn1n2"]);
    for said in [
        "bear on scheduling: MaxTime of partitions, PriorityWeightQOS=9, Weight of nodes, bf_continue\n",
        "2 of its nodes are left out",
        "unread parameters: ClusterName\n",
        "1 jobs that ask for features which no machine of their partition has",
    ] {
        assert!(notes(&history).contains(said), "{}", notes(&history));
    }
}

#[test]
fn a_mistake_names_its_line_and_parameter() {
    for (conf, said) in [
        (
            "\nPriorityWeightAge=much",
            "slurm.conf:2: field `PriorityWeightAge`: \"much\" is no whole number",
        ),
        ("PriorityMaxAge=1:2:3:4", "is no time"),
        (
            "SchedulerParameters=bf_interval=0",
            "has a bf_interval that is no whole number from 1 on",
        ),
        ("NodeName=a\nNodeName=a", "names a a second time"),
        ("NodeName=a\nPartitionName=p Nodes=x", "no NodeName has \"x\""),
        ("Include slurm.conf", "more than 100 files"),
        ("Include gone.conf", "gone.conf is missing"),
        ("JobID|Submit", "is not KEY=VALUE"),
        ("# nothing", "has no parameters"),
    ] {
        let error = read("", conf).unwrap_err();
        assert!(error.contains(said), "{error}");
    }
}
